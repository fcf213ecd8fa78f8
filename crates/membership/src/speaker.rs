//! The state machine of a speaker: everything that it decides, on all LANs of its node.

mod view;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{Announcements, Established, ExcludeLabel, Memory, ProxyQuestion, Reason, Step, step};
use ironlb_model::{
    HelloKey, InterfaceName, Interfaces, MacAddr, NodeName, Prefix, Snapshot, SpeakerReport, Timestamp,
};

use crate::hello::Hello;
use crate::lan::{self, Config, Lan, Link};
use crate::timing::{LAST_HELLO_WITHIN, LEAVE_WITHIN, SESSIONS_WITHIN};
use crate::{Cause, Claims, Keys, Notice};

/// Changes within this time are decided together. Chosen: a list of 10,000 objects causes a few decisions, and no user notices the delay.
const MERGE: Duration = Duration::from_millis(5);

/// Each vip and each node adds this time to the pause after a decision. A takeover does not wait. Chosen: on a busy node, a decision on 4,000
/// vips takes 40 ms. This thread has a high priority, so the pause limits the thread to a tenth of a core.
const PAUSE_FOR_EACH: Duration = Duration::from_micros(100);

/// The next decision after a node has claimed new vips. It balances the load with these claims. Chosen: long, because a decision on 10,000
/// vips is slow, and no vip waits for this one.
const OWN_CLAIMS_COUNT: Duration = Duration::from_secs(1);

/// The shortest time between two defences of a vip against a host outside the cluster (`DEFEND_INTERVAL`, RFC 5227 section 1.1).
const BETWEEN_DEFENCES: Duration = Duration::from_secs(10);

/// The wait before a new vip that another host uses is probed again. Chosen: the host may have gone, and the LAN gets few frames.
const PROBE_AGAIN: Duration = Duration::from_mins(1);

/// Facts that the kernel, the BGP sessions and kube-proxy know. Each field is described in [`LocalView`](ironlb_announce::LocalView).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
#[expect(missing_docs, reason = "`LocalView` has the same fields")]
pub struct Facts {
    pub can_reach: BTreeMap<IpAddr, InterfaceName>,
    pub gateways: BTreeSet<IpAddr>,
    pub established: BTreeMap<String, Established>,
    pub looping: BTreeSet<Prefix>,
    pub proxy_serves: BTreeSet<ProxyQuestion>,
    pub kube_proxy: Option<bool>,
}

/// What a speaker sees.
#[derive(Debug, Clone)]
pub enum Input<'a> {
    /// All objects of the cluster that matter.
    Snapshot(Arc<Snapshot>),
    /// The interfaces of this node.
    Interfaces(Arc<Interfaces>),
    /// Other facts about this node.
    Facts(Facts),
    /// The keys of the cluster, the newest first: those that the last speaker of this node used, then those of the Secret. An empty list
    /// changes nothing.
    Keys(&'a [HelloKey]),
    /// A hello arrived.
    Hello {
        /// The interface.
        interface: &'a InterfaceName,
        /// The message.
        payload: &'a [u8],
    },
    /// The last hello on this interface could not be sent.
    Unsent(&'a InterfaceName),
    /// A host on the LAN sent a frame from this address, for example an answer to [`Output::Ask`].
    Host {
        /// The interface.
        interface: &'a InterfaceName,
        /// The address of the host.
        address: IpAddr,
        /// The Ethernet address of the host.
        source: MacAddr,
    },
    /// Another host announces a vip of this node.
    Claimed {
        /// The interface.
        interface: &'a InterfaceName,
        /// The vip.
        vip: IpAddr,
        /// The Ethernet address of the host.
        source: MacAddr,
    },
    /// Another speaker of this node asks for the lock of the node. End the BGP sessions, then call [`Speaker::end`].
    LockAsked,
    /// The speaker ends. Other nodes take its vips first. See [`Speaker::has_left`].
    Leave,
}

/// What a speaker does.
#[derive(Debug, Clone, PartialEq)]
pub enum Output {
    /// Answer for these vips on these interfaces, and for no others.
    Answer(BTreeMap<InterfaceName, BTreeSet<IpAddr>>),
    /// Announce these vips again.
    Announce(InterfaceName, BTreeSet<IpAddr>),
    /// Announce this vip once, because a host outside the cluster uses it (RFC 5227 section 2.4).
    Defend(InterfaceName, IpAddr),
    /// Send this hello to all hosts on the LAN.
    Hello(InterfaceName, Vec<u8>),
    /// Ask the LAN who has these addresses.
    Ask(InterfaceName, BTreeSet<IpAddr>),
    /// A decision. Its BGP plan, report and questions must be applied.
    Decided(Box<Step>),
    /// A host outside the cluster uses this new vip. No node answers for the vip.
    Used(InterfaceName, IpAddr, MacAddr),
    /// A change for the log.
    Notice(InterfaceName, Notice),
    /// Take the lock of this node, then call [`Speaker::adopt`]. This speaker announces nothing before.
    TakeLock,
    /// End the BGP sessions. `is_drained`: the node is drained, so its routes need not stay in the routers.
    LeaveBgp {
        /// True if the node is drained.
        is_drained: bool,
    },
}

/// Which of two speakers of one node announces, as during every upgrade. `docs/design/upgrade.md` has the whole course.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Turn {
    /// This speaker has no snapshot yet.
    Preparing,
    /// It can announce and waits for the lock of the node.
    Waiting,
    /// It announces since this time.
    Announcing(Timestamp),
    /// Another speaker has asked for the lock. This one answers until its BGP sessions have ended.
    GivingUp,
    /// Another speaker announces.
    GivenUp,
}

/// The state machine of a speaker. It has no clock and no socket.
///
/// After each call, do what [`Speaker::poll_output`] returns until it returns `None`, and pass [`Speaker::valid_until`] to the part that
/// answers. Call [`Speaker::handle_timeout`] at the time that [`Speaker::poll_timeout`] returns.
#[derive(Debug, Clone)]
pub struct Speaker {
    config: Config,
    exclude_label: ExcludeLabel,
    now: Timestamp,
    snapshot: Option<Arc<Snapshot>>,
    /// The last snapshot before this speaker got the lock. It shows the number of speakers for the first hellos.
    early_snapshot: Option<Arc<Snapshot>>,
    interfaces: Arc<Interfaces>,
    /// Since when an interface is down. A short loss of the carrier changes no owner.
    down_since: BTreeMap<InterfaceName, Timestamp>,
    facts: Facts,
    keys: Keys,
    memory: Memory,
    turn: Turn,
    /// True if each BGP session of the last decision is established.
    are_sessions_up: bool,
    lans: BTreeMap<InterfaceName, Lan>,
    /// New vips that a host outside the cluster uses, and when to probe them again.
    used: BTreeMap<IpAddr, (MacAddr, Timestamp)>,
    /// The vips for which a node has reported that not exactly one host answers.
    answered_wrongly: BTreeSet<IpAddr>,
    /// When each vip was defended.
    defended: BTreeMap<IpAddr, Timestamp>,
    decide_at: Option<Timestamp>,
    /// No decision comes before this time.
    rests_until: Timestamp,
    /// When this speaker ends, even if it could not send its last hello.
    leaves_until: Option<Timestamp>,
    has_ended: bool,
    outputs: VecDeque<Output>,
}

impl Speaker {
    /// A speaker that knows nothing. `follows_another` is true if a speaker ran on this node since the last boot.
    #[must_use]
    pub fn new(config: Config, exclude_label: ExcludeLabel, follows_another: bool, now: Timestamp) -> Self {
        Self {
            config,
            exclude_label,
            now,
            snapshot: None,
            early_snapshot: None,
            interfaces: Arc::default(),
            down_since: BTreeMap::new(),
            facts: Facts::default(),
            keys: Keys::default(),
            memory: Memory { follows_another, ..Memory::default() },
            turn: Turn::Preparing,
            are_sessions_up: false,
            lans: BTreeMap::new(),
            used: BTreeMap::new(),
            answered_wrongly: BTreeSet::new(),
            defended: BTreeMap::new(),
            decide_at: None,
            rests_until: now,
            leaves_until: None,
            has_ended: false,
            outputs: VecDeque::new(),
        }
    }

    /// Begins to announce, because no other speaker of this node does. Goes on with the claims of a speaker that ran before on this node.
    /// `is_handed_over`: that speaker has stopped in this moment.
    pub fn adopt(&mut self, now: Timestamp, claims: &Claims, is_handed_over: bool) {
        self.now = self.now.max(now);
        self.turn = Turn::Announcing(self.now);
        let snapshot = self.early_snapshot.take().unwrap_or_default();
        for (interface, claims) in claims {
            self.add_lan(interface, &snapshot);
            if let Some(lan) = self.lans.get_mut(interface) {
                lan.adopt(now, claims, is_handed_over);
            }
        }
        self.collect();
    }

    /// Handles one input.
    pub fn handle_input(&mut self, now: Timestamp, input: Input<'_>) {
        self.now = self.now.max(now);
        if self.has_ended {
            return;
        }
        match input {
            Input::Snapshot(snapshot) if self.turn == Turn::Preparing => {
                (self.turn, self.early_snapshot) = (Turn::Waiting, Some(snapshot));
                self.outputs.push_back(Output::TakeLock);
            }
            Input::Snapshot(snapshot) if self.turn == Turn::Waiting => self.early_snapshot = Some(snapshot),
            Input::Snapshot(snapshot) => {
                self.lans.values_mut().for_each(|lan| lan.retain(|node| snapshot.nodes.contains_key(node)));
                self.announce_again(&snapshot);
                self.snapshot = Some(snapshot);
                self.choose_keys();
                self.must_decide();
            }
            Input::Interfaces(interfaces) => {
                let down = interfaces.by_name.values().filter(|interface| !interface.up);
                let since = |name: &InterfaceName| self.down_since.get(name).copied().unwrap_or(self.now);
                self.down_since = down.map(|interface| (interface.name.clone(), since(&interface.name))).collect();
                self.interfaces = interfaces;
                self.set_links();
                self.must_decide();
            }
            Input::Facts(facts) => {
                if self.facts != facts {
                    self.facts = facts;
                    self.set_links();
                    self.must_decide();
                }
            }
            Input::Keys(keys) => {
                self.keys.offer(keys);
                self.choose_keys();
            }
            Input::Hello { interface, payload } => {
                let hello = self.keys.verify(payload).and_then(Hello::parse);
                if let Some(hello) = hello.filter(|hello| self.is_other_node(&hello.node))
                    && let Some(lan) = self.lans.get_mut(interface)
                {
                    lan.hear(self.now, &hello);
                }
            }
            Input::Unsent(interface) => {
                if let Some(lan) = self.lans.get_mut(interface) {
                    lan.note_unsent();
                }
            }
            Input::Host { interface, address, source } => {
                let reports = self.snapshot.iter().flat_map(|snapshot| snapshot.speakers.values());
                let is_node = reports.flat_map(|report| &report.macs).any(|mac| *mac == source);
                if let Some(lan) = self.lans.get_mut(interface) {
                    lan.hear_host(self.now, address, source, is_node);
                }
            }
            Input::Claimed { interface, vip, source } => {
                let mut reports = self.snapshot.iter().flat_map(|snapshot| snapshot.speakers.values());
                let is_sender = |r: &&Arc<SpeakerReport>| r.macs.contains(&source) && r.node != self.config.node;
                match reports.find(is_sender) {
                    Some(report) => {
                        if let Some(lan) = self.lans.get_mut(interface) {
                            lan.hear_claim(self.now, vip, &report.node);
                        }
                    }
                    None => self.defend(interface, vip),
                }
            }
            Input::LockAsked => {
                self.turn = Turn::GivingUp;
                self.outputs.push_back(Output::LeaveBgp { is_drained: false });
            }
            Input::Leave => {
                self.leaves_until = Some(self.now + LEAVE_WITHIN + LAST_HELLO_WITHIN);
                let node = self.snapshot.as_ref().and_then(|snapshot| snapshot.nodes.get(&self.config.node));
                let is_drained = node.is_some_and(|node| node.drain.is_some());
                self.outputs.push_back(Output::LeaveBgp { is_drained });
                self.lans.values_mut().for_each(|lan| lan.leave(self.now));
            }
        }
        self.collect();
    }

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
        if self.has_ended {
            return;
        }
        for lan in self.lans.values_mut() {
            lan.handle_timeout(self.now);
        }
        self.collect();
        if self.decide_at.is_some_and(|at| at <= self.now) {
            self.decide();
            let next = self.decide_at;
            self.collect();
            self.answer();
            // The claims that follow from a decision seldom change the next one.
            if self.decide_at != next {
                self.decide_at = next.into_iter().chain([self.now + OWN_CLAIMS_COUNT]).min();
            }
        }
    }

    /// The next thing to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When to call [`Speaker::handle_timeout`].
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        let end = self.leaves_until.filter(|until| *until > self.now);
        let due = self.lans.values().filter_map(Lan::poll_timeout).chain(self.decide_at).chain(end);
        due.min().filter(|_| !self.has_ended)
    }

    /// For each interface: from this time on, no vip may be answered. An interface that is missing must not answer now.
    #[must_use]
    pub fn valid_until(&self) -> BTreeMap<InterfaceName, Timestamp> {
        self.lans.iter().filter_map(|(name, lan)| Some((name.clone(), lan.valid_until()?))).collect()
    }

    /// The vips for which this node answers.
    #[must_use]
    pub fn answering(&self) -> &BTreeMap<IpAddr, InterfaceName> {
        &self.memory.answering
    }

    /// The claims of this node on each interface. Another node may have a better claim that has not arrived yet.
    #[must_use]
    pub fn claims(&self) -> Claims {
        self.lans.iter().map(|(name, lan)| (name.clone(), lan.claims())).collect()
    }

    /// The keys in use, the newest first. The next speaker of this node needs them if it cannot read the Secret.
    #[must_use]
    pub fn keys(&self) -> Vec<HelloKey> {
        self.keys.used()
    }

    /// For each interface: the other nodes whose speakers this node hears.
    #[must_use]
    pub fn heard(&self) -> BTreeMap<InterfaceName, BTreeSet<NodeName>> {
        self.lans.iter().map(|(name, lan)| (name.clone(), lan.heard().cloned().collect())).collect()
    }

    /// The interfaces whose LANs seem to drop hellos, see [`Lan::drops_hellos`].
    #[must_use]
    pub fn without_hellos(&self) -> BTreeSet<InterfaceName> {
        self.lans.iter().filter(|(_, lan)| lan.drops_hellos()).map(|(name, _)| name.clone()).collect()
    }

    /// The other nodes whose speakers are ready on a LAN of this node.
    #[must_use]
    pub fn members(&self) -> BTreeSet<NodeName> {
        self.lans.values().flat_map(Lan::ready).cloned().collect()
    }

    /// True after [`Input::Leave`], when [`Lan::has_left`] is true for each LAN, or after 3 s. Then call [`Speaker::end`].
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.leaves_until.is_some_and(|until| until <= self.now || self.lans.values().all(Lan::has_left))
    }

    /// True if no other speaker of this node announces. Only then may this speaker write the files of the node.
    #[must_use]
    pub fn is_only_one(&self) -> bool {
        matches!(self.turn, Turn::Announcing(_))
    }

    /// True if this speaker writes the Speaker object of its node.
    #[must_use]
    pub fn reports(&self) -> bool {
        self.turn != Turn::GivenUp
    }

    /// True if this speaker does all that an older speaker of this node did, so that the older one can end: it has decided, and its BGP
    /// sessions are up, or 10 s have passed.
    #[must_use]
    pub fn replaces_older(&self, now: Timestamp) -> bool {
        matches!(self.turn, Turn::Announcing(since) if self.are_sessions_up || now.since(since) >= SESSIONS_WITHIN)
    }

    /// Ends at once and returns the claims. `is_handed_over`: another speaker of this node goes on with them.
    pub fn end(&mut self, now: Timestamp, is_handed_over: bool) -> Claims {
        self.now = self.now.max(now);
        let claims =
            self.lans.iter_mut().map(|(name, lan)| (name.clone(), lan.end(self.now, is_handed_over))).collect();
        self.collect();
        self.has_ended = true;
        if is_handed_over {
            self.turn = Turn::GivenUp;
        }
        claims
    }

    /// Announces the vips of this node for which other nodes have found a wrong answer. This corrects hosts with a wrong Ethernet address.
    fn announce_again(&mut self, snapshot: &Snapshot) {
        let withheld = snapshot.speakers.values().flat_map(|report| &report.withheld);
        let wrong = withheld.filter(|withheld| Reason::is_wrong_answer(&withheld.reason)).map(|withheld| withheld.vip);
        let wrong: BTreeSet<IpAddr> = wrong.collect();
        for vip in wrong.difference(&self.answered_wrongly) {
            if let Some(interface) = self.memory.answering.get(vip) {
                self.outputs.push_back(Output::Announce(interface.clone(), [*vip].into()));
            }
        }
        self.answered_wrongly = wrong;
    }

    /// Announces a vip that a host outside the cluster uses. Hosts that have the Ethernet address of the other host correct it.
    fn defend(&mut self, interface: &InterfaceName, vip: IpAddr) {
        let is_due = self.defended.get(&vip).is_none_or(|at| *at + BETWEEN_DEFENCES <= self.now);
        if is_due && self.memory.answering.get(&vip) == Some(interface) {
            self.defended.insert(vip, self.now);
            self.outputs.push_back(Output::Defend(interface.clone(), vip));
        }
    }

    fn must_decide(&mut self) {
        let soon = (self.now + MERGE).max(self.rests_until);
        self.decide_at = Some(self.decide_at.map_or(soon, |at| at.min(soon)));
    }

    fn add_lan(&mut self, interface: &InterfaceName, snapshot: &Snapshot) {
        if !self.lans.contains_key(interface) {
            let mut lan = Lan::new(self.config.clone(), self.others_on(interface, snapshot).count(), self.now);
            lan.set_link(self.now, self.link(interface));
            if self.leaves_until.is_some() {
                lan.leave(self.now);
            }
            self.lans.insert(interface.clone(), lan);
        }
    }

    fn set_links(&mut self) {
        let links: Vec<(InterfaceName, Link)> =
            self.lans.keys().map(|interface| (interface.clone(), self.link(interface))).collect();
        for (interface, link) in links {
            if let Some(lan) = self.lans.get_mut(&interface) {
                lan.set_link(self.now, link);
            }
        }
    }

    fn link(&self, interface: &InterfaceName) -> Link {
        let Some(interface) = self.interfaces.by_name.get(interface) else { return Link::default() };
        let addresses = || interface.prefixes.iter().map(Prefix::addr);
        let is_on_link = |address: &&IpAddr| interface.prefixes.iter().any(|prefix| prefix.contains(*address));
        Link {
            is_up: interface.up,
            index: interface.index,
            ipv4: addresses().find_map(|address| if let IpAddr::V4(address) = address { Some(address) } else { None }),
            ipv6: addresses().find_map(|address| match address {
                IpAddr::V6(address) if address.is_unicast_link_local() => Some(address),
                _ => None,
            }),
            gateways: self.facts.gateways.iter().filter(is_on_link).copied().collect(),
        }
    }

    fn decide(&mut self) {
        self.decide_at = None;
        let Some(snapshot) = self.snapshot.clone() else { return };
        self.used.retain(|_, (_, until)| *until > self.now);
        let view = self.view(&snapshot);
        let mut step = step(&snapshot, &view, &mut self.memory, self.now);
        step.announcements.report.key_id = self.keys.newest_id().map(str::to_owned);
        step.announcements.interfaces.iter().for_each(|interface| self.add_lan(interface, &snapshot));
        self.count_reported(&snapshot);
        self.expect_others(&snapshot);
        let mut elected: BTreeMap<&InterfaceName, BTreeMap<IpAddr, _>> = BTreeMap::new();
        for (vip, (interface, candidacy)) in &step.announcements.candidacies {
            elected.entry(interface).or_default().insert(*vip, *candidacy);
        }
        let Announcements { layer2, withheld, new, .. } = &step.announcements;
        let exists = |vip: IpAddr| layer2.contains_key(&vip) || withheld.contains_key(&vip);
        for (interface, lan) in &mut self.lans {
            let mut candidacies = elected.remove(interface).unwrap_or_default();
            // The last owner answers until kube-proxy on this node serves the vip. A new vip has no owner.
            let waits = |vip: &IpAddr| self.memory.waits_for_kube_proxy(*vip) && !new.contains(vip);
            candidacies.retain(|vip, _| lan.owns(*vip) || !waits(vip));
            let new = new.iter().filter(|vip| candidacies.contains_key(vip)).copied().collect();
            lan.set_needed(step.announcements.interfaces.contains(interface));
            lan.elect(self.now, candidacies, new);
            lan.forget_epochs(exists);
        }
        self.defended.retain(|vip, _| exists(*vip));
        let size = u32::try_from(layer2.len() + withheld.len() + snapshot.nodes.len()).unwrap_or(u32::MAX);
        self.rests_until = self.now + PAUSE_FOR_EACH.saturating_mul(size);
        let lans = self.lans.len();
        self.lans.values_mut().for_each(|lan| lan.share_questions(lans));
        let end_of_short_loss = self.down_since.values().map(|since| *since + self.config.timing.silence());
        let probe_again = self.used.values().map(|(_, until)| *until);
        let later = end_of_short_loss.chain(probe_again).filter(|at| *at > self.now);
        self.decide_at = step.wake_at.into_iter().chain(later).min();
        let plan = step.announcements.bgp.as_ref();
        let is_up = |peer: &String| self.facts.established.contains_key(peer);
        self.are_sessions_up = plan.is_none_or(|plan| plan.sessions.keys().all(is_up));
        self.outputs.push_back(Output::Decided(Box::new(step)));
    }

    /// Takes the outputs of all LANs.
    fn collect(&mut self) {
        let mut outputs = VecDeque::new();
        let mut has_changed = false;
        for (interface, lan) in &mut self.lans {
            has_changed |= take_outputs(interface, lan, &self.keys, &mut outputs);
        }
        has_changed |= self.lans.extract_if(.., |_, lan| lan.is_unused()).count() > 0;
        for output in &outputs {
            if let Output::Used(_, vip, host) = output {
                self.used.insert(*vip, (*host, self.now + PROBE_AGAIN));
                has_changed = true;
            }
        }
        if outputs.iter().any(|output| matches!(output, Output::Notice(_, Notice::Gone { .. }))) {
            self.rests_until = self.now;
        }
        if is_takeover(&outputs) {
            // The first answer may need a new thread and a new socket. The next candidate must hear the claim meanwhile.
            let hellos: VecDeque<Output>;
            (hellos, outputs) = outputs.into_iter().partition(|output| matches!(output, Output::Hello(..)));
            self.outputs.extend(hellos);
        }
        // A node that yields is silent before it says so. A node that takes an offered vip answers before it says so.
        if has_changed {
            self.must_decide();
            self.answer();
        }
        self.outputs.append(&mut outputs);
    }

    /// Finds out for which vips this node answers now.
    fn answer(&mut self) {
        let waits = |vip: &IpAddr| self.memory.waits_for_kube_proxy(*vip);
        let answers = self.lans.iter().flat_map(|(name, lan)| lan.answers().map(|vip| (vip, name.clone())));
        let answering: BTreeMap<IpAddr, InterfaceName> = answers.filter(|(vip, _)| !waits(vip)).collect();
        if answering == self.memory.answering {
            return;
        }
        let mut by_interface: BTreeMap<InterfaceName, BTreeSet<IpAddr>> = BTreeMap::new();
        for (vip, interface) in &answering {
            by_interface.entry(interface.clone()).or_default().insert(*vip);
        }
        self.memory.answering = answering;
        self.outputs.push_back(Output::Answer(by_interface));
    }
}

/// True if this node claims vips of dead nodes, and neither gains nor yields another vip.
fn is_takeover(outputs: &VecDeque<Output>) -> bool {
    let mut changes = outputs.iter().filter_map(|output| match output {
        Output::Notice(_, Notice::Gained { cause, .. }) => Some(matches!(cause, Cause::Dead(_))),
        Output::Notice(_, Notice::Yielded { .. }) => Some(false),
        _ => None,
    });
    changes.next() == Some(true) && changes.all(|is_of_dead_node| is_of_dead_node)
}

/// Moves the outputs of a LAN to `outputs`. Returns true if one of them was [`lan::Output::Changed`].
fn take_outputs(interface: &InterfaceName, lan: &mut Lan, keys: &Keys, outputs: &mut VecDeque<Output>) -> bool {
    let mut has_changed = false;
    while let Some(output) = lan.poll_output() {
        outputs.push_back(match output {
            lan::Output::Hello(hello) => Output::Hello(interface.clone(), keys.sign(&hello.encode())),
            lan::Output::Ask(addresses) => Output::Ask(interface.clone(), addresses),
            lan::Output::Announce(vips) => Output::Announce(interface.clone(), vips),
            lan::Output::Notice(notice) => Output::Notice(interface.clone(), notice),
            lan::Output::Used(vip, host) => Output::Used(interface.clone(), vip, host),
            lan::Output::Changed => {
                has_changed = true;
                continue;
            }
        });
    }
    has_changed
}
