//! BFD Control packets: bytes to values and back (RFC 5880 §4.1, §4.4).

use std::fmt;
use std::num::{NonZeroU8, NonZeroU32};

use crate::{Diagnostic, DropReason, State};

const VERSION: u8 = 1;
/// Length in bytes of a packet without an Authentication Section.
pub const LENGTH: u8 = 24;

const POLL: u8 = 0b10_0000;
const FINAL: u8 = 0b01_0000;
const CONTROL_PLANE_INDEPENDENT: u8 = 0b00_1000;
const AUTHENTICATED: u8 = 0b00_0100;
const DEMAND: u8 = 0b00_0010;
const MULTIPOINT: u8 = 0b00_0001;

/// The number that one side gives to a session; never zero.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Discriminator(NonZeroU32);

impl Discriminator {
    /// Returns `None` for zero.
    #[must_use]
    pub fn new(number: u32) -> Option<Self> {
        NonZeroU32::new(number).map(Self)
    }

    /// The number.
    #[must_use]
    pub const fn get(self) -> u32 {
        self.0.get()
    }
}

impl fmt::Display for Discriminator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// A BFD Control packet.
///
/// ```text
///  0                   1                   2                   3
///  0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1 2 3 4 5 6 7 8 9 0 1
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |Vers |  Diag   |Sta|P|F|C|A|D|M|  Detect Mult  |    Length     |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |                       My Discriminator                        |
/// |                      Your Discriminator                       |
/// |                    Desired Min TX Interval                    |
/// |                   Required Min RX Interval                    |
/// |                 Required Min Echo RX Interval                 |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// |   Auth Type   |   Auth Len    |  Auth Key ID  |   Reserved    |
/// |                        Sequence Number                        |
/// |                       Auth Key/Hash (20)                      |
/// +-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+-+
/// ```
///
/// The version is always 1, and the bits A and M are never set. So the struct has no fields for them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Packet {
    /// Why the sender's state last changed.
    pub diagnostic: Diagnostic,
    /// The sender's state.
    pub state: State,
    /// P: the receiver must answer at once.
    pub poll: bool,
    /// F: this packet is the answer to a poll.
    pub is_final: bool,
    /// C: the sender's BFD continues when its control plane stops.
    pub control_plane_independent: bool,
    /// D: the sender wants no periodic packets.
    pub demand: bool,
    /// After this number of missing packets, the sender counts as down.
    pub detect_mult: NonZeroU8,
    /// The discriminator that the sender gave to the session.
    pub my_discriminator: Discriminator,
    /// The discriminator that the receiver gave to the session, if the sender knows it.
    pub your_discriminator: Option<Discriminator>,
    /// The shortest interval in which the sender wants to send, in microseconds; 0 is reserved.
    pub desired_min_tx: u32,
    /// The shortest interval in which the sender accepts packets, in microseconds; 0 means no periodic packets.
    pub required_min_rx: u32,
    /// The shortest interval in which the sender accepts Echo packets, in microseconds; 0 means no Echo packets.
    pub required_min_echo_rx: u32,
}

impl Packet {
    /// Reads a packet. Checks the rules of RFC 5880 §6.8.6 that need no session, in the order of the RFC.
    ///
    /// # Errors
    /// The rule that the packet breaks.
    pub fn decode(payload: &[u8]) -> Result<Self, DropReason> {
        let packet = payload.first_chunk::<{ LENGTH as usize }>().ok_or(DropReason::Truncated)?;
        let [first, flags, detect_mult, length, m0, m1, m2, m3, y0, y1, y2, y3, intervals @ ..] = *packet;
        let [t0, t1, t2, t3, r0, r1, r2, r3, e0, e1, e2, e3] = intervals;

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If the version number is not correct (1), the packet MUST be
        //# discarded.
        if first >> 5 != VERSION {
            return Err(DropReason::Version);
        }

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If the Length field is less than the minimum correct value (24 if
        //# the A bit is clear, or 26 if the A bit is set), the packet MUST be
        //# discarded.
        //
        // Packets with the A bit are all dropped below.
        if length < LENGTH {
            return Err(DropReason::LengthTooShort);
        }

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If the Length field is greater than the payload of the
        //# encapsulating protocol, the packet MUST be discarded.
        if usize::from(length) > payload.len() {
            return Err(DropReason::LengthBeyondPayload);
        }

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If the Detect Mult field is zero, the packet MUST be discarded.
        let detect_mult = NonZeroU8::new(detect_mult).ok_or(DropReason::DetectMultZero)?;

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If the Multipoint (M) bit is nonzero, the packet MUST be
        //# discarded.
        if flags & MULTIPOINT != 0 {
            return Err(DropReason::Multipoint);
        }

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If the My Discriminator field is zero, the packet MUST be
        //# discarded.
        let my_discriminator =
            Discriminator::new(u32::from_be_bytes([m0, m1, m2, m3])).ok_or(DropReason::MyDiscriminatorZero)?;

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If the A bit is set and no authentication is in use (bfd.AuthType
        //# is zero), the packet MUST be discarded.
        if flags & AUTHENTICATED != 0 {
            return Err(DropReason::UnexpectedAuthentication);
        }

        Ok(Self {
            diagnostic: Diagnostic::from_bits(first),
            state: State::from_bits(flags >> 6),
            poll: flags & POLL != 0,
            is_final: flags & FINAL != 0,
            control_plane_independent: flags & CONTROL_PLANE_INDEPENDENT != 0,
            demand: flags & DEMAND != 0,
            detect_mult,
            my_discriminator,
            your_discriminator: Discriminator::new(u32::from_be_bytes([y0, y1, y2, y3])),
            desired_min_tx: u32::from_be_bytes([t0, t1, t2, t3]),
            required_min_rx: u32::from_be_bytes([r0, r1, r2, r3]),
            required_min_echo_rx: u32::from_be_bytes([e0, e1, e2, e3]),
        })
    }

    /// The packet as a UDP payload.
    #[must_use]
    pub fn encode(&self) -> [u8; LENGTH as usize] {
        let bit = |is_set: bool, bit: u8| if is_set { bit } else { 0 };
        let flags = self.state.bits() << 6
            | bit(self.poll, POLL)
            | bit(self.is_final, FINAL)
            | bit(self.control_plane_independent, CONTROL_PLANE_INDEPENDENT)
            | bit(self.demand, DEMAND);

        let your_discriminator = self.your_discriminator.map_or(0, Discriminator::get);
        let words = [
            [VERSION << 5 | self.diagnostic.bits(), flags, self.detect_mult.get(), LENGTH],
            self.my_discriminator.get().to_be_bytes(),
            your_discriminator.to_be_bytes(),
            self.desired_min_tx.to_be_bytes(),
            self.required_min_rx.to_be_bytes(),
            self.required_min_echo_rx.to_be_bytes(),
        ];

        let mut bytes = [0; LENGTH as usize];
        for (to, from) in bytes.iter_mut().zip(words.as_flattened()) {
            *to = *from;
        }
        bytes
    }
}

#[cfg(test)]
pub(crate) mod tests;
