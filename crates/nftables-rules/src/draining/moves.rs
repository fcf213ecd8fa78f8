//! When a node deletes the conntrack entries of the closed connections to a vip.
//!
//! Conntrack keeps such an entry for two minutes. After a move, the client may open a connection with the same ports on
//! another node. If a second move brings its packets here, they match the old entry, and are not forwarded.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Eip, ExcludeLabel, IpFamily, Node, NodeName, Pools, Timestamp, TrafficPolicy, seeded_fnv};

use crate::{RuleInputs, RulePlan};

/// The time between two deletions. Chosen: each reads all TCP entries, and a tenant can cause moves all the time.
const INTERVAL: Duration = Duration::from_secs(5);

/// The last deletion comes at least this long after a move, because connections also close afterward. Chosen: with
/// [`INTERVAL`], it comes within 15 s.
const REPEATED_FOR: Duration = Duration::from_secs(10);

#[derive(Debug, Clone, Default)]
pub(crate) struct Moves {
    /// The vips that this node announces.
    announced: BTreeMap<IpAddr, Spread>,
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
        for (vip, _) in before.iter().filter(|(vip, spread)| self.announced.get(vip) != Some(spread)) {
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

/// Changes if the routers may spread the connections of a vip anew. A speaker does not know the routes of the other nodes,
/// so it hashes what they follow from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct Spread {
    is_owned: bool,
    /// For the Services that any node can serve.
    of_nodes: u64,
    /// For the `Local` Services.
    of_pods: u64,
}

/// The nodes that may advertise the vips of one Eip. Each has a hash of its name and state.
struct Advertisers<'a> {
    by_name: BTreeMap<&'a NodeName, u64>,
    /// The hash of all nodes in rotation.
    in_rotation: u64,
}

impl<'a> Advertisers<'a> {
    /// Restarts of speakers and sessions do not count. A deletion frees masqueraded ports that a pod still remembers, so
    /// clients would repeat SYNs throughout a rollout.
    fn of(eip: &Eip, inputs: &RuleInputs<'a>) -> Self {
        let own = inputs.snapshot.nodes.get(&inputs.report.node);
        let is_own_labeled = own.is_some_and(|own| has_label(own, inputs));

        let mut advertisers = Self { by_name: BTreeMap::new(), in_rotation: 0 };
        for node in inputs.snapshot.nodes.values().filter(|node| may_advertise(node, eip, inputs)) {
            let is_labeled = has_label(node, inputs);
            if is_labeled && !is_own_labeled {
                // It gets traffic only in place of this node.
                continue;
            }
            let is_in_rotation = node.ready && !node.is_in_maintenance();
            let state = u64::from(is_labeled) << 1 | u64::from(is_in_rotation);
            let hash = seeded_fnv(state, node.name.as_str().bytes());
            advertisers.by_name.insert(&node.name, hash);
            if is_in_rotation {
                advertisers.in_rotation = seeded_fnv(advertisers.in_rotation, hash.to_le_bytes());
            }
        }
        advertisers
    }
}

fn has_label(node: &Node, inputs: &RuleInputs<'_>) -> bool {
    node.excluded && inputs.step.exclude_label != ExcludeLabel::Ignore
}

/// True if the node has a Speaker, and the Eip and one of its BgpPeers select the node.
fn may_advertise(node: &Node, eip: &Eip, RuleInputs { snapshot, .. }: &RuleInputs<'_>) -> bool {
    let peers = snapshot.bgp_peers.values().filter(|peer| eip.routes.allows(&peer.name));
    let mut peerings = peers.filter_map(|peer| peer.peering.as_ref());
    snapshot.speakers.contains_key(&node.name) && eip.selects(node) && peerings.any(|peering| peering.selects(node))
}

fn announced(inputs: &RuleInputs<'_>) -> BTreeMap<IpAddr, Spread> {
    let RuleInputs { snapshot, step, report, .. } = *inputs;
    let owned = step.owners.owned_by(&report.node);
    let mut announced: BTreeMap<_, _> =
        owned.map(|vip| (vip, Spread { is_owned: true, ..Spread::default() })).collect();
    if step.vips.routed.is_empty() {
        return announced;
    }

    let pools = Pools::new(snapshot);
    let deleted_eip = Eip::default();
    let mut by_eip = BTreeMap::new();
    for (service, endpoints) in snapshot.endpoints.beside(&snapshot.services) {
        let pods = endpoints.and_then(|all| all.on_nodes()).filter(|_| service.traffic_policy == TrafficPolicy::Local);
        for vip in service.addresses().filter(|vip| step.vips.routed.binary_search(vip).is_ok()) {
            let index = pools.eip_of(vip, &service.id);
            let eip = index.map_or(&deleted_eip, |index| pools.eip(index));
            let advertisers = by_eip.entry(index).or_insert_with(|| Advertisers::of(eip, inputs));

            let (spread, family) = (announced.entry(vip).or_default(), IpFamily::of(vip));
            if let Some(pods) = pods.filter(|pods| pods.any_usable(family)) {
                let hashes = pods.usable_nodes(family).filter_map(|node| advertisers.by_name.get(node));
                spread.of_pods = hashes.fold(spread.of_pods, |all, hash| seeded_fnv(all, hash.to_le_bytes()));
            } else {
                spread.of_nodes = advertisers.in_rotation;
            }
        }
    }
    announced
}
