//! The condition `Announced` agrees with the routes: with excluded nodes, with a family without a session, with an
//! aggregate that is too large, and with speakers that are gone.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_lab::wait_for;
use serde_json::{Value, json};

use super::routes::{count, paths, pool};
use crate::cluster::PATIENCE;
use crate::fabric::{self, Protection, ROUTERS_AS};
use crate::namespace::TestNamespace;
use crate::release::{self, NAMESPACE};
use crate::runner::Scenario;

/// FRR and BIRD are external peers.
pub const SCENARIO: Scenario = Scenario {
    name: "bgp-announced",
    shows: "the only node with the right BgpPeer keeps its route when it is excluded or cordoned; the condition Announced reports an address whose family no session carries; an aggregate that contains other addresses is not advertised; speakers that are gone are not named, and no node withdraws a route for them",
    first_address: 16,
    run: |ns| Box::pin(run(ns)),
};

/// So many checks in a row prove that a route stays. Chosen: at 0.1 s between two checks, a speaker could act thirty
/// times.
const CHECKS: usize = 30;

/// Labels that exclude a node, and include it again.
const EXCLUDE: &str = "node.kubernetes.io/exclude-from-external-load-balancers=";
const INCLUDE: &str = "node.kubernetes.io/exclude-from-external-load-balancers-";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    fabric::start(ns, Protection::PLAIN).await?;
    ns.deploy_web(3).await?;
    family_without_session(ns).await.context("IPv6 over IPv4 sessions")?;
    no_node_selected(ns).await.context("an Eip that selects no node")?;
    wide_aggregate(ns).await.context("an aggregate that contains other addresses")?;
    speakers_gone(ns).await.context("speakers that are gone")?;
    let outcome = only_node(ns).await.context("the only node with the right BgpPeer");
    let site = &ns.cluster().site;
    let edge = site.node(1).name();
    site.kubectl(&["label", "node", edge, INCLUDE]).await?;
    site.kubectl(&["uncordon", edge]).await?;
    outcome
}

async fn family_without_session(ns: &TestNamespace<'_>) -> Result<()> {
    pool(ns, "both", "172.22.15.1,fd22:15::1", json!({})).await?;
    let families = "ipFamilyPolicy: RequireDualStack";
    ns.apply(&crate::manifests::service("both", &ns.prefixed("both"), families)).await?;
    let nodes = ns.cluster().site.nodes().len();
    for router in ns.cluster().site.routers() {
        paths(router, "172.22.15.1/32", |paths| count(paths, nodes)).await?;
    }
    let condition = wait_for(PATIENCE, "a reason for the IPv6 address", || async {
        let condition = ns.condition("both", condition::ANNOUNCED, "False").await?;
        Ok((condition.reason == "AddressFamilyNotEnabled").then_some(condition))
    })
    .await?;
    ensure!(
        condition.message.contains("no session carries the IPv6 address"),
        "the condition is {}",
        condition.message
    );
    Ok(())
}

async fn no_node_selected(ns: &TestNamespace<'_>) -> Result<()> {
    pool(ns, "nowhere", "172.22.15.9", json!({"nodeSelector": {"matchLabels": {"no-such": "label"}}})).await?;
    ns.apply(&crate::manifests::service("nowhere", &ns.prefixed("nowhere"), "")).await?;
    wait_for(PATIENCE, "the reason and its Event", || async {
        let condition = ns.condition("nowhere", condition::ANNOUNCED, "False").await?;
        ns.event("nowhere", "NodeNotSelected").await?;
        Ok((condition.reason == "NodeNotSelected").then_some(()))
    })
    .await
}

async fn wide_aggregate(ns: &TestNamespace<'_>) -> Result<()> {
    let bgp = json!({"bgp": {"aggregationLength": 27}});
    pool(ns, "wide", "172.22.15.96-172.22.15.99", bgp).await?;
    ns.apply(&crate::manifests::service("wide", &ns.prefixed("wide"), "")).await?;
    let vip = ns.address_of("wide").await?;
    let site = &ns.cluster().site;
    for router in site.routers() {
        paths(router, &format!("{vip}/32"), |paths| count(paths, site.nodes().len())).await?;
        ensure!(router.paths("172.22.15.96/27").await?.is_empty(), "{} has the aggregate", router.name());
    }
    wait_for(PATIENCE, "the Eip to mention the field", || async {
        let conditions = ns.eip_status(&ns.prefixed("wide")).await?.conditions.unwrap_or_default();
        Ok(conditions.iter().any(|condition| condition.message.contains("spec.bgp.aggregationLength")).then_some(()))
    })
    .await
}

/// Only the first node keeps its speaker. The Speaker objects of the others stay. At first no controller runs.
async fn speakers_gone(ns: &TestNamespace<'_>) -> Result<()> {
    let (cluster, site) = (ns.cluster(), &ns.cluster().site);
    let (frr, last) = (site.router(1), site.node(1).name());
    let prefix = format!("{}/32", ns.address_of("wide").await?);
    let at_home = async |arguments: &[&str]| site.kubectl(&[&["--namespace", NAMESPACE], arguments].concat()).await;
    let only_on = async |node: Option<&str>| {
        let patch = json!({"spec": {"template": {"spec": {"nodeSelector": {"kubernetes.io/hostname": node}}}}});
        at_home(&["patch", "daemonset", "ironlb-speaker", "--patch", &patch.to_string()]).await?;
        at_home(&["rollout", "status", "daemonset", "ironlb-speaker"]).await
    };
    let scale = async |replicas: usize| {
        at_home(&["scale", "deployment", "ironlb-controller", &format!("--replicas={replicas}")]).await
    };
    let has_reports = async |nodes: usize| {
        for kind in ["speakers", "speakersummaries"] {
            wait_for(PATIENCE, &format!("{nodes} current {kind}"), || async {
                let ready = site.kubectl(&["get", kind, "--output=jsonpath={..status.ready}"]).await?;
                Ok((ready.matches("true").count() == nodes).then_some(()))
            })
            .await?;
        }
        ns.condition("wide", condition::ANNOUNCED, "True").await
    };
    let replicas = release::pods(cluster, "controller").await?.len();
    has_reports(site.nodes().len()).await?;
    let outcome = async {
        scale(0).await?;
        only_on(Some(last)).await?;
        wait_for(PATIENCE, "the Leases of the other speakers to go with their pods", || async {
            Ok((at_home(&["get", "leases", "--output=name"]).await?.matches("ironlb-speaker-").count() == 1)
                .then_some(()))
        })
        .await?;
        paths(frr, &prefix, |paths| count(paths, 1)).await?;
        site.kubectl(&["cordon", last]).await?;
        // A node would withdraw the route after 5 s.
        for _ in 0..3 * CHECKS {
            count(&frr.paths(&prefix).await?, 1).context("after the cordon")?;
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        scale(replicas).await?;
        has_reports(1).await?;
        count(&frr.paths(&prefix).await?, 1).context("after the reports have expired")
    }
    .await;
    scale(replicas).await?;
    site.kubectl(&["uncordon", last]).await?;
    only_on(None).await?;
    outcome?;
    has_reports(site.nodes().len()).await?;
    release::wait_until_ready(cluster).await
}

/// All nodes have a session with FRR. The Eip allows only the BgpPeer of the first node.
async fn only_node(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (frr, edge) = (site.router(1), site.node(1));
    let peer = |name: &str, operator: &str| {
        let expression = json!({"key": "kubernetes.io/hostname", "operator": operator, "values": [edge.name()]});
        let spec = json!({
            "conf": {"peerAs": ROUTERS_AS, "neighborAddress": frr.ipv4()},
            "timers": {"config": {"connectRetry": "1"}},
            "nodeSelector": {"matchExpressions": [expression]},
        });
        fabric::object(ns, "BgpPeer", name, spec)
    };
    let (of_edge, of_core) = (fabric::peer_name(ns, frr), ns.prefixed("core"));
    ns.apply(&peer(&of_edge, "In")).await?;
    ns.apply(&peer(&of_core, "NotIn")).await?;
    let only: Value = json!({"bgp": {"peers": [of_edge]}});
    pool(ns, "edge", "172.22.15.5", only).await?;
    ns.apply(&crate::manifests::service("edge", &ns.prefixed("edge"), "")).await?;
    let prefix = format!("{}/32", ns.address_of("edge").await?);
    paths(frr, &prefix, |paths| count(paths, 1)).await?;
    for node in site.nodes() {
        frr.established(node.ipv4()).await?;
    }
    let name = edge.name();
    for mark in [&["label", "node", name, EXCLUDE][..], &["label", "node", name, INCLUDE], &["cordon", name]] {
        site.kubectl(mark).await?;
        for _ in 0..CHECKS {
            count(&frr.paths(&prefix).await?, 1).with_context(|| format!("after kubectl {mark:?}"))?;
            // Only time shows that the route stays.
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }
    let condition = ns.condition("edge", condition::ANNOUNCED, "True").await?;
    ensure!(condition.reason == "Bgp", "the condition is {}: {}", condition.reason, condition.message);
    Ok(())
}
