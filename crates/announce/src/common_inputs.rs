//! The inputs that are the same for all vips. If they differ from the last ones, all vips are judged again.
//!
//! A new field of the snapshot or the view is one of them, unless [`Common::new`] empties it
//! (`docs/design/memos.md`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{NodeName, SharedMap, SpeakerSummary};

use crate::data_path::DataPathChanges;
use crate::local_view::Sessions;
use crate::{LocalView, Snapshot};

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
    /// True if this node had the API server for [`Health::CUT_OFF_AFTER`](ironlb_model::Health::CUT_OFF_AFTER).
    /// Otherwise all nodes may have lost it.
    pub(crate) had_api_server: bool,
    /// The vips whose owners cannot see that another Service has the vip now.
    pub(crate) reallocated: BTreeSet<IpAddr>,
    /// See [`Memory::excluded_vips`](crate::Memory::excluded_vips).
    pub(crate) excluded_vips: BTreeSet<IpAddr>,
}

/// The snapshot without the Services, their endpoints, and the vips that the nodes have owned.
pub(crate) fn without_vips(snapshot: &Snapshot) -> Snapshot {
    let mut common = Snapshot { services: SharedMap::default(), ..snapshot.with_endpoints(SharedMap::default()) };
    for report in common.speakers.values_mut().filter(|report| !report.recently_owned.is_empty()) {
        *report = Arc::new(SpeakerSummary { recently_owned: BTreeSet::new(), ..SpeakerSummary::clone(report) });
    }
    common
}
