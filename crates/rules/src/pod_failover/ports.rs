//! For which ports this node chooses the pod instead of kube-proxy, and among which pods
//! (`docs/design/pod-failover.md`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use ironlb_announce::{Snapshot, Vip};
use ironlb_model::{
    Endpoints, FailoverPort, IpFamily, NamespaceName, NodeName, PodAddress, PodFailover, Port, Service, ServiceId,
    TrafficPolicy, Transport,
};

use super::DeadNodes;
use super::dead_nodes::ServiceOutages;
use crate::{MAX_ELEMENTS, RuleInputs, RulePlan};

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
    size: usize,
}

impl RuleInputs<'_> {
    /// The vips for which this node gets new connections, or may have open ones.
    pub(super) fn vips_with_traffic(&self) -> Vec<Vip<'_>> {
        let decided = &self.step.announcements;
        let own = self.step.owners.all().filter(|(_, node)| **node == self.report.node).map(|(vip, _)| vip);
        // A vip that this decision takes has no owner yet.
        let own: BTreeSet<IpAddr> = own.chain(decided.layer2.keys().copied()).collect();

        let mut vips = self.vips_with_rules();
        vips.retain(|vip| own.contains(&vip.address) || (vip.in_bgp() && !decided.bgp.sessions.is_empty()));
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

/// True if this node could choose among these pods instead of kube-proxy.
pub(crate) fn has_pod_failover(vip: IpAddr, service: &Service, endpoints: &Endpoints) -> bool {
    Candidate::new(vip, service, endpoints).is_some()
}

pub(super) fn candidates<'a>(vips: &[Vip<'a>]) -> Vec<Candidate<'a>> {
    let mut candidates = Vec::new();
    for vip in vips {
        let served = vip.holders.served.iter();
        candidates.extend(served.filter_map(|&(service, endpoints)| Candidate::new(vip.address, service, endpoints?)));
    }
    candidates
}

impl RulePlan {
    /// Adds the rules that avoid the pods of these nodes.
    pub fn add_pod_failover(&mut self, inputs: &RuleInputs<'_>, dead: &DeadNodes) {
        let outages = dead.outages();
        let Some(masquerade_mark) = inputs.masquerade_mark else { return };
        if outages.is_empty() {
            return;
        }

        let mut affected = candidates(&inputs.vips_with_traffic());
        affected.retain(|one| {
            let ServiceOutages { dead, avoided } = dead.outages_for(one);
            !dead.is_empty() || !avoided.is_empty()
        });
        let contested = contested_ports(inputs.snapshot);
        let of_dead_owners = inputs.step.owners.all().filter(|(_, owner)| outages.contains_key(*owner));
        let moved: BTreeSet<IpAddr> = of_dead_owners.map(|(vip, _)| vip).collect();
        for (family, rules) in &mut self.rules {
            let of_family = affected.iter().copied().filter(|one| IpFamily::of(one.vip) == *family);

            let mut ports = Vec::new();
            for one in within_limit(of_family.collect()) {
                let outages = dead.outages_for(&one);
                let mut of_service = one.ports(&outages, moved.contains(&one.vip));
                of_service.retain(|port| !contested.contains(&(port.vip, port.port)));
                if of_service.iter().any(|port| !port.living.is_empty()) {
                    let avoided = outages.avoided.into_iter().map(|(node, outage)| (node.clone(), outage));
                    self.avoided.entry(*family).or_default().extend(avoided);
                }
                ports.append(&mut of_service);
            }
            rules.pod_failover = (!ports.is_empty()).then_some(PodFailover { masquerade_mark, ports });
        }
    }
}

impl<'a> Candidate<'a> {
    /// `None` if a rule of ironlb would skip a step of kube-proxy, or if the Service is too large.
    fn new(vip: IpAddr, service: &'a Service, endpoints: &'a Endpoints) -> Option<Self> {
        let is_plain = service.traffic_policy == TrafficPolicy::Cluster
            && !service.has_affinity
            && service.source_ranges.is_none();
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

    /// The pods of a port in any state, each with the address and port to which a connection goes.
    pub(super) fn targets(&self, port: Port) -> impl Iterator<Item = (SocketAddr, &'a PodAddress)> {
        let name = self.service.port_name(port);
        let slices = self.endpoints.targets().iter();
        let slices = slices.filter_map(move |slice| Some((slice, slice.target_port(name, port.transport)?)));
        let all = slices
            .flat_map(|(slice, number)| slice.pods.iter().map(move |pod| (SocketAddr::new(pod.address, number), pod)));
        all.filter(|(target, _)| target.is_ipv4() == self.vip.is_ipv4())
    }

    fn ports(&self, outages: &ServiceOutages<'_>, has_moved: bool) -> Vec<FailoverPort> {
        let ports = self.service.ports.iter().filter(|port| port.transport != Transport::Sctp);
        ports.filter_map(|port| self.pods_of(*port, outages, has_moved)).collect()
    }

    /// `None` if this port needs no rule, or has no living pod.
    fn pods_of(&self, port: Port, outages: &ServiceOutages<'_>, has_moved: bool) -> Option<FailoverPort> {
        let (mut living, mut returned, mut dead) = (BTreeSet::new(), BTreeSet::new(), BTreeMap::new());
        for (target, pod) in self.targets(port) {
            if let Some(outage) = pod.node.as_ref().and_then(|node| outages.dead.get(node)) {
                // A pod that is not ready can still have open connections.
                dead.insert(target, *outage);
            } else if pod.ready && pod.node.as_ref().is_some_and(|node| outages.avoided.contains_key(node)) {
                returned.insert(target);
            } else if pod.ready {
                living.insert(target);
            }
        }

        // A new pod can have the address of a dead one.
        dead.retain(|target, _| !living.contains(target) && !returned.contains(target));
        // A pod that may not run yet is better than a dead one.
        if living.is_empty() && !dead.is_empty() {
            living = returned;
        }

        let chooses = !outages.avoided.is_empty();
        if living.is_empty() || (!chooses && dead.is_empty()) {
            return None;
        }
        let living = if chooses { living.into_iter().collect() } else { Vec::new() };
        Some(FailoverPort { vip: self.vip, port, has_moved, living, dead: dead.into_iter().collect() })
    }
}

/// The Services that fit into [`MAX_ELEMENTS`]. The namespaces that need the least come first, so that a tenant with
/// many large Services displaces only its own.
fn within_limit(mut services: Vec<Candidate<'_>>) -> Vec<Candidate<'_>> {
    let mut sizes: BTreeMap<&NamespaceName, usize> = BTreeMap::new();
    for one in &services {
        *sizes.entry(&one.service.id.namespace).or_default() += one.size;
    }
    services.sort_by_key(|one| (sizes.get(&one.service.id.namespace).copied(), one.size));

    let mut total = 0;
    services.retain(|one| {
        total += one.size;
        total <= MAX_ELEMENTS
    });
    services
}

/// The ports that several Services have on one address. Their packets and conntrack entries may belong to any of them.
fn contested_ports(snapshot: &Snapshot) -> BTreeSet<(IpAddr, Port)> {
    let mut users: BTreeMap<IpAddr, Vec<&Service>> = BTreeMap::new();
    for service in snapshot.services.values() {
        let addresses: BTreeSet<IpAddr> = service.addresses().chain(service.external_ips.iter().copied()).collect();
        for address in addresses {
            users.entry(address).or_default().push(service);
        }
    }

    let mut contested = BTreeSet::new();
    for (address, services) in users.into_iter().filter(|(_, services)| services.len() > 1) {
        let mut used = BTreeSet::new();
        for port in services.iter().flat_map(|service| &service.ports) {
            if !used.insert(port) {
                contested.insert((address, *port));
            }
        }
    }
    contested
}
