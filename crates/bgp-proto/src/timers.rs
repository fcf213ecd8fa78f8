//! The timers of one connection.

use ironlb_model::Timestamp;

/// The timers of RFC 4271 §8 and RFC 9687.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Timer {
    /// ConnectRetryTimer: the next attempt to connect.
    ConnectRetry,
    /// HoldTimer: the session ends, because no message arrived from the peer.
    Hold,
    /// KeepaliveTimer: the next KEEPALIVE.
    Keepalive,
    /// IdleHoldTimer: the next attempt after a failure.
    IdleHold,
    /// SendHoldTimer: the session ends, because the peer reads nothing.
    SendHold,
}

impl Timer {
    /// The order of timers that expire at the same time. Timers that end a session come before timers that keep it up.
    pub(crate) const ALL: [Self; 5] = [Self::Hold, Self::SendHold, Self::Keepalive, Self::ConnectRetry, Self::IdleHold];
}

/// The time at which each timer expires. `None` for a timer that does not run.
#[derive(Debug, Clone, Default)]
pub(crate) struct Deadlines([Option<Timestamp>; 5]);

impl Deadlines {
    pub(crate) fn arm(&mut self, timer: Timer, at: Timestamp) {
        self.put(timer, Some(at));
    }

    pub(crate) fn stop(&mut self, timer: Timer) {
        self.put(timer, None);
    }

    pub(crate) fn stop_all(&mut self) {
        *self = Self::default();
    }

    #[cfg(test)]
    pub(crate) fn is_running(&self, timer: Timer) -> bool {
        self.at(timer).is_some()
    }

    pub(crate) fn next(&self) -> Option<Timestamp> {
        self.0.iter().flatten().min().copied()
    }

    /// Stops the timer that expired first, and returns it.
    pub(crate) fn take_expired(&mut self, now: Timestamp) -> Option<Timer> {
        let due = Timer::ALL.into_iter().filter(|timer| self.at(*timer).is_some_and(|at| at <= now));
        let first = due.min_by_key(|timer| self.at(*timer))?;
        self.stop(first);
        Some(first)
    }

    fn at(&self, timer: Timer) -> Option<Timestamp> {
        self.0.get(timer as usize).copied().flatten()
    }

    fn put(&mut self, timer: Timer, at: Option<Timestamp>) {
        if let Some(slot) = self.0.get_mut(timer as usize) {
            *slot = at;
        }
    }
}
