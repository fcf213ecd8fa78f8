//! Two Services that cannot share an address get the same one while the controllers are stopped. The scenario checks
//! which Service is announced, and what the controllers do afterwards.

use anyhow::{Context, Result, ensure};
use ironlb_api::names::{annotation, condition, label};
use ironlb_lab::{Node, wait_for};
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::jiff::Timestamp;
use kube::api::{Api, Patch, PatchParams};
use serde_json::{Value, json};

use crate::cluster::PATIENCE;
use crate::namespace::{TestNamespace, addresses};
use crate::row::{self, Row, row};
use crate::runner::Scenario;
use crate::service_history::ServiceHistory;
use crate::{owner, release};

/// One status is written like a leader that has lost its Lease, one like an administrator.
pub const SCENARIO: Scenario = Scenario {
    name: "double-address",
    shows: "if incompatible Services have one address, only the first one is announced, even without an endpoint; the newer ones get other addresses, and the first one keeps its own",
    first_address: 195,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    ns.eip(3).await?;
    ns.deploy_web(1).await?;
    let vip = ns.vip(0).to_string();
    let first = local_service("first", ns).with("selector", json!({"app": "web"})).gets(&vip);
    row::apply_and_check(ns, std::slice::from_ref(&first)).await?;
    let node = owner::of(cluster, ns.vip(0)).await?;
    let elsewhere = cluster.site.nodes().iter().find(|other| other.name() != node.name()).context("a second node")?;
    let history = ServiceHistory::open(ns).await?;

    let mut stopped = Vec::new();
    for pod in release::pods(cluster, "controller").await?.into_keys() {
        let (at, container) = release::container(cluster, &pod).await?;
        at.freeze(container.lab_pid)?;
        stopped.push((at, container.lab_pid));
    }
    let outcome = share_address(ns, node, elsewhere).await;
    // The controllers must continue in any case.
    for (at, process) in stopped {
        at.thaw(process)?;
    }
    outcome?;

    let newer = ["deposed", "by-hand"].map(|name| local_service(name, ns));
    let [deposed, by_hand] = newer;
    let each = wait_for_free_addresses(ns).await?;
    row::check(ns, &[first, deposed.gets(&each[0]), by_hand.gets(&each[1])]).await?;
    owner::stays_with(cluster, ns.vip(0), node).await?;
    for number in [1, 2] {
        let own = owner::of(cluster, ns.vip(number)).await?;
        ensure!(own.name() == elsewhere.name(), "{} is answered by {}", ns.vip(number), own.name());
    }
    let other: Vec<_> =
        history.states("first", 0).await?.iter().map(addresses).filter(|a| *a != [vip.as_str()]).collect();
    ensure!(other.is_empty(), "the first one also had {other:?}");
    release::wait_until_ready(cluster).await
}

/// A Service that only nodes with one of its endpoints may announce.
fn local_service(name: &str, ns: &TestNamespace<'_>) -> Row {
    row(name).eip(ns.name()).with("externalTrafficPolicy", json!("Local")).with("selector", Value::Null)
}

/// Creates the two newer Services with endpoints on another node. Writes the first one's address into their statuses.
async fn share_address(ns: &TestNamespace<'_>, node: &Node, elsewhere: &Node) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.vip(0);
    let ingress = json!({"loadBalancer": {"ingress": [{"ip": vip, "ipMode": "VIP"}]}});
    let mut of_a_leader = ingress.clone();
    of_a_leader["conditions"] = json!([{
        "type": condition::ADDRESS_ASSIGNED, "status": "True", "reason": "Assigned", "message": "from an Eip",
        "lastTransitionTime": Timestamp::now(),
    }]);
    let deposed = local_service("deposed", ns).annotated(annotation::ALLOCATION, &row::record(&[&vip.to_string()]));
    row::apply(ns, &[deposed, local_service("by-hand", ns)]).await?;
    let services: Api<Service> = Api::namespaced(cluster.site.client(), ns.name());
    for (name, status) in [("deposed", of_a_leader), ("by-hand", ingress)] {
        ns.apply(&endpoint(name, elsewhere.name()).to_string()).await?;
        services.patch_status(name, &PatchParams::default(), &Patch::Merge(&json!({"status": status}))).await?;
    }
    // ironlb did not assign the address to "by-hand", so speakers ignore it.
    let clash = format!("{}/deposed", ns.name());
    wait_for(PATIENCE, "the Speakers to report the Service without an announcement", || async {
        let speakers = owner::speakers(cluster).await?;
        let withheld = speakers.values().filter_map(|status| status.withheld.as_ref()).flatten();
        let mut messages = withheld
            .filter(|withheld| withheld.vip == vip.to_string() && withheld.reason.as_deref() == Some("PortConflict"))
            .filter_map(|withheld| withheld.message.as_ref());
        Ok(messages.any(|message| message.contains(&clash)).then_some(()))
    })
    .await?;
    owner::wait_until_reported(cluster, vip, node).await?;
    owner::stays_with(cluster, vip, node).await?;

    // No other Service is announced, even if the first one has no endpoint and the others have.
    let selector = |app: &str| json!({"spec": {"selector": {"app": app}}});
    services.patch("first", &PatchParams::default(), &Patch::Merge(&selector("none"))).await?;
    owner::no_answer(cluster, vip).await?;
    services.patch("first", &PatchParams::default(), &Patch::Merge(&selector("web"))).await?;
    let now = owner::of(cluster, vip).await?;
    ensure!(now.name() == node.name(), "{vip} moved from {} to {}", node.name(), now.name());
    let doubles = futures::future::try_join_all(["first", "deposed", "by-hand"].map(|name| ns.addresses(name))).await?;
    ensure!(doubles.iter().all(|held| *held == [vip.to_string()]), "not the same address: {doubles:?}");
    Ok(())
}

/// A ready endpoint on this node, for a Service without a selector.
fn endpoint(service: &str, node: &str) -> Value {
    json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"name": service, "labels": {label::SERVICE_NAME: service}},
        "endpoints": [{"addresses": ["198.18.77.7"], "nodeName": node, "conditions": {"ready": true}}],
        "ports": [{"name": "p", "protocol": "TCP", "port": 8080}],
    })
}

/// Waits until the two newer Services have the two free addresses. Returns the address of `deposed` first.
async fn wait_for_free_addresses(ns: &TestNamespace<'_>) -> Result<[String; 2]> {
    wait_for(PATIENCE, "the newer Services to have the addresses that were free", || async {
        let (deposed, by_hand) = (ns.addresses("deposed").await?, ns.addresses("by-hand").await?);
        let free = [ns.vip(1).to_string(), ns.vip(2).to_string()];
        Ok(match (&deposed[..], &by_hand[..]) {
            ([a], [b]) if a != b && free.contains(a) && free.contains(b) => Some([a.clone(), b.clone()]),
            _ => None,
        })
    })
    .await
}
