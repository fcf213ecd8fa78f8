use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_model::{Asn, Event, Issue, LocalBgpConfig, Neighbor, Peering};

use super::*;
use crate::testing::*;
use ironlb_diagnose::{conf_conditions, peer_conditions, peer_nodes};
use ironlb_model::well_known::condition::ESTABLISHED;
use ironlb_model::{BgpConf, BgpReport, ConditionStatus, IssueReason, RouterIdentity, SpeakerReport, WriteOutcome};

fn peer(name: &str) -> Arc<BgpPeer> {
    let peering = Peering::new(Neighbor::Address(ip("192.0.2.254")), Asn::new(65001).unwrap());
    Arc::new(BgpPeer { name: name.to_owned(), peering: Some(peering), ..BgpPeer::default() })
}

fn conf(local_config: LocalBgpConfig) -> BgpConf {
    BgpConf { name: "default".to_owned(), local_config: Some(local_config), ..BgpConf::default() }
}

fn local_config() -> LocalBgpConfig {
    LocalBgpConfig { asn: Asn::new(65000), ..LocalBgpConfig::default() }
}

/// One peer, a BgpConf, and nodes. Each node's session with the peer is up, or down with a reason.
fn site(sessions: &[(&str, Result<(), &str>)]) -> Snapshot {
    let mut site = snapshot(&[], &[]);
    site.bgp_peers.insert("leaf".to_owned(), peer("leaf"));
    site.bgp_confs.insert("default".to_owned(), Arc::new(conf(local_config())));
    for (node, session) in sessions {
        set(&mut site, node, *session);
    }
    site
}

fn set(site: &mut Snapshot, node: &str, session: Result<(), &str>) {
    add_speaker(site, node, &[], &[]);
    let report = Arc::make_mut(site.speakers.get_mut(&NodeName::from(node)).unwrap());
    match session {
        Ok(()) => _ = report.bgp.established.insert("leaf".to_owned(), BTreeSet::new()),
        Err(why) => _ = report.bgp.down.insert("leaf".to_owned(), Some(why.to_owned())),
    }
}

/// The fields of a condition that these tests compare.
#[derive(Debug, PartialEq)]
struct Shown {
    status: ConditionStatus,
    reason: String,
    message: String,
}

fn shown(site: &Snapshot) -> Shown {
    let all = peer_conditions(site, &site.bgp_peers["leaf"]);
    let found = all.into_iter().find(|condition| condition.kind == ESTABLISHED).unwrap();
    Shown { status: found.status, reason: found.reason.into(), message: found.message }
}

fn said(status: ConditionStatus, reason: &str, message: &str) -> Shown {
    Shown { status, reason: reason.to_owned(), message: message.to_owned() }
}

#[test]
fn condition_counts_established_sessions_and_names_the_others() {
    for (sessions, want) in [
        (&[][..], said(ConditionStatus::False, "NoBgpPeer", "no selected node has reported a session yet")),
        (&[("n1", Ok(())), ("n2", Ok(()))], said(ConditionStatus::True, "Established", "established on 2 of 2 nodes")),
        (
            &[("n1", Ok(())), ("n2", Err("refused"))],
            said(ConditionStatus::False, "BgpSessionDown", "established on 1 of 2 nodes (n2: refused)"),
        ),
        (
            &[("n1", Err("a")), ("n2", Err("b")), ("n3", Err("c")), ("n4", Err("d")), ("n5", Err("e"))],
            said(
                ConditionStatus::False,
                "BgpSessionDown",
                "established on 0 of 5 nodes (n1: a; n2: b; n3: c; and 2 more nodes)",
            ),
        ),
    ] {
        assert_eq!(shown(&site(sessions)), want);
    }

    let mut off = site(&[]);
    off.bgp_confs.clear();
    assert_eq!(shown(&off).message, "there is no BgpConf named default with an AS number");

    let mut dead = site(&[("n1", Ok(()))]);
    Arc::make_mut(dead.nodes.get_mut(&NodeName::from("n1")).unwrap()).ready = false;
    assert_eq!(shown(&dead).reason, "Established", "only the kubelet has failed");
    Arc::make_mut(dead.speakers.get_mut(&NodeName::from("n1")).unwrap()).ready = false;
    assert_eq!(shown(&dead).message, "established on 0 of 1 node (n1: the node is not Ready)");

    let mut expired = site(&[("n1", Ok(())), ("n2", Ok(()))]);
    Arc::make_mut(expired.speakers.get_mut(&NodeName::from("n1")).unwrap()).ready = false;
    assert!(
        shown(&expired).message.starts_with("established on 1 of 2 nodes (n1: its speaker has exited or cannot reach")
    );
}

#[test]
fn peer_is_ready_while_a_node_uses_it_even_without_a_session() {
    let ready = |site: &Snapshot| {
        let all = peer_conditions(site, &site.bgp_peers["leaf"]);
        all.iter().find(|one| one.kind == "Ready").map(|one| format!("{} {}", one.status.as_str(), one.reason)).unwrap()
    };
    assert_eq!(ready(&site(&[])), "False NoBgpPeer");
    let mut site = site(&[("n1", Err("no answer")), ("n2", Err("no answer"))]);
    for node in ["n1", "n2"] {
        assert_eq!(ready(&site), "True Ready");
        let report = Arc::make_mut(site.speakers.get_mut(&NodeName::from(node)).unwrap());
        report.bgp.refused.insert("leaf".to_owned(), "BgpPasswordMissing".to_owned());
    }
    assert_eq!(ready(&site), "False BgpPasswordMissing");
    site.bgp_confs.clear();
    assert_eq!(ready(&site), "False BgpNotConfigured");
}

#[test]
fn peer_without_possible_session_shows_the_reason() {
    let refuse = |site: &mut Snapshot, node: &str, reason: &str| {
        let report = Arc::make_mut(site.speakers.get_mut(&NodeName::from(node)).unwrap());
        report.bgp.refused.insert("leaf".to_owned(), reason.to_owned());
    };
    let mut site = site(&[("n1", Err("other has it")), ("n2", Err("other has it"))]);

    refuse(&mut site, "n1", "DuplicateNeighbor");
    assert_eq!(shown(&site).reason, "BgpSessionDown", "only one of two nodes reports the reason");

    refuse(&mut site, "n2", "DuplicateNeighbor");
    let message = "established on 0 of 2 nodes (n1, n2: other has it)";
    assert_eq!(shown(&site), said(ConditionStatus::False, "DuplicateNeighbor", message));

    refuse(&mut site, "n1", "no reason");
    refuse(&mut site, "n2", "no reason");
    assert_eq!(
        shown(&site).reason,
        "BgpSessionDown",
        "another version may report a reason that the API does not accept"
    );
}

#[test]
fn object_with_invalid_fields_is_not_fully_accepted() {
    let mut faulty = site(&[]);
    let issue = |reason| Issue {
        object: ObjectRef::BgpPeer("leaf".to_owned()),
        field: "spec.conf.peerAs".to_owned(),
        reason,
        message: "missing".to_owned(),
    };

    faulty.issues = vec![issue(IssueReason::InvalidField)];
    let first = |site: &Snapshot| peer_conditions(site, &site.bgp_peers["leaf"]).remove(0);
    assert_eq!(first(&faulty).status, ConditionStatus::True);
    assert_eq!(first(&faulty).reason, "InvalidField");

    faulty.issues[0].reason = IssueReason::ClearTextPassword;
    assert_eq!(first(&faulty).reason, "Ready", "the field is valid; another condition recommends a Secret");

    faulty.issues[0].reason = IssueReason::InvalidField;
    Arc::make_mut(faulty.bgp_peers.get_mut("leaf").unwrap()).peering = None;
    let all = peer_conditions(&faulty, &faulty.bgp_peers["leaf"]);
    assert!(all.iter().all(|shown| shown.kind != "Established"), "there can be no session");
    assert_eq!(first(&faulty).status, ConditionStatus::False);
    assert_eq!(first(&faulty).message, "spec.conf.peerAs: missing");

    faulty.issues = vec![issue(IssueReason::Ignored)];
    assert_eq!(first(&faulty).reason, "FieldIgnored");
}

#[test]
fn bgp_conf_names_nodes_with_equal_identifiers() {
    let site = site(&[("n1", Ok(())), ("n2", Ok(())), ("n3", Ok(()))]);
    let ready = |own: LocalBgpConfig, nodes: &[(&str, &str)]| {
        let mut site = site.clone();
        for (node, id) in nodes {
            let identity = Some(RouterIdentity { asn: Asn::new(65000).unwrap(), id: id.parse().unwrap() });
            let bgp = BgpReport { identity, ..BgpReport::default() };
            let report = SpeakerReport { node: (*node).into(), ready: true, bgp, ..SpeakerReport::default() };
            site.speakers.insert(report.node.clone(), Arc::new(report));
        }
        let last = conf_conditions(&site, &conf(own)).pop().unwrap();
        Shown { status: last.status, reason: last.reason.to_string(), message: last.message }
    };

    let Shown { status, reason, .. } = ready(local_config(), &[("n1", "192.0.2.1"), ("n2", "192.0.2.2")]);
    assert_eq!(status, ConditionStatus::True);
    assert_eq!(reason, "Ready");

    let same = [("n1", "192.0.2.1"), ("n2", "192.0.2.2"), ("n3", "192.0.2.1")];
    let message = "2 nodes have the BGP identifier 192.0.2.1 (n1, n3): give each node its own InternalIP";
    assert_eq!(ready(local_config(), &same), said(ConditionStatus::False, "DuplicateRouterId", message));

    let fixed = LocalBgpConfig { router_id: Some("192.0.2.1".parse().unwrap()), ..local_config() };
    assert!(ready(fixed, &same).message.contains("remove spec.routerId"));

    let gone = [("n1", "192.0.2.1"), ("n9", "192.0.2.1")];
    assert_eq!(ready(local_config(), &gone).reason, "Ready", "node n9 was deleted");
    assert_eq!(ready(LocalBgpConfig::default(), &[]).reason, "BgpNotConfigured");
}

fn reported(events: &[Event]) -> Vec<(&str, &str)> {
    events.iter().map(|event| (event.reason, event.message.as_str())).collect()
}

#[test]
fn changes_of_sessions_are_reported_together_and_once() {
    let mut known = KnownSessions::default();
    let mut site = site(&[("n1", Ok(())), ("n2", Err("x"))]);
    write_conditions(&mut site);
    assert_eq!(known.observe(&site, seconds(0)).0, [], "a new leader sends no Event about old sessions");

    set(&mut site, "n2", Ok(()));
    let (events, wake) = known.observe(&site, seconds(1));
    assert_eq!(reported(&events), [("Established", "session established on n2")]);
    assert_eq!(wake, None);

    set(&mut site, "n1", Err("hold timer expired"));
    assert_eq!(known.observe(&site, seconds(2)), (vec![], Some(seconds(11))), "the last Event was sent a second ago");
    set(&mut site, "n2", Err("the connection was closed"));
    set(&mut site, "n3", Ok(()));
    assert_eq!(known.observe(&site, seconds(3)), (vec![], Some(seconds(11))));

    let (events, _) = known.observe(&site, seconds(11));
    let down = "session down on n1 (hold timer expired), n2 (the connection was closed)";
    assert_eq!(reported(&events), [("BgpSessionDown", down), ("Established", "session established on n3")]);
    assert_eq!(known.observe(&site, seconds(30)), (vec![], None), "one Event for each change");
}

#[test]
fn first_leader_reports_sessions_from_before_its_start() {
    let mut site = site(&[("n1", Ok(()))]);
    let events = KnownSessions::default().observe(&site, seconds(0)).0;
    assert_eq!(reported(&events), [("Established", "session established on n1")]);
    write_conditions(&mut site);
    assert_eq!(KnownSessions::default().observe(&site, seconds(0)).0, [], "an earlier leader sent the Event");
}

/// Writes the conditions that a leader would write to the BgpPeer.
fn write_conditions(site: &mut Snapshot) {
    let conditions = peer_conditions(site, &site.bgp_peers["leaf"]);
    Arc::make_mut(site.bgp_peers.get_mut("leaf").unwrap()).conditions = conditions;
}

#[test]
fn data_of_a_deleted_node_is_removed_after_a_minute() {
    let mut known = KnownSessions::default();
    let mut site = site(&[("n1", Ok(()))]);
    add_speaker(&mut site, "n2", &[], &[]);
    site.nodes.remove(&NodeName::from("n2"));
    assert_eq!(known.track_removed_nodes(&site, seconds(0)), ([].into(), Some(seconds(60))));
    assert_eq!(known.track_removed_nodes(&site, seconds(59)), ([].into(), Some(seconds(60))));
    assert_eq!(known.track_removed_nodes(&site, seconds(60)), ([NodeName::from("n2")].into(), None));
    add_speaker(&mut site, "n2", &[], &[]);
    assert_eq!(known.track_removed_nodes(&site, seconds(61)), ([].into(), None), "the node exists again");
    site.nodes.remove(&NodeName::from("n2"));
    assert_eq!(
        known.track_removed_nodes(&site, seconds(62)),
        ([].into(), Some(seconds(122))),
        "its Speaker object still exists"
    );
}

#[test]
fn bgp_eip_is_ready_if_the_objects_give_it_a_session() {
    let reason = |site: &Snapshot, address: &str| {
        let pool = eip("a", address).with(|e| e.announcement = ironlb_model::Announcement::Bgp);
        let site = Snapshot { eips: [("a".into(), pool.into())].into(), ..site.clone() };
        let all = ironlb_diagnose::project_eips(&site, &Default::default()).remove(0).conditions;
        all.into_iter().find(|one| one.kind == "Ready").unwrap().reason
    };
    let mut site = site(&[("n1", Err("no answer"))]);
    assert_eq!([reason(&site, "10.0.0.1"), reason(&site, "fd00::1")], ["Ready", "AddressFamilyNotEnabled"]);
    let peer = Arc::make_mut(site.bgp_peers.get_mut("leaf").unwrap());
    peer.peering.as_mut().unwrap().node_selector = Some(ironlb_model::Selector::never());
    assert_eq!(reason(&site, "10.0.0.1"), "NoBgpPeer");
    site.bgp_confs.clear();
    assert_eq!(reason(&site, "10.0.0.1"), "BgpNotConfigured");
}

#[test]
fn an_eip_that_lists_its_peers_blames_only_these() {
    let message = |site: &Snapshot, address: &str| {
        let mut pool = eip("a", address);
        pool.announcement = ironlb_model::Announcement::Bgp;
        pool.routes.advertisements[0].peers = Some(["leaf".to_owned()].into());
        let site = Snapshot { eips: [("a".into(), pool.into())].into(), ..site.clone() };
        let all = ironlb_diagnose::project_eips(&site, &Default::default()).remove(0).conditions;
        all.into_iter().find(|one| one.kind == "Ready").unwrap().message
    };
    let mut site = site(&[("n1", Ok(()))]);
    site.bgp_peers.insert("spine".to_owned(), peer("spine"));
    assert!(message(&site, "fd00::1").starts_with("no BgpPeer in spec.bgp.peers enables"));

    let leaf = Arc::make_mut(site.bgp_peers.get_mut("leaf").unwrap());
    leaf.peering.as_mut().unwrap().node_selector = Some(ironlb_model::Selector::never());
    assert!(message(&site, "10.0.0.1").starts_with("no BgpPeer in spec.bgp.peers selects"));
}

#[test]
fn a_condition_names_the_advertisement_with_the_problem() {
    struct Row {
        peers: [&'static str; 2],
        length: u8,
        kind: &'static str,
        wanted: Option<&'static str>,
    }

    for Row { peers, length, kind, wanted } in [
        Row { peers: ["leaf", "leaf"], length: 24, kind: "FieldIgnored", wanted: None },
        Row {
            peers: ["leaf", "typo"],
            length: 24,
            kind: "FieldIgnored",
            wanted: Some("spec.bgp.advertisements[1].peers"),
        },
        Row {
            peers: ["leaf", "leaf"],
            length: 23,
            kind: "FieldIgnored",
            wanted: Some("spec.bgp.advertisements[1].aggregationLength:"),
        },
        Row { peers: ["typo", "typo"], length: 24, kind: "Ready", wanted: Some("spec.bgp.advertisements") },
    ] {
        let mut pool = eip("a", "198.51.100.0/24");
        pool.announcement = ironlb_model::Announcement::Bgp;
        let entry =
            |peer: &str| ironlb_model::Advertisement { peers: Some([peer.to_owned()].into()), ..Default::default() };
        pool.routes.is_short_form = false;
        pool.routes.advertisements = peers.map(entry).into();
        pool.routes.advertisements[1].aggregation_v4 = Some(length);
        let site = Snapshot { eips: [("a".into(), pool.into())].into(), ..site(&[("n1", Ok(()))]) };

        let all = ironlb_diagnose::project_eips(&site, &Default::default()).remove(0).conditions;
        let field = all.iter().find(|one| one.kind == kind).and_then(|one| one.message.split(' ').next());
        assert_eq!(field, wanted, "{all:?}");
    }
}

#[test]
fn bgp_peer_lists_failed_sessions_first_and_counts_all() {
    let mut site = site(&[("z-down", Err("no answer"))]);
    for number in 0..99 {
        set(&mut site, &format!("n{number}"), Ok(()));
    }
    let nodes = peer_nodes(&site, &site.bgp_peers["leaf"]);
    assert_eq!(nodes.count, 100);
    assert_eq!(nodes.established, 99);
    assert_eq!(nodes.listed.len(), 16);
    assert_eq!(nodes.listed[&NodeName::from("z-down")].state, "ACTIVE");
}

#[test]
fn bgp_peer_is_written_at_a_bounded_rate() {
    let mut site = site(&[]);
    let mut memory = memory();
    let mut written_at = Vec::new();
    for second in 0..10 {
        set(&mut site, &format!("n{second}"), Ok(()));
        for planned in crate::step(&site, &mut memory, seconds(second)).actions {
            if let crate::Action::PatchObject(patch) = planned.action
                && matches!(patch.object, ObjectRef::BgpPeer(_))
            {
                written_at.push(second);
                memory.on_written(seconds(second), planned.id, WriteOutcome::Written { version: patch.version });
            }
        }
    }
    assert_eq!(written_at, [0, 3, 6, 9]);
}
