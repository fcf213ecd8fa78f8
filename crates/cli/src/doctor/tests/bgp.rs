//! Findings about BGP sessions.

use super::*;

#[test]
fn problems_of_bgp_are_found() {
    let down = with_session(&json!({"state": "IDLE", "bfd": null}));
    let mut switched_off = json!({"BgpPeer leaf": {"spec": {"conf": {"adminDown": true}}}});
    merge(&mut switched_off, &down);
    let other_peer = healthy()["BgpPeer leaf"].clone();
    let listeners = json!([{"address": "0.0.0.0", "message": "address in use"}]);

    assert_rows([
        (down, "Error BgpSessionDown"),
        (switched_off, "Warning BgpPeerDisabled"),
        (with_session(&json!({"bfd": {"state": "Down"}})), "Error BfdDown"),
        (
            with_session(&json!({"state": "IDLE", "lastErrorCode": "Timeout", "bfd": {"state": "Down"}})),
            "Error BgpSessionDown",
        ),
        (with_session(&json!({"bfd": null})), "Warning BfdDisabled"),
        (with_session(&json!({"gracefulRestart": false})), "Warning GracefulRestartDisabled"),
        (
            json!({"Speaker n1": {"status": {"bgp": {"as": 65000, "routerId": "192.0.2.1"}}},
                   "Speaker n2": {"status": {"bgp": {"as": 65000, "routerId": "192.0.2.1"}}}}),
            "Error DuplicateRouterId",
        ),
        (
            with_conditions("BgpConf default", &[condition("InvalidField", "True", "InvalidField")]),
            "Error InvalidField",
        ),
        (json!({"BgpPeer other": other_peer}), "Error NoBgpPeer"),
        (with_conditions("BgpPeer leaf", &[]), "Error StatusNotWritten"),
        (json!({"BgpPeer leaf": {"spec": {"conf": {"authPassword": "p"}}}}), "Warning PlaintextPassword"),
        (json!({"Speaker n1": {"status": {"bgp": {"listeners": listeners}}}}), "Warning BgpListenFailed"),
        (with_session(&json!({"passwordError": "no Secret"})), "Warning PasswordSecretUnusable"),
        (
            with_session(&json!({"state": "IDLE", "reason": "BgpPasswordMissing", "passwordError": "no Secret"})),
            "Error BgpPasswordMissing",
        ),
    ]);
}

/// The session of n1 is down with this error. `bfd` is `spec.bfd` of the BgpPeer. BFD is down too, unless that is null.
fn with_error(code: &str, bfd: &Value) -> Value {
    let state = if bfd.is_null() { json!(null) } else { json!({"state": "Down"}) };
    let mut patch =
        with_session(&json!({"state": "IDLE", "lastError": "the observed error", "lastErrorCode": code, "bfd": state}));
    patch["BgpPeer leaf"] = json!({"spec": {"bfd": bfd}});
    patch
}

#[test]
fn each_kind_of_session_error_is_shown_with_and_without_bfd() {
    for code in [
        "SpeakerExited",
        "ConnectionRefused",
        "ConnectionClosed",
        "Unreachable",
        "Timeout",
        "BadPeerAs",
        "BadLocalAs",
        "BfdDown",
        "BadRouterId",
        "HoldTimerExpired",
        "PrefixLimit",
        "OtherSession",
        "AdministrativeShutdown",
        "Other",
        "OfALaterVersion",
    ] {
        for bfd in [json!(null), json!({"enabled": true}), json!({"enabled": true, "strict": true})] {
            let text = examine(&facts(&with_error(code, &bfd))).text().to_string();

            let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
            assert!(line.contains("the observed error"), "{code} with BFD {bfd}: {text}");
        }
    }
}

#[test]
fn bfd_is_blamed_only_if_it_has_ended_the_session_or_the_session_waits_for_it() {
    let (loose, strict) = (json!({"enabled": true}), json!({"enabled": true, "strict": true}));

    assert_rows([
        (with_error("BfdDown", &loose), "Error BfdDown"),
        (with_error("Other", &strict), "Error BfdDown"),
        (with_error("Other", &loose), "Error BgpSessionDown"),
        (with_error("Timeout", &strict), "Error BgpSessionDown"),
    ]);
}

#[test]
fn passive_session_without_a_listener_is_named_although_bfd_is_down() {
    for is_strict in [false, true] {
        let mut patch = with_error("Other", &json!({"enabled": true, "strict": is_strict}));
        patch["BgpPeer leaf"]["spec"]["transport"] = json!({"passiveMode": true});
        patch["BgpConf default"] = json!({"spec": {"listenPort": -1}});

        let fix = examine(&facts(&patch)).json()["findings"][0]["fix"].to_string();

        assert!(fix.contains("spec.transport.passiveMode"), "strict: {is_strict}: {fix}");
    }
}

#[test]
fn warning_about_bfd_uses_the_negotiated_hold_time() {
    let negotiated = |seconds: u64| with_session(&json!({"bfd": null, "holdSeconds": seconds}));

    assert_eq!(names(&facts(&negotiated(9))), "");
    let text = examine(&facts(&negotiated(30))).text().to_string();
    assert!(text.contains("up to 30 s"), "{text}");
}

#[test]
fn eip_without_a_fitting_peer_is_an_error() {
    let rack = |name: &str| json!({"matchLabels": {"rack": name}});
    let selecting = |of_eip: &str| {
        json!({
            "Node n1": {"metadata": {"labels": {"rack": "a"}}}, "Node n2": {"metadata": {"labels": {"rack": "b"}}},
            "BgpPeer leaf": {"spec": {"nodeSelector": rack("a")}},
            "Eip routed": {"spec": {"nodeSelector": rack(of_eip)}}, "Service far": null,
        })
    };
    let ipv6 = json!({"Eip routed": {"spec": {"address": "2001:db8::/126"}}, "Service far": null});

    assert_rows([
        (ipv6, "Error AddressFamilyNotEnabled"),
        (selecting("a"), ""),
        (selecting("b"), "Error NoBgpPeer"),
        (selecting("typo"), "Error NodeNotSelected"),
    ]);
}

#[test]
fn the_newest_error_of_a_session_chooses_its_fix() {
    for (error, want) in [
        ("BadPeerAs", "spec.conf.peerAs"),
        ("BadRouterId", "spec.routerId"),
        ("BadLocalAs", "spec.as"),
        ("ConnectionRefused", "as a neighbor"),
        ("ConnectionClosed", "as a neighbor"),
        ("Unreachable", "its route"),
        ("Timeout", "password"),
        ("AdministrativeShutdown", "Enable the neighbor"),
        ("HoldTimerExpired", "router's load"),
        ("SpeakerExited", "next speaker pod"),
        ("PrefixLimit", "prefix limit"),
        ("OtherSession", "docs/neighbors.md"),
    ] {
        let session =
            json!({"state": "IDLE", "lastError": "any text", "lastErrorCode": error, "lastEnd": "hold timer expired"});

        let page = examine(&facts(&with_session(&session))).json();

        assert!(page["findings"][0]["fix"].as_str().unwrap().contains(want), "{error}: {page}");
    }
}

#[test]
fn addresses_of_a_failed_attempt_come_first_and_choose_the_first_fix() {
    struct Row {
        error: &'static str,
        source: &'static str,
        is_other_up: bool,
        first_fix: &'static str,
    }

    for Row { error, source, is_other_up, first_fix } in [
        Row {
            error: "ConnectionClosed",
            source: "192.0.2.77",
            is_other_up: false,
            first_fix: "The source address is not an InternalIP",
        },
        Row {
            error: "Timeout",
            source: "192.0.2.77",
            is_other_up: false,
            first_fix: "The source address is not an InternalIP",
        },
        Row {
            error: "ConnectionClosed",
            source: "192.0.2.1",
            is_other_up: false,
            first_fix: "Check that the router has the node's source address",
        },
        Row { error: "ConnectionRefused", source: "192.0.2.1", is_other_up: false, first_fix: "Start BGP" },
        Row {
            error: "ConnectionRefused",
            source: "192.0.2.1",
            is_other_up: true,
            first_fix: "Check that the router has the node's source address",
        },
        Row {
            error: "Unreachable",
            source: "192.0.2.1",
            is_other_up: false,
            first_fix: "Check `spec.conf.neighborAddress`",
        },
        Row { error: "Unreachable", source: "192.0.2.1", is_other_up: true, first_fix: "Check the node's link" },
    ] {
        let mut patch = with_session(&json!({"state": "IDLE", "lastError": "why", "lastErrorCode": error,
                                             "sourceAddress": source, "remoteAddress": "192.0.2.254:179"}));
        patch["Node n1"] = json!({"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.1"}]}});
        if !is_other_up {
            patch["Speaker n2"] = json!({"status": {"bgp": {"sessions": []}}});
        }

        let text = examine(&facts(&patch)).text().to_string();

        assert!(text.contains(&format!("leaf: from {source} to 192.0.2.254: why\n  Fix: {first_fix}")), "{text}");
        assert_eq!(text.contains("spec.sourceInterface"), source != "192.0.2.1", "{text}");
    }
}

#[test]
fn absent_router_is_a_warning_while_another_session_carries_its_routes() {
    let standby = |error: &str, family: &str, more: Value| {
        let mut patch = with_session(&json!({"families": [{"family": family}]}));
        let sessions = patch["Speaker n1"]["status"]["bgp"]["sessions"].as_array_mut().unwrap();
        sessions.push(json!({"peer": "standby", "state": "IDLE", "lastErrorCode": error}));
        patch["BgpPeer standby"] = healthy()["BgpPeer leaf"].clone();
        merge(&mut patch, &more);
        patch
    };

    let only_standby = json!({"Eip routed": {"spec": {"bgp": {"peers": ["standby"]}}}});
    let far = json!({"BgpPeer standby": {"spec": {"conf": {"neighborAddress": "198.51.100.1"}}}});
    let passive = json!({"BgpPeer standby": {"spec": {"transport": {"passiveMode": true}}},
                         "BgpConf default": {"spec": {"listenPort": -1}}});

    assert_rows([
        (standby("Timeout", "ipv4-unicast", passive), "Error BgpSessionDown"),
        (standby("ConnectionRefused", "ipv4-unicast", json!({})), "Warning BgpSessionDown"),
        (standby("Timeout", "ipv4-unicast", json!({})), "Warning BgpSessionDown"),
        (standby("BadPeerAs", "ipv4-unicast", json!({})), "Error BgpSessionDown"),
        (standby("ConnectionClosed", "ipv4-unicast", json!({})), "Error BgpSessionDown"),
        (standby("Timeout", "ipv6-unicast", json!({})), "Error BgpSessionDown"),
        (standby("Timeout", "ipv4-unicast", only_standby), "Error BgpSessionDown"),
        (standby("Timeout", "ipv4-unicast", far), "Error BgpSessionDown"),
    ]);
}

#[test]
fn session_that_is_up_again_names_the_prefix_limit_or_another_daemon() {
    for (error, want) in [("PrefixLimit", "prefix limit"), ("ConnectionClosed", "other BGP daemon")] {
        let session = json!({"lastErrorCode": error, "lastEnd": "any text", "lastEndTime": "2026-01-02T03:00:00Z"});
        let finding = examine(&facts(&with_session(&session))).json()["findings"][0].clone();
        assert!(finding["reason"] == "BgpSessionFlapping" && finding["fix"].to_string().contains(want), "{finding}");
    }
}

#[test]
fn session_without_an_answer_names_multihop_and_ttl_security() {
    for (router, is_far) in [("192.0.2.254", false), ("198.51.100.1", true)] {
        let mut patch = with_session(&json!({"state": "CONNECT", "lastErrorCode": "Timeout"}));
        merge(&mut patch, &json!({"BgpPeer leaf": {"spec": {"conf": {"neighborAddress": router}}}}));
        let finding = examine(&facts(&patch)).json()["findings"][0].clone();
        assert_eq!(finding["fix"].to_string().contains("spec.ebgpMultihop"), is_far, "{finding}");
        assert_eq!(finding["fix"].to_string().contains("spec.ttlSecurity"), !is_far, "{finding}");
    }
}

#[test]
fn session_that_is_internal_by_its_local_as_needs_no_multihop() {
    let mut patch = with_session(&json!({"state": "CONNECT", "lastErrorCode": "Timeout", "localAs": 65001}));
    let conf = json!({"neighborAddress": "198.51.100.1", "localAs": 65001});
    merge(&mut patch, &json!({"BgpPeer leaf": {"spec": {"conf": conf}}}));

    let fix = examine(&facts(&patch)).json()["findings"][0]["fix"].to_string();

    assert!(!fix.contains("spec.ebgpMultihop"), "{fix}");
    assert!(fix.contains("firewall"), "{fix}");
}

#[test]
fn router_in_another_subnet_changes_the_fix() {
    struct Row {
        session: Value,
        router: &'static str,
        is_multihop: bool,
        text: &'static str,
        is_named: bool,
    }

    let failed = |error: &str| json!({"state": "CONNECT", "lastErrorCode": error});
    let without_bfd = |state: &str| json!({"state": state, "bfd": {"state": "Down"}});
    let (near, far) = ("192.0.2.254", "198.51.100.1");

    for Row { session, router, is_multihop, text, is_named } in [
        Row { session: failed("Timeout"), router: far, is_multihop: false, text: "node's labels", is_named: true },
        Row {
            session: failed("ConnectionClosed"),
            router: far,
            is_multihop: false,
            text: "node's labels",
            is_named: true,
        },
        Row {
            session: failed("ConnectionClosed"),
            router: near,
            is_multihop: false,
            text: "node's labels",
            is_named: false,
        },
        Row { session: failed("PrefixLimit"), router: far, is_multihop: false, text: "node's labels", is_named: false },
        Row {
            session: without_bfd("ESTABLISHED"),
            router: far,
            is_multihop: false,
            text: "spec.bfd.multihop",
            is_named: true,
        },
        Row {
            session: json!({"state": "CONNECT", "lastErrorCode": "BfdDown", "bfd": {"state": "Down"}}),
            router: far,
            is_multihop: false,
            text: "spec.bfd.multihop",
            is_named: true,
        },
        Row {
            session: without_bfd("ESTABLISHED"),
            router: far,
            is_multihop: true,
            text: "spec.bfd.multihop",
            is_named: false,
        },
        Row {
            session: without_bfd("ESTABLISHED"),
            router: near,
            is_multihop: false,
            text: "spec.bfd.multihop",
            is_named: false,
        },
    ] {
        let mut patch = with_session(&session);
        let spec = json!({"conf": {"neighborAddress": router}, "bfd": {"enabled": true, "multihop": is_multihop}});
        merge(&mut patch, &json!({"BgpPeer leaf": {"spec": spec}}));

        let finding = examine(&facts(&patch)).json()["findings"][0].clone();

        assert_eq!(finding["fix"].as_str().unwrap().contains(text), is_named, "{patch}: {finding}");
    }
}

#[test]
fn service_names_the_duplicate_peer_instead_of_a_node_without_peers() {
    let mut patch = with_session(&json!({"state": "IDLE", "bfd": null, "reason": "DuplicateNeighbor"}));
    patch["Speaker n1"]["status"]["bgp"]["advertised"] = json!([]);
    let withheld = json!([{"vip": "10.0.0.1", "reason": "NoBgpPeer", "message": "m"}]);
    patch["Speaker n2"] = json!({"status": {"bgp": null, "withheld": withheld}});

    let text = examine(&facts(&patch)).text().to_string();

    assert!(text.contains("shop/far: no node announces the address (n1: DuplicateNeighbor: BgpPeer leaf"), "{text}");
}

#[test]
fn service_names_the_duplicate_peer_instead_of_its_missing_session() {
    let mut patch = with_session(&json!({"state": "IDLE", "bfd": null, "reason": "DuplicateNeighbor"}));
    patch["Speaker n1"]["status"]["bgp"]["advertised"] = json!([]);
    patch["Speaker n1"]["status"]["withheld"] =
        json!([{"vip": "10.0.0.1", "reason": "BgpSessionDown", "message": "m"}]);
    patch["Speaker n2"] = json!({"status": {"bgp": null}});

    let text = examine(&facts(&patch)).text().to_string();

    assert!(text.contains("shop/far: no node announces the address (n1: DuplicateNeighbor: BgpPeer leaf"), "{text}");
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
fn short_hold_time_ends_the_warning_about_bfd() {
    for (seconds, want) in [("9", ""), ("10", "Warning BfdDisabled")] {
        let mut patch = with_session(&json!({"bfd": null}));
        patch["BgpPeer leaf"] = json!({"spec": {"timers": {"config": {"holdTime": seconds}}}});
        assert_eq!(names(&facts(&patch)), want, "{seconds}");
    }
}
