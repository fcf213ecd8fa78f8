//! The text and the JSON of the findings, and their order.

use super::*;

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

/// A cycle in `Reason::causes` would overflow the stack.
#[test]
fn all_reasons_can_be_ordered() {
    let reasons = Reason::CHAPTERS.iter().flat_map(|(_, all)| *all);
    let found = reasons.map(|reason| ObjectFinding::new(reason.name(), "", ""));
    assert_eq!(Findings::new(found.collect()).json()["findings"][0]["reason"], "CrdMissing");
}
