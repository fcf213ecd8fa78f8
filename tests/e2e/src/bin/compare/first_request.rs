//! The time until a client's first successful request.

use std::future::ready;
use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result};
use futures::TryStreamExt as _;
use ironlb_e2e::cluster::{CLIENT, PATIENCE, TestCluster};
use ironlb_lab::probe::{Failure, Probe};
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::runtime::{WatchStreamExt as _, watcher};
use tokio::time::{sleep, timeout};

use crate::clients;
use crate::table::median;
use crate::workload::{self, NODES, ON_ALL_NODES, PORT, Services};

const TRIALS: usize = 5;

/// The time between two connections of the client.
const INTERVAL: Duration = Duration::from_millis(20);
/// The time after which the client gives up a connection. Chosen: the kernel repeats a lost SYN after 1 s.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(2);
/// How long no request may succeed before the run fails.
const FIRST_REQUEST_TIMEOUT: Duration = Duration::from_mins(1);
/// The pause before each timed change. Chosen: kube-proxy delays a change that comes within 1 s of the last one.
const PAUSE: Duration = Duration::from_secs(3);

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct FirstRequest {
    pub(crate) seconds: f64,
    /// The connections before it that got a reset or an ICMP error.
    pub(crate) refused: f64,
}

/// Creates Services for ready pods, and removes them again. The time begins when the API server has stored a Service.
pub(crate) async fn on_ready_pods(cluster: &TestCluster, services: &mut Services<'_>) -> Result<FirstRequest> {
    let mut trials = Vec::new();
    for _ in 0..TRIALS {
        sleep(PAUSE).await;
        let vip = services.create(ON_ALL_NODES, "Cluster").await?;
        trials.push(connect_until_answered(cluster, vip).await?);
        services.delete(vip).await?;
    }
    Ok(print_medians("a new Service", &trials))
}

/// Creates Services that wait for their pod, and removes both again. The time begins when the pod is ready.
pub(crate) async fn with_new_pod(cluster: &TestCluster, services: &mut Services<'_>) -> Result<FirstRequest> {
    let mut trials = Vec::new();
    for number in 0..TRIALS {
        let app = format!("late-{number}");
        let vip = services.create(&app, "Cluster").await?;
        sleep(PAUSE).await;
        // The start of a pod is a change for kube-proxy too. Without the pause, its delay would hide that of the product.
        let deployment = workload::start_deployment(cluster, &app, 1, &NODES, PAUSE);
        tokio::try_join!(first_ready_pod(cluster, &app), deployment)?;
        trials.push(connect_until_answered(cluster, vip).await?);
        services.delete(vip).await?;
        cluster.site.kubectl(&["delete", "deployment", &app, "--cascade=foreground"]).await?;
    }
    Ok(print_medians("a new pod", &trials))
}

/// `kubectl wait` would return later, and use the CPU while the product reacts.
async fn first_ready_pod(cluster: &TestCluster, app: &str) -> Result<()> {
    let pods: Api<Pod> = Api::default_namespaced(cluster.site.client());
    let events = watcher(pods, watcher::Config::default().labels(&format!("app={app}")));
    let is_ready = |pod: Pod| {
        let conditions = pod.status.and_then(|status| status.conditions).unwrap_or_default();
        ready(conditions.iter().any(|condition| condition.type_ == "Ready" && condition.status == "True"))
    };
    timeout(PATIENCE, events.applied_objects().try_any(is_ready)).await.context("no pod has become ready")??;
    Ok(())
}

async fn connect_until_answered(cluster: &TestCluster, vip: Ipv4Addr) -> Result<FirstRequest> {
    let (host, log) = (cluster.site.netns(CLIENT), cluster.record(&format!("first-request-{vip}.log")));
    let client = Probe::start_every(INTERVAL, &host, (vip, PORT).into(), &log, CONNECTION_TIMEOUT)?;
    wait_for(FIRST_REQUEST_TIMEOUT, &format!("an answer from {vip}"), || async {
        Ok((client.so_far().ok() > 0).then_some(()))
    })
    .await?;
    let report = clients::stop(client).await?;

    let first = report.successes().map(|(attempt, _)| attempt.ended).min().context("no answer")?;
    let earlier = report.attempts.iter().filter(|attempt| attempt.started < first);
    let refused = earlier.filter(|attempt| matches!(attempt.outcome, Err(Failure::Refused | Failure::Unreachable)));
    Ok(FirstRequest { seconds: first.as_secs_f64(), refused: refused.count() as f64 })
}

fn print_medians(what: &str, trials: &[FirstRequest]) -> FirstRequest {
    let (seconds, refused): (Vec<f64>, Vec<f64>) = trials.iter().map(|trial| (trial.seconds, trial.refused)).unzip();
    println!("  first successful request to {what}: {seconds:.2?} s, after {refused:.0?} refused connections");
    FirstRequest { seconds: median(seconds), refused: median(refused) }
}
