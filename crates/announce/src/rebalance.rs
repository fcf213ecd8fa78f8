//! Which vips to move to other nodes, so that all nodes own about the same number.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::{NodeName, ServiceId, Snapshot, Timestamp};

use crate::candidates::Candidates;
use crate::cause::Remark;
use crate::elect::best_of;
use crate::judge::Judge;
use crate::vips::vips;
use crate::{ExcludeLabel, LocalView, Memory};

/// A vip that should get another owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    pub vip: IpAddr,
    /// The Service that got the vip first.
    pub service: ServiceId,
    pub from: NodeName,
    pub to: NodeName,
}

/// Balances each group of vips that the same nodes can own, with the fewest moves.
///
/// Afterwards, the numbers of vips that these nodes own in this group differ by one at most. The sums over all groups may differ by more.
///
/// A report lists only some vips of a node that owns very many. The others count for the largest group, but they do not move.
///
/// The snapshot needs the endpoints of all Services. `exclude_label` is the setting of the speakers.
#[must_use]
pub fn rebalance(snapshot: &Snapshot, exclude_label: ExcludeLabel) -> Vec<Move> {
    let memory = Memory::default();
    let reports = snapshot.speakers.values().filter(|report| report.ready);
    let view = LocalView {
        candidates: snapshot.nodes.keys().filter(|node| snapshot.is_electable(node)).cloned().collect(),
        owners: reports.flat_map(|r| r.owned.keys().map(|vip| (*vip, r.node.clone()))).collect(),
        exclude_label,
        ..LocalView::new(NodeName::default())
    };
    let candidates = Candidates::new(snapshot, &view, &memory, Timestamp::ZERO);
    let vips = vips(snapshot, &memory);
    let mut judge = Judge::layer2(snapshot, &view, &candidates);
    // For each set of nodes: the vips of each node.
    let mut groups: BTreeMap<_, BTreeMap<usize, BTreeSet<(IpAddr, &ServiceId)>>> = BTreeMap::new();
    for vip in vips.iter().filter(|vip| vip.in_layer2()) {
        let Ok(judgement) = judge.judge(vip) else { continue };
        // The nodes may be on different LANs.
        if judgement.remarks.contains(&Remark::OffSubnet) {
            continue;
        }
        let best = best_of(&judgement.nodes, &candidates);
        if let Some(owner) = judgement.owner.filter(|owner| best.contains(*owner)) {
            let group =
                groups.entry(best.clone()).or_insert_with(|| best.iter().map(|n| (n, BTreeSet::new())).collect());
            group.entry(owner).or_default().insert((vip.address, &vip.service.id));
        }
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| Reverse(group.values().map(BTreeSet::len).sum::<usize>()));
    let unlisted = |n: usize| {
        let report = candidates.nodes.get(n).and_then(|candidate| snapshot.speakers.get(candidate.name));
        report.map_or(0, |report| report.unlisted())
    };
    let mut groups = groups.into_iter();
    let largest = groups.next().map(|group| level(group, &candidates, unlisted)).unwrap_or_default();
    largest.into_iter().chain(groups.flat_map(|group| level(group, &candidates, |_| 0))).collect()
}

/// Moves vips from the node with most to the node with fewest, until the two differ by one at most. `more`: vips that also count for a node.
fn level(
    mut owned: BTreeMap<usize, BTreeSet<(IpAddr, &ServiceId)>>,
    candidates: &Candidates<'_>,
    more: impl Fn(usize) -> usize,
) -> Vec<Move> {
    let name = |n: usize| candidates.nodes.get(n).map(|candidate| candidate.name.clone()).unwrap_or_default();
    let mut moves = Vec::new();
    loop {
        let counts = || owned.iter().map(|(n, vips)| (vips.len() + more(*n), *n));
        let most = counts().max().map(|(count, n)| (n, count));
        let fewest = counts().min().map(|(count, n)| (n, count));
        let (Some((from, most)), Some((to, fewest))) = (most, fewest) else { return moves };
        let Some((vip, service)) = owned.get_mut(&from).filter(|_| most > fewest + 1).and_then(BTreeSet::pop_last)
        else {
            return moves;
        };
        owned.entry(to).or_default().insert((vip, service));
        moves.push(Move { vip, service: service.clone(), from: name(from), to: name(to) });
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::site::*;

    /// Four nodes. Each owns this number of vips. The first one owns `unlisted` more.
    fn owning(owned: [usize; 4], unlisted: u64) -> Snapshot {
        let count = owned.iter().sum::<usize>();
        let mut site = site(4, u32::try_from(count).unwrap());
        let owners = (0..4).flat_map(|n| std::iter::repeat_n(n, owned[usize::try_from(n).unwrap()]));
        for (vip, owner) in (0..).map(vip).zip(owners) {
            let report = site.speakers.get_mut(&node_name(owner)).unwrap();
            let report = Arc::make_mut(report);
            report.owned.insert(vip, "eth0".into());
            report.owned_count += 1;
        }
        Arc::make_mut(site.speakers.get_mut(&node_name(0)).unwrap()).owned_count += unlisted;
        site
    }

    fn moved(owned: [usize; 4], unlisted: u64, cordoned: Option<u32>) -> (Vec<(NodeName, NodeName)>, [usize; 4]) {
        let mut site = owning(owned, unlisted);
        if let Some(node) = cordoned {
            edit_node(&mut site, node, |n| n.cordoned = true);
        }
        let mut after = owned;
        let moves = rebalance(&site, ExcludeLabel::default());
        let place = |name: &NodeName| (0..4).position(|n| node_name(n) == *name).unwrap();
        for found in &moves {
            after[place(&found.from)] -= 1;
            after[place(&found.to)] += 1;
        }
        (moves.into_iter().map(|found| (found.from, found.to)).collect(), after)
    }

    #[test]
    fn only_the_vips_above_the_even_share_move() {
        for (before, after, moves) in [
            ([3, 3, 3, 3], [3, 3, 3, 3], 0),
            ([4, 3, 3, 3], [4, 3, 3, 3], 0),
            ([12, 0, 0, 0], [3, 3, 3, 3], 9),
            ([6, 6, 1, 0], [4, 3, 3, 3], 5),
        ] {
            let (found, mut reached) = moved(before, 0, None);
            reached.sort_unstable_by(|a, b| b.cmp(a));
            assert_eq!((reached, found.len()), (after, moves), "{before:?}");
        }
    }

    #[test]
    fn cordoned_node_gets_no_vips() {
        let (moves, after) = moved([6, 0, 0, 0], 0, Some(3));
        assert_eq!((moves.len(), after), (4, [2, 2, 2, 0]));
    }

    #[test]
    fn a_node_with_the_exclude_label_counts_if_the_speakers_ignore_the_label() {
        let mut site = owning([8, 0, 0, 0], 0);
        edit_node(&mut site, 0, |n| n.excluded = true);
        for (arguments, moves) in [
            (&["speaker", "--exclude-label=ignore"][..], 6),
            (&["--exclude-label", "ignore"], 6),
            (&["--exclude-label=strict"], 0),
            (&["--exclude-label=lastResort"], 0),
            (&[], 0),
        ] {
            let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
            assert_eq!(rebalance(&site, ExcludeLabel::from_arguments(&arguments)).len(), moves, "{arguments:?}");
        }
    }

    #[test]
    fn vips_that_are_not_listed_count() {
        assert_eq!(moved([4, 2, 2, 2], 6, None).1, [0, 4, 3, 3]);
    }
}
