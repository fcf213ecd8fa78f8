//! Compares the objects in the cluster with the converted ones, for each address that a Service has.
//!
//! Users rename and split the objects, so only addresses are compared. Sessions show nothing yet, because MetalLB holds
//! them until step 5.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_diagnose::named;
use ironlb_model::{Eip, IpFamily, Neighbor, Pools, Severity, Snapshot};

use super::{Record, converted_objects};
use crate::convert::Converted;

/// A line for the addresses that the applied objects would not announce as the converted ones do. Only with
/// `must_be_applied` can a line be an error.
pub fn applied_objects(
    record: &Record,
    applied: &Snapshot,
    converted: &Converted,
    must_be_applied: bool,
) -> Vec<(Severity, String)> {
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

    let outage = if must_be_applied { Severity::Error } else { Severity::Warning };
    let mut without_eip = BTreeSet::new();
    let mut lines = Vec::new();
    for ((applied_eip, converted_eip, family), addresses) in groups {
        let Some(eip) = applied_eip.map(|index| applied_pools.eip(index)) else {
            without_eip.extend(addresses);
            continue;
        };
        let expected = routers(&converted, converted_pools.eip(converted_eip), family);
        lines.extend(compare_routers(eip, &addresses, &expected, &routers(applied, eip, family), outage));
    }

    if !without_eip.is_empty() {
        let text = format!("no applied Eip has {}: step 3 must apply ironlb.yaml", named(without_eip.iter()));
        lines.push((outage, text));
    }
    lines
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

/// The routers to which these objects let at least one node send the Eip's routes of this family.
fn routers<'a>(objects: &'a Snapshot, eip: &Eip, family: IpFamily) -> BTreeSet<&'a Neighbor> {
    let mut routers = BTreeSet::new();
    let Some(conf) = objects.bgp_confs.values().find_map(|conf| conf.local_config.as_ref()) else { return routers };
    let has_as_number = conf.asn.is_some() || conf.as_per_rack.is_some();
    if !eip.in_bgp() || !has_as_number || !conf.families.contains(&family) {
        return routers;
    }

    for node in objects.nodes.values().filter(|node| eip.selects(node)) {
        let mut neighbors = BTreeSet::new();
        for (name, peer) in &objects.bgp_peers {
            let Some(peering) = peer.peering.as_ref().filter(|peering| peering.selects(node)) else { continue };
            // Of several BgpPeers with one neighbor, a node uses only the one whose name sorts first.
            let is_used = neighbors.insert(&peering.neighbor) && !peering.admin_down;
            if is_used && peering.families.contains_key(&family) && eip.routes.allows(name) {
                routers.insert(&peering.neighbor);
            }
        }
    }
    routers
}
