//! A BGP route: prefix, next hop and attributes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use crate::{Asn, IpFamily, Prefix};

/// The community of a route that is withdrawn soon (RFC 8326 section 5): 65535:0.
pub const GRACEFUL_SHUTDOWN: u32 = 0xFFFF_0000;

impl IpFamily {
    /// Both families.
    pub const ALL: [Self; 2] = [Self::V4, Self::V6];

    /// The name of the family's unicast routes in logs and statuses: `ipv4-unicast`.
    #[must_use]
    pub const fn afi_safi_name(self) -> &'static str {
        match self {
            Self::V4 => "ipv4-unicast",
            Self::V6 => "ipv6-unicast",
        }
    }
}

/// True if another host can forward packets to this address.
#[must_use]
pub fn is_next_hop(address: IpAddr) -> bool {
    let address = address.to_canonical();
    !(address.is_loopback() || address.is_unspecified() || address.is_multicast() || address == Ipv4Addr::BROADCAST)
}

/// All routes for one peer. Routes with equal attributes share them.
pub type Routes = BTreeMap<RouteKey, Arc<RouteAttributes>>;

/// Identifies a route. The paths of one prefix are adjacent in [`Routes`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RouteKey {
    /// The destination.
    pub prefix: Prefix,
    /// The path identifier (RFC 7911). A peer without ADD-PATH receives only the path with the lowest one.
    pub path_id: u32,
}

impl RouteKey {
    /// The path through this node: its identifier is 0.
    #[must_use]
    pub const fn own(prefix: Prefix) -> Self {
        Self { prefix, path_id: 0 }
    }

    /// The family of the prefix.
    #[must_use]
    pub const fn family(&self) -> IpFamily {
        match self.prefix {
            Prefix::V4(_) => IpFamily::V4,
            Prefix::V6(_) => IpFamily::V6,
        }
    }
}

/// The next hop of a route.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum NextHop {
    /// This node. Each session has its own address for it.
    Own,
    /// Another address.
    Address(IpAddr),
}

/// The path attributes of a route. Its ORIGIN is always IGP.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RouteAttributes {
    /// The next hop.
    pub next_hop: NextHop,
    /// LOCAL_PREF, for internal peers only; `None` is 100.
    pub local_pref: Option<u32>,
    /// MULTI_EXIT_DISC.
    pub med: Option<u32>,
    /// AS_PATH after our own AS number, which each external peer receives in front of it.
    pub as_path: Vec<Asn>,
    /// Communities (RFC 1997).
    pub communities: BTreeSet<u32>,
    /// Large communities (RFC 8092).
    pub large_communities: BTreeSet<[u32; 3]>,
    /// Extended communities (RFC 4360), without the link bandwidth.
    pub ext_communities: BTreeSet<[u8; 8]>,
    /// The link bandwidth (draft-ietf-idr-link-bandwidth), in bytes per second: the weight of this path among several.
    pub link_bandwidth: Option<u64>,
    /// Why the other attributes give the route a low preference. It is only for users, and is not sent.
    pub lowered_because: Option<&'static str>,
}

impl RouteAttributes {
    /// Attributes with this next hop and nothing else.
    #[must_use]
    pub const fn new(next_hop: NextHop) -> Self {
        Self {
            next_hop,
            local_pref: None,
            med: None,
            as_path: Vec::new(),
            communities: BTreeSet::new(),
            large_communities: BTreeSet::new(),
            ext_communities: BTreeSet::new(),
            link_bandwidth: None,
            lowered_because: None,
        }
    }
}
