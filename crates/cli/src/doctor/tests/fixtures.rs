//! The objects of a healthy cluster, and the findings after a patch.

use std::sync::Arc;
use std::time::Duration;

use ironlb_k8s::read_once::Details;
use ironlb_model::{Controller, Leader, Missing, Part, PodState, Settings, Snapshot, SpeakerSet};
use ironlb_translate as translate;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::cluster::Running;
use crate::doctor::*;

pub(super) fn typed<T: DeserializeOwned>(object: &Value) -> T {
    T::deserialize(object).unwrap_or_else(|error| panic!("{error}: {object}"))
}

pub(super) fn condition(kind: &str, status: &str, reason: &str) -> Value {
    json!({"type": kind, "status": status, "reason": reason, "message": format!("message of {reason}"),
           "lastTransitionTime": "2026-01-02T03:04:05Z"})
}

pub(super) fn assigned(status: &str, reason: &str) -> Value {
    condition("ironlb.io/AddressAssigned", status, reason)
}

pub(super) fn announced(status: &str, reason: &str) -> Value {
    condition("ironlb.io/Announced", status, reason)
}

pub(super) fn service(address: &str) -> Value {
    json!({
        "metadata": {"namespace": "shop", "annotations": {"lb.kubesphere.io/v1alpha1": "openelb"}},
        "spec": {"type": "LoadBalancer", "ipFamilies": ["IPv4"], "ports": [{"port": 80}]},
        "status": {"loadBalancer": {"ingress": [{"ip": address}]},
                   "conditions": [assigned("True", "Assigned"), announced("True", "Layer2")]},
    })
}

/// The objects of a healthy cluster, by `Kind name`.
pub(super) fn healthy() -> Value {
    let node = json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    let speaker = |other: &str| {
        let session = json!({"peer": "leaf", "state": "ESTABLISHED", "gracefulRestart": true, "bfd": {"state": "Up"},
                             "families": [{"family": "IPv4"}]});
        json!({"status": {
            "ready": true, "kubeProxyAnswers": true, "bgp": {"sessions": [session], "advertised": ["10.0.0.1"]},
            "layer2": {"owned": if other == "n1" { json!([{"vip": "192.0.2.100", "interface": "eth0"}]) } else { json!([]) }},
            "interfaces": [{"name": "eth0", "up": true, "prefixes": ["192.0.2.1/24"], "hellos": {"unexpected": [other]}}],
            "conditions": [condition("ApiServerUnreachable", "False", "Ready")],
        }})
    };
    let ready = json!({"poolSize": 16, "conditions": [condition("Ready", "True", "Ready"), condition("EipExhausted", "False", "Free")]});
    json!({
        "Namespace ironlb-system": {},
        "Node n1": node, "Node n2": node, "Speaker n1": speaker("n2"), "Speaker n2": speaker("n1"),
        "Eip lan": {"spec": {"address": "192.0.2.100-192.0.2.103", "protocol": "layer2"}, "status": ready},
        "Eip routed": {"spec": {"address": "10.0.0.0/30"}, "status": ready},
        "BgpConf default": {"spec": {"as": 65000}, "status": {"conditions": [condition("Ready", "True", "Ready")]}},
        "BgpPeer leaf": {"spec": {"conf": {"peerAs": 65001, "neighborAddress": "192.0.2.254"}},
                         "status": {"conditions": [condition("Established", "True", "Established")]}},
        "Service web": service("192.0.2.100"), "Service far": service("10.0.0.1"),
    })
}

/// Merges a patch as RFC 7386 does.
pub(super) fn merge(value: &mut Value, patch: &Value) {
    match (value.as_object_mut(), patch.as_object()) {
        (Some(fields), Some(changes)) => {
            changes.iter().for_each(|(name, change)| merge(fields.entry(name).or_insert(Value::Null), change));
            fields.retain(|_, field| !field.is_null());
        }
        _ => *value = patch.clone(),
    }
}

/// The healthy cluster with this patch.
pub(super) fn facts(patch: &Value) -> ClusterFacts {
    let (mut objects, mut snapshot, mut details) = (healthy(), Snapshot::default(), Details::default());
    merge(&mut objects, patch);
    for (key, object) in objects.as_object_mut().unwrap() {
        let (kind, name) = key.split_once(' ').unwrap();
        object["metadata"]["name"] = name.into();
        macro_rules! insert {
            ($map:ident, $translate:path, $key:ident) => {{
                let (value, issues) = $translate(&typed(object));
                snapshot.$map.insert(value.$key.clone(), Arc::new(value));
                snapshot.issues.extend(issues);
            }};
        }
        match kind {
            "Namespace" => {
                drop(snapshot.namespaces.insert(name.into(), Arc::new(translate::namespace(&typed(object)))))
            }
            "Node" => insert!(nodes, translate::node, name),
            "Eip" => insert!(eips, translate::eip, name),
            "BgpConf" => insert!(bgp_confs, translate::bgp_conf, name),
            "BgpPeer" => insert!(bgp_peers, translate::bgp_peer, name),
            "Service" => insert!(services, translate::service, id),
            "Speaker" => {
                insert!(speakers, translate::speaker, node);
                details.statuses.insert(name.into(), Arc::new(typed(&object["status"])));
            }
            other => panic!("{other} is not used here"),
        }
    }
    for node in ["n1", "n2"] {
        let pod = PodState { is_speaker: true, node: Some(node.into()), ..PodState::default() };
        details.pods.insert(format!("speaker-{node}"), Arc::new(pod));
    }
    details.daemon_set = Some(SpeakerSet { arguments: Vec::new(), wanted: 2, scheduled: 2, updated: 2 });
    let deployment = "ironlb-system/ironlb-controller".to_owned();
    let controller = Some(Controller { deployment, arguments: Vec::new(), wanted: 2, ready: 2 });
    let running = Running { settings: Settings::default(), source: String::new(), controller, missing: None };
    let leader = Leader {
        holder: "a".to_owned(),
        lasts: Duration::from_secs(15),
        renewed_ago: Some(Duration::ZERO),
        clock_offset: 0,
    };
    let mut facts = ClusterFacts::new(running, snapshot, details, Vec::new(), "2026-01-02T03:04:05Z".parse().unwrap());
    facts.installation.leader = Some(leader);
    facts
}

/// The severity and the name of each finding.
pub(super) fn names(facts: &ClusterFacts) -> String {
    let names: Vec<String> =
        examine(facts).all.keys().map(|kind| format!("{:?} {}", kind.severity, kind.name)).collect();
    names.join(", ")
}

pub(super) fn assert_rows(rows: impl IntoIterator<Item = (Value, &'static str)>) {
    for (patch, want) in rows {
        assert_eq!(names(&facts(&patch)), want, "{patch}");
    }
}

pub(super) fn with_conditions(object: &str, conditions: &[Value]) -> Value {
    json!({object: {"status": {"conditions": conditions}}})
}

pub(super) fn with_session(session: &Value) -> Value {
    let mut whole = healthy()["Speaker n1"]["status"]["bgp"]["sessions"][0].clone();
    merge(&mut whole, session);
    json!({"Speaker n1": {"status": {"bgp": {"sessions": [whole]}}}})
}

pub(super) fn missing(part: Part) -> Missing {
    Missing { part, error: "refused (403): no".to_owned(), is_forbidden: true, is_not_found: false }
}
