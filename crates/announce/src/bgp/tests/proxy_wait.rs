//! How long the route of a `Local` Service waits for kube-proxy.

use super::*;

#[test]
fn a_node_waits_for_a_minute_only_while_kube_proxy_says_not_yet_and_another_node_serves() {
    use ProxyAnswer::{NotYet, Serves, Unhealthy};
    struct Row {
        name: &'static str,
        change: fn(&mut Snapshot, &mut LocalView),
        answer: Option<ProxyAnswer>,
        seconds: u64,
    }
    let rows = [
        Row {
            name: "kube-proxy has the pod, and is unhealthy",
            change: |_, _| {},
            answer: Some(Unhealthy),
            seconds: 2,
        },
        Row { name: "kube-proxy is slow", change: |_, _| {}, answer: Some(NotYet), seconds: 60 },
        Row { name: "kube-proxy serves", change: |_, _| {}, answer: Some(Serves), seconds: 0 },
        Row { name: "the port does not answer", change: |_, _| {}, answer: None, seconds: 2 },
        Row {
            name: "the other node has no pod",
            change: |site, _| put_endpoints(site, "s0", &[0]),
            answer: Some(NotYet),
            seconds: 2,
        },
        Row {
            name: "the other node has no session",
            change: |site, _| establish(site, 1, &[]),
            answer: Some(NotYet),
            seconds: 2,
        },
        Row {
            name: "the other node is dead",
            change: |_, view| _ = view.candidates.remove(&node_name(1)),
            answer: Some(NotYet),
            seconds: 2,
        },
        Row {
            name: "the other node is cordoned",
            change: |site, _| edit_node(site, 1, |node| node.cordoned = true),
            answer: Some(NotYet),
            seconds: 2,
        },
        Row {
            name: "both are excluded",
            change: |site, _| (0..2).for_each(|n| edit_node(site, n, |node| node.excluded = true)),
            answer: Some(NotYet),
            seconds: 60,
        },
        Row {
            name: "the Eip does not select the other node",
            change: |site, _| {
                edit_node(site, 0, |node| node.labels = [("edge", "yes")].into());
                let edge = Selector::labels([("edge".to_owned(), "yes".to_owned())].into());
                edit_eip(site, |eip| eip.node_selector = Some(edge));
            },
            answer: Some(NotYet),
            seconds: 2,
        },
    ];

    for Row { name, change, answer, seconds } in rows {
        let (mut site, mut view) = (bgp_site(2, 1), view(0, 2));
        make_local(&mut site);
        put_endpoints(&mut site, "s0", &[0, 1]);
        change(&mut site, &mut view);

        assert_eq!(end_of_wait(&site, view, &mut Memory::default(), answer), seconds, "{name}");
    }
}

#[test]
fn a_speaker_that_follows_another_does_not_wait_for_kube_proxy_at_first() {
    let mut snapshot = bgp_site(1, 2);
    make_local(&mut snapshot);
    assert_eq!(reason(&snapshot, 1), Some("KubeProxyNotReady"));
    let mut memory = Memory { follows_another: true, ..Memory::default() };
    let advertised = decide_for(&snapshot, &view(0, 1), &mut memory, at(100)).bgp.vips;
    assert!(advertised.contains_key(&vip(0)));
    assert!(!memory.follows_another);
}

proptest! {
    /// Compares with a node that does not ask kube-proxy. The route comes later, by at most `KUBE_PROXY_WAIT`, and is
    /// withdrawn at the same time.
    #[test]
    fn kube_proxy_delays_a_route_and_withdraws_none(
        rounds in prop::collection::vec((prop::bool::weighted(0.8), prop::bool::weighted(0.8), any::<bool>(), 0..1500_u64), 1..20),
    ) {
        let mut asks = bgp_site(1, 1);
        make_local(&mut asks);
        let mut asks_nothing = asks.clone();
        edit_service(&mut asks_nothing, "s0", |service| service.health_check_node_port = None);
        let (mut memory, mut other_memory) = (Memory::default(), Memory::default());
        let mut view = view(0, 1);
        let (mut now, mut may_since, mut was_advertised) = (at(100), None, false);

        for (has_endpoint, is_local, is_served, millis) in rounds {
            now = now + Duration::from_millis(millis);
            for snapshot in [&mut asks, &mut asks_nothing] {
                put_endpoints(snapshot, "s0", if has_endpoint { &[0] } else { &[] });
                let policy = if is_local { TrafficPolicy::Local } else { TrafficPolicy::Cluster };
                edit_service(snapshot, "s0", |service| service.traffic_policy = policy);
            }

            let step = full_step(&asks, &view, &mut memory, now);
            let is_advertised = step.announcements.bgp.vips.contains_key(&vip(0));
            let may = decide_for(&asks_nothing, &view, &mut other_memory, now).bgp.vips.contains_key(&vip(0));

            may_since = if may { may_since.or(Some(now)) } else { None };
            let must = may_since.is_some_and(|since| was_advertised || now.since(since) >= KUBE_PROXY_WAIT);
            prop_assert!(is_advertised >= must && is_advertised <= may, "{is_advertised} {must} {may}");

            was_advertised = is_advertised;
            let answer = if is_served { ProxyAnswer::Serves } else { ProxyAnswer::NotYet };
            view.proxy_answers = step.probes.into_iter().map(|probe| (probe, answer)).collect();
        }
    }
}
