//! Waits between attempts.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

/// A random time from half of `time` to one and a half of it.
#[must_use]
pub fn spread(time: Duration) -> Duration {
    time / 2 + random_up_to(time)
}

/// A random time from zero to `longest`.
#[must_use]
pub fn random_up_to(longest: Duration) -> Duration {
    longest.mul_f64(fastrand::f64())
}

/// Waits that double from the first to a limit. Up to 100 % is added at random, so that many nodes do not retry at the
/// same moment.
#[derive(Debug)]
pub struct Backoff {
    policy: ExponentialBuilder,
    waits: ExponentialBackoff,
    limit: Duration,
}

impl Backoff {
    #[must_use]
    pub fn new(first: Duration, limit: Duration) -> Self {
        let policy = ExponentialBuilder::new().with_min_delay(first).with_max_delay(limit).without_max_times();
        let policy = policy.with_jitter();
        Self { policy, waits: policy.build(), limit }
    }

    /// Returns how long to wait after one more failure.
    pub fn failed(&mut self) -> Duration {
        self.waits.next().unwrap_or(self.limit)
    }

    /// The next failure starts again with the first wait.
    pub fn succeeded(&mut self) {
        self.waits = self.policy.build();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn waits_double_to_the_limit_and_start_again_after_a_success() {
        let ms = Duration::from_millis;
        let mut backoff = Backoff::new(ms(50), ms(150));
        for shortest in [50, 100, 150, 150] {
            let wait = backoff.failed();
            assert!(wait >= ms(shortest) && wait <= ms(2 * shortest), "{wait:?} for {shortest} ms");
        }
        backoff.succeeded();
        assert!(backoff.failed() <= ms(100));
    }
}
