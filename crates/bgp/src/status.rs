use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};

use ironlb_bgp_proto::{Counters, Down, Negotiated, OwnAddresses, State, Withheld};
use ironlb_model::{IpFamily, SessionError, Timestamp};
use tokio::sync::watch;

use crate::bfd;

/// The listener and all sessions at one moment, as [`Bgp::status`](crate::Bgp::status) returns them.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Status {
    pub listener: ListenerStatus,
    pub sessions: BTreeMap<String, SessionStatus>,
}

/// Whether peers can connect to this node, for each listen address.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ListenerStatus {
    /// The key `0.0.0.0` or `::` means all addresses of the family.
    pub addresses: BTreeMap<IpAddr, Listening>,
    /// Connections that matched no session and were closed.
    pub refused: u64,
}

/// The result of the last attempt to bind one listen address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Listening {
    /// The port.
    On(u16),
    /// Why the bind failed. ironlb retries it.
    Not(String),
}

/// The present state of the session with one router, and its history across connections. The task of the session writes
/// it, and the speaker reads it for decisions, reports and metrics.
#[derive(Debug, Clone, PartialEq)]
pub struct SessionStatus {
    pub state: State,
    pub since: Timestamp,
    pub established_at: Option<Timestamp>,
    /// Number of times that the session went down after it was up, except because of its settings.
    pub flaps: u64,
    pub negotiated: Option<Arc<Negotiated>>,
    pub local: Option<SocketAddr>,
    /// The source address of this node's last attempt, also of a failed one.
    pub source: Option<IpAddr>,
    /// The address of the connection, or of the current attempt.
    pub remote: Option<SocketAddr>,
    pub interface: Option<String>,
    pub own: OwnAddresses,
    /// How the last connection or attempt ended. A rejected OPEN stays while the peer only closes new connections.
    pub last_down: Option<Down>,
    pub last_down_at: Option<Timestamp>,
    /// How the last established session ended. Failed attempts do not change it.
    pub last_end: Option<Down>,
    pub last_end_at: Option<Timestamp>,
    /// True after an edit has ended the session as a graceful restart does, until the next session is up.
    pub is_reconnecting: bool,
    /// See [`Peer::is_offer_rejected`](ironlb_bgp_proto::Peer::is_offer_rejected).
    pub is_offer_rejected: bool,
    /// Why the session has no connection.
    pub trouble: Option<String>,
    pub trouble_kind: SessionError,
    /// Messages of all sessions with this peer since the start.
    pub counters: Counters,
    /// Number of advertised prefixes. This value and the next two are at most a second old.
    pub advertised: BTreeMap<IpFamily, u64>,
    /// Routes that the peer does not know yet.
    pub pending: u64,
    /// Desired routes that this session cannot carry.
    pub withheld: BTreeMap<Withheld, u64>,
    /// Prefixes that the peer announces, counted up to [`ironlb_bgp_proto::COUNTED_AT_MOST`].
    pub received: BTreeMap<IpFamily, u64>,
    pub bfd: Option<bfd::Status>,
}

impl Status {
    /// The status with which a new task of this session begins.
    pub(crate) fn first_of(&self, name: &str, now: Timestamp) -> SessionStatus {
        let is_reconnecting = self.sessions.get(name).is_some_and(|last| last.is_reconnecting);
        SessionStatus { is_reconnecting, ..SessionStatus::new(now) }
    }
}

impl SessionStatus {
    #[must_use]
    pub fn new(now: Timestamp) -> Self {
        Self {
            state: State::Idle,
            since: now,
            established_at: None,
            flaps: 0,
            negotiated: None,
            local: None,
            source: None,
            remote: None,
            interface: None,
            own: OwnAddresses::default(),
            last_down: None,
            last_down_at: None,
            last_end: None,
            last_end_at: None,
            is_reconnecting: false,
            is_offer_rejected: false,
            trouble: None,
            trouble_kind: SessionError::Other,
            counters: Counters::default(),
            advertised: BTreeMap::new(),
            pending: 0,
            withheld: BTreeMap::new(),
            received: BTreeMap::new(),
            bfd: None,
        }
    }
}

/// Status of all sessions. Session tasks write it, others read it.
#[derive(Debug)]
pub(crate) struct SharedStatus {
    status: Mutex<Arc<Status>>,
    version: watch::Sender<u64>,
}

impl SharedStatus {
    pub(crate) fn new() -> Self {
        Self { status: Mutex::default(), version: watch::Sender::new(0) }
    }

    pub(crate) fn read(&self) -> Arc<Status> {
        Arc::clone(&self.status.lock().unwrap_or_else(PoisonError::into_inner))
    }

    pub(crate) fn changes(&self) -> watch::Receiver<u64> {
        self.version.subscribe()
    }

    /// Wakes the readers if the status changed. The status is copied only while a reader holds the last one.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Status) -> bool) {
        let mut status = self.status.lock().unwrap_or_else(PoisonError::into_inner);
        let has_changed = change(Arc::make_mut(&mut status));
        if has_changed {
            drop(status);
            self.version.send_modify(|version| *version += 1);
        }
    }
}
