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

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ironlb_model::{IpFamily, Node, NodeName, Timestamp, TrafficPolicy};

use crate::bgp::carries;
use crate::judge::selects;
use crate::memory::Proxied;
use crate::vips::{Served, Vip};
use crate::{LocalView, Memory, ProxyAnswer, ProxyProbe, Snapshot};

/// The usual limit of the wait for kube-proxy. Chosen, because kube-proxy programs a node once a second by default
/// (`minSyncPeriod`), and some replacements of kube-proxy do not serve the port.
pub(crate) const KUBE_PROXY_WAIT: Duration = Duration::from_secs(2);

/// The limit while kube-proxy says "not yet" and another node serves the vip. Chosen: a sync takes tens of seconds in a
/// large cluster, and kube-proxy also answers 503 if it only considers itself unhealthy.
pub(crate) const LONGEST_WAIT: Duration = Duration::from_mins(1);

/// Updates `memory.proxied`, and returns the probes to kube-proxy for the vips that wait.
pub(crate) fn update_waits(
    vips: &[Vip<'_>],
    snapshot: &Snapshot,
    view: &LocalView,
    memory: &mut Memory,
    now: Timestamp,
) -> BTreeSet<ProxyProbe> {
    let before = std::mem::take(&mut memory.proxied);
    let follows_another = std::mem::take(&mut memory.follows_another);
    let mut proxied = BTreeMap::new();
    let mut probes = BTreeSet::new();
    let Some(node) = snapshot.nodes.get(&view.node) else { return probes };

    for vip in vips {
        for address in vip.served.iter().filter_map(|served| health_check_address(node, *served, vip.address)) {
            // A vip that is announced already, perhaps by the previous speaker, does not wait.
            let is_announced = memory.advertised.contains(&vip.address) || memory.answering.contains_key(&vip.address);
            let initial = if is_announced || follows_another { Proxied::Served } else { Proxied::WaitsSince(now) };
            let mut state = before.get(&(vip.address, address.port())).copied().unwrap_or(initial);

            if let Proxied::WaitsSince(since) = state {
                let probe = ProxyProbe { address, since };
                let limit = match view.proxy_answers.get(&probe) {
                    Some(ProxyAnswer::Serves) => Duration::ZERO,
                    Some(ProxyAnswer::NotYet) if is_served_elsewhere(vip, snapshot, view) => LONGEST_WAIT,
                    Some(ProxyAnswer::NotYet) | None => KUBE_PROXY_WAIT,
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

/// True if another node answers for the vip in Layer 2, or has a session and a ready pod of each `Local` Service that
/// has one on this node.
fn is_served_elsewhere(vip: &Vip<'_>, snapshot: &Snapshot, view: &LocalView) -> bool {
    if view.answered_by_others.contains(&vip.address) {
        return true;
    }
    let Some(eip) = vip.eip.as_deref().filter(|eip| eip.in_bgp()) else { return false };

    let family = IpFamily::of(vip.address);
    let local = vip.served.iter().filter(|(service, _)| service.traffic_policy == TrafficPolicy::Local);
    let on_this_node = local.filter_map(|(_, endpoints)| *endpoints).filter(|all| all.usable_on(&view.node, family));
    let serves = |name: &NodeName| {
        let report = snapshot.speakers.get(name).filter(|report| report.shows_usable_sessions());
        report.is_some_and(|report| carries(&report.bgp.established, eip, family))
            && snapshot.nodes.get(name).is_some_and(|node| selects(eip, node))
            && on_this_node.clone().all(|all| all.usable_on(name, family))
    };
    view.candidates.iter().any(|name| *name != view.node && serves(name))
}

/// The address at which kube-proxy answers whether it serves this Service. `None` if the vip does not wait for
/// kube-proxy.
///
/// kube-proxy counts only ready endpoints, and has one server for each family. A terminating endpoint was ready before,
/// so kube-proxy knows it already.
fn health_check_address(node: &Node, (service, endpoints): Served<'_>, vip: IpAddr) -> Option<SocketAddr> {
    if service.traffic_policy != TrafficPolicy::Local {
        return None;
    }
    let port = service.health_check_node_port?;
    let family = IpFamily::of(vip);
    if !endpoints.is_some_and(|all| all.any_ready(family) && all.usable_on(&node.name, family)) {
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

    /// The next time at which a wait reaches one of its limits.
    pub(crate) fn kube_proxy_due(&self, now: Timestamp) -> Option<Timestamp> {
        let limits = self.proxied.values().filter_map(|state| match state {
            Proxied::WaitsSince(since) => Some([*since + KUBE_PROXY_WAIT, *since + LONGEST_WAIT]),
            Proxied::Served => None,
        });
        limits.flatten().filter(|at| *at > now).min()
    }
}
