//! Carries out the controller's writes.

use ironlb_controller_core::Action;
use ironlb_k8s::Writer;
use ironlb_model::{Event, EventType, Issue, Reason, WriteOutcome};

/// Carries out an action. `reconcile.rs` sends the Events.
pub(crate) async fn act(writer: &Writer, action: Action) -> WriteOutcome {
    match action {
        Action::PatchService(patch) => writer.patch_service(&patch).await,
        Action::PatchEip(patch) => writer.patch_eip(&patch).await,
        Action::PatchObject(patch) => writer.patch_bgp_object(&patch).await,
        Action::RemoveFinalizer { object, version } => writer.remove_finalizer(&object, version).await,
        Action::DeleteSpeaker(node) => writer.delete_speaker(&node).await,
        Action::Emit(event) => {
            let message = format!("an Event cannot be sent as an object write ({})", event.reason);
            WriteOutcome::Refused { code: 0, message }
        }
    }
}

pub(crate) fn unreadable_event(issue: Issue, uid: String) -> Event {
    let Issue { object, message, .. } = issue;
    Event { object, uid, kind: EventType::Warning, reason: Reason::InvalidField.name(), message }
}
