//! When this node writes its Speaker object: at once after a change, but at most once in two seconds. Also when it corrects the write of
//! another program. Pure.

use std::time::Duration;

use ironlb_k8s::NodeStatus;
use ironlb_model::Timestamp;

/// The shortest time between two writes. Chosen, because 100 speakers then write at most 50 times a second.
const INTERVAL: Duration = Duration::from_secs(2);

/// A correction waits for this time after the speaker's own last write. Chosen: longer than a watch needs to show that write. And two
/// speakers of one node without the node lock both write for about 10 s, so they do not answer each other's writes.
const CORRECT_AFTER: Duration = Duration::from_secs(10);

/// A successful write of the Speaker object, or of this node's key in a BGP object.
#[derive(Debug)]
pub(crate) struct Sent {
    /// `None`: the key was removed.
    pub(crate) status: Option<NodeStatus>,
    pub(crate) at: Timestamp,
}

impl Sent {
    /// When to write again, because the API server has another status. `None` if it has the one that was sent.
    ///
    /// Only the content counts. Whoever has the node's token can forge the field manager and the incarnation.
    pub(crate) fn correct_at(&self, stored: Option<&NodeStatus>) -> Option<Timestamp> {
        (stored != self.status.as_ref()).then(|| self.at + CORRECT_AFTER)
    }
}

/// The last written content, and when the next write may begin.
#[derive(Debug)]
pub(crate) struct ReportPace<T> {
    written: Option<(T, Sent)>,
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
    /// the object. Other speakers need it to recognise this one. `correct_at` says when the last write must be repeated.
    pub(crate) fn due(
        &self,
        content: &T,
        is_stored: bool,
        correct_at: impl Fn(&Sent) -> Option<Timestamp>,
        now: Timestamp,
    ) -> Option<Timestamp> {
        let due = match &self.written {
            Some((written, sent)) if is_stored && written == content => correct_at(sent)?,
            _ => now,
        };
        (!self.is_writing).then(|| due.max(self.not_before).max(now))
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
    pub(crate) fn end(&mut self, outcome: Result<(T, NodeStatus), Duration>, now: Timestamp) {
        self.is_writing = false;
        match outcome {
            Ok((content, status)) => self.written = Some((content, Sent { status: Some(status), at: now })),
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

    fn status(incarnation: &str) -> NodeStatus {
        NodeStatus::Speaker(Box::new(ironlb_api::SpeakerStatus {
            incarnation: Some(incarnation.to_owned()),
            ..Default::default()
        }))
    }

    #[test]
    fn foreign_write_is_corrected() {
        let mut pace = ReportPace::default();
        pace.end(Ok((1, status("own"))), at(10));
        let due =
            |stored: Option<NodeStatus>, now| pace.due(&1, true, |sent| sent.correct_at(stored.as_ref()), at(now));
        assert_eq!(due(Some(status("own")), 100), None);
        assert_eq!(due(Some(status("forged")), 100), Some(at(100)));
        assert_eq!(due(None, 100), Some(at(100)), "the status was removed");
        assert_eq!(due(Some(status("forged")), 11), Some(at(20)), "the watch may not show the last write yet");
    }

    /// Without the node lock, both speakers correct until the old one is stopped.
    #[test]
    fn two_speakers_of_one_node_do_not_answer_each_other() {
        let (mut old, mut new) = (ReportPace::default(), ReportPace::default());
        old.end(Ok((1, status("old"))), at(0));
        let (mut stored, mut writers) = (status("old"), Vec::new());
        for now in 100..200 {
            for (name, pace, until) in [("new", &mut new, 200), ("old", &mut old, 110)] {
                if now < until && pace.due(&1, true, |sent| sent.correct_at(Some(&stored)), at(now)) == Some(at(now)) {
                    pace.begin(at(now));
                    pace.end(Ok((1, status(name))), at(now));
                    stored = status(name);
                    writers.push(name);
                }
            }
        }
        assert_eq!(writers, ["new", "old", "new"]);
    }

    #[test]
    fn changes_are_written_at_most_once_in_two_seconds() {
        let mut pace = ReportPace::default();
        assert_eq!(pace.due(&1, false, |_| None, at(10)), Some(at(10)));
        pace.begin(at(10));
        assert_eq!(pace.due(&2, false, |_| None, at(10)), None, "the first write has not ended");
        pace.end(Ok((1, status("a"))), at(11));
        assert_eq!(pace.due(&1, true, |_| None, at(11)), None);
        assert_eq!(pace.due(&2, true, |_| None, at(11)), Some(at(12)));
        assert_eq!(pace.due(&1, false, |_| None, at(20)), Some(at(20)), "the object was deleted");
    }

    #[test]
    fn a_failed_write_is_repeated_later() {
        let mut pace = ReportPace::default();
        pace.begin(at(10));
        pace.end(Err(Duration::from_secs(10)), at(11));
        assert_eq!(pace.due(&1, false, |_| None, at(12)), Some(at(21)));
    }
}
