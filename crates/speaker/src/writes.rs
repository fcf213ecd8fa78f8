//! All writes of a speaker: its Speaker, its SpeakerSummary, and the files for the next speaker.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::Duration;

use ironlb_api::SummaryStatus;
use ironlb_host::{Backoff, clock};
use ironlb_k8s::watch::kind::OwnStatus;
use ironlb_k8s::{Outcome, Stores, Writer};
use ironlb_machine::{HandOver, Pace};
use ironlb_model::{HelloKey, NodeName};
use ironlb_telemetry::fields;
use tokio::task::JoinSet;
use tracing::{debug, warn};

use crate::kept_snapshot::KeptSnapshot;
use crate::state_directory::{CLAIMS, KEYS, SNAPSHOT, StateDirectory};
use crate::status::SpeakerFacts;

/// The first and the longest pause after a failed write. Jitter adds up to as much again. Chosen: after an outage of
/// the API server, other nodes rely on an old report for that long.
const RETRIES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(8)];

/// The extra wait after a failure that only an administrator can correct.
const REFUSED_RETRY: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Speaker,
    Summary,
    Claims,
    Keys,
    Snapshot,
}

impl Target {
    fn pace(&self) -> Pace<Content> {
        match self {
            // Chosen: 100 speakers write at most 50 times a second. The sessions count a new route within the delay.
            Self::Speaker => Pace::new(Duration::from_secs(2)).with_delay(Duration::from_millis(300)),
            Self::Summary => Pace::new(Duration::from_secs(2)),
            Self::Claims | Self::Keys => Pace::new(Duration::ZERO),
            // Chosen: 10,000 Services are about 4 MB, and a restart seldom needs the changes of the last seconds.
            Self::Snapshot => Pace::new(Duration::from_secs(5)),
        }
    }
}

/// Two values are equal if no reader needs the difference.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Content {
    Speaker(Box<SpeakerFacts>),
    Summary(Box<SummaryStatus>),
    Claims(HandOver),
    Keys(Vec<HelloKey>),
    Snapshot(Arc<KeptSnapshot>),
}

/// What the API server got, or the extra wait before the next attempt.
type Written = Result<Option<OwnStatus>, Duration>;

/// The writes of one target so far.
#[derive(Debug)]
struct History {
    pace: Pace<Content>,
    /// The status that the last successful write sent.
    sent: Option<OwnStatus>,
    backoff: Backoff,
}

impl History {
    fn new(target: &Target) -> Self {
        Self { pace: target.pace(), sent: None, backoff: Backoff::new(RETRIES[0], RETRIES[1]) }
    }

    fn end_write(&mut self, written: Written) {
        match written {
            Ok(status) => {
                self.sent = status;
                self.backoff.succeeded();
                self.pace.end(Ok(()), clock::now());
            }
            Err(extra) => self.pace.end(Err(self.backoff.failed() + extra), clock::now()),
        }
    }
}

/// Where the writes go.
#[derive(Debug)]
pub(crate) struct Places {
    pub(crate) node: NodeName,
    pub(crate) writer: Writer,
    pub(crate) stores: Arc<Stores>,
    pub(crate) state: Option<StateDirectory>,
    /// Only a speaker of the same commit reads the kept snapshot.
    pub(crate) commit: &'static str,
}

#[derive(Debug)]
pub(crate) struct Writes {
    places: Arc<Places>,
    targets: BTreeMap<Target, History>,
    tasks: JoinSet<(Target, Written)>,
}

impl Writes {
    pub(crate) fn new(places: Places) -> Self {
        Self { places: Arc::new(places), targets: BTreeMap::new(), tasks: JoinSet::new() }
    }

    /// Begins the writes that are due, and forgets all other targets. `corrects_drift`: also write if the API server
    /// has another status than the last one. Only the content counts, because whoever has the node's token can forge
    /// the field manager.
    pub(crate) fn set_wanted(&mut self, wanted: Vec<(Target, Content)>, corrects_drift: bool) {
        let mut before = std::mem::take(&mut self.targets);
        for (target, content) in wanted {
            let mut history = before.remove(&target).unwrap_or_else(|| History::new(&target));
            let has_drifted = corrects_drift && self.places.stored(&target).as_deref() != history.sent.as_ref();
            if let Some(content) = history.pace.begin(content, has_drifted, clock::now()).cloned() {
                let places = Arc::clone(&self.places);
                let target = target.clone();
                self.tasks.spawn(async move { (target, places.write(content).await) });
            }
            self.targets.insert(target, history);
        }
    }

    /// Returns when [`Writes::set_wanted`] must be called again. Cancel safe.
    pub(crate) async fn changed(&mut self) {
        let due = self.targets.values().filter_map(|history| history.pace.poll_timeout()).min();
        tokio::select! {
            Some(ended) = self.tasks.join_next() => {
                // A panic of a write is a bug, and the next process starts anew.
                let (target, written) = ended.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
                if let Some(history) = self.targets.get_mut(&target) {
                    history.end_write(written);
                }
            }
            () = clock::sleep_until(due) => (),
        }
    }
}

impl Places {
    fn stored(&self, target: &Target) -> Option<Arc<OwnStatus>> {
        match target {
            Target::Speaker => self.stores.speakers.own_status(&self.node),
            Target::Summary => self.stores.summaries.own_status(&self.node),
            Target::Claims | Target::Keys | Target::Snapshot => None,
        }
    }

    async fn write(&self, content: Content) -> Written {
        let Self { node, writer, .. } = self;
        match content {
            Content::Speaker(facts) => {
                let status = facts.status(env!("CARGO_PKG_VERSION"), clock::wall_time()).within_limits();
                check_outcome("Speaker", writer.apply_speaker(node, &status).await)?;
                Ok(Some(OwnStatus::Speaker(status.into())))
            }
            Content::Summary(status) => {
                let status = status.within_limits();
                check_outcome("SpeakerSummary", writer.apply_summary(node, &status).await)?;
                Ok(Some(OwnStatus::Summary(status.into())))
            }
            Content::Claims(claims) => {
                self.write_file(CLAIMS, move |file| file.write_all(claims.encode().as_bytes())).await
            }
            Content::Keys(keys) => {
                self.write_file(KEYS, move |file| file.write_all(HelloKey::text_of(&keys).as_bytes())).await
            }
            Content::Snapshot(kept) => {
                let version = crate::version(self.commit);
                self.write_file(SNAPSHOT, move |file| kept.write(&version, file)).await
            }
        }
    }

    async fn write_file(
        &self,
        name: &'static str,
        content: impl FnOnce(&mut io::BufWriter<std::fs::File>) -> io::Result<()> + Send + 'static,
    ) -> Written {
        let Some(state) = self.state.clone() else { return Ok(None) };
        let written = tokio::task::spawn_blocking(move || state.write(name, content)).await;
        if let Err(error) = written.map_err(io::Error::other).flatten() {
            warn!(name, { fields::ERROR } = %error, "cannot write a state file; trying again later");
            return Err(REFUSED_RETRY);
        }
        Ok(None)
    }
}

/// The error is the extra wait before the next attempt.
fn check_outcome(kind: &str, outcome: Outcome) -> Result<(), Duration> {
    match outcome {
        Outcome::Written { .. } | Outcome::Unchanged { .. } => Ok(()),
        Outcome::Refused { code, message } => {
            warn!(kind, code, message, "the API server rejected this node's status; trying again later");
            Err(REFUSED_RETRY)
        }
        failed => {
            debug!(kind, outcome = failed.category(), "this node's status was not written");
            Err(Duration::ZERO)
        }
    }
}
