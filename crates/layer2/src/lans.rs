//! The messages between speakers, and probes of other hosts, on each LAN.
//!
//! Packet sockets send and receive past the firewall of the node, as for ARP.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::future::{Future as _, poll_fn};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::task::{Context, Poll, Waker, ready};
use std::time::Duration;

use ironlb_host::clock::{now, thread_cpu_time};
use ironlb_layer2_proto::packet::{Header, Packet, arp, ndp};
use ironlb_layer2_proto::{Floods, Probed, datagram};
use ironlb_model::{HostFrame, Interface, InterfaceName, Interfaces, MacAddr, Probe, ProbeKind, Timestamp};
use tokio::io::unix::AsyncFd;
use tokio::sync::watch;
use tracing::{debug, warn};

use crate::raw::{FRAME_BUFFER, PacketSocket, Protocol};

/// After the last probe, answers of other hosts are read for this long. Chosen: longer than a speaker needs to find out
/// whether a node is dead.
const ANSWER_WINDOW: Duration = Duration::from_secs(3);

/// The number of frames that are read within [`BATCH_TIME`] without a pause. Chosen: the replies of 100 speakers to one
/// request.
const BATCH: u32 = 100;
const BATCH_TIME: Duration = Duration::from_millis(100);

/// The pause after a full batch, in which a flood of frames costs nothing: five times the CPU time of the batch, within
/// these limits. The loop does its other work meanwhile. Chosen: a flood costs a sixth of a core, and the hellos of
/// other speakers are still read in time.
const PAUSES: [Duration; 2] = [Duration::from_millis(20), Duration::from_millis(100)];

/// The most batches of [`Lans::waiting`]. Chosen: a socket with the default buffer holds about 270 frames.
const WAITING_BATCHES: u32 = 4;

/// A host floods if it sends more hellos than this in a second. A speaker sends at most 500 replies.
const FLOOD_OF_HELLOS: u32 = 600;

/// The same for ARP, and for Neighbor Discovery. Chosen: twice the frames of a node that announces 500 vips a second.
/// The batches allow 5,000.
const FLOOD_OF_OTHERS: u32 = 3_000;

/// What was heard on a LAN.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Heard {
    /// A message of another speaker, or of a host that pretends to be one.
    Hello { interface: InterfaceName, payload: Vec<u8> },
    /// A host sent ARP or Neighbor Discovery from an address.
    Host { interface: InterfaceName, frame: HostFrame },
}

/// Which sockets are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Reading {
    /// Only those for which tokio knows of a frame. The others wake the task.
    ReadySockets,
    /// Tokio may not know yet which frames have arrived during a pause of the process.
    AllSockets,
}

/// The sockets of one interface.
#[derive(Debug)]
struct Sockets {
    index: u32,
    hellos: Listener,
    /// Open while probes are sent.
    hosts: BTreeMap<Protocol, Listener>,
    /// When the sockets in `hosts` are closed.
    hosts_until: Timestamp,
}

impl Sockets {
    /// The socket for the probes of this address.
    fn open_for(&mut self, address: IpAddr) -> io::Result<&mut Listener> {
        let protocol = Protocol::of(address);
        Ok(match self.hosts.entry(protocol) {
            Entry::Occupied(open) => open.into_mut(),
            Entry::Vacant(missing) => missing.insert(Listener::open(self.index, protocol)?),
        })
    }
}

/// The sockets for messages between speakers. Use it only in the runtime in which the first message is sent.
#[derive(Debug)]
pub struct Lans {
    interfaces: watch::Receiver<Arc<Interfaces>>,
    sockets: BTreeMap<InterfaceName, Sockets>,
    /// The interface of the last frame. The next frame is read from the interfaces after it first, so that a busy LAN
    /// does not hide another.
    last: Option<InterfaceName>,
    batch: u32,
    batch_ends: Timestamp,
    /// The CPU time of this thread at the start of the batch.
    used_before: Duration,
    pause: Option<std::pin::Pin<Box<tokio::time::Sleep>>>,
}

impl Lans {
    #[must_use]
    pub fn new(interfaces: watch::Receiver<Arc<Interfaces>>) -> Self {
        Self {
            interfaces,
            sockets: BTreeMap::new(),
            last: None,
            batch: 0,
            batch_ends: Timestamp::ZERO,
            used_before: Duration::ZERO,
            pause: None,
        }
    }

    /// Sends a message to each of these MAC addresses.
    ///
    /// # Errors
    /// The interface is missing or cannot send now. The next message tries again.
    pub fn send(&mut self, interface: &InterfaceName, payload: &[u8], receivers: &[MacAddr]) -> io::Result<()> {
        let interfaces = Arc::clone(&self.interfaces.borrow());
        let facts = interfaces.by_name.get(interface).ok_or(io::ErrorKind::NotFound)?;
        let source = facts.mac.ok_or(io::ErrorKind::AddrNotAvailable)?;
        let address = facts.ipv4().unwrap_or(Ipv4Addr::UNSPECIFIED);

        let socket = &self.open(interface, facts.index)?.hellos;
        let mut result = Ok(());
        for receiver in receivers {
            let frame = datagram::frame(source, *receiver, address, payload).ok_or(io::ErrorKind::InvalidInput)?;
            // A full queue may drop only one of the frames.
            result = result.and(socket.send(&frame));
        }
        result.inspect_err(|error| self.close_if_unbound(interface, error))
    }

    /// Probes these addresses by ARP or NDP.
    pub fn probe(&mut self, interface: &InterfaceName, probes: &BTreeMap<IpAddr, Probe>) {
        if let Err(error) = self.send_probes(interface, probes) {
            warn!(iface = %interface, %error, "cannot send an ARP or NDP probe");
        }
    }

    /// Probes the address of another node with an ordinary request, which does not disturb the duplicate address
    /// detection of that node.
    ///
    /// # Errors
    /// The interface is missing or cannot send now.
    pub fn resolve(&mut self, interface: &InterfaceName, address: IpAddr, to: MacAddr) -> io::Result<()> {
        self.send_probes(interface, &[(address, Probe { to, kind: ProbeKind::Resolution })].into())
    }

    fn send_probes(&mut self, interface: &InterfaceName, probes: &BTreeMap<IpAddr, Probe>) -> io::Result<()> {
        let interfaces = Arc::clone(&self.interfaces.borrow());
        let facts = interfaces.by_name.get(interface).ok_or(io::ErrorKind::NotFound)?;
        let sockets = self.open(interface, facts.index)?;
        sockets.hosts_until = now() + ANSWER_WINDOW;

        // The kernel compiles each new filter, so one has all these addresses.
        for address in probes.keys() {
            sockets.open_for(*address)?.probed.add(*address);
        }
        sockets.hosts.values_mut().for_each(Listener::update_filter);

        for (address, probe) in probes {
            let packet = probe_packet(facts, *address, *probe).ok_or(io::ErrorKind::AddrNotAvailable)?;
            if let Err(error) = sockets.open_for(*address)?.send(packet.frame_to(probe.to).as_bytes()) {
                self.close_if_unbound(interface, &error);
                return Err(error);
            }
        }
        Ok(())
    }

    fn open(&mut self, interface: &InterfaceName, index: u32) -> io::Result<&mut Sockets> {
        if self.sockets.get(interface).is_none_or(|sockets| sockets.index != index) {
            let hellos = Listener::open(index, Protocol::Hello)?;
            self.close(interface);
            self.sockets.insert(
                interface.clone(),
                Sockets { index, hellos, hosts: BTreeMap::new(), hosts_until: Timestamp::ZERO },
            );
        }
        self.sockets.get_mut(interface).ok_or_else(|| io::ErrorKind::NotFound.into())
    }

    /// The kernel unbinds the sockets of an interface that leaves the network namespace. The interface can return with
    /// the same index, so only this error shows that it needs new sockets.
    fn close_if_unbound(&mut self, interface: &InterfaceName, error: &io::Error) {
        if error.raw_os_error() == Some(libc::ENXIO) {
            self.close(interface);
        }
    }

    fn close(&mut self, interface: &InterfaceName) {
        if let Some(sockets) = self.sockets.remove(interface) {
            close_in_background(sockets);
        }
    }

    /// Waits for the next frame. Cancel safe.
    pub async fn heard(&mut self) -> Heard {
        poll_fn(|context| self.poll_heard(context, Reading::ReadySockets)).await
    }

    /// Takes the next frame if one is there. Call [`Lans::heard`] afterwards, or no later frame wakes the task.
    pub fn heard_already(&mut self) -> Option<Heard> {
        match self.poll_heard(&mut Context::from_waker(Waker::noop()), Reading::AllSockets) {
            Poll::Ready(heard) => Some(heard),
            Poll::Pending => None,
        }
    }

    /// True in the pause after a full batch, in which frames stay in the sockets.
    #[must_use]
    pub fn is_paused(&self) -> bool {
        self.pause.is_some()
    }

    /// Takes all frames that wait, also if they fill several batches. Only a flood leaves some unread.
    pub async fn waiting(&mut self) -> Vec<Heard> {
        let mut frames = Vec::new();
        for _ in 0..WAITING_BATCHES {
            if let Some(pause) = &mut self.pause {
                pause.await;
            }
            frames.extend(std::iter::from_fn(|| self.heard_already()));
            if self.pause.is_none() {
                break;
            }
        }
        frames
    }

    fn poll_heard(&mut self, context: &mut Context<'_>, reading: Reading) -> Poll<Heard> {
        loop {
            if let Some(pause) = &mut self.pause {
                ready!(pause.as_mut().poll(context));
                self.pause = None;
                // A pause ends the batch.
                self.batch_ends = Timestamp::ZERO;
            }

            let time = now();
            if self.batch_ends <= time {
                self.start_batch(time);
            }

            for interface in self.reading_order() {
                if let Some(heard) = self.read_interface(&interface, time, context, reading) {
                    self.last = Some(interface);
                    return Poll::Ready(heard);
                }
            }
            if self.batch < BATCH {
                // All sockets are empty, and the next frame wakes the task.
                return Poll::Pending;
            }
            self.start_pause();
        }
    }

    fn start_batch(&mut self, time: Timestamp) {
        self.batch = 0;
        self.batch_ends = time + BATCH_TIME;
        self.used_before = thread_cpu_time();
    }

    fn start_pause(&mut self) {
        let cpu_time_of_batch = thread_cpu_time().saturating_sub(self.used_before);
        let [shortest, longest] = PAUSES;
        let length = (cpu_time_of_batch * 5).clamp(shortest, longest);
        self.pause = Some(Box::pin(tokio::time::sleep(length)));
    }

    /// All interfaces, starting after that of the last frame.
    fn reading_order(&self) -> Vec<InterfaceName> {
        let mut order: Vec<InterfaceName> = self.sockets.keys().cloned().collect();
        let after_last = order.iter().position(|name| Some(name) > self.last.as_ref()).unwrap_or_default();
        order.rotate_left(after_last);
        order
    }

    /// The next frame of this interface. Hellos come first.
    fn read_interface(
        &mut self,
        interface: &InterfaceName,
        time: Timestamp,
        context: &mut Context<'_>,
        reading: Reading,
    ) -> Option<Heard> {
        let sockets = self.sockets.get_mut(interface)?;
        if let Some(payload) = sockets.hellos.read(context, reading, &mut self.batch, parse_hello) {
            return Some(Heard::Hello { interface: interface.clone(), payload });
        }
        for socket in sockets.hosts.values_mut() {
            while let Some((header, packet)) = socket.read(context, reading, &mut self.batch, parse_packet) {
                socket.probed.count(time, packet.claimed());
                if let Some(address) = packet.claimed() {
                    let kind = packet.kind(header.destination);
                    let frame = HostFrame { address, mac: packet.sender_mac(), source: header.source, kind };
                    return Some(Heard::Host { interface: interface.clone(), frame });
                }
            }
        }

        // Only empty sockets are closed, because an answer may have waited for a stalled thread.
        let are_empty = reading == Reading::AllSockets && self.batch < BATCH;
        if sockets.hosts_until <= time && are_empty && !sockets.hosts.is_empty() {
            close_in_background(std::mem::take(&mut sockets.hosts));
        }
        None
    }
}

/// The kernel needs 12 ms to close one packet socket (measured). With many LANs, the hellos would be late.
fn close_in_background(sockets: impl Send + 'static) {
    // On a node without a free process ID, the sockets close in this thread. `spawn_blocking` would panic there.
    let _ = std::thread::Builder::new().spawn(move || drop(sockets));
}

fn parse_hello(frame: &[u8]) -> Option<Vec<u8>> {
    datagram::parse(frame).map(<[u8]>::to_vec)
}

fn parse_packet(frame: &[u8]) -> Option<(Header, Packet)> {
    Packet::parse_frame(frame).ok()
}

/// The probe for `address`. `None` if the interface has no MAC address.
fn probe_packet(interface: &Interface, address: IpAddr, Probe { to, kind }: Probe) -> Option<Packet> {
    let mac = interface.mac?;
    Some(match (kind.source(interface, address), address) {
        (Some(IpAddr::V6(source)), IpAddr::V6(address)) => {
            let probe = ndp::Packet::probe(mac, address);
            let destination = if to.is_unicast() { address } else { probe.destination };
            Packet::Ndp(ndp::Packet { source, destination, ..probe })
        }
        (Some(IpAddr::V4(sender_ip)), IpAddr::V4(address)) => {
            Packet::Arp(arp::Packet { sender_ip, ..arp::Packet::probe(mac, address) })
        }
        _ => Packet::probe(mac, address),
    })
}

/// A socket, and the inputs of its filter.
#[derive(Debug)]
struct Listener {
    socket: AsyncFd<PacketSocket>,
    floods: Floods,
    /// Stays empty for hellos.
    probed: Probed,
}

impl Listener {
    fn open(index: u32, protocol: Protocol) -> io::Result<Self> {
        let floods = Floods::new(if protocol == Protocol::Hello { FLOOD_OF_HELLOS } else { FLOOD_OF_OTHERS });
        Ok(Self { socket: PacketSocket::open_for_task(index, protocol)?, floods, probed: Probed::default() })
    }

    fn send(&self, frame: &[u8]) -> io::Result<()> {
        self.socket.get_ref().send(frame)
    }

    fn update_filter(&mut self) {
        let has_other_flooders = self.floods.poll_change(now());
        let has_other_addresses = self.probed.poll_change(now());
        if has_other_flooders {
            let hosts = self.floods.flooders().iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
            debug!(hosts, "the list of flooding hosts has changed");
        }

        if (has_other_flooders || has_other_addresses)
            && let Err(error) = self.socket.get_ref().set_filter(self.floods.flooders(), &self.probed.preferred())
        {
            warn!(%error, "cannot update the packet socket filter");
        }
    }

    /// Reads until `parse` accepts a frame. `None` if no frame is waiting, or if the batch is full.
    fn read<T>(
        &mut self,
        context: &mut Context<'_>,
        reading: Reading,
        batch: &mut u32,
        parse: impl Fn(&[u8]) -> Option<T>,
    ) -> Option<T> {
        // The speaker calls this function before each of its hellos, so the end of a flood needs no timer.
        self.update_filter();

        while *batch < BATCH {
            let readiness = match self.socket.poll_read_ready(context) {
                Poll::Ready(Ok(readiness)) => Some(readiness),
                Poll::Ready(Err(_)) | Poll::Pending if reading == Reading::AllSockets => None,
                Poll::Ready(Err(_)) | Poll::Pending => return None,
            };
            let mut buffer = [0; FRAME_BUFFER];
            match self.socket.get_ref().receive(&mut buffer) {
                Ok(Some((frame, _))) => {
                    *batch += 1;
                    self.floods.count(now(), frame);
                    if let Some(found) = parse(frame) {
                        return Some(found);
                    }
                }
                // The kernel reports this once, before the frames that wait. The socket stays usable.
                Err(error) if error.raw_os_error() == Some(libc::ENETDOWN) => *batch += 1,
                Ok(None) | Err(_) => {
                    readiness?.clear_ready();
                    if reading == Reading::AllSockets {
                        return None;
                    }
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread::{self, ThreadId};

    use ironlb_testkit::without_threads;

    use super::*;

    /// A fake socket. It reports which thread closes it.
    struct ReportsClose(mpsc::Sender<ThreadId>);

    impl Drop for ReportsClose {
        fn drop(&mut self) {
            self.0.send(thread::current().id()).unwrap();
        }
    }

    #[test]
    fn another_thread_closes_the_sockets() {
        let (report, closed_by) = mpsc::channel();

        close_in_background(ReportsClose(report));

        assert_ne!(closed_by.recv().unwrap(), thread::current().id());
    }

    #[test]
    fn sockets_are_closed_on_a_node_without_free_process_ids() {
        without_threads::run(|| {
            // The thread of the hellos has such a runtime.
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            let sockets = Arc::new(());
            let still_open = Arc::downgrade(&sockets);

            runtime.block_on(async { close_in_background(sockets) });

            assert!(still_open.upgrade().is_none());
        });
    }
}
