//! Whether this node advertises a vip, and to which other nodes it may advertise paths.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Eip, IpFamily, NodeName, NodeSet, PodKey, Role, Served, ServiceId, Timestamp};

use super::SHUTDOWN_WAIT;
use super::identity::{default_conf, rack_of};
use super::routers::Routers;
use super::sessions::SessionSpec;
use crate::candidates::Candidates;
use crate::common_inputs::Common;
use crate::elect::best_of;
use crate::eligibility::{Judge, Judgment};
use crate::kube_proxy::LONGEST_WAIT;
use crate::reporter::reports_for;
use crate::vips::Vip;
use crate::{LocalView, Snapshot, WithholdCause};

/// The facts about an advertised vip that are the same for all peers. The routes for each peer follow from them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VipRoute {
    pub eip: Arc<Eip>,
    /// The Service that got the vip first.
    pub service: ServiceId,
    /// True if a Service of the vip has the policy `Local`. Then the vip always has a host route.
    pub is_local: bool,
    /// The number of pods on this node that can take a connection, if the Eip has weighted routes.
    pub weight: Option<u32>,
    /// Other nodes that could take the traffic, and that lack a session that this node has. A peer that accepts several
    /// paths gets paths to them.
    pub others: BTreeSet<NodeName>,
    /// True if a better node advertises the vip too, perhaps to other routers.
    pub has_better_node: bool,
    /// True if this node is drained. Routers then prefer other routes. A plain cordon does not do that, because open
    /// connections do not survive a move to another subnet.
    pub is_drained: bool,
    /// True if this node has the exclude label, and keeps the route in case an unlabeled node fails. Routers prefer
    /// the route of that node.
    pub is_backup: bool,
    /// Why routers should use the route of this node only if they have no other.
    pub last_resort: Option<&'static str>,
    /// True if the route only lasts while a terminating pod serves. Routers use it until the node of the new pod
    /// advertises the vip.
    pub is_pod_replaced: bool,
    /// Until this time, this node advertises the vip with GRACEFUL_SHUTDOWN. Then it withdraws the vip.
    pub withdraw_at: Option<Timestamp>,
}

/// What this speaker knows of one vip beside the objects.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VipState {
    /// The owner in Layer 2.
    pub(super) owner: Option<NodeName>,
    /// See [`Memory::advertised`](crate::Memory::advertised).
    pub(super) is_advertised: bool,
    pub(super) waits_for_kube_proxy: bool,
    /// True if the vip is advertised, and the deadline of a route that is kept for a terminating pod has not passed.
    pub(super) may_stay_for_pod: bool,
    /// False after a graceful shutdown. A vip that was not advertised before needs none.
    pub(super) may_shut_down: bool,
}

/// A route without [`VipRoute::withdraw_at`], and how long it lasts at most if this node withdraws it.
type Route = (Arc<VipRoute>, Option<Duration>);

/// What the rules of BGP say about this node and one vip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Judged {
    /// The error is the reason why this node does not advertise the vip. Boxed, because most vips have none.
    pub(super) route: Result<Route, Box<WithholdCause>>,
    /// True if this node reports that reason.
    pub(super) is_reported: bool,
    /// The Services that the routes do not serve, if this node reports them.
    pub(super) unserved: Vec<WithholdCause>,
}

/// Judges vips for BGP. It reads only [`Common`], the sessions and its arguments.
pub(super) struct RouteJudge<'a> {
    judge: Judge<'a>,
    inputs: Inputs<'a>,
    /// By the address of the Eip in memory, which `judge` keeps. Never iterated.
    facts_by_eip: BTreeMap<(*const Eip, IpFamily), EipFacts<'a>>,
}

impl<'a> RouteJudge<'a> {
    pub(super) fn new(candidates: &'a Candidates<'a>, sessions: &'a BTreeMap<String, SessionSpec>) -> Self {
        Self { judge: Judge::bgp(candidates), inputs: Inputs::new(candidates, sessions), facts_by_eip: BTreeMap::new() }
    }

    pub(super) fn judge(&mut self, vip: &Vip, state: &VipState) -> Judged {
        let Self { judge, inputs, facts_by_eip } = self;
        let judgment = match judge.judge(vip, state.owner.as_ref()) {
            Ok(judgment) => judgment,
            Err(cause) => return Judged { route: Err(cause.into()), is_reported: false, unserved: Vec::new() },
        };
        let eip = judgment.eip;
        let family = IpFamily::of(vip.address);
        let facts = facts_by_eip.entry((Arc::as_ptr(eip), family)).or_insert_with(|| inputs.eip_facts(eip, family));

        let may_be_unannounced = judgment.nodes.is_empty() || !facts.has_session;
        Judged {
            is_reported: may_be_unannounced
                && reports_for(&judgment.nodes_passing_most_rules(), vip.address, inputs.candidates),
            unserved: judgment.unserved_in_bgp(),
            route: inputs.route_for(vip, state, judgment, facts).map_err(Box::new),
        }
    }
}

/// Facts that are the same for all vips of one Eip and family.
struct EipFacts<'a> {
    /// True if this node has a session in which the vips may be advertised.
    has_session: bool,
    /// For each router to which this node advertises the vips: the other nodes that can advertise the vips to that
    /// router.
    by_router: Vec<NodeSet>,
    /// The better nodes that can advertise the vips to at least one router.
    better_with_session: NodeSet,
    /// See [`unlabeled_advertisers`].
    unlabeled: Vec<&'a NodeName>,
}

struct Inputs<'a> {
    snapshot: &'a Snapshot,
    view: &'a LocalView,
    candidates: &'a Candidates<'a>,
    sessions: &'a BTreeMap<String, SessionSpec>,
    /// The nodes that are better than this one. This node withdraws vips if they advertise the vips to its routers.
    better: NodeSet,
    /// The nodes that would be better even if no node had the exclude label.
    better_without_label: NodeSet,
    /// While this node is booting or returning: the nodes that advertise vips in its place.
    stand_ins: NodeSet,
    routers: Routers<'a>,
    of_rack: NodeSet,
    /// The nodes that lack a session that this node has, and are not booting.
    without_session: NodeSet,
}

impl<'a> Inputs<'a> {
    fn new(candidates: &'a Candidates<'a>, sessions: &'a BTreeMap<String, SessionSpec>) -> Self {
        let Common { snapshot, view, is_booting, .. } = candidates.common;
        let own = candidates.own.map(|own| &candidates.nodes[own]);
        let better = NodeSet::of(&candidates.nodes, |other| own.is_some_and(|own| own.leaves_routes_to(other)));
        let better_without_label =
            NodeSet::of(&candidates.nodes, |other| own.is_some_and(|own| own.leaves_routes_regardless_of_label(other)));
        let delays_routes = *is_booting || view.is_returning;
        let working = NodeSet::of(&candidates.nodes, |candidate| candidate.is_working);
        let stand_ins = if delays_routes { working.overlap(&candidates.first_advertisers) } else { None };

        Self {
            routers: Routers::new(snapshot, candidates, sessions),
            better,
            better_without_label,
            stand_ins: stand_ins.unwrap_or_else(|| candidates.index.none()),
            without_session: nodes_without_session(snapshot, candidates, sessions),
            of_rack: nodes_of_own_rack(snapshot, candidates),
            view,
            snapshot,
            candidates,
            sessions,
        }
    }

    fn eip_facts(&self, eip: &Eip, family: IpFamily) -> EipFacts<'a> {
        let Self { view, candidates, .. } = *self;
        let has_session = self.sessions.keys().any(|peer| eip.routes.allows(peer));
        let routers = &self.routers;

        let mut better_with_session = routers.nodes_with_session(eip, family, candidates);
        better_with_session.intersect(&self.better);
        let by_router = routers.nodes_by_router(eip, family, view, candidates);
        let is_labeled = candidates.own.is_some_and(|own| !candidates.not_excluded.contains(own));
        let unlabeled = if is_labeled { unlabeled_advertisers(self.snapshot, view, eip) } else { Vec::new() };
        EipFacts { has_session, by_router, better_with_session, unlabeled }
    }

    /// Fails if this node has no session for the vip, or must wait before it advertises the vip.
    fn check_ready(
        &self,
        state: &VipState,
        judgment: &Judgment<'_>,
        facts: &EipFacts<'_>,
    ) -> Result<(), WithholdCause> {
        if !facts.has_session {
            return Err(WithholdCause::NoBgpPeer { eip: judgment.eip.name.clone() });
        }
        if self.waits_after_boot(state, &judgment.nodes, &facts.by_router) {
            return Err(WithholdCause::NodeBooting);
        }
        if state.waits_for_kube_proxy {
            return Err(WithholdCause::KubeProxyNotReady);
        }
        Ok(())
    }

    /// The error is the reason why this node does not advertise the vip.
    fn route_for(
        &self,
        vip: &Vip,
        state: &VipState,
        judgment: Judgment<'_>,
        facts: &EipFacts<'_>,
    ) -> Result<Route, WithholdCause> {
        let kept_for = match judgment.why_withheld() {
            None => None,
            Some(cause @ WithholdCause::NoLocalEndpoint { .. }) => {
                Some(self.limit_of_kept_route(vip, state, &judgment.nodes, &facts.by_router).ok_or(cause)?)
            }
            Some(cause) => return Err(cause),
        };
        self.check_ready(state, &judgment, facts)?;
        let Self { view, candidates, .. } = *self;
        let own = candidates.own.ok_or(WithholdCause::NodeMissing)?;
        let Judgment { eip, mut nodes, .. } = judgment;

        // Even a drained node does not leave its route to nodes with a broken data path.
        let paths = candidates.data_paths(Role::BgpRoutes, vip.address);
        if let Some(preferred) = paths.and_then(|paths| paths.preferred_in_bgp(own)) {
            nodes.intersect(preferred);
        }

        // A route that this node leaves to better nodes stays until its graceful shutdown has ended.
        let mut limit = kept_for;
        let is_left_to_others = kept_for.is_none() && each_router_has(&facts.by_router, &nodes, &self.better);
        let is_backup = is_left_to_others && self.needs_backup(&nodes, &facts.by_router);
        if is_left_to_others && !is_backup {
            if !state.may_shut_down {
                return Err(self.why_left_to_others(own));
            }
            limit = Some(SHUTDOWN_WAIT);
        }
        let has_better_node = nodes.overlap(&facts.better_with_session).is_some();
        let is_backup = is_backup || (!has_better_node && facts.unlabeled.iter().any(|node| has_pods_for(vip, node)));
        let last_resort = if candidates.health.lowers_preference(vip) {
            Some("the node may not reach the pods on other nodes")
        } else if self.lacks_data_path(own, vip, eip, &nodes) {
            Some("the node cannot forward packets to pods")
        } else {
            let has_stopped = limit.is_none() && self.has_stopped(own, vip, eip, &nodes);
            has_stopped.then_some("the kubelet and kube-proxy have stopped")
        };

        let route = VipRoute {
            eip: Arc::clone(eip),
            service: vip.service.id.clone(),
            is_local: vip.holders.any_local(),
            weight: (vip.holders.are_local() && eip.routes.weighted).then(|| weight(view, vip)),
            others: self.other_next_hops(own, &nodes),
            has_better_node,
            is_drained: !candidates.not_drained.contains(own),
            is_backup,
            last_resort,
            is_pod_replaced: kept_for.is_some(),
            withdraw_at: None,
        };
        Ok((Arc::new(route), limit))
    }

    /// True if the data path of this node is broken, and works on another node that can advertise the vip.
    fn lacks_data_path(&self, own: usize, vip: &Vip, eip: &Eip, nodes: &NodeSet) -> bool {
        let family = IpFamily::of(vip.address);
        let paths = self.candidates.data_paths(Role::BgpRoutes, vip.address);
        // There are successors only if the data path of this node has long been broken.
        let Some(successors) = paths.and_then(|paths| paths.successors_of(own)) else { return false };
        // For a shared vip, `nodes` can be only this node, because it alone serves all Services. The other nodes avoid a
        // broken data path when they make that choice, so a successor need not be in `nodes`.
        let mut able = successors.iter().filter(|n| nodes.contains(*n) || vip.holders.may_need_different_nodes());
        able.any(|n| self.candidates.nodes[n].has_routes(eip, family))
    }

    /// True if the kubelet and the kube-proxy of this node have stopped, and a node with a working kube-proxy advertises
    /// the vip too. With `Local`, this node uses only its own pods, and withdraws the vip when they are no longer ready.
    fn has_stopped(&self, own: usize, vip: &Vip, eip: &Eip, nodes: &NodeSet) -> bool {
        let mut able = nodes.iter().map(|n| &self.candidates.nodes[n]);
        self.candidates.stopped.contains(own)
            && !vip.holders.are_local()
            && able.any(|other| other.has_working_proxy() && other.has_routes(eip, IpFamily::of(vip.address)))
    }

    /// For how long this node keeps its route for a terminating pod, because `successors` may still wait for kube-proxy.
    fn limit_of_kept_route(
        &self,
        vip: &Vip,
        state: &VipState,
        successors: &NodeSet,
        by_router: &[NodeSet],
    ) -> Option<Duration> {
        let own = &self.view.node;
        if !vip.holders.is_replaced_on(own) || !state.may_stay_for_pod {
            return None;
        }
        // On a shared vip, the pod of one Service must not attract the clients of another to this node.
        if !successors.iter().all(|n| vip.holders.can_stand_in(own, self.candidates.nodes[n].name)) {
            return None;
        }

        // A router without a session to a node with a ready pod may reach that pod only by its default route. The
        // longest prefix wins regardless of preference, so this node must withdraw its route before its own pod ends.
        let do_all_routers_switch = by_router.iter().all(|others| others.overlap(successors).is_some());
        // The limit can drop to `SHUTDOWN_WAIT` during the wait, when the last ready pod leaves the rack.
        Some(if do_all_routers_switch { LONGEST_WAIT } else { SHUTDOWN_WAIT })
    }

    /// True if this node is booting or returning, and its routers have the vip from other nodes.
    fn waits_after_boot(&self, state: &VipState, nodes: &NodeSet, by_router: &[NodeSet]) -> bool {
        let Some(stand_ins) = nodes.overlap(&self.stand_ins) else { return false };
        let served = by_router.iter().filter(|others| others.overlap(&stand_ins).is_some()).count();
        if self.view.established.is_empty() {
            // Waiting costs nothing yet, and the first session would get the route before the next decision.
            return served > 0;
        }

        // Old objects do not show whether the other nodes still advertise. A route that is out stays.
        let is_served = served > 0 && served == by_router.len() && self.view.current_since.is_some();
        is_served && !state.is_advertised
    }

    /// True if this node gives way only because of the exclude label, and one of its routers would then have a single
    /// path. Without hellos, this node would notice the failure of that path only when a Lease expires.
    fn needs_backup(&self, nodes: &NodeSet, by_router: &[NodeSet]) -> bool {
        !each_router_has(by_router, nodes, &self.better_without_label)
            && by_router.iter().any(|others| self.count_better_paths(others, nodes) < 2)
    }

    /// From how many better nodes a router gets a vip, if `others` have a session with it. Only the best of them count,
    /// because the rest withdraw the vip themselves.
    fn count_better_paths(&self, others: &NodeSet, nodes: &NodeSet) -> usize {
        let mut better = others.clone();
        better.intersect(nodes);
        better.intersect(&self.better);
        let best = best_of(&better, &self.candidates.by_preference);
        best.iter().filter(|n| !self.candidates.stopped.contains(*n)).count()
    }

    fn why_left_to_others(&self, own: usize) -> WithholdCause {
        let drain = self.candidates.nodes[own].node.drain;
        drain.map_or(WithholdCause::OthersPreferred, |cause| WithholdCause::Draining { cause })
    }

    /// The other nodes of the best preference that could take the vip. OpenELB advertised paths to all of them.
    fn other_next_hops(&self, own: usize, nodes: &NodeSet) -> BTreeSet<NodeName> {
        let mut others = nodes.clone();
        others.intersect(&self.of_rack);
        others.intersect(&self.candidates.not_drained);

        let mut best = best_of(&others, &self.candidates.by_preference);
        // In most clusters every node has its own session. So this set is small, although there are thousands of vips.
        best.intersect(&self.without_session);
        let name = |n: usize| self.candidates.nodes.get(n).map(|candidate| candidate.name.clone());
        best.iter().filter(|n| *n != own).filter_map(name).collect()
    }
}

/// The nodes without the exclude label that are meant to advertise the vips of an Eip.
///
/// Routers may use their routes although no report shows that, for example without a kubelet or while a speaker restarts.
/// So a labeled node keeps the low preference even then. That costs nothing if routers have no other route.
fn unlabeled_advertisers<'a>(snapshot: &'a Snapshot, view: &LocalView, eip: &Eip) -> Vec<&'a NodeName> {
    let peers = snapshot.bgp_peers.values().filter(|peer| eip.routes.allows(&peer.name));
    let peerings = Vec::from_iter(peers.filter_map(|peer| peer.peering.as_ref()));
    let nodes = snapshot.speakers.keys().filter_map(|name| snapshot.nodes.get(name));
    let meant = nodes.filter(|node| eip.selects(node) && peerings.iter().any(|peering| peering.selects(node)));
    meant
        .filter(|node| !view.exclude_label.makes_last_resort(node) && node.drain.is_none())
        .map(|node| &node.name)
        .collect()
}

/// True if the vip needs no local pod, or this node has one.
fn has_pods_for(vip: &Vip, node: &NodeName) -> bool {
    let mut endpoints = vip.holders.served.iter().filter_map(Served::on_nodes);
    !vip.holders.any_local() || endpoints.any(|all| all.usable_on(node, IpFamily::of(vip.address)))
}

/// True if some of the `nodes` that can take a vip are `better`, and each router has a session with one of those.
fn each_router_has(by_router: &[NodeSet], nodes: &NodeSet, better: &NodeSet) -> bool {
    nodes.overlap(better).is_some_and(|better| by_router.iter().all(|others| others.overlap(&better).is_some()))
}

/// All nodes if this node has no rack.
fn nodes_of_own_rack(snapshot: &Snapshot, candidates: &Candidates<'_>) -> NodeSet {
    if let Some(conf) = default_conf(snapshot)
        && let Some(own) = candidates.own_node()
        && let Some(rack) = rack_of(own, conf)
    {
        return NodeSet::of(&candidates.nodes, |candidate| rack_of(candidate.node, conf) == Some(rack));
    }
    candidates.index.all.clone()
}

fn nodes_without_session(
    snapshot: &Snapshot,
    candidates: &Candidates<'_>,
    sessions: &BTreeMap<String, SessionSpec>,
) -> NodeSet {
    let mut nodes = candidates.index.none();
    for name in sessions.values().flat_map(|session| &session.unselected) {
        let is_booting = snapshot.speakers.get(name).is_some_and(|report| report.bgp.booting);
        if !is_booting && let Some(n) = candidates.index.get(name) {
            nodes.insert(n);
        }
    }
    nodes
}

/// The number of pods on this node that can take a connection to the vip. Services that share the vip may share pods.
fn weight(view: &LocalView, vip: &Vip) -> u32 {
    let endpoints = vip.holders.served.iter().filter_map(Served::on_nodes);
    let pods: BTreeSet<PodKey> =
        endpoints.flat_map(|all| all.usable_pods(&view.node, IpFamily::of(vip.address))).collect();
    // A replaced pod is not counted, and routers may ignore a route with the weight 0, or all weights.
    pods.len().max(1).try_into().unwrap_or(u32::MAX)
}
