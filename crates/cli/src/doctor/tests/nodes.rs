//! Findings about nodes.

use super::*;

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
fn the_exclude_label_counts_by_the_mode_of_the_speakers() {
    let worker = json!({"metadata": {"labels": {"node.kubernetes.io/exclude-from-external-load-balancers": ""}}});
    let mut master = worker.clone();
    master["metadata"]["labels"]["node-role.kubernetes.io/control-plane"] = "".into();
    for (patch, mode, want) in [
        (json!({"Node n1": worker}), "lastResort", "Warning NodeExcluded"),
        (json!({"Node n1": master}), "lastResort", ""),
        (json!({"Node n1": master, "Node n2": master}), "lastResort", ""),
        (json!({"Node n1": master, "Node n2": worker}), "lastResort", ""),
        (json!({"Node n1": master}), "strict", "Warning NodeExcluded"),
        (json!({"Node n1": master, "Node n2": worker}), "strict", "Error NodeNotSelected"),
        (json!({"Node n1": worker, "Node n2": worker}), "ignore", ""),
    ] {
        let mut facts = facts(&patch);
        facts.installation.daemon_set.as_mut().unwrap().arguments = vec![format!("--exclude-label={mode}")];
        assert_eq!(names(&facts), want, "{mode}: {patch}");
    }
}
