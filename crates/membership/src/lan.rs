//! The protocol between the speakers on one LAN: which of them is alive, and which of them owns a vip.

mod owner;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::ops::Bound;
use std::time::Duration;

use ironlb_model::{Candidacy, Carrier, Health, MacAddr, NodeName, SplitMix64, Timestamp, compare_preference};

use crate::hello::{Hello, State, room};
use crate::member::Heard;
use crate::members::Members;
use crate::probe::{NO_HOST, Probes};
use crate::self_test::SelfTest;
use crate::table::{Epochs, OwnTable};
use crate::timing::{LEAVE_WITHIN, START, TICK, Timing, pause};
use crate::watched::{BETWEEN_PERIODIC_PROBES, Watched};
use crate::{Cause, Claim, Epoch, Notice};

/// The fixed facts about this speaker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// This node.
    pub node: NodeName,
    /// A random number for each start of a speaker.
    pub incarnation: u64,
    /// The time from 1970 to the start of the node's clock. With it, sequence numbers also grow over a reboot.
    pub boot_time: Duration,
    /// How often hellos are sent.
    pub timing: Timing,
}

/// The state of the interface, and of the node's link to the cluster.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Link {
    /// True if the interface can send.
    pub is_up: bool,
    /// The kernel's index of the interface.
    pub index: u32,
    /// The IPv4 address.
    pub ipv4: Option<Ipv4Addr>,
    /// The link-local IPv6 address.
    pub ipv6: Option<Ipv6Addr>,
    /// Other hosts that should always answer.
    pub gateways: BTreeSet<IpAddr>,
    /// See [`Health::carrier`].
    pub cluster_carrier: Carrier,
    /// When the speaker's objects were last known to be current. `None` while they are.
    pub stale_since: Option<Timestamp>,
}

/// Another node with an interface on the LAN, by its Speaker object.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expected {
    /// The node.
    pub node: NodeName,
    /// Its address on the LAN.
    pub address: Option<IpAddr>,
    /// True if Kubernetes shows that its speaker runs.
    pub is_alive: bool,
    /// True if this node has its key.
    pub has_key: bool,
    /// True if it reports hellos on the LAN. The report can come later than the first claim.
    pub sends_hellos: bool,
}

/// A node that hears no speaker probes this many other nodes. Chosen: they are seldom all dead, and the LAN gets few frames.
const NEIGHBOURS: usize = 3;

/// What to do on the interface.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Send this hello to all speakers.
    Hello(Hello),
    /// Ask the LAN who has these addresses (ARP, Neighbour Discovery). Pass each answer to [`Lan::hear_host`].
    Ask(BTreeSet<IpAddr>),
    /// Announce these vips again, although this node answered for them before.
    Announce(BTreeSet<IpAddr>),
    /// A host outside the cluster uses this new vip, so this node does not claim it.
    Used(IpAddr, MacAddr),
    /// The claims, the owners or the other speakers have changed.
    Changed,
    /// A change for the log.
    Notice(Notice),
}

/// A hello of this speaker.
#[derive(Debug, Clone, Copy)]
struct Sent {
    at: Timestamp,
    /// The end of the answers that this hello allows. It depends on the interval in the hello, and the interval can change afterwards.
    valid_until: Timestamp,
    state: State,
}

/// One interface of a node, and the LAN behind it.
///
/// Call any method when something happens, and [`Lan::handle_timeout`] at the time that [`Lan::poll_timeout`] returns. After each call, do
/// what [`Lan::poll_output`] returns until it returns `None`. `now` never goes back.
#[derive(Debug, Clone)]
pub struct Lan {
    config: Config,
    now: Timestamp,
    link: Link,
    members: Members,
    /// The number of other speakers on the LAN, by their Speaker objects. It counts during the start.
    expected: usize,
    /// The number of other speakers whose Speaker objects show this LAN. This node may never have heard those behind a partition.
    reported: usize,
    /// The addresses of some of these nodes.
    neighbours: Vec<IpAddr>,
    own: OwnTable,
    candidacies: Option<BTreeMap<IpAddr, Candidacy>>,
    /// The vips to probe before the first answer: by the snapshot, no node has announced them yet. The snapshot can be late.
    new: BTreeSet<IpAddr>,
    probes: Probes,
    watched: Watched,
    self_test: SelfTest,
    /// The time between two questions about vips of other nodes.
    between_questions: Duration,
    /// For each vip that this node may claim and no node owns: since when.
    free: BTreeMap<IpAddr, Duration>,
    /// The best claim of the other speakers on each vip.
    others: BTreeMap<IpAddr, (Epoch, NodeName)>,
    /// The owner of each vip with [`Candidacy::Replaces`]. The claim of any other node counts.
    replaced: BTreeMap<IpAddr, NodeName>,
    /// Why a vip has no owner.
    causes: BTreeMap<IpAddr, Cause>,
    /// When this node yielded a vip in the last second.
    yielded: BTreeMap<IpAddr, Duration>,
    /// Since when another speaker has a claim that loses to this node's.
    contested: BTreeMap<IpAddr, Duration>,
    epochs: Epochs,
    sequence: u64,
    /// The last hello, and the one before it.
    sent: Option<Sent>,
    sent_before: Option<Sent>,
    next_hello: Timestamp,
    /// This node does not answer and does not claim before this time.
    listens_until: Timestamp,
    /// When hellos begin to arrive, one speaker is heard before the others. So this node claims nothing before this time.
    hears_all_at: Timestamp,
    /// Set by [`Lan::leave`]. At this time, this node withdraws the vips that it still owns.
    leaves_at: Option<Timestamp>,
    is_needed: bool,
    outputs: VecDeque<Output>,
}

impl Lan {
    /// An interface that is down. `expected`: the number of other speakers on the LAN, by their Speaker objects.
    #[must_use]
    pub fn new(config: Config, expected: usize, now: Timestamp) -> Self {
        let start = START.max(config.timing.for_speakers(expected + 1).listen());
        // An earlier `Lan` may have sent hellos from this interface, and these must have lower numbers. No `Lan` sends a hello each
        // nanosecond, so the current time is high enough.
        let sequence = (now + config.boot_time).as_nanos();
        Self {
            config,
            now,
            link: Link::default(),
            members: Members::new(start),
            expected,
            reported: 0,
            neighbours: Vec::new(),
            own: OwnTable::default(),
            candidacies: None,
            new: BTreeSet::new(),
            probes: Probes::default(),
            watched: Watched::default(),
            self_test: SelfTest::default(),
            between_questions: BETWEEN_PERIODIC_PROBES,
            free: BTreeMap::new(),
            others: BTreeMap::new(),
            replaced: BTreeMap::new(),
            causes: BTreeMap::new(),
            yielded: BTreeMap::new(),
            contested: BTreeMap::new(),
            epochs: Epochs::default(),
            sequence,
            sent: None,
            sent_before: None,
            next_hello: now,
            listens_until: now,
            hears_all_at: now,
            leaves_at: None,
            is_needed: true,
            outputs: VecDeque::new(),
        }
    }

    /// Takes the state of the interface.
    pub fn set_link(&mut self, now: Timestamp, link: Link) {
        self.pass(now);
        let comes_up = link.is_up && !self.link.is_up;
        self.link = link;
        if comes_up {
            self.members.restart_silence();
            // Other nodes may have taken the vips meanwhile.
            self.pass(now);
        }
        self.settle();
    }

    /// Takes the result of the election. This node answers no longer for vips that are missing. `new`: the vips to probe before the first
    /// answer.
    pub fn elect(&mut self, now: Timestamp, candidacies: BTreeMap<IpAddr, Candidacy>, new: BTreeSet<IpAddr>) {
        self.pass(now);
        self.new = new;
        let changes: Vec<(IpAddr, Option<Claim>)> = self
            .own
            .claims()
            .filter_map(|(vip, claim)| {
                let wanted = candidacies.get(&vip).map(|candidacy| Claim {
                    is_offered: self.leaves_at.is_some() || *candidacy == Candidacy::HandsOver,
                    ..claim
                });
                (wanted != Some(claim)).then_some((vip, wanted))
            })
            .collect();
        self.causes.retain(|vip, _| candidacies.contains_key(vip));
        let replaced = candidacies.iter().filter(|(_, candidacy)| matches!(candidacy, Candidacy::Replaces { .. }));
        self.replaced = replaced.filter_map(|(vip, _)| Some((*vip, self.others.get(vip)?.1.clone()))).collect();
        self.candidacies = Some(candidacies);
        self.change(changes);
        self.end_offers();
        self.find_free();
        self.settle();
    }

    /// Forgets the epochs of vips that no longer exist. A vip keeps its epoch while no node can announce it. Otherwise a node that comes back
    /// with an old claim could win over the new owner.
    pub fn forget_epochs(&mut self, exists: impl Fn(IpAddr) -> bool) {
        self.epochs.retain(|vip| exists(vip) || self.others.contains_key(&vip));
    }

    /// Notes which other speakers should be on this LAN, as their Speaker objects say.
    pub fn expect(&mut self, others: Vec<Expected>) {
        self.reported = others.iter().filter(|other| other.sends_hellos).count();
        let alive = || others.iter().filter(|other| other.is_alive);
        self.neighbours = alive().filter_map(|other| other.address).take(NEIGHBOURS).collect();
        self.members.lack_key = alive().any(|other| !other.has_key && !self.members.is_alive(&other.node));
        self.members.expected = others.into_iter().filter(|other| other.is_alive).map(|other| other.node).collect();
    }

    /// Notes on how many LANs this node asks for vips of other nodes. All questions of a node count together.
    pub fn share_questions(&mut self, lans: usize) {
        self.between_questions = BETWEEN_PERIODIC_PROBES * u32::try_from(lans).unwrap_or(u32::MAX);
    }

    /// True if a speaker on this LAN cannot be heard, because [the LAN drops hellos](Lan::drops_hellos) or a key is missing. Then the answers
    /// to ARP requests show which vips have an owner.
    #[must_use]
    pub fn lacks_hellos(&self) -> bool {
        self.members.lack_hellos()
    }

    /// True if the LAN seems to drop hellos: Speaker objects show other speakers on it, and no hello arrives. The kernel of a silent node
    /// answers, or this node has heard no speaker yet.
    #[must_use]
    pub fn drops_hellos(&self) -> bool {
        self.lacks_hellos() && !self.members.lack_key
    }

    /// Goes on with the claims of a speaker that ran before on this node. If it did not hand over in this moment, this node listens first.
    pub fn adopt(&mut self, now: Timestamp, claims: &BTreeMap<IpAddr, Epoch>, is_handed_over: bool) {
        self.pass(now);
        if !is_handed_over {
            self.listens_until = now + self.timing().listen();
        }
        let claims: Vec<_> =
            claims.iter().map(|(vip, epoch)| (*vip, Claim { epoch: *epoch, is_offered: false })).collect();
        for (vip, claim) in &claims {
            self.epochs.note(*vip, claim.epoch);
        }
        self.change(claims.into_iter().map(|(vip, claim)| (vip, Some(claim))).collect());
        self.compare_claims();
        self.settle();
    }

    /// Takes a hello. The caller has checked its MAC.
    pub fn hear(&mut self, now: Timestamp, hello: &Hello) {
        self.pass(now);
        self.hear_any();
        let (heard, notice) = self.members.hear(hello, self.timing());
        if self.members.has_missed_hellos() {
            self.listen_again(Notice::MissedHellos);
        }
        if heard != Heard::Nothing {
            for (vip, claim) in &hello.part.claims {
                self.epochs.note(*vip, claim.epoch);
            }
        }
        if heard == Heard::Change {
            if matches!(notice, Some(Notice::Joined { .. })) {
                // The other speaker may not know the claims of this node.
                self.next_hello = self.earliest_hello();
            }
            self.outputs.extend(notice.map(Output::Notice));
            self.compare_claims();
        }
        if matches!(heard, Heard::Change | Heard::Health) {
            self.outputs.push_back(Output::Changed);
        }
        self.settle();
    }

    /// The last hello was not sent, so it does not allow this node to answer.
    pub fn note_unsent(&mut self) {
        self.sent = self.sent_before;
    }

    /// Another host has sent a frame from this address. `is_node`: the host is a node of the cluster.
    pub fn hear_host(&mut self, now: Timestamp, address: IpAddr, host: MacAddr, is_node: bool) {
        self.pass(now);
        self.hear_any();
        self.self_test.hear(address, host);
        if !is_node {
            self.probes.hear(address, host);
        } else if self.lacks_hellos() {
            // The kernel of a node can answer for every vip. So these answers count only if there are no hellos.
            self.probes.hear_node(address);
            self.watched.hear(address);
        }
        self.members.hear_host(address);
        self.settle();
    }

    /// Another node announces a vip of this node. The claims in their hellos decide which node keeps the vip. Without hellos, a hash decides.
    /// A node that hears no host cannot yield, so this node corrects the hosts that have heard it.
    pub fn hear_claim(&mut self, now: Timestamp, vip: IpAddr, node: &NodeName) {
        self.pass(now);
        if self.lacks_hellos() && !self.members.is_heard(node) && self.own.get(vip).is_some() {
            if compare_preference(vip, node, &self.config.node).is_gt() {
                let (to, epoch) = (node.clone(), Epoch::default());
                self.outputs.push_back(Output::Notice(Notice::Yielded { vip, to, epoch }));
                self.yielded.insert(vip, self.members.awake());
                self.change(vec![(vip, None)]);
                self.watched.add(vip);
                self.find_free();
            } else {
                self.outputs.push_back(Output::Announce([vip].into()));
            }
        } else if self.members.is_deaf_node(node) && !self.members.is_deaf() && self.own.get(vip).is_some() {
            self.outputs.push_back(Output::Announce([vip].into()));
        }
        self.settle();
    }

    /// Offers all vips. When other nodes have claimed them, or after 2 s, a hello says that this speaker leaves.
    pub fn leave(&mut self, now: Timestamp) {
        self.pass(now);
        self.leaves_at = Some(now + LEAVE_WITHIN);
        self.next_hello = self.earliest_hello();
        let offered = self.own.claims().map(|(vip, claim)| (vip, Some(Claim { is_offered: true, ..claim }))).collect();
        self.change(offered);
        self.settle();
    }

    /// Notes whether an Eip needs this LAN. If none does and this node has no claim, the next hello says that this speaker leaves.
    pub fn set_needed(&mut self, is_needed: bool) {
        self.is_needed = is_needed;
    }

    /// True if this speaker leaves the LAN and needs no further hello: it has no claim, and the link is down or the last hello said that it
    /// leaves.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.is_leaving() && (!self.link.is_up || self.sent.is_some_and(|sent| sent.state == State::Leaving))
    }

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        self.pass(now);
        self.settle();
    }

    /// The next thing to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When to call [`Lan::handle_timeout`].
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        let withdrawal = self.leaves_at.filter(|_| !self.own.is_empty());
        self.link.is_up.then(|| (self.now + TICK).min(self.hello_due()).max(self.now)).or(withdrawal)
    }

    /// The epoch of each claim of this node. None while it hears no host, because other nodes take its vips then.
    #[must_use]
    pub fn claims(&self) -> BTreeMap<IpAddr, Epoch> {
        let is_deaf = self.members.is_deaf();
        self.own.claims().filter(|_| !is_deaf).map(|(vip, claim)| (vip, claim.epoch)).collect()
    }

    /// True if this node claims the vip.
    #[must_use]
    pub fn owns(&self, vip: IpAddr) -> bool {
        self.own.get(vip).is_some()
    }

    /// True if another node answers for the vip: it owns or offers the vip.
    #[must_use]
    pub fn is_answered_by_other(&self, vip: IpAddr) -> bool {
        self.others.contains_key(&vip) || self.members.offers_of(vip).next().is_some()
    }

    /// The vips that this node answers for, until [`Lan::valid_until`].
    pub fn answers(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.own.claims().map(|(vip, _)| vip)
    }

    /// From this time on this node answers for no vip. `None` if it may not answer now.
    #[must_use]
    pub fn valid_until(&self) -> Option<Timestamp> {
        let may_answer = self.link.is_up && self.now >= self.listens_until;
        self.sent.filter(|_| may_answer).map(|sent| sent.valid_until)
    }

    /// The other nodes whose speakers this node hears.
    pub fn heard(&self) -> impl Iterator<Item = &NodeName> {
        self.members.heard()
    }

    /// The other nodes that can own vips on this LAN.
    pub fn ready(&self) -> impl Iterator<Item = (&NodeName, Health)> {
        self.members.ready()
    }

    /// The addresses that this node and the nodes that it has heard have on this LAN.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.members.addresses().chain(self.link.ipv4.map(IpAddr::from))
    }

    /// Forgets the speakers for which `is_kept` is false.
    pub fn retain(&mut self, is_kept: impl Fn(&NodeName) -> bool) {
        if self.members.retain(is_kept) {
            self.compare_claims();
            self.outputs.push_back(Output::Changed);
        }
    }

    /// The owner of each claimed vip. A vip that another node offers has no owner. This node owns its vips also while it offers them.
    pub fn owners(&self) -> impl Iterator<Item = (IpAddr, &NodeName)> {
        let own = self.own.claims().map(|(vip, _)| (vip, &self.config.node));
        self.others.iter().map(|(vip, (_, node))| (*vip, node)).chain(own)
    }

    /// The vips of other nodes for which no host or several hosts answer, and the hosts that answer.
    #[must_use]
    pub fn wrong_answers(&self) -> &BTreeMap<IpAddr, BTreeSet<MacAddr>> {
        self.self_test.faults()
    }

    /// True in the first second, or longer on a large LAN. Until then, some speakers may not have been heard.
    #[must_use]
    pub fn is_starting(&self) -> bool {
        self.members.is_starting()
    }

    /// The number of speakers on the LAN, this one included.
    fn speakers(&self) -> usize {
        let expected = if self.is_starting() { self.expected } else { 0 };
        self.members.count().max(self.reported).max(expected) + 1
    }

    fn is_leaving(&self) -> bool {
        (!self.is_needed || self.leaves_at.is_some()) && self.own.is_empty()
    }

    fn timing(&self) -> Timing {
        self.config.timing.for_speakers(self.speakers())
    }

    fn pass(&mut self, now: Timestamp) {
        let has_started = self.members.pass(now.since(self.now));
        self.now = self.now.max(now);
        if has_started {
            self.outputs.push_back(Output::Changed);
        }
        if let Some(sent) = self.sent.take_if(|sent| self.link.is_up && self.now >= sent.valid_until) {
            self.listen_again(Notice::Late { silent: self.now.since(sent.at) });
        }
    }

    /// Stops the answers after a pause. Another node may have taken the vips, and its next hello says so.
    fn listen_again(&mut self, notice: Notice) {
        self.listens_until = self.now + self.timing().listen();
        self.next_hello = self.earliest_hello();
        self.members.restart_silence();
        self.outputs.push_back(Output::Notice(notice));
    }

    fn hear_any(&mut self) {
        if self.members.has_lost_all_hosts() {
            // This node may have missed hellos. Each living speaker sends a hello in this time.
            self.listens_until = self.now + self.timing().silence();
        }
        self.members.hear_any();
    }

    fn settle(&mut self) {
        if self.leaves_at.is_some_and(|at| at <= self.now) {
            self.change(self.own.claims().map(|(vip, _)| (vip, None)).collect());
        }
        if !self.link.is_up {
            self.self_test = SelfTest::default();
            return;
        }
        self.find_gone();
        self.yield_after_wait();
        self.claim();
        self.test();
        if self.now >= self.hello_due() {
            self.send(match self.candidacies {
                _ if self.is_leaving() => State::Leaving,
                // A `Starting` hello shows no claims. A speaker that has adopted claims must show which of them it still has.
                None if self.own.is_new() => State::Starting,
                _ if self.members.is_deaf() => State::Deaf,
                _ => State::Ready,
            });
        }
    }

    fn find_gone(&mut self) {
        let (mut questions, gone) = self.members.find_gone(&self.link.gateways);
        if self.members.must_probe_hosts() {
            // Any probe also opens the socket on which the ARP request of a client is heard.
            questions.extend(self.link.gateways.iter().chain(&self.neighbours).chain(NO_HOST.first()));
        }
        if !questions.is_empty() {
            self.outputs.push_back(Output::Ask(questions));
        }
        if !gone.is_empty() {
            let notices = gone.into_iter().map(|(node, silent)| Output::Notice(Notice::Gone { node, silent }));
            self.outputs.extend(notices);
            self.compare_claims();
            self.outputs.push_back(Output::Changed);
        }
    }

    /// Asks for the vips of other nodes.
    fn test(&mut self) {
        let mut test = std::mem::take(&mut self.self_test);
        if !self.is_starting() && !self.members.is_deaf() {
            let before = test.faults().clone();
            test.retain(|vip| self.is_tested(vip));
            let vip_after = |vip: Option<IpAddr>| {
                let from = vip.map_or(Bound::Unbounded, Bound::Excluded);
                self.others.range((from, Bound::Unbounded)).map(|(vip, _)| *vip).find(|vip| self.is_tested(*vip))
            };
            if let Some(address) = test.next(self.members.awake(), self.between_questions, vip_after) {
                self.outputs.push_back(Output::Ask([address].into()));
            }
            if *test.faults() != before {
                self.outputs.push_back(Output::Changed);
            }
        }
        self.self_test = test;
    }

    /// True if this node tests the vip: another node owns it and is alive, and the vip prefers this node among the others.
    fn is_tested(&self, vip: IpAddr) -> bool {
        let Some((_, owner)) = self.others.get(&vip) else { return false };
        let is_first = |other: &NodeName| compare_preference(vip, &self.config.node, other).is_gt();
        self.members.is_heard(owner) && self.members.ready().all(|(node, _)| node == owner || is_first(node))
    }

    fn change(&mut self, changes: Vec<(IpAddr, Option<Claim>)>) {
        if !changes.is_empty() {
            self.own.change(changes, room(&self.config.node));
            self.outputs.push_back(Output::Changed);
        }
    }

    fn pause(&self) -> Duration {
        pause(self.speakers())
    }

    /// When this speaker can send a change of its claims.
    fn earliest_hello(&self) -> Timestamp {
        self.sent.map_or(self.next_hello, |sent| self.next_hello.min(sent.at + self.pause()))
    }

    fn hello_due(&self) -> Timestamp {
        if self.own.is_urgent() { self.earliest_hello() } else { self.next_hello }
    }

    fn send(&mut self, state: State) {
        let timing = self.timing();
        self.sequence = self.sequence.wrapping_add(1);
        self.sent_before = self.sent.replace(Sent { at: self.now, valid_until: self.now + timing.fence(), state });
        // Between 3/4 of the interval and all of it, so that the hellos of the speakers do not come together.
        let random = SplitMix64::new(self.config.incarnation ^ self.sequence).next_u64();
        let spread = u32::try_from(random % 250).unwrap_or_default();
        self.next_hello = self.now + self.pause().max(timing.interval * (750 + spread) / 1000);
        self.outputs.push_back(Output::Hello(Hello {
            node: self.config.node.clone(),
            interface: self.link.index,
            incarnation: self.config.incarnation,
            sequence: self.sequence,
            state,
            health: Health {
                carrier: self.link.cluster_carrier,
                stale_for: self.link.stale_since.map_or(Duration::ZERO, |since| self.now.since(since)),
            },
            interval: timing.interval,
            multiplier: timing.multiplier,
            ipv4: self.link.ipv4,
            ipv6: self.link.ipv6,
            part: self.own.next_part(),
        }));
    }
}

#[cfg(test)]
mod tests;
