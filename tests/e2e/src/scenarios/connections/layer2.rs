//! Connections to Layer 2 addresses that move.

use std::io::ErrorKind;
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_lab::wait_for;
use ironlb_model::well_known::{annotation, label};
use serde_json::json;

use super::{
    Clients, answer_ping_and_refuse_other_ports, connecting_gives, ping, pod_on_every_node, reports, service, upgrade,
};
use crate::cluster::{ASKER, CLIENT, PATIENCE};
use crate::long_connection::{Broken, LongConnection};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::diagnosis::explain::{Plugin, contains};
use crate::{owner, release, row, web};

/// IPv4 and IPv6, both traffic policies, and a pod on each of three nodes.
pub const SCENARIO: Scenario = Scenario {
    name: "layer2-connections",
    shows: "open connections survive each planned move and an upgrade; behind a source filter a cordon moves nothing and none hangs; unknown connections are reset; a dead node's pod fails no connection; vips answer ping and refuse other ports",
    first_address: 220,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let outcome = steps(ns).await;
    outcome.and(restore_nodes(ns).await)
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    drain_all_except(ns, &["n1"]).await?;
    row::eip(ns, "both", json!({"address": format!("{}, fd00::220:1-fd00::220:3", ns.range(3))})).await?;
    let mut clients = Clients::new(ns, site.netns(CLIENT), site.netns(ASKER)).await?;
    let vips = clients.vips();
    owned_by(ns, &vips, &["n1"]).await?;
    answer_ping_and_refuse_other_ports(&clients.host, &vips).await?;
    source_ranges(&clients).await?;
    planned_moves(&mut clients).await?;
    clients.unknown_are_reset("RST", &vips).await?;
    deleted_pods(&mut clients).await?;
    source_filter(&mut clients).await?;
    move_to(ns, &vips, "n2").await?;
    restore_nodes(ns).await?;
    clients.outlive("n2", owned_by(ns, &vips, &["n1", "n3"])).await
}

/// Only the other host is in `loadBalancerSourceRanges`.
async fn source_ranges(clients: &Clients<'_>) -> Result<()> {
    let ranges = "loadBalancerSourceRanges: [192.168.0.202/32, 'fd00::202/128']";
    let vips = service(clients.ns, "restricted", "both", ranges).await?;
    answer_ping_and_refuse_other_ports(&clients.other_host, &vips).await?;
    for vip in vips {
        let output = ping(&clients.host, vip).await?;
        ensure!(!output.to_lowercase().contains("from "), "{vip} is not silent: {output}");
        connecting_gives(&clients.host, (vip, 81).into(), Err(ErrorKind::TimedOut)).await?;
    }

    closed_family(clients, vips).await?;
    clients.ns.kubectl(&["delete", "service", "restricted"]).await.map(drop)
}

/// With only IPv4 ranges, kube-proxy would admit every IPv6 client.
async fn closed_family(clients: &Clients<'_>, [ipv4, ipv6]: [IpAddr; 2]) -> Result<()> {
    let allow = async |ranges: &[&str]| {
        let patch = json!({"spec": {"loadBalancerSourceRanges": ranges}}).to_string();
        clients.ns.kubectl(&["patch", "service", "restricted", "--type=merge", "--patch", &patch]).await
    };
    let mut open = LongConnection::open(&clients.other_host, (ipv6, 80).into())?;
    open.works()?;

    allow(&["192.168.0.202/32"]).await?;
    connecting_gives(&clients.other_host, (ipv4, 80).into(), Ok(())).await?;
    connecting_gives(&clients.other_host, (ipv6, 80).into(), Err(ErrorKind::ConnectionRefused)).await?;
    // ironlb's table does not see a node's own connections, so only `ipMode` sends them to the owner.
    let node = clients.ns.cluster().site.netns("n2");
    connecting_gives(&node, (ipv6, 80).into(), Err(ErrorKind::ConnectionRefused)).await?;
    open.works()?;

    allow(&["192.168.0.202/32", "fd00::202/128"]).await?;
    connecting_gives(&clients.other_host, (ipv6, 80).into(), Ok(())).await
}

/// The vips go from n1 to n2, to n3 and back to n1. So each node has connections during the later events.
async fn planned_moves(clients: &mut Clients<'_>) -> Result<()> {
    let (ns, vips) = (clients.ns, clients.vips());
    let plugin = Plugin::unpack(ns).await?;
    clients.survive("drain annotation", move_to(ns, &vips, "n2")).await?;
    let hand_over = async |command: &[&str], from: &str, to: &str| {
        drain_all_except(ns, &[from, to]).await?;
        ns.kubectl(command).await?;
        owned_by(ns, &vips, &[to]).await
    };
    let exclude = format!("{}=", label::EXCLUDE_FROM_LOAD_BALANCERS);
    clients.survive("exclude label", hand_over(&["label", "node", "n2", &exclude], "n2", "n3")).await?;
    clients.survive("cordon", hand_over(&["cordon", "n3"], "n3", "n1")).await?;
    operator_sees_forwarding(ns).await?;
    clients.survive("upgrade", upgrade(ns)).await?;
    restore_nodes(ns).await?;
    // The command reads the Speakers, which may still show the drains.
    let rebalance = wait_for(PATIENCE, "the vips to be on all nodes", || async {
        plugin.call(&["rebalance", "--yes"]).await?;
        let mut speakers = owner::speakers(ns.cluster()).await?.into_values();
        Ok(speakers.all(|status| status.layer2.and_then(|layer2| layer2.owned?.pop()).is_some()).then_some(()))
    });
    clients.survive("rebalance", rebalance).await
}

/// n1 forwards packets to the cordoned n3.
async fn operator_sees_forwarding(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    reports(ns, "n3", |status| status.receiving == Some(true)).await?;
    contains(&ns.kubectl(&["get", "speakers"]).await?, &["FORWARDED"])?;
    // The exit code depends on other findings.
    let doctor =
        format!("kubectl -n {} exec deployment/ironlb-controller -- ironlb doctor || true", release::NAMESPACE);
    wait_for(PATIENCE, "the metrics and doctor to show the forwarding", || async {
        for (node, direction) in [(1, "sent"), (3, "received")] {
            let metrics = release::speaker_metrics(site.node(node)).await?;
            ensure!(metrics.sum("ironlb_speaker_forwarded_packets_total", &[direction]) > 0.0, "none was {direction}");
        }
        contains(&site.shell(&ns.directory()?, &doctor).await?, &["WARNING RebootNotSafe"]).map(Some)
    })
    .await
}

/// The owner's pod of the back end terminates, and then the speaker of the next owner.
async fn deleted_pods(clients: &mut Clients<'_>) -> Result<()> {
    let (ns, vips, local_vips) = (clients.ns, clients.vips(), clients.local_vips);
    move_to(ns, &vips, "n1").await?;
    let terminate = async {
        restore_nodes(ns).await?;
        ns.kubectl(&["delete", "pod", "web-n1", "--grace-period=3600", "--wait=false"]).await?;
        owned_by(ns, &local_vips, &["n2", "n3"]).await
    };
    clients.survive("terminating pod", terminate).await?;

    move_to(ns, &vips, "n2").await?;
    // A node without a speaker may reset the connections of other nodes.
    let earlier = std::mem::take(&mut clients.open);
    let node = ns.cluster().site.node(2);
    let delete = async {
        restore_nodes(ns).await?;
        let speaker = release::speaker_on(node).await?;
        // The test sends the kubelet's SIGTERM, so no new speaker starts before the vips have moved.
        node.kubelet().freeze()?;
        ns.cluster().site.kubectl(&["-n", release::NAMESPACE, "delete", "pod", &speaker.pod, "--wait=false"]).await?;
        node.terminate(speaker.lab_pid)?;
        owned_by(ns, &vips, &["n1", "n3"]).await
    };
    clients.survive("deleted speaker pod", delete).await?;
    node.kubelet().thaw()?;
    release::wait_until_ready(ns.cluster()).await?;
    let broken = clients.open.broken(PATIENCE).await;
    ensure!(broken.is_empty(), "after the start of the new speaker: {broken:#?}");
    drop((earlier, std::mem::take(&mut clients.open)));

    let node = ns.cluster().site.node(1);
    let web = node.containers().await?.into_iter().find(|found| found.pod == "web-n1" && found.name.is_some());
    node.kill(web.context("the terminating pod has ended")?.lab_pid)?;
    web::none_is_terminating(ns).await?;
    clients.unknown_are_reset("RST with an earlier owner without a pod", &local_vips).await?;
    pod_on_every_node(ns).await?;
    web::every_node_forwards(ns, 3).await
}

/// The switch drops forwarded packets. The simulation shows that already the first cordon keeps the vips, because that
/// depends on time.
async fn source_filter(clients: &mut Clients<'_>) -> Result<()> {
    let (ns, vips) = (clients.ns, clients.vips());
    let site = &ns.cluster().site;
    move_to(ns, &vips, "n1").await?;
    restore_nodes(ns).await?;
    vips.iter().try_for_each(|vip| site.filter_sources(*vip))?;
    // Two neighbors, two directions, and two families.
    check_paths_until(ns, "n3", |blocked| blocked >= 8).await?;
    contains(&ns.kubectl(&["get", "speaker", "n1", "-o", "yaml"]).await?, &["NftablesRulesMissing", "hypervisor"])?;
    let cordon = async {
        ns.kubectl(&["cordon", "n1"]).await?;
        // Longer than a move waits for its check.
        tokio::time::sleep(Duration::from_secs(6)).await;
        Ok(())
    };
    clients.survive("cordon behind a source filter", cordon).await?;

    move_to(ns, &vips, "n2").await?;
    let open = std::mem::take(&mut clients.open);
    let broken = open.broken(PATIENCE).await;
    let reset = broken.iter().filter(|connection| matches!(connection, Broken::Failed(_)));
    ensure!(reset.count() == open.count(), "not all moved connections were reset: {broken:#?}");
    site.heal()?;
    check_paths_until(ns, "n3", |blocked| blocked == 0).await
}

/// Cordons a node until all Speakers together report a wanted number of blocked paths. On a busy machine, a check can
/// end without a result.
async fn check_paths_until(ns: &TestNamespace<'_>, node: &str, is_wanted: fn(usize) -> bool) -> Result<()> {
    wait_for(PATIENCE, "the result of the path checks", || async {
        ns.kubectl(&["cordon", node]).await?;
        tokio::time::sleep(Duration::from_secs(4)).await;
        ns.kubectl(&["uncordon", node]).await?;
        let speakers = owner::speakers(ns.cluster()).await?.into_values();
        let paths: Vec<_> = speakers.filter_map(|status| status.forwarding?.blocked_paths).flatten().collect();
        ensure!(is_wanted(paths.len()), "the Speakers report {paths:?}");
        Ok(Some(()))
    })
    .await
}

async fn move_to(ns: &TestNamespace<'_>, vips: &[IpAddr], node: &str) -> Result<()> {
    drain_all_except(ns, &[node]).await?;
    owned_by(ns, vips, &[node]).await
}

/// Gives all other nodes the drain annotation, and removes it from these nodes.
pub async fn drain_all_except(ns: &TestNamespace<'_>, nodes: &[&str]) -> Result<()> {
    for (operator, change) in [("in", "-"), ("notin", "=true")] {
        let selector = format!("--selector=kubernetes.io/hostname {operator} ({})", nodes.join(","));
        ns.kubectl(&["annotate", "--overwrite", "nodes", &selector, &format!("{}{change}", annotation::DRAIN)]).await?;
    }
    Ok(())
}

/// Ends each drain, cordon and exclusion.
pub async fn restore_nodes(ns: &TestNamespace<'_>) -> Result<()> {
    let metadata =
        json!({"annotations": {annotation::DRAIN: null}, "labels": {label::EXCLUDE_FROM_LOAD_BALANCERS: null}});
    let patch = json!({"metadata": metadata, "spec": {"unschedulable": null}}).to_string();
    ns.kubectl(&["patch", "nodes", "n1", "n2", "n3", "--type=merge", "--patch", &patch]).await.map(drop)
}

/// Waits until the Speaker of one of these nodes reports each vip, and the client sends to such a node.
pub(super) async fn owned_by(ns: &TestNamespace<'_>, vips: &[IpAddr], nodes: &[&str]) -> Result<()> {
    let site = &ns.cluster().site;
    wait_for(PATIENCE, &format!("{nodes:?} to own {vips:?}"), || async {
        let mut speakers = owner::speakers(ns.cluster()).await?;
        let owned: Vec<_> = nodes.iter().filter_map(|node| speakers.remove(*node)?.layer2?.owned).flatten().collect();
        for vip in vips.iter().map(IpAddr::to_string) {
            ensure!(owned.iter().any(|owned| owned.vip == vip), "they own {owned:?}");
            let entry = site.netns(CLIENT).exec(&["ip", "neighbor", "show", &vip]).await?;
            let mut others = site.nodes().iter().filter(|node| !nodes.contains(&node.name()));
            ensure!(!others.any(|node| entry.contains(node.mac())), "the client has {entry}");
        }
        Ok(Some(()))
    })
    .await
}
