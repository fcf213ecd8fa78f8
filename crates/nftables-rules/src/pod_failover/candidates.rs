//! The Services for which this node can choose the pod instead of kube-proxy.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use ironlb_announce::Vip;
use ironlb_model::{
    Endpoints, EndpointsMap, IpFamily, NodeName, PodAddress, Port, Served, Service, ServiceId, TrafficPolicy,
};

use crate::RuleInputs;

/// A Service with more endpoints in one family is left to kube-proxy, because each adds a rule. A subset of its pods
/// could be overloaded. Chosen: with so many pods, one node seldom has a large share.
const MAX_PODS: usize = 256;

/// The pods of each Service on one node, in any state. Sorted.
pub(super) type PodsOnNode<'a> = BTreeMap<&'a ServiceId, Vec<PodAddress>>;

/// A Service on one vip for which kube-proxy chooses at random among all ready pods.
#[derive(Debug, Clone, Copy)]
pub(super) struct Candidate<'a> {
    pub(super) vip: IpAddr,
    pub(super) service: &'a Service,
    endpoints: &'a Endpoints,
    /// The most elements that its ports can need.
    pub(super) size: usize,
}

impl RuleInputs<'_> {
    /// The vips for which this node gets new connections, or may have open ones.
    pub(super) fn vips_with_traffic(&self) -> Vec<&Vip> {
        let own = self.step.owners.all().filter(|(_, node)| **node == self.report.node).map(|(vip, _)| vip);
        // A vip that this decision takes has no owner yet.
        let own: BTreeSet<IpAddr> = own.chain(self.step.vips.elected.iter().copied()).collect();

        let mut vips = self.vips_with_rules();
        vips.retain(|vip| own.contains(&vip.address) || (vip.in_bgp() && !self.step.peerings.is_empty()));
        vips
    }
}

pub(super) fn pods_on<'a>(node: &NodeName, candidates: &[Candidate<'a>]) -> PodsOnNode<'a> {
    let mut by_service = PodsOnNode::new();
    for one in candidates.iter().filter(|one| one.endpoints.any_on(node)) {
        let pods = one.endpoints.targets().iter().flat_map(|slice| &slice.pods);
        let pods = pods.filter(|pod| pod.node.as_ref() == Some(node) && pod.address.is_ipv4() == one.vip.is_ipv4());
        by_service.entry(&one.service.id).or_default().extend(pods.cloned());
    }
    // A change of the pods on other nodes can change the order of the slices.
    by_service.values_mut().for_each(|pods| pods.sort());
    by_service
}

pub(super) fn candidates<'a>(vips: &[&'a Vip], pods: &'a EndpointsMap) -> Vec<Candidate<'a>> {
    let mut candidates = Vec::new();
    for vip in vips {
        let served = vip.holders.served.iter();
        candidates.extend(
            served.filter_map(|Served { service, .. }| Candidate::new(vip.address, service, pods.get(&service.id)?)),
        );
    }
    candidates
}

impl<'a> Candidate<'a> {
    /// `None` if a rule of ironlb would skip a step of kube-proxy, or if the Service is too large.
    pub(super) fn new(vip: IpAddr, service: &'a Service, endpoints: &'a Endpoints) -> Option<Self> {
        let is_plain = service.traffic_policy == TrafficPolicy::Cluster
            && !service.has_affinity
            && service.admits_all_clients(IpFamily::of(vip));
        if !is_plain || service.may_have_unread_ports() {
            return None;
        }

        let pods = endpoints.targets().iter().flat_map(|slice| &slice.pods);
        let pods = pods.filter(|pod| pod.address.is_ipv4() == vip.is_ipv4()).take(MAX_PODS + 1).count();
        (1..=MAX_PODS).contains(&pods).then(|| Self { vip, service, endpoints, size: pods * service.ports.len() })
    }

    pub(super) fn usable_nodes(&self) -> impl Iterator<Item = &'a NodeName> + use<'a> {
        self.endpoints.usable_nodes(IpFamily::of(self.vip))
    }

    pub(super) fn ready_pods(&self) -> impl Iterator<Item = &'a PodAddress> {
        let pods = self.endpoints.targets().iter().flat_map(|slice| &slice.pods);
        pods.filter(|pod| pod.ready && pod.address.is_ipv4() == self.vip.is_ipv4())
    }

    /// The pods of a port in any state, each with the address and port to which a connection goes.
    pub(super) fn targets(&self, port: Port) -> impl Iterator<Item = (SocketAddr, &'a PodAddress)> {
        let name = self.service.port_name(port);
        let slices = self.endpoints.targets().iter();
        let slices = slices.filter_map(move |slice| Some((slice, slice.target_port(name, port.transport)?)));
        let all = slices
            .flat_map(|(slice, number)| slice.pods.iter().map(move |pod| (SocketAddr::new(pod.address, number), pod)));
        all.filter(|(target, _)| target.is_ipv4() == self.vip.is_ipv4())
    }
}
