//! The stores of a process, and the [`Snapshot`] of their contents.

use std::sync::Arc;
use std::time::Duration;

use ironlb_host::clock::now;
use ironlb_model::{
    EndpointsMap, Issue, NodeName, OtherLoadBalancer, Service, Settings, Snapshot, SpeakerSummary, Timestamp,
};
use kube::Api;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::client::counters::WatchCounters;
use crate::client::{Clients, WatchError};
use crate::leases::speaker_leases::SilentSpeakers;
use crate::poll::references::{NoPassword, References};
use crate::search::openelb::{Detection, Search};
use crate::search::trusted::TrustedNamespaces;
use crate::sync::Signal;
use crate::watch::contact::{Contact, Followed};
use crate::watch::kind::{
    BgpConfs, BgpPeers, Eips, EndpointSlices, Kind, Namespaces, Nodes, Services, Speakers, Summaries,
};
use crate::watch::store::{Matters, Store};
use crate::watch::{Relist, Watch, freshness};

/// A process without a snapshot logs the reason this often. Chosen: the first lists of a large cluster take less time.
const LONG_WAIT: Duration = Duration::from_secs(30);

/// How often a process checks whether it lacks a snapshot. Chosen: an idle process should seldom wake up.
const WAIT_CHECK_INTERVAL: Duration = Duration::from_secs(5);

/// Which kinds a process watches. Services, Eips and Nodes are always watched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Scope {
    /// Namespaces, for `namespaceSelector`.
    pub namespaces: bool,
    pub endpoints: bool,
    /// Speakers and SpeakerSummaries. Of the Speakers, a speaker watches only its own.
    pub speakers: bool,
    /// BgpConfs, BgpPeers, and the policy file that a BgpConf names.
    pub bgp: bool,
    /// The passwords that BgpPeers name.
    pub passwords: bool,
    /// Leaves out what only the controller reads.
    pub is_trimmed: bool,
    /// How to search for an OpenELB in this cluster. [`Search::All`] also finds other load balancers.
    pub openelb: Option<Search>,
    /// The namespaces to search for OpenELB and other load balancers, besides ironlb's own.
    pub other_namespaces: Vec<String>,
}

impl Scope {
    #[must_use]
    pub const fn controller() -> Self {
        Self {
            namespaces: true,
            endpoints: false,
            speakers: true,
            bgp: true,
            passwords: false,
            is_trimmed: false,
            openelb: Some(Search::All),
            other_namespaces: Vec::new(),
        }
    }

    #[must_use]
    pub const fn speaker() -> Self {
        Self {
            namespaces: false,
            endpoints: true,
            speakers: true,
            bgp: true,
            passwords: true,
            is_trimmed: true,
            openelb: Some(Search::First),
            other_namespaces: Vec::new(),
        }
    }
}

/// The objects of a kind that a watch gets, in all namespaces.
#[derive(Debug, Clone, Copy)]
enum Selection<'a> {
    All,
    Labels(&'a str),
    Name(&'a str),
}

/// A store, and the channel that requests a new list from its watch.
#[derive(Debug)]
pub struct Watched<K: Kind> {
    store: Arc<Store<K>>,
    /// `None` if this process does not watch the kind.
    relists: Option<mpsc::Sender<Relist>>,
}

impl<K: Kind> std::ops::Deref for Watched<K> {
    type Target = Store<K>;

    fn deref(&self) -> &Store<K> {
        &self.store
    }
}

impl<K: Kind> Watched<K> {
    /// The empty store of a kind that this process does not watch.
    fn idle() -> Self {
        Self { store: Arc::new(Store::new(Signal::default())), relists: None }
    }

    fn start(clients: &Clients, store: Store<K>, selection: Selection<'_>, tasks: &mut JoinSet<&'static str>) -> Self {
        let store = Arc::new(store);
        // Depth 4: each loop has one request in flight, and one list answers all of them.
        let (sender, receiver) = mpsc::channel(4);
        let labels = if let Selection::Labels(labels) = selection { Some(labels.to_owned()) } else { None };
        let mut watch =
            Watch::new(clients.ordinary.clone(), Api::all, labels, clients.throttle.clone(), Arc::clone(&store));
        if let Selection::Name(name) = selection {
            watch = watch.only(name);
        }

        tasks.spawn(async move {
            watch.run(receiver).await;
            K::NAME
        });
        Self { store, relists: Some(sender) }
    }

    /// `None` if this process does not watch the kind, or if the first list is complete.
    fn awaited(&self) -> Option<Awaited> {
        if self.relists.is_none() || self.store.has_listed() {
            return None;
        }
        Some(Awaited { kind: K::NAME, trouble: self.trouble() })
    }

    /// Reads all objects in a consistent list that begins after this call. Returns when the list is in the store.
    ///
    /// # Errors
    /// [`WatchError`] if the list failed. The store is then unchanged. Each page has a time limit. The whole list has
    /// none, because a list that always exceeds it would stop the controller forever.
    pub async fn list_fresh(&self) -> Result<(), WatchError> {
        let relists = self.relists.as_ref().ok_or(WatchError::Stopped)?;
        let (sender, receiver) = oneshot::channel();
        relists.send(sender).await.map_err(|_| WatchError::Stopped)?;
        receiver.await.map_err(|_| WatchError::Stopped)?
    }
}

/// Everything a process watches.
#[derive(Debug)]
pub struct Stores {
    pub services: Watched<Services>,
    pub eips: Watched<Eips>,
    pub namespaces: Watched<Namespaces>,
    pub nodes: Watched<Nodes>,
    pub endpoints: Watched<EndpointSlices>,
    pub speakers: Watched<Speakers>,
    pub summaries: Watched<Summaries>,
    pub bgp_confs: Watched<BgpConfs>,
    pub bgp_peers: Watched<BgpPeers>,
    /// Raised when the snapshot or [`Stores::out_of_date_since`] has changed.
    pub signal: Signal,
    contact: Arc<Contact>,
    /// Only a speaker has it.
    silent_speakers: Option<Arc<SilentSpeakers>>,
    openelb: Option<Arc<Detection>>,
    /// The policy file and the passwords that BGP objects name.
    references: Option<Arc<References>>,
    with_passwords: bool,
}

/// What a snapshot still needs: the first list of a watch, the search for OpenELB, or the policy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Awaited {
    pub kind: &'static str,
    /// The last error, if there was one.
    pub trouble: Option<String>,
}

impl Stores {
    /// Starts the watches as tasks in `tasks`. No task ends by itself. If one does, it returns its name.
    #[must_use]
    pub fn start(clients: &Clients, namespace: &str, scope: Scope, tasks: &mut JoinSet<&'static str>) -> Self {
        Self::start_on(None, clients, namespace, scope, tasks)
    }

    /// [`Stores::start`]. With a node, the stores also keep what the speaker of this node writes (`own_status`).
    #[must_use]
    pub fn start_on(
        node: Option<&NodeName>,
        clients: &Clients,
        namespace: &str,
        scope: Scope,
        tasks: &mut JoinSet<&'static str>,
    ) -> Self {
        let signal = Signal::default();
        let trusted = TrustedNamespaces { own: namespace.to_owned(), others: scope.other_namespaces };
        let openelb = scope
            .openelb
            .map(|search| Detection::start(clients.ordinary.clone(), trusted, search, signal.clone(), tasks));
        let references =
            scope.bgp.then(|| References::start(clients.ordinary.clone(), namespace, signal.clone(), tasks));

        // Headless Services have no vip, but the most and largest slices.
        let no_headless = Selection::Labels("!service.kubernetes.io/headless");
        let own_speaker_or_all = node.map_or(Selection::All, |node| Selection::Name(node.as_str()));
        let mut watches =
            Watches { clients, is_trimmed: scope.is_trimmed, node, signal: &signal, tasks, started: Vec::new() };
        let speakers = watches.start(scope.speakers, own_speaker_or_all);
        let summaries: Watched<Summaries> = watches.start(scope.speakers, Selection::All);
        let services = watches.start_with(true, Selection::All, Box::new(service_matters));
        let eips = watches.start(true, Selection::All);
        let namespaces = watches.start(scope.namespaces, Selection::All);
        let nodes = watches.start(true, Selection::All);
        let endpoints = watches.start_with(scope.endpoints, no_headless, slice_matters(Arc::clone(&services.store)));
        let bgp_confs = watches.start(scope.bgp, Selection::All);
        let bgp_peers = watches.start(scope.bgp, Selection::All);

        let contact = Contact::start(clients, watches.started, signal.clone(), tasks);
        let silent_speakers = node.map(|node| {
            let client = clients.ordinary.clone();
            let store = Arc::clone(&summaries.store);
            SilentSpeakers::start(node.clone(), client, namespace.to_owned(), store, signal.clone(), tasks)
        });

        Self {
            services,
            eips,
            namespaces,
            nodes,
            endpoints,
            bgp_confs,
            bgp_peers,
            contact,
            silent_speakers,
            speakers,
            summaries,
            signal,
            openelb,
            references,
            with_passwords: scope.passwords,
        }
    }

    /// The last time at which all objects were known to be current; `None` while they are current. Sends no request.
    ///
    /// The objects are out of date before their first list, after 10 s without contact, and after a restore of etcd.
    /// Only a new list makes them current again.
    #[must_use]
    pub fn out_of_date_since(&self) -> Option<Timestamp> {
        self.contact.out_of_date_since(now())
    }

    /// Like [`Stores::out_of_date_since`], but not before the last change of an EndpointSlice. So kube-proxy knows
    /// more than these stores if it has got a later change. Other kinds do not count, because their watches may still work.
    #[must_use]
    pub fn last_contact(&self) -> Option<Timestamp> {
        let event_at = self.endpoints.with_freshness(|watch| watch.event_at);
        Some(freshness::last_contact(self.out_of_date_since()?, event_at))
    }

    /// How often etcd was seen to be restored from a backup. Versions from before a restore cannot be compared with
    /// later ones.
    #[must_use]
    pub fn restores(&self) -> u64 {
        self.contact.restores()
    }

    /// What [`Stores::snapshot`] waits for. Empty if it returns a snapshot.
    #[must_use]
    pub fn awaited(&self) -> Vec<Awaited> {
        let mut awaited = self.awaited_lists();
        awaited.extend(self.awaited_policy());
        awaited
    }

    /// Logs what the process waits for whenever it has had no snapshot for 30 s. Never returns.
    ///
    /// A process that is ready waits again when a BgpConf first names a policy, and no probe shows that.
    pub async fn log_long_waits(self: Arc<Self>) -> &'static str {
        loop {
            for Awaited { kind, trouble } in next_long_wait(|| self.awaited()).await {
                let error = trouble.as_deref().unwrap_or("the request is still in progress");
                tracing::warn!(kind, error, "still waiting to read this resource; ignoring all changes until then");
            }
        }
    }

    fn awaited_lists(&self) -> Vec<Awaited> {
        let watches = [
            self.services.awaited(),
            self.eips.awaited(),
            self.namespaces.awaited(),
            self.nodes.awaited(),
            self.endpoints.awaited(),
            self.speakers.awaited(),
            self.summaries.awaited(),
            self.bgp_confs.awaited(),
            self.bgp_peers.awaited(),
        ];
        let mut awaited: Vec<Awaited> = watches.into_iter().flatten().collect();

        if let Some(detection) = &self.openelb
            && detection.found().is_none()
        {
            awaited.push(Awaited { kind: "openelb", trouble: detection.trouble() });
        }
        awaited
    }

    fn awaited_policy(&self) -> Option<Awaited> {
        let references = self.references.as_ref()?;
        references
            .is_awaited()
            .then(|| Awaited { kind: "configmaps (spec.policy of the BgpConf)", trouble: references.trouble() })
    }

    /// Polls the policy and the passwords that the BGP objects name now.
    fn update_references(&self) {
        if let Some(references) = &self.references {
            references.set_wanted(&self.bgp_confs.objects(), &self.bgp_peers.objects(), self.with_passwords);
        }
    }

    /// The cluster as the watches show it now. `None` until every watch has finished its first list, because a missing
    /// object would look deleted. Also starts to poll the policy and the passwords that the BGP objects name.
    #[must_use]
    pub fn snapshot(&self, settings: &Settings) -> Option<Snapshot> {
        self.snapshot_with(settings, &self.speakers)
    }

    /// [`Stores::snapshot`] for a speaker.
    #[must_use]
    pub fn snapshot_with_summaries(&self, settings: &Settings) -> Option<Snapshot<SpeakerSummary>> {
        let mut snapshot = self.snapshot_with(settings, &self.summaries)?;
        if let Some(silent_speakers) = &self.silent_speakers {
            silent_speakers.apply(&mut snapshot);
        }
        Some(snapshot)
    }

    fn snapshot_with<K: Kind<Key = NodeName>>(
        &self,
        settings: &Settings,
        reports: &Watched<K>,
    ) -> Option<Snapshot<K::Value>> {
        // In this order, because only a complete list of the BgpConfs shows whether a policy must be read.
        let has_listed = self.awaited_lists().is_empty();
        self.update_references();
        if !has_listed || self.awaited_policy().is_some() {
            return None;
        }

        let found = self.openelb.as_ref().and_then(|detection| detection.found()).unwrap_or_default();
        let nodes = self.nodes.objects();
        let services = self.services.shared_objects();
        let watches_endpoints = self.endpoints.relists.is_some();
        let endpoints =
            if watches_endpoints { self.endpoints.view().merged_of(&services) } else { EndpointsMap::default() };

        Some(Snapshot {
            openelb: found.openelb,
            late_openelb: found.late_openelb,
            other_load_balancers: OtherLoadBalancer::service_lb(&nodes).into_iter().chain(found.others).collect(),
            settings: settings.clone(),
            services,
            eips: self.eips.objects(),
            namespaces: self.namespaces.objects(),
            nodes,
            endpoints,
            speakers: reports.objects(),
            bgp_confs: self.bgp_confs.objects(),
            bgp_peers: self.bgp_peers.objects(),
            policies: self.references.as_ref().map_or_default(|references| references.policies()),
            issues: self.issues(),
        })
    }

    /// The password under a key of a Secret in the namespace of ironlb.
    pub fn password(&self, secret: &str, key: &str) -> Result<Arc<str>, NoPassword> {
        let references = self.references.as_ref().ok_or_else(|| NoPassword::Unread(secret.to_owned()))?;
        references.password(secret, key)
    }

    /// Why this key of a Secret is unusable now. [`Stores::password`] may still return the last password.
    #[must_use]
    pub fn why_password_is_unusable(&self, secret: &str, key: &str) -> Option<String> {
        self.references.as_ref()?.why_unusable(secret, key)
    }

    /// The counters of each watch, by the plural of its kind.
    #[must_use]
    pub fn counters(&self) -> Vec<(&'static str, &WatchCounters)> {
        fn of<K: Kind>(watched: &Watched<K>) -> Option<(&'static str, &WatchCounters)> {
            watched.relists.is_some().then(|| (K::NAME, watched.counters()))
        }

        let all = [
            of(&self.services),
            of(&self.eips),
            of(&self.namespaces),
            of(&self.nodes),
            of(&self.endpoints),
            of(&self.speakers),
            of(&self.summaries),
            of(&self.bgp_confs),
            of(&self.bgp_peers),
        ];
        all.into_iter().flatten().collect()
    }

    /// The objects that cannot be read: the issue and the uid of each. They have no value, so decisions do not mention
    /// them.
    #[must_use]
    pub fn unreadable(&self) -> Vec<(Issue, String)> {
        [
            self.services.unreadable(),
            self.eips.unreadable(),
            self.nodes.unreadable(),
            self.speakers.unreadable(),
            self.bgp_confs.unreadable(),
            self.bgp_peers.unreadable(),
        ]
        .concat()
    }

    /// The issues of all objects, sorted.
    fn issues(&self) -> Vec<Issue> {
        let mut issues = [
            self.services.issues(),
            self.eips.issues(),
            self.nodes.issues(),
            self.speakers.issues(),
            self.bgp_confs.issues(),
            self.bgp_peers.issues(),
            self.references.as_ref().map_or_default(|references| references.issues()),
        ]
        .concat();
        issues.sort_unstable();
        issues
    }
}

/// Returns what is awaited, as soon as something has been for [`LONG_WAIT`] without a break.
async fn next_long_wait(awaited: impl Fn() -> Vec<Awaited>) -> Vec<Awaited> {
    let mut waited = Duration::ZERO;
    loop {
        let awaited = awaited();
        if awaited.is_empty() {
            waited = Duration::ZERO;
        } else if waited >= LONG_WAIT {
            return awaited;
        } else {
            waited += WAIT_CHECK_INTERVAL;
        }
        tokio::time::sleep(WAIT_CHECK_INTERVAL).await;
    }
}

/// Of a ClusterIP Service, only the cluster IPs matter, because no other Service may get them.
pub(crate) fn service_matters(change: [Option<&Service>; 2]) -> bool {
    let [Some(old), Some(new)] = change else { return true };
    !old.is_internal() || !new.is_internal() || old.cluster_addresses != new.cluster_addresses
}

/// A slice matters if its Service has an address.
fn slice_matters(services: Arc<Store<Services>>) -> Matters<EndpointSlices> {
    Box::new(move |change| {
        let mut services = change.into_iter().flatten().filter_map(|slice| services.get(&slice.service));
        services.any(|service| service.has_address())
    })
}

/// Starts the watches of one process.
struct Watches<'a> {
    clients: &'a Clients,
    is_trimmed: bool,
    /// The node of the speaker. `None` in the controller.
    node: Option<&'a NodeName>,
    signal: &'a Signal,
    tasks: &'a mut JoinSet<&'static str>,
    started: Vec<Arc<dyn Followed>>,
}

impl Watches<'_> {
    fn start<K: Kind>(&mut self, is_used: bool, selection: Selection<'_>) -> Watched<K> {
        self.start_with(is_used, selection, Box::new(|_| true))
    }

    fn start_with<K: Kind>(&mut self, is_used: bool, selection: Selection<'_>, matters: Matters<K>) -> Watched<K> {
        if !is_used {
            return Watched::idle();
        }
        let store =
            Store::new(self.signal.clone()).trimmed(self.is_trimmed).on_node(self.node.cloned()).signaling(matters);
        let watched = Watched::start(self.clients, store, selection, self.tasks);
        self.started.push(Arc::<Store<K>>::clone(&watched.store));
        watched
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_wait_without_a_break_is_long() {
        let policy = Awaited { kind: "configmaps", trouble: None };
        let begun = Instant::now();
        let awaited = || match begun.elapsed().as_secs() {
            0..25 | 100.. => vec![policy.clone()],
            _ => Vec::new(),
        };

        let reported = next_long_wait(awaited).await;

        assert_eq!(reported, [policy]);
        assert_eq!(begun.elapsed(), Duration::from_secs(130));
    }
}
