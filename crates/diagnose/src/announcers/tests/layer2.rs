//! The condition of a vip for which a node answers.

use super::*;

#[test]
fn condition_names_the_node_that_answers() {
    let mut one = holding(&["10.0.0.1"]);
    add_speaker(&mut one, "n1", &[("10.0.0.2", "eth0")], &[]);
    add_speaker(&mut one, "n2", &[("10.0.0.1", "eth0")], &[]);
    assert_eq!(announced(&one), text(ConditionStatus::True, "Layer2", "node n2 answers on eth0"));
    let mut two = holding(&["10.0.0.1", "fd00::1"]);
    add_speaker(&mut two, "n2", &[("10.0.0.1", "eth0"), ("fd00::1", "eth1")], &[]);
    let message = "10.0.0.1: node n2 answers on eth0; fd00::1: node n2 answers on eth1";
    assert_eq!(announced(&two), text(ConditionStatus::True, "Layer2", message));
}

#[test]
fn condition_says_that_clients_may_not_reach_an_owner() {
    let mut one = holding(&["10.0.0.1"]);
    add_speaker(&mut one, "n1", &[("10.0.0.1", "eth0")], &[]);
    add_speaker(&mut one, "n2", &[], &[("10.0.0.1", "NoArpReply", "no host answered")]);
    let Shown { status, reason, message } = announced(&one).unwrap();
    assert_eq!(status, ConditionStatus::False);
    assert_eq!(reason, "NoArpReply");
    assert!(message.starts_with("node n1 answers on eth0, but node n2 reports: no host answered"), "{message}");

    report(&mut one, "n1").lans = [("eth0".into(), lan(&["n3"], &["n2", "n3"]))].into();
    assert_eq!(announced(&one).unwrap().reason, "Layer2", "the frames of n2 reach no other host");
    report(&mut one, "n1").lans = [("eth0".into(), lan(&["n2"], &["n2", "n3"]))].into();
    assert_eq!(announced(&one).unwrap().reason, "NoArpReply");

    cut_power(&mut one, "n2");
    assert_eq!(announced(&one).unwrap().reason, "Layer2", "a dead node tests no vips");
}

#[test]
fn condition_names_a_missing_route_only_if_it_is_that_of_the_owner() {
    let no_route = [("10.0.0.1", "InterfaceNotFound", "no route")];
    let mut site = holding(&["10.0.0.1"]);
    add_speaker(&mut site, "n1", &[("10.0.0.1", "eth0")], &[]);
    add_speaker(&mut site, "n2", &[], &no_route);
    assert_eq!(announced(&site).unwrap().reason, "Layer2");

    add_speaker(&mut site, "n1", &[("10.0.0.1", "eth0")], &no_route);
    let message = "node n1 answers on eth0, but only until its speaker stops: no route";
    assert_eq!(announced(&site), text(ConditionStatus::True, "InterfaceNotFound", message));
}

#[test]
fn condition_is_false_while_the_owner_lacks_the_proxy_rules_of_the_family() {
    let mut site = holding(&["10.0.0.1"]);
    add_speaker(&mut site, "n1", &[("10.0.0.1", "eth0")], &[]);

    report(&mut site, "n1").faults.extend([NodeFault::MissingProxyRules(IpFamily::V6)]);
    assert_eq!(announced(&site).unwrap().reason, "Layer2");

    report(&mut site, "n1").faults.extend([NodeFault::MissingProxyRules(IpFamily::V4)]);
    let message = "node n1 answers on eth0, but kube-proxy's nftables table is missing there; restart kube-proxy";
    assert_eq!(announced(&site), text(ConditionStatus::False, "KubeProxyRulesMissing", message));
}

#[test]
fn answer_on_another_lan_does_not_count_unless_clients_may_be_there() {
    check_on_two_lans(&[
        LanRow {
            name: "owner on another LAN",
            change: |site| answer(site, "n2", "eth0"),
            is_announced: false,
            reason: "NodeNotOnSubnet",
            text: "is on eth1 of node n1",
        },
        LanRow {
            name: "subnet only on a bridge",
            change: |site| {
                answer(site, "n2", "eth0");
                // An unused bridge of containers.
                report(site, "n1").interfaces[1].up = false;
                report(site, "n1").lans.clear();
            },
            is_announced: true,
            reason: "AddressOutsideSubnet",
            text: "node n2",
        },
        LanRow {
            name: "interface on the subnet is down",
            change: |site| {
                answer(site, "n2", "eth0");
                report(site, "n1").interfaces[1].up = false;
            },
            is_announced: false,
            reason: "InterfaceDown",
            text: "eth1 of node n1 (down or no carrier)",
        },
        LanRow {
            name: "an owner on each LAN",
            change: |site| {
                answer(site, "n1", "eth1");
                answer(site, "n2", "eth0");
            },
            is_announced: true,
            reason: "Layer2",
            text: "node n1 answers on eth1",
        },
        LanRow {
            name: "interface without a subnet",
            change: |site| answer(site, "n2", "eth1"),
            is_announced: true,
            reason: "AddressOutsideSubnet",
            text: "which is fine if",
        },
        LanRow {
            name: "no node has the subnet",
            change: |site| {
                answer(site, "n2", "eth0");
                report(site, "n1").interfaces.pop();
            },
            is_announced: true,
            reason: "AddressOutsideSubnet",
            text: "node n2 answers on eth0",
        },
        LanRow {
            name: "Eip names the interface",
            change: |site| {
                answer(site, "n2", "eth0");
                the_eip(site).interfaces = vec!["eth0".into()];
            },
            is_announced: true,
            reason: "AddressOutsideSubnet",
            text: "",
        },
        LanRow {
            name: "interfaces share a subnet",
            change: |site| {
                answer(site, "n2", "eth0");
                report(site, "n1").interfaces[1].prefixes.push("192.0.2.9/24".parse().unwrap());
            },
            is_announced: true,
            reason: "AddressOutsideSubnet",
            text: "",
        },
        LanRow {
            name: "interfaces share hellos",
            change: |site| {
                answer(site, "n2", "eth0");
                report(site, "n1").lans = [("eth1".into(), lan(&["n2"], &[]))].into();
            },
            is_announced: true,
            reason: "AddressOutsideSubnet",
            text: "",
        },
    ]);
}

#[test]
fn condition_does_not_name_an_owner_that_was_replaced() {
    struct Row {
        name: &'static str,
        epochs: [u32; 2],
        subnet_of_n2: &'static str,
        lan_of_n1: ironlb_model::LanReport,
        message: &'static str,
    }

    let mut one = holding(&["10.0.0.1"]);
    let both = "node n1 answers on eth0, node n2 answers on eth0";
    let only_n2 = "node n2 answers on eth0";

    for Row { name, epochs, subnet_of_n2, lan_of_n1, message } in [
        Row {
            name: "n1 is dead",
            epochs: [1, 2],
            subnet_of_n2: "10.0.0.202/24",
            lan_of_n1: lan(&["n2"], &["n2"]),
            message: only_n2,
        },
        Row {
            name: "the epoch wraps around",
            epochs: [u32::MAX, 0],
            subnet_of_n2: "10.0.0.202/24",
            lan_of_n1: lan(&["n2"], &["n2"]),
            message: only_n2,
        },
        Row {
            name: "equal epochs",
            epochs: [2, 2],
            subnet_of_n2: "10.0.0.202/24",
            lan_of_n1: lan(&["n2"], &["n2"]),
            message: both,
        },
        Row {
            name: "a divided LAN",
            epochs: [1, 2],
            subnet_of_n2: "10.0.0.202/24",
            lan_of_n1: lan(&[], &["n2"]),
            message: both,
        },
        Row {
            name: "two LANs",
            epochs: [1, 2],
            subnet_of_n2: "10.0.0.202/16",
            lan_of_n1: lan(&[], &[]),
            message: both,
        },
        Row {
            name: "two subnets on one LAN",
            epochs: [1, 2],
            subnet_of_n2: "10.0.0.202/16",
            lan_of_n1: lan(&["n2"], &[]),
            message: only_n2,
        },
    ] {
        for (node, epoch, prefix) in [("n1", epochs[0], "10.0.0.201/24"), ("n2", epochs[1], subnet_of_n2)] {
            add_speaker(&mut one, node, &[("10.0.0.1", "eth0")], &[]);
            let prefixes = vec![prefix.parse().unwrap()];
            let eth0 = ironlb_model::ReportedInterface {
                name: "eth0".into(),
                alternative_names: Vec::new(),
                up: true,
                prefixes,
                on_link_prefixes: Vec::new(),
            };
            report(&mut one, node).interfaces = vec![eth0];
            report(&mut one, node).epochs = [(ip("10.0.0.1"), epoch)].into();
        }
        report(&mut one, "n1").lans = [("eth0".into(), lan_of_n1)].into();

        assert_eq!(announced(&one), text(ConditionStatus::True, "Layer2", message), "{name}");
    }
}

#[test]
fn a_node_that_is_not_ready_may_still_answer() {
    let mut site = holding(&["10.0.0.1"]);
    add_speaker(&mut site, "n1", &[("10.0.0.1", "eth0")], &[]);
    node(&mut site, "n1").ready = false;
    assert_eq!(announced(&site).unwrap().status, ConditionStatus::True, "only its kubelet has failed");
    report(&mut site, "n1").ready = false;
    assert_eq!(announced(&site).unwrap().status, ConditionStatus::False);
    add_speaker(&mut site, "n2", &[], &[("10.0.0.1", "ApiServerUnreachable", "node n1 still answers")]);
    assert_eq!(announced(&site).unwrap().status, ConditionStatus::Unknown, "another node hears it");
}
