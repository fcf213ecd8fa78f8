//! Each fault of the lab has its effect, and its end restores the site.

use std::future::Future;
use std::path::Path;
use std::time::{Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use ironlb_lab::capture::Capture;
use ironlb_lab::netns::SWITCH;
use ironlb_lab::sandbox::SITE_DIRECTORY;
use ironlb_lab::{PATIENCE, Site, wait_for};
use ironlb_model::MacAddr;

use crate::cluster;

/// All faults, on a site with three nodes and two clients.
pub(crate) async fn have_their_effect(site: &Site) -> Result<()> {
    cluster::serves(site, 3).await?;
    timed("partition", partition(site)).await?;
    timed("cable", cable(site)).await?;
    timed("frozen process", frozen_process(site)).await?;
    timed("API server", api_server(site)).await?;
    timed("drain", drain(site)).await?;
    timed("power cut", power_cut(site)).await
}

/// A kubelet that ends by itself ends each wait, and the message has the end of its log.
pub(crate) async fn ended_program_is_reported(site: &Site) -> Result<()> {
    let kubelet = site.node(1).kubelet();
    let processes = site.node(1).processes()?;
    let process = processes.iter().find(|process| process.command.contains("/kubelet --config"));
    site.node(1).kill(process.context("no kubelet")?.lab_pid)?;
    let waited = site.watch(wait_for(PATIENCE, "nothing", || async { Ok(None::<()>) })).await;
    let message = format!("{:#}", waited.err().context("the wait has ended well")?);
    ensure!(message.starts_with("n1/kubelet ended"), "{message}");
    let log = std::fs::read_to_string(kubelet.log())?;
    ensure!(log.lines().last().is_some_and(|line| message.contains(line)), "the log is missing in: {message}");
    Ok(())
}

async fn timed(what: &'static str, step: impl Future<Output = Result<()>>) -> Result<()> {
    let begin = Instant::now();
    step.await.context(what)?;
    println!("{what}: {:.1} s", begin.elapsed().as_secs_f32());
    Ok(())
}

async fn reaches(site: &Site, from: &str, to: &str) -> bool {
    site.netns(from).exec(&["ping", "-q", "-n", "-c", "1", "-W", "1", to]).await.is_ok()
}

/// Repeats the ping: a busy machine can lose one or answer late.
async fn wait_until_reached(site: &Site, from: &str, to: &str) -> Result<()> {
    wait_for(PATIENCE, &format!("{from} to reach {to}"), || async { Ok(reaches(site, from, to).await.then_some(())) })
        .await
}

async fn partition(site: &Site) -> Result<()> {
    site.partition(&["n1", "c1"], &["n2", "c2"])?;
    for (from, to) in [("c1", "192.168.0.2"), ("c1", "fd00::2"), ("n1", "192.168.0.2"), ("c2", "192.168.0.1")] {
        ensure!(!reaches(site, from, to).await, "{from} reaches {to} across the partition");
    }
    for (from, to) in [("c1", "192.168.0.1"), ("c1", "fd00::3"), ("c2", "192.168.0.2"), ("n3", "192.168.0.2")] {
        wait_until_reached(site, from, to).await?;
    }
    let carrier = site.node(1).netns().exec(&["cat", "/sys/class/net/eth0/carrier"]).await;
    ensure!(carrier.is_err() || carrier.is_ok_and(|text| text.trim() == "1"), "a partition changed the carrier");
    site.heal()?;
    wait_until_reached(site, "c1", "192.168.0.2").await?;
    site.heal().context("healing a LAN without a partition")
}

async fn cable(site: &Site) -> Result<()> {
    let node = site.node(1);
    let carrier = async || node.exec(&["cat", "/sys/class/net/eth0/carrier"]).await;
    site.cable("n1", false)?;
    ensure!(carrier().await?.trim() == "0", "the node does not see that its cable is pulled");
    ensure!(!reaches(site, "c1", "192.168.0.1").await, "a node without a cable answers");
    site.cable("n1", true)?;
    ensure!(carrier().await?.trim() == "1", "the node does not see its cable");
    wait_until_reached(site, "c1", "192.168.0.1").await
}

async fn frozen_process(site: &Site) -> Result<()> {
    let node = site.node(2);
    let web = node.containers().await?.into_iter().find(|container| container.name.as_deref() == Some("web"));
    let web = web.context("no web container on n2")?;
    let address = site.kubectl(&["get", "pod", &web.pod, "-o", "jsonpath={.status.podIP}:8080"]).await?;
    let answers = || async { cluster::ask(node, &address).await.map(Some) };
    wait_for(PATIENCE, "the pod to answer", answers).await?;
    node.freeze(web.lab_pid)?;
    ensure!(cluster::ask(node, &address).await.is_err(), "a frozen process answers");
    node.thaw(web.lab_pid)?;
    wait_for(PATIENCE, "a thawed process to answer", answers).await.map(drop)
}

async fn api_server(site: &Site) -> Result<()> {
    site.api_server().stop().await?;
    ensure!(site.api_server().pid().is_none(), "the API server still runs");
    ensure!(site.kubectl(&["get", "nodes", "--request-timeout=2s"]).await.is_err(), "a stopped API server answers");
    site.api_server().start()?;
    site.api_ready().await?;
    site.kubectl(&["get", "nodes"]).await.map(drop)
}

async fn drain(site: &Site) -> Result<()> {
    // The scheduler may learn late that the node is cordoned, and use the node for a replacement. So the node is
    // drained again.
    wait_for(PATIENCE, "the drained node to have no pods", || async {
        site.drain("n2").await?;
        let on_n2 = site.kubectl(&["get", "pods", "--field-selector=spec.nodeName=n2", "-o", "name"]).await?;
        Ok(on_n2.is_empty().then_some(()))
    })
    .await?;
    site.uncordon("n2").await
}

async fn power_cut(site: &Site) -> Result<()> {
    let node = site.node(3);
    let mac = MacAddr([2, 0, 0, 0, 0, 3]);
    ensure!(mac.to_string() == node.mac(), "the MAC address is {}", node.mac());
    let record = Path::new(SITE_DIRECTORY).join("power-cut.pcap");
    let mut capture = Capture::start(&site.netns(SWITCH), "br0", &record)?;
    // The capture must contain a frame from the node before the power cut.
    wait_until_reached(site, "n3", "192.168.0.1").await?;
    let begin = Instant::now();
    node.cut_power().await?;
    let (took, cut_at) = (begin.elapsed(), SystemTime::now());
    ensure!(!node.has_power() && node.processes()?.is_empty(), "processes outlived the power cut");
    ensure!(!reaches(site, "c1", "192.168.0.3").await, "a node without power answers");
    ensure!(node.exec(&["true"]).await.is_err(), "a node without power runs a command");
    // While the node had power, its kubelet and kube-proxy sent frames more often than the time of the failed ping.
    let frames = capture.look(|recording| recording.frames_from(mac, cut_at).len())?;
    ensure!(frames == 0, "{frames} frames from n3 after the power cut");
    let before = capture.stop()?.frames_from(mac, SystemTime::UNIX_EPOCH).len();
    ensure!(before > 0, "the capture has no frame from n3");
    node.power_on().await?;
    site.nodes_ready().await?;
    cluster::serves(site, 3).await?;
    println!(
        "the processes of the node ended after {took:?}. The node was Ready and answered again after {:?}",
        begin.elapsed()
    );
    Ok(())
}
