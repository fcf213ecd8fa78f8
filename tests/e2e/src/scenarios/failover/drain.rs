//! An owner hands over before it stops: its node shuts down, gets the exclude label, or is drained. Then all nodes are
//! drained.
//!
//! [`crate::scenarios::connections::layer2`] tests open connections.

use std::net::Ipv4Addr;

use anyhow::{Result, ensure};
use ironlb_lab::probe::Attempt;
use ironlb_lab::{Node, wait_for};
use ironlb_model::well_known::label;

use crate::cluster::{PATIENCE, TestCluster};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{handover, owner, release, web};

/// A client connects 100 times per second.
pub const SCENARIO: Scenario = Scenario {
    name: "drain",
    shows: "another node takes over the vip of a node that shuts down, is excluded or drained, and no connection to the new owner fails; the last node keeps the vip",
    first_address: 193,
    run: |ns| Box::pin(run(ns)),
};

/// Why a node hands over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HandOverCause {
    /// Its kubelet reports that the node shuts down.
    Shutdown,
    /// The label `node.kubernetes.io/exclude-from-external-load-balancers`.
    ExcludeLabel,
    /// The annotation `ironlb.io/drain`.
    Annotation,
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let vip = ns.serve_web(2).await?;
    for cause in [HandOverCause::Shutdown, HandOverCause::ExcludeLabel, HandOverCause::Annotation] {
        hands_over(ns, vip, cause).await?;
    }
    Ok(())
}

async fn hands_over(ns: &TestNamespace<'_>, vip: Ipv4Addr, cause: HandOverCause) -> Result<()> {
    let cluster = ns.cluster();
    let old = owner::of(cluster, vip).await?;
    let probe = web::probe(ns, &format!("{cause:?}-client"), (vip, 80)).await?;
    let mut capture = cluster.capture(&ns.record(&format!("{cause:?}-lan")))?;
    // The capture shows the old owner.
    owner::first_answer(cluster, vip).await?;

    mark(ns, old, cause, true).await?;
    let new = owner::moved_from(cluster, vip, old).await?;
    if cause == HandOverCause::Annotation {
        last_node_keeps(ns, vip, old, new).await?;
    }
    mark(ns, old, cause, false).await?;

    let report = web::stop(probe).await?;
    println!("    {cause:?}: {report}");
    owner::stays_with(cluster, vip, new).await?;
    let recording = capture.look(Clone::clone)?;
    handover::check_planned(&recording, vip, owner::mac_of(old)?, owner::mac_of(new)?)?;
    // A connection that began at the old owner can fail, because this client reuses ports: a node that remembers an
    // earlier connection from the same port does not forward.
    let old = owner::mac_of(old)?;
    let began_at_old =
        |attempt: &Attempt| attempt.port.and_then(|port| recording.mac_of_connection(vip, port)) == Some(old);
    let failed: Vec<&Attempt> = report.attempts.iter().filter(|attempt| attempt.outcome.is_err()).collect();
    ensure!(failed.iter().all(|attempt| began_at_old(attempt)), "connections to the new owner failed: {failed:?}");
    Ok(())
}

/// Drains all nodes. The last one keeps the vip, because no other node can announce it.
async fn last_node_keeps(ns: &TestNamespace<'_>, vip: Ipv4Addr, drained: &Node, last: &Node) -> Result<()> {
    let cluster = ns.cluster();
    shows(cluster, drained.name(), "Annotation").await?;
    let listed = ns.kubectl(&["get", "speakers", drained.name()]).await?;
    ensure!(listed.contains("Annotation"), "kubectl get speakers shows no drain:\n{listed}");
    let mut others: Vec<&Node> = cluster.site.nodes().iter().filter(|node| node.name() != drained.name()).collect();
    others.sort_by_key(|node| node.name() == last.name());
    for node in &others {
        mark(ns, node, HandOverCause::Annotation, true).await?;
    }
    shows(cluster, last.name(), "Annotation, keeping 1").await?;
    owner::stays_with(cluster, vip, last).await?;
    // The last node first: otherwise it hands over to the others.
    for node in others.into_iter().rev() {
        mark(ns, node, HandOverCause::Annotation, false).await?;
    }
    shows(cluster, last.name(), "").await
}

/// Makes the node hand over, or ends that.
async fn mark(ns: &TestNamespace<'_>, node: &Node, cause: HandOverCause, is_set: bool) -> Result<()> {
    let site = &ns.cluster().site;
    match cause {
        HandOverCause::Shutdown if is_set => release::report_shutdown(ns.cluster(), node).await,
        HandOverCause::Shutdown => {
            node.kubelet().start()?;
            site.nodes_ready().await?;
            release::wait_until_ready(ns.cluster()).await
        }
        HandOverCause::ExcludeLabel => {
            let label = format!("{}{}", label::EXCLUDE_FROM_LOAD_BALANCERS, if is_set { "=" } else { "-" });
            site.kubectl(&["label", "node", node.name(), &label]).await.map(drop)
        }
        HandOverCause::Annotation => {
            let annotation = format!("{}={is_set}", ironlb_api::names::annotation::DRAIN);
            site.kubectl(&["annotate", "--overwrite", "node", node.name(), &annotation]).await.map(drop)
        }
    }
}

/// Waits until the node's Speaker has this text in its status field `drain`.
async fn shows(cluster: &TestCluster, node: &str, drain: &str) -> Result<()> {
    wait_for(PATIENCE, &format!("the Speaker object of {node} to show drain {drain:?}"), || async {
        let speakers = owner::speakers(cluster).await?;
        let shown = speakers.get(node).map(|status| status.drain.clone().unwrap_or_default());
        Ok((shown.as_deref() == Some(drain)).then_some(()))
    })
    .await
}
