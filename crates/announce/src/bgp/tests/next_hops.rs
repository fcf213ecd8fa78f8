//! The next hop of a route, and the paths to other nodes.

use super::*;

#[test]
fn router_on_the_node_gets_no_loopback_address_as_next_hop() {
    let mut snapshot = bgp_site(1, 1);
    put_peer(&mut snapshot, "leaf1", peering("127.0.0.1", 65001));
    let named = LocalBgpConfig { policy: Some("export".to_owned()), ..local_config() };
    snapshot.bgp_confs.insert("default".to_owned(), conf(named));

    for address in [None, Some(ip("127.0.0.9"))] {
        let actions = vec![RouteAction::NextHop(address)];
        let sets = Statement { name: "s".to_owned(), conditions: Vec::new(), actions, disposition: None };
        let export = Chain { statements: vec![sets], default: Disposition::Accept };
        snapshot.policies.insert("export".to_owned(), Arc::new(Policy { import: Chain::default(), export }));
        let plan = decide_for(&snapshot, &view(0, 1), &mut Memory::default(), at(1)).bgp;
        let routes = plan.routes("leaf1", Some(ip("127.0.0.1")), &snapshot.nodes, &node_name(0));

        assert_eq!(routes.values().map(|route| route.next_hop).collect::<Vec<_>>(), [NextHop::Own], "{address:?}");
    }

    edit_node(&mut snapshot, 0, |node| node.addresses = vec![ip("127.0.0.1")]);
    let report = decide_for(&snapshot, &view(0, 1), &mut Memory::default(), at(1)).report;
    assert_eq!(report.bgp.advertised_count, 0);
    assert_eq!(report.withheld[0].reason.as_str(), "AddressFamilyNotEnabled");
}

/// `sendMax` limits the number of these paths. None leads to a node that has a session with the peer.
#[test]
fn paths_to_nodes_without_a_session_need_send_max() {
    let mut snapshot = bgp_site(3, 1);
    let by_others = |snapshot: &Snapshot| -> BTreeSet<IpAddr> {
        let routes = routes_for_leaf(snapshot);
        assert_eq!(routes.iter().filter(|(_, attributes)| attributes.next_hop == NextHop::Own).count(), 1);
        let address = |next_hop| if let NextHop::Address(address) = next_hop { Some(address) } else { None };
        routes.iter().filter_map(|(_, attributes)| address(attributes.next_hop)).collect()
    };

    assert_eq!(by_others(&snapshot), [].into(), "the other nodes have their own sessions");

    edit_node(&mut snapshot, 0, |node| node.labels = [("edge", "yes")].into());
    let edge = Selector::labels([("edge".to_owned(), "yes".to_owned())].into());
    let only_one = Peering { node_selector: Some(edge), ..peering("192.0.2.254", 65001) };
    put_peer(&mut snapshot, "leaf1", only_one.clone());
    assert_eq!(by_others(&snapshot), [].into(), "the selector keeps traffic off the other nodes");

    for (add_path_send, others) in [(1, &[][..]), (2, &["10.255.0.2"]), (10, &["10.255.0.2", "10.255.0.3"])] {
        let families = [(IpFamily::V4, FamilySettings { add_path_send, ..FamilySettings::default() })].into();
        put_peer(&mut snapshot, "leaf1", Peering { families, ..only_one.clone() });
        assert_eq!(by_others(&snapshot), others.iter().map(|other| ip(other)).collect());
    }
}

#[test]
fn an_ipv6_route_needs_an_ipv6_address_of_the_node() {
    let mut snapshot = bgp_site(3, 0);
    edit_node(&mut snapshot, 0, |node| node.addresses = vec![ip("10.255.0.1"), ip("2001:db8::1")]);
    snapshot.eips.insert(
        "six".into(),
        Arc::new(Eip { announcement: Announcement::Bgp, ..crate::site::eip("six", "2001:db8:1::/64") }),
    );
    let mut six = service("six", &[ip("2001:db8:1::5")]);
    six.families = vec![IpFamily::V6].into();
    put_service(&mut snapshot, six);
    let endpoints = vec![Endpoint { family: IpFamily::V6, ..endpoint(0, 0) }];
    snapshot.endpoints.insert(ServiceId::new("default", "six"), Arc::new(Endpoints::new(endpoints).into()));

    assert_eq!(prefixes(&snapshot), [""; 0], "IPv6 is not negotiated");

    let both = [IpFamily::V4, IpFamily::V6].map(|family| (family, FamilySettings::default()));
    put_peer(&mut snapshot, "leaf1", Peering { families: both.into(), ..peering("192.0.2.254", 65001) });
    assert_eq!(prefixes(&snapshot), ["2001:db8:1::5/128"]);

    edit_node(&mut snapshot, 0, |node| node.addresses = vec![ip("10.255.0.1")]);
    assert_eq!(prefixes(&snapshot), [""; 0], "the node has no IPv6 address as next hop");

    put_peer(&mut snapshot, "leaf1", Peering { families: both.into(), ..peering("2001:db8::fe", 65001) });
    assert_eq!(prefixes(&snapshot), ["2001:db8:1::5/128"], "the address of an IPv6 connection is a next hop");
}

/// RFC 8950 lets an IPv4 route have an IPv6 next hop.
#[test]
fn node_with_only_ipv6_advertises_ipv4_vips_to_a_router_on_itself() {
    let mut site = bgp_site(1, 1);
    edit_node(&mut site, 0, |node| node.addresses = vec![ip("2001:db8::1")]);
    let families = [(IpFamily::V4, FamilySettings::default())].into();
    put_peer(&mut site, "leaf1", Peering { families, ..peering("::1", 65001) });

    let plan = decide_for(&site, &view(0, 1), &mut Memory::default(), at(1)).bgp;

    let routes = plan.routes("leaf1", Some(ip("::1")), &site.nodes, &node_name(0));
    assert_eq!(routes.keys().map(|key| key.prefix.addr()).collect::<Vec<_>>(), [vip(0)]);
}
