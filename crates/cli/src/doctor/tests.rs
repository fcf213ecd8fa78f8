//! The findings for objects as the API server has them. Each row changes one thing in a healthy cluster.

mod agreement;
mod bgp;
mod failover;
mod interfaces_and_ports;
mod maintenance;
mod migration;

use std::sync::Arc;
use std::time::Duration;

use ironlb_k8s::read_once::Details;
use ironlb_model::{
    Controller, Leader, Missing, OtherLoadBalancer, Part, PodState, Product, ServiceDetails, Settings, Snapshot,
    SpeakerSet,
};
use ironlb_translate as translate;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::*;
use crate::cluster::Running;
use crate::status::ServiceLists;
use crate::status::wait::wait;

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
fn facts(patch: &Value) -> ClusterFacts {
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
fn names(facts: &ClusterFacts) -> String {
    let names: Vec<String> =
        examine(facts).all.keys().map(|kind| format!("{:?} {}", kind.severity, kind.name)).collect();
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
    Missing { part, error: "refused (403): no".to_owned(), is_forbidden: true, is_not_found: false }
}

#[test]
fn a_healthy_cluster_has_no_finding() {
    let found = examine(&facts(&json!({})));
    let text = found.text().to_string();
    assert!(
        text.starts_with("Connections from clients were not tested")
            && text.ends_with("\nNo errors found.\n")
            && found.exit_code() == 0,
        "{text}"
    );
}

#[test]
fn problems_of_the_installation_are_found() {
    type Change = fn(&mut ClusterFacts);
    fn set(facts: &mut ClusterFacts) -> &mut SpeakerSet {
        facts.installation.daemon_set.as_mut().unwrap()
    }
    fn pod(facts: &mut ClusterFacts) -> &mut PodState {
        Arc::make_mut(facts.installation.pods.get_mut("speaker-n1").unwrap())
    }
    fn metallb(facts: &mut ClusterFacts, serves_classless: bool) {
        let object = "DaemonSet metallb-system/speaker".to_owned();
        facts.snapshot.other_load_balancers.push(OtherLoadBalancer {
            product: Product::MetalLb,
            object,
            serves_classless,
        });
    }

    let rows: [(&str, Change, &str); 18] = [
        ("a clock is behind", |f| f.installation.leader.as_mut().unwrap().clock_offset = -120, "Warning ClockSkew"),
        ("no Deployment", |f| f.installation.controller = None, "Error ControllerNotReady"),
        (
            "scaled to zero",
            |f| f.installation.controller.iter_mut().for_each(|one| (one.wanted, one.ready) = (0, 0)),
            "Error ControllerNotReady",
        ),
        (
            "one replica is not ready",
            |f| f.installation.controller.as_mut().unwrap().ready = 1,
            "Error ControllerNotReady",
        ),
        ("no leader", |f| f.installation.leader = None, "Error ControllerNotReady"),
        (
            "expired Lease",
            |f| f.installation.leader.as_mut().unwrap().renewed_ago = Some(Duration::from_secs(16)),
            "Error ControllerNotReady",
        ),
        ("no DaemonSet", |f| f.installation.daemon_set = None, "Error PodNotReady"),
        ("no node selected", |f| set(f).wanted = 0, "Error PodNotReady"),
        ("a node has no pod", |f| set(f).scheduled = 1, "Error PodNotReady"),
        ("unfinished upgrade", |f| set(f).updated = 1, "Error PodNotReady"),
        ("image not pulled", |f| pod(f).trouble = Some("ImagePullBackOff".to_owned()), "Error PodNotReady"),
        ("out of memory", |f| pod(f).was_out_of_memory = true, "Warning OOMKilled"),
        (
            "OpenELB runs",
            |f| f.snapshot.openelb.push("Deployment".to_owned()),
            "Warning OpenElbRunning, Warning BgpSessionDown",
        ),
        ("OpenELB is back", |f| f.snapshot.late_openelb.push("Deployment".to_owned()), "Error OpenElbRunning"),
        ("MetalLB serves our Services", |f| metallb(f, true), "Error OtherLoadBalancer"),
        (
            "a pilot beside MetalLB",
            |f| {
                metallb(f, true);
                f.snapshot.services.clear();
                f.snapshot.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
            },
            "",
        ),
        ("MetalLB has a class", |f| metallb(f, false), ""),
        (
            "MetalLB without Services",
            |f| {
                metallb(f, true);
                f.snapshot.services.clear();
            },
            "Warning OtherLoadBalancerFound",
        ),
    ];

    for (name, change, want) in rows {
        let mut facts = facts(&json!({}));
        change(&mut facts);
        assert_eq!(names(&facts), want, "{name}");
    }

    let level = |level: &str| json!({"Namespace ironlb-system": {"metadata": {"labels": {"pod-security.kubernetes.io/enforce": level}}}});
    assert_rows([(level("baseline"), "Error PodSecurityViolation"), (level("privileged"), "")]);
}

#[test]
fn problems_of_nodes_are_found() {
    let reports = |kind| with_conditions("Speaker n1", &[condition(kind, "True", "Reason")]);
    let status = |status: Value| json!({"Speaker n1": {"status": status}});
    let cordoned = |mut status: Value| {
        status["bgp"] = json!({"advertised": []});
        json!({"Node n1": {"spec": {"unschedulable": true}}, "Speaker n1": {"status": status}})
    };
    let without_proxy = json!({"status": {"kubeProxyAnswers": false}});
    let same_address = json!({"status": {"addresses": [{"type": "InternalIP", "address": "10.0.2.15"}]}});
    let deaf = json!([{"name": "eth0", "up": true, "prefixes": ["192.0.2.1/24"], "hellos": {"missing": ["n2"]}}]);

    assert_rows([
        (json!({"Speaker n1": null}), "Error SpeakerNotReady"),
        (json!({"Node n3": healthy()["Node n1"]}), "Info NodeExcluded"),
        // The conditions and sessions of an expired report do not count.
        (
            status(
                json!({"ready": false, "conditions": [condition("StrictArpDisabled", "True", "R")], "bgp": {"sessions": [{"peer": "leaf"}]}}),
            ),
            "Error SpeakerNotReady",
        ),
        (reports("StrictArpDisabled"), "Error StrictArpDisabled"),
        (reports("AsymmetricRouting"), "Warning AsymmetricRouting"),
        (reports("MissingHellos"), "Error MissingHellos"),
        (reports("NftablesRulesMissing"), "Warning NftablesRulesMissing"),
        (reports("NftablesRulesStuck"), "Warning NftablesRulesStuck"),
        (reports("IpForwardingDisabled"), "Warning IpForwardingDisabled"),
        (status(json!({"ipvs": true})), "Info PodFailoverUnavailable"),
        (reports("PingsUnanswered"), "Info PingsUnanswered"),
        (status(json!({"forwarding": {"receiving": true}, "layer2": {"owned": [{"vip": "192.0.2.100"}]}})), ""),
        (cordoned(json!({})), ""),
        (cordoned(json!({"forwarding": {"receiving": true}})), "Warning RebootNotSafe"),
        (cordoned(json!({"layer2": {"owned": [{"vip": "192.0.2.100"}]}})), "Warning RebootNotSafe"),
        (reports("ApiServerUnreachable"), "Error ApiServerUnreachable"),
        (reports("OfANewerVersion"), "Error OfANewerVersion"),
        (status(json!({"interfaces": deaf})), "Warning SpeakerNotHeard"),
        (json!({"Node n1": same_address, "Node n2": same_address}), "Error DuplicateNodeAddress"),
        (status(json!({"drain": "Annotation"})), "Warning NodeDrained"),
        (json!({"Speaker n1": without_proxy}), "Error KubeProxyDown"),
        (json!({"Speaker n1": without_proxy, "Speaker n2": without_proxy}), ""),
    ]);
}

#[test]
fn missing_default_route_is_a_warning_if_the_node_needs_it_and_others_have_one() {
    let with = |gateway: &str, more: Value| {
        let mut patch = json!({"Speaker n2": {"status": {"gateways": [gateway]}}});
        merge(&mut patch, &more);
        patch
    };
    let advertises = |vips: &[&str]| json!({"Speaker n1": {"status": {"bgp": {"advertised": vips}}}});
    let third = json!({"Node n3": healthy()["Node n1"], "Speaker n3": {"status": {"ready": true}}});
    assert_rows([
        (with("192.0.2.254", json!({})), "Warning DefaultRouteMissing"),
        (with("192.0.2.254", third.clone()), "Warning DefaultRouteMissing"),
        (with("fe80::1", advertises(&["10.0.0.1", "fd00::1"])), "Warning DefaultRouteMissing"),
        (with("203.0.113.1", third), ""),
        (with("fe80::1", json!({})), ""),
        (with("192.0.2.254", advertises(&[])), ""),
        (with("192.0.2.254", json!({"Eip routed": {"spec": {"gateways": ["192.0.2.254"]}}})), ""),
    ]);
}

#[test]
fn route_of_a_node_in_maintenance_names_the_annotation_and_the_router() {
    let cordoned = json!({"spec": {"unschedulable": true}});
    let annotated = json!({"metadata": {"annotations": {"ironlb.io/drain": "true"}}});
    for (node, needs_annotation) in [(cordoned, true), (annotated, false)] {
        let facts = facts(&json!({"Node n1": node}));
        assert_eq!(names(&facts), "Warning RebootNotSafe");
        let text = examine(&facts).text().to_string();
        assert!(text.contains("Node n1: it still advertises 10.0.0.1") && text.contains("on the router"), "{text}");
        assert_eq!(text.contains("ironlb.io/drain=true"), needs_annotation, "{text}");
    }
}

#[test]
fn node_that_is_off_is_an_error_only_if_the_others_cannot_fail_over() {
    let off =
        |message: &str| json!({"status": {"conditions": [{"type": "Ready", "status": "False", "message": message}]}});
    let (dead, shutting_down) = (off(""), off("node is shutting down"));
    let only_two = json!({"spec": {"nodeSelector": {"matchLabels": {"edge": "yes"}}}});
    let edge = json!({"metadata": {"labels": {"edge": "yes"}}});
    let mut dead_edge = dead.clone();
    merge(&mut dead_edge, &edge);
    let exited = json!({"status": {"ready": false}});
    for (patch, want) in [
        (json!({"Node n3": dead}), "Warning NodeNotReady"),
        (json!({"Node n3": shutting_down}), "Warning NodeDrained"),
        (json!({"Node n3": dead_edge, "Node n2": edge, "Eip lan": only_two}), "Error NodeNotReady"),
    ] {
        let mut all = json!({"Speaker n3": exited});
        merge(&mut all, &patch);
        let mut facts = facts(&all);
        let trouble = Some("ContainerCreating".to_owned());
        let pod = PodState { is_speaker: true, node: Some("n3".into()), trouble, ..PodState::default() };
        facts.installation.pods.insert("speaker-n3".to_owned(), Arc::new(pod));
        assert_eq!(names(&facts), want, "{patch}");

        let standby = PodState { node: Some("n3".into()), trouble: Some("NodeLost".to_owned()), ..PodState::default() };
        facts.installation.pods.insert("controller-n3".to_owned(), Arc::new(standby));
        let controller = facts.installation.controller.as_mut().unwrap();
        (controller.wanted, controller.ready) = (2, 1);
        assert_eq!(names(&facts), want, "with the standby controller: {patch}");
    }

    let without_conf = json!({"Node n1": dead, "BgpConf default": null, "Eip routed": null, "Service far": null});
    assert!(names(&facts(&without_conf)).contains("Error BgpNotConfigured"));
}

#[test]
fn status_shows_the_sessions_and_ends_with_the_result() {
    let text = |patch: &Value| {
        let facts = facts(patch);
        let mut screen = crate::status::screen(&facts, ServiceLists::Shown);
        examine(&facts).show_summary(&mut screen);
        screen.to_string()
    };
    let well = text(&json!({}));
    assert!(well.contains("2/2") && well.ends_with("\nNo errors found.\n"), "{well}");
    let down = text(&with_session(&json!({"state": "IDLE", "bfd": null})));
    assert!(down.contains("1/2") && down.ends_with("Found 1 error (BgpSessionDown). Run ironlb doctor.\n"), "{down}");
    let without_as = text(&json!({"BgpConf default": {"spec": {"as": null}}}));
    assert!(without_as.contains("BgpConf default is not ready"), "{without_as}");
}

#[test]
fn the_exclude_label_counts_by_the_mode_of_the_speakers() {
    let worker = json!({"metadata": {"labels": {"node.kubernetes.io/exclude-from-external-load-balancers": ""}}});
    let mut master = worker.clone();
    master["metadata"]["labels"]["node-role.kubernetes.io/control-plane"] = "".into();
    for (patch, mode, want) in [
        (json!({"Node n1": worker}), "lastResort", "Warning NodeExcluded"),
        (json!({"Node n1": master}), "lastResort", ""),
        (json!({"Node n1": master}), "strict", "Warning NodeExcluded"),
        (json!({"Node n1": master, "Node n2": worker}), "strict", "Error NodeNotSelected"),
        (json!({"Node n1": worker, "Node n2": worker}), "ignore", ""),
    ] {
        let mut facts = facts(&patch);
        facts.installation.daemon_set.as_mut().unwrap().arguments = vec![format!("--exclude-label={mode}")];
        assert_eq!(names(&facts), want, "{mode}: {patch}");
    }
}

#[test]
fn unreachable_api_server_is_one_finding_with_its_address() {
    let mut facts = facts(&json!({}));
    facts.installation.server = "https://10.96.0.1".to_owned();
    let timeout = |part| Missing { part, error: "timed out".to_owned(), is_forbidden: false, is_not_found: false };
    facts.installation.missing = [Part::Services, Part::Eips, Part::Nodes].map(timeout).into();
    let text = examine(&facts).text().to_string();
    assert!(
        text.contains("\n  API server https://10.96.0.1: timed out\n  Fix: ") && text.contains("NetworkPolicies"),
        "{text}"
    );
}

#[test]
fn problems_of_eips_are_found() {
    let on_node = |with_ipvs: &str| {
        json!({"Node n1": {"status": {"addresses": [{"type": "ExternalIP", "address": "198.51.100.1"}]}}, with_ipvs: {"status": {"ipvs": true}},
               "Eip own": {"spec": {"address": "198.51.100.1", "allowNodeAddresses": true}, "status": healthy()["Eip lan"]["status"]}})
    };
    let address = |address: &str| json!({"Eip lan": {"spec": {"address": address}}});
    let conflict = json!([{"vip": "192.0.2.101", "mac": "02:00:00:00:00:ee", "lastSeen": "2026-01-02T03:04:05Z"}]);
    let mut in_conflict = with_conditions("Eip lan", &[condition("AddressConflict", "True", "AddressConflict")]);
    merge(&mut in_conflict, &json!({"Speaker n1": {"status": {"conflicts": conflict}}}));

    let mut full = address("192.0.2.100-192.0.2.109");
    for last in 101..110 {
        full[format!("Service s{last}")] =
            json!({"status": {"loadBalancer": {"ingress": [{"ip": format!("192.0.2.{last}")}]}}});
    }

    assert_rows([
        (json!({"Eip second": healthy()["Eip lan"]}), "Error EipOverlap"),
        (in_conflict, "Error AddressConflict"),
        (full, "Warning EipExhausted"),
        (address("192.0.2.100"), ""),
        (
            json!({"Eip nodes": {"spec": {"address": "192.0.2.1", "protocol": "layer2"},
                              "status": healthy()["Eip lan"]["status"]}}),
            "Error EipUnavailable",
        ),
        (json!({"Eip lan": {"spec": {"protocol": "vip"}}}), ""),
        (json!({"Eip routed": {"spec": {"address": "10.0.0.0/30,192.0.2.64/28"}}}), "Warning BgpEipInNodeSubnet"),
        (with_conditions("Eip lan", &[]), "Error StatusNotWritten"),
        (address("192.0.2.100, no address"), "Error InvalidField"),
        (address("192.0.2.100,198.51.100.0/28"), "Warning AddressOutsideSubnet"),
        (address("192.0.2.100-192.0.3.5"), "Warning AddressOutsideSubnet"),
        (
            json!({"Eip lan": {"spec": {"address": "192.0.2.100,198.51.100.0/28", "interface": "eth0",
                                        "gateways": ["198.51.100.254"]}}}),
            "",
        ),
        (json!({"Eip lan": {"spec": {"interface": "eth9"}}}), "Error InterfaceNotFound"),
        (json!({"Eip lan": {"spec": {"interface": "eth0"}}}), ""),
        (json!({"Eip routed": {"spec": {"interface": "eth9"}}}), ""),
        (json!({"BgpPeer leaf": null}), "Error NoBgpPeer"),
        (json!({"BgpPeer leaf": null, "Eip routed": {"spec": {"bgp": {"enabled": false}}}}), ""),
        (json!({"Eip routed": {"spec": {"bgp": {"peers": ["other"]}}}}), "Error NoBgpPeer"),
        (json!({"Eip lan": {"spec": {"bgp": {"enabled": true}}}, "Service web": null}), ""),
        (
            json!({"Eip lan": {"spec": {"bgp": {"enabled": true, "peers": ["other"]}}}, "Service web": null}),
            "Error NoBgpPeer",
        ),
        (on_node("Speaker n1"), "Info PodFailoverUnavailable"),
        (on_node("Speaker n2"), "Error NodeAddressWithIpvs, Info PodFailoverUnavailable"),
        (json!({"Eip lan": null, "Eip routed": null, "Service web": null, "Service far": null}), "Warning NoEip"),
    ]);
}

#[test]
fn problems_of_services_are_found() {
    let unowned = |status: Value| json!({"Speaker n2": {"status": {"layer2": null}}, "Speaker n1": {"status": status}});
    let withheld = |reason: &str| json!({"withheld": [{"vip": "192.0.2.100", "reason": reason, "message": "m"}]});
    let allows = |ranges: Vec<&str>| json!({"Service web": {"spec": {"loadBalancerSourceRanges": ranges}}});
    let opts_in = |value: &str| {
        let annotations =
            json!({"lb.kubesphere.io/v1alpha1": value, "eip.openelb.kubesphere.io/v1alpha1": "no address"});
        json!({"Service web": {"metadata": {"annotations": annotations}, "status": null}})
    };

    assert_rows([
        (json!({"Service web": {"status": null}}), "Error StatusNotWritten"),
        (
            json!({"Service web": {"status": null, "spec": {"loadBalancerIP": "192.0.2.9"}}}),
            "Error RequestedAddressNotInEip",
        ),
        (unowned(withheld("NoEndpoints")), "Error NoEndpoints"),
        (unowned(withheld("OfALaterVersion")), "Error OfALaterVersion"),
        (unowned(withheld("NodeDrained")), "Error NotAnnounced"),
        (json!({"Speaker n1": {"status": withheld("NoArpReply")}}), "Error NoArpReply"),
        (unowned(json!({"layer2": {"moreOwned": "eth0 192.0.2.100=1"}, "bgp": {"moreAdvertised": "::1-ffff::"}})), ""),
        (unowned(json!({"layer2": {"ownedCount": 5000}})), "Warning StatusTruncated"),
        // The conditions on the Service do not count, because they may be old.
        (with_conditions("Service web", &[assigned("False", "NoFreeAddress"), announced("False", "NoEndpoints")]), ""),
        (json!({"Service other": {"spec": {"externalIPs": ["192.0.2.100"]}}}), "Error ExternalIpConflict"),
        (allows(vec!["fd00::/64"]), "Warning SourceRangesIncomplete"),
        (
            json!({"Service web": {"status": null, "metadata": {"annotations": null}, "spec": {"loadBalancerSourceRanges": ["fd00::/64"]}}}),
            "Error SourceRangesIncomplete",
        ),
        (allows([vec!["fd00::/64"; 200], vec!["10.0.0.0/8"]].concat()), ""),
        (opts_in("ironlb"), "Error InvalidField"),
        (opts_in("IronLB"), "Error NotServed"),
        (opts_in("another"), "Warning ServiceIgnored"),
        (json!({"Service far": {"spec": {"sessionAffinity": "ClientIP"}}}), "Warning AffinityBehindEcmp"),
        (json!({"Service web": {"spec": {"sessionAffinity": "ClientIP"}}}), ""),
    ]);
}

#[test]
fn hidden_address_is_a_problem_only_inside_an_aggregate() {
    let hides = |bgp: Value| {
        let spec = json!({"announcedServiceSelectors": [{"matchLabels": {"announce": "yes"}}], "bgp": bgp});
        let speaker = json!({"status": {"bgp": {"advertised": []}}});
        json!({"Eip routed": {"spec": spec}, "Speaker n1": speaker, "Speaker n2": speaker})
    };

    assert_rows([(hides(json!({})), ""), (hides(json!({"aggregationLength": 30})), "Warning FieldIgnored")]);
    let status = crate::status::screen(&facts(&hides(json!({}))), ServiceLists::Shown).to_string();
    assert!(status.contains("hides 1 of those, and 0 of the others are not announced"), "{status}");
}

#[test]
fn a_part_that_cannot_be_read_is_neither_well_nor_a_problem() {
    type Clear = fn(&mut ClusterFacts);
    let rows: [(Part, Clear); 12] = [
        (Part::Services, |f| f.snapshot.services.clear()),
        (Part::Eips, |f| f.snapshot.eips.clear()),
        (Part::Namespaces, |f| f.snapshot.namespaces.clear()),
        (Part::Nodes, |f| f.snapshot.nodes.clear()),
        (Part::Speakers, |f| (f.snapshot.speakers, f.installation.speakers) = Default::default()),
        (Part::OtherLoadBalancers, |_| ()),
        (Part::Controller, |f| (f.installation.controller, f.installation.leader) = (None, None)),
        (Part::Leader, |f| f.installation.leader = None),
        (Part::BgpConfs, |f| f.snapshot.bgp_confs.clear()),
        (Part::BgpPeers, |f| f.snapshot.bgp_peers.clear()),
        (Part::SpeakerSet, |f| f.installation.daemon_set = None),
        (Part::Pods, |f| f.installation.pods.clear()),
    ];

    for (part, clear) in rows {
        let mut facts = facts(&json!({}));
        clear(&mut facts);
        facts.installation.missing.push(missing(part));

        let found = examine(&facts);

        assert_eq!(names(&facts).as_str(), "Unknown Forbidden", "{part:?}");
        assert_eq!(found.exit_code(), 3, "{part:?}");
        assert!(!found.text().to_string().contains("No errors found.") && found.json()["healthy"] == false, "{part:?}");
    }
}

#[test]
fn a_large_cluster_has_a_short_text_and_all_objects_in_json() {
    let mut patch = json!({});
    for number in 0..10_000 {
        let mut waits = service("");
        waits["status"] = Value::Null;
        waits["spec"]["loadBalancerIP"] = format!("198.18.{}.{}", number / 5 / 256, number / 5 % 256).into();
        patch[format!("Service s{number:04}")] = waits;
    }
    for number in 0..200 {
        let down = json!({"peer": format!("tor{number:03}"), "state": "ACTIVE", "lastError": "connection refused", "lastErrorCode": "ConnectionRefused"});
        let plain = json!({"peer": "leaf", "state": "ESTABLISHED"});
        patch[format!("Speaker w{number:03}")] = json!({"status": {"ready": true, "bgp": {"sessions": [down, plain]}}});
    }

    let found = examine(&facts(&patch));

    insta::assert_snapshot!(found.text().to_string());
    let page = found.json();
    let listed =
        page["findings"][1]["cases"].as_array().unwrap().iter().flat_map(|case| case["objects"].as_array().unwrap());
    assert_eq!(listed.count(), 10_000);
    assert_eq!(found.exit_code(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_wait_ends_well_only_if_the_last_looks_were_well() {
    struct Row {
        timeout: u64,
        looks: &'static str,
        code: u8,
    }

    // Each letter is one look: `w` is well, `a` has advice, `f` has a problem, `t` has a tenant's
    // problem, `u` lacks a part, and `x` has no API server.
    for Row { timeout, looks, code } in [
        Row { timeout: 0, looks: "w", code: 0 },
        Row { timeout: 0, looks: "f", code: 1 },
        Row { timeout: 60, looks: "fuaa", code: 0 },
        Row { timeout: 60, looks: "wfww", code: 0 },
        Row { timeout: 4, looks: "wff", code: 1 },
        Row { timeout: 4, looks: "uuu", code: 3 },
        Row { timeout: 60, looks: "wxww", code: 0 },
        Row { timeout: 4, looks: "xxx", code: 3 },
        Row { timeout: 60, looks: "tt", code: 0 },
    ] {
        let mut rest = looks.chars();
        let read = async || {
            Ok(match rest.next().expect("one look too many") {
                'w' => facts(&json!({})),
                'a' => facts(&with_session(&json!({"bfd": null}))),
                'f' => facts(&json!({"Speaker n1": null})),
                't' => {
                    let typo = json!({"metadata": {"annotations": {"ironlb.io/eip": "typo"}}, "status": null});
                    let facts = facts(&json!({"Service web": typo}));
                    assert_eq!(examine(&facts).problems(), ["EipNotFound"]);
                    facts
                }
                'x' => return Err(Unreachable { server: String::new(), error: String::new() }),
                _ => {
                    let mut facts = facts(&json!({}));
                    facts.installation.missing.push(missing(Part::Services));
                    facts
                }
            })
        };

        let last = wait(Duration::from_secs(timeout), read).await;

        assert_eq!(last.map_or(NOT_KNOWN, |(_, gate)| gate.awaited.exit_code()), code, "{looks}");
        assert_eq!(rest.next(), None, "{looks}");
    }
}

#[tokio::test]
async fn a_wait_lists_each_service_once() {
    let pending = |eip: &str| {
        let mut pending = service("192.0.2.101");
        merge(&mut pending, &json!({"metadata": {"annotations": {"ironlb.io/eip": eip}}, "status": null}));
        pending
    };
    let patch = json!({"Service typo": pending("typo"), "Service waits": pending("lan"),
                       "Eip lan": {"spec": {"address": "192.0.2.100"}}});

    let (facts, gate) = wait(Duration::ZERO, async || Ok(facts(&patch))).await.unwrap();

    let text = gate.screen(&facts).to_string();
    assert_eq!(["shop/typo", "shop/waits"].map(|name| text.matches(name).count()), [1, 1], "{text}");
}

#[test]
fn cause_is_named_if_the_objects_have_it() {
    let text = |facts: &ClusterFacts| examine(facts).text().to_string();
    let mut refused = facts(&json!({"Service web": {"status": null}}));
    refused
        .installation
        .refusals
        .insert(ObjectRef::Service(ServiceId::new("shop", "web")), "policy freeze denied it".to_owned());
    assert_eq!(names(&refused), "Error StatusNotWritten");
    assert!(
        text(&refused).contains("Service shop/web: policy freeze denied it\n"),
        "only the leader knows the address"
    );

    let mut refused = facts(&with_conditions("BgpPeer leaf", &[]));
    refused.installation.refusals.insert(ObjectRef::BgpPeer("leaf".to_owned()), "webhook".to_owned());
    assert!(text(&refused).contains("BgpPeer leaf: webhook"));

    let expired = json!({"status": {"ready": false, "expiredTime": "2026-01-02T03:04:05Z"}});
    assert!(text(&facts(&json!({"Speaker n1": expired}))).contains("still receive its hellos"));
    assert!(text(&facts(&json!({"Speaker n1": expired, "Speaker n2": expired}))).contains("its report has expired"));

    let ended = |at: &str| {
        let session = json!({"peer": "leaf", "state": "ESTABLISHED", "gracefulRestart": true, "bfd": {"state": "Up"},
                             "lastEnd": "hold timer expired", "lastEndTime": at});
        facts(&json!({"Speaker n1": {"status": {"bgp": {"sessions": [session]}}}}))
    };
    assert!(text(&ended("2026-01-02T03:00:00Z")).contains("hold timer expired"));
    assert_eq!(names(&ended("2026-01-02T02:00:00Z")), "");
}

#[test]
fn the_only_advice_beside_service_lb_is_to_disable_it() {
    let mut traefik = service("192.0.2.1");
    traefik["status"]["conditions"] = json!([]);
    let mut facts = facts(&json!({"Service traefik": traefik, "Service web": {"status": null}}));
    let other = OtherLoadBalancer { product: Product::ServiceLb, object: "Node n1".to_owned(), serves_classless: true };
    facts.snapshot.other_load_balancers.push(other);
    let text = examine(&facts).text().to_string();
    assert_eq!(text.matches("--disable=servicelb").count(), 3, "{text}");
    assert!(!text.to_lowercase().contains("class") && !text.contains("patch"), "{text}");

    // Its addresses stay after it is disabled.
    facts.snapshot.other_load_balancers.clear();
    let text = examine(&facts).text().to_string();
    let (_, rest) =
        text.split_once("kubectl -n shop patch service traefik --subresource=status --patch '").expect(&text);
    let patch: Value = serde_json::from_str(rest.split_once('\'').unwrap().0).unwrap();
    assert_eq!(patch["status"], json!({"loadBalancer": {"ingress": null}}));
}

#[test]
fn stuck_service_that_ironlb_does_not_serve_is_a_warning() {
    for (class, address, advice) in [
        (None, None, Some("serviceSelection")),
        (Some("example.org/gateway"), None, Some("loadBalancerClass")),
        (Some("example.org/gateway"), Some("192.0.2.101"), Some("loadBalancerClass")),
        (Some("tailscale"), None, Some("Tailscale operator")),
        (Some("example.org/lb"), Some("203.0.113.1"), None),
    ] {
        let ingress = address.map(|address| json!([{"ip": address}]));
        let other = json!({"spec": {"type": "LoadBalancer", "loadBalancerClass": class}, "status": {"loadBalancer": {"ingress": ingress}}});
        let mut facts = facts(&json!({"Service other": other}));
        facts.snapshot.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
        assert_eq!(names(&facts), if advice.is_some() { "Warning ServiceIgnored" } else { "" }, "{other}");
        assert!(examine(&facts).text().to_string().contains(advice.unwrap_or_default()), "{other}");
    }
}

#[test]
fn finalizer_is_a_finding_only_while_it_blocks_a_deletion() {
    for (deleted, want) in [(None, ""), (Some("2026-01-02T03:00:00Z"), "Warning DeletionBlocked")] {
        let mut facts = facts(&json!({"Service web": {"metadata": {"deletionTimestamp": deleted}}}));
        let details =
            ServiceDetails { finalizers: vec!["example.org/cleanup".to_owned()], ..ServiceDetails::default() };
        facts.installation.services.insert(ServiceId::new("shop", "web"), Arc::new(details));
        assert_eq!(names(&facts), want);
    }
}

#[test]
fn short_hold_time_ends_the_warning_about_bfd() {
    for (seconds, want) in [("9", ""), ("10", "Warning BfdDisabled")] {
        let mut patch = with_session(&json!({"bfd": null}));
        patch["BgpPeer leaf"] = json!({"spec": {"timers": {"config": {"holdTime": seconds}}}});
        assert_eq!(names(&facts(&patch)), want, "{seconds}");
    }
}

#[test]
fn gateway_is_suggested_for_a_second_network_and_its_problems_are_shown() {
    let site = |gateways: Value, unusable: Value| {
        let interfaces = json!([
            {"name": "eth0", "up": true, "prefixes": ["192.0.2.1/24"], "hellos": {}},
            {"name": "eth1", "up": true, "prefixes": ["203.0.113.2/24"]},
        ]);
        json!({
            "Eip lan": {"spec": {"gateways": gateways}},
            "Speaker n1": {"status": {"gateways": ["192.0.2.254"]}},
            "Speaker n2": {"status": {"gateways": ["203.0.113.1"], "interfaces": interfaces, "unusableGateways": unusable}},
        })
    };
    assert_rows([
        (site(json!([]), json!([])), "Warning AsymmetricRouting"),
        (site(json!(["192.0.2.254"]), json!([])), ""),
        (site(json!(["192.0.2.254"]), json!([{"eip": "lan", "message": "m"}])), "Warning GatewayUnusable"),
    ]);
}

#[test]
fn cause_is_printed_before_its_effects() {
    let mut cut_off =
        facts(&json!({"Speaker n1": {"status": {"ready": false, "expiredTime": "2026-01-02T03:04:05Z"}}}));
    cut_off.installation.leader = None;

    let mut without_crd = facts(&with_conditions("Service web", &[announced("False", "SpeakerNotReady")]));
    without_crd.installation.missing.push(Missing {
        is_forbidden: false,
        is_not_found: true,
        ..missing(Part::Speakers)
    });

    let without_eip =
        facts(&json!({"Eip lan": null, "Eip routed": null, "Service far": null, "Service web": {"status": null}}));
    let old_address = facts(&json!({
        "Service web": service("198.51.100.1"),
        "Speaker n2": {"status": {"layer2": {"owned": [{"vip": "198.51.100.1", "interface": "eth0"}]}}},
    }));
    for (name, facts, want) in [
        ("a node without the API server", cut_off, &["ApiServerUnreachable", "ControllerNotReady"][..]),
        ("a deleted CRD", without_crd, &["CrdMissing"]),
        ("no Eip", without_eip, &["NoEip", "NoMatchingEip"]),
        ("an address of a former range", old_address, &["AddressNotInEip", "AddressOutsideSubnet"]),
    ] {
        let page = examine(&facts).json();
        let reasons: Vec<_> = page["findings"].as_array().unwrap().iter().map(|one| one["reason"].clone()).collect();
        assert_eq!(reasons, want, "{name}");
    }
}

#[test]
fn without_the_settings_only_a_service_that_shows_ironlb_is_judged() {
    let plain = json!({"metadata": {"annotations": null}, "status": null});
    let refused = json!({"metadata": {"annotations": null},
                         "status": {"loadBalancer": null, "conditions": [assigned("False", "NoMatchingEip")]}});
    for (web, want) in [
        (plain, "Unknown Forbidden"),
        (json!({"status": null}), "Error StatusNotWritten, Unknown Forbidden"),
        (refused, "Error StatusNotWritten, Unknown Forbidden"),
    ] {
        let mut facts = facts(&json!({"Service web": web}));

        facts.installation.controller = None;
        facts.installation.missing.push(missing(Part::Controller));

        assert_eq!(names(&facts), want, "{web}");
    }
}

#[test]
fn without_the_settings_another_load_balancer_is_no_error() {
    let mut facts = facts(&json!({"Service web": {"metadata": {"annotations": null}, "status": {"conditions": null}},
                                  "Service far": null}));
    let object = "DaemonSet kube-system/kube-vip".to_owned();
    let other = OtherLoadBalancer { product: Product::KubeVip, object, serves_classless: true };
    facts.snapshot.other_load_balancers.push(other);

    facts.installation.controller = None;
    facts.installation.missing.push(missing(Part::Controller));

    assert_eq!(examine(&facts).problems(), ["Forbidden"]);
}

#[test]
fn missing_controller_points_to_the_image_of_the_hook() {
    let mut facts = facts(&json!({}));

    facts.installation.controller = None;

    let text = examine(&facts).text().to_string();
    assert!(text.contains("Job ironlb-crds and its image"), "{text}");
}

#[test]
fn service_that_the_leader_finds_no_free_address_for_shows_that_unless_a_write_was_refused() {
    let status = json!({"loadBalancer": null, "conditions": [assigned("False", "NoFreeAddress")]});
    let mut facts = facts(&json!({"Service web": {"status": status}}));
    assert_eq!(names(&facts), "Error NoFreeAddress");

    facts.installation.refusals.insert(ObjectRef::Service(ServiceId::new("shop", "web")), "denied".to_owned());
    assert_eq!(names(&facts), "Error StatusNotWritten");
}

/// A cycle in `Reason::causes` would overflow the stack.
#[test]
fn all_reasons_can_be_ordered() {
    let reasons = Reason::CHAPTERS.iter().flat_map(|(_, all)| *all);
    let found = reasons.map(|reason| ObjectFinding::new(reason.name(), "", ""));
    assert_eq!(Findings::new(found.collect()).json()["findings"][0]["reason"], "CrdMissing");
}

#[test]
fn range_of_another_lan_names_the_subnets_and_ends_with_the_warning() {
    let bridge = json!({"name": "cni0", "up": true, "prefixes": ["10.244.1.1/24"]});
    let interfaces = json!([healthy()["Speaker n1"]["status"]["interfaces"][0], bridge]);
    let facts = facts(&json!({"Eip lan": {"spec": {"address": "198.51.100.0/28"}}, "Service web": null,
                              "Speaker n1": {"status": {"interfaces": interfaces}}}));
    let text = examine(&facts).text().to_string();
    assert!(text.contains("the nodes are in 192.0.2.0/24\n"), "{text}");
    assert_eq!(text.lines().last(), Some("Review 1 warning above: clients may be affected."));
}

#[tokio::test(start_paused = true)]
async fn reading_gets_a_notice_after_8_seconds_and_continues() {
    for seconds in [7, 9, 300] {
        let reading = async {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            "objects"
        };
        let mut is_notified = false;

        let result = notify_if_slow(reading, || is_notified = true).await;

        assert_eq!(is_notified, seconds > 8, "{seconds} s");
        assert_eq!(result, "objects", "{seconds} s");
    }
}
