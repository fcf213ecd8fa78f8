use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_model::{
    AddressRange, Announcement, AsPathSettings, Asn, BgpConf, BgpPeer, BgpSummary, Chain, Disposition, DrainCause, Eip,
    Endpoint, Endpoints, FamilySettings, GRACEFUL_SHUTDOWN, IpFamily, LocalBgpConfig, Neighbor, NextHop, NodeName,
    Peering, Pool, Port, Prefix, PrivateAs, RouteAction, RouteAttributes, Selector, ServiceId, Statement, Timestamp,
    TrafficPolicy, Transport,
};
use proptest::prelude::*;

use super::*;
use crate::bgp::identity::router_id;
use crate::kube_proxy::KUBE_PROXY_WAIT;
use crate::site::{
    edit_eip, edit_node, edit_service, endpoint, ip, node_name, put_endpoints, put_service, router, service, site, vip,
};
use crate::{Announcements, Established, ProxyAnswer, step};

mod advertisements;
mod boot;
mod policies;
mod properties;
mod racks;
mod rollout;
mod sharing;
mod take_over;
mod with_layer2;

fn local_config() -> LocalBgpConfig {
    LocalBgpConfig {
        asn: Asn::new(65000),
        listen_port: Some(179),
        families: [IpFamily::V4, IpFamily::V6].into(),
        ..LocalBgpConfig::default()
    }
}

fn conf(local_config: LocalBgpConfig) -> Arc<BgpConf> {
    Arc::new(BgpConf { name: "default".to_owned(), local_config: Some(local_config), ..BgpConf::default() })
}

fn peering(address: &str, asn: u32) -> Peering {
    Peering::new(Neighbor::Address(ip(address)), Asn::new(asn).unwrap())
}

fn put_peer(snapshot: &mut Snapshot, name: &str, peering: Peering) {
    let peer = BgpPeer { name: name.to_owned(), peering: Some(peering), ..BgpPeer::default() };
    snapshot.bgp_peers.insert(name.to_owned(), Arc::new(peer));
}

/// Nodes with a session each to one external peer, and Services in a pool with protocol bgp.
fn bgp_site(nodes: u32, services: u32) -> Snapshot {
    let mut snapshot = site(nodes, services);
    edit_eip(&mut snapshot, |eip| eip.announcement = Announcement::Bgp);
    snapshot.bgp_confs.insert("default".to_owned(), conf(local_config()));
    put_peer(&mut snapshot, "leaf1", peering("192.0.2.254", 65001));
    for n in 0..nodes {
        establish(&mut snapshot, n, &["leaf1"]);
    }
    snapshot
}

fn establish(snapshot: &mut Snapshot, n: u32, peers: &[&str]) {
    let report = Arc::make_mut(snapshot.speakers.get_mut(&node_name(n)).unwrap());
    let established = peers.iter().map(|peer| ((*peer).to_owned(), [IpFamily::V4].into())).collect();
    report.bgp = BgpSummary { established, ..BgpSummary::default() };
}

fn up(peer: &str, families: &[IpFamily]) -> (String, Established) {
    let families = families.iter().copied().collect();
    (peer.to_owned(), Established { local_address: ip("10.255.0.1"), families, router: router(0), keeps_routes: true })
}

fn view(n: u32, nodes: u32) -> LocalView {
    LocalView {
        candidates: (0..nodes).map(node_name).collect(),
        established: [up("leaf1", &[IpFamily::V4])].into(),
        ..LocalView::new(node_name(n))
    }
}

fn at(seconds: u64) -> Timestamp {
    Timestamp::ZERO + Duration::from_secs(seconds)
}

fn decide_for(snapshot: &Snapshot, view: &LocalView, memory: &mut Memory, now: Timestamp) -> Announcements {
    step(snapshot, view, memory, now).announcements
}

fn advertisers(snapshot: &Snapshot, nodes: u32) -> BTreeSet<u32> {
    (0..nodes)
        .filter(|n| {
            let outcome = decide_for(snapshot, &view(*n, nodes), &mut Memory::default(), at(100));
            outcome.bgp.vips.contains_key(&vip(0))
        })
        .collect()
}

fn reason(snapshot: &Snapshot, nodes: u32) -> Option<&'static str> {
    let outcome = decide_for(snapshot, &view(0, nodes), &mut Memory::default(), at(100));
    let reason = outcome.withheld.get(&vip(0)).map(crate::site::variant);
    let is_advertised = outcome.bgp.vips.contains_key(&vip(0));
    assert_ne!(reason.is_some(), is_advertised, "a vip is advertised or withheld");
    reason
}

#[test]
fn every_eligible_node_advertises() {
    let snapshot = bgp_site(3, 1);
    assert_eq!(advertisers(&snapshot, 3), [0, 1, 2].into());
}

#[test]
fn selector_endpoints_and_peers_decide_which_nodes_advertise() {
    let nodes = 5;
    let all: BTreeSet<u32> = (0..nodes).collect();
    type Change = fn(&mut Snapshot);
    let cases: [(&str, Change, BTreeSet<u32>); 10] = [
        ("nothing", |_| (), all.clone()),
        ("the vip is a node's own address", |s| edit_node(s, 3, |node| node.addresses.push(vip(0))), [].into()),
        (
            "policy Local",
            |s| edit_service(s, "s0", |service| service.traffic_policy = TrafficPolicy::Local),
            [0, 1, 2].into(),
        ),
        ("no endpoint", |s| put_endpoints(s, "s0", &[]), [].into()),
        (
            "nodeSelector of the Eip",
            |s| {
                edit_node(s, 3, |node| node.labels = [("edge", "yes")].into());
                let edge = Selector::labels([("edge".to_owned(), "yes".to_owned())].into());
                edit_eip(s, |eip| eip.node_selector = Some(edge));
            },
            [3].into(),
        ),
        (
            "nodeSelector of the BgpPeer",
            |s| {
                edit_node(s, 4, |node| node.labels = [("edge", "yes")].into());
                let edge = Selector::labels([("edge".to_owned(), "yes".to_owned())].into());
                put_peer(s, "leaf1", Peering { node_selector: Some(edge), ..peering("192.0.2.254", 65001) });
            },
            [4].into(),
        ),
        (
            "another peer chosen",
            |s| edit_eip(s, |eip| eip.routes.advertisements[0].peers = Some(["spine".to_owned()].into())),
            [].into(),
        ),
        (
            "no AS number",
            |s| _ = s.bgp_confs.insert("default".into(), conf(LocalBgpConfig { asn: None, ..local_config() })),
            [].into(),
        ),
        ("OpenELB", |s| s.openelb = vec!["Deployment a/b".to_owned()], [].into()),
        ("a node unknown to the API server", |s| _ = s.nodes.remove(&node_name(1)), [0, 2, 3, 4].into()),
    ];

    for (name, change, want) in cases {
        let mut snapshot = bgp_site(nodes, 1);
        change(&mut snapshot);

        assert_eq!(advertisers(&snapshot, nodes), want, "{name}");
    }
}

#[test]
fn each_withheld_vip_has_a_reason() {
    type Change = fn(&mut Snapshot);
    let cases: [(&str, Change); 7] = [
        ("NoSession", |s| {
            put_peer(s, "leaf1", Peering { source_interface: Some("eth9".into()), ..peering("192.0.2.1", 65001) });
        }),
        ("NoEndpoints", |s| put_endpoints(s, "s0", &[])),
        ("BgpNotConfigured", |s| s.bgp_confs.clear()),
        ("NoBgpPeer", |s| s.bgp_peers.clear()),
        ("NoBgpPeer", |s| edit_eip(s, |eip| eip.routes.advertisements[0].peers = Some(BTreeSet::new()))),
        ("NodeNotSelected", |s| edit_eip(s, |eip| eip.node_selector = Some(Selector::never()))),
        ("NoLocalEndpoint", |s| {
            edit_service(s, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
            put_endpoints(s, "s0", &[1]);
        }),
    ];

    for (want, change) in cases {
        let mut snapshot = bgp_site(3, 1);
        change(&mut snapshot);

        assert_eq!(reason(&snapshot, 3), Some(want));
    }
}

/// One unhealthy node leaves its routes to the others. If all nodes are unhealthy, none withdraws a route.
#[test]
fn node_withdraws_only_if_a_better_node_has_a_session() {
    let cordon = |snapshot: &mut Snapshot, nodes: &[u32]| {
        nodes.iter().for_each(|n| edit_node(snapshot, *n, |node| node.cordoned = true));
    };
    let mut one = bgp_site(3, 1);
    cordon(&mut one, &[0]);
    assert_eq!(advertisers(&one, 3), [1, 2].into());
    assert_eq!(reason(&one, 3), Some("OthersPreferred"));

    let mut without_network = bgp_site(3, 1);
    edit_node(&mut without_network, 0, |node| node.network_unavailable = true);
    assert_eq!(advertisers(&without_network, 3), [1, 2].into());
    (1..3).for_each(|n| edit_node(&mut without_network, n, |node| node.network_unavailable = true));
    assert_eq!(advertisers(&without_network, 3), [0, 1, 2].into());

    let mut all = bgp_site(3, 1);
    cordon(&mut all, &[0, 1, 2]);
    assert_eq!(advertisers(&all, 3), [0, 1, 2].into());

    let mut without_sessions = bgp_site(3, 1);
    cordon(&mut without_sessions, &[0]);
    establish(&mut without_sessions, 1, &[]);
    establish(&mut without_sessions, 2, &[]);
    assert_eq!(advertisers(&without_sessions, 3), [0, 1, 2].into(), "the other nodes have no session");

    let mut drained = bgp_site(3, 1);
    (0..3).for_each(|n| edit_node(&mut drained, n, |node| node.drain = Some(DrainCause::Annotation)));
    assert_eq!(advertisers(&drained, 3), [0, 1, 2].into(), "no other node can take the vip");
    edit_node(&mut drained, 2, |node| node.drain = None);
    assert_eq!(advertisers(&drained, 3), [2].into());
    assert_eq!(reason(&drained, 3), Some("Draining"));
}

/// The only session of a node.
struct Uplink {
    neighbor: Neighbor,
    family: IpFamily,
}

/// Gives a node its own BgpPeer, with an established session.
fn put_uplink(site: &mut Snapshot, n: u32, name: &str, uplink: &Uplink) {
    edit_node(site, n, |node| node.labels = [("role", name)].into());
    let peering = Peering {
        node_selector: Some(Selector::labels([("role".to_owned(), name.to_owned())].into())),
        families: [(uplink.family, FamilySettings::default())].into(),
        ..Peering::new(uplink.neighbor.clone(), Asn::new(65001).unwrap())
    };
    put_peer(site, name, peering);

    let report = Arc::make_mut(site.speakers.get_mut(&node_name(n)).unwrap());
    report.bgp.established = [(name.to_owned(), [uplink.family].into())].into();
}

/// This node is cordoned or drained, and the other node is healthy. The vip is an IPv4 address.
#[test]
fn better_node_counts_only_with_the_same_router() {
    struct Row<'a> {
        name: &'a str,
        own: &'a Uplink,
        other: &'a Uplink,
        /// The Eip allows only this BgpPeer.
        only_peer: Option<&'a str>,
        withdraws: bool,
    }
    let leaf = &Uplink { neighbor: Neighbor::Address(ip("192.0.2.1")), family: IpFamily::V4 };
    let leaf_v6 = &Uplink { neighbor: leaf.neighbor.clone(), family: IpFamily::V6 };
    let spine = &Uplink { neighbor: Neighbor::Address(ip("192.0.2.2")), family: IpFamily::V4 };
    let unnumbered = &Uplink { neighbor: Neighbor::Interface("eth1".into()), family: IpFamily::V4 };
    let rows = [
        Row { name: "the same router", own: leaf, other: leaf, only_peer: None, withdraws: true },
        Row {
            name: "the Eip excludes the other peer",
            own: leaf,
            other: leaf,
            only_peer: Some("own"),
            withdraws: false,
        },
        Row { name: "another router", own: leaf, other: spine, only_peer: None, withdraws: false },
        Row { name: "the other session lacks IPv4", own: leaf, other: leaf_v6, only_peer: None, withdraws: false },
        Row { name: "both sessions lack IPv4", own: leaf_v6, other: leaf_v6, only_peer: None, withdraws: true },
        Row {
            name: "only the same interface name",
            own: unnumbered,
            other: unnumbered,
            only_peer: None,
            withdraws: false,
        },
    ];

    for Row { name, own, other, only_peer, withdraws } in rows {
        let mut site = bgp_site(2, 1);
        site.bgp_peers.clear();
        put_uplink(&mut site, 0, "own", own);
        put_uplink(&mut site, 1, "other", other);
        edit_eip(&mut site, |eip| eip.routes.advertisements[0].peers = only_peer.map(|peer| [peer.to_owned()].into()));
        let view = LocalView { established: [up("own", &[own.family])].into(), ..view(0, 2) };
        let is_withdrawn =
            |site: &Snapshot| !decide_for(site, &view, &mut Memory::default(), at(100)).bgp.vips.contains_key(&vip(0));

        edit_node(&mut site, 0, |node| node.cordoned = true);
        assert_eq!(is_withdrawn(&site), withdraws, "cordoned: {name}");

        edit_node(&mut site, 0, |node| (node.cordoned, node.drain) = (false, Some(DrainCause::Annotation)));
        assert_eq!(is_withdrawn(&site), withdraws, "drained: {name}");
    }
}

/// Two routers: the node withdraws a vip once each router that it serves has a better node. A router without a session
/// does not count.
#[test]
fn node_withdraws_only_if_each_router_has_a_better_node() {
    let mut snapshot = bgp_site(2, 1);
    put_peer(&mut snapshot, "leaf2", peering("192.0.2.253", 65001));
    edit_node(&mut snapshot, 0, |node| node.drain = Some(DrainCause::Annotation));
    let both = [up("leaf1", &[IpFamily::V4]), up("leaf2", &[IpFamily::V4])];
    let withdraws = |snapshot: &Snapshot, established: &[(String, Established)]| {
        let view = LocalView { established: established.iter().cloned().collect(), ..view(0, 2) };
        !decide_for(snapshot, &view, &mut Memory::default(), at(100)).bgp.vips.contains_key(&vip(0))
    };

    assert!(!withdraws(&snapshot, &both), "the other node serves only leaf1");
    assert!(withdraws(&snapshot, &both[..1]), "leaf2 has no session");
    assert!(!withdraws(&snapshot, &[]), "after a restart each router counts until a session is up");

    establish(&mut snapshot, 1, &["leaf1", "leaf2"]);
    assert!(withdraws(&snapshot, &both));
    assert!(withdraws(&snapshot, &[]));

    Arc::make_mut(snapshot.speakers.get_mut(&node_name(1)).unwrap()).ready = false;
    assert!(!withdraws(&snapshot, &both), "the other node sends hellos, but its report has expired");
}

/// A node that is NotReady for a minute leaves its routes to others. If most nodes are NotReady, the control plane has
/// the fault.
#[test]
fn node_not_ready_for_long_withdraws_unless_most_are_not_ready() {
    struct Row {
        unready: &'static [u32],
        now: u64,
        advertising: &'static [u32],
    }
    let rows = [
        Row { unready: &[0], now: 159, advertising: &[0, 1, 2] },
        Row { unready: &[0], now: 160, advertising: &[1, 2] },
        Row { unready: &[0, 1], now: 160, advertising: &[0, 1, 2] },
        Row { unready: &[0, 1, 2], now: 160, advertising: &[0, 1, 2] },
        Row { unready: &[0, 1, 2], now: 86_400, advertising: &[0, 1, 2] },
    ];

    for Row { unready, now, advertising } in rows {
        let mut snapshot = bgp_site(3, 1);
        unready.iter().for_each(|n| edit_node(&mut snapshot, *n, |node| node.ready = false));

        let advertises = |n: &u32| {
            let mut memory = Memory::default();
            decide_for(&snapshot, &view(*n, 3), &mut memory, at(100));
            let later = decide_for(&snapshot, &view(*n, 3), &mut memory, at(now)).bgp;
            // A node that leaves a vip first advertises GRACEFUL_SHUTDOWN.
            later.vips.get(&vip(0)).is_some_and(|route| route.withdraw_at.is_none())
        };

        assert_eq!(
            (0..3).filter(advertises).collect::<Vec<_>>(),
            advertising,
            "{unready:?} NotReady since 100, at {now}"
        );
    }
}

#[test]
fn vip_is_advertised_with_graceful_shutdown_before_withdrawal() {
    let mut snapshot = bgp_site(3, 1);
    let (view, mut memory) = (view(0, 3), Memory::default());
    let route = |outcome: &Announcements| outcome.bgp.vips.get(&vip(0)).cloned();
    assert_eq!(route(&decide_for(&snapshot, &view, &mut memory, at(10))).unwrap().withdraw_at, None);

    edit_node(&mut snapshot, 0, |node| node.drain = Some(DrainCause::Annotation));
    let leaving = decide_for(&snapshot, &view, &mut memory, at(20));
    assert_eq!(route(&leaving).unwrap().withdraw_at, Some(at(25)));
    assert_eq!(leaving.wake_at, Some(at(25)));
    assert_eq!(route(&decide_for(&snapshot, &view, &mut memory, at(24))).unwrap().withdraw_at, Some(at(25)));
    assert_eq!(route(&decide_for(&snapshot, &view, &mut memory, at(25))), None);
    assert_eq!(route(&decide_for(&snapshot, &view, &mut memory, at(26))), None, "it stays withdrawn");

    edit_node(&mut snapshot, 0, |node| node.drain = None);
    assert_eq!(route(&decide_for(&snapshot, &view, &mut memory, at(30))).unwrap().withdraw_at, None);
    edit_node(&mut snapshot, 0, |node| node.drain = Some(DrainCause::Annotation));
    put_endpoints(&mut snapshot, "s0", &[]);
    assert_eq!(
        route(&decide_for(&snapshot, &view, &mut memory, at(31))),
        None,
        "without endpoints there is nothing to wait for"
    );
}

/// The routes of the first node for `leaf1`.
fn routes_for_leaf(snapshot: &Snapshot) -> Vec<(String, RouteAttributes)> {
    let plan = decide_for(snapshot, &view(0, 3), &mut Memory::default(), at(1)).bgp;
    let routes = plan.routes("leaf1", Some(ip("10.255.0.1")), &snapshot.nodes, &node_name(0));
    routes.into_iter().map(|(key, attributes)| (key.prefix.to_string(), Arc::unwrap_or_clone(attributes))).collect()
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

fn prefixes(snapshot: &Snapshot) -> Vec<String> {
    routes_for_leaf(snapshot).into_iter().map(|(prefix, _)| prefix).collect()
}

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
fn route_before_withdrawal_has_graceful_shutdown() {
    let mut snapshot = bgp_site(3, 1);
    put_peer(&mut snapshot, "leaf1", peering("192.0.2.254", 65000));
    let (view, mut memory) = (view(0, 3), Memory::default());
    decide_for(&snapshot, &view, &mut memory, at(1));

    edit_node(&mut snapshot, 0, |node| node.drain = Some(DrainCause::Annotation));
    let plan = decide_for(&snapshot, &view, &mut memory, at(2)).bgp;

    let routes = plan.routes("leaf1", None, &snapshot.nodes, &node_name(0));
    let attributes = routes.values().next().unwrap();
    assert_eq!(attributes.local_pref, Some(0));
    assert_eq!(attributes.communities, [GRACEFUL_SHUTDOWN].into());
}

#[test]
fn route_that_is_left_to_better_nodes_has_a_longer_path_only_in_ebgp() {
    struct Row {
        name: &'static str,
        change: fn(&mut ironlb_model::Node),
        /// The first nodes get the change.
        nodes: u32,
        peer_as: u32,
        prepended: usize,
    }
    let cordon = Row { name: "cordon", change: |node| node.cordoned = true, nodes: 1, peer_as: 65001, prepended: 3 };
    let rows = [
        Row { name: "label", change: |node| node.excluded = true, ..cordon },
        Row { name: "iBGP", peer_as: 65000, prepended: 0, ..cordon },
        Row { name: "no better node", nodes: 3, prepended: 0, ..cordon },
        cordon,
    ];

    for Row { name, change, nodes, peer_as, prepended } in rows {
        let mut snapshot = bgp_site(3, 1);
        put_peer(&mut snapshot, "leaf1", peering("192.0.2.254", peer_as));
        let (view, mut memory) = (view(0, 3), Memory::default());
        let mut path_length = |snapshot: &Snapshot| {
            let plan = decide_for(snapshot, &view, &mut memory, at(1)).bgp;
            plan.routes("leaf1", None, &snapshot.nodes, &node_name(0)).values().next().unwrap().as_path.len()
        };
        let before = path_length(&snapshot);

        (0..nodes).for_each(|node| edit_node(&mut snapshot, node, change));

        assert_eq!(path_length(&snapshot), before + prepended, "{name}");
    }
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

#[test]
fn rack_has_its_as_number_and_nodes_have_their_router_ids() {
    let mut snapshot = bgp_site(3, 1);
    let own = |snapshot: &Snapshot| decide_for(snapshot, &view(0, 3), &mut Memory::default(), at(1)).bgp.own.unwrap();
    let racks = LocalBgpConfig {
        as_per_rack: Some([("a".to_owned(), Asn::new(65100).unwrap())].into()),
        router_id: Some("192.0.2.9".parse().unwrap()),
        ..local_config()
    };
    snapshot.bgp_confs.insert("default".to_owned(), conf(racks));

    assert_eq!(own(&snapshot).asn.get(), 65000);
    assert_eq!(own(&snapshot).router_id.to_string(), "192.0.2.9");

    edit_node(&mut snapshot, 0, |node| node.labels = [("openelb.kubesphere.io/rack", "a")].into());
    assert_eq!(own(&snapshot).asn.get(), 65100);
    assert_eq!(own(&snapshot).router_id.to_string(), "10.255.0.1");
}

fn node_without_ipv4(name: &str) -> ironlb_model::Node {
    ironlb_model::Node { name: NodeName::from(name), addresses: vec![ip("2001:db8::1")], ..crate::site::node(0) }
}

#[test]
fn node_without_ipv4_has_a_unique_router_id() {
    // In the reference tables of FNV-1a, "a" is 0xe40c292c and "b" is 0xe70c2de5. Only the first byte differs here.
    assert_eq!(u32::from(router_id(&node_without_ipv4("a"))), 0x670c_292c);
    assert_eq!(u32::from(router_id(&node_without_ipv4("b"))), 0x6a0c_2de5);
}

#[test]
fn hashed_router_id_begins_with_1_to_126() {
    let ids = (0..10_000).map(|n| router_id(&node_without_ipv4(&format!("node{n:02}"))));

    let first_bytes: BTreeSet<u8> = ids.map(|id| id.octets()[0]).collect();

    assert_eq!(first_bytes, (1..=126).collect());
}

#[test]
fn internal_ip_is_the_router_id_whatever_its_first_byte() {
    let node = ironlb_model::Node { addresses: vec![ip("192.0.2.7")], ..crate::site::node(0) };

    assert_eq!(router_id(&node).to_string(), "192.0.2.7");
}

/// A Service with an address of each family, and the speaker's report about them.
#[test]
fn only_vips_that_a_router_receives_are_reported_as_advertised() {
    let (v4, v6) = (IpFamily::V4, IpFamily::V6);
    let mut snapshot = bgp_site(1, 0);
    let ranges = ["10.0.0.0/24", "2001:db8:1::/64"].map(|text| AddressRange::prefix(text.parse().unwrap()));
    edit_eip(&mut snapshot, |eip| eip.span = Pool::new(&ranges, &[]));
    let families = [v4, v6].map(|family| (family, FamilySettings::default())).into();
    put_peer(&mut snapshot, "leaf1", Peering { families, ..peering("192.0.2.254", 65001) });
    put_service(&mut snapshot, service("both", &["10.0.0.1", "2001:db8:1::1"].map(ip)));
    let endpoints = [v4, v6].map(|family| Endpoint { family, ..endpoint(0, 0) }).into();
    snapshot.endpoints.insert(ServiceId::new("default", "both"), Arc::new(Endpoints::new(endpoints).into()));

    let reported = |snapshot: &Snapshot, families: &[IpFamily]| {
        let view = LocalView { established: [up("leaf1", families)].into(), ..view(0, 1) };
        let report = decide_for(snapshot, &view, &mut Memory::default(), at(1)).report;
        let withheld = report.withheld.iter().map(|withheld| format!("{} {}", withheld.vip, withheld.reason));
        let advertised = report.bgp.advertised.iter().map(|vip| format!("{vip} advertised"));
        assert_eq!(report.bgp.advertised_count, report.bgp.advertised.len() as u64);
        advertised.chain(withheld).collect::<Vec<_>>()
    };

    assert_eq!(reported(&snapshot, &[v4]), ["10.0.0.1 advertised", "2001:db8:1::1 AddressFamilyNotEnabled"]);
    assert_eq!(
        reported(&snapshot, &[v6]),
        ["10.0.0.1 AddressFamilyNotEnabled", "2001:db8:1::1 AddressFamilyNotEnabled"]
    );

    edit_node(&mut snapshot, 0, |node| node.addresses.push(ip("2001:db8::1")));
    assert_eq!(reported(&snapshot, &[v4]), ["10.0.0.1 advertised", "2001:db8:1::1 AddressFamilyNotEnabled"]);
    assert_eq!(reported(&snapshot, &[v4, v6]), ["10.0.0.1 advertised", "2001:db8:1::1 advertised"], "with a next hop");

    snapshot
        .bgp_confs
        .insert("default".to_owned(), conf(LocalBgpConfig { policy: Some("export".to_owned()), ..local_config() }));
    let range = ironlb_model::PrefixRange { prefix: "10.0.0.0/8".parse().unwrap(), least: 8, most: 32 };
    let rejects = Statement {
        name: "s".to_owned(),
        conditions: vec![ironlb_model::RouteCondition::Prefix(ironlb_model::MatchOption::Any, vec![range])],
        actions: Vec::new(),
        disposition: Some(Disposition::Reject),
    };
    let export = Chain { statements: vec![rejects], default: Disposition::Accept };
    snapshot.policies.insert("export".to_owned(), Arc::new(Policy { import: Chain::default(), export }));
    assert_eq!(reported(&snapshot, &[v4, v6]), ["2001:db8:1::1 advertised", "10.0.0.1 RejectedByPolicy"]);
}

#[test]
fn one_node_reports_why_no_node_advertises() {
    fn edge() -> Option<Selector> {
        Some(Selector::labels([("edge".to_owned(), "yes".to_owned())].into()))
    }
    fn local_on(site: &mut Snapshot, node: u32) {
        for n in 0..8 {
            edit_service(site, &format!("s{n}"), |service| service.traffic_policy = TrafficPolicy::Local);
            put_endpoints(site, &format!("s{n}"), &[node]);
        }
    }

    type Change = fn(&mut Snapshot);
    struct Row {
        change: Change,
        reason: &'static str,
        node: Option<u32>,
    }
    let rows = [
        Row { change: |site| local_on(site, 77), reason: "NoLocalEndpoint", node: None },
        Row {
            change: |site| {
                edit_eip(site, |eip| eip.node_selector = Some(Selector::labels([("a".into(), "b".into())].into())))
            },
            reason: "NodeNotSelected",
            node: None,
        },
        Row {
            change: |site| {
                local_on(site, 1);
                edit_eip(site, |eip| eip.node_selector = edge());
            },
            reason: "NodeNotSelected",
            node: Some(1),
        },
        Row {
            change: |site| {
                local_on(site, 1);
                put_peer(site, "leaf1", Peering { node_selector: edge(), ..peering("192.0.2.254", 65001) });
            },
            reason: "NoBgpPeer",
            node: Some(1),
        },
        Row {
            change: |site| (0..4).for_each(|n| edit_node(site, n, |node| node.excluded = true)),
            reason: "NodeNotSelected",
            node: Some(0),
        },
    ];

    for Row { change, reason, node } in rows {
        let mut site = bgp_site(4, 8);
        // Only n3 has the label.
        edit_node(&mut site, 3, |node| node.labels = [("edge", "yes")].into());
        change(&mut site);

        let mut reported = Vec::new();
        for n in 0..4 {
            let view = LocalView { exclude_label: crate::ExcludeLabel::Strict, ..view(n, 4) };
            for withheld in decide_for(&site, &view, &mut Memory::default(), at(100)).report.withheld {
                assert_eq!(withheld.reason, reason, "n{n} {withheld:?}");
                assert!(node.is_none_or(|node| node == n), "{reason}: n{n} {withheld:?}");
                reported.push(withheld.vip);
            }
        }

        reported.sort_unstable();
        assert_eq!(reported, (0..8).map(vip).collect::<Vec<_>>(), "{reason}");
    }
}

#[test]
fn vip_without_established_session_is_reported() {
    let snapshot = bgp_site(1, 1);
    let down = LocalView { established: BTreeMap::new(), ..view(0, 1) };
    let outcome = decide_for(&snapshot, &down, &mut Memory::default(), at(1));
    let reasons: Vec<_> = outcome.report.withheld.iter().map(|withheld| withheld.reason.as_str()).collect();
    assert_eq!(reasons, ["BgpSessionDown"]);
    assert_eq!(outcome.report.bgp.advertised_count, 0);

    let up = decide_for(&snapshot, &view(0, 1), &mut Memory::default(), at(1));
    assert_eq!(up.report.withheld.len(), 0);
    assert_eq!(up.report.bgp.advertised_count, 1);
}

/// Sets policy Local, and a port on which kube-proxy answers whether it serves the Service.
fn make_local(snapshot: &mut Snapshot) {
    edit_service(snapshot, "s0", |service| {
        (service.traffic_policy, service.health_check_node_port) = (TrafficPolicy::Local, Some(30_000));
    });
}

/// The second at which node 0 ends its wait for kube-proxy, which always gives this answer.
fn end_of_wait(site: &Snapshot, mut view: LocalView, memory: &mut Memory, answer: Option<ProxyAnswer>) -> u64 {
    let mut now = at(0);
    loop {
        let decided = step(site, &view, memory, now);
        if decided.announcements.bgp.vips.contains_key(&vip(0)) {
            return now.since(at(0)).as_secs();
        }
        let answers = decided.probes.iter().filter_map(|probe| Some((*probe, answer?))).collect();
        if std::mem::replace(&mut view.proxy_answers, answers) == view.proxy_answers {
            now = decided.wake_at.unwrap();
        }
    }
}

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
fn a_drained_node_lowers_the_preference_of_a_route_that_it_must_keep() {
    struct Row {
        drain: Option<DrainCause>,
        prepends: usize,
        local_pref: Option<u32>,
        graceful_shutdown: bool,
    }
    let rows = [
        Row { drain: None, prepends: 0, local_pref: None, graceful_shutdown: false },
        Row { drain: Some(DrainCause::Annotation), prepends: 3, local_pref: Some(1), graceful_shutdown: true },
        Row { drain: Some(DrainCause::Shutdown), prepends: 3, local_pref: Some(1), graceful_shutdown: true },
    ];

    for Row { drain, prepends, local_pref, graceful_shutdown } in rows {
        for policy in [TrafficPolicy::Cluster, TrafficPolicy::Local] {
            let mut site = bgp_site(2, 1);
            establish(&mut site, 1, &[]);
            edit_service(&mut site, "s0", |service| service.traffic_policy = policy);
            edit_node(&mut site, 0, |node| (node.cordoned, node.drain) = (true, drain));

            let plan = decide_for(&site, &view(0, 2), &mut Memory::default(), at(1)).bgp;
            let route = plan.routes("leaf1", None, &site.nodes, &node_name(0)).into_values().next().unwrap();

            assert_eq!(route.as_path.len(), prepends, "{policy:?} {drain:?}");
            assert_eq!(route.local_pref, local_pref, "{policy:?} {drain:?}");
            assert_eq!(route.communities.contains(&GRACEFUL_SHUTDOWN), graceful_shutdown, "{policy:?} {drain:?}");
        }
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

            let step = step(&asks, &view, &mut memory, now);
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

#[test]
fn node_without_its_cluster_link_lowers_the_preference_of_routes_to_other_nodes_pods() {
    use ironlb_model::{Carrier, GRACEFUL_SHUTDOWN, Health, TrafficPolicy};
    struct Row {
        carrier: Carrier,
        policy: TrafficPolicy,
        pods: &'static [u32],
        is_lowered: bool,
    }
    let rows = [
        Row { carrier: Carrier::Lost, policy: TrafficPolicy::Cluster, pods: &[0, 1], is_lowered: true },
        Row { carrier: Carrier::Recovering, policy: TrafficPolicy::Cluster, pods: &[1], is_lowered: true },
        Row { carrier: Carrier::Lost, policy: TrafficPolicy::Cluster, pods: &[0], is_lowered: false },
        Row { carrier: Carrier::Lost, policy: TrafficPolicy::Local, pods: &[0, 1], is_lowered: false },
    ];

    for Row { carrier, policy, pods, is_lowered } in rows {
        let mut snapshot = bgp_site(2, 1);
        edit_service(&mut snapshot, "s0", |service| service.traffic_policy = policy);
        put_endpoints(&mut snapshot, "s0", pods);
        let view =
            LocalView { unhealthy: [(node_name(0), Health { carrier, ..Health::default() })].into(), ..view(0, 2) };

        let plan = decide_for(&snapshot, &view, &mut Memory::default(), at(1)).bgp;
        let route = plan.routes("leaf1", None, &snapshot.nodes, &view.node).into_values().next().unwrap();

        let case = format!("{carrier:?} {policy:?} {pods:?}");
        assert_eq!(route.as_path.len(), if is_lowered { 6 } else { 0 }, "{case}");
        assert_eq!(route.local_pref, is_lowered.then_some(0), "{case}");
        assert_eq!(route.communities.contains(&GRACEFUL_SHUTDOWN), is_lowered, "{case}");
    }
}

#[test]
fn a_drain_never_raises_the_local_preference() {
    for (configured, drained) in [(None, 1), (Some(0), 0), (Some(1), 1), (Some(2), 1)] {
        let mut site = bgp_site(1, 1);
        edit_eip(&mut site, |eip| eip.routes.advertisements[0].local_pref = configured);

        edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));

        assert_eq!(routes_for_leaf(&site)[0].1.local_pref, Some(drained), "{configured:?}");
    }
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

#[test]
fn drained_node_keeps_its_route_if_the_other_node_has_lost_its_cluster_link() {
    use ironlb_model::{Carrier, Health};
    let (mut site, mut view) = (bgp_site(2, 1), view(0, 2));
    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    view.unhealthy.insert(node_name(1), Health { carrier: Carrier::Lost, ..Health::default() });

    let plan = decide_for(&site, &view, &mut Memory::default(), at(1)).bgp;

    assert!(plan.vips.contains_key(&vip(0)));
}
