//! Why a node does not announce a vip, if its speaker does not report the reason.
//!
//! A speaker reports only reasons of its own sessions, or one reason for all nodes. The other reasons follow from the
//! node, the Eip and the endpoints. They have the same names as the speakers' reasons.

use std::collections::{BTreeMap, BTreeSet};

use ironlb_ipam::Vip;
use ironlb_model::{
    Eip, Holders, IpFamily, Node, NodeName, NodeRank, Reason, Served, Service, Snapshot, TrafficPolicy, WithheldVip,
};

use crate::announcers::Announcers;
use crate::causes::Nic;
use crate::obstacle::{Obstacle, Protocol, endpoint_obstacles, node_obstacle, obstacle, rank, session_obstacle};

/// True if a reason may differ from node to node.
fn is_of_one_node(why: &WithheldVip) -> bool {
    use Reason::*;
    let of_bgp = [BgpSessionDown, AddressFamilyNotEnabled, RejectedByPolicy, NoBgpPeer];
    let others = [
        NodeNotSelected,
        NoLocalEndpoint,
        NodeNotOnSubnet,
        InterfaceNotFound,
        InterfaceDown,
        PortConflict,
        NotYetAnnounced,
    ];
    of_bgp.iter().chain(&others).any(|reason| why.reason == *reason)
}

/// The nodes that do not announce this vip and do not report why. Empty if the vip is not written yet, or if one node
/// reports a reason for all nodes. In Layer 2 one node is enough: so only nodes with an obstacle are listed, and only
/// while no node answers.
pub(crate) fn nodes(
    snapshot: &Snapshot,
    vip: &Vip,
    service: &Service,
    announcers: &Announcers<'_>,
) -> Vec<(NodeName, Obstacle)> {
    // No speaker should announce the vip: it is not written yet or hidden, OpenELB still runs, or a node has the
    // address on purpose.
    if vip.is_new || vip.is_hidden || !snapshot.openelb.is_empty() || announcers.causes.node_with(vip).is_some() {
        return Vec::new();
    }
    let Some(eip) = announcers.causes.eip(vip) else { return Vec::new() };

    let advertising = announcers.advertising(vip);
    let is_advertised = !advertising.is_empty();
    let is_answered = announcers.is_answered(vip);
    // If one speaker reports for all nodes, the others have no reason of their own.
    let has_common_reason = announcers.withheld(vip.address).iter().any(|(_, why)| !is_of_one_node(why));
    if !is_answered && !is_advertised && has_common_reason {
        return Vec::new();
    }
    // The same holds for BGP alone, while a node answers in Layer 2.
    let is_bgp_explained = !is_advertised && announcers.reasons(vip, Protocol::Bgp).any(|one| !is_of_one_node(one.why));

    let needs_layer2_reason = eip.in_layer2() && !is_answered;
    let needs_bgp_reason = eip.in_bgp() && !is_bgp_explained;

    let search = |protocol| ObstacleSearch::new(snapshot, vip, service, eip, announcers, protocol);
    let (in_layer2, in_bgp) = (search(Protocol::Layer2), search(Protocol::Bgp));
    let on_subnet = announcers.causes.on_subnet(vip);
    let others: Vec<NodeRank> =
        advertising.iter().filter_map(|(name, _)| Some(rank(snapshot.nodes.get(name)?))).collect();
    let mut silent = Vec::new();
    for node in snapshot.nodes.values() {
        if needs_layer2_reason && let Some(why) = in_layer2.find(node, || subnet_obstacle(node, &on_subnet)) {
            silent.push((node.name.clone(), why));
        }

        let advertises = advertising.iter().any(|(name, _)| *name == node.name);
        if needs_bgp_reason
            && !advertises
            && let Some(why) = in_bgp.find(node, || in_bgp.why_not_advertised(node, &others))
        {
            silent.push((node.name.clone(), why));
        }
    }

    // A node may have the same obstacle in both protocols.
    silent.dedup();
    silent
}

/// `on_subnet` has the interfaces of all nodes on the vip's subnet.
fn subnet_obstacle(node: &Node, on_subnet: &[Nic<'_>]) -> Option<Obstacle> {
    // One interface with a carrier is enough.
    match on_subnet.iter().filter(|(other, _)| other.name == node.name).max_by_key(|(_, nic)| nic.up) {
        Some((_, nic)) => (!nic.up).then(|| Obstacle::InterfaceDown(nic.name.clone())),
        // If no node has the subnet, this node does not need it.
        None => (!on_subnet.is_empty()).then_some(Obstacle::NotOnSubnet),
    }
}

/// Finds the obstacles of one vip in one protocol that the speakers have not reported.
struct ObstacleSearch<'a> {
    snapshot: &'a Snapshot,
    eip: &'a Eip,
    reporters: BTreeSet<&'a NodeName>,
    /// What the endpoints hold against each node.
    by_endpoints: BTreeMap<&'a NodeName, Obstacle>,
    unexplained: Obstacle,
}

impl<'a> ObstacleSearch<'a> {
    fn new(
        snapshot: &'a Snapshot,
        vip: &'a Vip,
        service: &Service,
        eip: &'a Eip,
        announcers: &'a Announcers<'_>,
        protocol: Protocol,
    ) -> Self {
        let all = snapshot.services.values().filter(|one| one.vips(&snapshot.settings).any(|held| held == vip.address));
        let served = all.map(|one| Served::unreduced(one, &snapshot.endpoints));
        let holders = Holders::new(IpFamily::of(vip.address), served.collect());
        // The command reads only the slices of one namespace.
        let may_be_hidden = holders.served.iter().any(|Served { service: other, endpoints }| {
            other.id != service.id && other.traffic_policy == TrafficPolicy::Local && endpoints.is_none()
        });

        let mut by_endpoints = BTreeMap::new();
        if holders.served.iter().any(|Served { service: one, endpoints }| one.id == service.id && endpoints.is_some()) {
            by_endpoints = endpoint_obstacles(snapshot, &holders, service, |node| {
                obstacle(snapshot, node, eip, protocol).is_none()
            });
        }
        let reporters = announcers.reasons(vip, protocol).map(|one| one.node).collect();
        let unexplained = if may_be_hidden { Obstacle::SharedWithLocal } else { Obstacle::NotYetAnnounced };
        Self { snapshot, eip, reporters, by_endpoints, unexplained }
    }

    /// `others` has the nodes that advertise the vip.
    fn why_not_advertised(&self, node: &Node, others: &[NodeRank]) -> Option<Obstacle> {
        let report = self.snapshot.speakers.get(&node.name)?;
        let listed = u64::try_from(report.bgp.advertised.len()).unwrap_or(u64::MAX);
        Some(if let Some(obstacle) = session_obstacle(report, self.eip) {
            obstacle
        } else if others.iter().any(|other| rank(node).gives_way_to(*other)) {
            node.drain.map_or(Obstacle::OthersPreferred, Obstacle::Draining)
        } else if report.bgp.booting && !others.is_empty() {
            Obstacle::NodeBooting
        } else if report.bgp.advertised_count > listed {
            Obstacle::NotListed
        } else {
            self.unexplained.clone()
        })
    }

    /// The obstacles that both protocols have come first.
    fn find(&self, node: &Node, of_protocol: impl FnOnce() -> Option<Obstacle>) -> Option<Obstacle> {
        if self.reporters.contains(&node.name) {
            return None;
        }
        let by_endpoints = || self.by_endpoints.get(&node.name).cloned();
        node_obstacle(self.snapshot, node, self.eip).or_else(by_endpoints).or_else(of_protocol)
    }
}

#[cfg(test)]
mod tests;
