//! Which nodes are dead together with their pods, and for how long (`docs/design/pod-failover.md`).
//!
//! A node whose hellos have stopped may have lost only its speaker or a second link. So this module probes its InternalIP
//! by ARP or NDP for as long as its pods matter. Other nodes without hellos get pings.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{
    Interface, InterfaceName, LostHellos, MacAddr, Node, NodeName, Outage, PodAddress, ServiceId, Timestamp,
};

use super::pings::{self, Pings};
use super::ports::{self, Candidate, PodsOnNode};
use crate::inputs::is_on_link;
use crate::{ProxyMode, RuleInputs};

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

/// A node that answers is probed for this long after the end of its hellos, and then gets pings. Chosen: longer than a
/// shutdown, in which the speaker exits before the network stops.
const WATCHED_FOR: Duration = Duration::from_mins(5);

/// A node without a ready pod, or one that drops pings, is probed this many times less often. Chosen: it can be off for
/// weeks, and then gets one broadcast a second from all speakers together.
const RARER: u32 = 8;

/// The time in which kube-proxy follows a change that this speaker has seen. Chosen: it changes its rules once a second
/// (`minSyncPeriod`).
const KUBE_PROXY_FOLLOWS: Duration = Duration::from_secs(2);

/// The longest time for which the pods of a node are avoided after its return. Chosen: a kubelet reports its pods 10 to
/// 20 s after the network is up.
const BOOTS_WITHIN: Duration = Duration::from_mins(1);

/// The objects count for this long after the last contact, whatever kube-proxy knows. Chosen: if one of several API
/// servers dies with the node, a speaker has found another one by then.
const TRUSTED_FOR: Duration = Duration::from_secs(20);

/// For which nodes the objects of this speaker are good enough to replace the choice of kube-proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    AllNodes,
    /// kube-proxy may know more, so pod failover starts for no further node.
    AvoidedNodes,
    /// kube-proxy knows more. The addresses of the pods may belong to other pods now.
    NoNode,
}

impl Trust {
    pub(super) fn of(inputs: &RuleInputs<'_>, now: Timestamp) -> Self {
        let Some(last_contact) = inputs.last_contact.filter(|at| now.since(*at) >= TRUSTED_FOR) else {
            return Self::AllNodes;
        };
        match inputs.proxy_changed_at {
            Some(changed_at) if changed_at.since(last_contact) > KUBE_PROXY_FOLLOWS => Self::NoNode,
            Some(_) => Self::AllNodes,
            None => Self::AvoidedNodes,
        }
    }
}

/// How this node probes another one by ARP or NDP.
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
    /// The pings, or the probes after which another host was heard. A count, so that a stalled speaker finds no node dead.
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
            let is_long = probed_at.since(since) >= Outage::LONG_AFTER;
            self.outage = Some(if is_long { Outage::Long } else { Outage::Short });
        }
    }

    /// Counts the last ping as unanswered. `needed` is `None` if no silence means the death of the node.
    fn count_ping(&mut self, needed: Option<u32>) {
        let Some(pinged_at) = self.probed_at else { return };
        self.missed = self.missed.saturating_add(1);
        self.since.get_or_insert(pinged_at);
        if needed.is_some_and(|needed| self.missed >= needed) {
            self.outage = Some(Outage::Unconfirmed);
        }
    }

    fn is_long(self, now: Timestamp) -> bool {
        self.since.is_some_and(|since| now.since(since) >= Outage::LONG_AFTER)
    }

    /// True if the result of the next probe may soon change the rules.
    fn is_undecided(self) -> bool {
        self.outage != Some(Outage::Long) || self.unheard > 0
    }
}

/// The pods of one Service on a suspect.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Pods {
    listed: Vec<PodAddress>,
    /// Until then, kube-proxy may choose a pod that does not run, although the node answers or no pod is ready.
    avoided_until: Option<Timestamp>,
}

impl Pods {
    fn any_ready(&self) -> bool {
        self.listed.iter().any(|pod| pod.ready)
    }

    fn are_avoided(&self, is_node_dead: bool) -> bool {
        self.avoided_until.is_some() || (is_node_dead && self.any_ready())
    }

    fn set_listed(&mut self, listed: Vec<PodAddress>, is_node_dead: bool, now: Timestamp) {
        self.avoided_until.take_if(|until| *until <= now);
        if listed != self.listed && self.are_avoided(is_node_dead) {
            let followed_at = now + KUBE_PROXY_FOLLOWS;
            self.avoided_until = Some(self.avoided_until.map_or(followed_at, |until| until.min(followed_at)));
        }
        self.listed = listed;
    }
}

/// What this speaker knows about the probes of one node by ARP or NDP.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Probes {
    last_hello: u64,
    lost_at: Timestamp,
    target: Target,
    /// The source of the node's last answer.
    mac: Option<MacAddr>,
    /// The last frame of any host on the interface.
    host_heard_at: Option<Timestamp>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Method {
    Probes(Probes),
    Pings(Pings),
}

/// A node without hellos whose pods matter to this node.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Suspect {
    method: Method,
    /// With pings, this is empty while the node has no outage.
    services: BTreeMap<ServiceId, Pods>,
    silence: Silence,
    /// `None` after [`WATCHED_FOR`].
    probe_at: Option<Timestamp>,
}

impl Suspect {
    fn new(method: Method, probe_at: Timestamp) -> Self {
        Self { method, services: BTreeMap::new(), silence: Silence::default(), probe_at: Some(probe_at) }
    }

    fn lost(target: Target, lost: &BTreeMap<InterfaceName, LostHellos>, has_answered: bool, now: Timestamp) -> Self {
        // The end of the hellos on another LAN says nothing about the path to the pods.
        let is_dead = !has_answered && lost.get(&target.interface).is_some_and(|hellos| hellos.is_dead);
        let dead = Silence { outage: Some(Outage::Short), since: Some(now), ..Silence::default() };
        let probe_at = now + target.delay;
        let probes = Probes { last_hello: last_hello(lost), lost_at: now, target, mac: None, host_heard_at: None };
        Self { silence: if is_dead { dead } else { Silence::default() }, ..Self::new(Method::Probes(probes), probe_at) }
    }

    fn pings(&self) -> Option<&Pings> {
        if let Method::Pings(pings) = &self.method { Some(pings) } else { None }
    }

    fn is_uncovered(&self) -> bool {
        self.pings().is_some_and(|pings| pings.is_covered == Some(false))
    }

    fn is_dead(&self) -> bool {
        self.silence.outage.is_some()
    }

    fn outage(&self) -> Option<Outage> {
        let is_avoided = self.services.values().any(|pods| pods.avoided_until.is_some());
        self.silence.outage.or(is_avoided.then_some(Outage::Over))
    }

    /// The time between two probes that are not urgent.
    fn period(&self, now: Timestamp) -> Duration {
        let (period, is_useful) = match &self.method {
            Method::Probes(probes) => (probes.target.period, self.services.values().any(Pods::any_ready)),
            Method::Pings(pings) => (
                pings.period.saturating_mul(1 << pings.doublings(now)),
                pings.is_covered == Some(true) || self.silence.missed < MISSED,
            ),
        };
        period.saturating_mul(if is_useful { 1 } else { RARER })
    }

    fn set_services(&mut self, mut listed: PodsOnNode<'_>, now: Timestamp) {
        for service in listed.keys() {
            self.services.entry((*service).clone()).or_default();
        }
        let is_dead = self.is_dead();
        for (service, pods) in &mut self.services {
            pods.set_listed(listed.remove(service).unwrap_or_default(), is_dead, now);
        }
        self.services.retain(|_, pods| !pods.listed.is_empty() || pods.avoided_until.is_some());

        // A pod may have become ready.
        self.probe_at = self.probe_at.map(|at| at.min(now + self.period(now)));
    }

    /// The addresses to probe now, each with the destination of its frame.
    fn probe(&mut self, now: Timestamp) -> Vec<(InterfaceName, IpAddr, MacAddr)> {
        let period = self.period(now);
        let Method::Probes(Probes { target, mac, host_heard_at, .. }) = &mut self.method else { return Vec::new() };
        let is_silent = self.silence.probed_at.is_some();
        self.silence.count_probe(*host_heard_at);
        self.silence.probed_at = Some(now);
        self.probe_at = Some(now + if self.silence.is_undecided() { ANSWER_WITHIN } else { period });

        // After a probe without an answer, the node may have another MAC address.
        let mut probes = vec![(target.interface.clone(), target.address, mac.take().unwrap_or(MacAddr::BROADCAST))];
        if is_silent && host_heard_at.is_none_or(|at| now.since(at) >= QUIET) {
            probes.extend(target.witnesses.iter().map(|host| (target.interface.clone(), *host, MacAddr::BROADCAST)));
        }
        probes
    }

    /// True if the node has answered for [`WATCHED_FOR`], and no pod is avoided.
    fn has_ended(&self) -> bool {
        self.probe_at.is_none() && self.outage().is_none()
    }

    fn update_pinged(
        &mut self,
        node: &Node,
        is_current: bool,
        period: Duration,
        all: &[Candidate<'_>],
        now: Timestamp,
    ) {
        if self.outage().is_some() {
            self.set_services(ports::pods_on(&node.name, all), now);
        }
        let has_outage = self.outage().is_some();
        let Method::Pings(pings) = &mut self.method else { return };
        pings.period = period;

        if pings.give_up(has_outage && node.ready && is_current, now) || !has_outage {
            self.silence.outage = None;
            self.services.clear();
        }
    }

    /// When the next ping may be sent. See [`DeadNodes::pings_paused_until`].
    fn ping_at(&self, (for_all, for_new): (Timestamp, Timestamp)) -> Option<Timestamp> {
        let at = self.pings().and(self.probe_at)?.max(for_all);
        Some(if self.awaits_reply() { at } else { at.max(for_new) })
    }

    /// True if the next ping repeats one whose reply decides about the death of the node.
    fn awaits_reply(&self) -> bool {
        self.silence.probed_at.is_some()
            && !self.is_dead()
            && self.pings().is_some_and(|pings| pings.is_covered == Some(true))
    }

    /// The address to ping now.
    fn ping(&mut self, now: Timestamp) -> Option<IpAddr> {
        let Method::Pings(pings) = &mut self.method else { return None };
        let address = pings.address;
        self.silence.count_ping((pings.is_covered == Some(true)).then(|| MISSED << pings.doublings(now)));
        if self.silence.missed >= MISSED {
            pings.is_covered.get_or_insert(false);
        }

        self.silence.probed_at = Some(now);
        self.probe_at = Some(now + if self.awaits_reply() { pings::REPLY_WITHIN } else { self.period(now) });
        Some(address)
    }

    /// Returns true if the rules must change.
    fn hear_answer(&mut self, now: Timestamp) -> bool {
        let silence = std::mem::take(&mut self.silence);
        let was_dead = silence.outage.is_some();
        // After a reboot, the kernel answers before the pods run.
        if was_dead && silence.is_long(now) {
            for pods in self.services.values_mut().filter(|pods| pods.any_ready()) {
                pods.avoided_until = Some(now + BOOTS_WITHIN);
            }
        }

        let period = self.period(now);
        match &mut self.method {
            // Other frames of the node do not delay the next probe.
            _ if silence == Silence::default() => {}
            Method::Probes(probes) => self.probe_at = (now.since(probes.lost_at) < WATCHED_FOR).then_some(now + period),
            Method::Pings(pings) => {
                // A strict rate limit lets a single ping pass now and then.
                if silence.missed == 0 {
                    pings.is_covered = Some(true);
                } else if !silence.is_long(now) {
                    pings.add_loss(now);
                }
                self.probe_at = silence.probed_at.map(|at| at + period);
            }
        }
        was_dead
    }
}

/// The nodes without hellos whose pods matter to this node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeadNodes {
    suspects: BTreeMap<NodeName, Suspect>,
    /// The last hello of each lost node, whether it is a suspect or not.
    lost: BTreeMap<NodeName, u64>,
    /// The lost nodes that have answered since that hello. Membership does not correct its verdict about them.
    answered: BTreeSet<NodeName>,
    /// The lost nodes that have answered for [`WATCHED_FOR`].
    watched: BTreeSet<NodeName>,
    /// The end of [`TRUSTED_FOR`], until it has passed.
    trusted_until: Option<Timestamp>,
    paused_until: Timestamp,
    /// The earliest time for any ping, and for one that is no repetition.
    pings_paused_until: (Timestamp, Timestamp),
    has_new_death: bool,
}

impl DeadNodes {
    /// Takes a decision. Call it before each [`RulePlan::add_pod_failover`](crate::RulePlan::add_pod_failover).
    pub fn update(&mut self, inputs: &RuleInputs<'_>, now: Timestamp) {
        let lost: BTreeMap<_, _> = inputs.lost.iter().map(|(node, lost)| (node.clone(), last_hello(lost))).collect();
        self.has_new_death |= lost.iter().any(|(node, hello)| self.lost.get(node) != Some(hello));
        self.watched.extend(self.suspects.iter().filter(|(_, one)| one.has_ended()).map(|(node, _)| node.clone()));
        self.watched.retain(|node| self.lost.get(node) == lost.get(node));
        self.answered.retain(|node| self.lost.get(node) == lost.get(node));
        self.lost = lost;

        let mut before = std::mem::take(&mut self.suspects);
        let trust = Trust::of(inputs, now);
        self.trusted_until = inputs.last_contact.map(|at| at + TRUSTED_FOR).filter(|until| *until > now);
        if inputs.proxy != ProxyMode::Netfilter || inputs.masquerade_mark.is_none() || trust == Trust::NoNode {
            return;
        }

        let external = inputs.external_interfaces();
        let (mut probed, mut pinged) = (Vec::new(), Vec::new());
        for node in inputs.snapshot.nodes.values().filter(|node| node.name != inputs.report.node) {
            let lost = inputs.lost.get(&node.name).filter(|_| !self.watched.contains(&node.name));
            if let Some(lost) = lost
                && let Some(target) = target(inputs, &external, node, lost)
            {
                probed.push((&node.name, lost, target));
            } else if !inputs.heard.values().any(|heard| heard.contains(&node.name)) {
                pinged.push(node.as_ref());
            }
        }

        // At rest, no node needs this pass over all Services.
        let has_outage = before.values().any(|suspect| suspect.outage().is_some());
        let vips = if probed.is_empty() && !has_outage { Vec::new() } else { inputs.vips_with_traffic() };
        let candidates = ports::candidates(&vips);
        for (name, lost, target) in probed {
            let mut suspect = match before.remove(name) {
                Some(Suspect { method: Method::Probes(known), services, silence, probe_at })
                    if known.last_hello == last_hello(lost) =>
                {
                    Suspect { method: Method::Probes(Probes { target, ..known }), services, silence, probe_at }
                }
                _ if trust == Trust::AllNodes => Suspect::lost(target, lost, self.answered.contains(name), now),
                _ => continue,
            };
            suspect.set_services(ports::pods_on(name, &candidates), now);
            if !suspect.services.is_empty() && (trust == Trust::AllNodes || suspect.outage().is_some()) {
                self.suspects.insert(name.clone(), suspect);
            }
        }
        if !pinged.is_empty() {
            self.update_pinged(&pinged, before, inputs, &candidates, now);
        }
    }

    fn update_pinged(
        &mut self,
        nodes: &[&Node],
        mut before: BTreeMap<NodeName, Suspect>,
        inputs: &RuleInputs<'_>,
        candidates: &[Candidate<'_>],
        now: Timestamp,
    ) {
        let (worth_pings, period) = (inputs.nodes_worth_pings(), inputs.ping_period());
        // Hellos may still arrive. And a first ping needs ARP or NDP, so speakers and nodes take turns.
        let earlier = inputs.pinging_speakers().filter(|other| **other < inputs.report.node).count();
        let mut first_at = now + QUIET + turns(earlier);

        for node in nodes {
            let Some(address) = inputs.ping_address(node) else { continue };
            let is_worth_pings = worth_pings.contains(&node.name);
            let mut suspect = match before.remove(&node.name) {
                Some(known) if known.pings().is_some_and(|pings| pings.address == address) => known,
                _ if is_worth_pings => {
                    first_at = first_at + BETWEEN_SPEAKERS;
                    Suspect::new(Method::Pings(Pings::new(address, period)), first_at)
                }
                _ => continue,
            };
            suspect.update_pinged(node, inputs.is_current, period, candidates, now);

            let is_avoided = suspect.services.values().any(|pods| pods.are_avoided(suspect.is_dead()));
            let is_trusted = Trust::of(inputs, now) == Trust::AllNodes || suspect.outage().is_some();
            if (is_worth_pings || is_avoided) && is_trusted {
                self.suspects.insert(node.name.clone(), suspect);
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
        let probed = self.suspects.values().filter(|suspect| suspect.pings().is_none());
        Some(probed.filter_map(|suspect| suspect.probe_at).min()?.max(self.paused_until))
    }

    /// When to pass the replies to [`DeadNodes::hear_reply`], and then to call [`DeadNodes::next_ping`]. `None` while no
    /// node gets pings.
    #[must_use]
    pub fn ping_at(&self) -> Option<Timestamp> {
        self.suspects.values().filter_map(|suspect| suspect.ping_at(self.pings_paused_until)).min()
    }

    /// When to call [`DeadNodes::update`] without a new decision.
    #[must_use]
    pub fn update_at(&self) -> Option<Timestamp> {
        let services = self.suspects.values().flat_map(|suspect| suspect.services.values());
        let given_up_at = self.suspects.values().filter_map(|suspect| suspect.pings()?.given_up_at);
        let at_once = self.suspects.values().any(Suspect::has_ended).then_some(Timestamp::ZERO);
        services.filter_map(|pods| pods.avoided_until).chain(given_up_at).chain(self.trusted_until).chain(at_once).min()
    }

    /// The probes for the node that has waited longest, each with the destination of its frame. [`DeadNodes::outages`]
    /// may change.
    pub fn next_probes(&mut self, now: Timestamp) -> Vec<(InterfaceName, IpAddr, MacAddr)> {
        let probed = self.suspects.values_mut().filter(|suspect| suspect.pings().is_none());
        let due = probed.filter(|suspect| suspect.probe_at.is_some_and(|at| at <= now));
        let Some(suspect) = due.min_by_key(|suspect| suspect.probe_at) else { return Vec::new() };
        self.paused_until = now + BETWEEN_PROBES;

        let was_alive = !suspect.is_dead();
        let probes = suspect.probe(now);
        self.has_new_death |= was_alive && suspect.is_dead();
        probes
    }

    /// The address of the node that has waited longest for a ping. [`DeadNodes::outages`] may change.
    pub fn next_ping(&mut self, now: Timestamp) -> Option<IpAddr> {
        let (paused_until, suspects) = (self.pings_paused_until, self.suspects.values_mut());
        let due = suspects.filter(|suspect| suspect.ping_at(paused_until).is_some_and(|at| at <= now));
        let suspect = due.min_by_key(|suspect| (!suspect.awaits_reply(), suspect.probe_at))?;
        self.pings_paused_until =
            (now + pings::EVER, if suspect.awaits_reply() { paused_until.1 } else { now + pings::AT_REST });

        let was_alive = !suspect.is_dead();
        let address = suspect.ping(now);
        self.has_new_death |= was_alive && suspect.is_dead();
        address
    }

    /// Records a frame of any host. `sender` is set for ARP and NDP. Returns true if the rules must change.
    pub fn hear(&mut self, interface: &InterfaceName, sender: Option<(IpAddr, MacAddr)>, now: Timestamp) -> bool {
        let mut has_returned = false;
        for (node, suspect) in &mut self.suspects {
            let Method::Probes(probes) = &mut suspect.method else { continue };
            if probes.target.interface != *interface {
                continue;
            }

            probes.host_heard_at = Some(now);
            if let Some((address, source)) = sender
                && address == probes.target.address
            {
                probes.mac = Some(source);
                has_returned |= suspect.hear_answer(now);
                self.answered.insert(node.clone());
            }
        }
        has_returned
    }

    /// Records the reply to a ping. [`DeadNodes::outages`] may change.
    pub fn hear_reply(&mut self, sender: IpAddr, now: Timestamp) {
        for suspect in self.suspects.values_mut().filter(|one| one.pings().is_some_and(|pings| pings.address == sender))
        {
            suspect.hear_answer(now);
        }
    }

    /// The nodes that are dead, or whose pods are still avoided.
    #[must_use]
    pub fn outages(&self) -> BTreeMap<NodeName, Outage> {
        self.suspects.iter().filter_map(|(node, suspect)| Some((node.clone(), suspect.outage()?))).collect()
    }

    /// True if [`DeadNodes::update`] needs each change of a pod.
    #[must_use]
    pub fn follows_pods(&self) -> bool {
        self.suspects.values().any(|suspect| !suspect.services.is_empty())
    }

    /// The nodes whose death this node would not notice, because they do not answer its pings.
    #[must_use]
    pub fn uncovered(&self) -> BTreeSet<NodeName> {
        self.suspects.iter().filter(|(_, suspect)| suspect.is_uncovered()).map(|(node, _)| node.clone()).collect()
    }

    /// The part of [`DeadNodes::outages`] that matters to this Service.
    pub(super) fn outages_for(&self, one: &Candidate<'_>) -> ServiceOutages<'_> {
        let (mut outages, mut pinged) = (ServiceOutages::default(), Vec::new());
        for (node, suspect) in &self.suspects {
            let Some(pods) = suspect.services.get(&one.service.id) else { continue };
            let is_avoided = pods.are_avoided(suspect.is_dead());
            if suspect.pings().is_none() {
                outages.add(node, suspect.silence.outage, is_avoided);
            } else if is_avoided {
                pinged.push((node, suspect.silence.outage));
            }
        }

        // If most nodes are silent, a filter or this node is the likely cause. To avoid only some of them could send
        // more connections to a dead pod. A node that is not covered is silent too, because it may be the dead one.
        let is_left = |node: &&NodeName| !outages.avoided.contains_key(node) && pinged.iter().all(|(of, _)| of != node);
        let (uncovered, answering): (Vec<_>, Vec<_>) = one
            .usable_nodes()
            .filter(is_left)
            .partition(|node| self.suspects.get(*node).is_some_and(Suspect::is_uncovered));
        let limit = ((answering.len() + uncovered.len() + pinged.len()) / 2).saturating_sub(uncovered.len());
        if pinged.len() > limit {
            pinged.retain(|(_, outage)| outage.is_some());
        }
        if pinged.len() <= limit {
            pinged.into_iter().for_each(|(node, outage)| outages.add(node, outage, true));
        }
        outages
    }
}

/// The nodes with pods of one Service that clients cannot use.
#[derive(Debug, Default)]
pub(super) struct ServiceOutages<'a> {
    pub(super) dead: BTreeMap<&'a NodeName, Outage>,
    /// The nodes to which kube-proxy may send new connections, and ironlb must not.
    pub(super) avoided: BTreeMap<&'a NodeName, Outage>,
}

impl<'a> ServiceOutages<'a> {
    fn add(&mut self, node: &'a NodeName, outage: Option<Outage>, is_avoided: bool) {
        if let Some(outage) = outage {
            self.dead.insert(node, outage);
        }
        if is_avoided {
            self.avoided.insert(node, outage.unwrap_or(Outage::Over));
        }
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
