//! Three speakers with 5,000 announced Services: a first start, a restart of all, a death, and a cordon. In Layer 2,
//! the node that then owns all addresses is drained too.
//!
//! `cargo bench -p ironlb-bench --bench many_services -- layer2`, as root; or with `bgp`. A second argument changes the
//! number of Services.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ironlb_bench::{Incident, ManyNodes, Process, figure, row};
use ironlb_lab::{Lifetime, PATIENCE, Sandbox, sandbox, wait_for};
use serde_json::json;

/// The limit for the time until all addresses are announced. Chosen: about four times the 20 s of a first start in
/// Layer 2, of which the batches of probes take much.
const START_LIMIT: Duration = Duration::from_secs(90);

fn main() -> Result<ExitCode> {
    sandbox::run_role()?;
    let mut arguments = std::env::args().skip(1).filter(|argument| !argument.starts_with('-'));
    let protocol = arguments.next().context("layer2 or bgp")?;
    let services = arguments.next().map_or(Ok(5000), |text| text.parse())?;
    let sandbox = sandbox::enter(Lifetime::OfTheCommand)?;
    let runtime = tokio::runtime::Runtime::new()?;
    let outcome = runtime.block_on(measure(&sandbox, protocol, services));
    runtime.shutdown_background();
    Ok(if outcome? { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn measure(sandbox: &Sandbox, protocol: String, services: u16) -> Result<bool> {
    let cluster = ManyNodes::prepare(sandbox, 3, vec![protocol.clone()]).await?;
    if protocol == "bgp" {
        // As in the quick start. Without it, the router loses all routes in the restart, and conditions must change.
        let patch = r#"--patch={"spec": {"gracefulRestart": {"enabled": true}}}"#;
        cluster.site.server.kubectl(&["patch", "bgpconf/default", "--type=merge", patch])?;
    }
    cluster.add_unannounced_services(services.into()).await?;
    cluster.wait_until_quiet().await?;
    let mut run = Run { cluster, protocol, services, has_passed: true };

    run.start("first start", services.into()).await?;
    if run.is_layer2() {
        let most = run.announced().await?.into_iter().max().unwrap_or_default();
        run.row("first start: most addresses of a node", most, (5 * u64::from(services)).div_ceil(12));
    }
    (1..=3).for_each(|number| run.cluster.site.kill_speaker(number));
    run.start("restart of all", 0).await?;
    run.death().await?;
    run.cordon().await?;
    if run.is_layer2() {
        run.drain().await?;
    }
    Ok(run.has_passed)
}

struct Run {
    cluster: ManyNodes,
    protocol: String,
    services: u16,
    has_passed: bool,
}

impl Run {
    /// Starts all speakers. At most `changed` addresses may get a new owner or a new condition.
    async fn start(&mut self, what: &str, changed: u64) -> Result<()> {
        let (before, began) = (self.cluster.costs().await?, Instant::now());
        (1..=3).try_for_each(|number| self.cluster.site.start_speaker(number))?;
        wait_for(PATIENCE, "all addresses to be announced", || async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            let all = self.announced().await?.into_iter();
            let announced = if self.is_layer2() { all.sum() } else { all.max().unwrap_or_default() };
            Ok((announced >= self.services.into()).then_some(()))
        })
        .await?;
        let (label, took) = (self.label(&format!("{what}: until all are announced")), began.elapsed());
        self.has_passed &= row(&label, &format!("{took:.1?}"), &format!("{START_LIMIT:?}"), took <= START_LIMIT);

        self.cluster.wait_until_quiet().await?;
        self.cluster.wait_for_services("True", self.services.into()).await?;
        let writes = self.cluster.costs().await?.since(&before).writes["services"];
        let used = self.cpu_times()?.into_iter().max().unwrap_or_default();
        self.time(&format!("{what}: a speaker's CPU time"), used);
        self.row(&format!("{what}: claims"), self.claims().await?.into_iter().sum(), changed);
        // A Service shows first that it waits for a node, and then that it is announced.
        self.row(&format!("{what}: writes of conditions"), writes, 2 * changed);
        Ok(())
    }

    async fn death(&mut self) -> Result<()> {
        let moved = if self.is_layer2() { self.announced().await?[2] } else { 0 };
        let (times, claims) = (self.cpu_times()?, self.claims().await?);
        let costs = self.cluster.measure(Incident::NodeDeath).await?;
        self.cluster.wait_for_services("True", self.services.into()).await?;

        let used = self.cpu_times()?.into_iter().zip(times).map(|(now, before)| now - before).max().unwrap_or_default();
        let claims = self.claims().await?.into_iter().zip(claims).map(|(now, before)| now - before).sum();
        self.time("death: a speaker's CPU time", used);
        self.row("death: claims", claims, moved);
        self.row("death: writes of conditions", costs.writes["services"], moved);

        // While the Node is Ready, its expired report counts for an address that is between two other owners
        // (docs/design/speaker-leases.md).
        self.set_ready("n3", "Unknown")?;
        self.cluster.wait_until_quiet().await.map(drop)
    }

    /// Sets the condition `Ready` of a Node, as the controller manager or its kubelet would.
    fn set_ready(&self, node: &str, status: &str) -> Result<()> {
        let patch = json!({"status": {"conditions": [{"type": "Ready", "status": status}]}}).to_string();
        self.cluster.site.server.kubectl(&["patch", "node", node, "--subresource=status", "--patch", &patch]).map(drop)
    }

    async fn cordon(&mut self) -> Result<()> {
        let moved = if self.is_layer2() { self.announced().await?[0] } else { 0 };
        let before = self.cluster.costs().await?;
        self.cluster.site.server.kubectl(&["cordon", "n1"])?;
        self.wait_until_announces_nothing(1).await?;

        self.cluster.wait_for_services("True", self.services.into()).await?;
        let costs = self.cluster.wait_until_quiet().await?.since(&before);
        self.row("cordon: writes of conditions", costs.writes["services"], moved);
        Ok(())
    }

    /// n2 owns all addresses, as after a cold start. The other nodes get them in many hellos with new claims.
    async fn drain(&mut self) -> Result<()> {
        self.cluster.site.server.kubectl(&["uncordon", "n1"])?;
        self.set_ready("n3", "True")?;
        self.cluster.site.power_on(3).await?;
        self.cluster.wait_until_quiet().await?;
        ensure!(self.announced().await? == [0, self.services.into(), 0], "n2 does not own all addresses");
        let (deaths, began) = (self.deaths().await?, Instant::now());

        self.cluster.site.server.kubectl(&["annotate", "node/n2", "ironlb.io/drain=true"])?;
        self.wait_until_announces_nothing(2).await?;
        self.time("drain: until all have moved", began.elapsed());

        self.cluster.wait_until_quiet().await?;
        let owned: u64 = self.announced().await?.into_iter().sum();
        self.row("drain: healthy nodes found dead", self.deaths().await? - deaths, 0);
        self.row("drain: missing or surplus owners", owned.abs_diff(self.services.into()), 0);
        self.cluster.wait_for_services("True", self.services.into()).await
    }

    async fn wait_until_announces_nothing(&self, node: usize) -> Result<()> {
        wait_for(PATIENCE, &format!("n{node} to announce nothing"), || async {
            tokio::time::sleep(Duration::from_millis(500)).await;
            Ok((self.announced().await?[node - 1] == 0).then_some(()))
        })
        .await
    }

    async fn deaths(&self) -> Result<u64> {
        Ok(self.of_each_speaker("ironlb_speaker_membership_notices_total", &["Gone"]).await?.into_iter().sum())
    }

    fn is_layer2(&self) -> bool {
        self.protocol == "layer2"
    }

    fn cpu_times(&self) -> Result<Vec<Duration>> {
        self.cluster.site.speakers().map(Process::processor_time).collect()
    }

    async fn announced(&self) -> Result<Vec<u64>> {
        self.of_each_speaker(
            if self.is_layer2() {
                "ironlb_speaker_addresses_answered"
            } else {
                "ironlb_speaker_bgp_prefixes_advertised"
            },
            &[],
        )
        .await
    }

    async fn claims(&self) -> Result<Vec<u64>> {
        self.of_each_speaker("ironlb_speaker_membership_notices_total", &["Gained"]).await
    }

    async fn of_each_speaker(&self, metric: &str, labels: &[&str]) -> Result<Vec<u64>> {
        let mut values = Vec::new();
        for speaker in self.cluster.site.speakers() {
            values.push(speaker.metrics().await?.sum(metric, labels));
        }
        Ok(values)
    }

    fn label(&self, what: &str) -> String {
        format!("{} Services, {}, {what}", self.services, self.protocol)
    }

    fn time(&self, what: &str, time: Duration) {
        figure(&self.label(what), &format!("{time:.1?}"));
    }

    fn row(&mut self, what: &str, measured: u64, limit: u64) {
        self.has_passed &= row(&self.label(what), &measured.to_string(), &limit.to_string(), measured <= limit);
    }
}
