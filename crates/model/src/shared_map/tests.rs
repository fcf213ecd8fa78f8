use std::collections::BTreeSet;

use proptest::prelude::*;

use super::*;

fn numbers(keys: impl IntoIterator<Item = u16>) -> SharedMap<u16, u8> {
    keys.into_iter().map(|key| (key, Arc::new(0))).collect()
}

proptest! {
    /// Each step sets or removes ranges of keys, so that chunks split and become empty.
    #[test]
    fn behaves_like_an_ordinary_map(
        steps in prop::collection::vec(
            prop::collection::vec((0..400_u16, 1..100_u16, prop::option::weighted(0.7, 0..2_u8)), 1..4),
            0..12,
        ),
    ) {
        let (mut map, mut reference) = (SharedMap::default(), BTreeMap::new());
        for ranges in steps {
            let (old_map, old_reference) = (map.clone(), reference.clone());
            let mut touched = BTreeSet::new();
            for (key, value) in ranges.into_iter().flat_map(|(first, count, value)| (first..first + count).map(move |key| (key, value))) {
                map.set(&key, value.map(Arc::new));
                match value {
                    Some(value) => reference.insert(key, Arc::new(value)),
                    None => reference.remove(&key),
                };
                prop_assert_eq!(map.get(&key), reference.get(&key));
                touched.insert(key);
            }
            prop_assert!(map.iter().eq(&reference) && old_map.iter().eq(&old_reference));
            prop_assert!(reference.iter().all(|(key, value)| map.get(key) == Some(value)));
            prop_assert_eq!((map.len(), map.is_empty()), (reference.len(), reference.is_empty()));

            let both = touched.iter().map(|key| (key, old_reference.get(key), reference.get(key)));
            let expected = Vec::from_iter(both.filter(|(_, old, new)| old.is_some() || new.is_some()));
            let with_other_chunks: SharedMap<_, _> = map.iter().rev().map(|(key, one)| (*key, Arc::clone(one))).collect();
            for new in [&map, &with_other_chunks] {
                prop_assert_eq!(*new == old_map, reference == old_reference);
                let found = new.differences(&old_map).map(|Difference { key, old, new }| (key, old, new));
                prop_assert_eq!(&Vec::from_iter(found), &expected);
            }
        }
    }

    #[test]
    fn one_pass_finds_what_a_search_for_each_key_finds(
        own in prop::collection::btree_set(0..150_u16, 0..100),
        others in prop::collection::btree_set(0..150_u16, 0..100),
    ) {
        let (map, others): (_, SharedMap<_, _>) = (numbers(own), others.iter().map(|key| (*key, Arc::new(*key))).collect());

        prop_assert!(map.beside(&others).eq(others.keys().map(|key| (key, map.get(key)))));
    }
}

#[test]
fn comparison_reads_only_the_changed_chunks_also_if_the_others_have_shifted() {
    let old = numbers((0..650).map(|key| key * 100));
    type Change = fn(&mut SharedMap<u16, u8>);
    let table: [(&str, Change, usize); 6] = [
        ("a new value", |map| map.insert(50_000, Arc::new(1)), CHUNK),
        ("two distant values", |map| [0, 60_000].into_iter().for_each(|key| map.insert(key, Arc::new(1))), 2 * CHUNK),
        ("a split", |map| (1..=32).for_each(|key| map.insert(key, Arc::new(1))), 2 * CHUNK),
        ("a chunk less", |map| map.retain(|key, _| *key >= 3200), 0),
        ("the same value", |map| map.insert(100, Arc::clone(&map[&100])), 0),
        ("a missing key", |map| map.set(&1, None), 0),
    ];

    for (what, change, read) in table {
        let mut new = old.clone();
        change(&mut new);
        assert_eq!(new.not_shared_with(&old).count(), read, "{what}");
    }
}
