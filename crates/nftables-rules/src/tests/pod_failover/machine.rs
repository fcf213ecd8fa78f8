//! The order of loads, reads and probes.

use super::*;

#[test]
fn a_slow_load_does_not_shorten_the_time_in_which_a_pod_can_reply() {
    let mut failure = Failure::new(3);
    failure.refuses_pods_table = true;
    failure.after(20_000);

    (failure.refuses_pods_table, failure.load_takes) = (false, Duration::from_secs(3));
    failure.input(Input::Checked { received: 0, must_load: true });
    failure.load_takes = Duration::ZERO;
    assert_eq!(failure.after(9900), Some(Short));
    assert_eq!(failure.after(200), Some(Long));
}

#[test]
fn a_refused_table_is_reported_and_avoids_no_node() {
    let mut failure = Failure::new(3);
    failure.refuses_pods_table = true;
    failure.after(1000);
    let Status { is_pending, missing, avoided, .. } = failure.machine.status();
    assert!(!is_pending);
    assert_eq!(missing, Some(MissingRules::KernelRefused("pods".to_owned())));
    assert_eq!(avoided, [].into());
}

#[test]
fn a_hand_over_ends_pod_failover_at_once_and_the_other_tables_after_15_seconds() {
    for (takes_over_again, vips_at_the_end) in [(false, 0), (true, 1)] {
        let mut failure = Failure::new(3);
        assert_eq!(failure.after(1000), Some(Short));

        failure.has_handed_over = true;
        assert_eq!(failure.after(0), None);
        assert_eq!(failure.avoided(), [].into());

        failure.after(14_900);
        assert_eq!(failure.loaded.vips.len(), 1);
        assert!(!failure.machine.needs(Sockets::Frames));

        failure.has_handed_over = !takes_over_again;
        failure.after(200);
        assert_eq!(failure.loaded.vips.len(), vips_at_the_end);
        assert_eq!(failure.machine.status().is_pending, !takes_over_again);
    }
}

#[test]
fn a_speaker_that_has_never_decided_does_not_stand_by() {
    let mut machine = machine(ConnectionDraining::Auto);
    machine.handle_input(Timestamp::ZERO, Input::Facts(Facts::default()));
    assert_eq!(machine.poll_output(), None);
}

#[test]
fn a_new_pod_needs_a_load_only_during_a_failover() {
    for (is_failing_over, loads) in [(false, 1), (true, 2)] {
        let mut failure = Failure::new(4);
        if !is_failing_over {
            failure.lost.clear();
        }
        failure.proxy_changed_at = Some(Timestamp::from_millis(5000));
        failure.ports();
        failure.put_slices("default", "s0", vec![web(0..4)]);
        failure.input(Input::Facts(Facts { boot_time: Duration::from_micros(1), ..failure.facts() }));
        assert_eq!(failure.loads, loads);
    }
}

#[test]
fn a_decision_needs_a_load_only_if_it_differs_in_what_the_rules_read() {
    struct Row {
        name: &'static str,
        change: fn(&mut Step),
        loads: u32,
    }
    let rows = [
        Row { name: "another deadline", change: |step| step.wake_at = Some(Timestamp::from_millis(7)), loads: 0 },
        Row { name: "other candidacies", change: |step| step.announcements.candidacies.clear(), loads: 0 },
        Row { name: "other owners", change: |step| step.owners = Arc::default(), loads: 1 },
        Row { name: "another election", change: |step| step.announcements.layer2.clear(), loads: 1 },
    ];

    for Row { name, change, loads } in rows {
        let mut failure = Failure::new(3);
        let mut facts = failure.facts();
        failure.input(Input::Facts(facts.clone()));
        let (loads_before, mut step) = (failure.loads, failure.node.step());
        change(&mut step);
        assert_ne!(step, failure.node.step(), "{name}");

        Arc::make_mut(facts.decision.as_mut().unwrap()).step = (&step).into();
        failure.input(Input::Facts(facts));

        assert_eq!(failure.loads - loads_before, loads, "{name}");
    }
}

#[test]
fn a_round_of_probes_follows_the_load_that_a_waiting_answer_causes() {
    let mut failure = Failure { node: Node0::bgp(3), machine: machine(ConnectionDraining::Auto), ..Failure::new(3) };
    (failure.heard, failure.masquerade_mark) = (BTreeMap::new(), None);
    failure.answering.insert(node_address(2));
    failure.after(3000);
    assert_eq!(failure.loaded.hops.as_ref().unwrap()[0].1.next, Some(node_address(2)));

    failure.frames.push(frame_from(node_address(1), FrameKind::Request));
    failure.load_takes = Duration::from_secs(2);
    failure.probes.clear();
    failure.tick();
    assert_eq!(failure.loaded.hops.as_ref().unwrap()[0].1.next, Some(node_address(1)));
    assert_eq!(failure.probes, [(Timestamp::from_millis(5000), node_address(1))]);
}

#[test]
fn a_node_counts_as_receiving_for_30_seconds_after_a_forwarded_packet() {
    let mut machine = machine(ConnectionDraining::Auto);
    struct Check {
        second: u64,
        received: u64,
        is_receiving: bool,
    }
    let checks = [
        Check { second: 0, received: 0, is_receiving: false },
        Check { second: 2, received: 7, is_receiving: true },
        Check { second: 31, received: 7, is_receiving: true },
        Check { second: 32, received: 7, is_receiving: false },
    ];

    for Check { second, received, is_receiving } in checks {
        machine.handle_input(ironlb_testkit::seconds(second), Input::Checked { received, must_load: false });

        assert_eq!(machine.status().is_receiving, is_receiving, "at {second} s");
    }
}

#[test]
fn a_node_reports_that_it_forwards_only_if_the_kernel_lets_it() {
    struct Row {
        name: &'static str,
        kernel: fn(&mut Accepted),
        forwards: bool,
    }
    let rows = [
        Row { name: "no obstacle", kernel: |_| (), forwards: true },
        Row { name: "a firewall", kernel: |answer| answer.is_blocked_by_firewall = true, forwards: false },
        Row { name: "strict conntrack", kernel: |answer| answer.is_conntrack_strict = true, forwards: false },
        Row { name: "the table is refused", kernel: |answer| answer.forward.clear(), forwards: false },
    ];

    for Row { name, kernel, forwards } in rows {
        let (mut failure, mut machine) = (Failure::new(3), machine(ConnectionDraining::Auto));
        ironlb_testkit::site::make_foreign(&mut failure.node.site, "s0");
        machine.handle_input(Timestamp::ZERO, Input::Facts(failure.facts()));
        let Some(Output::Load(plan)) = machine.poll_output() else { panic!("{name}: no load") };
        let mut answer = Accepted::all_of(&plan);
        kernel(&mut answer);

        machine.handle_input(Timestamp::ZERO, Input::Loaded(plan, answer));

        assert_eq!(machine.status().forwards.contains(&IpFamily::V4), forwards, "{name}");
        assert_eq!(machine.status().forwards_awaited, forwards, "{name}");
    }
}

/// Node 2 has lost its hellos, and a host with the MAC address `OTHER` uses the InternalIP of that node.
#[test]
fn an_internal_ip_on_another_node_does_not_show_that_its_node_is_alive() {
    const OTHER: MacAddr = MacAddr([4; 6]);
    struct Row {
        name: &'static str,
        /// The nodes whose reports list `OTHER`.
        listed_by: &'static [u32],
        hellos: LostHellos,
        /// True if the report of node 1 lists the InternalIP.
        is_address_reported: bool,
        outage: Option<Outage>,
    }
    let never_heard = LostHellos { last_hello: 0, mac: None, is_dead: false };
    let taken = Row { name: "", listed_by: &[1], hellos: DEAD, is_address_reported: false, outage: Some(Long) };
    let rows = [
        Row { name: "a third node has taken it", ..taken },
        Row { name: "this node has taken it", listed_by: &[0], ..taken },
        Row { name: "the speaker had exited", hellos: LostHellos { is_dead: false, ..DEAD }, ..taken },
        Row { name: "the node was never heard", hellos: never_heard, is_address_reported: true, ..taken },
        Row { name: "a node may do proxy ARP for it", hellos: never_heard, outage: None, ..taken },
        Row { name: "the node has a new MAC address", listed_by: &[], outage: None, ..taken },
        Row { name: "both nodes have the MAC address", listed_by: &[1, 2], outage: None, ..taken },
        Row {
            name: "its hellos came from there",
            hellos: LostHellos { mac: Some(OTHER), ..DEAD },
            outage: None,
            ..taken
        },
    ];

    for Row { name, listed_by, hellos, is_address_reported, outage } in rows {
        for kind in [FrameKind::Request, FrameKind::Reply] {
            let mut failure = Failure::new(3);
            failure.lose(2, "eth0", hellos);
            for (node, report) in (0..).zip(failure.node.site.speakers.values_mut().map(Arc::make_mut)) {
                report.macs.extend(listed_by.contains(&node).then_some(OTHER));
                report.other_addresses.extend((node == 1 && is_address_reported).then_some(node_address(2)));
            }

            failure.ports();
            for _ in 0..300 {
                let sender = Some(HostFrame { address: node_address(2), mac: OTHER, source: OTHER, kind });
                failure.frames.push(Frame { interface: "eth0".into(), sender });
                failure.tick();
            }

            assert_eq!(failure.after(0), outage, "{name}, {kind:?}");
        }
    }
}

#[test]
fn dead_node_is_avoided_if_only_an_on_link_route_defines_the_subnet() {
    let mut failure = Failure::new(3);
    let eth0 = failure.node.view.interfaces.by_name.get_mut(&"eth0".into()).unwrap();
    let subnet = std::mem::replace(&mut eth0.prefixes, vec![node_address(0).into()]);
    assert_eq!(failure.after(1000), None);

    failure.node.view.on_link_prefixes.insert("eth0".into(), subnet);

    assert_eq!(failure.after(1000), Some(Short));
}
