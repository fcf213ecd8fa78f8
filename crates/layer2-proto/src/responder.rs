//! The state machine of one interface: it gets frames, and returns answers, announcements and conflicts.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use ironlb_model::{FrameKind, MacAddr, Timestamp};

use crate::announcement::{Occasion, Schedule};
use crate::drop_reason::DropReason;
use crate::packet::{Frame, Packet, ndp};
use crate::rate::{Bucket, Rate, Sources};

/// A continuing conflict is reported once in this time. Chosen: readers react within seconds, and a storm of frames
/// must not delay the first report of another vip.
const CONFLICT_REPEAT: Duration = Duration::from_secs(1);

/// At most this number of hosts is reported for a vip in [`CONFLICT_REPEAT`]. One host can send frames with many MAC
/// addresses.
const CONFLICTING_HOSTS: usize = 4;

/// A limit that is extended within this time after its end was only late. Other nodes wait as long for a speaker that
/// pauses (`docs/design/membership.md`, rule 3).
const EXTENDED_WITHIN: Duration = Duration::from_secs(2);

/// True if a limit of [`Input::ValidUntil`] has passed so long ago that another node may have answered for the vips. The
/// caller must then announce them all when it extends the limit.
#[must_use]
pub fn is_long_past(limit: Timestamp, now: Timestamp) -> bool {
    now >= limit + EXTENDED_WITHIN
}

/// Limits for the frames that a responder sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Config {
    /// Answers to one sender. The default is 2,000 a second. Chosen: a router that lost its table of neighbors sends
    /// requests for all its vips in one burst, and must get all answers. This load is small for the node.
    pub per_source: Rate,
    /// Answers to all senders. The default is 10,000 a second. Chosen: this needs a twentieth of a core (measured:
    /// 20,000 a second need 10.7 % of one). When three quarters of the limit are used, probes get no answer. The last
    /// quarter is for requests.
    pub total: Rate,
    /// A host floods if it sends more frames than this in a second ([`Floods`](crate::Floods)). The default is 20,000.
    /// Chosen: these frames need a tenth of a core.
    pub flood: u32,
    /// Announced vips, with two frames for an IPv4 vip, one more for each gateway, and one frame for an IPv6 vip. The
    /// default is 500 a second. Chosen: access switches limit ARP to about 1,000 frames a second. The default for a
    /// burst is 50 vips, because small limiters hold that many frames.
    pub announcements: Rate,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            per_source: Rate::new(2_000, 2_000),
            total: Rate::new(10_000, 10_000),
            flood: 20_000,
            announcements: Rate::new(500, 50),
        }
    }
}

/// The kernel's classification of a received frame (packet(7), `sll_pkttype`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PacketType {
    /// To this host's MAC address.
    Host,
    /// To the broadcast address.
    Broadcast,
    /// To a multicast group.
    Multicast,
    /// To another station. The interface is promiscuous, or the switch flooded the frame.
    OtherHost,
    /// Sent by this host.
    Outgoing,
}

/// An input of a responder.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Input<'a> {
    /// All vips for which this interface answers. A vip that is no longer in the set is not answered or announced any
    /// more. A new vip is announced.
    SetVips(BTreeSet<IpAddr>),
    /// Sends gratuitous ARP or unsolicited Neighbor Advertisements for these vips, as if they were new. Other vips are
    /// ignored.
    Announce(BTreeSet<IpAddr>),
    /// Announces these vips once, because another host uses them.
    Defend(BTreeSet<IpAddr>),
    /// Sends one frame of the announcement of a vip, now or never. The caller limits the rate, so that a refresh takes
    /// nothing from [`Config::announcements`].
    Refresh {
        /// The vip.
        vip: IpAddr,
        /// Successive rounds take the frames in turn, because some routers learn from only one of them.
        round: usize,
    },
    /// The MAC address of the interface. `None` if there is none. After a change, every vip is announced.
    SetMac(Option<MacAddr>),
    /// The MAC addresses of all interfaces of this host. Their frames are neither answered nor conflicts.
    SetHostMacs(BTreeSet<MacAddr>),
    /// The IPv4 gateways on the LAN. Some routers ignore announcements and learn only from requests, so each IPv4 vip
    /// also sends requests for them.
    SetGateways(BTreeSet<Ipv4Addr>),
    /// Whether the interface can send frames. It cannot without a carrier or socket, or if it is down. When the link
    /// comes up, every vip is announced.
    SetLink {
        /// True if the interface can send frames.
        up: bool,
    },
    /// From this time on the node must not own vips. `None` means no limit. A caller that sleeps may skip
    /// extensions, so the responder draws no conclusion from the previous limit. See [`is_long_past`].
    ValidUntil(Option<Timestamp>),
    /// A frame that arrived on the interface.
    Frame {
        /// The bytes, from the Ethernet header on.
        bytes: &'a [u8],
        /// The kernel's classification.
        packet_type: PacketType,
    },
}

/// Why a frame is sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Purpose {
    /// The frame answers a request.
    Answer {
        /// The requested address.
        vip: IpAddr,
        /// The sender of the request.
        requester: MacAddr,
    },
    /// The frame announces a vip.
    Announcement {
        /// The announced address.
        vip: IpAddr,
    },
}

impl Purpose {
    /// The vip in the frame.
    #[must_use]
    pub fn vip(self) -> IpAddr {
        match self {
            Self::Answer { vip, .. } | Self::Announcement { vip } => vip,
        }
    }
}

/// An output of a responder.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Output {
    /// Send this frame on the interface.
    Send {
        /// The frame.
        frame: Frame,
        /// Why the frame is sent. The driver counts it after sending.
        purpose: Purpose,
    },
    /// Send this Router Solicitation as a part of an announcement, if [`Solicitations`](crate::Solicitations) admits it.
    SolicitRouters {
        /// The frame.
        frame: Frame,
        /// The source of the solicitation.
        vip: IpAddr,
    },
    /// The received frame got no answer.
    Ignored(DropReason),
    /// A conflict: another station uses one of our vips (RFC 5227 section 2.4). Reported once a second for each vip and
    /// station.
    ForeignClaim {
        /// The vip.
        vip: IpAddr,
        /// The station.
        mac: MacAddr,
    },
}

/// The state machine of one interface.
///
/// ```text
///  frame --> for us? --> well-formed? --> conflict? --> request for a vip? --> fence --> rate --> answer
///               |             |              |                |                 |        |
///               +-------------+--------------+----- Ignored --+-----------------+--------+
/// ```
///
/// The crate documentation explains how to drive the machine.
#[derive(Debug)]
pub struct Responder {
    config: Config,
    now: Timestamp,
    vips: BTreeSet<IpAddr>,
    mac: Option<MacAddr>,
    host_macs: BTreeSet<MacAddr>,
    gateways: BTreeSet<Ipv4Addr>,
    link_up: bool,
    valid_until: Option<Timestamp>,
    schedule: Schedule,
    sources: Sources,
    total: Bucket,
    /// The hosts that were reported for each vip, and since when.
    conflicts: BTreeMap<IpAddr, (Timestamp, BTreeSet<MacAddr>)>,
    outputs: VecDeque<Output>,
}

impl Responder {
    /// A responder without vips and without a MAC address. Its link is down.
    #[must_use]
    pub fn new(config: Config) -> Self {
        Self {
            config,
            now: Timestamp::ZERO,
            vips: BTreeSet::new(),
            mac: None,
            host_macs: BTreeSet::new(),
            gateways: BTreeSet::new(),
            link_up: false,
            valid_until: None,
            schedule: Schedule::new(config.announcements),
            sources: Sources::new(),
            total: Bucket::default(),
            conflicts: BTreeMap::new(),
            outputs: VecDeque::new(),
        }
    }

    /// Handles one input. Then call [`Responder::poll_output`].
    pub fn handle_input(&mut self, now: Timestamp, input: Input<'_>) {
        self.now = self.now.max(now);
        match input {
            Input::SetVips(vips) => self.set_vips(vips),
            Input::Announce(vips) => {
                for vip in self.vips.intersection(&vips) {
                    self.schedule.gain(self.now, *vip);
                }
            }
            Input::Defend(vips) => {
                for vip in self.vips.intersection(&vips) {
                    self.schedule.repeat(self.now, *vip);
                }
            }
            Input::Refresh { vip, round } => self.refresh(vip, round),
            Input::SetMac(mac) => self.set_mac(mac),
            Input::SetHostMacs(macs) => self.host_macs = macs,
            Input::SetGateways(gateways) => self.gateways = gateways,
            Input::SetLink { up } => self.set_link(up),
            Input::ValidUntil(until) => self.valid_until = until,
            Input::Frame { bytes, packet_type } => match self.answer_frame(bytes, packet_type) {
                Ok(output) => self.outputs.push_back(output),
                Err(reason) => self.outputs.push_back(Output::Ignored(reason)),
            },
        }

        self.announce_due();
    }

    /// Sends the announcements that are due. Does nothing if there are none.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
        self.announce_due();
    }

    /// The next output. Call it until it returns `None`.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When to call [`Responder::handle_timeout`] next.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        // The time may be after the limit, which is usually extended meanwhile.
        self.schedule.poll_timeout().filter(|_| self.may_announce())
    }

    /// Until when the caller should leave frames in the socket, if the limit has just passed.
    ///
    /// A speaker extends the limit right after a short pause. The requests from that pause then get their answers.
    #[must_use]
    pub fn defers_frames_until(&self, now: Timestamp) -> Option<Timestamp> {
        let limit = self.valid_until?;
        let end = limit + EXTENDED_WITHIN;
        (limit..end).contains(&now).then_some(end)
    }

    /// True if this node may no longer own vips, by the latest known time.
    pub(crate) fn is_fenced(&self) -> bool {
        self.valid_until.is_some_and(|until| self.now >= until)
    }

    fn set_mac(&mut self, mac: Option<MacAddr>) {
        if self.mac != mac {
            self.mac = mac;
            self.announce_all();
        }
    }

    fn set_link(&mut self, up: bool) {
        let came_up = up && !self.link_up;
        self.link_up = up;
        if came_up {
            self.announce_all();
        }
    }

    fn set_vips(&mut self, wanted: BTreeSet<IpAddr>) {
        for lost in self.vips.difference(&wanted) {
            self.schedule.lose(*lost);
            self.conflicts.remove(lost);
        }
        self.outputs.retain(|output| match output {
            Output::Send { purpose, .. } => wanted.contains(&purpose.vip()),
            Output::SolicitRouters { vip, .. } | Output::ForeignClaim { vip, .. } => wanted.contains(vip),
            Output::Ignored(_) => true,
        });

        for gained in wanted.difference(&self.vips) {
            self.schedule.gain(self.now, *gained);
        }
        self.vips = wanted;
    }

    fn may_announce(&self) -> bool {
        self.link_up && self.mac.is_some() && !self.is_fenced()
    }

    fn announce_all(&mut self) {
        if self.may_announce() {
            for vip in &self.vips {
                self.schedule.gain(self.now, *vip);
            }
        }
    }

    fn announce_due(&mut self) {
        if !self.may_announce() {
            return;
        }
        while let Some((vip, occasion)) = self.schedule.take_due(self.now) {
            self.outputs.extend(self.announcement(vip, occasion));
        }
    }

    fn refresh(&mut self, vip: IpAddr, round: usize) {
        if self.may_announce() && self.vips.contains(&vip) {
            let frames = self.announcement(vip, Occasion::Refresh);
            self.outputs.extend(round.checked_rem(frames.len()).and_then(|turn| frames.get(turn)));
        }
    }

    /// All frames of one announcement.
    fn announcement(&self, vip: IpAddr, occasion: Occasion) -> Vec<Output> {
        let Some(mac) = self.mac else { return Vec::new() };
        let mut outputs = Vec::new();
        for packet in occasion.packets(mac, vip, &self.gateways) {
            let frame = packet.frame_to(MacAddr::BROADCAST);
            outputs.push(Output::Send { frame, purpose: Purpose::Announcement { vip } });
        }
        if let IpAddr::V6(source) = vip
            && occasion.solicits_routers()
        {
            outputs.push(Output::SolicitRouters { frame: ndp::router_solicitation(mac, source), vip });
        }
        outputs
    }

    /// Returns the packet and the MAC address of the interface. Fails unless another host sent a valid frame to us that
    /// can be a request or a conflict.
    fn validate_frame(&self, bytes: &[u8], packet_type: PacketType) -> Result<(Packet, MacAddr), DropReason> {
        match packet_type {
            PacketType::Outgoing => return Err(DropReason::OwnFrame),
            PacketType::OtherHost => return Err(DropReason::OtherHost),
            PacketType::Host | PacketType::Broadcast | PacketType::Multicast => {}
        }

        let (header, packet) = Packet::parse_frame(bytes)?;
        let mac = self.mac.ok_or(DropReason::NoMac)?;
        let sender = packet.sender_mac();
        let is_own = |address| address == mac || self.host_macs.contains(&address);
        if is_own(header.source) || is_own(sender) {
            return Err(DropReason::OwnFrame);
        }
        if !packet.is_for(mac, header.destination) {
            return Err(DropReason::OtherHost);
        }
        if !sender.is_unicast() {
            return Err(DropReason::SenderNotUnicast);
        }
        // This node may have probed the vip just before it became the owner, and proxy ARP replies up to 0.8 s late.
        if packet.kind(header.destination) == FrameKind::Reply {
            return Err(DropReason::Reply);
        }
        Ok((packet, mac))
    }

    /// The answer, or the reason for none. Also reports a conflict.
    fn answer_frame(&mut self, bytes: &[u8], packet_type: PacketType) -> Result<Output, DropReason> {
        let (packet, mac) = self.validate_frame(bytes, packet_type)?;
        let sender = packet.sender_mac();

        //= https://www.rfc-editor.org/rfc/rfc5227#section-2.4
        //# At any time, if a host receives an ARP packet (Request *or* Reply)
        //# where the 'sender IP address' is (one of) the host's own IP
        //# address(es) configured on that interface, but the 'sender hardware
        //# address' does not match any of the host's own interface addresses,
        //# then this is a conflicting ARP packet, indicating some other host
        //# also thinks it is validly using this address.
        let claimed = packet.claimed();
        if let Some(vip) = claimed.filter(|address| self.vips.contains(address)) {
            self.report_conflict(vip, sender);
            return Err(DropReason::ForeignClaim);
        }

        //= https://www.rfc-editor.org/rfc/rfc5227#section-2.5
        //# Specifically, this means that whenever a host
        //# receives an ARP Request, that's not a conflicting ARP packet as
        //# described above in Section 2.4, where the 'target IP address' of the
        //# ARP Request is (one of) the host's own IP address(es) configured on
        //# that interface, the host MUST respond with an ARP Reply as described
        //# in RFC 826.  This applies equally for both standard ARP Requests with
        //# non-zero sender IP addresses and Probe Requests with all-zero sender
        //# IP addresses.
        //= https://www.rfc-editor.org/rfc/rfc4861#section-7.2.4
        //# A node sends a Neighbor Advertisement in response to a valid Neighbor
        //# Solicitation targeting one of the node's assigned addresses.
        let vip = packet.requested().ok_or(DropReason::Reply)?;
        if !self.vips.contains(&vip) {
            return Err(DropReason::NotOurs);
        }
        if self.is_fenced() {
            return Err(DropReason::Fenced);
        }
        let is_probe = claimed.is_none();
        self.charge_rate_limits(sender, is_probe)?;

        //= https://www.rfc-editor.org/rfc/rfc826
        //# Send the packet to the (new) target hardware address on
        //# the same hardware on which the request was received.
        let frame = packet.answer(mac).frame_to(sender);
        Ok(Output::Send { frame, purpose: Purpose::Answer { vip, requester: sender } })
    }

    fn charge_rate_limits(&mut self, sender: MacAddr, is_probe: bool) -> Result<(), DropReason> {
        let Config { per_source, total, .. } = self.config;
        let source = self.sources.bucket_mut(sender).ok_or(DropReason::RateLimitedSource)?;
        if !source.has_token(per_source, 0, self.now) {
            return Err(DropReason::RateLimitedSource);
        }

        // Probes must leave the last quarter of the limit to the requests of clients.
        let reserve = if is_probe { total.quarter() } else { 0 };
        if !self.total.has_token(total, reserve, self.now) {
            return Err(DropReason::RateLimitedTotal);
        }

        source.take(per_source, self.now);
        self.total.take(total, self.now);
        Ok(())
    }

    fn report_conflict(&mut self, vip: IpAddr, mac: MacAddr) {
        let (since, reported) = self.conflicts.entry(vip).or_insert((self.now, BTreeSet::new()));
        if self.now.since(*since) >= CONFLICT_REPEAT {
            *since = self.now;
            reported.clear();
        }
        if reported.len() < CONFLICTING_HOSTS && !reported.contains(&mac) {
            reported.insert(mac);
            self.outputs.push_back(Output::ForeignClaim { vip, mac });
        }
    }
}

#[cfg(test)]
mod tests;
