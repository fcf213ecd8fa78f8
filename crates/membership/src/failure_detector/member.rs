//! Another speaker on the LAN: which of its hellos are new, and what they say.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Health, LinkQuality, MacAddr, NodeName};

use crate::claim_table::ReceivedTable;
use crate::failure_detector::liveness::Liveness;
use crate::prober::{KernelTarget, Prober};
use crate::timing::{AwakeTime, FIRST_PARTS_TIMEOUT, OVERDUE_AFTER, PARTS_TIMEOUT, Timing};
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

/// Another speaker on the LAN.
#[derive(Debug, Clone)]
pub(crate) struct Member {
    pub(crate) id: MemberId,
    pub(crate) node: NodeName,
    pub(crate) mac: MacAddr,
    pub(crate) addresses: Vec<IpAddr>,
    incarnation: u64,
    /// The sequence number of its last hello, or 0.
    pub(crate) sequence: u64,
    /// The sequence number of its last triggered update.
    pub(crate) state_version: u64,
    /// Hellos up to this sequence number are old. A suspicion can show a later hello than this node has received.
    pub(crate) old_up_to: u64,
    /// The sequence number of this node when the last hello arrived. A hello that quotes a higher one is newer.
    own_sequence: u64,
    next_challenge_at: AwakeTime,
    challenge_pause: Duration,
    health: Health,
    pub(crate) link: LinkQuality,
    hears: bool,
    /// Since when it says that it watches this node, and all its hellos are broadcasts.
    only_broadcasts_since: Option<AwakeTime>,
    pub(crate) table: ReceivedTable,
    /// Since when parts of a changed table are missing.
    incomplete_since: Option<AwakeTime>,
    pub(crate) liveness: Liveness,
    pub(crate) is_gone: bool,
    /// True if the speaker has said that it exits.
    pub(crate) has_left: bool,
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

impl Member {
    /// The sender of a hello, before that hello counts. `started` is the first sequence number of this node.
    pub(crate) fn new(hello: &Hello, started: u64) -> Self {
        Self {
            id: hello.sender(),
            node: hello.node.clone(),
            mac: hello.mac,
            addresses: Vec::new(),
            incarnation: hello.incarnation,
            sequence: 0,
            state_version: 0,
            old_up_to: started,
            own_sequence: started,
            next_challenge_at: AwakeTime::ZERO,
            challenge_pause: SHORTEST_CHALLENGE_PAUSE,
            health: Health::default(),
            link: LinkQuality::Good,
            hears: true,
            only_broadcasts_since: None,
            table: ReceivedTable::default(),
            incomplete_since: None,
            liveness: Liveness::default(),
            is_gone: true,
            has_left: false,
        }
    }

    pub(crate) fn hear(&mut self, hello: &Hello, receiver: Receiver) -> HelloEffect {
        // A watcher gets each broadcast twice.
        if hello.sequence == self.sequence {
            return HelloEffect::Ignored;
        }
        if !self.is_new(hello, receiver) {
            return self.hear_old(receiver.awake);
        }

        self.sequence = hello.sequence;
        self.old_up_to = hello.sequence;
        self.own_sequence = receiver.sequence;
        self.challenge_pause = SHORTEST_CHALLENGE_PAUSE;
        self.state_version = hello.state_version;
        self.mac = hello.mac;
        self.addresses = hello.ipv4.map(IpAddr::from).into_iter().chain(hello.ipv6.map(IpAddr::from)).collect();

        match hello.state {
            State::Starting => {
                // The node is alive, so the claims of its last speaker count for `RESTART_GRACE_PERIOD`.
                self.liveness.has_kernel = true;
                self.incarnation = hello.incarnation;
                HelloEffect::SignOfLife
            }
            State::Leaving => {
                self.is_gone = true;
                self.has_left = true;
                self.table = ReceivedTable::default();
                HelloEffect::NewState
            }
            State::Ready | State::Deaf => self.hear_running(hello, receiver),
        }
    }

    fn is_new(&self, hello: &Hello, receiver: Receiver) -> bool {
        let mut quoted = hello.observations_about(receiver.id).map(|observation| observation.sequence);
        hello.sequence > self.old_up_to || quoted.any(|own| self.own_sequence < own && own <= receiver.sequence)
    }

    /// Handles a hello whose sequence number is too low: a replay, or a sender whose clock is behind.
    ///
    /// Returns [`HelloEffect::Old`] if the caller should challenge the sender with a request. A living sender quotes the
    /// request, so its reply counts as new. Returns [`HelloEffect::Ignored`] in the pause between two challenges.
    fn hear_old(&mut self, awake: AwakeTime) -> HelloEffect {
        if awake < self.next_challenge_at {
            return HelloEffect::Ignored;
        }
        self.next_challenge_at = awake + self.challenge_pause;
        self.challenge_pause = LONGEST_CHALLENGE_PAUSE.min(self.challenge_pause * 2);
        HelloEffect::Old
    }

    fn hear_running(&mut self, hello: &Hello, receiver: Receiver) -> HelloEffect {
        let hears = hello.state == State::Ready;
        let has_restarted = self.incarnation != hello.incarnation;
        let has_other_state = has_restarted || self.is_gone || self.hears != hears;
        let has_other_health = health_level(self.health) != health_level(hello.health) || self.link != hello.link;

        self.incarnation = hello.incarnation;
        self.is_gone = false;
        self.has_left = false;
        self.hears = hears;
        self.health = hello.health;
        self.link = hello.link;
        let timing = Timing { interval: hello.interval, multiplier: hello.multiplier }.within_limits();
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

    /// See [`Liveness::probe`].
    pub(crate) fn probe(&mut self, awake: AwakeTime, gateways: &BTreeSet<IpAddr>, prober: &mut Prober) -> bool {
        self.liveness.probe(awake, KernelTarget { mac: self.mac, addresses: &self.addresses, gateways }, prober)
    }

    pub(crate) fn observation(&self, kind: ObservationKind) -> Observation {
        let sequence = if kind == ObservationKind::Changed { self.state_version } else { self.sequence };
        Observation { kind, member: self.id, mac: self.mac, sequence }
    }

    /// The health now. The last hello can be seconds old.
    pub(crate) fn health(&self, awake: AwakeTime) -> Health {
        if !self.health.is_stale() {
            return self.health;
        }
        Health { stale_for: self.health.stale_for + self.time_since_hello(awake), ..self.health }
    }

    /// The time since its last hello.
    pub(crate) fn time_since_hello(&self, awake: AwakeTime) -> Duration {
        awake.since(self.liveness.hello_at)
    }

    /// True if an expected hello is missing.
    pub(crate) fn is_silent(&self, awake: AwakeTime) -> bool {
        self.is_gone || self.liveness.is_late(awake)
    }

    /// True if its hellos have arrived without a pause for this long.
    pub(crate) fn is_on_time_for(&self, time: Duration, awake: AwakeTime) -> bool {
        !self.is_silent(awake) && awake >= self.liveness.resumed_at + time
    }

    /// True if its broadcasts arrive, and its fast hellos do not.
    pub(crate) fn lacks_unicast(&self) -> bool {
        !self.is_gone && self.only_broadcasts_since.is_some_and(|since| self.liveness.hello_at >= since + OVERDUE_AFTER)
    }

    /// True if the node can own vips.
    pub(crate) fn is_ready(&self) -> bool {
        !self.is_gone && self.hears
    }

    /// True if this node waits for parts of its table.
    ///
    /// A table that changes all the time is never complete. Then the old and the new claims count after some time.
    pub(crate) fn is_incomplete(&self, awake: AwakeTime) -> bool {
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
    fn parts_that_never_come_prevent_failovers_for_a_limited_time() {
        let mut member = Member::new(&Hello::example(), 0);
        let ends = (1..100).find(|second| {
            let part = Part { count: 2, generation: *second, ..Part::default() };
            let receiver = at(u64::from(*second) * 1000);
            member.hear(&Hello { sequence: receiver.sequence, part, ..Hello::example() }, receiver);
            !member.is_incomplete(receiver.awake)
        });
        assert_eq!(ends, Some(61), "a minute after the first hello");
    }
}
