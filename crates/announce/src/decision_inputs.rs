//! What one decision reads, and which part of it the judgments get.

use std::collections::BTreeMap;
use std::sync::Arc;

use ironlb_model::{Health, Node, Timestamp};

use crate::candidates::{is_disconnected, is_down};
use crate::common_inputs::{Common, without_vips};
use crate::vips::VipMap;
use crate::{LocalView, Memory, Snapshot, health};

/// All that one decision reads.
#[derive(Clone, Copy)]
pub(crate) struct Inputs<'a> {
    pub(crate) vips: &'a VipMap,
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) view: &'a LocalView,
    pub(crate) memory: &'a Memory,
    pub(crate) now: Timestamp,
    /// The part of the other fields that the judgments get.
    pub(crate) common: &'a Arc<Common>,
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
