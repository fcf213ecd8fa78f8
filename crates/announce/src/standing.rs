//! What the rules of Layer 2 say about one vip, before the election. A memo keeps this for each vip.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Candidacy, InterfaceName, Memo, NodeName, NodeSet};

use crate::candidates::Candidates;
use crate::common_inputs::Common;
use crate::elect::VipCandidates;
use crate::eligibility::Judge;
use crate::vips::Vip;
use crate::{LocalView, WithholdCause};

/// The input for each vip is the vip and the name of its owner.
pub(crate) type StandingMemo = Memo<Arc<Common>, IpAddr, Vip, NodeName, Standing>;

/// What the rules say about this node and one vip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Standing {
    /// The nodes that may own the vip, and the node that should keep it.
    pub(crate) election: VipCandidates,
    /// See [`LocalView::owners`].
    pub(crate) owner: Option<NodeName>,
    /// The interface on which this node would answer, also if the vip is refused.
    pub(crate) interface: Option<InterfaceName>,
    /// Why this node may not announce the vip. Boxed, because most vips have no cause.
    pub(crate) why_withheld: Option<Box<WithholdCause>>,
    pub(crate) is_kept_despite_drain: bool,
    /// If no node passes all rules: the nodes that pass the most. One of them reports its cause.
    pub(crate) passing_most_rules: Option<NodeSet>,
    /// True if this node may own the vip only while no better node does.
    pub(crate) is_last_resort: bool,
    /// Set if this node claims the vip now when no better node does.
    pub(crate) last_resort: Option<Candidacy>,
    /// True if this node owns the vip, and no node has a route to the `can_reach` target any more. Clients on the LAN
    /// need no route, so this node offers the vip, and answers until some node can take it.
    pub(crate) is_kept_without_route: bool,
}

/// Finds the standing of vips. It reads only [`Common`] and its arguments.
pub(crate) struct Standings<'a> {
    candidates: &'a Candidates<'a>,
    pub(crate) judge: Judge<'a>,
    /// The vips that `ironlb rebalance` moves, each with its next owner.
    takers: BTreeMap<IpAddr, usize>,
}

impl<'a> Standings<'a> {
    pub(crate) fn new(candidates: &'a Candidates<'a>) -> Self {
        let mut takers = BTreeMap::new();
        for (n, candidate) in candidates.nodes.iter().enumerate() {
            takers.extend(candidate.node.takes.iter().map(|vip| (*vip, n)));
        }
        Self { candidates, judge: Judge::layer2(candidates), takers }
    }

    pub(crate) fn of(&mut self, vip: &Vip, owner: Option<&NodeName>) -> Standing {
        let view = &self.candidates.common.view;
        let interface = self.judge.interface(vip).cloned();
        let judgment = match self.judge.judge(vip, owner) {
            Ok(judgment) => judgment,
            // All nodes have this cause.
            Err(cause) => {
                let (nodes, tiers) = (self.candidates.index.none(), Arc::clone(&self.candidates.tiers));
                return Standing {
                    election: VipCandidates { nodes, tiers, fixed_owner: None },
                    owner: owner.cloned(),
                    interface,
                    why_withheld: Some(cause.into()),
                    is_kept_despite_drain: false,
                    passing_most_rules: None,
                    is_last_resort: false,
                    last_resort: None,
                    is_kept_without_route: false,
                };
            }
        };

        let why_withheld = judgment.why_withheld();
        let has_no_node = judgment.nodes.is_empty();
        // The node that `ironlb rebalance` has chosen takes precedence over the present owner.
        let taker = self.takers.get(&vip.address).copied().filter(|taker| judgment.nodes.contains(*taker));
        Standing {
            owner: owner.cloned(),
            interface,
            is_kept_despite_drain: judgment.is_kept_despite_drain,
            passing_most_rules: has_no_node.then(|| judgment.nodes_passing_most_rules()),
            is_last_resort: judgment.last_resort_rank.is_some(),
            last_resort: last_resort_candidacy(vip, judgment.last_resort_rank, view).filter(|_| owner.is_none()),
            is_kept_without_route: has_no_node
                && owner == Some(&view.node)
                && matches!(why_withheld, Some(WithholdCause::CannotReach { .. })),
            why_withheld: why_withheld.map(Box::new),
            election: VipCandidates {
                tiers: judgment.tiers(),
                fixed_owner: taker.or(judgment.owner),
                nodes: judgment.nodes,
            },
        }
    }
}

/// How this node claims a vip that no better node claims. `rank` is its place after these nodes.
fn last_resort_candidacy(vip: &Vip, rank: Option<usize>, view: &LocalView) -> Option<Candidacy> {
    let rank = u32::try_from(rank?).unwrap_or(u32::MAX);
    // Better nodes may need many seconds to probe a new vip. But a stale node does not know the vip at all.
    let is_being_probed = vip.is_new && view.unhealthy.is_empty();
    (!is_being_probed).then_some(Candidacy::LastResort { rank })
}
