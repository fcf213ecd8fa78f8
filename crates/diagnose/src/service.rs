//! The state of a Service: whether it has its address, and whether the address is announced.

use std::fmt::Write as _;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_ipam::{
    OtherService, Overlay, RefusalCause, ServiceVerdict, Verdict, Vip, how_to_add_ranges, plan, reported_conflicts,
};
use ironlb_model::well_known::condition::{ADDRESS_ASSIGNED, ANNOUNCED};
use ironlb_model::{Condition, ConditionStatus, IpFamily, Missing, Part, Reason, SelectionRule, Service, Snapshot};

use crate::announcers::Announcers;
use crate::condition::condition;
use crate::text::joined;

/// The conditions `AddressAssigned` and `Announced` that a Service of ours should have. Without an address it has only
/// the first.
#[must_use]
pub fn service_conditions(
    service: &Service,
    verdict: &Verdict,
    announcers: &Announcers<'_>,
) -> (Condition, Option<Condition>) {
    let causes = verdict.unmet.iter().chain(&verdict.notes).map(|cause| cause.message(service));
    // The warning about the ranges is no reason, because later plans read the reason.
    let notes =
        causes.chain(verdict.advice.clone()).chain(incomplete_source_ranges(service, verdict.is_served_alone()));
    let vips = joined(verdict.vips.iter().map(|vip| describe_vip(vip, service)), ", ");
    let message = joined(std::iter::once(vips).filter(|text| !text.is_empty()).chain(notes), "; ");

    let status = if verdict.is_assigned(service) { ConditionStatus::True } else { ConditionStatus::False };
    (condition(ADDRESS_ASSIGNED, status, verdict.reason().name(), message), announcers.condition(&service.id, verdict))
}

fn describe_vip(vip: &Vip, service: &Service) -> String {
    // Each round builds this string for all Services. The capacity is enough for most, and avoids reallocations.
    let mut text = String::with_capacity(48);
    let _ = write!(text, "{}", vip.address);
    if let Some(eip) = &vip.eip {
        text.push_str(" from Eip ");
        text.push_str(eip.as_str());
    }
    if let Some(first) = &vip.shared_with {
        text.push_str(", shared with ");
        text.push_str(&OtherService::new(first.clone(), service).to_string());
    }
    text
}

/// A warning if the Service has an address of a [closed](Service::is_closed) family. `is_served` is false while another
/// load balancer serves it.
#[must_use]
pub fn incomplete_source_ranges(service: &Service, is_served: bool) -> Option<String> {
    let address = service.addresses().find(|address| service.is_closed(IpFamily::of(*address)))?;
    let family = IpFamily::of(address);

    let admitted = format!("every {family} client is admitted");
    // kube-proxy has rules for an entry of `externalIPs`, whatever the `ipMode`.
    let effect = if is_served && service.proxied.is_some() && !service.external_ips.contains(&address) {
        format!("ironlb admits no new connection to {address}")
    } else if service.past.trusted.was_external || service.past.trusted.was_on_node {
        admitted
    } else if is_served {
        format!("ironlb's nftables rules refuse new {family} connections, and without these rules {admitted}")
    } else {
        format!("{admitted}, and if ironlb takes over, it refuses new {family} connections")
    };
    Some(format!("spec.loadBalancerSourceRanges has no {family} range, so {effect}; {}", how_to_add_ranges(family)))
}

/// A warning if the Service has an allowlist, and node ports to which that does not apply.
#[must_use]
pub fn open_node_ports(service: &Service) -> Option<&'static str> {
    let restricts_clients =
        || service.families.iter().any(|family| !service.admits_all_clients(*family) || service.is_closed(*family));
    (service.is_load_balancer && service.has_node_ports && restricts_clients()).then_some(
        "the Service's node ports bypass loadBalancerSourceRanges, and admit every client that reaches a node; unless a \
         proxy uses them, set spec.allocateLoadBalancerNodePorts: false and remove the nodePort of each port, also in the \
         manifest (docs/services.md#node-ports-bypass-the-allowlist)",
    )
}

/// The advice for a Service whose class ironlb must not take, because it would publish a private Service on the LAN.
#[must_use]
pub fn private_class_advice(service: &Service) -> Option<&'static str> {
    let is_tailscale = service.load_balancer_class.as_deref() == Some("tailscale");
    is_tailscale.then_some("its class is for the Tailscale operator, so check that operator's logs")
}

/// The state of a Service now. Unlike its conditions, it is also true while the controller does not write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceState {
    pub service: Arc<Service>,
    pub assigned: Condition,
    pub announced: Option<Condition>,
    /// True if the Service gets an address that its status does not show yet. Only the leader knows which one.
    pub has_unwritten: bool,
}

/// The state of each Service that ironlb serves. If objects are `missing` that decide it, the conditions on the
/// Services are used.
#[must_use]
pub fn service_states(snapshot: &Snapshot, missing: &[Missing]) -> Vec<ServiceState> {
    let deciding =
        [Part::Services, Part::Eips, Part::Namespaces, Part::Nodes, Part::Speakers, Part::OtherLoadBalancers];
    let is_complete = missing.iter().all(|missing| !deciding.contains(&missing.part));

    let announcers = Announcers::new(snapshot);
    let mut states = Vec::new();
    for ServiceVerdict { service, verdict } in plan(snapshot, &visible_overlay(snapshot)).services {
        if verdict.ours.is_err() || is_only_assumed_ours(&service, snapshot, missing) {
            continue;
        }
        let shown = |kind| service.shown_condition(kind).cloned();
        let (assigned, announced) = if is_complete {
            visible_conditions(&service, &verdict, &announcers)
        } else {
            (shown(ADDRESS_ASSIGNED).unwrap_or_else(not_written), shown(ANNOUNCED))
        };
        let has_unwritten = verdict.vips.iter().any(|vip| vip.is_new);
        states.push(ServiceState { service, assigned, announced, has_unwritten });
    }
    states
}

/// True if only the default of `serviceSelection` selects the Service, and the controller's real value is `missing`.
pub(crate) fn is_only_assumed_ours(service: &Service, snapshot: &Snapshot, missing: &[Missing]) -> bool {
    let (rule, _) = snapshot.settings.judge(service);
    rule == SelectionRule::Selection
        && service.shown_condition(ADDRESS_ASSIGNED).is_none()
        && missing.iter().any(|missing| missing.part == Part::Controller)
}

/// As [`service_conditions`], but an address counts only if the status of the Service has it.
pub(crate) fn current_conditions(
    service: &Service,
    verdict: &Verdict,
    announcers: &Announcers<'_>,
) -> (Condition, Option<Condition>) {
    if verdict.vips.iter().all(|vip| !vip.is_new) {
        return service_conditions(service, verdict, announcers);
    }
    (not_written(), None)
}

/// As [`current_conditions`], for a caller without the leader's memory. Only the leader knows that a free address has
/// just left a node, so its `NoFreeAddress` overrides an address that the caller finds. And only its message
/// of a pause names the address that has failed.
pub(crate) fn visible_conditions(
    service: &Service,
    verdict: &Verdict,
    announcers: &Announcers<'_>,
) -> (Condition, Option<Condition>) {
    let finds_address = verdict.vips.iter().any(|vip| vip.is_new);
    let is_paused = verdict.unmet.iter().any(|cause| matches!(cause, RefusalCause::PausedAfterConflicts { .. }));
    match service.shown_condition(ADDRESS_ASSIGNED) {
        Some(shown) if finds_address && shown.reason == Reason::NoFreeAddress => (shown.clone(), None),
        Some(shown) if is_paused => (shown.clone(), announcers.condition(&service.id, verdict)),
        _ => current_conditions(service, verdict, announcers),
    }
}

fn not_written() -> Condition {
    let message = "the controller has not written its address yet".to_owned();
    condition(ADDRESS_ASSIGNED, ConditionStatus::False, Reason::StatusNotWritten.name(), message)
}

/// The part of the controller's memory that the objects show.
pub(crate) fn visible_overlay(snapshot: &Snapshot) -> Overlay {
    let mut conflicts = reported_conflicts(snapshot);
    conflicts.retain(|address, _| is_conflict_shown(snapshot, *address));

    let mut overlay = Overlay { conflicts, ..Overlay::default() };
    for service in snapshot.services.values() {
        let Some(shown) = service.shown_condition(ADDRESS_ASSIGNED) else { continue };
        if service.past.trusted.was_reverted {
            overlay.contended.insert(service.id.clone(), service.status_writer.clone());
        }
        if shown.reason == Reason::AddressConflict {
            // A pause affects only a family in which the Service needs an address.
            for family in IpFamily::ALL {
                overlay.tries.entry((service.id.clone(), family)).or_default().is_paused = true;
            }
        }
    }
    overlay
}

/// True if an Eip with this address has the condition `AddressConflict`.
fn is_conflict_shown(snapshot: &Snapshot, address: IpAddr) -> bool {
    let mut eips = snapshot.eips.values().filter(|eip| eip.spans(address));
    eips.any(|eip| eip.status.conditions.iter().any(|shown| shown.kind == Reason::AddressConflict))
}
