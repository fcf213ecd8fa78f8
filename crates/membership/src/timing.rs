//! The numbers of the protocol.

use std::ops::{Add, RangeInclusive, Sub};
use std::time::Duration;

/// A point on the second clock of a [`Lan`](crate::Lan): how long this process has run since it created the `Lan`.
///
/// This clock skips most of a pause, such as a suspended process. The silence of other nodes is measured on it, because
/// a process that did not run could not hear them. The right of this node to answer ends at a
/// [`Timestamp`](ironlb_model::Timestamp) instead, because other nodes keep counting during the pause.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub(crate) struct AwakeTime(Duration);

impl AwakeTime {
    /// The creation of the `Lan`.
    pub(crate) const ZERO: Self = Self(Duration::ZERO);

    /// The time from `earlier` to this point. Zero if `earlier` is later.
    pub(crate) fn since(self, earlier: Self) -> Duration {
        self.0.saturating_sub(earlier.0)
    }

    /// The time from the creation of the `Lan` to this point.
    pub(crate) fn since_start(self) -> Duration {
        self.0
    }

    #[cfg(test)]
    pub(crate) fn from_millis(millis: u64) -> Self {
        Self(Duration::from_millis(millis))
    }

    #[cfg(test)]
    pub(crate) fn from_secs(seconds: u64) -> Self {
        Self(Duration::from_secs(seconds))
    }
}

impl Add<Duration> for AwakeTime {
    type Output = Self;

    fn add(self, length: Duration) -> Self {
        Self(self.0.saturating_add(length))
    }
}

impl Sub<Duration> for AwakeTime {
    type Output = Self;

    /// Stops at [`AwakeTime::ZERO`].
    fn sub(self, length: Duration) -> Self {
        Self(self.0.saturating_sub(length))
    }
}

/// How often hellos are sent, and when a speaker counts as silent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// The longest time between two hellos.
    pub interval: Duration,
    /// A speaker is silent when this number of its hellos is missing.
    pub multiplier: u8,
}

impl Default for Timing {
    /// 100 ms and 3.
    fn default() -> Self {
        Self { interval: Duration::from_millis(100), multiplier: 3 }
    }
}

impl Timing {
    /// The valid settings of the interval, in milliseconds.
    pub const INTERVALS: RangeInclusive<u16> = 50..=500;

    /// The valid settings of the multiplier.
    pub const MULTIPLIERS: RangeInclusive<u8> = 3..=50;

    /// The timing of a hello, within the limits of valid settings. The silence is at most 25 s.
    pub(crate) fn within_limits(self) -> Self {
        let (shortest_millis, longest_millis) = Self::INTERVALS.into_inner();
        let (fewest, most) = Self::MULTIPLIERS.into_inner();
        let shortest_interval = Duration::from_millis(shortest_millis.into());
        let longest_silence = Duration::from_millis(longest_millis.into()) * most.into();

        let multiplier = self.multiplier.clamp(fewest, most);
        let interval = self.interval.max(shortest_interval).min(longest_silence / multiplier.into());
        Self { interval, multiplier }
    }

    /// After this time without a hello, the speaker is silent.
    #[must_use]
    pub fn silence_timeout(self) -> Duration {
        self.interval * u32::from(self.multiplier)
    }

    /// After this time without a hello, other speakers probe the kernel of the speaker's node. One hello is missing
    /// less than for silence.
    pub(crate) fn late_after(self) -> Duration {
        self.silence_timeout().saturating_sub(self.interval)
    }

    /// A speaker answers for this time after its own last hello. It stops half an interval before the others can take
    /// its vips.
    pub(crate) fn answer_lifetime(self) -> Duration {
        self.silence_timeout().saturating_sub(self.interval / 2)
    }

    /// Other nodes wait for this long after the last hello of a speaker, if the kernel of its node answers. That hello
    /// can be an interval old when a pause begins.
    pub(crate) fn tolerated_silence(self) -> Duration {
        (RESTART_GRACE_PERIOD + self.interval).max(self.silence_timeout())
    }

    /// The time in which a speaker gets the replies to its request, or else the next fast hellos.
    pub(crate) fn listen_time(self) -> Duration {
        self.interval + self.interval / 2
    }
}

/// The time between two broadcasts of a speaker without a triggered update. Chosen: 100 nodes send 20 a second.
pub(crate) const BROADCAST_PERIOD: Duration = Duration::from_secs(5);

/// The same for one speaker while a node is missing. Two owners last for this long after a partition.
pub(crate) const SEARCH_PERIOD: Duration = Duration::from_secs(1);

/// The search for a missing node ends after this time. Chosen: longer than the restart of a switch.
pub(crate) const SEARCH_TIME: Duration = Duration::from_mins(10);

/// After this time without a sign of life, two broadcasts of a speaker are missing.
pub(crate) const OVERDUE_AFTER: Duration = Duration::from_secs(11);

/// The time between two calls while a vip is free or contested, or a request is open. Chosen: short beside these waits.
pub(crate) const TICK_INTERVAL: Duration = Duration::from_millis(20);

/// If a call is later than this, the process did not run for the rest of the time.
pub(crate) const LONGEST_CALL_DELAY: Duration = Duration::from_millis(30);

/// The vips of a silent speaker stay with its node for this long if the kernel of the node answers. The node still
/// forwards connections of all clients that know its MAC address. Chosen: a speaker that was killed runs again by then.
pub(crate) const RESTART_GRACE_PERIOD: Duration = Duration::from_secs(2);

/// After this time, the missing parts of a changed table do not prevent failovers. Chosen: twice as long as the parts
/// of 10,000 vips need.
pub(crate) const PARTS_TIMEOUT: Duration = Duration::from_secs(1);

/// The same if no table of the speaker was complete yet. Chosen: a speaker can send the most parts to 60 others in this
/// time.
pub(crate) const FIRST_PARTS_TIMEOUT: Duration = Duration::from_mins(1);

/// A speaker that has heard no host for this long cannot know which nodes are alive.
pub(crate) const DEAF_AFTER: Duration = Duration::from_secs(1);

/// The wait of each further candidate before it claims a free vip. The first candidate claims at once. Chosen: longer
/// than a hello takes on a busy node.
pub(crate) const CANDIDATE_DELAY: Duration = Duration::from_millis(150);

/// The same for a vip while its owner offers it and still answers. Chosen: longer, because the nodes may learn of a
/// drain at different times, and each further owner is another move. An owner that ends waits for `LEAVE_TIMEOUT`.
pub(crate) const OFFER_CANDIDATE_DELAY: Duration = Duration::from_millis(500);

/// The extra wait of a node that should not own a vip. Chosen: a better node that has just started claims within this
/// time.
pub(crate) const LAST_RESORT_DELAY: Duration = Duration::from_secs(2);

/// The wait before a node claims a vip that its owner has withdrawn without an offer. The owner knows a change, for
/// example a deleted Service, that this node does not know yet. Chosen: a working watch has caught up by then. A longer
/// wait would be an outage whenever the owner is the one that is wrong.
pub(crate) const WITHDRAWN_VIP_DELAY: Duration = Duration::from_secs(2);

/// A speaker that starts claims nothing for this long. By then it has heard the claims of all others.
pub(crate) const STARTUP_TIME: Duration = Duration::from_secs(1);

/// The longest time for other nodes to claim the vips of a speaker that ends. Chosen: they need some milliseconds, and
/// the last node of a cluster waits in vain.
pub(crate) const LEAVE_TIMEOUT: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_speaker_stops_before_others_take_its_vips() {
        let timing = Timing::default();
        assert!(timing.listen_time() < timing.late_after());
        assert!(timing.late_after() < timing.answer_lifetime());
        assert!(timing.answer_lifetime() < timing.silence_timeout());
        // A hello arrives before the fence of the last one ends, even if a call is late.
        assert!(timing.interval + LONGEST_CALL_DELAY < timing.answer_lifetime());
    }

    #[test]
    fn a_hello_cannot_choose_a_timeout_that_no_setting_gives() {
        struct Case {
            interval_millis: u64,
            multiplier: u8,
            silence_millis: u128,
        }
        let cases = [
            Case { interval_millis: 65_535, multiplier: 255, silence_millis: 25_000 },
            Case { interval_millis: 1, multiplier: 1, silence_millis: 150 },
            Case { interval_millis: 500, multiplier: 50, silence_millis: 25_000 },
            Case { interval_millis: 100, multiplier: 3, silence_millis: 300 },
        ];

        for Case { interval_millis, multiplier, silence_millis } in cases {
            let sent = Timing { interval: Duration::from_millis(interval_millis), multiplier };
            assert_eq!(sent.within_limits().silence_timeout().as_millis(), silence_millis, "{sent:?}");
        }
    }
}
