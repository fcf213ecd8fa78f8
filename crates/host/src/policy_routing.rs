//! The speaker's routing rules and tables. They carry a protocol number, so no call removes those of other software.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use futures::TryStreamExt as _;
use ironlb_model::{IpFamily, NeighborEntry};
use nix::errno::Errno;
use rtnetlink::packet_route::AddressFamily;
use rtnetlink::packet_route::neighbour::{NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState};
use rtnetlink::packet_route::route::{RouteAttribute, RouteFlags, RouteMessage, RouteProtocol};
use rtnetlink::packet_route::rule::{RuleAction, RuleAttribute, RuleMessage};
use rtnetlink::{IpVersion, RouteMessageBuilder};

use crate::netlink::Netlink;

/// `proto 74` in the output of `ip`. Chosen: neither Linux, iproute2, FRR nor Calico assigns this number.
const PROTOCOL: RouteProtocol = RouteProtocol::Other(74);

/// `ip rule add priority PRIORITY fwmark MARK/MASK table TABLE`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MarkRule {
    pub family: IpFamily,
    pub priority: u32,
    pub mark: u32,
    pub mask: u32,
    pub table: u32,
}

/// `via GATEWAY dev INTERFACE [onlink]`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct NextHop {
    pub gateway: IpAddr,
    pub interface: u32,
    /// True if the gateway is in no subnet of the interface.
    pub onlink: bool,
}

impl MarkRule {
    fn message(self) -> RuleMessage {
        let mut message = RuleMessage::default();
        message.header.family = if self.family == IpFamily::V4 { AddressFamily::Inet } else { AddressFamily::Inet6 };
        message.header.action = RuleAction::ToTable;
        message.attributes = vec![
            RuleAttribute::Priority(self.priority),
            RuleAttribute::FwMark(self.mark),
            RuleAttribute::FwMask(self.mask),
            RuleAttribute::Table(self.table),
            RuleAttribute::Protocol(PROTOCOL),
        ];
        message
    }

    fn read(family: IpFamily, message: &RuleMessage) -> Self {
        let mut rule = Self { family, priority: 0, mark: 0, mask: 0, table: 0 };
        for attribute in &message.attributes {
            match *attribute {
                RuleAttribute::Priority(priority) => rule.priority = priority,
                RuleAttribute::FwMark(mark) => rule.mark = mark,
                RuleAttribute::FwMask(mask) => rule.mask = mask,
                RuleAttribute::Table(table) => rule.table = table,
                _ => {}
            }
        }
        rule
    }

    /// The default route in the table of this rule, without a next hop.
    fn route(self) -> RouteMessage {
        match self.family {
            IpFamily::V4 => RouteMessageBuilder::<Ipv4Addr>::new().table_id(self.table).protocol(PROTOCOL).build(),
            IpFamily::V6 => RouteMessageBuilder::<Ipv6Addr>::new().table_id(self.table).protocol(PROTOCOL).build(),
        }
    }
}

/// All changes are idempotent. If one fails, the administrator must act: the process lacks `NET_ADMIN`, the kernel
/// lacks policy routing, or the gateway is not on the link.
impl Netlink {
    /// The rules of all speakers that have run on this node. A family whose rules cannot be read has none.
    pub async fn mark_rules(&self) -> Vec<MarkRule> {
        let mut rules = Vec::new();
        for (family, version) in [(IpFamily::V4, IpVersion::V4), (IpFamily::V6, IpVersion::V6)] {
            let all: Vec<RuleMessage> =
                self.handle.rule().get(version).execute().try_collect().await.unwrap_or_default();
            let own = all.iter().filter(|rule| rule.attributes.contains(&RuleAttribute::Protocol(PROTOCOL)));
            rules.extend(own.map(|rule| MarkRule::read(family, rule)));
        }
        rules
    }

    pub async fn add_rule(&self, rule: MarkRule) -> io::Result<()> {
        let mut request = self.handle.rule().add();
        *request.message_mut() = rule.message();
        ignore_errno(Errno::EEXIST, request.execute().await)
    }

    pub async fn delete_rule(&self, rule: MarkRule) -> io::Result<()> {
        ignore_errno(Errno::ENOENT, self.handle.rule().del(rule.message()).execute().await)
    }

    /// Adds the default route to the table of `rule`. Without `replaces`, a route that exists stays, with what it has
    /// learned of path MTUs.
    pub async fn add_route(&self, rule: MarkRule, hop: NextHop, replaces: bool) -> io::Result<()> {
        let mut route = rule.route();
        route.header.flags.set(RouteFlags::Onlink, hop.onlink);
        route.attributes.extend([RouteAttribute::Gateway(hop.gateway.into()), RouteAttribute::Oif(hop.interface)]);

        let mut request = self.handle.route().add(route);
        if replaces {
            request = request.replace();
        }
        ignore_errno(Errno::EEXIST, request.execute().await)
    }

    /// Deletes the default route from the table of `rule`. A missing route is no error.
    pub async fn delete_route(&self, rule: MarkRule) -> io::Result<()> {
        ignore_errno(Errno::ESRCH, self.handle.route().del(rule.route()).execute().await)
    }

    /// What the kernel's neighbor table says about each of these gateways.
    pub async fn neighbor_entries(&self, hops: &[NextHop]) -> io::Result<Vec<NeighborEntry>> {
        let table: Vec<_> = self.handle.neighbours().get().execute().try_collect().await.map_err(io::Error::other)?;
        Ok(hops.iter().map(|hop| neighbor_entry(&table, *hop)).collect())
    }

    /// Makes the kernel resolve the gateway, as a packet to it would. Do not call this for a static entry, which would
    /// become dynamic.
    pub async fn resolve_neighbor(&self, hop: NextHop) -> io::Result<()> {
        let request = self.handle.neighbours().add(hop.interface, hop.gateway).replace();
        request.state(NeighbourState::None).flags(NeighbourFlags::Use).execute().await.map_err(io::Error::other)
    }
}

fn neighbor_entry(table: &[NeighbourMessage], hop: NextHop) -> NeighborEntry {
    let address = NeighbourAttribute::Destination(hop.gateway.into());
    let found = table.iter().find(|entry| entry.header.ifindex == hop.interface && entry.attributes.contains(&address));
    match found.map(|entry| entry.header.state) {
        None | Some(NeighbourState::None) => NeighborEntry::Missing,
        Some(NeighbourState::Incomplete | NeighbourState::Failed) => NeighborEntry::Unresolved,
        Some(NeighbourState::Stale) => NeighborEntry::Stale,
        Some(_) => NeighborEntry::Resolved,
    }
}

/// Fails with each error except the one that means "already done".
fn ignore_errno(done: Errno, outcome: Result<(), rtnetlink::Error>) -> io::Result<()> {
    match outcome {
        Err(rtnetlink::Error::NetlinkError(error)) if error.to_io().raw_os_error() == Some(done as i32) => Ok(()),
        Err(rtnetlink::Error::NetlinkError(error)) => Err(error.to_io()),
        other => other.map_err(io::Error::other),
    }
}
