//! Whether kube-proxy on this node serves the Services of a vip yet.
//!
//! With `externalTrafficPolicy: Local` a node forwards connections only to its own endpoints. The speaker and
//! kube-proxy see the first endpoint on their node at the same moment. kube-proxy then needs up to some seconds to
//! program the node. Until then the node drops all connections to the vip.
//!
//! kube-proxy serves HTTP on the Service's `healthCheckNodePort`. The status is 200 after kube-proxy has programmed the
//! node with a ready endpoint of the Service on the node, and 503 before (`pkg/proxy/healthcheck/service_health.go` of
//! Kubernetes). So this node announces a vip only after kube-proxy has answered 200 for each of its Services. If this
//! node already announces the vip, it does not wait.

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ironlb_model::{Eip, Endpoints, IpFamily, Node, Served, Timestamp, TrafficPolicy};

use crate::candidates::{Candidate, Candidates};
use crate::common_inputs::Common;
use crate::memory::Proxied;
use crate::vips::{Vip, VipMap};
use crate::{LocalView, Memory, ProxyAnswer, ProxyProbe};

/// The usual limit of the wait for kube-proxy. Chosen, because kube-proxy programs a node once a second by default
/// (`minSyncPeriod`), and some replacements of kube-proxy do not serve the port.
pub(crate) const KUBE_PROXY_WAIT: Duration = Duration::from_secs(2);

/// The limit while kube-proxy says "not yet" and another node serves the vip. Chosen: a sync takes tens of seconds in a
/// large cluster. A node keeps its route for a terminating pod just as long.
pub(crate) const LONGEST_WAIT: Duration = Duration::from_mins(1);

/// Updates `memory.proxied`, and returns the probes to kube-proxy for the vips that wait.
pub(crate) fn update_waits(
    vips: &VipMap,
    common: &Common,
    view: &LocalView,
    memory: &mut Memory,
    now: Timestamp,
) -> BTreeSet<ProxyProbe> {
    let before = std::mem::take(&mut memory.proxied);
    let mut proxied = BTreeMap::new();
    let mut probes = BTreeSet::new();
    let Some(node) = common.snapshot.nodes.get(&view.node) else { return probes };

    // Few decisions have a wait.
    let candidates = LazyCell::new(|| Candidates::with_restarting(common));
    for vip in vips.values().filter(|vip| vip.has_local_service) {
        // A vip that is announced already, perhaps by the previous speaker, does not wait.
        let state_of = |address: SocketAddr| {
            let is_announced = memory.advertised.contains(&vip.address) || memory.answering.contains_key(&vip.address);
            let initial =
                if is_announced || memory.follows_another { Proxied::Served } else { Proxied::WaitsSince(now) };
            before.get(&(vip.address, address.port())).copied().unwrap_or(initial)
        };
        let is_served_here = |served: &Served| match health_check_address(node, served, vip.address) {
            Some(address) => state_of(address) == Proxied::Served,
            None => served.service.traffic_policy == TrafficPolicy::Cluster,
        };

        for served in &vip.holders.served {
            let Some(address) = health_check_address(node, served, vip.address) else { continue };
            let mut state = state_of(address);
            if let Proxied::WaitsSince(since) = state {
                let probe = ProxyProbe { address, since };
                let limit =
                    match (view.proxy_answers.get(&probe), other_nodes(vip, served.on_nodes(), &candidates, view)) {
                        (Some(ProxyAnswer::Serves), _) => Duration::ZERO,
                        (Some(ProxyAnswer::NotYet), OtherNodes::Serve) => LONGEST_WAIT,
                        // The other Services of the vip would have no route during the wait.
                        (_, OtherNodes::None) if vip.in_bgp() && vip.holders.served.iter().any(is_served_here) => {
                            Duration::ZERO
                        }
                        _ => KUBE_PROXY_WAIT,
                    };
                if now.since(since) >= limit {
                    state = Proxied::Served;
                } else {
                    probes.insert(probe);
                }
            }
            proxied.insert((vip.address, address.port()), state);
        }
    }

    memory.proxied = proxied;
    probes
}

/// What other nodes do for a vip while this one waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum OtherNodes {
    None,
    /// They withdraw their routes after [`SHUTDOWN_WAIT`](crate::SHUTDOWN_WAIT), because this node is better. They do not
    /// know that it waits.
    Leave,
    Serve,
}

fn other_nodes(vip: &Vip, pods: Option<&Endpoints>, candidates: &Candidates<'_>, view: &LocalView) -> OtherNodes {
    if let Some(eip) = vip.eip.as_deref().filter(|eip| eip.in_bgp())
        && let Some(own) = candidates.own
    {
        return other_nodes_in_bgp(vip, eip, &candidates.nodes[own], &candidates.nodes);
    }

    // In Layer 2, the last owner answers until this node claims the vip, and serves while its pod does.
    let Some(owner) = view.answered_by_others.get(&vip.address) else { return OtherNodes::None };
    let has_pod = pods.is_some_and(|pods| pods.serves_on(owner, IpFamily::of(vip.address)));
    if has_pod { OtherNodes::Serve } else { OtherNodes::None }
}

/// A node serves if it has a session, and a serving pod of each `Local` Service that has one on this node.
fn other_nodes_in_bgp(vip: &Vip, eip: &Eip, own: &Candidate<'_>, all: &[Candidate<'_>]) -> OtherNodes {
    let mut found = OtherNodes::None;
    for other in all.iter().filter(|other| other.name != own.name) {
        let has_pods = vip.holders.can_stand_in(other.name, own.name);
        if has_pods && other.has_routes(eip, IpFamily::of(vip.address)) && eip.selects(other.node) {
            // Even a cordoned node keeps its route for a terminating pod.
            if !other.leaves_routes_to(own) || vip.holders.is_replaced_on(other.name) {
                return OtherNodes::Serve;
            }
            found = OtherNodes::Leave;
        }
    }
    found
}

/// The address at which kube-proxy answers whether it serves this Service. `None` if the vip does not wait for
/// kube-proxy.
///
/// kube-proxy counts only ready endpoints, and has one server for each family. A terminating endpoint was ready before,
/// so kube-proxy knows it already.
fn health_check_address(node: &Node, served @ Served { service, .. }: &Served, vip: IpAddr) -> Option<SocketAddr> {
    if service.traffic_policy != TrafficPolicy::Local {
        return None;
    }
    let port = service.health_check_node_port?;
    let family = IpFamily::of(vip);
    let endpoints = served.on_nodes()?;
    if !endpoints.any_ready(family) || !endpoints.usable_on(&node.name, family) {
        return None;
    }

    let address = node.addresses.iter().find(|address| IpFamily::of(**address) == family)?;
    Some(SocketAddr::new(*address, port))
}

impl Memory {
    /// True if this node does not announce the vip yet, because kube-proxy has not confirmed that it serves the
    /// Services.
    #[must_use]
    pub fn waits_for_kube_proxy(&self, vip: IpAddr) -> bool {
        self.proxied.range((vip, 0)..=(vip, u16::MAX)).any(|(_, state)| *state != Proxied::Served)
    }

    /// The vips for which [`Memory::waits_for_kube_proxy`] is true. A shared vip may appear several times.
    pub fn waiting_for_kube_proxy(&self) -> impl Iterator<Item = IpAddr> {
        self.proxied.iter().filter(|(_, state)| **state != Proxied::Served).map(|((vip, _), _)| *vip)
    }

    /// The vips that have waited for longer than usual. Only these waits are reported, so that an ordinary rollout
    /// causes no further write.
    pub(crate) fn long_waits_for_kube_proxy(&self, now: Timestamp) -> BTreeSet<IpAddr> {
        let long = self
            .proxied
            .iter()
            .filter(|(_, state)| matches!(state, Proxied::WaitsSince(since) if now.since(*since) >= KUBE_PROXY_WAIT));
        long.map(|((vip, _), _)| *vip).collect()
    }

    /// The next time at which a wait reaches one of its limits.
    pub(crate) fn kube_proxy_due(&self, now: Timestamp) -> Option<Timestamp> {
        let limits = self.proxied.values().filter_map(|state| match state {
            Proxied::WaitsSince(since) => Some([*since + KUBE_PROXY_WAIT, *since + LONGEST_WAIT]),
            Proxied::Served => None,
        });
        limits.flatten().filter(|at| *at > now).min()
    }
}
