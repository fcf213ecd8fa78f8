//! The nodes that can own vips, and the facts about each node that are the same for all vips.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{
    Carrier, Eip, EipName, InterfaceName, IpFamily, LinkQuality, Nic, Node, NodeFault, NodeFaults, NodeIndex, NodeKey,
    NodeName, NodeRank, NodeSet, Preference, Role, SpeakerSummary, Timestamp,
};

use crate::common_inputs::Common;
use crate::data_path::{DataPaths, Scope};
use crate::forwarding::{blocked_paths, other_proxy};
use crate::health::NodeHealth;
use crate::interface::{own_nics, reported_nics};
use crate::local_view::Sessions;
use crate::{LocalView, Memory, Snapshot, WithholdCause};

/// True if one of the sessions can carry the vips of an Eip and family.
pub(crate) fn carries(sessions: &Sessions, eip: &Eip, family: IpFamily) -> bool {
    sessions.iter().any(|(peer, families)| eip.routes.allows(peer) && families.contains(&family))
}

/// How long a node must be NotReady before other nodes are preferred. Chosen, because the restart of a kubelet is no
/// outage.
pub(crate) const NOT_READY_FOR: Duration = Duration::from_secs(60);

/// How long a node must be without network before other nodes are preferred. Chosen, because Calico sets the condition
/// at each restart of its pod. A restart takes seconds, and the kernel forwards packets meanwhile. If the network of a
/// node never worked, other nodes are preferred at once.
pub(crate) const DISCONNECTED_FOR: Duration = Duration::from_secs(15);

#[derive(Debug)]
pub(crate) struct Candidate<'a> {
    pub(crate) name: &'a NodeName,
    pub(crate) node: &'a Node,
    pub(crate) key: NodeKey,
    pub(crate) nics: Vec<Nic<'a>>,
    rank: NodeRank,
    /// True if the node is not drained, and has a network and a carrier.
    pub(crate) is_working: bool,
    /// True if the node has long been NotReady, and the control plane is not the likely cause.
    is_down: bool,
    /// True if the node is in [`LocalView::unhealthy`].
    is_unhealthy: bool,
    faults: NodeFaults,
    /// The families in which it forwards packets. `None` without a report.
    forwards: Option<&'a BTreeSet<IpFamily>>,
    pub(crate) report: Option<&'a SpeakerSummary>,
    /// The sessions whose routes the routers keep while its speaker restarts.
    pub(crate) restarting: Option<Sessions>,
}

impl Candidate<'_> {
    fn is_healthy(&self) -> bool {
        self.rank.without_label().preference == Preference::Healthy
            && self.node.ready
            && !self.is_unhealthy
            && self.faults.has_healthy_kube_proxy()
    }

    /// True if `other` is the better node, so that this one withdraws the routes that `other` advertises too.
    pub(crate) fn leaves_routes_to(&self, other: &Self) -> bool {
        other.is_working && self.rank.gives_way_to(other.rank)
    }

    /// True if this node would leave its routes to `other` even if neither had the label that excludes nodes.
    pub(crate) fn leaves_routes_regardless_of_label(&self, other: &Self) -> bool {
        other.is_working && self.rank.without_label().gives_way_to(other.rank.without_label())
    }

    /// True if the node can replace the routes of a node that has stopped.
    pub(crate) fn has_working_proxy(&self) -> bool {
        self.is_working && self.faults.has_healthy_kube_proxy()
    }

    /// True if clients behind the gateway of this Eip may get no replies from the node.
    pub(crate) fn lacks_gateway_of(&self, eip: &Eip) -> bool {
        self.report.is_some_and(|report| report.unusable_gateways.contains(&eip.name))
    }

    /// True if a router has the routes of this node for an Eip and family. All speakers must agree, so the reports
    /// decide.
    pub(crate) fn has_routes(&self, eip: &Eip, family: IpFamily) -> bool {
        let established = self.report.filter(|report| report.shows_usable_sessions());
        established.is_some_and(|report| carries(&report.bgp.established, eip, family))
            || self.restarting.as_ref().is_some_and(|sessions| carries(sessions, eip, family))
    }

    /// True if this node reports its rules for connection draining, and a healthy kube-proxy.
    fn forwards(&self, family: IpFamily) -> bool {
        self.faults.has_healthy_kube_proxy() && self.forwards.is_some_and(|families| families.contains(&family))
    }
}

/// The nodes between which a cordon can move the vips of one family, because connection draining works on them.
#[derive(Debug)]
pub(crate) struct Cordon {
    pub(crate) cordoned: NodeSet,
    pub(crate) forwarding: NodeSet,
}

/// The nodes by the quality of their links to one LAN.
#[derive(Debug)]
pub(crate) struct Links {
    good: NodeSet,
    not_lossy: NodeSet,
    /// See [`LocalView::crowded_out`].
    crowded_out: BTreeSet<IpAddr>,
}

/// An owner gives way only if it is lossy, and only to a good link. So nothing moves if all nodes lose frames, although
/// they find that at different times.
impl Links {
    /// The nodes that are not lossy, and the owner.
    pub(crate) fn with_usable_link(&self, owner: Option<usize>) -> NodeSet {
        let mut nodes = self.not_lossy.clone();
        if let Some(owner) = owner {
            nodes.insert(owner);
        }
        nodes
    }

    /// The nodes with a good link, and the owner unless it is lossy for this vip.
    pub(crate) fn with_good_link(&self, vip: IpAddr, owner: Option<usize>) -> NodeSet {
        let mut nodes = self.good.clone();
        if let Some(owner) = owner.filter(|owner| self.not_lossy.contains(*owner) && !self.crowded_out.contains(&vip)) {
            nodes.insert(owner);
        }
        nodes
    }
}

/// The nodes that can own vips: their speakers are alive, they have a Node object, and `--exclude-label=strict` does
/// not exclude them.
#[derive(Debug)]
pub(crate) struct Candidates<'a> {
    /// All that the other fields follow from.
    pub(crate) common: &'a Common,
    pub(crate) nodes: Vec<Candidate<'a>>,
    pub(crate) index: NodeIndex<'a>,
    /// This node's index in `nodes`, if it is a candidate.
    pub(crate) own: Option<usize>,
    /// The reason if this node is not a candidate.
    pub(crate) why_not_candidate: WithholdCause,
    /// The nodes of each preference, best first.
    pub(crate) by_preference: Vec<NodeSet>,
    /// `by_preference` with each set divided: first the nodes in `first_owners`, then the others. Nodes in
    /// [`LocalView::unhealthy`] come after all others.
    pub(crate) tiers: Arc<[NodeSet]>,
    /// The nodes that are not drained.
    pub(crate) not_drained: NodeSet,
    /// The nodes that the exclude label does not make a last resort.
    pub(crate) not_excluded: NodeSet,
    /// The nodes whose network works.
    pub(crate) connected: NodeSet,
    /// The nodes that no fault makes the last choice as an owner in Layer 2.
    pub(crate) first_owners: NodeSet,
    /// The same for BGP routes.
    pub(crate) first_advertisers: NodeSet,
    /// A scope is missing if the data path works on all nodes.
    data_paths: BTreeMap<Scope, DataPaths>,
    /// The nodes whose kubelet and kube-proxy have both stopped, as when k3s exits. They send connections to pods that
    /// may be gone.
    pub(crate) stopped: NodeSet,
    /// The nodes that are Ready and not cordoned, are not in [`LocalView::unhealthy`], and have a network and a kube-proxy
    /// that answers.
    healthy: NodeSet,
    /// A family is missing if no cordoned node hands its vips over.
    pub(crate) cordons: BTreeMap<IpFamily, Cordon>,
    /// For each Eip and family: the nodes whose forwarded packets do not arrive.
    pub(crate) blocked: BTreeMap<(&'a EipName, IpFamily), NodeSet>,
    /// By the interface of this node. A LAN is missing if all its links are good.
    pub(crate) links: BTreeMap<&'a InterfaceName, Links>,
    pub(crate) health: NodeHealth<'a>,
}

impl<'a> Candidates<'a> {
    pub(crate) fn new(common: &'a Common) -> Self {
        Self::of(&common.view.candidates, common)
    }

    /// The candidates for BGP. A node whose speaker restarts may be missing in the hellos for a moment, and still has its routes.
    pub(crate) fn with_restarting(common: &'a Common) -> Self {
        Self::of(&common.view.candidates.iter().chain(common.restarting.keys()).cloned().collect(), common)
    }

    fn of(names: &BTreeSet<NodeName>, common: &'a Common) -> Self {
        let Common { snapshot, view, .. } = common;
        let nodes = list_candidates(names, common);
        let names: Vec<_> = nodes.iter().map(|one| one.name).collect();
        let index = NodeIndex::new(names.iter().copied());
        let has_kube_proxy = nodes.iter().any(|one| one.faults.has_healthy_kube_proxy());
        let chosen_first = |role| NodeSet::of(&nodes, |one| !one.faults.is_chosen_last(role, has_kube_proxy));
        let first_owners = chosen_first(Role::Layer2Owner);

        Self {
            common,
            own: index.get(&view.node),
            why_not_candidate: why_not_candidate(snapshot, view),
            by_preference: Preference::ALL
                .map(|wanted| NodeSet::of(&nodes, |one| one.rank.preference == wanted))
                .into(),
            tiers: tiers(&nodes, &first_owners),
            not_drained: NodeSet::of(&nodes, |one| one.rank.drain.is_none()),
            not_excluded: NodeSet::of(&nodes, |one| !view.exclude_label.makes_last_resort(one.node)),
            connected: NodeSet::of(&nodes, |one| one.rank.preference != Preference::Disconnected),
            first_owners,
            first_advertisers: chosen_first(Role::BgpRoutes),
            data_paths: common.data_path_changes.classify(&names, snapshot, view),
            stopped: NodeSet::of(&nodes, |one| one.is_down && one.faults.contains(NodeFault::KubeProxyDown)),
            healthy: NodeSet::of(&nodes, Candidate::is_healthy),
            cordons: cordons(&nodes, view),
            blocked: blocked_nodes(snapshot, view, &index),
            links: view.bad_links.iter().map(|(interface, bad)| (interface, links(&nodes, bad, view))).collect(),
            health: NodeHealth::new(names, common),
            index,
            nodes,
        }
    }

    /// The groups of equally good owners for this Eip, best first. Health matters most, then a usable gateway, then the
    /// preference.
    pub(crate) fn tiers_for(&self, eip: &Eip) -> Arc<[NodeSet]> {
        if eip.preferred_nodes.is_empty() && eip.gateways.is_empty() {
            return Arc::clone(&self.tiers);
        }

        let mut tiers = BTreeMap::new();
        for (health, tier) in self.tiers.iter().enumerate() {
            for n in tier.iter() {
                let candidate = &self.nodes[n];
                let preference = eip.preference_for(candidate.node).unwrap_or(usize::MAX);
                let key = (health, candidate.lacks_gateway_of(eip), preference);
                tiers.entry(key).or_insert_with(|| self.index.none()).insert(n);
            }
        }
        tiers.into_values().collect()
    }

    /// The nodes by the state of their data path for this vip. `None` if it works on all nodes.
    pub(crate) fn data_paths(&self, role: Role, vip: IpAddr) -> Option<&DataPaths> {
        self.data_paths.get(&(role, IpFamily::of(vip)))
    }

    /// The healthy nodes to which an owner may hand over a vip that `able` can announce.
    ///
    /// A node with the exclude label counts only if all of `able` have it. Other nodes see no owner during an offer, so
    /// they elect any node without the label first, even a cordoned one.
    pub(crate) fn healthy_successors(&self, able: &NodeSet) -> NodeSet {
        let mut healthy = self.healthy.clone();
        if able.overlap(&self.not_excluded).is_some() {
            healthy.intersect(&self.not_excluded);
        }
        healthy
    }

    /// True if the exclude label applies to `node`, and one of the `others` is healthy and lacks the label.
    pub(crate) fn is_excluded_beside_healthy(&self, node: usize, others: &NodeSet) -> bool {
        // Not `self.healthy`, which is empty in a cluster without kube-proxy.
        matches!(self.nodes[node].rank.preference, Preference::Excluded | Preference::ExcludedAndImpaired)
            && others
                .iter()
                .any(|n| self.nodes[n].rank.preference == Preference::Healthy && self.first_owners.contains(n))
    }

    /// `None` if this node is not a candidate.
    pub(crate) fn own_node(&self) -> Option<&'a Node> {
        Some(self.nodes.get(self.own?)?.node)
    }

    pub(crate) fn union<'s>(&self, sets: impl Iterator<Item = &'s NodeSet>) -> NodeSet {
        let mut union = self.index.none();
        for set in sets {
            union.unite(set);
        }
        union
    }
}

/// The candidates in the order of their names.
fn list_candidates<'a>(names: &BTreeSet<NodeName>, common: &'a Common) -> Vec<Candidate<'a>> {
    let Common { snapshot, view, .. } = common;
    let is_majority_down = is_majority_down(snapshot);
    let mut candidates = Vec::with_capacity(names.len());
    for (name, node) in names.iter().filter_map(|name| snapshot.nodes.get_key_value(name)) {
        if view.exclude_label.bars(node) {
            continue;
        }

        let is_down = common.down.contains(name) && !is_majority_down;
        let is_excluded = view.exclude_label.makes_last_resort(node);
        let rank = NodeRank::of(node, is_excluded, is_down, common.disconnected.contains(name));

        let health = view.unhealthy.get(name);
        // The view of this node is newer than its report.
        let is_own = *name == view.node;
        let report = snapshot.speakers.get(name).map(Arc::as_ref);
        candidates.push(Candidate {
            name,
            node,
            key: NodeKey::of(name),
            nics: if is_own { own_nics(&view.interfaces) } else { reported_nics(report) },
            rank,
            is_working: rank.is_working() && health.is_none_or(|health| health.carrier == Carrier::Up),
            is_down,
            is_unhealthy: health.is_some(),
            faults: if is_own { view.faults.clone() } else { report.map_or_default(|one| one.faults.clone()) },
            forwards: if is_own { Some(&view.forwards) } else { report.map(|report| &report.forwards) },
            report,
            restarting: common.restarting.get(name).cloned(),
        });
    }
    candidates
}

fn why_not_candidate(snapshot: &Snapshot, view: &LocalView) -> WithholdCause {
    match snapshot.nodes.get(&view.node) {
        None => WithholdCause::NodeMissing,
        Some(node) if view.exclude_label.bars(node) => WithholdCause::ExcludedByLabel,
        Some(_) => WithholdCause::SpeakerNotReady,
    }
}

fn tiers(nodes: &[Candidate<'_>], first_owners: &NodeSet) -> Arc<[NodeSet]> {
    let mut tiers = BTreeMap::new();
    for (n, candidate) in nodes.iter().enumerate() {
        // The smallest key is best, and its first part takes precedence.
        let key = (candidate.is_unhealthy, candidate.rank.preference, !first_owners.contains(n));
        tiers.entry(key).or_insert_with(|| NodeSet::none(nodes.len())).insert(n);
    }
    tiers.into_values().collect()
}

fn links(nodes: &[Candidate<'_>], bad: &BTreeMap<NodeName, LinkQuality>, view: &LocalView) -> Links {
    Links {
        good: NodeSet::of(nodes, |one| !bad.contains_key(one.name)),
        not_lossy: NodeSet::of(nodes, |one| bad.get(one.name) != Some(&LinkQuality::Lossy)),
        crowded_out: view.crowded_out.clone(),
    }
}

fn cordons(nodes: &[Candidate<'_>], view: &LocalView) -> BTreeMap<IpFamily, Cordon> {
    let mut cordons = BTreeMap::new();
    if other_proxy(&view.interfaces).is_some() {
        // That proxy may bypass connection draining, so a move could reset connections.
        return cordons;
    }

    for family in IpFamily::ALL {
        let cordoned = NodeSet::of(nodes, |one| one.node.cordoned && one.forwards(family));
        if !cordoned.is_empty() {
            cordons.insert(family, Cordon { cordoned, forwarding: NodeSet::of(nodes, |one| one.forwards(family)) });
        }
    }
    cordons
}

fn blocked_nodes<'a>(
    snapshot: &'a Snapshot,
    view: &'a LocalView,
    index: &NodeIndex<'_>,
) -> BTreeMap<(&'a EipName, IpFamily), NodeSet> {
    let mut blocked = BTreeMap::new();
    for path in blocked_paths(snapshot, &view.blocked_paths) {
        if let Some(node) = index.get(&path.node) {
            let key = (&path.eip, IpFamily::of(path.address));
            blocked.entry(key).or_insert_with(|| index.none()).insert(node);
        }
    }
    blocked
}

/// True if the node has been without network for [`DISCONNECTED_FOR`], or its network never worked.
pub(crate) fn is_disconnected(node: &Node, memory: &Memory, now: Timestamp) -> bool {
    let since = memory.disconnected_since.get(&node.name).copied().flatten();
    node.network_unavailable && since.is_none_or(|at| now.since(at) >= DISCONNECTED_FOR)
}

/// True if the node has been NotReady for [`NOT_READY_FOR`].
pub(crate) fn is_down(node: &Node, memory: &Memory, now: Timestamp) -> bool {
    memory.not_ready_since.get(&node.name).is_some_and(|since| now.since(*since) >= NOT_READY_FOR)
}

/// True if more than half of the nodes are NotReady. Then the cause is probably the control plane, not these nodes.
fn is_majority_down(snapshot: &Snapshot) -> bool {
    2 * snapshot.nodes.values().filter(|node| !node.ready).count() > snapshot.nodes.len()
}
