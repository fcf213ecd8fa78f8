//! Vips of nodes whose hellos do not arrive, although the LAN passes ARP. This node probes them, one after another.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::MacAddr;

use crate::failure_detector::hearing::Hearing;
use crate::prober::{Prober, Purpose};
use crate::timing::AwakeTime;

/// An owner is dead if none of its vips has got an answer for this long after the first one was found free. Chosen: two
/// further vips are probed in this time.
const OWNER_DEAD_AFTER: Duration = Duration::from_secs(1);

/// The MAC address of the node that has answered for a vip. `None` if this node has yielded the vip and not probed it
/// yet.
type Owner = Option<MacAddr>;

#[derive(Debug, Clone, Default)]
pub(crate) struct OwnerPolling {
    /// The last answer for each vip.
    vips: BTreeMap<IpAddr, (AwakeTime, Owner)>,
    /// The vip that is probed now.
    current: Option<IpAddr>,
    /// Every second probe is for a vip of the next owner after this one, so the time to find a dead node does not grow
    /// with the number of vips.
    last_owner: Owner,
    is_turn_of_owner: bool,
    /// The owner that did not answer for the last vip, and when the first of its vips was found free.
    silent: Option<(Owner, AwakeTime)>,
}

impl OwnerPolling {
    /// Begins to poll a vip whose owner has just answered or announced it.
    pub(crate) fn add(&mut self, vip: IpAddr, owner: Owner, now: AwakeTime) {
        self.vips.insert(vip, (now, owner));
    }

    pub(crate) fn contains(&self, vip: IpAddr) -> bool {
        self.vips.contains_key(&vip)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.vips.is_empty()
    }

    /// Stops polling the vips for which `is_kept` is false.
    pub(crate) fn retain(&mut self, prober: &mut Prober, is_kept: impl Fn(&IpAddr) -> bool) {
        self.vips.retain(|vip, _| is_kept(vip));
        prober.retain(Purpose::Poll, |vip| self.vips.contains_key(vip));
    }

    /// Stops all polling. Returns each vip with the time of its last answer.
    pub(crate) fn stop(&mut self, prober: &mut Prober) -> impl Iterator<Item = (IpAddr, AwakeTime)> + use<> {
        prober.retain(Purpose::Poll, |_| false);
        std::mem::take(self).vips.into_iter().map(|(vip, (answered_at, _))| (vip, answered_at))
    }

    /// Continues the probes of the current vip, and goes on to the next one when they end.
    ///
    /// Returns the vips for which no node answers. They are not polled any longer.
    pub(crate) fn find_unanswered(&mut self, hearing: Hearing, prober: &mut Prober) -> Vec<IpAddr> {
        let mut free = Vec::new();
        loop {
            if self.current.is_none_or(|vip| !self.vips.contains_key(&vip)) {
                self.current = self.choose_next_vip();
            }
            let Some(vip) = self.current else { return free };
            let Some(answers) = prober.run_periodic_series(Purpose::Poll, vip, |answers| !answers.nodes.is_empty())
            else {
                return free;
            };
            self.current = None;

            if let Some(owner) = answers.nodes.keys().next() {
                self.vips.insert(vip, (prober.now(), Some(*owner)));
                self.silent = None;
            } else {
                free.extend(self.release_unanswered(vip, prober.now(), hearing));
            }
        }
    }

    /// Stops polling a vip that got no answer, and all other vips of its owner if that node is dead. Returns them.
    fn release_unanswered(&mut self, vip: IpAddr, now: AwakeTime, hearing: Hearing) -> Vec<IpAddr> {
        let Some((_, owner)) = self.vips.remove(&vip) else { return Vec::new() };
        let mut released = vec![vip];

        let silent_since = match self.silent {
            Some((silent, since)) if silent == owner => since,
            _ => now,
        };
        self.silent = Some((owner, silent_since));

        // One silent vip may have been withdrawn, and a node that hears no host may be cut off.
        let is_owner_dead = now >= silent_since + OWNER_DEAD_AFTER && hearing.heard_at() > silent_since;
        if is_owner_dead {
            released.extend(self.vips.extract_if(.., |_, (_, other)| *other == owner).map(|(vip, _)| vip));
        }
        released
    }

    /// Chooses the vip with the oldest answer. The vips of a silent owner come first. Otherwise the choice alternates
    /// between all vips and those of the next owner, so that each owner is probed often.
    fn choose_next_vip(&mut self) -> Option<IpAddr> {
        self.is_turn_of_owner = !self.is_turn_of_owner;

        if let Some((silent, _)) = self.silent
            && let Some(vip) = self.oldest_vip(|owner| owner == silent)
        {
            return Some(vip);
        }
        self.silent = None;

        if !self.is_turn_of_owner {
            return self.oldest_vip(|_| true);
        }
        // The owners after the last one sort first.
        let owners = self.vips.values().map(|(_, owner)| *owner);
        self.last_owner = owners.min_by_key(|owner| (*owner <= self.last_owner, *owner))?;
        self.oldest_vip(|owner| owner == self.last_owner)
    }

    fn oldest_vip(&self, is_included: impl Fn(Owner) -> bool) -> Option<IpAddr> {
        let vips = self.vips.iter().filter(|(_, (_, owner))| is_included(*owner));
        vips.min_by_key(|(_, (answered_at, _))| *answered_at).map(|(vip, _)| *vip)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn vip(n: u16) -> IpAddr {
        u32::from(n).to_be_bytes().into()
    }

    /// Each node owns a hundred vips.
    fn owner(n: u16) -> MacAddr {
        MacAddr([u8::try_from(n / 100).unwrap(); 6])
    }

    /// Polls these vips for two minutes. Returns when each vip was found free, in milliseconds.
    fn run(vips: u16, is_silent: impl Fn(u16) -> bool, hears_hosts: bool) -> Vec<u64> {
        let all = (0..vips).map(|n| (vip(n), (AwakeTime::ZERO, Some(owner(n)))));
        let mut polling = OwnerPolling { vips: all.collect(), ..OwnerPolling::default() };
        let (mut prober, mut times, mut probes) = (Prober::default(), Vec::new(), 0);
        let mut hearing = Hearing::default();
        for millis in (0..120_000).step_by(25) {
            prober.set_time(AwakeTime::from_millis(millis));
            for free in polling.find_unanswered(hearing, &mut prober) {
                assert!((0..vips).any(|n| vip(n) == free && is_silent(n)), "a node answers for {free}");
                times.push(millis);
            }
            for probed in prober.take_probes().into_keys() {
                probes += 1;
                (0..vips)
                    .filter(|n| vip(*n) == probed && !is_silent(*n))
                    .for_each(|n| prober.hear(probed, owner(n), Some(&"n2".into())));
            }
            if hears_hosts {
                hearing.hear(prober.now());
            }
            assert!(probes <= 1 + millis / 200, "{probes} probes after {millis} ms");
        }
        times
    }

    #[test]
    fn one_silent_vip_is_free_after_three_probes_and_frees_no_other() {
        assert_eq!(run(2, |n| n == 1, true), [800]);
        assert_eq!(run(300, |n| n == 250, true).len(), 1);
    }

    #[test]
    fn all_vips_of_a_dead_node_are_free_after_three_of_them_were_silent() {
        for dead in 0..3 {
            let times = run(300, |n| n / 100 == dead, true);
            assert_eq!(times.len(), 100);
            assert!(times.iter().all(|at| *at <= times[0] + 1200 && *at <= 3000), "node {dead}: {times:?}");
            assert_eq!(times[1..3], [times[0] + 600, times[0] + 1200]);
        }
    }

    #[test]
    fn a_node_that_hears_no_host_probes_each_vip() {
        assert_eq!(run(100, |_| true, false), (1..=100).map(|n| n * 600).collect::<Vec<_>>());
    }
}
