//! A row for each rule of reservations.

use ironlb_model::{OptIn, Snapshot};

use crate::testing::*;

fn edge(id: &str) -> ironlb_model::Service {
    service(id).with(|s| s.labels = [("tier", "edge")].into())
}

#[test]
fn only_the_services_of_a_reservation_get_its_address() {
    let pool = || eip("a", "10.0.0.1-10.0.0.4").default_eip().reserve("10.0.0.1", for_service("n/web"));
    let by_label =
        || eip("a", "10.0.0.1-10.0.0.4").default_eip().reserve("10.0.0.2-10.0.0.3", for_label(None, "tier", "edge"));

    for (what, pool, services, want) in [
        (
            "by name, though younger",
            pool(),
            vec![service("n/a"), service("n/web").created(9)],
            "n/a 10.0.0.2, n/web 10.0.0.1",
        ),
        ("another namespace is another Service", pool(), vec![service("m/web")], "m/web 10.0.0.2"),
        ("the Service does not exist", pool(), vec![service("n/a"), service("n/b")], "n/a 10.0.0.2, n/b 10.0.0.3"),
        (
            "only on request",
            pool().with(|e| (e.auto_assign, e.is_default) = (false, false)),
            vec![service("n/web")],
            "n/web 10.0.0.1",
        ),
        (
            "not even the default",
            pool().with(|e| e.is_default = false),
            vec![service("n/web"), service("n/a")],
            "n/a 10.0.0.2, n/web 10.0.0.1",
        ),
        (
            "by label, as many as there are",
            by_label(),
            vec![edge("n/a"), edge("n/b"), edge("n/c"), service("n/d")],
            "n/a 10.0.0.2, n/b 10.0.0.3, n/c 10.0.0.1, n/d 10.0.0.4",
        ),
        (
            "by label in one namespace",
            eip("a", "10.0.0.1-10.0.0.4").default_eip().reserve("10.0.0.3", for_label(Some("m"), "tier", "edge")),
            vec![edge("n/a"), edge("m/a")],
            "m/a 10.0.0.3, n/a 10.0.0.1",
        ),
        (
            "a request with the label from another namespace",
            eip("a", "10.0.0.1-10.0.0.4").reserve("10.0.0.3", for_label(Some("m"), "tier", "edge")),
            vec![edge("n/a").requested(&["10.0.0.3"])],
            "n/a -",
        ),
        (
            "by name before by label",
            by_label().reserve("10.0.0.4", for_service("n/a")),
            vec![edge("n/a"), edge("n/b")],
            "n/a 10.0.0.4, n/b 10.0.0.2",
        ),
        (
            "for no Service",
            eip("a", "10.0.0.1-10.0.0.2").default_eip().reserve("10.0.0.1", ironlb_model::Reservee::Unreadable),
            vec![service("n/a"), service("n/b")],
            "n/a 10.0.0.2, n/b -",
        ),
        ("disabled", pool().with(|e| e.disabled = true), vec![service("n/web")], "n/web -"),
        ("a request comes first", pool(), vec![service("n/web").requested(&["10.0.0.3"])], "n/web 10.0.0.3"),
        ("another Eip is named", pool(), vec![service("n/web").eip("b")], "n/web -"),
        (
            "of the other family",
            pool(),
            vec![service("n/web").with(|s| s.families = [ironlb_model::IpFamily::V6].into())],
            "n/web -",
        ),
        ("not ours", pool(), vec![service("n/web").with(|s| s.opt_in = OptIn::Absent)], "n/web -"),
        ("excluded", pool().exclude("10.0.0.1"), vec![service("n/web")], "n/web 10.0.0.2"),
    ] {
        assert_eq!(given(&snapshot(&[pool], &services)), want, "{what}");
    }
}

fn given(snapshot: &Snapshot) -> String {
    let plan = planned(snapshot);
    let text = |id: &ironlb_model::ServiceId| {
        let held: Vec<String> = vips(&plan, &id.to_string()).iter().map(ToString::to_string).collect();
        format!("{id} {}", if held.is_empty() { "-".to_owned() } else { held.join(",") })
    };
    snapshot.services.keys().map(text).collect::<Vec<_>>().join(", ")
}

#[test]
fn refused_request_names_the_reservation() {
    let pool = eip("a", "10.0.0.1-10.0.0.4").default_eip().reserve("10.0.0.1", for_service("n/web"));
    let other = service("n/a").requested(&["10.0.0.1"]).holds(&["10.0.0.2"]);
    let plan = planned(&snapshot(std::slice::from_ref(&pool), &[other]));
    assert_eq!(vips(&plan, "n/a"), ips(&["10.0.0.2"]));
    assert_eq!(reasons(&plan, "n/a"), ["Reserved"]);
    let said = message_of(&plan.services[0].verdict.unmet[0]);
    assert!(said.contains("reserved for other Services in Eip a (spec.reservations[0])"), "{said}");

    let owner = service("n/web").requested(&["10.0.0.1"]);
    assert_eq!(vips(&planned(&snapshot(std::slice::from_ref(&pool), &[owner])), "n/web"), ips(&["10.0.0.1"]));

    // A Service cannot share an address that is reserved for another Service, or get it back after its status was lost.
    let owner = service("n/web").holds(&["10.0.0.1"]);
    let guest = service("n/a").ports(&[81]).requested(&["10.0.0.1"]);
    assert_eq!(reasons(&planned(&snapshot(std::slice::from_ref(&pool), &[owner, guest])), "n/a"), ["Reserved"]);
    let restored = service("n/a").with(|s| s.past.record = record(&["10.0.0.1"]));
    assert_eq!(vips(&planned(&snapshot(&[pool], &[restored])), "n/a"), ips(&["10.0.0.2"]));
}

#[test]
fn reservation_of_a_held_address_moves_no_service_and_is_reported() {
    let pool = eip("a", "10.0.0.1-10.0.0.4").default_eip().reserve("10.0.0.1", for_service("n/web"));
    let holder = service("n/a").holds(&["10.0.0.1"]);
    let owner = service("n/web");
    let late = snapshot(&[pool], &[holder, owner]);

    let plan = planned(&late);

    assert_eq!(vips(&plan, "n/a"), ips(&["10.0.0.1"]));
    assert_eq!(reasons(&plan, "n/a"), ["HeldAgainstReservation"]);
    assert_eq!(vips(&plan, "n/web"), ips(&["10.0.0.2"]), "the Service gets another address at once");
    assert_eq!(reasons(&plan, "n/web"), Vec::<&str>::new(), "the Service gets another address at once");

    // An address that its own Service holds is not reported, and an address without a reservation is not reported
    // either.
    let fine = eip("a", "10.0.0.1-10.0.0.4").default_eip().reserve("10.0.0.1", for_service("n/web"));
    let fine = snapshot(&[fine], &[service("n/web").holds(&["10.0.0.1"]), service("n/a").holds(&["10.0.0.2"])]);
    assert!(reasons(&planned(&fine), "n/web").is_empty());
    assert!(reasons(&planned(&fine), "n/a").is_empty());
}

#[test]
fn reserved_addresses_are_not_free_for_others() {
    let pool =
        || eip("a", "10.0.0.1-10.0.0.4").default_eip().reserve("10.0.0.3-10.0.0.4", for_label(None, "tier", "edge"));
    let services = [service("n/a").holds(&["10.0.0.1"]), service("n/b").holds(&["10.0.0.2"]), service("n/c")];
    let full = snapshot(&[pool()], &services);
    let plan = planned(&full);
    let said = message_of(&plan.services[2].verdict.unmet[0]);
    assert!(said.starts_with("no free address: 2 of 2 in use in Eip a, 2 more reserved (spec.reservations)"), "{said}");
    // The message for other Services does not depend on whether a reserved address is held, so no new Event is sent.
    let mut held = full.clone();
    let one = edge("n/d").holds(&["10.0.0.3"]);
    held.services.insert(one.id.clone(), std::sync::Arc::new(one));
    assert_eq!(planned(&held).verdict(&services[2].id).unwrap().unmet, plan.services[2].verdict.unmet);
}

#[test]
fn reservation_counts_only_in_the_eip_that_has_the_address() {
    let first = eip("first", "10.0.0.1-10.0.0.2").default_eip();
    let second = eip("second", "10.0.0.2-10.0.0.3")
        .with(|e| e.created = ironlb_model::WallTime(5))
        .reserve("10.0.0.2", for_service("n/web"));
    let plan = planned(&snapshot(&[first, second], &[service("n/a"), service("n/b"), service("n/web").created(9)]));
    assert_eq!(vips(&plan, "n/b"), ips(&["10.0.0.2"]));
    assert!(vips(&plan, "n/web").is_empty());
}

#[test]
fn partly_unreadable_eip_allocates_nothing_and_keeps_held_addresses() {
    let pool = eip("a", "10.0.0.1-10.0.0.4").default_eip().with(|e| e.withholds = true);
    let unread = snapshot(&[pool], &[service("n/a").holds(&["10.0.0.1"]), service("n/b")]);
    let plan = planned(&unread);
    assert_eq!(vips(&plan, "n/a"), ips(&["10.0.0.1"]));
    assert_eq!(reasons(&plan, "n/b"), ["EipUnreadable"]);
}
