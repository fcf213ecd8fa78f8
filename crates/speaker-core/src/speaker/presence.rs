//! Whether another speaker is on a LAN of this node, as far as the reports show it.
//!
//! Hellos show which speakers are there. The reports show which should be, so that a speaker can miss them.

use ironlb_announce::Snapshot;
use ironlb_model::{InterfaceName, Prefix, SpeakerSummary, is_same_lan, subnets};

use super::Speaker;

/// What the report of another speaker says about the LAN behind one interface of this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Presence {
    /// The node has an interface in a subnet of this one, but its speaker does not take part in the LAN.
    OnlyInSubnet,
    /// The speaker takes part in the LAN, but its interface in the common subnet has no carrier.
    WithoutCarrier,
    /// The speaker sends hellos in a common subnet.
    Sending,
    /// This interface has no subnet, and the speaker sends hellos on an interface of the same name. That is only a sign
    /// of a common LAN, so this node expects the speaker, but Kubernetes decides whether it is alive.
    SendingOnSameName,
}

impl Presence {
    /// `None` if nothing shows the other speaker on the LAN of this interface, which has the subnets `own`.
    fn of(other: &SpeakerSummary, interface: &InterfaceName, own: &[Prefix]) -> Option<Self> {
        if own.is_empty() {
            let is_down = other.interfaces.iter().any(|theirs| theirs.name == *interface && !theirs.up);
            return (other.lans.contains(interface) && !is_down).then_some(Self::SendingOnSameName);
        }

        if other.lans_with(own).any(|theirs| theirs.up) {
            Some(Self::Sending)
        } else if other.lans_with(own).next().is_some() {
            Some(Self::WithoutCarrier)
        } else if other.interfaces.iter().any(|theirs| is_same_lan(&theirs.prefixes, own)) {
            Some(Self::OnlyInSubnet)
        } else {
            None
        }
    }

    /// True if the speaker is known to take part in this LAN, so its hellos decide whether it is alive.
    pub(super) fn takes_part(self) -> bool {
        matches!(self, Self::Sending | Self::WithoutCarrier)
    }

    /// True if the speaker may answer for vips on this LAN now.
    pub(super) fn may_answer(self) -> bool {
        matches!(self, Self::Sending | Self::SendingOnSameName)
    }
}

impl Speaker {
    /// The reports that show another speaker on the LAN of this interface. They include expired reports.
    pub(super) fn speakers_on<'a>(
        &'a self,
        interface: &'a InterfaceName,
        snapshot: &'a Snapshot,
    ) -> impl Iterator<Item = (&'a SpeakerSummary, Presence)> {
        let own = self.subnets(interface);
        let others = snapshot.speakers.values().filter(|other| other.node != self.config.node);
        others.filter_map(move |other| Some((other.as_ref(), Presence::of(other, interface, &own)?)))
    }

    /// Empty if the interface does not exist.
    pub(super) fn subnets(&self, interface: &InterfaceName) -> Vec<Prefix> {
        self.interfaces.get(interface).map_or_default(|own| subnets(&own.prefixes).collect())
    }
}
