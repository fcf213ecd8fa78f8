//! Which entries in `spec.externalIPs` are requests, and notes about the others. `in_use.rs` decides which entries
//! block an address.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::{Pools, Service, ServiceId, Snapshot};

use crate::cause::{OtherService, RefusalCause};
use crate::sharing::may_list;
use crate::taken::Taken;
use crate::verdict::ServiceVerdict;

/// True if the entries of this Service count as requests. Envoy Gateway writes the `addresses` of a Gateway there.
///
/// They never change an address that the Service has or had. kube-proxy may not apply source ranges to them.
pub(crate) fn are_requests(service: &Service) -> bool {
    !service.external_ips.is_empty()
        && !service.has_address()
        && service.past.record.all().next().is_none()
        && service.requested.is_empty()
        && service.source_ranges.is_none()
}

/// For each entry: the Service that lists it, or `None` if several do.
pub(crate) type Listers<'a> = BTreeMap<IpAddr, Option<&'a ServiceId>>;

pub(crate) fn listers(snapshot: &Snapshot) -> Listers<'_> {
    let mut listers = Listers::new();
    for (id, service) in snapshot.services.iter() {
        for address in &service.external_ips {
            listers.entry(*address).or_insert(Some(id)).take_if(|first| *first != id);
        }
    }
    listers
}

/// Adds notes about the entries of the Services at the positions `listing`. A Service gets each kind of note once,
/// however long the lists are.
///
/// These notes come last, because the first note is the reason of the condition, and later plans and speakers read some
/// reasons.
pub(crate) fn add_notes(services: &mut [ServiceVerdict], listing: &[usize], pools: &Pools<'_>, taken: &Taken<'_>) {
    if listing.is_empty() {
        return;
    }
    let holders = holders_by_address(services);

    let mut first_lister_of_vip: BTreeMap<IpAddr, usize> = BTreeMap::new();
    for &lister in listing {
        let service = &services[lister].service;
        let mut first_taken = None;
        for address in foreign_entries(&services[lister]) {
            let Some(&holder) = holders.get(&address).and_then(|all| all.first()) else { continue };
            let holder = &services[holder].service.id;
            let eip = pools.eip_of(address, holder);
            if !eip.is_some_and(|eip| may_list(service, address, pools.eip(eip).sharing, taken)) {
                first_lister_of_vip.entry(address).or_insert(lister);
                let by = OtherService::new(holder.clone(), service);
                first_taken.get_or_insert(RefusalCause::ExternalIpTaken { address, by });
            }
        }

        if services[lister].verdict.ours.is_ok() {
            let unannounced = find_unrestricted_entry(&services[lister], &holders, pools)
                .or_else(|| find_unannounced_entry(&services[lister], &holders, pools));
            services[lister].verdict.notes.extend(first_taken);
            services[lister].verdict.notes.extend(unannounced);
        }
    }

    // The holders of a listed vip get a note, too.
    for (address, lister) in first_lister_of_vip {
        for &holder in &holders[&address] {
            let by = OtherService::new(services[lister].service.id.clone(), &services[holder].service);
            services[holder].verdict.notes.push(RefusalCause::VipInExternalIps { address, by });
        }
    }
}

/// The entries that are not vips of the Service itself.
fn foreign_entries(lister: &ServiceVerdict) -> impl Iterator<Item = IpAddr> {
    lister.service.external_ips.iter().copied().filter(|address| lister.verdict.addresses().all(|own| own != *address))
}

/// The note about the first entry that escapes the source ranges: a vip of the Service, or a free address of an Eip.
fn find_unrestricted_entry(lister: &ServiceVerdict, holders: &Holders, pools: &Pools<'_>) -> Option<RefusalCause> {
    lister.service.source_ranges.as_ref()?;
    let own = lister.verdict.addresses().filter(|address| lister.service.external_ips.contains(address));
    let free = foreign_entries(lister).filter(|entry| !holders.contains_key(entry) && pools.spanning(*entry).is_some());
    own.chain(free).next().map(|address| RefusalCause::ExternalIpWithSourceRanges { address })
}

/// The note about the first entry that the user may have meant as a request: an address of an Eip without a holder.
fn find_unannounced_entry(lister: &ServiceVerdict, holders: &Holders, pools: &Pools<'_>) -> Option<RefusalCause> {
    // The Service must first get the address that it waits for.
    if !lister.verdict.unmet.is_empty() {
        return None;
    }
    for address in foreign_entries(lister).filter(|address| !holders.contains_key(address)) {
        if let Some(eip) = pools.spanning(address) {
            return Some(RefusalCause::ExternalIpNotAnnounced { address, eip: pools.eip(eip).name.clone() });
        }
    }
    None
}

/// For each vip: the positions of its Services.
type Holders = BTreeMap<IpAddr, Vec<usize>>;

fn holders_by_address(services: &[ServiceVerdict]) -> Holders {
    let mut holders = Holders::new();
    for (position, entry) in services.iter().enumerate() {
        for address in entry.verdict.addresses() {
            holders.entry(address).or_default().push(position);
        }
    }
    holders
}

#[cfg(test)]
mod tests;
