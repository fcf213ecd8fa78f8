//! The attributes that an Eip gives to its routes.

use super::*;

#[test]
fn a_route_has_the_attributes_of_its_eip_and_an_internal_peer_receives_no_prepended_numbers() {
    let mut snapshot = bgp_site(3, 1);
    let change = |eip: &mut Eip| {
        eip.routes.advertisements[0].med = Some(7);
        eip.routes.advertisements[0].communities = [1].into();
        eip.routes.advertisements[0].large_communities = [[1, 2, 3]].into();
        eip.routes.advertisements[0].prepend = Some(2);
    };
    edit_eip(&mut snapshot, change);

    let external = routes_for_leaf(&snapshot).remove(0).1;

    assert_eq!(external.next_hop, NextHop::Own);
    assert_eq!(external.local_pref, None);
    assert_eq!(external.med, Some(7));
    assert_eq!(external.as_path, [Asn::new(65000).unwrap(); 2]);
    assert_eq!(external.communities.len(), 1);
    assert_eq!(external.large_communities.len(), 1);

    put_peer(&mut snapshot, "leaf1", peering("192.0.2.254", 65000));
    assert_eq!(routes_for_leaf(&snapshot).remove(0).1.as_path, []);

    edit_eip(&mut snapshot, |eip| eip.routes.advertisements[0].local_pref = Some(50));
    assert_eq!(routes_for_leaf(&snapshot).remove(0).1.local_pref, Some(50));
}

#[test]
fn weighted_route_has_the_number_of_local_pods() {
    let mut snapshot = bgp_site(3, 1);
    edit_eip(&mut snapshot, |eip| eip.routes.weighted = true);
    assert_eq!(
        routes_for_leaf(&snapshot)[0].1.link_bandwidth,
        None,
        "with policy Cluster every node has the same weight"
    );
    edit_service(&mut snapshot, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
    put_endpoints(&mut snapshot, "s0", &[0, 0, 1]);
    assert_eq!(routes_for_leaf(&snapshot)[0].1.link_bandwidth, Some(250_000));
}

/// A dual-stack pod has an endpoint in each family. A pod may be in several EndpointSlices. Services that share a vip
/// may select the same pods.
#[test]
fn a_weight_counts_a_pod_once() {
    let mut snapshot = bgp_site(1, 1);
    edit_eip(&mut snapshot, |eip| eip.routes.weighted = true);
    let [one, other] = [endpoint(1, 0), endpoint(2, 0)];
    let six = Endpoint { family: IpFamily::V6, ..one.clone() };
    let not_ready_yet = Endpoint { ready: false, ..one.clone() };
    let services = [("s0", 80, vec![one.clone(), six, not_ready_yet]), ("s1", 443, vec![one, other])];
    for (name, port, endpoints) in services {
        let mut service = service(name, &[vip(0)]);
        service.traffic_policy = TrafficPolicy::Local;
        service.ports = [Port { transport: Transport::Tcp, number: port }].into();
        snapshot.endpoints.insert(service.id.clone(), Arc::new(Endpoints::new(endpoints).into()));
        put_service(&mut snapshot, service);
    }

    assert_eq!(routes_for_leaf(&snapshot)[0].1.link_bandwidth, Some(250_000));
}
