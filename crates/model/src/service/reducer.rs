//! Reduces the endpoints of each Service to what one stage of a speaker reads.
//!
//! The stage gets only the result. So it can be skipped while the result is equal, however the pods change.

use std::sync::Arc;

use crate::{Endpoints, EndpointsMap, Replaced, Service, ServiceId, ServiceMap, SharedMap};

/// The last inputs and their result.
#[derive(Debug, Clone, Default)]
pub struct Reducer<V> {
    services: SharedMap<ServiceId, Service>,
    endpoints: EndpointsMap,
    reduced: ServiceMap<V>,
}

impl<V: Clone + Eq> Reducer<V> {
    /// Applies `reduce`, which must be the same pure function in each call, to each Service with endpoints.
    ///
    /// If only endpoints were replaced, this reads only those, and the result shares all else with the last one.
    pub fn update(
        &mut self,
        services: &SharedMap<ServiceId, Service>,
        endpoints: &EndpointsMap,
        reduce: impl Fn(&Service, &Endpoints) -> V,
    ) -> ServiceMap<V> {
        if *services == self.services
            && let Some(replaced) = endpoints.replaced_since(&self.endpoints)
        {
            for Replaced { id, new, .. } in replaced {
                let Some(service) = services.get(id) else { continue };
                let value = reduce(service, new);
                if self.reduced.get(id).is_none_or(|old| **old != value) {
                    self.reduced.insert(id.clone(), Arc::new(value));
                }
            }
        } else {
            self.reduced = reduce_all(services, endpoints, reduce);
        }
        (self.services, self.endpoints) = (services.clone(), endpoints.clone());
        self.last()
    }

    /// The result of the last call.
    #[must_use]
    pub fn last(&self) -> ServiceMap<V> {
        self.reduced.clone()
    }
}

fn reduce_all<V: Eq>(
    services: &SharedMap<ServiceId, Service>,
    endpoints: &EndpointsMap,
    reduce: impl Fn(&Service, &Endpoints) -> V,
) -> ServiceMap<V> {
    let mut entries: Vec<(ServiceId, Arc<V>)> = Vec::with_capacity(services.len());
    for (service, of_service) in endpoints.beside(services) {
        let Some(of_service) = of_service else { continue };
        let value = reduce(service, of_service);
        // Most Services have the same value, which then needs memory only once.
        let shared = entries.last().map(|(_, last)| last).filter(|last| ***last == value).cloned();
        entries.push((service.id.clone(), shared.unwrap_or_else(|| Arc::new(value))));
    }
    ServiceMap::from_iter(entries)
}
