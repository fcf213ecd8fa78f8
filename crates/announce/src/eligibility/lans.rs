//! Which nodes are on the LAN of a vip, by the interfaces that its Eip allows.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Eip, InterfaceName, Nic, NicChoice, Node, NodeName, NodeSet, Prefix, SpeakerSummary, is_subnet};

use crate::candidates::{Candidate, Candidates};
use crate::interface::wired_nics;
use crate::{LocalView, Snapshot};

/// The subnets on which the candidates can answer for the vips of one Eip.
#[derive(Debug)]
pub(super) struct EipLans<'a> {
    eip: Arc<Eip>,
    pub(super) choice: NicChoice,
    /// The nodes with an interface for a vip that is on no subnet.
    pub(super) with_off_subnet: NodeSet,
    /// For each subnet of those interfaces: the nodes that have it.
    off_subnet_lans: BTreeMap<Prefix, NodeSet>,
    /// For each subnet that only an on-link route defines: the nodes that have it. These subnets matter only when a
    /// cordoned node hands over its vips.
    on_link: BTreeMap<Prefix, NodeSet>,
    /// For each subnet of an interface that the Eip allows: the nodes that have it.
    subnets: BTreeMap<Prefix, NodeSet>,
    /// The prefix lengths in `subnets`. A vip is looked up once for each.
    lengths: BTreeSet<u8>,
    /// See [`EipLans::client_lan`]. Few clusters need this, so it is computed on demand.
    lans_of_subnets: OnceCell<BTreeMap<Prefix, BTreeSet<Prefix>>>,
    /// The interfaces of this node that the Eip allows.
    own_nics: Vec<Nic<'a>>,
}

impl<'a> EipLans<'a> {
    /// No node has an interface yet. That is all that BGP needs.
    pub(super) fn new(eip: &Arc<Eip>, candidates: &Candidates<'a>) -> Self {
        Self {
            eip: Arc::clone(eip),
            choice: NicChoice::of(eip),
            with_off_subnet: candidates.index.none(),
            off_subnet_lans: BTreeMap::new(),
            on_link: BTreeMap::new(),
            subnets: BTreeMap::new(),
            lengths: BTreeSet::new(),
            lans_of_subnets: OnceCell::new(),
            own_nics: Vec::new(),
        }
    }

    /// Records the subnets on which each selected node can answer, and the allowed interfaces of this node.
    pub(super) fn record_interfaces(&mut self, selected: &NodeSet, candidates: &Candidates<'a>, view: &LocalView) {
        for (n, candidate) in candidates.nodes.iter().enumerate().filter(|(n, _)| selected.contains(*n)) {
            let routes = routes_of(candidate.name, candidate.report, view);
            let allowed = self.allowed_nics(&candidate.nics, candidate.node, routes);
            if let Some(nic) = self.choice.off_subnet(&allowed, candidate.node, None) {
                self.with_off_subnet.insert(n);
                for subnet in nic.subnets() {
                    self.off_subnet_lans.entry(subnet.trunc()).or_insert_with(|| candidates.index.none()).insert(n);
                }
                for subnet in on_link_prefixes(candidate, nic.name, view).into_iter().flatten() {
                    self.on_link.entry(subnet.trunc()).or_insert_with(|| candidates.index.none()).insert(n);
                }
            }
            for subnet in allowed.iter().flat_map(|nic| nic.prefixes).filter(|prefix| is_subnet(prefix)) {
                self.subnets.entry(subnet.trunc()).or_insert_with(|| candidates.index.none()).insert(n);
            }
            if Some(n) == candidates.own {
                self.own_nics = allowed;
            }
        }

        self.lengths = self.subnets.keys().map(Prefix::prefix_len).collect();
    }

    /// The interface on which this node would answer for the vip.
    pub(super) fn own_interface(&self, candidates: &Candidates<'_>, vip: IpAddr) -> Option<&'a InterfaceName> {
        Some(self.choice.interface_for(&self.own_nics, candidates.own_node()?, vip)?.name)
    }

    /// The nodes that have a subnet with this vip.
    pub(super) fn nodes_on_subnet_of(&self, candidates: &Candidates<'_>, vip: IpAddr) -> NodeSet {
        candidates.union(self.nodes_by_subnet_of(vip))
    }

    /// Those of `nodes` that can forward packets of the vip to `owner`. `None` if there are none.
    pub(super) fn able_to_forward(
        &self,
        candidates: &Candidates<'_>,
        nodes: &NodeSet,
        owner: usize,
        vip: IpAddr,
    ) -> Option<NodeSet> {
        if let Some(in_subnet) = self.nodes_sharing_subnet(owner, vip).and_then(|sharing| sharing.overlap(nodes)) {
            return Some(in_subnet);
        }

        // A subnet that only an on-link route defines counts if all these nodes on the LAN have it. The election ignores
        // such routes, so a node without the route could take the vip, and would reset its connections.
        let on_lan = self.nodes_on_lan_of(candidates, owner, vip).overlap(nodes)?;
        let mut of_family = self.on_link.iter().filter(|(subnet, _)| subnet.addr().is_ipv4() == vip.is_ipv4());
        let has_common_subnet = of_family.any(|(subnet, by_route)| {
            let members = candidates.union(self.off_subnet_lans.get(subnet).into_iter().chain([by_route]));
            members.contains(owner) && on_lan.iter().all(|node| members.contains(node))
        });
        has_common_subnet.then_some(on_lan)
    }

    /// The nodes that share a subnet of the vip's family with `owner`.
    fn nodes_sharing_subnet(&self, owner: usize, vip: IpAddr) -> Option<&NodeSet> {
        if let Some(nodes) = self.nodes_by_subnet_of(vip).find(|nodes| nodes.contains(owner)) {
            return Some(nodes);
        }

        // The owner is not on the vip's subnet, so another subnet of its interface must do. Interfaces without a subnet
        // are all listed under the prefix of length 0. That entry is skipped, because they may be on different LANs.
        let of_family = self
            .off_subnet_lans
            .iter()
            .filter(|(lan, _)| lan.prefix_len() > 0 && lan.addr().is_ipv4() == vip.is_ipv4());
        of_family.map(|(_, nodes)| nodes).find(|nodes| nodes.contains(owner))
    }

    /// The nodes on the LAN on which `node` would answer for this vip.
    pub(super) fn nodes_on_lan_of(&self, candidates: &Candidates<'_>, node: usize, vip: IpAddr) -> NodeSet {
        let on_subnet = candidates.union(self.nodes_by_subnet_of(vip).filter(|nodes| nodes.contains(node)));
        if !on_subnet.is_empty() {
            return on_subnet;
        }
        candidates.union(self.off_subnet_lans.values().filter(|nodes| nodes.contains(node)))
    }

    /// The interfaces on which a node may answer.
    pub(super) fn allowed_nics<'n>(
        &self,
        nics: &[Nic<'n>],
        node: &Node,
        routes: &BTreeMap<IpAddr, InterfaceName>,
    ) -> Vec<Nic<'n>> {
        if !self.eip.selects(node) {
            return Vec::new();
        }
        self.choice.allows(nics, node, routes)
    }

    /// All subnets on the LAN that has the subnet of this vip. `None` if no node has that subnet. Dead nodes and
    /// interfaces without a carrier count, because clients still look for the vip there.
    pub(super) fn client_lan(&self, vip: IpAddr, snapshot: &Snapshot, view: &LocalView) -> Option<&BTreeSet<Prefix>> {
        let lans = self.lans_of_subnets.get_or_init(|| self.find_lans_of_subnets(snapshot, view));
        // Of nested subnets, the smallest is the last.
        let (_, lan) = lans.iter().rfind(|(subnet, _)| subnet.contains(&vip))?;
        Some(lan)
    }

    /// For each subnet with addresses of the Eip: all subnets on its LAN.
    fn find_lans_of_subnets(&self, snapshot: &Snapshot, view: &LocalView) -> BTreeMap<Prefix, BTreeSet<Prefix>> {
        let mut lans: BTreeMap<Prefix, BTreeSet<Prefix>> = BTreeMap::new();
        for report in snapshot.speakers.values() {
            let Some(node) = snapshot.nodes.get(&report.node) else { continue };
            if view.exclude_label.bars(node) {
                continue;
            }

            for nic in self.allowed_nics(&wired_nics(report, view), node, routes_of(&node.name, Some(report), view)) {
                for subnet in nic.prefixes.iter().filter(|prefix| self.is_subnet_with_vips(prefix)) {
                    // An interface without a subnet may be on any LAN.
                    let lan = lans.entry(subnet.trunc()).or_insert_with(|| [Prefix::default()].into());
                    // The subnets of one interface are on one LAN.
                    lan.extend(nic.subnets());
                    // Hellos show the subnets that only other nodes have there.
                    lan.extend(self.off_subnet_lans.keys().filter(|other| is_heard_beside(&nic, other, view)));
                }
            }
        }
        lans
    }

    fn is_subnet_with_vips(&self, prefix: &Prefix) -> bool {
        if !is_subnet(prefix) {
            return false;
        }
        // A range may cover the whole subnet.
        if self.eip.span.contains(prefix.addr()) {
            return true;
        }
        // Any other range that overlaps the subnet starts or ends there.
        self.eip.span.ranges().iter().any(|range| prefix.contains(&range.first()) || prefix.contains(&range.last()))
    }

    /// The nodes that would answer for a vip without a subnet on one of these subnets.
    pub(super) fn nodes_on_any_of(&self, candidates: &Candidates<'_>, subnets: &BTreeSet<Prefix>) -> NodeSet {
        candidates.union(subnets.iter().filter_map(|subnet| self.off_subnet_lans.get(subnet)))
    }

    /// For each subnet with this vip: the nodes that have it.
    fn nodes_by_subnet_of(&self, vip: IpAddr) -> impl Iterator<Item = &NodeSet> {
        let prefixes = self.lengths.iter().filter_map(move |length| Prefix::new(vip, *length).ok());
        prefixes.filter_map(|prefix| self.subnets.get(&prefix.trunc()))
    }
}

/// The routes of a node to the `can_reach` targets. Those of this node may be newer than its report. Another node
/// without a report has no known interfaces, so its routes do not matter.
fn routes_of<'r>(
    node: &NodeName,
    report: Option<&'r SpeakerSummary>,
    view: &'r LocalView,
) -> &'r BTreeMap<IpAddr, InterfaceName> {
    report.filter(|_| *node != view.node).map_or(&view.can_reach, |report| &report.can_reach)
}

/// The view of this node is newer than its report.
fn on_link_prefixes<'r>(of: &Candidate<'r>, interface: &InterfaceName, view: &'r LocalView) -> Option<&'r Vec<Prefix>> {
    if *of.name == view.node {
        return view.on_link_prefixes.get(interface);
    }
    of.report?.interfaces.iter().find(|nic| nic.name == *interface).map(|nic| &nic.on_link_prefixes)
}

/// True if hellos show an address of this interface and an address of this subnet on one LAN.
fn is_heard_beside(nic: &Nic<'_>, subnet: &Prefix, view: &LocalView) -> bool {
    for lan in view.lans.values() {
        let has_nic = nic.prefixes.iter().any(|own| lan.contains(&own.addr()));
        if has_nic && lan.iter().any(|address| subnet.contains(address)) {
            return true;
        }
    }
    false
}
