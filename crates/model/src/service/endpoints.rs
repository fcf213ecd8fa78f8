//! The endpoints of a Service.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::hash::fnv;
use crate::service::SPEAKER_PORTS;
use crate::{IpFamily, NodeName, Port, PortName, ShortVec, Transport};

/// The weight of a route counts at most this many endpoints of a Service on one node. Chosen: a node has 110 pods by
/// default, each with an endpoint in two families.
const MAX_ON_NODE: usize = 1024;

/// Identifies a pod. Several EndpointSlices may list the same pod.
///
/// A hash, because a speaker keeps tens of thousands of endpoints. Two pods with the same hash would count as one in a
/// route's weight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PodKey(u64);

impl PodKey {
    /// Makes the key from a text that only this pod has, such as its uid.
    #[must_use]
    pub fn of(text: &str) -> Self {
        Self(fnv(text.bytes()))
    }
}

/// One endpoint of a Service.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Endpoint {
    /// The node of the endpoint. `None` if the endpoint is outside the cluster.
    pub node: Option<NodeName>,
    /// The pod. A dual-stack pod has an endpoint in each family.
    pub pod: PodKey,
    /// The address family. kube-proxy forwards connections to a vip only to endpoints of the same family.
    pub family: IpFamily,
    /// The EndpointSlice condition `ready`.
    pub ready: bool,
    /// The EndpointSlice condition `serving`.
    pub serving: bool,
    /// The EndpointSlice condition `terminating`.
    pub terminating: bool,
}

/// The addresses and ports to which kube-proxy translates connections, from one EndpointSlice.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SliceTargets {
    /// The ports of the pods, each with the name of its port in the Service. Slices of one Service can differ here.
    pub ports: Box<[(PortName, Port)]>,
    /// All endpoints, in any state.
    pub pods: Box<[PodAddress]>,
}

impl SliceTargets {
    /// The limit of `ports`: as many as speakers read of a Service.
    pub const MAX_PORTS: usize = SPEAKER_PORTS;

    /// The port of the pods for a port of the Service. kube-proxy matches both name and transport.
    #[must_use]
    pub fn target_port(&self, name: &str, transport: Transport) -> Option<u16> {
        let (_, port) = self.ports.iter().find(|(own, port)| own == name && port.transport == transport)?;
        Some(port.number)
    }
}

/// The address of one endpoint.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PodAddress {
    /// The first address, the only one that kube-proxy reads.
    pub address: IpAddr,
    /// See [`Endpoint::node`].
    pub node: Option<NodeName>,
    /// See [`Endpoint::ready`].
    pub ready: bool,
}

/// Every endpoint of one Service, from all its EndpointSlices.
///
/// A tenant decides the number of endpoints, and a speaker decides in the thread that sends hellos. So no query of a
/// decision reads all endpoints.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Endpoints {
    /// Sorted, without duplicates.
    endpoints: Vec<Endpoint>,
    /// The families with a ready endpoint.
    ready: ShortVec<IpFamily>,
    /// For each family and node, the index of one usable endpoint. Sorted by family, then node.
    usable: ShortVec<usize>,
    /// The same for the nodes of [`Endpoints::is_replaced_on`].
    replaced: Box<[usize]>,
    /// Sorted.
    targets: ShortVec<Arc<SliceTargets>>,
}

impl Endpoints {
    /// Takes the endpoints in any order, also with duplicates.
    #[must_use]
    pub fn new(mut endpoints: Vec<Endpoint>) -> Self {
        // The stable sort is fast on sorted slices that follow each other.
        endpoints.sort();
        endpoints.dedup();

        let ready = IpFamily::ALL
            .into_iter()
            .filter(|family| endpoints.iter().any(|endpoint| endpoint.ready && endpoint.family == *family))
            .collect();
        let mut all = Self { endpoints, ready, ..Self::default() };
        all.usable = all.index(|endpoint| all.is_usable(endpoint)).as_slice().into();
        all.replaced = all.index(|endpoint| all.is_replaced(endpoint)).into();
        all
    }

    /// Adds the targets of all slices, in any order.
    #[must_use]
    pub fn with_targets(self, mut targets: ShortVec<Arc<SliceTargets>>) -> Self {
        targets.sort();
        Self { targets, ..self }
    }

    /// The targets of each slice. Empty if kube-proxy may choose otherwise than at random among all ready pods.
    #[must_use]
    pub fn targets(&self) -> &[Arc<SliceTargets>] {
        &self.targets
    }

    /// For each family and node, the index of one endpoint that passes the test.
    fn index(&self, test: impl Fn(&Endpoint) -> bool) -> Vec<usize> {
        let mut indexes: Vec<usize> = (0..self.endpoints.len()).filter(|n| test(&self.endpoints[*n])).collect();
        // The sort is stable, so each family stays sorted by node.
        indexes.sort_by_key(|n| self.endpoints[*n].family);
        indexes.dedup_by_key(|n| self.place(*n));
        indexes
    }

    fn place(&self, index: usize) -> (IpFamily, Option<&NodeName>) {
        (self.endpoints[index].family, self.endpoints[index].node.as_ref())
    }

    /// Every endpoint, sorted by node.
    #[must_use]
    pub fn all(&self) -> &[Endpoint] {
        &self.endpoints
    }

    /// True if the endpoint can accept a connection. If no endpoint of its family is ready, terminating endpoints that
    /// still serve can.
    fn is_usable(&self, endpoint: &Endpoint) -> bool {
        endpoint.ready || (!self.ready.contains(&endpoint.family) && endpoint.serving && endpoint.terminating)
    }

    fn is_replaced(&self, endpoint: &Endpoint) -> bool {
        endpoint.serving
            && endpoint.terminating
            && endpoint.node.as_ref().is_some_and(|node| !self.usable_on(node, endpoint.family))
    }

    /// The part of `usable` for this family.
    fn usable_indexes(&self, family: IpFamily) -> &[usize] {
        let begin = self.usable.partition_point(|n| self.endpoints[*n].family < family);
        let end = self.usable.partition_point(|n| self.endpoints[*n].family <= family);
        &self.usable[begin..end]
    }

    /// True if an endpoint can accept a connection to a vip of this family.
    #[must_use]
    pub fn any_usable(&self, family: IpFamily) -> bool {
        !self.usable_indexes(family).is_empty()
    }

    /// Like [`Endpoints::any_usable`], but ignores the endpoints on the nodes for which `is_ignored` is true.
    pub fn any_usable_besides(&self, family: IpFamily, is_ignored: impl Fn(&NodeName) -> bool) -> bool {
        self.usable_indexes(family).iter().any(|n| !self.endpoints[*n].node.as_ref().is_some_and(&is_ignored))
    }

    /// True if an endpoint of this family is ready. Then only ready endpoints are usable.
    #[must_use]
    pub fn any_ready(&self, family: IpFamily) -> bool {
        self.ready.contains(&family)
    }

    /// The nodes that can accept a connection to a vip of this family if `externalTrafficPolicy` is `Local`. Each
    /// appears once.
    pub fn usable_nodes(&self, family: IpFamily) -> impl Iterator<Item = &NodeName> {
        self.usable_indexes(family).iter().filter_map(|n| self.endpoints[*n].node.as_ref())
    }

    /// True if this node can accept a connection to a vip of this family if `externalTrafficPolicy` is `Local`.
    #[must_use]
    pub fn usable_on(&self, node: &NodeName, family: IpFamily) -> bool {
        self.usable_indexes(family).binary_search_by(|n| self.endpoints[*n].node.as_ref().cmp(&Some(node))).is_ok()
    }

    /// True if a terminating pod on this node still serves, and all ready pods are on other nodes.
    ///
    /// With `Local`, kube-proxy on this node then uses the terminating pod (KEP-1669).
    #[must_use]
    pub fn is_replaced_on(&self, node: &NodeName, family: IpFamily) -> bool {
        self.replaced.binary_search_by_key(&(family, Some(node)), |n| self.place(*n)).is_ok()
    }

    /// True if a pod on this node is ready, or terminates and still serves.
    #[must_use]
    pub fn serves_on(&self, node: &NodeName, family: IpFamily) -> bool {
        self.usable_on(node, family) || self.is_replaced_on(node, family)
    }

    /// For each family and node, one endpoint that is usable or [replaced](Endpoints::is_replaced_on).
    pub fn one_on_each_node(&self) -> impl Iterator<Item = &Endpoint> {
        self.usable.iter().chain(&self.replaced).map(|n| &self.endpoints[*n])
    }

    /// The nodes with an endpoint in any state, each once. This reads all endpoints.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeName> {
        self.endpoints.chunk_by(|one, next| one.node == next.node).filter_map(|of_node| of_node[0].node.as_ref())
    }

    /// True if this node has an endpoint in any state. A pod that accepts no new connection may still have open ones.
    #[must_use]
    pub fn any_on(&self, node: &NodeName) -> bool {
        self.endpoints.binary_search_by(|e| e.node.as_ref().cmp(&Some(node))).is_ok()
    }

    /// The pods on this node that can accept a connection to a vip of this family.
    pub fn usable_pods(&self, node: &NodeName, family: IpFamily) -> impl Iterator<Item = PodKey> {
        let begin = self.endpoints.partition_point(|e| e.node.as_ref() < Some(node));
        let on_node = self.endpoints[begin..].iter().take_while(move |e| e.node.as_ref() == Some(node));
        on_node.take(MAX_ON_NODE).filter(move |e| e.family == family && self.is_usable(e)).map(|e| e.pod)
    }

    /// Number of pods, and number of ready pods.
    #[must_use]
    pub fn count_pods(&self) -> (usize, usize) {
        let all: BTreeSet<PodKey> = self.endpoints.iter().map(|e| e.pod).collect();
        let ready: BTreeSet<PodKey> = self.endpoints.iter().filter(|e| e.ready).map(|e| e.pod).collect();
        (all.len(), ready.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_node_appears_once_however_many_endpoints_it_has() {
        let endpoint = |n: u32| Endpoint {
            node: Some(format!("n{}", n % 3).into()),
            pod: PodKey::of(&n.to_string()),
            family: if n.is_multiple_of(2) { IpFamily::V4 } else { IpFamily::V6 },
            // Only IPv4 has ready endpoints, and n0 has none of them.
            ready: n.is_multiple_of(2) && !n.is_multiple_of(3),
            serving: true,
            terminating: true,
        };

        let endpoints = Endpoints::new((0..600).map(endpoint).collect());

        let nodes = |family| endpoints.usable_nodes(family).map(NodeName::as_str).collect::<Vec<_>>();
        assert_eq!(nodes(IpFamily::V4), ["n1", "n2"]);
        assert_eq!(nodes(IpFamily::V6), ["n0", "n1", "n2"]);

        assert!(!endpoints.usable_on(&"n0".into(), IpFamily::V4));
        assert_eq!(endpoints.usable_pods(&"n0".into(), IpFamily::V4).count(), 0);
        assert!(endpoints.usable_on(&"n0".into(), IpFamily::V6));
        assert_eq!(endpoints.usable_pods(&"n0".into(), IpFamily::V6).count(), 100);
        assert!(endpoints.usable_on(&"n1".into(), IpFamily::V4));
        assert_eq!(endpoints.usable_pods(&"n1".into(), IpFamily::V4).count(), 100);
    }

    #[test]
    fn each_named_port_has_its_own_target_port() {
        let tcp = |number| Port { transport: Transport::Tcp, number };
        let ports = [("http".into(), tcp(8080)), ("https".into(), tcp(8443))];
        let targets = SliceTargets { ports: ports.into(), pods: Box::default() };

        assert_eq!(targets.target_port("http", Transport::Tcp), Some(8080));
        assert_eq!(targets.target_port("https", Transport::Tcp), Some(8443));
        assert_eq!(targets.target_port("metrics", Transport::Tcp), None);
    }
}
