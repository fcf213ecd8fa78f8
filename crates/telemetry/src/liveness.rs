//! Liveness of the process: each registered loop must answer pings.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use ironlb_host::clock;
use tokio::sync::Notify;
use tracing::error;

/// The time between two pings. Chosen: rare, because a ping wakes a thread with real-time priority. A request for
/// `/healthz` sends no ping, because any host may send such requests.
const PING_INTERVAL: Duration = Duration::from_secs(2);

/// A loop is stuck after this many pings without an answer. Chosen: 10 s are a hundred times the longest decision.
/// Pings are counted instead of time, because a pause of the whole process is not the fault of a loop.
const STUCK_AFTER: u32 = 5;

/// [`Liveness::watch`] ends after this many pings without an answer. Chosen: 160 s, like the liveness probe in the
/// chart, because a loop on an overloaded node can look stuck.
const GIVE_UP_AFTER: u32 = 80;

/// A process is live while none of its loops is stuck. Clones share one state.
#[derive(Debug, Clone, Default)]
pub struct Liveness {
    loops: Arc<Mutex<Vec<Weak<Pinged>>>>,
}

#[derive(Debug)]
struct Pinged {
    name: &'static str,
    ping: Notify,
    unanswered: AtomicU32,
}

impl Liveness {
    /// Registers a loop until the result is dropped.
    #[must_use]
    pub fn register(&self, name: &'static str) -> Pings {
        let pinged = Arc::new(Pinged { name, ping: Notify::new(), unanswered: AtomicU32::new(0) });
        self.locked().push(Arc::downgrade(&pinged));
        Pings(pinged)
    }

    /// The names of the loops that do not answer.
    #[must_use]
    pub fn stuck_loops(&self) -> Vec<&'static str> {
        let is_stuck = |pinged: &Arc<Pinged>| pinged.unanswered.load(Ordering::Relaxed) > STUCK_AFTER;
        self.loops().into_iter().filter(is_stuck).map(|pinged| pinged.name).collect()
    }

    /// Pings the loops. Returns when a loop has been stuck for so long that the caller must end the process.
    ///
    /// The kubelet runs no liveness probe before a pod was ready once, so a loop that is stuck earlier needs this end.
    pub async fn watch(&self) {
        let mut ticks = clock::ticks(PING_INTERVAL);
        loop {
            ticks.tick().await;
            for pinged in self.loops() {
                let unanswered = pinged.unanswered.fetch_add(1, Ordering::Relaxed);
                match unanswered {
                    STUCK_AFTER => error!(name = pinged.name, "a loop is stuck; failing the liveness probe"),
                    GIVE_UP_AFTER => return,
                    _ => (),
                }
                pinged.ping.notify_one();
            }
        }
    }

    fn loops(&self) -> Vec<Arc<Pinged>> {
        self.locked().iter().filter_map(Weak::upgrade).collect()
    }

    fn locked(&self) -> MutexGuard<'_, Vec<Weak<Pinged>>> {
        self.loops.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The pings for one loop.
#[derive(Debug)]
pub struct Pings(Arc<Pinged>);

impl Pings {
    /// Waits for a ping and answers it. Cancel-safe.
    ///
    /// A loop must call this wherever it waits for the API server, a router or another process.
    pub async fn answer(&self) {
        self.0.ping.notified().await;
        self.0.unanswered.store(0, Ordering::Relaxed);
    }

    /// Answers pings while `work` waits. For a loop that can only be stuck by blocking its thread.
    pub async fn answer_during<T>(&self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                result = &mut work => return result,
                () = self.answer() => (),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_loop_that_does_not_answer_is_stuck() {
        let liveness = Liveness::default();
        let (idle, stuck) = (liveness.register("idle"), liveness.register("stuck"));
        drop(liveness.register("ended"));
        tokio::spawn(async move { idle.answer_during(std::future::pending::<()>()).await });
        let watched = liveness.clone();
        let watching = tokio::spawn(async move { watched.watch().await });

        sleep(Duration::from_secs(9)).await;
        assert!(liveness.stuck_loops().is_empty(), "a slow loop is live");
        sleep(Duration::from_secs(140)).await;
        assert_eq!(liveness.stuck_loops(), ["stuck"]);
        stuck.answer_during(sleep(Duration::from_secs(600))).await;
        assert!(liveness.stuck_loops().is_empty() && !watching.is_finished());
        sleep(Duration::from_secs(170)).await;
        assert!(watching.is_finished(), "the process ends without the kubelet");
    }
}
