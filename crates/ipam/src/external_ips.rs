//! Notes about entries in `spec.externalIPs`. `in_use.rs` decides which entries block an address.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::Pools;

use crate::cause::{OtherService, RefusalCause};
use crate::verdict::ServiceVerdict;

/// Adds notes about the entries of the Services at the places `listing`. A Service gets each kind of note once, however long the lists are.
///
/// These notes come last, because the first note is the reason of the condition, and later plans and speakers read some reasons.
pub(crate) fn note(services: &mut [ServiceVerdict], listing: &[usize], pools: &Pools<'_>) {
    if listing.is_empty() {
        return;
    }
    let mut holders: BTreeMap<IpAddr, Vec<usize>> = BTreeMap::new();
    for (place, entry) in services.iter().enumerate() {
        entry.verdict.addresses().for_each(|address| holders.entry(address).or_default().push(place));
    }
    // For each listed vip, the first Service that lists it.
    let mut listed: BTreeMap<IpAddr, usize> = BTreeMap::new();
    let mut notes: Vec<(usize, RefusalCause)> = Vec::new();
    let other =
        |of: usize, reader: usize| OtherService::new(services[of].service.id.clone(), &services[reader].service);
    for place in listing.iter().copied() {
        let ServiceVerdict { service, verdict } = &services[place];
        let (mut taken, mut unannounced) = (None, None);
        for address in service.external_ips.iter().copied().filter(|a| verdict.addresses().all(|own| own != *a)) {
            if let Some(holder) = holders.get(&address).and_then(|holders| holders.first()) {
                listed.entry(address).or_insert(place);
                taken.get_or_insert_with(|| RefusalCause::ExternalIpTaken { address, by: other(*holder, place) });
            } else if let Some(eip) = pools.spanning(address).filter(|_| service.requested.is_empty()) {
                let eip = &pools.eip(eip).name;
                unannounced.get_or_insert_with(|| RefusalCause::ExternalIpNotAnnounced { address, eip: eip.clone() });
            }
        }
        if verdict.ours.is_ok() {
            notes.extend(taken.into_iter().chain(unannounced).map(|note| (place, note)));
        }
    }
    for (address, by) in listed {
        let holders = holders.get(&address).into_iter().flatten();
        notes.extend(
            holders.map(|holder| (*holder, RefusalCause::VipInExternalIps { address, by: other(by, *holder) })),
        );
    }
    for (place, note) in notes {
        services[place].verdict.notes.push(note);
    }
}

#[cfg(test)]
mod tests;
