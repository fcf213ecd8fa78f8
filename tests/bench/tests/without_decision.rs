//! Most changes in a cluster cause no decision of a speaker, and still take effect.
//!
//! The site is at rest between the steps, so no other decision can hide a missing effect.

use anyhow::{Context, Result, ensure};
use ironlb_bench::{Change, Incident, ManyNodes, Process};
use ironlb_lab::{Lifetime, Neighbor, PATIENCE, RouterConfig, Sandbox, sandbox, wait_for};
use libtest_mimic::{Arguments, Trial};
use serde_json::json;

const CHANGES: u8 = 20;

fn main() -> Result<()> {
    sandbox::run_role()?;
    let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
    let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
    let test = Trial::test("changes_take_effect_without_a_decision", move || {
        tokio::runtime::Runtime::new()?.block_on(run(&sandbox)).map_err(|error| format!("{error:#}").into())
    });
    libtest_mimic::run(&arguments, vec![test]).exit()
}

async fn run(sandbox: &Sandbox) -> Result<()> {
    let mut cluster = ManyNodes::prepare(sandbox, 3, vec!["bgp".to_owned()]).await?;
    cluster.measure(Incident::CommonStart).await?;
    cluster.add_changing_services(12).await?;

    for change in [Change::InternalPod, Change::InternalPort, Change::RolloutStep, Change::ReplacedPod] {
        // On a busy machine, a late answer of the API server can cause a few decisions.
        let decisions = count_decisions(&cluster, change).await?;
        ensure!(decisions < u64::from(CHANGES / 2), "{CHANGES} times {change:?} caused {decisions} decisions");
    }
    kept_snapshot_has_pod(&cluster, CHANGES).await?;
    edited_or_deleted_speaker_is_restored(&cluster).await?;
    changed_interface_is_reported(&cluster).await?;
    late_address_has_its_endpoints(&cluster).await?;
    ensure!(count_decisions(&cluster, Change::MovedAddress).await? > 0, "the metric counts no decision");
    pod_failover_gets_new_pods(&mut cluster).await?;
    new_password_is_used(&cluster).await
}

fn n1(cluster: &ManyNodes) -> Result<&Process> {
    cluster.site.speakers().next().context("the speaker of n1")
}

/// Each change waits until the speaker has got the last one, so that they are not decided together.
async fn count_decisions(cluster: &ManyNodes, change: Change) -> Result<u64> {
    let client = cluster.site.server.client().await?;
    let count = async |metric: &str, labels: &[&str]| anyhow::Ok(n1(cluster)?.metrics().await?.sum(metric, labels));
    let kind = if change == Change::InternalPort { "\"services\"" } else { "\"endpointslices\"" };
    let events = async || count("ironlb_api_watch_events_total", &[kind]).await;

    let decisions = count("ironlb_speaker_decisions_total", &[]).await?;
    for number in 1..=CHANGES {
        let before = events().await?;
        change.make(&client, number).await?;
        wait_for(PATIENCE, "the watch event", || async { Ok((events().await? > before).then_some(())) }).await?;
        tokio::time::sleep(std::time::Duration::from_millis(50)).await;
    }
    Ok(count("ironlb_speaker_decisions_total", &[]).await? - decisions)
}

async fn kept_snapshot_has_pod(cluster: &ManyNodes, number: u8) -> Result<()> {
    wait_for(PATIENCE, "the newest pod in the kept snapshot", || async {
        let file = std::fs::read(cluster.site.state_of(1).join("snapshot"))?;
        Ok(file.windows(4).any(|bytes| bytes == Change::pod_address(number)).then_some(()))
    })
    .await
}

async fn speaker_shows(cluster: &ManyNodes, field: &str, text: &str) -> Result<()> {
    wait_for(PATIENCE, &format!("{text} in {field} of the Speaker"), || async {
        let shown =
            cluster.site.server.kubectl(&["get", "speaker", "n1", &format!("-o=jsonpath={{.status.{field}}}")])?;
        Ok(shown.contains(text).then_some(()))
    })
    .await
}

async fn edited_or_deleted_speaker_is_restored(cluster: &ManyNodes) -> Result<()> {
    let patch = r#"--patch={"status": {"ready": false}}"#;
    cluster.site.server.kubectl(&["patch", "speaker", "n1", "--type=merge", patch])?;
    speaker_shows(cluster, "ready", "true").await?;
    cluster.site.server.kubectl(&["delete", "speaker", "n1"])?;
    speaker_shows(cluster, "ready", "true").await
}

async fn changed_interface_is_reported(cluster: &ManyNodes) -> Result<()> {
    cluster.site.host(1).exec(&["ip", "address", "add", "198.51.100.1/24", "dev", "eth0"]).await?;
    speaker_shows(cluster, "interfaces", "198.51.100.1/24").await
}

/// The last change of its slice was ignored. The pod has been on n1 since.
async fn late_address_has_its_endpoints(cluster: &ManyNodes) -> Result<()> {
    let patch = r#"--patch={"spec": {"type": "LoadBalancer", "loadBalancerIP": "172.22.9.9"}}"#;
    cluster.site.server.kubectl(&["patch", "service", "internal", "--type=merge", patch])?;
    speaker_shows(cluster, "bgp.advertised", "172.22.9.9").await
}

async fn pod_failover_gets_new_pods(cluster: &mut ManyNodes) -> Result<()> {
    let (host, client) = (cluster.site.host(1), cluster.site.server.client().await?);
    cluster.site.cut_power(3)?;
    for number in CHANGES + 1..=CHANGES + 3 {
        Change::ReplacedPod.make(&client, number).await?;
        let pod = format!("{} . 80", std::net::Ipv4Addr::from(Change::pod_address(number)));
        wait_for(PATIENCE, &format!("{pod} in the rules"), || async {
            Ok(host.exec(&["nft", "list", "ruleset"]).await?.contains(&pod).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// The router keeps the first password, so the session ends only if the speaker uses the second.
async fn new_password_is_used(cluster: &ManyNodes) -> Result<()> {
    let secret = |password: &str| {
        let metadata = json!({"name": "ironlb-bgp", "namespace": "ironlb-system"});
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"router": password}})
    };
    cluster.site.apply(&[secret("first")])?;
    let patch = r#"--patch={"spec": {"passwordSecretRef": {"name": "ironlb-bgp", "key": "router"}}}"#;
    cluster.site.server.kubectl(&["patch", "bgppeer", "router", "--type=merge", patch])?;

    let router = cluster.site.network.router(1);
    let neighbor = Neighbor { password: Some("first".to_owned()), ..Neighbor::new([192, 168, 0, 1], 65000) };
    router.start(RouterConfig::new(65001).neighbor(Neighbor { hold_time: 90, ..neighbor })).await?;
    router.established([192, 168, 0, 1]).await?;
    cluster.wait_until_quiet().await?;
    speaker_shows(cluster, "bgp.established", "1/1").await?;

    cluster.site.apply(&[secret("second")])?;
    speaker_shows(cluster, "bgp.established", "0/1").await
}
