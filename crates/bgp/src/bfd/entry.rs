//! A BFD session in the driver: its configuration, its sending socket and its reported status.

use std::sync::Arc;

use ironlb_bfd_proto::{Path, Session, State, StateChangeCause};
use ironlb_bgp_proto::BfdState;
use ironlb_model::Timestamp;

use super::sender::Sender;
use super::{Change, Setup, Status};

#[derive(Debug)]
pub(super) struct Entry {
    pub(super) name: Arc<str>,
    pub(super) path: Path,
    pub(super) setup: Setup,
    pub(super) sender: Sender,
    pub(super) bfd: BfdState,
    since: Timestamp,
    downs: u64,
    last_down: Option<(StateChangeCause, Timestamp)>,
    reported: Option<(BfdState, Status)>,
}

impl Entry {
    pub(super) fn new(name: Arc<str>, path: Path, setup: Setup, now: Timestamp) -> Self {
        Self {
            name,
            path,
            setup,
            sender: Sender::default(),
            bfd: BfdState::Unknown,
            since: now,
            downs: 0,
            last_down: None,
            reported: None,
        }
    }

    /// True if the session can continue with this setup. It cannot change its path or port.
    pub(super) fn is_same_session(&self, path: &Path, setup: &Setup) -> bool {
        self.path == *path && self.setup.config.hops.port() == setup.config.hops.port()
    }

    pub(super) fn record_transition(&mut self, from: State, to: State, cause: StateChangeCause, now: Timestamp) {
        self.since = now;
        self.bfd = state_for_bgp(self.bfd, from, to, cause);
        if from == State::Up {
            self.downs += 1;
            self.last_down = Some((cause, now));
        }
    }

    /// The status of the session, if it differs from the one that was returned last.
    pub(super) fn take_change(&mut self, session: &Session, listener_trouble: Option<&Arc<str>>) -> Option<Change> {
        let remote = session.remote();
        let status = Status {
            state: session.state(),
            since: self.since,
            diagnostic: session.diagnostic(),
            remote_state: remote.discriminator.is_some().then_some(remote.state),
            remote_diagnostic: remote.diagnostic,
            detection_time: session.detection_time(),
            transmit_interval: session.transmit_interval(),
            downs: self.downs,
            last_down: self.last_down,
            trouble: listener_trouble.or(self.sender.trouble()).cloned(),
        };

        if self.reported.as_ref().is_some_and(|(bfd, reported)| *bfd == self.bfd && *reported == status) {
            return None;
        }
        self.reported = Some((self.bfd, status.clone()));
        Some(Change { session: self.name.clone(), bfd: self.bfd, status })
    }
}

/// The BFD state that BGP uses. Only a failed path may end the BGP session.
fn state_for_bgp(before: BfdState, from: State, to: State, cause: StateChangeCause) -> BfdState {
    match cause {
        // An operator took the session down. This says nothing about the path.
        StateChangeCause::NeighborAdminDown | StateChangeCause::Disabled => BfdState::Unknown,
        _ if to == State::Up => BfdState::Up,
        _ if from == State::Up => BfdState::Down,
        // The handshake is not complete, or it failed.
        StateChangeCause::Handshake | StateChangeCause::DetectionTimeExpired | StateChangeCause::NeighborDown => before,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bgp_sees_only_failures_of_sessions_that_were_up() {
        use BfdState::{Down as Failed, Unknown, Up as Works};
        use State::{AdminDown, Down, Init, Up};
        let timeout = StateChangeCause::DetectionTimeExpired;

        for (before, from, to, cause, after) in [
            (Unknown, Down, Init, StateChangeCause::Handshake, Unknown),
            (Unknown, Init, Up, StateChangeCause::Handshake, Works),
            (Unknown, Init, Down, timeout, Unknown),
            (Works, Up, Down, timeout, Failed),
            (Works, Up, Down, StateChangeCause::NeighborDown, Failed),
            (Works, Up, Down, StateChangeCause::NeighborAdminDown, Unknown),
            (Works, Up, AdminDown, StateChangeCause::Disabled, Unknown),
            (Failed, Down, Init, StateChangeCause::Handshake, Failed),
            (Failed, Init, Down, timeout, Failed),
            (Failed, Init, Up, StateChangeCause::Handshake, Works),
            (Failed, Init, Down, StateChangeCause::NeighborAdminDown, Unknown),
        ] {
            assert_eq!(state_for_bgp(before, from, to, cause), after, "{before:?}: {from} to {to}, {cause:?}");
        }
    }
}
