//! A host outside the cluster claims a vip by ARP.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_api::names::condition;
use ironlb_lab::netns::NIC;
use ironlb_lab::{arp, wait_for};
use k8s_openapi::api::core::v1::Event;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::api::{Api, ListParams};
use tokio::task::JoinSet;

use crate::cluster::{ASKER, PATIENCE};
use crate::namespace::TestNamespace;
use crate::owner;
use crate::row::{self, row};
use crate::runner::Scenario;

/// The host claims the vip while a Service has it, continues after the Service is deleted, and then stops.
pub const SCENARIO: Scenario = Scenario {
    name: "address-in-conflict",
    shows: "the Eip reports a host outside the cluster that claims a vip once, with its MAC address and the node that heard it; the Service keeps the vip, and no node announces it for the next Service until the host stops",
    first_address: 133,
    run: |ns| Box::pin(run(ns)),
};

/// The time between two claims. Chosen: the answer check of the speakers waits twice as long for answers.
const PAUSE: Duration = Duration::from_millis(100);

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    ns.deploy_web(1).await?;
    ns.eip(2).await?;
    let (vip, other) = (ns.vip(0), ns.vip(1).to_string());
    let from = |name: &str| row(name).eip(ns.name());
    let holder = from("holder").gets(&vip.to_string());
    row::apply_and_check(ns, std::slice::from_ref(&holder)).await?;
    let node = owner::of(cluster, vip).await?;

    let mut hosts = JoinSet::new();
    let netns = cluster.site.netns(ASKER);
    let mac = arp::announce(&netns, NIC, vip)?;
    hosts.spawn(async move {
        loop {
            tokio::time::sleep(PAUSE).await;
            if let Err(error) = arp::announce(&netns, NIC, vip) {
                println!("    the host cannot send ARP: {error}");
            }
        }
    });
    let condition = conflict(ns, true).await?.context("no condition")?;
    for part in [vip.to_string(), mac.to_string()] {
        ensure!(condition.message.contains(&part), "the condition lacks {part}: {}", condition.message);
    }
    ns.print(&condition.message);
    let announced = ns.condition("holder", condition::ANNOUNCED, "False").await?;
    ensure!(announced.reason == "MultipleResponders" && announced.message.contains(&mac.to_string()), "{announced:?}");

    // The Service keeps the vip and is still reachable. Another Service gets another address, and a condition with the
    // reason.
    let requesting = from("requests").requests(&vip.to_string()).port("TCP", 443);
    let refused = requesting.clone().waits("AddressConflict", &[&mac.to_string(), node.name()]);
    row::apply_and_check(ns, &[refused, from("comes").gets(&other)]).await?;
    row::check(ns, &[holder.has(&vip.to_string(), "AddressConflict", &[&mac.to_string(), "kubectl"])]).await?;
    owner::stays_with(cluster, vip, node).await?;

    // The Service that requests the vip gets it, but the nodes withhold it while the host has it. The kernel of
    // the host answers their probes, because this busy process could send a claim too late.
    let (host, address) = (cluster.site.netns(ASKER), format!("{vip}/32"));
    host.exec(&["ip", "address", "add", &address, "dev", NIC]).await?;
    ns.kubectl(&["delete", "service", "holder"]).await?;
    row::check(ns, &[requesting.clone().has(&vip.to_string(), "AddressConflict", &[&mac.to_string()])]).await?;
    wait_for(PATIENCE, "a node to withhold the vip", || async {
        let announced = ns.condition("requests", condition::ANNOUNCED, "False").await?;
        ensure!(announced.reason == "AddressConflict", "{announced:?}");
        Ok(Some(()))
    })
    .await?;
    hosts.shutdown().await;
    host.exec(&["ip", "address", "delete", &address, "dev", NIC]).await?;
    conflict(ns, false).await?;
    row::check(ns, &[requesting.gets(&vip.to_string())]).await?;
    owner::of(cluster, vip).await?;
    is_reported_once(ns, vip).await
}

/// Waits until the Eip has the condition `AddressConflict`, or no longer has it.
async fn conflict(ns: &TestNamespace<'_>, wanted: bool) -> Result<Option<Condition>> {
    wait_for(
        PATIENCE,
        &format!("condition AddressConflict on the Eip to {}", if wanted { "come" } else { "go" }),
        || async {
            let conditions = ns.eip_status(ns.name()).await?.conditions.unwrap_or_default();
            let condition = conditions.into_iter().find(|condition| condition.type_ == "AddressConflict");
            Ok((condition.is_some() == wanted).then_some(condition))
        },
    )
    .await
}

/// One Event, although the host claimed the vip many times.
async fn is_reported_once(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    ns.cluster_event(ns.name(), "AddressConflict").await?;
    let events: Api<Event> = Api::all(ns.cluster().site.client());
    let fields = format!("involvedObject.name={},reason=AddressConflict", ns.name());
    let events = events.list(&ListParams::default().fields(&fields)).await?.items;
    let notes: Vec<String> = events.iter().map(|event| event.message.clone().unwrap_or_default()).collect();
    ensure!(matches!(&notes[..], [note] if note.contains(&vip.to_string())), "not exactly one Event: {notes:#?}");
    Ok(())
}
