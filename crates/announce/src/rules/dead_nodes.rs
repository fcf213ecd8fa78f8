//! Which nodes are dead together with their pods, and for how long (`docs/design/pod-failover.md`).
//!
//! Only crate `membership` starts a suspicion. But a node without hellos may have lost only its speaker or a second
//! link. So this module probes the node's InternalIP for as long as its pods matter.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Interface, InterfaceName, LostHellos, MacAddr, Node, NodeName, Outage, ServiceId, Timestamp};

use super::ring::is_on_link;
use super::{ProxyMode, RuleInputs};

/// The nodes whose hellos have stopped, each with the interfaces of this node on which they have.
pub type LostNodes = BTreeMap<NodeName, BTreeMap<InterfaceName, LostHellos>>;

/// The silence after which open connections end. Chosen: longer than a link needs to come back or a virtual machine to
/// migrate, and shorter than the timeouts of most applications.
const LONG_OUTAGE: Duration = Duration::from_secs(10);

/// The time for an answer, and the shortest time between two probes of one node.
const ANSWER_WITHIN: Duration = Duration::from_secs(1);

/// A node is dead after this many probes without an answer. After as many without any frame, this node is cut off.
const MISSED: u32 = 3;

/// The shortest time between two probes of this speaker, however many nodes are dead. Chosen: ARP inspection allows 15
/// frames a second, and membership needs up to nine.
const BETWEEN_PROBES: Duration = Duration::from_millis(250);

/// The speakers of a LAN probe a node one after another, at this distance. Its replies count for ARP inspection, too.
const BETWEEN_SPEAKERS: Duration = Duration::from_millis(125);

/// Other hosts are probed too after this time without a frame. Chosen: the longest interval between hellos.
const QUIET: Duration = Duration::from_millis(500);

/// A node that answers is probed for this long after the end of its hellos. Chosen: longer than a shutdown, in which
/// the speaker exits before the network stops.
const WATCHED_FOR: Duration = Duration::from_mins(5);

/// A Service stays affected for this long after its endpoints on the node have gone. Chosen: kube-proxy changes its
/// rules once a second (`minSyncPeriod`).
const KUBE_PROXY_FOLLOWS: Duration = Duration::from_secs(2);

/// How this node probes another one.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Target {
    interface: InterfaceName,
    /// The node's InternalIP.
    address: IpAddr,
    /// Other hosts, whose answers show that this node is not cut off.
    witnesses: Vec<IpAddr>,
    /// The time from the loss to the first probe, and the time between two probes that are not urgent.
    delay: Duration,
    period: Duration,
}

/// What the probes have shown since the last answer. The default is a living node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Silence {
    outage: Option<Outage>,
    since: Option<Timestamp>,
    /// The time of the last probe.
    probed_at: Option<Timestamp>,
    /// The probes after which another host was heard. A count, so that a stalled speaker finds no node dead.
    missed: u32,
    /// The probes in a row after which no host was heard.
    unheard: u32,
}

impl Silence {
    /// Counts the last probe as unanswered.
    fn count_probe(&mut self, host_heard_at: Option<Timestamp>) {
        let Some(probed_at) = self.probed_at else { return };
        if host_heard_at.is_none_or(|at| at < probed_at) {
            self.unheard += 1;
            if self.unheard >= MISSED {
                // The fault may be at this node.
                *self = Self::default();
            }
            return;
        }

        self.unheard = 0;
        self.missed = self.missed.saturating_add(1);
        let since = *self.since.get_or_insert(probed_at);
        if self.missed >= MISSED {
            let is_long = probed_at.since(since) >= LONG_OUTAGE;
            self.outage = Some(if is_long { Outage::Long } else { Outage::Short });
        }
    }

    /// True if the result of the next probe may soon change the rules.
    fn is_undecided(self) -> bool {
        self.outage != Some(Outage::Long) || self.unheard > 0
    }
}

/// A node without hellos whose pods matter to this node.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Suspect {
    last_hello: u64,
    lost_at: Timestamp,
    target: Target,
    /// The Services with pods on the node. After these endpoints have gone: until when kube-proxy may choose them.
    services: BTreeMap<ServiceId, Option<Timestamp>>,
    silence: Silence,
    /// The source of the node's last answer.
    mac: Option<MacAddr>,
    /// The last frame of any host on the interface.
    host_heard_at: Option<Timestamp>,
    /// `None` after [`WATCHED_FOR`].
    probe_at: Option<Timestamp>,
}

impl Suspect {
    fn new(target: Target, lost: &BTreeMap<InterfaceName, LostHellos>, now: Timestamp) -> Self {
        // The end of the hellos on another LAN says nothing about the path to the pods.
        let is_dead = lost.get(&target.interface).is_some_and(|hellos| hellos.is_dead);
        let dead = Silence { outage: Some(Outage::Short), since: Some(now), ..Silence::default() };
        Self {
            last_hello: last_hello(lost),
            lost_at: now,
            services: BTreeMap::new(),
            silence: if is_dead { dead } else { Silence::default() },
            mac: None,
            host_heard_at: None,
            probe_at: Some(now + target.delay),
            target,
        }
    }

    fn set_services(&mut self, with_pods: BTreeSet<&ServiceId>, now: Timestamp) {
        self.services.retain(|_, until| *until.get_or_insert(now + KUBE_PROXY_FOLLOWS) > now);
        self.services.extend(with_pods.into_iter().map(|service| (service.clone(), None)));
    }

    /// The addresses to probe now, each with the destination of its frame.
    fn probe(&mut self, now: Timestamp) -> Vec<(IpAddr, MacAddr)> {
        let is_silent = self.silence.probed_at.is_some();
        self.silence.count_probe(self.host_heard_at);
        self.silence.probed_at = Some(now);
        self.probe_at = Some(now + if self.silence.is_undecided() { ANSWER_WITHIN } else { self.target.period });

        // After a probe without an answer, the node may have another MAC address.
        let mut probes = vec![(self.target.address, self.mac.take().unwrap_or(MacAddr::BROADCAST))];
        if is_silent && self.host_heard_at.is_none_or(|at| now.since(at) >= QUIET) {
            probes.extend(self.target.witnesses.iter().map(|host| (*host, MacAddr::BROADCAST)));
        }
        probes
    }

    fn hear_answer(&mut self, source: MacAddr, now: Timestamp) {
        // Other frames of the node do not delay the next probe.
        if self.silence != Silence::default() {
            self.probe_at = (now.since(self.lost_at) < WATCHED_FOR).then_some(now + self.target.period);
        }
        self.silence = Silence::default();
        self.mac = Some(source);
    }
}

/// The nodes whose hellos have stopped, and whose pods matter to this node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeadNodes {
    suspects: BTreeMap<NodeName, Suspect>,
    /// The last hello of each lost node, whether it is a suspect or not.
    lost: BTreeMap<NodeName, u64>,
    paused_until: Timestamp,
    has_new_death: bool,
}

impl DeadNodes {
    /// Takes a decision. Call it before each [`RulePlan::add_pod_failover`](super::RulePlan::add_pod_failover).
    pub fn update(&mut self, inputs: &RuleInputs<'_>, now: Timestamp) {
        let lost: BTreeMap<_, _> = inputs.lost.iter().map(|(node, lost)| (node.clone(), last_hello(lost))).collect();
        self.has_new_death |= lost.iter().any(|(node, hello)| self.lost.get(node) != Some(hello));
        self.lost = lost;

        let mut before = std::mem::take(&mut self.suspects);
        let may_act = inputs.proxy == ProxyMode::Netfilter && inputs.masquerade_mark.is_some() && !inputs.is_behind;
        if !may_act || inputs.lost.is_empty() {
            return;
        }

        let vips = inputs.vips_with_traffic();
        let external = inputs.external_interfaces();
        for (name, lost) in inputs.lost {
            let Some(node) = inputs.snapshot.nodes.get(name) else { continue };
            let Some(target) = target(inputs, &external, node, lost) else { continue };

            let mut suspect = match before.remove(name) {
                Some(known) if known.last_hello == last_hello(lost) => Suspect { target, ..known },
                _ => Suspect::new(target, lost, now),
            };
            suspect.set_services(super::pod_failover::services_with_pods_on(name, &vips), now);
            if !suspect.services.is_empty() {
                self.suspects.insert(name.clone(), suspect);
            }
        }
    }

    /// True once after the hellos of a further node have stopped, or a suspect has stopped answering.
    pub fn take_new_death(&mut self) -> bool {
        std::mem::take(&mut self.has_new_death)
    }

    /// When to call [`DeadNodes::next_probes`]. `None` while no node is probed.
    #[must_use]
    pub fn probe_at(&self) -> Option<Timestamp> {
        let first = self.suspects.values().filter_map(|suspect| suspect.probe_at).min()?;
        Some(first.max(self.paused_until))
    }

    /// When to call [`DeadNodes::update`] without a new decision.
    #[must_use]
    pub fn update_at(&self) -> Option<Timestamp> {
        self.suspects.values().flat_map(|suspect| suspect.services.values()).flatten().min().copied()
    }

    /// The probes for the node that has waited longest, each with the destination of its frame. [`DeadNodes::outages`]
    /// may change.
    pub fn next_probes(&mut self, now: Timestamp) -> Vec<(InterfaceName, IpAddr, MacAddr)> {
        let due = self.suspects.values_mut().filter(|suspect| suspect.probe_at.is_some_and(|at| at <= now));
        let Some(suspect) = due.min_by_key(|suspect| suspect.probe_at) else { return Vec::new() };
        self.paused_until = now + BETWEEN_PROBES;

        let was_alive = suspect.silence.outage.is_none();
        let probes = suspect.probe(now);
        self.has_new_death |= was_alive && suspect.silence.outage.is_some();
        probes.into_iter().map(|(address, to)| (suspect.target.interface.clone(), address, to)).collect()
    }

    /// Records a frame of any host. `sender` is set for ARP and NDP. Returns true if the rules must change.
    pub fn hear(&mut self, interface: &InterfaceName, sender: Option<(IpAddr, MacAddr)>, now: Timestamp) -> bool {
        let mut has_returned = false;
        for suspect in self.suspects.values_mut().filter(|suspect| suspect.target.interface == *interface) {
            suspect.host_heard_at = Some(now);
            if let Some((address, source)) = sender
                && address == suspect.target.address
            {
                has_returned |= suspect.silence.outage.is_some();
                suspect.hear_answer(source, now);
            }
        }
        has_returned
    }

    /// The dead nodes.
    #[must_use]
    pub fn outages(&self) -> BTreeMap<NodeName, Outage> {
        self.suspects.iter().filter_map(|(node, suspect)| Some((node.clone(), suspect.silence.outage?))).collect()
    }

    /// True if this Service has a usable pod on the node.
    pub(super) fn has_pods_on(&self, node: &NodeName, service: &ServiceId) -> bool {
        self.suspects.get(node).is_some_and(|suspect| suspect.services.get(service) == Some(&None))
    }

    /// True if this Service has just lost its last usable pod on the node, and kube-proxy may still choose it.
    pub(super) fn had_pods_on(&self, node: &NodeName, service: &ServiceId) -> bool {
        self.suspects.get(node).is_some_and(|suspect| suspect.services.get(service).is_some_and(Option::is_some))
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
    let on_link = external.iter().filter_map(|nic| Some((*nic, internal_ip_on(nic, node)?)));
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
    let next_node = next_nodes.find_map(|other| internal_ip_on(nic, other));
    let mut gateways = inputs.report.gateways.iter().copied().chain(inputs.snapshot.layer2_gateways());
    let gateway = gateways.find(|gateway| is_on_link(&nic.prefixes, *gateway));

    Some(Target {
        interface: nic.name.clone(),
        address,
        witnesses: gateway.into_iter().chain(next_node).collect(),
        delay: turns(earlier.count()),
        period: turns(others.len() + 1).max(ANSWER_WITHIN),
    })
}

fn internal_ip_on(nic: &Interface, node: &Node) -> Option<IpAddr> {
    node.addresses.iter().copied().find(|address| !nic.no_arp && is_on_link(&nic.prefixes, *address))
}

/// The time in which this many speakers probe a node.
fn turns(speakers: usize) -> Duration {
    BETWEEN_SPEAKERS.saturating_mul(u32::try_from(speakers).unwrap_or(u32::MAX))
}
