//! The detector for nodes whose hellos have stopped.
//!
//! Such a node may have lost only its speaker or a second link. So its InternalIP gets probes by ARP or NDP for as long
//! as its pods matter.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{
    HostFrame, Interface, InterfaceName, LostHellos, MacAddr, Node, NodeName, Outage, Reported, Timestamp,
};

use super::candidates::{Candidate, pods_on};
use super::suspect::{MISSED, QUIET_PERIOD, RARER, Silence, Suspect, turns};
use super::trust::Trust;
use crate::inputs::is_on_link;
use crate::{LostNodes, RuleInputs};

/// The time for an answer, and the shortest time between two probes of one node.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// The shortest time between two probes of this speaker, however many nodes are dead. Chosen: ARP inspection allows 15
/// frames a second, and membership needs most of them. The sum can exceed that limit: the simulation (`arp_limit.rs`)
/// measures 16 at a death among 600 vips.
const BETWEEN_PROBES: Duration = Duration::from_millis(250);

/// A node that answers is probed for this long after the end of its hellos, and then gets pings. Chosen: longer than a
/// shutdown, in which the speaker exits before the network stops.
const WATCHED_FOR: Duration = Duration::from_mins(5);

/// How this node probes another one by ARP or NDP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Target {
    last_hello: u64,
    /// True if membership has found the node dead on this interface. The end of the hellos on another LAN says nothing
    /// about the path to the pods.
    is_dead: bool,
    interface: InterfaceName,
    /// The node's InternalIP.
    address: IpAddr,
    /// The MAC address in its last hello on this interface, if it has sent one.
    mac: Option<MacAddr>,
    /// Frames from these MAC addresses show only that another node has taken the InternalIP, as kube-vip does.
    macs_of_others: BTreeSet<MacAddr>,
    /// Other hosts, whose answers show that this node is not cut off.
    other_hosts: Vec<IpAddr>,
    /// The time from the loss to the first probe, and the time between two probes that are not urgent.
    delay: Duration,
    period: Duration,
}

/// The addresses to probe for one node.
#[derive(Debug)]
pub(crate) struct DueProbes {
    pub(crate) interface: InterfaceName,
    pub(crate) node: IpAddr,
    /// See [`Target::mac`].
    pub(crate) mac: Option<MacAddr>,
    /// See [`Target::other_hosts`]. Empty while this node hears other hosts anyway.
    pub(crate) other_hosts: Vec<IpAddr>,
}

impl Silence {
    /// Records that the node has not answered the probe at `probed_at`, although this node heard another host after it.
    fn add_miss(&mut self, probed_at: Timestamp) {
        self.unheard = 0;
        self.missed = self.missed.saturating_add(1);
        let since = *self.since.get_or_insert(probed_at);
        if self.missed >= MISSED {
            let is_long = probed_at.since(since) >= Outage::LONG_AFTER;
            self.outage = Some(if is_long { Outage::Long } else { Outage::Short });
        }
    }

    /// True if the result of the next probe may soon change the rules.
    fn is_undecided(self) -> bool {
        self.outage != Some(Outage::Long) || self.unheard > 0
    }
}

/// What this speaker knows about the probes of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Probed {
    suspect: Suspect,
    target: Target,
    lost_at: Timestamp,
    /// `None` after [`WATCHED_FOR`].
    probe_at: Option<Timestamp>,
    /// The last frame of any host on the interface.
    host_heard_at: Option<Timestamp>,
}

impl Probed {
    fn new(target: Target, has_answered: bool, now: Timestamp) -> Self {
        let mut suspect = Suspect::default();
        if target.is_dead && !has_answered {
            suspect.silence = Silence { outage: Some(Outage::Short), since: Some(now), ..Silence::default() };
        }
        Self { suspect, lost_at: now, probe_at: Some(now + target.delay), target, host_heard_at: None }
    }

    /// The time between two probes that are not urgent.
    fn period(&self) -> Duration {
        self.target.period.saturating_mul(if self.suspect.has_ready_pods() { 1 } else { RARER })
    }

    /// Judges the last probe if it has no answer, and schedules the next one. Returns the probes to send now.
    fn start_probe(&mut self, now: Timestamp) -> DueProbes {
        let unanswered_at = self.suspect.silence.probed_at;
        if let Some(probed_at) = unanswered_at {
            self.judge_unanswered_probe(probed_at);
        }
        self.suspect.silence.probed_at = Some(now);
        self.probe_at = Some(now + if self.suspect.silence.is_undecided() { ANSWER_WITHIN } else { self.period() });

        let Target { interface, address, mac, other_hosts, .. } = &self.target;
        let is_quiet = self.host_heard_at.is_none_or(|at| now.since(at) >= QUIET_PERIOD);
        let other_hosts = if unanswered_at.is_some() && is_quiet { other_hosts.clone() } else { Vec::new() };
        DueProbes { interface: interface.clone(), node: *address, mac: *mac, other_hosts }
    }

    /// A missing answer counts against the node only if this node has heard some host since the probe. After [`MISSED`]
    /// probes without any frame, this node is probably the one that is cut off, so the other one counts as alive again.
    fn judge_unanswered_probe(&mut self, probed_at: Timestamp) {
        let silence = &mut self.suspect.silence;
        if self.host_heard_at.is_some_and(|at| at >= probed_at) {
            silence.add_miss(probed_at);
        } else if silence.unheard + 1 < MISSED {
            silence.unheard += 1;
        } else {
            *silence = Silence::default();
        }
    }

    /// Returns true if the node was dead.
    fn hear_answer(&mut self, now: Timestamp) -> bool {
        let silence = self.suspect.end_silence(now);
        // Other frames of the node do not delay the next probe.
        if silence != Silence::default() {
            self.probe_at = (now.since(self.lost_at) < WATCHED_FOR).then_some(now + self.period());
        }
        silence.outage.is_some()
    }

    /// True if the node has answered for [`WATCHED_FOR`], and no pod is avoided.
    fn has_ended(&self) -> bool {
        self.probe_at.is_none() && self.suspect.outage().is_none()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct ProbedNodes {
    nodes: BTreeMap<NodeName, Probed>,
    /// The last hello of each lost node, whether it is a suspect or not.
    lost: BTreeMap<NodeName, u64>,
    /// The lost nodes that have answered since that hello. Membership still lists them as lost.
    answered: BTreeSet<NodeName>,
    /// The lost nodes that have answered for [`WATCHED_FOR`].
    watched: BTreeSet<NodeName>,
    paused_until: Timestamp,
}

impl ProbedNodes {
    /// Returns true if the hellos of a further node have stopped.
    pub(super) fn set_lost(&mut self, lost: &LostNodes) -> bool {
        let lost: BTreeMap<_, _> = lost.iter().map(|(node, lost)| (node.clone(), last_hello(lost))).collect();
        let has_new_loss = lost.iter().any(|(node, hello)| self.lost.get(node) != Some(hello));
        self.watched.extend(self.nodes.iter().filter(|(_, one)| one.has_ended()).map(|(node, _)| node.clone()));
        self.watched.retain(|node| self.lost.get(node) == lost.get(node));
        self.answered.retain(|node| self.lost.get(node) == lost.get(node));
        self.lost = lost;
        has_new_loss
    }

    /// `None` if this detector does not judge the node.
    pub(super) fn target_for(&self, inputs: &RuleInputs<'_>, external: &[&Interface], node: &Node) -> Option<Target> {
        let lost = inputs.lost.get(&node.name).filter(|_| !self.watched.contains(&node.name))?;
        target(inputs, external, node, lost)
    }

    /// Probes those of these nodes that have pods, and no others.
    pub(super) fn update(
        &mut self,
        targets: Vec<(&NodeName, Target)>,
        candidates: &[Candidate<'_>],
        trust: Trust,
        now: Timestamp,
    ) {
        let mut before = std::mem::take(&mut self.nodes);
        for (name, target) in targets {
            let mut probed = match before.remove(name) {
                Some(known) if known.target.last_hello == target.last_hello => Probed { target, ..known },
                _ if trust == Trust::AllNodes => Probed::new(target, self.answered.contains(name), now),
                _ => continue,
            };
            probed.suspect.set_services(pods_on(name, candidates), now);
            // A pod may have become ready.
            probed.probe_at = probed.probe_at.map(|at| at.min(now + probed.period()));
            if probed.suspect.has_pods() && (trust == Trust::AllNodes || probed.suspect.outage().is_some()) {
                self.nodes.insert(name.clone(), probed);
            }
        }
    }

    pub(super) fn suspects(&self) -> impl Iterator<Item = (&NodeName, &Suspect)> {
        self.nodes.iter().map(|(node, probed)| (node, &probed.suspect))
    }

    pub(super) fn update_at(&self) -> Option<Timestamp> {
        self.nodes.values().any(Probed::has_ended).then_some(Timestamp::ZERO)
    }

    pub(super) fn probe_at(&self) -> Option<Timestamp> {
        Some(self.nodes.values().filter_map(|one| one.probe_at).min()?.max(self.paused_until))
    }

    pub(super) fn start_due_probes(&mut self, now: Timestamp) -> Option<DueProbes> {
        let due = self.nodes.values_mut().filter(|one| one.probe_at.is_some_and(|at| at <= now));
        let probed = due.min_by_key(|one| one.probe_at)?;
        self.paused_until = now + BETWEEN_PROBES;
        Some(probed.start_probe(now))
    }

    /// Returns true if a dead node has returned.
    pub(super) fn hear(&mut self, interface: &InterfaceName, alive: Option<HostFrame>, now: Timestamp) -> bool {
        let mut has_returned = false;
        for (node, probed) in self.nodes.iter_mut().filter(|(_, one)| one.target.interface == *interface) {
            probed.host_heard_at = Some(now);
            let Target { address, macs_of_others, .. } = &probed.target;
            if alive.is_some_and(|frame| frame.address == *address && !macs_of_others.contains(&frame.mac)) {
                has_returned |= probed.hear_answer(now);
                self.answered.insert(node.clone());
            }
        }
        has_returned
    }
}

fn last_hello(lost: &BTreeMap<InterfaceName, LostHellos>) -> u64 {
    lost.values().map(|hellos| hellos.last_hello).max().unwrap_or_default()
}

/// `None` if this node cannot probe the node's InternalIP, or if the node's hellos still arrive there.
fn target(
    inputs: &RuleInputs<'_>,
    external: &[&Interface],
    node: &Node,
    lost: &BTreeMap<InterfaceName, LostHellos>,
) -> Option<Target> {
    let on_link = external.iter().filter_map(|nic| Some((*nic, internal_ip_on(nic, node, inputs)?)));
    // Of two interfaces on one subnet, only one has hellos.
    let (nic, address) = on_link.min_by_key(|(nic, _)| !inputs.heard.contains_key(&nic.name))?;
    if !lost.contains_key(&nic.name) && inputs.heard.get(&nic.name).is_some_and(|heard| heard.contains(&node.name)) {
        return None;
    }

    let own = &inputs.report.node;
    let others: BTreeSet<&NodeName> = inputs.heard.values().flatten().filter(|other| **other != node.name).collect();
    let earlier = others.range::<&NodeName, _>(..own);
    let later = others.range::<&NodeName, _>(own..);

    // Each speaker takes the next node by name, so that no node must answer all of them.
    let mut next_nodes = later.chain(earlier.clone()).filter_map(|other| inputs.snapshot.nodes.get(*other));
    let next_node = next_nodes.find_map(|other| internal_ip_on(nic, other, inputs));
    let mut gateways = inputs.report.gateways.iter().copied().chain(inputs.snapshot.layer2_gateways());
    let gateway = gateways.find(|gateway| is_on_link(&inputs.all_prefixes(nic), *gateway));

    let mac = lost.get(&nic.name).and_then(|hellos| hellos.mac);
    Some(Target {
        last_hello: last_hello(lost),
        is_dead: lost.get(&nic.name).is_some_and(|hellos| hellos.is_dead),
        interface: nic.name.clone(),
        address,
        mac,
        macs_of_others: macs_of_others(inputs, &node.name, address, mac),
        other_hosts: gateway.into_iter().chain(next_node).collect(),
        delay: turns(earlier.count()),
        period: turns(others.len() + 1).max(ANSWER_WITHIN),
    })
}

/// See [`Target::macs_of_others`] and [`Target::mac`].
fn macs_of_others(
    inputs: &RuleInputs<'_>,
    node: &NodeName,
    address: IpAddr,
    mac: Option<MacAddr>,
) -> BTreeSet<MacAddr> {
    let reports = &inputs.snapshot.speakers;
    let living = inputs.heard.values().flatten().chain([&inputs.report.node]).filter_map(|other| reports.get(other));
    // A node that was never heard may be behind another node that does proxy ARP.
    let takers = living.filter(|report| mac.is_some() || report.has_address(address));
    // Nodes can share a MAC address, such as the virtual one of VRRP.
    let is_own = |one: &MacAddr| mac == Some(*one) || reports.get(node).is_some_and(|own| own.macs.contains(one));
    takers.flat_map(|report| &report.macs).copied().filter(|one| !is_own(one)).collect()
}

fn internal_ip_on(nic: &Interface, node: &Node, inputs: &RuleInputs<'_>) -> Option<IpAddr> {
    let prefixes = inputs.all_prefixes(nic);
    node.addresses.iter().copied().find(|address| !nic.no_arp && is_on_link(&prefixes, *address))
}
