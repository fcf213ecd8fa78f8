//! Asks the kernel which route it takes to an address.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ironlb_model::{DefaultGateway, InterfaceName, Interfaces, IpFamily, Prefix};
use nix::errno::Errno;
use rtnetlink::RouteMessageBuilder;
use rtnetlink::packet_core::{NLM_F_REQUEST, NetlinkMessage, NetlinkPayload};
use rtnetlink::packet_route::RouteNetlinkMessage;
use rtnetlink::packet_route::route::{
    RouteAddress, RouteAttribute, RouteFlags, RouteHeader, RouteMessage, RouteNextHopFlags, RouteType, RouteVia,
};
use rtnetlink::sys::Socket;
use rtnetlink::sys::protocols::NETLINK_ROUTE;

/// The kernel's errors if it would not send a packet: no route, or a route of type blackhole, unreachable or prohibit.
const REFUSALS: [Errno; 4] = [Errno::ENETUNREACH, Errno::EINVAL, Errno::EHOSTUNREACH, Errno::EACCES];

/// Why a netlink query, such as the lookup of a route, has no usable result.
#[derive(Debug, thiserror::Error)]
pub enum RouteError {
    #[error("cannot use a netlink socket")]
    Socket(#[from] io::Error),
    #[error("no route to {0}")]
    NoRoute(IpAddr),
    /// The route is a blackhole, or has several next hops.
    #[error("the route to {0} has no single outgoing interface")]
    NoInterface(IpAddr),
    #[error("the netlink request failed")]
    Netlink(#[from] rtnetlink::Error),
}

/// Looks up routes in the network namespace in which it was opened. A [`Netlink`](crate::netlink::Netlink) would wake two
/// threads for each lookup.
///
/// Where a result names interfaces, it has only those in the argument `known`.
#[derive(Debug)]
pub struct RouteSocket(Socket);

impl RouteSocket {
    /// # Errors
    /// The process has too many open files.
    pub fn open() -> io::Result<Self> {
        let socket = Socket::new(NETLINK_ROUTE)?;
        socket.set_non_blocking(true)?;
        Ok(Self(socket))
    }

    /// The route to `address` for this node's own packets from `source`, which a routing rule may treat differently.
    /// `None` if the kernel would not send them.
    ///
    /// # Errors
    /// The kernel does not answer.
    pub fn route_from(&self, source: IpAddr, address: IpAddr) -> Result<Option<RouteMessage>, RouteError> {
        let query = match (source, address) {
            (IpAddr::V4(from), IpAddr::V4(to)) => v4_query(to).source_prefix(from, 32).build(),
            (IpAddr::V6(from), IpAddr::V6(to)) => v6_query(to).source_prefix(from, 128).build(),
            _ => return Ok(None),
        };
        self.look_up_route(query)
    }

    /// The interfaces of all next hops of the route to `address`; empty if there is no route. `None` if the route names
    /// no interface towards another host, as for an address of this node.
    ///
    /// # Errors
    /// The kernel does not answer.
    pub fn interfaces_to(
        &self,
        address: IpAddr,
        known: &Interfaces,
    ) -> Result<Option<BTreeSet<InterfaceName>>, RouteError> {
        let Some(route) = self.whole_route_to(address)? else { return Ok(Some(BTreeSet::new())) };
        let hops = route.attributes.iter().flat_map(|attribute| match attribute {
            RouteAttribute::MultiPath(hops) => hops.as_slice(),
            _ => &[],
        });
        let indexes = hops.map(|hop| hop.interface_index).chain(interface_of(&route));
        let names: BTreeSet<InterfaceName> = indexes.filter_map(|index| known.name_of(index)).collect();
        Ok((route.header.kind == RouteType::Unicast && !names.is_empty()).then_some(names))
    }

    /// Returns `own` with the prefix length of the most specific on-link route that contains it. An on-link route is in
    /// the main table and uses this interface without a gateway. Host routes and default routes do not count.
    ///
    /// # Errors
    /// The kernel does not answer.
    pub fn on_link_prefix(&self, own: IpAddr, interface: u32) -> Result<Option<Prefix>, RouteError> {
        // A dump can return a million routes, and a lookup of `own` returns its local route. So look up another address
        // in each prefix that contains `own`, from the longest prefix to the shortest.
        for bit in 0..Prefix::from(own).max_prefix_len() - 1 {
            let other = match own {
                IpAddr::V4(own) => Ipv4Addr::from(own.to_bits() ^ (1 << bit)).into(),
                IpAddr::V6(own) => Ipv6Addr::from(own.to_bits() ^ (1 << bit)).into(),
            };
            let mut query = whole_route_query(other);
            query.attributes.push(RouteAttribute::Oif(interface));
            // Without this flag, IPv4 names the main table for each route.
            query.header.flags |= RouteFlags::LookupTable;
            let Some(route) = self.look_up_route(query)? else { continue };

            let RouteHeader { table, kind, destination_prefix_length: length, .. } = route.header;
            let is_on_link =
                kind == RouteType::Unicast && interface_of(&route) == Some(interface) && !has_gateway(&route);
            let prefix = Prefix::new(own, length).ok().filter(|prefix| length > 0 && prefix.contains(&other));
            if table == RouteHeader::RT_TABLE_MAIN && is_on_link && prefix.is_some() {
                return Ok(prefix);
            }
        }
        Ok(None)
    }

    /// The interface through which the kernel would send to `address` now (`interface: can_reach:IP`); for an address of
    /// this node that is `lo`. The route may change at any time.
    ///
    /// # Errors
    /// [`RouteError::NoRoute`] and [`RouteError::NoInterface`] are for the user: the address is wrong or the route is
    /// missing. The others are for the node's administrator.
    pub fn route_interface(&self, address: IpAddr, known: &Interfaces) -> Result<InterfaceName, RouteError> {
        let route = self.route_to(address, None)?.ok_or(RouteError::NoRoute(address))?;
        interface_of(&route).and_then(|index| known.name_of(index)).ok_or(RouteError::NoInterface(address))
    }

    /// The next hop of the default route, if there is one.
    ///
    /// # Errors
    /// [`RouteError::Socket`] and [`RouteError::Netlink`] are for the node's administrator.
    pub fn default_gateway(&self, family: IpFamily) -> Result<Option<IpAddr>, RouteError> {
        let route = self.route_to(remote_address(family), None)?;
        Ok(route.into_iter().flat_map(|route| route.attributes).find_map(|attribute| match attribute {
            RouteAttribute::Gateway(RouteAddress::Inet(address)) => Some(address.into()),
            RouteAttribute::Gateway(RouteAddress::Inet6(address)) => Some(address.into()),
            _ => None,
        }))
    }

    /// All next hops of the default route. Of several next hops, those whose link is down are left out.
    ///
    /// # Errors
    /// [`RouteError::Socket`] and [`RouteError::Netlink`] are for the node's administrator.
    pub fn default_next_hops(
        &self,
        family: IpFamily,
        known: &Interfaces,
    ) -> Result<BTreeSet<DefaultGateway>, RouteError> {
        let mut gateways = BTreeSet::new();
        let Some(route) = self.whole_route_to(remote_address(family))? else { return Ok(gateways) };
        if let Some(interface) = interface_of(&route) {
            gateways.extend(next_hop(family, &route.attributes, known.name_of(interface)));
        }

        for attribute in &route.attributes {
            let RouteAttribute::MultiPath(hops) = attribute else { continue };
            for hop in hops {
                if !hop.flags.intersects(RouteNextHopFlags::Dead | RouteNextHopFlags::Linkdown) {
                    gateways.extend(next_hop(family, &hop.attributes, known.name_of(hop.interface_index)));
                }
            }
        }
        Ok(gateways)
    }

    /// True if this node would forward a packet for `address` to a router. ironlb checks this for unused addresses of an
    /// advertised aggregate.
    ///
    /// A router sends such a packet here because of the aggregate. If this node's default route leads to a router, that
    /// router sends the packet back because of the same aggregate, until its TTL ends.
    ///
    /// `from` is the router that sends the packet. Rules may treat packets that the node sends and packets that it forwards
    /// differently.
    ///
    /// # Errors
    /// [`RouteError::Socket`] and [`RouteError::Netlink`] are for the node's administrator.
    pub fn forwards_to_router(&self, address: IpAddr, from: Option<IpAddr>) -> Result<bool, RouteError> {
        let Some(own) = self.route_to(address, None)? else { return Ok(false) };
        // An address on a link, or the node's own, needs no router.
        if !has_gateway(&own) {
            return Ok(false);
        }

        let Some(from) = from.filter(|from| from.is_ipv4() == address.is_ipv4()) else { return Ok(true) };
        let Some(interface) = self.route_to(from, None)?.as_ref().and_then(interface_of) else { return Ok(true) };
        let forwarded = self.route_to(address, Some((from, interface)))?;
        Ok(forwarded.is_some_and(|route| has_gateway(&route)))
    }

    /// The route to `address`; `None` if the kernel would not send there. For a packet that this node forwards,
    /// `forwarded` is its source and the index of the interface on which it arrived.
    fn route_to(&self, address: IpAddr, forwarded: Option<(IpAddr, u32)>) -> Result<Option<RouteMessage>, RouteError> {
        let query = match (address, forwarded) {
            (IpAddr::V4(to), Some((IpAddr::V4(from), interface))) => {
                v4_query(to).source_prefix(from, 32).input_interface(interface).build()
            }
            (IpAddr::V6(to), Some((IpAddr::V6(from), interface))) => {
                v6_query(to).source_prefix(from, 128).input_interface(interface).build()
            }
            (IpAddr::V4(to), _) => v4_query(to).build(),
            (IpAddr::V6(to), _) => v6_query(to).build(),
        };
        self.look_up_route(query)
    }

    fn whole_route_to(&self, address: IpAddr) -> Result<Option<RouteMessage>, RouteError> {
        self.look_up_route(whole_route_query(address))
    }

    /// The kernel sends exactly one reply, during `send`. So this does not wait, and leaves nothing for the next lookup.
    fn look_up_route(&self, query: RouteMessage) -> Result<Option<RouteMessage>, RouteError> {
        let mut request = NetlinkMessage::from(RouteNetlinkMessage::GetRoute(query));
        request.header.flags = NLM_F_REQUEST;
        request.finalize();
        let mut bytes = vec![0; request.buffer_len()];
        request.serialize(&mut bytes);

        self.0.send(&bytes, 0)?;
        let (reply, _) = self.0.recv_from_full()?;

        match NetlinkMessage::deserialize(&reply).map_err(io::Error::other)?.payload {
            NetlinkPayload::InnerMessage(RouteNetlinkMessage::NewRoute(route)) => Ok(Some(route)),
            // Netlink's codes are negative.
            NetlinkPayload::Error(error) if REFUSALS.contains(&Errno::from_raw(error.raw_code().saturating_neg())) => {
                Ok(None)
            }
            NetlinkPayload::Error(error) => Err(rtnetlink::Error::NetlinkError(error).into()),
            _ => Err(rtnetlink::Error::RequestFailed.into()),
        }
    }
}

fn whole_route_query(address: IpAddr) -> RouteMessage {
    let mut query = match address {
        IpAddr::V4(to) => v4_query(to).build(),
        IpAddr::V6(to) => v6_query(to).build(),
    };
    // Without this flag, the kernel names only one of several next hops, and not the length of the route.
    query.header.flags |= RouteFlags::FibMatch;
    query
}

fn v4_query(to: Ipv4Addr) -> RouteMessageBuilder<Ipv4Addr> {
    RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(to, 32)
}

fn v6_query(to: Ipv6Addr) -> RouteMessageBuilder<Ipv6Addr> {
    RouteMessageBuilder::<Ipv6Addr>::new().destination_prefix(to, 128)
}

/// The index of the outgoing interface.
#[must_use]
pub fn interface_of(route: &RouteMessage) -> Option<u32> {
    route.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Oif(index) => Some(*index),
        _ => None,
    })
}

/// True if the route leads to a router.
#[must_use]
pub fn has_gateway(route: &RouteMessage) -> bool {
    let is_gateway = |attribute: &RouteAttribute| {
        matches!(attribute, RouteAttribute::Gateway(_) | RouteAttribute::Via(_) | RouteAttribute::MultiPath(_))
    };
    route.attributes.iter().any(is_gateway)
}

fn remote_address(family: IpFamily) -> IpAddr {
    // These addresses are for documentation (RFC 5737, RFC 3849), so only the default route leads there. The kernel
    // sends nothing.
    match family {
        IpFamily::V4 => IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)),
        IpFamily::V6 => IpAddr::V6(Ipv6Addr::new(0x2001, 0xdb8, 0, 0, 0, 0, 0, 1)),
    }
}

fn next_hop(
    family: IpFamily,
    attributes: &[RouteAttribute],
    interface: Option<InterfaceName>,
) -> Option<DefaultGateway> {
    let address = attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Gateway(RouteAddress::Inet(address)) => Some(IpAddr::V4(*address)),
        RouteAttribute::Gateway(RouteAddress::Inet6(address)) | RouteAttribute::Via(RouteVia::Inet6(address)) => {
            Some(IpAddr::V6(*address))
        }
        _ => None,
    })?;
    Some(DefaultGateway { family, address, interface: interface? })
}
