use super::*;

fn assert_step(facts: &ClusterFacts, expected: &str, step: &str) {
    let text = examine(facts).text().to_string();
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(names(facts) == expected && (text.contains(step) || line.contains(step)), "{text}");
    for forbidden in ["remove MetalLB", "serviceSelection: all", "serviceSelection to all"] {
        assert!(!line.contains(forbidden), "{text}");
    }
}

#[test]
fn a_correct_migration_from_openelb_has_no_error_and_names_the_next_step() {
    let of_openelb =
        json!({"conditions": null, "nodesPeerStatus": {"n1": {"peerState": {"sessionState": "ESTABLISHED"}}}});
    let withheld = json!([{"vip": "192.0.2.100", "reason": "OpenElbRunning", "message": "m"}]);
    let passive = json!({"status": {"bgp": null, "layer2": null, "withheld": withheld}});
    let mut beside = facts(&json!({
        "BgpPeer leaf": {"status": of_openelb}, "BgpConf default": {"status": null}, "Eip lan": {"status": null},
        "Speaker n1": passive, "Speaker n2": passive,
    }));
    beside.snapshot.openelb.push("DaemonSet".to_owned());
    let warnings = "Warning OpenElbRunning, Warning BgpSessionDown";
    assert_step(&beside, warnings, "remove OpenELB in the order");
    assert_step(&beside, warnings, "\n  n2 to BgpPeer leaf: ");

    beside.snapshot.speakers.clear();
    beside.installation = Default::default();
    beside.installation.missing.push(Missing { is_forbidden: false, is_not_found: true, ..missing(Part::Speakers) });
    assert_step(&beside, warnings, "install ironlb");

    // The session of n1 is down. That is expected only while OpenELB's pod runs there.
    for (node, expected, step) in [
        ("n1", "Warning OpenElbRunning", "one at a time"),
        ("n2", "Error BgpSessionDown, Warning OpenElbRunning", "Do not delete"),
    ] {
        let mut orphaned = facts(&with_session(&json!({"state": "IDLE", "bfd": null})));
        orphaned.installation.openelb_pods.insert(node.into(), "openelb-system/speaker".to_owned());
        assert_step(&orphaned, expected, step);
        orphaned.installation.controller = None;
        assert_step(&orphaned, "Warning OpenElbRunning", "install ironlb");
    }
}

#[test]
fn address_without_source_ranges_is_named_before_a_hand_over() {
    let spec = json!({"loadBalancerSourceRanges": ["fd00::/64"], "loadBalancerClass": "example.org/other"});
    let mut before = facts(&json!({"Service web": {"spec": spec, "status": {"conditions": null}}}));
    before.installation = Default::default();
    before.installation.missing.push(Missing { is_forbidden: false, is_not_found: true, ..missing(Part::Speakers) });

    for openelb in [vec![], vec!["DaemonSet".to_owned()]] {
        before.snapshot.openelb = openelb;

        let text = examine(&before).text().to_string();

        assert!(text.contains("Service shop/web: spec.loadBalancerSourceRanges has no IPv4 range"), "{text}");
    }
}

#[test]
fn service_that_the_take_over_would_expose_is_named() {
    let mut facts =
        facts(&json!({"Service private": {"metadata": {"namespace": "shop"}, "spec": service("")["spec"]}}));
    facts.snapshot.openelb.push("DaemonSet".to_owned());
    let is_named =
        |facts: &ClusterFacts| examine(facts).text().to_string().contains("shop/private: pending, and OpenELB");

    assert!(is_named(&facts));

    facts.snapshot.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
    assert!(!is_named(&facts));
}

#[test]
fn old_reports_and_a_service_that_openelb_never_served_do_not_stop_the_migration() {
    let withheld = json!([{"vip": "192.0.2.100", "reason": "OpenElbRunning", "message": "m"}]);
    let mut facts = facts(&json!({
        "Speaker n2": {"status": {"layer2": null, "withheld": withheld}},
        "Eip lan": {"metadata": {"annotations": {"eip.openelb.kubesphere.io/is-default-eip": "true"}}},
        "Service private": {"metadata": {"namespace": "shop"}, "spec": service("")["spec"]},
    }));
    facts.snapshot.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
    assert_eq!(names(&facts), "Error OpenElbRunning, Error NotServed");
    facts.installation.openelb_pods.insert("n1".into(), "openelb-system/speaker".to_owned());
    assert_step(&facts, "Warning OpenElbRunning, Warning NotServed", "one at a time");
}

#[test]
fn a_migration_from_metallb_has_errors_only_before_step_3_and_for_real_faults() {
    let foreign = json!({"status": {"conditions": [assigned("False", "OtherLoadBalancer")]}});
    for (mut patch, expected, step) in [
        (json!({"Eip lan": null, "Eip routed": null}), "Error OtherLoadBalancer, Warning NoEip", "step by step"),
        (json!({}), "Warning OtherLoadBalancer", "hand over (step 4)"),
        (json!({"Eip lan": null}), "Error OtherLoadBalancer, Warning OtherLoadBalancer", "Service shop/web"),
        (
            with_session(&json!({"state": "IDLE", "bfd": null})),
            "Error BgpSessionDown, Warning OtherLoadBalancer",
            "change nothing",
        ),
    ] {
        (patch["Service web"], patch["Service far"]) = (foreign.clone(), foreign.clone());
        let mut facts = facts(&patch);
        let object = "DaemonSet metallb-system/speaker".to_owned();
        facts.snapshot.other_load_balancers.push(OtherLoadBalancer {
            product: Product::MetalLb,
            object,
            serves_classless: true,
        });
        assert_step(&facts, expected, step);
    }

    // The session of n1 is down. That is expected only while MetalLB's pod runs there.
    for (node, expected, step) in [
        ("n1", "Warning OtherLoadBalancer", "one at a time (step 5"),
        ("n2", "Error BgpSessionDown, Warning OtherLoadBalancer", "Do not delete"),
    ] {
        let mut orphaned = facts(&with_session(&json!({"state": "IDLE", "bfd": null})));
        orphaned.installation.metallb_pods.insert(node.into(), "metallb-system/speaker".to_owned());
        assert_step(&orphaned, expected, step);
    }
}

#[test]
fn the_old_speakers_must_stay_until_ironlb_has_taken_over() {
    let foreign = json!({"status": {"conditions": [assigned("False", "OtherLoadBalancer")]}});
    let not_ready = json!({"status": {"ready": false}});
    for (patch, unread, cause) in [
        (json!({"Service web": foreign}), None, "192.0.2.100 of Service shop/web"),
        (json!({"Service web": foreign, "Eip lan": null}), None, "192.0.2.100 of Service shop/web"),
        (json!({"Service far": {"status": {"conditions": null}}}), None, "10.0.0.1 of Service shop/far"),
        (json!({"Speaker n1": not_ready, "Speaker n2": not_ready}), None, "no speaker of ironlb is ready"),
        (json!({"Service web": null, "Service far": null}), Some(Part::Services), "could not be read"),
    ] {
        let mut from_metallb = facts(&patch);
        from_metallb.installation.metallb_pods.insert("n1".into(), "old/speaker".to_owned());
        let mut from_openelb = facts(&patch);
        from_openelb.installation.openelb_pods.insert("n1".into(), "old/speaker".to_owned());

        for mut facts in [from_metallb, from_openelb] {
            facts.installation.missing.extend(unread.map(missing));

            let text = examine(&facts).text().to_string();

            let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(!line.contains("ironlb has taken over"), "{text}");
            assert!(line.contains("Do not delete these pods yet"), "{text}");
            assert!(line.contains(cause), "{text}");
        }
    }
}

/// The cluster with this patch after the hand-over from MetalLB, and from OpenELB. The old pod of n1 still runs.
fn beside_old_pod(patch: &Value) -> [(ClusterFacts, &'static str); 2] {
    let (mut from_metallb, mut from_openelb) = (facts(patch), facts(patch));
    from_metallb.installation.metallb_pods.insert("n1".into(), "old/speaker".to_owned());
    from_openelb.installation.openelb_pods.insert("n1".into(), "old/speaker".to_owned());
    [(from_metallb, "Warning OtherLoadBalancer"), (from_openelb, "Warning OpenElbRunning")]
}

fn with_refusal(reason: &str) -> Value {
    with_session(&json!({"state": "IDLE", "bfd": null, "reason": reason, "lastError": "the observed error"}))
}

#[test]
fn old_pod_does_not_hide_a_session_that_ironlb_cannot_open() {
    for reason in ["BgpPasswordMissing", "DuplicateNeighbor", "NoSourceAddress"] {
        for (facts, warning) in beside_old_pod(&with_refusal(reason)) {
            let expected = format!("Error {reason}, {warning}");

            assert_step(&facts, &expected, "the observed error");
            assert_step(&facts, &expected, "Do not delete these pods yet");
        }
    }
}

/// The patch by which no node announces the address of the Service `web`.
fn with_withheld(reason: &str) -> Value {
    let withheld = json!([{"vip": "192.0.2.100", "reason": reason, "message": "m"}]);
    json!({"Speaker n2": {"status": {"layer2": null}}, "Speaker n1": {"status": {"withheld": withheld}}})
}

#[test]
fn error_of_the_configuration_or_of_an_announcement_keeps_the_old_pod() {
    for patch in [
        json!({"BgpPeer leaf": {"spec": {"nodeSelector": {"matchLabels": {"is": "typo"}}}}}),
        json!({"BgpConf default": {"spec": {"as": null}}}),
        json!({"Eip lan": {"spec": {"interface": "eth9"}}}),
        with_withheld("InterfaceDown"),
    ] {
        for (facts, _) in beside_old_pod(&patch) {
            let report = examine(&facts).json().to_string();

            assert!(report.contains("Do not delete these pods yet"), "{patch}: {}", names(&facts));
        }
    }
}

#[test]
fn service_without_endpoints_does_not_keep_the_old_pod() {
    for (facts, _) in beside_old_pod(&with_withheld("NoEndpoints")) {
        assert!(examine(&facts).json().to_string().contains("ironlb has taken over"), "{}", names(&facts));
    }
}

#[test]
fn session_that_waits_for_the_hand_over_or_is_disabled_does_not_keep_the_old_pod() {
    for (facts, warning) in beside_old_pod(&with_refusal("OtherLoadBalancer")) {
        assert_step(&facts, warning, "one at a time");
    }

    let mut disabled = with_refusal("BgpPasswordMissing");
    disabled["BgpPeer leaf"] = json!({"spec": {"conf": {"adminDown": true}}});
    for (facts, _) in beside_old_pod(&disabled) {
        assert!(examine(&facts).json().to_string().contains("ironlb has taken over"), "{}", names(&facts));
    }
}

#[test]
fn service_without_a_session_is_expected_while_the_old_pods_run() {
    let mut patch = with_session(&json!({"state": "IDLE", "bfd": null}));
    patch["Speaker n1"]["status"]["bgp"]["advertised"] = json!([]);
    patch["Speaker n1"]["status"]["withheld"] =
        json!([{"vip": "10.0.0.1", "reason": "BgpSessionDown", "message": "m"}]);
    patch["Speaker n2"] = json!({"status": {"bgp": {"advertised": []}}});
    let without_old_pod = examine(&facts(&patch)).text().to_string();
    assert!(without_old_pod.contains("Service shop/far"), "{without_old_pod}");

    for (facts, warning) in beside_old_pod(&patch) {
        assert_step(&facts, warning, "one at a time");
    }
}

#[test]
fn failure_of_bfd_keeps_only_the_old_pods_of_other_nodes() {
    let mut facts = facts(&with_session(&json!({"bfd": {"state": "Down"}})));

    facts.installation.metallb_pods.insert("n2".into(), "old/second".to_owned());
    assert_step(&facts, "Error BfdDown, Warning OtherLoadBalancer", "Do not delete");

    facts.installation.metallb_pods.insert("n1".into(), "old/first".to_owned());
    assert_step(&facts, "Warning OtherLoadBalancer", "one at a time");
}

#[test]
fn session_with_a_standby_router_does_not_keep_the_old_pods() {
    let mut working = healthy()["Speaker n1"]["status"]["bgp"]["sessions"][0].clone();
    working["families"] = json!([{"family": "ipv4-unicast"}]);
    let down = json!({"peer": "standby", "state": "IDLE", "lastError": "m", "lastErrorCode": "ConnectionRefused"});
    let sessions = json!({"status": {"bgp": {"sessions": [working, down]}}});
    let patch = json!({"BgpPeer standby": healthy()["BgpPeer leaf"], "Speaker n2": sessions});

    for (facts, warning) in beside_old_pod(&patch) {
        assert_step(&facts, &format!("{warning}, Warning BgpSessionDown"), "one at a time");
    }
}

#[test]
fn failed_speaker_on_a_migrated_node_keeps_the_old_pods() {
    for (facts, warning) in beside_old_pod(&json!({"Service web": null, "Speaker n2": {"status": {"ready": false}}})) {
        assert_step(&facts, &format!("Error SpeakerNotReady, {warning}"), "Do not delete");
    }
}
