//! A sorted map whose copies share all that has not changed.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::ops::Index;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The usual number of entries in a chunk. Chosen: a change copies one chunk and the list of all chunks, so the square
/// root of the number of Services is best.
const CHUNK: usize = 32;

type Chunk<K, V> = Arc<Vec<(K, Arc<V>)>>;

/// A sorted map whose copies share all that has not changed.
///
/// Each change of a Service or a pod makes a new snapshot, and three threads compare it with the last one. Both
/// snapshots share all chunks but one, so neither the change nor the comparison reads the other entries.
#[derive(Serialize, Deserialize)]
pub struct SharedMap<K, V> {
    /// No chunk is empty.
    chunks: Arc<Vec<Chunk<K, V>>>,
}

/// An entry that was added, removed or replaced. Both values may still be equal, because a tenant decides how long that
/// comparison takes.
#[derive(Debug)]
pub struct Difference<'a, K, V> {
    /// The key.
    pub key: &'a K,
    /// The value in the older map.
    pub old: Option<&'a Arc<V>>,
    /// The value in the newer map.
    pub new: Option<&'a Arc<V>>,
}

impl<K, V> SharedMap<K, V> {
    /// The keys must ascend.
    pub(crate) fn from_sorted(entries: impl Iterator<Item = (K, Arc<V>)>) -> Self {
        let (mut entries, mut chunks) = (entries.peekable(), Vec::new());
        while entries.peek().is_some() {
            let mut chunk = Vec::with_capacity(CHUNK);
            chunk.extend(entries.by_ref().take(CHUNK));
            chunks.push(Arc::new(chunk));
        }
        Self { chunks: Arc::new(chunks) }
    }

    /// The number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.chunks.iter().map(|chunk| chunk.len()).sum()
    }

    /// True if the map has no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.chunks.is_empty()
    }

    /// All entries, sorted by key.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &Arc<V>)> + Clone {
        self.chunks.iter().flat_map(|chunk| chunk.iter()).map(|(key, value)| (key, value))
    }

    /// All keys, sorted.
    pub fn keys(&self) -> impl DoubleEndedIterator<Item = &K> + Clone {
        self.iter().map(|(key, _)| key)
    }

    /// All values, sorted by key.
    pub fn values(&self) -> impl DoubleEndedIterator<Item = &Arc<V>> + Clone {
        self.iter().map(|(_, value)| value)
    }
}

impl<K: Ord, V> SharedMap<K, V> {
    /// The value of this key.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<&Arc<V>> {
        let (chunk, Ok(index)) = self.locate(key) else { return None };
        Some(&self.chunks[chunk][index].1)
    }

    /// True if the map has this key.
    #[must_use]
    pub fn contains_key(&self, key: &K) -> bool {
        self.get(key).is_some()
    }

    /// Each value of `others`, with the value that its key has in this map. One pass replaces a search for each.
    pub fn beside<'a, W>(&'a self, others: &'a SharedMap<K, W>) -> impl Iterator<Item = (&'a W, Option<&'a Arc<V>>)> {
        join(others.iter(), self.iter()).filter_map(|(_, other, own)| Some((other?.as_ref(), own)))
    }

    /// What has changed since `older`, sorted by key. Reads only the chunks that the two maps do not share.
    pub fn differences<'a>(&'a self, older: &'a Self) -> impl Iterator<Item = Difference<'a, K, V>> {
        let entries = join(older.not_shared_with(self), self.not_shared_with(older));
        let changed = entries.filter(|(_, old, new)| old.map(Arc::as_ptr) != new.map(Arc::as_ptr));
        changed.map(|(key, old, new)| Difference { key, old, new })
    }

    /// The entries of the chunks that the other map does not have.
    fn not_shared_with<'a>(&'a self, other: &'a Self) -> impl Iterator<Item = (&'a K, &'a Arc<V>)> {
        let chunks = if Arc::ptr_eq(&self.chunks, &other.chunks) { &[] } else { self.chunks.as_slice() };
        let mut others = other.chunks.iter().peekable();
        let not_shared = chunks.iter().filter(move |own| {
            // A split or a removal shifts all later chunks, so their keys align the two lists.
            while others.next_if(|chunk| !Arc::ptr_eq(chunk, own) && first_key(chunk) < first_key(own)).is_some() {}
            others.next_if(|chunk| Arc::ptr_eq(chunk, own)).is_none()
        });
        not_shared.flat_map(|chunk| chunk.iter()).map(|(key, value)| (key, value))
    }

    /// The number of the chunk for this key, and the index at which that chunk has the key or would get it.
    fn locate(&self, key: &K) -> (usize, Result<usize, usize>) {
        // A first pass over all keys fills a map in their order, which needs no search.
        if let Some(last) = self.chunks.last().filter(|chunk| chunk.last().is_some_and(|(highest, _)| highest < key)) {
            return (self.chunks.len() - 1, Err(last.len()));
        }
        let number = self.chunks.partition_point(|chunk| first_key(chunk) <= Some(key)).saturating_sub(1);
        (number, self.chunks.get(number).map_or(Err(0), |chunk| chunk.binary_search_by(|(other, _)| other.cmp(key))))
    }
}

impl<K: Ord + Clone, V> SharedMap<K, V> {
    /// Adds or replaces a value. The same allocation again leaves the map shared.
    pub fn insert(&mut self, key: K, value: Arc<V>) {
        let (number, place) = self.locate(&key);
        if place.is_ok_and(|index| Arc::ptr_eq(&self.chunks[number][index].1, &value)) {
            return;
        }
        let chunks = Arc::make_mut(&mut self.chunks);
        let Some(chunk) = chunks.get_mut(number).map(Arc::make_mut) else {
            return chunks.push(Arc::new(vec![(key, value)]));
        };

        match place {
            Ok(index) => chunk[index].1 = value,
            Err(index) => chunk.insert(index, (key, value)),
        }
        if chunk.len() >= 2 * CHUNK {
            let second_half = chunk.split_off(CHUNK);
            chunk.shrink_to_fit();
            chunks.insert(number + 1, Arc::new(second_half));
        }
    }

    /// Returns the old value. A missing key leaves the map shared.
    pub fn remove(&mut self, key: &K) -> Option<Arc<V>> {
        let (number, Ok(index)) = self.locate(key) else { return None };
        let chunks = Arc::make_mut(&mut self.chunks);
        let (_, old) = Arc::make_mut(&mut chunks[number]).remove(index);
        if chunks[number].is_empty() {
            chunks.remove(number);
        }
        Some(old)
    }

    /// Inserts the value, or removes the key if there is none.
    pub fn set(&mut self, key: &K, value: Option<Arc<V>>) {
        match value {
            Some(value) => self.insert(key.clone(), value),
            None => _ = self.remove(key),
        }
    }

    /// The value of this key, in a chunk that is no longer shared.
    pub fn get_mut(&mut self, key: &K) -> Option<&mut Arc<V>> {
        let (number, Ok(index)) = self.locate(key) else { return None };
        Some(&mut Arc::make_mut(&mut Arc::make_mut(&mut self.chunks)[number])[index].1)
    }

    /// All values, in chunks that are no longer shared.
    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut Arc<V>> {
        Arc::make_mut(&mut self.chunks).iter_mut().flat_map(Arc::make_mut).map(|(_, value)| value)
    }

    /// Removes each entry that fails the test.
    pub fn retain(&mut self, test: impl Fn(&K, &Arc<V>) -> bool) {
        for (key, _) in self.clone().iter().filter(|(key, value)| !test(key, value)) {
            self.remove(key);
        }
    }
}

fn first_key<K, V>(chunk: &Chunk<K, V>) -> Option<&K> {
    chunk.first().map(|(key, _)| key)
}

/// Each key of two sorted lists once, with its values in both.
pub fn join<'a, K: Ord + 'a, A, B>(
    left: impl Iterator<Item = (&'a K, A)>,
    right: impl Iterator<Item = (&'a K, B)>,
) -> impl Iterator<Item = (&'a K, Option<A>, Option<B>)> {
    let (mut left, mut right) = (left.peekable(), right.peekable());
    std::iter::from_fn(move || {
        let (key, order) = match (left.peek(), right.peek()) {
            (Some((one, _)), Some((other, _))) => match one.cmp(other) {
                Ordering::Greater => (*other, Ordering::Greater),
                order => (*one, order),
            },
            (Some((one, _)), None) => (*one, Ordering::Less),
            (None, Some((other, _))) => (*other, Ordering::Greater),
            (None, None) => return None,
        };
        let of_left = left.next_if(|_| order.is_le()).map(|(_, value)| value);
        Some((key, of_left, right.next_if(|_| order.is_ge()).map(|(_, value)| value)))
    })
}

impl<K, V> Default for SharedMap<K, V> {
    fn default() -> Self {
        Self { chunks: Arc::default() }
    }
}

impl<K, V> Clone for SharedMap<K, V> {
    fn clone(&self) -> Self {
        Self { chunks: Arc::clone(&self.chunks) }
    }
}

impl<K: fmt::Debug, V: fmt::Debug> fmt::Debug for SharedMap<K, V> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

/// Equal maps can have different chunks.
impl<K: Ord, V: PartialEq> PartialEq for SharedMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.differences(other).all(|Difference { old, new, .. }| old == new)
    }
}

impl<K: Ord, V: Eq> Eq for SharedMap<K, V> {}

impl<K: Ord, V> Index<&K> for SharedMap<K, V> {
    type Output = Arc<V>;

    /// For tests. Panics if the key is missing.
    fn index(&self, key: &K) -> &Arc<V> {
        self.get(key).expect("the map has the key")
    }
}

/// Of several entries with one key, the last counts.
impl<K: Ord, V> FromIterator<(K, Arc<V>)> for SharedMap<K, V> {
    fn from_iter<I: IntoIterator<Item = (K, Arc<V>)>>(entries: I) -> Self {
        BTreeMap::from_iter(entries).into()
    }
}

impl<K, V> From<BTreeMap<K, Arc<V>>> for SharedMap<K, V> {
    fn from(map: BTreeMap<K, Arc<V>>) -> Self {
        Self::from_sorted(map.into_iter())
    }
}

#[cfg(test)]
mod tests;
