//! Whether kube-proxy on this node serves the Services of a vip yet.
//!
//! With `externalTrafficPolicy: Local` a node forwards connections only to its own endpoints. The speaker and
//! kube-proxy see the first endpoint on their node at the same moment. kube-proxy then needs up to some seconds to
//! program the node. Until then the node drops all connections to the vip.
//!
//! kube-proxy serves HTTP on the Service's `healthCheckNodePort`. The status is 200 after kube-proxy has programmed the
//! node with a ready endpoint of the Service on the node, and 503 before (`pkg/proxy/healthcheck/service_health.go` of
//! Kubernetes). So this node announces a vip only after kube-proxy has answered 200. If this node already announces the
//! vip, it does not wait.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ironlb_model::{IpFamily, Node, Timestamp, TrafficPolicy};

use crate::memory::Proxied;
use crate::vips::{Served, Vip};
use crate::{LocalView, Memory, ProxyProbe, Snapshot};

/// The longest wait for kube-proxy. Chosen, because kube-proxy programs a node once a second by default
/// (`minSyncPeriod`), and some replacements of kube-proxy do not serve the port.
pub(crate) const KUBE_PROXY_WAIT: Duration = Duration::from_secs(2);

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

    for Vip { address: vip, served, .. } in vips {
        let addresses = served.iter().filter_map(|served| health_check_address(node, *served, *vip));
        let addresses: Vec<SocketAddr> = addresses.collect();
        if addresses.is_empty() {
            continue;
        }

        // A vip that is announced already, perhaps by the previous speaker, does not wait.
        let is_announced = memory.advertised.contains(vip) || memory.answering.contains_key(vip);
        let initial = if is_announced || follows_another { Proxied::Served } else { Proxied::WaitsSince(now) };
        let mut state = before.get(vip).copied().unwrap_or(initial);

        if let Proxied::WaitsSince(since) = state {
            let of_vip: Vec<ProxyProbe> = addresses.into_iter().map(|address| ProxyProbe { address, since }).collect();
            let has_timed_out = now.since(since) >= KUBE_PROXY_WAIT;
            let is_confirmed = of_vip.iter().all(|probe| view.proxy_serves.contains(probe));
            if has_timed_out || is_confirmed {
                state = Proxied::Served;
            } else {
                probes.extend(of_vip);
            }
        }
        proxied.insert(*vip, state);
    }

    memory.proxied = proxied;
    probes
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
        matches!(self.proxied.get(&vip), Some(Proxied::WaitsSince(_)))
    }

    /// The time at which the first wait reaches [`KUBE_PROXY_WAIT`].
    pub(crate) fn kube_proxy_due(&self) -> Option<Timestamp> {
        let ends = self.proxied.values().filter_map(|state| match state {
            Proxied::WaitsSince(since) => Some(*since + KUBE_PROXY_WAIT),
            Proxied::Served => None,
        });
        ends.min()
    }
}
