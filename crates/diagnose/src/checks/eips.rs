//! Checks of the Eips.

use std::collections::BTreeSet;

use ironlb_model::well_known::condition::READY;
use ironlb_model::{AddressRange, Eip, InterfaceName, ObjectRef, Part, PoolSize, Prefix, Reason, Snapshot, subnets};

use crate::eip::project_eips;
use crate::finding::{Findings, Installation};
use crate::service::visible_overlay;
use crate::text::named;

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    if snapshot.eips.is_empty() && ironlb.has(&[Part::Eips]) {
        found.add(Reason::NoEip, "Eips", "there is none");
    }
    let interfaces = snapshot.speakers.values().flat_map(|report| &report.interfaces);
    let lans: BTreeSet<Prefix> = interfaces.flat_map(|interface| subnets(&interface.prefixes)).collect();
    // The installation has the findings about fields.
    let without_issues = Snapshot { issues: Vec::new(), ..snapshot.clone() };
    for projection in project_eips(&without_issues, &visible_overlay(snapshot)) {
        let (eip, object) = (projection.eip, object(projection.eip));
        if eip.status.conditions.is_empty() && snapshot.openelb.is_empty() {
            found.add(Reason::StatusNotWritten, &object, "");
        }
        let is_full_by_design = projection.capacities.iter().all(|one| one.free > 0 || one.is_full_by_design);
        for condition in projection.conditions.iter().filter(|one| one.kind != READY) {
            if condition.kind != Reason::Exhausted || !is_full_by_design {
                found.add_condition(&object, condition);
            }
        }
        // Such addresses need neither an interface nor a router.
        if on_nodes(snapshot, eip, found) == eip.pool.size() {
            continue;
        }
        let mut peers = snapshot.bgp_peers.values().filter(|peer| peer.peering.is_some());
        if eip.in_bgp() && ironlb.has(&[Part::BgpPeers]) && !peers.any(|peer| eip.routes.allows(&peer.name)) {
            let field = if eip.in_layer2() { "spec.bgp.enabled" } else { "the protocol bgp" };
            found.add(Reason::NoBgpPeer, &object, format!("it has {field}, and no BgpPeer gets its routes"));
        } else if !snapshot.speakers.is_empty() {
            placement(eip, &lans, found);
        }
        if eip.in_layer2() && !snapshot.speakers.is_empty() {
            without_interface(snapshot, eip, found);
        }
    }
}

fn object(eip: &Eip) -> ObjectRef {
    ObjectRef::Eip(eip.name.clone())
}

/// Checks the addresses that are on a node on purpose, and returns their number.
fn on_nodes(snapshot: &Snapshot, eip: &Eip, found: &mut Findings) -> PoolSize {
    let mut count = 0;
    for address in eip.node_addresses.iter().filter(|address| eip.pool.contains(**address)) {
        let Some(node) = snapshot.node_with(*address, Some(eip), false) else { continue };
        count += 1;
        if let Some(other) = snapshot.speakers.values().find(|report| report.ipvs && report.node != node.name) {
            let message = format!("{address} is on node {}, and node {} uses IPVS", node.name, other.node);
            found.add(Reason::NodeAddressWithIpvs, object(eip), message);
        }
    }
    count
}

fn without_interface(snapshot: &Snapshot, eip: &Eip, found: &mut Findings) {
    let names: &[InterfaceName] = eip.named_interfaces();
    let reported = snapshot.speakers.values().flat_map(|report| &report.interfaces);
    let exists =
        reported.flat_map(|one| one.alternative_names.iter().chain([&one.name])).any(|one| names.contains(one));
    // The annotation of a node overrides the Eip.
    if !names.is_empty() && !exists && snapshot.nodes.values().all(|node| node.layer2_interface.is_none()) {
        found.add(Reason::InterfaceNotFound, object(eip), format!("no node has {}", named(names.iter())));
    }
}

/// Layer 2 is for addresses on a LAN of the nodes, and BGP for the others.
fn placement(eip: &Eip, lans: &BTreeSet<Prefix>, found: &mut Findings) {
    let ends =
        |range: &AddressRange| [range.first(), range.last()].map(|end| lans.iter().find(|lan| lan.contains(&end)));
    let mut ranges = eip.pool.ranges().iter();
    if !eip.in_layer2() {
        if let Some((range, lan)) = ranges.find_map(|range| Some((range, ends(range).into_iter().flatten().next()?))) {
            found.add(Reason::BgpEipInNodeSubnet, object(eip), format!("{range} overlaps subnet {lan}"));
        }
    } else if let Some(range) = ranges.find(|range| !eip.in_bgp() && ends(range).contains(&None)) {
        found.add(Reason::AddressOutsideSubnet, object(eip), format!("no subnet of a node has all of {range}"));
    }
}
