//! Which node owns each vip.
//!
//! An owner keeps its vip while it may announce the vip. A vip without an owner goes to a node of the best preference.
//! Among these nodes the rendezvous hash decides, but a node gets at most ceil(1.25 x the even share) of all vips with
//! the same candidates.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{NodeSet, VipKey};

use crate::candidates::Candidates;

/// The nodes that may own a vip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VipCandidates {
    pub(crate) nodes: NodeSet,
    /// All candidates, best first.
    pub(crate) tiers: Arc<[NodeSet]>,
    /// The node that gets the vip without an election: the one that `ironlb rebalance` has chosen, or else the owner.
    /// Either must be in `nodes`.
    pub(crate) fixed_owner: Option<usize>,
}

/// All vips with the same candidates of the best preference.
#[derive(Debug)]
struct LoadGroup {
    /// The candidates of the best preference.
    nodes: NodeSet,
    vips: usize,
    /// How many of these vips each node owns.
    load: BTreeMap<usize, usize>,
}

impl LoadGroup {
    /// The highest number of vips for one node: ceil(1.25 x vips / nodes). The factor is from the paper on
    /// bounded loads (<https://arxiv.org/abs/1608.01350>). With it, few vips move and no node has twice its share.
    fn bound(&self) -> usize {
        (5 * self.vips).div_ceil(4 * self.nodes.len().max(1))
    }

    fn add_load(&mut self, node: usize) {
        *self.load.entry(node).or_default() += 1;
    }

    /// Gives the vip to the node with the highest score among the nodes below the bound, or among all nodes if none is
    /// below.
    fn assign(&mut self, vip: IpAddr, candidates: &Candidates<'_>) -> Option<usize> {
        let bound = self.bound();
        let is_below_bound = |n| self.load.get(&n).is_none_or(|load| *load < bound);
        let elected = highest_scoring(vip, self.nodes.iter(), candidates, is_below_bound)
            .or_else(|| highest_scoring(vip, self.nodes.iter(), candidates, |_| true))?;
        self.add_load(elected);
        Some(elected)
    }
}

/// The owner of each vip, in the order of `vips`; `None` if no node may announce the vip.
pub(crate) fn elect<'v>(
    vips: impl Iterator<Item = (IpAddr, &'v VipCandidates)> + Clone,
    candidates: &Candidates<'_>,
) -> Vec<Option<usize>> {
    // Only a vip without an owner needs the loads.
    if vips.clone().all(|(_, vip)| vip.fixed_owner.is_some() || vip.nodes.is_empty()) {
        return vips.map(|(_, vip)| vip.fixed_owner).collect();
    }

    // The bound and the loads of a group must be complete before its first election.
    let (mut groups, group_of_each_vip) = group_by_best_nodes(vips.clone().map(|(_, vip)| vip));

    let mut elected = Vec::with_capacity(group_of_each_vip.len());
    for ((address, vip), group) in vips.zip(group_of_each_vip) {
        elected.push(match vip.fixed_owner {
            Some(owner) => Some(owner),
            None => groups[group].assign(address, candidates),
        });
    }
    elected
}

/// The groups with the loads of the present owners, and for each vip the index of its group.
fn group_by_best_nodes<'v>(vips: impl Iterator<Item = &'v VipCandidates>) -> (Vec<LoadGroup>, Vec<usize>) {
    let mut groups: Vec<LoadGroup> = Vec::new();
    let mut group_by_nodes: BTreeMap<NodeSet, usize> = BTreeMap::new();
    let mut group_of_each_vip = Vec::new();
    for vip in vips {
        let best = best_of(&vip.nodes, &vip.tiers);
        let index = *group_by_nodes.entry(best.clone()).or_insert(groups.len());
        let is_new_group = index == groups.len();
        if is_new_group {
            groups.push(LoadGroup { nodes: best, vips: 0, load: BTreeMap::new() });
        }

        groups[index].vips += 1;
        if let Some(owner) = vip.fixed_owner {
            groups[index].add_load(owner);
        }
        group_of_each_vip.push(index);
    }
    (groups, group_of_each_vip)
}

/// The rank of a node that was not elected: 1 for the best of them.
pub(crate) fn rank(
    address: IpAddr,
    vip: &VipCandidates,
    node: usize,
    elected: usize,
    candidates: &Candidates<'_>,
) -> u32 {
    let key = VipKey::of(address);
    let score = |n: usize| candidates.nodes.get(n).map_or(0, |candidate| candidate.key.score(key));
    let own = score(node);

    let mut better = 0;
    for tier in vip.tiers.iter().filter_map(|tier| vip.nodes.overlap(tier)) {
        let others = tier.iter().filter(|n| *n != elected);
        if tier.contains(node) {
            // Of two equal scores, the name that sorts first wins.
            better += others.filter(|n| (score(*n), Reverse(*n)) > (own, Reverse(node))).count();
            break;
        }
        better += others.count();
    }
    u32::try_from(better).unwrap_or(u32::MAX).saturating_add(1)
}

/// The `nodes` of the first tier that has any of them.
pub(crate) fn best_of(nodes: &NodeSet, tiers: &[NodeSet]) -> NodeSet {
    tiers.iter().find_map(|tier| nodes.overlap(tier)).unwrap_or_else(|| nodes.clone())
}

/// The node with the highest rendezvous score among the nodes that `is_allowed` accepts. `is_allowed` is called only
/// for a node with the highest score so far.
pub(crate) fn highest_scoring(
    vip: IpAddr,
    nodes: impl Iterator<Item = usize>,
    candidates: &Candidates<'_>,
    is_allowed: impl Fn(usize) -> bool,
) -> Option<usize> {
    let key = VipKey::of(vip);
    let mut best: Option<(u64, usize)> = None;
    for n in nodes {
        let Some(candidate) = candidates.nodes.get(n) else { continue };
        let score = candidate.key.score(key);
        // The candidates are sorted by name. So of two equal scores, the name that sorts first wins.
        if best.is_none_or(|(highest, _)| score > highest) && is_allowed(n) {
            best = Some((score, n));
        }
    }
    best.map(|(_, n)| n)
}
