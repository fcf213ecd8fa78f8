//! Compares the objects in the cluster with the converted ones, for each address that a Service has.
//!
//! Users rename and split the objects, so only addresses are compared. Sessions show nothing yet, because MetalLB holds
//! them until step 5.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_diagnose::named;
use ironlb_model::well_known::label::RACK;
use ironlb_model::{Eip, IpFamily, Neighbor, Node, NodeName, Pools, ServiceId, Severity, Snapshot};

use super::{Record, before, converted_objects};
use crate::convert::Converted;

/// A line for the addresses that the applied objects would not announce as the converted ones do. Only with
/// `must_be_applied` can a line be an error.
pub fn applied_objects(
    record: &Record,
    applied: &Snapshot,
    converted: &Converted,
    must_be_applied: bool,
) -> Vec<(Severity, String)> {
    let outage = if must_be_applied { Severity::Error } else { Severity::Warning };
    // To undo a wider exposure, the user may split a pool, and one part can lose Layer 2 on purpose.
    let widens_exposure = converted.notes.iter().any(|note| note.widens_exposure);
    let loss_of_layer2 = if widens_exposure { Severity::Warning } else { outage };

    let converted = Snapshot { nodes: applied.nodes.clone(), ..converted_objects(converted) };
    let (converted_pools, applied_pools) = (Pools::new(&converted), Pools::new(applied));

    // The addresses of one family in the same two Eips have the same result.
    let mut groups: BTreeMap<_, BTreeSet<IpAddr>> = BTreeMap::new();
    for &address in record.0.values().flatten() {
        if let Some(converted_eip) = converted_pools.spanning(address) {
            let key = (applied_pools.spanning(address), converted_eip, IpFamily::of(address));
            groups.entry(key).or_default().insert(address);
        }
    }

    let mut without_eip = BTreeSet::new();
    let mut lines = Vec::new();
    for ((applied_eip, converted_eip, family), addresses) in groups {
        let Some(eip) = applied_eip.map(|index| applied_pools.eip(index)) else {
            without_eip.extend(addresses);
            continue;
        };
        let expected = Reach::new(&converted, converted_pools.eip(converted_eip), family);
        let found = Reach::new(applied, eip, family);

        if !expected.layer2_nodes.is_empty() && found.layer2_nodes.is_empty() {
            lines.push((loss_of_layer2, no_answer(eip, &addresses)));
        }
        lines.extend(compare_routers(eip, &addresses, &expected.routers, &found.routers, outage));
        lines.extend(compare_nodes(eip, &addresses, "in Layer 2", &expected.layer2_nodes, &found.layer2_nodes));
        lines.extend(compare_nodes(eip, &addresses, "by BGP", &expected.bgp_nodes, &found.bgp_nodes));
    }

    if !without_eip.is_empty() {
        let text = format!("no applied Eip has {}: step 3 must apply ironlb.yaml", named(without_eip.iter()));
        lines.push((outage, text));
    }
    lines.extend(newly_hidden(record, applied, &converted).map(|text| (outage, text)));
    lines
}

/// The line for the Services that only the applied Eips hide. A split of a pool is no reason for that, because the
/// converted Eip hides each Service that MetalLB does not announce at all.
fn newly_hidden(record: &Record, applied: &Snapshot, converted: &Snapshot) -> Option<String> {
    let hidden = hidden_services(record, applied.clone());
    let expected = hidden_services(record, Snapshot { eips: converted.eips.clone(), ..applied.clone() });
    (!hidden.is_subset(&expected)).then(|| {
        format!(
            "the applied Eips hide {}, unlike the converted ones: check their announcedServiceSelectors",
            named(hidden.difference(&expected))
        )
    })
}

fn hidden_services(record: &Record, snapshot: Snapshot) -> BTreeSet<ServiceId> {
    before(record, snapshot).into_iter().filter(|row| row.is_hidden).map(|row| row.service).collect()
}

/// The line for addresses of the applied `eip`. Only the loss of all routers is certain to be an `outage`.
fn compare_routers(
    eip: &Eip,
    addresses: &BTreeSet<IpAddr>,
    expected: &BTreeSet<&Neighbor>,
    found: &BTreeSet<&Neighbor>,
    outage: Severity,
) -> Option<(Severity, String)> {
    let addresses = named(addresses.iter());
    let no_peer = format!("Eip {}: no BgpPeer gets a route to {addresses}", eip.name);
    if expected.is_empty() {
        let lacks_peer = eip.in_bgp() && found.is_empty();
        return lacks_peer.then(|| (Severity::Warning, format!("{no_peer}, as with the converted objects")));
    }
    if found.is_empty() {
        let advice = "check the BgpConf, the BgpPeers' afiSafis and nodeSelector, and the Eip's bgp and nodeSelector";
        return Some((outage, format!("{no_peer}, unlike with the converted objects: {advice}")));
    }
    if expected.is_subset(found) {
        return None;
    }
    let lost = named(expected.difference(found));
    Some((Severity::Warning, format!("Eip {}: MetalLB's routers without a route to {addresses}: {lost}", eip.name)))
}

/// The line for addresses of the applied `eip` that fewer nodes announce with this protocol. It only warns, because
/// the guide tells some users to limit the nodes, and the command does not read where the pods run.
fn compare_nodes(
    eip: &Eip,
    addresses: &BTreeSet<IpAddr>,
    protocol: &str,
    expected: &BTreeSet<&NodeName>,
    found: &BTreeSet<&NodeName>,
) -> Option<(Severity, String)> {
    // The loss of all nodes has its own line.
    if found.is_empty() || expected.is_subset(found) {
        return None;
    }
    let text = format!(
        "Eip {}: fewer nodes announce {} {protocol} than with the converted objects. A Service with \
         externalTrafficPolicy: Local can be unreachable while its pods are only on these nodes: {}",
        eip.name,
        named(addresses.iter()),
        named(expected.difference(found))
    );
    Some((Severity::Warning, text))
}

/// The line for addresses of the applied `eip` that have lost Layer 2.
fn no_answer(eip: &Eip, addresses: &BTreeSet<IpAddr>) -> String {
    format!(
        "Eip {}: no node answers for {} in Layer 2, unlike with the converted objects: check the Eip's protocol and \
         nodeSelector",
        eip.name,
        named(addresses.iter())
    )
}

/// Where some objects announce the addresses of one Eip and family.
#[derive(Default)]
struct Reach<'a> {
    layer2_nodes: BTreeSet<&'a NodeName>,
    /// The nodes that send the routes to at least one of the `routers`.
    bgp_nodes: BTreeSet<&'a NodeName>,
    routers: BTreeSet<&'a Neighbor>,
}

impl<'a> Reach<'a> {
    fn new(objects: &'a Snapshot, eip: &Eip, family: IpFamily) -> Self {
        let mut reach = Self::default();
        for node in objects.nodes.values().filter(|node| eip.selects(node)) {
            if eip.in_layer2() {
                reach.layer2_nodes.insert(&node.name);
            }
            for router in routers(objects, node, eip, family) {
                reach.bgp_nodes.insert(&node.name);
                reach.routers.insert(router);
            }
        }
        reach
    }
}

/// The routers to which these objects let the node send the Eip's routes of this family.
fn routers<'a>(objects: &'a Snapshot, node: &Node, eip: &Eip, family: IpFamily) -> BTreeSet<&'a Neighbor> {
    let mut routers = BTreeSet::new();
    let Some(conf) = objects.bgp_confs.values().find_map(|conf| conf.local_config.as_ref()) else { return routers };
    let as_of_rack = node.labels.get(RACK).and_then(|rack| conf.as_per_rack.as_ref()?.get(rack));
    let has_as_number = conf.asn.is_some() || as_of_rack.is_some();
    if !eip.in_bgp() || !has_as_number || !conf.families.contains(&family) {
        return routers;
    }

    let mut neighbors = BTreeSet::new();
    for (name, peer) in &objects.bgp_peers {
        let Some(peering) = peer.peering.as_ref().filter(|peering| peering.selects(node)) else { continue };
        // Of several BgpPeers with one neighbor, a node uses only the one whose name sorts first.
        let is_used = neighbors.insert(&peering.neighbor) && !peering.admin_down;
        if is_used && peering.families.contains_key(&family) && eip.routes.allows(name) {
            routers.insert(&peering.neighbor);
        }
    }
    routers
}
