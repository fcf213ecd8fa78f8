//! The findings during a migration from OpenELB. The steps are those of `docs/migration-from-openelb.md`.

use ironlb_ipam::{NotOurs, check_ours, exposed_by_take_over};
use ironlb_model::well_known::annotation::{OPT_IN, OPT_IN_VALUE};
use ironlb_model::{ObjectRef, Part, Reason, Severity, Snapshot};

use super::{is_caused_by_old_speakers, old_pod, warning};
use crate::finding::{Findings, Installation, ObjectFinding, Subject};

const NO_SESSION: &str = "Check that the router has this node as a neighbor before you remove OpenELB. OpenELB also \
    advertises nodes without a session, but with ironlb each node needs its own. OpenELB 0.5 connects only from the \
    nodes of its manager, so with it this warning stays after you have added the neighbors.";

const ROUTER_ID: &str = "Remove `spec.routerId` from the BgpConf, but only after the migration, because OpenELB loses \
    its routes when a BgpConf changes.";

const KEEP_SELECTION: &str = "If ironlb should serve the Service, correct its annotation or class. Keep the chart value \
    `serviceSelection: annotated`, so that no other Service is exposed.";

const EXPOSED: &str = "pending, and OpenELB ignores it, but ironlb will give it an address when it takes over";

const CHOOSE_SELECTION: &str = "To leave these Services pending, set the chart value `serviceSelection: annotated` \
    before you remove OpenELB.";

/// What the user must do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Install,
    RemoveWorkloads,
    /// OpenELB's speakers still run without their DaemonSet.
    DeletePods,
}

impl Step {
    fn next(snapshot: &Snapshot, ironlb: &Installation) -> Option<Self> {
        let has_only_pods = snapshot.openelb.is_empty();
        if has_only_pods && (ironlb.openelb_pods.is_empty() || !snapshot.late_openelb.is_empty()) {
            None
        } else if ironlb.controller.is_none() && ironlb.has(&[Part::Controller]) {
            Some(Self::Install)
        } else if has_only_pods {
            Some(Self::DeletePods)
        } else {
            Some(Self::RemoveWorkloads)
        }
    }

    fn advice(self) -> &'static str {
        match self {
            Self::Install => {
                "Remove nothing yet. Finish the checks in step 1 of the guide, and then install ironlb (step 2)."
            }
            Self::RemoveWorkloads => {
                "Review any other findings. Then remove OpenELB in the order of step 3 of the guide, but keep its CRDs."
            }
            Self::DeletePods => {
                "ironlb has taken over. Delete OpenELB's remaining pods one at a time (step 3 of the guide). Then \
                 verify the migration, and remove the rest of OpenELB (step 4)."
            }
        }
    }

    /// True if the finding is normal until this step is done, so that the user must not try to fix it.
    fn expects(self, finding: &ObjectFinding) -> bool {
        use Reason::*;
        match (self, finding.reason) {
            // The hand-over would close the addresses of such a Service.
            (_, SourceRangesIncomplete) => finding.severity == Severity::Error,
            // Without ironlb, only the specs of the objects can be judged.
            (Self::Install, reason) => !matches!(
                reason,
                Forbidden | RequestFailed | InvalidField | FieldIgnored | EipOverlap | DuplicateRouterId
            ),
            // OpenELB's speakers remove ironlb's conditions with each write.
            (_, StatusNotWritten) => true,
            (Self::RemoveWorkloads, reason) => matches!(reason, OpenElbRunning | NotYetAnnounced | NoBgpPeer),
            // The reports of the speakers name the deleted workloads for some more seconds.
            (Self::DeletePods, reason) => reason == OpenElbRunning || is_caused_by_old_speakers(finding),
        }
    }
}

pub(super) fn replace_expected_findings(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    let Some(step) = Step::next(snapshot, ironlb) else { return };
    found.0.retain(|finding| !step.expects(finding));
    for finding in found.0.iter_mut().filter(|finding| finding.reason == Reason::DuplicateRouterId) {
        *finding = warning(finding.reason, finding.subject.clone(), &finding.message, ROUTER_ID);
    }
    adapt_unselected_services(snapshot, found);

    if step == Step::DeletePods {
        for pod in ironlb.openelb_pods.values() {
            found.0.push(old_pod(snapshot, ironlb, &found.0, Reason::OpenElbRunning, pod, step.advice()));
        }
        return;
    }

    if step == Step::RemoveWorkloads && ironlb.has(&[Part::Controller]) {
        for id in exposed_by_take_over(snapshot) {
            found.0.push(warning(Reason::OpenElbRunning, ObjectRef::Service(id.clone()), EXPOSED, CHOOSE_SELECTION));
        }
    }

    let mut objects = snapshot.openelb.clone();
    if objects.is_empty() {
        objects.extend(ironlb.openelb_pods.values().map(|pod| format!("Pod {pod}")));
    } else {
        check_sessions(snapshot, found);
    }
    found.0.extend(objects.into_iter().map(|object| warning(Reason::OpenElbRunning, object, "", step.advice())));
}

/// The usual advice is to serve all Services, which would expose those that OpenELB never served.
fn adapt_unselected_services(snapshot: &Snapshot, found: &mut Findings) {
    for finding in found.0.iter_mut().filter(|one| matches!(one.reason, Reason::NotServed | Reason::ServiceIgnored)) {
        KEEP_SELECTION.clone_into(&mut finding.fix);
        let Some(service) = finding.subject.service().and_then(|id| snapshot.services.get(id)) else { continue };
        if check_ours(service, &snapshot.settings) != Err(NotOurs::NotAnnotated) {
            continue;
        }
        finding.message = format!("it lacks the annotation {OPT_IN}: {OPT_IN_VALUE}");
        // A Service with an address would lose its announcement, so that stays an error.
        if !service.has_address() {
            finding.severity = Severity::Warning;
        }
    }
}

/// Only OpenELB's status is read, because a connection to the router could end OpenELB's session.
fn check_sessions(snapshot: &Snapshot, found: &mut Findings) {
    for peer in snapshot.bgp_peers.values() {
        let Some(peering) = peer.peering.as_ref().filter(|peering| !peering.admin_down) else { continue };
        for node in snapshot.nodes.values().filter(|node| peering.selects(node)) {
            if peer.nodes.listed.get(&node.name).is_none_or(|session| session.state != "ESTABLISHED") {
                let object = Subject::Session { node: node.name.clone(), peer: peer.name.clone() };
                found.0.push(warning(Reason::BgpSessionDown, object, "OpenELB's status shows no session", NO_SESSION));
            }
        }
    }
}
