//! Why a node does not announce a vip, if its speaker does not report the reason.
//!
//! A speaker reports only reasons of its own sessions, or one reason for all nodes. The other reasons follow from the
//! node, the Eip and the endpoints. They have the same names as the speakers' reasons.

use ironlb_ipam::Vip;
use ironlb_model::{
    Eip, IpFamily, Node, NodeName, Reason, Service, Snapshot, SpeakerReport, TrafficPolicy, WithheldVip,
};

use crate::announcers::Announcers;
use crate::causes::Nic;
use crate::obstacle::{Obstacle, Protocol, node_obstacle, session_obstacle};

/// True if a reason may differ from node to node.
fn is_of_one_node(why: &WithheldVip) -> bool {
    use Reason::*;
    let of_bgp = [BgpSessionDown, AddressFamilyNotEnabled, RejectedByPolicy, NoBgpPeer];
    let others = [NodeNotSelected, NoLocalEndpoint, NodeNotOnSubnet, InterfaceNotFound, InterfaceDown, PortConflict];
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
    // No speaker should announce the vip: it is not written yet, OpenELB still runs, or a node has the address on
    // purpose.
    if vip.is_new || !snapshot.openelb.is_empty() || announcers.causes.node_with(vip).is_some() {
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

    let is_shared_with_local = snapshot.services.values().any(|other| {
        other.id != service.id
            && other.traffic_policy == TrafficPolicy::Local
            && other.addresses().any(|held| held == vip.address)
    });
    let search = ObstacleSearch { snapshot, vip, service, eip, announcers, is_shared_with_local };
    let on_subnet = announcers.causes.on_subnet(vip);
    let mut silent = Vec::new();
    for node in snapshot.nodes.values() {
        if needs_layer2_reason && let Some(why) = search.why_not_answered(node, &on_subnet) {
            silent.push((node.name.clone(), why));
        }

        let advertises = advertising.iter().any(|(name, _)| *name == node.name);
        if needs_bgp_reason
            && !advertises
            && let Some(why) = search.why_not_advertised(node, is_advertised)
        {
            silent.push((node.name.clone(), why));
        }
    }

    // A node may have the same obstacle in both protocols.
    silent.dedup();
    silent
}

/// Finds the obstacles of one vip that the speakers have not reported.
struct ObstacleSearch<'a, 's> {
    snapshot: &'a Snapshot,
    vip: &'a Vip,
    service: &'a Service,
    eip: &'a Eip,
    announcers: &'a Announcers<'s>,
    is_shared_with_local: bool,
}

impl ObstacleSearch<'_, '_> {
    /// `on_subnet` has the interfaces of all nodes on the vip's subnet.
    fn why_not_answered(&self, node: &Node, on_subnet: &[Nic<'_>]) -> Option<Obstacle> {
        if self.has_reported(node, Protocol::Layer2) {
            return None;
        }
        if let Some(obstacle) = self.find_common_obstacle(node) {
            return Some(obstacle);
        }

        // No node has the subnet, so this node does not need it.
        if on_subnet.is_empty() {
            return None;
        }
        // One interface with a carrier is enough.
        let own = on_subnet.iter().filter(|(other, _)| other.name == node.name);
        match own.max_by_key(|(_, nic)| nic.up) {
            Some((_, nic)) if nic.up => None,
            Some((_, nic)) => Some(Obstacle::InterfaceDown(nic.name.clone())),
            None => Some(Obstacle::NotOnSubnet),
        }
    }

    fn why_not_advertised(&self, node: &Node, others_advertise: bool) -> Option<Obstacle> {
        if self.has_reported(node, Protocol::Bgp) {
            return None;
        }
        if let Some(obstacle) = self.find_common_obstacle(node) {
            return Some(obstacle);
        }
        let report = self.snapshot.speakers.get(&node.name)?;
        let unexplained = if self.is_shared_with_local { Obstacle::SharedWithLocal } else { Obstacle::NotYetAnnounced };
        Some(bgp_obstacle(report, node, self.eip, others_advertise).unwrap_or(unexplained))
    }

    fn has_reported(&self, node: &Node, protocol: Protocol) -> bool {
        self.announcers.reasons(self.vip, protocol).any(|one| *one.node == node.name)
    }

    fn find_common_obstacle(&self, node: &Node) -> Option<Obstacle> {
        let family = IpFamily::of(self.vip.address);
        node_obstacle(self.snapshot, node, self.eip)
            .or_else(|| endpoint_obstacle(self.snapshot, node, self.service, family))
    }
}

fn endpoint_obstacle(snapshot: &Snapshot, node: &Node, service: &Service, family: IpFamily) -> Option<Obstacle> {
    let endpoints = snapshot.endpoints.get(&service.id)?;
    if !endpoints.any_usable(family) {
        return (!service.is_always_announced).then_some(Obstacle::NoEndpoints);
    }
    (service.traffic_policy == TrafficPolicy::Local && !endpoints.usable_on(&node.name, family))
        .then_some(Obstacle::NoLocalEndpoint)
}

fn bgp_obstacle(report: &SpeakerReport, node: &Node, eip: &Eip, others_advertise: bool) -> Option<Obstacle> {
    if let Some(obstacle) = session_obstacle(report, eip) {
        return Some(obstacle);
    }

    if others_advertise {
        if let Some(cause) = node.drain {
            return Some(Obstacle::Draining(cause));
        }
        if node.cordoned || node.excluded || node.network_unavailable {
            return Some(Obstacle::OthersPreferred);
        }
        if report.bgp.booting {
            return Some(Obstacle::NodeBooting);
        }
    }

    let listed = u64::try_from(report.bgp.advertised.len()).unwrap_or(u64::MAX);
    (report.bgp.advertised_count > listed).then_some(Obstacle::NotListed)
}

#[cfg(test)]
mod tests;
