//! The comparison of one node port on several nodes: when it runs, on which nodes, and what its results mean.
//!
//! One connection cannot tell a broken node from a broken pod network, or from a broken path to the address.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use ironlb_model::well_known::annotation::DRAIN;
use ironlb_model::{IpFamily, NodeName, Prefix, ServiceId, Snapshot, TrafficPolicy};

use super::{Attempt, Outcome, Target, has_working_sibling, is_allowed_source};
use crate::announcers::Announcers;
use crate::failed_nodes::failure_of_unreachable;
use crate::text::named;

/// Measured: OpenSSH bans a source after 16 empty connections. With `Cluster`, that source is a node, so the ban hits
/// all its clients. A pod is therefore in one comparison, with [`Comparison::TRIES`] on this many nodes.
const MAX_NODES: usize = 4;

/// A handshake that takes this much longer than the others has lost a SYN. Clients repeat it after 1 s (RFC 6298
/// section 2.1), and the rest is a margin for jitter.
const SLOWER_BY: Duration = Duration::from_millis(900);

/// The connections to one node port. [`plan_comparisons`] chooses the nodes, and the caller adds their outcomes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Comparison {
    /// The attempt that has led to this comparison.
    pub attempt: Attempt,
    /// Not empty, and sorted by name.
    pub nodes: Vec<ComparedNode>,
    /// True with `externalTrafficPolicy: Local`, which does not use the pod network between the nodes.
    is_local: bool,
    /// True if a node sends all tries to one pod, which may be on another node.
    has_affinity: bool,
    /// True if more nodes announce the address than were compared.
    pub(super) omits_announcers: bool,
}

/// One row of a [`Comparison`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ComparedNode {
    pub name: NodeName,
    pub node_port: SocketAddr,
    /// True if the node gets traffic for the address.
    pub announces: bool,
    /// True if the node has a ready pod of the Service. `None` if the endpoints are unknown.
    pub has_pod: Option<bool>,
    /// Why the objects suggest that the node is down, if it does not answer.
    failure: Option<&'static str>,
    /// One for each try.
    pub outcomes: Vec<Outcome>,
}

impl ComparedNode {
    /// The outcomes of the tries that reached no pod. A stalled connection has reached one.
    pub fn failures(&self) -> impl Iterator<Item = &Outcome> {
        self.outcomes.iter().filter(|outcome| !matches!(outcome, Outcome::Works | Outcome::Stalled))
    }

    /// The number of tries that reached a pod.
    #[must_use]
    pub fn connected(&self) -> usize {
        self.outcomes.len() - self.failures().count()
    }

    fn always_works(&self) -> bool {
        self.connected() == self.outcomes.len()
    }

    fn has_answered(&self) -> bool {
        self.outcomes.iter().any(Outcome::is_answer)
    }

    fn always_refuses(&self) -> bool {
        self.outcomes.iter().all(|outcome| *outcome == Outcome::Refused)
    }
}

impl Comparison {
    /// The number of connections to each node.
    pub const TRIES: usize = 3;

    /// False if no node port works. That shows little, because firewalls often close the node ports.
    pub(super) fn reaches_a_pod(&self) -> bool {
        self.nodes.iter().any(|node| node.connected() > 0)
    }

    /// True if a node has accepted or refused a connection, which proves a route to the nodes.
    pub(super) fn has_answer(&self) -> bool {
        self.nodes.iter().any(ComparedNode::has_answered)
    }

    /// True if a node with a pod is certainly not down.
    pub(super) fn has_answer_beside_a_pod(&self) -> bool {
        self.nodes.iter().any(|node| node.has_pod == Some(true) && node.has_answered())
    }

    /// True if the nodes that announce the address are shown to work. If a share fails elsewhere, three good tries can
    /// be luck.
    pub(super) fn announcers_work(&self) -> bool {
        let mut announcers = self.nodes.iter().filter(|node| node.announces);
        self.reaches_a_pod() && !self.has_failed_share() && announcers.all(ComparedNode::always_works)
    }

    fn has_failed_share(&self) -> bool {
        self.nodes.iter().any(|node| node.connected() > 0 && !node.always_works())
    }

    /// What to check if some tries have worked and others have not.
    pub(super) fn advice(&self) -> Option<String> {
        let failing: Vec<&ComparedNode> = self.nodes.iter().filter(|node| !node.always_works()).collect();
        if failing.is_empty() || !self.reaches_a_pod() {
            return None;
        }
        // Node ports have no pod failover, so the pods of a dead node also fail a share on all other nodes.
        let mut silent = failing.iter().filter(|node| !node.has_answered());
        if let Some((name, state)) = silent.find_map(|node| Some((&node.name, node.failure?))) {
            return Some(format!("node {name} seems to be down ({state}), so check that node first"));
        }

        let noun = if failing.len() == 1 { "node" } else { "nodes" };
        let nodes = format!("{noun} {}", named(failing.iter().map(|node| &node.name)));
        if self.has_failed_share() {
            let suspects = if self.is_local {
                "each pod there, and that this machine is outside kube-proxy's clusterCIDR"
            } else {
                "the pod network, and then each pod"
            };
            return Some(format!("a share of the connections through {nodes} fails, so check {suspects}"));
        }
        if self.has_affinity {
            return Some(format!(
                "connections through {nodes} fail, and session affinity sends them to one pod, so check each pod, the pod \
                 network, and then kube-proxy there"
            ));
        }
        if failing.iter().all(|node| node.always_refuses()) {
            let mut advice =
                format!("connections are refused only on {nodes}, so check kube-proxy, the firewall and the pod there");
            if failing.iter().any(|node| node.announces) {
                advice +=
                    &format!("; if the node is at fault, run `kubectl annotate --overwrite node NODE {DRAIN}=true`");
            }
            return Some(advice);
        }

        // From here on, the cause may be on the nodes that work, so a drain could move the address to a worse one.
        if self.works_only_beside_pods() {
            return Some(format!(
                "only nodes with a pod work, so check the pod network and NetworkPolicies, and then the firewall and \
                 kube-proxy on {nodes}"
            ));
        }
        let path = if self.is_local { "the pod" } else { "the pod network" };
        Some(format!("connections get no answer only on {nodes}, so check {path}, the firewall and kube-proxy there"))
    }

    fn works_only_beside_pods(&self) -> bool {
        let (with_pod, others): (Vec<_>, Vec<_>) = self.nodes.iter().partition(|node| node.has_pod == Some(true));
        !with_pod.is_empty() && !others.is_empty() && others.iter().all(|node| node.connected() == 0)
    }
}

/// Why a port gets a comparison. The most urgent cause is first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Trigger {
    AddressFailed,
    OnePortFailed,
    Slow,
    Requested,
    /// Mostly nothing listens on such a port, and then its comparison shows nothing about the other ports.
    OnePortRefused,
}

/// At most one comparison for each Service and each pod, without outcomes, and the most urgent one first.
///
/// `own` has the addresses of this machine. The `requested` Service gets one even if its ports answer promptly.
#[must_use]
pub fn plan_comparisons(
    snapshot: &Snapshot,
    attempts: &[Attempt],
    own: &[Prefix],
    requested: Option<&ServiceId>,
) -> Vec<Comparison> {
    let mut triggered = Vec::new();
    for attempt in attempts {
        let by_request = (requested == Some(&attempt.target.service)).then_some(Trigger::Requested);
        if let Some(trigger) = trigger_of(snapshot, attempt, attempts, own).or(by_request) {
            triggered.push((trigger, attempt));
        }
    }
    triggered.sort_by_key(|(trigger, _)| *trigger);

    let announcers = Announcers::new(snapshot);
    let mut planned: Vec<Comparison> = Vec::new();
    let mut planned_pods = BTreeSet::new();
    for (_, attempt) in triggered {
        let service = &attempt.target.service;
        let endpoints = snapshot.endpoints.get(service).map_or_default(|endpoints| endpoints.all());
        let is_repeated = planned.iter().any(|earlier| earlier.attempt.target.service == *service)
            || endpoints.iter().any(|endpoint| planned_pods.contains(&endpoint.pod));
        if !is_repeated && let Some(comparison) = plan_comparison(snapshot, attempt, &announcers) {
            planned.push(comparison);
            planned_pods.extend(endpoints.iter().map(|endpoint| endpoint.pod));
        }
    }
    planned
}

fn trigger_of(snapshot: &Snapshot, attempt: &Attempt, attempts: &[Attempt], own: &[Prefix]) -> Option<Trigger> {
    match attempt.outcome {
        Outcome::Works if attempt.is_intermittent() => Some(Trigger::OnePortFailed),
        Outcome::Works => is_slow(attempt, attempts).then_some(Trigger::Slow),
        // The cause is outside the cluster, so no result could change the advice.
        Outcome::Stalled | Outcome::NoRoute => None,
        // Node ports ignore source ranges, so the tries would reach a server that is closed to this machine.
        Outcome::NoAnswer(_) if !is_allowed_source(snapshot, &attempt.target, own) => None,
        Outcome::Refused if has_working_sibling(attempt, attempts) => Some(Trigger::OnePortRefused),
        _ if has_working_sibling(attempt, attempts) => Some(Trigger::OnePortFailed),
        _ => Some(Trigger::AddressFailed),
    }
}

/// True if the handshake has probably lost a SYN. SYN retry then hides a pod that the node cannot reach.
fn is_slow(attempt: &Attempt, attempts: &[Attempt]) -> bool {
    let others = attempts.iter().filter(|other| other.outcome == Outcome::Works && other.target != attempt.target);
    // A cluster may have a single port, and few networks need a second for a round trip.
    let fastest = others.map(|other| other.handshake).min().unwrap_or_default();
    attempt.handshake >= fastest + SLOWER_BY
}

/// `None` if the port has no node port, or no node can serve it.
fn plan_comparison(snapshot: &Snapshot, attempt: &Attempt, announcers: &Announcers<'_>) -> Option<Comparison> {
    let service = snapshot.services.get(&attempt.target.service)?;
    let is_local = service.traffic_policy == TrafficPolicy::Local;
    let has_affinity = service.has_affinity && !is_local;
    let mut candidates = list_nodes(snapshot, &attempt.target, announcers)?;
    if is_local {
        // Other nodes drop the connection on purpose.
        candidates.retain(|node| node.has_pod.unwrap_or(node.announces));
    }

    let mut nodes: Vec<ComparedNode> = Vec::new();
    while nodes.len() < MAX_NODES && !candidates.is_empty() {
        // Only nodes with and without a pod together show a broken pod network.
        let is_new_kind = |node: &ComparedNode| nodes.iter().all(|chosen| chosen.has_pod != node.has_pod);
        let next = candidates.iter().position(is_new_kind).unwrap_or(0);
        nodes.push(candidates.remove(next));
    }
    nodes.sort_by_key(|node| node.name.clone());

    let omits_announcers = candidates.iter().any(|node| node.announces);
    (!nodes.is_empty()).then(|| Comparison {
        attempt: attempt.clone(),
        nodes,
        is_local,
        has_affinity,
        omits_announcers,
    })
}

/// The nodes that announce the address or are Ready. The Layer 2 owner is first, and the other announcers follow.
fn list_nodes(snapshot: &Snapshot, target: &Target, announcers: &Announcers<'_>) -> Option<Vec<ComparedNode>> {
    let (vip, port) = (&target.vip, target.node_port?);
    let family = IpFamily::of(vip.address);
    let mut owners: BTreeSet<NodeName> = announcers.answering(vip.address).into_iter().map(|(node, _)| node).collect();
    owners.extend(announcers.causes.node_with(vip).map(|(node, _)| node.clone()));
    let advertising: BTreeSet<NodeName> = announcers.advertising(vip).into_iter().map(|(node, _)| node).collect();
    let endpoints = snapshot.endpoints.get(&target.service);

    let mut nodes = Vec::new();
    for node in snapshot.nodes.values() {
        let Some(address) = node.next_hop(family) else { continue };
        let announces = owners.contains(&node.name) || advertising.contains(&node.name);
        if announces || node.ready {
            nodes.push(ComparedNode {
                name: node.name.clone(),
                node_port: SocketAddr::new(address, port),
                announces,
                has_pod: endpoints.map(|endpoints| endpoints.usable_on(&node.name, family)),
                failure: failure_of_unreachable(snapshot, &node.name),
                outcomes: Vec::new(),
            });
        }
    }
    nodes.sort_by_key(|node| (!owners.contains(&node.name), !node.announces));
    Some(nodes)
}
