//! A LAN with many speakers. All speakers together send at most 1,000 hellos a second.

use std::collections::BTreeSet;
use std::time::Duration;

use ironlb_model::NodeName;

use crate::cluster::{Bug, Cluster, Fault};
use crate::{USUAL, WIRE, config, has_one_owner_each, only_its_vips_moved, owner, site};

/// Hellos are rare on a large LAN. Two nodes still answer for the same vip for at most 50 ms. The test covers the start, a failover, a pause
/// of a virtual machine and a drain.
#[test]
fn a_large_lan_has_few_hellos_and_fails_over() {
    let sizes: &[u32] = if config().cases > USUAL { &[200, 1000] } else { &[90] };
    for nodes in sizes {
        let mut cluster = Cluster::new(*nodes, 100, 1, Bug::None);
        cluster.watch_every = Duration::from_millis(5);
        // Hellos are rarer on a larger LAN.
        let pause = 1500 + 5 * u64::from(*nodes);
        cluster.run(1500 + pause);
        assert!(has_one_owner_each(&cluster), "{nodes} nodes: {:?}", cluster.owners());
        let before = cluster.owners();
        let node = owner(&mut cluster);
        cluster.fault_after(0, Fault::Power(node, false));
        cluster.run(pause);
        assert!(has_one_owner_each(&cluster), "{nodes} nodes: {:?}", cluster.owners());
        only_its_vips_moved(&cluster, &before, node).unwrap();
        let paused: BTreeSet<u32> = (0..5).map(|_| owner(&mut cluster)).collect();
        for node in paused {
            cluster.fault_after(0, Fault::Pause(node, true));
            cluster.fault_after(pause, Fault::Pause(node, false));
        }
        cluster.run(pause + pause / 2);
        let drained: BTreeSet<u32> = (0..5).map(|_| owner(&mut cluster)).collect();
        for node in &drained {
            cluster.fault_after(0, Fault::Drain(*node, true));
            cluster.run(300);
        }
        // The drains wait for the path probes of the dead node.
        cluster.run(4000 + pause);
        let owners: BTreeSet<NodeName> = cluster.owners().into_values().flatten().collect();
        assert!(drained.iter().all(|node| !owners.contains(&site::node_name(*node))), "{nodes} nodes: {owners:?}");
        assert!(has_one_owner_each(&cluster), "{nodes} nodes: {:?}", cluster.owners());
        // A claim waits for its hello for up to 25 ms.
        assert!(cluster.watcher.longest_double() <= 25.0 + WIRE, "{nodes} nodes: {:?}", cluster.watcher.doubles);
        assert!(cluster.most_hellos() <= 1000, "{nodes} nodes sent {} hellos in a second", cluster.most_hellos());
    }
}

/// Starts the speakers of a large LAN within one second. Returns the cluster, the number of nodes, and how long to wait after a fault, in
/// milliseconds.
fn large_lan() -> (Cluster, u32, u64) {
    let nodes = if config().cases > USUAL { 400 } else { 120 };
    let pause = 1500 + 5 * u64::from(nodes);
    let mut cluster = Cluster::new(nodes, 10, 1, Bug::None);
    cluster.watch_every = Duration::from_millis(100);
    keeps_the_limit(&mut cluster, pause, "the start");
    (cluster, nodes, pause)
}

fn keeps_the_limit(cluster: &mut Cluster, millis: u64, event: &str) {
    cluster.run(millis);
    assert!(cluster.most_hellos() <= 1000, "{} hellos in a second after {event}", cluster.most_hellos());
}

#[test]
fn no_second_has_more_than_1000_hellos() {
    let (mut cluster, nodes, pause) = large_lan();
    for node in 0..nodes {
        cluster.fault_after(0, Fault::Stall(node, true));
        cluster.fault_after(pause / 2, Fault::Stall(node, false));
    }
    keeps_the_limit(&mut cluster, pause, "a stall of all speakers");

    let part = (0..nodes / 2).collect();
    cluster.network.part(&part, nodes, true);
    for node in &part {
        cluster.fault_after(0, Fault::Kill(*node));
        cluster.fault_after(pause / 2, Fault::Start(*node));
    }
    keeps_the_limit(&mut cluster, pause + pause / 2, "a restart of the speakers behind a partition");
    cluster.network.part(&part, nodes, false);
    keeps_the_limit(&mut cluster, pause, "the end of the partition");
    assert!(has_one_owner_each(&cluster), "{:?}", cluster.owners());

    (0..5).for_each(|node| cluster.fault_after(200 * u64::from(node), Fault::Start(node)));
    keeps_the_limit(&mut cluster, pause, "an upgrade");

    cluster.fault_after(0, Fault::DeleteAll);
    keeps_the_limit(&mut cluster, pause, "the deletion of the last Eip");
    assert_eq!(cluster.left, (0..nodes).collect());
    let sent = cluster.hellos.len();
    cluster.run(pause);
    assert_eq!(cluster.hellos.len(), sent, "hellos on a LAN without an Eip");
}

#[test]
fn speakers_that_end_together_keep_the_limit_of_hellos() {
    let (mut cluster, nodes, pause) = large_lan();
    (0..nodes).for_each(|node| cluster.fault_after(100, Fault::Terminate(node)));
    keeps_the_limit(&mut cluster, 2000 + pause, "the end of all speakers");
    assert_eq!(cluster.left, (0..nodes).collect());
    assert!((0..nodes).all(|node| !cluster.is_running(node)));
}
