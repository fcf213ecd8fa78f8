//! The chart as Argo CD installs it: rendered without a cluster, and applied by kubectl.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use super::chart_objects;
use crate::cluster::TestCluster;
use crate::namespace::TestNamespace;
use crate::release::{self, NAMESPACE, RELEASE, checkout};
use crate::runner::Scenario;
use crate::web;

/// Near the end of its site, because it installs ironlb again.
pub const SCENARIO: Scenario = Scenario {
    name: "gitops",
    shows: "the rendered chart, applied in Argo CD's order, gives a working load balancer and has no drift; a second sync changes no object and no pod; a changed Eip in the values is a difference that starts a sync",
    first_address: 92,
    run: |ns| Box::pin(run(ns)),
};

/// The optional parts that need no other CRDs.
const VALUES: &str =
    "networkPolicy.enabled=true,externalIPsPolicy.enabled=true,commonLabels.team=a,commonAnnotations.team=a";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let directory = ns.directory()?;
    chart_objects::write_values(cluster, &directory).await?;
    release::uninstall(cluster).await?;

    let chart = render(cluster, &directory, VALUES).await?;
    chart.sync(cluster).await?;
    ns.deploy_web(1).await?;
    ns.kubectl(&["create", "service", "loadbalancer", "web", "--tcp=80:8080"]).await?;
    web::answers_come_from_all(ns, ns.address_of("web").await?, 1).await?;
    release::wait_until_ready(cluster).await?;

    let before = state(cluster).await?;
    let again = render(cluster, &directory, VALUES).await?;
    ensure!(again == chart, "the same values render another chart");
    again.sync(cluster).await?;
    let after = state(cluster).await?;
    ensure!(after == before, "the second sync changed\n{before}\nto\n{after}");

    let changed = render(cluster, &directory, &format!("{VALUES},eips.pool.spec.priority=1")).await?;
    ensure!(changed.objects != chart.objects, "only hooks show a changed Eip, and Argo CD does not compare hooks");
    let drift = chart.drift(cluster).await?;

    kubectl(cluster, &["delete"], &chart.objects).await?;
    chart_objects::delete_objects(ns).await?;
    release::install(cluster).await?;
    ensure!(drift.is_empty(), "the cluster differs from the chart:\n{}", drift.join("\n"));
    Ok(())
}

/// The result of `helm template`.
#[derive(Debug, Default, PartialEq)]
struct Rendered {
    /// The hooks by weight. Argo CD runs them in the phase PreSync, and takes the weight as the wave.
    waves: BTreeMap<i32, Vec<Value>>,
    objects: Vec<Value>,
}

async fn render(cluster: &TestCluster, directory: &Path, values: &str) -> Result<Rendered> {
    let chart = checkout("charts/ironlb");
    let script = format!(
        "helm template {RELEASE} '{}' --namespace {NAMESPACE} --values values.yaml --set {values} > chart.yaml
         kubectl create --dry-run=client --validate=false --output=json -f chart.yaml",
        chart.display()
    );
    let mut rendered = Rendered::default();
    for object in serde_json::Deserializer::from_str(&cluster.site.shell(directory, &script).await?).into_iter() {
        let object: Value = object?;
        match object["metadata"]["annotations"]["helm.sh/hook-weight"].as_str() {
            Some(weight) => rendered.waves.entry(weight.parse()?).or_default().push(object),
            None => rendered.objects.push(object),
        }
    }
    Ok(rendered)
}

impl Rendered {
    /// Runs the hooks wave by wave, applies the other objects, and deletes the hooks.
    async fn sync(&self, cluster: &TestCluster) -> Result<()> {
        for wave in self.waves.values() {
            kubectl(cluster, &["delete", "--ignore-not-found"], wave).await?;
            kubectl(cluster, &["create"], wave).await?;
            for job in wave.iter().filter(|object| object["kind"] == "Job") {
                kubectl(cluster, &["wait", "--for=condition=Complete", "--timeout=3m"], std::slice::from_ref(job))
                    .await?;
            }
        }
        kubectl(cluster, &["apply"], &self.objects).await?;
        let hooks: Vec<Value> = self.waves.values().flatten().cloned().collect();
        kubectl(cluster, &["delete", "--cascade=foreground"], &hooks).await.map(drop)
    }

    /// The fields of the chart that have another value in the cluster.
    async fn drift(&self, cluster: &TestCluster) -> Result<Vec<String>> {
        let live: Value = serde_json::from_str(&kubectl(cluster, &["get", "--output=json"], &self.objects).await?)?;
        let live = live["items"].as_array().filter(|live| live.len() == self.objects.len()).context("no list")?;
        let mut found = Vec::new();
        for (wanted, live) in self.objects.iter().zip(live) {
            compare(&format!("{} {} ", wanted["kind"], wanted["metadata"]["name"]), wanted, live, &mut found);
        }
        Ok(found)
    }
}

/// The API server may add defaults, but not to `matchConstraints` of an admission policy. An apply replaces this field
/// as a whole, so Argo CD reports each default in it as a difference.
fn compare(path: &str, wanted: &Value, live: &Value, found: &mut Vec<String>) {
    match (wanted, live) {
        (Value::Object(fields), Value::Object(_)) if !path.ends_with(".matchConstraints") => {
            for (name, field) in fields {
                compare(&format!("{path}.{name}"), field, &live[name], found);
            }
        }
        (Value::Array(items), Value::Array(others)) if items.len() == others.len() => {
            for (item, other) in items.iter().zip(others) {
                compare(path, item, other, found);
            }
        }
        _ => found.extend((wanted != live).then(|| format!("{path}: {live} instead of {wanted}"))),
    }
}

async fn kubectl(cluster: &TestCluster, arguments: &[&str], objects: &[Value]) -> Result<String> {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": objects});
    cluster.site.kubectl_with(&[arguments, &["-f", "-"]].concat(), &list.to_string()).await
}

/// What a sync without a change must keep: the objects with their generations, and the record of the take-over.
async fn state(cluster: &TestCluster) -> Result<String> {
    let kinds = "eips,bgpconfs,bgppeers,crds,deployments,daemonsets,pods,networkpolicies,validatingadmissionpolicies,configmaps";
    let columns = "--output=custom-columns=:.metadata.name,:.metadata.uid,:.metadata.generation";
    let objects = cluster.site.kubectl(&["--namespace", NAMESPACE, "get", kinds, columns]).await?;
    let record = ["--namespace", NAMESPACE, "get", "configmap/ironlb-take-over", "--output=jsonpath={.data}"];
    let record = cluster.site.kubectl(&record).await?;
    ensure!(!record.is_empty(), "the take-over has no record");
    Ok(objects + &record)
}
