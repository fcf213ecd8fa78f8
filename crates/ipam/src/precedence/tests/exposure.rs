//! A Service gets no address at which other clients than the intended ones would reach it.

use ironlb_model::FamilyPolicy::{PreferDualStack, RequireDualStack};

use super::*;

const V4: &str = "10.0.0.1";
const V6: &str = "fd00::1";

fn only_v4_clients(service: Service) -> Service {
    service.with(|s| {
        s.source_ranges = Some(["192.0.2.0/24".parse().unwrap()].into());
        s.unrestricted_families = [IpFamily::V6].into();
    })
}

/// A Service without an annotation of OpenELB.
fn plain(id: &str) -> Service {
    service(id).with(|s| s.opt_in = OptIn::Ours)
}

#[test]
fn closed_family_gets_no_new_address_in_any_way() {
    let dual = || only_v4_clients(service("n/s").dual(RequireDualStack));
    let pool = || eip("a", "10.0.0.1-10.0.0.9, fd00::1-fd00::9");
    let sharer = service("n/first").dual(RequireDualStack).holds(&[V4, V6]).key("k").ports(&[443]);

    for (way, eip, others, restricted) in [
        ("any address", pool(), vec![], dual()),
        ("named Eip", pool(), vec![], dual().eip("a")),
        ("request", pool(), vec![], dual().requested(&[V6])),
        ("reservation", pool().reserve(V6, for_service("n/s")), vec![], dual()),
        ("sharing key", pool(), vec![sharer], dual().key("k")),
        ("second family", pool(), vec![], dual().holds(&[V4])),
    ] {
        let plan = planned(&snapshot(&[eip], &[others, vec![restricted]].concat()));

        assert_eq!(vips(&plan, "n/s"), ips(&[V4]), "{way}");
        assert_eq!(reasons(&plan, "n/s"), ["FamilyClosed"], "{way}");
    }
}

#[test]
fn closed_family_is_mentioned_only_if_the_service_asks_for_it() {
    let eips = [eip("a", "10.0.0.1, fd00::1")];
    let only_v6 = service("n/s").with(|s| s.families = [IpFamily::V6].into());

    assert_eq!(given(&eips, only_v4_clients(service("n/s"))), V4);
    assert_eq!(given(&eips, only_v4_clients(only_v6)), "FamilyClosed");
    assert_eq!(
        given(&eips, only_v4_clients(service("n/s").dual(PreferDualStack))),
        r#"[10.0.0.1] ["SecondFamilyMissing"]"#
    );
}

#[test]
fn closed_family_keeps_held_adopted_and_restored_addresses() {
    let dual = |id| only_v4_clients(service(id).dual(RequireDualStack));
    let restored = |id| dual(id).with(|s| s.past.record = record(&[V4, V6]));
    let inherited = dual("n/s").with(|s| s.past.record.inherited = ips(&[V4, V6]));

    for (name, services) in [
        ("held", vec![restored("n/s").holds(&[V4, V6])]),
        ("adopted", vec![dual("n/s").holds(&[V4, V6])]),
        ("cleared by the former load balancer", vec![inherited]),
        ("restored", vec![restored("n/s")]),
        ("restored with a request", vec![restored("n/s").requested(&[V4, V6])]),
        ("restored and shared", vec![restored("n/first").key("k").ports(&[443]), restored("n/s").key("k")]),
    ] {
        let plan = planned(&snapshot(&[eip("a", "10.0.0.0/24, fd00::/120")], &services));

        assert_eq!(vips(&plan, "n/s"), ips(&[V4, V6]), "{name}");
        assert_eq!(reasons(&plan, "n/s"), [""; 0], "{name}");
    }
}

#[test]
fn bound_eip_that_cannot_serve_leads_to_no_other_eip() {
    let private = || eip("private", "10.1.0.1").for_namespace("n");
    let disabled = || private().with(|e| e.disabled = true);
    let deleting = || private().with(|e| e.deleting = true);
    let invalid = || private().with(|e| e.withholds = true);
    let open = || eip("open", "10.2.0.1, fd00:2::1");
    let default = || eip("default", "10.3.0.1, fd00:3::1").default_eip();
    let second = || eip("second", "").for_namespace("n");

    for (name, eips, want) in [
        ("invalid", vec![invalid(), default(), open()], "EipUnreadable"),
        ("other family", vec![eip("private", V6).for_namespace("n"), default(), open()], "WrongFamily"),
        ("disabled", vec![disabled(), open()], "EipDisabled"),
        ("being deleted", vec![deleting(), open()], "EipDeleting"),
        ("disabled, with a default", vec![disabled(), default(), open()], "10.3.0.1"),
        ("being deleted, with a default", vec![deleting(), default(), open()], "10.3.0.1"),
        ("one disabled and one invalid", vec![disabled(), second(), default()], "EipDisabled"),
        ("only on request", vec![private().with(|e| e.auto_assign = false), open()], "10.2.0.1"),
        ("bound to others", vec![eip("private", "10.1.0.1").for_namespace("m"), open()], "10.2.0.1"),
    ] {
        assert_eq!(given(&eips, service("n/s")), want, "{name}");
    }
}

#[test]
fn second_family_comes_only_from_a_bound_eip() {
    let mut eips = vec![eip("private", V4).for_namespace("n"), eip("default", "fd00:3::1").default_eip()];
    let dual = |policy| service("n/s").dual(policy);

    assert_eq!(given(&eips, dual(PreferDualStack)), r#"[10.0.0.1] ["SecondFamilyMissing"]"#);
    assert_eq!(given(&eips, dual(RequireDualStack)), r#"[10.0.0.1] ["WrongFamily"]"#);
    assert_eq!(given(&eips, dual(RequireDualStack).requested(&["fd00:3::1"])), "10.0.0.1,fd00:3::1");

    eips.push(eip("six", V6).for_namespace("n"));
    assert_eq!(given(&eips, dual(RequireDualStack)), "10.0.0.1,fd00::1");
}

#[test]
fn eip_for_other_namespaces_refuses_new_requests_by_default() {
    let payments = || eip("payments", V4).for_namespace("payments");
    let by_label = eip("payments", V4).with(|e| e.namespace_selector = [("team".into(), "payments".into())].into());
    let of_openelb = plain("n/s").with(|s| s.has_openelb_request = true);
    let by_service = eip("payments", V4).with(|e| e.service_selector = Some(Selector::never()));
    let refused = "EipForOtherNamespaces";

    for (name, eip, asking, want) in [
        ("namespaces", payments(), plain("n/s"), refused),
        ("namespaceSelector", by_label, plain("n/s"), refused),
        ("own namespace", payments(), plain("payments/s"), V4),
        ("only serviceSelector", by_service, plain("n/s"), V4),
        ("enforceSelectors: false", payments().with(|e| e.enforce_selectors = Some(false)), plain("n/s"), V4),
        ("default Eip", payments().default_eip(), plain("n/s"), V4),
        ("opted in to OpenELB", payments(), service("n/s"), V4),
        ("request of OpenELB", payments(), of_openelb, V4),
        ("reservation", payments().reserve(V4, for_service("n/s")), plain("n/s"), V4),
        ("restore", payments(), plain("n/s").with(|s| s.past.record = record(&[V4])), V4),
    ] {
        let eips = [eip];
        assert_eq!(given(&eips, asking.clone().eip("payments")), want, "{name}, by name");
        assert_eq!(given(&eips, asking.requested(&[V4])), want, "{name}, by address");
    }
}

#[test]
fn entry_in_external_ips_is_still_a_request_to_an_eip_for_other_namespaces() {
    let listing = plain("n/s").with(|s| s.external_ips = ips(&[V4]));

    assert_eq!(given(&[eip("payments", V4).for_namespace("payments")], listing), V4);
}

#[test]
fn ranges_only_in_the_annotation_prevent_each_new_address_and_take_none_away() {
    let annotated = || service("n/s").with(|s| s.has_ranges_only_in_annotation = true);
    let pool = || eip("a", "10.0.0.1-10.0.0.9");
    let sharer = service("n/first").holds(&["10.0.0.2"]).key("k").ports(&[443]);

    for (way, eip, one, want) in [
        ("any address", pool(), annotated(), &[][..]),
        ("named Eip", pool(), annotated().eip("a"), &[]),
        ("request", pool(), annotated().requested(&[V4]), &[]),
        ("externalIPs", pool(), annotated().with(|s| s.external_ips = ips(&[V4])), &[]),
        ("reservation", pool().reserve(V4, for_service("n/s")), annotated(), &[]),
        ("sharing key", pool(), annotated().key("k"), &[]),
        ("held or adopted", pool(), annotated().holds(&[V4]), &[V4]),
        (
            "cleared by the former load balancer",
            pool(),
            annotated().with(|s| s.past.record.inherited = ips(&[V4])),
            &[V4],
        ),
        ("restored", pool(), annotated().with(|s| s.past.record = record(&[V4])), &[V4]),
    ] {
        let plan = planned(&snapshot(&[eip], &[sharer.clone(), one]));

        assert_eq!(vips(&plan, "n/s"), ips(want), "{way}");
        assert_eq!(reasons(&plan, "n/s").contains(&"RangesOnlyInAnnotation"), want.is_empty(), "{way}");
    }
}

#[test]
fn default_and_plain_eips_give_the_second_family_only_beside_an_address_of_their_step() {
    const PUBLIC: &str = "fd00:9::1";
    let plain_v4 = || eip("private", V4);
    let private = || plain_v4().for_namespace("n");
    let unselecting = || plain_v4().for_namespace("m").with(|e| e.enforce_selectors = Some(false));
    let on_request = || private().with(|e| e.auto_assign = false);
    let disabled = || private().with(|e| e.disabled = true);
    let new = || service("n/s").dual(PreferDualStack);
    let running = || new().holds(&[V4]).with(|s| s.past.record = record(&[V4]));
    let restored = || new().with(|s| s.past.record = record(&[V4]));
    let holder = || service("m/first").holds(&[V4]).key("k").ports(&[443]);

    // The last value says whether the Service gets the public address from a default Eip, and from a plain one.
    for (name, eips, services, want) in [
        ("its Eip is gone", vec![], vec![running()], [false; 2]),
        ("its Eip is disabled", vec![disabled()], vec![running()], [false; 2]),
        ("its Eip is disabled, and a default", vec![disabled().default_eip()], vec![running()], [false; 2]),
        ("its Eip no longer selects it", vec![unselecting()], vec![running()], [false; 2]),
        ("its Eip serves on request", vec![on_request()], vec![running()], [false; 2]),
        ("its Eip is plain", vec![plain_v4()], vec![running()], [false, true]),
        ("its Eip is a default", vec![plain_v4().default_eip()], vec![running()], [true, false]),
        ("restored before its Eip", vec![], vec![restored()], [false; 2]),
        ("restored, and its Eip is disabled", vec![disabled()], vec![restored()], [false; 2]),
        ("restored in this plan", vec![unselecting()], vec![restored()], [false; 2]),
        ("its recorded address is taken", vec![unselecting()], vec![holder(), restored()], [true; 2]),
        ("request outside every Eip", vec![], vec![new().requested(&[V4])], [false; 2]),
        ("request, and its Eip is gone", vec![], vec![running().requested(&[V4])], [false; 2]),
        ("request to an Eip of others", vec![unselecting()], vec![new().requested(&[V4])], [false; 2]),
        ("request to an Eip on request", vec![on_request()], vec![new().requested(&[V4])], [true; 2]),
        ("request to a plain Eip", vec![plain_v4()], vec![new().requested(&[V4])], [true; 2]),
        ("refused request", vec![unselecting()], vec![holder(), new().requested(&[V4])], [false; 2]),
        ("request to its disabled Eip", vec![disabled()], vec![new().requested(&[V4])], [false; 2]),
        ("refused request to a plain Eip", vec![plain_v4()], vec![holder(), new().requested(&[V4])], [true; 2]),
        ("reservation", vec![on_request().reserve(V4, for_service("n/s"))], vec![new()], [true; 2]),
        ("reservation among others", vec![unselecting().reserve(V4, for_service("n/s"))], vec![new()], [false; 2]),
        ("externalIPs", vec![on_request()], vec![new().with(|s| s.external_ips = ips(&[V4]))], [true; 2]),
        ("ironlb's key", vec![on_request()], vec![holder(), new().key("k")], [true; 2]),
        ("ironlb's key among others", vec![unselecting()], vec![holder(), new().key("k")], [false; 2]),
        ("another project's key", vec![on_request()], vec![running().foreign_key("k")], [false; 2]),
    ] {
        for (is_default, want) in [true, false].into_iter().zip(want) {
            for is_v6_first in [false, true] {
                let eips = [eips.clone(), vec![eip("public", PUBLIC).with(|e| e.is_default = is_default)]].concat();
                let mut services = services.clone();
                if is_v6_first {
                    services.last_mut().unwrap().families = [IpFamily::V6, IpFamily::V4].into();
                }

                let got = vips(&planned(&snapshot(&eips, &services)), "n/s");

                assert_eq!(got.contains(&ip(PUBLIC)), want, "{name}, default: {is_default}, IPv6 first: {is_v6_first}");
            }
        }
    }
}
