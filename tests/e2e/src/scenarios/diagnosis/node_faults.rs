//! Faults of a node that ironlb cannot fix, and must name.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use anyhow::Result;
use ironlb_lab::{Node, wait_for};
use serde_json::{Value, json};

use super::explain::{Plugin, contains};
use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{owner, release, web};

/// It needs kube-proxy in nftables mode. It runs alone, because any change of a pod restores kube-proxy's table.
pub const SCENARIO: Scenario = Scenario {
    name: "node-faults",
    shows: "An address leaves a node without kube-proxy's rules; speakers and doctor name that node, the dead node of the only pod, and a read-only state directory",
    first_address: 209,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    Plugin::unpack(ns).await?;
    let vip = ns.serve_web(1).await?;

    set_state_read_only(ns, true).await?;
    owner::wait_for_condition(cluster, "StateDirectoryUnusable", &["n1", "n2", "n3"]).await?;
    web::answers_come_from_all(ns, vip, 1).await?;
    set_state_read_only(ns, false).await?;
    owner::wait_for_condition(cluster, "StateDirectoryUnusable", &[]).await?;

    let node = owner::of(cluster, vip).await?;
    ns.move_web_to(node.name()).await?;
    web::none_is_terminating(ns).await?;
    lose_proxy_rules(ns, vip, node).await?;

    node.cut_power().await?;
    let pods = format!("all its pods are on node {} (", node.name());
    // `explain` comes first. Once the node's report has expired, it names the node only when that is NotReady, which
    // takes five minutes in the lab. `doctor` tries a connection, so it has no such gap.
    prints(ns, &format!("explain service {}/web", ns.name()), &[&pods]).await?;
    prints(ns, "doctor", &["ERROR PodsOnFailedNodes", &pods]).await?;
    node.power_on().await?;
    cluster.site.nodes_ready().await?;
    release::wait_until_ready(cluster).await
}

/// Changes the mount, and waits for the new speakers.
async fn set_state_read_only(ns: &TestNamespace<'_>, is_read_only: bool) -> Result<()> {
    let mount = json!({"mountPath": "/run/ironlb/state", "readOnly": is_read_only.then_some(true)});
    let patch = json!({"spec": {"template": {"spec": {"containers": [{"name": "speaker", "volumeMounts": [mount]}]}}}});
    let kubectl = format!("kubectl --namespace {}", release::NAMESPACE);
    let script = format!(
        "{kubectl} patch daemonset/ironlb-speaker --patch '{patch}' && {kubectl} rollout status daemonset/ironlb-speaker"
    );
    ns.cluster().site.shell(&ns.directory()?, &script).await?;
    release::wait_until_ready(ns.cluster()).await
}

async fn lose_proxy_rules(ns: &TestNamespace<'_>, vip: Ipv4Addr, node: &Node) -> Result<()> {
    let cluster = ns.cluster();
    // At first no other node may take the address, so the outage lasts however slow the checks are.
    select_nodes(ns, json!({"matchLabels": {"kubernetes.io/hostname": node.name()}})).await?;

    // The flush is repeated, because kube-proxy may still have a change to apply.
    wait_for(PATIENCE, "doctor to name the node", || async {
        node.netns().exec(&["nft", "add table ip kube-proxy; delete table ip kube-proxy"]).await?;
        contains(&output_of(ns, "doctor").await?, &["ERROR KubeProxyRulesMissing", node.name()]).map(Some)
    })
    .await?;
    let reason =
        r#"--for=jsonpath={.status.conditions[?(@.type=="ironlb.io/Announced")].reason}=KubeProxyRulesMissing"#;
    ns.kubectl(&["wait", "service/web", reason, &format!("--timeout={}s", PATIENCE.as_secs())]).await?;

    select_nodes(ns, Value::Null).await?;
    let next = owner::moved_from(cluster, vip, node).await?;
    web::answers_come_from_all(ns, vip, 1).await?;
    // The simulation watches for three minutes in each run, and this scenario only in `make soak`.
    let end = Instant::now() + Duration::from_secs(if cluster.scale.everything { 180 } else { 10 });
    while Instant::now() < end {
        owner::stays_with(cluster, vip, next).await?;
    }
    owner::wait_for_condition(cluster, "KubeProxyRulesMissing", &[node.name()]).await?;

    // A new Service makes kube-proxy load its rules.
    ns.kubectl(&["create", "service", "clusterip", "other", "--tcp=80"]).await?;
    owner::wait_for_condition(cluster, "KubeProxyRulesMissing", &[]).await?;
    owner::stays_with(cluster, vip, next).await
}

async fn select_nodes(ns: &TestNamespace<'_>, selector: Value) -> Result<()> {
    let patch = json!({"spec": {"nodeSelector": selector}}).to_string();
    ns.kubectl(&["patch", "eip", ns.name(), "--type=merge", "--patch", &patch]).await?;
    Ok(())
}

/// Runs a command of ironlb outside the cluster.
async fn output_of(ns: &TestNamespace<'_>, command: &str) -> Result<String> {
    ns.cluster().site.shell(&ns.directory()?, &format!("./ironlb {command} || true")).await
}

async fn prints(ns: &TestNamespace<'_>, command: &str, texts: &[&str]) -> Result<()> {
    wait_for(PATIENCE, &format!("{command} to print {texts:?}"), || async {
        contains(&output_of(ns, command).await?, texts).map(Some)
    })
    .await
}
