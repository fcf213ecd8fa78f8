//! Histories of random faults that have found a bug. They are written out, because each change of the generator gives
//! a seed another history.
//!
//! The bug with two nodes: a new speaker heard no node, and left a shared vip to the only node with the pods of both Services.

use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Announcement, Eip, InterfaceChoice, TrafficPolicy};

use self::Wait::{AtLeast, Exactly};
use crate::cluster::Fault::{
    self, Allocate, Cable, ControlPlane, Cordon, Crash, DeletePod, MovePods, Path, Port, Power, ReplacePods, Router,
    Share, Start, StartBroken, Starve, Terminate,
};
use crate::cluster::{Bug, CLUSTER, Cluster, FRONT, gateway};
use crate::random_faults::{Run, add_router};
use crate::site::{eip, ip, site};

struct Step<'a> {
    /// How many random numbers the generator drew before the faults. The network draws from the same sequence, so a
    /// replay skips these numbers to get the same delays.
    draws: usize,
    faults: &'a [Fault],
    wait: Wait,
}

/// The milliseconds after the faults of a step.
#[derive(Clone, Copy)]
enum Wait {
    Exactly(u64),
    /// The wait continues until the promise holds.
    AtLeast(u64),
}

/// After each fault, the generator drew this many numbers to choose a wait.
const DRAWS_FOR_A_WAIT: usize = 3;

/// All nodes are on two LANs. The seed chooses only delays and pauses.
fn with_two_lans(nodes: u32, seed: u64, eips: &[Eip], services: &[Fault]) -> Cluster {
    let mut site = site(nodes, 0);
    site.eips = eips.iter().map(|eip| (eip.name.clone(), Arc::new(eip.clone()))).collect();
    site.speakers.clear();
    add_router(&mut site);

    let mut cluster = Cluster::of(site, seed, Bug::None);
    cluster.watch_every = Duration::MAX;
    cluster.nodes.iter_mut().for_each(|node| node.has_front = true);
    for service in services {
        if let Allocate(vip, ..) = service {
            cluster.vips.push(*vip);
        }
        cluster.fault(service.clone());
    }
    cluster
}

/// Panics if a breach of the promise (`promise.rs`) lasts for too long.
fn assert_promise_holds(cluster: Cluster, steps: &[Step<'_>]) {
    let mut run = Run::new(cluster);
    for &Step { draws, faults, wait } in steps {
        run.cluster.random.skip(draws);
        if !faults.is_empty() {
            faults.iter().for_each(|fault| run.inject(fault.clone()));
            run.cluster.random.skip(DRAWS_FOR_A_WAIT);
        }

        let (Exactly(millis) | AtLeast(millis)) = wait;
        let is_patient = matches!(wait, AtLeast(_));
        run.wait(millis, is_patient).unwrap_or_else(|breach| panic!("{}\n{breach}", run.cluster.log.join("\n")));
    }
}

#[test]
fn a_new_speaker_serves_a_shared_vip_if_the_node_with_all_pods_has_no_speaker() {
    let eips = [eip("front", "192.168.9.0/30")];
    let services = [
        Allocate(ip("192.168.9.0"), TrafficPolicy::Cluster, vec![0]),
        Allocate(ip("192.168.9.3"), TrafficPolicy::Local, vec![1, 0]),
        Share(ip("192.168.9.3"), vec![1]),
    ];

    let steps = &[
        Step { draws: 5, faults: &[], wait: AtLeast(4000) },
        Step { draws: 20, faults: &[Router(false)], wait: AtLeast(646) },
        Step { draws: 9, faults: &[Power(1, false)], wait: Exactly(8265) },
        Step { draws: 3, faults: &[Router(true)], wait: AtLeast(4033) },
        Step { draws: 9, faults: &[Power(0, false)], wait: AtLeast(26_622) },
        Step { draws: 21, faults: &[], wait: Exactly(500) },
        Step { draws: 0, faults: &[Power(1, true)], wait: Exactly(644) },
        Step { draws: 9, faults: &[Terminate(1)], wait: Exactly(6016) },
        Step { draws: 9, faults: &[Cable(1, FRONT, false)], wait: Exactly(326) },
        Step { draws: 3, faults: &[], wait: Exactly(500) },
        Step { draws: 0, faults: &[Power(0, true)], wait: AtLeast(539) },
        Step { draws: 3, faults: &[Cable(1, FRONT, true)], wait: Exactly(9) },
        Step { draws: 3, faults: &[Start(1)], wait: AtLeast(593) },
        Step { draws: 9, faults: &[Start(0)], wait: AtLeast(1366) },
        Step { draws: 18, faults: &[Router(false)], wait: Exactly(4) },
        Step { draws: 3, faults: &[Router(true)], wait: Exactly(4643) },
        Step { draws: 18, faults: &[Router(false)], wait: AtLeast(951) },
        Step { draws: 9, faults: &[Power(0, false)], wait: AtLeast(58_889) },
        Step { draws: 3, faults: &[Router(true)], wait: AtLeast(2121) },
        Step { draws: 3, faults: &[], wait: Exactly(500) },
        Step { draws: 0, faults: &[Power(0, true)], wait: AtLeast(2) },
        Step { draws: 9, faults: &[Cable(0, FRONT, false)], wait: Exactly(5109) },
        Step { draws: 9, faults: &[Power(0, false)], wait: Exactly(177) },
        Step { draws: 3, faults: &[Cable(0, FRONT, true)], wait: AtLeast(375) },
        Step { draws: 9, faults: &[Power(1, false)], wait: AtLeast(3765) },
        Step { draws: 3, faults: &[], wait: Exactly(500) },
        Step { draws: 0, faults: &[Power(0, true)], wait: AtLeast(639) },
        Step { draws: 9, faults: &[Port { node: 0, lan: FRONT, sends: false, receives: false }], wait: Exactly(602) },
        Step { draws: 3, faults: &[], wait: Exactly(500) },
        Step { draws: 0, faults: &[Power(1, true)], wait: AtLeast(73_309) },
        Step { draws: 9, faults: &[Cable(1, FRONT, false)], wait: AtLeast(3931) },
        Step { draws: 9, faults: &[Router(false)], wait: AtLeast(3157) },
        Step { draws: 9, faults: &[Power(0, false)], wait: AtLeast(11_175) },
        Step { draws: 2, faults: &[Router(true)], wait: AtLeast(2192) },
        Step { draws: 2, faults: &[Cable(1, FRONT, true)], wait: Exactly(3550) },
        Step { draws: 2, faults: &[], wait: Exactly(500) },
        Step { draws: 0, faults: &[Power(0, true)], wait: AtLeast(4543) },
        Step { draws: 2, faults: &[Port { node: 0, lan: FRONT, sends: true, receives: true }], wait: AtLeast(3023) },
        Step { draws: 0, faults: &[], wait: AtLeast(10_000) },
    ];

    assert_promise_holds(with_two_lans(2, 902_198_097_029_953_610, &eips, &services), steps);
}

/// With the fix, the seed of the dead switch port gave these faults. They do not show the bug.
#[test]
fn upgrades_and_rollbacks_after_starvation_do_not_break_the_promise() {
    let eips = [
        Eip { bgp_enabled: Some(true), ..eip("front", "192.168.9.0/30") },
        Eip { announcement: Announcement::Bgp, bgp_enabled: Some(true), ..eip("routed", "172.16.0.0/30") },
    ];
    let services = [
        Allocate(ip("192.168.9.0"), TrafficPolicy::Cluster, vec![0, 1]),
        Allocate(ip("192.168.9.3"), TrafficPolicy::Local, vec![1]),
        Share(ip("192.168.9.0"), vec![1]),
        Allocate(ip("172.16.0.0"), TrafficPolicy::Cluster, vec![0, 0]),
        Allocate(ip("172.16.0.3"), TrafficPolicy::Local, vec![1, 1]),
    ];

    let steps = &[
        Step { draws: 11, faults: &[], wait: AtLeast(4000) },
        Step { draws: 20, faults: &[Cordon(1, true)], wait: AtLeast(892) },
        Step { draws: 9, faults: &[ControlPlane(false)], wait: Exactly(1016) },
        Step { draws: 12, faults: &[Cordon(1, false)], wait: AtLeast(676) },
        Step { draws: 12, faults: &[ControlPlane(true)], wait: AtLeast(54_296) },
        Step { draws: 9, faults: &[Terminate(1)], wait: Exactly(248) },
        Step { draws: 3, faults: &[Start(1)], wait: AtLeast(22) },
        Step { draws: 9, faults: &[Starve(1, true)], wait: AtLeast(37) },
        Step { draws: 9, faults: &[Starve(0, true)], wait: AtLeast(3090) },
        Step { draws: 9, faults: &[Terminate(0)], wait: Exactly(184) },
        Step { draws: 9, faults: &[Cordon(0, true)], wait: AtLeast(435) },
        Step { draws: 3, faults: &[Start(0)], wait: Exactly(1516) },
        Step { draws: 14, faults: &[ReplacePods(ip("172.16.0.3"), vec![0, 0])], wait: Exactly(4729) },
        Step { draws: 12, faults: &[Starve(0, false)], wait: Exactly(428) },
        Step { draws: 12, faults: &[Starve(1, false)], wait: AtLeast(37) },
        Step { draws: 10, faults: &[Start(0)], wait: AtLeast(2296) },
        Step { draws: 9, faults: &[Terminate(1)], wait: Exactly(89_371) },
        Step { draws: 3, faults: &[Start(1)], wait: Exactly(4679) },
        Step { draws: 3, faults: &[DeletePod(4), Start(0)], wait: Exactly(12_833) },
        Step { draws: 10, faults: &[StartBroken(0)], wait: Exactly(41) },
        Step { draws: 9, faults: &[Terminate(1)], wait: Exactly(151) },
        Step { draws: 3, faults: &[Start(1)], wait: Exactly(452) },
        Step { draws: 3, faults: &[DeletePod(7)], wait: AtLeast(1487) },
        Step { draws: 9, faults: &[ControlPlane(false)], wait: AtLeast(2415) },
        Step { draws: 3, faults: &[ControlPlane(true)], wait: Exactly(3368) },
        Step { draws: 3, faults: &[MovePods(ip("172.16.0.3"), vec![0, 0])], wait: Exactly(821) },
        Step { draws: 10, faults: &[Start(1)], wait: Exactly(34_345) },
        Step { draws: 9, faults: &[Port { node: 1, lan: FRONT, sends: false, receives: false }], wait: AtLeast(4) },
        Step { draws: 3, faults: &[Port { node: 1, lan: FRONT, sends: true, receives: true }], wait: AtLeast(625) },
        Step { draws: 10, faults: &[StartBroken(0)], wait: AtLeast(3890) },
        Step { draws: 2, faults: &[DeletePod(10)], wait: Exactly(14_880) },
        Step { draws: 2, faults: &[DeletePod(9), Start(1)], wait: Exactly(21) },
        Step { draws: 2, faults: &[Cordon(0, false)], wait: AtLeast(48) },
        Step { draws: 0, faults: &[], wait: AtLeast(10_000) },
    ];

    assert_promise_holds(with_two_lans(2, 4_924_244_448_764_169_759, &eips, &services), steps);
}

#[test]
fn a_new_speaker_serves_a_shared_vip_if_the_node_with_all_pods_cannot_send() {
    let eips = [eip("cluster", "10.0.0.0/30"), eip("front", "192.168.9.0/30")];
    let services = [
        Allocate(ip("10.0.0.0"), TrafficPolicy::Cluster, vec![0, 0]),
        Allocate(ip("10.0.0.3"), TrafficPolicy::Local, vec![0, 1]),
        Share(ip("10.0.0.3"), vec![0]),
        Allocate(ip("192.168.9.0"), TrafficPolicy::Cluster, vec![1]),
        Allocate(ip("192.168.9.3"), TrafficPolicy::Local, vec![0]),
        Share(ip("192.168.9.0"), vec![1]),
    ];

    let steps = &[
        Step { draws: 10, faults: &[], wait: AtLeast(4000) },
        Step { draws: 20, faults: &[Starve(0, true)], wait: Exactly(974) },
        Step { draws: 3, faults: &[Starve(0, false)], wait: AtLeast(2365) },
        Step { draws: 18, faults: &[Port { node: 1, lan: CLUSTER, sends: true, receives: false }], wait: Exactly(808) },
        Step { draws: 18, faults: &[Cable(0, CLUSTER, false)], wait: Exactly(11_559) },
        Step { draws: 9, faults: &[Port { node: 1, lan: FRONT, sends: false, receives: true }], wait: AtLeast(26) },
        Step { draws: 9, faults: &[Cordon(1, true)], wait: AtLeast(876) },
        Step { draws: 3, faults: &[Cordon(1, false)], wait: AtLeast(389) },
        Step { draws: 3, faults: &[Cable(0, CLUSTER, true)], wait: AtLeast(684) },
        Step { draws: 3, faults: &[Port { node: 1, lan: CLUSTER, sends: true, receives: true }], wait: Exactly(245) },
        Step { draws: 18, faults: &[Cordon(0, true)], wait: Exactly(1861) },
        Step { draws: 9, faults: &[Cordon(1, true)], wait: AtLeast(45) },
        Step { draws: 11, faults: &[Crash(0, 7788)], wait: AtLeast(3248) },
        Step { draws: 9, faults: &[Cable(0, CLUSTER, false)], wait: AtLeast(21) },
        Step { draws: 3, faults: &[Cable(0, CLUSTER, true)], wait: Exactly(3071) },
        Step { draws: 20, faults: &[Crash(2, 3745)], wait: AtLeast(4099) },
        Step { draws: 3, faults: &[Cordon(1, false)], wait: Exactly(8477) },
        Step { draws: 1, faults: &[], wait: AtLeast(180_000) },
        Step { draws: 17, faults: &[Cable(1, CLUSTER, false)], wait: AtLeast(69_511) },
        Step { draws: 3, faults: &[Cordon(0, false)], wait: AtLeast(4576) },
        Step { draws: 3, faults: &[Port { node: 1, lan: FRONT, sends: true, receives: true }], wait: AtLeast(27) },
        Step { draws: 11, faults: &[Crash(3, 4638)], wait: AtLeast(45_594) },
        Step { draws: 9, faults: &[Cable(1, FRONT, false)], wait: Exactly(959) },
        Step { draws: 9, faults: &[Port { node: 0, lan: FRONT, sends: false, receives: true }], wait: AtLeast(29) },
        Step { draws: 3, faults: &[Cable(1, CLUSTER, true)], wait: AtLeast(2205) },
        Step { draws: 3, faults: &[Cable(1, FRONT, true)], wait: AtLeast(4044) },
        Step { draws: 9, faults: &[Starve(0, true)], wait: AtLeast(1283) },
        Step { draws: 2, faults: &[Starve(0, false)], wait: Exactly(588) },
        Step { draws: 2, faults: &[Port { node: 0, lan: FRONT, sends: true, receives: true }], wait: AtLeast(2477) },
        Step { draws: 0, faults: &[], wait: AtLeast(10_000) },
    ];

    assert_promise_holds(with_two_lans(2, 5_175_939_262_099_650_226, &eips, &services), steps);
}

#[test]
fn a_new_speaker_serves_a_shared_vip_if_the_node_with_all_pods_has_a_dead_switch_port() {
    let eips = [
        Eip { bgp_enabled: Some(true), ..eip("front", "192.168.9.0/30") },
        Eip { announcement: Announcement::Bgp, bgp_enabled: Some(true), ..eip("routed", "172.16.0.0/30") },
    ];
    let services = [
        Allocate(ip("192.168.9.0"), TrafficPolicy::Cluster, vec![0, 1]),
        Allocate(ip("192.168.9.3"), TrafficPolicy::Local, vec![1]),
        Share(ip("192.168.9.0"), vec![1]),
        Allocate(ip("172.16.0.0"), TrafficPolicy::Cluster, vec![0, 0]),
        Allocate(ip("172.16.0.3"), TrafficPolicy::Local, vec![1, 1]),
    ];

    let steps = &[
        Step { draws: 11, faults: &[], wait: AtLeast(4000) },
        Step { draws: 20, faults: &[Cordon(1, true)], wait: AtLeast(892) },
        Step { draws: 9, faults: &[ControlPlane(false)], wait: Exactly(1016) },
        Step { draws: 12, faults: &[Cordon(1, false)], wait: AtLeast(676) },
        Step { draws: 12, faults: &[ControlPlane(true)], wait: AtLeast(54_296) },
        Step { draws: 9, faults: &[Terminate(1)], wait: Exactly(248) },
        Step { draws: 3, faults: &[Start(1)], wait: AtLeast(22) },
        Step { draws: 9, faults: &[Starve(1, true)], wait: AtLeast(37) },
        Step { draws: 9, faults: &[Starve(0, true)], wait: AtLeast(3090) },
        Step { draws: 9, faults: &[Port { node: 1, lan: FRONT, sends: false, receives: false }], wait: Exactly(3) },
        Step { draws: 9, faults: &[Start(1)], wait: Exactly(1434) },
        Step { draws: 3, faults: &[Starve(0, false)], wait: AtLeast(28) },
        Step { draws: 9, faults: &[Port { node: 1, lan: CLUSTER, sends: false, receives: true }], wait: AtLeast(3523) },
        Step { draws: 18, faults: &[Start(0)], wait: AtLeast(2027) },
        Step {
            draws: 3,
            faults: &[Port { node: 1, lan: CLUSTER, sends: true, receives: true }],
            wait: AtLeast(23_811),
        },
    ];

    assert_promise_holds(with_two_lans(2, 4_924_244_448_764_169_759, &eips, &services), steps);
}

/// Only n2 has the pods of both Services, but clients cannot reach it. So n0 or n1 owns the vip. If that owner is cut
/// off from the pods, the other node must replace it.
///
/// The bug: the owner kept offering the vip to n2, and no other node takes an offer as the last resort.
#[test]
fn a_shared_vip_moves_to_the_only_node_that_reaches_both_clients_and_pods() {
    let vip = ip("192.168.9.0");
    let eips = [eip("cluster", "10.0.0.0/30"), eip("front", "192.168.9.0/30")];
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![2]), Share(vip, vec![2])];
    let client_link_faults = [
        Port { node: 2, lan: FRONT, sends: true, receives: false },
        Port { node: 2, lan: FRONT, sends: false, receives: true },
        Port { node: 2, lan: FRONT, sends: false, receives: false },
    ];

    for n2_loses_clients in &client_link_faults {
        // Either node may be elected, so each is cut off in turn.
        for node in [0, 1] {
            let cluster = with_two_lans(3, 1, &eips, &services);
            let node_loses_pods = Port { node, lan: CLUSTER, sends: false, receives: false };

            let steps = &[
                Step { draws: 0, faults: &[], wait: AtLeast(4000) },
                Step { draws: 0, faults: &[node_loses_pods], wait: Exactly(2000) },
                Step { draws: 0, faults: std::slice::from_ref(n2_loses_clients), wait: AtLeast(70_000) },
            ];

            assert_promise_holds(cluster, steps);
        }
    }
}

/// Only n0 has the pod of the later Service, and its speaker exits. Its last report stays valid, and shows no LAN.
///
/// The bug: the next owner kept offering the vip to n0, so no node replaced that owner when it lost its cluster link.
#[test]
fn a_shared_vip_is_not_offered_to_a_speaker_that_has_left() {
    let vip = ip("192.168.9.0");
    let eips = [eip("front", "192.168.9.0/30")];

    // Either node may be elected, so each is cut off in turn.
    for (unplugged, with_pod) in [(1, 2), (2, 1)] {
        let services = [Allocate(vip, TrafficPolicy::Cluster, vec![with_pod]), Share(vip, vec![0])];
        // A new speaker has never heard the one that left.
        for upgrade in [&[][..], &[Start(with_pod)]] {
            let steps = &[
                Step { draws: 0, faults: &[], wait: AtLeast(10_000) },
                Step { draws: 0, faults: &[Terminate(0)], wait: Exactly(5000) },
                Step { draws: 0, faults: upgrade, wait: Exactly(3000) },
                Step { draws: 0, faults: &[ControlPlane(false)], wait: Exactly(2000) },
                Step { draws: 0, faults: &[Cable(unplugged, CLUSTER, false)], wait: AtLeast(10_000) },
            ];

            assert_promise_holds(with_two_lans(3, 1, &eips, &services), steps);
        }
    }
}

/// The new speaker must judge n0 as its neighbor does, or that neighbor takes the vip that it offers to n0.
#[test]
fn an_upgrade_moves_no_shared_vip_after_the_speaker_of_the_common_node_has_left() {
    let vip = ip("192.168.9.0");
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![1, 2]), Share(vip, vec![0])];
    let interface = InterfaceChoice::Named("eth1".into());
    let eips = [Eip { interface, gateways: vec![gateway(FRONT)], ..eip("front", "192.168.9.0/30") }];

    for has_subnet in [true, false] {
        let mut cluster = with_two_lans(3, 1, &eips, &services);
        cluster.has_front_subnet = has_subnet;
        cluster.run(10_000);
        cluster.fault(Terminate(0));
        cluster.run(5000);
        let owner = cluster.answering(FRONT, vip).next().unwrap();

        cluster.fault(Start(owner));
        cluster.run(5000);

        assert_eq!(Vec::from_iter(cluster.answering(FRONT, vip)), [owner], "subnet: {has_subnet}");
    }
}

/// Only n2 has the pods of both Services, and it works only on the other LAN.
///
/// The bug: speakers that started later had never heard n2 on the LAN of the vip, so they kept the vip for n2.
#[test]
fn new_speakers_replace_an_owner_after_the_common_node_has_failed_on_one_lan() {
    let vip = ip("192.168.9.0");
    let eips = [eip("cluster", "10.0.0.0/30"), eip("front", "192.168.9.0/30")];
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![2]), Share(vip, vec![2])];
    let dead_port = |node, lan| [Port { node, lan, sends: false, receives: false }];

    // Either node may be elected, so each is cut off in turn.
    for node in [0, 1] {
        let steps = &[
            Step { draws: 0, faults: &[], wait: AtLeast(10_000) },
            Step { draws: 0, faults: &dead_port(2, FRONT), wait: AtLeast(5000) },
            Step { draws: 0, faults: &[Start(0), Start(1)], wait: AtLeast(5000) },
            Step { draws: 0, faults: &dead_port(node, CLUSTER), wait: AtLeast(70_000) },
        ];

        assert_promise_holds(with_two_lans(3, 1, &eips, &services), steps);
    }
}

/// While n2 cannot receive on the LAN of the vip, the vip moves from n0 to n1, and then its pod moves to n2. n1 offers
/// the vip at once, because it hears n2 on the other LAN.
///
/// The bug: after the repair, n2 saw only that n0 had dropped its claim. The wait for a withdrawn vip was 20 s then.
#[test]
fn a_node_that_has_missed_a_move_takes_the_offer_of_the_new_owner() {
    let vip = ip("192.168.9.0");
    let eips = [eip("cluster", "10.0.0.0/30"), eip("front", "192.168.9.0/30")];
    let services = [Allocate(vip, TrafficPolicy::Local, vec![0])];
    let port = |receives| [Port { node: 2, lan: FRONT, sends: true, receives }];

    let steps = &[
        Step { draws: 0, faults: &[], wait: AtLeast(10_000) },
        Step { draws: 0, faults: &port(false), wait: AtLeast(5000) },
        Step { draws: 0, faults: &[MovePods(vip, vec![1])], wait: AtLeast(5000) },
        Step { draws: 0, faults: &[ReplacePods(vip, vec![2])], wait: AtLeast(5000) },
        Step { draws: 0, faults: &port(true), wait: AtLeast(10_000) },
    ];

    assert_promise_holds(with_two_lans(3, 1, &eips, &services), steps);
}

/// n1 has long been without its cluster link, and stops hearing n0. So it claims the vip, and n0 replaces it. Then n0
/// loses its own cluster link, and offers the vip while the hellos of n1 are late.
///
/// The bug: an offer ends only for a claim that is on time, and a hello with the same claims caused no comparison.
#[test]
fn an_offer_ends_when_the_hellos_of_a_second_owner_are_on_time_again() {
    let vip = ip("192.168.9.0");
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![0, 2])];

    for seed in 0..16 {
        let mut cluster = with_two_lans(3, seed, &[eip("front", "192.168.9.0/30")], &services);
        cluster.node_mut(2).has_front = false;
        let steps = &[
            Step { draws: 0, faults: &[], wait: AtLeast(10_000) },
            Step { draws: 0, faults: &[Cable(1, CLUSTER, false)], wait: Exactly(44_000) },
            Step { draws: 0, faults: &[Path(FRONT, 0, 1, false)], wait: Exactly(780) },
            Step { draws: 0, faults: &[Cable(0, CLUSTER, false)], wait: Exactly(160) },
            Step { draws: 0, faults: &[Cable(1, CLUSTER, true)], wait: Exactly(2420) },
            Step { draws: 0, faults: &[Path(FRONT, 0, 1, true)], wait: AtLeast(10_000) },
        ];

        assert_promise_holds(cluster, steps);
    }
}
