//! The inputs and outputs of [`crate::Peer`].

use std::sync::Arc;

use ironlb_model::{IpFamily, Routes, Timestamp};

use crate::codec::{Fault, MessageKind, Notification};
use crate::{Config, DownReason, Negotiated, State, Stop};

/// The number of a TCP connection. [`crate::Peer`] chooses it and never uses a number twice.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(pub u64);

/// The state of the BFD session with the peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum BfdState {
    /// Nothing is known: there is no BFD session, it was never up, or one side ended it on purpose (RFC 5882 §3.2).
    #[default]
    Unknown,
    /// The BFD session is up.
    Up,
    /// The BFD session was up and failed.
    Down,
}

/// An input of [`crate::Peer::handle_input`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input {
    /// Open a session, and open it again after each failure. Nothing is sent before the first [`Input::Desired`].
    /// Otherwise, after our restart, the End-of-RIB of an empty table would remove all routes that the peer kept.
    Start,
    /// End the session. Do not open it again before the next [`Input::Start`].
    Stop(Stop),
    /// The options of the TCP connection changed, and the addresses did not. End the session as [`Input::Configure`]
    /// does, and connect again at once.
    Reconnect,
    /// All routes that the peer should have from now on. The session stays up.
    Desired(Arc<Routes>),
    /// The new configuration. The session ends only if a new negotiation could have another result. A peer with
    /// graceful restart then keeps the routes, if [`Config::keeps_routes`] allows it.
    Configure(Box<Config>),
    /// The connection that [`Output::Connect`] requested is up.
    Connected(ConnectionId),
    /// The peer opened this connection. [`crate::Peer::next_connection`] gives the number. The answer is
    /// [`Output::Close`] if the connection is refused.
    Accepted(ConnectionId),
    /// Bytes from the peer.
    Received(ConnectionId, Vec<u8>),
    /// The socket took some of the bytes to send. So the peer reads.
    Sent(ConnectionId),
    /// The connection ended, or could not be opened. All bytes that arrived on this connection must be passed in
    /// before.
    Closed(ConnectionId),
    /// The state of the BFD session changed.
    Bfd(BfdState),
    /// The link to a directly connected peer lost its carrier or was set down. An external session ends at once, not
    /// when the hold timer expires. An internal session stays up, because its packets may take another route.
    ///
    /// No NOTIFICATION is sent, because no packet can leave. If the link is up again before the peer detects the
    /// failure, a peer with graceful restart keeps the routes.
    LinkDown(ConnectionId),
}

/// An output of [`crate::Peer::poll_output`]. The caller carries out all outputs in order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Connect to the peer. Pass in [`Input::Connected`] or [`Input::Closed`] afterwards.
    Connect(ConnectionId),
    /// Send these bytes after all earlier bytes of this connection.
    Write(ConnectionId, Vec<u8>),
    /// Close this connection when all earlier bytes are sent, or after one second. [`Input::Closed`] is not needed
    /// afterwards.
    Close(ConnectionId),
    /// The state of the peer changed.
    State {
        /// The state before.
        from: State,
        /// The new state.
        to: State,
    },
    /// The session is up. [`crate::Peer::poll_update`] now returns routes.
    Up(Arc<Negotiated>),
    /// A session ended, or an attempt to open one failed.
    Down(Down),
    /// A message for the log.
    Notice(Notice),
}

/// The end of a session, or of an attempt to open one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Down {
    /// The reason for the end.
    pub reason: DownReason,
    /// The NOTIFICATION that ironlb sent.
    pub sent: Option<Notification>,
    /// True if the session was established.
    pub was_up: bool,
    /// The time of the next attempt. `None` if there is no next attempt, or if another connection to the peer exists.
    pub retry_at: Option<Timestamp>,
}

impl Down {
    /// The NOTIFICATION that ended the connection, from either side.
    #[must_use]
    pub fn notification(&self) -> Option<&Notification> {
        match &self.reason {
            DownReason::NotificationReceived(received) => Some(received),
            _ => self.sent.as_ref(),
        }
    }
}

/// Something that happened and that operators may want to see in the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// ironlb sent the End-of-RIB of this family. The peer has all routes that were desired when the session came up.
    EndOfRibSent(IpFamily),
    /// The peer sent all of its routes of this family.
    EndOfRibReceived(IpFamily),
    /// The peer requested all routes of this family again.
    RefreshRequested(IpFamily),
    /// The peer sent this OPEN, which may be invalid or unacceptable. The bytes include the header.
    OpenReceived(Vec<u8>),
    /// The peer sent this UPDATE or ROUTE-REFRESH with an error, or this invalid header. Valid UPDATEs have no such
    /// notice, because they would copy the peer's routing table into the log.
    FaultyMessage(Vec<u8>),
    /// An UPDATE had an error. Its routes count as withdrawn.
    TreatedAsWithdraw(Fault),
    /// An attribute of an UPDATE had an error and was ignored.
    AttributeDiscarded(Fault),
    /// The peer announced more than [`crate::COUNTED_AT_MOST`] prefixes of this family. ironlb does not count the
    /// others.
    MoreThanCounted(IpFamily),
    /// There were two connections to the peer. One was closed and the other one stays.
    CollisionResolved {
        /// The connection that was closed.
        closed: ConnectionId,
    },
    /// ironlb closed a new connection from the peer, because the state is Idle or there are two other connections.
    ConnectionRefused(ConnectionId),
    /// The connection is up. The OPEN waits until BFD is up.
    WaitingForBfd,
    /// The peer has rejected the [`shorter_offer`](crate::Timing::shorter_offer), so later OPENs have this hold time.
    OfferingLongerHoldTime(crate::HoldTime),
    /// A message of the peer had no meaning here and was ignored.
    Ignored(MessageKind),
}
