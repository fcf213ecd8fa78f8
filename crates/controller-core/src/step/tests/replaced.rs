//! `kubectl replace` removes the record, and still changes the named Eip as `kubectl apply` does.

use ironlb_model::well_known::condition::REQUESTED_EIP;
use ironlb_model::{Eip, Service};
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::Config;

use super::*;
use crate::testing::settle;

const ID: &str = "n/s";

fn eips() -> [Eip; 3] {
    [
        eip("public", "10.0.0.1-10.0.0.9, fd00::1-fd00::9").default_eip(),
        eip("private", "10.1.0.1-10.1.0.9, fd00:1::1-fd00:1::9"),
        eip("only-v4", "10.2.0.1-10.2.0.9"),
    ]
}

#[derive(Debug, Clone, Copy)]
enum Op {
    /// Deploys the manifest with this name.
    Deploy(Option<&'static str>),
    /// Deploys the unchanged manifest.
    Redeploy,
    Delete(&'static str),
    /// Creates an Eip with the first name and the addresses that the second one has at the start.
    Create(&'static str, &'static str),
    RunController,
}

fn any_op() -> impl Strategy<Value = Op> {
    const NAMES: &[&str] = &["public", "private", "only-v4", "later"];
    prop_oneof![
        3 => prop::option::weighted(0.8, select(NAMES)).prop_map(Op::Deploy),
        2 => Just(Op::Redeploy),
        1 => select(NAMES).prop_map(Op::Delete),
        1 => (select(NAMES), select(&NAMES[..3])).prop_map(|(name, like)| Op::Create(name, like)),
        5 => Just(Op::RunController),
    ]
}

fn edit(site: &mut Snapshot) -> &mut Service {
    Arc::make_mut(site.services.get_mut(&service(ID).id).unwrap())
}

fn addresses(site: &Snapshot) -> Vec<IpAddr> {
    site.services[&service(ID).id].addresses().collect()
}

/// A cluster in which the Service has its addresses.
fn served(first: Service) -> Snapshot {
    let mut site = snapshot(&eips(), &[first]);
    settle(&mut site, &mut memory(), seconds(1));
    site
}

/// The addresses of the Service after each run of the controller.
fn history(first: &Service, ops: &[Op], replaces: bool) -> Vec<Vec<IpAddr>> {
    let mut site = served(first.clone());
    let mut seen = Vec::new();
    for op in ops.iter().chain([&Op::RunController]) {
        match *op {
            Op::Deploy(name) => edit(&mut site).wanted_eip = name.map(Into::into),
            Op::Redeploy => (),
            Op::Delete(name) => drop(site.eips.remove(&name.into())),
            Op::Create(name, like) => {
                let like = eips().into_iter().find(|eip| eip.name.as_str() == like).unwrap();
                site.eips.insert(name.into(), Arc::new(Eip { name: name.into(), ..like }));
            }
            Op::RunController => {
                settle(&mut site, &mut memory(), seconds(1));
                seen.push(addresses(&site));
            }
        }
        if replaces && matches!(op, Op::Deploy(_) | Op::Redeploy) {
            remove_marks(edit(&mut site));
        }
    }
    seen
}

#[test]
fn replace_with_another_eip_moves_the_service() {
    for first in [service(ID), service(ID).eip("public")] {
        let seen = history(&first, &[Op::Deploy(Some("private"))], true);

        assert_eq!(seen, [ips(&["10.1.0.1"])], "{:?}", first.wanted_eip);
    }
}

#[test]
fn family_that_cannot_move_yet_follows_later() {
    let first = service(ID).dual(FamilyPolicy::PreferDualStack);
    let ops = [
        Op::Deploy(Some("only-v4")),
        Op::RunController,
        Op::Redeploy,
        Op::Delete("private"),
        Op::Create("only-v4", "private"),
    ];

    let seen = history(&first, &ops, true);

    assert_eq!(seen[0], ips(&["fd00::1", "10.2.0.1"]));
    assert!(seen[1].contains(&ip("fd00:1::1")), "{seen:?}");
}

#[test]
fn service_that_names_no_eip_has_no_condition_for_it() {
    let site = served(service(ID));

    assert_eq!(site.services[&service(ID).id].shown_condition(REQUESTED_EIP), None);
}

/// Stored Services can lack the condition, although they name an Eip.
#[test]
fn unchanged_replace_moves_no_service_without_the_condition() {
    let renamed = [eip("public", "10.9.0.1"), eip("renamed", "10.0.0.1-10.0.0.9")];
    for (name, later_eips) in [("same Eips", &eips()[..]), ("split Eip", &renamed), ("deleted Eip", &renamed[..1])] {
        let mut site = served(service(ID).eip("public"));
        site.eips = snapshot(later_eips, &[]).eips;
        settle(&mut site, &mut memory(), seconds(1));
        edit(&mut site).edit_conditions(|all| all.retain(|shown| shown.kind != REQUESTED_EIP));

        remove_marks(edit(&mut site));
        settle(&mut site, &mut memory(), seconds(1));

        assert_eq!(addresses(&site), ips(&["10.0.0.1"]), "{name}");
    }
}

#[test]
fn migrated_service_stays_outside_the_eip_that_it_names() {
    let migrated = service(ID).eip("private").holds(&["10.0.0.1"]);

    let seen = history(&migrated, &[Op::RunController, Op::Redeploy], true);

    assert_eq!(seen, [ips(&["10.0.0.1"]), ips(&["10.0.0.1"])]);
}

#[test]
fn unchanged_replace_does_not_apply_a_renamed_annotation_that_was_overridden() {
    let read = |annotations: serde_json::Value| {
        let spec = serde_json::json!({"type": "LoadBalancer", "ipFamilies": ["IPv4"]});
        let metadata = serde_json::json!({"namespace": "n", "name": "s", "annotations": annotations});
        let object = serde_json::from_value(serde_json::json!({"metadata": metadata, "spec": spec})).unwrap();
        Service { opt_in: OptIn::Ours, ..ironlb_translate::service(&object).0 }
    };
    let of_openelb = "eip.openelb.kubesphere.io/v1alpha2";
    let mut site = served(read(serde_json::json!({of_openelb: "public", "metallb.io/address-pool": "private"})));
    let Service { ingress, past, .. } = edit(&mut site).clone();

    let renamed = read(serde_json::json!({of_openelb: "public", "ironlb.io/eip": "private"}));
    *edit(&mut site) = Service { ingress, ..renamed }.with(|renamed| renamed.past.trusted = past.trusted);
    settle(&mut site, &mut memory(), seconds(1));

    assert_eq!(addresses(&site), ips(&["10.0.0.1"]));
}

proptest! {
    #![proptest_config(Config { cases: 512, failure_persistence: None, ..Config::default() })]

    #[test]
    fn replace_and_apply_give_the_same_addresses(
        name in prop::option::of(Just("public")),
        is_dual_stack: bool,
        ops in prop::collection::vec(any_op(), 1..14),
    ) {
        let mut first = Service { wanted_eip: name.map(Into::into), ..service(ID) };
        if is_dual_stack {
            first = first.dual(FamilyPolicy::PreferDualStack);
        }

        prop_assert_eq!(history(&first, &ops, true), history(&first, &ops, false));
    }
}
