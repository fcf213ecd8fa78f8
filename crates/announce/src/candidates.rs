//! The nodes that can own vips, and the facts about each node that are the same for all vips.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{EipName, IpFamily, Node, NodeKey, NodeName, Snapshot, Timestamp};

use crate::health::Faults;
use crate::interface::{Nic, own_nics, reported_nics};
use crate::node_set::NodeSet;
use crate::rules::{blocked_paths, other_proxy};
use crate::{Cause, ExcludeLabel, LocalView, Memory};

/// How long a node must be NotReady before other nodes are preferred. Chosen, because the restart of a kubelet is no outage.
pub(crate) const NOT_READY_FOR: Duration = Duration::from_secs(60);

/// How long a node must be without network before other nodes are preferred. Chosen, because Calico sets the condition at each restart of
/// its pod. A restart takes seconds, and the kernel forwards packets meanwhile. If the network of a node never worked, other nodes are
/// preferred at once.
pub(crate) const DISCONNECTED_FOR: Duration = Duration::from_secs(15);

/// How suitable a node is as an owner. The first value is best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Preference {
    Healthy,
    /// Cordoned, or NotReady for [`NOT_READY_FOR`] while at least half of the nodes are Ready.
    Impaired,
    /// It has the label that excludes nodes from load balancing.
    Excluded,
    /// Connections that arrive at the node do not reach pods on other nodes.
    Disconnected,
}

#[derive(Debug)]
pub(crate) struct Candidate<'a> {
    pub(crate) name: &'a NodeName,
    pub(crate) node: &'a Node,
    pub(crate) key: NodeKey,
    pub(crate) nics: Vec<Nic<'a>>,
}

/// The nodes that can own vips: their speakers are alive, they have a Node object, and `--exclude-label=strict` does not exclude them.
#[derive(Debug)]
pub(crate) struct Candidates<'a> {
    pub(crate) nodes: Vec<Candidate<'a>>,
    indexes: BTreeMap<&'a NodeName, usize>,
    /// This node's index in `nodes`, if it is a candidate.
    pub(crate) own: Option<usize>,
    /// The reason if this node is no candidate.
    pub(crate) why_not_candidate: Cause,
    pub(crate) all: NodeSet,
    /// The nodes of each preference, best first.
    pub(crate) by_preference: Vec<NodeSet>,
    /// `by_preference` with each set divided: first the nodes whose kube-proxy answers, then the others. Nodes in
    /// [`LocalView::faults`] come after all others.
    pub(crate) tiers: Vec<NodeSet>,
    /// The nodes that are not drained.
    pub(crate) not_drained: NodeSet,
    /// The nodes without the label that excludes nodes from load balancing.
    pub(crate) not_excluded: NodeSet,
    /// See [`Memory::excluded_vips`].
    pub(crate) excluded_vips: BTreeSet<IpAddr>,
    /// The nodes whose network works.
    pub(crate) connected: NodeSet,
    /// The nodes whose kube-proxy is not known to fail.
    pub(crate) with_proxy: NodeSet,
    /// The nodes whose kubelet and kube-proxy have both stopped, as when k3s exits. They send connections to pods that may be gone.
    pub(crate) stopped: NodeSet,
    /// The nodes of the best preference that are Ready, have no fault, and whose kube-proxy answers.
    pub(crate) healthy: NodeSet,
    /// For each family: the cordoned nodes that hand their vips over, and the healthy nodes that may take them. Forwarding is known to
    /// work on both. A family without such a cordoned node is missing.
    pub(crate) cordons: BTreeMap<IpFamily, (NodeSet, NodeSet)>,
    /// For each Eip and family: the nodes whose forwarded packets do not arrive.
    pub(crate) blocked: BTreeMap<(&'a EipName, IpFamily), NodeSet>,
    pub(crate) faults: Faults<'a>,
}

impl<'a> Candidates<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot, view: &'a LocalView, memory: &Memory, now: Timestamp) -> Self {
        let nodes: Vec<Candidate<'a>> = view
            .candidates
            .iter()
            .filter_map(|name| Some((name, snapshot.nodes.get(name)?.as_ref())))
            .filter(|(_, node)| !is_never_candidate(node, view))
            .map(|(name, node)| Candidate {
                name,
                node,
                key: NodeKey::of(name),
                nics: if *name == view.node {
                    own_nics(&view.interfaces)
                } else {
                    reported_nics(snapshot.speakers.get(name).map(Arc::as_ref))
                },
            })
            .collect();
        let indexes: BTreeMap<&NodeName, usize> = nodes.iter().enumerate().map(|(n, c)| (c.name, n)).collect();
        let is_majority_down = is_majority_down(snapshot);
        let preferences: Vec<Preference> = nodes
            .iter()
            .map(|c| {
                if is_disconnected(c.node, memory, now) {
                    return Preference::Disconnected;
                }
                preference(c.node, view.exclude_label, is_down(c.node, memory, now) && !is_majority_down)
            })
            .collect();
        let size = nodes.len();
        let kube_proxy = |c: &Candidate<'_>| {
            if *c.name == view.node { view.kube_proxy } else { snapshot.speakers.get(c.name)?.kube_proxy }
        };
        let kube_proxies: Vec<Option<bool>> = nodes.iter().map(kube_proxy).collect();
        let is_any_answering = kube_proxies.contains(&Some(true));
        let having = |wanted| NodeSet::filtered(size, |n| preferences.get(n) == Some(&wanted));
        let by_preference =
            [Preference::Healthy, Preference::Impaired, Preference::Excluded, Preference::Disconnected].map(having);
        // Some clusters have no kube-proxy at all.
        let lacks_proxy = |n| is_any_answering && kube_proxies.get(n) == Some(&Some(false));
        let by_proxy = [NodeSet::filtered(size, |n| !lacks_proxy(n)), NodeSet::filtered(size, lacks_proxy)];
        let tiers = by_preference.iter().flat_map(|preferred| by_proxy.iter().filter_map(|part| preferred.both(part)));
        let has_fault = |n: usize| nodes.get(n).is_some_and(|c| view.faults.contains_key(c.name));
        let by_fault = [NodeSet::filtered(size, |n| !has_fault(n)), NodeSet::filtered(size, has_fault)];
        let tiers = by_fault.iter().flat_map(|part| tiers.clone().filter_map(|tier| tier.both(part)));
        let stopped = NodeSet::filtered(size, |n| {
            is_down(nodes[n].node, memory, now) && !is_majority_down && kube_proxies[n] == Some(false)
        });
        let healthy = NodeSet::filtered(size, |n| {
            preferences[n] == Preference::Healthy
                && nodes[n].node.ready
                && !has_fault(n)
                && kube_proxies[n] == Some(true)
        });
        let has_other_proxy = other_proxy(&view.interfaces).is_some();
        let cordon = |family: IpFamily| {
            let forwards = |n: usize| {
                let reported = || snapshot.speakers.get(nodes[n].name).map(|report| &report.forwards);
                let families = if *nodes[n].name == view.node { Some(&view.forwards) } else { reported() };
                !has_other_proxy && kube_proxies[n] == Some(true) && families.is_some_and(|all| all.contains(&family))
            };
            let cordoned = NodeSet::filtered(size, |n| nodes[n].node.cordoned && forwards(n));
            (!cordoned.is_empty())
                .then(|| (family, (cordoned, NodeSet::filtered(size, |n| healthy.contains(n) && forwards(n)))))
        };
        Self {
            cordons: IpFamily::ALL.into_iter().filter_map(cordon).collect(),
            blocked: blocked_nodes(snapshot, view, &indexes),
            stopped,
            healthy,
            with_proxy: NodeSet::filtered(size, |n| !lacks_proxy(n)),
            faults: Faults::new(view, memory, now),
            own: indexes.get(&view.node).copied(),
            why_not_candidate: match snapshot.nodes.get(&view.node) {
                None => Cause::NodeMissing,
                Some(node) if is_never_candidate(node, view) => Cause::ExcludedByLabel,
                Some(_) => Cause::SpeakerNotReady,
            },
            all: NodeSet::filtered(size, |_| true),
            tiers: tiers.collect(),
            by_preference: by_preference.to_vec(),
            connected: NodeSet::filtered(size, |n| preferences.get(n) != Some(&Preference::Disconnected)),
            not_drained: NodeSet::filtered(size, |n| nodes.get(n).is_some_and(|c| c.node.drain.is_none())),
            not_excluded: NodeSet::filtered(size, |n| nodes.get(n).is_some_and(|c| !c.node.excluded)),
            excluded_vips: memory.excluded_vips.clone(),
            indexes,
            nodes,
        }
    }

    pub(crate) fn index_of(&self, node: &NodeName) -> Option<usize> {
        self.indexes.get(node).copied()
    }

    pub(crate) fn none(&self) -> NodeSet {
        NodeSet::none(self.nodes.len())
    }
}

fn blocked_nodes<'a>(
    snapshot: &'a Snapshot,
    view: &'a LocalView,
    indexes: &BTreeMap<&NodeName, usize>,
) -> BTreeMap<(&'a EipName, IpFamily), NodeSet> {
    let mut blocked = BTreeMap::new();
    for path in blocked_paths(snapshot, &view.blocked_paths) {
        if let Some(node) = indexes.get(&path.node) {
            let key = (&path.eip, IpFamily::of(path.address));
            blocked.entry(key).or_insert_with(|| NodeSet::none(indexes.len())).insert(*node);
        }
    }
    blocked
}

/// True if this node announces nothing, even if no other node can announce a vip.
pub(crate) fn is_never_candidate(node: &Node, view: &LocalView) -> bool {
    node.excluded && view.exclude_label == ExcludeLabel::Strict
}

fn preference(node: &Node, exclude_label: ExcludeLabel, is_down: bool) -> Preference {
    if node.excluded && exclude_label == ExcludeLabel::LastResort {
        Preference::Excluded
    } else if node.cordoned || is_down {
        Preference::Impaired
    } else {
        Preference::Healthy
    }
}

/// True if the node has been without network for [`DISCONNECTED_FOR`], or its network never worked.
fn is_disconnected(node: &Node, memory: &Memory, now: Timestamp) -> bool {
    let since = memory.disconnected_since.get(&node.name).copied().flatten();
    node.network_unavailable && since.is_none_or(|at| now.since(at) >= DISCONNECTED_FOR)
}

/// True if the node has been NotReady for [`NOT_READY_FOR`].
fn is_down(node: &Node, memory: &Memory, now: Timestamp) -> bool {
    memory.not_ready_since.get(&node.name).is_some_and(|since| now.since(*since) >= NOT_READY_FOR)
}

/// True if more than half of the nodes are NotReady. Then the cause is probably the control plane, not these nodes.
fn is_majority_down(snapshot: &Snapshot) -> bool {
    2 * snapshot.nodes.values().filter(|node| !node.ready).count() > snapshot.nodes.len()
}
