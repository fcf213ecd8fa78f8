//! Which Services of a vip the announcing nodes cannot serve. [`Holders`](ironlb_model::Holders) has the rule.

use ironlb_model::{IpFamily, NodeName, NodeSet, Served, Service, TrafficPolicy};

use crate::WithholdCause;
use crate::candidates::Candidates;
use crate::report::MAX_WITHHELD;
use crate::vips::Vip;

/// A message names at most this many other Services.
const MAX_NAMED: usize = 3;

/// A cause for each Service that has a usable endpoint, and that one of the `announcing` nodes cannot serve.
pub(crate) fn unserved(candidates: &Candidates<'_>, vip: &Vip, announcing: &NodeSet) -> Vec<WithholdCause> {
    let all = vip.holders.nodes_by_service(&candidates.index);
    let (served, unserved): (Vec<_>, Vec<_>) =
        all.partition(|(_, nodes)| announcing.iter().all(|node| nodes.contains(node)));

    let cause = |service: &Service| {
        // A tenant must not learn about the Services of others.
        let others = served.iter().map(|(other, _)| &other.id).filter(|id| id.namespace == service.id.namespace);
        WithholdCause::SharedElsewhere {
            service: service.id.clone(),
            others: others.take(MAX_NAMED).cloned().collect(),
        }
    };
    unserved.iter().take(MAX_WITHHELD).map(|(service, _)| cause(service)).collect()
}

/// A cause for each `Local` Service without a serving pod on the node that answers in Layer 2.
pub(crate) fn without_pod_on(owner: &NodeName, vip: &Vip, is_elected: bool) -> Vec<WithholdCause> {
    let family = IpFamily::of(vip.address);
    let mut causes = Vec::new();
    for served @ Served { service, endpoints } in &vip.holders.served {
        let needs_pod = service.traffic_policy == TrafficPolicy::Local && !service.is_always_announced;
        if !needs_pod || served.on_nodes().is_some_and(|all| all.serves_on(owner, family)) {
            continue;
        }
        // An elected owner lacks the pod because of another Service, and `unserved` has the better advice for that.
        let has_pods_elsewhere = endpoints.as_ref().is_some_and(|all| all.any_usable(family));
        if !(is_elected && has_pods_elsewhere) && causes.len() < MAX_WITHHELD {
            causes.push(WithholdCause::OwnerWithoutPod { service: service.id.clone(), has_pods_elsewhere });
        }
    }
    causes
}

#[cfg(test)]
pub(crate) mod tests;
