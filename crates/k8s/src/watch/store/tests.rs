use super::*;
use crate::watch::kind::{Eips, EndpointSlices, Nodes, Services, Speakers};
use serde_json::{Value, json};

impl<K: Kind> Store<K> {
    /// Fills the store with a complete list of these objects.
    fn reset(&self, readings: Vec<Reading<K>>, version: ResourceVersion) {
        let mut listing = Listing::new();
        for reading in readings {
            self.add_to(&mut listing, reading);
        }
        self.replace(listing, version);
    }
}

async fn is_raised(signal: &Signal) -> bool {
    tokio::time::timeout(Duration::ZERO, signal.raised()).await.is_ok()
}

fn reading<K: Kind>(object: Value) -> Reading<K> {
    K::read(serde_json::from_value(object).unwrap())
}

fn node(name: &str, ready: bool) -> Reading<Nodes> {
    let status = if ready { "True" } else { "False" };
    reading(json!({"metadata": {"name": name}, "status": {"conditions": [{"type": "Ready", "status": status}]}}))
}

fn eip(spec: Value) -> Reading<Eips> {
    reading(
        json!({"apiVersion": "network.kubesphere.io/v1alpha2", "kind": "Eip", "metadata": {"name": "pool"}, "spec": spec}),
    )
}

#[tokio::test]
async fn list_replaces_everything_at_once_and_shares_unchanged_values() {
    let signal = Signal::default();
    let store: Store<Nodes> = Store::new(signal.clone());
    assert!(!store.has_listed());
    store.reset(vec![node("a", true), node("b", true)], ResourceVersion(5));
    assert!(store.has_listed() && is_raised(&signal).await);
    let before = store.get(&"a".into()).unwrap();

    store.reset(vec![node("a", true), node("c", false)], ResourceVersion(9));
    assert!(is_raised(&signal).await);
    let names: Vec<String> = store.objects().keys().map(ToString::to_string).collect();
    assert_eq!(names, ["a", "c"]);
    assert_eq!(store.version(), ResourceVersion(9));
    assert!(Arc::ptr_eq(&before, &store.get(&"a".into()).unwrap()));

    store.reset(vec![node("c", false), node("a", true)], ResourceVersion(11));
    assert!(!is_raised(&signal).await, "the same list in another order changes nothing");
}

#[tokio::test]
async fn only_the_cluster_ips_of_a_cluster_ip_service_matter() {
    struct Row {
        edited: Value,
        matters: bool,
    }

    let rows = [
        Row {
            edited: json!({"spec": {"clusterIPs": ["10.96.0.9"], "ports": [{"port": 81}], "selector": {"a": "b"}}}),
            matters: false,
        },
        Row { edited: json!({"spec": {"clusterIPs": ["10.96.0.9", "fd00::9"]}}), matters: true },
        Row { edited: json!({"spec": {"clusterIPs": ["10.96.0.9"], "externalIPs": ["192.0.2.1"]}}), matters: true },
        Row { edited: json!({"spec": {"clusterIPs": ["10.96.0.9"], "type": "LoadBalancer"}}), matters: true },
        Row {
            edited: json!({"spec": {"clusterIPs": ["10.96.0.9"]}, "status": {"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}}}),
            matters: true,
        },
    ];
    for Row { mut edited, matters } in rows {
        let signal = Signal::default();
        let store: Store<Services> = Store::new(signal.clone()).signaling(Box::new(crate::stores::service_matters));
        let metadata = |version: &str| json!({"name": "web", "namespace": "default", "resourceVersion": version});
        store.apply(
            reading(json!({"metadata": metadata("1"), "spec": {"clusterIPs": ["10.96.0.9"]}})),
            ResourceVersion(1),
        );
        assert!(is_raised(&signal).await);

        edited["metadata"] = metadata("2");
        store.apply(reading(edited.clone()), ResourceVersion(2));
        assert_eq!(is_raised(&signal).await, matters, "{edited}");
        assert_eq!(store.get(&ironlb_model::ServiceId::new("default", "web")).unwrap().version, ResourceVersion(2));
    }
}

#[test]
fn event_without_a_change_replaces_no_value() {
    let store: Store<Nodes> = Store::new(Signal::default());
    store.reset(vec![node("a", true)], ResourceVersion(1));
    let held = store.shared_objects();
    store.apply(node("a", true), ResourceVersion(2));
    store.delete("b".into(), ResourceVersion(3));
    assert_eq!(store.shared_objects().differences(&held).count(), 0);
}

#[test]
fn unchanged_values_are_shared_before_the_list_is_complete() {
    let store: Store<Nodes> = Store::new(Signal::default());
    store.reset(vec![node("a", true), node("b", true)], ResourceVersion(5));
    let held = store.objects();
    let mut listing = Listing::new();
    store.add_to(&mut listing, node("a", true));
    store.add_to(&mut listing, node("b", false));
    let is_shared = |name: &str| Arc::ptr_eq(&held[&name.into()], &listing.objects[&name.into()]);
    assert!(is_shared("a"));
    assert!(!is_shared("b"));
    assert_eq!(store.objects(), held, "nothing changes before the list is complete");
}

#[tokio::test]
async fn empty_first_list_raises_the_signal() {
    let signal = Signal::default();
    let store: Store<Nodes> = Store::new(signal.clone());
    store.reset(vec![], ResourceVersion(1));
    assert!(store.has_listed() && is_raised(&signal).await);
}

#[tokio::test]
async fn only_used_changes_raise_the_signal() {
    let signal = Signal::default();
    let store: Store<Nodes> = Store::new(signal.clone());
    store.reset(vec![node("a", true)], ResourceVersion(1));
    assert!(is_raised(&signal).await);

    store.apply(node("a", true), ResourceVersion(2));
    assert!(!is_raised(&signal).await, "a heartbeat changes nothing that ironlb uses");
    store.apply(node("a", false), ResourceVersion(3));
    assert!(is_raised(&signal).await);
    store.delete("a".into(), ResourceVersion(4));
    assert!(is_raised(&signal).await && store.objects().is_empty());
    store.delete("a".into(), ResourceVersion(5));
    assert!(!is_raised(&signal).await);
    assert_eq!(store.version(), ResourceVersion(5));
    assert_eq!(store.counters().events.get(), 4);
    assert_eq!(store.counters().unchanged.get(), 2);
}

#[tokio::test]
async fn speakers_store_a_service_only_while_it_has_an_address() {
    let service = |addresses: &[&str]| -> Reading<Services> {
        let ingress: Vec<Value> = addresses.iter().map(|ip| json!({"ip": ip})).collect();
        reading(json!({
            "metadata": {"name": "web", "namespace": "shop"},
            "spec": {"type": "LoadBalancer", "loadBalancerIP": "no address"},
            "status": {"loadBalancer": {"ingress": ingress}},
        }))
    };
    let signal = Signal::default();
    let store: Store<Services> = Store::new(signal.clone()).trimmed(true);
    store.reset(vec![service(&[])], ResourceVersion(1));
    assert!(is_raised(&signal).await && store.objects().is_empty());
    assert!(store.issues().is_empty(), "the controller reports these");
    assert!(store.unreadable().is_empty(), "the controller reports these");

    store.apply(service(&["192.0.2.1"]), ResourceVersion(2));
    assert!(is_raised(&signal).await);
    assert_eq!(store.objects().values().flat_map(|service| service.addresses()).count(), 1);
    assert_eq!(store.issues(), [], "each snapshot would copy them");

    store.apply(service(&[]), ResourceVersion(3));
    assert!(is_raised(&signal).await && store.objects().is_empty());
    store.apply(service(&[]), ResourceVersion(4));
    assert!(!is_raised(&signal).await);
}

#[tokio::test]
async fn unreadable_object_is_an_issue_and_others_are_read() {
    let signal = Signal::default();
    let store: Store<Eips> = Store::new(signal.clone());
    let bad = json!({"metadata": {"name": "bad", "uid": "u", "resourceVersion": "1"}, "spec": {"address": 7}});
    let bad = crate::watch::received::parse_object(&bad.to_string()).unwrap().reading;
    store.reset(vec![bad, eip(json!({"address": "192.0.2.1"}))], ResourceVersion(1));
    assert!(is_raised(&signal).await);
    assert_eq!(store.objects().len(), 1);
    let issues = store.issues();
    assert_eq!(issues.len(), 1);
    assert_eq!(issues[0].object.to_string(), "Eip bad");
    assert_eq!(issues[0].reason, ironlb_model::IssueReason::Unreadable);
    assert_eq!(store.unreadable(), [(issues[0].clone(), "u".to_owned())]);

    // A new or a corrected fault raises the signal, even if the value stays the same.
    store.delete("bad".into(), ResourceVersion(2));
    assert!(is_raised(&signal).await && store.issues().is_empty() && store.unreadable().is_empty());
}

#[test]
fn endpoints_of_a_service_follow_its_slices() {
    let slice = |name: &str, service: &str, nodes: &[&str]| -> Reading<EndpointSlices> {
        let endpoints: Vec<Value> = nodes.iter().map(|n| json!({"addresses": ["10.0.0.1"], "nodeName": n})).collect();
        reading(json!({"metadata": {"namespace": "d", "name": name, "labels": {"kubernetes.io/service-name": service}},
                       "addressType": "IPv4", "endpoints": endpoints}))
    };

    let key = |name: &str| ("d".into(), name.to_owned());
    let store: Store<EndpointSlices> = Store::new(Signal::default());
    let shown = || -> Vec<String> {
        let merged = store.view().merged();
        merged
            .iter()
            .map(|(id, e)| {
                let nodes: Vec<&str> = e.all().iter().filter_map(|e| Some(e.node.as_ref()?.as_str())).collect();
                format!("{id}={}", nodes.join("+"))
            })
            .collect()
    };

    store.reset(
        vec![slice("web-1", "web", &["n2"]), slice("web-2", "web", &["n1"]), slice("db-1", "db", &[])],
        ResourceVersion(1),
    );
    assert_eq!(shown(), ["d/db=", "d/web=n1+n2"]);

    store.apply(slice("web-2", "web", &["n3", "n1"]), ResourceVersion(2));
    assert_eq!(shown(), ["d/db=", "d/web=n1+n2+n3"]);

    store.apply(slice("web-1", "db", &["n2"]), ResourceVersion(3));
    assert_eq!(shown(), ["d/db=n2", "d/web=n1+n3"]);

    store.delete(key("web-2"), ResourceVersion(4));
    store.delete(key("db-1"), ResourceVersion(5));
    assert_eq!(shown(), ["d/db=n2"]);

    store.reset(vec![], ResourceVersion(6));
    assert_eq!(shown(), [""; 0]);
}

#[tokio::test]
async fn speaker_sees_each_change_of_its_own_object_and_not_of_others() {
    let signal = Signal::default();
    let store: Store<Speakers> = Store::new(signal.clone()).trimmed(true).on_node(Some("n1".into()));
    // No other speaker reads the gateways.
    let speaker =
        |node: &str, gateway: &str| reading(json!({"metadata": {"name": node}, "status": {"gateways": [gateway]}}));
    store.reset(vec![speaker("n1", "192.0.2.1"), speaker("n2", "192.0.2.1")], ResourceVersion(1));
    let first = store.own_status(&"n1".into());
    assert!(is_raised(&signal).await && first.is_some() && store.own_status(&"n2".into()).is_none());
    store.apply(speaker("n2", "192.0.2.7"), ResourceVersion(2));
    assert!(!is_raised(&signal).await);
    store.apply(speaker("n1", "192.0.2.7"), ResourceVersion(3));
    assert!(is_raised(&signal).await && store.own_status(&"n1".into()) != first);
    store.reset(vec![speaker("n1", "192.0.2.1"), speaker("n2", "192.0.2.1")], ResourceVersion(4));
    assert!(is_raised(&signal).await && store.own_status(&"n1".into()) == first);
    store.delete("n1".into(), ResourceVersion(5));
    assert_eq!(store.own_status(&"n1".into()), None);
}

/// A kind whose index reads the store, as the thread that sends hellos may do at any time.
#[derive(Debug, Clone)]
struct Reads;

impl Kind for Reads {
    type Object = <Nodes as Kind>::Object;
    type Key = u8;
    type Value = u8;
    type View = std::sync::OnceLock<Box<dyn Fn() + Send + Sync>>;
    const NAME: &'static str = "reads";

    fn key(_: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta) -> u8 {
        0
    }

    fn read(_: Self::Object) -> Reading<Self> {
        Reading { key: 0, value: Some(0), issues: Vec::new(), uid: String::new(), of_node: None }
    }

    fn index(view: &Self::View, _: &u8, _: Option<&u8>, _: Option<&Arc<u8>>) {
        view.get().unwrap()();
    }

    fn index_all(view: &Self::View, _: &BTreeMap<u8, Arc<u8>>) {
        view.get().unwrap()();
    }
}

#[test]
fn readers_do_not_wait_for_the_index() {
    let store: Arc<Store<Reads>> = Arc::new(Store::new(Signal::default()));
    let (same, (sender, were_free)) = (Arc::downgrade(&store), std::sync::mpsc::channel());
    let read = move || sender.send(same.upgrade().unwrap().contents.try_lock().is_ok()).unwrap();
    assert!(store.view().set(Box::new(read)).is_ok());
    store.reset(vec![reading(json!({}))], ResourceVersion(1));
    store.delete(0, ResourceVersion(2));
    assert_eq!(were_free.try_iter().collect::<Vec<_>>(), [true, true]);
}

mod properties {
    use std::collections::BTreeMap;

    use ironlb_model::{Endpoints, ServiceId};
    use ironlb_translate::Slice;
    use proptest::prelude::*;

    use super::*;
    use crate::watch::kind::{EndpointsByService, SliceKey};

    /// An event of a watch: an object belongs to a Service and has these nodes, or belongs to no Service, or is
    /// deleted. Or a list replaces all objects.
    #[derive(Debug, Clone)]
    enum Operation {
        Apply(u8, Option<(u8, Vec<u8>)>),
        Delete(u8),
        Reset(Vec<(u8, (u8, Vec<u8>))>),
        /// Whether a Service has an address from now on.
        Address(u8, bool),
    }

    fn operation() -> impl Strategy<Value = Operation> {
        let contents = || (0..3_u8, prop::collection::vec(0..4_u8, 0..3));
        prop_oneof![
            4 => (0..4_u8, prop::option::of(contents())).prop_map(|(slice, to)| Operation::Apply(slice, to)),
            2 => (0..4_u8).prop_map(Operation::Delete),
            2 => (0..3_u8, any::<bool>()).prop_map(|(service, has)| Operation::Address(service, has)),
            1 => prop::collection::btree_map(0..4_u8, contents(), 0..4)
                .prop_map(|slices| Operation::Reset(slices.into_iter().collect())),
        ]
    }

    fn slice_reading<K>(slice: u8, to: Option<&(u8, Vec<u8>)>) -> Reading<K>
    where
        K: Kind<Object = k8s_openapi::api::discovery::v1::EndpointSlice>,
    {
        let (labels, nodes) = match to {
            Some((service, nodes)) => (json!({"kubernetes.io/service-name": format!("s{service}")}), nodes.as_slice()),
            None => (json!({}), &[][..]),
        };
        let endpoint = |(pod, n)| json!({"addresses": [format!("10.0.{slice}.{pod}")], "nodeName": format!("n{n}")});
        let endpoints: Vec<Value> = nodes.iter().enumerate().map(endpoint).collect();
        reading(json!({"metadata": {"namespace": "d", "name": format!("slice{slice}"), "labels": labels},
                       "addressType": "IPv4", "endpoints": endpoints}))
    }

    /// After any operations, the endpoints of each Service are exactly those of its slices. A snapshot gets those of
    /// the Services with an address.
    fn follows<K>(operations: &[Operation]) -> bool
    where
        K: Kind<
                Object = k8s_openapi::api::discovery::v1::EndpointSlice,
                Key = SliceKey,
                Value = Slice,
                View = EndpointsByService,
            >,
    {
        let store: Store<K> = Store::new(Signal::default());
        let services: Store<Services> = Store::new(Signal::default());
        let mut reference: BTreeMap<u8, Option<(u8, Vec<u8>)>> = BTreeMap::new();
        operations.iter().all(|operation| {
            match operation {
                Operation::Apply(slice, to) => {
                    store.apply(slice_reading(*slice, to.as_ref()), ResourceVersion(1));
                    reference.insert(*slice, to.clone());
                }
                Operation::Delete(slice) => {
                    store.delete(("d".into(), format!("slice{slice}")), ResourceVersion(1));
                    reference.remove(slice);
                }
                Operation::Address(service, has_address) => {
                    let ingress = if *has_address { json!([{"ip": "192.0.2.1"}]) } else { json!([]) };
                    let object = json!({"metadata": {"namespace": "d", "name": format!("s{service}")},
                                        "status": {"loadBalancer": {"ingress": ingress}}});
                    services.apply(reading(object), ResourceVersion(1));
                }
                Operation::Reset(slices) => {
                    let readings = slices.iter().map(|(slice, to)| slice_reading(*slice, Some(to))).collect();
                    store.reset(readings, ResourceVersion(1));
                    reference = slices.iter().map(|(slice, to)| (*slice, Some(to.clone()))).collect();
                }
            }
            let mut nodes: BTreeMap<ServiceId, Vec<u8>> = BTreeMap::new();
            for (service, of_slice) in reference.values().flatten() {
                nodes.entry(ServiceId::new("d", &format!("s{service}"))).or_default().extend(of_slice);
            }
            let shown: BTreeMap<ServiceId, Vec<u8>> =
                store.view().merged().iter().map(|(id, endpoints)| (id.clone(), numbers(endpoints))).collect();
            nodes.values_mut().for_each(|numbers| numbers.sort_unstable());

            let (all, in_snapshot) = (store.view().merged(), store.view().merged_of(&services.shared_objects()));
            let with_address = all.iter().filter(|(id, _)| services.get(id).is_some_and(|one| one.has_address()));
            shown == nodes && in_snapshot.iter().eq(with_address)
        })
    }

    fn numbers(endpoints: &Endpoints) -> Vec<u8> {
        let names = endpoints.all().iter().filter_map(|endpoint| endpoint.node.as_ref());
        names.filter_map(|name| name.as_str().strip_prefix('n')?.parse().ok()).collect()
    }

    /// A broken index that forgets the earlier Service of a slice.
    #[derive(Debug, Clone)]
    struct Forgetful;

    impl Kind for Forgetful {
        type Object = <EndpointSlices as Kind>::Object;
        type Key = SliceKey;
        type Value = Slice;
        type View = EndpointsByService;
        const NAME: &'static str = "forgetful";

        fn key(metadata: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta) -> SliceKey {
            EndpointSlices::key(metadata)
        }

        fn read(object: Self::Object) -> Reading<Self> {
            let Reading { key, value, issues, uid, of_node } = EndpointSlices::read(object);
            Reading { key, value, issues, uid, of_node }
        }

        fn index(view: &EndpointsByService, key: &SliceKey, _before: Option<&Slice>, after: Option<&Arc<Slice>>) {
            EndpointSlices::index(view, key, None, after);
        }
    }

    proptest! {
        #[test]
        fn endpoints_of_each_service_are_those_of_its_slices(operations in prop::collection::vec(operation(), 0..12)) {
            prop_assert!(follows::<EndpointSlices>(&operations));
        }
    }

    #[test]
    fn property_finds_an_index_that_forgets() {
        let moved = [Operation::Apply(0, Some((0, vec![1]))), Operation::Apply(0, Some((1, vec![1])))];
        assert!(follows::<EndpointSlices>(&moved) && !follows::<Forgetful>(&moved));
    }
}
