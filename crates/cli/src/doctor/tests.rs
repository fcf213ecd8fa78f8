//! The findings for objects as the API server has them. Each row changes one thing in a healthy cluster.

use std::sync::Arc;
use std::time::Duration;

use ironlb_k8s::once::{Controller, Details, Leader, Missing, Part, PodState, SpeakerSet};
use ironlb_model::{OtherLoadBalancer, Product, Settings, Snapshot};
use ironlb_translate as translate;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;
use crate::cluster::Running;
use crate::status::wait;

fn typed<T: DeserializeOwned>(object: &Value) -> T {
    T::deserialize(object).unwrap_or_else(|error| panic!("{error}: {object}"))
}

fn condition(kind: &str, status: &str, reason: &str) -> Value {
    json!({"type": kind, "status": status, "reason": reason, "message": format!("message of {reason}"),
           "lastTransitionTime": "2026-01-02T03:04:05Z"})
}

fn assigned(status: &str, reason: &str) -> Value {
    condition("ironlb.io/AddressAssigned", status, reason)
}

fn announced(status: &str, reason: &str) -> Value {
    condition("ironlb.io/Announced", status, reason)
}

fn service(address: &str) -> Value {
    json!({
        "metadata": {"namespace": "shop", "annotations": {"lb.kubesphere.io/v1alpha1": "openelb"}},
        "spec": {"type": "LoadBalancer", "ipFamilies": ["IPv4"], "ports": [{"port": 80}]},
        "status": {"loadBalancer": {"ingress": [{"ip": address}]},
                   "conditions": [assigned("True", "Assigned"), announced("True", "Layer2")]},
    })
}

/// The objects of a healthy cluster, by `Kind name`.
fn healthy() -> Value {
    let node = json!({"status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    let speaker = |other: &str| {
        let session = json!({"peer": "leaf", "state": "ESTABLISHED", "gracefulRestart": true, "bfd": {"state": "Up"}});
        json!({"status": {
            "ready": true, "kubeProxyAnswers": true, "bgp": {"sessions": [session]},
            "interfaces": [{"name": "eth0", "up": true, "prefixes": ["192.0.2.1/24"], "hears": [other]}],
            "conditions": [condition("StaleSnapshot", "False", "ListsComplete")],
        }})
    };
    let ready = json!({"poolSize": 16, "conditions": [condition("Ready", "True", "Ready"), condition("Exhausted", "False", "Free")]});
    json!({
        "Namespace ironlb-system": {},
        "Node n1": node, "Node n2": node, "Speaker n1": speaker("n2"), "Speaker n2": speaker("n1"),
        "Eip lan": {"spec": {"address": "192.0.2.100-192.0.2.103", "protocol": "layer2"}, "status": ready},
        "Eip routed": {"spec": {"address": "10.0.0.0/30"}, "status": ready},
        "BgpConf default": {"spec": {"as": 65000}, "status": {"conditions": [condition("Ready", "True", "Ready")]}},
        "BgpPeer leaf": {"spec": {"conf": {"peerAs": 65001, "neighborAddress": "192.0.2.254"}},
                         "status": {"conditions": [condition("Established", "True", "AllEstablished")]}},
        "Service web": service("192.0.2.100"), "Service far": service("10.0.0.1"),
    })
}

/// Merges a patch as RFC 7386 does.
fn merge(value: &mut Value, patch: &Value) {
    match (value.as_object_mut(), patch.as_object()) {
        (Some(fields), Some(changes)) => {
            changes.iter().for_each(|(name, change)| merge(fields.entry(name).or_insert(Value::Null), change));
            fields.retain(|_, field| !field.is_null());
        }
        _ => *value = patch.clone(),
    }
}

/// The healthy cluster with this patch.
fn facts(patch: &Value) -> Facts {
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
    let leader = Leader { holder: "a".to_owned(), lasts: Duration::from_secs(15), renewed_ago: Some(Duration::ZERO) };
    Facts {
        running,
        leader: Some(leader),
        snapshot,
        details,
        missing: Vec::new(),
        now: "2026-01-02T03:04:05Z".parse().unwrap(),
    }
}

/// The severity and the name of each finding.
fn names(facts: &Facts) -> String {
    let found = examine(facts);
    let names: Vec<String> = found.sorted().iter().map(|one| format!("{:?} {}", one.severity, one.name)).collect();
    names.join(", ")
}

fn assert_rows(rows: impl IntoIterator<Item = (Value, &'static str)>) {
    for (patch, want) in rows {
        assert_eq!(names(&facts(&patch)), want, "{patch}");
    }
}

fn with_conditions(object: &str, conditions: &[Value]) -> Value {
    json!({object: {"status": {"conditions": conditions}}})
}

fn with_session(session: &Value) -> Value {
    let mut whole = healthy()["Speaker n1"]["status"]["bgp"]["sessions"][0].clone();
    merge(&mut whole, session);
    json!({"Speaker n1": {"status": {"bgp": {"sessions": [whole]}}}})
}

fn missing(part: Part) -> Missing {
    Missing { part, error: "refused (403): no".to_owned(), is_forbidden: true }
}

#[test]
fn a_healthy_cluster_has_no_finding() {
    let found = examine(&facts(&json!({})));
    assert_eq!((found.text().to_string().as_str(), found.exit_code()), ("All is well.\n", 0));
}

#[test]
fn faults_of_the_installation_are_found() {
    type Change = fn(&mut Facts);
    fn set(facts: &mut Facts) -> &mut SpeakerSet {
        facts.details.daemon_set.as_mut().unwrap()
    }
    fn pod(facts: &mut Facts) -> &mut PodState {
        Arc::make_mut(facts.details.pods.get_mut("speaker-n1").unwrap())
    }
    fn metallb(facts: &mut Facts, serves_classless: bool) {
        let object = "DaemonSet metallb-system/speaker".to_owned();
        facts.snapshot.other_load_balancers.push(OtherLoadBalancer {
            product: Product::MetalLb,
            object,
            serves_classless,
        });
    }
    let rows: [(Change, &str); 16] = [
        (|f| f.running.controller = None, "Fault NoController"),
        (|f| f.running.controller.as_mut().unwrap().wanted = 0, "Fault NoController"),
        (|f| f.running.controller.as_mut().unwrap().ready = 1, "Fault ControllerNotReady"),
        (|f| f.leader = None, "Fault NoLeader"),
        (|f| f.leader.as_mut().unwrap().renewed_ago = Some(Duration::from_secs(16)), "Fault NoLeader"),
        (|f| f.details.daemon_set = None, "Fault NoSpeakers"),
        (|f| set(f).wanted = 0, "Fault NoSpeakers"),
        (|f| set(f).scheduled = 1, "Fault SpeakerPodsMissing"),
        (|f| set(f).updated = 1, "Fault UpgradeNotFinished"),
        (|f| pod(f).trouble = Some("ImagePullBackOff".to_owned()), "Fault PodNotReady"),
        (|f| pod(f).was_out_of_memory = true, "Advice OutOfMemory"),
        (|f| f.snapshot.openelb.push("Deployment".to_owned()), "Fault OpenElbRunning"),
        (|f| f.snapshot.late_openelb.push("Deployment".to_owned()), "Fault OpenElbAfterTakeOver"),
        (|f| metallb(f, true), "Fault OtherLoadBalancer"),
        (|f| metallb(f, false), ""),
        (
            |f| {
                metallb(f, true);
                f.snapshot.services.clear();
            },
            "Advice OtherLoadBalancer",
        ),
    ];
    for (row, (change, want)) in rows.into_iter().enumerate() {
        let mut facts = facts(&json!({}));
        change(&mut facts);
        assert_eq!(names(&facts), want, "row {row}");
    }
    let level = |level: &str| json!({"Namespace ironlb-system": {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": level}}}});
    assert_rows([(level("baseline"), "Fault PodSecurity"), (level("privileged"), "")]);
}

#[test]
fn faults_of_nodes_are_found() {
    let reports = |kind| with_conditions("Speaker n1", &[condition(kind, "True", "Reason")]);
    let status = |status: Value| json!({"Speaker n1": {"status": status}});
    let cordoned =
        |status: Value| json!({"Node n1": {"spec": {"unschedulable": true}}, "Speaker n1": {"status": status}});
    let without_proxy = json!({"status": {"kubeProxyAnswers": false}});
    let deaf = json!([{"name": "eth0", "up": true, "prefixes": ["192.0.2.1/24"], "hears": []}]);
    assert_rows([
        (json!({"Speaker n1": null}), "Fault SpeakerMissing"),
        (json!({"Node n3": healthy()["Node n1"]}), "Advice NodeWithoutSpeaker"),
        // The conditions and sessions of an expired report do not count.
        (
            status(
                json!({"ready": false, "conditions": [condition("KernelAnswers", "True", "R")], "bgp": {"sessions": [{"peer": "leaf"}]}}),
            ),
            "Fault SpeakerMissing",
        ),
        (reports("KernelAnswers"), "Fault KernelAnswers"),
        (reports("BadReturnPath"), "Advice BadReturnPath"),
        (reports("MissingHellos"), "Fault MissingHellos"),
        (reports("RulesMissing"), "Advice RulesMissing"),
        (status(json!({"forwarding": {"receiving": true}, "layer2": {"owned": [{"vip": "192.0.2.100"}]}})), ""),
        (cordoned(json!({})), ""),
        (cordoned(json!({"forwarding": {"receiving": true}})), "Advice ConnectionsDraining"),
        (cordoned(json!({"layer2": {"owned": [{"vip": "192.0.2.100"}]}})), "Advice CordonedOwner"),
        (reports("StaleSnapshot"), "Fault StaleSnapshot"),
        (reports("OfANewerVersion"), "Fault OfANewerVersion"),
        (status(json!({"interfaces": deaf})), "Advice NotHeard"),
        (status(json!({"drain": "Annotation"})), "Advice Drained"),
        (json!({"Speaker n1": without_proxy}), "Fault KubeProxyDown"),
        (json!({"Speaker n1": without_proxy, "Speaker n2": without_proxy}), ""),
    ]);
}

#[test]
fn the_exclude_label_counts_by_the_mode_of_the_speakers() {
    let worker = json!({"metadata": {"labels": {"node.kubernetes.io/exclude-from-external-load-balancers": ""}}});
    let mut master = worker.clone();
    master["metadata"]["labels"]["node-role.kubernetes.io/control-plane"] = "".into();
    for (patch, mode, want) in [
        (json!({"Node n1": worker}), "prefer", "Advice ExcludedByLabel"),
        (json!({"Node n1": master}), "prefer", ""),
        (json!({"Node n1": master}), "strict", "Advice ExcludedByLabel"),
        (json!({"Node n1": master, "Node n2": worker}), "strict", "Fault ExcludedByLabel"),
        (json!({"Node n1": worker, "Node n2": worker}), "ignore", ""),
    ] {
        let mut facts = facts(&patch);
        facts.details.daemon_set.as_mut().unwrap().arguments = vec![format!("--exclude-label={mode}")];
        assert_eq!(names(&facts), want, "{mode}: {patch}");
    }
}

#[test]
fn faults_of_bgp_are_found() {
    let down = with_session(&json!({"state": "IDLE", "bfd": null}));
    let mut switched_off = json!({"BgpPeer leaf": {"spec": {"conf": {"adminDown": true}}}});
    merge(&mut switched_off, &down);
    let listeners = json!([{"address": "0.0.0.0", "message": "address in use"}]);
    assert_rows([
        (down, "Fault SessionDown"),
        (switched_off, "Advice AdminDown"),
        (with_session(&json!({"bfd": {"state": "Down"}})), "Fault BfdDown"),
        (with_session(&json!({"bfd": null})), "Advice NoBfd"),
        (with_session(&json!({"gracefulRestart": false})), "Advice NoGracefulRestart"),
        (with_conditions("BgpConf default", &[condition("Ready", "False", "RouterIdClash")]), "Fault RouterIdClash"),
        (
            with_conditions("BgpConf default", &[condition("InvalidField", "True", "InvalidField")]),
            "Fault InvalidField",
        ),
        (with_conditions("BgpPeer leaf", &[condition("Established", "False", "NoSession")]), "Fault PeerWithoutNodes"),
        (with_conditions("BgpPeer leaf", &[]), "Fault NotWritten"),
        (json!({"BgpPeer leaf": {"spec": {"conf": {"authPassword": "p"}}}}), "Advice ClearTextPassword"),
        (json!({"Speaker n1": {"status": {"bgp": {"listeners": listeners}}}}), "Advice NotListening"),
    ]);
}

#[test]
fn the_newest_error_of_a_session_chooses_its_mend() {
    for (error, want) in [
        (
            "the peer's OPEN has AS number 1, but 2 is configured; sent to the router: OPEN Message Error/Bad Peer AS",
            "peerAs",
        ),
        ("connection refused; before that: received Bad Peer AS", "Start BGP"),
        ("there is no Secret ironlb-bgp in namespace ironlb-system", "passwordSecretRef"),
        ("hold timer expired", "load of the router"),
        ("the speaker has ended", "pod of the speaker"),
        ("timed out", "same password"),
    ] {
        let session = json!({"state": "IDLE", "lastError": error, "lastEnd": "hold timer expired"});
        let page = examine(&facts(&with_session(&session))).json();
        assert!(page["findings"][0]["mend"].as_str().unwrap().contains(want), "{error}: {page}");
    }
}

#[test]
fn faults_of_eips_are_found() {
    let shows = |kind| with_conditions("Eip lan", &[condition(kind, "True", kind)]);
    let address = |address: &str| json!({"Eip lan": {"spec": {"address": address}}});
    let mut single = json!({"Eip lan": {"status": {"poolSize": 1}}});
    merge(&mut single, &shows("Exhausted"));
    assert_rows([
        (shows("Overlapping"), "Fault Overlapping"),
        (shows("Conflict"), "Fault Conflict"),
        (shows("DiscardRouteMissing"), "Fault DiscardRouteMissing"),
        (shows("Exhausted"), "Advice Exhausted"),
        (single, ""),
        (shows("SecondDefault"), "Advice SecondDefault"),
        (shows("ServedAsLayer2"), ""),
        (with_conditions("Eip lan", &[]), "Fault NotWritten"),
        (address("no address"), "Fault InvalidField"),
        (address("198.51.100.0/28"), "Advice EipOnNoLan"),
        (address("192.0.2.250-192.0.3.5"), "Advice EipOnNoLan"),
        (json!({"Eip lan": {"spec": {"interface": "eth9"}}}), "Fault EipWithoutInterface"),
        (json!({"Eip lan": {"spec": {"interface": "eth0"}}}), ""),
        (json!({"Eip routed": {"spec": {"interface": "eth9"}}}), ""),
        (json!({"BgpPeer leaf": null}), "Fault EipWithoutPeer"),
        (json!({"Eip routed": {"spec": {"bgp": {"peers": ["other"]}}}}), "Fault EipWithoutPeer"),
        (json!({"Eip lan": {"spec": {"alsoBgp": true}}}), ""),
        (json!({"Eip lan": {"spec": {"alsoBgp": true, "bgp": {"peers": ["other"]}}}}), "Fault AlsoBgpWithoutPeer"),
        (json!({"Eip lan": null, "Eip routed": null}), "Advice NoEip"),
    ]);
}

#[test]
fn faults_of_services_are_found() {
    let shows = |conditions: &[Value]| with_conditions("Service web", conditions);
    let held = |status, reason| shows(&[assigned("True", "Assigned"), announced(status, reason)]);
    let remark = |reason| shows(&[assigned("True", reason), announced("True", "Layer2")]);
    let opts_in = |value: &str| {
        let annotations =
            json!({"lb.kubesphere.io/v1alpha1": value, "eip.openelb.kubesphere.io/v1alpha1": "no address"});
        json!({"Service web": {"metadata": {"annotations": annotations}, "status": null}})
    };
    assert_rows([
        (shows(&[]), "Fault NotWritten"),
        (shows(&[assigned("True", "Assigned")]), "Fault NotWritten"),
        (shows(&[assigned("False", "EipFull")]), "Fault EipFull"),
        (held("False", "NoEndpoints"), "Fault NoEndpoints"),
        (held("False", "NotAnswered"), "Fault NotAnswered"),
        (held("Unknown", "ReportExpired"), "Fault ReportExpired"),
        (held("Unknown", "NotListed"), "Advice NotListed"),
        (held("True", "OffSubnet"), "Advice OffSubnet"),
        (remark("Shared"), ""),
        (remark("HeldOutsideEip"), "Advice HeldOutsideEip"),
        (remark("VipInExternalIps"), "Fault VipInExternalIps"),
        (opts_in("ironlb"), "Fault OtherAnnotation"),
        (opts_in("another"), ""),
    ]);
    for (name, want) in [("far", "Advice AffinityBehindEcmp"), ("web", "")] {
        let mut facts = facts(&json!({}));
        facts.details.with_affinity.insert(ironlb_model::ServiceId::new("shop", name));
        assert_eq!(names(&facts), want, "{name}");
    }
}

#[test]
fn a_part_that_cannot_be_read_is_neither_well_nor_a_fault() {
    type Clear = fn(&mut Facts);
    let rows: [(Part, Clear); 12] = [
        (Part::Services, |f| f.snapshot.services.clear()),
        (Part::Eips, |f| f.snapshot.eips.clear()),
        (Part::Namespaces, |f| f.snapshot.namespaces.clear()),
        (Part::Nodes, |f| f.snapshot.nodes.clear()),
        (Part::Speakers, |f| (f.snapshot.speakers, f.details.statuses) = Default::default()),
        (Part::OtherLoadBalancers, |_| ()),
        (Part::Controller, |f| (f.running.controller, f.leader) = (None, None)),
        (Part::Leader, |f| f.leader = None),
        (Part::BgpConfs, |f| f.snapshot.bgp_confs.clear()),
        (Part::BgpPeers, |f| f.snapshot.bgp_peers.clear()),
        (Part::SpeakerSet, |f| f.details.daemon_set = None),
        (Part::Pods, |f| f.details.pods.clear()),
    ];
    for (part, clear) in rows {
        let mut facts = facts(&json!({}));
        clear(&mut facts);
        facts.missing.push(missing(part));
        let found = examine(&facts);
        assert_eq!((names(&facts).as_str(), found.exit_code()), ("Unknown Forbidden", 3), "{part:?}");
        assert!(!found.text().to_string().contains("All is well") && found.json()["well"] == false, "{part:?}");
    }
}

#[test]
fn a_large_cluster_has_a_short_text_and_all_objects_in_json() {
    let mut patch = json!({});
    for number in 0..10_000 {
        let mut waits = service("");
        waits["status"] = json!({"conditions": [assigned("False", "WishTaken")]});
        waits["status"]["conditions"][0]["message"] = format!("address {} is taken", number / 5).into();
        patch[format!("Service s{number:04}")] = waits;
    }
    for number in 0..200 {
        let down = json!({"peer": format!("tor{number:03}"), "state": "ACTIVE", "lastError": "connection refused"});
        let plain = json!({"peer": "leaf", "state": "ESTABLISHED"});
        patch[format!("Speaker w{number:03}")] = json!({"status": {"ready": true, "bgp": {"sessions": [down, plain]}}});
    }
    let found = examine(&facts(&patch));
    insta::assert_snapshot!(found.text().to_string());
    let page = found.json();
    let listed =
        page["findings"][1]["cases"].as_array().unwrap().iter().flat_map(|case| case["objects"].as_array().unwrap());
    assert_eq!((listed.count(), found.exit_code()), (10_000, 1));
}

#[tokio::test(start_paused = true)]
async fn a_wait_ends_well_only_if_the_last_looks_were_well() {
    // Each letter is one look: `w` is well, `a` has advice, `f` has a fault, and `u` lacks a part.
    for (timeout, looks, code) in
        [(0, "w", 0), (0, "f", 1), (60, "fuaa", 0), (60, "wfww", 0), (4, "wff", 1), (4, "uuu", 3)]
    {
        let mut rest = looks.chars();
        let read = async || match rest.next().expect("one look too many") {
            'w' => facts(&json!({})),
            'a' => facts(&with_session(&json!({"bfd": null}))),
            'f' => facts(&json!({"Speaker n1": null})),
            _ => Facts { missing: vec![missing(Part::Services)], ..facts(&json!({})) },
        };
        let (_, found) = wait(Duration::from_secs(timeout), read).await;
        assert_eq!((found.exit_code(), rest.next()), (code, None), "{looks}");
    }
}

#[test]
fn cause_is_named_if_the_objects_have_it() {
    let text = |facts: &Facts| examine(facts).text().to_string();
    let mut refused = facts(&json!({"Service web": {"status": null}}));
    refused.details.refusals.insert(ironlb_model::ServiceId::new("shop", "web"), "policy freeze denied it".to_owned());
    assert_eq!(names(&refused), "Fault WriteRefused");
    assert!(text(&refused).contains("policy freeze"));

    let expired = json!({"status": {"ready": false, "expiredTime": "2026-01-02T03:04:05Z"}});
    assert!(text(&facts(&json!({"Speaker n1": expired}))).contains("other speakers hear it"));
    assert!(text(&facts(&json!({"Speaker n1": expired, "Speaker n2": expired}))).contains("it has ended, is stuck"));

    let ended = |at: &str| {
        let session = json!({"peer": "leaf", "state": "ESTABLISHED", "gracefulRestart": true, "bfd": {"state": "Up"},
                             "lastEnd": "hold timer expired", "lastEndTime": at});
        facts(&json!({"Speaker n1": {"status": {"bgp": {"sessions": [session]}}}}))
    };
    assert!(text(&ended("2026-01-02T03:00:00Z")).contains("hold timer expired"));
    assert_eq!(names(&ended("2026-01-02T02:00:00Z")), "");
}
