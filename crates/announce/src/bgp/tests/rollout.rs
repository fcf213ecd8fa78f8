//! The only pod of a `Local` Service moves from node 0 to node 1.

use ironlb_model::TrafficPolicy::Local;
use ironlb_model::{MatchOption, Pattern, RouteCondition};

use super::policies::{only_own_as, put_policy};
use super::*;
use crate::serving::tests::sharing;
use crate::site::put_rollout;

/// The site after the move, and the memory of node 0 from before it.
fn moved(prepare: fn(&mut Snapshot)) -> (Snapshot, Memory) {
    let mut site = bgp_site(2, 1);
    make_local(&mut site);
    put_endpoints(&mut site, "s0", &[0]);
    prepare(&mut site);
    let mut memory = Memory { follows_another: true, ..Memory::default() };
    decide_for(&site, &view(0, 2), &mut memory, at(0));
    put_endpoints(&mut site, "s0", &[0, 1]);
    decide_for(&site, &view(0, 2), &mut memory, at(0));
    put_rollout(&mut site, "default/s0", &[1], &[0]);
    (site, memory)
}

fn paths(site: &Snapshot, memory: &mut Memory, second: u64) -> Vec<Arc<RouteAttributes>> {
    let plan = decide_for(site, &view(0, 2), memory, at(second)).bgp;
    plan.routes("leaf1", None, &site.nodes, &node_name(0)).into_values().collect()
}

fn prepends(site: &Snapshot, memory: &mut Memory, second: u64) -> Vec<usize> {
    paths(site, memory, second).iter().map(|path| path.as_path.len()).collect()
}

#[test]
fn the_old_node_keeps_the_lowest_route_for_a_minute() {
    let rows: [fn(&mut Snapshot); 3] = [
        |_| {},
        |site| edit_node(site, 0, |node| node.cordoned = true),
        |site| edit_node(site, 0, |node| node.drain = Some(DrainCause::Annotation)),
    ];
    for prepare in rows {
        let (site, mut memory) = moved(prepare);
        assert_eq!(decide_for(&site, &view(0, 2), &mut memory, at(1)).wake_at, Some(at(61)));
        assert_eq!(paths(&site, &mut memory, 2)[0].local_pref, Some(0));
        assert_eq!([60, 61, 62].map(|second| prepends(&site, &mut memory, second)), [vec![6], vec![], vec![]]);
    }
}

#[test]
fn the_kept_route_follows_the_pods() {
    struct Row {
        name: &'static str,
        change: fn(&mut Snapshot),
        expected_prepends: &'static [usize],
    }
    let rows = [
        Row { name: "the old pod ends", change: |site| put_endpoints(site, "s0", &[1]), expected_prepends: &[] },
        Row {
            name: "no pod is ready",
            change: |site| put_rollout(site, "default/s0", &[], &[0]),
            expected_prepends: &[0],
        },
        Row {
            name: "a new pod is ready here",
            change: |site| put_rollout(site, "default/s0", &[0, 1], &[0]),
            expected_prepends: &[0],
        },
        Row {
            name: "the Eip excludes the node",
            change: |site| edit_eip(site, |eip| eip.node_selector = Some(edge())),
            expected_prepends: &[],
        },
    ];

    for Row { name, change, expected_prepends } in rows {
        let (old, mut memory) = moved(|_| {});
        assert_eq!(prepends(&old, &mut memory, 1), [6]);
        let mut new = old.clone();
        change(&mut new);
        assert_eq!(prepends(&new, &mut memory, 2), expected_prepends, "{name}");
    }

    let (site, _) = moved(|_| {});
    assert!(paths(&site, &mut Memory::default(), 1).is_empty(), "a terminating pod gets no new route");
}

fn edge() -> Selector {
    Selector::labels([("edge".to_owned(), "yes".to_owned())].into())
}

#[test]
fn the_kept_route_has_a_weight_and_lowers_no_other_path() {
    let (site, mut memory) = moved(|site| {
        edit_eip(site, |eip| eip.routes.weighted = true);
        edit_node(site, 0, |node| node.labels = [("edge", "yes")].into());
        let families = [(IpFamily::V4, FamilySettings { add_path_send: 2, ..FamilySettings::default() })].into();
        put_peer(site, "leaf1", Peering { node_selector: Some(edge()), families, ..peering("192.0.2.254", 65001) });
    });
    assert_eq!(prepends(&site, &mut memory, 1), [6, 0]);
    assert_eq!(paths(&site, &mut memory, 1)[0].link_bandwidth, Some(125_000));
}

#[test]
fn a_shared_vip_keeps_its_route_only_while_the_node_serves_all_services() {
    for (old_pods_of_a, expected) in [(&[0][..], &[6][..]), (&[], &[])] {
        let mut site = sharing(bgp_site(2, 0), &[("n/a", Local, &[0]), ("n/b", Local, &[0])]);
        let mut memory = Memory::default();
        assert_eq!(prepends(&site, &mut memory, 0), [0]);
        put_rollout(&mut site, "n/a", &[1], old_pods_of_a);
        put_rollout(&mut site, "n/b", &[1], &[0]);
        assert_eq!(prepends(&site, &mut memory, 1), expected);
        assert_eq!(advertisers(&site, 2), [1].into());
    }
}

#[test]
fn the_new_node_waits_for_kube_proxy_while_the_old_pod_serves() {
    for is_cordoned in [false, true] {
        let (mut site, _) = moved(|_| {});
        edit_node(&mut site, 0, |node| node.cordoned = is_cordoned);
        assert_eq!(end_of_wait(&site, view(1, 2), &mut Memory::default(), Some(ProxyAnswer::NotYet)), 60);
    }
}

#[test]
fn a_router_without_a_session_to_the_new_node_has_the_kept_route_only_briefly() {
    let (site, mut memory) = moved(|site| establish(site, 1, &[]));
    assert_eq!([1, 5, 6].map(|second| prepends(&site, &mut memory, second)), [vec![6], vec![6], vec![]]);
}

#[test]
fn the_end_of_a_kept_route_can_only_become_earlier() {
    let (with_session, mut memory) = moved(|_| {});
    let mut without_session = with_session.clone();
    establish(&mut without_session, 1, &[]);

    assert_eq!(prepends(&with_session, &mut memory, 1), [6]);
    assert_eq!(prepends(&without_session, &mut memory, 10), [6]);
    assert_eq!([14, 15].map(|second| prepends(&with_session, &mut memory, second)), [vec![6], vec![]]);
}

#[test]
fn a_policy_sees_the_lowered_route_and_cannot_raise_its_preference() {
    let (mut site, mut memory) = moved(|_| {});
    let shutdown = RouteCondition::Community(MatchOption::Any, vec![Pattern::new("^65535:0$").unwrap()]);
    let statements =
        [(vec![], RouteAction::LocalPref(200)), (vec![shutdown], RouteAction::Med(7))].map(|(conditions, action)| {
            Statement { name: "s".to_owned(), conditions, actions: vec![action], disposition: None }
        });
    let export = Chain { statements: statements.into(), default: Disposition::Accept };
    site.policies.insert("export".to_owned(), Arc::new(Policy { import: Chain::default(), export }));
    let named = LocalBgpConfig { policy: Some("export".to_owned()), ..local_config() };
    site.bgp_confs.insert("default".to_owned(), conf(named));

    let kept = &paths(&site, &mut memory, 1)[0];
    assert_eq!(kept.local_pref, Some(0));
    assert_eq!(kept.med, Some(7));
    put_endpoints(&mut site, "s0", &[0]);
    let normal = &paths(&site, &mut memory, 2)[0];
    assert_eq!(normal.local_pref, Some(200));
    assert_eq!(normal.med, None);
}

#[test]
fn a_policy_for_only_our_as_number_keeps_the_route_of_the_old_node() {
    let (site, mut memory) = moved(|site| put_policy(site, only_own_as()));

    assert_eq!(prepends(&site, &mut memory, 1), [6]);
}
