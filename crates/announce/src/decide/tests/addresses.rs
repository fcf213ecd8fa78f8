//! Which addresses of Services are vips, and to which Eip each belongs.

use super::*;
use crate::site::ServiceWith;

#[test]
fn service_that_is_not_ours_or_is_deleted_has_no_vip() {
    for change in [
        (|s| s.deleting = true) as fn(&mut Service),
        |s| s.is_load_balancer = false,
        |s| s.opt_in = OptIn::Absent,
        |s| s.load_balancer_class = Some("other".to_owned()),
        |s| s.ingress.clear(),
    ] {
        let mut site = site(1, 1);
        site.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
        edit_service(&mut site, "s0", change);
        let found = decide_at(0, 1, &site);
        assert!(found.layer2.is_empty());
        assert!(found.withheld.is_empty());
    }
}

#[test]
fn vip_of_a_deleted_eip_keeps_its_last_settings() {
    let mut site = site(1, 1);
    edit_eip(&mut site, |e| e.announcement = Announcement::Vip);
    let mut memory = Memory::default();
    let seen = crate::full_step(&site, &view(0, 1), &mut memory, NOW);
    site.eips.clear();
    let found = crate::full_step(&site, &view(0, 1), &mut memory, NOW).announcements;
    assert_eq!(found.layer2[&vip(0)], seen.announcements.layer2[&vip(0)]);
    assert_eq!(found.interfaces, ["eth0".into()].into(), "speakers still hear each other there");
    assert_eq!(decide_at(0, 1, &site).withheld.get(&vip(0)), Some(&WithholdCause::NoPool), "the Eip was never seen");
}

#[test]
fn a_vip_outside_every_spec_belongs_to_the_eip_that_lists_it() {
    let mut site = site(1, 1);
    let vip = ip("203.0.113.7");
    put_service(&mut site, service("s0", &[vip]));
    assert_eq!(decide_at(0, 1, &site).withheld.get(&vip), Some(&WithholdCause::NoPool));
    let mut lists = eip("lists", "198.51.100.0/24");
    lists.status.used.insert(vip, [ServiceId::new("default", "s0")].into());
    site.eips.insert("lists".into(), lists.into());
    let found = decide_at(0, 1, &site);
    assert_eq!(found.layer2.get(&vip).unwrap().eip.as_str(), "lists");
}

#[test]
fn first_of_overlapping_eips_counts() {
    let mut site = site(1, 1);
    let mut younger = eip("a-younger", "10.0.0.0/30");
    younger.created = WallTime(1_800_000_000);
    site.eips.insert("a-younger".into(), younger.into());
    assert_eq!(decide_at(0, 1, &site).layer2.get(&vip(0)).unwrap().eip.as_str(), "pool");
    let accepted = |status| Condition { kind: "Accepted".into(), status, reason: "".into(), message: String::new() };
    let younger = Arc::make_mut(site.eips.get_mut(&"a-younger".into()).unwrap());
    younger.status.conditions.push(accepted(ConditionStatus::True));
    assert_eq!(decide_at(0, 1, &site).layer2.get(&vip(0)).unwrap().eip.as_str(), "a-younger");
}

/// An older Eip with another protocol grows over the Eip from which the Service got its address.
#[test]
fn an_eip_that_grows_does_not_change_how_a_held_address_is_announced() {
    let mut site = site(1, 1);
    let mut older = eip("older", "10.0.0.0/24");
    older.created = WallTime(1);
    older.announcement = Announcement::Bgp;
    site.eips.insert("older".into(), older.into());
    assert!(decide_at(0, 1, &site).layer2.is_empty(), "no Eip lists the address yet");
    edit_eip(&mut site, |e| {
        e.status.used.insert(vip(0), [ServiceId::new("default", "s0")].into());
    });
    assert_eq!(decide_at(0, 1, &site).layer2.get(&vip(0)).unwrap().eip.as_str(), "pool");
}

#[test]
fn older_of_two_services_with_one_port_is_served() {
    let mut site = site(2, 0);
    for (name, created, node) in [("a", 20, 0), ("b", 10, 1)] {
        let service = Service { created: WallTime(created), ..service(name, &[vip(0)]) };
        put_service(&mut site, Service { traffic_policy: TrafficPolicy::Local, ..service });
        put_endpoints(&mut site, name, &[node]);
    }

    assert_eq!(owners(&site, vip(0), &views(2)), [node_name(1)], "the node with the endpoint of the older Service");
    let found = decide_at(1, 2, &site);
    assert_eq!(found.layer2.get(&vip(0)).unwrap().service.name.as_str(), "b");
    let reported: Vec<&str> = found.report.withheld.iter().map(|w| w.reason.as_str()).collect();
    assert_eq!(reported, ["PortConflict"]);
    assert!(decide_at(0, 2, &site).report.withheld.is_empty(), "one node reports");

    // The Service got the address later, so it counts as the newer one, whatever its age.
    edit_service(&mut site, "b", |s| s.past.trusted.assigned_at = Some(WallTime(30)));
    assert_eq!(owners(&site, vip(0), &views(2)), [node_name(0)]);

    // Another program wrote the address into the status of one Service.
    edit_service(&mut site, "a", |s| s.past.record.addresses.clear());
    assert_eq!(owners(&site, vip(0), &views(2)), [node_name(1)]);

    edit_service(&mut site, "a", |s| s.has_openelb_finalizer = true);
    assert_eq!(
        owners(&site, vip(0), &views(2)),
        [node_name(0)],
        "OpenELB gave the Service the address before ironlb ran"
    );
}

/// Sets the condition by which the controller reports whether the Service has its address.
fn set_assigned(service: &mut Service, status: ConditionStatus) {
    service.set_conditions(vec![Condition {
        kind: ADDRESS_ASSIGNED.into(),
        status,
        reason: "".into(),
        message: String::new(),
    }]);
}

#[test]
fn only_addresses_from_ironlb_or_openelb_are_announced() {
    struct Row {
        what: &'static str,
        change: fn(&mut Service),
        is_announced: bool,
    }
    let rows = [
        Row { what: "ironlb gave it", change: |_| {}, is_announced: true },
        Row { what: "another load balancer gave it", change: |s| s.past.record.addresses.clear(), is_announced: false },
        Row {
            what: "OpenELB gave it",
            change: |s| (s.past.record.addresses, s.has_openelb_finalizer) = (vec![].into(), true),
            is_announced: true,
        },
        Row {
            what: "another gave a second one",
            change: |s| s.ingress.insert(0, IngressAddress::Ip(vip(9))),
            is_announced: true,
        },
        Row {
            what: "the annotation was removed",
            change: |s| {
                s.past.record.addresses.clear();
                set_assigned(s, ConditionStatus::True);
            },
            is_announced: true,
        },
        Row {
            what: "the annotation was changed",
            change: |s| {
                s.past.record = ironlb_model::Record::of([vip(9)]);
                set_assigned(s, ConditionStatus::True);
            },
            is_announced: true,
        },
        Row {
            what: "the controller says that another gave it",
            change: |s| {
                s.past.record = ironlb_model::Record::of([vip(9)]);
                set_assigned(s, ConditionStatus::False);
            },
            is_announced: false,
        },
    ];

    for Row { what, change, is_announced } in rows {
        let mut site = site(1, 1);
        edit_service(&mut site, "s0", change);

        let announced: Vec<IpAddr> = decide_at(0, 1, &site).layer2.into_keys().collect();
        assert_eq!(announced, if is_announced { vec![vip(0)] } else { vec![] }, "{what}");
    }
}

#[test]
fn an_assigned_service_is_not_announced_before_its_eip_is_seen() {
    let mut site = site(1, 1);
    site.eips.clear();

    edit_service(&mut site, "s0", |service| set_assigned(service, ConditionStatus::True));

    assert_eq!(reason_at(0, 1, &site), "NoPool");
}
