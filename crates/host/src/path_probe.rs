//! Sends and receives the packets of a [`PathProbe`].
//!
//! The imitated packet is a TCP segment without SYN from a foreign address to a port of the vip, so filters treat it
//! like a forwarded one. There are two controls, because a firewall may pass only one: the same segment from the node's
//! own address, and a UDP datagram between the nodes. All packets have TTL 1, the source port 9, and a [`ProbeTag`] as
//! their payload.

use std::io::{self, Read as _};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::num::NonZeroU32;

use ironlb_model::{IpFamily, PROBE_PORT, PathProbe, ProbeTag, SpeakerReport};
use nix::libc::{self, BPF_ABS, BPF_B, BPF_H, BPF_JEQ, BPF_JMP, BPF_LD, BPF_RET};
use nix::sys::socket::{setsockopt, sockopt};
use pnet_packet::ip::{IpNextHeaderProtocol, IpNextHeaderProtocols};
use pnet_packet::ipv4::{Ipv4Packet, MutableIpv4Packet};
use pnet_packet::ipv6::{Ipv6Packet, MutableIpv6Packet};
use pnet_packet::tcp::{MutableTcpPacket, TcpFlags};
use pnet_packet::udp::MutableUdpPacket;
use pnet_packet::{Packet as _, util};
use socket2::{Domain, Protocol, SockFilter, Socket, Type};

// Lengths in bytes.
const IPV4_HEADER: usize = 20;
const IPV6_HEADER: usize = 40;
const TCP_HEADER: usize = 20;
const UDP_HEADER: usize = 8;
const TAG: usize = 9;

/// The packets of one round. Each path has three in each direction, and a VLAN on a bond shows a packet three times.
const MAX_PACKETS: usize = SpeakerReport::MAX_PATHS * 18;

/// In bytes. A packet needs up to 2 KiB, and the kernel doubles this value (socket(7)).
const RECEIVE_BUFFER: usize = MAX_PACKETS * 1024;

/// An address that no host has: the dummy address of RFC 7600, or one of the discard prefix of RFC 6666.
fn foreign_source(family: IpFamily) -> IpAddr {
    family.choose(Ipv4Addr::new(192, 0, 0, 8).into(), Ipv6Addr::new(0x100, 0, 0, 0, 0, 0, 0, 1).into())
}

/// Sends the packets through the firewall of this node. The kernel resolves the neighbor, with its own address as the
/// ARP sender.
///
/// # Errors
/// The process lacks `NET_RAW`, or the interface is down. The check then has no result.
pub fn send_probe(probe: &PathProbe) -> io::Result<()> {
    // With `IPPROTO_RAW`, this address is only the next hop. The packet has its own destination (raw(7)).
    let neighbor = SocketAddr::new(probe.to, 0);
    let socket = Socket::new(Domain::for_address(neighbor), Type::RAW.nonblocking(), Some(libc::IPPROTO_RAW.into()))?;
    // Linux has one option for both families.
    socket.bind_device_by_index_v4(NonZeroU32::new(probe.interface))?;

    let imitation = tcp_packet(probe, foreign_source(IpFamily::of(probe.to)));
    for packet in [imitation, tcp_packet(probe, probe.from), udp_packet(probe)] {
        let packet = packet.ok_or(io::ErrorKind::InvalidInput)?;
        match socket.send_to(&packet, &neighbor.into()) {
            Ok(_) => {}
            // If the firewall of this node drops one packet, the others must show that.
            Err(error) if error.raw_os_error() == Some(libc::EPERM) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

fn tcp_packet(probe: &PathProbe, from: IpAddr) -> Option<Vec<u8>> {
    let to = probe.target.ip();
    let mut tcp = MutableTcpPacket::owned(vec![0; TCP_HEADER + TAG])?;
    tcp.set_source(PROBE_PORT);
    tcp.set_destination(probe.target.port());
    tcp.set_sequence(1);
    tcp.set_acknowledgement(1);
    tcp.set_data_offset(5);
    tcp.set_flags(TcpFlags::ACK);
    tcp.set_window(u16::MAX);
    tcp.set_payload(&encode_tag(probe));
    tcp.set_checksum(checksum(from, to, IpNextHeaderProtocols::Tcp, tcp.packet())?);
    ip_packet(from, to, IpNextHeaderProtocols::Tcp, tcp.packet())
}

fn udp_packet(probe: &PathProbe) -> Option<Vec<u8>> {
    let mut udp = MutableUdpPacket::owned(vec![0; UDP_HEADER + TAG])?;
    udp.set_source(PROBE_PORT);
    udp.set_destination(PROBE_PORT);
    udp.set_length(u16::try_from(UDP_HEADER + TAG).ok()?);
    udp.set_payload(&encode_tag(probe));
    udp.set_checksum(checksum(probe.from, probe.to, IpNextHeaderProtocols::Udp, udp.packet())?);
    ip_packet(probe.from, probe.to, IpNextHeaderProtocols::Udp, udp.packet())
}

fn encode_tag(probe: &PathProbe) -> Vec<u8> {
    [&probe.path.to_be_bytes()[..], &[probe.round]].concat()
}

/// `None` if the addresses have different families.
fn checksum(from: IpAddr, to: IpAddr, protocol: IpNextHeaderProtocol, segment: &[u8]) -> Option<u16> {
    // The position of the checksum in the header, in words of 16 bits.
    let position = if protocol == IpNextHeaderProtocols::Tcp { 8 } else { 3 };
    match (from, to) {
        (IpAddr::V4(from), IpAddr::V4(to)) => Some(util::ipv4_checksum(segment, position, &[], &from, &to, protocol)),
        (IpAddr::V6(from), IpAddr::V6(to)) => Some(util::ipv6_checksum(segment, position, &[], &from, &to, protocol)),
        _ => None,
    }
}

/// `None` if the addresses have different families. The kernel fills in the checksum of an IPv4 header.
fn ip_packet(from: IpAddr, to: IpAddr, protocol: IpNextHeaderProtocol, segment: &[u8]) -> Option<Vec<u8>> {
    match (from, to) {
        (IpAddr::V4(from), IpAddr::V4(to)) => {
            let mut ip = MutableIpv4Packet::owned(vec![0; IPV4_HEADER + segment.len()])?;
            ip.set_version(4);
            ip.set_header_length(5);
            ip.set_total_length(u16::try_from(IPV4_HEADER + segment.len()).ok()?);
            ip.set_ttl(1);
            ip.set_next_level_protocol(protocol);
            ip.set_source(from);
            ip.set_destination(to);
            ip.set_payload(segment);
            Some(ip.packet().to_vec())
        }
        (IpAddr::V6(from), IpAddr::V6(to)) => {
            let mut ip = MutableIpv6Packet::owned(vec![0; IPV6_HEADER + segment.len()])?;
            ip.set_version(6);
            ip.set_payload_length(u16::try_from(segment.len()).ok()?);
            ip.set_hop_limit(1);
            ip.set_next_header(protocol);
            ip.set_source(from);
            ip.set_destination(to);
            ip.set_payload(segment);
            Some(ip.packet().to_vec())
        }
        _ => None,
    }
}

/// A packet socket for the probes of other nodes. Its filter runs for each packet of the node, so keep it only during a
/// check.
///
/// It sees packets before the firewall and `rp_filter`, which may refuse the foreign address although they accept the
/// real clients.
#[derive(Debug)]
pub struct ProbeListener(Socket);

impl ProbeListener {
    /// Opens the socket in the network namespace of this thread.
    ///
    /// # Errors
    /// The administrator must act: the process lacks `NET_RAW`.
    pub fn open() -> io::Result<Self> {
        // `ETH_P_ALL`, because a bridge runs the firewall before it passes a packet to a socket for one protocol.
        let all_protocols = Protocol::from(i32::from(3_u16.to_be()));
        let socket = Socket::new(Domain::PACKET, Type::DGRAM.nonblocking(), Some(all_protocols))?;
        socket.attach_filter(&probe_filter())?;
        // This fails in a user namespace. The default buffer is enough for a small cluster.
        let _ = setsockopt(&socket, sockopt::RcvBufForce, &RECEIVE_BUFFER);
        Ok(Self(socket))
    }

    /// The packets of probes that have arrived since the last call. Never blocks, and ends even in a flood.
    pub fn receive(&self) -> impl Iterator<Item = ProbeTag> {
        let packets = (0..MAX_PACKETS).map_while(|_| {
            let mut packet = [0; IPV6_HEADER + TCP_HEADER + TAG];
            let length = (&self.0).read(&mut packet).ok()?;
            Some(parse_packet(&packet[..length]))
        });
        packets.flatten()
    }
}

/// Accepts packets that have TTL 1 and the source port of probes, at the offsets of IPv4 or of IPv6.
fn probe_filter() -> [SockFilter; 10] {
    [
        // IPv4
        instruction(BPF_LD | BPF_B | BPF_ABS, 0, 0, 8),
        instruction(BPF_JMP | BPF_JEQ, 0, 2, 1),
        instruction(BPF_LD | BPF_H | BPF_ABS, 0, 0, 20),
        instruction(BPF_JMP | BPF_JEQ, 4, 0, PROBE_PORT.into()),
        // IPv6
        instruction(BPF_LD | BPF_B | BPF_ABS, 0, 0, 7),
        instruction(BPF_JMP | BPF_JEQ, 0, 3, 1),
        instruction(BPF_LD | BPF_H | BPF_ABS, 0, 0, 40),
        instruction(BPF_JMP | BPF_JEQ, 0, 1, PROBE_PORT.into()),
        // Accept, and refuse.
        instruction(BPF_RET, 0, 0, u32::MAX),
        instruction(BPF_RET, 0, 0, 0),
    ]
}

pub(crate) fn instruction(code: u32, skip_if_true: u8, skip_if_false: u8, value: u32) -> SockFilter {
    SockFilter::new(u16::try_from(code).unwrap_or_default(), skip_if_true, skip_if_false, value)
}

fn parse_packet(packet: &[u8]) -> Option<ProbeTag> {
    match packet.first()? >> 4 {
        4 => {
            let ip = Ipv4Packet::new(packet)?;
            parse_tag(ip.get_source().into(), ip.get_next_level_protocol(), packet.get(IPV4_HEADER..)?)
        }
        6 => {
            let ip = Ipv6Packet::new(packet)?;
            parse_tag(ip.get_source().into(), ip.get_next_header(), packet.get(IPV6_HEADER..)?)
        }
        _ => None,
    }
}

fn parse_tag(source: IpAddr, protocol: IpNextHeaderProtocol, segment: &[u8]) -> Option<ProbeTag> {
    let header = if protocol == IpNextHeaderProtocols::Udp { UDP_HEADER } else { TCP_HEADER };
    let [path @ .., round] = *segment.get(header..)?.first_chunk::<TAG>()?;
    Some(ProbeTag { path: u64::from_be_bytes(path), round, is_control: source != foreign_source(IpFamily::of(source)) })
}
