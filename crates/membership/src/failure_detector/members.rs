//! The other speakers on one LAN: which of them is alive.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Health, HostFrame, LinkQuality, LostHellos, MacAddr, NodeName};

use crate::claim_table::MAX_CLAIMS;
use crate::failure_detector::hash_ring::{AllMembers, HashRing};
use crate::failure_detector::hearing::Hearing;
use crate::failure_detector::liveness::Confidence;
use crate::failure_detector::member::{HelloEffect, Member, Receiver};
use crate::io::Expected;
use crate::notice::Notice;
use crate::prober::{KernelTarget, OtherHosts, Prober};
use crate::sender::Urgency;
use crate::timing::{AwakeTime, BROADCAST_PERIOD, DEAF_AFTER, SEARCH_PERIOD, SEARCH_TIME, STARTUP_TIME, Timing};
use crate::wire::hello::{Hello, State};
use crate::wire::observation::{MemberId, Observation, ObservationKind};

/// More speakers than this on a LAN are ignored. Chosen: twice the number of nodes that ironlb is built for.
const MAX_MEMBERS: usize = 2_000;

/// More interfaces of a node on one LAN are ignored, so that a host with the key cannot fill the memory.
const MAX_INTERFACES: usize = 4;

/// A node that hears no speaker probes this many other nodes. Chosen: they are seldom all dead.
const PROBED_NODES: usize = 3;

/// The longest time between two choices of the watched speakers. A choice reads all members, so no hello causes one.
const WATCH_CHOICE_INTERVAL: Duration = Duration::from_millis(250);

/// After a request to all speakers, this node watches those that stay silent for this long. Chosen: nine requests.
const OVERDUE_AFTER_REQUEST: Duration = Duration::from_millis(500);

/// This node distrusts its own link for this long after a loss. Chosen: a bad link seldom loses 50 hellos in a row.
const LINK_DISTRUSTED_FOR: Duration = Duration::from_secs(5);

/// A death is found this much later while frames are unread, because one of them may be the refutation. Chosen: a slow
/// node has read a full socket by then, and a flood must not prevent a failover.
const UNREAD_FRAMES_DELAY: Duration = Duration::from_secs(2);

/// The result of [`Members::review`].
#[derive(Debug, Default)]
pub(crate) struct Review {
    /// The speakers that are dead from now on.
    pub(crate) gone: Vec<(MemberId, Notice)>,
    /// True if [`Members::reachable`] has changed for another reason.
    pub(crate) has_changed: bool,
    pub(crate) urgency: Urgency,
}

/// Why this node counts as deaf (rule 8).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deafness {
    /// No host was heard for [`DEAF_AFTER`], and at least one other speaker still counts as alive.
    LostAllHosts,
    /// No other speaker is alive, although some should be, and no host answers the probes.
    FoundNoHost,
}

/// The state of a speaker that its next hello overwrites.
#[derive(Debug, Clone, Copy)]
struct BeforeHello {
    state_version: u64,
    was_gone: bool,
    was_suspected_locally: bool,
    had_missed_two_probes: bool,
    had_lost_frames: bool,
}

impl BeforeHello {
    fn of(member: &Member) -> Self {
        Self {
            state_version: member.state_version(),
            was_gone: !member.is_alive(),
            was_suspected_locally: member.liveness().is_suspected_locally(),
            had_missed_two_probes: member.liveness().has_missed_two_probes(),
            had_lost_frames: member.liveness().has_lost_frames(),
        }
    }
}

/// The other speakers on a LAN, by their hellos and by their Speaker objects.
///
/// Five questions about a speaker differ only if something is wrong with it:
///
/// | the speaker | alive | reachable | on time | ready | answering |
/// |---|---|---|---|---|---|
/// | sends its hellos as expected | yes | yes | yes | yes | yes |
/// | is silent, but this node does not watch it, and leaves the judgment to its watchers | yes | yes | yes | yes | yes |
/// | is late: this node watches it, and has had no hello for 200 ms | yes | yes | no | yes | no |
/// | is late, and no other node has confirmed the suspicion of this one for 1 s | yes | no | no | yes | no |
/// | says that it is deaf | yes | yes | yes | no | no |
/// | never ran, is dead, or has left | no | no | no | no | no |
///
/// - *Alive* decides whether a vip has lost its owner by a failure.
/// - *Reachable* does not change with each short pause. The report, the rings of connection draining, the refresh and
///   [`Members::may_miss_offers`] use it.
/// - *On time* shows that this node has no sign of a missed hello, which could have changed the speaker's claims.
/// - *Ready* makes its claims valid, and the node a candidate.
/// - *Answering* shows that clients still get an answer for a vip that the speaker offers.
#[derive(Debug, Clone, Default)]
pub struct Members {
    /// The setting of this speaker.
    timing: Timing,
    /// The first sequence number of this speaker.
    started: u64,
    /// The current time. Only `advance_time` changes it.
    awake: AwakeTime,
    all: AllMembers,
    /// The number of stored claims.
    claims: usize,

    hash_ring: HashRing,
    next_choice_at: AwakeTime,
    has_new_watcher: bool,
    /// The living speakers that some node suspects.
    suspects: BTreeSet<MemberId>,
    /// The living speakers whose hellos reach only other nodes.
    unreachable: BTreeSet<MemberId>,
    last_death_at: AwakeTime,

    hearing: Hearing,
    has_unread_frames: bool,
    loses_frames_until: AwakeTime,
    /// The highest own sequence number in an observation that this node is heard, and in a suspicion about it.
    own_last_heard: u64,
    own_last_suspected: u64,

    /// The other nodes on this LAN, by their Speaker objects.
    expected: Vec<Expected>,
    /// True if a speaker on this LAN has no key in common with this one.
    lacks_common_key: bool,
}

/// Inputs.
impl Members {
    /// No speakers. `started` is the first sequence number of this speaker.
    pub(crate) fn new(timing: Timing, started: u64) -> Self {
        Self { timing, started, ..Self::default() }
    }

    pub(crate) fn set_own_id(&mut self, id: MemberId) {
        self.hash_ring.set_own_id(id);
    }

    pub(crate) fn set_unread_frames(&mut self, has_unread_frames: bool) {
        self.has_unread_frames = has_unread_frames;
    }

    /// Notes which other speakers should be on this LAN.
    pub(crate) fn expect(&mut self, others: Vec<Expected>) {
        self.lacks_common_key =
            others.iter().any(|other| other.is_alive && !other.has_key && !self.is_alive(&other.node));
        self.expected = others;
    }

    /// This process has run for some time. Returns true if the start ends now.
    pub(crate) fn advance_time(&mut self, time: Duration) -> bool {
        let was_starting = self.is_starting();
        self.awake = self.awake + time;
        was_starting && !self.is_starting()
    }

    /// Takes a hello without its observations. Returns what changed, and a notice if the speaker came, returned or
    /// left.
    pub(crate) fn hear(&mut self, id: MemberId, hello: &Hello, own_sequence: u64) -> (HelloEffect, Option<Notice>) {
        if !self.make_room(id, &hello.node) {
            return (HelloEffect::Ignored, None);
        }
        let member = self.all.entry(id).or_insert_with(|| Member::new(hello, self.started));
        let before = BeforeHello::of(member);
        let other_claims = self.claims.saturating_sub(member.stored_claims());

        let receiver = Receiver {
            id: self.hash_ring.own_id(),
            sequence: own_sequence,
            timing: self.timing,
            awake: self.awake,
            has_room: other_claims < MAX_CLAIMS,
        };
        let effect = member.hear(hello, receiver);
        if matches!(effect, HelloEffect::Ignored | HelloEffect::Old) {
            return (effect, None);
        }

        self.claims = other_claims + member.stored_claims();
        if effect == HelloEffect::NewState {
            self.next_choice_at = self.awake;
        }
        // A node that knows of its bad link explains the loss. A deaf one misses every probe, so the doubt would never
        // end.
        let is_loss_explained = hello.link != LinkQuality::Good || hello.state == State::Deaf;
        if before.had_lost_frames && !is_loss_explained {
            self.loses_frames_until = self.awake + LINK_DISTRUSTED_FOR;
        }
        (effect, self.update_hash_ring(id, hello, before))
    }

    /// Updates the watchers and the observations after a new hello. Returns a notice if the speaker came, returned or
    /// left.
    fn update_hash_ring(&mut self, id: MemberId, hello: &Hello, before: BeforeHello) -> Option<Notice> {
        let member = self.all.get(&id)?;
        if !member.is_alive() {
            if before.was_gone {
                return None;
            }
            self.hash_ring.remove_watcher(id);
            self.hash_ring.add_change(member.observation(ObservationKind::Dead), self.awake);
            return Some(Notice::Left { node: hello.node.clone() });
        }

        self.has_new_watcher |= self.hash_ring.update_watcher(id, hello, self.awake + self.timing.tolerated_silence());
        let has_new_state = hello.state_version != before.state_version;
        if has_new_state {
            self.hash_ring.add_change(member.observation(ObservationKind::Changed), self.awake);
        }

        // A speaker that has heard a suspicion about itself refutes it with a triggered update.
        let has_missed_suspicion = before.was_suspected_locally && !has_new_state;
        let was_this_node_away = self.is_starting() || hello.is_reply();
        let was_sender_away = before.was_gone && !was_this_node_away;
        if has_missed_suspicion || was_sender_away {
            self.hash_ring.add_change(member.observation(ObservationKind::Returned), self.awake);
        }

        if before.was_gone {
            return Some(Notice::Joined { node: hello.node.clone() });
        }
        before.had_missed_two_probes.then(|| Notice::Interrupted { node: hello.node.clone() })
    }

    /// Forgets dead speakers if a limit is reached. Returns true if this speaker can be stored.
    fn make_room(&mut self, id: MemberId, node: &NodeName) -> bool {
        if self.claims >= MAX_CLAIMS {
            for dead in self.all.values_mut().filter(|member| !member.is_alive()) {
                dead.forget_claims();
            }
            self.count_claims();
        }
        if self.all.contains_key(&id) {
            return true;
        }

        if self.all.len() >= MAX_MEMBERS {
            self.retain(|member| member.is_alive());
        }
        // An interface that is created again has another index.
        if self.interfaces_of(node).count() >= MAX_INTERFACES {
            self.retain(|member| member.is_alive() || member.node() != node);
        }
        self.all.len() < MAX_MEMBERS && self.interfaces_of(node).count() < MAX_INTERFACES
    }

    /// Forgets the speakers for which `is_kept` is false. Returns true if there were any.
    pub(crate) fn retain(&mut self, is_kept: impl Fn(&Member) -> bool) -> bool {
        let before = self.all.len();
        self.all.retain(|_, member| is_kept(member));
        self.hash_ring.forget_removed(&self.all);
        self.count_claims();
        self.all.len() != before
    }

    fn count_claims(&mut self) {
        self.claims = self.all.values().map(|member| member.stored_claims()).sum();
    }

    /// Takes an observation about a third speaker.
    pub(crate) fn hear_observation(&mut self, witness: MemberId, observation: Observation) {
        let Some(member) = self.all.get_mut(&observation.member).filter(|member| member.is_alive()) else { return };
        let is_suspected = member.hear_observation(witness, observation, self.awake);
        if is_suspected && self.suspects.insert(observation.member) {
            // A suspected speaker may have died together with its neighbors, so this node watches further ones.
            self.next_choice_at = self.awake;
        }
    }

    /// Takes an observation about this speaker.
    pub(crate) fn hear_own_observation(&mut self, observation: Observation) {
        if observation.kind == ObservationKind::Heard {
            self.own_last_heard = self.own_last_heard.max(observation.sequence);
        } else if observation.kind.is_suspicion() {
            self.own_last_suspected = self.own_last_suspected.max(observation.sequence);
        }
    }

    /// Notes that a host has sent any frame. Returns the deafness that this frame ends.
    pub(crate) fn hear_any(&mut self) -> Option<Deafness> {
        let ended = self.deafness();
        self.hearing.hear(self.awake);
        ended
    }

    /// A host has sent ARP or NDP.
    pub(crate) fn hear_host(&mut self, frame: HostFrame) {
        self.all.values_mut().for_each(|member| member.hear_host(frame, self.awake));
    }

    /// Counts the silence of the watched speakers from now on.
    pub(crate) fn restart_silence(&mut self) {
        for id in self.hash_ring.watched_ids() {
            if let Some(member) = self.all.get_mut(&id) {
                member.start_watching(self.awake);
            }
        }
    }

    /// See [`Hearing::restart_silence`].
    pub(crate) fn restart_silence_of_lan(&mut self) {
        self.hearing.restart_silence(self.awake);
    }

    /// Probes the gateways and some nodes if no speaker is alive, because then nothing else shows that the link works.
    pub(crate) fn search_hosts(&mut self, gateways: &BTreeSet<IpAddr>, has_waiting_vips: bool, prober: &mut Prober) {
        if self.misses_all_of_subnet() {
            let mac = |other: &Expected| self.last_interface_of(&other.node).map(Member::answering_mac);
            let nodes = self.expected_alive().filter_map(|other| Some((other.address?, mac(other))));
            let nodes = nodes.take(PROBED_NODES).collect();
            let is_urgent = has_waiting_vips || self.is_searching();
            self.hearing.search_hosts(gateways, nodes, is_urgent, prober);
        } else if self.is_alone() {
            self.hearing.probe_while_alone(gateways, prober);
        }
    }

    /// Expects a hello of each living speaker soon, because this node may have missed its death. Returns them.
    pub(crate) fn expect_replies(&mut self) -> Vec<Observation> {
        let mut living = Vec::new();
        for member in self.all.values_mut().filter(|member| member.is_alive()) {
            member.expect_hello_by(self.awake + OVERDUE_AFTER_REQUEST);
            living.push(member.observation(ObservationKind::Addressed));
        }
        living
    }

    /// Probes late speakers, finds dead ones, and chooses the speakers to watch.
    pub(crate) fn review(&mut self, gateways: &BTreeSet<IpAddr>, is_link_proven: bool, prober: &mut Prober) -> Review {
        let has_new_suspicion = self.probe_watched(gateways, prober);
        let gone = self.find_gone(is_link_proven);

        let mut has_new_receiver = std::mem::take(&mut self.has_new_watcher);
        if has_new_suspicion || !gone.is_empty() || self.awake >= self.next_choice_at {
            self.next_choice_at = self.awake + WATCH_CHOICE_INTERVAL;
            self.hash_ring.forget_expired(self.awake);
            has_new_receiver |= self.hash_ring.choose(&mut self.all, self.awake);
        }

        let unreachable = self.watched().filter(|member| member.liveness().is_missed_only_here(self.awake));
        let unreachable = unreachable.map(|member| member.id()).collect();
        let has_changed = self.unreachable != unreachable;
        self.unreachable = unreachable;

        let urgency = match (has_new_suspicion, has_new_receiver) {
            (true, _) => Urgency::Suspicion,
            (false, true) => Urgency::NewReceiver,
            (false, false) => Urgency::None,
        };
        Review { gone, has_changed, urgency }
    }

    /// Returns true if this node suspects a further speaker.
    fn probe_watched(&mut self, gateways: &BTreeSet<IpAddr>, prober: &mut Prober) -> bool {
        let on_time = self.watched().filter(|member| member.is_answering(self.awake));
        // The node with the newest hello is the least likely one to have died together with a silent node.
        let living_node = on_time.min_by_key(|member| member.time_since_hello(self.awake));
        let living_node = living_node.and_then(|member| Some((*member.addresses().first()?, member.mac())));
        let others = OtherHosts { gateways, living_node };

        let mut has_new_suspicion = false;
        for id in self.hash_ring.watched_ids() {
            if let Some(member) = self.all.get_mut(&id)
                && member.probe(self.awake, others, self.hearing, prober)
            {
                self.suspects.insert(id);
                has_new_suspicion = true;
            }
        }

        let late = self.hash_ring.watched(&self.all).filter(|member| member.liveness().is_late(self.awake));
        if let Some(member) = late.max_by_key(|member| member.liveness().has_kernel_answered()) {
            let target = KernelTarget { mac: member.mac(), addresses: member.addresses(), others };
            self.hearing.probe_if_quiet(target, prober);
        }
        has_new_suspicion
    }

    fn find_gone(&mut self, is_link_proven: bool) -> Vec<(MemberId, Notice)> {
        let read_until = if self.has_unread_frames { self.awake - UNREAD_FRAMES_DELAY } else { self.awake };
        let mut gone = Vec::new();
        for id in std::mem::take(&mut self.suspects) {
            let confidence = self.own_reliability_as_witness(id, is_link_proven);
            let Some(member) = self.all.get_mut(&id).filter(|member| member.is_alive()) else { continue };
            member.judge_suspicions(self.awake, read_until, confidence);

            if !member.is_alive() {
                self.last_death_at = self.awake;
                self.hash_ring.remove_watcher(id);
                self.hash_ring.add_change(member.observation(ObservationKind::Dead), self.awake);
                gone.push((
                    id,
                    Notice::Gone { node: member.node().clone(), silent: member.time_since_hello(self.awake) },
                ));
            } else if member.liveness().witnesses() > 0 {
                self.suspects.insert(id);
            }
        }
        gone
    }

    /// The facts that decide whether this node may declare `suspect` dead if no other node confirms the suspicion. The
    /// hellos may be missing because of this node's own link.
    fn own_reliability_as_witness(&self, suspect: MemberId, is_link_proven: bool) -> Confidence {
        Confidence {
            expects_witness: self.all.values().any(|member| member.is_ready() && member.id().node != suspect.node),
            loses_frames: self.awake < self.loses_frames_until,
            is_link_proven,
            is_heard: self.own_last_heard > self.own_last_suspected,
        }
    }
}

/// What this speaker sends.
impl Members {
    pub(crate) fn own_id(&self) -> MemberId {
        self.hash_ring.own_id()
    }

    /// The receivers of fast hellos.
    pub(crate) fn fast_receivers(&self) -> BTreeSet<MacAddr> {
        self.hash_ring.fast_receivers(&self.all)
    }

    /// The observations for a hello, the most important first.
    pub(crate) fn observations(&self) -> impl Iterator<Item = Observation> {
        self.hash_ring.observations(&self.all, self.awake)
    }

    /// The time between two broadcasts without a triggered update.
    pub(crate) fn broadcast_period(&self) -> Duration {
        if self.is_starting() && self.misses_all() {
            // A switch port can drop the first frames after the carrier has come.
            return STARTUP_TIME / 5;
        }
        if self.hash_ring.is_first(&self.all) && self.is_searching() { SEARCH_PERIOD } else { BROADCAST_PERIOD }
    }

    /// True if a speaker has been missing for less than ten minutes. It may be behind a partition.
    fn is_searching(&self) -> bool {
        if self.awake >= self.last_death_at + SEARCH_TIME {
            return false;
        }
        let expected = self.expected.iter().filter(|other| other.takes_part).count();
        let is_missing = |member: &Member| !member.is_alive() && !member.has_left() && !self.is_alive(member.node());
        expected > self.all.len() || self.all.values().any(is_missing)
    }

    /// Up to two watched nodes, for the test of this node's link.
    pub(crate) fn nodes_to_probe(&self) -> Vec<(IpAddr, MacAddr)> {
        let mut nodes = self.watched().filter(|member| member.is_alive() && !member.addresses().is_empty());
        let first = nodes.next();
        let second = nodes.find(|member| Some(member.node()) != first.map(Member::node));
        first.into_iter().chain(second).filter_map(|node| Some((*node.addresses().first()?, node.mac()))).collect()
    }

    /// True if no speaker is alive except that of `node`.
    pub(crate) fn is_only_other(&self, node: &NodeName) -> bool {
        self.all.values().all(|member| !member.is_alive() || member.node() == node)
    }

    pub(crate) fn is_watched_with_good_link(&self, id: MemberId) -> bool {
        self.watched().any(|member| member.id() == id && member.link() == LinkQuality::Good)
    }

    /// True if frames were lost recently, and only one other node is alive.
    pub(crate) fn is_single_witness_in_doubt(&self) -> bool {
        self.awake < self.loses_frames_until && self.watched().next().is_some() && self.nodes_to_probe().len() < 2
    }

    /// True if the speaker is watched, and this node misses its hellos.
    pub(crate) fn is_late(&self, id: MemberId) -> bool {
        self.all.get(&id).is_some_and(|member| member.liveness().is_late(self.awake))
    }

    /// True if the observation shows a hello that this node has missed, and that may have unknown claims.
    pub(crate) fn has_missed(&self, observation: Observation) -> bool {
        if !matches!(observation.kind, ObservationKind::Heard | ObservationKind::Late | ObservationKind::Changed) {
            return false;
        }
        let known = self.all.get(&observation.member).filter(|member| member.was_ever_heard());
        known.is_none_or(|member| member.has_missed_hello(observation))
    }

    /// When [`Members::review`] has something to do.
    pub(crate) fn deadline(&self) -> Option<AwakeTime> {
        let suspects = self.suspects.iter().filter_map(|id| self.all.get(id));
        self.watched().chain(suspects).filter_map(|member| member.liveness().deadline(self.awake)).min()
    }
}

/// The state of the LAN.
impl Members {
    /// The setting of this speaker.
    pub(crate) fn timing(&self) -> Timing {
        self.timing
    }

    pub(crate) fn awake(&self) -> AwakeTime {
        self.awake
    }

    /// True in the first second. Until then, some speakers may not have been heard.
    #[must_use]
    pub fn is_starting(&self) -> bool {
        self.awake.since_start() < STARTUP_TIME
    }

    /// True if other speakers should be on this LAN, and none is alive.
    fn misses_all(&self) -> bool {
        self.is_alone() && self.expected_alive().next().is_some()
    }

    /// True if this node misses all speakers, and one of them is surely on this LAN. Without a subnet, a silent LAN is
    /// normal, so it must not keep this node from claiming.
    fn misses_all_of_subnet(&self) -> bool {
        self.is_alone() && self.expected_alive().any(|other| other.is_in_subnet)
    }

    /// True if no other speaker is alive.
    pub(crate) fn is_alone(&self) -> bool {
        self.all.values().all(|member| !member.is_alive())
    }

    pub(crate) fn hearing(&self) -> Hearing {
        self.hearing
    }

    /// `None` if this node hears a host, or expects no other speaker.
    pub(crate) fn deafness(&self) -> Option<Deafness> {
        let silent = self.awake.since(self.hearing.heard_at());
        let timeouts = self.watched().map(|member| member.liveness().silence_timeout());
        if silent > DEAF_AFTER && timeouts.max().is_some_and(|longest| silent > longest) {
            return Some(Deafness::LostAllHosts);
        }
        (self.hearing.finds_no_host() && self.misses_all_of_subnet()).then_some(Deafness::FoundNoHost)
    }

    /// True if this node [hears no running node](Members::hears_no_running_node), or lacks the key of one.
    ///
    /// Then only the answers to probes show which vips have an owner.
    #[must_use]
    pub fn cannot_rely_on_hellos(&self) -> bool {
        !self.is_starting() && self.lacks_common_key || self.hears_no_running_node()
    }

    /// True if an offer of this node may never reach the next owner.
    ///
    /// [`Members::cannot_rely_on_hellos`] alone is also true while the only other speaker pauses. That speaker reads
    /// the offer when it runs again, but it would wait 2 s after a withdrawal.
    #[must_use]
    pub fn may_miss_offers(&self) -> bool {
        self.cannot_rely_on_hellos() && (self.lacks_common_key || self.reachable().next().is_none())
    }

    /// True if no watched speaker has sent a hello in the last 200 ms, although other nodes on this LAN seem to run.
    ///
    /// They seem to run if Speaker objects show them, and a kernel answers or this node has never heard their speakers.
    /// The LAN may drop hellos. But this is also true during each pause of the only other speaker, and always if no
    /// other node of the subnet takes part in the LAN.
    #[must_use]
    pub fn hears_no_running_node(&self) -> bool {
        let is_any_heard = self.watched().any(|member| member.liveness().has_recent_hello(self.awake));
        if is_any_heard || self.is_starting() || self.lacks_common_key || self.expected_alive().next().is_none() {
            return false;
        }
        let mut known = self.expected_alive().filter_map(|other| self.last_interface_of(&other.node)).peekable();
        known.peek().is_none() || known.any(|member| member.liveness().has_kernel_answered())
    }

    /// True if the LAN passes the broadcast hellos of some speaker, and drops its unicast hellos.
    #[must_use]
    pub fn are_unicast_hellos_dropped(&self) -> bool {
        self.watched().any(Member::lacks_unicast)
    }

    /// The nodes that can own vips, and whose links are not good.
    pub fn bad_links(&self) -> impl Iterator<Item = (&NodeName, LinkQuality)> {
        let bad = self.all.values().filter(|member| member.is_ready() && member.link() != LinkQuality::Good);
        bad.map(|member| (member.node(), member.link()))
    }

    /// True if most other nodes have a bad link, and at least three. The fault is then in the LAN, and a few links look
    /// good only by chance.
    pub(crate) fn are_most_links_bad(&self) -> bool {
        let bad = self.bad_links().count();
        bad >= 3 && 2 * bad > self.ready().count()
    }

    /// True if the link of another node is not good, or was not before its death.
    pub(crate) fn has_bad_link(&self) -> bool {
        self.all.values().any(|member| member.link() != LinkQuality::Good)
    }

    /// The interface of `node` that was heard last. Another one may not exist any more.
    fn last_interface_of(&self, node: &NodeName) -> Option<&Member> {
        self.interfaces_of(node)
            .filter(|member| member.was_ever_heard())
            .min_by_key(|member| member.time_since_hello(self.awake))
    }

    /// The nodes whose speakers are alive, except those that only other nodes hear. It includes late speakers.
    pub fn reachable(&self) -> impl Iterator<Item = &NodeName> {
        let reachable =
            self.all.values().filter(|member| member.is_alive() && !self.unreachable.contains(&member.id()));
        reachable.map(|member| member.node())
    }

    /// The nodes whose speakers are dead or have exited. They may have done so before the start of this one.
    pub fn lost(&self) -> impl Iterator<Item = (&NodeName, LostHellos)> {
        let gone = self.all.values().filter(|member| !member.is_alive() && !self.is_alive(member.node()));
        let once_heard = gone.filter_map(|member| self.last_interface_of(member.node())).map(|member| {
            let is_dead = !member.has_left() && !member.liveness().has_kernel_answered();
            (member.node(), LostHellos { last_hello: member.sequence(), mac: Some(member.mac()), is_dead })
        });

        let should_hear_all = !self.is_starting() && !self.cannot_rely_on_hellos();
        let senders = self.expected.iter().filter(move |other| should_hear_all && other.takes_part);
        let never_heard = senders.filter(|other| self.last_interface_of(&other.node).is_none());
        once_heard
            .chain(never_heard.map(|other| (&other.node, LostHellos { last_hello: 0, mac: None, is_dead: false })))
    }

    /// The incarnation in the last hello of each speaker, also of a dead one.
    pub fn incarnations(&self) -> impl Iterator<Item = (&NodeName, u64)> {
        self.all.values().filter(|member| member.was_ever_heard()).map(|member| (member.node(), member.incarnation()))
    }

    /// The nodes that can own vips.
    pub fn ready(&self) -> impl Iterator<Item = (&NodeName, Health)> {
        self.all.values().filter(|member| member.is_ready()).map(|member| (member.node(), member.health(self.awake)))
    }

    /// The addresses of all nodes that were heard, also of dead ones.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.all.values().flat_map(|member| member.addresses().iter().copied())
    }

    /// The speaker whose vips this node tests.
    pub(crate) fn tested(&self) -> Option<&Member> {
        self.hash_ring.previous(&self.all)
    }

    pub(crate) fn get(&self, id: MemberId) -> Option<&Member> {
        self.all.get(&id)
    }

    /// True if the speaker of `node` has finished its start, and is neither dead nor has left.
    pub(crate) fn is_alive(&self, node: &NodeName) -> bool {
        self.interfaces_of(node).any(|member| member.is_alive())
    }

    /// True if the speaker of `node` is alive and not late. Only a speaker that this node watches can be late.
    #[must_use]
    pub fn is_on_time(&self, node: &NodeName) -> bool {
        self.interfaces_of(node).any(|member| member.is_on_time(self.awake))
    }

    /// True if the hellos of `node` say that it hears no host.
    pub(crate) fn is_deaf_node(&self, node: &NodeName) -> bool {
        self.is_on_time(node) && !self.interfaces_of(node).any(Member::is_ready)
    }

    fn watched(&self) -> impl Iterator<Item = &Member> {
        self.hash_ring.watched(&self.all)
    }

    fn expected_alive(&self) -> impl Iterator<Item = &Expected> {
        self.expected.iter().filter(|other| other.is_alive)
    }

    /// All speakers that were heard, also dead ones.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Member> {
        self.all.values()
    }

    /// A node can have several interfaces on one LAN, and each is a member.
    pub(crate) fn interfaces_of<'m>(&'m self, node: &NodeName) -> impl Iterator<Item = &'m Member> + use<'m> {
        let first = MemberId::new(node, 0);
        self.all.range(first..=MemberId { interface: u32::MAX, ..first }).map(|(_, member)| member)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ownership::other_claims;
    use crate::wire::claims::{Claim, Epoch};
    use crate::wire::hello::Part;

    fn hear(members: &mut Members, node: &str, interface: u32, part: Part) {
        let sequence = u64::from(part.generation) + u64::from(part.index);
        let hello = Hello { node: node.into(), interface, sequence, part, ..Hello::example() };
        members.hear(hello.sender(), &hello, 0);
    }

    /// A part with 100 claims.
    fn part(index: u16, count: u16) -> Part {
        let vips = (0..100).map(|n| IpAddr::from((u32::from(index) * 100 + n).to_be_bytes()));
        let claim = Claim { epoch: Epoch(1), is_offered: false };
        Part { generation: 1, index, count, claims: vips.map(|vip| (vip, claim)).collect() }
    }

    fn wait_until_all_are_dead(members: &mut Members) {
        let end = members.awake() + Duration::from_secs(15);
        let mut prober = Prober::default();
        while members.awake() < end {
            members.advance_time(Duration::from_millis(20));
            prober.set_time(members.awake());
            members.hear_any();
            members.review(&BTreeSet::new(), false, &mut prober);
        }
    }

    #[test]
    fn a_host_with_the_key_cannot_fill_the_memory() {
        let mut members = Members::default();
        for interface in 0..10 {
            hear(&mut members, "n0", interface, Part { claims: Vec::new(), ..part(0, 1) });
        }
        assert_eq!(members.all.len(), MAX_INTERFACES);

        hear(&mut members, "n5", 1, part(0, u16::MAX));
        assert_eq!(members.claims, 0, "a table with too many parts");

        for node in ["n1", "n2", "n3", "n4"] {
            (0..300).for_each(|index| hear(&mut members, node, 1, part(index, 300)));
        }
        assert_eq!(members.claims, 60_000, "the tables of two nodes");

        // The limit must not last longer than these speakers.
        wait_until_all_are_dead(&mut members);
        hear(&mut members, "n6", 1, part(0, 1));
        assert_eq!(other_claims::valid(&members).count(), 100);

        for generation in 2..1000 {
            hear(&mut members, "n6", 1, Part { generation: generation.into(), index: 0, ..part(generation, 2) });
        }
        assert_eq!(members.claims, MAX_CLAIMS, "a table that is never complete");
    }

    #[test]
    fn a_speaker_beyond_the_limit_is_heard_only_after_another_has_gone() {
        let mut members = Members::default();
        for n in 0..MAX_MEMBERS {
            hear(&mut members, &format!("n{n}"), 1, Part { generation: 1, count: 1, ..Part::default() });
        }

        hear(&mut members, "new", 1, part(0, 1));
        assert!(!members.is_on_time(&"new".into()));

        let last_hello = Hello { node: "n0".into(), interface: 1, state: State::Leaving, ..Hello::example() };
        members.hear(last_hello.sender(), &last_hello, 0);
        hear(&mut members, "new", 1, part(0, 1));
        assert!(members.is_on_time(&"new".into()));
    }

    #[test]
    fn a_node_is_alive_each_time_that_it_creates_its_interface_again() {
        let mut members = Members::default();

        for interface in (1..).take(MAX_INTERFACES + 1) {
            hear(&mut members, "n0", interface, part(0, 1));
            assert!(members.is_on_time(&"n0".into()), "interface {interface}");
            assert_eq!(members.lost().next(), None, "interface {interface}");

            wait_until_all_are_dead(&mut members);
            assert_ne!(members.lost().next(), None, "interface {interface}");
        }
    }
}
