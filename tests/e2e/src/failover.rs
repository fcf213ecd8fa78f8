//! A power cut of the owner, measured from a client. A scenario and the demo use it.

use std::net::Ipv4Addr;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use ironlb_lab::capture::Recording;
use ironlb_lab::probe::Report;
use ironlb_lab::{Node, wait_for};

use crate::cluster::{PATIENCE, TestCluster};
use crate::{owner, web};

/// The number of answers before the power cut, and after the failover: 1 s.
const STEADY: usize = 100;

/// The result of a power cut.
#[derive(Debug)]
pub struct Failover<'a> {
    pub from: &'a Node,
    pub to: &'a Node,
    /// The time of the power cut. After it, no frame of the old owner can reach the LAN.
    pub cut_at: SystemTime,
    /// The time until the first announcement of the new owner.
    pub taken_over_after: Duration,
    /// The client's measurements.
    pub report: Report,
    /// All frames, from before the power cut.
    pub recording: Recording,
}

impl Failover<'_> {
    /// The longest time without an answer for the client.
    #[must_use]
    pub fn outage(&self) -> Duration {
        self.report.longest_gap().length()
    }
}

/// Cuts the power of the vip's owner while a client connects 100 times per second. Waits until the client gets answers
/// again. The node stays without power.
pub async fn cut_power_of_owner<'a>(cluster: &'a TestCluster, vip: Ipv4Addr, name: &str) -> Result<Failover<'a>> {
    // Started first, so that it contains the old owner's replies.
    let mut capture = cluster.capture(name)?;
    let from = owner::of(cluster, vip).await?;
    let probe = cluster.probe(name, vip)?;
    wait_for(PATIENCE, "a second of answers before the cut", || async {
        Ok((probe.so_far().ok() >= STEADY).then_some(()))
    })
    .await?;

    // `cut_power` pulls out the cable too. The cable is pulled here, so that the time of the cut is known exactly.
    cluster.site.cable(from.name(), false)?;
    let cut_at = SystemTime::now();
    from.cut_power().await?;

    let old = owner::mac_of(from)?;
    let (mac, first) = wait_for(PATIENCE, &format!("another node to announce {vip}"), || {
        let claims = capture.look(|recording| recording.macs_claiming_since(vip, cut_at));
        async { Ok(claims?.into_iter().map(|(mac, claim)| (mac, claim.first)).min_by_key(|(_, first)| *first)) }
    })
    .await?;
    ensure!(mac != old, "{old} announced {vip} after its cable was pulled");
    let to = cluster.site.nodes().iter().find(|node| owner::mac_of(node).is_ok_and(|of_node| of_node == mac));
    let to = to.with_context(|| format!("{mac} announced {vip} and is no node"))?;

    let answered = |report: &Report| {
        let after = cut_at.duration_since(report.started).unwrap_or_default();
        report.successes().filter(|(attempt, _)| attempt.ended > after + Duration::from_millis(50)).count()
    };
    wait_for(PATIENCE, "a second of answers after the cut", || async {
        Ok((answered(&probe.so_far()) >= STEADY).then_some(()))
    })
    .await?;
    let report = web::stop(probe).await?;
    let recording = tokio::task::spawn_blocking(move || capture.stop()).await??;
    let taken_over_after = first.duration_since(cut_at).unwrap_or_default();
    Ok(Failover { from, to, cut_at, taken_over_after, report, recording })
}
