//! What the controller remembers between rounds.
//!
//! The statuses of Services show which Service holds which address. This memory does not decide that. So a new leader
//! starts with an empty memory and loses only waits: after failed writes, for a contended status, after a new Eip,
//! or after the correction of a range. It also does not know the addresses of deleted Services, or those
//! that have just left a node, or how many addresses a Service has tried after conflicts.

mod retries;
mod rewrites;
mod warnings;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_diagnose::named;
use ironlb_ipam::{
    ConflictMemory, CorrectionWaits, DeletedServices, EipWait, FloatingAddresses, Overlay, Plan, TryMemory,
    exposed_by_take_over, openelb_after_take_over, openelb_before_take_over,
};
use ironlb_model::{
    EipName, Event, EventType, NodeName, ObjectRef, Reason, ResourceVersion, ServiceId, Snapshot, Timestamp,
    WriteOutcome,
};
pub use retries::Retry;
use rewrites::Rewrites;
use warnings::Warnings;

use crate::action::ActionId;
use crate::eip;
use crate::in_flight::{Aim, InFlight, Write, WriteState};
use crate::sessions::KnownSessions;

/// A write without a clear outcome is reported at this attempt. Chosen: a restart of the API server fails fewer, and a
/// webhook that is down fails all.
const KEEPS_FAILING: u32 = 3;

/// The same failure is reported again after this many attempts. Chosen: they take under an hour, after which the API
/// server deletes an Event.
const REPORTED_EVERY: u32 = 50;

/// Time limits that the controller uses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limits {
    /// The controller gives up a request after this time. The API server may carry out the request up to this time
    /// later.
    pub request_timeout: Duration,
    /// An address conflict lasts for this time after a node last heard the other host.
    pub conflict_counts: Duration,
}

/// The state of a leader between rounds: writes in flight, timers, and Events that are not sent yet.
///
/// The caller passes the same value to each [`step()`](crate::step()), and reports back with [`Self::on_written`] and
/// [`Self::on_relisted`]. An object is not written again while the outcome of its last write is missing.
///
/// The statuses of Services are the record of the allocations. So a new leader can start with an empty memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Memory {
    limits: Limits,
    last_id: u64,
    in_flight: InFlight,
    retries: BTreeMap<ObjectRef, Retry>,
    rewrites: Rewrites,
    status_not_before: BTreeMap<ObjectRef, Timestamp>,
    /// The Services that no report still explains, each with the end of its wait for the next report.
    pub(crate) awaited_reports: BTreeMap<ServiceId, Timestamp>,
    /// The vips with several owners in one subnet, each with the time from which its Services show that.
    pub(crate) several_owners: BTreeMap<IpAddr, Timestamp>,
    /// Events to send.
    events: Vec<Event>,
    eip_wait: EipWait,
    deleted: DeletedServices,
    floating: FloatingAddresses,
    corrections: CorrectionWaits,
    conflicts: ConflictMemory,
    tries: TryMemory,
    warnings: Warnings,
    sessions: KnownSessions,
    /// The cause in the last Events about OpenELB, and whether they warned of exposed Services.
    openelb_cause: Option<(String, bool)>,
    /// The Eips that have an Event with this cause.
    warned_eips: BTreeSet<EipName>,
}

impl Memory {
    /// The memory of a new leader that has just listed the objects.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        Self {
            limits,
            last_id: 0,
            in_flight: InFlight::default(),
            retries: BTreeMap::new(),
            rewrites: Rewrites::default(),
            status_not_before: BTreeMap::new(),
            awaited_reports: BTreeMap::new(),
            several_owners: BTreeMap::new(),
            events: Vec::new(),
            eip_wait: EipWait::default(),
            deleted: DeletedServices::default(),
            floating: FloatingAddresses::default(),
            corrections: CorrectionWaits::default(),
            conflicts: ConflictMemory::default(),
            tries: TryMemory::default(),
            warnings: Warnings::default(),
            sessions: KnownSessions::default(),
            openelb_cause: None,
            warned_eips: BTreeSet::new(),
        }
    }

    #[must_use]
    pub fn in_flight(&self) -> &InFlight {
        &self.in_flight
    }

    /// The objects whose last write failed.
    pub fn retries(&self) -> impl Iterator<Item = (&ObjectRef, &Retry)> {
        self.retries.iter()
    }

    /// Takes the outcome of an action. Each action except [`Emit`](crate::Action::Emit) has one outcome; later ones are
    /// ignored.
    ///
    /// Returns true if the writes of the object keep failing, and this failure must be reported.
    pub fn on_written(&mut self, now: Timestamp, id: ActionId, outcome: WriteOutcome) -> bool {
        let Some((object, write)) = self.in_flight.end(id) else { return false };
        let is_reported = self.report_failure(&object, &write, &outcome);
        match outcome {
            WriteOutcome::Written { version } => self.on_success(object, write, version, now),
            // The next round would find the same write due, so it has to wait.
            WriteOutcome::Unchanged { .. } => {
                self.schedule_retry(&object, &write, "the update had no effect".to_owned(), None, now)
            }
            WriteOutcome::Conflict => {
                self.schedule_retry(&object, &write, "the object has been modified".to_owned(), Some(write.sent), now)
            }
            // The write was not carried out, and the object is not the reason.
            WriteOutcome::Refused { code: WriteOutcome::TOO_MANY_REQUESTS, .. } | WriteOutcome::Unreachable { .. } => {}
            WriteOutcome::Refused { message, .. } => self.schedule_retry(&object, &write, message, None, now),
            WriteOutcome::Unknown { message } => self.on_no_response(object, write, message, now),
            WriteOutcome::Gone => {
                self.retries.remove(&object);
            }
        }
        is_reported
    }

    fn on_success(&mut self, object: ObjectRef, mut write: Write, version: ResourceVersion, now: Timestamp) {
        self.retries.remove(&object);
        self.in_flight.unanswered.remove(&object);
        self.events.append(&mut write.events);

        let is_first_delayed = self.rewrites.on_written(now, &object, &write);
        if is_first_delayed && matches!(object, ObjectRef::Service(_)) {
            self.report_rewrites(&object, &write);
        }

        write.state = WriteState::Written(version);
        self.in_flight.keep(object, write);
    }

    fn on_no_response(&mut self, object: ObjectRef, mut write: Write, message: String, now: Timestamp) {
        self.schedule_retry(&object, &write, message, None, now);
        self.in_flight.unanswered.insert(object.clone(), write.clone());

        // No other Service may get the addresses meanwhile. Other writes are repeated if they are still due.
        if matches!(object, ObjectRef::Service(_)) {
            write.state = WriteState::Unknown { at: now };
            self.in_flight.keep(object, write);
        }
    }

    /// Call this after a fresh list of the Services has replaced the store. The request for the list was sent at
    /// `begun_at`.
    pub fn on_relisted(&mut self, begun_at: Timestamp) {
        self.in_flight.on_relisted(begun_at, self.limits.request_timeout);
    }

    /// After the end of a term: the Events that are not sent yet, of the writes that this snapshot shows.
    ///
    /// The flag is true while a write without an answer may still cause an Event.
    pub fn take_late_events(&mut self, snapshot: &Snapshot) -> (Vec<Event>, bool) {
        self.events.extend(self.in_flight.observe(snapshot));
        (self.take_events(), !self.in_flight.unanswered.is_empty())
    }

    /// The time from which a fresh list of the Services may begin, if one is needed.
    pub(crate) fn relist_after(&self) -> Option<Timestamp> {
        self.in_flight.relist_after(self.limits.request_timeout)
    }

    /// Forgets facts that the snapshot now shows. Returns the facts that the snapshot does not show yet.
    pub(crate) fn observe(&mut self, snapshot: &Snapshot, now: Timestamp) -> Overlay {
        self.events.extend(self.in_flight.observe(snapshot));
        self.retries.retain(|object, retry| retry.still_applies(object, snapshot));
        self.rewrites.forget_old(now);
        self.status_not_before.retain(|_, not_before| *not_before > now);

        let contended = self.rewrites.contended(snapshot, now);
        let contended =
            contended.filter(|(service, _)| !self.in_flight.contains(&ObjectRef::Service(service.id.clone())));
        Overlay {
            contended: contended.map(|(service, _)| (service.id.clone(), service.status_writer.clone())).collect(),
            conflicts: self.conflicts.observe(snapshot, self.limits.conflict_counts, now),
            tries: self.tries.observe(snapshot, now),
            awaits_eips: self.eip_wait.observe(snapshot, now),
            awaits_namespaces: snapshot.eips.values().any(|eip| !eip.namespace_selector.is_empty()),
            former: self.deleted.observe(snapshot, now),
            deleted: self.deleted.addresses(),
            floating: self.floating.observe(snapshot, now),
            settled: self.corrections.settled(now),
            written: self.in_flight.services().map(|(id, write)| (id.clone(), write.addresses.clone())).collect(),
        }
    }

    /// Begins the waits that this plan causes. Returns the time at which the next wait for an address ends.
    pub(crate) fn track_waits(&mut self, plan: &Plan, now: Timestamp) -> Option<Timestamp> {
        [
            self.eip_wait.end(),
            self.corrections.start_waits(&plan.corrections, now),
            self.tries.count_failures(plan, now),
            self.floating.first_end(),
        ]
        .into_iter()
        .flatten()
        .min()
    }

    /// Error if this object must not be written now. The time is the end of the wait; none if a write of the object is
    /// in flight.
    pub(crate) fn may_write(&self, object: &ObjectRef, now: Timestamp) -> Result<(), Option<Timestamp>> {
        if self.in_flight.contains(object) {
            return Err(None);
        }
        match self.retries.get(object) {
            Some(retry) if retry.until > now => Err(Some(retry.until)),
            _ => Ok(()),
        }
    }

    /// The time until which this write waits, because another controller has undone the same write several times.
    pub(crate) fn rewrite_not_before(
        &self,
        object: &ObjectRef,
        aim: impl Fn() -> Aim,
        now: Timestamp,
    ) -> Option<Timestamp> {
        self.rewrites.not_before(object, aim, now)
    }

    /// Error if the last write of this object's status was too recent. The time is the end of the wait.
    pub(crate) fn may_write_status(&self, object: &ObjectRef, now: Timestamp) -> Result<(), Timestamp> {
        match self.status_not_before.get(object) {
            Some(at) if *at > now => Err(*at),
            _ => Ok(()),
        }
    }

    /// Delays the next write of this object's status until `not_before`.
    pub(crate) fn delay_status(&mut self, object: &ObjectRef, not_before: Timestamp) {
        self.status_not_before.insert(object.clone(), not_before);
    }

    /// Records that a write begins.
    pub(crate) fn begin(&mut self, object: ObjectRef, write: Write) -> ActionId {
        let id = self.new_id();
        self.in_flight.begin(id, object, write);
        id
    }

    pub(crate) fn new_id(&mut self) -> ActionId {
        self.last_id += 1;
        ActionId(self.last_id)
    }

    /// Sends an Event for each mistake in a Service that no condition shows. Returns the time at which the next one is
    /// due.
    pub(crate) fn report_warnings(&mut self, snapshot: &Snapshot, plan: &Plan, now: Timestamp) -> Option<Timestamp> {
        let (events, due) = self.warnings.observe(snapshot, plan, now);
        self.events.extend(events);
        due
    }

    /// Sends an Event on each Eip that names the workloads of OpenELB to remove, once for each cause. The names
    /// of exposed Services cause no further Event, because tenants choose them.
    ///
    /// A condition would be a write on an object that OpenELB still manages. Services get no Event, because there may
    /// be 10,000 of them.
    pub(crate) fn report_openelb(&mut self, snapshot: &Snapshot) {
        let cause = match (&snapshot.openelb[..], &snapshot.late_openelb[..]) {
            ([], []) => None,
            ([], what) => Some(openelb_after_take_over(what)),
            (what, _) => Some(openelb_before_take_over(what)),
        };
        let exposure = warning_about_exposure(snapshot);
        let cause = cause.map(|cause| (cause, !exposure.is_empty()));
        if self.openelb_cause != cause {
            self.openelb_cause = cause;
            self.warned_eips.clear();
        }

        let Some((cause, _)) = &self.openelb_cause else { return };
        let message = format!("{exposure}{cause}");
        for eip in snapshot.eips.values().filter(|eip| !self.warned_eips.contains(&eip.name)) {
            self.events.push(eip::event(eip, EventType::Warning, Reason::OpenElbRunning, message.clone()));
        }
        self.warned_eips.extend(snapshot.eips.keys().cloned());
    }

    /// Sends Events about BGP sessions that came up or went down. Returns the time at which the next ones are due.
    pub(crate) fn report_sessions(&mut self, snapshot: &Snapshot, now: Timestamp) -> Option<Timestamp> {
        let (events, due) = self.sessions.observe(snapshot, now);
        self.events.extend(events);
        due
    }

    /// Returns the removed nodes whose Speaker is due for deletion, and the time of the next check.
    pub(crate) fn track_removed_nodes(
        &mut self,
        snapshot: &Snapshot,
        now: Timestamp,
    ) -> (BTreeSet<NodeName>, Option<Timestamp>) {
        self.sessions.track_removed_nodes(snapshot, now)
    }

    pub(crate) fn take_events(&mut self) -> Vec<Event> {
        std::mem::take(&mut self.events)
    }

    pub(crate) fn has_failed(&self, object: &ObjectRef) -> bool {
        self.retries.contains_key(object)
    }

    /// Forgets the failed writes of objects for which `is_due` is false.
    pub(crate) fn forget_failures(&mut self, is_due: impl Fn(&ObjectRef) -> bool) {
        self.retries.retain(|object, _| is_due(object));
    }

    /// The time at which the first address conflict expires.
    pub(crate) fn first_conflict_end(&self, now: Timestamp) -> Option<Timestamp> {
        self.conflicts.first_end(self.limits.conflict_counts, now)
    }

    pub(crate) fn first_contention_end(&self, snapshot: &Snapshot, now: Timestamp) -> Option<Timestamp> {
        self.rewrites.contended(snapshot, now).map(|(_, until)| until).min()
    }

    fn schedule_retry(
        &mut self,
        object: &ObjectRef,
        write: &Write,
        message: String,
        stale: Option<ResourceVersion>,
        now: Timestamp,
    ) {
        let retry = Retry::after(self.retries.get(object), object, message, stale, now);
        self.retries.insert(object.clone(), Retry { uid: write.uid.clone(), ..retry });
    }

    fn report_rewrites(&mut self, object: &ObjectRef, write: &Write) {
        let message = "another controller keeps reverting the label, annotation or status that ironlb writes, so \
                       ironlb is backing off; configure that controller to ignore the status, the label \
                       eip.openelb.kubesphere.io/v1alpha2 and the annotation ironlb.io/allocation";
        self.warn_owner(object, write, Reason::WritesReverted, message.to_owned());
    }

    /// Sends an Event for a new refusal, or for a write that keeps failing. Returns true if one is due. A condition
    /// cannot report it, because that write would fail too.
    fn report_failure(&mut self, object: &ObjectRef, write: &Write, outcome: &WriteOutcome) -> bool {
        let (message, first_reported) = match outcome {
            WriteOutcome::Refused { code, message } if *code != WriteOutcome::TOO_MANY_REQUESTS => (message, 1),
            WriteOutcome::Unknown { message } => (message, KEEPS_FAILING),
            _ => return false,
        };
        let earlier = self.retries.get(object);
        let attempt = earlier.map_or(0, |retry| retry.attempts).saturating_add(1);
        let Some(since_first) = attempt.checked_sub(first_reported) else { return false };

        let is_due =
            since_first.is_multiple_of(REPORTED_EVERY) || earlier.is_none_or(|retry| retry.message != *message);
        if is_due {
            let message = format!("failed to update the status, will retry: {message}");
            self.warn_owner(object, write, Reason::StatusNotWritten, message);
        }
        is_due
    }

    /// Sends an Event if the write is that of a status. A Service gets none unless ironlb serves it.
    fn warn_owner(&mut self, object: &ObjectRef, write: &Write, reason: Reason, message: String) {
        let Some(uid) = write.uid.clone() else { return };
        self.events.push(Event {
            object: object.clone(),
            uid,
            kind: EventType::Warning,
            reason: reason.name(),
            message,
        });
    }
}

/// The start of the Event about OpenELB, because a long message is cut. Empty if the take-over exposes no Service.
fn warning_about_exposure(snapshot: &Snapshot) -> String {
    if snapshot.openelb.is_empty() || exposed_by_take_over(snapshot).next().is_none() {
        return String::new();
    }
    format!(
        "the take-over will expose Services that OpenELB leaves pending ({}), unless you first set the chart value \
         serviceSelection to annotated; ",
        named(exposed_by_take_over(snapshot))
    )
}

#[cfg(test)]
mod tests;
