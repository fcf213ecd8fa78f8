//! What the Speaker shows about advertised and withheld vips.

use super::*;

/// A Service with an address of each family, and the speaker's report about them.
#[test]
fn only_vips_that_a_router_receives_are_reported_as_advertised() {
    let (v4, v6) = (IpFamily::V4, IpFamily::V6);
    let mut snapshot = bgp_site(1, 0);
    let ranges = ["10.0.0.0/24", "2001:db8:1::/64"].map(|text| AddressRange::prefix(text.parse().unwrap()));
    edit_eip(&mut snapshot, |eip| eip.span = Pool::new(&ranges, &[]));
    let families = [v4, v6].map(|family| (family, FamilySettings::default())).into();
    put_peer(&mut snapshot, "leaf1", Peering { families, ..peering("192.0.2.254", 65001) });
    put_service(&mut snapshot, service("both", &["10.0.0.1", "2001:db8:1::1"].map(ip)));
    let endpoints = [v4, v6].map(|family| Endpoint { family, ..endpoint(0, 0) }).into();
    snapshot.endpoints.insert(ServiceId::new("default", "both"), Arc::new(Endpoints::new(endpoints).into()));

    let reported = |snapshot: &Snapshot, families: &[IpFamily]| {
        let view = LocalView { established: [up("leaf1", families)].into(), ..view(0, 1) };
        let report = decide_for(snapshot, &view, &mut Memory::default(), at(1)).report;
        let withheld = report.withheld.iter().map(|withheld| format!("{} {}", withheld.vip, withheld.reason));
        let advertised = report.bgp.advertised.iter().map(|vip| format!("{vip} advertised"));
        assert_eq!(report.bgp.advertised_count, report.bgp.advertised.len() as u64);
        advertised.chain(withheld).collect::<Vec<_>>()
    };

    assert_eq!(reported(&snapshot, &[v4]), ["10.0.0.1 advertised", "2001:db8:1::1 AddressFamilyNotEnabled"]);
    assert_eq!(
        reported(&snapshot, &[v6]),
        ["10.0.0.1 AddressFamilyNotEnabled", "2001:db8:1::1 AddressFamilyNotEnabled"]
    );

    edit_node(&mut snapshot, 0, |node| node.addresses.push(ip("2001:db8::1")));
    assert_eq!(reported(&snapshot, &[v4]), ["10.0.0.1 advertised", "2001:db8:1::1 AddressFamilyNotEnabled"]);
    assert_eq!(reported(&snapshot, &[v4, v6]), ["10.0.0.1 advertised", "2001:db8:1::1 advertised"], "with a next hop");

    snapshot
        .bgp_confs
        .insert("default".to_owned(), conf(LocalBgpConfig { policy: Some("export".to_owned()), ..local_config() }));
    let range = ironlb_model::PrefixRange { prefix: "10.0.0.0/8".parse().unwrap(), least: 8, most: 32 };
    let rejects = Statement {
        name: "s".to_owned(),
        conditions: vec![ironlb_model::RouteCondition::Prefix(ironlb_model::MatchOption::Any, vec![range])],
        actions: Vec::new(),
        disposition: Some(Disposition::Reject),
    };
    let export = Chain { statements: vec![rejects], default: Disposition::Accept };
    snapshot.policies.insert("export".to_owned(), Arc::new(Policy { import: Chain::default(), export }));
    assert_eq!(reported(&snapshot, &[v4, v6]), ["2001:db8:1::1 advertised", "10.0.0.1 RejectedByPolicy"]);
}

#[test]
fn one_node_reports_why_no_node_advertises() {
    fn edge() -> Option<Selector> {
        Some(Selector::labels([("edge".to_owned(), "yes".to_owned())].into()))
    }
    fn local_on(site: &mut Snapshot, node: u32) {
        for n in 0..8 {
            edit_service(site, &format!("s{n}"), |service| service.traffic_policy = TrafficPolicy::Local);
            put_endpoints(site, &format!("s{n}"), &[node]);
        }
    }

    type Change = fn(&mut Snapshot);
    struct Row {
        change: Change,
        reason: &'static str,
        node: Option<u32>,
    }
    let rows = [
        Row { change: |site| local_on(site, 77), reason: "NoLocalEndpoint", node: None },
        Row {
            change: |site| {
                edit_eip(site, |eip| eip.node_selector = Some(Selector::labels([("a".into(), "b".into())].into())))
            },
            reason: "NodeNotSelected",
            node: None,
        },
        Row {
            change: |site| {
                local_on(site, 1);
                edit_eip(site, |eip| eip.node_selector = edge());
            },
            reason: "NodeNotSelected",
            node: Some(1),
        },
        Row {
            change: |site| {
                local_on(site, 1);
                put_peer(site, "leaf1", Peering { node_selector: edge(), ..peering("192.0.2.254", 65001) });
            },
            reason: "NoBgpPeer",
            node: Some(1),
        },
        Row {
            change: |site| (0..4).for_each(|n| edit_node(site, n, |node| node.excluded = true)),
            reason: "NodeNotSelected",
            node: Some(0),
        },
    ];

    for Row { change, reason, node } in rows {
        let mut site = bgp_site(4, 8);
        // Only n3 has the label.
        edit_node(&mut site, 3, |node| node.labels = [("edge", "yes")].into());
        change(&mut site);

        let mut reported = Vec::new();
        for n in 0..4 {
            let view = LocalView { exclude_label: crate::ExcludeLabel::Strict, ..view(n, 4) };
            for withheld in decide_for(&site, &view, &mut Memory::default(), at(100)).report.withheld {
                assert_eq!(withheld.reason, reason, "n{n} {withheld:?}");
                assert!(node.is_none_or(|node| node == n), "{reason}: n{n} {withheld:?}");
                reported.push(withheld.vip);
            }
        }

        reported.sort_unstable();
        assert_eq!(reported, (0..8).map(vip).collect::<Vec<_>>(), "{reason}");
    }
}

#[test]
fn vip_without_established_session_is_reported() {
    let snapshot = bgp_site(1, 1);
    let down = LocalView { established: BTreeMap::new(), ..view(0, 1) };
    let outcome = decide_for(&snapshot, &down, &mut Memory::default(), at(1));
    let reasons: Vec<_> = outcome.report.withheld.iter().map(|withheld| withheld.reason.as_str()).collect();
    assert_eq!(reasons, ["BgpSessionDown"]);
    assert_eq!(outcome.report.bgp.advertised_count, 0);

    let up = decide_for(&snapshot, &view(0, 1), &mut Memory::default(), at(1));
    assert_eq!(up.report.withheld.len(), 0);
    assert_eq!(up.report.bgp.advertised_count, 1);
}
