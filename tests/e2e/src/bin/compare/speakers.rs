//! The memory and the CPU time of a product's speakers.

use std::time::Duration;

use anyhow::{Context, Result};
use ironlb_e2e::cluster::TestCluster;
use ironlb_lab::usage;

/// The pause between new Services and a measurement of CPU time. Chosen: ironlb keeps checking a new address for a minute,
/// and after a busy time its hellos cost more for as long.
pub(crate) const CALM_DOWN: Duration = Duration::from_secs(70);
/// The length of a measurement of CPU time. An idle Go program collects its garbage every 2 minutes, so a shorter time
/// would include that work only by chance.
pub(crate) const CPU_WINDOW: Duration = Duration::from_mins(2);

/// The process IDs, in the order of the nodes.
pub(crate) struct Speakers(Vec<u32>);

impl Speakers {
    pub(crate) async fn find(cluster: &TestCluster) -> Result<Self> {
        let mut pids = Vec::new();
        for node in cluster.site.nodes() {
            let containers = node.containers().await?;
            let speaker = containers.iter().find(|container| container.name.as_deref() == Some("speaker"));
            pids.push(speaker.with_context(|| format!("no speaker runs on {}", node.name()))?.lab_pid);
        }
        Ok(Self(pids))
    }

    pub(crate) fn memory_mib(&self) -> Result<Vec<f64>> {
        self.0.iter().map(|pid| Ok(usage::memory(*pid)?.now)).collect()
    }

    /// The CPU time that each speaker uses while `work` runs.
    pub(crate) async fn cpu_seconds_during(&self, work: impl Future<Output = Result<()>>) -> Result<Vec<f64>> {
        let before = self.cpu_times()?;
        work.await?;
        Ok(self.cpu_times()?.into_iter().zip(before).map(|(now, before)| (now - before).as_secs_f64()).collect())
    }

    fn cpu_times(&self) -> Result<Vec<Duration>> {
        self.0.iter().copied().map(usage::cpu_time).collect()
    }
}
