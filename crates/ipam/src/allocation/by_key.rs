//! Which address a sharing key gives a Service that requests none. `sharing.rs` decides whether Services may share.
//!
//! ironlb's own key is a request for the address of the other Services. The key of another project only permits
//! sharing, because many manifests put one such key on all Services. It changes neither the Eips of a Service nor the
//! nodes that can announce its address.

use std::net::IpAddr;

use ironlb_model::{EipIndex, Service, Sharing};

use super::{Allocation, AllocationResult};
use crate::cause::{NotShared, OtherService, RefusalCause};
use crate::need::{Grant, Need};
use crate::sharers::have_same_nodes;
use crate::sharing;

impl<'a> Allocation<'a> {
    /// An address that Services with the same sharing key hold.
    pub(super) fn address_of_key(&mut self, service: &'a Service, need: &Need) -> Option<Grant> {
        service.sharing_key()?;
        // The address that the Service held before comes first.
        let remembered = need.remembered.filter(|address| !self.taken.is_free(*address));
        let mut held = Vec::from_iter(remembered.into_iter().chain(self.taken.with_key_of(service, need.family)));
        held.retain(|address| !need.replaces.contains(address));

        let offered = self.offered_now(service, need);
        let mut joinable = held.into_iter().filter_map(|address| self.join_by_key(service, need, address).ok());
        joinable.find(|(address, eip)| offered.contains(eip) || self.asks_to_join(service, need, *address))
    }

    /// True if more than the key of another project leads the Service to this address.
    fn asks_to_join(&self, service: &Service, need: &Need, address: IpAddr) -> bool {
        !service.has_foreign_key() || need.remembered == Some(address) || self.is_reserved_for(service, address)
    }

    /// This address of the sharing key, if the Service would get it by a request. Unless it asks for the address, it
    /// must not depend on the pods of another Service, because it could answer on an address of its own.
    fn join_by_key(&self, service: &Service, need: &Need, address: IpAddr) -> AllocationResult {
        let joined = self.allocate_address(service, need, address)?;
        if !self.asks_to_join(service, need, address)
            && let Some(other) =
                self.taken.holders_to_compare(address, service).find(|one| !have_same_nodes(one, service))
        {
            return Err(RefusalCause::SharingWouldMoveOwner {
                address,
                by: OtherService::new(other.id.clone(), service),
            });
        }
        Ok(joined)
    }

    /// The address of the deleted Service with this name, if the search for a free address could give it.
    pub(super) fn address_before_deletion(&mut self, service: &'a Service, need: &Need) -> Option<Grant> {
        let former = *self.overlay.former.get(&(service.id.clone(), need.family))?;
        let eip = self.offered_now(service, need).into_iter().find(|eip| self.pools.pool(*eip).contains(former))?;
        (self.allocate_from(eip, service, need) == Ok(former)).then_some((former, eip))
    }

    /// `None` if the Service has no sharing key, or if these Eips allow all sharing and no holder has the key.
    pub(super) fn why_not_shared(&self, service: &'a Service, need: &Need, eips: &[EipIndex]) -> Option<NotShared> {
        service.sharing_key()?;
        for address in self.taken.with_key_of(service, need.family) {
            let Some(eip) = self.pools.spanning(address).filter(|eip| eips.contains(eip)) else { continue };
            let mut with_key = self.taken.holders_to_compare(address, service).filter(|one| one.has_same_key(service));
            if with_key.any(|holder| sharing::lets_share(self.pools.eip(eip).sharing, holder, service))
                && let Err(cause) = self.join_by_key(service, need, address)
            {
                return Some(NotShared::Refused(cause));
            }
        }

        let limited = eips.iter().map(|eip| self.pools.eip(*eip)).find(|eip| eip.sharing != Sharing::Cluster)?;
        Some(NotShared::Limited { eip: limited.name.clone(), sharing: limited.sharing })
    }
}
