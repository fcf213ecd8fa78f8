//! In which order Services get addresses, and which addresses are free.

mod properties;

use ironlb_model::{FamilyPolicy, IpFamily, ServiceId};

use crate::testing::*;
use crate::{Overlay, plan};

#[test]
fn lowest_free_address_is_allocated_without_buggy_ones() {
    let held = service("n/held").holds(&["10.0.0.1"]);
    for (name, pool, want) in [
        ("whole prefix", eip("a", "10.0.0.0/24").default_eip(), "10.0.0.0"),
        ("exclusion", eip("a", "10.0.0.0/24").default_eip().exclude("10.0.0.0"), "10.0.0.2"),
        ("avoids .0", eip("a", "10.0.0.0/24").default_eip().with(|e| e.avoid_buggy_ips = true), "10.0.0.2"),
        (
            "avoids .255",
            eip("a", "10.0.0.0-10.0.0.1,10.0.0.255-10.0.1.1").default_eip().with(|e| e.avoid_buggy_ips = true),
            "10.0.1.1",
        ),
        ("unsorted ranges", eip("a", "10.0.0.9,10.0.0.5-10.0.0.6").default_eip(), "10.0.0.5"),
    ] {
        let plan = planned(&snapshot(&[pool], &[held.clone(), service("n/s")]));
        assert_eq!(vips(&plan, "n/s"), ips(&[want]), "{name}");
    }
}

#[test]
fn huge_pools_do_not_overflow() {
    for (pool, family, want) in [
        ("10.0.0.0/8", IpFamily::V4, "10.0.0.0"),
        ("0.0.0.0/0", IpFamily::V4, "1.0.0.0"),
        ("fd00::/64", IpFamily::V6, "fd00::"),
        ("::/0", IpFamily::V6, "::2"),
        ("255.255.255.254", IpFamily::V4, "255.255.255.254"),
        ("fec0::-ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff", IpFamily::V6, "fec0::"),
    ] {
        let one = |id: &str| service(id).with(|s| s.families = [family].into());
        let plan = planned(&snapshot(&[eip("a", pool).default_eip()], &[one("n/a"), one("n/b")]));
        assert_eq!(vips(&plan, "n/a"), ips(&[want]), "{pool}");
    }
}

#[test]
fn address_of_any_service_is_taken() {
    let pool = eip("a", "10.0.0.1-10.0.0.4").default_eip();
    let foreign = service("n/foreign").holds(&["10.0.0.1"]).with(|s| s.load_balancer_class = Some("other".to_owned()));
    let going = service("n/going").holds(&["10.0.0.2"]).with(|s| s.deleting = true);
    let cluster_ip = service("n/plain").holds(&["10.0.0.3"]).with(|s| s.is_load_balancer = false);
    let plan = planned(&snapshot(&[pool], &[foreign, going, cluster_ip, service("n/s"), service("n/t")]));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.4"]));
    assert_eq!(reasons(&plan, "n/t"), ["EipFull"]);
}

#[test]
fn requests_come_first_and_then_older_services() {
    let pool = eip("a", "10.0.0.1-10.0.0.3").default_eip();
    let services = [
        service("n/auto").created(1),
        service("n/requests").created(9).requested(&["10.0.0.1"]),
        service("n/late").created(10).requested(&["10.0.0.1"]),
        service("n/b").created(5),
        service("n/a").created(5),
    ];
    let plan = planned(&snapshot(&[pool], &services));
    assert_eq!(vips(&plan, "n/requests"), ips(&["10.0.0.1"]));
    assert_eq!(reasons(&plan, "n/late"), ["RequestTaken"]);
    assert_eq!(vips(&plan, "n/auto"), ips(&["10.0.0.2"]));
    assert_eq!(vips(&plan, "n/a"), ips(&["10.0.0.3"]), "among Services of one age the name decides");
    assert_eq!(reasons(&plan, "n/b"), ["EipFull"]);
}

#[test]
fn dual_stack_service_gets_one_address_of_each_family() {
    let four = || eip("four", "10.0.0.1-10.0.0.2").default_eip();
    let six = || eip("six", "fd00::1-fd00::2").default_eip();
    let both = || eip("both", "10.0.1.1,fd01::1");
    let prefer = || service("n/s").dual(FamilyPolicy::PreferDualStack);
    let require = || service("n/s").dual(FamilyPolicy::RequireDualStack);
    let both_families = ips(&["10.0.0.1", "fd00::1"]);
    for one in [prefer(), require()] {
        let plan = planned(&snapshot(&[four(), six()], &[one]));
        assert_eq!(vips(&plan, "n/s"), both_families, "from two Eips");
        assert_eq!(reasons(&plan, "n/s"), Vec::<&str>::new(), "from two Eips");
    }

    let plan = planned(&snapshot(&[four(), six(), both()], &[prefer().eip("both")]));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.1.1", "fd01::1"]), "from one Eip");
    let plan = planned(&snapshot(&[four(), six(), both()], &[prefer().eip("four,six")]));
    assert_eq!(vips(&plan, "n/s"), both_families, "from two named Eips");
    let plan = planned(&snapshot(&[four(), six()], &[prefer().requested(&["fd00::2"])]));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.1", "fd00::2"]), "a request for one family, any address of the other");

    let plan = planned(&snapshot(&[four()], &[prefer()]));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.1"]));
    assert_eq!(reasons(&plan, "n/s"), ["SecondFamilyMissing"]);
    assert!(plan.services[0].verdict.unmet.is_empty());
    let plan = planned(&snapshot(&[four()], &[require()]));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.1"]));
    assert_eq!(reasons(&plan, "n/s"), ["WrongFamily"]);
    assert_eq!(plan.services[0].verdict.unmet.len(), 1);

    let plan = planned(&snapshot(&[four(), six()], &[prefer().holds(&["10.0.0.2"])]));
    assert_eq!(
        vips(&plan, "n/s"),
        ips(&["10.0.0.2", "fd00::1"]),
        "the Service gets the second family once an Eip has it"
    );

    let single = service("n/s").holds(&["10.0.0.2", "fd00::2"]);
    let plan = planned(&snapshot(&[four(), six()], &[single]));
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.2"]), "the user removed a family");
    assert_eq!(released(&plan.services[0].verdict), ips(&["fd00::2"]));
}

#[test]
fn address_in_flight_is_taken_and_its_service_waits() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").default_eip();
    let snapshot = snapshot(&[pool], &[service("n/s"), service("n/t")]);
    let written = [(ServiceId::new("n", "s"), ips(&["10.0.0.1"]))].into();
    let plan = plan(&snapshot, &Overlay { written, ..Overlay::default() });
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.1"]));
    assert!(plan.services[0].verdict.is_postponed);
    assert_eq!(vips(&plan, "n/t"), ips(&["10.0.0.2"]));
}

#[test]
fn a_write_in_flight_leaves_the_service_its_address_of_each_other_family() {
    // The snapshot shows an Eip that the controller did not know when it wrote.
    let pools = [eip("a", "10.0.0.1-10.0.0.2").default_eip(), eip("b", "fd00::1-fd00::2").default_eip()];
    let of = |id: &str, families: &[IpFamily]| service(id).with(|s| s.families = families.into());
    let mine = ["10.0.0.1", "fd00::1"];
    let lost = of("n/s", &IpFamily::ALL).with(|s| s.past.record = record(&mine));
    for waiting in [lost, of("n/s", &IpFamily::ALL).requested(&mine)] {
        for (family, written, want) in
            [(IpFamily::V4, &[][..], "10.0.0.2"), (IpFamily::V6, &[], "fd00::2"), (IpFamily::V6, &mine[..1], "fd00::2")]
        {
            let snapshot = snapshot(&pools, &[of("n/a", &[family]), waiting.clone()]);
            let written = [(ServiceId::new("n", "s"), ips(written))].into();
            assert_eq!(vips(&plan(&snapshot, &Overlay { written, ..Overlay::default() }), "n/a"), ips(&[want]));
        }
    }
}

#[test]
fn address_of_a_lost_status_comes_back_even_if_a_request_is_refused() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").default_eip();
    let holder = service("n/holder").holds(&["10.0.0.3"]);
    let lost = |requested: &str| service("n/s").requested(&[requested]).with(|s| s.past.record = record(&["10.0.0.7"]));
    for (requested, want, why) in [
        ("10.0.0.3", "10.0.0.7", vec!["RequestTaken"]),
        ("10.9.9.9", "10.0.0.7", vec!["RequestOutsideEveryEip"]),
        ("10.0.0.5", "10.0.0.5", vec![]),
    ] {
        let plan = planned(&snapshot(std::slice::from_ref(&pool), &[holder.clone(), lost(requested)]));
        assert_eq!(vips(&plan, "n/s"), ips(&[want]), "{requested}");
        assert_eq!(reasons(&plan, "n/s"), why, "{requested}");
    }
}

#[test]
fn write_in_flight_blocks_only_an_address_that_its_service_may_get() {
    let pool = || eip("a", "10.0.0.1-10.0.0.9");
    let for_shop = pool().for_namespace("n").with(|e| e.enforce_selectors = Some(true));

    for (what, pool, wanted) in [
        ("the tenant may have both", pool(), "10.0.0.3"),
        ("reserved", pool().reserve("10.0.0.1", for_service("n/shop")), "10.0.0.1"),
        ("for another namespace", for_shop, "10.0.0.1"),
        ("the quota allows one", pool().quota(1), "10.0.0.2"),
    ] {
        let claims: [fn(ironlb_model::Service, &str) -> ironlb_model::Service; 2] =
            [|s, address| s.requested(&[address]), |s, address| s.with(|s| s.past.record = record(&[address]))];
        for claim in claims {
            let all = [claim(service("t/a"), "10.0.0.1"), claim(service("t/b"), "10.0.0.2"), service("n/shop")];
            let written = all[..2].iter().map(|tenant| (tenant.id.clone(), Vec::new())).collect();

            let plan = plan(&snapshot(std::slice::from_ref(&pool), &all), &Overlay { written, ..Overlay::default() });

            assert_eq!(vips(&plan, "n/shop"), ips(&[wanted]), "{what}");
        }
    }
}
