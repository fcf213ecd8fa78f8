//! Receives BFD packets with their source, destination, interface and TTL.

use std::io::{self, IoSliceMut};
use std::net::IpAddr;
use std::os::fd::AsRawFd as _;

use nix::cmsg_space;
use nix::errno::Errno;
use nix::sys::socket::sockopt::{Ipv4PacketInfo, Ipv4RecvTtl, Ipv6RecvHopLimit, Ipv6RecvPacketInfo};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, SockaddrStorage, recvmsg, setsockopt};
use socket2::Socket;

/// Bytes read of a BFD packet. The longest packet has 255 bytes, because its length field has one byte (RFC 5880
/// section 4.1).
pub(super) const DATAGRAM_BUFFER: usize = 256;

#[derive(Debug, Clone, Copy)]
pub(super) struct ReceivedPacket {
    pub(super) length: usize,
    pub(super) source: IpAddr,
    pub(super) destination: Option<IpAddr>,
    pub(super) interface: Option<u32>,
    /// 0 if the kernel does not report the TTL.
    pub(super) ttl: u8,
}

/// Asks the kernel to report TTL, destination and interface of each packet.
pub(super) fn report_origin(socket: &Socket, is_v6: bool) -> io::Result<()> {
    if is_v6 {
        setsockopt(socket, Ipv6RecvHopLimit, &true)?;
        setsockopt(socket, Ipv6RecvPacketInfo, &true)?;
    } else {
        setsockopt(socket, Ipv4RecvTtl, &true)?;
        setsockopt(socket, Ipv4PacketInfo, &true)?;
    }
    Ok(())
}

/// Receives the next packet; `None` if no packet waits. A longer packet is cut.
///
/// # Errors
/// The socket cannot be read any more.
pub(super) fn receive(socket: &Socket, buffer: &mut [u8]) -> io::Result<Option<ReceivedPacket>> {
    let mut parts = [IoSliceMut::new(buffer)];
    let mut control = cmsg_space!(i32, libc::in6_pktinfo);
    let received =
        recvmsg::<SockaddrStorage>(socket.as_raw_fd(), &mut parts, Some(&mut control), MsgFlags::MSG_DONTWAIT);
    let message = match received {
        Ok(message) => message,
        Err(Errno::EAGAIN | Errno::EINTR) => return Ok(None),
        Err(error) => return Err(error.into()),
    };

    let source =
        message.address.as_ref().and_then(ip_of).ok_or_else(|| io::Error::other("the packet has no source address"))?;
    let mut packet = ReceivedPacket { length: message.bytes, source, destination: None, interface: None, ttl: 0 };

    for control in message.cmsgs()? {
        match control {
            ControlMessageOwned::Ipv4Ttl(ttl) | ControlMessageOwned::Ipv6HopLimit(ttl) => {
                packet.ttl = u8::try_from(ttl).unwrap_or_default();
            }
            ControlMessageOwned::Ipv4PacketInfo(info) => {
                packet.destination = Some(IpAddr::from(info.ipi_addr.s_addr.to_ne_bytes()));
                packet.interface = u32::try_from(info.ipi_ifindex).ok();
            }
            ControlMessageOwned::Ipv6PacketInfo(info) => {
                packet.destination = Some(IpAddr::from(info.ipi6_addr.s6_addr));
                packet.interface = Some(info.ipi6_ifindex);
            }
            _ => {}
        }
    }
    Ok(Some(packet))
}

fn ip_of(address: &SockaddrStorage) -> Option<IpAddr> {
    let v4 = address.as_sockaddr_in().map(|address| address.ip().into());
    v4.or_else(|| address.as_sockaddr_in6().map(|address| address.ip().into()))
}
