//! Power: starts a node, and ends it at once as a power cut does.

use std::fs;
use std::sync::PoisonError;
use std::time::SystemTime;

use anyhow::{Context, Result, bail};

use super::Node;
use crate::cgroups::Cgroups;
use crate::daemon::Daemon;
use crate::lan;
use crate::place::{self, node_directory};

impl Node {
    /// Starts the node's first process. The node's network namespace must exist.
    pub(crate) fn boot(&self) -> Result<()> {
        Cgroups::detect()?.create(self.name())?;
        let since = SystemTime::now();
        let first = place::boot(self.name())?;
        *self.power.lock().unwrap_or_else(PoisonError::into_inner) = Some((first, since));
        Ok(())
    }

    /// Cuts the power. The switch's port goes down first, so no more frames leave the node. Then all processes are
    /// killed. Files below /var/lib and /var/log survive. Fails if the node has no power.
    pub async fn cut_power(&self) -> Result<()> {
        lan::set_cable(self.name(), false)?;
        self.kill_processes()?;
        Cgroups::detect()?.remove(self.name())
    }

    /// Starts the node again: its cable plugged in, a new network namespace, an empty /run, the old disk. Returns
    /// before the node is Ready. Fails if the node has power.
    pub async fn power_on(&self) -> Result<()> {
        if self.has_power() {
            bail!("{} has power", self.name());
        }
        lan::detach(self.name())?;
        lan::attach(&self.address, &self.hosts)?;
        let run = node_directory(self.name()).join("run");
        fs::remove_dir_all(&run).with_context(|| run.display().to_string())?;
        self.boot()?;
        self.start_runtime(&[]).await?;
        self.start_kubelet()?;
        self.start_proxy()
    }

    /// Kills the first process. The kernel then kills all other processes of the node.
    pub(crate) fn kill_processes(&self) -> Result<()> {
        let first = self.power.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some((mut first, _)) = first else { bail!("{} has no power", self.name()) };
        fs::remove_file(node_directory(self.name()).join("first"))?;
        self.components().into_iter().for_each(Daemon::expect_end);
        first.kill()?;
        // They are dead, but they are children of this process. The first process ends only after they are reaped.
        for daemon in self.components() {
            daemon.kill()?;
        }
        first.wait()?;
        Ok(())
    }

    /// Removes the node: processes, control groups, cable and namespace.
    pub(crate) async fn remove(&self) -> Result<()> {
        if self.has_power() {
            self.cut_power().await?;
        }
        lan::detach(self.name())
    }
}
