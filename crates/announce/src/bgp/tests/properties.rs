//! A router keeps each vip that it had, whichever nodes are cordoned, drained, excluded or unhealthy.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{
    Announcement, Asn, BgpConf, BgpPeer, DrainCause, Endpoint, Endpoints, FamilySettings, InterfaceName, IpFamily,
    LocalBgpConfig, Neighbor, Peering, Prefix, Selector, ServiceId, Timestamp, TrafficPolicy,
};
use proptest::prelude::*;

use crate::site::{
    edit_eip, edit_node, edit_service, endpoint, filled_and_trimmed, interfaces, ip, node_name, put_service, service,
    site,
};
use crate::{Established, ExcludeLabel, LocalView, Memory, Snapshot, full_step};

const NODES: u32 = 4;
const VIPS: [&str; 2] = ["10.0.0.1", "2001:db8:1::1"];

/// A time long after every NotReady node was first seen in that state.
const NOW: Timestamp = Timestamp::from_millis(1_000_000);

/// Nodes with sessions to some routers. The reports of the nodes are true.
#[derive(Debug, Clone)]
struct Fabric {
    snapshot: Snapshot,
    views: Vec<LocalView>,
    memory: Memory,
}

/// A BgpPeer: the router's number, the nodes that it selects, and its families.
type Peer = (u8, Vec<bool>, BTreeSet<IpFamily>);

/// The state of a node: cordoned, excluded, NotReady, drained, without network, and whether it has an IPv6 address.
type Marks = (bool, bool, bool, bool, bool, bool);

fn families() -> impl Strategy<Value = BTreeSet<IpFamily>> {
    prop_oneof![Just([IpFamily::V4].into()), Just([IpFamily::V6].into()), Just([IpFamily::V4, IpFamily::V6].into())]
}

fn each_node<T: std::fmt::Debug>(of: impl Strategy<Value = T>) -> impl Strategy<Value = Vec<T>> {
    prop::collection::vec(of, NODES as usize)
}

prop_compose! {
    fn any_fabric()(
        peers in prop::collection::vec((0..4_u8, each_node(prop::bool::weighted(0.7)), families()), 1..5),
        marks in each_node(any::<Marks>()),
        up in prop::collection::vec((prop::bool::weighted(0.8), families()), 20),
        allowed in prop::option::weighted(0.4, prop::collection::btree_set(0..5_usize, 1..4)),
        endpoints in prop::option::weighted(0.3, prop::collection::btree_set(0..NODES, 1..4)),
        ignores_label in any::<bool>(),
    ) -> Fabric {
        let mut snapshot = with_peers(&peers);
        let allowed = allowed.map(|all| all.into_iter().map(peer_name).collect());
        edit_eip(&mut snapshot, |eip| eip.routes.advertisements[0].peers = allowed);
        for (n, (cordoned, excluded, unready, drained, network_unavailable, has_ipv6)) in (0..).zip(marks) {
            edit_node(&mut snapshot, n, |node| {
                (node.cordoned, node.excluded, node.ready) = (cordoned, excluded, !unready);
                node.network_unavailable = network_unavailable;
                node.drain = drained.then_some(DrainCause::Annotation);
                node.addresses.extend(has_ipv6.then(|| ip(&format!("2001:db8::{n}"))));
            });
        }
        if let Some(on) = endpoints {
            edit_service(&mut snapshot, "both", |service| service.traffic_policy = TrafficPolicy::Local);
            put_both(&mut snapshot, &on);
        }
        let exclude_label = if ignores_label { ExcludeLabel::Ignore } else { ExcludeLabel::LastResort };
        let view = |n| LocalView {
            candidates: (0..NODES).map(node_name).collect(),
            exclude_label,
            ..LocalView::new(node_name(n))
        };
        let not_ready_since = (0..NODES).map(|n| (node_name(n), Timestamp::ZERO)).collect();
        let memory = Memory { not_ready_since, ..Memory::default() };
        let mut fabric = Fabric { views: (0..NODES).map(view).collect(), snapshot, memory };
        establish(&mut fabric, &up);
        fabric
    }
}

fn peer_name(n: usize) -> String {
    format!("p{n}")
}

fn with_peers(peers: &[Peer]) -> Snapshot {
    let mut snapshot = site(NODES, 0);
    let range = |text: &str| ironlb_model::AddressRange::prefix(text.parse().unwrap());
    edit_eip(&mut snapshot, |eip| {
        eip.announcement = Announcement::Bgp;
        eip.span = ironlb_model::Pool::new(&[range("10.0.0.0/24"), range("2001:db8:1::/64")], &[]);
    });
    let local_config = LocalBgpConfig {
        asn: Asn::new(65000),
        families: [IpFamily::V4, IpFamily::V6].into(),
        ..LocalBgpConfig::default()
    };
    let conf = BgpConf { name: "default".to_owned(), local_config: Some(local_config), ..BgpConf::default() };
    snapshot.bgp_confs.insert("default".to_owned(), Arc::new(conf));
    for (number, (router, selected, families)) in peers.iter().enumerate() {
        let name = peer_name(number);
        for n in (0..).zip(selected).filter_map(|(n, is_selected)| is_selected.then_some(n)) {
            edit_node(&mut snapshot, n, |node| {
                let labels = node.labels.iter().map(|(key, value)| (key.to_owned(), value.to_owned()));
                node.labels = labels.chain([(name.clone(), "yes".to_owned())]).collect();
            });
        }
        let neighbor = match router {
            0 => Neighbor::Interface(InterfaceName::from("eth1")),
            1 => Neighbor::Address(ip("2001:db8::fe")),
            _ => Neighbor::Address(ip(&format!("192.0.2.{router}"))),
        };
        let peering = Peering {
            families: families.iter().map(|family| (*family, FamilySettings::default())).collect(),
            node_selector: Some(Selector::labels([(name.clone(), "yes".to_owned())].into())),
            ..Peering::new(neighbor, Asn::new(65001).unwrap())
        };
        let peer = BgpPeer { name: name.clone(), peering: Some(peering), ..BgpPeer::default() };
        snapshot.bgp_peers.insert(name, Arc::new(peer));
    }
    put_service(&mut snapshot, service("both", &VIPS.map(ip)));
    put_both(&mut snapshot, &[0].into());
    snapshot
}

fn put_both(snapshot: &mut Snapshot, nodes: &BTreeSet<u32>) {
    let both = |n: &u32| [IpFamily::V4, IpFamily::V6].map(|family| Endpoint { family, ..endpoint(0, *n) });
    let endpoints = nodes.iter().flat_map(both).collect();
    snapshot.endpoints.insert(ServiceId::new("default", "both"), Arc::new(Endpoints::new(endpoints).into()));
}

/// Establishes some of each node's sessions with some of their families, and puts them into the nodes' reports.
fn establish(fabric: &mut Fabric, up: &[(bool, BTreeSet<IpFamily>)]) {
    let mut up = up.iter().cycle();
    for (n, view) in (0..).zip(&mut fabric.views) {
        let plan = full_step(&fabric.snapshot, view, &mut fabric.memory.clone(), NOW).announcements.bgp;
        for (name, spec) in &plan.sessions {
            let Some((true, accepted)) = up.next() else { continue };
            let families = spec.families.keys().copied().filter(|family| accepted.contains(family)).collect();
            let is_ipv4 = spec.peering.neighbor.is_ipv4();
            let local_address = ip(if is_ipv4 { "10.255.0.1" } else { "fe80::1" });
            let router = crate::site::router(match spec.peering.neighbor {
                Neighbor::Address(IpAddr::V4(address)) => address.octets()[3],
                Neighbor::Address(IpAddr::V6(_)) => 1,
                // Two racks, each with its own unnumbered router.
                _ => 100 + n % 2,
            });
            view.established.insert(name.clone(), Established { local_address, families, router, keeps_routes: false });
        }
        let report = Arc::make_mut(fabric.snapshot.speakers.get_mut(&view.node).unwrap());
        report.bgp.routers = view.established.iter().map(|(name, session)| (name.clone(), session.router)).collect();
        report.bgp.established =
            view.established.iter().map(|(name, session)| (name.clone(), session.families.clone())).collect();
    }
}

/// The vips that each router has, from nodes that are not about to withdraw them.
fn vips_by_router(fabric: &Fabric) -> BTreeMap<String, BTreeSet<IpAddr>> {
    let mut vips_by_router: BTreeMap<String, BTreeSet<IpAddr>> = BTreeMap::new();
    for view in &fabric.views {
        let plan = full_step(&fabric.snapshot, view, &mut fabric.memory.clone(), NOW).announcements.bgp;
        assert!(plan.vips.values().all(|route| route.withdraw_at.is_none()), "nothing was advertised before");
        for (name, established) in &view.established {
            let router = established.router.id.to_string();
            let routes = plan.routes(name, Some(established.local_address), &fabric.snapshot.nodes, &view.node);
            let vips = routes.keys().map(|key| Prefix::addr(&key.prefix));
            let carried = vips.filter(|vip| established.families.contains(&IpFamily::of(*vip)));
            vips_by_router.entry(router).or_default().extend(carried);
        }
    }
    vips_by_router
}

proptest! {
    #[test]
    fn router_keeps_its_vips_whatever_the_state_of_nodes(fabric in any_fabric()) {
        let mut unmarked = fabric.clone();
        for n in 0..NODES {
            edit_node(&mut unmarked.snapshot, n, |node| {
                (node.cordoned, node.excluded, node.ready, node.drain) = (false, false, true, None);
                node.network_unavailable = false;
            });
        }
        prop_assert_eq!(vips_by_router(&fabric), vips_by_router(&unmarked));
    }

    /// So a user who adds or removes one protocol does not disturb the other one.
    #[test]
    fn with_both_protocols_each_decides_as_if_it_were_alone(fabric in any_fabric()) {
        for (n, view) in (0..).zip(&fabric.views) {
            let view = LocalView { interfaces: interfaces(n), ..view.clone() };
            let protocols = [(Announcement::Layer2, true), (Announcement::Layer2, false), (Announcement::Bgp, false)];
            let [both, layer2, bgp] = protocols.map(|protocols| {
                let mut snapshot = fabric.snapshot.clone();
                edit_eip(&mut snapshot, |eip| (eip.announcement, eip.bgp_enabled) = (protocols.0, protocols.1.then_some(true)));
                full_step(&snapshot, &view, &mut fabric.memory.clone(), NOW).announcements
            });
            prop_assert_eq!(both.layer2, layer2.layer2);
            prop_assert_eq!(both.candidacies, layer2.candidacies);
            prop_assert_eq!(both.withheld, layer2.withheld);
            for (peer, session) in &view.established {
                let routes = |plan: &crate::BgpPlan| plan.routes(peer, Some(session.local_address), &fabric.snapshot.nodes, &view.node);
                prop_assert_eq!(routes(&both.bgp), routes(&bgp.bgp));
            }
            prop_assert_eq!(both.report.bgp, bgp.report.bgp);
        }
    }

    /// Speakers do not keep the fields that only the controller reads.
    #[test]
    fn trimmed_values_are_enough(fabric in any_fabric()) {
        for view in &fabric.views {
            let decided = filled_and_trimmed(&fabric.snapshot)
                .map(|snapshot| full_step(&snapshot, view, &mut fabric.memory.clone(), NOW));
            prop_assert_eq!(&decided[0], &decided[1]);
        }
    }
}
