//! Numbers from IANA's registries. The registries name the RFC of each number.
#![expect(missing_docs, reason = "the names are the registries'")]

use ironlb_model::IpFamily;

/// The address family and the subsequent address family of a family's unicast routes.
#[must_use]
pub const fn afi_safi(family: IpFamily) -> (u16, u8) {
    match family {
        IpFamily::V4 => (1, 1),
        IpFamily::V6 => (2, 1),
    }
}

/// AFI, SAFI and AFI of the next hop, for IPv4 unicast routes with an IPv6 next hop (RFC 8950 §4).
pub(crate) const IPV4_VIA_IPV6: (u16, u16, u16) = (1, 1, 2);

/// `None` for all but unicast routes.
pub(crate) const fn family_of(afi: u16, safi: u8) -> Option<IpFamily> {
    match (afi, safi) {
        (1, 1) => Some(IpFamily::V4),
        (2, 1) => Some(IpFamily::V6),
        _ => None,
    }
}

/// Message types. <https://www.iana.org/assignments/bgp-parameters/> "BGP Message Types".
pub mod message {
    pub const OPEN: u8 = 1;
    pub const UPDATE: u8 = 2;
    pub const NOTIFICATION: u8 = 3;
    pub const KEEPALIVE: u8 = 4;
    pub const ROUTE_REFRESH: u8 = 5;
}

/// Error codes of NOTIFICATION. Same page, "BGP Error (Notification) Codes".
pub mod error {
    pub const HEADER: u8 = 1;
    pub const OPEN: u8 = 2;
    pub const UPDATE: u8 = 3;
    pub const HOLD_TIMER: u8 = 4;
    pub const FSM: u8 = 5;
    pub const CEASE: u8 = 6;
    pub const ROUTE_REFRESH: u8 = 7;
    pub const SEND_HOLD_TIMER: u8 = 8;
}

/// Subcodes of "Message Header Error".
pub mod header {
    pub const NOT_SYNCHRONIZED: u8 = 1;
    pub const BAD_LENGTH: u8 = 2;
    pub const BAD_TYPE: u8 = 3;
}

/// Subcodes of "OPEN Message Error".
pub mod open {
    /// For errors without a subcode of their own (RFC 4271 §6.2).
    pub const UNSPECIFIC: u8 = 0;
    pub const UNSUPPORTED_VERSION: u8 = 1;
    pub const BAD_PEER_AS: u8 = 2;
    pub const BAD_IDENTIFIER: u8 = 3;
    pub const UNSUPPORTED_PARAMETER: u8 = 4;
    pub const UNACCEPTABLE_HOLD_TIME: u8 = 6;
    pub const UNSUPPORTED_CAPABILITY: u8 = 7;
}

/// Subcodes of "UPDATE Message Error" that are still sent after RFC 7606.
pub mod update {
    pub const MALFORMED_ATTRIBUTE_LIST: u8 = 1;
    pub const UNRECOGNIZED_WELL_KNOWN: u8 = 2;
    pub const OPTIONAL_ATTRIBUTE: u8 = 9;
    pub const INVALID_NETWORK_FIELD: u8 = 10;
}

/// Subcodes of "Finite State Machine Error" (RFC 6608 §3).
pub mod fsm {
    /// For states that have no subcode in RFC 6608.
    pub const UNSPECIFIED: u8 = 0;
    pub const OPEN_SENT: u8 = 1;
    pub const OPEN_CONFIRM: u8 = 2;
    pub const ESTABLISHED: u8 = 3;
}

/// Subcodes of "Cease".
pub mod cease {
    pub const MAXIMUM_PREFIXES: u8 = 1;
    pub const ADMINISTRATIVE_SHUTDOWN: u8 = 2;
    pub const PEER_DECONFIGURED: u8 = 3;
    pub const ADMINISTRATIVE_RESET: u8 = 4;
    pub const CONNECTION_REJECTED: u8 = 5;
    pub const OTHER_CONFIGURATION_CHANGE: u8 = 6;
    pub const COLLISION_RESOLUTION: u8 = 7;
    pub const OUT_OF_RESOURCES: u8 = 8;
    pub const HARD_RESET: u8 = 9;
    pub const BFD_DOWN: u8 = 10;
}

/// Subcodes of "ROUTE-REFRESH Message Error".
pub mod refresh {
    pub const INVALID_LENGTH: u8 = 1;
}

/// Capability codes. <https://www.iana.org/assignments/capability-codes/>
pub mod capability {
    pub const MULTIPROTOCOL: u8 = 1;
    pub const ROUTE_REFRESH: u8 = 2;
    pub const EXTENDED_NEXT_HOP: u8 = 5;
    pub const GRACEFUL_RESTART: u8 = 64;
    pub const FOUR_OCTET_AS: u8 = 65;
    pub const ADD_PATH: u8 = 69;
    pub const ENHANCED_ROUTE_REFRESH: u8 = 70;
}

/// Path attribute types. <https://www.iana.org/assignments/bgp-parameters/> "BGP Path Attributes".
pub mod attribute {
    pub const ORIGIN: u8 = 1;
    pub const AS_PATH: u8 = 2;
    pub const NEXT_HOP: u8 = 3;
    pub const MULTI_EXIT_DISC: u8 = 4;
    pub const LOCAL_PREF: u8 = 5;
    pub const ATOMIC_AGGREGATE: u8 = 6;
    pub const AGGREGATOR: u8 = 7;
    pub const COMMUNITIES: u8 = 8;
    pub const ORIGINATOR_ID: u8 = 9;
    pub const CLUSTER_LIST: u8 = 10;
    pub const MP_REACH_NLRI: u8 = 14;
    pub const MP_UNREACH_NLRI: u8 = 15;
    pub const EXTENDED_COMMUNITIES: u8 = 16;
    pub const AS4_PATH: u8 = 17;
    pub const AS4_AGGREGATOR: u8 = 18;
    pub const LARGE_COMMUNITY: u8 = 32;
}

/// Types of AS_PATH segments (RFC 4271 §4.3, RFC 5065 §3).
pub mod segment {
    pub const AS_SET: u8 = 1;
    pub const AS_SEQUENCE: u8 = 2;
    /// Ordered, within a confederation.
    pub const AS_CONFED_SEQUENCE: u8 = 3;
    /// Unordered, within a confederation.
    pub const AS_CONFED_SET: u8 = 4;
}
