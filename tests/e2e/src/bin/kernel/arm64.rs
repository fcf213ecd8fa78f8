//! `make test-arm64` runs the speaker and the controller for arm64 in the guest, beside a speaker for amd64.

use std::net::{Ipv4Addr, SocketAddr};

use anyhow::{Result, ensure};
use ironlb_api::names::{annotation, condition};
use ironlb_e2e::cluster::ASKER;
use ironlb_e2e::fabric::{self, Protection};
use ironlb_e2e::namespace::TestNamespace;
use ironlb_e2e::release::{self, LEADER, NAMESPACE};
use ironlb_e2e::{manifests, owner, row};
use ironlb_lab::netns::NIC;
use ironlb_lab::{PATIENCE, wait_for};
use serde_json::json;

use crate::guest::{Guest, NICS};
use crate::{
    VIP, VIPS, client_sends_to, clients_are_served, connections, move_to_guest, nothing_is_reported, serve,
    start_proxy, tables, wait_until_owned,
};

/// The pod name of the controller in the guest.
const CONTROLLER: &str = "controller-in-guest";

/// The vip of the Service `routed`.
const ROUTED: Ipv4Addr = Ipv4Addr::new(172, 22, 0, 1);

pub(crate) async fn steps(ns: &TestNamespace<'_>, guest: &Guest) -> Result<()> {
    let machine = guest.run("uname -m").await?;
    ensure!(machine == "aarch64", "the guest has the architecture {machine}");
    start_proxy(guest, "nftables", false).await?;
    guest.start_speaker().await?;
    release::wait_until_ready(ns.cluster()).await?;

    controller(ns, guest).await?;
    answers(ns).await?;
    tables(ns, guest, &["forward", "retry", "ping", "reject"]).await?;
    connections(ns).await?;
    failovers(ns, guest).await?;
    bgp(ns).await?;
    // The guest has no kubelet, so a process that has crashed does not start again.
    guest.run("kill -0 $(</run/speaker.pid)\nkill -0 $(</run/controller.pid)").await.map(drop)
}

/// Replaces the controller of node 1 with one in the guest, for all further steps.
async fn controller(ns: &TestNamespace<'_>, guest: &Guest) -> Result<()> {
    let site = &ns.cluster().site;
    site.kubectl(&["scale", "deployment/ironlb-controller", "--replicas=0", "--namespace", NAMESPACE]).await?;
    guest.start_controller(ns, CONTROLLER).await?;
    wait_for(PATIENCE, "the controller in the guest to lead", || async {
        let holder = "--output=jsonpath={.spec.holderIdentity}";
        let holder = site.kubectl(&["get", "lease", LEADER, "--namespace", NAMESPACE, holder]).await?;
        Ok(holder.starts_with(CONTROLLER).then_some(()))
    })
    .await?;

    serve(ns, "web", VIPS).await?;
    ns.condition("web", condition::ANNOUNCED, "True").await?;
    let addresses = ns.addresses("web").await?;
    ensure!(addresses == VIPS.map(|vip| vip.to_string()), "the Service has {addresses:?}");
    ns.print("the controller in the guest assigns an IPv4 and an IPv6 address");
    Ok(())
}

/// The speakers hear each other, and only the guest answers for its vips.
async fn answers(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    release::wait_until_all_are_heard(cluster, cluster.site.node(1)).await?;
    move_to_guest(ns).await?;
    owner::stays_with(cluster, VIP, cluster.site.node(2)).await?;
    answers_ndp(ns).await?;
    clients_are_served(ns).await?;
    nothing_is_reported(ns).await?;
    ns.print("the guest answers ARP and NDP, and serves connections of both families");
    Ok(())
}

async fn answers_ndp(ns: &TestNamespace<'_>) -> Result<()> {
    let (asker, vip) = (ns.cluster().site.netns(ASKER), VIPS[1].to_string());
    // An entry becomes REACHABLE only by a solicited advertisement, not by an announcement (RFC 4861, section 7.2.5).
    asker.exec(&["ip", "neighbor", "flush", "to", &vip]).await?;
    wait_for(PATIENCE, "the guest to answer a neighbor solicitation", || async {
        asker.exec(&["ip", "neighbor", "replace", &vip, "dev", NIC, "use"]).await?;
        let entry = asker.exec(&["ip", "neighbor", "show", "to", &vip, "nud", "reachable"]).await?;
        Ok(entry.contains(NICS[0]).then_some(()))
    })
    .await?;
    wait_for(PATIENCE, "only the guest to answer NDP", || async {
        // It prints the MAC address of each advertisement, also of an announcement.
        let answers = asker.exec(&["ndisc6", "-m", "-q", &vip, NIC]).await?;
        ensure!(answers.trim() == NICS[0], "the answers are {answers:?}");
        Ok(Some(()))
    })
    .await
}

/// Each node loses its link while it owns the vips. The client sends nothing meanwhile, so only the announcements of
/// the other node can change its neighbor entries.
async fn failovers(ns: &TestNamespace<'_>, guest: &Guest) -> Result<()> {
    let (cluster, first) = (ns.cluster(), ns.cluster().site.node(1));
    guest.cable("eth0", false)?;
    client_sends_to(ns, first.mac()).await?;
    clients_are_served(ns).await?;
    guest.cable("eth0", true)?;
    release::wait_until_all_are_heard(cluster, first).await?;
    nothing_is_reported(ns).await?;
    owner::stays_with(cluster, VIP, first).await?;
    ns.print("the guest loses its link: n1 takes the vips, and keeps them when the guest returns");

    // The client's kernel may have removed unused neighbor entries, and an announcement creates none.
    clients_are_served(ns).await?;
    cluster.site.cable(first.name(), false)?;
    client_sends_to(ns, NICS[0]).await?;
    wait_until_owned(ns, "n2", VIPS).await?;
    // The only pod runs on node 1.
    cluster.site.cable(first.name(), true)?;
    clients_are_served(ns).await?;
    ns.print("n1 loses its link: the guest takes the vips");
    Ok(())
}

async fn bgp(ns: &TestNamespace<'_>) -> Result<()> {
    fabric::start(ns, Protection::BFD).await?;
    row::eip(ns, "routed", json!({"address": ROUTED, "protocol": "bgp", "interface": ""})).await?;
    ns.apply(&manifests::service("routed", &ns.prefixed("routed"), "")).await?;
    fabric::wait_for_next_hops(ns, ROUTED, &["n1", "n2"]).await?;

    ns.kubectl(&["annotate", "node", "n1", &format!("{}=true", annotation::DRAIN)]).await?;
    fabric::wait_for_next_hops(ns, ROUTED, &["n2"]).await?;
    let client = ns.cluster().site.router(1).client()?;
    let page = format!("http://{}/", SocketAddr::from((ROUTED, 80)));
    wait_for(PATIENCE, "an answer behind the router", || async {
        client.exec(&["curl", "-sSf", "--max-time", "30", &page]).await.map(Some)
    })
    .await?;
    fabric::established(ns, Protection::BFD).await?;
    ns.print("the guest has a BGP session with BFD, and a client behind the router reaches a Service through it");
    Ok(())
}
