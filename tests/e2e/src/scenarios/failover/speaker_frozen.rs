//! The owner's speaker is stopped until another node takes the vip, and then continues.

use std::net::Ipv4Addr;

use anyhow::{Context, Result, ensure};
use ironlb_lab::arp::{ArpAnswers, ArpQuery};
use ironlb_lab::capture::Recording;
use ironlb_lab::{Node, wait_for};

use crate::cluster::{PATIENCE, TestCluster};
use crate::namespace::TestNamespace;
use crate::runner::Scenario;
use crate::{handover, owner, release};

/// Stopped with SIGSTOP, continued with SIGCONT. Then its socket contains old ARP requests, and it does not know how
/// much time has passed.
pub const SCENARIO: Scenario = Scenario {
    name: "speaker-frozen",
    shows: "when the owner's speaker is stopped, another node takes the vip, and the first speaker answers no request after it continues",
    first_address: 157,
    run: |ns| Box::pin(run(ns)),
};

async fn run(ns: &TestNamespace<'_>) -> Result<()> {
    let cluster = ns.cluster();
    let vip = ns.serve_web(2).await?;
    for _ in 0..cluster.scale.process_faults {
        once(ns, vip).await?;
    }
    Ok(())
}

async fn once(ns: &TestNamespace<'_>, vip: Ipv4Addr) -> Result<()> {
    let cluster = ns.cluster();
    let capture = cluster.capture(&ns.record("lan"))?;
    let first = owner::of(cluster, vip).await?;
    let speaker = release::speaker_on(first).await?;
    first.freeze(speaker.lab_pid)?;
    let second = owner::moved_from(cluster, vip, first).await;
    // The speaker must continue in any case.
    let (second, answers) = match second {
        Ok(second) => {
            let asked = ask_during_thaw(cluster, vip, first, speaker.lab_pid).await;
            (second, asked?)
        }
        Err(error) => {
            first.thaw(speaker.lab_pid)?;
            return Err(error);
        }
    };
    println!("    stopped on {}; {} answers", first.name(), second.name());
    let mac = owner::single_mac(&answers).context("while the speaker continued")?;
    ensure!(mac == owner::mac_of(second)?, "{mac} answered for {vip} while the speaker continued");
    release::wait_until_ready(cluster).await?;
    let now = owner::of(cluster, vip).await?;
    ensure!(now.name() == second.name(), "{vip} moved from {} to {}", second.name(), now.name());
    let recording = tokio::task::spawn_blocking(move || capture.stop()).await??;
    handover::check_owners(&recording, vip, &[owner::mac_of(first)?, owner::mac_of(second)?])
}

/// Sends ARP requests without a pause, from before the speaker continues until 3 s after it.
async fn ask_during_thaw(cluster: &TestCluster, vip: Ipv4Addr, node: &Node, speaker: u32) -> Result<ArpAnswers> {
    let query = ArpQuery { requests: 80, ..ArpQuery::default() };
    let asked = owner::ask(cluster, vip, query);
    let thawed = async {
        let mut capture = cluster.capture("thaw")?;
        let requested = wait_for(PATIENCE, "ten requests on the wire", || {
            let of_vip =
                |recording: &Recording| recording.arp.iter().filter(|packet| packet.frame.target_ip == vip).count();
            let requests = capture.look(of_vip);
            async { Ok((requests? >= 10).then_some(())) }
        })
        .await;
        // The speaker must continue in any case.
        node.thaw(speaker)?;
        requested
    };
    let (answers, thawed) = tokio::join!(asked, thawed);
    thawed?;
    answers
}
