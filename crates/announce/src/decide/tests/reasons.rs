//! The reasons for withheld vips, and what else a node reports.

use super::*;

#[test]
fn each_reason_for_no_announcement_is_reported() {
    type Change = fn(&mut Snapshot);
    let rows: &[(&str, Change)] = &[
        ("announced", |_| {}),
        ("announced", |s| edit_eip(s, |e| e.announcement = Announcement::Vip)),
        ("announced", |s| edit_eip(s, |e| e.disabled = true)),
        ("announced", |s| edit_eip(s, |e| e.deleting = true)),
        ("BgpNotConfigured", |s| edit_eip(s, |e| e.announcement = Announcement::Bgp)),
        ("OpenElbRunning", |s| s.openelb.push("Deployment openelb-system/openelb-controller".to_owned())),
        ("NoPool", |s| s.eips.clear()),
        ("NodeAddress", |s| edit_node(s, 0, |n| n.addresses.push(vip(0)))),
        ("NodeAddress", |s| edit_node(s, 0, |n| n.external_addresses = vec![vip(0)])),
        ("NoEndpoints", |s| _ = s.endpoints.remove(&ServiceId::new("default", "s0"))),
        ("NoEndpoints", |s| put_endpoints(s, "s0", &[])),
        ("NodeNotSelected", |s| {
            edit_eip(s, |e| e.node_selector = Some(Selector::labels([("rack".into(), "1".into())].into())))
        }),
        ("InterfaceMissing", |s| edit_eip(s, |e| e.interface = InterfaceChoice::Named("eth9".into()))),
        ("CannotReach", |s| edit_eip(s, |e| e.interface = InterfaceChoice::CanReach(ip("203.0.113.1")))),
        ("NodeMissing", |s| s.nodes.clear()),
        ("NoLocalEndpoint", |s| {
            edit_service(s, "s0", |x| x.traffic_policy = TrafficPolicy::Local);
            put_endpoints(s, "s0", &[9]);
        }),
    ];

    for (want, change) in rows {
        let mut site = site(1, 1);
        change(&mut site);

        assert_eq!(reason_at(0, 1, &site), *want);
        let reported: Vec<String> = decide_at(0, 1, &site).report.withheld.into_iter().map(|w| w.reason).collect();
        let is_reported = !matches!(*want, "announced" | "NodeMissing");
        let reason = decide_at(0, 1, &site).withheld.get(&vip(0)).map(|cause| cause.reason().name());
        assert_eq!(reported, Vec::from_iter(reason.filter(|_| is_reported)), "{want}");
    }
}

#[test]
fn node_needs_the_rules_of_kube_proxy_for_each_vip_that_can_move_to_it() {
    type Change = fn(&mut Snapshot);
    let rows: [(&str, Change, bool); 3] = [
        ("another node owns the vip", |_| {}, true),
        ("this node is drained", |s| edit_node(s, 0, |n| n.drain = Some(DrainCause::Annotation)), true),
        ("no node has the interface", |s| edit_eip(s, |e| e.interface = InterfaceChoice::Named("eth9".into())), false),
    ];
    for (name, change, is_needed) in rows {
        let mut site = site(2, 1);
        change(&mut site);
        let mut view = view(0, 2);
        view.owners.insert(vip(0), node_name(1));

        let decided = decide(&site, &view, &Memory::default(), NOW);

        assert_eq!(crate::served_families(&decided, &decided.report).contains(&IpFamily::V4), is_needed, "{name}");
    }
}

#[test]
fn a_report_lists_the_interfaces() {
    let found = decide_at(0, 1, &site(1, 1));
    let nics: Vec<&str> = found.report.interfaces.iter().map(|i| i.name.as_str()).collect();
    assert_eq!(nics, ["cni0", "eth0"], "the loopback is not reported");
}

#[test]
fn full_report_has_the_reasons_of_other_namespaces_and_the_worst_of_each() {
    // The last Service has the address of the node. No other one has an endpoint.
    let listed = |namespace_of: fn(u32) -> String| {
        let mut site = site(1, 0);
        for n in 0..300 {
            put_service(
                &mut site,
                Service { id: ServiceId::new(&namespace_of(n), &format!("s{n}")), ..service("", &[vip(n)]) },
            );
        }
        edit_node(&mut site, 0, |node| node.addresses.push(vip(299)));

        let report = decide_at(0, 1, &site).report;
        assert_eq!(report.withheld.len(), 100);
        assert_eq!(report.withheld_count, 300);
        report.withheld.iter().map(|withheld| withheld.vip).collect::<BTreeSet<_>>()
    };

    let of_two_namespaces = listed(|n| if n == 298 { "victim" } else { "tenant" }.to_owned());
    assert!(of_two_namespaces.contains(&vip(298)));
    assert!(of_two_namespaces.contains(&vip(299)));

    let of_many_namespaces = listed(|n| format!("tenant-{n}"));
    assert!(!of_many_namespaces.contains(&vip(298)));
    assert!(of_many_namespaces.contains(&vip(299)));
}
