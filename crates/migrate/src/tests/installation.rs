//! What the conversion concludes about MetalLB's installation, such as its BGP mode.

use super::*;

/// Converts a pool that is advertised to `peer`. The input has the operator's object with this spec, but no DaemonSet.
fn of_operator(operator: &str, peer: &str) -> Converted {
    of_files(&[("a.yaml", &yaml(&[POOL, "BGPAdvertisement b {}", peer, &format!("MetalLB m {operator}")]))], None)
}

fn has_note(converted: &Converted, text: &str) -> bool {
    converted.notes.iter().any(|note| note.text.contains(text))
}

#[test]
fn an_external_peer_gets_multihop_unless_the_input_shows_frr() {
    for (operator, field, multihop) in [
        ("{}", "", json!({"enabled": true})),
        ("{}", "bfdProfile: f", Value::Null),
        ("{}", "enableGracefulRestart: true", Value::Null),
        ("{bgpBackend: frr}", "", Value::Null),
    ] {
        let peer = format!("BGPPeer r {{myASN: 1, peerASN: 2, peerAddress: 10.0.0.1, {field}}}");

        let converted = of_operator(operator, &peer);

        assert_eq!(spec(&converted, "BgpPeer", "r")["ebgpMultihop"], multihop, "{operator} {field}");
    }
}

#[test]
fn fields_that_frr_k8s_ignores_are_omitted() {
    let peer = "BGPPeer r {myASN: 1, peerASN: 2, peerAddress: 10.0.0.1, sourceAddress: 10.0.0.2, localASN: 9}";

    for operator in ["{bgpBackend: frr-k8s}", "{bgpBackend: frr-k8s-external}"] {
        let converted = of_operator(operator, peer);

        let written = spec(&converted, "BgpPeer", "r");
        assert_eq!(written["sourceAddress"], Value::Null, "{operator}");
        assert_eq!(written["conf"]["localAs"], Value::Null, "{operator}");
        assert!(has_note(&converted, "With frr-k8s"), "{operator}");
    }
}

#[test]
fn the_operator_shows_the_native_mode_only_if_it_names_it() {
    struct Row {
        operator: &'static str,
        local_pref: Option<u64>,
        losses: &'static [&'static str],
    }
    let rows = [
        Row { operator: "{bgpBackend: native}", local_pref: Some(0), losses: &[] },
        Row { operator: "{}", local_pref: None, losses: &["mode and version"] },
    ];

    for Row { operator, local_pref, losses } in rows {
        let converted = of_operator(operator, "BGPPeer r {myASN: 1, peerASN: 1, peerAddress: 10.0.0.1}");

        assert_eq!(spec(&converted, "Eip", "p")["bgp"]["localPref"].as_u64(), local_pref, "{operator}");
        assert_notes(operator, &converted, Level::Loss, losses);
    }
}

#[test]
fn internal_routes_of_the_older_configuration_keep_the_preference_zero() {
    let config = "{address-pools: [{name: p, protocol: bgp, addresses: [10.0.1.0/24]}],
        peers: [{my-asn: 1, peer-asn: 1, peer-address: 10.0.0.1}]}";

    let converted = of_files(&[("a.yaml", config)], None);

    assert_eq!(spec(&converted, "Eip", "p")["bgp"]["localPref"], 0);
}

#[test]
fn a_daemon_set_that_the_controller_would_not_find_gets_a_note() {
    const NOTE: &str = "will not wait for MetalLB";
    let usual = speaker("", "0.15.2", &[]);
    let mut renamed = parsed(&usual);
    renamed["metadata"]["name"] = "announcer".into();

    assert!(has_note(&of_lines(&[POOL, &renamed.to_string()]), NOTE));
    assert!(!has_note(&of_lines(&[POOL, &usual]), NOTE));
}

#[test]
fn internal_peer_gets_multihop_if_its_local_as_makes_it_external() {
    for (backend, fields, multihop) in [
        ("frr", "peerASN: 1, localASN: 9", json!({"enabled": true})),
        ("frr", "peerASN: 1, localASN: 1", Value::Null),
        ("frr", "peerASN: 2, localASN: 9", Value::Null),
        ("frr-k8s", "peerASN: 1, localASN: 9", Value::Null),
    ] {
        let peer = format!("BGPPeer r {{myASN: 1, peerAddress: 10.0.0.1, {fields}}}");

        let converted = of_operator(&format!("{{bgpBackend: {backend}}}"), &peer);

        assert_eq!(spec(&converted, "BgpPeer", "r")["ebgpMultihop"], multihop, "{backend} {fields}");
    }
}
