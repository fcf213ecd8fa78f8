//! A problem of this node that the Speaker shows as a condition.

use ironlb_host::clock;
use ironlb_model::WallTime;

/// The cause while the problem lasts, and the time at which the problem was discovered.
///
/// The time is the condition's `lastTransitionTime`, so it stays if only the cause changes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Warning<T>(Option<(T, WallTime)>);

impl<T> Default for Warning<T> {
    fn default() -> Self {
        Self(None)
    }
}

impl<T: PartialEq> Warning<T> {
    /// Takes the result of a check. Returns true if the warning has changed.
    pub(crate) fn set(&mut self, found: Option<T>) -> bool {
        if self.cause() == found.as_ref() {
            return false;
        }
        let since = self.get().map_or_else(clock::wall_time, |(_, since)| *since);
        self.0 = found.map(|cause| (cause, since));
        true
    }

    pub(crate) fn get(&self) -> Option<&(T, WallTime)> {
        self.0.as_ref()
    }

    pub(crate) fn cause(&self) -> Option<&T> {
        self.get().map(|(cause, _)| cause)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_stays_until_the_problem_ends() {
        let mut warning = Warning(Some(("a", WallTime(1))));

        assert!(!warning.set(Some("a")));
        assert!(warning.set(Some("b")));
        assert_eq!(warning.get(), Some(&("b", WallTime(1))));

        assert!(warning.set(None));
        assert!(warning.set(Some("b")));
        assert_ne!(warning.get(), Some(&("b", WallTime(1))));
    }
}
