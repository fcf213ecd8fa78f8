//! Which vips a booting node advertises. The simulation of crate `speaker-core` has the times.

use ironlb_model::NodeFaults;

use super::*;
use crate::Boot;

fn booting() -> Memory {
    Memory { boot: Some(Boot::new(Duration::from_secs(10))), ..Memory::default() }
}

fn current_view() -> LocalView {
    LocalView { current_since: Some(at(0)), faults: NodeFaults::with_kube_proxy(Some(true)), ..view(0, 2) }
}

fn other(site: &mut Snapshot) -> &mut ironlb_model::SpeakerSummary {
    Arc::make_mut(site.speakers.get_mut(&node_name(1)).unwrap())
}

fn add_router(site: &mut Snapshot) {
    put_peer(site, "leaf2", peering("192.0.2.253", 65001));
}

#[test]
fn booting_node_waits_only_if_a_working_node_advertises_to_its_routers() {
    type Change = fn(&mut Snapshot, &mut LocalView);
    struct Row {
        what: &'static str,
        change: Change,
        waits: bool,
    }
    let rows = [
        Row { what: "the other node advertises", change: |_, _| (), waits: true },
        Row { what: "it is cordoned", change: |site, _| edit_node(site, 1, |node| node.cordoned = true), waits: true },
        Row {
            what: "it is drained",
            change: |site, _| edit_node(site, 1, |node| node.drain = Some(DrainCause::Shutdown)),
            waits: false,
        },
        Row { what: "it is booting, too", change: |site, _| other(site).bgp.booting = true, waits: false },
        Row { what: "its report has expired", change: |site, _| other(site).ready = false, waits: false },
        Row {
            what: "its kube-proxy is down",
            change: |site, _| other(site).faults = NodeFaults::with_kube_proxy(Some(false)),
            waits: false,
        },
        Row { what: "it has no session", change: |site, _| establish(site, 1, &[]), waits: false },
        Row {
            what: "it has no endpoint of a Local Service",
            change: |site, _| {
                edit_service(site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
                put_endpoints(site, "s0", &[0]);
            },
            waits: false,
        },
        Row { what: "the objects are out of date", change: |_, view| view.current_since = None, waits: false },
        Row {
            what: "only this node reaches a second router",
            change: |site, view| {
                add_router(site);
                view.established.extend([up("leaf2", &[IpFamily::V4])]);
            },
            waits: false,
        },
        Row { what: "no node reaches a second router", change: |site, _| add_router(site), waits: true },
        Row {
            what: "the same, before the first session",
            change: |site, view| {
                add_router(site);
                view.established.clear();
            },
            waits: true,
        },
    ];

    for Row { what, change, waits } in rows {
        let (mut site, mut view) = (bgp_site(2, 1), current_view());
        change(&mut site, &mut view);

        let found = decide_for(&site, &view, &mut booting(), at(100));

        assert_eq!(found.withheld.get(&vip(0)), waits.then_some(&WithholdCause::NodeBooting), "{what}");
        assert!(found.report.bgp.booting, "{what}");
        assert_eq!(found.bgp.vips.is_empty(), waits, "{what}");
    }
}

#[test]
fn booting_node_withdraws_no_route_when_another_node_appears() {
    let (mut site, mut memory) = (bgp_site(2, 1), booting());
    for is_ready in [false, true] {
        other(&mut site).ready = is_ready;
        assert!(decide_for(&site, &current_view(), &mut memory, at(100)).bgp.vips.contains_key(&vip(0)));
    }
}

#[test]
fn no_path_leads_to_a_booting_node_without_a_session() {
    let mut site = bgp_site(2, 1);
    edit_node(&mut site, 0, |node| node.labels = [("edge", "yes")].into());
    let edge = Selector::labels([("edge".to_owned(), "yes".to_owned())].into());
    let families = [(IpFamily::V4, FamilySettings { add_path_send: 2, ..FamilySettings::default() })].into();
    put_peer(&mut site, "leaf1", Peering { node_selector: Some(edge), families, ..peering("192.0.2.254", 65001) });
    for is_booting in [false, true] {
        other(&mut site).bgp.booting = is_booting;
        let found = decide_for(&site, &current_view(), &mut Memory::default(), at(100));
        assert_eq!(found.bgp.vips[&vip(0)].others.is_empty(), is_booting);
    }
}

#[test]
fn booting_node_waits_for_its_health_check_only_if_a_current_report_shows_one() {
    for is_current in [true, false] {
        let (mut site, mut memory) = (bgp_site(2, 1), booting());
        other(&mut site).faults = NodeFaults::with_kube_proxy(Some(true));
        other(&mut site).ready = is_current;
        let view = LocalView { faults: NodeFaults::with_kube_proxy(Some(false)), ..current_view() };
        decide_for(&site, &view, &mut memory, at(100));

        let after_the_delay = decide_for(&site, &view, &mut memory, at(110));

        assert_eq!(after_the_delay.report.bgp.booting, is_current);
    }
}
