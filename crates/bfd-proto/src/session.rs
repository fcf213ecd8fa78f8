//! One BFD session: detects whether the peer is reachable.

mod poll;
mod receive;
mod transmit;

use std::collections::VecDeque;
use std::num::NonZeroU8;
use std::time::Duration;

use ironlb_model::Timestamp;

use self::poll::Poll;
use self::transmit::Periodic;
use crate::config::SLOW;
use crate::packet::LENGTH;
use crate::random::Random;
use crate::{Config, Diagnostic, Discriminator, DropReason, State};

/// Input of a session.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input<'a> {
    /// A received datagram. It may belong to another session.
    Datagram {
        /// The UDP payload.
        payload: &'a [u8],
        /// The TTL or hop limit of the received packet.
        ttl: u8,
    },
    /// The new configuration. Intervals change by a Poll Sequence, and the session stays up.
    Configure(Config),
    /// Go to AdminDown. This says nothing about the path (RFC 5882 §3.2).
    Disable,
}

/// Why a session changed its state.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StateChangeCause {
    /// A packet of the peer continued the handshake.
    Handshake,
    /// No packet arrived during the Detection Time.
    DetectionTimeExpired,
    /// The peer reports that the session is down.
    NeighborDown,
    /// An operator disabled the session on the peer. RFC 5882 §3.2: the path has not failed.
    NeighborAdminDown,
    /// The session was disabled on this side.
    Disabled,
}

impl StateChangeCause {
    /// The value of the metric label.
    #[must_use]
    pub const fn category(self) -> &'static str {
        match self {
            Self::Handshake => "handshake",
            Self::DetectionTimeExpired => "detection_time_expired",
            Self::NeighborDown => "neighbor_down",
            Self::NeighborAdminDown => "neighbor_admin_down",
            Self::Disabled => "disabled",
        }
    }
}

/// Output of a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Output {
    /// Send this datagram to the peer: with [`crate::TTL`], to [`crate::Hops::port`], always from the same port.
    Send([u8; LENGTH as usize]),
    /// The state changed.
    Changed {
        /// The old state.
        from: State,
        /// The new state.
        to: State,
        /// Why the state changed.
        cause: StateChangeCause,
    },
    /// Our Poll Sequence ended: both sides now use the intervals of our last packets.
    PollEnded,
    /// The last datagram was dropped.
    Dropped(DropReason),
}

/// Values from the last packet of the peer. The initial values are those of RFC 5880 §6.8.1.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Remote {
    /// The peer's discriminator; `None` while the peer is silent.
    pub discriminator: Option<Discriminator>,
    pub state: State,
    pub diagnostic: Diagnostic,
    /// The peer's Desired Min TX Interval in microseconds; 0 before the first packet.
    pub desired_min_tx: u32,
    /// The peer's Required Min RX Interval in microseconds; 0 means that the peer wants no periodic packets.
    pub required_min_rx: u32,
    /// The peer's Detect Mult: after this number of missing packets, the peer counts as down.
    pub detect_mult: Option<NonZeroU8>,
    /// True if the peer uses Demand mode: it wants no periodic packets.
    pub demand: bool,
}

impl Remote {
    /// Values for a peer that has sent no packet yet, or none during a Detection Time.
    const UNHEARD: Self = Self {
        discriminator: None,
        state: State::Down,
        diagnostic: Diagnostic::NONE,
        desired_min_tx: 0,
        required_min_rx: 1,
        detect_mult: None,
        demand: false,
    };
}

/// The two intervals that a Poll Sequence announces, in microseconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Intervals {
    tx: u32,
    rx: u32,
}

/// The state machine of one session.
///
/// ```text
///                            +--+
///                            |  | UP, ADMIN DOWN, TIMER
///                            |  V
///                    DOWN  +------+  INIT
///             +------------|      |------------+
///             |            | DOWN |            |
///             |  +-------->|      |<--------+  |
///             |  |         +------+         |  |
///             |  |                          |  |
///             |  |               ADMIN DOWN,|  |
///             |  |ADMIN DOWN,          DOWN,|  |
///             |  |TIMER                TIMER|  |
///             V  |                          |  V
///           +------+                      +------+
///      +----|      |                      |      |----+
///  DOWN|    | INIT |--------------------->|  UP  |    |INIT, UP
///      +--->|      | INIT, UP             |      |<---+
///           +------+                      +------+
/// ```
///
/// The diagram is from RFC 5880 §6.2. Each label is the state that the peer sent; TIMER is the end of the Detection
/// Time. `Disable` leads from every state to AdminDown, which is final. The crate documentation says how to drive the
/// machine.
#[derive(Debug)]
pub struct Session {
    config: Config,
    local: Discriminator,
    now: Timestamp,
    state: State,
    diagnostic: Diagnostic,
    remote: Remote,
    /// The values in our packets: bfd.DesiredMinTxInterval and bfd.RequiredMinRxInterval.
    announced: Intervals,
    /// The values in use. They may differ from `announced` until a Poll Sequence ends (RFC 5880 §6.8.3).
    in_use: Intervals,
    poll: Poll,
    periodic: Periodic,
    /// End of the Detection Time. The peer counts as lost then.
    detection_end: Option<Timestamp>,
    heard_at: Timestamp,
    random: Random,
    outputs: VecDeque<Output>,
}

impl Session {
    /// Creates a session in state Down, which sends its first packet at once. `seed` spreads the packets in time. Use a
    /// new random value for each session.
    #[must_use]
    pub fn new(now: Timestamp, local: Discriminator, config: Config, seed: u64) -> Self {
        let intervals = Intervals {
            tx: config.desired_min_tx.as_micros().max(SLOW.as_micros()),
            rx: config.required_min_rx.as_micros(),
        };
        let mut session = Self {
            config,
            local,
            now,
            state: State::Down,
            diagnostic: Diagnostic::NONE,
            remote: Remote::UNHEARD,
            announced: intervals,
            in_use: intervals,
            poll: Poll::default(),
            periodic: Periodic::default(),
            detection_end: None,
            heard_at: now,
            random: Random::new(seed),
            outputs: VecDeque::new(),
        };

        session.reschedule();
        session.send_due();
        session
    }

    /// Handles one input.
    pub fn handle_input(&mut self, now: Timestamp, input: Input<'_>) {
        self.now = self.now.max(now);
        match input {
            Input::Datagram { payload, ttl } => {
                if let Err(reason) = self.receive(payload, ttl) {
                    self.outputs.push_back(Output::Dropped(reason));
                }
            }
            Input::Configure(config) => self.configure(config),
            Input::Disable => self.disable(),
        }
        self.reschedule();
        self.send_due();
    }

    /// Checks the Detection Time and sends the periodic packet if one is due. An early call does no harm.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
        if self.detection_end.is_some_and(|at| at <= self.now) {
            self.lose_peer();
        }
        self.reschedule();
        self.send_due();
    }

    /// Returns the next output. Call it until it returns `None`.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// The time of the next necessary call of [`Session::handle_timeout`].
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        [self.periodic.due(), self.detection_end].into_iter().flatten().min()
    }

    /// The state of this side.
    #[must_use]
    pub const fn state(&self) -> State {
        self.state
    }

    /// Why the state last changed, as sent to the peer.
    #[must_use]
    pub const fn diagnostic(&self) -> Diagnostic {
        self.diagnostic
    }

    #[cfg(test)]
    pub(crate) const fn local_discriminator(&self) -> Discriminator {
        self.local
    }

    /// The current configuration.
    #[must_use]
    pub const fn config(&self) -> &Config {
        &self.config
    }

    /// Values from the last packet of the peer.
    #[must_use]
    pub const fn remote(&self) -> &Remote {
        &self.remote
    }

    /// True if a Poll Sequence of this side is active.
    #[must_use]
    pub const fn is_polling(&self) -> bool {
        self.poll.is_active()
    }

    /// The negotiated interval between our packets, before jitter; `None` while no periodic packets are sent.
    #[must_use]
    pub fn transmit_interval(&self) -> Option<Duration> {
        self.is_periodic().then(|| Duration::from_micros(self.transmit_micros()))
    }

    /// The Detection Time of the peer for our packets; `None` while no periodic packets are sent.
    #[must_use]
    pub fn remote_detection_time(&self) -> Option<Duration> {
        self.transmit_interval().map(|interval| interval * self.config.detect_mult.get().into())
    }

    /// The longest time without a packet from the peer; `None` before the first packet.
    #[must_use]
    pub fn detection_time(&self) -> Option<Duration> {
        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.4
        //# In Asynchronous mode, the Detection Time calculated in the local
        //# system is equal to the value of Detect Mult received from the remote
        //# system, multiplied by the agreed transmit interval of the remote
        //# system (the greater of bfd.RequiredMinRxInterval and the last
        //# received Desired Min TX Interval).
        let agreed = Duration::from_micros(self.in_use.rx.max(self.remote.desired_min_tx).into());
        self.remote.detect_mult.map(|mult| agreed * mult.get().into())
    }

    fn configure(&mut self, config: Config) {
        let is_mult_changed = config.detect_mult != self.config.detect_mult;
        self.config = config;
        if is_mult_changed && self.is_remote_in_demand_mode() {
            //= https://www.rfc-editor.org/rfc/rfc5880#section-6.6
            //# If Demand mode is active on either or both systems, a Poll Sequence
            //# MUST be initiated whenever the contents of the next BFD Control
            //# packet to be sent would be different than the contents of the
            //# previous packet, with the exception of the Poll (P) and Final (F)
            //# bits.
            self.poll.request();
        }
        self.set_intervals();
    }

    fn disable(&mut self) {
        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.16
        //# BFD Control packets SHOULD be transmitted for at least a Detection
        //# Time after transitioning to AdminDown state in order to ensure that
        //# the remote system is aware of the state change.
        //
        // The session continues to send until it is removed. Silence would look like a failure to the peer.
        self.change_state(State::AdminDown, Diagnostic::ADMINISTRATIVELY_DOWN, StateChangeCause::Disabled);
    }

    fn lose_peer(&mut self) {
        self.detection_end = None;

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.1
        //# If a period of a Detection Time passes without the
        //# receipt of a valid, authenticated BFD packet from the remote
        //# system, this variable MUST be set to zero.
        //
        // The peer's other values are reset too: §6.8.18 requires this for bfd.RemoteMinRxInterval.
        self.remote = Remote::UNHEARD;
        // The peer cannot answer a Poll Sequence any more.
        self.poll = Poll::default();

        if matches!(self.state, State::Init | State::Up) {
            //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.4
            //# If Demand mode is not active, and a period of time equal to the
            //# Detection Time passes without receiving a BFD Control packet from the
            //# remote system, and bfd.SessionState is Init or Up, the session has
            //# gone down -- the local system MUST set bfd.SessionState to Down and
            //# bfd.LocalDiag to 1 (Control Detection Time Expired).
            self.change_state(State::Down, Diagnostic::DETECTION_TIME_EXPIRED, StateChangeCause::DetectionTimeExpired);
        }
    }

    fn change_state(&mut self, to: State, diagnostic: Diagnostic, cause: StateChangeCause) {
        let from = self.state;
        if from == to && self.diagnostic == diagnostic {
            return;
        }

        self.state = to;
        self.diagnostic = diagnostic;
        if from != to {
            self.outputs.push_back(Output::Changed { from, to, cause });
        }
        self.set_intervals();

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.7
        //# A BFD Control packet SHOULD be transmitted during the interval
        //# between periodic Control packet transmissions when the contents of
        //# that packet would differ from that in the previously transmitted
        //# packet (other than the Poll and Final bits) in order to more rapidly
        //# communicate a change in state.
        self.periodic.request_now();
    }

    /// Sets both intervals by configuration and state. A change starts a Poll Sequence.
    fn set_intervals(&mut self) {
        let configured = self.config.desired_min_tx.as_micros();
        let is_up = self.state == State::Up;
        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.3
        //# When bfd.SessionState is not Up, the system MUST set
        //# bfd.DesiredMinTxInterval to a value of not less than one second
        //# (1,000,000 microseconds).
        let tx = if is_up { configured } else { configured.max(SLOW.as_micros()) };
        let wanted = Intervals { tx, rx: self.config.required_min_rx.as_micros() };

        if wanted != self.announced {
            self.announced = wanted;
            //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.3
            //# If either bfd.DesiredMinTxInterval is changed or
            //# bfd.RequiredMinRxInterval is changed, a Poll Sequence MUST be
            //# initiated (see section 6.5).
            self.poll.request();
        }

        self.in_use = if is_up {
            Intervals {
                //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.3
                //# If bfd.DesiredMinTxInterval is increased and bfd.SessionState is Up,
                //# the actual transmission interval used MUST NOT change until the Poll
                //# Sequence described above has terminated.
                tx: self.in_use.tx.min(wanted.tx),
                //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.3
                //# If bfd.RequiredMinRxInterval is reduced and bfd.SessionState is Up,
                //# the previous value of bfd.RequiredMinRxInterval MUST be used when
                //# calculating the Detection Time for the remote system until the Poll
                //# Sequence described above has terminated.
                rx: self.in_use.rx.max(wanted.rx),
            }
        } else {
            //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.3
            //# In any case other than those explicitly called out above, timing
            //# parameter changes MUST be effected immediately (changing the
            //# transmission rate and/or the Detection Time).
            wanted
        };
        self.update_detection_end();
    }

    fn update_detection_end(&mut self) {
        // There is no Detection Time for a peer that was never heard or is lost.
        let length = if self.remote.discriminator.is_some() { self.detection_time() } else { None };
        self.detection_end = length.map(|length| self.heard_at + length);
    }

    //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
    //# If bfd.RemoteDemandMode is 1, bfd.SessionState is Up, and
    //# bfd.RemoteSessionState is Up, Demand mode is active on the remote
    //# system and the local system MUST cease the periodic transmission
    //# of BFD Control packets (see section 6.8.7).
    fn is_remote_in_demand_mode(&self) -> bool {
        self.remote.demand && self.state == State::Up && self.remote.state == State::Up
    }
}

#[cfg(test)]
mod tests;
