//! Finds the address of a session's peer: from the configuration, or on the interface of an unnumbered peer.

use std::io;
use std::net::{Ipv6Addr, SocketAddr, SocketAddrV6};
use std::time::Duration;

use futures::TryStreamExt as _;
use ironlb_host::interfaces::index_of;
use ironlb_host::netlink::Netlink;
use ironlb_host::route::RouteError;
use ironlb_model::{InterfaceName, Neighbor};
use rtnetlink::packet_route::AddressFamily;
use rtnetlink::packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
};
use socket2::{Domain, Protocol, SockAddr, Socket, Type};

/// Time between two searches for the router of an unnumbered session. By RFC 4861 §10, a router answers within half a
/// second.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
const ALL_ROUTERS: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 2);

#[derive(Debug, thiserror::Error)]
pub(crate) enum NeighborError {
    #[error("interface {0} not found")]
    NoInterface(InterfaceName),
    #[error("cannot search for the router on {0}: {1}")]
    Search(InterfaceName, String),
}

pub(crate) fn is_from(neighbor: &Neighbor, remote: SocketAddr) -> bool {
    match (neighbor, remote) {
        (Neighbor::Address(address), _) => *address == remote.ip(),
        (Neighbor::LinkLocal { address, interface }, SocketAddr::V6(remote)) => {
            address == remote.ip() && index_of(interface) == Some(remote.scope_id())
        }
        (Neighbor::Interface(interface), SocketAddr::V6(remote)) => {
            remote.ip().is_unicast_link_local() && index_of(interface) == Some(remote.scope_id())
        }
        (Neighbor::LinkLocal { .. } | Neighbor::Interface(_), SocketAddr::V4(_)) => false,
        (Neighbor::DefaultGateway { .. }, _) => false,
    }
}

/// Returns the address of the peer. For an unnumbered peer, the function waits until the address is known; cancel it to
/// stop.
pub(crate) async fn address_of(neighbor: &Neighbor, port: u16) -> Result<SocketAddr, NeighborError> {
    match neighbor {
        Neighbor::Address(address) => Ok(SocketAddr::new(*address, port)),
        Neighbor::LinkLocal { address, interface } => on_link(*address, port, interface),
        // Only the speaker knows the gateway. Without its address, the attempt times out.
        Neighbor::DefaultGateway { .. } => std::future::pending().await,
        Neighbor::Interface(interface) => {
            let address = wait_for_router(interface).await?;
            on_link(address, port, interface)
        }
    }
}

fn on_link(address: Ipv6Addr, port: u16, interface: &InterfaceName) -> Result<SocketAddr, NeighborError> {
    Ok(SocketAddrV6::new(address, port, 0, interface_index(interface)?).into())
}

fn interface_index(interface: &InterfaceName) -> Result<u32, NeighborError> {
    index_of(interface).ok_or_else(|| NeighborError::NoInterface(interface.clone()))
}

async fn wait_for_router(interface: &InterfaceName) -> Result<Ipv6Addr, NeighborError> {
    loop {
        let index = interface_index(interface)?;
        let neighbors = known_neighbors(index)
            .await
            .map_err(|error| NeighborError::Search(interface.clone(), error.to_string()))?;

        // This is also necessary if a router is known: it may need our advertisement to find this node.
        if let Err(error) = solicit(index) {
            tracing::debug!(iface = %interface, %error, "cannot send a Router Solicitation; trying again");
        }
        if let Some(address) = choose_router(&neighbors) {
            return Ok(address);
        }
        tokio::time::sleep(SEARCH_INTERVAL).await;
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct KnownNeighbor {
    is_router: bool,
    address: Ipv6Addr,
}

/// Returns the router, or the only neighbor if none is a router. Of several routers, the lowest address wins, so that
/// the result is always the same. Unnumbered sessions are only meant for links with two ends.
fn choose_router(known: &[KnownNeighbor]) -> Option<Ipv6Addr> {
    if let [only] = known {
        return Some(only.address);
    }
    known.iter().filter(|known| known.is_router).map(|known| known.address).min()
}

async fn known_neighbors(index: u32) -> Result<Vec<KnownNeighbor>, RouteError> {
    let netlink = Netlink::connect()?;
    let messages = netlink.handle.neighbours().get().set_address_family(AddressFamily::Inet6).execute();
    let messages: Vec<NeighbourMessage> = messages.try_collect().await?;
    Ok(messages.iter().filter(|message| message.header.ifindex == index).filter_map(from_message).collect())
}

fn from_message(message: &NeighbourMessage) -> Option<KnownNeighbor> {
    if matches!(
        message.header.state,
        NeighbourState::Failed | NeighbourState::Incomplete | NeighbourState::Noarp | NeighbourState::None
    ) {
        return None;
    }

    let address = message.attributes.iter().find_map(|attribute| match attribute {
        NeighbourAttribute::Destination(NeighbourAddress::Inet6(address)) => Some(*address),
        _ => None,
    })?;
    let is_router = message.header.flags.contains(NeighbourFlags::Router);
    address.is_unicast_link_local().then_some(KnownNeighbor { is_router, address })
}

/// Sends a Router Solicitation (RFC 4861 §4.1) and a Router Advertisement with lifetime 0 (§4.2), which makes this node
/// no default router. Routers find an unnumbered peer by its advertisements.
fn solicit(index: u32) -> io::Result<()> {
    let socket = Socket::new(Domain::IPV6, Type::RAW, Some(Protocol::ICMPV6))?;
    socket.set_nonblocking(true)?;
    // RFC 4861 §6.1: routers drop messages with another hop limit, because these may come from another link.
    socket.set_multicast_hops_v6(255)?;
    socket.set_multicast_if_v6(index)?;
    socket.set_multicast_loop_v6(false)?;

    let to = |group| SockAddr::from(SocketAddrV6::new(group, 0, 0, index));
    // Type 133, code 0, checksum (set by the kernel), four reserved bytes.
    socket.send_to(&[133, 0, 0, 0, 0, 0, 0, 0], &to(ALL_ROUTERS))?;
    // Type 134, code 0, checksum, no hop limit, no flags, lifetime 0, no times.
    socket.send_to(&[134, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0], &to(ALL_NODES))?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn router_flag_or_only_neighbor_selects_the_router() {
        let known =
            |is_router, last: u16| KnownNeighbor { is_router, address: Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, last) };
        let found = |known: &[KnownNeighbor]| choose_router(known).map(|address| address.segments()[7]);
        assert_eq!(found(&[]), None);
        assert_eq!(found(&[known(false, 3)]), Some(3));
        assert_eq!(found(&[known(false, 3), known(false, 4)]), None);
        assert_eq!(found(&[known(false, 3), known(true, 5), known(true, 4)]), Some(4));
    }

    #[test]
    fn connection_matches_only_its_neighbor() {
        struct Row<'a> {
            neighbor: &'a Neighbor,
            remote: SocketAddr,
            matches: bool,
        }

        let lo = index_of(&InterfaceName::from("lo")).unwrap();
        let by = |address: &str, index| SocketAddr::from(SocketAddrV6::new(address.parse().unwrap(), 1, 0, index));
        let by_name = Neighbor::Interface("lo".into());
        let link_local = Neighbor::LinkLocal { address: "fe80::1".parse().unwrap(), interface: "lo".into() };
        let address = Neighbor::Address("192.0.2.1".parse().unwrap());

        for Row { neighbor, remote, matches: wanted } in [
            Row { neighbor: &address, remote: "192.0.2.1:5".parse().unwrap(), matches: true },
            Row { neighbor: &address, remote: "192.0.2.2:5".parse().unwrap(), matches: false },
            Row { neighbor: &link_local, remote: by("fe80::1", lo), matches: true },
            Row { neighbor: &link_local, remote: by("fe80::1", lo + 1), matches: false },
            Row { neighbor: &link_local, remote: by("fe80::2", lo), matches: false },
            Row { neighbor: &by_name, remote: by("fe80::2", lo), matches: true },
            Row { neighbor: &by_name, remote: by("2001:db8::2", lo), matches: false },
            Row { neighbor: &by_name, remote: by("fe80::2", lo + 1), matches: false },
            Row { neighbor: &by_name, remote: "192.0.2.1:5".parse().unwrap(), matches: false },
        ] {
            assert_eq!(is_from(neighbor, remote), wanted, "{neighbor} {remote}");
        }
    }
}
