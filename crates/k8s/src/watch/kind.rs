//! The kinds that ironlb watches, and the translation of their objects into values.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::{Arc, Mutex};

use ironlb_api as api;
use ironlb_model as model;
use ironlb_model::{
    EipName, EndpointsMap, Issue, IssueReason, NamespaceName, NodeName, ObjectRef, ServiceId, ServiceMap, SpeakerReport,
};
use ironlb_translate as translate;
use k8s_openapi::api::core::v1::{Namespace, Node, Service};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::Resource;
use serde::de::DeserializeOwned;

use crate::sync::locked;

/// A kind that ironlb watches. Its objects are translated when they arrive, and then dropped.
pub trait Kind: Clone + Debug + Send + Sync + 'static {
    type Object: Resource<DynamicType = ()> + DeserializeOwned;
    /// Identifies an object.
    type Key: Ord + Clone + Debug + Send + Sync;
    type Value: PartialEq + Clone + Debug + Send + Sync;
    /// Derived data that the store keeps beside the objects. It has its own locks.
    type View: Default + Send + Sync;
    /// The plural of the kind, for logs and metrics.
    const NAME: &'static str;

    fn key(metadata: &ObjectMeta) -> Self::Key;

    /// The object on which problems are reported. `None` for a kind whose problems are not reported.
    fn object(_key: &Self::Key) -> Option<ObjectRef> {
        None
    }

    /// Translates an object. Problems become issues.
    fn read(object: Self::Object) -> Reading<Self>;

    /// The status, if a speaker writes this object.
    fn node_status(_object: Self::Object) -> Option<NodeStatus> {
        None
    }

    /// What speakers read of a value. `None` if they read nothing.
    fn trimmed(value: Self::Value) -> Option<Self::Value> {
        Some(value)
    }

    /// Updates the view after the value of `key` changed from `before` to `after`.
    fn index(_view: &Self::View, _key: &Self::Key, _before: Option<&Self::Value>, _after: Option<&Arc<Self::Value>>) {}

    /// Replaces the view by that of a complete list.
    fn index_all(_view: &Self::View, _objects: &BTreeMap<Self::Key, Arc<Self::Value>>) {}
}

/// The name of a node, and the status that its speaker has written.
pub type NodeStatus = (String, Arc<OwnStatus>);

/// A status that a speaker writes.
#[derive(Debug, Clone, PartialEq)]
pub enum OwnStatus {
    Speaker(Box<api::SpeakerStatus>),
    Summary(Box<api::SummaryStatus>),
}

/// What remains of an API object after [`Kind::read`]. The watch keeps these parts, and drops the object.
#[derive(Debug, Clone)]
pub struct Reading<K: Kind> {
    pub key: K::Key,
    /// `None` if the object cannot be read or does not matter.
    pub value: Option<K::Value>,
    pub issues: Vec<Issue>,
    /// The uid if the object cannot be read, otherwise empty. A value has its own uid.
    pub uid: String,
    /// See [`Kind::node_status`].
    pub of_node: Option<NodeStatus>,
}

impl<K: Kind> Reading<K> {
    /// The result for an object that does not parse: an issue, and no value.
    pub(crate) fn unreadable(metadata: &ObjectMeta, error: &str) -> Self {
        let key = K::key(metadata);
        let message = format!("the object cannot be read ({error}): correct it, or delete it and create it again");
        let issue = K::object(&key).map(|object| Issue {
            object,
            field: String::new(),
            reason: IssueReason::Unreadable,
            message,
        });
        let uid = metadata.uid.clone().unwrap_or_default();
        Self { key, value: None, issues: issue.into_iter().collect(), uid, of_node: None }
    }
}

fn name(metadata: &ObjectMeta) -> &str {
    metadata.name.as_deref().unwrap_or_default()
}

pub(crate) fn named<K: for<'a> From<&'a str>>(metadata: &ObjectMeta) -> K {
    name(metadata).into()
}

fn service_id(metadata: &ObjectMeta) -> ServiceId {
    ServiceId::new(metadata.namespace.as_deref().unwrap_or_default(), name(metadata))
}

/// Implements [`Kind`]. `key` is the field of the value that has the key, its type, and the function that reads it from
/// the metadata. `object` makes the [`ObjectRef`] on which problems are reported. The other arguments implement the
/// methods of the same name.
macro_rules! kind {
    (
        $kind:ident, $name:literal, $object:ty => $value:ty,
        key: ($id:ident, $key:ty, $key_of:expr),
        object: $reference:expr,
        read: $read:expr,
        $(trimmed: $trimmed:expr,)?
        $(node_status: $statuses:expr,)?
    ) => {
        /// Selects this resource as the [`Kind`] of a watch.
        #[derive(Debug, Clone)]
        pub struct $kind;

        impl Kind for $kind {
            type Object = $object;
            type Key = $key;
            type Value = $value;
            type View = ();
            const NAME: &'static str = $name;

            fn key(metadata: &ObjectMeta) -> $key {
                $key_of(metadata)
            }

            fn object(key: &$key) -> Option<ObjectRef> {
                let reference: Option<fn($key) -> ObjectRef> = $reference;
                reference.map(|reference| reference(key.clone()))
            }

            fn read(object: $object) -> Reading<Self> {
                let (value, issues): ($value, _) = $read(&object);
                let of_node = Self::node_status(object);
                // The clone shares its text with the value. A key from the metadata would need a second copy of the
                // text.
                Reading { key: value.$id.clone(), value: Some(value), issues, uid: String::new(), of_node }
            }

            $(fn node_status(object: $object) -> Option<NodeStatus> {
                $statuses(object)
            })?

            $(fn trimmed(value: $value) -> Option<$value> {
                $trimmed(value)
            })?
        }
    };
}

kind! {
    Services, "services", Service => model::Service,
    key: (id, ServiceId, service_id),
    object: Some(ObjectRef::Service),
    read: translate::service,
    trimmed: model::Service::trimmed,
}

kind! {
    Nodes, "nodes", Node => model::Node,
    key: (name, NodeName, named),
    object: Some(ObjectRef::Node),
    read: translate::node,
}

kind! {
    Eips, "eips", api::Eip => model::Eip,
    key: (name, EipName, named),
    object: Some(ObjectRef::Eip),
    read: translate::eip,
}

kind! {
    BgpConfs, "bgpconfs", api::BgpConf => model::BgpConf,
    key: (name, String, named),
    object: Some(ObjectRef::BgpConf),
    read: translate::bgp_conf,
    trimmed: |conf: model::BgpConf| Some(conf.trimmed()),
}

kind! {
    BgpPeers, "bgppeers", api::BgpPeer => model::BgpPeer,
    key: (name, String, named),
    object: Some(ObjectRef::BgpPeer),
    read: translate::bgp_peer,
    trimmed: |peer: model::BgpPeer| Some(peer.trimmed()),
}

kind! {
    Speakers, "speakers", api::Speaker => SpeakerReport,
    key: (node, NodeName, named),
    object: Some(ObjectRef::Speaker),
    read: translate::speaker,
    trimmed: |_| None,
    node_status: speaker_status,
}

kind! {
    Summaries, "speakersummaries", api::SpeakerSummary => model::SpeakerSummary,
    key: (node, NodeName, named),
    object: None,
    read: |object| (translate::speaker_summary(object), Vec::new()),
    node_status: summary_status,
}

kind! {
    Namespaces, "namespaces", Namespace => model::Namespace,
    key: (name, NamespaceName, named),
    object: None,
    read: |object| (translate::namespace(object), Vec::new()),
}

fn speaker_status(object: api::Speaker) -> Option<NodeStatus> {
    Some((object.metadata.name?, Arc::new(OwnStatus::Speaker(object.status?.into()))))
}

fn summary_status(object: api::SpeakerSummary) -> Option<NodeStatus> {
    Some((object.metadata.name?, Arc::new(OwnStatus::Summary(object.status?.into()))))
}

/// The [`Kind`] whose objects are merged for each Service, in [`EndpointsByService`].
#[derive(Debug, Clone)]
pub struct EndpointSlices;

/// Namespace and name of an EndpointSlice.
pub type SliceKey = (NamespaceName, String);

/// The slices of one Service. Most Services have one, and the smallest map needs half a KiB.
type Slices = model::ShortVec<(SliceKey, Arc<translate::Slice>)>;

/// The endpoints of each Service, merged from all its slices.
///
/// A tenant decides how long a merge takes. Each snapshot reads `merged`, so no merge holds that lock.
#[derive(Debug, Default)]
pub struct EndpointsByService {
    /// Only the watch takes this lock.
    slices: Mutex<BTreeMap<ServiceId, Slices>>,
    merged: Mutex<Merged>,
}

impl EndpointsByService {
    pub(crate) fn merged(&self) -> EndpointsMap {
        locked(&self.merged).all.clone()
    }

    /// The endpoints of each Service in `services` that has an address.
    pub(crate) fn merged_of(&self, services: &ServiceMap<model::Service>) -> EndpointsMap {
        let mut merged = locked(&self.merged);
        let before = std::mem::replace(&mut merged.services, services.clone());
        services.differences(&before).for_each(|changed| merged.select(changed.key));
        merged.with_address.clone()
    }
}

#[derive(Debug, Default)]
struct Merged {
    all: EndpointsMap,
    /// The Services of the last snapshot.
    services: ServiceMap<model::Service>,
    /// The part of `all` whose Service has an address in `services`. Other endpoints must cause no decision.
    with_address: EndpointsMap,
}

impl Merged {
    /// Returns the old endpoints.
    fn set(&mut self, id: &ServiceId, endpoints: Option<Arc<model::Endpoints>>) -> Option<Arc<model::Endpoints>> {
        let old = self.all.get(id).cloned();
        self.all.set(id, endpoints);
        self.select(id);
        old
    }

    /// Updates `with_address` for this Service.
    fn select(&mut self, id: &ServiceId) {
        let has_address = self.services.get(id).is_some_and(|service| service.has_address());
        self.with_address.set(id, self.all.get(id).filter(|_| has_address).cloned());
    }
}

fn merge(slices: &Slices) -> Arc<model::Endpoints> {
    Arc::new(translate::merge(slices.iter().map(|(_, slice)| slice.as_ref())))
}

impl Kind for EndpointSlices {
    type Object = EndpointSlice;
    type Key = SliceKey;
    type Value = translate::Slice;
    type View = EndpointsByService;
    const NAME: &'static str = "endpointslices";

    fn key(metadata: &ObjectMeta) -> SliceKey {
        (metadata.namespace.as_deref().unwrap_or_default().into(), name(metadata).to_owned())
    }

    fn read(object: EndpointSlice) -> Reading<Self> {
        Reading {
            value: translate::endpoint_slice(&object),
            key: Self::key(&object.metadata),
            issues: Vec::new(),
            uid: String::new(),
            of_node: None,
        }
    }

    fn index(
        view: &EndpointsByService,
        key: &SliceKey,
        before: Option<&translate::Slice>,
        after: Option<&Arc<translate::Slice>>,
    ) {
        let mut all = locked(&view.slices);
        if let Some(slices) = before.and_then(|before| all.get_mut(&before.service)) {
            slices.retain(|(other, _)| other != key);
        }
        if let Some(after) = after {
            all.entry(after.service.clone()).or_default().push((key.clone(), Arc::clone(after)));
        }

        // A new label can move a slice from one Service to another.
        let services = [before.map(|slice| &slice.service), after.map(|slice| &slice.service)];
        let changed: BTreeSet<&ServiceId> = services.into_iter().flatten().collect();
        for service in changed {
            if all.get(service).is_some_and(Slices::is_empty) {
                all.remove(service);
            }
            let endpoints = all.get(service).map(merge);
            // The old endpoints are dropped only after the lock is released.
            let _old = locked(&view.merged).set(service, endpoints);
        }
    }

    fn index_all(view: &EndpointsByService, objects: &BTreeMap<SliceKey, Arc<translate::Slice>>) {
        let mut all: BTreeMap<ServiceId, Slices> = BTreeMap::new();
        for (key, slice) in objects {
            all.entry(slice.service.clone()).or_default().push((key.clone(), Arc::clone(slice)));
        }

        // Unchanged endpoints keep their allocation, because older snapshots still have it.
        let old = view.merged();
        let mut endpoints = Vec::new();
        for (service, slices) in &all {
            let new = merge(slices);
            endpoints.push((service.clone(), old.get(service).filter(|old| **old == new).cloned().unwrap_or(new)));
        }
        *locked(&view.slices) = all;

        let new = EndpointsMap::from_iter(endpoints);
        let mut merged = locked(&view.merged);
        merged.all = new.clone();
        new.differences(&old).for_each(|changed| merged.select(changed.key));
    }
}
