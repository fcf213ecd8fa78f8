use std::time::Duration;

use ironlb_model::{Candidacy, DrainCause, NodeFaults, WallTime};

use super::*;
use crate::Snapshot;
use crate::full_step;
use crate::site::{edit_node, edit_service, interfaces, node_name, put_endpoints, site, vip};

const NOW: Timestamp = Timestamp::from_millis(1_000_000);

fn stale(seconds: u64) -> Health {
    Health { stale_for: Duration::from_secs(seconds), ..Health::default() }
}

fn carrier(carrier: Carrier) -> Health {
    Health { carrier, ..Health::default() }
}

/// The view of one of two nodes, which has had the API server for these seconds. `n0` has this health, and `owner` owns
/// the vip.
fn view(node: u32, owner: u32, health: Health, current_for: Option<u64>) -> LocalView {
    LocalView {
        interfaces: interfaces(node),
        candidates: [0, 1].map(node_name).into(),
        unhealthy: [(node_name(0), health)].into(),
        current_since: current_for.map(|seconds| NOW - Duration::from_secs(seconds)),
        owners: [(vip(0), node_name(owner))].into(),
        ..LocalView::new(node_name(node))
    }
}

fn candidacy(site: &Snapshot, view: &LocalView, memory: &mut Memory, now: Timestamp) -> Option<Candidacy> {
    full_step(site, view, memory, now).announcements.candidacies.get(&vip(0)).map(|(_, candidacy)| *candidacy)
}

#[test]
fn a_vip_moves_only_to_a_node_that_reaches_an_endpoint() {
    use Carrier::{Lost, Recovering};
    use ironlb_model::TrafficPolicy::{Cluster, Local};
    struct Row {
        health: Health,
        policy: ironlb_model::TrafficPolicy,
        pods: &'static [u32],
        owner: u32,
        moves: bool,
    }
    let rows = [
        Row { health: carrier(Lost), policy: Cluster, pods: &[1], owner: 0, moves: true },
        Row { health: carrier(Lost), policy: Cluster, pods: &[0, 1], owner: 0, moves: true },
        Row { health: carrier(Lost), policy: Cluster, pods: &[0], owner: 0, moves: false },
        Row { health: carrier(Lost), policy: Cluster, pods: &[0], owner: 1, moves: true },
        Row { health: carrier(Lost), policy: Local, pods: &[0, 1], owner: 0, moves: false },
        Row { health: carrier(Recovering), policy: Cluster, pods: &[1], owner: 0, moves: false },
        Row { health: stale(100), policy: Cluster, pods: &[0], owner: 1, moves: false },
    ];

    for Row { health, policy, pods, owner, moves } in rows {
        let mut site = site(2, 1);
        edit_service(&mut site, "s0", |service| service.traffic_policy = policy);
        put_endpoints(&mut site, "s0", pods);

        let found = candidacy(&site, &view(owner, owner, health, Some(100)), &mut Memory::default(), NOW);
        assert_eq!(found == Some(Candidacy::HandsOver), moves, "{health:?} {policy:?} {pods:?} n{owner}");
    }
}

#[test]
fn an_owner_without_the_api_server_is_replaced_after_45_seconds_or_if_it_is_drained() {
    struct Row {
        stale_for: u64,
        current_for: Option<u64>,
        pods: &'static [u32],
        is_drained: bool,
        is_replaced: bool,
    }
    let rows = [
        Row { stale_for: 45, current_for: Some(45), pods: &[1], is_drained: false, is_replaced: true },
        Row { stale_for: 44, current_for: Some(100), pods: &[1], is_drained: false, is_replaced: false },
        Row { stale_for: 100, current_for: Some(44), pods: &[1], is_drained: false, is_replaced: false },
        Row { stale_for: 100, current_for: None, pods: &[1], is_drained: true, is_replaced: false },
        Row { stale_for: 100, current_for: Some(100), pods: &[0], is_drained: false, is_replaced: false },
        Row { stale_for: 10, current_for: Some(0), pods: &[1], is_drained: true, is_replaced: true },
    ];

    for Row { stale_for, current_for, pods, is_drained, is_replaced } in rows {
        let mut site = site(2, 1);
        put_endpoints(&mut site, "s0", pods);
        edit_node(&mut site, 0, |node| node.drain = is_drained.then_some(DrainCause::OutOfService));

        let found = candidacy(&site, &view(1, 0, stale(stale_for), current_for), &mut Memory::default(), NOW);
        assert_eq!(found == Some(Candidacy::Replaces { rank: 0 }), is_replaced, "{stale_for} {current_for:?} {pods:?}");
    }
}

#[test]
fn an_owner_is_replaced_if_it_cannot_have_seen_the_new_service_of_its_vip() {
    struct Row {
        is_new_service: bool,
        stale_for: u64,
        is_replaced: bool,
    }
    let rows = [
        Row { is_new_service: true, stale_for: 25, is_replaced: true },
        Row { is_new_service: true, stale_for: 15, is_replaced: false },
        Row { is_new_service: false, stale_for: 25, is_replaced: false },
    ];

    for Row { is_new_service, stale_for, is_replaced } in rows {
        let (mut site, mut memory) = (site(2, 1), Memory::default());
        let before = view(1, 0, Health::default(), Some(100));
        candidacy(&site, &before, &mut memory, NOW);

        edit_service(&mut site, "s0", |service| {
            service.created = WallTime(service.created.0 + i64::from(is_new_service))
        });
        assert_eq!(candidacy(&site, &before, &mut memory, NOW), None);

        let found =
            candidacy(&site, &view(1, 0, stale(stale_for), Some(100)), &mut memory, NOW + Duration::from_secs(20));
        assert_eq!(found.is_some(), is_replaced, "{is_new_service} {stale_for}");
    }
}

#[test]
fn an_owner_without_the_api_server_is_not_replaced_by_a_worse_node() {
    type Change = fn(&mut Snapshot, &mut LocalView);
    let rows: [(&str, Change); 3] = [
        ("drained", |site, _| edit_node(site, 1, |node| node.drain = Some(DrainCause::Annotation))),
        ("no network", |site, _| edit_node(site, 1, |node| node.network_unavailable = true)),
        ("no kube-proxy", |site, view| {
            std::sync::Arc::make_mut(site.speakers.get_mut(&node_name(0)).unwrap()).faults =
                NodeFaults::with_kube_proxy(Some(true));
            view.faults = NodeFaults::with_kube_proxy(Some(false));
        }),
    ];

    for (what, change) in rows {
        let (mut site, mut view) = (site(2, 1), view(1, 0, stale(100), Some(100)));
        change(&mut site, &mut view);

        let decided = full_step(&site, &view, &mut Memory::default(), NOW).announcements;

        assert!(decided.candidacies.is_empty(), "{what}");
        assert_eq!(decided.report.withheld[0].reason, "ApiServerUnreachable", "{what}");
    }
}

#[test]
fn an_owner_without_its_cluster_link_hands_over_if_the_node_of_the_pod_lacks_only_the_api_server() {
    let (mut site, mut view) = (site(2, 1), view(0, 0, carrier(Carrier::Lost), Some(100)));
    put_endpoints(&mut site, "s0", &[1]);
    view.unhealthy.insert(node_name(1), stale(100));

    let found = candidacy(&site, &view, &mut Memory::default(), NOW);

    assert_eq!(found, Some(Candidacy::HandsOver));
}

#[test]
fn an_owner_without_its_cluster_link_hands_over_a_vip_that_is_served_without_endpoints() {
    let (mut site, view) = (site(2, 1), view(0, 0, carrier(Carrier::Lost), Some(100)));
    edit_service(&mut site, "s0", |service| service.is_always_announced = true);
    put_endpoints(&mut site, "s0", &[]);

    let found = candidacy(&site, &view, &mut Memory::default(), NOW);

    assert_eq!(found, Some(Candidacy::HandsOver));
}

#[test]
fn a_drained_node_gets_a_free_vip_before_a_recovering_node_without_the_api_server() {
    let mut site = site(2, 1);
    edit_node(&mut site, 1, |node| node.drain = Some(DrainCause::Annotation));
    let mut view = view(1, 0, Health { carrier: Carrier::Recovering, ..stale(100) }, Some(100));
    view.owners.clear();

    let found = candidacy(&site, &view, &mut Memory::default(), NOW);

    assert_eq!(found, Some(Candidacy::Candidate { rank: 0 }));
}
