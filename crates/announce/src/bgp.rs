//! What this node does in BGP: its AS number and router ID, its sessions, and the vips that it advertises.
//!
//! All eligible nodes advertise a vip, so BGP needs no election. Each node checks only whether it has the best
//! preference. The plan is the same for all peers. [`BgpPlan::routes`] makes the routes for one peer.
//!
//! A node that is cordoned or drained withdraws a vip only if each of its routers has the vip from a better node. So if
//! all nodes are cordoned, no node withdraws a vip. A node that gives way only because of the exclude label keeps a backup
//! route, until each of its routers has the vip from two better nodes.

mod advertised;
mod aggregates;
mod as_path;
mod discovery;
mod identity;
mod policy;
mod refusal;
mod restarts;
mod routers;
mod routes;
mod selection;
mod sent;
mod sessions;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Policy, SharedMap, Timestamp};

use crate::decision_inputs::Inputs;
use crate::{Snapshot, WithholdCause};
pub(crate) use advertised::VipRoute;
pub use identity::BgpIdentity;
use refusal::RefusedPeer;
pub use restarts::Restarts;
pub(crate) use selection::RouteMemo;
use selection::{Selection, select_routes};
pub use sessions::SessionSpec;

/// Before this node withdraws a vip that other nodes advertise too, it advertises the vip for this time with
/// GRACEFUL_SHUTDOWN and a local preference of 0 (RFC 8326). Chosen: within a second routers use another path, and
/// packets on the old path have arrived.
pub const SHUTDOWN_WAIT: Duration = Duration::from_secs(5);

/// The sessions that this node should have, and the vips that it should advertise.
///
/// Each [`step()`](crate::step()) makes a complete plan. The speaker configures its sessions from it, and
/// [`BgpPlan::routes`] derives the routes for each peer. So a vip in `vips` may still not reach a given router.
///
/// If `own` is an error, there are no sessions and no vips. If the policy is missing, the sessions stay, but there are
/// no vips.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BgpPlan {
    /// This node's AS number and router ID. The error is the reason why this node has no sessions.
    pub own: Result<BgpIdentity, WithholdCause>,
    /// The sessions that this node should have, by the name of the BgpPeer.
    pub sessions: BTreeMap<String, SessionSpec>,
    /// The BgpPeers that select this node and have no session, by name.
    pub refused: BTreeMap<String, RefusedPeer>,
    pub vips: SharedMap<IpAddr, VipRoute>,
    pub policy: Option<Arc<Policy>>,
    /// True if this node uses BGP and is booting (`boot.rs`).
    pub is_booting: bool,
}

impl BgpPlan {
    /// The ConfigMap that the BgpConf names, if this speaker has no valid policy, and so would advertise nothing.
    #[must_use]
    pub fn missing_policy(snapshot: &Snapshot) -> Option<String> {
        match policy_of(snapshot) {
            Err(WithholdCause::PolicyUnreadable { config_map }) => Some(config_map),
            _ => None,
        }
    }
}

/// The plan, and the reason for each vip in BGP that this node does not advertise.
pub(crate) struct BgpDecision {
    pub(crate) plan: BgpPlan,
    pub(crate) withheld: BTreeMap<IpAddr, WithholdCause>,
    /// The vips in `withheld` whose reason this node reports, although other nodes may have another one.
    pub(crate) reported: BTreeSet<IpAddr>,
    pub(crate) unserved: Vec<(IpAddr, WithholdCause)>,
    pub(crate) wake_at: Option<Timestamp>,
}

/// `vips` are those that BGP may advertise now, in order.
pub(crate) fn plan(
    vips: impl Iterator<Item = IpAddr> + Clone,
    inputs: &Inputs<'_>,
    memo: &mut RouteMemo,
) -> BgpDecision {
    let Inputs { snapshot, view, memory, .. } = *inputs;
    let own = identity::own_identity(snapshot, view);
    let (sessions, refused) = match &own {
        Ok(own) => {
            // Once ironlb has vips of its own, it no longer leaves the routers to another load balancer.
            let has_vips = vips.clone().next().is_some();
            let awaited = if has_vips { None } else { sessions::awaited_takeover(snapshot) };
            sessions::plan_sessions(snapshot, view, memory, own, awaited)
        }
        Err(_) => (BTreeMap::new(), BTreeMap::new()),
    };
    let policy = policy_of(snapshot);

    let Selection { routes, mut withheld, reported, unserved } = match (&own, &policy) {
        (Ok(_), Ok(_)) => select_routes(vips, inputs, &sessions, memo),
        (Err(cause), _) | (_, Err(cause)) => withhold_all(vips, cause, snapshot),
    };
    for cause in withheld.values_mut() {
        name_refused_peers(cause, &refused, snapshot);
    }

    let wake_at = routes.values().filter_map(|route| route.withdraw_at).min();
    let policy = policy.ok().flatten();
    let is_booting = memory.boot.is_some() && own.is_ok();
    let plan = BgpPlan { own, sessions, refused, vips: routes, policy, is_booting };
    BgpDecision { plan, withheld, reported, unserved, wake_at }
}

fn withhold_all(vips: impl Iterator<Item = IpAddr>, cause: &WithholdCause, snapshot: &Snapshot) -> Selection {
    let mut selection = Selection::default();
    selection.withheld.extend(vips.map(|vip| (vip, cause.clone())));

    // With `asPerRack`, other nodes may have an AS number. So this node must report the cause itself.
    if *cause == WithholdCause::BgpNotConfigured && identity::default_conf(snapshot).is_some() {
        selection.reported.extend(selection.withheld.keys());
    }
    selection
}

/// Replaces the cause "no BgpPeer" if a BgpPeer selects this node, but gets no session.
fn name_refused_peers(cause: &mut WithholdCause, refused: &BTreeMap<String, RefusedPeer>, snapshot: &Snapshot) {
    let WithholdCause::NoBgpPeer { eip } = &*cause else { return };
    let eip = snapshot.eips.get(eip);
    let allowed = refused.keys().filter(|peer| eip.is_none_or(|eip| eip.routes.allows(peer)));
    let peers: Vec<String> = allowed.cloned().collect();
    if !peers.is_empty() {
        *cause = WithholdCause::NoSession { peers };
    }
}

/// The policy that the BgpConf names. If that policy is missing, this node advertises nothing, because the policy might
/// reject any route.
fn policy_of(snapshot: &Snapshot) -> Result<Option<Arc<Policy>>, WithholdCause> {
    let Some(name) = identity::default_conf(snapshot).and_then(|conf| conf.policy.as_ref()) else { return Ok(None) };
    match snapshot.policies.get(name) {
        Some(policy) => Ok(Some(Arc::clone(policy))),
        None => Err(WithholdCause::PolicyUnreadable { config_map: name.clone() }),
    }
}

#[cfg(test)]
mod tests;
