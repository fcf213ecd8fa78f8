//! The converted objects under ironlb's allocator, and `--check`.

use std::sync::Arc;

use ironlb_ipam::{Overlay, plan};
use ironlb_model::{
    Labels, Namespace, OtherLoadBalancer, Product, ReportedInterface, Request, Service, Severity, Snapshot,
};
use ironlb_translate as translate;

use super::*;
use crate::check::{Record, Row, after, applied_objects, before, interfaces, suppose, wider_exposure};

/// A Service under MetalLB.
#[derive(Clone, Copy)]
struct TestService {
    /// `NAMESPACE/NAME`.
    id: &'static str,
    port: u16,
    held: Option<&'static str>,
    requested: Option<&'static str>,
    has_sharing_key: bool,
}

const fn pending(id: &'static str) -> TestService {
    TestService { id, port: 1, held: None, requested: None, has_sharing_key: false }
}

const fn holding(id: &'static str, address: &'static str) -> TestService {
    TestService { held: Some(address), ..pending(id) }
}

impl TestService {
    const fn requesting(self, address: &'static str) -> Self {
        Self { requested: Some(address), ..self }
    }

    const fn on_port(self, port: u16) -> Self {
        Self { port, ..self }
    }

    const fn with_sharing_key(self) -> Self {
        Self { has_sharing_key: true, ..self }
    }
}

fn service(&TestService { id, port, held, requested, has_sharing_key }: &TestService) -> Arc<Service> {
    let (namespace, name) = id.split_once('/').unwrap();
    let key = has_sharing_key.then(|| json!({"metallb.universe.tf/allow-shared-ip": "k"}));
    let object = json!({
        "metadata": {"namespace": namespace, "name": name, "annotations": key},
        "spec": {"type": "LoadBalancer", "ipFamilies": ["IPv4"], "ports": [{"port": port}], "loadBalancerIP": requested},
        "status": {"loadBalancer": {"ingress": held.map(|ip| [json!({"ip": ip})])}},
    });
    Arc::new(translate::service(&serde_json::from_value(object).unwrap()).0)
}

/// A cluster with these Services, and the Eips that the conversion makes. It has seen the Services `seen`.
fn snapshot(lines: &[&str], seen: &[TestService], services: &[TestService]) -> Snapshot {
    let cluster = Cluster { services: Some(seen.iter().map(service).collect()), ..Cluster::default() };
    let services = services
        .iter()
        .map(service)
        .map(|service| (service.id.clone(), service))
        .collect::<std::collections::BTreeMap<_, _>>()
        .into();
    let mut snapshot = Snapshot { services, ..Snapshot::default() };
    suppose(&mut snapshot, &of_files(&[("f.yaml", &yaml(lines))], Some(&cluster)), false);
    snapshot
}

fn assert_rows(name: &str, rows: &[Row], wanted: &[&str]) {
    let fits = |(row, wanted): (&Row, &&str)| {
        row.result.starts_with(wanted) && (row.severity == Severity::Error) == wanted.starts_with(char::is_uppercase)
    };
    assert!(
        rows.len() == wanted.len() && rows.iter().zip(wanted).all(fits),
        "{name}: wanted {wanted:?}, got {rows:#?}"
    );
}

#[test]
fn new_services_follow_the_order_of_metallb_but_never_leave_their_bound_pools() {
    let pools = [
        "IPAddressPool a-for-all {addresses: [10.0.3.1-10.0.3.2]}",
        "IPAddressPool b-without-priority {addresses: [10.0.2.1/32], serviceAllocation: {namespaces: [t]}}",
        "IPAddressPool c-first {addresses: [10.0.1.1/32], serviceAllocation: {namespaces: [t], priority: 50}}",
        "IPAddressPool d-on-request {addresses: [10.0.4.1/32], autoAssign: false, serviceAllocation: {namespaces: [t]}}",
        "IPAddressPool e-empty-allocation {addresses: [10.0.5.1/32], serviceAllocation: {}}",
        "IPAddressPool f-only-priority {addresses: [10.0.6.1/32], serviceAllocation: {priority: 60}}",
    ];
    let services = [
        pending("t/a"),
        pending("t/b"),
        pending("t/c"),
        pending("u/a"),
        pending("u/b"),
        pending("u/c"),
        pending("u/d").requesting("10.0.4.1"),
    ];

    let plan = plan(&snapshot(&pools, &[], &services), &Overlay::default());

    let got: Vec<String> =
        plan.services.iter().map(|one| one.verdict.addresses().map(|a| a.to_string()).collect()).collect();
    assert_eq!(got, ["10.0.1.1", "10.0.2.1", "", "10.0.6.1", "10.0.5.1", "10.0.3.1", ""]);
}

#[test]
fn service_that_its_pool_refuses_is_a_warning_that_hides_no_error() {
    let pool = ["IPAddressPool p {addresses: [192.0.2.0/24], serviceAllocation: {namespaces: [other]}}"];
    let mut site = snapshot(
        &pool,
        &[],
        &[
            holding("a/x", "192.0.2.7"),
            holding("a/y", "192.0.2.8").requesting("10.9.9.9"),
            holding("a/z", "192.0.2.9").requesting("192.0.2.9"),
        ],
    );
    site.namespaces.insert("a".into(), Arc::new(Namespace { name: "a".into(), labels: Labels::default() }));

    let rows = before(&Record::default().renewed(&site, None), site);

    let warning = "keeps its address: NoLongerAdmitted";
    assert_rows("refused", &rows, &[warning, "AT RISK", warning]);
}

#[test]
fn refusal_names_the_annotation_that_the_service_has() {
    const OF_METALLB: &str = "metallb.io/address-pool";
    let mut site = snapshot(&[POOL], &[], &[pending("a/x")]);
    for service in site.services.values_mut().map(Arc::make_mut) {
        service.wanted_eip = Some("typo".into());
        service.eip_source = Request::Eip.annotations().find(|(_, name)| *name == OF_METALLB).map(|(source, _)| source);
    }

    let rows = before(&Record::default().renewed(&site, None), site);

    assert!(rows[0].result.ends_with(&format!("correct annotation {OF_METALLB}")), "{}", rows[0].result);
}

#[test]
fn node_ports_beside_an_allowlist_are_a_warning() {
    for (has_node_ports, wanted) in [(true, vec![Severity::Warning]), (false, vec![])] {
        let mut site = snapshot(&[POOL], &[], &[holding("a/x", "192.0.2.7")]);
        for service in site.services.values_mut().map(Arc::make_mut) {
            service.source_ranges = Some(["192.0.2.0/24".parse().unwrap()].into());
            service.families = [ironlb_model::IpFamily::V4].into();
            service.has_node_ports = has_node_ports;
        }

        let lines = crate::check::node_ports(&Record::default().renewed(&site, None), &site);

        assert!(lines.iter().all(|(_, text)| text.starts_with("Service a/x: the Service's node ports bypass")));
        assert_eq!(Vec::from_iter(lines.into_iter().map(|(severity, _)| severity)), wanted);
    }
}

#[test]
fn address_of_a_family_without_source_ranges_fails_the_check() {
    for (range, wanted) in [("2001:db8::/32", "AT RISK: SourceRangesIncomplete"), ("192.0.2.0/24", "same")] {
        let mut site = snapshot(&[POOL], &[], &[holding("a/x", "192.0.2.7")]);
        for service in site.services.values_mut() {
            Arc::make_mut(service).source_ranges = Some([range.parse().unwrap()].into());
        }

        let rows = before(&Record::default().renewed(&site, None), site);

        assert_rows(range, &rows, &[wanted]);
    }
}

#[test]
fn before_the_migration_each_change_is_named() {
    const SHARED: [TestService; 2] = [
        holding("a/x", "192.0.2.1").requesting("192.0.2.1"),
        holding("b/x", "192.0.2.1").on_port(2).requesting("192.0.2.1"),
    ];
    const KEYED: [TestService; 2] =
        [holding("a/x", "192.0.2.1").with_sharing_key(), holding("b/x", "192.0.2.1").on_port(2).with_sharing_key()];
    type Services<'a> = &'a [TestService];
    let table: &[(&str, Services<'_>, Services<'_>, &[&str])] = &[
        ("shared by key", &KEYED, &KEYED, &["same, shared by 2", "same, shared by 2"]),
        (
            "held, pending and refused",
            &[],
            &[holding("a/x", "192.0.2.7"), pending("a/y"), pending("a/z").requesting("10.9.9.9")],
            &["same", "gets a new", "still has no"],
        ),
        ("address outside the pool", &[], &[holding("a/x", "10.9.9.9")], &["ADDRESS CHANGES"]),
        ("request outside the pool", &[], &[holding("a/x", "192.0.2.7").requesting("10.9.9.9")], &["AT RISK"]),
        ("shared across namespaces without a key", &SHARED, &SHARED, &["SHARING CHANGES", "SHARING CHANGES"]),
        (
            "a pending Service joins",
            &[],
            &[SHARED[0], pending("a/y").on_port(2).requesting("192.0.2.1")],
            &["SHARING CHANGES: a/y joins 192.0.2.1", "gets a new"],
        ),
        ("sharing began after the conversion", &[], &KEYED, &["SHARING CHANGES", "SHARING CHANGES"]),
    ];

    for (row, seen, services, wanted) in table {
        let mut snapshot = snapshot(&[POOL], seen, services);
        let metallb = OtherLoadBalancer { product: Product::MetalLb, object: String::new(), serves_classless: true };
        snapshot.other_load_balancers.push(metallb);
        let record = Record::default().renewed(&snapshot, None);

        assert_rows(row, &before(&record, snapshot.clone()), wanted);

        snapshot.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
        assert_rows(row, &before(&record, snapshot), &vec!["NOT SERVED"; wanted.len()]);
    }
}

#[test]
fn an_aggregate_is_lost_for_a_service_with_the_policy_local() {
    use ironlb_model::TrafficPolicy as Policy;
    struct Case {
        what: &'static str,
        aggregation_length: u8,
        seen: Option<(TestService, Policy)>,
        loss: Option<&'static str>,
    }
    let cases = [
        Case { what: "Services not read", aggregation_length: 24, seen: None, loss: Some("Local") },
        Case {
            what: "policy Local",
            aggregation_length: 24,
            seen: Some((holding("a/x", "192.0.2.7"), Policy::Local)),
            loss: Some("affects a/x"),
        },
        Case {
            what: "policy Cluster",
            aggregation_length: 24,
            seen: Some((holding("a/x", "192.0.2.7"), Policy::Cluster)),
            loss: None,
        },
        Case {
            what: "another pool",
            aggregation_length: 24,
            seen: Some((holding("a/x", "10.9.9.9"), Policy::Local)),
            loss: None,
        },
        Case { what: "no aggregate", aggregation_length: 32, seen: None, loss: None },
    ];

    for Case { what, aggregation_length, seen, loss } in cases {
        let services = seen.map(|(one, traffic_policy)| {
            vec![Arc::new(Service { traffic_policy, ..Arc::unwrap_or_clone(service(&one)) })]
        });
        let routed = format!("BGPAdvertisement b {{aggregationLength: {aggregation_length}}}");
        let text = yaml(&[POOL, PEER, &routed, &speaker("", "0.15.2", &[])]);

        let converted = of_files(&[("a.yaml", &text)], Some(&Cluster { services, ..Cluster::default() }));

        assert_notes(what, &converted, Level::Loss, loss.as_slice());
    }
}

#[test]
fn only_a_loss_that_widens_exposure_fails_the_check_until_it_is_accepted() {
    let table: &[(&[&str], Option<&str>)] = &[
        (&["BGP serviceSelectors: [matchLabels: {a: x}]", "L2 serviceSelectors: [matchLabels: {a: x}]"], None),
        (&["BGP serviceSelectors: [matchLabels: {a: x}]", "L2 "], Some("single list of announced Services")),
        (&["L2 serviceSelectors: [matchLabels: {a: x}]", "BGP "], Some("single list of announced Services")),
        (&["L2 interfaces: [e0, e1]"], None),
        (&["L2 interfaces: [e0]", "L2 interfaces: [e1], SOME"], Some("also answer on e1")),
        (&["L2 interfaces: [e0]", "L2 SOME"], Some("any interface")),
        (&["L2 ", "BGP SOME"], Some("also advertise by BGP")),
        (&["L2 SOME", "BGP "], None),
        (&["BGP peers: [s]", "BGP peers: [r], SOME"], Some("routes of a1")),
        (&["BGP ", "BGP localPref: 7, SOME"], None),
        (&["BGP aggregationLength: 24"], Some("peer r gets a host route")),
        (&["BGP aggregationLengthV6: 64"], None),
        (&["BGP aggregationLength: 24", "BGP communities: ['65535:65281']"], None),
        (&["BGP aggregationLength: 24", "BGP communities: ['65535:65281'], peers: [s]"], Some("peer r gets a host")),
    ];
    let mut local = service(&holding("a/x", "192.0.2.7"));
    Arc::make_mut(&mut local).traffic_policy = ironlb_model::TrafficPolicy::Local;
    let cluster = Cluster { services: Some(vec![local]), ..Cluster::default() };

    for (advertisements, wanted) in table {
        let mut text = yaml(&[POOL, PEER]);
        for (number, line) in advertisements.iter().enumerate() {
            let (kind, spec) = line.split_once(' ').unwrap();
            let spec = spec.replace("SOME", "nodeSelectors: [matchLabels: {a: x}]");
            text = yaml(&[&text, &format!("{kind}Advertisement a{number} {{{spec}}}")]);
        }

        let converted = of_files(&[("f.yaml", &text)], Some(&cluster));

        for (is_accepted, severity) in [(false, Severity::Error), (true, Severity::Warning)] {
            match (wider_exposure(&converted, &[], is_accepted).as_slice(), wanted) {
                ([], None) => {}
                ([(found, line)], Some(wanted)) if *found == severity && line.contains(wanted) => {}
                (lines, _) => panic!("{advertisements:?}: wanted {severity:?} {wanted:?}, got {lines:?}"),
            }
        }
    }
}

#[test]
fn a_lost_aggregate_widens_exposure_for_a_peer_that_gets_no_host_routes() {
    struct Case {
        pool: &'static str,
        aggregate_to: &'static str,
        host_routes_to: &'static str,
        wanted_lines: usize,
    }
    let range = "IPAddressPool p {addresses: [192.0.2.10-192.0.2.200]}";
    let without_local_services = Cluster { services: Some(Vec::new()), ..Cluster::default() };
    let cases = [
        Case { pool: range, aggregate_to: "r", host_routes_to: "s", wanted_lines: 1 },
        Case { pool: range, aggregate_to: "r", host_routes_to: "r", wanted_lines: 0 },
        Case { pool: range, aggregate_to: "s", host_routes_to: "s", wanted_lines: 0 },
        Case { pool: POOL, aggregate_to: "r", host_routes_to: "s", wanted_lines: 0 },
    ];

    for Case { pool, aggregate_to, host_routes_to, wanted_lines } in cases {
        let aggregate = format!("BGPAdvertisement a {{aggregationLength: 26, peers: [{aggregate_to}]}}");
        let hosts = format!("BGPAdvertisement h {{communities: ['65535:65281'], peers: [{host_routes_to}]}}");
        let text = yaml(&[pool, PEER, &aggregate, &hosts]);

        let lines = wider_exposure(&of_files(&[("f.yaml", &text)], Some(&without_local_services)), &[], false);

        assert_eq!(lines.len(), wanted_lines, "{text}\n{lines:?}");
        assert!(lines.iter().all(|(_, line)| line.contains("peer r gets host routes")), "{lines:?}");
    }
}

#[test]
fn the_record_survives_a_cleared_status() {
    let record = Record::default().renewed(&snapshot(&[POOL], &[], &[holding("a/x", "192.0.2.7")]), None);
    let cleared = snapshot(&[POOL], &[], &[pending("a/x")]);
    assert_eq!(Record::parse(&record.renewed(&cleared, None).text()), Ok(record.clone()));
    assert_rows("cleared status", &before(&record, cleared), &["ADDRESS CHANGES"]);
    assert_eq!(Record::parse("# x\na/x nothing"), Err(2));
}

#[test]
fn after_the_migration_each_address_must_be_the_same_and_announced() {
    let record = Record::parse("a/x 192.0.2.7").unwrap();
    let answers = json!({"owned": [{"vip": "192.0.2.7", "interface": "e0"}]});
    let withholds = |reason| json!({"withheld": [{"vip": "192.0.2.7", "reason": reason, "message": "m"}]});

    for (row, service, status, wanted) in [
        ("announced", holding("a/x", "192.0.2.7"), json!({"layer2": answers}), "same, announced"),
        ("no report", holding("a/x", "192.0.2.7"), json!({}), "NOT ANNOUNCED"),
        ("no endpoints", holding("a/x", "192.0.2.7"), withholds("NoEndpoints"), "same, no announcement"),
        ("another address", holding("a/x", "192.0.2.8"), json!({"layer2": answers}), "ADDRESS CHANGED"),
        ("no address", pending("a/x"), json!({}), "ADDRESS CHANGED"),
        ("deleted", holding("a/y", "192.0.2.7"), json!({"layer2": answers}), "GONE"),
    ] {
        let snapshot = with_speaker(snapshot(&[POOL, "L2Advertisement l {}"], &[], &[service]), status);

        assert_rows(row, &after(&record, &snapshot), &[wanted]);
    }

    let joined = [
        holding("a/x", "192.0.2.7").requesting("192.0.2.7"),
        holding("a/new", "192.0.2.7").on_port(2).requesting("192.0.2.7"),
    ];
    let snapshot =
        with_speaker(snapshot(&[POOL, "L2Advertisement l {}"], &joined, &joined), json!({"layer2": answers}));
    assert_rows("a new Service joins", &after(&record, &snapshot), &["SHARING CHANGED: a/new joins"]);
}

#[test]
fn service_that_metallb_hides_too_is_shown_and_is_no_problem() {
    let objects = [POOL, "L2Advertisement l {serviceSelectors: [matchLabels: {a: x}]}"];
    let snapshot = snapshot(&objects, &[], &[holding("a/x", "192.0.2.7")]);
    let record = Record::parse("a/x 192.0.2.7").unwrap();

    let lines = applied_objects(&record, &snapshot, &of_files(&[("f.yaml", &yaml(&objects))], None), true);

    assert_eq!(lines, []);
    assert_rows("hidden", &before(&record, snapshot), &["same, hidden"]);
}

#[test]
fn after_the_migration_a_hidden_address_needs_no_announcement() {
    let objects = [POOL, PEER, "BGPAdvertisement b {serviceSelectors: [matchLabels: {a: x}]}"];
    let snapshot = with_speaker(snapshot(&objects, &[], &[holding("a/x", "192.0.2.7")]), json!({}));

    let rows = after(&Record::parse("a/x 192.0.2.7").unwrap(), &snapshot);

    assert_rows("hidden", &rows, &["same, hidden"]);
    assert_eq!(rows[0].severity, Severity::Info);
    assert!(rows[0].is_hidden);
}

#[test]
fn after_the_migration_each_router_must_have_a_session() {
    struct Case {
        what: &'static str,
        peers: &'static str,
        is_s_disabled: bool,
        wanted: &'static str,
    }
    let record = Record::parse("a/x 192.0.2.7").unwrap();
    let cases = [
        Case {
            what: "session down",
            peers: "r, s",
            is_s_disabled: false,
            wanted: "NOT ANNOUNCED: no node has a session with BgpPeer s",
        },
        Case { what: "peer disabled", peers: "r, s", is_s_disabled: true, wanted: "same, announced" },
        Case { what: "peer not used", peers: "r", is_s_disabled: false, wanted: "same, announced" },
    ];

    for Case { what, peers, is_s_disabled, wanted } in cases {
        let routed = format!("BGPAdvertisement b {{peers: [{peers}]}}");
        let mut snapshot =
            snapshot(&[POOL, "L2Advertisement l {}", &routed, PEER], &[], &[holding("a/x", "192.0.2.7")]);
        for name in ["r", "s"] {
            let conf = json!({"peerAs": 2, "neighborAddress": "10.0.0.1", "adminDown": name == "s" && is_s_disabled});
            let peer = serde_json::from_value(json!({"metadata": {"name": name}, "spec": {"conf": conf}})).unwrap();
            snapshot.bgp_peers.insert(name.into(), Arc::new(translate::bgp_peer(&peer).0));
        }
        let status = json!({
            "layer2": {"owned": [{"vip": "192.0.2.7", "interface": "e0"}]},
            "bgp": {"advertised": ["192.0.2.7"], "sessions": [{"peer": "r", "state": "ESTABLISHED"}, {"peer": "s"}]},
        });

        assert_rows(what, &after(&record, &with_speaker(snapshot, status)), &[wanted]);
    }
}

#[test]
fn a_named_interface_must_exist_once_the_speakers_report() {
    let mistyped = snapshot(&[POOL, "L2Advertisement l {interfaces: [typo]}"], &[], &[]);
    let unreported = with_speaker(mistyped.clone(), json!({}));
    let reported = with_speaker(mistyped, json!({"interfaces": [{"name": "e0"}]}));

    assert_eq!(interfaces(&unreported, true), []);
    let text = "Eip p: no node has the interface typo: correct the name in the Eip";
    assert_eq!(interfaces(&reported, true), [(Severity::Error, text.to_owned())]);
}

#[test]
fn a_pool_outside_the_subnets_needs_an_interface_if_a_node_has_several() {
    const ANY: &str = "L2Advertisement l {}";
    let nic = |name: &str, prefix: &str| ReportedInterface {
        name: name.into(),
        alternative_names: Vec::new(),
        up: name != "down",
        prefixes: vec![prefix.parse().unwrap()],
        on_link_prefixes: Vec::new(),
    };
    let severity = |snapshot: &Snapshot, is_installed| interfaces(snapshot, is_installed).first().map(|line| line.0);

    for (advertisement, name, prefix, wanted) in [
        (ANY, "e1", "10.1.0.1/24", Some(Severity::Error)),
        (ANY, "e1", "192.0.2.9/25", Some(Severity::Error)),
        (ANY, "e1", "192.0.2.9/24", None),
        (ANY, "cni0", "10.1.0.1/24", Some(Severity::Warning)),
        (ANY, "down", "10.1.0.1/24", Some(Severity::Warning)),
        ("L2Advertisement l {interfaces: [e1]}", "e1", "10.1.0.1/24", None),
        ("L2Advertisement l {nodeSelectors: [matchLabels: {a: x}]}", "e1", "10.1.0.1/24", None),
        ("BGPAdvertisement b {}", "e1", "10.1.0.1/24", None),
    ] {
        let mut snapshot = with_speaker(snapshot(&[POOL, advertisement], &[], &[]), json!({}));
        Arc::make_mut(snapshot.speakers.values_mut().next().unwrap()).interfaces =
            vec![nic("e0", "10.0.0.1/24"), nic(name, prefix)];

        assert_eq!(severity(&snapshot, true), wanted, "{advertisement} {name} {prefix}");

        Arc::make_mut(snapshot.nodes.values_mut().next().unwrap()).layer2_interface = prefix.parse().ok();
        assert_eq!(severity(&snapshot, true), None, "the node's annotation chooses");
    }

    let unreported = snapshot(&[POOL, ANY], &[], &[]);
    assert_eq!(severity(&unreported, false), Some(Severity::Warning));
    assert_eq!(severity(&unreported, true), Some(Severity::Error));
}

#[test]
fn an_installation_without_the_class_of_metallb_fails_the_check() {
    let converted = of_lines(&[POOL, &speaker("", "0.15.2", &["--lb-class=c"])]);
    let mut planned = snapshot(&[POOL], &[], &[]);
    let mut with_class = service(&holding("a/x", "192.0.2.7"));
    Arc::make_mut(&mut with_class).load_balancer_class = Some("c".into());
    planned.services.insert(with_class.id.clone(), with_class);
    let mut installed = planned.clone();
    let record = Record::parse("a/x 192.0.2.7").unwrap();

    suppose(&mut planned, &converted, false);
    suppose(&mut installed, &converted, true);

    assert_rows("not installed yet", &before(&record, planned), &["same"]);
    assert_rows("installed with the default class", &before(&record, installed), &["NOT SERVED"]);
}

fn with_speaker(mut snapshot: Snapshot, mut status: Value) -> Snapshot {
    let node = json!({"metadata": {"name": "n"}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    snapshot.nodes.insert("n".into(), Arc::new(translate::node(&serde_json::from_value(node).unwrap()).0));
    status["ready"] = true.into();
    let speaker = json!({"metadata": {"name": "n"}, "spec": {}, "status": status});
    snapshot.speakers.insert("n".into(), Arc::new(translate::speaker(&serde_json::from_value(speaker).unwrap()).0));
    snapshot
}
