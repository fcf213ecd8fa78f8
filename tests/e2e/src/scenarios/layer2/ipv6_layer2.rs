//! A Service with an IPv4 and an IPv6 address on the LAN.

use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use ironlb_lab::{Node, wait_for};
use serde_json::json;

use crate::cluster::{PATIENCE, TestCluster};
use crate::namespace::TestNamespace;
use crate::row;
use crate::runner::Scenario;
use crate::{manifests, owner, web};

/// Clients find the IPv6 address by Neighbor Discovery.
pub const SCENARIO: Scenario = Scenario {
    name: "ipv6-layer2",
    shows: "clients reach a Service at its IPv4 and its IPv6 address, also after another node has taken both",
    first_address: 204,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    row::eip(ns, "both", json!({"address": format!("{}, fd00::204:0/126", ns.range(1))})).await?;
    ns.deploy_web(2).await?;
    ns.apply(&manifests::service("web", &ns.prefixed("both"), "ipFamilyPolicy: RequireDualStack")).await?;
    let vips: Vec<IpAddr> = wait_for(PATIENCE, "two addresses", || async {
        let vips: Result<Vec<IpAddr>, _> = ns.addresses("web").await?.iter().map(|vip| vip.parse()).collect();
        Ok(Some(vips?).filter(|vips| vips.len() == 2))
    })
    .await?;
    ensure!(vips.iter().any(IpAddr::is_ipv6), "{vips:?}");
    for vip in vips {
        answers(ns, vip).await?;
        let old = owner_of(cluster, vip).await?;
        drain(cluster, old, "true").await?;
        let new = wait_for(PATIENCE, &format!("{vip} to leave {}", old.name()), || async {
            Ok(Some(owner_of(cluster, vip).await?).filter(|new| new.name() != old.name()))
        })
        .await?;
        answers(ns, vip).await?;
        drain(cluster, old, "false").await?;
        println!("    {vip}: {}, then {}", old.name(), new.name());
    }
    Ok(())
}

/// Waits until a client gets an answer to each of its connections.
async fn answers(ns: &TestNamespace<'_>, vip: IpAddr) -> Result<()> {
    wait_for(PATIENCE, &format!("answers of {vip}"), || async {
        let report = web::attempts(web::probe(ns, "client", (vip, 80)).await?, 40).await?;
        ensure!(report.failed() == 0, "{report}");
        Ok(Some(()))
    })
    .await
}

/// The node whose speaker reports that it answers for the vip.
async fn owner_of(cluster: &TestCluster, vip: IpAddr) -> Result<&Node> {
    wait_for(PATIENCE, &format!("one owner of {vip}"), || async {
        let speakers = owner::speakers(cluster).await?;
        let owned = |status: &ironlb_api::SpeakerStatus| {
            let owned = status.layer2.as_ref().and_then(|layer2| layer2.owned.as_ref());
            owned.into_iter().flatten().any(|owned| owned.vip == vip.to_string())
        };
        let owners: Vec<&String> = speakers.iter().filter(|(_, status)| owned(status)).map(|(node, _)| node).collect();
        ensure!(owners.len() == 1, "the owners are {owners:?}");
        cluster.site.node_named(owners.first().context("an owner")?).map(Some)
    })
    .await
}

async fn drain(cluster: &TestCluster, node: &Node, value: &str) -> Result<()> {
    let annotation = format!("{}={value}", ironlb_api::names::annotation::DRAIN);
    cluster.site.kubectl(&["annotate", "--overwrite", "node", node.name(), &annotation]).await.map(drop)
}
