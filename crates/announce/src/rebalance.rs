//! Which vips to move to other nodes, so that the best nodes own them, and each about the same number.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::{NodeName, NodeSet, ServiceId, Snapshot, Timestamp};

use crate::candidates::Candidates;
use crate::common_inputs::Common;
use crate::elect::best_of;
use crate::eligibility::Judge;
use crate::vips::{Vip, VipMap, Vips};
use crate::{ExcludeLabel, LocalView, Memory};

/// A vip that should get another owner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Move {
    pub vip: IpAddr,
    /// The Service that got the vip first.
    pub service: ServiceId,
    pub from: NodeName,
    pub to: NodeName,
    pub cause: Imbalance,
}

/// Why a vip should move.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Imbalance {
    /// The owner is less preferred than another node, cannot use the gateway, or has the exclude label.
    Misplaced,
    /// The owner has far more vips than an election would give it.
    VeryUneven,
    Uneven,
}

/// Returns vips to their preferred nodes, and balances each group of vips that the same nodes can own, with the fewest
/// moves.
///
/// Afterwards, the numbers of vips that these nodes own in this group differ by one at most. The sums over all groups
/// may differ by more.
///
/// A report lists only some vips of a node that owns very many. The group of an unlisted vip is not known, so the vip
/// adds to its node's load in the largest group. It never moves.
///
/// The snapshot needs the endpoints of all Services. `exclude_label` is the setting of the speakers.
#[must_use]
pub fn rebalance(with_reports: &Snapshot, exclude_label: ExcludeLabel) -> Vec<Move> {
    let view = view_from_reports(with_reports, exclude_label);
    let snapshot = &with_reports.clone().map_reports(|report| report.into()).unreduced();
    let common = Common::new(snapshot, &view, &Memory::default(), Timestamp::ZERO);
    let candidates = Candidates::new(&common);
    let vips = Vips::of(snapshot).all;

    let mut groups = group_by_best_nodes(&vips, &view, &candidates);
    groups.sort_by_key(|group| Reverse(group.owned.values().map(Vec::len).sum::<usize>()));
    if let Some(largest) = groups.first_mut() {
        let reports = candidates.nodes.iter().map(|candidate| with_reports.speakers.get(candidate.name));
        largest.unlisted = reports.map(|report| report.map_or(0, |report| report.unlisted())).collect();
    }

    groups.into_iter().flat_map(|group| group.into_moves(&candidates)).collect()
}

/// The view of an observer that runs on no node, and hears no hellos.
fn view_from_reports(snapshot: &Snapshot, exclude_label: ExcludeLabel) -> LocalView {
    let reports = snapshot.speakers.values().filter(|report| report.ready);
    LocalView {
        candidates: snapshot.nodes.keys().filter(|node| snapshot.is_electable(node)).cloned().collect(),
        owners: reports.flat_map(|report| report.owned.keys().map(|vip| (*vip, report.node.clone()))).collect(),
        exclude_label,
        // All other fields are facts about the own node, and an observer has none.
        ..LocalView::new(NodeName::default())
    }
}

/// Vips that have no owner, or that must not move, are left out.
fn group_by_best_nodes<'a>(vips: &'a VipMap, view: &LocalView, candidates: &Candidates<'_>) -> Vec<Group<'a>> {
    let mut judge = Judge::layer2(candidates);
    let mut groups: BTreeMap<NodeSet, Group<'_>> = BTreeMap::new();
    for vip in vips.values().filter(|vip| vip.in_layer2()) {
        let Ok(judgment) = judge.judge(vip, view.owners.get(&vip.address)) else { continue };
        let Some(owner) = judgment.owner else { continue };
        let eip = judgment.eip;

        let mut nodes = judgment.nodes.clone();
        // Without a subnet for the vip, the nodes may be on different LANs.
        if judgment.is_off_subnet {
            nodes.intersect(&judgment.nodes_on_lan_of(owner));
        }
        let best = best_of(&nodes, &judgment.tiers());

        let may_be_misplaced = !eip.preferred_nodes.is_empty()
            || candidates.nodes[owner].lacks_gateway_of(eip)
            || candidates.is_excluded_beside_healthy(owner, &best);
        if judgment.is_off_subnet && !may_be_misplaced {
            continue;
        }

        let group = groups.entry(best).or_insert_with_key(Group::of);
        // The group has an entry only for each of its best nodes.
        if let Some(owned) = group.owned.get_mut(&owner) {
            owned.push(vip);
        } else if may_be_misplaced {
            group.misplaced.push((vip, owner));
        }
    }
    groups.into_values().collect()
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Load {
    vips: usize,
    node: usize,
}

/// The vips that have the same best nodes.
struct Group<'a> {
    /// The vips of each of these nodes.
    owned: BTreeMap<usize, Vec<&'a Vip>>,
    /// The vips that are [`Imbalance::Misplaced`], each with its owner.
    misplaced: Vec<(&'a Vip, usize)>,
    /// For each candidate: the number of other vips that count for it.
    unlisted: Vec<usize>,
}

impl<'a> Group<'a> {
    fn of(nodes: &NodeSet) -> Self {
        Self { owned: nodes.iter().map(|n| (n, Vec::new())).collect(), misplaced: Vec::new(), unlisted: Vec::new() }
    }

    /// Gives one vip after another to the node with the fewest. So no vip moves twice.
    fn into_moves(mut self, candidates: &Candidates<'_>) -> Vec<Move> {
        let mut moves = Vec::new();
        while let Some(Load { vips: fewest, node: to }) = self.loads().into_iter().min() {
            let Some((vip, from, cause)) = self.take_next(fewest + 1) else { break };
            self.owned.entry(to).or_default().push(vip);

            let from = candidates.nodes[from].name.clone();
            let to = candidates.nodes[to].name.clone();
            moves.push(Move { vip: vip.address, service: vip.service.id.clone(), from, to, cause });
        }
        moves
    }

    /// Takes a misplaced vip, or else one from the node with the most, if that node has more than `limit`.
    fn take_next(&mut self, limit: usize) -> Option<(&'a Vip, usize, Imbalance)> {
        if let Some((vip, from)) = self.misplaced.pop() {
            return Some((vip, from, Imbalance::Misplaced));
        }
        let Load { vips: most, node: from } = self.loads().into_iter().max().filter(|load| load.vips > limit)?;
        let cause = if self.is_very_uneven(most) { Imbalance::VeryUneven } else { Imbalance::Uneven };
        Some((self.owned.get_mut(&from)?.pop()?, from, cause))
    }

    /// True if this load exceeds the even share by half, and by three vips. Chosen: an election exceeds it by at most
    /// a quarter, and a few vips on one node do no harm.
    fn is_very_uneven(&self, load: usize) -> bool {
        let total: usize = self.loads().iter().map(|load| load.vips).sum();
        let share = total.div_ceil(self.owned.len().max(1));
        load >= share + share.div_ceil(2).max(3)
    }

    fn loads(&self) -> Vec<Load> {
        let unlisted = |node: usize| self.unlisted.get(node).unwrap_or(&0);
        self.owned.iter().map(|(&node, vips)| Load { vips: vips.len() + unlisted(node), node }).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ironlb_model::{IpFamily, NodeFault, NodeFaults};
    use ironlb_testkit::site::*;

    use super::*;

    /// Four nodes. Each owns this number of vips. The first one owns `unlisted` more.
    fn owning(owned: [usize; 4], unlisted: u64) -> Snapshot {
        let count = owned.iter().sum::<usize>();
        let mut site = site(4, u32::try_from(count).unwrap()).map_reports(|summary| ironlb_model::SpeakerReport {
            node: summary.node.clone(),
            ready: true,
            interfaces: summary.interfaces.clone(),
            ..Default::default()
        });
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

    struct Rebalanced {
        moves: usize,
        /// The number of vips of each node afterwards.
        owned: [usize; 4],
    }

    fn moved(owned: [usize; 4], unlisted: u64, cordoned: Option<u32>) -> Rebalanced {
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
        Rebalanced { moves: moves.len(), owned: after }
    }

    #[test]
    fn only_the_vips_above_the_even_share_move() {
        struct Row {
            before: [usize; 4],
            after: [usize; 4],
            moves: usize,
        }
        let rows = [
            Row { before: [3, 3, 3, 3], after: [3, 3, 3, 3], moves: 0 },
            Row { before: [4, 3, 3, 3], after: [4, 3, 3, 3], moves: 0 },
            Row { before: [12, 0, 0, 0], after: [3, 3, 3, 3], moves: 9 },
            Row { before: [6, 6, 1, 0], after: [4, 3, 3, 3], moves: 5 },
        ];

        for Row { before, after, moves } in rows {
            let mut found = moved(before, 0, None);

            found.owned.sort_unstable_by(|a, b| b.cmp(a));
            assert_eq!(found.owned, after, "{before:?}");
            assert_eq!(found.moves, moves, "{before:?}");
        }
    }

    #[test]
    fn vips_return_to_the_best_healthy_nodes_in_one_move() {
        let mut site = owning([4, 0, 1, 1], 0);
        prefer(&mut site, &[&[1, 2], &[3]]);
        let targets = |site: &Snapshot| {
            rebalance(site, ExcludeLabel::default()).into_iter().map(|one| one.to).collect::<Vec<_>>()
        };
        assert_eq!(targets(&site), [1, 1, 2, 1, 2].map(node_name));
        for node in [1, 2] {
            edit_node(&mut site, node, |n| n.cordoned = true);
        }
        assert_eq!(targets(&site), [3; 5].map(node_name));
    }

    #[test]
    fn vips_go_only_to_nodes_that_can_use_the_gateway() {
        struct Row {
            preferred: &'static [u32],
            unusable: &'static [u32],
            moved_to: &'static [u32],
        }
        let rows = [
            Row { preferred: &[], unusable: &[1, 2], moved_to: &[3] },
            Row { preferred: &[1], unusable: &[1, 2], moved_to: &[3] },
            Row { preferred: &[], unusable: &[0, 1, 2], moved_to: &[3, 3] },
            // If no node can use it, the gateway changes nothing.
            Row { preferred: &[1], unusable: &[0, 1, 2, 3], moved_to: &[1, 1] },
        ];

        for Row { preferred, unusable, moved_to } in rows {
            let mut site = owning([2, 0, 0, 0], 0);
            edit_eip(&mut site, |eip| eip.gateways = vec![ip("10.254.0.1")]);
            if !preferred.is_empty() {
                prefer(&mut site, &[preferred]);
            }
            for node in unusable {
                let report = Arc::make_mut(site.speakers.get_mut(&node_name(*node)).unwrap());
                report.unusable_gateways = site.eips.keys().map(|eip| (eip.clone(), String::new())).collect();
            }

            let targets: Vec<_> = rebalance(&site, ExcludeLabel::default()).into_iter().map(|one| one.to).collect();
            assert_eq!(targets, moved_to.iter().copied().map(node_name).collect::<Vec<_>>(), "{unusable:?}");
        }
    }

    #[test]
    fn cause_tells_a_large_imbalance_from_a_small_one() {
        struct Row {
            name: &'static str,
            owned: [usize; 4],
            preferred: Option<u32>,
            want: Imbalance,
        }
        let rows = [
            Row { name: "few vips on one node", owned: [3, 0, 0, 0], preferred: None, want: Imbalance::Uneven },
            Row { name: "after an election", owned: [25, 25, 25, 5], preferred: None, want: Imbalance::Uneven },
            Row { name: "after a rolling reboot", owned: [8, 0, 0, 0], preferred: None, want: Imbalance::VeryUneven },
            Row {
                name: "away from the preferred node",
                owned: [1, 0, 0, 0],
                preferred: Some(1),
                want: Imbalance::Misplaced,
            },
        ];

        for Row { name, owned, preferred, want } in rows {
            let mut site = owning(owned, 0);
            if let Some(node) = preferred {
                prefer(&mut site, &[&[node]]);
            }
            assert_eq!(rebalance(&site, ExcludeLabel::default())[0].cause, want, "{name}");
        }
    }

    #[test]
    fn cordoned_node_gets_no_vips() {
        let found = moved([6, 0, 0, 0], 0, Some(3));

        assert_eq!(found.moves, 4);
        assert_eq!(found.owned, [2, 2, 2, 0]);
    }

    #[test]
    fn a_node_with_the_exclude_label_counts_if_the_speakers_ignore_the_label() {
        let mut site = owning([8, 0, 0, 0], 0);
        edit_node(&mut site, 0, |n| n.excluded = true);
        for (arguments, moves) in [
            (&["speaker", "--exclude-label=ignore"][..], 6),
            (&["--exclude-label", "ignore"], 6),
            (&["--exclude-label=strict"], 0),
            (&["--exclude-label=lastResort"], 8),
            (&[], 8),
        ] {
            let arguments: Vec<String> = arguments.iter().map(ToString::to_string).collect();
            assert_eq!(rebalance(&site, ExcludeLabel::from_arguments(&arguments)).len(), moves, "{arguments:?}");
        }
    }

    #[test]
    fn vip_of_an_excluded_node_is_misplaced_only_beside_a_healthy_node_without_the_label() {
        let mut site = owning([1, 0, 0, 0], 0);
        edit_node(&mut site, 0, |n| n.excluded = true);
        edit_node(&mut site, 1, |n| n.excluded = true);
        edit_node(&mut site, 2, |n| n.cordoned = true);

        let moves = rebalance(&site, ExcludeLabel::LastResort);
        assert_eq!(moves[0].cause, Imbalance::Misplaced);
        assert_eq!(moves[0].to, node_name(3));
        assert_eq!(rebalance(&site, ExcludeLabel::Ignore), []);

        for (node, report) in &mut site.speakers {
            Arc::make_mut(report).faults = NodeFaults::with_kube_proxy(Some(*node != node_name(3)));
        }
        assert_eq!(rebalance(&site, ExcludeLabel::LastResort), [], "kube-proxy is down");

        edit_node(&mut site, 3, |n| n.ready = false);
        assert_eq!(rebalance(&site, ExcludeLabel::LastResort), [], "only a cordoned node remains");
    }

    #[test]
    fn node_without_the_proxy_rules_of_the_family_gets_no_vips() {
        let mut site = owning([8, 0, 0, 0], 0);
        for (node, family) in [(1, IpFamily::V4), (2, IpFamily::V4), (3, IpFamily::V6)] {
            Arc::make_mut(site.speakers.get_mut(&node_name(node)).unwrap())
                .faults
                .extend([NodeFault::MissingProxyRules(family)]);
        }

        let targets: Vec<_> = rebalance(&site, ExcludeLabel::default()).into_iter().map(|one| one.to).collect();

        assert_eq!(targets, [3; 4].map(node_name));
    }

    #[test]
    fn vips_that_are_not_listed_count() {
        assert_eq!(moved([4, 2, 2, 2], 6, None).owned, [0, 4, 3, 3]);
    }

    /// Node 0 owns two vips that are on no subnet. Node 1 is on its LAN, and the other nodes are on another.
    fn on_two_lans() -> Snapshot {
        let mut site = owning([2, 0, 0, 0], 0);
        for (n, prefix) in (0..).zip(["192.0.2.1/24", "192.0.2.2/24", "198.51.100.1/24", "198.51.100.2/24"]) {
            let interfaces = reports(n, &[("eth0", true, &[prefix])]).interfaces;
            edit_node(&mut site, n, |node| node.addresses = vec![interfaces[0].prefixes[0].addr()]);
            Arc::make_mut(site.speakers.get_mut(&node_name(n)).unwrap()).interfaces = interfaces;
        }
        site
    }

    #[test]
    fn vips_on_no_subnet_stay_if_no_node_is_preferred() {
        assert_eq!(rebalance(&on_two_lans(), ExcludeLabel::default()), []);
    }

    #[test]
    fn vips_on_no_subnet_move_only_within_the_lan_of_their_owner() {
        let mut site = on_two_lans();
        prefer(&mut site, &[&[2], &[1]]);

        let targets: Vec<_> = rebalance(&site, ExcludeLabel::default()).into_iter().map(|one| one.to).collect();

        assert_eq!(targets, [1, 1].map(node_name));
    }
}
