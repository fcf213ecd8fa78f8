//! How long a released address stays blocked for other Services: `reuseDelay` of an Eip.
//!
//! No object shows when an address was released, so the controller remembers the time. A new leader knows only addresses that were released
//! since it became leader.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Eip, Service, ServiceId, Snapshot, Timestamp};

use crate::overlay::Released;

/// The holders of addresses in the last snapshot, and the addresses that were released since then.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Reuse {
    /// Sorted by address.
    held: Vec<(IpAddr, Arc<Service>)>,
    released: BTreeMap<IpAddr, (BTreeSet<ServiceId>, Timestamp)>,
}

impl Reuse {
    /// Notes a write of these addresses. A user may delete the Service before any snapshot shows them.
    ///
    /// The next [`Reuse::observe`] forgets the addresses that still have a holder.
    pub fn note_written(&mut self, service: &ServiceId, addresses: &[IpAddr], now: Timestamp) {
        for address in addresses {
            self.released.entry(*address).or_insert((BTreeSet::new(), now)).0.insert(service.clone());
        }
    }

    /// Compares the holders of addresses with the earlier ones. Returns the addresses that no other Service gets now.
    ///
    /// `written` has the addresses that the controller wrote to Services and the snapshot does not show yet.
    pub fn observe<'w>(
        &mut self,
        snapshot: &Snapshot,
        written: impl Iterator<Item = (&'w ServiceId, &'w [IpAddr])>,
        now: Timestamp,
    ) -> BTreeMap<IpAddr, Released> {
        let delayed: Vec<&Eip> =
            snapshot.eips.values().map(AsRef::as_ref).filter(|eip| !eip.reuse_delay.is_zero()).collect();
        let delay = |address: IpAddr| -> Option<Duration> {
            delayed.iter().filter(|eip| eip.spans(address)).map(|eip| eip.reuse_delay).max()
        };
        let held = if delayed.is_empty() { Vec::new() } else { holders(snapshot, written) };
        let is_held = |address: &IpAddr| held.binary_search_by_key(address, |(a, _)| *a).is_ok();
        for group in self.held.chunk_by(|(a, _), (b, _)| a == b) {
            let Some((address, _)) = group.first() else { continue };
            if !is_held(address) && delay(*address).is_some() {
                self.released.insert(*address, (group.iter().map(|(_, holder)| holder.id.clone()).collect(), now));
            }
        }
        let mut kept = BTreeMap::new();
        // The Eip's current delay counts, so a change has an effect at once.
        self.released.retain(|address, (by, at)| {
            let until = delay(*address).map(|delay| *at + delay).filter(|until| *until > now && !is_held(address));
            if let Some(until) = until {
                kept.insert(*address, Released { by: by.clone(), until });
            }
            until.is_some()
        });
        self.held = held;
        kept
    }
}

/// Each address with each Service that holds it, sorted by address.
fn holders<'w>(
    snapshot: &Snapshot,
    written: impl Iterator<Item = (&'w ServiceId, &'w [IpAddr])>,
) -> Vec<(IpAddr, Arc<Service>)> {
    let shown = snapshot.services.values().flat_map(|service| service.addresses().map(|a| (a, Arc::clone(service))));
    let written = written.filter_map(|(id, addresses)| {
        let service = snapshot.services.get(id)?;
        Some(addresses.iter().map(|address| (*address, Arc::clone(service))))
    });
    let mut held: Vec<(IpAddr, Arc<Service>)> = shown.chain(written.flatten()).collect();
    held.sort_by_key(|(address, _)| *address);
    held
}
