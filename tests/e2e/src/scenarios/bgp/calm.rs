//! A change that affects all nodes at once removes no working route.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_lab::probe::Failure;
use ironlb_lab::{Node, wait_for};
use kube::api::{Api, ListParams};
use serde_json::json;

use crate::cluster::PATIENCE;
use crate::fabric::{self, Protection};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{manifests, release, web};

/// Clients connect all the time.
pub const SCENARIO: Scenario = Scenario {
    name: "bgp-calm",
    shows: "all nodes cordoned, drained or NotReady, the API server stopped, a speaker restarted without it: routers keep every working route",
    first_address: 12,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let site = &cluster.site;
    let nodes: Vec<&str> = site.nodes().iter().map(Node::name).collect();
    let last = site.nodes().last().context("a node")?;
    fabric::start(ns, Protection::GRACEFUL).await?;
    let spec = json!({"address": "172.22.12.1", "protocol": "bgp"});
    ns.apply(&fabric::object(ns, "Eip", ns.name(), spec)).await?;
    ns.deploy_web(3).await?;
    // Without kubelets, Kubernetes marks all pods as not ready. This Service includes such pods, so only the state of
    // the nodes matters.
    ns.apply(&manifests::service("web", ns.name(), "publishNotReadyAddresses: true")).await?;
    let vip = ns.address_of("web").await?;
    fabric::wait_for_next_hops(ns, vip, &nodes).await?;
    let capture = cluster.capture(&ns.record("lan"))?;
    let probe = fabric::probe(ns, site.router(1), vip, "calm").await?;
    let watch = Watch { started: tokio::time::Instant::now() };

    let all = |command: &[&'static str], value: &[&'static str]| [command, nodes.as_slice(), value].concat();
    site.kubectl(&all(&["cordon"], &[])).await?;
    watch.settles(ns, vip, &nodes, "all nodes are cordoned").await?;
    site.kubectl(&all(&["uncordon"], &[])).await?;
    watch.settles(ns, vip, &nodes, "no node is cordoned").await?;
    let annotate = ["annotate", "node", "--overwrite"];
    site.kubectl(&all(&annotate, &["ironlb.io/drain=true"])).await?;
    watch.settles(ns, vip, &nodes, "all nodes are to be drained").await?;
    site.kubectl(&all(&annotate, &["ironlb.io/drain-"])).await?;
    watch.settles(ns, vip, &nodes, "no node is to be drained").await?;
    let report = web::stop(probe).await?;
    println!("    {} of {} connections failed while nodes were marked", report.failed(), report.attempts.len());
    // Nodes are marked one after another, and each changes the routers' next hops. Only open connections may break.
    let failures = report.by_failure();
    ensure!(failures.keys().all(|failure| *failure == Failure::Broken), "connections failed: {failures:?}");

    let probe = fabric::probe(ns, site.router(1), vip, "unheard").await?;
    stop_kubelets(ns).await?;
    watch.holds(ns, vip, &nodes, "no node is ready").await?;
    if cluster.scale.everything {
        // A speaker would drop a single node after a minute.
        tokio::time::sleep(Duration::from_secs(65)).await;
        watch.holds(ns, vip, &nodes, "no node has been ready for a minute").await?;
    }
    for node in site.nodes() {
        node.kubelet().thaw()?;
    }
    site.nodes_ready().await?;
    release::wait_until_ready(cluster).await?;
    watch.holds(ns, vip, &nodes, "all nodes are ready").await?;
    let report = web::stop(probe).await?;
    println!("    {} of {} connections failed while no node was ready", report.failed(), report.attempts.len());
    ensure!(report.failed() == 0, "{} connections failed: {:?}", report.failed(), report.by_failure());

    let probe = fabric::probe(ns, site.router(1), vip, "alone").await?;
    // Killed, not stopped: otherwise later steps would wait for kube-proxy to find it again.
    site.api_server().kill()?;
    watch.holds(ns, vip, &nodes, "the API server is gone").await?;
    release::kill_speaker(last).await?;
    for router in site.routers() {
        router.established(last.ipv4()).await.context("without an API server")?;
    }
    watch.holds(ns, vip, &nodes, "a speaker was restarted without an API server").await?;
    site.api_server().start()?;
    site.api_ready().await?;
    release::wait_until_up_to_date(cluster).await?;
    watch.holds(ns, vip, &nodes, "the API server is back").await?;
    let report = web::stop(probe).await?;
    println!("    {} of {} connections failed without an API server", report.failed(), report.attempts.len());
    ensure!(report.failed() == 0, "{} connections failed: {:?}", report.failed(), report.by_failure());
    // The file shows where a failed connection went.
    drop(capture);
    Ok(())
}

/// Stops every kubelet and waits until all nodes are NotReady. The lab's node controller needs 5 min, so only
/// `make soak` waits for the controller. Otherwise this function writes the condition.
async fn stop_kubelets(ns: &TestNamespace<'_>) -> Result<()> {
    let (site, is_soak) = (&ns.cluster().site, ns.cluster().scale.everything);
    for node in site.nodes() {
        node.kubelet().freeze()?;
    }
    let unknown = json!({
        "type": "Ready", "status": "Unknown",
        "reason": "NodeStatusUnknown", "message": "Kubelet stopped posting node status.",
    });
    let patch = json!({"status": {"conditions": [unknown]}}).to_string();
    let api: Api<k8s_openapi::api::core::v1::Node> = Api::all(site.client());
    wait_for(PATIENCE, "all nodes to be NotReady", || async {
        // Repeated, because a stopped kubelet may have had a write in progress.
        for node in site.nodes().iter().filter(|_| !is_soak) {
            site.kubectl(&["patch", "node", node.name(), "--subresource=status", "--patch", &patch]).await?;
        }
        let conditions = api.list(&ListParams::default()).await?.into_iter();
        let conditions =
            conditions.flat_map(|node| node.status.and_then(|status| status.conditions).unwrap_or_default());
        let unknown =
            conditions.filter(|condition| condition.type_ == "Ready" && condition.status == "Unknown").count();
        Ok((unknown == site.nodes().len()).then_some(()))
    })
    .await
}

/// Checks the routes again and again.
struct Watch {
    started: tokio::time::Instant,
}

impl Watch {
    /// Waits until the routers have all next hops again. Nodes are marked one after another, so some next hops may
    /// disappear, but never all.
    async fn settles(&self, ns: &TestNamespace<'_>, vip: Ipv4Addr, nodes: &[&str], why: &str) -> Result<()> {
        self.print(why);
        let unchanged = std::cell::Cell::new(0_usize);
        wait_for(PATIENCE, &format!("the routers to have all next hops when {why}"), || async {
            let mut all = true;
            for router in ns.cluster().site.routers() {
                let next_hops = fabric::next_hops(router, vip).await?;
                if next_hops.is_empty() {
                    return Ok(Some(Err(anyhow::anyhow!("{} has no next hop for {vip} when {why}", router.name()))));
                }
                all &= next_hops.len() == nodes.len();
            }
            unchanged.set(if all { unchanged.get() + 1 } else { 0 });
            Ok((unchanged.get() >= CHECKS).then_some(Ok(())))
        })
        .await?
    }

    /// Checks that the routers keep these next hops for 2 s.
    async fn holds(&self, ns: &TestNamespace<'_>, vip: Ipv4Addr, nodes: &[&str], why: &str) -> Result<()> {
        self.print(why);
        for _ in 0..CHECKS {
            for router in ns.cluster().site.routers() {
                let next_hops = fabric::next_hops(router, vip).await?;
                ensure!(next_hops.len() == nodes.len(), "{} has the next hops {next_hops:?} when {why}", router.name());
            }
            // Only time shows that the routes stay. A change reaches a router within 0.1 s.
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    fn print(&self, why: &str) {
        println!("    {:4.1} s: {why}", self.started.elapsed().as_secs_f64());
    }
}

/// So many checks in a row prove that the routes stay. Chosen: at 0.1 s between two checks, a speaker could act twenty
/// times.
const CHECKS: usize = 20;
