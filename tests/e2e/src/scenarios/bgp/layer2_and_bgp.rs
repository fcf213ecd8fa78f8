//! The example with `bgp.enabled`: clients on the LAN and behind routers on the same LAN, while each protocol goes and
//! comes back.

use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition::ANNOUNCED;
use ironlb_lab::netns::NIC;
use ironlb_lab::wait_for;
use serde_json::{Value, json};

use crate::cluster::{ASKER, PATIENCE};
use crate::fabric::{self, Protection};
use crate::namespace::{TestNamespace, condition_of};
use crate::release::checkout;
use crate::runner::Scenario;
use crate::{manifests, owner, web};

/// FRR and BIRD are external peers.
pub const SCENARIO: Scenario = Scenario {
    name: "layer2-and-bgp",
    shows: "one node answers for an address and all nodes advertise it; clients of one protocol lose nothing while the other one goes, fails and comes back; the condition Announced tells of both; a label hides the address and announces it again; an address that another host uses gets no route",
    // The Eip of the example begins here.
    first_address: 81,
    run: |ns| Box::pin(run(ns)),
};

const EIP: &str = "layer2-and-bgp-pool";
const SERVICE: &str = "web-both";
const ALL: [&str; 3] = ["n1", "n2", "n3"];

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    fabric::start(ns, Protection::PLAIN).await?;
    ns.deploy_web(1).await?;
    for file in ["eip.yaml", "service.yaml"] {
        ns.apply_example(&checkout("examples/layer2-and-bgp").join(file)).await?;
    }
    let vip = ns.address_of(SERVICE).await?;
    has_both(ns, vip, &ALL).await?;
    without_bgp(ns, vip).await.context("without BGP")?;
    without_layer2(ns, vip).await.context("without Layer 2")?;
    hidden(ns, vip).await.context("with a selector for announced Services")?;

    let (host, used) = (ns.cluster().site.netns(ASKER), format!("{}/32", ns.vip(1)));
    host.exec(&["ip", "address", "add", &used, "dev", NIC]).await?;
    let outcome = used_address(ns, ns.vip(1)).await.context("an address of another host");
    host.exec(&["ip", "address", "delete", &used, "dev", NIC]).await?;
    outcome?;

    let local = json!({"spec": {"externalTrafficPolicy": "Local"}}).to_string();
    ns.kubectl(&["patch", "service", SERVICE, "--type=merge", "--patch", &local]).await?;
    let node = web::ready_pods(ns).await?.into_values().next().context("no pod is ready")?;
    has_both(ns, vip, &[&node]).await.context("policy Local")?;
    shows(ns, "True", "Layer2AndBgp", &[&format!("node {node} answers")]).await
}

async fn without_bgp(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    let node = owner::of(ns.cluster(), vip).await?;
    let answers = format!("node {} answers", node.name());
    let client = web::probe(ns, "lan", (vip, 80)).await?;
    patch(ns, json!({"bgp": null})).await?;
    fabric::wait_for_next_hops(ns, vip, &[]).await?;
    shows(ns, "True", "Layer2", &[&answers]).await?;
    patch(ns, json!({"bgp": {"enabled": true, "peers": ["missing"]}})).await?;
    shows(ns, "False", "NoBgpPeer", &[&answers, "BGP: no node"]).await?;
    patch(ns, json!({"bgp": {"peers": null}})).await?;
    has_both(ns, vip, &ALL).await?;
    owner::stays_with(ns.cluster(), vip, node).await?;
    let report = web::stop(client).await?;
    ensure!(report.failed() == 0, "the client on the LAN: {report}");
    Ok(())
}

async fn without_layer2(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    let client = fabric::probe(ns, ns.cluster().site.router(1), vip, "routed").await?;
    patch(ns, json!({"protocol": "bgp", "bgp": null})).await?;
    owner::no_answer(ns.cluster(), vip).await?;
    shows(ns, "True", "Bgp", &["advertised by at least one node"]).await?;
    patch(ns, json!({"protocol": "layer2", "bgp": {"enabled": true}, "interface": "missing0"})).await?;
    shows(ns, "False", "InterfaceNotFound", &["Layer 2: no node", "advertised by at least one node"]).await?;
    patch(ns, json!({"interface": null})).await?;
    has_both(ns, vip, &ALL).await?;
    let report = web::stop(client).await?;
    ensure!(report.failed() == 0, "the client behind the router: {report}");

    patch(ns, json!({"protocol": "bgp", "bgp": {"enabled": false}})).await?;
    shows(ns, "True", "External", &["only allocates"]).await?;
    fabric::wait_for_next_hops(ns, vip, &[]).await?;
    owner::no_answer(ns.cluster(), vip).await?;
    patch(ns, json!({"protocol": "layer2", "bgp": {"enabled": true}})).await?;
    has_both(ns, vip, &ALL).await
}

async fn hidden(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    patch(ns, json!({"announcedServiceSelectors": [{"matchLabels": {"announce": "yes"}}]})).await?;
    shows(ns, "False", "AddressHidden", &[EIP]).await?;
    fabric::wait_for_next_hops(ns, vip, &[]).await?;
    owner::no_answer(ns.cluster(), vip).await?;

    ns.kubectl(&["label", "service", SERVICE, "announce=yes"]).await?;
    has_both(ns, vip, &ALL).await?;
    patch(ns, json!({"announcedServiceSelectors": null})).await
}

/// A route would take the traffic of the other host.
async fn used_address(ns: &TestNamespace<'_>, used: Ipv4Addr) -> Result<()> {
    ns.apply(&manifests::service("used", EIP, &format!("loadBalancerIP: {used}"))).await?;
    let is_routed = wait_for(PATIENCE, "the reason AddressConflict", || async {
        let shown = condition_of(&ns.get_service("used").await?, ANNOUNCED);
        let is_routed = !fabric::next_hops(ns.cluster().site.router(1), used).await?.is_empty();
        Ok((is_routed || shown.is_some_and(|shown| shown.reason == "AddressConflict")).then_some(is_routed))
    });
    ensure!(!is_routed.await?, "the router has a route to {used}");
    Ok(())
}

/// Waits until one node answers, the routers have routes to these nodes, and the condition says so.
async fn has_both(ns: &TestNamespace<'_>, vip: Ipv4Addr, nodes: &[&str]) -> Result<()> {
    fabric::wait_for_next_hops(ns, vip, nodes).await?;
    owner::of(ns.cluster(), vip).await?;
    shows(ns, "True", "Layer2AndBgp", &["answers on", "advertised by at least one node"]).await
}

async fn patch(ns: &TestNamespace<'_>, spec: Value) -> Result<()> {
    ns.kubectl(&["patch", "eip", EIP, "--type=merge", "--patch", &json!({"spec": spec}).to_string()]).await.map(drop)
}

/// Waits for this status and reason of `Announced`, with these parts in its message.
async fn shows(ns: &TestNamespace<'_>, status: &str, reason: &str, parts: &[&str]) -> Result<()> {
    let message = wait_for(PATIENCE, &format!("Announced={status} with reason {reason}"), || async {
        let shown = condition_of(&ns.get_service(SERVICE).await?, ANNOUNCED).context("no condition")?;
        let has_parts = parts.iter().all(|part| shown.message.contains(part));
        ensure!(shown.status == status && shown.reason == reason && has_parts, "{shown:?}");
        Ok(Some(shown.message))
    })
    .await?;
    ns.print(&format!("{reason}: {message}"));
    Ok(())
}
