//! The condition if a report is old, has expired, or is truncated.

use super::*;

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
fn status_is_unknown_if_the_list_is_cut() {
    let mut one = holding(&["10.0.0.1"]);
    add_speaker(&mut one, "n1", &[("10.0.0.7", "eth0")], &[]);
    let mut cut = (*one.speakers[&NodeName::from("n1")]).clone();
    cut.owned_count = 5000;
    one.speakers.insert("n1".into(), std::sync::Arc::new(cut));
    assert_eq!(announced(&one).unwrap().status, ConditionStatus::Unknown);
    // A vip that may be announced is never replaced.
    assert!(may_be_announced(&one));
}
