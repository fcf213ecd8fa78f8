//! The objects that configure BGP, with their statuses.

pub(crate) mod peering;
pub(crate) mod policy;
pub(crate) mod route;
pub(crate) mod sent;

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use crate::{Asn, Condition, LocalBgpConfig, NodeName, Peering, Reason, ResourceVersion, RouterIdentity, WallTime};

/// A BgpConf. ironlb uses only the one named `default`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BgpConf {
    /// The name.
    pub name: String,
    /// The object's uid.
    pub uid: String,
    /// The `resourceVersion` that was read.
    pub version: ResourceVersion,
    /// `metadata.generation`, for `observedGeneration`.
    pub generation: i64,
    /// True if the object has OpenELB's finalizer.
    pub has_openelb_finalizer: bool,
    /// The spec. `None` if ironlb does not use the object: it has another name, or the label of a CNI plugin.
    pub local_config: Option<LocalBgpConfig>,
    /// The nodes in the status.
    pub nodes: ConfNodes,
    /// The current conditions.
    pub conditions: Vec<Condition>,
    /// When each condition last changed its status, by type. A write replaces the whole list and must repeat these
    /// times.
    pub condition_times: BTreeMap<String, WallTime>,
    /// True if the conditions are those of an earlier generation. `kubectl wait` ignores such conditions.
    pub has_outdated_conditions: bool,
}

/// A BgpPeer.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BgpPeer {
    /// The name.
    pub name: String,
    /// The object's uid.
    pub uid: String,
    /// The `resourceVersion` that was read.
    pub version: ResourceVersion,
    /// `metadata.generation`, for `observedGeneration`.
    pub generation: i64,
    /// True if the object has OpenELB's finalizer.
    pub has_openelb_finalizer: bool,
    /// The spec. `None` if there can be no session: a required field is not valid, or the object belongs to a CNI
    /// plugin.
    pub peering: Option<Peering>,
    /// The nodes in the status.
    pub nodes: PeerNodes,
    /// The current conditions.
    pub conditions: Vec<Condition>,
    /// When each condition last changed its status, by type. A write replaces the whole list and must repeat these
    /// times.
    pub condition_times: BTreeMap<String, WallTime>,
    /// True if the conditions are those of an earlier generation. `kubectl wait` ignores such conditions.
    pub has_outdated_conditions: bool,
}

impl BgpConf {
    /// Leaves out the status, so that its changes cause no decision of a speaker.
    #[must_use]
    pub fn trimmed(self) -> Self {
        Self { name: self.name, generation: self.generation, local_config: self.local_config, ..Self::default() }
    }
}

impl BgpPeer {
    /// Leaves out the status, so that its changes cause no decision of a speaker.
    #[must_use]
    pub fn trimmed(self) -> Self {
        Self { name: self.name, generation: self.generation, peering: self.peering, ..Self::default() }
    }
}

/// The nodes in the status of a BgpConf.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ConfNodes {
    /// The number of nodes that run BGP.
    pub count: usize,
    /// Some of them. `None` for an entry that cannot be read.
    pub listed: BTreeMap<NodeName, Option<RouterIdentity>>,
}

/// The nodes in the status of a BgpPeer.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct PeerNodes {
    /// The number of nodes that should have a session.
    pub count: usize,
    /// The number of established sessions.
    pub established: usize,
    /// Some of the sessions.
    pub listed: BTreeMap<NodeName, NodeSession>,
}

/// One node's entry in the status of a BgpPeer. It has no counters of routes or messages, so it seldom changes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[expect(missing_docs, reason = "`ironlb_api::NodePeerStatus` describes the fields")]
pub struct NodeSession {
    pub neighbor: Option<String>,
    pub state: String,
    pub is_admin_down: bool,
    pub is_external: bool,
    pub local_asn: Option<Asn>,
    pub peer_asn: Option<Asn>,
    pub router_id: Option<Ipv4Addr>,
    pub flaps: i64,
    pub connect_retry_seconds: Option<u64>,
    pub hold_seconds: Option<u64>,
    pub negotiated_hold_seconds: Option<i64>,
    pub keepalive_seconds: Option<i64>,
    pub established_at: Option<WallTime>,
    pub ended_at: Option<WallTime>,
}

/// The kind of a session's last error. Each kind has its own fix.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum SessionError {
    /// The speaker has closed the session at its exit.
    SpeakerExited,
    /// The router refuses the TCP connection.
    ConnectionRefused,
    /// The router accepts the TCP connection and closes it.
    ConnectionClosed,
    /// The node has no route to the router, or gets no ARP or NDP reply.
    Unreachable,
    /// The router does not answer the SYN.
    Timeout,
    /// The router has another AS number than the BgpPeer says.
    BadPeerAs,
    /// The router expects another AS number from the node.
    BadLocalAs,
    /// BFD has ended the session.
    BfdDown,
    /// One side refuses the router ID of the other.
    BadRouterId,
    /// One side got no message for the hold time.
    HoldTimerExpired,
    /// The router has ended the session, because the node advertised more prefixes than the router allows.
    PrefixLimit,
    /// The router already has a session with the node's address.
    OtherSession,
    /// The router has shut down the session (RFC 4486 section 4).
    AdministrativeShutdown,
    /// Only the message says more.
    #[default]
    Other,
}

impl SessionError {
    /// The value of `lastErrorCode` in a Speaker.
    #[must_use]
    pub fn code(self) -> &'static str {
        match self {
            Self::SpeakerExited => "SpeakerExited",
            Self::ConnectionRefused => "ConnectionRefused",
            Self::ConnectionClosed => "ConnectionClosed",
            Self::Unreachable => "Unreachable",
            Self::Timeout => "Timeout",
            Self::BadPeerAs => "BadPeerAs",
            Self::BadLocalAs => "BadLocalAs",
            Self::BfdDown => Reason::BfdDown.name(),
            Self::BadRouterId => "BadRouterId",
            Self::HoldTimerExpired => "HoldTimerExpired",
            Self::PrefixLimit => "PrefixLimit",
            Self::OtherSession => "OtherSession",
            Self::AdministrativeShutdown => "AdministrativeShutdown",
            Self::Other => "Other",
        }
    }

    /// Reads a code. One of a later version becomes [`SessionError::Other`].
    #[must_use]
    pub fn from_code(code: &str) -> Self {
        let known = [
            Self::SpeakerExited,
            Self::ConnectionRefused,
            Self::ConnectionClosed,
            Self::Unreachable,
            Self::Timeout,
            Self::BadPeerAs,
            Self::BadLocalAs,
            Self::BfdDown,
            Self::BadRouterId,
            Self::HoldTimerExpired,
            Self::PrefixLimit,
            Self::OtherSession,
            Self::AdministrativeShutdown,
        ];
        known.into_iter().find(|error| error.code() == code).unwrap_or_default()
    }
}
