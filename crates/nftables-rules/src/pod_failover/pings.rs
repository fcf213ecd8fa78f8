//! The detector for the other nodes without hellos: when they get pings, and how many missing replies count.
//!
//! Pings stand in for the hellos of a node that sends none to this one. They are weaker, because a firewall can drop
//! them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{IpFamily, Node, NodeName, Outage, Timestamp};

use super::candidates::{Candidate, pods_on};
use super::ping_targets::PingTargets;
use super::suspect::{BETWEEN_SPEAKERS, MISSED, QUIET_PERIOD, RARER, Silence, Suspect, turns};
use super::trust::Trust;
use crate::RuleInputs;

/// The shortest time between two pings of a node that answers. Chosen: [`MIN_NEW_PING_INTERVAL`] allows this rate
/// for up to five nodes.
const PERIOD: Duration = Duration::from_millis(250);

/// The time for a reply before the ping is repeated. A later reply counts too. Chosen: far more than between racks.
const REPLY_WITHIN: Duration = Duration::from_millis(100);

/// The shortest time between two pings of this speaker that are not retries: 20 a second.
const MIN_NEW_PING_INTERVAL: Duration = Duration::from_millis(50);

/// The shortest time between any two pings of this speaker: 100 a second. While no ping is lost, this is also the most
/// that one node gets from all speakers together.
const MIN_PING_INTERVAL: Duration = Duration::from_millis(10);

/// Lost pings double the period at most this many times. Chosen: a node then gets a ping every 4 s, and counts as dead
/// after 48 unanswered pings, which take 5 s.
const MAX_DOUBLINGS: u32 = 4;

/// A doubled period is halved after this time without a lost ping. Chosen: the pings then seldom reach a rate limit.
const HALVED_AFTER: Duration = Duration::from_mins(2);

/// A silent node stops counting as dead if its Node stays Ready for this long, because a firewall probably drops the
/// pings. Chosen: twice the time in which a dead node becomes NotReady.
const GIVEN_UP_AFTER: Duration = Duration::from_mins(2);

/// What this speaker knows about the pings of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Pinged {
    /// It knows the pods only during an outage.
    suspect: Suspect,
    ping_at: Option<Timestamp>,
    /// The node's InternalIP.
    address: IpAddr,
    /// The time between two pings without losses.
    period: Duration,
    /// True once the node has answered a ping at the first attempt. Only then can silence mean its death. `None` until
    /// the first pings have a result.
    is_covered: Option<bool>,
    /// The doublings at the last loss, and its time.
    last_loss: (u32, Timestamp),
    /// When this speaker stops avoiding the node. Set only during an outage, while current watches show the Node as
    /// Ready.
    given_up_at: Option<Timestamp>,
}

impl Silence {
    /// Counts the last ping as unanswered. `needed` is `None` if no silence means the death of the node.
    fn count_ping(&mut self, needed: Option<u32>) {
        let Some(pinged_at) = self.probed_at else { return };
        self.missed = self.missed.saturating_add(1);
        self.since.get_or_insert(pinged_at);
        if needed.is_some_and(|needed| self.missed >= needed) {
            self.outage = Some(Outage::Unconfirmed);
        }
    }
}

impl Pinged {
    fn new(address: IpAddr, period: Duration, ping_at: Timestamp) -> Self {
        Self {
            suspect: Suspect::default(),
            ping_at: Some(ping_at),
            address,
            period,
            is_covered: None,
            last_loss: (0, Timestamp::ZERO),
            given_up_at: None,
        }
    }

    /// How many times the period and the number of pings that a dead node must miss are doubled. So a rate limit or a
    /// lossy link seldom makes a node look dead, and the rate limit has room for the pings of others.
    fn doublings(&self, now: Timestamp) -> u32 {
        let (count, at) = self.last_loss;
        count.saturating_sub(u32::try_from(now.since(at).as_secs() / HALVED_AFTER.as_secs()).unwrap_or(u32::MAX))
    }

    /// Records that the node has answered again after a few missing replies.
    fn add_loss(&mut self, now: Timestamp) {
        self.last_loss = (MAX_DOUBLINGS.min(self.doublings(now) + 1), now);
    }

    /// True if the Node has stayed Ready for [`GIVEN_UP_AFTER`] of an outage. The node then counts as one that has
    /// never answered.
    fn give_up(&mut self, is_contradicted: bool, now: Timestamp) -> bool {
        self.given_up_at = is_contradicted.then(|| self.given_up_at.unwrap_or(now + GIVEN_UP_AFTER));
        let must_end = self.given_up_at.take_if(|at| *at <= now).is_some();
        if must_end {
            self.is_covered = Some(false);
        }
        must_end
    }

    /// The time between two pings that are not urgent.
    fn current_period(&self, now: Timestamp) -> Duration {
        let is_useful = self.is_covered == Some(true) || self.suspect.silence.missed < MISSED;
        self.period.saturating_mul(1 << self.doublings(now)).saturating_mul(if is_useful { 1 } else { RARER })
    }

    fn update(&mut self, node: &Node, is_current: bool, candidates: &[Candidate<'_>], now: Timestamp) {
        if self.suspect.outage().is_some() {
            self.suspect.set_services(pods_on(&node.name, candidates), now);
            self.ping_at = self.ping_at.map(|at| at.min(now + self.current_period(now)));
        }
        let has_outage = self.suspect.outage().is_some();
        if self.give_up(has_outage && node.ready && is_current, now) || !has_outage {
            self.suspect.forget_outage();
        }
    }

    fn due_at(&self, pause: Pause) -> Option<Timestamp> {
        let at = self.ping_at?.max(pause.for_all);
        Some(if self.awaits_reply() { at } else { at.max(pause.for_new) })
    }

    /// True if the next ping repeats one whose reply decides about the death of the node.
    fn awaits_reply(&self) -> bool {
        self.suspect.silence.probed_at.is_some() && !self.suspect.is_dead() && self.is_covered == Some(true)
    }

    fn ping(&mut self, now: Timestamp) {
        let needed = (self.is_covered == Some(true)).then(|| MISSED << self.doublings(now));
        self.suspect.silence.count_ping(needed);
        if self.suspect.silence.missed >= MISSED {
            self.is_covered.get_or_insert(false);
        }

        self.suspect.silence.probed_at = Some(now);
        self.ping_at = Some(now + if self.awaits_reply() { REPLY_WITHIN } else { self.current_period(now) });
    }

    fn hear_reply(&mut self, now: Timestamp) {
        let silence = self.suspect.end_silence(now);
        if silence == Silence::default() {
            // A second reply does not delay the next ping.
            return;
        }
        self.ping_at = silence.probed_at.map(|at| at + self.current_period(now));
        // A strict rate limit lets a single ping pass now and then.
        if silence.missed == 0 {
            self.is_covered = Some(true);
        } else if !silence.is_long(now) {
            self.add_loss(now);
        }
    }
}

/// The earliest time for any ping, and for one that is not a retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Pause {
    for_all: Timestamp,
    for_new: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct PingedNodes {
    nodes: BTreeMap<NodeName, Pinged>,
    pause: Pause,
}

impl PingedNodes {
    /// Pings those of these nodes whose pods matter, and no others.
    pub(super) fn update(
        &mut self,
        nodes: &[&Node],
        ping_targets: &PingTargets,
        inputs: &RuleInputs<'_>,
        candidates: &[Candidate<'_>],
        now: Timestamp,
    ) {
        let mut before = std::mem::take(&mut self.nodes);
        let period = inputs.ping_period();
        // Hellos may still arrive. And a first ping needs ARP or NDP, so speakers and nodes take turns.
        let earlier = inputs.pinging_speakers().filter(|other| **other < inputs.report.node).count();
        let mut first_at = now + QUIET_PERIOD + turns(earlier);

        for node in nodes {
            let Some(address) = inputs.ping_address(node) else { continue };
            let is_target = ping_targets.contains(&node.name);
            let mut pinged = match before.remove(&node.name) {
                Some(known) if known.address == address => Pinged { period, ..known },
                _ if is_target => {
                    first_at = first_at + BETWEEN_SPEAKERS;
                    Pinged::new(address, period, first_at)
                }
                _ => continue,
            };
            pinged.update(node, inputs.is_current, candidates, now);

            let is_trusted = Trust::of(inputs, now) == Trust::AllNodes || pinged.suspect.outage().is_some();
            if (is_target || pinged.suspect.has_avoided_pods()) && is_trusted {
                self.nodes.insert(node.name.clone(), pinged);
            }
        }
    }

    pub(super) fn suspects(&self) -> impl Iterator<Item = (&NodeName, &Suspect)> {
        self.nodes.iter().map(|(node, pinged)| (node, &pinged.suspect))
    }

    /// True if the node gets pings, and its silence would mean nothing.
    pub(super) fn is_uncovered(&self, node: &NodeName) -> bool {
        self.nodes.get(node).is_some_and(|one| one.is_covered == Some(false))
    }

    pub(super) fn uncovered(&self) -> BTreeSet<NodeName> {
        self.nodes.iter().filter(|(_, one)| one.is_covered == Some(false)).map(|(node, _)| node.clone()).collect()
    }

    pub(super) fn update_at(&self) -> Option<Timestamp> {
        self.nodes.values().filter_map(|one| one.given_up_at).min()
    }

    pub(super) fn ping_at(&self) -> Option<Timestamp> {
        self.nodes.values().filter_map(|one| one.due_at(self.pause)).min()
    }

    pub(super) fn start_due_ping(&mut self, now: Timestamp) -> Option<IpAddr> {
        let due = self.nodes.values_mut().filter(|one| one.due_at(self.pause).is_some_and(|at| at <= now));
        let pinged = due.min_by_key(|one| (!one.awaits_reply(), one.ping_at))?;
        self.pause.for_all = now + MIN_PING_INTERVAL;
        if !pinged.awaits_reply() {
            self.pause.for_new = now + MIN_NEW_PING_INTERVAL;
        }
        pinged.ping(now);
        Some(pinged.address)
    }

    pub(super) fn hear_reply(&mut self, sender: IpAddr, now: Timestamp) {
        self.nodes.values_mut().filter(|one| one.address == sender).for_each(|one| one.hear_reply(now));
    }
}

impl RuleInputs<'_> {
    /// An InternalIP in a family that both nodes have. Tenants write EndpointSlices, so no address comes from these.
    fn ping_address(&self, node: &Node) -> Option<IpAddr> {
        let own = self.snapshot.nodes.get(&self.report.node)?;
        IpFamily::ALL.into_iter().find_map(|family| own.next_hop(family).and(node.next_hop(family)))
    }

    /// The speakers that may send pings. Those on the workers behind edge nodes send none.
    fn pinging_speakers(&self) -> impl Iterator<Item = &NodeName> {
        let reports = self.snapshot.speakers.values();
        reports.filter(|one| !one.lans.is_empty() || !one.bgp.established.is_empty()).map(|one| &one.node)
    }

    fn ping_period(&self) -> Duration {
        PERIOD.max(MIN_PING_INTERVAL.saturating_mul(u32::try_from(self.pinging_speakers().count()).unwrap_or(u32::MAX)))
    }
}
