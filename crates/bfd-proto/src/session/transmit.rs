//! When packets are sent, and their content: RFC 5880 §6.8.2, §6.8.7.

use ironlb_model::Timestamp;

use super::{Output, Session};
use crate::packet::Packet;

/// The time of a periodic packet is rounded to a multiple of `interval / STEPS`. So one wake-up of the thread sends the
/// packets of several sessions. Chosen: with steps of 5 %, the jitter still has six values, from 75 % to 100 % of the
/// interval.
const STEPS: u64 = 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Periodic {
    /// The time of the last packet, without answers to a poll.
    pub(super) last: Option<Timestamp>,
    /// The time of the next packet, and the interval in microseconds from which the time was computed.
    pub(super) next: Option<(Timestamp, u64)>,
    is_requested: bool,
}

impl Periodic {
    pub(super) fn due(&self) -> Option<Timestamp> {
        self.next.map(|(at, _)| at)
    }

    pub(super) fn request_now(&mut self) {
        self.is_requested = true;
    }
}

impl Session {
    //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.7
    //# With the exceptions listed in the remainder of this section, a system
    //# MUST NOT transmit BFD Control packets at an interval less than the
    //# larger of bfd.DesiredMinTxInterval and bfd.RemoteMinRxInterval, less
    //# applied jitter (see below).
    pub(super) fn transmit_micros(&self) -> u64 {
        self.in_use.tx.max(self.remote.required_min_rx).into()
    }

    pub(super) fn is_periodic(&self) -> bool {
        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.7
        //# A system MUST NOT periodically transmit BFD Control packets if
        //# bfd.RemoteMinRxInterval is zero.
        let is_wanted = self.remote.required_min_rx != 0;

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.7
        //# A system MUST NOT periodically transmit BFD Control packets if Demand
        //# mode is active on the remote system (bfd.RemoteDemandMode is 1,
        //# bfd.SessionState is Up, and bfd.RemoteSessionState is Up) and a Poll
        //# Sequence is not being transmitted.
        let is_quiet = self.is_remote_in_demand_mode() && !self.poll.is_active();
        is_wanted && !is_quiet
    }

    pub(super) fn reschedule(&mut self) {
        let interval = self.transmit_micros();
        if !self.is_periodic() {
            self.periodic.next = None;
            return;
        }

        let is_scheduled = self.periodic.next.is_some_and(|(_, scheduled_interval)| scheduled_interval == interval);
        if !is_scheduled {
            //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.7
            //# The transmit interval MUST be recalculated whenever
            //# bfd.DesiredMinTxInterval changes, or whenever bfd.RemoteMinRxInterval
            //# changes, and is equal to the greater of those two values.
            //
            // The time counts from the last packet. So a shorter interval is used at once (§6.8.3), and no packet is
            // sent too early.
            let at = self.periodic.last.map_or(self.now, |last| self.choose_send_time(last, interval));
            self.periodic.next = Some((at.max(self.now), interval));
        }
    }

    /// Sends a packet if the time has come or the state has changed.
    pub(super) fn send_due(&mut self) {
        let is_due = self.periodic.due().is_some_and(|at| at <= self.now);
        let is_requested = std::mem::take(&mut self.periodic.is_requested);
        if !is_due && !is_requested {
            return;
        }

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.5
        //# If periodic BFD Control packets are already being sent (the remote
        //# system is not in Demand mode), the Poll Sequence MUST be performed by
        //# setting the Poll (P) bit on those scheduled periodic transmissions;
        //# additional packets MUST NOT be sent.
        let poll = self.poll.is_active();
        self.send(poll, false);
        self.poll.on_packet_sent();

        self.periodic.last = Some(self.now);
        self.periodic.next = None;
        self.reschedule();
    }

    pub(super) fn send_final(&mut self) {
        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.5
        //# A BFD Control packet MUST NOT have both the Poll (P) and Final (F)
        //# bits set.
        self.send(false, true);
    }

    fn send(&mut self, poll: bool, is_final: bool) {
        let packet = Packet {
            diagnostic: self.diagnostic,
            state: self.state,
            poll,
            is_final,
            control_plane_independent: false,
            //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.7
            //# A system MUST NOT set the Demand (D) bit unless bfd.DemandMode is 1,
            //# bfd.SessionState is Up, and bfd.RemoteSessionState is Up.
            demand: false,
            detect_mult: self.config.detect_mult,
            my_discriminator: self.local,
            your_discriminator: self.remote.discriminator,
            desired_min_tx: self.announced.tx,
            required_min_rx: self.announced.rx,
            // This side returns no Echo packets.
            required_min_echo_rx: 0,
        };
        self.outputs.push_back(Output::Send(packet.encode()));
    }

    /// The time of the next packet: `interval` in microseconds after `last`, with jitter.
    fn choose_send_time(&mut self, last: Timestamp, interval: u64) -> Timestamp {
        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.7
        //# The periodic transmission of BFD Control packets MUST be jittered on
        //# a per-packet basis by up to 25%, that is, the interval MUST be
        //# reduced by a random value of 0 to 25%, in order to avoid self-
        //# synchronization with other systems on the same subnetwork.
        let nanos = interval.saturating_mul(1000);
        let shortest = nanos / 4 * 3;

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.7
        //# If bfd.DetectMult is equal to 1, the interval between transmitted BFD
        //# Control packets MUST be no more than 90% of the negotiated
        //# transmission interval, and MUST be no less than 75% of the negotiated
        //# transmission interval.
        let longest = if self.config.detect_mult.get() == 1 { nanos / 10 * 9 } else { nanos };

        // Choose among the multiples of a step, so that several sessions send in one wake-up.
        let step = (nanos / STEPS).max(1);
        let first_step = last.as_nanos().saturating_add(shortest).div_ceil(step);
        let last_step = last.as_nanos().saturating_add(longest) / step;
        Timestamp::from_nanos(self.random.between(first_step, last_step).saturating_mul(step))
    }
}
