//! A long-running program of the site. Its output goes to a log.

use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::process::{Child, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::place::Place;

/// How long a program may take to end after SIGTERM. Then it is killed. Chosen: all programs end within 1 s except the
/// API server. The API server closes its port at once, but waits up to 1 min for its clients.
const GRACE: Duration = Duration::from_secs(2);

/// A program of the site.
#[derive(Debug)]
pub struct Daemon {
    name: String,
    place: Place,
    argv: Vec<String>,
    path: String,
    log: PathBuf,
    running: Mutex<Option<Child>>,
    /// True from the start until the lab asks the program to end.
    should_run: AtomicBool,
}

impl Daemon {
    pub(crate) fn new(name: &str, place: Place, argv: Vec<String>, path: &str, log: PathBuf) -> Self {
        Self {
            name: name.to_owned(),
            place,
            argv,
            path: path.to_owned(),
            log,
            running: Mutex::new(None),
            should_run: AtomicBool::new(false),
        }
    }

    /// The name of the program and of its log file.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The log file. A restart appends.
    pub fn log(&self) -> &Path {
        &self.log
    }

    /// Starts the program, unless it runs already.
    pub fn start(&self) -> Result<()> {
        let mut running = self.running();
        if let Some(child) = running.as_mut()
            && child.try_wait()?.is_none()
        {
            return Ok(());
        }
        let log = OpenOptions::new().create(true).append(true).open(&self.log);
        let log = log.with_context(|| self.log.display().to_string())?;
        let mut command = self.place.command(&self.argv)?;
        command.env("PATH", &self.path).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        *running = Some(self.place.spawn(&mut command).with_context(|| format!("starting {}", self.name))?);
        self.should_run.store(true, Ordering::SeqCst);
        Ok(())
    }

    /// Sends SIGTERM. Kills the program if it does not end in time.
    pub async fn stop(&self) -> Result<()> {
        self.expect_end();
        self.signal(Signal::SIGTERM)?;
        let deadline = Instant::now() + GRACE;
        while self.pid().is_some() {
            if Instant::now() > deadline {
                return self.kill();
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        Ok(())
    }

    /// Kills the program (SIGKILL) and waits for its end.
    pub fn kill(&self) -> Result<()> {
        self.expect_end();
        if let Some(child) = self.running().as_mut() {
            child.kill()?;
            child.wait()?;
        }
        Ok(())
    }

    /// Stops the program with SIGSTOP. It keeps its sockets and answers nothing.
    pub fn freeze(&self) -> Result<()> {
        self.signal(Signal::SIGSTOP)
    }

    /// Continues the program (SIGCONT).
    pub fn thaw(&self) -> Result<()> {
        self.signal(Signal::SIGCONT)
    }

    /// The process id in the sandbox. None if the program does not run.
    pub fn pid(&self) -> Option<u32> {
        let mut running = self.running();
        let child = running.as_mut()?;
        matches!(child.try_wait(), Ok(None)).then(|| child.id())
    }

    /// Fails if the program has ended and the lab did not end it. The message contains the end of the log.
    pub fn check(&self) -> Result<()> {
        let status = self.exit_status();
        if let Some(status) = status.filter(|_| self.should_run.load(Ordering::SeqCst)) {
            bail!("{} ended ({status}). The end of its log:\n{}", self.name, crate::site::tail(&self.log));
        }
        Ok(())
    }

    /// None before the start, and while the program runs.
    pub(crate) fn exit_status(&self) -> Option<ExitStatus> {
        self.running().as_mut()?.try_wait().ok()?
    }

    pub(crate) fn expect_end(&self) {
        self.should_run.store(false, Ordering::SeqCst);
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        if let Some(pid) = self.pid() {
            kill(Pid::from_raw(i32::try_from(pid)?), signal).with_context(|| format!("{signal} to {}", self.name))?;
        }
        Ok(())
    }

    fn running(&self) -> MutexGuard<'_, Option<Child>> {
        // After a panic in another thread, the value is still correct.
        self.running.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
