//! The network interfaces of a node, and the report of its speaker.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{
    EipName, InterfaceName, IpFamily, MacAddr, NodeFaults, NodeName, NodeSession, Prefix, Reason, RouterIdentity,
    ServiceId, WallTime,
};

/// A conflict lasts for this long after the other host was last heard. Chosen: common hosts send an ARP request, which
/// names their own address, about once a minute. So the conflict stays while the host uses the address, and ends soon
/// after the host has stopped.
pub const CONFLICT_EXPIRY: Duration = Duration::from_mins(5);

/// A report lists at most this many conflicts. Chosen: users do not read longer lists.
pub const MAX_CONFLICTS: usize = 100;

/// A network interface of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Interface {
    /// The name.
    pub name: InterfaceName,
    /// The alternative names (`ip link property`). systemd gives them to most network interfaces.
    pub alternative_names: Vec<InterfaceName>,
    /// The kernel's index. An interface that is created again gets a new one.
    pub index: u32,
    /// The MAC address. `None` if the interface has none.
    pub mac: Option<MacAddr>,
    /// True if the interface is up and has a carrier.
    pub up: bool,
    /// The addresses with prefix length. Host bits are kept.
    pub prefixes: Vec<Prefix>,
    /// The secondary IPv4 addresses and the temporary IPv6 addresses among `prefixes`. They often come and go.
    pub secondary: Vec<IpAddr>,
    /// The bridge or bond to which the interface belongs as a port. ironlb never announces on such a port.
    pub controller: Option<InterfaceName>,
    /// True if this is the loopback interface.
    pub loopback: bool,
    /// True if the interface does not use ARP (`IFF_NOARP`): a tunnel, or `kube-ipvs0`, to which kube-proxy in IPVS
    /// mode binds every vip.
    pub no_arp: bool,
    /// True for a bridge. A bridge of containers or virtual machines has no carrier while none of them runs.
    pub bridge: bool,
    /// True for the kinds that connect a pod to its node: `veth` and `netkit`.
    pub veth: bool,
}

impl Interface {
    /// True if `name` is the name or an alternative name of the interface.
    #[must_use]
    pub fn is_called(&self, name: &InterfaceName) -> bool {
        self.name == *name || self.alternative_names.contains(name)
    }

    /// The first IPv4 address.
    #[must_use]
    pub fn ipv4(&self) -> Option<Ipv4Addr> {
        self.prefixes.iter().find_map(|prefix| if let Prefix::V4(own) = prefix { Some(own.addr()) } else { None })
    }

    /// The first link-local IPv6 address.
    #[must_use]
    pub fn link_local(&self) -> Option<Ipv6Addr> {
        self.prefixes.iter().find_map(|prefix| match prefix.addr() {
            IpAddr::V6(address) if address.is_unicast_link_local() => Some(address),
            _ => None,
        })
    }
}

/// The network interfaces of one node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Interfaces {
    /// The interfaces, by name.
    pub by_name: BTreeMap<InterfaceName, Interface>,
}

impl Interfaces {
    /// The name of the interface with this index of the kernel.
    #[must_use]
    pub fn name_of(&self, index: u32) -> Option<InterfaceName> {
        self.by_name.values().find(|interface| interface.index == index).map(|interface| interface.name.clone())
    }
}

/// A vip that this node does not announce, although it could own the vip.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct WithheldVip {
    /// The address.
    pub vip: IpAddr,
    /// Set if the vip is announced, but not for this one of its Services.
    pub service: Option<ServiceId>,
    /// The name of a [`Reason`]. A later version may report others.
    pub reason: String,
    /// The message.
    pub message: String,
    /// With [`Reason::WrongResponder`]: the node that has the wrong MAC address, if any.
    pub answering_node: Option<NodeName>,
}

impl WithheldVip {
    /// True for the reasons that only BGP has. A node reports each other reason of a vip with both protocols for
    /// Layer 2.
    #[must_use]
    pub fn is_of_bgp(reason: &str) -> bool {
        use Reason::*;
        [BgpNotConfigured, NoBgpPeer, BgpSessionDown, AddressFamilyNotEnabled, RejectedByPolicy]
            .iter()
            .any(|one| reason == *one)
    }

    /// True if another node owns the vip, and has failed the answer check of this node.
    #[must_use]
    pub fn is_failed_probe(&self) -> bool {
        [Reason::NoArpReply, Reason::MultipleResponders, Reason::WrongResponder].iter().any(|one| self.reason == *one)
    }
}

/// A vip that a host outside the cluster uses.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReportedConflict {
    /// The address.
    pub vip: IpAddr,
    /// The other host's MAC address.
    pub mac: MacAddr,
    /// When the host was last heard, by the node's clock. Only a change of the value matters, because the clocks of
    /// nodes differ.
    pub last_heard: WallTime,
}

/// A network interface on which the speaker could answer.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ReportedInterface {
    /// The name.
    pub name: InterfaceName,
    /// The alternative names.
    pub alternative_names: Vec<InterfaceName>,
    /// True if the interface is up and has a carrier.
    pub up: bool,
    /// The addresses with prefix length.
    pub prefixes: Vec<Prefix>,
    /// The single addresses in `prefixes` that lie in an on-link route, each with the length of that route.
    ///
    /// Routes come and go, and older speakers report none. So this list must not choose an owner or an interface.
    pub on_link_prefixes: Vec<Prefix>,
}

impl ReportedInterface {
    /// `prefixes` and `on_link_prefixes`. The node reaches the hosts in them without a router.
    pub fn all_prefixes(&self) -> impl Iterator<Item = &Prefix> + Clone {
        self.prefixes.iter().chain(&self.on_link_prefixes)
    }
}

/// Whose hellos arrive on one interface. Only exceptions are named, so the report does not grow with the LAN.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct LanReport {
    /// The number of other nodes that are heard.
    pub heard_count: usize,
    /// The number of entries that `missing` would have without its limit.
    pub missing_count: usize,
    /// The nodes that report hellos in a subnet of this interface, and are not heard. If the interface has no subnet,
    /// an interface of the same name counts instead.
    pub missing: BTreeSet<NodeName>,
    /// The nodes that are heard, although they have another subnet or no current report.
    pub unexpected: BTreeSet<NodeName>,
}

impl LanReport {
    /// The limit of both lists. Chosen: a few names are enough to find the switch or the rack.
    pub const MAX_NAMED: usize = 8;

    /// Compares the nodes that are heard with those that the reports show on this LAN.
    #[must_use]
    pub fn new(heard: &BTreeSet<NodeName>, expected: &BTreeSet<NodeName>) -> Self {
        Self {
            heard_count: heard.len(),
            missing_count: expected.difference(heard).count(),
            missing: expected.difference(heard).take(Self::MAX_NAMED).cloned().collect(),
            unexpected: heard.difference(expected).take(Self::MAX_NAMED).cloned().collect(),
        }
    }

    /// True if this node of the same subnet is not heard, or may have been cut from that list.
    #[must_use]
    pub fn may_miss(&self, node: &NodeName) -> bool {
        Self::may_list(&self.missing, node)
    }

    /// True if this node of another subnet is heard, or may have been cut from that list.
    #[must_use]
    pub fn may_hear_unexpected(&self, node: &NodeName) -> bool {
        Self::may_list(&self.unexpected, node)
    }

    fn may_list(list: &BTreeSet<NodeName>, node: &NodeName) -> bool {
        // A full list has only the names that sort first.
        let may_be_cut = list.len() >= Self::MAX_NAMED && list.last() < Some(node);
        may_be_cut || list.contains(node)
    }
}

/// A speaker's report about BGP.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BgpReport {
    /// The AS number and router ID of the node. Only set in reports that were read from a Speaker object.
    pub identity: Option<RouterIdentity>,
    /// What the node knows of its entry in each BgpPeer. Only set in reports that were read from a Speaker object.
    pub sessions: BTreeMap<String, NodeSession>,
    /// The BgpPeers with an established session, by name, and the negotiated families.
    pub established: BTreeMap<String, BTreeSet<IpFamily>>,
    /// See [`BgpSummary::kept`](crate::BgpSummary::kept). Not set in reports that were read from a Speaker object.
    pub kept: BTreeMap<String, BTreeSet<IpFamily>>,
    /// The router of each BgpPeer, by name. If the session is down, the last router.
    pub routers: BTreeMap<String, RouterIdentity>,
    /// True if the node has just booted. It then advertises only the vips that its routers do not have from other
    /// nodes.
    pub booting: bool,
    /// The BgpPeers whose session is not established, by name, and the cause if it is known. Only set in reports that
    /// were read from a Speaker object.
    pub down: BTreeMap<String, Option<String>>,
    /// The BgpPeers in `down` that select the node but cannot have a session, by name, and the name of the [`Reason`].
    pub refused: BTreeMap<String, String>,
    /// The BgpPeers whose session uses a password that its Secret no longer provides, by name, and the cause. Only set in
    /// reports that were read from a Speaker object.
    pub remembered_passwords: BTreeMap<String, String>,
    /// The vips that the node advertises in an established session. The list has a limit.
    pub advertised: BTreeSet<IpAddr>,
    /// Number of vips that the node advertises in an established session.
    pub advertised_count: u64,
    /// The advertised aggregates that cause a routing loop: the node sends packets for unused addresses back to a
    /// router. The list has a limit.
    pub looping: BTreeSet<Prefix>,
}

/// When and why a node took a vip, as users see it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Taken {
    /// Since when the node answers.
    pub since: WallTime,
    /// The cause: the text of a [`Departure`](crate::Departure), if the vip had an owner. `None` for a node that had the vip before its speaker started.
    pub cause: Option<String>,
}

/// Another node whose forwarded packets for an Eip did not arrive in the last check.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct BlockedPath {
    /// The Eip.
    pub eip: EipName,
    /// The node that sent the packets.
    pub node: NodeName,
    /// The address of that node, which identifies the subnet and the family.
    pub address: IpAddr,
}

/// A speaker's last report, from its `Speaker` object.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SpeakerReport {
    /// The node.
    pub node: NodeName,
    /// True if this report is valid: the speaker has started, and the report has not expired. The speaker of an expired
    /// report has exited, or has only lost the API server and still serves.
    pub ready: bool,
    /// The MAC addresses of the node's interfaces, and of the ports of its bonds. They show that a frame comes from a node of the cluster.
    pub macs: Vec<MacAddr>,
    /// The interfaces on which the speaker could answer. Other speakers read here which nodes are in a vip's subnet.
    pub interfaces: Vec<ReportedInterface>,
    /// The addresses on the other interfaces, such as `lo`, except those of kube-proxy. The list has a limit.
    pub other_addresses: Vec<IpAddr>,
    /// True if kube-proxy binds the addresses of Services on this node, as it does in IPVS mode.
    pub ipvs: bool,
    /// What the speaker has found wrong with its node.
    pub faults: NodeFaults,
    /// For each `can_reach:` target of an Eip: the interface of the node's route to it.
    pub can_reach: BTreeMap<IpAddr, InterfaceName>,
    /// The default gateways of the node.
    pub gateways: BTreeSet<IpAddr>,
    /// Why the node cannot use the gateways of these Eips. Only set in reports that were read from a Speaker object.
    pub unusable_gateways: BTreeMap<EipName, String>,
    /// The vips that the node owns in Layer 2, and the interface that answers. The list has a limit.
    pub owned: BTreeMap<IpAddr, InterfaceName>,
    /// Number of vips that the node owns.
    pub owned_count: u64,
    /// The vips in `owned`, and those that the node owned within the draining time. It may have connections to them.
    /// The list has a limit.
    pub recently_owned: BTreeSet<IpAddr>,
    /// The families in which the node forwards packets of connections that it does not know.
    pub forwards: BTreeSet<IpFamily>,
    /// The paths on which forwarded packets do not reach this node. The list has a limit.
    pub blocked_paths: BTreeSet<BlockedPath>,
    /// When and why the node took the first [`Self::MAX_LISTED`] vips in `owned`.
    pub taken: BTreeMap<IpAddr, Taken>,
    /// The epoch of the claim on each vip in `owned`. A node that hears no host has no valid claims.
    pub epochs: BTreeMap<IpAddr, u32>,
    /// The interfaces on which the speaker sends hellos.
    pub lans: BTreeMap<InterfaceName, LanReport>,
    /// The ID of the speaker's newest [`HelloKey`](crate::HelloKey). `None` if the speaker has no key.
    pub key_id: Option<String>,
    /// The report about BGP.
    pub bgp: BgpReport,
    /// The vips that the node does not announce, with the reason. The list has a limit.
    pub withheld: Vec<WithheldVip>,
    /// Number of entries that `withheld` would have without its limit.
    pub withheld_count: u64,
    /// The vips that a host outside the cluster uses. The list has a limit.
    pub conflicts: Vec<ReportedConflict>,
}

impl SpeakerReport {
    /// The limit of `owned` and of the advertised vips. A list of this length prefers the vips that are recorded as
    /// unannounced. Chosen: as many IPv6 addresses with their epochs need half of the largest status.
    pub const MAX_OWNED: usize = 10_000;

    /// The Speaker object shows this many of them in a readable list, with details. Chosen: an entry has about 150
    /// bytes, so the list needs a tenth of the largest object in etcd.
    pub const MAX_LISTED: usize = 1000;

    /// The limit of `interfaces`, as in the schema of the Speaker.
    pub const MAX_INTERFACES: usize = 256;

    /// A Speaker that is too large still lists this many prefixes of each interface, subnets first.
    pub const KEPT_PREFIXES: usize = 32;

    /// The limit of the `on_link_prefixes` of an interface. Chosen: DHCP gives an interface one address in each family.
    pub const MAX_ON_LINK_PREFIXES: usize = 4;

    /// The limit of `withheld`, as in the schema of the Speaker.
    pub const MAX_WITHHELD: usize = 100;

    /// The limit of `other_addresses`. Chosen: providers route a few floating addresses to a server.
    pub const MAX_OTHER_ADDRESSES: usize = 100;

    /// The limit of `blocked_paths`, and of the paths that a node checks at once. Chosen: 50 nodes with 10 dual-stack
    /// Eips.
    pub const MAX_PATHS: usize = 1000;

    /// True if this interface of the node is on a LAN: it is up, or the speaker keeps it for hellos until its carrier
    /// is back.
    #[must_use]
    pub fn is_wired(&self, interface: &InterfaceName, is_up: bool) -> bool {
        is_up || self.lans.contains_key(interface)
    }

    /// The number of vips that the node owns and that are missing in `owned`.
    #[must_use]
    pub fn unlisted(&self) -> usize {
        usize::try_from(self.owned_count).unwrap_or(usize::MAX).saturating_sub(self.owned.len())
    }
}
