//! The key that authenticates hellos is replaced, and a speaker cannot read it.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use ironlb_lab::wait_for;
use serde_json::json;

use crate::cluster::{PATIENCE, TestCluster};
use crate::namespace::TestNamespace;
use crate::release::{self, NAMESPACE};
use crate::runner::Scenario;
use crate::{handover, owner};

/// The simulation has the variations.
pub const SCENARIO: Scenario = Scenario {
    name: "hello-key",
    shows: "the key is replaced while the owner has no API server, and no vip moves; a speaker without a key says so and takes no vip",
    first_address: 200,
    run: |ns| Box::pin(run(ns)),
};

const SECRET: &str = "ironlb-hello-key";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let site = &cluster.site;
    let vip = ns.serve_web(1).await?;
    let holder = owner::of(cluster, vip).await?;
    let first = common_key(cluster).await?;
    let mut capture = cluster.capture(&ns.record("lan"))?;

    site.partition(&[holder.name()], &["cp"])?;
    // The command in `docs/security.md`.
    site.kubectl(&["--namespace", NAMESPACE, "delete", "secret", SECRET]).await?;
    wait_for(PATIENCE, "a new key on all nodes but the owner", || async {
        let keys = keys(cluster).await?;
        ensure!(keys.iter().all(|(node, key)| (*key == first) == (node == holder.name())), "they have {keys:?}");
        Ok(Some(()))
    })
    .await?;
    owner::stays_with(cluster, vip, holder).await?;
    for node in site.nodes() {
        release::wait_until_all_are_heard(cluster, node).await?;
    }
    site.heal()?;
    ensure!(common_key(cluster).await? != first, "the old key is back");

    let other = site.nodes().iter().find(|node| node.name() != holder.name()).context("a second node")?;
    let_speakers_read(cluster, "none").await?;
    other.exec(&["rm", "/run/ironlb/keys"]).await?;
    release::kill_speaker(other).await?;
    owner::wait_for_condition(cluster, "MissingHelloKey", &[other.name()]).await?;
    owner::stays_with(cluster, vip, holder).await?;
    let_speakers_read(cluster, SECRET).await?;
    owner::wait_for_condition(cluster, "MissingHelloKey", &[]).await?;
    release::wait_until_ready(cluster).await?;
    owner::stays_with(cluster, vip, holder).await?;
    handover::check_owners(&capture.look(Clone::clone)?, vip, &[owner::mac_of(holder)?])
}

/// The ID of the key in each Speaker object.
async fn keys(cluster: &TestCluster) -> Result<BTreeMap<String, String>> {
    let speakers = owner::speakers(cluster).await?.into_iter();
    speakers.map(|(node, status)| Ok((node.clone(), status.key_id.context(node)?))).collect()
}

/// Waits until all speakers have one key, and returns its ID.
async fn common_key(cluster: &TestCluster) -> Result<String> {
    wait_for(PATIENCE, "the same key on all nodes", || async {
        let keys = keys(cluster).await?;
        Ok(keys.values().next().filter(|first| keys.values().all(|key| key == *first)).cloned())
    })
    .await
}

/// Changes the name in the speakers' permission to read the key. The rule is the third one of their Role.
async fn let_speakers_read(cluster: &TestCluster, secret: &str) -> Result<()> {
    let patch = json!([{"op": "replace", "path": "/rules/2/resourceNames/0", "value": secret}]).to_string();
    let command = ["--namespace", NAMESPACE, "patch", "role", "ironlb-speaker", "--type=json", "--patch", &patch];
    cluster.site.kubectl(&command).await.map(drop)
}
