//! The admission policy for the controller's token: it refuses each other change, and no write of the real controller.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};
use ironlb_api::names::{finalizer, label};
use ironlb_k8s::poll::hello_key::{SECRET, provide};
use ironlb_k8s::{Candidacy, Clients, Events, Leadership, Outcome, Reporter, Scope, Stores, Timing, Writer};
use ironlb_model::{
    Change, ConditionStatus, ConditionWrite, EipPatch, Event, EventType, IngressAddress, ObjectPatch, ObjectRef,
    ResourceVersion, ServiceId, ServicePatch, ShownNodes,
};
use ironlb_translate::parse_version;
use kube::Client;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::chart::answer;
use crate::writes::{condition, eip_status, nothing};
use crate::{Server, eventually, with_crds};

/// The namespace of ironlb, and the name of most objects.
const NAME: &str = "token";
const SERVICES: &str = "/api/v1/namespaces/token/services";
const SECRETS: &str = "/api/v1/namespaces/token/secrets";
const RECORD: &str = "/api/v1/namespaces/token/configmaps/ironlb-take-over";
const LEASES: &str = "/apis/coordination.k8s.io/v1/namespaces/token/leases";
const EVENTS: &str = "/apis/events.k8s.io/v1/namespaces/token/events";
const GROUP: &str = "/apis/network.kubesphere.io/v1alpha2";
const SPEAKERS: &str = "/apis/ironlb.io/v1alpha1/speakers";

/// Method and content type.
type Verb = (&'static str, &'static str);
const POST: Verb = ("POST", "application/json");
const PUT: Verb = ("PUT", "application/json");
const MERGE: Verb = ("PATCH", "application/merge-patch+json");
const APPLY: Verb = ("PATCH", "application/apply-patch+yaml");

async fn send(client: &Client, (method, content): Verb, path: &str, body: &impl ToString) -> Result<String> {
    let request = http::Request::builder().method(method).uri(format!("{path}?fieldManager=test"));
    let request = request.header("Content-Type", content).body(body.to_string().into_bytes())?;
    client.request_text(request).await.with_context(|| format!("{method} {path}"))
}

/// The version of an object.
async fn version(client: &Client, path: &str) -> Result<ResourceVersion> {
    let text = client.request_text(http::Request::get(path).body(Vec::new())?).await?;
    // A tenant can write managedFields that no parser accepts.
    let (_, rest) = text.split_once(r#""resourceVersion":""#).context("a version")?;
    Ok(parse_version(rest.split('"').next().unwrap_or_default()))
}

async fn written(what: &str, request: impl AsyncFnMut() -> Outcome) -> Result<()> {
    // `Conflict`: an attempt without an answer has succeeded.
    let outcome = answer(request).await;
    ensure!(
        matches!(outcome, Outcome::Written { .. } | Outcome::Unchanged { .. } | Outcome::Conflict),
        "{what}: {outcome:?}"
    );
    Ok(())
}

fn owner() -> Value {
    json!([{"apiVersion": "v1", "kind": "ConfigMap", "name": "none", "uid": "1"}])
}

/// Has its own server, because its very large objects and its ClusterRoleBinding would disturb other tests.
#[tokio::test]
async fn token_of_the_controller_makes_only_the_changes_of_the_controller() -> Result<()> {
    let server = Server::start().await?;
    let admin = server.clients().await?.ordinary;
    with_crds(&admin).await?;
    server.kubectl(&["create", "namespace", NAME])?;
    server.kubectl(&["--namespace", NAME, "create", "serviceaccount", "ironlb-controller"])?;
    let templates = ["templates/controller-rbac.yaml", "templates/controller-writes.yaml", "templates/take-over.yaml"];
    server.apply_chart(NAME, &templates)?;
    let token = server.kubectl(&["--namespace", NAME, "create", "token", "ironlb-controller"])?;
    let controller = server.clients_of(server.kubeconfig_with_token(token.trim())?).await?;
    let user = format!("--as=system:serviceaccount:{NAME}:ironlb-controller");
    let try_label = ["--namespace", NAME, &user, "label", "--dry-run=server", "configmap", "ironlb-take-over", "a=b"];
    let is_refused = || server.kubectl(&try_label).is_err_and(|error| error.to_string().contains("controller-writes"));
    eventually("the policy takes effect", is_refused).await?;

    objects_of_openelb(&admin).await?;
    refuses_new_objects(&controller.ordinary).await?;
    own_objects(&server, &controller).await?;
    refuses_changes(&controller.ordinary).await?;
    statuses_and_finalizers(&admin, &Writer::new(controller.ordinary.clone())).await?;
    services_of_tenants(&admin, &controller.ordinary).await
}

/// Objects with labels, annotations, owners, finalizers and statuses of other writers.
async fn objects_of_openelb(admin: &Client) -> Result<()> {
    let metadata = |own: &str| {
        json!({"name": NAME, "labels": {"a": "b"}, "annotations": {"a": "b"}, "finalizers": [own, "example.org/a"],
               "ownerReferences": [{"apiVersion": "v1", "kind": "Namespace", "name": NAME, "uid": "2"}]})
    };
    let nodes: BTreeMap<String, Value> = (0..2000).map(|node| (format!("n{node}"), json!({}))).collect();
    let peer = json!({"conf": {"neighborAddress": "192.0.2.1", "peerAs": 65001}});
    let other = json!({"type": "example.org/Other", "status": "True", "reason": "R", "message": "m"});
    let (ours, speaker) = ("network.kubesphere.io/v1alpha2", "ironlb.io/v1alpha1");
    for (path, version, kind, finalizer, spec, status) in [
        (format!("{GROUP}/eips"), ours, "Eip", finalizer::EIP, json!({"address": "192.0.2.0/24"}), json!({"usage": 1})),
        (format!("{GROUP}/bgpconfs"), ours, "BgpConf", finalizer::BGP, json!({}), json!({"nodesConfStatus": nodes})),
        (format!("{GROUP}/bgppeers"), ours, "BgpPeer", finalizer::BGP, peer, json!({"nodesPeerStatus": nodes})),
        (
            SPEAKERS.to_owned(),
            speaker,
            "Speaker",
            finalizer::BGP,
            Value::Null,
            json!({"ready": true, "membersCount": 1}),
        ),
        (SERVICES.to_owned(), "v1", "Service", finalizer::BGP, service_spec(), json!({"conditions": [other]})),
    ] {
        let object = json!({"apiVersion": version, "kind": kind, "metadata": metadata(finalizer), "spec": spec});
        send(admin, POST, &path, &object).await?;
        send(admin, MERGE, &format!("{path}/{NAME}/status"), &json!({"status": status})).await?;
    }
    Ok(())
}

fn service_spec() -> Value {
    json!({"type": "LoadBalancer", "ports": [{"port": 80}]})
}

/// Sends `base`, merged with each change.
async fn refuses(client: &Client, verb: Verb, path: &str, base: Value, changes: &[Value]) -> Result<()> {
    for change in changes {
        let mut body = base.clone();
        if base.is_null() {
            body.clone_from(change);
        } else {
            json_patch::merge(&mut body, change);
        }
        let error = send(client, verb, path, &body).await.err().with_context(|| format!("{path} accepts {change}"))?;
        ensure!(format!("{error:#}").contains("denied request: the controller may"), "{change}: {error:#}");
    }
    Ok(())
}

async fn refuses_new_objects(controller: &Client) -> Result<()> {
    let and = |more: &[Value]| {
        let metadata = [json!({"ownerReferences": owner()}), json!({"finalizers": ["example.org/a"]})];
        [&metadata.map(|metadata| json!({"metadata": metadata})), more].concat()
    };
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET}, "immutable": true, "data": {"keys": "YQ=="}});
    let token = json!({"type": "kubernetes.io/service-account-token",
                       "metadata": {"annotations": {"kubernetes.io/service-account.name": "default"}}});
    let changes = and(&[token, json!({"immutable": false}), json!({"data": {"release": "YQ=="}})]);
    refuses(controller, APPLY, &format!("{SECRETS}/{SECRET}"), secret, &changes).await?;

    let names = [json!({"name": "ironlb-speaker-n1"}), json!({"name": null, "generateName": "ironlb-controller"})];
    let changes = and(&names.map(|name| json!({"metadata": name})));
    refuses(controller, POST, LEASES, json!({"metadata": {"name": "ironlb-controller"}}), &changes).await?;

    let event = json!({"metadata": {"name": "a"}, "eventTime": "2026-01-01T00:00:00.000000Z", "type": "Normal", "action": "A", "reason": "R",
                       "reportingController": "ironlb-controller", "reportingInstance": "a",
                       "regarding": {"kind": "Service", "namespace": NAME, "name": NAME}});
    let changes = and(&[json!({"reportingController": "kubelet"}), json!({"regarding": {"kind": "Pod"}})]);
    refuses(controller, POST, EVENTS, event, &changes).await
}

async fn refuses_changes(controller: &Client) -> Result<()> {
    let of_metadata = [
        json!({"ownerReferences": owner()}),
        json!({"finalizers": ["example.org/b"]}),
        json!({"labels": {"a": "c"}}),
        json!({"labels": {"c": "d"}}),
        json!({"annotations": {"a": "c"}}),
        json!({"annotations": {"a": null, "c": "d"}}),
        json!({"generateName": "a"}),
    ];
    let and = |more: &[Value]| [&of_metadata.clone().map(|metadata| json!({"metadata": metadata})), more].concat();
    let patch = async |path: &str, changes: &[Value]| refuses(controller, MERGE, path, Value::Null, changes).await;
    patch(&format!("{SECRETS}/{SECRET}"), &and(&[])).await?;
    let data =
        [json!({"data": {"takenOver": null}}), json!({"data": {"a": "b"}}), json!({"binaryData": {"a": "YQ=="}})];
    patch(RECORD, &and(&[&data[..], &[json!({"immutable": true})]].concat())).await?;
    let finalizers = |names: &[&str]| json!({"metadata": {"finalizers": names}});
    let of_service = [
        finalizers(&[finalizer::BGP]),
        finalizers(&[finalizer::NODE_PROXY, "example.org/a"]),
        json!({"status": {"conditions": null}}),
        json!({"status": {"conditions": [{"type": "example.org/Other", "status": "False", "reason": "R", "message": "m"}]}}),
    ];
    patch(&format!("{SERVICES}/{NAME}/status"), &and(&of_service)).await?;
    for (kind, spec) in [
        ("eips", json!({"disable": true})),
        ("bgpconfs", json!({"as": 65002})),
        ("bgppeers", json!({"conf": {"neighborAddress": "192.0.2.2"}})),
    ] {
        // Also together with the change that is allowed.
        let path = format!("{GROUP}/{kind}/{NAME}");
        let changes = and(&[json!({"spec": spec}), json!({"metadata": {"labels": {label::EIP: "a"}}})]);
        refuses(controller, MERGE, &path, finalizers(&["example.org/a"]), &changes).await?;
        patch(&path, &[finalizers(&[]), json!({"metadata": {"managedFields": [{}]}})]).await?;
    }
    let reports =
        [json!({"ready": true}), json!({"ready": false, "membersCount": null}), json!({"ready": false, "keyId": "a"})];
    patch(&format!("{SPEAKERS}/{NAME}/status"), &reports.map(|status| json!({"status": status}))).await?;

    let path = format!("{LEASES}/ironlb-controller");
    let lease = json!({"metadata": {"name": "ironlb-controller", "resourceVersion": version(controller, &path).await?.to_string()}});
    refuses(controller, PUT, &path, lease, &and(&[])[..2]).await
}

/// The real tasks write the Secret, the record of the take-over, the Lease and an Event.
async fn own_objects(server: &Server, controller: &Clients) -> Result<()> {
    let mut tasks = JoinSet::new();
    let get = |object, field: &str| {
        server
            .kubectl(&["--namespace", NAME, "get", object, &format!("--output=jsonpath={{{field}}}")])
            .unwrap_or_default()
    };
    provide(controller.ordinary.clone(), NAME, &mut tasks);
    eventually("the key", || !get("secret/ironlb-hello-key", ".data.keys").is_empty()).await?;
    let _stores = Stores::start(controller, NAME, Scope::controller(), &mut tasks);
    eventually("the record", || get("configmap/ironlb-take-over", ".data.takenOver") == "true").await?;

    let (namespace, lease, resign) = (NAME.to_owned(), "ironlb-controller".to_owned(), CancellationToken::new());
    let candidacy = Candidacy { namespace, lease, identity: "leader".to_owned(), timing: Timing::default() };
    let _leadership = Leadership::start(controller.lease.clone(), candidacy, || true, resign.clone(), &mut tasks);
    let holder = || get("lease/ironlb-controller", ".spec.holderIdentity");
    eventually("the Lease", || holder() == "leader").await?;
    let renewed = get("lease/ironlb-controller", ".spec.renewTime");
    eventually("a renewal", || get("lease/ironlb-controller", ".spec.renewTime") > renewed).await?;

    let reporter = Reporter { controller: "ironlb-controller".to_owned(), instance: "test".to_owned() };
    let events = Events::start(controller, reporter, &mut tasks);
    for object in [
        ObjectRef::Service(ServiceId::new(NAME, NAME)),
        ObjectRef::Eip(NAME.into()),
        ObjectRef::BgpConf(NAME.into()),
        ObjectRef::BgpPeer(NAME.into()),
        ObjectRef::Node(NAME.into()),
        ObjectRef::Speaker(NAME.into()),
    ] {
        events.send(Event {
            object,
            uid: String::new(),
            kind: EventType::Normal,
            reason: "R",
            message: "m".to_owned(),
        });
    }
    eventually("the Events", || events.counters().written.get() + events.counters().failed.get() == 6).await?;
    ensure!(events.counters().failed.get() == 0, "an Event was refused");
    tasks.shutdown().await;
    Ok(())
}

async fn statuses_and_finalizers(admin: &Client, writer: &Writer) -> Result<()> {
    let seen = async |kind: &str| version(admin, &format!("{GROUP}/{kind}/{NAME}")).await;
    let patch =
        EipPatch { eip: NAME.into(), version: seen("eips").await?, generation: 1, status: eip_status(&[], None) };
    written("Eip", async || writer.patch_eip(&patch).await).await?;
    let bgp = [("bgpconfs", ObjectRef::BgpConf(NAME.into())), ("bgppeers", ObjectRef::BgpPeer(NAME.into()))];
    let nodes = [ShownNodes::Conf(Default::default()), ShownNodes::Peer(Default::default())];
    for ((kind, object), nodes) in bgp.iter().zip(nodes) {
        let patch = ObjectPatch {
            object: object.clone(),
            version: seen(kind).await?,
            generation: 1,
            conditions: vec![],
            nodes,
        };
        written(kind, async || writer.patch_bgp_object(&patch).await).await?;
    }
    for (kind, object) in bgp.iter().chain([&("eips", ObjectRef::Eip(NAME.into()))]) {
        let version = seen(kind).await?;
        written(kind, async || writer.remove_finalizer(object, version).await).await?;
    }
    send(
        admin,
        POST,
        SPEAKERS,
        &json!({"apiVersion": "ironlb.io/v1alpha1", "kind": "Speaker", "metadata": {"name": "new"}}),
    )
    .await?;
    // The last node has only a summary.
    let ready = ironlb_api::SummaryStatus { ready: Some(true), ..Default::default() };
    written("summary", async || Writer::new(admin.clone()).apply_summary(&"orphan".into(), &ready).await).await?;
    for node in [NAME, "new", "orphan"] {
        written("Speaker", async || writer.expire_speaker(&node.into()).await).await?;
    }
    let forged = answer(async || writer.apply_summary(&"orphan".into(), &ready).await).await;
    ensure!(matches!(forged, Outcome::Refused { code: 403, .. }), "{forged:?}");
    Ok(())
}

/// A tenant chooses the metadata, and so the cost of the policy.
async fn services_of_tenants(admin: &Client, controller: &Client) -> Result<()> {
    let keys = |count: usize, length: usize| -> BTreeMap<String, String> {
        (0..count).map(|n| (format!("{n:0length$x}"), "v".repeat(length - 1))).collect()
    };
    let finalizers = |count: usize| -> Vec<String> {
        (1..count).map(|n| format!("example.org/{n}")).chain([finalizer::NODE_PROXY.to_owned()]).collect()
    };
    let fields = json!([{"manager": "m", "operation": "Update", "apiVersion": "v1", "fieldsType": "FieldsV1", "fieldsV1": "HERE"}]);
    for (name, mut metadata) in [
        ("plain", json!({})),
        ("checked", json!({"labels": keys(999, 63), "annotations": keys(999, 63), "finalizers": finalizers(100)})),
        ("huge", json!({"labels": keys(5000, 1), "annotations": keys(5000, 1), "finalizers": finalizers(2000)})),
        ("fields", json!({"managedFields": fields})),
    ] {
        metadata["name"] = json!(name);
        let service = json!({"metadata": metadata, "spec": service_spec()}).to_string();
        send(admin, POST, SERVICES, &service.replace(r#""HERE""#, r#"{"f:\ud800":{}}"#)).await?;
    }
    let writer = Writer::new(controller.clone());
    for name in [NAME, "plain", "checked", "huge", "fields"] {
        let (path, kind) = (format!("{SERVICES}/{name}"), "ironlb.io/AddressAssigned");
        let set = ConditionWrite::Set { condition: condition(kind, ConditionStatus::True, "m"), transition: true };
        for (record, ingress, label, condition) in [
            (json!("a"), vec![IngressAddress::Ip("192.0.2.7".parse()?)], Change::Set("pool".into()), set),
            (Value::Null, vec![], Change::Remove, ConditionWrite::Remove { kind: kind.to_owned() }),
        ] {
            let patch = ServicePatch {
                id: ServiceId::new(NAME, name),
                ingress: Some(ingress),
                label: Some(label),
                conditions: vec![condition],
                remove_finalizer: true,
                ..nothing(name, version(admin, &path).await?)
            };
            written(name, async || writer.patch_service(&patch).await).await?;
            let record = json!({"metadata": {"annotations": {"ironlb.io/allocation": record}}});
            send(controller, MERGE, &format!("{path}/status"), &record).await?;
        }
        let changes = [json!({"labels": {"new": ""}}), json!({"ownerReferences": owner()})];
        refuses(
            controller,
            MERGE,
            &format!("{path}/status"),
            Value::Null,
            &changes.map(|one| json!({"metadata": one})),
        )
        .await?;
    }
    Ok(())
}
