//! Eips and BGP objects in the chart's values, from the installation to `helm uninstall`.

use std::path::Path;

use anyhow::{Context, Result, ensure};

use ironlb_lab::wait_for;

use crate::cluster::{PATIENCE, TestCluster};
use crate::namespace::TestNamespace;
use crate::page::Page;
use crate::release::{self, NAMESPACE, RELEASE, checkout};
use crate::runner::Scenario;
use crate::web;
use crate::{owner, row};

/// Near the end of its site, because it deletes the CRDs and installs ironlb again.
pub const SCENARIO: Scenario = Scenario {
    name: "chart-objects",
    shows: "one `helm install` with the values of docs/gitops.md gives a working load balancer; a misspelt field is named and changes nothing; an upgrade and a rollback change fields and delete no object; the hooks keep no permissions; an installation with a narrower serviceSelection keeps and announces the address, until the documented hand-over; `helm uninstall` leaves the objects",
    first_address: 93,
    run: |ns| Box::pin(run(ns)),
};

const OF_VALUES: [&str; 2] = ["eips,bgpconfs,bgppeers", "--selector=app.kubernetes.io/managed-by=ironlb-values"];
/// The objects of the page, each with its port.
const INSTALLED: &str = "pool= routed= default=-1 router=";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let site = &cluster.site;
    release::uninstall(cluster).await?;
    site.shell(&checkout(""), "kubectl delete -f crds").await?;

    let directory = ns.directory()?;
    write_values(cluster, &directory).await?;
    std::os::unix::fs::symlink(checkout("charts"), directory.join("charts"))?;
    let page = Page::read("docs/gitops.md")?;
    let command = page.shell_after("This command installs ironlb")?.trim();
    let helm = async |more: &str| site.shell(&directory, &format!("{command} {more}")).await;
    helm("").await?;
    ns.deploy_web(1).await?;
    ns.kubectl(&["create", "service", "loadbalancer", "web", "--tcp=80:8080"]).await?;
    let vip = ns.address_of("web").await?;
    web::answers_come_from_all(ns, vip, 1).await?;
    objects_are(cluster, INSTALLED).await?;

    let misspelt = helm("--set bgpConf.spec.listenPort=1790,eips.pool.spec.protocoll=layer2").await;
    let error = misspelt.err().context("Helm accepts a misspelt field")?.to_string();
    ensure!(error.contains("ironlb-objects"), "{error}");
    let log = site.shell(&directory, page.shell_after("If the hook fails")?).await?;
    ensure!(log.contains("Eip pool") && log.contains(".spec.protocoll"), "{log}");
    objects_are(cluster, INSTALLED).await?;

    let notes = helm("--set bgpConf.spec.listenPort=null,bgpPeers.router=null").await?;
    ensure!(notes.trim_end().ends_with("kubectl delete bgppeers.network.kubesphere.io/router"), "{notes}");
    objects_are(cluster, "pool= routed= default= router=").await?;
    site.helm(&["rollback", RELEASE, "1", "--namespace", NAMESPACE]).await?;
    objects_are(cluster, INSTALLED).await?;

    release::uninstall(cluster).await?;
    objects_are(cluster, INSTALLED).await?;
    // The site's `serviceSelection` does not select the Service.
    release::install(cluster).await?;
    row::check(ns, &[row::row("web").has(&vip.to_string(), "NoLongerSelected", &["serviceSelection"])]).await?;
    ns.event("web", "NoLongerSelected").await?;
    owner::of(cluster, vip).await?;
    web::answers_come_from_all(ns, vip, 1).await?;

    let hand_over = Page::read("docs/other-load-balancers.md")?.shell_after("Remove what ironlb wrote")?.to_owned();
    site.shell(&directory, &hand_over.replace("kubectl", &format!("kubectl --namespace {}", ns.name()))).await?;
    wait_for(PATIENCE, "no node to own the address", || async {
        let owned = site.kubectl(&["get", "speakers", "--output=jsonpath={..owned[*].vip}"]).await?;
        Ok(owned.split(' ').all(|owned| owned != vip.to_string()).then_some(()))
    })
    .await?;
    let left = ns.kubectl(&["get", "service", "web", "--output=jsonpath={.metadata.annotations} {.status}"]).await?;
    ensure!(!left.contains("ironlb.io/"), "ironlb wrote on the Service after the hand-over: {left}");
    ensure!(ns.addresses("web").await? == [vip.to_string()], "the hand-over removed the address");
    delete_objects(ns).await
}

/// Writes the `values.yaml` of docs/gitops.md into a directory.
pub(crate) async fn write_values(cluster: &TestCluster, directory: &Path) -> Result<()> {
    let page = Page::read("docs/gitops.md")?;
    cluster.site.shell(directory, page.shell_after("## Eips and BGP objects in the values")?).await.map(drop)
}

/// Deletes the objects of the values.
pub(crate) async fn delete_objects(ns: &TestNamespace<'_>) -> Result<()> {
    ns.kubectl(&[["delete"].as_slice(), &OF_VALUES].concat()).await.map(drop)
}

/// Checks the objects of the values, and that no hook still has its permissions.
async fn objects_are(cluster: &TestCluster, wanted: &str) -> Result<()> {
    let get = ["get", "--output=jsonpath={range .items[*]}{.metadata.name}={.spec.listenPort} {end}"];
    let found = cluster.site.kubectl(&[get.as_slice(), &OF_VALUES].concat()).await?;
    ensure!(found.trim() == wanted, "the objects are {found:?} instead of {wanted:?}");
    let of_hooks = "--selector=app.kubernetes.io/component in (crds,objects)";
    let permissions =
        cluster.site.kubectl(&["get", "clusterroles,clusterrolebindings", of_hooks, "--output=name"]).await?;
    ensure!(permissions.is_empty(), "the hooks keep permissions: {permissions}");
    Ok(())
}
