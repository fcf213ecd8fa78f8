//! The lifecycle of a speaker: the lock of its node, readiness, and the end. `docs/design/upgrade.md` describes all
//! steps.

use std::time::Duration;

use ironlb_announce::{BgpPlan, Memory, SHUTDOWN_WAIT};
use ironlb_model::{Node, Timestamp};

use super::Speaker;
use crate::known_objects::KnownObjects;
use crate::planned_moves::PlannedMoves;
use crate::schedule::Schedule;
use crate::{Event, HandOver, LocalFacts, Output};

/// The longest wait for the end of the BGP sessions. They need at most 3 s, and BFD 1 s more.
const CLOSE_WITHIN: Duration = Duration::from_millis(4500);

/// The longest wait for the speaker that has the lock. Chosen: longer than [`CLOSE_WITHIN`]. Routers keep the routes
/// for 30 s.
const TAKE_WITHIN: Duration = Duration::from_secs(5);

/// A speaker that has released the lock does not take it for this long. Chosen: the other speaker needs microseconds,
/// and other nodes wait for 2 s before they take the vips.
const RELOCK_DELAY: Duration = Duration::from_millis(500);

/// An older speaker of this node stays for this long until the sessions with routers are up again. Chosen: a session
/// that needs longer was down before.
const SESSIONS_WITHIN: Duration = Duration::from_secs(10);

/// The same after a router has rejected the default hold time. This speaker has then caused the loss of the session, and
/// so would the speaker of the next node. Chosen: BIRD refuses a neighbor for up to 300 s after an error.
const LONGER_HOLD_TIME_WITHIN: Duration = Duration::from_mins(5);

/// A new speaker waits at most this long for its nftables rules, before it takes traffic from other nodes. Chosen: the
/// kernel needs milliseconds, unless kube-proxy loads its own rules.
const RULES_WITHIN: Duration = Duration::from_secs(3);

/// The wait between the last withdrawals and the end of the sessions. Chosen: many times what a router needs to read
/// them.
const WAIT_AFTER_WITHDRAWAL: Duration = Duration::from_secs(1);

/// The longest wait for the report that removes this node from the rings. Chosen: a speaker writes its report at most
/// every 2 s.
const REPORTED_WITHIN: Duration = Duration::from_secs(4);

/// The tables stay for this long after the watch has shown that report. Chosen: other nodes need milliseconds for their
/// rules, and a second with 10,000 Services.
const RINGS_CHANGE_WITHIN: Duration = Duration::from_secs(2);

/// ```text
/// Starting -> Asking -> Announcing -> Leaving -> Ended
///                        ^      v
///                   Standby <- HandingOver
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifecycle {
    /// There is no snapshot yet, or a [`MissingInput`](crate::MissingInput). The speaker takes the lock only if it is free.
    Starting,
    /// It has asked another speaker for the lock. At the deadline it announces without the lock.
    Asking(Option<Timestamp>),
    Announcing {
        since: Timestamp,
    },
    /// Another speaker has asked for the lock. This one answers until its BGP sessions have ended.
    HandingOver {
        until: Timestamp,
        is_terminated: bool,
    },
    /// Another speaker announces. From the deadline on, this one takes the lock when it is free: the other may crash or
    /// be rolled back. It does not end by itself, because the kubelet would start it again.
    Standby(Option<Timestamp>),
    /// The pod is being deleted. Other nodes take the vips.
    Leaving(Leaving),
    Ended,
}

/// What a speaker still has to finish before it exits, beside the hand-over on each LAN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Leaving {
    is_drained: bool,
    bgp: Closing,
    rings: RingExit,
}

/// The end of the BGP sessions of a speaker that leaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Closing {
    /// The sessions stay open until then, so that routers learn of withdrawn routes.
    At(Timestamp),
    /// The sessions are being closed. The speaker waits for that until then.
    Until(Timestamp),
    Done,
}

/// A speaker that exits reports that it no longer forwards, and keeps its tables until other nodes skip it. Without the
/// tables, kube-proxy would reset the connections of other nodes that pass through this one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RingExit {
    /// The node stays in the rings, because it still takes traffic or is in none.
    Stays,
    /// The tables stay until then.
    Until(Timestamp),
    Done,
}

impl RingExit {
    /// `is_in_rings` is false once the watch shows the report that removes this node.
    fn advanced(self, is_in_rings: bool, now: Timestamp) -> Self {
        match self {
            Self::Until(until) if until <= now => Self::Done,
            Self::Until(until) if !is_in_rings => Self::Until(until.min(now + RINGS_CHANGE_WITHIN)),
            _ => self,
        }
    }

    fn deadline(self) -> Option<Timestamp> {
        if let Self::Until(until) = self { Some(until) } else { None }
    }
}

impl Lifecycle {
    pub(super) fn announces(self) -> bool {
        matches!(self, Self::Announcing { .. } | Self::HandingOver { .. } | Self::Leaving(_))
    }

    /// A speaker that hands over would report sessions as down that the next one opens at once.
    pub(super) fn reports(self) -> bool {
        matches!(self, Self::Announcing { .. } | Self::Leaving(_))
    }

    pub(super) fn runs_bgp(self) -> bool {
        matches!(self, Self::Announcing { .. } | Self::Leaving(Leaving { bgp: Closing::At(_), .. }))
    }

    pub(super) fn is_leaving(self) -> bool {
        matches!(self, Self::Leaving(_))
    }

    /// True if the report must say that this node no longer forwards packets.
    pub(super) fn leaves_rings(self) -> bool {
        matches!(self, Self::Leaving(Leaving { rings: RingExit::Until(_) | RingExit::Done, .. }))
    }
}

/// What the lifecycle needs of the last BGP plan.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Sessions {
    are_all_up: bool,
    /// When the last route is withdrawn that other nodes take over. `None` if no router has such a route.
    withdrawn_at: Option<Timestamp>,
    /// True if no better node advertises some vip of this node.
    keeps_routes: bool,
}

impl Sessions {
    pub(super) fn of(plan: &BgpPlan, facts: &LocalFacts) -> Self {
        let withdrawn_at = plan.vips.values().filter_map(|route| route.withdraw_at).max();
        Self {
            are_all_up: plan.sessions.keys().all(|peer| facts.established.contains_key(peer)),
            withdrawn_at: if facts.established.is_empty() { None } else { withdrawn_at },
            keeps_routes: plan.vips.values().any(|route| route.withdraw_at.is_none() && !route.has_better_node),
        }
    }
}

impl Speaker {
    pub(super) fn adopt(&mut self, claims: &HandOver, is_handed_over: bool) {
        if !self.lifecycle.announces() && self.lifecycle != Lifecycle::Ended {
            self.lifecycle = Lifecycle::Announcing { since: self.now };
            // After a hand-over, the rules of the old speaker stay until this one is ready.
            self.rules_deadline = (!is_handed_over).then(|| self.now + RULES_WITHIN);
            self.adopt_claims(claims, is_handed_over);
            self.schedule = Schedule::immediate(self.now);
        }
    }

    /// True if this node takes no offered vip and opens no BGP session yet, because it would reset the connections of
    /// other nodes.
    pub(super) fn waits_for_rules(&self) -> bool {
        self.facts.rules_pending && self.rules_deadline.is_some_and(|at| self.now < at)
    }

    /// A speaker that leaves gives no answer. Its lock is free in a few seconds.
    pub(super) fn begin_hand_over(&mut self) {
        if matches!(self.lifecycle, Lifecycle::Announcing { .. }) {
            self.lifecycle = Lifecycle::HandingOver { until: self.now + CLOSE_WITHIN, is_terminated: false };
            self.outputs.push_back(Output::CloseBgp { keeps_routes: true });
        }
    }

    pub(super) fn on_sessions_closed(&mut self) {
        if let Lifecycle::HandingOver { until, .. } | Lifecycle::Leaving(Leaving { bgp: Closing::Until(until), .. }) =
            &mut self.lifecycle
        {
            *until = self.now;
        }
    }

    pub(super) fn terminate(&mut self) {
        match &mut self.lifecycle {
            Lifecycle::Starting | Lifecycle::Asking(_) | Lifecycle::Standby(_) => self.exit(),
            Lifecycle::HandingOver { is_terminated, .. } => *is_terminated = true,
            Lifecycle::Announcing { .. } => self.begin_leaving(),
            Lifecycle::Leaving(_) | Lifecycle::Ended => {}
        }
    }

    fn begin_leaving(&mut self) {
        self.apply_waiting_move();

        let leaving = self.plan_leaving();
        self.lifecycle = Lifecycle::Leaving(leaving);
        if leaving.rings != RingExit::Stays {
            // For the report that removes this node from the rings.
            self.schedule_decision();
        }
        for lan in self.lans.values_mut() {
            lan.leave(self.now);
        }
    }

    /// Acts at once on a cordon or drain that still waits for its check, so that `sessions` shows the withdrawals.
    fn apply_waiting_move(&mut self) {
        let was_waiting = self.planned_moves.end_wait();
        if was_waiting {
            self.decide();
            self.schedule_decision();
        }
    }

    /// The speaker of a node that still takes traffic waits for nothing, because clients may wait for its successor.
    fn plan_leaving(&self) -> Leaving {
        let is_drained = self.own_node().is_some_and(|node| node.drain.is_some());
        // A drained node first withdraws the routes that other nodes take over. A restart changes no route.
        let close_at = match self.sessions.and_then(|sessions| sessions.withdrawn_at) {
            Some(withdrawn_at) if is_drained => withdrawn_at.min(self.now + SHUTDOWN_WAIT) + WAIT_AFTER_WITHDRAWAL,
            _ => self.now,
        };

        let leaves_rings = self.own_node().is_some_and(Node::is_out_of_rotation) && self.is_in_rings();
        let rings = if leaves_rings { RingExit::Until(self.now + REPORTED_WITHIN) } else { RingExit::Stays };
        Leaving { is_drained, bgp: Closing::At(close_at), rings }
    }

    /// True if other nodes may forward packets through this one, by its Speaker object.
    fn is_in_rings(&self) -> bool {
        let Some(snapshot) = self.objects.snapshot() else { return false };
        let forwards = snapshot.speakers.get(&self.config.node).is_some_and(|report| !report.forwards.is_empty());
        // A packet passes through this node only on its way between two other nodes.
        forwards && snapshot.speakers.len() > 2
    }

    /// When [`Speaker::advance_lifecycle`] has something to do.
    pub(super) fn life_deadline(&self) -> Option<Timestamp> {
        match self.lifecycle {
            Lifecycle::Starting | Lifecycle::Ended => None,
            // Each LAN ends by itself.
            Lifecycle::Leaving(Leaving { bgp: Closing::Done, rings, .. }) => rings.deadline(),
            Lifecycle::Asking(deadline) | Lifecycle::Standby(deadline) => deadline,
            Lifecycle::Announcing { since } => {
                let limit = if self.facts.retries_hold_time { LONGER_HOLD_TIME_WITHIN } else { SESSIONS_WITHIN };
                (!self.is_ready && self.sessions.is_some()).then(|| since + limit)
            }
            Lifecycle::HandingOver { until, .. } => Some(until),
            Lifecycle::Leaving(Leaving { bgp: Closing::At(at) | Closing::Until(at), .. }) => Some(at),
        }
    }

    /// Takes the steps of the lifecycle that are due.
    pub(super) fn advance_lifecycle(&mut self) {
        let is_due = self.life_deadline().is_some_and(|at| at <= self.now);
        let is_complete = !self.facts.rules_pending && self.sessions.is_some_and(|sessions| sessions.are_all_up);

        match self.lifecycle {
            Lifecycle::Starting => self.ask_for_lock_when_able(),
            Lifecycle::Asking(_) if is_due => {
                self.lifecycle = Lifecycle::Asking(None);
                self.outputs.push_back(Output::SkipLock);
            }
            Lifecycle::Announcing { .. } if is_due || is_complete => self.become_ready(),
            Lifecycle::HandingOver { is_terminated, .. } if is_due => self.hand_over(is_terminated),
            Lifecycle::Standby(_) if is_due => {
                self.lifecycle = Lifecycle::Standby(None);
                self.outputs.push_back(Output::TakeLock { asks: false });
            }
            Lifecycle::Leaving(leaving) => self.continue_leaving(leaving),
            _ => {}
        }
    }

    fn ask_for_lock_when_able(&mut self) {
        let Some(snapshot) = self.objects.snapshot() else { return };
        let is_kept = matches!(self.objects, KnownObjects::Kept { .. });
        let Some(missing) = self.start_facts.missing_input(snapshot, is_kept, &self.config.node) else {
            self.lifecycle = Lifecycle::Asking(Some(self.now + TAKE_WITHIN));
            self.outputs.push_back(Output::TakeLock { asks: true });
            return;
        };
        if self.awaited.as_ref() != Some(&missing) {
            self.awaited = Some(missing.clone());
            self.outputs.push_back(Output::Event(Event::WaitsFor(missing)));
        }
    }

    fn become_ready(&mut self) {
        if !self.is_ready {
            self.is_ready = true;
            self.outputs.push_back(Output::Ready);
            if self.sessions.is_some_and(|sessions| !sessions.are_all_up) {
                // The next decision ends `keeps_last_report`, so that the Speaker shows the sessions that are down.
                self.schedule_decision();
            }
        }
    }

    fn hand_over(&mut self, is_terminated: bool) {
        let claims = self.claims();
        self.lans.clear();
        self.update_answers();
        self.memory = Memory { follows_another: true, ..Memory::default() };
        self.planned_moves = PlannedMoves::default();

        self.lifecycle = Lifecycle::Standby(Some(self.now + RELOCK_DELAY));
        self.outputs.push_back(Output::GiveLock(claims));

        // The container of the old pod may have restarted and asked. Kubernetes stops that pod only when this one is
        // ready.
        self.become_ready();
        if is_terminated {
            self.exit();
        }
    }

    fn continue_leaving(&mut self, Leaving { is_drained, bgp, rings }: Leaving) {
        let bgp = match bgp {
            Closing::At(at) if at <= self.now => {
                // Routers keep a route that no other node has, as at any restart.
                let keeps_routes = !is_drained || self.sessions.is_some_and(|sessions| sessions.keeps_routes);
                self.outputs.push_back(Output::CloseBgp { keeps_routes });
                Closing::Until(self.now + CLOSE_WITHIN)
            }
            Closing::Until(until) if until <= self.now => Closing::Done,
            waiting => waiting,
        };
        let rings = rings.advanced(self.is_in_rings(), self.now);
        self.lifecycle = Lifecycle::Leaving(Leaving { is_drained, bgp, rings });

        if bgp == Closing::Done && self.lans.is_empty() && rings.deadline().is_none() {
            // For the last report.
            self.decide();
            self.exit();
        }
    }

    fn exit(&mut self) {
        self.lifecycle = Lifecycle::Ended;
        self.outputs.push_back(Output::Exit);
    }
}
