//! Which nodes can serve the Services of a vip.
//!
//! Services with `Local` may have their pods on different nodes. Then the vip belongs on a node that serves all of them,
//! or else the Services that have held it longest. A later Service never holds an older one on a bad node.

use std::borrow::Cow;

use ironlb_model::{Endpoints, IpFamily, Service, TrafficPolicy};

use crate::WithholdCause;
use crate::candidates::Candidates;
use crate::node_set::NodeSet;
use crate::report::MAX_WITHHELD;
use crate::vips::Vip;

/// A message names at most this many other Services.
const MAX_NAMED: usize = 3;

/// The nodes that could announce a shared vip, if they had the endpoints.
pub(crate) struct Choices {
    pub(crate) able: NodeSet,
    /// The nodes that pass each rule against a bad node, such as a drain. The most important rule is first.
    pub(crate) preferred: Vec<NodeSet>,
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

/// The nodes that the endpoints allow to announce the vip. Fails if no Service has a usable endpoint.
///
/// Each Service of a shared vip narrows the `choices`, unless none of the best would remain.
pub(crate) fn nodes_with_endpoint<'a>(
    candidates: &'a Candidates<'_>,
    vip: &Vip<'_>,
    choices: impl FnOnce() -> Choices,
) -> Result<Cow<'a, NodeSet>, WithholdCause> {
    if vip.is_served_without_endpoints {
        return Ok(Cow::Borrowed(&candidates.all));
    }
    if vip.may_need_different_nodes()
        && let Some(common) = common_nodes(candidates, vip, &choices())
    {
        return Ok(Cow::Owned(common));
    }

    let union = nodes_by_service(candidates, vip).map(|(_, nodes)| nodes).reduce(|mut union, nodes| {
        if union != nodes {
            union.to_mut().unite(&nodes);
        }
        union
    });
    union.ok_or_else(|| WithholdCause::NoEndpoints {
        service: vip.service.id.clone(),
        family: IpFamily::of(vip.address),
    })
}

/// The nodes that serve the oldest holder, and as many later ones as possible. Returns `None` if no able node has a pod
/// of these Services.
fn common_nodes(candidates: &Candidates<'_>, vip: &Vip<'_>, choices: &Choices) -> Option<NodeSet> {
    let mut common: Option<NodeSet> = None;
    for (service, nodes) in nodes_by_service(candidates, vip) {
        // The controller never separates Services that share already, so their consent may have ended.
        if service.id != vip.service.id && !service.shares_nodes_with(vip.service) {
            continue;
        }
        // The oldest holder takes any node that has its pod.
        let acceptable = common.as_ref().map_or_else(|| choices.able.clone(), |common| choices.best_of(common));
        if acceptable.overlap(&nodes).is_some() {
            common = common.as_ref().unwrap_or(&candidates.all).overlap(&nodes);
        }
    }
    common
}

/// The nodes that serve the oldest holder with a usable endpoint. `None` if no later Service can narrow these nodes.
pub(crate) fn nodes_of_oldest<'a>(candidates: &'a Candidates<'_>, vip: &Vip<'_>) -> Option<Cow<'a, NodeSet>> {
    if !vip.may_need_different_nodes() {
        return None;
    }
    nodes_by_service(candidates, vip).next().map(|(_, nodes)| nodes)
}

/// A cause for each Service that has a usable endpoint, and that one of the `announcing` nodes cannot serve.
pub(crate) fn unserved(candidates: &Candidates<'_>, vip: &Vip<'_>, announcing: &NodeSet) -> Vec<WithholdCause> {
    let (served, unserved): (Vec<_>, Vec<_>) =
        nodes_by_service(candidates, vip).partition(|(_, nodes)| announcing.iter().all(|node| nodes.contains(node)));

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

/// Each Service with a usable endpoint, and the nodes on which a connection finds one. The oldest holder is first.
fn nodes_by_service<'a, 'v>(
    candidates: &'a Candidates<'_>,
    vip: &'v Vip<'_>,
) -> impl Iterator<Item = (&'v Service, Cow<'a, NodeSet>)> {
    let family = IpFamily::of(vip.address);
    vip.served.iter().filter_map(move |(service, endpoints)| {
        let endpoints = endpoints.filter(|all| all.any_usable(family))?;
        let nodes = match service.traffic_policy {
            TrafficPolicy::Cluster => Cow::Borrowed(&candidates.all),
            TrafficPolicy::Local => Cow::Owned(nodes_with_local_endpoint(candidates, endpoints, family)),
        };
        Some((*service, nodes))
    })
}

fn nodes_with_local_endpoint(candidates: &Candidates<'_>, endpoints: &Endpoints, family: IpFamily) -> NodeSet {
    let mut nodes = candidates.none();
    for (seen, name) in endpoints.usable_nodes(family).enumerate() {
        if seen == candidates.nodes.len() {
            // An EndpointSlice may name any number of nodes that do not exist. So the candidates limit the work.
            return NodeSet::of(&candidates.nodes, |candidate| endpoints.usable_on(candidate.name, family));
        }
        if let Some(n) = candidates.index_of(name) {
            nodes.insert(n);
        }
    }
    nodes
}

impl Vip<'_> {
    /// True if only nodes with an endpoint can serve one of the Services.
    pub(crate) fn has_local_service(&self) -> bool {
        !self.is_served_without_endpoints
            && self.served.iter().any(|(service, _)| service.traffic_policy == TrafficPolicy::Local)
    }

    pub(crate) fn may_need_different_nodes(&self) -> bool {
        self.served.len() > 1 && self.has_local_service()
    }
}

#[cfg(test)]
pub(crate) mod tests;
