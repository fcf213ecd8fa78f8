//! Keeps one result for each key, and computes only those whose inputs differ (`docs/design/memos.md`).

use std::sync::Arc;

use crate::SharedMap;
use crate::shared_map::join;

/// The inputs for one key: the value in the main map, and its details if it has any.
type Row<'a, A, B> = (&'a Arc<A>, Option<&'a Arc<B>>);

/// Two maps with one kind of key, such as the Services and their endpoints.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MapPair<K: Ord, A, B> {
    /// Only its keys have a row.
    pub main: SharedMap<K, A>,
    /// Further inputs for some of these keys.
    pub details: SharedMap<K, B>,
}

impl<K: Ord, A, B> MapPair<K, A, B> {
    /// Copies no entry.
    #[must_use]
    pub fn new(main: &SharedMap<K, A>, details: &SharedMap<K, B>) -> Self {
        Self { main: main.clone(), details: details.clone() }
    }

    /// The row of this key.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<Row<'_, A, B>> {
        Some((self.main.get(key)?, self.details.get(key)))
    }

    /// Each key that has changed in one of the maps, in order, with its new row.
    pub fn changes<'a>(&'a self, older: &'a Self) -> impl Iterator<Item = (&'a K, Option<Row<'a, A, B>>)> {
        let main = self.main.differences(&older.main).map(|one| (one.key, one.new));
        let details = self.details.differences(&older.details).map(|one| (one.key, one.new));
        join(main, details).map(|(key, main, details)| {
            // The map that has not changed needs a search.
            let main = main.unwrap_or_else(|| self.main.get(key));
            (key, main.map(|main| (main, details.unwrap_or_else(|| self.details.get(key)))))
        })
    }
}

impl<K: Ord, A, B> Default for MapPair<K, A, B> {
    fn default() -> Self {
        Self { main: SharedMap::default(), details: SharedMap::default() }
    }
}

/// The last inputs of a function, and its result `V` for each key `K`.
///
/// The inputs are a [`MapPair`] of `A` and `B`, and `C`, which is common to all keys. A memo is only a cache: an empty
/// one gives the same results.
#[derive(Debug, Clone)]
pub struct Memo<C, K: Ord, A, B, V> {
    common: Option<C>,
    inputs: MapPair<K, A, B>,
    results: SharedMap<K, V>,
}

impl<C: Clone + PartialEq, K: Ord + Clone, A, B, V: PartialEq> Memo<C, K, A, B, V> {
    /// The results of `compute` for the keys of `main`. It runs only for the keys whose inputs have changed, and for
    /// all keys if `common` has. A result that is equal to the last one keeps its allocation.
    ///
    /// `compute` must read nothing but its arguments and what follows from `common`.
    ///
    /// # Panics
    /// A debug build also computes all keys, and panics if a kept result is stale.
    pub fn update(
        &mut self,
        common: &C,
        main: &SharedMap<K, A>,
        details: &SharedMap<K, B>,
        mut compute: impl FnMut(&K, &Arc<A>, Option<&Arc<B>>) -> Option<V>,
    ) -> SharedMap<K, V> {
        let older = std::mem::replace(&mut self.inputs, MapPair::new(main, details));
        if self.common.as_ref() == Some(common) {
            self.compute_changed(&older, &mut compute);
            debug_assert!(self.results == self.compute_all(compute), "stale {}", std::any::type_name::<V>());
        } else {
            self.common = Some(common.clone());
            self.results = self.compute_all(compute);
        }
        self.results.clone()
    }

    /// [`Memo::update`] for details that no [`SharedMap`] has. They must be sorted by key, and all are compared.
    pub fn update_with_listed(
        &mut self,
        common: &C,
        main: &SharedMap<K, A>,
        details: impl Iterator<Item = (K, B)>,
        compute: impl FnMut(&K, &Arc<A>, Option<&Arc<B>>) -> Option<V>,
    ) -> SharedMap<K, V>
    where
        B: PartialEq,
    {
        let details = sharing_values(details, &self.inputs.details);
        self.update(common, main, &details, compute)
    }

    fn compute_changed(
        &mut self,
        older: &MapPair<K, A, B>,
        mut compute: impl FnMut(&K, &Arc<A>, Option<&Arc<B>>) -> Option<V>,
    ) {
        let mut previous = None;
        for (key, row) in self.inputs.changes(older) {
            let result = row.and_then(|(main, details)| compute(key, main, details));
            self.results.set(key, result.map(|result| share(result, self.results.get(key), &mut previous)));
        }
    }

    /// A failover waits for this, so it needs no search.
    fn compute_all(&self, mut compute: impl FnMut(&K, &Arc<A>, Option<&Arc<B>>) -> Option<V>) -> SharedMap<K, V> {
        let rows = join(self.inputs.main.iter(), self.inputs.details.iter());
        let results = rows.filter_map(|(key, main, details)| Some((key.clone(), compute(key, main?, details)?)));
        sharing_values(results, &self.results)
    }
}

impl<C, K: Ord, A, B, V> Default for Memo<C, K, A, B, V> {
    fn default() -> Self {
        Self { common: None, inputs: MapPair::default(), results: SharedMap::default() }
    }
}

/// A map of these sorted entries. Their values keep the allocations of `older` if they are equal.
fn sharing_values<K: Ord, V: PartialEq>(
    entries: impl Iterator<Item = (K, V)>,
    older: &SharedMap<K, V>,
) -> SharedMap<K, V> {
    let (mut older, mut previous) = (older.iter().peekable(), None);
    SharedMap::from_sorted(entries.map(|(key, value)| {
        let old = loop {
            match older.next_if(|(other, _)| **other <= key) {
                Some((other, _)) if *other != key => {}
                found => break found.map(|(_, old)| old),
            }
        };
        let value = share(value, old, &mut previous);
        (key, value)
    }))
}

/// Reuses the `old` value of the key, or the `previous` new value. Many keys have the same one, which then needs memory
/// only once.
fn share<V: PartialEq>(value: V, old: Option<&Arc<V>>, previous: &mut Option<Arc<V>>) -> Arc<V> {
    match old.into_iter().chain(&*previous).find(|known| ***known == value) {
        Some(known) => Arc::clone(known),
        None => Arc::clone(previous.insert(Arc::new(value))),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    type Numbers = Memo<u8, u16, u8, u8, u8>;

    /// Some keys have no result, and many results are equal.
    fn function(common: u8, key: u16, main: u8, details: Option<u8>) -> Option<u8> {
        (main != 0).then(|| common + main + 4 * details.map_or(0, |details| details + 1) + u8::from(key > 99))
    }

    proptest! {
        /// Each change sets or removes a range of keys in one of the maps.
        #[test]
        fn results_follow_all_inputs_and_only_changed_keys_are_computed(
            steps in prop::collection::vec(
                (
                    prop::bool::weighted(0.2),
                    prop::collection::vec((any::<bool>(), 0..150_u16, 1..80_u16, prop::option::weighted(0.8, 0..3_u8)), 0..4),
                ),
                0..10,
            ),
        ) {
            let (mut common, mut inputs) = (0, MapPair::<u16, u8, u8>::default());
            let (mut memo, mut listed) = (Numbers::default(), Numbers::default());
            for (is_common, changes) in steps {
                let (older, last) = (inputs.clone(), memo.results.clone());
                common += u8::from(is_common);
                let touched: usize = changes.iter().map(|(_, _, count, _)| usize::from(*count)).sum();
                for (is_main, first, count, value) in changes {
                    let map = if is_main { &mut inputs.main } else { &mut inputs.details };
                    (first..first + count).for_each(|key| map.set(&key, value.map(Arc::new)));
                }
                let compute = |key: &u16, main: &Arc<u8>, details: Option<&Arc<u8>>| {
                    function(common, *key, **main, details.map(|details| **details))
                };

                let results = memo.update(&common, &inputs.main, &inputs.details, compute);
                let details = inputs.details.iter().map(|(key, value)| (*key, **value));
                prop_assert_eq!(&listed.update_with_listed(&common, &inputs.main, details, compute), &results);

                let each = inputs.main.iter().filter_map(|(key, main)| Some((key, compute(key, main, inputs.details.get(key))?)));
                prop_assert!(results.iter().map(|(key, value)| (key, **value)).eq(each));
                prop_assert!(results.differences(&last).all(|one| one.old != one.new), "an equal result is new");
                prop_assert!(inputs.changes(&older).count() <= touched);
            }
        }
    }

    #[test]
    #[cfg(debug_assertions)]
    #[should_panic = "stale u8"]
    fn debug_build_finds_an_input_that_is_not_compared() {
        let (mut memo, main) = (Numbers::default(), SharedMap::from_iter([(1, Arc::new(1))]));
        for hidden in [1, 2] {
            memo.update(&0, &main, &SharedMap::default(), |_, _, _| Some(hidden));
        }
    }
}
