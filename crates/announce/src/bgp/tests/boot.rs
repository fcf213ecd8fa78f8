//! Which vips a booting node advertises. The simulation of crate `speaker-core` has the times.

use super::*;
use crate::Boot;

fn booting() -> Memory {
    Memory { boot: Some(Boot::new(Duration::from_secs(10))), ..Memory::default() }
}

fn current_view() -> LocalView {
    LocalView { current_since: Some(at(0)), kube_proxy: Some(true), ..view(0, 2) }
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
    let rows: [(&str, Change, bool); 12] = [
        ("the other node advertises", |_, _| (), true),
        ("it is cordoned", |site, _| edit_node(site, 1, |node| node.cordoned = true), true),
        ("it is drained", |site, _| edit_node(site, 1, |node| node.drain = Some(DrainCause::Shutdown)), false),
        ("it is booting, too", |site, _| other(site).bgp.booting = true, false),
        ("its report has expired", |site, _| other(site).ready = false, false),
        ("its kube-proxy is down", |site, _| other(site).kube_proxy = Some(false), false),
        ("it has no session", |site, _| establish(site, 1, &[]), false),
        (
            "it has no endpoint of a Local Service",
            |site, _| {
                edit_service(site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
                put_endpoints(site, "s0", &[0]);
            },
            false,
        ),
        ("the objects are out of date", |_, view| view.current_since = None, false),
        (
            "only this node reaches a second router",
            |site, view| {
                add_router(site);
                view.established.extend([up("leaf2", &[IpFamily::V4])]);
            },
            false,
        ),
        ("no node reaches a second router", |site, _| add_router(site), true),
        (
            "the same, before the first session",
            |site, view| {
                add_router(site);
                view.established.clear();
            },
            true,
        ),
    ];
    for (what, change, waits) in rows {
        let (mut site, mut view) = (bgp_site(2, 1), current_view());
        change(&mut site, &mut view);
        let found = decide_for(&site, &view, &mut booting(), at(100));
        assert_eq!(found.withheld.get(&vip(0)), waits.then_some(&WithholdCause::NodeBooting), "{what}");
        assert!(found.report.bgp.booting && found.bgp.vips.is_empty() == waits, "{what}");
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
