//! The pilot of docs/other-load-balancers.md. No pod of MetalLB runs: the scenario writes a status as MetalLB does.

use anyhow::{Result, ensure};
use ironlb_lab::wait_for;
use serde_json::json;

use super::from_metallb::write_status;
use super::with_metallb::metallb;
use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::page::Page;
use crate::release::{self, NAMESPACE, checkout};
use crate::row::{self, row};
use crate::runner::Scenario;
use crate::{owner, web};

/// It deletes the CRDs, and installs ironlb again.
pub const SCENARIO: Scenario = Scenario {
    name: "pilot",
    shows: "the pilot's values serve a Service with ironlb's class from the chosen node, without optional privileges, and write no other Service; the privileges can be added, and the pilot leaves no objects behind",
    first_address: 86,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let (cluster, site) = (ns.cluster(), &ns.cluster().site);
    release::uninstall(cluster).await?;
    site.shell(&checkout(""), "kubectl delete -f crds").await?;
    site.apply(&metallb("kube-system", &[]).to_string()).await?;
    let others =
        [row("announced"), row("waiting"), row("other-class").with("loadBalancerClass", json!("example.org/lb"))];
    row::apply(ns, &others.map(|service| service.opt_in(""))).await?;
    write_status(ns, "announced", &json!([{"ip": "192.168.0.89"}])).await?;
    let before = state_of_others(ns).await?;

    let page = Page::read("docs/other-load-balancers.md")?;
    let step = async |behind: &str| {
        // The namespace exists already.
        let commands = page.shell_after(behind)?.replace("NODE1 NODE2", "n2").replace("RANGE", &ns.range(2));
        site.shell(&checkout(""), &commands.replace("kubectl create namespace", ": ")).await
    };
    step("## A pilot beside MetalLB").await?;
    ns.deploy_web(1).await?;
    let by_class = row("web").opt_in("").with("loadBalancerClass", json!("ironlb.io/ironlb"));
    row::apply_and_check(ns, &[by_class.gets(&ns.vip(0).to_string())]).await?;
    web::answers_come_from_all(ns, ns.vip(0), 1).await?;
    ensure!(owner::of(cluster, ns.vip(0)).await?.name() == "n2", "another node answers");
    speakers_are(ns, r#"n2 ["NET_RAW","NET_BIND_SERVICE"]"#).await?;
    let tables = async || site.node(2).netns().exec(&["nft", "list", "tables"]).await;
    ensure!(!tables().await?.contains("ironlb"), "the pilot has nftables rules");

    step("To add them").await?;
    speakers_are(ns, r#"n2 ["NET_RAW","NET_BIND_SERVICE","SYS_NICE","NET_ADMIN"]"#).await?;
    wait_for(PATIENCE, "nftables rules", || async { Ok(tables().await?.contains("ironlb").then_some(())) }).await?;
    release::helm(cluster, "upgrade", &["--reuse-values", "--set=controller.podDisruptionBudget=true"]).await?;
    let one_may_leave = "--for=jsonpath={.status.disruptionsAllowed}=1";
    site.kubectl(&["--namespace", NAMESPACE, "wait", "pdb/ironlb-controller", one_may_leave, "--timeout=5m"]).await?;

    ns.kubectl(&["delete", "service", "web"]).await?;
    step("To leave").await?;
    let left = site.kubectl(&["get", "crds,clusterroles,namespaces,nodes", "--show-labels"]).await?;
    ensure!(!left.contains("ironlb") && !left.contains("kubesphere"), "the pilot has left objects: {left}");
    let after = state_of_others(ns).await?;
    ensure!(after == before, "ironlb wrote on other Services: {before} became {after}");

    site.kubectl(&["--namespace", "kube-system", "delete", "daemonset", "speaker"]).await?;
    release::install(cluster).await
}

/// The versions of MetalLB's Services, and the Events about them.
async fn state_of_others(ns: &TestNamespace<'_>) -> Result<String> {
    let versions = "-o=jsonpath={.items[*].metadata.resourceVersion}";
    let versions = ns.kubectl(&["get", "services", "announced", "waiting", "other-class", versions]).await?;
    let about_others = "--field-selector=involvedObject.kind=Service,involvedObject.name!=web";
    Ok(versions + &ns.kubectl(&["get", "events", about_others, "-o=name"]).await?)
}

/// `expected` has the node and the capabilities of each speaker.
async fn speakers_are(ns: &TestNamespace<'_>, expected: &str) -> Result<()> {
    let fields = "-o=jsonpath={range .items[*]}{.spec.nodeName} {..capabilities.add}{end}";
    let get = ["--namespace", NAMESPACE, "get", "pods", "--selector=app.kubernetes.io/component=speaker", fields];
    wait_for(PATIENCE, &format!("the speakers {expected}"), || async {
        let found = ns.cluster().site.kubectl(&get).await?;
        ensure!(found.trim() == expected, "they are {found}");
        Ok(Some(()))
    })
    .await
}
