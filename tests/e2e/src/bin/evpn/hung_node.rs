//! A node hangs, and its port keeps the carrier. So the other leaves still answer ARP and NDP for it.

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ironlb_e2e::cluster::CLIENT;
use ironlb_e2e::long_connection::BusyConnections;
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::runner::Scenario;
use ironlb_e2e::scenarios::connections::layer2::drain_all_except;
use ironlb_e2e::scenarios::connections::pod_failover::{connection_to, has_rules};
use ironlb_e2e::web;
use ironlb_lab::netns::NIC;
use ironlb_lab::probe::{ONE_SYN, Probe};
use ironlb_lab::{PATIENCE, stray, wait_for};

use crate::{LOCAL, owned_by, serve};

pub(crate) const SCENARIOS: [Scenario; 2] = [
    Scenario {
        name: "hung-pod-failover",
        shows: "new connections avoid the pod of a node that hangs, until the node returns",
        first_address: 150,
        run: |ns| Box::pin(pod_failover(ns)),
    },
    Scenario {
        name: "hung-draining",
        shows: "connection draining skips a former owner that hangs",
        first_address: 151,
        run: |ns| Box::pin(draining(ns)),
    },
];

/// Chosen: by then, a speaker that accepts the answers of a leaf would count the node as alive again.
const SETTLED: Duration = Duration::from_secs(5);

/// Chosen: 3 s, in which a dead pod would get a hundred connections.
const SERIES: usize = 300;

async fn pod_failover(ns: &TestNamespace<'_>) -> Result<()> {
    let (site, vips) = (&ns.cluster().site, serve(ns, "n1", "").await?);
    let client = site.netns(CLIENT);
    for vip in vips {
        connection_to("web-n3", &client, vip).await?;
    }
    leaf_knows(ns, "n3").await?;

    site.isolate("n3")?;
    tokio::time::sleep(SETTLED).await;
    for vip in vips {
        let log = ns.cluster().record(&ns.record("tcp.log"));
        wait_for(PATIENCE, &format!("{SERIES} answers of {vip} in a row"), || async {
            let report = web::attempts(Probe::start(&client, (vip, 80).into(), &log, ONE_SYN)?, SERIES).await?;
            ensure!(report.failed() == 0, "{report}");
            Ok(Some(()))
        })
        .await?;
    }
    ensure!(has_rules(ns).await?, "n1 has no rules for pod failover");
    ensure!(web::ready_pods(ns).await?.contains_key("web-n3"), "Kubernetes has noticed the failure first");
    leaf_knows(ns, "n3").await?;

    site.heal()?;
    wait_for(PATIENCE, "the rules to end", || async { Ok((!has_rules(ns).await?).then_some(())) }).await
}

/// The vips go from n3 to n2, and to n1. In the ring, n2 is then between the owner and the connections of n3.
async fn draining(ns: &TestNamespace<'_>) -> Result<()> {
    let (site, vips) = (&ns.cluster().site, serve(ns, "n3", LOCAL).await?);
    let (client, mut open) = (site.netns(CLIENT), BusyConnections::default());
    relearn(ns, &vips, "n3").await?;
    open.open(&client, &vips, 3)?;
    for node in ["n2", "n1"] {
        drain_all_except(ns, &[node]).await?;
        owned_by(ns, &vips, node).await?;
        relearn(ns, &vips, node).await?;
    }
    let broken = open.broken(PATIENCE).await;
    ensure!(broken.is_empty(), "after the moves: {broken:#?}");
    leaf_knows(ns, "n2").await?;

    site.isolate("n2")?;
    tokio::time::sleep(SETTLED).await;
    let broken = open.broken(PATIENCE).await;
    ensure!(broken.is_empty(), "while n2 hangs: {broken:#?}");
    let unknown = try_join_all(vips.map(|vip| stray::send_until_reset(&client, (vip, 80).into())));
    tokio::time::timeout(PATIENCE, unknown).await.context("an unknown connection got no RST")??;
    leaf_knows(ns, "n2").await?;
    site.heal()
}

/// Fails unless the leaf of n1 has the entries with which it answers for this node.
async fn leaf_knows(ns: &TestNamespace<'_>, node: &str) -> Result<()> {
    let site = &ns.cluster().site;
    for address in site.node_named(node)?.addresses() {
        let entry = site.switch_of("n1").exec(&["ip", "neighbor", "show", &address.to_string()]).await?;
        ensure!(entry.contains("extern_learn"), "the leaf of n1 has not learned {address} from EVPN: {entry:?}");
    }
    Ok(())
}

/// Gives the client the MAC address of this node, because an IPv6 host in the subnet gets no announcement.
async fn relearn(ns: &TestNamespace<'_>, vips: &[IpAddr], node: &str) -> Result<()> {
    let site = &ns.cluster().site;
    let mac = site.node_named(node)?.mac();
    for vip in vips {
        let replace = format!("ip neighbor replace {vip} dev {NIC} lladdr {mac} nud reachable");
        site.netns(CLIENT).exec(&["sh", "-c", &replace]).await?;
    }
    Ok(())
}
