//! Node 0 of three, with weighted routes. The Services `s0` and `s1` may share their address.

use std::sync::Arc;

use ironlb_model::{Endpoint, PodAddress, Port, ServiceId, SliceTargets, Transport};
use ironlb_sim::site::{edit_eip, edit_node, edit_service, endpoint, node_name, put_service, service, vip};
use proptest::prelude::*;

use super::*;
use crate::tests::Node0;

/// The number of a pod, its node, and whether it is ready or terminates.
type Pod = (usize, u32, State);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Ready,
    Starting,
    Terminating,
}

use State::{Ready, Starting, Terminating};

fn put_pods(site: &mut Snapshot, name: &str, pods: &[Pod]) {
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
fn only_the_nodes_with_usable_pods_and_the_weights_cause_a_decision() {
    const BEFORE: &[Pod] = &[(0, 0, Ready), (1, 1, Ready)];
    // The results for the decision and for the rules: with the policy Cluster, and with Local.
    type Row = (&'static str, &'static [Pod], [(bool, bool); 2]);
    let rows: [Row; 7] = [
        ("the same", BEFORE, [(false, false); 2]),
        ("both pods are replaced", &[(2, 0, Ready), (3, 1, Ready)], [(false, false); 2]),
        ("a pod starts beside another", &[(0, 0, Ready), (1, 1, Ready), (2, 1, Starting)], [(false, false); 2]),
        (
            "a pod starts on a new node",
            &[(0, 0, Ready), (1, 1, Ready), (2, 2, Starting)],
            [(false, false), (false, true)],
        ),
        ("one more on another node", &[(0, 0, Ready), (1, 1, Ready), (2, 1, Ready)], [(false, false); 2]),
        ("one more on this node", &[(0, 0, Ready), (1, 1, Ready), (2, 0, Ready)], [(false, false), (true, false)]),
        ("a pod moves", &[(0, 0, Ready), (1, 2, Ready)], [(true, true); 2]),
    ];
    for (name, after, expected) in rows {
        let found = [false, true].map(|is_local| {
            let old = node0([is_local; 2], false, [BEFORE; 2]).site;
            let mut new = old.clone();
            put_pods(&mut new, "s0", after);
            (changes_decision(&old, &new, &node_name(0)), changes_rules(&old, &new))
        });
        assert_eq!(found, expected, "{name}");
    }

    let old = node0([false; 2], false, [BEFORE; 2]).site;
    let mut new = old.clone();
    edit_node(&mut new, 2, |node| node.cordoned = true);
    assert!(changes_decision(&old, &new, &node_name(0)) && changes_rules(&old, &new));
}

#[test]
fn pods_of_a_shared_local_address_cause_a_decision_only_if_it_may_have_a_weight() {
    let weighted = node0([true; 2], true, [&[(0, 0, Ready)]; 2]).site;
    let (mut plain, mut without_eip) = (weighted.clone(), weighted.clone());
    edit_eip(&mut plain, |eip| eip.routes.weighted = false);
    without_eip.eips.clear();

    let found = [weighted, plain, without_eip].map(|old| {
        let mut new = old.clone();
        put_pods(&mut new, "s0", &[(1, 0, Ready)]);
        changes_decision(&old, &new, &node_name(0))
    });
    assert_eq!(found, [true, false, true]);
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

fn check(
    (is_local, [is_shared, is_weighted], [s0, s1], new_pods): Case,
    changes_decision: fn(&Snapshot, &Snapshot, &NodeName) -> bool,
    changes_rules: fn(&Snapshot, &Snapshot) -> bool,
) -> Result<(), TestCaseError> {
    let mut old = node0(is_local, is_shared, [&s0, &s1]);
    let mut new = node0(is_local, is_shared, [&s0, &s1]);
    for node in [&mut old, &mut new] {
        edit_eip(&mut node.site, |eip| eip.routes.weighted = is_weighted);
    }
    put_pods(&mut new.site, "s0", &new_pods);

    let is_same_step = old.step() == new.step();
    prop_assert!(is_same_step || changes_decision(&old.site, &new.site, &node_name(0)));
    prop_assert!(!is_same_step || old.plan() == new.plan() || changes_rules(&old.site, &new.site));
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(5000))]

    #[test]
    fn an_ignored_change_has_no_effect(case in any_case()) {
        check(case, changes_decision, changes_rules)?;
    }
}

#[test]
fn planted_bugs_are_found() {
    fn ignores_weights(old: &Snapshot, new: &Snapshot, _: &NodeName) -> bool {
        changed_endpoints(old, new).is_none()
    }
    fn ignores_rings(old: &Snapshot, new: &Snapshot) -> bool {
        changed_endpoints(old, new).is_none()
    }
    let is_found = |decision, rules| {
        let config =
            ProptestConfig { max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::with_cases(20_000) };
        proptest::test_runner::TestRunner::new(config).run(&any_case(), |case| check(case, decision, rules)).is_err()
    };
    assert!(is_found(ignores_weights, changes_rules) && is_found(changes_decision, ignores_rings));
}
