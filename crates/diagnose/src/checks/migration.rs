//! During a migration, some findings are normal, and their usual fixes would cause an outage.

mod metallb;
mod openelb;

use ironlb_model::{Reason, Severity, Snapshot};

use crate::finding::{Findings, Installation, ObjectFinding};

/// Replaces the expected effects of a migration with one warning that names its next step.
pub(super) fn adapt(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    openelb::adapt(snapshot, ironlb, found);
    metallb::adapt(snapshot, ironlb, found);
}

/// True if the finding is normal after the hand-over, while the speakers of the former load balancer still run.
fn is_caused_by_old_speakers(finding: &ObjectFinding) -> bool {
    match finding.reason {
        Reason::MultipleResponders | Reason::NotYetAnnounced => true,
        // These speakers still advertise the Service. A session that is down on another node has its own finding.
        Reason::BgpSessionDown | Reason::NoLocalEndpoint => finding.object.starts_with("Service "),
        _ => false,
    }
}

fn warning(reason: Reason, object: &str, message: &str, fix: &str) -> ObjectFinding {
    ObjectFinding {
        severity: Severity::Warning,
        fix: fix.to_owned(),
        ..ObjectFinding::new(reason.name(), object, message)
    }
}
