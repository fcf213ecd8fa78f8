//! What to do about the addresses that a cordoned or drained node still announces.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::well_known::annotation::DRAIN;
use ironlb_model::{
    Eip, ExcludeLabel, Holders, IpFamily, Nic, NicChoice, Node, NodeIndex, Pools, Role, Served, Service, Snapshot,
    SpeakerReport, TrafficPolicy,
};

use crate::failed_nodes::failure_of;
use crate::failover::is_beside;
use crate::obstacle::{Obstacle, node_obstacle};
use crate::text::{MAX_NAMED, joined};

/// Whether a drain moves a Layer 2 vip to another node.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Handover {
    /// No other node can serve the vip, for this cause.
    Impossible(String),
    /// The answer depends on endpoints that were not read.
    Unknown,
    /// Another node takes the vip only after the owner's speaker has stopped, for this cause.
    AtStop(&'static str),
    Possible,
}

impl Handover {
    /// `name` stands for the owner in a command. An owner that is not drained is only cordoned.
    pub(crate) fn advice(&self, is_drained: bool, name: impl Display) -> String {
        match self {
            Self::Impossible(cause) => {
                format!("no other node can take over ({cause}), so the address is down during the reboot")
            }
            Self::Unknown => "the endpoints are unknown, and the address is down during the reboot unless another \
                              node has a ready pod"
                .to_owned(),
            Self::AtStop(cause) => {
                format!("{cause}, so the address moves only when the speaker stops, which ends open connections")
            }
            Self::Possible if is_drained => "wait until another node has taken over".to_owned(),
            Self::Possible => {
                format!("run kubectl annotate node {name} {DRAIN}=true, which can reset open connections")
            }
        }
    }
}

/// The vips of this owner, grouped by what a drain does to them.
pub(crate) fn handovers(
    snapshot: &Snapshot,
    owner: &SpeakerReport,
    exclude_label: ExcludeLabel,
) -> BTreeMap<Handover, Vec<IpAddr>> {
    let mut services: BTreeMap<IpAddr, Vec<&Arc<Service>>> = BTreeMap::new();
    for service in snapshot.services.values() {
        for address in service.vips(&snapshot.settings) {
            services.entry(address).or_default().push(service);
        }
    }

    let pools = Pools::new(snapshot);
    let deleted_eip = Eip::default();
    let mut groups: BTreeMap<Handover, Vec<IpAddr>> = BTreeMap::new();
    for (&address, name) in &owner.owned {
        let eip = pools.spanning(address).map_or(&deleted_eip, |index| pools.eip(index));
        let interface = owner.interfaces.iter().find(|nic| nic.name == *name).map(Nic::from);
        let vip = OwnedVip { snapshot, exclude_label, address, eip, owner, interface };
        groups.entry(vip.handover(&services.remove(&address).unwrap_or_default())).or_default().push(address);
    }
    groups
}

/// Applies the rules for candidates in docs/design/election.md, as far as the objects show them.
struct OwnedVip<'a> {
    snapshot: &'a Snapshot,
    exclude_label: ExcludeLabel,
    address: IpAddr,
    eip: &'a Eip,
    owner: &'a SpeakerReport,
    /// The interface on which the owner answers. `None` if its report does not list the interface.
    interface: Option<Nic<'a>>,
}

impl OwnedVip<'_> {
    fn handover(&self, services: &[&Arc<Service>]) -> Handover {
        let served = services.iter().map(|one| Served::unreduced(one, &self.snapshot.endpoints));
        let are_pods_unknown =
            served.clone().any(|one| one.service.traffic_policy == TrafficPolicy::Local && one.endpoints.is_none());
        let holders = Holders::new(IpFamily::of(self.address), served.collect());
        let index = NodeIndex::new(self.snapshot.nodes.keys());
        // A later Service never holds a shared vip on a drained node.
        let of_oldest = holders.nodes_by_service(&index).next();

        let mut others: Vec<_> = self.snapshot.nodes.values().enumerate().collect();
        others.retain(|(_, node)| node.name != self.owner.node);
        // The message names only some nodes, and the obstacles of selected nodes say more.
        others.sort_by_key(|(_, node)| !self.eip.selects(node));

        let mut obstacles = Vec::new();
        let mut at_stop = None;
        for (number, node) in others {
            let has_endpoint = of_oldest.as_ref().is_none_or(|(_, nodes)| nodes.contains(number));
            if let Some(obstacle) = self.why_unable(node, has_endpoint) {
                obstacles.push(format!("{}: {obstacle}", node.name));
            } else if are_pods_unknown {
                return Handover::Unknown;
            } else if let Some(cause) = self.why_only_at_stop(node) {
                at_stop = Some(cause);
            } else {
                return Handover::Possible;
            }
        }

        if let Some(cause) = at_stop {
            return Handover::AtStop(cause);
        }
        if obstacles.is_empty() {
            return Handover::Impossible("the cluster has only this node".to_owned());
        }
        Handover::Impossible(joined(obstacles.into_iter().take(MAX_NAMED), "; "))
    }

    /// Why this node cannot serve the vip, even while the owner is off.
    fn why_unable(&self, node: &Node, has_endpoint: bool) -> Option<String> {
        if let Some(obstacle) = node_obstacle(self.snapshot, node, self.eip) {
            return Some(obstacle.to_string());
        }
        if !has_endpoint {
            return Some(Obstacle::NoLocalEndpoint.to_string());
        }
        let report = self.snapshot.speakers.get(&node.name)?;
        let cause = if self.exclude_label.bars(node) {
            "it is excluded from load balancing, and speaker.excludeLabel is strict"
        } else if !self.is_on_lan(node) {
            "it has no working interface that the Eip allows on this LAN"
        } else if node.network_unavailable {
            "its network is unavailable"
        } else if let Some(fault) = report.faults.why_unable_to_take_over(IpFamily::of(self.address)) {
            fault
        } else if node.ready {
            // The report of a node that has just died is still current.
            failure_of(self.snapshot, &node.name)?
        } else {
            return None;
        };
        Some(cause.to_owned())
    }

    /// Why a drained owner does not hand over to this node, although the node could serve the vip.
    fn why_only_at_stop(&self, node: &Node) -> Option<&'static str> {
        let is_on_subnet = self.allowed_interfaces(node).iter().any(|nic| self.is_on_subnet(nic));
        if self.interface.is_some_and(|own| self.is_on_subnet(&own)) && !is_on_subnet {
            return Some("the node that could take over is not on the subnet of the address");
        }
        // An owner that gives way hands over even to a drained node.
        if node.drain.is_some() && !self.owner.faults.gives_way(Role::Layer2Owner, IpFamily::of(self.address)) {
            return Some("the node that could take over is drained");
        }
        None
    }

    /// True if the node could answer on the owner's LAN.
    fn is_on_lan(&self, node: &Node) -> bool {
        let Some(own) = self.interface else { return true };
        self.allowed_interfaces(node).iter().any(|nic| is_beside(nic, &own, self.address))
    }

    fn is_on_subnet(&self, nic: &Nic<'_>) -> bool {
        nic.longest_match(self.address).is_some()
    }

    fn allowed_interfaces(&self, node: &Node) -> Vec<Nic<'_>> {
        let Some(report) = self.snapshot.speakers.get(&node.name) else { return Vec::new() };
        let nics: Vec<_> = report.interfaces.iter().map(Nic::from).collect();
        NicChoice::of(self.eip).allows(&nics, node, &report.can_reach)
    }
}

/// `None` if the node is in service. A report does not show whether a route is about to leave, so the text fits both
/// cases. The 15 s are those of docs/maintain-a-node.md: the graceful shutdown and the next report, with a reserve.
pub(crate) fn bgp_advice(node: &Node, name: impl Display) -> Option<String> {
    const CHECK_ROUTER: &str = "check on the router that the traffic goes to other nodes";
    if node.drain.is_some() {
        return Some(format!(
            "a route that no other node can replace stays with a lower preference, so {CHECK_ROUTER}"
        ));
    }
    let unless = if node.excluded { "" } else { " and is not excluded from load balancing" };
    node.cordoned.then(|| {
        format!(
            "a route leaves within 15 s of the cordon if another node advertises it to the same router{unless}; \
             if it stays, run kubectl annotate node {name} {DRAIN}=true, which lowers its preference and can reset \
             open connections, and then {CHECK_ROUTER}"
        )
    })
}
