use ironlb_model::ReportedInterface;

use super::*;
use crate::testing::*;

/// The condition `ironlb.io/Announced` of the only Service.
fn announced(snapshot: &Snapshot) -> Option<(ConditionStatus, String, String)> {
    let plan = planned(snapshot);
    let condition = Announcers::new(snapshot).condition(&plan.services[0].verdict)?;
    assert_eq!(condition.kind, ANNOUNCED);
    Some((condition.status, condition.reason.into(), condition.message))
}

fn holding(addresses: &[&str]) -> Snapshot {
    let held = service("n/s").holds(addresses).dual(ironlb_model::FamilyPolicy::PreferDualStack);
    snapshot(&[eip("a", "10.0.0.1-10.0.0.9,fd00::/120").with(|e| e.auto_assign = false)], &[held])
}

fn text(status: ConditionStatus, reason: &str, message: &str) -> Option<(ConditionStatus, String, String)> {
    Some((status, reason.to_owned(), message.to_owned()))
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
    add_speaker(&mut one, "n2", &[], &[("10.0.0.1", "NotAnswered", "no host answered")]);
    let (status, reason, message) = announced(&one).unwrap();
    assert_eq!((status, reason.as_str()), (ConditionStatus::False, "NotAnswered"));
    assert!(message.starts_with("node n1 answers on eth0, but node n2 reports: no host answered"), "{message}");
    std::sync::Arc::make_mut(one.nodes.get_mut(&NodeName::from("n2")).unwrap()).ready = false;
    assert_eq!(announced(&one).unwrap().1, "Layer2", "a dead node tests no vips");
}

#[test]
fn condition_reports_an_address_on_no_subnet_of_the_nodes() {
    let mut one = holding(&["10.0.0.1"]);
    add_speaker(&mut one, "n1", &[("10.0.0.1", "eth0")], &[]);
    let report = std::sync::Arc::make_mut(one.speakers.get_mut(&NodeName::from("n1")).unwrap());
    report.interfaces = [("eth0", "192.0.2.9/24"), ("eth1", "10.0.0.9/24")]
        .map(|(name, prefix)| ReportedInterface {
            name: name.into(),
            alternative_names: Vec::new(),
            up: true,
            prefixes: vec![prefix.parse().unwrap()],
        })
        .into();
    let (status, reason, message) = announced(&one).unwrap();
    assert_eq!((status, reason.as_str()), (ConditionStatus::True, "OffSubnet"));
    assert!(message.starts_with("node n1 answers on eth0, but no network interface"), "{message}");
    std::sync::Arc::make_mut(one.speakers.get_mut(&NodeName::from("n1")).unwrap()).owned =
        [(ip("10.0.0.1"), "eth1".into())].into();
    assert_eq!(announced(&one), text(ConditionStatus::True, "Layer2", "node n1 answers on eth1"));
}

#[test]
fn condition_has_the_reason_why_no_node_announces() {
    let mut one = holding(&["10.0.0.1"]);
    assert_eq!(announced(&one).unwrap().1, "NoSpeaker");
    add_speaker(&mut one, "n1", &[], &[]);
    assert_eq!(announced(&one).unwrap().1, "NotYetAnnounced");
    add_speaker(&mut one, "n2", &[], &[("10.0.0.1", "NoReadyEndpoint", "no endpoint is ready")]);
    add_speaker(&mut one, "n3", &[], &[("10.0.0.1", "NoReadyEndpoint", "no endpoint is ready")]);
    add_speaker(&mut one, "n4", &[], &[("10.0.0.1", "Excluded", "excluded")]);
    let message = "no node announces it (n2: no endpoint is ready; n3: no endpoint is ready; and 1 more nodes)";
    assert_eq!(announced(&one), text(ConditionStatus::False, "NoReadyEndpoint", message));
    add_speaker(&mut one, "n5", &[], &[("10.0.0.1", "Excluded", "excluded")]);
    assert_eq!(announced(&one).unwrap().1, "Excluded", "of two equally frequent reasons, the first by name");
    let mut odd = holding(&["10.0.0.1"]);
    add_speaker(&mut odd, "n1", &[], &[("10.0.0.1", "not a reason!", "m")]);
    assert_eq!(announced(&odd).unwrap().1, "Withheld");
}

#[test]
fn service_is_not_announced_if_one_vip_has_no_announcer() {
    let mut two = holding(&["10.0.0.1", "fd00::1"]);
    add_speaker(&mut two, "n2", &[("10.0.0.1", "eth0")], &[]);
    let (status, reason, _) = announced(&two).unwrap();
    assert_eq!((status, reason.as_str()), (ConditionStatus::False, "NotYetAnnounced"));
}

#[test]
fn last_report_of_a_dead_node_does_not_count() {
    let mut one = holding(&["10.0.0.1"]);
    add_speaker(&mut one, "n1", &[("10.0.0.1", "eth0")], &[]);
    let mut dead = (*one.nodes[&NodeName::from("n1")]).clone();
    dead.ready = false;
    one.nodes.insert("n1".into(), std::sync::Arc::new(dead));
    assert_eq!(announced(&one).unwrap().0, ConditionStatus::False);
    one.nodes.clear();
    assert_eq!(announced(&one).unwrap().1, "NoSpeaker", "the node was deleted, and its Speaker object still exists");
}

#[test]
fn expired_report_neither_announces_nor_hides_a_reason() {
    let mut one = holding(&["10.0.0.1"]);
    add_speaker(&mut one, "n1", &[("10.0.0.1", "eth0")], &[("10.0.0.1", "NotAnswered", "old")]);
    let report = std::sync::Arc::make_mut(one.speakers.get_mut(&NodeName::from("n1")).unwrap());
    (report.ready, report.bgp.advertised) = (false, [ip("10.0.0.1")].into());
    let (status, reason, _) = announced(&one).unwrap();
    assert_eq!((status, reason.as_str()), (ConditionStatus::Unknown, "ReportExpired"), "it may still serve");
    add_speaker(&mut one, "n2", &[], &[("10.0.0.1", "NoEndpoints", "no endpoint is ready")]);
    assert_eq!(announced(&one).unwrap().1, "NoEndpoints");
    add_speaker(&mut one, "n2", &[("10.0.0.1", "eth0")], &[]);
    assert_eq!(announced(&one), text(ConditionStatus::True, "Layer2", "node n2 answers on eth0"));
}

#[test]
fn condition_does_not_name_an_owner_that_was_replaced() {
    let mut one = holding(&["10.0.0.1"]);
    let both = "node n1 answers on eth0, node n2 answers on eth0";
    // In the last case, each part of a divided LAN has an owner.
    for (heard_by_n1, heard_by_n2, message) in
        [(vec!["n2"], vec!["n1"], both), (vec!["n2"], vec![], "node n2 answers on eth0"), (vec![], vec![], both)]
    {
        for (node, heard) in [("n1", heard_by_n1), ("n2", heard_by_n2)] {
            add_speaker(&mut one, node, &[("10.0.0.1", "eth0")], &[]);
            let report = std::sync::Arc::make_mut(one.speakers.get_mut(&NodeName::from(node)).unwrap());
            report.hears = [("eth0".into(), heard.into_iter().map(NodeName::from).collect())].into();
        }
        assert_eq!(announced(&one), text(ConditionStatus::True, "Layer2", message));
    }
}

#[test]
fn status_is_unknown_if_the_list_is_cut() {
    let mut one = holding(&["10.0.0.1"]);
    add_speaker(&mut one, "n1", &[("10.0.0.7", "eth0")], &[]);
    let mut cut = (*one.speakers[&NodeName::from("n1")]).clone();
    cut.owned_count = 5000;
    one.speakers.insert("n1".into(), std::sync::Arc::new(cut));
    assert_eq!(announced(&one).unwrap().0, ConditionStatus::Unknown);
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
fn condition_counts_the_advertising_nodes_and_names_some() {
    let mut one = holding(&["10.0.0.1"]);
    advertise(&mut one, "n1", &["10.0.0.1"], &["leaf1"]);
    let message = "advertised by 1 node (n1) to 1 BgpPeer (leaf1)";
    assert_eq!(announced(&one), text(ConditionStatus::True, "Bgp", message));
    for node in ["n2", "n3", "n4"] {
        advertise(&mut one, node, &["10.0.0.1"], &["leaf1", "leaf2"]);
    }
    advertise(&mut one, "n5", &["10.0.0.2"], &["leaf9"]);
    let message = "advertised by 4 nodes (n1, n2, n3, ...) to 2 BgpPeers (leaf1, leaf2)";
    assert_eq!(announced(&one), text(ConditionStatus::True, "Bgp", message));
    let local_config =
        ironlb_model::LocalBgpConfig { policy: Some("export".to_owned()), ..ironlb_model::LocalBgpConfig::default() };
    let conf = ironlb_model::BgpConf { local_config: Some(local_config), ..ironlb_model::BgpConf::default() };
    one.bgp_confs.insert("default".to_owned(), conf.into());
    let message = "advertised by 4 nodes (n1, n2, n3, ...) to some or all of 2 BgpPeers (leaf1, leaf2)";
    assert_eq!(
        announced(&one),
        text(ConditionStatus::True, "Bgp", message),
        "only the speakers know what the policy does"
    );
}

#[test]
fn condition_names_the_peers_of_each_address() {
    let mut two = holding(&["10.0.0.1", "fd00::1"]);
    advertise(&mut two, "n1", &["10.0.0.1", "fd00::1"], &["leaf1"]);
    let report = std::sync::Arc::make_mut(two.speakers.get_mut(&NodeName::from("n1")).unwrap());
    report.bgp.established.insert("leaf2".to_owned(), [IpFamily::V6].into());
    let message = "10.0.0.1: advertised by 1 node (n1) to 1 BgpPeer (leaf1); fd00::1: advertised by 1 node (n1) to 1 BgpPeer (leaf2)";
    assert_eq!(announced(&two), text(ConditionStatus::True, "Bgp", message));

    advertise(&mut two, "n1", &["10.0.0.1"], &["leaf1"]);
    let report = std::sync::Arc::make_mut(two.speakers.get_mut(&NodeName::from("n1")).unwrap());
    let (reason, message) = ("FamilyNotCarried".to_owned(), "no session carries the IPv6 address".to_owned());
    report.withheld = vec![WithheldVip { vip: ip("fd00::1"), reason, message }];
    let message = "10.0.0.1: advertised by 1 node (n1) to 1 BgpPeer (leaf1); fd00::1: no node announces it (n1: no session carries the IPv6 address)";
    assert_eq!(announced(&two), text(ConditionStatus::False, "FamilyNotCarried", message));
}

#[test]
fn condition_names_no_node_if_thousands_of_vips_are_advertised() {
    let mut many = holding(&["10.0.0.1"]);
    let vips: Vec<String> = (0..=NAMED_UP_TO).map(|n| format!("10.0.{}.{}", n / 200, 1 + n % 200)).collect();
    let vips: Vec<&str> = vips.iter().map(String::as_str).collect();
    advertise(&mut many, "n1", &vips, &["leaf1"]);
    assert!(!announced(&many).unwrap().2.contains("n1"));
    advertise(&mut many, "n1", &vips[1..], &["leaf1"]);
    assert!(announced(&many).unwrap().1 != "Bgp", "the list does not contain the vip");
    advertise(&mut many, "n1", &vips[..NAMED_UP_TO], &["leaf1"]);
    assert!(announced(&many).unwrap().2.contains("n1"));
}
