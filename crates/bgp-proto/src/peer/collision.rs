//! Connection collisions: if a peer has two connections, ironlb closes one of them (RFC 4271 §6.8).

use std::time::Duration;

use super::{Peer, Slot};
use crate::fsm::{Event, Fsm, Initiator};
use crate::{DownReason, Negotiated, State};

/// A collision only happens in the first seconds of a session. If a peer that can restart opens a new connection later,
/// it has lost the session. Chosen, because an exchange of OPENs takes a few round trips.
const COLLISION_WINDOW: Duration = Duration::from_secs(3);

impl Peer {
    /// Handles a valid OPEN on the connection in `slot`. If there is a collision, one connection is closed. True if
    /// this connection stays.
    pub(super) fn resolve_collision(&mut self, slot: Slot, negotiated: &Negotiated) -> bool {
        //= https://www.rfc-editor.org/rfc/rfc4271#section-6.8
        //# Upon receipt of an OPEN message, the local system MUST examine all of
        //# its connections that are in the OpenConfirm state.
        let other = slot.other();
        let Some(existing) = self.fsm(other) else { return true };

        let is_kept = match existing.state {
            State::OpenConfirm => self.is_preferred(slot, existing, negotiated),
            // A peer that can restart has lost the session if it sends an OPEN on a new connection. It now waits for
            // our routes (RFC 4724 §5). ironlb stores none of its routes, so nothing is lost. A new connection without
            // an OPEN proves nothing.
            State::Established if self.may_have_restarted(existing) => {
                //= https://www.rfc-editor.org/rfc/rfc4724#section-4.2
                //# the previous TCP session MUST be closed, and the new one retained.
                self.step(other, Event::End(DownReason::PeerRestarted, None));
                return true;
            }
            //= https://www.rfc-editor.org/rfc/rfc4271#section-6.8
            //# Unless allowed via configuration, a connection collision with an
            //# existing BGP connection that is in the Established state causes
            //# closing of the newly created connection.
            State::Established => false,
            State::Idle | State::Active | State::Connect | State::OpenSent => return true,
        };

        //= https://www.rfc-editor.org/rfc/rfc4271#section-6.8
        //# In the event of connection collision, one of the connections MUST be closed.
        let closed = if is_kept { other } else { slot };
        self.step(closed, Event::CollisionDump);
        is_kept
    }

    /// True if the peer supports graceful restart, and the session is too old for a collision.
    fn may_have_restarted(&self, session: &Fsm) -> bool {
        let can_restart = session.negotiated.as_ref().is_some_and(|agreed| agreed.graceful_restart.is_some());
        let age = session.established_at.map_or_default(|since| self.now.since(since));
        can_restart && age >= COLLISION_WINDOW
    }

    /// True if both sides keep the connection in `slot` and close the existing one.
    ///
    /// Both sides know the initiator of each connection and both BGP Identifiers. So both keep the same connection: the
    /// one that the speaker with the higher identifier opened. If the identifiers are equal, the higher AS number
    /// decides (RFC 6286 §2.3).
    fn is_preferred(&self, slot: Slot, existing: &Fsm, negotiated: &Negotiated) -> bool {
        let initiator = self.fsm(slot).and_then(Fsm::initiator);
        if initiator == existing.initiator() {
            // The peer opened both connections. It uses the later one.
            return self.link_of(slot) > existing.link.as_ref().map(|link| link.id);
        }

        //= https://www.rfc-editor.org/rfc/rfc4271#section-6.8
        //# If the value of the local BGP Identifier is less than the remote one,
        //# the local system closes the BGP connection that already exists (the
        //# one that is already in the OpenConfirm state), and accepts the BGP
        //# connection initiated by the remote system.
        let ours = (negotiated.local_id, negotiated.local_as);
        let is_ours_higher = ours > (negotiated.peer_id, negotiated.peer_as);
        let is_opened_by_us = initiator == Some(Initiator::Us);
        is_opened_by_us == is_ours_higher
    }
}
