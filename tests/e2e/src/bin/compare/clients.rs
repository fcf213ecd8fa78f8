//! The clients whose requests are counted.

use std::net::Ipv4Addr;
use std::time::Duration;

use anyhow::{Result, ensure};
use ironlb_e2e::cluster::TestCluster;
use ironlb_e2e::web;
use ironlb_lab::netns::Netns;
use ironlb_lab::probe::{Failure, INTERVAL, Probe, Report};
use tokio::time::sleep;

use crate::workload::PORT;

/// A request that takes longer counts as failed. Chosen: far above a round trip, and below the repetition of a SYN.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(500);
/// A client that is late looks like an outage, so the run fails. Chosen: below the shortest outage of both products.
const CLIENT_DELAY: Duration = Duration::from_millis(200);

/// Checks that no request fails before a fault, and that pods on this number of nodes answer.
pub(crate) async fn check_health(cluster: &TestCluster, host: &Netns, vip: Ipv4Addr, nodes: usize) -> Result<()> {
    let clients = Clients::start(cluster, host, &format!("before-{vip}"), vip)?;
    sleep(Duration::from_secs(1)).await;
    let Requests { tcp, udp } = clients.stop().await?;
    for report in [tcp, udp] {
        ensure!(report.failed() == 0, "requests fail without a fault, so the machine may be busy: {report}");
        ensure!(report.by_node().len() == nodes, "pods on {nodes} nodes must answer: {report}");
    }
    Ok(())
}

/// Makes 100 new TCP connections and 100 UDP queries a second to one address.
pub(crate) struct Clients {
    tcp: Probe,
    udp: Probe,
}

impl Clients {
    pub(crate) fn start(cluster: &TestCluster, host: &Netns, name: &str, vip: Ipv4Addr) -> Result<Self> {
        let target = (vip, PORT).into();
        Ok(Self {
            tcp: Probe::start(host, target, &cluster.record(&format!("{name}-tcp.log")), REQUEST_TIMEOUT)?,
            udp: Probe::start_udp(
                INTERVAL,
                host,
                target,
                &cluster.record(&format!("{name}-udp.log")),
                REQUEST_TIMEOUT,
            )?,
        })
    }

    pub(crate) async fn stop(self) -> Result<Requests> {
        let (tcp, udp) = tokio::try_join!(stop(self.tcp), stop(self.udp))?;
        Ok(Requests { tcp, udp })
    }
}

/// Fails if the client itself has distorted the results.
pub(crate) async fn stop(client: Probe) -> Result<Report> {
    let report = web::stop(client).await?;
    ensure!(!report.by_failure().contains_key(&Failure::Client), "the client itself failed: {report}");
    ensure!(report.latest_start < CLIENT_DELAY, "the client was late, so the machine is busy: {report}");
    Ok(report)
}

pub(crate) struct Requests {
    pub(crate) tcp: Report,
    udp: Report,
}

impl Requests {
    /// Prints how many requests failed or were slow, and returns their percentage.
    pub(crate) fn print_failed_percent(&self, what: &str) -> f64 {
        let [tcp, udp] =
            [&self.tcp, &self.udp].map(|report| format!("{} of {}", report.failed(), report.attempts.len()));
        println!("  {what}: {tcp} TCP connections and {udp} UDP queries failed or were slow");
        let failed = self.tcp.failed() + self.udp.failed();
        let all = self.tcp.attempts.len() + self.udp.attempts.len();
        100.0 * failed as f64 / all as f64
    }
}
