//! The configuration of a session. Its types cannot hold values that the RFCs forbid.

use std::fmt;
use std::num::{NonZeroU8, NonZeroU32};
use std::time::Duration;

/// The shortest interval between packets while a session is not Up (RFC 5880 §6.8.3).
pub(crate) const SLOW: Interval = Interval(match NonZeroU32::new(1_000_000) {
    Some(micros) => micros,
    None => NonZeroU32::MIN,
});

/// A time between packets: 1 microsecond to about 71 minutes, the range of the packet's fields.
///
/// Zero is not allowed. RFC 5880 reserves zero as an interval to send. Zero as an interval to receive means "send
/// nothing", and then BFD detects nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Interval(NonZeroU32);

impl Interval {
    /// Returns `None` for zero and for values above the range.
    #[must_use]
    pub fn from_millis(millis: u32) -> Option<Self> {
        millis.checked_mul(1000).and_then(NonZeroU32::new).map(Self)
    }

    /// The interval in microseconds.
    #[must_use]
    pub const fn as_micros(self) -> u32 {
        self.0.get()
    }

    /// The interval as a [`Duration`].
    #[must_use]
    pub const fn as_duration(self) -> Duration {
        Duration::from_micros(self.0.get() as u64)
    }
}

/// The duration is outside the range of [`Interval`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid interval {0:?}: expected 1 microsecond to 4294.967295 seconds")]
pub struct OutOfRange(pub Duration);

impl TryFrom<Duration> for Interval {
    type Error = OutOfRange;

    fn try_from(length: Duration) -> Result<Self, OutOfRange> {
        u32::try_from(length.as_micros()).ok().and_then(NonZeroU32::new).map(Self).ok_or(OutOfRange(length))
    }
}

impl fmt::Display for Interval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}", self.as_duration())
    }
}

/// The allowed distance to the peer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hops {
    /// The peer is on the same link (RFC 5881). Packets must arrive with a TTL of 255.
    Single,
    /// Routers may be between this node and the peer (RFC 5883).
    Multi {
        /// The smallest accepted TTL: 255 minus the number of routers between.
        minimum_ttl: u8,
    },
}

impl Hops {
    /// The UDP port for sending and receiving.
    #[must_use]
    pub const fn port(self) -> u16 {
        match self {
            Self::Single => crate::SINGLE_HOP_PORT,
            Self::Multi { .. } => crate::MULTI_HOP_PORT,
        }
    }

    pub(crate) const fn minimum_ttl(self) -> u8 {
        match self {
            Self::Single => crate::TTL,
            Self::Multi { minimum_ttl } => minimum_ttl,
        }
    }
}

/// The configuration of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The shortest interval in which this side sends (bfd.DesiredMinTxInterval while the session is Up).
    pub desired_min_tx: Interval,
    /// The shortest interval in which this side accepts packets (bfd.RequiredMinRxInterval).
    pub required_min_rx: Interval,
    /// After this number of our packets is missing, the peer may count this side as down (bfd.DetectMult).
    pub detect_mult: NonZeroU8,
    /// The allowed distance to the peer.
    pub hops: Hops,
}

impl Config {
    /// The same interval for sending and receiving, over a single hop.
    #[must_use]
    pub const fn single_hop(interval: Interval, detect_mult: NonZeroU8) -> Self {
        Self { desired_min_tx: interval, required_min_rx: interval, detect_mult, hops: Hops::Single }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_has_the_range_of_the_packet_field() {
        let interval = |micros| Interval::try_from(Duration::from_micros(micros));
        assert_eq!(interval(50_000), Ok(Interval::from_millis(50).unwrap()));
        assert_eq!(interval(u64::from(u32::MAX)).unwrap().as_micros(), u32::MAX);
        assert_eq!(interval(0), Err(OutOfRange(Duration::ZERO)));
        assert_eq!(interval(1 << 32), Err(OutOfRange(Duration::from_micros(1 << 32))));
        assert_eq!(Interval::from_millis(0), None);
        assert_eq!(Interval::from_millis(4_294_968), None);
        assert_eq!(Interval::from_millis(50).unwrap().to_string(), "50ms");
    }

    #[test]
    fn single_hop_and_multihop_use_different_ports() {
        assert_eq!(Hops::Single.port(), 3784);
        assert_eq!(Hops::Multi { minimum_ttl: 253 }.port(), 4784);
    }
}
