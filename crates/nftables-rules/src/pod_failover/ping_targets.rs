//! Which nodes are worth pings: those with a usable pod of a Service for which this node could choose another pod.

use std::collections::BTreeMap;
use std::sync::Arc;

use ironlb_model::{Endpoints, EndpointsMap, MapPair, NodeName, Service, ServiceId, Settings, Transport};

use super::candidates::Candidate;
use crate::RuleInputs;
use crate::own_step::OwnVips;

/// A Service with pods on more nodes causes no pings. Chosen: one node then has under 2 % of its connections.
const MAX_NODES: usize = 50;

/// All that the counts follow from.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Counted {
    settings: Settings,
    services: MapPair<ServiceId, Service, Endpoints>,
    /// A node that gets a vip by a failover needs earlier replies, so those vips count too.
    vips: Arc<OwnVips>,
}

/// Like a [`Memo`](ironlb_model::Memo), this is only a cache.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct PingTargets {
    counted: Counted,
    /// For how many vips each node counts. So a change reads no other Service.
    counts: BTreeMap<NodeName, isize>,
}

impl PingTargets {
    pub(super) fn contains(&self, node: &NodeName) -> bool {
        self.counts.contains_key(node)
    }

    pub(super) fn update(&mut self, inputs: &RuleInputs<'_>, pods: &EndpointsMap) {
        self.count_changes(inputs, pods);
        if cfg!(debug_assertions) {
            let mut fresh = Self::default();
            fresh.count_changes(inputs, pods);
            debug_assert_eq!(self.counts, fresh.counts, "stale ping targets");
        }
    }

    /// For each Service that a change touches, subtracts what it counted before, and adds what it counts now.
    fn count_changes(&mut self, inputs: &RuleInputs<'_>, pods: &EndpointsMap) {
        let RuleInputs { snapshot, vips, step, .. } = inputs;
        let new = Counted {
            settings: snapshot.settings.clone(),
            services: MapPair::new(&snapshot.services, pods),
            vips: Arc::clone(&step.vips),
        };
        let mut old = std::mem::take(&mut self.counted);
        // A first count reads all Services anyway, so it need not look for the vips that have changed.
        if old.settings != new.settings || old.services.main.is_empty() {
            (old, self.counts) = (Counted { vips: Arc::clone(&new.vips), ..Counted::default() }, BTreeMap::new());
        }

        let mut changed: Vec<_> = new.services.changes(&old.services).collect();
        if !Arc::ptr_eq(&old.vips, &new.vips) {
            let holders = new.vips.changed_since(&old.vips).filter_map(|vip| vips.holders.get(vip));
            let ids = holders.flat_map(|holders| holders.iter()).map(|one| &one.service.id);
            changed.extend(ids.map(|id| (id, new.services.get(id))));
            changed.sort_by_key(|(id, _)| *id);
            changed.dedup_by_key(|(id, _)| *id);
        }
        for (id, row) in changed {
            for (counted, row, change) in [(&old, old.services.get(id), -1), (&new, row, 1)] {
                if let Some((service, Some(endpoints))) = row {
                    counted
                        .nodes_of(service, endpoints)
                        .for_each(|node| *self.counts.entry(node.clone()).or_default() += change);
                }
            }
        }
        self.counts.retain(|_, count| *count > 0);
        self.counted = new;
    }
}

impl Counted {
    /// Each node with a usable pod, once for each vip of the Service that is worth pings.
    fn nodes_of<'a>(&'a self, service: &'a Service, endpoints: &'a Endpoints) -> impl Iterator<Item = &'a NodeName> {
        let has_port = service.ports.iter().any(|port| port.transport != Transport::Sctp);
        let vips = service.vips(&self.settings).filter(move |vip| has_port && self.vips.contains(*vip));
        let candidates = vips.filter_map(|vip| Candidate::new(vip, service, endpoints));
        candidates
            .filter(|one| (2..=MAX_NODES).contains(&one.usable_nodes().count()))
            .flat_map(|one| one.usable_nodes())
    }
}
