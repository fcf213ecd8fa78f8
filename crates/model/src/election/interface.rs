//! On which interface a node answers for a vip.
//!
//! The Eip names interfaces in `layer2.interfaces`, or else in `interface`. Of these, the first with a subnet that
//! contains the vip is taken, or else the first that is up. If the Eip names none, the interface with the narrowest
//! subnet that contains the vip is taken, or else the interface with the node's own address. An annotation of the node
//! can choose the interface instead.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use crate::{
    Eip, Interface, InterfaceChoice, InterfaceName, IpFamily, Node, Prefix, ReportedInterface, is_subnet, subnets,
};

/// What an [`Interface`] of this node and a [`ReportedInterface`] of another node have in common.
#[derive(Debug, Clone, Copy)]
#[expect(missing_docs, reason = "`Interface` describes the fields")]
pub struct Nic<'a> {
    pub name: &'a InterfaceName,
    pub alternative_names: &'a [InterfaceName],
    pub up: bool,
    pub prefixes: &'a [Prefix],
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
    #[must_use]
    pub fn longest_match(&self, address: IpAddr) -> Option<u8> {
        self.prefixes
            .iter()
            .filter(|prefix| is_subnet(prefix) && prefix.contains(&address))
            .map(Prefix::prefix_len)
            .max()
    }

    /// The subnets of the interface. The address of a host alone does not show its LAN, so all interfaces without a
    /// subnet have one subnet in common: the default prefix.
    pub fn subnets(&self) -> impl Iterator<Item = Prefix> {
        let mut own = subnets(self.prefixes).peekable();
        let unknown = own.peek().is_none().then(Prefix::default);
        own.chain(unknown)
    }

    /// True if the interface has this address.
    #[must_use]
    pub fn has_address(&self, address: IpAddr) -> bool {
        self.prefixes.iter().any(|prefix| prefix.addr() == address)
    }

    fn has_address_of(&self, node: &Node) -> bool {
        node.addresses.iter().any(|address| self.has_address(*address))
    }

    /// True if `name` is the name or an alternative name of the interface.
    #[must_use]
    pub fn is_called(&self, name: &InterfaceName) -> bool {
        self.name == name || self.alternative_names.contains(name)
    }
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
pub enum NicChoice {
    /// By the subnet of the vip.
    Any,
    /// One of these. The first is best.
    Named(Vec<InterfaceName>),
    /// The interface of the node's route to this address.
    CanReach(IpAddr),
}

impl NicChoice {
    /// The choice of this Eip.
    #[must_use]
    pub fn of(eip: &Eip) -> Self {
        match (eip.named_interfaces(), &eip.interface) {
            ([], InterfaceChoice::CanReach(target)) => Self::CanReach(*target),
            ([], _) => Self::Any,
            (names, _) => Self::Named(names.to_vec()),
        }
    }

    /// The allowed interfaces of a node, best first. `routes` has the interface of its route to each `can_reach` target.
    ///
    /// The kernel's route to an address of the node itself names the loopback. Then the subnets decide.
    #[must_use]
    pub fn allows<'n>(&self, nics: &[Nic<'n>], node: &Node, routes: &BTreeMap<IpAddr, InterfaceName>) -> Vec<Nic<'n>> {
        if let Some(chosen) = chosen_by_node(nics, node) {
            return chosen;
        }

        let named = |name: &InterfaceName| nics.iter().find(|nic| nic.is_called(name) && nic.up).copied();
        match self {
            Self::Any => nics_that_are_up(nics),
            Self::Named(names) => names.iter().filter_map(named).collect(),
            Self::CanReach(target) => {
                routes.get(target).and_then(named).or_else(|| on_link(nics, *target)).into_iter().collect()
            }
        }
    }

    /// The allowed interface for a vip that is on no subnet.
    #[must_use]
    pub fn off_subnet<'n>(&self, allowed: &[Nic<'n>], node: &Node, family: Option<IpFamily>) -> Option<Nic<'n>> {
        if *self != Self::Any || chosen_by_node(allowed, node).is_some() {
            return allowed.first().copied();
        }

        // The user has chosen no interface, so an address of the node decides, if possible in this family.
        let mut own = node.addresses.iter().filter(|own| family.is_none_or(|family| IpFamily::of(**own) == family));
        let of_family = own.find_map(|address| allowed.iter().find(|nic| nic.has_address(*address)));
        of_family.or_else(|| allowed.iter().find(|nic| nic.has_address_of(node))).copied()
    }

    /// The allowed interface on which the node answers for the vip.
    #[must_use]
    pub fn interface_for<'n>(&self, allowed: &[Nic<'n>], node: &Node, vip: IpAddr) -> Option<Nic<'n>> {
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
}

/// The interfaces that the annotation of the node chooses, whatever the Eip says. `None` without the annotation, or if
/// no interface that is up has such an address.
fn chosen_by_node<'n>(nics: &[Nic<'n>], node: &Node) -> Option<Vec<Nic<'n>>> {
    let wanted = node.layer2_interface?;
    let has_address = |nic: &Nic<'_>| nic.prefixes.iter().any(|own| wanted.contains(&own.addr()));
    let chosen: Vec<Nic<'n>> = nics_that_are_up(nics).into_iter().filter(has_address).collect();
    (!chosen.is_empty()).then_some(chosen)
}

fn nics_that_are_up<'n>(nics: &[Nic<'n>]) -> Vec<Nic<'n>> {
    nics.iter().filter(|nic| nic.up).copied().collect()
}
