//! Why clients do not reach a vip, as far as the Nodes, the Eip and the reports of all speakers together show it.
//!
//! One speaker reports for all, and knows only its own reason. The cause may be on another node, or no speaker may be
//! there to report it.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_ipam::Vip;
use ironlb_model::well_known::condition::ANNOUNCED;
use ironlb_model::{
    Eip, EipName, InterfaceChoice, InterfaceName, Node, NodeName, Prefix, Reason, ReportedInterface, RouteSettings,
    Service, Snapshot, SpeakerReport, TrafficPolicy, is_same_lan, subnets,
};

use crate::obstacle::{Obstacle, Protocol, obstacle};
use crate::text::{MAX_NAMED, joined};

/// A reason of the condition `ironlb.io/Announced`, and its message.
pub(crate) type Found = (Reason, String);

type LazyFound = OnceCell<Option<Found>>;

pub(crate) type Nic<'a> = (&'a Node, &'a ReportedInterface);

/// The nodes' interfaces by subnet.
#[derive(Debug, Default)]
struct Subnets<'a> {
    nics: BTreeMap<Prefix, Vec<Nic<'a>>>,
    prefix_lengths: BTreeSet<u8>,
}

/// Each part is computed when it is first needed, because thousands of vips may have one cause, and mostly no vip has
/// any.
#[derive(Debug)]
pub(crate) struct Causes<'a> {
    snapshot: &'a Snapshot,
    /// Each Eip with the cause for all its vips, by [`Protocol`].
    eips: BTreeMap<&'a EipName, (&'a Eip, [LazyFound; 2])>,
    subnets: OnceCell<Subnets<'a>>,
    /// The reports that may hide a cause: of nodes that are not Ready, or with a full list of reasons.
    incomplete: OnceCell<Vec<(&'a Node, &'a SpeakerReport)>>,
    /// The addresses of the Services with `externalTrafficPolicy: Local`.
    local: OnceCell<BTreeSet<IpAddr>>,
    /// The addresses of the Services that show `OnNode`.
    on_node: BTreeSet<IpAddr>,
    /// The addresses of the Services that show `External`.
    external: OnceCell<BTreeSet<IpAddr>>,
    /// The addresses of the Services that show `MultipleResponders`.
    multiple_responders: OnceCell<BTreeSet<IpAddr>>,
    /// The routes of the Services that have an address in no Eip.
    recorded_routes: OnceCell<BTreeMap<IpAddr, RouteSettings>>,
}

impl<'a> Causes<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot) -> Self {
        let eips = snapshot.eips.iter().map(|(name, eip)| (name, (eip.as_ref(), Default::default()))).collect();
        let on_node = snapshot.services.values().filter(|service| service.past.trusted.was_on_node);
        let on_node = on_node.flat_map(|service| service.addresses()).collect();
        Self {
            snapshot,
            eips,
            on_node,
            external: OnceCell::new(),
            multiple_responders: OnceCell::new(),
            recorded_routes: OnceCell::new(),
            subnets: OnceCell::new(),
            incomplete: OnceCell::new(),
            local: OnceCell::new(),
        }
    }

    pub(crate) fn eip(&self, vip: &Vip) -> Option<&'a Eip> {
        self.eips.get(vip.eip.as_ref()?).map(|(eip, _)| *eip)
    }

    /// The settings for the routes of the vip. After its Eip was deleted, the condition of the Service shows them.
    pub(crate) fn routes(&self, vip: &Vip) -> Option<&RouteSettings> {
        if let Some(eip) = self.eip(vip) {
            return Some(&eip.routes);
        }
        let recorded = self.recorded_routes.get_or_init(|| {
            let services = self.snapshot.services.values().filter(|service| service.past.trusted.was_without_eip);
            let routes = |one: &Service, address| Some((address, one.past.trusted.restrictions(address)?.routes()));
            services.flat_map(|one| one.addresses().filter_map(move |address| routes(one, address))).collect()
        });
        recorded.get(&vip.address)
    }

    /// True if other software announces the vip. After its Eip was deleted, only the condition of the Service shows
    /// that.
    pub(crate) fn is_external(&self, vip: &Vip) -> bool {
        if let Some(eip) = self.eip(vip) {
            return eip.is_external();
        }
        let external = self.snapshot.services.values().flat_map(|service| {
            service.addresses().filter(|address| service.past.trusted.was_announced_externally(*address))
        });
        self.external.get_or_init(|| external.collect()).contains(&vip.address)
    }

    /// True if a Service with this vip shows `MultipleResponders`.
    pub(crate) fn shows_multiple_responders(&self, vip: IpAddr) -> bool {
        let services = self.snapshot.services.values().filter(|service| {
            service.shown_condition(ANNOUNCED).is_some_and(|shown| shown.reason == Reason::MultipleResponders)
        });
        self.multiple_responders
            .get_or_init(|| services.flat_map(|service| service.addresses()).collect())
            .contains(&vip)
    }

    /// The subnets of an interface of this node.
    pub(crate) fn subnets_of(&self, node: &NodeName, interface: &InterfaceName) -> BTreeSet<Prefix> {
        self.snapshot.speakers.get(node).into_iter().flat_map(|report| subnets(report.prefixes_of(interface))).collect()
    }

    /// The node that has the vip as its own address on purpose, and true if the node is alive.
    pub(crate) fn node_with(&self, vip: &Vip) -> Option<(&'a NodeName, bool)> {
        let node = self.snapshot.node_with(vip.address, self.eip(vip), self.on_node.contains(&vip.address))?;
        Some((&node.name, self.snapshot.is_alive(node)))
    }

    /// Why no node announces the vip. `None` if the objects do not say it better than the reason that a speaker has
    /// `reported`.
    pub(crate) fn find_cause(&self, vip: &Vip, protocol: Protocol, reported: Option<&str>) -> Option<Found> {
        let (eip, [in_layer2, in_bgp]) = self.eips.get(vip.eip.as_ref()?)?;
        let cached = if protocol == Protocol::Bgp { in_bgp } else { in_layer2 };
        let of_eip = || cached.get_or_init(|| self.cause_on_all_nodes(eip, protocol)).clone();

        match reported.map(Reason::named) {
            None => of_eip()
                .or_else(|| self.cause_on_subnet(vip, protocol))
                .or_else(|| self.cause_in_incomplete_report(vip.address)),
            Some(Reason::NodeNotSelected) => of_eip(),
            Some(Reason::NodeNotOnSubnet | Reason::InterfaceNotFound) => self.cause_on_subnet(vip, protocol),
            Some(Reason::NoBgpPeer) => self.duplicate_peer(vip, eip),
            Some(Reason::BgpSessionDown) if !self.has_possible_session(vip, eip) => self.duplicate_peer(vip, eip),
            Some(_) => None,
        }
    }

    /// True if some node has a session for this Eip, or tries to open one.
    fn has_possible_session(&self, vip: &Vip, eip: &Eip) -> bool {
        self.speakers_of(vip).any(|SpeakerReport { bgp, .. }| {
            let mut peers = bgp.established.keys().chain(bgp.down.keys());
            peers.any(|peer| eip.routes.allows(peer) && !bgp.refused.contains_key(peer))
        })
    }

    /// The node that reports `NoBgpPeer` may be one that no BgpPeer was meant to select.
    fn duplicate_peer(&self, vip: &Vip, eip: &Eip) -> Option<Found> {
        self.speakers_of(vip).find_map(|SpeakerReport { node, bgp, .. }| {
            let mut allowed = bgp.refused.iter().filter(|(peer, _)| eip.routes.allows(peer));
            let (peer, reason) = allowed.find(|(_, reason)| **reason == Reason::DuplicateNeighbor)?;
            let message = format!(
                "{node}: {reason}: BgpPeer {peer} is ignored, because another BgpPeer has the same neighbor; \
                 change its spec.nodeSelector"
            );
            Some((Reason::NoBgpPeer, message))
        })
    }

    /// The cause in Layer 2 if interfaces have the subnet of the vip, and none of them is usable.
    fn cause_on_subnet(&self, vip: &Vip, protocol: Protocol) -> Option<Found> {
        if protocol == Protocol::Bgp {
            return None;
        }
        let nics = self.on_subnet(vip);
        if nics.is_empty() || nics.iter().any(|nic| is_usable(self.snapshot, nic)) {
            return None;
        }
        Some(describe_subnet_nics(self.snapshot, &nics))
    }

    /// True if only nodes with an endpoint may announce the vip. Then the owner of the Service chooses these nodes.
    pub(crate) fn is_local(&self, vip: &Vip) -> bool {
        let local = self.local.get_or_init(|| {
            let services = self.snapshot.services.values().filter(|one| one.traffic_policy == TrafficPolicy::Local);
            services.flat_map(|service| service.addresses()).collect()
        });
        local.contains(&vip.address)
    }

    /// The running speakers on the nodes that the Eip of this vip selects.
    pub(crate) fn speakers_of(&self, vip: &Vip) -> impl Iterator<Item = &'a SpeakerReport> {
        let eip = self.eip(vip);
        let is_able = move |node| self.snapshot.is_alive(node) && eip.is_some_and(|eip| eip.selects(node));
        self.reports().filter(move |(node, report)| report.ready && is_able(*node)).map(|(_, report)| report)
    }

    /// True if a node has a working interface that the Eip names, or chooses by the subnet of the vip.
    pub(crate) fn has_usable_interface(&self, vip: &Vip) -> bool {
        let Some(eip) = self.eip(vip) else { return false };
        let mut reported = self.speakers_of(vip).flat_map(|report| &report.interfaces);
        reported.any(|nic| nic.up && names_interface(eip, nic))
            || self.on_subnet(vip).iter().any(|nic| is_usable(self.snapshot, nic))
    }

    /// False if the report of `node` shows that no hello of `other` arrives on this interface.
    pub(crate) fn may_hear(&self, node: &NodeName, interface: &InterfaceName, other: &NodeName) -> bool {
        let lan = self.snapshot.speakers.get(node).and_then(|report| report.lans.get(interface));
        lan.is_none_or(|lan| !lan.may_miss(other))
    }

    /// The cause if each node that the Eip selects has an obstacle. It names the nodes that are nearest to announcing.
    fn cause_on_all_nodes(&self, eip: &Eip, protocol: Protocol) -> Option<Found> {
        let mut obstacles = Vec::new();
        for node in self.snapshot.nodes.values().filter(|node| eip.selects(node)) {
            obstacles.push((&node.name, obstacle(self.snapshot, node, eip, protocol)?));
        }

        let Some((_, nearest)) = obstacles.iter().max_by_key(|(_, obstacle)| obstacle) else {
            let message = format!("spec.nodeSelector of Eip {} matches no node; correct it, or label a node", eip.name);
            return Some((Obstacle::NodeNotSelected(eip.name.clone()).reason(), message));
        };
        let alike = obstacles.iter().filter(|(_, obstacle)| obstacle.reason() == nearest.reason());
        Some((nearest.reason(), joined(alike.take(MAX_NAMED).map(|(node, why)| format!("{node}: {why}")), "; ")))
    }

    fn cause_in_incomplete_report(&self, vip: IpAddr) -> Option<Found> {
        let incomplete = self.incomplete.get_or_init(|| {
            self.reports().filter(|(node, report)| !self.snapshot.is_alive(node) || omits_reasons(report)).collect()
        });

        for (node, report) in incomplete {
            let has_announced = report.owned.contains_key(&vip) || report.bgp.advertised.contains(&vip);
            if has_announced && !self.snapshot.is_alive(node) {
                return Some((Obstacle::NodeNotReady.reason(), format!("{}: {}", node.name, Obstacle::NodeNotReady)));
            }
        }

        // A node that is alive is in this list only because its report omits reasons.
        // The message names no node, or the drain of that node would rewrite all these Services.
        let message = "the speakers' lists of reasons are full; run `ironlb explain`";
        let is_any_full = incomplete.iter().any(|(node, _)| self.snapshot.is_alive(node));
        is_any_full.then(|| (Reason::NotAnnounced, message.to_owned()))
    }

    /// The cause if this node answers on an interface that is on another LAN than the vip's subnet. In doubt it is on
    /// the same LAN: if the interface has no subnet, if the user chose it on the Node, or if it shares a subnet or
    /// hellos with an interface on the vip's subnet.
    pub(crate) fn on_other_lan(&self, vip: &Vip, node: &NodeName, interface: &InterfaceName) -> Option<Found> {
        let own = self.snapshot.speakers.get(node)?.interfaces.iter().find(|own| own.name == *interface)?;
        let is_chosen = self.snapshot.nodes.get(node)?.layer2_interface.is_some();
        let is_beside = |(other, nic): &Nic<'_>| {
            let lan = self.snapshot.speakers.get(&other.name).and_then(|report| report.lans.get(&nic.name));
            lan.is_some_and(|lan| lan.may_hear_unexpected(node)) || is_same_lan(&own.prefixes, &nic.prefixes)
        };

        let nics = self.on_subnet(vip);
        let is_in_doubt =
            is_chosen || subnets(&own.prefixes).next().is_none() || nics.is_empty() || nics.iter().any(is_beside);
        (!is_in_doubt).then(|| describe_subnet_nics(self.snapshot, &nics))
    }

    /// The interfaces that have a subnet with this vip, and on which its Eip lets the nodes answer. Empty without Layer
    /// 2 and for `can_reach`.
    pub(crate) fn on_subnet(&self, vip: &Vip) -> Vec<Nic<'a>> {
        let Some(eip) = self.eip(vip).filter(|eip| eip.in_layer2()) else { return Vec::new() };
        let index = self.subnets.get_or_init(|| self.index_subnets());

        let subnets = index.prefix_lengths.iter().filter_map(|length| Prefix::new(vip.address, *length).ok());
        let nics = subnets.filter_map(|subnet| index.nics.get(&subnet.trunc())).flatten();
        nics.filter(|(node, nic)| eip.selects(node) && allows_interface(eip, nic)).copied().collect()
    }

    fn index_subnets(&self) -> Subnets<'a> {
        let mut index = Subnets::default();
        for (node, report) in self.reports() {
            for nic in report.interfaces.iter().filter(|nic| report.is_wired(&nic.name, nic.up)) {
                for subnet in subnets(&nic.prefixes) {
                    index.nics.entry(subnet).or_default().push((node, nic));
                    index.prefix_lengths.insert(subnet.prefix_len());
                }
            }
        }
        index
    }

    fn reports(&self) -> impl Iterator<Item = (&'a Node, &'a SpeakerReport)> + use<'a> {
        let Snapshot { nodes, speakers, .. } = self.snapshot;
        speakers.iter().filter_map(|(name, report)| Some((nodes.get(name)?.as_ref(), report.as_ref())))
    }
}

fn omits_reasons(report: &SpeakerReport) -> bool {
    report.withheld_count > u64::try_from(report.withheld.len()).unwrap_or(u64::MAX)
}

fn allows_interface(eip: &Eip, nic: &ReportedInterface) -> bool {
    names_interface(eip, nic) || (eip.interfaces.is_empty() && eip.interface == InterfaceChoice::BySubnet)
}

fn names_interface(eip: &Eip, nic: &ReportedInterface) -> bool {
    eip.named_interfaces().iter().any(|name| ironlb_model::Nic::from(nic).is_called(name))
}

fn is_usable(snapshot: &Snapshot, (node, nic): &Nic<'_>) -> bool {
    snapshot.is_alive(node) && nic.up
}

/// Names the interfaces that have the subnet of a vip, and what is wrong with them.
fn describe_subnet_nics(snapshot: &Snapshot, nics: &[Nic<'_>]) -> Found {
    let named = nics.iter().take(MAX_NAMED).map(|(node, nic)| {
        let state = match (snapshot.is_alive(node), nic.up) {
            (false, _) => " (node not Ready)",
            (true, false) => " (down or no carrier)",
            (true, true) => "",
        };
        format!("{} of node {}{state}", nic.name, node.name)
    });

    let reason = if nics.iter().any(|nic| is_usable(snapshot, nic)) {
        Obstacle::NotOnSubnet
    } else {
        let down = nics.iter().find(|(node, _)| snapshot.is_alive(node));
        down.map_or(Obstacle::NodeNotReady, |(_, nic)| Obstacle::InterfaceDown(nic.name.clone()))
    };
    let more = if nics.len() > MAX_NAMED { ", and on more nodes" } else { "" };
    (reason.reason(), format!("the subnet of the address is on {}{more}", joined(named, ", and on ")))
}
