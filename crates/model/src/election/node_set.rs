//! A set of nodes. An election for 10,000 vips intersects tens of thousands of these sets, so a set is a bit field.

#![expect(missing_docs, clippy::must_use_candidate, reason = "these are the usual methods of a set")]

use std::collections::BTreeMap;

use smallvec::SmallVec;

use crate::{Endpoints, IpFamily, NodeName};

/// The nodes of one election, each with its index in a [`NodeSet`].
#[derive(Debug)]
pub struct NodeIndex<'a> {
    indexes: BTreeMap<&'a NodeName, usize>,
    pub all: NodeSet,
}

impl<'a> NodeIndex<'a> {
    pub fn new(names: impl Iterator<Item = &'a NodeName>) -> Self {
        let indexes: BTreeMap<&NodeName, usize> = names.zip(0..).collect();
        Self { all: NodeSet::filtered(indexes.len(), |_| true), indexes }
    }

    pub fn get(&self, node: &NodeName) -> Option<usize> {
        self.indexes.get(node).copied()
    }

    pub fn none(&self) -> NodeSet {
        NodeSet::none(self.indexes.len())
    }

    pub(crate) fn with_usable(&self, endpoints: &Endpoints, family: IpFamily) -> NodeSet {
        let mut nodes = self.none();
        // An EndpointSlice may name any number of nodes that do not exist. So the smaller side limits the work.
        if endpoints.usable_nodes(family).nth(self.indexes.len()).is_some() {
            self.indexes
                .iter()
                .filter(|(name, _)| endpoints.usable_on(name, family))
                .for_each(|(_, n)| nodes.insert(*n));
        } else {
            endpoints.usable_nodes(family).filter_map(|name| self.get(name)).for_each(|n| nodes.insert(n));
        }
        nodes
    }
}

/// A set of nodes by their index among the candidates. All sets of one election have the same size, so equal sets
/// compare equal.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct NodeSet(SmallVec<u64, 2>);

impl NodeSet {
    pub fn none(size: usize) -> Self {
        Self(std::iter::repeat_n(0, size.div_ceil(64)).collect())
    }

    pub fn filtered(size: usize, which: impl Fn(usize) -> bool) -> Self {
        let mut set = Self::none(size);
        for n in (0..size).filter(|n| which(*n)) {
            set.insert(n);
        }
        set
    }

    /// The positions of the `nodes` that pass the test.
    pub fn of<T>(nodes: &[T], test: impl Fn(&T) -> bool) -> Self {
        Self::filtered(nodes.len(), |n| test(&nodes[n]))
    }

    pub fn insert(&mut self, node: usize) {
        if let Some(word) = self.0.get_mut(node / 64) {
            *word |= 1 << (node % 64);
        }
    }

    pub fn contains(&self, node: usize) -> bool {
        self.0.get(node / 64).is_some_and(|word| word & (1 << (node % 64)) != 0)
    }

    pub fn is_empty(&self) -> bool {
        self.0.iter().all(|word| *word == 0)
    }

    pub fn len(&self) -> usize {
        self.0.iter().map(|word| usize::try_from(word.count_ones()).unwrap_or(64)).sum()
    }

    pub fn intersect(&mut self, other: &Self) {
        self.0.iter_mut().zip(&other.0).for_each(|(word, other)| *word &= other);
    }

    pub fn unite(&mut self, other: &Self) {
        self.0.iter_mut().zip(&other.0).for_each(|(word, other)| *word |= other);
    }

    /// The members of both sets; `None` if there are none.
    pub fn overlap(&self, other: &Self) -> Option<Self> {
        let mut both = self.clone();
        both.intersect(other);
        (!both.is_empty()).then_some(both)
    }

    /// The members in ascending order.
    pub fn iter(&self) -> impl Iterator<Item = usize> + '_ {
        self.0.iter().enumerate().flat_map(|(n, word)| {
            let mut left = *word;
            std::iter::from_fn(move || {
                let bit = usize::try_from(left.trailing_zeros()).ok().filter(|bit| *bit < 64)?;
                // Clears the lowest set bit.
                left &= left - 1;
                Some(n * 64 + bit)
            })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeSet;

    fn set(size: usize, members: &BTreeSet<usize>) -> NodeSet {
        NodeSet::filtered(size, |n| members.contains(&n))
    }

    proptest! {
        #[test]
        fn it_is_a_set(a in prop::collection::btree_set(0..130_usize, 0..40), b in prop::collection::btree_set(0..130_usize, 0..40)) {
            let (x, y) = (set(130, &a), set(130, &b));
            prop_assert_eq!(x.iter().collect::<BTreeSet<_>>(), a.clone());
            prop_assert_eq!(x.len(), a.len());
            prop_assert_eq!(x.is_empty(), a.is_empty());
            prop_assert!((0..200).all(|n| x.contains(n) == a.contains(&n)));
            let both: BTreeSet<usize> = a.intersection(&b).copied().collect();
            prop_assert_eq!(x.overlap(&y), (!both.is_empty()).then(|| set(130, &both)));
            let mut common = x.clone();
            common.intersect(&y);
            prop_assert_eq!(common, set(130, &both));
            let mut united = x;
            united.unite(&y);
            prop_assert_eq!(united, set(130, &a.union(&b).copied().collect()));
        }
    }
}
