//! The addresses of a session that each node finds itself: the default gateway, and the address of the source
//! interface.

use std::net::IpAddr;

use ironlb_model::{InterfaceName, IpFamily, Neighbor, Node, Peering, Prefix};

use super::refusal::NoSession;
use crate::LocalView;

/// The spec of a BgpPeer with the addresses of this node. `in_use` has the addresses of its established session.
///
/// Fails if this node has no such gateway or source address.
pub(super) fn resolve(
    requested: &Peering,
    node: &Node,
    view: &LocalView,
    in_use: Option<&Peering>,
) -> Result<Peering, NoSession> {
    let mut resolved = requested.clone();
    if let Neighbor::DefaultGateway { family, interface } = &requested.neighbor {
        let found = gateways(*family, interface.as_ref(), view);
        let Some(gateway) = choose(found, in_use.map(|peering| peering.neighbor.clone())) else {
            return Err(NoSession::NoDefaultGateway { requested: requested.neighbor.clone() });
        };
        resolved.neighbor = gateway;
    }

    // A session with a link-local gateway uses the link-local address of the same link.
    if let Some(interface) = &requested.source_interface
        && let Neighbor::Address(router) = resolved.neighbor
    {
        let found = source_addresses(interface, router, node, view);
        let Some(source) = choose(found, in_use.and_then(|peering| peering.source_address)) else {
            return Err(NoSession::NoSourceAddress { interface: interface.clone(), family: IpFamily::of(router) });
        };
        resolved.source_address = Some(source);
    }
    Ok(resolved)
}

/// An established session keeps its address until another one replaces it. A DHCP client or a network manager may
/// remove a route or an address for a moment. If the path is really gone, BFD or the hold time ends the session.
///
/// `found` is sorted, so that the next speaker of this node makes the same choice.
fn choose<T: PartialEq>(found: Vec<T>, in_use: Option<T>) -> Option<T> {
    if let Some(in_use) = in_use
        && (found.is_empty() || found.contains(&in_use))
    {
        return Some(in_use);
    }
    found.into_iter().next()
}

fn gateways(family: IpFamily, interface: Option<&InterfaceName>, view: &LocalView) -> Vec<Neighbor> {
    let mut gateways = Vec::new();
    for hop in view.default_next_hops.iter().filter(|hop| hop.family == family) {
        let nic = view.interfaces.by_name.get(&hop.interface);
        if let Some(name) = interface
            && !nic.is_some_and(|nic| nic.is_called(name))
        {
            continue;
        }
        gateways.push(match hop.address {
            IpAddr::V6(address) if address.is_unicast_link_local() => {
                Neighbor::LinkLocal { address, interface: hop.interface.clone() }
            }
            address => Neighbor::Address(address),
        });
    }

    gateways.sort();
    gateways
}

/// The addresses of an interface in the router's subnet, or else all to which the router could have a route. The best
/// is first.
fn source_addresses(interface: &InterfaceName, router: IpAddr, node: &Node, view: &LocalView) -> Vec<IpAddr> {
    let Some(nic) = view.interfaces.by_name.values().find(|nic| nic.is_called(interface)) else { return Vec::new() };
    let mut found: Vec<IpAddr> = nic.prefixes.iter().filter(|own| own.contains(&router)).map(Prefix::addr).collect();
    if found.is_empty() {
        let all = nic.prefixes.iter().map(Prefix::addr);
        found = all.filter(|own| own.is_ipv4() == router.is_ipv4() && is_routable(*own)).collect();
    }

    // The router does not know a floating address, such as one of keepalived.
    found.sort_by_key(|own| (!node.addresses.contains(own), nic.secondary.contains(own), *own));
    found
}

fn is_routable(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => !address.is_loopback() && !address.is_link_local(),
        IpAddr::V6(address) => !address.is_loopback() && !address.is_unicast_link_local(),
    }
}
