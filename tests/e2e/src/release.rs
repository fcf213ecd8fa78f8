//! ironlb as Helm installs it: pods, leader and metrics.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, Result, bail, ensure};
use ironlb_lab::node::{Container, Process};
use ironlb_lab::{Node, wait_for};
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{Api, ListParams};
use serde_json::{Value, json};

use crate::cluster::{PATIENCE, TestCluster};
use crate::owner;

/// The namespace in the README.
pub const NAMESPACE: &str = "ironlb-system";
pub const RELEASE: &str = "ironlb";
/// The Lease of the leading controller.
pub const LEADER: &str = "ironlb-controller";
/// The port of the metrics.
pub const METRICS: u16 = 7487;

/// The path of a file or directory in the repository.
#[must_use]
pub fn checkout(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(path)
}

/// The chart value for the image of `scripts/images.sh`.
pub const IMAGE: &str = "image.repository=localhost/ironlb/ironlb";

/// Runs `helm ACTION ironlb charts/ironlb` as in the README, and waits for its end.
pub async fn helm(cluster: &TestCluster, action: &str, more: &[&str]) -> Result<String> {
    helm_with_chart(cluster, action, &checkout("charts/ironlb"), more).await
}

/// Like [`helm`], with the chart in this directory.
pub async fn helm_with_chart(cluster: &TestCluster, action: &str, chart: &Path, more: &[&str]) -> Result<String> {
    let chart = chart.canonicalize().with_context(|| chart.display().to_string())?;
    let chart = chart.to_str().context("a path that is not text")?;
    let mut options = vec!["--namespace", NAMESPACE, "--create-namespace", "--set", IMAGE, "--wait", "--timeout=10m"];
    if cluster.site.minor_version()? < 30 {
        options.extend(["--set", "allowMissingAdmissionPolicies=true"]);
    }
    cluster.site.helm(&[&[action, RELEASE, chart], options.as_slice(), more].concat()).await
}

/// Installs ironlb with the values of the site, and waits until it is ready.
pub async fn install(cluster: &TestCluster) -> Result<()> {
    let values: Vec<&str> = cluster.values.iter().flat_map(|value| ["--set", *value]).collect();
    helm(cluster, "install", &values).await?;
    wait_until_ready(cluster).await
}

/// Runs `helm uninstall`, and waits until every pod of the controller and the speaker is gone.
pub async fn uninstall(cluster: &TestCluster) -> Result<()> {
    cluster.site.helm(&["uninstall", RELEASE, "--namespace", NAMESPACE, "--wait", "--timeout=10m"]).await?;
    wait_for(PATIENCE, "every pod of ironlb to be gone", || async {
        Ok((pods(cluster, "speaker").await?.is_empty() && pods(cluster, "controller").await?.is_empty()).then_some(()))
    })
    .await
}

/// Waits until every node has a ready speaker that hears all others, and a controller leads. Without an Eip for Layer
/// 2, no speaker hears another.
pub async fn wait_until_ready(cluster: &TestCluster) -> Result<()> {
    let nodes = cluster.site.nodes().len();
    wait_for(PATIENCE, "a ready speaker with all members on every node", || async {
        let pods = pods(cluster, "speaker").await?;
        let unready: Vec<&String> = pods.iter().filter(|(_, pod)| !is_ready(pod)).map(|(name, _)| name).collect();
        ensure!(pods.len() == nodes && unready.is_empty(), "of {} pods {unready:?} are not ready", pods.len());
        let speakers = owner::speakers(cluster).await?;
        let members = |status: &ironlb_api::SpeakerStatus| status.members_count.unwrap_or(0);
        let wanted = if speakers.values().all(|status| members(status) == 1) { 1 } else { i64::try_from(nodes)? };
        let whole = |status: &ironlb_api::SpeakerStatus| status.ready == Some(true) && members(status) == wanted;
        let broken: Vec<&String> = speakers.iter().filter(|(_, status)| !whole(status)).map(|(node, _)| node).collect();
        ensure!(
            speakers.len() == nodes && broken.is_empty(),
            "of {} Speakers {broken:?} are not ready or lack members",
            speakers.len()
        );
        Ok(Some(()))
    })
    .await?;
    wait_for(PATIENCE, "ready controllers with a leader", || async {
        let pods = pods(cluster, "controller").await?;
        Ok((!pods.is_empty() && pods.values().all(is_ready) && leader(cluster).await?.is_some()).then_some(()))
    })
    .await
}

/// Waits until ironlb is ready after an outage of the API server, and each speaker has listed its objects again.
///
/// A speaker stays ready during the outage, and tries the API server again only after a delay of up to 5 s. Until then
/// it misses changes, so it would claim the vip of a deleted Service.
pub async fn wait_until_up_to_date(cluster: &TestCluster) -> Result<()> {
    wait_until_ready(cluster).await?;
    for node in cluster.site.nodes() {
        wait_for(PATIENCE, &format!("the speaker of {} to have up-to-date objects", node.name()), || async {
            let (metrics, name) = (speaker_metrics(node).await?, "ironlb_objects_age_seconds");
            // The sum of a missing metric is also 0.
            ensure!(metrics.text().lines().any(|line| line.starts_with(name)), "the metric {name} is missing");
            let age = metrics.sum(name, &[]);
            ensure!(age == 0.0, "they are {age} s old");
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

/// Waits until the speaker of this node hears all others. Works without the API server.
pub async fn wait_until_all_are_heard(cluster: &TestCluster, node: &Node) -> Result<()> {
    let all = f64::from(u32::try_from(cluster.site.nodes().len())?);
    wait_for(PATIENCE, &format!("the speaker of {} to hear all others", node.name()), || async {
        Ok((speaker_metrics(node).await?.sum("ironlb_speaker_membership_members", &[]) >= all).then_some(()))
    })
    .await
}

/// The pods of a component of ironlb, by name.
pub async fn pods(cluster: &TestCluster, component: &str) -> Result<BTreeMap<String, Pod>> {
    let api: Api<Pod> = Api::namespaced(cluster.site.client(), NAMESPACE);
    let of_component = format!("app.kubernetes.io/name=ironlb,app.kubernetes.io/component={component}");
    let list = api.list(&ListParams::default().labels(&of_component)).await?;
    Ok(list.into_iter().filter_map(|pod| Some((pod.metadata.name.clone()?, pod))).collect())
}

/// True if a pod is ready and not being deleted.
#[must_use]
pub fn is_ready(pod: &Pod) -> bool {
    let conditions = pod.status.iter().filter_map(|status| status.conditions.as_ref()).flatten();
    pod.metadata.deletion_timestamp.is_none()
        && conditions.into_iter().any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// The pod of the leading controller.
pub async fn leader(cluster: &TestCluster) -> Result<Option<String>> {
    let api: Api<Lease> = Api::namespaced(cluster.site.client(), NAMESPACE);
    let holder = api.get_opt(LEADER).await?.and_then(|lease| lease.spec?.holder_identity);
    let pods = pods(cluster, "controller").await?;
    // The identity begins with the pod's name.
    Ok(holder.and_then(|holder| pods.into_keys().find(|pod| holder.starts_with(pod.as_str()))))
}

/// The container of an ironlb pod, and its node. Fails if it does not run.
pub async fn container<'a>(cluster: &'a TestCluster, pod: &str) -> Result<(&'a Node, Container)> {
    for node in cluster.site.nodes().iter().filter(|node| node.has_power()) {
        let found = node
            .containers()
            .await?
            .into_iter()
            .find(|container| container.namespace == NAMESPACE && container.pod == pod && container.name.is_some());
        if let Some(container) = found {
            return Ok((node, container));
        }
    }
    bail!("no node runs a container of {pod}")
}

/// The speaker's container on a node. Fails if it does not run.
pub async fn speaker_on(node: &Node) -> Result<Container> {
    let all = node.containers().await?;
    let mut found = all.into_iter().filter(|c| c.namespace == NAMESPACE && c.name.as_deref() == Some("speaker"));
    let container = found.next().with_context(|| format!("no speaker runs on {}", node.name()))?;
    ensure!(found.next().is_none(), "two speakers run on {}", node.name());
    Ok(container)
}

/// Kills the speaker of a node, and waits until the kubelet has started it again. Returns the time of the kill.
pub async fn kill_speaker(node: &Node) -> Result<SystemTime> {
    let killed = speaker_on(node).await?;
    let at = SystemTime::now();
    node.kill(killed.lab_pid)?;
    wait_for(PATIENCE, &format!("the kubelet of {} to start the speaker again", node.name()), || async {
        Ok((speaker_on(node).await?.lab_pid != killed.lab_pid).then_some(at))
    })
    .await
}

/// Stops the kubelet of a node, and reports on the Node that it shuts down. The lab has no systemd that announces a
/// shutdown to the kubelet.
pub async fn report_shutdown(cluster: &TestCluster, node: &Node) -> Result<()> {
    node.kubelet().stop().await?;
    let ready = json!({
        "type": "Ready", "status": "False", "reason": "KubeletNotReady", "message": "node is shutting down",
    });
    let patch = json!({"status": {"conditions": [ready]}}).to_string();
    cluster.site.kubectl(&["patch", "node", node.name(), "--subresource=status", "--patch", &patch]).await.map(drop)
}

/// Upgrades ironlb with values that change the speakers' pods, and waits until each pod is a new one.
pub async fn upgrade(cluster: &TestCluster, values: &[&str]) -> Result<()> {
    let before = pods(cluster, "speaker").await?;
    helm(cluster, "upgrade", values).await?;
    wait_for(PATIENCE, "every speaker to be a new one", || async {
        let now = pods(cluster, "speaker").await?;
        Ok((now.len() == before.len() && now.keys().all(|pod| !before.contains_key(pod))).then_some(()))
    })
    .await
}

/// Merges a patch into the pod template of the speakers. A change begins an upgrade, and its removal is the rollback.
pub async fn patch_speakers(cluster: &TestCluster, template: Value) -> Result<()> {
    let patch = json!({"spec": {"template": template}}).to_string();
    let arguments = ["--namespace", NAMESPACE, "patch", "daemonset/ironlb-speaker", "--type=merge", "--patch", &patch];
    cluster.site.kubectl(&arguments).await.map(drop)
}

/// Begins an upgrade that stops at the first node, or rolls it back. The new speaker takes over, but its pod never
/// becomes Ready.
pub async fn set_stuck_upgrade(cluster: &TestCluster, is_on: bool) -> Result<()> {
    let gates = is_on.then(|| json!([{"conditionType": "e2e.ironlb.io/never"}]));
    patch_speakers(cluster, json!({"spec": {"readinessGates": gates}})).await
}

/// True if the process runs the executable `ironlb`.
#[must_use]
pub fn is_ironlb(process: &Process) -> bool {
    let program = process.command.split_whitespace().next().unwrap_or_default();
    program.rsplit('/').next() == Some("ironlb")
}

/// The metrics of a pod.
pub async fn metrics(cluster: &TestCluster, pod: &str) -> Result<Metrics> {
    let path = format!("/api/v1/namespaces/{NAMESPACE}/pods/{pod}:{METRICS}/proxy/metrics");
    let request = http::Request::get(path).body(Vec::new())?;
    Ok(Metrics(cluster.site.client().request_text(request).await.with_context(|| format!("metrics of {pod}"))?))
}

/// The metrics of the speaker on a node. Works without the API server.
pub async fn speaker_metrics(node: &Node) -> Result<Metrics> {
    let page = format!("http://{}:{METRICS}/metrics", node.ipv4());
    Ok(Metrics(node.netns().exec(&["curl", "-sS", "--fail", &page]).await?))
}

/// A page of metrics in Prometheus' format.
#[derive(Debug, Clone)]
pub struct Metrics(String);

impl Metrics {
    /// The sum of a metric over all series whose labels contain every text of `labels`.
    #[must_use]
    pub fn sum(&self, metric: &str, labels: &[&str]) -> f64 {
        let lines = self.0.lines().filter(|line| !line.starts_with('#'));
        let values = lines.filter_map(|line| {
            let (series, value) = line.rsplit_once(' ')?;
            let (name, set) = series.split_once('{').unwrap_or((series, ""));
            (name == metric && labels.iter().all(|label| set.contains(label))).then(|| value.parse::<f64>().ok())?
        });
        values.sum()
    }

    #[must_use]
    pub fn text(&self) -> &str {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_metric_is_summed_over_matching_series() {
        let page =
            "# HELP a_total words\na_total{kind=\"x\",why=\"1\"} 2\na_total{kind=\"y\"} 3\na_total_more 9\nb 4.5\n";
        let metrics = Metrics(page.to_owned());
        let sums = [metrics.sum("a_total", &[]), metrics.sum("a_total", &["kind=\"x\""]), metrics.sum("b", &[])];
        assert_eq!(sums.map(|sum| format!("{sum}")), ["5", "2", "4.5"]);
    }
}
