//! One BgpPeer for two racks. FRR is the default gateway of the first two nodes, and BIRD that of the third.
//! FRR is also the spine: it has the routes of the other rack from BIRD.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use anyhow::{Context, Result, ensure};
use ironlb_api::names::{annotation, condition};
use ironlb_api::{BgpPeer, Speaker, SpeakerStatus};
use ironlb_lab::{Neighbor, Node, Router, RouterConfig, wait_for};
use kube::api::Api;
use serde_json::json;

use super::routes::pool;
use super::settings::{PASSWORDS, has_condition, in_own_namespace, secret};
use crate::cluster::PATIENCE;
use crate::fabric::{self, CLUSTER_AS, Protection, ROUTERS_AS};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{manifests, release, web};

/// The routers have different AS numbers, and accept only a second address of each node.
pub const SCENARIO: Scenario = Scenario {
    name: "bgp-racks",
    shows: "one BgpPeer gives each node a session with its default gateway, from a source interface, with any AS, BFD and a password; a drain leaves each router a route, and only the annotation moves the traffic to the other rack",
    first_address: 61,
    run: |ns| Box::pin(run(ns)),
};

const VIP: Ipv4Addr = Ipv4Addr::new(172, 22, 21, 1);
const BIRD_AS: u32 = 64_700;
const PASSWORD: &str = "racks";

struct RackNode<'a> {
    node: &'a Node,
    /// The address on `lo`. It is in the subnet of the LAN, so the routers need no route to it.
    source: Ipv4Addr,
    /// The default route before the scenario, as `ip route` prints it.
    original_route: String,
}

impl RackNode<'_> {
    async fn ip(&self, arguments: &str) -> Result<()> {
        let command: Vec<&str> = ["ip"].into_iter().chain(arguments.split_whitespace()).collect();
        self.node.netns().exec(&command).await.map(drop)
    }

    async fn move_to(&self, router: &Router) -> Result<()> {
        self.ip(&format!("route replace default via {}", router.ipv4())).await
    }
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let mut nodes = Vec::new();
    for (number, node) in (1..).zip(ns.cluster().site.nodes()) {
        let original_route = node.netns().exec(&["ip", "route", "show", "default"]).await?;
        nodes.push(RackNode { node, source: ns.vip(number), original_route });
    }
    let outcome = steps(ns, &nodes).await;
    let cleaned = clean_up(ns, &nodes).await;
    outcome.and(cleaned)
}

async fn steps(ns: &TestNamespace<'_>, nodes: &[RackNode<'_>]) -> Result<()> {
    let site = &ns.cluster().site;
    let (frr, bird) = (site.router(1), site.router(2));
    let [first, second, third] = nodes.first_chunk().context("three nodes")?;
    first.move_to(frr).await?;
    second.move_to(frr).await?;
    third.move_to(bird).await?;
    begin(ns, nodes).await?;

    wait_for_ready(ns, "False", "spec.sourceInterface").await?;
    for node in nodes {
        node.ip(&format!("address add {}/32 dev lo", node.source)).await?;
    }
    wait_for_session(ns, first, frr, ROUTERS_AS).await?;
    wait_for_session(ns, second, frr, ROUTERS_AS).await?;
    wait_for_session(ns, third, bird, BIRD_AS).await?;
    wait_for_ready(ns, "True", "").await?;
    is_served_by(ns, frr, &[first, second]).await?;
    is_served_by(ns, bird, &[third]).await?;

    // The second node has the same BgpPeer as both drained nodes, but only the router of the first.
    let drain = format!("{}=true", annotation::DRAIN);
    site.kubectl(&["annotate", "node", first.node.name(), third.node.name(), &drain]).await?;
    wait_for_speaker(ns, third, "keep the vip", |status| {
        status.drain.as_ref().is_some_and(|drain| drain.contains("keeping 1"))
    })
    .await?;
    is_served_by(ns, frr, &[second]).await?;
    is_served_by(ns, bird, &[third]).await?;

    session_outlasts_the_default_gateway(ns, second, frr).await?;

    // The session follows the gateway. Then the other drained node is the last one of its rack.
    second.move_to(bird).await?;
    wait_for_session(ns, second, bird, BIRD_AS).await?;
    is_served_by(ns, bird, &[second]).await?;
    last_node_of_a_rack(ns, first, frr, bird).await
}

/// The drained node keeps its route as a last resort. A plain cordon does not lower it.
async fn last_node_of_a_rack(ns: &TestNamespace<'_>, node: &RackNode<'_>, own: &Router, other: &Router) -> Result<()> {
    wait_for(PATIENCE, "the spine to keep the route of the drained node, and to prefer the other rack", || async {
        let paths = own.paths(&format!("{VIP}/32")).await?;
        ensure!(paths.iter().any(|path| path.peer == Some(node.source.into()) && !path.is_best), "{paths:?}");
        Ok(Some(()))
    })
    .await?;
    is_reached_through(ns, own, [other.ipv4().into()].into()).await?;

    let site = &ns.cluster().site;
    site.kubectl(&["cordon", node.node.name()]).await?;
    site.kubectl(&["annotate", "node", node.node.name(), &format!("{}-", annotation::DRAIN)]).await?;
    is_served_by(ns, own, &[node]).await
}

/// Starts the routers, and applies all objects.
async fn begin(ns: &TestNamespace<'_>, nodes: &[RackNode<'_>]) -> Result<()> {
    let (site, bfd_ms) = (&ns.cluster().site, ns.cluster().bfd_ms);
    in_own_namespace(ns, &secret(ns, PASSWORD)).await?;
    for (router, asn) in [(site.router(1), ROUTERS_AS), (site.router(2), BIRD_AS)] {
        let mut config = RouterConfig::new(asn);
        for node in nodes {
            let neighbor = fabric::neighbor(node.source, Protection::BFD, bfd_ms);
            config = config.neighbor(Neighbor { password: Some(PASSWORD.to_owned()), ..neighbor });
        }
        let (frr, bird) = (site.router(1).ipv4(), site.router(2).ipv4());
        if asn == BIRD_AS {
            config.extra = format!(
                "protocol bgp uplink {{ local {bird} as {BIRD_AS}; neighbor {frr} as {ROUTERS_AS}; connect delay time 1; \
                 ipv4 {{ import none; export where source = RTS_BGP; next hop self; }}; }}"
            );
        } else {
            config = config.neighbor(Neighbor::new(bird, BIRD_AS));
        }
        router.start(config).await?;
    }
    let mut peer = fabric::peer(Ipv4Addr::UNSPECIFIED, Protection::BFD, bfd_ms);
    peer["conf"] = json!({"neighborDiscovery": "DefaultGateway", "dynamicAs": "External"});
    peer["sourceInterface"] = json!("lo");
    peer["passwordSecretRef"] = json!({"name": PASSWORDS});
    ns.apply(&fabric::object(ns, "BgpConf", "default", json!({"as": CLUSTER_AS, "listenPort": -1}))).await?;
    ns.apply(&fabric::object(ns, "BgpPeer", ns.name(), peer)).await?;
    pool(ns, "vips", &VIP.to_string(), json!({})).await?;
    ns.deploy_web(1).await?;
    ns.apply(&manifests::service("web", &ns.prefixed("vips"), "")).await.map(drop)
}

async fn session_outlasts_the_default_gateway(
    ns: &TestNamespace<'_>,
    node: &RackNode<'_>,
    router: &Router,
) -> Result<()> {
    let before = fabric::session_mark(router, &router.established(node.source).await?)?;
    // Without any default route, the speaker could not reach the cluster IP of the API server to write its status.
    node.ip("route replace default dev eth0").await?;
    let gateway = router.ipv4().to_string();
    wait_for_speaker(ns, node, "lose its gateway", |status| {
        !status.gateways.iter().flatten().any(|one| *one == gateway)
    })
    .await?;
    is_served_by(ns, router, &[node]).await?;
    let after = fabric::session_mark(router, &router.established(node.source).await?)?;
    ensure!(before == after, "the session was reset: {before}, {after}");
    Ok(())
}

/// Waits until BGP and BFD are up, and the BgpPeer shows the real neighbor and AS number.
async fn wait_for_session(ns: &TestNamespace<'_>, node: &RackNode<'_>, router: &Router, asn: u32) -> Result<()> {
    router.established(node.source).await?;
    let api: Api<BgpPeer> = Api::all(ns.cluster().site.client());
    wait_for(PATIENCE, &format!("BFD and the status of {} with {}", node.node.name(), router.name()), || async {
        let bfd = router.bfd_sessions().await?;
        ensure!(bfd.iter().any(|session| session.is_up && session.peer == node.source), "{bfd:?}");
        let status = serde_json::to_value(api.get(ns.name()).await?.status)?;
        let state = &status["nodesPeerStatus"][node.node.name()]["peerState"];
        ensure!(state["neighborAddress"] == json!(router.ipv4()) && state["peerAs"] == asn, "{state}");
        Ok(Some(()))
    })
    .await
}

async fn is_served_by(ns: &TestNamespace<'_>, router: &Router, nodes: &[&RackNode<'_>]) -> Result<()> {
    is_reached_through(ns, router, nodes.iter().map(|node| node.source.into()).collect()).await
}

/// Waits until the router has exactly these next hops, and the vip answers through them.
async fn is_reached_through(ns: &TestNamespace<'_>, router: &Router, wanted: BTreeSet<IpAddr>) -> Result<()> {
    wait_for(PATIENCE, &format!("{} to have the next hops {wanted:?}", router.name()), || async {
        let next_hops = fabric::next_hops(router, VIP).await?;
        ensure!(next_hops == wanted, "it has {next_hops:?}");
        Ok(Some(()))
    })
    .await?;
    web::wait_until_forwarded(ns, &router.netns(), (VIP, 80).into()).await
}

async fn wait_for_ready(ns: &TestNamespace<'_>, status: &str, message: &str) -> Result<()> {
    let api: Api<BgpPeer> = Api::all(ns.cluster().site.client());
    wait_for(PATIENCE, &format!("Ready of the BgpPeer to be {status} with {message:?}"), || async {
        let conditions = api.get(ns.name()).await?.status.and_then(|status| status.conditions);
        has_condition(conditions, condition::READY, status, message)
    })
    .await
}

async fn wait_for_speaker(
    ns: &TestNamespace<'_>,
    node: &RackNode<'_>,
    what: &str,
    holds: impl Fn(&SpeakerStatus) -> bool,
) -> Result<()> {
    let api: Api<Speaker> = Api::all(ns.cluster().site.client());
    wait_for(PATIENCE, &format!("{} to {what}", node.node.name()), || async {
        let status = api.get(node.node.name()).await?.status.context("no status")?;
        ensure!(holds(&status), "{status:?}");
        Ok(Some(()))
    })
    .await
}

async fn clean_up(ns: &TestNamespace<'_>, nodes: &[RackNode<'_>]) -> Result<()> {
    let site = &ns.cluster().site;
    site.kubectl(&["delete", "bgppeer", ns.name(), "--ignore-not-found"]).await?;
    for node in nodes {
        site.kubectl(&["uncordon", node.node.name()]).await?;
        node.ip(&format!("route replace {}", node.original_route)).await?;
        node.ip(&format!("address flush dev lo to {}/32", node.source)).await?;
    }
    site.kubectl(&["annotate", "nodes", "--all", &format!("{}-", annotation::DRAIN)]).await?;
    site.kubectl(&["--namespace", release::NAMESPACE, "delete", "secret", PASSWORDS, "--ignore-not-found"])
        .await
        .map(drop)
}
