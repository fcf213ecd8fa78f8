//! Whether a vip has a host route, or is in an aggregate.

use super::*;

#[test]
fn vip_has_a_host_route_or_is_in_an_aggregate() {
    let mut snapshot = bgp_site(3, 2);
    assert_eq!(prefixes(&snapshot), ["10.0.0.0/32", "10.0.0.1/32"]);
    edit_eip(&mut snapshot, |eip| eip.routes.advertisements[0].aggregation_v4 = Some(24));
    assert_eq!(prefixes(&snapshot), ["10.0.0.0/24"]);
    edit_service(&mut snapshot, "s1", |service| service.traffic_policy = TrafficPolicy::Local);
    assert_eq!(prefixes(&snapshot), ["10.0.0.0/24", "10.0.0.1/32"], "a vip with policy Local needs a host route");
}

#[test]
fn aggregate_with_addresses_outside_the_eip_is_not_advertised() {
    let mut snapshot = bgp_site(3, 4);
    let mut advertised = |addresses: &str, excluded: &str| {
        edit_eip(&mut snapshot, |eip| {
            let (first, last) = addresses.split_once('-').unwrap();
            let range = AddressRange::new(ip(first), ip(last)).unwrap();
            eip.span = Pool::new(&[range], &[]);
            eip.pool = Pool::new(&[range], &[AddressRange::single(ip(excluded))]);
            eip.routes.advertisements[0].aggregation_v4 = Some(29);
        });
        prefixes(&snapshot)
    };

    let own = ["10.0.0.0/32", "10.0.0.1/32", "10.0.0.2/32", "10.0.0.3/32"];
    assert_eq!(advertised("10.0.0.0-10.0.0.3", "10.0.0.9"), own);
    assert_eq!(advertised("10.0.0.0-10.0.0.5", "10.0.0.9"), own);
    assert_eq!(advertised("10.0.0.0-10.0.0.7", "10.0.0.5"), ["10.0.0.0/29"], "excluded addresses belong to the Eip");
    assert_eq!(
        advertised("10.0.0.1-10.0.0.6", "10.0.0.9"),
        ["10.0.0.0/29"],
        "no host uses the first and the last address"
    );
}

#[test]
fn an_aggregate_without_a_discard_route_is_reported_while_it_is_advertised() {
    let mut snapshot = bgp_site(3, 2);
    let of: Prefix = "10.0.0.0/24".parse().unwrap();
    let view = LocalView { looping: [of, "10.1.0.0/24".parse().unwrap()].into(), ..view(0, 3) };

    let decided = |snapshot: &Snapshot| decide_for(snapshot, &view, &mut Memory::default(), at(100));

    let with_host_routes = decided(&snapshot);
    assert_eq!(with_host_routes.report.bgp.looping, BTreeSet::new());
    assert_eq!(with_host_routes.bgp.aggregates(), BTreeMap::new());

    edit_eip(&mut snapshot, |eip| eip.routes.advertisements[0].aggregation_v4 = Some(24));
    let with_aggregate = decided(&snapshot);
    assert_eq!(with_aggregate.report.bgp.looping, [of].into());
    // The vips are 10.0.0.0 and 10.0.0.1.
    assert_eq!(with_aggregate.bgp.aggregates(), [(of, [ip("10.0.0.2"), ip("10.0.0.255")])].into());

    edit_eip(&mut snapshot, |eip| eip.routes.advertisements[0].aggregation_v4 = Some(31));
    let full: Prefix = "10.0.0.0/31".parse().unwrap();
    let with_full_aggregate = decided(&snapshot);
    assert_eq!(with_full_aggregate.report.bgp.looping, BTreeSet::new());
    assert_eq!(with_full_aggregate.bgp.aggregates(), [(full, [ip("10.0.0.0"), ip("10.0.0.1")])].into());
}
