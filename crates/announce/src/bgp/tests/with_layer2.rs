//! Eips with `bgp.enabled`.

use ironlb_model::well_known::condition::ANNOUNCED;
use ironlb_model::{ADDRESS_ASSIGNED, Condition, ConditionStatus, InterfaceChoice, MacAddr, Service};

use super::*;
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
fn outcome(site: &Snapshot, view: impl Fn(u32) -> LocalView) -> (usize, usize, Vec<String>) {
    let all = [0, 1].map(|n| decide_for(site, &view(n), &mut Memory::default(), at(100)));
    let reasons = all.iter().flat_map(|one| &one.report.withheld).map(|withheld| withheld.reason.clone());
    let advertising = all.iter().map(|one| one.report.bgp.advertised.len()).sum();
    (all.iter().map(|one| one.layer2.len()).sum(), advertising, reasons.collect())
}

fn without_interface(site: &mut Snapshot) {
    edit_eip(site, |eip| eip.interface = InterfaceChoice::Named("missing".into()));
}

#[test]
fn each_protocol_fails_alone_and_its_reason_is_reported_once() {
    type Row = (&'static str, fn(&mut Snapshot), usize, usize, &'static [&'static str]);
    let local = |site: &mut Snapshot| {
        edit_service(site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
        put_endpoints(site, "s0", &[1]);
    };
    let rows: [Row; 6] = [
        ("both work", |_| (), 1, 2, &[]),
        ("policy Local", local, 1, 1, &[]),
        ("no BgpConf", |site| site.bgp_confs.clear(), 1, 0, &["BgpNotConfigured"]),
        ("no BgpPeer", |site| site.bgp_peers.clear(), 1, 0, &["NoBgpPeer"]),
        ("no interface", without_interface, 0, 2, &["InterfaceNotFound"]),
        ("no endpoints", |site| put_endpoints(site, "s0", &[]), 0, 0, &["NoEndpoints"]),
    ];
    for (name, change, answering, advertising, reasons) in rows {
        let mut site = both();
        change(&mut site);
        let found = outcome(&site, on_lan);
        assert!((found.0, found.1) == (answering, advertising) && found.2 == reasons, "{name}: {found:?}");
    }
}

#[test]
fn new_vip_is_advertised_after_its_probe_or_if_no_node_can_probe() {
    let mut site = both();
    edit_service(&mut site, "s0", |service| service.record.unannounced = [vip(0)].into());
    assert_eq!(outcome(&site, on_lan).1, 0, "the probe runs");
    let used = |n| LocalView { used: (n == 0).then(|| (vip(0), MacAddr([2; 6]))).into_iter().collect(), ..on_lan(n) };
    assert_eq!(outcome(&site, used).1, 0, "one node has found another host");
    assert_eq!(outcome(&site, |n| LocalView { owners: [(vip(0), node_name(1))].into(), ..on_lan(n) }).1, 2);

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
        *service = Service { conditions, ..service.clone() }.trimmed().unwrap();
    });
    assert_eq!(outcome(&site, on_lan), (1, 2, Vec::new()));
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
