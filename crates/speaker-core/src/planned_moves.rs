//! Requests for planned moves. Each one starts [`PathChecks`], and this node acts on its own request after that check.

use std::collections::BTreeMap;
use std::sync::Arc;

use ironlb_announce::Snapshot;
use ironlb_model::{DrainCause, Node, NodeName, Timestamp};
use ironlb_nftables_rules::PathChecks;

#[derive(Debug, Clone, Default)]
pub(crate) struct PlannedMoves {
    /// The Nodes at the last decision. Only a change is a request, so the start of a speaker sends no probe.
    nodes: BTreeMap<NodeName, Arc<Node>>,
    /// The time of the last request of each node.
    pub(crate) requests: BTreeMap<NodeName, Timestamp>,
    wait: Option<Wait>,
}

#[derive(Debug, Clone)]
struct Wait {
    since: Timestamp,
    /// This node before the request.
    before: Arc<Node>,
}

impl PlannedMoves {
    /// Finds new requests, and starts or ends the wait of the node `own`. `passed_request` is
    /// [`PathChecks::passed_request`].
    pub(crate) fn update(
        &mut self,
        snapshot: &Snapshot,
        own: &NodeName,
        passed_request: Option<Timestamp>,
        now: Timestamp,
    ) {
        if let Some(wait) = &self.wait {
            let has_passed = passed_request >= Some(wait.since);
            let has_timed_out = now >= wait.since + PathChecks::LONGEST_WAIT;
            let is_undone = snapshot.nodes.get(own).is_none_or(|node| has_same_requests(&wait.before, node));
            if has_passed || has_timed_out || is_undone {
                self.wait = None;
            }
        }

        let has_blocked_paths =
            snapshot.speakers.values().any(|report| report.ready && !report.blocked_paths.is_empty());
        let nodes_before = std::mem::replace(&mut self.nodes, snapshot.nodes.clone());
        for (name, before) in nodes_before {
            let Some(node) = snapshot.nodes.get(&name) else {
                self.requests.remove(&name);
                continue;
            };
            // With BGP, a node that returns moves connections too. An old failure would reset them although the filter
            // is gone.
            let needs_check = is_request(&before, node) || (is_return(&before, node) && has_blocked_paths);
            if !needs_check {
                continue;
            }

            // A second request does not extend the wait.
            if name == *own && self.wait.is_none() {
                self.wait = Some(Wait { since: now, before });
            }
            self.requests.insert(name, now);
        }

        if snapshot.nodes.get(own).is_some_and(|node| is_about_to_stop(node)) {
            self.wait = None;
        }
    }

    /// Ends the wait of this node. Returns true if it was waiting.
    pub(crate) fn end_wait(&mut self) -> bool {
        self.wait.take().is_some()
    }

    /// When the wait ends without a result.
    pub(crate) fn deadline(&self) -> Option<Timestamp> {
        self.wait.as_ref().map(|wait| wait.since + PathChecks::LONGEST_WAIT)
    }

    /// See [`LocalView::is_returning`](ironlb_announce::LocalView::is_returning).
    pub(crate) fn is_returning(&self) -> bool {
        let Some(Wait { before, .. }) = &self.wait else { return false };
        self.nodes.get(&before.name).is_some_and(|node| is_return(before, node))
    }

    /// The snapshot without the request that waits. To other nodes, this looks like a slow watch.
    ///
    /// The return of this node stays visible. Otherwise a check that passes would hand over its vips.
    pub(crate) fn without_waiting_request(&self, mut snapshot: Arc<Snapshot>) -> Arc<Snapshot> {
        if let Some(Wait { before, .. }) = &self.wait
            && let Some(node) = Arc::make_mut(&mut snapshot).nodes.get_mut(&before.name)
        {
            let node = Arc::make_mut(node);
            node.cordoned &= before.cordoned;
            node.excluded &= before.excluded;
            node.drain = node.drain.and(before.drain);
        }
        snapshot
    }
}

/// True if this change of a Node moves vips on purpose.
fn is_request(before: &Node, node: &Node) -> bool {
    (node.cordoned && !before.cordoned)
        || (node.excluded && !before.excluded)
        || (node.drain.is_some() && before.drain.is_none())
        || !node.takes.is_subset(&before.takes)
}

/// True if this change of a Node can bring traffic back to it. All nodes may have the label that excludes them, so a node
/// can return with that label.
fn is_return(before: &Node, node: &Node) -> bool {
    !node.is_in_maintenance() && (before.is_in_maintenance() || (before.excluded && !node.excluded))
}

fn has_same_requests(before: &Node, node: &Node) -> bool {
    node.cordoned == before.cordoned && node.excluded == before.excluded && node.drain == before.drain
}

fn is_about_to_stop(node: &Node) -> bool {
    node.drain.is_some_and(|cause| cause != DrainCause::Annotation)
}
