//! When a Service may be told to remove its refused request.
//!
//! A member of a team cannot list the Eips, and so cannot correct the name of one. But without a request, the order of
//! Eips decides, and that can lead to a public address. So the advice needs an Eip that selects the Service, because such
//! an Eip rules out all that do not.

use ironlb_model::{EipName, Reason, Service};

use crate::allocation::Allocation;
use crate::cause::RefusalCause;
use crate::precedence::Precedence;
use crate::requested::{has_own_key, names, wanted_families};
use crate::verdict::{ServiceVerdict, Verdict};

/// Advises each refused Service to remove its requests, if it then gets an address of an Eip that selects it.
pub(crate) fn advise(allocation: &mut Allocation<'_>, services: &mut [ServiceVerdict]) {
    if !allocation.precedence.has_bound_eips() {
        return;
    }
    let snapshot = allocation.snapshot;
    for (service, ServiceVerdict { verdict, .. }) in snapshot.services.values().zip(services) {
        if is_refused_for_request(service, verdict)
            && !could_bypass_order(allocation, service)
            && let Some(eip) = own_eip(&mut allocation.precedence, service, verdict)
        {
            let requests = requests(service);
            // Either request alone may be granted, and the Service would keep that address.
            let together = if requests.len() > 1 { " in one edit" } else { "" };
            let requests = requests.join(" and ");
            verdict.add_advice(format!("to get an address from Eip {eip} instead, remove {requests}{together}"));
        }
    }
}

/// True if the Service has a request and no address, and no other controller is the cause.
fn is_refused_for_request(service: &Service, verdict: &Verdict) -> bool {
    let is_about_other_controller = |cause: &RefusalCause| {
        matches!(cause.reason(), Reason::OtherLoadBalancer | Reason::OpenElbRunning | Reason::WritesReverted)
    };
    verdict.vips.is_empty()
        && !verdict.unmet.is_empty()
        && !verdict.unmet.iter().any(is_about_other_controller)
        && !requests(service).is_empty()
}

/// True if the Service could get an address of any Eip even without these requests: by its record, an overridden request,
/// `externalIPs`, a sharing key or a reservation.
fn could_bypass_order(allocation: &Allocation<'_>, service: &Service) -> bool {
    let has_further_request = service.details.as_ref().is_some_and(|details| details.disagreement.is_some());
    service.past.record.all().next().is_some()
        || has_further_request
        || !service.external_ips.is_empty()
        || has_own_key(service)
        || allocation.reserved.for_service(service).next().is_some()
}

/// The first Eip that selects the Service, and could give it an address. Its free room does not count, or the advice
/// would come and go with other Services.
fn own_eip<'a>(precedence: &mut Precedence<'a>, service: &'a Service, verdict: &Verdict) -> Option<EipName> {
    let bound = precedence.bound_to(service);
    let is_usable = |eip, family| precedence.check_usable(eip, service, family).is_ok();
    let usable = bound.into_iter().filter(|eip| wanted_families(service).iter().any(|family| is_usable(*eip, *family)));
    usable.map(|eip| precedence.name(eip)).find(|eip| !is_refused_by(eip, verdict))
}

/// True if this Eip has already refused to give the Service any address, so that the advice would change nothing.
fn is_refused_by(name: &EipName, verdict: &Verdict) -> bool {
    verdict.unmet.iter().any(|cause| match cause {
        RefusalCause::QuotaExceeded { eip, .. } => eip == name,
        RefusalCause::EipFull { eips, .. } => eips.contains(name),
        _ => false,
    })
}

/// The fields in which the Service requests an address or an Eip.
fn requests(service: &Service) -> Vec<String> {
    let address = service
        .request_source
        .filter(|_| !service.requested.is_empty() || service.requested_unreadable.is_some())
        .map(|source| source.to_string());
    let eip = names(service).next().map(|_| format!("annotation {}", service.eip_annotation()));
    address.into_iter().chain(eip).collect()
}

#[cfg(test)]
mod tests;
