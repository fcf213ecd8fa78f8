//! The advertised routes and their attributes, in the routers and their kernels.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use ironlb_lab::router::{NextHop, RoutePath};
use ironlb_lab::{Neighbor, Router, RouterConfig, wait_for};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, ListParams};
use serde_json::{Value, json};

use super::sent::same_as_frr;
use crate::cluster::PATIENCE;
use crate::fabric::{self, CLUSTER_AS, Protection, ROUTERS_AS};
use crate::namespace::TestNamespace;
use crate::rerouting::{Expected, RouterProbe};
use crate::runner::Scenario;
use crate::{release, web};

/// FRR and BIRD are external peers.
pub const SCENARIO: Scenario = Scenario {
    name: "bgp-routes",
    shows: "routers have each vip's route with the attributes of its Eip, with the right nodes as next hops, with weights if the Eip wants them, on behalf of nodes without a session, and as an aggregate, also beside host routes; the route of a deleted Eip stays private after an upgrade",
    first_address: 11,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let nodes: Vec<&str> = site.nodes().iter().map(ironlb_lab::Node::name).collect();
    fabric::start(ns, Protection::PLAIN).await?;
    ns.deploy_web(3).await?;
    attributes(ns).await.context("attributes")?;
    chosen_peers(ns).await.context("chosen peers")?;
    chosen_nodes(ns).await.context("chosen nodes")?;
    advertisements(ns).await.context("an aggregate beside host routes")?;
    local(ns).await.context("externalTrafficPolicy Local")?;
    let private = delete_private_eip(ns).await.context("a deleted Eip")?;
    let outcome = async {
        // This step also replaces all speakers.
        aggregate(ns, &nodes).await.context("an aggregate")?;
        stays_private(ns, private).await.context("a deleted Eip, with new speakers")?;
        on_behalf(ns, &nodes).await.context("on behalf of nodes without a session")?;
        // ironlb checks the discard routes every 10 s. The previous step has taken some of that time.
        check_discards(ns).await.context("discard routes")
    }
    .await;
    outcome.and(set_nftables(ns, true).await)
}

/// Sets the chart value `speaker.nftables.enabled`, and waits until each node has the speaker's tables, or has none.
async fn set_nftables(ns: &TestNamespace<'_>, is_on: bool) -> Result<()> {
    let values = format!("speaker.nftables.enabled={is_on},speaker.podAnnotations.upgrade=nftables-{is_on}");
    release::upgrade(ns.cluster(), &["--set", &values]).await?;
    for node in ns.cluster().site.nodes() {
        wait_for(PATIENCE, &format!("the tables of {} to follow {values}", node.name()), || async {
            Ok((node.netns().exec(&["nft", "list", "tables"]).await?.contains("ironlb-") == is_on).then_some(()))
        })
        .await?;
    }
    release::wait_until_ready(ns.cluster()).await
}

/// Creates an Eip with one address, and a Service that gets it.
async fn vip(ns: &TestNamespace<'_>, name: &str, address: &str, more: Value, service: &str) -> Result<Ipv4Addr> {
    pool(ns, name, address, more).await?;
    ns.apply(&crate::manifests::service(name, &ns.prefixed(name), service)).await?;
    ns.address_of(name).await
}

/// Creates a BGP Eip.
pub async fn pool(ns: &TestNamespace<'_>, name: &str, addresses: &str, more: Value) -> Result<()> {
    let mut spec = json!({"address": addresses, "protocol": "bgp"});
    if let (Some(spec), Some(more)) = (spec.as_object_mut(), more.as_object()) {
        spec.extend(more.clone());
    }
    ns.apply(&fabric::object(ns, "Eip", &ns.prefixed(name), spec)).await.map(drop)
}

/// Waits until the router's paths to a prefix are as `wanted`.
pub async fn paths(
    router: &Router,
    prefix: &str,
    wanted: impl Fn(&[RoutePath]) -> Result<()>,
) -> Result<Vec<RoutePath>> {
    wait_for(PATIENCE, &format!("{}'s paths to {prefix}", router.name()), || async {
        let paths = router.paths(prefix).await?;
        wanted(&paths).with_context(|| format!("{paths:?}"))?;
        Ok(Some(paths))
    })
    .await
}

/// Fails if the number of paths differs.
pub fn count(paths: &[RoutePath], wanted: usize) -> Result<()> {
    ensure!(paths.len() == wanted, "{} paths instead of {wanted}", paths.len());
    Ok(())
}

async fn attributes(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let bgp = json!({"med": 77, "communities": ["64512:1", "no-advertise"], "largeCommunities": ["64512:1:2"], "asPathPrepend": 2});
    let vip = vip(ns, "attributes", "172.22.8.1", json!({"bgp": bgp}), "").await?;
    let check_path = |path: &RoutePath| {
        let communities: BTreeSet<&str> = path.communities.iter().map(String::as_str).collect();
        ensure!(path.med == Some(77), "MED");
        ensure!(path.as_path == [CLUSTER_AS; 3], "AS path");
        // FRR prints well-known communities as names, the others print numbers.
        let no_advertise = ["65535:65282", "no-advertise", "noAdvertise"];
        ensure!(
            communities.contains("64512:1") && no_advertise.iter().any(|name| communities.contains(name)),
            "communities"
        );
        ensure!(path.large_communities == ["64512:1:2"], "large communities");
        Ok(())
    };
    for router in site.routers() {
        paths(router, &format!("{vip}/32"), |paths| {
            count(paths, site.nodes().len())?;
            paths.iter().try_for_each(check_path)
        })
        .await?;
    }
    same_as_frr(ns, &format!("{vip}/32")).await?;
    // A changed Eip changes the route in the same session.
    let before = prefixes_and_states(site.router(1)).await?;
    pool(ns, "attributes", "172.22.8.1", json!({"bgp": {"med": 78}})).await?;
    for router in site.routers() {
        paths(router, &format!("{vip}/32"), |paths| {
            ensure!(
                paths.iter().all(|path| path.med == Some(78) && path.large_communities.is_empty()),
                "the old attributes"
            );
            Ok(())
        })
        .await?;
    }
    ensure!(prefixes_and_states(site.router(1)).await? == before, "the change reset sessions");
    ns.kubectl(&["delete", "service", "attributes"]).await?;
    gone(ns, vip).await
}

/// The neighbors of a router, and how often each session came up.
async fn prefixes_and_states(router: &Router) -> Result<BTreeMap<IpAddr, Value>> {
    let sessions = router.sessions().await?;
    let ups = sessions.into_iter().map(|session| {
        let details: Value = serde_json::from_str(&session.details).unwrap_or_default();
        (session.peer, details.get("connectionsEstablished").cloned().unwrap_or_default())
    });
    Ok(ups.collect())
}

async fn gone(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    for router in ns.cluster().site.routers() {
        paths(router, &format!("{vip}/32"), |paths| count(paths, 0)).await?;
    }
    Ok(())
}

/// Leaves a Service whose Eip had only the first router as its peer. The Service also gets a second problem.
async fn delete_private_eip(ns: &TestNamespace<'_>) -> Result<Ipv4Addr> {
    let site = &ns.cluster().site;
    let bgp = json!({"peers": [fabric::peer_name(ns, site.router(1))], "communities": ["64512:9"], "med": 77});
    let vip = vip(ns, "private", "172.22.8.19", json!({"bgp": bgp}), "").await?;
    paths(site.router(1), &format!("{vip}/32"), |paths| count(paths, site.nodes().len())).await?;

    ns.kubectl(&["delete", "eip", &ns.prefixed("private")]).await?;
    ns.kubectl(&["annotate", "service", "private", "ironlb.io/addresses=192.0.2.77"]).await?;
    Ok(vip)
}

async fn stays_private(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    let site = &ns.cluster().site;
    let prefix = format!("{vip}/32");
    paths(site.router(1), &prefix, |paths| {
        ensure!(paths.iter().all(|path| path.med != Some(77)), "a path is from a speaker that has seen the Eip");
        ensure!(paths.iter().all(|path| path.communities == ["64512:9"]), "communities");
        count(paths, site.nodes().len())
    })
    .await?;
    count(&site.router(2).paths(&prefix).await?, 0)
}

async fn chosen_peers(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (one, other) = (site.router(1), site.router(2));
    let vip = vip(ns, "peers", "172.22.8.2", json!({"bgp": {"peers": [fabric::peer_name(ns, one)]}}), "").await?;
    let prefix = format!("{vip}/32");
    paths(one, &prefix, |paths| count(paths, site.nodes().len())).await?;
    ensure!(other.paths(&prefix).await?.is_empty(), "{} has the route too", other.name());
    pool(ns, "peers", "172.22.8.2", json!({"bgp": {"peers": [fabric::peer_name(ns, other)]}})).await?;
    paths(one, &prefix, |paths| count(paths, 0)).await?;
    paths(other, &prefix, |paths| count(paths, site.nodes().len())).await?;
    Ok(())
}

async fn chosen_nodes(ns: &TestNamespace<'_>) -> Result<()> {
    let node = ns.cluster().site.node(2).name();
    let selector = json!({"nodeSelector": {"matchLabels": {"kubernetes.io/hostname": node}}});
    let vip = vip(ns, "nodes", "172.22.8.3", selector, "").await?;
    fabric::wait_for_next_hops(ns, vip, &[node]).await
}

/// Both routers get the host route, and the first one also gets the aggregate, with other attributes.
async fn advertisements(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (border, inner) = (site.router(1), site.router(2));
    let bgp = json!({"bgp": {"advertisements": [
        {"communities": ["64512:32"]},
        {"communities": ["64512:24"], "aggregationLength": 24, "asPathPrepend": 2, "peers": [fabric::peer_name(ns, border)]},
    ]}});
    let with_pods: BTreeSet<String> = web::ready_pods(ns).await?.into_values().collect();

    for (name, aggregate, policy, nodes) in [
        ("beside", "172.22.11.0/24", "Cluster", site.nodes().len()),
        ("beside-local", "172.22.16.0/24", "Local", with_pods.len()),
    ] {
        let vip = vip(ns, name, aggregate, bgp.clone(), &format!("externalTrafficPolicy: {policy}")).await?;
        let host = format!("{vip}/32");
        for (router, prefix, community, path_length) in
            [(border, aggregate, "64512:24", 3), (border, &host, "64512:32", 1), (inner, &host, "64512:32", 1)]
        {
            paths(router, prefix, |paths| {
                ensure!(paths.iter().all(|path| path.communities == [community]), "communities");
                ensure!(paths.iter().all(|path| path.as_path.len() == path_length), "AS path");
                count(paths, nodes)
            })
            .await?;
        }
        ensure!(inner.paths(aggregate).await?.is_empty(), "{} has the aggregate too", inner.name());
        same_as_frr(ns, aggregate).await?;

        ns.kubectl(&["delete", "service", name]).await?;
        paths(border, aggregate, |paths| count(paths, 0)).await?;
    }
    Ok(())
}

/// Only nodes with a ready endpoint are next hops. Their weight is their number of endpoints.
async fn local(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (one, two) = (site.node(1), site.node(2));
    let bgp = json!({"bgp": {"weighted": true, "aggregationLength": 24}});
    let vip = vip(ns, "local", "172.22.9.1", bgp, "externalTrafficPolicy: Local").await?;
    second_node_joins(ns, vip, one.name(), two.name()).await.context("a second node joins")?;
    pods_on(ns, &[(one.name(), 3), (two.name(), 1)]).await?;
    web::none_is_terminating(ns).await?;
    fabric::wait_for_next_hops(ns, vip, &[one.name(), two.name()]).await?;
    let (frr, wanted) = (site.router(1), [3, 1]);
    wait_for(PATIENCE, "FRR's kernel to have the weights", || async {
        let routes = frr.kernel_routes().await?;
        let route = routes.iter().find(|route| route.destination == vip.to_string()).context("no host route")?;
        let weight = |node: &ironlb_lab::Node| {
            let hop = |hop: &&NextHop| hop.via == IpAddr::from(node.ipv4());
            route.next_hops.iter().find(hop).map_or(0, |hop| hop.weight)
        };
        let (first, second) = (weight(one), weight(two));
        // FRR 10 scales the largest weight to 254, and rounds the others down.
        ensure!(second > 0 && second == first * wanted[1] / wanted[0], "{first} to {second}");
        Ok(Some(()))
    })
    .await?;
    let report = web::attempts(fabric::probe(ns, frr, vip, "weights").await?, 600).await?;
    let pods = web::ready_pods(ns).await?;
    let by_pod = report.by_pod();
    let on_first = by_pod.iter().filter(|(pod, _)| pods.get(*pod).is_some_and(|node| node == one.name()));
    let share = on_first.map(|(_, count)| *count).sum::<usize>() as f64 / report.ok() as f64;
    println!("    of {} requests {:.0} % went to the node with 3 of 4 pods", report.ok(), share * 100.0);
    // The kernel hashes 600 pairs of ports, with a standard deviation of 1.8 %.
    ensure!((0.66..0.84).contains(&share), "unexpected distribution {by_pod:?}");
    ensure!(report.failed() == 0, "{} requests failed: {:?}", report.failed(), report.by_failure());

    pods_on(ns, &[(one.name(), 1)]).await?;
    fabric::wait_for_next_hops(ns, vip, &[one.name()]).await?;
    last_endpoint_goes(ns, vip).await?;
    ns.kubectl(&["delete", "deployment", "-l", "e2e.ironlb.io/on-node"]).await?;
    ns.kubectl(&["scale", "deployment", "web", "--replicas=3"]).await.map(drop)
}

/// The first pod starts on a second node. The speaker there waits for kube-proxy. So connections fail only while the
/// router's kernel changes its next hops.
async fn second_node_joins(ns: &TestNamespace<'_>, vip: Ipv4Addr, one: &str, two: &str) -> Result<()> {
    pods_on(ns, &[(one, 1)]).await?;
    web::none_is_terminating(ns).await?;
    fabric::wait_for_next_hops(ns, vip, &[one]).await?;
    let router_probes = RouterProbe::begin(ns, vip, "joins").await?;
    let begun = SystemTime::now();
    pods_on(ns, &[(one, 1), (two, 1)]).await?;
    fabric::wait_for_next_hops(ns, vip, &[one, two]).await?;
    RouterProbe::wait_for_answers(&router_probes).await?;
    for router_probe in router_probes {
        let router = router_probe.router().name();
        let outcome = router_probe.end(begun).await?;
        println!("    {router}: {}", outcome.client);
        Expected::Moves { changes: 2, breaks: true }.check(&outcome).context(router.to_owned())?;
    }
    Ok(())
}

/// The route disappears with the last endpoint that accepts connections.
async fn last_endpoint_goes(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    let routers = ns.cluster().site.routers().iter();
    let watches = routers.map(|router| {
        let log = ns.cluster().record(&format!("{}-routes.log", ns.record(router.name())));
        Ok((router, router.watch_routes(&log)?))
    });
    let watches = watches.collect::<Result<Vec<_>>>()?;
    let ((), gone_at) = tokio::try_join!(pods_on(ns, &[]), last_endpoint_gone(ns, "local"))?;
    gone(ns, vip).await?;
    for (router, watch) in watches {
        let change = wait_for(PATIENCE, &format!("{}'s kernel to lose the route to {vip}", router.name()), || async {
            Ok(watch.changes(&vip.to_string())?.pop().filter(|change| change.next_hops.is_empty()))
        })
        .await?;
        let after = change.at.duration_since(gone_at).unwrap_or_default();
        ns.record_time(&format!("{:?} drops the route after the last endpoint", router.software()), after);
    }
    Ok(())
}

/// Waits until no endpoint of a Service accepts connections. Returns the time of the last check that may have found
/// one.
async fn last_endpoint_gone(ns: &TestNamespace<'_>, service: &str) -> Result<SystemTime> {
    let api: Api<EndpointSlice> = Api::namespaced(ns.cluster().site.client(), ns.name());
    let of_service = ListParams::default().labels(&format!("kubernetes.io/service-name={service}"));
    let last_check = std::cell::Cell::new(SystemTime::now());
    wait_for(PATIENCE, "no endpoint to serve", || async {
        let before = last_check.replace(SystemTime::now());
        let endpoints = api.list(&of_service).await?.into_iter().flat_map(|slice| slice.endpoints);
        let mut conditions = endpoints.filter_map(|endpoint| endpoint.conditions);
        let serves = conditions.any(|conditions| conditions.ready == Some(true) || conditions.serving == Some(true));
        Ok((!serves).then_some(before))
    })
    .await
}

/// Starts so many back ends on each of these nodes, and removes all others.
async fn pods_on(ns: &TestNamespace<'_>, wanted: &[(&str, usize)]) -> Result<()> {
    ns.kubectl(&["scale", "deployment", "web", "--replicas=0"]).await?;
    for node in ns.cluster().site.nodes() {
        let replicas = wanted.iter().find(|(name, _)| *name == node.name()).map_or(0, |(_, count)| *count);
        let name = format!("web-{}", node.name());
        let mut deployment: Value =
            serde_json::from_str(&ns.kubectl(&["get", "deployment", "web", "-o", "json"]).await?)?;
        deployment["metadata"] = json!({"name": name, "labels": {"e2e.ironlb.io/on-node": node.name()}});
        deployment["spec"]["replicas"] = json!(replicas);
        deployment["spec"]["selector"] = json!({"matchLabels": {"app": "web", "on": node.name()}});
        deployment["spec"]["template"]["metadata"]["labels"] = json!({"app": "web", "on": node.name()});
        deployment["spec"]["template"]["spec"]["nodeSelector"] = json!({"kubernetes.io/hostname": node.name()});
        deployment["status"] = Value::Null;
        ns.apply(&deployment.to_string()).await?;
    }
    let total: usize = wanted.iter().map(|(_, count)| count).sum();
    wait_for(PATIENCE, &format!("the back ends to be on {wanted:?}"), || async {
        let pods = web::ready_pods(ns).await?;
        let of = |name: &str| pods.values().filter(|on| *on == name).count();
        Ok((pods.len() == total && wanted.iter().all(|(name, count)| of(name) == *count)).then_some(()))
    })
    .await
}

/// The aggregate of the Eip `many`.
const AGGREGATE: &str = "172.22.10.0/24";

/// One route for many vips. Packets to an unused address or port cross the LAN once. Without nftables, that needs the
/// discard routes of `docs/bgp.md`, and the Eip reports missing ones. Processes on the nodes still reach the vips.
async fn aggregate(ns: &TestNamespace<'_>, nodes: &[&str]) -> Result<()> {
    let site = &ns.cluster().site;
    pool(ns, "many", AGGREGATE, json!({"bgp": {"aggregationLength": 24}})).await?;
    for name in ["many-1", "many-2"] {
        ns.apply(&crate::manifests::service(name, &ns.prefixed("many"), "")).await?;
    }
    let vips = [ns.address_of("many-1").await?, ns.address_of("many-2").await?];
    for router in site.routers() {
        paths(router, AGGREGATE, |paths| count(paths, nodes.len())).await?;
        for vip in vips {
            ensure!(
                !router.kernel_routes().await?.iter().any(|route| route.destination == vip.to_string()),
                "a host route for {vip}"
            );
        }
    }
    // A route back to the router, as a default route often is.
    let back = site.router(1).ipv4().to_string();
    for node in site.nodes() {
        node.exec(&["ip", "route", "replace", "172.22.0.0/16", "via", &back]).await?;
    }
    wait_for(PATIENCE, "the nftables rules to prevent loops", || async {
        let crossings = crossings(ns, vips[0]).await?;
        ensure!(crossings.len() >= 4 && crossings.iter().all(|times| *times == 1), "crossings: {crossings:?}");
        Ok(Some(()))
    })
    .await?;
    wait_for_missing_discards(ns, None).await?;

    set_nftables(ns, false).await?;
    for router in site.routers() {
        paths(router, AGGREGATE, |paths| count(paths, nodes.len())).await?;
    }
    wait_for_missing_discards(ns, Some(nodes.len())).await?;
    let event = ns.cluster_event(&ns.prefixed("many"), "DiscardRouteMissing").await?;
    ensure!(event.contains(AGGREGATE), "the Event is {event}");
    let looping = crossings(ns, vips[0]).await?;
    ensure!(looping.iter().any(|times| *times > 2), "without a discard route packets cross the LAN {looping:?} times");
    for node in site.nodes() {
        for rule in DISCARD {
            node.exec(&[["ip", "rule", "add"].as_slice(), rule].concat()).await?;
        }
    }
    let crossings = crossings(ns, vips[0]).await?;
    println!("    without discard routes packets crossed the LAN {looping:?} times, with them {crossings:?}");
    ensure!(
        crossings.len() >= 4 && crossings.iter().all(|times| *times <= 2),
        "they crossed the LAN {crossings:?} times"
    );
    let connect = format!("echo > /dev/tcp/{}/80", vips[0]);
    wait_for(PATIENCE, "an answer to a node itself", || async {
        site.nodes()[0].exec(&["timeout", "2", "bash", "-c", &connect]).await.map(Some)
    })
    .await?;
    Ok(())
}

/// The rules of `docs/bgp.md`: a node discards forwarded packets to the aggregate, but sends its own.
const DISCARD: [&[&str]; 2] =
    [&["pref", "100", "iif", "lo", "to", AGGREGATE, "lookup", "main"], &["pref", "101", "to", AGGREGATE, "blackhole"]];

/// Waits until the Eip reports this number of nodes without a discard route, or no longer reports any.
async fn wait_for_missing_discards(ns: &TestNamespace<'_>, nodes: Option<usize>) -> Result<()> {
    wait_for(PATIENCE, &format!("the Eip to report missing discard routes on {nodes:?} nodes"), || async {
        let conditions = ns.eip_status(&ns.prefixed("many")).await?.conditions.unwrap_or_default();
        let condition = conditions.iter().find(|shown| shown.type_ == "DiscardRouteMissing");
        let begins = nodes.map(|nodes| format!("{nodes} nodes ("));
        let is_so = match &begins {
            Some(begins) => condition.is_some_and(|condition| condition.message.starts_with(begins)),
            None => condition.is_none(),
        };
        ensure!(is_so, "{condition:?}");
        Ok(Some(()))
    })
    .await
}

/// How often some packets cross the LAN: to an unused address of the aggregate, and to an unused port of a vip.
async fn crossings(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<Vec<usize>> {
    let client = ns.cluster().site.router(1).client()?;
    let unused: Ipv4Addr = "172.22.10.200".parse()?;
    let mut capture = ns.cluster().capture(&ns.record("unused"))?;
    // No host answers.
    let _ = client.exec(&["ping", "-c", "3", "-i", "0.2", "-W", "1", &unused.to_string()]).await;
    let before = capture.look(|recording| recording.crossings_to(vip).len())?;
    ensure!(before == 0, "{before} packets to {vip} before the test sent one");
    // Ends before the SYN is repeated.
    let _ = client.exec(&["timeout", "0.8", "bash", "-c", &format!("echo > /dev/tcp/{vip}/81")]).await;
    capture.look(|recording| [recording.crossings_to(unused), recording.crossings_to(vip)].concat()).map_err(Into::into)
}

/// Checks that the Eip reports no missing route, and restores the nodes.
async fn check_discards(ns: &TestNamespace<'_>) -> Result<()> {
    let outcome = wait_for_missing_discards(ns, None).await;
    for node in ns.cluster().site.nodes() {
        node.exec(&["ip", "route", "del", "172.22.0.0/16"]).await?;
        for rule in DISCARD {
            node.exec(&[["ip", "rule", "del"].as_slice(), rule].concat()).await?;
        }
    }
    outcome
}

/// The session of one node carries the next hops of all nodes, but only with `sendMax`.
async fn on_behalf(ns: &TestNamespace<'_>, nodes: &[&str]) -> Result<()> {
    let site = &ns.cluster().site;
    let (frr, first) = (site.router(1), site.node(1));
    let neighbor = Neighbor { hold_time: fabric::HOLD_TIME, add_path: true, ..Neighbor::new(first.ipv4(), CLUSTER_AS) };
    frr.start(RouterConfig::new(ROUTERS_AS).neighbor(neighbor)).await?;
    let family = json!({"config": {"family": {"afi": "AFI_IP", "safi": "SAFI_UNICAST"}, "enabled": true},
                        "addPaths": {"config": {"sendMax": 10}}});
    let spec = json!({
        "conf": {"peerAs": ROUTERS_AS, "neighborAddress": frr.ipv4()},
        "timers": {"config": {"connectRetry": "1"}}, "afiSafis": [family],
        "nodeSelector": {"matchLabels": {"kubernetes.io/hostname": first.name()}},
    });
    ns.apply(&fabric::object(ns, "BgpPeer", &fabric::peer_name(ns, frr), spec)).await?;
    frr.established(first.ipv4()).await?;
    let vip = vip(ns, "behalf", "172.22.8.4", json!({}), "").await?;
    fabric::wait_for_next_hops(ns, vip, nodes).await?;
    let selector = json!({"matchLabels": {"kubernetes.io/hostname": first.name()}});
    let without_send_max = json!({"spec": {"afiSafis": null, "nodeSelector": selector}}).to_string();
    for router in site.routers() {
        site.kubectl(&[
            "patch",
            "bgppeer",
            &fabric::peer_name(ns, router),
            "--type=merge",
            "--patch",
            &without_send_max,
        ])
        .await?;
    }
    fabric::wait_for_next_hops(ns, vip, &[first.name()]).await
}
