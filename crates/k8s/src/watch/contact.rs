//! Checks that the API server answers, and reports when the objects are out of date. `freshness.rs` has the rules.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ironlb_host::Backoff;
use ironlb_host::clock::{next_tick, now, sleep_until};
use ironlb_model::{ResourceVersion, Timestamp};
use ironlb_translate::parse_version;
use k8s_openapi::api::core::v1::Node;
use kube::api::ListParams;
use kube::{Api, Client};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{debug, info, warn};

use crate::client::throttle::Throttle;
use crate::client::{Clients, WatchError, answered};
use crate::sync::{Signal, locked};
use crate::watch::freshness::{CURRENT_FOR, Doubt, Reads};

/// The time between two reads. Chosen: 500 speakers send 100 requests a second, and no answer contains an object.
const INTERVAL: Duration = Duration::from_secs(5);

/// The first pause after a failed read. Chosen: a second read fits into the time in which the objects count as current.
const FIRST_DELAY: Duration = Duration::from_millis(200);

/// The loop is woken at most this much after the objects became out of date, or current again.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The time between two checks while no contact is overdue. Chosen: shorter than the delays before objects are out of
/// date. These are at least 6 s after a watch fails, and 5 s after a read is due.
pub(super) const CALM_INTERVAL: Duration = Duration::from_secs(4);

/// While the objects are out of date, the log says so this often.
const LOG_INTERVAL: Duration = Duration::from_mins(1);

/// A store, without its kind.
pub(crate) trait Followed: std::fmt::Debug + Send + Sync {
    fn out_of_date_since(&self, now: Timestamp) -> Option<Timestamp>;

    /// Makes the watch list again, if it has not listed after this doubt.
    fn doubt(&self, doubt: Doubt);
}

#[derive(Debug)]
pub(crate) struct Contact {
    stores: Vec<Arc<dyn Followed>>,
    reads: Mutex<Reads>,
    /// A doubt makes the objects out of date without any delay.
    doubted: Signal,
}

impl Contact {
    /// The task in `tasks` never ends.
    pub(crate) fn start(
        clients: &Clients,
        stores: Vec<Arc<dyn Followed>>,
        signal: Signal,
        tasks: &mut JoinSet<&'static str>,
    ) -> Arc<Self> {
        let contact = Arc::new(Self { stores, reads: Mutex::new(Reads::new(now())), doubted: Signal::default() });

        let shared = Arc::clone(&contact);
        let client = clients.ordinary.clone();
        let throttle = clients.throttle.clone();
        tasks.spawn(async move {
            match tokio::join!(shared.poll_revision(client, throttle), shared.report_changes(signal)).0 {}
        });
        contact
    }

    pub(crate) fn out_of_date_since(&self, now: Timestamp) -> Option<Timestamp> {
        // The reads come first, because `record_answer` holds their lock until the stores know the doubt.
        let of_reads = locked(&self.reads).out_of_date_since(now);
        self.stores.iter().filter_map(|store| store.out_of_date_since(now)).chain(of_reads).min()
    }

    pub(crate) fn restores(&self) -> u64 {
        locked(&self.reads).restores
    }

    async fn poll_revision(&self, client: Client, throttle: Throttle) -> ! {
        let nodes = Api::all(client);
        let mut backoff = Backoff::new(FIRST_DELAY, INTERVAL);
        loop {
            let next_read = next_tick(INTERVAL);
            let next = match revision(&nodes).await {
                Ok(revision) => {
                    self.record_answer(revision);
                    backoff.succeeded();
                    next_read
                }
                Err(error) => {
                    debug!(%error, "the API server connectivity check failed");
                    locked(&self.reads).record_failure(now());
                    (now() + backoff.failed()).max(throttle.until())
                }
            };
            sleep_until(Some(next)).await;
        }
    }

    fn record_answer(&self, revision: Option<ResourceVersion>) {
        let mut reads = locked(&self.reads);
        let restores = reads.restores;
        if let Some(doubt) = reads.record_answer(revision, now()) {
            self.stores.iter().for_each(|store| store.doubt(doubt));
            self.doubted.raise();
        }
        let is_restored = reads.restores != restores;
        drop(reads);

        if is_restored {
            warn!("the etcd revision decreased, probably because of a restore from backup; listing all objects again");
        }
    }

    /// Wakes the loop after each change, and writes the log.
    async fn report_changes(&self, signal: Signal) -> ! {
        // The first lists may take this long without a warning.
        let mut log_at = now() + CURRENT_FOR;
        let mut has_warned = false;
        let mut known_since = self.out_of_date_since(now());
        let mut known_restores = 0;
        loop {
            let is_calm = known_since.is_none() && self.out_of_date_since(now() + CALM_INTERVAL).is_none();
            let next_check = next_tick(if is_calm { CALM_INTERVAL } else { CHECK_INTERVAL });
            let _ = timeout(next_check.since(now()), self.doubted.raised()).await;
            let now = now();
            let since = self.out_of_date_since(now);
            let restores = self.restores();
            if since != known_since || restores != known_restores {
                known_since = since;
                known_restores = restores;
                signal.raise();
            }

            match since {
                Some(since) if now >= log_at => {
                    let seconds = now.since(since).as_secs();
                    warn!(
                        seconds,
                        "the cached objects are out of date; listing them again as soon as the API server responds"
                    );
                    log_at = now + LOG_INTERVAL;
                    has_warned = true;
                }
                None if has_warned => {
                    info!("the cached objects are up to date again");
                    log_at = now;
                    has_warned = false;
                }
                _ => (),
            }
        }
    }
}

/// The newest revision of etcd, from a consistent list that selects no object. `None` if the API server refuses the
/// list: open watches still work then.
async fn revision(nodes: &Api<Node>) -> Result<Option<ResourceVersion>, WatchError> {
    // No Node can have this name.
    let nothing = ListParams::default().fields("metadata.name=-");
    match answered(nodes.list_metadata(&nothing)).await {
        Ok(list) => Ok(list.metadata.resource_version.as_deref().map(parse_version)),
        Err(WatchError::Refused { code: 400..500, .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn restore_wakes_the_loop_without_waiting_for_the_next_check() {
        let contact = Contact { stores: Vec::new(), reads: Mutex::new(Reads::new(now())), doubted: Signal::default() };
        let (signal, begun) = (Signal::default(), tokio::time::Instant::now());
        let restore = async {
            contact.record_answer(Some(ResourceVersion(900)));
            contact.record_answer(Some(ResourceVersion(300)));
            signal.raised().await;
        };

        tokio::select! {
            biased;
            never = contact.report_changes(signal.clone()) => never,
            () = restore => assert_eq!(begun.elapsed(), Duration::ZERO),
        }
    }
}
