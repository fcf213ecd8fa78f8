//! The power of the vip's owner is cut. Each node has a pod.

use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};
use ironlb_lab::{Node, wait_for};

use crate::cluster::{PATIENCE, TestCluster};
use crate::failover::{self, Failover};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::api_server::restart_without_api_server::{kept_snapshot_is_used, snapshots_are_kept};
use crate::{handover, owner, release, web};

/// All processes of the node are killed at once.
pub const SCENARIO: Scenario = Scenario {
    name: "power-cut",
    shows: "when the owner loses its power one other node takes the vip, keeps it, and avoids the dead pod",
    first_address: 161,
    run: |ns| Box::pin(run(ns)),
};

/// The speakers agree without the API server.
pub const WITHOUT_API_SERVER: Scenario = Scenario {
    name: "power-cut-without-api-server",
    shows: "when the owner loses its power while the API server is down, one other node takes the vip, although its speaker has restarted meanwhile, and keeps it until the API server is back",
    first_address: 205,
    run: |ns| Box::pin(run_without_api_server(ns)),
};

async fn run_without_api_server(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(2).await?;
    web::spread(ns).await?;
    let owner = owner::of(cluster, vip).await?;
    let others: Vec<&Node> = cluster.site.nodes().iter().filter(|node| node.name() != owner.name()).collect();
    snapshots_are_kept(ns, &others).await?;
    cluster.site.api_server().kill()?;
    let failover = async {
        for node in &others {
            release::kill_speaker(node).await?;
        }
        // Until then the new speakers know no Service and take no vip.
        for node in others {
            kept_snapshot_is_used(node).await?;
        }
        let failover = failover::cut_power_of_owner(cluster, vip, &ns.record("client")).await?;
        web::all_are_answered(ns, vip.into()).await?;
        owner::stays_with(cluster, vip, failover.to).await?;
        anyhow::Ok(failover)
    }
    .await;
    cluster.site.api_server().start()?;
    cluster.site.api_ready().await?;
    let failover = failover?;
    record_times(ns, &failover);
    check_capture(vip, &failover)?;
    failover.from.power_on().await?;
    cluster.site.nodes_recovered().await?;
    release::wait_until_up_to_date(cluster).await?;
    // The kubelets of the other nodes report late after the outage. Kubernetes may declare their pods unready for a
    // moment, and then no node answers for the vip.
    owner::of(cluster, vip).await.map(drop)
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(2).await?;
    for number in 1..=cluster.scale.power_cuts {
        once(ns, vip, &ns.record(&number.to_string())).await?;
    }
    Ok(())
}

async fn once(ns: &TestNamespace<'_>, vip: Ipv4Addr, record: &str) -> Result<()> {
    let cluster = ns.cluster();
    web::spread(ns).await?;
    let before = ns.addresses("web").await?;

    let failover = failover::cut_power_of_owner(cluster, vip, record).await?;
    record_times(ns, &failover);
    check_capture(vip, &failover)?;
    web::all_are_answered(ns, vip.into()).await?;
    let now = owner::of(cluster, vip).await?;
    ensure!(now.name() == failover.to.name(), "{vip} moved to {}", now.name());
    ensure!(ns.addresses("web").await? == before, "the Service's address changed");
    let failovers = release::speaker_metrics(failover.to).await?.sum("ironlb_speaker_failover_seconds_count", &[]);
    ensure!(failovers > 0.0, "the new owner's metrics show no failover");
    let cause = format!("moved because node {} stopped responding", failover.from.name());
    wait_for(PATIENCE, "a Warning about the failover", || async {
        let warnings = ns.kubectl(&["get", "events", "--field-selector=type=Warning,involvedObject.name=web"]).await?;
        Ok(warnings.contains(&cause).then_some(()))
    })
    .await?;

    return_power(cluster, vip, &failover).await?;
    ensure!(
        ns.addresses("web").await? == before,
        "the Service's address changed when {} came back",
        failover.from.name()
    );
    Ok(())
}

fn record_times(ns: &TestNamespace<'_>, failover: &Failover<'_>) {
    ns.print(&format!("{} -> {}: {}", failover.from.name(), failover.to.name(), failover.report));
    ns.print(&format!("UDP {}", failover.queries));
    ns.record_time("failover", failover.taken_over_after);
    ns.record_time("outage", failover.outage());
    for (what, report) in [("last late TCP connection", &failover.report), ("last lost UDP query", &failover.queries)] {
        ns.record_time(what, failover.last_failure(report));
    }
}

fn check_capture(vip: Ipv4Addr, failover: &Failover<'_>) -> Result<()> {
    let (old, new) = (owner::mac_of(failover.from)?, owner::mac_of(failover.to)?);
    handover::check_owners(&failover.recording, vip, &[old, new])?;
    let late = failover.recording.frames_from(old, failover.cut_at);
    ensure!(late.is_empty(), "{} frames of {} after its cable was pulled", late.len(), failover.from.name());
    Ok(())
}

/// Turns the node on again. Its speaker must become ready, and the vip must stay at the new owner.
async fn return_power(cluster: &TestCluster, vip: Ipv4Addr, failover: &Failover<'_>) -> Result<()> {
    let incarnation = |node: &str| {
        let node = node.to_owned();
        async move {
            Ok::<_, anyhow::Error>(
                owner::speakers(cluster).await?.remove(&node).and_then(|speaker| speaker.incarnation),
            )
        }
    };
    let node = failover.from.name();
    let before = incarnation(node).await?;
    let mut capture = cluster.capture(&format!("return-of-{node}"))?;
    failover.from.power_on().await?;
    wait_for(PATIENCE, &format!("a new speaker on {node}"), || async {
        let now = incarnation(node).await?;
        Ok((now.is_some() && now != before).then_some(()))
    })
    .await?;
    cluster.site.nodes_ready().await?;
    release::wait_until_ready(cluster).await?;
    owner::stays_with(cluster, vip, failover.to).await.with_context(|| format!("after the return of {node}"))?;
    let holder = owner::mac_of(failover.to)?;
    handover::check_owners(&capture.look(Clone::clone)?, vip, &[holder])
}
