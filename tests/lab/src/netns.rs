//! Network namespaces of the site, by name.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;

use anyhow::{Context, Result, bail};
use nix::sched::{CloneFlags, setns};

/// The namespace of the bridge. Each interface there has the name of the host at the other end.
pub const SWITCH: &str = "lan";
/// The host of the control plane, in the sandbox's own network namespace.
pub const CONTROL_PLANE: &str = "cp";
/// The interface of every host on the LAN.
pub const NIC: &str = "eth0";
/// The interface of a host on the second LAN ([`Site::add_interface`](crate::Site::add_interface)).
pub const SECOND_NIC: &str = "eth1";

/// A network namespace of the site.
///
/// A value contains the name, not an open file. After a power cut, a node gets a new namespace with the old name, and
/// old values lead to the new namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Netns {
    name: String,
    path: PathBuf,
}

impl Netns {
    /// The namespace called `name`: `n1`, `c1`, [`SWITCH`] or [`CONTROL_PLANE`].
    pub fn named(name: &str) -> Self {
        let path = if name == CONTROL_PLANE {
            // The first process of the sandbox never changes its network namespace.
            PathBuf::from("/proc/1/ns/net")
        } else {
            PathBuf::from("/run/netns").join(name)
        };
        Self { name: name.to_owned(), path }
    }

    pub fn name(&self) -> &str {
        &self.name
    }

    /// The file of the namespace, for `nsenter --net=`.
    pub fn path(&self) -> &PathBuf {
        &self.path
    }

    /// Runs `work` on a new thread inside the namespace and waits for it.
    ///
    /// Blocks the caller. A socket from `work` stays in the namespace, so `work` may return it. The thread ends with
    /// `work`: later tasks on it would run in the wrong namespace.
    pub fn run<T: Send>(&self, work: impl FnOnce() -> T + Send) -> io::Result<T> {
        thread::scope(|scope| {
            let worker = thread::Builder::new().name(format!("in-{}", self.name)).spawn_scoped(scope, || {
                self.enter()?;
                Ok(work())
            })?;
            worker.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }

    /// Starts `work` on a new thread inside the namespace, for instruments that run for a while. The join handle
    /// returns an error if the namespace does not exist.
    pub fn spawn<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> io::Result<thread::JoinHandle<io::Result<T>>> {
        let namespace = self.clone();
        thread::Builder::new().name(format!("in-{}", self.name)).spawn(move || {
            namespace.enter()?;
            Ok(work())
        })
    }

    /// Runs a command inside the namespace. Returns its standard output. Fails if the exit code is not 0.
    pub async fn exec(&self, argv: &[&str]) -> Result<String> {
        let (program, arguments) = argv.split_first().context("an empty command")?;
        let mut command = Command::new(program);
        command.args(arguments).stdin(Stdio::null());
        let namespace = self.clone();
        let output = run_blocking(move || namespace.run(|| command.output())).await?;
        let output = output.and_then(|inner| inner).with_context(|| format!("{} in {}", argv.join(" "), self.name))?;
        if !output.status.success() {
            bail!(
                "{} in {}: {}: {}",
                argv.join(" "),
                self.name,
                output.status,
                String::from_utf8_lossy(&output.stderr)
            );
        }
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Moves the calling thread into the namespace. The thread must end soon.
    fn enter(&self) -> io::Result<()> {
        let file = File::open(&self.path)
            .map_err(|error| io::Error::new(error.kind(), format!("network namespace {}: {error}", self.name)))?;
        Ok(setns(file, CloneFlags::CLONE_NEWNET)?)
    }
}

/// Runs blocking work on a new thread. The async runtime continues.
pub(crate) async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    let (done, outcome) = tokio::sync::oneshot::channel();
    thread::Builder::new().name("lab-work".into()).spawn(move || {
        // The send fails if the caller no longer waits.
        let _ = done.send(work());
    })?;
    outcome.await.context("the work panicked")
}
