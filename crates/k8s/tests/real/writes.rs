//! The writes of ironlb, and what the API server stores.

use std::assert_matches;
use std::collections::BTreeMap;

use anyhow::{Context, Result};
use ironlb_api as api;
use ironlb_k8s::{Events, Outcome, Reporter, Writer};
use ironlb_model::{
    Change, Condition, ConditionStatus, ConditionWrite, EipPatch, EipStatusText, EventType, IngressAddress,
    ObjectPatch, ObjectRef, Record, ResourceVersion, ServiceId, ServicePatch, TimedCondition, WallTime,
};
use ironlb_translate::parse_version;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::events::v1::Event;
use kube::Api;
use kube::api::{ListParams, Patch, PatchParams};
use serde_json::{Value, json};
use tokio::task::JoinSet;

use crate::{clients, create};

pub(crate) fn condition(kind: &str, status: ConditionStatus, message: &str) -> Condition {
    Condition { kind: kind.into(), status, reason: "Because".into(), message: message.to_owned() }
}

fn version(meta: &k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta) -> ResourceVersion {
    parse_version(meta.resource_version.as_deref().unwrap_or_default())
}

pub(crate) fn nothing(name: &str, version: ResourceVersion) -> ServicePatch {
    ServicePatch {
        id: ServiceId::new("default", name),
        version,
        ingress: None,
        proxied: vec![],
        label: None,
        record: None,
        conditions: vec![],
        remove_finalizer: false,
    }
}

#[tokio::test]
async fn one_patch_changes_all_parts_of_a_service() -> Result<()> {
    let clients = clients().await?;
    let services: Api<Service> = Api::namespaced(clients.ordinary.clone(), "default");
    let writer = Writer::new(clients.ordinary.clone());
    create(
        &services,
        json!({
            "metadata": {"name": "written", "labels": {"app": "x"}, "annotations": {"a": "b"},
                         "finalizers": ["example.org/keep", "finalizer.lb.kubesphere.io/v1alpha1"]},
            "spec": {"type": "LoadBalancer", "ports": [{"port": 80}]},
        }),
    )
    .await?;
    // A condition of another writer stays in every case.
    let foreign = json!({"status": {"conditions": [{"type": "example.org/Other", "status": "True", "reason": "R", "message": "m",
                                                    "lastTransitionTime": "2026-01-01T00:00:00Z"}]}});
    let seen =
        version(&services.patch_status("written", &PatchParams::default(), &Patch::Merge(foreign)).await?.metadata);

    let patch = ServicePatch {
        ingress: Some(vec![IngressAddress::Ip("192.0.2.7".parse()?)]),
        label: Some(Change::Set("pool".into())),
        record: Some(Record::of(["192.0.2.7".parse()?])),
        conditions: vec![ConditionWrite::Set {
            condition: condition("ironlb.io/AddressAssigned", ConditionStatus::True, "first"),
            transition: true,
        }],
        remove_finalizer: true,
        ..nothing("written", seen)
    };
    let Outcome::Written { version: written } = writer.patch_service(&patch).await else { panic!("not written") };

    let after = services.get("written").await?;
    assert_eq!(version(&after.metadata), written);
    let meta = &after.metadata;
    let pair = |key: &str, value: &str| (key.to_owned(), value.to_owned());
    assert_eq!(meta.labels, Some([pair("app", "x"), pair("eip.openelb.kubesphere.io/v1alpha2", "pool")].into()));
    assert_eq!(
        meta.annotations,
        Some([pair("a", "b"), pair("ironlb.io/allocation", r#"{"addresses":[{"ip":"192.0.2.7"}]}"#)].into())
    );
    // The last finalizer is one that the service controller of a cloud would add. ironlb does not remove it.
    assert_eq!(meta.finalizers.as_deref(), Some(&["example.org/keep".to_owned()][..]));
    let ingress = after.status.as_ref().and_then(|s| s.load_balancer.as_ref()?.ingress.as_ref()).context("ingress")?;
    assert_eq!(serde_json::to_value(ingress)?, json!([{"ip": "192.0.2.7", "ipMode": "VIP"}]));
    let conditions = |service: &Service| -> BTreeMap<String, (String, i64)> {
        let list = service.status.as_ref().and_then(|s| s.conditions.clone()).unwrap_or_default();
        list.into_iter().map(|c| (c.type_, (c.message, c.last_transition_time.0.as_second()))).collect()
    };
    let first = conditions(&after);
    assert_eq!(first.keys().collect::<Vec<_>>(), ["example.org/Other", "ironlb.io/AddressAssigned"]);

    // The version in this patch is too old now, so nothing is written.
    assert_eq!(writer.patch_service(&patch).await, Outcome::Conflict);
    // The same patch again changes nothing, and the outcome says so: the watch sends no event for it.
    let again = ServicePatch { version: written, conditions: vec![], ..patch.clone() };
    assert_eq!(writer.patch_service(&again).await, Outcome::Unchanged { version: written });

    // If only the message changes, the condition keeps its time.
    let set = |message: &str| ConditionWrite::Set {
        condition: condition("ironlb.io/AddressAssigned", ConditionStatus::True, message),
        transition: false,
    };
    let second = ServicePatch { conditions: vec![set("second")], ..nothing("written", written) };
    let Outcome::Written { version: written } = writer.patch_service(&second).await else { panic!("not written") };
    let shown = conditions(&services.get("written").await?);
    let (message, since) = &shown["ironlb.io/AddressAssigned"];
    let (_, first_since) = &first["ironlb.io/AddressAssigned"];
    assert_eq!(message, "second");
    assert_eq!(since, first_since);

    // The next patch removes everything.
    let released = ServicePatch {
        ingress: Some(vec![]),
        label: Some(Change::Remove),
        record: Some(Record::default()),
        conditions: vec![ConditionWrite::Remove { kind: "ironlb.io/AddressAssigned".to_owned() }],
        ..nothing("written", written)
    };
    assert_eq!(writer.patch_service(&released).await.category(), "Written");
    let after = services.get("written").await?;
    assert_eq!(after.metadata.labels, Some([pair("app", "x")].into()));
    assert_eq!(after.metadata.annotations, Some([pair("a", "b")].into()));
    assert_eq!(after.status.as_ref().and_then(|s| s.load_balancer.as_ref()?.ingress.clone()), None);
    assert_eq!(conditions(&after).keys().collect::<Vec<_>>(), ["example.org/Other"]);
    Ok(())
}

#[tokio::test]
async fn write_returns_its_outcome() -> Result<()> {
    let clients = clients().await?;
    let writer = Writer::new(clients.ordinary.clone());
    assert_eq!(writer.patch_service(&nothing("absent", ResourceVersion(1))).await, Outcome::Gone);

    // A patch that breaks a rule of the API server: an address for a Service of another type than LoadBalancer.
    let services: Api<Service> = Api::namespaced(clients.ordinary.clone(), "default");
    let plain = create(&services, json!({"metadata": {"name": "plain"}, "spec": {"ports": [{"port": 80}]}})).await?;
    let patch = ServicePatch {
        ingress: Some(vec![IngressAddress::Ip("192.0.2.9".parse()?)]),
        ..nothing("plain", version(&plain.metadata))
    };
    let outcome = writer.patch_service(&patch).await;
    assert_matches!(&outcome, Outcome::Refused { code: 422, message } if message.contains("type"), "{outcome:?}");

    // No server listens on this address.
    let nowhere = kube::Client::try_from(kube::Config::new("http://127.0.0.1:1".parse()?))?;
    let outcome = Writer::new(nowhere).patch_service(&patch).await;
    assert_matches!(outcome, Outcome::Unreachable { .. }, "{outcome:?}");
    Ok(())
}

pub(crate) fn eip_status(used: &[(&str, &str)], since: Option<WallTime>) -> EipStatusText {
    EipStatusText {
        occupied: false,
        usage: 1,
        pool_size: 9,
        first_ip: Some("192.0.2.1".to_owned()),
        last_ip: Some("192.0.2.9".to_owned()),
        v4: true,
        ready: true,
        used: used.iter().map(|(ip, holders)| ((*ip).to_owned(), (*holders).to_owned())).collect(),
        conditions: vec![TimedCondition { condition: condition("Ready", ConditionStatus::True, "m"), since }],
    }
}

#[tokio::test]
async fn status_of_an_eip_is_replaced_and_its_finalizer_removed() -> Result<()> {
    let clients = clients().await?;
    let eips: Api<api::Eip> = Api::all(clients.ordinary.clone());
    let writer = Writer::new(clients.ordinary.clone());
    let created = create(
        &eips,
        json!({"apiVersion": "network.kubesphere.io/v1alpha2", "kind": "Eip",
               "metadata": {"name": "written", "finalizers": ["finalizer.ipam.kubesphere.io/v1alpha1"], "labels": {"a": "b"}},
               "spec": {"address": "192.0.2.1-192.0.2.9", "protocol": "layer2", "interface": "eth0"}}),
    )
    .await?;
    let patch = |version, used: &[(&str, &str)], since| EipPatch {
        eip: "written".into(),
        version,
        generation: 1,
        status: eip_status(used, since),
    };
    let seen = version(&created.metadata);
    let two = [("192.0.2.1", "default/a;default/b"), ("192.0.2.2", "default/c")];
    let Outcome::Written { version: written } = writer.patch_eip(&patch(seen, &two, None)).await else {
        panic!("not written")
    };
    assert_eq!(writer.patch_eip(&patch(seen, &two, None)).await, Outcome::Conflict, "the version is too old");

    let since = WallTime(1_767_323_045);
    let Outcome::Written { version: written } = writer.patch_eip(&patch(written, &two[..1], Some(since))).await else {
        panic!("not written")
    };
    let after = eips.get("written").await?;
    let status = serde_json::to_value(after.status)?;
    assert_eq!(status["used"], json!({"192.0.2.1": "default/a;default/b"}), "the old key is removed");
    assert_eq!(status["conditions"][0]["lastTransitionTime"], "2026-01-02T03:04:05Z");
    assert_eq!(status["conditions"][0]["observedGeneration"], 1);
    assert_eq!(
        writer.patch_eip(&patch(written, &two[..1], Some(since))).await,
        Outcome::Unchanged { version: written }
    );

    // The status subresource of a custom resource does not change metadata, so the finalizer needs its own write.
    let through_status = json!({"metadata": {"finalizers": null, "labels": {"c": "d"}}});
    let untouched = eips.patch_status("written", &PatchParams::default(), &Patch::Merge(through_status)).await?;
    assert_eq!(untouched.metadata.finalizers.as_ref().map(Vec::len), Some(1));
    // Kubernetes 1.34 records the ignored change in `managedFields`, so the object has a new version.
    let written = version(&untouched.metadata);

    assert_eq!(writer.remove_finalizer(&ObjectRef::Eip("written".into()), seen).await, Outcome::Conflict);
    assert_eq!(writer.remove_finalizer(&ObjectRef::Eip("written".into()), written).await.category(), "Written");
    let after = eips.get("written").await?;
    assert!(after.metadata.finalizers.unwrap_or_default().is_empty());
    assert_eq!(after.spec.interface.as_deref(), Some("eth0"));
    let now = version(&eips.get("written").await?.metadata);
    assert_eq!(
        writer.remove_finalizer(&ObjectRef::Eip("written".into()), now).await,
        Outcome::Unchanged { version: now }
    );
    assert_eq!(writer.remove_finalizer(&ObjectRef::Eip("absent".into()), now).await, Outcome::Gone);
    Ok(())
}

#[tokio::test]
async fn status_of_a_bgp_conf_is_replaced() -> Result<()> {
    let clients = clients().await?;
    let confs: Api<api::BgpConf> = Api::all(clients.ordinary.clone());
    create(&confs, json!({"apiVersion": "network.kubesphere.io/v1alpha2", "kind": "BgpConf", "metadata": {"name": "second"}, "spec": {}}))
        .await?;
    let theirs = json!({"status": {"nodesConfStatus": {"n1": {"routerId": "192.0.2.1", "as": 65000}}}});
    let seen = version(&confs.patch_status("second", &PatchParams::default(), &Patch::Merge(theirs)).await?.metadata);

    let patch = ObjectPatch {
        object: ObjectRef::BgpConf("second".to_owned()),
        nodes: ironlb_model::ShownNodes::Conf(ironlb_model::ConfNodes {
            count: 20,
            listed: [("n2".into(), None)].into(),
        }),
        version: seen,
        generation: 1,
        conditions: vec![TimedCondition {
            condition: condition("FieldIgnored", ConditionStatus::True, "m"),
            since: None,
        }],
    };
    let writer = Writer::new(clients.ordinary.clone());

    assert_eq!(writer.patch_bgp_object(&patch).await.category(), "Written");
    assert_eq!(writer.patch_bgp_object(&patch).await, Outcome::Conflict);

    let status = serde_json::to_value(confs.get("second").await?.status)?;
    assert_eq!(status["nodesConfStatus"], json!({"n2": {}}));
    assert_eq!(status["nodesCount"], json!(20));
    assert_eq!(status["conditions"][0]["type"], "FieldIgnored");

    let elsewhere = ObjectPatch { object: ObjectRef::Node("n1".into()), ..patch };
    assert_eq!(writer.patch_bgp_object(&elsewhere).await.category(), "Refused");
    Ok(())
}

#[tokio::test]
async fn speaker_object_is_created_updated_and_deleted() -> Result<()> {
    let clients = clients().await?;
    let speakers: Api<api::Speaker> = Api::all(clients.ordinary.clone());
    let writer = Writer::new(clients.ordinary.clone());
    let status = |ready, version: Option<&str>| api::SpeakerStatus {
        ready: Some(ready),
        version: version.map(str::to_owned),
        ..api::SpeakerStatus::default()
    };
    let node = "written-node".into();

    assert_eq!(writer.apply_speaker(&node, &status(false, Some("1"))).await.category(), "Written");

    let foreign = Patch::Merge(json!({"status": {"drain": "forged", "gateways": ["192.0.2.7"]}}));
    speakers.patch_status("written-node", &PatchParams::default(), &foreign).await?;
    let too_long = Patch::Merge(json!({"status": {"gateways": vec!["192.0.2.7"; 33]}}));
    assert!(speakers.patch_status("written-node", &PatchParams::default(), &too_long).await.is_err());

    assert_eq!(writer.apply_speaker(&node, &status(true, None)).await.category(), "Written");
    let shown = speakers.get("written-node").await?.status.context("a status")?;
    assert_eq!(
        shown,
        status(true, None),
        "fields that are no longer reported, and those of other writers, are removed"
    );

    assert_eq!(writer.delete_speaker(&node).await, Outcome::Gone);
    assert!(speakers.get_opt("written-node").await?.is_none());
    assert_eq!(writer.delete_speaker(&node).await, Outcome::Gone);
    Ok(())
}

#[tokio::test]
async fn events_are_written() -> Result<()> {
    let clients = clients().await?;
    let mut tasks = JoinSet::new();
    let reporter = Reporter { controller: "ironlb-controller".to_owned(), instance: "test".to_owned() };
    let events = Events::start(&clients, reporter, &mut tasks);
    let report = |object, message: &str| {
        events.send(ironlb_model::Event {
            object,
            uid: "00000000-0000-0000-0000-000000000001".to_owned(),
            kind: EventType::Warning,
            reason: "NoFreeAddress",
            message: message.to_owned(),
        });
    };
    let service = ObjectRef::Service(ServiceId::new("default", "reported"));
    report(service.clone(), "one");
    report(service.clone(), "two");
    report(ObjectRef::Eip("reported-pool".into()), "three");
    report(ObjectRef::Service(ServiceId::new("no-such-namespace", "reported")), "four");
    report(service, &"x".repeat(5000));
    events.flushed().await;
    assert_eq!(events.counters().written.get(), 4);
    assert_eq!(events.counters().failed.get(), 1);

    let api: Api<Event> = Api::namespaced(clients.ordinary.clone(), "default");
    let params = ListParams::default().fields("reason=NoFreeAddress,reportingController=ironlb-controller");
    let mut reported: Vec<Value> = Vec::new();
    for event in api.list(&params).await?.items {
        let about = event.regarding.context("an object")?;
        reported.push(json!([
            about.kind,
            about.name,
            event.type_,
            event.note.map(|note| note.chars().take(5).collect::<String>())
        ]));
    }
    reported.sort_by_key(Value::to_string);
    assert_eq!(
        reported,
        [
            json!(["Eip", "reported-pool", "Warning", "three"]),
            json!(["Service", "reported", "Warning", "one"]),
            json!(["Service", "reported", "Warning", "two"]),
            json!(["Service", "reported", "Warning", "xxxxx"]),
        ]
    );
    Ok(())
}
