//! Whether the objects of a process are current. Pure.
//!
//! An open watch proves little. The API server may hang, or have lost etcd, or have an etcd that was restored from a
//! backup. So the objects are current only if each watch is open and the API server also answers a small consistent
//! read (`contact.rs`).

use std::time::Duration;

use ironlb_model::{ResourceVersion, Timestamp};

use crate::client::REQUEST_TIMEOUT;

/// Objects count as current for this time after the last contact. Chosen: one pause between two reads, and the time
/// limit of a read.
pub(crate) const CURRENT_FOR: Duration = Duration::from_secs(10);

/// The state of one watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Freshness {
    /// The last contact. `None` while the watch works.
    lost_at: Option<Timestamp>,
    needs_list: bool,
    listed_at: Timestamp,
    /// The arrival of the last change.
    pub(crate) event_at: Timestamp,
}

impl Freshness {
    pub(crate) fn new(now: Timestamp) -> Self {
        Self { lost_at: Some(now), needs_list: true, listed_at: Timestamp::ZERO, event_at: Timestamp::ZERO }
    }

    /// A list is complete.
    pub(crate) fn record_list(&mut self, now: Timestamp) {
        *self = Self { lost_at: None, needs_list: false, listed_at: now, ..*self };
    }

    /// The watch no longer follows changes. A silent connection is noticed up to [`REQUEST_TIMEOUT`] late.
    pub(crate) fn record_interruption(&mut self, now: Timestamp) {
        self.lost_at.get_or_insert(Timestamp::ZERO + now.since(Timestamp::ZERO + REQUEST_TIMEOUT));
    }

    /// The API server has accepted a watch. False if a list must come first: etcd may have been restored during a long
    /// interruption, and may have passed the version of the watch again.
    pub(crate) fn try_resume(&mut self, now: Timestamp) -> bool {
        self.needs_list = self.out_of_date_since(now).is_some();
        if !self.needs_list {
            self.lost_at = None;
        }
        !self.needs_list
    }

    pub(crate) fn doubt(&mut self, Doubt { since, until }: Doubt) {
        if self.listed_at <= until {
            self.needs_list = true;
            self.lost_at = Some(self.lost_at.map_or(since, |at| at.min(since)));
        }
    }

    pub(crate) fn needs_list(&self) -> bool {
        self.needs_list
    }

    pub(crate) fn out_of_date_since(&self, now: Timestamp) -> Option<Timestamp> {
        self.lost_at.filter(|at| self.needs_list || now.since(*at) > CURRENT_FOR)
    }
}

/// The last contact of objects that are out of date. That date is some seconds early, so a change that has arrived just
/// after it corrects it. A later change shows only that one watch still works.
pub(crate) fn last_contact(out_of_date_since: Timestamp, event_at: Timestamp) -> Timestamp {
    event_at.clamp(out_of_date_since, out_of_date_since + CURRENT_FOR)
}

/// A time in which the watches may have missed changes. Only a later list ends the doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Doubt {
    /// The objects count as out of date from this time on.
    since: Timestamp,
    /// A list must be newer than this.
    until: Timestamp,
}

/// The results of the consistent reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Reads {
    answered_at: Timestamp,
    failed_at: Timestamp,
    revision: ResourceVersion,
    /// How often the revision of etcd went back.
    pub(crate) restores: u64,
}

impl Reads {
    pub(crate) fn new(now: Timestamp) -> Self {
        Self { answered_at: now, failed_at: now, revision: ResourceVersion(0), restores: 0 }
    }

    pub(crate) fn record_failure(&mut self, now: Timestamp) {
        self.failed_at = now;
    }

    /// The API server has answered. A refusal has no revision.
    pub(crate) fn record_answer(&mut self, revision: Option<ResourceVersion>, now: Timestamp) -> Option<Doubt> {
        let since = self.answered_at;
        let doubt = if revision.is_some_and(|revision| revision < self.revision) {
            // etcd was restored at some time since the last answer, so even the latest list may be from before that.
            self.restores += 1;
            Some(Doubt { since, until: now })
        } else if self.out_of_date_since(now).is_some() {
            // The outage ended after the last failure, so a list since then is good, and needs no repetition.
            Some(Doubt { since, until: self.failed_at.max(since) })
        } else {
            None
        };

        self.answered_at = now;
        self.revision = revision.unwrap_or(self.revision);
        doubt
    }

    pub(crate) fn out_of_date_since(&self, now: Timestamp) -> Option<Timestamp> {
        (now.since(self.answered_at) > CURRENT_FOR).then_some(self.answered_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Timestamp {
        Timestamp::from_millis(seconds * 1000)
    }

    fn listed(seconds: u64) -> Freshness {
        let mut watch = Freshness::new(at(1));
        assert_eq!(watch.out_of_date_since(at(1)), Some(at(1)), "before the first list");
        watch.record_list(at(seconds));
        watch
    }

    #[test]
    fn only_a_long_interruption_needs_a_list() {
        let mut watch = listed(2);
        watch.record_interruption(at(100));
        assert!(watch.try_resume(at(105)) && watch.out_of_date_since(at(199)).is_none());
        watch.record_interruption(at(200));
        watch.record_interruption(at(204));
        assert_eq!([205, 207].map(|now| watch.out_of_date_since(at(now))), [None, Some(at(196))]);
        assert!(!watch.try_resume(at(207)));
        assert_eq!(watch.out_of_date_since(at(208)), Some(at(196)), "until the list is complete");
        watch.record_list(at(300));
        assert!(watch.try_resume(at(300)), "a slow list needs no second one");
    }

    #[test]
    fn no_interruption_makes_the_objects_out_of_date_between_two_calm_checks() {
        let mut watch = listed(2);
        watch.record_interruption(at(100));
        assert_eq!(watch.out_of_date_since(at(100) + crate::watch::contact::CALM_INTERVAL), None);
    }

    #[test]
    fn watches_list_once_after_the_api_server_was_silent() {
        let mut reads = Reads::new(at(100));
        reads.record_failure(at(105));
        assert_eq!(reads.record_answer(None, at(106)), None, "one failed read");
        reads.record_failure(at(130));
        assert_eq!(reads.out_of_date_since(at(130)), Some(at(106)));
        let doubt = reads.record_answer(Some(ResourceVersion(7)), at(135)).unwrap();
        for (listed_at, since) in [(2, Some(at(106))), (132, None)] {
            let mut watch = listed(listed_at);
            watch.doubt(doubt);
            assert_eq!(watch.out_of_date_since(at(135)), since);
            assert_eq!(watch.needs_list(), since.is_some());
        }
    }

    #[test]
    fn only_a_change_just_after_the_last_read_is_a_later_contact() {
        assert_eq!([50, 104, 500].map(|event| last_contact(at(100), at(event))), [100, 104, 110].map(at));
    }

    #[test]
    fn lower_revision_makes_the_objects_out_of_date_at_once() {
        let (mut reads, mut watch) = (Reads::new(at(100)), listed(102));
        assert_eq!(reads.record_answer(Some(ResourceVersion(900)), at(100)), None);
        assert_eq!(reads.record_answer(None, at(101)), None);
        watch.doubt(reads.record_answer(Some(ResourceVersion(300)), at(105)).unwrap());
        assert_eq!(watch.out_of_date_since(at(105)), Some(at(101)));
        assert_eq!(reads.restores, 1);
        assert_eq!(reads.record_answer(Some(ResourceVersion(300)), at(110)), None);
    }
}
