//! The measurements on one site. Nothing here knows which product runs.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ironlb_e2e::cluster::{ASKER, CLIENT, TestCluster};
use ironlb_e2e::{owner, web};
use ironlb_lab::netns::NIC;
use ironlb_lab::probe::{Failure, INTERVAL, Probe, Report};
use ironlb_lab::{arp, usage};
use tokio::time::sleep;

use crate::table::{Figures, median};
use crate::workload::{self, PORT, Services};

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// The node that loses its link.
const FAILING_NODE: &str = NODES[0];

/// The Deployments: a pod on each node, a pod on each node but the failing one, and the two pods of the rollouts.
const ON_ALL_NODES: &str = "all-nodes";
const ON_OTHER_NODES: &str = "other-nodes";
const ROLLED_OUT: &str = "rolled-out";

/// A request that takes longer counts as failed. Chosen: far above a round trip, and below the repetition of a SYN.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);
/// A client that is late looks like an outage, so the run fails. Chosen: below the shortest outage of both products.
const CLIENT_DELAY: Duration = Duration::from_millis(200);
/// How long a new Service may stay without an answer before the run fails.
const FIRST_ANSWER_TIMEOUT: Duration = Duration::from_mins(1);
/// The pause after new Services. Chosen: twice the time for which MetalLB repeats its announcements.
const SETTLE: Duration = Duration::from_secs(10);

/// Takes all measurements. The site has lost a node afterwards.
pub(crate) async fn all(cluster: &TestCluster) -> Result<Figures> {
    workload::deploy(cluster, ON_ALL_NODES, 3, &NODES).await?;
    workload::deploy(cluster, ON_OTHER_NODES, 2, &NODES[1..]).await?;
    workload::deploy(cluster, ROLLED_OUT, 2, &NODES).await?;
    let mut services = Services::new(cluster);
    // The first Service is not timed, because the product may still be reading its pool.
    let rolled_out = services.create(ROLLED_OUT, "Local").await?;
    time_to_arp_reply(cluster, rolled_out).await?;
    sleep(SETTLE).await;

    let first_answer_seconds = new_services(cluster, &mut services).await.context("new Services")?;
    let Idle { memory_mib, cpu_seconds } = idle_minute(cluster).await.context("idle minute")?;
    let rollout_percent = rollouts(cluster, rolled_out).await.context("rollouts")?;
    let LostLink { outage_seconds, cluster_percent, local_percent } =
        lost_link(cluster, &mut services).await.context("lost link")?;
    Ok(Figures {
        outage_seconds,
        cluster_percent,
        local_percent,
        rollout_percent,
        memory_mib,
        cpu_seconds,
        first_answer_seconds,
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
    cpu_seconds: f64,
}

async fn idle_minute(cluster: &TestCluster) -> Result<Idle> {
    let mut speakers = Vec::new();
    for node in cluster.site.nodes() {
        let containers = node.containers().await?;
        let speaker = containers.iter().find(|container| container.name.as_deref() == Some("speaker"));
        speakers.push(speaker.with_context(|| format!("no speaker runs on {}", node.name()))?.lab_pid);
    }
    sleep(SETTLE).await;

    let before: Vec<Duration> = speakers.iter().copied().map(usage::cpu_time).collect::<Result<_>>()?;
    sleep(Duration::from_mins(1)).await;
    let (mut mib, mut seconds) = (Vec::new(), Vec::new());
    for (pid, before) in speakers.into_iter().zip(before) {
        mib.push(usage::memory(pid)?.now);
        seconds.push((usage::cpu_time(pid)? - before).as_secs_f64());
    }
    println!("  each speaker in an idle minute: {mib:.1?} MiB, {seconds:.2?} s of CPU time");
    Ok(Idle { memory_mib: median(mib), cpu_seconds: median(seconds) })
}

/// Restarts the Deployment four times. Returns the percentage of failed or slow requests.
async fn rollouts(cluster: &TestCluster, vip: Ipv4Addr) -> Result<f64> {
    // A fixed time gives both products the same number of requests. Chosen: a rollout and the end of its old pods.
    const PERIOD: Duration = Duration::from_secs(15);

    check_health(cluster, vip, 1).await?;
    let clients = Clients::start(cluster, "rollouts", vip)?;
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
    check_health(cluster, without_pod, 2).await?;
    check_health(cluster, with_cluster, 3).await?;
    check_health(cluster, with_local, 1).await?;
    for vip in [without_pod, with_cluster, with_local] {
        owner::stays_with(cluster, vip, cluster.site.node_named(FAILING_NODE)?).await?;
    }

    let without_pod = Clients::start(cluster, "lost-link-without-pod", without_pod)?;
    let with_cluster = Clients::start(cluster, "lost-link-cluster", with_cluster)?;
    let with_local = Clients::start(cluster, "lost-link-local", with_local)?;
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

/// Checks that no request fails before a fault, and that pods on this number of nodes answer.
async fn check_health(cluster: &TestCluster, vip: Ipv4Addr, nodes: usize) -> Result<()> {
    let clients = Clients::start(cluster, &format!("before-{vip}"), vip)?;
    sleep(Duration::from_secs(1)).await;
    let Requests { tcp, udp } = clients.stop().await?;
    for report in [tcp, udp] {
        ensure!(report.failed() == 0, "requests fail without a fault, so the machine may be busy: {report}");
        ensure!(report.by_node().len() == nodes, "pods on {nodes} nodes must answer: {report}");
    }
    Ok(())
}

/// Makes 100 new TCP connections and 100 UDP queries a second to one address.
struct Clients {
    tcp: Probe,
    udp: Probe,
}

impl Clients {
    fn start(cluster: &TestCluster, name: &str, vip: Ipv4Addr) -> Result<Self> {
        let (host, target) = (cluster.site.netns(CLIENT), (vip, PORT).into());
        Ok(Self {
            tcp: Probe::start(&host, target, &cluster.record(&format!("{name}-tcp.log")), REQUEST_TIMEOUT)?,
            udp: Probe::start_udp(
                INTERVAL,
                &host,
                target,
                &cluster.record(&format!("{name}-udp.log")),
                REQUEST_TIMEOUT,
            )?,
        })
    }

    async fn stop(self) -> Result<Requests> {
        let (tcp, udp) = tokio::try_join!(web::stop(self.tcp), web::stop(self.udp))?;
        for report in [&tcp, &udp] {
            ensure!(!report.by_failure().contains_key(&Failure::Client), "the client itself failed: {report}");
            ensure!(report.latest_start < CLIENT_DELAY, "the client was late, so the machine is busy: {report}");
        }
        Ok(Requests { tcp, udp })
    }
}

struct Requests {
    tcp: Report,
    udp: Report,
}

impl Requests {
    /// Prints how many requests failed or were slow, and returns their percentage.
    fn print_failed_percent(&self, what: &str) -> f64 {
        let [tcp, udp] =
            [&self.tcp, &self.udp].map(|report| format!("{} of {}", report.failed(), report.attempts.len()));
        println!("  {what}: {tcp} TCP connections and {udp} UDP queries failed or were slow");
        let failed = self.tcp.failed() + self.udp.failed();
        let all = self.tcp.attempts.len() + self.udp.attempts.len();
        100.0 * failed as f64 / all as f64
    }
}
