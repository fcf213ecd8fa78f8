//! Which Eip an address belongs to.
//!
//! Several Eips may list the same address. The address then belongs to the first Eip in this order: Eips that are Accepted, Eips
//! without condition `EipOverlap` (so the owner does not change), older Eips, names.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use crate::address::{predecessor, successor};
use crate::well_known::condition::ACCEPTED;
use crate::{AddressRange, ConditionStatus, Eip, Reason, ServiceId, Snapshot};

/// An Eip, as an index into [`Pools`]. The Eip with the lower index comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct EipIndex(usize);

impl EipIndex {
    /// The index as a number. The first index is 0.
    #[must_use]
    pub fn number(self) -> usize {
        self.0
    }
}

/// Addresses that an Eip lists but that belong to another Eip.
#[derive(Debug, Clone, Copy)]
pub struct Overlap {
    /// The addresses.
    pub range: AddressRange,
    /// The Eip that has the addresses.
    pub owner: EipIndex,
}

/// The Eips of a snapshot. Finds the Eip of an address.
#[derive(Debug)]
pub struct Pools<'a> {
    eips: Vec<&'a Arc<Eip>>,
    by_name: BTreeMap<&'a str, EipIndex>,
    /// Sorted and disjoint.
    segments: Vec<(AddressRange, EipIndex)>,
    overlaps: BTreeMap<EipIndex, Vec<Overlap>>,
}

impl<'a> Pools<'a> {
    /// Sorts the Eips and assigns each address to one of them.
    #[must_use]
    pub fn new(snapshot: &'a Snapshot) -> Self {
        let mut eips: Vec<&Arc<Eip>> = snapshot.eips.values().collect();
        eips.sort_by_cached_key(|eip| {
            let is = |kind| eip.status.conditions.iter().any(|c| c.kind == kind && c.status == ConditionStatus::True);
            (!is(ACCEPTED), is(Reason::EipOverlap.name()), eip.created, &eip.name)
        });
        let by_name = eips.iter().enumerate().map(|(i, eip)| (eip.name.as_str(), EipIndex(i))).collect();
        let (segments, overlaps) = divide(&eips);
        Self { eips, by_name, segments, overlaps }
    }

    /// Every Eip, in order.
    pub fn all(&self) -> impl Iterator<Item = (EipIndex, &'a Arc<Eip>)> + '_ {
        self.eips.iter().enumerate().map(|(i, eip)| (EipIndex(i), *eip))
    }

    /// The Eip with this index.
    #[must_use]
    pub fn eip(&self, index: EipIndex) -> &'a Arc<Eip> {
        self.eips[index.0]
    }

    /// The Eip with this name.
    #[must_use]
    pub fn named(&self, name: &str) -> Option<EipIndex> {
        self.by_name.get(name).copied()
    }

    /// The addresses that this Eip lists but that belong to other Eips.
    #[must_use]
    pub fn overlaps(&self, index: EipIndex) -> &[Overlap] {
        self.overlaps.get(&index).map_or(&[], Vec::as_slice)
    }

    /// The first Eip whose `spec.address` has this address.
    #[must_use]
    pub fn spanning(&self, address: IpAddr) -> Option<EipIndex> {
        let after = self.segments.partition_point(|(range, _)| range.first() <= address);
        let (range, eip) = self.segments.get(after.checked_sub(1)?)?;
        range.contains(address).then_some(*eip)
    }

    /// The Eip of an address that a Service holds. The first match counts:
    ///
    /// 1. the Eip whose `spec.address` has the address;
    /// 2. an Eip whose `status.used` lists the address for this Service;
    /// 3. an Eip whose `status.used` lists the address.
    ///
    /// The Service's label does not count, because users edit it.
    ///
    /// If several Eips list the address in `spec.address`, the Eip that lists it in `status.used` for this Service comes first. So the
    /// announcement of an address in use does not change when a user adds the address to another Eip.
    #[must_use]
    pub fn eip_of(&self, address: IpAddr, holder: &ServiceId) -> Option<EipIndex> {
        let lists = |i: &EipIndex| {
            self.eip(*i).status.used.get(&address).is_some_and(|holders| holders.binary_search(holder).is_ok())
        };
        if let Some(first) = self.spanning(address) {
            if self.overlaps.is_empty() || lists(&first) {
                return Some(first);
            }
            let others = self.overlaps.keys().copied();
            return others.filter(|i| self.eip(*i).spans(address)).find(lists).or(Some(first));
        }
        let listing = || self.all().filter_map(|(i, eip)| Some((i, eip.status.used.get(&address)?)));
        listing()
            .find(|(_, holders)| holders.binary_search(holder).is_ok())
            .or_else(|| listing().next())
            .map(|(i, _)| i)
    }
}

type Division = (Vec<(AddressRange, EipIndex)>, BTreeMap<EipIndex, Vec<Overlap>>);

/// Splits the addresses at the ends of all ranges. Between two ends, the same Eips list every address, and the first of these Eips gets the
/// addresses.
fn divide(eips: &[&Arc<Eip>]) -> Division {
    let mut ends: BTreeMap<IpAddr, (Vec<EipIndex>, Vec<EipIndex>)> = BTreeMap::new();
    for (i, eip) in eips.iter().enumerate() {
        for range in eip.span.ranges() {
            ends.entry(range.first()).or_default().0.push(EipIndex(i));
            if let Some(after) = successor(range.last()) {
                ends.entry(after).or_default().1.push(EipIndex(i));
            }
        }
    }
    let highest = IpAddr::V6(Ipv6Addr::from(u128::MAX));
    let mut segments = Vec::new();
    let mut overlaps: BTreeMap<EipIndex, Vec<Overlap>> = BTreeMap::new();
    let mut listing: BTreeSet<EipIndex> = BTreeSet::new();
    let mut walk = ends.into_iter().peekable();
    while let Some((first, (begin, end))) = walk.next() {
        // An Eip can have one range that ends here and another that begins here: remove before adding.
        for eip in &end {
            listing.remove(eip);
        }
        listing.extend(begin);
        let last = walk.peek().and_then(|(next, _)| predecessor(*next)).unwrap_or(highest);
        let mut listing = listing.iter().copied();
        let (Some(owner), Some(range)) = (listing.next(), AddressRange::new(first, last)) else { continue };
        segments.push((range, owner));
        for other in listing {
            overlaps.entry(other).or_default().push(Overlap { range, owner });
        }
    }
    (segments, overlaps)
}
