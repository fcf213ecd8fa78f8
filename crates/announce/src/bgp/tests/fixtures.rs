//! A cluster with one BgpPeer, and the views and decisions of its nodes.

use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_model::{
    Announcement, Asn, BgpConf, BgpPeer, BgpSummary, IpFamily, LocalBgpConfig, Neighbor, Peering, RouteAttributes,
    Timestamp, TrafficPolicy,
};

use crate::bgp::*;
use crate::site::{edit_eip, edit_service, ip, node_name, router, site, vip};
use crate::{Announcements, Established, LocalView, Memory, ProxyAnswer, full_step};

pub(super) fn local_config() -> LocalBgpConfig {
    LocalBgpConfig {
        asn: Asn::new(65000),
        listen_port: Some(179),
        families: [IpFamily::V4, IpFamily::V6].into(),
        ..LocalBgpConfig::default()
    }
}

pub(super) fn conf(local_config: LocalBgpConfig) -> Arc<BgpConf> {
    Arc::new(BgpConf { name: "default".to_owned(), local_config: Some(local_config), ..BgpConf::default() })
}

pub(super) fn peering(address: &str, asn: u32) -> Peering {
    Peering::new(Neighbor::Address(ip(address)), Asn::new(asn).unwrap())
}

pub(super) fn put_peer(snapshot: &mut Snapshot, name: &str, peering: Peering) {
    let peer = BgpPeer { name: name.to_owned(), peering: Some(peering), ..BgpPeer::default() };
    snapshot.bgp_peers.insert(name.to_owned(), Arc::new(peer));
}

/// Nodes with a session each to one external peer, and Services in a pool with protocol bgp.
pub(super) fn bgp_site(nodes: u32, services: u32) -> Snapshot {
    let mut snapshot = site(nodes, services);
    edit_eip(&mut snapshot, |eip| eip.announcement = Announcement::Bgp);
    snapshot.bgp_confs.insert("default".to_owned(), conf(local_config()));
    put_peer(&mut snapshot, "leaf1", peering("192.0.2.254", 65001));
    for n in 0..nodes {
        establish(&mut snapshot, n, &["leaf1"]);
    }
    snapshot
}

pub(super) fn establish(snapshot: &mut Snapshot, n: u32, peers: &[&str]) {
    let report = Arc::make_mut(snapshot.speakers.get_mut(&node_name(n)).unwrap());
    let established = peers.iter().map(|peer| ((*peer).to_owned(), [IpFamily::V4].into())).collect();
    report.bgp = BgpSummary { established, ..BgpSummary::default() };
}

pub(super) fn up(peer: &str, families: &[IpFamily]) -> (String, Established) {
    let families = families.iter().copied().collect();
    (peer.to_owned(), Established { local_address: ip("10.255.0.1"), families, router: router(0), keeps_routes: true })
}

pub(super) fn view(n: u32, nodes: u32) -> LocalView {
    LocalView {
        candidates: (0..nodes).map(node_name).collect(),
        established: [up("leaf1", &[IpFamily::V4])].into(),
        ..LocalView::new(node_name(n))
    }
}

pub(super) fn at(seconds: u64) -> Timestamp {
    Timestamp::ZERO + Duration::from_secs(seconds)
}

pub(super) fn decide_for(snapshot: &Snapshot, view: &LocalView, memory: &mut Memory, now: Timestamp) -> Announcements {
    full_step(snapshot, view, memory, now).announcements
}

pub(super) fn advertisers(snapshot: &Snapshot, nodes: u32) -> BTreeSet<u32> {
    (0..nodes)
        .filter(|n| {
            let outcome = decide_for(snapshot, &view(*n, nodes), &mut Memory::default(), at(100));
            outcome.bgp.vips.contains_key(&vip(0))
        })
        .collect()
}

pub(super) fn reason(snapshot: &Snapshot, nodes: u32) -> Option<&'static str> {
    let outcome = decide_for(snapshot, &view(0, nodes), &mut Memory::default(), at(100));
    let reason = outcome.withheld.get(&vip(0)).map(crate::site::variant);
    let is_advertised = outcome.bgp.vips.contains_key(&vip(0));
    assert_ne!(reason.is_some(), is_advertised, "a vip is advertised or withheld");
    reason
}

/// The routes of the first node for `leaf1`.
pub(super) fn routes_for_leaf(snapshot: &Snapshot) -> Vec<(String, RouteAttributes)> {
    let plan = decide_for(snapshot, &view(0, 3), &mut Memory::default(), at(1)).bgp;
    let routes = plan.routes("leaf1", Some(ip("10.255.0.1")), &snapshot.nodes, &node_name(0));
    routes.into_iter().map(|(key, attributes)| (key.prefix.to_string(), Arc::unwrap_or_clone(attributes))).collect()
}

pub(super) fn prefixes(snapshot: &Snapshot) -> Vec<String> {
    routes_for_leaf(snapshot).into_iter().map(|(prefix, _)| prefix).collect()
}

/// Sets policy Local, and a port on which kube-proxy answers whether it serves the Service.
pub(super) fn make_local(snapshot: &mut Snapshot) {
    edit_service(snapshot, "s0", |service| {
        (service.traffic_policy, service.health_check_node_port) = (TrafficPolicy::Local, Some(30_000));
    });
}

/// The second at which node 0 ends its wait for kube-proxy, which always gives this answer.
pub(super) fn end_of_wait(
    site: &Snapshot,
    mut view: LocalView,
    memory: &mut Memory,
    answer: Option<ProxyAnswer>,
) -> u64 {
    let mut now = at(0);
    loop {
        let decided = full_step(site, &view, memory, now);
        if decided.announcements.bgp.vips.contains_key(&vip(0)) {
            return now.since(at(0)).as_secs();
        }
        let answers = decided.probes.iter().filter_map(|probe| Some((*probe, answer?))).collect();
        if std::mem::replace(&mut view.proxy_answers, answers) == view.proxy_answers {
            now = decided.wake_at.unwrap();
        }
    }
}
