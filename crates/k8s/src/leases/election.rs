//! Decides who leads, by one Lease. It is a state machine without clock and network.
//!
//! The rule is the one of client-go. A candidate measures with its own clock how long the Lease has not changed. When
//! this time reaches the lease duration, the candidate takes the Lease. Every write names the version that it replaces,
//! so the API server refuses one of two candidates. The time of a leader starts when it *sends* a renewal that
//! succeeds, so it ends before another candidate can start:
//!
//! ```text
//!   leader   |-- renewal begun --------- renew_deadline --------->| deposed by its own clock
//!            |                                                    |-- request_timeout -->| its last request has ended
//!   others           |-- renewal seen ----------------- lease_duration ------------------------->| may take over
//! ```
//!
//! A candidate that creates the Lease waits before it leads. The Lease may have been deleted while another candidate
//! leads. That candidate detects this at its next renewal.
//!
//! A candidate with outdated objects can do no work, so it does not take the Lease, and after a minute does not renew it.
//!
//! Invariant, searched exhaustively in the tests: when a term begins, no other term is valid, and no request from
//! another term is in flight.

use std::fmt;
use std::time::Duration;

use ironlb_model::{ResourceVersion, Timestamp};

/// A leader with outdated objects stops renewing after this time. Chosen: after a restart of the API server, the watches
/// wait for their back-off and list again, which must not change the leader.
const LONGEST_OUTDATED: Duration = Duration::from_mins(1);

/// The time limits of an election.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timing {
    /// How long a Lease belongs to its holder after its last change.
    pub lease_duration: Duration,
    /// How long a leader leads after it sent its last successful renewal.
    pub renew_deadline: Duration,
    pub retry_period: Duration,
    /// The time limit of a request, also of the writes of a leader.
    pub request_timeout: Duration,
}

impl Default for Timing {
    /// The values of client-go (15 s, 10 s, 2 s), and a time limit for requests that fits between them.
    fn default() -> Self {
        Self {
            lease_duration: Duration::from_secs(15),
            renew_deadline: Duration::from_secs(10),
            retry_period: Duration::from_secs(2),
            request_timeout: crate::client::REQUEST_TIMEOUT,
        }
    }
}

/// Time limits that would allow two leaders.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum TimingError {
    /// The last request of an old leader could still be in flight when the next leader starts.
    #[error(
        "renew deadline {renew_deadline:?} plus request timeout {request_timeout:?} must be less than the lease \
         duration {lease_duration:?}"
    )]
    Overlap { renew_deadline: Duration, request_timeout: Duration, lease_duration: Duration },
    /// There is no time for a second renewal before the deadline.
    #[error("retry period {retry_period:?} must be positive and less than half the renew deadline {renew_deadline:?}")]
    Retry { retry_period: Duration, renew_deadline: Duration },
}

impl Timing {
    /// Returns an error if two candidates could lead at the same time.
    pub fn check(self) -> Result<Self, TimingError> {
        let Self { lease_duration, renew_deadline, retry_period, request_timeout } = self;
        if renew_deadline + request_timeout >= lease_duration {
            return Err(TimingError::Overlap { renew_deadline, request_timeout, lease_duration });
        }
        if retry_period.is_zero() || retry_period * 2 >= renew_deadline {
            return Err(TimingError::Retry { retry_period, renew_deadline });
        }
        Ok(self)
    }
}

/// One period of leadership.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LeaseTerm {
    /// `leaseTransitions`: grows with each new holder.
    pub token: i32,
    /// The end of the term, if the Lease is not renewed.
    pub valid_until: Timestamp,
}

impl LeaseTerm {
    /// True if the term is valid. Checked before every write, because the process may have been stopped for some time.
    #[must_use]
    pub fn is_valid(self, now: Timestamp) -> bool {
        now < self.valid_until
    }
}

/// The fields of a Lease that the [`Election`] reads.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Record {
    /// `holderIdentity`. `None` if it is empty: the holder released the Lease.
    pub holder: Option<String>,
    pub duration: Duration,
    /// `renewTime` in microseconds on the clock of the holder. Only compared with its earlier value.
    pub renewed: Option<i64>,
    pub transitions: i32,
}

/// A write to the Lease. `renewTime` is the time of the request.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct LeaseUpdate {
    /// The version that the write replaces. `None` creates the Lease.
    pub expected: Option<ResourceVersion>,
    /// `holderIdentity`. `None` releases the Lease.
    pub holder: Option<String>,
    pub transitions: i32,
    /// True if the Lease gets a new holder. `acquireTime` is then the time of the request.
    pub is_taken: bool,
}

/// What the caller of [`Election::next`] must do, because the election itself sends no request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Next {
    /// Read the Lease, then call [`Election::on_read`].
    Read,
    /// Write the Lease, then call [`Election::on_written`].
    Write(LeaseUpdate),
    /// Call again at this time.
    Wait(Timestamp),
    /// The election is over: this candidate does not hold the Lease.
    Done,
}

/// Why a request for the Lease failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Failure {
    /// Another candidate wrote the Lease, or the Lease is gone. Nothing was written.
    Conflict,
    /// No answer, or an unclear one. The write may have happened, or may still happen.
    Unknown,
}

/// One candidate.
///
/// [`Election::next`] returns the next request. The caller makes one request at a time, and reports its result with
/// exactly one `on_` method. `now` never goes backwards.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Election {
    identity: String,
    lease_duration: Duration,
    renew_deadline: Duration,
    retry_period: Duration,
    /// The Lease as last read or written, and when this state was first seen.
    seen: Option<(Record, Timestamp)>,
    version: Option<ResourceVersion>,
    /// True if `seen` and `version` are current, as far as this candidate knows.
    is_known: bool,
    term: Option<(i32, Timestamp)>,
    /// A candidate that created the Lease does not lead before this time.
    leads_from: Timestamp,
    /// How long the creator of the Lease waits. An earlier leader needs this time to detect that the Lease was deleted.
    creation_wait: Duration,
    /// When the current request was sent.
    begun: Timestamp,
    next_at: Timestamp,
    /// Since when the objects have been out of date, or the last failed request if that is later. `None` while they are current.
    outdated_since: Option<Timestamp>,
    stopping: bool,
    done: bool,
}

impl Election {
    /// A new candidate. No other process may ever have the same identity.
    #[must_use]
    pub fn new(identity: String, timing: Timing) -> Self {
        Self {
            identity,
            lease_duration: timing.lease_duration,
            renew_deadline: timing.renew_deadline,
            retry_period: timing.retry_period,
            seen: None,
            version: None,
            is_known: false,
            term: None,
            leads_from: Timestamp::ZERO,
            creation_wait: timing.retry_period + timing.request_timeout,
            begun: Timestamp::ZERO,
            next_at: Timestamp::ZERO,
            outdated_since: None,
            stopping: false,
            done: false,
        }
    }

    /// The current term, if this candidate leads.
    #[must_use]
    pub fn term(&self, now: Timestamp) -> Option<LeaseTerm> {
        let (token, valid_until) = self.term?;
        Some(LeaseTerm { token, valid_until }).filter(|term| self.leads_from <= now && term.is_valid(now))
    }

    /// The holder of the Lease, as last seen.
    #[must_use]
    pub fn holder(&self) -> Option<&str> {
        self.seen.as_ref()?.0.holder.as_deref()
    }

    /// Reads the Lease earlier, because it may have changed. A wrong or a missing hint does no harm. Hints cause at
    /// most ten reads in a retry period.
    pub fn hint(&mut self, now: Timestamp) {
        if !self.holds_lease() && !self.stopping {
            self.next_at = self.next_at.min(now.max(self.begun + self.retry_period / 10));
        }
    }

    /// Says whether the objects of this process are current. Call it before each [`Election::next`].
    pub fn note_objects(&mut self, now: Timestamp, are_current: bool) {
        self.outdated_since = if are_current { None } else { self.outdated_since.or(Some(now)) };
    }

    /// True if this candidate leaves the Lease to others, because its objects are out of date.
    #[must_use]
    pub fn abstains(&self, now: Timestamp) -> bool {
        self.outdated_since.is_some_and(|since| !self.holds_lease() || now >= since + LONGEST_OUTDATED)
    }

    /// Begins the next request, or says how long to wait for it.
    pub fn next(&mut self, now: Timestamp) -> Next {
        if self.done {
            return Next::Done;
        }
        if now < self.next_at {
            // The caller publishes the term at the time when leading starts.
            if self.term.is_some() && now < self.leads_from {
                return Next::Wait(self.leads_from.min(self.next_at));
            }
            return Next::Wait(self.next_at);
        }

        self.begun = now;
        if !self.is_known {
            return Next::Read;
        }

        if self.stopping {
            if self.holds_lease() {
                let release = self.update(None);
                return Next::Write(release);
            }
            self.done = true;
            return Next::Done;
        }

        if self.holds_lease() || self.is_free(now) {
            if self.abstains(now) {
                // This wait sends no request. It is short, because a new controller needs only moments for its lists.
                self.next_at = now + self.retry_period / 10;
                return Next::Wait(self.next_at);
            }
            if self.seen.is_none() {
                // This write creates the Lease. The wait starts now, because the write may succeed without an answer.
                self.leads_from = now + self.creation_wait;
            }
            return Next::Write(self.update(Some(self.identity.clone())));
        }

        self.schedule_read(now)
    }

    /// Another candidate holds the Lease. Reads it again after the retry period, or when it expires if that is earlier.
    fn schedule_read(&mut self, now: Timestamp) -> Next {
        self.is_known = false;
        self.next_at = now + self.retry_period;
        if let Some(expiry) = self.expiry() {
            self.next_at = self.next_at.min(expiry.max(now));
        }
        if self.next_at <= now { Next::Read } else { Next::Wait(self.next_at) }
    }

    pub fn on_read(&mut self, now: Timestamp, found: Option<(Record, ResourceVersion)>) {
        self.is_known = true;
        let (record, version) = found.unzip();
        self.version = version;
        if record.as_ref().and_then(|record| record.holder.as_deref()) != Some(self.identity.as_str()) {
            // This candidate does not hold the Lease, so its term is over.
            self.term = None;
        }

        self.seen = match (record, self.seen.take()) {
            (Some(record), Some((before, since))) if record == before => Some((before, since)),
            // Time counts from the answer, not from the request, so the wait can only be longer.
            (Some(record), _) => Some((record, now)),
            // The Lease was deleted while another candidate held it. That candidate leads until it detects this, so its
            // time continues.
            (None, Some((before, since))) if before.holder.as_deref().is_some_and(|holder| holder != self.identity) => {
                Some((before, since))
            }
            (None, _) => None,
        };
    }

    pub fn on_read_failed(&mut self, now: Timestamp) {
        self.note_failure(now);
        self.next_at = now + self.retry_period;
    }

    /// The write of [`Next::Write`] succeeded, with this `renewTime`.
    pub fn on_written(&mut self, now: Timestamp, update: &LeaseUpdate, renewed: i64, version: ResourceVersion) {
        let record = Record {
            holder: update.holder.clone(),
            duration: self.lease_duration,
            renewed: Some(renewed),
            transitions: update.transitions,
        };
        self.seen = Some((record, now));
        self.version = Some(version);
        self.is_known = true;

        if self.stopping {
            // If this write took the Lease, the next one releases it.
            self.done = update.holder.is_none();
            return;
        }

        // The term counts from the request, because other candidates see the write later.
        self.term = Some((update.transitions, self.begun + self.renew_deadline));
        self.next_at = self.begun + self.retry_period;
    }

    /// The write of [`Next::Write`] failed, or its result is unknown.
    pub fn on_write_failed(&mut self, now: Timestamp, failure: Failure) {
        self.note_failure(now);
        self.is_known = false;
        self.next_at = match failure {
            // Read the Lease at once to see the new holder.
            Failure::Conflict => now,
            Failure::Unknown => now + self.retry_period,
        };
    }

    /// The API server itself may be down. Then no other candidate has better objects, so the minute begins again.
    fn note_failure(&mut self, now: Timestamp) {
        self.outdated_since = self.outdated_since.and(Some(now));
    }

    /// Ends the candidacy and the term. The next write releases the Lease, if this candidate holds it.
    pub fn stop(&mut self) {
        self.stopping = true;
        self.term = None;
        self.next_at = Timestamp::ZERO;
    }

    fn holds_lease(&self) -> bool {
        self.holder() == Some(self.identity.as_str())
    }

    fn is_free(&self, now: Timestamp) -> bool {
        match &self.seen {
            None => true,
            Some((record, _)) if record.holder.is_none() => true,
            Some(_) => self.expiry().is_some_and(|expiry| expiry <= now),
        }
    }

    /// When the Lease expires. The longer of its duration and ours applies, because another version of ironlb may use
    /// another duration.
    fn expiry(&self) -> Option<Timestamp> {
        let (record, since) = self.seen.as_ref()?;
        Some(*since + record.duration.max(self.lease_duration))
    }

    fn update(&self, holder: Option<String>) -> LeaseUpdate {
        let transitions = match &self.seen {
            None => 0,
            Some((record, _)) if self.holds_lease() => record.transitions,
            Some((record, _)) => record.transitions.saturating_add(1),
        };
        let is_taken = holder.is_some() && !self.holds_lease();
        LeaseUpdate { expected: self.version, is_taken, holder, transitions }
    }
}

impl fmt::Display for LeaseTerm {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} until {}", self.token, self.valid_until)
    }
}

#[cfg(test)]
mod tests;
