//! For which ports this node chooses the pod instead of kube-proxy, and among which pods
//! (`docs/design/pod-failover.md`).

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};

use ironlb_announce::Snapshot;
use ironlb_model::{
    EndpointsMap, FailoverPort, IpFamily, NamespaceName, NodeName, Outage, PodFailover, Port, Rules, Service, Transport,
};

use super::candidates::{Candidate, candidates};
use super::dead_nodes::{DeadNodes, ServiceOutages};
use crate::{MAX_ELEMENTS, RuleInputs};

/// The rules of pod failover. They are empty while no node has been dead.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct PodRules {
    /// See [`Rules::pod_failover`].
    pub failover: BTreeMap<IpFamily, PodFailover>,
    /// See [`Rules::removed_pods`].
    pub removed: Vec<(IpAddr, Port, SocketAddr)>,
    /// For each family: the nodes whose pods get no new connections.
    pub avoided: BTreeMap<IpFamily, BTreeMap<NodeName, Outage>>,
}

impl PodRules {
    /// The rules that avoid the pods of these nodes. Without an outage, this reads no Service.
    #[must_use]
    pub fn new(inputs: &RuleInputs<'_>, pods: &EndpointsMap, dead_nodes: &DeadNodes) -> Self {
        let mut rules = Self::default();
        let outages = dead_nodes.outages();
        let Some(masquerade_mark) = inputs.masquerade_mark.filter(|_| !outages.is_empty()) else { return rules };

        let mut affected = candidates(&inputs.vips_with_traffic(), pods);
        affected.retain(|one| !dead_nodes.outages_for(one).is_empty());
        let contested = contested_ports(inputs.snapshot, &affected.iter().map(|one| one.vip).collect());
        let of_dead_owners = inputs.step.owners.all().filter(|(_, owner)| outages.contains_key(*owner));
        let moved_vips: BTreeSet<IpAddr> = of_dead_owners.map(|(vip, _)| vip).collect();
        for family in IpFamily::ALL {
            let of_family = affected.iter().copied().filter(|one| IpFamily::of(one.vip) == family);

            let mut ports = Vec::new();
            for one in within_limit(of_family.collect()) {
                let its_outages = dead_nodes.outages_for(&one);
                let mut its_ports = one.ports(&its_outages, moved_vips.contains(&one.vip));
                its_ports.retain(|port| !contested.contains(&(port.vip, port.port)));
                // A port without `living` pods only ends connections, and leaves new ones to kube-proxy.
                if its_ports.iter().any(|port| !port.living.is_empty()) {
                    let avoided = its_outages.avoided.into_iter().map(|(node, outage)| (node.clone(), outage));
                    rules.avoided.entry(family).or_default().extend(avoided);
                }
                ports.append(&mut its_ports);
            }
            if !ports.is_empty() {
                rules.failover.insert(family, PodFailover { masquerade_mark, ports });
            }
        }
        rules
    }

    /// Completes the rules of [`RuleInputs::plan`].
    pub fn add_to(&self, rules: &mut BTreeMap<IpFamily, Rules>) {
        for (family, rules) in rules {
            rules.pod_failover = self.failover.get(family).cloned();
            rules.removed_pods =
                self.removed.iter().filter(|(vip, ..)| IpFamily::of(*vip) == *family).copied().collect();
        }
    }
}

impl Candidate<'_> {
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

        // If kube-proxy avoids the same nodes, it can go on choosing, and the rule only ends connections to dead pods.
        let kube_proxy_chooses = outages.avoided.is_empty();
        let needs_rule = !kube_proxy_chooses || !dead.is_empty();
        if !needs_rule || living.is_empty() {
            return None;
        }
        let to_choose_from = if kube_proxy_chooses { Vec::new() } else { living.into_iter().collect() };
        Some(FailoverPort { vip: self.vip, port, has_moved, living: to_choose_from, dead: dead.into_iter().collect() })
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

/// The ports that several Services have on one of these vips. Their packets and conntrack entries may belong to any of
/// them.
fn contested_ports(snapshot: &Snapshot, vips: &BTreeSet<IpAddr>) -> BTreeSet<(IpAddr, Port)> {
    let mut users: BTreeMap<IpAddr, Vec<&Service>> = BTreeMap::new();
    for service in snapshot.services.values() {
        // Any Service can list a vip in `externalIPs`, and a tenant can list 100,000 other addresses there.
        let addresses = service.addresses().chain(service.external_ips.iter().copied());
        let addresses: BTreeSet<IpAddr> = addresses.filter(|address| vips.contains(address)).collect();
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

#[cfg(test)]
mod tests {
    use ironlb_testkit::site::{put_service, service, site, vip};

    use super::*;

    #[test]
    fn only_the_ports_of_affected_vips_are_collected() {
        let mut site = site(1, 1).unreduced();
        for name in ["a", "b"] {
            put_service(&mut site, Service { external_ips: (0..100).map(vip).collect(), ..service(name, &[]) });
        }
        let http = Port { transport: Transport::Tcp, number: 80 };
        assert_eq!(contested_ports(&site, &[vip(0)].into()), [(vip(0), http)].into());
    }
}
