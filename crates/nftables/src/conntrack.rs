//! Deletes the conntrack entries of UDP flows to dead pods. The numbers are from `linux/netfilter/nfnetlink_conntrack.h`.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::os::fd::{AsRawFd as _, OwnedFd};

use ironlb_model::{IpFamily, Outage, PodFailover, Transport};
use netlink_packet_core::{DefaultNla, NLM_F_ACK, NLM_F_DUMP, NetlinkBuffer, NetlinkMessage, NetlinkPayload, Nla as _};
use netlink_packet_netfilter::conntrack::{
    ConntrackAttribute as Attribute, ConntrackMessage, ConntrackMessageType, IPTuple, ProtoTuple, Protocol, Status,
    Tuple,
};
use netlink_packet_netfilter::{NetfilterHeader, NetfilterMessage, NetfilterMessageInner};
use nix::sys::socket::{MsgFlags, recv, send};

use crate::loaded::{LONGEST_REPLY, encode_request, open_socket};
use crate::rule::family_number;
use crate::table::nested;

const CTA_TUPLE_ORIG: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_PROTO_NUM: u16 = 1;
const CTA_ID: u16 = 12;
const CTA_ZONE: u16 = 18;
const CTA_FILTER: u16 = 25;
const CTA_FILTER_ORIG_FLAGS: u16 = 1;

/// The filter compares the transport protocol (`nf_conntrack_netlink.c`, Linux 5.8).
const FILTER_BY_PROTOCOL: u32 = 1 << 3;

/// The UDP flows of one family that must get another pod. No rule can do that, because NAT applies only to the first
/// packet of a flow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadFlows {
    family: IpFamily,
    /// By the address and port of the Service, and those of the pod.
    scopes: BTreeMap<(SocketAddr, SocketAddr), Scope>,
}

/// Which flows to a dead pod are deleted. Each scope includes the one before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    /// Single exchanges, such as DNS queries. A later query from the same port would get the same pod.
    Finished,
    /// Also flows without a reply. They have followed their vip, and may have arrived before the table.
    Unanswered,
    All,
}

impl Scope {
    fn of(outage: Outage, has_moved: bool) -> Self {
        match outage {
            Outage::Long => Self::All,
            Outage::Short if has_moved => Self::Unanswered,
            Outage::Short => Self::Finished,
        }
    }

    /// The smallest scope with this entry. Conntrack calls a flow assured if it continues for 2 s after a reply.
    fn needed_for(status: Status) -> Self {
        if status.contains(Status::Assured) {
            Self::All
        } else if status.contains(Status::SeenReply) {
            Self::Finished
        } else {
            Self::Unanswered
        }
    }
}

impl DeadFlows {
    /// The flows to the dead pods of these ports.
    #[must_use]
    pub fn new(family: IpFamily, failover: &PodFailover) -> Self {
        let mut scopes = BTreeMap::new();
        for one in failover.ports.iter().filter(|one| one.port.transport == Transport::Udp) {
            let service = SocketAddr::new(one.vip, one.port.number);
            scopes.extend(one.dead.iter().map(|(pod, outage)| ((service, *pod), Scope::of(*outage, one.has_moved))));
        }
        Self { family, scopes }
    }

    /// True if a deletion of these flows also deletes all flows of `other`.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        other.scopes.iter().all(|(flow, scope)| self.scopes.get(flow) >= Some(scope))
    }

    /// Deletes the entries in the network namespace of this thread, and returns their number. A short outage leaves open
    /// flows alone.
    ///
    /// This reads all UDP entries of the family. Load the table first, or kube-proxy may choose a dead pod again.
    ///
    /// # Errors
    /// The administrator must act: the process lacks `NET_ADMIN`, or the kernel lacks `NF_CT_NETLINK`.
    pub fn delete(&self) -> io::Result<usize> {
        if self.scopes.is_empty() {
            return Ok(0);
        }

        // A socket can do nothing else during a dump, and clients decide how many entries there are to keep.
        let (dump, deletions) = (open_socket()?, open_socket()?);
        self.request(&dump, list_udp_entries(), NLM_F_DUMP)?;

        let mut deleted = 0;
        let mut buffer = vec![0; LONGEST_REPLY];
        loop {
            for reply in receive(&dump, &mut buffer)? {
                let NetlinkPayload::InnerMessage(message) = reply else { return Ok(deleted) };
                if let NetfilterMessageInner::Conntrack(ConntrackMessage::New(entry)) = message.inner
                    && self.is_dead(&entry)
                {
                    deleted += usize::from(self.delete_entry(&deletions, entry, &mut buffer)?);
                }
            }
        }
    }

    fn is_dead(&self, entry: &[Attribute]) -> bool {
        let (mut service, mut pod, mut needed) = (None, None, Scope::All);
        for attribute in entry {
            match attribute {
                Attribute::CtaTupleOrig(tuple) => service = udp_ends(tuple).map(|(_, destination)| destination),
                Attribute::CtaTupleReply(tuple) => pod = udp_ends(tuple).map(|(source, _)| source),
                Attribute::CtaStatus(status) => needed = Scope::needed_for(*status),
                _ => {}
            }
        }
        service.zip(pod).and_then(|flow| self.scopes.get(&flow)).is_some_and(|scope| *scope >= needed)
    }

    /// Returns false if the entry is gone already. `entry` must have its original tuple: a request without a tuple
    /// deletes all entries of the node.
    fn delete_entry(&self, socket: &OwnedFd, mut entry: Vec<Attribute>, buffer: &mut [u8]) -> io::Result<bool> {
        // With the ID, the kernel keeps a newer entry of the same flow.
        entry.retain(|part| matches!(part, Attribute::CtaTupleOrig(_)) || [CTA_ID, CTA_ZONE].contains(&part.kind()));
        self.request(socket, ConntrackMessage::Delete(entry), NLM_F_ACK)?;
        match receive(socket, buffer) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
            result => result.map(|_| true),
        }
    }

    fn request(&self, socket: &OwnedFd, message: ConntrackMessage, flags: u16) -> io::Result<()> {
        let header = NetfilterHeader::new(family_number(self.family).into(), 0, 0);
        let mut bytes = Vec::new();
        encode_request(NetfilterMessage::new(header, message), flags, &mut bytes);
        send(socket.as_raw_fd(), &bytes, MsgFlags::empty())?;
        Ok(())
    }
}

/// The typed attributes of `netlink-packet-netfilter` cannot mark the filter as nested, which the kernel requires.
fn list_udp_entries() -> ConntrackMessage {
    let udp = nested(CTA_TUPLE_PROTO, &[DefaultNla::new(CTA_PROTO_NUM, vec![Protocol::Udp.into()])]);
    let by_protocol = DefaultNla::new(CTA_FILTER_ORIG_FLAGS, FILTER_BY_PROTOCOL.to_ne_bytes().into());
    let attributes = vec![nested(CTA_TUPLE_ORIG, &[udp]), nested(CTA_FILTER, &[by_protocol])];
    ConntrackMessage::Other { message_type: ConntrackMessageType::Get.into(), attributes }
}

/// The messages of the next datagram. Fails if one of them is an error.
fn receive(socket: &OwnedFd, buffer: &mut [u8]) -> io::Result<Vec<NetlinkPayload<NetfilterMessage>>> {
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

/// The source and the destination of one direction. `None` for another protocol.
fn udp_ends(tuple: &[Tuple]) -> Option<(SocketAddr, SocketAddr)> {
    let [Tuple::Ip(addresses), Tuple::Proto(ports), ..] = tuple else { return None };
    let [IPTuple::SourceAddress(source), IPTuple::DestinationAddress(destination)] = addresses[..] else { return None };
    let [ProtoTuple::Protocol(Protocol::Udp), ProtoTuple::SourcePort(from), ProtoTuple::DestinationPort(to)] =
        ports[..]
    else {
        return None;
    };
    Some((SocketAddr::new(source, from), SocketAddr::new(destination, to)))
}
