//! The protocol between the speakers on one LAN: passes each input to the parts, and collects what they do.

mod hellos;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{FrameKind, HostFrame, LinkQuality, MacAddr, NodeName, Timestamp, compare_preference};

use crate::failure_detector::members::{Deafness, Members};
use crate::failure_detector::own_link::OwnLink;
use crate::io::{Config, Election, Expected, Link, Output};
use crate::notice::Notice;
use crate::ownership::answer_check::{AnswerCheck, SHORTEST_CHECK_DELAY};
use crate::ownership::claimer::Claimer;
use crate::ownership::other_claims;
use crate::ownership::owners::Owners;
use crate::prober::{NO_HOST, Prober};
use crate::requests::Requests;
use crate::sender::Sender;
use crate::timing::{LEAVE_TIMEOUT, LONGEST_CALL_DELAY, TICK_INTERVAL};
use crate::wire::claims::Epoch;
use crate::wire::hello::State;
use crate::wire::observation::MemberId;

/// One interface of a node, and the LAN behind it.
///
/// Call any method when something happens, and [`Lan::handle_timeout`] at the time that [`Lan::poll_timeout`] returns.
/// After each call, do what [`Lan::poll_output`] returns until it returns `None`. `now` never goes back.
///
/// [`Lan::hear`] and [`Lan::hear_host`] only store what a frame says, and make the timeout due. So pass the waiting
/// frames first: [`Lan::handle_timeout`] then acts once for all of them.
#[derive(Debug, Clone)]
pub struct Lan {
    now: Timestamp,
    link: Link,
    members: Members,
    owners: Owners,
    claimer: Claimer,
    answer_check: AnswerCheck,
    own_link: OwnLink,
    sender: Sender,
    requests: Requests,
    prober: Prober,
    /// The time from `now` to the next planned call.
    time_to_next_call: Duration,
    /// This node does not answer and does not claim before this time.
    listens_until: Timestamp,
    /// When hellos begin to arrive, one speaker is heard before the others. So this node claims nothing before this
    /// time.
    hears_all_at: Timestamp,
    /// True from a frame or a short pause until the next [`Lan::handle_timeout`]. No step runs meanwhile, because a
    /// waiting frame may show that a silent node is alive, or that a vip has an owner.
    has_backlog: bool,
    /// True if a hello has changed a member since the last comparison of the claims.
    needs_comparison: bool,
    /// Set by [`Lan::leave`]. At this time, this node withdraws the vips that it still owns.
    leaves_at: Option<Timestamp>,
    is_needed: bool,
    outputs: VecDeque<Output>,
}

/// Inputs.
impl Lan {
    /// An interface that is down.
    #[must_use]
    pub fn new(config: Config, now: Timestamp) -> Self {
        let sender = Sender::new(config.clone(), now);
        Self {
            now,
            link: Link::default(),
            members: Members::new(config.timing, sender.sequence()),
            owners: Owners::new(config.node),
            claimer: Claimer::default(),
            answer_check: AnswerCheck::default(),
            own_link: OwnLink::default(),
            sender,
            requests: Requests::default(),
            prober: Prober::default(),
            time_to_next_call: Duration::ZERO,
            listens_until: now,
            hears_all_at: now,
            has_backlog: false,
            needs_comparison: false,
            leaves_at: None,
            is_needed: true,
            outputs: VecDeque::new(),
        }
    }

    /// Takes the state of the interface.
    pub fn set_link(&mut self, now: Timestamp, link: Link) {
        self.advance_time(now);
        let comes_up = link.is_up && !self.link.is_up;
        let has_changed = link.is_up != self.link.is_up;
        self.members.set_own_id(MemberId::new(self.owners.node(), link.index));
        self.link = link;

        if has_changed {
            // The answer check needs a link.
            self.choose_tested_vips();
        }
        if comes_up {
            // This node has missed all hellos meanwhile. So its view of the claims is old, and the silence of the other
            // speakers proves nothing.
            self.request_claims();
            self.restart_silence();
            // If the link was down for longer than a hello allows answers, other nodes may have taken the vips.
            if let Some(silent) = self.sender.take_expired(self.now) {
                self.listen_again(Notice::Late { silent });
            }
        }
        self.run_due_steps();
    }

    /// Takes the result of the election.
    ///
    /// A vip keeps its epoch while `exists` is true, even if no node can announce it. Otherwise a node that comes back
    /// with an old claim could win over the new owner.
    pub fn elect(&mut self, now: Timestamp, election: Election, exists: impl Fn(IpAddr) -> bool) {
        let Election { candidacies, new, in_conflict, unrequested, is_needed, lans } = election;
        self.advance_time(now);
        self.is_needed = is_needed;
        self.prober.set_lan_count(lans);

        self.owners.follow_election(&candidacies, self.leaves_at.is_some(), &mut self.outputs);
        self.owners.end_offers(&self.members, &mut self.outputs);
        self.owners.forget_epochs(exists);

        let ended_conflicts = self
            .claimer
            .end_conflicts(&mut self.prober, |vip| !in_conflict.contains(vip) && !unrequested.contains(vip));
        if !ended_conflicts.is_empty() {
            // The Eip may have another interface now, where the vip is free.
            self.outputs.push_back(Output::Changed);
        }

        self.claimer.elect(candidacies, new, unrequested, &self.owners);
        self.claimer.find_free(&self.owners, &mut self.prober);
        self.run_due_steps();
    }

    /// Notes which other speakers should be on this LAN, as their Speaker objects say.
    pub fn expect(&mut self, others: Vec<Expected>) {
        self.members.expect(others);
    }

    /// Forgets the speakers for which `is_kept` is false.
    pub fn retain(&mut self, is_kept: impl Fn(&NodeName) -> bool) {
        let has_changed = self.members.retain(|member| is_kept(member.node()));
        if has_changed {
            self.compare_claims();
        }
    }

    /// Goes on with the claims of a speaker that ran before on this node. If it did not hand over in this moment, this
    /// node listens first.
    pub fn adopt(&mut self, now: Timestamp, claims: &BTreeMap<IpAddr, Epoch>, is_handed_over: bool) {
        self.advance_time(now);
        if !is_handed_over {
            self.listens_until = now + self.members.timing().listen_time();
        }

        self.owners.adopt(claims, &mut self.outputs);
        self.compare_claims();
        self.run_due_steps();
    }

    /// Another host has sent ARP or NDP. `node` is the node whose report has the MAC address in the frame.
    pub fn hear_host(&mut self, now: Timestamp, frame: HostFrame, node: Option<&NodeName>) {
        self.hear_any(now);
        self.members.hear_host(frame);
        self.own_link.hear(frame);
        if frame.kind == FrameKind::Reply && self.prober.hear_reply(frame, node) {
            return;
        }

        let is_node = node.is_some() || self.members.tested().is_some_and(|owner| owner.has_mac(frame.mac));
        let shows_use_of_address = match frame.kind {
            FrameKind::Request | FrameKind::Advertisement => true,
            // A router with proxy ARP can send such a reply and still pass the test with `NO_HOST`, so only the reply
            // of a node counts. A node with proxy ARP also replies to the announcements for `NO_HOST`. That must not
            // mark it as a proxy, because it answers no probe without a source.
            FrameKind::Reply => is_node && !NO_HOST.contains(&frame.address),
        };
        if shows_use_of_address {
            self.prober.hear(frame.address, frame.mac, node);
        }
    }

    /// Notes whether the caller had to leave frames in its sockets. While it does, each death is found 2 s later.
    pub fn set_unread_frames(&mut self, has_unread_frames: bool) {
        self.members.set_unread_frames(has_unread_frames);
    }

    /// Another node announces a vip of this node.
    ///
    /// The claims in their hellos decide which node keeps the vip. Without hellos, a hash decides. A node that hears no
    /// host cannot yield, so this node corrects the hosts that have heard it.
    pub fn hear_claim(&mut self, now: Timestamp, vip: IpAddr, node: &NodeName) {
        self.advance_time(now);
        if self.owners.is_own(vip) {
            let is_unheard = self.members.cannot_rely_on_hellos() && !self.members.is_on_time(node);
            if is_unheard && compare_preference(vip, node, self.owners.node()).is_gt() {
                self.owners.yield_to(node.clone(), vip, self.members.awake(), &mut self.outputs);
                self.claimer.start_polling(vip, None, self.members.awake());
                self.claimer.find_free(&self.owners, &mut self.prober);
            } else if is_unheard || (self.members.is_deaf_node(node) && !self.is_deaf()) {
                self.outputs.push_back(Output::Announce([vip].into()));
            }
        }
        self.run_due_steps();
    }

    /// The last hello was not sent, so it does not allow this node to answer.
    pub fn on_send_failure(&mut self) {
        self.sender.on_send_failure();
    }

    /// Offers all vips. When other nodes have claimed them, or after 2 s, a hello says that this speaker leaves.
    pub fn leave(&mut self, now: Timestamp) {
        self.advance_time(now);
        self.leaves_at = Some(now + LEAVE_TIMEOUT);
        self.owners.offer_all(&mut self.outputs);
        self.run_due_steps();
    }

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        self.advance_time(now);
        self.has_backlog = false;
        if self.needs_comparison {
            self.compare_claims();
        }
        self.run_due_steps();
    }
}

/// Outputs and state.
impl Lan {
    /// The next thing to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When to call [`Lan::handle_timeout`].
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        if self.has_backlog {
            return Some(self.now);
        }
        if self.link.is_up {
            let next_step = (self.now + self.time_to_next_call).min(self.hello_due());
            return Some(next_step.max(self.now));
        }
        // Without a link, only the withdrawal of the remaining claims needs a call.
        if self.owners.has_claims() { self.leaves_at } else { None }
    }

    /// The other speakers.
    #[must_use]
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// The gateways of the last [`Lan::set_link`].
    #[must_use]
    pub fn gateways(&self) -> &BTreeSet<IpAddr> {
        &self.link.gateways
    }

    /// The owners of the vips.
    #[must_use]
    pub fn owners(&self) -> &Owners {
        &self.owners
    }

    /// From this time on this node answers for no vip. `None` if it may not answer now.
    #[must_use]
    pub fn valid_until(&self) -> Option<Timestamp> {
        if !self.link.is_up || self.now < self.listens_until {
            return None;
        }
        let until = self.sender.valid_until()?;
        debug_assert!(until < self.now + self.members.timing().silence_timeout(), "answers outlast a failover");
        Some(until)
    }

    /// The epoch of each claim of this node. None while it hears no host, because other nodes take its vips then.
    #[must_use]
    pub fn claims(&self) -> BTreeMap<IpAddr, Epoch> {
        if self.is_deaf() {
            return BTreeMap::new();
        }
        self.owners.own_epochs()
    }

    /// True if this node hears no host, although other speakers should be there.
    #[must_use]
    pub fn is_deaf(&self) -> bool {
        self.members.deafness().is_some()
    }

    /// True if the interface has a carrier, and this node is not deaf.
    #[must_use]
    pub fn receives(&self) -> bool {
        self.link.is_up && !self.is_deaf()
    }

    /// The other node that answers for the vip: it owns or offers the vip.
    #[must_use]
    pub fn other_responder(&self, vip: IpAddr) -> Option<&NodeName> {
        let offering = || other_claims::offers_of(&self.members, vip).next().map(|(_, node)| node);
        self.owners.other_owner(vip).or_else(offering)
    }

    /// The addresses that this node and the nodes that it has heard have on this LAN.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.members.addresses().chain(self.link.ipv4.map(IpAddr::from))
    }

    /// The new vips that a host outside the cluster uses, each with that host.
    pub fn used(&self) -> impl Iterator<Item = (IpAddr, MacAddr)> {
        self.claimer.conflicts()
    }

    /// The vips of other nodes for which the owner is not the only host that answers, and the hosts that answer.
    #[must_use]
    pub fn wrong_answers(&self) -> &BTreeMap<IpAddr, BTreeSet<MacAddr>> {
        self.answer_check.faults()
    }

    /// What the hellos of this node say about its link.
    #[must_use]
    pub fn link_quality(&self) -> LinkQuality {
        self.own_link.quality(&self.members)
    }

    /// The vips that should leave this node because a flood to another of its vips fills the link. The hellos report
    /// that link as doubtful and not as lossy, so that the flooded vip stays.
    pub fn crowded_out(&self) -> impl Iterator<Item = IpAddr> {
        let flooded = self.own_link.flooded_vips(&self.members);
        flooded.into_iter().flat_map(|flooded| self.owners.own().filter(|vip| !flooded.contains(vip)))
    }

    /// True if the link of this node keeps losing frames, even if the node does not hand over for that reason.
    #[must_use]
    pub fn is_link_lossy(&self) -> bool {
        self.own_link.is_lossy()
    }

    /// True if this speaker leaves the LAN and needs no further hello.
    ///
    /// It has no claim, and the link is down or the last hello said that it leaves.
    #[must_use]
    pub fn has_left(&self) -> bool {
        self.is_leaving() && (!self.link.is_up || self.sender.has_said_leaving())
    }
}

/// The steps around each input: `advance_time` before it, and `run_due_steps` after it unless it is a frame.
impl Lan {
    /// Advances both clocks, and notices a pause of this process. A call that is much later than planned adds only
    /// [`LONGEST_CALL_DELAY`] of its delay to the awake time (rule 2).
    fn advance_time(&mut self, now: Timestamp) {
        let ran = now.since(self.now).min(self.time_to_next_call + LONGEST_CALL_DELAY);
        let has_start_ended = self.members.advance_time(ran);
        if has_start_ended {
            self.outputs.push_back(Output::Changed);
        }

        self.now = self.now.max(now);
        self.prober.set_time(self.members.awake());
        if self.link.is_up
            && let Some(silent) = self.sender.take_expired(self.now)
        {
            self.resume_after_pause(silent);
        }
    }

    /// Rule 6 of `docs/design/membership.md`. `silent` is the time since the last hello of this speaker.
    fn resume_after_pause(&mut self, silent: Duration) {
        if silent >= self.members.timing().tolerated_silence() {
            self.listen_again(Notice::Late { silent });
            return;
        }

        // The other nodes still wait. A speaker that listened now might pause again before it ever answers.
        self.has_backlog = true;
        // The owner of the tested vip may have paused too, and its waiting hellos would hide that.
        AnswerCheck::cancel_probes(&mut self.prober);
        self.outputs.push_back(Output::Notice(Notice::Late { silent }));
    }

    fn run_due_steps(&mut self) {
        if self.has_backlog {
            return;
        }
        if self.leaves_at.is_some_and(|at| at <= self.now) {
            self.owners.withdraw_all(&mut self.outputs);
        }
        if self.link.is_up {
            self.test_own_link();
            self.review_members();
            self.owners.yield_after_wait(&self.members, &mut self.outputs);
            self.await_rivals();
            self.claim_free_vips();
            self.claimer.probe_conflicts(&mut self.prober, &mut self.outputs);
            self.run_answer_check();
        }

        loop {
            let probes = self.prober.take_probes();
            if probes.is_empty() {
                break;
            }
            self.outputs.push_back(Output::Probe(probes));
        }
        if self.link.is_up {
            self.send_hellos();
        }
        self.time_to_next_call = self.time_to_next_step();
    }

    /// At rest, only the next hello needs a call.
    fn time_to_next_step(&self) -> Duration {
        let awake = self.members.awake();
        let mut sleep = self.hello_due().since(self.now);
        for deadline in
            self.members.deadline().into_iter().chain(self.prober.deadline()).chain(self.own_link.deadline(awake))
        {
            sleep = sleep.min(deadline.since(awake));
        }

        let is_listening = self.members.is_starting() || self.now < self.listens_until;
        let is_waiting = !self.claimer.is_idle() || !self.requests.is_idle(awake) || self.owners.is_contested();
        if is_listening || is_waiting || self.leaves_at.is_some() { sleep.min(TICK_INTERVAL) } else { sleep }
    }

    fn test_own_link(&mut self) {
        let has_changed = self.own_link.run(&self.members, &self.link.gateways, &mut self.prober);
        if has_changed {
            self.outputs.push_back(Output::Changed);
        }
    }

    fn review_members(&mut self) {
        let is_link_proven = self.own_link.is_proven(self.members.awake());
        let review = self.members.review(&self.link.gateways, is_link_proven, &mut self.prober);
        self.sender.hurry(review.urgency);
        let has_changed = review.has_changed || !review.gone.is_empty();
        for (id, notice) in review.gone {
            self.requests.stop_awaiting(id);
            self.outputs.push_back(Output::Notice(notice));
        }
        if has_changed {
            self.compare_claims();
        }

        self.members.search_hosts(&self.link.gateways, !self.claimer.is_idle(), &mut self.prober);
    }

    /// The first step for each frame: it shows that this node hears a host, and is no longer deaf.
    fn hear_any(&mut self, now: Timestamp) {
        self.advance_time(now);
        // All other steps wait for `handle_timeout`, which is due at once.
        self.has_backlog = true;
        self.time_to_next_call = Duration::ZERO;

        let Some(ended_deafness) = self.members.hear_any() else { return };
        self.request_claims();
        if ended_deafness == Deafness::LostAllHosts {
            // The speakers that were alive may have taken the vips, so this node waits for their claims.
            self.listens_until = self.now + self.members.timing().silence_timeout();
        }
    }

    /// Stops the answers after a pause. Another node may have taken the vips, and its reply says so.
    fn listen_again(&mut self, notice: Notice) {
        self.listens_until = self.now + self.members.timing().listen_time();
        self.request_claims();
        self.restart_silence();
        self.outputs.push_back(Output::Notice(notice));
    }

    /// Counts the silence of the other speakers and of the whole LAN from now on.
    fn restart_silence(&mut self) {
        self.members.restart_silence();
        // A deaf node has old claims and cannot yield. If they became valid again, the new owners would yield instead.
        if self.sender.published_state() != Some(State::Deaf) {
            self.members.restart_silence_of_lan();
        }
    }

    /// Finds the owners and the free vips again, after a change of the members or of their claims.
    fn compare_claims(&mut self) {
        self.needs_comparison = false;
        self.owners.compare(&self.members, &mut self.outputs);
        // The owner has probed the vip before its claim.
        let claimed = self.claimer.end_conflicts(&mut self.prober, |vip| self.owners.other_owner(*vip).is_some());
        self.outputs.extend(claimed.into_iter().map(Output::NoLongerUsed));
        self.claimer.find_free(&self.owners, &mut self.prober);
        self.choose_tested_vips();
        self.outputs.push_back(Output::Changed);
    }

    /// Claims free vips, if this node knows the claims of all other speakers as far as it can.
    fn claim_free_vips(&mut self) {
        let lacks_hellos = self.members.cannot_rely_on_hellos();
        if lacks_hellos {
            self.hears_all_at = self.now + self.members.timing().listen_time();
        } else {
            self.claimer.stop_polling(&mut self.prober);
        }

        let has_listened = self.now >= self.listens_until && (lacks_hellos || self.now >= self.hears_all_at);
        let is_ready = self.leaves_at.is_none() && has_listened && !self.members.is_starting() && !self.is_deaf();
        if !is_ready || self.claimer.is_idle() {
            return;
        }

        if !other_claims::are_incomplete(&self.members) && !self.requests.delays_claims(self.members.awake()) {
            let (before, earlier_outputs) = (self.owners.generation(), self.outputs.len());
            self.claimer.claim(self.now, &self.members, &mut self.owners, &mut self.prober, &mut self.outputs);
            if self.owners.generation() != before && self.members.has_bad_link() {
                let gained = self.outputs.range(earlier_outputs..).filter_map(|output| match output {
                    Output::Notice(Notice::Gained { vip, .. }) => Some(*vip),
                    _ => None,
                });
                self.own_link.note_inherited_vips(gained, self.members.awake());
            }
        }
    }

    /// The answer check covers the vips of the previous speaker in the hash ring (rule 10).
    fn choose_tested_vips(&mut self) {
        let tested = if self.link.is_up { self.members.tested() } else { None };
        let vips = tested.map_or_default(|owner| self.owners.owned_by(owner.node()));
        self.answer_check.set_vips(vips, &mut self.prober);
    }

    /// Continues the answer check, or drops its running probes while a missing answer would prove nothing.
    fn run_answer_check(&mut self) {
        let awake = self.members.awake();
        // An owner that pauses during its test answers later, and the probes of a silent node or of the own link are
        // more urgent.
        let must_wait = self.prober.has_probed_kernels() || self.own_link.is_testing(awake);
        let owner =
            self.members.tested().filter(|owner| !must_wait && owner.is_on_time_for(SHORTEST_CHECK_DELAY, awake));
        let Some(owner) = owner else { return AnswerCheck::cancel_probes(&mut self.prober) };

        let has_changed = self.answer_check.run(owner, &mut self.prober);
        if has_changed {
            self.outputs.push_back(Output::Changed);
        }
    }

    fn is_leaving(&self) -> bool {
        (!self.is_needed || self.leaves_at.is_some()) && !self.owners.has_claims()
    }
}

#[cfg(test)]
mod tests;
