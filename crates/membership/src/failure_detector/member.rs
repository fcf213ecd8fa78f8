//! Another speaker on the LAN: which of its hellos are new, and what they say.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{FrameKind, Health, HostFrame, LinkQuality, MacAddr, NodeName};

use crate::claim_table::ReceivedTable;
use crate::failure_detector::hearing::Hearing;
use crate::failure_detector::liveness::{Confidence, Liveness};
use crate::prober::{KernelTarget, OtherHosts, Prober};
use crate::timing::{AwakeTime, FIRST_PARTS_TIMEOUT, OVERDUE_AFTER, PARTS_TIMEOUT, Timing};
use crate::wire::claims::Claim;
use crate::wire::hello::{Hello, State, health_level};
use crate::wire::observation::{MemberId, Observation, ObservationKind};

/// The limits of the pause after a request because of an old hello. It doubles while no reply comes. Chosen: a replay
/// causes few frames, and a false sequence number has no effect after 30 s.
const SHORTEST_CHALLENGE_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_CHALLENGE_PAUSE: Duration = Duration::from_secs(16);

/// This speaker at the moment when a hello arrives.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Receiver {
    pub(crate) id: MemberId,
    /// The sequence number of its last hello.
    pub(crate) sequence: u64,
    pub(crate) timing: Timing,
    pub(crate) awake: AwakeTime,
    /// True if it can store further claims.
    pub(crate) has_room: bool,
}

/// Tells the new hellos of one speaker from copies and replays.
#[derive(Debug, Clone)]
struct ReplayFilter {
    /// The sequence number of its last hello, or 0.
    sequence: u64,
    /// Hellos up to this sequence number are old. A suspicion can show a later hello than this node has received.
    old_up_to: u64,
    /// The sequence number of this node when the last hello arrived. A hello that quotes a higher one is newer.
    own_sequence: u64,
    next_challenge_at: AwakeTime,
    challenge_pause: Duration,
}

impl ReplayFilter {
    fn new(started: u64) -> Self {
        Self {
            sequence: 0,
            old_up_to: started,
            own_sequence: started,
            next_challenge_at: AwakeTime::ZERO,
            challenge_pause: SHORTEST_CHALLENGE_PAUSE,
        }
    }

    /// Records a new hello. For a copy or an old hello, the error says what the caller should do.
    fn accept(&mut self, hello: &Hello, receiver: Receiver) -> Result<(), HelloEffect> {
        // A watcher gets each broadcast twice.
        if hello.sequence == self.sequence {
            return Err(HelloEffect::Ignored);
        }
        if !self.is_new(hello, receiver) {
            return Err(self.hear_old(receiver.awake));
        }

        self.sequence = hello.sequence;
        // This can lower the limit, because the sender's clock may have been set back.
        self.old_up_to = hello.sequence;
        self.own_sequence = receiver.sequence;
        self.challenge_pause = SHORTEST_CHALLENGE_PAUSE;
        Ok(())
    }

    /// True if the hello is no replay: its sequence number is higher than before, or it quotes a hello that this node
    /// has sent after the last accepted one.
    fn is_new(&self, hello: &Hello, receiver: Receiver) -> bool {
        let mut quoted = hello.observations_about(receiver.id).map(|observation| observation.sequence);
        hello.sequence > self.old_up_to || quoted.any(|own| self.own_sequence < own && own <= receiver.sequence)
    }

    /// Handles a hello whose sequence number is too low: a replay, or a sender whose clock is behind.
    ///
    /// Returns [`HelloEffect::Old`] if the caller should challenge the sender with a request. A living sender quotes
    /// the request, so its reply counts as new. Returns [`HelloEffect::Ignored`] in the pause between two challenges.
    fn hear_old(&mut self, awake: AwakeTime) -> HelloEffect {
        if awake < self.next_challenge_at {
            return HelloEffect::Ignored;
        }
        self.next_challenge_at = awake + self.challenge_pause;
        self.challenge_pause = LONGEST_CHALLENGE_PAUSE.min(self.challenge_pause * 2);
        HelloEffect::Old
    }
}

/// Whether a speaker runs. [`Liveness`] computes whether a running one is late or missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Life {
    /// Its hellos so far seemed old, or said that it starts.
    NeverRan,
    Running,
    Dead,
    /// It has said that it exits.
    Left,
}

#[derive(Debug, Clone, Copy)]
enum LifeEvent {
    NewHello(State),
    FoundDead,
}

impl Life {
    fn after(self, event: LifeEvent) -> Self {
        match event {
            LifeEvent::NewHello(State::Ready | State::Deaf) => Self::Running,
            LifeEvent::NewHello(State::Leaving) => Self::Left,
            LifeEvent::FoundDead if self == Self::Running => Self::Dead,
            // A speaker that starts has no claims yet, so the state of the node's last speaker still applies.
            LifeEvent::NewHello(State::Starting) | LifeEvent::FoundDead => self,
        }
    }
}

/// Another speaker on the LAN.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    id: MemberId,
    node: NodeName,
    mac: MacAddr,
    /// The MAC address that answers for `addresses`. It differs from `mac` behind a wireless bridge.
    resolved_mac: Option<MacAddr>,
    addresses: Vec<IpAddr>,
    incarnation: u64,
    /// The sequence number of its last triggered update.
    state_version: u64,
    replays: ReplayFilter,
    health: Health,
    link: LinkQuality,
    /// False if its hellos say that it is deaf.
    hears: bool,
    /// Since when it says that it watches this node, and all its hellos are broadcasts.
    only_broadcasts_since: Option<AwakeTime>,
    table: ReceivedTable,
    /// Since when parts of a changed table are missing.
    incomplete_since: Option<AwakeTime>,
    liveness: Liveness,
    life: Life,
}

/// What a hello changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HelloEffect {
    /// The hello is ignored.
    Ignored,
    /// The hello seems old. A request shows whether it is a replay, or whether a clock is wrong.
    Old,
    /// The speaker is alive. Its claims are the same.
    SignOfLife,
    /// Its claims are the same, and its [`Health`] or [`LinkQuality`] is not.
    NewHealth,
    /// Its claims changed, or it came back, or it left.
    NewState,
}

/// Inputs.
impl Member {
    /// The sender of a hello, before that hello counts. `started` is the first sequence number of this node.
    pub(crate) fn new(hello: &Hello, started: u64) -> Self {
        Self {
            id: hello.sender(),
            node: hello.node.clone(),
            mac: hello.mac,
            resolved_mac: None,
            addresses: Vec::new(),
            incarnation: hello.incarnation,
            state_version: 0,
            replays: ReplayFilter::new(started),
            health: Health::default(),
            link: LinkQuality::Good,
            hears: true,
            only_broadcasts_since: None,
            table: ReceivedTable::default(),
            incomplete_since: None,
            liveness: Liveness::default(),
            life: Life::NeverRan,
        }
    }

    /// Takes the state and the claims of a hello of this speaker, unless the hello is a copy or is old.
    pub(crate) fn hear(&mut self, hello: &Hello, receiver: Receiver) -> HelloEffect {
        if let Err(effect) = self.replays.accept(hello, receiver) {
            return effect;
        }

        self.state_version = hello.state_version;
        self.mac = hello.mac;
        self.addresses = hello.ipv4.map(IpAddr::from).into_iter().chain(hello.ipv6.map(IpAddr::from)).collect();

        let was_alive = self.is_alive();
        self.life = self.life.after(LifeEvent::NewHello(hello.state));
        match hello.state {
            State::Starting => {
                // This hello shows only that the node runs, as the answer to a probe does. So the claims of its last
                // speaker stay valid for `RESTART_GRACE_PERIOD`.
                self.liveness.note_running_node();
                self.incarnation = hello.incarnation;
                HelloEffect::SignOfLife
            }
            State::Leaving => {
                self.table = ReceivedTable::default();
                HelloEffect::NewState
            }
            State::Ready | State::Deaf => self.hear_running(hello, receiver, was_alive),
        }
    }

    fn hear_running(&mut self, hello: &Hello, receiver: Receiver, was_alive: bool) -> HelloEffect {
        let hears = hello.state == State::Ready;
        let has_restarted = self.incarnation != hello.incarnation;
        let has_other_state = has_restarted || !was_alive || self.hears != hears;
        let has_other_health = health_level(self.health) != health_level(hello.health) || self.link != hello.link;

        self.incarnation = hello.incarnation;
        self.hears = hears;
        self.health = hello.health;
        self.link = hello.link;
        let timing = Timing { interval: hello.interval, multiplier: hello.multiplier }.within_limits();
        debug_assert!(timing.tolerated_silence().as_secs() < 30, "one hello keeps its sender alive for too long");
        self.liveness.hear_hello(receiver.awake, timing, receiver.timing);
        if !hello.is_broadcast {
            self.liveness.hear_unicast();
        }

        // A watcher sends fast hellos by unicast. A speaker that does not hear this node sends none.
        let is_watcher = hello.observations_about(receiver.id).any(|observation| observation.kind.is_from_watcher());
        let since = self.only_broadcasts_since.unwrap_or(receiver.awake);
        self.only_broadcasts_since = (hello.is_broadcast && is_watcher).then_some(since);

        if has_restarted {
            self.table = ReceivedTable::default();
        }
        let has_other_claims = receiver.has_room && self.table.receive(&hello.part);
        if self.table.is_complete() {
            self.incomplete_since = None;
        } else {
            self.incomplete_since.get_or_insert(receiver.awake);
        }

        if has_other_claims || has_other_state {
            HelloEffect::NewState
        } else if has_other_health {
            HelloEffect::NewHealth
        } else {
            HelloEffect::SignOfLife
        }
    }

    /// Takes what a third speaker says about this one. Returns true if that is a suspicion which it has not refuted.
    pub(crate) fn hear_observation(&mut self, witness: MemberId, observation: Observation, awake: AwakeTime) -> bool {
        if observation.kind == ObservationKind::Heard {
            self.liveness.hear_sign_of_life(awake);
            self.liveness.withdraw_suspicion(witness);
        }

        // A triggered update refutes each suspicion that quotes an earlier hello.
        let is_suspected = observation.kind.is_suspicion() && observation.sequence >= self.state_version;
        if is_suspected {
            self.liveness.hear_suspicion(awake, witness);
            // The witness has already heard the quoted hello, so a replay of it must not end the suspicion.
            self.replays.old_up_to = self.replays.old_up_to.max(observation.sequence);
        }
        is_suspected
    }

    /// A host has sent a frame from an address, which may be that of the node.
    pub(crate) fn hear_host(&mut self, frame: HostFrame, awake: AwakeTime) {
        // In IPv4, only the answer to a probe without a source counts. Proxy ARP or a switch may have sent a reply.
        let may_be_proxied = frame.kind == FrameKind::Reply && frame.address.is_ipv4();
        if may_be_proxied || !self.addresses.contains(&frame.address) {
            return;
        }

        self.resolved_mac = Some(frame.mac);
        // Only late and dead nodes are probed. An earlier frame may be the last one before a death.
        if !self.is_on_time(awake) {
            self.liveness.note_running_node();
        }
    }

    /// See [`Liveness::start_watching`].
    pub(crate) fn start_watching(&mut self, awake: AwakeTime) {
        self.liveness.start_watching(awake);
    }

    pub(crate) fn stop_watching(&mut self) {
        self.liveness.stop_watching();
    }

    /// See [`Liveness::expect_hello_by`].
    pub(crate) fn expect_hello_by(&mut self, at: AwakeTime) {
        self.liveness.expect_hello_by(at);
    }

    /// See [`Liveness::probe`].
    pub(crate) fn probe(
        &mut self,
        awake: AwakeTime,
        others: OtherHosts<'_>,
        hearing: Hearing,
        prober: &mut Prober,
    ) -> bool {
        self.liveness.probe(awake, KernelTarget { mac: self.mac, addresses: &self.addresses, others }, hearing, prober)
    }

    /// Declares a suspected speaker dead if the witnesses sufficed at `read_until`. Later frames may still be unread.
    pub(crate) fn judge_suspicions(&mut self, awake: AwakeTime, read_until: AwakeTime, confidence: Confidence) {
        self.liveness.count_witnesses(awake);
        if self.liveness.is_dead(read_until, confidence) {
            self.life = self.life.after(LifeEvent::FoundDead);
        }
    }

    pub(crate) fn forget_claims(&mut self) {
        self.table = ReceivedTable::default();
    }
}

/// The questions in the table of [`Members`](crate::Members).
impl Member {
    /// True if the speaker has finished its start, and is neither dead nor has left.
    pub(crate) fn is_alive(&self) -> bool {
        self.life == Life::Running
    }

    /// True if the speaker is alive and not late. Only a speaker that this node watches can be late.
    pub(crate) fn is_on_time(&self, awake: AwakeTime) -> bool {
        self.is_alive() && !self.liveness.is_late(awake)
    }

    /// True if the speaker is alive and not deaf, so its claims are valid.
    pub(crate) fn is_ready(&self) -> bool {
        self.is_alive() && self.hears
    }

    /// True if the speaker answers for its claims now. A late one may have stopped (rule 6).
    pub(crate) fn is_answering(&self, awake: AwakeTime) -> bool {
        self.is_ready() && self.is_on_time(awake)
    }
}

/// What its hellos have said.
impl Member {
    pub(crate) fn id(&self) -> MemberId {
        self.id
    }

    pub(crate) fn node(&self) -> &NodeName {
        &self.node
    }

    pub(crate) fn mac(&self) -> MacAddr {
        self.mac
    }

    /// The MAC address that has answered for the node's own address, or else that of its hellos.
    pub(crate) fn answering_mac(&self) -> MacAddr {
        self.resolved_mac.unwrap_or(self.mac)
    }

    /// True if the hellos of the node have this MAC address, or if it has answered for the node's own address.
    pub(crate) fn has_mac(&self, mac: MacAddr) -> bool {
        self.mac == mac || self.resolved_mac == Some(mac)
    }

    /// The addresses of the node on this LAN.
    pub(crate) fn addresses(&self) -> &[IpAddr] {
        &self.addresses
    }

    pub(crate) fn link(&self) -> LinkQuality {
        self.link
    }

    /// True if the speaker has said that it exits.
    pub(crate) fn has_left(&self) -> bool {
        self.life == Life::Left
    }

    pub(crate) fn incarnation(&self) -> u64 {
        self.incarnation
    }

    /// The sequence number of its last hello.
    pub(crate) fn sequence(&self) -> u64 {
        self.replays.sequence
    }

    /// The sequence number of its last triggered update.
    pub(crate) fn state_version(&self) -> u64 {
        self.state_version
    }

    /// False if all its hellos so far seemed old.
    pub(crate) fn was_ever_heard(&self) -> bool {
        self.replays.sequence > 0
    }

    pub(crate) fn liveness(&self) -> &Liveness {
        &self.liveness
    }

    /// All its claims, also those that do not count.
    pub(crate) fn claims(&self) -> &BTreeMap<IpAddr, Claim> {
        self.table.claims()
    }

    /// The number of claims that this node keeps in memory for it.
    pub(crate) fn stored_claims(&self) -> usize {
        self.table.len()
    }

    /// What this node says about the speaker in a hello.
    pub(crate) fn observation(&self, kind: ObservationKind) -> Observation {
        let sequence = if kind == ObservationKind::Changed { self.state_version } else { self.replays.sequence };
        Observation { kind, member: self.id, mac: self.mac, sequence }
    }

    /// True if the observation of a third speaker quotes a hello that this node has missed, and that matters: the
    /// speaker is alive after all, or its state has changed.
    pub(crate) fn has_missed_hello(&self, observation: Observation) -> bool {
        if !self.is_alive() {
            return observation.sequence > self.replays.old_up_to;
        }
        observation.kind == ObservationKind::Changed && observation.sequence > self.replays.sequence
    }

    /// The health now. The last hello can be seconds old.
    pub(crate) fn health(&self, awake: AwakeTime) -> Health {
        if !self.health.is_stale() {
            return self.health;
        }
        Health { stale_for: self.health.stale_for + self.time_since_hello(awake), ..self.health }
    }

    pub(crate) fn has_hello_since(&self, at: AwakeTime) -> bool {
        self.liveness.last_hello_at() >= at
    }

    pub(crate) fn time_since_hello(&self, awake: AwakeTime) -> Duration {
        awake.since(self.liveness.last_hello_at())
    }

    /// True if its hellos have arrived without a pause for this long.
    pub(crate) fn is_on_time_for(&self, length: Duration, awake: AwakeTime) -> bool {
        self.is_on_time(awake) && self.liveness.was_on_time_for(length, awake)
    }

    /// True if its broadcasts arrive, and its fast hellos do not.
    pub(crate) fn lacks_unicast(&self) -> bool {
        let last_hello_at = self.liveness.last_hello_at();
        self.is_alive() && self.only_broadcasts_since.is_some_and(|since| last_hello_at >= since + OVERDUE_AFTER)
    }

    /// True if this node waits for parts of its table of claims.
    ///
    /// A table that changes all the time is never complete. Then the old and the new claims count after some time.
    pub(crate) fn awaits_parts(&self, awake: AwakeTime) -> bool {
        let limit = if self.table.was_complete() { PARTS_TIMEOUT } else { FIRST_PARTS_TIMEOUT };
        self.is_ready() && self.incomplete_since.is_some_and(|since| awake < since + limit)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::hello::Part;

    /// The sequence numbers of the receiver are its milliseconds.
    fn at(millis: u64) -> Receiver {
        let awake = AwakeTime::from_millis(millis);
        Receiver { id: MemberId::default(), sequence: millis, timing: Timing::default(), awake, has_room: true }
    }

    #[test]
    fn a_hello_with_a_low_sequence_number_must_quote_the_receiver() {
        struct Step {
            name: &'static str,
            millis: u64,
            sequence: u64,
            quoted: u64,
            effect: HelloEffect,
        }
        let mut member = Member::new(&Hello::example(), 100);
        let steps = [
            Step {
                name: "from before the start of the receiver",
                millis: 110,
                sequence: 90,
                quoted: 0,
                effect: HelloEffect::Old,
            },
            Step {
                name: "the same within a second",
                millis: 120,
                sequence: 91,
                quoted: 0,
                effect: HelloEffect::Ignored,
            },
            Step { name: "from after the start", millis: 200, sequence: 150, quoted: 0, effect: HelloEffect::NewState },
            Step { name: "a copy", millis: 2000, sequence: 150, quoted: 0, effect: HelloEffect::Ignored },
            Step {
                name: "a replay after a long silence",
                millis: 90_000,
                sequence: 149,
                quoted: 200,
                effect: HelloEffect::Old,
            },
            Step {
                name: "a quote that the receiver has not sent",
                millis: 92_000,
                sequence: 149,
                quoted: 99_000,
                effect: HelloEffect::Old,
            },
            Step {
                name: "the sender's clock was set back",
                millis: 92_010,
                sequence: 5,
                quoted: 92_000,
                effect: HelloEffect::SignOfLife,
            },
            Step { name: "its next hello", millis: 92_100, sequence: 6, quoted: 0, effect: HelloEffect::SignOfLife },
        ];

        for Step { name, millis, sequence, quoted, effect } in steps {
            let quote = Observation {
                kind: ObservationKind::Addressed,
                member: MemberId::default(),
                mac: member.mac,
                sequence: quoted,
            };
            let hello = Hello { sequence, observations: vec![quote], ..Hello::example() };

            assert_eq!(member.hear(&hello, at(millis)), effect, "{name}");
        }
    }

    #[test]
    fn each_event_leads_to_the_documented_state() {
        use Life::{Dead, Left, NeverRan, Running};
        let before = [NeverRan, Running, Dead, Left];
        let rows = [
            (LifeEvent::NewHello(State::Starting), before),
            (LifeEvent::NewHello(State::Ready), [Running; 4]),
            (LifeEvent::NewHello(State::Deaf), [Running; 4]),
            (LifeEvent::NewHello(State::Leaving), [Left; 4]),
            (LifeEvent::FoundDead, [NeverRan, Dead, Dead, Left]),
        ];

        for (event, after) in rows {
            assert_eq!(before.map(|life| life.after(event)), after, "{event:?}");
        }
    }

    #[test]
    fn parts_that_never_come_prevent_failovers_for_a_limited_time() {
        let mut member = Member::new(&Hello::example(), 0);
        let ends = (1..100).find(|second| {
            let part = Part { count: 2, generation: *second, ..Part::default() };
            let receiver = at(u64::from(*second) * 1000);
            member.hear(&Hello { sequence: receiver.sequence, part, ..Hello::example() }, receiver);
            !member.awaits_parts(receiver.awake)
        });
        assert_eq!(ends, Some(61), "a minute after the first hello");
    }
}
