//! The thread of one interface: waits for frames, deadlines and changes, gives them to the state machine, and sends its
//! output.
//!
//! [`crate::Layer2`] starts the thread for the first vip on an interface and ends it after the last one. The thread
//! waits while the interface is down or missing.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::os::fd::AsFd as _;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use ironlb_host::clock::{now, thread_cpu_time};
use ironlb_host::{Backoff, CpuShare, thread};
use ironlb_layer2_proto::{Floods, Input, Output, PacketType, Purpose, Responder, Solicitations};
use ironlb_model::{Interface, InterfaceName, Interfaces, MacAddr, Timestamp};
use tokio::sync::{mpsc, watch};
use tracing::{debug, info, trace, warn};

use crate::counters::{Counters, CountersOfVip, VipCounters};
use crate::mailbox::{Fence, Mailbox, Wanted, lock};
use crate::raw::{Binding, FRAME_BUFFER, PacketSocket, Protocol};

/// Frames of one protocol received before deadlines and changes are checked again. Chosen, because 64 frames take well
/// under a millisecond.
const BATCH: usize = 64;

/// The thread may use a fifth of a core in the long run. Chosen: nearly twice the CPU time that 20,000 answers a second
/// take (measured: 10.7 %), and little enough that the whole speaker needs less than a quarter of a core during a flood
/// of requests.
const CPU_DIVISOR: u32 = 5;

/// CPU time that may be used in one burst after a pause. Chosen: enough for some ten thousand frames, as after a power
/// cut of the LAN.
const CPU_BURST: Duration = Duration::from_millis(50);

/// Waits between attempts to open a socket. Chosen: short, because the vips are unreachable meanwhile. A change of the
/// interfaces ends a wait.
const SHORTEST_RETRY: Duration = Duration::from_millis(50);
const LONGEST_RETRY: Duration = Duration::from_secs(1);

/// A message from the thread of an interface to the speaker. It is dropped and counted if the channel is full.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Observation {
    /// Another host claims a vip that this node answers for. The host may be a member of the cluster.
    ForeignClaim {
        interface: InterfaceName,
        vip: IpAddr,
        mac: MacAddr,
        /// On the clock of [`ironlb_host::clock::now`].
        at: Timestamp,
    },
    /// A new vip was announced for the first time. If there are many new vips, the pace of announcements delays some of
    /// them.
    Announced { vip: IpAddr, at: Timestamp },
}

#[derive(Debug)]
pub(crate) struct Driver {
    pub(crate) interface: InterfaceName,
    pub(crate) mailbox: Arc<Mailbox>,
    pub(crate) fence: Arc<Fence>,
    /// All threads of the node share it.
    pub(crate) solicitations: Arc<Mutex<Solicitations>>,
    pub(crate) interfaces: watch::Receiver<Arc<Interfaces>>,
    pub(crate) observations: mpsc::Sender<Observation>,
    pub(crate) counters: Arc<Counters>,
    pub(crate) progress: watch::Sender<u64>,
    pub(crate) machine: Responder,
    pub(crate) floods: Floods,
    pub(crate) realtime: bool,
    pub(crate) of_vips: VipCounters,
    /// The last value of `fence` that the state machine got.
    pub(crate) known_fence: Option<Timestamp>,
    /// The last value of `interfaces` that the state machine got.
    pub(crate) known_interfaces: Option<Arc<Interfaces>>,
}

/// The sockets, and the time of the next attempt to open a missing one.
#[derive(Debug)]
struct Link {
    /// The protocols of the vips so far. Each gets a socket. Without an IPv6 vip, the kernel filters no IPv6 packets
    /// for this thread.
    protocols: BTreeSet<Protocol>,
    sockets: BTreeMap<Protocol, PacketSocket>,
    backoff: Backoff,
    retry_at: Option<Timestamp>,
}

impl Link {
    fn new() -> Self {
        Self {
            protocols: BTreeSet::new(),
            sockets: BTreeMap::new(),
            backoff: Backoff::new(SHORTEST_RETRY, LONGEST_RETRY),
            retry_at: None,
        }
    }

    fn lacks_socket(&self) -> bool {
        !self.protocols.iter().all(|protocol| self.sockets.contains_key(protocol))
    }

    /// All sockets have the same binding.
    fn binding(&self) -> Option<Binding> {
        self.sockets.values().next()?.binding().ok()
    }
}

impl Driver {
    pub(crate) fn run(mut self) {
        if self.realtime {
            self.raise_priority();
        }

        let mut link = Link::new();
        let mut applied_generation = 0;
        let mut has_frames = false;
        let mut cpu_share = CpuShare::new(CPU_DIVISOR, CPU_BURST, now(), thread_cpu_time());
        let mut frames_since_cpu_check = 0;

        loop {
            // Changes come before frames, so that a removed vip gets no further answer.
            let wanted = self.mailbox.take_newer_than(applied_generation);
            self.update_machine(wanted.as_ref(), &mut link);
            if let Some(wanted) = wanted {
                applied_generation = wanted.generation;
                self.acknowledge_change(&wanted);
                if wanted.stop {
                    break;
                }
            }

            if has_frames {
                frames_since_cpu_check += self.receive_batch(Protocol::Arp, &mut link);
                frames_since_cpu_check += self.receive_batch(Protocol::Ndp, &mut link);
            }
            self.filter_flooders(&link);
            if frames_since_cpu_check >= BATCH {
                frames_since_cpu_check = 0;
                self.limit_cpu_use(&mut cpu_share);
            }

            has_frames = self.wait_for_frames(&mut link);
        }
        info!(iface = %self.interface, "stopped answering ARP and NDP requests");
    }

    /// Passes all changes and the current time to the state machine, and sends its output.
    fn update_machine(&mut self, wanted: Option<&Wanted>, link: &mut Link) {
        if let Some(wanted) = wanted {
            link.protocols.extend(wanted.vips.iter().copied().map(Protocol::of));
            self.pass_on_gateways(&wanted.gateways);
            self.pass_on_vips(wanted);
        }
        self.pass_on_fence();

        let interfaces = self.refresh_interfaces(link);
        self.pass_on_link(interfaces.by_name.get(&self.interface), link);

        self.machine.handle_timeout(now());
        if let Some((vip, round)) = self.mailbox.take_refresh() {
            self.machine.handle_input(now(), Input::Refresh { vip, round });
        }
        self.handle_outputs(link);
    }

    /// Wakes the caller that waits for this change.
    fn acknowledge_change(&self, wanted: &Wanted) {
        if wanted.stop {
            // This comes first, because the next thread of this interface may open its socket immediately.
            self.counters.socket_open.store(false, Ordering::Relaxed);
        }
        self.progress.send_replace(wanted.generation);
    }

    fn filter_flooders(&mut self, link: &Link) {
        let has_changed = self.floods.poll_change(now());
        if has_changed {
            self.log_flooders();
            self.update_filters(link);
        }
    }

    fn raise_priority(&self) {
        match thread::request_precedence() {
            Ok(()) => debug!(iface = %self.interface, "answering at real-time priority"),
            Err(error) => debug!(iface = %self.interface, %error, "answering at normal priority"),
        }
    }

    fn log_flooders(&self) {
        let hosts = self.floods.flooders();
        if !hosts.is_empty() {
            let hosts = hosts.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
            warn!(iface = %self.interface, hosts, "hosts are flooding the interface; ignoring most of their frames");
        }
    }

    /// Pauses when this thread has used its CPU share. Frames that do not fit into the socket's buffer are lost, as by
    /// the rate limit. A change of the vips ends the pause.
    fn limit_cpu_use(&self, share: &mut CpuShare) {
        let pause = share.pause(now(), thread_cpu_time());
        if !pause.is_zero() {
            let _ = thread::wait([], &self.mailbox.waker, Some(pause));
        }
    }

    /// True if a frame is waiting.
    fn wait_for_frames(&mut self, link: &mut Link) -> bool {
        let checked_at = self.pass_on_fence();
        self.handle_outputs(link);
        let deferred_until = self.machine.defers_frames_until(checked_at);
        let deadlines = [self.machine.poll_timeout(), self.floods.poll_timeout(), link.retry_at, deferred_until];
        let earliest = deadlines.into_iter().flatten().min();
        let timeout = earliest.map(|deadline| deadline.since(now()));

        // Deferred frames stay in the sockets, and would end each wait immediately.
        let sockets = if deferred_until.is_some() {
            [None, None]
        } else {
            [Protocol::Arp, Protocol::Ndp].map(|protocol| link.sockets.get(&protocol).map(PacketSocket::as_fd))
        };
        match thread::wait(sockets, &self.mailbox.waker, timeout) {
            Ok(readable) => readable.contains(&true),
            Err(error) => {
                warn!(iface = %self.interface, %error, "cannot wait for frames");
                std::thread::sleep(SHORTEST_RETRY);
                false
            }
        }
    }

    fn pass_on_vips(&mut self, wanted: &Wanted) {
        self.of_vips = self.counters.set_vips(&wanted.vips);
        self.machine.handle_input(now(), Input::SetVips(wanted.vips.clone()));
        self.machine.handle_input(now(), Input::Announce(wanted.again.clone()));
        self.machine.handle_input(now(), Input::Defend(wanted.defended.clone()));
    }

    /// Returns a time from before the limit was read. If the limit has passed by that time, its extension wakes this
    /// thread. By a later time, it may only seem to have passed.
    fn pass_on_fence(&mut self) -> Timestamp {
        let before = now();
        let until = self.fence.read();
        if until != self.known_fence {
            self.known_fence = until;
            self.machine.handle_input(before, Input::ValidUntil(until));
        }
        before
    }

    /// Returns the current interfaces. After a change, the state machine gets their MAC addresses.
    fn refresh_interfaces(&mut self, link: &mut Link) -> Arc<Interfaces> {
        if let Some(known) = &self.known_interfaces
            && !self.interfaces.has_changed().unwrap_or(false)
        {
            return Arc::clone(known);
        }

        let latest = Arc::clone(&self.interfaces.borrow_and_update());
        let macs = latest.by_name.values().filter_map(|i| i.mac).collect();
        self.machine.handle_input(now(), Input::SetHostMacs(macs));
        // The change may have removed the cause of the failure, so the retry is due at once.
        if link.retry_at.is_some() {
            link.retry_at = Some(Timestamp::ZERO);
        }

        self.known_interfaces = Some(Arc::clone(&latest));
        latest
    }

    fn pass_on_gateways(&mut self, gateways: &BTreeSet<IpAddr>) {
        let ipv4 = gateways.iter().filter_map(|gateway| match gateway {
            IpAddr::V4(address) => Some(*address),
            IpAddr::V6(_) => None,
        });
        self.machine.handle_input(now(), Input::SetGateways(ipv4.collect()));
    }

    /// Tells the state machine the MAC address, and whether it can send. `facts` is `None` for a missing interface.
    fn pass_on_link(&mut self, facts: Option<&Interface>, link: &mut Link) {
        let binding = self.rebind_sockets(facts, link);

        let has_socket = !link.sockets.is_empty();
        if has_socket {
            self.machine.handle_input(now(), Input::SetMac(binding.and_then(|binding| binding.mac)));
        }
        let up = has_socket && facts.is_some_and(|facts| facts.up);
        self.machine.handle_input(now(), Input::SetLink { up });
    }

    /// Closes the sockets of a former interface, and opens missing sockets. Returns the last known binding.
    fn rebind_sockets(&self, facts: Option<&Interface>, link: &mut Link) -> Option<Binding> {
        let binding = link.binding();
        let bound_index = binding.and_then(|binding| binding.index);
        let is_bound = facts.is_some_and(|facts| bound_index == Some(facts.index));
        if !link.sockets.is_empty() && !is_bound {
            info!(iface = %self.interface, "interface was removed, renamed or recreated");
            self.close_sockets(link);
        }

        let Some(facts) = facts else {
            // No retry is needed, because a change of the interfaces wakes this thread.
            link.retry_at = None;
            return binding;
        };
        if link.lacks_socket() && link.retry_at.is_none_or(|at| at <= now()) {
            self.open_sockets(link, facts.index);
            return link.binding();
        }
        binding
    }

    /// Opens the missing sockets.
    fn open_sockets(&self, link: &mut Link, index: u32) {
        link.retry_at = None;
        for protocol in &link.protocols {
            if link.sockets.contains_key(protocol) {
                continue;
            }
            match PacketSocket::open(index, *protocol) {
                Ok(socket) => {
                    info!(iface = %self.interface, index, protocol = protocol.name(), "listening");
                    link.sockets.insert(*protocol, socket);
                    link.backoff.succeeded();
                    self.counters.opened.add_one();
                    self.counters.socket_open.store(true, Ordering::Relaxed);
                }
                Err(error) => {
                    let wait = link.backoff.failed();
                    let protocol = protocol.name();
                    warn!(iface = %self.interface, index, protocol, %error, ?wait, "cannot open a packet socket");
                    link.retry_at = Some(now() + wait);
                }
            }
        }

        self.update_filters(link);
    }

    fn update_filters(&self, link: &Link) {
        for socket in link.sockets.values() {
            if let Err(error) = socket.set_filter(self.floods.flooders(), &[]) {
                warn!(iface = %self.interface, %error, "cannot update the packet socket filter");
            }
        }
    }

    fn close_sockets(&self, link: &mut Link) {
        link.sockets.clear();
        self.counters.socket_open.store(false, Ordering::Relaxed);
    }

    /// Handles at most a batch of frames of this protocol and returns their number. Reads time and fence for each
    /// frame, because the process may have been frozen between two frames.
    fn receive_batch(&mut self, protocol: Protocol, link: &mut Link) -> usize {
        let mut buffer = [0; FRAME_BUFFER];
        for taken in 0..BATCH {
            let checked_at = self.pass_on_fence();
            if self.machine.defers_frames_until(checked_at).is_some() {
                return taken;
            }
            let Some(socket) = link.sockets.get(&protocol) else {
                return taken;
            };

            match socket.receive(&mut buffer) {
                Ok(Some((bytes, packet_type))) => {
                    self.counters.received.add_one();
                    self.floods.count(now(), bytes);
                    self.pass_on_fence();
                    self.pass_on_frame(bytes, packet_type);
                    self.handle_outputs(link);
                }
                Ok(None) => return taken,
                Err(error) => {
                    self.on_receive_error(&error, link);
                    return taken;
                }
            }
        }
        BATCH
    }

    fn on_receive_error(&mut self, error: &io::Error, link: &mut Link) {
        self.counters.receive_failed.add_one();
        // The kernel reports this once when the interface goes down. The socket stays usable.
        if error.raw_os_error() == Some(libc::ENETDOWN) {
            debug!(iface = %self.interface, "interface went down");
            // The interface may be up again before this thread reads the change.
            self.machine.handle_input(now(), Input::SetLink { up: false });
        } else {
            warn!(iface = %self.interface, %error, "cannot receive frames; reopening the sockets");
            self.close_sockets(link);
            link.retry_at = Some(now() + link.backoff.failed());
        }
    }

    fn pass_on_frame(&mut self, bytes: &[u8], packet_type: PacketType) {
        self.machine.handle_input(now(), Input::Frame { bytes, packet_type });
    }

    fn handle_outputs(&mut self, link: &mut Link) {
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Send { frame, purpose } => self.send_frame(link, frame.as_bytes(), purpose),
                Output::SolicitRouters { frame, vip } => {
                    let is_admitted = lock(&self.solicitations).admit(now(), vip);
                    if is_admitted {
                        self.send_frame(link, frame.as_bytes(), Purpose::Announcement { vip });
                    }
                }
                Output::Ignored(reason) => {
                    self.counters.count_ignored(reason);
                    trace!(iface = %self.interface, reason = reason.category(), "ignored");
                }
                Output::ForeignClaim { vip, mac } => {
                    self.counters.foreign_claims.add_one();
                    self.report_observation(Observation::ForeignClaim {
                        interface: self.interface.clone(),
                        vip,
                        mac,
                        at: now(),
                    });
                }
            }
        }
    }

    fn send_frame(&self, link: &Link, frame: &[u8], purpose: Purpose) {
        let sent = match link.sockets.get(&Protocol::of(purpose.vip())) {
            Some(socket) => socket.send(frame),
            None => Err(io::ErrorKind::NotConnected.into()),
        };

        if let Some(of_vip) = self.of_vips.of(purpose.vip()) {
            self.count_for_vip(of_vip, purpose, sent.is_ok());
        }
        match (sent, purpose) {
            (Ok(()), Purpose::Answer { vip, requester }) => {
                self.counters.answered.add_one();
                trace!(iface = %self.interface, %vip, %requester, "answered");
            }
            (Ok(()), Purpose::Announcement { vip }) => {
                self.counters.announced.add_one();
                trace!(iface = %self.interface, %vip, "announced");
            }
            (Err(error), _) => {
                self.counters.send_failed.add_one();
                debug!(iface = %self.interface, vip = %purpose.vip(), %error, "cannot send a frame");
            }
        }
    }

    /// Counts a frame for its vip, and reports the first announcement.
    fn count_for_vip(&self, of_vip: &CountersOfVip, purpose: Purpose, is_sent: bool) {
        match purpose {
            Purpose::Answer { .. } => {
                of_vip.requests.add_one();
                if is_sent {
                    of_vip.answered.add_one();
                }
            }
            Purpose::Announcement { vip } if is_sent => {
                if of_vip.announced.read() == 0 {
                    self.report_observation(Observation::Announced { vip, at: now() });
                }
                of_vip.announced.add_one();
            }
            Purpose::Announcement { .. } => {}
        }
    }

    fn report_observation(&self, observation: Observation) {
        if self.observations.try_send(observation).is_err() {
            self.counters.observations_dropped.add_one();
        }
    }
}
