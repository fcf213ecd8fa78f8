//! What a Service requests, and what it requested when it got its addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::{EipName, FamilyPolicy, IpFamily, Service};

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

/// Whether the Service names other Eips than when it got this address. `None` without a record, as after
/// `kubectl replace`.
pub(crate) fn has_changed_eip(service: &Service, address: IpAddr) -> Option<bool> {
    let before = &service.record.addresses.iter().find(|allocated| allocated.ip == address)?.requested_eip;
    let as_set = |text| names_in(text).collect::<BTreeSet<_>>();
    Some(*before != service.wanted_eip && as_set(before.as_ref()) != as_set(service.wanted_eip.as_ref()))
}
