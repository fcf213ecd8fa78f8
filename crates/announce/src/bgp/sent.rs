//! Which vips this node sends to routers, and the reason for each other vip.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Eip, IpFamily, NextHop, Node, RouteKey, is_subnet};

use super::advertised::VipRoute;
use super::identity::has_next_hop;
use super::routes::{Export, destinations};
use crate::{BgpPlan, LocalView, WithholdCause};

/// An established session that carries the routes of this node in one family.
struct CarryingSession<'a> {
    peer: &'a str,
    export: Export<'a>,
}

impl BgpPlan {
    /// The vips that at least one router receives, and a reason for each other vip. `node` is this node.
    ///
    /// Without a policy, all vips of one Eip and family have the same result. With a policy, each vip is checked for
    /// each session until the policy accepts it for one.
    pub(crate) fn split_sent_and_unsent(
        &self,
        view: &LocalView,
        node: Option<&Node>,
    ) -> (Vec<IpAddr>, Vec<(IpAddr, WithholdCause)>) {
        // By the address of the Eip in memory. Never iterated.
        let mut sessions_by_eip = BTreeMap::new();
        let mut sent = Vec::new();
        let mut unsent = Vec::new();

        for (vip, route) in self.vips.iter() {
            let family = IpFamily::of(*vip);
            let sessions = sessions_by_eip
                .entry((Arc::as_ptr(&route.eip), family))
                .or_insert_with(|| self.carrying_sessions(&route.eip, family, view, node));
            let outcome = match sessions {
                Ok(sessions) => self.check_policy(*vip, route, sessions),
                Err(cause) => Err(cause.clone()),
            };
            match outcome {
                Ok(()) => sent.push(*vip),
                Err(cause) => unsent.push((*vip, cause)),
            }
        }
        (sent, unsent)
    }

    /// Fails if the policy rejects every prefix that serves the vip, in all of these sessions.
    fn check_policy(
        &self,
        vip: IpAddr,
        route: &VipRoute,
        sessions: &mut [CarryingSession<'_>],
    ) -> Result<(), WithholdCause> {
        if self.policy.is_none() {
            return Ok(());
        }
        for session in sessions.iter_mut() {
            for destination in destinations(vip, route, session.peer) {
                if route.is_local && is_subnet(&destination.prefix) {
                    // Nodes without a pod send the same aggregate for other Services, and drop the packets of this one.
                    continue;
                }
                let key = RouteKey::own(destination.prefix);
                if session.export.build_attributes(key, &destination, NextHop::Own).is_some() {
                    return Ok(());
                }
            }
        }
        Err(WithholdCause::RejectedByPolicy { peers: sessions.iter().map(|session| session.peer.to_owned()).collect() })
    }

    /// The sessions that can carry the vips of an Eip and family, at least one.
    fn carrying_sessions<'a>(
        &'a self,
        eip: &Eip,
        family: IpFamily,
        view: &LocalView,
        node: Option<&'a Node>,
    ) -> Result<Vec<CarryingSession<'a>>, WithholdCause> {
        let allowed = || self.sessions.iter().filter(|(peer, _)| eip.routes.allows(peer));
        let mut peers = Vec::new();
        let mut carrying_sessions = Vec::new();
        for (peer, session) in allowed() {
            let Some(established) = view.established.get(peer) else { continue };
            peers.push(peer.clone());
            let is_carried = established.families.contains(&family) && has_next_hop(family, &session.peering, node);
            if is_carried {
                let export = Export::new(self, session, Some(established.local_address), node);
                carrying_sessions.push(CarryingSession { peer, export });
            }
        }

        if peers.is_empty() {
            Err(WithholdCause::NoSession { peers: allowed().map(|(peer, _)| peer.clone()).collect() })
        } else if carrying_sessions.is_empty() {
            Err(WithholdCause::FamilyNotCarried { family, peers })
        } else {
            Ok(carrying_sessions)
        }
    }
}
