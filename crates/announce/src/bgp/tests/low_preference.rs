//! The attributes with which a node makes routers prefer other nodes.

use super::*;

#[test]
fn route_before_withdrawal_has_graceful_shutdown() {
    let mut snapshot = bgp_site(3, 1);
    put_peer(&mut snapshot, "leaf1", peering("192.0.2.254", 65000));
    let (view, mut memory) = (view(0, 3), Memory::default());
    decide_for(&snapshot, &view, &mut memory, at(1));

    edit_node(&mut snapshot, 0, |node| node.drain = Some(DrainCause::Annotation));
    let plan = decide_for(&snapshot, &view, &mut memory, at(2)).bgp;

    let routes = plan.routes("leaf1", None, &snapshot.nodes, &node_name(0));
    let attributes = routes.values().next().unwrap();
    assert_eq!(attributes.local_pref, Some(0));
    assert_eq!(attributes.communities, [GRACEFUL_SHUTDOWN].into());
}

#[test]
fn route_that_is_left_to_better_nodes_has_a_longer_path_only_in_ebgp() {
    struct Row {
        name: &'static str,
        change: fn(&mut ironlb_model::Node),
        /// The first nodes get the change.
        nodes: u32,
        peer_as: u32,
        prepended: usize,
    }
    let cordon = Row { name: "cordon", change: |node| node.cordoned = true, nodes: 1, peer_as: 65001, prepended: 3 };
    let rows = [
        Row { name: "label", change: |node| node.excluded = true, ..cordon },
        Row { name: "iBGP", peer_as: 65000, prepended: 0, ..cordon },
        Row { name: "no better node", nodes: 3, prepended: 0, ..cordon },
        cordon,
    ];

    for Row { name, change, nodes, peer_as, prepended } in rows {
        let mut snapshot = bgp_site(3, 1);
        put_peer(&mut snapshot, "leaf1", peering("192.0.2.254", peer_as));
        let (view, mut memory) = (view(0, 3), Memory::default());
        let mut path_length = |snapshot: &Snapshot| {
            let plan = decide_for(snapshot, &view, &mut memory, at(1)).bgp;
            plan.routes("leaf1", None, &snapshot.nodes, &node_name(0)).values().next().unwrap().as_path.len()
        };
        let before = path_length(&snapshot);

        (0..nodes).for_each(|node| edit_node(&mut snapshot, node, change));

        assert_eq!(path_length(&snapshot), before + prepended, "{name}");
    }
}

#[test]
fn a_drained_node_lowers_the_preference_of_a_route_that_it_must_keep() {
    struct Row {
        drain: Option<DrainCause>,
        prepends: usize,
        local_pref: Option<u32>,
        graceful_shutdown: bool,
    }
    let rows = [
        Row { drain: None, prepends: 0, local_pref: None, graceful_shutdown: false },
        Row { drain: Some(DrainCause::Annotation), prepends: 3, local_pref: Some(1), graceful_shutdown: true },
        Row { drain: Some(DrainCause::Shutdown), prepends: 3, local_pref: Some(1), graceful_shutdown: true },
    ];

    for Row { drain, prepends, local_pref, graceful_shutdown } in rows {
        for policy in [TrafficPolicy::Cluster, TrafficPolicy::Local] {
            let mut site = bgp_site(2, 1);
            establish(&mut site, 1, &[]);
            edit_service(&mut site, "s0", |service| service.traffic_policy = policy);
            edit_node(&mut site, 0, |node| (node.cordoned, node.drain) = (true, drain));

            let plan = decide_for(&site, &view(0, 2), &mut Memory::default(), at(1)).bgp;
            let route = plan.routes("leaf1", None, &site.nodes, &node_name(0)).into_values().next().unwrap();

            assert_eq!(route.as_path.len(), prepends, "{policy:?} {drain:?}");
            assert_eq!(route.local_pref, local_pref, "{policy:?} {drain:?}");
            assert_eq!(route.communities.contains(&GRACEFUL_SHUTDOWN), graceful_shutdown, "{policy:?} {drain:?}");
        }
    }
}

#[test]
fn node_without_its_cluster_link_lowers_the_preference_of_routes_to_other_nodes_pods() {
    use ironlb_model::{Carrier, GRACEFUL_SHUTDOWN, Health, TrafficPolicy};
    struct Row {
        carrier: Carrier,
        policy: TrafficPolicy,
        pods: &'static [u32],
        is_lowered: bool,
    }
    let rows = [
        Row { carrier: Carrier::Lost, policy: TrafficPolicy::Cluster, pods: &[0, 1], is_lowered: true },
        Row { carrier: Carrier::Recovering, policy: TrafficPolicy::Cluster, pods: &[1], is_lowered: true },
        Row { carrier: Carrier::Lost, policy: TrafficPolicy::Cluster, pods: &[0], is_lowered: false },
        Row { carrier: Carrier::Lost, policy: TrafficPolicy::Local, pods: &[0, 1], is_lowered: false },
    ];

    for Row { carrier, policy, pods, is_lowered } in rows {
        let mut snapshot = bgp_site(2, 1);
        edit_service(&mut snapshot, "s0", |service| service.traffic_policy = policy);
        put_endpoints(&mut snapshot, "s0", pods);
        let view =
            LocalView { unhealthy: [(node_name(0), Health { carrier, ..Health::default() })].into(), ..view(0, 2) };

        let plan = decide_for(&snapshot, &view, &mut Memory::default(), at(1)).bgp;
        let route = plan.routes("leaf1", None, &snapshot.nodes, &view.node).into_values().next().unwrap();

        let case = format!("{carrier:?} {policy:?} {pods:?}");
        assert_eq!(route.as_path.len(), if is_lowered { 6 } else { 0 }, "{case}");
        assert_eq!(route.local_pref, is_lowered.then_some(0), "{case}");
        assert_eq!(route.communities.contains(&GRACEFUL_SHUTDOWN), is_lowered, "{case}");
    }
}

#[test]
fn a_drain_never_raises_the_local_preference() {
    for (configured, drained) in [(None, 1), (Some(0), 0), (Some(1), 1), (Some(2), 1)] {
        let mut site = bgp_site(1, 1);
        edit_eip(&mut site, |eip| eip.routes.advertisements[0].local_pref = configured);

        edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));

        assert_eq!(routes_for_leaf(&site)[0].1.local_pref, Some(drained), "{configured:?}");
    }
}
