//! The BGP sessions that this node should have.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{
    Asn, FamilySettings, GracefulRestart, IpFamily, LocalBgpConfig, Neighbor, NodeName, Peering, RouterIdentity,
};

use super::discovery;
use super::identity::{BgpIdentity, default_conf};
use super::refusal::{NoSession, RefusedPeer};
use crate::{LocalView, Memory, Snapshot};

/// A session: a BgpPeer that selects this node, completed from the BgpConf.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SessionSpec {
    /// The spec of the BgpPeer, with the default gateway and the source address of this node filled in.
    pub peering: Peering,
    /// The neighbor as the BgpPeer names it.
    pub(super) requested: Neighbor,
    /// The router of the established session, or else of the last one.
    pub router: Option<RouterIdentity>,
    pub local_asn: Asn,
    /// The families to negotiate. Never empty.
    pub families: BTreeMap<IpFamily, FamilySettings>,
    /// From the BgpPeer, or else from the BgpConf.
    pub graceful_restart: Option<GracefulRestart>,
    /// The nodes that the BgpPeer does not select. The nodes with a session advertise paths to them.
    /// Empty without `sendMax` above 1, because each route gets a copy of these names.
    pub unselected: BTreeSet<NodeName>,
}

impl SessionSpec {
    #[must_use]
    pub fn is_internal(&self) -> bool {
        self.peering.asn.is_internal(self.local_asn)
    }
}

/// The sessions, and the BgpPeers that select this node but get no session, by name. If two BgpPeers have one neighbor,
/// the name that sorts first gets the session. While ironlb waits for the takeover of the address `awaited`, no
/// BgpPeer gets one.
pub(super) fn plan_sessions(
    snapshot: &Snapshot,
    view: &LocalView,
    memory: &Memory,
    own: &BgpIdentity,
    awaited: Option<IpAddr>,
) -> (BTreeMap<String, SessionSpec>, BTreeMap<String, RefusedPeer>) {
    let mut sessions: BTreeMap<String, SessionSpec> = BTreeMap::new();
    let mut refused = BTreeMap::new();
    let Some((conf, node)) = default_conf(snapshot).zip(snapshot.nodes.get(&view.node)) else {
        return (sessions, refused);
    };

    for (name, peer) in &snapshot.bgp_peers {
        let Some(peering) = peer.peering.as_ref().filter(|peering| peering.selects(node)) else { continue };
        let local_asn = peering.local_asn.unwrap_or(own.asn);
        let last = memory.sessions.get(name);
        let in_use = if view.established.contains_key(name) { addresses_in_use(last, peering) } else { None };
        let families = common_families(peering, conf);

        // Discovery comes first, because a default gateway may be the neighbor of another BgpPeer.
        let resolved = discovery::resolve(peering, node, view, in_use);
        let resolved = match resolved.and_then(|resolved| admit(resolved, &families, &sessions, awaited)) {
            Ok(resolved) => resolved,
            Err(reason) => {
                refused.insert(name.clone(), RefusedPeer { peer: Arc::clone(peer), local_asn, reason });
                continue;
            }
        };

        let session = SessionSpec {
            peering: resolved,
            requested: peering.neighbor.clone(),
            router: known_router(name, last, snapshot, view),
            local_asn,
            unselected: unselected_nodes(peering, &families, snapshot),
            families,
            graceful_restart: peering.graceful_restart.or(conf.graceful_restart),
        };
        sessions.insert(name.clone(), session);
    }
    (sessions, refused)
}

/// The addresses of the last session. `None` if a user has changed the neighbor or the source interface since.
fn addresses_in_use<'a>(last: Option<&'a SessionSpec>, requested: &Peering) -> Option<&'a Peering> {
    let last = last?;
    let is_unchanged =
        last.requested == requested.neighbor && last.peering.source_interface == requested.source_interface;
    is_unchanged.then_some(&last.peering)
}

/// See [`SessionSpec::unselected`].
fn unselected_nodes(
    peering: &Peering,
    families: &BTreeMap<IpFamily, FamilySettings>,
    snapshot: &Snapshot,
) -> BTreeSet<NodeName> {
    let sends_several_paths = families.values().any(|settings| settings.add_path_send > 1);
    if !sends_several_paths {
        return BTreeSet::new();
    }
    snapshot.nodes.values().filter(|node| !peering.selects(node)).map(|node| node.name.clone()).collect()
}

fn common_families(peering: &Peering, conf: &LocalBgpConfig) -> BTreeMap<IpFamily, FamilySettings> {
    let mut families = peering.families.clone();
    families.retain(|family, _| conf.families.contains(family));
    families
}

/// Returns `peering` if this node can have its session beside the `earlier` ones.
fn admit(
    peering: Peering,
    families: &BTreeMap<IpFamily, FamilySettings>,
    earlier: &BTreeMap<String, SessionSpec>,
    awaited: Option<IpAddr>,
) -> Result<Peering, NoSession> {
    if let Some((peer, _)) = earlier.iter().find(|(_, other)| other.peering.neighbor == peering.neighbor) {
        return Err(NoSession::SameNeighbor { peer: peer.clone() });
    }
    if families.is_empty() {
        return Err(NoSession::NoCommonFamily { families: peering.families.into_keys().collect() });
    }
    if let Some(address) = awaited {
        return Err(NoSession::WaitingForTakeOver { address });
    }
    Ok(peering)
}

/// The router that this node has for a BgpPeer, or had last. During a graceful restart, that router still has the
/// routes of this node.
fn known_router(
    peer: &str,
    last: Option<&SessionSpec>,
    snapshot: &Snapshot,
    view: &LocalView,
) -> Option<RouterIdentity> {
    if let Some(established) = view.established.get(peer) {
        return Some(established.router);
    }
    if let Some(router) = last.and_then(|last| last.router) {
        return Some(router);
    }
    // After a start, the snapshot still has the report of the previous speaker.
    snapshot.speakers.get(&view.node)?.bgp.routers.get(peer).copied()
}

/// An address that another load balancer gave to a Service of ours, and that ironlb will advertise after the takeover.
///
/// A router accepts one session from a node. A session of ironlb without routes could replace that of the other load
/// balancer.
pub(super) fn awaited_takeover(snapshot: &Snapshot) -> Option<IpAddr> {
    let bgp_eips: Vec<_> = snapshot.eips.values().filter(|eip| eip.in_bgp()).collect();
    if bgp_eips.is_empty() {
        return None;
    }

    let mut foreign = snapshot.foreign_addresses().map(|(address, _)| address);
    foreign.find(|address| bgp_eips.iter().any(|eip| eip.pool.contains(*address)))
}
