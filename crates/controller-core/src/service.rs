//! What a Service shows: its status, label, record and conditions, and the Events about them.

use std::net::IpAddr;

use ironlb_diagnose::{Announcers, Moves, condition, moves, service_conditions};
use ironlb_ipam::{PastWriter, RefusalCause, Release, ReleaseCause, Stored, Verdict};
use ironlb_model::well_known::condition::{ADDRESS_ASSIGNED, ANNOUNCED};
use ironlb_model::{
    Change, Condition, ConditionStatus, ConditionWrite, EipName, Event, EventType, IngressAddress, ObjectRef, Reason,
    Record, Service, ServicePatch, ShortVec,
};

use crate::condition::changes;

/// The limit of Kubernetes for the value of a label. The name of an Eip can be longer.
const MAX_LABEL_VALUE: usize = 63;

/// What a Service should show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServiceProjection {
    /// `status.loadBalancer.ingress`. Entries of other controllers stay where they are.
    pub ingress: ShortVec<IngressAddress>,
    /// The addresses in `ingress` with `ipMode: Proxy`.
    pub proxied: Vec<IpAddr>,
    /// Label `eip.openelb.kubesphere.io/v1alpha2`: the Eip of the first vip.
    pub label: Option<EipName>,
    pub record: Record,
    pub conditions: Vec<Condition>,
}

/// What this Service should show. `None` if ironlb writes nothing on the Service.
pub(crate) fn project(
    service: &Service,
    verdict: &Verdict,
    announcers: &Announcers<'_>,
    past: &PastWriter,
) -> Option<ServiceProjection> {
    let is_ours = verdict.ours.is_ok();
    if !is_ours && !verdict.no_longer_ours && !service.past.trusted.has_conditions && !service.has_openelb_finalizer {
        return None;
    }

    let Stored { record, conditions: internal } = past.write(service, verdict, |vip| announcers.may_be_announced(vip));
    let (for_users, label) = if is_ours {
        let (assigned, announced) = service_conditions(service, verdict, announcers);
        ([Some(assigned), announced], label(service, verdict))
    } else {
        // The label stays unless the owner has left, because the settings may be a mistake.
        ([None, None], service.eip_label.clone().filter(|_| !verdict.no_longer_ours))
    };
    let conditions = for_users.into_iter().flatten().chain(internal).collect();
    Some(ServiceProjection {
        ingress: ingress(service, verdict),
        proxied: proxied(service, verdict),
        label,
        record,
        conditions,
    })
}

fn ingress(service: &Service, verdict: &Verdict) -> ShortVec<IngressAddress> {
    let stays = |entry: &&IngressAddress| match entry {
        IngressAddress::Ip(address) => !verdict.releases(*address),
        IngressAddress::Foreign(_) => true,
    };
    let new = verdict.vips.iter().map(|vip| vip.address).filter(|a| service.addresses().all(|held| held != *a));
    service.ingress.iter().filter(stays).cloned().chain(new.map(IngressAddress::Ip)).collect()
}

fn proxied(service: &Service, verdict: &Verdict) -> Vec<IpAddr> {
    let kept = service.addresses().filter(|address| !verdict.releases(*address));
    let new = verdict.addresses().filter(|address| !service.has_in_status(*address));
    kept.chain(new).filter(|address| verdict.is_proxied(service, *address)).collect()
}

fn label(service: &Service, verdict: &Verdict) -> Option<EipName> {
    if verdict.vips.is_empty() {
        return None;
    }
    // If the Eip was deleted, the label keeps its name.
    let name = verdict.vips.iter().find_map(|vip| vip.eip.clone()).or_else(|| service.eip_label.clone());
    // With an invalid label, the API server would refuse the whole patch, which also has the address.
    name.filter(|name| name.as_str().len() <= MAX_LABEL_VALUE)
}

/// The patch after which the Service shows `wanted`, and the Events that follow the patch. `None` if nothing changes.
pub(crate) fn patch_service(
    service: &Service,
    verdict: &Verdict,
    wanted: &ServiceProjection,
    announcers: &Announcers<'_>,
    removes_finalizers: bool,
) -> Option<(ServicePatch, Vec<Event>)> {
    let remove_finalizer = service.has_openelb_finalizer && removes_finalizers;
    let changes_addresses = wanted.ingress != service.ingress;
    // An API server that does not store `ipMode` would get the same patch again and again.
    let changes_ingress = changes_addresses || service.proxied.as_deref().is_some_and(|shown| *shown != wanted.proxied);
    let changes_label = wanted.label != service.eip_label;
    let changes_record = wanted.record != service.past.record;
    // The time of this condition is the time at which the addresses were allocated.
    let with_new_time: &[&str] = if changes_addresses { &[ADDRESS_ASSIGNED] } else { &[] };
    let conditions = changes(service.shown_conditions(), &wanted.conditions, with_new_time);
    if !changes_ingress && !changes_label && !changes_record && conditions.is_empty() && !remove_finalizer {
        return None;
    }

    let patch = ServicePatch {
        id: service.id.clone(),
        version: service.version,
        ingress: changes_ingress.then(|| wanted.ingress.to_vec()),
        proxied: wanted.proxied.clone(),
        label: changes_label.then(|| wanted.label.clone().map_or(Change::Remove, Change::Set)),
        record: changes_record.then(|| wanted.record.clone()),
        conditions,
        remove_finalizer,
    };
    Some((patch, events(service, verdict, wanted, announcers)))
}

/// An Event for each address that the Service gets or releases. Other Events follow the change of a condition.
fn events(service: &Service, verdict: &Verdict, wanted: &ServiceProjection, announcers: &Announcers<'_>) -> Vec<Event> {
    let mut events = address_events(service, verdict);
    // While the record has the address, the Service waits for it, and its condition says why.
    for address in verdict.over_quota.iter().filter(|address| wanted.record.all().all(|kept| kept != **address)) {
        let message = format!(
            "did not restore address {address}, because the namespace has used up spec.quota of its Eip; raise the \
             quota, delete the Service, and restore it again"
        );
        events.push(event(service, EventType::Warning, Reason::QuotaExceeded, message));
    }

    if changed_condition(service, wanted, ADDRESS_ASSIGNED).is_some() {
        // The message also suggests an address, which changes with other Services. That is no news about this one.
        let shown = service.shown_condition(ADDRESS_ASSIGNED).map_or("", |shown| &shown.message);
        let is_news = |cause: &RefusalCause| !shown.contains(&cause.message(service));
        // An Event has one cause with its fixes. If one family gets its address, the cause of the other is next.
        let gets_address = verdict.vips.iter().any(|vip| vip.is_new && !vip.is_restored);
        if let Some(cause) = verdict.unmet.iter().find(|cause| gets_address || is_news(cause)) {
            let advice = verdict.advice.as_ref().map_or_default(|advice| format!("; {advice}"));
            // This constructor escapes the text of a tenant, and cuts a long message.
            let refusal = condition(ADDRESS_ASSIGNED, ConditionStatus::False, "", cause.message(service) + &advice);
            events.push(event(service, EventType::Warning, cause.reason(), refusal.message));
        }
        for cause in verdict.notes.iter().filter(|cause| needs_warning(cause) && is_news(cause)) {
            events.push(event(service, EventType::Warning, cause.reason(), cause.message(service)));
        }
    }

    if let Some(announced) = changed_condition(service, wanted, ANNOUNCED)
        && let Some(kind) = announcement_event(service.shown_condition(ANNOUNCED), announced)
    {
        let (kind, message) = match moves(service, announcers) {
            Some(Moves { message, follows_failure }) => {
                (if follows_failure { EventType::Warning } else { kind }, format!("{}; {message}", announced.message))
            }
            None => (kind, announced.message.clone()),
        };
        events.push(event(service, kind, Reason::named(&announced.reason), message));
    }
    events
}

fn address_events(service: &Service, verdict: &Verdict) -> Vec<Event> {
    let mut events = Vec::new();
    for Release { address, cause } in &verdict.released {
        let (kind, why) = match cause {
            ReleaseCause::RangeCorrected => {
                (EventType::Normal, ", because it is not in any node's subnet and the range of its Eip was corrected")
            }
            ReleaseCause::UsedByHost => (
                EventType::Warning,
                ", because a host outside the cluster uses it; restart the pods that have read this address",
            ),
            ReleaseCause::Other => (EventType::Normal, ""),
        };
        events.push(event(service, kind, Reason::Released, format!("released address {address}{why}")));
    }

    for vip in verdict.vips.iter().filter(|vip| vip.is_new) {
        events.push(event(service, EventType::Normal, Reason::Assigned, format!("assigned address {}", vip.address)));
    }
    events
}

/// True if a user would miss this problem without an Event, because `AddressAssigned` stays `True`.
fn needs_warning(cause: &RefusalCause) -> bool {
    matches!(cause, RefusalCause::VipInExternalIps { .. } | RefusalCause::NoLongerSelected { .. })
        || matches!(cause.reason(), Reason::RequestIgnored | Reason::NoLongerAdmitted)
}

pub(crate) fn event(service: &Service, kind: EventType, reason: Reason, message: String) -> Event {
    Event {
        object: ObjectRef::Service(service.id.clone()),
        uid: service.uid.clone(),
        kind,
        reason: reason.name(),
        message,
    }
}

/// The wanted condition of this type, if the Service shows another one.
fn changed_condition<'a>(service: &Service, wanted: &'a ServiceProjection, kind: &str) -> Option<&'a Condition> {
    wanted.conditions.iter().find(|one| one.kind == kind && service.shown_condition(kind) != Some(one))
}

/// The type of the Event after this change of `ironlb.io/Announced`. `None` if the change needs no Event.
fn announcement_event(before: Option<&Condition>, now: &Condition) -> Option<EventType> {
    match now.status {
        ConditionStatus::True => Some(EventType::Normal),
        ConditionStatus::False if now.reason == Reason::AddressHidden => Some(EventType::Normal),
        ConditionStatus::Unknown if now.reason != Reason::SpeakerNotReady => None,
        ConditionStatus::False | ConditionStatus::Unknown => needs_event(before, now).then_some(EventType::Warning),
    }
}

/// True if the patch only replaces `ironlb.io/Announced` with a condition that names neither a node nor a cause.
pub(crate) fn only_lacks_report(service: &Service, patch: &ServicePatch) -> bool {
    let [ConditionWrite::Set { condition, .. }] = patch.conditions.as_slice() else { return false };
    let is_unexplained = matches!(Reason::named(&condition.reason), Reason::NotYetAnnounced | Reason::NotAnnounced);
    let changes_more =
        patch.ingress.is_some() || patch.label.is_some() || patch.record.is_some() || patch.remove_finalizer;
    service.shown_condition(ANNOUNCED).is_some() && is_unexplained && !changes_more
}

/// True if the change of this condition needs an Event. A new vip that is not announced yet needs none, nor does a
/// change of only the message.
fn needs_event(before: Option<&Condition>, now: &Condition) -> bool {
    now.reason != Reason::NotYetAnnounced && before.is_none_or(|b| b.status != now.status || b.reason != now.reason)
}

#[cfg(test)]
mod tests;
