//! A rollout of the speakers with default timers, while the Secret with the password is missing.

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_lab::{Neighbor, Router, RouterConfig, wait_for};
use serde_json::{Value, json};

use super::settings::{PASSWORDS, in_own_namespace, secret, wait_for_peer};
use crate::cluster::PATIENCE;
use crate::fabric::{self, CLUSTER_AS, Protection, ROUTERS_AS};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{owner, release};

pub const SCENARIO: Scenario = Scenario {
    name: "bgp-safe-rollout",
    shows: "the default hold time is 30 s, or 90 s with a router that rejects it; a deleted Secret is a warning, and a rollout waits for it without ending a session",
    first_address: 21,
    run: |ns| Box::pin(run(ns)),
};

const PASSWORD: &str = "rollout";
const WARNING: &str = "PasswordSecretUnusable";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let outcome = steps(ns).await;
    let deleted = delete_secret(ns).await;
    outcome.and(deleted)
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let frr = cluster.site.router(1);
    begin(ns).await?;
    wait_for_hold_times(ns).await?;
    let before = session_marks(ns, frr).await?;

    delete_secret(ns).await?;
    wait_for_peer(ns, frr, WARNING, "True", &format!("there is no Secret {PASSWORDS}")).await?;
    wait_for_peer(ns, frr, condition::READY, "True", "").await?;
    wait_for(PATIENCE, "the metric of the alert", || async {
        let metrics = release::speaker_metrics(cluster.site.node(1)).await?;
        Ok((metrics.sum("ironlb_speaker_bgp_password_unusable", &[&fabric::peer_name(ns, frr)]) > 0.0).then_some(()))
    })
    .await?;

    set_rollout(ns, true).await?;
    wait_for_waiting_speaker(ns).await?;
    ensure!(session_marks(ns, frr).await? == before, "the rollout has ended a session");

    in_own_namespace(ns, &secret(ns, PASSWORD)).await?;
    wait_for(PATIENCE, "the new speaker to take over", || async {
        Ok((session_marks(ns, frr).await? != before).then_some(()))
    })
    .await?;
    set_rollout(ns, false).await?;
    let rollout = ["--namespace", release::NAMESPACE, "rollout", "status", "daemonset/ironlb-speaker", "--timeout=10m"];
    cluster.site.kubectl(&rollout).await?;
    release::wait_until_ready(cluster).await?;
    wait_for_hold_times(ns).await.context("after the rollout")
}

/// FRR requires a password and a hold time of at least a minute. Both routers offer 180 s, like FRR's default.
async fn begin(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    in_own_namespace(ns, &secret(ns, PASSWORD)).await?;
    ns.apply(&fabric::object(ns, "BgpConf", "default", json!({"as": CLUSTER_AS}))).await?;
    for (router, is_strict) in site.routers().iter().zip([true, false]) {
        let mut config = RouterConfig::new(ROUTERS_AS);
        for node in site.nodes() {
            let password = is_strict.then(|| PASSWORD.to_owned());
            let plain = Neighbor::new(node.ipv4(), CLUSTER_AS);
            config = config.neighbor(Neighbor { hold_time: 180, passive: true, password, ..plain });
        }
        let mut peer = json!({"conf": {"peerAs": ROUTERS_AS, "neighborAddress": router.ipv4()}});
        if is_strict {
            config.extra = format!("router bgp {ROUTERS_AS}\n bgp minimum-holdtime 60\n");
            peer["passwordSecretRef"] = json!({"name": PASSWORDS});
        }
        router.start(config).await?;
        ns.apply(&fabric::object(ns, "BgpPeer", &fabric::peer_name(ns, router), peer)).await?;
    }
    fabric::established(ns, Protection::PLAIN).await
}

async fn wait_for_hold_times(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    wait_for(PATIENCE, "sessions with 90 s to FRR and with 30 s to BIRD", || async {
        for (node, status) in owner::speakers(cluster).await? {
            let sessions = status.bgp.and_then(|bgp| bgp.sessions).unwrap_or_default();
            let timers = Vec::from_iter(sessions.iter().map(|one| one.hold_seconds.zip(one.keepalive_seconds)));
            ensure!(timers == [Some((90, 30)), Some((30, 10))], "{node}: {sessions:?}");
        }
        Ok(Some(()))
    })
    .await
}

/// The sessions have no route, because there is no Service.
async fn session_marks(ns: &TestNamespace<'_>, router: &Router) -> Result<Vec<String>> {
    let mut marks = Vec::new();
    for node in ns.cluster().site.nodes() {
        let session = fabric::session(router, node).await?;
        ensure!(session.is_established, "{} has no session", node.name());
        marks.push(fabric::session_mark(router, &session)?);
    }
    Ok(marks)
}

/// Begins a rollout of the speakers, or rolls it back.
async fn set_rollout(ns: &TestNamespace<'_>, is_on: bool) -> Result<()> {
    let value = if is_on { json!("true") } else { Value::Null };
    release::patch_speakers(ns.cluster(), json!({"metadata": {"annotations": {"e2e.ironlb.io/rollout": value}}})).await
}

async fn wait_for_waiting_speaker(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    wait_for(PATIENCE, "a new speaker to say that it waits for the password", || async {
        let pods = release::pods(cluster, "speaker").await?;
        let (name, _) = pods.iter().find(|(_, pod)| !release::is_ready(pod)).context("all speakers are ready")?;
        let log = cluster.site.kubectl(&["--namespace", release::NAMESPACE, "logs", name]).await?;
        Ok(log.contains("has no password for a BgpPeer").then_some(()))
    })
    .await
}

async fn delete_secret(ns: &TestNamespace<'_>) -> Result<()> {
    let command = ["--namespace", release::NAMESPACE, "delete", "secret", PASSWORDS, "--ignore-not-found"];
    ns.cluster().site.kubectl(&command).await.map(drop)
}
