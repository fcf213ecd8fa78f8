//! A speaker is killed while the API server is stopped.

use anyhow::Result;
use ironlb_lab::{Node, wait_for};

use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{handover, owner, release};

/// The next speaker has only what the last one kept on the node.
pub const SCENARIO: Scenario = Scenario {
    name: "restart-without-api-server",
    shows: "a speaker that restarts without the API server hears the others and answers again for its vips, and no vip moves when the API server is back",
    first_address: 196,
    run: |ns| Box::pin(run(ns)),
};

/// Waits until the speakers of these nodes have stored all changes of Services so far.
pub(crate) async fn snapshots_are_kept(ns: &TestNamespace<'_>, nodes: &[&Node]) -> Result<()> {
    // A speaker stores its whole snapshot for a new Service. So the name of this Service shows that the rest is stored
    // too. Speakers store only Services with an address. Without the opt-in, ironlb does not announce this one.
    let mark = ns.prefixed("kept");
    ns.kubectl(&["create", "service", "loadbalancer", &mark, "--tcp=80"]).await?;
    let status = r#"{"status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}"#;
    ns.kubectl(&["patch", "service", &mark, "--subresource=status", "--type=merge", "--patch", status]).await?;
    for node in nodes {
        wait_for(PATIENCE, "the speaker to keep its snapshot", || async {
            let found = node.exec(&["grep", "--count", &mark, "/run/ironlb/snapshot"]).await;
            Ok(found.is_ok().then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Waits until the new speaker of this node uses the snapshot that the old speaker kept.
pub(crate) async fn kept_snapshot_is_used(node: &Node) -> Result<()> {
    wait_for(PATIENCE, "the new speaker to use the snapshot kept on its node", || async {
        let metrics = release::speaker_metrics(node).await?;
        Ok((metrics.sum("ironlb_speaker_snapshot_stale", &[]) > 0.0).then_some(()))
    })
    .await
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(2).await?;
    let node = owner::of(cluster, vip).await?;
    let mac = owner::mac_of(node)?;

    snapshots_are_kept(ns, &[node]).await?;

    // Killed, not stopped: a stopped API server removes itself from its Service. Then a speaker waits for kube-proxy.
    cluster.site.api_server().kill()?;
    release::kill_speaker(node).await?;
    // If the API server is back within 5 s, the speaker never uses the kept snapshot.
    kept_snapshot_is_used(node).await?;
    // Only the key that was kept on the node makes this possible.
    release::wait_until_all_are_heard(cluster, node).await?;
    // On a busy machine the speaker needs more than 2 s for its restart. Then another node takes the vip.
    let answered = owner::first_answer(cluster, vip).await;
    let mut capture = cluster.capture(&ns.record("lan"))?;
    let holder = owner::of(cluster, vip).await;
    cluster.site.api_server().start()?;
    cluster.site.api_ready().await?;
    cluster.site.nodes_recovered().await?;
    release::wait_until_up_to_date(cluster).await?;
    println!("    killed on {mac}; {} answered first", answered?);
    let holder = holder?;
    owner::stays_with(cluster, vip, holder).await?;
    handover::check_owners(&capture.look(Clone::clone)?, vip, &[owner::mac_of(holder)?])?;
    wait_for(PATIENCE, "the Speaker object to report the stored snapshot", || async {
        let speakers = owner::speakers(cluster).await?;
        let conditions = speakers.get(node.name()).and_then(|status| status.conditions.as_deref()).unwrap_or_default();
        let stale = conditions.iter().find(|condition| condition.type_ == "ApiServerUnreachable");
        Ok(stale.filter(|stale| (stale.status.as_str(), stale.reason.as_str()) == ("False", "Ready")).map(drop))
    })
    .await
}
