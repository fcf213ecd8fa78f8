//! A row for each rule about `spec.externalIPs`.

use ironlb_model::{Service, ServiceId};

use crate::Plan;
use crate::testing::*;

fn lists(id: &str, addresses: &[&str]) -> Service {
    service(id).with(|s| s.external_ips = ips(addresses))
}

/// A Service of type ClusterIP with these entries.
fn internal(id: &str, addresses: &[&str]) -> Service {
    lists(id, addresses).with(|s| s.is_load_balancer = false)
}

fn notes(plan: &Plan, id: &str) -> String {
    let verdict = plan.verdict(&ServiceId::parse(id).unwrap()).unwrap();
    verdict.notes.iter().map(ToString::to_string).collect()
}

#[test]
fn entry_blocks_only_an_address_that_its_namespace_could_get() {
    let pool = || eip("a", "10.0.0.1-10.0.0.4").default_eip();
    let enforced = || pool().for_namespace("n").with(|e| e.enforce_selectors = true);
    let s = || service("n/s");
    let lost = s().with(|s| s.record = record(&["10.0.0.2"]));
    let mut wrong = Vec::new();
    for (what, pool, lister, service, want) in [
        ("an Eip for all", pool(), "tenant/x", s(), "10.0.0.4"),
        ("an Eip that each Service may name", pool().for_namespace("n"), "tenant/x", s(), "10.0.0.4"),
        ("the Eip's namespace", enforced(), "n/x", s(), "10.0.0.4"),
        ("another namespace", enforced(), "tenant/x", s(), "10.0.0.1"),
        ("another namespace, and a request", enforced(), "tenant/x", s().requested(&["10.0.0.2"]), "10.0.0.2"),
        ("a reservation", pool().reserve("10.0.0.2", for_service("n/s")), "n/x", s(), "10.0.0.2"),
        ("beyond the quota", pool().quota(2), "tenant/x", s(), "10.0.0.3"),
        ("a lost status", pool().used(&[("10.0.0.2", "n/s")]), "tenant/x", lost.clone(), "10.0.0.2"),
        ("a forged annotation", pool(), "tenant/x", lost, "10.0.0.4"),
    ] {
        let plan = planned(&snapshot(&[pool], &[internal(lister, &["10.0.0.1", "10.0.0.2", "10.0.0.3"]), service]));
        if vips(&plan, "n/s") != ips(&[want]) {
            wrong.push((what, vips(&plan, "n/s")));
        }
    }
    assert_eq!(wrong, []);
}

#[test]
fn entry_with_the_vip_of_another_service_is_reported_without_names_of_other_tenants() {
    let pool = [eip("a", "10.0.0.1-10.0.0.4").default_eip()];
    let holder = service("shop/web").holds(&["10.0.0.1"]);
    for (id, is_named) in [("shop/lister", true), ("tenant/lister", false)] {
        let plan = planned(&snapshot(&pool, &[holder.clone(), lists(id, &["10.0.0.1"])]));
        assert_eq!(
            (vips(&plan, "shop/web"), reasons(&plan, "shop/web")),
            (ips(&["10.0.0.1"]), vec!["VipInExternalIps"])
        );
        assert_eq!(reasons(&plan, id), ["ExternalIpTaken"]);
        assert_eq!(
            (notes(&plan, "shop/web").contains("lister"), notes(&plan, id).contains("web")),
            (is_named, is_named)
        );

        let plan = planned(&snapshot(&pool, &[holder.clone(), internal(id, &["10.0.0.1"])]));
        assert_eq!((reasons(&plan, "shop/web"), reasons(&plan, id)), (vec!["VipInExternalIps"], vec![]));
    }
    // Speakers read this reason, so an entry must not replace it.
    let plan = planned(&snapshot(&[], &[with_reason(holder, "Assigned", 1), internal("tenant/x", &["10.0.0.1"])]));
    assert_eq!(reasons(&plan, "shop/web"), ["PoolMissing", "VipInExternalIps"]);
}

#[test]
fn service_that_lists_an_address_and_requests_none_is_told_how_to_request_it() {
    let pool = [eip("a", "10.0.0.1-10.0.0.4").default_eip()];
    let both = || lists("n/s", &["10.0.0.1", "10.0.0.3"]);
    for (what, service, vip, want) in [
        ("no request", both(), "10.0.0.2", &["ExternalIpNotAnnounced"][..]),
        ("a request", both().requested(&["10.0.0.1"]), "10.0.0.1", &[]),
        ("its own vip", lists("n/s", &["10.0.0.3"]).holds(&["10.0.0.3"]), "10.0.0.3", &[]),
        ("in no Eip", lists("n/s", &["192.0.2.1"]), "10.0.0.1", &[]),
    ] {
        let plan = planned(&snapshot(&pool, &[service]));
        assert_eq!((vips(&plan, "n/s"), reasons(&plan, "n/s")), (ips(&[vip]), want.to_vec()), "{what}");
        let advice = "ironlb.io/addresses: 10.0.0.1";
        assert_eq!(notes(&plan, "n/s").contains(advice), !want.is_empty(), "{what}");
    }
}
