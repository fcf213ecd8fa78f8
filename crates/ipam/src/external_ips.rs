//! What an entry in `spec.externalIPs` means for the addresses of Eips.
//!
//! kube-proxy sends traffic for such an address to the Service that lists it, so ironlb avoids the address. But each tenant can list any
//! address. So an entry blocks only an address that its namespace could also get.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::{EipIndex, NamespaceName, Pools, Service, Snapshot};

use crate::plan::ServiceVerdict;
use crate::precedence::matches_namespace;
use crate::reason::{OtherService, Reason};

/// The entries that block an address, each with its Service.
pub(crate) fn blocking<'a>(snapshot: &'a Snapshot, pools: &Pools<'_>) -> Vec<(IpAddr, &'a Service)> {
    let services = || snapshot.services.values().map(AsRef::as_ref);
    let entries = services().flat_map(|service| service.external_ips.iter().map(move |address| (*address, service)));
    let mut entries: Vec<(IpAddr, &Service)> =
        entries.filter(|(address, _)| pools.spanning(*address).is_some()).collect();
    if entries.is_empty() {
        return entries;
    }
    let held: BTreeSet<IpAddr> = services().flat_map(Service::addresses).collect();
    let mut blocked: BTreeMap<(EipIndex, &NamespaceName), BTreeSet<IpAddr>> = BTreeMap::new();
    entries.retain(|(address, service)| {
        let Some(index) = pools.spanning(*address) else { return false };
        let (eip, namespace) = (pools.eip(index), &service.id.namespace);
        // `serviceSelector` does not matter, because a tenant chooses the labels of its Services.
        let may_use = !eip.enforce_selectors || matches_namespace(eip, namespace, snapshot);
        let is_reserved = || eip.reservations.iter().any(|reservation| reservation.addresses.contains(*address));
        // A Service whose status was lost gets its address back. Its annotation is no proof, because a tenant can write it.
        let was_held =
            || eip.status.used.get(address).into_iter().flatten().any(|id| snapshot.services.contains_key(id));
        if !may_use || held.contains(address) || was_held() || is_reserved() {
            return false;
        }
        let Some(quota) = eip.addresses_per_namespace else { return true };
        let blocked = blocked.entry((index, namespace)).or_default();
        u64::try_from(blocked.len()).is_ok_and(|count| count < quota) && blocked.insert(*address)
    });
    entries
}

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
    let mut notes: Vec<(usize, Reason)> = Vec::new();
    let other =
        |of: usize, reader: usize| OtherService::new(services[of].service.id.clone(), &services[reader].service);
    for place in listing.iter().copied() {
        let ServiceVerdict { service, verdict } = &services[place];
        let (mut taken, mut unannounced) = (None, None);
        for address in service.external_ips.iter().copied().filter(|a| verdict.addresses().all(|own| own != *a)) {
            if let Some(holder) = holders.get(&address).and_then(|holders| holders.first()) {
                listed.entry(address).or_insert(place);
                taken.get_or_insert_with(|| Reason::ExternalIpTaken { address, by: other(*holder, place) });
            } else if let Some(eip) = pools.spanning(address).filter(|_| service.requested.is_empty()) {
                let eip = &pools.eip(eip).name;
                unannounced.get_or_insert_with(|| Reason::ExternalIpNotAnnounced { address, eip: eip.clone() });
            }
        }
        if verdict.ours.is_ok() {
            notes.extend(taken.into_iter().chain(unannounced).map(|note| (place, note)));
        }
    }
    for (address, by) in listed {
        let holders = holders.get(&address).into_iter().flatten();
        notes.extend(holders.map(|holder| (*holder, Reason::VipInExternalIps { address, by: other(by, *holder) })));
    }
    for (place, note) in notes {
        services[place].verdict.notes.push(note);
    }
}

#[cfg(test)]
mod tests;
