//! Why a node does not announce a vip, if its speaker does not report the reason.
//!
//! A speaker reports only reasons of its own sessions, or one reason for all nodes. The other reasons follow from the node, the Eip and the
//! endpoints. They have the same names as the speakers' reasons.

use ironlb_ipam::Vip;
use ironlb_model::{
    Eip, IpFamily, Node, NodeName, Reason, Service, Snapshot, SpeakerReport, TrafficPolicy, WithheldVip,
};

use crate::announcers::Announcers;
use crate::obstacle::{Obstacle, Protocol, unable, without_session};

/// True if a reason may differ from node to node.
fn is_of_one_node(why: &WithheldVip) -> bool {
    use Reason::*;
    let of_bgp = [BgpSessionDown, AddressFamilyNotEnabled, RejectedByPolicy, NoBgpPeer];
    let others = [NodeNotSelected, NoLocalEndpoint, NodeNotOnSubnet, InterfaceNotFound, InterfaceDown, PortConflict];
    of_bgp.iter().chain(&others).any(|reason| why.reason == *reason)
}

/// The nodes that do not announce this vip and do not report why. Empty if the vip is not written yet, or if one node reports a reason for
/// all nodes. In Layer 2 one node is enough: so only nodes with an obstacle are listed, and only while no node answers.
pub(crate) fn nodes(
    snapshot: &Snapshot,
    vip: &Vip,
    service: &Service,
    announcers: &Announcers<'_>,
) -> Vec<(NodeName, Obstacle)> {
    let is_due = !vip.is_new && snapshot.openelb.is_empty() && announcers.causes.node_with(vip).is_none();
    let Some(eip) = announcers.causes.eip(vip).filter(|_| is_due) else {
        return Vec::new();
    };
    let (advertising, is_answered) = (announcers.advertising(vip), announcers.is_answered(vip));
    // If one speaker reports for all nodes, the others have no reason of their own.
    let is_of_all = |(_, why): &(NodeName, WithheldVip)| !is_of_one_node(why);
    if !is_answered && advertising.is_empty() && announcers.withheld(vip.address).iter().any(is_of_all) {
        return Vec::new();
    }
    let has_reported = |node: &Node, protocol| announcers.reasons(vip, protocol).any(|one| *one.node == node.name);
    let (family, on_subnet) = (IpFamily::of(vip.address), announcers.causes.on_subnet(vip));
    let in_any =
        |node: &Node| unable(snapshot, node, eip).or_else(|| without_endpoint(snapshot, node, service, family));
    let why_not_answered = |node: &Node| {
        let own = on_subnet.iter().filter(|(other, _)| other.name == node.name).max_by_key(|(_, nic)| nic.up);
        in_any(node).or(match own {
            Some((_, nic)) => (!nic.up).then(|| Obstacle::InterfaceDown(nic.name.clone())),
            None => (!on_subnet.is_empty()).then_some(Obstacle::NotOnSubnet),
        })
    };
    let why_not_advertised = |node: &Node| {
        in_any(node).or_else(|| Some(in_bgp(snapshot.speakers.get(&node.name)?, node, eip, !advertising.is_empty())))
    };
    let is_bgp_of_all = announcers.reasons(vip, Protocol::Bgp).any(|one| !is_of_one_node(one.why));
    let lists_bgp = eip.in_bgp() && !(advertising.is_empty() && is_bgp_of_all);
    let mut silent = Vec::new();
    for node in snapshot.nodes.values() {
        if eip.in_layer2() && !is_answered && !has_reported(node, Protocol::Layer2) {
            silent.extend(why_not_answered(node).map(|why| (node.name.clone(), why)));
        }
        if lists_bgp && advertising.iter().all(|(one, _)| *one != node.name) && !has_reported(node, Protocol::Bgp) {
            silent.extend(why_not_advertised(node).map(|why| (node.name.clone(), why)));
        }
    }
    silent.dedup();
    silent
}

fn without_endpoint(snapshot: &Snapshot, node: &Node, service: &Service, family: IpFamily) -> Option<Obstacle> {
    let endpoints = snapshot.endpoints.get(&service.id)?;
    if !endpoints.any_usable(family) {
        return (!service.is_always_announced).then_some(Obstacle::NoEndpoints);
    }
    (service.traffic_policy == TrafficPolicy::Local && !endpoints.usable_on(&node.name, family))
        .then_some(Obstacle::NoLocalEndpoint)
}

fn in_bgp(report: &SpeakerReport, node: &Node, eip: &Eip, others_do: bool) -> Obstacle {
    without_session(report, eip).unwrap_or(match node.drain {
        Some(cause) if others_do => Obstacle::Draining(cause),
        None if others_do && (node.cordoned || node.excluded || node.network_unavailable) => Obstacle::OthersPreferred,
        None if others_do && report.bgp.booting => Obstacle::NodeBooting,
        _ if report.bgp.advertised_count > u64::try_from(report.bgp.advertised.len()).unwrap_or(u64::MAX) => {
            Obstacle::NotListed
        }
        _ => Obstacle::NotYetAnnounced,
    })
}

#[cfg(test)]
mod tests;
