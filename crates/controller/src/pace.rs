//! When the controller may decide again. Pure.
//!
//! Each decision reads all Services. Without a pace, each change of a steady stream would cause several decisions.

use std::time::Duration;

use ironlb_host::CpuShare;
use ironlb_model::Timestamp;

/// Decisions may use one core divided by this. Chosen: a stream of changes over 100 s then costs 3 s of CPU time for
/// decisions.
const DIVISOR: u32 = 40;

/// Decisions may use this much CPU time at once. Chosen: a single Service causes about six decisions, and each takes
/// 50 ms beside 10,000 other Services. So a single Service never waits.
const BURST: Duration = Duration::from_millis(500);

/// The longest pause. A tenant's stream of changes delays the Services of others by at most this time.
const LONGEST_PAUSE: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(crate) struct DecisionPace {
    share: CpuShare,
    used: Duration,
    not_before: Timestamp,
}

impl DecisionPace {
    pub(crate) fn new(now: Timestamp) -> Self {
        Self { share: CpuShare::new(DIVISOR, BURST, now, Duration::ZERO), used: Duration::ZERO, not_before: now }
    }

    /// No decision begins before this time.
    pub(crate) fn not_before(&self) -> Timestamp {
        self.not_before
    }

    /// Records a decision that has ended and has used this CPU time.
    pub(crate) fn record_decision(&mut self, cost: Duration, now: Timestamp) {
        self.used += cost;
        self.not_before = now + self.share.pause(now, self.used).min(LONGEST_PAUSE);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Stream {
        end: Timestamp,
        cpu_time: Duration,
        longest_pause: Duration,
    }

    /// Decides as often as the pace allows, for 100 s.
    fn stream(pace: &mut DecisionPace, cost: Duration) -> Stream {
        let (mut now, mut used, mut longest) = (Timestamp::ZERO, Duration::ZERO, Duration::ZERO);
        while now < Timestamp::from_millis(100_000) {
            (now, used) = (now + cost, used + cost);
            pace.record_decision(cost, now);
            longest = longest.max(pace.not_before().since(now));
            now = pace.not_before();
        }
        Stream { end: now, cpu_time: used, longest_pause: longest }
    }

    #[test]
    fn stream_of_changes_is_cheap_and_delays_others_by_a_second_at_most() {
        struct Row {
            cost_ms: u64,
            limit_ms: u128,
        }

        for Row { cost_ms, limit_ms } in [
            Row { cost_ms: 1, limit_ms: 3_200 },
            Row { cost_ms: 10, limit_ms: 3_200 },
            Row { cost_ms: 50, limit_ms: 5_500 },
            Row { cost_ms: 1_000, limit_ms: 51_000 },
        ] {
            let Stream { cpu_time, longest_pause, .. } =
                stream(&mut DecisionPace::new(Timestamp::ZERO), Duration::from_millis(cost_ms));

            assert!(cpu_time.as_millis() <= limit_ms, "{cost_ms} ms: {cpu_time:?}");
            assert!(longest_pause <= LONGEST_PAUSE, "{cost_ms} ms: {longest_pause:?}");
        }
    }

    #[test]
    fn single_service_does_not_wait_after_a_stream_has_ended() {
        let (mut pace, cost) = (DecisionPace::new(Timestamp::ZERO), Duration::from_millis(50));
        let mut now = stream(&mut pace, cost).end + Duration::from_secs(20);
        for _ in 0..6 {
            now = now + cost;
            pace.record_decision(cost, now);
            assert_eq!(pace.not_before(), now);
        }
    }
}
