//! For how long the kernel has looked for replies of each pod on a dead node.
//!
//! A pod that has replied within [`Outage::LONG_AFTER`] keeps its connections. The kernel records replies only while the
//! pod is in the table, and a pod can get there long after its node has died.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use ironlb_model::{IpFamily, Outage, Port, Rules, Timestamp};

/// The dead pods in the loaded rules.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservedPods {
    /// By vip, port and pod: the time from which a missing reply counts.
    counts_from: BTreeMap<(IpAddr, Port, SocketAddr), Timestamp>,
    spared_at: Timestamp,
    update_at: Option<Timestamp>,
}

impl ObservedPods {
    /// Makes the outage short for each pod that was not observed for long enough. Call it before the rules are loaded.
    pub fn spare_others(&mut self, rules: &mut BTreeMap<IpFamily, Rules>, now: Timestamp) {
        self.spared_at = now;
        for one in rules.values_mut().flat_map(|rules| &mut rules.pod_failover).flat_map(|all| &mut all.ports) {
            for (pod, outage) in &mut one.dead {
                if self.counts_from.get(&(one.vip, one.port, *pod)).is_none_or(|from| now < *from) {
                    *outage = Outage::Short;
                }
            }
        }
    }

    /// Takes the rules that the kernel has accepted.
    pub fn set_loaded<'a>(&mut self, rules: impl Iterator<Item = &'a Rules>, now: Timestamp) {
        let before = std::mem::take(&mut self.counts_from);
        for one in rules.flat_map(|rules| &rules.pod_failover).flat_map(|all| &all.ports) {
            for (pod, _) in &one.dead {
                let key = (one.vip, one.port, *pod);
                self.counts_from.insert(key, before.get(&key).copied().unwrap_or(now + Outage::LONG_AFTER));
            }
        }
        self.update_at = self.counts_from.values().copied().filter(|from| *from > self.spared_at).min();
    }

    /// When to load the rules without a new decision.
    #[must_use]
    pub fn update_at(&self) -> Option<Timestamp> {
        self.update_at
    }
}
