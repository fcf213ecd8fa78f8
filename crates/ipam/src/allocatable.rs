//! Which addresses each Eip can allocate.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::ops::Deref;

use ironlb_model::{AddressRange, Eip, EipIndex, IpFamily, NodeName, Pool, Pools, Snapshot};

use crate::in_use::{InUse, User};

/// Addresses that speakers report as used, by node.
pub(crate) type Reported = BTreeMap<NodeName, Vec<IpAddr>>;

/// The nodes with their addresses. The node with the most addresses comes first, because a false report that empties an
/// Eip has many.
pub(crate) fn nodes_by_address_count(reported: &Reported) -> Vec<(&NodeName, &Vec<IpAddr>)> {
    let mut nodes: Vec<_> = reported.iter().collect();
    nodes.sort_by_key(|(_, addresses)| Reverse(addresses.len()));
    nodes
}

/// Every Eip with the addresses that it can allocate.
#[derive(Debug)]
pub struct AllocatablePools<'a> {
    pools: Pools<'a>,
    allocatable: Vec<Cow<'a, Pool>>,
    in_use: InUse,
    reported: BTreeMap<(EipIndex, IpFamily), Reported>,
}

impl<'a> Deref for AllocatablePools<'a> {
    type Target = Pools<'a>;

    fn deref(&self) -> &Self::Target {
        &self.pools
    }
}

impl<'a> AllocatablePools<'a> {
    #[must_use]
    pub fn new(snapshot: &'a Snapshot) -> Self {
        let pools = Pools::new(snapshot);
        let in_use = InUse::new(snapshot, &pools);
        let allocatable = pools.all().map(|(index, eip)| allocatable_pool(index, eip, &pools, &in_use)).collect();

        let mut reported: BTreeMap<_, Reported> = BTreeMap::new();
        for (address, node) in in_use.reported() {
            if let Some(eip) = pools.spanning(address).filter(|eip| pools.eip(*eip).pool.contains(address)) {
                let by_node = reported.entry((eip, IpFamily::of(address))).or_default();
                by_node.entry(node.clone()).or_default().push(address);
            }
        }
        Self { pools, allocatable, in_use, reported }
    }

    /// The addresses that this Eip cannot allocate because of the reports of speakers.
    pub(crate) fn reported(&self, index: EipIndex, family: IpFamily) -> Option<&Reported> {
        self.reported.get(&(index, family))
    }

    /// The addresses that this Eip can allocate: its pool without addresses in use, and without those that belong to
    /// other Eips.
    #[must_use]
    pub fn pool(&self, index: EipIndex) -> &Pool {
        &self.allocatable[index.number()]
    }

    /// Who uses this address, if no Service can get it.
    #[must_use]
    pub fn user(&self, address: IpAddr) -> Option<&User> {
        self.in_use.user_of(address)
    }

    /// True if a Service has an address of this Eip in its spec. Tenants can cause that.
    #[must_use]
    pub fn is_blocked_by_service(&self, index: EipIndex) -> bool {
        self.in_use.has_service_in(&self.eip(index).pool)
    }

    /// The addresses in the pool of this Eip that no Service can get, such as those of nodes.
    #[must_use]
    pub fn unavailable(&self, index: EipIndex) -> Pool {
        self.in_use.within(&self.eip(index).pool)
    }
}

fn allocatable_pool<'a>(index: EipIndex, eip: &'a Eip, pools: &Pools<'_>, in_use: &InUse) -> Cow<'a, Pool> {
    let used = in_use.within(&eip.pool);
    let overlaps = pools.overlaps(index).iter().map(|overlap| overlap.range);
    let cuts: Vec<AddressRange> = used.ranges().iter().copied().chain(overlaps).collect();
    if cuts.is_empty() { Cow::Borrowed(&eip.pool) } else { Cow::Owned(Pool::new(eip.pool.ranges(), &cuts)) }
}

#[cfg(test)]
mod tests;
