//! Pods come and go all day, and must cost the speakers of a healthy cluster almost nothing.

use std::time::Duration;

use anyhow::{Result, ensure};
use ironlb_lab::wait_for;
use serde_json::json;

use super::pod_on_every_node;
use crate::cluster::PATIENCE;
use crate::fabric::{self, Protection};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::bgp::routes::pool;
use crate::{manifests, release};

/// With BGP alone, so that pod failover sends pings.
pub const SCENARIO: Scenario = Scenario {
    name: "ordinary-pods",
    shows: "the rollout of a Deployment behind a Cluster Service, and the pod of a Job, cause no decision and no plan of the rules",
    first_address: 182,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    fabric::start(ns, Protection::PLAIN).await?;
    pool(ns, "pool", "172.22.182.1", json!({})).await?;
    // The pods on n1 and n2 keep SYN retry on. That on n3 leaves the Service, and only keeps the pod bridge up.
    pod_on_every_node(ns).await?;
    ns.kubectl(&["label", "pod", "web-n3", "app-"]).await?;
    ns.deploy_web(1).await?;
    ns.apply(&manifests::service("web", &ns.prefixed("pool"), "")).await?;
    fabric::wait_for_next_hops(ns, ns.address_of("web").await?, &["n1", "n2", "n3"]).await?;

    // Timers and late answers on a busy machine cause decisions too. They can only delay a round without any.
    wait_for(PATIENCE, "a round of pods without any work of the speakers", || async {
        let before = counts(ns).await?;
        ensure!(before.iter().all(|count| *count > 0.0), "a metric does not count: {before:?}");
        for node in ["n3", "n1"] {
            let patch = json!({"spec": {"template": {"spec": {"nodeName": node}}}}).to_string();
            ns.kubectl(&["patch", "deployment", "web", "--patch", &patch]).await?;
            ns.wait_for_rollout().await?;
        }
        run_job(ns).await?;
        let after = counts(ns).await?;
        ns.print(&format!("decisions and plans of each node: {before:?}, then {after:?}"));
        Ok((after == before).then_some(()))
    })
    .await
}

async fn run_job(ns: &TestNamespace<'_>) -> Result<()> {
    let container = json!({"name": "job", "image": manifests::BACKEND_IMAGE, "args": ["--help"]});
    let spec = json!({"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}});
    ns.apply(&json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "job"}, "spec": spec}).to_string())
        .await?;
    ns.kubectl(&["wait", "--for=condition=Complete", "job/job", "--timeout=5m"]).await?;
    ns.kubectl(&["delete", "job", "job"]).await.map(drop)
}

async fn counts(ns: &TestNamespace<'_>) -> Result<Vec<f64>> {
    // A decision follows its cause after some milliseconds.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let mut counts = Vec::new();
    for node in ns.cluster().site.nodes() {
        let metrics = release::speaker_metrics(node).await?;
        counts.extend(
            ["ironlb_speaker_decisions_total", "ironlb_speaker_rule_plans_total"].map(|name| metrics.sum(name, &[])),
        );
    }
    Ok(counts)
}
