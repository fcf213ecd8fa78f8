//! Finds the interface of a connection and this node's addresses on that interface.

use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use futures::TryStreamExt as _;
use ironlb_bgp_proto::OwnAddresses;
use ironlb_host::interfaces::{address_of, name_of_index};
use ironlb_host::netlink::Netlink;
use ironlb_host::route::{RouteError, RouteSocket, has_gateway, interface_of};
use rtnetlink::packet_route::address::{AddressHeaderFlags, AddressMessage};
use rtnetlink::packet_route::link::LinkFlags;

/// Timeout of a kernel query, and the delay before the next one. An answer normally takes less than a millisecond. It
/// can take seconds while a node creates and removes many pods, because all of this needs one kernel lock.
pub(crate) const QUERY_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConnectionPath {
    pub(crate) local: SocketAddr,
    pub(crate) remote: SocketAddr,
    pub(crate) interface: Option<String>,
    /// True if the peer is on the link, and not behind a router.
    pub(crate) is_direct: bool,
    /// The local address of the connection. The addresses of the other kinds are those of the interface.
    pub(crate) own: OwnAddresses,
}

impl ConnectionPath {
    pub(crate) async fn find(local: SocketAddr, remote: SocketAddr) -> Self {
        let found = tokio::time::timeout(QUERY_TIMEOUT, query_egress(local, remote)).await;
        let egress = match found {
            Ok(Ok(egress)) => egress,
            Ok(Err(error)) => {
                tracing::debug!(%error, address = %remote, "cannot read the addresses of the interface; trying again");
                Egress::default()
            }
            Err(_) => {
                tracing::debug!(
                    address = %remote,
                    "timed out looking up the interface; trying again"
                );
                Egress::default()
            }
        };
        Self::of(local, remote, egress)
    }

    pub(crate) fn unknown(local: SocketAddr, remote: SocketAddr) -> Self {
        Self::of(local, remote, Egress::default())
    }

    fn of(local: SocketAddr, remote: SocketAddr, egress: Egress) -> Self {
        Self {
            local,
            remote,
            own: own_addresses(local.ip(), &egress),
            is_direct: egress.is_direct,
            interface: egress.name,
        }
    }

    pub(crate) fn is_known(&self) -> bool {
        self.interface.is_some()
    }

    /// Returns the earlier values if the kernel has not answered.
    pub(crate) fn or_earlier(self, earlier: &Self) -> Self {
        if self.is_known() { self } else { earlier.clone() }
    }

    /// True if the link to a directly connected peer is down or gone. Without an answer, the link counts as up.
    pub(crate) async fn has_lost_link(&self) -> bool {
        if !self.is_direct {
            return false;
        }
        let Some(name) = &self.interface else { return false };
        let answer = tokio::time::timeout(QUERY_TIMEOUT, is_up(name.clone())).await;
        matches!(answer, Ok(Ok(false)))
    }
}

#[derive(Debug, Default)]
struct Egress {
    name: Option<String>,
    is_direct: bool,
    addresses: Vec<IpAddr>,
}

async fn query_egress(local: SocketAddr, remote: SocketAddr) -> Result<Egress, RouteError> {
    let netlink = Netlink::connect()?;

    // A link-local address names its interface. Other addresses need a route lookup.
    let mut index = scope_of(local).or(scope_of(remote));
    let mut is_direct = index.is_some();
    if index.is_none()
        && let Some(route) = RouteSocket::open()?.route_from(local.ip(), remote.ip())?
    {
        index = interface_of(&route);
        is_direct = !has_gateway(&route);
    }

    let messages: Vec<AddressMessage> = netlink.handle.address().get().execute().try_collect().await?;
    // If the route names no interface, use the interface that has the local address.
    let holder = messages.iter().find(|message| address_of(message) == Some(local.ip()));
    let Some(index) = index.or(holder.map(|message| message.header.index)) else { return Ok(Egress::default()) };

    let usable = messages.iter().filter(|message| message.header.index == index && is_usable(message));
    let addresses = usable.filter_map(address_of).collect();
    Ok(Egress { name: name_of_index(index).map(|name| name.to_string()), is_direct, addresses })
}

async fn is_up(name: String) -> Result<bool, RouteError> {
    let netlink = Netlink::connect()?;
    let links = netlink.handle.link().get().match_name(name).execute();
    match std::pin::pin!(links).try_next().await {
        Ok(link) => Ok(link.is_none_or(|link| link.header.flags.contains(LinkFlags::Up | LinkFlags::LowerUp))),
        Err(rtnetlink::Error::NetlinkError(error)) if error.raw_code() == -libc::ENODEV => Ok(false),
        Err(error) => Err(error.into()),
    }
}

pub(crate) fn scope_of(address: SocketAddr) -> Option<u32> {
    match address {
        SocketAddr::V6(v6) => Some(v6.scope_id()).filter(|scope| *scope != 0),
        SocketAddr::V4(_) => None,
    }
}

/// False if another node may have the same address, or if the address will be removed soon.
fn is_usable(message: &AddressMessage) -> bool {
    let flags = message.header.flags;
    // An IPv4 address is "secondary" if the interface has another one in the same subnet. An IPv6 address is
    // "secondary" if it is temporary (RFC 8981).
    let unfit = AddressHeaderFlags::Tentative
        | AddressHeaderFlags::Dadfailed
        | AddressHeaderFlags::Deprecated
        | AddressHeaderFlags::Secondary;
    !flags.intersects(unfit) || flags.contains(AddressHeaderFlags::Optimistic)
}

/// The next hops that the connection offers. [`OwnAddresses`] lists the steps before and after this one.
fn own_addresses(local: IpAddr, egress: &Egress) -> OwnAddresses {
    // The first address of each kind on the interface.
    let mut own = OwnAddresses::default();
    for address in egress.addresses.iter().filter(|address| !address.is_loopback()) {
        match *address {
            IpAddr::V4(v4) if v4.is_link_local() => {}
            IpAddr::V4(v4) => own.ipv4 = own.ipv4.or(Some(v4)),
            IpAddr::V6(v6) if v6.is_unicast_link_local() => own.link_local = own.link_local.or(Some(v6)),
            IpAddr::V6(v6) => own.ipv6 = own.ipv6.or(Some(v6)),
        }
    }

    // Only peers on the link can use a link-local next hop (RFC 2545 §3).
    if !egress.is_direct {
        own.link_local = None;
    }

    // The address of the connection takes precedence.
    match local {
        IpAddr::V4(v4) => own.ipv4 = Some(v4),
        IpAddr::V6(v6) if v6.is_unicast_link_local() => own.link_local = Some(v6),
        IpAddr::V6(v6) => own.ipv6 = Some(v6),
    }
    own
}

/// Completes the configured addresses with those that were found on the connection.
pub(crate) fn fill(chosen: OwnAddresses, found: OwnAddresses) -> OwnAddresses {
    OwnAddresses {
        ipv4: chosen.ipv4.or(found.ipv4),
        ipv6: chosen.ipv6.or(found.ipv6),
        link_local: chosen.link_local.or(found.link_local),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(text: &str) -> IpAddr {
        text.parse().unwrap()
    }

    fn egress(addresses: &[&str], is_direct: bool) -> Egress {
        Egress { name: None, is_direct, addresses: addresses.iter().map(|text| ip(text)).collect() }
    }

    fn shown(own: OwnAddresses) -> String {
        let text = |address: Option<IpAddr>| address.map_or("-".to_owned(), |address| address.to_string());
        let parts = [own.ipv4.map(IpAddr::V4), own.ipv6.map(IpAddr::V6), own.link_local.map(IpAddr::V6)];
        parts.map(text).join(" ")
    }

    #[test]
    fn missing_kernel_answer_keeps_earlier_values() {
        let (local, remote) = ("192.0.2.2:179".parse().unwrap(), "192.0.2.1:179".parse().unwrap());
        let answer = Egress { name: Some("eth0".to_owned()), ..egress(&["192.0.2.2", "2001:db8::1"], true) };
        let (known, unknown) = (ConnectionPath::of(local, remote, answer), ConnectionPath::unknown(local, remote));
        assert_eq!(unknown.own.ipv4.map(IpAddr::V4), Some(local.ip()), "the connection's own address is always known");
        assert_eq!(unknown.clone().or_earlier(&known), known);
        assert_eq!(known.clone().or_earlier(&unknown), known);
    }

    #[test]
    fn own_addresses_come_from_connection_and_interface() {
        struct Row {
            local: &'static str,
            on_link: bool,
            wanted: &'static str,
        }

        let lan = ["192.0.2.1", "192.0.2.2", "2001:db8::1", "fe80::1"];

        for Row { local, on_link, wanted } in [
            Row { local: "192.0.2.2", on_link: true, wanted: "192.0.2.2 2001:db8::1 fe80::1" },
            Row { local: "2001:db8::9", on_link: true, wanted: "192.0.2.1 2001:db8::9 fe80::1" },
            Row { local: "fe80::9", on_link: true, wanted: "192.0.2.1 2001:db8::1 fe80::9" },
            // A link-local address cannot be reached through a router.
            Row { local: "192.0.2.2", on_link: false, wanted: "192.0.2.2 2001:db8::1 -" },
        ] {
            assert_eq!(shown(own_addresses(ip(local), &egress(&lan, on_link))), wanted, "{local}");
        }

        assert_eq!(shown(own_addresses(ip("127.0.0.2"), &egress(&["127.0.0.1", "::1"], true))), "127.0.0.2 - -");
        let chosen = OwnAddresses { ipv6: Some("2001:db8::7".parse().unwrap()), ..OwnAddresses::default() };
        let found = own_addresses(ip("192.0.2.2"), &egress(&lan, true));
        assert_eq!(shown(fill(chosen, found)), "192.0.2.2 2001:db8::7 fe80::1");
    }
}
