//! The state of an Eip: the addresses in use, and its conditions.
//!
//! The counters come from the statuses of Services. So an address counts only after the write on its Service has
//! succeeded.

mod capacity;
mod conditions;
pub(crate) mod ready;

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

pub use capacity::Capacity;
use capacity::Usage;
use conditions::{ConditionFacts, conditions, looping_aggregates, looping_message};
use ironlb_ipam::{AllocatablePools, Overlay, Reserved, is_held};
use ironlb_model::{
    Condition, ConflictDetection, Eip, EipIndex, EipName, ObjectRef, PoolSize, ServiceId, Snapshot, TrafficPolicy,
};

use crate::condition::issue_conditions;
use crate::text::counted;

/// `status.used` has at most this many entries. Chosen with [`MAX_USED_BYTES`]: etcd takes 1.5 MiB for an object by
/// default.
pub const MAX_USED_ENTRIES: usize = 20_000;

/// `status.used` has at most this size: half of what etcd takes for an object by default. `managedFields` repeats each
/// key and needs the other half.
pub const MAX_USED_BYTES: usize = 768 * 1024;

/// Addresses in use, sorted. An address that several Services share has an entry for each.
type Used<'a> = Vec<(IpAddr, &'a ServiceId)>;

/// What an Eip should show.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EipProjection<'a> {
    pub eip: &'a Arc<Eip>,
    /// The number of addresses in use. It is exact even if `used` is cut.
    pub usage: u64,
    /// The number of addresses that Services can get from this Eip.
    pub pool_size: PoolSize,
    /// True if no address is free.
    pub occupied: bool,
    /// One for each family that the Eip has.
    pub capacities: Vec<Capacity>,
    /// The number of addresses that condition `AddressConflict` is about.
    pub conflicts: usize,
    pub used: Used<'a>,
    pub conditions: Vec<Condition>,
}

/// What each Eip should show, in the order of their names.
#[must_use]
pub fn project_eips<'a>(snapshot: &'a Snapshot, overlay: &Overlay) -> Vec<EipProjection<'a>> {
    let pools = AllocatablePools::new(snapshot);
    let reserved = Reserved::new(&pools);
    let (used, mut facts) = usage_and_facts(snapshot, overlay, &pools, &reserved);
    let looping = looping_aggregates(snapshot);
    let mut issues = issue_conditions(&snapshot.issues);

    let mut all = Vec::with_capacity(used.len());
    for ((index, eip), mut used) in pools.all().zip(used) {
        used.sort_unstable();
        let addresses: Vec<IpAddr> = holdings(&used).map(|(address, _)| address).collect();
        let capacities = Capacity::all(eip, pools.pool(index), reserved.open(&pools, index), &addresses);

        let mut facts = facts.remove(&index).unwrap_or_default();
        facts.issues = issues.remove(&ObjectRef::Eip(eip.name.clone())).unwrap_or_default();
        facts.looping = looping_message(eip, &looping);
        facts.truncation = truncate_to_fit(&mut used);
        all.push(project(snapshot, &pools, index, Usage { listed: used, addresses, capacities }, &facts));
    }

    all.sort_by(|a, b| a.eip.name.cmp(&b.eip.name));
    all
}

/// The addresses in use by the number of their Eip, and what Services and conflicts add to the conditions of each Eip.
fn usage_and_facts<'a, 'c>(
    snapshot: &'a Snapshot,
    overlay: &'c Overlay,
    pools: &AllocatablePools<'a>,
    reserved: &Reserved<'a>,
) -> (Vec<Used<'a>>, BTreeMap<EipIndex, ConditionFacts<'a, 'c>>) {
    let mut used = vec![Used::new(); snapshot.eips.len()];
    let mut facts: BTreeMap<EipIndex, ConditionFacts<'_, '_>> = BTreeMap::new();
    for service in snapshot.services.values() {
        for address in service.addresses() {
            if let Some(eip) = pools.eip_of(address, &service.id)
                && is_held(service, address, snapshot, pools)
            {
                used[eip.number()].push((address, &service.id));
                if service.traffic_policy == TrafficPolicy::Cluster && is_weighted(pools.eip(eip)) {
                    facts.entry(eip).or_default().unweighted.insert(&service.id);
                }
            }
            if let Some(entry) = reserved.against(address, service) {
                facts.entry(entry.eip).or_default().held_against_reservation.insert((address, &service.id));
            }
        }
    }

    for (address, conflict) in &overlay.conflicts {
        let Some(eip) = pools.spanning(*address) else { continue };
        if pools.eip(eip).conflict_detection == ConflictDetection::Disabled {
            continue;
        }
        // An excluded address is meant for another host, so it matters only while a Service still has it.
        if pools.eip(eip).pool.contains(*address) || used[eip.number()].iter().any(|(held, _)| held == address) {
            facts.entry(eip).or_default().conflicts.push((*address, conflict));
        }
    }
    (used, facts)
}

/// The status of one Eip. `usage` has the addresses that Services hold.
fn project<'a>(
    snapshot: &Snapshot,
    pools: &AllocatablePools<'a>,
    index: EipIndex,
    usage: Usage<'a>,
    facts: &ConditionFacts<'_, '_>,
) -> EipProjection<'a> {
    let eip = pools.eip(index);
    let unavailable = pools.unavailable(index);
    let pool_size = eip.pool.size().saturating_sub(unavailable.size());

    // A Service may keep an address that `pool_size` does not include. Such an address does not fill the pool.
    let fills_pool = |held: &&IpAddr| eip.pool.contains(**held) && !unavailable.contains(**held);
    let held_in_pool = usage.addresses.iter().filter(fills_pool).count();
    let is_full = PoolSize::try_from(held_in_pool).is_ok_and(|held| held >= pool_size);

    EipProjection {
        eip,
        usage: u64::try_from(usage.addresses.len()).unwrap_or(u64::MAX),
        pool_size,
        occupied: is_full,
        conflicts: facts.conflicts.len(),
        conditions: conditions(snapshot, pools, index, &usage, facts),
        capacities: usage.capacities,
        used: usage.listed,
    }
}

/// Removes the entries that do not fit into an object. If there are any, returns the message for the condition.
fn truncate_to_fit(used: &mut Used<'_>) -> Option<String> {
    let length = listable_len(used);
    if length == used.len() {
        return None;
    }

    let total = counted(holdings(used).count(), "address");
    used.truncate(length);
    let listed = holdings(used).count();
    Some(format!("status.used lists the first {listed} of {total} in use; the counters are exact"))
}

fn is_weighted(eip: &Eip) -> bool {
    eip.in_bgp() && eip.routes.weighted
}

/// Each address in use with its holders.
fn holdings<'u, 'a>(
    used: &'u [(IpAddr, &'a ServiceId)],
) -> impl Iterator<Item = (IpAddr, &'u [(IpAddr, &'a ServiceId)])> {
    used.chunk_by(|(a, _), (b, _)| a == b).filter_map(|group| Some((group.first()?.0, group)))
}

/// The length of the first part of `used` that fits into an object.
fn listable_len(used: &Used<'_>) -> usize {
    let mut bytes = 0;
    let mut length = 0;
    for (address, holders) in holdings(used).take(MAX_USED_ENTRIES) {
        bytes += entry_bytes(address, holders);
        if bytes > MAX_USED_BYTES {
            break;
        }
        length += holders.len();
    }
    length
}

/// The size of an entry in JSON: both texts, four quotes, a colon and a comma.
fn entry_bytes(address: IpAddr, holders: &[(IpAddr, &ServiceId)]) -> usize {
    // The longest text of an address: 15 characters (IPv4), 39 (IPv6). An upper bound is enough, and is fast to
    // compute.
    let key = if address.is_ipv4() { 15 } else { 39 };
    let names: usize = holders.iter().map(|(_, id)| id.namespace.as_str().len() + id.name.len() + 2).sum();
    key + names + 6
}

impl EipProjection<'_> {
    /// `status.used`.
    #[must_use]
    pub fn used_text(&self) -> BTreeMap<String, String> {
        let names =
            |ids: &[(IpAddr, &ServiceId)]| ids.iter().map(|(_, id)| id.to_string()).collect::<Vec<_>>().join(";");
        holdings(&self.used).map(|(address, holders)| (address.to_string(), names(holders))).collect()
    }

    /// The size of `used` in bytes. The cost of a write grows with it.
    #[must_use]
    pub fn bytes(&self) -> usize {
        holdings(&self.used).map(|(address, holders)| entry_bytes(address, holders)).sum()
    }

    #[must_use]
    pub fn name(&self) -> &EipName {
        &self.eip.name
    }
}
