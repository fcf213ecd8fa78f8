//! `announcedServiceSelectors`: what the controller marks, what a Service shows, and what a new speaker makes of it.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_diagnose::overview;
use ironlb_ipam::Overlay;
use ironlb_model::well_known::condition::ANNOUNCED;
use ironlb_model::{
    Advertisement, AnnouncedServices, Condition, ConditionStatus, Eip, FamilyPolicy, OptIn, Reason, Record, Selector,
    Service, Snapshot,
};

use crate::step;
use crate::testing::*;

const RANGE: &str = "10.0.0.1-10.0.0.9";
const FIRST: &str = "10.0.0.1";

fn with_label() -> AnnouncedServices {
    let selector = |value: &str| Selector::labels([("announce".to_owned(), value.to_owned())].into());
    AnnouncedServices::Matching(vec![selector("always"), selector("yes")])
}

fn pool(name: &str, range: &str, announced_services: AnnouncedServices) -> Eip {
    Eip { announced_services, ..eip(name, range).default_eip() }
}

fn add_label(service: &mut Service) {
    service.labels = [("announce", "yes")].into_iter().collect();
}

/// These Services after the controller has written them, beside an Eip that announces those with the label.
fn settled(services: &[Service]) -> Snapshot {
    let mut site = snapshot(&[pool("a", RANGE, with_label())], services);
    add_speaker(&mut site, "n1", &[], &[]);
    run_controller(&mut site);
    site
}

fn run_controller(site: &mut Snapshot) {
    settle(site, &mut memory(), seconds(1));
}

fn edit_eip(site: &mut Snapshot, change: impl FnOnce(&mut Eip)) {
    change(Arc::make_mut(site.eips.get_mut(&"a".into()).unwrap()));
}

fn edit_service(site: &mut Snapshot, id: &str, change: impl FnOnce(&mut Service)) {
    change(Arc::make_mut(site.services.get_mut(&service(id).id).unwrap()));
}

fn add_service(site: &mut Snapshot, service: Service) {
    site.services.insert(service.id.clone(), Arc::new(service));
}

fn announced<'a>(site: &'a Snapshot, id: &str) -> &'a Condition {
    site.services[&service(id).id].shown_condition(ANNOUNCED).unwrap()
}

/// The vips of a speaker that has just started, each with true if it needs a probe.
fn vips_of_speaker(site: &Snapshot) -> Vec<(IpAddr, bool)> {
    let mut seen = site.clone();
    let trimmed = site.services.values().filter_map(|service| Service::clone(service).trimmed());
    seen.services = trimmed.map(|service| (service.id.clone(), Arc::new(service))).collect();
    let seen = seen.map_reports(|report| report.into());
    let seen = seen.unreduced();
    let vips = ironlb_announce::Vips::of(&seen).all;
    vips.values().map(|vip| (vip.address, vip.is_new)).collect()
}

fn addresses_of_speaker(site: &Snapshot) -> Vec<IpAddr> {
    vips_of_speaker(site).into_iter().map(|(address, _)| address).collect()
}

#[test]
fn first_write_has_the_address_and_its_mark() {
    let hidden = service("n/hidden").created(1).with(|s| s.is_always_announced = true);
    let site = snapshot(&[pool("a", RANGE, with_label())], &[hidden, service("n/public").created(2).with(add_label)]);
    let mut memory = memory();

    let first = step(&site, &mut memory, seconds(1));
    let site = carried_out(&site, &first, &mut memory, seconds(1));

    assert_eq!(vips(&first.plan, "n/hidden"), ips(&[FIRST]));
    assert_eq!(addresses_of_speaker(&site), ips(&["10.0.0.2"]));
    assert_eq!(announced(&site, "n/hidden").status, ConditionStatus::False);
    assert_eq!(announced(&site, "n/hidden").reason, Reason::AddressHidden);
}

#[test]
fn hidden_address_causes_no_warning_and_no_alert() {
    let mut site = snapshot(&[pool("a", RANGE, with_label())], &[service("n/hidden")]);

    let steps = settle(&mut site, &mut memory(), seconds(1));

    assert_eq!(warnings(&steps).next(), None);
    let all = overview(&site, &planned(&site), &Overlay::default(), &[]);
    assert_eq!(all.unannounced_addresses().count(), 0);
}

#[test]
fn address_is_probed_when_the_label_arrives_unless_it_was_announced_before() {
    let mut site = settled(&[service("n/s")]);

    edit_service(&mut site, "n/s", add_label);
    run_controller(&mut site);
    assert_eq!(vips_of_speaker(&site), [(ip(FIRST), true)]);

    add_speaker(&mut site, "n1", &[(FIRST, "eth0")], &[]);
    run_controller(&mut site);
    edit_service(&mut site, "n/s", |s| s.labels = Default::default());
    run_controller(&mut site);
    assert_eq!(vips_of_speaker(&site), []);

    add_speaker(&mut site, "n1", &[], &[]);
    edit_service(&mut site, "n/s", add_label);
    run_controller(&mut site);
    assert_eq!(vips_of_speaker(&site), [(ip(FIRST), false)]);
}

#[test]
fn kubectl_replace_does_not_change_whether_a_hidden_address_is_probed() {
    for (name, one, is_probed) in [("new", service("n/s"), true), ("adopted", service("n/s").holds(&[FIRST]), false)] {
        let mut site = settled(&[one]);

        edit_service(&mut site, "n/s", remove_marks);
        edit_service(&mut site, "n/s", add_label);
        run_controller(&mut site);

        assert_eq!(vips_of_speaker(&site), [(ip(FIRST), is_probed)], "{name}");
    }
}

#[test]
fn mark_outlasts_edits_of_the_eip_and_of_the_annotations() {
    type Edit = fn(&mut Snapshot);
    let edits: [(&str, Edit); 3] = [
        ("deleted Eip", |site| site.eips.clear()),
        ("shrunk Eip", |site| {
            let smaller = eip("a", "10.0.0.9");
            edit_eip(site, |eip| (eip.pool, eip.span) = (smaller.pool, smaller.span));
        }),
        ("opt-out without a record, and back", |site| {
            site.eips.clear();
            let before = Service::clone(&site.services[&service("n/hidden").id]);
            edit_service(site, "n/hidden", |s| (s.opt_in, s.past.record) = (OptIn::Other, Record::default()));
            run_controller(site);
            edit_service(site, "n/hidden", |s| (s.opt_in, s.past.record) = (before.opt_in, before.past.record));
        }),
    ];
    for (what, edit) in edits {
        let mut site = settled(&[service("n/hidden").created(1), service("n/public").created(2).with(add_label)]);

        edit(&mut site);
        run_controller(&mut site);

        assert_eq!(addresses_of_speaker(&site), ips(&["10.0.0.2"]), "{what}");
        assert_eq!(announced(&site, "n/hidden").reason, Reason::AddressHidden, "{what}");
    }
}

#[test]
fn mark_and_peers_are_both_kept_after_the_eip_is_deleted() {
    let mut site = settled(&[service("n/s")]);
    let private = Advertisement { peers: Some(["inside".to_owned()].into()), ..Advertisement::default() };
    edit_eip(&mut site, |eip| eip.bgp_enabled = Some(true));
    edit_eip(&mut site, |eip| eip.routes.advertisements = vec![private.clone()]);
    run_controller(&mut site);

    site.eips.clear();
    run_controller(&mut site);

    let shown = &site.services[&service("n/s").id];
    assert!(shown.past.marks(ip(FIRST)).is_hidden);
    assert_eq!(shown.past.trusted.restrictions(ip(FIRST)).unwrap().routes().advertisements, [private]);
}

#[test]
fn invalid_selector_changes_no_address_and_hides_a_new_one() {
    let mut site = settled(&[service("n/hidden").created(1), service("n/public").created(2).with(add_label)]);
    edit_eip(&mut site, |eip| eip.announced_services = AnnouncedServices::Unreadable);

    edit_service(&mut site, "n/hidden", add_label);
    edit_service(&mut site, "n/public", |s| s.labels = Default::default());
    add_service(&mut site, service("n/new").with(add_label));
    run_controller(&mut site);

    assert_eq!(addresses_of_speaker(&site), ips(&["10.0.0.2"]));
    assert_eq!(announced(&site, "n/new").reason, Reason::AddressHidden);
}

#[test]
fn cleared_addresses_come_back_as_they_were_while_a_selector_is_invalid() {
    let mut site = settled(&[service("n/hidden").created(1), service("n/public").created(2).with(add_label)]);
    edit_eip(&mut site, |eip| eip.announced_services = AnnouncedServices::Unreadable);

    for id in ["n/hidden", "n/public"] {
        edit_service(&mut site, id, |s| s.ingress.clear());
    }
    run_controller(&mut site);

    assert_eq!(addresses_of_speaker(&site), ips(&["10.0.0.2"]));
}

#[test]
fn address_from_a_backup_is_hidden_while_a_selector_is_invalid() {
    let restored = service("n/s").with(|s| s.past.record = record(&[FIRST]));
    let mut site = snapshot(&[pool("a", RANGE, AnnouncedServices::Unreadable)], &[restored]);

    run_controller(&mut site);

    assert_eq!(addresses_of_speaker(&site), ips(&[]));
    assert_eq!(announced(&site, "n/s").reason, Reason::AddressHidden);
}

#[test]
fn sharer_whose_write_is_in_flight_leaves_the_address_hidden_while_a_selector_is_invalid() {
    let mut site = settled(&[service("n/first").requested(&[FIRST]).ports(&[80])]);
    edit_eip(&mut site, |eip| eip.announced_services = AnnouncedServices::Unreadable);
    add_service(&mut site, service("n/second").requested(&[FIRST]).ports(&[81]));
    let mut memory = memory();

    let first = step(&site, &mut memory, seconds(1));
    let second = step(&site, &mut memory, seconds(1));

    assert_eq!(vips(&first.plan, "n/second"), ips(&[FIRST]));
    assert!(second.plan.services.iter().all(|entry| entry.verdict.vips[0].is_hidden));
}

#[test]
fn shared_address_is_announced_while_any_of_its_services_matches() {
    let sharer = |id: &str, port: u16| service(id).requested(&[FIRST]).ports(&[port]);
    let mut site = settled(&[sharer("n/one", 80), sharer("n/other", 81)]);
    assert_eq!(addresses_of_speaker(&site), ips(&[]));

    edit_service(&mut site, "n/other", add_label);
    add_speaker(&mut site, "n1", &[(FIRST, "eth0")], &[]);
    let marked = Service::clone(&site.services[&service("n/one").id]);
    run_controller(&mut site);
    assert_eq!(announced(&site, "n/one").reason, Reason::Layer2);
    assert_eq!(announced(&site, "n/other").reason, Reason::Layer2);

    // The write of one Service may be late.
    add_service(&mut site, marked);
    assert_eq!(addresses_of_speaker(&site), ips(&[FIRST]));

    site.services.remove(&service("n/other").id);
    run_controller(&mut site);
    assert_eq!(addresses_of_speaker(&site), ips(&[]));
}

#[test]
fn problem_of_another_address_comes_before_the_hidden_one() {
    const V6: &str = "fd00::1";
    let eips = [pool("a", RANGE, with_label()), pool("b", V6, AnnouncedServices::All)];
    for (answers, withheld, reason) in [
        (&[(V6, "eth0")][..], &[][..], Reason::AddressHidden),
        (&[], &[], Reason::NotYetAnnounced),
        (&[], &[(V6, "NoEndpoints", "no pod is ready")], Reason::NoEndpoints),
    ] {
        let mut site = snapshot(&eips, &[service("n/s").dual(FamilyPolicy::RequireDualStack)]);
        add_speaker(&mut site, "n1", answers, withheld);

        run_controller(&mut site);

        assert_eq!(addresses_of_speaker(&site), ips(&[V6]));
        assert_eq!(announced(&site, "n/s").reason, reason);
    }
}

#[test]
fn address_beside_an_external_one_outlives_its_eip() {
    let external = eip("external", "fd00::1").with(|eip| {
        (eip.announcement, eip.bgp_enabled) = (ironlb_model::Announcement::Bgp, Some(false));
    });
    let routed = eip("a", RANGE).with(|eip| eip.announcement = ironlb_model::Announcement::Bgp);
    let deletions = [&["a"][..], &["a", "external"]];
    for (own, deleted) in [eip("a", RANGE), routed].iter().flat_map(|own| deletions.map(|deleted| (own, deleted))) {
        let dual = service("n/s").dual(FamilyPolicy::RequireDualStack).eip("a,external");
        let mut site = snapshot(&[own.clone(), external.clone()], &[dual]);
        add_node(&mut site, "n1", "10.0.0.200", &[("eth0", &["10.0.0.200/24", "fd00::200/64"])]);
        let report = Arc::make_mut(site.speakers.values_mut().next().unwrap());
        if own.in_bgp() {
            (report.bgp.advertised, report.bgp.advertised_count) = ([ip(FIRST)].into(), 1);
        } else {
            (report.owned, report.owned_count) = ([(ip(FIRST), "eth0".into())].into(), 1);
        }
        run_controller(&mut site);
        assert_eq!(announced(&site, "n/s").reason, "External");

        site.eips.retain(|name, _| !deleted.contains(&name.as_str()));
        run_controller(&mut site);

        assert_eq!(addresses_of_speaker(&site), ips(&[FIRST]), "{:?}, {deleted:?}", own.announcement);
    }
}
