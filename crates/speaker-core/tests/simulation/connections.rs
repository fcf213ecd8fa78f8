//! Connection draining: packets that reach one node also reach the nodes that may have their connection.

use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_announce::FullSnapshot;
use ironlb_model::{Announcement, DrainCause, Selector, TrafficPolicy};
use ironlb_nftables_rules::ConnectionDraining;

use crate::cluster::{Bug, CLUSTER, Cluster, Fault};
use crate::random_faults::add_router;
use crate::site::{edit_eip, edit_node, edit_service, node_name, put_endpoints, site, vip};

const MINUTE: u64 = 60_000;

const ALL_LABELED: &[Fault] = &[Fault::Exclude(0, true), Fault::Exclude(1, true), Fault::Exclude(2, true)];

pub(crate) fn started(nodes: u32, seed: u64) -> Cluster {
    let mut cluster = Cluster::new(nodes, 1, seed, Bug::None);
    cluster.run(6000);
    cluster
}

pub(crate) fn started_with_bgp(nodes: u32, seed: u64) -> Cluster {
    let mut site = site(nodes, 1);
    edit_eip(&mut site, |eip| eip.announcement = Announcement::Bgp);
    add_router(&mut site);
    let mut cluster = Cluster::of(site, seed, Bug::None);
    cluster.run(20_000);
    cluster
}

pub(crate) fn owner(cluster: &Cluster) -> u32 {
    cluster.answering(CLUSTER, vip(0)).next().unwrap()
}

fn path(cluster: &Cluster) -> Vec<u32> {
    cluster.path(vip(0), owner(cluster))
}

#[test]
fn each_earlier_owner_is_reached_at_each_moment_of_moves_upgrades_and_reboots() {
    for seed in 0..20 {
        let mut cluster = started(4, seed);
        let mut with_connections = BTreeSet::new();

        for _ in 0..10 {
            let (old, any) = (owner(&cluster), u32::try_from(cluster.random.between(0, 3)).unwrap());
            let faults = match cluster.random.between(0, 3) {
                0 => vec![Fault::Drain(old, true), Fault::Drain(old, false)],
                1 => vec![Fault::Cordon(old, true), Fault::Cordon(old, false)],
                2 if !path(&cluster).contains(&any) => vec![Fault::Power(any, false), Fault::Power(any, true)],
                _ => vec![Fault::Start(any)],
            };
            let moves = matches!(faults[0], Fault::Drain(..) | Fault::Cordon(..));

            for fault in faults {
                cluster.fault(fault);
                for _ in 0..800 {
                    cluster.run(5);
                    for first in cluster.answering(CLUSTER, vip(0)) {
                        let path = cluster.path(vip(0), first);
                        let is_complete = with_connections.iter().all(|node| path.contains(node));
                        assert!(
                            is_complete,
                            "seed {seed}: {path:?} for {with_connections:?}\n{}",
                            cluster.log.join("\n")
                        );
                    }
                }

                with_connections.extend([old, owner(&cluster)]);
            }

            let path = path(&cluster);
            assert_eq!(path[0] != old, moves, "seed {seed}");
            assert_eq!(path.last(), path.first(), "seed {seed}");
            assert_eq!(BTreeSet::from_iter(&path[1..]).len(), path.len() - 1, "seed {seed}: {path:?} loops");
        }
    }
}

#[test]
fn each_node_with_connections_is_reached_while_the_nodes_lose_their_addresses_in_turn() {
    for (nodes, in_bgp, seed) in [(2, false, 1), (3, false, 1), (3, false, 2), (4, false, 3), (3, true, 1)] {
        let mut cluster = if in_bgp { started_with_bgp(nodes, seed) } else { started(nodes, seed) };
        let mut with_connections: BTreeSet<u32> = if in_bgp { cluster.all().collect() } else { BTreeSet::new() };

        for round in 0..4 {
            let restarted = if in_bgp { round % nodes } else { owner(&cluster) };
            with_connections.insert(restarted);
            cluster.fault(Fault::Addresses(restarted, false));
            cluster.fault_after(1000, Fault::Addresses(restarted, true));

            for _ in 0..800 {
                cluster.run(5);
                // Clients send to the old owner until they have heard the new one.
                for first in cluster.answering(CLUSTER, vip(0)).chain([restarted]) {
                    let path = cluster.path(vip(0), first);
                    let is_complete = with_connections.iter().all(|node| path.contains(node));
                    assert!(
                        is_complete,
                        "{nodes} nodes, seed {seed}, round {round}: {path:?} for {with_connections:?}"
                    );
                }
            }
        }
    }
}

#[test]
fn other_nodes_keep_a_lost_address_while_the_report_of_its_return_is_late() {
    let mut cluster = started_with_bgp(3, 1);
    cluster.fault(Fault::Addresses(0, false));
    cluster.run(1000);
    cluster.fault(Fault::ApiServer(0, false));
    cluster.fault(Fault::Addresses(0, true));

    cluster.run(10_000);

    assert_eq!(cluster.path(vip(0), 1), [1, 2, 0, 1]);
}

#[test]
fn lost_address_stays_in_the_rings_until_some_seconds_after_the_carrier_is_back() {
    for unplugged_for in [0, 1500, 20_000] {
        let mut cluster = started_with_bgp(3, 1);
        cluster.fault(Fault::Addresses(0, false));
        cluster.fault(Fault::Cable(0, CLUSTER, unplugged_for == 0));
        cluster.run(unplugged_for);
        cluster.fault(Fault::Cable(0, CLUSTER, true));

        cluster.run(1000);
        let path = cluster.path(vip(0), 0);
        assert!(path.starts_with(&[0, 1, 2]), "after {unplugged_for} ms: {path:?}");

        cluster.run(7000);
        assert_eq!(cluster.path(vip(0), 0), [0], "after {unplugged_for} ms");

        cluster.run(10_000);
        assert_eq!(cluster.path(vip(0), 1), [1, 2, 1], "after {unplugged_for} ms");
    }
}

#[test]
fn closed_connections_are_deleted_within_15_seconds_on_the_nodes_that_may_have_lost_connections() {
    struct Row {
        name: &'static str,
        in_bgp: bool,
        before: &'static [Fault],
        /// It gets the node that announces the vip.
        fault: fn(u32) -> Fault,
        is_on_that_node: bool,
        is_on_others: bool,
    }
    let cordon = |node| Fault::Cordon(node, true);
    let layer2 =
        Row { name: "", in_bgp: false, before: &[], fault: cordon, is_on_that_node: true, is_on_others: false };
    let bgp = Row { in_bgp: true, is_on_others: true, ..layer2 };
    let rows = [
        Row { name: "a cordon", ..layer2 },
        Row { name: "an upgrade", fault: Fault::Start, is_on_that_node: false, ..layer2 },
        Row { name: "a deleted Service", fault: |_| Fault::Delete(0, 10), is_on_that_node: false, ..layer2 },
        Row { name: "a cordon with BGP", ..bgp },
        Row {
            name: "a speaker exits with BGP",
            fault: Fault::Terminate,
            is_on_that_node: false,
            is_on_others: false,
            ..bgp
        },
        Row {
            name: "an uncordon with BGP",
            before: &[Fault::Cordon(0, true)],
            fault: |node| Fault::Cordon(node, false),
            is_on_that_node: false,
            ..bgp
        },
        Row { name: "a cordon of one of three labeled nodes", before: ALL_LABELED, ..layer2 },
        Row { name: "the same with BGP", before: ALL_LABELED, ..bgp },
        Row {
            name: "the return of one of three labeled nodes",
            before: &[
                Fault::Exclude(0, true),
                Fault::Exclude(1, true),
                Fault::Exclude(2, true),
                Fault::Cordon(0, true),
            ],
            fault: |node| Fault::Cordon(node, false),
            is_on_that_node: false,
            ..bgp
        },
        Row { name: "a new label with BGP", fault: |node| Fault::Exclude(node, true), ..bgp },
        Row {
            name: "new pods of a Cluster Service",
            fault: |_| Fault::MovePods(vip(0), vec![1]),
            is_on_that_node: false,
            is_on_others: false,
            ..bgp
        },
    ];

    for Row { name, in_bgp, before, fault, is_on_that_node, is_on_others } in rows {
        let mut cluster = if in_bgp { started_with_bgp(3, 1) } else { started(3, 1) };
        before.iter().for_each(|fault| cluster.fault(fault.clone()));
        cluster.run(MINUTE);
        let (announcing, began) = (if in_bgp { 0 } else { owner(&cluster) }, cluster.millis());

        cluster.fault(fault(announcing));
        cluster.run(MINUTE);

        for node in cluster.all() {
            let times: Vec<_> =
                cluster.node(node).deletions.iter().filter_map(|(at, _)| at.checked_sub(began)).collect();
            let is_expected = if node == announcing { is_on_that_node } else { is_on_others };
            assert_eq!(times.iter().any(|after| (10_000..15_500).contains(after)), is_expected, "{name}: n{node}");
            // With BGP, a node sees the cordon first, and the withdrawn routes a second later.
            assert!(times.len() <= 3 * usize::from(is_expected), "{name}: n{node} after {times:?} ms");
        }
    }
}

#[test]
fn cordon_of_a_node_that_may_not_announce_a_vip_deletes_none_of_its_closed_connections() {
    struct Row {
        name: &'static str,
        /// It keeps node 3 from announcing the vip.
        change: fn(&mut FullSnapshot),
        deletes: bool,
    }
    fn other_nodes() -> Option<Selector> {
        Some(Selector::labels([("role".to_owned(), "edge".to_owned())].into()))
    }
    let rows = [
        Row { name: "it may announce", change: |_| (), deletes: true },
        Row { name: "Eip", change: |site| edit_eip(site, |eip| eip.node_selector = other_nodes()), deletes: false },
        Row {
            name: "BgpPeer",
            change: |site| {
                let peer = Arc::make_mut(site.bgp_peers.get_mut("router").unwrap());
                peer.peering.as_mut().unwrap().node_selector = other_nodes();
            },
            deletes: false,
        },
        Row { name: "label", change: |site| edit_node(site, 3, |node| node.excluded = true), deletes: false },
        Row {
            name: "no local pod",
            change: |site| {
                edit_service(site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
                put_endpoints(site, "s0", &[0, 1]);
            },
            deletes: false,
        },
        Row { name: "no speaker", change: |site| _ = site.speakers.remove(&node_name(3)), deletes: false },
    ];

    for Row { name, change, deletes } in rows {
        let mut cluster = started_with_bgp(4, 1);
        // A speaker would write its report again.
        cluster.fault(Fault::Kill(3));
        cluster.edit(10, |site| {
            (0..3).for_each(|n| edit_node(site, n, |node| node.labels = [("role", "edge")].into()));
            change(site);
        });
        cluster.run(MINUTE);
        cluster.node_mut(0).deletions.clear();

        cluster.fault(Fault::Cordon(3, true));
        cluster.run(MINUTE);

        assert_eq!(!cluster.node(0).deletions.is_empty(), deletes, "{name}");
    }
}

#[test]
fn labeled_owner_hands_over_at_a_cordon_unless_that_would_pass_over_a_node_without_the_label() {
    struct Row {
        name: &'static str,
        labeled: &'static [u32],
        before: &'static [Fault],
        next_owners: &'static [u32],
    }
    let all = Row { name: "all nodes have the label", labeled: &[0, 1, 2], before: &[], next_owners: &[1, 2] };
    let rows = [
        Row { name: "one is cordoned", before: &[Fault::Cordon(1, true)], next_owners: &[2], ..all },
        Row { name: "one has no kube-proxy", before: &[Fault::Health(2, false)], next_owners: &[1], ..all },
        Row {
            name: "no other one is healthy",
            before: &[Fault::Cordon(1, true), Fault::Health(2, false)],
            next_owners: &[0],
            ..all
        },
        Row { name: "a worker", labeled: &[0, 1], next_owners: &[2], ..all },
        Row { name: "a drained worker", labeled: &[0, 1], before: &[Fault::Drain(2, true)], next_owners: &[1] },
        Row { name: "a cordoned worker", labeled: &[0, 1], before: &[Fault::Cordon(2, true)], next_owners: &[0] },
        Row { name: "the owner is the only worker", labeled: &[1, 2], next_owners: &[0], ..all },
        all,
    ];

    for Row { name, labeled, before, next_owners } in rows {
        for seed in 0..5 {
            let mut site = site(3, 1);
            labeled.iter().for_each(|n| edit_node(&mut site, *n, |node| node.excluded = true));
            (1..3).for_each(|n| edit_node(&mut site, n, |node| node.drain = Some(DrainCause::Annotation)));
            let mut cluster = Cluster::of(site, seed, Bug::None);
            cluster.run(10_000);
            (1..3).for_each(|n| cluster.fault(Fault::Drain(n, false)));
            before.iter().for_each(|fault| cluster.fault(fault.clone()));
            cluster.run(10_000);
            assert_eq!(owner(&cluster), 0, "{name}, seed {seed}");
            cluster.offered.clear();

            cluster.fault(Fault::Cordon(0, true));
            cluster.run(10_000);

            assert!(next_owners.contains(&owner(&cluster)), "{name}, seed {seed}: n{}", owner(&cluster));
            assert!(path(&cluster).contains(&0), "{name}, seed {seed}");
            assert_eq!(cluster.offered.is_empty(), next_owners == [0], "{name}, seed {seed}");
        }
    }
}

#[test]
fn labeled_owner_without_kubelet_and_kube_proxy_hands_over_to_another_labeled_node() {
    let mut cluster = started(3, 1);
    ALL_LABELED.iter().for_each(|fault| cluster.fault(fault.clone()));
    cluster.run(MINUTE);
    let stopped = owner(&cluster);

    cluster.fault(Fault::Kubelet(stopped, false));
    cluster.fault(Fault::Health(stopped, false));
    cluster.run(2 * MINUTE);

    assert_ne!(owner(&cluster), stopped);
}

#[test]
fn moving_pods_of_a_local_service_cause_one_deletion_in_five_seconds_and_only_on_their_nodes() {
    let mut cluster = started_with_bgp(4, 1);
    cluster.fault(Fault::Allocate(vip(0), TrafficPolicy::Local, vec![0, 1]));
    cluster.run(MINUTE);
    cluster.nodes.iter_mut().for_each(|node| node.deletions.clear());

    for second in 0..60 {
        cluster.fault(Fault::MovePods(vip(0), vec![0, 1 + second % 2]));
        cluster.run(1000);
    }

    assert!((10..=12).contains(&cluster.node(0).deletions.len()), "{:?}", cluster.node(0).deletions);
    assert_eq!(cluster.node(3).deletions, []);
}

#[test]
fn forwarding_ends_after_an_hour_unless_packets_still_arrive() {
    for is_receiving in [false, true] {
        let mut cluster = started(2, 1);
        let (old, new) = (owner(&cluster), 1 - owner(&cluster));
        assert_eq!(path(&cluster), [old]);
        cluster.fault(Fault::Drain(old, true));
        cluster.edit_facts(old, |facts| facts.receives_forwarded = is_receiving);
        cluster.run(60 * MINUTE);
        assert_eq!(path(&cluster), [new, old, new]);
        cluster.run(MINUTE);
        assert_eq!(path(&cluster).contains(&old), is_receiving);
    }
}

#[test]
fn a_node_keeps_its_connections_without_a_speaker_and_with_the_next_one() {
    let mut cluster = started(3, 1);
    let first = owner(&cluster);
    cluster.fault(Fault::Drain(first, true));
    cluster.run(5000);
    let old = owner(&cluster);

    cluster.fault(Fault::Terminate(old));
    cluster.run(2 * MINUTE);
    let new = owner(&cluster);
    assert_eq!(path(&cluster), [new, first, old]);

    for node in [old, new] {
        cluster.fault(Fault::Start(node));
        cluster.run(5000);
        assert_eq!(path(&cluster), [0, 1, 2, 3].map(|n| (new + n) % 3));
    }
}

#[test]
fn a_planned_move_waits_for_the_rules_for_a_bounded_time_and_a_failover_does_not() {
    for is_planned in [true, false] {
        let mut cluster = started(2, 1);
        let (old, new) = (owner(&cluster), 1 - owner(&cluster));
        cluster.fault(Fault::Kill(new));
        cluster.fault(Fault::Start(new));
        cluster.edit_facts(new, |facts| facts.rules_pending = true);
        cluster.run(1200);
        cluster.fault(if is_planned { Fault::Drain(old, true) } else { Fault::Power(old, false) });
        cluster.run(1000);
        assert_eq!(owner(&cluster), if is_planned { old } else { new });
        cluster.run(1500);
        assert_eq!(owner(&cluster), new);
    }
}

#[test]
fn a_new_speaker_waits_for_its_rules_for_three_seconds_before_it_opens_a_session() {
    let mut cluster = started_with_bgp(1, 1);
    cluster.fault(Fault::Kill(0));

    cluster.fault(Fault::Start(0));
    cluster.edit_facts(0, |facts| facts.rules_pending = true);
    cluster.run(2900);
    assert!(!cluster.decision(0).runs_bgp);

    cluster.run(200);
    assert!(cluster.decision(0).runs_bgp);
}

#[test]
fn the_other_nodes_reach_each_other_at_each_moment_while_a_drained_node_shuts_down() {
    for seed in 0..6 {
        let mut cluster = started_with_bgp(5, seed);
        cluster.fault(if seed % 2 == 0 { Fault::Cordon(0, true) } else { Fault::Drain(0, true) });
        cluster.run(15_000);
        cluster.fault(Fault::Terminate(0));
        for _ in 0..250 {
            cluster.run(20);
            for first in 1..5 {
                let path = cluster.path(vip(0), first);
                assert!((1..5).all(|node| path.contains(&node)), "seed {seed}: {path:?}");
            }
        }
        assert!(!cluster.is_running(0));
    }
}

#[test]
fn the_speaker_of_a_drained_node_exits_without_the_api_server() {
    let mut cluster = started_with_bgp(3, 1);
    cluster.fault(Fault::Cordon(0, true));
    cluster.run(15_000);
    cluster.fault(Fault::ControlPlane(false));
    cluster.fault(Fault::Terminate(0));
    cluster.run(4100);
    assert!(!cluster.is_running(0));
}

fn filter_sources(cluster: &mut Cluster, is_on: bool) {
    cluster.nodes.iter_mut().for_each(|node| node.has_source_filter = is_on);
}

fn sent_probes(cluster: &Cluster) -> usize {
    cluster.nodes.iter().map(|node| node.sent_probes).sum()
}

fn reported_failures(cluster: &Cluster) -> usize {
    cluster.site.speakers.values().map(|report| report.blocked_paths.len()).sum()
}

/// Returns in the moment in which another node answers, at most 5 s after the fault.
fn run_until_move(cluster: &mut Cluster, fault: Fault) {
    let (old, start) = (owner(cluster), cluster.millis());
    cluster.fault(fault);
    while cluster.answering(CLUSTER, vip(0)).all(|node| node == old) {
        assert!(cluster.millis() - start < 5000, "no move\n{}", cluster.log.join("\n"));
        cluster.run(5);
    }
    cluster.run(20);
}

#[test]
fn behind_a_source_filter_a_cordon_moves_nothing_and_a_drain_resets_until_a_check_passes() {
    for seed in 0..10 {
        let mut cluster = started(3, seed);
        let first = owner(&cluster);
        filter_sources(&mut cluster, true);

        // The result outlives an upgrade.
        for fault in [Fault::Cordon(first, true), Fault::Start(0), Fault::Start(1), Fault::Start(2)] {
            cluster.fault(fault);
            cluster.run(20_000);
            assert_eq!(owner(&cluster), first, "seed {seed}");
            assert_eq!(reported_failures(&cluster), 4, "seed {seed}");
        }

        run_until_move(&mut cluster, Fault::Drain(first, true));
        let second = owner(&cluster);
        assert_eq!(path(&cluster), [second], "seed {seed}");

        filter_sources(&mut cluster, false);
        run_until_move(&mut cluster, Fault::Cordon(second, true));
        assert!(path(&cluster).contains(&second), "seed {seed}");
        assert_eq!(reported_failures(&cluster), 0, "seed {seed}");
    }
}

#[test]
fn with_bgp_a_cordoned_node_withdraws_and_only_the_filtered_node_stops_forwarding() {
    let mut cluster = started_with_bgp(3, 1);
    cluster.node_mut(1).has_source_filter = true;
    cluster.fault(Fault::Cordon(0, true));
    cluster.run(10_000);
    assert!(cluster.node(0).routes.paths.is_empty());
    assert_eq!([1, 2].map(|first| cluster.path(vip(0), first)), [vec![1], vec![2, 0, 2]]);
    cluster.fault(Fault::DeleteAll);
    cluster.run(10_000);
    assert_eq!(reported_failures(&cluster), 0);
}

#[test]
fn only_a_request_sends_probes_and_their_number_is_bounded() {
    let mut cluster = started(4, 1);
    filter_sources(&mut cluster, true);
    cluster.run(MINUTE);
    assert_eq!(sent_probes(&cluster), 0);
    for fault in [Fault::Cordon(0, true), Fault::Start(0), Fault::Power(1, false), Fault::Power(1, true)] {
        cluster.fault(fault);
        cluster.run(2 * MINUTE);
        // Three neighbors, two directions, and eight rounds.
        assert_eq!(sent_probes(&cluster), 3 * 2 * 8);
    }
}

#[test]
fn a_check_without_a_result_delays_a_move_for_a_bounded_time_and_no_failover() {
    for fails in [false, true] {
        let mut cluster = started(4, 1);
        let old = owner(&cluster);
        cluster.fault(Fault::Kill((old + 1) % 4));
        cluster.run(5000);
        cluster.fault(Fault::Cordon(old, true));
        cluster.run(1500);
        assert_eq!(owner(&cluster), old);
        cluster.fault(Fault::Power(old, !fails));
        cluster.run(if fails { 500 } else { 3500 });
        assert_ne!(owner(&cluster), old);
        assert!(path(&cluster).contains(&old));
    }
}

#[test]
fn a_speaker_that_exits_during_the_check_leaves_no_route_of_its_drained_node() {
    let mut cluster = started_with_bgp(3, 1);
    filter_sources(&mut cluster, true);
    cluster.fault(Fault::Drain(0, true));
    cluster.run(1000);
    cluster.fault(Fault::Terminate(0));
    cluster.run(8000);
    assert!(cluster.node(0).routes.paths.is_empty());
    assert!(!cluster.is_running(0));
}

#[test]
fn an_owner_that_sees_the_request_after_the_probes_of_its_neighbors_still_finds_the_filter() {
    for is_drained in [false, true] {
        let mut cluster = started(3, 1);
        let old = owner(&cluster);
        filter_sources(&mut cluster, true);

        cluster.fault(Fault::ApiServer(old, false));
        cluster.fault(if is_drained { Fault::Drain(old, true) } else { Fault::Cordon(old, true) });
        cluster.fault_after(6000, Fault::ApiServer(old, true));
        cluster.run(15_000);

        assert_eq!(owner(&cluster) != old, is_drained);
        assert_eq!(path(&cluster).len(), 1);
    }
}

#[test]
fn after_the_filter_is_removed_all_nodes_forward_before_a_bgp_node_returns() {
    for labels in [&[], ALL_LABELED] {
        let mut cluster = started_with_bgp(3, 1);
        labels.iter().for_each(|fault| cluster.fault(fault.clone()));
        cluster.run(MINUTE);
        filter_sources(&mut cluster, true);
        cluster.fault(Fault::Cordon(0, true));
        cluster.run(MINUTE);
        filter_sources(&mut cluster, false);
        cluster.fault(Fault::Cordon(0, false));
        for _ in 0..100 {
            cluster.run(50);
            assert!(cluster.node(0).routes.paths.is_empty() || cluster.path(vip(0), 0) == [0, 1, 2, 0], "{labels:?}");
        }
        assert!(!cluster.node(0).routes.paths.is_empty(), "{labels:?}");
    }
}

#[test]
fn an_uncordon_moves_no_address_away_from_its_node() {
    for seed in 0..5 {
        let mut cluster = started(3, seed);
        let first = owner(&cluster);
        filter_sources(&mut cluster, true);
        cluster.fault(Fault::Cordon(first, true));
        cluster.run(MINUTE);

        filter_sources(&mut cluster, false);
        cluster.fault(Fault::Cordon(first, false));
        cluster.run(MINUTE);
        assert_eq!(owner(&cluster), first, "seed {seed}");
        assert_eq!(reported_failures(&cluster), 0, "seed {seed}");
    }
}

#[test]
fn draining_without_the_check_forgets_old_failures_and_sends_no_probe() {
    let mut cluster = started_with_bgp(3, 1);
    filter_sources(&mut cluster, true);
    cluster.fault(Fault::Cordon(0, true));
    cluster.run(MINUTE);
    let sent = sent_probes(&cluster);

    cluster.draining = ConnectionDraining::Always;
    for fault in [Fault::Start(0), Fault::Start(1), Fault::Start(2), Fault::Cordon(1, true)] {
        cluster.fault(fault);
        cluster.run(20_000);
    }
    assert_eq!(reported_failures(&cluster), 0);
    assert_eq!(sent_probes(&cluster), sent);
    assert_eq!(cluster.path(vip(0), 2), [2, 0, 1, 2]);
}

#[test]
fn the_probes_of_a_cordon_do_not_grow_with_earlier_cordons() {
    let mut cluster = started(10, 1);
    filter_sources(&mut cluster, true);
    for node in cluster.all().rev() {
        let before = sent_probes(&cluster);
        cluster.fault(Fault::Cordon(node, true));
        cluster.run(10_000);
        // Nine neighbors, and one witness for each of ten senders. Two directions, and eight rounds.
        assert!(sent_probes(&cluster) - before <= (9 + 10) * 2 * 8, "n{node}");
        let failures = cluster.site.speakers.values().flat_map(|report| &report.blocked_paths);
        assert_eq!(BTreeSet::from_iter(failures.map(|path| &path.node)).len(), 10, "n{node}");
    }

    filter_sources(&mut cluster, false);
    cluster.fault(Fault::Cordon(5, false));
    cluster.run(10_000);
    assert_eq!(reported_failures(&cluster), 0);
}

#[test]
fn a_subnet_that_is_too_large_for_a_bgp_ring_is_probed_only_for_layer2() {
    struct Case {
        cluster: Cluster,
        neighbors: usize,
    }
    let cases = [
        Case { cluster: started_with_bgp(16, 1), neighbors: 15 },
        Case { cluster: started_with_bgp(17, 1), neighbors: 0 },
        Case { cluster: started(17, 1), neighbors: 16 },
    ];

    for Case { mut cluster, neighbors } in cases {
        cluster.fault(Fault::Cordon(0, true));
        cluster.run(10_000);

        assert_eq!(sent_probes(&cluster), neighbors * 2 * 8);
    }
}

/// `Some(true)` if the speaker on node 0 avoids the pods of node 1 without further probes.
fn is_lost_and_dead(cluster: &Cluster) -> Option<bool> {
    let lost = cluster.decision(0).lost.get(&node_name(1))?;
    Some(lost.values().any(|hellos| hellos.is_dead))
}

#[test]
fn pod_failover_learns_of_each_loss_and_only_of_a_death_as_a_death() {
    struct Case {
        fault: Fault,
        repair: Fault,
        millis: u64,
        is_dead: bool,
    }
    let cases = [
        Case { fault: Fault::Power(1, false), repair: Fault::Power(1, true), millis: 420, is_dead: true },
        Case { fault: Fault::Kill(1), repair: Fault::Start(1), millis: 3000, is_dead: false },
        Case { fault: Fault::Terminate(1), repair: Fault::Start(1), millis: 8000, is_dead: false },
    ];

    for Case { fault, repair, millis, is_dead } in cases {
        let mut cluster = crate::started_with(3, 6, 1, Bug::None);
        cluster.fault(Fault::ControlPlane(false));
        assert_eq!(is_lost_and_dead(&cluster), None);

        cluster.fault(fault.clone());
        cluster.run(millis);
        assert_eq!(is_lost_and_dead(&cluster), Some(is_dead), "{fault:?}");

        cluster.fault(Fault::Crash(cluster.running(0)[0], 100));
        cluster.run(8000);
        assert_eq!(is_lost_and_dead(&cluster), Some(false), "{fault:?}, and a new speaker");

        cluster.fault(Fault::ControlPlane(true));
        cluster.fault(repair);
        cluster.run(3000);
        assert_eq!(is_lost_and_dead(&cluster), None, "{fault:?} has ended");
    }
}
