//! One decision of a speaker: it builds the view, calls crate `announce`, and passes the result to the LANs and to the
//! worker.

use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{Snapshot, Step, Vips, step};
use ironlb_model::Timestamp;

use super::Speaker;
use super::lifecycle::{Lifecycle, Sessions};
use crate::{Decision, Event, Output};

/// The next decision after a node has claimed new vips. It balances the load with these claims. Chosen: long, because a
/// decision on 10,000 vips is slow, and no vip waits for this one.
const DECISION_AFTER_CLAIMS: Duration = Duration::from_secs(1);

impl Speaker {
    /// Makes the decision that is due, and schedules the next one that needs no input.
    pub(super) fn decide_when_due(&mut self) {
        if !self.schedule.take_due(self.now) {
            return;
        }
        self.update_timed_state();
        let wake_at = self.decide();
        let next_deadline = self.own_deadlines().filter(|at| *at > self.now).min();
        self.schedule.add_deadlines(next_deadline.into_iter().chain(wake_at), self.now);
    }

    /// Updates what changes with the time alone.
    fn update_timed_state(&mut self) {
        self.use_kept_snapshot_if_late();
        self.objects.set_current(self.facts.stale_since.is_none(), self.now);
        self.update_cluster_link();
        self.set_links();
        self.conflicts.forget_old(self.now);
        self.drain_lan_outputs();
    }

    /// Follows the carrier of the interface with the node's first InternalIP, and logs each change.
    fn update_cluster_link(&mut self) {
        let internal_ip = self.own_node().and_then(|node| node.addresses.first().copied());
        let interfaces = self.interfaces.with_last_addresses();
        let has_changed = self.cluster_link.update(internal_ip, interfaces, self.has_clients(), self.now);
        if has_changed && let Some(interface) = &self.cluster_link.interface {
            self.outputs.push_back(Output::Event(Event::Carrier(interface.clone(), self.cluster_link.carrier)));
        }
    }

    /// The times at which [`Speaker::update_timed_state`] or the report changes. Some may have passed.
    fn own_deadlines(&self) -> impl Iterator<Item = Timestamp> {
        let short_losses = self.interfaces.deadlines(self.config.timing.silence_timeout());
        let reports = self.missing_hellos.values().map(|(kind, since)| *since + kind.reported_after());
        let start = self.objects.deadline();
        let rules = if self.facts.rules_pending { self.rules_deadline } else { None };
        let single = [start, rules, self.cluster_link.deadline(), self.conflicts.due(), self.planned_moves.deadline()];
        short_losses.chain(reports).chain(single.into_iter().flatten())
    }

    /// Decides, if this speaker announces. Returns when the decision may change without an input.
    pub(super) fn decide(&mut self) -> Option<Timestamp> {
        if !self.lifecycle.announces() {
            return None;
        }
        let objects = self.objects.get()?.clone();

        let snapshot = self.delay_planned_move(Arc::clone(&objects.reduced));
        let view = self.view(&snapshot);
        // An unhealthy node may reach only its own pods, so their nodes now matter with the policy `Cluster` too.
        self.pods_memo = (!view.unhealthy.is_empty()).then(|| self.pods_memo.take().unwrap_or_default());
        let with_pods = self.pods_memo.as_mut().map(|memo| objects.vips_with_pods(memo));
        let vips = with_pods.as_ref().unwrap_or(&objects.vips);
        let step = step(&snapshot, vips, &view, &mut self.memory, &mut self.memo, self.now);
        self.schedule.record_decision(&snapshot, self.now);
        self.sessions = Some(Sessions::of(&step.announcements.bgp, &self.facts));

        self.elect(&snapshot, &step.announcements);
        self.drain_lan_outputs();
        self.update_answers();
        // New claims have just requested another decision. They seldom change its result, so it can wait.
        self.schedule.postpone(self.now + DECISION_AFTER_CLAIMS);

        self.explain_hand_overs(&snapshot, &view, &step.announcements);

        let wake_at = step.wake_at;
        if self.lifecycle.reports() {
            self.publish_decision(snapshot, objects.vips, step);
        }
        wake_at
    }

    /// Hides a new cordon or drain of this node until its paths are checked.
    fn delay_planned_move(&mut self, snapshot: Arc<Snapshot>) -> Arc<Snapshot> {
        self.planned_moves.update(&snapshot, &self.config.node, self.facts.passed_request, self.now);
        // A node without rules gets no probes, and a speaker that exits has no time.
        if self.facts.forwards.is_empty() || self.lifecycle.is_leaving() {
            self.planned_moves.end_wait();
        }
        self.planned_moves.without_waiting_request(snapshot)
    }

    /// Gives the decision to the worker, for BGP, the nftables rules and the Speaker object.
    fn publish_decision(&mut self, snapshot: Arc<Snapshot>, vips: Vips, mut step: Step) {
        let heard = self.heard_nodes(&snapshot);
        let mut report = self.report(&snapshot, &heard, &mut step.announcements);
        let kept =
            matches!(self.lifecycle, Lifecycle::Announcing { .. }).then(|| (self.claims().into(), self.keys.used()));
        let runs_bgp = self.lifecycle.runs_bgp() && !self.waits_for_rules();
        if !self.lifecycle.runs_bgp() {
            // A speaker that exits may have no successor, because its node may be shutting down.
            report.shared.bgp.kept.clear();
        }
        if !runs_bgp {
            // This may be the last report, and the facts show the end of the sessions only later.
            let bgp = &mut report.shared.bgp;
            (bgp.established, bgp.advertised, bgp.advertised_count) = Default::default();
        }

        let bgp = &report.shared.bgp;
        let is_restarting = bgp.kept.keys().any(|peer| !bgp.established.contains_key(peer));
        let decision = Decision {
            snapshot,
            vips,
            interfaces: Arc::clone(self.interfaces.selected()),
            is_current: self.objects.current_since().is_some(),
            last_contact: self.facts.last_contact,
            step: Arc::new(step),
            heard,
            lost: self.lost_nodes(),
            incarnations: self.incarnations(),
            move_requests: self.planned_moves.requests.clone(),
            runs_bgp,
            keeps_last_report: !self.is_ready && is_restarting,
            report: Arc::new(report),
            kept,
        };
        self.outputs.push_back(Output::Decided(Box::new(decision)));
    }
}
