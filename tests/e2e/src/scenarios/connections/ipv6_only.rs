//! A cluster that has only IPv6, and ironlb without any setting for that.

use std::net::IpAddr;

use anyhow::{Result, ensure};
use ironlb_lab::{Neighbor, RouterConfig, wait_for};
use serde_json::json;

use super::bgp::next_hops;
use super::layer2::{drain_all_except, owned_by, restore_nodes};
use super::{EACH, answer_ping_and_refuse_other_ports, connecting_gives, pod_on_every_node, reports};
use crate::cluster::{CLIENT, PATIENCE};
use crate::fabric::{self, CLUSTER_AS, ROUTERS_AS};
use crate::long_connection::BusyConnections;
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::bgp::routes::pool;
use crate::scenarios::diagnosis::commands;
use crate::scenarios::diagnosis::explain::contains;
use crate::{manifests, owner, release, web};

/// Each node has a pod. One client is on the LAN, and one is behind FRR.
pub const SCENARIO: Scenario = Scenario {
    name: "ipv6-only",
    shows: "in Layer 2 and with BGP, open connections survive a drain, and new ones avoid the pod of a dead node; doctor names a missing default route and disabled IP forwarding",
    first_address: 131,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    drain_all_except(ns, &["n1"]).await?;
    start_sessions(ns).await?;
    pod_on_every_node(ns).await?;
    let (on_lan, routed) = (serve(ns, "layer2", "fd00::131").await?, serve(ns, "bgp", "fd22:131::1").await?);
    let clients = [(site.netns(CLIENT), on_lan), (site.router(1).client()?, routed)];
    owned_by(ns, &[on_lan], &["n1"]).await?;
    restore_nodes(ns).await?;
    next_hops(ns, &[routed], 3).await?;

    for node in site.nodes() {
        reports(ns, node.name(), |status| status.families.iter().flatten().any(|family| family == "IPv6")).await?;
    }
    let mut open = BusyConnections::default();
    for (client, vip) in &clients {
        answer_ping_and_refuse_other_ports(client, &[*vip]).await?;
        open.open(client, &[*vip], 2 * EACH)?;
    }
    ns.kubectl(&["cordon", "n1", "n2"]).await?;
    owned_by(ns, &[on_lan], &["n3"]).await?;
    next_hops(ns, &[routed], 1).await?;
    let broken = open.broken(PATIENCE).await;
    ensure!(broken.is_empty(), "{broken:#?}");
    drop(open);
    restore_nodes(ns).await?;
    next_hops(ns, &[routed], 3).await?;

    doctor_names_node_faults(ns).await?;
    site.node(3).cut_power().await?;
    next_hops(ns, &[routed], 2).await?;
    for (client, vip) in &clients {
        web::all_are_answered_for(ns, client, *vip).await?;
    }
    ensure!(web::ready_pods(ns).await?.contains_key("web-n3"), "Kubernetes has noticed the failure first");
    site.node(3).power_on().await?;
    site.nodes_ready().await?;
    release::wait_until_ready(ns.cluster()).await
}

async fn start_sessions(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let neighbors = site.nodes().iter().map(|node| Neighbor::new(node.ipv6(), CLUSTER_AS));
    site.router(1).start(neighbors.fold(RouterConfig::new(ROUTERS_AS), RouterConfig::neighbor)).await?;
    ns.apply(&fabric::object(ns, "BgpConf", "default", json!({"as": CLUSTER_AS}))).await?;
    let peer = json!({"conf": {"peerAs": ROUTERS_AS, "neighborAddress": site.router(1).ipv6()}});
    ns.apply(&fabric::object(ns, "BgpPeer", "router", peer)).await.map(drop)
}

/// Creates an Eip with one address and its Service, and waits for each kube-proxy.
async fn serve(ns: &TestNamespace<'_>, protocol: &str, address: &str) -> Result<IpAddr> {
    pool(ns, protocol, address, json!({"protocol": protocol})).await?;
    ns.apply(&manifests::with_udp(&manifests::service(protocol, &ns.prefixed(protocol), ""))).await?;
    let vip: IpAddr = address.parse()?;
    for node in ns.cluster().site.nodes() {
        connecting_gives(&node.netns(), (vip, 80).into(), Ok(())).await?;
    }
    Ok(vip)
}

/// The power cut restores the route and the sysctl.
async fn doctor_names_node_faults(ns: &TestNamespace<'_>) -> Result<()> {
    let n3 = ns.cluster().site.node(3).netns();
    // The speaker needs some route to the API server's Service.
    n3.exec(&["ip", "route", "add", "fd00:96::/112", "via", "fd00::254"]).await?;
    n3.exec(&["ip", "-6", "route", "delete", "default"]).await?;
    wait_for(PATIENCE, "doctor to name the node", || async {
        contains(&commands::exec(ns, "doctor", 0).await?, &["DefaultRouteMissing", "Node n3: "]).map(Some)
    })
    .await?;

    // The pod in which `doctor` runs may be on n3, and now loses the API server. So this step reads the Speaker.
    n3.exec(&["sysctl", "-w", "net.ipv6.conf.all.forwarding=0"]).await?;
    owner::wait_for_condition(ns.cluster(), "IpForwardingDisabled", &["n3"]).await
}
