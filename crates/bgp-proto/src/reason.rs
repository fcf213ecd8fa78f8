//! Why a session or a connection ended.

use crate::codec::iana::{cease, error, open};
use crate::codec::{HeaderError, MessageKind, Notification, OpenError, RefreshError, UpdateError};
use crate::{Refusal, State};

/// The kind of stop. It decides which NOTIFICATION the peer gets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stop {
    /// An operator stops the session. The peer gets Cease/Administrative Shutdown with this text (RFC 9003), if the
    /// text is not empty.
    Shutdown(String),
    /// The peer was removed from the configuration. It gets Cease/Peer De-configured.
    Deconfigured,
    /// The connection closes without a NOTIFICATION, so that a peer with graceful restart keeps the routes.
    Quiet,
}

/// Why a connection or a session ended, or could not be opened.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DownReason {
    /// [`crate::Input::Stop`] ended the session.
    #[error("stopped")]
    Stopped(Stop),
    /// The configuration changed and needs a new session.
    #[error("configuration changed")]
    Reconfigured,
    /// The peer ended the session with a NOTIFICATION.
    #[error("the peer sent {0}")]
    NotificationReceived(Notification),
    /// The connection closed without a NOTIFICATION.
    #[error("the connection was closed")]
    ConnectionClosed,
    /// The connection could not be opened.
    #[error("could not connect")]
    ConnectFailed,
    /// No message arrived from the peer during the hold time.
    #[error("hold timer expired")]
    HoldTimerExpired,
    /// The peer does not read our messages (RFC 9687).
    #[error("send hold timer expired: the peer is not reading messages")]
    SendHoldTimerExpired,
    /// The header of a message is invalid.
    #[error("{0}")]
    Header(#[from] HeaderError),
    /// The peer's OPEN is invalid.
    #[error("{0}")]
    Open(#[from] OpenError),
    /// The peer's OPEN does not match our configuration.
    #[error("{0}")]
    Refused(#[from] Refusal),
    /// An UPDATE has an error that ends the session.
    #[error("{0}")]
    Update(#[from] UpdateError),
    /// A ROUTE-REFRESH has the wrong length.
    #[error("{0}")]
    Refresh(#[from] RefreshError),
    /// The peer sent a message that is not allowed in this state.
    #[error("unexpected {} message in state {}", .kind.category().to_uppercase(), .state.category())]
    Unexpected {
        /// The type of the message.
        kind: MessageKind,
        /// The state in which it arrived.
        state: State,
    },
    /// There were two connections to the peer, and this one was closed.
    #[error("closed because another connection to the peer exists")]
    Collision,
    /// The BFD session failed.
    #[error("BFD is down")]
    BfdDown,
    /// The link to a directly connected external peer lost its carrier or was set down.
    #[error("the link to the peer is down")]
    LinkDown,
    /// A peer that can restart sent an OPEN on a new connection. So the old connection no longer works.
    #[error("the peer restarted and opened a new connection")]
    PeerRestarted,
}

impl DownReason {
    /// False if this node ended the session because of its settings, or if the peer kept the other connection of a
    /// collision.
    #[must_use]
    pub fn is_failure(&self) -> bool {
        match self {
            Self::Stopped(_) | Self::Reconfigured | Self::Collision => false,
            Self::NotificationReceived(notification) => {
                (notification.code, notification.subcode) != (error::CEASE, cease::COLLISION_RESOLUTION)
            }
            _ => true,
        }
    }

    /// True if the peer has sent the NOTIFICATION Unacceptable Hold Time.
    pub(crate) fn is_rejected_hold_time(&self) -> bool {
        let Self::NotificationReceived(received) = self else { return false };
        let inner = received.inner();
        (inner.code, inner.subcode) == (error::OPEN, open::UNACCEPTABLE_HOLD_TIME)
    }

    /// True if the router has another session with this node, for example with a load balancer that ironlb replaces.
    /// That session may end at any time, so ironlb never waits longer than `connect_retry`.
    pub(crate) fn is_other_session(&self) -> bool {
        let collision = (error::CEASE, cease::COLLISION_RESOLUTION);
        matches!(self, Self::NotificationReceived(received) if (received.code, received.subcode) == collision)
    }

    /// The name in metric labels.
    #[must_use]
    pub const fn category(&self) -> &'static str {
        match self {
            Self::Stopped(_) => "stopped",
            Self::Reconfigured => "reconfigured",
            Self::NotificationReceived(_) => "notification_received",
            Self::ConnectionClosed => "connection_closed",
            Self::ConnectFailed => "connect_failed",
            Self::HoldTimerExpired => "hold_timer_expired",
            Self::SendHoldTimerExpired => "send_hold_timer_expired",
            Self::Header(_) => "header_error",
            Self::Open(_) => "open_error",
            Self::Refused(refusal) => refusal.category(),
            Self::Update(_) => "update_error",
            Self::Refresh(_) => "refresh_error",
            Self::Unexpected { .. } => "unexpected_message",
            Self::Collision => "collision",
            Self::BfdDown => "bfd_down",
            Self::LinkDown => "link_down",
            Self::PeerRestarted => "peer_restarted",
        }
    }
}
