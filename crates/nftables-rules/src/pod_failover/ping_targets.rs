//! Which nodes are worth pings: those with a usable pod of a Service for which this node could choose another pod.

use std::collections::BTreeMap;

use ironlb_model::{Difference, Endpoints, EndpointsMap, NodeName, ServiceId, Transport};

use super::candidates::Candidate;
use crate::RuleInputs;

/// A Service with pods on more nodes causes no pings. Chosen: one node then has under 2 % of its connections.
const MAX_NODES: usize = 50;

/// Valid for one value of [`RuleInputs`].
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct PingTargets {
    pods: EndpointsMap,
    /// For how many vips each node counts. So a change of a pod reads no other Service.
    counts: BTreeMap<NodeName, isize>,
}

impl PingTargets {
    pub(super) fn contains(&self, node: &NodeName) -> bool {
        self.counts.contains_key(node)
    }

    pub(super) fn set_pods(&mut self, inputs: &RuleInputs<'_>, pods: &EndpointsMap) {
        let before = std::mem::replace(&mut self.pods, pods.clone());
        for Difference { key, old, new } in pods.differences(&before) {
            old.into_iter().for_each(|old| self.adjust_counts(inputs, key, old, -1));
            new.into_iter().for_each(|new| self.adjust_counts(inputs, key, new, 1));
        }
        self.counts.retain(|_, count| *count > 0);
    }

    /// Adds `change` to the count of each node with a usable pod in `endpoints`, once for each vip of the Service that
    /// is worth pings. `change` is 1 for new endpoints, and -1 for those that they replace.
    fn adjust_counts(&mut self, inputs: &RuleInputs<'_>, id: &ServiceId, endpoints: &Endpoints, change: isize) {
        let Some(service) = inputs.snapshot.services.get(id) else { return };
        if service.ports.iter().all(|port| port.transport == Transport::Sctp) {
            return;
        }
        // A node that gets a vip by a failover needs earlier replies.
        let vips = service.vips(&inputs.snapshot.settings).filter(|vip| inputs.step.may_announce(*vip));
        for one in vips.filter_map(|vip| Candidate::new(vip, service, endpoints)) {
            if (2..=MAX_NODES).contains(&one.usable_nodes().count()) {
                one.usable_nodes().for_each(|node| *self.counts.entry(node.clone()).or_default() += change);
            }
        }
    }
}
