//! A row for each rule of quotas.

use crate::testing::*;

#[test]
fn quota_refuses_new_addresses_and_takes_none_away() {
    struct Row {
        what: &'static str,
        limit: u64,
        services: Vec<ironlb_model::Service>,
        held: Vec<std::net::IpAddr>,
        causes: Vec<&'static str>,
    }

    let pool = |limit| eip("a", "10.0.0.1-10.0.0.9").default_eip().quota(limit);
    let holds = |id: &str, address: &str| service(id).holds(&[address]);

    for Row { what, limit, services, held, causes } in [
        Row {
            what: "below",
            limit: 2,
            services: vec![holds("n/a", "10.0.0.1"), service("n/s")],
            held: ips(&["10.0.0.2"]),
            causes: vec![],
        },
        Row {
            what: "at it",
            limit: 1,
            services: vec![holds("n/a", "10.0.0.1"), service("n/s")],
            held: vec![],
            causes: vec!["QuotaExceeded"],
        },
        Row {
            what: "another namespace's do not count",
            limit: 1,
            services: vec![holds("m/a", "10.0.0.1"), service("n/s")],
            held: ips(&["10.0.0.2"]),
            causes: vec![],
        },
        Row {
            what: "none at all",
            limit: 0,
            services: vec![service("n/s")],
            held: vec![],
            causes: vec!["QuotaExceeded"],
        },
        Row {
            what: "live holders stay",
            limit: 0,
            services: vec![holds("n/s", "10.0.0.1")],
            held: ips(&["10.0.0.1"]),
            causes: vec![],
        },
        Row {
            what: "within one plan",
            limit: 1,
            services: vec![service("n/a"), service("n/s").created(1)],
            held: vec![],
            causes: vec!["QuotaExceeded"],
        },
        Row {
            what: "a request as well",
            limit: 1,
            services: vec![holds("n/a", "10.0.0.1"), service("n/s").requested(&["10.0.0.5"])],
            held: vec![],
            causes: vec!["QuotaExceeded"],
        },
        Row {
            what: "a shared one counts once",
            limit: 1,
            services: vec![
                holds("n/a", "10.0.0.1").requested(&["10.0.0.1"]).ports(&[81]),
                service("n/s").requested(&["10.0.0.1"]),
            ],
            held: ips(&["10.0.0.1"]),
            causes: vec![],
        },
        Row {
            what: "an address shared with another namespace counts for both",
            limit: 1,
            services: vec![
                holds("m/a", "10.0.0.1").ports(&[81]),
                holds("n/b", "10.0.0.2"),
                service("n/s").requested(&["10.0.0.1"]),
            ],
            held: vec![],
            causes: vec!["QuotaExceeded"],
        },
        Row {
            what: "a move is no addition",
            limit: 1,
            services: vec![holds("n/s", "10.0.0.1").requested(&["10.0.0.5"])],
            held: ips(&["10.0.0.5"]),
            causes: vec![],
        },
        Row {
            what: "unless another of the namespace keeps the old one",
            limit: 1,
            services: vec![holds("n/a", "10.0.0.1").ports(&[81]), holds("n/s", "10.0.0.1").requested(&["10.0.0.5"])],
            held: ips(&["10.0.0.1"]),
            causes: vec!["QuotaExceeded", "SharedByOlderRule"],
        },
        Row {
            what: "what was held before a status was lost",
            limit: 1,
            services: vec![holds("n/a", "10.0.0.1"), service("n/s").with(|s| s.past.record = record(&["10.0.0.5"]))],
            held: vec![],
            causes: vec!["QuotaExceeded"],
        },
    ] {
        let plan = planned(&snapshot(&[pool(limit)], &services));

        assert_eq!(vips(&plan, "n/s"), held, "{what}");
        assert_eq!(reasons(&plan, "n/s"), causes, "{what}");
    }
}

#[test]
fn message_has_the_number_of_addresses_and_the_limit() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").default_eip().quota(1);
    let services = [service("n/a").holds(&["10.0.0.1"]), service("n/b").holds(&["10.0.0.2"]), service("n/s")];
    let plan = planned(&snapshot(&[pool], &services));
    let said = message_of(&plan.services[2].verdict.unmet[0]);
    assert!(said.starts_with("namespace n has 2 addresses from Eip a, which allows 1;"), "{said}");
}

#[test]
fn other_eip_without_quota_is_used_and_reservation_comes_first() {
    let pool = |name: &str, addresses: &str| eip(name, addresses).for_namespace("n");
    let first = pool("a", "10.0.0.1-10.0.0.9").quota(0);
    let plan =
        planned(&snapshot(&[first.clone(), pool("b", "10.0.1.1")], &[service("n/s"), service("n/t").created(1)]));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.1.1"]));
    assert_eq!(reasons(&plan, "n/t"), ["QuotaExceeded"], "the user can change the quota");

    let reserved = first.reserve("10.0.0.7", for_service("n/s"));
    for one in [service("n/s"), service("n/s").requested(&["10.0.0.7"])] {
        assert_eq!(vips(&planned(&snapshot(std::slice::from_ref(&reserved), &[one])), "n/s"), ips(&["10.0.0.7"]));
    }
}

#[test]
fn address_that_is_reserved_for_its_holder_does_not_count() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").quota(1).reserve("10.0.0.9", for_service("n/a"));
    for (what, first, want) in [
        ("held", service("n/a").holds(&["10.0.0.9"]), &["10.0.0.1"][..]),
        ("allocated in the same plan", service("n/a"), &["10.0.0.1"]),
        ("held against the reservation", service("n/b").holds(&["10.0.0.9"]), &[]),
    ] {
        let plan = planned(&snapshot(std::slice::from_ref(&pool), &[first, service("n/s")]));

        assert_eq!(vips(&plan, "n/s"), ips(want), "{what}");
    }
}

#[test]
fn address_counts_whoever_serves_it() {
    let of_other_class = service("n/a").holds(&["10.0.0.1"]).with(|s| s.load_balancer_class = Some("other".to_owned()));
    let mut site = snapshot(&[eip("a", "10.0.0.1-10.0.0.9").default_eip().quota(1)], &[]);
    let object = "DaemonSet metallb-system/speaker".to_owned();
    let product = ironlb_model::Product::MetalLb;
    site.other_load_balancers.push(ironlb_model::OtherLoadBalancer { product, object, serves_classless: true });
    let classless = service("n/a").holds(&["10.0.0.1"]);
    let ours = service("n/b").with(|s| s.load_balancer_class = Some("ironlb.io/ironlb".to_owned()));

    for holder in [of_other_class, classless] {
        site.services = snapshot(&[], &[holder.clone(), ours.clone()]).services;

        assert_eq!(reasons(&planned(&site), "n/b"), ["QuotaExceeded"], "{holder:?}");
    }
}

#[test]
fn address_outside_a_changed_range_counts_and_can_move() {
    const OLD: &str = "10.9.0.1";
    const NEW: &str = "10.0.0.5";
    let other = |id: &str, address: &str| service(id).holds(&[address]).key("k").ports(&[81]);
    let moving = || service("n/s").holds(&[OLD]).key("k").requested(&[NEW]);

    for (what, limit, services, want) in [
        ("it counts", 1, vec![other("n/a", OLD), service("n/s")], &[][..]),
        ("only for its namespace", 1, vec![other("m/a", OLD), service("n/s")], &["10.0.0.1"]),
        ("a move", 1, vec![moving()], &[NEW]),
        ("a move above the quota", 1, vec![other("n/a", "10.0.0.1"), moving()], &[NEW]),
        ("the first of a shared address", 1, vec![other("n/a", OLD), moving()], &[NEW]),
        ("the last of a shared address", 1, vec![other("n/a", NEW), moving()], &[NEW]),
        ("beside another move", 2, vec![other("n/a", OLD), other("n/b", "10.0.0.1"), moving()], &[NEW]),
        ("a shared address does not multiply", 1, vec![other("n/a", OLD), other("n/b", "10.0.0.1"), moving()], &[OLD]),
    ] {
        let holders = services.iter().filter(|one| one.has_in_status(ip(OLD))).map(|one| one.id.to_string());
        let pool = eip("a", "10.0.0.1-10.0.0.9").quota(limit).used(&[(OLD, &Vec::from_iter(holders).join(";"))]);

        let plan = planned(&snapshot(&[pool], &services));

        assert_eq!(vips(&plan, "n/s"), ips(want), "{what}");
    }
}
