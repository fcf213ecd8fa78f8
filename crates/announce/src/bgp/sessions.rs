//! The BGP sessions that this node should have.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Asn, BgpPeer, FamilySettings, GracefulRestart, IpFamily, NodeName, Peering, Reason, Snapshot};

use super::identity::{BgpIdentity, default_conf};
use crate::LocalView;

/// A session: a BgpPeer that selects this node, completed from the BgpConf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionSpec {
    /// Its `peering` is never `None`.
    pub peer: Arc<BgpPeer>,
    pub local_asn: Asn,
    /// The families to negotiate. Never empty.
    pub families: BTreeMap<IpFamily, FamilySettings>,
    /// From the BgpPeer, or else from the BgpConf.
    pub graceful_restart: Option<GracefulRestart>,
    /// The nodes that the BgpPeer does not select. With `sendMax` above 1, the nodes with a session advertise paths to them.
    pub unselected: BTreeSet<NodeName>,
}

impl SessionSpec {
    #[must_use]
    pub fn peering(&self) -> Option<&Peering> {
        self.peer.peering.as_ref()
    }

    #[must_use]
    pub fn is_internal(&self) -> bool {
        self.peering().is_some_and(|peering| peering.asn == self.local_asn)
    }
}

/// A BgpPeer that selects this node but gets no session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedPeer {
    /// Its `peering` is never `None`.
    pub peer: Arc<BgpPeer>,
    pub local_asn: Asn,
    pub reason: NoSession,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoSession {
    /// Another BgpPeer has the session with this neighbour. A node has one session with each neighbour.
    SameNeighbor { peer: String },
    /// The BgpPeer and the BgpConf have no family in common.
    NoCommonFamily { families: Vec<IpFamily> },
    /// Another load balancer still advertises this address of an Eip, and ironlb has nothing to advertise.
    WaitingForTakeOver { address: IpAddr },
}

impl NoSession {
    /// The row of this case in the table of reasons.
    #[must_use]
    pub fn reason(&self) -> Reason {
        match self {
            Self::SameNeighbor { .. } => Reason::DuplicateNeighbor,
            Self::NoCommonFamily { .. } => Reason::AddressFamilyNotEnabled,
            Self::WaitingForTakeOver { .. } => Reason::OtherLoadBalancer,
        }
    }
}

impl fmt::Display for NoSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SameNeighbor { peer } => {
                write!(
                    f,
                    "BgpPeer {peer} has the session with this neighbour; delete one of the two, or let them select other nodes"
                )
            }
            Self::NoCommonFamily { families } => {
                let names: Vec<String> = families.iter().map(ToString::to_string).collect();
                write!(
                    f,
                    "the BgpPeer has {}, but spec.families of the BgpConf does not; change one of the two",
                    names.join(" and ")
                )
            }
            Self::WaitingForTakeOver { address } => write!(
                f,
                "another load balancer still serves {address}, and a router accepts only one session from a node; remove that load balancer"
            ),
        }
    }
}

/// The sessions, and the BgpPeers that select this node but get no session, by name. If two BgpPeers have one neighbour, the name that
/// sorts first gets the session. While ironlb waits for the take-over of the address `awaited`, no BgpPeer gets one.
pub(super) fn sessions(
    snapshot: &Snapshot,
    view: &LocalView,
    own: &BgpIdentity,
    awaited: Option<IpAddr>,
) -> (BTreeMap<String, SessionSpec>, BTreeMap<String, RefusedPeer>) {
    let mut sessions: BTreeMap<String, SessionSpec> = BTreeMap::new();
    let mut refused = BTreeMap::new();
    let Some((conf, node)) = default_conf(snapshot).zip(snapshot.nodes.get(&view.node)) else {
        return (sessions, refused);
    };
    for (name, peer) in &snapshot.bgp_peers {
        let Some(peering) = peer.peering.as_ref().filter(|peering| peering.selects(node)) else { continue };
        let local_asn = peering.local_asn.unwrap_or(own.asn);
        let has_same = |other: &SessionSpec| other.peering().is_some_and(|other| other.neighbor == peering.neighbor);
        let same = sessions.iter().find(|(_, other)| has_same(other)).map(|(name, _)| name.clone());
        let families: BTreeMap<IpFamily, FamilySettings> = peering
            .families
            .iter()
            .filter(|(family, _)| conf.families.contains(family))
            .map(|(family, settings)| (*family, *settings))
            .collect();
        let without_family = || NoSession::NoCommonFamily { families: peering.families.keys().copied().collect() };
        let reason = same.map(|peer| NoSession::SameNeighbor { peer }).or(families.is_empty().then(without_family));
        if let Some(reason) = reason.or(awaited.map(|address| NoSession::WaitingForTakeOver { address })) {
            refused.insert(name.clone(), RefusedPeer { peer: Arc::clone(peer), local_asn, reason });
            continue;
        }
        let session = SessionSpec {
            peer: Arc::clone(peer),
            local_asn,
            families,
            graceful_restart: peering.graceful_restart.or(conf.graceful_restart),
            unselected: snapshot.nodes.values().filter(|n| !peering.selects(n)).map(|n| n.name.clone()).collect(),
        };
        sessions.insert(name.clone(), session);
    }
    (sessions, refused)
}

/// An address that another load balancer gave to a Service of ours, and that ironlb will advertise after the take-over.
///
/// A router accepts one session from a node. A session of ironlb without routes could replace that of the other load balancer.
pub(super) fn awaited(snapshot: &Snapshot) -> Option<IpAddr> {
    let mut eips = snapshot.eips.values().filter(|eip| eip.in_bgp()).peekable();
    eips.peek()?;
    let ours = snapshot.services.values().filter(|service| !service.deleting && snapshot.settings.serves(service));
    let mut foreign = ours.filter(|service| !service.is_assigned()).flat_map(|service| service.addresses());
    foreign.find(|address| eips.clone().any(|eip| eip.pool.contains(*address)))
}
