//! Which Eip an address belongs to.
//!
//! Several Eips may list the same address. The address then belongs to the first Eip in this order: Eips that are
//! Accepted, Eips without condition `EipOverlap` (so the owner does not change), older Eips, names.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;

use crate::address::{predecessor, successor};
use crate::well_known::condition::ACCEPTED;
use crate::{AddressRange, ConditionStatus, Eip, EipStatus, Reason, ResourceVersion, ServiceId, Snapshot};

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
    pub fn new<R, E>(snapshot: &'a Snapshot<R, E>) -> Self {
        let mut eips: Vec<&Arc<Eip>> = snapshot.eips.values().collect();
        eips.sort_by_cached_key(|eip| {
            let is_accepted = has_condition(eip, ACCEPTED);
            let shows_overlap = has_condition(eip, Reason::EipOverlap.name());
            (!is_accepted, shows_overlap, eip.created, &eip.name)
        });

        let by_name = eips.iter().enumerate().map(|(i, eip)| (eip.name.as_str(), EipIndex(i))).collect();
        let (segments, overlaps) = divide_addresses(&eips);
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

    /// The Eip of an address that a Service holds. The first match wins:
    ///
    /// 1. the Eip whose `spec.address` has the address;
    /// 2. an Eip whose `status.used` lists the address for this Service;
    /// 3. an Eip whose `status.used` lists the address.
    ///
    /// The Service's label is ignored, because users edit it.
    ///
    /// If several Eips list the address in `spec.address`, the Eip that lists it in `status.used` for this Service
    /// comes first. So the announcement of an address in use does not change when a user adds the address to another
    /// Eip.
    #[must_use]
    pub fn eip_of(&self, address: IpAddr, holder: &ServiceId) -> Option<EipIndex> {
        let Some(first) = self.spanning(address) else {
            return self.eip_by_status(address, holder);
        };
        if self.overlaps.is_empty() || lists_holder(self.eip(first), address, holder) {
            return Some(first);
        }

        for &other in self.overlaps.keys() {
            let eip = self.eip(other);
            if eip.spans(address) && lists_holder(eip, address, holder) {
                return Some(other);
            }
        }
        Some(first)
    }

    /// The Eips without the parts of their statuses that change neither their order nor [`Pools::eip_of`].
    pub fn trimmed_eips(&self) -> impl Iterator<Item = Eip> {
        self.eips.iter().map(|eip| {
            let mut trimmed = Eip::clone(eip);
            let EipStatus { mut used, mut conditions, .. } = std::mem::take(&mut trimmed.status);
            used.retain(|address, _| !self.overlaps.is_empty() || self.spanning(*address).is_none());
            conditions.retain(|one| [ACCEPTED, Reason::EipOverlap.name()].contains(&one.kind.as_str()));
            // A speaker compares the Eip of each vip with the last one. The version ends that comparison before the list.
            let version = if used.is_empty() { ResourceVersion(0) } else { eip.version };
            Eip { version, status: EipStatus { used, conditions, ..EipStatus::default() }, ..trimmed }
        })
    }

    /// Rules 2 and 3 of [`Pools::eip_of`].
    fn eip_by_status(&self, address: IpAddr, holder: &ServiceId) -> Option<EipIndex> {
        self.all()
            .find(|(_, eip)| lists_holder(eip, address, holder))
            .or_else(|| self.all().find(|(_, eip)| eip.status.used.contains_key(&address)))
            .map(|(index, _)| index)
    }
}

/// True if the Eip has this condition with the status `True`.
fn has_condition(eip: &Eip, kind: &str) -> bool {
    eip.status.conditions.iter().any(|condition| condition.kind == kind && condition.status == ConditionStatus::True)
}

/// True if `status.used` of the Eip lists the address for this Service.
fn lists_holder(eip: &Eip, address: IpAddr, holder: &ServiceId) -> bool {
    eip.status.used.get(&address).is_some_and(|holders| holders.binary_search(holder).is_ok())
}

/// An address at which ranges of Eips start or end.
#[derive(Default)]
struct Boundary {
    /// The Eips with a range that starts at this address.
    starting: Vec<EipIndex>,
    /// The Eips with a range that ends just before this address.
    ended: Vec<EipIndex>,
}

fn find_boundaries(eips: &[&Arc<Eip>]) -> BTreeMap<IpAddr, Boundary> {
    let mut boundaries: BTreeMap<IpAddr, Boundary> = BTreeMap::new();
    for (i, eip) in eips.iter().enumerate() {
        for range in eip.span.ranges() {
            boundaries.entry(range.first()).or_default().starting.push(EipIndex(i));
            if let Some(after) = successor(range.last()) {
                boundaries.entry(after).or_default().ended.push(EipIndex(i));
            }
        }
    }
    boundaries
}

/// The fields `segments` and `overlaps` of [`Pools`].
type Division = (Vec<(AddressRange, EipIndex)>, BTreeMap<EipIndex, Vec<Overlap>>);

/// Splits the addresses at the boundaries of all ranges. Between two boundaries, the same Eips list every address, and
/// the first of these Eips gets the addresses.
fn divide_addresses(eips: &[&Arc<Eip>]) -> Division {
    let highest = IpAddr::V6(Ipv6Addr::from(u128::MAX));
    let mut segments = Vec::new();
    let mut overlaps: BTreeMap<EipIndex, Vec<Overlap>> = BTreeMap::new();
    let mut current_eips: BTreeSet<EipIndex> = BTreeSet::new();

    let mut boundaries = find_boundaries(eips).into_iter().peekable();
    while let Some((first, boundary)) = boundaries.next() {
        // An Eip can have one range that ends here and another that begins here: remove before adding.
        for eip in &boundary.ended {
            current_eips.remove(eip);
        }
        current_eips.extend(boundary.starting);
        let Some(&owner) = current_eips.first() else { continue };

        let last = boundaries.peek().and_then(|(next, _)| predecessor(*next)).unwrap_or(highest);
        let Some(range) = AddressRange::new(first, last) else { continue };
        segments.push((range, owner));
        for &other in current_eips.iter().skip(1) {
            overlaps.entry(other).or_default().push(Overlap { range, owner });
        }
    }
    (segments, overlaps)
}
