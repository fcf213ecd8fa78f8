//! Runs the released program as a process and measures it.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_apiserver::free_port;
use ironlb_lab::usage::{self, Memory};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// A running controller or speaker. Dropping it kills the process.
#[derive(Debug)]
pub struct Process {
    process: Child,
    metrics: SocketAddr,
    log: PathBuf,
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

impl Process {
    /// Starts `ironlb controller` with its socket and log in `directory`.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn controller(binary: &Path, kubeconfig: &Path, directory: &Path, name: &str) -> Result<Self> {
        let metrics = SocketAddr::from(([127, 0, 0, 1], free_port()?));
        let arguments = ["controller", "--pod-name", name].map(str::to_owned);
        Self::start(binary, &arguments, kubeconfig, directory, name, metrics, Command::spawn)
    }

    /// Starts `ironlb` with these arguments and its socket and log in `directory`. `spawn` can start the command
    /// elsewhere. `metrics` is the address of the metrics.
    ///
    /// # Errors
    /// The process cannot be started.
    pub fn start(
        binary: &Path,
        arguments: &[String],
        kubeconfig: &Path,
        directory: &Path,
        name: &str,
        metrics: SocketAddr,
        spawn: impl FnOnce(&mut Command) -> std::io::Result<Child>,
    ) -> Result<Self> {
        let log = directory.join(format!("{name}.log"));
        let mut command = Command::new(binary);
        command
            .args(arguments)
            .arg("--kubeconfig")
            .arg(kubeconfig)
            .arg("--admin-socket")
            .arg(directory.join(format!("{name}.sock")))
            .arg(format!("--metrics-address={metrics}"))
            .stdin(Stdio::null())
            .stdout(fs::File::options().create(true).append(true).open(&log)?)
            .stderr(Stdio::from(fs::File::options().append(true).open(&log)?));
        let process = spawn(&mut command).with_context(|| binary.display().to_string())?;
        Ok(Self { process, metrics, log })
    }

    /// The current metrics.
    ///
    /// # Errors
    /// The process does not answer, for example because it is still starting.
    pub async fn metrics(&self) -> Result<Metrics> {
        let mut stream = TcpStream::connect(self.metrics).await?;
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").await?;
        let mut page = String::new();
        stream.read_to_string(&mut page).await?;
        ensure!(page.starts_with("HTTP/1.1 200"), "{page}");
        Ok(Metrics(page))
    }

    /// The CPU time so far.
    ///
    /// # Errors
    /// The process has ended.
    pub fn processor_time(&self) -> Result<Duration> {
        usage::cpu_time(self.process.id())
    }

    /// The wake-ups of all threads so far.
    ///
    /// # Errors
    /// The process has ended.
    pub fn wake_ups(&self) -> Result<u64> {
        usage::wake_ups(self.process.id())
    }

    /// The resident memory.
    ///
    /// # Errors
    /// The process has ended.
    pub fn memory(&self) -> Result<Memory> {
        usage::memory(self.process.id())
    }

    /// Stops the process with SIGTERM and waits until it has ended.
    ///
    /// # Errors
    /// The controller ends with an error. The message contains the end of its log.
    pub fn stop(mut self) -> Result<()> {
        Command::new("kill").arg(self.process.id().to_string()).status()?;
        let status = self.process.wait()?;
        ensure!(status.success(), "the controller ended with {status}: {}", self.log_end());
        Ok(())
    }

    /// The last lines of the log.
    #[must_use]
    pub fn log_end(&self) -> String {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(20)..].join("\n")
    }
}

/// A page of metrics.
#[derive(Debug, Clone)]
pub struct Metrics(pub(crate) String);

impl Metrics {
    /// The sum of a metric over all label sets that contain every text of `labels`.
    #[must_use]
    pub fn sum(&self, metric: &str, labels: &[&str]) -> u64 {
        let values = self.0.lines().filter_map(|line| {
            let (series, value) = line.rsplit_once(' ')?;
            let (name, set) = series.split_once('{').unwrap_or((series, ""));
            let is_meant = name == metric && labels.iter().all(|label| set.contains(label));
            is_meant.then(|| value.parse::<u64>().ok())?
        });
        values.sum()
    }
}
