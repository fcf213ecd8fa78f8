//! When a node leaves its routes to better nodes.

use super::*;

/// One unhealthy node leaves its routes to the others. If all nodes are unhealthy, none withdraws a route.
#[test]
fn node_withdraws_only_if_a_better_node_has_a_session() {
    let cordon = |snapshot: &mut Snapshot, nodes: &[u32]| {
        nodes.iter().for_each(|n| edit_node(snapshot, *n, |node| node.cordoned = true));
    };
    let mut one = bgp_site(3, 1);
    cordon(&mut one, &[0]);
    assert_eq!(advertisers(&one, 3), [1, 2].into());
    assert_eq!(reason(&one, 3), Some("OthersPreferred"));

    let mut without_network = bgp_site(3, 1);
    edit_node(&mut without_network, 0, |node| node.network_unavailable = true);
    assert_eq!(advertisers(&without_network, 3), [1, 2].into());
    (1..3).for_each(|n| edit_node(&mut without_network, n, |node| node.network_unavailable = true));
    assert_eq!(advertisers(&without_network, 3), [0, 1, 2].into());

    let mut all = bgp_site(3, 1);
    cordon(&mut all, &[0, 1, 2]);
    assert_eq!(advertisers(&all, 3), [0, 1, 2].into());

    let mut without_sessions = bgp_site(3, 1);
    cordon(&mut without_sessions, &[0]);
    establish(&mut without_sessions, 1, &[]);
    establish(&mut without_sessions, 2, &[]);
    assert_eq!(advertisers(&without_sessions, 3), [0, 1, 2].into(), "the other nodes have no session");

    let mut drained = bgp_site(3, 1);
    (0..3).for_each(|n| edit_node(&mut drained, n, |node| node.drain = Some(DrainCause::Annotation)));
    assert_eq!(advertisers(&drained, 3), [0, 1, 2].into(), "no other node can take the vip");
    edit_node(&mut drained, 2, |node| node.drain = None);
    assert_eq!(advertisers(&drained, 3), [2].into());
    assert_eq!(reason(&drained, 3), Some("Draining"));
}

/// The only session of a node.
struct Uplink {
    neighbor: Neighbor,
    family: IpFamily,
}

/// Gives a node its own BgpPeer, with an established session.
fn put_uplink(site: &mut Snapshot, n: u32, name: &str, uplink: &Uplink) {
    edit_node(site, n, |node| node.labels = [("role", name)].into());
    let peering = Peering {
        node_selector: Some(Selector::labels([("role".to_owned(), name.to_owned())].into())),
        families: [(uplink.family, FamilySettings::default())].into(),
        ..Peering::new(uplink.neighbor.clone(), Asn::new(65001).unwrap())
    };
    put_peer(site, name, peering);

    let report = Arc::make_mut(site.speakers.get_mut(&node_name(n)).unwrap());
    report.bgp.established = [(name.to_owned(), [uplink.family].into())].into();
}

/// This node is cordoned or drained, and the other node is healthy. The vip is an IPv4 address.
#[test]
fn better_node_counts_only_with_the_same_router() {
    struct Row<'a> {
        name: &'a str,
        own: &'a Uplink,
        other: &'a Uplink,
        /// The Eip allows only this BgpPeer.
        only_peer: Option<&'a str>,
        withdraws: bool,
    }
    let leaf = &Uplink { neighbor: Neighbor::Address(ip("192.0.2.1")), family: IpFamily::V4 };
    let leaf_v6 = &Uplink { neighbor: leaf.neighbor.clone(), family: IpFamily::V6 };
    let spine = &Uplink { neighbor: Neighbor::Address(ip("192.0.2.2")), family: IpFamily::V4 };
    let unnumbered = &Uplink { neighbor: Neighbor::Interface("eth1".into()), family: IpFamily::V4 };
    let rows = [
        Row { name: "the same router", own: leaf, other: leaf, only_peer: None, withdraws: true },
        Row {
            name: "the Eip excludes the other peer",
            own: leaf,
            other: leaf,
            only_peer: Some("own"),
            withdraws: false,
        },
        Row { name: "another router", own: leaf, other: spine, only_peer: None, withdraws: false },
        Row { name: "the other session lacks IPv4", own: leaf, other: leaf_v6, only_peer: None, withdraws: false },
        Row { name: "both sessions lack IPv4", own: leaf_v6, other: leaf_v6, only_peer: None, withdraws: true },
        Row {
            name: "only the same interface name",
            own: unnumbered,
            other: unnumbered,
            only_peer: None,
            withdraws: false,
        },
    ];

    for Row { name, own, other, only_peer, withdraws } in rows {
        let mut site = bgp_site(2, 1);
        site.bgp_peers.clear();
        put_uplink(&mut site, 0, "own", own);
        put_uplink(&mut site, 1, "other", other);
        edit_eip(&mut site, |eip| eip.routes.advertisements[0].peers = only_peer.map(|peer| [peer.to_owned()].into()));
        let view = LocalView { established: [up("own", &[own.family])].into(), ..view(0, 2) };
        let is_withdrawn =
            |site: &Snapshot| !decide_for(site, &view, &mut Memory::default(), at(100)).bgp.vips.contains_key(&vip(0));

        edit_node(&mut site, 0, |node| node.cordoned = true);
        assert_eq!(is_withdrawn(&site), withdraws, "cordoned: {name}");

        edit_node(&mut site, 0, |node| (node.cordoned, node.drain) = (false, Some(DrainCause::Annotation)));
        assert_eq!(is_withdrawn(&site), withdraws, "drained: {name}");
    }
}

/// Two routers: the node withdraws a vip once each router that it serves has a better node. A router without a session
/// does not count.
#[test]
fn node_withdraws_only_if_each_router_has_a_better_node() {
    let mut snapshot = bgp_site(2, 1);
    put_peer(&mut snapshot, "leaf2", peering("192.0.2.253", 65001));
    edit_node(&mut snapshot, 0, |node| node.drain = Some(DrainCause::Annotation));
    let both = [up("leaf1", &[IpFamily::V4]), up("leaf2", &[IpFamily::V4])];
    let withdraws = |snapshot: &Snapshot, established: &[(String, Established)]| {
        let view = LocalView { established: established.iter().cloned().collect(), ..view(0, 2) };
        !decide_for(snapshot, &view, &mut Memory::default(), at(100)).bgp.vips.contains_key(&vip(0))
    };

    assert!(!withdraws(&snapshot, &both), "the other node serves only leaf1");
    assert!(withdraws(&snapshot, &both[..1]), "leaf2 has no session");
    assert!(!withdraws(&snapshot, &[]), "after a restart each router counts until a session is up");

    establish(&mut snapshot, 1, &["leaf1", "leaf2"]);
    assert!(withdraws(&snapshot, &both));
    assert!(withdraws(&snapshot, &[]));

    Arc::make_mut(snapshot.speakers.get_mut(&node_name(1)).unwrap()).ready = false;
    assert!(!withdraws(&snapshot, &both), "the other node sends hellos, but its report has expired");
}

/// A node that is NotReady for a minute leaves its routes to others. If most nodes are NotReady, the control plane has
/// the fault.
#[test]
fn node_not_ready_for_long_withdraws_unless_most_are_not_ready() {
    struct Row {
        unready: &'static [u32],
        now: u64,
        advertising: &'static [u32],
    }
    let rows = [
        Row { unready: &[0], now: 159, advertising: &[0, 1, 2] },
        Row { unready: &[0], now: 160, advertising: &[1, 2] },
        Row { unready: &[0, 1], now: 160, advertising: &[0, 1, 2] },
        Row { unready: &[0, 1, 2], now: 160, advertising: &[0, 1, 2] },
        Row { unready: &[0, 1, 2], now: 86_400, advertising: &[0, 1, 2] },
    ];

    for Row { unready, now, advertising } in rows {
        let mut snapshot = bgp_site(3, 1);
        unready.iter().for_each(|n| edit_node(&mut snapshot, *n, |node| node.ready = false));

        let advertises = |n: &u32| {
            let mut memory = Memory::default();
            decide_for(&snapshot, &view(*n, 3), &mut memory, at(100));
            let later = decide_for(&snapshot, &view(*n, 3), &mut memory, at(now)).bgp;
            // A node that leaves a vip first advertises GRACEFUL_SHUTDOWN.
            later.vips.get(&vip(0)).is_some_and(|route| route.withdraw_at.is_none())
        };

        assert_eq!(
            (0..3).filter(advertises).collect::<Vec<_>>(),
            advertising,
            "{unready:?} NotReady since 100, at {now}"
        );
    }
}

#[test]
fn vip_is_advertised_with_graceful_shutdown_before_withdrawal() {
    let mut snapshot = bgp_site(3, 1);
    let (view, mut memory) = (view(0, 3), Memory::default());
    let route = |outcome: &Announcements| outcome.bgp.vips.get(&vip(0)).cloned();
    assert_eq!(route(&decide_for(&snapshot, &view, &mut memory, at(10))).unwrap().withdraw_at, None);

    edit_node(&mut snapshot, 0, |node| node.drain = Some(DrainCause::Annotation));
    let leaving = decide_for(&snapshot, &view, &mut memory, at(20));
    assert_eq!(route(&leaving).unwrap().withdraw_at, Some(at(25)));
    assert_eq!(leaving.wake_at, Some(at(25)));
    assert_eq!(route(&decide_for(&snapshot, &view, &mut memory, at(24))).unwrap().withdraw_at, Some(at(25)));
    assert_eq!(route(&decide_for(&snapshot, &view, &mut memory, at(25))), None);
    assert_eq!(route(&decide_for(&snapshot, &view, &mut memory, at(26))), None, "it stays withdrawn");

    edit_node(&mut snapshot, 0, |node| node.drain = None);
    assert_eq!(route(&decide_for(&snapshot, &view, &mut memory, at(30))).unwrap().withdraw_at, None);
    edit_node(&mut snapshot, 0, |node| node.drain = Some(DrainCause::Annotation));
    put_endpoints(&mut snapshot, "s0", &[]);
    assert_eq!(
        route(&decide_for(&snapshot, &view, &mut memory, at(31))),
        None,
        "without endpoints there is nothing to wait for"
    );
}

#[test]
fn drained_node_keeps_its_route_if_the_other_node_has_lost_its_cluster_link() {
    use ironlb_model::{Carrier, Health};
    let (mut site, mut view) = (bgp_site(2, 1), view(0, 2));
    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    view.unhealthy.insert(node_name(1), Health { carrier: Carrier::Lost, ..Health::default() });

    let plan = decide_for(&site, &view, &mut Memory::default(), at(1)).bgp;

    assert!(plan.vips.contains_key(&vip(0)));
}
