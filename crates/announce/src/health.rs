//! Which nodes can pass the traffic of a vip on, if some nodes have lost their link to the cluster.
//!
//! A node without the carrier of its cluster interface reaches only its own pods. A node without the API server has old rules in
//! kube-proxy, and may reach no other node. A vip leaves such a node only for a node that reaches an endpoint.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::{Carrier, Health, IpFamily, NodeName, Timestamp, TrafficPolicy, seeded_fnv};

use crate::candidates::Candidates;
use crate::node_set::NodeSet;
use crate::vips::Vip;
use crate::{LocalView, Memory};

/// The faults of the nodes, as far as this node can judge them.
#[derive(Debug)]
pub(crate) struct Faults<'a> {
    view: &'a LocalView,
    /// True if this node had the API server for [`Health::CUT_OFF_AFTER`]. Otherwise all nodes may have lost it.
    had_api_server: bool,
    /// The vips whose owners cannot see that another Service has the vip now.
    reallocated: BTreeSet<IpAddr>,
}

impl<'a> Faults<'a> {
    pub(crate) fn new(view: &'a LocalView, memory: &Memory, now: Timestamp) -> Self {
        let is_unseen = |(owner, at): &(NodeName, Timestamp)| {
            may_replace(view, owner) && view.faults.get(owner).is_some_and(|health| now.since(*at) <= health.stale_for)
        };
        Self {
            view,
            had_api_server: view.current_since.is_some_and(|since| now.since(since) >= Health::CUT_OFF_AFTER),
            reallocated: memory.reallocated.iter().filter(|(_, found)| is_unseen(found)).map(|(vip, _)| *vip).collect(),
        }
    }

    pub(crate) fn carrier(&self, node: &NodeName) -> Carrier {
        self.view.faults.get(node).map(|health| health.carrier).unwrap_or_default()
    }

    fn is_cut_off(&self, node: &NodeName) -> bool {
        self.had_api_server && self.view.faults.get(node).is_some_and(|health| health.is_cut_off())
    }

    /// The nodes that may replace an owner without the API server. `None` for other owners.
    ///
    /// Such an owner may still serve. So this is the last rule: a node that any other rule excludes does not get the vip.
    pub(crate) fn successors(&self, vip: &Vip<'_>, candidates: &Candidates<'_>) -> Option<NodeSet> {
        let owner = self.view.owners.get(&vip.address).filter(|owner| self.is_cut_off(owner))?;
        let has_endpoint = vip.has_endpoint_besides(|node| self.is_isolated(node));
        let is_other = |n: usize| candidates.nodes.get(n).is_some_and(|candidate| candidate.name != owner);
        has_endpoint
            .then(|| NodeSet::filtered(candidates.nodes.len(), |n| is_other(n) && candidates.with_proxy.contains(n)))
    }

    fn is_isolated(&self, node: &NodeName) -> bool {
        self.carrier(node) == Carrier::Lost || self.is_cut_off(node)
    }

    /// The nodes that can serve this vip in Layer 2. `None` if no node has a fault.
    pub(crate) fn able(&self, vip: &Vip<'_>, candidates: &Candidates<'_>) -> Option<NodeSet> {
        if self.view.faults.is_empty() {
            return None;
        }
        let owner = self.view.owners.get(&vip.address);
        let is_lost = |node: &NodeName| self.carrier(node) == Carrier::Lost;
        let is_isolated = |node: &NodeName| self.is_isolated(node);
        let is_cut_off = |node: &NodeName| owner != Some(node) && self.is_cut_off(node);
        let (is_local, is_reallocated) = (vip.is_local(), self.reallocated.contains(&vip.address));
        let has_good_endpoint = vip.has_endpoint_besides(is_isolated);
        let has_linked_endpoint = vip.has_endpoint_besides(is_lost);
        let is_able = |node: &NodeName| match self.carrier(node) {
            _ if is_reallocated && owner == Some(node) => false,
            _ if is_local => !is_cut_off(node),
            // The only pods may still run on an isolated node, and serve the clients that reach that node.
            carrier if !has_good_endpoint => {
                vip.has_endpoint_on(node) || has_linked_endpoint && carrier != Carrier::Lost
            }
            Carrier::Up => !is_cut_off(node),
            Carrier::Recovering => !is_cut_off(node) && owner.is_none_or(|owner| owner == node || is_isolated(owner)),
            Carrier::Lost => false,
        };
        Some(NodeSet::filtered(candidates.nodes.len(), |n| candidates.nodes.get(n).is_some_and(|c| is_able(c.name))))
    }

    /// True if routers should prefer the routes of other nodes to this vip.
    pub(crate) fn lowers_preference(&self, vip: &Vip<'_>) -> bool {
        let own = &self.view.node;
        self.carrier(own) != Carrier::Up && !vip.is_local() && vip.has_endpoint_besides(|node| node == own)
    }
}

/// True if this node takes a vip that `owner` may not announce, without an offer. A speaker with old objects never does this, so two nodes
/// cannot take a vip from each other.
pub(crate) fn may_replace(view: &LocalView, owner: &NodeName) -> bool {
    view.current_since.is_some() && view.faults.get(owner).is_some_and(|health| health.is_stale())
}

/// When this node can begin to judge the nodes without the API server.
pub(crate) fn next_change(view: &LocalView) -> Option<Timestamp> {
    view.current_since.filter(|_| !view.faults.is_empty()).map(|since| since + Health::CUT_OFF_AFTER)
}

/// Updates [`Memory::services`] and [`Memory::reallocated`].
pub(crate) fn remember_services(vips: &[Vip<'_>], view: &LocalView, memory: &mut Memory, now: Timestamp) {
    let hash = |Vip { service, .. }: &Vip<'_>| {
        let name = service.id.namespace.as_str().bytes().chain([b'/']).chain(service.id.name.bytes());
        seeded_fnv(service.created.0.cast_unsigned(), name)
    };
    let services: Vec<(IpAddr, u64)> = vips.iter().map(|vip| (vip.address, hash(vip))).collect();
    memory.reallocated.retain(|vip, (owner, _)| view.owners.get(vip) == Some(owner));
    for before in memory.services.iter().filter(|before| **before != services) {
        let changed = services.iter().filter(|service| before.binary_search(service).is_err());
        let owned = changed.filter_map(|(vip, _)| Some((*vip, (view.owners.get(vip)?.clone(), now))));
        memory.reallocated.extend(owned);
    }
    memory.services = Some(services);
}

impl Vip<'_> {
    /// True if only nodes with an endpoint can serve the vip.
    pub(crate) fn is_local(&self) -> bool {
        !self.is_served_without_endpoints
            && self.served.iter().all(|(service, _)| service.traffic_policy == TrafficPolicy::Local)
    }

    fn has_endpoint_besides(&self, is_on: impl Fn(&NodeName) -> bool) -> bool {
        let mut all = self.served.iter().filter_map(|(_, endpoints)| *endpoints);
        self.is_served_without_endpoints
            || all.any(|endpoints| endpoints.any_usable_besides(IpFamily::of(self.address), &is_on))
    }

    fn has_endpoint_on(&self, node: &NodeName) -> bool {
        let mut all = self.served.iter().filter_map(|(_, endpoints)| *endpoints);
        all.any(|endpoints| endpoints.usable_on(node, IpFamily::of(self.address)))
    }
}

#[cfg(test)]
mod tests;
