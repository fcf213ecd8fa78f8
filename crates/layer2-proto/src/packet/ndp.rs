//! Neighbor Solicitations, Neighbor Advertisements and Router Solicitations over Ethernet (RFC 4861).

use std::net::Ipv6Addr;

use ironlb_model::MacAddr;
use pnet_packet::Packet as _;
use pnet_packet::ethernet::EtherTypes;
use pnet_packet::icmpv6::ndp::{
    MutableNdpOptionPacket, MutableNeighborAdvertPacket, NdpOptionType, NdpOptionTypes, NeighborAdvertFlags,
    NeighborAdvertPacket,
};
use pnet_packet::icmpv6::{self, Icmpv6Type, Icmpv6Types, MutableIcmpv6Packet};
use pnet_packet::ip::IpNextHeaderProtocols;
use pnet_packet::ipv6::{Ipv6Packet, MutableIpv6Packet};
use pnet_packet::util::ipv6_checksum;

use super::frame::{Frame, Header};
use crate::DropReason;

/// Bytes of an IPv6 header.
const IPV6_LEN: usize = 40;
/// Bytes of a message without options. Both messages have one layout. Where an advertisement has its flags, a
/// solicitation has reserved bits.
const MESSAGE_LEN: usize = 24;
/// Bytes of a Router Solicitation without options.
const ROUTER_SOLICITATION_LEN: usize = 8;
/// Bytes of an option with a MAC address. The length field of options counts units of eight bytes.
const OPTION_LEN: usize = 8;

/// The hop limit of every message. A router makes the hop limit smaller, so the sender of such a packet is on the link.
const HOP_LIMIT: u8 = 255;

/// The group of all nodes on the link.
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
/// The group of all routers on the link.
const ALL_ROUTERS: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 2);

/// The group to which solicitations for `address` are sent (RFC 4291 section 2.7.1). Addresses with the same last 24
/// bits have one group.
#[must_use]
pub fn solicited_node_group(address: Ipv6Addr) -> Ipv6Addr {
    let [.., high, low] = address.segments();
    Ipv6Addr::new(0xff02, 0, 0, 0, 0, 1, 0xff00 | (high & 0xff), low)
}

/// The two messages that resolve addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The sender requests the MAC address of the target address.
    Solicitation,
    /// The sender says that it has the target address.
    Advertisement,
}

/// A Neighbor Solicitation or a Neighbor Advertisement, with its IPv6 header.
///
/// ```text
///  0          40   41   42         44            48                64                                72
/// +----------+----+----+----------+-------------+-----------------+----------------------------------+
/// |   IPv6   |type|code| checksum |flags or zero| target address  | option: link-layer address       |
/// +----------+----+----+----------+-------------+-----------------+----------------------------------+
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Packet {
    /// Which of the two messages.
    pub kind: Kind,
    /// The MAC address in the option, or the source of the frame if there is no such option.
    pub sender_mac: MacAddr,
    /// The IPv6 source. `::` in a probe, which has no option.
    pub source: Ipv6Addr,
    /// The IPv6 destination.
    pub destination: Ipv6Addr,
    /// The address that is solicited or advertised.
    pub target: Ipv6Addr,
    /// The Override flag of an advertisement: receivers replace the MAC address in their neighbor entry. False in a
    /// solicitation.
    pub overrides: bool,
}

impl Packet {
    /// Reads the payload of an Ethernet frame from `frame_source`. Fails if the payload is not one of the two messages,
    /// or is not valid.
    pub(super) fn parse(frame_source: MacAddr, payload: &[u8]) -> Result<Self, DropReason> {
        let ip = Ipv6Packet::new(payload).ok_or(DropReason::Truncated)?;
        let message = ip.payload();
        if message.len() < usize::from(ip.get_payload_length()) {
            return Err(DropReason::Truncated);
        }

        let kind = message_kind(&ip).ok_or(DropReason::NotNdp)?;

        //= https://www.rfc-editor.org/rfc/rfc4861#section-7.1.1
        //# - The IP Hop Limit field has a value of 255, i.e., the packet
        //# could not possibly have been forwarded by a router.
        if ip.get_hop_limit() != HOP_LIMIT {
            return Err(DropReason::Forwarded);
        }

        //= https://www.rfc-editor.org/rfc/rfc4861#section-7.1.1
        //# - ICMP Checksum is valid.
        let source = ip.get_source();
        let destination = ip.get_destination();
        // No word is skipped, so the checksum over a valid message with its own checksum is zero.
        if ipv6_checksum(message, usize::MAX, &[], &source, &destination, IpNextHeaderProtocols::Icmpv6) != 0 {
            return Err(DropReason::WrongChecksum);
        }

        //= https://www.rfc-editor.org/rfc/rfc4861#section-7.1.1
        //# - ICMP length (derived from the IP length) is 24 or more octets.
        let fields = NeighborAdvertPacket::new(message).ok_or(DropReason::InvalidNdp)?;
        let options = message.get(MESSAGE_LEN..).unwrap_or_default();
        let link_layer_address = link_layer_address(options, option_type(kind))?;
        let target = fields.get_target_addr();

        let is_valid = match kind {
            //= https://www.rfc-editor.org/rfc/rfc4861#section-7.1.1
            //# - If the IP source address is the unspecified address, the IP
            //# destination address is a solicited-node multicast address.
            //#
            //# - If the IP source address is the unspecified address, there is no
            //# source link-layer address option in the message.
            Kind::Solicitation => {
                !source.is_unspecified()
                    || (destination == solicited_node_group(destination) && link_layer_address.is_none())
            }
            //= https://www.rfc-editor.org/rfc/rfc4861#section-7.1.2
            //# - If the IP Destination Address is a multicast address the
            //# Solicited flag is zero.
            Kind::Advertisement => {
                !destination.is_multicast() || fields.get_flags() & NeighborAdvertFlags::Solicited == 0
            }
        };

        //= https://www.rfc-editor.org/rfc/rfc4861#section-7.1.1
        //# - ICMP Code is 0.
        //= https://www.rfc-editor.org/rfc/rfc4861#section-7.1.1
        //# - Target Address is not a multicast address.
        //= https://www.rfc-editor.org/rfc/rfc4291#section-2.7
        //# Multicast addresses must not be used as source addresses in IPv6
        //# packets or appear in any Routing header.
        if !is_valid || fields.get_icmpv6_code().0 != 0 || target.is_multicast() || source.is_multicast() {
            return Err(DropReason::InvalidNdp);
        }

        let overrides = kind == Kind::Advertisement && fields.get_flags() & NeighborAdvertFlags::Override != 0;
        Ok(Self {
            kind,
            sender_mac: link_layer_address.unwrap_or(frame_source),
            source,
            destination,
            target,
            overrides,
        })
    }

    /// The frame with this packet. It goes to `station`, or to the Ethernet group of the IPv6 destination.
    #[must_use]
    pub fn frame_to(&self, station: MacAddr) -> Frame {
        let mut bytes = [0; IPV6_LEN + MESSAGE_LEN + OPTION_LEN];
        let is_probe = self.kind == Kind::Solicitation && self.source.is_unspecified();
        let length = if is_probe { MESSAGE_LEN } else { MESSAGE_LEN + OPTION_LEN };
        let (header, message) = bytes.split_at_mut(IPV6_LEN);
        self.write_message(message.get_mut(..length).unwrap_or_default());
        write_ipv6_header(header, self.source, self.destination, length);

        let header = Header { destination: self.frame_destination(station), source: self.sender_mac };
        Frame::new(header, EtherTypes::Ipv6, bytes.get(..IPV6_LEN + length).unwrap_or_default())
    }

    fn write_message(&self, message: &mut [u8]) {
        // The option is written first, because the checksum covers it. The message of a probe has no room for it.
        write_option(message.get_mut(MESSAGE_LEN..).unwrap_or_default(), option_type(self.kind), self.sender_mac);

        if let Some(mut fields) = MutableNeighborAdvertPacket::new(message) {
            match self.kind {
                Kind::Solicitation => fields.set_icmpv6_type(Icmpv6Types::NeighborSolicit),
                Kind::Advertisement => {
                    fields.set_icmpv6_type(Icmpv6Types::NeighborAdvert);
                    fields.set_flags(self.flags());
                }
            }
            fields.set_target_addr(self.target);
            // Word 1 is the checksum itself, and is skipped.
            let checksum =
                ipv6_checksum(fields.packet(), 1, &[], &self.source, &self.destination, IpNextHeaderProtocols::Icmpv6);
            fields.set_checksum(checksum);
        }
    }

    /// The destination of a frame with this packet, if the frame is for `station`.
    pub(crate) fn frame_destination(&self, station: MacAddr) -> MacAddr {
        if self.destination.is_multicast() { ethernet_group(self.destination) } else { station }
    }

    /// The flags of an advertisement. The Router flag is zero, also on a node that forwards packets: no host uses a vip
    /// as its router.
    fn flags(&self) -> u8 {
        let solicited = if self.destination.is_multicast() { 0 } else { NeighborAdvertFlags::Solicited };
        let overrides = if self.overrides { NeighborAdvertFlags::Override } else { 0 };
        solicited | overrides
    }

    /// A probe that checks whether `address` is free (RFC 4862 section 5.4.2). It has no source that hosts could learn.
    #[must_use]
    pub fn probe(mac: MacAddr, address: Ipv6Addr) -> Self {
        Self {
            kind: Kind::Solicitation,
            sender_mac: mac,
            source: Ipv6Addr::UNSPECIFIED,
            destination: solicited_node_group(address),
            target: address,
            overrides: false,
        }
    }

    /// The answer to this solicitation. `mac` is the station that has the target address.
    #[must_use]
    pub fn answer(&self, mac: MacAddr) -> Self {
        //= https://www.rfc-editor.org/rfc/rfc4861#section-7.2.4
        //# If the source of the solicitation is the unspecified address, the
        //# node MUST set the Solicited flag to zero and multicast the
        //# advertisement to the all-nodes address.  Otherwise, the node MUST set
        //# the Solicited flag to one and unicast the advertisement to the Source
        //# Address of the solicitation.
        if self.source.is_unspecified() {
            // The same section recommends Override. But all hosts receive this answer, so with two owners, each probe
            // would move all clients from one node to the other.
            Self { overrides: false, ..Self::announcement(mac, self.target) }
        } else {
            Self { destination: self.source, ..Self::announcement(mac, self.target) }
        }
    }

    /// The unsolicited advertisement of `vip` (RFC 4861 section 7.2.6).
    #[must_use]
    pub fn announcement(mac: MacAddr, vip: Ipv6Addr) -> Self {
        Self {
            kind: Kind::Advertisement,
            sender_mac: mac,
            source: vip,
            destination: ALL_NODES,
            target: vip,
            overrides: true,
        }
    }
}

/// The frame of a Router Solicitation from `vip`. Each router learns `mac` from it (RFC 4861 section 6.2.6).
#[must_use]
pub fn router_solicitation(mac: MacAddr, vip: Ipv6Addr) -> Frame {
    let mut bytes = [0; IPV6_LEN + ROUTER_SOLICITATION_LEN + OPTION_LEN];
    let (header, message) = bytes.split_at_mut(IPV6_LEN);
    write_ipv6_header(header, vip, ALL_ROUTERS, message.len());
    write_option(message.get_mut(ROUTER_SOLICITATION_LEN..).unwrap_or_default(), NdpOptionTypes::SourceLLAddr, mac);
    if let Some(mut fields) = MutableIcmpv6Packet::new(message) {
        fields.set_icmpv6_type(Icmpv6Types::RouterSolicit);
        fields.set_checksum(icmpv6::checksum(&fields.to_immutable(), &vip, &ALL_ROUTERS));
    }
    Frame::new(Header { destination: ethernet_group(ALL_ROUTERS), source: mac }, EtherTypes::Ipv6, &bytes)
}

fn write_ipv6_header(header: &mut [u8], source: Ipv6Addr, destination: Ipv6Addr, payload_length: usize) {
    if let Some(mut ip) = MutableIpv6Packet::new(header) {
        ip.set_version(6);
        ip.set_payload_length(u16::try_from(payload_length).unwrap_or_default());
        ip.set_next_header(IpNextHeaderProtocols::Icmpv6);
        ip.set_hop_limit(HOP_LIMIT);
        ip.set_source(source);
        ip.set_destination(destination);
    }
}

/// Writes nothing if `bytes` is empty.
fn write_option(bytes: &mut [u8], option_type: NdpOptionType, mac: MacAddr) {
    if let Some(mut option) = MutableNdpOptionPacket::new(bytes) {
        option.set_option_type(option_type);
        option.set_length(1);
        option.set_data(&mac.0);
    }
}

fn ethernet_group(group: Ipv6Addr) -> MacAddr {
    //= https://www.rfc-editor.org/rfc/rfc2464#section-7
    //# An IPv6 packet with a multicast destination address DST, consisting
    //# of the sixteen octets DST[1] through DST[16], is transmitted to the
    //# Ethernet multicast address whose first two octets are the value 3333
    //# hexadecimal and whose last four octets are the last four octets of
    //# DST.
    let [.., a, b, c, d] = group.octets();
    MacAddr([0x33, 0x33, a, b, c, d])
}

/// `None` if the packet is neither a solicitation nor an advertisement.
fn message_kind(ip: &Ipv6Packet<'_>) -> Option<Kind> {
    if ip.get_version() != 6 || ip.get_next_header() != IpNextHeaderProtocols::Icmpv6 {
        return None;
    }
    match Icmpv6Type(*ip.payload().first()?) {
        Icmpv6Types::NeighborSolicit => Some(Kind::Solicitation),
        Icmpv6Types::NeighborAdvert => Some(Kind::Advertisement),
        _ => None,
    }
}

/// The option with the sender's MAC address.
fn option_type(kind: Kind) -> NdpOptionType {
    match kind {
        Kind::Solicitation => NdpOptionTypes::SourceLLAddr,
        Kind::Advertisement => NdpOptionTypes::TargetLLAddr,
    }
}

/// The MAC address in the first option of type `wanted`. Fails if an option is longer than the message or has length
/// zero, or if the address is not a MAC address.
///
/// `pnet_packet` does not read options here: it calculates their length with eight bits, so 32 units or more overflow,
/// and it accepts length zero.
fn link_layer_address(mut options: &[u8], wanted: NdpOptionType) -> Result<Option<MacAddr>, DropReason> {
    let mut found = None;
    while let [option_type, units, ..] = *options {
        //= https://www.rfc-editor.org/rfc/rfc4861#section-7.1.1
        //# - All included options have a length that is greater than zero.
        if units == 0 {
            return Err(DropReason::InvalidNdp);
        }

        let length = OPTION_LEN * usize::from(units);
        let (option, rest) = options.split_at_checked(length).ok_or(DropReason::InvalidNdp)?;
        if option_type == wanted.0 && found.is_none() {
            let address = option.get(2..).and_then(|data| data.try_into().ok());
            found = Some(MacAddr(address.ok_or(DropReason::InvalidNdp)?));
        }
        options = rest;
    }
    if options.is_empty() { Ok(found) } else { Err(DropReason::InvalidNdp) }
}
