//! What the speakers on a LAN did, for the log, the metrics and the Speaker object.

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Departure, DepartureCause, NodeName, Timestamp};

use crate::wire::claims::Epoch;

/// Why this node took a vip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimCause {
    /// This node has heard of no earlier owner.
    New,
    /// The owner is dead.
    Dead(NodeName),
    /// The owner hears no host, so its claims are void.
    Deaf(NodeName),
    /// The owner's speaker has exited.
    Ended(NodeName),
    /// The owner did not want the vip any longer: it was drained, or it could not announce the vip.
    HandedOver(NodeName),
    /// The owner's speaker found that no node may announce the vip. This node knows no reason for that.
    Withdrawn(NodeName),
    /// The owner had no API server, so it could not see that it should hand the vip over.
    Replaced(NodeName),
}

impl ClaimCause {
    /// What the hellos show about the last owner. `None` if there was none.
    #[must_use]
    pub fn departure(&self) -> Option<Departure> {
        let (node, cause) = match self {
            Self::New => return None,
            Self::Dead(node) => (node, DepartureCause::Dead),
            Self::Deaf(node) => (node, DepartureCause::Deaf),
            Self::Ended(node) => (node, DepartureCause::SpeakerExited),
            Self::HandedOver(node) | Self::Withdrawn(node) => (node, DepartureCause::Unknown),
            Self::Replaced(node) => (node, DepartureCause::LostApiServer),
        };
        Some(Departure { node: node.clone(), cause })
    }
}

impl fmt::Display for ClaimCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.departure() {
            Some(departure) => departure.fmt(f),
            None => f.write_str("no node answered for it"),
        }
    }
}

/// A change for the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notice {
    /// A speaker is on the LAN that was not there before.
    Joined {
        /// Its node.
        node: NodeName,
    },
    /// A speaker has left in order.
    Left {
        /// Its node.
        node: NodeName,
    },
    /// A node is dead, and other nodes can take its vips.
    Gone {
        /// Its node.
        node: NodeName,
        /// The time since its last hello.
        silent: Duration,
    },
    /// A node is alive, although its hellos were late and its kernel missed two probes. Some link drops frames.
    Interrupted {
        /// Its node.
        node: NodeName,
    },
    /// This node owns a vip.
    Gained {
        /// The vip.
        vip: IpAddr,
        /// The epoch of the claim.
        epoch: Epoch,
        /// Why the vip had no owner.
        cause: ClaimCause,
        /// Since when.
        free_since: Timestamp,
    },
    /// Another node has a better claim.
    Yielded {
        /// The vip.
        vip: IpAddr,
        /// The other node.
        to: NodeName,
        /// The epoch of its claim.
        epoch: Epoch,
    },
    /// This node sent no hello for too long, so it did not answer for a while.
    Late {
        /// The time since its last hello.
        silent: Duration,
    },
}

impl Notice {
    /// The name in metric labels.
    #[must_use]
    pub fn category(&self) -> &'static str {
        match self {
            Self::Joined { .. } => "Joined",
            Self::Left { .. } => "Left",
            Self::Gone { .. } => "Gone",
            Self::Interrupted { .. } => "Interrupted",
            Self::Gained { .. } => "Gained",
            Self::Yielded { .. } => "Yielded",
            Self::Late { .. } => "Late",
        }
    }
}
