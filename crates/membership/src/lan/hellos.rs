//! How a [`Lan`] reads and sends hellos.

use ironlb_model::{LinkQuality, MacAddr, Timestamp};

use super::Lan;
use crate::failure_detector::member::HelloEffect;
use crate::io::Output;
use crate::requests::{Need, Unicast};
use crate::sender::{Content, Urgency};
use crate::wire::hello::{Hello, State};
use crate::wire::observation::{MAX_OBSERVATIONS, MemberId, Observation, ObservationKind};

impl Lan {
    /// Takes a hello. The caller has checked its HMAC.
    pub fn hear(&mut self, now: Timestamp, hello: &Hello) {
        self.hear_any(now);
        let id = hello.sender();
        let sender =
            Observation { kind: ObservationKind::Addressed, member: id, mac: hello.mac, sequence: hello.sequence };
        let was_late = self.members.is_late(id);
        let has_turned_bad = hello.link != LinkQuality::Good && self.members.is_watched_with_good_link(id);
        let (effect, notice) = self.members.hear(id, hello, self.sender.sequence());
        self.outputs.extend(notice.map(Output::Notice));

        match effect {
            HelloEffect::Ignored => {}
            HelloEffect::Old => self.requests.request(sender),
            HelloEffect::SignOfLife | HelloEffect::NewHealth | HelloEffect::NewState => {
                let mut own_observations = hello.observations_about(self.members.own_id());
                if was_late
                    || own_observations
                        .any(|observation| matches!(observation.kind, ObservationKind::Late | ObservationKind::Missing))
                {
                    self.own_link.note_late_hellos(id, self.members.awake());
                }
                if has_turned_bad {
                    self.own_link.note_bad_link(self.members.awake());
                }
                self.owners.record_epochs(&hello.part);
                // The claims of a late speaker have ended no offer of this node.
                self.needs_comparison |= effect != HelloEffect::SignOfLife || was_late;
                self.read_observations(id, hello);
                self.follow_up(sender, hello);
            }
        }
    }

    /// Asks all speakers for their claims, because this node may have missed a triggered update.
    pub fn request_claims(&mut self) {
        self.sender.hurry(Urgency::Request);
        self.hears_all_at = self.now + self.members.timing().listen_time();
        for speaker in self.members.expect_replies() {
            self.requests.await_hello(speaker, Need::UnknownClaims, self.members.awake());
        }
    }

    fn read_observations(&mut self, sender: MemberId, hello: &Hello) {
        // The observations of a deaf speaker are out of date.
        if hello.state == State::Deaf {
            return;
        }
        let own = self.members.own_id();
        for observation in &hello.observations {
            if observation.member == own {
                self.read_own_observation(*observation);
            } else if observation.member.node != own.node {
                self.read_third_party_observation(sender, *observation);
            }
        }
    }

    fn read_own_observation(&mut self, observation: Observation) {
        // The observation quotes a forged hello.
        if observation.sequence > self.sender.sequence() {
            return;
        }
        self.members.hear_own_observation(observation);

        let must_refute = observation.kind.is_suspicion() && !self.sender.has_updated_since(observation.sequence);
        if must_refute && self.state() != State::Starting {
            self.sender.hurry(Urgency::TriggeredUpdate);
        }
        if observation.kind == ObservationKind::Returned && !self.sender.has_requested_since(observation.sequence) {
            self.request_claims();
        }
    }

    fn read_third_party_observation(&mut self, sender: MemberId, observation: Observation) {
        self.members.hear_observation(sender, observation);
        if self.members.has_missed(observation) {
            self.requests.await_hello(observation, Need::UnknownClaims, self.members.awake());
        }

        // No review finds a speaker dead that this node has never heard.
        if observation.kind == ObservationKind::Dead && self.members.get(observation.member).is_none() {
            self.requests.stop_awaiting(observation.member);
        }
    }

    /// Plans the next hellos to the sender of a new hello.
    fn follow_up(&mut self, sender: Observation, hello: &Hello) {
        if hello.is_request {
            self.requests.reply(sender, self.owners.part_count());
        }

        self.requests.stop_awaiting(sender.member);
        let awake = self.members.awake();
        let is_incomplete = self.members.get(sender.member).is_some_and(|member| member.awaits_parts(awake));
        if is_incomplete {
            self.requests.await_hello(sender, Need::NextHello, awake);
        }
    }

    /// Asks each speaker with a worse claim for its next hello, which shows whether it has yielded (rule 5).
    pub(super) fn await_rivals(&mut self) {
        let rivals = self.owners.rivals().into_iter().flat_map(|node| self.members.interfaces_of(node));
        for rival in rivals.filter(|rival| rival.is_ready()) {
            let speaker = rival.observation(ObservationKind::Addressed);
            self.requests.await_hello(speaker, Need::NextHello, self.members.awake());
        }
    }

    /// Sends the hellos that are due.
    pub(super) fn send_hellos(&mut self) {
        let state = self.state();
        let quality = self.link_quality();
        self.sender.trigger_update_if_changed(self.now, state, self.owners.generation(), &self.link, quality);
        if self.now >= self.hello_due() {
            self.send_regular_hello(state);
        }

        let awake = self.members.awake();
        self.requests.repeat(awake);
        while let Some(Unicast { to, is_request, part, .. }) = self.requests.take_unicast(awake) {
            let observations = std::iter::once(to).chain(self.members.observations()).take(MAX_OBSERVATIONS).collect();
            let content =
                Content { state, is_request, is_broadcast: false, quality, part: self.owners.part(part), observations };
            let hello = self.sender.hello(self.now, &self.link, content);
            self.outputs.push_back(Output::Hello(hello, vec![to.mac]));
        }
    }

    fn send_regular_hello(&mut self, state: State) {
        let period = self.members.broadcast_period();
        let delivery = self.sender.take_due(self.now, state, self.owners.has_new_part(), period);
        let mut receivers = Vec::new();
        if delivery.to_all {
            receivers.push(MacAddr::BROADCAST);
        }
        if delivery.is_fast {
            receivers.extend(self.members.fast_receivers());
        }
        // A single node has no receivers. It may answer all the same.
        if receivers.is_empty() {
            return;
        }

        let observations = self.members.observations().take(MAX_OBSERVATIONS).collect();
        let content = Content {
            state,
            is_request: delivery.is_request,
            is_broadcast: delivery.to_all,
            quality: self.link_quality(),
            part: self.owners.next_part(),
            observations,
        };
        let hello = self.sender.hello(self.now, &self.link, content);
        self.outputs.push_back(Output::Hello(hello, receivers));
    }

    pub(super) fn hello_due(&self) -> Timestamp {
        self.sender.due(self.owners.has_new_part())
    }

    fn state(&self) -> State {
        if self.is_leaving() {
            State::Leaving
        } else if !self.claimer.has_election() && !self.owners.has_ever_claimed() {
            // This state shows no claims. A speaker that has adopted claims must show which of them it still has.
            State::Starting
        } else if self.is_deaf() {
            State::Deaf
        } else {
            State::Ready
        }
    }
}
