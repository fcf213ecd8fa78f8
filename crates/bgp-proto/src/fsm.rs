//! The state machine of one connection (RFC 4271 §8): its state, its timers and its events.
//!
//! The events are those of the RFC. Some of them are one event here:
//! - 1 and 3 to 7 are [`Event::Start`]. The configuration says which one is meant;
//! - 2 and 8 are [`Event::Stop`];
//! - 14 to 17 are [`Event::ConnectionUp`], because the kernel only reports complete connections;
//! - 19 and 20 are [`Event::Open`];
//! - 24 and 25 are [`Event::Notification`].
//!
//! RFC 9687 adds the send hold timer.
//!
//! Intended differences from the text of the RFC:
//! - Connect: after a failed connection the state is Active, not Idle. In Idle, ironlb would refuse the peer's own
//!   connections. In Active, a router can connect as soon as it is back. RFC 1771 said the same, and routers do the
//!   same.
//! - Passive peers never connect, so their ConnectRetryTimer does not run.
//! - OpenSent: ironlb does not answer a NOTIFICATION with a NOTIFICATION. RFC 4271 §6.4 says so for all NOTIFICATIONs.
//! - OpenConfirm and Established: a second OPEN on one connection is an FSM error (RFC 6608), not a collision.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::Timestamp;

use crate::codec::iana::{cease, error, fsm};
use crate::codec::{MessageKind, Notification, keepalive};
use crate::jitter::Jitter;
use crate::negotiate::SHORTEST_KEEPALIVE;
use crate::timers::{Deadlines, Timer};
use crate::{Config, ConnectionId, DownReason, Negotiated, Output, State, Stop};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Initiator {
    Us,
    Peer,
}

#[derive(Debug, Clone)]
pub(crate) enum Event {
    Start,
    Stop(Stop),
    /// ironlb ends the connection, but not because of a stop. The peer gets the NOTIFICATION.
    End(DownReason, Option<Notification>),
    Timer(Timer),
    ConnectionUp(ConnectionId, Initiator),
    ConnectionFailed,
    /// A valid OPEN, and the result of the negotiation.
    Open(Arc<Negotiated>),
    Notification(Notification),
    Keepalive,
    Update,
    RouteRefresh,
    /// The peer sent an invalid message (events 21, 22 and 28). The NOTIFICATION answers it.
    Fault(DownReason, Notification),
    /// This connection lost a collision (event 23).
    CollisionDump,
    /// BFD is up, so an OPEN that waited for BFD can be sent.
    MayOpen,
}

/// The parts of the peer that the state machine reads and changes.
#[derive(Debug)]
pub(crate) struct Context<'a> {
    pub(crate) now: Timestamp,
    pub(crate) config: &'a Config,
    pub(crate) jitter: &'a mut Jitter,
    /// The R bit of our OPEN.
    pub(crate) restarted: bool,
    /// False if the OPEN must wait for BFD.
    pub(crate) may_open: bool,
    /// The time in Idle after a failure.
    pub(crate) idle_hold: Duration,
    /// The time in Active after a failed connection.
    pub(crate) retry_after_failure: Duration,
    /// The last number that a connection got.
    pub(crate) last_connection: &'a mut u64,
    pub(crate) outputs: &'a mut VecDeque<Output>,
}

/// A TCP connection, or an attempt to open one.
#[derive(Debug, Clone)]
pub(crate) struct Link {
    pub(crate) id: ConnectionId,
    pub(crate) initiator: Initiator,
    pub(crate) is_up: bool,
    /// Bytes that are not handled yet: an incomplete message, or messages that arrived before our OPEN was sent.
    pub(crate) received: Vec<u8>,
}

/// How a connection ended.
#[derive(Debug, Clone)]
pub(crate) struct Ended {
    pub(crate) reason: DownReason,
    pub(crate) sent: Option<Notification>,
    /// The state before the end.
    pub(crate) from: State,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Fsm {
    pub(crate) state: State,
    pub(crate) link: Option<Link>,
    pub(crate) timers: Deadlines,
    pub(crate) negotiated: Option<Arc<Negotiated>>,
    /// Set when the state changes back to Idle or Active. [`crate::Peer`] takes the value.
    pub(crate) ended: Option<Ended>,
    pub(crate) established_at: Option<Timestamp>,
}

impl Fsm {
    pub(crate) fn is_on(&self, connection: ConnectionId) -> bool {
        self.link.as_ref().is_some_and(|link| link.id == connection)
    }

    pub(crate) fn initiator(&self) -> Option<Initiator> {
        self.link.as_ref().map(|link| link.initiator)
    }

    pub(crate) fn is_waiting_for_connection(&self) -> bool {
        self.state == State::Active && self.link.is_none()
    }

    /// True if the TCP connection is up, but our OPEN is not sent yet.
    pub(crate) fn is_open_pending(&self) -> bool {
        matches!(self.state, State::Connect | State::Active) && self.link.as_ref().is_some_and(|link| link.is_up)
    }

    pub(crate) fn handle(&mut self, context: &mut Context<'_>, event: Event) {
        match self.state {
            State::Idle => self.in_idle(context, &event),
            State::Connect | State::Active => self.in_connect_or_active(context, event),
            State::OpenSent => self.in_open_sent(context, event),
            State::OpenConfirm => self.in_open_confirm(context, event),
            State::Established => self.in_established(context, event),
        }
    }

    fn in_idle(&mut self, context: &mut Context<'_>, event: &Event) {
        match event {
            Event::Start | Event::Timer(Timer::IdleHold) => {
                self.timers.stop_all();
                if context.config.passive {
                    self.state = State::Active;
                } else {
                    self.connect(context);
                }
            }
            Event::Stop(_) => self.timers.stop_all(),
            // "Any other event received in the Idle state does not cause change in the state" (RFC 4271 §8.2.2).
            Event::End(..)
            | Event::Timer(_)
            | Event::ConnectionUp(..)
            | Event::ConnectionFailed
            | Event::Open(_)
            | Event::Notification(_)
            | Event::Keepalive
            | Event::Update
            | Event::RouteRefresh
            | Event::Fault(..)
            | Event::CollisionDump
            | Event::MayOpen => {}
        }
    }

    fn in_connect_or_active(&mut self, context: &mut Context<'_>, event: Event) {
        match event {
            Event::Start => {}
            Event::Stop(stop) => self.enter_idle(context, DownReason::Stopped(stop), None),
            Event::End(reason, _) => self.enter_idle(context, reason, None),
            Event::Timer(Timer::ConnectRetry) => {
                self.close_link(context);
                self.connect(context);
            }
            Event::MayOpen => self.open_if_allowed(context),
            Event::ConnectionUp(id, initiator) => self.on_connection_up(context, id, initiator),
            Event::ConnectionFailed => self.enter_active(context, DownReason::ConnectFailed),

            // These events send no NOTIFICATION before our OPEN: SendNOTIFICATIONwithoutOPEN is off (RFC 4271
            // §8.2.1.1).
            Event::Notification(notification) => {
                self.enter_idle(context, DownReason::NotificationReceived(notification), None);
            }
            Event::Fault(reason, _) => self.enter_idle(context, reason, None),
            Event::CollisionDump => self.enter_idle(context, DownReason::Collision, None),
            Event::Open(_) => self.reject_message(context, MessageKind::Open, None),
            Event::Keepalive => self.reject_message(context, MessageKind::Keepalive, None),
            Event::Update => self.reject_message(context, MessageKind::Update, None),
            Event::RouteRefresh => self.reject_message(context, MessageKind::RouteRefresh, None),
            // These timers do not run in Connect and Active.
            Event::Timer(Timer::Hold | Timer::Keepalive | Timer::IdleHold | Timer::SendHold) => {}
        }
    }

    fn in_open_sent(&mut self, context: &mut Context<'_>, event: Event) {
        match event {
            Event::Open(negotiated) => self.enter_open_confirm(context, negotiated),
            //= https://www.rfc-editor.org/rfc/rfc4271#section-8.2.2
            //# If a TcpConnectionFails event (Event 18) is received, the local system:
            //# - closes the BGP connection, - restarts the ConnectRetryTimer, -
            //# continues to listen for a connection that may be initiated by the remote
            //# BGP peer, and - changes its state to Active.
            Event::ConnectionFailed => self.enter_active(context, DownReason::ConnectionClosed),
            //= https://www.rfc-editor.org/rfc/rfc6608#section-4
            //# on a session in OpenSent state, it MUST send to the neighbor a NOTIFICATION
            //# message with the Error Code Finite State Machine Error
            Event::Keepalive => self.reject_message(context, MessageKind::Keepalive, Some(fsm::OPEN_SENT)),
            Event::Update => self.reject_message(context, MessageKind::Update, Some(fsm::OPEN_SENT)),
            Event::RouteRefresh => self.reject_message(context, MessageKind::RouteRefresh, Some(fsm::OPEN_SENT)),
            // This timer does not run in OpenSent.
            Event::Timer(Timer::Keepalive) => {}
            other => self.in_any_open(context, other),
        }
    }

    fn in_open_confirm(&mut self, context: &mut Context<'_>, event: Event) {
        match event {
            Event::Keepalive => {
                self.restart_hold(context);
                self.state = State::Established;
                self.established_at = Some(context.now);
                self.restart_send_hold(context);
            }
            Event::ConnectionFailed => self.enter_idle(context, DownReason::ConnectionClosed, None),
            //= https://www.rfc-editor.org/rfc/rfc6608#section-4
            //# on a session in OpenConfirm state, it MUST send a NOTIFICATION message with
            //# the Error Code Finite State Machine Error
            Event::Open(_) => self.reject_message(context, MessageKind::Open, Some(fsm::OPEN_CONFIRM)),
            Event::Update => self.reject_message(context, MessageKind::Update, Some(fsm::OPEN_CONFIRM)),
            Event::RouteRefresh => self.reject_message(context, MessageKind::RouteRefresh, Some(fsm::OPEN_CONFIRM)),
            other => self.in_any_open(context, other),
        }
    }

    fn in_established(&mut self, context: &mut Context<'_>, event: Event) {
        match event {
            //= https://www.rfc-editor.org/rfc/rfc4271#section-8.2.2
            //# If the local system receives a KEEPALIVE message (Event 26), the local
            //# system: - restarts its HoldTimer, if the negotiated HoldTime value is
            //# non-zero, and - remains in the Established state.
            Event::Keepalive | Event::Update => self.restart_hold(context),
            Event::RouteRefresh => {}
            Event::ConnectionFailed => self.enter_idle(context, DownReason::ConnectionClosed, None),
            //= https://www.rfc-editor.org/rfc/rfc6608#section-4
            //# on a session in Established State, it MUST send to the neighbor a
            //# NOTIFICATION message with the Error Code Finite State Machine Error
            Event::Open(_) => self.reject_message(context, MessageKind::Open, Some(fsm::ESTABLISHED)),
            Event::Timer(Timer::SendHold) => {
                // RFC 9687, event 29. The NOTIFICATION rarely arrives, because the peer does not read.
                let notification = Notification::new(error::SEND_HOLD_TIMER, 0, Vec::new());
                self.enter_idle(context, DownReason::SendHoldTimerExpired, Some(notification));
            }
            other => self.in_any_open(context, other),
        }
    }

    /// Handles the events that OpenSent, OpenConfirm and Established have in common.
    fn in_any_open(&mut self, context: &mut Context<'_>, event: Event) {
        match event {
            Event::Stop(stop) => {
                let notification = stop_notification(&stop).map(|cease| self.ending_routes(cease));
                self.enter_idle(context, DownReason::Stopped(stop), notification);
            }
            Event::End(DownReason::Reconfigured, Some(cease)) => {
                self.enter_idle(context, DownReason::Reconfigured, Some(self.ending_routes(cease)));
            }
            Event::End(reason, notification) => self.enter_idle(context, reason, notification),
            Event::Fault(reason, notification) => self.enter_idle(context, reason, Some(notification)),
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.5
            //# then the NOTIFICATION message with the Hold Timer Expired Error Code
            //# is sent and the BGP connection is closed.
            Event::Timer(Timer::Hold) => {
                //= https://www.rfc-editor.org/rfc/rfc4271#section-6
                //# If no Error Subcode is specified, then a zero MUST be used.
                let notification = Notification::new(error::HOLD_TIMER, 0, Vec::new());
                self.enter_idle(context, DownReason::HoldTimerExpired, Some(notification));
            }
            Event::Timer(Timer::Keepalive) => self.send(context, keepalive()),
            Event::Notification(notification) => {
                self.enter_idle(context, DownReason::NotificationReceived(notification), None);
            }
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.8
            //# Closing the BGP connection (that results from the collision
            //# resolution procedure) is accomplished by sending the NOTIFICATION
            //# message with the Error Code Cease.
            Event::CollisionDump => {
                self.enter_idle(context, DownReason::Collision, Some(Notification::cease(cease::COLLISION_RESOLUTION)));
            }
            // Each state handles some of these events itself. The others cannot happen: the timers do not run, and the
            // connection is up.
            Event::Start
            | Event::MayOpen
            | Event::ConnectionUp(..)
            | Event::ConnectionFailed
            | Event::Open(_)
            | Event::Keepalive
            | Event::Update
            | Event::RouteRefresh
            | Event::Timer(Timer::ConnectRetry | Timer::IdleHold | Timer::SendHold) => {}
        }
    }

    /// The form of a Cease after which the peer removes our routes.
    fn ending_routes(&self, cease: Notification) -> Notification {
        let restart = self.negotiated.as_ref().and_then(|negotiated| negotiated.graceful_restart);
        // RFC 8538 §3: if both sides sent the N bit, the peer removes the routes only after a hard reset.
        if restart.is_some_and(|restart| restart.notification) { cease.hard_reset() } else { cease }
    }

    fn connect(&mut self, context: &mut Context<'_>) {
        *context.last_connection += 1;
        let id = ConnectionId(*context.last_connection);
        self.link = Some(Link { id, initiator: Initiator::Us, is_up: false, received: Vec::new() });
        self.arm_jittered(context, Timer::ConnectRetry, context.config.timing.connect_retry);
        self.state = State::Connect;
        context.outputs.push_back(Output::Connect(id));
    }

    fn on_connection_up(&mut self, context: &mut Context<'_>, id: ConnectionId, initiator: Initiator) {
        self.timers.stop(Timer::ConnectRetry);
        let received = match self.link.take() {
            Some(link) if link.id == id => link.received,
            _ => Vec::new(),
        };
        self.link = Some(Link { id, initiator, is_up: true, received });
        self.open_if_allowed(context);
    }

    fn open_if_allowed(&mut self, context: &mut Context<'_>) {
        if self.is_open_pending() && context.may_open {
            self.send_open(context);
            self.timers.arm(Timer::Hold, context.now + context.config.timing.open_hold);
            self.state = State::OpenSent;
        }
    }

    fn send_open(&mut self, context: &mut Context<'_>) {
        //= https://www.rfc-editor.org/rfc/rfc4724#section-4.1
        //# To re-establish the session with its peer, the Restarting Speaker MUST set
        //# the "Restart State" bit in the Graceful Restart Capability
        let open = context.config.open(context.restarted).encode();
        self.write(context, open);
    }

    fn enter_open_confirm(&mut self, context: &mut Context<'_>, negotiated: Arc<Negotiated>) {
        self.negotiated = Some(negotiated);
        self.timers.stop(Timer::Hold);
        self.send(context, keepalive());
        self.restart_hold(context);
        self.state = State::OpenConfirm;
    }

    //= https://www.rfc-editor.org/rfc/rfc4271#section-8.2.2
    //# Each time the local system sends a KEEPALIVE or UPDATE message, it
    //# restarts its KeepaliveTimer, unless the negotiated HoldTime value is
    //# zero.
    pub(crate) fn send(&mut self, context: &mut Context<'_>, message: Vec<u8>) {
        self.write(context, message);
        self.restart_keepalive(context);
    }

    pub(crate) fn restart_keepalive(&mut self, context: &mut Context<'_>) {
        if let Some(interval) = self.negotiated.as_ref().and_then(|negotiated| negotiated.keepalive) {
            // Jitter makes the interval shorter, but it must be at least one second.
            let wait = context.jitter.spread(interval).max(SHORTEST_KEEPALIVE);
            self.timers.arm(Timer::Keepalive, context.now + wait);
        }
    }

    /// Restarts the send hold timer (RFC 9687). Each message that the socket took restarts it. Without a hold time, the
    /// timer does not run.
    pub(crate) fn restart_send_hold(&mut self, context: &mut Context<'_>) {
        let hold = self.negotiated.as_ref().and_then(|negotiated| negotiated.hold_time);
        if let Some(hold) = hold
            && self.state == State::Established
        {
            // RFC 9687: the default is the longer one of eight minutes and twice the hold time.
            let time = (hold * 2).max(Duration::from_secs(8 * 60));
            self.timers.arm(Timer::SendHold, context.now + time);
        }
    }

    /// The timer runs for the negotiated time, unless our OPEN had a [`shorter_offer`](crate::Timing::shorter_offer).
    fn restart_hold(&mut self, context: &Context<'_>) {
        if let Some(negotiated) = self.negotiated.as_ref().filter(|negotiated| negotiated.hold_time.is_some()) {
            let seconds = context.config.timing.hold.seconds().min(negotiated.peer_hold_time);
            self.timers.arm(Timer::Hold, context.now + Duration::from_secs(seconds.into()));
        }
    }

    fn arm_jittered(&mut self, context: &mut Context<'_>, timer: Timer, base: Duration) {
        let at = context.now + context.jitter.spread(base);
        self.timers.arm(timer, at);
    }

    pub(crate) fn write(&self, context: &mut Context<'_>, bytes: Vec<u8>) {
        if let Some(link) = &self.link {
            context.outputs.push_back(Output::Write(link.id, bytes));
        }
    }

    fn close_link(&mut self, context: &mut Context<'_>) {
        if let Some(link) = self.link.take() {
            context.outputs.push_back(Output::Close(link.id));
        }
    }

    /// Closes the connection and changes the state to Active.
    fn enter_active(&mut self, context: &mut Context<'_>, reason: DownReason) {
        self.ended = Some(Ended { reason, sent: None, from: self.state });
        self.close_link(context);
        self.timers.stop_all();
        self.negotiated = None;
        self.state = State::Active;
        if !context.config.passive {
            self.arm_jittered(context, Timer::ConnectRetry, context.retry_after_failure);
        }
    }

    /// Ends the connection, because a message of this type is not allowed in this state.
    fn reject_message(&mut self, context: &mut Context<'_>, kind: MessageKind, subcode: Option<u8>) {
        //= https://www.rfc-editor.org/rfc/rfc6608#section-4
        //# The Data field is a 1-octet, unsigned integer that indicates the type of
        //# the unexpected message.
        let notification = subcode.map(|subcode| Notification::new(error::FSM, subcode, vec![kind.number()]));
        self.enter_idle(context, DownReason::Unexpected { kind, state: self.state }, notification);
    }

    /// Sends the NOTIFICATION, closes the connection and changes the state to Idle.
    fn enter_idle(&mut self, context: &mut Context<'_>, reason: DownReason, notification: Option<Notification>) {
        if let Some(notification) = &notification {
            let message = notification.encode();
            self.write(context, message);
        }
        self.close_link(context);
        self.timers.stop_all();

        // The IdleHoldTimer starts the next attempt. After a stop, there is none.
        if !matches!(reason, DownReason::Stopped(_)) {
            let mut wait = context.idle_hold;
            if reason.is_other_session() {
                wait = wait.min(context.config.timing.connect_retry);
            }
            self.arm_jittered(context, Timer::IdleHold, wait);
        }

        self.ended = Some(Ended { reason, sent: notification, from: self.state });
        self.state = State::Idle;
        self.negotiated = None;
    }
}

/// `None` if the connection closes without a NOTIFICATION.
fn stop_notification(stop: &Stop) -> Option<Notification> {
    match stop {
        Stop::Shutdown(text) => Some(Notification::shutdown(cease::ADMINISTRATIVE_SHUTDOWN, text)),
        Stop::Deconfigured => Some(Notification::cease(cease::PEER_DECONFIGURED)),
        Stop::Quiet => None,
    }
}

#[cfg(test)]
mod tests;
