//! Why a node does not advertise a vip in BGP, if its speaker does not report the reason.
//!
//! A speaker reports only reasons of its own sessions, or one reason for all nodes. The other reasons follow from the node, the Eip and the
//! endpoints. They have the same names as the speakers' reasons.

use std::collections::BTreeSet;
use std::fmt;

use ironlb_ipam::Vip;
use ironlb_model::{
    Announcement, DrainCause, Eip, EipName, IpFamily, Node, NodeName, Service, Snapshot, SpeakerReport, TrafficPolicy,
    WithheldVip,
};

/// Why a node does not advertise a vip. The reason comes from the objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Silent {
    NodeNotReady,
    /// The speaker has never reported.
    NoSpeaker,
    SpeakerNotReady,
    /// The `nodeSelector` of the Eip does not match the node.
    NodeNotSelected(EipName),
    /// The policy is `Local`, and the node has no endpoint that takes connections.
    NoLocalEndpoint,
    /// The node has no session with a BgpPeer that may have the route.
    NoBgpPeer,
    /// No session with such a BgpPeer is established. Each BgpPeer has its last error.
    NoSession(Vec<(String, Option<String>)>),
    Draining(DrainCause),
    /// The node is cordoned or excluded, and other nodes are not.
    OthersPreferred,
    /// The report of the speaker does not list all its vips.
    NotListed,
    /// The objects show no reason.
    NotYetAnnounced,
}

impl Silent {
    #[must_use]
    pub fn category(&self) -> &'static str {
        match self {
            Self::NodeNotReady => "NodeNotReady",
            Self::NoSpeaker => "NoSpeaker",
            Self::SpeakerNotReady => "SpeakerNotReady",
            Self::NodeNotSelected(_) => "NodeNotSelected",
            Self::NoLocalEndpoint => "NoLocalEndpoint",
            Self::NoBgpPeer => "NoBgpPeer",
            Self::NoSession(_) => "NoSession",
            Self::Draining(_) => "Draining",
            Self::OthersPreferred => "OthersPreferred",
            Self::NotListed => "NotListed",
            Self::NotYetAnnounced => "NotYetAnnounced",
        }
    }
}

impl fmt::Display for Silent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NodeNotReady => f.write_str("the node is not Ready, so its last report does not count"),
            Self::NoSpeaker => f.write_str("no speaker of this node has reported: see the pods of the DaemonSet ironlb-speaker"),
            Self::SpeakerNotReady => f.write_str("the report of this node does not count: its speaker starts, has ended, or cannot reach the API server"),
            Self::NodeNotSelected(eip) => write!(f, "the nodeSelector of Eip {eip} does not match this node"),
            Self::NoLocalEndpoint => {
                f.write_str("the Service has externalTrafficPolicy Local and no endpoint on this node can take a connection")
            }
            Self::NoBgpPeer => f.write_str(
                "it has no session with a BgpPeer that may have this address; see spec.nodeSelector of the BgpPeers and spec.bgp.peers of \
                 the Eip",
            ),
            Self::NoSession(peers) => {
                let sessions: Vec<String> = peers
                    .iter()
                    .map(|(peer, why)| format!("{peer}: {}", why.as_deref().unwrap_or("not established yet")))
                    .collect();
                write!(f, "no session is established ({})", sessions.join("; "))
            }
            Self::Draining(cause) => write!(f, "this node is drained ({})", cause.category()),
            Self::OthersPreferred => {
                f.write_str("this node is cordoned, without network or excluded from load balancing, and other nodes advertise this address")
            }
            Self::NotListed => f.write_str("the Speaker of this node lists only a part of its vips, and this address is not in the list"),
            Self::NotYetAnnounced => f.write_str("this node has not reported yet whether it advertises the address"),
        }
    }
}

/// The reasons that each speaker reports only for its own sessions.
const OF_ONE_NODE: [&str; 3] = ["NoSession", "FamilyNotCarried", "RejectedByPolicy"];

/// The nodes that do not advertise this vip and do not report why. Empty if the vip is not in BGP or not written yet, or if one node
/// reports a reason for all nodes.
pub(crate) fn nodes(
    snapshot: &Snapshot,
    vip: &Vip,
    service: &Service,
    advertising: &[(NodeName, BTreeSet<String>)],
    withheld: &[(NodeName, WithheldVip)],
) -> Vec<(NodeName, Silent)> {
    let eip = vip.eip.as_ref().and_then(|name| snapshot.eips.get(name));
    let Some(eip) = eip.filter(|eip| eip.announcement == Announcement::Bgp && !vip.is_new) else { return Vec::new() };
    // If one speaker reports for all nodes, the others have no reason of their own.
    let is_of_all = |(_, withheld): &(NodeName, WithheldVip)| !OF_ONE_NODE.contains(&withheld.reason.as_str());
    if !snapshot.openelb.is_empty() || advertising.is_empty() && withheld.iter().any(is_of_all) {
        return Vec::new();
    }
    let has_reported =
        |node: &NodeName| advertising.iter().any(|(one, _)| one == node) || withheld.iter().any(|(one, _)| one == node);
    let silent = snapshot.nodes.values().filter(|node| !has_reported(&node.name));
    silent
        .map(|node| {
            (node.name.clone(), why(snapshot, node, eip, service, IpFamily::of(vip.address), !advertising.is_empty()))
        })
        .collect()
}

fn why(snapshot: &Snapshot, node: &Node, eip: &Eip, service: &Service, family: IpFamily, others_do: bool) -> Silent {
    let Some(report) = snapshot.speakers.get(&node.name) else { return Silent::NoSpeaker };
    if !node.ready {
        return Silent::NodeNotReady;
    }
    if !report.ready {
        return Silent::SpeakerNotReady;
    }
    if eip.node_selector.as_ref().is_some_and(|selector| !selector.matches(&node.labels)) {
        return Silent::NodeNotSelected(eip.name.clone());
    }
    let endpoints = snapshot.endpoints.get(&service.id);
    if service.traffic_policy == TrafficPolicy::Local && endpoints.is_some_and(|all| !all.usable_on(&node.name, family))
    {
        return Silent::NoLocalEndpoint;
    }
    without_session(report, eip).unwrap_or(match node.drain {
        Some(cause) if others_do => Silent::Draining(cause),
        None if others_do && (node.cordoned || node.excluded || node.network_unavailable) => Silent::OthersPreferred,
        _ if report.bgp.advertised_count > u64::try_from(report.bgp.advertised.len()).unwrap_or(u64::MAX) => {
            Silent::NotListed
        }
        _ => Silent::NotYetAnnounced,
    })
}

fn without_session(report: &SpeakerReport, eip: &Eip) -> Option<Silent> {
    let may_have = |peer: &String| eip.routes.allows(peer);
    if report.bgp.established.keys().any(may_have) {
        return None;
    }
    let down = report.bgp.down.iter().filter(|(peer, _)| may_have(peer));
    let down: Vec<(String, Option<String>)> = down.map(|(peer, why)| (peer.clone(), why.clone())).collect();
    Some(if down.is_empty() { Silent::NoBgpPeer } else { Silent::NoSession(down) })
}

#[cfg(test)]
mod tests;
