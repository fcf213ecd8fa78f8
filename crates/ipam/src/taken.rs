//! Which addresses are taken, and which address is free.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ironlb_model::{
    AddressRange, ConflictDetection, EipIndex, IpFamily, NamespaceName, Pool, PoolSize, Service, Settings, Snapshot,
    successor,
};

use crate::allocatable::AllocatablePools;
use crate::overlay::Overlay;
use crate::reserved::Reserved;
use crate::sharers::Sharers;

/// A Service tries this many addresses of its sharing key in its own namespace, and as many in all. Chosen: a key has
/// several addresses only if ports, pods or Eips differ, and a tenant can put one key on thousands of Services.
const TRIED_FOR_KEY: usize = 8;

/// Every address that is not free, with its holders. A plan builds this value once and adds each address that it
/// allocates.
///
/// An address is taken if the status of any Service shows it, or if the controller wrote it to a Service and the
/// snapshot does not show that yet.
#[derive(Debug)]
pub(crate) struct Taken<'a> {
    settings: &'a Settings,
    holders: BTreeMap<IpAddr, Holders<'a>>,
    /// The addresses with several holders. They are few, so a search is fast.
    shared: BTreeMap<IpAddr, Sharers<'a>>,
    /// The addresses of Services with a sharing key. Each is there with the namespace of its holder, and without a
    /// namespace.
    keyed: BTreeSet<(&'a str, Option<&'a NamespaceName>, IpAddr)>,
    /// Addresses that ironlb does not allocate for now, although no Service holds them.
    blocked: BTreeSet<IpAddr>,
    /// The blocked addresses that a host outside the cluster uses.
    conflicts: BTreeSet<IpAddr>,
    /// Addresses that only the search for a free address skips. See [`Overlay::floating`].
    floating: BTreeSet<IpAddr>,
    /// See [`Overlay::deleted`].
    deleted: BTreeSet<IpAddr>,
}

/// The holders of an address: nearly always one Service.
#[derive(Debug)]
struct Holders<'a> {
    first: &'a Service,
    others: Vec<&'a Service>,
}

impl<'a> Holders<'a> {
    fn iter(&self) -> impl Iterator<Item = &'a Service> {
        std::iter::once(self.first).chain(self.others.iter().copied())
    }
}

impl<'a> Taken<'a> {
    pub(crate) fn new(
        snapshot: &'a Snapshot,
        overlay: &Overlay,
        pools: &AllocatablePools<'_>,
        reserved: &Reserved<'_>,
    ) -> Self {
        let mut taken = Self::from_statuses(snapshot);
        taken.conflicts = enforced_conflicts(overlay, pools);
        taken.blocked = taken.conflicts.clone();
        taken.floating = skipped_floating(overlay, pools, reserved);
        taken.deleted = overlay.deleted.clone();

        for (id, addresses) in &overlay.written {
            // A deleted Service holds no address.
            let Some(service) = snapshot.services.get(id) else { continue };
            for address in addresses {
                taken.add(*address, service);
            }
        }
        taken
    }

    fn from_statuses(snapshot: &'a Snapshot) -> Self {
        let mut shown: Vec<(IpAddr, &Service)> = Vec::new();
        for service in snapshot.services.values() {
            shown.extend(service.addresses().map(|address| (address, service.as_ref())));
        }
        let keyed = shown.iter().flat_map(|(address, holder)| keyed_entries(*address, holder)).collect();

        // A stable sort keeps the holders of one address in the order of their names.
        shown.sort_by_key(|(address, _)| *address);
        let settings = &snapshot.settings;
        let mut holders = Vec::with_capacity(shown.len());
        let mut shared = BTreeMap::new();
        for group in shown.chunk_by(|(a, _), (b, _)| a == b) {
            let (address, first) = group[0];
            let of_address = Holders { first, others: group[1..].iter().map(|(_, other)| *other).collect() };
            if group.len() > 1 {
                shared.insert(address, Sharers::new(address, of_address.iter().collect(), settings));
            }
            holders.push((address, of_address));
        }

        // A map is built much faster from a sorted list than by single inserts.
        let holders = BTreeMap::from_iter(holders);
        Self {
            settings,
            holders,
            shared,
            keyed,
            blocked: BTreeSet::new(),
            conflicts: BTreeSet::new(),
            floating: BTreeSet::new(),
            deleted: BTreeSet::new(),
        }
    }

    /// Keeps this address from Services that accept any address.
    pub(crate) fn block(&mut self, address: IpAddr) {
        self.blocked.insert(address);
    }

    pub(crate) fn add(&mut self, address: IpAddr, service: &'a Service) {
        self.keyed.extend(keyed_entries(address, service));
        let holders = self.holders.entry(address).or_insert(Holders { first: service, others: Vec::new() });
        if holders.first.id == service.id {
            return;
        }

        let sharers =
            self.shared.entry(address).or_insert_with(|| Sharers::new(address, vec![holders.first], self.settings));
        let is_new = sharers.add(address, service, self.settings);
        if is_new {
            holders.others.push(service);
        }
    }

    /// Addresses of this family that Services with the sharing key of this one hold. Those of its own namespace come
    /// first.
    pub(crate) fn with_key_of(&self, service: &'a Service, family: IpFamily) -> Vec<IpAddr> {
        let Some(key) = service.sharing_key() else { return Vec::new() };
        let (lowest, highest): (IpAddr, IpAddr) = match family {
            IpFamily::V4 => (Ipv4Addr::UNSPECIFIED.into(), Ipv4Addr::BROADCAST.into()),
            IpFamily::V6 => (Ipv6Addr::UNSPECIFIED.into(), Ipv6Addr::from(u128::MAX).into()),
        };
        let mut addresses = Vec::new();
        for scope in [Some(&service.id.namespace), None] {
            let entries = self.keyed.range((key, scope, lowest)..=(key, scope, highest));
            addresses.extend(entries.take(TRIED_FOR_KEY).map(|(.., address)| *address));
        }
        addresses
    }

    /// The other Services that hold this address.
    pub(crate) fn others<'t>(
        &'t self,
        address: IpAddr,
        service: &'t Service,
    ) -> impl Iterator<Item = &'a Service> + 't {
        self.holders
            .get(&address)
            .into_iter()
            .flat_map(Holders::iter)
            // Mostly the only holder is this Service. The pointers show that faster than the names.
            .filter(move |holder| !std::ptr::eq(*holder, service) && holder.id != service.id)
    }

    /// The other holders that decide whether this Service can share the address. See [`Sharers`].
    pub(crate) fn holders_to_compare<'t>(
        &'t self,
        address: IpAddr,
        service: &'t Service,
    ) -> impl Iterator<Item = &'a Service> + 't {
        let sharers = self.shared.get(&address);
        let sole_holder = if sharers.is_none() { self.others(address, service).next() } else { None };
        sharers.into_iter().flat_map(move |sharers| sharers.compared_with(service)).chain(sole_holder)
    }

    /// False if at most one Service holds the address.
    pub(crate) fn is_shared(&self, address: IpAddr) -> bool {
        self.shared.contains_key(&address)
    }

    pub(crate) fn is_free(&self, address: IpAddr) -> bool {
        !self.holders.contains_key(&address)
    }

    pub(crate) fn is_held_by(&self, address: IpAddr, service: &Service) -> bool {
        self.holders.get(&address).is_some_and(|holders| holders.iter().any(|holder| holder.id == service.id))
    }

    pub(crate) fn is_blocked(&self, address: IpAddr) -> bool {
        self.blocked.contains(&address)
    }

    /// True if the search for a free address skips this one.
    pub(crate) fn is_skipped(&self, address: IpAddr) -> bool {
        self.is_blocked(address) || self.floating.contains(&address)
    }

    /// True if no new Service gets this address, because a host outside the cluster uses it.
    pub(crate) fn is_in_conflict(&self, address: IpAddr) -> bool {
        self.conflicts.contains(&address)
    }

    /// The addresses of this pool and family that are blocked by a conflict, and that no Service holds.
    pub(crate) fn lost_to_conflicts(&self, pool: &Pool, family: IpFamily) -> impl Iterator<Item = IpAddr> {
        self.conflicts.iter().copied().filter(move |address| self.is_free_in(*address, pool, family))
    }

    /// True if the search skips a free address of this pool and family, because it has just left a node.
    pub(crate) fn has_floating(&self, pool: &Pool, family: IpFamily) -> bool {
        self.floating.iter().any(|address| self.is_free_in(*address, pool, family))
    }

    fn is_free_in(&self, address: IpAddr, pool: &Pool, family: IpFamily) -> bool {
        IpFamily::of(address) == family && pool.contains(address) && self.is_free(address)
    }

    /// A free address in the middle of the longest range without `failed` ones, because other hosts often use a block
    /// of addresses.
    pub(crate) fn free_far_from(
        &self,
        failed: &[IpAddr],
        pool: &Pool,
        family: IpFamily,
        avoid: Avoid,
    ) -> Option<IpAddr> {
        let failed: Vec<_> =
            failed.iter().copied().filter(|one| pool.contains(*one)).map(AddressRange::single).collect();
        let mut untried = Pool::new(pool.ranges(), &failed).ranges().to_vec();
        untried.retain(|range| range.family() == family);
        untried.sort_by_key(|range| Reverse(range.size()));

        untried.iter().find_map(|range| {
            lowest_free_between(range.middle(), range.last(), self, avoid)
                .or_else(|| lowest_free_between(range.first(), range.middle(), self, avoid))
        })
    }

    /// Each address in this range with each Service that holds it.
    pub(crate) fn held_in(&self, range: AddressRange) -> impl Iterator<Item = (IpAddr, &'a Service)> + '_ {
        let in_range = self.holders.range(range.first()..=range.last());
        in_range.flat_map(|(address, holders)| holders.iter().map(|holder| (*address, holder)))
    }

    /// The number of held or skipped addresses of this family, and the number of all addresses that ironlb may
    /// allocate.
    pub(crate) fn count_used(&self, pool: &Pool, family: IpFamily, avoid_buggy: bool) -> (PoolSize, PoolSize) {
        let mut used: PoolSize = 0;
        let mut total: PoolSize = 0;
        for range in pool.ranges().iter().filter(|range| range.family() == family) {
            let bounds = range.first()..=range.last();
            let held = self.holders.range(bounds.clone()).map(|(address, _)| *address);
            let floating = self.floating.range(bounds.clone()).filter(|address| !self.is_blocked(**address));
            let skipped = self.blocked.range(bounds).chain(floating).copied().filter(|address| self.is_free(*address));
            for address in held.chain(skipped) {
                if !(avoid_buggy && is_buggy(address)) {
                    used += 1;
                }
            }

            let avoided = if avoid_buggy { buggy_in(*range) } else { 0 };
            total = total.saturating_add(range.size() - avoided);
        }
        (used, total)
    }
}

/// The addresses in conflict whose Eip enforces conflict detection.
fn enforced_conflicts(overlay: &Overlay, pools: &AllocatablePools<'_>) -> BTreeSet<IpAddr> {
    let is_enforced = |eip| pools.eip(eip).conflict_detection == ConflictDetection::Enforce;
    overlay.conflicts.keys().copied().filter(|address| pools.spanning(*address).is_some_and(is_enforced)).collect()
}

/// The floating addresses, except those that the administrator has reserved, or has allowed on a node.
fn skipped_floating(overlay: &Overlay, pools: &AllocatablePools<'_>, reserved: &Reserved<'_>) -> BTreeSet<IpAddr> {
    let is_allowed =
        |address| pools.spanning(address).is_some_and(|eip| pools.eip(eip).node_addresses.contains(&address));
    overlay
        .floating
        .iter()
        .copied()
        .filter(|address| reserved.of(*address).is_none() && !is_allowed(*address))
        .collect()
}

/// The entries of [`Taken::keyed`] for a holder.
fn keyed_entries(address: IpAddr, holder: &Service) -> impl Iterator<Item = (&str, Option<&NamespaceName>, IpAddr)> {
    holder
        .sharing_key()
        .into_iter()
        .flat_map(move |key| [(key, Some(&holder.id.namespace), address), (key, None, address)])
}

/// True if some firewalls drop this address as a network or broadcast address, whatever the prefix length.
#[must_use]
pub fn is_buggy(address: IpAddr) -> bool {
    matches!(address, IpAddr::V4(a) if matches!(a.octets()[3], 0 | 255))
}

/// The number of addresses in this range for which [`is_buggy`] is true.
#[must_use]
pub fn buggy_in(range: AddressRange) -> PoolSize {
    // Below n: one for each multiple of 256, and one for each number before such a multiple.
    let below = |n: u64| PoolSize::from(n.div_ceil(256) + n / 256);
    match (range.first(), range.last()) {
        (IpAddr::V4(first), IpAddr::V4(last)) => {
            below(u64::from(u32::from(last)) + 1) - below(u64::from(u32::from(first)))
        }
        _ => 0,
    }
}

/// The addresses in which ironlb searches for a free one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PoolPart {
    /// The addresses of an Eip without a reservation.
    Open(EipIndex),
    /// The addresses of a reservation.
    Reserved(usize),
}

/// The free addresses that a search does not take.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Avoid {
    /// See [`is_buggy`].
    pub(crate) buggy: bool,
    /// Those of deleted Services.
    pub(crate) deleted: bool,
}

/// Where the search for a free address continues, for each part and family.
///
/// While a plan is made, no address becomes free. So the search never goes back, and a plan that allocates a whole pool
/// reads the pool at most twice: without the addresses of deleted Services, and then with them.
#[derive(Debug, Default)]
pub(crate) struct FreeCursor {
    /// The next address to look at. `None` at the end.
    next: BTreeMap<(PoolPart, IpFamily, Avoid), Option<IpAddr>>,
    /// The number of used and of all addresses, for each [`PoolPart`] that has no free address.
    used: BTreeMap<(PoolPart, IpFamily), (PoolSize, PoolSize)>,
}

impl FreeCursor {
    /// The lowest free address of this family in this part, which has the addresses of `pool`.
    pub(crate) fn lowest_free(
        &mut self,
        part: PoolPart,
        pool: &Pool,
        family: IpFamily,
        avoid: Avoid,
        taken: &Taken<'_>,
    ) -> Option<IpAddr> {
        let next = self
            .next
            .entry((part, family, avoid))
            .or_insert_with(|| pool.ranges().iter().find(|r| r.family() == family).map(|r| r.first()));
        *next = free_from(pool, family, *next, taken, avoid);
        *next
    }

    /// The number of used and of all addresses of this family in a part without a free address. They are counted once.
    pub(crate) fn count_used_cached(
        &mut self,
        part: PoolPart,
        pool: &Pool,
        family: IpFamily,
        avoid_buggy: bool,
        taken: &Taken<'_>,
    ) -> (PoolSize, PoolSize) {
        *self.used.entry((part, family)).or_insert_with(|| taken.count_used(pool, family, avoid_buggy))
    }
}

/// The lowest free address of `family` at `from` or above.
fn free_from(pool: &Pool, family: IpFamily, from: Option<IpAddr>, taken: &Taken<'_>, avoid: Avoid) -> Option<IpAddr> {
    let from = from?;
    let below = pool.ranges().partition_point(|range| range.last() < from);
    let mut ranges = pool.ranges().iter().skip(below).filter(|range| range.family() == family);
    ranges.find_map(|range| lowest_free_between(range.first().max(from), range.last(), taken, avoid))
}

/// Searches the gap before each held address, and then the rest up to and including `last`.
fn lowest_free_between(first: IpAddr, last: IpAddr, taken: &Taken<'_>, avoid: Avoid) -> Option<IpAddr> {
    let is_allocatable = |address: &IpAddr| {
        let is_avoided = (avoid.buggy && is_buggy(*address)) || (avoid.deleted && taken.deleted.contains(address));
        !is_avoided && !taken.is_skipped(*address)
    };

    let mut gap_start = first;
    for (&held, _) in taken.holders.range(first..=last) {
        // Usually the held addresses follow each other, so there is no gap and the loop is fast.
        if gap_start != held
            && let Some(free) = addresses_from(gap_start).take_while(|address| *address < held).find(is_allocatable)
        {
            return Some(free);
        }
        gap_start = successor(held)?;
    }

    addresses_from(gap_start).take_while(|address| *address <= last).find(is_allocatable)
}

fn addresses_from(first: IpAddr) -> impl Iterator<Item = IpAddr> {
    std::iter::successors(Some(first), |address| successor(*address))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    #[test]
    fn buggy_addresses_are_counted() {
        for range in [
            "10.0.0.0-10.0.0.0",
            "10.0.0.1-10.0.0.254",
            "10.0.0.255-10.0.1.0",
            "10.0.0.7-10.0.3.255",
            "10.0.0.0-10.0.2.0",
        ] {
            let range = ranges(range)[0];
            let mut next = Some(range.first());
            let mut count = 0;
            while let Some(address) = next.filter(|a| range.contains(*a)) {
                count += PoolSize::from(is_buggy(address));
                next = successor(address);
            }

            assert_eq!(buggy_in(range), count, "{range}");
        }

        assert_eq!(buggy_in(ranges("0.0.0.0/0")[0]), 2 << 24);
        assert_eq!(buggy_in(ranges("fd00::/64")[0]), 0);
    }
}
