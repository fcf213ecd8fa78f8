//! The BGP quick start with the unchanged files of `examples/`: a session from each node to a router, a route
//! with all nodes as next hops, and clients behind the router.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_api::{BgpConf, BgpPeer, Speaker};
use ironlb_lab::probe::Report;
use ironlb_lab::router::{KernelRoute, NextHop};
use ironlb_lab::{Neighbor, Node, Router, RouterConfig, wait_for};
use kube::api::{Api, ListParams};
use serde_json::json;

use crate::cluster::{PATIENCE, TestCluster};
use crate::fabric::{self, Protection};
use crate::namespace::TestNamespace;
use crate::release::{self, checkout};
use crate::runner::Scenario;
use crate::scenarios::diagnosis::commands;
use crate::{owner, web};

/// The cluster's AS number and port in `examples/bgp/bgpconf.yaml`.
const CLUSTER: (u32, u16) = (50000, 17900);
/// The router's AS number in `examples/bgp/bgppeer.yaml`.
const ROUTER: u32 = 50001;
/// The router's BFD interval. Chosen: with the example's multiplier, a busy machine has as much time as for BGP.
const BFD_MS: u32 = 3000;
const PEER: &str = "router";
/// The number of connections. Chosen: with three next hops, one of them is missed once in 10^17 times.
const CONNECTIONS: usize = 100;

/// An unused address of the nodes' LAN, for a router that does not exist.
const UNREACHABLE: &str = "192.168.0.239";
/// How long ironlb must write nothing. `make soak` waits twelve times as long. Chosen: periodic writes mostly happen
/// every second or every 30 s.
const QUIET_PERIOD: Duration = Duration::from_secs(5);

pub const SCENARIO: Scenario = Scenario {
    name: "bgp-quick-start",
    shows: "the unchanged quick start of BGP gives a session from every node, and a route with all nodes as next hops in the router's kernel; doctor finds no error; the route disappears with the Service",
    // The examples' Eip contains addresses outside the LAN.
    first_address: 131,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let router = cluster.site.router(1);
    router.start(config(cluster)).await?;
    for file in ["web.yaml", "bgp/bgpconf.yaml", "bgp/bgppeer.yaml", "bgp/eip.yaml", "bgp/service.yaml"] {
        ns.apply_example(&checkout("examples").join(file)).await?;
    }
    let vip = ns.address_of("web-bgp").await?;
    fabric::established(ns, Protection::BOTH).await?;
    let summary = router.cli("show bgp summary").await?;
    ns.print(&format!("{} nodes established, as the router shows them:\n{summary}", cluster.site.nodes().len()));

    let route = spread(cluster, router, vip).await?;
    ns.print(&format!("in the router's kernel: {route:?}"));
    for path in router.paths(&format!("{vip}/32")).await? {
        ensure!(path.as_path == [CLUSTER.0] && path.med.is_none_or(|med| med == 0), "{path:?}");
    }
    ns.wait_for_rollout().await?;
    ns.condition("web-bgp", condition::ANNOUNCED, "True").await?;
    uses_every_node(ns, router, vip).await?;
    is_reported(ns).await?;
    commands::wait_for_no_error(ns).await?;
    writes_nothing(ns).await.context("without changes")?;

    ns.kubectl(&["delete", "service", "web-bgp"]).await?;
    wait_for(PATIENCE, "the router to remove the route", || async {
        ensure!(kernel_route(router, vip).await?.is_none(), "its kernel still has a route");
        Ok(router.paths(&format!("{vip}/32")).await?.is_empty().then_some(()))
    })
    .await?;
    wait_for(PATIENCE, "sessions without a prefix", || async {
        for node in cluster.site.nodes() {
            let session = router.established(node.ipv4()).await?;
            ensure!(session.prefixes == 0, "{session:?}");
        }
        Ok(Some(()))
    })
    .await
}

/// A router with every node as a neighbor.
fn config(cluster: &TestCluster) -> RouterConfig {
    let nodes = cluster.site.nodes().iter();
    nodes.fold(RouterConfig::new(ROUTER), |config, node| {
        let neighbor = fabric::neighbor(node.ipv4(), Protection::BOTH, BFD_MS);
        config.neighbor(Neighbor { port: CLUSTER.1, asn: CLUSTER.0, ..neighbor })
    })
}

/// Waits until the router's kernel has every node as a next hop for the vip.
async fn spread(cluster: &TestCluster, router: &Router, vip: Ipv4Addr) -> Result<KernelRoute> {
    let wanted: Vec<NextHop> =
        cluster.site.nodes().iter().map(|node| NextHop { via: node.ipv4().into(), weight: 1 }).collect();
    wait_for(PATIENCE, &format!("a route to {vip} by every node in the router's kernel"), || async {
        let route = kernel_route(router, vip).await?.context("there is none")?;
        ensure!(route.next_hops == wanted, "{route:?}");
        Ok(Some(route))
    })
    .await
}

/// The route to the vip in the router's kernel.
async fn kernel_route(router: &Router, vip: Ipv4Addr) -> Result<Option<KernelRoute>> {
    let destination = vip.to_string();
    Ok(router.kernel_routes().await?.into_iter().find(|route| route.destination == destination))
}

/// Waits until connections from behind the router use every node, and all are answered.
async fn uses_every_node(ns: &TestNamespace<'_>, router: &Router, vip: Ipv4Addr) -> Result<()> {
    let cluster = ns.cluster();
    let all: BTreeSet<String> = cluster.site.nodes().iter().map(|node| node.name().to_owned()).collect();
    wait_for(PATIENCE, "answers through each node", || async {
        let probe = fabric::probe(ns, router, vip, "answers").await?;
        let report = web::attempts(probe, CONNECTIONS).await?;
        let by_node = connections_by_node(cluster, &report);
        ensure!(report.failed() == 0 && by_node.keys().eq(&all), "{report}; by node: {by_node:?}");
        ns.print(&format!("{CONNECTIONS} connections by node: {by_node:?}"));
        Ok(Some(()))
    })
    .await
}

/// The number of connections through each node. kube-proxy replaces the client's address with an address of the node.
fn connections_by_node(cluster: &TestCluster, report: &Report) -> BTreeMap<String, usize> {
    let mut by_node = BTreeMap::new();
    for (_, answer) in report.successes() {
        // The node's address on the LAN, or on the bridge of its pods (10.244.N.1).
        let number = answer.client.parse::<IpAddr>().ok().and_then(|address| match address {
            IpAddr::V4(address) => match address.octets() {
                [192, 168, 0, number] | [10, 244, number, _] => Some(number),
                _ => None,
            },
            IpAddr::V6(_) => None,
        });
        let name = number
            .map_or_else(|| answer.client.clone(), |number| cluster.site.node(usize::from(number)).name().to_owned());
        *by_node.entry(name).or_default() += 1;
    }
    by_node
}

/// Checks the BgpPeer, the BgpConf, the Speakers and the metrics.
async fn is_reported(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let peers: Api<BgpPeer> = Api::all(cluster.site.client());
    wait_for(PATIENCE, "the BgpPeer to show every session", || async {
        let status = peers.get(PEER).await?.status.unwrap_or_default();
        let shown = status.nodes_peer_status.unwrap_or_default();
        for node in cluster.site.nodes() {
            let own = shown.get(node.name()).with_context(|| format!("{} is missing", node.name()))?;
            let state = own.peer_state.clone().unwrap_or_default();
            ensure!(state.session_state.as_deref() == Some("ESTABLISHED"), "{}: {state:?}", node.name());
            ensure!(state.peer_as.map(|asn| asn.0) == Some(ROUTER) && state.peer_type == Some(1), "{state:?}");
            let timers = own.timers_state.clone().unwrap_or_default();
            ensure!(timers.negotiated_hold_time.as_deref() == Some("9") && timers.uptime.is_some(), "{timers:?}");
        }
        let conditions = status.conditions.unwrap_or_default();
        let is_true = |kind: &str| conditions.iter().any(|c| c.type_ == kind && c.status == "True");
        ensure!(is_true(condition::ACCEPTED) && is_true(condition::ESTABLISHED), "{conditions:?}");
        Ok(Some(()))
    })
    .await?;
    let confs: Api<BgpConf> = Api::all(cluster.site.client());
    wait_for(PATIENCE, "the BgpConf to show every node", || async {
        let status = confs.get("default").await?.status.unwrap_or_default();
        let shown = status.nodes_conf_status.unwrap_or_default();
        for node in cluster.site.nodes() {
            let own = shown.get(node.name()).with_context(|| format!("{} is missing", node.name()))?;
            ensure!(own.router_id.as_deref() == Some(&node.ipv4().to_string()), "{own:?}");
            ensure!(own.asn.map(|asn| asn.0) == Some(CLUSTER.0), "{own:?}");
        }
        Ok(Some(()))
    })
    .await?;
    ns.cluster_event(PEER, "Established").await?;
    wait_for(PATIENCE, "the Speakers to show their sessions", || async {
        for (node, status) in owner::speakers(cluster).await? {
            let bgp = status.bgp.unwrap_or_default();
            ensure!(bgp.established.as_deref() == Some("1/1") && bgp.advertised_count == Some(1), "{node}: {bgp:?}");
            let session = bgp.sessions.unwrap_or_default().into_iter().next().context("a session")?;
            ensure!(session.local_address.is_some() && session.established_time.is_some(), "{node}: {session:?}");
        }
        Ok(Some(()))
    })
    .await?;
    for pod in release::pods(cluster, "speaker").await?.into_keys() {
        let metrics = release::metrics(cluster, &pod).await?;
        ensure!(metrics.sum("ironlb_speaker_bgp_session_up", &["peer=\"router\""]) > 0.0, "{}", metrics.text());
        ensure!(!metrics.text().contains("peerIP="), "OpenELB's metrics are on by default: {}", metrics.text());
        let advertised = metrics.sum("ironlb_speaker_bgp_prefixes_advertised", &["family=\"IPv4\""]);
        ensure!(advertised > 0.0, "{}", metrics.text());
    }
    Ok(())
}

/// `kubectl wait` ignores the conditions of an earlier generation, so the specs first change in a way that no condition
/// shows.
async fn all_kinds_are_ready(ns: &TestNamespace<'_>) -> Result<()> {
    let eip = ns
        .kubectl(&[
            "get",
            "service",
            "web-bgp",
            r"-o=jsonpath={.metadata.labels.eip\.openelb\.kubesphere\.io/v1alpha2}",
        ])
        .await?;
    let changes = [
        (format!("eip/{eip}"), json!({"priority": 1})),
        ("bgpconf/default".to_owned(), json!({"useMultiplePaths": false})),
        (format!("bgppeer/{}", ns.prefixed("unreachable")), json!({"usingPortForward": false})),
    ];
    let timeout = format!("--timeout={}s", PATIENCE.as_secs());
    for (object, spec) in changes {
        ns.kubectl(&["patch", &object, "--type=merge", "--patch", &json!({"spec": spec}).to_string()]).await?;
        ns.kubectl(&["wait", "--for=condition=Ready", &timeout, &object]).await?;
    }
    ns.kubectl(&["wait", "--for=condition=Ready", &timeout, "speaker/n1"]).await.map(drop)
}

/// Checks that ironlb writes no BGP object without a change. Each node has one session, and one router that it cannot
/// reach. Counters and connection attempts are no changes.
async fn writes_nothing(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let spec = json!({"conf": {"peerAs": ROUTER, "neighborAddress": UNREACHABLE}});
    ns.apply(&fabric::object(ns, "BgpPeer", &ns.prefixed("unreachable"), spec)).await?;
    let peers: Api<BgpPeer> = Api::all(cluster.site.client());
    wait_for(PATIENCE, "every node to report the missing router", || async {
        let conditions = peers.get(&ns.prefixed("unreachable")).await?.status.and_then(|status| status.conditions);
        let condition =
            conditions.into_iter().flatten().find(|c| c.type_ == condition::ESTABLISHED).context("no condition")?;
        let all: Vec<&str> = cluster.site.nodes().iter().map(Node::name).collect();
        let group = format!("({}: {UNREACHABLE}:179 cannot be reached", all.join(", "));
        ensure!(condition.message.contains(&group), "{}", condition.message);
        Ok(Some(()))
    })
    .await?;
    all_kinds_are_ready(ns).await?;
    let quiet = if cluster.scale.everything { 12 * QUIET_PERIOD } else { QUIET_PERIOD };
    let mut before = versions(cluster).await?;
    // Earlier writes may still follow: a speaker writes at most every 2 s, and the controller a BgpPeer every 3 s.
    let begun = Instant::now();
    loop {
        tokio::time::sleep(Duration::from_secs(6)).await;
        let now = versions(cluster).await?;
        if now == before {
            break;
        }
        ensure!(begun.elapsed() < PATIENCE, "ironlb keeps writing: {now:?}");
        before = now;
    }
    tokio::time::sleep(quiet).await;
    let after = versions(cluster).await?;
    let written: Vec<&String> = after.keys().filter(|object| before.get(*object) != after.get(*object)).collect();
    ensure!(before == after, "written within {quiet:?} without a change: {written:?}");
    ns.print(&format!("{} objects, none of them written in {quiet:?}", after.len()));
    ns.kubectl(&["delete", "bgppeer", &ns.prefixed("unreachable")]).await.map(drop)
}

/// The resourceVersions of all BgpConfs, BgpPeers and Speakers, by kind and name.
async fn versions(cluster: &TestCluster) -> Result<BTreeMap<String, String>> {
    let client = cluster.site.client();
    let all = ListParams::default();
    let mut versions = BTreeMap::new();
    let confs =
        Api::<BgpConf>::all(client.clone()).list(&all).await?.items.into_iter().map(|it| ("BgpConf", it.metadata));
    let peers =
        Api::<BgpPeer>::all(client.clone()).list(&all).await?.items.into_iter().map(|it| ("BgpPeer", it.metadata));
    let speakers = Api::<Speaker>::all(client).list(&all).await?.items.into_iter().map(|it| ("Speaker", it.metadata));
    for (kind, metadata) in confs.chain(peers).chain(speakers) {
        let name = format!("{kind} {}", metadata.name.unwrap_or_default());
        versions.insert(name, metadata.resource_version.context("it has no version")?);
    }
    Ok(versions)
}
