//! Sends pings to other nodes, and receives their replies (RFC 792, RFC 4443 section 4).

use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd as _;

use ironlb_model::IpFamily;
use nix::libc::{BPF_B, BPF_H, BPF_IMM, BPF_IND, BPF_JEQ, BPF_JMP, BPF_LD, BPF_LDX, BPF_MSH, BPF_RET};
use nix::sys::socket::{SockaddrStorage, recvfrom};
use pnet_packet::util;
use socket2::{Domain, Protocol, Socket, Type};

use crate::path_probe::instruction;

/// The most replies that one call reads. Chosen: more than the default buffer of a socket holds.
const MAX_REPLIES: usize = 512;

/// In bytes. A ping occupies the buffer for 3 s while ARP or NDP gets no answer, and must not displace the others.
const SEND_BUFFER: usize = 1 << 20;

/// A raw ICMP socket of one family. Its packets pass the firewalls of both nodes.
#[derive(Debug)]
pub struct PingSocket {
    socket: Socket,
    /// The same for all pings, so that a stateful firewall sees one flow for each node, and skips its rate limit.
    id: u16,
    sequence: u16,
}

impl PingSocket {
    /// Opens the socket in the network namespace of this thread. Choose `id` at random.
    ///
    /// # Errors
    /// The administrator must act: the process lacks `NET_RAW`, or the kernel lacks the family.
    pub fn open(family: IpFamily, id: u16) -> io::Result<Self> {
        let (domain, protocol) = family.choose((Domain::IPV4, Protocol::ICMPV4), (Domain::IPV6, Protocol::ICMPV6));
        let socket = Socket::new(domain, Type::RAW.nonblocking(), Some(protocol))?;
        socket.set_send_buffer_size(SEND_BUFFER)?;

        // The socket gets all ICMP messages of the node, and in IPv4 also their IP header (raw(7)).
        let skip_header = family.choose(BPF_LDX | BPF_B | BPF_MSH, BPF_LDX | BPF_IMM);
        let echo_reply = family.choose(0, 129);
        socket.attach_filter(&[
            instruction(skip_header, 0, 0, 0),
            instruction(BPF_LD | BPF_B | BPF_IND, 0, 0, 0),
            instruction(BPF_JMP | BPF_JEQ, 0, 3, echo_reply),
            instruction(BPF_LD | BPF_H | BPF_IND, 0, 0, 4),
            instruction(BPF_JMP | BPF_JEQ, 0, 1, id.into()),
            // Accept, and refuse.
            instruction(BPF_RET, 0, 0, u32::MAX),
            instruction(BPF_RET, 0, 0, 0),
        ])?;
        Ok(Self { socket, id, sequence: 0 })
    }

    /// Sends one echo request.
    ///
    /// # Errors
    /// This node has no route, or its firewall drops the ping. Count it as unanswered.
    pub fn send(&mut self, to: IpAddr) -> io::Result<()> {
        self.sequence = self.sequence.wrapping_add(1);
        let echo_request = IpFamily::of(to).choose(8, 128);
        let mut message = [[echo_request, 0], [0, 0], self.id.to_be_bytes(), self.sequence.to_be_bytes()];
        // The kernel replaces the checksum of ICMPv6 (RFC 3542 section 3.1).
        message[1] = util::checksum(message.as_flattened(), 1).to_be_bytes();
        self.socket.send_to(message.as_flattened(), &SocketAddr::new(to, 0).into()).map(drop)
    }

    /// The senders of the replies that have arrived since the last call. Never blocks, and ends even in a flood.
    pub fn replies(&self) -> impl Iterator<Item = IpAddr> {
        let senders =
            (0..MAX_REPLIES).map_while(|_| recvfrom::<SockaddrStorage>(self.socket.as_raw_fd(), &mut [0]).ok());
        senders.filter_map(|(_, sender)| address_of(&sender?))
    }
}

fn address_of(sender: &SockaddrStorage) -> Option<IpAddr> {
    let ipv4 = sender.as_sockaddr_in().map(|one| one.ip().into());
    ipv4.or_else(|| sender.as_sockaddr_in6().map(|one| one.ip().into()))
}
