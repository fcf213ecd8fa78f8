//! The interfaces of this node: on which ones a speaker can answer, which ones it reports, and why an Eip allows none.

use std::collections::BTreeSet;
use std::iter;
use std::net::IpAddr;

use ironlb_model::{
    Interface, InterfaceName, Interfaces, Nic, NicChoice, NodeName, Prefix, ReportedInterface, SpeakerReport,
    SpeakerSummary, is_link_local, is_subnet,
};

use crate::{FullSnapshot, LocalView, OnLinkPrefixes, WithholdCause};

/// True if ARP requests from the network arrive on the interface, so that the speaker can answer there.
fn is_suitable(interface: &Interface) -> bool {
    !interface.loopback && !interface.no_arp && interface.controller.is_none()
}

pub(crate) fn own_nics(interfaces: &Interfaces) -> Vec<Nic<'_>> {
    let suitable = interfaces.by_name.values().filter(|interface| is_suitable(interface));
    suitable.map(Nic::from).collect()
}

pub(crate) fn reported_nics(report: Option<&SpeakerSummary>) -> Vec<Nic<'_>> {
    let reported = report.into_iter().flat_map(|report| &report.interfaces);
    reported.map(Nic::from).collect()
}

/// The interfaces of the node of a report. One that is down counts as up while the report shows hellos on it: it is
/// still on the LAN of its vips.
pub(crate) fn wired_nics<'a>(report: &'a SpeakerSummary, view: &'a LocalView) -> Vec<Nic<'a>> {
    let is_own = report.node == view.node;
    let mut nics = if is_own { own_nics(&view.interfaces) } else { reported_nics(Some(report)) };
    for nic in &mut nics {
        // Without the API server, the report of this node may still be that of an earlier speaker.
        nic.up = report.is_wired(nic.name, nic.up) || (is_own && view.lans.contains_key(nic.name));
    }
    nics
}

/// Why this node has no interface that the Eip allows.
pub(crate) fn why_no_interface(choice: &NicChoice, view: &LocalView) -> WithholdCause {
    match choice {
        NicChoice::Any => WithholdCause::NoSubnet,
        NicChoice::Named(names) => match names.iter().find_map(|name| find_by_name(&view.interfaces, name)) {
            Some(interface) => why_unusable(interface),
            None => WithholdCause::InterfaceMissing { wanted: names.clone() },
        },
        NicChoice::CanReach(target) => {
            let mut suitable = view.interfaces.by_name.values().filter(|interface| is_suitable(interface));
            let with_target = suitable.find(|interface| Nic::from(*interface).has_address(*target));
            let of_route = view.can_reach.get(target).and_then(|name| find_by_name(&view.interfaces, name));
            match with_target.or(of_route) {
                Some(interface) if !interface.loopback => why_unusable(interface),
                _ => WithholdCause::CannotReach { target: *target },
            }
        }
    }
}

/// Also finds an interface by an alternative name.
fn find_by_name<'a>(interfaces: &'a Interfaces, name: &InterfaceName) -> Option<&'a Interface> {
    interfaces.by_name.values().find(|interface| interface.is_called(name))
}

fn why_unusable(interface: &Interface) -> WithholdCause {
    if is_suitable(interface) {
        WithholdCause::InterfaceDown { interface: interface.name.clone() }
    } else {
        WithholdCause::InterfaceUnsuitable { interface: interface.name.clone() }
    }
}

/// The interfaces that a speaker reports: ARP requests arrive there, and they have an address that is not link-local or
/// an Eip chooses them by a name or a route. A node has hundreds of other interfaces, one for each pod.
pub(crate) fn reportable_interfaces<'a>(
    interfaces: &'a Interfaces,
    is_named: impl Fn(&InterfaceName) -> bool + 'a,
) -> impl Iterator<Item = &'a Interface> + 'a {
    interfaces.by_name.values().filter(move |interface| {
        let has_address = interface.prefixes.iter().any(|prefix| !is_link_local(prefix));
        let mut names = iter::once(&interface.name).chain(&interface.alternative_names);
        is_suitable(interface) && (has_address || names.any(&is_named))
    })
}

/// kube-proxy in IPVS mode binds the addresses of all Services to this interface.
const IPVS: &str = "kube-ipvs0";

pub(crate) fn has_ipvs(interfaces: &Interfaces) -> bool {
    interfaces.by_name.get(&InterfaceName::from(IPVS)).is_some_and(|interface| !interface.prefixes.is_empty())
}

/// The node's own addresses that [`reportable_interfaces`] leaves out. Providers often put a floating address on `lo`.
pub(crate) fn other_addresses(interfaces: &Interfaces) -> impl Iterator<Item = IpAddr> {
    let others = interfaces.by_name.values().filter(|one| !is_suitable(one) && one.name.as_str() != IPVS);
    let prefixes = others.flat_map(|interface| &interface.prefixes).filter(|prefix| !is_link_local(prefix));
    prefixes.map(Prefix::addr).filter(|address| !address.is_loopback())
}

/// At most this many addresses get a look-up of their on-link route. Chosen: each costs up to 127 netlink requests, and
/// some network plugins put a single address on the interface of each pod.
const MAX_WITHOUT_SUBNET: usize = 2 * SpeakerReport::MAX_ON_LINK_PREFIXES;

/// The node's addresses whose subnet only an on-link route can define, for [`LocalView::on_link_prefixes`].
#[must_use]
pub fn addresses_without_subnet<'a>(
    interfaces: &'a Interfaces,
    snapshot: &FullSnapshot,
    node: &NodeName,
) -> Vec<(&'a Interface, IpAddr)> {
    let mut found = Vec::new();
    for nic in interfaces.by_name.values().filter(|nic| is_suitable(nic)) {
        let addresses = nic.prefixes.iter().filter(|own| !is_subnet(own) && !is_link_local(own)).map(Prefix::addr);
        let alone = addresses.filter(|address| Nic::from(nic).longest_match(*address).is_none());
        found.extend(alone.map(|address| (nic, address)));
    }
    if found.is_empty() {
        return found;
    }

    // Another load balancer may have left its vips on an interface. But a Service can also use the address of a Node.
    let is_of_node = |address: &IpAddr| snapshot.nodes.get(node).is_some_and(|node| node.addresses.contains(address));
    let vips: BTreeSet<IpAddr> = snapshot.services.values().flat_map(|service| service.addresses()).collect();
    found.retain(|(_, address)| is_of_node(address) || !vips.contains(address));
    found.sort_by_key(|(_, address)| !is_of_node(address));
    found.truncate(MAX_WITHOUT_SUBNET);
    found
}

pub(crate) fn report_entry(interface: &Interface, on_link: &OnLinkPrefixes) -> ReportedInterface {
    let mut prefixes: Vec<Prefix> =
        interface.prefixes.iter().filter(|prefix| !is_link_local(prefix)).copied().collect();
    prefixes.sort_unstable();
    ReportedInterface {
        name: interface.name.clone(),
        alternative_names: interface.alternative_names.clone(),
        up: interface.up,
        prefixes,
        on_link_prefixes: on_link.get(&interface.name).cloned().unwrap_or_default(),
    }
}

#[cfg(test)]
mod tests;
