//! The advice about moving Layer 2 addresses. Node n2 owns the address of Service `web`.

use ironlb_model::{Endpoint, Endpoints, ExcludeLabel, IpFamily, NodeFault};

use super::*;

const ANNOTATE: &str = "ironlb.io/drain=true";
const DOWN: &str = "so the address is down during the reboot";
const AT_STOP: &str = "moves only when the speaker stops";

fn cordoned() -> Value {
    json!({"spec": {"unschedulable": true}})
}

fn annotated() -> Value {
    json!({"metadata": {"annotations": {"ironlb.io/drain": "true"}}})
}

fn with_owner(owner: &Value, patch: &Value) -> ClusterFacts {
    let mut all = patch.clone();
    all["Node n2"] = owner.clone();
    facts(&all)
}

/// The advice of `doctor` and that of `explain`.
fn advice(facts: &ClusterFacts) -> [String; 2] {
    let warnings = check_objects(facts).into_iter().filter(|one| one.reason == Reason::RebootNotSafe);
    let of_doctor = warnings.map(|one| one.message).filter(|message| message.contains("192.0.2.100")).collect();
    let label = ExcludeLabel::from_arguments(&facts.installation.daemon_set.as_ref().unwrap().arguments);
    let explained = ironlb_diagnose::explain_with(&facts.snapshot, &ServiceId::new("shop", "web"), label).unwrap();
    [of_doctor, explained.vips[0].before_reboot.concat()]
}

fn assert_advice(facts: &ClusterFacts, wanted: &[&str]) {
    for text in advice(facts) {
        for part in wanted {
            assert!(text.contains(part), "{part}: {text}");
        }
        assert_eq!(text.contains(ANNOTATE), wanted.contains(&ANNOTATE), "{text}");
    }
}

fn lose_proxy_rules(facts: &mut ClusterFacts, node: &str) {
    Arc::make_mut(facts.snapshot.speakers.get_mut(&node.into()).unwrap())
        .faults
        .extend([NodeFault::MissingProxyRules(IpFamily::V4)]);
}

#[test]
fn address_that_can_move_needs_the_annotation_and_then_a_wait() {
    let with_route = json!([{"name": "eth0", "up": true, "prefixes": ["192.0.2.2/24"], "canReach": ["8.8.8.8"]}]);
    for patch in [
        json!({}),
        json!({"Eip lan": {"spec": {"interface": "can_reach:192.0.2.254"}}}),
        json!({"Eip lan": {"spec": {"interface": "can_reach:8.8.8.8"}}, "Speaker n1": {"status": {"interfaces": with_route}}}),
    ] {
        assert_advice(&with_owner(&cordoned(), &patch), &[ANNOTATE]);
        assert_advice(&with_owner(&annotated(), &patch), &["wait until"]);
    }
}

#[test]
fn address_that_a_drain_does_not_move_has_its_cause_and_its_effect() {
    let eip = |spec: Value| json!({"Eip lan": {"spec": spec}});
    let other_lan = json!([{"name": "eth0", "up": true, "prefixes": ["198.51.100.1/24"]}]);
    let routed_elsewhere = json!({
        "Eip lan": {"spec": {"interface": "can_reach:192.0.2.254"}},
        "Speaker n1": {"status": {"interfaces": [
            {"name": "eth0", "up": true, "prefixes": ["192.0.2.2/24"]},
            {"name": "eth1", "up": true, "prefixes": ["198.51.100.1/24"], "canReach": ["192.0.2.254"]},
        ]}},
    });
    for (patch, cause, effect) in [
        (routed_elsewhere, "n1: it has no working interface", DOWN),
        (json!({"Node n1": null, "Speaker n1": null}), "only this node", DOWN),
        (eip(json!({"nodeSelector": {"matchLabels": {"edge": "yes"}}})), "n1: the nodeSelector", DOWN),
        (json!({"Speaker n1": {"status": {"ready": false}}}), "n1: this node's report", DOWN),
        (json!({"Speaker n1": {"status": {"interfaces": other_lan}}}), "n1: it has no working interface", DOWN),
        (eip(json!({"interface": "can_reach:8.8.8.8"})), "n1: it has no working interface", DOWN),
        (json!({"Node n1": annotated()}), "is drained", AT_STOP),
    ] {
        for owner in [cordoned(), annotated()] {
            assert_advice(&with_owner(&owner, &patch), &[cause, effect]);
        }
    }
}

#[test]
fn local_address_moves_only_to_a_node_with_a_pod() {
    let mut facts = with_owner(&cordoned(), &json!({"Service web": {"spec": {"externalTrafficPolicy": "Local"}}}));
    assert_advice(&facts, &["the endpoints are unknown"]);

    for (node, wanted) in [("n2", DOWN), ("n1", ANNOTATE)] {
        put_pod(&mut facts, node);

        assert_advice(&facts, &[wanted]);
    }
}

fn put_pod(facts: &mut ClusterFacts, node: &str) {
    let pod = Endpoint { node: Some(node.into()), ..ironlb_testkit::site::endpoint(0, 0) };
    facts.snapshot.endpoints.insert(ServiceId::new("shop", "web"), Arc::new(Endpoints::new(vec![pod])));
}

#[test]
fn node_without_the_rules_of_kube_proxy_cannot_take_over() {
    let mut facts = with_owner(&annotated(), &json!({}));

    lose_proxy_rules(&mut facts, "n1");

    assert_advice(&facts, &["n1: kube-proxy's nftables table is missing", DOWN]);
}

#[test]
fn owner_with_a_broken_data_path_hands_over_to_a_drained_node() {
    for break_path in [lose_proxy_rules, disable_ip_forwarding] {
        let mut facts = with_owner(&annotated(), &json!({"Node n1": annotated()}));

        break_path(&mut facts, "n2");

        assert_advice(&facts, &["wait until"]);
    }
}

fn disable_ip_forwarding(facts: &mut ClusterFacts, node: &str) {
    Arc::make_mut(facts.snapshot.speakers.get_mut(&node.into()).unwrap())
        .faults
        .extend([NodeFault::IpForwardingDisabled(IpFamily::V4)]);
}

#[test]
fn node_without_ip_forwarding_cannot_take_over() {
    let mut facts = with_owner(&annotated(), &json!({}));

    disable_ip_forwarding(&mut facts, "n1");

    assert_advice(&facts, &["n1: IP forwarding is off", DOWN]);
}

#[test]
fn excluded_node_takes_over_unless_the_label_is_strict() {
    let labels = json!({"node.kubernetes.io/exclude-from-external-load-balancers": ""});
    let mut facts = with_owner(&annotated(), &json!({"Node n1": {"metadata": {"labels": labels}}}));
    assert_advice(&facts, &["wait until"]);

    facts.installation.daemon_set.as_mut().unwrap().arguments = vec!["--exclude-label=strict".to_owned()];

    assert_advice(&facts, &["is strict", DOWN]);
}

#[test]
fn rebalance_leaves_out_only_the_node_that_is_not_heard() {
    struct Row {
        unheard: &'static str,
        targets: &'static [&'static str],
    }
    let mut patch = json!({"Node n3": healthy()["Node n1"], "Speaker n3": healthy()["Speaker n1"]});
    for node in ["n1", "n3"] {
        patch[format!("Node {node}")]["metadata"]["labels"]["is"] = node.into();
    }
    let preferred = ["n1", "n3"].map(|node| json!({"matchLabels": {"is": node}}));
    patch["Eip lan"]["spec"]["layer2"]["preferredNodeSelectors"] = json!(preferred);

    for Row { unheard, targets } in [
        Row { unheard: "n3", targets: &["n1"] },
        Row { unheard: "n1", targets: &["n3"] },
        Row { unheard: "n2", targets: &[] },
    ] {
        let mut facts = facts(&patch);
        put_pod(&mut facts, "n2");
        for report in facts.snapshot.speakers.values_mut().filter(|report| report.node.as_str() != unheard) {
            let lan = Arc::make_mut(report).lans.values_mut().next().unwrap();
            lan.missing = [unheard.into()].into();
            lan.unexpected.clear();
        }

        let moves = crate::rebalance::plan(&facts.snapshot, ExcludeLabel::default());

        assert_eq!(moves.iter().map(|one| one.to.as_str()).collect::<Vec<_>>(), targets, "{unheard}");
        assert_eq!(spread::findings(&facts).len(), targets.len(), "{unheard}");
    }
}
