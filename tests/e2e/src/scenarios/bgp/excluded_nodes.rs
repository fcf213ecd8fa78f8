//! A control plane with the label that excludes it from load balancing, as Talos and kubeadm set it, and one worker. No Eip
//! uses Layer 2, so the speakers send no hellos.

use std::net::Ipv4Addr;

use anyhow::{Context, Result, bail, ensure};
use ironlb_lab::Node;
use serde_json::json;

use super::routes::{count, paths, pool};
use super::sent::same_as_frr;
use crate::fabric::{self, Protection};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::diagnosis::explain::contains;
use crate::{manifests, release};

pub const SCENARIO: Scenario = Scenario {
    name: "bgp-excluded-nodes",
    shows: "labeled nodes get no traffic beside one worker, the routers switch to them by themselves when it fails, and a cordon counts if all nodes have the label",
    first_address: 20,
    run: |ns| Box::pin(run(ns)),
};

const LABEL: &str = "node.kubernetes.io/exclude-from-external-load-balancers";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let outcome = steps(ns).await;
    let cleaned = clean_up(ns).await;
    outcome.and(cleaned)
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let [first, second, worker] = site.nodes() else { bail!("the site needs three nodes") };
    ns.deploy_web(1).await?;
    ns.move_web_to(first.name()).await?;
    // Before the address exists, so that no route of these nodes is only waiting for its withdrawal.
    site.kubectl(&["label", "node", first.name(), second.name(), &format!("{LABEL}=")]).await?;
    fabric::start(ns, Protection::BFD).await?;
    pool(ns, "vips", "172.22.20.1", json!({})).await?;
    ns.apply(&manifests::service("web", &ns.prefixed("vips"), "")).await?;
    let vip = ns.address_of("web").await?;

    wait_for_backups(ns, vip, worker).await?;
    contains(&same_as_frr(ns, &format!("{vip}/32")).await?, &["low preference: backup route"])?;
    worker_fails(ns, vip, worker, &[first.name(), second.name()]).await.context("the worker fails")?;
    wait_for_backups(ns, vip, worker).await.context("after the return of the worker")?;

    site.kubectl(&["label", "node", worker.name(), &format!("{LABEL}=")]).await?;
    site.kubectl(&["cordon", second.name()]).await?;
    fabric::wait_for_next_hops(ns, vip, &[first.name(), worker.name()]).await.context("all have the label")?;
    paths(site.router(1), &format!("{vip}/32"), |paths| count(paths, 2)).await?;

    // With no node left to take its routes, a drained node keeps them.
    site.kubectl(&["annotate", "nodes", "--all", "ironlb.io/drain=true"]).await?;
    paths(site.router(1), &format!("{vip}/32"), |paths| {
        count(paths, 3)?;
        ensure!(paths.iter().all(|path| path.communities == ["65535:0"]), "without GRACEFUL_SHUTDOWN");
        Ok(())
    })
    .await?;
    contains(&same_as_frr(ns, &format!("{vip}/32")).await?, &["low preference: the node is drained"])
}

/// Waits until only the worker gets traffic, and the labeled nodes keep their routes.
async fn wait_for_backups(ns: &TestNamespace<'_>, vip: Ipv4Addr, worker: &Node) -> Result<()> {
    let site = &ns.cluster().site;
    fabric::wait_for_next_hops(ns, vip, &[worker.name()]).await?;
    for router in site.routers() {
        paths(router, &format!("{vip}/32"), |paths| count(paths, site.nodes().len())).await?;
    }
    Ok(())
}

/// The worker keeps its carrier, and the other speakers count it as alive until its Lease expires.
async fn worker_fails(ns: &TestNamespace<'_>, vip: Ipv4Addr, worker: &Node, labeled: &[&str]) -> Result<()> {
    let site = &ns.cluster().site;
    let mut watches = Vec::new();
    for router in site.routers() {
        watches.push(router.watch_routes(&ns.directory()?.join(format!("{}-routes.log", router.name())))?);
    }

    site.isolate(worker.name())?;
    fabric::wait_for_next_hops(ns, vip, labeled).await?;

    for (router, watch) in site.routers().iter().zip(watches) {
        fabric::wait_for_answers(router, &fabric::probe(ns, router, vip, "labeled").await?).await?;
        let changes = watch.changes(&vip.to_string())?;
        let had_route = !changes.is_empty() && changes.iter().all(|change| !change.next_hops.is_empty());
        ensure!(had_route, "{} did not switch by itself: {changes:?}", router.name());
    }
    site.heal()
}

async fn clean_up(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    site.heal()?;
    site.kubectl(&["label", "nodes", "--all", &format!("{LABEL}-")]).await?;
    site.kubectl(&["annotate", "nodes", "--all", "ironlb.io/drain-"]).await?;
    site.uncordon(site.node(2).name()).await?;
    release::wait_until_up_to_date(ns.cluster()).await
}
