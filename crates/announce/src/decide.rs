//! What this node announces, and why it does not announce the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{
    Candidacy, EipName, InterfaceName, NodeName, ServiceId, Snapshot, SpeakerReport, Timestamp, WithheldVip,
};

use crate::bgp::{self, BgpPlan};
use crate::candidates::{Candidate, Candidates, DISCONNECTED_FOR, NOT_READY_FOR};
use crate::cause::Remark;
use crate::elect::{VipCandidates, elect, rank};
use crate::judge::Judge;
use crate::node_set::NodeSet;
use crate::report::report;
use crate::reporter::reports_for;
use crate::return_path::{Arrivals, arrivals};
use crate::vips::Vip;
use crate::{Cause, LocalView, Memory, health};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Layer2Spec {
    pub interface: InterfaceName,
    pub service: ServiceId,
    pub eip: EipName,
    pub remarks: Vec<Remark>,
}

/// What this node announces, and why it does not announce the rest. Every vip is in exactly one of `layer2`, `bgp` and `withheld`.
///
/// A vip with both protocols is in `layer2` or `withheld` by the rules of Layer 2 alone. It may also be in `bgp`.
#[derive(Debug, Clone, PartialEq)]
pub struct Announcements {
    /// The vips that this node should own in Layer 2.
    pub layer2: BTreeMap<IpAddr, Layer2Spec>,
    /// The vips that this node owns or can claim, and the interface on which it answers. Crate `membership` claims them.
    pub candidacies: BTreeMap<IpAddr, (InterfaceName, Candidacy)>,
    /// The vips in `candidacies` that no node has announced yet. They are probed first.
    pub new: BTreeSet<IpAddr>,
    /// The interfaces of this node on which it could answer for a vip, or for another address of an Eip.
    pub interfaces: BTreeSet<InterfaceName>,
    /// Where packets of clients arrive, for [`BadReturnPath`](crate::BadReturnPath).
    pub arrivals: Arrivals,
    /// What this node does in BGP.
    pub bgp: BgpPlan,
    pub withheld: BTreeMap<IpAddr, Cause>,
    /// Services for which a vip is not announced, because an older Service has the same port on the vip.
    pub clashes: Vec<(IpAddr, Cause)>,
    /// The part of the report that follows from the decision alone.
    pub report: SpeakerReport,
    /// The time at which the decision may change without any other event.
    pub wake_at: Option<Timestamp>,
}

#[cfg(test)]
pub(crate) fn decide(snapshot: &Snapshot, view: &LocalView, memory: &Memory, now: Timestamp) -> Announcements {
    decide_on(&crate::vips::vips(snapshot, memory), snapshot, view, memory, now)
}

/// Decides for one speaker. `now` matters only for how long nodes have been NotReady or without network.
pub(crate) fn decide_on(
    vips: &[Vip<'_>],
    snapshot: &Snapshot,
    view: &LocalView,
    memory: &Memory,
    now: Timestamp,
) -> Announcements {
    let candidates = Candidates::new(snapshot, view, memory, now);
    let mut judge = Judge::layer2(snapshot, view, &candidates);
    let takes =
        |(n, candidate): (usize, &Candidate<'_>)| candidate.node.takes.iter().map(move |vip| (*vip, n)).collect();
    let takers: BTreeMap<IpAddr, usize> = candidates.nodes.iter().enumerate().flat_map::<Vec<_>, _>(takes).collect();
    let mut vip_candidates = Vec::with_capacity(vips.len());
    let mut judged = Vec::with_capacity(vips.len());
    for vip in vips.iter().filter(|vip| vip.in_layer2()) {
        let (mut nearest, mut last_rank) = (None, None);
        let (nodes, owner, refusal, remarks) = match judge.judge(vip) {
            Ok(found) => {
                let refusal = found.of_own();
                nearest = found.nodes.is_empty().then(|| found.nearest());
                // Better nodes may need many seconds to probe new vips. A stale one does not know them.
                let is_probed = vip.is_new && view.faults.is_empty();
                last_rank = found.last_rank.filter(|_| !is_probed && !view.owners.contains_key(&vip.address));
                (found.nodes, found.owner, refusal, found.remarks)
            }
            Err(reason) => (candidates.none(), None, Some(reason), BTreeSet::new()),
        };
        let taker = takers.get(&vip.address).copied().filter(|taker| nodes.contains(*taker));
        vip_candidates.push(VipCandidates { vip: vip.address, nodes, owner: taker.or(owner) });
        judged.push((vip, refusal, remarks, nearest, last_rank));
    }

    let (mut layer2, mut withheld, mut clashes) = (BTreeMap::new(), Vec::with_capacity(vips.len()), Vec::new());
    let (mut candidacies, mut new) = (Vec::new(), BTreeSet::new());
    let of_eips = judge.own_interfaces();
    let mut interfaces: BTreeSet<InterfaceName> = of_eips.iter().map(|(_, name)| name.clone()).collect();
    let mut to_report: Vec<(IpAddr, Cause)> = Vec::new();
    let is_current = |n: usize| candidates.nodes.get(n).is_some_and(|c| !health::may_replace(view, c.name));
    let with_api_server = NodeSet::filtered(candidates.nodes.len(), is_current);
    let elected = vip_candidates.iter().zip(elect(&vip_candidates, &candidates));
    for ((vip, refusal, remarks, nearest, last_rank), (vip_candidates, winner)) in judged.into_iter().zip(elected) {
        let candidacy = winner.and_then(|winner| candidacy(vip_candidates, winner, view, &candidates));
        let last_resort = last_rank.map(|rank| Candidacy::LastResort { rank: u32::try_from(rank).unwrap_or(u32::MAX) });
        let candidacy = candidacy.or(last_resort);
        let interface = judge.interface(vip);
        // A vip may be outside every Eip: its Eip was deleted or has other addresses now.
        if let Some(interface) = interface.filter(|interface| !interfaces.contains(*interface)) {
            interfaces.insert(interface.clone());
        }
        // A node that hands over may have no suitable interface any more. It stays on the present one.
        let present = memory.answering.get(&vip.address);
        let on = if candidacy == Some(Candidacy::HandsOver) {
            // No node on another LAN would take the offer.
            present.or(interface).filter(|on| !judge.is_on_other_lan(vip, on))
        } else {
            interface
        };
        new.extend(candidacy.filter(|_| vip.is_new).map(|_| vip.address));
        candidacies.extend(candidacy.zip(on).map(|(candidacy, on)| (vip.address, (on.clone(), candidacy))));
        let is_own = winner.is_some() && winner == candidates.own;
        let reporters = nearest.as_ref().unwrap_or(&candidates.all);
        let reports = is_own || winner.is_none() && reports_for(reporters, vip.address, &candidates, view);
        if reports {
            clashes.extend(vip.clashes.iter().map(|clash| (vip.address, clash.clone())));
        }
        let spec = if is_own { interface.zip(vip.eip.as_ref()) } else { None };
        if let Some((interface, eip)) = spec {
            let (interface, service, eip) = (interface.clone(), vip.service.id.clone(), eip.name.clone());
            layer2.insert(vip.address, Layer2Spec { interface, service, eip, remarks: remarks.into_iter().collect() });
        } else {
            let owner = view.owners.get(&vip.address);
            let tested = view.wrong_answers.get(&vip.address).map(Cause::of_wrong_answers);
            // An owner without the API server cannot report its vips.
            let stale = owner.filter(|owner| health::may_replace(view, owner));
            let tested = tested.or(stale
                .filter(|_| reports_for(&with_api_server, vip.address, &candidates, view))
                .map(|node| Cause::OwnerCutOff { node: node.clone() }));
            let is_reported = reports || tested.is_some();
            let reason = tested.or(refusal).unwrap_or_else(|| reason_of_other_owner(&candidates, winner, owner));
            to_report.extend(is_reported.then(|| (vip.address, reason.clone())));
            withheld.push((vip.address, reason));
        }
    }
    to_report.extend(clashes.iter().cloned());
    let in_layer2 =
        |vip: IpAddr| vip_candidates.binary_search_by_key(&vip, |of| of.vip).ok().map(|n| &vip_candidates[n]);
    let is_routed = |vip: &&Vip<'_>| vip.in_bgp() && !waits_for_probe(vip, in_layer2(vip.address), view, memory);
    let mut outcome = bgp::plan(vips.iter().filter(is_routed), snapshot, view, memory, now);
    let wake_at = [next_change(snapshot, view, memory, now), outcome.wake_at].into_iter().flatten().min();
    let (advertised, unsent) = outcome.plan.sent(view, snapshot.nodes.get(&view.node).map(Arc::as_ref));
    to_report.extend(unsent);
    // One node reports a reason that all nodes have.
    let is_reported = |(vip, reason): &(&IpAddr, &Cause)| {
        outcome.reported.contains(vip)
            || reason.is_of_all_nodes() && reports_for(&candidates.all, **vip, &candidates, view)
    };
    // Layer 2 has reported the reasons that both protocols have.
    outcome.withheld.retain(|vip, reason| in_layer2(*vip).is_none() || WithheldVip::is_of_bgp(reason.reason().name()));
    to_report.extend(outcome.withheld.iter().filter(is_reported).map(|(vip, reason)| (*vip, reason.clone())));
    withheld.extend(outcome.withheld.into_iter().filter(|(vip, _)| in_layer2(*vip).is_none()));
    let bgp = outcome.plan;
    let report = report(snapshot, view, &bgp, &advertised, to_report, vips);
    // A map is built much faster from a sorted list than by single inserts.
    let (candidacies, withheld) = (BTreeMap::from_iter(candidacies), BTreeMap::from_iter(withheld));
    let arrivals = arrivals(&of_eips, &bgp, view);
    Announcements { layer2, candidacies, new, interfaces, arrivals, bgp, withheld, clashes, report, wake_at }
}

/// True if BGP waits until a node has probed a new vip in Layer 2. A route would take the traffic of another host with this address.
///
/// If no node may answer for the vip, none can probe it. A node on another LAN hears no owner, and waits until the vip is no longer new.
fn waits_for_probe(vip: &Vip<'_>, in_layer2: Option<&VipCandidates>, view: &LocalView, memory: &Memory) -> bool {
    vip.is_new
        && in_layer2.is_some_and(|of| !of.nodes.is_empty())
        && !view.owners.contains_key(&vip.address)
        && !memory.advertised.contains(&vip.address)
}

/// How this node takes part in the election. `None` if another node owns the vip, or if this node may not announce the vip.
fn candidacy(vip: &VipCandidates, elected: usize, view: &LocalView, candidates: &Candidates<'_>) -> Option<Candidacy> {
    let owner = view.owners.get(&vip.vip);
    let rank = if candidates.own == Some(elected) {
        0
    } else if owner == Some(&view.node) {
        return Some(Candidacy::HandsOver);
    } else {
        rank(vip, candidates.own.filter(|own| vip.owner.is_none() && vip.nodes.contains(*own))?, elected, candidates)
    };
    let replaces = owner.is_some_and(|owner| health::may_replace(view, owner));
    Some(if replaces { Candidacy::Replaces { rank } } else { Candidacy::Candidate { rank } })
}

/// The reason if another node owns the vip or is elected to own it.
fn reason_of_other_owner(candidates: &Candidates<'_>, winner: Option<usize>, owner: Option<&NodeName>) -> Cause {
    match winner.and_then(|n| candidates.nodes.get(n)).map(|c| c.name) {
        Some(node) if Some(node) == owner => Cause::OwnedElsewhere { node: node.clone() },
        Some(node) => Cause::ElectedElsewhere { node: node.clone() },
        None => Cause::SpeakerNotReady,
    }
}

/// The time at which a node reaches [`NOT_READY_FOR`] or [`DISCONNECTED_FOR`].
fn next_change(snapshot: &Snapshot, view: &LocalView, memory: &Memory, now: Timestamp) -> Option<Timestamp> {
    let since = snapshot.nodes.values().filter(|n| !n.ready).filter_map(|n| memory.not_ready_since.get(&n.name));
    let disconnected = memory.disconnected_since.values().flatten().map(|since| *since + DISCONNECTED_FOR);
    since
        .map(|since| *since + NOT_READY_FOR)
        .chain(disconnected)
        .chain(health::next_change(view))
        .filter(|at| *at > now)
        .min()
}

#[cfg(test)]
mod properties;
#[cfg(test)]
mod tests;
