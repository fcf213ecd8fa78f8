//! The findings during a migration from OpenELB. The steps are those of `docs/migration-from-openelb.md`.

use ironlb_model::{Part, Reason, Severity, Snapshot};

use crate::finding::{Findings, Installation, ObjectFinding};

const NO_SESSION: &str = "Check that the router has this node as a neighbor before you remove OpenELB. OpenELB also \
    advertises nodes without a session, but with ironlb each node needs its own. OpenELB 0.5 connects only from the \
    nodes of its manager, so with it this warning stays after you have added the neighbors.";

const ROUTER_ID: &str = "Remove `spec.routerId` from the BgpConf, but only after the migration, because OpenELB loses \
    its routes when a BgpConf changes.";

/// What the user must do next.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Step {
    Install,
    RemoveWorkloads,
    /// ironlb has taken over, and OpenELB's speakers still run without their DaemonSet.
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
            // Without ironlb, only the specs of the objects can be judged.
            (Self::Install, reason) => !matches!(
                reason,
                Forbidden | RequestFailed | InvalidField | FieldIgnored | EipOverlap | DuplicateRouterId
            ),
            // OpenELB's speakers remove ironlb's conditions with each write.
            (_, StatusNotWritten) => true,
            (Self::RemoveWorkloads, reason) => matches!(reason, OpenElbRunning | NotYetAnnounced | NoBgpPeer),
            (Self::DeletePods, MultipleResponders | NotYetAnnounced) => true,
            // OpenELB still advertises these Services. A session that is down on another node has its own finding.
            (Self::DeletePods, reason) => {
                matches!(reason, BgpSessionDown | NoLocalEndpoint) && finding.object.starts_with("Service ")
            }
        }
    }
}

/// Replaces the expected effects of a migration with one warning that names its next step.
pub(super) fn adapt_to_migration(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    let Some(step) = Step::next(snapshot, ironlb) else { return };
    found.0.retain(|finding| !step.expects(finding));
    for finding in found.0.iter_mut().filter(|finding| finding.reason == Reason::DuplicateRouterId) {
        *finding = warning(finding.reason, &finding.object, &finding.message, ROUTER_ID);
    }

    let mut objects = snapshot.openelb.clone();
    if objects.is_empty() {
        objects.extend(ironlb.openelb_pods.values().map(|pod| format!("Pod {pod}")));
    } else {
        check_sessions(snapshot, found);
    }
    found.0.extend(objects.iter().map(|object| warning(Reason::OpenElbRunning, object, "", step.advice())));
}

/// Only OpenELB's status is read, because a connection to the router could end OpenELB's session.
fn check_sessions(snapshot: &Snapshot, found: &mut Findings) {
    for peer in snapshot.bgp_peers.values() {
        let Some(peering) = peer.peering.as_ref().filter(|peering| !peering.admin_down) else { continue };
        for node in snapshot.nodes.values().filter(|node| peering.selects(node)) {
            if peer.nodes.listed.get(&node.name).is_none_or(|session| session.state != "ESTABLISHED") {
                let object = format!("{} to BgpPeer {}", node.name, peer.name);
                found.0.push(warning(Reason::BgpSessionDown, &object, "OpenELB's status shows no session", NO_SESSION));
            }
        }
    }
}

fn warning(reason: Reason, object: &str, message: &str, fix: &str) -> ObjectFinding {
    ObjectFinding {
        severity: Severity::Warning,
        fix: fix.to_owned(),
        ..ObjectFinding::new(reason.name(), object, message)
    }
}
