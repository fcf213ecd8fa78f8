//! Checks of the Eips.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ironlb_model::well_known::condition::{ACCEPTED, READY};
use ironlb_model::{AddressRange, Eip, IpFamily, ObjectRef, Part, PoolSize, Prefix, Reason, Snapshot, subnets};

use crate::connections::other_default_interface;
use crate::eip::ready::{check_interface, check_nodes, check_peers, check_sessions};
use crate::eip::{EipProjection, project_eips};
use crate::failover::why_no_failover;
use crate::finding::{Findings, Installation};
use crate::service::visible_overlay;
use crate::text::named;

pub(super) fn check(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    if snapshot.eips.is_empty() && ironlb.has(&[Part::Eips]) {
        found.add(Reason::NoEip, "Eips", "none found");
    }

    let lans = node_subnets(snapshot);
    // `installation::check` already reports the invalid fields.
    let without_issues = Snapshot { issues: Vec::new(), ..snapshot.clone() };
    for projection in project_eips(&without_issues, &visible_overlay(snapshot)) {
        let eip = projection.eip;
        if eip.status.conditions.is_empty() {
            found.add(Reason::StatusNotWritten, object(eip), ironlb.refusal_of(&ObjectRef::Eip(eip.name.clone())));
        }
        add_conditions(&projection, found);

        // Addresses of nodes and external addresses need neither an interface nor a router.
        let node_addresses = check_node_addresses(snapshot, eip, found);
        if node_addresses != eip.pool.size() && !eip.is_external() {
            check_network(snapshot, ironlb, eip, &lans, found);
        }
    }
}

/// Checks that the routers, subnets and interfaces of the nodes fit the Eip.
fn check_network(
    snapshot: &Snapshot,
    ironlb: &Installation,
    eip: &Eip,
    lans: &BTreeMap<Prefix, SubnetUse>,
    found: &mut Findings,
) {
    if ironlb.has(&[Part::BgpPeers])
        && let Err((reason, message)) = check_peers(snapshot, eip)
    {
        found.add(reason, object(eip), message);
    } else if !snapshot.speakers.is_empty() {
        // Only the reports of the speakers show the subnets.
        check_placement(eip, lans, found);
    }

    // The errors of these two checks have their own findings, and the BgpPeers report a missing BgpConf.
    if check_nodes(snapshot, eip).is_ok()
        && check_peers(snapshot, eip).is_ok()
        && let Err((reason, message)) = check_sessions(snapshot, eip)
        && reason != Reason::BgpNotConfigured
    {
        found.add(reason, object(eip), message);
    }
    if let Some(message) = missing_gateway(snapshot, eip) {
        found.add(Reason::AsymmetricRouting, object(eip), message);
    }
    if let Err((reason, message)) = check_interface(snapshot, eip) {
        found.add(reason, object(eip), message);
    }
    let mut firsts = eip.span.ranges().iter().map(AddressRange::first);
    if let Some(message) = firsts.find_map(|first| why_no_failover(snapshot, eip, first, ironlb.exclude_label())) {
        found.add(Reason::NoFailover, object(eip), message);
    }
}

fn add_conditions(projection: &EipProjection<'_>, found: &mut Findings) {
    let is_full_by_design = projection.capacities.iter().all(|one| one.free > 0 || one.is_full_by_design);
    for condition in projection.conditions.iter().filter(|one| one.kind != ACCEPTED) {
        // Each other reason why an Eip is not Ready has its own condition or check.
        let is_only_in_ready =
            matches!(Reason::named(&condition.reason), Reason::NodeNotSelected | Reason::EipUnavailable);
        let is_duplicate = condition.kind == READY && !is_only_in_ready;
        let is_expected = condition.kind == Reason::EipExhausted && is_full_by_design;
        if !is_duplicate && !is_expected {
            found.add_condition(&object(projection.eip), condition);
        }
    }
}

fn object(eip: &Eip) -> ObjectRef {
    ObjectRef::Eip(eip.name.clone())
}

/// Checks the addresses that are on a node on purpose, and returns their number.
fn check_node_addresses(snapshot: &Snapshot, eip: &Eip, found: &mut Findings) -> PoolSize {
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

/// The message if an owner answers on one interface, and would reply to other networks on another one.
fn missing_gateway(snapshot: &Snapshot, eip: &Eip) -> Option<String> {
    for report in snapshot.speakers.values().filter(|report| report.ready) {
        for (vip, name) in report.owned.iter().filter(|(vip, _)| eip.spans(**vip) && eip.gateway_for(**vip).is_none()) {
            let Some(interface) = report.interfaces.iter().find(|interface| interface.name == *name) else { continue };
            if let Some(other) = other_default_interface(report, interface, *vip) {
                return Some(format!(
                    "node {} has {vip} on {name} and its default route on {}; \
                     if clients are behind a router on {name}, add that router to spec.gateways",
                    report.node, other.name
                ));
            }
        }
    }
    None
}

/// How the nodes use a subnet. The greater one is likelier to be a LAN.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct SubnetUse {
    /// The number of nodes that have the subnet on an interface with an address of their Node.
    internal_ips: usize,
    nodes: usize,
}

fn node_subnets(snapshot: &Snapshot) -> BTreeMap<Prefix, SubnetUse> {
    let mut lans: BTreeMap<Prefix, SubnetUse> = BTreeMap::new();
    for report in snapshot.speakers.values() {
        let addresses = snapshot.nodes.get(&report.node).map_or_default(|node| node.addresses.as_slice());
        for nic in &report.interfaces {
            let has_internal_ip = nic.prefixes.iter().any(|own| addresses.contains(&own.addr()));
            for subnet in subnets(nic.all_prefixes()).collect::<BTreeSet<_>>() {
                let used = lans.entry(subnet).or_default();
                used.internal_ips += usize::from(has_internal_ip);
                used.nodes += 1;
            }
        }
    }
    lans
}

/// The subnets to suggest for an Eip, the likeliest LAN first.
fn suggested_subnets(subnets: &BTreeMap<Prefix, SubnetUse>, family: IpFamily) -> String {
    let mut suggested: Vec<_> = subnets.iter().filter(|(subnet, _)| IpFamily::of(subnet.addr()) == family).collect();
    suggested.sort_by_key(|(_, used)| Reverse(**used));

    // A subnet of one node without its InternalIP is probably that of its pods.
    suggested.retain(|(_, used)| used.internal_ips > 0 || used.nodes > 1);
    if suggested.is_empty() {
        return format!("the nodes share no {family} subnet");
    }
    format!("the nodes are in {}", named(suggested.iter().map(|(subnet, _)| subnet)))
}

/// Layer 2 is for addresses on a LAN of the nodes, and BGP for the others.
fn check_placement(eip: &Eip, lans: &BTreeMap<Prefix, SubnetUse>, found: &mut Findings) {
    for range in eip.pool.ranges() {
        let lan_of_first = lans.keys().find(|lan| lan.contains(&range.first()));
        let lan_of_last = lans.keys().find(|lan| lan.contains(&range.last()));
        if !eip.in_layer2()
            && let Some(lan) = lan_of_first.or(lan_of_last)
        {
            return found.add(Reason::BgpEipInNodeSubnet, object(eip), format!("{range} overlaps subnet {lan}"));
        }

        let needs_subnet = eip.in_layer2() && !eip.in_bgp() && !eip.names_network_of(range.first());
        if needs_subnet && (lan_of_first.is_none() || lan_of_last.is_none()) {
            let subnets = suggested_subnets(lans, range.family());
            let message = format!("no node subnet contains all of {range}; {subnets}");
            return found.add(Reason::AddressOutsideSubnet, object(eip), message);
        }
    }
}
