//! One BgpPeer that means another router and source address on each node.

use ironlb_model::{DefaultGateway, Interface, PeerAs, Reason};

use super::*;
use crate::site::{interface, interfaces};

fn gateway(family: IpFamily, interface: Option<&str>) -> Neighbor {
    Neighbor::DefaultGateway { family, interface: interface.map(Into::into) }
}

fn site_with(neighbor: Neighbor) -> Snapshot {
    let mut site = bgp_site(2, 1);
    put_peer(&mut site, "leaf1", Peering::new(neighbor, PeerAs::External));
    site
}

/// The first node, with these default gateways on `eth0`.
fn behind(gateways: &[&str]) -> LocalView {
    let mut view = LocalView { interfaces: interfaces(0), ..view(0, 2) };
    for address in gateways.iter().map(|text| ip(text)) {
        view.default_next_hops.insert(DefaultGateway {
            family: IpFamily::of(address),
            address,
            interface: "eth0".into(),
        });
    }
    view
}

fn resolved(site: &Snapshot, view: &LocalView, memory: &mut Memory) -> Result<Peering, Reason> {
    let plan = decide_for(site, view, memory, at(100)).bgp;
    plan.sessions
        .get("leaf1")
        .map(|session| session.peering.clone())
        .ok_or_else(|| plan.refused["leaf1"].reason.reason())
}

#[test]
fn gateway_has_the_requested_family_and_interface() {
    // One memory, because an edit of the BgpPeer must also change an established session.
    let mut memory = Memory::default();
    for (requested, want) in [
        (gateway(IpFamily::V4, None), Ok("192.0.2.1")),
        (gateway(IpFamily::V6, None), Ok("fe80::1%eth0")),
        (gateway(IpFamily::V4, Some("eth0")), Ok("192.0.2.1")),
        (gateway(IpFamily::V4, Some("eth1")), Err(Reason::NoDefaultGateway)),
    ] {
        let found = resolved(&site_with(requested), &behind(&["192.0.2.1", "fe80::1"]), &mut memory);
        assert_eq!(found.map(|peering| peering.neighbor.to_string()), want.map(str::to_owned));
    }
}

#[test]
fn established_session_keeps_its_gateway_until_another_replaces_it() {
    let (site, mut memory) = (site_with(gateway(IpFamily::V4, None)), Memory::default());
    struct Row {
        gateways: &'static [&'static str],
        is_up: bool,
        want: Result<&'static str, Reason>,
    }
    let rows = [
        Row { gateways: &["192.0.2.3", "192.0.2.2"], is_up: false, want: Ok("192.0.2.2") },
        Row { gateways: &["192.0.2.1", "192.0.2.2"], is_up: true, want: Ok("192.0.2.2") },
        Row { gateways: &[], is_up: true, want: Ok("192.0.2.2") },
        Row { gateways: &["192.0.2.4"], is_up: true, want: Ok("192.0.2.4") },
        Row { gateways: &[], is_up: false, want: Err(Reason::NoDefaultGateway) },
    ];

    for Row { gateways, is_up, want } in rows {
        let mut view = behind(gateways);
        if !is_up {
            view.established.clear();
        }

        let found = resolved(&site, &view, &mut memory).map(|peering| peering.neighbor.to_string());
        assert_eq!(found, want.map(str::to_owned), "{gateways:?}");
    }
}

#[test]
fn gateway_that_another_peer_names_is_a_duplicate() {
    let mut site = site_with(gateway(IpFamily::V4, None));
    put_peer(&mut site, "fixed", peering("192.0.2.1", 65001));
    assert_eq!(resolved(&site, &behind(&["192.0.2.1"]), &mut Memory::default()), Err(Reason::DuplicateNeighbor));
}

#[test]
fn source_is_an_address_that_the_router_can_reach() {
    let rows: [(&str, &[&str], Option<&str>); 4] = [
        ("eth0", &["192.0.2.5/32", "192.0.2.9/24"], Some("192.0.2.9")),
        ("eth0", &["127.0.0.1/8", "169.254.0.1/32", "198.51.100.1/32"], Some("198.51.100.1")),
        ("eth0", &["2001:db8::1/64"], None),
        ("eth9", &["192.0.2.9/24"], None),
    ];
    for (name, prefixes, want) in rows {
        let (mut site, mut view) = (bgp_site(2, 1), behind(&[]));
        put_peer(&mut site, "leaf1", Peering { source_interface: Some(name.into()), ..peering("192.0.2.1", 65001) });
        for nic in view.interfaces.by_name.values_mut() {
            nic.prefixes = prefixes.iter().map(|text| text.parse().unwrap()).collect();
        }
        let found = resolved(&site, &view, &mut Memory::default()).map(|peering| peering.source_address.unwrap());
        assert_eq!(found, want.map(ip).ok_or(Reason::NoSourceAddress), "{prefixes:?}");
    }
}

#[test]
fn source_is_no_floating_address() {
    let [floating, own] = ["192.0.2.10", "192.0.2.11"].map(ip);
    for (name, of_node, secondary) in [("InternalIP", vec![own], vec![]), ("second interface", vec![], vec![floating])]
    {
        let mut site = bgp_site(2, 1);
        edit_node(&mut site, 0, |node| node.addresses.extend(of_node));
        put_peer(&mut site, "leaf1", Peering { source_interface: Some("eth0".into()), ..peering("192.0.2.1", 65001) });
        let mut view = behind(&[]);
        let nic = Interface { secondary, ..interface("eth0", &["192.0.2.10/24", "192.0.2.11/24"]) };
        view.interfaces.by_name.insert(nic.name.clone(), nic);

        assert_eq!(resolved(&site, &view, &mut Memory::default()).unwrap().source_address, Some(own), "{name}");
    }
}

#[test]
fn routes_name_no_other_nodes_without_send_max() {
    let mut site = bgp_site(3, 1);
    edit_node(&mut site, 0, |node| node.labels = [("edge", "yes")].into());
    let node_selector = Some(Selector::labels([("edge".to_owned(), "yes".to_owned())].into()));
    put_peer(&mut site, "leaf1", Peering { node_selector, ..peering("192.0.2.1", 65001) });

    let plan = decide_for(&site, &view(0, 3), &mut Memory::default(), at(100)).bgp;
    assert_eq!(plan.vips[&vip(0)].others, BTreeSet::new());
}

fn report_router(site: &mut Snapshot, node: u32, number: u8) {
    Arc::make_mut(site.speakers.get_mut(&node_name(node)).unwrap())
        .bgp
        .routers
        .insert("leaf1".to_owned(), router(number));
}

#[test]
fn drained_node_keeps_the_last_route_of_its_rack_also_across_a_restart() {
    let running = behind(&["192.0.2.1"]);
    let restarted = LocalView { established: BTreeMap::new(), ..running.clone() };
    for neighbor in
        [gateway(IpFamily::V4, None), Neighbor::Interface("eth0".into()), Neighbor::Address(ip("192.0.2.1"))]
    {
        for (other_router, keeps) in [(0, false), (1, true)] {
            let (mut site, mut memory) = (site_with(neighbor.clone()), Memory::default());
            edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
            report_router(&mut site, 0, 0);
            report_router(&mut site, 1, other_router);

            for view in [&restarted, &restarted, &running] {
                let plan = decide_for(&site, view, &mut memory, at(100)).bgp;
                let route = plan.vips.get(&vip(0));
                assert_eq!(route.map(|route| route.withdraw_at), keeps.then_some(None), "{neighbor}");
                // The new speaker overwrites the report of the previous one.
                establish(&mut site, 0, &[]);
            }
        }
    }
}

#[test]
fn drained_node_that_has_had_no_session_leaves_the_vip_to_a_node_with_the_same_peer() {
    let view = LocalView { established: BTreeMap::new(), ..behind(&["192.0.2.1"]) };
    for neighbor in [gateway(IpFamily::V4, None), Neighbor::Address(ip("192.0.2.1"))] {
        let mut site = site_with(neighbor.clone());
        edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
        report_router(&mut site, 1, 1);

        let plan = decide_for(&site, &view, &mut Memory::default(), at(100)).bgp;

        assert!(plan.vips.is_empty(), "{neighbor}");
    }
}

#[test]
fn paths_lead_only_to_nodes_of_the_own_rack() {
    const RACK: &str = "openelb.kubesphere.io/rack";
    let mut site = bgp_site(3, 1);
    let as_per_rack = Some([("a".to_owned(), Asn::new(65100).unwrap())].into());
    site.bgp_confs.insert("default".to_owned(), conf(LocalBgpConfig { as_per_rack, ..local_config() }));
    edit_node(&mut site, 0, |node| node.labels = [("edge", "yes"), (RACK, "a")].into());
    edit_node(&mut site, 1, |node| node.labels = [(RACK, "a")].into());
    edit_node(&mut site, 2, |node| node.labels = [(RACK, "b")].into());
    let node_selector = Some(Selector::labels([("edge".to_owned(), "yes".to_owned())].into()));
    let families = [(IpFamily::V4, FamilySettings { add_path_send: 10, ..FamilySettings::default() })].into();
    put_peer(&mut site, "leaf1", Peering { node_selector, families, ..peering("192.0.2.254", 65001) });

    let next_hops: Vec<_> = routes_for_leaf(&site).iter().map(|(_, route)| route.next_hop).collect();

    assert_eq!(next_hops, [NextHop::Own, NextHop::Address(crate::site::node_address(1))]);
}

/// The source address of a session with an IPv6 router, if the source interface has these addresses.
fn ipv6_source(prefixes: &[&str], memory: &mut Memory) -> Option<IpAddr> {
    let (mut site, mut view) = (bgp_site(2, 1), behind(&[]));
    put_peer(&mut site, "leaf1", Peering { source_interface: Some("lo".into()), ..peering("2001:db8::fe", 65001) });
    view.interfaces.by_name.insert("lo".into(), interface("lo", prefixes));
    resolved(&site, &view, memory).unwrap().source_address
}

#[test]
fn ipv6_source_is_not_the_loopback_address() {
    let source = ipv6_source(&["::1/128", "2001:db8:5::1/128"], &mut Memory::default());

    assert_eq!(source, Some(ip("2001:db8:5::1")));
}

#[test]
fn established_session_does_not_change_to_a_link_local_source() {
    let mut memory = Memory::default();
    ipv6_source(&["2001:db8:5::1/128", "fe80::1/64"], &mut memory);

    let source = ipv6_source(&["fe80::1/64"], &mut memory);

    assert_eq!(source, Some(ip("2001:db8:5::1")));
}

#[test]
fn established_session_does_not_keep_the_address_of_its_previous_source_interface() {
    let (mut site, view, mut memory) = (bgp_site(2, 1), behind(&[]), Memory::default());
    for (name, want) in [("eth0", Ok(Some(crate::site::node_address(0)))), ("eth9", Err(Reason::NoSourceAddress))] {
        put_peer(&mut site, "leaf1", Peering { source_interface: Some(name.into()), ..peering("192.0.2.1", 65001) });

        assert_eq!(resolved(&site, &view, &mut memory).map(|peering| peering.source_address), want, "{name}");
    }
}
