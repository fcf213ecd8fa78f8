//! Combinations of faults that random histories rarely produce. Each test has only the faults that its case needs, and
//! runs with several seeds, so that it does not depend on the delays that one seed happens to give.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Eip, InterfaceChoice, TrafficPolicy};

use self::Step::{Inject, Settle, Wait};
use crate::cluster::Fault::{
    self, Allocate, ApiServer, Cable, ControlPlane, MovePods, Path, Port, Power, ReplacePods, Share, Start, Terminate,
};
use crate::cluster::{Bug, CLUSTER, Cluster, FRONT, Lan, gateway};
use crate::promise::owners_for_clients;
use crate::random_faults::{Run, add_router};
use crate::site::{eip, ip, site};

const SEEDS: Range<u64> = 0..8;

#[derive(Clone)]
enum Step {
    Inject(Fault),
    /// Waits for these milliseconds.
    Wait(u64),
    /// Waits for these milliseconds, and then until the promise holds.
    Settle(u64),
}

fn dead_port(node: u32, lan: Lan) -> Fault {
    Port { node, lan, sends: false, receives: false }
}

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

/// Panics if an outage breaks the promise (`recovery.rs`), or exceeds its shorter time (`promise.rs`).
fn assert_promise_holds(cluster: impl Fn(u64) -> Cluster, steps: &[Step]) {
    for seed in SEEDS {
        let mut run = Run::new(cluster(seed));
        for step in steps {
            let verdict = match step {
                Inject(fault) => {
                    run.inject(fault.clone());
                    Ok(())
                }
                Wait(millis) => run.wait(*millis, false),
                Settle(millis) => run.wait(*millis, true),
            };
            verdict.unwrap_or_else(|breach| panic!("{}\nseed {seed}: {breach}", run.cluster.log.join("\n")));
        }
    }
}

/// Both nodes can serve the older Service of a shared vip, but only n1 has a pod of the later one.
///
/// In the next three tests, a new speaker on n0 hears no node, and must not leave the vip to n1.
fn two_nodes_with_shared_vip(seed: u64) -> Cluster {
    let vip = ip("192.168.9.0");
    let services = [Allocate(vip, TrafficPolicy::Local, vec![0, 1]), Share(vip, vec![1])];
    with_two_lans(2, seed, &[eip("front", "192.168.9.0/30")], &services)
}

/// n0 boots before the report of n1 has expired.
#[test]
fn a_new_speaker_serves_a_shared_vip_if_the_node_with_all_pods_has_no_speaker() {
    let steps = &[
        Settle(10_000),
        Inject(Power(0, false)),
        Wait(2000),
        Inject(Terminate(1)),
        Wait(6000),
        Inject(Power(0, true)),
        Settle(20_000),
    ];

    assert_promise_holds(two_nodes_with_shared_vip, steps);
}

#[test]
fn a_new_speaker_serves_a_shared_vip_if_the_node_with_all_pods_cannot_send() {
    let cannot_send = Port { node: 1, lan: FRONT, sends: false, receives: true };
    let steps = &[Settle(10_000), Inject(cannot_send), Settle(5000), Inject(Start(0)), Settle(20_000)];

    assert_promise_holds(two_nodes_with_shared_vip, steps);
}

#[test]
fn a_new_speaker_serves_a_shared_vip_if_the_node_with_all_pods_has_a_dead_switch_port() {
    let steps = &[Settle(10_000), Inject(dead_port(1, FRONT)), Settle(5000), Inject(Start(0)), Settle(20_000)];

    assert_promise_holds(two_nodes_with_shared_vip, steps);
}

/// Only n2 has the pods of both Services, but clients cannot reach it. So n0 or n1 owns the vip. If that owner is cut
/// off from the pods, the other node must replace it.
///
/// The owner must not keep offering the vip to n2, because no other node takes an offer as the last resort.
#[test]
fn a_shared_vip_moves_to_the_only_node_that_reaches_both_clients_and_pods() {
    let vip = ip("192.168.9.0");
    let eips = [eip("cluster", "10.0.0.0/30"), eip("front", "192.168.9.0/30")];
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![2]), Share(vip, vec![2])];
    let client_link_faults = [
        Port { node: 2, lan: FRONT, sends: true, receives: false },
        Port { node: 2, lan: FRONT, sends: false, receives: true },
        dead_port(2, FRONT),
    ];

    for n2_loses_clients in &client_link_faults {
        // Either node may be elected, so each is cut off in turn.
        for node in [0, 1] {
            let steps = &[
                Settle(4000),
                Inject(dead_port(node, CLUSTER)),
                Wait(2000),
                Inject(n2_loses_clients.clone()),
                Settle(70_000),
            ];

            assert_promise_holds(|seed| with_two_lans(3, seed, &eips, &services), steps);
        }
    }
}

/// Only n0 has the pod of the later Service, and its speaker exits. Its last report stays valid, and shows no LAN.
///
/// If the next owner kept offering the vip to n0, no node would replace that owner when it loses its cluster link.
#[test]
fn a_shared_vip_is_not_offered_to_a_speaker_that_has_left() {
    let vip = ip("192.168.9.0");
    let eips = [eip("front", "192.168.9.0/30")];

    // Either node may be elected, so each is cut off in turn.
    for (unplugged, with_pod) in [(1, 2), (2, 1)] {
        let services = [Allocate(vip, TrafficPolicy::Cluster, vec![with_pod]), Share(vip, vec![0])];
        // A new speaker has never heard the one that left.
        for maybe_upgrade in [Wait(0), Inject(Start(with_pod))] {
            let steps = &[
                Settle(10_000),
                Inject(Terminate(0)),
                Wait(5000),
                maybe_upgrade,
                Wait(3000),
                Inject(ControlPlane(false)),
                Wait(2000),
                Inject(Cable(unplugged, CLUSTER, false)),
                Settle(10_000),
            ];

            assert_promise_holds(|seed| with_two_lans(3, seed, &eips, &services), steps);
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

    for (seed, has_subnet) in SEEDS.flat_map(|seed| [(seed, true), (seed, false)]) {
        let mut cluster = with_two_lans(3, seed, &eips, &services);
        cluster.has_front_subnet = has_subnet;
        cluster.run(10_000);
        cluster.fault(Terminate(0));
        cluster.run(5000);
        let owner = cluster.answering(FRONT, vip).next().unwrap();

        cluster.fault(Start(owner));
        cluster.run(5000);

        assert_eq!(Vec::from_iter(cluster.answering(FRONT, vip)), [owner], "seed {seed}, subnet: {has_subnet}");
    }
}

/// Only n2 has the pods of both Services, and it works only on the other LAN.
///
/// Speakers that start later have never heard n2 on the LAN of the vip, and must not keep the vip for n2.
#[test]
fn new_speakers_replace_an_owner_after_the_common_node_has_failed_on_one_lan() {
    let vip = ip("192.168.9.0");
    let eips = [eip("cluster", "10.0.0.0/30"), eip("front", "192.168.9.0/30")];
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![2]), Share(vip, vec![2])];

    // Either node may be elected, so each is cut off in turn.
    for node in [0, 1] {
        let steps = &[
            Settle(10_000),
            Inject(dead_port(2, FRONT)),
            Settle(5000),
            Inject(Start(0)),
            Inject(Start(1)),
            Settle(5000),
            Inject(dead_port(node, CLUSTER)),
            Settle(70_000),
        ];

        assert_promise_holds(|seed| with_two_lans(3, seed, &eips, &services), steps);
    }
}

/// While n2 cannot receive on the LAN of the vip, the vip moves from n0 to n1, and then its pod moves to n2. n1 offers
/// the vip at once, because it hears n2 on the other LAN.
///
/// After the repair, n2 sees that n0 has dropped its claim. It must not wait as long as for a withdrawn vip.
#[test]
fn a_node_that_has_missed_a_move_takes_the_offer_of_the_new_owner() {
    let vip = ip("192.168.9.0");
    let eips = [eip("cluster", "10.0.0.0/30"), eip("front", "192.168.9.0/30")];
    let services = [Allocate(vip, TrafficPolicy::Local, vec![0])];
    let port = |receives| Port { node: 2, lan: FRONT, sends: true, receives };

    let steps = &[
        Settle(10_000),
        Inject(port(false)),
        Settle(5000),
        Inject(MovePods(vip, vec![1])),
        Settle(5000),
        Inject(ReplacePods(vip, vec![2])),
        Settle(5000),
        Inject(port(true)),
        Settle(10_000),
    ];

    assert_promise_holds(|seed| with_two_lans(3, seed, &eips, &services), steps);
}

/// n1 has no API server, so it does not see that it loses its pod. When it stops hearing n0, it claims the vip, and n0
/// replaces it. Then the pod moves to n1, and n0 offers the vip while the hellos of n1 are late.
///
/// An offer ends only for a claim that is on time, so even a hello with the same claims must cause a comparison.
/// Any other change would end the offer too. So the faults come after n1 is stale, and well before its report expires.
#[test]
fn an_offer_ends_when_the_hellos_of_a_second_owner_are_on_time_again() {
    let vip = ip("192.168.9.0");
    let eips = [eip("front", "192.168.9.0/30")];
    let services = [Allocate(vip, TrafficPolicy::Local, vec![0, 1])];

    let steps = &[
        Settle(10_000),
        Inject(ApiServer(1, false)),
        Inject(MovePods(vip, vec![0])),
        Wait(16_000),
        Inject(Path(FRONT, 0, 1, false)),
        Wait(700),
        Inject(MovePods(vip, vec![1])),
        Wait(2000),
        Inject(Path(FRONT, 0, 1, true)),
        Settle(10_000),
    ];

    assert_promise_holds(|seed| with_two_lans(2, seed, &eips, &services), steps);
}

/// n2 runs for a moment just before n1 starts. Only n1 has a pod.
///
/// If the hellos of n0 repeated both the last change of n2 and its exit, n1 could wait for the claims of n2.
#[test]
fn a_new_speaker_does_not_wait_for_one_that_has_just_left() {
    let vip = ip("192.168.9.0");
    let services = [Allocate(vip, TrafficPolicy::Local, vec![1])];

    for seed in SEEDS {
        let mut cluster = with_two_lans(3, seed, &[eip("front", "192.168.9.0/30")], &services);
        cluster.run(5000);
        cluster.fault(Terminate(1));
        cluster.fault(Terminate(2));
        cluster.run(5000);
        cluster.fault(Start(2));
        cluster.fault_after(200, Terminate(2));
        cluster.run(400);

        cluster.fault(Start(1));
        cluster.run(1500);

        assert_eq!(Vec::from_iter(cluster.answering(FRONT, vip)), [1], "seed {seed}");
    }
}

/// Two waits add up, as `docs/design/combined-failures.md` says: n0 wakes up as an unheard witness, and it is only the
/// last resort for the shared vip, because n1 still counts as a candidate.
#[test]
fn an_unheard_witness_takes_a_shared_vip_as_the_last_resort() {
    let steps = [
        Settle(4_000),
        Inject(Fault::Stop(0, true)),
        Settle(60_000),
        Inject(Fault::Stop(1, true)),
        Wait(1_000),
        Inject(Fault::Stop(0, false)),
        Settle(20_000),
    ];

    assert_promise_holds(two_nodes_with_shared_vip, &steps);
}

/// n1 loses its link before it can confirm that it hears n0, so n0 waits as an unheard witness.
#[test]
fn a_speaker_that_is_starting_replaces_an_owner_whose_switch_port_dies() {
    let vip = ip("192.168.9.0");
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![0, 1])];
    let steps = [
        Settle(4_000),
        Inject(Power(0, false)),
        Settle(30_000),
        Inject(Power(0, true)),
        Wait(7),
        Inject(dead_port(1, FRONT)),
        Settle(20_000),
    ];

    assert_promise_holds(|seed| with_two_lans(2, seed, &[eip("front", "192.168.9.0/30")], &services), &steps);
}

/// An owner without the API server may still serve, and a node without kube-proxy's table cannot. So the vip moves only
/// when the table is back.
#[test]
fn an_owner_that_is_cut_off_is_replaced_when_the_other_node_has_the_table_of_kube_proxy() {
    let vip = ip("192.168.9.0");

    // Either node may be elected, so each is cut off in turn.
    for (cut_off, with_pod) in [(0, 1), (1, 0)] {
        let services = [Allocate(vip, TrafficPolicy::Cluster, vec![with_pod])];
        let steps = [
            Settle(4_000),
            Inject(Fault::ProxyTable(with_pod, false)),
            Inject(dead_port(cut_off, CLUSTER)),
            Settle(70_000),
            Inject(Fault::ProxyTable(with_pod, true)),
            Settle(10_000),
        ];

        assert_promise_holds(|seed| with_two_lans(2, seed, &[eip("front", "192.168.9.0/30")], &services), &steps);
    }
}

/// n0 could not send, so its link is doubtful, and it replaces no owner that may still serve. Without n1, it has too few
/// nodes to probe, so the doubt ends only after two minutes.
#[test]
fn an_owner_that_is_cut_off_is_replaced_when_the_link_of_the_other_node_is_good_again() {
    let vip = ip("192.168.9.0");
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![0])];
    let port = |sends| Port { node: 0, lan: FRONT, sends, receives: true };
    let steps = [
        Settle(4_000),
        Inject(port(false)),
        Settle(25_000),
        Inject(dead_port(1, FRONT)),
        Wait(100),
        Inject(port(true)),
        Inject(dead_port(2, CLUSTER)),
        Settle(70_000),
    ];

    assert_promise_holds(|seed| with_two_lans(3, seed, &[eip("front", "192.168.9.0/30")], &services), &steps);
}

/// n2 becomes the only node with the pods of both Services, but cannot see that without the API server. So it
/// does not claim the vip that n0 offers. The vip moves when n2 counts as cut off.
#[test]
fn a_shared_vip_moves_on_if_the_common_node_has_no_api_server() {
    let vip = ip("192.168.9.0");
    let services = [Allocate(vip, TrafficPolicy::Local, vec![0]), Share(vip, vec![2])];
    let steps =
        [Settle(4_000), Inject(ApiServer(2, false)), Wait(20_000), Inject(MovePods(vip, vec![1, 2])), Settle(10_000)];

    assert_promise_holds(|seed| with_two_lans(3, seed, &[eip("front", "192.168.9.0/30")], &services), &steps);
}

/// No node has an address in the subnet of the vips. Each node has a pod.
fn without_subnet(nodes: u32, seed: u64, has_link_local: bool) -> Cluster {
    let front = Eip {
        interface: InterfaceChoice::Named("eth1".into()),
        gateways: vec![gateway(FRONT)],
        ..eip("front", "192.168.9.0/30")
    };
    let service = Allocate(ip("192.168.9.0"), TrafficPolicy::Cluster, (0..nodes).collect());
    let mut cluster = with_two_lans(nodes, seed, &[front], &[service]);
    cluster.has_front_subnet = false;
    cluster.has_front_link_local = has_link_local;
    cluster
}

/// A node tests its link with probes for the gateway, and for the other nodes if they have an address.
#[test]
fn a_vip_leaves_a_lossy_link_on_a_lan_without_a_subnet() {
    for (nodes, has_link_local) in [(2, true), (2, false), (3, true), (3, false)] {
        // Any node may be elected, so the test runs once for each node.
        for node in 0..nodes {
            let steps = [Settle(10_000), Inject(Fault::Loss(node, FRONT, 300)), Settle(35_000)];

            assert_promise_holds(|seed| without_subnet(nodes, seed, has_link_local), &steps);
        }
    }
}

/// n0 stops receiving while it is alone, so it never hears n1.
///
/// A speaker must test its hearing even if no report shows another speaker in its subnet.
#[test]
fn a_deaf_owner_that_was_alone_is_replaced_without_a_subnet_or_without_the_api_server() {
    for (has_subnet, has_api_server) in [(false, true), (true, false)] {
        let steps = [
            Settle(10_000),
            Inject(Power(1, false)),
            Settle(60_000),
            Inject(ApiServer(0, has_api_server)),
            Inject(Port { node: 0, lan: FRONT, sends: true, receives: false }),
            Wait(13_000),
            Inject(Power(1, true)),
            Settle(70_000),
        ];
        let cluster = |seed| {
            let mut cluster = without_subnet(2, seed, true);
            cluster.has_front_subnet = has_subnet;
            cluster
        };

        assert_promise_holds(cluster, &steps);
    }
}

/// n1 is drained, and n2 stays a candidate although its client port is dead. Then the owner n0 cannot reach the pod.
///
/// n0 must not keep offering the vip to n2, because a drained node takes no offer.
#[test]
fn a_drained_node_takes_a_vip_that_only_an_unheard_node_could_take_too() {
    let vip = ip("192.168.9.0");
    let eips = [eip("cluster", "10.0.0.0/30"), eip("front", "192.168.9.0/30")];
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![1])];

    for seed in SEEDS {
        let mut cluster = with_two_lans(3, seed, &eips, &services);
        for fault in [Fault::Drain(1, true), dead_port(2, FRONT), Cable(0, CLUSTER, false)] {
            cluster.run(10_000);
            cluster.fault(fault);
        }
        cluster.run(10_000);

        assert_eq!(owners_for_clients(&cluster, vip), [1], "seed {seed}");
    }
}

/// The speaker of n1 has shut down gracefully, so n0 probes for other hosts only every 10 s. This timer does not advance
/// while n0 waits for the CPU.
#[test]
fn a_vip_leaves_an_owner_that_stopped_receiving_while_it_was_alone() {
    let services = [Allocate(ip("192.168.9.0"), TrafficPolicy::Cluster, vec![0, 1])];
    let cluster = |seed| with_two_lans(2, seed, &[eip("front", "192.168.9.0/30")], &services);
    for is_starved in [false, true] {
        let steps = [
            Settle(8_000),
            Inject(Fault::DeletePod(1)),
            Wait(3_000),
            Inject(Fault::Starve(0, is_starved)),
            Inject(Port { node: 0, lan: FRONT, sends: true, receives: false }),
            Wait(100),
            Inject(Start(1)),
            Settle(30_000),
        ];

        assert_promise_holds(cluster, &steps);
    }
}

/// n1 says on the second LAN that it has lost its cluster link. Then n0 stops hearing that LAN, and n1 recovers.
///
/// If n0 believed that last hello for good, it would never hand a vip over to n1.
#[test]
fn a_vip_moves_to_a_recovered_node_although_the_owner_has_lost_another_lan() {
    let eips = [eip("cluster", "10.0.0.0/30"), eip("front", "192.168.9.0/30")];
    let services = [Allocate(ip("10.0.0.0"), TrafficPolicy::Cluster, vec![0, 1])];

    for n0_loses_second_lan in [dead_port(0, FRONT), Cable(0, FRONT, false)] {
        let steps = [
            Settle(10_000),
            Inject(Cable(1, CLUSTER, false)),
            Settle(5000),
            Inject(n0_loses_second_lan),
            Settle(5000),
            Inject(Cable(1, CLUSTER, true)),
            Settle(35_000),
            Inject(Fault::ProxyTable(0, false)),
            Settle(10_000),
        ];

        assert_promise_holds(|seed| with_two_lans(2, seed, &eips, &services), &steps);
    }
}

/// The next owner's link begins to lose frames as soon as it has the vip, as in a flood that follows the vip.
///
/// If that node suspected a flood for as long as its losses last, it would keep the vip for good.
#[test]
fn a_vip_leaves_a_second_lossy_link_some_minutes_after_the_first_one_is_repaired() {
    let vip = ip("192.168.9.0");
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![0, 1, 2])];

    for seed in SEEDS {
        let mut run = Run::new(with_two_lans(3, seed, &[eip("front", "192.168.9.0/30")], &services));
        run.wait(10_000, true).unwrap();
        let first = owners_for_clients(&run.cluster, vip)[0];
        run.inject(Fault::Loss(first, FRONT, 300));
        while owners_for_clients(&run.cluster, vip).first().is_none_or(|owner| *owner == first) {
            run.wait(1000, false).unwrap();
        }

        run.inject(Fault::Loss(owners_for_clients(&run.cluster, vip)[0], FRONT, 300));
        run.inject(Fault::Loss(first, FRONT, 0));

        run.wait(200_000, true).unwrap_or_else(|breach| panic!("seed {seed}: {breach}"));
    }
}

/// By its old objects, n0 is the only common node of a shared vip. The cordoned n2 replaces it. Then n1 gets the API
/// server back, and cannot yet tell that n0 is cut off.
///
/// The vip must not flap: if n2 offered it to n1, n0 would take the offer, and n2 would replace n0 again.
#[test]
fn a_cordoned_node_leaves_an_owner_without_the_api_server_to_a_healthy_node() {
    let vip = ip("192.168.9.0");
    let services = [Allocate(vip, TrafficPolicy::Cluster, vec![1, 2]), Share(vip, vec![0])];
    let steps = [
        Settle(10_000),
        Inject(ApiServer(1, false)),
        Inject(ApiServer(0, false)),
        Settle(70_000),
        Inject(Fault::Cordon(2, true)),
        Settle(10_000),
        Inject(ApiServer(1, true)),
        Settle(60_000),
    ];

    assert_promise_holds(|seed| with_two_lans(3, seed, &[eip("front", "192.168.9.0/30")], &services), &steps);
}

/// n1 returns from a pause when n0 is stuck, so it waits as a witness that is not heard. It is then only the last resort.
///
/// A limit of `docs/design/combined-failures.md`: the two waits add up.
#[test]
fn a_drained_node_that_was_paused_replaces_a_stuck_speaker() {
    let services = [Allocate(ip("192.168.9.0"), TrafficPolicy::Cluster, vec![0, 1])];
    let steps = [
        Settle(10_000),
        Inject(Fault::Stop(1, true)),
        Settle(5000),
        Inject(Fault::Drain(1, true)),
        Inject(Fault::Stall(0, true)),
        Wait(500),
        Inject(Fault::Stop(1, false)),
        Settle(20_000),
    ];

    assert_promise_holds(|seed| with_two_lans(2, seed, &[eip("front", "192.168.9.0/30")], &services), &steps);
}

/// The vip goes to another Service while n0 has no speaker. The next speaker starts without its cluster link, and its
/// saved snapshot still shows a `Local` Service with a pod on n0.
///
/// A limit of `docs/design/combined-failures.md`: that route is not lowered until the link is back.
#[test]
fn a_route_from_an_old_saved_snapshot_serves_again_when_the_cluster_link_is_back() {
    let vip = ip("192.168.9.0");
    let eips = [Eip { bgp_enabled: Some(true), ..eip("front", "192.168.9.0/30") }];
    let services = [Allocate(vip, TrafficPolicy::Local, vec![0, 1])];
    let steps = [
        Settle(20_000),
        Inject(Terminate(0)),
        Settle(5000),
        Inject(Allocate(vip, TrafficPolicy::Cluster, vec![1])),
        Settle(5000),
        Inject(Cable(0, CLUSTER, false)),
        Inject(Start(0)),
        Settle(70_000),
        Inject(Cable(0, CLUSTER, true)),
        Settle(10_000),
    ];

    assert_promise_holds(|seed| with_two_lans(2, seed, &eips, &services), &steps);
}

/// From the history 170001011. n0 loses its pod and offers the vip. n1 cannot hear the offer, and n2 is only the last
/// resort.
///
/// A limit of `docs/design/combined-failures.md`: the offer is taken when one of the two faults ends.
#[test]
fn an_offer_waits_while_one_other_node_cannot_receive_and_the_other_lacks_the_proxy_table() {
    let vip = ip("192.168.9.0");
    // The second vip causes hellos on the cluster's LAN, by which n1 stays a candidate.
    let eips = [eip("front", "192.168.9.0/30"), eip("cluster", "10.0.0.0/30")];
    let services =
        [Allocate(vip, TrafficPolicy::Local, vec![0]), Allocate(ip("10.0.0.0"), TrafficPolicy::Local, vec![2])];

    for repair in [Fault::ProxyTable(2, true), Port { node: 1, lan: FRONT, sends: true, receives: true }] {
        let steps = [
            Settle(10_000),
            Inject(Fault::ProxyTable(2, false)),
            Inject(Port { node: 1, lan: FRONT, sends: true, receives: false }),
            Settle(70_000),
            Inject(MovePods(vip, vec![1, 2])),
            Wait(120_000),
            Inject(repair),
            Settle(10_000),
        ];

        assert_promise_holds(|seed| with_two_lans(3, seed, &eips, &services), &steps);
    }
}
