//! Which nodes may announce a vip, as far as the objects decide: by endpoints, sharing and drains. See also
//! [`Eip::selects`](crate::Eip::selects).
//!
//! Speakers apply these rules and add what only they know. The diagnosis applies them to explain a silent node.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use crate::{
    DrainCause, Endpoints, EndpointsMap, IpFamily, Node, NodeIndex, NodeName, NodeSet, Port, ReducedEndpoints, Service,
    ShortVec, TrafficPolicy,
};

/// A holder of a vip. `E` is what the reader knows of its endpoints.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Served<E = ReducedEndpoints> {
    /// The Service.
    pub service: Arc<Service>,
    /// `None` if the Service has no EndpointSlice.
    pub endpoints: Option<Arc<E>>,
}

impl Served {
    /// The holder with its complete endpoints.
    #[must_use]
    pub fn unreduced(service: &Arc<Service>, all: &EndpointsMap) -> Self {
        let endpoints = all.get(&service.id).map(|all| Arc::new(ReducedEndpoints::Nodes(Arc::clone(all))));
        Self { service: Arc::clone(service), endpoints }
    }

    /// See [`ReducedEndpoints::on_nodes`].
    #[must_use]
    pub fn on_nodes(&self) -> Option<&Endpoints> {
        self.endpoints.as_ref()?.on_nodes()
    }
}

/// The Services that have one vip.
///
/// Services with `Local` may have their pods on different nodes. Then the vip belongs on a node that serves all of
/// them, or else the Services that have held it longest. A later Service never holds an older one on a bad node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Holders {
    family: IpFamily,
    /// The Services for which the vip is announced, in the order in which they got it.
    pub served: ShortVec<Served>,
    /// Each other Service, an older one, and a port that both have.
    pub clashes: Vec<(Arc<Service>, Arc<Service>, Port)>,
    /// True if no endpoint is usable, and all Services have `ironlb.io/announce: Always`. Each node then serves the vip
    /// by itself.
    pub is_served_without_endpoints: bool,
}

impl Holders {
    /// Services may share an address while their ports are disjoint. But two leaders may allocate one address at the
    /// same time, and users change ports. Then the Service that got the address first is served.
    #[must_use]
    pub fn new(family: IpFamily, mut served: ShortVec<Served>) -> Self {
        let is_served_without_endpoints = served.iter().all(|Served { service, endpoints }| {
            service.is_always_announced && !endpoints.as_ref().is_some_and(|all| all.any_usable(family))
        });

        let mut clashes = Vec::new();
        if served.len() > 1 {
            served.sort_by(|Served { service: a, .. }, Served { service: b, .. }| a.compare_allocation_time(b));
            served.dedup_by(|one, other| one.service.id == other.service.id);
            let mut users: BTreeMap<Port, Arc<Service>> = BTreeMap::new();
            served.retain(|Served { service, .. }| {
                let clash = service.ports.iter().find_map(|port| Some((Arc::clone(users.get(port)?), *port)));
                let Some((older, port)) = clash else {
                    users.extend(service.ports.iter().map(|port| (*port, Arc::clone(service))));
                    return true;
                };
                clashes.push((Arc::clone(service), older, port));
                false
            });
        }
        Self { family, served, clashes, is_served_without_endpoints }
    }

    /// True if only nodes with an endpoint can serve the vip.
    #[must_use]
    pub fn are_local(&self) -> bool {
        !self.is_served_without_endpoints && self.served.iter().all(is_local)
    }

    /// True if only nodes with an endpoint can serve one of the Services.
    #[must_use]
    pub fn any_local(&self) -> bool {
        !self.is_served_without_endpoints && self.served.iter().any(is_local)
    }

    /// True if a node may be able to serve only some of the Services.
    #[must_use]
    pub fn may_need_different_nodes(&self) -> bool {
        self.served.len() > 1 && self.any_local()
    }

    fn local_endpoints(&self) -> impl Iterator<Item = &Endpoints> {
        self.served.iter().filter(|served| is_local(served)).filter_map(Served::on_nodes)
    }

    /// True if [`Endpoints::is_replaced_on`] holds for one of the `Local` Services.
    #[must_use]
    pub fn is_replaced_on(&self, node: &NodeName) -> bool {
        self.local_endpoints().any(|all| all.is_replaced_on(node, self.family))
    }

    /// True if `node` has a serving pod of each `Local` Service that has a usable one on `other`.
    #[must_use]
    pub fn can_stand_in(&self, node: &NodeName, other: &NodeName) -> bool {
        self.local_endpoints().all(|all| !all.usable_on(other, self.family) || all.serves_on(node, self.family))
    }

    /// The nodes that the endpoints allow to announce the vip. `None` if no Service has a usable endpoint.
    ///
    /// Each Service of a shared vip narrows the `choices`, unless none of the best would remain.
    pub fn nodes_with_endpoint<'n>(
        &self,
        nodes: &'n NodeIndex<'_>,
        choices: impl FnOnce() -> Choices,
    ) -> Option<Cow<'n, NodeSet>> {
        if self.is_served_without_endpoints {
            return Some(Cow::Borrowed(&nodes.all));
        }
        if self.may_need_different_nodes()
            && let Some(common) = self.common_nodes(nodes, &choices())
        {
            return Some(Cow::Owned(common));
        }

        self.nodes_by_service(nodes).map(|(_, nodes)| nodes).reduce(|mut union, nodes| {
            if union != nodes {
                union.to_mut().unite(&nodes);
            }
            union
        })
    }

    /// The nodes that serve the oldest holder, and as many later ones as possible. Returns `None` if no able node has a
    /// pod of these Services.
    fn common_nodes(&self, nodes: &NodeIndex<'_>, choices: &Choices) -> Option<NodeSet> {
        let Served { service: oldest, .. } = self.served.first()?;
        let mut common: Option<NodeSet> = None;
        for (service, serving) in self.nodes_by_service(nodes) {
            // The controller never separates Services that share already, so their consent may have ended.
            if service.id != oldest.id && !service.shares_nodes_with(oldest) {
                continue;
            }
            // The oldest holder takes any node that has its pod.
            let acceptable = common.as_ref().map_or_else(|| choices.able.clone(), |common| choices.best_of(common));
            if acceptable.overlap(&serving).is_some() {
                common = common.as_ref().unwrap_or(&nodes.all).overlap(&serving);
            }
        }
        common
    }

    /// Each Service with a usable endpoint, and the nodes on which a connection finds one. The oldest holder is first.
    pub fn nodes_by_service<'n>(&self, nodes: &'n NodeIndex<'_>) -> impl Iterator<Item = (&Service, Cow<'n, NodeSet>)> {
        self.served.iter().filter_map(move |served @ Served { service, endpoints }| {
            let endpoints = endpoints.as_ref().filter(|all| all.any_usable(self.family))?;
            if !is_local(served) {
                return Some((service.as_ref(), Cow::Borrowed(&nodes.all)));
            }
            Some((service.as_ref(), Cow::Owned(nodes.with_usable(endpoints.on_nodes()?, self.family))))
        })
    }
}

fn is_local(Served { service, .. }: &Served) -> bool {
    service.traffic_policy == TrafficPolicy::Local
}

/// The nodes that could announce a shared vip, if they had the endpoints.
#[derive(Debug)]
pub struct Choices {
    /// The nodes with an interface or a session for the vip.
    pub able: NodeSet,
    /// The nodes that pass each rule against a bad node, such as a drain. The most important rule is first.
    pub preferred: Vec<NodeSet>,
}

impl Choices {
    /// The best of these nodes. Empty if none is able.
    fn best_of(&self, nodes: &NodeSet) -> NodeSet {
        let mut best = nodes.clone();
        best.intersect(&self.able);
        for preferred in &self.preferred {
            best = best.overlap(preferred).unwrap_or(best);
        }
        best
    }
}

/// What the label `node.kubernetes.io/exclude-from-external-load-balancers` does (`--exclude-label`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum ExcludeLabel {
    /// A node with the label announces a vip only if no other node can. kubeadm puts the label on every control-plane
    /// node, and a cluster of one such node must work.
    #[default]
    LastResort,
    /// A node with the label never announces.
    Strict,
    /// The label has no effect.
    Ignore,
}

impl ExcludeLabel {
    /// True if the node announces nothing, even if no other node can announce a vip.
    #[must_use]
    pub fn bars(self, node: &Node) -> bool {
        node.excluded && self == Self::Strict
    }

    /// True if the node announces a vip only if no other node can.
    #[must_use]
    pub fn makes_last_resort(self, node: &Node) -> bool {
        node.excluded && self == Self::LastResort
    }

    /// The setting in the arguments of the speakers' container.
    #[must_use]
    pub fn from_arguments(arguments: &[String]) -> Self {
        let words = arguments.iter().flat_map(|argument| argument.splitn(2, '='));
        match words.skip_while(|word| *word != "--exclude-label").nth(1) {
            Some("strict") => Self::Strict,
            Some("ignore") => Self::Ignore,
            _ => Self::default(),
        }
    }
}

/// How suitable a node is as an owner. The first value is best.
///
/// Never reverse the order of two values: in a rollout, an old and a new speaker would give way to each other.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Preference {
    /// Nothing speaks against it.
    Healthy,
    /// Cordoned, or long NotReady.
    Impaired,
    /// It has the label that excludes nodes from load balancing.
    Excluded,
    /// It has that label, and is cordoned or long NotReady.
    ExcludedAndImpaired,
    /// Connections that arrive at the node do not reach pods on other nodes.
    Disconnected,
}

impl Preference {
    /// All values, the best first.
    pub const ALL: [Self; 5] =
        [Self::Healthy, Self::Impaired, Self::Excluded, Self::ExcludedAndImpaired, Self::Disconnected];
}

/// Whether a node leaves its vips to other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NodeRank {
    /// Its place among the nodes that are not drained.
    pub preference: Preference,
    /// See [`Node::drain`].
    pub drain: Option<DrainCause>,
}

impl NodeRank {
    /// The caller decides whether the node's label, its NotReady condition and its missing network count yet.
    #[must_use]
    pub fn of(node: &Node, is_excluded: bool, is_down: bool, is_disconnected: bool) -> Self {
        let preference = match (is_excluded, node.cordoned || is_down) {
            _ if is_disconnected => Preference::Disconnected,
            (true, true) => Preference::ExcludedAndImpaired,
            (true, false) => Preference::Excluded,
            (false, true) => Preference::Impaired,
            (false, false) => Preference::Healthy,
        };
        Self { preference, drain: node.drain }
    }

    /// The rank that the node would have without the label that excludes it from load balancing.
    #[must_use]
    pub fn without_label(self) -> Self {
        let preference = match self.preference {
            Preference::Excluded => Preference::Healthy,
            Preference::ExcludedAndImpaired => Preference::Impaired,
            other => other,
        };
        Self { preference, ..self }
    }

    /// True if the node is not drained, and has a network.
    #[must_use]
    pub fn is_working(self) -> bool {
        self.drain.is_none() && self.preference != Preference::Disconnected
    }

    /// True if the node leaves its routes to `other`: that node works, and this one is drained or has a worse
    /// preference.
    #[must_use]
    pub fn gives_way_to(self, other: Self) -> bool {
        other.is_working() && (self.drain.is_some() || other.preference < self.preference)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::service;

    #[test]
    fn local_service_that_is_announced_without_endpoints_needs_no_local_pod() {
        let local = Service { traffic_policy: TrafficPolicy::Local, ..service(&[]) };
        let always = Service { is_always_announced: true, ..local.clone() };

        let local = Holders::new(IpFamily::V4, [Served { service: local.into(), endpoints: None }].into());
        let always = Holders::new(IpFamily::V4, [Served { service: always.into(), endpoints: None }].into());

        assert!(local.are_local());
        assert!(local.any_local());
        assert!(!always.are_local());
        assert!(!always.any_local());
    }

    #[test]
    fn drained_node_leaves_its_routes_only_to_a_working_node() {
        let healthy = NodeRank { preference: Preference::Healthy, drain: None };
        let drained = NodeRank { drain: Some(DrainCause::Annotation), ..healthy };
        let disconnected = NodeRank { preference: Preference::Disconnected, ..healthy };

        assert!(drained.gives_way_to(healthy));
        assert!(!drained.gives_way_to(drained));
        assert!(!drained.gives_way_to(disconnected));
    }
}
