//! Which differences between two snapshots matter. Pods come and go all day, and most of them change no decision.
//!
//! Only endpoints have parts that are ignored. A property test compares the decisions on both snapshots.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_announce::Snapshot;
use ironlb_model::{Endpoints, IpFamily, NodeName, PodKey, ReplacedEndpoints, Service, TrafficPolicy};

use crate::pod_failover::has_pod_failover;

/// True if [`step`](ironlb_announce::step()) on this node may give different results for the two snapshots.
#[must_use]
pub fn changes_decision(old: &Snapshot, snapshot: &Snapshot, node: &NodeName) -> bool {
    let Some(changed) = changed_endpoints(old, snapshot) else { return true };

    let mut with_other_pods = BTreeSet::new();
    for Change { service, old, new } in changed.iter().filter(|one| one.service.traffic_policy == TrafficPolicy::Local)
    {
        // A terminating pod matters to its own node, and to the nodes that wait for kube-proxy while it serves.
        if (old.any_on(node) || new.any_on(node)) && !old.is_replaced_like(new) {
            return true;
        }

        // The weight of a route counts the pods on this node, and a pod of two Services once.
        for vip in service.addresses().filter(|vip| may_have_weight(*vip, snapshot)) {
            let [old, new] =
                [old, new].map(|all| all.usable_pods(node, IpFamily::of(vip)).collect::<BTreeSet<PodKey>>());
            if old.len() != new.len() {
                return true;
            }
            if old != new {
                with_other_pods.insert(vip);
            }
        }
    }
    is_any_shared(with_other_pods, snapshot)
}

/// True if [`RuleInputs::plan`](crate::RuleInputs::plan) or the nodes that get pings may differ for the new snapshot.
/// While a node is dead, the rules also need each change of a pod.
#[must_use]
pub fn changes_rules(old: &Snapshot, new: &Snapshot) -> bool {
    let Some(changed) = changed_endpoints(old, new) else { return true };
    changed.into_iter().any(|Change { service, old, new }| {
        // A pod that is not usable can still have connections.
        let changes_ring = service.traffic_policy == TrafficPolicy::Local && !old.nodes().eq(new.nodes());
        let changes_pings = |vip| has_pod_failover(vip, service, old) != has_pod_failover(vip, service, new);
        changes_ring || service.addresses().any(changes_pings)
    })
}

/// Other endpoints of a Service, which are usable on the same nodes.
struct Change<'a> {
    service: &'a Service,
    old: &'a Endpoints,
    new: &'a Endpoints,
}

/// `None` if the snapshots differ in more than that.
fn changed_endpoints<'a>(old: &'a Snapshot, new: &'a Snapshot) -> Option<Vec<Change<'a>>> {
    let services = &new.services;
    let mut changed = Vec::new();
    for ReplacedEndpoints { id, old, new } in new.replaced_endpoints(old)? {
        if !old.is_usable_like(new) {
            return None;
        }
        changed.push(Change { service: services.get(id)?, old, new });
    }
    Some(changed)
}

/// True also for a vip outside all Eips, because it keeps settings that the snapshot may not show.
fn may_have_weight(vip: IpAddr, snapshot: &Snapshot) -> bool {
    let mut eips = snapshot.eips.values().filter(|eip| eip.spans(vip)).peekable();
    eips.peek().is_none() || eips.any(|eip| eip.routes.weighted)
}

fn is_any_shared(vips: BTreeSet<IpAddr>, snapshot: &Snapshot) -> bool {
    let addresses = snapshot.services.values().flat_map(|service| service.addresses());
    !vips.is_empty() && addresses.filter(|address| vips.contains(address)).count() > vips.len()
}

#[cfg(test)]
mod tests;
