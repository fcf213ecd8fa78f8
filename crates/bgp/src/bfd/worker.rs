//! The BFD thread: waits for packets, deadlines and commands, passes them to the state machine, and carries out its
//! outputs.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::Receiver;
use std::time::Duration;

use ironlb_bfd_proto::{AddError, Datagram, Discriminator, Input, Notice, Output, Path, Sessions, State};
use ironlb_bgp_proto::BfdState;
use ironlb_host::thread::{self, Waker};
use ironlb_host::{CpuShare, clock};
use ironlb_model::Timestamp;
use tokio::sync::mpsc::UnboundedSender;
use tokio::sync::oneshot;
use tracing::{debug, error, info, trace, warn};

use super::datagram::DATAGRAM_BUFFER;
use super::entry::Entry;
use super::listeners::{Key, Listeners, minimum_ttl};
use super::{Change, Command, Ports, Setup, Status};

/// Datagrams that are read from one socket in one round. Chosen: more than its receive buffer holds. Only a flood
/// reaches this limit.
const BATCH: usize = 1024;

/// Time between two status checks of all sessions. They find changes without an output, such as a new interval of the
/// peer. Chosen: people read the status.
const STATUS_INTERVAL: Duration = Duration::from_millis(500);

/// Longest wait after AdminDown, even for slow sessions. Chosen: routers get the packet within milliseconds, and this
/// node has no sessions meanwhile.
const LONGEST_LEAVE: Duration = Duration::from_secs(1);

/// The thread may use half of a core in the long run, so a flood of packets leaves the node usable.
const CPU_SHARE_DIVISOR: u32 = 2;

/// CPU time that may be used in one burst after a pause. Chosen: fifty sessions that start together take a few
/// milliseconds.
const BURST: Duration = Duration::from_millis(20);

/// Delay after a failed `poll` call: the kernel has no free memory.
const PAUSE: Duration = Duration::from_millis(10);

#[derive(Debug)]
pub(super) struct Worker {
    ports: Ports,
    commands: Receiver<Command>,
    changes: UnboundedSender<Change>,
    waker: Arc<Waker>,
    sessions: Sessions,
    entries: BTreeMap<Discriminator, Entry>,
    listeners: Listeners,
    next_status_check: Timestamp,
    /// True after [`Command::AdminDown`]. All sessions then stay in AdminDown until the process ends.
    is_leaving: bool,
    /// The channel and the deadline of `Driver::admin_down`.
    leave_until: Option<(Timestamp, oneshot::Sender<()>)>,
}

impl Worker {
    pub(super) fn new(
        seed: u64,
        ports: Ports,
        commands: Receiver<Command>,
        changes: UnboundedSender<Change>,
        waker: Arc<Waker>,
    ) -> Self {
        Self {
            ports,
            commands,
            changes,
            waker,
            sessions: Sessions::new(seed),
            entries: BTreeMap::new(),
            listeners: Listeners::default(),
            next_status_check: Timestamp::ZERO,
            is_leaving: false,
            leave_until: None,
        }
    }

    pub(super) fn run(mut self) {
        match thread::request_precedence() {
            Ok(()) => debug!("the BFD thread runs at high priority"),
            Err(error) => debug!(%error, "the BFD thread runs at normal priority"),
        }

        let mut share = CpuShare::new(CPU_SHARE_DIVISOR, BURST, clock::now(), clock::thread_cpu_time());
        loop {
            while let Ok(command) = self.commands.try_recv() {
                match command {
                    Command::Set(_) if self.is_leaving => {}
                    Command::Set(wanted) => self.set_sessions(wanted),
                    Command::AdminDown(done) => self.leave(done),
                    Command::Stop => return,
                }
            }

            self.run_once();

            // During a flood the sockets are always readable, so a pause waits only for commands.
            let pause = share.pause(clock::now(), clock::thread_cpu_time());
            if pause.is_zero() {
                self.wait();
            } else {
                let _ = thread::wait([], &self.waker, Some(pause));
            }
        }
    }

    fn run_once(&mut self) {
        let has_tried_to_open = self.listeners.open_missing(clock::now(), self.ports);
        if has_tried_to_open {
            // The status shows the errors of the sockets.
            self.next_status_check = Timestamp::ZERO;
        }

        // Read the clock before the sockets. A packet that has not arrived by then is late.
        let now = clock::now();
        self.receive(BATCH);
        self.sessions.handle_timeout(now);
        self.handle_outputs();
        self.check_status();

        if let Some((_, done)) = self.leave_until.take_if(|(until, _)| *until <= now) {
            let _ = done.send(());
        }
    }

    fn wait(&self) {
        let leave_until = self.leave_until.as_ref().map(|(until, _)| *until);
        let next = [self.sessions.poll_timeout(), self.listeners.retry_at(), leave_until].into_iter().flatten().min();
        let timeout = next.map(|next| next.since(clock::now()));
        if let Err(error) = thread::wait(self.listeners.sockets(), &self.waker, timeout) {
            error!(%error, "cannot wait for BFD packets; trying again");
            std::thread::sleep(PAUSE);
        }
    }

    fn set_sessions(&mut self, mut wanted: BTreeMap<String, (Path, Setup)>) {
        let now = clock::now();
        let needed_listeners = minimum_ttls(&wanted);

        // Afterwards, `wanted` has only the sessions that must be created.
        let mut removed = Vec::new();
        for (id, entry) in &mut self.entries {
            let kept = wanted.get(&*entry.name).filter(|(path, setup)| entry.is_same_session(path, setup));
            let Some((_, setup)) = kept else {
                removed.push(*id);
                continue;
            };
            if entry.setup != *setup {
                self.sessions.handle_input(now, *id, Input::Configure(setup.config.clone()));
                entry.setup = setup.clone();
            }
            wanted.remove(&*entry.name);
        }
        self.remove_sessions(now, &removed);

        self.listeners.set_needed(&needed_listeners);
        self.listeners.open_missing(now, self.ports);

        for (name, (path, setup)) in wanted {
            self.add_session(now, name.into(), path, setup);
        }
        self.next_status_check = Timestamp::ZERO;
    }

    /// Sends AdminDown first, so that the peers do not report a failed path.
    fn remove_sessions(&mut self, now: Timestamp, ids: &[Discriminator]) {
        for id in ids {
            self.sessions.handle_input(now, *id, Input::Disable);
        }
        self.handle_outputs();

        for id in ids {
            self.sessions.remove(*id);
            self.entries.remove(id);
        }
    }

    fn add_session(&mut self, now: Timestamp, name: Arc<str>, path: Path, setup: Setup) {
        match self.sessions.add(now, path.clone(), setup.config.clone()) {
            Ok(id) => {
                info!(peer = &*name, address = %path.remote, port = setup.config.hops.port(), "starting BFD session");
                self.entries.insert(id, Entry::new(name, path, setup, now));
                self.handle_outputs();
            }
            Err(error @ AddError::Exists(_)) => {
                let status = Status { since: now, trouble: Some(error.to_string().into()), ..Status::default() };
                self.report(Change { session: name, bfd: BfdState::Unknown, status });
            }
        }
    }

    /// Puts all sessions into AdminDown, and answers after the peers had time to react.
    fn leave(&mut self, done: oneshot::Sender<()>) {
        self.is_leaving = true;
        let now = clock::now();
        let up = self.sessions.iter().filter(|(_, session)| session.state() == State::Up);
        let wait = up.filter_map(|(_, session)| session.remote_detection_time()).max().unwrap_or_default();

        for id in self.entries.keys() {
            self.sessions.handle_input(now, *id, Input::Disable);
        }
        self.handle_outputs();

        // A peer that misses the packet detects the silence within a Detection Time.
        // Routers need time to react. FRR informs its BGP daemon through two other processes. If the next ironlb
        // process has a new BGP session by then, FRR ends that session (measured).
        self.leave_until = Some((now + wait.min(LONGEST_LEAVE), done));
    }

    /// Handles at most `batch` datagrams from each socket, so that a flood on one socket does not starve the others.
    fn receive(&mut self, batch: usize) {
        let mut buffer = [0; DATAGRAM_BUFFER];
        for key in Key::ALL {
            for _ in 0..batch {
                let Some(packet) = self.listeners.receive(key, &mut buffer) else { break };
                let datagram = Datagram {
                    port: key.port(),
                    source: packet.source,
                    destination: packet.destination,
                    interface: packet.interface,
                    ttl: packet.ttl,
                    payload: buffer.get(..packet.length).unwrap_or_default(),
                };
                self.sessions.handle_datagram(clock::now(), &datagram);
                self.handle_outputs();
            }
        }
    }

    fn handle_outputs(&mut self) {
        while let Some(notice) = self.sessions.poll_output() {
            match notice {
                Notice::Of(id, output) => self.handle_output(id, output),
                Notice::Dropped(reason) => {
                    trace!(reason = reason.category(), "dropped a BFD packet that belongs to no session")
                }
            }
        }
    }

    fn handle_output(&mut self, id: Discriminator, output: Output) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        match output {
            Output::Send(bytes) => {
                let key = Key::of(&entry.path, &entry.setup);
                // If another BFD daemon has our port, it gets the answers to our packets, and sessions of both would
                // fail.
                if self.listeners.is_open(key) {
                    let port = self.ports.remote(key.port());
                    entry.sender.send(&bytes, &entry.name, id, &entry.path, port, &mut self.sessions);
                }
            }
            Output::Changed { from, to, cause } => {
                entry.record_transition(from, to, cause, clock::now());

                let peer = &*entry.name;
                let address = entry.path.remote;
                // `entry.bfd` is the state that BGP sees. It is not `Down` if an operator has disabled the session.
                let has_failed = from == State::Up && entry.bfd == BfdState::Down;
                let cause = cause.category();
                if has_failed {
                    warn!(peer, %address, %from, %to, cause, "BFD session is down");
                } else if from == State::Up || to == State::Up {
                    info!(peer, %address, %from, %to, cause, "BFD session state changed");
                } else {
                    debug!(peer, %address, %from, %to, cause, "BFD session state changed");
                }
                self.report_status(id);
            }
            Output::PollEnded => self.report_status(id),
            Output::Dropped(reason) => {
                trace!(peer = &*entry.name, reason = reason.category(), "dropped a BFD packet");
            }
        }
    }

    fn check_status(&mut self) {
        let now = clock::now();
        if now < self.next_status_check {
            return;
        }
        self.next_status_check = now + STATUS_INTERVAL;
        let all: Vec<Discriminator> = self.entries.keys().copied().collect();
        for id in all {
            self.report_status(id);
        }
    }

    fn report_status(&mut self, id: Discriminator) {
        let Some(entry) = self.entries.get_mut(&id) else { return };
        let Some(session) = self.sessions.get(id) else { return };
        let listener_trouble = self.listeners.trouble(Key::of(&entry.path, &entry.setup));
        if let Some(change) = entry.take_change(session, listener_trouble) {
            self.report(change);
        }
    }

    fn report(&self, change: Change) {
        let _ = self.changes.send(change);
    }
}

/// The sockets that these sessions need, each with the smallest TTL that one of its sessions accepts.
fn minimum_ttls(sessions: &BTreeMap<String, (Path, Setup)>) -> BTreeMap<Key, u8> {
    let mut ttls = BTreeMap::new();
    for (path, setup) in sessions.values() {
        let smallest = ttls.entry(Key::of(path, setup)).or_insert(u8::MAX);
        *smallest = minimum_ttl(setup).min(*smallest);
    }
    ttls
}

#[cfg(test)]
mod tests {
    use std::net::{Ipv4Addr, UdpSocket};

    use super::super::tests::{TIMEOUT, free_ports};
    use super::*;

    #[test]
    fn a_flood_on_one_socket_does_not_starve_the_next() {
        let (ports, _) = free_ports();
        let waker = Arc::new(Waker::new().unwrap());
        let (commands, changes) = (std::sync::mpsc::channel().1, tokio::sync::mpsc::unbounded_channel().0);
        let mut worker = Worker::new(1, ports, commands, changes, waker.clone());
        let [flooded, quiet, ..] = Key::ALL;
        worker.listeners.set_needed(&[(flooded, 1), (quiet, 1)].into());
        worker.listeners.open_missing(clock::now(), ports);

        let sender = UdpSocket::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        for key in [flooded, flooded, flooded, quiet] {
            sender.send_to(&[0], (Ipv4Addr::LOCALHOST, ports.local(key.port()))).unwrap();
        }
        let [_, quiet_socket, ..] = worker.listeners.sockets();
        assert_eq!(thread::wait([quiet_socket], &waker, Some(TIMEOUT)).unwrap(), [true]);

        worker.receive(2);
        assert!(worker.listeners.receive(quiet, &mut [0; DATAGRAM_BUFFER]).is_none(), "its datagram was not read");
    }
}
