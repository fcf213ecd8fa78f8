//! The connection test of `doctor`: where it connects, and what a failure means.
//!
//! The reports of the speakers show only what ironlb does. A connection from outside the cluster shows what a client
//! sees.

mod failure;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, SocketAddr};

use ironlb_ipam::{Vip, plan};
use ironlb_model::{
    ConditionStatus, EipName, IpFamily, ObjectRef, Prefix, Reason, ReportedInterface, ServiceDetails, ServiceId,
    Severity, Snapshot, SpeakerReport, subnets,
};

use self::failure::Failure;
use crate::announcers::Announcers;
use crate::finding::{Findings, Installation, ObjectFinding};
use crate::service::visible_overlay;
use crate::text::named;

/// The test tries this many other nodes. Chosen: a second broken node must not hide that the others work.
const OTHER_NODES: usize = 3;

/// An announced address, and a TCP port of one of its Services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target {
    pub service: ServiceId,
    pub eip: Option<EipName>,
    pub address: SocketAddr,
    /// The node port on a node that announces the address. `None` if the Service has no node ports.
    pub node_port: Option<SocketAddr>,
    /// The same node port on a few other nodes.
    pub other_node_ports: Vec<SocketAddr>,
}

/// What is no [`Target`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Untested {
    /// The number of TCP ports on addresses that are known to fail.
    pub unannounced: usize,
    /// The number of announced addresses without a TCP port.
    pub without_tcp: usize,
}

/// The result for one [`Target`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Attempt {
    pub target: Target,
    pub outcome: Outcome,
    /// The node port is tried only after a failure.
    pub node_port: Option<Outcome>,
    /// The node port of another node that works. Other nodes are tried only if the first one is silent.
    pub working_node_port: Option<SocketAddr>,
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
}

impl Outcome {
    fn is_answer(&self) -> bool {
        !matches!(self, Self::NoAnswer(_))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Works => "works",
            Self::Stalled => "hangs after the handshake",
            Self::Refused => "connection refused",
            Self::NoAnswer(error) => error,
        })
    }
}

/// One target for each TCP port of each announced address.
///
/// The first targets cover all Eips, and then all addresses. So a Service with many ports cannot use up the limit of
/// the test.
#[must_use]
pub fn connection_targets(snapshot: &Snapshot, ironlb: &Installation) -> (Vec<Target>, Untested) {
    let announcers = Announcers::new(snapshot);
    let mut by_address: BTreeMap<IpAddr, Vec<Target>> = BTreeMap::new();
    let mut unannounced = 0;
    for entry in plan(snapshot, &visible_overlay(snapshot)).services {
        let details = ironlb.services.get(&entry.service.id);
        for vip in &entry.verdict.vips {
            if !should_answer(vip, &entry.service.id, &announcers) {
                unannounced += details.map_or(0, |details| details.tcp_ports.len());
                continue;
            }

            // An address without a TCP port keeps its empty list, and is counted below.
            let targets = by_address.entry(vip.address).or_default();
            let Some(details) = details else { continue };
            targets.extend(targets_of_vip(snapshot, vip, &entry.service.id, details, &announcers));
        }
    }

    let without_tcp = by_address.values().filter(|targets| targets.is_empty()).count();
    (interleave_targets(by_address), Untested { unannounced, without_tcp })
}

/// One target for each TCP port of the Service.
fn targets_of_vip(
    snapshot: &Snapshot,
    vip: &Vip,
    service: &ServiceId,
    details: &ServiceDetails,
    announcers: &Announcers<'_>,
) -> Vec<Target> {
    let node = announcer_address(snapshot, vip, announcers);

    let mut targets = Vec::new();
    for &(port, node_port) in &details.tcp_ports {
        let node_port = node.zip(node_port).map(SocketAddr::from);
        targets.push(Target {
            service: service.clone(),
            eip: vip.eip.clone(),
            address: SocketAddr::new(vip.address, port),
            node_port,
            other_node_ports: node_port.map(|first| on_other_nodes(snapshot, first)).unwrap_or_default(),
        });
    }
    targets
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

/// An InternalIP in the vip's family, of a node that gets the traffic of the vip.
fn announcer_address(snapshot: &Snapshot, vip: &Vip, announcers: &Announcers<'_>) -> Option<IpAddr> {
    let mut names = Vec::new();
    names.extend(announcers.answering(vip.address).into_iter().map(|(node, _)| node));
    names.extend(announcers.advertising(vip).into_iter().map(|(node, _)| node));
    if let Some((node, _)) = announcers.causes.node_with(vip) {
        names.push(node.clone());
    }
    let nodes = names.iter().filter_map(|name| snapshot.nodes.get(name));
    let mut addresses = nodes.flat_map(|node| &node.addresses).copied();
    addresses.find(|own| own.is_ipv4() == vip.address.is_ipv4())
}

/// This node port on other nodes that are Ready.
fn on_other_nodes(snapshot: &Snapshot, node_port: SocketAddr) -> Vec<SocketAddr> {
    let others = snapshot.nodes.values().filter(|node| node.ready && !node.addresses.contains(&node_port.ip()));
    let addresses = others.filter_map(|node| node.next_hop(IpFamily::of(node_port.ip())));
    addresses.take(OTHER_NODES).map(|address| SocketAddr::new(address, node_port.port())).collect()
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
            let turn = turns.entry(target.eip.clone()).or_default();
            by_turn.entry(*turn).or_default().push(target);
            *turn += 1;
        }
        ordered.extend(by_turn.into_values().flatten());
    }
    ordered
}

/// The findings for the attempts of a machine with the addresses `own`.
#[must_use]
pub fn connection_findings(snapshot: &Snapshot, attempts: &[Attempt], own: &[Prefix]) -> Vec<ObjectFinding> {
    let mut found = Findings::default();
    let mut idle_ports: BTreeMap<&ServiceId, BTreeSet<u16>> = BTreeMap::new();
    for attempt in attempts.iter().filter(|attempt| attempt.outcome != Outcome::Works) {
        let Attempt { target, outcome, node_port, .. } = attempt;
        if is_idle_port(attempt, attempts) {
            idle_ports.entry(&target.service).or_default().insert(target.address.port());
            continue;
        }

        let (reason, cause) = Failure { snapshot, attempt, attempts, own }.diagnose();
        let comparison = match (target.node_port, node_port) {
            (Some(address), Some(outcome)) => format!(" (node port {address}: {outcome})"),
            _ => String::new(),
        };
        let message = format!("{}: {outcome}{comparison}; {cause}", target.address);
        found.add(reason, ObjectRef::Service(target.service.clone()), message);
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

/// True if the pods refuse this port, and serve another one of the same Service and address. Charts list optional ports,
/// and FTP opens its data ports on demand.
fn is_idle_port(attempt: &Attempt, attempts: &[Attempt]) -> bool {
    let is_working_sibling = |other: &Attempt| {
        other.outcome == Outcome::Works
            && other.target.service == attempt.target.service
            && other.target.address.ip() == attempt.target.address.ip()
    };
    attempt.outcome == Outcome::Refused
        && attempt.node_port != Some(Outcome::Works)
        && attempts.iter().any(is_working_sibling)
}

/// Warns a BGP client in the subnet of the nodes. No connection shows this risk, because a redirect does harm only when
/// its node stops.
fn check_shared_subnet(snapshot: &Snapshot, own: &[Prefix], found: &mut Findings) {
    let shared = snapshot.speakers.values().find_map(|report| subnet_with_direct_replies(report, own));
    let Some(subnet) = shared else { return };

    let mut risks = "an ICMP redirect can tie it to one node, even after that node stops".to_owned();
    if snapshot.eips.values().any(|eip| eip.in_bgp() && eip.gateway_for(subnet.addr()).is_none()) {
        risks.push_str(", and without spec.gateways a stateful firewall can drop its connections");
    }
    found.add(Reason::BgpClientInNodeSubnet, format!("This machine, in {subnet}"), risks);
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
    if gateways.clone().any(|gateway| is_on_link(&interface.prefixes, *gateway)) {
        return None;
    }
    // A gateway in no subnet, such as a link-local one, may be on any interface.
    let gateway = *gateways.next()?;
    report.interfaces.iter().find(|other| is_on_link(&other.prefixes, gateway))
}

/// True if a host with these addresses reaches `address` without a router.
fn is_on_link(prefixes: &[Prefix], address: IpAddr) -> bool {
    subnets(prefixes).any(|subnet| subnet.contains(&address))
}

#[cfg(test)]
mod tests;
