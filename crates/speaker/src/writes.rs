//! All writes of a speaker: its Speaker, its SpeakerSummary, and the files for the next speaker.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::Duration;

use ironlb_host::{Backoff, clock};
use ironlb_k8s::watch::kind::OwnStatus;
use ironlb_k8s::{Outcome, Stores, Writer};
use ironlb_model::{HelloKey, NodeName, SpeakerSummary, WallTime};
use ironlb_speaker_core::{HandOver, WriteThrottle};
use tokio::task::JoinSet;
use tracing::{debug, warn};

use crate::kept_snapshot::KeptSnapshot;
use crate::state_directory::{CLAIMS, KEYS, SNAPSHOT, StateDirectory};
use crate::status::{SpeakerFacts, summary_status};
use crate::warning::Warning;

/// The first and the longest pause after a failed write. Jitter adds up to as much again. Chosen: after an outage of
/// the API server, other nodes rely on an old report for that long.
const RETRIES: [Duration; 2] = [Duration::from_secs(2), Duration::from_secs(8)];

/// The extra wait after a failure that only an administrator can correct.
const REFUSED_RETRY: Duration = Duration::from_secs(10);

/// A write without a clear outcome is reported at this attempt. Chosen: a restart of the API server fails fewer.
const KEEPS_FAILING: u32 = 3;

/// The longest wait for the last report of a speaker that exits. Chosen: clients may wait for its successor.
const LAST_WRITE_WITHIN: Duration = Duration::from_secs(1);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Speaker,
    Summary,
    Claims,
    Keys,
    Snapshot,
}

impl Target {
    /// The targets in the state directory.
    pub(crate) const FILES: [Self; 3] = [Self::Claims, Self::Keys, Self::Snapshot];

    fn name(&self) -> &'static str {
        match self {
            Self::Speaker => "Speaker",
            Self::Summary => "SpeakerSummary",
            Self::Claims => CLAIMS,
            Self::Keys => KEYS,
            Self::Snapshot => SNAPSHOT,
        }
    }

    fn throttle(&self) -> WriteThrottle<Content> {
        match self {
            // Chosen: 100 speakers write at most 50 times a second. The sessions count a new route within the delay.
            Self::Speaker => WriteThrottle::new(Duration::from_secs(2)).with_delay(Duration::from_millis(300)),
            Self::Summary => WriteThrottle::new(Duration::from_secs(2)),
            Self::Claims | Self::Keys => WriteThrottle::new(Duration::ZERO),
            // Chosen: 10,000 Services are about 4 MB, and a restart seldom needs the changes of the last seconds.
            Self::Snapshot => WriteThrottle::new(Duration::from_secs(5)),
        }
    }
}

/// Two values are equal if no reader needs the difference.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Content {
    Speaker(Box<SpeakerFacts>),
    Summary(Box<SpeakerSummary>),
    Claims(Arc<HandOver>),
    Keys(Vec<HelloKey>),
    Snapshot(Arc<KeptSnapshot>),
}

/// What the API server got.
type Written = Result<Option<OwnStatus>, Failure>;

#[derive(Debug)]
enum Failure {
    /// Only an administrator can correct it.
    Refused(String),
    /// The API server did not answer, or answered with a fault of its own or of a webhook.
    Unknown(String),
    /// Other conditions report it, or it ends by itself.
    Passing,
}

/// The writes of one target so far.
#[derive(Debug)]
struct History {
    throttle: WriteThrottle<Content>,
    /// The status that the last successful write sent.
    sent: Option<Arc<OwnStatus>>,
    backoff: Backoff,
    /// The number of writes with an unknown outcome since the last success.
    unknown: u32,
    /// Why the writes keep failing, and since when this is known.
    problem: Warning<String>,
}

impl History {
    fn new(target: &Target) -> Self {
        Self {
            throttle: target.throttle(),
            sent: None,
            backoff: Backoff::new(RETRIES[0], RETRIES[1]),
            unknown: 0,
            problem: Warning::default(),
        }
    }

    fn has_drifted(&mut self, stored: Option<Arc<OwnStatus>>) -> bool {
        let is_shared = stored.as_ref().zip(self.sent.as_ref()).is_some_and(|(stored, sent)| Arc::ptr_eq(stored, sent));
        let is_same = is_shared || stored == self.sent;
        if is_same {
            // A status can list 1,000 vips, so only the first comparison reads it.
            self.sent = stored;
        }
        !is_same
    }

    fn end_write(&mut self, target: &Target, written: Written) {
        let (message, extra_wait) = match written {
            Ok(status) => {
                (self.sent, self.unknown, self.problem) = (status.map(Arc::new), 0, Warning::default());
                self.backoff.succeeded();
                return self.throttle.end(clock::now(), Ok(()));
            }
            Err(Failure::Refused(message)) => (Some(message), REFUSED_RETRY),
            Err(Failure::Unknown(message)) => {
                self.unknown = self.unknown.saturating_add(1);
                ((self.unknown >= KEEPS_FAILING).then_some(message), Duration::ZERO)
            }
            Err(Failure::Passing) => (None, Duration::ZERO),
        };

        if let Some(message) = message
            && self.problem.set(Some(message.clone()))
        {
            warn!(object = target.name(), error = message, "cannot write this node's state; trying again later");
        }
        self.throttle.end(clock::now(), Err(self.backoff.failed() + extra_wait));
    }
}

/// Where the writes go.
#[derive(Debug)]
pub(crate) struct Places {
    pub(crate) node: NodeName,
    pub(crate) writer: Writer,
    pub(crate) stores: Arc<Stores>,
    pub(crate) state: Option<StateDirectory>,
    /// The commit of this build, for the header of the snapshot.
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
            let has_drifted = corrects_drift && history.has_drifted(self.places.stored(&target));
            if let Some(content) = history.throttle.begin(clock::now(), content, has_drifted).cloned() {
                let places = Arc::clone(&self.places);
                let target = target.clone();
                self.tasks.spawn(async move { (target, places.write(content).await) });
            }
            self.targets.insert(target, history);
        }
    }

    /// Why one of these targets cannot be written, and since when.
    pub(crate) fn problem_of(&self, targets: &[Target]) -> Option<(String, WallTime)> {
        targets.iter().find_map(|target| self.targets.get(target)?.problem.get().cloned())
    }

    /// Writes these contents at once, without retries. Waits for at most [`LAST_WRITE_WITHIN`].
    pub(crate) async fn finish(mut self, last: [Content; 2]) {
        let writes = async {
            // An older write must not arrive later.
            while self.tasks.join_next().await.is_some() {}
            let [first, second] = last.map(|content| self.places.write(content));
            tokio::join!(first, second)
        };
        if !matches!(tokio::time::timeout(LAST_WRITE_WITHIN, writes).await, Ok((Ok(_), Ok(_)))) {
            warn!("cannot write the last report; other nodes rely on the old one until it expires");
        }
    }

    /// Returns when [`Writes::set_wanted`] must be called again. Cancel safe.
    pub(crate) async fn changed(&mut self) {
        let due = self.targets.values().filter_map(|history| history.throttle.poll_timeout()).min();
        tokio::select! {
            Some(ended) = self.tasks.join_next() => {
                // A panic of a write is a bug, and the next process starts anew.
                let (target, written) = ended.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
                if let Some(history) = self.targets.get_mut(&target) {
                    history.end_write(&target, written);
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
                check_outcome(writer.apply_speaker(node, &status).await)?;
                Ok(Some(OwnStatus::Speaker(status.into())))
            }
            Content::Summary(summary) => {
                let status = summary_status(&summary).within_limits();
                check_outcome(writer.apply_summary(node, &status).await)?;
                Ok(Some(OwnStatus::Summary(status.into())))
            }
            Content::Claims(claims) => self.write_text(CLAIMS, move || claims.encode()).await,
            Content::Keys(keys) => self.write_text(KEYS, move || HelloKey::text_of(&keys)).await,
            Content::Snapshot(kept) => {
                let commit = self.commit;
                self.write_file(SNAPSHOT, move |state| kept.save(state, commit, clock::now())).await
            }
        }
    }

    async fn write_text(&self, name: &'static str, text: impl FnOnce() -> String + Send + 'static) -> Written {
        self.write_file(name, move |state| state.write(name, |file| file.write_all(text().as_bytes()))).await
    }

    async fn write_file(
        &self,
        name: &str,
        write: impl FnOnce(&StateDirectory) -> io::Result<()> + Send + 'static,
    ) -> Written {
        let Some(state) = self.state.clone() else { return Ok(None) };
        let written = tokio::task::spawn_blocking(move || write(&state)).await;
        if let Err(error) = written.map_err(io::Error::other).flatten() {
            return Err(Failure::Refused(format!("file {name}: {error}")));
        }
        Ok(None)
    }
}

fn check_outcome(outcome: Outcome) -> Result<(), Failure> {
    match outcome {
        Outcome::Written { .. } | Outcome::Unchanged { .. } => Ok(()),
        Outcome::Refused { code, message } => Err(Failure::Refused(format!("{message} ({code})"))),
        Outcome::Unknown { message } => Err(Failure::Unknown(message)),
        failed => {
            debug!(outcome = failed.category(), "this node's status was not written");
            Err(Failure::Passing)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusal_is_a_problem_at_once_and_an_unknown_outcome_only_if_it_lasts() {
        let unknown = || Err(Failure::Unknown("webhook".to_owned()));
        let mut history = History::new(&Target::Summary);
        for (written, want) in [
            (unknown(), None),
            (unknown(), None),
            (unknown(), Some("webhook")),
            (Ok(None), None),
            (unknown(), None),
            (Err(Failure::Refused("policy".to_owned())), Some("policy")),
        ] {
            history.end_write(&Target::Summary, written);
            assert_eq!(history.problem.cause().map(String::as_str), want);
        }
    }
}
