//! Reasons not to answer a frame.

/// Why a frame was not answered. Each such frame has exactly one reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DropReason {
    /// This host sent the frame. It came back as an echo, or through a second interface in the same LAN.
    OwnFrame,
    /// The destination is another station, or a group that is not the packet's.
    OtherHost,
    /// The frame is shorter than its headers say.
    Truncated,
    /// Neither ARP nor IPv6.
    NotArp,
    /// The ARP packet is not for IPv4 over Ethernet.
    NotIpv4OverEthernet,
    /// The IPv6 packet is neither a Neighbor Solicitation nor a Neighbor Advertisement.
    NotNdp,
    /// The hop limit of the IPv6 packet is not 255, so its sender may be behind a router.
    Forwarded,
    /// The ICMPv6 checksum is wrong.
    WrongChecksum,
    /// The message breaks another rule of RFC 4861 section 7.1.1 or 7.1.2.
    InvalidNdp,
    /// The interface has no MAC address, or the address is not known yet.
    NoMac,
    /// The sender's MAC address is a group address or zero, so an answer would not reach the sender alone.
    SenderNotUnicast,
    /// An ARP reply or a Neighbor Advertisement needs no answer.
    Reply,
    /// The ARP operation is neither request nor reply.
    UnknownOperation,
    /// Another station uses one of our vips. [`Output::ForeignClaim`](crate::Output::ForeignClaim) reports the
    /// conflict.
    ForeignClaim,
    /// The request is for an address that is not a vip of this interface.
    NotOurs,
    /// The request is for one of our vips, but this node may no longer own vips.
    Fenced,
    /// This sender has reached its rate limit.
    RateLimitedSource,
    /// All senders together have reached the rate limit.
    RateLimitedTotal,
}

impl DropReason {
    /// All reasons, in the order of their declaration.
    pub const ALL: [Self; 18] = [
        Self::OwnFrame,
        Self::OtherHost,
        Self::Truncated,
        Self::NotArp,
        Self::NotIpv4OverEthernet,
        Self::NotNdp,
        Self::Forwarded,
        Self::WrongChecksum,
        Self::InvalidNdp,
        Self::NoMac,
        Self::SenderNotUnicast,
        Self::Reply,
        Self::UnknownOperation,
        Self::ForeignClaim,
        Self::NotOurs,
        Self::Fenced,
        Self::RateLimitedSource,
        Self::RateLimitedTotal,
    ];

    /// The value of the metric label.
    #[must_use]
    pub const fn category(self) -> &'static str {
        match self {
            Self::OwnFrame => "own_frame",
            Self::OtherHost => "other_host",
            Self::Truncated => "truncated",
            Self::NotArp => "not_arp",
            Self::NotIpv4OverEthernet => "not_ipv4_over_ethernet",
            Self::NotNdp => "not_ndp",
            Self::Forwarded => "forwarded",
            Self::WrongChecksum => "wrong_checksum",
            Self::InvalidNdp => "invalid_ndp",
            Self::NoMac => "no_mac",
            Self::SenderNotUnicast => "sender_not_unicast",
            Self::Reply => "reply",
            Self::UnknownOperation => "unknown_operation",
            Self::ForeignClaim => "foreign_claim",
            Self::NotOurs => "not_ours",
            Self::Fenced => "fenced",
            Self::RateLimitedSource => "rate_limited_source",
            Self::RateLimitedTotal => "rate_limited_total",
        }
    }

    /// Index in [`DropReason::ALL`], for one counter for each reason.
    #[must_use]
    pub const fn index(self) -> usize {
        self as usize
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_reason_has_its_index_and_a_unique_name() {
        for (place, reason) in DropReason::ALL.into_iter().enumerate() {
            assert_eq!(reason.index(), place);
        }
        let names: std::collections::BTreeSet<_> = DropReason::ALL.map(DropReason::category).into();
        assert_eq!(names.len(), DropReason::ALL.len());
    }
}
