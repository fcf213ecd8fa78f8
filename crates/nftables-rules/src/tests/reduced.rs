//! Each stage must give the same result with reduced endpoints as with complete ones.
//!
//! Node 0 of three, with weighted routes. The Services `s0` and `s1` may share their address.

use std::sync::Arc;

use ironlb_model::{Endpoint, Endpoints, PodAddress, Port, ServiceId, SliceTargets, Transport};
use ironlb_testkit::site::{edit_eip, edit_service, endpoint, node_name, put_service, service, vip};
use proptest::prelude::*;

use super::*;

/// The number of a pod, its node, and whether it is ready or terminates.
pub(super) type Pod = (usize, u32, State);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum State {
    Ready,
    Starting,
    Terminating,
}

use State::{Ready, Starting, Terminating};

pub(super) fn put_pods(site: &mut FullSnapshot, name: &str, pods: &[Pod]) {
    let endpoints = pods.iter().map(|&(pod, node, state)| Endpoint {
        ready: state == Ready,
        serving: state != Starting,
        terminating: state == Terminating,
        ..endpoint(pod, node)
    });
    let addresses = pods.iter().map(|&(pod, node, state)| PodAddress {
        address: vip(1000 + u32::try_from(pod).unwrap()),
        node: Some(node_name(node)),
        ready: state == Ready,
    });
    let targets = Arc::new(SliceTargets { ports: [].into(), pods: addresses.collect() });
    let all = Endpoints::new(endpoints.collect()).with_targets([targets].into_iter().collect());
    site.endpoints.insert(ServiceId::new("default", name), Arc::new(all));
}

fn node0(is_local: [bool; 2], is_shared: bool, pods: [&[Pod]; 2]) -> Node0 {
    let mut node = Node0::bgp(3);
    edit_eip(&mut node.site, |eip| eip.routes.weighted = true);
    let ports = [Port { transport: Transport::Udp, number: 53 }].into();
    put_service(&mut node.site, Service { ports, ..service("s1", &[vip(u32::from(!is_shared))]) });
    // A former owner without rules counts for the ring only while it has a pod.
    (node.report(1).recently_owned, node.report(1).forwards) = ([vip(0)].into(), [].into());

    for ((name, is_local), pods) in ["s0", "s1"].into_iter().zip(is_local).zip(pods) {
        let policy = if is_local { TrafficPolicy::Local } else { TrafficPolicy::Cluster };
        edit_service(&mut node.site, name, |service| service.traffic_policy = policy);
        put_pods(&mut node.site, name, pods);
    }
    node
}

#[test]
fn ordinary_pods_change_the_inputs_of_no_stage() {
    const BEFORE: &[Pod] = &[(0, 0, Ready), (1, 1, Ready)];
    // What differs with the policy Cluster, and with Local.
    let rows: [(&str, &[Pod], [&str; 2]); 9] = [
        ("a pod on another node is replaced", &[(0, 0, Ready), (3, 1, Ready)], ["", ""]),
        ("a pod starts beside another", &[(0, 0, Ready), (1, 1, Ready), (2, 1, Starting)], ["", ""]),
        ("a pod starts on a new node", &[(0, 0, Ready), (1, 1, Ready), (2, 2, Starting)], ["", "rules"]),
        ("one more on another node", &[(0, 0, Ready), (1, 1, Ready), (2, 1, Ready)], ["", ""]),
        ("one more on this node", &[(0, 0, Ready), (1, 1, Ready), (2, 0, Ready)], ["", "decision"]),
        ("a pod moves", &[(0, 0, Ready), (1, 2, Ready)], ["", "decision"]),
        ("a pod terminates", &[(0, 0, Ready), (1, 1, Ready), (2, 2, Terminating)], ["", "decision"]),
        ("SYN retry ends", &[(0, 0, Ready)], ["rules", "decision"]),
        ("no pod is left", &[], ["decision"; 2]),
    ];

    for (name, after, expected) in rows {
        let found = [false, true].map(|is_local| {
            let [old, new] = [BEFORE, after].map(|pods| node0([is_local; 2], false, [pods, BEFORE]).decide());
            match (old.snapshot == new.snapshot, (old.placements, old.step) == (new.placements, new.step)) {
                (false, _) => "decision",
                (true, false) => "rules",
                (true, true) => "",
            }
        });

        assert_eq!(found, expected, "{name}");
    }
}

type Case = ([bool; 2], [bool; 2], [Vec<Pod>; 2], Vec<Pod>);

/// The new pods of `s0` are often close to the old ones.
fn any_case() -> impl Strategy<Value = Case> {
    let state = || prop::sample::select(vec![Ready, Ready, Starting, Terminating]);
    let pods = move || prop::collection::vec((0..3_usize, 0..3_u32, state()), 0..4);
    (any::<([bool; 2], [bool; 2])>(), [pods(), pods()], pods(), 0..4_usize).prop_map(
        |((local, address), old, added, kept)| {
            let new = old[0].iter().copied().take(kept).chain(added).collect();
            (local, address, old, new)
        },
    )
}

/// Decides before and after the change of the pods, on complete endpoints and on those that were reduced for `reader`.
fn check((is_local, [is_shared, is_layer2], [s0, s1], new_pods): Case, reader: u32) -> Result<(), TestCaseError> {
    let mut node = node0(is_local, is_shared, [&s0, &s1]);
    edit_service(&mut node.site, "s0", |service| service.health_check_node_port = Some(30_000));
    if is_layer2 {
        edit_eip(&mut node.site, |eip| eip.announcement = Announcement::Layer2);
        node.view.owners.insert(vip(0), node_name(0));
    }

    let (mut memo, mut memories) = (ObjectsMemo::default(), [Memory::default(), Memory::default()]);
    // The wait for kube-proxy ends between two decisions on the same pods.
    for (pods, seconds) in [(&s0, 0), (&s0, 100), (&new_pods, 101), (&new_pods, 130)] {
        put_pods(&mut node.site, "s0", pods);
        let Objects { reduced, vips, .. } = Objects::new(&node.site, &node_name(reader), &mut memo);
        let now = ironlb_testkit::seconds(seconds);
        let on_reduced = full_step(&reduced, &node.view, &mut memories[0], now);
        let complete = node.site.unreduced();
        prop_assert_eq!(&on_reduced, &full_step(&complete, &node.view, &mut memories[1], now));
        let decided = Decided { step: (&on_reduced).into(), snapshot: reduced, vips, ..node.decide() };
        let inputs = node.inputs(&decided);
        let on_complete = RuleInputs { snapshot: &complete, vips: &Vips::of(&complete), ..inputs };
        prop_assert_eq!(inputs.plan(&mut PlanMemo::default()), on_complete.plan(&mut PlanMemo::default()));
    }
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    #[test]
    fn reduced_endpoints_give_the_same_decision_and_rules(case in any_case()) {
        check(case, 0)?;
    }
}

/// The endpoints for another node lack the pods that the weight counts.
#[test]
fn planted_bug_is_found() {
    let config =
        ProptestConfig { max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::with_cases(20_000) };
    assert!(proptest::test_runner::TestRunner::new(config).run(&any_case(), |case| check(case, 1)).is_err());
}
