//! The second part of the demo: BGP with two routers.

use std::net::Ipv4Addr;
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use ironlb_api::SpeakerStatus;
use ironlb_e2e::cluster::{PATIENCE, TestCluster};
use ironlb_e2e::console::Console;
use ironlb_e2e::fabric::{self, Protection};
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::release::{self, checkout};
use ironlb_e2e::rerouting::RouterProbe;
use ironlb_e2e::{owner, web};
use ironlb_lab::{Node, Router, wait_for};

use crate::{CONNECTIONS, kubectl};

/// The Eip in `examples/bgp/eip.yaml`.
const EIP: &str = "bgp-pool";

pub(crate) async fn show(console: &mut Console, ns: &TestNamespace<'_>) -> Result<()> {
    sessions(console, ns).await?;
    let vip = routed(console, ns).await?;
    spread(console, ns, vip).await?;
    node_dies(console, ns, vip).await
}

async fn sessions(console: &mut Console, ns: &TestNamespace<'_>) -> Result<()> {
    console.step("Two routers, and BGP with every node");
    let cluster = ns.cluster();
    let names: Vec<&str> = cluster.site.routers().iter().map(Router::name).collect();
    console.print(&format!(
        "{} run FRR. A BgpConf has the cluster's AS number. A BgpPeer describes each router.",
        names.join(" and ")
    ));
    let (up, took) =
        console.waiting("BGP and BFD sessions of all nodes with both", fabric::start(ns, Protection::BFD)).await;
    up?;
    console.fact(&format!("all sessions were established after {:.1} s", took.as_secs_f64()));
    // The controller writes the statuses a few seconds later.
    let all = format!("--for=jsonpath={{.status.established}}={0}/{0}", cluster.site.nodes().len());
    wait_for(PATIENCE, "the BgpPeers to show their sessions", || async {
        cluster.site.kubectl(&["wait", "bgppeers", "--all", &all, "--timeout=0"]).await.map(Some)
    })
    .await?;
    kubectl(console, cluster, &["get", "bgpconfs,bgppeers.network.kubesphere.io"]).await?;
    let router = cluster.site.router(1);
    for question in ["show bgp ipv4 summary", "show bfd peers brief"] {
        console.command(&format!("vtysh -c '{question}'   # on {}", router.name()), &router.cli(question).await?);
    }
    Ok(())
}

async fn routed(console: &mut Console, ns: &TestNamespace<'_>) -> Result<Ipv4Addr> {
    console.step("A BGP Eip, and a Service with an address from it");
    console
        .print("The addresses belong to no subnet. The routers learn a route for each, with every node as a next hop.");
    for file in ["bgp/eip.yaml", "bgp/service.yaml"] {
        let output = ns.apply_example(&checkout("examples").join(file)).await?;
        console.command(&format!("kubectl apply -f examples/{file}"), &output);
    }
    let vip = ns.address_of("web-bgp").await?;
    let nodes: Vec<&str> = ns.cluster().site.nodes().iter().map(Node::name).collect();
    let (done, took) =
        console.waiting("routes in the routers' kernels", fabric::wait_for_next_hops(ns, vip, &nodes)).await;
    done?;
    console.fact(&format!("web-bgp has {vip}; {} ms later every router's kernel had the route", took.as_millis()));
    for router in ns.cluster().site.routers() {
        let text = vip.to_string();
        let output = router.netns().exec(&["ip", "route", "show", &text]).await?;
        console.command(&format!("ip route show {vip}   # on {}", router.name()), &output);
    }
    // The controller writes the status after the address.
    wait_for(PATIENCE, "the Eip to count its address", || async {
        Ok((ns.eip_status(EIP).await?.usage == Some(1)).then_some(()))
    })
    .await?;
    kubectl(console, ns.cluster(), &["get", "eip", EIP]).await?;
    Ok(vip)
}

async fn spread(console: &mut Console, ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    console.step("The router spreads connections over the nodes");
    let cluster = ns.cluster();
    let router = cluster.site.router(1);
    let probe = fabric::probe(ns, router, vip, "spread").await?;
    // Started after the probe: the router itself connects until all next hops work. So the capture lacks the first
    // connections.
    let mut capture = cluster.capture("demo-spread")?;
    let (report, _) = console.waiting("connections from behind a router", web::attempts(probe, CONNECTIONS)).await;
    let report = report?;
    let openings = capture.look(|recording| recording.connections_by_mac(vip))?;
    console.print(&format!(
        "{} connections from {}, {} answered. The router chose these nodes:",
        report.attempts.len(),
        client(router)?,
        report.ok()
    ));
    for node in cluster.site.nodes() {
        let count = openings.get(&owner::mac_of(node)?).copied().unwrap_or_default();
        console.fact(&format!("{count:4} to {}", node.name()));
    }
    console.print("These pods answered:");
    let nodes = web::ready_pods(ns).await?;
    for (pod, count) in report.by_pod() {
        console.fact(&format!("{count:4} by {pod} on {}", nodes.get(&pod).map_or("?", String::as_str)));
    }
    Ok(())
}

async fn node_dies(console: &mut Console, ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    let cluster = ns.cluster();
    let victim = cluster.site.nodes().last().context("a node")?;
    console.step(&format!("The power of {} is cut", victim.name()));
    console.print("Each node has a pod, so one dies too. Behind each router a client connects 100 times per second.");
    // The power cut in Layer 2 has given each node a pod.
    let has_pod = wait_for(PATIENCE, "a ready pod on the node", || async {
        Ok(web::ready_pods(ns).await?.values().any(|node| node == victim.name()).then_some(()))
    });
    console.waiting("its pod", has_pod).await.0?;
    let probes = RouterProbe::begin(ns, vip, "demo").await?;
    cluster.site.cable(victim.name(), false)?;
    let begun = SystemTime::now();
    victim.cut_power().await?;
    let others: Vec<&str> = cluster.site.nodes().iter().map(Node::name).filter(|name| *name != victim.name()).collect();
    let rerouted = fabric::wait_for_next_hops(ns, vip, &others);
    console.waiting("routers that no longer use it", rerouted).await.0?;
    RouterProbe::wait_for_answers(&probes).await?;
    for probe in probes {
        let router = probe.router().name();
        console.fact(&format!("behind {router}: {}", probe.end(begun).await?.client));
    }
    console.print(
        "BFD has removed the next hop. kube-proxy still lists the dead pod, so the other nodes avoid it themselves.",
    );
    let router = cluster.site.router(1);
    let output = router.netns().exec(&["ip", "route", "show", &vip.to_string()]).await?;
    console.command(&format!("ip route show {vip}   # on {}", router.name()), &output);
    power_back(console, cluster, ns, vip, victim).await
}

async fn power_back(
    console: &mut Console,
    cluster: &TestCluster,
    ns: &TestNamespace<'_>,
    vip: Ipv4Addr,
    back: &Node,
) -> Result<()> {
    console.step(&format!("{} gets its power back", back.name()));
    back.power_on().await?;
    let all: Vec<&str> = cluster.site.nodes().iter().map(Node::name).collect();
    let returned = async {
        cluster.site.nodes_ready().await?;
        release::wait_until_ready(cluster).await?;
        fabric::wait_for_next_hops(ns, vip, &all).await
    };
    let (done, took) = console.waiting(&format!("{} starts", back.name()), returned).await;
    done?;
    console.fact(&format!("the routers use it again after {:.1} s", took.as_secs_f64()));
    let addresses = ns.addresses("web-bgp").await?;
    ensure!(addresses == [vip.to_string()], "web-bgp has {addresses:?}");
    let sessions = cluster.site.routers().len();
    let whole = format!("{sessions}/{sessions}");
    wait_for(PATIENCE, "the speakers to report every session", || async {
        let is_complete = |status: &SpeakerStatus| {
            let bgp = status.bgp.as_ref().and_then(|bgp| bgp.established.as_deref());
            bgp == Some(&whole) && status.members_count.is_some_and(|members| usize::try_from(members) == Ok(all.len()))
        };
        Ok(owner::speakers(cluster).await?.values().all(is_complete).then_some(()))
    })
    .await?;
    kubectl(console, cluster, &["get", "speakers", "-o", "wide"]).await
}

fn client(router: &Router) -> Result<String> {
    Ok(router.client()?.name().to_owned())
}
