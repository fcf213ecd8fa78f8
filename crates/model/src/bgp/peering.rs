//! The specs of BgpConf and BgpPeer as typed values.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::num::NonZeroU32;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{InterfaceName, IpFamily, Node, Selector};

/// The port of BGP (RFC 4271 section 2).
pub const BGP_PORT: u16 = 179;

/// An autonomous system number. It is never 0 (RFC 7607).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Asn(NonZeroU32);

impl Asn {
    /// `None` if the number is 0.
    #[must_use]
    pub fn new(number: u32) -> Option<Self> {
        NonZeroU32::new(number).map(Self)
    }

    /// The number.
    #[must_use]
    pub fn get(self) -> u32 {
        self.0.get()
    }

    /// True if the number is private (RFC 6996 section 5): every network may use it, and it must not appear in the
    /// Internet.
    #[must_use]
    pub fn is_private(self) -> bool {
        matches!(self.get(), 64_512..=65_534 | 4_200_000_000..=4_294_967_294)
    }
}

impl fmt::Display for Asn {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The AS numbers that a peer may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum PeerAs {
    /// `conf.peerAs`.
    Number(Asn),
    /// `conf.dynamicAs`: any number except our own.
    External,
}

impl PeerAs {
    /// `None` if only the peer's OPEN shows the number.
    #[must_use]
    pub fn number(self) -> Option<Asn> {
        match self {
            Self::Number(number) => Some(number),
            Self::External => None,
        }
    }

    /// True if the peer is in the AS `local`.
    #[must_use]
    pub fn is_internal(self, local: Asn) -> bool {
        self == Self::Number(local)
    }
}

impl From<Asn> for PeerAs {
    fn from(number: Asn) -> Self {
        Self::Number(number)
    }
}

/// A router, as its OPEN names it. Unlike an address, this pair is unique (RFC 6286 section 2.1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouterIdentity {
    /// The AS number.
    pub asn: Asn,
    /// The BGP identifier.
    pub id: Ipv4Addr,
}

/// A next hop of a node's default route.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct DefaultGateway {
    /// The family of the route. An IPv4 route may have an IPv6 next hop (RFC 8950).
    pub family: IpFamily,
    /// The address of the router.
    pub address: IpAddr,
    /// The node's interface to the router.
    pub interface: InterfaceName,
}

/// The cluster's side of BGP: the spec of a BgpConf.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LocalBgpConfig {
    /// `as`. Without it ironlb does not run BGP.
    pub asn: Option<Asn>,
    /// `asPerRack`, by the value of the node's rack label. `None` if the field is absent. Then a node may also
    /// advertise vips for nodes of other racks.
    pub as_per_rack: Option<BTreeMap<String, Asn>>,
    /// `routerId`. `None` means the node's first IPv4 InternalIP.
    pub router_id: Option<Ipv4Addr>,
    /// `listenPort`. `None` means that the speakers do not listen.
    pub listen_port: Option<u16>,
    /// `listenAddresses`. Empty means all addresses.
    pub listen_addresses: Vec<IpAddr>,
    /// `families`: the families that may be negotiated with any peer.
    pub families: BTreeSet<IpFamily>,
    /// `gracefulRestart`, for each session whose BgpPeer does not set it.
    pub graceful_restart: Option<GracefulRestart>,
    /// `policy`: the name of a ConfigMap.
    pub policy: Option<String>,
}

/// The peer and the settings of its sessions: the spec of a BgpPeer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peering {
    /// The address or interface of the peer.
    pub neighbor: Neighbor,
    /// `conf.peerAs` or `conf.dynamicAs`.
    pub asn: PeerAs,
    /// `conf.localAs`. `None` means `as` of the BgpConf.
    pub local_asn: Option<Asn>,
    /// The password of TCP MD5 (RFC 2385).
    pub password: Option<Password>,
    /// `conf.adminDown`.
    pub admin_down: bool,
    /// TTL of sent packets, or TTL security.
    pub distance: Distance,
    /// `timers.config`.
    pub timers: SessionTimers,
    /// `transport.passiveMode`: wait until the peer connects.
    pub passive: bool,
    /// `transport.remotePort`.
    pub port: u16,
    /// `gracefulRestart`.
    pub graceful_restart: Option<GracefulRestart>,
    /// `afiSafis`: the families to negotiate. Never empty.
    pub families: BTreeMap<IpFamily, FamilySettings>,
    /// `nodeSelector`. `None` means every node.
    pub node_selector: Option<Selector>,
    /// `bfd`. `None` if it is not enabled.
    pub bfd: Option<BfdSettings>,
    /// `sourceAddress`.
    pub source_address: Option<IpAddr>,
    /// `sourceInterface`.
    pub source_interface: Option<InterfaceName>,
    /// `conf.removePrivateAs` and `conf.replacePeerAs`.
    pub as_path: AsPathSettings,
}

impl Peering {
    /// The name of the Secret with the password, and its key.
    #[must_use]
    pub fn password_secret(&self) -> Option<(&str, &str)> {
        match &self.password {
            Some(Password::Secret { name, key }) => Some((name, key)),
            Some(Password::Plain(_)) | None => None,
        }
    }

    /// A peering with only neighbor and AS number. All other fields have the defaults of a BgpPeer.
    #[must_use]
    pub fn new(neighbor: Neighbor, asn: impl Into<PeerAs>) -> Self {
        let families = neighbor.families().into_iter().map(|family| (family, FamilySettings::UNLISTED)).collect();
        Self {
            neighbor,
            asn: asn.into(),
            local_asn: None,
            password: None,
            admin_down: false,
            distance: Distance::default(),
            timers: SessionTimers::default(),
            passive: false,
            port: BGP_PORT,
            graceful_restart: None,
            families,
            node_selector: None,
            bfd: None,
            source_address: None,
            source_interface: None,
            as_path: AsPathSettings::default(),
        }
    }

    /// True if this node should have the session.
    #[must_use]
    pub fn selects(&self, node: &Node) -> bool {
        self.node_selector.as_ref().is_none_or(|selector| selector.matches(&node.labels))
    }

    /// True if the router is a process on this node. Then the address of the connection may be one that only this node
    /// can use.
    #[must_use]
    pub fn is_on(&self, node: Option<&Node>) -> bool {
        let Neighbor::Address(router) = self.neighbor else { return false };
        if router.is_loopback() {
            return true;
        }
        match self.source_address {
            Some(source) => source.is_loopback(),
            None => node.is_some_and(|node| node.addresses.contains(&router)),
        }
    }
}

/// How a node finds its peer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Neighbor {
    /// By an address that all nodes can use.
    Address(IpAddr),
    /// By a link-local address on one interface.
    LinkLocal {
        /// The address.
        address: Ipv6Addr,
        /// `conf.neighborInterface`.
        interface: InterfaceName,
    },
    /// By an interface alone: an unnumbered peer. Its router advertisements give its address.
    Interface(InterfaceName),
    /// By its default route: `conf.neighborDiscovery`. Each node replaces this with an address before it starts a
    /// session.
    DefaultGateway {
        /// The family of the route.
        family: IpFamily,
        /// `conf.neighborInterface`. `None` means any.
        interface: Option<InterfaceName>,
    },
}

impl Neighbor {
    /// True if the TCP connection uses IPv4.
    #[must_use]
    pub fn is_ipv4(&self) -> bool {
        matches!(self, Self::Address(IpAddr::V4(_)) | Self::DefaultGateway { family: IpFamily::V4, .. })
    }

    /// The families to negotiate if the BgpPeer lists none.
    #[must_use]
    pub fn families(&self) -> BTreeSet<IpFamily> {
        match self {
            Self::Address(address) => [IpFamily::of(*address)].into(),
            Self::LinkLocal { .. } => [IpFamily::V6].into(),
            Self::DefaultGateway { family, .. } => [*family].into(),
            // An unnumbered peer has no address family. RFC 8950 allows IPv4 routes with an IPv6 next hop.
            Self::Interface(_) => [IpFamily::V4, IpFamily::V6].into(),
        }
    }
}

impl fmt::Display for Neighbor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(address) => address.fmt(f),
            Self::LinkLocal { address, interface } => write!(f, "{address}%{interface}"),
            Self::Interface(interface) => interface.fmt(f),
            Self::DefaultGateway { family, interface: None } => write!(f, "{family} default gateway"),
            Self::DefaultGateway { family, interface: Some(name) } => write!(f, "{family} default gateway on {name}"),
        }
    }
}

/// Where the password of a session is stored.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Password {
    /// In the BgpPeer, in clear text.
    Plain(String),
    /// In a Secret in ironlb's namespace.
    Secret {
        /// The name of the Secret.
        name: String,
        /// The key in the Secret.
        key: String,
    },
}

impl fmt::Debug for Password {
    /// Leaves out the password, so that no log shows it.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Plain(_) => f.write_str("Plain(..)"),
            Self::Secret { name, key } => write!(f, "Secret({name}, {key})"),
        }
    }
}

/// The TTL of packets to and from a peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Serialize, Deserialize)]
pub enum Distance {
    /// The default: TTL 1 to an external peer, TTL 64 to an internal one.
    #[default]
    Default,
    /// `ebgpMultihop`: ironlb sends packets with this TTL.
    Ttl(u8),
    /// `ttlSecurity` (GTSM, RFC 5082): ironlb sends packets with TTL 255 and accepts packets over at most this many
    /// hops. 1 means a peer on the same link.
    Security(u8),
}

/// The timers of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SessionTimers {
    /// Time between two attempts to connect.
    pub connect_retry: Duration,
    /// The configured hold time: 0, or 3 s to 65,535 s (RFC 4271 section 4.2). With `None`, ironlb offers
    /// [`SessionTimers::DEFAULT_OFFER`], but accepts a silence of [`SessionTimers::RFC_HOLD_TIME`] from the peer.
    pub hold_time: Option<Duration>,
    /// Time between two KEEPALIVEs. `None` means a third of the negotiated hold time.
    pub keepalive: Option<Duration>,
}

impl SessionTimers {
    /// Chosen: a router drops a dead node after this time. It is above the minimum of 20 s that Juniper advises, and the
    /// session survives a pause of 15 s.
    pub const DEFAULT_OFFER: Duration = Duration::from_secs(30);

    /// The suggestion of RFC 4271 section 10, and the default of OpenELB.
    pub const RFC_HOLD_TIME: Duration = Duration::from_secs(90);

    /// The hold time in the first OPEN.
    #[must_use]
    pub fn offered_hold_time(&self) -> Duration {
        self.hold_time.unwrap_or(Self::DEFAULT_OFFER)
    }
}

impl Default for SessionTimers {
    fn default() -> Self {
        Self {
            // GoBGP waits 120 s. Chosen shorter, because a node has two routers, not thousands, and a returning router
            // needs its routes soon.
            connect_retry: Duration::from_secs(5),
            hold_time: None,
            keepalive: None,
        }
    }
}

/// Graceful restart (RFC 4724).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct GracefulRestart {
    /// How long the peer keeps our routes: 0 to 4,095 s, because the field has 12 bits (RFC 4724 section 3).
    pub restart_time: Duration,
    /// True if ironlb does not offer graceful restart to the peer.
    pub helper_only: bool,
    /// Keep routes also after a NOTIFICATION: the N bit (RFC 8538).
    pub notification: bool,
}

/// One address family of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FamilySettings {
    /// Number of paths for each prefix that ADD-PATH may send (RFC 7911). Below 2, ironlb does not offer ADD-PATH.
    pub add_path_send: u8,
    /// True if `mpGracefulRestart` is off: the peer does not keep our routes of this family while ironlb restarts.
    pub without_restart: bool,
}

impl FamilySettings {
    /// For a peer that lists no families. OpenELB sends 10 paths, which gives traffic to the nodes that `nodeSelector`
    /// excludes.
    pub const UNLISTED: Self = Self { add_path_send: 1, without_restart: false };
}

/// Changes to the AS path of a route to an external peer, after the policy. Our own AS number always stays.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct AsPathSettings {
    /// What happens to private AS numbers.
    pub private: PrivateAs,
    /// True if our AS number replaces the peer's in the path. Otherwise the peer drops the route as a loop.
    pub replace_peer: bool,
}

/// What happens to private AS numbers (RFC 6996) in a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum PrivateAs {
    /// The numbers stay.
    #[default]
    Keep,
    /// The numbers are removed.
    Remove,
    /// Our AS number replaces them.
    Replace,
}

/// BFD for a session (RFC 5880).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct BfdSettings {
    /// `RequiredMinRxInterval`.
    pub receive_interval: Duration,
    /// `DesiredMinTxInterval`.
    pub transmit_interval: Duration,
    /// `DetectMult`: 1 to 255.
    pub detect_multiplier: u8,
    /// `multihop` with `minimumTtl`: the smallest accepted TTL (RFC 5883). `None` means single hop (RFC 5881).
    pub multihop_min_ttl: Option<u8>,
    /// True if the BGP session waits until BFD is up.
    pub strict: bool,
}

/// The routes of an Eip: `spec.bgp`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RouteSettings {
    /// `advertisements`, or the one entry of the short form. Without an entry, no peer gets a route.
    pub advertisements: Vec<Advertisement>,
    /// True if the object has no list. Only the field names in messages depend on this.
    pub is_short_form: bool,
    /// `weighted`.
    pub weighted: bool,
}

impl Default for RouteSettings {
    fn default() -> Self {
        Self { advertisements: vec![Advertisement::default()], is_short_form: true, weighted: false }
    }
}

impl RouteSettings {
    /// True if the BgpPeer with this name may get a route.
    #[must_use]
    pub fn allows(&self, peer: &str) -> bool {
        self.advertisements.iter().any(|advertisement| advertisement.allows(peer))
    }

    /// True if only BgpPeers that the Eip names may get a route.
    #[must_use]
    pub fn limits_peers(&self) -> bool {
        self.advertisements.iter().all(|advertisement| advertisement.peers.is_some())
    }

    /// The path of an advertisement in the Eip, for messages.
    #[must_use]
    pub fn path(&self, index: usize) -> String {
        if self.is_short_form { "spec.bgp".to_owned() } else { format!("spec.bgp.advertisements[{index}]") }
    }
}

/// One kind of route to the vips of an Eip, and the peers that get it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Advertisement {
    /// `aggregationLength` below 32: one IPv4 route of this length replaces the routes of the vips in it.
    pub aggregation_v4: Option<u8>,
    /// `aggregationLengthV6` below 128.
    pub aggregation_v6: Option<u8>,
    /// `localPref`.
    pub local_pref: Option<u32>,
    /// `med`.
    pub med: Option<u32>,
    /// `communities` (RFC 1997).
    pub communities: BTreeSet<u32>,
    /// `largeCommunities` (RFC 8092).
    pub large_communities: BTreeSet<[u32; 3]>,
    /// `asPathPrepend`.
    pub prepend: Option<u8>,
    /// `peers`. `None` means all.
    pub peers: Option<BTreeSet<String>>,
}

impl Advertisement {
    /// The length of the aggregates in this family. `None` for host routes.
    #[must_use]
    pub fn aggregation(&self, family: IpFamily) -> Option<u8> {
        match family {
            IpFamily::V4 => self.aggregation_v4,
            IpFamily::V6 => self.aggregation_v6,
        }
    }

    /// True if the BgpPeer with this name may get the routes.
    #[must_use]
    pub fn allows(&self, peer: &str) -> bool {
        self.peers.as_ref().is_none_or(|peers| peers.contains(peer))
    }
}
