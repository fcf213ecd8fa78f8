//! On which interface a node answers for a vip.
//!
//! The Eip names interfaces in `layer2.interfaces`, or else in `interface`. Of these, the first with a subnet that
//! contains the vip is taken, or else the first that is up. If the Eip names none, the interface with the narrowest
//! subnet that contains the vip is taken, or else the interface with the node's own address. An annotation of the node
//! can choose the interface instead.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::iter;
use std::net::IpAddr;

use ironlb_model::{
    Eip, Interface, InterfaceChoice, InterfaceName, Interfaces, IpFamily, Node, NodeName, Prefix, ReportedInterface,
    SpeakerReport, SpeakerSummary, is_link_local, is_subnet, subnets,
};

use crate::{FullSnapshot, LocalView, OnLinkPrefixes, WithholdCause};

#[derive(Debug, Clone, Copy)]
pub(crate) struct Nic<'a> {
    pub(crate) name: &'a InterfaceName,
    pub(crate) alternative_names: &'a [InterfaceName],
    pub(crate) up: bool,
    pub(crate) prefixes: &'a [Prefix],
}

impl<'a> From<&'a Interface> for Nic<'a> {
    fn from(i: &'a Interface) -> Self {
        Self { name: &i.name, alternative_names: &i.alternative_names, up: i.up, prefixes: &i.prefixes }
    }
}

impl<'a> From<&'a ReportedInterface> for Nic<'a> {
    fn from(i: &'a ReportedInterface) -> Self {
        Self { name: &i.name, alternative_names: &i.alternative_names, up: i.up, prefixes: &i.prefixes }
    }
}

impl Nic<'_> {
    /// The prefix length of the narrowest subnet that contains `address`.
    fn longest_match(&self, address: IpAddr) -> Option<u8> {
        self.prefixes
            .iter()
            .filter(|prefix| is_subnet(prefix) && prefix.contains(&address))
            .map(Prefix::prefix_len)
            .max()
    }

    /// The subnets of the interface. The address of a host alone does not show its LAN, so all interfaces without a
    /// subnet have one subnet in common: the default prefix.
    pub(crate) fn subnets(&self) -> impl Iterator<Item = Prefix> {
        let mut own = subnets(self.prefixes).peekable();
        let unknown = own.peek().is_none().then(Prefix::default);
        own.chain(unknown)
    }

    fn has_address(&self, address: IpAddr) -> bool {
        self.prefixes.iter().any(|prefix| prefix.addr() == address)
    }

    fn has_address_of(&self, node: &Node) -> bool {
        node.addresses.iter().any(|address| self.has_address(*address))
    }

    fn is_called(&self, name: &InterfaceName) -> bool {
        self.name == name || self.alternative_names.contains(name)
    }
}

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

/// The interface that reaches `target` without a router: the interface that has the address, or else the interface with
/// the narrowest subnet that contains the address.
fn on_link<'n>(nics: &[Nic<'n>], target: IpAddr) -> Option<Nic<'n>> {
    if let Some(nic) = nics.iter().find(|nic| nic.up && nic.has_address(target)) {
        return Some(*nic);
    }
    let on_subnet = nics.iter().filter(|nic| nic.up && nic.longest_match(target).is_some());
    on_subnet.max_by_key(|nic| nic.longest_match(target)).copied()
}

/// How an Eip chooses interfaces.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Choice<'a> {
    /// By the subnet of the vip.
    Any,
    /// One of these. The first is best.
    Named(Vec<&'a InterfaceName>),
    /// The interface of the node's route to this address.
    CanReach(IpAddr),
}

impl<'a> Choice<'a> {
    pub(crate) fn of(eip: &'a Eip) -> Self {
        match (eip.named_interfaces(), &eip.interface) {
            ([], InterfaceChoice::CanReach(target)) => Self::CanReach(*target),
            ([], _) => Self::Any,
            (names, _) => Self::Named(names.iter().collect()),
        }
    }

    /// The allowed interfaces of a node, best first. `routes` has the interface of its route to each `can_reach` target.
    ///
    /// The kernel's route to an address of the node itself names the loopback. Then the subnets decide.
    pub(crate) fn allows<'n>(&self, nics: &[Nic<'n>], routes: &BTreeMap<IpAddr, InterfaceName>) -> Vec<Nic<'n>> {
        let named = |name: &InterfaceName| nics.iter().find(|nic| nic.is_called(name) && nic.up).copied();
        match self {
            Self::Any => nics_that_are_up(nics),
            Self::Named(names) => names.iter().filter_map(|name| named(name)).collect(),
            Self::CanReach(target) => {
                routes.get(target).and_then(named).or_else(|| on_link(nics, *target)).into_iter().collect()
            }
        }
    }

    /// The allowed interface for a vip that is on no subnet.
    pub(crate) fn off_subnet<'n>(&self, allowed: &[Nic<'n>], node: &Node, family: Option<IpFamily>) -> Option<Nic<'n>> {
        if *self != Self::Any || chosen_by_node(allowed, node).is_some() {
            return allowed.first().copied();
        }

        // The user has chosen no interface, so an address of the node decides, if possible in this family.
        let mut own = node.addresses.iter().filter(|own| family.is_none_or(|family| IpFamily::of(**own) == family));
        let of_family = own.find_map(|address| allowed.iter().find(|nic| nic.has_address(*address)));
        of_family.or_else(|| allowed.iter().find(|nic| nic.has_address_of(node))).copied()
    }

    /// The allowed interface on which the node answers for the vip.
    pub(crate) fn interface_for<'n>(&self, allowed: &[Nic<'n>], node: &Node, vip: IpAddr) -> Option<Nic<'n>> {
        self.on_subnet(allowed, node, vip).or_else(|| self.off_subnet(allowed, node, Some(IpFamily::of(vip))))
    }

    /// The allowed interface with a subnet that contains the vip.
    fn on_subnet<'n>(&self, allowed: &[Nic<'n>], node: &Node, vip: IpAddr) -> Option<Nic<'n>> {
        let mut with_vip = allowed.iter().filter(|nic| nic.longest_match(vip).is_some());
        match self {
            Self::Named(_) => with_vip.next().copied(),
            // Of two interfaces on one subnet, the kernel usually routes through the one with the node's own address,
            // and a strict `rp_filter` drops what arrives on the other. Otherwise the first name wins.
            Self::Any | Self::CanReach(_) => {
                with_vip.min_by_key(|nic| Reverse((nic.longest_match(vip), nic.has_address_of(node)))).copied()
            }
        }
    }

    /// Why this node has no allowed interface.
    pub(crate) fn reason(&self, view: &LocalView) -> WithholdCause {
        match self {
            Self::Any => WithholdCause::NoSubnet,
            Self::Named(names) => match names.iter().find_map(|name| find_by_name(&view.interfaces, name)) {
                Some(interface) => why_unusable(interface),
                None => WithholdCause::InterfaceMissing { wanted: names.iter().copied().cloned().collect() },
            },
            Self::CanReach(target) => {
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

/// The interfaces that the annotation of the node chooses, whatever the Eip says. `None` without the annotation, or if
/// no interface that is up has such an address.
pub(crate) fn chosen_by_node<'n>(nics: &[Nic<'n>], node: &Node) -> Option<Vec<Nic<'n>>> {
    let wanted = node.layer2_interface?;
    let has_address = |nic: &Nic<'_>| nic.prefixes.iter().any(|own| wanted.contains(&own.addr()));
    let chosen: Vec<Nic<'n>> = nics_that_are_up(nics).into_iter().filter(has_address).collect();
    (!chosen.is_empty()).then_some(chosen)
}

fn nics_that_are_up<'n>(nics: &[Nic<'n>]) -> Vec<Nic<'n>> {
    nics.iter().filter(|nic| nic.up).copied().collect()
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
