//! Facts that one speaker knows and the snapshot does not show: its own node, which nodes are alive, and which vips
//! they own.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use ironlb_model::{
    BlockedPath, DefaultGateway, ExcludeLabel, Health, InterfaceName, Interfaces, IpFamily, LinkQuality, MacAddr,
    NodeFaults, NodeName, Prefix, RouterIdentity, Timestamp,
};

/// What a decision needs to know of a BGP session that is up. The speaker takes it from the status of the session, for
/// [`LocalView::established`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Established {
    pub local_address: IpAddr,
    pub families: BTreeSet<IpFamily>,
    pub router: RouterIdentity,
    /// True if graceful restart was negotiated.
    pub keeps_routes: bool,
}

/// The families of some sessions, by the name of the BgpPeer.
pub(crate) type Sessions = BTreeMap<String, BTreeSet<IpFamily>>;

/// A probe to kube-proxy on this node: does it serve this Service?
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ProxyProbe {
    /// The node's address and the Service's `healthCheckNodePort`.
    pub address: SocketAddr,
    /// When the vip began to wait. The answer to an earlier probe does not count.
    pub since: Timestamp,
}

/// What kube-proxy has answered to a [`ProxyProbe`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProxyAnswer {
    /// Status 503, without an endpoint on this node.
    NotYet,
    /// Status 503, although kube-proxy has an endpoint on this node. It may serve, for example if only its rules for the
    /// other family fail.
    Unhealthy,
    /// Status 200.
    Serves,
}

/// For each interface: see [`ReportedInterface::on_link_prefixes`](ironlb_model::ReportedInterface::on_link_prefixes).
pub type OnLinkPrefixes = BTreeMap<InterfaceName, Vec<Prefix>>;

/// What one speaker knows beside the snapshot.
///
/// Crate `speaker-core` builds it for each [`step()`](crate::step()), from the hellos on its LANs and the facts about
/// this node. The views of two nodes can differ, so both may elect themselves. Their claims then decide.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalView {
    pub node: NodeName,
    pub interfaces: Interfaces,
    pub on_link_prefixes: OnLinkPrefixes,
    /// For each `can_reach:` target of an Eip: the interface of this node's route to the target, if there is a route.
    pub can_reach: BTreeMap<IpAddr, InterfaceName>,
    /// The default gateways of this node.
    pub gateways: BTreeSet<IpAddr>,
    /// All next hops of the default routes. `gateways` has only one for each family.
    pub default_next_hops: BTreeSet<DefaultGateway>,
    /// The nodes that are alive and ready, including this node.
    pub candidates: BTreeSet<NodeName>,
    /// The nodes that have lost their cluster link or the API server, by their hellos. This node may be one of them.
    pub unhealthy: BTreeMap<NodeName, Health>,
    /// For each LAN of this node: the nodes whose links there are not good. This node may be one of them.
    pub bad_links: BTreeMap<InterfaceName, BTreeMap<NodeName, LinkQuality>>,
    /// The vips of this node for which its link counts as lossy, because a flood to another vip fills it.
    pub crowded_out: BTreeSet<IpAddr>,
    /// Since when the objects of this speaker have been current. `None` if they are not.
    pub current_since: Option<Timestamp>,
    /// For each LAN of this node: the addresses that nodes have there, by their hellos. They show that two subnets are
    /// on one LAN.
    pub lans: BTreeMap<InterfaceName, BTreeSet<IpAddr>>,
    /// The owner of each vip, by the claims of the nodes that are alive.
    pub owners: BTreeMap<IpAddr, NodeName>,
    /// New vips that a host outside the cluster uses, and the MAC address of the host.
    pub used: BTreeMap<IpAddr, MacAddr>,
    /// The vips of other nodes for which the owner is not the only host that answers, and the hosts that answer.
    pub wrong_answers: BTreeMap<IpAddr, BTreeSet<MacAddr>>,
    /// What this speaker has found wrong with its node.
    pub faults: NodeFaults,
    /// The families in which this node forwards packets of connections that it does not know.
    pub forwards: BTreeSet<IpFamily>,
    /// The paths on which forwarded packets do not reach this node.
    pub blocked_paths: BTreeSet<BlockedPath>,
    /// True while this node checks its paths after an uncordon. A new route would move connections before the result.
    pub is_returning: bool,
    /// True if other nodes forward packets of this node's connections.
    pub receives_forwarded: bool,
    /// The established BGP sessions, by the name of the BgpPeer.
    pub established: BTreeMap<String, Established>,
    /// The BgpPeers whose session an edit has ended, while the router keeps the routes.
    pub reconnecting: BTreeSet<String>,
    /// The aggregates without a discard route in the kernel. The node sends packets for their unused addresses back to
    /// a router.
    pub looping: BTreeSet<Prefix>,
    /// The last answer of kube-proxy on this node to each probe.
    pub proxy_answers: BTreeMap<ProxyProbe, ProxyAnswer>,
    /// Of the vips that wait for kube-proxy: those that another node owns or offers in Layer 2, with that node.
    pub answered_by_others: BTreeMap<IpAddr, NodeName>,
    pub exclude_label: ExcludeLabel,
}

impl LocalView {
    /// A speaker that knows nothing yet.
    #[must_use]
    pub fn new(node: NodeName) -> Self {
        Self {
            node,
            interfaces: Interfaces::default(),
            on_link_prefixes: OnLinkPrefixes::new(),
            can_reach: BTreeMap::new(),
            gateways: BTreeSet::new(),
            default_next_hops: BTreeSet::new(),
            candidates: BTreeSet::new(),
            unhealthy: BTreeMap::new(),
            bad_links: BTreeMap::new(),
            crowded_out: BTreeSet::new(),
            current_since: None,
            lans: BTreeMap::new(),
            owners: BTreeMap::new(),
            used: BTreeMap::new(),
            wrong_answers: BTreeMap::new(),
            faults: NodeFaults::default(),
            forwards: BTreeSet::new(),
            blocked_paths: BTreeSet::new(),
            is_returning: false,
            receives_forwarded: false,
            established: BTreeMap::new(),
            reconnecting: BTreeSet::new(),
            looping: BTreeSet::new(),
            proxy_answers: BTreeMap::new(),
            answered_by_others: BTreeMap::new(),
            exclude_label: ExcludeLabel::default(),
        }
    }
}
