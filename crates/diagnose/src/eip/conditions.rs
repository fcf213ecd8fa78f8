//! The conditions of an Eip.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_ipam::{AddressConflict, AllocatablePools};
use ironlb_model::{
    AnnouncedServices, Announcement, Condition, ConditionStatus, ConflictDetection, Eip, EipIndex, IpFamily, NodeName,
    Pool, Prefix, Reason, ServiceId, Snapshot,
};

use super::capacity::{Capacity, Usage};
use super::ready::{accepted, check_peers, readiness};
use crate::condition::{add_problem, condition, ready};
use crate::obstacle::{node_obstacle, preferred_nodes};
use crate::text::{MAX_NAMED, counted, joined, named};

/// Facts for the conditions of an Eip, except its usage.
#[derive(Default)]
pub(super) struct ConditionFacts<'a, 'c> {
    /// Reserved addresses, with the other Services that hold them.
    pub(super) held_against_reservation: BTreeSet<(IpAddr, &'a ServiceId)>,
    /// Sorted by address.
    pub(super) conflicts: Vec<(IpAddr, &'c AddressConflict)>,
    /// The message about nodes without a discard route.
    pub(super) looping: Option<String>,
    /// The message if `status.used` is truncated.
    pub(super) truncation: Option<String>,
    /// Services for which weighted routes have no effect: each node forwards to the endpoints of all nodes.
    pub(super) unweighted: BTreeSet<&'a ServiceId>,
    /// Conditions that report mistakes in the Eip.
    pub(super) issues: Vec<Condition>,
}

/// The three conditions that each Eip has, and one for each kind of problem.
pub(super) fn conditions(
    snapshot: &Snapshot,
    pools: &AllocatablePools<'_>,
    index: EipIndex,
    usage: &Usage<'_>,
    facts: &ConditionFacts<'_, '_>,
) -> Vec<Condition> {
    let eip = pools.eip(index);
    let ready = ready(readiness(snapshot, pools, index, &facts.issues));
    let mut conditions = vec![accepted(eip), ready, exhausted(pools.pool(index), &usage.capacities)];

    let problems = [
        (Reason::EipOverlap, overlap(pools, index)),
        (Reason::AddressNotInEip, held_outside(eip, &usage.addresses)),
        (Reason::ReservationHeld, held_against_reservation(&facts.held_against_reservation)),
        (Reason::AddressConflict, conflict_message(eip.conflict_detection, &facts.conflicts)),
        (Reason::DiscardRouteMissing, facts.looping.clone()),
        (Reason::GatewayUnusable, unusable_gateway(snapshot, eip)),
        (Reason::FieldIgnored, empty_preference(snapshot, eip)),
        (Reason::FieldIgnored, wide_aggregates(eip)),
        (Reason::FieldIgnored, hidden_in_aggregate(eip)),
        (Reason::FieldIgnored, advertisements_without_peer(snapshot, eip)),
        (Reason::FieldIgnored, ineffective_weights(&facts.unweighted)),
        (Reason::ServedAsLayer2, served_as_layer2(eip)),
        (Reason::StatusTruncated, facts.truncation.clone()),
    ];
    for (reason, message) in problems {
        if let Some(message) = message {
            add_problem(&mut conditions, reason, message);
        }
    }

    for issue in &facts.issues {
        add_problem(&mut conditions, Reason::named(&issue.reason), issue.message.clone());
    }
    conditions
}

fn overlap(pools: &AllocatablePools<'_>, index: EipIndex) -> Option<String> {
    let (first, more) = pools.overlaps(index).split_first()?;
    let more = if more.is_empty() { String::new() } else { format!(" (and {})", counted(more.len(), "more range")) };
    Some(format!(
        "{}{more} is also in Eip {}, which takes precedence and allocates it; remove it from one of the two",
        first.range,
        pools.eip(first.owner).name
    ))
}

fn held_outside(eip: &Eip, used: &[IpAddr]) -> Option<String> {
    let mut outside = used.iter().filter(|address| !eip.spans(**address));
    let first = outside.next()?;
    Some(format!(
        "Services hold {} outside spec.address (the first is {first}); the condition of each Service has a \
         command that moves it",
        counted(1 + outside.count(), "address")
    ))
}

fn held_against_reservation(held: &BTreeSet<(IpAddr, &ServiceId)>) -> Option<String> {
    let (address, holder) = held.first()?;
    let addresses: BTreeSet<IpAddr> = held.iter().map(|(address, _)| *address).collect();
    Some(format!(
        "Services hold {} reserved for other Services (the first is {address}, held by Service {holder}); \
         a Service keeps its address",
        counted(addresses.len(), "address")
    ))
}

fn empty_preference(snapshot: &Snapshot, eip: &Eip) -> Option<String> {
    let index = preferred_nodes(snapshot, eip).iter().position(Vec::is_empty)?;
    Some(format!(
        "spec.layer2.preferredNodeSelectors[{index}] matches no additional eligible node; correct it, or label a node"
    ))
}

fn ineffective_weights(services: &BTreeSet<&ServiceId>) -> Option<String> {
    let first = services.first()?;
    Some(format!(
        "spec.bgp.weighted has no effect for {} with externalTrafficPolicy Cluster (the first is {first}): \
         every node forwards connections to the endpoints of all nodes",
        counted(services.len(), "Service")
    ))
}

fn served_as_layer2(eip: &Eip) -> Option<String> {
    let message = "protocol vip is served like layer2: one node answers for each address";
    (eip.announcement == Announcement::Vip).then(|| message.to_owned())
}

/// Quotes the first node that cannot use a gateway of the Eip.
fn unusable_gateway(snapshot: &Snapshot, eip: &Eip) -> Option<String> {
    if eip.gateways.is_empty() {
        return None;
    }
    let able = snapshot.nodes.values().filter(|node| node_obstacle(snapshot, node, eip).is_none());
    let mut reports = able
        .filter_map(|node| Some((&node.name, snapshot.speakers.get(&node.name)?.unusable_gateways.get(&eip.name)?)));
    let (node, message) = reports.next()?;
    Some(match reports.count() {
        0 => format!("node {node}, {message}"),
        more => format!("node {node}, {message}; the Speakers of {} report a problem too", counted(more, "more node")),
    })
}

fn wide_aggregates(eip: &Eip) -> Option<String> {
    if !eip.in_bgp() {
        return None;
    }

    let mut wide = Vec::new();
    for (index, advertisement) in eip.routes.advertisements.iter().enumerate() {
        for (family, field) in [(IpFamily::V4, "aggregationLength"), (IpFamily::V6, "aggregationLengthV6")] {
            let Some(aggregate) = eip.aggregate_beyond(advertisement, family) else { continue };
            wide.push(format!(
                "{}.{field}: {aggregate} is not advertised, because it has addresses that are not in spec.address. \
                 Its addresses are advertised individually. Use a longer prefix, \
                 or add all of {aggregate} to spec.address",
                eip.routes.path(index)
            ));
        }
    }
    (!wide.is_empty()).then(|| wide.join("; "))
}

fn hidden_in_aggregate(eip: &Eip) -> Option<String> {
    let aggregates = eip.routes.advertisements.iter().any(|one| {
        IpFamily::ALL.into_iter().any(|family| eip.span.size_of(family) > 0 && one.aggregation(family).is_some())
    });
    let message = "addresses that spec.announcedServiceSelectors hides stay reachable through an aggregate: remove \
                   aggregationLength and aggregationLengthV6, or put the hidden Services into another Eip";
    (eip.in_bgp() && aggregates && eip.announced_services != AnnouncedServices::All).then(|| message.to_owned())
}

/// The condition `Ready` only shows whether any advertisement has a peer.
fn advertisements_without_peer(snapshot: &Snapshot, eip: &Eip) -> Option<String> {
    if !eip.in_bgp() || check_peers(snapshot, eip).is_err() {
        return None;
    }

    let mut unused = Vec::new();
    for (index, advertisement) in eip.routes.advertisements.iter().enumerate() {
        if !snapshot.bgp_peers.values().any(|peer| peer.peering.is_some() && advertisement.allows(&peer.name)) {
            unused.push(format!(
                "{}.peers names no valid BgpPeer, so no router gets these routes: name one, or remove the entry",
                eip.routes.path(index)
            ));
        }
    }
    (!unused.is_empty()).then(|| unused.join("; "))
}

/// Whether the Eip has a free address of each family. `pool` has the addresses that the Eip can allocate.
fn exhausted(pool: &Pool, capacities: &[Capacity]) -> Condition {
    let kind = Reason::EipExhausted.name();
    let full = capacities.iter().filter(|one| one.free == 0 && pool.size_of(one.family) > 0);
    let full: Vec<String> = full.map(full_message).collect();
    if full.is_empty() && !pool.is_empty() {
        return condition(kind, ConditionStatus::False, Reason::Ready.name(), "there are free addresses".to_owned());
    }

    let text = if full.is_empty() { "it has no address to allocate".to_owned() } else { full.join("; ") };
    let message = format!("{text}; expand spec.address, or add an Eip for the pending Services");
    condition(kind, ConditionStatus::True, Reason::EipExhausted.name(), message)
}

fn full_message(Capacity { family, size, open, .. }: &Capacity) -> String {
    let more = if size > open { format!(", {} more reserved", size - open) } else { String::new() };
    format!("{open} of {} in use{more}", counted(*open, &format!("{family} address")))
}

/// Does not name the nodes that heard the hosts: an Event follows each change of the message, and another node may hear
/// the same host later.
fn conflict_message(detection: ConflictDetection, conflicts: &[(IpAddr, &AddressConflict)]) -> Option<String> {
    if conflicts.is_empty() {
        return None;
    }

    let claims = conflicts.iter().map(|(address, conflict)| format!("{address} is claimed by {}", conflict.mac));
    let mut text = joined(claims.take(MAX_NAMED), "; ");
    if conflicts.len() > MAX_NAMED {
        text.push_str(&format!("; and {}", counted(conflicts.len() - MAX_NAMED, "more address")));
    }

    text.push_str(": give that host another address, or exclude the address from this Eip; ");
    text.push_str("a Service that still has the address keeps it until you run the command in its condition, and ");
    text.push_str(match detection {
        ConflictDetection::Enforce => {
            "ironlb chooses it for no other Service until the host has been silent for some time (five minutes by \
             default)"
        }
        ConflictDetection::Warn | ConflictDetection::Disabled => {
            "ironlb allocates the address anyway (spec.layer2.conflictDetection)"
        }
    });
    Some(text)
}

/// The aggregates for which nodes lack a discard route, with those nodes.
pub(super) fn looping_aggregates(snapshot: &Snapshot) -> BTreeMap<Prefix, BTreeSet<&NodeName>> {
    let mut all: BTreeMap<Prefix, BTreeSet<&NodeName>> = BTreeMap::new();
    for (node, report) in &snapshot.speakers {
        if !report.ready || !snapshot.nodes.contains_key(node) {
            continue;
        }
        for aggregate in &report.bgp.looping {
            all.entry(*aggregate).or_default().insert(node);
        }
    }
    all
}

/// The message about nodes without a discard route for an aggregate of this Eip.
pub(super) fn looping_message(eip: &Eip, looping: &BTreeMap<Prefix, BTreeSet<&NodeName>>) -> Option<String> {
    if looping.is_empty() || !eip.in_bgp() {
        return None;
    }

    let of_eip =
        looping.iter().filter(|(aggregate, _)| eip.aggregates(aggregate.network()).any(|own| own == **aggregate));
    let nodes: BTreeSet<&NodeName> = of_eip.clone().flat_map(|(_, nodes)| nodes.iter().copied()).collect();
    if nodes.is_empty() {
        return None;
    }

    let aggregates = named(of_eip.map(|(aggregate, _)| aggregate));
    let names = named(nodes.iter());
    let nodes =
        if nodes.len() == 1 { format!("node {names}") } else { format!("{} ({names})", counted(nodes.len(), "node")) };
    Some(format!(
        "{nodes} would send packets for unused addresses of {aggregates} back to a router, and these packets loop: \
         give each node a discard route for it, see docs/bgp.md"
    ))
}
