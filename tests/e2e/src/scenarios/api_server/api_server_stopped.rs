//! The API server stops for a while. Nodes still answer for their vips.

use anyhow::{Context, Result, ensure};
use ironlb_lab::wait_for;

use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{handover, owner, release, web};

/// Speakers need the API server only to learn of changes.
pub const SCENARIO: Scenario = Scenario {
    name: "api-server-stopped",
    shows: "while the API server is stopped the owner still answers and no connection fails; after its return no vip has moved",
    first_address: 159,
    run: |ns| Box::pin(run(ns)),
};

/// At 100 attempts per second. Chosen: 20 times as long as a failover needs.
const ATTEMPTS: usize = 800;

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(2).await?;
    let mut capture = cluster.capture(&ns.record("lan"))?;
    let node = owner::of(cluster, vip).await?;
    let mac = owner::mac_of(node)?;
    let probe = web::probe(ns, "client", (vip, 80)).await?;

    // Stopped with SIGTERM: the API server removes itself from its Service. Each kube-proxy finds it again within a
    // minute.
    cluster.site.api_server().stop().await?;
    let stopped_at = probe.so_far().attempts.len();
    wait_for(PATIENCE, "the client's attempts while the API server is stopped", || async {
        Ok((probe.so_far().attempts.len() >= stopped_at + ATTEMPTS).then_some(()))
    })
    .await?;
    let answers = owner::ask(cluster, vip, ironlb_lab::arp::ArpQuery::default()).await;
    cluster.site.api_server().start()?;
    cluster.site.api_ready().await?;
    cluster.site.nodes_recovered().await?;
    let holder = owner::single_mac(&answers?).context("while the API server was stopped")?;
    ensure!(holder == mac, "{vip} was answered by {holder} while the API server was stopped");

    release::wait_until_up_to_date(cluster).await?;
    let report = web::stop(probe).await?;
    println!("    {report}");
    ensure!(owner::of(cluster, vip).await?.name() == node.name(), "{vip} moved when the API server came back");
    handover::check_owners(&capture.look(Clone::clone)?, vip, &[mac])?;
    ensure!(report.failed() == 0, "connections failed: {report}");
    ensure!(ns.addresses("web").await? == [vip.to_string()], "the Service's address changed");
    // Later changes are served too.
    ns.kubectl(&["delete", "service", "web"]).await?;
    owner::no_answer(cluster, vip).await
}
