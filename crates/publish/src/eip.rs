//! The status of an Eip in OpenELB's format, and the Events about it.

use std::collections::{BTreeMap, BTreeSet};

use ironlb_diagnose::{EipProjection, counted};
use ironlb_model::well_known::condition::ACCEPTED;
use ironlb_model::{
    ConditionStatus, EipPatch, EipStatusText, Event, EventType, IpFamily, ObjectRef, Reason, ServiceId,
};

use crate::condition::{are_shown, replacement};

/// The patch after which the Eip shows `wanted`. `None` if nothing changes.
pub(crate) fn patch(wanted: &EipProjection<'_>) -> Option<EipPatch> {
    let shown = &wanted.eip.status;
    let status = text(wanted);
    let is_same = (shown.occupied, shown.usage, shown.pool_size) == (status.occupied, status.usage, status.pool_size)
        && shown.first_ip == status.first_ip
        && shown.last_ip == status.last_ip
        && (shown.v4, shown.ready, shown.has_unreadable_used) == (status.v4, status.ready, false)
        && shown.used.iter().flat_map(|(a, ids)| ids.iter().map(|id| (*a, id))).eq(wanted.used.iter().copied());
    if is_same && !shown.has_outdated_conditions && are_shown(&shown.conditions, &wanted.conditions) {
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

/// The Events that follow the patch.
pub(crate) fn events(wanted: &EipProjection<'_>) -> Vec<Event> {
    let eip = wanted.eip;
    let event = |kind, reason, message| Event {
        object: ObjectRef::Eip(eip.name.clone()),
        uid: eip.uid.clone(),
        kind,
        reason,
        message,
    };
    let mut events = Vec::new();
    let is_from_openelb = eip.has_openelb_finalizer || eip.status.first_ip.is_some();
    if is_from_openelb && eip.status.conditions.is_empty() {
        let holders: BTreeSet<&ServiceId> = wanted.used.iter().map(|(_, holder)| *holder).collect();
        let message = format!(
            "taken over from OpenELB: {} in use by {}; no address changes",
            counted(wanted.usage, "address"),
            counted(holders.len(), "Service")
        );
        events.push(event(EventType::Normal, Reason::TakenOver.name(), message));
    }
    let wanted = |kind: Reason| wanted.conditions.iter().find(|c| c.kind == kind);
    if let Some(conflict) = wanted(Reason::AddressConflict).filter(|conflict| !eip.status.conditions.contains(conflict))
    {
        events.push(event(EventType::Warning, Reason::AddressConflict.name(), conflict.message.clone()));
    }
    let is_shown = eip.status.conditions.iter().any(|c| c.kind == Reason::DiscardRouteMissing);
    if let Some(missing) = wanted(Reason::DiscardRouteMissing).filter(|_| !is_shown) {
        events.push(event(EventType::Warning, Reason::DiscardRouteMissing.name(), missing.message.clone()));
    }

    // The message also changes with Services and nodes, and only an edit of the Eip needs an Event.
    let is_edited = eip.status.conditions.is_empty() || eip.status.has_outdated_conditions;
    if let Some(ignored) = wanted(Reason::FieldIgnored)
        && is_edited
        && !eip.status.conditions.contains(ignored)
    {
        events.push(event(EventType::Warning, Reason::FieldIgnored.name(), ignored.message.clone()));
    }
    events
}

/// The status without `used` and conditions. Their texts are made only for a write.
fn text(wanted: &EipProjection<'_>) -> EipStatusText {
    let (first, last) = (wanted.eip.span.first(), wanted.eip.span.last());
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
