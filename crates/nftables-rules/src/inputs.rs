//! The facts that the rules follow from, and what all kinds of rules derive from them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_announce::{Snapshot, Vip, Vips};
use ironlb_model::{
    BlockedPath, Interface, InterfaceName, Interfaces, IpFamily, LostHellos, Neighbor, NodeName, Peering, Prefix,
    ReportedInterface, RoutingNumbers, ServiceMap, SpeakerReport, SpeakerSummary, Timestamp, is_link_local, is_subnet,
};

use crate::{LostAddresses, NodeProbes, OwnStep, Placement};

/// The nodes whose hellos have stopped, each with the interfaces of this node on which they have.
pub type LostNodes = BTreeMap<NodeName, BTreeMap<InterfaceName, LostHellos>>;

/// Each node that was ever heard, with the incarnation in its last hello. The LANs of a node can show different ones.
pub type Incarnations = BTreeSet<(NodeName, u64)>;

/// How the node handles Services.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ProxyMode {
    /// kube-proxy in the mode `iptables` or `nftables`.
    Netfilter,
    /// kube-proxy in the mode `ipvs`. It has conntrack entries, but remembers the pod in a table of its own.
    Ipvs,
    /// Another proxy may serve a connection without a conntrack entry.
    #[default]
    Unknown,
}

/// Whether nodes forward the packets of moved connections (`--connection-draining`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum ConnectionDraining {
    /// Unless [`PathChecks`](crate::PathChecks) find that the network drops these packets.
    #[default]
    Auto,
    Always,
    Never,
}

/// What the rules read of the report of this node. The whole report can list 10,000 vips.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnReport {
    pub(crate) node: NodeName,
    pub(crate) interfaces: Vec<ReportedInterface>,
    pub(crate) gateways: BTreeSet<IpAddr>,
    pub(crate) forwards: BTreeSet<IpFamily>,
    pub(crate) blocked_paths: BTreeSet<BlockedPath>,
}

impl From<&SpeakerReport> for OwnReport {
    fn from(report: &SpeakerReport) -> Self {
        Self {
            node: report.node.clone(),
            interfaces: report.interfaces.clone(),
            gateways: report.gateways.clone(),
            forwards: report.forwards.clone(),
            blocked_paths: report.blocked_paths.clone(),
        }
    }
}

/// The facts that the rules follow from.
///
/// The [`RulesMachine`](crate::RulesMachine) borrows them from its [`Facts`](crate::Facts), settings and probes each
/// time that it plans. `snapshot`, `step` and `report` belong to the same decision of the speaker.
#[derive(Debug, Clone, Copy)]
pub struct RuleInputs<'a> {
    /// See [`Objects::reduced`](ironlb_announce::Objects::reduced). Only pod failover also gets the complete pods.
    pub snapshot: &'a Snapshot,
    /// Those of `snapshot`.
    pub vips: &'a Vips,
    pub placements: &'a ServiceMap<Placement>,
    /// False if the snapshot may be out of date.
    pub is_current: bool,
    /// Set while it is out of date: when it was last current.
    pub last_contact: Option<Timestamp>,
    /// When kube-proxy last got a change from the API server. `None` if that is unknown. Only needed with
    /// `last_contact`.
    pub proxy_changed_at: Option<Timestamp>,
    pub step: &'a OwnStep,
    pub report: &'a OwnReport,
    /// For each LAN: the other nodes whose hellos arrive.
    pub heard: &'a BTreeMap<InterfaceName, BTreeSet<NodeName>>,
    pub lost: &'a LostNodes,
    pub incarnations: &'a Incarnations,
    pub interfaces: &'a Interfaces,
    pub proxy: ProxyMode,
    /// The mark for which kube-proxy masquerades. `None` if it is unknown, or if pod failover is turned off.
    pub masquerade_mark: Option<u32>,
    pub probes: &'a NodeProbes,
    pub lost_addresses: &'a LostAddresses,
    pub numbers: RoutingNumbers,
    pub draining: ConnectionDraining,
}

impl<'a> RuleInputs<'a> {
    pub(crate) fn reports_of_others(&self) -> impl Iterator<Item = &'a SpeakerSummary> + use<'a> {
        let Self { snapshot, report: own, .. } = *self;
        snapshot.speakers.values().map(AsRef::as_ref).filter(|report| report.node != own.node)
    }

    pub(crate) fn waits_for_openelb(&self) -> bool {
        !self.snapshot.openelb.is_empty()
    }

    /// See [`ReportedInterface::all_prefixes`].
    pub(crate) fn all_prefixes(&self, nic: &Interface) -> Vec<Prefix> {
        let reported = self.report.interfaces.iter().filter(|own| own.name == nic.name);
        nic.prefixes.iter().chain(reported.flat_map(|own| &own.on_link_prefixes)).copied().collect()
    }

    /// The prefixes that this interface has just lost. Its report still has them while it has no carrier.
    pub(crate) fn lost_prefixes(&self, nic: &Interface) -> impl Iterator<Item = Prefix> {
        let down = self.report.interfaces.iter().filter(|own| !own.up && own.name == nic.name);
        let lost = self.lost_addresses.of(&self.report.node).filter(|(name, _)| **name == nic.name);
        down.flat_map(|own| &own.prefixes).copied().chain(lost.map(|(_, prefix)| prefix))
    }

    /// The vips for pod failover and for the checks of paths.
    pub(crate) fn vips_with_rules(&self) -> Vec<&'a Vip> {
        if self.waits_for_openelb() {
            return Vec::new();
        }
        let all = self.vips.all.values().map(AsRef::as_ref);
        all.filter(|vip| !self.may_be_of_other_host(vip.address, vip.node.is_some())).collect()
    }

    /// A vip may belong to another host if it is in conflict, in no Eip, or the address of a node.
    pub(crate) fn may_be_of_other_host(&self, vip: IpAddr, is_on_node: bool) -> bool {
        is_on_node || self.step.of_other_hosts.contains(&vip)
    }

    /// The interfaces for Layer 2, and those that lead to a BGP peer, a default gateway or other nodes. The rest may
    /// belong to pods.
    pub(crate) fn external_interfaces(&self) -> Vec<&Interface> {
        if self.waits_for_openelb() {
            return self.interfaces_before_hand_over();
        }
        self.interfaces_with(self.step.peerings.iter())
    }

    /// Like [`Self::external_interfaces`], but for all BgpPeers, because another load balancer still has their
    /// sessions.
    pub(crate) fn interfaces_before_hand_over(&self) -> Vec<&Interface> {
        let of_all_peers = self.snapshot.bgp_peers.values().filter_map(|peer| peer.peering.as_ref());
        self.interfaces_with(self.step.peerings.iter().chain(of_all_peers))
    }

    fn interfaces_with<'s>(&'s self, peerings: impl Iterator<Item = &'s Peering>) -> Vec<&'s Interface> {
        let mut names: BTreeSet<&InterfaceName> = self.step.interfaces.iter().collect();
        let mut hosts = self.report.gateways.clone();
        if let Some(node) = self.snapshot.nodes.get(&self.report.node) {
            hosts.extend(&node.addresses);
        }

        for peering in peerings {
            match &peering.neighbor {
                Neighbor::Address(address) => hosts.insert(*address),
                Neighbor::LinkLocal { interface, .. } | Neighbor::Interface(interface) => names.insert(interface),
                Neighbor::DefaultGateway { .. } => continue,
            };
        }

        let all = self.interfaces.by_name.values().filter(|nic| !nic.loopback);
        all.filter(|nic| names.iter().any(|name| nic.is_called(name)) || leads_to_any(nic, &hosts)).collect()
    }
}

/// True if a prefix of the interface contains one of the hosts.
fn leads_to_any(nic: &Interface, hosts: &BTreeSet<IpAddr>) -> bool {
    // A single address may be on a dummy interface, where no packet arrives.
    let mut prefixes = nic.prefixes.iter().filter(|own| !is_link_local(own) && (!nic.no_arp || is_subnet(own)));
    prefixes.any(|own| hosts.iter().any(|host| own.contains(host)))
}

pub(crate) fn is_on_link(prefixes: &[Prefix], address: IpAddr) -> bool {
    prefixes.iter().any(|own| own.contains(&address) && own.addr() != address)
}
