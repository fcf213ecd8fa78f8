//! What a hello says about other speakers. `docs/design/membership.md` has a table of all observations.

use ironlb_model::{MacAddr, NodeName};
use sha2::{Digest as _, Sha256};

/// The most observations in one hello. Chosen: all watched nodes fit, and at rest also ten changes.
pub(crate) const MAX_OBSERVATIONS: usize = 14;

/// One interface of one node. The order of the IDs is the order of the hash ring.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct MemberId {
    /// A hash of the node's name. So the nodes of one rack, which have similar names, seldom watch each other.
    pub node: u64,
    /// The kernel's index of the interface.
    pub interface: u32,
}

impl MemberId {
    /// The ID of this interface.
    #[must_use]
    pub fn new(node: &NodeName, interface: u32) -> Self {
        let hash = Sha256::digest(node.as_str());
        Self { node: u64::from_be_bytes(hash.first_chunk().copied().unwrap_or_default()), interface }
    }
}

/// What the sender knows about a speaker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ObservationKind {
    /// The sender watches the speaker, and gets its hellos.
    Heard = 1,
    /// The sender watches the speaker, and waits for its hello.
    Late,
    /// The sender watches the speaker, and suspects it.
    Missing,
    /// The sender has just found the speaker dead, or the speaker has left.
    Dead,
    /// The speaker has just sent a triggered update.
    Changed,
    /// The sender had lost the speaker, and hears it again.
    Returned,
    /// The hello goes only to this speaker.
    Addressed,
}

impl ObservationKind {
    /// All kinds.
    pub const ALL: [Self; 7] =
        [Self::Heard, Self::Late, Self::Missing, Self::Dead, Self::Changed, Self::Returned, Self::Addressed];

    pub(crate) fn is_from_watcher(self) -> bool {
        matches!(self, Self::Heard | Self::Late | Self::Missing)
    }

    pub(crate) fn is_suspicion(self) -> bool {
        matches!(self, Self::Missing | Self::Dead)
    }
}

/// A statement about another speaker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Observation {
    /// What the sender knows.
    pub kind: ObservationKind,
    /// The other speaker.
    pub member: MemberId,
    /// Its MAC address, so that a receiver that has never heard it can send it a request.
    pub mac: MacAddr,
    /// The sequence number of its last hello. For [`ObservationKind::Changed`], that of its triggered update.
    pub sequence: u64,
}
