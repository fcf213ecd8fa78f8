//! What the nftables rules of a node do. Crate `announce` computes these values, and crate `nftables` loads them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use crate::{Pool, Port, Prefix};

/// The rules of one node for one address family.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rules {
    /// The indexes of the interfaces on which packets of clients arrive. Packets from other interfaces are not
    /// affected.
    pub interfaces: BTreeSet<u32>,
    /// The vips, sorted.
    pub vips: Vec<IpAddr>,
    /// The addresses that another load balancer still announces, sorted. Only `hops` and `sources` apply to them.
    pub awaited: Vec<IpAddr>,
    /// Like `interfaces`, for the awaited addresses. It also has the interfaces to routers without a session.
    pub awaited_interfaces: BTreeSet<u32>,
    /// The vips that stay silent for all sources except these.
    pub sources: BTreeMap<IpAddr, Vec<Prefix>>,
    /// For each vip and interface: where packets of unknown connections go. `None` if this node cannot forward.
    pub hops: Option<Vec<(IpAddr, Hop)>>,
    /// The addresses of all nodes that a [`Hop`] can name. It has more than `hops`, because another speaker on this
    /// node may have other rings.
    pub neighbors: BTreeSet<IpAddr>,
    /// The vips for which a repeated SYN can get another pod. `None` if the proxy does not choose the pod through
    /// conntrack.
    pub retried: Option<Vec<IpAddr>>,
    /// The address of this node that answers `ping` for the vips.
    pub echo_address: Option<IpAddr>,
    /// `None` if nothing is rejected, because the objects may be out of date.
    pub rejected: Option<Rejected>,
    /// `None` unless a Service refuses clients on a vip.
    pub closed: Option<Closed>,
    /// `None` if no vip has a usable gateway.
    pub replies: Option<Replies>,
    /// `None` unless a Service has a pod on a node that is dead, or has just returned.
    pub pod_failover: Option<PodFailover>,
    /// The pods that pod failover has recently chosen for a UDP port of a vip, and that may be gone.
    pub removed_pods: Vec<(IpAddr, Port, SocketAddr)>,
}

/// Where new connections are refused, because of [`Service::is_closed`](crate::Service::is_closed).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Closed {
    /// Like [`Rules::interfaces`], and also tunnels and other networks, because a client can route a vip through them.
    pub interfaces: BTreeSet<u32>,
    /// Single ports, so that other Services on the address are not affected.
    pub ports: Vec<(IpAddr, Port)>,
    /// Whole addresses, whose ports are too many to list.
    pub addresses: Vec<IpAddr>,
}

/// The ports for which this node chooses the pod instead of kube-proxy (`docs/design/pod-failover.md`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodFailover {
    /// The bit of the packet mark for which kube-proxy masquerades a connection.
    pub masquerade_mark: u32,
    /// Not empty.
    pub ports: Vec<FailoverPort>,
}

/// A TCP or UDP port of one Service on one vip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FailoverPort {
    /// The address.
    pub vip: IpAddr,
    /// The port of the Service.
    pub port: Port,
    /// True if a dead node has owned the vip. Its flows are then new to this node.
    pub has_moved: bool,
    /// The pods for new connections, each with its own port. Empty if kube-proxy chooses, because it avoids the dead
    /// pods too.
    pub living: Vec<SocketAddr>,
    /// The pods on dead nodes. None of them is in `living`, and no outage is over.
    pub dead: Vec<(SocketAddr, Outage)>,
}

/// For how long a node has been dead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outage {
    /// The node answers again after a long outage. New connections still avoid its pods, because it may have rebooted.
    Over,
    /// Only pings are missing. New connections avoid its pods, and no conntrack entry is deleted.
    Unconfirmed,
    /// New connections avoid its pods. Open ones wait for its return.
    Short,
    /// Open connections to its pods end too, unless the pod has replied within [`Outage::LONG_AFTER`].
    Long,
}

impl Outage {
    /// The silence after which open connections end. Chosen: longer than a link needs to come back or a virtual machine
    /// to migrate, and shorter than the timeouts of most applications.
    pub const LONG_AFTER: Duration = Duration::from_secs(10);
}

/// The marks that send replies through the gateways of Eips (`docs/design/return-path.md`).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Replies {
    /// One for each gateway and interface.
    pub paths: Vec<ReturnPath>,
    /// The addresses of all nodes. Replies to them take their usual route.
    pub nodes: BTreeSet<IpAddr>,
    /// The settings of the speaker.
    pub numbers: RoutingNumbers,
}

/// The vips whose replies return through one gateway.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReturnPath {
    /// 1 to [`ReturnPath::MAX`], unique in its family. The mark and the routing table follow from it.
    pub number: u8,
    /// The router.
    pub gateway: IpAddr,
    /// The index of the interface to the gateway. Connections that arrive on another interface are not affected.
    pub interface: u32,
    /// The subnets of that interface. A client in the same subnet as its vip gets the replies directly.
    pub subnets: Vec<Prefix>,
    /// Sorted.
    pub vips: Vec<IpAddr>,
}

impl ReturnPath {
    /// The highest number of paths in one family: what five bits hold.
    pub const MAX: u8 = 31;
}

/// The state of a gateway in the kernel's neighbor table (RFC 4861 section 7.3.2).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NeighborEntry {
    /// The table has no entry.
    Missing,
    /// The gateway has not answered the last requests.
    Unresolved,
    /// The MAC address is known, but the kernel checks it again only for a packet.
    Stale,
    /// The MAC address is confirmed, static, or being checked.
    Resolved,
}

/// The numbers that a speaker may use for policy routing. Other software on the node must not use them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RoutingNumbers {
    /// The bits in the marks of packets and connections: five or more adjacent ones.
    pub mark_mask: u32,
    /// The first of [`ReturnPath::MAX`] routing tables.
    pub first_table: u32,
    /// The priority of all routing rules.
    pub rule_priority: u32,
}

impl RoutingNumbers {
    /// `docs/design/return-path.md` lists what other software uses.
    pub const DEFAULT: Self = Self { mark_mask: 0xff, first_table: 7401, rule_priority: 740 };

    /// The value of the masked bits for this path.
    #[must_use]
    pub fn mark(self, path: &ReturnPath) -> u32 {
        u32::from(path.number) << self.mark_mask.trailing_zeros()
    }

    /// The routing table of this path.
    #[must_use]
    pub fn table(self, path: &ReturnPath) -> u32 {
        self.first_table + u32::from(path.number) - 1
    }
}

/// The next node in the ring of nodes that may know a connection (`docs/design/connections.md`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Hop {
    /// The index of the interface on which the packet arrives and leaves.
    pub interface: u32,
    /// The address of the next node. `None` if no other node of the ring is alive.
    pub next: Option<IpAddr>,
    /// A former owner without rules. It cannot forward, so it gets a packet after all other nodes.
    pub last: Option<IpAddr>,
    /// The number of nodes in the ring, with this one: 1 to [`Hop::MAX_NODES`]. A packet is forwarded at most this
    /// often.
    pub nodes: u8,
    /// True if this node resets a connection that no node knows. Otherwise its pod decides.
    pub resets: bool,
}

impl Hop {
    /// The size of the largest ring. Chosen: each stray ACK of any client visits all nodes of a ring.
    pub const MAX_NODES: u8 = 16;
}

/// The port that identifies the probes of paths and of the firewall ("discard", RFC 863).
pub const PROBE_PORT: u16 = 9;

/// Packets that show whether a forwarded packet reaches another node. One imitates a forwarded packet. The others are
/// controls, with the node's own source address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PathProbe {
    /// The index of the interface on which the packets leave.
    pub interface: u32,
    /// The address of this node.
    pub from: IpAddr,
    /// The address of the other node.
    pub to: IpAddr,
    /// A vip with one of its TCP ports.
    pub target: SocketAddr,
    /// A hash of the Eip and both addresses.
    pub path: u64,
    /// The number of earlier probes in this check.
    pub round: u8,
}

/// The content of one packet of a [`PathProbe`]. Any host can forge it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProbeTag {
    /// See [`PathProbe::path`].
    pub path: u64,
    /// See [`PathProbe::round`].
    pub round: u8,
    /// False for the packet that imitates a forwarded one.
    pub is_control: bool,
}

/// Packets for vips and aggregates that nothing has translated are rejected, with these exceptions.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rejected {
    /// The addresses of advertised aggregates. A packet is rejected only if the node would send it out again.
    pub aggregates: Pool,
    /// The ports that Services have on the vips and in the aggregates.
    pub open_ports: Vec<(IpAddr, Port)>,
    /// The addresses on which any port may be open.
    pub open_addresses: BTreeSet<IpAddr>,
    /// True if the node drops the other untranslated packets, instead of routing them back to the network.
    pub drops_returned: bool,
}
