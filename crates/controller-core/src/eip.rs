//! The status of an Eip in OpenELB's format, and the Events about it.

use std::collections::{BTreeMap, BTreeSet};

use ironlb_diagnose::{EipProjection, counted};
use ironlb_model::well_known::condition::ACCEPTED;
use ironlb_model::{
    Condition, ConditionStatus, Eip, EipPatch, EipStatusText, Event, EventType, IpFamily, ObjectRef, Reason, ServiceId,
};

use crate::condition::{are_shown, replacement};

/// The patch after which the Eip shows `wanted`. `None` if nothing changes.
pub(crate) fn patch(wanted: &EipProjection<'_>) -> Option<EipPatch> {
    let shown = &wanted.eip.status;
    let status = status_summary(wanted);
    let shows_conditions = !shown.has_outdated_conditions && are_shown(&shown.conditions, &wanted.conditions);
    if shows_conditions && shows_fields(wanted, &status) {
        return None;
    }

    let conditions = replacement(&shown.conditions, &shown.condition_times, &wanted.conditions);
    Some(EipPatch {
        eip: wanted.eip.name.clone(),
        version: wanted.eip.version,
        generation: wanted.eip.generation,
        status: EipStatusText { used: wanted.used_text(), conditions, ..status },
    })
}

/// True if all fields of the Eip's status are up to date, apart from the conditions.
fn shows_fields(wanted: &EipProjection<'_>, status: &EipStatusText) -> bool {
    let shown = &wanted.eip.status;
    let shown_used = shown.used.iter().flat_map(|(address, holders)| holders.iter().map(|id| (*address, id)));
    shown.occupied == status.occupied
        && shown.usage == status.usage
        && shown.pool_size == status.pool_size
        && shown.first_ip == status.first_ip
        && shown.last_ip == status.last_ip
        && shown.v4 == status.v4
        && shown.ready == status.ready
        && !shown.has_unreadable_used
        && shown_used.eq(wanted.used.iter().copied())
}

/// The Events that follow the patch.
pub(crate) fn events(wanted: &EipProjection<'_>) -> Vec<Event> {
    let eip = wanted.eip;
    let mut events = Vec::new();
    let is_from_openelb = eip.has_openelb_finalizer || eip.status.first_ip.is_some();
    // OpenELB writes no conditions.
    let is_first_write = eip.status.conditions.is_empty();
    if is_from_openelb && is_first_write {
        let holders: BTreeSet<&ServiceId> = wanted.used.iter().map(|(_, holder)| *holder).collect();
        let message = format!(
            "taken over from OpenELB: {} in use by {}; no address changes",
            counted(wanted.usage, "address"),
            counted(holders.len(), "Service")
        );
        events.push(event(eip, EventType::Normal, Reason::TakenOver, message));
    }

    for reason in [Reason::AddressConflict, Reason::DiscardRouteMissing, Reason::FieldIgnored] {
        if let Some(problem) = wanted.conditions.iter().find(|condition| condition.kind == reason)
            && needs_warning(eip, problem)
        {
            events.push(event(eip, EventType::Warning, reason, problem.message.clone()));
        }
    }
    events
}

/// True if the problem is news, compared with the conditions that the Eip shows.
fn needs_warning(eip: &Eip, problem: &Condition) -> bool {
    let shown = &eip.status.conditions;
    if shown.contains(problem) {
        return false;
    }
    match Reason::named(&problem.kind) {
        Reason::DiscardRouteMissing => shown.iter().all(|condition| condition.kind != problem.kind),
        // The message also changes with Services and nodes, and only an edit of the Eip needs an Event.
        Reason::FieldIgnored => shown.is_empty() || eip.status.has_outdated_conditions,
        _ => true,
    }
}

pub(crate) fn event(eip: &Eip, kind: EventType, reason: Reason, message: String) -> Event {
    Event { object: ObjectRef::Eip(eip.name.clone()), uid: eip.uid.clone(), kind, reason: reason.name(), message }
}

/// The status without `used` and conditions. Their texts are made only for a write.
fn status_summary(wanted: &EipProjection<'_>) -> EipStatusText {
    let first = wanted.eip.span.first();
    let last = wanted.eip.span.last();
    EipStatusText {
        occupied: wanted.occupied,
        usage: wanted.usage,
        pool_size: i64::try_from(wanted.pool_size).unwrap_or(i64::MAX),
        first_ip: first.map(|a| a.to_string()),
        last_ip: last.map(|a| a.to_string()),
        v4: first.is_some_and(|a| IpFamily::of(a) == IpFamily::V4),
        ready: wanted.conditions.iter().any(|c| c.kind == ACCEPTED && c.status == ConditionStatus::True),
        used: BTreeMap::new(),
        conditions: Vec::new(),
    }
}

#[cfg(test)]
mod tests;
