//! Ethernet frames with the packets that resolve addresses: ARP for IPv4, Neighbor Discovery for IPv6.

pub mod arp;
mod frame;
pub mod ndp;

use std::net::IpAddr;

use ironlb_model::{FrameKind, MacAddr};
use pnet_packet::Packet as _;
use pnet_packet::ethernet::{EtherTypes, EthernetPacket};

pub use self::frame::{Frame, Header};
use crate::DropReason;

impl std::fmt::Debug for Frame {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", Packet::parse_frame(self.as_bytes()))
    }
}

/// A packet with which a station requests an address, or says that it has one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Packet {
    /// For IPv4.
    Arp(arp::Packet),
    /// For IPv6.
    Ndp(ndp::Packet),
}

impl Packet {
    /// Reads a complete frame. Returns the Ethernet header and the packet.
    ///
    /// # Errors
    /// [`DropReason`] if the frame is too short, or has no valid packet of the two protocols.
    pub fn parse_frame(frame: &[u8]) -> Result<(Header, Self), DropReason> {
        let ethernet = EthernetPacket::new(frame).ok_or(DropReason::Truncated)?;
        let header = Header {
            destination: MacAddr(ethernet.get_destination().into()),
            source: MacAddr(ethernet.get_source().into()),
        };
        let packet = match ethernet.get_ethertype() {
            EtherTypes::Arp => Self::Arp(arp::Packet::parse(ethernet.payload())?),
            EtherTypes::Ipv6 => Self::Ndp(ndp::Packet::parse(header.source, ethernet.payload())?),
            _ => return Err(DropReason::NotArp),
        };
        Ok((header, packet))
    }

    /// A probe that checks whether `address` is free. It has no source that hosts could learn.
    #[must_use]
    pub fn probe(mac: MacAddr, address: IpAddr) -> Self {
        match address {
            IpAddr::V4(address) => Self::Arp(arp::Packet::probe(mac, address)),
            IpAddr::V6(address) => Self::Ndp(ndp::Packet::probe(mac, address)),
        }
    }

    /// The packets that announce `vip`.
    #[must_use]
    pub fn announcement(mac: MacAddr, vip: IpAddr) -> Vec<Self> {
        match vip {
            //= https://www.rfc-editor.org/rfc/rfc5227#section-2.3
            //# Having probed to determine that a desired address may be used safely,
            //# a host implementing this specification MUST then announce that it is
            //# commencing to use this address by broadcasting ANNOUNCE_NUM ARP
            //# Announcements, spaced ANNOUNCE_INTERVAL seconds apart.
            IpAddr::V4(vip) => [arp::Packet::announcement_request(mac, vip), arp::Packet::announcement_reply(mac, vip)]
                .map(Self::Arp)
                .into(),
            IpAddr::V6(vip) => vec![Self::Ndp(ndp::Packet::announcement(mac, vip))],
        }
    }

    /// The answer to this request. `mac` is the station that has the address.
    #[must_use]
    pub fn answer(&self, mac: MacAddr) -> Self {
        match self {
            Self::Arp(packet) => Self::Arp(packet.answer(mac)),
            Self::Ndp(packet) => Self::Ndp(packet.answer(mac)),
        }
    }

    /// The frame with this packet. It goes to `station`, or to the Ethernet group of an IPv6 group.
    #[must_use]
    pub fn frame_to(&self, station: MacAddr) -> Frame {
        match self {
            Self::Arp(packet) => packet.frame_to(station),
            Self::Ndp(packet) => packet.frame_to(station),
        }
    }

    /// True if a station with this MAC is a receiver of frames to `destination` with this packet.
    pub(crate) fn is_for(&self, mac: MacAddr, destination: MacAddr) -> bool {
        let group = match self {
            Self::Arp(_) => MacAddr::BROADCAST,
            Self::Ndp(packet) => packet.frame_destination(mac),
        };
        destination == mac || destination == group
    }

    /// The MAC address that belongs to the sender's address.
    #[must_use]
    pub fn sender_mac(&self) -> MacAddr {
        match self {
            Self::Arp(packet) => packet.sender_mac,
            Self::Ndp(packet) => packet.sender_mac,
        }
    }

    /// The address that the sender says it has. `None` in a probe.
    #[must_use]
    pub fn claimed(&self) -> Option<IpAddr> {
        let address = match self {
            Self::Arp(packet) => packet.sender_ip.into(),
            // Receivers of a solicitation learn the MAC of its source.
            Self::Ndp(ndp::Packet { kind: ndp::Kind::Solicitation, source, .. }) => (*source).into(),
            Self::Ndp(ndp::Packet { kind: ndp::Kind::Advertisement, target, .. }) => (*target).into(),
        };
        Some(address).filter(|address: &IpAddr| !address.is_unspecified())
    }

    /// The kind of a frame to `destination` with this packet.
    #[must_use]
    pub fn kind(&self, destination: MacAddr) -> FrameKind {
        // A reply goes to the source address of its request. The answer to a probe has no such address, and an
        // announcement has its own or a multicast address in that place.
        let names_a_requester = match self {
            Self::Arp(packet) => !packet.target_ip.is_unspecified() && packet.target_ip != packet.sender_ip,
            Self::Ndp(packet) => !packet.destination.is_multicast() && packet.destination != packet.target,
        };
        if self.requested().is_some() {
            FrameKind::Request
        } else if names_a_requester && destination.is_unicast() {
            FrameKind::Reply
        } else {
            FrameKind::Advertisement
        }
    }

    /// The address that the sender requests. `None` if the packet is an answer or an announcement.
    #[must_use]
    pub fn requested(&self) -> Option<IpAddr> {
        match self {
            Self::Arp(packet) if packet.operation == arp::Operation::Request => Some(packet.target_ip.into()),
            Self::Ndp(packet) if packet.kind == ndp::Kind::Solicitation => Some(packet.target.into()),
            Self::Arp(_) | Self::Ndp(_) => None,
        }
    }
}

#[cfg(test)]
mod tests;
