//! The inputs that are the same for all vips. If they differ from the last ones, all vips are judged again.
//!
//! A new field of the snapshot or the view is one of them, unless it is emptied here (`docs/design/memos.md`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Health, Node, NodeName, SharedMap, SpeakerSummary, Timestamp};

use crate::candidates::{Sessions, is_disconnected, is_down};
use crate::data_path::DataPathChanges;
use crate::{LocalView, Memory, Snapshot, health};

/// All that a judgment reads, except the facts about its vip. It has no clock, only what follows from the time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Common {
    /// See [`without_vips`].
    pub(crate) snapshot: Snapshot,
    /// Without the fields that a move changes.
    pub(crate) view: LocalView,
    /// The nodes that have long been NotReady.
    pub(crate) down: BTreeSet<NodeName>,
    /// The nodes that have long been without network.
    pub(crate) disconnected: BTreeSet<NodeName>,
    /// For each node: the sessions whose routes the routers keep while its speaker restarts.
    pub(crate) restarting: BTreeMap<NodeName, Sessions>,
    pub(crate) data_path_changes: DataPathChanges,
    pub(crate) is_booting: bool,
    /// True if this node had the API server for [`Health::CUT_OFF_AFTER`]. Otherwise all nodes may have lost it.
    pub(crate) had_api_server: bool,
    /// The vips whose owners cannot see that another Service has the vip now.
    pub(crate) reallocated: BTreeSet<IpAddr>,
    /// See [`Memory::excluded_vips`].
    pub(crate) excluded_vips: BTreeSet<IpAddr>,
}

impl Common {
    pub(crate) fn new(snapshot: &Snapshot, view: &LocalView, memory: &Memory, now: Timestamp) -> Arc<Self> {
        let nodes_where = |test: fn(&Node, &Memory, Timestamp) -> bool| {
            snapshot.nodes.values().filter(|node| test(node, memory, now)).map(|node| node.name.clone()).collect()
        };
        Arc::new(Self {
            snapshot: without_vips(snapshot),
            view: LocalView {
                owners: BTreeMap::new(),
                proxy_answers: BTreeMap::new(),
                answered_by_others: BTreeMap::new(),
                receives_forwarded: false,
                ..view.clone()
            },
            down: nodes_where(is_down),
            disconnected: nodes_where(is_disconnected),
            restarting: memory.restarts.nodes.clone(),
            data_path_changes: memory.data_path_changes.clone(),
            is_booting: memory.boot.is_some(),
            had_api_server: view.current_since.is_some_and(|since| now.since(since) >= Health::CUT_OFF_AFTER),
            reallocated: health::unseen_reallocations(view, memory, now),
            excluded_vips: memory.excluded_vips.clone(),
        })
    }
}

/// The snapshot without the Services, their endpoints, and the vips that the nodes have owned.
pub(crate) fn without_vips(snapshot: &Snapshot) -> Snapshot {
    let mut common = Snapshot { services: SharedMap::default(), ..snapshot.with_endpoints(SharedMap::default()) };
    for report in common.speakers.values_mut().filter(|report| !report.recently_owned.is_empty()) {
        *report = Arc::new(SpeakerSummary { recently_owned: BTreeSet::new(), ..SpeakerSummary::clone(report) });
    }
    common
}
