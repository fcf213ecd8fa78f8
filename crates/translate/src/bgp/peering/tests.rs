use ironlb_model::{Asn, ObjectRef};
use serde_json::{Value, json};

use super::*;

fn read(spec: Value) -> (Option<Peering>, Vec<String>) {
    let mut problems = Problems::of(ObjectRef::BgpPeer("leaf1".into()));
    let read = peering(&serde_json::from_value(spec).unwrap(), &mut problems);
    (read, problems.issues.into_iter().map(|issue| issue.field).collect())
}

/// The smallest valid spec with additional fields.
fn with(further: Value) -> Value {
    let mut spec = json!({"conf": {"neighborAddress": "192.0.2.1", "peerAs": 65001}});
    for (key, value) in further.as_object().unwrap() {
        if key == "conf" {
            spec["conf"].as_object_mut().unwrap().extend(value.as_object().unwrap().clone());
        } else {
            spec[key] = value.clone();
        }
    }
    spec
}

fn seconds(number: u64) -> Duration {
    Duration::from_secs(number)
}

#[test]
fn the_smallest_peer_has_the_defaults() {
    let (read, problems) = read(with(json!({})));

    let read = read.unwrap();
    assert_eq!(problems, [""; 0]);
    assert_eq!(read, Peering::new(Neighbor::Address("192.0.2.1".parse().unwrap()), Asn::new(65001).unwrap()));
    assert_eq!(read.local_asn, None);
    assert_eq!(read.port, 179);
    assert_eq!(read.families, [(IpFamily::V4, FamilySettings { add_path_send: 1, without_restart: false })].into());
    assert_eq!(read.timers.offered_hold_time(), seconds(30));
    assert_eq!(read.timers.connect_retry, seconds(5));
    assert_eq!(read.distance, Distance::Default);
    assert!(!read.passive);
    assert!(!read.admin_down);
    assert_eq!(read.bfd, None);
    assert!(read.node_selector.is_none());
    assert!(read.graceful_restart.is_none());
    assert!(read.password.is_none());
}

#[test]
fn every_field_is_read() {
    let (read, problems) = read(with(json!({
        "conf": {"localAs": 65100, "authPassword": "secret", "adminDown": true, "removePrivateAs": "ALL", "replacePeerAs": true},
        "ebgpMultihop": {"enabled": true, "multihopTtl": 5},
        "timers": {"config": {"connectRetry": "5", "holdTime": "9", "keepaliveInterval": "3"}},
        "transport": {"passiveMode": true, "remotePort": 17900},
        "gracefulRestart": {"enabled": true},
        "afiSafis": [
            {"config": {"family": {"afi": "AFI_IP", "safi": "SAFI_UNICAST"}}, "addPaths": {"config": {"sendMax": 4}}},
            {"config": {"family": {"afi": "AFI_IP6"}}, "mpGracefulRestart": {"config": {"enabled": false}}},
        ],
        "nodeSelector": {"matchLabels": {"rack": "a"}},
        "bfd": {"enabled": true, "receiveIntervalMilliseconds": 50, "transmitIntervalMilliseconds": 60, "detectMultiplier": 5, "multihop": true, "strict": true},
        "sourceAddress": "192.0.2.9",
    })));

    let read = read.unwrap();
    assert_eq!(problems, ["spec.conf.authPassword"], "a Secret is the better place");
    assert_eq!(read.local_asn, Asn::new(65100));
    assert!(read.admin_down);
    assert!(read.passive);
    assert_eq!(read.port, 17900);
    assert_eq!(read.distance, Distance::Ttl(5));

    let timers = read.timers;
    assert_eq!(timers.connect_retry, seconds(5));
    assert_eq!(timers.hold_time, Some(seconds(9)));
    assert_eq!(timers.keepalive, Some(seconds(3)));
    assert_eq!(read.graceful_restart.unwrap().restart_time, seconds(30));
    assert_eq!(read.families.values().map(|family| family.add_path_send).collect::<Vec<_>>(), [4, 0]);
    assert_eq!(read.families.values().map(|family| family.without_restart).collect::<Vec<_>>(), [false, true]);
    assert_eq!(read.as_path, AsPathSettings { private: PrivateAs::Remove, replace_peer: true });

    let bfd = read.bfd.unwrap();
    assert_eq!(bfd.receive_interval.as_millis(), 50);
    assert_eq!(bfd.transmit_interval.as_millis(), 60);
    assert_eq!(bfd.detect_multiplier, 5);
    assert_eq!(bfd.multihop_min_ttl, Some(254));
    assert!(bfd.strict);
    assert_eq!(read.source_address, Some("192.0.2.9".parse().unwrap()));
    assert_eq!(format!("{:?}", read.password), "Some(Plain(..))", "a password is never printed");
}

#[test]
fn a_neighbor_is_an_address_a_link_local_address_or_an_interface() {
    for (conf, want) in [
        (json!({"neighborAddress": "2001:db8::1", "peerAs": 1}), Some("2001:db8::1")),
        (json!({"neighborAddress": "fe80::1", "neighborInterface": "eth1", "peerAs": 1}), Some("fe80::1%eth1")),
        (json!({"neighborInterface": "eth1", "peerAs": 1}), Some("eth1")),
        (json!({"neighborAddress": "192.0.2.1", "neighborInterface": "eth1", "peerAs": 1}), Some("192.0.2.1")),
        (json!({"neighborAddress": "fe80::1", "peerAs": 1}), None),
        (json!({"neighborAddress": "0.0.0.0", "peerAs": 1}), None),
        (json!({"neighborAddress": "ff02::1", "peerAs": 1}), None),
        (json!({"neighborAddress": "leaf1", "peerAs": 1}), None),
        (json!({"neighborInterface": "a/b", "peerAs": 1}), None),
        (json!({"peerAs": 1}), None),
        (json!({"neighborDiscovery": "DefaultGateway", "dynamicAs": "External"}), Some("IPv4 default gateway")),
        (
            json!({"neighborDiscovery": "DefaultGatewayV6", "neighborInterface": "eth1", "peerAs": 1}),
            Some("IPv6 default gateway on eth1"),
        ),
        (json!({"neighborDiscovery": "Lldp", "neighborInterface": "eth1", "peerAs": 1}), None),
        (json!({"neighborDiscovery": "DefaultGateway", "dynamicAs": "Any"}), None),
        (json!({"neighborDiscovery": "DefaultGateway"}), None),
        (json!({"dynamicAs": "External"}), None),
    ] {
        let (read, problems) = read(json!({"conf": conf.clone()}));

        assert_eq!(read.as_ref().map(|peering| peering.neighbor.to_string()).as_deref(), want, "{conf}");
        let ordinary = read.as_ref().map(|peering| Peering::new(peering.neighbor.clone(), peering.asn));
        assert_eq!(read, ordinary, "all other fields have their defaults");
        assert_eq!(problems.is_empty(), want.is_some(), "{conf}: {problems:?}");
    }
}

#[test]
fn the_older_spelling_counts_if_the_newer_one_is_absent() {
    let (read, problems) =
        read(json!({"config": {"neighborAddress": "192.0.2.1", "peerAs": 65001}, "addPaths": {"sendMax": 3}}));
    assert_eq!(problems, [""; 0]);
    assert_eq!(read.unwrap().families[&IpFamily::V4].add_path_send, 3);
}

/// An issue names the wrong field. There is no session if the user would not want one without the field.
#[test]
fn an_invalid_field_is_reported() {
    struct Row {
        further: Value,
        field: &'static str,
        has_session: bool,
    }
    let rows = [
        Row { further: json!({"conf": {"peerAs": 0}}), field: "spec.conf.peerAs", has_session: false },
        Row {
            further: json!({"conf": {"authPassword": "x".repeat(81)}}),
            field: "spec.conf.authPassword",
            has_session: false,
        },
        Row {
            further: json!({"passwordSecretRef": {"key": "a"}}),
            field: "spec.passwordSecretRef.name",
            has_session: false,
        },
        Row {
            further: json!({"conf": {"authPassword": "a"}, "passwordSecretRef": {"name": "b"}}),
            field: "spec.conf.authPassword",
            has_session: true,
        },
        Row {
            further: json!({"conf": {"removePrivateAs": "SOME"}}),
            field: "spec.conf.removePrivateAs",
            has_session: true,
        },
        Row { further: json!({"sourceAddress": "2001:db8::1"}), field: "spec.sourceAddress", has_session: false },
        Row { further: json!({"sourceAddress": "eth0"}), field: "spec.sourceAddress", has_session: false },
        Row {
            further: json!({"ebgpMultihop": {"enabled": true, "multihopTtl": 256}}),
            field: "spec.ebgpMultihop.multihopTtl",
            has_session: true,
        },
        Row {
            further: json!({"ebgpMultihop": {"enabled": true}, "ttlSecurity": {"hops": 1}}),
            field: "spec.ebgpMultihop",
            has_session: true,
        },
        Row { further: json!({"ttlSecurity": {"hops": 300}}), field: "spec.ttlSecurity.hops", has_session: true },
        Row {
            further: json!({"timers": {"config": {"holdTime": "2"}}}),
            field: "spec.timers.config.holdTime",
            has_session: true,
        },
        Row {
            further: json!({"timers": {"config": {"holdTime": "soon"}}}),
            field: "spec.timers.config.holdTime",
            has_session: true,
        },
        Row {
            further: json!({"timers": {"config": {"connectRetry": "0"}}}),
            field: "spec.timers.config.connectRetry",
            has_session: true,
        },
        Row {
            further: json!({"transport": {"remotePort": -1}}),
            field: "spec.transport.remotePort",
            has_session: true,
        },
        Row {
            further: json!({"afiSafis": [{"config": {"family": {"afi": "AFI_L2VPN", "safi": "SAFI_EVPN"}}}, {}]}),
            field: "spec.afiSafis[0].config.family",
            has_session: true,
        },
        Row {
            further: json!({"afiSafis": [{"addPaths": {"config": {"sendMax": 256}}}]}),
            field: "spec.afiSafis[0].addPaths.config.sendMax",
            has_session: true,
        },
        Row {
            further: json!({"nodeSelector": {"matchExpressions": [{"key": "a", "operator": "Near"}]}}),
            field: "spec.nodeSelector",
            has_session: true,
        },
        Row {
            further: json!({"bfd": {"enabled": true, "receiveIntervalMilliseconds": 0}}),
            field: "spec.bfd.receiveIntervalMilliseconds",
            has_session: true,
        },
        Row {
            further: json!({"bfd": {"enabled": true, "detectMultiplier": 256}}),
            field: "spec.bfd.detectMultiplier",
            has_session: true,
        },
        Row {
            further: json!({"bfd": {"enabled": true, "minimumTtl": 0}}),
            field: "spec.bfd.minimumTtl",
            has_session: true,
        },
    ];

    for Row { further, field, has_session } in rows {
        let (read, problems) = read(with(further.clone()));

        assert_eq!(problems, [field], "{further}");
        assert_eq!(read.is_some(), has_session, "{further}");
    }

    let hold = with(json!({"timers": {"config": {"holdTime": "2"}}}));
    let security = with(json!({"ttlSecurity": {"hops": 300}}));
    assert_eq!(read(hold).0.unwrap().timers.hold_time, Some(seconds(3)));
    assert_eq!(read(security).0.unwrap().distance, Distance::Security(1), "a strict setting stays strict");
}

#[test]
fn a_passive_peer_with_a_password_needs_an_address() {
    let refused = json!({
        "conf": {"neighborInterface": "eth1", "peerAs": 1},
        "transport": {"passiveMode": true},
        "passwordSecretRef": {"name": "bgp"},
    });

    let (peering, problems) = read(refused.clone());

    assert_eq!(peering, None);
    assert_eq!(problems, ["spec.transport.passiveMode"]);

    for (field, correction) in [
        ("conf", json!({"neighborAddress": "fe80::1", "neighborInterface": "eth1", "peerAs": 1})),
        ("transport", Value::Null),
        ("passwordSecretRef", Value::Null),
    ] {
        let mut corrected = refused.clone();
        corrected[field] = correction;

        assert!(read(corrected).0.is_some(), "{field}");
    }
}

#[test]
fn without_a_served_family_there_is_no_session() {
    let spec = with(json!({"afiSafis": [{"config": {"family": {"afi": "AFI_LS", "safi": "SAFI_LS"}}}]}));
    let (read, problems) = read(spec);
    assert!(read.is_none());
    assert_eq!(problems, ["spec.afiSafis[0].config.family", "spec.afiSafis"]);
}

/// An issue names each field of OpenELB that is set but has no effect.
#[test]
fn a_field_without_effect_is_reported_and_the_session_runs() {
    for (further, field) in [
        (json!({"usingPortForward": true}), "spec.usingPortForward"),
        (json!({"conf": {"peerGroup": "leaves"}}), "spec.conf.peerGroup"),
        (json!({"conf": {"vrf": "red"}}), "spec.conf.vrf"),
        (json!({"conf": {"peerType": 1}}), "spec.conf.peerType"),
        (json!({"conf": {"routeFlapDamping": true}}), "spec.conf.routeFlapDamping"),
        (json!({"conf": {"sendCommunity": 2}}), "spec.conf.sendCommunity"),
        (json!({"conf": {"allowOwnAs": 1}}), "spec.conf.allowOwnAs"),
        (json!({"transport": {"mtuDiscovery": true}}), "spec.transport.mtuDiscovery"),
        (json!({"transport": {"remoteAddress": "192.0.2.7"}}), "spec.transport.remoteAddress"),
        (json!({"transport": {"tcpMss": 1400}}), "spec.transport.tcpMss"),
        (
            json!({"timers": {"config": {"minimumAdvertisementInterval": "5"}}}),
            "spec.timers.config.minimumAdvertisementInterval",
        ),
        (json!({"afiSafis": [{"config": {"enabled": false}}]}), "spec.afiSafis[0].config.enabled"),
        (
            json!({"afiSafis": [{}, {"addPaths": {"config": {"receive": true}}}]}),
            "spec.afiSafis[1].addPaths.config.receive",
        ),
        (json!({"gracefulRestart": {"enabled": true, "deferralTime": 360}}), "spec.gracefulRestart.deferralTime"),
        (json!({"gracefulRestart": {"enabled": true, "staleRoutesTime": 60}}), "spec.gracefulRestart.staleRoutesTime"),
        (json!({"gracefulRestart": {"enabled": true, "peerRestartTime": 60}}), "spec.gracefulRestart.peerRestartTime"),
        (
            json!({"gracefulRestart": {"enabled": true, "longlivedEnabled": true}}),
            "spec.gracefulRestart.longlivedEnabled",
        ),
        (json!({"gracefulRestart": {"enabled": true, "peerRestarting": true}}), "spec.gracefulRestart.peerRestarting"),
        (
            json!({"gracefulRestart": {"enabled": true, "localRestarting": true}}),
            "spec.gracefulRestart.localRestarting",
        ),
        (json!({"gracefulRestart": {"enabled": true, "mode": "x"}}), "spec.gracefulRestart.mode"),
    ] {
        let (read, problems) = read(with(further.clone()));

        assert_eq!(problems, [field], "{further}");
        assert!(read.is_some(), "{further}");
    }

    let nothing = json!({
        "usingPortForward": false,
        "conf": {"peerGroup": "", "vrf": "", "peerType": 0, "routeFlapDamping": false, "sendCommunity": 0, "allowOwnAs": 0,
                 "removePrivateAs": "NONE"},
        "transport": {"mtuDiscovery": false, "remoteAddress": "", "tcpMss": 0},
        "timers": {"config": {"minimumAdvertisementInterval": "0"}},
        "afiSafis": [{"config": {"enabled": true}, "addPaths": {"config": {"receive": false}}}],
        "gracefulRestart": {"enabled": true, "deferralTime": 0, "staleRoutesTime": 0, "peerRestartTime": 0, "mode": "",
                            "peerRestarting": false, "localRestarting": false, "longlivedEnabled": false},
    });
    assert_eq!(read(with(nothing)).1, [""; 0], "a field with its default value is no issue");
}

/// The description that `kubectl explain bgppeer.spec.PATH` shows, without its quotation marks.
fn description_in_crd(path: &str) -> String {
    let crd = ironlb_api::crds().into_iter().find(|crd| crd.spec.names.plural == "bgppeers").unwrap();
    let version = crd.spec.versions.iter().find(|version| version.storage).unwrap();
    let schema = serde_json::to_value(version.schema.as_ref().unwrap()).unwrap();

    let mut field = &schema["openAPIV3Schema"]["properties"]["spec"];
    for name in path.split('.') {
        field = &field["properties"][name];
    }
    field["description"].as_str().unwrap_or_default().replace(['`', '"'], "")
}

#[test]
fn only_a_peer_without_a_hold_time_and_a_keepalive_interval_has_the_short_default() {
    for (config, hold_time) in [
        (json!({}), None),
        (json!({"connectRetry": "1", "holdTime": "", "keepaliveInterval": " "}), None),
        (json!({"holdTime": "30"}), Some(30)),
        (json!({"holdTime": "0"}), Some(0)),
        (json!({"holdTime": "soon"}), Some(90)),
        (json!({"keepaliveInterval": "30"}), Some(90)),
        (json!({"holdTime": "180", "keepaliveInterval": "30"}), Some(180)),
    ] {
        let timers = read(with(json!({"timers": {"config": config}}))).0.unwrap().timers;

        assert_eq!(timers.hold_time, hold_time.map(seconds), "{config}");
    }
}

#[test]
fn descriptions_in_the_crd_name_the_defaults() {
    let features_without_settings = with(json!({
        "gracefulRestart": {"enabled": true},
        "ebgpMultihop": {"enabled": true},
        "bfd": {"enabled": true, "multihop": true},
        "passwordSecretRef": {"name": "a"},
    }));

    let defaults = read(features_without_settings).0.unwrap();

    let bfd = defaults.bfd.unwrap();
    let Some(Password::Secret { key, .. }) = &defaults.password else { panic!("{:?}", defaults.password) };
    let Distance::Ttl(ttl) = defaults.distance else { panic!("{:?}", defaults.distance) };
    for (path, default) in [
        ("timers.config.connectRetry", defaults.timers.connect_retry.as_secs().to_string()),
        ("timers.config.holdTime", defaults.timers.offered_hold_time().as_secs().to_string()),
        ("transport.remotePort", defaults.port.to_string()),
        ("ebgpMultihop.multihopTtl", ttl.to_string()),
        ("gracefulRestart.restartTime", defaults.graceful_restart.unwrap().restart_time.as_secs().to_string()),
        ("addPaths.sendMax", defaults.families[&IpFamily::V4].add_path_send.to_string()),
        ("bfd.receiveIntervalMilliseconds", bfd.receive_interval.as_millis().to_string()),
        ("bfd.transmitIntervalMilliseconds", bfd.transmit_interval.as_millis().to_string()),
        ("bfd.detectMultiplier", bfd.detect_multiplier.to_string()),
        ("bfd.minimumTtl", bfd.multihop_min_ttl.unwrap().to_string()),
        ("passwordSecretRef.key", key.to_string()),
    ] {
        let description = description_in_crd(path);
        let ending = format!("Default: {default}.");
        assert!(description.ends_with(&ending), "{path}: {description:?} must end with {ending:?}");
    }
}

#[test]
fn fixed_values_override_those_that_a_node_finds() {
    let conf = json!({"neighborDiscovery": "DefaultGateway", "dynamicAs": "External"});
    let (both, problems) = read(with(json!({"conf": conf, "sourceAddress": "192.0.2.9", "sourceInterface": "lo"})));
    assert_eq!(both, read(with(json!({"sourceAddress": "192.0.2.9"}))).0);
    assert_eq!(problems, ["spec.conf.neighborDiscovery", "spec.conf.dynamicAs", "spec.sourceInterface"]);
}

#[test]
fn invalid_source_interface_prevents_the_session() {
    assert_eq!(read(with(json!({"sourceInterface": "lo"}))).0.unwrap().source_interface, Some("lo".into()));
    assert_eq!(read(with(json!({"sourceInterface": "a/b"}))), (None, vec!["spec.sourceInterface".to_owned()]));
}

#[test]
fn the_settings_of_a_disabled_feature_do_not_change_the_session() {
    let plain = read(with(json!({}))).0.unwrap();

    for disabled in [
        json!({"gracefulRestart": {"enabled": false, "restartTime": 60}}),
        json!({"ebgpMultihop": {"enabled": false, "multihopTtl": 5}}),
        json!({"bfd": {"enabled": false, "strict": true}}),
    ] {
        let (peering, _) = read(with(disabled.clone()));

        assert_eq!(peering.unwrap(), plain, "{disabled}");
    }
}

#[test]
fn a_link_local_session_ignores_the_source_interface() {
    for conf in [
        json!({"neighborAddress": "fe80::1", "neighborInterface": "eth1", "peerAs": 1}),
        json!({"neighborInterface": "eth1", "peerAs": 1}),
    ] {
        let (peering, problems) = read(json!({"conf": conf, "sourceInterface": "lo"}));

        assert_eq!(peering.unwrap().source_interface, None, "{conf}");
        assert_eq!(problems, ["spec.sourceInterface"], "{conf}");
    }
}

#[test]
fn a_timer_may_have_a_unit() {
    let timers = |text: &str| {
        let config = json!({
            "holdTime": text, "keepaliveInterval": text, "connectRetry": text, "minimumAdvertisementInterval": "0s",
        });
        let (read, problems) = read(with(json!({"timers": {"config": config}})));
        (read.unwrap().timers, problems)
    };

    for (text, plain) in [("12s", "12"), (" 1m30s ", "90"), ("1.5m", "90"), ("9000ms", "9"), ("1h", "3600")] {
        assert_eq!(timers(text), (timers(plain).0, vec![]), "{text}");
    }
    for text in ["3500ms", "-12s", "19h", "1d", "s", "9999999999999999999999h"] {
        let (read, problems) = timers(text);
        let fallback = SessionTimers { hold_time: Some(seconds(90)), ..SessionTimers::default() };
        assert_eq!((read, problems.len()), (fallback, 3), "{text}");
    }
}
