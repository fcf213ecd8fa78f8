//! Rollouts and a drain of real workloads, while kube-proxy is late.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ironlb_lab::probe::{Probe, patience};
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use kube::api::{Api, ListParams};
use serde_json::json;

use super::connecting_gives;
use crate::cluster::PATIENCE;
use crate::fabric::{self, Protection};
use crate::manifests::{self, QUERY_PORT};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::bgp::routes::pool;
use crate::{release, web};

/// Each workload has four Services, and each Service a TCP and a UDP client behind FRR.
pub const SCENARIO: Scenario = Scenario {
    name: "rollout",
    shows: "kubectl rollout restart and kubectl drain lose no request, with one pod, two pods and a DaemonSet, with both traffic policies, in Layer 2 and with BGP, although kube-proxy is late",
    first_address: 175,
    run: |ns| Box::pin(run(ns)),
};

/// The name, the kind, and the number of pods.
const WORKLOADS: [(&str, &str, usize); 3] =
    [("one", "Deployment", 1), ("two", "Deployment", 2), ("all", "DaemonSet", 3)];

/// The time between two requests of one client.
const INTERVAL: Duration = Duration::from_millis(100);

/// Chosen: this many requests take twice as long as a speaker waits for kube-proxy if no other node serves.
const SERIES: usize = 40;

/// By Service and transport.
type Clients = BTreeMap<String, Probe>;

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let outcome = steps(ns).await;
    hold_kube_proxy(ns, false).await?;
    ns.kubectl(&["uncordon", "n1", "n2", "n3"]).await?;
    ns.kubectl(&["delete", "deployments,daemonsets", "--all"]).await?;
    wait_for(PATIENCE, "all pods to end", || async {
        let all = pods(ns).list(&ListParams::default()).await?.items;
        all.iter().try_for_each(|pod| kill_server(ns, pod))?;
        Ok(all.is_empty().then_some(()))
    })
    .await?;
    release::wait_until_ready(ns.cluster()).await?;
    outcome
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    fabric::start(ns, Protection::GRACEFUL).await?;
    ns.eip(6).await?;
    pool(ns, "bgp", "172.22.175.1-172.22.175.6", json!({})).await?;
    for (name, kind, replicas) in WORKLOADS {
        ns.apply(&workload(name, kind, replicas)).await?;
    }
    wait_for_rollouts(ns).await?;
    let clients: Clients =
        try_join_all(WORKLOADS.map(|(name, ..)| expose(ns, name))).await?.into_iter().flatten().collect();

    let restart = async { ns.kubectl(&["rollout", "restart", "deployments,daemonsets"]).await.map(drop) };
    replace_pods(ns, &clients, restart).await.context("rollout")?;
    let node = node_of_single_pod(ns).await?;
    replace_pods(ns, &clients, ns.cluster().site.drain(&node)).await.context("drain")?;

    let (names, probes): (Vec<_>, Vec<_>) = clients.into_iter().unzip();
    let reports = try_join_all(probes.into_iter().map(web::stop)).await?;
    let failed = names.iter().zip(&reports).filter(|(_, report)| report.failed() > 0);
    let failed: Vec<String> = failed.map(|(name, report)| format!("{name}: {report}")).collect();
    ns.print(&format!("{} requests", reports.iter().map(|report| report.attempts.len()).sum::<usize>()));
    ensure!(failed.is_empty(), "{failed:#?}");
    Ok(())
}

/// An old pod serves until [`end_unused_pods`] ends it, because no fixed `preStop` time suits a busy machine.
fn workload(name: &str, kind: &str, replicas: usize) -> String {
    let labels = json!({"app": name});
    let container = json!({
        "name": "web", "image": manifests::BACKEND_IMAGE, "args": ["serve", "--grace=3600"],
        "readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 1, "timeoutSeconds": 30},
    });
    let mut pod = json!({"terminationGracePeriodSeconds": 600, "containers": [container]});
    if replicas == 1 {
        let apart = json!([{"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": labels}}]);
        pod["affinity"] = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": apart}});
    }
    let mut spec =
        json!({"selector": {"matchLabels": labels}, "template": {"metadata": {"labels": labels}, "spec": pod}});
    if kind == "Deployment" {
        spec["replicas"] = json!(replicas);
    }
    json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}).to_string()
}

/// Creates the Services of a workload, and starts their clients.
async fn expose(ns: &TestNamespace<'_>, workload: &str) -> Result<Clients> {
    let site = &ns.cluster().site;
    let mut clients = Clients::new();
    for (mode, eip) in [("layer2", ns.name().to_owned()), ("bgp", ns.prefixed("bgp"))] {
        for policy in ["Cluster", "Local"] {
            let name = format!("{workload}-{mode}-{}", policy.to_lowercase());
            let service = manifests::service(&name, &eip, &format!("externalTrafficPolicy: {policy}"));
            ns.apply(&manifests::with_udp(&service).replace("app: web", &format!("app: {workload}"))).await?;
            let vip = ns.address_of(&name).await?;
            for node in site.nodes() {
                connecting_gives(&node.netns(), (vip, 80).into(), Ok(())).await?;
            }
            web::wait_until_forwarded(ns, &site.router(1).netns(), (vip, 80).into()).await?;

            let host = site.router(1).client()?;
            let [tcp_log, udp_log] =
                ["tcp", "udp"].map(|end| ns.cluster().record(&ns.record(&format!("{name}-{end}.log"))));
            let tcp = Probe::start_every(INTERVAL, &host, (vip, 80).into(), &tcp_log, patience())?;
            let udp = Probe::start_udp(INTERVAL, &host, (vip, QUERY_PORT).into(), &udp_log, patience())?;
            clients.extend([(format!("{name} TCP"), tcp), (format!("{name} UDP"), udp)]);
        }
    }
    Ok(clients)
}

/// Runs a command that moves the single pod. kube-proxy learns of that only after [`SERIES`] more requests.
async fn replace_pods(
    ns: &TestNamespace<'_>,
    clients: &Clients,
    command: impl Future<Output = Result<()>>,
) -> Result<()> {
    let old_node = node_of_single_pod(ns).await?;
    hold_kube_proxy(ns, true).await?;
    let replacement = async {
        wait_for(PATIENCE, "the single pod to move", || async {
            Ok((node_of_single_pod(ns).await? != old_node).then_some(()))
        })
        .await?;
        next_answering_pods(clients).await?;
        hold_kube_proxy(ns, false).await?;

        let ending = async {
            loop {
                end_unused_pods(ns, clients).await?;
            }
        };
        tokio::select! {
            ended = wait_for_rollouts(ns) => ended,
            failed = ending => failed,
        }
    };
    tokio::try_join!(command, replacement)?;
    next_answering_pods(clients).await.map(drop)
}

/// Ends the terminating pods that no longer get requests. The endpoint goes one call before the pod, because until then
/// kube-proxy leaves a reused UDP port with its old pod.
async fn end_unused_pods(ns: &TestNamespace<'_>, clients: &Clients) -> Result<()> {
    let all = pods(ns).list(&ListParams::default()).await?;
    let answering = next_answering_pods(clients).await?;
    for pod in all.iter().filter(|pod| pod.metadata.deletion_timestamp.is_some()) {
        if answering.contains(&pod.name_any()) {
            continue;
        }
        if pod.labels().contains_key("app") {
            ns.kubectl(&["label", "pod", &pod.name_any(), "app-"]).await?;
        } else {
            kill_server(ns, pod)?;
        }
    }
    Ok(())
}

/// A second deletion would not do, because the kubelet does not shorten a grace period that has begun.
fn kill_server(ns: &TestNamespace<'_>, pod: &Pod) -> Result<()> {
    let variable = format!("HOSTNAME={}\0", pod.name_any());
    for node in ns.cluster().site.nodes() {
        for process in node.processes()? {
            if std::fs::read_to_string(format!("/proc/{}/environ", process.lab_pid))
                .is_ok_and(|all| all.contains(&variable))
            {
                // The process may have ended.
                let _ = node.kill(process.lab_pid);
            }
        }
    }
    Ok(())
}

/// Waits for [`SERIES`] more requests of each client, and returns the pod of each answer.
async fn next_answering_pods(clients: &Clients) -> Result<Vec<String>> {
    let before: Vec<usize> = clients.values().map(|probe| probe.so_far().attempts.len()).collect();
    let mut answering = Vec::new();
    for ((name, probe), before) in clients.iter().zip(before) {
        let attempts = wait_for(PATIENCE, &format!("requests of {name}"), || async {
            Ok(Some(probe.so_far().attempts.split_off(before)).filter(|new| new.len() >= SERIES))
        })
        .await?;
        answering.extend(attempts.into_iter().filter_map(|attempt| Some(attempt.outcome.ok()?.pod)));
    }
    Ok(answering)
}

/// Also waits until the old pods are gone.
async fn wait_for_rollouts(ns: &TestNamespace<'_>) -> Result<()> {
    for (name, kind, _) in WORKLOADS {
        ns.kubectl(&["rollout", "status", kind, name]).await?;
    }
    wait_for(PATIENCE, "the old pods to end", || async {
        Ok(pods(ns).list(&ListParams::default()).await?.iter().all(release::is_ready).then_some(()))
    })
    .await
}

async fn node_of_single_pod(ns: &TestNamespace<'_>) -> Result<String> {
    let mut ready = pods(ns).list(&ListParams::default().labels("app=one")).await?.items;
    ready.retain(release::is_ready);
    ensure!(ready.len() == 1, "{} pods are ready", ready.len());
    ready.remove(0).spec.and_then(|spec| spec.node_name).context("the pod has no node")
}

fn pods(ns: &TestNamespace<'_>) -> Api<Pod> {
    Api::namespaced(ns.cluster().site.client(), ns.name())
}

/// Drops what the API server sends to kube-proxy. As during a long sync, kube-proxy still answers health checks.
pub(crate) async fn hold_kube_proxy(ns: &TestNamespace<'_>, is_held: bool) -> Result<()> {
    const HOLD: &str = r#"ports=$(ss -Htnp 'dport = :6443' | awk '/"kube-proxy"/ { sub(/.*:/, "", $4); print $4 }' | paste -sd,)
        nft "table ip late { chain in { type filter hook input priority 0; tcp sport 6443 tcp dport { $ports } drop; }; }""#;
    let script = if is_held { HOLD } else { "nft 'add table ip late; delete table ip late'" };
    for node in ns.cluster().site.nodes() {
        node.exec(&["sh", "-c", script]).await?;
    }
    Ok(())
}
