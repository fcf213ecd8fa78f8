//! How a [`Lan`] reads and sends hellos.

use ironlb_model::{LinkQuality, MacAddr, Timestamp};

use super::Lan;
use crate::failure_detector::member::HelloEffect;
use crate::io::Output;
use crate::requests::{Need, Unicast};
use crate::sender::{Content, Urgency};
use crate::wire::hello::{Hello, State};
use crate::wire::observation::{MAX_OBSERVATIONS, MemberId, Observation, ObservationKind};

/// The observation with which a request or a reply addresses the sender of this hello.
fn reply_address(member: MemberId, hello: &Hello) -> Observation {
    Observation { kind: ObservationKind::Addressed, member, mac: hello.mac, sequence: hello.sequence }
}

impl Lan {
    /// Takes a hello. The caller has checked its HMAC.
    pub fn hear(&mut self, now: Timestamp, hello: &Hello) {
        self.hear_any(now);
        let member = hello.sender();
        // The hello overwrites these three facts.
        let is_new = self.members.get(member).is_none_or(|known| known.incarnation() != hello.incarnation);
        let was_late = self.members.is_late(member);
        let had_good_link = self.members.is_watched_with_good_link(member);

        let own_sequence = self.sender.sequence();
        let (effect, notice) = self.members.hear(member, hello, own_sequence);
        self.outputs.extend(notice.map(Output::Notice));

        match effect {
            HelloEffect::Ignored => {}
            // Only a living speaker can reply to a request, so that tells a wrong clock from a replay.
            HelloEffect::Old => self.requests.request(reply_address(member, hello)),
            HelloEffect::SignOfLife | HelloEffect::NewHealth | HelloEffect::NewState => {
                if is_new && self.members.is_only_other(&hello.node) {
                    self.own_link.note_new_speaker(self.members.awake());
                }
                self.note_signs_of_loss(member, hello, was_late, had_good_link);
                self.owners.record_epochs(&hello.part);
                // The claim of a late speaker cannot end an offer of this node. That speaker is on time now, so even
                // unchanged claims need a comparison.
                self.needs_comparison |= effect != HelloEffect::SignOfLife || was_late;
                self.read_observations(member, hello);
                self.follow_up(member, hello);
                self.sender.hurry_if_nearly_due(self.now);
            }
        }
    }

    /// Late hellos in either direction, or a link that has just turned bad, can start a test of this node's link.
    fn note_signs_of_loss(&mut self, member: MemberId, hello: &Hello, was_late: bool, had_good_link: bool) {
        let mut kinds = hello.observations_about(self.members.own_id()).map(|observation| observation.kind);
        let misses_this_node = kinds.any(|kind| matches!(kind, ObservationKind::Late | ObservationKind::Missing));
        let is_only_other = self.members.is_only_other(&hello.node);
        if was_late || misses_this_node {
            self.sender.note_late_hellos(self.now);
            self.own_link.note_late_hellos(member, is_only_other, self.members.awake());
        }
        // The only other node may blame itself for the losses of this link.
        if (had_good_link || is_only_other) && hello.link != LinkQuality::Good {
            self.own_link.note_bad_link(self.members.awake());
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

    fn read_observations(&mut self, witness: MemberId, hello: &Hello) {
        // The observations of a deaf speaker are out of date.
        if hello.state == State::Deaf {
            return;
        }
        let own = self.members.own_id();
        for observation in &hello.observations {
            if observation.member == own {
                self.read_own_observation(*observation);
            } else if observation.member.node != own.node {
                self.read_third_party_observation(witness, *observation);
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

    /// Takes what `witness` says about a third speaker, and asks that speaker for a hello that this node has missed.
    fn read_third_party_observation(&mut self, witness: MemberId, observation: Observation) {
        self.members.hear_observation(witness, observation);
        if self.members.has_missed(observation) {
            self.requests.await_hello(observation, Need::UnknownClaims, self.members.awake());
        }

        // The wait for a hello delays claims, so it must end when the speaker dies. `review_members` ends it for a member.
        // For a speaker that this node has never heard, the word of the witness must do.
        let is_member = self.members.get(observation.member).is_some();
        if observation.kind == ObservationKind::Dead && !is_member {
            self.requests.stop_awaiting(observation.member);
        }
    }

    /// Plans the next hellos to the sender of a new hello.
    fn follow_up(&mut self, member: MemberId, hello: &Hello) {
        let address = reply_address(member, hello);
        if hello.is_request {
            self.requests.reply(address, self.owners.part_count());
        }

        self.requests.stop_awaiting(member);
        let awake = self.members.awake();
        let is_incomplete = self.members.get(member).is_some_and(|member| member.awaits_parts(awake));
        if is_incomplete {
            self.requests.await_hello(address, Need::NextHello, awake);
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
        } else if self.is_deaf() || self.members.hearing().gets_no_answer() {
            // A speaker that expects no other one keeps answering. The state only lets a new speaker replace it.
            State::Deaf
        } else {
            State::Ready
        }
    }
}
