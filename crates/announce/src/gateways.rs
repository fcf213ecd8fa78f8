//! How this node sends replies through the gateways of Eips, and why it cannot (`docs/design/return-path.md`).
//!
//! The paths cover all vips, also those of other nodes. So a new owner has them at once, and a former owner keeps them.

mod check;

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Eip, EipName, Interface, InterfaceName, Interfaces, IpFamily, ReturnPath, fnv, subnets};

pub use self::check::GatewayCheck;
use crate::layer2::Layer2Spec;
use crate::vips::VipMap;
use crate::{BadReturnPath, BgpPlan, KernelPaths};

/// What this node does for `spec.gateways` of all Eips.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Gateways {
    pub paths: Vec<ReturnPath>,
    /// For each gateway of an Eip that this node announces or may soon announce: its interface, or why it has no path.
    in_use: BTreeMap<(EipName, IpAddr), Result<InterfaceName, GatewayProblem>>,
}

/// Why the replies of this node do not return through a gateway. The node still announces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GatewayProblem {
    NotOnLink,
    /// No packet for the vips arrives on the interface to the gateway.
    OtherInterface {
        of_gateway: InterfaceName,
        of_vip: InterfaceName,
    },
    TooMany,
    NoDefaultRoute,
    NoAnswer,
    /// The reverse path filter looks up the pod of each reply in the table of the gateway.
    SourceValidMark,
    /// The text says why, and what to do.
    NoRules(String),
    Filter(BadReturnPath),
}

/// The vips of one Eip and family.
struct Group<'a> {
    eip: &'a Eip,
    gateway: IpAddr,
    vips: Vec<IpAddr>,
}

impl Gateways {
    pub(crate) fn plan(
        vips: &VipMap,
        interfaces: &Interfaces,
        owned: &BTreeMap<IpAddr, Layer2Spec>,
        bgp: &BgpPlan,
    ) -> Self {
        let mut gateways = Self::default();
        for group in groups(vips) {
            let nic = interface_to_gateway(&group, interfaces);
            if nic.is_some_and(|nic| !nic.up || nic.prefixes.iter().any(|own| own.addr() == group.gateway)) {
                // No client arrives on that interface, or this node is the router itself.
                continue;
            }

            let answering = group.vips.iter().find_map(|vip| owned.get(vip)).map(|spec| &spec.interface);
            let outcome = match nic {
                Some(nic) => gateways.add_path(&group, nic, answering),
                None => Err(GatewayProblem::NotOnLink),
            };

            // A node without the VLAN of an Eip has no problem, because it never announces that Eip.
            let is_announced = answering.is_some() || group.vips.iter().any(|vip| bgp.vips.contains_key(vip));
            if outcome.is_ok() || is_announced {
                gateways.in_use.insert((group.eip.name.clone(), group.gateway), outcome);
            }
        }
        gateways
    }

    /// Returns the name of `nic`. `answering` is the interface on which this node owns a vip of the group.
    fn add_path(
        &mut self,
        group: &Group<'_>,
        nic: &Interface,
        answering: Option<&InterfaceName>,
    ) -> Result<InterfaceName, GatewayProblem> {
        let Group { eip, gateway, vips } = group;
        if let Some(path) = self.paths.iter_mut().find(|path| path.gateway == *gateway && path.interface == nic.index) {
            // Another Eip has the same gateway.
            path.vips.extend(vips);
            path.vips.sort_unstable();
        } else {
            self.paths.push(ReturnPath {
                number: self.free_number(*gateway, &nic.name).ok_or(GatewayProblem::TooMany)?,
                gateway: *gateway,
                interface: nic.index,
                subnets: subnets(&nic.prefixes).filter(|subnet| subnet.addr().is_ipv4() == gateway.is_ipv4()).collect(),
                vips: vips.clone(),
            });
        }

        // With BGP, packets for the vips can also arrive on the interface to the gateway.
        match answering {
            Some(of_vip) if *of_vip != nic.name && !eip.in_bgp() => {
                Err(GatewayProblem::OtherInterface { of_gateway: nic.name.clone(), of_vip: of_vip.clone() })
            }
            _ => Ok(nic.name.clone()),
        }
    }

    /// The search begins at a hash. So both speakers of an upgrade agree, and a new gateway seldom changes the number
    /// of another.
    fn free_number(&self, gateway: IpAddr, interface: &InterfaceName) -> Option<u8> {
        let start = usize::try_from(fnv(format!("{gateway}%{interface}").bytes()) % u64::from(ReturnPath::MAX)).ok()?;
        let of_family = self.paths.iter().filter(|path| path.gateway.is_ipv4() == gateway.is_ipv4());
        let taken: Vec<u8> = of_family.map(|path| path.number).collect();
        (1..=ReturnPath::MAX).cycle().skip(start).take(ReturnPath::MAX.into()).find(|number| !taken.contains(number))
    }

    /// The first problem of each Eip, with its gateway. `of_rules` gives the problem that the rules have with a
    /// gateway.
    #[must_use]
    pub fn problems(
        &self,
        interfaces: &Interfaces,
        kernel: &KernelPaths,
        of_rules: impl Fn(IpAddr) -> Option<GatewayProblem>,
    ) -> BTreeMap<EipName, (IpAddr, GatewayProblem)> {
        let mut problems = BTreeMap::new();
        for ((eip, gateway), interface) in &self.in_use {
            let problem = match interface {
                Ok(name) => of_rules(*gateway).or_else(|| problem_of_kernel(*gateway, name, interfaces, kernel)),
                Err(problem) => Some(problem.clone()),
            };
            if let Some(problem) = problem {
                problems.entry(eip.clone()).or_insert((*gateway, problem));
            }
        }
        problems
    }
}

/// The first sysctl or missing route that breaks the path through this gateway.
fn problem_of_kernel(
    gateway: IpAddr,
    interface: &InterfaceName,
    interfaces: &Interfaces,
    kernel: &KernelPaths,
) -> Option<GatewayProblem> {
    // IPv6 has no `rp_filter`.
    let filtered_nic = if gateway.is_ipv4() { interfaces.by_name.get(interface) } else { None };
    if let Some(filter) = filtered_nic.and_then(|nic| BadReturnPath::of_far_clients(nic, kernel)) {
        return Some(GatewayProblem::Filter(filter));
    }
    if kernel.lacks_default_route(IpFamily::of(gateway)) {
        return Some(GatewayProblem::NoDefaultRoute);
    }
    if filtered_nic.is_some_and(|nic| kernel.drops_marked_replies(nic, interfaces)) {
        return Some(GatewayProblem::SourceValidMark);
    }
    None
}

/// The oldest Eip comes first, so a new one does not take its number.
fn groups(vips: &VipMap) -> impl Iterator<Item = Group<'_>> {
    let mut groups = BTreeMap::new();
    // The address of a node is not announced, and the node's own traffic must keep its path.
    for vip in vips.values().filter(|vip| vip.node.is_none()) {
        let Some(eip) = vip.eip.as_ref().map(Arc::as_ref) else { continue };
        let Some(gateway) = eip.gateway_for(vip.address) else { continue };
        let group = groups.entry((eip.created, &eip.name, gateway)).or_insert(Group { eip, gateway, vips: Vec::new() });
        group.vips.push(vip.address);
    }
    groups.into_values()
}

fn interface_to_gateway<'a>(group: &Group<'_>, interfaces: &'a Interfaces) -> Option<&'a Interface> {
    let Group { eip, gateway, vips } = group;
    let is_link_local = matches!(gateway, IpAddr::V6(address) if address.is_unicast_link_local());
    if !is_link_local {
        let by_subnet = on_subnet_of(*gateway, eip, interfaces);
        // If the node has the subnet of the vips, a gateway outside it is a mistake.
        let has_subnet_of_vips = vips.first().is_some_and(|vip| on_subnet_of(*vip, eip, interfaces).is_some());
        return if has_subnet_of_vips { by_subnet } else { by_subnet.or_else(|| named_by(eip, interfaces)) };
    }

    // Each interface has the link-local subnet. So the vips, the IPv4 gateway, or a name in the Eip must show the
    // interface.
    let by_subnet = vips.iter().take(1).chain(&eip.gateways).find_map(|hint| on_subnet_of(*hint, eip, interfaces));
    by_subnet.or_else(|| named_by(eip, interfaces))
}

fn named_by<'a>(eip: &Eip, interfaces: &'a Interfaces) -> Option<&'a Interface> {
    interfaces.by_name.values().filter(|nic| is_named(nic, eip)).min_by_key(|nic| !nic.up)
}

/// Of several interfaces on the subnet, one that is up comes first, and then one that the Eip names.
fn on_subnet_of<'a>(address: IpAddr, eip: &Eip, interfaces: &'a Interfaces) -> Option<&'a Interface> {
    let nics = interfaces.by_name.values().filter(|nic| !nic.loopback);
    let on_subnet = nics.filter(|nic| subnets(&nic.prefixes).any(|subnet| subnet.contains(&address)));
    on_subnet.min_by_key(|nic| (!nic.up, !is_named(nic, eip)))
}

fn is_named(nic: &Interface, eip: &Eip) -> bool {
    eip.named_interfaces().iter().any(|name| nic.is_called(name))
}

impl fmt::Display for GatewayProblem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotOnLink => f.write_str(
                "it is not in any subnet of this node; correct spec.gateways, or set spec.interface if the nodes have \
                 no address in that network",
            ),
            Self::OtherInterface { of_gateway, of_vip } => {
                write!(
                    f,
                    "it is on {of_gateway}, but the node answers on {of_vip}; use the router's address on {of_vip} \
                     in spec.gateways, or set spec.interface if both interfaces are in one subnet"
                )
            }
            Self::TooMany => {
                write!(f, "a node supports at most {} gateways per IP family; use fewer gateways", ReturnPath::MAX)
            }
            Self::NoAnswer => f.write_str(
                "it does not answer ARP or NDP requests from this node; check spec.gateways, the router, and the VLAN \
                 of the node's switch port (some routers answer only nodes with an address in their subnet)",
            ),
            Self::SourceValidMark => f.write_str(
                "src_valid_mark is 1, so rp_filter drops replies from pods; set net.ipv4.conf.all.src_valid_mark to 0 \
                 or, if a VPN needs it, set rp_filter to 0 for all, default and the pod network interfaces",
            ),
            Self::NoDefaultRoute => f.write_str(
                "the node has no default route for this IP family, so rp_filter drops client traffic, and hostNetwork \
                 pods cannot reply; add a default route",
            ),
            Self::NoRules(why) => f.write_str(why),
            Self::Filter(filter) => filter.fmt(f),
        }
    }
}

#[cfg(test)]
mod tests;
