//! Which nodes the endpoints of a Service allow as owners.

use super::*;

#[test]
fn local_policy_takes_only_nodes_with_a_usable_endpoint() {
    let mut site = site(4, 1);
    edit_service(&mut site, "s0", |s| s.traffic_policy = TrafficPolicy::Local);
    for n in 0..4 {
        put_endpoints(&mut site, "s0", &[n]);
        assert_eq!(owners(&site, vip(0), &views(4)), [node_name(n)]);
    }
    assert_eq!(reason_at(0, 4, &site), "NoLocalEndpoint");

    let endpoint = |n, ready, terminating| Endpoint { ready, terminating, ..endpoint(0, n) };
    let mut put = |endpoints: Vec<Endpoint>| {
        site.endpoints.insert(ServiceId::new("default", "s0"), Arc::new(Endpoints::new(endpoints).into()));
        owners(&site, vip(0), &views(4))
    };
    assert_eq!(put(vec![endpoint(1, false, true), endpoint(2, true, false)]), [node_name(2)]);
    assert_eq!(put(vec![endpoint(1, false, true)]), [node_name(1)], "the last endpoint that still serves");
    assert_eq!(put(vec![endpoint(1, false, false)]), [], "an endpoint that is neither ready nor terminating");
}

/// kube-proxy sends a connection only to endpoints of the vip's own family.
#[test]
fn an_endpoint_counts_for_vips_of_its_own_family() {
    let vips = [vip(0), ip("2001:db8::1")];
    for policy in [TrafficPolicy::Cluster, TrafficPolicy::Local] {
        for (family, announced) in [(IpFamily::V4, [true, false]), (IpFamily::V6, [false, true])] {
            let mut site = site(1, 0);
            let off_subnet = InterfaceChoice::Named("eth0".into());
            site.eips.insert("six".into(), Arc::new(Eip { interface: off_subnet, ..eip("six", "2001:db8::/64") }));
            put_service(&mut site, Service { traffic_policy: policy, ..service("s0", &vips) });
            let endpoints = vec![Endpoint { family, ..endpoint(0, 0) }];
            site.endpoints.insert(ServiceId::new("default", "s0"), Arc::new(Endpoints::new(endpoints).into()));
            let found = decide(&site, &view(0, 1), &Memory::default(), NOW);
            assert_eq!(vips.map(|vip| found.layer2.contains_key(&vip)), announced, "{policy:?} {family}");
            let reasons: Vec<&str> = found.withheld.values().map(crate::site::variant).collect();
            assert_eq!(reasons, ["NoEndpoints"], "{policy:?} {family}");
        }
    }
}

#[test]
fn announce_always_counts_only_without_endpoints_and_if_all_services_agree() {
    // Two Services share one vip.
    struct Row {
        annotated: [bool; 2],
        pods: &'static [u32],
        may_announce: &'static [u32],
    }
    let rows = [
        Row { annotated: [true, true], pods: &[], may_announce: &[0, 1, 2] },
        Row { annotated: [true, false], pods: &[], may_announce: &[] },
        Row { annotated: [false, true], pods: &[], may_announce: &[] },
        Row { annotated: [true, true], pods: &[1], may_announce: &[1] },
    ];

    for Row { annotated, pods, may_announce } in rows {
        let mut site = site(3, 1);
        put_service(&mut site, service("s1", &[vip(0)]));
        for (name, is_annotated) in ["s0", "s1"].into_iter().zip(annotated) {
            edit_service(&mut site, name, |service| {
                (service.is_always_announced, service.traffic_policy) = (is_annotated, TrafficPolicy::Local);
                service.ports.clear();
            });
            put_endpoints(&mut site, name, pods);
        }

        let candidates: Vec<u32> = (0..3).filter(|n| !decide_at(*n, 3, &site).candidacies.is_empty()).collect();
        assert_eq!(candidates, may_announce, "{annotated:?} {pods:?}");
    }
}
