//! New vips and their probes, also if a host outside the cluster still uses them.

use std::sync::Arc;

use ironlb_model::Service;

use crate::cluster::{Bug, CLUSTER, Cluster, Fault, OUTSIDER};
use crate::has_one_owner_each;
use crate::site::vip;
use crate::traffic::Kind;

const MINUTE: u64 = 60_000;

/// Another host has all vips, and each node has found that. The Services have requested them.
fn in_conflict(nodes: u32, vips: u32, seed: u64) -> Cluster {
    let mut cluster = in_conflict_without_requests(nodes, vips, seed);
    edit_services(&mut cluster, |service| service.requested = service.addresses().collect());
    cluster
}

fn edit_services(cluster: &mut Cluster, change: fn(&mut Service)) {
    cluster.edit(100, |site| site.services.values_mut().map(Arc::make_mut).for_each(change));
}

fn in_conflict_without_requests(nodes: u32, vips: u32, seed: u64) -> Cluster {
    let mut cluster = Cluster::new(nodes, vips, seed, Bug::None);
    cluster.forget_announcements();
    cluster.used = cluster.vips.iter().copied().collect();
    cluster.run(10_000);
    cluster.conflict_probes.clear();
    cluster
}

fn reported_conflicts(cluster: &Cluster) -> usize {
    cluster.nodes.iter().filter_map(|node| node.report.as_ref()).map(|report| report.conflicts.len()).sum()
}

#[test]
fn vips_are_served_soon_after_the_other_host_gives_them_up() {
    struct Case {
        nodes: u32,
        conflict_lasts: u64,
        served_within: u64,
    }
    let cases = [
        Case { nodes: 1, conflict_lasts: 0, served_within: 10_000 },
        Case { nodes: 6, conflict_lasts: 9 * MINUTE, served_within: 10_000 },
        Case { nodes: 3, conflict_lasts: 11 * MINUTE, served_within: 70_000 },
    ];

    for Case { nodes, conflict_lasts, served_within } in cases {
        let mut cluster = in_conflict(nodes, 5, 1);
        cluster.run(conflict_lasts);
        assert_eq!(reported_conflicts(&cluster), 5 * cluster.nodes.len());
        assert_eq!(cluster.harmful_probes, 0, "{nodes} nodes");

        cluster.used.clear();
        cluster.run(served_within);
        assert!(has_one_owner_each(&cluster), "{nodes} nodes: {:?}", cluster.owners());
        assert_eq!(reported_conflicts(&cluster), 0, "{nodes} nodes");
    }
}

/// The simulation has no controller, which would give the Service another address.
#[test]
fn address_of_a_host_that_has_gone_is_served_only_after_a_request() {
    let requests: [fn(&mut Service); 2] = [
        |service| service.requested = service.addresses().collect(),
        |service| service.external_ips = service.addresses().collect(),
    ];
    for request in requests {
        let mut cluster = in_conflict_without_requests(2, 1, 1);

        cluster.used.clear();
        cluster.fault(Fault::Cable(0, CLUSTER, false));
        cluster.fault_after(10_000, Fault::Cable(0, CLUSTER, true));
        cluster.run(7 * MINUTE);
        assert_eq!(cluster.watcher.moves, []);
        assert_eq!(reported_conflicts(&cluster), 2, "a controller that starts now must see the conflict");

        edit_services(&mut cluster, request);
        cluster.run(10_000);
        assert!(has_one_owner_each(&cluster));
    }
}

/// A live address keeps its mark until the controller has seen the report of its owner.
#[test]
fn live_vip_keeps_its_owner_if_it_is_read_as_unannounced() {
    let mut cluster = Cluster::new(3, 2, 1, Bug::None);
    cluster.run(10_000);
    assert!(has_one_owner_each(&cluster));
    let before = cluster.owners();

    cluster.used = cluster.vips.iter().copied().collect();
    edit_services(&mut cluster, ironlb_testkit::mark_unannounced);
    cluster.run(10_000);

    assert_eq!(cluster.owners(), before);
}

#[test]
fn host_that_is_silent_for_less_than_three_seconds_keeps_its_address() {
    let mut cluster = in_conflict(3, 1, 1);
    for _ in 0..30 {
        let used = std::mem::take(&mut cluster.used);
        cluster.run(2950);
        cluster.used = used;
        cluster.run(4321);
    }
    assert_eq!(cluster.watcher.moves, []);
    assert_eq!(cluster.harmful_probes, 0);
}

#[test]
fn only_a_host_that_answers_itself_keeps_a_new_vip() {
    struct Row {
        name: &'static str,
        prepare: fn(&mut Cluster),
    }
    let rows = [
        Row { name: "a plain LAN", prepare: |_| {} },
        Row { name: "proxy ARP", prepare: |cluster| cluster.network.has_proxy = true },
        Row { name: "a private VLAN's proxy", prepare: |cluster| cluster.network.has_private_vlan_proxy = true },
        Row { name: "no hellos", prepare: |cluster| cluster.network.lacks_hellos = true },
        Row {
            name: "a switch with entries for the host",
            prepare: |cluster| cluster.network.suppression = Some([(vip(0), OUTSIDER), (vip(1), OUTSIDER)].into()),
        },
    ];

    for Row { name, prepare } in rows {
        let mut cluster = Cluster::new(3, 2, 1, Bug::None);
        cluster.forget_announcements();
        cluster.used.insert(vip(0));
        prepare(&mut cluster);

        cluster.run(20_000);

        assert_eq!(cluster.answering(CLUSTER, vip(0)).count(), 0, "{name}");
        assert_eq!(cluster.answering(CLUSTER, vip(1)).count(), 1, "{name}");
        assert_eq!(cluster.harmful_probes, 0, "{name}");
    }
}

#[test]
fn node_sends_at_most_five_probes_a_second_for_many_conflicts() {
    let mut cluster = in_conflict(1, 40, 1);
    cluster.run(12 * MINUTE);
    assert!(cluster.conflict_probes.len() > 40);
    assert!(cluster.conflict_probes.windows(6).all(|six| six[5].0 - six[0].0 >= 1000));
}

#[test]
fn only_three_nodes_probe_often_and_only_for_ten_minutes() {
    let mut cluster = in_conflict(8, 1, 1);
    cluster.run(MINUTE);
    assert!(cluster.conflict_probes.len() <= 3 * 60 + 5);

    cluster.run(9 * MINUTE);
    cluster.conflict_probes.clear();
    cluster.run(10 * MINUTE);
    // One frame a minute from each node, and the confirmation of the first candidate.
    assert!(cluster.conflict_probes.len() <= 10 * (8 + 1));
}

#[test]
fn many_new_vips_are_probed_once_and_spread() {
    const VIPS: usize = 900;
    let mut cluster = Cluster::new(3, VIPS.try_into().unwrap(), 1, Bug::None);
    cluster.forget_announcements();
    cluster.run(8000);

    assert!(has_one_owner_each(&cluster));
    let claims = cluster.log.iter().filter(|line| line.contains("Gained")).count();
    let probes = cluster.traffic.0.iter().filter(|frame| frame.kind == Kind::Arp).count();
    // A series has three probes. The rest is for proxy ARP and the answer check.
    assert_eq!(claims, VIPS, "{claims} claims, {probes} probes");
    assert!(probes < 3 * VIPS + 300, "{claims} claims, {probes} probes");
    let most = cluster.decisions().map(|(_, decision)| decision.report.shared.owned.len()).max().unwrap();
    assert!(most <= VIPS / 3 * 5 / 4, "{most}");
}

#[test]
fn new_vips_of_a_node_that_dies_do_not_wait_for_its_backlog() {
    let mut cluster = Cluster::new(3, 900, 1, Bug::None);
    cluster.forget_announcements();
    cluster.fault_after(2500, Fault::Power(0, false));
    cluster.run(8500);
    assert!(has_one_owner_each(&cluster));
}

#[test]
fn all_vips_are_served_soon_after_the_cluster_of_a_backup_stops() {
    for (vips, stops_after) in [(130, MINUTE), (1000, MINUTE), (130, 11 * MINUTE)] {
        let mut cluster = in_conflict(3, vips, 1);
        cluster.run(stops_after);
        let warnings = cluster.log.iter().filter(|line| line.contains("Conflict(")).count();
        assert_eq!(warnings, 3 * cluster.vips.len(), "{vips} vips: each node logs each conflict once");

        cluster.used.clear();
        cluster.run(30_000);

        assert!(has_one_owner_each(&cluster), "{vips} vips after {stops_after} ms");
        assert_eq!(cluster.harmful_probes, 0, "{vips} vips");
    }
}

#[test]
fn host_that_pauses_or_keeps_some_addresses_loses_only_those_that_were_probed_in_vain() {
    let mut cluster = in_conflict(1, 100, 1);
    for _ in 0..3 {
        let used = std::mem::take(&mut cluster.used);
        cluster.run(9900);
        cluster.used = used;
        cluster.run(5000);
    }
    let after_pauses = cluster.watcher.moves.len();
    assert!(after_pauses <= 3 * 5 * 3, "five at once, and 3 s for each: {after_pauses}");

    cluster.used.retain(|address| (0..50).all(|n| *address != vip(2 * n)));
    cluster.run(20_000);
    assert!(reported_conflicts(&cluster) > 40, "{}", reported_conflicts(&cluster));
    assert!(cluster.watcher.moves.len() - after_pauses < 40, "{:?}", cluster.watcher.moves);
}

#[test]
fn unrequested_vips_stay_withheld_when_the_others_of_their_host_are_released() {
    let mut cluster = in_conflict_without_requests(2, 60, 1);
    edit_services(&mut cluster, |service| {
        service.requested = service.addresses().filter(|one| *one != vip(7)).collect()
    });

    cluster.used.clear();
    cluster.run(MINUTE);

    let served = cluster.vips.iter().filter(|vip| cluster.answering(CLUSTER, **vip).count() == 1);
    assert_eq!(served.count(), 59);
    assert_eq!(cluster.answering(CLUSTER, vip(7)).count(), 0);
}
