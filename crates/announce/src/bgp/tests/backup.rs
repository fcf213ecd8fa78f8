//! When a node with the exclude label keeps a backup route.

use super::*;
use crate::ExcludeLabel;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Route {
    Usual,
    Backup,
    Withdrawn,
}

/// The route of node 0 to vip 0 that this BgpPeer gets.
fn route(site: &Snapshot, view: &LocalView, peer: &str) -> Route {
    let plan = decide_for(site, view, &mut Memory::default(), at(1)).bgp;
    let Some(route) = plan.routes(peer, None, &site.nodes, &view.node).into_values().next() else {
        return Route::Withdrawn;
    };
    if route.communities.contains(&GRACEFUL_SHUTDOWN) {
        // The preference of a drained node.
        assert_eq!(route.local_pref, Some(1));
        assert_eq!(route.as_path.len(), 3);
        return Route::Backup;
    }
    assert_eq!(route.local_pref, None);
    assert_eq!(route.as_path.len(), 0);
    Route::Usual
}

/// One word for each node: `worker` or `labeled`, and its problems after a comma.
fn site_of(nodes: &str) -> (Snapshot, LocalView) {
    let count = u32::try_from(nodes.split(' ').count()).unwrap();
    let mut site = bgp_site(count, 1);
    edit_service(&mut site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
    let mut pods = Vec::new();
    for (n, word) in (0..).zip(nodes.split(' ')) {
        edit_node(&mut site, n, |node| {
            node.excluded = word.starts_with("labeled");
            node.cordoned = word.contains("cordoned");
            node.drain = word.contains("drained").then_some(DrainCause::Annotation);
            node.network_unavailable = word.contains("no-network");
        });
        if word.contains("no-session") {
            establish(&mut site, n, &[]);
        }
        Arc::make_mut(site.speakers.get_mut(&node_name(n)).unwrap()).bgp.booting = word.contains("booting");
        pods.extend((!word.contains("no-pod")).then_some(n));
    }
    put_endpoints(&mut site, "s0", &pods);
    (site, view(0, count))
}

#[test]
fn node_that_gives_way_only_because_of_the_label_keeps_a_backup_beside_a_single_path() {
    use Route::*;
    for (nodes, expected) in [
        ("labeled labeled", Usual),
        ("labeled worker", Backup),
        ("labeled labeled worker", Backup),
        ("labeled worker worker", Withdrawn),
        ("labeled worker,cordoned", Backup),
        ("labeled worker,drained", Usual),
        ("labeled worker,cordoned worker,cordoned", Withdrawn),
        // The second worker sends no route.
        ("labeled worker worker,cordoned", Backup),
        ("labeled worker worker,cordoned worker,cordoned", Backup),
        ("labeled worker worker,drained", Backup),
        ("labeled worker worker,no-network", Backup),
        ("labeled worker worker,no-session", Backup),
        ("labeled worker worker,no-pod", Backup),
        ("labeled worker worker,booting", Backup),
        // This node would withdraw the route without the label too.
        ("labeled,cordoned worker", Withdrawn),
        ("labeled,drained worker", Withdrawn),
        ("labeled,no-network worker", Withdrawn),
        ("labeled,no-pod worker", Withdrawn),
        ("labeled,cordoned labeled", Withdrawn),
        ("labeled,cordoned labeled worker,cordoned", Withdrawn),
        ("labeled,cordoned worker,cordoned", Backup),
        ("labeled,cordoned labeled,cordoned", Usual),
        ("labeled labeled,cordoned", Usual),
        // The label ranks below a cordon.
        ("worker labeled", Usual),
        ("worker,cordoned labeled", Usual),
        ("worker,cordoned worker", Withdrawn),
    ] {
        let (site, view) = site_of(nodes);

        assert_eq!(route(&site, &view, "leaf1"), expected, "{nodes}");
    }
}

#[test]
fn only_the_mode_last_resort_has_backup_routes() {
    for (exclude_label, expected) in [(ExcludeLabel::Strict, Route::Withdrawn), (ExcludeLabel::Ignore, Route::Usual)] {
        let (site, view) = site_of("labeled worker");

        assert_eq!(route(&site, &LocalView { exclude_label, ..view }, "leaf1"), expected, "{exclude_label:?}");
    }
}

#[test]
fn one_router_with_a_single_path_gives_all_routers_the_backup() {
    let (both, first) = (&["leaf1", "leaf2"][..], &["leaf1"][..]);
    for (sessions, expected) in
        [([both, both], Route::Withdrawn), ([both, first], Route::Backup), ([first, first], Route::Usual)]
    {
        let (mut site, mut view) = site_of("labeled worker worker");
        put_peer(&mut site, "leaf2", peering("192.0.2.253", 65001));
        view.established.extend([up("leaf2", &[IpFamily::V4])]);
        (1..).zip(sessions).for_each(|(n, peers)| establish(&mut site, n, peers));

        assert_eq!(["leaf1", "leaf2"].map(|peer| route(&site, &view, peer)), [expected; 2], "{sessions:?}");
    }
}
