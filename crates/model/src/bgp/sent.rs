//! What a speaker has sent to its routers, for `ironlb bgp routes`.
//!
//! A speaker and a command of different versions exchange these values as JSON, so a new field must be optional.

use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::Prefix;

/// The path of the page with a [`SentByNode`] on the Unix socket of a speaker.
pub const SENT_ROUTES_PATH: &str = "/bgp/routes";

/// The sessions of one speaker.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SentByNode {
    /// The name of the node.
    pub node: String,
    /// Empty while the speaker waits to take over from another one.
    pub sessions: Vec<SentInSession>,
}

/// One session, and the routes that it has sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SentInSession {
    /// The name of the BgpPeer.
    pub peer: String,
    /// `None` if the session is established.
    pub why_down: Option<String>,
    /// In the order of the prefixes.
    pub routes: Vec<SentRoute>,
}

/// One path to a prefix.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SentRoute {
    /// The destination.
    pub prefix: Prefix,
    /// 0 for the path to the node itself, and without ADD-PATH.
    pub path_id: u32,
    /// Many routes share them.
    #[serde(flatten)]
    pub attributes: Arc<SentAttributes>,
    /// See [`RouteAttributes::lowered_because`](crate::RouteAttributes::lowered_because).
    pub lowered_because: Option<std::borrow::Cow<'static, str>>,
}

/// The attributes in the UPDATE. The ORIGIN is always IGP.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SentAttributes {
    /// The next hop.
    pub next_hop: IpAddr,
    /// The second next hop of RFC 2545.
    pub link_local_next_hop: Option<IpAddr>,
    /// The whole AS path.
    pub as_path: Vec<u32>,
    /// Only in iBGP.
    pub local_pref: Option<u32>,
    /// MULTI_EXIT_DISC.
    pub med: Option<u32>,
    /// Such as `65535:0`.
    pub communities: Vec<String>,
    /// Such as `64512:1:2`.
    pub large_communities: Vec<String>,
    /// Eight bytes in hex. The link bandwidth is not among them.
    pub extended_communities: Vec<String>,
    /// In bytes per second.
    pub link_bandwidth: Option<u64>,
}
