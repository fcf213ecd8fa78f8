//! For how long the kernel has looked for replies of each pod on a dead node.
//!
//! A pod that has replied within [`Outage::LONG_AFTER`] keeps its connections. The kernel records replies only while
//! the pod is in the table, and a pod can get there long after its node has died.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ironlb_model::{IpFamily, Outage, Port, Rules, Timestamp};

/// A pod that sends no reply for this long confirms the missing pings of its node. Chosen: a DNS client waits that long
/// (`resolv.conf`), so no query that a healthy pod got before its node counted as dead loses its reply.
const CONFIRMED_AFTER: Duration = Duration::from_secs(5);

/// The dead pods in the loaded rules.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ObservedPods {
    /// By vip, port and pod: since when the kernel records its replies.
    since: BTreeMap<(IpAddr, Port, SocketAddr), Timestamp>,
    spared_at: Timestamp,
    update_at: Option<Timestamp>,
}

impl ObservedPods {
    /// Sets the outage of each pod by the time for which it was observed. Call it before the rules are loaded.
    pub fn spare_others(&mut self, rules: &mut BTreeMap<IpFamily, Rules>, now: Timestamp) {
        self.spared_at = now;
        for one in rules.values_mut().flat_map(|rules| &mut rules.pod_failover).flat_map(|all| &mut all.ports) {
            for (pod, outage) in &mut one.dead {
                let since = self.since.get(&(one.vip, one.port, *pod));
                let is_observed = since.is_some_and(|since| now.since(*since) >= time_to_observe(*outage));
                match (*outage, is_observed) {
                    (Outage::Long, false) | (Outage::Unconfirmed, true) => *outage = Outage::Short,
                    _ => {}
                }
            }
        }
    }

    /// Takes the rules that the kernel has accepted.
    pub fn set_loaded<'a>(&mut self, rules: impl Iterator<Item = &'a Rules>, now: Timestamp) {
        let before = std::mem::take(&mut self.since);
        let mut ends = Vec::new();
        for one in rules.flat_map(|rules| &rules.pod_failover).flat_map(|all| &all.ports) {
            for (pod, outage) in &one.dead {
                let key = (one.vip, one.port, *pod);
                let since = before.get(&key).copied().unwrap_or(now);
                self.since.insert(key, since);
                ends.push(since + time_to_observe(*outage));
            }
        }
        self.update_at = ends.into_iter().filter(|end| *end > self.spared_at).min();
    }

    /// When to load the rules without a new decision.
    #[must_use]
    pub fn update_at(&self) -> Option<Timestamp> {
        self.update_at
    }
}

fn time_to_observe(outage: Outage) -> Duration {
    if outage == Outage::Unconfirmed { CONFIRMED_AFTER } else { Outage::LONG_AFTER }
}
