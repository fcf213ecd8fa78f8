//! Deletes the conntrack entries that keep clients with dead pods, and those of closed connections. The numbers are from
//! `linux/netfilter/nfnetlink_conntrack.h`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, SocketAddr};
use std::os::fd::{AsRawFd as _, OwnedFd};

use ironlb_model::{FailoverPort, IpFamily, Outage, Port, Transport};
use netlink_packet_core::{DefaultNla, NLM_F_ACK, NLM_F_DUMP, NetlinkPayload, Nla as _};
use netlink_packet_netfilter::conntrack::{
    ConntrackAttribute as Attribute, ConntrackMessage, ConntrackMessageType, IPTuple, ProtoInfo, ProtoInfoTCP,
    ProtoTuple, Protocol, Status, Tuple,
};
use netlink_packet_netfilter::{NetfilterHeader, NetfilterMessage, NetfilterMessageInner};
use nix::sys::socket::{MsgFlags, send};

use crate::feature::{REPLYING, pod_element};
use crate::loaded::{LONGEST_REPLY, LoadedTable, encode_request, open_socket, receive};
use crate::rule::family_number;
use crate::table::nested;

const CTA_TUPLE_ORIG: u16 = 1;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_PROTO_NUM: u16 = 1;
const CTA_STATUS: u16 = 3;
const CTA_ID: u16 = 12;
const CTA_ZONE: u16 = 18;
const CTA_FILTER: u16 = 25;
const CTA_STATUS_MASK: u16 = 26;
const CTA_FILTER_ORIG_FLAGS: u16 = 1;

/// The filter compares the transport protocol (`nf_conntrack_netlink.c`, Linux 5.8).
const FILTER_BY_PROTOCOL: u32 = 1 << 3;

const DNS_PORT: u16 = 53;

/// `TCP_CONNTRACK_TIME_WAIT` in `nf_conntrack_tcp.h`.
const TIME_WAIT: u8 = 7;

/// The UDP flows and unanswered SYNs of one family that must get another pod. No rule can do that, because NAT applies
/// only to the first packet of a flow.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeadFlows {
    family: IpFamily,
    /// By the vip and port of the Service, and the pod.
    scopes: BTreeMap<(IpAddr, Port, SocketAddr), Scope>,
}

/// Which flows to a dead pod are deleted. Each scope includes the one before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Unanswered,
    /// Also single exchanges. A later query from the same port would get the same pod.
    Queries,
    All,
}

impl Scope {
    fn of(port: Port, outage: Outage, has_moved: bool) -> Option<Self> {
        if outage == Outage::Unconfirmed {
            // The reply of a healthy pod needs its entry.
            None
        } else if port.transport != Transport::Udp {
            // An open TCP connection needs its entry for the reset, or for the return of the node.
            Some(Self::Unanswered)
        } else if outage == Outage::Long {
            Some(Self::All)
        } else if port.number == DNS_PORT {
            // On other ports, conntrack cannot tell a query from the start of a session.
            Some(Self::Queries)
        } else {
            // Flows that have followed their vip may have arrived before the table.
            has_moved.then_some(Self::Unanswered)
        }
    }

    fn includes(self, status: Status) -> bool {
        match self {
            Self::Unanswered => !status.contains(Status::SeenReply),
            // Conntrack calls a UDP flow assured if it continues for 2 s after a reply.
            Self::Queries => !status.contains(Status::Assured),
            Self::All => true,
        }
    }
}

impl DeadFlows {
    /// The flows to the dead pods of these ports, and those that got a [removed pod](ironlb_model::Rules::removed_pods).
    #[must_use]
    pub fn new(family: IpFamily, ports: &[FailoverPort], removed: &[(IpAddr, Port, SocketAddr)]) -> Self {
        // A flow with a reply has a pod that still runs, or that kube-proxy has yet to remove.
        let mut scopes: BTreeMap<_, _> = removed.iter().map(|pod| (*pod, Scope::Unanswered)).collect();
        for one in ports {
            for (pod, outage) in &one.dead {
                if let Some(scope) = Scope::of(one.port, *outage, one.has_moved) {
                    scopes.insert((one.vip, one.port, *pod), scope);
                }
            }
        }
        Self { family, scopes }
    }

    /// These flows, except those to the pods from which `table` has seen a reply within [`Outage::LONG_AFTER`].
    ///
    /// # Errors
    /// The table is not that of [`Feature::Pods`](crate::Feature::Pods), or the kernel has no memory.
    pub fn without_replying_pods(&self, table: &LoadedTable) -> io::Result<Self> {
        let replying = table.elements(REPLYING)?;
        let mut flows = self.clone();
        flows.scopes.retain(|(vip, port, pod), _| !replying.contains(&pod_element(*vip, *port, *pod)));
        Ok(flows)
    }

    /// True if a deletion of these flows also deletes all flows of `other`.
    #[must_use]
    pub fn includes(&self, other: &Self) -> bool {
        other.scopes.iter().all(|(flow, scope)| self.scopes.get(flow) >= Some(scope))
    }

    /// Deletes the entries in the network namespace of this thread, and returns their number. A short outage leaves open
    /// flows alone.
    ///
    /// This reads all UDP entries of the family, and before Linux 5.15 all TCP entries. Load the table first, or kube-proxy may choose a dead pod again.
    ///
    /// # Errors
    /// The administrator must act: the process lacks `NET_ADMIN`, or the kernel lacks `NF_CT_NETLINK`.
    pub fn delete(&self) -> io::Result<usize> {
        let transports: BTreeSet<Transport> = self.scopes.keys().map(|(_, port, _)| port.transport).collect();
        transports.into_iter().map(|transport| self.delete_of(transport)).sum()
    }

    fn delete_of(&self, transport: Transport) -> io::Result<usize> {
        let mut table = Conntrack::open(self.family)?;
        table.delete_listed(list_entries(transport, transport != Transport::Udp), |_, entry| {
            Ok(self.is_dead(transport, entry))
        })
    }

    fn is_dead(&self, transport: Transport, entry: &[Attribute]) -> bool {
        let (service, mut pod, mut status) = (original_destination(transport, entry), None, None);
        for attribute in entry {
            match attribute {
                Attribute::CtaTupleReply(tuple) => pod = ends(transport, tuple).map(|(source, _)| source),
                Attribute::CtaStatus(bits) => status = Some(*bits),
                _ => {}
            }
        }
        let (Some(service), Some(pod), Some(status)) = (service, pod, status) else { return false };
        let port = Port { transport, number: service.port() };
        self.scopes.get(&(service.ip(), port, pod)).is_some_and(|scope| scope.includes(status))
    }
}

/// Deletes the TCP entries in the state `TIME_WAIT` whose original destination is one of these vips, in the network
/// namespace of this thread. Returns their number. This reads all TCP entries of the vips' families.
///
/// # Errors
/// The administrator must act: the process lacks `NET_ADMIN`, or the kernel lacks `NF_CT_NETLINK`.
pub fn delete_closed_connections(vips: &BTreeSet<IpAddr>) -> io::Result<usize> {
    let is_closed = |entry: &[Attribute]| {
        let has_state =
            |info: &ProtoInfo| matches!(info, ProtoInfo::TCP(tcp) if tcp.contains(&ProtoInfoTCP::State(TIME_WAIT)));
        entry.iter().any(|part| matches!(part, Attribute::CtaProtoInfo(infos) if infos.iter().any(has_state)))
            && original_destination(Transport::Tcp, entry).is_some_and(|service| vips.contains(&service.ip()))
    };

    let mut deleted = 0;
    for family in BTreeSet::from_iter(vips.iter().copied().map(IpFamily::of)) {
        // A new connection with the same ports replaces the entry, and the kernel often gives it the same ID. The list
        // can be milliseconds old, so each entry is read again just before its deletion.
        deleted += Conntrack::open(family)?.delete_listed(list_entries(Transport::Tcp, false), |table, entry| {
            Ok(is_closed(entry)
                && table.ask(ConntrackMessage::Get(key_of(entry)), 0)?.is_some_and(|now| is_closed(&now)))
        })?;
    }
    Ok(deleted)
}

/// A socket for requests about single entries of one family.
struct Conntrack {
    family: IpFamily,
    socket: OwnedFd,
    buffer: Vec<u8>,
}

impl Conntrack {
    fn open(family: IpFamily) -> io::Result<Self> {
        Ok(Self { family, socket: open_socket()?, buffer: vec![0; LONGEST_REPLY] })
    }

    /// Deletes the entries of this list for which `is_stale` is true, and returns their number.
    fn delete_listed(
        &mut self,
        list: ConntrackMessage,
        is_stale: impl Fn(&mut Self, &[Attribute]) -> io::Result<bool>,
    ) -> io::Result<usize> {
        // A socket can do nothing else during a dump, and clients decide how many entries there are to keep.
        let mut dump = Self::open(self.family)?;
        dump.send(list, NLM_F_DUMP)?;

        let mut deleted = 0;
        loop {
            for reply in receive(&dump.socket, &mut dump.buffer)? {
                let Some(entry) = entry_in(reply) else { return Ok(deleted) };
                if is_stale(self, &entry)? {
                    deleted += usize::from(self.ask(ConntrackMessage::Delete(key_of(&entry)), NLM_F_ACK)?.is_some());
                }
            }
        }
    }

    /// The entry in the reply, which is empty for an acknowledgment. `None` if the entry is gone already.
    fn ask(&mut self, message: ConntrackMessage, flags: u16) -> io::Result<Option<Vec<Attribute>>> {
        self.send(message, flags)?;
        match receive(&self.socket, &mut self.buffer) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            replies => Ok(Some(replies?.into_iter().find_map(entry_in).unwrap_or_default())),
        }
    }

    fn send(&self, message: ConntrackMessage, flags: u16) -> io::Result<()> {
        let header = NetfilterHeader::new(family_number(self.family).into(), 0, 0);
        let mut bytes = Vec::new();
        encode_request(NetfilterMessage::new(header, message), flags, &mut bytes);
        send(self.socket.as_raw_fd(), &bytes, MsgFlags::empty())?;
        Ok(())
    }
}

fn entry_in(reply: NetlinkPayload<NetfilterMessage>) -> Option<Vec<Attribute>> {
    let NetlinkPayload::InnerMessage(message) = reply else { return None };
    let NetfilterMessageInner::Conntrack(ConntrackMessage::New(entry)) = message.inner else { return None };
    Some(entry)
}

/// What identifies an entry in a request. `entry` must have its original tuple: a deletion without a tuple deletes all
/// entries of the node. With the ID, the kernel normally keeps a newer entry of the same flow.
fn key_of(entry: &[Attribute]) -> Vec<Attribute> {
    let is_key =
        |part: &&Attribute| matches!(part, Attribute::CtaTupleOrig(_)) || [CTA_ID, CTA_ZONE].contains(&part.kind());
    entry.iter().filter(is_key).cloned().collect()
}

fn original_destination(transport: Transport, entry: &[Attribute]) -> Option<SocketAddr> {
    entry.iter().find_map(|part| match part {
        Attribute::CtaTupleOrig(tuple) => ends(transport, tuple).map(|(_, destination)| destination),
        _ => None,
    })
}

/// The typed attributes of `netlink-packet-netfilter` cannot mark the filter as nested, which the kernel requires.
fn list_entries(transport: Transport, only_unanswered: bool) -> ConntrackMessage {
    let protocol = nested(CTA_TUPLE_PROTO, &[DefaultNla::new(CTA_PROTO_NUM, vec![protocol(transport).into()])]);
    let by_protocol = DefaultNla::new(CTA_FILTER_ORIG_FLAGS, FILTER_BY_PROTOCOL.to_ne_bytes().into());
    let mut attributes = vec![nested(CTA_TUPLE_ORIG, &[protocol]), nested(CTA_FILTER, &[by_protocol])];
    if only_unanswered {
        // Kernels before Linux 5.15 ignore this.
        attributes.push(DefaultNla::new(CTA_STATUS, 0_u32.to_be_bytes().into()));
        attributes.push(DefaultNla::new(CTA_STATUS_MASK, Status::SeenReply.bits().to_be_bytes().into()));
    }
    ConntrackMessage::Other { message_type: ConntrackMessageType::Get.into(), attributes }
}

fn protocol(transport: Transport) -> Protocol {
    match transport {
        Transport::Tcp => Protocol::Tcp,
        Transport::Udp => Protocol::Udp,
        Transport::Sctp => Protocol::Sctp,
    }
}

/// The source and the destination of one direction. `None` for another protocol.
fn ends(transport: Transport, tuple: &[Tuple]) -> Option<(SocketAddr, SocketAddr)> {
    let [Tuple::Ip(addresses), Tuple::Proto(ports), ..] = tuple else { return None };
    let [IPTuple::SourceAddress(source), IPTuple::DestinationAddress(destination)] = addresses[..] else { return None };
    let [ProtoTuple::Protocol(found), ProtoTuple::SourcePort(from), ProtoTuple::DestinationPort(to)] = ports[..] else {
        return None;
    };
    (found == protocol(transport)).then(|| (SocketAddr::new(source, from), SocketAddr::new(destination, to)))
}
