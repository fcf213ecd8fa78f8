//! Reads back what the conditions of a Service say about one of its addresses.
//!
//! The conditions are all that a tenant can read, and all that a new leader knows about the last owner.

use std::net::IpAddr;

use ironlb_model::well_known::condition::{ADDRESS_ASSIGNED, ANNOUNCED};
use ironlb_model::{EipName, NodeName, Service};

/// The part of the message of `Announced` that is about this address. Empty without that condition.
pub(crate) fn announcement(service: &Service, address: IpAddr) -> &str {
    let message = service.shown_condition(ANNOUNCED).map_or("", |shown| &shown.message);
    let start = |address| {
        let label = format!("{address}: ");
        let later = message.find(&format!("; {label}")).map(|at| at + "; ".len());
        let at = if message.starts_with(&label) { 0 } else { later? };
        Some((at, at + label.len()))
    };
    // With several addresses, each part begins with its address.
    let Some((_, begin)) = start(address) else { return message };
    let end = service.addresses().filter_map(start).map(|(at, _)| at).filter(|at| *at > begin).min();
    message[begin..end.unwrap_or(message.len())].trim_end_matches("; ")
}

/// The nodes that answer for this address in Layer 2.
pub(crate) fn owners(service: &Service, address: IpAddr) -> Vec<NodeName> {
    let words: Vec<&str> = announcement(service, address).split(' ').collect();
    let owners = words.array_windows().filter_map(|words| match words {
        [before, node, "answers", "on"] if before.ends_with("node") => Some(NodeName::from(*node)),
        _ => None,
    });
    let mut owners: Vec<NodeName> = owners.collect();
    owners.dedup();
    owners
}

pub(crate) fn eip(service: &Service, address: IpAddr) -> Option<EipName> {
    let message = &service.shown_condition(ADDRESS_ASSIGNED)?.message;
    let label = format!("{address} from Eip ");
    message.split([',', ';']).find_map(|part| part.trim_start().strip_prefix(&label)).map(EipName::from)
}

/// True if the message of `AddressAssigned` says that no Eip would allocate this address. Its reason cannot show that,
/// because it names only the first problem of all addresses.
pub(crate) fn is_outside_eip(service: &Service, address: IpAddr) -> bool {
    let message = service.shown_condition(ADDRESS_ASSIGNED).map_or("", |shown| &shown.message);
    [format!("; {address} is no longer in "), format!(" excludes {address}, ")]
        .iter()
        .any(|text| message.contains(text))
}
