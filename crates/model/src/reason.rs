//! Every reason that ironlb reports, with its severity, summary and fix.
//!
//! Conditions, Events, metrics and the commands all use these names, and users' alerts depend on them. Cases with the
//! same fix have one reason, and the message says which case it is. `make reasons-page` writes `docs/reasons.md` from
//! the table.

mod table;

use std::fmt;

pub use table::{Reason, Severity};

impl Reason {
    /// The reason with this name. A later version may write names that this one does not know.
    #[must_use]
    pub fn named(name: &str) -> Self {
        Self::CHAPTERS
            .iter()
            .flat_map(|(_, all)| *all)
            .copied()
            .find(|one| one.name() == name)
            .unwrap_or(Self::Unrecognized)
    }

    /// The possible causes of this reason that are less severe, or later in the table. `doctor` prints them first.
    #[must_use]
    pub fn causes(self) -> &'static [Self] {
        use Reason::*;
        match self {
            ControllerNotReady | PodNotReady => &[RequestFailed, ApiServerUnreachable, NodeNotReady, OOMKilled],
            NodeNotReady | SpeakerNotReady => &[RequestFailed, ApiServerUnreachable],
            NoMatchingEip | EipNotFound | WaitingForEip | RequestedAddressNotInEip => &[NoEip],
            NoFreeAddress => &[EipExhausted],
            AddressTaken => &[ReservationHeld],
            AddressOutsideSubnet => &[AddressNotInEip],
            NoLocalEndpoint => &[NodeExcluded],
            AddressUnreachable | ConnectionNotVerified => {
                &[AddressOutsideSubnet, AsymmetricRouting, GatewayUnusable, BgpEipInNodeSubnet, BgpClientInNodeSubnet]
            }
            _ => &[],
        }
    }
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Objects have the name of a reason as text.
macro_rules! compare_with_name {
    ($($text:ty),*) => {$(
        impl PartialEq<Reason> for $text {
            fn eq(&self, reason: &Reason) -> bool {
                self[..] == *reason.name()
            }
        }
    )*};
}

compare_with_name!(&str, String, smol_str::SmolStr);

impl Severity {
    /// The name in the output of `ironlb doctor`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Error => "error",
            Self::Unknown => "unknown",
            Self::Warning => "warning",
            Self::Info => "info",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A later version reads these names from objects that this version wrote. A rename would move or withdraw
    /// addresses in an upgrade.
    #[test]
    fn names_that_ironlb_reads_back_never_change() {
        let of_eips = "EipOverlap AddressConflict";
        let of_services = "Assigned Shared SharingNotAllowed ConflictingRequests AddressNotInEip WritesReverted \
            WaitingForEip OnNode External Layer2AndBgp NoLongerSelected RequestIgnored ReservationHeld \
            ExternalIpConflict";
        let of_speakers = "NoArpReply MultipleResponders PortConflict ApiServerUnreachable BgpNotConfigured NoBgpPeer \
            BgpSessionDown AddressFamilyNotEnabled RejectedByPolicy NodeNotSelected NodeNotOnSubnet InterfaceNotFound";
        for name in [of_eips, of_services, of_speakers].into_iter().flat_map(str::split_whitespace) {
            assert_eq!(Reason::named(name).name(), name);
        }
    }
}
