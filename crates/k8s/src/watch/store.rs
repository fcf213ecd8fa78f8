//! Stores the objects of one watch as values of ironlb.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use ironlb_host::clock::now;
use ironlb_model::{Issue, NodeName, ResourceVersion, SharedMap, Timestamp};
use tokio::time::Instant;

use crate::client::counters::WatchCounters;
use crate::sync::{Signal, locked};
use crate::watch::contact::Followed;
use crate::watch::freshness::{Doubt, Freshness};
use crate::watch::kind::{Kind, NodeStatus, OwnStatus, Reading};

/// The objects of one kind, translated.
///
/// The store is empty until the first list is complete ([`Store::has_listed`]). From then on, it holds the last
/// complete state, also while the watch is broken or a list is not complete.
pub struct Store<K: Kind> {
    contents: Mutex<Contents<K>>,
    view: K::View,
    /// True if the values are trimmed ([`Kind::trimmed`]).
    is_trimmed: bool,
    /// The node of the speaker that has this store.
    node: Option<NodeName>,
    signal: Signal,
    matters: Matters<K>,
    /// Wakes the watch.
    doubted: Signal,
    counters: WatchCounters,
}

/// True if the change of a value from the first to the second must raise the signal. `None` is a missing object.
pub(crate) type Matters<K> = Box<dyn Fn([Option<&<K as Kind>::Value>; 2]) -> bool + Send + Sync>;

struct Contents<K: Kind> {
    objects: SharedMap<K::Key, K::Value>,
    issues: BTreeMap<K::Key, Vec<Issue>>,
    /// The uids of the objects that cannot be read.
    unreadable: BTreeMap<K::Key, String>,
    own: BTreeMap<K::Key, Arc<OwnStatus>>,
    version: ResourceVersion,
    has_listed: bool,
    /// When the API server accepted the watch that is open now.
    watched_since: Option<Instant>,
    trouble: Option<String>,
    freshness: Freshness,
}

/// A list that is not complete. A value that equals the one in the store shares its allocation, so a new list of 10,000
/// objects needs no second copy.
pub(crate) struct Listing<K: Kind> {
    objects: BTreeMap<K::Key, Arc<K::Value>>,
    issues: BTreeMap<K::Key, Vec<Issue>>,
    unreadable: BTreeMap<K::Key, String>,
    own: BTreeMap<K::Key, Arc<OwnStatus>>,
}

impl<K: Kind> Listing<K> {
    pub(crate) fn new() -> Self {
        Self { objects: BTreeMap::new(), issues: BTreeMap::new(), unreadable: BTreeMap::new(), own: BTreeMap::new() }
    }

    /// The number of objects, including those that cannot be read.
    pub(crate) fn len(&self) -> usize {
        self.objects.len() + self.unreadable.len()
    }
}

impl<K: Kind> std::fmt::Debug for Store<K> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let objects = self.contents().objects.len();
        f.debug_struct("Store")
            .field("kind", &K::NAME)
            .field("objects", &objects)
            .field("has_listed", &self.has_listed())
            .finish_non_exhaustive()
    }
}

impl<K: Kind> Store<K> {
    pub(crate) fn new(signal: Signal) -> Self {
        let contents = Contents {
            objects: SharedMap::default(),
            issues: BTreeMap::new(),
            unreadable: BTreeMap::new(),
            own: BTreeMap::new(),
            version: ResourceVersion(0),
            has_listed: false,
            watched_since: None,
            trouble: None,
            freshness: Freshness::new(now()),
        };
        Self {
            contents: Mutex::new(contents),
            view: K::View::default(),
            is_trimmed: false,
            node: None,
            signal,
            matters: Box::new(|_| true),
            doubted: Signal::default(),
            counters: WatchCounters::default(),
        }
    }

    /// Trims all later values if `is_trimmed`.
    pub(crate) fn trimmed(self, is_trimmed: bool) -> Self {
        Self { is_trimmed, ..self }
    }

    /// Stores all later changes, but raises the signal only for those that matter.
    pub(crate) fn signaling(self, matters: Matters<K>) -> Self {
        Self { matters, ..self }
    }

    /// Keeps the parts of all later objects that the speaker of this node writes.
    pub(crate) fn on_node(self, node: Option<NodeName>) -> Self {
        Self { node, ..self }
    }

    /// The part of this object that the speaker of this node writes, as the API server has it.
    #[must_use]
    pub fn own_status(&self, key: &K::Key) -> Option<Arc<OwnStatus>> {
        self.contents().own.get(key).cloned()
    }

    fn status_if_own(&self, of_node: Option<NodeStatus>) -> Option<Arc<OwnStatus>> {
        let (node, status) = of_node?;
        (node == self.node.as_ref()?.as_str()).then_some(status)
    }

    fn trim(&self, mut reading: Reading<K>) -> Reading<K> {
        if self.is_trimmed {
            reading.value = reading.value.and_then(K::trimmed);
            // Only the controller reports mistakes. Each snapshot copies them, and a tenant decides their number.
            reading.issues.clear();
        }
        reading
    }

    /// Hold the guard only briefly, because the thread that sends hellos takes the same lock.
    fn contents(&self) -> MutexGuard<'_, Contents<K>> {
        locked(&self.contents)
    }

    #[must_use]
    pub fn has_listed(&self) -> bool {
        self.contents().has_listed
    }

    /// Why the last request failed; `None` again as soon as a watch is open.
    #[must_use]
    pub fn trouble(&self) -> Option<String> {
        self.contents().trouble.clone()
    }

    /// The newest resourceVersion of an object that the API server sent.
    #[must_use]
    pub fn version(&self) -> ResourceVersion {
        self.contents().version
    }

    #[must_use]
    pub fn get(&self, key: &K::Key) -> Option<Arc<K::Value>> {
        self.contents().objects.get(key).cloned()
    }

    /// All objects. The values are shared, not copied.
    #[must_use]
    pub fn objects(&self) -> BTreeMap<K::Key, Arc<K::Value>> {
        self.shared_objects().iter().map(|(key, value)| (key.clone(), Arc::clone(value))).collect()
    }

    /// All objects, without a copy of the map.
    pub(crate) fn shared_objects(&self) -> SharedMap<K::Key, K::Value> {
        self.contents().objects.clone()
    }

    /// The derived data of this kind: for EndpointSlices, the endpoints of each Service.
    pub(crate) fn view(&self) -> &K::View {
        &self.view
    }

    #[must_use]
    pub fn issues(&self) -> Vec<Issue> {
        self.contents().issues.values().flatten().cloned().collect()
    }

    /// The objects that cannot be read: the issue and the uid of each.
    #[must_use]
    pub fn unreadable(&self) -> Vec<(Issue, String)> {
        let contents = self.contents();
        let mut unreadable = Vec::new();
        for (key, uid) in &contents.unreadable {
            if let Some(issue) = contents.issues.get(key).and_then(|issues| issues.first()) {
                unreadable.push((issue.clone(), uid.clone()));
            }
        }
        unreadable
    }

    #[must_use]
    pub fn counters(&self) -> &WatchCounters {
        &self.counters
    }

    pub(crate) fn add_to(&self, listing: &mut Listing<K>, reading: Reading<K>) {
        let Reading { key, value, issues, uid, of_node } = self.trim(reading);
        if let Some(own) = self.status_if_own(of_node) {
            listing.own.insert(key.clone(), own);
        }
        if value.is_none() && !issues.is_empty() {
            listing.unreadable.insert(key.clone(), uid);
        }
        if !issues.is_empty() {
            listing.issues.insert(key.clone(), issues);
        }
        if let Some(value) = value {
            let shared = match self.get(&key) {
                Some(stored) if *stored == value => stored,
                _ => Arc::new(value),
            };
            listing.objects.insert(key, shared);
        }
    }

    /// Replaces everything by a complete list, in one step. Unchanged values keep their allocation.
    pub(crate) fn replace(&self, listing: Listing<K>, version: ResourceVersion) {
        let Listing { objects, issues, unreadable, own } = listing;
        K::index_all(&self.view, &objects);

        let objects = SharedMap::from(objects);
        let mut contents = self.contents();
        let changed =
            !contents.has_listed || contents.objects != objects || contents.issues != issues || contents.own != own;
        contents.objects = objects;
        contents.issues = issues;
        contents.unreadable = unreadable;
        contents.own = own;
        contents.version = version;
        contents.has_listed = true;
        contents.watched_since = None;
        contents.freshness.record_list(now());
        drop(contents);

        self.counters.lists.add_one();
        if changed {
            self.signal.raise();
        }
    }

    /// Stores or removes one object, and raises the signal if anything that matters has changed.
    pub(crate) fn apply(&self, reading: Reading<K>, version: ResourceVersion) {
        let Reading { key, value, issues, uid, of_node: node_status } = self.trim(reading);
        let own_status = self.status_if_own(node_status);
        let own_status_changed = own_status != self.own_status(&key);

        // A store has one writer, so the value stays the same between two locks.
        let before = self.get(&key);
        let value_changed = before.as_deref() != value.as_ref();
        let value = if value_changed { value.map(Arc::new) } else { before.clone() };
        if value_changed {
            K::index(&self.view, &key, before.as_deref(), value.as_ref());
        }

        let mut contents = self.contents();
        contents.version = contents.version.max(version);
        contents.freshness.event_at = now();
        match own_status {
            Some(status) => contents.own.insert(key.clone(), status),
            None => contents.own.remove(&key),
        };
        let issues_changed = contents.put(key, value.clone(), issues, uid);
        drop(contents);

        // The value is stored first. If it begins to matter later, the snapshot of that change has it.
        let value_matters = value_changed && (self.matters)([before.as_deref(), value.as_deref()]);
        self.count_and_notify(value_matters || issues_changed || own_status_changed);
    }

    pub(crate) fn delete(&self, key: K::Key, version: ResourceVersion) {
        self.apply(Reading { key, value: None, issues: Vec::new(), uid: String::new(), of_node: None }, version);
    }

    pub(crate) fn with_freshness<R>(&self, act: impl FnOnce(&mut Freshness) -> R) -> R {
        act(&mut self.contents().freshness)
    }

    /// Waits until only a new list can make the store current. Cancel-safe.
    pub(crate) async fn wait_until_list_needed(&self) {
        while !self.with_freshness(|freshness| freshness.needs_list()) {
            self.doubted.raised().await;
        }
    }

    /// Records that a watch is open. Returns the earlier error, if there was one.
    pub(crate) fn begin_watch(&self) -> Option<String> {
        self.counters.watches.add_one();
        let mut contents = self.contents();
        contents.watched_since = Some(Instant::now());
        contents.trouble.take()
    }

    /// How long the watch has been open.
    pub(crate) fn watched_for(&self) -> Option<Duration> {
        self.contents().watched_since.map(|since| since.elapsed())
    }

    /// Records that the watch failed. Returns how long it was open.
    pub(crate) fn end_watch(&self) -> Option<Duration> {
        self.contents().watched_since.take().map(|since| since.elapsed())
    }

    /// Returns the earlier error, if there was one.
    pub(crate) fn set_trouble(&self, trouble: String) -> Option<String> {
        self.contents().trouble.replace(trouble)
    }

    fn count_and_notify(&self, changed: bool) {
        self.counters.events.add_one();
        if changed {
            self.signal.raise();
        } else {
            self.counters.unchanged.add_one();
        }
    }
}

impl<K: Kind> Followed for Store<K> {
    fn out_of_date_since(&self, now: Timestamp) -> Option<Timestamp> {
        self.with_freshness(|freshness| freshness.out_of_date_since(now))
    }

    fn doubt(&self, doubt: Doubt) {
        self.with_freshness(|freshness| freshness.doubt(doubt));
        self.doubted.raise();
    }
}

impl<K: Kind> Contents<K> {
    /// Inserts, replaces or removes one object. Returns true if its issues have changed.
    fn put(&mut self, key: K::Key, value: Option<Arc<K::Value>>, issues: Vec<Issue>, uid: String) -> bool {
        self.unreadable.remove(&key);
        if value.is_none() && !issues.is_empty() {
            self.unreadable.insert(key.clone(), uid);
        }
        self.objects.set(&key, value);

        let issues_before =
            if issues.is_empty() { self.issues.remove(&key) } else { self.issues.insert(key.clone(), issues) };
        issues_before.as_ref() != self.issues.get(&key)
    }
}

#[cfg(test)]
mod tests;
