//! The first step with a matching Eip decides, whatever the state of its Eips.

use ironlb_model::FamilyPolicy::{PreferDualStack, RequireDualStack};
use ironlb_testkit::pools::{any_cluster, first_step};
use proptest::prelude::*;
use proptest::test_runner::Config;

use super::*;
use crate::Plan;

fn lan() -> Eip {
    eip("lan", "10.1.0.1").default_eip()
}

fn public() -> Eip {
    eip("public", "10.2.0.1, fd00:2::1")
}

#[test]
fn default_eip_rules_out_the_eips_without_selectors_if_it_matches() {
    let for_others = || lan().for_namespace("m");

    for (name, default, want) in [
        ("valid", lan(), "10.1.0.1"),
        ("invalid", lan().with(|e| e.withholds = true), "EipUnreadable"),
        ("without a readable range", eip("lan", "").default_eip(), "EipUnreadable"),
        ("disabled", lan().with(|e| e.disabled = true), "EipDisabled"),
        ("being deleted", lan().with(|e| e.deleting = true), "EipDeleting"),
        ("of the other family", eip("lan", "fd00:1::1").default_eip(), "WrongFamily"),
        ("without room", lan().quota(0), "QuotaExceeded"),
        ("also bound to others", for_others(), "10.1.0.1"),
        ("only for others", for_others().with(|e| e.enforce_selectors = Some(true)), "10.2.0.1"),
        ("only on request", lan().with(|e| e.auto_assign = false), "10.2.0.1"),
    ] {
        assert_eq!(given(&[default, public()], service("n/s")), want, "{name}");
    }
}

#[test]
fn second_family_comes_from_a_default_eip_or_by_request() {
    let dual = |policy| service("n/s").dual(policy);
    let six = || eip("six", "fd00:1::1").default_eip();

    assert_eq!(given(&[lan(), public()], dual(PreferDualStack)), r#"[10.1.0.1] ["SecondFamilyMissing"]"#);
    assert_eq!(given(&[lan(), public()], dual(RequireDualStack).requested(&["fd00:2::1"])), "10.1.0.1,fd00:2::1");
    assert_eq!(
        given(&[lan(), public()], dual(RequireDualStack).requested(&["10.2.0.1"])),
        r#"[10.2.0.1] ["WrongFamily"]"#
    );
    assert_eq!(given(&[lan(), six(), public()], dual(RequireDualStack)), "10.1.0.1,fd00:1::1");

    let disabled = six().with(|e| e.disabled = true);
    assert_eq!(given(&[lan(), disabled, public()], dual(RequireDualStack)), r#"[10.1.0.1] ["EipDisabled"]"#);
}

#[test]
fn service_without_an_address_is_told_which_eip_rules_out_the_others() {
    let full = |eip: Eip| eip.exclude("10.1.0.1");
    let private = || eip("private", "10.1.0.1").for_namespace("n");
    let only_v6 = || eip("public", "fd00:2::1");

    for (name, eips, one, want) in [
        ("default", vec![full(lan()), public()], service("n/s"), Some("Eip lan is a default Eip")),
        ("bound", vec![full(private()), public()], service("n/s"), Some("Eip private selects this Service")),
        (
            "second family",
            vec![lan(), public()],
            service("n/s").dual(PreferDualStack),
            Some("Eip lan is a default Eip"),
        ),
        ("it has its address", vec![lan(), public()], service("n/s"), None),
        ("no other Eip would help", vec![full(lan()), only_v6()], service("n/s"), None),
        ("it names its Eip", vec![full(lan()), public()], service("n/s").eip("lan"), None),
    ] {
        let advice = planned(&snapshot(&eips, &[one])).services.remove(0).verdict.advice;

        assert_eq!(advice.as_deref().and_then(|text| text.split(", which").next()), want, "{name}");
    }
}

fn check_first_step_decides(cluster: &Snapshot, plan: &Plan) -> Result<(), String> {
    for entry in &plan.services {
        let service = &entry.service;
        let has_own_key = *service.as_ref() == service.as_ref().clone().key("k");
        if service.wanted_eip.is_some() || has_own_key {
            continue;
        }
        let (_, eips) = first_step(cluster, service);
        for vip in entry.verdict.vips.iter().filter(|vip| vip.is_new && !service.requested.contains(&vip.address)) {
            check(eips.iter().any(|eip| eip.spans(vip.address)), || format!("{} got {}", service.id, vip.address))?;
        }
    }
    Ok(())
}

proptest! {
    #![proptest_config(Config { cases: 2048, failure_persistence: None, ..Config::default() })]

    #[test]
    fn service_without_a_request_gets_no_address_outside_the_first_matching_step(cluster in any_cluster()) {
        prop_assert_eq!(check_first_step_decides(&cluster, &planned(&cluster)), Ok(()));
    }
}

#[test]
fn property_finds_a_search_that_skips_broken_eips_or_follows_each_key() {
    let without_broken_eips: fn(&mut Snapshot) = |cluster| cluster.eips.retain(|_, eip| !eip.withholds);
    let with_own_keys: fn(&mut Snapshot) = |cluster| {
        for service in cluster.services.values_mut().filter(|service| service.sharing_key().is_some()) {
            *service = service.as_ref().clone().key("k").into();
        }
    };

    for (name, misread) in [("broken Eips", without_broken_eips), ("keys", with_own_keys)] {
        let is_found = finds(2048, any_cluster(), |cluster| {
            let mut seen = cluster.clone();
            misread(&mut seen);
            let mut plan = planned(&seen);
            for entry in &mut plan.services {
                entry.service = cluster.services[&entry.service.id].clone();
            }
            check_first_step_decides(&cluster, &plan).is_err()
        });

        assert!(is_found, "{name}");
    }
}
