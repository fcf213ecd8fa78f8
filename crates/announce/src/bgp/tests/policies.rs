//! What a policy sees of a session, and which routes follow from that.

use ironlb_model::{Comparison, MatchOption, Pattern, RouteCondition, SetOption};

use super::*;

pub(super) fn put_policy(site: &mut Snapshot, policy: Policy) {
    let named = LocalBgpConfig { policy: Some("policy".to_owned()), ..local_config() };
    site.bgp_confs.insert("default".to_owned(), conf(named));
    site.policies.insert("policy".to_owned(), Arc::new(policy));
}

pub(super) fn rejecting(condition: RouteCondition) -> Chain {
    let disposition = Some(Disposition::Reject);
    let statement = Statement { name: "s".to_owned(), conditions: vec![condition], actions: Vec::new(), disposition };
    Chain { statements: vec![statement], ..Chain::default() }
}

fn neighbor(option: MatchOption, prefix: &str) -> RouteCondition {
    RouteCondition::Neighbor(option, vec![prefix.parse().unwrap()])
}

#[test]
fn an_import_policy_against_the_routes_of_a_router_keeps_our_routes() {
    for condition in [
        neighbor(MatchOption::Any, "192.0.2.254/32"),
        neighbor(MatchOption::Invert, "192.0.2.1/32"),
        RouteCondition::AsPathLength(Comparison::AtLeast, 1),
    ] {
        let mut site = bgp_site(3, 1);
        edit_eip(&mut site, |eip| eip.routes.advertisements[0].prepend = Some(2));
        let without_policy = routes_for_leaf(&site);

        put_policy(&mut site, Policy { import: rejecting(condition.clone()), export: Chain::default() });

        assert_eq!(routes_for_leaf(&site), without_policy, "{condition:?}");
    }
}

#[test]
fn an_unnumbered_peer_counts_as_an_unknown_link_local_address() {
    struct Row {
        option: MatchOption,
        set: &'static str,
        routes: usize,
    }
    let rows = [
        Row { option: MatchOption::Any, set: "10.0.0.1/32", routes: 1 },
        Row { option: MatchOption::Invert, set: "10.0.0.1/32", routes: 0 },
        Row { option: MatchOption::Invert, set: "169.254.0.1/32", routes: 0 },
        Row { option: MatchOption::Invert, set: "2001:db8::1/128", routes: 0 },
        Row { option: MatchOption::Any, set: "fe80::/10", routes: 0 },
        Row { option: MatchOption::Any, set: "fe80::/64", routes: 0 },
        Row { option: MatchOption::Invert, set: "fe80::/10", routes: 1 },
        Row { option: MatchOption::Any, set: "fe80::1/128", routes: 1 },
        Row { option: MatchOption::Invert, set: "fe80::1/128", routes: 1 },
    ];

    for Row { option, set, routes } in rows {
        let mut site = bgp_site(3, 1);
        let unnumbered = Peering { neighbor: Neighbor::Interface("eth1".into()), ..peering("192.0.2.254", 65001) };
        put_peer(&mut site, "leaf1", unnumbered);

        put_policy(&mut site, Policy { import: Chain::default(), export: rejecting(neighbor(option, set)) });

        assert_eq!(routes_for_leaf(&site).len(), routes, "reject {option:?} {set}");
    }
}

/// One IPv6 vip on an IPv4 session, and an export policy that sets this next hop. `None` means `self`.
fn ipv6_vip_with_next_hop(next_hop: Option<IpAddr>) -> Snapshot {
    let mut site = bgp_site(3, 0);
    edit_eip(&mut site, |eip| eip.span = Pool::new(&[AddressRange::prefix("2001:db8:1::/64".parse().unwrap())], &[]));
    put_service(&mut site, service("s0", &[ip("2001:db8:1::1")]));
    edit_service(&mut site, "s0", |service| service.is_always_announced = true);
    edit_node(&mut site, 0, |node| node.addresses.push(ip("2001:db8::1")));
    let families = IpFamily::ALL.map(|family| (family, FamilySettings::default())).into();
    put_peer(&mut site, "leaf1", Peering { families, ..peering("192.0.2.254", 65001) });

    let actions = vec![RouteAction::NextHop(next_hop)];
    let statement = Statement { name: "s".to_owned(), conditions: Vec::new(), actions, disposition: None };
    let export = Chain { statements: vec![statement], ..Chain::default() };
    put_policy(&mut site, Policy { import: Chain::default(), export });
    site
}

#[test]
fn next_hop_self_keeps_an_ipv6_route_on_an_ipv4_session() {
    let site = ipv6_vip_with_next_hop(None);

    assert_eq!(routes_for_leaf(&site)[0].1.next_hop, NextHop::Own);
}

#[test]
fn an_ipv6_route_with_an_ipv4_next_hop_is_reported_as_rejected() {
    let site = ipv6_vip_with_next_hop(Some(ip("192.0.2.9")));
    let view = LocalView { established: [up("leaf1", &IpFamily::ALL)].into(), ..view(0, 1) };

    let report = decide_for(&site, &view, &mut Memory::default(), at(1)).report;

    assert_eq!(report.bgp.advertised_count, 0);
    assert_eq!(report.withheld[0].reason.as_str(), "RejectedByPolicy");
}

#[test]
fn a_route_has_the_next_hop_that_the_policy_sets() {
    let site = ipv6_vip_with_next_hop(Some(ip("2001:db8::9")));

    assert_eq!(routes_for_leaf(&site)[0].1.next_hop, NextHop::Address(ip("2001:db8::9")));
}

#[test]
fn a_policy_sees_the_address_of_the_node_as_next_hop() {
    struct Row {
        name: &'static str,
        router: &'static str,
        source: Option<&'static str>,
        /// Our address of the connection.
        local: Option<&'static str>,
        next_hop: &'static str,
    }
    let usual = Row {
        name: "InternalIP",
        router: "192.0.2.254",
        source: None,
        local: Some("10.255.0.1"),
        next_hop: "10.255.0.1",
    };
    let rows = [
        Row { name: "a second interface", local: Some("192.0.2.7"), next_hop: "192.0.2.7", ..usual },
        Row { name: "no connection yet", source: Some("192.0.2.7"), local: None, next_hop: "192.0.2.7", ..usual },
        Row { name: "a router on the node", router: "127.0.0.1", local: Some("127.0.0.1"), ..usual },
        usual,
    ];

    for Row { name, router, source, local, next_hop } in rows {
        let mut site = bgp_site(3, 1);
        put_peer(&mut site, "leaf1", Peering { source_address: source.map(ip), ..peering(router, 65001) });
        let conditions = vec![RouteCondition::NextHop(vec![ip(next_hop).into()])];
        let accepts =
            Statement { name: "s".to_owned(), conditions, actions: Vec::new(), disposition: Some(Disposition::Accept) };
        let export = Chain { statements: vec![accepts], default: Disposition::Reject };
        put_policy(&mut site, Policy { import: Chain::default(), export });

        let plan = decide_for(&site, &view(0, 3), &mut Memory::default(), at(1)).bgp;

        assert_eq!(plan.routes("leaf1", local.map(ip), &site.nodes, &node_name(0)).len(), 1, "{name}");
    }
}

/// Accepts only routes whose AS path is the AS number of the nodes.
pub(super) fn only_own_as() -> Policy {
    let other_path = RouteCondition::AsPath(MatchOption::Invert, vec![Pattern::new("^65000$").unwrap()]);
    Policy { import: Chain::default(), export: rejecting(other_path) }
}

fn always(action: RouteAction) -> Chain {
    let statement =
        Statement { name: "s".to_owned(), conditions: Vec::new(), actions: vec![action], disposition: None };
    Chain { statements: vec![statement], ..Chain::default() }
}

/// The only node is drained, so it keeps a lowered route.
fn drained_site() -> Snapshot {
    let mut site = bgp_site(1, 1);
    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    site
}

#[test]
fn a_policy_for_only_our_as_number_keeps_the_route_of_a_drain() {
    let mut site = drained_site();
    let without_policy = routes_for_leaf(&site);
    assert_eq!(without_policy[0].1.as_path.len(), 3);

    put_policy(&mut site, only_own_as());

    assert_eq!(routes_for_leaf(&site), without_policy);
}

#[test]
fn a_policy_sees_the_numbers_that_the_eip_prepends_also_in_a_drain() {
    let mut site = drained_site();
    edit_eip(&mut site, |eip| eip.routes.advertisements[0].prepend = Some(2));
    let export = rejecting(RouteCondition::AsPathLength(Comparison::Equal, 3));

    put_policy(&mut site, Policy { import: Chain::default(), export });

    assert_eq!(routes_for_leaf(&site).len(), 0);
}

#[test]
fn a_drain_keeps_the_origin_as_that_a_policy_sets() {
    let mut site = drained_site();
    let import = always(RouteAction::Prepend(Asn::new(64999), 1));

    put_policy(&mut site, Policy { import, export: Chain::default() });

    let path: Vec<u32> = routes_for_leaf(&site)[0].1.as_path.iter().map(|asn| asn.get()).collect();
    assert_eq!(path, [65000, 65000, 65000, 64999]);
}

#[test]
fn a_policy_cannot_remove_graceful_shutdown_from_a_lowered_route() {
    let mut site = drained_site();
    let export = always(RouteAction::Communities(SetOption::Replace, [7].into()));

    put_policy(&mut site, Policy { import: Chain::default(), export });

    assert_eq!(routes_for_leaf(&site)[0].1.communities, [7, GRACEFUL_SHUTDOWN].into());
}

#[test]
fn a_drain_prepends_nothing_for_an_internal_peer_with_a_policy() {
    let mut site = drained_site();
    put_peer(&mut site, "leaf1", peering("192.0.2.254", 65000));

    put_policy(&mut site, Policy { import: Chain::default(), export: Chain::default() });

    assert_eq!(routes_for_leaf(&site)[0].1.as_path, []);
}

#[test]
fn policy_rejects_a_route_and_missing_policy_rejects_all() {
    let mut snapshot = bgp_site(3, 1);
    let named = LocalBgpConfig { policy: Some("export".to_owned()), ..local_config() };
    snapshot.bgp_confs.insert("default".to_owned(), conf(named));

    let decided = decide_for(&snapshot, &view(0, 3), &mut Memory::default(), at(1));
    assert_eq!(crate::site::variant(&decided.withheld[&vip(0)]), "PolicyUnreadable");
    assert_eq!(decided.bgp.sessions.len(), 1, "the session exists and has no routes");
    assert_eq!(routes_for_leaf(&snapshot).len(), 0, "the missing policy might reject any route");

    let open = Policy { import: Chain::default(), export: Chain::default() };
    snapshot.policies.insert("export".to_owned(), Arc::new(open));
    assert_eq!(routes_for_leaf(&snapshot).len(), 1);

    let export = Chain { statements: Vec::new(), default: Disposition::Reject };
    snapshot.policies.insert("export".to_owned(), Arc::new(Policy { import: Chain::default(), export }));
    assert_eq!(routes_for_leaf(&snapshot).len(), 0);
}

/// Without a policy a path has only our own number. So these settings only change numbers that a policy added.
#[test]
fn bgp_peer_decides_on_private_numbers_and_the_peers_number() {
    let numbers = [65_000, 64_999, 64_512, 4_200_000_000, 3356].map(|number| Asn::new(number).unwrap());
    let [own, peer, private, long, public] = numbers;
    let mut snapshot = bgp_site(3, 1);
    snapshot
        .bgp_confs
        .insert("default".to_owned(), conf(LocalBgpConfig { policy: Some("export".to_owned()), ..local_config() }));
    let prepends = [public, private, peer, long, own].map(|number| RouteAction::Prepend(Some(number), 1));
    let statement =
        Statement { name: "s".to_owned(), conditions: Vec::new(), actions: prepends.into(), disposition: None };
    let export = Chain { statements: vec![statement], default: Disposition::Accept };
    snapshot.policies.insert("export".to_owned(), Arc::new(Policy { import: Chain::default(), export }));

    struct Row {
        private_as: PrivateAs,
        replace_peer: bool,
        want: Vec<Asn>,
    }
    let rows = [
        Row { private_as: PrivateAs::Keep, replace_peer: false, want: vec![long, peer, private, public, own] },
        Row { private_as: PrivateAs::Keep, replace_peer: true, want: vec![long, own, private, public, own] },
        Row { private_as: PrivateAs::Remove, replace_peer: false, want: vec![public, own] },
        Row { private_as: PrivateAs::Replace, replace_peer: false, want: vec![own, own, own, public, own] },
    ];

    for Row { private_as, replace_peer, want } in rows {
        let as_path = AsPathSettings { private: private_as, replace_peer };
        put_peer(&mut snapshot, "leaf1", Peering { as_path, ..peering("192.0.2.254", peer.get()) });

        assert_eq!(routes_for_leaf(&snapshot)[0].1.as_path, want, "{as_path:?}");
    }

    let as_path = AsPathSettings { private: PrivateAs::Remove, replace_peer: true };
    put_peer(&mut snapshot, "leaf1", Peering { as_path, ..peering("192.0.2.254", own.get()) });
    let internal = routes_for_leaf(&snapshot)[0].1.as_path.clone();
    assert_eq!(
        internal,
        [long, peer, private, public],
        "an internal peer rejects a path with our own number as a loop"
    );
}
