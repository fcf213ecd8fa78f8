//! Nodes that are only half dead, and the conditions that name the cause.

use std::collections::BTreeSet;
use std::time::Duration;

use ironlb_model::{Selector, TrafficPolicy};
use ironlb_speaker_core::MissingHellos;

use crate::cluster::{Bug, CLUSTER, Cluster, Fault};
use crate::network::GATEWAY;
use crate::pod_failover::time_until;
use crate::traffic::{ARP_LIMIT, Kind};
use crate::{
    FAILOVER, FIRST_HELLO, Verdict, WIRE, fail, judge, measure, nothing_moved, only_its_vips_moved, owner, site,
    started_with,
};

/// A cluster of 3 to 10 nodes. Some have no gateway, some no API server, and in some all Services are `Local`.
fn with_three_or_more(seed: u64, bug: Bug) -> Cluster {
    let nodes = [3, 3, 4, 5, 3, 3, 7, 10][usize::try_from(seed % 8).unwrap()];
    let mut objects = site::site(nodes, 6);
    if seed.is_multiple_of(3) {
        for name in (0..6).map(|n| format!("s{n}")) {
            site::edit_service(&mut objects, &name, |service| service.traffic_policy = TrafficPolicy::Local);
        }
    }

    let mut cluster = Cluster::of(objects, seed, bug);
    if cluster.random.one_in(3) {
        cluster.default_gateways.clear();
    }
    cluster.run(6000);
    if cluster.random.one_in(3) {
        cluster.fault(Fault::ControlPlane(false));
    }
    measure(&mut cluster);
    cluster
}

pub(crate) fn owns_any(cluster: &Cluster, node: u32) -> bool {
    cluster.owners().values().any(|owners| owners.contains(&site::node_name(node)))
}

/// The nodes that blame their own link.
pub(crate) fn self_blamed(cluster: &Cluster) -> BTreeSet<u32> {
    cluster.announcing().into_iter().filter(|node| !cluster.decision(*node).report.lossy_links.is_empty()).collect()
}

/// An owner's link loses 30 % or more. Its vips move for good, also if another owner dies next.
pub(crate) fn lossy_owner(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = with_three_or_more(seed, bug);
    // A short fault of the whole LAN leaves no lasting doubt about the good links.
    if seed.is_multiple_of(5) {
        for (loss, millis) in [(200, 4000), (0, 25_000)] {
            cluster.all().for_each(|node| cluster.fault(Fault::Loss(node, CLUSTER, loss)));
            cluster.run(millis);
        }
    }

    let (node, before) = (owner(&mut cluster), cluster.owners());
    let (sent, received) = cluster.random.one_of(&[(300, 300), (500, 500), (800, 800), (400, 0), (0, 400)]);
    cluster.network.set_loss(node, sent, received);
    cluster.run(30_000);
    if owns_any(&cluster, node) || self_blamed(&cluster) != [node].into() {
        return fail(
            &cluster,
            &format!("n{node} loses {sent} and {received}; {:?} blame their links", self_blamed(&cluster)),
        );
    }
    only_its_vips_moved(&cluster, &before, node)?;

    let after = cluster.owners();
    cluster.fault(Fault::Loss(node, CLUSTER, 0));
    measure(&mut cluster);
    cluster.run(70_000);
    judge(&mut cluster, 0.0, 0.0)?;
    nothing_moved(&cluster, &after)?;
    if self_blamed(&cluster).is_empty() { Ok(()) } else { fail(&cluster, "the repaired link is still blamed") }
}

/// A healthy owner dies beside a lossy node, which gets nothing. When all others are dead, it serves.
pub(crate) fn death_beside_a_lossy_node(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started_with(3, 6, seed, bug);
    cluster.fault(Fault::Loss(0, CLUSTER, 500));
    cluster.run(30_000);
    let node = owner(&mut cluster);
    measure(&mut cluster);
    cluster.fault(Fault::Power(node, false));
    cluster.run(10_000);
    if owns_any(&cluster, 0) {
        return fail(&cluster, "the lossy node has taken a vip");
    }
    judge(&mut cluster, 4000.0, 1000.0)?;

    cluster.fault(Fault::Power(3 - node, false));
    cluster.run(20_000);
    judge(&mut cluster, 16_000.0, WIRE)
}

/// All links lose the same share of their frames, and are repaired later. No node hands over.
pub(crate) fn all_links_lossy(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = with_three_or_more(seed, bug);
    let loss = cluster.random.one_of(&[30, 50, 100, 150, 300]);
    for (loss, millis) in [(loss, 90_000), (0, 70_000)] {
        cluster.all().for_each(|node| cluster.fault(Fault::Loss(node, CLUSTER, loss)));
        cluster.run(millis);
    }
    if cluster.offered.is_empty() { Ok(()) } else { fail(&cluster, &format!("{:?} have handed over", cluster.offered)) }
}

/// A flood fills the link of whichever node has the vip. It pushes out one owner, and no more for three minutes.
pub(crate) fn flood_follows_a_vip(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = with_three_or_more(seed, bug);
    let moves = flood(&mut cluster, 150);
    if moves <= 1 { Ok(()) } else { fail(&cluster, &format!("the vip has moved {moves} times")) }
}

/// Fills the link of each node that answers for the first vip. Returns how often that vip has moved.
fn flood(cluster: &mut Cluster, seconds: u64) -> usize {
    let mut owners = Vec::new();
    for _ in 0..seconds * 4 {
        let flooded: Vec<u32> = cluster.answering(CLUSTER, cluster.vips[0]).collect();
        for node in cluster.all() {
            cluster.network.set_loss(node, 0, if flooded.contains(&node) { 400 } else { 0 });
        }
        if let [owner] = flooded[..] {
            owners.push(owner);
        }
        cluster.run(250);
    }
    owners.dedup();
    owners.len().saturating_sub(1)
}

/// The owner of two nodes has short gaps. Then it dies, or its link flaps.
pub(crate) fn loose_cable(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started_with(2, 6, seed, bug);
    let node = owner(&mut cluster);
    for _ in 0..cluster.random.between(1, 5) {
        for (works, millis) in [(false, cluster.random.between(150, 220)), (true, cluster.random.between(100, 900))] {
            cluster.fault(Fault::Port { node, lan: CLUSTER, sends: works, receives: works });
            cluster.run(millis);
        }
    }

    measure(&mut cluster);
    if cluster.random.one_in(2) {
        cluster.fault(Fault::Power(node, false));
        cluster.run(3000);
    } else {
        for (is_in, millis) in [(false, 2500), (true, 300)].repeat(4) {
            cluster.fault(Fault::Cable(node, CLUSTER, is_in));
            cluster.run(millis);
        }
    }
    if owns_any(&cluster, node) {
        return fail(&cluster, "the vips are still on the loose cable");
    }
    judge(&mut cluster, 1200.0, FIRST_HELLO)
}

/// The last frame of a node is an ARP request. It does not count as an answer of its kernel.
pub(crate) fn frame_before_a_death(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = crate::started(seed, bug);
    let node = owner(&mut cluster);
    cluster.kernel_asks(node);
    cluster.fault(Fault::Power(node, false));
    cluster.run(3000);
    judge(&mut cluster, FAILOVER, WIRE)
}

/// Two nodes that both own vips. The gateway ignores this many of a thousand probes.
fn two_owners(seed: u64, ignored: u64) -> Cluster {
    let mut cluster = started_with(2, 6, seed, Bug::None);
    cluster.network.set_loss(GATEWAY, ignored, 0);
    give_each_node_its_vip(&mut cluster);
    cluster
}

/// Node `n` gets the `n`th vip.
fn give_each_node_its_vip(cluster: &mut Cluster) {
    let nodes = cluster.all();
    cluster.edit(1, |objects| {
        nodes.clone().for_each(|n| site::edit_node(objects, n, |node| node.takes = [site::vip(n)].into()));
    });
    cluster.run(4000);
    cluster.edit(1, |objects| nodes.for_each(|n| site::edit_node(objects, n, |node| node.takes.clear())));
    cluster.run(1000);
    assert!(cluster.all().all(|node| owns_any(cluster, node)));
    measure(cluster);
}

/// Each node has one vip.
fn before_a_flood(nodes: u32, seed: u64) -> Cluster {
    let mut cluster = started_with(nodes, nodes, seed, Bug::None);
    cluster.watch_every = Duration::MAX;
    give_each_node_its_vip(&mut cluster);
    cluster
}

#[test]
fn a_flooded_vip_stays_for_an_hour_on_the_first_node_that_inherits_it_twice() {
    for nodes in [2, 3] {
        let mut cluster = before_a_flood(nodes, 1);

        let early_moves = flood(&mut cluster, 15 * 60);
        let late_moves = flood(&mut cluster, 45 * 60);
        let moves_after_an_hour = flood(&mut cluster, 15 * 60);

        assert!(early_moves <= nodes as usize + 1, "{nodes} nodes: {early_moves} moves");
        assert_eq!(late_moves, 0, "{nodes} nodes");
        assert!(moves_after_an_hour > 0, "{nodes} nodes");
    }
}

#[test]
fn a_vip_leaves_a_link_that_fails_some_minutes_after_a_long_flood_has_ended() {
    let mut cluster = before_a_flood(2, 1);
    flood(&mut cluster, 12 * 60);
    let node = cluster.answering(CLUSTER, site::vip(0)).next().unwrap();
    cluster.fault(Fault::Loss(node, CLUSTER, 0));
    cluster.run(180_000);

    cluster.fault(Fault::Loss(node, CLUSTER, 300));
    cluster.run(30_000);

    assert!(!owns_any(&cluster, node));
}

#[test]
fn vips_leave_the_lossy_one_of_two_nodes() {
    for (seed, (sent, received)) in (0..20).zip([(300, 300), (500, 500), (800, 800), (400, 0), (0, 400)].repeat(4)) {
        let mut cluster = two_owners(seed, 0);

        cluster.network.set_loss(0, sent, received);
        cluster.run(30_000);

        assert!(!owns_any(&cluster, 0), "seed {seed}");
        assert_eq!(self_blamed(&cluster), [0].into(), "seed {seed}");
    }
}

#[test]
fn a_node_that_inherits_a_flooded_vip_hands_its_other_vips_to_a_good_link() {
    for (seed, nodes) in (0..8).zip([2, 2, 3, 5].repeat(2)) {
        let mut cluster = before_a_flood(nodes, seed);
        // As a single witness, a flooded node can take the vips of the other one. They are inherited together then.
        let mut inherited = BTreeSet::new();
        for _ in 0..40 {
            inherited
                .extend(cluster.vips.iter().copied().filter(|vip| cluster.answering(CLUSTER, *vip).any(|n| n == 0)));
            flood(&mut cluster, 1);
            if !owns_any(&cluster, 0) {
                break;
            }
        }

        let further_moves = flood(&mut cluster, 90);

        let owners = cluster.owners();
        let mut on_flooded_link = owners.keys().filter(|vip| owners[*vip] == owners[&site::vip(0)]);
        assert_eq!(further_moves, 0, "seed {seed}");
        assert!(on_flooded_link.all(|vip| inherited.contains(vip)), "seed {seed}: {owners:?}");
        assert!(owners.values().all(|nodes| nodes.len() == 1), "seed {seed}: {owners:?}");
    }
}

#[test]
fn a_node_that_suspects_a_flood_offers_no_vip_while_no_link_is_good() {
    for seed in 0..4 {
        let mut cluster = before_a_flood(2, seed);
        cluster.fault(Fault::Loss(0, CLUSTER, 300));
        time_until(&mut cluster, 30_000, |cluster| !owns_any(cluster, 0)).unwrap();

        cluster.fault(Fault::Loss(1, CLUSTER, 300));
        cluster.run(120_000);

        assert_eq!(cluster.offered, [0].into(), "seed {seed}");
    }
}

/// Each node sees the same losses, and only the gateway could show whose link causes them.
#[test]
fn none_of_two_nodes_blames_its_link_if_the_gateway_never_answers() {
    let mut cluster = two_owners(1, 1000);

    cluster.fault(Fault::Loss(0, CLUSTER, 300));
    cluster.run(90_000);

    assert_eq!(self_blamed(&cluster), [].into());
}

#[test]
fn no_vip_leaves_a_good_link_if_the_gateway_limits_arp() {
    let faults = [Fault::Starve(1, true), Fault::Loss(1, CLUSTER, 100), Fault::Loss(1, CLUSTER, 300)];
    for (seed, fault) in (0..12).zip(faults.iter().cycle()) {
        let mut cluster = two_owners(seed, 700);

        cluster.fault(fault.clone());
        // A new speaker calls its link good until it has tested it.
        for _ in 0..4 {
            cluster.run(45_000);
            cluster.fault(Fault::Start(1));
        }
        cluster.run(20_000);

        assert!(!cluster.offered.contains(&0), "seed {seed}, {fault:?}");
    }
}

#[test]
fn no_vip_leaves_a_good_link_if_that_node_uses_up_the_limit_of_the_gateway() {
    for seed in 0..8 {
        let mut cluster = two_owners(seed, 700);
        cluster.network.gateway_ignores = Some(1);
        cluster.run(30_000);

        cluster.fault(Fault::Loss(1, CLUSTER, 300));
        cluster.run(90_000);

        assert!(!cluster.offered.contains(&0), "seed {seed}");
    }
}

#[test]
fn vips_leave_the_lossy_one_of_two_nodes_although_another_gateway_is_dead() {
    for seed in 0..8 {
        let mut cluster = two_owners(seed, 0);
        cluster.edit(1, |objects| site::edit_eip(objects, |eip| eip.gateways = vec![site::ip("10.253.0.1")]));

        cluster.fault(Fault::Loss(0, CLUSTER, 300));
        cluster.run(30_000);

        assert!(!owns_any(&cluster, 0), "seed {seed}");
    }
}

#[test]
fn none_of_two_nodes_hands_over_if_both_links_are_lossy() {
    for (seed, loss) in (0..20).zip([30, 50, 100, 150, 300].repeat(4)) {
        let mut cluster = two_owners(seed, 0);

        for (loss, millis) in [(loss, 90_000), (0, 70_000)] {
            cluster.all().for_each(|node| cluster.fault(Fault::Loss(node, CLUSTER, loss)));
            cluster.run(millis);
        }

        assert_eq!(cluster.offered, [].into(), "seed {seed}, a loss of {loss}");
    }
}

#[test]
fn missing_hellos_name_their_cause() {
    type Row = (&'static str, fn(&mut Cluster), Option<MissingHellos>);
    let rows: [Row; 4] = [
        ("all are dropped", |cluster| cluster.network.lacks_hellos = true, Some(MissingHellos::All)),
        ("unicast is dropped", |cluster| cluster.network.drops_unicast_hellos = true, Some(MissingHellos::Unicast)),
        ("the other speaker is dead", |cluster| cluster.fault(Fault::Kill(1)), None),
        ("this node cannot send", |cluster| cluster.network.cut(0, 1, true), None),
    ];

    for (name, change, expected) in rows {
        let mut cluster = started_with(2, 6, 1, Bug::None);
        change(&mut cluster);

        let mut reported = Vec::new();
        for _ in 0..60 {
            cluster.run(1000);
            reported.extend(cluster.decision(0).report.missing_hellos.values().map(|(kind, _)| *kind));
        }
        reported.dedup();

        assert_eq!(reported, Vec::from_iter(expected), "{name}");
    }
}

/// Nodes that do not hear each other would probe each other for their rings.
#[test]
fn former_owners_send_hellos_for_as_long_as_they_are_in_a_ring() {
    let mut cluster = started_with(6, 30, 1, Bug::None);
    cluster.watch_every = Duration::MAX;
    // The speaker that starts first may have taken all vips.
    for node in 0..6 {
        for is_drained in [true, false] {
            cluster.fault(Fault::Drain(node, is_drained));
            cluster.run(3000);
        }
    }

    cluster.edit(300, |objects| {
        site::edit_node(objects, 0, |node| node.labels = [("edge", "yes")].into());
        let edge = Selector::labels([("edge".into(), "yes".into())].into());
        site::edit_eip(objects, |eip| eip.node_selector = Some(edge));
    });
    cluster.run(30_000);
    assert!(cluster.owners().values().all(|owners| *owners == [site::node_name(0)].into()));
    assert_eq!(cluster.decision(0).report.members.len(), 6);
    assert_eq!(cluster.left.len(), 0);
    assert!(cluster.traffic.peak_of_a_node(&[Kind::Arp]) <= ARP_LIMIT);

    cluster.run(3_600_000);
    assert_eq!(cluster.left, (1..6).collect());
}
