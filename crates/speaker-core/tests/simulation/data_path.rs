//! Nodes that lose kube-proxy's nftables table, as after `nft flush ruleset`, and nodes without IP forwarding.

use std::collections::BTreeSet;

use ironlb_model::TrafficPolicy;

use crate::cluster::{Bug, CLUSTER, Cluster, Fault};
use crate::connections::{owner, started, started_with_bgp};
use crate::site::{node_name, vip};
use crate::{WIRE, judge, measure};

/// The ways in which a user moves the vips away from a node.
const REQUESTS: [fn(u32, bool) -> Fault; 3] = [Fault::Drain, Fault::Cordon, Fault::Exclude];

/// The ways in which the data path of a node breaks.
const BREAKS: [fn(u32, bool) -> Fault; 2] = [Fault::ProxyTable, Fault::IpForwarding];

/// The nodes that get the traffic: the owner in Layer 2, or the nodes with the shortest AS path.
fn receivers(cluster: &Cluster) -> BTreeSet<u32> {
    let path = |node: u32| cluster.node(node).routes.paths.get(&vip(0));
    match cluster.all().filter_map(path).min() {
        Some(best) => cluster.all().filter(|node| path(*node) == Some(best)).collect(),
        None => cluster.answering(CLUSTER, vip(0)).collect(),
    }
}

#[track_caller]
fn assert_nothing_moves(cluster: &mut Cluster, millis: u64) {
    let before = receivers(cluster);
    for _ in 0..millis / 250 {
        cluster.run(250);
        assert_eq!(receivers(cluster), before, "{}", cluster.log.join("\n"));
    }
}

#[test]
fn vip_leaves_its_owner_within_a_minute_and_does_not_return() {
    for nodes in [2, 3] {
        let mut cluster = started(nodes, 1);
        let broken = owner(&cluster);
        measure(&mut cluster);

        cluster.fault(Fault::ProxyTable(broken, false));
        assert_nothing_moves(&mut cluster, 49_000);
        cluster.run(11_000);

        assert_ne!(owner(&cluster), broken);
        cluster.fault_after(120_000, Fault::ProxyTable(broken, true));
        assert_nothing_moves(&mut cluster, 180_000);
        judge(&mut cluster, 0.0, WIRE).unwrap();
    }
}

#[test]
fn route_is_lowered_and_not_withdrawn_until_the_table_is_back() {
    let mut cluster = started_with_bgp(3, 1);

    cluster.fault(Fault::ProxyTable(0, false));
    cluster.run(60_000);
    assert_eq!(receivers(&cluster), [1, 2].into());
    assert!(cluster.node(0).routes.paths.contains_key(&vip(0)));

    cluster.fault(Fault::ProxyTable(0, true));
    cluster.run(6000);
    assert_eq!(receivers(&cluster), [0, 1, 2].into());
}

#[test]
fn broken_data_path_counts_more_than_a_drain_a_cordon_and_the_label() {
    for (start, path) in [started, started_with_bgp].into_iter().flat_map(|start| BREAKS.map(|path| (start, path))) {
        for request in REQUESTS.map(|request| request(1, true)) {
            let mut cluster = start(2, 1);
            cluster.fault(request.clone());
            cluster.run(15_000);
            assert_eq!(receivers(&cluster), [0].into(), "{request:?}");

            cluster.fault(path(0, false));
            cluster.run(60_000);
            assert_eq!(receivers(&cluster), [1].into(), "{request:?}");

            // The next speaker has not seen how the state began.
            cluster.fault(Fault::Start(1));
            assert_nothing_moves(&mut cluster, 60_000);
        }
    }
}

#[test]
fn nothing_moves_if_the_data_paths_of_all_nodes_break_or_return_within_ten_seconds() {
    for (start, path) in [started, started_with_bgp].into_iter().flat_map(|start| BREAKS.map(|path| (start, path))) {
        for first in 0..3 {
            let mut cluster = start(3, first.into());
            cluster.fault(Fault::Cordon(2, true));
            cluster.run(15_000);

            for works in [false, true] {
                for node in cluster.all() {
                    cluster.fault_after(if node == first { 0 } else { 10_000 }, path(node, works));
                }
                assert_nothing_moves(&mut cluster, 90_000);
            }
        }
    }
}

#[test]
fn traffic_leaves_a_node_without_ip_forwarding_after_the_wait_and_stays_away_during_an_upgrade() {
    for start in [started, started_with_bgp] {
        let mut cluster = start(3, 1);
        let broken = receivers(&cluster).pop_first().unwrap();

        cluster.fault(Fault::IpForwarding(broken, false));
        assert_nothing_moves(&mut cluster, 19_000);
        cluster.run(11_000);

        assert!(!receivers(&cluster).contains(&broken));
        cluster.fault(Fault::Start(broken));
        assert_nothing_moves(&mut cluster, 60_000);
    }
}

#[test]
fn node_that_joins_attracts_vips_only_if_its_data_path_is_better() {
    for forwards in [false, true] {
        let mut cluster = started(3, 1);
        let joining = (owner(&cluster) + 1) % 3;
        cluster.fault(Fault::Power(joining, false));
        cluster.node_mut(joining).report = None;
        cluster.edit(1, |site| site.speakers.retain(|node, _| *node != node_name(joining)));
        cluster.all().for_each(|node| cluster.fault(Fault::IpForwarding(node, forwards && node == joining)));
        assert_nothing_moves(&mut cluster, 60_000);

        cluster.fault(Fault::Power(joining, true));
        assert_nothing_moves(&mut cluster, 15_000);
        cluster.run(45_000);

        assert_eq!(owner(&cluster) == joining, forwards);
    }
}

/// The cordoned node advertises nothing, so its state must not depend on its routes.
#[test]
fn drain_sends_nothing_to_a_cordoned_node_without_ip_forwarding_until_that_is_on() {
    for start in [started, started_with_bgp] {
        let mut cluster = start(2, 1);
        cluster.fault(Fault::Cordon(1, true));
        cluster.fault_after(15_000, Fault::IpForwarding(1, false));
        cluster.run(45_000);

        cluster.fault(Fault::Drain(0, true));
        assert_nothing_moves(&mut cluster, 90_000);

        cluster.fault(Fault::IpForwarding(1, true));
        cluster.run(35_000);
        assert_eq!(receivers(&cluster), [1].into());
    }
}

#[test]
fn drain_works_while_all_nodes_lack_the_table() {
    let mut cluster = started(2, 1);
    let drained = owner(&cluster);
    cluster.all().for_each(|node| cluster.fault(Fault::ProxyTable(node, false)));
    cluster.run(70_000);

    cluster.fault(Fault::Drain(drained, true));
    cluster.run(6000);

    assert_eq!(receivers(&cluster), [1 - drained].into());
}

#[test]
fn failover_avoids_a_node_that_has_just_reported_the_loss() {
    for distance in [1, 2] {
        let mut cluster = started(3, 1);
        let dead = owner(&cluster);
        let broken = (dead + distance) % 3;
        cluster.fault(Fault::ProxyTable(broken, false));
        cluster.run(40_000);

        cluster.fault(Fault::Power(dead, false));
        cluster.run(500);

        assert_ne!(owner(&cluster), broken);
    }
}

#[test]
fn shared_vip_leaves_the_only_common_node() {
    for start in [started, started_with_bgp] {
        let mut cluster = start(2, 1);
        cluster.edit(1, |site| site.services = Default::default());
        cluster.fault(Fault::Allocate(vip(0), TrafficPolicy::Local, vec![0, 1]));
        cluster.fault(Fault::Share(vip(0), vec![0]));
        cluster.run(10_000);
        assert_eq!(receivers(&cluster), [0].into());

        cluster.fault(Fault::ProxyTable(0, false));
        cluster.run(60_000);

        assert_eq!(receivers(&cluster), [1].into());
    }
}

#[test]
fn vip_stays_without_hellos() {
    let mut cluster = Cluster::new(3, 1, 1, Bug::None);
    cluster.network.lacks_hellos = true;
    cluster.run(10_000);

    cluster.fault(Fault::ProxyTable(owner(&cluster), false));

    assert_nothing_moves(&mut cluster, 90_000);
}
