use super::*;
use crate::testing::*;

/// The fields of a condition that these tests compare.
#[derive(Debug, PartialEq)]
struct Shown {
    status: ConditionStatus,
    reason: String,
    message: String,
}

/// The condition `ironlb.io/Announced` of the only Service.
fn announced(snapshot: &Snapshot) -> Option<Shown> {
    let plan = planned(snapshot);
    let condition = Announcers::new(snapshot).condition(&plan.services[0].service.id, &plan.services[0].verdict)?;
    assert_eq!(condition.kind, ANNOUNCED);
    Some(Shown { status: condition.status, reason: condition.reason.into(), message: condition.message })
}

fn holding(addresses: &[&str]) -> Snapshot {
    let held = service("n/s").holds(addresses).dual(ironlb_model::FamilyPolicy::PreferDualStack);
    snapshot(&[eip("a", "10.0.0.1-10.0.0.9,fd00::/120").with(|e| e.auto_assign = false)], &[held])
}

fn text(status: ConditionStatus, reason: &str, message: &str) -> Option<Shown> {
    Some(Shown { status, reason: reason.to_owned(), message: message.to_owned() })
}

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
fn condition_is_false_only_while_all_advertising_nodes_lack_the_proxy_rules() {
    let mut site = holding(&["10.0.0.1"]);
    for node in ["n1", "n2"] {
        add_speaker(&mut site, node, &[], &[]);
        report(&mut site, node).bgp.advertised = [ip("10.0.0.1")].into();
    }

    report(&mut site, "n1").faults.extend([NodeFault::MissingProxyRules(IpFamily::V4)]);
    assert_eq!(announced(&site).unwrap().status, ConditionStatus::True);

    report(&mut site, "n2").faults.extend([NodeFault::MissingProxyRules(IpFamily::V4)]);
    assert_eq!(announced(&site).unwrap().reason, "KubeProxyRulesMissing");
}

#[test]
fn only_the_service_that_the_owner_does_not_serve_is_not_announced() {
    struct Row {
        reporter: &'static str,
        service: &'static str,
        is_announced: bool,
    }

    for Row { reporter, service, is_announced } in [
        Row { reporter: "n1", service: "s", is_announced: false },
        Row { reporter: "n1", service: "other", is_announced: true },
        Row { reporter: "n2", service: "s", is_announced: true },
    ] {
        let mut site = holding(&["10.0.0.1"]);
        add_speaker(&mut site, "n1", &[("10.0.0.1", "eth0")], &[]);
        add_speaker(&mut site, "n2", &[], &[]);
        withhold(&mut site, reporter, "10.0.0.1", "NoLocalEndpoint");
        report(&mut site, reporter).withheld[0].service = Some(ServiceId::new("n", service));
        assert_eq!(announced(&site).unwrap().reason, if is_announced { "Layer2" } else { "NoLocalEndpoint" });
    }
}

fn report<'s>(site: &'s mut Snapshot, node: &str) -> &'s mut SpeakerReport {
    std::sync::Arc::make_mut(site.speakers.get_mut(&NodeName::from(node)).unwrap())
}

fn node<'s>(site: &'s mut Snapshot, node: &str) -> &'s mut ironlb_model::Node {
    std::sync::Arc::make_mut(site.nodes.get_mut(&NodeName::from(node)).unwrap())
}

fn the_eip(site: &mut Snapshot) -> &mut Eip {
    std::sync::Arc::make_mut(site.eips.get_mut(&ironlb_model::EipName::from("a")).unwrap())
}

fn answer(site: &mut Snapshot, node: &str, interface: &str) {
    report(site, node).owned = [(ip("10.0.0.1"), interface.into())].into();
}

fn withhold(site: &mut Snapshot, node: &str, vip: &str, reason: &str) {
    report(site, node).withheld.push(WithheldVip {
        vip: ip(vip),
        service: None,
        reason: reason.to_owned(),
        message: "m".to_owned(),
        answering_node: None,
    });
}

struct LanRow {
    name: &'static str,
    change: fn(&mut Snapshot),
    is_announced: bool,
    reason: &'static str,
    /// A part of the message.
    text: &'static str,
}

/// Both nodes are on one LAN, and only n1 is on the LAN of the vip.
fn check_on_two_lans(rows: &[LanRow]) {
    for LanRow { name, change, is_announced, reason, text } in rows {
        let mut site = holding(&["10.0.0.1"]);
        add_node(&mut site, "n1", "192.0.2.1", &[("eth0", &["192.0.2.1/24"]), ("eth1", &["10.0.0.201/24"])]);
        add_node(&mut site, "n2", "192.0.2.2", &[("eth0", &["192.0.2.2/24"]), ("eth1", &[])]);
        report(&mut site, "n1").lans = [("eth1".into(), lan(&[], &[]))].into();
        change(&mut site);

        let found = announced(&site).unwrap();

        let status = if *is_announced { ConditionStatus::True } else { ConditionStatus::False };
        assert_eq!(found.status, status, "{name}: {found:?}");
        assert_eq!(found.reason, *reason, "{name}: {found:?}");
        assert!(found.message.contains(text), "{name}: {found:?}");
    }
}

/// With `bgp.enabled`. If the protocol works, n1 answers in Layer 2, and n2 advertises in BGP.
fn in_both(site: &mut Snapshot, working: &[Protocol]) {
    the_eip(site).bgp_enabled = Some(true);
    report(site, "n2").bgp.established = [("leaf".to_owned(), [IpFamily::V4].into())].into();
    report(site, "n2").bgp.advertised.extend(working.contains(&Protocol::Bgp).then(|| ip("10.0.0.1")));
    report(site, "n1").owned.extend(working.contains(&Protocol::Layer2).then(|| (ip("10.0.0.1"), "eth1".into())));
}

#[test]
fn condition_tells_of_both_protocols_and_is_true_only_if_both_work() {
    fn reported(site: &mut Snapshot, working: &[Protocol], reasons: &[&str]) {
        in_both(site, working);
        reasons.iter().for_each(|reason| withhold(site, "n2", "10.0.0.1", reason));
    }
    let both = "Layer 2: node n1 answers on eth1; BGP: advertised by at least one node";

    check_on_two_lans(&[
        LanRow {
            name: "both work",
            change: |site| in_both(site, &[Protocol::Layer2, Protocol::Bgp]),
            is_announced: true,
            reason: "Layer2AndBgp",
            text: both,
        },
        LanRow {
            name: "BGP not reported yet",
            change: |site| in_both(site, &[Protocol::Layer2]),
            is_announced: false,
            reason: "NotYetAnnounced",
            text: "answers on eth1; BGP: waiting for a node",
        },
        LanRow {
            name: "session down",
            change: |site| reported(site, &[Protocol::Layer2], &["BgpSessionDown"]),
            is_announced: false,
            reason: "BgpSessionDown",
            text: "eth1; BGP: no node announces the address (n2: m)",
        },
        LanRow {
            name: "family not routed",
            change: |site| reported(site, &[Protocol::Layer2], &["AddressFamilyNotEnabled"]),
            is_announced: true,
            reason: "Layer2",
            text: "eth1; BGP: no node announces the address",
        },
        LanRow {
            name: "only advertised",
            change: |site| reported(site, &[Protocol::Bgp], &["BgpSessionDown"]),
            is_announced: false,
            reason: "NotYetAnnounced",
            text: "; BGP: advertised by at least one node",
        },
        LanRow {
            name: "advertised, no interface",
            change: |site| reported(site, &[Protocol::Bgp], &["InterfaceNotFound", "BgpSessionDown"]),
            is_announced: false,
            reason: "InterfaceNotFound",
            text: "(n2: m); BGP: advertised",
        },
        LanRow {
            name: "both fail",
            change: |site| reported(site, &[], &["InterfaceNotFound", "BgpSessionDown"]),
            is_announced: false,
            reason: "InterfaceNotFound",
            text: "(n2: m); BGP: no node",
        },
        LanRow {
            name: "session down, Layer 2 not reported yet",
            change: |site| reported(site, &[], &["BgpSessionDown"]),
            is_announced: false,
            reason: "BgpSessionDown",
            text: "Layer 2: waiting for a node",
        },
        LanRow {
            name: "no endpoints",
            change: |site| reported(site, &[], &["NoEndpoints"]),
            is_announced: false,
            reason: "NoEndpoints",
            text: "no node announces the address (m)",
        },
        LanRow {
            name: "no BgpPeer",
            change: |site| {
                in_both(site, &[Protocol::Layer2]);
                report(site, "n2").bgp.established.clear();
            },
            is_announced: false,
            reason: "NoBgpPeer",
            text: "answers on eth1; BGP: no node announces the address (n1: ",
        },
        LanRow {
            name: "deleted Eip",
            change: |site| {
                in_both(site, &[Protocol::Layer2, Protocol::Bgp]);
                site.eips.clear();
                let service = std::sync::Arc::make_mut(site.services.values_mut().next().unwrap());
                service.record = Record::of([ip("10.0.0.1")]);
            },
            is_announced: true,
            reason: "Layer2AndBgp",
            text: both,
        },
    ]);
}

/// Otherwise a later probe in Layer 2 could take the address from a Service that routers already reach.
#[test]
fn vip_that_only_bgp_announces_is_no_longer_new() {
    for advertises in [false, true] {
        let mut site = holding(&["10.0.0.1"]);
        ["n1", "n2"].iter().for_each(|node| add_speaker(&mut site, node, &[], &[]));
        in_both(&mut site, if advertises { &[Protocol::Bgp] } else { &[] });
        let record = Record { unannounced: [ip("10.0.0.1")].into(), ..Record::default() };
        let record = Announcers::new(&site).without_announced(record, &planned(&site).services[0].verdict);
        assert_eq!(record.unannounced.is_empty(), advertises);
    }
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
fn condition_names_the_cause_that_no_speaker_reports() {
    fn select(site: &mut Snapshot) {
        the_eip(site).node_selector = Some(ironlb_model::Selector::labels([("edge".into(), "yes".into())].into()));
    }

    check_on_two_lans(&[
        LanRow { name: "no cause", change: |_| (), is_announced: false, reason: "NotYetAnnounced", text: "" },
        LanRow {
            name: "selector matches no node",
            change: select,
            is_announced: false,
            reason: "NodeNotSelected",
            text: "matches no node",
        },
        LanRow {
            name: "selected node has no speaker",
            change: |site| {
                select(site);
                withhold(site, "n2", "10.0.0.1", "NodeNotSelected");
                node(site, "n1").labels = [("edge", "yes")].into();
                site.speakers.remove(&NodeName::from("n1"));
            },
            is_announced: false,
            reason: "SpeakerNotReady",
            text: "(n1: ",
        },
        LanRow {
            name: "interface down",
            change: |site| {
                withhold(site, "n2", "10.0.0.1", "NodeNotOnSubnet");
                report(site, "n1").interfaces[1].up = false;
            },
            is_announced: false,
            reason: "InterfaceDown",
            text: "eth1 of node n1",
        },
        LanRow {
            name: "node on the subnet is dead",
            change: |site| cut_power(site, "n1"),
            is_announced: false,
            reason: "NodeNotReady",
            text: "node n1",
        },
        LanRow {
            name: "session refused",
            change: |site| {
                the_eip(site).announcement = ironlb_model::Announcement::Bgp;
                report(site, "n2").bgp.down.insert("leaf".to_owned(), Some("connection refused".to_owned()));
            },
            is_announced: false,
            reason: "BgpSessionDown",
            text: "(n2: no session is established (leaf: connection refused))",
        },
        LanRow {
            name: "owner is dead",
            change: |site| {
                answer(site, "n2", "eth1");
                cut_power(site, "n2");
            },
            is_announced: false,
            reason: "NodeNotReady",
            text: "(n2: ",
        },
        LanRow {
            name: "full list of reasons",
            change: |site| report(site, "n1").withheld_count = 101,
            is_announced: false,
            reason: "NotAnnounced",
            text: "are full",
        },
    ]);
}

#[test]
fn condition_has_the_reason_why_no_node_announces() {
    let mut one = holding(&["10.0.0.1"]);
    assert_eq!(announced(&one).unwrap().reason, "SpeakerNotReady");
    add_speaker(&mut one, "n1", &[], &[]);
    assert_eq!(announced(&one).unwrap().reason, "NotYetAnnounced");
    add_speaker(&mut one, "n2", &[], &[("10.0.0.1", "NoReadyEndpoint", "no endpoint is ready")]);
    add_speaker(&mut one, "n3", &[], &[("10.0.0.1", "NoReadyEndpoint", "no endpoint is ready")]);
    add_speaker(&mut one, "n4", &[], &[("10.0.0.1", "Excluded", "excluded")]);
    let message = "no node announces the address (n2: no endpoint is ready; n3: no endpoint is ready; and more nodes)";
    assert_eq!(announced(&one), text(ConditionStatus::False, "NoReadyEndpoint", message));
    add_speaker(&mut one, "n5", &[], &[("10.0.0.1", "Excluded", "excluded")]);
    assert_eq!(announced(&one).unwrap().reason, "Excluded", "of two equally frequent reasons, the first by name");
    let mut odd = holding(&["10.0.0.1"]);
    add_speaker(&mut odd, "n1", &[], &[("10.0.0.1", "not a reason!", "m")]);
    assert_eq!(announced(&odd).unwrap().reason, "NotAnnounced");
}

#[test]
fn service_is_not_announced_if_one_vip_has_no_announcer() {
    let mut two = holding(&["10.0.0.1", "fd00::1"]);
    add_speaker(&mut two, "n2", &[("10.0.0.1", "eth0")], &[]);
    let Shown { status, reason, .. } = announced(&two).unwrap();
    assert_eq!(status, ConditionStatus::False);
    assert_eq!(reason, "NotYetAnnounced");
}

/// The Node is NotReady, and its report has expired.
fn cut_power(site: &mut Snapshot, name: &str) {
    (node(site, name).ready, report(site, name).ready) = (false, false);
}

#[test]
fn last_report_of_a_dead_node_does_not_count() {
    let mut one = holding(&["10.0.0.1"]);
    add_speaker(&mut one, "n1", &[("10.0.0.1", "eth0")], &[]);
    cut_power(&mut one, "n1");
    assert_eq!(announced(&one).unwrap().status, ConditionStatus::False);
    one.nodes.clear();
    assert_eq!(
        announced(&one).unwrap().reason,
        "SpeakerNotReady",
        "the node was deleted, and its Speaker object still exists"
    );
}

#[test]
fn expired_report_neither_announces_nor_hides_a_reason() {
    let mut one = holding(&["10.0.0.1"]);
    add_speaker(&mut one, "n1", &[("10.0.0.1", "eth0")], &[("10.0.0.1", "NoArpReply", "old")]);
    let report = std::sync::Arc::make_mut(one.speakers.get_mut(&NodeName::from("n1")).unwrap());
    (report.ready, report.bgp.advertised) = (false, [ip("10.0.0.1")].into());
    let Shown { status, reason, .. } = announced(&one).unwrap();
    assert_eq!(status, ConditionStatus::Unknown, "it may still serve");
    assert_eq!(reason, "SpeakerNotReady", "it may still serve");
    add_speaker(&mut one, "n2", &[], &[("10.0.0.1", "NoEndpoints", "no endpoint is ready")]);
    assert_eq!(announced(&one).unwrap().reason, "NoEndpoints");
    add_speaker(&mut one, "n2", &[("10.0.0.1", "eth0")], &[]);
    assert_eq!(announced(&one), text(ConditionStatus::True, "Layer2", "node n2 answers on eth0"));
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

fn lan(heard: &[&str], expected: &[&str]) -> ironlb_model::LanReport {
    let [heard, expected] = [heard, expected].map(|nodes| nodes.iter().copied().map(NodeName::from).collect());
    ironlb_model::LanReport::new(&heard, &expected)
}

#[test]
fn vip_stays_new_beside_a_full_list() {
    let mut site = holding(&["10.0.0.1"]);
    let others: Vec<String> = (0..SpeakerReport::MAX_OWNED).map(|n| format!("fd00::{n:x}")).collect();
    let owned: Vec<_> = others.iter().map(|vip| (vip.as_str(), "eth0")).collect();
    add_speaker(&mut site, "n1", &owned, &[]);
    std::sync::Arc::make_mut(site.speakers.values_mut().next().unwrap()).owned_count = 50_000;
    let record = Record { unannounced: [ip("10.0.0.1")].into(), ..Record::default() };
    assert_eq!(Announcers::new(&site).without_announced(record.clone(), &planned(&site).services[0].verdict), record);
}

#[test]
fn vip_without_an_eip_stays_new_beside_a_full_list() {
    let mut site = holding(&["10.0.0.1"]);
    site.eips.clear();
    std::sync::Arc::make_mut(site.services.values_mut().next().unwrap()).record = record(&["10.0.0.1"]);
    let others: Vec<String> = (0..SpeakerReport::MAX_OWNED).map(|n| format!("fd00::{n:x}")).collect();
    let owned: Vec<_> = others.iter().map(|vip| (vip.as_str(), "eth0")).collect();
    add_speaker(&mut site, "n1", &owned, &[]);
    report(&mut site, "n1").owned_count = 50_000;
    let record = Record { unannounced: [ip("10.0.0.1")].into(), ..Record::default() };

    let after = Announcers::new(&site).without_announced(record.clone(), &planned(&site).services[0].verdict);

    assert_eq!(after, record);
}

#[test]
fn status_is_unknown_if_the_list_is_cut() {
    let mut one = holding(&["10.0.0.1"]);
    add_speaker(&mut one, "n1", &[("10.0.0.7", "eth0")], &[]);
    let mut cut = (*one.speakers[&NodeName::from("n1")]).clone();
    cut.owned_count = 5000;
    one.speakers.insert("n1".into(), std::sync::Arc::new(cut));
    assert_eq!(announced(&one).unwrap().status, ConditionStatus::Unknown);
    // A vip that may be announced is never replaced.
    let record = Record { unannounced: [ip("10.0.0.1")].into(), ..Record::default() };
    let plan = planned(&one);
    let record = Announcers::new(&one).without_announced(record, &plan.services[0].verdict);
    assert!(record.unannounced.is_empty());
}

#[test]
fn service_without_a_vip_has_no_condition() {
    assert_eq!(announced(&snapshot(&[], &[service("n/s")])), None);
}

/// Sets the vips and the established sessions in a node's BGP report.
fn advertise(snapshot: &mut Snapshot, node: &str, vips: &[&str], peers: &[&str]) {
    add_speaker(snapshot, node, &[], &[]);
    let report = std::sync::Arc::make_mut(snapshot.speakers.get_mut(&NodeName::from(node)).unwrap());
    report.bgp.advertised = vips.iter().map(|vip| ip(vip)).collect();
    report.bgp.advertised_count = u64::try_from(vips.len()).unwrap();
    report.bgp.established = peers.iter().map(|peer| ((*peer).to_owned(), [IpFamily::V4].into())).collect();
}

#[test]
fn condition_needs_one_advertising_node_and_does_not_change_with_further_ones() {
    let mut one = holding(&["10.0.0.1"]);
    advertise(&mut one, "n1", &["10.0.0.2"], &["leaf1"]);
    assert_eq!(announced(&one).unwrap().status, ConditionStatus::False);
    for (node, peer) in [("n2", "leaf1"), ("n3", "leaf2")] {
        advertise(&mut one, node, &["10.0.0.1"], &[peer]);
        assert_eq!(announced(&one), text(ConditionStatus::True, "Bgp", ADVERTISED));
    }
}

#[test]
fn condition_has_the_state_of_each_address() {
    let mut two = holding(&["10.0.0.1", "fd00::1"]);
    advertise(&mut two, "n1", &["10.0.0.1"], &["leaf1"]);
    let report = std::sync::Arc::make_mut(two.speakers.get_mut(&NodeName::from("n1")).unwrap());
    let (reason, message) = ("AddressFamilyNotEnabled".to_owned(), "no session carries the IPv6 address".to_owned());
    report.withheld = vec![WithheldVip { vip: ip("fd00::1"), service: None, reason, message, answering_node: None }];
    let message = "10.0.0.1: advertised by at least one node; fd00::1: no node announces the address (n1: no session carries the IPv6 address)";
    assert_eq!(announced(&two), text(ConditionStatus::False, "AddressFamilyNotEnabled", message));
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

#[test]
fn address_on_a_node_counts_as_announced_while_the_node_is_alive() {
    struct Row {
        is_ready: bool,
        reason: &'static str,
    }

    let pool = eip("a", "10.0.0.1").with(|e| e.node_addresses = [ip("10.0.0.1")].into());
    let mut site = snapshot(&[pool], &[service("n/s")]);
    add_node(&mut site, "n1", "10.0.0.1", &[]);
    for Row { is_ready, reason } in
        [Row { is_ready: true, reason: "OnNode" }, Row { is_ready: false, reason: "NodeNotReady" }]
    {
        (node(&mut site, "n1").ready, report(&mut site, "n1").ready) = (is_ready, is_ready);
        let shown =
            Announcers::new(&site).condition(&ServiceId::new("n", "s"), &planned(&site).services[0].verdict).unwrap();
        assert_eq!(shown.status == ConditionStatus::True, is_ready);
        assert_eq!(shown.reason, reason);
    }
}

/// The reasons of sessions and subnets fire a critical alert, and a tenant chooses the traffic policy and the nodes of
/// its pods.
#[test]
fn reason_of_one_node_is_not_the_cause_while_another_node_could_announce() {
    fn local(site: &mut Snapshot) {
        let service = std::sync::Arc::make_mut(site.services.values_mut().next().unwrap());
        service.traffic_policy = ironlb_model::TrafficPolicy::Local;
    }
    fn off_subnet(site: &mut Snapshot) {
        local(site);
        withhold(site, "n2", "10.0.0.1", "NodeNotOnSubnet");
    }

    for lack in ["BgpNotConfigured", "NoBgpPeer", "BgpSessionDown", "AddressFamilyNotEnabled"] {
        type Change = fn(&mut Snapshot);
        let rows: [(&str, Change, &str); 7] = [
            ("policy Local", |_| (), "NoLocalEndpoint"),
            ("policy Cluster", |site| site.services = holding(&["10.0.0.1"]).services, "NotYetAnnounced"),
            ("truncated report", |site| report(site, "n1").bgp.advertised_count = 5000, "StatusTruncated"),
            ("rejected by policy", |site| withhold(site, "n1", "10.0.0.1", "RejectedByPolicy"), "RejectedByPolicy"),
            // No node could advertise the vip.
            (
                "session of another family",
                |site| report(site, "n1").bgp.established = [("leaf".to_owned(), [IpFamily::V6].into())].into(),
                lack,
            ),
            (
                "Eip for another peer",
                |site| the_eip(site).routes.advertisements[0].peers = Some(["other".to_owned()].into()),
                lack,
            ),
            ("expired report", |site| report(site, "n1").ready = false, lack),
        ];
        for (name, change, reason) in rows {
            let mut site = holding(&["10.0.0.1"]);
            the_eip(&mut site).announcement = ironlb_model::Announcement::Bgp;
            local(&mut site);
            advertise(&mut site, "n1", &[], &["leaf"]);
            add_speaker(&mut site, "n2", &[], &[("10.0.0.1", lack, "m")]);

            change(&mut site);

            assert_eq!(announced(&site).unwrap().reason, reason, "{name} with {lack}");
        }
    }

    check_on_two_lans(&[
        LanRow {
            name: "endpoint off the subnet",
            change: off_subnet,
            is_announced: false,
            reason: "NoLocalEndpoint",
            text: "(n2: m)",
        },
        LanRow {
            name: "local owner on another LAN",
            change: |site| {
                local(site);
                answer(site, "n2", "eth0");
            },
            is_announced: false,
            reason: "NoLocalEndpoint",
            text: "is on eth1 of node n1",
        },
        LanRow {
            name: "local, and interface down",
            change: |site| {
                off_subnet(site);
                report(site, "n1").interfaces[1].up = false;
            },
            is_announced: false,
            reason: "InterfaceDown",
            text: "eth1 of node n1",
        },
    ]);
}

#[test]
fn missing_interface_is_the_cause_for_a_local_service_only_if_no_node_could_announce() {
    use ironlb_model::InterfaceChoice::{BySubnet, CanReach, Named};

    for (interface, reason) in [
        (Named("eth1".into()), "NoLocalEndpoint"),
        (BySubnet, "NoLocalEndpoint"),
        (Named("eht1".into()), "InterfaceNotFound"),
        (CanReach(ip("203.0.113.1")), "InterfaceNotFound"),
    ] {
        let mut site = holding(&["10.0.0.1"]);
        the_eip(&mut site).interface = interface.clone();
        let service = std::sync::Arc::make_mut(site.services.values_mut().next().unwrap());
        service.traffic_policy = ironlb_model::TrafficPolicy::Local;
        // With a name, the interface needs no address.
        let prefixes: &[&str] = if interface == BySubnet { &["10.0.0.201/24"] } else { &[] };
        add_node(&mut site, "n1", "192.0.2.1", &[("eth1", prefixes)]);
        add_node(&mut site, "n2", "192.0.2.2", &[]);

        withhold(&mut site, "n2", "10.0.0.1", "InterfaceNotFound");

        assert_eq!(announced(&site).unwrap().reason, reason, "{interface:?}");
    }
}

/// Only one node reports this cause for each vip, although all nodes have it.
#[test]
fn missing_policy_is_the_cause_although_sessions_are_established() {
    let mut site = holding(&["10.0.0.1"]);
    the_eip(&mut site).announcement = ironlb_model::Announcement::Bgp;
    advertise(&mut site, "n1", &[], &["leaf"]);
    advertise(&mut site, "n2", &[], &["leaf"]);

    withhold(&mut site, "n2", "10.0.0.1", "BgpNotConfigured");

    let Shown { reason, .. } = announced(&site).unwrap();
    assert_eq!(reason, "BgpNotConfigured");
}

#[test]
fn bgp_vip_that_a_truncated_report_may_omit_is_no_longer_new() {
    let mut site = holding(&["10.0.0.1"]);
    the_eip(&mut site).announcement = ironlb_model::Announcement::Bgp;
    advertise(&mut site, "n1", &["10.0.0.2"], &["leaf"]);
    report(&mut site, "n1").bgp.advertised_count = 5000;
    let record = Record { unannounced: [ip("10.0.0.1")].into(), ..Record::default() };

    let record = Announcers::new(&site).without_announced(record, &planned(&site).services[0].verdict);

    assert!(record.unannounced.is_empty());
}

#[test]
fn unserved_service_is_not_announced_although_its_address_is_advertised() {
    let mut site = holding(&["10.0.0.1"]);
    the_eip(&mut site).announcement = ironlb_model::Announcement::Bgp;
    advertise(&mut site, "n1", &["10.0.0.1"], &["leaf"]);

    withhold(&mut site, "n1", "10.0.0.1", "NoLocalEndpoint");
    report(&mut site, "n1").withheld[0].service = Some(ServiceId::new("n", "s"));

    assert_eq!(announced(&site), text(ConditionStatus::False, "NoLocalEndpoint", "m"));
}

/// The reason of a `metav1.Condition` begins with a letter, and has at most 1024 bytes.
#[test]
fn reason_that_the_api_would_refuse_is_replaced() {
    let longest = "A".repeat(1024);
    let too_long = "A".repeat(1025);
    for (reported, want) in
        [("4Sessions", "NotAnnounced"), (too_long.as_str(), "NotAnnounced"), (longest.as_str(), longest.as_str())]
    {
        let mut site = holding(&["10.0.0.1"]);

        add_speaker(&mut site, "n1", &[], &[("10.0.0.1", reported, "m")]);

        assert_eq!(announced(&site).unwrap().reason, want);
    }
}
