//! Handles a received datagram: RFC 5880 §6.8.6, in the order of the RFC.

use super::{Output, Remote, Session, StateChangeCause};
use crate::packet::Packet;
use crate::{Diagnostic, DropReason, State};

impl Session {
    pub(super) fn receive(&mut self, payload: &[u8], ttl: u8) -> Result<(), DropReason> {
        let packet = Packet::decode(payload)?;
        if packet.your_discriminator.is_some_and(|ours| ours != self.local) {
            return Err(DropReason::UnknownDiscriminator);
        }
        Self::check_state(&packet)?;
        self.accept(&packet, ttl)
    }

    //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
    //# If the Your Discriminator field is zero and the State field is not
    //# Down or AdminDown, the packet MUST be discarded.
    pub(crate) fn check_state(packet: &Packet) -> Result<(), DropReason> {
        match (packet.your_discriminator, packet.state) {
            (None, State::Init | State::Up) => Err(DropReason::StateWithoutDiscriminator),
            _ => Ok(()),
        }
    }

    fn accept(&mut self, packet: &Packet, ttl: u8) -> Result<(), DropReason> {
        //= https://www.rfc-editor.org/rfc/rfc5881#section-5
        //# All received BFD Control packets that
        //# are demultiplexed to the session MUST be discarded if the received
        //# TTL or Hop Limit is not equal to 255.
        //
        // For multihop sessions, the configuration contains the limit.
        if ttl < self.config.hops.minimum_ttl() {
            return Err(DropReason::Ttl);
        }

        self.remote = Remote {
            discriminator: Some(packet.my_discriminator),
            state: packet.state,
            diagnostic: packet.diagnostic,
            demand: packet.demand,
            required_min_rx: packet.required_min_rx,
            desired_min_tx: packet.desired_min_tx,
            detect_mult: Some(packet.detect_mult),
        };

        let has_poll_ended = self.poll.on_packet_received(packet.is_final);
        if has_poll_ended {
            self.in_use = self.announced;
            self.outputs.push_back(Output::PollEnded);
        }

        self.heard_at = self.now;
        // The Detection Time uses the values of this packet. The transmit interval changes when the next packet is
        // scheduled.
        self.update_detection_end();

        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If bfd.SessionState is AdminDown
        //#
        //#     Discard the packet
        if self.state == State::AdminDown {
            return Err(DropReason::AdminDown);
        }

        self.advance_state(packet.state);
        if packet.poll {
            //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.7
            //# If a BFD Control packet is received with the Poll (P) bit set to 1,
            //# the receiving system MUST transmit a BFD Control packet with the Poll
            //# (P) bit clear and the Final (F) bit set as soon as practicable,
            //# without respect to the transmission timer or any other transmission
            //# limitations, without respect to the session state, and without
            //# respect to whether Demand mode is active on either system.
            self.send_final();
        }
        Ok(())
    }

    fn advance_state(&mut self, received: State) {
        //= https://www.rfc-editor.org/rfc/rfc5880#section-6.8.6
        //# If received state is AdminDown
        //#     If bfd.SessionState is not Down
        //#         Set bfd.LocalDiag to 3 (Neighbor signaled
        //#             session down)
        //#         Set bfd.SessionState to Down
        //#
        //# Else
        //#
        //#     If bfd.SessionState is Down
        //#         If received State is Down
        //#             Set bfd.SessionState to Init
        //#         Else if received State is Init
        //#             Set bfd.SessionState to Up
        //#
        //#     Else if bfd.SessionState is Init
        //#         If received State is Init or Up
        //#             Set bfd.SessionState to Up
        //#
        //#     Else (bfd.SessionState is Up)
        //#         If received State is Down
        //#             Set bfd.LocalDiag to 3 (Neighbor signaled session down)
        //#             Set bfd.SessionState to Down
        let (to, cause) = match (self.state, received) {
            (State::Init | State::Up, State::AdminDown) => (State::Down, StateChangeCause::NeighborAdminDown),
            (State::Up, State::Down) => (State::Down, StateChangeCause::NeighborDown),
            (State::Down, State::Down) => (State::Init, StateChangeCause::Handshake),
            (State::Down, State::Init) | (State::Init, State::Init | State::Up) => {
                (State::Up, StateChangeCause::Handshake)
            }
            (State::AdminDown, _)
            | (State::Down, State::AdminDown | State::Up)
            | (State::Init, State::Down)
            | (State::Up, State::Init | State::Up) => return,
        };

        let diagnostic = match to {
            // Until the session is Up, packets continue to carry the reason of the last failure.
            State::Init | State::AdminDown => self.diagnostic,
            State::Down => Diagnostic::NEIGHBOR_SIGNALED_DOWN,
            State::Up => Diagnostic::NONE,
        };
        self.change_state(to, diagnostic, cause);
    }
}
