//! The answer of `ironlb explain`: the decision on one Service, and what led to it.
//!
//! This file has no rules. The functions that decide also make the explanation, so it always agrees with the
//! controller.

mod peers;
mod silent;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ironlb_ipam::{AddressConflict, AddressSearch, Overlay, Plan, Verdict, Vip, plan, trace};
use ironlb_model::{
    Condition, Endpoints, ExcludeLabel, InterfaceName, Issue, NodeName, ObjectRef, Port, SelectionRule, Service,
    ServiceId, Snapshot, Taken, WithheldVip,
};

pub use self::peers::PeerResult;
use crate::announcers::Announcers;
use crate::failed_nodes::pods_on_failed_nodes;
use crate::failover::why_no_failover;
use crate::maintenance::{bgp_advice, handovers};
use crate::obstacle::{Obstacle, preferred_nodes};
use crate::service::{visible_conditions, visible_overlay};

/// The decision on one Service, and the facts behind it.
///
/// [`explain()`] makes it for `ironlb explain`, from a plan of its own. That plan lacks most of the controller's
/// memory, so a pending Service may get another address than `verdict` shows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Explanation {
    pub service: Arc<Service>,
    /// The rule that decides whether the Service is ours. It has no effect on a Service that is being deleted.
    pub rule: SelectionRule,
    pub verdict: Verdict,
    /// The search for an address, for each family that the Service needs. Empty if the Service is not ours.
    pub families: Vec<AddressSearch>,
    /// The vips of the verdict.
    pub vips: Vec<VipReport>,
    /// The state of the Service, in the form of its conditions. Empty if the Service is not ours, or while OpenELB
    /// runs.
    pub conditions: Vec<Condition>,
    pub endpoints: Option<Arc<Endpoints>>,
    /// `targetPort` of each port. No decision needs it, so it is empty until the caller has read it.
    pub target_ports: BTreeMap<Port, String>,
    /// Names the nodes of the pods, if all of them seem to be down.
    pub pods_on_failed_nodes: Option<String>,
    /// Mistakes in this Service and in the Eips.
    pub issues: Vec<Issue>,
}

/// The part of an [`Explanation`] about one address: which nodes announce it, and why the others do not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VipReport {
    pub vip: Vip,
    /// The other Services whose status shows the address.
    pub others: Vec<ServiceId>,
    pub answering: Vec<(NodeName, InterfaceName)>,
    /// The nodes that the Eip prefers as owners, best first.
    pub preferred: Vec<Vec<NodeName>>,
    /// When and why these nodes took the vip.
    pub taken: Vec<(NodeName, Taken)>,
    /// The nodes that advertise the vip in BGP, with the BgpPeers that may have the route.
    pub advertising: Vec<(NodeName, BTreeSet<String>)>,
    /// What each BgpPeer gets.
    pub peers: Vec<PeerResult>,
    /// The nodes that report why they do not announce the vip.
    pub withheld: Vec<(NodeName, WithheldVip)>,
    /// The nodes that do not announce the vip and do not report why. The reason comes from the objects.
    pub silent: Vec<(NodeName, Obstacle)>,
    pub conflict: Option<AddressConflict>,
    /// What to do about each cordoned or drained node that still announces the vip.
    pub before_reboot: Vec<String>,
    /// Why no other node can take the vip over, if the cause is the interfaces of the nodes.
    pub no_failover: Option<String>,
}

/// Explains the decision on one Service. `None` if the Service does not exist.
///
/// This function does not know the memory of the controller. It uses only the part that the conditions show.
#[must_use]
pub fn explain(snapshot: &Snapshot, id: &ServiceId) -> Option<Explanation> {
    explain_with(snapshot, id, ExcludeLabel::default())
}

/// As [`explain()`], for speakers with this setting.
#[must_use]
pub fn explain_with(snapshot: &Snapshot, id: &ServiceId, exclude_label: ExcludeLabel) -> Option<Explanation> {
    let overlay = visible_overlay(snapshot);
    let (plan, families) = trace(snapshot, &overlay, id);
    let explanation = explanation(id, snapshot, &plan, &overlay, &Announcers::new(snapshot), exclude_label)?;
    Some(Explanation { families, ..explanation })
}

/// Explains these Services from one plan. [`Explanation::families`] stays empty, because it needs a plan for each.
#[must_use]
pub fn explain_without_searches(
    snapshot: &Snapshot,
    ids: &[ServiceId],
    exclude_label: ExcludeLabel,
) -> Vec<Explanation> {
    let overlay = visible_overlay(snapshot);
    let (plan, announcers) = (plan(snapshot, &overlay), Announcers::new(snapshot));
    ids.iter().filter_map(|id| explanation(id, snapshot, &plan, &overlay, &announcers, exclude_label)).collect()
}

fn explanation(
    id: &ServiceId,
    snapshot: &Snapshot,
    plan: &Plan,
    overlay: &Overlay,
    announcers: &Announcers<'_>,
    exclude_label: ExcludeLabel,
) -> Option<Explanation> {
    let service = Arc::clone(snapshot.services.get(id)?);
    let verdict = plan.verdict(id)?.clone();
    let is_ours = verdict.ours.is_ok();

    let vips = verdict
        .vips
        .iter()
        .map(|vip| vip_report(vip, snapshot, &service, announcers, overlay, exclude_label))
        .collect();
    let mut conditions = Vec::new();
    // While OpenELB runs, ironlb only observes.
    if is_ours && snapshot.openelb.is_empty() {
        let (assigned, announced) = visible_conditions(&service, &verdict, announcers);
        conditions.push(assigned);
        conditions.extend(announced);
    }

    let (rule, _) = snapshot.settings.judge(&service);
    let is_of_interest = |issue: &&Issue| match &issue.object {
        ObjectRef::Service(of) => of == id,
        ObjectRef::Eip(_) => is_ours,
        _ => false,
    };
    Some(Explanation {
        rule,
        families: Vec::new(),
        vips,
        conditions,
        endpoints: snapshot.endpoints.get(id).cloned(),
        target_ports: BTreeMap::new(),
        pods_on_failed_nodes: pods_on_failed_nodes(snapshot, id),
        issues: snapshot.issues.iter().filter(is_of_interest).cloned().collect(),
        verdict,
        service,
    })
}

fn vip_report(
    vip: &Vip,
    snapshot: &Snapshot,
    service: &Service,
    announcers: &Announcers<'_>,
    overlay: &Overlay,
    exclude_label: ExcludeLabel,
) -> VipReport {
    let holders = snapshot.services.values().filter(|other| other.addresses().any(|held| held == vip.address));
    let answering = announcers.answering(vip.address);
    let taken = |node: &NodeName| announcers.taken(vip.address, node).cloned();
    VipReport {
        others: holders.filter(|other| other.id != service.id).map(|other| other.id.clone()).collect(),
        taken: answering.iter().filter_map(|(node, _)| Some((node.clone(), taken(node)?))).collect(),
        silent: silent::nodes(snapshot, vip, service, announcers),
        preferred: announcers.causes.eip(vip).map_or_default(|eip| preferred_nodes(snapshot, eip)),
        answering,
        advertising: announcers.advertising(vip),
        peers: peers::results(snapshot, vip, announcers),
        withheld: announcers.withheld(vip.address),
        conflict: overlay.conflicts.get(&vip.address).cloned(),
        before_reboot: before_reboot(snapshot, vip, announcers, exclude_label),
        no_failover: announcers
            .causes
            .eip(vip)
            .and_then(|eip| why_no_failover(snapshot, eip, vip.address, exclude_label)),
        vip: vip.clone(),
    }
}

fn before_reboot(
    snapshot: &Snapshot,
    vip: &Vip,
    announcers: &Announcers<'_>,
    exclude_label: ExcludeLabel,
) -> Vec<String> {
    let address = vip.address;
    let mut steps = Vec::new();
    for (name, _) in announcers.answering(address) {
        let Some(node) = snapshot.nodes.get(&name).filter(|node| node.is_in_maintenance()) else {
            continue;
        };
        let Some(report) = snapshot.speakers.get(&name) else { continue };
        for (handover, vips) in handovers(snapshot, report, exclude_label) {
            if vips.contains(&address) {
                steps.push(format!("node {name} keeps {address}; {}", handover.advice(node.drain.is_some(), &name)));
            }
        }
    }
    for (name, _) in announcers.advertising(vip) {
        if let Some(advice) = snapshot.nodes.get(&name).and_then(|node| bgp_advice(node, &name)) {
            steps.push(format!("node {name} still advertises {address}; {advice}"));
        }
    }
    steps
}

#[cfg(test)]
mod tests;
