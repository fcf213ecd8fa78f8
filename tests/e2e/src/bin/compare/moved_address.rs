//! The CPU time that one moved address costs the speakers, on a site with many Services in Layer 2.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_e2e::cluster::{PATIENCE, TestCluster};
use ironlb_e2e::owner;
use ironlb_lab::arp::ArpQuery;
use ironlb_lab::wait_for;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::{Api, ListParams, Patch, PatchParams};
use serde_json::json;
use tokio::time::{Instant, sleep, sleep_until};

use crate::product::{Pool, Protocol};
use crate::speakers::{CALM_DOWN, CPU_WINDOW, Speakers};
use crate::workload::{self, NODES, ON_ALL_NODES, Services, service_name};

/// The subnet of the site is too small for these Services.
pub(crate) const POOL: Pool =
    Pool { first: Ipv4Addr::new(10, 7, 0, 1), last: Ipv4Addr::new(10, 7, 7, 254), protocol: Protocol::Layer2 };

const OTHER_SERVICES: usize = 1000;
/// The time for each move. Chosen: it includes all work that follows a move. MetalLB repeats its announcements for 5 s,
/// and ironlb saves its snapshot within 5 s.
const PERIOD: Duration = Duration::from_secs(6);
const MOVES: u64 = CPU_WINDOW.as_secs() / PERIOD.as_secs();

/// Returns the milliseconds that one move adds to the CPU time of all speakers together.
pub(crate) async fn measure(cluster: &TestCluster) -> Result<f64> {
    workload::deploy(cluster, ON_ALL_NODES, 3, &NODES).await?;
    let mut services = Services::new(cluster, POOL);
    let vip = services.create_without_selector().await?;
    set_endpoint(cluster, vip, NODES[0]).await?;
    create_other_services(cluster, &mut services).await?;
    let speakers = Speakers::find(cluster).await?;
    sleep(CALM_DOWN).await;

    // Both times include the same ARP requests. The API server drops a write that changes nothing.
    let at_rest = speakers.cpu_seconds_during(visit(cluster, vip, &NODES[..1])).await?;
    let with_moves = speakers.cpu_seconds_during(visit(cluster, vip, &[NODES[1], NODES[0]])).await?;
    println!("  CPU time of each speaker: {with_moves:.2?} s with {MOVES} moves, {at_rest:.2?} s without");
    Ok(1000.0 * (with_moves.iter().sum::<f64>() - at_rest.iter().sum::<f64>()) / MOVES as f64)
}

async fn create_other_services(cluster: &TestCluster, services: &mut Services<'_>) -> Result<()> {
    let mut last = POOL.first;
    for _ in 0..OTHER_SERVICES {
        last = services.create(ON_ALL_NODES, "Cluster").await?;
    }
    owner::first_answer(cluster, last).await?;

    let api: Api<Service> = Api::default_namespaced(cluster.site.client());
    wait_for(PATIENCE, "an address for each Service", || async {
        let all = api.list(&ListParams::default()).await?;
        let count = all.into_iter().filter_map(|service| service.status?.load_balancer?.ingress).count();
        ensure!(count > OTHER_SERVICES, "{count} have one");
        Ok(Some(()))
    })
    .await
}

/// Puts the Service's only endpoint on each of these nodes in turn, and checks that the address follows.
async fn visit(cluster: &TestCluster, vip: Ipv4Addr, nodes: &[&str]) -> Result<()> {
    let query = ArpQuery { requests: 1, ..ArpQuery::default() };
    for (_, node) in (0..MOVES).zip(nodes.iter().cycle()) {
        let end = Instant::now() + PERIOD;
        set_endpoint(cluster, vip, node).await?;
        sleep(PERIOD / 2).await;
        let mac = owner::single_mac(&owner::ask(cluster, vip, query).await?)?;
        ensure!(mac == owner::mac_of(cluster.site.node_named(node)?)?, "{mac} answers for {vip}, and not {node}");
        sleep_until(end).await;
    }
    Ok(())
}

/// One write replaces the endpoint. A real pod would also cause changes that move no address.
async fn set_endpoint(cluster: &TestCluster, vip: Ipv4Addr, node: &str) -> Result<()> {
    let name = service_name(vip);
    let address = workload::pod_address(cluster, ON_ALL_NODES, node).await.context("the endpoint")?;
    let slice = Patch::Apply(json!({
        "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
        "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
        "ports": [{"name": "tcp", "port": 8080}, {"name": "udp", "port": 8080, "protocol": "UDP"}],
        "endpoints": [{"addresses": [address], "nodeName": node, "conditions": {"ready": true}}],
    }));
    let slices: Api<EndpointSlice> = Api::default_namespaced(cluster.site.client());
    slices.patch(&name, &PatchParams::apply("compare"), &slice).await?;
    Ok(())
}
