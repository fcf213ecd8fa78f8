//! Reduces the endpoints of each Service to what one stage of a speaker reads.
//!
//! The stage gets only the result. So it can be skipped while the result is equal, however the pods change.

use std::sync::Arc;

use crate::shared_map::join;
use crate::{Endpoints, EndpointsMap, Service, ServiceMap};

/// The last inputs and their result.
#[derive(Debug, Clone, Default)]
pub struct Reducer<V> {
    services: ServiceMap<Service>,
    endpoints: EndpointsMap,
    reduced: ServiceMap<V>,
}

impl<V: Eq> Reducer<V> {
    /// Applies `reduce`, which must be the same pure function in each call, to each Service with endpoints.
    ///
    /// This reads only the Services whose object or endpoints have changed, and the result shares all else with the
    /// last one.
    pub fn update(
        &mut self,
        services: &ServiceMap<Service>,
        endpoints: &EndpointsMap,
        reduce: impl Fn(&Service, &Endpoints) -> V,
    ) -> ServiceMap<V> {
        let new_services = services.differences(&self.services).map(|one| (one.key, one.new));
        let new_endpoints = endpoints.differences(&self.endpoints).map(|one| (one.key, one.new));

        let mut previous: Option<Arc<V>> = None;
        for (id, service, of_service) in join(new_services, new_endpoints) {
            // The input that has not changed needs a search.
            let service = service.unwrap_or_else(|| services.get(id));
            let Some((service, of_service)) = service.zip(of_service.unwrap_or_else(|| endpoints.get(id))) else {
                self.reduced.remove(id);
                continue;
            };

            let value = reduce(service, of_service);
            if self.reduced.get(id).is_none_or(|old| **old != value) {
                // Most Services have the same value, which then needs memory only once.
                let shared = previous.take_if(|previous| **previous == value).unwrap_or_else(|| Arc::new(value));
                self.reduced.insert(id.clone(), Arc::clone(previous.insert(shared)));
            }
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

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use proptest::prelude::*;

    use super::*;
    use crate::{Endpoint, IpFamily, PodKey, ServiceId, WallTime};

    fn id(number: u16) -> ServiceId {
        ServiceId::new("default", &format!("s{number:03}"))
    }

    fn pods(count: u8) -> Arc<Endpoints> {
        let pod = |number: u8| Endpoint {
            node: None,
            pod: PodKey::of(&number.to_string()),
            family: IpFamily::V4,
            ready: true,
            serving: true,
            terminating: false,
        };
        Arc::new(Endpoints::new((0..count).map(pod).collect()))
    }

    proptest! {
        /// Each change sets or removes a range of Services, or their endpoints.
        #[test]
        fn result_follows_both_inputs_and_only_changed_services_are_reduced(
            steps in prop::collection::vec(
                prop::collection::vec((any::<bool>(), 0..150_u16, 1..80_u16, prop::option::weighted(0.8, 0..3_u8)), 0..4),
                0..10,
            ),
        ) {
            let (mut services, mut endpoints) = (ServiceMap::default(), EndpointsMap::default());
            let (mut reducer, calls) = (Reducer::default(), Cell::new(0));
            let reduce = |service: &Service, all: &Endpoints| (service.created, all.all().len());
            for changes in steps {
                let touched: usize = changes.iter().map(|(_, _, count, _)| usize::from(*count)).sum();
                for (is_service, first, count, value) in changes {
                    for id in (first..first + count).map(id) {
                        let service = |at: u8| Service { created: WallTime(at.into()), ..Service::example(id.clone()) };
                        if is_service {
                            services.set(&id, value.map(service).map(Arc::new));
                        } else {
                            endpoints.set(&id, value.map(pods));
                        }
                    }
                }

                let reduced = reducer.update(&services, &endpoints, |service, all| {
                    calls.update(|count| count + 1);
                    reduce(service, all)
                });

                let each = services.iter().filter_map(|(id, one)| Some((id, reduce(one, endpoints.get(id)?))));
                prop_assert!(reduced.iter().map(|(id, value)| (id, **value)).eq(each));
                prop_assert!(calls.take() <= touched);
            }
        }
    }
}
