//! One round of a speaker: it updates the memory and decides.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Eip, ExcludeLabel, InterfaceChoice, NodeName, Timestamp};

use crate::common_inputs::Common;
use crate::decide::{DecisionMemo, decide_on};
use crate::decision_inputs::Inputs;
use crate::owners::Owners;
use crate::takeover::{Takeover, possibly_answered_here};
use crate::vips::{Vip, VipMap, Vips};
use crate::{Announcements, FullSnapshot, LocalView, Memory, ProxyProbe, Snapshot, health, kube_proxy};

/// The result of [`step()`]: the whole desired state of this node, which replaces that of the last round.
///
/// Crate `speaker-core` passes the candidacies to crate `membership`, and shares the value with the BGP sessions and
/// the nftables rules. A `Step` alone allows no answer in Layer 2, because the node must claim the vip first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    pub announcements: Announcements,
    /// The probes for kube-proxy on this node. The caller repeats each until the answer is yes, and puts the answers
    /// into [`LocalView::proxy_answers`].
    pub probes: BTreeSet<ProxyProbe>,
    pub owners: Arc<Owners>,
    /// The setting that this round has used.
    pub exclude_label: ExcludeLabel,
    /// The `can_reach:` targets in the Eips of the vips, including deleted Eips. See [`can_reach_targets`].
    pub targets_of_vips: BTreeSet<IpAddr>,
    /// When the next round is due if nothing changes before.
    pub wake_at: Option<Timestamp>,
}

/// [`step()`] with empty memos.
#[must_use]
pub fn full_step(snapshot: &Snapshot, view: &LocalView, memory: &mut Memory, now: Timestamp) -> Step {
    step(snapshot, &Vips::of(snapshot), view, memory, &mut DecisionMemo::default(), now)
}

/// Decides what this node announces now, and updates `memory` for the next decision. `vips` are those of the snapshot.
#[must_use]
pub fn step(
    snapshot: &Snapshot,
    vips: &Vips,
    view: &LocalView,
    memory: &mut Memory,
    memo: &mut DecisionMemo,
    now: Timestamp,
) -> Step {
    let (awaited, vips) = (&vips.awaited, vips.with_deleted_eips(memory.vips.as_ref(), snapshot));
    health::remember_reallocations(&vips, view, memory, now);
    memory.vips = Some(vips.clone());
    remember_node_conditions(snapshot, memory, now);
    remember_exclusion(snapshot, view, memory);
    memory.data_path_changes.update(snapshot, view, now);
    memory.boot = memory.boot.and_then(|boot| boot.advanced(snapshot, view, now));
    memory.takeover = memory.takeover.advanced(snapshot, now);
    memory.restarts.update(snapshot, view, memory.follows_another, now);
    let common = &Common::new(snapshot, view, memory, now);
    let probes = kube_proxy::update_waits(&vips, common, view, memory, now);
    memory.follows_another = false;

    let mut announcements = decide_on(&Inputs { vips: &vips, snapshot, view, memory, now, common }, memo);
    announcements.report.bgp.kept = memory.restarts.kept_by_routers(&announcements.bgp, view);
    remember_routes(&announcements, memory);
    memory.sessions.clone_from(&announcements.bgp.sessions);

    let owners = update_owners(&vips, awaited, &announcements, snapshot, view, memory, now);
    announcements.report.recently_owned =
        owners.all().filter(|(_, node)| **node == view.node).map(|(vip, _)| vip).collect();

    let boot_ends_at = memory.boot.and_then(|boot| boot.ends_at);
    let deadlines = [
        announcements.wake_at,
        memory.kube_proxy_due(now),
        memory.data_path_changes.due(),
        memory.restarts.due,
        boot_ends_at,
        memory.takeover.ends_at(),
        owners.next_change(),
    ];
    let targets_of_vips = vips.values().filter_map(|vip| can_reach_target(vip.eip.as_deref()?)).collect();
    let wake_at = deadlines.into_iter().flatten().min();
    Step { announcements, probes, owners, exclude_label: view.exclude_label, targets_of_vips, wake_at }
}

/// The addresses whose routes the caller looks up for [`LocalView::can_reach`]. The target of a deleted Eip stays among
/// them while a vip has the settings of that Eip.
#[must_use]
pub fn can_reach_targets(snapshot: &FullSnapshot, last: Option<&Step>) -> BTreeSet<IpAddr> {
    let mut targets = last.map_or_default(|step| step.targets_of_vips.clone());
    targets.extend(snapshot.eips.values().filter_map(|eip| can_reach_target(eip)));
    targets
}

fn can_reach_target(eip: &Eip) -> Option<IpAddr> {
    if let InterfaceChoice::CanReach(target) = eip.interface { Some(target) } else { None }
}

fn update_owners(
    vips: &VipMap,
    awaited: &[Vip],
    decided: &Announcements,
    snapshot: &Snapshot,
    view: &LocalView,
    memory: &mut Memory,
    now: Timestamp,
) -> Arc<Owners> {
    let owners = if memory.takeover == Takeover::Awaited {
        Owners::of_node(
            possibly_answered_here(vips.values().map(Arc::as_ref), &decided.interfaces, snapshot, view),
            &view.node,
        )
    } else {
        let before = memory.owners.take().unwrap_or_else(|| Arc::new(Owners::reported(snapshot, &view.node)));
        let awaited = possibly_answered_here(awaited.iter(), &decided.interfaces, snapshot, view);
        before.updated(vips, &awaited, view, now)
    };
    Arc::clone(memory.owners.insert(Arc::new(owners)))
}

fn remember_exclusion(snapshot: &Snapshot, view: &LocalView, memory: &mut Memory) {
    let Some(node) = snapshot.nodes.get(&view.node) else { return };
    let is_excluded = view.exclude_label.makes_last_resort(node);
    if is_excluded && memory.was_included {
        memory.excluded_vips = memory.answering.keys().copied().collect();
    }
    memory.excluded_vips.retain(|vip| is_excluded && memory.answering.contains_key(vip));
    memory.was_included = !is_excluded;
}

fn remember_routes(announcements: &Announcements, memory: &mut Memory) {
    let routes = &announcements.bgp.vips;
    memory.advertised = routes.keys().copied().collect();
    let ending = routes.iter().filter_map(|(vip, route)| Some((*vip, route.withdraw_at?)));
    (memory.kept_for_pods, memory.leaving) = ending.partition(|(vip, _)| routes[vip].is_pod_replaced);
}

/// Records since when nodes are NotReady or without network, and forgets nodes that no longer exist.
fn remember_node_conditions(snapshot: &Snapshot, memory: &mut Memory, now: Timestamp) {
    let since = |name: &NodeName| memory.not_ready_since.get(name).copied().unwrap_or(now);
    let not_ready = snapshot.nodes.values().filter(|node| !node.ready);
    memory.not_ready_since = not_ready.map(|node| (node.name.clone(), since(&node.name))).collect();

    let before = std::mem::take(&mut memory.disconnected_since);
    for node in snapshot.nodes.values() {
        // A node whose network has never worked gets no entry.
        if !node.network_unavailable {
            memory.disconnected_since.insert(node.name.clone(), None);
        } else if let Some(since) = before.get(&node.name) {
            memory.disconnected_since.insert(node.name.clone(), Some(since.unwrap_or(now)));
        }
    }
}

#[cfg(test)]
mod tests;
