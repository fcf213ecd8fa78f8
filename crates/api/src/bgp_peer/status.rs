//! Status of a BgpPeer: the state of each node's session, in OpenELB's form.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_with::skip_serializing_none;

use crate::Asn;

/// The sessions with a peer, by node.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BgpPeerStatus {
    /// The number of nodes that should have a session with this peer.
    pub nodes_count: Option<i64>,
    /// The number of nodes whose session is established.
    pub established_count: Option<i64>,
    /// The sessions of up to 16 nodes, by name. Failed sessions take precedence. `ironlb bgp` shows all sessions.
    #[schemars(extend("x-kubernetes-map-type" = "atomic"))]
    pub nodes_peer_status: Option<BTreeMap<String, NodePeerStatus>>,
    /// Conditions; OpenELB writes none.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Option<Vec<Condition>>,
}

/// One node's session.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct NodePeerStatus {
    /// The session.
    pub peer_state: Option<PeerState>,
    /// Its timers.
    pub timers_state: Option<TimersState>,
}

/// The state of a session.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PeerState {
    /// Never written; in the form because OpenELB's has it.
    pub auth_password: Option<String>,
    /// The description.
    pub description: Option<String>,
    /// The peer group.
    pub peer_group: Option<String>,
    /// The peer's address.
    pub neighbor_address: Option<String>,
    /// `IDLE`, `CONNECT`, `ACTIVE`, `OPENSENT`, `OPENCONFIRM` or `ESTABLISHED`.
    pub session_state: Option<String>,
    /// Present only when the session is not administratively up.
    pub admin_state: Option<String>,
    /// The peer's BGP identifier.
    pub router_id: Option<String>,
    /// The own AS number.
    pub local_as: Option<Asn>,
    /// The peer's AS number.
    pub peer_as: Option<Asn>,
    /// 1 for an external peer, absent for an internal one.
    pub peer_type: Option<i64>,
    /// GoBGP's number for `removePrivateAs`.
    pub remove_private_as: Option<i64>,
    /// GoBGP's number for `sendCommunity`.
    pub send_community: Option<i64>,
    /// Messages that wait to be sent.
    pub out_q: Option<i64>,
    /// How often the session went down.
    pub flops: Option<i64>,
    /// Route flap damping is on.
    pub route_flap_damping: Option<bool>,
    /// Messages by type and direction.
    pub messages: Option<Messages>,
    /// Lengths of the queues.
    pub queues: Option<Queues>,
}

/// Messages by direction.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Messages {
    /// From the peer.
    pub received: Option<MessageCounts>,
    /// To the peer.
    pub sent: Option<MessageCounts>,
}

/// Messages by type, each count as text.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MessageCounts {
    /// NOTIFICATION.
    pub notification: Option<String>,
    /// UPDATE.
    pub update: Option<String>,
    /// OPEN.
    pub open: Option<String>,
    /// KEEPALIVE.
    pub keepalive: Option<String>,
    /// ROUTE-REFRESH.
    pub refresh: Option<String>,
    /// Not understood.
    pub discarded: Option<String>,
    /// All types.
    pub total: Option<String>,
    /// UPDATEs that withdraw.
    pub withdraw_update: Option<String>,
    /// Prefixes withdrawn.
    pub withdraw_prefix: Option<String>,
}

/// Lengths of the queues.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Queues {
    /// Received and not yet handled.
    pub input: Option<i64>,
    /// Waiting to be sent.
    pub output: Option<i64>,
}

/// The timers of a session: intervals as text in seconds, moments in the form of RFC 3339.
#[skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TimersState {
    /// Between attempts to connect.
    pub connect_retry: Option<String>,
    /// The configured hold time.
    pub hold_time: Option<String>,
    /// Between KEEPALIVEs.
    pub keepalive_interval: Option<String>,
    /// Between two advertisements of one prefix.
    pub minimum_advertisement_interval: Option<String>,
    /// The hold time both sides agreed on.
    pub negotiated_hold_time: Option<String>,
    /// When the session came up.
    pub uptime: Option<String>,
    /// When the session went down.
    pub downtime: Option<String>,
}
