//! ARP packets for IPv4 over Ethernet (RFC 826, RFC 5227).

use std::net::Ipv4Addr;

use ironlb_model::MacAddr;
use pnet_packet::arp::{ArpHardwareTypes, ArpOperations, ArpPacket, MutableArpPacket};
use pnet_packet::ethernet::EtherTypes;

use super::frame::{Frame, Header};
use crate::DropReason;

/// Bytes of an ARP packet for IPv4 over Ethernet. The rest of a frame is padding.
const ARP_LEN: usize = 28;
/// Bytes of a MAC address and of an IPv4 address.
const ADDRESS_LENGTHS: (u8, u8) = (6, 4);

/// ar$op (<https://www.iana.org/assignments/arp-parameters>). ironlb does not use the other values.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Operation {
    /// The sender requests the MAC address of the target address.
    Request,
    /// The sender says that it has the sender address.
    Reply,
}

/// An ARP packet for IPv4 over Ethernet.
///
/// ```text
///  0       2       4   5   6       8                14          18               24         28
/// +-------+-------+---+---+-------+----------------+-----------+----------------+-----------+
/// | hrd=1 |pro=800|hln|pln|  op   |   sender MAC   | sender IP |   target MAC   | target IP |
/// +-------+-------+---+---+-------+----------------+-----------+----------------+-----------+
/// ```
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Packet {
    /// ar$op.
    pub operation: Operation,
    /// ar$sha.
    pub sender_mac: MacAddr,
    /// ar$spa. Zero in a probe.
    pub sender_ip: Ipv4Addr,
    /// ar$tha. Has no meaning in a request.
    pub target_mac: MacAddr,
    /// ar$tpa.
    pub target_ip: Ipv4Addr,
}

impl Packet {
    /// Reads the payload of an Ethernet frame. Fails if the packet is too short, is not for IPv4 over Ethernet, or is
    /// neither a request nor a reply.
    pub(super) fn parse(payload: &[u8]) -> Result<Self, DropReason> {
        let arp = ArpPacket::new(payload).ok_or(DropReason::Truncated)?;
        //= https://www.rfc-editor.org/rfc/rfc826
        //# ?Do I have the hardware type in ar$hrd?
        //# [optionally check the hardware length ar$hln]
        //# ?Do I speak the protocol in ar$pro?
        //# [optionally check the protocol length ar$pln]
        let types = (arp.get_hardware_type(), arp.get_protocol_type());
        let lengths = (arp.get_hw_addr_len(), arp.get_proto_addr_len());
        if types != (ArpHardwareTypes::Ethernet, EtherTypes::Ipv4) || lengths != ADDRESS_LENGTHS {
            return Err(DropReason::NotIpv4OverEthernet);
        }

        let operation = match arp.get_operation() {
            ArpOperations::Request => Operation::Request,
            ArpOperations::Reply => Operation::Reply,
            _ => return Err(DropReason::UnknownOperation),
        };
        Ok(Self {
            operation,
            sender_mac: MacAddr(arp.get_sender_hw_addr().into()),
            sender_ip: arp.get_sender_proto_addr(),
            target_mac: MacAddr(arp.get_target_hw_addr().into()),
            target_ip: arp.get_target_proto_addr(),
        })
    }

    /// The frame with this packet, from the packet's sender to `destination`.
    #[must_use]
    pub fn frame_to(&self, destination: MacAddr) -> Frame {
        let mut bytes = [0; ARP_LEN];
        if let Some(mut arp) = MutableArpPacket::new(&mut bytes) {
            arp.set_hardware_type(ArpHardwareTypes::Ethernet);
            arp.set_protocol_type(EtherTypes::Ipv4);
            arp.set_hw_addr_len(ADDRESS_LENGTHS.0);
            arp.set_proto_addr_len(ADDRESS_LENGTHS.1);
            arp.set_operation(match self.operation {
                Operation::Request => ArpOperations::Request,
                Operation::Reply => ArpOperations::Reply,
            });
            arp.set_sender_hw_addr(self.sender_mac.0.into());
            arp.set_sender_proto_addr(self.sender_ip);
            arp.set_target_hw_addr(self.target_mac.0.into());
            arp.set_target_proto_addr(self.target_ip);
        }
        Frame::new(Header { destination, source: self.sender_mac }, EtherTypes::Arp, &bytes)
    }

    /// A probe that checks whether `address` is free (RFC 5227 section 2.1.1). It changes no host's ARP table.
    #[must_use]
    pub fn probe(mac: MacAddr, address: Ipv4Addr) -> Self {
        Self { sender_ip: Ipv4Addr::UNSPECIFIED, ..Self::announcement_request(mac, address) }
    }

    /// A request from `vip` for another address. The target host learns the MAC address of `vip` (RFC 826).
    #[must_use]
    pub fn request(mac: MacAddr, vip: Ipv4Addr, address: Ipv4Addr) -> Self {
        Self { target_ip: address, ..Self::announcement_request(mac, vip) }
    }

    /// The reply to this request. `mac` is the station that has the target address.
    #[must_use]
    pub fn answer(&self, mac: MacAddr) -> Self {
        //= https://www.rfc-editor.org/rfc/rfc826
        //# Swap hardware and protocol fields, putting the local
        //# hardware and protocol addresses in the sender fields.
        //# Set the ar$op field to ares_op$REPLY
        Self {
            operation: Operation::Reply,
            sender_mac: mac,
            sender_ip: self.target_ip,
            target_mac: self.sender_mac,
            target_ip: self.sender_ip,
        }
    }

    /// The announcement of `vip` as a request, as in RFC 5227.
    #[must_use]
    pub fn announcement_request(mac: MacAddr, vip: Ipv4Addr) -> Self {
        //= https://www.rfc-editor.org/rfc/rfc5227#section-2.3
        //# An ARP Announcement is identical to the ARP Probe described above,
        //# except that now the sender and target IP addresses are both set to
        //# the host's newly selected IPv4 address.
        Self {
            operation: Operation::Request,
            sender_mac: mac,
            sender_ip: vip,
            //= https://www.rfc-editor.org/rfc/rfc5227#section-2.1.1
            //# The 'target hardware address' field is ignored and SHOULD be set to
            //# all zeroes.
            target_mac: MacAddr::ZERO,
            target_ip: vip,
        }
    }

    /// The announcement of `vip` as a reply. Some devices ignore the request form.
    ///
    /// The target MAC is the sender's own. With a broadcast or zero target MAC, Linux ignores the reply if its entry
    /// changed within the last second (measured; `net.ipv4.neigh.*.locktime`).
    #[must_use]
    pub fn announcement_reply(mac: MacAddr, vip: Ipv4Addr) -> Self {
        Self { operation: Operation::Reply, target_mac: mac, ..Self::announcement_request(mac, vip) }
    }
}
