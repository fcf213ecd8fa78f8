//! Clusters in virtual time. The state machine of each speaker is the one that ships.
//!
//! Each scenario has a bound for the longest time in which no node answers for a vip, and for the longest time in which
//! two nodes do. Each fault that is put into the speakers on purpose must break a scenario. `random_faults.rs` combines
//! faults at random.
#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "a failed step is a failed test")]

mod arp_limit;
mod bad_links;
mod bgp_failures;
mod boot;
mod cluster;
mod conflicts;
mod connections;
mod data_path;
mod hostile;
mod in_step;
mod keys;
mod large_lan;
mod layouts;
mod lossy_links;
mod moves;
mod network;
mod new_speaker;
mod pod_failover;
mod promise;
mod random;
mod random_faults;
mod recorded_faults;
mod recovery;
mod refresh;
mod shared;
mod speakers;
mod switches;
mod takeover;
mod traffic;
mod watcher;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_membership::ObservationKind;
use ironlb_model::{NodeName, TrafficPolicy};
use ironlb_testkit::site;
use proptest::prelude::*;

use cluster::{Bug, CLUSTER, Cluster, FRONT, Fault};

type Verdict = Result<(), String>;

/// The failover after a power cut: silence, the probes to the kernel, the decision, and late processes.
const FAILOVER: f64 = 420.0;

/// The same if one node has most vips. Then the nodes may spread them in different ways, and a vip waits for its second
/// candidate.
const UNEVEN_FAILOVER: f64 = FAILOVER + 150.0;

/// The failover if the kernel of the node answers. If the speaker of the node goes on just before, it listens first.
const SPEAKER_SILENT: f64 = 2650.0;

/// The same if that speaker may run again at any moment (`docs/high-availability.md`).
const SPEAKER_FROZEN: f64 = 3000.0;

/// Between the lengths of these silences, in milliseconds, other nodes take over.
const SPEAKER_FOUND_SILENT: (u64, u64) = (2000, 2500);

/// Two nodes answer until the first hello after a pause.
const FIRST_HELLO: f64 = 130.0;

/// Two nodes answer until the next broadcast that searches for missing nodes.
const AFTER_PARTITION: f64 = 1500.0;

/// The time from a claim to its arrival.
const WIRE: f64 = 25.0;

fn fail(cluster: &Cluster, what: &str) -> Verdict {
    Err(format!(
        "{what}\ndoubles {:?}\ngaps {:?}\n{}",
        cluster.watcher.doubles,
        cluster.watcher.gaps,
        cluster.log.join("\n")
    ))
}

/// A cluster whose vips all have an owner. Up to five nodes all watch each other.
fn started(seed: u64, bug: Bug) -> Cluster {
    started_with([2, 3, 4, 5, 2, 3, 7, 10][usize::try_from(seed % 8).unwrap()], 6, seed, bug)
}

fn started_with(nodes: u32, vips: u32, seed: u64, bug: Bug) -> Cluster {
    let mut cluster = Cluster::new(nodes, vips, seed, bug);
    cluster.run(4000);
    measure(&mut cluster);
    cluster
}

/// Forgets what was measured so far.
fn measure(cluster: &mut Cluster) {
    cluster.watcher = Default::default();
    cluster.traffic = Default::default();
    cluster.offered.clear();
}

fn has_one_owner_each(cluster: &Cluster) -> bool {
    cluster.owners().values().all(|nodes| nodes.len() == 1)
}

fn judge(cluster: &mut Cluster, longest_gap: f64, longest_double: f64) -> Verdict {
    let is_whole = has_one_owner_each(cluster);
    let now = cluster.now;
    cluster.watcher.finish(now);
    if !is_whole {
        fail(cluster, &format!("not every vip has one owner: {:?}", cluster.owners()))
    } else if cluster.watcher.longest_double() > longest_double {
        fail(cluster, "two nodes answered for too long")
    } else if cluster.watcher.longest_gap(0) > longest_gap {
        fail(cluster, "no node answered for too long")
    } else {
        Ok(())
    }
}

type Owners = BTreeMap<IpAddr, BTreeSet<NodeName>>;

fn nothing_moved(cluster: &Cluster, before: &Owners) -> Verdict {
    if cluster.owners() == *before { Ok(()) } else { fail(cluster, &format!("a vip moved; before {before:?}")) }
}

/// A node that owns a vip.
fn owner(cluster: &mut Cluster) -> u32 {
    let owners: Vec<NodeName> = cluster.owners().into_values().flatten().collect();
    let n = cluster.random.between(0, owners.len().max(1) as u64 - 1);
    owners.get(usize::try_from(n).unwrap()).map_or(0, |node| node.as_str()[1..].parse().unwrap())
}

/// Only the vips of one node have moved.
fn only_its_vips_moved(cluster: &Cluster, before: &Owners, node: u32) -> Verdict {
    let lost = BTreeSet::from([site::node_name(node)]);
    let after = cluster.owners();
    let has_moved = before.iter().any(|(vip, owners)| *owners != lost && after[vip] != *owners);
    if has_moved { fail(cluster, "a vip of another node moved") } else { Ok(()) }
}

/// A node loses its power. It takes nothing back when it returns.
fn power_cut(seed: u64, bug: Bug) -> Verdict {
    power_cut_in(&mut started(seed, bug), FAILOVER)
}

fn power_cut_in(cluster: &mut Cluster, failover: f64) -> Verdict {
    let (node, before) = (owner(cluster), cluster.owners());
    cluster.fault_after(0, Fault::Power(node, false));
    cluster.run(3000);
    judge(cluster, failover, WIRE)?;
    only_its_vips_moved(cluster, &before, node)?;
    let after = cluster.owners();
    measure(cluster);
    cluster.fault_after(0, Fault::Power(node, true));
    cluster.run(5000);
    judge(cluster, 0.0, 0.0)?;
    nothing_moved(cluster, &after)
}

/// The same while one of a hundred frames is lost.
fn power_cut_with_lost_frames(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    cluster.network.loss = 10;
    let (node, before) = (owner(&mut cluster), cluster.owners());
    cluster.fault_after(0, Fault::Power(node, false));
    cluster.run(3000);
    judge(&mut cluster, FAILOVER, FIRST_HELLO)?;
    only_its_vips_moved(&cluster, &before, node)
}

/// A host outside the cluster uses a new vip. No node answers for this vip, and one for each other vip.
fn new_vips(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = Cluster::new(3, 6, seed, bug);
    cluster.forget_announcements();
    cluster.network.has_proxy = cluster.random.one_in(2);
    let used = cluster.vips[0];
    cluster.used.insert(used);
    cluster.run(10_000);
    let owners = cluster.owners();
    let is_right = |(vip, nodes): (&IpAddr, &BTreeSet<NodeName>)| nodes.len() == usize::from(*vip != used);
    if !owners.iter().all(is_right) || cluster.watcher.moves.iter().any(|(_, vip, _)| *vip == used) {
        return fail(&cluster, &format!("{used} is used by another host: {owners:?}"));
    }
    Ok(())
}

/// The LAN passes ARP and no hellos. Each vip still has one owner, also after a power cut.
fn without_hellos(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = Cluster::new(3, 6, seed, bug);
    cluster.network.lacks_hellos = true;
    cluster.run(8000);
    if !has_one_owner_each(&cluster) {
        return fail(&cluster, &format!("not every vip has one owner: {:?}", cluster.owners()));
    }
    power_cut_without_hellos(&mut cluster)
}

/// The only pod of a `Local` Service moves on such a LAN, where no node hears an offer.
fn pod_moves_without_hellos(seed: u64, bug: Bug) -> Verdict {
    let (mut cluster, vip) = (Cluster::new(3, 0, seed, bug), site::vip(0));
    (cluster.network.lacks_hellos, cluster.vips) = (true, vec![vip]);
    for (node, change) in [(0, Fault::Allocate(vip, TrafficPolicy::Local, vec![0])), (1, Fault::MovePods(vip, vec![1]))]
    {
        cluster.fault(change);
        cluster.run(5000);
        nothing_moved(&cluster, &[(vip, [site::node_name(node)].into())].into())?;
    }
    Ok(())
}

/// The LAN begins to drop hellos. Nothing moves.
fn hellos_end(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let before = cluster.owners();
    cluster.network.lacks_hellos = true;
    cluster.run(8000);
    judge(&mut cluster, 0.0, 0.0)?;
    nothing_moved(&cluster, &before)?;
    power_cut_without_hellos(&mut cluster)
}

fn power_cut_without_hellos(cluster: &mut Cluster) -> Verdict {
    measure(cluster);
    let (node, before) = (owner(cluster), cluster.owners());
    cluster.fault_after(0, Fault::Power(node, false));
    cluster.run(12_000);
    judge(cluster, 9000.0, WIRE)?;
    only_its_vips_moved(cluster, &before, node)
}

/// The time does not grow with the number of vips. `docs/layer2.md` promises 3 s, and 0.5 s for each node.
#[test]
fn failover_of_300_vips_without_hellos_takes_seconds() {
    struct Case {
        seed: u64,
        nodes: u32,
    }
    let cases = [
        Case { seed: 1, nodes: 2 },
        Case { seed: 2, nodes: 3 },
        Case { seed: 3, nodes: 3 },
        Case { seed: 4, nodes: 6 },
    ];

    for Case { seed, nodes } in cases {
        let mut cluster = Cluster::new(nodes, 300, seed, Bug::None);
        (cluster.network.lacks_hellos, cluster.watch_every) = (true, std::time::Duration::from_millis(20));
        cluster.run(8000);
        measure(&mut cluster);
        let (node, before) = (owner(&mut cluster), cluster.owners());

        cluster.fault_after(0, Fault::Power(node, false));
        cluster.run(8000);

        judge(&mut cluster, 3000.0 + 500.0 * f64::from(nodes), WIRE).unwrap();
        only_its_vips_moved(&cluster, &before, node).unwrap();
    }
}

/// Each write of a summary reaches all nodes, so their number must not depend on the nodes.
#[test]
fn only_owners_write_their_summaries() {
    let mut cluster = Cluster::new(12, 1, 1, Bug::None);
    cluster.run(20_000);
    let new = site::vip(1);
    for fault in [
        Fault::Power(owner(&mut cluster), false),
        Fault::Allocate(new, TrafficPolicy::Cluster, vec![0, 1]),
        Fault::MovePods(new, Vec::new()),
        Fault::MovePods(new, vec![0, 1]),
        Fault::Delete(0, 1000),
    ] {
        cluster.summary_writes = 0;
        cluster.fault(fault.clone());
        cluster.run(60_000);
        assert!(cluster.summary_writes <= 2, "{fault:?}: {}", cluster.summary_writes);
    }
}

/// A power cut behind a switch that answers ARP for the dead node.
fn power_cut_behind_a_proxy(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    cluster.network.has_proxy = true;
    let node = owner(&mut cluster);
    cluster.fault_after(0, Fault::Power(node, false));
    cluster.run(5000);
    judge(&mut cluster, SPEAKER_SILENT, WIRE)
}

/// One of two nodes loses its power. No other host is there but a client, which asks for the vip about once a second.
fn power_cut_on_a_quiet_lan(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = Cluster::new(2, 6, seed, bug);
    cluster.run(4000);
    cluster.network.mute(network::GATEWAY, true);
    measure(&mut cluster);
    let node = owner(&mut cluster);
    cluster.fault_after(0, Fault::Power(node, false));
    for _ in 0..4 {
        cluster.run(1050);
        cluster.client_asks();
    }
    judge(&mut cluster, 1050.0 + FAILOVER, WIRE)
}

/// One of two nodes loses its power. The only other host is a router that the Eip names, and that is not the default
/// gateway.
fn power_cut_on_a_vlan(seed: u64, bug: Bug) -> Verdict {
    let mut site = site::site(2, 6);
    site::edit_eip(&mut site, |eip| eip.gateways = vec![cluster::gateway(CLUSTER)]);
    let mut cluster = Cluster::of(site, seed, bug);
    cluster.default_gateways.clear();
    cluster.run(4000);
    measure(&mut cluster);
    let node = owner(&mut cluster);
    cluster.fault_after(0, Fault::Power(node, false));
    cluster.run(4000);
    judge(&mut cluster, FAILOVER, WIRE)
}

#[test]
fn the_gateway_of_an_eip_allows_a_failover_on_a_vlan_without_node_addresses() {
    let mut cluster = refresh::on_second_lan(2);
    cluster.has_front_subnet = false;
    cluster.run(4000);
    let vip = cluster.vips[0];
    let owner = cluster.answering(FRONT, vip).next().unwrap();

    cluster.fault(Fault::Power(owner, false));
    cluster.run(1000);

    assert_eq!(Vec::from_iter(cluster.answering(FRONT, vip)), [1 - owner]);
}

/// The cable of a node is pulled, or its switch port dies. The node takes nothing back.
fn cut_off(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let node = owner(&mut cluster);
    let has_carrier = cluster.random.one_in(2);
    let cut = |cluster: &mut Cluster, is_cut: bool| {
        if has_carrier {
            cluster.network.mute(node, is_cut);
            cluster.network.deafen(node, is_cut);
        } else {
            cluster.fault_after(0, Fault::Cable(node, CLUSTER, !is_cut));
        }
    };

    cut(&mut cluster, true);
    let length = cluster.random.between(1000, 8000);
    cluster.run(length);
    judge(&mut cluster, FAILOVER, WIRE)?;

    let after = cluster.owners();
    measure(&mut cluster);
    cut(&mut cluster, false);
    cluster.run(4000);
    judge(&mut cluster, 0.0, FIRST_HELLO)?;
    nothing_moved(&cluster, &after)
}

/// The carrier is lost for a moment.
fn short_cut(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let (node, before) = (owner(&mut cluster), cluster.owners());
    cluster.fault_after(0, Fault::Cable(node, CLUSTER, false));
    cluster.fault_after(100, Fault::Cable(node, CLUSTER, true));
    cluster.run(4000);
    judge(&mut cluster, 400.0, 0.0)?;
    nothing_moved(&cluster, &before)
}

/// A process or one of its threads is stopped for a while and goes on.
fn stopped(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let node = owner(&mut cluster);
    let (shortest, longest) = if cluster.random.one_in(2) { (200, 8000) } else { SPEAKER_FOUND_SILENT };
    let length = cluster.random.between(shortest, longest);
    let fault = if cluster.random.one_in(2) { Fault::Stop } else { Fault::Stall };
    cluster.fault_after(0, fault(node, true));
    cluster.fault_after(length, fault(node, false));
    cluster.run(12_000);
    judge(&mut cluster, SPEAKER_FROZEN, WIRE)
}

/// One speaker or all speakers get little CPU time. Each answers whenever it runs, and nothing moves.
fn starved(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let before = cluster.owners();
    let nodes: Vec<u32> = if cluster.random.one_in(2) { cluster.all().collect() } else { vec![owner(&mut cluster)] };
    nodes.iter().for_each(|node| cluster.fault(Fault::Starve(*node, true)));

    for _ in 0..6000 {
        let ran: Vec<u32> = cluster.all().filter(|node| !cluster.node(*node).waits_for_cpu).collect();
        cluster.run(5);
        let owners = cluster.owners();
        for node in ran.into_iter().filter(|node| !cluster.node(*node).waits_for_cpu).map(site::node_name) {
            if before.iter().any(|(vip, first)| first.contains(&node) != owners[vip].contains(&node)) {
                return fail(&cluster, &format!("{node} runs, and {owners:?} answer instead of {before:?}"));
            }
        }
        if !cluster.answered_wrongly().is_empty() {
            return fail(&cluster, "the answer check blames a slow owner");
        }
    }
    if !cluster.watcher.interruptions.is_empty() {
        return fail(&cluster, "a slow speaker counts as a bad link");
    }
    Ok(())
}

/// A node loses its power while all speakers get little CPU time.
fn power_cut_among_starved(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let node = owner(&mut cluster);
    let before = cluster.owners();
    cluster.all().for_each(|node| cluster.fault(Fault::Starve(node, true)));
    cluster.fault(Fault::Power(node, false));
    cluster.run(20_000);

    // Too short for a failover.
    cluster.all().for_each(|node| cluster.fault(Fault::Starve(node, false)));
    cluster.run(10);
    judge(&mut cluster, 7_500.0, WIRE)?;
    only_its_vips_moved(&cluster, &before, node)
}

/// A hypervisor pauses a node together with its clocks.
fn paused(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let node = owner(&mut cluster);
    let length = cluster.random.between(50, 8000);
    cluster.fault_after(0, Fault::Pause(node, true));
    cluster.fault_after(length, Fault::Pause(node, false));
    cluster.run(12_000);
    judge(&mut cluster, FAILOVER, FIRST_HELLO)
}

/// The same with so many nodes that the new owner is seldom a neighbor of the paused node or of its watchers.
fn paused_among_many(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started_with(20, 1, seed, bug);
    let node = owner(&mut cluster);
    cluster.fault_after(0, Fault::Pause(node, true));
    cluster.fault_after(4000, Fault::Pause(node, false));
    cluster.run(5000);
    judge(&mut cluster, FAILOVER, FIRST_HELLO)
}

/// A speaker is killed and starts again.
fn killed(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let (node, before) = (owner(&mut cluster), cluster.owners());
    let length = cluster.random.between(50, 1500);
    cluster.fault_after(0, Fault::Kill(node));
    cluster.fault_after(length, Fault::Start(node));
    cluster.run(8000);
    judge(&mut cluster, 1500.0 + 200.0, 0.0)?;
    nothing_moved(&cluster, &before)
}

/// Every speaker is replaced by a new one on its node.
fn upgrade(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let before = cluster.owners();
    for node in cluster.all() {
        cluster.fault_after(0, Fault::Start(node));
        let pause = cluster.random.between(10, 2000);
        cluster.run(pause);
    }
    cluster.run(3000);
    judge(&mut cluster, 0.0, 0.0)?;
    nothing_moved(&cluster, &before)
}

/// A node is drained, or its pod is deleted. The others take over before it stops.
fn planned(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let node = owner(&mut cluster);
    let is_drained = cluster.random.one_in(2);
    cluster.fault_after(0, if is_drained { Fault::Drain(node, true) } else { Fault::Terminate(node) });
    cluster.run(4000);
    judge(&mut cluster, 0.0, WIRE)?;
    let name = site::node_name(node);
    if cluster.owners().values().any(|nodes| nodes.contains(&name)) || is_drained != cluster.is_running(node) {
        return fail(&cluster, "the node has not left");
    }
    Ok(())
}

/// A Service is deleted, and the watches lag by up to 15 s. A node can answer until it has caught up, and then stops.
fn deleted(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let vip = cluster.vips[0];
    cluster.fault_after(0, Fault::Delete(0, 15_000));
    cluster.run(15_100);
    measure(&mut cluster);
    cluster.run(7000);
    if cluster.watcher.moves.iter().any(|(_, answered, _)| *answered == vip) {
        return fail(&cluster, &format!("a node answers for {vip} after its Service was deleted"));
    }
    Ok(())
}

/// Frames pass in one direction only.
fn one_way(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let node = owner(&mut cluster);

    match cluster.random.between(0, 2) {
        0 => cluster.network.mute(node, true),
        1 => cluster.network.deafen(node, true),
        _ => cluster.network.cut(node, (node + 1) % 2, true),
    }
    cluster.run(6000);
    // A node that hears no other node notices that after a second.
    judge(&mut cluster, 1600.0, FIRST_HELLO + 200.0)?;

    cluster.network.mute(node, false);
    cluster.network.deafen(node, false);
    cluster.network.cut(node, (node + 1) % 2, false);
    measure(&mut cluster);
    cluster.run(4000);
    judge(&mut cluster, 0.0, FIRST_HELLO)
}

/// The LAN is parted and healed. In each part, at most one node answers for a vip. In the part with the gateway, one
/// node does.
fn partition(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let nodes = cluster.all().end;
    let mut part = BTreeSet::from([owner(&mut cluster)]);
    part.extend((0..nodes).filter(|_| cluster.random.one_in(2)));
    if part.len() == usize::try_from(nodes).unwrap() {
        part.pop_first();
    }

    cluster.network.part(&part, nodes, true);
    cluster.run(4000);
    let part_names: BTreeSet<NodeName> = part.iter().map(|node| site::node_name(*node)).collect();
    let is_right = |owners: &BTreeSet<NodeName>| {
        owners.intersection(&part_names).count() <= 1 && owners.difference(&part_names).count() == 1
    };
    if !cluster.owners().values().all(is_right) {
        return fail(&cluster, &format!("{part_names:?} are parted from the others: {:?}", cluster.owners()));
    }

    cluster.network.part(&part, nodes, false);
    measure(&mut cluster);
    cluster.run(4000);
    judge(&mut cluster, 0.0, AFTER_PARTITION)
}

/// Processes are late again and again, and frames are lost. Nothing moves.
fn noise(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    let before = cluster.owners();

    (cluster.network.loss, cluster.schedule) = (10, 20);
    for _ in 0..30 {
        let (at, length) = (cluster.random.between(0, 60_000), cluster.random.between(50, 900));
        let nodes: Vec<u32> = if cluster.random.one_in(3) {
            cluster.all().collect()
        } else {
            vec![u32::try_from(cluster.random.between(0, 5)).unwrap()]
        };
        for node in nodes {
            cluster.fault_after(at, Fault::Stop(node, true));
            cluster.fault_after(at + length, Fault::Stop(node, false));
        }
    }
    cluster.run(62_000);
    (cluster.network.loss, cluster.schedule) = (0, 3);
    cluster.run(1000);

    nothing_moved(&cluster, &before)
}

/// A switch drops the answers of a node. Another node finds each of its vips in about a minute, and nothing moves.
fn answers_dropped(seed: u64, bug: Bug) -> Verdict {
    struct Step {
        dropped: Option<u32>,
        millis: u64,
        wanted: BTreeSet<IpAddr>,
    }
    let mut cluster = started(seed, bug);
    let (node, before) = (owner(&mut cluster), cluster.owners());
    let is_own = |owners: &BTreeSet<NodeName>| owners.contains(&site::node_name(node));
    let own = before.iter().filter(|(_, owners)| is_own(owners)).map(|(vip, _)| *vip).collect();
    let steps = [
        Step { dropped: None, millis: 12_000, wanted: BTreeSet::new() },
        Step { dropped: Some(node), millis: 65_000, wanted: own },
        Step { dropped: None, millis: 12_000, wanted: BTreeSet::new() },
    ];

    for Step { dropped, millis, wanted } in steps {
        cluster.network.drops_answers_of = dropped;
        cluster.run(millis);

        let found = cluster.answered_wrongly();
        if found != wanted {
            return fail(&cluster, &format!("{dropped:?}: found {found:?} instead of {wanted:?}"));
        }
    }

    nothing_moved(&cluster, &before)
}

/// Without a fault, each vip has one owner.
fn calm(seed: u64, bug: Bug) -> Verdict {
    let mut cluster = started(seed, bug);
    cluster.run(1000);
    judge(&mut cluster, 0.0, 0.0)
}

/// The number of cases of proptest without PROPTEST_CASES.
const USUAL: u32 = 256;

/// proptest reads PROPTEST_CASES, which `make soak` sets, and PROPTEST_RNG_SEED. Chosen: 32 cases take less than a
/// minute on a busy machine.
fn config() -> ProptestConfig {
    // A smaller seed is no simpler case.
    let asked = ProptestConfig { max_shrink_iters: 0, ..ProptestConfig::default() };
    if asked.cases == USUAL { ProptestConfig { cases: 32, ..asked } } else { asked }
}

type Scenario = fn(u64, Bug) -> Verdict;

const SCENARIOS: [(&str, Scenario); 45] = [
    ("lossy owner", lossy_links::lossy_owner),
    ("death beside a lossy node", lossy_links::death_beside_a_lossy_node),
    ("all links lossy", lossy_links::all_links_lossy),
    ("flood follows a vip", lossy_links::flood_follows_a_vip),
    ("loose cable", lossy_links::loose_cable),
    ("frame before a death", lossy_links::frame_before_a_death),
    ("bad link of another node", bad_links::of_another_node),
    ("start without replies", bad_links::start_without_replies),
    ("deaf owner returns", bad_links::deaf_owner_returns),
    ("storm control", bad_links::storm_control),
    ("without unicast", bad_links::without_unicast),
    ("new MAC address", bad_links::new_mac_address),
    ("wrong clocks", bad_links::wrong_clocks),
    ("starved", starved),
    ("power cut among starved speakers", power_cut_among_starved),
    ("key replaced", keys::replaced),
    ("Secret deleted", keys::deleted),
    ("one speaker without a key", keys::one_speaker_without),
    ("all speakers without a key", keys::all_speakers_without),
    ("replay beside running speakers", hostile::replay_beside_running_speakers),
    ("replay of a speaker that has ended", hostile::replay_of_a_speaker_that_has_ended),
    ("false hellos", hostile::false_hellos),
    ("answers dropped", answers_dropped),
    ("pod moves without hellos", pod_moves_without_hellos),
    ("hellos end", hellos_end),
    ("without hellos", without_hellos),
    ("new vips", new_vips),
    ("power cut", power_cut),
    ("power cut with lost frames", power_cut_with_lost_frames),
    ("power cut behind a proxy", power_cut_behind_a_proxy),
    ("power cut on a quiet LAN", power_cut_on_a_quiet_lan),
    ("power cut on a VLAN", power_cut_on_a_vlan),
    ("cut off", cut_off),
    ("short cut", short_cut),
    ("stopped", stopped),
    ("paused", paused),
    ("paused among many", paused_among_many),
    ("killed", killed),
    ("upgrade", upgrade),
    ("planned", planned),
    ("deleted", deleted),
    ("one way", one_way),
    ("partition", partition),
    ("noise", noise),
    ("calm", calm),
];

fn all_scenarios(seed: u64) -> Verdict {
    for (name, scenario) in SCENARIOS {
        scenario(seed, Bug::None).map_err(|found| format!("{name}, seed {seed}: {found}"))?;
    }
    Ok(())
}

/// `make test` runs this test, and leaves the next one to `make test-all`. These seeds give each size of [`started`].
#[test]
fn the_bounds_hold_for_each_cluster_size() {
    for seed in [0, 1, 2, 3, 6, 7] {
        all_scenarios(seed).unwrap_or_else(|found| panic!("{found}"));
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn every_scenario_keeps_its_bounds(seed: u64) {
        all_scenarios(seed).map_err(TestCaseError::fail)?;
    }
}

#[test]
fn every_fault_in_the_speakers_is_found() {
    let faults: [(Bug, Scenario); 12] = [
        (Bug::IgnoresObservation(ObservationKind::Changed), bad_links::storm_control),
        (Bug::IgnoresObservation(ObservationKind::Returned), paused_among_many),
        (Bug::ForgetsEarlierKeys, keys::replaced),
        (Bug::NeverProbes, new_vips),
        (Bug::NoFence, stopped),
        (Bug::StopsLate, paused),
        (Bug::IgnoresKernels, noise),
        (Bug::TrustsTheClock, starved),
        (Bug::AdoptsNothing, upgrade),
        (Bug::LeavesAtOnce, planned),
        (Bug::IgnoresHellos, power_cut),
        (Bug::TakesWhatItLikes, calm),
    ];

    for (bug, scenario) in faults {
        assert!((0..100).any(|seed| scenario(seed, bug).is_err()), "{bug:?} is not found");
    }
}
