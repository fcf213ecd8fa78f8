//! Opens the connections of the connection test. It sends no data.

use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt;
use ironlb_diagnose::{Attempt, ObjectFinding, Outcome, Target, connection_findings, connection_targets};
use ironlb_model::{Prefix, Snapshot};

use super::findings::Test;
use super::tcp;
use crate::facts::ClusterFacts;

/// Chosen: Linux sends a SYN again after 1 s and after 3 s, so two lost packets do not fail the test.
const TIMEOUT: Duration = Duration::from_secs(4);
/// Chosen with [`AT_ONCE`]: if all connections time out, the test takes 48 s.
const MAX_TARGETS: usize = 200;
const AT_ONCE: usize = 50;

pub(super) async fn test(facts: &ClusterFacts) -> (Vec<ObjectFinding>, Test) {
    let (mut targets, untested) = connection_targets(&facts.snapshot, &facts.installation);
    // Without the addresses of this host, a failure counts as unknown.
    let own = ironlb_host::own_addresses().unwrap_or_default();
    if let Some(place) = place_in_cluster(&facts.snapshot, &own) {
        return (Vec::new(), Test::Inside { place });
    }

    let over_limit = targets.len().saturating_sub(MAX_TARGETS);
    targets.truncate(MAX_TARGETS);
    let attempts: Vec<Attempt> = futures::stream::iter(targets).map(attempt).buffered(AT_ONCE).collect().await;

    let connected = attempts.iter().filter(|attempt| attempt.outcome == Outcome::Works).count();
    let test = Test::Done { tried: attempts.len(), connected, untested, over_limit };
    (connection_findings(&facts.snapshot, &attempts, &own), test)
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
    let outcome = tcp::open_and_close(target.address, TIMEOUT).await;
    let node_port = match target.node_port {
        Some(address) if outcome != Outcome::Works => Some(tcp::open_and_close(address, TIMEOUT).await),
        _ => None,
    };
    let working_node_port = match node_port {
        Some(Outcome::NoAnswer(_)) => first_working(&target.other_node_ports).await,
        _ => None,
    };
    Attempt { target, outcome, node_port, working_node_port }
}

async fn first_working(addresses: &[SocketAddr]) -> Option<SocketAddr> {
    let connections = addresses.iter().map(|address| tcp::open_and_close(*address, TIMEOUT));
    let outcomes = futures::future::join_all(connections).await;
    let position = outcomes.iter().position(|outcome| *outcome == Outcome::Works)?;
    addresses.get(position).copied()
}
