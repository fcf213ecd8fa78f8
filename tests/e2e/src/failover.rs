//! A power cut of the owner, measured from a client. A scenario and the demo use it.

use std::net::Ipv4Addr;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result, ensure};
use ironlb_lab::capture::Recording;
use ironlb_lab::probe::{INTERVAL, ONE_SYN, Probe, Report};
use ironlb_lab::{Node, wait_for};

use crate::cluster::{CLIENT, PATIENCE, TestCluster};
use crate::manifests::QUERY_PORT;
use crate::{owner, web};

/// The number of answers before the power cut: 1 s.
const STEADY: usize = 100;

/// The number of answers after the power cut. Chosen: 3 s, in which a dead pod would get a hundred connections.
const RECOVERED: usize = 300;

/// The result of a power cut.
#[derive(Debug)]
pub struct Failover<'a> {
    pub from: &'a Node,
    pub to: &'a Node,
    /// The time of the power cut. After it, no frame of the old owner can reach the LAN.
    pub cut_at: SystemTime,
    /// The time until the first announcement of the new owner.
    pub taken_over_after: Duration,
    /// The client's TCP connections.
    pub report: Report,
    /// The client's UDP queries.
    pub queries: Report,
    /// All frames, from before the power cut.
    pub recording: Recording,
}

impl Failover<'_> {
    /// The longest time without an answer for the client.
    #[must_use]
    pub fn outage(&self) -> Duration {
        self.report.longest_gap().length()
    }

    /// The time from the power cut to the start of the last attempt that failed or had to repeat its SYN.
    #[must_use]
    pub fn last_failure(&self, report: &Report) -> Duration {
        let failed = report.attempts.iter().filter(|attempt| attempt.outcome.is_err());
        let last = failed.map(|attempt| report.started + attempt.started).max();
        last.and_then(|at| at.duration_since(self.cut_at).ok()).unwrap_or_default()
    }
}

/// Cuts the power of the vip's owner while a client makes 100 TCP connections and 100 UDP queries per second. Waits
/// until the client gets answers again. The node stays without power.
pub async fn cut_power_of_owner<'a>(cluster: &'a TestCluster, vip: Ipv4Addr, name: &str) -> Result<Failover<'a>> {
    // Started first, so that it contains the old owner's replies.
    let mut capture = cluster.capture(name)?;
    let from = owner::of(cluster, vip).await?;
    let probe = cluster.probe(name, vip)?;
    let udp_log = cluster.record(&format!("{name}-udp.log"));
    let udp = Probe::start_udp(INTERVAL, &cluster.site.netns(CLIENT), (vip, QUERY_PORT).into(), &udp_log, ONE_SYN)?;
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
    wait_for(PATIENCE, "answers after the cut", || async {
        Ok((answered(&probe.so_far()) >= RECOVERED).then_some(()))
    })
    .await?;
    let (report, queries) = tokio::try_join!(web::stop(probe), web::stop(udp))?;
    let recording = tokio::task::spawn_blocking(move || capture.stop()).await??;
    let taken_over_after = first.duration_since(cut_at).unwrap_or_default();
    Ok(Failover { from, to, cut_at, taken_over_after, report, queries, recording })
}
