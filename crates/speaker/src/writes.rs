//! All writes of a speaker: its Speaker object, its node's keys in the statuses of BgpConf and BgpPeers, and the files for the next speaker.

use std::collections::BTreeMap;
use std::io::{self, Write as _};
use std::sync::Arc;
use std::time::Duration;

use ironlb_api::NodeConfStatus;
use ironlb_host::clock;
use ironlb_k8s::{NodeStatus, Outcome, Stores, Writer};
use ironlb_machine::{HandOver, Pace};
use ironlb_model::{HelloKey, NodeName, Snapshot};
use ironlb_telemetry::fields;
use tokio::task::JoinSet;
use tracing::{debug, warn};

use crate::bgp::{BgpFacts, ClockPair, PeerKey};
use crate::kept_snapshot::KeptSnapshot;
use crate::state_directory::{CLAIMS, KEYS, SNAPSHOT, StateDirectory};
use crate::status::SpeakerFacts;

/// The wait after a failure that only an administrator can correct.
const REFUSED_RETRY: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Target {
    Speaker,
    Conf(String),
    Peer(String),
    Claims,
    Keys,
    Snapshot,
}

impl Target {
    /// The shortest time between two writes.
    fn interval(&self) -> Duration {
        match self {
            // Chosen: 100 speakers write at most 50 times a second.
            Self::Speaker | Self::Conf(_) | Self::Peer(_) => Duration::from_secs(2),
            Self::Claims | Self::Keys => Duration::ZERO,
            // Chosen: 10,000 Services are about 4 MB, and a restart seldom needs the changes of the last seconds.
            Self::Snapshot => Duration::from_secs(5),
        }
    }
}

/// Two values are equal if no reader needs the difference.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Content {
    Speaker(Box<SpeakerFacts>),
    /// `None` removes the key.
    Conf(String, Option<NodeConfStatus>),
    Peer(String, Option<Box<PeerKey>>),
    Claims(HandOver),
    Keys(Vec<HelloKey>),
    Snapshot(Arc<KeptSnapshot>),
}

impl Content {
    /// The keys that this node should have, and the removal of those that it has and should not. None while OpenELB runs, because the keys
    /// are its own.
    pub(crate) fn of_bgp(facts: &BgpFacts, snapshot: &Snapshot, own: &NodeName) -> Vec<(Target, Self)> {
        let confs = snapshot.bgp_confs.values().filter_map(|conf| {
            let key = conf.local_config.as_ref().and_then(|_| facts.conf_key());
            let is_due = key.is_some() || conf.nodes.contains_key(own);
            is_due.then(|| (Target::Conf(conf.name.clone()), Self::Conf(conf.name.clone(), key)))
        });
        let peers = snapshot.bgp_peers.values().filter_map(|peer| {
            let key = facts.peer_key(&peer.name, ClockPair::read()).map(Box::new);
            let is_due = key.is_some() || peer.nodes.contains(own);
            is_due.then(|| (Target::Peer(peer.name.clone()), Self::Peer(peer.name.clone(), key)))
        });
        confs.chain(peers).filter(|_| snapshot.openelb.is_empty()).collect()
    }
}

/// What the API server got, or the wait before the next attempt.
type Written = Result<Option<NodeStatus>, Duration>;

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
    /// With the status that the last successful write sent.
    targets: BTreeMap<Target, (Pace<Content>, Option<NodeStatus>)>,
    tasks: JoinSet<(Target, Written)>,
}

impl Writes {
    pub(crate) fn new(places: Places) -> Self {
        Self { places: Arc::new(places), targets: BTreeMap::new(), tasks: JoinSet::new() }
    }

    /// Begins the writes that are due, and forgets all other targets. `corrects`: also write if the API server has another status than
    /// the last one. Only the content counts, because whoever has the node's token can forge the field manager.
    pub(crate) fn want(&mut self, wanted: Vec<(Target, Content)>, corrects: bool) {
        let mut before = std::mem::take(&mut self.targets);
        for (target, content) in wanted {
            let (mut pace, sent) = before.remove(&target).unwrap_or_else(|| (Pace::new(target.interval()), None));
            let is_falsified = corrects && self.places.stored(&target).as_deref() != sent.as_ref();
            if let Some(content) = pace.begin(content, is_falsified, clock::now()).cloned() {
                let (places, target) = (Arc::clone(&self.places), target.clone());
                self.tasks.spawn(async move { (target, places.write(content).await) });
            }
            self.targets.insert(target, (pace, sent));
        }
    }

    /// Returns when [`Writes::want`] must be called again. Cancel safe.
    pub(crate) async fn changed(&mut self) {
        let due = self.targets.values().filter_map(|(pace, _)| pace.poll_timeout()).min();
        tokio::select! {
            Some(ended) = self.tasks.join_next() => {
                // A panic of a write is a bug, and the next process starts anew.
                let (target, written) = ended.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
                if let Some((pace, sent)) = self.targets.get_mut(&target) {
                    pace.end(written.map(|status| *sent = status), clock::now());
                }
            }
            () = clock::sleep_until(due) => (),
        }
    }
}

impl Places {
    fn stored(&self, target: &Target) -> Option<Arc<NodeStatus>> {
        match target {
            Target::Speaker => self.stores.speakers.own_status(&self.node),
            Target::Conf(name) => self.stores.bgp_confs.own_status(name),
            Target::Peer(name) => self.stores.bgp_peers.own_status(name),
            Target::Claims | Target::Keys | Target::Snapshot => None,
        }
    }

    async fn write(&self, content: Content) -> Written {
        let (node, writer) = (&self.node, &self.writer);
        match content {
            Content::Speaker(facts) => {
                let status = Box::new(facts.status(env!("CARGO_PKG_VERSION"), clock::wall_time()).within_limits());
                check("Speaker", node.as_str(), writer.apply_speaker(node, &status).await)?;
                Ok(Some(NodeStatus::Speaker(status)))
            }
            Content::Conf(name, key) => {
                check("BgpConf", &name, writer.apply_conf_key(node, &name, key.as_ref()).await)?;
                Ok(key.map(NodeStatus::Conf))
            }
            Content::Peer(name, key) => {
                let key = key.map(|key| Box::new(key.status));
                check("BgpPeer", &name, writer.apply_peer_key(node, &name, key.as_deref()).await)?;
                Ok(key.map(NodeStatus::Peer))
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
        written.map_err(io::Error::other).flatten().map(|()| None).map_err(|error| {
            warn!(name, { fields::ERROR } = %error, "cannot keep a file that a restart needs; trying again later");
            REFUSED_RETRY
        })
    }
}

/// The error is the wait before the next attempt.
fn check(kind: &str, name: &str, outcome: Outcome) -> Result<(), Duration> {
    match outcome {
        Outcome::Written { .. } | Outcome::Unchanged { .. } => Ok(()),
        Outcome::Refused { code, message } => {
            warn!(kind, name, code, message, "the API server refuses this node's part of a status; trying again later");
            Err(REFUSED_RETRY)
        }
        failed => {
            debug!(kind, name, outcome = failed.category(), "this node's part of a status was not written");
            Err(Duration::ZERO)
        }
    }
}
