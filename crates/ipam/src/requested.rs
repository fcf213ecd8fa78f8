//! What a Service requests, and what it requested when it got its addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::{Allocated, EipName, FamilyPolicy, IpFamily, RequestSource, Service};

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

/// The entry of this address in the record. `kubectl replace` removes the record, and the status then stands in.
pub(crate) fn allocation_of(service: &Service, ip: IpAddr) -> Option<Allocated> {
    if let Some(recorded) = service.past.record.addresses.iter().find(|allocated| allocated.ip == ip) {
        return Some(recorded.clone());
    }
    if !service.has_in_status(ip) || may_repeat_overridden_name(service) {
        return None;
    }
    service.past.trusted.allocation_of(ip)
}

/// True if ironlb's annotation may only be a copy of an overridden one. That is no new request, but only the record
/// could show it.
fn may_repeat_overridden_name(service: &Service) -> bool {
    // An empty annotation of OpenELB overrides others without a disagreement.
    let has_other =
        service.has_openelb_request || service.details.as_ref().is_some_and(|all| all.disagreement.is_some());
    has_other && service.eip_source.is_some_and(RequestSource::is_own) && service.past.trusted.had_ignored_request
}

/// True if the Service has ironlb's own sharing key, which is a request for the address of the other Services.
pub(crate) fn has_own_key(service: &Service) -> bool {
    service.sharing_key().is_some() && !service.has_foreign_key()
}
