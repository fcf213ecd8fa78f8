//! A host outside the cluster has an address before a Service gets it.

use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_lab::netns::NIC;

use crate::cluster::ASKER;
use crate::namespace::{TestNamespace, condition_of};
use crate::owner;
use crate::row::{self, row};
use crate::runner::Scenario;

/// The host has the first two addresses of the Eip. A Service requests the first.
pub const SCENARIO: Scenario = Scenario {
    name: "new-address-used",
    shows: "no node answers for a new address that another host uses, even without its Eip; the Service gets another address, unless it requested this one",
    first_address: 210,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    ns.deploy_web(1).await?;
    ns.eip(3).await?;
    let host = ns.cluster().site.netns(ASKER);
    let addresses = [0, 1].map(|n| format!("{}/32", ns.vip(n)));
    for address in &addresses {
        host.exec(&["ip", "address", "add", address, "dev", NIC]).await?;
    }
    let outcome = without_the_used(ns).await;
    for address in &addresses {
        host.exec(&["ip", "address", "delete", address, "dev", NIC]).await?;
    }
    outcome?;

    // The other host is gone.
    owner::of(ns.cluster(), ns.vip(0)).await?;
    ns.condition("requests", condition::ANNOUNCED, "True").await.map(drop)
}

async fn without_the_used(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let mut capture = cluster.capture(&ns.record("lan"))?;
    let start = SystemTime::now();
    let [requested, used, free] = [0, 1, 2].map(|n| ns.vip(n));
    let from = |name: &str| row(name).eip(ns.name());
    let requesting =
        from("requests").requests(&requested.to_string()).has(&requested.to_string(), "AddressConflict", &["kubectl"]);
    row::apply_and_check(ns, std::slice::from_ref(&requesting)).await?;
    row::apply_and_check(ns, &[from("any").gets(&free.to_string())]).await?;
    owner::of(cluster, free).await?;
    let announced = ns.condition("requests", condition::ANNOUNCED, "False").await?;
    ns.print(&announced.message);
    ensure!(announced.reason == "AddressConflict", "the reason is {}: {}", announced.reason, announced.message);
    row::check(ns, &[requesting]).await?;
    withheld_without_the_eip(ns).await?;
    for node in cluster.site.nodes() {
        let mac = owner::mac_of(node)?;
        for vip in [requested, used] {
            let claims = capture.look(|recording| recording.macs_claiming_since(vip, start))?;
            ensure!(!claims.contains_key(&mac), "{} answered for {vip}, which another host uses", node.name());
        }
    }
    Ok(())
}

async fn withheld_without_the_eip(ns: &TestNamespace<'_>) -> Result<()> {
    // With a live address of the same Eip, the nodes would have another cause to keep its interface.
    ns.kubectl(&["delete", "service", "any"]).await?;
    ns.kubectl(&["delete", "eip", ns.name()]).await?;
    conflict_stays(ns).await?;

    row::replace(ns, &row("requests").eip(ns.name()).requests(&ns.vip(0).to_string())).await?;
    conflict_stays(ns).await
}

/// Reads the condition for five seconds, in which the nodes probe the address five times.
async fn conflict_stays(ns: &TestNamespace<'_>) -> Result<()> {
    for _ in 0..25 {
        let service = ns.get_service("requests").await?;
        let shown = condition_of(&service, condition::ANNOUNCED).context("the condition Announced is gone")?;
        ensure!(shown.reason == "AddressConflict", "the reason has changed to {}: {}", shown.reason, shown.message);
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
    Ok(())
}
