//! When this node writes its Speaker object: at once after a change, but at most once in two seconds. Pure.

use std::time::Duration;

use ironlb_model::Timestamp;

/// The shortest time between two writes. Chosen, because 100 speakers then write at most 50 times a second.
const INTERVAL: Duration = Duration::from_secs(2);

/// The last written content, and when the next write may begin.
#[derive(Debug)]
pub(crate) struct ReportPace<T> {
    written: Option<T>,
    is_writing: bool,
    not_before: Timestamp,
}

impl<T> Default for ReportPace<T> {
    fn default() -> Self {
        Self { written: None, is_writing: false, not_before: Timestamp::ZERO }
    }
}

impl<T: PartialEq> ReportPace<T> {
    /// When to write this content. `None` if it is written already, or another write has not ended. `is_stored` is false if a user has deleted
    /// the object. Other speakers need it to recognise this one.
    pub(crate) fn due(&self, content: &T, is_stored: bool, now: Timestamp) -> Option<Timestamp> {
        let is_right = is_stored && self.written.as_ref() == Some(content);
        (!is_right && !self.is_writing).then(|| self.not_before.max(now))
    }

    /// No write begins before this time.
    pub(crate) fn not_before(&self) -> Timestamp {
        self.not_before
    }

    /// A write begins.
    pub(crate) fn begin(&mut self, now: Timestamp) {
        (self.is_writing, self.not_before) = (true, now + INTERVAL);
    }

    /// A write has ended: with this content, or without success. After a failure, the next write waits for the given time.
    pub(crate) fn end(&mut self, outcome: Result<T, Duration>, now: Timestamp) {
        self.is_writing = false;
        match outcome {
            Ok(content) => self.written = Some(content),
            Err(wait) => self.not_before = self.not_before.max(now + wait),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_millis(seconds * 1000)
    }

    #[test]
    fn changes_are_written_at_most_once_in_two_seconds() {
        let mut pace = ReportPace::default();
        assert_eq!(pace.due(&1, false, at(10)), Some(at(10)));
        pace.begin(at(10));
        assert_eq!(pace.due(&2, false, at(10)), None, "the first write has not ended");
        pace.end(Ok(1), at(11));
        assert_eq!(pace.due(&1, true, at(11)), None);
        assert_eq!(pace.due(&2, true, at(11)), Some(at(12)));
        assert_eq!(pace.due(&1, false, at(20)), Some(at(20)), "the object was deleted");
    }

    #[test]
    fn a_failed_write_is_repeated_later() {
        let mut pace = ReportPace::default();
        pace.begin(at(10));
        pace.end(Err(Duration::from_secs(10)), at(11));
        assert_eq!(pace.due(&1, false, at(12)), Some(at(21)));
    }
}
