//! What a Service requests, and what it requested when it got its addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::well_known::condition::{REQUEST_IGNORED, REQUESTED_EIP};
use ironlb_model::{Allocated, EipName, FamilyPolicy, IpFamily, Reason, RequestSource, Service};

use crate::sharers::has_reason;

/// The condition `ironlb.io/RequestedEip` has the names of IPv4 and of IPv6 while only one family has moved. No Eip has
/// this text in its name, so a Service that names it cannot move either way.
const BETWEEN_FAMILIES: &str = "; ";

/// With these reasons, the Service names either no Eip, or those that have its addresses. So it needs the condition
/// `ironlb.io/RequestedEip` only if it names one. Most Services name none, and each condition costs all watchers memory.
const WITHOUT_IGNORED_NAME: [Reason; 2] = [Reason::Assigned, Reason::Shared];

/// The Eips that the Service names. A Service with two families may name an Eip for each.
pub fn names(service: &Service) -> impl Iterator<Item = &str> {
    names_in(service.wanted_eip.as_ref())
}

fn names_in(text: Option<&EipName>) -> impl Iterator<Item = &str> {
    text.map_or("", EipName::as_str).split(',').map(str::trim).filter(|name| !name.is_empty())
}

/// The families in which the Service gets an address.
#[must_use]
pub fn wanted_families(service: &Service) -> &[IpFamily] {
    let given: &[IpFamily] = match (service.families.as_slice(), service.requested.first()) {
        // The API server normally fills in `spec.ipFamilies`.
        ([], Some(IpAddr::V6(_))) => &[IpFamily::V6],
        ([], _) => &[IpFamily::V4],
        (families, _) => families,
    };
    let count = if service.family_policy == FamilyPolicy::SingleStack { 1 } else { 2 };
    given.get(..count).unwrap_or(given)
}

/// Whether the Service names other Eips than when it got this address. `None` if that is not known, as in a migration.
pub(crate) fn has_changed_eip(service: &Service, address: IpAddr) -> Option<bool> {
    let before = allocation_of(service, address)?.requested_eip;
    let as_set = |text| names_in(text).collect::<BTreeSet<_>>();
    Some(before != service.wanted_eip && as_set(before.as_ref()) != as_set(service.wanted_eip.as_ref()))
}

/// The entry of this address in the record. `kubectl replace` removes the record, and the conditions then stand in.
pub(crate) fn allocation_of(service: &Service, ip: IpAddr) -> Option<Allocated> {
    if let Some(recorded) = service.record.addresses.iter().find(|allocated| allocated.ip == ip) {
        return Some(recorded.clone());
    }
    if !service.has_in_status(ip) || may_repeat_overridden_name(service) {
        return None;
    }

    if let Some(shown) = service.condition(REQUESTED_EIP) {
        let (of_v4, of_v6) = shown.message.split_once(BETWEEN_FAMILIES).unwrap_or((&shown.message, &shown.message));
        let names = IpFamily::of(ip).choose(of_v4, of_v6);
        return Some(Allocated { ip, requested_eip: (!names.is_empty()).then(|| names.into()) });
    }
    let named_none = WITHOUT_IGNORED_NAME.iter().any(|reason| has_reason(service, *reason));
    named_none.then_some(Allocated { ip, requested_eip: None })
}

/// The message of the condition `ironlb.io/RequestedEip`, for a Service with these addresses and this reason. `None` if
/// it needs no such condition.
pub(crate) fn requested_eip_message(entries: impl Iterator<Item = Allocated>, reason: Reason) -> Option<String> {
    let mut by_family = [None, None];
    for Allocated { ip, requested_eip } in entries {
        by_family[usize::from(ip.is_ipv6())] = Some(requested_eip.unwrap_or_default());
    }
    let message = match by_family {
        [Some(v4), Some(v6)] if v4 != v6 => format!("{v4}{BETWEEN_FAMILIES}{v6}"),
        [v4, v6] => v4.or(v6)?.as_str().to_owned(),
    };
    (!message.is_empty() || !WITHOUT_IGNORED_NAME.contains(&reason)).then_some(message)
}

/// True if ironlb's annotation may only be a copy of an overridden one. That is no new request, but only the record
/// could show it.
fn may_repeat_overridden_name(service: &Service) -> bool {
    // An empty annotation of OpenELB overrides others without a disagreement.
    let has_other =
        service.has_openelb_request || service.details.as_ref().is_some_and(|all| all.disagreement.is_some());
    has_other && service.eip_source.is_some_and(RequestSource::is_own) && service.condition(REQUEST_IGNORED).is_some()
}
