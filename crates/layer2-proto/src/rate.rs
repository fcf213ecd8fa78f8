//! Rate limits that need one timestamp each.

use std::num::NonZeroU32;
use std::time::Duration;

use ironlb_model::{MacAddr, Timestamp};

/// A rate limit: a long-term rate per second, and a burst.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rate {
    per_second: NonZeroU32,
    burst: NonZeroU32,
}

impl Rate {
    /// `per_second` is the long-term rate. `burst` is the number that may follow each other without a pause. Zero
    /// counts as one.
    #[must_use]
    pub const fn new(per_second: u32, burst: u32) -> Self {
        Self { per_second: at_least_one(per_second), burst: at_least_one(burst) }
    }

    fn interval(self) -> Duration {
        Duration::from_secs(1).checked_div(self.per_second.get()).unwrap_or_default()
    }

    /// The time to fill an empty bucket, without the time of `reserve` tokens.
    fn depth(self, reserve: u32) -> Duration {
        let tokens = self.burst.get().saturating_sub(reserve).max(1);
        self.interval().saturating_mul(tokens)
    }

    pub(crate) fn quarter(self) -> u32 {
        self.burst.get() >> 2
    }
}

const fn at_least_one(number: u32) -> NonZeroU32 {
    match NonZeroU32::new(number) {
        Some(number) => number,
        None => NonZeroU32::MIN,
    }
}

/// A token bucket. It stores the time at which it is full again (generic cell rate algorithm, ITU-T I.371).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) struct Bucket {
    full_at: Timestamp,
}

impl Bucket {
    /// When a token is available and `reserve` tokens remain after it.
    pub(crate) fn ready_at(self, rate: Rate, reserve: u32) -> Timestamp {
        (self.full_at + rate.interval()) - rate.depth(reserve)
    }

    /// True if a token is available and `reserve` tokens remain after it.
    pub(crate) fn has_token(self, rate: Rate, reserve: u32, now: Timestamp) -> bool {
        self.ready_at(rate, reserve) <= now
    }

    pub(crate) fn take(&mut self, rate: Rate, now: Timestamp) {
        self.full_at = self.full_at.max(now) + rate.interval();
    }
}

/// Number of buckets for all senders. Chosen: Linux' neighbor table has the same limit (`gc_thresh3`), and the buckets
/// need only 8 KiB for each interface.
const SOURCES: usize = 1024;

/// One bucket for each sender, in fixed memory. Senders with the same hash share a bucket.
///
/// An attacker could choose a MAC address that shares another sender's bucket. This is no new risk: the attacker could
/// also use the other sender's MAC address.
#[derive(Debug, Clone)]
pub(crate) struct Sources {
    buckets: Vec<Bucket>,
}

impl Sources {
    pub(crate) fn new() -> Self {
        Self { buckets: vec![Bucket::default(); SOURCES] }
    }

    pub(crate) fn bucket_mut(&mut self, sender: MacAddr) -> Option<&mut Bucket> {
        // FNV-1a with 32 bits distributes six bytes evenly.
        let hash =
            sender.0.into_iter().fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
        let place = usize::try_from(hash).ok()?.checked_rem(SOURCES)?;
        self.buckets.get_mut(place)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_bucket_gives_its_burst_and_then_its_rate() {
        let rate = Rate::new(10, 3);
        let mut bucket = Bucket::default();
        let mut taken = Vec::new();
        let start = 5_000;
        for ms in start..start + 1_000 {
            let now = Timestamp::from_millis(ms);
            while bucket.has_token(rate, 0, now) {
                bucket.take(rate, now);
                taken.push(ms - start);
            }
        }
        assert_eq!(taken, [0, 0, 0, 100, 200, 300, 400, 500, 600, 700, 800, 900]);
    }

    #[test]
    fn reserved_tokens_remain() {
        let rate = Rate::new(10, 4);
        let now = Timestamp::from_millis(5_000);
        let mut bucket = Bucket::default();
        let mut taken = 0;
        while bucket.has_token(rate, rate.quarter(), now) {
            bucket.take(rate, now);
            taken += 1;
        }
        assert_eq!(taken, 3);
        assert!(bucket.has_token(rate, 0, now));
    }

    #[test]
    fn senders_use_different_buckets() {
        let mut sources = Sources::new();
        let rate = Rate::new(1, 1);
        let now = Timestamp::from_millis(10_000);
        for last in 0..=255 {
            if let Some(bucket) = sources.bucket_mut(MacAddr([2, 0x42, 0xac, 0x11, 0, last])) {
                bucket.take(rate, now);
            }
        }
        let used = sources.buckets.iter().filter(|bucket| !bucket.has_token(rate, 0, now)).count();
        // 256 random senders use 226 of 1,024 buckets on average.
        assert!(used > 200, "{used} buckets for 256 senders");
    }
}
