//! Opens the connections of the connection test. It sends no data.

use std::time::{Duration, Instant};

use futures::StreamExt;
use ironlb_diagnose::{
    Attempt, ComparedNode, Comparison, ObjectFinding, Outcome, Target, connection_findings, connection_targets,
    plan_comparisons, plan_repeats, remove_tested_warnings,
};
use ironlb_model::{Prefix, ServiceId, Snapshot};

use super::findings::{Done, Test};
use super::tcp;
use crate::facts::ClusterFacts;

/// Chosen: Linux sends a SYN again after 1 s and after 3 s, so two lost packets do not fail the test.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Chosen with [`AT_ONCE`]: a connection takes at most 8 s, so the targets take at most 32 s. With three tries for the
/// comparisons, the test ends within a minute.
const MAX_CONNECTIONS: usize = 200;
const AT_ONCE: usize = 50;
/// No repeat begins later, so that the repeats also end within those 32 s.
const REPEAT_UNTIL: Duration = Duration::from_secs(24);
/// All comparisons run at once. Chosen: each has four sockets, and macOS allows a process 256.
const MAX_COMPARISONS: usize = 40;

/// Tests all Services or the `requested` one, and brings the findings of the other checks up to date.
pub(super) async fn test(facts: &ClusterFacts, requested: Option<&ServiceId>, found: &mut Vec<ObjectFinding>) -> Test {
    let snapshot = &facts.snapshot;
    // Without the addresses of this host, a failure counts as unknown.
    let own = ironlb_host::own_addresses().unwrap_or_default();
    if let Some(place) = place_in_cluster(snapshot, &own) {
        return Test::Inside { place };
    }

    let (mut targets, untested) = connection_targets(snapshot, &facts.installation, requested, &own);
    let over_limit = targets.len().saturating_sub(MAX_CONNECTIONS);
    targets.truncate(MAX_CONNECTIONS);
    let deadline = Instant::now() + REPEAT_UNTIL;
    let mut attempts: Vec<Attempt> = futures::stream::iter(targets).map(attempt).buffered(AT_ONCE).collect().await;

    let counts = plan_repeats(&attempts, MAX_CONNECTIONS);
    futures::future::join_all(attempts.iter_mut().zip(counts).map(|(one, count)| repeat(one, count, deadline))).await;

    let mut comparisons = plan_comparisons(snapshot, &attempts, &own, requested);
    let not_compared = comparisons.len().saturating_sub(MAX_COMPARISONS);
    comparisons.truncate(MAX_COMPARISONS);
    futures::future::join_all(comparisons.iter_mut().flat_map(|one| &mut one.nodes).map(try_node_port)).await;

    found.extend(connection_findings(snapshot, &attempts, &comparisons, &own));
    remove_tested_warnings(found, &attempts);

    let count = |outcome| attempts.iter().filter(|attempt| attempt.outcome == outcome).count();
    let (connected, without_route) = (count(Outcome::Works), count(Outcome::NoRoute));
    let tried = attempts.len() - without_route;
    Test::Done(Done { tried, connected, without_route, untested, over_limit, comparisons, not_compared })
}

/// Inside the cluster, kube-proxy handles a connection before it reaches the network. So it proves nothing there.
fn place_in_cluster(snapshot: &Snapshot, own: &[Prefix]) -> Option<String> {
    if std::env::var_os("KUBERNETES_SERVICE_HOST").is_some() {
        return Some("in a pod".to_owned());
    }
    let is_own = |address| own.iter().any(|prefix| prefix.addr() == address);
    let node = snapshot.nodes.values().find(|node| node.all_addresses().any(is_own))?;
    Some(format!("on node {}", node.name))
}

async fn attempt(target: Target) -> Attempt {
    let (outcome, handshake) = tcp::open_and_close(target.address, TIMEOUT).await;
    Attempt { target, outcome, handshake, others: Vec::new() }
}

async fn repeat(attempt: &mut Attempt, count: usize, deadline: Instant) {
    for _ in 0..count {
        if Instant::now() > deadline {
            return;
        }
        let (outcome, handshake) = tcp::open_and_close(attempt.target.address, TIMEOUT).await;
        attempt.add_repeat(outcome, handshake);
    }
}

/// The tries follow each other, because servers limit the connections that have not logged in yet.
async fn try_node_port(node: &mut ComparedNode) {
    for _ in 0..Comparison::TRIES {
        let (outcome, _) = tcp::open_and_close(node.node_port, TIMEOUT).await;
        node.outcomes.push(outcome);
    }
}
