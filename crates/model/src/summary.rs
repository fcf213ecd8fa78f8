//! The part of a speaker's report that other speakers read.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::{
    BlockedPath, EipName, InterfaceName, IpFamily, MacAddr, NodeFaults, NodeName, Prefix, ReportedInterface,
    RouterIdentity, SpeakerReport, is_same_lan,
};

/// What speakers know of each other, from the `SpeakerSummary` objects. [`SpeakerReport`] describes most fields.
///
/// Each change reaches all nodes. So no field may change on all nodes because of one Service or one other node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct SpeakerSummary {
    /// The node.
    pub node: NodeName,
    /// True if the speaker has started, and its report has not expired.
    pub ready: bool,
    /// The MAC addresses from which the node sends.
    pub macs: Vec<MacAddr>,
    /// The interfaces on which the speaker could answer.
    pub interfaces: Vec<ReportedInterface>,
    /// For each `can_reach:` target of an Eip: the interface of the node's route to it.
    pub can_reach: BTreeMap<IpAddr, InterfaceName>,
    /// The interfaces on which the speaker sends hellos.
    pub lans: BTreeSet<InterfaceName>,
    /// The addresses on the other interfaces.
    pub other_addresses: Vec<IpAddr>,
    /// What the speaker has found wrong with its node.
    pub faults: NodeFaults,
    /// The Eips whose gateways the node cannot use.
    pub unusable_gateways: BTreeSet<EipName>,
    /// The ID of the speaker's newest key.
    pub key_id: Option<String>,
    /// The vips that the node owns, or owned within the draining time.
    pub recently_owned: BTreeSet<IpAddr>,
    /// The vips of other nodes that failed the answer check of this node, except those in `answered_by_other_node`.
    pub failed_probes: BTreeSet<IpAddr>,
    /// The vips whose only answer had the MAC address of a node other than the owner. A switch probably has an old entry.
    pub answered_by_other_node: BTreeSet<IpAddr>,
    /// The families in which the node forwards packets of connections that it does not know.
    pub forwards: BTreeSet<IpFamily>,
    /// The paths on which forwarded packets do not reach this node.
    pub blocked_paths: BTreeSet<BlockedPath>,
    /// The node's sessions.
    pub bgp: BgpSummary,
}

/// What speakers know of each other's BGP sessions.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BgpSummary {
    /// The BgpPeers with an established session, by name, and the negotiated families.
    pub established: BTreeMap<String, BTreeSet<IpFamily>>,
    /// The BgpPeers that keep the routes of the node while its speaker restarts, and the families. A BgpPeer that is
    /// not in `established` does so now.
    pub kept: BTreeMap<String, BTreeSet<IpFamily>>,
    /// The router of each BgpPeer, by name. If the session is down, the last router.
    pub routers: BTreeMap<String, RouterIdentity>,
    /// True if the node has just booted.
    pub booting: bool,
}

impl SpeakerSummary {
    /// True if other nodes may rely on the sessions in `bgp.established`.
    ///
    /// Hellos make a node a candidate, but only a current report shows its sessions. A booting node may not use them.
    #[must_use]
    pub fn shows_usable_sessions(&self) -> bool {
        self.ready && !self.bgp.booting
    }

    /// True if this interface of the node is on a LAN: it is up, or the speaker keeps it for hellos until its carrier
    /// is back.
    #[must_use]
    pub fn is_wired(&self, interface: &InterfaceName, is_up: bool) -> bool {
        is_up || self.lans.contains(interface)
    }

    /// The interfaces on which the speaker sends hellos, and that are on one LAN with an interface with these
    /// addresses.
    pub fn lans_with<'a>(&'a self, prefixes: &'a [Prefix]) -> impl Iterator<Item = &'a ReportedInterface> {
        self.interfaces.iter().filter(|own| self.lans.contains(&own.name) && is_same_lan(&own.prefixes, prefixes))
    }
}

impl From<&SpeakerReport> for SpeakerSummary {
    fn from(report: &SpeakerReport) -> Self {
        let failed = report.withheld.iter().filter(|one| one.is_failed_probe());
        Self {
            node: report.node.clone(),
            ready: report.ready,
            macs: report.macs.clone(),
            interfaces: report.interfaces.clone(),
            can_reach: report.can_reach.clone(),
            lans: report.lans.keys().cloned().collect(),
            other_addresses: report.other_addresses.clone(),
            faults: report.faults.clone(),
            unusable_gateways: report.unusable_gateways.keys().cloned().collect(),
            key_id: report.key_id.clone(),
            recently_owned: report.recently_owned.iter().chain(report.owned.keys()).copied().collect(),
            failed_probes: failed.clone().filter(|one| one.answering_node.is_none()).map(|one| one.vip).collect(),
            answered_by_other_node: failed.filter(|one| one.answering_node.is_some()).map(|one| one.vip).collect(),
            forwards: report.forwards.clone(),
            blocked_paths: report.blocked_paths.clone(),
            bgp: BgpSummary {
                established: report.bgp.established.clone(),
                kept: report.bgp.kept.clone(),
                routers: report.bgp.routers.clone(),
                booting: report.bgp.booting,
            },
        }
    }
}

impl<E> crate::Snapshot<SpeakerSummary, E> {
    /// The node whose report has this MAC address, also if the report has expired.
    #[must_use]
    pub fn node_with_mac(&self, mac: MacAddr) -> Option<&NodeName> {
        self.speakers.values().find(|report| report.macs.contains(&mac)).map(|report| &report.node)
    }
}

/// What both a report and its summary show. The methods of a [`Snapshot`](crate::Snapshot) need only this.
pub trait Reported {
    /// True if the speaker has started, and its report has not expired.
    fn is_ready(&self) -> bool;

    /// True if an interface of the node has this address.
    fn has_address(&self, address: IpAddr) -> bool;
}

impl Reported for SpeakerReport {
    fn is_ready(&self) -> bool {
        self.ready
    }

    fn has_address(&self, address: IpAddr) -> bool {
        is_on_any(&self.interfaces, address) || self.other_addresses.contains(&address)
    }
}

impl Reported for SpeakerSummary {
    fn is_ready(&self) -> bool {
        self.ready
    }

    fn has_address(&self, address: IpAddr) -> bool {
        is_on_any(&self.interfaces, address) || self.other_addresses.contains(&address)
    }
}

fn is_on_any(interfaces: &[ReportedInterface], address: IpAddr) -> bool {
    interfaces.iter().flat_map(|interface| &interface.prefixes).any(|prefix| prefix.addr() == address)
}
