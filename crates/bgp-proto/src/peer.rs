//! One configured router: its connections, its session and the routes that ironlb advertises to it.
//!
//! A peer has at most two connections. One of them becomes the session.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{IpFamily, Timestamp};

use crate::codec::iana::cease;
use crate::codec::{MessageKind, Notification};
use crate::fsm::{Context, Ended, Event, Fsm, Initiator};
use crate::jitter::Jitter;
use crate::received::Received;
use crate::rib_out::{RibOut, Sent};
use crate::timers::Timer;
use crate::{BfdState, BfdUse, Config, ConnectionId, Down, DownReason, Input, Notice, Output, State, Stop};

mod collision;
mod receive;
mod status;

pub use status::Counters;

/// One peer. The crate's documentation says how to call it.
#[derive(Debug, Clone)]
pub struct Peer {
    config: Config,
    jitter: Jitter,
    now: Timestamp,
    /// True after [`Input::Start`] until [`Input::Stop`].
    is_started: bool,
    /// True after the first [`Input::Desired`].
    has_desired: bool,
    /// True after a restart of this process, or an edit that ended the session like one, until the next session is up.
    /// Our OPEN then has the R bit.
    restarted: bool,
    /// True if the peer has rejected the [`shorter_offer`](crate::Timing::shorter_offer). `config` has none then.
    is_offer_rejected: bool,
    bfd: BfdState,
    /// `first` always exists. `second` exists only while there are two connections.
    first: Fsm,
    second: Option<Fsm>,
    /// The state in the last [`Output::State`].
    reported: State,
    rib_out: RibOut,
    received: Received,
    counters: Counters,
    /// Failures in a row. Each one doubles the time in Idle.
    failures: u32,
    last_connection: u64,
    last_down: Option<Down>,
    outputs: VecDeque<Output>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Slot {
    First,
    Second,
}

impl Slot {
    const BOTH: [Self; 2] = [Self::First, Self::Second];

    const fn other(self) -> Self {
        match self {
            Self::First => Self::Second,
            Self::Second => Self::First,
        }
    }
}

impl Peer {
    /// Returns a peer that is not started. Each peer of a process needs another `seed`, so that their timers do not
    /// expire together. `restarted` is true if the peer may still have routes from an earlier run of this process.
    #[must_use]
    pub fn new(config: Config, seed: u64, restarted: bool) -> Self {
        Self {
            config,
            jitter: Jitter::new(seed),
            now: Timestamp::ZERO,
            is_started: false,
            has_desired: false,
            restarted,
            is_offer_rejected: false,
            bfd: BfdState::default(),
            first: Fsm::default(),
            second: None,
            reported: State::Idle,
            rib_out: RibOut::new(),
            received: Received::default(),
            counters: Counters::default(),
            failures: 0,
            last_connection: 0,
            last_down: None,
            outputs: VecDeque::new(),
        }
    }

    /// Handles one input. Call [`Peer::poll_output`] afterwards.
    pub fn handle_input(&mut self, now: Timestamp, input: Input) {
        self.now = self.now.max(now);
        match input {
            Input::Start => {
                self.is_started = true;
                self.start_if_ready();
            }
            Input::Stop(stop) => {
                self.is_started = false;
                self.end_all(&Event::Stop(stop));
            }
            Input::Reconnect => self.reconnect(self.config.clone()),
            Input::Desired(routes) => {
                self.rib_out.set_desired(routes);
                if !self.has_desired {
                    self.has_desired = true;
                    self.start_if_ready();
                }
            }
            Input::Configure(config) => self.configure(*config),
            Input::Connected(id) => self.on_connection(id, Event::ConnectionUp(id, Initiator::Us)),
            Input::Accepted(id) => self.accept(id),
            Input::Received(id, bytes) => self.receive(id, &bytes),
            Input::Sent(id) => {
                if let Some(slot) = self.slot_of(id) {
                    self.with_fsm(slot, |fsm, context| fsm.restart_send_hold(context));
                }
            }
            Input::Closed(id) => self.on_connection(id, Event::ConnectionFailed),
            Input::Bfd(state) => self.on_bfd_state(state),
            Input::LinkDown(id) if !self.config.is_internal() => {
                self.on_connection(id, Event::End(DownReason::LinkDown, None));
            }
            // The packets of an internal session may take another route.
            Input::LinkDown(_) => {}
        }
    }

    /// Handles all expired timers. An early call does no harm.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
        for slot in Slot::BOTH {
            // At most one event for each timer: a timer with an interval of zero would never end this loop.
            for _ in Timer::ALL {
                let now = self.now;
                let Some(timer) = self.fsm_mut(slot).and_then(|fsm| fsm.timers.take_expired(now)) else { break };
                self.step(slot, Event::Timer(timer));
            }
        }
    }

    /// The next output. Call this function until it returns `None`.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// The next message with routes, and the connection for it. Call this function only while the socket can take more
    /// bytes.
    ///
    /// Routes that are not fetched can still change. So a peer that does not read costs no memory.
    pub fn poll_update(&mut self, now: Timestamp) -> Option<(ConnectionId, Vec<u8>)> {
        self.now = self.now.max(now);
        let slot = self.established_slot()?;
        let connection = self.fsm(slot)?.link.as_ref()?.id;
        let (bytes, sent) = self.rib_out.next_message()?;

        let kind = match sent {
            Sent::Mark(_) => MessageKind::RouteRefresh,
            Sent::Announced(_) | Sent::Withdrawn(_) | Sent::EndOfRib(_) => MessageKind::Update,
        };
        Counters::add(&mut self.counters.sent, kind);
        if let Sent::EndOfRib(family) = sent {
            self.push_notice(Notice::EndOfRibSent(family));
        }
        self.with_fsm(slot, |fsm, context| fsm.restart_keepalive(context));
        Some((connection, bytes))
    }

    /// The time at which [`Peer::handle_timeout`] must be called.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        self.fsms().filter_map(|fsm| fsm.timers.next()).min()
    }

    /// Returns a new number for a connection that the peer opened. [`Input::Accepted`] needs it.
    pub fn next_connection(&mut self) -> ConnectionId {
        self.last_connection += 1;
        ConnectionId(self.last_connection)
    }

    fn start_if_ready(&mut self) {
        if self.is_started && self.has_desired && self.first.state == State::Idle {
            self.step(Slot::First, Event::Start);
        }
    }

    fn end_all(&mut self, event: &Event) {
        // `second` ends before `first`. Otherwise it would replace `first`.
        for slot in [Slot::Second, Slot::First] {
            if self.fsm(slot).is_some() {
                self.step(slot, event.clone());
            }
        }
    }

    fn configure(&mut self, mut config: Config) {
        // Another edit must not repeat a rejected offer, because that would end the session. Another hold time ends
        // this state.
        if self.is_offer_rejected {
            self.is_offer_rejected = config.timing.shorter_offer.take().is_some();
        }
        if self.config.needs_reset(&config) {
            self.reconnect(config);
            return;
        }

        let is_active_now = self.config.passive && !config.passive;
        self.config = config;
        self.rib_out.set_own(self.config.own);
        if is_active_now && self.first.is_waiting_for_connection() {
            // The timer of a passive peer does not run, so nothing else would start the first attempt.
            self.step(Slot::First, Event::Timer(Timer::ConnectRetry));
        }
        self.send_pending_opens();
    }

    /// Ends all connections, and connects again with `config`.
    fn reconnect(&mut self, config: Config) {
        // Without a session, the peer may still keep the routes of the last one.
        let peer_can_keep = self.negotiated().is_none_or(|session| session.graceful_restart.is_some());
        let keeps_routes = peer_can_keep && self.config.keeps_routes(&config);
        self.restarted |= keeps_routes && self.negotiated().is_some();

        // RFC 4724 §4: a NOTIFICATION ends the routes, and a connection that only closes starts a graceful restart.
        let notification = (!keeps_routes).then(|| Notification::cease(cease::OTHER_CONFIGURATION_CHANGE));
        self.end_all(&Event::End(DownReason::Reconfigured, notification));
        self.config = config;
        self.failures = 0;
        self.start_if_ready();
    }

    fn on_bfd_state(&mut self, state: BfdState) {
        self.bfd = state;
        if self.config.bfd == BfdUse::Off {
            return;
        }

        match state {
            // RFC 9384: the NOTIFICATION is Cease with subcode BFD Down.
            BfdState::Down => {
                for slot in [Slot::Second, Slot::First] {
                    if self.link_of(slot).is_some() {
                        self.step(slot, Event::End(DownReason::BfdDown, Some(Notification::cease(cease::BFD_DOWN))));
                    }
                }
            }
            BfdState::Up => {
                // BFD ended the last session. The path works again, so the next attempt does not wait for the
                // IdleHoldTimer.
                if self.last_down.as_ref().is_some_and(|down| down.reason == DownReason::BfdDown) {
                    self.start_if_ready();
                }
                self.send_pending_opens();
            }
            BfdState::Unknown => {}
        }
    }

    /// Sends each OPEN that waited for BFD. Then handles the bytes that the peer sent meanwhile.
    fn send_pending_opens(&mut self) {
        for slot in Slot::BOTH {
            if self.fsm(slot).is_some_and(Fsm::is_open_pending)
                && let Some(id) = self.link_of(slot)
            {
                self.step(slot, Event::MayOpen);
                self.receive(id, &[]);
            }
        }
    }

    fn accept(&mut self, id: ConnectionId) {
        let event = Event::ConnectionUp(id, Initiator::Peer);
        if self.first.state == State::Idle {
            // "In this state, BGP FSM refuses all incoming BGP connections for this peer" (RFC 4271 §8.2.2).
            self.refuse_connection(id);
            return;
        }
        if self.first.is_waiting_for_connection() {
            self.step(Slot::First, event);
            return;
        }

        // There are only two slots, so a third connection must replace one of the others.
        if self.second.is_some() {
            let Some(abandoned) = self.abandoned_slot() else {
                self.refuse_connection(id);
                return;
            };
            self.step(abandoned, Event::CollisionDump);
        }

        //= https://www.rfc-editor.org/rfc/rfc4271#section-8.2.1
        //# For each incoming connection, a state machine MUST be instantiated.
        self.second = Some(Fsm { state: State::Active, ..Fsm::default() });
        self.step(Slot::Second, event);
    }

    /// The connection that a new one from the peer replaces. The peer opens only one connection at a time, so it no
    /// longer uses an older one that is not the session.
    fn abandoned_slot(&self) -> Option<Slot> {
        Slot::BOTH.into_iter().find(|slot| {
            self.fsm(*slot)
                .is_some_and(|fsm| fsm.state != State::Established && fsm.initiator() == Some(Initiator::Peer))
        })
    }

    fn refuse_connection(&mut self, id: ConnectionId) {
        self.outputs.push_back(Output::Close(id));
        self.push_notice(Notice::ConnectionRefused(id));
    }

    fn on_connection(&mut self, id: ConnectionId, event: Event) {
        if let Some(slot) = self.slot_of(id) {
            self.step(slot, event);
        }
    }

    /// Passes an event to one state machine, and handles the start or the end of a session that follows.
    fn step(&mut self, slot: Slot, event: Event) {
        let Some(before) = self.fsm(slot).map(|fsm| fsm.state) else { return };
        // The event may close the connection, and the report of its end needs the number.
        let connection = self.link_of(slot);
        let is_new_connection = matches!(event, Event::ConnectionUp(..));

        self.reset_failures_if_stable(slot);
        self.dispatch_event(slot, event);

        let Some(fsm) = self.fsm_mut(slot) else { return };
        let after = fsm.state;
        let ended = fsm.ended.take();
        if before == State::Established && after != State::Established {
            fsm.established_at = None;
            self.rib_out.stop();
        } else if before != State::Established && after == State::Established {
            self.start_session(slot);
        }

        if is_new_connection && !self.may_open() && self.fsm(slot).is_some_and(Fsm::is_open_pending) {
            self.push_notice(Notice::WaitingForBfd);
        }
        let has_other_connection = self.replace_closed(slot);
        self.report_state();

        if let Some(ended) = ended {
            if after == State::Idle {
                self.count_failure(&ended.reason);
            }
            let rejection = ended.reason.is_rejected_hold_time().then(|| ended.reason.clone());
            self.report_end(ended, connection, has_other_connection);
            if let Some(reason) = rejection {
                self.give_up_shorter_offer(reason);
            }
        }
    }

    /// The next OPEN has the longer hold time.
    fn give_up_shorter_offer(&mut self, reason: DownReason) {
        if self.state() == State::Established || self.config.timing.shorter_offer.is_none() {
            return;
        }
        self.config.timing.shorter_offer = None;
        self.is_offer_rejected = true;
        self.push_notice(Notice::OfferingLongerHoldTime(self.config.timing.hold));
        // The OPEN on a second connection had the rejected time too, so its timers would be wrong.
        self.end_all(&Event::End(reason, None));
    }

    /// Runs the state machine, and counts the messages that it sends.
    fn dispatch_event(&mut self, slot: Slot, event: Event) {
        let first_new_output = self.outputs.len();
        self.with_fsm(slot, |fsm, context| fsm.handle(context, event));
        self.count_sent(first_new_output);
    }

    fn count_failure(&mut self, reason: &DownReason) {
        // While the router has another session with this node, the wait does not grow beyond `connect_retry`.
        let is_at_limit = reason.is_other_session() && self.idle_hold() >= self.config.timing.connect_retry;
        if counts_as_failure(reason) && !is_at_limit {
            self.failures = self.failures.saturating_add(1);
        }
    }

    fn report_end(&mut self, ended: Ended, connection: Option<ConnectionId>, has_other_connection: bool) {
        if ended.reason == DownReason::Collision
            && has_other_connection
            && let Some(closed) = connection
        {
            self.push_notice(Notice::CollisionResolved { closed });
            return;
        }

        let retry_at = if has_other_connection { None } else { self.poll_timeout() };
        let was_up = ended.from == State::Established;
        let down = Down { reason: ended.reason, sent: ended.sent, was_up, retry_at };
        self.last_down = Some(down.clone());
        self.outputs.push_back(Output::Down(down));
    }

    fn start_session(&mut self, slot: Slot) {
        let Some(negotiated) = self.fsm(slot).and_then(|fsm| fsm.negotiated.clone()) else { return };
        // One connection is now the session. The other connection ends in any state.
        if self.fsm(slot.other()).is_some() {
            self.step(slot.other(), Event::CollisionDump);
        }

        //= https://www.rfc-editor.org/rfc/rfc4724#section-4.2
        //# the "Restart State" bit in the Graceful Restart Capability of the OPEN
        //# message sent by the Receiving Speaker MUST NOT be set unless the Receiving
        //# Speaker has restarted.
        self.restarted = false;
        self.received = Received::default();
        self.rib_out.start(Arc::clone(&negotiated), self.config.own);
        self.report_state();
        self.outputs.push_back(Output::Up(negotiated));
    }

    /// Removes a closed connection. If `first` is closed, `second` replaces it. True if another connection exists.
    fn replace_closed(&mut self, slot: Slot) -> bool {
        if self.link_of(slot).is_some() {
            return false;
        }
        let Some(second) = self.second.take() else { return false };
        match slot {
            Slot::First => {
                self.first = second;
                true
            }
            Slot::Second => self.first.link.is_some(),
        }
    }

    fn push_notice(&mut self, notice: Notice) {
        self.outputs.push_back(Output::Notice(notice));
    }

    fn report_state(&mut self) {
        let from = self.reported;
        let to = self.state();
        if from != to {
            self.reported = to;
            self.outputs.push_back(Output::State { from, to });
        }
    }

    /// After a session of at least `idle_hold_max`, the next failure counts as the first one.
    fn reset_failures_if_stable(&mut self, slot: Slot) {
        let up_since = self.fsm(slot).filter(|fsm| fsm.state == State::Established).and_then(|fsm| fsm.established_at);
        if up_since.is_some_and(|since| self.now.since(since) >= self.config.timing.idle_hold_max) {
            self.failures = 0;
        }
    }

    fn idle_hold(&self) -> Duration {
        let timing = &self.config.timing;
        let doubled = timing.idle_hold.saturating_mul(1 << self.failures.min(16));
        let longest = timing.idle_hold_max.max(timing.idle_hold);
        doubled.min(longest)
    }

    /// A router may refuse the first connection after an edit, because it is still closing the old session. The next
    /// attempt must come within the restart time, and `connect_retry` may be longer than that.
    fn retry_after_failure(&self) -> Duration {
        let timing = &self.config.timing;
        let is_after_edit = self.last_down.as_ref().is_some_and(|down| down.reason == DownReason::Reconfigured);
        if is_after_edit { timing.idle_hold.min(timing.connect_retry) } else { timing.connect_retry }
    }

    fn may_open(&self) -> bool {
        self.config.bfd != BfdUse::Strict || self.bfd == BfdState::Up
    }

    fn with_fsm(&mut self, slot: Slot, act: impl FnOnce(&mut Fsm, &mut Context<'_>)) {
        let idle_hold = self.idle_hold();
        let retry_after_failure = self.retry_after_failure();
        let may_open = self.may_open();

        // `fsm_mut` would borrow the fields of the context too.
        let fsm = match slot {
            Slot::First => Some(&mut self.first),
            Slot::Second => self.second.as_mut(),
        };

        let mut context = Context {
            now: self.now,
            config: &self.config,
            jitter: &mut self.jitter,
            restarted: self.restarted,
            may_open,
            idle_hold,
            retry_after_failure,
            last_connection: &mut self.last_connection,
            outputs: &mut self.outputs,
        };
        if let Some(fsm) = fsm {
            act(fsm, &mut context);
        }
    }

    fn count_sent(&mut self, from: usize) {
        for output in self.outputs.iter().skip(from) {
            if let Output::Write(_, message) = output
                && let Some(kind) = MessageKind::of_message(message)
            {
                Counters::add(&mut self.counters.sent, kind);
            }
        }
    }

    fn fsms(&self) -> impl Iterator<Item = &Fsm> {
        std::iter::once(&self.first).chain(&self.second)
    }

    fn fsm(&self, slot: Slot) -> Option<&Fsm> {
        match slot {
            Slot::First => Some(&self.first),
            Slot::Second => self.second.as_ref(),
        }
    }

    fn fsm_mut(&mut self, slot: Slot) -> Option<&mut Fsm> {
        match slot {
            Slot::First => Some(&mut self.first),
            Slot::Second => self.second.as_mut(),
        }
    }

    fn link_of(&self, slot: Slot) -> Option<ConnectionId> {
        self.fsm(slot)?.link.as_ref().map(|link| link.id)
    }

    fn slot_of(&self, id: ConnectionId) -> Option<Slot> {
        Slot::BOTH.into_iter().find(|slot| self.fsm(*slot).is_some_and(|fsm| fsm.is_on(id)))
    }

    fn established_slot(&self) -> Option<Slot> {
        Slot::BOTH.into_iter().find(|slot| self.fsm(*slot).is_some_and(|fsm| fsm.state == State::Established))
    }

    fn carries(&self, family: IpFamily) -> bool {
        self.negotiated().is_some_and(|negotiated| negotiated.families.contains_key(&family))
    }
}

/// True if this end makes the next time in Idle longer. Our own decisions and a failed path do not count, because the
/// peer caused neither.
fn counts_as_failure(reason: &DownReason) -> bool {
    !matches!(
        reason,
        DownReason::Stopped(Stop::Shutdown(_) | Stop::Deconfigured | Stop::Quiet)
            | DownReason::Reconfigured
            | DownReason::Collision
            | DownReason::BfdDown
            | DownReason::LinkDown
    )
}

#[cfg(test)]
pub(crate) mod tests;
