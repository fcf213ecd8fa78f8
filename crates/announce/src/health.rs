//! Which nodes can pass the traffic of a vip on, if some nodes have lost their link to the cluster.
//!
//! A node without the carrier of its cluster interface reaches only its own pods. A node without the API server has old
//! rules in kube-proxy, and may reach no other node. A vip leaves such a node only for a node that reaches an endpoint.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::{Carrier, Difference, Health, IpFamily, NodeName, NodeSet, Served, Timestamp};

use crate::common_inputs::Common;
use crate::vips::{Vip, VipMap};
use crate::{LocalView, Memory};

/// Which nodes have lost their cluster link or the API server, as far as this node can judge that.
#[derive(Debug)]
pub(crate) struct NodeHealth<'a> {
    /// In the order of their indexes in a [`NodeSet`].
    candidates: Vec<&'a NodeName>,
    view: &'a LocalView,
    common: &'a Common,
}

/// The facts about one vip that are the same for all nodes.
struct VipFacts<'a> {
    owner: Option<&'a NodeName>,
    is_local: bool,
    is_reallocated: bool,
    /// True if a node that is not isolated has an endpoint.
    has_reachable_endpoint: bool,
    has_endpoint_with_carrier: bool,
}

impl<'a> NodeHealth<'a> {
    pub(crate) fn new(candidates: Vec<&'a NodeName>, common: &'a Common) -> Self {
        Self { candidates, view: &common.view, common }
    }

    fn carrier(&self, node: &NodeName) -> Carrier {
        self.view.unhealthy.get(node).map_or_default(|health| health.carrier)
    }

    fn is_cut_off(&self, node: &NodeName) -> bool {
        self.common.had_api_server && self.view.unhealthy.get(node).is_some_and(|health| health.is_cut_off())
    }

    /// The nodes that may replace an owner without the API server. `None` for other owners.
    ///
    /// Such an owner may still serve. So this is the last rule: a node that any other rule excludes does not get the
    /// vip.
    pub(crate) fn successors(&self, vip: &Vip, owner: Option<&NodeName>, first_owners: &NodeSet) -> Option<NodeSet> {
        let owner = owner.filter(|owner| self.is_cut_off(owner))?;
        if !vip.has_endpoint_besides(|node| self.is_isolated(node)) {
            return None;
        }
        let mut successors = NodeSet::of(&self.candidates, |node| *node != owner);
        successors.intersect(first_owners);
        Some(successors)
    }

    fn is_isolated(&self, node: &NodeName) -> bool {
        self.carrier(node) == Carrier::Lost || self.is_cut_off(node)
    }

    /// The nodes that can serve this vip in Layer 2. `None` if all nodes are healthy.
    pub(crate) fn nodes_able_to_serve(&self, vip: &Vip, owner: Option<&NodeName>) -> Option<NodeSet> {
        if self.view.unhealthy.is_empty() {
            return None;
        }
        let facts = VipFacts {
            owner,
            is_local: vip.holders.are_local(),
            is_reallocated: self.common.reallocated.contains(&vip.address),
            has_reachable_endpoint: vip.has_endpoint_besides(|node| self.is_isolated(node)),
            has_endpoint_with_carrier: vip.has_endpoint_besides(|node| self.carrier(node) == Carrier::Lost),
        };
        Some(NodeSet::of(&self.candidates, |node| self.can_serve(node, vip, &facts)))
    }

    fn can_serve(&self, node: &NodeName, vip: &Vip, facts: &VipFacts<'_>) -> bool {
        let is_owner = facts.owner == Some(node);
        if is_owner && facts.is_reallocated {
            // Its kube-proxy does not know the Service that has the vip now.
            return false;
        }

        // `NodeHealth::successors` decides about an owner without the API server.
        let is_cut_off = !is_owner && self.is_cut_off(node);
        if facts.is_local {
            // The node uses only its own pods, so the carrier of its cluster link does not matter.
            return !is_cut_off;
        }

        let carrier = self.carrier(node);
        if !facts.has_reachable_endpoint {
            // The only pods may still run on an isolated node, and serve the clients that reach that node.
            return vip.has_endpoint_on(node) || (facts.has_endpoint_with_carrier && carrier != Carrier::Lost);
        }
        match carrier {
            Carrier::Up => !is_cut_off,
            // Such a node keeps its vips, but takes none from a working owner.
            Carrier::Recovering => !is_cut_off && (is_owner || facts.owner.is_none_or(|owner| self.is_isolated(owner))),
            Carrier::Lost => false,
        }
    }

    /// True if routers should prefer the routes of other nodes to this vip.
    pub(crate) fn lowers_preference(&self, vip: &Vip) -> bool {
        let own = &self.view.node;
        self.carrier(own) != Carrier::Up && !vip.holders.are_local() && vip.has_endpoint_besides(|node| node == own)
    }
}

/// True if this node takes a vip that `owner` may not announce, without an offer. A speaker with old objects never does
/// this, so two nodes cannot take a vip from each other.
pub(crate) fn may_replace(view: &LocalView, owner: &NodeName) -> bool {
    view.current_since.is_some() && view.unhealthy.get(owner).is_some_and(|health| health.is_stale())
}

/// When this node can begin to judge the nodes without the API server.
pub(crate) fn next_change(view: &LocalView) -> Option<Timestamp> {
    if view.unhealthy.is_empty() {
        return None;
    }
    view.current_since.map(|since| since + Health::CUT_OFF_AFTER)
}

/// Updates [`Memory::reallocated`]. Call it before [`Memory::vips`] is replaced.
pub(crate) fn remember_reallocations(vips: &VipMap, view: &LocalView, memory: &mut Memory, now: Timestamp) {
    memory.reallocated.retain(|vip, (owner, _)| view.owners.get(vip) == Some(owner));

    let Some(before) = &memory.vips else { return };
    // A Service can be created again with the same name.
    let has_same_service =
        |old: &Vip, new: &Vip| old.service.id == new.service.id && old.service.created == new.service.created;
    for Difference { key, old, new } in vips.differences(before) {
        if new.is_some_and(|new| !old.is_some_and(|old| has_same_service(old, new)))
            && let Some(owner) = view.owners.get(key)
        {
            memory.reallocated.insert(*key, (owner.clone(), now));
        }
    }
}

/// The vips whose owners cannot see that another Service has the vip now.
pub(crate) fn unseen_reallocations(view: &LocalView, memory: &Memory, now: Timestamp) -> BTreeSet<IpAddr> {
    let mut unseen = BTreeSet::new();
    for (vip, (owner, at)) in &memory.reallocated {
        let was_stale_then = view.unhealthy.get(owner).is_some_and(|health| now.since(*at) <= health.stale_for);
        if was_stale_then && may_replace(view, owner) {
            unseen.insert(*vip);
        }
    }
    unseen
}

impl Vip {
    /// An endpoint on an unknown node counts. All nodes are known while a node is unhealthy.
    fn has_endpoint_besides(&self, is_ignored: impl Fn(&NodeName) -> bool) -> bool {
        let family = IpFamily::of(self.address);
        let mut all = self.holders.served.iter().filter_map(|Served { endpoints, .. }| endpoints.as_ref());
        self.holders.is_served_without_endpoints
            || all.any(|reduced| match reduced.on_nodes() {
                Some(endpoints) => endpoints.any_usable_besides(family, &is_ignored),
                None => reduced.any_usable(family),
            })
    }

    fn has_endpoint_on(&self, node: &NodeName) -> bool {
        let mut all = self.holders.served.iter().filter_map(Served::on_nodes);
        all.any(|endpoints| endpoints.usable_on(node, IpFamily::of(self.address)))
    }
}

#[cfg(test)]
mod tests;
