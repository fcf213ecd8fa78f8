//! The measuring client: it opens a new TCP connection or UDP flow every 10 ms and records the answers.
//!
//! Each attempt uses its own socket and sends one request. Attempts can overlap.
//!
//! The **outage** is the longest time between two answers. The start times of attempts are not used. While the client's
//! kernel resolves the neighbor, it delays SYNs, and those attempts must not shorten the outage.

mod attempt;
mod lost_syn;
mod report;

use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::{Duration, SystemTime};

use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior};

use self::attempt::Transport;
pub use self::attempt::{Answer, Attempt, Failure};
pub use self::report::{Gap, Report};
use crate::instrument;
use crate::netns::Netns;
use crate::slots;

/// The time from the start of one attempt to the start of the next: 100 attempts a second. The limits of `make bench`
/// assume this rate.
pub const INTERVAL: Duration = Duration::from_millis(10);

/// Shorter than the time after which the kernel repeats a SYN: 1 s (RFC 6298 section 2.1).
pub const ONE_SYN: Duration = Duration::from_millis(900);

/// The time for an answer. On a busy machine answers are late, so only `make bench` measures outages. `make test`
/// counts the connections whose first SYN was lost.
#[must_use]
pub fn patience() -> Duration {
    if slots::has_all() { ONE_SYN } else { Duration::from_secs(30) }
}

/// A running client. Dropping it stops the client and completes the log.
#[derive(Debug)]
pub struct Probe {
    results: Arc<Mutex<Report>>,
    stop: Option<oneshot::Sender<()>>,
    thread: Option<JoinHandle<io::Result<io::Result<()>>>>,
}

impl Probe {
    /// Starts to connect to `target` from a namespace. An attempt fails without an answer within `patience`. Each
    /// attempt becomes a line of `log`.
    pub fn start(netns: &Netns, target: SocketAddr, log: &Path, patience: Duration) -> io::Result<Self> {
        Self::start_every(INTERVAL, netns, target, log, patience)
    }

    /// [`Probe::start`] with another time between two attempts.
    pub fn start_every(
        interval: Duration,
        netns: &Netns,
        target: SocketAddr,
        log: &Path,
        patience: Duration,
    ) -> io::Result<Self> {
        Self::spawn(Transport::Tcp, interval, netns, target, log, patience)
    }

    /// [`Probe::start_every`] with UDP. Each attempt is one datagram from a new port, like a DNS query.
    pub fn start_udp(
        interval: Duration,
        netns: &Netns,
        target: SocketAddr,
        log: &Path,
        patience: Duration,
    ) -> io::Result<Self> {
        Self::spawn(Transport::Udp, interval, netns, target, log, patience)
    }

    fn spawn(
        transport: Transport,
        interval: Duration,
        netns: &Netns,
        target: SocketAddr,
        log: &Path,
        patience: Duration,
    ) -> io::Result<Self> {
        let file = BufWriter::new(File::create(log)?);
        let results = Arc::new(Mutex::new(Report::new(target, log.to_owned(), SystemTime::now())));
        let (stop, stopped) = oneshot::channel();
        let (started, has_started) = std::sync::mpsc::channel();
        let shared = Arc::clone(&results);
        let thread = netns.spawn(move || {
            // One thread: every socket is made here, inside the namespace.
            let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
            // The receiver waits for this message.
            let _ = started.send(());
            runtime.block_on(run(transport, target, interval, patience, file, &shared, stopped))
        })?;
        let mut probe = Self { results, stop: Some(stop), thread: Some(thread) };
        if has_started.recv().is_err() {
            probe.end()?;
        }
        Ok(probe)
    }

    /// The results so far, without unfinished attempts.
    #[must_use]
    pub fn so_far(&self) -> Report {
        self.results.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Stops new attempts, waits for the running ones, and returns the results.
    pub fn stop(mut self) -> io::Result<Report> {
        self.end()?;
        Ok(self.so_far())
    }

    fn end(&mut self) -> io::Result<()> {
        self.stop = None;
        match self.thread.take() {
            Some(thread) => instrument::ended(thread),
            None => Ok(()),
        }
    }
}

impl Drop for Probe {
    fn drop(&mut self) {
        // The test has failed already. Its own error matters.
        let _ = self.end();
    }
}

/// Starts attempts on time until `stopped`. Records each attempt at its end.
async fn run(
    transport: Transport,
    target: SocketAddr,
    interval: Duration,
    patience: Duration,
    mut log: BufWriter<File>,
    results: &Mutex<Report>,
    mut stopped: oneshot::Receiver<()>,
) -> io::Result<()> {
    let began = Instant::now();
    let wall = SystemTime::now();
    let note =
        |change: &mut dyn FnMut(&mut Report)| change(&mut results.lock().unwrap_or_else(PoisonError::into_inner));
    note(&mut |report| report.started = wall);
    let since_epoch = wall.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    writeln!(log, "# target {target}  interval {interval:?}  deadline {patience:?}")?;
    writeln!(log, "# began at unix time {:.6}; times below are seconds since then", since_epoch.as_secs_f64())?;
    writeln!(log, "# start\tend\tlatency_ms\tresult\tpod\tnode")?;

    // After a delay, missed attempts are started at once. So the number of attempts gives the length of the test.
    let mut clock = tokio::time::interval_at(began, interval);
    clock.set_missed_tick_behavior(MissedTickBehavior::Burst);
    let mut under_way = JoinSet::new();
    let mut starting = true;
    while starting || !under_way.is_empty() {
        tokio::select! {
            // `stop` only drops the sender.
            _ = &mut stopped, if starting => {
                starting = false;
                note(&mut |report| report.elapsed = began.elapsed());
            }
            due = clock.tick(), if starting => {
                let late = due.elapsed();
                note(&mut |report| {
                    report.elapsed = began.elapsed();
                    report.latest_start = report.latest_start.max(late);
                });
                under_way.spawn(attempt::make(transport, target, began, patience));
            }
            Some(ended) = under_way.join_next() => {
                let attempt = ended.map_err(io::Error::other)?;
                writeln!(log, "{attempt}")?;
                note(&mut |report| report.attempts.push(attempt.clone()));
            }
        }
    }
    log.flush()
}
