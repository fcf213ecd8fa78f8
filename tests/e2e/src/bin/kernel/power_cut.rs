//! A site inside the guest, where a node loses its power and returns with cgroup v2 (`scripts/site-in-guest.sh`).

use std::net::Ipv4Addr;
use std::path::Path;

use anyhow::{Result, ensure};
use ironlb_e2e::cluster::{CLIENT, TestCluster};
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::{evidence, release};
use ironlb_lab::{PATIENCE, Sandbox, SiteSpec, wait_for};

use crate::VALUES;

/// The first address of the Eip. `scripts/site-in-guest.sh` connects to it afterwards.
const FIRST_ADDRESS: u8 = 100;

/// Starts the site, runs the steps, and leaves the site up.
pub(crate) async fn run(sandbox: &Sandbox, records: &Path) -> Result<()> {
    // With three nodes, the emulated API server misses its own time limits (measured on two cores).
    let cluster = TestCluster::with_ironlb(sandbox, SiteSpec::new(1), VALUES, records).await?;
    let ns = TestNamespace::existing(&cluster, "default", FIRST_ADDRESS);
    if let Err(error) = cluster.site.watch(steps(&ns)).await {
        evidence::print(&cluster, Some(ns.name())).await;
        return Err(error);
    }
    sandbox.keep()
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let node = cluster.site.node(1);
    let vip = ns.serve_web(1).await?;
    answers(ns, vip).await?;
    ns.print(&format!("{vip} answers"));

    let before = node.processes()?;
    ensure!(before.iter().any(|one| one.command.contains("ironlb speaker")), "the node has only {before:?}");
    node.cut_power().await?;
    let left: Vec<_> = before.iter().filter(|one| Path::new(&format!("/proc/{}", one.lab_pid)).exists()).collect();
    ensure!(left.is_empty(), "these processes outlived the power cut: {left:?}");
    ensure!(request(ns, vip).await.is_err(), "{vip} answers without a node");
    ns.print(&format!("the power cut ended all {} processes of the node", before.len()));

    node.power_on().await?;
    cluster.site.nodes_ready().await?;
    answers(ns, vip).await?;
    release::wait_until_ready(cluster).await?;
    ns.print(&format!("the node has its power back, and {vip} answers again"));
    Ok(())
}

/// Waits for one answer of the pod.
async fn answers(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    wait_for(PATIENCE, &format!("an answer of {vip}"), || async { request(ns, vip).await.map(Some) }).await
}

/// One HTTP request. The client of the scenarios sends too many for the guest.
async fn request(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    let curl = ["curl", "--silent", "--show-error", "--fail", "--max-time", "10", &format!("http://{vip}/")];
    ns.cluster().site.netns(CLIENT).exec(&curl).await.map(drop)
}
