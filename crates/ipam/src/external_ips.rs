//! Notes about entries in `spec.externalIPs`. `in_use.rs` decides which entries block an address.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::Pools;

use crate::cause::{OtherService, RefusalCause};
use crate::verdict::ServiceVerdict;

/// Adds notes about the entries of the Services at the positions `listing`. A Service gets each kind of note once,
/// however long the lists are.
///
/// These notes come last, because the first note is the reason of the condition, and later plans and speakers read some
/// reasons.
pub(crate) fn add_notes(services: &mut [ServiceVerdict], listing: &[usize], pools: &Pools<'_>) {
    if listing.is_empty() {
        return;
    }
    let holders = holders_by_address(services);

    let mut first_lister_of_vip: BTreeMap<IpAddr, usize> = BTreeMap::new();
    for &lister in listing {
        let ServiceVerdict { service, verdict } = &services[lister];
        let mut taken = None;
        let mut unannounced = None;
        for &address in &service.external_ips {
            if verdict.addresses().any(|own| own == address) {
                continue;
            }
            if let Some(&holder) = holders.get(&address).and_then(|holders| holders.first()) {
                first_lister_of_vip.entry(address).or_insert(lister);
                if taken.is_none() {
                    let by = OtherService::new(services[holder].service.id.clone(), service);
                    taken = Some(RefusalCause::ExternalIpTaken { address, by });
                }
            } else if unannounced.is_none()
                && service.requested.is_empty()
                && let Some(eip) = pools.spanning(address)
            {
                unannounced = Some(RefusalCause::ExternalIpNotAnnounced { address, eip: pools.eip(eip).name.clone() });
            }
        }
        if verdict.ours.is_ok() {
            services[lister].verdict.notes.extend([taken, unannounced].into_iter().flatten());
        }
    }

    for (address, lister) in first_lister_of_vip {
        for &holder in &holders[&address] {
            let by = OtherService::new(services[lister].service.id.clone(), &services[holder].service);
            services[holder].verdict.notes.push(RefusalCause::VipInExternalIps { address, by });
        }
    }
}

/// For each vip: the positions of its Services.
fn holders_by_address(services: &[ServiceVerdict]) -> BTreeMap<IpAddr, Vec<usize>> {
    let mut holders: BTreeMap<IpAddr, Vec<usize>> = BTreeMap::new();
    for (position, entry) in services.iter().enumerate() {
        for address in entry.verdict.addresses() {
            holders.entry(address).or_default().push(position);
        }
    }
    holders
}

#[cfg(test)]
mod tests;
