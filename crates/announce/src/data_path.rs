//! When traffic leaves a node that gives way because of a [`NodeFault`](ironlb_model::NodeFault). This file calls the
//! data path of such a node broken.
//!
//! One reload of a firewall or one hardening profile can affect all nodes, and they find the fault and its end at
//! different times. So a vip moves only between two nodes whose states have both settled.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ironlb_model::{IpFamily, NodeName, NodeSet, Role, Timestamp};

use crate::{LocalView, Snapshot};

/// Chosen: 10 s between the nodes, 5 s between two lookups, and 5 s until the report arrives.
const SETTLES_AFTER: Duration = Duration::from_secs(20);

/// What a fault can break on a node: one role in one family.
pub(crate) type Scope = (Role, IpFamily);

fn all_scopes() -> impl Iterator<Item = Scope> {
    Role::ALL.into_iter().flat_map(|role| IpFamily::ALL.map(|family| (role, family)))
}

/// Each node with a broken data path, once for each scope. The view of this node is newer than its report.
fn broken_paths(snapshot: &Snapshot, view: &LocalView) -> BTreeSet<(NodeName, Scope)> {
    let others = snapshot.speakers.values().filter(|report| report.node != view.node);
    let mut broken = BTreeSet::new();
    for (node, faults) in others.map(|report| (&report.node, &report.faults)).chain([(&view.node, &view.faults)]) {
        let scopes = all_scopes().filter(|(role, family)| faults.gives_way(*role, *family));
        broken.extend(scopes.map(|scope| (node.clone(), scope)));
    }
    broken
}

/// The nodes whose data path has broken, or has begun to work again, in the last 20 s. A node that joins counts too,
/// because its first report comes before its first check.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DataPathChanges {
    /// `None` before the first decision. That one sees no change, so a new speaker decides as the last one did.
    broken: Option<BTreeSet<(NodeName, Scope)>>,
    /// The nodes with a report, also an expired one.
    reported: BTreeSet<NodeName>,
    settles_at: BTreeMap<(NodeName, Scope), Timestamp>,
}

impl DataPathChanges {
    pub(crate) fn update(&mut self, snapshot: &Snapshot, view: &LocalView, now: Timestamp) {
        let broken = broken_paths(snapshot, view);
        self.settles_at.retain(|_, at| *at > now);
        if let Some(before) = &self.broken {
            for changed in before.symmetric_difference(&broken) {
                self.settles_at.insert(changed.clone(), now + SETTLES_AFTER);
            }
            for joined in snapshot.speakers.keys().filter(|node| !self.reported.contains(*node)) {
                self.settles_at.extend(all_scopes().map(|scope| ((joined.clone(), scope), now + SETTLES_AFTER)));
            }
        }
        self.reported = snapshot.speakers.keys().cloned().collect();
        self.broken = Some(broken);
    }

    pub(crate) fn due(&self) -> Option<Timestamp> {
        self.settles_at.values().min().copied()
    }

    /// Sorts the candidates, for each scope in which some node has a broken data path.
    pub(crate) fn classify(
        &self,
        nodes: &[&NodeName],
        snapshot: &Snapshot,
        view: &LocalView,
    ) -> BTreeMap<Scope, DataPaths> {
        let broken = broken_paths(snapshot, view);
        let mut by_scope = BTreeMap::new();
        for scope in broken.iter().map(|(_, scope)| *scope).collect::<BTreeSet<_>>() {
            let works = |node: &NodeName| !broken.contains(&(node.clone(), scope));
            let has_settled = |node: &NodeName| !self.settles_at.contains_key(&(node.clone(), scope));
            let working = NodeSet::of(nodes, |node| works(node));
            // Hellos make a node a candidate before it has a report.
            let is_known = |node: &NodeName| *node == view.node || snapshot.speakers.contains_key(node);
            let long_working = NodeSet::of(nodes, |node| works(node) && has_settled(node) && is_known(node));
            let not_long_broken = NodeSet::of(nodes, |node| works(node) || !has_settled(node));
            by_scope.insert(scope, DataPaths { working, long_working, not_long_broken });
        }
        by_scope
    }
}

/// The candidates by the state of their data path in one scope. "Long" means for [`SETTLES_AFTER`].
#[derive(Debug)]
pub(crate) struct DataPaths {
    working: NodeSet,
    long_working: NodeSet,
    not_long_broken: NodeSet,
}

impl DataPaths {
    /// The nodes that should get the traffic of this one. `None` unless its data path has long been broken.
    pub(crate) fn successors_of(&self, node: usize) -> Option<&NodeSet> {
        (!self.not_long_broken.contains(node)).then_some(&self.long_working)
    }

    /// The preferred owners of a vip. `None` while the data path of the owner has only just broken.
    pub(crate) fn preferred_in_layer2(&self, owner: Option<usize>) -> Option<&NodeSet> {
        match owner {
            Some(owner) if !self.working.contains(owner) => self.successors_of(owner),
            _ => Some(&self.working),
        }
    }

    /// The nodes to which `own` may leave its routes. `None` if its own state is no reason to exclude any.
    pub(crate) fn preferred_in_bgp(&self, own: usize) -> Option<&NodeSet> {
        self.long_working.contains(own).then_some(&self.not_long_broken)
    }
}
