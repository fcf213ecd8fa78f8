//! What keeps a node from announcing, as far as its objects show it. The rules are in
//! `crates/model/src/election/eligibility.rs`.

use std::collections::BTreeMap;
use std::fmt;

use ironlb_model::{
    Choices, DrainCause, Eip, EipName, Holders, InterfaceName, Node, NodeIndex, NodeName, NodeRank, NodeSet, Reason,
    Service, Snapshot, SpeakerReport,
};

/// One of the two ways to announce a vip. An Eip may have both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Protocol {
    Layer2,
    Bgp,
}

/// Why a node does not announce a vip. The reason comes from the objects. A node with a later reason is nearer to
/// announcing.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Obstacle {
    NodeNotReady,
    /// The speaker has never reported.
    NoSpeaker,
    SpeakerNotReady,
    /// The `nodeSelector` of the Eip does not match the node.
    NodeNotSelected(EipName),
    /// No endpoint can take a connection.
    NoEndpoints,
    /// The interface with the subnet of the vip is down.
    InterfaceDown(InterfaceName),
    /// Only other nodes have the subnet of the vip.
    NotOnSubnet,
    /// The policy is `Local`, and the node has no endpoint that takes connections.
    NoLocalEndpoint,
    /// The node has no session with a BgpPeer that may have the route.
    NoBgpPeer,
    /// No session with such a BgpPeer is established. Each BgpPeer has its last error.
    NoSession(Vec<(String, Option<String>)>),
    Draining(DrainCause),
    /// The node is cordoned or excluded, and other nodes are not.
    OthersPreferred,
    /// The node has just booted, and other nodes advertise the vip.
    NodeBooting,
    /// The report of the speaker does not list all its vips.
    NotListed,
    /// Another Service with the policy `Local` has the vip too. The speakers choose the nodes by the pods of both.
    SharedWithLocal,
    /// The objects show no reason.
    NotYetAnnounced,
}

impl Obstacle {
    #[must_use]
    pub fn reason(&self) -> Reason {
        match self {
            Self::NodeNotReady => Reason::NodeNotReady,
            Self::NoSpeaker | Self::SpeakerNotReady => Reason::SpeakerNotReady,
            Self::NodeNotSelected(_) => Reason::NodeNotSelected,
            Self::NoEndpoints => Reason::NoEndpoints,
            Self::InterfaceDown(_) => Reason::InterfaceDown,
            Self::NotOnSubnet => Reason::NodeNotOnSubnet,
            Self::NoLocalEndpoint => Reason::NoLocalEndpoint,
            Self::NoBgpPeer => Reason::NoBgpPeer,
            Self::NoSession(_) => Reason::BgpSessionDown,
            Self::Draining(_) => Reason::NodeDrained,
            Self::OthersPreferred | Self::NodeBooting => Reason::OtherNodePreferred,
            Self::NotListed => Reason::StatusTruncated,
            Self::SharedWithLocal => Reason::Shared,
            Self::NotYetAnnounced => Reason::NotYetAnnounced,
        }
    }
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NodeNotReady => f.write_str("the node is not Ready, so its last report is ignored"),
            Self::NoSpeaker => f.write_str(
                "there is no Speaker object for this node: \
                 check the ironlb-speaker pods",
            ),
            Self::SpeakerNotReady => f.write_str(
                "this node's report is ignored: its speaker is starting, has exited, \
                 or cannot reach the API server",
            ),
            Self::NodeNotSelected(eip) => write!(f, "the nodeSelector of Eip {eip} does not match this node"),
            Self::NoEndpoints => {
                f.write_str("no endpoint can accept connections; check that the selector matches ready pods")
            }
            Self::InterfaceDown(interface) => write!(f, "interface {interface} is down or has no carrier"),
            Self::NotOnSubnet => f.write_str("another node is on the subnet of this address and this one is not"),
            Self::NoLocalEndpoint => f.write_str(
                "the Service has externalTrafficPolicy Local and no endpoint on this node can accept connections",
            ),
            Self::NoBgpPeer => f.write_str(
                "it has no session with a BgpPeer that is allowed to receive this route; \
                 see spec.nodeSelector of the BgpPeers and the peers in spec.bgp of the Eip",
            ),
            Self::NoSession(peers) => {
                let sessions: Vec<String> = peers
                    .iter()
                    .map(|(peer, why)| format!("{peer}: {}", why.as_deref().unwrap_or("not established yet")))
                    .collect();
                write!(f, "no session is established ({})", sessions.join("; "))
            }
            Self::Draining(cause) => write!(f, "this node is drained ({})", cause.category()),
            Self::OthersPreferred => f.write_str(
                "this node is cordoned, has no network, or is excluded from load balancing, \
                     and other nodes advertise this address",
            ),
            Self::NodeBooting => f.write_str(
                "this node has just booted, and other nodes advertise this address; waiting for the kube-proxy health \
                 check and speaker.bootDelay",
            ),
            Self::NotListed => {
                f.write_str("this node's Speaker has a truncated address list that does not include this address")
            }
            Self::SharedWithLocal => f.write_str(
                "another Service on this address has externalTrafficPolicy Local, so its pods also decide which nodes \
                 advertise; run `ironlb explain` for that Service",
            ),
            Self::NotYetAnnounced => f.write_str("this node has not yet reported whether it announces the address"),
        }
    }
}

/// The nodes of each entry of `layer2.preferredNodeSelectors`, without those that the Eip does not select.
pub(crate) fn preferred_nodes(snapshot: &Snapshot, eip: &Eip) -> Vec<Vec<NodeName>> {
    let mut groups = vec![Vec::new(); eip.preferred_nodes.len()];
    for node in snapshot.nodes.values() {
        if let Some(position) = eip.preference_for(node)
            && eip.selects(node)
        {
            groups[position].push(node.name.clone());
        }
    }
    groups
}

/// What keeps this node from announcing any address of the Eip in this protocol.
pub(crate) fn obstacle(snapshot: &Snapshot, node: &Node, eip: &Eip, protocol: Protocol) -> Option<Obstacle> {
    if let Some(obstacle) = node_obstacle(snapshot, node, eip) {
        return Some(obstacle);
    }
    match protocol {
        Protocol::Layer2 => None,
        Protocol::Bgp => session_obstacle(snapshot.speakers.get(&node.name)?, eip),
    }
}

/// What keeps this node from announcing any address of the Eip, whatever the protocol.
pub(crate) fn node_obstacle(snapshot: &Snapshot, node: &Node, eip: &Eip) -> Option<Obstacle> {
    match snapshot.speakers.get(&node.name) {
        None => Some(Obstacle::NoSpeaker),
        Some(_) if !snapshot.is_alive(node) => Some(Obstacle::NodeNotReady),
        Some(report) if !report.ready => Some(Obstacle::SpeakerNotReady),
        Some(_) => (!eip.selects(node)).then(|| Obstacle::NodeNotSelected(eip.name.clone())),
    }
}

pub(crate) fn session_obstacle(report: &SpeakerReport, eip: &Eip) -> Option<Obstacle> {
    let may_have = |peer: &String| eip.routes.allows(peer);
    if report.bgp.established.keys().any(may_have) {
        return None;
    }
    let down = report.bgp.down.iter().filter(|(peer, _)| may_have(peer));
    let down: Vec<(String, Option<String>)> = down.map(|(peer, why)| (peer.clone(), why.clone())).collect();
    Some(if down.is_empty() { Obstacle::NoBgpPeer } else { Obstacle::NoSession(down) })
}

/// The objects do not show since when a condition lasts, so it counts at once.
pub(crate) fn rank(node: &Node) -> NodeRank {
    NodeRank::of(node, node.excluded, !node.ready, node.network_unavailable)
}

/// The nodes that the endpoints of the holders keep from announcing a vip of `service`.
pub(crate) fn endpoint_obstacles<'a>(
    snapshot: &'a Snapshot,
    holders: &Holders,
    service: &Service,
    is_able: impl Fn(&Node) -> bool,
) -> BTreeMap<&'a NodeName, Obstacle> {
    let nodes: Vec<_> = snapshot.nodes.values().collect();
    let index = NodeIndex::new(snapshot.nodes.keys());
    let preferred = vec![NodeSet::of(&nodes, |node| node.drain.is_none())];
    let choices = || Choices { able: NodeSet::of(&nodes, |node| is_able(node)), preferred };
    let Some(allowed) = holders.nodes_with_endpoint(&index, choices) else {
        return snapshot.nodes.keys().map(|name| (name, Obstacle::NoEndpoints)).collect();
    };

    // If a node could serve this Service, another Service of the vip excludes it.
    let of_service = holders.nodes_by_service(&index).find(|(one, _)| one.id == service.id).map(|(_, nodes)| nodes);
    let lacks_endpoint = |n| of_service.as_ref().is_some_and(|nodes| !nodes.contains(n));
    let obstacle = |n| if lacks_endpoint(n) { Obstacle::NoLocalEndpoint } else { Obstacle::SharedWithLocal };
    let excluded = snapshot.nodes.keys().enumerate().filter(|(n, _)| !allowed.contains(*n));
    excluded.map(|(n, name)| (name, obstacle(n))).collect()
}
