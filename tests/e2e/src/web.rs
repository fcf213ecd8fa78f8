//! The ready pods of the back end, and the pods that answer a client.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Result, ensure};
use ironlb_lab::netns::{CONTROL_PLANE, Netns};
use ironlb_lab::probe::{INTERVAL, ONE_SYN, Probe, Report};
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use serde_json::json;

use crate::cluster::{CLIENT, PATIENCE};
use crate::manifests::QUERY_PORT;
use crate::namespace::TestNamespace;
use crate::release;

/// The number of answers to check. Chosen: with three pods, one of them is missed once in a million times.
const ANSWERS: usize = 40;

/// The label of the pods of [`spread`].
pub(crate) const SPREAD: &str = "spread";

/// The ready pods of the back end, with their nodes.
pub async fn ready_pods(ns: &TestNamespace<'_>) -> Result<BTreeMap<String, String>> {
    let api: Api<Pod> = Api::namespaced(ns.cluster().site.client(), ns.name());
    let list = api.list(&ListParams::default().labels("app=web")).await?;
    let ready = list.into_iter().filter(release::is_ready);
    Ok(ready.filter_map(|pod| Some((pod.metadata.name?, pod.spec?.node_name?))).collect())
}

/// Waits until no pod of the back end is terminating. For up to 1 s, kube-proxy still sends connections to such a pod.
pub async fn none_is_terminating(ns: &TestNamespace<'_>) -> Result<()> {
    wait_for(PATIENCE, "the former back ends to be gone", || async {
        let pods = ns.kubectl(&["get", "pods", "-l", "app=web", "-o", "name"]).await?;
        let ready = ready_pods(ns).await?;
        ensure!(pods.lines().count() == ready.len(), "of {pods} only {ready:?} are ready");
        Ok(Some(()))
    })
    .await
}

/// Gives each node one pod of the Deployment, and Service `web` [`QUERY_PORT`] too. Waits until all nodes use both.
pub async fn spread(ns: &TestNamespace<'_>) -> Result<()> {
    let nodes = ns.cluster().site.nodes().len();
    let ports = json!([
        {"name": "http", "port": 80, "targetPort": 8080},
        {"name": "udp", "protocol": "UDP", "port": QUERY_PORT, "targetPort": 8080},
    ]);
    let patch = json!({"spec": {"ports": ports}}).to_string();
    ns.kubectl(&["patch", "service", "web", "--type=merge", "--patch", &patch]).await?;

    // Only pods with this label avoid each other. If a pod waits for the end of one that rejects it, the scheduler
    // tries again only after 5 min (seen with Kubernetes 1.34).
    let labels = json!({SPREAD: "true"});
    let apart = json!([{"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchLabels": labels}}]);
    let affinity = json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": apart}});
    let template = json!({"metadata": {"labels": labels}, "spec": {"nodeSelector": null, "affinity": affinity}});
    let patch = json!({"spec": {"replicas": nodes, "template": template}}).to_string();
    ns.kubectl(&["patch", "deployment", "web", "--type=merge", "--patch", &patch]).await?;

    ns.wait_for_rollout().await?;
    none_is_terminating(ns).await?;
    every_node_forwards(ns, nodes).await
}

/// Waits for a series of TCP connections and UDP queries of which none is late or lost. Chance can only delay
/// such a series. With a dead pod among up to three, none has that luck.
pub async fn all_are_answered(ns: &TestNamespace<'_>, vip: IpAddr) -> Result<()> {
    all_are_answered_for(ns, &ns.cluster().site.netns(CLIENT), vip).await
}

/// Like [`all_are_answered`], for a client on another host.
pub async fn all_are_answered_for(ns: &TestNamespace<'_>, client: &Netns, vip: IpAddr) -> Result<()> {
    const SERIES: usize = 100;
    const TIMEOUT: Duration = Duration::from_secs(3);
    let target = SocketAddr::new(vip, 80);
    let [tcp_log, udp_log] = ["tcp.log", "udp.log"].map(|name| ns.cluster().record(&ns.record(name)));
    wait_for(PATIENCE, &format!("{SERIES} answers of {vip} in a row, by TCP and UDP"), || async {
        let tcp = attempts(Probe::start(client, target, &tcp_log, TIMEOUT)?, SERIES);
        let udp = attempts(Probe::start_udp(INTERVAL, client, (vip, QUERY_PORT).into(), &udp_log, TIMEOUT)?, SERIES);
        let (tcp, udp) = tokio::try_join!(tcp, udp)?;
        ensure!(tcp.failed() + udp.failed() == 0, "TCP {tcp}; UDP {udp}");
        Ok(Some(()))
    })
    .await
}

/// Waits until this number of pods is ready, and a client gets answers from exactly these pods.
pub async fn answers_come_from_all(
    ns: &TestNamespace<'_>,
    vip: Ipv4Addr,
    pods: usize,
) -> Result<BTreeMap<String, usize>> {
    answers_at(ns, SocketAddr::new(vip.into(), 80), pods).await
}

/// Waits until kube-proxy on every node forwards Service `web` to exactly these pods.
///
/// After an outage of the API server, kube-proxy notices new endpoints up to a minute late.
pub async fn every_node_forwards(ns: &TestNamespace<'_>, pods: usize) -> Result<()> {
    let port = ns.kubectl(&["get", "service", "web", "-o", "jsonpath={.spec.ports[0].nodePort}"]).await?.parse()?;
    for node in ns.cluster().site.nodes() {
        answers_at(ns, SocketAddr::new(node.ipv4().into(), port), pods).await?;
    }
    Ok(())
}

/// Waits until connections from `host` work. `host` must not be the client whose connections a scenario checks.
///
/// If a connection comes before both kube-proxy and the speaker have rules for the vip, the node remembers it for 2 min.
/// In this time, connections from the same address and port hang.
pub async fn wait_until_forwarded(ns: &TestNamespace<'_>, host: &Netns, target: SocketAddr) -> Result<()> {
    // Chosen: with three next hops, a broken one stays unnoticed once in 600 000 times.
    const STEADY: usize = 33;
    let file = ns.cluster().record(&format!("{}-before.log", ns.record(host.name())));
    wait_for(PATIENCE, &format!("{STEADY} connections from {} to {target} without a failure", host.name()), || async {
        let report = attempts(Probe::start(host, target, &file, ONE_SYN)?, STEADY).await?;
        ensure!(report.failed() == 0, "{report}");
        Ok(Some(()))
    })
    .await
}

/// Starts the client on the LAN as soon as kube-proxy forwards connections to `target`.
pub async fn probe(ns: &TestNamespace<'_>, name: &str, target: impl Into<SocketAddr>) -> Result<Probe> {
    let target = target.into();
    wait_until_forwarded(ns, &ns.cluster().site.netns(CONTROL_PLANE), target).await?;
    ns.cluster().probe_at(&ns.record(name), target)
}

async fn answers_at(ns: &TestNamespace<'_>, target: SocketAddr, pods: usize) -> Result<BTreeMap<String, usize>> {
    wait_for(PATIENCE, &format!("answers of {target} from exactly {pods} pods"), || async {
        let ready: BTreeSet<String> = ready_pods(ns).await?.into_keys().collect();
        ensure!(ready.len() == pods, "ready are {ready:?}");
        let report = attempts(probe(ns, "answers", target).await?, ANSWERS).await?;
        let by_pod = report.by_pod();
        ensure!(report.failed() == 0 && by_pod.keys().eq(&ready), "{report}; ready are {ready:?}");
        Ok(Some(by_pod))
    })
    .await
}

/// Waits until a client has made this number of attempts, and stops it.
pub async fn attempts(probe: Probe, count: usize) -> Result<Report> {
    wait_for(PATIENCE, "the client's attempts", || async {
        Ok((probe.so_far().attempts.len() >= count).then_some(()))
    })
    .await?;
    stop(probe).await
}

/// Stops a client and waits for its last attempts.
pub async fn stop(probe: Probe) -> Result<Report> {
    Ok(tokio::task::spawn_blocking(move || probe.stop()).await??)
}
