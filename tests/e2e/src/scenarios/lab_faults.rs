//! Checks the faults of the lab. Other scenarios depend on them.

use anyhow::{Result, bail, ensure};
use ironlb_lab::netns::NIC;
use ironlb_lab::wait_for;

use crate::cluster::{ASKER, CLIENT, PATIENCE};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::web;

/// Between hosts that no other scenario uses at this time.
pub const SCENARIO: Scenario = Scenario {
    name: "faults",
    shows: "a partition, a pulled cable and a drain of the lab have their effect, and end",
    first_address: 155,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let [one, other] = [CLIENT, ASKER];
    reaches(ns, one, other, true).await?;

    site.partition(&[one], &[other])?;
    reaches(ns, one, other, false).await?;
    reaches(ns, one, "n1", true).await?;
    site.heal()?;
    reaches(ns, one, other, true).await?;

    site.cable(one, false)?;
    ensure!(!carrier(ns, one)?, "{one} still has carrier without a cable");
    reaches(ns, other, one, false).await?;
    site.cable(one, true)?;
    wait_for(PATIENCE, "the carrier to come back", || async { Ok(carrier(ns, one)?.then_some(())) }).await?;
    reaches(ns, one, other, true).await?;

    drained(ns).await
}

/// Checks that a drain moves the pod to another node.
async fn drained(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    ns.deploy_web(1).await?;
    let Some((pod, node)) = web::ready_pods(ns).await?.into_iter().next() else { bail!("no pod is ready") };
    // The scheduler may learn late that the node is cordoned, and use the node for the replacement. So the node is
    // drained again.
    let moved = wait_for(PATIENCE, &format!("the pod of {node} to be replaced elsewhere"), || async {
        site.drain(&node).await?;
        let pods = web::ready_pods(ns).await?;
        Ok(pods.into_iter().any(|(name, on)| name != pod && on != node).then_some(()))
    })
    .await;
    site.uncordon(&node).await?;
    moved?;
    // The drain has moved the controllers too.
    crate::release::wait_until_ready(ns.cluster()).await
}

/// True if a host has a carrier.
fn carrier(ns: &TestNamespace<'_>, host: &str) -> Result<bool> {
    let netns = ns.cluster().site.netns(host);
    let shown = netns.run(|| std::process::Command::new("ip").args(["-o", "link", "show", NIC]).output())??;
    Ok(String::from_utf8_lossy(&shown.stdout).contains("LOWER_UP"))
}

/// Checks that `from` reaches `to`, or that it does not.
async fn reaches(ns: &TestNamespace<'_>, from: &str, to: &str, wanted: bool) -> Result<()> {
    let netns = ns.cluster().site.netns(from);
    let address = match to.strip_prefix('c').and_then(|number| number.parse::<u8>().ok()) {
        Some(client) => ns.cluster().lan_address(200 + client),
        None => ns.cluster().site.node_named(to)?.ipv4(),
    };
    let address = address.to_string();
    if wanted {
        return wait_for(PATIENCE, &format!("{from} to reach {to}"), || async {
            netns.exec(&["ping", "-n", "-c", "1", "-W", "1", &address]).await?;
            Ok(Some(()))
        })
        .await;
    }
    ensure!(
        netns.exec(&["ping", "-n", "-c", "3", "-i", "0.2", "-W", "1", &address]).await.is_err(),
        "{from} reaches {to}"
    );
    Ok(())
}
