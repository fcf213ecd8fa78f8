//! The refresh: an owner repeats the announcement of each vip, so that no host keeps a wrong MAC address
//! (`docs/design/membership.md`, rule 14).
//!
//! If two hosts refreshed one address, a router would change sides each time. So a node that may have a rival is
//! silent.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_announce::Snapshot;
use ironlb_model::{InterfaceName, Timestamp};

use super::Speaker;
use crate::Output;

/// The shortest time between two refreshes of a node, over all its interfaces. Chosen: ARP inspection usually allows 15
/// frames a second on a port, and probes need most of them. The sum can exceed that limit: the simulation
/// (`arp_limit.rs`) measures 16 at a death among 600 vips.
const SHORTEST_PAUSE: Duration = Duration::from_secs(1);

/// Gives the vips of a node their turns: in the order of their addresses, and evenly spread over the period.
#[derive(Debug, Clone)]
pub(super) struct RefreshSchedule {
    /// The shortest length of a round. Zero turns the refresh off.
    period: Duration,
    /// The number of the current round, from 0.
    round: usize,
    /// The rest of this round. A new vip waits for the next one, so that a tenant cannot make a round endless. `None`
    /// before the first round.
    waiting: Option<VecDeque<IpAddr>>,
    last_turn_at: Timestamp,
}

impl RefreshSchedule {
    pub(super) fn new(period: Duration, now: Timestamp) -> Self {
        Self { period, round: 0, waiting: None, last_turn_at: now }
    }

    /// The vip whose turn has come, and its interface. A pause begins at the call, so a late caller causes no burst.
    fn take_due<'a>(
        &mut self,
        vips: &'a BTreeMap<IpAddr, InterfaceName>,
        now: Timestamp,
    ) -> Option<(IpAddr, &'a InterfaceName)> {
        if vips.is_empty() || self.period.is_zero() {
            // The first vip of a node has its own announcements, so its refresh can wait.
            self.last_turn_at = now;
            return None;
        }
        let pause = self.period / u32::try_from(vips.len()).unwrap_or(u32::MAX);
        if now.since(self.last_turn_at) < pause.max(SHORTEST_PAUSE) {
            return None;
        }

        let waiting = self.waiting.get_or_insert_with(|| vips.keys().copied().collect());
        while waiting.front().is_some_and(|vip| !vips.contains_key(vip)) {
            waiting.pop_front();
        }
        if waiting.is_empty() {
            self.round = self.round.wrapping_add(1);
            waiting.extend(vips.keys());
        }

        let vip = waiting.pop_front()?;
        self.last_turn_at = now;
        Some((vip, vips.get(&vip)?))
    }
}

impl Speaker {
    /// Refreshes the vip whose turn has come. This needs no deadline, because an owner wakes up for each hello.
    pub(super) fn refresh_next_vip(&mut self) {
        let Some((vip, interface)) = self.refreshes.take_due(&self.memory.answering, self.now) else { return };
        let Some(snapshot) = self.objects.snapshot() else { return };

        // Old objects can show a deleted Service, whose address has another user by now.
        let is_current = self.objects.current_since().is_some();
        if is_current && self.hears_all_speakers(interface, snapshot) && !self.is_disputed(vip, snapshot) {
            self.outputs.push_back(Output::Refresh { interface: interface.clone(), vip, round: self.refreshes.round });
        }
    }

    /// True if this node would hear of a second owner. In a split LAN or with isolated ports, each part has an owner.
    fn hears_all_speakers(&self, interface: &InterfaceName, snapshot: &Snapshot) -> bool {
        let Some(lan) = self.lans.get(interface) else { return false };
        // Without a subnet, the reports cannot prove that this node is alone on the LAN.
        let may_be_isolated = self.subnets(interface).is_empty() && lan.members().reachable().next().is_none();
        if lan.is_deaf() || may_be_isolated {
            return false;
        }

        if !snapshot.has_speaker(&self.config.node) {
            // If the API server refuses the writes of speakers, all reports expire, and show no rival.
            return false;
        }

        // The Node need not be Ready, because a speaker answers without its kubelet.
        let mut rivals =
            self.speakers_on(interface, snapshot).filter(|(other, presence)| other.ready && presence.may_answer());
        rivals.all(|(other, _)| lan.members().is_on_time(&other.node))
    }

    /// True if the vip has a conflict, or a failed answer check that another host may have caused.
    fn is_disputed(&self, vip: IpAddr, snapshot: &Snapshot) -> bool {
        let has_conflict = self.conflicts_with_other_hosts().iter().any(|conflict| conflict.vip == vip);
        // An expired report would show its last check forever.
        has_conflict || snapshot.speakers.values().any(|report| report.ready && report.failed_probes.contains(&vip))
    }
}

#[cfg(test)]
mod tests {
    use ironlb_testkit::seconds;
    use ironlb_testkit::site::vip;

    use super::*;

    #[test]
    fn vips_of_all_interfaces_share_one_round() {
        let vips = [(vip(1), "eth0".into()), (vip(2), "eth1".into())].into();
        let mut schedule = RefreshSchedule::new(Duration::from_mins(1), Timestamp::ZERO);

        let mut turns = Vec::new();
        for second in 0..100 {
            if let Some((vip, _)) = schedule.take_due(&vips, seconds(second)) {
                turns.push(format!("{second} s: {vip}, round {}", schedule.round));
            }
        }

        assert_eq!(turns, ["30 s: 10.0.0.1, round 0", "60 s: 10.0.0.2, round 0", "90 s: 10.0.0.1, round 1"]);
    }

    #[test]
    fn service_that_keeps_changing_its_address_does_not_stop_the_round() {
        let mut schedule = RefreshSchedule::new(Duration::from_mins(1), Timestamp::ZERO);

        let mut turns = Vec::new();
        for second in 0..100 {
            let vips = [(vip(1), "eth0".into()), (vip(2 + second), "eth0".into())].into();
            turns.extend(schedule.take_due(&vips, seconds(second.into())).map(|(vip, _)| vip));
        }

        assert_eq!(turns, [vip(1); 3]);
    }
}
