//! The Services by their addresses.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{MapPair, ReducedEndpoints, Served, Service, ServiceId, ServiceMap, Settings, SharedMap, ShortVec};

use crate::Snapshot;

/// The holders of each address of ironlb, sorted by name.
pub type HolderMap<E = ReducedEndpoints> = SharedMap<IpAddr, ShortVec<Served<E>>>;

/// Turns the changes of Services into changes of addresses. Like a [`Memo`](ironlb_model::Memo), it is only a cache.
#[derive(Debug, Clone, Default)]
pub struct HolderIndex<E> {
    settings: Settings,
    services: MapPair<ServiceId, Service, E>,
    holders: HolderMap<E>,
}

impl<E: Clone + Default> HolderIndex<E> {
    /// The Services of the snapshot, each with its value in `endpoints`.
    pub fn update(&mut self, snapshot: &Snapshot, endpoints: &ServiceMap<E>) -> HolderMap<E> {
        if self.settings != snapshot.settings {
            *self = Self { settings: snapshot.settings.clone(), ..Self::default() };
        }
        let older = std::mem::replace(&mut self.services, MapPair::new(&snapshot.services, endpoints));

        // A changed Service leaves its old addresses, and joins its new ones.
        let mut changes: Vec<(IpAddr, &ServiceId, Option<Served<E>>)> = Vec::new();
        for (id, row) in self.services.changes(&older) {
            if let Some(old) = older.main.get(id) {
                changes.extend(old.vips(&self.settings).map(|address| (address, id, None)));
            }
            if let Some((service, endpoints)) = row {
                let served = || Served { service: Arc::clone(service), endpoints: endpoints.cloned() };
                changes.extend(service.vips(&self.settings).map(|address| (address, id, Some(served()))));
            }
        }

        // Each list is written once, because a tenant decides how many Services share an address. The sort is stable.
        changes.sort_by_key(|(address, ..)| *address);
        for changed in changes.chunk_by_mut(|(one, ..), (other, ..)| one == other) {
            let (address, ..) = changed[0];
            let is_kept = |one: &&Served<E>| changed.binary_search_by_key(&&one.service.id, |(_, id, _)| id).is_err();
            let old = self.holders.get(&address).into_iter().flat_map(|old| old.iter());
            let mut holders: ShortVec<_> = old.filter(is_kept).cloned().collect();
            holders.extend(changed.iter_mut().filter_map(|(_, _, joined)| joined.take()));
            holders.sort_by(|one, other| one.service.id.cmp(&other.service.id));
            self.holders.set(&address, (!holders.is_empty()).then(|| Arc::new(holders)));
        }
        self.holders.clone()
    }
}
