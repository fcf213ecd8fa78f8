//! A table in the kernel, and the netlink socket that owns it.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd as _, OwnedFd};

use ironlb_model::{IpFamily, PROBE_PORT};
use netlink_packet_core::{
    NLA_TYPE_MASK, NLM_F_APPEND, NLM_F_CREATE, NLM_F_DUMP, NLM_F_REQUEST, NetlinkBuffer, NetlinkMessage,
    NetlinkPayload, Nla as _, NlasIterator,
};
use netlink_packet_netfilter::nftables::{NfTablesMessage as Message, TableAttribute, TableFlags, TableMessage};
use netlink_packet_netfilter::none::ControlMessage;
use netlink_packet_netfilter::{NetfilterHeader, NetfilterMessage, NetfilterMessageInner, NetfilterSubsystem};
use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, SockFlag, SockProtocol, SockType, recv, send, setsockopt, socket, sockopt,
};

use crate::feature::{PROBES, SLOW_SETS};
use crate::rule::{Object, family_number};
use crate::table::{Element, OBJECT_DATA, Table, listed_elements, object_name, whole_set};

/// An error repeats the refused message, which has less than 64 KiB.
pub(crate) const LONGEST_REPLY: usize = 65 * 1024;

/// `NFTA_COUNTER_PACKETS`.
const PACKETS: u16 = 2;

/// A table in the kernel, which exists as long as this value.
///
/// The calls block while another process changes nftables. kube-proxy can do so for seconds.
#[derive(Debug)]
pub struct LoadedTable {
    socket: OwnedFd,
    name: String,
    content: Table,
}

impl LoadedTable {
    /// Creates the table in the network namespace of this thread. No other table of its family may have this name.
    ///
    /// # Errors
    /// The administrator must act: the process lacks `NET_ADMIN`, or the kernel lacks a module or the table flag
    /// `owner` (Linux 5.13).
    pub fn create(name: String, content: Table) -> io::Result<Self> {
        let socket = open_socket()?;
        let attributes = vec![TableAttribute::Name(name.clone()), TableAttribute::Flags(TableFlags::Owner)];
        let empty = Self { socket, name, content: Table::new(content.family) };
        empty.commit(Some(Message::NewTable(TableMessage { attributes })), content)
    }

    /// Replaces the content with another one of the same feature and family.
    ///
    /// # Errors
    /// As for [`LoadedTable::create`]. The table is removed then, because old rules can be wrong.
    pub fn update(self, content: Table) -> io::Result<Self> {
        if self.content == content { Ok(self) } else { self.commit(None, content) }
    }

    /// Ends all exceptions from SYN retry. A pod that has lost a packet may have died since.
    ///
    /// # Errors
    /// The table is not that of [`Feature::Retry`](crate::Feature::Retry), or the kernel has no memory.
    pub fn forget_slow_pods(&self) -> io::Result<()> {
        let mut batch = Vec::new();
        self.encode(ControlMessage::BatchBegin.into(), &mut batch);
        for set in SLOW_SETS {
            self.encode(Message::DeleteSetElement(whole_set(&self.name, set)).into(), &mut batch);
        }
        self.encode(ControlMessage::BatchEnd.into(), &mut batch);
        self.exchange(&batch).map(drop)
    }

    /// The packets of a counter since the table was created. `None` if the table has no such counter.
    #[must_use]
    pub fn packets(&self, counter: &'static str) -> Option<u64> {
        let counter = self.content.objects.iter().find(|object| **object == Object::Counter(counter))?;
        let mut request = Vec::new();
        self.encode(Message::GetObject(object_name(&self.name, *counter)).into(), &mut request);
        let reply = self.exchange(&request).ok().flatten()?;

        let NetfilterMessageInner::NfTables(Message::NewObject(attributes)) = reply.inner else {
            return None;
        };
        let data = attributes.iter().find(|attribute| attribute.kind() & NLA_TYPE_MASK == OBJECT_DATA)?;
        let mut bytes = vec![0; data.value_len()];
        data.emit_value(&mut bytes);
        let packets = NlasIterator::new(&bytes).map_while(Result::ok).find(|attribute| attribute.kind() == PACKETS)?;
        Some(u64::from_be_bytes(packets.value().try_into().ok()?))
    }

    /// The elements that a set has in the kernel now, without their values.
    pub(crate) fn elements(&self, set: &str) -> io::Result<BTreeSet<Element>> {
        // Older kernels show the elements of an owned table only to its owner.
        let mut request = Vec::new();
        self.encode(Message::GetSetElement(whole_set(&self.name, set)).into(), &mut request);
        send(self.socket.as_raw_fd(), &request, MsgFlags::empty())?;

        let mut buffer = vec![0; LONGEST_REPLY];
        let elements = self.receive_elements(&mut buffer);
        // After an error, the rest of the dump must not become the reply to the next request.
        while recv(self.socket.as_raw_fd(), &mut buffer, MsgFlags::empty()).is_ok() {}
        elements
    }

    fn receive_elements(&self, buffer: &mut [u8]) -> io::Result<BTreeSet<Element>> {
        let mut elements = BTreeSet::new();
        loop {
            for reply in receive(&self.socket, buffer)? {
                let NetlinkPayload::InnerMessage(message) = reply else { return Ok(elements) };
                if let NetfilterMessageInner::NfTables(Message::NewSetElement(part)) = message.inner {
                    elements.extend(listed_elements(part));
                }
            }
        }
    }

    /// True if a firewall of this node would drop the packets that this table forwards to `vip`. They pass the output
    /// hook without a conntrack entry, which a firewall with a drop policy seldom allows.
    #[must_use]
    pub fn is_blocked(&self, vip: IpAddr) -> bool {
        let Some(before) = self.packets(PROBES) else { return false };
        let Err(error) = send_firewall_probe(vip) else { return false };
        // Each rule that drops causes EPERM, also the last rule of this table. Other errors, such as a missing route,
        // show nothing.
        error.raw_os_error() == Some(nix::libc::EPERM) && self.packets(PROBES) == Some(before)
    }

    fn commit(self, new_table: Option<Message>, content: Table) -> io::Result<Self> {
        let mut batch = Vec::new();
        self.encode(ControlMessage::BatchBegin.into(), &mut batch);
        if let Some(message) = new_table {
            self.encode(message.into(), &mut batch);
        }
        content.send_changes(&self.content, &self.name, &mut |message| self.encode(message.into(), &mut batch));
        self.encode(ControlMessage::BatchEnd.into(), &mut batch);

        // A transaction is one datagram. This fails in a user namespace, where small transactions still fit.
        let _ = setsockopt(&self.socket, sockopt::SndBufForce, &batch.len());
        self.exchange(&batch)?;
        Ok(Self { content, ..self })
    }

    fn encode(&self, message: NetfilterMessageInner, bytes: &mut Vec<u8>) {
        // These flags have other meanings in other messages.
        let flags = match message {
            NetfilterMessageInner::NfTables(Message::NewRule(_) | Message::NewSet(_)) => NLM_F_CREATE | NLM_F_APPEND,
            NetfilterMessageInner::NfTables(Message::GetSetElement(_)) => NLM_F_DUMP,
            _ => 0,
        };
        let subsystem = u8::from(NetfilterSubsystem::NfTables).into();
        let header = NetfilterHeader::new(family_number(self.content.family).into(), 0, subsystem);
        encode_request(NetfilterMessage::new(header, message), flags, bytes);
    }

    /// Returns the first reply. The kernel handles the request during `send`, and does not reply to a successful
    /// transaction.
    fn exchange(&self, request: &[u8]) -> io::Result<Option<NetfilterMessage>> {
        send(self.socket.as_raw_fd(), request, MsgFlags::empty())?;

        let mut reply = vec![0; LONGEST_REPLY];
        let length = match recv(self.socket.as_raw_fd(), &mut reply, MsgFlags::empty()) {
            Err(Errno::EAGAIN) => return Ok(None),
            // Too many errors. The first one is still there.
            Err(Errno::ENOBUFS) => recv(self.socket.as_raw_fd(), &mut reply, MsgFlags::empty())?,
            received => received?,
        };

        match NetlinkMessage::deserialize(&reply[..length]).map_err(io::Error::other)?.payload {
            NetlinkPayload::InnerMessage(message) => Ok(Some(message)),
            NetlinkPayload::Error(error) => Err(error.to_io()),
            _ => Err(io::ErrorKind::InvalidData.into()),
        }
    }
}

/// Looks up the tables of other programs. It keeps its socket, because closing one can wait for their transactions.
#[derive(Debug)]
pub struct TableLookup(OwnedFd);

impl TableLookup {
    /// Opens the socket in the network namespace of this thread.
    ///
    /// # Errors
    /// The kernel lacks netfilter's netlink interface, or the process has too many open files.
    pub fn open() -> io::Result<Self> {
        open_socket().map(Self)
    }

    /// True if a table has this name. The lookup does not wait for a running transaction.
    ///
    /// # Errors
    /// The answer is unknown, because the process lacks `NET_ADMIN`, or the kernel lacks nftables.
    pub fn has_table(&self, name: &str, family: IpFamily) -> io::Result<bool> {
        let header = NetfilterHeader::new(family_number(family).into(), 0, 0);
        let message = Message::GetTable(TableMessage { attributes: vec![TableAttribute::Name(name.to_owned())] });
        let mut request = Vec::new();
        encode_request(NetfilterMessage::new(header, message), 0, &mut request);

        send(self.0.as_raw_fd(), &request, MsgFlags::empty())?;
        match receive(&self.0, &mut vec![0; LONGEST_REPLY]) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// A socket that never blocks on a reply, because the kernel handles each request during `send`.
pub(crate) fn open_socket() -> io::Result<OwnedFd> {
    let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
    Ok(socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkNetFilter)?)
}

/// Appends a request to `bytes`.
pub(crate) fn encode_request(message: NetfilterMessage, flags: u16, bytes: &mut Vec<u8>) {
    let mut message = NetlinkMessage::from(message);
    message.header.flags = NLM_F_REQUEST | flags;
    message.finalize();

    let start = bytes.len();
    bytes.resize(start + message.buffer_len(), 0);
    message.serialize(&mut bytes[start..]);
}

/// The messages of the next datagram. Fails if one of them is an error.
pub(crate) fn receive(socket: &OwnedFd, buffer: &mut [u8]) -> io::Result<Vec<NetlinkPayload<NetfilterMessage>>> {
    let length = recv(socket.as_raw_fd(), buffer, MsgFlags::empty())?;
    let mut rest = &buffer[..length];
    let mut messages = Vec::new();
    while !rest.is_empty() {
        let length = NetlinkBuffer::new_checked(rest).map_err(io::Error::other)?.length() as usize;
        match NetlinkMessage::deserialize(rest).map_err(io::Error::other)?.payload {
            NetlinkPayload::Error(error) if error.code.is_some() => return Err(error.to_io()),
            payload => messages.push(payload),
        }
        rest = rest.get(length.next_multiple_of(4)..).unwrap_or_default();
    }
    Ok(messages)
}

/// Sends a datagram that the table counts in [`PROBES`] and drops, unless a firewall drops it first. Each probe has
/// its own socket, because an open socket would keep a UDP port of the node open.
fn send_firewall_probe(vip: IpAddr) -> io::Result<()> {
    let target = SocketAddr::new(vip, PROBE_PORT);
    let socket = socket2::Socket::new(socket2::Domain::for_address(target), socket2::Type::DGRAM, None)?;
    match vip {
        IpAddr::V4(_) => socket.set_ttl_v4(1)?,
        IpAddr::V6(_) => socket.set_unicast_hops_v6(1)?,
    }
    socket.send_to(&[], &target.into())?;
    Ok(())
}
