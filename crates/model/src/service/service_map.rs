//! A value for each Service, in a map whose copies share all that has not changed.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::{Endpoints, Service, ServiceId, SharedMap};

/// The usual number of entries in a chunk. Chosen: a change copies one chunk and the list of all chunks, so the square
/// root of the number of Services is best.
const CHUNK: usize = 32;

type Entry<V> = (ServiceId, Arc<V>);

/// The endpoints of each Service.
pub type EndpointsMap = ServiceMap<Endpoints>;

/// A value for each Service with endpoints, sorted by Service.
///
/// Each change of a pod makes a new snapshot, and three threads compare it with the last one. Both snapshots share all
/// chunks but one, so neither the copy nor the comparison reads the other Services.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ServiceMap<V> {
    /// No chunk is empty.
    chunks: Vec<Arc<Vec<Entry<V>>>>,
}

/// A Service whose value was replaced. Both may still be equal, because a tenant decides how long that comparison
/// takes.
#[derive(Debug, Clone, Copy)]
pub struct Replaced<'a, V> {
    /// The Service.
    pub id: &'a ServiceId,
    /// Its value in the older map.
    pub old: &'a Arc<V>,
    /// Its value in the newer map.
    pub new: &'a Arc<V>,
}

impl<V> ServiceMap<V> {
    /// `None` for a Service without an EndpointSlice.
    #[must_use]
    pub fn get(&self, id: &ServiceId) -> Option<&Arc<V>> {
        let chunk = self.chunks.get(self.chunk_for(id))?;
        Some(&chunk[search(chunk, id).ok()?].1)
    }

    /// All entries, sorted by Service.
    pub fn iter(&self) -> impl Iterator<Item = (&ServiceId, &Arc<V>)> {
        self.chunks.iter().flat_map(|chunk| chunk.iter()).map(|(id, value)| (id, value))
    }

    /// Each of these Services with its value. Both maps have the same order, so one pass replaces a search for each.
    pub fn beside<'a>(
        &'a self,
        services: &'a SharedMap<ServiceId, Service>,
    ) -> impl Iterator<Item = (&'a Service, Option<&'a Arc<V>>)> {
        let mut entries = self.iter().peekable();
        services.iter().map(move |(id, service)| {
            while entries.next_if(|(other, _)| *other < id).is_some() {}
            (service.as_ref(), entries.next_if(|(other, _)| *other == id).map(|(_, value)| value))
        })
    }

    /// Adds or replaces the value of a Service.
    pub fn insert(&mut self, id: ServiceId, value: Arc<V>) {
        let number = self.chunk_for(&id);
        let Some(chunk) = self.chunks.get_mut(number).map(Arc::make_mut) else {
            return self.chunks.push(Arc::new(vec![(id, value)]));
        };

        match search(chunk, &id) {
            Ok(index) => chunk[index].1 = value,
            Err(index) => chunk.insert(index, (id, value)),
        }
        if chunk.len() >= 2 * CHUNK {
            let second_half = chunk.split_off(CHUNK);
            self.chunks.insert(number + 1, Arc::new(second_half));
        }
    }

    /// Does nothing if the Service has no entry.
    pub fn remove(&mut self, id: &ServiceId) {
        let number = self.chunk_for(id);
        let Some(chunk) = self.chunks.get_mut(number).map(Arc::make_mut) else { return };
        chunk.retain(|(other, _)| other != id);
        if chunk.is_empty() {
            self.chunks.remove(number);
        }
    }

    /// `None` unless both maps have the same Services.
    #[must_use]
    pub fn replaced_since<'a>(&'a self, older: &'a Self) -> Option<Vec<Replaced<'a, V>>> {
        let mut replaced = Vec::new();
        let mut old_entries = older.not_shared_with(self);
        for (id, new) in self.not_shared_with(older) {
            let (_, old) = old_entries.next().filter(|(old_id, _)| old_id == id)?;
            if !Arc::ptr_eq(old, new) {
                replaced.push(Replaced { id, old, new });
            }
        }
        old_entries.next().is_none().then_some(replaced)
    }

    /// The entries of the chunks that the other map does not have at the same position.
    fn not_shared_with<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = &'a Entry<V>> {
        let chunks = self.chunks.iter().enumerate();
        chunks
            .filter(|(number, own)| other.chunks.get(*number).is_none_or(|chunk| !Arc::ptr_eq(chunk, own)))
            .flat_map(|(_, chunk)| chunk.iter())
    }

    /// The last chunk that begins at or before this Service, or else 0.
    fn chunk_for(&self, id: &ServiceId) -> usize {
        self.chunks.partition_point(|chunk| chunk.first().is_some_and(|(first, _)| first <= id)).saturating_sub(1)
    }
}

fn search<V>(chunk: &[Entry<V>], id: &ServiceId) -> Result<usize, usize> {
    chunk.binary_search_by(|(other, _)| other.cmp(id))
}

/// Equal maps can have different chunks.
impl<V: Eq> PartialEq for ServiceMap<V> {
    fn eq(&self, other: &Self) -> bool {
        self.not_shared_with(other).eq(other.not_shared_with(self))
    }
}

impl<V: Eq> Eq for ServiceMap<V> {}

/// Takes each Service at most once, in any order.
impl<V> FromIterator<Entry<V>> for ServiceMap<V> {
    fn from_iter<I: IntoIterator<Item = Entry<V>>>(entries: I) -> Self {
        let mut entries = Vec::from_iter(entries);
        entries.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));

        let count = entries.len().div_ceil(CHUNK);
        let mut entries = entries.into_iter();
        Self { chunks: (0..count).map(|_| Arc::new(entries.by_ref().take(CHUNK).collect())).collect() }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;
    use crate::{Endpoint, IpFamily, PodKey};

    fn entry(service: u16, pod: u8) -> Entry<Endpoints> {
        let pod = PodKey::of(&pod.to_string());
        let endpoint =
            Endpoint { node: None, pod, family: IpFamily::V4, ready: true, serving: true, terminating: false };
        (ServiceId::new("default", &format!("s{service:04}")), Arc::new(Endpoints::new(vec![endpoint])))
    }

    proptest! {
        /// Each step sets or removes a range of Services, so that chunks split and become empty.
        #[test]
        fn behaves_like_an_ordinary_map(
            steps in prop::collection::vec((0..150_u16, 1..100_u16, prop::option::weighted(0.7, 0..2_u8)), 0..12),
        ) {
            let (mut map, mut reference) = (EndpointsMap::default(), BTreeMap::new());
            for (first, count, pod) in steps {
                let (old_map, old_reference) = (map.clone(), reference.clone());
                let entries: Vec<_> = (first..first + count).map(|n| entry(n, pod.unwrap_or_default())).collect();
                for (id, endpoints) in &entries {
                    if pod.is_some() {
                        map.insert(id.clone(), Arc::clone(endpoints));
                        reference.insert(id.clone(), Arc::clone(endpoints));
                    } else {
                        map.remove(id);
                        reference.remove(id);
                    }
                    prop_assert_eq!(map.get(id), reference.get(id));
                }
                prop_assert!(map.iter().eq(&reference) && old_map.iter().eq(&old_reference));
                prop_assert!(reference.iter().all(|(id, endpoints)| map.get(id) == Some(endpoints)));

                let set: Vec<_> = entries.iter().map(|(id, _)| id).filter(|id| reference.contains_key(id)).collect();
                let expected = reference.keys().eq(old_reference.keys()).then_some(set);
                let with_other_chunks: EndpointsMap = reference.clone().into_iter().rev().collect();
                for new in [&map, &with_other_chunks] {
                    prop_assert_eq!(*new == old_map, reference == old_reference);
                    let found = new.replaced_since(&old_map).map(|all| all.iter().map(|one| one.id).collect());
                    prop_assert_eq!(&found, &expected);
                }
            }
        }
    }

    proptest! {
        #[test]
        fn one_pass_finds_what_a_search_for_each_service_finds(
            with_value in prop::collection::btree_set(0..150_u16, 0..100),
            services in prop::collection::btree_set(0..150_u16, 0..100),
        ) {
            let map: EndpointsMap = with_value.into_iter().map(|number| entry(number, 0)).collect();
            let ids = services.into_iter().map(|number| entry(number, 0).0);
            let services = ids.map(|id| (id.clone(), Arc::new(Service { id, ..crate::testing::service(&[]) })));
            let services = SharedMap::from(BTreeMap::from_iter(services));

            let searched = services.iter().map(|(id, service)| (service.as_ref(), map.get(id)));
            prop_assert!(map.beside(&services).eq(searched));
        }
    }

    #[test]
    fn comparison_after_a_change_reads_one_chunk() {
        let collected: EndpointsMap = (0..1000).map(|service| entry(service, 0)).collect();
        let mut inserted = EndpointsMap::default();
        collected.iter().for_each(|(id, endpoints)| inserted.insert(id.clone(), Arc::clone(endpoints)));

        for old in [collected, inserted] {
            let (mut new, (id, endpoints)) = (old.clone(), entry(500, 1));
            new.insert(id, endpoints);
            assert_eq!(new.not_shared_with(&old).count(), CHUNK);
        }
    }
}
