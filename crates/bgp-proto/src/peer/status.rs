//! The status of a peer: its state, its session and its counters.

use std::sync::Arc;

use ironlb_model::Timestamp;

use super::Peer;
use crate::codec::MessageKind;
use crate::{Config, Down, Negotiated, Received, RibOut, State};

/// The number of messages of each type. [`MessageKind::index`] is the index.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    /// Messages that ironlb sent.
    pub sent: [u64; 5],
    /// Messages that the peer sent.
    pub received: [u64; 5],
}

impl Counters {
    pub(super) fn add(counts: &mut [u64; 5], kind: MessageKind) {
        if let Some(count) = counts.get_mut(kind.index()) {
            *count += 1;
        }
    }
}

impl Peer {
    /// The state of the peer. If there are two connections, this is the state that is closer to Established.
    #[must_use]
    pub fn state(&self) -> State {
        self.fsms().map(|fsm| fsm.state).max().unwrap_or_default()
    }

    /// The negotiated values. `None` if no session is up.
    #[must_use]
    pub fn negotiated(&self) -> Option<&Arc<Negotiated>> {
        self.fsm(self.established_slot()?)?.negotiated.as_ref()
    }

    /// The time at which the session came up. `None` if no session is up.
    #[must_use]
    pub fn established_at(&self) -> Option<Timestamp> {
        self.fsm(self.established_slot()?)?.established_at
    }

    /// The routes that are advertised to the peer, and those that are pending.
    #[must_use]
    pub fn rib_out(&self) -> &RibOut {
        &self.rib_out
    }

    /// The prefixes that the peer announced in this session.
    #[must_use]
    pub fn received(&self) -> &Received {
        &self.received
    }

    /// The number of messages in all sessions of this peer.
    #[must_use]
    pub fn counters(&self) -> Counters {
        self.counters
    }

    /// How the last session or attempt ended.
    #[must_use]
    pub fn last_down(&self) -> Option<&Down> {
        self.last_down.as_ref()
    }

    /// True if the peer has rejected the [`shorter_offer`](crate::Timing::shorter_offer).
    #[must_use]
    pub fn is_offer_rejected(&self) -> bool {
        self.is_offer_rejected
    }

    /// The current configuration.
    #[must_use]
    pub fn config(&self) -> &Config {
        &self.config
    }
}
