//! Why a vip left its owner. The new owner reports it as text, and the controller reads that text for its Event.

use std::fmt;

use crate::NodeName;

/// The node that had a vip, and why it no longer has it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Departure {
    /// The last owner.
    pub node: NodeName,
    /// What happened to it.
    pub cause: DepartureCause,
}

/// What the new owner of a vip knows about the last one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "`TEXTS` describes each cause")]
pub enum DepartureCause {
    Dead,
    Deaf,
    NotReady,
    LostApiServer,
    LostClusterLink,
    LossyLink,
    CannotForward,
    SpeakerExited,
    Drained,
    Cordoned,
    Excluded,
    LostPod,
    Rebalanced,
    /// The node gave the vip up, and the reason is not known.
    Unknown,
}

/// What follows `node NAME` for each cause. A controller reads the texts of other versions too, so never change one.
const TEXTS: [(DepartureCause, &str); 14] = [
    (DepartureCause::Dead, "stopped responding"),
    (DepartureCause::Deaf, "stopped receiving on this LAN"),
    (DepartureCause::NotReady, "is not Ready"),
    (DepartureCause::LostApiServer, "could not reach the API server"),
    (DepartureCause::LostClusterLink, "lost its link to the cluster"),
    (DepartureCause::LossyLink, "has a link that drops frames"),
    (DepartureCause::CannotForward, "cannot forward traffic to pods"),
    (DepartureCause::SpeakerExited, "stopped its speaker"),
    (DepartureCause::Drained, "was drained"),
    (DepartureCause::Cordoned, "was cordoned or drained"),
    (DepartureCause::Excluded, "was excluded from load balancing"),
    (DepartureCause::LostPod, "lost its last ready pod of the Service"),
    (DepartureCause::Rebalanced, "handed it over for ironlb rebalance"),
    (DepartureCause::Unknown, "handed it over"),
];

impl DepartureCause {
    /// True if the node has failed, and false if the move is routine.
    #[must_use]
    pub fn is_failure(self) -> bool {
        match self {
            Self::Dead
            | Self::Deaf
            | Self::NotReady
            | Self::LostApiServer
            | Self::LostClusterLink
            | Self::LossyLink
            | Self::CannotForward => true,
            Self::SpeakerExited
            | Self::Drained
            | Self::Cordoned
            | Self::Excluded
            | Self::LostPod
            | Self::Rebalanced
            | Self::Unknown => false,
        }
    }
}

impl Departure {
    /// Reads the text of [`fmt::Display`]. `None` for any other text.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (node, rest) = text.strip_prefix("node ")?.split_once(' ')?;
        let (cause, _) = TEXTS.into_iter().find(|(_, text)| *text == rest)?;
        Some(Self { node: node.into(), cause })
    }
}

impl fmt::Display for Departure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let text = TEXTS.into_iter().find(|(cause, _)| *cause == self.cause).map_or("", |(_, text)| text);
        write!(f, "node {} {text}", self.node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_is_read_as_it_was_written() {
        for (cause, _) in TEXTS {
            let departure = Departure { node: "n1.example.org".into(), cause };
            assert_eq!(Departure::parse(&departure.to_string()), Some(departure));
        }
        for other in ["", "no node answered for it", "node n1", "node n1 did something new"] {
            assert_eq!(Departure::parse(other), None, "{other}");
        }
    }
}
