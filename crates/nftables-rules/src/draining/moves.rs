//! When a node deletes the conntrack entries of the closed connections to a vip.
//!
//! Conntrack keeps such an entry for two minutes. After a move, the client may open a connection with the same ports on
//! another node. If a second move brings its packets here, they match the old entry, and are not forwarded.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{IpFamily, ReducedEndpoints, Timestamp, TrafficPolicy, fnv};

use crate::{RuleInputs, RulePlan};

/// The time between two deletions. Chosen: each reads all TCP entries, and a tenant can cause moves all the time.
const INTERVAL: Duration = Duration::from_secs(5);

/// The last deletion comes at least this long after a move, because connections also close afterward. Chosen: with
/// [`INTERVAL`], it comes within 15 s.
const REPEATED_FOR: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Default)]
pub(crate) struct Moves {
    /// The vips that this node announces, each with a hash that changes if the routers may spread its connections anew.
    announced: BTreeMap<IpAddr, u64>,
    /// The vips whose connections have recently left this node, each with the time.
    moved: BTreeMap<IpAddr, Timestamp>,
    /// The vips in `moved` that have a ring. The others have no forwarded packets.
    with_ring: BTreeSet<IpAddr>,
    due_at: Option<Timestamp>,
}

impl Moves {
    /// Finds the vips that have moved since the last plan.
    pub(crate) fn update(&mut self, inputs: &RuleInputs<'_>, plan: &RulePlan, now: Timestamp) {
        let before = std::mem::replace(&mut self.announced, announced(inputs));
        for (vip, _) in before.iter().filter(|(vip, hash)| self.announced.get(vip) != Some(hash)) {
            self.moved.insert(*vip, now);
            self.due_at.get_or_insert(now + INTERVAL);
        }
        if !self.moved.is_empty() {
            let hops = plan.rules.values().flat_map(|rules| rules.hops.iter().flatten());
            self.with_ring = hops.map(|(vip, _)| *vip).filter(|vip| self.moved.contains_key(vip)).collect();
        }
    }

    pub(crate) fn due_at(&self) -> Option<Timestamp> {
        self.due_at
    }

    /// The vips whose closed connections must be deleted now. Call it at [`Moves::due_at`].
    pub(crate) fn take_due(&mut self, now: Timestamp) -> BTreeSet<IpAddr> {
        let due = self.with_ring.clone();
        self.moved.retain(|_, at| now < *at + REPEATED_FOR);
        self.with_ring.retain(|vip| self.moved.contains_key(vip));
        self.due_at = (!self.moved.is_empty()).then_some(now + INTERVAL);
        due
    }
}

/// See [`Moves::announced`]. A speaker does not know the routes of the other nodes, so it hashes what they follow from.
fn announced(RuleInputs { snapshot, step, report, .. }: &RuleInputs<'_>) -> BTreeMap<IpAddr, u64> {
    let mut announced: BTreeMap<_, _> = step.owners.owned_by(&report.node).map(|vip| (vip, 0)).collect();
    let routes = &step.routed;
    if routes.is_empty() {
        return announced;
    }

    // The speakers and their sessions do not count. A deletion frees masqueraded ports that a pod still remembers, so
    // clients would repeat SYNs throughout a rollout.
    let routing = snapshot.nodes.values().filter(|node| node.ready && !node.is_out_of_rotation());
    let of_nodes = fnv(routing.flat_map(|node| node.name.as_str().bytes()));
    for vip in routes {
        *announced.entry(*vip).or_default() ^= of_nodes.wrapping_add(1);
    }
    for service in snapshot.services.values().filter(|service| service.traffic_policy == TrafficPolicy::Local) {
        let Some(pods) = snapshot.endpoints.get(&service.id).and_then(|all| ReducedEndpoints::on_nodes(all)) else {
            continue;
        };
        for vip in service.addresses().filter(|vip| routes.binary_search(vip).is_ok()) {
            let of_pods = fnv(pods.usable_nodes(IpFamily::of(vip)).flat_map(|node| node.as_str().bytes()));
            announced.entry(vip).and_modify(|hash| *hash = hash.wrapping_add(of_pods));
        }
    }
    announced
}
