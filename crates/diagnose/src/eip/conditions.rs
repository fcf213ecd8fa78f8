//! The conditions of an Eip.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_ipam::{AddressConflict, AllocatablePools};
use ironlb_model::{
    Announcement, Condition, ConditionStatus, ConflictDetection, Eip, EipIndex, IpFamily, NodeName, Pool, Prefix,
    Reason, ServiceId, Snapshot,
};

use super::capacity::Capacity;
use super::ready::{accepted, readiness};
use crate::condition::{add_problem, condition, ready};
use crate::obstacle::{preferred_nodes, unable};
use crate::text::{MAX_NAMED, counted, named};

/// Facts for the conditions of an Eip, except its usage.
#[derive(Default)]
pub(super) struct ConditionFacts<'a, 'c> {
    /// Reserved addresses, with the other Services that hold them.
    pub(super) held_against_reservation: BTreeSet<(IpAddr, &'a ServiceId)>,
    /// Sorted by address.
    pub(super) conflicts: Vec<(IpAddr, &'c AddressConflict)>,
    /// The message about nodes without a discard route.
    pub(super) looping: Option<String>,
    /// Services for which weighted routes have no effect: each node forwards to the endpoints of all nodes.
    pub(super) unweighted: BTreeSet<&'a ServiceId>,
    /// Conditions that report mistakes in the Eip.
    pub(super) issues: Vec<Condition>,
}

/// The conditions without `facts.issues`. `used` has the addresses that Services hold.
pub(super) fn conditions(
    snapshot: &Snapshot,
    pools: &AllocatablePools<'_>,
    capacities: &[Capacity],
    index: EipIndex,
    used: &[IpAddr],
    first_defaults: &[(IpFamily, &Eip)],
    facts: &ConditionFacts<'_, '_>,
) -> Vec<Condition> {
    let eip = pools.eip(index);
    let ready = ready(readiness(snapshot, pools, index, &facts.issues));
    let mut conditions = vec![accepted(eip), ready, exhausted(pools.pool(index), capacities)];
    let mut add = |reason, message| add_problem(&mut conditions, reason, message);
    if let [first, more @ ..] = pools.overlaps(index) {
        let more =
            if more.is_empty() { String::new() } else { format!(" (and {})", counted(more.len(), "more range")) };
        let message = format!(
            "{}{more} is also in Eip {}, which comes first and gives it out; remove it from one of the two",
            first.range,
            pools.eip(first.owner).name
        );
        add(Reason::EipOverlap, message);
    }
    let is_second = |(family, first): &&(IpFamily, &Eip)| eip.span.size_of(*family) > 0 && first.name != eip.name;
    if let Some((family, first)) = first_defaults.iter().find(is_second).filter(|_| eip.is_default) {
        let message = format!(
            "Eip {} is also the default for {family} and comes first; remove the annotation from one of the two",
            first.name
        );
        add(Reason::FieldIgnored, message);
    }
    let outside = || used.iter().filter(|address| !eip.spans(**address));
    if let Some(address) = outside().next() {
        let message = format!(
            "Services hold {} outside spec.address (the first is {address}); the condition of each Service has a \
             command that moves it",
            counted(outside().count(), "address")
        );
        add(Reason::AddressNotInEip, message);
    }
    if let Some((address, holder)) = facts.held_against_reservation.first() {
        let addresses: BTreeSet<IpAddr> = facts.held_against_reservation.iter().map(|(address, _)| *address).collect();
        let message = format!(
            "Services hold {} reserved for other Services (the first is {address}, held by Service {holder}); a Service keeps its \
             address",
            counted(addresses.len(), "address")
        );
        add(Reason::ReservationHeld, message);
    }
    if !facts.conflicts.is_empty() {
        add(Reason::AddressConflict, conflict_message(eip.conflict_detection, &facts.conflicts));
    }
    if let Some(message) = &facts.looping {
        add(Reason::DiscardRouteMissing, message.clone());
    }
    if let Some(message) = unusable_gateway(snapshot, eip) {
        add(Reason::GatewayUnusable, message);
    }
    if let Some(index) = preferred_nodes(snapshot, eip).iter().position(Vec::is_empty) {
        let message = format!(
            "spec.layer2.preferredNodeSelectors[{index}] adds no node that may announce; correct it, or label a node"
        );
        add(Reason::FieldIgnored, message);
    }
    if let Some(message) = wide_aggregates(eip) {
        add(Reason::FieldIgnored, message);
    }
    if let Some(first) = facts.unweighted.first() {
        let message = format!(
            "spec.bgp.weighted has no effect for {} with externalTrafficPolicy Cluster (the first is {first}): every node forwards \
             connections to the endpoints of all nodes",
            counted(facts.unweighted.len(), "Service")
        );
        add(Reason::FieldIgnored, message);
    }
    if eip.announcement == Announcement::Vip {
        add(Reason::ServedAsLayer2, "protocol vip is served like layer2: one node answers for each address".to_owned());
    }
    conditions
}

/// Quotes the first node that cannot use a gateway of the Eip.
fn unusable_gateway(snapshot: &Snapshot, eip: &Eip) -> Option<String> {
    if eip.gateways.is_empty() {
        return None;
    }
    let able = snapshot.nodes.values().filter(|node| unable(snapshot, node, eip).is_none());
    let mut reports = able
        .filter_map(|node| Some((&node.name, snapshot.speakers.get(&node.name)?.unusable_gateways.get(&eip.name)?)));
    let (node, message) = reports.next()?;
    Some(match reports.count() {
        0 => format!("node {node}, {message}"),
        more => format!("node {node}, {message}; the Speakers of {} report a problem too", counted(more, "more node")),
    })
}

fn wide_aggregates(eip: &Eip) -> Option<String> {
    let fields =
        [(IpFamily::V4, "spec.bgp.aggregationLength"), (IpFamily::V6, "spec.bgp.aggregationLengthV6")].into_iter();
    let wide = fields.filter_map(|(family, field)| {
        let aggregate = eip.aggregate_beyond(family).filter(|_| eip.in_bgp())?;
        Some(format!(
            "{field}: {aggregate} is not advertised, because it has addresses that are not in spec.address. The addresses in it have \
             routes of their own. Set a greater length, or put the whole of {aggregate} into spec.address"
        ))
    });
    let wide: Vec<String> = wide.collect();
    (!wide.is_empty()).then(|| wide.join("; "))
}

/// Whether the Eip has a free address of each family. `pool` has the addresses that the Eip can allocate.
fn exhausted(pool: &Pool, capacities: &[Capacity]) -> Condition {
    let full = capacities.iter().filter(|one| one.free == 0 && pool.size_of(one.family) > 0);
    let text = |Capacity { family, size, open, .. }: &Capacity| {
        let more = if size > open { format!(", {} more reserved", size - open) } else { String::new() };
        format!("{open} of {} in use{more}", counted(*open, &format!("{family} address")))
    };
    let full: Vec<String> = full.map(text).collect();
    if !full.is_empty() || pool.is_empty() {
        let text = if full.is_empty() { "it has no address to give out".to_owned() } else { full.join("; ") };
        let message = format!("{text}; enlarge spec.address, or add an Eip for the Services that wait");
        condition(Reason::EipExhausted.name(), ConditionStatus::True, Reason::EipExhausted.name(), message)
    } else {
        condition(
            Reason::EipExhausted.name(),
            ConditionStatus::False,
            Reason::Ready.name(),
            "there are free addresses".to_owned(),
        )
    }
}

/// Does not name the nodes that heard the hosts: an Event follows each change of the message, and another node may hear the same host later.
fn conflict_message(detection: ConflictDetection, conflicts: &[(IpAddr, &AddressConflict)]) -> String {
    let one = |(address, conflict): &(IpAddr, &AddressConflict)| format!("{address} is claimed by {}", conflict.mac);
    let mut text = conflicts.iter().take(MAX_NAMED).map(one).collect::<Vec<_>>().join("; ");
    if conflicts.len() > MAX_NAMED {
        text.push_str(&format!("; and {}", counted(conflicts.len() - MAX_NAMED, "more address")));
    }
    text.push_str(": give that host another address, or exclude the address from this Eip; ");
    text.push_str("a Service that has the address keeps it until you run the command in its condition, and ");
    text.push_str(match detection {
        ConflictDetection::Enforce => "no other Service gets it until no node has heard the host for a while",
        ConflictDetection::Warn | ConflictDetection::Disabled => {
            "ironlb gives out the address anyway (spec.layer2.conflictDetection)"
        }
    });
    text
}

/// The aggregates for which nodes lack a discard route, with those nodes.
pub(super) fn looping_aggregates(snapshot: &Snapshot) -> BTreeMap<Prefix, BTreeSet<&NodeName>> {
    let mut all: BTreeMap<Prefix, BTreeSet<&NodeName>> = BTreeMap::new();
    for (node, report) in
        snapshot.speakers.iter().filter(|(node, report)| report.ready && snapshot.nodes.contains_key(*node))
    {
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
    let found = || looping.iter().filter(|(of, _)| eip.aggregate(of.network()) == Some(**of));
    let nodes: BTreeSet<&NodeName> = found().flat_map(|(_, nodes)| nodes.iter().copied()).collect();
    if nodes.is_empty() {
        return None;
    }
    let aggregates = named(found().map(|(aggregate, _)| aggregate));
    let (nodes, count) = (named(nodes.iter()), nodes.len());
    let nodes = if count == 1 { format!("node {nodes}") } else { format!("{} ({nodes})", counted(count, "node")) };
    Some(format!(
        "{nodes} would send packets for unused addresses of {aggregates} back to a router, and these packets loop: give each node a \
         discard route for it, see docs/bgp.md"
    ))
}
