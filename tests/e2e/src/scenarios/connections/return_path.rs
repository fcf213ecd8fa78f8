//! A pool on a second LAN. The nodes' default gateway routes both LANs, as a stateful firewall with anti-spoofing.

use std::io::ErrorKind;
use std::time::Instant;

use anyhow::{Result, ensure};
use ironlb_lab::netns::CONTROL_PLANE;
use ironlb_lab::{Netns, wait_for};
use serde_json::{Value, json};

use super::layer2::{drain_all_except, owned_by, restore_nodes};
use super::{Clients, answer_ping_and_refuse_other_ports, answers_ping, connecting_gives, service, upgrade};
use crate::cluster::{CLIENT, PATIENCE};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{owner, release, row};

/// IPv4 and IPv6, both traffic policies, and a pod on each of three nodes.
pub const SCENARIO: Scenario = Scenario {
    name: "return-path",
    shows: "with spec.gateways, clients behind a firewall reach a pool on a second LAN across a cordon, an upgrade and a failover; other traffic keeps its path; deleted rules return, and none is left",
    first_address: 225,
    run: |ns| Box::pin(run(ns)),
};

const ON_SECOND_LAN: [&str; 4] = ["n1", "n2", "n3", CLIENT];

const FIREWALL: &str = "
    ip -n lan link add cpb master br1 up type veth peer name eth1 netns 1; ip link set eth1 up
    ip address add 10.77.0.254/24 dev eth1; ip address add fd00:77::254/64 dev eth1 nodad
    for n in 1 2; do
        ip netns add far$n; ip link add far$n up type veth peer name eth0 netns far$n; ip -n far$n link set eth0 up
        ip address add 10.88.$n.1/24 dev far$n; ip address add fd00:88:$n::1/64 dev far$n nodad
        ip -n far$n address add 10.88.$n.2/24 dev eth0; ip -n far$n address add fd00:88:$n::2/64 dev eth0 nodad
        ip -n far$n route add default via 10.88.$n.1; ip -n far$n route add default via fd00:88:$n::1
    done
    sysctl -qw net.ipv6.conf.all.forwarding=1
    nft 'table inet firewall { chain routed { type filter hook forward priority 0
        fib saddr . iif oif missing drop; ct state invalid drop; iifname eth1 oifname eth1 drop; }; }'";

const NO_FIREWALL: &str =
    "nft delete table inet firewall; ip link delete eth1; ip netns delete far1; ip netns delete far2";

/// Prints what speakers have added to the routing of a node.
const ROUTING: &str = "for v in 4 6; do ip -$v rule; ip -$v route show table all; done | grep 'proto 74' || true";

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    for (host, last) in ON_SECOND_LAN.into_iter().zip(1..) {
        site.add_interface(host)?;
        sh(&site.netns(host), &format!("ip address add fd00:77::{last}/64 dev eth1 nodad")).await?;
    }
    sh(&site.netns(CONTROL_PLANE), FIREWALL).await?;
    let outcome = steps(ns).await;
    sh(&site.netns(CONTROL_PLANE), NO_FIREWALL).await?;
    ON_SECOND_LAN.into_iter().try_for_each(|host| site.remove_interface(host))?;
    outcome.and(restore_nodes(ns).await)
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    drain_all_except(ns, &["n1"]).await?;
    row::eip(ns, "both", json!({"address": "10.77.0.100/31, fd00:77::100/127", "interface": ""})).await?;
    let mut clients = Clients::new(ns, Netns::named("far1"), Netns::named("far2")).await?;
    let vips = clients.vips();
    owned_by(ns, &vips, &["n1"]).await?;
    for vip in &vips {
        connecting_gives(&clients.host, (*vip, 80).into(), Err(ErrorKind::TimedOut)).await?;
    }
    set_gateways(ns, json!(["10.77.0.254", "fd00:77::254"])).await?;
    are_served(&clients).await?;
    answer_ping_and_refuse_other_ports(&clients.host, &vips).await?;
    other_traffic(&clients).await?;

    drain_all_except(ns, &["n1", "n2"]).await?;
    let cordon = async {
        ns.kubectl(&["cordon", "n1"]).await?;
        owned_by(ns, &vips, &["n2"]).await
    };
    clients.survive("cordon", cordon).await?;
    restore_nodes(ns).await?;
    clients.survive("upgrade", upgrade(ns)).await?;
    no_rule_was_deleted(ns).await?;
    // As systemd-networkd does when it restarts.
    let flush = "for v in 4 6; do ip -$v rule delete priority 740; ip -$v route flush table all proto 74; done";
    clients.survive("deleted rules", async { sh(&site.netns("n2"), flush).await.map(drop) }).await?;
    speakers_end(&mut clients).await?;
    strict_filter(ns).await?;
    without_node_addresses(&clients).await?;

    set_gateways(ns, Value::Null).await?;
    for node in site.nodes() {
        has_no_routing(&node.netns()).await?;
    }
    Ok(())
}

/// The firewall would drop these replies if they took the gateway.
async fn other_traffic(clients: &Clients<'_>) -> Result<()> {
    let (ns, site) = (clients.ns, &clients.ns.cluster().site);
    row::eip(ns, "first", json!({"address": format!("{}, fd00::225:1", ns.vip(0))})).await?;
    for vip in service(ns, "first", "first", "").await? {
        connecting_gives(&clients.host, (vip, 80).into(), Ok(())).await?;
    }
    answers_ping(&clients.host, site.node(1).ipv4().into()).await?;
    for host in ON_SECOND_LAN {
        for vip in clients.vips() {
            connecting_gives(&site.netns(host), (vip, 80).into(), Ok(())).await?;
        }
    }
    Ok(())
}

/// A new speaker would restore and log a rule that the old one has removed.
async fn no_rule_was_deleted(ns: &TestNamespace<'_>) -> Result<()> {
    let logs = ["-n", release::NAMESPACE, "logs", "--selector=app.kubernetes.io/component=speaker", "--tail=-1"];
    let logs = ns.cluster().site.kubectl(&logs).await?;
    ensure!(logs.contains("starting speaker") && !logs.contains("deleted the routing rule"), "{logs}");
    Ok(())
}

/// The speaker of the owner is killed. Then another one exits without a successor.
async fn speakers_end(clients: &mut Clients<'_>) -> Result<()> {
    let (ns, cluster) = (clients.ns, clients.ns.cluster());
    drop(std::mem::take(&mut clients.open));
    let killed = Instant::now();
    release::kill_speaker(cluster.site.node(2)).await?;
    are_served(clients).await?;
    ns.print(&format!("killed speaker: new connections work after {:.1?}", killed.elapsed()));
    release::wait_until_ready(cluster).await?;

    let node = cluster.site.node(3);
    ensure!(sh(&node.netns(), ROUTING).await?.lines().count() == 4, "a rule and a route for each family");
    let speaker = release::speaker_on(node).await?;
    node.kubelet().freeze()?;
    node.terminate(speaker.lab_pid)?;
    let outcome = has_no_routing(&node.netns()).await;
    node.kubelet().thaw()?;
    outcome.and(release::wait_until_ready(cluster).await)
}

async fn strict_filter(ns: &TestNamespace<'_>) -> Result<()> {
    let node = ns.cluster().site.netns("n1");
    sh(&node, "sysctl -w net.ipv4.conf.eth1.rp_filter=1").await?;
    owner::wait_for_condition(ns.cluster(), "GatewayUnusable", &["n1"]).await?;
    let (eip, timeout) = (format!("eip/{}", ns.prefixed("both")), format!("--timeout={}s", PATIENCE.as_secs()));
    ns.kubectl(&["wait", "--for=condition=GatewayUnusable", &timeout, &eip]).await?;
    sh(&node, "sysctl -w net.ipv4.conf.eth1.rp_filter=2").await?;
    owner::wait_for_condition(ns.cluster(), "GatewayUnusable", &[]).await
}

/// The nodes give up their addresses on the second LAN. The IPv4 gateway has a typo at first.
async fn without_node_addresses(clients: &Clients<'_>) -> Result<()> {
    let ns = clients.ns;
    ns.kubectl(&["patch", "eip", &ns.prefixed("both"), "--type=merge", r#"--patch={"spec": {"interface": "eth1"}}"#])
        .await?;
    for node in ns.cluster().site.nodes() {
        sh(&node.netns(), "sysctl -w net.ipv4.conf.eth1.rp_filter=0; ip address flush dev eth1 scope global").await?;
    }
    set_gateways(ns, json!(["10.77.0.253"])).await?;
    owner::wait_for_condition(ns.cluster(), "GatewayUnusable", &["n1", "n2", "n3"]).await?;

    set_gateways(ns, json!(["10.77.0.254", "fd00:77::254"])).await?;
    owner::wait_for_condition(ns.cluster(), "GatewayUnusable", &[]).await?;
    are_served(clients).await
}

async fn are_served(clients: &Clients<'_>) -> Result<()> {
    for vip in clients.vips() {
        connecting_gives(&clients.other_host, (vip, 80).into(), Ok(())).await?;
    }
    Ok(())
}

async fn has_no_routing(node: &Netns) -> Result<()> {
    wait_for(PATIENCE, &format!("{} to remove its routing rules and routes", node.name()), || async {
        let left = sh(node, ROUTING).await?;
        ensure!(left.trim().is_empty(), "{left}");
        Ok(Some(()))
    })
    .await
}

async fn set_gateways(ns: &TestNamespace<'_>, gateways: Value) -> Result<()> {
    let patch = json!({"spec": {"gateways": gateways}}).to_string();
    ns.kubectl(&["patch", "eip", &ns.prefixed("both"), "--type=merge", "--patch", &patch]).await.map(drop)
}

async fn sh(host: &Netns, script: &str) -> Result<String> {
    host.exec(&["sh", "-ec", script]).await
}
