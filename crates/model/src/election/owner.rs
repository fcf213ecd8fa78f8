//! Whether a node can own vips.

use std::time::Duration;

/// How this node takes part in the election of a vip's owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Candidacy {
    /// This node claims the vip if no node does.
    Candidate {
        /// The number of candidates that claim the vip before this node. It is 0 for the elected node.
        rank: u32,
    },
    /// This node claims the vip although another node owns it. That node should hand over, but its objects are too old
    /// to show this.
    Replaces {
        /// As for [`Candidacy::Candidate`].
        rank: u32,
    },
    /// Other nodes are better candidates. This node claims it only if no node answers for it, because those may be
    /// unable to.
    LastResort {
        /// As for [`Candidacy::Candidate`].
        rank: u32,
    },
    /// Another node is a better candidate. This node answers until another node claims the vip.
    HandsOver,
}

/// The carrier of the interface with a node's InternalIP. Without it, the node reaches no pod on another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Carrier {
    /// The interface has a carrier, or the links to clients are down too.
    #[default]
    Up,
    /// The carrier came back a short time ago.
    Recovering,
    /// The carrier is missing, and a link to clients is up.
    Lost,
}

/// What a speaker says in its hellos about its own link to one LAN. The first value is best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub enum LinkQuality {
    /// No probe has shown a loss.
    #[default]
    Good,
    /// The link has recently lost frames. The node keeps its vips, and gets others only if no link is good.
    Doubtful,
    /// The link keeps losing frames. The node also hands over its vips, if some link is good.
    Lossy,
}

/// The hellos of another node have stopped on one LAN.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LostHellos {
    /// The sequence number of the last hello, or 0 if none has arrived. It tells two outages of a node apart.
    pub last_hello: u64,
    /// The MAC address in that hello. `None` if the node was never heard.
    pub mac: Option<crate::MacAddr>,
    /// True if the speaker was found dead, and the node's kernel has answered no probe of this node.
    pub is_dead: bool,
}

/// What a speaker says in its hellos about its link to the cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Health {
    /// The carrier of the interface with the node's InternalIP.
    pub carrier: Carrier,
    /// The time since the speaker's objects were known to be current. Zero while they are.
    pub stale_for: Duration,
}

impl Health {
    /// After this time without the API server, a node counts as cut off from the cluster. Chosen: longer than the
    /// restart of an API server, and about the time after which Kubernetes marks the node NotReady.
    pub const CUT_OFF_AFTER: Duration = Duration::from_secs(45);

    /// True if the speaker may not see the last changes of the objects.
    #[must_use]
    pub fn is_stale(self) -> bool {
        !self.stale_for.is_zero()
    }

    /// True if the speaker has had no API server for [`Health::CUT_OFF_AFTER`].
    #[must_use]
    pub fn is_cut_off(self) -> bool {
        self.stale_for >= Self::CUT_OFF_AFTER
    }
}
