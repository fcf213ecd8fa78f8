//! During a migration, some findings are normal, and their usual fixes would cause an outage.

mod metallb;
mod openelb;

use ironlb_model::{ObjectRef, Part, Reason, Severity, Snapshot};

use super::bgp::is_misconfigured;
use crate::finding::{Findings, Installation, ObjectFinding, Subject};

const KEEP_PODS: &str = "Do not delete these pods yet, because they may announce addresses that ironlb does not. The \
    hand-over normally takes a few seconds. If this warning stays, fix the other findings.";

/// Replaces the expected effects of a migration with one warning that names its next step.
pub(super) fn replace_expected_findings(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    openelb::replace_expected_findings(snapshot, ironlb, found);
    metallb::replace_expected_findings(snapshot, ironlb, found);
}

/// True if the finding is normal after the hand-over, while the speakers of the former load balancer still run.
fn is_caused_by_old_speakers(finding: &ObjectFinding) -> bool {
    match finding.reason {
        Reason::MultipleResponders | Reason::WrongResponder | Reason::NotYetAnnounced => true,
        // These speakers still advertise the Service. A session that is down on another node has its own finding.
        Reason::BgpSessionDown | Reason::NoLocalEndpoint => finding.subject.service().is_some(),
        _ => false,
    }
}

/// The warning about a speaker pod of the former load balancer. It advises `deletion` only after a complete hand-over.
fn old_pod(
    snapshot: &Snapshot,
    ironlb: &Installation,
    unexpected: &[ObjectFinding],
    reason: Reason,
    pod: &str,
    deletion: &str,
) -> ObjectFinding {
    let object = format!("Pod {pod}");
    match why_not_taken_over(snapshot, ironlb, unexpected) {
        Some(cause) => warning(reason, object, &cause, KEEP_PODS),
        None => warning(reason, object, "", deletion),
    }
}

fn why_not_taken_over(snapshot: &Snapshot, ironlb: &Installation, unexpected: &[ObjectFinding]) -> Option<String> {
    if !ironlb.has(&[Part::Services, Part::Speakers]) {
        return Some("the Services or the Speakers could not be read".to_owned());
    }
    if !snapshot.speakers.values().any(|report| report.ready) {
        return Some("no speaker of ironlb is ready".to_owned());
    }
    for report in snapshot.speakers.values().filter(|report| report.ready) {
        if let Some(peer) = report.bgp.refused.keys().find(|peer| is_misconfigured(snapshot, report, peer)) {
            return Some(format!("ironlb cannot open the session of node {} with BgpPeer {peer}", report.node));
        }
    }
    if let Some((address, service)) = snapshot.foreign_addresses().next() {
        return Some(format!("ironlb has not taken over {address} of Service {}", service.id));
    }
    let error = unexpected.iter().find(|finding| may_prevent_announcement(snapshot, finding))?;
    Some(format!("{} has the error {}", error.subject, error.name))
}

/// True for an error of ironlb's configuration, of a speaker or its session, or of a Service with an address.
fn may_prevent_announcement(snapshot: &Snapshot, finding: &ObjectFinding) -> bool {
    // Without endpoints, the old speakers cannot serve the address either.
    if finding.severity != Severity::Error || finding.reason == Reason::NoEndpoints {
        return false;
    }
    // A node has these findings only after its old speaker is gone. The next node would probably fail in the same way.
    if matches!(finding.reason, Reason::BgpSessionDown | Reason::BfdDown | Reason::BgpListenFailed) {
        return true;
    }
    // The errors of a node's sessions end with the report of its speaker.
    if finding.reason == Reason::SpeakerNotReady {
        return true;
    }
    if finding.is_condition
        && let Some(id) = finding.subject.service()
    {
        return snapshot.services.get(id).is_some_and(|service| service.has_address());
    }
    matches!(finding.subject, Subject::Object(ObjectRef::Eip(_) | ObjectRef::BgpConf(_) | ObjectRef::BgpPeer(_)))
}

fn warning(reason: Reason, subject: impl Into<Subject>, message: &str, fix: &str) -> ObjectFinding {
    ObjectFinding {
        severity: Severity::Warning,
        fix: fix.to_owned(),
        ..ObjectFinding::new(reason.name(), subject, message)
    }
}
