//! Which nodes send a vip to each BgpPeer, or why none does.

use std::collections::{BTreeMap, BTreeSet};

use ironlb_ipam::Vip;
use ironlb_model::{IpFamily, RouteSettings, Snapshot};

use crate::announcers::Announcers;
use crate::bgp::sessions;
use crate::text::named;

/// The BgpPeers with the same result for one vip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PeerResult {
    pub peers: Vec<String>,
    /// Such as `sent by n1, n2`.
    pub result: String,
    /// True if these peers are meant to get the route, and do not.
    pub is_missing: bool,
}

/// Empty if the vip does not use BGP, or if the snapshot has no BgpPeer, as for a user who may not read them.
pub(super) fn results(snapshot: &Snapshot, vip: &Vip, announcers: &Announcers<'_>) -> Vec<PeerResult> {
    let in_bgp = announcers.causes.eip(vip).map_or(announcers.advertisers(vip.address).count() > 0, |eip| eip.in_bgp());
    let routes = announcers.causes.routes(vip).filter(|_| in_bgp && !vip.is_new && !snapshot.bgp_peers.is_empty());
    let Some(routes) = routes else { return Vec::new() };

    let named_peers = routes.advertisements.iter().flat_map(|one| &one.peers).flatten();
    let mut by_result: BTreeMap<(bool, String), Vec<String>> = BTreeMap::new();
    for peer in snapshot.bgp_peers.keys().chain(named_peers).collect::<BTreeSet<_>>() {
        let result = match result(snapshot, vip, routes, peer, announcers) {
            Ok(text) => (false, text),
            Err(why) => (true, format!("not sent, because {why}")),
        };
        by_result.entry(result).or_default().push(peer.clone());
    }
    by_result.into_iter().map(|((is_missing, result), peers)| PeerResult { peers, result, is_missing }).collect()
}

/// The error says why a peer lacks a route that it is meant to get.
fn result(
    snapshot: &Snapshot,
    vip: &Vip,
    routes: &RouteSettings,
    peer: &str,
    announcers: &Announcers<'_>,
) -> Result<String, String> {
    if !routes.allows(peer) {
        return Ok("not sent, because the Eip names only other peers in spec.bgp".to_owned());
    }
    let object = snapshot.bgp_peers.get(peer).ok_or("no BgpPeer has this name; correct it in spec.bgp of the Eip")?;
    let peering = object.peering.as_ref().ok_or("the BgpPeer is not in use; its conditions say why")?;
    if peering.admin_down {
        return Err("the BgpPeer has spec.conf.adminDown: true".to_owned());
    }

    let up = sessions(snapshot, peer).into_iter().filter(|(_, state)| state.is_ok());
    let up = Vec::from_iter(up.filter_map(|(node, _)| snapshot.speakers.get(node)));
    if up.is_empty() {
        return Err("no node has a session with it; see `ironlb bgp`".to_owned());
    }
    let family = IpFamily::of(vip.address);
    let carrying = up.iter().filter(|report| report.bgp.established.get(peer).is_some_and(|all| all.contains(&family)));
    let carrying = Vec::from_iter(carrying);
    if carrying.is_empty() {
        return Err(format!(
            "no session carries {family}; enable it in spec.afiSafis of the BgpPeer, and on the router"
        ));
    }

    let command = format!("`ironlb bgp routes {}`", vip.address);
    let senders = carrying.iter().filter(|report| report.bgp.advertised.contains(&vip.address));
    let senders = Vec::from_iter(senders.filter_map(|report| snapshot.nodes.get(&report.node)));
    let names = named(senders.iter().map(|node| &node.name));
    let has_policy =
        snapshot.bgp_confs.values().any(|conf| conf.local_config.as_ref().is_some_and(|own| own.policy.is_some()));
    let mut for_peer = routes.advertisements.iter().filter(|one| one.allows(peer));
    let has_aggregate =
        announcers.causes.eip(vip).is_some_and(|eip| for_peer.any(|one| eip.aggregate(one, vip.address).is_some()));
    if senders.is_empty() {
        let why = "the nodes with a session do not advertise the address";
        if carrying.iter().any(|report| report.bgp.advertised_count > report.bgp.advertised.len() as u64) {
            Ok(format!("unknown, because the reports list only some addresses; see {command}"))
        } else if has_aggregate {
            Ok(format!("not sent itself, but an aggregate may cover it; see {command}"))
        } else if announcers.advertisers(vip.address).count() == 0 {
            // The condition `Announced` has the cause.
            Ok(format!("not sent, because {why}"))
        } else {
            Err(why.to_owned())
        }
    } else if has_policy {
        Ok(format!("sent by {names}, unless the policy rejects the route; see {command}"))
    } else if has_aggregate {
        Ok(format!("sent by {names}, and further nodes may send an aggregate; see {command}"))
    } else if senders.iter().any(|node| node.excluded) && senders.iter().any(|node| !node.excluded) {
        Ok(format!("sent by {names}; {command} shows which of these are backup routes"))
    } else {
        Ok(format!("sent by {names}"))
    }
}
