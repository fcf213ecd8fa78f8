//! To which routers this node advertises vips, and which other nodes advertise to the same routers.

use std::collections::BTreeMap;

use ironlb_model::{Eip, IpFamily, Neighbor, NodeSet, RouterIdentity};

use super::identity::has_next_hop;
use super::sessions::SessionSpec;
use crate::candidates::Candidates;
use crate::{LocalView, Snapshot};

/// The sessions of this node, and those that the other nodes report.
#[derive(Debug)]
pub(super) struct Routers<'a> {
    /// By the name of the BgpPeer.
    own: &'a BTreeMap<String, SessionSpec>,
    others: Vec<OtherSession<'a>>,
}

/// One family of a session of another node. It is established, or the router keeps its routes during a restart.
#[derive(Debug)]
struct OtherSession<'a> {
    /// The index of the node among the candidates.
    node: usize,
    peer: &'a str,
    family: IpFamily,
    /// The neighbor as the BgpPeer names it.
    requested: &'a Neighbor,
    router: Option<RouterIdentity>,
}

impl<'a> Routers<'a> {
    pub(super) fn new(
        snapshot: &'a Snapshot,
        candidates: &'a Candidates<'a>,
        sessions: &'a BTreeMap<String, SessionSpec>,
    ) -> Self {
        let mut others = Vec::new();
        for (n, candidate) in candidates.nodes.iter().enumerate().filter(|(n, _)| Some(*n) != candidates.own) {
            let report = snapshot.speakers.get(candidate.name).filter(|report| report.shows_usable_sessions());
            let Some(report) = report else { continue };

            for (peer, families) in report.bgp.established.iter().chain(candidate.restarting.iter().flatten()) {
                let peering = snapshot.bgp_peers.get(peer).and_then(|peer| peer.peering.as_ref());
                let Some(peering) = peering.filter(|peering| peering.selects(candidate.node)) else { continue };
                let router = report.bgp.routers.get(peer).copied();
                for family in families.iter().filter(|f| has_next_hop(**f, peering, Some(candidate.node))) {
                    others.push(OtherSession { node: n, peer, family: *family, requested: &peering.neighbor, router });
                }
            }
        }
        Self { own: sessions, others }
    }

    /// The sessions of other nodes that can carry the vips of an Eip and family.
    fn sessions_carrying(&self, eip: &Eip, family: IpFamily) -> impl Iterator<Item = &OtherSession<'a>> {
        self.others.iter().filter(move |other| other.family == family && eip.routes.allows(other.peer))
    }

    /// The other nodes that can advertise the vips of an Eip and family to at least one router.
    pub(super) fn nodes_with_session(&self, eip: &Eip, family: IpFamily, candidates: &Candidates<'_>) -> NodeSet {
        let mut nodes = candidates.index.none();
        for other in self.sessions_carrying(eip, family) {
            nodes.insert(other.node);
        }
        nodes
    }

    /// For each router to which this node advertises the vips of an Eip and family: the other nodes that can advertise
    /// the vips to that router.
    ///
    /// If no session carries the family yet, the result has every session that may still be established. So after a
    /// restart the first routes are the same as before.
    pub(super) fn nodes_by_router(
        &self,
        eip: &Eip,
        family: IpFamily,
        view: &LocalView,
        candidates: &Candidates<'_>,
    ) -> Vec<NodeSet> {
        let mut up = Vec::new();
        let mut expected = Vec::new();
        for (peer, session) in self.own.iter().filter(|(peer, _)| eip.routes.allows(peer)) {
            let mut nodes = candidates.index.none();
            for other in self.sessions_carrying(eip, family).filter(|other| is_same_router(peer, session, other)) {
                nodes.insert(other.node);
            }

            match view.established.get(peer) {
                Some(established) if established.families.contains(&family) => up.push(nodes),
                None if session.families.contains_key(&family) => expected.push(nodes),
                _ => {}
            }
        }
        if up.is_empty() { expected } else { up }
    }
}

/// True if the session of this node with the BgpPeer `peer` leads to the same router as the session of another node.
fn is_same_router(peer: &str, own: &SessionSpec, other: &OtherSession<'_>) -> bool {
    if let (Neighbor::Address(own_address), Neighbor::Address(other_address)) = (&own.requested, other.requested) {
        // Two addresses of one router may be in different VRFs. One anycast address may be on the router of each rack.
        let is_anycast = own.router.is_some() && other.router.is_some() && own.router != other.router;
        return own_address == other_address && !is_anycast;
    }
    if own.router.is_none() {
        // This node has had no session, so the router cannot lose a route. A drained or booting node waits until it
        // knows the router.
        return peer == other.peer;
    }
    // Each node may have another router behind its default route, an interface or a link-local address.
    own.router == other.router
}
