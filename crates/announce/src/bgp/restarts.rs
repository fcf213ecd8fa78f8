//! Which nodes have no session because of a restart or an edit, while routers keep their routes (RFC 4724).
//!
//! Such a node still gets the traffic of a shared vip. If it did not count, other nodes would advertise the vip although
//! they lack the pod of one Service.

use std::collections::BTreeMap;

use ironlb_model::{NodeName, Timestamp};

use super::identity::default_conf;
use crate::local_view::Sessions;
use crate::{BgpPlan, LocalView, Snapshot};

/// The restarts that one speaker has seen.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Restarts {
    /// What the last report of this node says in [`BgpSummary::kept`](ironlb_model::BgpSummary::kept).
    reported: Sessions,
    /// The sessions of this node that restart: those of its last speaker, or those that an edit has ended.
    own: Sessions,
    own_since: Timestamp,
    /// When this speaker first saw the restart of each node. A report has no time, because clocks differ.
    since: BTreeMap<NodeName, Timestamp>,
    /// The sessions whose restart time has not passed. No entry is empty.
    pub(crate) nodes: BTreeMap<NodeName, Sessions>,
    /// When the next restart time passes.
    pub(crate) due: Option<Timestamp>,
}

impl Restarts {
    /// See [`Memory::follows_another`](crate::Memory::follows_another).
    pub(crate) fn update(&mut self, snapshot: &Snapshot, view: &LocalView, follows_another: bool, now: Timestamp) {
        self.due = None;
        self.update_own(snapshot, view, follows_another, now);

        let before = std::mem::take(&mut self.since);
        self.nodes.clear();
        for report in snapshot.speakers.values().filter(|report| report.shows_usable_sessions()) {
            let down = report.bgp.kept.iter().filter(|(peer, _)| !report.bgp.established.contains_key(*peer));
            let down: Sessions = down.map(|(peer, families)| (peer.clone(), families.clone())).collect();
            if down.is_empty() {
                continue;
            }

            let since = before.get(&report.node).copied().unwrap_or(now);
            self.since.insert(report.node.clone(), since);
            let sessions = self.within_restart_time(down, since, snapshot, now);
            if !sessions.is_empty() {
                self.nodes.insert(report.node.clone(), sessions);
            }
        }
    }

    fn update_own(&mut self, snapshot: &Snapshot, view: &LocalView, follows_another: bool, now: Timestamp) {
        let mut own = std::mem::take(&mut self.own);
        if follows_another && let Some(last) = snapshot.speakers.get(&view.node).filter(|last| last.ready) {
            own = last.bgp.kept.clone();
            self.own_since = now;
        }
        for (peer, families) in self.reported.iter().filter(|(peer, _)| view.reconnecting.contains(*peer)) {
            if own.is_empty() {
                self.own_since = now;
            }
            own.insert(peer.clone(), families.clone());
        }
        own.retain(|peer, _| !view.established.contains_key(peer));
        self.own = self.within_restart_time(own, self.own_since, snapshot, now);
    }

    /// Drops the sessions whose restart time has passed, and notes when that of the others will.
    fn within_restart_time(
        &mut self,
        mut all: Sessions,
        since: Timestamp,
        snapshot: &Snapshot,
        now: Timestamp,
    ) -> Sessions {
        all.retain(|peer, _| {
            let end = end_of_restart(peer, since, snapshot).filter(|end| *end > now);
            self.due = self.due.into_iter().chain(end).min();
            end.is_some()
        });
        all
    }

    /// The value of [`BgpSummary::kept`](ironlb_model::BgpSummary::kept) for this node.
    pub(crate) fn kept_by_routers(&mut self, plan: &BgpPlan, view: &LocalView) -> Sessions {
        let mut kept = Sessions::new();
        for (peer, session) in &plan.sessions {
            let mut families = match view.established.get(peer) {
                Some(established) if established.keeps_routes => established.families.clone(),
                _ => self.own.get(peer).cloned().unwrap_or_default(),
            };
            families.retain(|family| session.families.get(family).is_some_and(|settings| !settings.without_restart));
            if !families.is_empty() {
                kept.insert(peer.clone(), families);
            }
        }
        self.reported.clone_from(&kept);
        kept
    }
}

/// `None` if the BgpPeer has no graceful restart.
fn end_of_restart(peer: &str, since: Timestamp, snapshot: &Snapshot) -> Option<Timestamp> {
    let peering = snapshot.bgp_peers.get(peer)?.peering.as_ref()?;
    let restart = peering.graceful_restart.or(default_conf(snapshot)?.graceful_restart)?;
    Some(since + restart.restart_time)
}
