//! The receiving sockets: one for each family and distance that a session needs.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd as _, BorrowedFd};
use std::sync::Arc;
use std::time::Duration;

use ironlb_bfd_proto::{Hops, MULTI_HOP_PORT, Path, SINGLE_HOP_PORT, TTL};
use ironlb_host::clock;
use ironlb_model::Timestamp;
use socket2::{Domain, SockFilter, Socket, Type};
use tracing::{debug, info, warn};

use super::datagram::{self, ReceivedPacket};
use super::{Ports, Setup};

/// Time between two attempts to open a socket. Chosen: short, so that ironlb gets a released port soon. An attempt is
/// cheap, so a back-off is not needed.
const RETRY: Duration = Duration::from_secs(1);

/// Size of the receive buffer in bytes. It holds about 300 packets: those of all sessions of a node during several
/// Detection Times.
const RECEIVE_BUFFER: usize = 256 * 1024;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Family {
    V4,
    V6,
}

impl Family {
    fn of(path: &Path) -> Self {
        if path.remote.is_ipv4() { Self::V4 } else { Self::V6 }
    }

    const fn name(self) -> &'static str {
        match self {
            Self::V4 => "IPv4",
            Self::V6 => "IPv6",
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    family: Family,
    is_multihop: bool,
}

impl Key {
    pub(super) const ALL: [Self; 4] = [
        Self { family: Family::V4, is_multihop: false },
        Self { family: Family::V4, is_multihop: true },
        Self { family: Family::V6, is_multihop: false },
        Self { family: Family::V6, is_multihop: true },
    ];

    pub(super) fn of(path: &Path, setup: &Setup) -> Self {
        Self { family: Family::of(path), is_multihop: setup.config.hops.port() == MULTI_HOP_PORT }
    }

    pub(super) fn port(self) -> u16 {
        if self.is_multihop { MULTI_HOP_PORT } else { SINGLE_HOP_PORT }
    }

    fn index(self) -> usize {
        2 * usize::from(self.family == Family::V6) + usize::from(self.is_multihop)
    }
}

pub(super) fn minimum_ttl(setup: &Setup) -> u8 {
    match setup.config.hops {
        Hops::Single => TTL,
        Hops::Multi { minimum_ttl } => minimum_ttl,
    }
}

/// A classic BPF program. The kernel drops packets with a smaller TTL before they are queued.
///
/// The state machine checks the TTL too. The filter protects the queue and this thread from a flood from distant hosts.
/// Without it, 200,000 such packets a second end sessions of 3 x 50 ms.
fn ttl_filter(family: Family, minimum_ttl: u8) -> [SockFilter; 4] {
    const LOAD_BYTE: u16 = 0x30;
    const JUMP_IF_AT_LEAST: u16 = 0x35;
    const RETURN: u16 = 0x06;

    // SKF_NET_OFF (-0x100000): the offset counts from the start of the IP header. The TTL is the 9th byte, the IPv6 hop
    // limit the 8th.
    let offset = 0xfff0_0000 + if family == Family::V4 { 8 } else { 7 };
    [
        SockFilter::new(LOAD_BYTE, 0, 0, offset),
        SockFilter::new(JUMP_IF_AT_LEAST, 0, 1, minimum_ttl.into()),
        SockFilter::new(RETURN, 0, 0, u32::MAX),
        SockFilter::new(RETURN, 0, 0, 0),
    ]
}

#[derive(Debug, Default)]
struct Listener {
    /// `None` if no session needs it. No session accepts a smaller TTL.
    minimum_ttl: Option<u8>,
    socket: Option<Socket>,
    retry_at: Option<Timestamp>,
    trouble: Option<Arc<str>>,
}

#[derive(Debug, Default)]
pub(super) struct Listeners([Listener; 4]);

impl Listeners {
    /// Closes the sockets that are not in `needed`. `needed` has the smallest TTL that a session accepts.
    pub(super) fn set_needed(&mut self, needed: &BTreeMap<Key, u8>) {
        for (key, listener) in Key::ALL.into_iter().zip(&mut self.0) {
            let Some(&ttl) = needed.get(&key) else {
                *listener = Listener::default();
                continue;
            };
            if let Some(socket) = &listener.socket
                && listener.minimum_ttl != Some(ttl)
            {
                set_ttl_filter(socket, key.family, ttl);
            }
            listener.minimum_ttl = Some(ttl);
        }
    }

    /// Opens missing sockets if a retry is due. True if it tried.
    pub(super) fn open_missing(&mut self, now: Timestamp, ports: Ports) -> bool {
        let mut has_tried = false;
        for (key, listener) in Key::ALL.into_iter().zip(&mut self.0) {
            let is_due = listener.retry_at.is_none_or(|at| at <= now);
            if let Some(ttl) = listener.minimum_ttl
                && listener.socket.is_none()
                && is_due
            {
                listener.open(key.family, ports.local(key.port()), ttl, now);
                has_tried = true;
            }
        }
        has_tried
    }

    pub(super) fn retry_at(&self) -> Option<Timestamp> {
        self.0.iter().filter_map(|listener| listener.retry_at).min()
    }

    pub(super) fn sockets(&self) -> [Option<BorrowedFd<'_>>; 4] {
        self.0.each_ref().map(|listener| listener.socket.as_ref().map(Socket::as_fd))
    }

    pub(super) fn is_open(&self, key: Key) -> bool {
        self.get(key).is_some_and(|listener| listener.socket.is_some())
    }

    pub(super) fn trouble(&self, key: Key) -> Option<&Arc<str>> {
        self.get(key).and_then(|listener| listener.trouble.as_ref())
    }

    pub(super) fn receive(&mut self, key: Key, buffer: &mut [u8]) -> Option<ReceivedPacket> {
        let listener = self.0.get_mut(key.index())?;
        match datagram::receive(listener.socket.as_ref()?, buffer) {
            Ok(packet) => packet,
            Err(error) => {
                warn!(port = key.port(), %error, "cannot receive BFD packets; opening the socket again");
                listener.socket = None;
                listener.retry_at = Some(clock::now() + RETRY);
                listener.trouble = Some(format!("cannot receive on UDP port {}: {error}", key.port()).into());
                None
            }
        }
    }

    fn get(&self, key: Key) -> Option<&Listener> {
        self.0.get(key.index())
    }
}

impl Listener {
    fn open(&mut self, family: Family, port: u16, ttl: u8, now: Timestamp) {
        match listen(family, port, ttl) {
            Ok(socket) => {
                info!(family = family.name(), port, "listening for BFD");
                *self = Self { minimum_ttl: Some(ttl), socket: Some(socket), retry_at: None, trouble: None };
            }
            Err(error) => {
                let message = if error.kind() == ErrorKind::AddrInUse {
                    format!("another process on this node is using UDP port {port}, for example another BFD daemon")
                } else {
                    format!("cannot listen on UDP port {port}: {error}")
                };

                if self.trouble.as_deref() != Some(message.as_str()) {
                    warn!(family = family.name(), port, "{message}; retrying every second");
                }
                self.trouble = Some(message.into());
                self.retry_at = Some(now + RETRY);
            }
        }
    }
}

/// Sets the TTL filter. (The kernel supports IP_MINTTL only for TCP.)
fn set_ttl_filter(socket: &Socket, family: Family, ttl: u8) {
    if let Err(error) = socket.attach_filter(&ttl_filter(family, ttl)) {
        // The state machine still drops these packets.
        debug!(%error, "cannot set the TTL filter; checking the TTL only in ironlb");
    }
}

/// The socket is bound to no address, because an interface may get an address later. The state machine finds the
/// session of each packet.
fn listen(family: Family, port: u16, ttl: u8) -> io::Result<Socket> {
    let address: SocketAddr = match family {
        Family::V4 => (Ipv4Addr::UNSPECIFIED, port).into(),
        Family::V6 => (Ipv6Addr::UNSPECIFIED, port).into(),
    };

    let socket = Socket::new(Domain::for_address(address), Type::DGRAM, None)?;
    socket.set_nonblocking(true)?;
    if family == Family::V6 {
        socket.set_only_v6(true)?;
    }
    socket.set_recv_buffer_size(RECEIVE_BUFFER)?;
    set_ttl_filter(&socket, family, ttl);
    datagram::report_origin(&socket, family == Family::V6)?;
    socket.bind(&address.into())?;
    Ok(socket)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_have_the_index_of_their_order() {
        for (index, key) in Key::ALL.into_iter().enumerate() {
            assert_eq!(key.index(), index);
        }
    }
}
