//! How many addresses of an Eip a namespace may hold.
//!
//! A quota refuses new addresses. No Service loses an address. Each address in a status counts, whoever serves it,
//! because a tenant can make an address look like that of another load balancer. An address that several Services of a
//! namespace share counts once. An address that is kept after a change of the range still counts.
//! A reservation for a Service overrides the quota, and its address does not count.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::{AddressRange, EipIndex, NamespaceName, Service};

use crate::allocatable::AllocatablePools;
use crate::cause::RefusalCause;
use crate::reserved::Reserved;
use crate::taken::Taken;

/// The addresses that each namespace holds, of the Eips with a quota.
#[derive(Debug)]
pub(crate) struct Quotas<'a> {
    held: BTreeMap<EipIndex, BTreeMap<&'a NamespaceName, Held>>,
    reserved: &'a Reserved<'a>,
}

#[derive(Debug, Default)]
struct Held {
    addresses: BTreeSet<IpAddr>,
    /// Those of `addresses` that no Eip has in its range.
    outside: BTreeSet<IpAddr>,
}

impl<'a> Quotas<'a> {
    pub(crate) fn new(pools: &AllocatablePools<'a>, reserved: &'a Reserved<'a>, taken: &Taken<'a>) -> Self {
        let mut quotas = Self { held: BTreeMap::new(), reserved };
        for (index, eip) in pools.all().filter(|(_, eip)| eip.addresses_per_namespace.is_some()) {
            let namespaces = quotas.held.entry(index).or_default();
            let outside = eip.status.used.keys().filter(|address| pools.spanning(**address).is_none());
            for (address, holder) in outside.flat_map(|address| taken.held_in(AddressRange::single(*address))) {
                if pools.eip_of(address, &holder.id) == Some(index) {
                    let held = namespaces.entry(&holder.id.namespace).or_default();
                    held.addresses.insert(address);
                    held.outside.insert(address);
                }
            }
            for (address, holder) in eip.span.ranges().iter().flat_map(|range| taken.held_in(*range)) {
                if pools.spanning(address) == Some(index) {
                    quotas.add(index, address, holder);
                }
            }
        }
        quotas
    }

    pub(crate) fn add(&mut self, eip: EipIndex, address: IpAddr, service: &'a Service) {
        let Some(namespaces) = self.held.get_mut(&eip) else { return };
        // If a reserved address counted, the result would depend on the order of the Services, which a restore changes.
        let is_reserved = self.reserved.of(address).is_some_and(|entry| entry.reservation.reservee.includes(service));
        if !is_reserved {
            namespaces.entry(&service.id.namespace).or_default().addresses.insert(address);
        }
    }

    /// Error if the namespace would exceed the quota of this Eip. `address` is the requested address. The addresses in
    /// `replaces` do not count, because the Service releases them.
    pub(crate) fn check(
        &self,
        pools: &AllocatablePools<'_>,
        taken: &Taken<'_>,
        eip: EipIndex,
        service: &Service,
        address: Option<IpAddr>,
        replaces: &[IpAddr],
    ) -> Result<(), RefusalCause> {
        let Some(limit) = pools.eip(eip).addresses_per_namespace else { return Ok(()) };
        let Some(namespaces) = self.held.get(&eip) else { return Ok(()) };

        let namespace = &service.id.namespace;
        let none = Held::default();
        let Held { addresses: held, outside } = namespaces.get(namespace).unwrap_or(&none);
        // A shared address counts once.
        if address.is_some_and(|address| held.contains(&address)) {
            return Ok(());
        }

        // The namespace keeps an address that another of its Services shares.
        let mut released = 0;
        for &old in replaces {
            if held.contains(&old) && taken.others(old, service).all(|other| other.id.namespace != *namespace) {
                released += 1;
            }
        }

        let used = u64::try_from(held.len().saturating_sub(released)).unwrap_or(u64::MAX);
        // The administrator wants the old range back, so a move out of it passes. But the Services of a shared address
        // must not multiply it: all but the last one need room in the new range.
        let leaves_old_range = replaces.iter().any(|old| outside.contains(old));
        let has_room_in_range = u64::try_from(held.len() - outside.len()).is_ok_and(|in_range| in_range < limit);
        if used < limit || (leaves_old_range && (released > 0 || has_room_in_range)) {
            return Ok(());
        }
        Err(RefusalCause::QuotaExceeded { eip: pools.eip(eip).name.clone(), namespace: namespace.clone(), used, limit })
    }
}

#[cfg(test)]
mod tests;
