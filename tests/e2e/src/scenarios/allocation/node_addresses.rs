//! Eips that contain addresses of the cluster itself, and a Service with a host name in its status.

use anyhow::{Result, ensure};
use ironlb_api::Speaker;
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::Service;
use kube::api::{Api, Patch, PatchParams};
use serde_json::{Value, json};

use crate::cluster::PATIENCE;
use crate::namespace::TestNamespace;
use crate::row::{self, row};
use crate::runner::Scenario;
use crate::{owner, web};

/// An Eip contains a node's address. One Service requests it, and another load balancer writes it into a status.
pub const SCENARIO: Scenario = Scenario {
    name: "address-in-use",
    shows: "no Service gets or keeps the address of a node, and a Service that requests it shows the node's name; a Service with a host name in its status still gets an address; with allowNodeAddresses a Service serves on an address of a node, and only that node answers for it; a speaker corrects a false write that blocks an address, and finds a new gateway in a quiet cluster",
    first_address: 136,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let node = ns.cluster().site.node(2);
    let (own, free) = (node.ipv4().to_string(), ns.vip(0).to_string());
    row::eip(ns, "pool", json!({"address": format!("{own} , {free}")})).await?;
    row::eip(ns, "names", json!({"address": "10.210.0.1 - 10.210.0.2"})).await?;
    let from = |name: &str, eip: &str| row(name).eip(&ns.prefixed(eip));
    let adopted = from("adopted", "pool");
    let named = from("named", "names");
    let before = [adopted.clone().opt_in("none").is_unchanged(), named.clone().opt_in("none").is_unchanged()];
    row::apply_and_check(ns, &before).await?;
    write_status(ns, "adopted", json!({"ip": own})).await?;
    write_status(ns, "named", json!({"hostname": "web.example.org"})).await?;

    let rows = [
        from("requests", "pool").requests(&own).waits("InfrastructureAddress", &[&own, node.name()]),
        from("any", "pool").gets(&free),
        adopted.is_held_by_other(&own),
        named.gets("10.210.0.1"),
    ];
    row::apply_and_check(ns, &rows).await?;
    row::apply_and_check(ns, &[from("late", "pool").waits("NoFreeAddress", &["1 of 1"])]).await?;

    let status = ns.eip_shows(&ns.prefixed("pool"), &[(ns.vip(0), "any")]).await?;
    ensure!((status.pool_size, status.occupied) == (Some(1), Some(true)), "size of the Eip: {status:?}");
    let shown = ns.get_service("named").await?.status.and_then(|status| status.load_balancer?.ingress);
    let names: Vec<_> = shown.iter().flatten().filter_map(|entry| entry.hostname.as_deref()).collect();
    ensure!(names == ["web.example.org"], "the host name is gone: {shown:?}");
    false_report_is_corrected(ns).await?;
    floating_address(ns).await?;
    new_gateway_is_reported(ns).await?;
    row::apply_and_check(ns, &[from("after", "names").gets("10.210.0.2")]).await
}

/// A provider's floating address is on `lo` of a node.
async fn floating_address(ns: &TestNamespace<'_>) -> Result<()> {
    let (site, vip) = (&ns.cluster().site, ns.vip(1));
    let (node, address, speakers) = (site.node(2), vip.to_string(), Api::<Speaker>::all(site.client()));
    node.exec(&["ip", "address", "add", &address, "dev", "lo"]).await?;
    wait_for(PATIENCE, "the speaker to report the address", || async {
        let status = speakers.get(node.name()).await?.status.unwrap_or_default();
        Ok(status.other_addresses.unwrap_or_default().contains(&address).then_some(()))
    })
    .await?;
    ns.deploy_web(1).await?;
    row::eip(ns, "floating", json!({"address": address})).await?;
    let web = row("web").eip(&ns.prefixed("floating")).with("selector", json!({"app": "web"}));
    let web = web.with("ports", json!([{"port": 80, "targetPort": 8080}]));
    row::apply_and_check(ns, &[web.clone().waits("InfrastructureAddress", &["allowNodeAddresses"])]).await?;

    row::eip(ns, "floating", json!({"address": address, "allowNodeAddresses": true})).await?;
    row::check(ns, &[web.gets(&address)]).await?;
    web::answers_come_from_all(ns, vip, 1).await?;
    let reason = r#"--output=jsonpath={.status.conditions[?(@.type=="ironlb.io/Announced")].reason}"#;
    ensure!(ns.kubectl(&["get", "service/web", reason]).await? == "OnNode", "the Service does not name the node");
    let owned = site.kubectl(&["get", "speakers", "--output=jsonpath={..owned[*].vip}"]).await?;
    ensure!(owned.split(' ').all(|owned| owned != address), "a speaker answers for the address of a node");

    // On no node, it is an address like any other.
    node.exec(&["ip", "address", "delete", &format!("{address}/32"), "dev", "lo"]).await?;
    owner::of(ns.cluster(), vip).await.map(drop)
}

/// Writes a free address into the gateways of a Speaker, and a field that the speaker does not write now.
async fn false_report_is_corrected(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (speakers, node) = (Api::<Speaker>::all(site.client()), site.node(3).name());
    let forged = json!({"status": {"gateways": ["10.210.0.2"], "drain": "forged"}});
    speakers.patch_status(node, &PatchParams::default(), &Patch::Merge(&forged)).await?;
    wait_for(PATIENCE, "the speaker to correct its Speaker", || async {
        let status = speakers.get(node).await?.status.unwrap_or_default();
        let is_blocked = status.gateways.iter().flatten().any(|gateway| gateway == "10.210.0.2");
        Ok((!is_blocked && status.drain.is_none()).then_some(()))
    })
    .await
}

/// Changes only a route, so no watch and no interface wakes the speaker.
async fn new_gateway_is_reported(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (speakers, node, gateway) = (Api::<Speaker>::all(site.client()), site.node(3), ns.vip(1).to_string());
    for (command, is_expected) in [("add", true), ("delete", false)] {
        // The speaker looks up the route to this address. A route to it alone leaves the traffic of the node as it is.
        node.exec(&["ip", "route", command, "192.0.2.1", "via", &gateway]).await?;
        wait_for(PATIENCE, &format!("the Speaker to follow ip route {command}"), || async {
            let gateways = speakers.get(node.name()).await?.status.and_then(|status| status.gateways);
            Ok((gateways.unwrap_or_default().contains(&gateway) == is_expected).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Writes the ingress of a Service, as another load balancer does.
async fn write_status(ns: &TestNamespace<'_>, service: &str, entry: Value) -> Result<()> {
    let api: Api<Service> = Api::namespaced(ns.cluster().site.client(), ns.name());
    let status = json!({"status": {"loadBalancer": {"ingress": [entry]}}});
    api.patch_status(service, &PatchParams::default(), &Patch::Merge(&status)).await?;
    Ok(())
}
