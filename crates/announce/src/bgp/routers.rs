//! To which routers this node advertises vips, and which other nodes advertise to the same routers.

use std::collections::BTreeMap;

use ironlb_model::{BgpPeer, Eip, IpFamily, Neighbor, Snapshot};

use super::identity::has_next_hop;
use super::sessions::SessionSpec;
use crate::LocalView;
use crate::candidates::Candidates;
use crate::node_set::NodeSet;

/// The sessions of this node, and those that the other nodes report.
#[derive(Debug)]
pub(super) struct Routers<'a> {
    /// By the name of the BgpPeer, with all BgpPeers of the same router.
    own: BTreeMap<&'a str, (&'a SessionSpec, Vec<&'a str>)>,
    /// The other nodes with an established session that carries a family, by the name of their BgpPeer.
    others: BTreeMap<(&'a str, IpFamily), NodeSet>,
}

impl<'a> Routers<'a> {
    pub(super) fn new(
        snapshot: &'a Snapshot,
        candidates: &Candidates<'a>,
        sessions: &'a BTreeMap<String, SessionSpec>,
    ) -> Self {
        let same = |session: &SessionSpec| {
            let same = snapshot.bgp_peers.iter().filter(|(_, peer)| is_same_router(peer, &session.peer));
            same.map(|(name, _)| name.as_str()).collect()
        };
        let own = sessions.iter().map(|(name, session)| (name.as_str(), (session, same(session)))).collect();
        let mut others: BTreeMap<(&str, IpFamily), NodeSet> = BTreeMap::new();
        for (n, candidate) in candidates.nodes.iter().enumerate().filter(|(n, _)| Some(*n) != candidates.own) {
            // Hellos make a node a candidate, but only a report that counts shows its sessions. A booting node may not use them.
            let report = snapshot.speakers.get(candidate.name).filter(|report| report.ready && !report.bgp.booting);
            for (peer, families) in report.into_iter().flat_map(|report| &report.bgp.established) {
                let peering = snapshot.bgp_peers.get(peer).and_then(|peer| peer.peering.as_ref());
                let Some(peering) = peering.filter(|peering| peering.selects(candidate.node)) else { continue };
                for family in families.iter().filter(|f| has_next_hop(**f, peering, Some(candidate.node))) {
                    others.entry((peer, *family)).or_insert_with(|| candidates.none()).insert(n);
                }
            }
        }
        Self { own, others }
    }

    /// The other nodes that can advertise the vips of an Eip and family to at least one router.
    pub(super) fn others(&self, eip: &Eip, family: IpFamily, candidates: &Candidates<'_>) -> NodeSet {
        let mut nodes = candidates.none();
        let allowed = self.others.iter().filter(|((peer, of), _)| *of == family && eip.routes.allows(peer));
        allowed.for_each(|(_, others)| nodes.unite(others));
        nodes
    }

    /// For each router to which this node advertises the vips of an Eip and family: the other nodes that can advertise the vips to that
    /// router.
    ///
    /// If no session carries the family yet, the result has every session that may still be established. So after a restart the first
    /// routes are the same as before.
    pub(super) fn served_by(
        &self,
        eip: &Eip,
        family: IpFamily,
        view: &LocalView,
        candidates: &Candidates<'_>,
    ) -> Vec<NodeSet> {
        let allowed = || self.own.iter().filter(|(peer, _)| eip.routes.allows(peer));
        let others = |(_, (_, same)): (&&str, &(&SessionSpec, Vec<&str>))| {
            let mut nodes = candidates.none();
            let allowed = same.iter().filter(|peer| eip.routes.allows(peer));
            allowed.filter_map(|peer| self.others.get(&(*peer, family))).for_each(|others| nodes.unite(others));
            nodes
        };
        let is_up = |peer: &str| view.established.get(peer).is_some_and(|session| session.families.contains(&family));
        let up: Vec<NodeSet> = allowed().filter(|(peer, _)| is_up(peer)).map(others).collect();
        if !up.is_empty() {
            return up;
        }
        let may_carry = |(peer, (session, _)): &(&&str, &(&SessionSpec, Vec<&str>))| {
            !view.established.contains_key(**peer) && session.families.contains_key(&family)
        };
        allowed().filter(may_carry).map(others).collect()
    }
}

/// True if both BgpPeers are the same router. Only equal global addresses prove this: each node may have another router behind the same
/// link-local address or interface.
fn is_same_router(one: &BgpPeer, other: &BgpPeer) -> bool {
    let address = |peer: &BgpPeer| match peer.peering.as_ref()?.neighbor {
        Neighbor::Address(address) => Some(address),
        Neighbor::LinkLocal { .. } | Neighbor::Interface(_) => None,
    };
    one.name == other.name || address(one).is_some_and(|own| address(other) == Some(own))
}
