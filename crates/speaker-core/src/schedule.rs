//! When a speaker decides next.

use std::time::Duration;

use ironlb_announce::Snapshot;
use ironlb_model::Timestamp;

/// Changes within this time are decided together. Chosen: a list of 10,000 objects causes a few decisions, and no user
/// notices the delay.
const DEBOUNCE: Duration = Duration::from_millis(5);

/// Each Service and each node adds this time to [`pause_after`]. Chosen: on a busy node, a decision on 4,000 vips takes
/// 40 ms. Its thread has a high priority, so the pause limits the thread to a tenth of a core.
const PAUSE_FOR_EACH: Duration = Duration::from_micros(100);

/// The shortest time between two decisions on a cluster of this size. A failover does not wait. More frequent snapshots
/// would be useless.
#[must_use]
pub fn pause_after(snapshot: &Snapshot) -> Duration {
    PAUSE_FOR_EACH.saturating_mul(u32::try_from(snapshot.services.len() + snapshot.nodes.len()).unwrap_or(u32::MAX))
}

/// The time of the next decision. Changes ask for one, and it comes after a pause that grows with the cluster.
#[derive(Debug, Clone)]
pub(crate) struct Schedule {
    due_at: Option<Timestamp>,
    /// A change causes no decision before this time.
    paused_until: Timestamp,
}

impl Schedule {
    /// A decision is due at once.
    pub(crate) fn immediate(now: Timestamp) -> Self {
        Self { due_at: Some(now), paused_until: now }
    }

    pub(crate) fn due_at(&self) -> Option<Timestamp> {
        self.due_at
    }

    /// An input of the decision has changed.
    pub(crate) fn request(&mut self, now: Timestamp) {
        let soon = (now + DEBOUNCE).max(self.paused_until);
        self.due_at = Some(self.due_at.map_or(soon, |at| at.min(soon)));
    }

    /// The next request does not wait for the pause.
    pub(crate) fn end_pause(&mut self, now: Timestamp) {
        self.paused_until = now;
    }

    /// Returns true if a decision is due. It is then no longer scheduled.
    pub(crate) fn take_due(&mut self, now: Timestamp) -> bool {
        self.due_at.take_if(|at| *at <= now).is_some()
    }

    /// Records a decision on this snapshot. It has seen all changes so far.
    pub(crate) fn record_decision(&mut self, snapshot: &Snapshot, now: Timestamp) {
        *self = Self { due_at: None, paused_until: now + pause_after(snapshot) };
    }

    /// Moves a requested decision to this time. Does nothing without a request.
    pub(crate) fn postpone(&mut self, to: Timestamp) {
        self.due_at = self.due_at.and(Some(to));
    }

    /// Adds times at which the decision may change without an input. Ignores those that have passed.
    pub(crate) fn add_deadlines(&mut self, deadlines: impl IntoIterator<Item = Timestamp>, now: Timestamp) {
        self.due_at = deadlines.into_iter().chain(self.due_at).filter(|at| *at > now).min();
    }
}
