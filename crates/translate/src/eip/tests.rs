use super::*;
use ironlb_model::{Operator, Reservee, ResourceVersion, RouteSettings, Selector, WallTime};
use serde_json::{Value, json};

fn read(spec: Value) -> (Eip, Vec<String>) {
    read_object(
        json!({"apiVersion": "network.kubesphere.io/v1alpha2", "kind": "Eip", "metadata": {"name": "pool"}, "spec": spec}),
    )
}

fn read_object(object: Value) -> (Eip, Vec<String>) {
    let (read, issues) = eip(&serde_json::from_value(object).unwrap());
    (read, issues.into_iter().map(|issue| format!("{}: {}", issue.field, issue.message)).collect())
}

fn ranges(pool: &Pool) -> Vec<String> {
    pool.ranges().iter().map(ToString::to_string).collect()
}

#[test]
fn an_eip_of_openelb_is_read() {
    let (read, issues) = read(json!({"address": "192.0.2.91-192.0.2.100", "interface": "eth0", "protocol": "layer2"}));

    assert_eq!(issues, [""; 0]);
    let span = Pool::new(&address::parse_list("192.0.2.91-192.0.2.100").0, &[]);
    assert_eq!(
        read,
        Eip {
            name: "pool".into(),
            uid: String::new(),
            version: ResourceVersion(0),
            created: WallTime(0),
            generation: 0,
            deleting: false,
            address_text: "192.0.2.91-192.0.2.100".to_owned(),
            pool: span.clone(),
            span,
            announcement: Announcement::Layer2,
            bgp_enabled: None,
            gateways: Vec::new(),
            preferred_nodes: Vec::new(),
            interface: InterfaceChoice::Named("eth0".into()),
            interfaces: vec![],
            conflict_detection: ConflictDetection::Enforce,
            disabled: false,
            priority: 0,
            namespaces: [].into(),
            namespace_selector: BTreeMap::new(),
            is_default: false,
            auto_assign: true,
            avoid_buggy_ips: false,
            node_addresses: [].into(),
            service_selector: None,
            node_selector: None,
            enforce_selectors: None,
            announced_services: AnnouncedServices::All,
            sharing: Sharing::Namespace,
            routes: RouteSettings::default(),
            reservations: Vec::new(),
            addresses_per_namespace: None,
            withholds: false,
            has_openelb_finalizer: false,
            status: EipStatus::default(),
        }
    );
}

#[test]
fn every_field_of_ironlb_is_read() {
    let (read, issues) = read(json!({
        "address": "192.0.2.0/29", "exclude": ["192.0.2.1", "192.0.2.4-192.0.2.5"], "autoAssign": false, "avoidBuggyIPs": true,
        "serviceSelector": {"matchLabels": {"tier": "edge"}},
        "nodeSelector": {"matchExpressions": [{"key": "rack", "operator": "In", "values": ["a", "b"]}]},
        "enforceSelectors": true, "sharing": "Cluster", "layer2": {"interfaces": ["eth1", "bond0"], "conflictDetection": "Warn"},
        "disable": true, "priority": -5, "namespaces": ["b", "a"], "namespaceSelector": {"team": "x"},
    }));

    assert_eq!(issues, [""; 0]);
    assert_eq!(ranges(&read.pool), ["192.0.2.0", "192.0.2.2-192.0.2.3", "192.0.2.6-192.0.2.7"]);
    assert_eq!(ranges(&read.span), ["192.0.2.0-192.0.2.7"]);
    assert!(!read.auto_assign);
    assert!(read.avoid_buggy_ips);
    assert_eq!(read.enforce_selectors, Some(true));
    assert!(read.disabled);
    assert_eq!(read.conflict_detection, ConflictDetection::Warn);
    assert_eq!(read.announcement, Announcement::Bgp);
    assert_eq!(read.priority, -5);
    assert_eq!(read.sharing, Sharing::Cluster);
    assert_eq!(read.interfaces, ["eth1".into(), "bond0".into()]);
    assert_eq!(read.service_selector, Some(Selector::labels([("tier".to_owned(), "edge".to_owned())].into())));
    let node = read.node_selector.unwrap();
    assert_eq!(node.expressions[0].operator, Operator::In);
    assert_eq!(node.expressions[0].values.len(), 2);
    assert_eq!(read.namespaces, ["a".into(), "b".into()].into());
    assert_eq!(read.namespace_selector, [("team".to_owned(), "x".to_owned())].into());
}

#[test]
fn bgp_is_enabled_by_the_protocol_or_by_its_field() {
    struct Row {
        protocol: Option<&'static str>,
        bgp: Value,
        protocols: &'static str,
        issues: usize,
    }
    let rows = [
        Row { protocol: Some("layer2"), bgp: json!({"enabled": true}), protocols: "layer2+bgp", issues: 0 },
        Row { protocol: Some("vip"), bgp: json!({"enabled": true}), protocols: "vip+bgp", issues: 0 },
        Row { protocol: Some("layer2"), bgp: json!({"enabled": false, "med": 1}), protocols: "layer2", issues: 0 },
        Row { protocol: Some("layer2"), bgp: json!({"med": 1}), protocols: "layer2", issues: 1 },
        Row { protocol: None, bgp: json!({"enabled": true}), protocols: "bgp", issues: 0 },
        Row { protocol: None, bgp: json!({"med": 1}), protocols: "bgp", issues: 0 },
    ];

    for Row { protocol, bgp, protocols, issues } in rows {
        let (read, found) = read(json!({"address": "192.0.2.1", "protocol": protocol, "bgp": bgp}));

        assert_eq!(read.protocols().as_str(), protocols, "{found:?}");
        assert_eq!(found.len(), issues, "{found:?}");
    }
}

#[test]
fn an_invalid_field_is_reported_and_gives_no_address_away() {
    struct Row {
        word: &'static str,
        want: ConflictDetection,
        problems: usize,
    }
    let (bad, issues) = read(json!({"address": "192.0.2.9-192.0.2.1"}));
    assert_eq!(issues, ["spec.address: the range 192.0.2.9-192.0.2.1 is reversed: use 192.0.2.1-192.0.2.9"]);
    assert!(bad.pool.ranges().is_empty());
    assert!(bad.span.ranges().is_empty());

    let (bad, issues) = read(json!({"address": "192.0.2.0/30", "exclude": ["192.0.2.1", "192.0.2.300"]}));
    assert_eq!(
        issues,
        [
            "spec.exclude[1]: \"192.0.2.300\" is not an IP address; until this is corrected, the Eip allocates no addresses"
        ]
    );
    assert!(bad.withholds, "the Eip gives out no address");
    assert_eq!(ranges(&bad.pool).len(), 2);
    assert_eq!(ranges(&bad.span), vec!["192.0.2.0-192.0.2.3".to_owned()]);

    let (bad, issues) =
        read(json!({"address": "192.0.2.1", "interface": "can_reach:gw", "layer2": {"interfaces": ["a b"]}}));
    assert_eq!(bad.interface, InterfaceChoice::Named("can_reach:gw".into()));
    assert_eq!(bad.interfaces, ["a b".into()]);
    assert_eq!(issues.len(), 2);
    assert!(issues[1].starts_with("spec.layer2.interfaces[0]: "), "{issues:?}");

    let rows = [
        Row { word: "", want: ConflictDetection::Enforce, problems: 0 },
        Row { word: "Enforce", want: ConflictDetection::Enforce, problems: 0 },
        Row { word: "Disabled", want: ConflictDetection::Disabled, problems: 0 },
        Row { word: "warn", want: ConflictDetection::Enforce, problems: 1 },
    ];

    for Row { word, want, problems } in rows {
        let (read, issues) = read(json!({"address": "192.0.2.1", "layer2": {"conflictDetection": word}}));

        assert_eq!(read.conflict_detection, want, "{word:?}: {issues:?}");
        assert_eq!(issues.len(), problems, "{word:?}: {issues:?}");
        assert!(
            issues.iter().all(|issue| issue.starts_with("spec.layer2.conflictDetection: invalid value \"warn\"")),
            "{issues:?}"
        );
    }

    let (bad, issues) = read(json!({"address": "192.0.2.1", "sharing": "Everyone",
        "nodeSelector": {"matchExpressions": [{"key": "rack", "operator": "Like", "values": ["a"]}]},
        "serviceSelector": {"matchExpressions": [{"key": "rack", "operator": "In"}]}}));
    assert_eq!(bad.sharing, Sharing::Never);
    assert_eq!(bad.node_selector, Some(Selector::never()));
    assert_eq!(bad.service_selector, Some(Selector::never()));
    assert_eq!(issues.len(), 3, "{issues:?}");
}

#[test]
fn announced_services_are_read() {
    let public = json!({"matchLabels": {"is": "public"}});
    let invalid = json!({"matchExpressions": [{"key": "is", "operator": "In"}]});
    let matching = AnnouncedServices::Matching(vec![Selector::labels([("is".into(), "public".into())].into())]);
    for (selectors, has_bgp, wanted, issue) in [
        (json!([]), true, AnnouncedServices::All, None),
        (json!([public]), true, matching.clone(), None),
        (json!([{"matchLabels": {"is": "a, b"}}]), true, AnnouncedServices::Unreadable, Some("not a valid value")),
        (json!([public, invalid]), true, AnnouncedServices::Unreadable, Some("[1]: operator In")),
        (json!([public]), false, matching, Some(": this setting has no effect")),
    ] {
        let spec = json!({"address": "192.0.2.1", "bgp": {"enabled": has_bgp}, "announcedServiceSelectors": selectors});

        let (read, issues) = read(spec.clone());

        assert_eq!(read.announced_services, wanted, "{spec}");
        assert_eq!(issues.len(), issue.iter().len(), "{spec}: {issues:?}");
        assert!(issues.iter().zip(issue).all(|(found, part)| found.contains(part)), "{spec}: {issues:?}");
    }
}

#[test]
fn announced_services_need_keys_and_values_that_kubernetes_accepts() {
    let (longest, too_long, long_prefix) = ("a".repeat(63), "a".repeat(64), format!("{}/a", "a".repeat(254)));
    let valid = [("a", ""), ("example.com/A_b.c-9", "A_b.c-9"), (&longest, &longest)];
    let invalid_keys = ["", "-a", "a/", "/a", "a/b/c", "A.com/a", "a_b/c", "a..b/c", &too_long, &long_prefix];
    let invalid = invalid_keys.map(|key| (key, "a")).into_iter().chain(["team/a", "a.", &too_long].map(|v| ("a", v)));

    for (key, value) in valid.into_iter().chain(invalid) {
        let expression = json!({"key": key, "operator": "In", "values": [value]});
        for selector in [json!({"matchLabels": {key: value}}), json!({"matchExpressions": [expression]})] {
            let (_, issues) = read(json!({"address": "192.0.2.1", "announcedServiceSelectors": [selector]}));

            assert_eq!(issues.is_empty(), valid.contains(&(key, value)), "{selector}: {issues:?}");
        }
    }
}

#[test]
fn reservations_quota_and_delay_are_read() {
    let (read, issues) = read(json!({
        "address": "192.0.2.0/28",
        "reservations": [
            {"address": "192.0.2.3", "namespace": "shop", "name": "web"},
            {"address": "192.0.2.8/30, 192.0.2.1", "serviceSelector": {"matchLabels": {"tier": "edge"}}},
            {"address": "192.0.2.4-192.0.2.5", "namespace": "shop", "serviceSelector": {}},
        ],
        "quota": {"addressesPerNamespace": 3},
    }));

    assert_eq!(issues, [""; 0]);
    let listed: Vec<(usize, Vec<String>)> =
        read.reservations.iter().map(|one| (one.index, ranges(&one.addresses))).collect();
    assert_eq!(
        listed,
        [
            (0, vec!["192.0.2.3".to_owned()]),
            (1, vec!["192.0.2.1".to_owned(), "192.0.2.8-192.0.2.11".to_owned()]),
            (2, vec!["192.0.2.4-192.0.2.5".to_owned()])
        ]
    );

    assert_eq!(read.reservations[0].reservee, Reservee::Service(ServiceId::new("shop", "web")));
    let edge = Selector::labels([("tier".to_owned(), "edge".to_owned())].into());
    assert_eq!(read.reservations[1].reservee, Reservee::Selected { namespace: None, selector: edge });
    let all = Reservee::Selected { namespace: Some("shop".into()), selector: Selector::default() };
    assert_eq!(read.reservations[2].reservee, all);
    assert_eq!(read.addresses_per_namespace, Some(3));
    assert!(!read.withholds);
}

#[test]
fn an_invalid_reservation_is_reported_and_blocks_its_address() {
    struct Row {
        entry: Value,
        message: &'static str,
        reservee_is_known: bool,
        withholds: bool,
    }
    let web = |address: &str| json!({"address": address, "namespace": "shop", "name": "web"});
    let rows = [
        Row {
            entry: web("192.0.2.300"),
            message: "[1].address: \"192.0.2.300\" is not an IP address; until",
            reservee_is_known: true,
            withholds: true,
        },
        Row {
            entry: json!({"namespace": "shop", "name": "web"}),
            message: "[1].address: the value is empty",
            reservee_is_known: true,
            withholds: true,
        },
        Row {
            entry: web("198.51.100.1"),
            message: "[1].address: this Eip does not allocate 198.51.100.1",
            reservee_is_known: true,
            withholds: false,
        },
        Row {
            entry: web("192.0.2.6-192.0.2.9"),
            message: "[1].address: this Eip does not allocate 192.0.2.8-192.0.2.9",
            reservee_is_known: true,
            withholds: false,
        },
        Row {
            entry: web("192.0.2.2"),
            message: "[1].address: this Eip does not allocate 192.0.2.2",
            reservee_is_known: true,
            withholds: false,
        },
        Row {
            entry: web("192.0.2.0-192.0.2.1"),
            message: "[1].address: 192.0.2.1 is also in spec.reservations[0]",
            reservee_is_known: true,
            withholds: false,
        },
        Row {
            entry: json!({"address": "192.0.2.3"}),
            message: "[1]: the reservation does not identify a Service",
            reservee_is_known: false,
            withholds: false,
        },
        Row {
            entry: json!({"address": "192.0.2.3", "namespace": "shop"}),
            message: "[1]: the reservation does not identify a Service",
            reservee_is_known: false,
            withholds: false,
        },
        Row {
            entry: json!({"address": "192.0.2.3", "name": "web"}),
            message: "[1]: the reservation has a name but no namespace",
            reservee_is_known: false,
            withholds: false,
        },
        Row {
            entry: json!({"address": "192.0.2.3", "namespace": "n", "name": "web", "serviceSelector": {}}),
            message: "[1]: the reservation has both name and serviceSelector",
            reservee_is_known: false,
            withholds: false,
        },
        Row {
            entry: json!({"address": "192.0.2.3", "serviceSelector": {"matchExpressions": [{"key": "a", "operator": "Like"}]}}),
            message: "[1]: invalid operator \"Like\"",
            reservee_is_known: false,
            withholds: false,
        },
    ];

    for Row { entry, message, reservee_is_known, withholds } in rows {
        let (bad, issues) = read(json!({
            "address": "192.0.2.0/29", "exclude": ["192.0.2.2"],
            "reservations": [{"address": "192.0.2.1", "namespace": "shop", "name": "db"}, entry],
        }));

        assert_eq!(issues.len(), 1, "{issues:?}");
        assert!(issues[0].starts_with(&format!("spec.reservations{message}")), "{issues:?}");
        assert_eq!(bad.reservations[1].reservee != Reservee::Unreadable, reservee_is_known, "{message}");
        assert_eq!(bad.withholds, withholds, "{message}");
        assert_eq!(ranges(&bad.reservations[0].addresses), ["192.0.2.1"], "the first entry has the address: {message}");
        assert!(!bad.reservations[1].addresses.contains("192.0.2.1".parse().unwrap()), "{message}");
    }
}

#[test]
fn an_invalid_quota_gives_no_address_away() {
    let (bad, issues) = read(json!({"address": "192.0.2.1", "quota": {"addressesPerNamespace": -1}}));
    assert_eq!(bad.addresses_per_namespace, Some(0));
    assert!(
        issues[0].starts_with("spec.quota.addressesPerNamespace: negative quota -1 is treated as 0: "),
        "{issues:?}"
    );

    let (fine, issues) = read(json!({"address": "192.0.2.1", "quota": {}}));
    assert_eq!(fine.addresses_per_namespace, None);
    assert_eq!(issues.len(), 0);
}

#[test]
fn only_the_value_true_makes_the_default_eip() {
    struct Row {
        value: &'static str,
        is_default: bool,
        problems: usize,
    }
    let rows = [
        Row { value: "true", is_default: true, problems: 0 },
        Row { value: "True", is_default: false, problems: 1 },
        Row { value: "false", is_default: false, problems: 0 },
        Row { value: "", is_default: false, problems: 0 },
        Row { value: "1", is_default: false, problems: 1 },
    ];

    for Row { value, is_default, problems } in rows {
        let (read, issues) = read_object(json!({"metadata": {"name": "pool", "annotations": {
            "eip.openelb.kubesphere.io/is-default-eip": value}}, "spec": {"address": "192.0.2.1"}}));

        assert_eq!(read.is_default, is_default, "{value:?}");
        assert_eq!(issues.len(), problems, "{value:?}");
    }
}

#[test]
fn the_status_of_openelb_is_read() {
    let (read, issues) = read_object(json!({
        "metadata": {"name": "pool", "finalizers": ["finalizer.ipam.kubesphere.io/v1alpha1"], "generation": 3},
        "spec": {"address": "192.0.2.1-192.0.2.3"},
        "status": {"occupied": true, "usage": 3, "poolSize": 3, "firstIP": "192.0.2.1", "lastIP": "192.0.2.3", "v4": true, "ready": true,
                   "used": {"192.0.2.1": "default/b;default/a;default/b", "192.0.2.2": "shop/web", "192.0.2.3": "", "x": "default/c", "192.0.2.9": "nonsense"}},
    }));

    assert_eq!(issues, [""; 0]);
    assert!(read.has_openelb_finalizer);
    assert_eq!(read.generation, 3);
    let used: Vec<String> = read
        .status
        .used
        .iter()
        .map(|(ip, ids)| format!("{ip}={}", ids.iter().map(ToString::to_string).collect::<Vec<_>>().join(";")))
        .collect();
    assert_eq!(used, ["192.0.2.1=default/a;default/b", "192.0.2.2=shop/web"]);
    assert!(read.status.has_unreadable_used);
    assert!(read.status.occupied);
    assert!(read.status.v4);
    assert!(read.status.ready);
    assert_eq!(read.status.usage, 3);
    assert_eq!(read.status.pool_size, 3);
}

#[test]
fn only_single_addresses_may_be_on_a_node() {
    struct Row {
        address: &'static str,
        is_allowed: bool,
        wanted: &'static str,
        issues: usize,
    }
    let rows = [
        Row {
            address: "192.0.2.1, 192.0.2.2/32, 192.0.2.3-192.0.2.9, 2001:db8::1",
            is_allowed: true,
            wanted: "192.0.2.1 192.0.2.2 2001:db8::1",
            issues: 0,
        },
        Row { address: "192.0.2.0/31", is_allowed: true, wanted: "", issues: 1 },
        Row { address: "192.0.2.1", is_allowed: false, wanted: "", issues: 0 },
    ];

    for Row { address, is_allowed, wanted, issues } in rows {
        let spec =
            api::EipSpec { address: address.to_owned(), allow_node_addresses: Some(is_allowed), ..Default::default() };

        let (read, found) = eip(&api::Eip::new("a", spec));

        let read: Vec<String> = read.node_addresses.iter().map(ToString::to_string).collect();
        assert_eq!(read.join(" ").as_str(), wanted, "{address}");
        assert_eq!(found.len(), issues, "{address}");
    }
}

#[test]
fn gateway_that_cannot_work_is_reported() {
    struct Row {
        gateways: Value,
        used: usize,
        issues: usize,
    }
    let rows = [
        Row { gateways: json!(["192.0.2.254"]), used: 1, issues: 0 },
        Row { gateways: json!(["192.0.2.254", "192.0.2.253"]), used: 1, issues: 1 },
        Row { gateways: json!(["0.0.0.0", "router"]), used: 0, issues: 2 },
        Row { gateways: json!(["127.0.0.1", "::1"]), used: 0, issues: 2 },
        Row { gateways: json!(["224.0.0.2", "ff02::2"]), used: 0, issues: 2 },
        Row { gateways: json!(["192.0.2.254", "fe80::1"]), used: 2, issues: 1 },
    ];

    for Row { gateways, used, issues } in rows {
        let (read, found) = read(json!({"address": "192.0.2.1", "gateways": gateways}));

        assert_eq!(read.gateways.len(), used, "{gateways}: {found:?}");
        assert_eq!(found.len(), issues, "{gateways}: {found:?}");
    }
}

#[test]
fn a_selector_for_the_existence_of_a_label_needs_no_values() {
    let expressions = json!([{"key": "edge", "operator": "Exists"}, {"key": "spare", "operator": "DoesNotExist"}]);

    let (read, issues) = read(json!({"address": "192.0.2.1", "nodeSelector": {"matchExpressions": expressions}}));

    assert_eq!(issues, [""; 0]);
    let selector = read.node_selector.unwrap();
    assert!(selector.matches(&[("edge", "")].into()));
    assert!(!selector.matches(&[("edge", ""), ("spare", "")].into()));
}

#[test]
fn each_list_of_addresses_may_have_lines_and_extra_commas() {
    let with = |list: &str| {
        let reservations = json!([{"address": list, "serviceSelector": {}}]);
        [
            read(json!({"address": list})),
            read(json!({"address": "10.0.0.0/8", "exclude": [list]})),
            read(json!({"address": "10.0.0.0/8", "reservations": reservations})),
        ]
    };

    for list in [
        "10.0.0.1,10.0.1.9/24,",
        "10.0.0.1, 10.0.1.9/24, ",
        "10.0.0.1\n10.0.1.9/24\n",
        "10.0.0.1\r\n10.0.1.9/24\r\n",
        "\n  10.0.0.1,\n\n  10.0.1.9/24,\n",
        ",10.0.0.1,,10.0.1.9/24",
    ] {
        assert_eq!(with(list), with("10.0.0.1,10.0.1.9/24"), "{list:?}");
    }
}

#[test]
fn value_without_an_effect_gets_a_warning_and_changes_no_address() {
    let labels = json!({"team": "data,search"});
    for (field, value, reported) in [
        ("exclude", json!(["10.0.1.2"]), Some("spec.exclude[0]")),
        ("exclude", json!(["fd00::2"]), Some("spec.exclude[0]")),
        ("namespaceSelector", labels.clone(), Some("spec.namespaceSelector")),
        ("namespaceSelector", json!({"team=data": ""}), Some("spec.namespaceSelector")),
        ("serviceSelector", json!({"matchLabels": labels}), Some("spec.serviceSelector")),
        ("namespaceSelector", json!({"example.com/team": "data", "empty": ""}), None),
    ] {
        let spec = json!({"address": "10.0.0.1-10.0.0.4", field: value});

        let (read, issues) = eip(&api::Eip::new("pool", serde_json::from_value(spec).unwrap()));

        let said: Vec<_> = issues.iter().map(|issue| (issue.field.as_str(), issue.reason)).collect();
        assert_eq!(said, Vec::from_iter(reported.map(|field| (field, IssueReason::Ignored))), "{value}");
        assert!(read.pool.size() == 4 && !read.withholds, "{value}");
    }
    assert_eq!(read(json!({"address": "10.0.0.1-10.0.0.4", "exclude": ["10.0.0.4-10.0.0.9"]})).1, [""; 0]);
}

#[test]
fn an_impossible_namespace_gets_a_warning_and_still_limits_the_eip() {
    let (longest, too_long) = ("a".repeat(63), "a".repeat(64));
    let possible = ["t2", "2-t", &longest].map(|name| (name, true));
    let impossible = ["t2, t3", "T2", " t2", "t2\n", "", "*", "a.b", "a_b", "-a", &too_long].map(|name| (name, false));

    for (name, is_possible) in possible.into_iter().chain(impossible) {
        let spec = json!({"address": "10.0.0.1", "namespaces": ["shop", name]});

        let (read, issues) = eip(&api::Eip::new("pool", serde_json::from_value(spec).unwrap()));

        assert_eq!(read.namespaces.len(), 2, "{name:?}");
        let said: Vec<_> = issues.iter().map(|issue| (issue.field.as_str(), issue.reason)).collect();
        assert_eq!(said, Vec::from_iter((!is_possible).then_some(("spec.namespaces[1]", IssueReason::Ignored))));
        assert!(issues.iter().all(|issue| issue.message.contains(&quoted(name))), "{issues:?}");
    }
}
