//! `helm uninstall` and a new installation.

use anyhow::{Result, ensure};
use ironlb_lab::wait_for;
use kube::ResourceExt;

use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{owner, release, web};

/// Near the end of its site, because it installs ironlb again.
pub const SCENARIO: Scenario = Scenario {
    name: "helm-uninstall",
    shows: "uninstalling keeps CRDs, Eips and addresses and blocks no deletion; a new installation keeps the addresses",
    first_address: 165,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let site = &cluster.site;
    ns.eip(3).await?;
    ns.deploy_web(1).await?;
    for name in ["goes", "stays"] {
        ns.service(name).await?;
    }
    let (goes, stays) = (ns.address_of("goes").await?, ns.address_of("stays").await?);
    owner::of(cluster, stays).await?;

    release::uninstall(cluster).await?;
    for node in site.nodes() {
        wait_for(PATIENCE, &format!("every process of ironlb on {} to end", node.name()), || async {
            let left: Vec<_> = node.processes()?.into_iter().filter(release::is_ironlb).collect();
            ensure!(left.is_empty(), "still running: {left:?}");
            Ok(Some(()))
        })
        .await?;
    }
    owner::no_answer(cluster, stays).await?;

    let crds = site.kubectl(&["get", "crds", "-o", "name"]).await?;
    for crd in [
        "eips.network.kubesphere.io",
        "bgpconfs.network.kubesphere.io",
        "bgppeers.network.kubesphere.io",
        "speakers.ironlb.io",
        "speakersummaries.ironlb.io",
    ] {
        ensure!(crds.contains(crd), "the CRD {crd} is missing: {crds}");
    }
    site.kubectl(&["get", "eip", ns.name()]).await?;
    for (name, vip) in [("goes", goes), ("stays", stays)] {
        let service = ns.get_service(name).await?;
        ensure!(service.finalizers().is_empty(), "{name} has finalizers {:?}", service.finalizers());
        ensure!(crate::namespace::addresses(&service) == [vip.to_string()], "{name} lost its address");
    }
    ns.kubectl(&["delete", "service", "goes"]).await?;
    let leftovers =
        site.kubectl(&["get", "clusterroles,clusterrolebindings,validatingadmissionpolicies", "-o", "name"]).await?;
    ensure!(!leftovers.contains("ironlb"), "cluster-wide objects are left: {leftovers}");

    release::install(cluster).await?;
    ensure!(ns.addresses("stays").await? == [stays.to_string()], "the address changed after the new installation");
    owner::of(cluster, stays).await?;
    web::answers_come_from_all(ns, stays, 1).await?;
    ns.eip_shows(ns.name(), &[(stays, "stays")]).await.map(drop)
}
