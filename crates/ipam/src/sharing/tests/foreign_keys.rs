//! The sharing key of another project permits sharing, and requests nothing.

use ironlb_model::{Eip, IpFamily, Service, TrafficPolicy};

use crate::testing::*;
use crate::{Overlay, plan};

const SHARED: &str = "10.0.0.5";
const LOWEST: &str = "10.0.0.1";
const PUBLIC: &str = "10.9.0.1";

fn eips() -> [Eip; 2] {
    [eip("lan", "10.0.0.1-10.0.0.9"), eip("public", "10.9.0.1-10.9.0.9").with(|e| e.auto_assign = false)]
}

fn holder(address: &str) -> Service {
    service("n/first").foreign_key("k").holds(&[address])
}

fn newcomer() -> Service {
    service("n/s").foreign_key("k").ports(&[443])
}

fn local(service: Service, app: &str) -> Service {
    service.with(|s| {
        s.traffic_policy = TrafficPolicy::Local;
        s.selector = [("app", app)].into();
    })
}

#[test]
fn key_alone_joins_only_an_address_of_its_own_eips_with_the_same_nodes() {
    for (name, first, second, want) in [
        ("both Cluster", holder(SHARED), newcomer(), SHARED),
        ("Local with the same pods", local(holder(SHARED), "a"), local(newcomer(), "a"), SHARED),
        ("Local with other pods", local(holder(SHARED), "a"), local(newcomer(), "b"), LOWEST),
        ("only the holder is Local", local(holder(SHARED), "a"), newcomer(), LOWEST),
        ("only the newcomer is Local", holder(SHARED), local(newcomer(), "a"), LOWEST),
        ("an Eip that serves only on request", holder(PUBLIC), newcomer(), LOWEST),
        ("the holder has ironlb's key", holder(PUBLIC).key("k"), newcomer(), LOWEST),
        ("it names that Eip", holder(PUBLIC), newcomer().eip("public"), PUBLIC),
    ] {
        let plan = planned(&snapshot(&eips(), &[first, second]));

        assert_eq!(vips(&plan, "n/s"), ips(&[want]), "{name}");
    }
}

#[test]
fn request_record_reservation_and_own_key_still_join_any_address() {
    let [lan, public] = eips();
    let reserving = public.clone().reserve(PUBLIC, for_service("n/s"));

    for (name, public, second) in [
        ("request", public.clone(), newcomer().requested(&[PUBLIC])),
        ("record", public.clone(), newcomer().with(|s| s.past.record = record(&[PUBLIC]))),
        ("reservation", reserving, newcomer()),
        ("ironlb's key", public, newcomer().key("k")),
    ] {
        let plan = planned(&snapshot(&[lan.clone(), public], &[local(holder(PUBLIC), "a"), local(second, "b")]));

        assert_eq!(vips(&plan, "n/s"), ips(&[PUBLIC]), "{name}");
    }
}

#[test]
fn recorded_address_is_joined_however_many_addresses_the_key_has() {
    let others = (1..=20).map(|n| service(&format!("n/other{n}")).foreign_key("k").holds(&[&format!("10.0.0.{n}")]));
    let restored = newcomer().with(|s| s.past.record = record(&["10.0.0.20"]));

    let plan = planned(&snapshot(&[eip("lan", "10.0.0.0/24")], &Vec::from_iter(others.chain([restored]))));

    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.20"]));
}

#[test]
fn former_address_comes_first_if_it_is_free_and_in_its_own_eips() {
    for (name, second, former, want) in [
        ("free", newcomer(), "10.0.0.7", "10.0.0.7"),
        ("taken", newcomer(), "10.0.0.8", SHARED),
        ("in another Eip", newcomer(), PUBLIC, SHARED),
        ("ironlb's key", newcomer().key("k"), "10.0.0.7", SHARED),
    ] {
        let overlay =
            Overlay { former: [((second.id.clone(), IpFamily::V4), ip(former))].into(), ..Overlay::default() };
        let services = [holder(SHARED), service("n/other").holds(&["10.0.0.8"]), second];

        let plan = plan(&snapshot(&eips(), &services), &overlay);

        assert_eq!(vips(&plan, "n/s"), ips(&[want]), "{name}");
    }
}

#[test]
fn full_eip_says_why_the_key_was_not_enough() {
    let services = [local(holder(SHARED), "a"), local(newcomer(), "b")];

    let plan = planned(&snapshot(&[eip("lan", SHARED)], &services));

    let message = plan.services[1].verdict.unmet.iter().map(message_of).collect::<String>();
    assert!(message.contains("annotation ironlb.io/sharing-key"), "{message}");
}
