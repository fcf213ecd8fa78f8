//! Eips with `bgp.enabled`.

use ironlb_model::well_known::condition::ANNOUNCED;
use ironlb_model::{ADDRESS_ASSIGNED, Condition, ConditionStatus, InterfaceChoice, MacAddr};

use super::*;
use crate::site::ServiceWith;
use crate::site::interfaces;

/// Two nodes and one Service.
fn both() -> Snapshot {
    let mut site = bgp_site(2, 1);
    edit_eip(&mut site, |eip| (eip.announcement, eip.bgp_enabled) = (Announcement::Layer2, Some(true)));
    site
}

fn on_lan(n: u32) -> LocalView {
    LocalView { interfaces: interfaces(n), ..view(n, 2) }
}

/// How many nodes answer, how many advertise, and the reasons in all reports.
struct Outcome {
    answering: usize,
    advertising: usize,
    reasons: Vec<String>,
}

fn outcome(site: &Snapshot, view: impl Fn(u32) -> LocalView) -> Outcome {
    let all = [0, 1].map(|n| decide_for(site, &view(n), &mut Memory::default(), at(100)));
    let reasons = all.iter().flat_map(|one| &one.report.withheld).map(|withheld| withheld.reason.clone());
    let advertising = all.iter().map(|one| one.report.bgp.advertised.len()).sum();
    Outcome { answering: all.iter().map(|one| one.layer2.len()).sum(), advertising, reasons: reasons.collect() }
}

fn without_interface(site: &mut Snapshot) {
    edit_eip(site, |eip| eip.interface = InterfaceChoice::Named("missing".into()));
}

#[test]
fn each_protocol_fails_alone_and_its_reason_is_reported_once() {
    let local = |site: &mut Snapshot| {
        edit_service(site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
        put_endpoints(site, "s0", &[1]);
    };
    struct Row {
        name: &'static str,
        change: fn(&mut Snapshot),
        answering: usize,
        advertising: usize,
        reasons: &'static [&'static str],
    }
    let rows = [
        Row { name: "both work", change: |_| (), answering: 1, advertising: 2, reasons: &[] },
        Row { name: "policy Local", change: local, answering: 1, advertising: 1, reasons: &[] },
        Row {
            name: "no BgpConf",
            change: |site| site.bgp_confs.clear(),
            answering: 1,
            advertising: 0,
            reasons: &["BgpNotConfigured"],
        },
        Row {
            name: "no BgpPeer",
            change: |site| site.bgp_peers.clear(),
            answering: 1,
            advertising: 0,
            reasons: &["NoBgpPeer"],
        },
        Row {
            name: "no interface",
            change: without_interface,
            answering: 0,
            advertising: 2,
            reasons: &["InterfaceNotFound"],
        },
        Row {
            name: "no endpoints",
            change: |site| put_endpoints(site, "s0", &[]),
            answering: 0,
            advertising: 0,
            reasons: &["NoEndpoints"],
        },
    ];

    for Row { name, change, answering, advertising, reasons } in rows {
        let mut site = both();
        change(&mut site);

        let found = outcome(&site, on_lan);

        assert_eq!(found.answering, answering, "{name}");
        assert_eq!(found.advertising, advertising, "{name}");
        assert_eq!(found.reasons, reasons, "{name}");
    }
}

#[test]
fn new_vip_is_advertised_after_its_probe_or_if_no_node_can_probe() {
    let mut site = both();
    edit_service(&mut site, "s0", ironlb_testkit::mark_unannounced);
    assert_eq!(outcome(&site, on_lan).advertising, 0, "the probe runs");
    let used = |n| LocalView { used: (n == 0).then(|| (vip(0), MacAddr([2; 6]))).into_iter().collect(), ..on_lan(n) };
    assert_eq!(outcome(&site, used).advertising, 0, "one node has found another host");
    assert_eq!(outcome(&site, |n| LocalView { owners: [(vip(0), node_name(1))].into(), ..on_lan(n) }).advertising, 2);

    let (can_probe, mut memory) = (site.clone(), Memory::default());
    without_interface(&mut site);
    for site in [site, can_probe] {
        assert_eq!(decide_for(&site, &on_lan(0), &mut memory, at(100)).bgp.vips.len(), 1, "a route stays");
    }
}

#[test]
fn speaker_that_starts_keeps_both_protocols_of_a_deleted_eip() {
    let mut site = both();
    site.eips.clear();
    let shown = |(kind, reason): (&str, &str)| Condition {
        kind: kind.into(),
        status: ConditionStatus::True,
        reason: reason.into(),
        message: String::new(),
    };
    edit_service(&mut site, "s0", |service| {
        let conditions = [(ADDRESS_ASSIGNED, "AddressNotInEip"), (ANNOUNCED, "Layer2AndBgp")].map(shown).into();
        service.set_conditions(conditions);
        *service = service.clone().trimmed().unwrap();
    });

    let found = outcome(&site, on_lan);

    assert_eq!(found.answering, 1);
    assert_eq!(found.advertising, 2);
    assert_eq!(found.reasons, [""; 0]);
}

#[test]
fn drained_node_counts_a_kept_vip_once() {
    let mut site = both();
    (0..2).for_each(|n| edit_node(&mut site, n, |node| node.drain = Some(DrainCause::Annotation)));
    for n in 0..2 {
        let decided = decide_for(&site, &on_lan(n), &mut Memory::default(), at(100));
        assert_eq!(crate::drain(&site, &node_name(n), &decided).unwrap().kept, 1);
    }
}

#[test]
fn speaker_that_starts_answers_for_a_deleted_eip_outside_all_subnets() {
    let mut site = both();
    site.eips.clear();
    let conditions = [(ADDRESS_ASSIGNED, "AddressNotInEip"), (ANNOUNCED, "Layer2AndBgp")].map(|(kind, reason)| {
        Condition { kind: kind.into(), status: ConditionStatus::True, reason: reason.into(), message: String::new() }
    });
    put_service(&mut site, service("s0", &[ip("203.0.113.7")]).with(|one| one.set_conditions(conditions.into())));

    let found = outcome(&site, on_lan);

    assert_eq!(found.answering, 1);
    assert_eq!(found.advertising, 2);
}
