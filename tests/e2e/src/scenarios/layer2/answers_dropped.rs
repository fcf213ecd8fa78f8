//! The switch drops the ARP replies of the owner, and passes everything else.

use anyhow::{Result, ensure};
use ironlb_api::names::condition;
use ironlb_lab::wait_for;

use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::owner;
use crate::runner::Scenario;
use crate::scenarios::diagnosis::explain::{Plugin, contains};

/// Dynamic ARP Inspection has this effect if it does not know the addresses of an Eip.
pub const SCENARIO: Scenario = Scenario {
    name: "answers-dropped",
    shows: "if the switch drops the answers for a vip, the Service's condition and an Event say so, until the answers pass again; the vip does not move; doctor finds a path that fails for one client",
    first_address: 206,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(1).await?;
    let node = owner::of(cluster, vip).await?;
    ns.condition("web", condition::ANNOUNCED, "True").await?;
    cluster.site.drop_arp_replies(vip)?;
    let dropped = ns.condition("web", condition::ANNOUNCED, "False").await?;
    ensure!(dropped.reason == "NoArpReply", "{dropped:?}");
    ns.print(&dropped.message);
    ns.event("web", "NoArpReply").await?;
    cluster.site.heal()?;
    ns.condition("web", condition::ANNOUNCED, "True").await?;

    // Only the path of this client fails, so all conditions stay True.
    Plugin::unpack(ns).await?;
    let directory = ns.directory()?;
    let doctor = async || cluster.site.shell(&directory, "./ironlb doctor || true").await;
    cluster.site.shell(&directory, &format!("ip route add unreachable {vip}")).await?;
    let found = wait_for(PATIENCE, "doctor to compare with the node port", || async {
        contains(&doctor().await?, &["ERROR AddressUnreachable", &format!("{vip}:80"), " works"]).map(Some)
    })
    .await;
    cluster.site.shell(&directory, &format!("ip route delete unreachable {vip}")).await?;
    found?;
    wait_for(PATIENCE, "doctor to connect", || async {
        let found = doctor().await?;
        ensure!(found.contains("This machine connected to") && !found.contains(&format!("{vip}:80")), "{found}");
        Ok(Some(()))
    })
    .await?;
    owner::stays_with(cluster, vip, node).await
}
