//! Which nodes are preferred while some have lost kube-proxy's rules (`proxy_table.rs`).
//!
//! One reload of a firewall can affect all nodes, and they find the loss and its end at different times. So a vip moves
//! only between two nodes whose states have both settled.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ironlb_model::{IpFamily, NodeName, NodeSet, Timestamp};

use crate::candidates::Candidate;
use crate::{LocalView, Snapshot};

/// Chosen: 10 s between the nodes, 5 s between two lookups, and 5 s until the report arrives.
const SETTLES_AFTER: Duration = Duration::from_secs(20);

/// Each node without the rules, with the family. The view of this node is newer than its report.
fn missing_rules(snapshot: &Snapshot, view: &LocalView) -> BTreeSet<(NodeName, IpFamily)> {
    let others = snapshot.speakers.values().filter(|report| report.node != view.node);
    let others = others.map(|report| (&report.node, &report.missing_proxy_rules));
    let all = others.chain([(&view.node, &view.missing_proxy_rules)]);
    all.flat_map(|(node, families)| families.iter().map(|family| (node.clone(), *family))).collect()
}

/// The nodes that have lost the rules of a family, or got them back, in the last 20 s.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct DataPathChanges {
    /// `None` before the first decision. That one sees no change, so a new speaker decides as the last one did.
    missing: Option<BTreeSet<(NodeName, IpFamily)>>,
    settles_at: BTreeMap<(NodeName, IpFamily), Timestamp>,
}

impl DataPathChanges {
    pub(crate) fn update(&mut self, snapshot: &Snapshot, view: &LocalView, now: Timestamp) {
        let missing = missing_rules(snapshot, view);
        self.settles_at.retain(|_, at| *at > now);
        for changed in self.missing.iter().flat_map(|before| before.symmetric_difference(&missing)) {
            self.settles_at.insert(changed.clone(), now + SETTLES_AFTER);
        }
        self.missing = Some(missing);
    }

    pub(crate) fn due(&self) -> Option<Timestamp> {
        self.settles_at.values().min().copied()
    }

    /// Sorts the candidates, for each family in which some node lacks the rules.
    pub(crate) fn classify(
        &self,
        nodes: &[Candidate<'_>],
        snapshot: &Snapshot,
        view: &LocalView,
    ) -> BTreeMap<IpFamily, DataPaths> {
        let missing = missing_rules(snapshot, view);
        let mut by_family = BTreeMap::new();
        for family in missing.iter().map(|(_, family)| *family).collect::<BTreeSet<_>>() {
            let has_rules = |one: &Candidate<'_>| !missing.contains(&(one.name.clone(), family));
            let has_settled = |one: &Candidate<'_>| !self.settles_at.contains_key(&(one.name.clone(), family));
            let present = NodeSet::of(nodes, has_rules);
            let long_present = NodeSet::of(nodes, |one| has_rules(one) && has_settled(one));
            let not_long_missing = NodeSet::of(nodes, |one| has_rules(one) || !has_settled(one));
            by_family.insert(family, DataPaths { present, long_present, not_long_missing });
        }
        by_family
    }
}

/// The candidates by the state of their rules in one family. "Long" means for [`SETTLES_AFTER`].
#[derive(Debug)]
pub(crate) struct DataPaths {
    present: NodeSet,
    long_present: NodeSet,
    not_long_missing: NodeSet,
}

impl DataPaths {
    /// The nodes that should get the traffic of this one. `None` unless it has long lacked the rules.
    pub(crate) fn successors_of(&self, node: usize) -> Option<&NodeSet> {
        (!self.not_long_missing.contains(node)).then_some(&self.long_present)
    }

    /// The preferred owners of a vip. `None` while the owner has only just lost the rules.
    pub(crate) fn preferred_in_layer2(&self, owner: Option<usize>) -> Option<&NodeSet> {
        match owner {
            Some(owner) if !self.present.contains(owner) => self.successors_of(owner),
            _ => Some(&self.present),
        }
    }

    /// The nodes to which `own` may leave its routes. `None` if its own state is no reason to exclude any.
    pub(crate) fn preferred_in_bgp(&self, own: usize) -> Option<&NodeSet> {
        self.long_present.contains(own).then_some(&self.not_long_missing)
    }
}
