//! One BGP session carries both families: between global IPv6 addresses, and between link-local ones.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use anyhow::{Context, Result, ensure};
use ironlb_lab::{Neighbor, Node, Router, RouterConfig, wait_for};
use serde_json::{Value, json};

use super::routes::{count, paths, pool};
use crate::cluster::PATIENCE;
use crate::fabric::{self, CLUSTER_AS, HOLD_TIME, ROUTERS_AS};
use crate::namespace::{TestNamespace, addresses};
use crate::runner::Scenario;
use crate::web;

/// FRR has global addresses, BIRD has link-local ones.
pub const SCENARIO: Scenario = Scenario {
    name: "bgp-families",
    shows: "IPv4 and IPv6 vips on one session over IPv6, by global and by link-local addresses: routes over all nodes in the routers' kernels, and clients behind them are answered in both families",
    first_address: 15,
    run: |ns| Box::pin(run(ns)),
};

/// The number of connections for each address and router.
const CONNECTIONS: usize = 60;

/// Starts both routers and applies their BgpPeers, for both families.
pub(crate) async fn start_sessions(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (frr, bird) = (site.router(1), site.router(2));
    let nodes = site.nodes();
    let both = |address: IpAddr| Neighbor {
        ipv4: true,
        ipv6: true,
        hold_time: HOLD_TIME,
        ..Neighbor::new(address, CLUSTER_AS)
    };
    let global = nodes.iter().map(|node| both(node.ipv6().into()));
    frr.start(global.fold(RouterConfig::new(ROUTERS_AS), RouterConfig::neighbor)).await?;
    let near = nodes.iter().map(|node| both(link_local(node.ipv4()).into()));
    bird.start(near.fold(RouterConfig::new(ROUTERS_AS), RouterConfig::neighbor)).await?;

    ns.apply(&fabric::object(ns, "BgpConf", "default", json!({"as": CLUSTER_AS}))).await?;
    let by_global = json!({"peerAs": ROUTERS_AS, "neighborAddress": frr.ipv6()});
    ns.apply(&peer(ns, frr, by_global)).await?;
    let by_interface =
        json!({"peerAs": ROUTERS_AS, "neighborAddress": link_local(bird.ipv4()), "neighborInterface": "eth0"});
    ns.apply(&peer(ns, bird, by_interface)).await.map(drop)
}

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let (frr, bird, nodes) = (site.router(1), site.router(2), site.nodes());
    start_sessions(ns).await?;
    pool(ns, "both", "172.22.14.1,fd22:14::1", json!({})).await?;
    ns.deploy_web(3).await?;
    let families = "ipFamilyPolicy: RequireDualStack";
    ns.apply(&crate::manifests::service("both", &ns.prefixed("both"), families)).await?;
    let (v4, v6): (IpAddr, IpAddr) = ("172.22.14.1".parse()?, "fd22:14::1".parse()?);
    wait_for(PATIENCE, "an address of each family", || async {
        let held: BTreeSet<String> = addresses(&ns.get_service("both").await?).into_iter().collect();
        Ok((held == BTreeSet::from([v4.to_string(), v6.to_string()])).then_some(()))
    })
    .await?;
    for node in nodes {
        frr.established(node.ipv6()).await?;
        bird.established(link_local(node.ipv4())).await.context("between link-local addresses")?;
    }

    let by = |address: fn(&Node) -> IpAddr| nodes.iter().map(address).collect::<BTreeSet<IpAddr>>();
    leads(frr, v4, &[by(|node| node.ipv4().into())]).await?;
    // RFC 2545 allows two next hops. Each router chooses one of them.
    leads(frr, v6, &[by(|node| node.ipv6().into()), by(|node| link_local(node.ipv4()).into())]).await?;
    // Only an unnumbered peer gets IPv6 next hops for IPv4. The interop tests show that.
    leads(bird, v4, &[by(|node| node.ipv4().into())]).await.context("IPv4 between link-local addresses")?;
    leads(bird, v6, &[by(|node| link_local(node.ipv4()).into()), by(|node| node.ipv6().into())]).await?;
    paths(frr, &format!("{v6}/128"), |paths| {
        count(paths, nodes.len())?;
        let both = |node: &Node| [node.ipv6().into(), link_local(node.ipv4()).into()];
        let has_both = |node: &Node| paths.iter().any(|path| both(node).iter().all(|hop| path.next_hops.contains(hop)));
        ensure!(nodes.iter().all(has_both), "not the global and the link-local address of each node");
        Ok(())
    })
    .await?;
    super::sent::same_as_frr(ns, &format!("{v6}/128")).await?;
    for router in [frr, bird] {
        for vip in [v4, v6] {
            is_answered(ns, router, vip).await.with_context(|| format!("{vip} behind {}", router.name()))?;
        }
    }
    Ok(())
}

/// The link-local address that the kernel makes from the MAC address of this host.
fn link_local(of: Ipv4Addr) -> Ipv6Addr {
    let [.., number] = of.octets();
    Ipv6Addr::from([0xfe80, 0, 0, 0, 0, 0x00ff, 0xfe00, u16::from(number)])
}

fn peer(ns: &TestNamespace<'_>, router: &Router, conf: Value) -> String {
    let family = |afi: &str| json!({"config": {"family": {"afi": afi, "safi": "SAFI_UNICAST"}}});
    let spec = json!({
        "conf": conf,
        "timers": {"config": {"holdTime": HOLD_TIME.to_string(), "connectRetry": "1"}},
        "afiSafis": [family("AFI_IP"), family("AFI_IP6")],
    });
    fabric::object(ns, "BgpPeer", &fabric::peer_name(ns, router), spec)
}

/// Waits until the router's kernel has one of these sets of next hops for the vip.
async fn leads(router: &Router, vip: IpAddr, wanted: &[BTreeSet<IpAddr>]) -> Result<()> {
    wait_for(PATIENCE, &format!("{} to have all next hops for {vip}", router.name()), || async {
        let next_hops = fabric::next_hops(router, vip).await?;
        ensure!(wanted.contains(&next_hops), "it has {next_hops:?}");
        Ok(Some(()))
    })
    .await
}

/// Checks that every connection from behind the router is answered, and that every pod answers some.
async fn is_answered(ns: &TestNamespace<'_>, router: &Router, vip: IpAddr) -> Result<()> {
    let name = if vip.is_ipv4() { "ipv4" } else { "ipv6" };
    let report = web::attempts(fabric::probe(ns, router, vip, name).await?, CONNECTIONS).await?;
    ensure!(report.failed() == 0, "{} of {} failed: {:?}", report.failed(), report.attempts.len(), report.by_failure());
    let by_pod: BTreeMap<_, _> = report.by_pod();
    ensure!(by_pod.len() == 3, "answered by {by_pod:?}");
    Ok(())
}
