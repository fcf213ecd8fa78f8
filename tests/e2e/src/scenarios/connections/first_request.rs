//! A pipeline creates a Service with one pod, and connects before kube-proxy knows the address.

use std::net::IpAddr;

use anyhow::{Result, ensure};
use ironlb_lab::wait_for;
use serde_json::json;

use super::bgp::next_hops;
use super::pod_failover::{exchange, open_flow};
use super::rollout::hold_kube_proxy;
use super::{answer_ping_and_refuse_other_ports, connecting_gives};
use crate::cluster::{CLIENT, PATIENCE};
use crate::long_connection::LongConnection;
use crate::manifests;
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::bgp::families::start_sessions;
use crate::scenarios::bgp::routes::pool;

/// TCP and UDP, IPv4 and IPv6, Layer 2 and BGP.
pub const SCENARIO: Scenario = Scenario {
    name: "first-request",
    shows: "a socket that sends before kube-proxy has its rule gets its reply afterwards, and closed ports are refused meanwhile",
    first_address: 183,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let outcome = steps(ns).await;
    outcome.and(hold_kube_proxy(ns, false).await)
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    let on_lan: [IpAddr; 2] = [ns.vip(0).into(), "fd00::183".parse()?];
    let routed: [IpAddr; 2] = ["172.22.183.1".parse()?, "fd22:183::1".parse()?];
    start_sessions(ns).await?;
    ns.deploy_web(1).await?;
    create_pending_service(ns, "layer2").await?;
    create_pending_service(ns, "bgp").await?;

    hold_kube_proxy(ns, true).await?;
    for (protocol, [v4, v6]) in [("layer2", on_lan), ("bgp", routed)] {
        pool(ns, protocol, &format!("{v4},{v6}"), json!({"protocol": protocol})).await?;
    }
    next_hops(ns, &routed, 3).await?;
    all_speakers_have_rules(ns, &[on_lan, routed].concat()).await?;

    let mut sockets = Vec::new();
    for (client, vips) in [(site.netns(CLIENT), on_lan), (site.router(1).client()?, routed)] {
        answer_ping_and_refuse_other_ports(&client, &vips).await?;
        for vip in vips {
            let host = client.clone();
            let connection = tokio::task::spawn_blocking(move || LongConnection::open(&host, (vip, 80).into()));
            let flow = open_flow(&client, vip)?;
            ensure!(exchange(&flow).is_err(), "kube-proxy already knows {vip}");
            sockets.push((vip, connection, flow));
        }
    }
    no_node_remembers(ns, &[on_lan, routed].concat()).await?;

    hold_kube_proxy(ns, false).await?;
    for (vip, connection, flow) in sockets {
        connection.await??;
        wait_for(PATIENCE, &format!("a UDP reply of {vip}"), || async { exchange(&flow).map(Some) }).await?;
    }
    Ok(())
}

/// Waits until each kube-proxy has the pod, because it would otherwise refuse the connection for a moment.
async fn create_pending_service(ns: &TestNamespace<'_>, name: &str) -> Result<()> {
    let service = manifests::service(name, &ns.prefixed(name), "ipFamilyPolicy: RequireDualStack");
    ns.apply(&manifests::with_udp(&service)).await?;
    let cluster_ips = ns.kubectl(&["get", "service", name, "-o", "jsonpath={.spec.clusterIPs[*]}"]).await?;
    for node in ns.cluster().site.nodes() {
        for address in cluster_ips.split_whitespace() {
            connecting_gives(&node.netns(), (address.parse::<IpAddr>()?, 80).into(), Ok(())).await?;
        }
    }
    Ok(())
}

async fn all_speakers_have_rules(ns: &TestNamespace<'_>, vips: &[IpAddr]) -> Result<()> {
    for node in ns.cluster().site.nodes() {
        wait_for(PATIENCE, &format!("the rules of {} to have the ports", node.name()), || async {
            let sets = node.netns().exec(&["nft", "list", "ruleset"]).await?;
            Ok(vips.iter().all(|vip| sets.contains(&format!("{vip} . udp . 53"))).then_some(()))
        })
        .await?;
    }
    Ok(())
}

/// Some versions of kube-proxy delete an untranslated UDP entry later, so a reply alone does not show the drop.
async fn no_node_remembers(ns: &TestNamespace<'_>, vips: &[IpAddr]) -> Result<()> {
    for node in ns.cluster().site.nodes() {
        for vip in vips {
            let entries = node.netns().exec(&["conntrack", "-L", "-p", "udp", "-d", &vip.to_string()]).await?;
            ensure!(entries.trim().is_empty(), "{} has an entry without NAT: {entries}", node.name());
        }
    }
    Ok(())
}
