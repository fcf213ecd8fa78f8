//! Which node owns each vip.
//!
//! An owner keeps its vip while it may announce the vip. A vip without an owner goes to a node of the best preference. Among these nodes the
//! rendezvous hash decides, but a node gets at most ceil(1.25 x the even share) of all vips with the same candidates.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::rc::Rc;

use ironlb_model::VipKey;

use crate::candidates::Candidates;
use crate::node_set::NodeSet;

/// The nodes that may own a vip.
#[derive(Debug)]
pub(crate) struct VipCandidates {
    pub(crate) vip: IpAddr,
    pub(crate) nodes: NodeSet,
    /// All candidates, best first.
    pub(crate) tiers: Rc<[NodeSet]>,
    /// The node that claims the vip, if that node still may announce the vip.
    pub(crate) owner: Option<usize>,
}

/// All vips with the same candidates of the best preference.
#[derive(Debug, Default)]
struct LoadGroup {
    vips: usize,
    /// How many of these vips each node owns.
    load: BTreeMap<usize, usize>,
}

impl LoadGroup {
    /// The highest number of vips for one node, if `nodes` nodes share the vips: ceil(1.25 x vips / nodes). The factor is from the paper on
    /// bounded loads (<https://arxiv.org/abs/1608.01350>). With it, few vips move and no node has twice its share.
    fn bound(&self, nodes: usize) -> usize {
        (5 * self.vips).div_ceil(4 * nodes.max(1))
    }
}

/// The owner of each vip, in the order of `vips`; `None` if no node may announce the vip.
pub(crate) fn elect(vips: &[VipCandidates], candidates: &Candidates<'_>) -> Vec<Option<usize>> {
    let mut groups: Vec<LoadGroup> = Vec::new();
    let mut numbers: BTreeMap<NodeSet, usize> = BTreeMap::new();
    let best: Vec<(NodeSet, usize)> = vips
        .iter()
        .map(|vip| {
            let best = best_of(&vip.nodes, &vip.tiers);
            let number = *numbers.entry(best.clone()).or_insert_with(|| {
                groups.push(LoadGroup::default());
                groups.len() - 1
            });
            if let Some(group) = groups.get_mut(number) {
                group.vips += 1;
                if let Some(owner) = vip.owner {
                    *group.load.entry(owner).or_default() += 1;
                }
            }
            (best, number)
        })
        .collect();
    let mut elected = Vec::with_capacity(vips.len());
    for (vip, (best, number)) in vips.iter().zip(best) {
        elected.push(vip.owner.or_else(|| {
            let group = groups.get_mut(number)?;
            let winner = winner(vip.vip, &best, group, candidates)?;
            *group.load.entry(winner).or_default() += 1;
            Some(winner)
        }));
    }
    elected
}

/// The rank of a node that was not elected: 1 for the best of them.
pub(crate) fn rank(vip: &VipCandidates, node: usize, elected: usize, candidates: &Candidates<'_>) -> u32 {
    let key = VipKey::of(vip.vip);
    let score = |n: usize| candidates.nodes.get(n).map_or(0, |candidate| candidate.key.score(key));
    let own = score(node);
    let mut better = 0;
    for tier in vip.tiers.iter().filter_map(|tier| vip.nodes.both(tier)) {
        let others = tier.iter().filter(|n| *n != elected);
        if tier.contains(node) {
            // Of two equal scores, the name that sorts first wins.
            better += others.filter(|n| (score(*n), node) > (own, *n)).count();
            break;
        }
        better += others.count();
    }
    u32::try_from(better).unwrap_or(u32::MAX).saturating_add(1)
}

/// The `nodes` of the first tier that has any of them.
pub(crate) fn best_of(nodes: &NodeSet, tiers: &[NodeSet]) -> NodeSet {
    tiers.iter().find_map(|tier| nodes.both(tier)).unwrap_or_else(|| nodes.clone())
}

/// The node with the highest score among the nodes below the bound, or among all nodes if none is below.
fn winner(vip: IpAddr, nodes: &NodeSet, group: &LoadGroup, candidates: &Candidates<'_>) -> Option<usize> {
    let bound = group.bound(nodes.len());
    let is_below_bound = |n| group.load.get(&n).is_none_or(|load| *load < bound);
    preferred(vip, nodes.iter(), candidates, is_below_bound)
        .or_else(|| preferred(vip, nodes.iter(), candidates, |_| true))
}

/// The node with the highest rendezvous score among the nodes that `is_allowed` accepts. `is_allowed` is called only for a node with the
/// highest score so far.
pub(crate) fn preferred(
    vip: IpAddr,
    nodes: impl Iterator<Item = usize>,
    candidates: &Candidates<'_>,
    is_allowed: impl Fn(usize) -> bool,
) -> Option<usize> {
    let key = VipKey::of(vip);
    let scores = nodes.filter_map(|n| Some((candidates.nodes.get(n)?.key.score(key), n)));
    let best = scores.fold(None, |best: Option<(u64, usize)>, (score, n)| {
        // The candidates are sorted by name. So of two equal scores, the name that sorts first wins.
        if best.is_none_or(|(highest, _)| score > highest) && is_allowed(n) { Some((score, n)) } else { best }
    });
    best.map(|(_, n)| n)
}
