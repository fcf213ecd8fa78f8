//! The requests that fail after a lost link, on a site with BGP and without BFD.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Result, ensure};
use ironlb_e2e::cluster::{PATIENCE, TestCluster};
use ironlb_e2e::fabric::{self, CLUSTER_AS, ROUTERS_AS};
use ironlb_lab::{Neighbor, Router, RouterConfig, wait_for};
use tokio::time::{Instant, sleep, sleep_until};

use crate::clients::{Clients, check_health};
use crate::product::{Pool, Protocol};
use crate::workload::{self, FAILING_NODE, NODES, ON_OTHER_NODES, SETTLE, Services};

pub(crate) const POOL: Pool =
    Pool { first: Ipv4Addr::new(172, 22, 0, 2), last: Ipv4Addr::new(172, 22, 0, 10), protocol: Protocol::Bgp };

/// The router's hold time in seconds, which is the default of FRR and Cisco. A session uses the lower of both offers.
const ROUTER_HOLD_TIME: u16 = 180;
/// Chosen: longer than the default hold time of each product.
const WINDOW: Duration = Duration::from_mins(2);

/// Pulls the cable of one of three nodes that advertise an address. Returns the percentage of failed or slow requests.
///
/// The node has no pod. So the result depends neither on ironlb's pod failover, nor on when Kubernetes notices the node.
pub(crate) async fn measure(cluster: &TestCluster) -> Result<f64> {
    let router = cluster.site.router(1);
    let neighbors = cluster.site.nodes().iter().map(|node| Neighbor {
        hold_time: ROUTER_HOLD_TIME,
        passive: true,
        ..Neighbor::new(node.ipv4(), CLUSTER_AS)
    });
    router.start(neighbors.fold(RouterConfig::new(ROUTERS_AS), RouterConfig::neighbor)).await?;
    workload::deploy(cluster, ON_OTHER_NODES, 2, &NODES[1..]).await?;
    let vip = Services::new(cluster, POOL).create(ON_OTHER_NODES, "Cluster").await?;
    wait_for_next_hops(router, vip, NODES.len(), PATIENCE).await?;
    sleep(SETTLE).await;

    let client = router.client()?;
    check_health(cluster, &client, vip, 2).await?;
    let session = fabric::session(router, cluster.site.node_named(FAILING_NODE)?).await?;
    let session: serde_json::Value = serde_json::from_str(&session.details)?;
    println!("  hold time of the session: {} ms", session["bgpTimerHoldTimeMsecs"]);

    let clients = Clients::start(cluster, &client, "bgp-lost-link", vip)?;
    cluster.site.cable(FAILING_NODE, false)?;
    let begun = Instant::now();
    wait_for_next_hops(router, vip, NODES.len() - 1, WINDOW).await?;
    println!("  the router removed the node's route after {:.0?}", begun.elapsed());
    sleep_until(begun + WINDOW).await;
    Ok(clients.stop().await?.print_failed_percent("lost link, BGP"))
}

async fn wait_for_next_hops(router: &Router, vip: Ipv4Addr, count: usize, within: Duration) -> Result<()> {
    wait_for(within, &format!("{count} next hops for {vip}"), || async {
        let next_hops = fabric::next_hops(router, vip).await?;
        ensure!(next_hops.len() == count, "the router has {next_hops:?}");
        Ok(Some(()))
    })
    .await
}
