//! A node with a pod loses its link, and Kubernetes does not notice. Another node owns the vips.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;

use anyhow::{Result, ensure};
use ironlb_lab::{Netns, wait_for};
use serde_json::json;

use super::layer2::{drain_all_except, owned_by, restore_nodes};
use super::{answers_ping, connecting_gives, pod_on_every_node, two_addresses};
use crate::cluster::{ASKER, CLIENT, PATIENCE};
use crate::long_connection::{Broken, BusyConnections, LongConnection};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::scenarios::diagnosis::explain::contains;
use crate::{manifests, release, row, web};

/// IPv4 and IPv6, TCP and UDP.
pub const SCENARIO: Scenario = Scenario {
    name: "pod-failover",
    shows: "new connections avoid the pod of a dead node, its open ones end, an idle one survives, source ranges still apply, and the rules end with the outage, or when kube-proxy knows more than the speaker",
    first_address: 226,
    run: |ns| Box::pin(run(ns, "ACCEPT")),
};

/// For kube-proxy in iptables mode, which then accepts only the connections with its mark.
pub const WITH_FORWARD_DROP: Scenario =
    Scenario { name: "pod-failover-iptables", run: |ns| Box::pin(run(ns, "DROP")), ..SCENARIO };

async fn run(ns: &TestNamespace<'_>, forward_policy: &str) -> Result<()> {
    set_forward_policy(ns, forward_policy).await?;
    let outcome = steps(ns).await;
    ns.cluster().site.cable("n3", true)?;
    outcome.and(set_forward_policy(ns, "ACCEPT").await).and(restore_nodes(ns).await)
}

/// Only on the owner, because the other nodes get masqueraded packets without a mark.
async fn set_forward_policy(ns: &TestNamespace<'_>, policy: &str) -> Result<()> {
    for program in ["iptables", "ip6tables"] {
        ns.cluster().site.node(1).netns().exec(&[program, "--policy", "FORWARD", policy]).await?;
    }
    Ok(())
}

async fn steps(ns: &TestNamespace<'_>) -> Result<()> {
    let site = &ns.cluster().site;
    drain_all_except(ns, &["n1"]).await?;
    row::eip(ns, "both", json!({"address": format!("{}, fd00::226:1-fd00::226:2", ns.range(2))})).await?;
    pod_on_every_node(ns).await?;
    // The default of many charts restricts neither family.
    let vips = serve(ns, "web", "[0.0.0.0/0]").await?;
    let [open, restricted] = serve(ns, "mixed", "[0.0.0.0/0, '2001:db8::/32']").await?;
    let client = site.netns(CLIENT);
    for vip in [vips[0], vips[1], open] {
        web::wait_until_forwarded(ns, &site.netns(ASKER), (vip, 80).into()).await?;
        answers_ping(&client, vip).await?;
    }
    connecting_gives(&client, (restricted, 80).into(), Err(ErrorKind::TimedOut)).await?;

    let (mut to_living, mut to_dead) = (BusyConnections::default(), BusyConnections::default());
    let (mut idle, mut flows) = (Vec::new(), Vec::new());
    for vip in vips {
        to_living.add(connection_to("web-n2", &client, vip).await?)?;
        to_dead.add(connection_to("web-n3", &client, vip).await?)?;
        idle.push(connection_to("web-n3", &client, vip).await?);
        flows.push(flow_to("web-n3", &client, vip).await?);
    }
    ensure!(!has_rules(ns).await?, "a healthy cluster has rules for pod failover");

    site.cable("n3", false)?;
    for vip in [vips[0], vips[1], open] {
        web::all_are_answered(ns, vip).await?;
    }
    connecting_gives(&client, (restricted, 80).into(), Err(ErrorKind::TimedOut)).await?;
    operator_sees_it(ns).await?;
    let ended = to_dead.broken(PATIENCE).await;
    let reset = ended.iter().filter(|connection| matches!(connection, Broken::Failed(_)));
    ensure!(reset.count() == to_dead.count(), "not all connections to the dead pod were reset: {ended:#?}");
    for flow in &flows {
        wait_for(PATIENCE, "a UDP flow to get a living pod", || async { exchange(flow).map(Some) }).await?;
    }
    let pods = web::ready_pods(ns).await?;
    ensure!(pods.contains_key("web-n3"), "Kubernetes has noticed the failure first");
    stale_speaker_gives_way(ns).await?;

    site.cable("n3", true)?;
    wait_for(PATIENCE, "the rules to end", || async { Ok((!has_rules(ns).await?).then_some(())) }).await?;
    idle.iter_mut().try_for_each(LongConnection::works)?;
    let broken = to_living.broken(PATIENCE).await;
    ensure!(broken.is_empty(), "connections to a living pod: {broken:#?}");
    site.nodes_recovered().await?;
    release::wait_until_ready(ns.cluster()).await
}

/// The speaker of n1 uses the Service `kubernetes`, and its kube-proxy uses the address of the API server.
async fn stale_speaker_gives_way(ns: &TestNamespace<'_>) -> Result<()> {
    let n1 = ns.cluster().site.node(1).netns();
    let block = "table ip no-api { chain out { type filter hook output priority raw; ip daddr 10.96.0.1 drop; }; }";
    n1.exec(&["nft", block]).await?;
    let ended = wait_for(PATIENCE, "the stale speaker to end pod failover", || async {
        ns.kubectl(&["create", "service", "clusterip", "news", "--tcp=80"]).await?;
        ns.kubectl(&["delete", "service", "news"]).await?;
        Ok((!has_rules(ns).await?).then_some(()))
    })
    .await;
    n1.exec(&["nft", "delete table ip no-api"]).await?;
    ended?;
    wait_for(PATIENCE, "pod failover to begin again", || async { Ok(has_rules(ns).await?.then_some(())) }).await
}

/// Creates a Service with these source ranges, and returns its IPv4 and IPv6 address once n1 owns them.
async fn serve(ns: &TestNamespace<'_>, name: &str, ranges: &str) -> Result<[IpAddr; 2]> {
    let more = format!("ipFamilyPolicy: RequireDualStack\n  loadBalancerSourceRanges: {ranges}");
    ns.apply(&manifests::with_udp(&manifests::service(name, &ns.prefixed("both"), &more))).await?;
    let vips = two_addresses(ns, name).await?;
    owned_by(ns, &vips, &["n1"]).await?;
    Ok(vips)
}

/// Opens connections until one reaches this pod.
pub async fn connection_to(pod: &str, client: &Netns, vip: IpAddr) -> Result<LongConnection> {
    wait_for(PATIENCE, &format!("a connection through {vip} to {pod}"), || async {
        let mut connection = LongConnection::open(client, (vip, 80).into())?;
        Ok(connection.get("/")?.contains(pod).then_some(connection))
    })
    .await
}

/// A flow that conntrack counts as open.
async fn flow_to(pod: &str, client: &Netns, vip: IpAddr) -> Result<UdpSocket> {
    let flow = wait_for(PATIENCE, &format!("a UDP flow through {vip} to {pod}"), || async {
        let flow = open_flow(client, vip)?;
        Ok(exchange(&flow)?.contains(pod).then_some(flow))
    })
    .await?;
    tokio::time::sleep(Duration::from_millis(2100)).await;
    wait_for(PATIENCE, "another answer", || async { exchange(&flow).map(Some) }).await?;
    Ok(flow)
}

pub(super) fn open_flow(client: &Netns, vip: IpAddr) -> Result<UdpSocket> {
    let flow = client.run(|| UdpSocket::bind("[::]:0"))??;
    flow.connect(SocketAddr::new(vip, manifests::QUERY_PORT))?;
    flow.set_read_timeout(Some(Duration::from_secs(1)))?;
    Ok(flow)
}

pub(super) fn exchange(flow: &UdpSocket) -> Result<String> {
    let mut answer = [0; 512];
    flow.send(b"?")?;
    let length = flow.recv(&mut answer)?;
    Ok(String::from_utf8_lossy(&answer[..length]).into_owned())
}

/// True if n1 has a table for pod failover.
pub async fn has_rules(ns: &TestNamespace<'_>) -> Result<bool> {
    Ok(ns.cluster().site.node(1).netns().exec(&["nft", "list", "tables"]).await?.contains("ironlb-pods"))
}

async fn operator_sees_it(ns: &TestNamespace<'_>) -> Result<()> {
    wait_for(PATIENCE, "the metrics and the Speaker to show the pod failover", || async {
        let metrics = release::speaker_metrics(ns.cluster().site.node(1)).await?;
        ensure!(metrics.sum("ironlb_speaker_condition", &["PodFailoverActive"]) > 0.0, "no metric shows it");
        let speaker = ns.kubectl(&["get", "speaker", "n1", "-o", "jsonpath={.status.conditions}"]).await?;
        contains(&speaker, &["PodFailoverActive", "pods on n3"]).map(Some)
    })
    .await
}
