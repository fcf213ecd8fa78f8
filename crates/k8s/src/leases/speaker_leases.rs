//! The Leases by which speakers show that they run. A speaker renews its own, and an observer lists them all.
//! `expiry.rs` has the rules, and `docs/design/speaker-leases.md` the reasons.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ironlb_host::Backoff;
use ironlb_host::clock::{next_tick, now, sleep_until, wall_time};
use ironlb_model::{NodeName, Reported, Snapshot, SpeakerSummary, Timestamp, WallTime};
use ironlb_translate::parse_version;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube::api::{ListParams, Patch, PatchParams};
use kube::core::Request;
use kube::{Client, Resource};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{Interval, MissedTickBehavior, interval, sleep};
use tracing::{debug, info, warn};

use crate::client::{WatchError, answered};
use crate::leases::expiry::{EXPIRES_AFTER, LIST_INTERVAL, Leases, RENEW_INTERVAL, Renewal, Silence, lease_name};
use crate::sync::{Signal, locked, send_if_changed};
use crate::watch::kind::{Kind, Summaries};
use crate::watch::store::Store;
use crate::write::SPEAKER_MANAGER;
use crate::write::outcome::{Outcome, described, outcome_of_request};

/// The first and the longest pause after a failed renewal. Jitter adds up to as much again. Chosen: several attempts
/// fit into the time before the report expires.
const FIRST_DELAY: Duration = Duration::from_secs(1);
const LONGEST_DELAY: Duration = Duration::from_secs(5);

/// With the admission plugin `OwnerReferencesPermissionEnforcement`, as on OpenShift, a new speaker cannot write the
/// Lease until Kubernetes has deleted it with the old pod. Chosen: that takes seconds, and the report lasts longer.
const REFUSAL_EXPECTED_FOR: Duration = Duration::from_secs(15);

/// The refused renewals since the last successful one.
#[derive(Debug, Default)]
struct Refusals {
    since: Option<Timestamp>,
    has_warned: bool,
}

impl Refusals {
    /// Records a refusal. Returns true if it is the first one that needs a warning.
    fn add(&mut self, now: Timestamp) -> bool {
        let is_lasting = now >= *self.since.get_or_insert(now) + REFUSAL_EXPECTED_FOR;
        is_lasting && !std::mem::replace(&mut self.has_warned, true)
    }
}

/// A speaker, as its Lease names it.
#[derive(Debug, Clone)]
pub struct Holder {
    pub namespace: String,
    pub node: NodeName,
    pub incarnation: String,
    /// The name and the uid of its pod. Kubernetes deletes the Lease with the pod.
    pub pod: Option<(String, String)>,
}

/// The Lease of this node's speaker.
#[derive(Debug)]
pub struct SpeakerLease(watch::Sender<bool>);

impl SpeakerLease {
    /// Renews the Lease while it is [held](SpeakerLease::hold) and `is_live` returns true. The task in `tasks` never
    /// ends.
    pub fn start(
        client: Client,
        holder: Holder,
        is_live: impl Fn() -> bool + Send + 'static,
        tasks: &mut JoinSet<&'static str>,
    ) -> Self {
        let sender = watch::Sender::new(false);
        let renewing = renew_while_held(client, holder, sender.clone(), is_live);
        tasks.spawn(async { match renewing.await {} });
        Self(sender)
    }

    /// Says whether this speaker reports for its node. Does not wait.
    pub fn hold(&self, is_held: bool) {
        send_if_changed(&self.0, is_held);
    }
}

impl Drop for SpeakerLease {
    fn drop(&mut self) {
        self.hold(false);
    }
}

async fn renew_while_held(
    client: Client,
    holder: Holder,
    sender: watch::Sender<bool>,
    is_live: impl Fn() -> bool,
) -> ! {
    let mut is_held = sender.subscribe();
    let mut refusals = Refusals::default();
    let mut backoff = Backoff::new(FIRST_DELAY, LONGEST_DELAY);
    loop {
        // This task owns a sender, so the wait cannot fail.
        let _ = is_held.wait_for(|is_held| *is_held).await;

        let (begun, next_renewal) = (now(), next_tick(RENEW_INTERVAL));
        let outcome = if is_live() { Some(renew(&client, &holder).await) } else { None };
        match outcome {
            Some(Outcome::Written { .. }) => {
                refusals = Refusals::default();
                backoff.succeeded();
                sleep_until(Some(next_renewal)).await;
                continue;
            }
            Some(Outcome::Refused { code, message }) if refusals.add(begun) => {
                warn!(
                    code,
                    error = message,
                    "the API server rejected this speaker's Lease renewal; its report will expire"
                );
            }
            outcome => debug!(error = outcome.as_ref().map(described), "the speaker's Lease was not renewed"),
        }
        sleep(backoff.failed()).await;
    }
}

async fn renew(client: &Client, Holder { namespace, node, incarnation, pod }: &Holder) -> Outcome {
    let name = lease_name(node);
    let owners = pod.iter().map(|(name, uid)| json!({"apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid}));
    let lease = Patch::Apply(json!({
        "apiVersion": Lease::api_version(&()), "kind": Lease::kind(&()),
        "metadata": {"name": name, "ownerReferences": owners.collect::<Vec<_>>()},
        "spec": {"holderIdentity": incarnation, "leaseDurationSeconds": EXPIRES_AFTER.as_secs(),
                 "renewTime": MicroTime(jiff::Timestamp::now())},
    }));

    let request = leases_of(namespace).patch(&name, &PatchParams::apply(SPEAKER_MANAGER).force(), &lease);
    outcome_of_request(client, None, request).await
}

fn leases_of(namespace: &str) -> Request {
    Request::new(Lease::url_path(&(), Some(namespace)))
}

/// Lists the Leases periodically. A watch would not show whether the API server could be read all the time.
pub(super) struct Observer {
    client: Client,
    namespace: String,
    ticks: Interval,
    pub(super) silence: Silence,
    was_refused: bool,
}

impl Observer {
    pub(super) fn new(client: Client, namespace: String) -> Self {
        let mut ticks = interval(LIST_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self { client, namespace, ticks, silence: Silence::default(), was_refused: false }
    }

    /// Waits for the next list that succeeds, and passes it to `silence`.
    pub(super) async fn observe(&mut self, ready_nodes: impl Fn() -> BTreeSet<NodeName>) {
        loop {
            self.ticks.tick().await;
            match self.list().await {
                Ok(leases) => {
                    self.was_refused = false;
                    self.silence.observe(leases, ready_nodes().into_iter(), now());
                    return;
                }
                Err(error @ WatchError::Refused { code: 403, .. }) if !self.was_refused => {
                    warn!(%error, "cannot list the speaker Leases; reports will not expire until this is fixed");
                    self.was_refused = true;
                }
                Err(error) => debug!(%error, "cannot list the speaker Leases"),
            }
        }
    }

    /// Parses only strings, so that one node cannot make the list unreadable.
    async fn list(&self) -> Result<Leases, WatchError> {
        #[derive(Deserialize)]
        struct List {
            items: Vec<Item>,
        }
        #[derive(Deserialize)]
        struct Item {
            metadata: Metadata,
            spec: Option<Spec>,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Metadata {
            name: String,
            resource_version: String,
        }
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Spec {
            renew_time: Option<String>,
        }

        let request = leases_of(&self.namespace).list(&ListParams::default()).map_err(kube::Error::BuildRequest)?;
        let List { items } = answered(self.client.request(request)).await?;

        let mut leases = Leases::new();
        for Item { metadata, spec } in items {
            let time = spec.and_then(|spec| spec.renew_time?.parse::<jiff::Timestamp>().ok());
            let version = parse_version(&metadata.resource_version);
            leases.insert(metadata.name, Renewal { version, time: time.map(|time| WallTime(time.as_second())) });
        }
        Ok(leases)
    }
}

pub(super) fn ready_nodes<K: Kind<Key = NodeName, Value: Reported>>(reports: &Store<K>) -> BTreeSet<NodeName> {
    reports.objects().into_iter().filter(|(_, report)| report.is_ready()).map(|(node, _)| node).collect()
}

/// The speakers that a cordoned, drained or booting node finds silent itself. Such a node withholds routes because of
/// the reports of others, and no controller may run to mark them.
#[derive(Debug)]
pub(crate) struct SilentSpeakers {
    own: NodeName,
    is_wanted: watch::Sender<bool>,
    silent: Mutex<BTreeSet<NodeName>>,
}

impl SilentSpeakers {
    /// The task in `tasks` never ends.
    pub(crate) fn start(
        own: NodeName,
        client: Client,
        namespace: String,
        summaries: Arc<Store<Summaries>>,
        signal: Signal,
        tasks: &mut JoinSet<&'static str>,
    ) -> Arc<Self> {
        let (is_wanted, mut wanted) = watch::channel(false);
        let silent_speakers = Arc::new(Self { own, is_wanted, silent: Mutex::default() });

        let shared = Arc::clone(&silent_speakers);
        tasks.spawn(async move {
            loop {
                // `shared` has the sender, so no wait fails.
                let _ = wanted.wait_for(|is_wanted| *is_wanted).await;
                let observer = Observer::new(client.clone(), namespace.clone());
                tokio::select! {
                    never = shared.follow_leases(observer, &summaries, &signal) => never,
                    _ = wanted.wait_for(|is_wanted| !is_wanted) => locked(&shared.silent).clear(),
                }
            }
        });
        silent_speakers
    }

    async fn follow_leases(&self, mut observer: Observer, summaries: &Store<Summaries>, signal: &Signal) -> ! {
        observer.observe(|| ready_nodes(summaries)).await;
        // This node withdraws its routes within seconds, so it cannot wait for a Lease to expire. A wrong guess only
        // keeps the routes until the next renewal.
        observer.silence.guess_by_wall_clock(wall_time());
        loop {
            self.publish_silent(&observer.silence.silent(), signal);
            observer.observe(|| ready_nodes(summaries)).await;
        }
    }

    fn publish_silent(&self, silent: &BTreeSet<NodeName>, signal: &Signal) {
        let before = std::mem::replace(&mut *locked(&self.silent), silent.clone());
        if before == *silent {
            return;
        }

        let nodes = silent.iter().map(NodeName::as_str).collect::<Vec<_>>().join(",");
        if nodes.is_empty() {
            info!("no unresponsive speakers remain");
        } else {
            info!(nodes, "these speakers are not renewing their Leases; this node does not rely on their routes");
        }
        signal.raise();
    }

    /// Treats the reports of silent speakers as expired. Starts or stops the lists, as the state of this node needs it.
    pub(crate) fn apply(&self, snapshot: &mut Snapshot<SpeakerSummary>) {
        let is_leaving = snapshot.nodes.get(&self.own).is_some_and(|node| node.is_in_maintenance());
        // After a power cut of the whole cluster, all reports look current.
        let is_booting = snapshot.speakers.get(&self.own).is_some_and(|report| report.bgp.booting);
        let is_wanted = (is_leaving || is_booting) && !snapshot.bgp_peers.is_empty();
        send_if_changed(&self.is_wanted, is_wanted);
        if !is_wanted {
            return;
        }

        let silent = locked(&self.silent).clone();
        for node in silent.iter().filter(|node| **node != self.own) {
            if let Some(report) = snapshot.speakers.get_mut(node) {
                Arc::make_mut(report).ready = false;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_lasting_refusal_gets_a_warning_and_only_one() {
        let mut refusals = Refusals::default();

        let warned: Vec<u64> =
            (100..160).filter(|second| refusals.add(Timestamp::from_millis(second * 1000))).collect();

        assert_eq!(warned, [115]);
    }
}
