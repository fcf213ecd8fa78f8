//! A Service with vips, the reports about them, and its condition.

use crate::announcers::*;
use crate::testing::*;

/// The fields of a condition that these tests compare.
#[derive(Debug, PartialEq)]
pub(super) struct Shown {
    pub(super) status: ConditionStatus,
    pub(super) reason: String,
    pub(super) message: String,
}

/// The condition `ironlb.io/Announced` of the only Service.
pub(super) fn announced(snapshot: &Snapshot) -> Option<Shown> {
    let plan = planned(snapshot);
    let condition = Announcers::new(snapshot).condition(&plan.services[0].service.id, &plan.services[0].verdict)?;
    assert_eq!(condition.kind, ANNOUNCED);
    Some(Shown { status: condition.status, reason: condition.reason.into(), message: condition.message })
}

pub(super) fn holding(addresses: &[&str]) -> Snapshot {
    let held = service("n/s").holds(addresses).dual(ironlb_model::FamilyPolicy::PreferDualStack);
    snapshot(&[eip("a", "10.0.0.1-10.0.0.9,fd00::/120").with(|e| e.auto_assign = false)], &[held])
}

pub(super) fn text(status: ConditionStatus, reason: &str, message: &str) -> Option<Shown> {
    Some(Shown { status, reason: reason.to_owned(), message: message.to_owned() })
}

pub(super) fn report<'s>(site: &'s mut Snapshot, node: &str) -> &'s mut SpeakerReport {
    std::sync::Arc::make_mut(site.speakers.get_mut(&NodeName::from(node)).unwrap())
}

pub(super) fn node<'s>(site: &'s mut Snapshot, node: &str) -> &'s mut ironlb_model::Node {
    std::sync::Arc::make_mut(site.nodes.get_mut(&NodeName::from(node)).unwrap())
}

pub(super) fn the_eip(site: &mut Snapshot) -> &mut Eip {
    std::sync::Arc::make_mut(site.eips.get_mut(&ironlb_model::EipName::from("a")).unwrap())
}

pub(super) fn answer(site: &mut Snapshot, node: &str, interface: &str) {
    report(site, node).owned = [(ip("10.0.0.1"), interface.into())].into();
}

pub(super) fn withhold(site: &mut Snapshot, node: &str, vip: &str, reason: &str) {
    report(site, node).withheld.push(WithheldVip {
        vip: ip(vip),
        service: None,
        reason: reason.to_owned(),
        message: "m".to_owned(),
        answering_node: None,
    });
}

pub(super) struct LanRow {
    pub(super) name: &'static str,
    pub(super) change: fn(&mut Snapshot),
    pub(super) is_announced: bool,
    pub(super) reason: &'static str,
    /// A part of the message.
    pub(super) text: &'static str,
}

/// Both nodes are on one LAN, and only n1 is on the LAN of the vip.
pub(super) fn check_on_two_lans(rows: &[LanRow]) {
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
pub(super) fn in_both(site: &mut Snapshot, working: &[Protocol]) {
    the_eip(site).bgp_enabled = Some(true);
    report(site, "n2").bgp.established = [("leaf".to_owned(), [IpFamily::V4].into())].into();
    report(site, "n2").bgp.advertised.extend(working.contains(&Protocol::Bgp).then(|| ip("10.0.0.1")));
    report(site, "n1").owned.extend(working.contains(&Protocol::Layer2).then(|| (ip("10.0.0.1"), "eth1".into())));
}

/// The Node is NotReady, and its report has expired.
pub(super) fn cut_power(site: &mut Snapshot, name: &str) {
    (node(site, name).ready, report(site, name).ready) = (false, false);
}

pub(super) fn lan(heard: &[&str], expected: &[&str]) -> ironlb_model::LanReport {
    let [heard, expected] = [heard, expected].map(|nodes| nodes.iter().copied().map(NodeName::from).collect());
    ironlb_model::LanReport::new(&heard, &expected)
}

/// Sets the vips and the established sessions in a node's BGP report.
pub(super) fn advertise(snapshot: &mut Snapshot, node: &str, vips: &[&str], peers: &[&str]) {
    add_speaker(snapshot, node, &[], &[]);
    let report = std::sync::Arc::make_mut(snapshot.speakers.get_mut(&NodeName::from(node)).unwrap());
    report.bgp.advertised = vips.iter().map(|vip| ip(vip)).collect();
    report.bgp.advertised_count = u64::try_from(vips.len()).unwrap();
    report.bgp.established = peers.iter().map(|peer| ((*peer).to_owned(), [IpFamily::V4].into())).collect();
}

/// True if the first vip of the first Service may have clients, so that it must not be replaced.
pub(super) fn may_be_announced(site: &Snapshot) -> bool {
    Announcers::new(site).may_be_announced(&planned(site).services[0].verdict.vips[0])
}
