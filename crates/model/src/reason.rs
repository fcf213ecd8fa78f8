//! Every reason that ironlb reports, with its severity, summary and fix.
//!
//! Conditions, Events, metrics and the commands all use these names, and users' alerts depend on them. Cases with the
//! same fix have one reason, and the message says which case it is. `make generate` writes `docs/reasons.md` from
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
            MultipleResponders | WrongResponder | InfrastructureAddress => &[AddressOnInterface],
            ServiceUnreachable => &[IpForwardingDisabled, PortWithoutEndpoints],
            NoLocalEndpoint => &[NodeExcluded],
            AddressUnreachable | ConnectionNotVerified => &[
                AddressOutsideSubnet,
                AddressOnInterface,
                IpForwardingDisabled,
                DefaultRouteMissing,
                AsymmetricRouting,
                GatewayUnusable,
                BgpEipInNodeSubnet,
                BgpClientInNodeSubnet,
            ],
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

    /// A later version reads many names from objects that this version wrote, and users' alerts have the others. A
    /// rename could move or withdraw addresses in an upgrade.
    #[test]
    fn names_never_change() {
        let known = "\
            AddressConflict AddressFamilyNotEnabled AddressHidden AddressNotInEip AddressOnInterface AddressOutsideSubnet \
            AddressReserved AddressTaken AddressUnreachable AffinityBehindEcmp ApiServerUnreachable Assigned AsymmetricRouting \
            BfdDisabled BfdDown Bgp BgpClientInNodeSubnet BgpEipInNodeSubnet BgpListenFailed BgpNotConfigured \
            BgpPasswordMissing BgpPeerDisabled BgpSessionDown BgpSessionFlapping ClockSkew ConflictingRequests \
            ConnectionNotVerified ControllerNotReady CopiedFromEip \
            CrdMissing DefaultRouteMissing DeletionBlocked DiscardRouteMissing \
            DuplicateNeighbor DuplicateNodeAddress DuplicateRouterId EipAnnotation EipExhausted EipNotFound EipOverlap \
            EipUnavailable Established External ExternalIpConflict FieldIgnored Forbidden \
            FurtherAddressNotServed GatewayUnusable GracefulRestartDisabled InfrastructureAddress InterfaceDown \
            InterfaceNotFound InvalidField IpForwardingDisabled KubeProxyDown KubeProxyRulesMissing \
            Layer2 Layer2AndBgp MissingHelloKey MissingHellos MultipleResponders NftablesRulesMissing \
            NftablesRulesStuck NoArpReply \
            NoBgpPeer NoDefaultGateway NoEip NoEndpoints NoFailover NoFreeAddress NoLocalEndpoint NoLongerAdmitted \
            NoLongerSelected NoMatchingEip NoSourceAddress NodeAddressWithIpvs NodeDrained NodeExcluded NodeNotOnSubnet NodeNotReady \
            NodeNotSelected NodePortsBypassAllowlist NodePortsDiffer \
            NotAnnounced NotServed NotYetAnnounced OOMKilled OnNode OpenElbRunning OptInAnnotation \
            OtherLoadBalancer OtherLoadBalancerFound OtherNodePreferred PasswordSecretUnusable PingsUnanswered PlaintextPassword \
            PodFailoverActive PodFailoverUnavailable PodNotReady PodSecurityViolation PodsOnFailedNodes PortConflict \
            PortWithoutEndpoints QuotaExceeded Ready RebalanceSuggested \
            RebootNotSafe RejectedByPolicy Released RequestFailed RequestIgnored RequestedAddressNotInEip \
            ReservationHeld ServedAsLayer2 ServiceIgnored ServiceUnreachable Shared SharingNotAllowed \
            SourceRangesIncomplete \
            SpeakerNotHeard SpeakerNotReady StateDirectoryUnusable \
            StatusNotWritten StatusTruncated StrictArpDisabled TakenOver \
            Unrecognized UnstableHellos WaitingForEip WritesReverted WrongResponder";

        let mut names: Vec<&str> = Reason::CHAPTERS.iter().flat_map(|(_, all)| *all).map(|one| one.name()).collect();
        names.sort_unstable();

        let advice = "list a new reason here; if a tenant can cause it, also in the first two alerts about addresses";
        assert_eq!(names, known.split_whitespace().collect::<Vec<_>>(), "{advice}");
    }
}
