//! The configuration of a router, in terms that all four daemons know.

use std::net::IpAddr;

/// The BGP daemon that a router runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Software {
    /// FRR 8 or 10: zebra, bgpd and bfdd. Writes kernel routes.
    Frr,
    /// BIRD 2. Writes kernel routes.
    Bird,
    /// GoBGP 3. No kernel routes, no BFD.
    GoBgp,
    /// OpenBGPD 7 or 8. No kernel routes on Linux, no BFD.
    OpenBgpd,
}

impl Software {
    /// True if the daemon has BFD and writes routes into the kernel.
    pub fn forwards(self) -> bool {
        matches!(self, Self::Frr | Self::Bird)
    }

    pub(super) fn package_hint(self) -> String {
        let package = match self {
            Self::Frr => "frr",
            Self::Bird => "bird2",
            Self::GoBgp => "gobgpd",
            Self::OpenBgpd => "openbgpd",
        };
        format!("is Debian's package {package} installed? (`make prerequisites` installs it)")
    }
}

/// The configuration of a router.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RouterConfig {
    pub asn: u32,
    pub port: u16,
    /// Its BGP neighbors.
    pub neighbors: Vec<Neighbor>,
    /// Prefixes of both families that the router announces.
    pub originate: Vec<String>,
    pub bfd_peers: Vec<BfdPeer>,
    /// Lines in the daemon's own syntax. They are added to its main file.
    pub extra: String,
    /// The name and the text of a file that replaces the generated one: `bgpd.conf` for FRR, `bird.conf` for BIRD.
    pub file: Option<(String, String)>,
}

impl RouterConfig {
    /// A router with this AS number that listens on port 179 and has no neighbors.
    pub fn new(asn: u32) -> Self {
        Self {
            asn,
            port: 179,
            neighbors: Vec::new(),
            originate: Vec::new(),
            bfd_peers: Vec::new(),
            extra: String::new(),
            file: None,
        }
    }

    #[must_use]
    pub fn neighbor(mut self, neighbor: Neighbor) -> Self {
        self.neighbors.push(neighbor);
        self
    }

    /// Adds a prefix that the router announces.
    #[must_use]
    pub fn originate(mut self, prefix: &str) -> Self {
        self.originate.push(prefix.to_owned());
        self
    }

    #[must_use]
    pub fn bfd_peer(mut self, peer: BfdPeer) -> Self {
        self.bfd_peers.push(peer);
        self
    }

    pub(super) fn originates(&self, ipv6: bool) -> impl Iterator<Item = &String> {
        self.originate.iter().filter(move |prefix| prefix.contains(':') == ipv6)
    }
}

/// BFD timers of a router.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bfd {
    /// The minimum receive interval in milliseconds.
    pub receive_ms: u32,
    /// The minimum transmit interval in milliseconds.
    pub transmit_ms: u32,
    /// The number of missing packets that ends the session.
    pub multiplier: u8,
}

impl Bfd {
    /// The same interval for both directions.
    pub fn each(millis: u32, multiplier: u8) -> Self {
        Self { receive_ms: millis, transmit_ms: millis, multiplier }
    }
}

/// A BFD session without BGP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BfdPeer {
    pub address: IpAddr,
    pub bfd: Bfd,
    /// True for several hops (port 4784).
    pub multihop: bool,
    /// The password of key 1, for meticulous keyed SHA1. Only BIRD has it, and uses it for all peers at the same
    /// distance.
    pub password: Option<String>,
}

/// A BGP neighbor. The defaults are those of most routers: both sides connect, one hop, a hold time of 9 s. A session
/// over IPv4 carries IPv4 routes, a session over IPv6 carries IPv6 routes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Neighbor {
    pub address: IpAddr,
    pub asn: u32,
    /// The port to connect to.
    pub port: u16,
    /// The hold time in seconds. Keepalives are sent after a third of it. The default is shorter than that of a router,
    /// because tests wait for it.
    pub hold_time: u16,
    /// True if the session carries IPv4 routes.
    pub ipv4: bool,
    /// True if the session carries IPv6 routes.
    pub ipv6: bool,
    /// The password for TCP MD5.
    pub password: Option<String>,
    /// True if the router only accepts connections, as in `docs/routers.md`. By default both sides connect, so that tests
    /// include collisions.
    pub passive: bool,
    /// The number of hops to the neighbor.
    pub multihop: Option<u8>,
    /// True for GTSM: packets must arrive with a TTL of 255.
    pub ttl_security: bool,
    /// True if the router accepts several paths for a prefix (ADD-PATH).
    pub add_path: bool,
    /// True if the router supports graceful restart, and keeps routes of a restarting neighbor.
    pub graceful_restart: bool,
    /// True if IPv4 routes may have IPv6 next hops (RFC 8950).
    pub extended_next_hop: bool,
    /// True if the router announces itself as the next hop.
    pub next_hop_self: bool,
    /// Timers for BFD on this session.
    pub bfd: Option<Bfd>,
    /// Lines in the daemon's own syntax for this neighbor.
    pub extra: String,
}

impl Neighbor {
    /// A neighbor with this address.
    pub fn new(address: impl Into<IpAddr>, asn: u32) -> Self {
        let address = address.into();
        Self {
            address,
            asn,
            port: 179,
            hold_time: 9,
            ipv4: address.is_ipv4(),
            ipv6: address.is_ipv6(),
            password: None,
            passive: false,
            multihop: None,
            ttl_security: false,
            add_path: false,
            graceful_restart: false,
            extended_next_hop: false,
            next_hop_self: false,
            bfd: None,
            extra: String::new(),
        }
    }

    pub(super) fn keepalive(&self) -> u16 {
        (self.hold_time / 3).max(1)
    }
}

pub(super) fn is_link_local(address: &IpAddr) -> bool {
    matches!(address, IpAddr::V6(v6) if v6.is_unicast_link_local())
}

/// Names and texts of configuration files.
pub(super) type Files = Vec<(String, String)>;
