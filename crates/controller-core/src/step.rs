//! One round of the controller: which writes are due.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ironlb_diagnose::{
    Announcers, EipProjection, conf_conditions, conf_nodes, is_own_condition, peer_conditions, peer_nodes, project_eips,
};
use ironlb_ipam::{Overlay, PastWriter, Plan, ServiceVerdict, plan};
use ironlb_model::{
    EipPatch, Event, ObjectPatch, ObjectRef, ResourceVersion, ServiceId, ServicePatch, ShownNodes, Snapshot, Timestamp,
    WallTime,
};

use crate::action::{Action, Planned};
use crate::condition::{are_shown, replacement};
use crate::eip;
use crate::in_flight::{Aim, Write};
use crate::memory::Memory;
use crate::service::{ServiceProjection, only_lacks_report, patch_service, project};

/// After a write of this size, the status of the Eip is not written for a second. Chosen: a full pool of 10,000 long
/// names then costs the API server about as much as a pool of ten.
const EIP_BYTES_PER_SECOND: usize = 64 * 1024;

/// The shortest time between two writes of a BgpConf or BgpPeer. Chosen: each write goes to all speakers, and the
/// reports about a router's restart arrive within 2 s.
const BGP_STATUS_INTERVAL: Duration = Duration::from_secs(3);

/// How long a Service keeps its condition after the last report about its address has gone. The next owner, or the next
/// node that reports a common cause, needs about 2 s. Chosen: enough to repeat a report that has timed out.
const NEXT_REPORT_WITHIN: Duration = Duration::from_secs(15);

/// A Service shows several owners in one subnet after this time. Chosen: the report of a dead owner expires after 40 s.
const SEVERAL_OWNERS_SHOWN_AFTER: Duration = Duration::from_mins(1);

/// One round patches at most this many Services. Chosen: an API server with two cores needs about a second for them.
/// A larger round would delay new Services, and its last patches could be obsolete when they are sent.
const SERVICES_AT_ONCE: usize = 256;

/// The result of [`step()`]: what the controller's loop must write now, and when it must call again.
///
/// The [`Memory`] already counts the writes as in flight. So the loop must pass the outcome of each action, except an
/// Event, to [`Memory::on_written`]. If `relist_after` is set, the loop must also list the Services again, and call
/// [`Memory::on_relisted`]. `plan` and `overlay` need no action: the metrics are computed from them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The writes to make, the most urgent first: Services that get or return addresses, other Services, other objects,
    /// Events.
    pub actions: Vec<Planned>,
    /// The next round is due at this time, even if nothing changes.
    pub next_wake: Option<Timestamp>,
    /// A write got no answer, so a fresh list of the Services is needed. It may begin at this time.
    pub relist_after: Option<Timestamp>,
    pub plan: Plan,
    /// What the plan knew besides the snapshot.
    pub overlay: Overlay,
    /// True if OpenELB runs. ironlb then writes nothing but Events.
    pub only_observes: bool,
}

/// Plans the addresses, compares each object with what it should show, and returns the writes that are due.
///
/// `memory` knows these writes at once, so a second call returns none of them.
#[must_use]
pub fn step(snapshot: &Snapshot, memory: &mut Memory, now: Timestamp) -> Step {
    let overlay = memory.observe(snapshot, now);
    let plan = plan(snapshot, &overlay);
    let only_observes = !snapshot.openelb.is_empty();

    memory.report_openelb(snapshot);
    let mut due = DueWrites { snapshot, memory, now, actions: Vec::new(), wake: None, failed: BTreeSet::new() };
    if !only_observes {
        due.add_service_writes(&plan);
        due.add_eip_writes(&plan, &overlay);
        due.add_bgp_conf_writes();
        due.add_bgp_peer_writes();
        due.add_speaker_deletions();
        due.update_memory(&plan);
    }

    // Also while more patches are due, because only the caller's queue limits the number of waiting Events.
    due.add_events();

    let DueWrites { actions, wake, .. } = due;
    Step { actions, next_wake: wake, relist_after: memory.relist_after(), plan, overlay, only_observes }
}

/// The order of the patches of Services: those that change addresses come first, then the oldest Service, then the name
/// decides.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Urgency<'a> {
    keeps_addresses: bool,
    created: WallTime,
    id: &'a ServiceId,
}

struct DueService<'a> {
    entry: &'a ServiceVerdict,
    wanted: ServiceProjection,
    patch: ServicePatch,
    events: Vec<Event>,
}

/// The writes of one round.
struct DueWrites<'a> {
    snapshot: &'a Snapshot,
    memory: &'a mut Memory,
    now: Timestamp,
    actions: Vec<Planned>,
    wake: Option<Timestamp>,
    /// Objects whose last write failed and that still need a write.
    failed: BTreeSet<ObjectRef>,
}

impl DueWrites<'_> {
    /// Adds the most urgent patches of Services. If more are due, the next round is due at once.
    fn add_service_writes(&mut self, plan: &Plan) {
        let mut announcers = Announcers::new(self.snapshot);
        self.track_several_owners(&mut announcers);
        let past = PastWriter::new(self.snapshot);
        let mut due: BTreeMap<Urgency<'_>, DueService<'_>> = BTreeMap::new();
        let awaited = std::mem::take(&mut self.memory.awaited_reports);
        let mut has_more = false;

        for entry in &plan.services {
            let service = &entry.service;
            // The urgency if the addresses change. If a full round has no room even for that, skip the comparison.
            let at_best = Urgency { keeps_addresses: false, created: service.created, id: &service.id };
            let has_no_room = has_more && due.last_key_value().is_some_and(|(least_urgent, _)| *least_urgent < at_best);
            if entry.verdict.is_postponed || has_no_room {
                self.keep_failure(&ObjectRef::Service(service.id.clone()));
                continue;
            }

            let Some(write) = self.prepare_service_write(entry, &announcers, &past, &awaited) else { continue };

            due.insert(Urgency { keeps_addresses: write.patch.ingress.is_none(), ..at_best }, write);
            if due.len() > SERVICES_AT_ONCE {
                // The least urgent one. A later round finds it again.
                due.pop_last();
                has_more = true;
            }
        }

        for write in due.into_values() {
            self.add_service_write(write);
        }
        if has_more {
            self.wake_at(Some(self.now));
        }
    }

    fn track_several_owners(&mut self, announcers: &mut Announcers<'_>) {
        let before = std::mem::take(&mut self.memory.several_owners);
        let mut shown = BTreeSet::new();
        for vip in announcers.vips_with_several_owners() {
            let shown_from = before.get(&vip).copied().unwrap_or(self.now + SEVERAL_OWNERS_SHOWN_AFTER);
            self.memory.several_owners.insert(vip, shown_from);
            if self.now < shown_from {
                self.wake_at(Some(shown_from));
            } else {
                shown.insert(vip);
            }
        }
        announcers.show_several_owners(shown);
    }

    /// `None` if the Service needs no write, or if the write must wait. The end of a wait starts a new round.
    fn prepare_service_write<'p>(
        &mut self,
        entry: &'p ServiceVerdict,
        announcers: &Announcers<'_>,
        past: &PastWriter,
        awaited: &BTreeMap<ServiceId, Timestamp>,
    ) -> Option<DueService<'p>> {
        let ServiceVerdict { service, verdict } = entry;
        let wanted = project(service, verdict, announcers, past)?;
        let (patch, events) = patch_service(service, verdict, &wanted, announcers, self.removes_finalizers())?;

        // Nodes report independently, so the next report may be on its way.
        if only_lacks_report(service, &patch) {
            let end = awaited.get(&service.id).copied().unwrap_or(self.now + NEXT_REPORT_WITHIN);
            self.memory.awaited_reports.insert(service.id.clone(), end);
            if self.now < end {
                self.wake_at(Some(end));
                return None;
            }
        }

        let is_admitted =
            self.admit_or_defer(&ObjectRef::Service(service.id.clone()), || aim_of_service(entry, &wanted));
        is_admitted.then_some(DueService { entry, wanted, patch, events })
    }

    fn add_service_write(&mut self, DueService { entry, wanted, patch, events }: DueService<'_>) {
        let ServiceVerdict { service, verdict } = entry;
        let aim = aim_of_service(entry, &wanted);
        let write = Write {
            addresses: if verdict.no_longer_ours { Vec::new() } else { verdict.addresses().collect() },
            conditions: wanted.conditions,
            events,
            uid: verdict.ours.is_ok().then(|| service.uid.clone()),
            ..Write::new(service.version, aim)
        };
        self.add(write, Action::PatchService(patch));
    }

    fn add_eip_writes(&mut self, plan: &Plan, overlay: &Overlay) {
        for projection in project_eips(self.snapshot, overlay) {
            let eip = projection.eip;
            let object = ObjectRef::Eip(eip.name.clone());
            let patch = if is_record_needed(&projection, plan) { None } else { eip::patch(&projection) };

            if let Some(patch) = patch
                && self.admit_or_defer_status(&object)
            {
                self.add_eip_patch(&object, &projection, patch);
            } else if eip.has_openelb_finalizer && self.removes_finalizers() {
                self.add_if_due(eip.version, Action::RemoveFinalizer { object, version: eip.version });
            }
        }
    }

    /// Adds the patch, unless it must wait.
    fn add_eip_patch(&mut self, object: &ObjectRef, projection: &EipProjection<'_>, patch: EipPatch) {
        let eip = projection.eip;
        let aim = Aim::new("PatchEip", &(&eip.uid, eip.generation, &patch.status));
        if !self.admit_or_defer(object, || aim) {
            return;
        }

        self.memory.delay_status(object, self.now + interval(projection.bytes()));
        let conditions = patch.status.conditions.iter().map(|timed| timed.condition.clone()).collect();
        let write = Write {
            events: eip::events(projection),
            conditions,
            uid: Some(eip.uid.clone()),
            ..Write::new(eip.version, aim)
        };
        self.add(write, Action::PatchEip(patch));
    }

    /// True if ironlb removes OpenELB's finalizers. A running OpenELB would set each one again at once.
    fn removes_finalizers(&self) -> bool {
        self.snapshot.late_openelb.is_empty()
    }

    /// True if the last write of this status is long enough ago. If not, schedules a round for the end of the wait.
    fn admit_or_defer_status(&mut self, object: &ObjectRef) -> bool {
        self.keep_failure(object);
        let wait = self.memory.may_write_status(object, self.now).err();
        self.wake_at(wait);
        wait.is_none()
    }

    fn add_bgp_conf_writes(&mut self) {
        let snapshot = self.snapshot;
        for conf in snapshot.bgp_confs.values() {
            let wanted = conf_conditions(snapshot, conf);
            let nodes = conf_nodes(snapshot, conf);
            let is_due = conf.has_outdated_conditions || !are_shown(&conf.conditions, &wanted) || conf.nodes != nodes;
            let patch = ObjectPatch {
                object: ObjectRef::BgpConf(conf.name.clone()),
                version: conf.version,
                generation: conf.generation,
                conditions: replacement(&conf.conditions, &conf.condition_times, &wanted),
                nodes: ShownNodes::Conf(nodes),
            };
            self.add_bgp_write(patch, &conf.uid, is_due, conf.has_openelb_finalizer);
        }
    }

    fn add_bgp_peer_writes(&mut self) {
        let snapshot = self.snapshot;
        for peer in snapshot.bgp_peers.values() {
            let wanted = peer_conditions(snapshot, peer);
            let nodes = peer_nodes(snapshot, peer);
            let is_due = peer.has_outdated_conditions || !are_shown(&peer.conditions, &wanted) || peer.nodes != nodes;
            let patch = ObjectPatch {
                object: ObjectRef::BgpPeer(peer.name.clone()),
                version: peer.version,
                generation: peer.generation,
                conditions: replacement(&peer.conditions, &peer.condition_times, &wanted),
                nodes: ShownNodes::Peer(nodes),
            };
            self.add_bgp_write(patch, &peer.uid, is_due, peer.has_openelb_finalizer);
        }
    }

    /// Deletes the Speakers of removed nodes.
    fn add_speaker_deletions(&mut self) {
        let (removed, check_again_at) = self.memory.track_removed_nodes(self.snapshot, self.now);
        self.wake_at(check_again_at);
        for node in removed {
            self.add_if_due(ResourceVersion(0), Action::DeleteSpeaker(node));
        }
    }

    /// Adds at most one write. The next one is due when the snapshot shows this one.
    fn add_bgp_write(&mut self, patch: ObjectPatch, uid: &str, is_due: bool, has_finalizer: bool) {
        let object = patch.object.clone();
        let version = patch.version;
        if is_due && self.admit_or_defer_status(&object) {
            let action = Action::PatchObject(patch);
            let aim = aim_of_action(&action);
            if self.admit_or_defer(&object, || aim) {
                self.memory.delay_status(&object, self.now + BGP_STATUS_INTERVAL);
                self.add(Write { uid: Some(uid.to_owned()), ..Write::new(version, aim) }, action);
            }
        } else if has_finalizer && self.removes_finalizers() {
            self.add_if_due(version, Action::RemoveFinalizer { object, version });
        }
    }

    /// Adds a write without Events, unless it must wait.
    fn add_if_due(&mut self, version: ResourceVersion, action: Action) {
        let object = action.object();
        let aim = aim_of_action(&action);
        if self.admit_or_defer(&object, || aim) {
            self.add(Write::new(version, aim), action);
        }
    }

    /// Forgets failures that no longer matter, queues Events, and schedules a round for the first wait that ends.
    fn update_memory(&mut self, plan: &Plan) {
        self.memory.forget_failures(|object| self.failed.contains(object));
        self.wake_at(self.memory.first_contention_end(self.snapshot, self.now));
        self.wake_at(self.memory.first_conflict_end(self.now));

        let wait_ends = self.memory.track_waits(plan, self.now);
        self.wake_at(wait_ends);

        let session_events_due = self.memory.report_sessions(self.snapshot, self.now);
        self.wake_at(session_events_due);

        let warnings_due = self.memory.report_warnings(self.snapshot, plan, self.now);
        self.wake_at(warnings_due);
    }

    fn add_events(&mut self) {
        for event in self.memory.take_events() {
            let id = self.memory.new_id();
            self.actions.push(Planned { id, action: Action::Emit(event) });
        }
    }

    /// Keeps the failure of the last write, because the object still needs one.
    fn keep_failure(&mut self, object: &ObjectRef) {
        if self.memory.has_failed(object) {
            self.failed.insert(object.clone());
        }
    }

    /// True if an object that needs a write may be written now. If not, schedules a round for the end of the wait.
    fn admit_or_defer(&mut self, object: &ObjectRef, aim: impl Fn() -> Aim) -> bool {
        self.keep_failure(object);
        if let Err(retry_at) = self.memory.may_write(object, self.now) {
            self.wake_at(retry_at);
            return false;
        }

        // Another controller may keep undoing this write.
        let not_before = self.memory.rewrite_not_before(object, aim, self.now);
        self.wake_at(not_before);
        not_before.is_none()
    }

    fn add(&mut self, write: Write, action: Action) {
        let id = self.memory.begin(action.object(), write);
        self.actions.push(Planned { id, action });
    }

    fn wake_at(&mut self, at: Option<Timestamp>) {
        self.wake = [self.wake, at].into_iter().flatten().min();
    }
}

/// The aim of a write other than the patch of a Service or an Eip.
fn aim_of_action(action: &Action) -> Aim {
    let kind = action.category();
    let Action::PatchObject(patch) = action else { return Aim::new(kind, &()) };

    let conditions = patch.conditions.iter().map(|timed| &timed.condition);
    let own: Vec<_> = conditions.filter(|condition| is_own_condition(&condition.kind)).collect();
    Aim::new(kind, &(patch.generation, own, &patch.nodes))
}

fn aim_of_service(ServiceVerdict { service, verdict }: &ServiceVerdict, wanted: &ServiceProjection) -> Aim {
    // The API server clears the status if the type changes. The write after that must end a series of repetitions, too.
    if wanted.ingress != service.ingress || (verdict.no_longer_ours && !verdict.released.is_empty()) {
        Aim::addresses(service, &verdict.addresses().collect::<Vec<_>>())
    } else {
        Aim::new("PatchService", &(&service.uid, wanted))
    }
}

/// The time between two writes of a status of this size.
fn interval(bytes: usize) -> Duration {
    Duration::from_secs(u64::try_from(bytes.div_ceil(EIP_BYTES_PER_SECOND).max(1)).unwrap_or(u64::MAX))
}

/// True if a Service still needs the present status of this Eip: it shows the range before a correction, or OpenELB's
/// record of an address. The first write of ironlb replaces that record.
fn is_record_needed(projection: &EipProjection<'_>, plan: &Plan) -> bool {
    let status = &projection.eip.status;
    let mut corrected = plan.corrections.iter().filter(|(_, eip)| **eip == projection.eip.name);
    if corrected.any(|(address, _)| !status.used.contains_key(address)) {
        return true;
    }
    if !status.conditions.is_empty() {
        return false;
    }

    for (address, holders) in &status.used {
        for verdict in holders.iter().filter_map(|id| plan.verdict(id)) {
            if verdict.vips.iter().any(|vip| vip.address == *address && (vip.is_new || verdict.is_postponed)) {
                return true;
            }
        }
    }
    false
}

#[cfg(test)]
mod tests;
