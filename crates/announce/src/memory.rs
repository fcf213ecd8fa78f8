//! What a speaker remembers from one decision to the next.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{InterfaceName, NodeName, Timestamp};

use crate::data_path::DataPathChanges;
use crate::owners::Owners;
use crate::takeover::Takeover;
use crate::{Boot, Restarts, SessionSpec, VipMap};

/// What a speaker remembers from one decision to the next. Lost when the process ends.
///
/// Crate `speaker-core` keeps the value, and [`step()`](crate::step()) updates it. The caller sets `boot` and
/// `follows_another` at the start. It also keeps `answering` current, because the claims decide for which vips this
/// node answers.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Memory {
    /// The vips for which this node answers, each with the interface.
    pub answering: BTreeMap<IpAddr, InterfaceName>,
    /// True if the last decision saw this node without the label that excludes nodes from load balancing.
    pub was_included: bool,
    /// The vips in `answering` that this node had when it got that label. It hands them over. It keeps vips that it
    /// takes later, so a node that comes back takes nothing back.
    pub excluded_vips: BTreeSet<IpAddr>,
    /// `None` before the first decision.
    pub owners: Option<Arc<Owners>>,
    /// The vips of the last decision. The settings of their Eips stay in use after a user deletes an Eip.
    pub vips: Option<VipMap>,
    /// The vips that got their Service while another node owned them: that node, and the time.
    pub reallocated: BTreeMap<IpAddr, (NodeName, Timestamp)>,
    /// The BGP sessions of the last decision, by the name of the BgpPeer.
    pub sessions: BTreeMap<String, SessionSpec>,
    /// The vips that were advertised in BGP after the last decision.
    pub advertised: BTreeSet<IpAddr>,
    /// The vips that this node will withdraw, each with the time.
    pub leaving: BTreeMap<IpAddr, Timestamp>,
    /// When this node withdraws each route that it keeps for a terminating pod. These vips are not in `leaving`.
    pub kept_for_pods: BTreeMap<IpAddr, Timestamp>,
    /// When this speaker first saw each NotReady node in that state.
    pub not_ready_since: BTreeMap<NodeName, Timestamp>,
    /// The nodes that this speaker has seen with a working network, and since when each has none.
    pub disconnected_since: BTreeMap<NodeName, Option<Timestamp>>,
    /// Whether kube-proxy serves each Service that has an endpoint on this node and policy Local. The key is the vip
    /// and the Service's `healthCheckNodePort`.
    pub proxied: BTreeMap<(IpAddr, u16), Proxied>,
    pub data_path_changes: DataPathChanges,
    pub restarts: Restarts,
    /// True before the first decision, if another speaker ran on this node since the last boot. Routers may still have
    /// the routes of that speaker, so no vip waits for kube-proxy.
    pub follows_another: bool,
    /// Set while this node is booting.
    pub boot: Option<Boot>,
    pub takeover: Takeover,
}

/// Whether kube-proxy on this node serves a Service.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Proxied {
    /// kube-proxy has not confirmed yet that it serves the Service.
    WaitsSince(Timestamp),
    /// kube-proxy has confirmed it, or the wait has reached its limit, or this node announced the vip before.
    Served,
}
