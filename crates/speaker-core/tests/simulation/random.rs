//! Numbers that look random and repeat with their seed.

use ironlb_model::SplitMix64;

#[derive(Debug, Clone)]
pub(crate) struct Random(pub(crate) SplitMix64);

impl Random {
    /// From `low` to `high`, both included.
    pub(crate) fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.0.next_u64() % (high - low + 1)
    }

    pub(crate) fn one_of<T: Clone>(&mut self, all: &[T]) -> T {
        all[usize::try_from(self.between(1, all.len() as u64) - 1).unwrap()].clone()
    }

    /// True in `n` of a thousand calls. Draws no number for zero.
    pub(crate) fn of_thousand(&mut self, n: u64) -> bool {
        n > 0 && self.between(1, 1000) <= n
    }

    /// A generator of its own. However many numbers it gives, this one goes on in the same way.
    pub(crate) fn fork(&mut self) -> Self {
        Self(SplitMix64::new(self.0.next_u64()))
    }

    /// Yes once in `n`.
    pub(crate) fn one_in(&mut self, n: u64) -> bool {
        self.0.next_u64().is_multiple_of(n)
    }
}
