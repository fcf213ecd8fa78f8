//! The nftables rules of this node (`docs/design/connections.md`).
//!
//! The rules cover all vips, also those of other nodes. So they are in place before a vip moves or a route changes.

mod chosen_pods;
mod dead_nodes;
mod observed_pods;
mod paths;
mod pings;
mod pod_failover;
mod probes;
mod ring;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::{
    AddressRange, Interface, InterfaceName, Interfaces, IpFamily, Neighbor, NodeName, Outage, Pool, Prefix, Rejected,
    Replies, RoutingNumbers, Rules, SpeakerReport, Timestamp, TrafficPolicy, is_link_local, is_subnet,
};

pub use self::chosen_pods::ChosenPods;
pub use self::dead_nodes::{DeadNodes, LostNodes};
pub use self::observed_pods::ObservedPods;
pub use self::paths::PathChecks;
pub(crate) use self::pod_failover::has_pod_failover;
pub use self::probes::NodeProbes;
use self::ring::Rings;
use crate::forwarding::other_proxy;
use crate::vips::{Vip, vips};
use crate::{Memory, Snapshot, Step, WithholdCause};

/// The limit for the ports of a family, and for its source ranges, because tenants choose these numbers. Further
/// addresses reject nothing, or stay silent. Chosen: five for each of 10,000 Services.
const MAX_ELEMENTS: usize = 50_000;

/// How the node handles Services.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProxyMode {
    /// kube-proxy in the mode `iptables` or `nftables`.
    Netfilter,
    /// kube-proxy in the mode `ipvs`. It has conntrack entries, but remembers the pod in a table of its own.
    Ipvs,
    /// Another proxy may serve a connection without a conntrack entry.
    Unknown,
}

/// Whether nodes forward the packets of moved connections (`--connection-draining`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ConnectionDraining {
    /// Unless [`PathChecks`] find that the network drops these packets.
    #[default]
    Auto,
    Always,
    Never,
}

/// The facts that the rules follow from.
#[derive(Debug, Clone, Copy)]
pub struct RuleInputs<'a> {
    pub snapshot: &'a Snapshot,
    /// False if the snapshot may be out of date.
    pub is_current: bool,
    /// Set while it is out of date: when it was last current.
    pub last_contact: Option<Timestamp>,
    /// When kube-proxy last got a change from the API server. `None` if that is unknown. Only needed with
    /// `last_contact`.
    pub proxy_changed_at: Option<Timestamp>,
    pub step: &'a Step,
    /// The report of this node.
    pub report: &'a SpeakerReport,
    /// For each LAN: the other nodes whose hellos arrive.
    pub heard: &'a BTreeMap<InterfaceName, BTreeSet<NodeName>>,
    pub lost: &'a LostNodes,
    pub interfaces: &'a Interfaces,
    pub proxy: ProxyMode,
    /// The mark for which kube-proxy masquerades. `None` if it is unknown, or if pod failover is turned off.
    pub masquerade_mark: Option<u32>,
    pub probes: &'a NodeProbes,
    pub numbers: RoutingNumbers,
    pub draining: ConnectionDraining,
}

/// The rules of one node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct RulePlan {
    /// A family without vips has no rules.
    pub rules: BTreeMap<IpFamily, Rules>,
    /// The addresses of other nodes for [`NodeProbes::next_round`].
    pub probed: BTreeSet<(InterfaceName, IpAddr)>,
    /// The first vip for which nothing is forwarded, because too many nodes serve it.
    pub too_many_nodes: Option<IpAddr>,
    /// The network plugin because of which this cordoned node keeps its vips.
    pub other_proxy: Option<&'static str>,
    /// For each family with [`Rules::pod_failover`]: the nodes whose pods get no new connections.
    pub avoided: BTreeMap<IpFamily, BTreeMap<NodeName, Outage>>,
}

impl RuleInputs<'_> {
    /// Computes the rules, except those of [`RulePlan::add_pod_failover`]. This reads all Services, so do not call it
    /// in the thread that sends hellos.
    #[must_use]
    pub fn plan(&self) -> RulePlan {
        let vips = self.vips_of_cluster();
        let external = self.external_interfaces();
        let mut plan = RulePlan { other_proxy: self.proxy_blocking_handover(), ..RulePlan::default() };

        let forwards = self.draining != ConnectionDraining::Never && self.proxy != ProxyMode::Unknown;
        // An old snapshot may lack ports that are open now.
        let rejects = self.is_current && !external.is_empty();

        // The vips are sorted, so each family is one chunk.
        for vips in vips.chunk_by(|one, other| one.address.is_ipv4() == other.address.is_ipv4()) {
            let family = IpFamily::of(vips[0].address);
            let addresses: Vec<IpAddr> = vips.iter().map(|vip| vip.address).collect();
            let hops =
                if forwards { Some(Rings::new(self, &external, family).plan_hops(vips, &mut plan)) } else { None };
            let rules = Rules {
                interfaces: external.iter().map(|nic| nic.index).collect(),
                sources: allowed_sources(vips),
                hops,
                retried: (self.proxy == ProxyMode::Netfilter).then(|| retried_vips(vips).collect()),
                echo_address: first_address(&external, family),
                rejected: rejects.then(|| self.rejected_traffic(&addresses, family)),
                replies: self.replies(family),
                pod_failover: None,
                removed_pods: Vec::new(),
                vips: addresses,
            };
            plan.rules.insert(family, if self.waits_for_openelb() { only_forwarding(rules) } else { rules });
        }
        plan
    }

    /// See [`RulePlan::other_proxy`].
    fn proxy_blocking_handover(&self) -> Option<&'static str> {
        let drains = self.draining != ConnectionDraining::Never;
        let is_cordoned = self.snapshot.nodes.get(&self.report.node).is_some_and(|node| node.cordoned);
        let owns_vips = !self.step.announcements.layer2.is_empty();
        if drains && is_cordoned && owns_vips { other_proxy(self.interfaces) } else { None }
    }

    fn waits_for_openelb(&self) -> bool {
        !self.snapshot.openelb.is_empty()
    }

    /// The vips for pod failover and for the checks of paths.
    fn vips_with_rules(&self) -> Vec<Vip<'_>> {
        if self.waits_for_openelb() { Vec::new() } else { self.vips_of_cluster() }
    }

    /// All vips except those that may belong to another host.
    fn vips_of_cluster(&self) -> Vec<Vip<'_>> {
        let mut vips = vips(self.snapshot, &Memory::default());
        vips.retain(|vip| {
            let cause = self.step.announcements.withheld.get(&vip.address);
            vip.node.is_none() && !matches!(cause, Some(WithholdCause::InConflict { .. } | WithholdCause::NoPool))
        });
        vips
    }

    /// The interfaces for Layer 2, and those that lead to a BGP peer, a default gateway or other nodes. The rest may
    /// belong to pods.
    fn external_interfaces(&self) -> Vec<&Interface> {
        let decided = &self.step.announcements;
        let mut names: BTreeSet<&InterfaceName> = decided.interfaces.iter().chain(decided.arrivals.keys()).collect();
        let mut hosts = self.report.gateways.clone();
        if let Some(node) = self.snapshot.nodes.get(&self.report.node) {
            hosts.extend(&node.addresses);
        }

        let mut peerings: Vec<_> = decided.bgp.sessions.values().map(|session| &session.peering).collect();
        if self.waits_for_openelb() {
            peerings.extend(self.snapshot.bgp_peers.values().filter_map(|peer| peer.peering.as_ref()));
        }
        for peering in peerings {
            match &peering.neighbor {
                Neighbor::Address(address) => hosts.insert(*address),
                Neighbor::LinkLocal { interface, .. } | Neighbor::Interface(interface) => names.insert(interface),
                Neighbor::DefaultGateway { .. } => continue,
            };
        }

        let all = self.interfaces.by_name.values().filter(|nic| !nic.loopback);
        all.filter(|nic| names.iter().any(|name| nic.is_called(name)) || leads_to_any(nic, &hosts)).collect()
    }

    fn replies(&self, family: IpFamily) -> Option<Replies> {
        let paths = self.step.announcements.gateways.paths.iter();
        let paths: Vec<_> = paths.filter(|path| IpFamily::of(path.gateway) == family).cloned().collect();
        if paths.is_empty() {
            return None;
        }

        let of_nodes = self.snapshot.nodes.values().flat_map(|node| node.addresses.iter().copied());
        let interfaces = self.snapshot.speakers.values().flat_map(|report| &report.interfaces);
        let of_interfaces = interfaces.flat_map(|nic| &nic.prefixes).map(Prefix::addr);
        let nodes = of_nodes.chain(of_interfaces).filter(|address| IpFamily::of(*address) == family).collect();
        Some(Replies { paths, nodes, numbers: self.numbers })
    }

    fn own_prefixes(&self) -> impl Iterator<Item = &Prefix> {
        self.interfaces.by_name.values().flat_map(|nic| &nic.prefixes)
    }

    /// The addresses in the advertised aggregates that cannot belong to another host.
    fn exclusive_aggregates(&self, family: IpFamily) -> Pool {
        let advertised = self.step.announcements.bgp.aggregates().into_keys().map(AddressRange::prefix);
        let advertised: Vec<AddressRange> = advertised.filter(|range| range.family() == family).collect();

        // Other hosts may have the excluded addresses, and those in the subnets of this node.
        let mut of_others: Vec<AddressRange> = self.own_prefixes().copied().map(AddressRange::prefix).collect();
        for eip in self.snapshot.eips.values() {
            let excluded = Pool::new(eip.span.ranges(), eip.pool.ranges());
            of_others.extend(excluded.ranges());
        }
        Pool::new(&advertised, &of_others)
    }

    /// This node rejects packets to the vips and the aggregates, except to the open ports and addresses.
    fn rejected_traffic(&self, vips: &[IpAddr], family: IpFamily) -> Rejected {
        let aggregates = self.exclusive_aggregates(family);
        let is_covered = |address: &IpAddr| vips.binary_search(address).is_ok() || aggregates.contains(*address);

        // The kernel decides about its own addresses. With IPVS, these are all vips.
        let mut open_addresses: BTreeSet<IpAddr> = self.own_prefixes().map(Prefix::addr).filter(is_covered).collect();
        let mut open_ports = Vec::new();
        for service in self.snapshot.services.values() {
            for address in service.addresses().chain(service.external_ips.iter().copied()).filter(is_covered) {
                if service.may_have_unread_ports() || open_ports.len() >= MAX_ELEMENTS {
                    open_addresses.insert(address);
                } else {
                    open_ports.extend(service.ports.iter().map(|port| (address, *port)));
                }
            }
        }
        Rejected { aggregates, open_ports, open_addresses }
    }
}

/// The rules while OpenELB runs. Speakers notice its removal at different times, and the first one already needs the
/// rings of all others.
fn only_forwarding(rules: Rules) -> Rules {
    Rules { retried: None, echo_address: None, rejected: None, replies: None, ..rules }
}

/// True if a prefix of the interface contains one of the hosts.
fn leads_to_any(nic: &Interface, hosts: &BTreeSet<IpAddr>) -> bool {
    // A single address may be on a dummy interface, where no packet arrives.
    let mut prefixes = nic.prefixes.iter().filter(|own| !is_link_local(own) && (!nic.no_arp || is_subnet(own)));
    prefixes.any(|own| hosts.iter().any(|host| own.contains(host)))
}

/// Link-local addresses are skipped.
fn first_address(nics: &[&Interface], family: IpFamily) -> Option<IpAddr> {
    let prefixes = nics.iter().flat_map(|nic| &nic.prefixes).filter(|prefix| !is_link_local(prefix));
    prefixes.map(Prefix::addr).find(|address| IpFamily::of(*address) == family)
}

fn retried_vips(vips: &[Vip<'_>]) -> impl Iterator<Item = IpAddr> {
    vips.iter().filter(|vip| can_choose_another_node(vip)).map(|vip| vip.address)
}

/// True if a repeated SYN for a Service of the vip can get a pod on another node.
///
/// With `Local`, a node uses only its own pods. With session affinity, kube-proxy chooses the same pod again.
fn can_choose_another_node(vip: &Vip<'_>) -> bool {
    vip.holders
        .served
        .iter()
        .filter(|(service, _)| service.traffic_policy == TrafficPolicy::Cluster && !service.has_affinity)
        .filter_map(|(_, endpoints)| *endpoints)
        .any(|all| all.usable_nodes(IpFamily::of(vip.address)).nth(1).is_some())
}

/// A shared vip is visible to each source that one of its Services allows.
fn allowed_sources(vips: &[Vip<'_>]) -> BTreeMap<IpAddr, Vec<Prefix>> {
    let mut sources = BTreeMap::new();
    let mut room = MAX_ELEMENTS;
    let restricted =
        vips.iter().filter(|vip| vip.holders.served.iter().all(|(service, _)| service.source_ranges.is_some()));
    for vip in restricted {
        let ranges = vip.holders.served.iter().flat_map(|(service, _)| service.source_ranges.iter().flatten());
        let ranges = ranges.filter(|range| range.addr().is_ipv4() == vip.address.is_ipv4());
        let ranges: Vec<Prefix> = ranges.copied().take(room).collect();
        room -= ranges.len();
        sources.insert(vip.address, ranges);
    }
    sources
}

#[cfg(test)]
pub(crate) mod tests;
