//! The connection test of `doctor`: where it connects, and what a failure means.
//!
//! The reports of the speakers show only what ironlb does. A connection from outside the cluster shows what a client
//! sees.

mod comparison;
mod failure;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ironlb_ipam::{Vip, plan};
use ironlb_model::{
    ConditionStatus, EipName, IpFamily, ObjectRef, Prefix, Reason, ReportedInterface, Service, ServiceId, Severity,
    Snapshot, SpeakerReport, subnets,
};

pub use self::comparison::{ComparedNode, Comparison, plan_comparisons};
use self::failure::Failure;
use crate::announcers::Announcers;
use crate::finding::{Findings, Installation, ObjectFinding};
use crate::service::visible_overlay;
use crate::text::named;

/// Chosen: four connections miss a fault of every second connection in one of 16 tests. Servers ban a source for many
/// more empty connections.
const MAX_REPEATS: usize = 3;

/// An announced address, and a TCP port of one of its Services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    pub service: ServiceId,
    pub address: SocketAddr,
    vip: Vip,
    /// `None` if the Service has no node ports.
    node_port: Option<u16>,
}

/// What is no [`Target`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Untested {
    /// The number of TCP ports on addresses that are known to fail.
    pub unannounced: usize,
    /// The number of announced addresses without a TCP port.
    pub without_tcp: usize,
    /// The Services whose `loadBalancerSourceRanges` certainly exclude this machine.
    pub excluding: BTreeSet<ServiceId>,
}

/// The result for one [`Target`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    pub target: Target,
    /// That of the first connection that worked, or else of the first one.
    pub outcome: Outcome,
    /// How long the handshake took.
    pub handshake: Duration,
    /// The outcomes of the other connections to this port.
    pub others: Vec<Outcome>,
}

impl Attempt {
    /// Records one more connection.
    pub fn add_repeat(&mut self, mut outcome: Outcome, handshake: Duration) {
        if outcome == Outcome::Works && self.outcome != Outcome::Works {
            std::mem::swap(&mut self.outcome, &mut outcome);
            self.handshake = handshake;
        }
        self.others.push(outcome);
    }

    /// True if the port has both worked and failed.
    fn is_intermittent(&self) -> bool {
        self.outcome == Outcome::Works && self.others.iter().any(|other| *other != Outcome::Works)
    }
}

/// How one connection ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// The server has reacted to a packet after the handshake.
    Works,
    /// The SYN got its SYN-ACK, but the FIN got no ACK.
    Stalled,
    Refused,
    /// A timeout, or another error that proves no route, with its text.
    NoAnswer(String),
    /// This machine's own routing table has no route, so no packet was sent.
    NoRoute,
}

impl Outcome {
    fn is_answer(&self) -> bool {
        !matches!(self, Self::NoAnswer(_) | Self::NoRoute)
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Works => "works",
            Self::Stalled => "hangs after the handshake",
            Self::Refused => "connection refused",
            Self::NoAnswer(error) => error,
            Self::NoRoute => "no route from this machine",
        })
    }
}

/// One target for each TCP port of each announced address.
///
/// The first targets cover all Eips, and then all addresses. So a Service with many ports cannot use up the limit of
/// the test. `only` limits the test to one Service. `own` has the addresses of this machine.
#[must_use]
pub fn connection_targets(
    snapshot: &Snapshot,
    ironlb: &Installation,
    only: Option<&ServiceId>,
    own: &[Prefix],
) -> (Vec<Target>, Untested) {
    let announcers = Announcers::new(snapshot);
    let mut by_address: BTreeMap<IpAddr, Vec<Target>> = BTreeMap::new();
    let mut untested = Untested::default();
    for entry in plan(snapshot, &visible_overlay(snapshot)).services {
        if only.is_some_and(|id| *id != entry.service.id) {
            continue;
        }
        let details = ironlb.services.get(&entry.service.id);
        for vip in &entry.verdict.vips {
            if !should_answer(vip, &entry.service.id, &announcers) || entry.service.is_closed(IpFamily::of(vip.address))
            {
                untested.unannounced += details.map_or(0, |details| details.tcp_ports.len());
                continue;
            }
            if admits(&entry.service, vip.address, own) == Some(false) {
                untested.excluding.insert(entry.service.id.clone());
                continue;
            }

            // An address without a TCP port keeps its empty list, and is counted below.
            let targets = by_address.entry(vip.address).or_default();
            let Some(details) = details else { continue };
            for &(port, node_port) in &details.tcp_ports {
                let address = SocketAddr::new(vip.address, port);
                targets.push(Target { service: entry.service.id.clone(), address, vip: vip.clone(), node_port });
            }
        }
    }

    untested.without_tcp = by_address.values().filter(|targets| targets.is_empty()).count();
    (interleave_targets(by_address), untested)
}

/// True if ironlb knows no reason why a connection to this vip would fail.
fn should_answer(vip: &Vip, service: &ServiceId, announcers: &Announcers<'_>) -> bool {
    if vip.is_new {
        return false;
    }
    let found = announcers.finding_for(vip, service);
    // Without a speaker the cause is known, and a failed connection would only add a wrong one.
    found.status != ConditionStatus::False && found.reason != Reason::SpeakerNotReady
}

/// Orders the targets in rounds: the first port of each address, then the second port, and so on.
fn interleave_targets(by_address: BTreeMap<IpAddr, Vec<Target>>) -> Vec<Target> {
    let mut rounds: BTreeMap<usize, Vec<Target>> = BTreeMap::new();
    for of_address in by_address.into_values() {
        for (round, target) in of_address.into_iter().enumerate() {
            rounds.entry(round).or_default().push(target);
        }
    }

    // Within a round, the Eip with the fewest targets so far is next.
    let mut turns: BTreeMap<Option<EipName>, usize> = BTreeMap::new();
    let mut ordered = Vec::new();
    for round in rounds.into_values() {
        let mut by_turn: BTreeMap<usize, Vec<Target>> = BTreeMap::new();
        for target in round {
            let turn = turns.entry(target.vip.eip.clone()).or_default();
            by_turn.entry(*turn).or_default().push(target);
            *turn += 1;
        }
        ordered.extend(by_turn.into_values().flatten());
    }
    ordered
}

/// The number of further connections for each attempt. The first ports of the addresses share what is left of `limit`.
#[must_use]
pub fn plan_repeats(attempts: &[Attempt], limit: usize) -> Vec<usize> {
    let mut seen = BTreeSet::new();
    let mut first_ports = Vec::new();
    for (index, attempt) in attempts.iter().enumerate() {
        if seen.insert(attempt.target.address.ip()) && attempt.outcome != Outcome::NoRoute {
            first_ports.push(index);
        }
    }

    let mut repeats = vec![0; attempts.len()];
    for index in first_ports.repeat(MAX_REPEATS).into_iter().take(limit.saturating_sub(attempts.len())) {
        repeats[index] += 1;
    }
    repeats
}

/// The findings for the attempts and comparisons of a machine with the addresses `own`.
#[must_use]
pub fn connection_findings(
    snapshot: &Snapshot,
    attempts: &[Attempt],
    comparisons: &[Comparison],
    own: &[Prefix],
) -> Vec<ObjectFinding> {
    let mut found = Findings::default();
    let mut idle_ports: BTreeMap<&ServiceId, BTreeSet<u16>> = BTreeMap::new();
    let mut explained_by_comparison = BTreeSet::new();
    for attempt in attempts.iter().filter(|attempt| attempt.outcome != Outcome::Works) {
        let Attempt { target, outcome, .. } = attempt;
        let failure = Failure { snapshot, attempt, attempts, comparisons, own };
        if failure.is_idle_port() {
            idle_ports.entry(&target.service).or_default().insert(target.address.port());
            continue;
        }

        if failure.cause_in_comparison().is_some() {
            explained_by_comparison.insert(&target.service);
        }
        let (reason, cause) = failure.diagnose();
        found.add(
            reason,
            ObjectRef::Service(target.service.clone()),
            format!("{}: {outcome}; {cause}", target.address),
        );
    }

    for attempt in attempts.iter().filter(|attempt| attempt.is_intermittent()) {
        let service = &attempt.target.service;
        explained_by_comparison.insert(service);
        let message = describe_intermittent(attempt, comparisons);
        found.add(Reason::AddressUnreachable, ObjectRef::Service(service.clone()), message);
    }

    for comparison in comparisons {
        let service = &comparison.attempt.target.service;
        if !explained_by_comparison.contains(service)
            && let Some(advice) = comparison.advice()
        {
            found.add(Reason::NodePortsDiffer, ObjectRef::Service(service.clone()), advice);
        }
    }
    for (service, ports) in idle_ports {
        let message = format!(
            "connections to port {} are refused, and another port works; that is normal if nothing needs to listen there",
            named(ports.iter())
        );
        found.add_as(Severity::Warning, Reason::ServiceUnreachable, ObjectRef::Service(service.clone()), message);
    }
    check_shared_subnet(snapshot, own, &mut found);
    found.0
}

fn describe_intermittent(Attempt { target, others, .. }: &Attempt, comparisons: &[Comparison]) -> String {
    const CAUSES: &str = "check each pod, the pod network and each node that announces the address, and then look for \
                          a limit on the rate of connections";
    let failures = others.iter().filter(|outcome| **outcome != Outcome::Works);
    let errors: BTreeSet<String> = failures.clone().map(ToString::to_string).collect();
    let comparison = comparisons.iter().find(|one| one.attempt.target.service == target.service);
    let advice = comparison.and_then(Comparison::advice).unwrap_or_else(|| CAUSES.to_owned());
    let (failed, all) = (failures.count(), others.len() + 1);
    format!("{}: {failed} of {all} connections failed ({}); {advice}", target.address, named(errors.iter()))
}

/// Removes each warning about the nodes of the pods that an answer has refuted, or that an error in `found` repeats.
pub fn remove_tested_warnings(found: &mut Vec<ObjectFinding>, attempts: &[Attempt]) {
    let is_about_pods =
        |one: &ObjectFinding, severity| one.reason == Reason::PodsOnFailedNodes && one.severity == severity;
    let answered = attempts.iter().filter(|attempt| attempt.outcome.is_answer());
    let mut settled: BTreeSet<ServiceId> = answered.map(|one| one.target.service.clone()).collect();
    let errors = found.iter().filter(|one| is_about_pods(one, Severity::Error));
    settled.extend(errors.filter_map(|one| one.subject.service().cloned()));

    let is_settled = |one: &ObjectFinding| one.subject.service().is_some_and(|id| settled.contains(id));
    found.retain(|one| !is_about_pods(one, Severity::Warning) || !is_settled(one));
}

/// True if another port of the same Service and address works.
fn has_working_sibling(attempt: &Attempt, attempts: &[Attempt]) -> bool {
    attempts.iter().any(|other| {
        other.outcome == Outcome::Works
            && other.target.service == attempt.target.service
            && other.target.address.ip() == attempt.target.address.ip()
    })
}

/// True if `loadBalancerSourceRanges` certainly allows this machine.
fn is_allowed_source(snapshot: &Snapshot, target: &Target, own: &[Prefix]) -> bool {
    snapshot.services.get(&target.service).is_none_or(|service| admits(service, target.address.ip(), own) == Some(true))
}

/// Whether `loadBalancerSourceRanges` allows this machine. `None` behind a router, where the source may be that of a NAT
/// gateway.
fn admits(service: &Service, vip: IpAddr, own: &[Prefix]) -> Option<bool> {
    if service.admits_all_clients(IpFamily::of(vip)) {
        return Some(true);
    }
    let ranges = service.source_ranges.as_deref().unwrap_or_default();
    let mut sources = own.iter().filter(|own| is_on_link([*own], vip));
    is_on_link(own, vip).then(|| sources.any(|own| ranges.iter().any(|range| range.contains(&own.addr()))))
}

/// Warns a BGP client in the subnet of the nodes. No connection shows this risk, because a redirect does harm only when
/// its node stops.
fn check_shared_subnet(snapshot: &Snapshot, own: &[Prefix], found: &mut Findings) {
    let shared = snapshot.speakers.values().find_map(|report| subnet_with_direct_replies(report, own));
    let Some(subnet) = shared else { return };

    let (reason, subject) = (Reason::BgpClientInNodeSubnet, format!("This machine, in {subnet}"));
    let redirect = "an ICMP redirect can tie it to one node, even after that node stops";
    if snapshot.eips.values().any(|eip| eip.in_bgp() && eip.gateway_for(subnet.addr()).is_none()) {
        found.add(
            reason,
            subject,
            format!("{redirect}, and without spec.gateways a stateful firewall can drop its connections"),
        );
    } else {
        // No object shows whether the router sends redirects, so a warning would never end.
        let fix = "Turn off ICMP redirects on the router, if you have not done so.".to_owned();
        found.0.push(ObjectFinding {
            severity: Severity::Info,
            fix,
            ..ObjectFinding::new(reason.name(), subject, redirect)
        });
    }
}

/// The subnet that this machine shares with the node, if the machine needs a router for an address that the node
/// advertises.
fn subnet_with_direct_replies(report: &SpeakerReport, own: &[Prefix]) -> Option<Prefix> {
    if !report.ready {
        return None;
    }
    let mut routed = report.bgp.advertised.iter().filter(|vip| !is_on_link(own, **vip));
    routed.find_map(|vip| shared_subnet(report, own, *vip))
}

/// A subnet of this machine in which the node has an address, in the family of `vip`.
fn shared_subnet(report: &SpeakerReport, own: &[Prefix], vip: IpAddr) -> Option<Prefix> {
    for address in report.interfaces.iter().flat_map(|interface| &interface.prefixes).map(Prefix::addr) {
        // The same address on both machines is on two local bridges, such as Docker's.
        if address.is_ipv4() != vip.is_ipv4() || own.iter().any(|prefix| prefix.addr() == address) {
            continue;
        }
        if let Some(subnet) = subnets(own).find(|subnet| subnet.contains(&address)) {
            return Some(subnet);
        }
    }
    None
}

/// The interface with the node's default route for the family of `vip`, if that certainly is not `interface`.
pub(crate) fn other_default_interface<'a>(
    report: &'a SpeakerReport,
    interface: &ReportedInterface,
    vip: IpAddr,
) -> Option<&'a ReportedInterface> {
    let mut gateways = report.gateways.iter().filter(|gateway| gateway.is_ipv4() == vip.is_ipv4());
    if gateways.clone().any(|gateway| is_on_link(interface.all_prefixes(), *gateway)) {
        return None;
    }
    // A gateway in no subnet, such as a link-local one, may be on any interface.
    let gateway = *gateways.next()?;
    report.interfaces.iter().find(|other| is_on_link(other.all_prefixes(), gateway))
}

/// True if a host with these addresses reaches `address` without a router.
fn is_on_link<'a>(prefixes: impl IntoIterator<Item = &'a Prefix>, address: IpAddr) -> bool {
    subnets(prefixes).any(|subnet| subnet.contains(&address))
}

#[cfg(test)]
mod tests;
