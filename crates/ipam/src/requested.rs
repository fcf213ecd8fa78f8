//! What a Service requests, and what it requested when it got its addresses.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::{ADDRESS_ASSIGNED, EipName, FamilyPolicy, IpFamily, Service};

use crate::reason::HELD_IN_OTHER_EIP;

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
///
/// `kubectl replace` removes the annotations, but not the status. So the message of the condition is a second record.
pub(crate) fn named_at_allocation(service: &Service, address: IpAddr) -> Option<&str> {
    in_annotation(service, address).or_else(|| in_condition(service, address))
}

fn in_annotation(service: &Service, address: IpAddr) -> Option<&str> {
    let place = service.remembered.iter().position(|remembered| *remembered == address)?;
    let mut texts = service.requested_eip.as_ref()?.as_str().split(';');
    // One text is for all addresses.
    texts.clone().nth(place).or_else(|| texts.next())
}

const FROM: &str = " from Eip ";
const NAMED: &str = " (requested from Eip ";

/// How the message of `ironlb.io/AddressAssigned` shows a vip. `named` is the record. It is left out if it is empty or the Eip of the vip,
/// because no address moves in either case until the user names another Eip.
pub(crate) fn vip_text(address: IpAddr, eip: Option<&EipName>, named: &str) -> String {
    let eip = eip.map(EipName::as_str);
    let (from, is_implied) = (eip.map_or(["", ""], |eip| [FROM, eip]), named.is_empty() || eip == Some(named));
    let record = if is_implied { [""; 3] } else { [NAMED, named, ")"] };
    [&address.to_string(), from[0], from[1], record[0], record[1], record[2]].concat()
}

/// Reads the record from a [`vip_text`].
fn in_condition(service: &Service, address: IpAddr) -> Option<&str> {
    let shown = service.condition(ADDRESS_ASSIGNED).filter(|_| service.addresses().any(|held| held == address))?;
    let (vips, address) = (shown.message.split(';').next()?, address.to_string());
    let starts = std::iter::once(0).chain(vips.match_indices(", ").map(|(at, comma)| at + comma.len()));
    let mut rests = starts.filter_map(|start| vips.get(start..)?.strip_prefix(&address));
    let rest = rests.find(|rest| rest.is_empty() || rest.starts_with([' ', ',']))?;
    let (eip, rest) = match rest.strip_prefix(FROM) {
        Some(rest) => rest.split_at_checked(rest.find([' ', ',']).unwrap_or(rest.len()))?,
        None => ("", rest),
    };
    match rest.strip_prefix(NAMED) {
        Some(rest) => Some(rest.split_once(')')?.0),
        // An earlier version of ironlb wrote this message, without the record.
        None if shown.reason == HELD_IN_OTHER_EIP => None,
        None => Some(eip),
    }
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
