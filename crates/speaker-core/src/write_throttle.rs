//! When a speaker writes an object or a file: at once after a change, but not too often. Also when it corrects the
//! write of another process.

use std::time::Duration;

use ironlb_model::Timestamp;

/// A correction waits for this time after the speaker's own last write. Chosen: longer than a watch needs to show that
/// write. And two speakers of one node without the node lock both write for about 10 s, so they do not answer each
/// other's writes.
const CORRECT_AFTER: Duration = Duration::from_secs(10);

/// The writes of one object or file.
#[derive(Debug, Clone)]
pub struct WriteThrottle<T> {
    interval: Duration,
    delay: Duration,
    /// Since when the content differs from the last write.
    changed_at: Option<Timestamp>,
    /// The content of the last successful write, and the end of that write.
    written: Option<(T, Timestamp)>,
    writing: Option<T>,
    not_before: Timestamp,
    waits_until: Option<Timestamp>,
}

impl<T: PartialEq> WriteThrottle<T> {
    /// Nothing is written yet. `interval`: the shortest time between two writes.
    #[must_use]
    pub fn new(interval: Duration) -> Self {
        Self {
            interval,
            delay: Duration::ZERO,
            changed_at: None,
            written: None,
            writing: None,
            not_before: Timestamp::ZERO,
            waits_until: None,
        }
    }

    /// Waits for this long after a change, so that one write also has the changes that follow from it.
    #[must_use]
    pub fn with_delay(self, delay: Duration) -> Self {
        Self { delay, ..self }
    }

    /// Returns the content if it must be written now. Call [`WriteThrottle::end`] after that write.
    ///
    /// `has_drifted`: the target does not have what the last successful write sent.
    pub fn begin(&mut self, now: Timestamp, content: T, has_drifted: bool) -> Option<&T> {
        self.waits_until = None;
        if self.writing.is_some() {
            return None;
        }

        let due = match &mut self.written {
            Some((written, written_at)) if *written == content => {
                self.changed_at = None;
                if !has_drifted {
                    // Its parts are shared with the next content, so that comparison is fast.
                    *written = content;
                    return None;
                }
                *written_at + CORRECT_AFTER
            }
            _ => *self.changed_at.get_or_insert(now) + self.delay,
        };
        let due = due.max(self.not_before);
        if due > now {
            self.waits_until = Some(due);
            return None;
        }

        self.changed_at = None;
        self.not_before = now + self.interval;
        Some(self.writing.insert(content))
    }

    /// The write has ended. The error is the wait before the next attempt. Call [`WriteThrottle::begin`] again.
    pub fn end(&mut self, now: Timestamp, outcome: Result<(), Duration>) {
        self.written = match (self.writing.take(), outcome) {
            (Some(content), Ok(())) => Some((content, now)),
            // A write without an answer may have had its effect.
            _ => None,
        };
        self.not_before = self.not_before.max(now + outcome.err().unwrap_or_default());
    }

    /// When to call [`WriteThrottle::begin`] again if nothing changes.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        self.waits_until
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const INTERVAL: Duration = Duration::from_secs(2);

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_millis(seconds * 1000)
    }

    #[test]
    fn changes_failures_and_false_content_are_written_in_their_time() {
        struct Step {
            now: u64,
            content: u8,
            has_drifted: bool,
            begins: bool,
            next_call: Option<u64>,
            /// How the running write ends after this step.
            end: Option<Result<(), Duration>>,
        }
        let mut throttle = WriteThrottle::new(INTERVAL);
        let failure = Err(Duration::from_secs(10));
        let steps = [
            Step { now: 10, content: 1, has_drifted: false, begins: true, next_call: None, end: None },
            Step { now: 10, content: 2, has_drifted: false, begins: false, next_call: None, end: Some(Ok(())) },
            Step { now: 11, content: 1, has_drifted: false, begins: false, next_call: None, end: None },
            Step { now: 11, content: 2, has_drifted: false, begins: false, next_call: Some(12), end: None },
            Step { now: 12, content: 2, has_drifted: false, begins: true, next_call: None, end: Some(failure) },
            Step { now: 13, content: 1, has_drifted: false, begins: false, next_call: Some(22), end: None },
            Step { now: 22, content: 1, has_drifted: false, begins: true, next_call: None, end: Some(Ok(())) },
            Step { now: 23, content: 1, has_drifted: true, begins: false, next_call: Some(32), end: None },
            Step { now: 32, content: 1, has_drifted: true, begins: true, next_call: None, end: Some(Ok(())) },
            Step { now: 99, content: 1, has_drifted: false, begins: false, next_call: None, end: None },
        ];

        for Step { now, content, has_drifted, begins, next_call, end } in steps {
            let found = throttle.begin(at(now), content, has_drifted).is_some();

            assert_eq!(found, begins, "{content} after {now} s");
            assert_eq!(throttle.poll_timeout(), next_call.map(at), "{content} after {now} s");

            end.into_iter().for_each(|outcome| throttle.end(at(now), outcome));
        }
    }

    /// Without the node lock, both speakers correct until the old one is stopped.
    #[test]
    fn two_speakers_of_one_node_do_not_answer_each_other() {
        let (mut old, mut new) = (WriteThrottle::new(INTERVAL), WriteThrottle::new(INTERVAL));
        let mut writers = Vec::new();
        for now in 0..200 {
            for (name, throttle, runs) in [("new", &mut new, 100..200), ("old", &mut old, 0..110)] {
                if runs.contains(&now) && throttle.begin(at(now), (), writers.last() != Some(&name)).is_some() {
                    throttle.end(at(now), Ok(()));
                    writers.push(name);
                }
            }
        }
        assert_eq!(writers, ["old", "new", "old", "new"]);
    }
}
