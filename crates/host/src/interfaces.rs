//! This node's interfaces and addresses, as one immutable value.
//!
//! A netlink message only shows that something changed. Then all interfaces are read again, and published if they
//! differ. So a lost message needs no special code.

use std::collections::BTreeMap;
use std::error::Error as _;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::channel::mpsc::UnboundedReceiver;
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use ironlb_model::{Interface, InterfaceName, Interfaces, MacAddr, Prefix, is_link_local};
use nix::net::if_::{if_indextoname, if_nametoindex};
use rtnetlink::packet_core::NetlinkMessage;
use rtnetlink::packet_route::RouteNetlinkMessage;
use rtnetlink::packet_route::address::{AddressAttribute, AddressHeaderFlags, AddressMessage};
use rtnetlink::packet_route::link::{InfoKind, LinkAttribute, LinkFlags, LinkInfo, LinkLayerType, LinkMessage, Prop};
use rtnetlink::sys::SocketAddr;
use rtnetlink::{Handle, MulticastGroup, new_multicast_connection};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{info, warn};

use crate::backoff::Backoff;
use crate::netlink::Netlink;

/// Messages within this time cause one reading. Chosen: longer than the kernel takes to send the few messages that one
/// `ip` command causes.
const DEBOUNCE: Duration = Duration::from_millis(5);

/// Messages within this time count as one change. Chosen: on a busy node, pods change interfaces many times a second.
const COUNT_DEBOUNCE: Duration = Duration::from_millis(500);

/// Waits between attempts to connect. Chosen: short, because a node that does not know its interfaces cannot answer for
/// new vips.
const FIRST_DELAY: Duration = Duration::from_millis(100);
const LONGEST_DELAY: Duration = Duration::from_secs(5);

/// The longest time for one reading. It takes about 1 ms for 100 interfaces (measured), and seconds while many pods
/// start and stop: the kernel has one lock for all of this.
const READ_TIMEOUT: Duration = Duration::from_secs(10);

/// Why the kernel gave no list of the interfaces and their addresses.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    #[error("cannot open a netlink socket")]
    Connect(#[source] std::io::Error),
    #[error("cannot list interfaces and addresses")]
    List(#[source] rtnetlink::Error),
    #[error("listing the interfaces timed out after {READ_TIMEOUT:?}")]
    TimedOut,
}

/// Changes of interfaces and addresses.
struct Subscription {
    /// The connection ends when this is dropped.
    _handle: Handle,
    _connection: JoinSet<()>,
    messages: UnboundedReceiver<(NetlinkMessage<RouteNetlinkMessage>, SocketAddr)>,
}

impl Subscription {
    fn open() -> std::io::Result<Self> {
        let groups = [MulticastGroup::Link, MulticastGroup::Ipv4Ifaddr, MulticastGroup::Ipv6Ifaddr];
        let (connection, handle, messages) = new_multicast_connection(&groups)?;
        let mut tasks = JoinSet::new();
        tasks.spawn(connection);
        Ok(Self { _handle: handle, _connection: tasks, messages })
    }

    /// Waits for a message. False if the connection has ended.
    async fn changed(&mut self) -> bool {
        self.messages.next().await.is_some()
    }

    /// Waits for `time` and discards the messages of that time. True if there was at least one.
    async fn debounce(&mut self, time: Duration) -> bool {
        tokio::time::sleep(time).await;
        let mut has_any = false;
        while self.messages.next().now_or_never().flatten().is_some() {
            has_any = true;
        }
        has_any
    }
}

/// Uses a socket of its own. A notification has the sequence number of the program that caused it, so on the socket of
/// the subscription it could pass for the end of a list.
async fn read_now() -> Result<Interfaces, ReadError> {
    let netlink = Netlink::connect().map_err(ReadError::Connect)?;
    let reading = tokio::time::timeout(READ_TIMEOUT, read(&netlink.handle));
    reading.await.map_err(|_| ReadError::TimedOut)?.map_err(ReadError::List)
}

/// Subscribes before it reads, so no change is missed.
async fn subscribe() -> Result<(Subscription, Interfaces), ReadError> {
    let subscription = Subscription::open().map_err(ReadError::Connect)?;
    let interfaces = read_now().await?;
    Ok((subscription, interfaces))
}

/// Reads the interfaces and follows their changes until the task is dropped. Reconnects by itself.
///
/// # Errors
/// [`ReadError`]: the kernel refuses, or does not answer in time.
pub async fn follow() -> Result<(watch::Receiver<Arc<Interfaces>>, JoinSet<()>), ReadError> {
    let (subscription, interfaces) = subscribe().await?;
    let (publish, receiver) = watch::channel(Arc::new(interfaces));
    let mut tasks = JoinSet::new();
    tasks.spawn(crate::essential_task("interface watch", publish_all(subscription, publish)));
    Ok((receiver, tasks))
}

async fn publish_all(subscription: Subscription, publish: watch::Sender<Arc<Interfaces>>) {
    let mut backoff = Backoff::new(FIRST_DELAY, LONGEST_DELAY);
    let mut subscription = Some(subscription);
    loop {
        let read = match subscription.take() {
            Some(open) => read_after_change(open).await,
            None => subscribe().await,
        };

        match read {
            Ok((open, interfaces)) => {
                backoff.succeeded();
                subscription = Some(open);
                publish_changes(&publish, interfaces);
            }
            Err(error) => {
                let wait = backoff.failed();
                let cause = error.source().map(ToString::to_string);
                warn!(%error, cause, ?wait, "cannot watch the interfaces; trying again");
                tokio::time::sleep(wait).await;
            }
        }
    }
}

/// Waits for a change, and reads the interfaces. Subscribes again if the connection has ended.
async fn read_after_change(mut subscription: Subscription) -> Result<(Subscription, Interfaces), ReadError> {
    let is_connected = subscription.changed().await;
    if !is_connected {
        warn!("netlink connection closed; reconnecting");
        return subscribe().await;
    }

    subscription.debounce(DEBOUNCE).await;
    let interfaces = read_now().await?;
    Ok((subscription, interfaces))
}

/// Counts changes of interfaces and addresses, also those that [`Interfaces`] does not show, such as the end of
/// duplicate address detection. Never returns.
pub async fn count_changes(changes: watch::Sender<u64>) {
    let mut backoff = Backoff::new(FIRST_DELAY, LONGEST_DELAY);
    loop {
        match Subscription::open() {
            Ok(subscription) => {
                backoff.succeeded();
                count_until_closed(subscription, &changes).await;
                warn!("netlink connection closed; reconnecting");
            }
            Err(error) => warn!(%error, "cannot watch the node's addresses; trying again"),
        }
        tokio::time::sleep(backoff.failed()).await;
    }
}

async fn count_until_closed(mut subscription: Subscription, changes: &watch::Sender<u64>) {
    // Count once for all changes before this connection.
    changes.send_modify(|count| *count += 1);

    while subscription.changed().await {
        // Count the first message at once: a link may have lost its carrier.
        changes.send_modify(|count| *count += 1);
        let has_changed_again = subscription.debounce(COUNT_DEBOUNCE).await;
        if has_changed_again {
            changes.send_modify(|count| *count += 1);
        }
    }
}

fn publish_changes(publish: &watch::Sender<Arc<Interfaces>>, interfaces: Interfaces) {
    publish.send_if_modified(|known| {
        if **known == interfaces {
            return false;
        }
        log_changes(known, &interfaces);
        *known = Arc::new(interfaces);
        true
    });
}

fn log_changes(before: &Interfaces, after: &Interfaces) {
    for (name, interface) in &after.by_name {
        let known = before.by_name.get(name);
        if known.is_none_or(|known| known.up != interface.up || known.mac != interface.mac) {
            let mac = interface.mac.map(tracing::field::display);
            info!(iface = %name, index = interface.index, up = interface.up, mac, "interface changed");
        }
        // kube-proxy in IPVS mode has the addresses of all Services on an interface without ARP.
        for lost in known.into_iter().filter(|known| !known.no_arp).flat_map(|known| &known.prefixes) {
            if !interface.prefixes.contains(lost) && !is_link_local(lost) {
                info!(iface = %name, address = %lost, "interface lost an address");
            }
        }
    }

    for name in before.by_name.keys() {
        if !after.by_name.contains_key(name) {
            info!(iface = %name, "interface was removed");
        }
    }
}

async fn read(handle: &Handle) -> Result<Interfaces, rtnetlink::Error> {
    let links: Vec<LinkMessage> = handle.link().get().execute().try_collect().await?;
    let addresses: Vec<AddressMessage> = handle.address().get().execute().try_collect().await?;
    Ok(assemble(&links, &addresses))
}

fn assemble(links: &[LinkMessage], addresses: &[AddressMessage]) -> Interfaces {
    let mut prefixes: BTreeMap<u32, Vec<Prefix>> = BTreeMap::new();
    let mut secondary: BTreeMap<u32, Vec<IpAddr>> = BTreeMap::new();
    for message in addresses {
        let Some(prefix) = prefix_of(message) else { continue };
        prefixes.entry(message.header.index).or_default().push(prefix);
        // `IFA_F_TEMPORARY` is the same bit.
        if message.header.flags.contains(AddressHeaderFlags::Secondary) {
            secondary.entry(message.header.index).or_default().push(prefix.addr());
        }
    }

    let controllers: BTreeMap<u32, InterfaceName> = links
        .iter()
        .filter(|link| owns_frames_of_ports(link))
        .filter_map(|link| Some((link.header.index, name_of(link)?)))
        .collect();

    let mut by_name = BTreeMap::new();
    for link in links {
        let Some(name) = name_of(link) else { continue };
        let mut prefixes = prefixes.remove(&link.header.index).unwrap_or_default();
        prefixes.sort();
        let interface = Interface {
            name,
            alternative_names: alternative_names_of(link),
            index: link.header.index,
            mac: mac_of(link),
            up: link.header.flags.contains(LinkFlags::Up | LinkFlags::LowerUp),
            prefixes,
            secondary: secondary.remove(&link.header.index).unwrap_or_default(),
            controller: controller_of(link, &controllers),
            loopback: link.header.flags.contains(LinkFlags::Loopback),
            no_arp: link.header.flags.contains(LinkFlags::Noarp),
            bridge: is_kind(link, InfoKind::Bridge),
            veth: is_kind(link, InfoKind::Veth) || is_kind(link, InfoKind::Netkit),
        };
        by_name.insert(interface.name.clone(), interface);
    }
    Interfaces { by_name }
}

/// The bridge or bond of which this link is a port. `controllers` has the names by interface index.
fn controller_of(link: &LinkMessage, controllers: &BTreeMap<u32, InterfaceName>) -> Option<InterfaceName> {
    link.attributes.iter().find_map(|attribute| match attribute {
        LinkAttribute::Controller(index) => controllers.get(index).cloned(),
        _ => None,
    })
}

fn name_of(link: &LinkMessage) -> Option<InterfaceName> {
    link.attributes.iter().find_map(|attribute| match attribute {
        LinkAttribute::IfName(name) => Some(InterfaceName::from(name.as_str())),
        _ => None,
    })
}

fn alternative_names_of(link: &LinkMessage) -> Vec<InterfaceName> {
    let properties = link.attributes.iter().filter_map(|attribute| match attribute {
        LinkAttribute::PropList(properties) => Some(properties),
        _ => None,
    });
    let names = properties.flatten().filter_map(|property| match property {
        Prop::AltIfName(name) => Some(InterfaceName::from(name.as_str())),
        _ => None,
    });
    names.collect()
}

fn mac_of(link: &LinkMessage) -> Option<MacAddr> {
    if link.header.link_layer_type != LinkLayerType::Ether {
        return None;
    }
    link.attributes
        .iter()
        .find_map(|attribute| match attribute {
            LinkAttribute::Address(bytes) => Some(MacAddr(bytes.as_slice().try_into().ok()?)),
            _ => None,
        })
        .filter(|mac| mac.is_unicast())
}

/// True if the frames of this interface's ports belong to this interface, as for a bridge or bond. A VRF only groups
/// interfaces for routing, and they keep their frames.
fn owns_frames_of_ports(link: &LinkMessage) -> bool {
    !is_kind(link, InfoKind::Vrf)
}

fn is_kind(link: &LinkMessage, kind: InfoKind) -> bool {
    let kind = LinkInfo::Kind(kind);
    link.attributes.iter().any(|attribute| match attribute {
        LinkAttribute::LinkInfo(infos) => infos.contains(&kind),
        _ => false,
    })
}

fn prefix_of(message: &AddressMessage) -> Option<Prefix> {
    Prefix::new(address_of(message)?, message.header.prefix_len).ok()
}

/// This node's address in the message. On a point-to-point link `Address` is the peer's and `Local` is ours; on other
/// links both are equal, or only one exists.
#[must_use]
pub fn address_of(message: &AddressMessage) -> Option<IpAddr> {
    let local = message.attributes.iter().find_map(|attribute| match attribute {
        AddressAttribute::Local(address) => Some(*address),
        _ => None,
    });
    local.or_else(|| {
        message.attributes.iter().find_map(|attribute| match attribute {
            AddressAttribute::Address(address) => Some(*address),
            _ => None,
        })
    })
}

/// The index of an interface.
#[must_use]
pub fn index_of(interface: &InterfaceName) -> Option<u32> {
    if_nametoindex(interface.as_str()).ok()
}

/// The name of the interface with this index.
#[must_use]
pub fn name_of_index(index: u32) -> Option<InterfaceName> {
    Some(if_indextoname(index).ok()?.to_str().ok()?.into())
}

#[cfg(test)]
mod tests;
