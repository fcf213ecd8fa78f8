//! What this node announces, and why it does not announce the rest.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Candidacy, InterfaceName, SpeakerReport, Timestamp, WithheldVip};

use crate::bgp::{self, BgpDecision, BgpPlan, RouteMemo};
use crate::candidates::{Candidates, DISCONNECTED_FOR, NOT_READY_FOR};
use crate::decision_inputs::Inputs;
use crate::layer2::{self, Layer2Decision, Layer2Spec};
use crate::report::report;
use crate::reporter::reports_for;
use crate::return_path::{Arrivals, arrivals, ipv4_session_interfaces};
use crate::standing::StandingMemo;
use crate::vips::Vip;
use crate::{Gateways, LocalView, Memory, Snapshot, WithholdCause, health};

/// What this node announces, and why it does not announce the rest. It is the main part of a [`Step`](crate::Step).
///
/// A vip with one protocol is in exactly one of `layer2`, `bgp` and `withheld`. A vip with both protocols is in
/// `layer2` or `withheld` by the rules of Layer 2 alone. It may also be in `bgp`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Announcements {
    /// The vips that this node should own in Layer 2.
    pub layer2: BTreeMap<IpAddr, Layer2Spec>,
    /// The vips that this node owns or can claim, and the interface on which it answers. Crate `membership` claims
    /// them.
    pub candidacies: BTreeMap<IpAddr, (InterfaceName, Candidacy)>,
    /// The vips in `candidacies` that no node has announced yet. They are probed first.
    pub new: BTreeSet<IpAddr>,
    /// The new vips that no Service has asked for. This node never takes them over from another host.
    pub unrequested: BTreeSet<IpAddr>,
    /// The vips that this node may own only while no better node does.
    pub last_resort: BTreeSet<IpAddr>,
    /// The new vips that another host uses, by the interface on which this node would answer.
    pub in_conflict: BTreeMap<InterfaceName, BTreeSet<IpAddr>>,
    /// The interfaces of this node on which it could answer for a vip, or for another address of an Eip.
    pub interfaces: BTreeSet<InterfaceName>,
    /// The interfaces on which this node would get packets for the IPv4 vips, whichever node announces them now.
    pub ipv4_interfaces: BTreeSet<InterfaceName>,
    /// Where packets of clients arrive, for [`BadReturnPath`](crate::BadReturnPath).
    pub arrivals: Arrivals,
    pub gateways: Gateways,
    /// What this node does in BGP.
    pub bgp: BgpPlan,
    pub withheld: BTreeMap<IpAddr, WithholdCause>,
    /// Services for which a vip is not announced, because an older Service has the same port on the vip.
    pub clashes: Vec<(IpAddr, WithholdCause)>,
    /// The part of the report that follows from the decision alone.
    pub report: SpeakerReport,
    /// The time at which the decision may change without any other event.
    pub wake_at: Option<Timestamp>,
}

/// The judgments of the last decision. Unlike [`Memory`], an empty one changes no result.
#[derive(Debug, Clone, Default)]
pub struct DecisionMemo {
    layer2: StandingMemo,
    bgp: RouteMemo,
}

#[cfg(test)]
pub(crate) fn decide(snapshot: &Snapshot, view: &LocalView, memory: &Memory, now: Timestamp) -> Announcements {
    let vips = &crate::Vips::of(snapshot).with_deleted_eips(memory.vips.as_ref(), snapshot);
    let common = &crate::common_inputs::Common::new(snapshot, view, memory, now);
    decide_on(&Inputs { vips, snapshot, view, memory, now, common }, &mut DecisionMemo::default())
}

/// Decides for one speaker. Unlike [`step()`](crate::step()), it does not update the memory.
pub(crate) fn decide_on(inputs: &Inputs<'_>, memo: &mut DecisionMemo) -> Announcements {
    let Inputs { vips, snapshot, view, memory, now, common } = *inputs;
    let candidates = Candidates::new(common);
    let mut layer2 = layer2::decide(inputs, &candidates, &mut memo.layer2);
    let routed = vips.values().filter(|vip| vip.in_bgp() && !waits_for_probe(vip, &layer2, view, memory));
    let bgp = bgp::plan(routed.map(|vip| vip.address), inputs, &mut memo.bgp);

    let own_node = snapshot.nodes.get(&view.node).map(Arc::as_ref);
    let (advertised, unsent) = bgp.plan.split_sent_and_unsent(view, own_node);
    let mut to_report = std::mem::take(&mut layer2.to_report);
    to_report.extend(layer2.clashes.iter().cloned());
    to_report.extend(unsent);
    to_report.extend(bgp_causes_to_report(&bgp, &layer2, &candidates));
    for vip in memory.long_waits_for_kube_proxy(now) {
        if layer2.owned.contains_key(&vip) || bgp.withheld.get(&vip) == Some(&WithholdCause::KubeProxyNotReady) {
            to_report.push((vip, WithholdCause::KubeProxyNotReady));
        }
    }

    // Layer 2 alone decides whether a vip with both protocols is withheld.
    let mut withheld = std::mem::take(&mut layer2.withheld);
    withheld.extend(bgp.withheld.into_iter().filter(|(vip, _)| !layer2.covers(*vip)));

    if vips.values().any(|vip| vip.address.is_ipv4() && vip.in_bgp()) {
        layer2.ipv4_interfaces.extend(ipv4_session_interfaces(view));
    }

    Announcements {
        report: report(snapshot, view, &bgp.plan, &advertised, to_report, vips),
        arrivals: arrivals(&layer2.eip_interfaces, &bgp.plan, view),
        gateways: Gateways::plan(vips, &view.interfaces, &layer2.owned, &bgp.plan),
        wake_at: [next_change(snapshot, view, memory, now), bgp.wake_at].into_iter().flatten().min(),
        // A map is built much faster from a sorted list than by single inserts.
        candidacies: BTreeMap::from_iter(layer2.candidacies),
        withheld: BTreeMap::from_iter(withheld),
        layer2: layer2.owned,
        new: layer2.new,
        unrequested: vips.values().filter(|vip| vip.is_new_without_request()).map(|vip| vip.address).collect(),
        last_resort: layer2.last_resort,
        in_conflict: layer2.in_conflict,
        interfaces: layer2.interfaces,
        ipv4_interfaces: layer2.ipv4_interfaces,
        clashes: layer2.clashes,
        bgp: bgp.plan,
    }
}

/// The vips that BGP withholds and that the Speaker of this node shows, each with its cause.
fn bgp_causes_to_report(
    bgp: &BgpDecision,
    layer2: &Layer2Decision,
    candidates: &Candidates<'_>,
) -> Vec<(IpAddr, WithholdCause)> {
    let mut causes = bgp.unserved.clone();
    for (vip, cause) in &bgp.withheld {
        if layer2.covers(*vip) && !WithheldVip::is_of_bgp(cause.reason().name()) {
            // Layer 2 reports the causes that both protocols have.
            continue;
        }

        // Only one node reports a cause that all nodes have.
        let reports_for_all = cause.is_of_all_nodes() && reports_for(&candidates.index.all, *vip, candidates);
        if reports_for_all || bgp.reported.contains(vip) {
            causes.push((*vip, cause.clone()));
        }
    }
    causes
}

/// True if BGP waits until a node has probed a new vip in Layer 2. A route would take the traffic of another host with
/// this address.
///
/// If no node may answer for the vip, none can probe it, so BGP does not wait. But it does wait if the Eip is gone,
/// because the deletion may have ended the probes. A node on another LAN hears no owner, and waits until the vip is no
/// longer new.
fn waits_for_probe(vip: &Vip, layer2: &Layer2Decision, view: &LocalView, memory: &Memory) -> bool {
    vip.is_new
        && layer2.election_of(vip.address).is_some_and(|election| !election.nodes.is_empty() || vip.outlives_eip)
        && !view.owners.contains_key(&vip.address)
        && !memory.advertised.contains(&vip.address)
}

/// The time at which a node reaches [`NOT_READY_FOR`] or [`DISCONNECTED_FOR`].
fn next_change(snapshot: &Snapshot, view: &LocalView, memory: &Memory, now: Timestamp) -> Option<Timestamp> {
    let not_ready = snapshot.nodes.values().filter(|node| !node.ready);
    let not_ready_since = not_ready.filter_map(|node| memory.not_ready_since.get(&node.name));
    let down_at = not_ready_since.map(|since| *since + NOT_READY_FOR);
    let disconnected_at = memory.disconnected_since.values().flatten().map(|since| *since + DISCONNECTED_FOR);

    down_at.chain(disconnected_at).chain(health::next_change(view)).filter(|at| *at > now).min()
}

#[cfg(test)]
mod tests;
