//! Pod failover, judged by the tables that the speakers load. `--nocapture` shows the ARP frames.
#![expect(clippy::disallowed_macros, reason = "the figures have no limit yet")]

use std::collections::BTreeSet;

use ironlb_model::Outage;

use crate::cluster::{CLUSTER, Cluster, Fault, pod_on};
use crate::connections::{owner, started, started_with_bgp};
use crate::site::{put_endpoints, vip};
use crate::traffic::Kind;
use crate::{FAILOVER, measure};

/// The longest time for which the pods of a returned node are avoided, in milliseconds (`docs/design/pod-failover.md`).
pub(crate) const RETURNED: u64 = 60_000;

/// 250 ms until the next ping, 100 ms for each of three replies, and 50 ms for other pings and late processes.
const FOUND_BY_PINGS: u64 = 600;

/// 500 ms until the next probe, as long for each of four answers, and 50 ms for late processes.
pub(crate) const SKIPPED_BY_RING: u64 = 2550;

/// Three to five nodes, each with a pod.
pub(crate) fn clusters(start: fn(u32, u64) -> Cluster) -> impl Iterator<Item = Cluster> {
    (0..6).map(move |seed| {
        let mut cluster = start(3 + seed % 3, seed.into());
        let all = Vec::from_iter(cluster.all());
        cluster.has_pod_addresses = true;
        cluster.edit(100, |site| put_endpoints(site, "s0", &all));
        // The fault must meet the timers of hellos and pings at any phase.
        let millis = cluster.random.between(2000, 3000);
        cluster.run(millis);
        measure(&mut cluster);
        cluster
    })
}

/// True if new connections on `node` get the pods of all nodes but `dead`.
pub(crate) fn avoids(cluster: &Cluster, node: u32, dead: u32) -> bool {
    let others = Vec::from_iter(cluster.all().filter(|other| *other != dead).map(pod_on));
    cluster.failover_ports(node).any(|port| port.living == others)
}

/// True if any node ends open connections.
pub(crate) fn resets(cluster: &Cluster) -> bool {
    let ports = cluster.all().flat_map(|node| cluster.failover_ports(node));
    ports.flat_map(|port| &port.dead).any(|(_, outage)| *outage == Outage::Long)
}

/// The milliseconds until the condition holds. `None` if that takes longer than `limit`.
pub(crate) fn time_until(cluster: &mut Cluster, limit: u64, holds: impl Fn(&Cluster) -> bool) -> Option<u64> {
    (5..=limit).step_by(5).find(|_| {
        cluster.run(5);
        holds(cluster)
    })
}

fn print_arp(cluster: &Cluster, event: &str) {
    println!(
        "{} nodes, {event}: in a second, a node sends {} ARP frames for the rules, and {} in all",
        cluster.nodes.len(),
        cluster.traffic.peak_of_a_node(&[Kind::RulesArp]),
        cluster.traffic.peak_of_a_node(&[Kind::Arp, Kind::RulesArp]),
    );
}

#[test]
fn after_a_power_cut_the_owner_avoids_the_pods_at_once_and_resets_after_ten_seconds() {
    struct Case {
        event: &'static str,
        distance_from_owner: u32,
    }
    let cases = [
        Case { event: "the owner dies", distance_from_owner: 0 },
        Case { event: "another node dies", distance_from_owner: 1 },
    ];

    for Case { event, distance_from_owner } in cases {
        for mut cluster in clusters(started) {
            let dead = (owner(&cluster) + distance_from_owner) % cluster.all().end;
            cluster.fault(Fault::Power(dead, false));
            let is_avoided =
                |cluster: &Cluster| cluster.answering(CLUSTER, vip(0)).any(|owner| avoids(cluster, owner, dead));
            let avoided = time_until(&mut cluster, 5000, is_avoided).unwrap();
            assert!(avoided as f64 <= FAILOVER, "{event}: avoided after {avoided} ms");

            let reset = avoided + time_until(&mut cluster, 20_000, resets).unwrap();
            assert!((10_000..=12_000).contains(&reset), "{event}: reset after {reset} ms");
            assert!(is_avoided(&cluster), "{event}");

            // The speaker can start before the other pods.
            cluster.fault(Fault::Power(dead, true));
            cluster.run(RETURNED - 1000);
            assert!(is_avoided(&cluster), "{event}");
            assert!(!resets(&cluster), "{event}");
            cluster.run(3000);
            assert_eq!(cluster.avoiding(), [], "{event}");
            print_arp(&cluster, event);
        }
    }
}

/// The node after the owner is away for this long. Returns that node, a second after its return.
fn interrupt(cluster: &mut Cluster, fault: fn(u32, bool) -> Fault, millis: u64) -> u32 {
    let node = (owner(cluster) + 1) % cluster.all().end;
    cluster.fault(fault(node, false));
    cluster.run(millis);
    cluster.fault(fault(node, true));
    cluster.run(1000);
    node
}

#[test]
fn the_first_hello_ends_the_avoidance_after_a_lost_link_or_a_short_silence() {
    for mut cluster in clusters(started) {
        interrupt(&mut cluster, |node, is_in| Fault::Cable(node, CLUSTER, is_in), 20_000);
        assert_eq!(cluster.avoiding(), [], "the speaker is the same");

        interrupt(&mut cluster, Fault::Power, 8000);
        assert_eq!(cluster.avoiding(), [], "the silence was short");
    }
}

#[test]
fn a_rebooted_node_is_avoided_until_its_endpoints_change() {
    for mut cluster in clusters(started) {
        let node = interrupt(&mut cluster, Fault::Power, 20_000);
        assert!(avoids(&cluster, owner(&cluster), node));

        let pods = Vec::from_iter(cluster.all().chain([node]));
        cluster.edit(100, |site| put_endpoints(site, "s0", &pods));
        cluster.run(2500);

        assert_eq!(cluster.avoiding(), []);
    }
}

#[test]
fn a_rebooted_node_is_avoided_only_if_half_of_the_pods_stay_in_use() {
    for pods_on_rebooted in [1, 2] {
        let mut cluster = started(2, 1);
        let mut pods = vec![1 - owner(&cluster); pods_on_rebooted];
        pods.push(owner(&cluster));
        cluster.has_pod_addresses = true;
        cluster.edit(100, |site| put_endpoints(site, "s0", &pods));

        let node = interrupt(&mut cluster, Fault::Power, 20_000);

        assert_eq!(avoids(&cluster, owner(&cluster), node), pods_on_rebooted == 1);
    }
}

#[test]
fn a_killed_stalled_or_upgraded_speaker_causes_no_reset() {
    let faults: [fn(u32) -> Fault; 4] =
        [Fault::Kill, |node| Fault::Stall(node, true), |node| Fault::Stop(node, true), Fault::Start];
    for fault in faults {
        for distance in [0, 1] {
            for mut cluster in clusters(started) {
                let node = (owner(&cluster) + distance) % cluster.all().end;
                let event = format!("{:?}", fault(node));
                cluster.fault(fault(node));
                // Up to five nodes all know that the kernel answers, so they do not even avoid its pods.
                let avoided = time_until(&mut cluster, 35_000, |cluster| !cluster.avoiding().is_empty());
                assert_eq!(avoided, None, "{event}");
                print_arp(&cluster, &event);

                // This shows that only the answers of the kernel have prevented the resets.
                cluster.fault(Fault::Power(node, false));
                assert!(time_until(&mut cluster, 20_000, resets).is_some(), "{event}");
            }
        }
    }
}

#[test]
fn without_hellos_the_ring_and_new_connections_skip_a_dead_node_until_its_repair() {
    let is_ring = |cluster: &Cluster, nodes: &BTreeSet<u32>| {
        nodes.iter().all(|first| BTreeSet::from_iter(cluster.path(vip(0), *first)) == *nodes)
    };
    for mut cluster in clusters(started_with_bgp) {
        let all = BTreeSet::from_iter(cluster.all());
        let living = &all - &BTreeSet::from([1]);
        assert!(is_ring(&cluster, &all));

        cluster.fault(Fault::Power(1, false));
        cluster.run(FOUND_BY_PINGS);
        assert!(living.iter().all(|node| avoids(&cluster, *node, 1)));
        cluster.run(SKIPPED_BY_RING - FOUND_BY_PINGS);
        assert!(is_ring(&cluster, &living));
        assert_eq!(time_until(&mut cluster, 20_000, resets), None, "pings end no connection");

        cluster.fault(Fault::Power(1, true));
        cluster.run(RETURNED + FOUND_BY_PINGS);
        assert_eq!(cluster.avoiding(), []);
        assert!(is_ring(&cluster, &all));
        print_arp(&cluster, "a node dies with BGP");
    }
}
