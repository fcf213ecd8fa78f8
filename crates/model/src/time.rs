//! Times: a monotonic clock for deadlines, wall-clock time for people, and the API server's object versions.

use std::fmt;
use std::ops::{Add, Sub};
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// A time on this machine's monotonic clock: nanoseconds since an arbitrary origin. The clock also runs while the
/// machine is suspended (`CLOCK_BOOTTIME`).
///
/// Times of different machines cannot be compared. Ownership of vips depends on deadlines: a node that was suspended
/// must find its own deadline expired.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct Timestamp(u64);

impl Timestamp {
    /// The origin.
    pub const ZERO: Self = Self(0);

    /// From nanoseconds since the origin.
    #[must_use]
    pub const fn from_nanos(nanos: u64) -> Self {
        Self(nanos)
    }

    /// Nanoseconds since the origin.
    #[must_use]
    pub const fn as_nanos(self) -> u64 {
        self.0
    }

    /// From milliseconds since the origin.
    #[must_use]
    pub const fn from_millis(millis: u64) -> Self {
        Self(millis.saturating_mul(1_000_000))
    }

    /// The time since `earlier`. Zero if `earlier` is later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_nanos(self.0.saturating_sub(earlier.0))
    }

    /// The first later time that is a whole number of periods after `start`. It is at most one period away.
    #[must_use]
    pub fn next_tick(self, start: Self, period: Duration) -> Self {
        let since_last = self.since(start).as_nanos().checked_rem(period.as_nanos()).unwrap_or_default();
        self + (period - Duration::from_nanos_u128(since_last))
    }
}

impl Add<Duration> for Timestamp {
    type Output = Self;

    fn add(self, length: Duration) -> Self {
        Self(self.0.saturating_add(u64::try_from(length.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl Sub<Duration> for Timestamp {
    type Output = Self;

    fn sub(self, length: Duration) -> Self {
        Self(self.0.saturating_sub(u64::try_from(length.as_nanos()).unwrap_or(u64::MAX)))
    }
}

impl fmt::Display for Timestamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:03}s", self.0 / 1_000_000_000, self.0 / 1_000_000 % 1000)
    }
}

/// Wall-clock time: seconds since 1970-01-01 UTC, as in Kubernetes objects.
///
/// Only to sort objects by age and to print; never to measure time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct WallTime(pub i64);

/// The `resourceVersion` of an object or a list, as an integer.
///
/// Kubernetes calls the text opaque, but guarantees since 1.35 that versions of one kind can be compared as integers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize)]
pub struct ResourceVersion(pub u64);

impl fmt::Display for ResourceVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_multiples_of_the_period_after_the_start() {
        let (start, period) = (Timestamp::from_millis(700), Duration::from_secs(2));
        for (now, next) in [(700, 2700), (701, 2700), (2699, 2700), (2700, 4700), (9000, 10_700), (100, 2100)] {
            assert_eq!(Timestamp::from_millis(now).next_tick(start, period), Timestamp::from_millis(next), "{now}");
        }
        assert_eq!(start.next_tick(start, Duration::ZERO), start);
    }
}
