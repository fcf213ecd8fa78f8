//! A row for each rule about `spec.externalIPs`.

use ironlb_model::{FamilyPolicy, Service, ServiceId, Sharing};

use crate::testing::*;
use crate::{Overlay, Plan, plan};

fn lists(id: &str, addresses: &[&str]) -> Service {
    service(id).with(|s| s.external_ips = ips(addresses))
}

/// A Service of type ClusterIP with these entries.
fn internal(id: &str, addresses: &[&str]) -> Service {
    lists(id, addresses).with(|s| s.is_load_balancer = false)
}

fn notes(plan: &Plan, id: &str) -> String {
    let verdict = plan.verdict(&ServiceId::parse(id).unwrap()).unwrap();
    verdict.notes.iter().map(message_of).collect()
}

#[test]
fn entry_blocks_only_an_address_that_its_namespace_could_get() {
    let pool = || eip("a", "10.0.0.1-10.0.0.4").default_eip();
    let enforced = || pool().for_namespace("n").with(|e| e.enforce_selectors = Some(true));
    let s = || service("n/s");
    let lost = s().with(|s| s.past.record = record(&["10.0.0.2"]));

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
fn entry_with_a_vip_leaves_the_quota_to_the_next_entry() {
    let pool = eip("a", "10.0.0.1-10.0.0.4").quota(1);
    let holder = service("m/holder").holds(&["10.0.0.1"]);

    let plan = planned(&snapshot(&[pool], &[holder, internal("tenant/x", &["10.0.0.1", "10.0.0.2"]), service("n/s")]));

    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.3"]));
}

#[test]
fn entry_with_the_vip_of_another_service_is_reported_without_names_of_other_tenants() {
    struct Row {
        id: &'static str,
        is_named: bool,
    }

    let pool = [eip("a", "10.0.0.1-10.0.0.4").default_eip()];
    let holder = service("shop/web").holds(&["10.0.0.1"]);
    for Row { id, is_named } in
        [Row { id: "shop/lister", is_named: true }, Row { id: "tenant/lister", is_named: false }]
    {
        let plan = planned(&snapshot(&pool, &[holder.clone(), lists(id, &["10.0.0.1"])]));
        assert_eq!(vips(&plan, "shop/web"), ips(&["10.0.0.1"]));
        assert_eq!(reasons(&plan, "shop/web"), ["VipInExternalIps"]);
        assert_eq!(reasons(&plan, id), ["ExternalIpTaken"]);
        assert_eq!(notes(&plan, "shop/web").contains("lister"), is_named);
        assert_eq!(notes(&plan, id).contains("web"), is_named);

        let plan = planned(&snapshot(&pool, &[holder.clone(), internal(id, &["10.0.0.1"])]));
        assert_eq!(reasons(&plan, "shop/web"), ["VipInExternalIps"]);
        assert_eq!(reasons(&plan, id), Vec::<&str>::new());
    }

    // Speakers read this reason, so an entry must not replace it.
    let plan = planned(&snapshot(&[], &[with_reason(holder, "Assigned", 1), internal("tenant/x", &["10.0.0.1"])]));
    assert_eq!(reasons(&plan, "shop/web"), ["PoolMissing", "VipInExternalIps"]);
}

#[test]
fn entry_on_other_ports_is_no_conflict_if_all_services_have_one_key_and_the_eip_allows_sharing() {
    let game = |id| internal(id, &["10.0.0.1"]).key("k").ports(&[25565]);
    let web = || service("n/web").holds(&["10.0.0.1"]);
    let with_key = || vec![web().key("k")];
    let mail = service("n/mail").holds(&["10.0.0.1"]).key("k").ports(&[25565]);

    for (what, sharing, lister, mut services, is_conflict) in [
        ("one namespace", Sharing::Namespace, game("n/game"), with_key(), false),
        ("two namespaces", Sharing::Cluster, game("m/game"), with_key(), false),
        ("an Eip for one namespace", Sharing::Namespace, game("m/game"), with_key(), true),
        ("an Eip without sharing", Sharing::Never, game("n/game"), with_key(), true),
        ("another key", Sharing::Cluster, game("n/game").key("other"), with_key(), true),
        ("only the lister has a key", Sharing::Cluster, game("n/game"), vec![web()], true),
        ("no keys", Sharing::Cluster, game("n/game").with(|s| s.details = None), vec![web()], true),
        ("the same port", Sharing::Cluster, game("n/game").ports(&[80, 25565]), with_key(), true),
        ("the port of a second holder", Sharing::Cluster, game("n/game"), vec![web().key("k"), mail], true),
        (
            "a second lister without the key",
            Sharing::Cluster,
            game("n/game"),
            vec![web().key("k"), internal("z/x", &["10.0.0.1"])],
            true,
        ),
    ] {
        services.push(lister);
        let plan = planned(&snapshot(&[eip("a", "10.0.0.1").with(|e| e.sharing = sharing)], &services));

        assert_eq!(reasons(&plan, "n/web").contains(&"VipInExternalIps"), is_conflict, "{what}");
    }
}

#[test]
fn free_entry_is_a_request_only_for_the_first_address() {
    let pool = || eip("a", "10.0.0.1-10.0.0.4").default_eip();
    let s = || lists("n/s", &["192.0.2.1", "10.0.0.3"]);
    let ranges = |s: Service| s.with(|s| s.source_ranges = Some(Box::default()));
    let idle = || internal("n/other", &[]);
    let unannounced = &["ExternalIpNotAnnounced"][..];
    let unrestricted = &["ExternalIpWithSourceRanges"][..];

    for (what, pool, service, other, vip, want) in [
        ("a new Service", pool(), s(), idle(), "10.0.0.3", &[][..]),
        (
            "an older Service that takes any address",
            eip("a", "10.0.0.3"),
            s().created(9),
            service("n/o").created(1),
            "10.0.0.3",
            &[],
        ),
        ("an entry twice", pool(), lists("n/s", &["10.0.0.3", "10.0.0.3"]), idle(), "10.0.0.3", &[]),
        ("its own vip", pool(), s().holds(&["10.0.0.3"]), idle(), "10.0.0.3", &[]),
        ("a request", pool(), s().requested(&["10.0.0.1"]), idle(), "10.0.0.1", unannounced),
        ("an address", pool(), s().holds(&["10.0.0.2"]), idle(), "10.0.0.2", unannounced),
        (
            "a remembered address",
            pool(),
            s().with(|s| s.past.record = record(&["10.0.0.2"])),
            idle(),
            "10.0.0.2",
            unannounced,
        ),
        ("another Service lists it", pool(), s(), internal("m/x", &["10.0.0.3"]), "10.0.0.1", unannounced),
        ("a later Service lists it", pool(), s(), internal("z/x", &["10.0.0.3"]), "10.0.0.1", unannounced),
        (
            "an address from OpenELB that is taken",
            pool().used(&[("10.0.0.2", "n/s")]),
            s(),
            service("n/x").holds(&["10.0.0.2"]),
            "10.0.0.1",
            unannounced,
        ),
        ("excluded", pool().exclude("10.0.0.3"), s(), idle(), "10.0.0.1", unannounced),
        ("reserved", pool().reserve("10.0.0.3", for_service("n/x")), s(), idle(), "10.0.0.1", unannounced),
        ("source ranges", pool(), ranges(s()), idle(), "10.0.0.1", unrestricted),
        ("later source ranges", pool(), ranges(s().holds(&["10.0.0.3"])), idle(), "10.0.0.3", unrestricted),
        (
            "a holder that would share",
            pool(),
            s().ports(&[443]),
            service("n/x").holds(&["10.0.0.3"]).requested(&["10.0.0.3"]),
            "10.0.0.1",
            &["ExternalIpTaken"],
        ),
    ] {
        let plan = planned(&snapshot(&[pool], &[service, other]));

        assert_eq!(vips(&plan, "n/s"), ips(&[vip]), "{what}");
        assert_eq!(reasons(&plan, "n/s"), want, "{what}");
    }
}

#[test]
fn entry_is_no_request_if_the_other_family_has_an_address() {
    let s = || lists("n/s", &["fd00::3"]).dual(FamilyPolicy::RequireDualStack);
    for (what, service) in [
        ("held", s().holds(&["10.0.0.2"])),
        ("remembered", s().with(|s| s.past.record = record(&["10.0.0.2"]))),
        ("requested", s().requested(&["10.0.0.2"])),
    ] {
        let plan = planned(&snapshot(&[eip("a", "10.0.0.1-10.0.0.4, fd00::1-fd00::4")], &[service]));

        assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.2", "fd00::1"]), "{what}");
    }
}

#[test]
fn entry_does_not_choose_among_the_addresses_of_a_sharing_key() {
    let holder = |id, address| service(id).key("k").holds(&[address]);
    let lister = lists("n/s", &["10.0.0.3"]).key("k").ports(&[443]);
    let services = [holder("n/a", "10.0.0.2"), holder("n/b", "10.0.0.3"), lister];

    let plan = planned(&snapshot(&[eip("a", "10.0.0.1-10.0.0.4")], &services));

    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.2"]));
}

#[test]
fn entry_is_no_consent_to_share() {
    let holder = lists("n/s", &["10.0.0.3"]).holds(&["10.0.0.3"]);
    let newcomer = service("n/new").requested(&["10.0.0.3"]).ports(&[443]);
    let plan = planned(&snapshot(&[eip("a", "10.0.0.1-10.0.0.4")], &[holder, newcomer]));
    assert_eq!(reasons(&plan, "n/new"), ["SharingNotRequested"]);
}

#[test]
fn entry_takes_no_address_from_a_service_with_a_write_in_flight() {
    let owner = service("n/owner").with(|s| s.past.record = record(&["10.0.0.3"]));
    let overlay = Overlay { written: [(owner.id.clone(), Vec::new())].into(), ..Overlay::default() };
    let pool = eip("a", "10.0.0.1-10.0.0.4").used(&[("10.0.0.3", "n/owner")]);

    let plan = plan(&snapshot(&[pool], &[owner, lists("tenant/x", &["10.0.0.3"])]), &overlay);

    assert_eq!(vips(&plan, "tenant/x"), ips(&["10.0.0.1"]));
}
