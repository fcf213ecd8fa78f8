//! One row for each reason why a Service keeps or loses an address.

use ironlb_model::{
    Allocated, Eip, IngressAddress, OptIn, OtherLoadBalancer, Pool, Product, Reason, Service, ServiceId, Snapshot,
};

use crate::testing::*;
use crate::verdict::{Verdict, VerdictKind};

fn kind(snapshot: &Snapshot, id: &str) -> VerdictKind {
    planned(snapshot).verdict(&ServiceId::parse(id).unwrap()).unwrap().kind()
}

/// A change of an Eip, with its name.
type EipChange = (&'static str, fn(&mut Eip));

#[test]
fn held_address_stays_after_any_change_of_its_eip() {
    let changes: [EipChange; 9] = [
        ("disabled", |e| e.disabled = true),
        ("deleting", |e| e.deleting = true),
        ("bound to others", |e| {
            e.namespaces.insert("elsewhere".into());
        }),
        ("enforced", |e| {
            e.namespaces.insert("elsewhere".into());
            e.enforce_selectors = Some(true);
        }),
        ("only on request", |e| e.auto_assign = false),
        ("excluded", |e| e.pool = Pool::new(&ranges("10.0.0.1-10.0.0.9"), &ranges("10.0.0.5"))),
        ("shrunk", |e| {
            e.span = Pool::new(&ranges("10.0.0.1-10.0.0.2"), &[]);
            e.pool = e.span.clone();
        }),
        ("unreadable", |e| {
            e.span = Pool::default();
            e.pool = e.span.clone();
        }),
        ("of less priority", |e| e.priority = 1000),
    ];
    let better = eip("better", "10.1.0.0/24").default_eip().with(|e| e.priority = -1);

    for named in [None, Some("a")] {
        let mut held = service("n/s").holds(&["10.0.0.5"]).with(|s| s.past.record = record(&["10.0.0.5"]));
        held.wanted_eip = named.map(Into::into);
        for (what, change) in &changes {
            let pool = eip("a", "10.0.0.1-10.0.0.9").used(&[("10.0.0.5", "n/s")]).with(change);
            let snapshot = snapshot(&[pool, better.clone()], std::slice::from_ref(&held));

            assert_eq!(vips(&planned(&snapshot), "n/s"), ips(&["10.0.0.5"]), "{what}, named: {named:?}");
            assert_eq!(kind(&snapshot, "n/s"), VerdictKind::Keep);
        }

        let mut gone = snapshot(std::slice::from_ref(&better), std::slice::from_ref(&held));
        assert_eq!(vips(&planned(&gone), "n/s"), ips(&["10.0.0.5"]), "the Eip is gone, named: {named:?}");
        assert!(reasons(&planned(&gone), "n/s").contains(&"PoolMissing"));

        gone.eips.clear();
        assert_eq!(vips(&planned(&gone), "n/s"), ips(&["10.0.0.5"]), "every Eip is gone");
    }
}

#[test]
fn address_outside_its_eip_is_kept_and_reported() {
    let shrunk = eip("a", "10.0.0.1-10.0.0.2").used(&[("10.0.0.5", "n/s")]);
    let plan = planned(&snapshot(&[shrunk], &[service("n/s").holds(&["10.0.0.5"])]));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.5"]));
    assert_eq!(reasons(&plan, "n/s"), ["HeldOutsideEip"]);
    assert_eq!(plan.services[0].verdict.vips[0].eip, Some("a".into()));
}

#[test]
fn only_a_change_by_the_user_moves_an_address() {
    struct Row {
        what: &'static str,
        one: Service,
        want: &'static str,
        released: bool,
    }

    let eips = [eip("a", "10.0.0.1-10.0.0.9").default_eip(), eip("b", "10.0.1.1-10.0.1.9")];
    let held = || {
        service("n/s").holds(&["10.0.0.5"]).with(|s| {
            s.past.record = record(&["10.0.0.5"]);
        })
    };

    for Row { what, one, want, released } in [
        Row { what: "nothing", one: held(), want: "10.0.0.5", released: false },
        Row { what: "the request it has", one: held().requested(&["10.0.0.5"]), want: "10.0.0.5", released: false },
        Row { what: "the Eip it is from", one: held().eip("a"), want: "10.0.0.5", released: false },
        Row { what: "another address", one: held().requested(&["10.0.0.7"]), want: "10.0.0.7", released: true },
        Row { what: "another Eip", one: held().eip("b"), want: "10.0.1.1", released: true },
        Row {
            what: "another of another Eip",
            one: held().eip("b").requested(&["10.0.1.4"]),
            want: "10.0.1.4",
            released: true,
        },
    ] {
        let plan = planned(&snapshot(&eips, &[one]));

        assert_eq!(vips(&plan, "n/s"), ips(&[want]), "{what}");
        assert_eq!(
            crate::testing::released(&plan.services[0].verdict),
            if released { ips(&["10.0.0.5"]) } else { vec![] },
            "{what}"
        );
    }
}

/// Two Eips exchange their addresses. The Service holds 10.0.0.5, which is in Eip b now.
#[test]
fn address_stays_if_its_range_moves_to_another_eip() {
    let eips = [eip("a", "10.0.1.1-10.0.1.9"), eip("b", "10.0.0.1-10.0.0.9")];
    let held = |record: Option<&str>, named: &str| {
        service("n/s").holds(&["10.0.0.5"]).eip(named).with(|s| {
            let ip = ip("10.0.0.5");
            let entry = |eips: &str| Allocated { ip, requested_eip: (!eips.is_empty()).then(|| eips.into()) };
            s.past.record.addresses.extend(record.map(entry));
            s.eip_label = Some("b".into());
        })
    };

    for (what, one, want, reason) in [
        ("the Service still names the old Eip", held(Some("a"), "a"), "10.0.0.5", "HeldInOtherEip"),
        ("the old Eip is gone", held(Some("gone"), "gone"), "10.0.0.5", "HeldInOtherEip"),
        ("the record is lost", held(None, "a"), "10.0.0.5", "HeldInOtherEip"),
        (
            "the record is a copy for other addresses",
            held(Some("b"), "a").with(|s| s.past.record.addresses[0].ip = ip("10.0.0.6")),
            "10.0.0.5",
            "HeldInOtherEip",
        ),
        ("the order of the names has changed", held(Some("a,gone"), "gone, a"), "10.0.0.5", "HeldInOtherEip"),
        ("the user names the Eip that has it", held(Some("a"), "b"), "10.0.0.5", ""),
        ("the user names an Eip that does not exist", held(Some("a"), "gone"), "10.0.0.5", "EipNotFound"),
        ("the user names another Eip", held(Some("b"), "a"), "10.0.1.1", ""),
        ("the user names an Eip for the first time", held(Some(""), "a"), "10.0.1.1", ""),
    ] {
        let plan = planned(&snapshot(&eips, &[one]));

        assert_eq!(vips(&plan, "n/s"), ips(&[want]), "{what}");
        assert_eq!(reasons(&plan, "n/s").join(","), reason, "{what}");
    }

    // After the status was lost, the Service gets the address back from the Eip that has it now.
    let lost = |record| held(record, "a").with(|s| s.ingress.clear());
    assert_eq!(vips(&planned(&snapshot(&eips, &[lost(Some("a"))])), "n/s"), ips(&["10.0.0.5"]));
    assert_eq!(vips(&planned(&snapshot(&eips, &[lost(Some("b"))])), "n/s"), ips(&["10.0.1.1"]));
}

#[test]
fn refused_request_keeps_the_old_address() {
    let eips = [
        eip("a", "10.0.0.1-10.0.0.9").default_eip(),
        eip("b", "10.0.1.1"),
        eip("off", "10.0.2.0/24").with(|e| e.disabled = true),
    ];
    let held = || {
        service("n/s").holds(&["10.0.0.5"]).with(|s| {
            s.past.record = record(&["10.0.0.5"]);
        })
    };
    let other = service("n/other").holds(&["10.0.0.6"]);
    let full = service("n/full").holds(&["10.0.1.1"]);

    for (one, want) in [
        (held().requested(&["10.0.0.6"]), "RequestTaken"),
        (held().requested(&["10.9.9.9"]), "RequestOutsideEveryEip"),
        (held().requested(&["fd00::1"]), "RequestWrongFamily"),
        (held().eip("b"), "EipFull"),
        (held().eip("off"), "EipDisabled"),
        (held().eip("none"), "EipNotFound"),
        (held().requested(&["10.0.0.5"]).eip("none"), "HeldInOtherEip"),
        (held().with(|s| s.requested_unreadable = Some("x".to_owned())), "RequestUnreadable"),
    ] {
        let plan = planned(&snapshot(&eips, &[one.clone(), other.clone(), full.clone()]));

        assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.5"]), "{one:?}");
        assert_eq!(reasons(&plan, "n/s").join(","), want, "{one:?}");
        let verdict = plan.verdict(&ServiceId::new("n", "s")).unwrap();
        assert_eq!(verdict.kind(), VerdictKind::Keep, "{one:?}");
        assert_eq!(verdict.released.len(), 0, "{one:?}");
    }
}

#[test]
fn lost_status_is_restored() {
    let pool = || eip("a", "10.0.0.1-10.0.0.9").default_eip();
    let remembers = |id: &str, address: &str| service(id).with(|s| s.past.record = record(&[address]));
    let plan = planned(&snapshot(&[pool()], &[service("n/auto"), remembers("n/back", "10.0.0.1").created(9)]));
    assert_eq!(vips(&plan, "n/back"), ips(&["10.0.0.1"]));
    assert_eq!(vips(&plan, "n/auto"), ips(&["10.0.0.2"]));

    // The annotation is only a request, and not from the user. If ironlb cannot allocate that address, the Service gets
    // any address.
    let holder = service("n/holder").holds(&["10.0.0.1"]);
    let plan =
        planned(&snapshot(&[pool()], &[holder, remembers("n/copy", "10.0.0.1"), remembers("n/far", "10.9.9.9")]));
    assert_eq!(vips(&plan, "n/copy"), ips(&["10.0.0.2"]));
    assert_eq!(reasons(&plan, "n/far"), ["WaitingForEip"]);
    let gone = service("n/gone").holds(&["10.9.9.9"]);
    let plan = planned(&snapshot(&[pool()], &[gone, remembers("n/far", "10.9.9.9")]));
    assert_eq!(vips(&plan, "n/far"), ips(&["10.0.0.1"]), "no wait for an address that another Service has");

    // The user's request comes before the remembered address.
    let requests = remembers("n/s", "10.0.0.1").requested(&["10.0.0.5"]);
    assert_eq!(vips(&planned(&snapshot(&[pool()], &[requests])), "n/s"), ips(&["10.0.0.5"]));
    let named = remembers("n/s", "10.0.0.1").eip("b");
    let plan = planned(&snapshot(&[pool(), eip("b", "10.0.1.1")], &[named]));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.1.1"]));

    // A request that cannot be read is refused. The Service gets its old address, and no other.
    let unreadable = |id| remembers(id, "10.0.0.3").with(|s| s.requested_unreadable = Some("x".to_owned()));
    let plan = planned(&snapshot(&[pool()], &[unreadable("n/first"), unreadable("n/second")]));
    for (id, held) in [("n/first", &["10.0.0.3"][..]), ("n/second", &[])] {
        assert_eq!(vips(&plan, id), ips(held));
        assert_eq!(reasons(&plan, id), ["RequestUnreadable"]);
    }
}

#[test]
fn restored_service_waits_while_the_eip_of_its_address_is_unavailable() {
    let changes: [EipChange; 3] = [
        ("EipDisabled", |e| e.disabled = true),
        ("EipDeleting", |e| e.deleting = true),
        ("EipUnreadable", |e| e.withholds = true),
    ];
    for (cause, change) in changes {
        let eips = [eip("old", "10.0.0.1").with(change), eip("new", "10.0.1.1")];
        let restored = service("n/s").with(|s| s.past.record = record(&["10.0.0.1"]));

        let plan = planned(&snapshot(&eips, &[restored]));

        assert_eq!(vips(&plan, "n/s"), ips(&[]), "{cause}");
        assert_eq!(reasons(&plan, "n/s"), [cause]);
    }
}

#[test]
fn restored_service_does_not_wait_for_an_address_that_it_has_no_claim_to() {
    let disabled = || eip("old", "10.0.0.1").with(|e| e.disabled = true);
    let restored = || service("n/s").with(|s| s.past.record = record(&["10.0.0.1"]));
    for (what, old, services) in [
        ("taken", disabled(), vec![restored(), service("n/holder").holds(&["10.0.0.1"])]),
        ("another Eip is named", disabled(), vec![restored().eip("old,new")]),
        ("another address is requested", disabled(), vec![restored().requested(&["10.0.1.1"])]),
        (
            "only OpenELB lists it, outside the range",
            eip("old", "fd00::1").used(&[("10.0.0.1", "n/s")]),
            vec![service("n/s")],
        ),
        ("excluded", eip("old", "10.0.0.1").exclude("10.0.0.1"), vec![restored()]),
    ] {
        let plan = planned(&snapshot(&[old, eip("new", "10.0.1.1")], &services));

        assert_eq!(vips(&plan, "n/s"), ips(&["10.0.1.1"]), "{what}");
    }
}

#[test]
fn record_of_openelb_counts_only_until_ironlb_writes_the_eip() {
    let pool = || eip("a", "10.0.0.1-10.0.0.9").default_eip().used(&[("10.0.0.7", "n/s"), ("10.0.0.8", "n/t")]);
    let services = [service("n/s"), service("n/t").holds(&["10.0.0.3"]), service("n/u").holds(&["10.0.0.8"])];
    let plan = planned(&snapshot(&[pool()], &services));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.7"]));
    assert_eq!(vips(&plan, "n/t"), ips(&["10.0.0.3"]), "its own status is the truth");
    let written = pool().with(|e| e.status.conditions = vec![ready()]);
    let plan = planned(&snapshot(&[written], &services));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.1"]));
}

#[test]
fn request_of_the_wrong_family_does_not_prevent_a_restore() {
    let restored = service("n/s").requested(&["fd00::1"]).with(|s| s.past.record = record(&["10.0.0.3"]));

    let plan = planned(&snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[restored]));

    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.3"]));
    assert_eq!(reasons(&plan, "n/s"), ["RequestWrongFamily"]);
}

#[test]
fn leaving_service_releases_only_addresses_from_ironlb() {
    let pool = eip("a", "10.0.0.1-10.0.0.9");
    let was_ours = |addresses: &[&str], remembered: &[&str]| {
        with_reason(service("n/s").holds(addresses), "Assigned", 1).with(|s| {
            s.past.record = record(remembered);
            s.opt_in = OptIn::Other;
        })
    };

    for (what, one, kind_wanted, released) in [
        ("opted out", was_ours(&["10.0.0.1"], &["10.0.0.1"]), VerdictKind::Release, ips(&["10.0.0.1"])),
        (
            "its type was changed, and with that the API server emptied its status",
            was_ours(&[], &["10.0.0.1"]).with(|s| s.is_load_balancer = false),
            VerdictKind::Release,
            ips(&["10.0.0.1"]),
        ),
        ("another wrote its own meanwhile", was_ours(&["10.0.0.2"], &["10.0.0.1"]), VerdictKind::Release, vec![]),
        (
            "it waited, and then another gave it an address that is in an Eip as well",
            was_ours(&["10.0.0.2"], &[])
                .with(|s| s.edit_conditions(|all| all[0].status = ironlb_model::ConditionStatus::False)),
            VerdictKind::Release,
            vec![],
        ),
        (
            "OpenELB gave it",
            service("n/s").holds(&["10.0.0.1"]).with(|s| {
                s.opt_in = OptIn::Other;
                s.has_openelb_finalizer = true;
            }),
            VerdictKind::Release,
            ips(&["10.0.0.1"]),
        ),
        (
            "OpenELB gave it, and its type was changed",
            service("n/s").holds(&["10.0.0.1"]).with(|s| {
                s.is_load_balancer = false;
                s.has_openelb_finalizer = true;
            }),
            VerdictKind::Release,
            ips(&["10.0.0.1"]),
        ),
        (
            "OpenELB, and the address is in no Eip",
            service("n/s").holds(&["10.9.9.9"]).with(|s| {
                s.opt_in = OptIn::Other;
                s.has_openelb_finalizer = true;
            }),
            VerdictKind::Release,
            vec![],
        ),
        (
            "never ours, though in an Eip",
            service("n/s").holds(&["10.0.0.1"]).with(|s| s.opt_in = OptIn::Absent),
            VerdictKind::NotOurs,
            vec![],
        ),
        (
            "never ours, with the label",
            service("n/s").with(|s| {
                s.opt_in = OptIn::Absent;
                s.eip_label = Some("a".into());
            }),
            VerdictKind::NotOurs,
            vec![],
        ),
        (
            "being deleted",
            was_ours(&["10.0.0.1"], &["10.0.0.1"]).with(|s| {
                s.opt_in = OptIn::Ours;
                s.deleting = true;
            }),
            VerdictKind::Release,
            ips(&["10.0.0.1"]),
        ),
        (
            "another type",
            was_ours(&["10.0.0.1"], &["10.0.0.1"]).with(|s| {
                s.opt_in = OptIn::Ours;
                s.is_load_balancer = false;
            }),
            VerdictKind::Release,
            ips(&["10.0.0.1"]),
        ),
    ] {
        let snapshot = snapshot(std::slice::from_ref(&pool), &[one]);

        assert_eq!(kind(&snapshot, "n/s"), kind_wanted, "{what}");
        assert_eq!(crate::testing::released(&planned(&snapshot).services[0].verdict), released, "{what}");
        assert!(vips(&planned(&snapshot), "n/s").is_empty(), "{what}");
    }
}

#[test]
fn address_from_another_program_is_never_changed() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").default_eip();
    let host = IngressAddress::Foreign("lb.example.org".to_owned());
    let foreign = service("n/s").holds(&["192.0.2.1"]);
    let both = foreign.clone().with(|s| s.id = ServiceId::new("n", "t")).with(|s| s.ingress.push(host));
    let plan = planned(&snapshot(&[pool], &[foreign, both]));
    for id in ["n/s", "n/t"] {
        assert_eq!(vips(&plan, id), ips(&[]), "{id}");
        assert_eq!(reasons(&plan, id), ["HeldByOther"], "{id}");
    }
    assert!(plan.services.iter().all(|s| s.verdict.released.is_empty()));
}

#[test]
fn nothing_is_allocated_while_openelb_runs() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").default_eip();
    let leaving = with_reason(service("n/t").holds(&["10.0.0.2"]), "Assigned", 1).with(|s| s.opt_in = OptIn::Other);
    let mut snapshot = snapshot(&[pool], &[service("n/s"), service("n/u").holds(&["10.0.0.1"]), leaving]);
    snapshot.openelb = vec!["Deployment openelb-system/openelb-controller".to_owned()];
    let plan = planned(&snapshot);
    assert_eq!(vips(&plan, "n/s"), ips(&[]));
    assert_eq!(reasons(&plan, "n/s"), ["OpenElbRunning"]);
    assert_eq!(vips(&plan, "n/u"), ips(&["10.0.0.1"]));
    assert_eq!(reasons(&plan, "n/u"), ["OpenElbRunning"]);
    assert_eq!(kind(&snapshot, "n/t"), VerdictKind::NotOurs);
}

/// MetalLB represents all other load balancers.
#[test]
fn only_services_with_a_class_get_an_address_beside_another_load_balancer() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").default_eip();
    let with_class = |s: Service| s.with(|s| s.load_balancer_class = Some("ironlb.io/ironlb".to_owned()));
    let given = |s: Service| s.holds(&["10.0.0.5"]).with(|s| s.past.record = record(&["10.0.0.5"]));
    let blocked = &["OtherLoadBalancer"][..];

    for (what, service, classless, other_class) in [
        ("new", service("n/s"), (&[][..], blocked), &["10.0.0.1"][..]),
        ("new, with a request", service("n/s").requested(&["10.0.0.7"]), (&[], blocked), &["10.0.0.7"]),
        ("new, with ironlb's class", with_class(service("n/s")), (&["10.0.0.1"], &[]), &["10.0.0.1"]),
        ("given before", given(service("n/s")), (&["10.0.0.5"], &[]), &["10.0.0.5"]),
        (
            "given before, and its annotation is lost",
            with_reason(service("n/s").holds(&["10.0.0.5"]), "Assigned", 1),
            (&["10.0.0.5"], &[]),
            &["10.0.0.5"],
        ),
        ("a new request", given(service("n/s").requested(&["10.0.0.7"])), (&["10.0.0.5"], blocked), &["10.0.0.7"]),
        (
            "its status was lost",
            service("n/s").with(|s| s.past.record = record(&["10.0.0.5"])),
            (&["10.0.0.5"], blocked),
            &["10.0.0.5"],
        ),
        (
            "written by the other, in an Eip",
            service("n/s").holds(&["10.0.0.5"]),
            (&[], &["HeldByOther"]),
            &["10.0.0.5"],
        ),
        (
            "the same with ironlb's class",
            with_class(service("n/s").holds(&["10.0.0.5"])),
            (&["10.0.0.5"], &[]),
            &["10.0.0.5"],
        ),
    ] {
        let mut snapshot = snapshot(std::slice::from_ref(&pool), &[service]);
        for (serves_classless, (addresses, why)) in [(true, classless), (false, (other_class, &[][..]))] {
            let object = "DaemonSet metallb-system/speaker".to_owned();
            let metallb = OtherLoadBalancer { product: Product::MetalLb, object, serves_classless };
            snapshot.other_load_balancers = vec![metallb];

            let plan = planned(&snapshot);

            let what = format!("{what}, serves Services without a class: {serves_classless}");
            assert_eq!(vips(&plan, "n/s"), ips(addresses), "{what}");
            assert_eq!(reasons(&plan, "n/s"), why, "{what}");
            assert!(!serves_classless || plan.services[0].verdict.released.is_empty(), "{what}");
        }
    }
}

/// MetalLB clears every status when its last pool is deleted.
#[test]
fn message_names_each_address_that_a_migration_would_stop() {
    let pool = || vec![eip("a", "10.0.0.1-10.0.0.9").exclude("10.0.0.9")];
    for (eips, product, held, stops) in [
        (pool(), Product::KubeVip, &["10.0.0.5"][..], None),
        (pool(), Product::KubeVip, &["10.0.0.5", "10.0.1.5"], Some("10.0.1.5")),
        (pool(), Product::Cilium, &["10.0.0.9", "10.0.1.5"], Some("10.0.0.9 and 10.0.1.5")),
        (pool(), Product::ServiceLb, &["10.0.1.5"], None),
        (vec![], Product::KubeVip, &["10.0.1.5"], None),
    ] {
        let mut snapshot = snapshot(&eips, &[service("n/s").holds(held)]);
        snapshot.other_load_balancers.push(OtherLoadBalancer {
            product,
            object: String::new(),
            serves_classless: true,
        });

        let message = message_of(&planned(&snapshot).services[0].verdict.unmet[0]);

        let named = message.split("; ").find_map(|part| Some(part.split_once(" would stop in a migration")?.0));
        assert_eq!(named, stops, "{message}");
    }
}

#[test]
fn address_of_another_load_balancer_comes_back_after_its_removal() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").default_eip();
    let metallb = OtherLoadBalancer { product: Product::MetalLb, object: String::new(), serves_classless: true };
    let (pools, old) = ([pool], ips(&["10.0.0.5"]));
    let served = service("n/s").holds(&["10.0.0.5"]).with(|s| s.past.record.inherited = ips(&["10.0.0.7"]));
    let cleared = service("n/s").with(|s| s.past.record.inherited.clone_from(&old));

    for (service, eips, others, reason) in [
        (&served, vec![], vec![metallb.clone()], "HeldByOther"),
        (&cleared, pools.to_vec(), vec![metallb], "OtherLoadBalancer"),
        (&cleared, vec![eip("b", "10.0.1.1-10.0.1.9").default_eip()], vec![], "WaitingForEip"),
    ] {
        let mut snapshot = snapshot(&eips, std::slice::from_ref(service));
        snapshot.other_load_balancers.extend(others);

        let plan = planned(&snapshot);

        assert!(vips(&plan, "n/s").is_empty(), "{reason}");
        assert_eq!(reasons(&plan, "n/s"), [reason]);
        assert_eq!(plan.services[0].verdict.record(service).inherited, old, "{reason}");
    }

    let plan = planned(&snapshot(&pools, std::slice::from_ref(&cleared)));

    assert_eq!(vips(&plan, "n/s"), old);
    assert!(reasons(&plan, "n/s").is_empty());
    assert!(plan.services[0].verdict.record(&cleared).inherited.is_empty());
}

/// OpenELB 0.5 preferred `loadBalancerIP` to the annotation. Such an address stays until the user removes one of the
/// two requests.
#[test]
fn address_from_the_older_rule_stays_until_a_request_is_removed() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").default_eip();
    let both = service("n/s")
        .holds(&["10.0.0.1"])
        .requested(&["10.0.0.2"])
        .with(|s| s.overruled_request = Some(ip("10.0.0.1")));
    let adopted = both.clone().with(|s| s.has_openelb_finalizer = true);
    let ours = with_reason(both.clone(), "ConflictingRequests", 1);
    let corrected = ours.clone().with(|s| s.overruled_request = None);

    for (what, service, held, reason) in [
        ("adopted", adopted, "10.0.0.1", &["HeldByOlderRule"][..]),
        ("adopted before", ours, "10.0.0.1", &["HeldByOlderRule"]),
        ("loadBalancerIP removed since", corrected, "10.0.0.2", &[]),
        ("both written by a user of ironlb", with_reason(both, "Assigned", 1), "10.0.0.2", &[]),
    ] {
        let plan = planned(&snapshot(std::slice::from_ref(&pool), &[service]));

        assert_eq!(vips(&plan, "n/s"), ips(&[held]), "{what}");
        let verdict = plan.verdict(&ServiceId::new("n", "s")).unwrap();
        assert_eq!(verdict.notes.iter().map(variant).collect::<Vec<_>>(), reason, "{what}");
    }
}

#[test]
fn class_of_another_load_balancer_is_taken_over_only_after_its_removal() {
    for (class, other, reason) in [
        ("metallb", Some(Product::MetalLb), "HeldByOther"),
        ("io.cilium/l2-announcer", Some(Product::Cilium), "HeldByOther"),
        ("metallb", Some(Product::Cilium), ""),
        ("metallb", None, ""),
        ("mine", Some(Product::MetalLb), ""),
        ("ironlb.io/ironlb", Some(Product::MetalLb), ""),
    ] {
        let held = service("n/s").holds(&["10.0.0.5"]).with(|s| s.load_balancer_class = Some(class.to_owned()));
        let mut snapshot = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[held]);
        snapshot.settings.load_balancer_class = "mine,metallb,io.cilium/l2-announcer,ironlb.io/ironlb".to_owned();
        let other = other.map(|product| OtherLoadBalancer { product, object: String::new(), serves_classless: false });
        snapshot.other_load_balancers.extend(other);
        assert_eq!(reasons(&planned(&snapshot), "n/s").concat(), reason, "{class}");
    }
}

#[test]
fn metallb_without_a_class_blocks_no_class_of_ironlb() {
    let new = service("n/s").with(|s| s.load_balancer_class = Some("second".to_owned()));
    let mut snapshot = snapshot(&[eip("a", "10.0.0.1")], &[new]);
    snapshot.settings.load_balancer_class = "first,second".to_owned();
    let metallb = OtherLoadBalancer { product: Product::MetalLb, object: String::new(), serves_classless: true };
    snapshot.other_load_balancers.push(metallb);

    assert_eq!(vips(&planned(&snapshot), "n/s"), ips(&["10.0.0.1"]));
}

#[test]
fn record_has_eight_addresses_of_another_load_balancer_at_most() {
    let nine = (1..=9).map(|last| IngressAddress::Ip([10, 0, 0, last].into()));
    let served = service("n/s").with(|s| s.ingress = nine.collect());
    let mut snapshot = snapshot(&[], std::slice::from_ref(&served));
    let metallb = OtherLoadBalancer { product: Product::MetalLb, object: String::new(), serves_classless: true };
    snapshot.other_load_balancers.push(metallb);

    assert_eq!(only_verdict(&snapshot).record(&served).inherited.len(), 8);
}

#[test]
fn request_for_calico_is_reported_until_the_service_has_the_address() {
    for (held, want) in [("10.0.0.1", &["CalicoRequest"][..]), ("10.0.0.3", &[])] {
        let mut service = service("n/s").holds(&[held]);
        service.details.get_or_insert_default().of_calico = [ip("10.0.0.3")].into();
        let plan = planned(&snapshot(&[eip("a", "10.0.0.1-10.0.0.4")], &[service]));
        assert_eq!(vips(&plan, "n/s"), ips(&[held]));
        assert_eq!(reasons(&plan, "n/s"), want);
    }
}

/// The Service n/a has an address of an Eip that is now only for another namespace.
fn after_revocation(enforce_selectors: Option<bool>, holder: Service) -> Snapshot {
    let public = eip("public", "10.0.0.1-10.0.0.9").with(|eip| {
        eip.namespaces = ["other".into()].into();
        eip.enforce_selectors = enforce_selectors;
    });
    snapshot(&[public, eip("private", "10.1.0.1").default_eip()], &[holder.holds(&["10.0.0.1"])])
}

fn only_verdict(snapshot: &Snapshot) -> Verdict {
    planned(snapshot).services.remove(0).verdict
}

#[test]
fn service_that_its_eip_now_refuses_keeps_its_address_and_says_so() {
    let verdict = only_verdict(&after_revocation(Some(true), service("n/a")));

    assert_eq!(Vec::from_iter(verdict.addresses()), ips(&["10.0.0.1"]));
    assert_eq!(verdict.reason().name(), "NoLongerAdmitted");
    assert!(verdict.advice.unwrap().contains("ironlb.io/addresses=10.1.0.1"));
}

#[test]
fn refused_service_that_names_its_eip_is_told_to_name_another() {
    let holder = service("n/a").with(|s| s.wanted_eip = Some("public".into()));

    let advice = only_verdict(&after_revocation(Some(true), holder)).advice.unwrap();

    assert!(advice.contains("name an Eip that admits"), "{advice}");
}

#[test]
fn selectors_cause_no_warning_unless_they_are_enforced_and_the_namespace_is_known() {
    for enforce in [None, Some(false)] {
        let holder = service("n/a").eip("public").with(|s| s.opt_in = OptIn::Ours);
        assert_eq!(only_verdict(&after_revocation(enforce, holder)).reason(), Reason::Assigned, "{enforce:?}");
    }

    let mut unknown = after_revocation(Some(true), service("n/a"));
    unknown.namespaces.clear();
    assert_eq!(only_verdict(&unknown).reason(), Reason::Assigned);
}

#[test]
fn warning_about_selectors_hides_no_other_reason() {
    let holder = service("n/a").with(|s| s.wanted_eip = Some("private".into()));
    let mut site = after_revocation(Some(false), holder.clone());
    let other_reason = only_verdict(&site).reason();
    assert_ne!(other_reason, Reason::Assigned);

    site = after_revocation(Some(true), holder);

    assert_eq!(only_verdict(&site).reason(), other_reason);
}
