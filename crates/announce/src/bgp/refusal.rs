//! Why a BgpPeer that selects this node gets no session.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Asn, BgpPeer, InterfaceName, IpFamily, Neighbor, Reason};

/// A BgpPeer that selects this node but gets no session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedPeer {
    /// Its `peering` is never `None`.
    pub peer: Arc<BgpPeer>,
    pub local_asn: Asn,
    pub reason: NoSession,
}

/// Why this node does not try to open a session for a BgpPeer that selects it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NoSession {
    /// Another BgpPeer has the session with this neighbor. A node has one session with each neighbor.
    SameNeighbor { peer: String },
    /// The BgpPeer and the BgpConf have no family in common.
    NoCommonFamily { families: Vec<IpFamily> },
    /// Another load balancer still advertises this address of an Eip, and ironlb has nothing to advertise.
    WaitingForTakeOver { address: IpAddr },
    /// The default route of this node has no such next hop.
    NoDefaultGateway { requested: Neighbor },
    /// The source interface is missing, or has no address of the router's family.
    NoSourceAddress { interface: InterfaceName, family: IpFamily },
}

impl NoSession {
    /// The row of this case in the table of reasons.
    #[must_use]
    pub fn reason(&self) -> Reason {
        match self {
            Self::SameNeighbor { .. } => Reason::DuplicateNeighbor,
            Self::NoCommonFamily { .. } => Reason::AddressFamilyNotEnabled,
            Self::WaitingForTakeOver { .. } => Reason::OtherLoadBalancer,
            Self::NoDefaultGateway { .. } => Reason::NoDefaultGateway,
            Self::NoSourceAddress { .. } => Reason::NoSourceAddress,
        }
    }
}

impl fmt::Display for NoSession {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SameNeighbor { peer } => {
                write!(
                    f,
                    "BgpPeer {peer} already uses this neighbor; change spec.nodeSelector of this BgpPeer, so that it \
                     no longer selects this node"
                )
            }
            Self::NoCommonFamily { families } => {
                let names: Vec<String> = families.iter().map(ToString::to_string).collect();
                write!(
                    f,
                    "the BgpPeer enables {}, but spec.families of the BgpConf does not; enable the same address family \
                     in both",
                    names.join(" and ")
                )
            }
            Self::NoDefaultGateway { requested } => {
                write!(f, "the node has no {requested}; add a default route, or change spec.conf.neighborDiscovery")
            }
            Self::NoSourceAddress { interface, family } => write!(
                f,
                "the node has no interface {interface} with an {family} address; add one, or change \
                 spec.sourceInterface"
            ),
            Self::WaitingForTakeOver { address } => write!(
                f,
                "another load balancer still serves {address}, and a router accepts only one session per node; \
                 continue with the migration guide"
            ),
        }
    }
}
