//! Node 0 hears no hellos, and the other nodes answer pings at first.
//!
//! In the rules, a pod on a silent node is `Unconfirmed` for 5 s and then `Short`. It is never `Long`.

use ironlb_model::Outage::Unconfirmed;

use super::*;

/// BGP alone, with a pod on each node.
fn covered(nodes: u32) -> Failure {
    let mut failure = Failure { node: Node0::bgp(nodes), heard: BTreeMap::new(), ..Failure::new(nodes) };
    failure.lost.clear();
    failure.put_slices("default", "s0", vec![web(0..nodes)]);
    failure.answering = (1..nodes).map(node_address).collect();
    failure.after(2000 + 150 * u64::from(nodes));
    failure.pings.clear();
    failure
}

impl Failure {
    fn silence(&mut self, nodes: &[u32]) {
        for node in nodes {
            self.answering.remove(&node_address(*node));
        }
    }

    fn avoided_after(&mut self, millis: u64) -> Vec<String> {
        self.after(millis);
        self.avoided().keys().map(ToString::to_string).collect()
    }

    fn most_pings_in_a_second(&self) -> usize {
        let in_second = |from: Timestamp| {
            self.pings.iter().filter(|(at, _)| (from..from + Duration::from_secs(1)).contains(at)).count()
        };
        self.pings.iter().map(|(at, _)| in_second(*at)).max().unwrap_or_default()
    }
}

fn names(nodes: &[u32]) -> Vec<String> {
    nodes.iter().map(|node| node_name(*node).to_string()).collect()
}

#[test]
fn a_silent_node_is_avoided_within_a_second_and_its_connections_never_end() {
    let mut failure = covered(5);
    failure.silence(&[2]);
    assert_eq!(failure.after(250), None);
    assert_eq!(failure.after(400), Some(Unconfirmed));
    assert_eq!(failure.after(100_000), Some(Short));
    assert_eq!(failure.ports()[0].living, [0, 1, 3, 4].map(|node| pod(node, 8080)));
    assert_eq!(failure.probes, []);
}

#[test]
fn a_node_that_dies_after_a_duplicate_reply_is_avoided() {
    let mut failure = covered(3);
    failure.input(Input::PingReplies(vec![node_address(2); 2]));

    failure.silence(&[2]);

    assert_eq!(failure.after(650), Some(Unconfirmed));
}

#[test]
fn an_edge_node_is_ready_for_a_worker_that_dies_with_the_owner() {
    let workers = [ip("2001:db8::2"), ip("2001:db8::3")];
    let mut failure = Failure::new(4);
    (failure.lost, failure.heard) = (LostNodes::new(), [("eth0".into(), [node_name(1)].into())].into());
    edit_node(&mut failure.node.site, 0, |node| node.addresses.push(ip("2001:db8:1::1")));
    for (node, address) in (2..).zip(workers) {
        edit_node(&mut failure.node.site, node, |node| node.addresses = vec![address]);
        failure.node.site.speakers.remove(&node_name(node));
    }
    failure.put_slices("default", "s0", vec![web(1..4)]);
    failure.node.view.owners.insert(vip(0), node_name(1));
    failure.answering = workers.into();
    failure.after(3000);
    assert_eq!(failure.pings.iter().map(|(_, to)| *to).collect::<BTreeSet<_>>(), workers.into());

    failure.answering.remove(&workers[0]);
    failure.lose(1, "eth0", DEAD);
    failure.node.view.owners.insert(vip(0), node_name(0));
    assert_eq!(failure.avoided_after(650), names(&[1, 2]));
    assert!(failure.pings.iter().all(|(_, to)| *to != node_address(1)));
}

#[test]
fn a_node_that_has_never_answered_is_not_covered() {
    let mut failure = covered(3);
    edit_node(&mut failure.node.site, 2, |node| node.addresses = vec![ip("192.0.2.2")]);
    assert_eq!(failure.after(60_000), None);
    assert_eq!(failure.machine.status().uncovered, [node_name(2)].into());
    assert!(failure.pings.iter().filter(|(_, to)| *to == ip("192.0.2.2")).count() < 35);

    failure.answering.insert(ip("192.0.2.2"));
    assert_eq!(failure.after(3000), None);
    assert_eq!(failure.machine.status().uncovered, [].into());
    failure.answering.remove(&ip("192.0.2.2"));
    assert_eq!(failure.after(650), Some(Unconfirmed));
}

#[test]
fn an_outage_ends_after_two_minutes_in_which_the_node_is_known_to_be_ready() {
    type Row = (&'static str, fn(&mut Failure), Option<Outage>);
    let rows: [Row; 3] = [
        ("a filter", |_| {}, None),
        ("the API server dies too", |failure| failure.node.is_current = false, Some(Short)),
        ("NotReady", |failure| edit_node(&mut failure.node.site, 2, |node| node.ready = false), Some(Short)),
    ];

    for (name, change, expected) in rows {
        let mut failure = covered(3);
        failure.silence(&[2]);
        failure.after(1000);

        change(&mut failure);

        assert_eq!(failure.after(118_000), Some(Short), "{name}");
        assert_eq!(failure.after(3000), expected, "{name}");
        assert_eq!(failure.after(600_000), expected);
        assert_eq!(failure.machine.status().uncovered.is_empty(), expected.is_some());
    }
}

#[test]
fn pings_avoid_at_most_half_of_the_nodes_of_a_service() {
    struct Row {
        pods: &'static [u32],
        silent: &'static [u32],
        avoided: &'static [u32],
    }
    let rows = [
        Row { pods: &[0, 2], silent: &[2], avoided: &[2] },
        Row { pods: &[0, 1, 2], silent: &[1, 2], avoided: &[] },
        Row { pods: &[0, 1, 2, 3], silent: &[1, 2], avoided: &[1, 2] },
        Row { pods: &[1, 2, 3], silent: &[1, 2, 3, 4], avoided: &[] },
        Row { pods: &[0, 1, 2, 3, 4], silent: &[1, 2, 3], avoided: &[] },
    ];

    for Row { pods, silent, avoided } in rows {
        let mut failure = covered(5);
        failure.put_slices("default", "s0", vec![web(pods.iter().copied())]);
        failure.silence(silent);
        assert_eq!(failure.avoided_after(2000), names(avoided), "{pods:?} {silent:?}");
        assert_eq!(failure.ports().is_empty(), avoided.is_empty(), "{pods:?} {silent:?}");
    }

    let mut failure = covered(3);
    failure.put_slices("default", "s0", vec![web(1..3)]);
    failure.lose(1, "eth0", DEAD);
    failure.silence(&[1, 2]);
    assert_eq!(failure.avoided_after(2000), names(&[1]), "a filter does not hide a death that hellos show");
}

#[test]
fn a_node_that_is_not_covered_counts_as_silent() {
    for (pods, expected) in [(2..4, &[][..]), (1..4, &[]), (0..4, &[2])] {
        let mut failure = covered(4);
        edit_node(&mut failure.node.site, 3, |node| node.addresses = vec![ip("192.0.2.3")]);
        failure.put_slices("default", "s0", vec![web(pods.clone())]);
        failure.after(5000);
        failure.silence(&[2]);
        assert_eq!(failure.avoided_after(2000), names(expected), "{pods:?}");
    }
}

#[test]
fn a_rebooted_node_is_avoided_until_its_pods_change_or_another_node_dies() {
    let rebooted = || {
        let mut failure = covered(3);
        failure.silence(&[2]);
        failure.after(650);
        failure.after(15_000);
        failure.answering.insert(node_address(2));
        assert_eq!(failure.after(20_000), None);
        assert_eq!(failure.avoided().get(&node_name(2)), Some(&Over));
        failure
    };
    assert_eq!(rebooted().avoided_after(41_000), names(&[]));

    let mut failure = rebooted();
    failure.put_slices("default", "s0", vec![web(0..2)]);
    assert_eq!(failure.avoided_after(1900), names(&[2]));
    assert_eq!(failure.avoided_after(200), names(&[]));

    let mut failure = rebooted();
    failure.silence(&[1]);
    assert_eq!(failure.avoided_after(650), names(&[1]));
}

#[test]
fn a_stale_speaker_gives_way_to_kube_proxy() {
    for (changed_after, expected) in [(0, Some(Short)), (5, None)] {
        let mut failure = covered(3);
        (failure.node.is_current, failure.last_contact) = (false, Some(failure.now));
        failure.proxy_changed_at = Some(failure.now + Duration::from_secs(changed_after));
        failure.silence(&[2]);
        assert_eq!(failure.after(1000), Some(Unconfirmed));
        assert_eq!(failure.after(30_000), expected);
        assert_eq!(failure.machine.dead_nodes.ping_at().is_some(), expected.is_some());
    }
}

#[test]
fn a_rate_limit_causes_few_false_deaths_and_has_room_for_other_pings() {
    // A token bucket as in nftables, with a burst of 5. A reply costs a second.
    let (mut failure, mut credit) = (covered(3), 5000);
    let (mut false_deaths, mut without_room) = (0, 0);

    for _ in 0..6000 {
        credit = 5000.min(credit + 100);
        failure.silence(&[2]);
        failure.answering.extend((credit >= 1000).then_some(node_address(2)));
        failure.pings.clear();
        failure.after(100);
        if credit >= 1000 && failure.pings.iter().any(|(_, to)| *to == node_address(2)) {
            credit -= 1000;
        }
        false_deaths += usize::from(take(&mut failure.has_new_death));
        without_room += usize::from(credit < 1000);
    }

    assert!(false_deaths <= 4, "{false_deaths} false deaths");
    assert!(without_room < 600, "no room in {without_room} of 6000 steps");
}

#[test]
fn a_stall_causes_no_false_death() {
    let mut failure = covered(3);
    failure.now = failure.now + Duration::from_mins(1);
    assert_eq!(failure.after(1000), None);
    assert!(!take(&mut failure.has_new_death));
}

#[test]
fn no_ping_is_sent_without_need() {
    type Row = (&'static str, fn(&mut Failure));
    let rows: [Row; 10] = [
        ("SCTP", |failure| {
            failure.edit(|service| service.ports = [Port { number: 80, transport: Transport::Sctp }].into())
        }),
        ("hellos arrive", |failure| failure.heard = [("eth1".into(), (1..60).map(node_name).collect())].into()),
        ("pod failover is off", |failure| failure.masquerade_mark = None),
        ("IPVS", |failure| failure.node.proxy = ProxyMode::Ipvs),
        ("no session", |failure| failure.node.site.bgp_peers.clear()),
        ("policy Local", |failure| failure.edit(|service| service.traffic_policy = TrafficPolicy::Local)),
        ("source ranges", |failure| failure.edit(|service| service.source_ranges = Some([].into()))),
        ("one node", |failure| failure.put_slices("default", "s0", vec![web([2])])),
        ("51 nodes", |failure| failure.put_slices("default", "s0", vec![web(0..51)])),
        ("the slice names no Node", |failure| failure.put_slices("default", "s0", vec![web(70..73)])),
    ];

    for (name, change) in rows {
        let mut failure = covered(60);
        failure.put_slices("default", "s0", vec![web(0..3)]);
        failure.ports();
        assert!(failure.machine.dead_nodes.ping_at().is_some());

        change(&mut failure);
        failure.after(5000);

        assert_eq!(failure.pings, Vec::new(), "{name}");
        assert_eq!(failure.machine.dead_nodes.ping_at(), None, "{name}");
    }
}

#[test]
fn a_node_whose_speaker_has_gone_for_good_gets_pings() {
    let mut failure = Failure::new(3);
    failure.answering.insert(node_address(2));
    failure.after(299_000);
    assert_eq!(failure.pings, []);
    failure.after(3000);
    failure.after(3000);
    failure.silence(&[2]);
    assert_eq!(failure.after(650), Some(Unconfirmed));
}

#[test]
fn a_speaker_sends_at_most_20_pings_a_second_at_rest_and_100_ever() {
    let mut failure = covered(50);
    failure.after(10_000);
    assert_eq!(failure.most_pings_in_a_second(), 20);

    failure.silence(&(1..25).collect::<Vec<_>>());
    assert_eq!(failure.avoided_after(4000).len(), 24);
    assert!((21..=100).contains(&failure.most_pings_in_a_second()), "{}", failure.most_pings_in_a_second());

    failure.pings.clear();
    failure.after(10_000);
    assert_eq!(failure.most_pings_in_a_second(), 20);
}

#[test]
fn entries_are_deleted_only_after_the_pod_was_observed_for_5_seconds() {
    let mut failure = covered(3);
    failure.silence(&[2]);
    failure.after(1000);
    let failover = ironlb_model::PodFailover { masquerade_mark: 1, ports: failure.ports() };
    let mut observed = ObservedPods::default();
    let outages = [0, 4900, 5000, 60_000].map(|millis| {
        let mut rules = [(IpFamily::V4, Rules { pod_failover: Some(failover.clone()), ..Rules::default() })].into();
        observed.spare_others(&mut rules, Timestamp::from_millis(millis));
        observed.set_loaded(rules.values(), Timestamp::from_millis(millis));
        assert!(millis >= 5000 || observed.update_at() == Some(Timestamp::from_millis(5000)));
        rules[&IpFamily::V4].pod_failover.as_ref().unwrap().ports[0].dead[0].1
    });
    assert_eq!(outages, [Unconfirmed, Unconfirmed, Short, Short]);
}

#[test]
fn a_stale_speaker_keeps_avoiding_a_dead_node_and_finds_no_further_one() {
    let mut failure = covered(5);
    failure.silence(&[2]);
    failure.after(1000);

    failure.node.is_current = false;
    failure.last_contact = Some(failure.now);
    assert_eq!(failure.avoided_after(21_000), names(&[2]));

    failure.silence(&[3]);
    assert_eq!(failure.avoided_after(2000), names(&[2]));
}

#[test]
fn an_internal_ip_on_an_interface_without_arp_gets_pings_instead_of_probes() {
    let mut failure = Failure::new(3);
    let tunnel = ironlb_model::Interface { index: 77, no_arp: true, ..interface("wg0", &["172.31.0.1/24"]) };
    failure.node.view.interfaces.by_name.insert(tunnel.name.clone(), tunnel);
    edit_node(&mut failure.node.site, 0, |node| node.addresses = vec![ip("172.31.0.1")]);
    edit_node(&mut failure.node.site, 2, |node| node.addresses = vec![ip("172.31.0.3")]);

    failure.after(3000);

    assert_eq!(failure.probes, []);
    assert!(failure.pings.iter().any(|(_, to)| *to == ip("172.31.0.3")));
}
