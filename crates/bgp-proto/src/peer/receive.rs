//! Decodes the messages of the peer and passes them to the state machine as events.

use std::sync::Arc;

use super::{Counters, Peer, Slot};
use crate::codec::iana::family_of;
use crate::codec::{
    HEADER_LEN, MessageKind, Notification, Open, RefreshKind, RouteRefresh, UpdateError, inspect, split,
};
use crate::fsm::{Event, Link};
use crate::{ConnectionId, DownReason, Notice, State, negotiate};

/// The most bytes that a peer may send while our OPEN waits for BFD. An OPEN is never longer.
const MAX_BYTES_BEFORE_OPEN: usize = 4096;

impl Peer {
    /// Handles all complete messages. Keeps the start of an incomplete message for the next call.
    pub(super) fn receive(&mut self, id: ConnectionId, bytes: &[u8]) {
        let Some(link) = self.link_mut(id) else { return };
        let mut stream = std::mem::take(&mut link.received);
        stream.extend(bytes);

        let mut rest = stream.as_slice();
        // A message may end this connection or change its slot, so find the slot again for each message.
        while let Some(slot) = self.slot_of(id) {
            let Some(length) = self.receive_one(slot, rest) else { break };
            rest = rest.get(length..).unwrap_or_default();
        }

        if let Some(link) = self.link_mut(id) {
            link.received = rest.to_vec();
        }
    }

    fn link_mut(&mut self, id: ConnectionId) -> Option<&mut Link> {
        let slot = self.slot_of(id)?;
        self.fsm_mut(slot)?.link.as_mut()
    }

    /// Returns the length of the message. `None` if the message is incomplete or must wait for BFD.
    fn receive_one(&mut self, slot: Slot, stream: &[u8]) -> Option<usize> {
        let fsm = self.fsm(slot)?;
        if fsm.is_open_pending() {
            if stream.len() > MAX_BYTES_BEFORE_OPEN {
                self.step(slot, Event::ConnectionFailed);
            }
            return None;
        }

        let frame = match split(stream) {
            Ok(frame) => frame?,
            Err(error) => {
                self.push_notice(Notice::FaultyMessage(stream.iter().take(HEADER_LEN).copied().collect()));
                self.step(slot, Event::Fault(error.into(), error.notification()));
                // After an invalid header, the start of the next message is unknown.
                return Some(stream.len());
            }
        };

        Counters::add(&mut self.counters.received, frame.kind);
        let message = stream.get(..frame.len).unwrap_or_default();
        match frame.kind {
            MessageKind::Open => {
                self.push_notice(Notice::OpenReceived(message.to_vec()));
                self.receive_open(slot, frame.body);
            }
            MessageKind::Update => self.receive_update(slot, message, frame.body),
            MessageKind::Notification => {
                let notification = Notification::decode(frame.body).unwrap_or(Notification::new(0, 0, Vec::new()));
                self.step(slot, Event::Notification(notification));
            }
            MessageKind::Keepalive => self.step(slot, Event::Keepalive),
            MessageKind::RouteRefresh => self.receive_refresh(slot, message, frame.body),
        }
        Some(frame.len)
    }

    fn receive_open(&mut self, slot: Slot, body: &[u8]) {
        let open = match Open::decode(body) {
            Ok(open) => open,
            Err(error) => return self.step(slot, Event::Fault(error.into(), error.notification())),
        };
        let negotiated = match negotiate(&self.config, &open) {
            Ok(negotiated) => Arc::new(negotiated),
            Err(refusal) => {
                let notification = refusal.notification(&self.config);
                return self.step(slot, Event::Fault(refusal.into(), notification));
            }
        };

        if self.fsm(slot).is_some_and(|fsm| matches!(fsm.state, State::OpenConfirm | State::Established)) {
            // A second OPEN on one connection is an FSM error, not a collision.
            return self.step(slot, Event::Open(negotiated));
        }

        // The slot changes if this connection replaces the one that loses the collision.
        let connection = self.link_of(slot);
        let is_kept = self.resolve_collision(slot, &negotiated);
        if is_kept && let Some(connection) = connection {
            self.on_connection(connection, Event::Open(negotiated));
        }
    }

    fn receive_update(&mut self, slot: Slot, message: &[u8], body: &[u8]) {
        let session = self.fsm(slot).filter(|fsm| fsm.state == State::Established);
        let Some(negotiated) = session.and_then(|fsm| fsm.negotiated.as_ref()) else {
            // The state machine rejects an UPDATE outside a session.
            return self.step(slot, Event::Update);
        };
        let update = match inspect(body, negotiated.update_context()) {
            Ok(update) => update,
            Err(error) => return self.reject_update(slot, message, error),
        };
        let exceeded_families = self.received.count(&update);

        if let Some(fault) = update.treated_as_withdraw {
            self.push_notice(Notice::FaultyMessage(message.to_vec()));
            self.push_notice(Notice::TreatedAsWithdraw(fault));
        }
        for fault in update.discarded {
            self.push_notice(Notice::AttributeDiscarded(fault));
        }
        if let Some(family) = update.end_of_rib {
            self.push_notice(Notice::EndOfRibReceived(family));
        }
        for family in exceeded_families {
            self.push_notice(Notice::MoreThanCounted(family));
        }

        self.step(slot, Event::Update);
    }

    fn reject_update(&mut self, slot: Slot, message: &[u8], error: UpdateError) {
        self.push_notice(Notice::FaultyMessage(message.to_vec()));
        let notification = error.notification();
        self.step(slot, Event::Fault(DownReason::Update(error), notification));
    }

    fn receive_refresh(&mut self, slot: Slot, message: &[u8], body: &[u8]) {
        if self.fsm(slot).is_none_or(|fsm| fsm.state != State::Established) {
            return self.step(slot, Event::RouteRefresh);
        }

        let refresh = match RouteRefresh::decode(body) {
            Ok(refresh) => refresh,
            Err(error) => {
                self.push_notice(Notice::FaultyMessage(message.to_vec()));
                let notification = error.notification();
                return self.step(slot, Event::Fault(error.into(), notification));
            }
        };
        self.step(slot, Event::RouteRefresh);

        //= https://www.rfc-editor.org/rfc/rfc2918#section-4
        //# If a BGP speaker receives from its peer a ROUTE-REFRESH message with
        //# the <AFI, SAFI> that the speaker didn't advertise to the peer at the
        //# session establishment time via capability advertisement, the speaker
        //# shall ignore such a message.
        let family = family_of(refresh.afi, refresh.safi).filter(|family| self.carries(*family));
        // BoRR and EoRR are ignored too, because they are about the peer's routes. ironlb stores none of them.
        if let Some(family) = family
            && refresh.kind == RefreshKind::Request
        {
            let is_accepted = self.rib_out.refresh(family);
            if is_accepted {
                return self.push_notice(Notice::RefreshRequested(family));
            }
        }
        self.push_notice(Notice::Ignored(MessageKind::RouteRefresh));
    }
}
