//! The loop of the leader.
//!
//! 1. Wait for a change, for the outcome of a write, or until a round is due.
//! 2. Take a snapshot of the stores. This needs no API call.
//! 3. Decide: [`ironlb_controller_core::step`]. `pace.rs` limits how often.
//! 4. Start the writes, a limited number at the same time. Each write checks first that this replica still leads.
//! 5. List the Services again if the decision needs it.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};

use ironlb_controller_core::{Action, ActionId, Limits, Memory, Planned, Step, history, step};
use ironlb_host::{Backoff, clock};
use ironlb_k8s::client::REQUEST_TIMEOUT;
use ironlb_k8s::{Events, Stores, Term, Throttle, Writer};
use ironlb_model::{Issue, OtherLoadBalancer, Settings, Snapshot, Timestamp, WriteOutcome};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use crate::act::{act, unreadable_event};
use crate::log::log;
use crate::metrics::ControllerMetrics;
use crate::pace::DecisionPace;

/// The number of writes in flight at the same time. More than 8 do not make an API server with two cores faster, but
/// they can help with a larger server. With few writes in flight, one slow answer delays the others.
const WRITES_AT_ONCE: usize = 32;

/// Changes within this time lead to one round. Chosen: a list of 10,000 objects makes a few rounds, and no user notices
/// the delay.
const DEBOUNCE: Duration = Duration::from_millis(5);

/// After the API server could not be reached, writes pause for this time. Chosen: a tenth of the time that a restart of
/// the API server takes.
const PAUSE: Duration = Duration::from_millis(500);

/// The longest pause while the API server answers with 429. After the API server has recovered, the controller starts
/// to write again at most this much later.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);

/// How often a former leader checks whether its unanswered writes have succeeded, with [`PAUSE`] between two checks.
/// Chosen: two minutes, as long as the attempts to write an Event take.
const CHECKS_AFTER_TERM: usize = 240;

#[derive(Debug, Clone)]
pub(crate) struct Context {
    pub(crate) stores: Arc<Stores>,
    pub(crate) settings: Settings,
    /// An address conflict lasts for this time after a node last heard the other host.
    pub(crate) conflict_quarantine: Duration,
    pub(crate) writer: Writer,
    pub(crate) events: Events,
    /// The pause that the API server requested.
    pub(crate) throttle: Throttle,
    pub(crate) metrics: ControllerMetrics,
}

struct FinishedWrite {
    id: ActionId,
    action: &'static str,
    object: String,
    outcome: WriteOutcome,
    was_sent: bool,
}

/// One term of leadership.
struct Leader {
    context: Context,
    term: Term,
    memory: Memory,
    pace: DecisionPace,
    waiting: VecDeque<Planned>,
    writes: JoinSet<FinishedWrite>,
    /// At most one list of the Services. It returns the time of its start if it succeeds.
    lists: JoinSet<Option<Timestamp>>,
    /// No round begins before this time.
    pause_until: Option<Timestamp>,
    /// The pauses while the API server answers with 429.
    throttled: Backoff,
    /// When the API server last answered a write.
    answered_at: Option<Timestamp>,
    /// The unreadable objects for which an Event was sent.
    reported_unreadable: BTreeSet<Issue>,
    /// Until this time the API server may carry out a write that got no answer.
    unsettled_until: Option<Timestamp>,
    only_observed: bool,
    /// The Services and Eips up to which the changes are logged.
    logged: Option<Snapshot>,
    /// The other load balancers that were logged last.
    other_load_balancers: Vec<OtherLoadBalancer>,
}

/// Decides and writes until the term ends: `ended` is cancelled when this replica loses the lead or stops. Returns when
/// the API server can carry out no more write of this term.
pub(crate) async fn lead(context: Context, term: Term, ended: CancellationToken) {
    // After a restore of etcd, the memory would wait for versions that no longer exist. So the leader starts over.
    while !ended.is_cancelled() {
        lead_until_restore(context.clone(), term.clone(), &ended).await;
    }
}

async fn lead_until_restore(context: Context, term: Term, ended: &CancellationToken) {
    let restores = context.stores.restores();
    let has_listed = list_before_leading(&context, &term, ended).await;
    if !has_listed {
        return;
    }

    let mut leader = Leader::new(context, term);
    leader.run(restores, ended).await;
    leader.finish().await;
    tokio::spawn(leader.send_late_events());
}

/// Lists the Services and Eips again. False if the term ended before that succeeded.
///
/// The API server may carry out a write of an earlier leader for one request timeout. A leader that released its Lease
/// has waited for its writes. In that case there is no wait.
async fn list_before_leading(context: &Context, term: &Term, ended: &CancellationToken) -> bool {
    let wait = if term.was_free { Duration::ZERO } else { REQUEST_TIMEOUT };
    tokio::select! {
        () = tokio::time::sleep(wait) => (),
        () = ended.cancelled() => return false,
    }

    loop {
        let lists = async {
            context.stores.services.list_fresh().await?;
            context.stores.eips.list_fresh().await
        };
        let error = tokio::select! {
            () = ended.cancelled() => return false,
            listed = lists => match listed {
                Ok(()) => return true,
                Err(error) => error,
            },
        };

        warn!(
            %error,
            "cannot relist Services and Eips; trying again before reconciling"
        );
        tokio::select! {
            () = tokio::time::sleep(PAUSE) => (),
            () = ended.cancelled() => return false,
        }
    }
}

impl Leader {
    fn new(context: Context, term: Term) -> Self {
        let limits = Limits { request_timeout: REQUEST_TIMEOUT, conflict_counts: context.conflict_quarantine };
        Self {
            context,
            term,
            memory: Memory::new(limits),
            pace: DecisionPace::new(clock::now()),
            waiting: VecDeque::new(),
            writes: JoinSet::new(),
            lists: JoinSet::new(),
            pause_until: None,
            throttled: Backoff::new(PAUSE, LONGEST_PAUSE),
            answered_at: None,
            reported_unreadable: BTreeSet::new(),
            unsettled_until: None,
            only_observed: false,
            logged: None,
            other_load_balancers: Vec::new(),
        }
    }

    /// Runs until the term ends or etcd is restored. `restores` is the number of restores seen before the last list.
    async fn run(&mut self, restores: u64, ended: &CancellationToken) {
        let mut due = Some(clock::now());
        while self.context.stores.restores() == restores {
            let now = clock::now();
            if due.is_some_and(|at| at <= now) {
                due = self.run_round(now);
            }
            tokio::select! {
                () = ended.cancelled() => return,
                // Related changes arrive within milliseconds, so the round waits for them.
                () = self.context.stores.signal.raised() => due = sooner(due, clock::now() + DEBOUNCE),
                Some(done) = self.writes.join_next() => {
                    self.on_write_finished(done);
                    // More writes have probably ended already.
                    while let Some(done) = self.writes.try_join_next() {
                        self.on_write_finished(done);
                    }
                    due = Some(clock::now());
                }
                Some(listed) = self.lists.join_next() => {
                    if let Ok(Some(begun)) = listed {
                        self.memory.on_relisted(begun);
                    }
                    due = Some(clock::now());
                }
                () = clock::sleep_until(due) => (),
            }
        }
    }

    /// Waits until each write has an answer or can no longer be carried out. Only then may the Lease be released.
    async fn finish(&mut self) {
        while let Some(done) = self.writes.join_next().await {
            self.on_write_finished(done);
        }
        if self.unsettled_until.is_some() {
            clock::sleep_until(self.unsettled_until).await;
        }
    }

    /// Sends the Events that remain after the term. A stall of the API server ends the term, and the next leader does
    /// not know which writes the API server has carried out since.
    async fn send_late_events(self) {
        let Self { context, mut memory, waiting, .. } = self;
        for planned in waiting {
            if let Action::Emit(event) = planned.action {
                context.events.send(event);
            }
        }

        for _ in 0..CHECKS_AFTER_TERM {
            let Some(snapshot) = context.stores.snapshot(&context.settings) else { return };
            let (events, is_waiting) = memory.take_late_events(&snapshot);
            drop(snapshot);
            for event in events {
                context.events.send(event);
            }
            if !is_waiting {
                return;
            }
            tokio::time::sleep(PAUSE).await;
        }
    }

    /// Starts writes, decides if none is left to start, and returns when the next round is due. A write that ends also
    /// makes a round due.
    fn run_round(&mut self, now: Timestamp) -> Option<Timestamp> {
        if let Some(until) = self.pause_until.filter(|until| *until > now) {
            return Some(until);
        }
        self.pause_until = None;

        // Old objects may lack a Service that has an address.
        if self.context.stores.out_of_date_since().is_some() {
            return Some(now + PAUSE);
        }

        self.start_writes();
        // A decision would only order the waiting writes again.
        if !self.waiting.is_empty() {
            return None;
        }

        if self.pace.not_before() > now {
            return Some(self.pace.not_before());
        }

        let cpu_time_before = clock::thread_cpu_time();
        let due = self.decide(now);
        // The next decision is due at once if this one could not return all writes. The API server sets the pace of
        // such decisions.
        let has_more_writes = due.is_some_and(|at| at <= now);
        if !has_more_writes {
            self.pace.record_decision(clock::thread_cpu_time().saturating_sub(cpu_time_before), clock::now());
        }

        self.start_writes();
        due
    }

    /// Decides which writes are due, and returns when the next decision is due.
    fn decide(&mut self, now: Timestamp) -> Option<Timestamp> {
        let snapshot = self.context.stores.snapshot(&self.context.settings)?;
        let begun = Instant::now();
        let step = step(&snapshot, &mut self.memory, now);
        self.context.metrics.record_decision(begun.elapsed(), self.memory.retries().count());
        let Step { actions, next_wake, relist_after, plan, overlay, only_observes } = step;

        self.log_history(&snapshot);
        self.log_openelb(only_observes, &snapshot);
        self.log_other_load_balancers(snapshot.other_load_balancers.clone());
        self.context.metrics.set_overview_inputs(Arc::clone(&self.context.stores), snapshot, plan, overlay);

        self.waiting.extend(actions);
        if !only_observes {
            self.report_unreadable();
        }

        match relist_after {
            Some(at) if at <= now => self.list_again(now),
            Some(at) => return sooner(next_wake, at),
            None => (),
        }
        next_wake
    }

    fn log_history(&mut self, snapshot: &Snapshot) {
        let kept = Snapshot { services: snapshot.services.clone(), eips: snapshot.eips.clone(), ..Snapshot::default() };
        if let Some(before) = self.logged.replace(kept) {
            history(&before, snapshot).into_iter().for_each(log);
        }
    }

    fn log_openelb(&mut self, only_observes: bool, snapshot: &Snapshot) {
        if only_observes == self.only_observed {
            return;
        }
        self.only_observed = only_observes;

        if only_observes {
            warn!(
                object = snapshot.openelb.join(", "),
                "OpenELB is installed in this cluster; ironlb only observes until OpenELB is removed"
            );
        } else {
            info!("OpenELB was removed; ironlb now assigns and announces addresses");
        }
    }

    fn log_other_load_balancers(&mut self, found: Vec<OtherLoadBalancer>) {
        for other in found.iter().filter(|other| !self.other_load_balancers.contains(other)) {
            if other.serves_classless {
                warn!(
                    object = other.to_string(),
                    "another load balancer serves Services without a class, so ironlb does not assign them new \
                     addresses; remove it, or {}",
                    other.product.limit()
                );
            } else {
                info!(
                    object = other.to_string(),
                    "found another load balancer that serves only Services with its class"
                );
            }
        }

        for gone in self.other_load_balancers.iter().filter(|other| !found.contains(other)) {
            info!(object = gone.to_string(), "another load balancer was removed, or its settings changed");
        }
        self.other_load_balancers = found;
    }

    /// Sends one Event for each object that cannot be read. No decision reports such an object.
    fn report_unreadable(&mut self) {
        let unreadable = self.context.stores.unreadable();
        self.reported_unreadable.retain(|reported| unreadable.iter().any(|(issue, _)| issue == reported));
        for (issue, uid) in unreadable {
            let is_new = self.reported_unreadable.insert(issue.clone());
            if is_new {
                warn!(object = issue.object.to_string(), error = issue.message, "cannot read this object; ignoring it");
                self.context.events.send(unreadable_event(issue, uid));
            }
        }
    }

    fn list_again(&mut self, now: Timestamp) {
        if self.lists.is_empty() {
            let stores = Arc::clone(&self.context.stores);
            self.lists.spawn(async move { stores.services.list_fresh().await.is_ok().then_some(now) });
        }
    }

    /// Starts waiting writes, up to the limit.
    fn start_writes(&mut self) {
        while self.writes.len() < WRITES_AT_ONCE {
            let Some(Planned { id, action }) = self.waiting.pop_front() else { return };
            if let Action::Emit(event) = action {
                self.context.events.send(event);
            } else {
                self.writes.spawn(write_if_leading(self.context.writer.clone(), self.term.clone(), id, action));
            }
        }
    }

    fn on_write_finished(&mut self, done: Result<FinishedWrite, tokio::task::JoinError>) {
        let FinishedWrite { id, action, object, outcome, was_sent } = match done {
            Ok(ended) => ended,
            // A write task only waits for an answer, so a panic is a bug. If the process continued, it would never
            // write this object again.
            Err(error) => std::panic::resume_unwind(error.into_panic()),
        };
        let now = clock::now();
        self.context.metrics.count_write(action, if was_sent { outcome.category() } else { "NotSent" });

        match &outcome {
            WriteOutcome::Refused { code: WriteOutcome::TOO_MANY_REQUESTS, .. } => self.pause_for_overload(now),
            WriteOutcome::Refused { code, message } => {
                warn!(object, action, code, error = message, "the API server rejected a write; trying again later");
            }
            WriteOutcome::Unreachable { message } => {
                debug!(object, action, error = message, "no response to a write");
                self.pause_until = Some(now + PAUSE);
            }
            WriteOutcome::Unknown { message } => {
                debug!(object, action, error = message, "no response to a write");
                self.on_unknown_outcome(was_sent, now);
            }
            written => {
                self.throttled.succeeded();
                debug!(object, action, outcome = written.category(), "write completed");
            }
        }

        if !matches!(outcome, WriteOutcome::Unreachable { .. } | WriteOutcome::Unknown { .. }) {
            self.answered_at = Some(now);
        }
        let must_report = self.memory.on_written(now, id, outcome.clone());
        if must_report && let WriteOutcome::Unknown { message } = outcome {
            warn!(object, action, error = message, "a write keeps failing; trying again later");
        }
    }

    fn on_unknown_outcome(&mut self, was_sent: bool, now: Timestamp) {
        // If other writes get answers, one slow object (perhaps with a webhook) does not delay them.
        let others_get_answers = self.answered_at.is_some_and(|at| now.since(at) < REQUEST_TIMEOUT);
        if !others_get_answers {
            self.pause_until = Some(now + PAUSE);
        }
        if was_sent {
            self.unsettled_until = Some(now + REQUEST_TIMEOUT);
        }
    }

    /// Pauses all writes, at least for the time that the API server requests.
    fn pause_for_overload(&mut self, now: Timestamp) {
        if self.pause_until.is_some_and(|until| until > now) {
            return;
        }
        let until = (now + self.throttled.failed()).max(self.context.throttle.until());
        info!(millis = until.since(now).as_millis(), "API server returned 429; pausing writes");
        self.pause_until = Some(until);
    }
}

async fn write_if_leading(writer: Writer, term: Term, id: ActionId, action: Action) -> FinishedWrite {
    let category = action.category();
    let object = action.object().to_string();

    // The process may have been stopped since the decision, so the check comes last.
    let is_leading = term.is_valid(clock::now());
    let outcome = if is_leading {
        act(&writer, action).await
    } else {
        WriteOutcome::Unreachable { message: "no longer the leader".to_owned() }
    };
    FinishedWrite { id, action: category, object, outcome, was_sent: is_leading }
}

/// The earlier of two times.
fn sooner(one: Option<Timestamp>, other: Timestamp) -> Option<Timestamp> {
    Some(one.map_or(other, |at| at.min(other)))
}
