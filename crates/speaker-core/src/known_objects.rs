//! The objects on which a speaker decides, where they come from, and whether they are current.

use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{Objects, Snapshot};
use ironlb_model::{Timestamp, WallTime};

use crate::Staleness;

/// A speaker that starts waits for this long for the API server. Then it uses the kept snapshot. Chosen: a working API
/// server has answered by then, and routers wait for 30 s for a speaker that restarts.
const STALE_AFTER: Duration = Duration::from_secs(5);

/// ```text
/// Waiting ------------> Listed
///    '----> Kept ---------^
/// ```
#[derive(Debug, Clone)]
pub(crate) enum KnownObjects {
    /// The watches have not listed their objects yet, so the speaker decides nothing.
    Waiting {
        started: Timestamp,
        /// The snapshot of the last speaker, if there is one.
        kept: Option<Objects>,
    },
    /// The API server has not answered for [`STALE_AFTER`], so the speaker uses the snapshot of the last one.
    Kept { started: Timestamp, objects: Objects, since: WallTime },
    /// The objects come from the watches. These can still lose the API server.
    Listed {
        objects: Objects,
        /// See [`LocalView::current_since`](ironlb_announce::LocalView::current_since).
        current_since: Option<Timestamp>,
        /// When the speaker was in the state `Kept`, if it was.
        staleness: Option<Staleness>,
    },
}

impl KnownObjects {
    pub(crate) fn get(&self) -> Option<&Objects> {
        match self {
            Self::Waiting { .. } => None,
            Self::Kept { objects, .. } | Self::Listed { objects, .. } => Some(objects),
        }
    }

    /// See [`Objects::reduced`].
    pub(crate) fn snapshot(&self) -> Option<&Arc<Snapshot>> {
        self.get().map(|objects| &objects.reduced)
    }

    /// Stores the snapshot of the last speaker, unless this one has objects already.
    pub(crate) fn offer_kept(&mut self, objects: Objects) {
        if let Self::Waiting { kept, .. } = self {
            *kept = Some(objects);
        }
    }

    /// Begins to use the snapshot of the last speaker, if there is one and the wait has ended. Returns true then.
    pub(crate) fn use_kept_if_late(&mut self, now: Timestamp, since: WallTime) -> bool {
        let Self::Waiting { started, kept } = self else { return false };
        let Some(objects) = kept.take_if(|_| now.since(*started) >= STALE_AFTER) else { return false };
        *self = Self::Kept { started: *started, objects, since };
        true
    }

    /// Takes objects from the watches.
    pub(crate) fn set_listed(&mut self, objects: Objects, now: WallTime) {
        let staleness = self.staleness().map(|one| Staleness { until: one.until.or(Some(now)), ..one });
        *self = Self::Listed { objects, current_since: self.current_since(), staleness };
    }

    /// Records whether the watches are current now.
    pub(crate) fn set_current(&mut self, is_current: bool, now: Timestamp) {
        if let Self::Listed { current_since, .. } = self {
            *current_since = is_current.then(|| current_since.unwrap_or(now));
        }
    }

    /// `None` unless the objects are current.
    pub(crate) fn current_since(&self) -> Option<Timestamp> {
        if let Self::Listed { current_since, .. } = self { *current_since } else { None }
    }

    /// When the objects were last known to be current. `None` while they are, and in the first seconds. `of_watches` is
    /// [`LocalFacts::stale_since`](crate::LocalFacts::stale_since).
    pub(crate) fn stale_since(&self, of_watches: Option<Timestamp>, now: Timestamp) -> Option<Timestamp> {
        match self {
            Self::Waiting { started, .. } | Self::Kept { started, .. } => {
                (now.since(*started) >= STALE_AFTER).then_some(*started)
            }
            Self::Listed { .. } => of_watches,
        }
    }

    /// When the speaker used the snapshot of the last one. `None` if it never did.
    pub(crate) fn staleness(&self) -> Option<Staleness> {
        match self {
            Self::Waiting { .. } => None,
            Self::Kept { since, .. } => Some(Staleness { since: *since, until: None }),
            Self::Listed { staleness, .. } => *staleness,
        }
    }

    /// The end of the wait for the API server. The time may have passed.
    pub(crate) fn deadline(&self) -> Option<Timestamp> {
        if let Self::Waiting { started, .. } = self { Some(*started + STALE_AFTER) } else { None }
    }
}
