use super::*;
use ironlb_model::{Condition, ConditionStatus, Record, RequestSource, ResourceVersion, WallTime};
use serde_json::{Value, json};

fn read(value: Value) -> (Service, Vec<Issue>) {
    service(&serde_json::from_value(value).unwrap())
}

fn addresses(texts: &[&str]) -> Vec<IpAddr> {
    texts.iter().map(|text| text.parse().unwrap()).collect()
}

#[test]
fn the_service_of_the_quick_start_is_read() {
    let (read, issues) = read(json!({
        "metadata": {
            "name": "web", "namespace": "shop", "uid": "u-1", "resourceVersion": "4711", "creationTimestamp": "2026-01-02T03:04:05Z",
            "annotations": {
                "lb.kubesphere.io/v1alpha1": "openelb", "protocol.openelb.kubesphere.io/v1alpha1": "layer2",
                "eip.openelb.kubesphere.io/v1alpha2": "pool",
            },
            "labels": {"eip.openelb.kubesphere.io/v1alpha2": "pool", "app": "web"},
            "finalizers": ["service.kubernetes.io/load-balancer-cleanup", "finalizer.lb.kubesphere.io/v1alpha1"],
        },
        "spec": {
            "type": "LoadBalancer", "ipFamilies": ["IPv4"], "ipFamilyPolicy": "SingleStack", "externalTrafficPolicy": "Local",
            "healthCheckNodePort": 30123, "selector": {"app": "web"}, "sessionAffinity": "ClientIP",
            "clusterIPs": ["10.96.0.9"], "externalIPs": ["192.0.2.8"],
            "ports": [{"port": 80}, {"port": 53, "protocol": "UDP"}, {"port": 0}, {"port": 70000}, {"port": 1, "protocol": "DCCP"}],
        },
        "status": {
            "loadBalancer": {"ingress": [{"ip": "192.0.2.7", "ipMode": "VIP"}]},
            "conditions": [
                {"type": "ironlb.io/AddressAssigned", "status": "True", "reason": "Assigned", "message": "m",
                 "lastTransitionTime": "2026-01-02T03:04:06Z"},
                {"type": "example.org/Other", "status": "True", "reason": "R", "message": "m", "lastTransitionTime": "2026-01-02T03:04:05Z"},
            ],
        },
    }));

    assert_eq!(issues, []);
    assert_eq!(
        read,
        Service {
            id: ServiceId::new("shop", "web"),
            uid: "u-1".to_owned(),
            version: ResourceVersion(4711),
            created: WallTime(1_767_323_045),
            deleting: false,
            is_load_balancer: true,
            load_balancer_class: None,
            opt_in: OptIn::OpenElb,
            wanted_eip: Some("pool".into()),
            wanted_protocol: Some(Announcement::Layer2),
            requested: vec![],
            request_source: None,
            eip_source: Some(RequestSource::Annotation(4)),
            overruled_request: None,
            requested_unreadable: None,
            cluster_addresses: addresses(&["10.96.0.9"]).into(),
            external_ips: addresses(&["192.0.2.8"]),
            details: None,
            families: [IpFamily::V4].into(),
            family_policy: FamilyPolicy::SingleStack,
            traffic_policy: TrafficPolicy::Local,
            health_check_node_port: Some(30123),
            is_always_announced: false,
            has_affinity: true,
            has_openelb_request: true,
            source_ranges: None,
            unrestricted_families: Box::default(),
            has_ranges_only_in_annotation: false,
            has_node_ports: false,
            proxied: Some(Box::default()),
            ports: [Port { transport: Transport::Tcp, number: 80 }, Port { transport: Transport::Udp, number: 53 }]
                .into(),
            port_names: Box::default(),
            selector: [("app", "web")].into(),
            labels: [("app", "web"), ("eip.openelb.kubesphere.io/v1alpha2", "pool")].into(),
            eip_label: Some("pool".into()),
            has_openelb_finalizer: true,
            ingress: [IngressAddress::Ip("192.0.2.7".parse().unwrap())].into(),
            past: Past {
                record: Record::default(),
                trusted: Trusted::read(
                    vec![Condition {
                        kind: "ironlb.io/AddressAssigned".into(),
                        status: ConditionStatus::True,
                        reason: "Assigned".into(),
                        message: "m".to_owned(),
                    }],
                    Some(WallTime(1_767_323_046))
                )
            },
            status_writer: None,
        }
    );
}

#[test]
fn an_empty_service_requests_nothing() {
    let (read, issues) = read(json!({"metadata": {"name": "web", "namespace": "shop"}}));

    assert_eq!(issues, []);
    assert!(!read.is_load_balancer);
    assert_eq!(read.opt_in, OptIn::Absent);
    assert!(read.requested.is_empty());
    assert!(read.ingress.is_empty());
    assert_eq!(read.version, ResourceVersion(0));
}

#[test]
fn the_annotation_opts_in_only_with_its_exact_value() {
    for (value, want) in [
        ("openelb", OptIn::OpenElb),
        ("ironlb", OptIn::Ours),
        ("IronLB", OptIn::Mistaken),
        ("ironlb.io/ironlb", OptIn::Mistaken),
        ("porter", OptIn::Mistaken),
        ("OpenELB", OptIn::Mistaken),
        ("openelb ", OptIn::Mistaken),
        ("metallb", OptIn::Other),
        ("", OptIn::Absent),
    ] {
        let (read, _) = read(json!({"metadata": {"name": "s", "annotations": {"lb.kubesphere.io/v1alpha1": value}}}));
        assert_eq!(read.opt_in, want, "{value:?}");
    }
}

#[test]
fn the_annotation_counts_before_the_spec() {
    let none: Option<&str> = None;
    for (annotation, field, requested, unreadable) in [
        (none, none, &[][..], None),
        (None, Some("192.0.2.1"), &["192.0.2.1"], None),
        (Some("192.0.2.2"), Some("192.0.2.1"), &["192.0.2.2"], None),
        // As in OpenELB, an empty annotation counts and means any address.
        (Some(""), Some("192.0.2.1"), &[], None),
        (Some("2001:DB8::0:2, 192.0.2.2"), None, &["2001:db8::2", "192.0.2.2"], None),
        (Some("pool"), Some("192.0.2.1"), &[], Some("pool")),
        (None, Some("192.0.2.1-192.0.2.9"), &[], Some("192.0.2.1-192.0.2.9")),
    ] {
        let mut object = json!({"metadata": {"name": "s", "namespace": "d", "annotations": {}}, "spec": {}});
        if let Some(text) = annotation {
            object["metadata"]["annotations"]["eip.openelb.kubesphere.io/v1alpha1"] = json!(text);
        }
        if let Some(text) = field {
            object["spec"]["loadBalancerIP"] = json!(text);
        }

        let (read, issues) = read(object.clone());

        let source = annotation.map(|_| RequestSource::Annotation(3)).or(field.map(|_| RequestSource::LoadBalancerIp));
        assert_eq!(read.request_source, source, "{object}");
        let overruled = annotation.and(field).map(|text| text.parse().unwrap());
        assert_eq!(read.overruled_request, overruled, "{object}");
        assert_eq!(read.requested, addresses(requested), "{object}");
        assert_eq!(read.requested_unreadable.as_deref(), unreadable, "{object}");
        assert_eq!(issues.len(), usize::from(unreadable.is_some()), "{object}");
    }
}

#[test]
fn an_issue_names_the_service_the_field_and_the_correction() {
    let (_, issues) = read(json!({"metadata": {"name": "web", "namespace": "shop", "annotations": {
        "eip.openelb.kubesphere.io/v1alpha1": "192.0.2.0/24", "protocol.openelb.kubesphere.io/v1alpha1": "ospf"}}}));
    let mut said: Vec<String> = issues.iter().map(|i| format!("{}: {}: {}", i.object, i.field, i.message)).collect();
    said.sort();
    assert_eq!(
        said,
        [
            "Service shop/web: metadata.annotations[eip.openelb.kubesphere.io/v1alpha1]: invalid address request: \
             \"192.0.2.0/24\" is not an IP address",
            "Service shop/web: metadata.annotations[protocol.openelb.kubesphere.io/v1alpha1]: ignoring invalid protocol \
             \"ospf\": expected bgp, layer2 or vip",
        ]
    );
}

#[test]
fn addresses_are_read_in_every_form_and_other_texts_are_kept() {
    let (read, _) = read(json!({"metadata": {"name": "s"},
    "status": {"loadBalancer": {"ingress": [
        {"ip": "192.000.002.007"}, {"ip": "2001:DB8:0::7"}, {"ip": "::ffff:192.0.2.9"}, {"hostname": "lb.example.org"}, {"ip": "1.2..3"}, {},
    ]}}}));

    let foreign = |text: &str| IngressAddress::Foreign(text.to_owned());
    let ip = |text: &str| IngressAddress::Ip(text.parse().unwrap());
    assert_eq!(
        *read.ingress,
        [
            ip("192.0.2.7"),
            ip("2001:db8::7"),
            ip("192.0.2.9"),
            foreign("lb.example.org"),
            foreign("1.2..3"),
            foreign("")
        ]
    );
}

#[test]
fn the_other_writer_of_the_status_is_found_by_its_fields() {
    let entry = |manager: &str, subresource: &str, time: &str, fields: Value| {
        json!({"manager": manager, "operation": "Update", "subresource": subresource, "time": time, "apiVersion": "v1",
            "fieldsType": "FieldsV1", "fieldsV1": {"f:status": fields}})
    };
    let addresses = || json!({"f:loadBalancer": {"f:ingress": {}}});
    let (early, late) = ("2026-01-02T03:04:05Z", "2026-01-02T03:04:06Z");

    for (entries, want) in [
        (vec![], None),
        (vec![entry("ironlb-controller", "status", late, addresses())], None),
        (vec![entry("kubectl", "", late, addresses())], None),
        (
            vec![
                entry("ironlb-controller", "status", early, json!({"f:conditions": {}})),
                entry("other-lb", "status", early, addresses()),
            ],
            Some("other-lb"),
        ),
        (vec![entry("one", "status", early, addresses()), entry("two", "status", late, addresses())], Some("two")),
        (
            vec![entry("one", "status", early, addresses()), entry("two", "status", late, json!({"f:conditions": {}}))],
            Some("one"),
        ),
        (vec![entry("two", "status", late, json!({"f:conditions": {}}))], Some("two")),
    ] {
        let (read, _) = read(json!({"metadata": {"name": "web", "namespace": "shop", "managedFields": entries}}));

        assert_eq!(read.status_writer.as_deref(), want, "{entries:?}");
    }
}

#[test]
fn long_annotations_and_lists_do_not_reach_the_decisions() {
    let addresses: Vec<String> = (0..5000).map(|n| format!("10.0.{}.{}", n / 256, n % 256)).collect();
    let (addresses, names) = (addresses.join(","), "\u{e9},".repeat(20_000));
    let ports: Vec<_> = (1..=5000).map(|port| json!({"port": port})).collect();
    let object = json!({
        "metadata": {"name": "s", "namespace": "n", "annotations": {
            annotation::WANTED_EIP: names, annotation::WANTED_ADDRESS: addresses,
            annotation::ALLOCATION: addresses}},
        "spec": {"type": "LoadBalancer", "ports": ports},
        "status": {"loadBalancer": {"ingress": [{"ip": "10.0.19.135"}]}},
    });

    let (read, issues) = service(&serde_json::from_value(object).unwrap());

    assert!(issues.iter().any(|issue| issue.field.contains(annotation::WANTED_EIP)), "{issues:?}");
    assert_eq!(read.ports.len(), 5000, "the controller compares all ports");
    let size = |service: &Service| format!("{service:?}{issues:?}").len();
    assert!(size(&Service { ports: [].into(), ..read.clone() }) < 8000);
    assert!(size(&read.trimmed().unwrap()) < 8000);
}

#[test]
fn misspelled_annotation_of_ironlb_or_metallb_is_reported() {
    struct Row {
        name: &'static str,
        value: &'static str,
        issues: usize,
    }
    let rows = [
        Row { name: "ironlb.io/eip", value: "a", issues: 0 },
        Row { name: "ironlb.io/pool", value: "a", issues: 1 },
        Row { name: "ironlb.io/announce", value: "Always", issues: 0 },
        Row { name: "ironlb.io/announce", value: "true", issues: 1 },
        Row { name: "ironlb.io/allocation", value: "{}", issues: 0 },
        Row { name: "metallb.io/loadBalancerIPs", value: "10.0.0.1", issues: 0 },
        Row { name: "metallb.io/loadBalancerIP", value: "10.0.0.1", issues: 1 },
        Row { name: "metallb.io/ip-allocated-from-pool", value: "a", issues: 0 },
        Row { name: "metallb.universe.tf/allow-shared-ip", value: "a", issues: 0 },
        Row { name: "metallb.universe.tf/loadbalancerIPs", value: "10.0.0.1", issues: 1 },
        Row { name: "metallb.universe.tf/ip-allocated-from-pool", value: "a", issues: 0 },
        Row { name: "example.org/metallb.io", value: "a", issues: 0 },
    ];

    for Row { name, value, issues } in rows {
        let object = serde_json::from_value(json!({"metadata": {"annotations": {name: value}}})).unwrap();

        let reasons: Vec<_> = service(&object).1.iter().map(|issue| issue.reason).collect();
        assert_eq!(reasons, vec![IssueReason::Ignored; issues], "{name}: {value}");
    }
}

#[test]
fn the_annotation_of_calico_is_read_but_is_no_request() {
    let annotations = json!({"projectcalico.org/loadBalancerIPs": r#"["192.0.2.7", "2001:db8::7"]"#});
    let (read, _) = read(json!({"metadata": {"annotations": annotations}}));
    assert!(read.requested.is_empty());
    assert_eq!(read.details.unwrap().of_calico.to_vec(), addresses(&["192.0.2.7", "2001:db8::7"]));
}

#[test]
fn a_family_is_unrestricted_only_if_kube_proxy_admits_all_its_clients() {
    struct Row {
        ranges: Vec<&'static str>,
        admits_all_v4: bool,
        admits_all_v6: bool,
    }
    let after_many = |last| [vec!["192.0.2.0/24"; MAX_SOURCE_RANGES], vec![last]].concat();
    let rows = [
        Row { ranges: vec![], admits_all_v4: true, admits_all_v6: true },
        Row { ranges: vec![" 0.0.0.0/0 "], admits_all_v4: true, admits_all_v6: true },
        Row { ranges: vec!["0.0.0.0/0", "2001:db8::/32"], admits_all_v4: true, admits_all_v6: false },
        Row { ranges: vec!["192.0.2.0/24", "::/0"], admits_all_v4: false, admits_all_v6: true },
        Row { ranges: vec!["192.0.2.0/24"], admits_all_v4: false, admits_all_v6: true },
        Row { ranges: vec!["0.0.0.0/0", "2001:0db8:00000::/48"], admits_all_v4: false, admits_all_v6: false },
        Row { ranges: vec!["::ffff:192.0.2.0/120"], admits_all_v4: false, admits_all_v6: false },
        Row { ranges: vec!["::ffff:192.0.2.0/0"], admits_all_v4: false, admits_all_v6: false },
        Row { ranges: after_many("0.0.0.0/0"), admits_all_v4: true, admits_all_v6: true },
        Row { ranges: after_many("invalid"), admits_all_v4: false, admits_all_v6: false },
    ];

    for Row { ranges, admits_all_v4, admits_all_v6 } in rows {
        let (service, _) = read(json!({"spec": {"loadBalancerSourceRanges": ranges}}));

        assert_eq!(service.admits_all_clients(IpFamily::V4), admits_all_v4, "{ranges:?}");
        assert_eq!(service.admits_all_clients(IpFamily::V6), admits_all_v6, "{ranges:?}");
    }
}

#[test]
fn family_is_closed_if_only_the_other_one_has_ranges_and_none_is_a_default_route() {
    let after_many = |last| [vec!["192.0.2.0/24"; MAX_SOURCE_RANGES], vec![last]].concat();
    for (ranges, closed) in [
        (vec![], None),
        (vec!["192.0.2.0/24"], Some(IpFamily::V6)),
        (vec![" 192.000.002.0/24 "], Some(IpFamily::V6)),
        (vec!["::ffff:192.0.2.0/120"], Some(IpFamily::V6)),
        (vec!["2001:db8::/32"], Some(IpFamily::V4)),
        (vec!["192.0.2.0/24", "::1/128"], None),
        (vec!["192.0.2.0/24", "0.0.0.0/0"], None),
        (vec!["::/0"], None),
        (after_many("0.0.0.0/0"), None),
        (after_many("::1/128"), None),
    ] {
        let (service, _) = read(json!({"spec": {"loadBalancerSourceRanges": ranges}}));

        let found: Vec<IpFamily> = IpFamily::ALL.into_iter().filter(|family| service.is_closed(*family)).collect();
        assert_eq!(found, Vec::from_iter(closed), "{ranges:?}");
    }
}

#[test]
fn annotation_with_source_ranges_is_reported_unless_the_field_has_ranges() {
    for (value, field, is_reported) in
        [("10.0.0.0/8", vec![], true), ("10.0.0.0/8", vec!["10.0.0.0/8"], false), (" ", vec![], false)]
    {
        let annotations = json!({"service.beta.kubernetes.io/load-balancer-source-ranges": value});
        let object = json!({"metadata": {"annotations": annotations}, "spec": {"loadBalancerSourceRanges": field}});

        let (_, issues) = read(object);

        let reasons: Vec<IssueReason> = issues.iter().map(|issue| issue.reason).collect();
        assert_eq!(reasons, Vec::from_iter(is_reported.then_some(IssueReason::Ignored)), "{value:?} {field:?}");
    }
}

#[test]
fn annotation_is_the_only_allowlist_without_the_field_and_without_a_default_route() {
    for (value, field, is_only_allowlist) in [
        ("10.0.0.0/8", vec![], true),
        (" 10.0.0.0/8 , 2001:db8::/32 ", vec![], true),
        ("10.0.0.0/8", vec!["10.0.0.0/8"], false),
        ("10.0.0.0/8, 0.0.0.0/0", vec![], false),
        ("::/0", vec![], false),
        (" ", vec![], false),
    ] {
        let annotations = json!({"service.beta.kubernetes.io/load-balancer-source-ranges": value});
        let object = json!({"metadata": {"annotations": annotations}, "spec": {"loadBalancerSourceRanges": field}});

        let (service, _) = read(object);

        assert_eq!(service.has_ranges_only_in_annotation, is_only_allowlist, "{value:?} {field:?}");
    }
}

#[test]
fn ip_mode_is_unknown_if_no_entry_has_one() {
    let address = "192.0.2.7";
    for (mode, proxied) in
        [(None, None), (Some("VIP"), Some(vec![])), (Some("Proxy"), Some(vec![address.parse().unwrap()]))]
    {
        let ingress = json!([{"hostname": "lb.example.org"}, {"ip": address, "ipMode": mode}]);

        let (service, _) = read(json!({"status": {"loadBalancer": {"ingress": ingress}}}));

        assert_eq!(service.proxied.map(Vec::from), proxied, "{mode:?}");
    }
}
