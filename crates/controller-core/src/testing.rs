//! Rounds of the controller for tests. The values that go into them are in `ironlb-testkit`.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_ipam::{Overlay, Plan, plan};
use ironlb_model::{
    Eip, Event, EventType, ObjectRef, ResourceVersion, Service, ServiceId, ServicePatch, Snapshot, Timestamp, WallTime,
    WriteOutcome,
};
pub(crate) use ironlb_testkit::*;

use crate::{Action, Limits, Memory, Step, step};

/// A memory whose requests time out after four seconds, and whose address conflicts count for a minute.
pub(crate) fn memory() -> Memory {
    Memory::new(Limits { request_timeout: Duration::from_secs(4), conflict_counts: Duration::from_secs(60) })
}

/// The plan with an empty [`Overlay`].
pub(crate) fn planned(snapshot: &Snapshot) -> Plan {
    plan(snapshot, &Overlay::default())
}

pub(crate) fn vips(plan: &Plan, id: &str) -> Vec<IpAddr> {
    plan.verdict(&ServiceId::parse(id).expect("namespace/name")).expect("a verdict").addresses().collect()
}

/// The categories of the Service's reasons, unmet ones first.
pub(crate) fn reasons(plan: &Plan, id: &str) -> Vec<&'static str> {
    let verdict = plan.verdict(&ServiceId::parse(id).expect("namespace/name")).expect("a verdict");
    verdict.unmet.iter().chain(&verdict.notes).map(|cause| cause.reason().name()).collect()
}

/// Removes the label and the annotations of ironlb, as `kubectl replace` does.
pub(crate) fn remove_marks(service: &mut Service) {
    (service.eip_label, service.past.record) = Default::default();
    service.version.0 += 1;
}

pub(crate) fn written(version: u64) -> WriteOutcome {
    WriteOutcome::Written { version: ResourceVersion(version) }
}

pub(crate) fn refused(message: &str) -> WriteOutcome {
    WriteOutcome::Refused { code: 403, message: message.to_owned() }
}

pub(crate) fn not_sent() -> WriteOutcome {
    WriteOutcome::Unreachable { message: String::new() }
}

pub(crate) fn no_answer() -> WriteOutcome {
    WriteOutcome::Unknown { message: String::new() }
}

/// The patches of Services in a step, by Service.
pub(crate) fn service_patches(step: &Step) -> BTreeMap<String, ServicePatch> {
    let patch = |action: &Action| match action {
        Action::PatchService(patch) => Some((patch.id.to_string(), patch.clone())),
        _ => None,
    };
    step.actions.iter().filter_map(|planned| patch(&planned.action)).collect()
}

/// The Events of the type `Warning` in these steps.
pub(crate) fn warnings(steps: &[Step]) -> impl Iterator<Item = &Event> {
    steps.iter().flat_map(|step| &step.actions).filter_map(|planned| match &planned.action {
        Action::Emit(event) if event.kind == EventType::Warning => Some(event),
        _ => None,
    })
}

/// The snapshot after every write of a step has succeeded and the watch has shown it. The memory gets the outcomes.
pub(crate) fn carried_out(snapshot: &Snapshot, step: &Step, memory: &mut Memory, now: Timestamp) -> Snapshot {
    let mut after = snapshot.clone();
    for planned in &step.actions {
        let next = |version: ResourceVersion| ResourceVersion(version.0 + 1);
        let version = match &planned.action {
            Action::PatchService(patch) => {
                let before = &snapshot.services[&patch.id];
                let mut service = patched(before, patch, WallTime(1));
                service.version = next(before.version);
                let version = service.version;
                if service.deleting && !service.has_openelb_finalizer && before.has_openelb_finalizer {
                    after.services.remove(&patch.id);
                } else {
                    after.services.insert(patch.id.clone(), Arc::new(service));
                }
                version
            }
            Action::PatchEip(patch) => {
                let before = &snapshot.eips[&patch.eip];
                let eip = Eip { version: next(before.version), ..patched_eip(before, patch) };
                after.eips.insert(patch.eip.clone(), Arc::new(eip));
                next(before.version)
            }
            Action::RemoveFinalizer { object: ObjectRef::Eip(eip), .. } => {
                let mut without = (*snapshot.eips[eip]).clone();
                without.has_openelb_finalizer = false;
                without.version = next(without.version);
                let version = without.version;
                after.eips.insert(eip.clone(), Arc::new(without));
                version
            }
            Action::RemoveFinalizer { .. } | Action::PatchObject(_) | Action::DeleteSpeaker(_) | Action::Emit(_) => {
                continue;
            }
        };
        memory.on_written(now, planned.id, WriteOutcome::Written { version });
    }
    after
}

/// Makes steps and their writes until no action is left at this time. Returns all steps. The last one has no action.
pub(crate) fn settle(snapshot: &mut Snapshot, memory: &mut Memory, now: Timestamp) -> Vec<Step> {
    let mut steps = Vec::new();
    loop {
        let step = step(snapshot, memory, now);
        let is_last = step.actions.is_empty();
        if !is_last {
            *snapshot = carried_out(snapshot, &step, memory, now);
        }
        steps.push(step);
        if is_last {
            return steps;
        }
    }
}
