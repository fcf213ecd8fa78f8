//! The numbers of the protocol.

use std::ops::RangeInclusive;
use std::time::Duration;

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

    /// The timing of a hello, within the limits of valid settings. `own` is the timing of this speaker on this LAN.
    ///
    /// The silence is at most 25 s. It is longer only if the own setting needs that on a large LAN.
    pub(crate) fn within_limits(self, own: Self) -> Self {
        let millis = |millis: &u16| Duration::from_millis((*millis).into());
        let (fewest, most) = (*Self::MULTIPLIERS.start(), *Self::MULTIPLIERS.end());
        let longest = own.silence().max(millis(Self::INTERVALS.end()) * most.into());
        let multiplier = self.multiplier.clamp(fewest, most);
        let interval = self.interval.max(millis(Self::INTERVALS.start())).min(longest / multiplier.into());
        Self { interval, multiplier }
    }

    /// After this time without a newer hello of a speaker, a hello with a lower sequence number counts again. So neither a clock that was set
    /// back nor a false number hides a speaker. Chosen: longer than a hello can be late, and shorter than [`SPEAKER_RESTARTS`] on a small LAN.
    pub(crate) fn sequence_lifetime(self) -> Duration {
        (self.interval * 3).max(Duration::from_secs(1))
    }

    /// After this time without a hello, the speaker is silent.
    #[must_use]
    pub fn silence(self) -> Duration {
        self.interval * u32::from(self.multiplier)
    }

    /// After this time without a hello, other speakers probe the kernel of the speaker's node. One hello is missing less than for silence.
    pub(crate) fn suspicion(self) -> Duration {
        self.silence().saturating_sub(self.interval)
    }

    /// A speaker answers for this time after its own last hello. It stops half an interval before the others can take its vips.
    pub(crate) fn fence(self) -> Duration {
        self.silence().saturating_sub(self.interval / 2)
    }

    /// Other nodes wait for this long after the last hello of a speaker, if the kernel of its node answers. That hello
    /// can be an interval old when a pause begins.
    pub(crate) fn tolerated_silence(self) -> Duration {
        (SPEAKER_RESTARTS + self.interval).max(self.silence())
    }

    /// The time in which a speaker hears a hello of each other speaker.
    pub(crate) fn listen(self) -> Duration {
        self.interval + self.interval / 2
    }

    /// The same with an interval for this number of speakers on the LAN. The interval is at least a fifth longer than [`pause`], so the
    /// speakers can spread their hellos.
    pub(crate) fn for_speakers(self, speakers: usize) -> Self {
        let shared = u64::try_from((pause(speakers) * 6 / 5).as_millis()).unwrap_or(u64::MAX);
        Self { interval: self.interval.max(Duration::from_millis(shared)), ..self }
    }
}

/// The most hellos of all speakers of a LAN in one second.
const HELLOS_PER_SECOND: u64 = 1_000;

/// The shortest time between two hellos of a speaker, on a LAN with this number of speakers.
///
/// Each speaker gets a whole number of hellos in each second. So [`HELLOS_PER_SECOND`] holds even if all speakers send in the same moments.
/// With more speakers than that, the limit holds on average.
pub(crate) fn pause(speakers: usize) -> Duration {
    let speakers = u64::try_from(speakers).unwrap_or(u64::MAX).max(1);
    Duration::from_micros(match HELLOS_PER_SECOND / speakers {
        0 => speakers.saturating_mul(1_000_000 / HELLOS_PER_SECOND),
        each => 1_000_000_u64.div_ceil(each),
    })
}

/// The longest planned time between two calls. A longer gap shows that the process did not run. Chosen: a quarter of the interval.
pub(crate) const TICK: Duration = Duration::from_millis(25);

/// A longer time than this between two calls counts as this time, because the process did not run for the rest.
pub(crate) const LONGEST_TICK: Duration = Duration::from_millis(50);

/// The vips of a silent speaker stay with its node for this long if the kernel of the node answers. The node still forwards connections
/// of all clients that know its MAC address. Chosen: a speaker that was killed runs again by then.
pub(crate) const SPEAKER_RESTARTS: Duration = Duration::from_secs(2);

/// After this time, the missing parts of a changed table do not prevent failovers. Chosen: ten times as long as the parts of 10,000 vips need.
pub(crate) const PARTS_WITHIN: Duration = Duration::from_secs(1);

/// The same if no table of the speaker was complete yet. Chosen: twice the time in which a speaker sends the most parts once.
pub(crate) const FIRST_PARTS_WITHIN: Duration = Duration::from_mins(1);

/// A speaker that has heard no host for this long cannot know which nodes are alive.
pub(crate) const DEAF: Duration = Duration::from_secs(1);

/// The wait of each further candidate before it claims a free vip. The first candidate claims at once. Chosen: longer than a hello takes
/// on a busy node.
pub(crate) const BETWEEN_CANDIDATES: Duration = Duration::from_millis(150);

/// The same for a vip while its owner offers it and still answers. Chosen: longer, because the nodes may learn of a drain at different times,
/// and each further owner is another move. An owner that ends waits for `LEAVE_WITHIN`.
pub(crate) const BETWEEN_CANDIDATES_OF_OFFERED: Duration = Duration::from_millis(500);

/// The extra wait of a node that should not own a vip. Chosen: a better node that has just started claims within this time.
pub(crate) const LAST_RESORT_AFTER: Duration = Duration::from_secs(2);

/// The wait before a node claims a vip that its owner has withdrawn without an offer. The owner knows a change, for example a deleted Service,
/// that this node does not know yet. Chosen: after an outage of the API server, a node lists the objects again within 10 s, or later on a busy
/// machine.
pub(crate) const CHANGE_ARRIVES: Duration = Duration::from_secs(20);

/// A speaker that starts claims nothing for this long, or longer on a large LAN. By then it has heard the claims of all others.
pub(crate) const START: Duration = Duration::from_secs(1);

/// The longest time for other nodes to claim the vips of a speaker that ends. Chosen: they need some milliseconds, and the last node of a
/// cluster waits in vain.
pub(crate) const LEAVE_WITHIN: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_speaker_stops_before_others_take_its_vips() {
        for speakers in [1, 100, 1000] {
            let timing = Timing::default().for_speakers(speakers);
            assert!(timing.listen() < timing.suspicion() && timing.suspicion() < timing.fence());
            assert!(timing.fence() < timing.silence());
            // A hello arrives before the fence of the last one ends, even if a call is late.
            assert!(timing.interval + LONGEST_TICK < timing.fence());
        }
    }

    #[test]
    fn a_hello_cannot_choose_a_timeout_that_no_setting_gives() {
        let timing = |millis, multiplier| Timing { interval: Duration::from_millis(millis), multiplier };
        let (usual, slowest) = (Timing::default(), timing(500, 50).for_speakers(1000));
        for (sent, own, silence) in [
            (timing(65_535, 255), usual, 25_000),
            (timing(1, 1), usual, 150),
            (timing(500, 50), usual, 25_000),
            (usual.for_speakers(1000), usual, 3_600),
            (slowest, slowest, 60_000),
            (timing(65_535, 255), slowest, 60_000),
        ] {
            assert_eq!(sent.within_limits(own).silence().as_millis(), silence, "{sent:?}");
        }
    }

    #[test]
    fn speakers_that_send_together_keep_the_limit() {
        for speakers in 1..=1000 {
            let each = 1_000_000_u128.div_ceil(pause(speakers).as_micros());
            assert!(each * speakers as u128 <= 1000, "{speakers} speakers");
            let timing = Timing::default().for_speakers(speakers);
            assert!(pause(speakers) < timing.interval, "{speakers} speakers");
            assert_eq!(timing == Timing::default(), speakers <= 83, "{speakers} speakers");
        }
    }
}
