//! Layouts that differ from three nodes in one subnet: two speakers, a routed `can_reach`, and a LAN on which no node
//! has a subnet.

use std::collections::BTreeSet;

use ironlb_model::{InterfaceChoice, LanReport, NodeName, TrafficPolicy};

use crate::cluster::{Bug, CLUSTER, Cluster, FRONT, Fault, routed_target};
use crate::network::GATEWAY;
use crate::refresh::{CORRECTED, on_second_lan, refreshing_nodes};
use crate::traffic::Kind;
use crate::{WIRE, has_one_owner_each, judge, measure, nothing_moved, site, started_with};

/// One `Local` Service, whose only pod is on node 0.
fn with_local_service(nodes: u32, seed: u64) -> Cluster {
    let mut cluster = Cluster::new(nodes, 0, seed, Bug::None);
    cluster.vips = vec![site::vip(0)];
    cluster.fault(Fault::Allocate(site::vip(0), TrafficPolicy::Local, vec![0]));
    cluster.run(4000);
    measure(&mut cluster);
    cluster
}

fn move_pod_to_node_1(cluster: &mut Cluster) {
    cluster.fault(Fault::MovePods(site::vip(0), vec![1]));
}

fn owners(cluster: &Cluster) -> BTreeSet<NodeName> {
    cluster.owners()[&site::vip(0)].clone()
}

#[test]
fn owner_answers_until_a_paused_speaker_takes_the_vip() {
    for nodes in [2, 3] {
        for pause in [400, 1000, 1950] {
            let mut cluster = with_local_service(nodes, pause);

            cluster.fault(Fault::Stop(1, true));
            cluster.fault_after(pause, Fault::Stop(1, false));
            // The owner learns of the move within 300 ms.
            cluster.run(pause - 300);
            move_pod_to_node_1(&mut cluster);
            cluster.run(1000);

            assert_eq!(owners(&cluster), [site::node_name(1)].into(), "{nodes} nodes, a pause of {pause} ms");
            judge(&mut cluster, 0.0, WIRE).unwrap();
        }
    }
}

fn with_routed_can_reach(nodes: u32, seed: u64) -> Cluster {
    let mut cluster = with_local_service(nodes, seed);
    let interface = InterfaceChoice::CanReach(routed_target(CLUSTER));
    cluster.edit(100, |site| site::edit_eip(site, |eip| eip.interface = interface));
    cluster.run(1000);
    cluster
}

/// Node 0 is the owner.
fn with_routed_can_reach_and_two_pods() -> Cluster {
    let mut cluster = with_routed_can_reach(2, 1);
    cluster.fault(Fault::MovePods(site::vip(0), vec![0, 1]));
    cluster.run(1000);
    cluster
}

#[test]
fn rollout_with_a_routed_can_reach_has_no_gap() {
    for nodes in [2, 3] {
        for seed in 0..10 {
            let mut cluster = with_routed_can_reach(nodes, seed);

            cluster.fault(Fault::ReplacePods(site::vip(0), (1..nodes).collect()));
            cluster.run(4000);

            assert!(!owners(&cluster).contains(&site::node_name(0)), "{nodes} nodes, seed {seed}");
            judge(&mut cluster, 0.0, WIRE).unwrap();
        }
    }
}

#[test]
fn owner_with_a_routed_can_reach_stops_if_no_node_has_a_pod() {
    let mut cluster = with_routed_can_reach(2, 1);

    cluster.fault(Fault::MovePods(site::vip(0), Vec::new()));
    cluster.run(1000);

    assert_eq!(owners(&cluster), [].into());
}

#[test]
fn owner_with_a_routed_can_reach_reports_that_no_node_takes_its_offer() {
    let mut cluster = with_routed_can_reach(2, 1);
    cluster.fault(Fault::Stop(1, true));

    move_pod_to_node_1(&mut cluster);
    cluster.run(1000);

    let withheld = &cluster.decision(0).report.shared.withheld;
    assert!(withheld.iter().any(|one| one.service.is_some()), "no Service is named as unserved: {withheld:?}");
}

#[test]
fn vip_with_a_routed_can_reach_leaves_a_node_that_is_drained_or_loses_its_route() {
    let drain = |cluster: &mut Cluster| cluster.fault(Fault::Drain(0, true));
    let lose_route = |cluster: &mut Cluster| cluster.edit_facts(0, |facts| facts.can_reach.clear());
    for (what, change) in [("drain", drain as fn(&mut Cluster)), ("lost route", lose_route)] {
        let mut cluster = with_routed_can_reach_and_two_pods();

        change(&mut cluster);
        cluster.run(4000);

        assert_eq!(owners(&cluster), [site::node_name(1)].into(), "{what}");
        judge(&mut cluster, 0.0, WIRE).unwrap();
    }
}

#[test]
fn owner_answers_and_reports_it_if_all_nodes_lose_their_route_for_can_reach() {
    let mut cluster = with_routed_can_reach_and_two_pods();

    (0..2).for_each(|node| cluster.edit_facts(node, |facts| facts.can_reach.clear()));
    cluster.run(10_000);

    judge(&mut cluster, 0.0, 0.0).unwrap();
    let withheld = &cluster.decision(0).report.shared.withheld;
    assert!(withheld.iter().any(|one| one.reason == "InterfaceNotFound"), "{withheld:?}");
}

/// A new speaker has heard no other one yet, which does not show that hellos are dropped.
#[test]
fn starting_owner_answers_until_a_paused_speaker_takes_the_vip() {
    let mut cluster = with_local_service(2, 1);

    cluster.fault(Fault::Stop(1, true));
    cluster.fault_after(1900, Fault::Stop(1, false));
    cluster.fault(Fault::Start(0));
    cluster.run(200);
    move_pod_to_node_1(&mut cluster);
    cluster.run(700);
    assert_eq!(owners(&cluster), [site::node_name(0)].into(), "during the start");

    cluster.run(1500);
    assert_eq!(owners(&cluster), [site::node_name(1)].into(), "after the pause");
}

#[test]
fn vip_follows_its_pod_if_the_lan_has_just_begun_to_drop_hellos() {
    let mut cluster = with_local_service(2, 1);

    cluster.network.lacks_hellos = true;
    cluster.run(300);
    move_pod_to_node_1(&mut cluster);
    cluster.run(5000);

    assert_eq!(owners(&cluster), [site::node_name(1)].into());
}

/// The owner still hears node 2, but its offer would not reach node 1.
#[test]
fn vip_follows_its_pod_to_a_speaker_without_a_key() {
    let mut cluster = with_local_service(3, 1);
    cluster.fault(Fault::Secret(Vec::new()));
    cluster.fault(Fault::Power(1, false));
    cluster.fault_after(1000, Fault::Power(1, true));
    cluster.run(8000);

    move_pod_to_node_1(&mut cluster);
    cluster.run(5000);

    assert_eq!(owners(&cluster), [site::node_name(1)].into());
}

/// Three nodes on the second LAN, which has no subnet.
fn without_subnet() -> Cluster {
    let mut cluster = on_second_lan(3);
    cluster.has_front_subnet = false;
    cluster.run(10_000);
    cluster
}

fn front_report(cluster: &Cluster, node: u32) -> &LanReport {
    &cluster.decision(node).report.shared.lans[&"eth1".into()]
}

fn names(nodes: &[u32]) -> BTreeSet<NodeName> {
    nodes.iter().copied().map(site::node_name).collect()
}

#[test]
fn report_names_the_unheard_speakers_on_a_lan_without_a_subnet() {
    let mut cluster = without_subnet();

    cluster.front.lacks_hellos = true;
    cluster.run(30_000);

    assert_eq!(front_report(&cluster, 0).missing, names(&[1, 2]));
    assert_eq!(front_report(&cluster, 0).missing_count, 2);
}

#[test]
fn each_vip_has_one_owner_on_a_lan_without_a_subnet_that_drops_hellos() {
    let mut cluster = on_second_lan(3);
    cluster.has_front_subnet = false;
    cluster.front.lacks_hellos = true;

    cluster.run(30_000);

    assert!(has_one_owner_each(&cluster), "{:?}", cluster.owners());
}

/// The other nodes have an interface of the same name on another LAN, or they have just died.
#[test]
fn speaker_without_a_subnet_claims_although_it_hears_no_host() {
    let mut cluster = on_second_lan(2);
    cluster.has_front_subnet = false;
    cluster.front.part(&[0].into(), 2, true);

    cluster.run(6000);

    assert!(cluster.owners().values().all(|owners| owners.contains(&site::node_name(0))), "{:?}", cluster.owners());
}

/// The gateway answers no probe.
fn alone_with_silent_gateway() -> Cluster {
    let mut cluster = Cluster::new(1, 3, 1, Bug::None);
    cluster.network.set_loss(GATEWAY, 1000, 0);
    cluster.run(30_000);
    measure(&mut cluster);
    cluster
}

#[test]
fn single_node_with_a_silent_gateway_keeps_serving_after_an_upgrade_and_a_crash() {
    let mut cluster = alone_with_silent_gateway();

    cluster.fault(Fault::Start(0));
    cluster.run(30_000);
    judge(&mut cluster, WIRE, WIRE).unwrap();

    cluster.fault(Fault::Crash(cluster.running(0)[0], 100));
    cluster.run(30_000);
    judge(&mut cluster, 1500.0, WIRE).unwrap();
}

#[test]
fn single_node_probes_its_silent_gateway_six_times_a_minute() {
    let mut cluster = alone_with_silent_gateway();

    cluster.run(60_000);

    let probes = cluster.traffic.0.iter().filter(|frame| frame.kind == Kind::Arp).count();
    assert!((5..=6).contains(&probes), "{probes} probes");
}

#[test]
fn second_speaker_takes_no_vip_from_a_node_with_a_silent_gateway() {
    for lacks_hellos in [false, true] {
        let mut cluster = started_with(2, 6, 1, Bug::None);
        cluster.network.set_loss(GATEWAY, 1000, 0);
        cluster.fault(Fault::Terminate(1));
        cluster.run(120_000);
        let before = cluster.owners();
        measure(&mut cluster);

        cluster.network.lacks_hellos = lacks_hellos;
        cluster.fault(Fault::Start(1));
        cluster.run(20_000);

        nothing_moved(&cluster, &before).unwrap();
        judge(&mut cluster, 0.0, 0.0).unwrap();
    }
}

/// For the controller, `unexpected` is the only sign that such interfaces are on one LAN.
#[test]
fn heard_speakers_are_unexpected_on_a_lan_without_a_subnet() {
    let cluster = without_subnet();

    assert_eq!(front_report(&cluster, 0).unexpected, names(&[1, 2]));
    assert_eq!(front_report(&cluster, 0).missing, names(&[]));
}

#[test]
fn node_without_a_carrier_is_not_missing_on_a_lan_without_a_subnet() {
    let mut cluster = without_subnet();

    cluster.fault(Fault::Cable(2, FRONT, false));
    cluster.run(10_000);

    assert_eq!(front_report(&cluster, 0).missing, names(&[]));
}

#[test]
fn deleted_interface_of_an_owner_does_not_stop_the_refresh_on_other_nodes() {
    let mut cluster = without_subnet();
    let owner = cluster.answering(FRONT, cluster.vips[0]).next().unwrap();

    cluster.node_mut(owner).has_front = false;
    cluster.fault(Fault::Cable(owner, FRONT, false));
    cluster.run(10_000);

    assert_ne!(refreshing_nodes(&mut cluster, CORRECTED), [].into());
}

#[test]
fn router_that_ignores_gratuitous_arp_learns_the_next_owner() {
    for has_front_subnet in [true, false] {
        let mut cluster = on_second_lan(3);
        cluster.has_front_subnet = has_front_subnet;
        cluster.ignores_gratuitous_arp = true;
        cluster.default_gateways.clear();
        cluster.run(10_000);
        let vip = cluster.vips[0];
        let drained = cluster.answering(FRONT, vip).next().unwrap();

        cluster.fault(Fault::Drain(drained, true));
        cluster.run(3000);

        let owner = cluster.answering(FRONT, vip).next().unwrap();
        assert_eq!(cluster.arp_entries.get(&vip), Some(&owner), "subnet: {has_front_subnet}");
    }
}
