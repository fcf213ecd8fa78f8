//! Random Eips and Services, and the order of pools as the guide describes it.

use ironlb_model::FamilyPolicy::{PreferDualStack, RequireDualStack};
use ironlb_model::{Eip, IpFamily, Namespace, Selector, Service, Sharing, Snapshot, TrafficPolicy};
use proptest::prelude::*;
use proptest::sample::select;

use crate::*;

/// The Eip with this number has addresses that no other one has.
pub fn any_eip(number: usize) -> impl Strategy<Value = Eip> {
    let v4 = format!("10.0.{number}.1-10.0.{number}.2");
    let v6 = format!("fd00:{number}::1-fd00:{number}::2");
    let addresses = select(vec![format!("{v4}, {v6}"), v4, v6, String::new()]);
    let selectors: Vec<fn(&mut Eip)> = vec![
        |_| (),
        |_| (),
        |_| (),
        |e| e.namespaces = ["red".into()].into(),
        |e| e.namespace_selector = [("team".into(), "blue".into())].into(),
        |e| e.service_selector = Some(Selector::labels([("tier".into(), "edge".into())].into())),
        |e| e.service_selector = Some(Selector::never()),
    ];
    let states: Vec<fn(&mut Eip)> = vec![
        |_| (),
        |_| (),
        |e| e.disabled = true,
        |e| e.deleting = true,
        |e| e.withholds = true,
        |e| e.auto_assign = false,
        |e| e.addresses_per_namespace = Some(1),
        |e| e.sharing = Sharing::Namespace,
    ];
    let choices = (prop::bool::weighted(0.3), any::<Option<bool>>(), 0_i64..3);
    (addresses, select(selectors), select(states), choices).prop_map(
        move |(addresses, selector, state, (is_default, enforce_selectors, priority))| {
            Eip { is_default, enforce_selectors, priority, ..eip(&format!("e{number}"), &addresses) }
                .with(selector)
                .with(state)
        },
    )
}

pub fn any_service(number: u16) -> impl Strategy<Value = Service> {
    let families: Vec<fn(Service) -> Service> =
        vec![|s| s, |s| s.with(|s| s.families = [IpFamily::V6].into()), |s| s.dual(PreferDualStack), |s| {
            s.dual(RequireDualStack)
        }];
    let keys: Vec<fn(Service) -> Service> = vec![|s| s, |s| s.key("k"), |s| s.foreign_key("k"), |s| s.foreign_key("k")];
    let requests: Vec<fn(Service) -> Service> =
        vec![|s| s, |s| s, |s| s, |s| s.eip("e0"), |s| s.requested(&["10.0.1.1"]), |s| s.holds(&["10.0.2.1"])];
    let place = (select(vec!["red", "blue", "plain"]), select(vec!["edge", "core"]), prop::bool::weighted(0.2));
    (place, select(families), select(keys), select(requests)).prop_map(
        move |((namespace, tier, is_local), families, key, request)| {
            let plain = service(&format!("{namespace}/s{number}")).ports(&[80 + number]);
            request(key(families(plain))).with(|s| {
                s.labels = [("tier", tier)].into();
                s.traffic_policy = if is_local { TrafficPolicy::Local } else { TrafficPolicy::Cluster };
            })
        },
    )
}

pub fn any_cluster() -> impl Strategy<Value = Snapshot> {
    let eips: Vec<_> = (0..4).map(any_eip).collect();
    let services: Vec<_> = (0..8).map(any_service).collect();
    (eips, services).prop_map(|(eips, services)| {
        let mut cluster = snapshot(&eips, &services);
        let blue = Namespace { name: "blue".into(), labels: [("team", "blue")].into() };
        cluster.namespaces.insert("blue".into(), blue.into());
        cluster
    })
}

pub fn has_selectors(eip: &Eip) -> bool {
    !eip.namespaces.is_empty() || !eip.namespace_selector.is_empty() || eip.service_selector.is_some()
}

/// The step of the order in docs/eip.md that decides for a Service without a request, and its Eips.
pub fn first_step<'a>(cluster: &'a Snapshot, service: &Service) -> (u8, Vec<&'a Eip>) {
    let namespace = service.id.namespace.as_str();
    let is_blue =
        cluster.namespaces.get(&service.id.namespace).is_some_and(|one| one.labels.get("team") == Some("blue"));
    let selects = |eip: &Eip| {
        (!eip.namespaces.is_empty() && namespace == "red")
            || (!eip.namespace_selector.is_empty() && is_blue)
            || eip.service_selector.as_ref().is_some_and(|selector| selector.matches(&service.labels))
    };
    let refuses = |eip: &Eip| eip.enforce_selectors == Some(true) && has_selectors(eip) && !selects(eip);
    let step = |is_in_step: &dyn Fn(&Eip) -> bool| -> Vec<&Eip> {
        let all = cluster.eips.values().map(AsRef::as_ref);
        all.filter(|eip| eip.auto_assign && !refuses(eip) && is_in_step(eip)).collect()
    };

    let (bound, defaults) = (step(&selects), step(&|eip| eip.is_default));
    if bound.is_empty() && defaults.is_empty() {
        (4, step(&|eip| !has_selectors(eip)))
    } else if bound.iter().all(|eip| eip.disabled || eip.deleting) {
        (3, defaults.into_iter().filter(|eip| !selects(eip)).collect())
    } else {
        (2, bound)
    }
}
