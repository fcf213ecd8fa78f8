//! The measurements on a site with a few Services in Layer 2.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::FutureExt as _;
use ironlb_e2e::cluster::{ASKER, CLIENT, TestCluster};
use ironlb_e2e::owner;
use ironlb_lab::arp;
use ironlb_lab::netns::NIC;
use tokio::time::sleep;

use crate::clients::{Clients, check_health};
use crate::first_request::{self, FirstRequest};
use crate::product::{Pool, Protocol};
use crate::speakers::{CALM_DOWN, CPU_WINDOW, Speakers};
use crate::table::median;
use crate::workload::{self, FAILING_NODE, NODES, ON_ALL_NODES, ON_OTHER_NODES, SETTLE, Services};

pub(crate) const POOL: Pool =
    Pool { first: Ipv4Addr::new(192, 168, 0, 100), last: Ipv4Addr::new(192, 168, 0, 200), protocol: Protocol::Layer2 };

/// The Deployment with the two pods of the rollouts.
const ROLLED_OUT: &str = "rolled-out";

/// How long a new Service may stay without an answer before the run fails.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_mins(1);

/// The rows of the table describe the fields.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Layer2Figures {
    pub(crate) outage_seconds: f64,
    pub(crate) cluster_percent: f64,
    pub(crate) local_percent: f64,
    pub(crate) rollout_percent: f64,
    pub(crate) memory_mib: f64,
    pub(crate) cpu_seconds: f64,
    pub(crate) first_answer_seconds: f64,
    pub(crate) new_service: FirstRequest,
    pub(crate) new_pod: FirstRequest,
}

/// Takes all measurements. The site has lost a node afterwards.
pub(crate) async fn measure(cluster: &TestCluster) -> Result<Layer2Figures> {
    workload::deploy(cluster, ON_ALL_NODES, 3, &NODES).await?;
    workload::deploy(cluster, ON_OTHER_NODES, 2, &NODES[1..]).await?;
    workload::deploy(cluster, ROLLED_OUT, 2, &NODES).await?;
    let mut services = Services::new(cluster, POOL);
    // The first Service is not timed, because the product may still be reading its pool.
    let rolled_out = services.create(ROLLED_OUT, "Local").await?;
    time_to_arp_reply(cluster, rolled_out).await?;
    sleep(SETTLE).await;

    let first_answer_seconds = new_services(cluster, &mut services).await.context("new Services")?;
    let Idle { memory_mib, cpu_seconds } = idle(cluster).await.context("idle speakers")?;
    let new_service = first_request::on_ready_pods(cluster, &mut services).await.context("first request")?;
    let new_pod = first_request::with_new_pod(cluster, &mut services).await.context("first request to a new pod")?;
    sleep(SETTLE).await;
    let rollout_percent = rollouts(cluster, rolled_out).await.context("rollouts")?;
    let LostLink { outage_seconds, cluster_percent, local_percent } =
        lost_link(cluster, &mut services).await.context("lost link")?;
    Ok(Layer2Figures {
        outage_seconds,
        cluster_percent,
        local_percent,
        rollout_percent,
        memory_mib,
        cpu_seconds,
        first_answer_seconds,
        new_service,
        new_pod,
    })
}

/// Creates nine Services in turn. Returns the median time until the first ARP reply, in seconds.
async fn new_services(cluster: &TestCluster, services: &mut Services<'_>) -> Result<f64> {
    let mut seconds = Vec::new();
    for _ in 0..9 {
        let vip = services.create(ON_ALL_NODES, "Cluster").await?;
        seconds.push(time_to_arp_reply(cluster, vip).await?.as_secs_f64());
        // If only one node answers, the speakers have found each other.
        owner::of(cluster, vip).await?;
    }
    println!("  first ARP reply for each new Service: {seconds:.3?} s");
    Ok(median(seconds))
}

async fn time_to_arp_reply(cluster: &TestCluster, vip: Ipv4Addr) -> Result<Duration> {
    let (begun, asker) = (Instant::now(), cluster.site.netns(ASKER));
    let replied =
        tokio::task::spawn_blocking(move || arp::first_reply(&asker, NIC, vip, FIRST_ANSWER_TIMEOUT)).await??;
    Ok(replied - begun)
}

/// The medians of the three speakers.
struct Idle {
    memory_mib: f64,
    /// For each minute.
    cpu_seconds: f64,
}

async fn idle(cluster: &TestCluster) -> Result<Idle> {
    let speakers = Speakers::find(cluster).await?;
    sleep(CALM_DOWN).await;

    let seconds = speakers.cpu_seconds_during(sleep(CPU_WINDOW).map(Ok)).await?;
    let mib = speakers.memory_mib()?;
    println!("  each idle speaker: {mib:.1?} MiB, {seconds:.2?} s of CPU time in {CPU_WINDOW:?}");
    let minutes = CPU_WINDOW.div_duration_f64(Duration::from_mins(1));
    Ok(Idle { memory_mib: median(mib), cpu_seconds: median(seconds) / minutes })
}

/// Restarts the Deployment four times. Returns the percentage of failed or slow requests.
async fn rollouts(cluster: &TestCluster, vip: Ipv4Addr) -> Result<f64> {
    // A fixed time gives both products the same number of requests. Chosen: a rollout and the end of its old pods.
    const PERIOD: Duration = Duration::from_secs(15);

    let client = cluster.site.netns(CLIENT);
    check_health(cluster, &client, vip, 1).await?;
    let clients = Clients::start(cluster, &client, "rollouts", vip)?;
    for _ in 0..4 {
        let begun = Instant::now();
        cluster.site.kubectl(&["rollout", "restart", "deployment", ROLLED_OUT]).await?;
        cluster.site.kubectl(&["rollout", "status", "deployment", ROLLED_OUT]).await?;
        sleep(PERIOD.checked_sub(begun.elapsed()).context("a rollout took too long, so the machine may be busy")?)
            .await;
    }
    Ok(clients.stop().await?.print_failed_percent("rollouts"))
}

struct LostLink {
    outage_seconds: f64,
    cluster_percent: f64,
    local_percent: f64,
}

/// Pulls the cable of a node that announces three measured addresses.
///
/// A site gets only one such fault. MetalLB's speakers can need a minute to find each other again, which would distort
/// a second measurement.
async fn lost_link(cluster: &TestCluster, services: &mut Services<'_>) -> Result<LostLink> {
    // Kubernetes itself notices a dead node only after about 50 s.
    const WINDOW: Duration = Duration::from_secs(20);

    let without_pod = services.create_owned_by(FAILING_NODE, ON_OTHER_NODES, "Cluster").await?;
    let with_cluster = services.create_owned_by(FAILING_NODE, ON_ALL_NODES, "Cluster").await?;
    let with_local = services.create_owned_by(FAILING_NODE, ON_ALL_NODES, "Local").await?;
    sleep(SETTLE).await;
    let client = cluster.site.netns(CLIENT);
    check_health(cluster, &client, without_pod, 2).await?;
    check_health(cluster, &client, with_cluster, 3).await?;
    check_health(cluster, &client, with_local, 1).await?;
    for vip in [without_pod, with_cluster, with_local] {
        owner::stays_with(cluster, vip, cluster.site.node_named(FAILING_NODE)?).await?;
    }

    let without_pod = Clients::start(cluster, &client, "lost-link-without-pod", without_pod)?;
    let with_cluster = Clients::start(cluster, &client, "lost-link-cluster", with_cluster)?;
    let with_local = Clients::start(cluster, &client, "lost-link-local", with_local)?;
    cluster.site.cable(FAILING_NODE, false)?;
    sleep(WINDOW).await;
    let (without_pod, with_cluster, with_local) =
        tokio::try_join!(without_pod.stop(), with_cluster.stop(), with_local.stop())?;

    let outage = without_pod.tcp.longest_gap();
    ensure!(outage.to < without_pod.tcp.elapsed, "no node took over: {}", without_pod.tcp);
    println!("  lost link, no pod on the node: outage of {:.2?}", outage.length());
    Ok(LostLink {
        outage_seconds: outage.length().as_secs_f64(),
        cluster_percent: with_cluster.print_failed_percent("lost link, Cluster"),
        local_percent: with_local.print_failed_percent("lost link, Local"),
    })
}
