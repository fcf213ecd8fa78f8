//! Histories of random faults that have found a bug. They are written out, because each change of the generator gives
//! a seed another history.
//!
//! The bug with two nodes: a new speaker heard no node, and left a shared vip to the only node with the pods of both Services.

use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Announcement, Eip, TrafficPolicy};

use crate::cluster::Fault::{
    self, Allocate, Cable, ControlPlane, Cordon, Crash, DeletePod, MovePods, Port, Power, ReplacePods, Router, Share,
    Start, StartBroken, Starve, Terminate,
};
use crate::cluster::{Bug, CLUSTER, Cluster, FRONT};
use crate::random_faults::{Run, add_router};
use crate::site::{eip, ip, site};

/// How many random numbers the generator drew, the faults that it chose, and the two arguments of [`Run::wait`]. The
/// network draws from the same sequence, so a replay skips these numbers to get the same delays.
type Step<'a> = (usize, &'a [Fault], u64, bool);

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

fn replay(cluster: Cluster, steps: &[Step<'_>]) {
    let mut run = Run::new(cluster);
    for &(draws, faults, millis, is_patient) in steps {
        run.cluster.random.skip(draws);
        if !faults.is_empty() {
            faults.iter().for_each(|fault| run.inject(fault.clone()));
            run.cluster.random.skip(DRAWS_FOR_A_WAIT);
        }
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
    let steps: &[Step<'_>] = &[
        (5, &[], 4000, true),
        (20, &[Router(false)], 646, true),
        (9, &[Power(1, false)], 8265, false),
        (3, &[Router(true)], 4033, true),
        (9, &[Power(0, false)], 26_622, true),
        (21, &[], 500, false),
        (0, &[Power(1, true)], 644, false),
        (9, &[Terminate(1)], 6016, false),
        (9, &[Cable(1, FRONT, false)], 326, false),
        (3, &[], 500, false),
        (0, &[Power(0, true)], 539, true),
        (3, &[Cable(1, FRONT, true)], 9, false),
        (3, &[Start(1)], 593, true),
        (9, &[Start(0)], 1366, true),
        (18, &[Router(false)], 4, false),
        (3, &[Router(true)], 4643, false),
        (18, &[Router(false)], 951, true),
        (9, &[Power(0, false)], 58_889, true),
        (3, &[Router(true)], 2121, true),
        (3, &[], 500, false),
        (0, &[Power(0, true)], 2, true),
        (9, &[Cable(0, FRONT, false)], 5109, false),
        (9, &[Power(0, false)], 177, false),
        (3, &[Cable(0, FRONT, true)], 375, true),
        (9, &[Power(1, false)], 3765, true),
        (3, &[], 500, false),
        (0, &[Power(0, true)], 639, true),
        (9, &[Port { node: 0, lan: FRONT, sends: false, receives: false }], 602, false),
        (3, &[], 500, false),
        (0, &[Power(1, true)], 73_309, true),
        (9, &[Cable(1, FRONT, false)], 3931, true),
        (9, &[Router(false)], 3157, true),
        (9, &[Power(0, false)], 11_175, true),
        (2, &[Router(true)], 2192, true),
        (2, &[Cable(1, FRONT, true)], 3550, false),
        (2, &[], 500, false),
        (0, &[Power(0, true)], 4543, true),
        (2, &[Port { node: 0, lan: FRONT, sends: true, receives: true }], 3023, true),
        (0, &[], 10_000, true),
    ];
    replay(with_two_lans(2, 902_198_097_029_953_610, &eips, &services), steps);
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
    let steps: &[Step<'_>] = &[
        (11, &[], 4000, true),
        (20, &[Cordon(1, true)], 892, true),
        (9, &[ControlPlane(false)], 1016, false),
        (12, &[Cordon(1, false)], 676, true),
        (12, &[ControlPlane(true)], 54_296, true),
        (9, &[Terminate(1)], 248, false),
        (3, &[Start(1)], 22, true),
        (9, &[Starve(1, true)], 37, true),
        (9, &[Starve(0, true)], 3090, true),
        (9, &[Terminate(0)], 184, false),
        (9, &[Cordon(0, true)], 435, true),
        (3, &[Start(0)], 1516, false),
        (14, &[ReplacePods(ip("172.16.0.3"), vec![0, 0])], 4729, false),
        (12, &[Starve(0, false)], 428, false),
        (12, &[Starve(1, false)], 37, true),
        (10, &[Start(0)], 2296, true),
        (9, &[Terminate(1)], 89_371, false),
        (3, &[Start(1)], 4679, false),
        (3, &[DeletePod(4), Start(0)], 12_833, false),
        (10, &[StartBroken(0)], 41, false),
        (9, &[Terminate(1)], 151, false),
        (3, &[Start(1)], 452, false),
        (3, &[DeletePod(7)], 1487, true),
        (9, &[ControlPlane(false)], 2415, true),
        (3, &[ControlPlane(true)], 3368, false),
        (3, &[MovePods(ip("172.16.0.3"), vec![0, 0])], 821, false),
        (10, &[Start(1)], 34_345, false),
        (9, &[Port { node: 1, lan: FRONT, sends: false, receives: false }], 4, true),
        (3, &[Port { node: 1, lan: FRONT, sends: true, receives: true }], 625, true),
        (10, &[StartBroken(0)], 3890, true),
        (2, &[DeletePod(10)], 14_880, false),
        (2, &[DeletePod(9), Start(1)], 21, false),
        (2, &[Cordon(0, false)], 48, true),
        (0, &[], 10_000, true),
    ];
    replay(with_two_lans(2, 4_924_244_448_764_169_759, &eips, &services), steps);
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
    let steps: &[Step<'_>] = &[
        (10, &[], 4000, true),
        (20, &[Starve(0, true)], 974, false),
        (3, &[Starve(0, false)], 2365, true),
        (18, &[Port { node: 1, lan: CLUSTER, sends: true, receives: false }], 808, false),
        (18, &[Cable(0, CLUSTER, false)], 11_559, false),
        (9, &[Port { node: 1, lan: FRONT, sends: false, receives: true }], 26, true),
        (9, &[Cordon(1, true)], 876, true),
        (3, &[Cordon(1, false)], 389, true),
        (3, &[Cable(0, CLUSTER, true)], 684, true),
        (3, &[Port { node: 1, lan: CLUSTER, sends: true, receives: true }], 245, false),
        (18, &[Cordon(0, true)], 1861, false),
        (9, &[Cordon(1, true)], 45, true),
        (11, &[Crash(0, 7788)], 3248, true),
        (9, &[Cable(0, CLUSTER, false)], 21, true),
        (3, &[Cable(0, CLUSTER, true)], 3071, false),
        (20, &[Crash(2, 3745)], 4099, true),
        (3, &[Cordon(1, false)], 8477, false),
        (1, &[], 180_000, true),
        (17, &[Cable(1, CLUSTER, false)], 69_511, true),
        (3, &[Cordon(0, false)], 4576, true),
        (3, &[Port { node: 1, lan: FRONT, sends: true, receives: true }], 27, true),
        (11, &[Crash(3, 4638)], 45_594, true),
        (9, &[Cable(1, FRONT, false)], 959, false),
        (9, &[Port { node: 0, lan: FRONT, sends: false, receives: true }], 29, true),
        (3, &[Cable(1, CLUSTER, true)], 2205, true),
        (3, &[Cable(1, FRONT, true)], 4044, true),
        (9, &[Starve(0, true)], 1283, true),
        (2, &[Starve(0, false)], 588, false),
        (2, &[Port { node: 0, lan: FRONT, sends: true, receives: true }], 2477, true),
        (0, &[], 10_000, true),
    ];
    replay(with_two_lans(2, 5_175_939_262_099_650_226, &eips, &services), steps);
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
    let steps: &[Step<'_>] = &[
        (11, &[], 4000, true),
        (20, &[Cordon(1, true)], 892, true),
        (9, &[ControlPlane(false)], 1016, false),
        (12, &[Cordon(1, false)], 676, true),
        (12, &[ControlPlane(true)], 54_296, true),
        (9, &[Terminate(1)], 248, false),
        (3, &[Start(1)], 22, true),
        (9, &[Starve(1, true)], 37, true),
        (9, &[Starve(0, true)], 3090, true),
        (9, &[Port { node: 1, lan: FRONT, sends: false, receives: false }], 3, false),
        (9, &[Start(1)], 1434, false),
        (3, &[Starve(0, false)], 28, true),
        (9, &[Port { node: 1, lan: CLUSTER, sends: false, receives: true }], 3523, true),
        (18, &[Start(0)], 2027, true),
        (3, &[Port { node: 1, lan: CLUSTER, sends: true, receives: true }], 23_811, true),
    ];
    replay(with_two_lans(2, 4_924_244_448_764_169_759, &eips, &services), steps);
}

/// The bug: the owner kept offering the vip to n2, and no other node takes an offer as the last resort.
#[test]
fn a_cut_off_owner_of_a_shared_vip_is_replaced_if_the_node_with_all_pods_has_failed_on_its_lan() {
    let eips = [eip("cluster", "10.0.0.0/30"), eip("front", "192.168.9.0/30")];
    let services = [Allocate(ip("192.168.9.0"), TrafficPolicy::Cluster, vec![2]), Share(ip("192.168.9.0"), vec![2])];
    for (sends, receives) in [(true, false), (false, true), (false, false)] {
        for cut_off in [0, 1] {
            let steps: &[Step<'_>] = &[
                (0, &[], 4000, true),
                (0, &[Port { node: cut_off, lan: CLUSTER, sends: false, receives: false }], 2000, false),
                (0, &[Port { node: 2, lan: FRONT, sends, receives }], 70_000, true),
            ];
            replay(with_two_lans(3, 1, &eips, &services), steps);
        }
    }
}
