//! What a Service requests, and what it requested when it got its addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::{EipName, FamilyPolicy, IpFamily, Service};

/// The Eips that the Service names. A Service with two families may name an Eip for each.
pub fn names(service: &Service) -> impl Iterator<Item = &str> {
    names_in(service.wanted_eip.as_ref().map_or("", EipName::as_str))
}

fn names_in(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|name| !name.is_empty())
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

/// The text with the Eips that the Service named when it got this address, if that is recorded.
pub(crate) fn named_at_allocation(service: &Service, address: IpAddr) -> Option<&str> {
    let place = service.remembered.iter().position(|remembered| *remembered == address)?;
    let mut texts = service.requested_eip.as_ref()?.as_str().split(';');
    // One text is for all addresses.
    texts.clone().nth(place).or_else(|| texts.next())
}

/// True if the Service names the Eips of this text.
pub(crate) fn names_same_eips(service: &Service, text: &str) -> bool {
    service.wanted_eip.as_ref().map_or("", EipName::as_str) == text
        || names(service).collect::<BTreeSet<_>>() == names_in(text).collect()
}

/// True if the Service is known to name the same Eips as when it got this address.
pub(crate) fn names_as_at_allocation(service: &Service, address: IpAddr) -> bool {
    named_at_allocation(service, address).is_some_and(|text| names_same_eips(service, text))
}
