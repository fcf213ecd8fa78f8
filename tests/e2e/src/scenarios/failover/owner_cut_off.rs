//! The owner reaches its clients and the other nodes, but not the API server. Then the switch drops all its frames. At
//! last an owner with two interfaces loses the one for the cluster.

use anyhow::{Result, ensure};
use ironlb_api::names::condition;
use ironlb_lab::netns::{CONTROL_PLANE, NIC, SECOND_NIC};
use ironlb_lab::{Node, Site, wait_for};

use crate::cluster::{CLIENT, PATIENCE};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{handover, manifests, owner, release, web};

/// First the other speakers hear the owner, so no node takes the vip. Then the owner hears them, but they do not hear
/// the owner.
pub const SCENARIO: Scenario = Scenario {
    name: "owner-cut-off",
    shows: "an owner that cannot reach the API server keeps its vip, and no other node answers; an owner that receives frames and sends none loses its vip, and does not take it back; an owner without its interface for the cluster gives its vip to another node",
    first_address: 158,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(2).await?;
    let mut capture = cluster.capture(&ns.record("lan"))?;
    let node = owner::of(cluster, vip).await?;

    cluster.site.partition(&[node.name()], &[CONTROL_PLANE])?;
    let stays = owner::stays_with(cluster, vip, node).await;
    cluster.site.heal()?;
    stays?;
    cluster.site.nodes_ready().await?;
    release::wait_until_ready(cluster).await?;
    owner::stays_with(cluster, vip, node).await?;
    handover::check_owners(&capture.look(Clone::clone)?, vip, &[owner::mac_of(node)?])?;

    cluster.site.mute(node.name())?;
    let moved = owner::moved_from(cluster, vip, node).await;
    cluster.site.heal()?;
    cluster.site.nodes_ready().await?;
    owner::stays_with(cluster, vip, moved?).await?;

    let hosts = || cluster.site.nodes().iter().map(Node::name).chain([CLIENT]);
    hosts().try_for_each(|host| cluster.site.add_interface(host))?;
    let outcome = without_cluster_nic(ns).await;
    hosts().try_for_each(|host| cluster.site.remove_interface(host))?;
    outcome
}

/// The clients are on the second LAN. There the owner still sends hellos, but it reaches no pod of another node.
async fn without_cluster_nic(ns: &TestNamespace<'_>) -> Result<()> {
    let (site, vip, eip) = (&ns.cluster().site, Site::second_address(100), ns.prefixed("second"));
    ns.apply(&manifests::eip(&eip, ns.name(), &vip.to_string()).replace(NIC, SECOND_NIC)).await?;
    ns.apply(&manifests::service("second", &eip, "")).await?;
    let named_owner = async |other_than: &str| {
        wait_for(PATIENCE, &format!("the Service to name an owner other than {other_than:?}"), || async {
            let shown = ns.condition("second", condition::ANNOUNCED, "True").await?.message;
            let is_named = |node: &&Node| shown == format!("node {} answers on {SECOND_NIC}", node.name());
            let named = site.nodes().iter().find(is_named).filter(|node| node.name() != other_than);
            ensure!(named.is_some(), "it shows: {shown}");
            Ok(named)
        })
        .await
    };
    let old = named_owner("").await?;
    ns.move_web_to(if old.name() == "n1" { "n2" } else { "n1" }).await?;
    // The endpoints must be right before the cut. The node of a former pod would not report its end.
    web::none_is_terminating(ns).await?;

    site.cable(old.name(), false)?;
    let new = named_owner(old.name()).await?;
    web::wait_until_forwarded(ns, &site.netns(CLIENT), (vip, 80).into()).await?;
    let used = site.netns(CLIENT).exec(&["ip", "neighbor", "show", &vip.to_string()]).await?;
    let nic = new.netns().exec(&["ip", "-brief", "link", "show", SECOND_NIC]).await?;
    let mac = nic.split_whitespace().nth(2).unwrap_or("no MAC address");
    ensure!(used.contains(mac), "the Service names {} with {mac}, and the client uses {used}", new.name());
    site.cable(old.name(), true)?;
    site.nodes_recovered().await
}
