//! Automatic assignment waits while an Eip or a Namespace may be on its way.

use ironlb_model::{AnnouncedServices, Eip, FamilyPolicy, Namespace, Service, ServiceId, Snapshot, Timestamp};

use crate::testing::*;

const PUBLIC: &str = "10.9.0.1";
const PRIVATE: &str = "10.0.0.1";

fn public() -> Eip {
    eip("public", "10.9.0.1-10.9.0.9, fd00::1")
}

fn add(cluster: &mut Snapshot, eip: Eip) {
    cluster.eips.insert(eip.name.clone(), eip.into());
}

fn held(cluster: &Snapshot) -> Vec<std::net::IpAddr> {
    cluster.services[&ServiceId::new("n", "s")].addresses().collect()
}

#[test]
fn order_of_the_eips_in_a_file_does_not_matter() {
    let private = || eip("private", PRIVATE).for_namespace("n");
    let edited = |eip: Eip| eip.with(|e| e.generation += 1);
    let sharer = service("n/a").foreign_key("k").ports(&[443]).eip("public");
    let last_resort = eip("spare", "10.8.0.1").for_namespace("n").with(|e| e.priority = 9);
    let full = || eip("lan", "").default_eip();

    for (name, existing, first, second) in [
        ("plain, then bound", vec![], public(), private()),
        ("default, then bound", vec![], public().default_eip(), private()),
        ("plain, then default", vec![], public(), eip("private", PRIVATE).default_eip()),
        ("bound, then plain", vec![], private(), public()),
        ("bound, then preferred", vec![], last_resort, private()),
        ("enabled, then bound", vec![public().with(|e| e.disabled = true)], edited(public()), private()),
        ("expanded, then bound", vec![eip("public", "fd00::1")], edited(public()), private()),
        ("made a default, then bound", vec![full(), public()], public().default_eip(), private()),
    ] {
        let mut cluster = snapshot(&existing, &[sharer.clone(), service("n/s").foreign_key("k")]);
        let mut memory = memory();
        settle(&mut cluster, &mut memory, seconds(0));

        add(&mut cluster, first);
        settle(&mut cluster, &mut memory, seconds(10));
        settle(&mut cluster, &mut memory, Timestamp::from_millis(11_999));
        add(&mut cluster, second);
        settle(&mut cluster, &mut memory, Timestamp::from_millis(11_999));
        settle(&mut cluster, &mut memory, seconds(14));

        assert_eq!(held(&cluster), ips(&[PRIVATE]), "{name}");
    }
}

#[test]
fn two_tools_that_fight_over_an_eip_delay_an_address_by_ten_seconds() {
    let mut cluster = snapshot(&[public()], &[]);
    let mut memory = memory();
    settle(&mut cluster, &mut memory, seconds(0));

    let mut served_at = Vec::new();
    for at in 1..=25 {
        add(&mut cluster, public().with(|e| e.generation = 1 + at));
        if [1, 13].contains(&at) {
            let new = service(&format!("n/s{at}"));
            cluster.services.insert(new.id.clone(), new.into());
        }
        let steps = settle(&mut cluster, &mut memory, seconds(at.cast_unsigned()));
        served_at.extend(steps.iter().any(|step| !service_patches(step).is_empty()).then_some(at));
    }

    assert_eq!(served_at, [11, 22]);
}

#[test]
fn wait_for_the_newest_eip_rules_out_later_steps_writes_nothing_and_ends_by_itself() {
    let mut cluster = snapshot(&[public()], &[]);
    let mut memory = memory();
    settle(&mut cluster, &mut memory, seconds(0));
    add(&mut cluster, eip("a", PRIVATE).default_eip());
    settle(&mut cluster, &mut memory, seconds(10));

    add(&mut cluster, eip("b", "10.0.0.2").default_eip());
    settle(&mut cluster, &mut memory, seconds(11));
    cluster.services = snapshot(&[], &[service("n/s")]).services;
    cluster.namespaces = snapshot(&[], &[service("n/s")]).namespaces;
    let steps = settle(&mut cluster, &mut memory, seconds(12));

    assert!(steps.iter().all(|step| service_patches(step).is_empty()));
    assert_eq!(warnings(&steps).count(), 0);
    assert_eq!(steps.last().unwrap().next_wake, Some(seconds(13)));

    settle(&mut cluster, &mut memory, seconds(13));
    assert_eq!(held(&cluster), ips(&[PRIVATE]));
}

#[test]
fn requests_reservations_and_restores_do_not_wait() {
    let new = || service("n/s");
    let restored = || new().with(|s| s.past.record = record(&[PUBLIC]));
    let sharer = || service("n/a").key("k").ports(&[443]).requested(&[PUBLIC]);
    let rows: [(&str, Eip, Vec<Service>); 7] = [
        ("named", public(), vec![new().eip("public")]),
        ("requested", public(), vec![new().requested(&[PUBLIC])]),
        ("one family requested", public(), vec![new().dual(FamilyPolicy::RequireDualStack).requested(&[PUBLIC])]),
        ("ironlb's key", public(), vec![sharer(), new().key("k")]),
        ("reserved", public().reserve(PUBLIC, for_service("n/s")), vec![new()]),
        ("restored", public(), vec![restored()]),
        ("restored and shared", public(), vec![sharer(), restored().foreign_key("k")]),
    ];

    for (name, eip, services) in rows {
        let mut cluster = snapshot(&[], &services);
        let mut memory = memory();
        settle(&mut cluster, &mut memory, seconds(0));

        add(&mut cluster, eip);
        let steps = settle(&mut cluster, &mut memory, seconds(10));

        assert_eq!(held(&cluster), ips(&[PUBLIC]), "{name}");
        assert!(warnings(&steps).all(|event| !event.message.contains("IPv6")), "{name}");
    }
}

#[test]
fn wait_delays_no_mark_of_a_running_service_and_causes_no_write_by_itself() {
    let running = service("n/s").dual(FamilyPolicy::PreferDualStack);
    for (range, gains) in [(PRIVATE, false), ("10.0.0.1, fd00::1", true)] {
        let mut cluster = snapshot(&[eip("a", PRIVATE)], std::slice::from_ref(&running));
        let mut memory = memory();
        settle(&mut cluster, &mut memory, seconds(0));

        add(&mut cluster, eip("other", "10.5.0.1").for_namespace("m"));
        assert!(settle(&mut cluster, &mut memory, seconds(5)).iter().all(|step| service_patches(step).is_empty()));

        let hiding = eip("a", range)
            .with(|e| (e.generation, e.announced_services) = (2, AnnouncedServices::Matching(Vec::new())));
        add(&mut cluster, hiding);
        settle(&mut cluster, &mut memory, seconds(10));
        assert!(cluster.services[&running.id].past.marks(ip(PRIVATE)).is_hidden, "{range}");
        assert_eq!(held(&cluster), ips(&[PRIVATE]), "{range}");

        settle(&mut cluster, &mut memory, seconds(12));
        assert_eq!(held(&cluster).len(), 1 + usize::from(gains), "{range}");
    }
}

#[test]
fn new_leader_does_not_wait() {
    let mut cluster = snapshot(&[public()], &[service("n/s")]);

    settle(&mut cluster, &mut memory(), seconds(10));

    assert_eq!(held(&cluster), ips(&[PUBLIC]));
}

#[test]
fn service_waits_for_its_namespace_only_while_an_eip_selects_namespaces_by_label() {
    let by_label = eip("private", PRIVATE).with(|e| e.namespace_selector = [("team".into(), "red".into())].into());
    let red = Namespace { name: "n".into(), labels: [("team", "red")].into() };

    for (name, eips, one, before, after) in [
        ("selector", vec![public(), by_label.clone()], service("n/s"), &[][..], PRIVATE),
        ("no selector", vec![public()], service("n/s"), &[PUBLIC], PUBLIC),
        ("named Eip", vec![public(), by_label], service("n/s").eip("public"), &[PUBLIC], PUBLIC),
    ] {
        let mut cluster = snapshot(&eips, &[one]);
        cluster.namespaces.clear();
        let mut memory = memory();

        settle(&mut cluster, &mut memory, seconds(0));
        assert_eq!(held(&cluster), ips(before), "{name}");

        cluster.namespaces.insert("n".into(), red.clone().into());
        settle(&mut cluster, &mut memory, seconds(1));
        assert_eq!(held(&cluster), ips(&[after]), "{name}");
    }
}
