use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use ironlb_layer2_proto::DropReason;

use crate::mailbox::lock;

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) received: Counter,
    pub(crate) answered: Counter,
    pub(crate) announced: Counter,
    pub(crate) foreign_claims: Counter,
    pub(crate) observations_dropped: Counter,
    pub(crate) send_failed: Counter,
    pub(crate) receive_failed: Counter,
    pub(crate) opened: Counter,
    pub(crate) socket_open: AtomicBool,
    ignored: [Counter; DropReason::ALL.len()],
    /// Locked only to replace or to clone the `Arc`, so that a scrape delays no answer.
    vips: Mutex<VipCounters>,
}

/// The counters of each vip of an interface, in the order of the vips. Clones share the counters.
#[derive(Debug, Clone, Default)]
pub(crate) struct VipCounters(Arc<[CountersOfVip]>);

#[derive(Debug)]
pub(crate) struct CountersOfVip {
    vip: IpAddr,
    pub(crate) requests: Counter,
    pub(crate) answered: Counter,
    pub(crate) announced: Counter,
}

impl CountersOfVip {
    fn read(&self) -> VipMetrics {
        VipMetrics {
            vip: self.vip,
            requests: self.requests.read(),
            answered: self.answered.read(),
            announcement_frames: self.announced.read(),
        }
    }
}

impl VipCounters {
    pub(crate) fn of(&self, vip: IpAddr) -> Option<&CountersOfVip> {
        let index = self.0.binary_search_by_key(&vip, |counters| counters.vip).ok()?;
        self.0.get(index)
    }

    fn copy_or_zero(&self, vip: IpAddr) -> CountersOfVip {
        match self.of(vip) {
            Some(old) => CountersOfVip {
                vip,
                requests: old.requests.copy(),
                answered: old.answered.copy(),
                announced: old.announced.copy(),
            },
            None => CountersOfVip {
                vip,
                requests: Counter::default(),
                answered: Counter::default(),
                announced: Counter::default(),
            },
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Counter(AtomicU64);

impl Counter {
    pub(crate) fn add_one(&self) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn read(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }

    fn copy(&self) -> Self {
        Self(AtomicU64::new(self.read()))
    }
}

impl Counters {
    /// Counts for exactly these vips from now on. A vip that stays keeps its counts.
    pub(crate) fn set_vips(&self, vips: &BTreeSet<IpAddr>) -> VipCounters {
        let before = lock(&self.vips).clone();
        let after = VipCounters(vips.iter().map(|vip| before.copy_or_zero(*vip)).collect());
        *lock(&self.vips) = after.clone();
        after
    }

    pub(crate) fn read_vips(&self) -> Vec<VipMetrics> {
        let vips = lock(&self.vips).clone();
        vips.0.iter().map(CountersOfVip::read).collect()
    }

    pub(crate) fn count_ignored(&self, reason: DropReason) {
        if let Some(counter) = self.ignored.get(reason.index()) {
            counter.add_one();
        }
    }

    pub(crate) fn read(&self, vips: usize) -> InterfaceMetrics {
        InterfaceMetrics {
            vips,
            socket_open: self.socket_open.load(Ordering::Relaxed),
            frames_received: self.received.read(),
            answered: self.answered.read(),
            announcement_frames: self.announced.read(),
            foreign_claims: self.foreign_claims.read(),
            observations_dropped: self.observations_dropped.read(),
            send_failed: self.send_failed.read(),
            receive_failed: self.receive_failed.read(),
            socket_opened: self.opened.read(),
            ignored: DropReason::ALL.into_iter().zip(self.ignored.iter().map(Counter::read)).collect(),
        }
    }
}

/// Counted since the start of the process.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct InterfaceMetrics {
    pub vips: usize,
    pub socket_open: bool,
    /// ARP frames, Neighbor Solicitations and Neighbor Advertisements.
    pub frames_received: u64,
    pub answered: u64,
    /// Includes the requests for gateways, and Router Solicitations.
    pub announcement_frames: u64,
    /// Claims of our vips by other hosts: at most one a second for each vip.
    pub foreign_claims: u64,
    /// Observations that did not fit into the channel.
    pub observations_dropped: u64,
    pub send_failed: u64,
    /// One for each socket each time the interface goes down.
    pub receive_failed: u64,
    pub socket_opened: u64,
    /// Every reason is present.
    pub ignored: BTreeMap<DropReason, u64>,
}

/// Counted since the interface got the vip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VipMetrics {
    pub vip: IpAddr,
    /// Requests that were to be answered. Those above a rate limit do not count.
    pub requests: u64,
    pub answered: u64,
    pub announcement_frames: u64,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vip_keeps_its_counts_while_the_interface_has_it() {
        let [a, b] = [[10, 0, 0, 1], [10, 0, 0, 2]].map(IpAddr::from);
        let counters = Counters::default();
        let answered = || counters.read_vips().iter().map(|one| (one.vip, one.answered)).collect::<Vec<_>>();
        counters.set_vips(&[b].into()).of(b).unwrap().answered.add_one();
        counters.set_vips(&[a, b].into()).of(b).unwrap().answered.add_one();
        assert_eq!(answered(), [(a, 0), (b, 2)]);
        assert!(counters.set_vips(&[a].into()).of(b).is_none());
        counters.set_vips(&[b].into());
        assert_eq!(answered(), [(b, 0)]);
    }

    #[test]
    fn every_reason_is_counted_under_its_own_name() {
        let counters = Counters::default();
        counters.count_ignored(DropReason::Fenced);
        counters.count_ignored(DropReason::Fenced);
        counters.count_ignored(DropReason::RateLimitedTotal);
        let metrics = counters.read(3);
        assert_eq!(metrics.vips, 3);
        assert_eq!(metrics.ignored.len(), DropReason::ALL.len());
        assert_eq!(metrics.ignored[&DropReason::Fenced], 2);
        assert_eq!(metrics.ignored[&DropReason::RateLimitedTotal], 1);
        assert_eq!(metrics.ignored.values().sum::<u64>(), 3);
    }
}
