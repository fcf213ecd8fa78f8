//! The loop around [`Election`], and the term that the controller checks before every write.
//!
//! A watch of the Lease makes a candidate read it as soon as it changes. The watch is only a hint: without it, the
//! candidate reads the Lease in every retry period.

use std::time::Duration;

use futures::StreamExt;
use ironlb_host::clock;
use ironlb_model::Timestamp;
use k8s_openapi::api::coordination::v1::{Lease, LeaseSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{MicroTime, ObjectMeta};
use kube::api::{PostParams, WatchParams};
use kube::{Api, Client};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use crate::client::with_causes;
use crate::leases::election::{Election, Failure, LeaseTerm, LeaseUpdate, Next, Record, Timing};
use crate::sync::send_if_changed;
use crate::write::CONTROLLER_MANAGER;
use crate::write::outcome::{Outcome, described, outcome_of};

/// The Lease, and the identity of this candidate.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Candidacy {
    pub namespace: String,
    pub lease: String,
    /// Names this process. No other process may ever have the same identity.
    pub identity: String,
    /// Checked by [`Timing::check`].
    pub timing: Timing,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct State {
    term: Option<LeaseTerm>,
    /// True if the Lease was free when this candidate took it. Then no request of another leader is in flight.
    was_free: bool,
}

/// Reports when this process leads.
#[derive(Debug, Clone)]
pub struct Leadership {
    state: watch::Receiver<State>,
    last_token: Option<i32>,
}

/// One period of leadership. It ends when the Lease is not renewed in time, or when the next period begins.
#[derive(Debug, Clone)]
pub struct Term {
    token: i32,
    /// True if no request of an earlier term is in flight. The earlier leader released the Lease after its last answer,
    /// or there was no Lease. False if this process itself led before and its time ran out.
    pub was_free: bool,
    state: watch::Receiver<State>,
}

impl Leadership {
    /// Starts the election as a task. After `resign` is cancelled, the task releases the Lease and ends. The caller
    /// cancels `resign` only after the last answer to a leader's request. `is_current` says whether the objects of this
    /// process are up to date.
    #[must_use]
    pub fn start(
        client: Client,
        candidacy: Candidacy,
        is_current: impl Fn() -> bool + Send + 'static,
        resign: CancellationToken,
        tasks: &mut JoinSet<&'static str>,
    ) -> Self {
        let (publish, state) = watch::channel(State::default());
        tasks.spawn(async move {
            let changed = Notify::new();
            let candidate = Candidate::new(client, candidacy, publish);
            let watched = watch_lease(candidate.api.clone(), candidate.candidacy.clone(), &changed);
            tokio::select! {
                () = candidate.run(is_current, resign, &changed) => "leadership",
                never = watched => never,
            }
        });
        Self { state, last_token: None }
    }

    /// True if this process leads now.
    pub(crate) fn leads(&self, now: Timestamp) -> bool {
        self.state.borrow().term.is_some_and(|term| term.is_valid(now))
    }

    /// Waits until this process leads. Cancel-safe.
    pub async fn gained(&mut self) -> Option<Term> {
        let state =
            *self.state.wait_for(|state| state.term.is_some_and(|term| term.is_valid(clock::now()))).await.ok()?;
        let token = state.term?.token;
        let was_free = state.was_free && self.last_token != Some(token);
        self.last_token = Some(token);
        Some(Term { token, was_free, state: self.state.clone() })
    }
}

impl Term {
    /// True if the term is valid. Checked before every write, because the process may have been stopped for some time.
    #[must_use]
    pub fn is_valid(&self, now: Timestamp) -> bool {
        self.current().is_some_and(|term| term.is_valid(now))
    }

    fn current(&self) -> Option<LeaseTerm> {
        self.state.borrow().term.filter(|term| term.token == self.token)
    }

    /// Waits for the end of the term. Cancel-safe.
    pub async fn ended(&mut self) {
        while let Some(term) = self.current() {
            let left = term.valid_until.since(clock::now());
            if left.is_zero() {
                return;
            }
            tokio::select! {
                // The term was renewed or lost. After the election task has ended, only time ends the term.
                changed = self.state.changed() => if changed.is_err() { tokio::time::sleep(left).await },
                () = tokio::time::sleep(left) => (),
            }
        }
    }
}

/// Watches the Lease and reports each change. A broken watch costs one retry period. `kube_runtime::watcher` would list
/// the Lease first, which a hint does not need.
async fn watch_lease(api: Api<Lease>, candidacy: Candidacy, changed: &Notify) -> ! {
    let selector = format!("metadata.name={}", candidacy.lease);
    let params = WatchParams::default().fields(&selector).timeout(WATCH_SECONDS);
    loop {
        // Starts at any version, because an old first event does no harm.
        if let Ok(events) = api.watch(&params, "0").await {
            let mut events = std::pin::pin!(events);
            while let Some(Ok(_)) = events.next().await {
                changed.notify_one();
            }
        }
        tokio::time::sleep(candidacy.timing.retry_period).await;
    }
}

/// The length of one watch. Chosen: kube accepts less than 295 s, and opening a watch costs little.
const WATCH_SECONDS: u32 = 240;

/// A write that works shows that reads work too, but an API server with a full etcd still answers reads.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Request {
    Read,
    Write,
}

struct Candidate {
    api: Api<Lease>,
    candidacy: Candidacy,
    election: Election,
    publish: watch::Sender<State>,
    was_free: bool,
    acquired: Option<jiff::Timestamp>,
    /// The kind of request that has failed since the last recovery.
    failing: Option<Request>,
    /// True if the log has said that this leader stops renewing.
    has_given_up: bool,
    /// The holder that was logged last.
    logged_holder: Option<String>,
}

impl Candidate {
    fn new(client: Client, candidacy: Candidacy, publish: watch::Sender<State>) -> Self {
        let api = Api::namespaced(client, &candidacy.namespace);
        let election = Election::new(candidacy.identity.clone(), candidacy.timing);
        Self {
            api,
            candidacy,
            election,
            publish,
            was_free: false,
            acquired: None,
            failing: None,
            has_given_up: false,
            logged_holder: None,
        }
    }

    async fn run(mut self, is_current: impl Fn() -> bool, resign: CancellationToken, changed: &Notify) {
        let release_timeout = self.candidacy.timing.request_timeout * 2;
        // `None` until this candidate resigns.
        let mut release_deadline = None;
        loop {
            if resign.is_cancelled() && release_deadline.is_none() {
                release_deadline = Some(clock::now() + release_timeout);
                self.election.stop();
                self.publish_state();
            }
            if release_deadline.is_some_and(|deadline| deadline <= clock::now()) {
                warn!("cannot release the Lease; other controllers must wait until it expires");
                return;
            }

            self.election.note_objects(clock::now(), is_current());
            self.log_abstention();
            match self.election.next(clock::now()) {
                Next::Done => return,
                Next::Read => self.read().await,
                Next::Write(update) => self.write(update).await,
                Next::Wait(at) => {
                    // Jitter would extend the time without a leader. If two candidates write at once, the API server
                    // accepts only one.
                    tokio::select! {
                        () = tokio::time::sleep(at.since(clock::now())) => (),
                        () = changed.notified() => self.election.hint(clock::now()),
                        () = resign.cancelled(), if release_deadline.is_none() => (),
                    }
                }
            }
            self.publish_state();
        }
    }

    fn publish_state(&mut self) {
        self.log_new_holder();
        let state = State { term: self.election.term(clock::now()), was_free: self.was_free };
        send_if_changed(&self.publish, state);
    }

    fn log_abstention(&mut self) {
        let gives_up = self.election.holder() == Some(&self.candidacy.identity) && self.election.abstains(clock::now());
        if gives_up && !self.has_given_up {
            warn!(
                "the cached objects have been out of date for a minute; not renewing the Lease, so that another replica can lead"
            );
        }
        self.has_given_up = gives_up;
    }

    fn log_new_holder(&mut self) {
        let holder = self.election.holder();
        if holder == self.logged_holder.as_deref() {
            return;
        }
        self.logged_holder = holder.map(str::to_owned);

        let lease = &self.candidacy.lease;
        match holder {
            Some(holder) if holder == self.candidacy.identity => info!(lease, "this replica holds the leader's Lease"),
            Some(holder) => {
                info!(lease, holder, "another replica holds the leader's Lease");
                // This replica stops writing, and its next failure must be a warning again.
                self.failing = None;
            }
            None => info!(lease, "the leader's Lease is free"),
        }
    }

    async fn read(&mut self) {
        let limit = self.candidacy.timing.request_timeout;
        match tokio::time::timeout(limit, self.api.get_opt(&self.candidacy.lease)).await {
            Ok(Ok(found)) => {
                self.log_success(Request::Read);
                self.election.on_read(clock::now(), found.map(read_record));
            }
            Ok(Err(error)) => {
                self.log_failure(Request::Read, &with_causes(&error));
                self.election.on_read_failed(clock::now());
            }
            Err(elapsed) => {
                self.log_failure(Request::Read, &elapsed.to_string());
                self.election.on_read_failed(clock::now());
            }
        }
    }

    async fn send_update(&self, update: &LeaseUpdate, renewed: jiff::Timestamp) -> Outcome {
        let lease = self.lease(update, renewed);
        let params = PostParams { field_manager: Some(CONTROLLER_MANAGER.to_owned()), ..PostParams::default() };
        let limit = self.candidacy.timing.request_timeout;
        match update.expected {
            None => outcome_of(limit, None, self.api.create(&params, &lease)).await,
            expected => outcome_of(limit, expected, self.api.replace(&self.candidacy.lease, &params, &lease)).await,
        }
    }

    async fn write(&mut self, update: LeaseUpdate) {
        let was_free = self.election.holder().is_none();
        let renewed = jiff::Timestamp::now();
        if update.is_taken {
            self.acquired = Some(renewed);
        }

        let outcome = self.send_update(&update, renewed).await;
        let now = clock::now();
        match outcome {
            Outcome::Written { version } | Outcome::Unchanged { version } => {
                self.log_success(Request::Write);
                if update.is_taken {
                    self.was_free = was_free;
                }
                self.election.on_written(now, &update, renewed.as_microsecond(), version);
            }
            Outcome::Conflict => self.election.on_write_failed(now, Failure::Conflict),
            // A missing Lease is a conflict when it is replaced. When it is created, its namespace is missing, and the
            // next attempt waits.
            Outcome::Gone if update.expected.is_some() => self.election.on_write_failed(now, Failure::Conflict),
            failed => {
                self.log_failure(Request::Write, &described(&failed));
                self.election.on_write_failed(now, Failure::Unknown);
            }
        }
    }

    /// Logs only the change.
    fn log_success(&mut self, request: Request) {
        if self.failing.take_if(|failing| *failing <= request).is_some() {
            info!(lease = self.candidacy.lease, "the leader's Lease is accessible again");
        }
    }

    /// Logs only the change.
    fn log_failure(&mut self, request: Request, error: &str) {
        if self.failing.is_some() {
            debug!(lease = self.candidacy.lease, error, "still cannot read or write the leader's Lease");
        } else {
            warn!(lease = self.candidacy.lease, error, "cannot read or write the leader's Lease; trying again");
        }
        self.failing = self.failing.max(Some(request));
    }

    fn lease(&self, update: &LeaseUpdate, renewed: jiff::Timestamp) -> Lease {
        Lease {
            metadata: ObjectMeta {
                name: Some(self.candidacy.lease.clone()),
                resource_version: update.expected.map(|version| version.to_string()),
                ..ObjectMeta::default()
            },
            spec: Some(LeaseSpec {
                holder_identity: Some(update.holder.clone().unwrap_or_default()),
                lease_duration_seconds: i32::try_from(self.candidacy.timing.lease_duration.as_secs()).ok(),
                lease_transitions: Some(update.transitions),
                acquire_time: self.acquired.map(MicroTime),
                renew_time: Some(MicroTime(renewed)),
                ..LeaseSpec::default()
            }),
        }
    }
}

fn read_record(lease: Lease) -> (Record, ironlb_model::ResourceVersion) {
    let spec = lease.spec.unwrap_or_default();
    let seconds = spec.lease_duration_seconds.unwrap_or_default();
    let record = Record {
        holder: spec.holder_identity.filter(|holder| !holder.is_empty()),
        duration: Duration::from_secs(u64::try_from(seconds).unwrap_or_default()),
        renewed: spec.renew_time.map(|time| time.0.as_microsecond()),
        transitions: spec.lease_transitions.unwrap_or_default(),
    };
    let version = ironlb_translate::parse_version(lease.metadata.resource_version.as_deref().unwrap_or_default());
    (record, version)
}
