//! The file of `make manifests`: installation, upgrade and removal with kubectl alone.

use anyhow::{Context, Result, ensure};
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use crate::cluster::{PATIENCE, TestCluster};
use crate::namespace::TestNamespace;
use crate::release::{self, NAMESPACE, checkout};
use crate::runner::Scenario;
use crate::scenarios::diagnosis::explain::{Plugin, contains};
use crate::scenarios::install::cleanup;
use crate::{owner, web};

/// The last scenario of its site, because it removes ironlb.
pub const SCENARIO: Scenario = Scenario {
    name: "plain-manifest",
    shows: "the cleanup of docs/install.md leaves nothing of ironlb, and changes no Service of another class; `kubectl apply -f` installs ironlb in a cluster without its CRDs and namespace; a second apply with another image tag replaces every pod, moves no address and fails no connection; no apply makes a CRD older; `kubectl delete -f` keeps Eips and Secrets; the first log line has version and commit",
    first_address: 171,
    run: |ns| Box::pin(run(ns)),
};

const VERSION: &str = env!("CARGO_PKG_VERSION");
const COMPONENTS: [&str; 2] = ["controller", "speaker"];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let site = &cluster.site;
    Plugin::unpack(ns).await?;
    cleanup::remove_everything(ns).await?;
    contains(&site.shell(&ns.directory()?, "./ironlb doctor || true").await?, &["ERROR CrdMissing"])?;

    let image = format!("localhost/ironlb/ironlb:{VERSION}");
    site.apply(&manifest(cluster, &image, "").await?).await?;
    release::wait_until_ready(cluster).await?;
    ns.eip(1).await?;
    ns.deploy_web(1).await?;
    ns.kubectl(&["create", "service", "loadbalancer", "web", "--tcp=80:8080"]).await?;
    let vip = ns.address_of("web").await?;
    release::wait_until_ready(cluster).await?;
    let node = owner::of(cluster, vip).await?;

    // A tag of digits must stay a string.
    let next = "localhost/ironlb/ironlb:2";
    for node in site.nodes() {
        node.exec(&["ctr", "-n", "k8s.io", "image", "tag", "--force", &image, next]).await?;
    }
    let second = manifest(cluster, next, "logLevel=debug").await?;
    let probe = web::probe(ns, "client", (vip, 80)).await?;
    site.apply(&second).await?;
    wait_for(PATIENCE, "every pod to have the new image", || async {
        let image_of = |pod: Pod| pod.spec?.containers.pop()?.image;
        Ok(pods(cluster).await?.into_iter().all(|pod| image_of(pod).as_deref() == Some(next)).then_some(()))
    })
    .await?;
    release::wait_until_ready(cluster).await?;
    let report = web::stop(probe).await?;
    ensure!(report.failed() == 0, "connections failed: {report}");
    owner::stays_with(cluster, vip, node).await?;

    // Helm 4 adopts objects in this way. It fails if the chart omits a default inside an atomic field.
    let workloads = "--selector=app.kubernetes.io/component in (controller,speaker)";
    let adopt = ["apply", "--server-side", "--field-manager=helm", "--dry-run=server", "-f", "-"];
    site.kubectl_with(&[&adopt[..], &[workloads]].concat(), &second).await?;

    let older = ["annotate", "--overwrite", "crd/eips.network.kubesphere.io", "ironlb.io/crd-version=0"];
    let refusal = site.kubectl(&older).await.err().context("a CRD became older")?.to_string();
    ensure!(refusal.contains("the cluster has a newer version"), "{refusal}");

    version_is_shown(cluster).await?;

    let deleted = site.kubectl_with(&["delete", "-f", "-"], &second).await;
    let refusal = deleted.err().context("`kubectl delete -f` deleted the CRDs")?.to_string();
    ensure!(refusal.matches("ironlb keeps its CRDs and its namespace").count() == 6, "{refusal}");
    wait_for(PATIENCE, "every pod of ironlb to be gone", || async {
        Ok(pods(cluster).await?.is_empty().then_some(()))
    })
    .await?;
    let kinds = "clusterroles,clusterrolebindings,validatingadmissionpolicies,validatingadmissionpolicybindings";
    let left = site.kubectl(&["get", kinds, "-o", "name"]).await?;
    ensure!(!left.contains("ironlb"), "cluster-wide objects are left: {left}");
    site.kubectl(&["get", "eip", ns.name()]).await?;
    site.kubectl(&["--namespace", NAMESPACE, "get", "secret", "ironlb-hello-key"]).await?;
    ensure!(ns.addresses("web").await? == [vip.to_string()], "the Service lost its address");
    Ok(())
}

/// Runs `make manifests`, and returns the file.
async fn manifest(cluster: &TestCluster, image: &str, values: &str) -> Result<String> {
    let directory = cluster.record("manifests");
    let directory = directory.display();
    let script =
        format!("make manifests IMAGE={image} SET={values} DIST='{directory}' >&2; cat '{directory}/ironlb.yaml'");
    cluster.site.shell(&checkout(""), &script).await
}

async fn pods(cluster: &TestCluster) -> Result<Vec<Pod>> {
    let mut pods = Vec::new();
    for component in COMPONENTS {
        pods.extend(release::pods(cluster, component).await?.into_values());
    }
    Ok(pods)
}

/// Checks that `ironlb --version` and the first log line of both services have the version and the same commit.
async fn version_is_shown(cluster: &TestCluster) -> Result<()> {
    for component in COMPONENTS {
        let pod = release::pods(cluster, component).await?.into_keys().next().context("no pod")?;
        let log = cluster.site.kubectl(&["--namespace", NAMESPACE, "logs", &pod]).await?;
        let first: Value = serde_json::from_str(log.lines().next().context("an empty log")?)?;
        let commit = first["commit"].as_str().unwrap_or_default();
        ensure!(first["version"] == VERSION, "the first line of {pod} is {first}");
        // Sources without .git have no commit.
        let is_hash = commit.len() == 12 && commit.chars().all(|digit| digit.is_ascii_hexdigit());
        ensure!(is_hash || !checkout(".git").exists(), "the first line of {pod} is {first}");
        let shown =
            cluster.site.kubectl(&["--namespace", NAMESPACE, "exec", &pod, "--", "ironlb", "--version"]).await?;
        ensure!(shown.trim() == format!("ironlb {VERSION} (commit {commit})"), "{shown} and {first}");
    }
    Ok(())
}
