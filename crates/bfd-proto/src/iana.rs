//! Numbers from <https://www.iana.org/assignments/bfd-parameters/>, and the ports and the TTL from the RFCs.

use std::fmt;
use std::ops::RangeInclusive;

//= https://www.rfc-editor.org/rfc/rfc5881#section-4
//# BFD Control packets MUST be transmitted in UDP packets with
//# destination port 3784, within an IPv4 or IPv6 packet.
/// Destination port of single-hop sessions (RFC 5881 §4).
pub const SINGLE_HOP_PORT: u16 = 3784;

/// Destination port of multihop sessions (RFC 5883 §5).
pub const MULTI_HOP_PORT: u16 = 4784;

//= https://www.rfc-editor.org/rfc/rfc5881#section-4
//# The source port MUST be in the range 49152 through 65535.
/// Source ports (RFC 5881 §4).
pub(crate) const SOURCE_PORTS: RangeInclusive<u16> = 49152..=65535;

//= https://www.rfc-editor.org/rfc/rfc5881#section-5
//# If BFD authentication is not in use on a session, all BFD Control
//# packets for the session MUST be sent with a Time to Live (TTL) or Hop
//# Limit value of 255.
/// The TTL or hop limit of sent packets. RFC 5881 §5 requires 255 for a single hop. Over several hops, the peer can
/// count the routers between.
pub const TTL: u8 = 255;

/// The session state of one side (RFC 5880 §4.1, "Sta").
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum State {
    /// An operator disabled the session. This says nothing about the path.
    AdminDown,
    /// The session is down.
    #[default]
    Down,
    /// This side receives packets from the peer. The peer may not receive ours yet.
    Init,
    /// Both sides receive packets from each other.
    Up,
}

impl State {
    /// All states, ordered by number.
    pub const ALL: [Self; 4] = [Self::AdminDown, Self::Down, Self::Init, Self::Up];

    pub(crate) const fn bits(self) -> u8 {
        match self {
            Self::AdminDown => 0,
            Self::Down => 1,
            Self::Init => 2,
            Self::Up => 3,
        }
    }

    pub(crate) const fn from_bits(bits: u8) -> Self {
        match bits & 0b11 {
            0 => Self::AdminDown,
            1 => Self::Down,
            2 => Self::Init,
            _ => Self::Up,
        }
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::AdminDown => "AdminDown",
            Self::Down => "Down",
            Self::Init => "Init",
            Self::Up => "Up",
        })
    }
}

/// Why the state of a side last changed (RFC 5880 §4.1, "Diag"). Any five bits are valid, because a peer may know newer
/// codes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Diagnostic(u8);

impl Diagnostic {
    pub(crate) const NONE: Self = Self(0);
    pub(crate) const DETECTION_TIME_EXPIRED: Self = Self(1);
    pub(crate) const ECHO_FAILED: Self = Self(2);
    pub(crate) const NEIGHBOR_SIGNALED_DOWN: Self = Self(3);
    pub(crate) const FORWARDING_PLANE_RESET: Self = Self(4);
    pub(crate) const PATH_DOWN: Self = Self(5);
    pub(crate) const CONCATENATED_PATH_DOWN: Self = Self(6);
    pub(crate) const ADMINISTRATIVELY_DOWN: Self = Self(7);
    pub(crate) const REVERSE_CONCATENATED_PATH_DOWN: Self = Self(8);

    pub(crate) const fn from_bits(bits: u8) -> Self {
        Self(bits & 0b1_1111)
    }

    pub(crate) const fn bits(self) -> u8 {
        self.0
    }
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The texts of RFC 5880 §4.1.
        let words = match *self {
            Self::NONE => "No Diagnostic",
            Self::DETECTION_TIME_EXPIRED => "Control Detection Time Expired",
            Self::ECHO_FAILED => "Echo Function Failed",
            Self::NEIGHBOR_SIGNALED_DOWN => "Neighbor Signaled Session Down",
            Self::FORWARDING_PLANE_RESET => "Forwarding Plane Reset",
            Self::PATH_DOWN => "Path Down",
            Self::CONCATENATED_PATH_DOWN => "Concatenated Path Down",
            Self::ADMINISTRATIVELY_DOWN => "Administratively Down",
            Self::REVERSE_CONCATENATED_PATH_DOWN => "Reverse Concatenated Path Down",
            Self(other) => return write!(f, "diagnostic {other}"),
        };
        f.write_str(words)
    }
}
