//! What the controller knows and the snapshot does not show yet.
//!
//! A watch lags behind the writes of the controller. A plan without the last write would give the same address to two
//! Services.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::{IpFamily, MacAddr, NodeName, Pool, ServiceId};

/// The input of a plan besides the snapshot: the controller's recent writes, and the facts that need a clock or an
/// earlier snapshot.
///
/// The controller builds it from its memory in each round, so [`plan()`](crate::plan()) needs no state. No other
/// Service gets an address in `written` as a free one, however far the watch lags behind.
///
/// The commands cannot read that memory. They fill in at most the part that conditions and reports show.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Overlay {
    /// The addresses that the controller wrote to a Service, while the snapshot shows an older version of the Service.
    pub written: BTreeMap<ServiceId, Vec<IpAddr>>,
    /// Services whose status another controller keeps changing back, with the controller's name if the API server knows
    /// it.
    pub contended: BTreeMap<ServiceId, Option<String>>,
    /// Addresses that a host outside the cluster uses, whatever `conflictDetection` of their Eip says.
    pub conflicts: BTreeMap<IpAddr, AddressConflict>,
    /// The Services whose last new address of a family was in conflict.
    pub tries: BTreeMap<(ServiceId, IpFamily), Tries>,
    /// True if an Eip has just changed, so that further changes may follow.
    pub awaits_eips: bool,
    /// True if a Service must wait for a Namespace that the snapshot lacks, because an Eip may select its labels. The
    /// commands never set this, because their user may not be allowed to read Namespaces.
    pub awaits_namespaces: bool,
    /// The addresses that left a corrected range long enough ago. No other Eip has come for them.
    pub settled: BTreeSet<IpAddr>,
    /// For Services without an address, the addresses of a recently deleted Service with the same name.
    pub former: BTreeMap<(ServiceId, IpFamily), IpAddr>,
    /// The addresses of all recently deleted Services. The search for a free address takes them late.
    pub deleted: BTreeSet<IpAddr>,
    /// Addresses that have just left the interface of a node, and may be on their way to another node.
    pub floating: BTreeSet<IpAddr>,
}

/// A host outside the cluster uses an address of an Eip.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressConflict {
    pub mac: MacAddr,
    /// The node that heard the host; of several nodes the first by name.
    pub node: NodeName,
}

/// Chosen: so many tries find a free block of an eighth of the pool, and a host that answers for every address causes
/// few writes.
const TRIES_IN_A_ROW: usize = 8;

/// Chosen: the tries cover a /24 before they repeat.
const MAX_FAILED: usize = 256;

/// What a plan needs to know of the failed tries of one Service in one family.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tries {
    /// The addresses that other hosts have used, the oldest first.
    pub failed: Vec<IpAddr>,
    /// True if the Service has had a pause. Each further failure then starts the next one.
    pub has_paused: bool,
    /// True while the search for a free address skips the Eips in which the Service has failed.
    pub is_paused: bool,
}

impl Tries {
    pub(crate) fn has_failed_in(&self, pool: &Pool) -> bool {
        self.failed.iter().any(|address| pool.contains(*address))
    }

    /// The commands know of a pause, but not which addresses have failed. So their pause applies to all pools.
    pub(crate) fn is_paused_in(&self, pool: &Pool) -> bool {
        self.is_paused && (self.failed.is_empty() || self.has_failed_in(pool))
    }

    /// Counts a failure. Several plans can see the same one, so a repeated address counts once.
    pub(crate) fn add_failure(&mut self, address: IpAddr) {
        self.failed.retain(|earlier| *earlier != address);
        self.failed.push(address);
        if self.failed.len() > MAX_FAILED {
            self.failed.remove(0);
        }
        self.is_paused = self.has_paused || self.failed.len() >= TRIES_IN_A_ROW;
    }
}
