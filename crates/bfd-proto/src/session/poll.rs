//! Poll Sequences: one side announces a change, and the other side confirms it (RFC 5880 §6.5).

/// The state of our Poll Sequence.
///
/// ```text
///   Idle -- request --> Requested -- packet with P sent --> Sent -- packet with F received --> Answered
///   ^                   ^                                                                      |
///   |                   +----------- packet without F received, a value has changed -----------+
///   +-------------------- packet without F received, no value has changed ---------------------+
/// ```
///
/// A change during a sequence starts a new sequence later. Otherwise an answer could belong to the old or to the new
/// change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Poll {
    /// No sequence is active.
    #[default]
    Idle,
    /// A sequence is requested. No packet with P was sent yet, so further changes join this sequence.
    Requested,
    /// A packet with P was sent, and no answer has arrived.
    Sent {
        /// True if a value changed since then.
        again: bool,
    },
    /// The answer has arrived. Further answers to the same sequence may still arrive.
    Answered {
        /// True if a value changed since then.
        again: bool,
    },
}

impl Poll {
    //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.3
    //# Therefore, if multiple changes are made that
    //# require the use of a Poll Sequence, there are three choices: 1) they
    //# MUST be communicated in a single BFD Control packet (so the semantics
    //# of the Final reply are clear), or 2) sufficient time must have
    //# transpired since the Poll Sequence was completed to disambiguate the
    //# situation (at least a round trip time since the last Poll was
    //# transmitted) prior to the initiation of another Poll Sequence, or 3)
    //# an additional BFD Control packet with the Final (F) bit *clear* MUST
    //# be received after the Poll Sequence has completed prior to the
    //# initiation of another Poll Sequence (this option is not available
    //# when Demand mode is active).
    //
    // Before the first packet with P, choice 1 is used, later choice 3. Choice 3 is possible because this side never
    // uses Demand mode.
    pub(super) fn request(&mut self) {
        *self = match *self {
            Self::Idle | Self::Requested => Self::Requested,
            Self::Sent { .. } => Self::Sent { again: true },
            Self::Answered { .. } => Self::Answered { again: true },
        };
    }

    pub(super) const fn is_active(self) -> bool {
        matches!(self, Self::Requested | Self::Sent { .. })
    }

    pub(super) fn on_packet_sent(&mut self) {
        if *self == Self::Requested {
            *self = Self::Sent { again: false };
        }
    }

    /// True if the sequence has ended, and the peer knows all changes.
    pub(super) fn on_packet_received(&mut self, is_final: bool) -> bool {
        match (*self, is_final) {
            //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
            //# If a Poll Sequence is being transmitted by the local system and
            //# the Final (F) bit in the received packet is set, the Poll Sequence
            //# MUST be terminated.
            (Self::Sent { again }, true) => {
                *self = Self::Answered { again };
                !again
            }
            (Self::Answered { again }, false) => {
                *self = if again { Self::Requested } else { Self::Idle };
                false
            }
            _ => false,
        }
    }
}
