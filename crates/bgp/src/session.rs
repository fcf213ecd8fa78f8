//! The task of one BGP session. It connects the session's state machine, its TCP connections and the supervisor.
//!
//! Each round has the same order: read received bytes, handle reached deadlines, carry out the outputs of the state
//! machine, send bytes. All protocol decisions are in the state machine (`ironlb_bgp_proto::Peer`).

mod report;

use std::collections::{BTreeMap, BTreeSet};
use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::Poll;

use ironlb_bgp_proto::{BfdState, Config, ConnectionId, Input, Negotiated, Output, OwnAddresses, Peer, Stop};
use ironlb_host::clock::{now, sleep_until};
use ironlb_model::{Neighbor, Routes, SentRoute, seeded_fnv};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{AbortHandle, JoinError, JoinSet};

use self::report::Report;
use crate::connection::{Connection, ConnectionState, ReadMode};
use crate::connection_path::{ConnectionPath, QUERY_TIMEOUT, fill};
use crate::connector::{ConnectError, Connector, prepare_accepted};
use crate::status::SharedStatus;
use crate::transport::Transport;
use crate::{Session, bfd};

const READ_BUFFER: usize = 64 * 1024;

/// Batches of routes that are sent before other inputs are handled.
const BATCHES: usize = 16;

/// Incoming connections of one peer that may wait. Chosen: a peer needs one, and a second one while the first is
/// closed.
pub(crate) const INCOMING: usize = 4;

/// The current input from the supervisor. A new value replaces the old one.
#[derive(Debug, Clone)]
pub(crate) struct Wanted {
    pub(crate) setup: Arc<Session>,
    pub(crate) routes: Option<Arc<Routes>>,
    pub(crate) bfd: Option<(BfdState, bfd::Status)>,
    /// If set, the session and its task end, with this reason.
    pub(crate) stop: Option<Stop>,
    /// Set with `stop` if the status of this name is gone, or belongs to another task.
    pub(crate) is_removed: bool,
}

/// A request for the routes that a session has sent. It is dropped if the session is not established.
pub(crate) type SentQuery = oneshot::Sender<Vec<SentRoute>>;

#[derive(Debug)]
pub(crate) struct SessionInputs {
    pub(crate) wanted: watch::Receiver<Wanted>,
    pub(crate) incoming: mpsc::Receiver<TcpStream>,
    pub(crate) addresses: watch::Receiver<u64>,
    pub(crate) queries: mpsc::UnboundedReceiver<SentQuery>,
}

#[derive(Debug, Clone)]
pub(crate) struct SessionOutputs {
    pub(crate) shared: Arc<SharedStatus>,
    pub(crate) found: mpsc::UnboundedSender<(Arc<str>, SocketAddr)>,
}

enum JobResult {
    Connected(ConnectionId, Result<(TcpStream, ConnectionPath), ConnectError>),
    Accepted(Transport, std::io::Result<(TcpStream, ConnectionPath)>),
    PathFound(ConnectionId, ConnectionPath),
    PathRetried(ConnectionId, ConnectionPath),
    LinkLost(ConnectionId),
}

enum Wakeup {
    WantedChanged,
    SupervisorEnded,
    Incoming(Option<TcpStream>),
    JobEnded(JobResult),
    AddressesChanged,
    Ready,
    Due,
}

struct Task {
    peer: Peer,
    setup: Arc<Session>,
    transport: Transport,
    routes: Option<Arc<Routes>>,
    bfd: BfdState,
    own: OwnAddresses,
    connections: BTreeMap<ConnectionId, Connection>,
    established: Option<ConnectionId>,
    /// Connections with a running retry of the kernel query.
    path_retries: BTreeSet<ConnectionId>,
    jobs: JoinSet<JobResult>,
    connecting: BTreeMap<ConnectionId, AbortHandle>,
    accepting: usize,
    closing: JoinSet<()>,
    buffer: Vec<u8>,
    found: mpsc::UnboundedSender<(Arc<str>, SocketAddr)>,
    report: Report,
}

pub(crate) async fn run(
    name: Arc<str>,
    seed: u64,
    restarted: bool,
    mut inputs: SessionInputs,
    outputs: SessionOutputs,
) {
    let first = inputs.wanted.borrow_and_update().clone();
    let mut task = Task::new(name, seed, restarted, &first, outputs);
    task.start();

    let mut is_wanted = task.apply(first);
    while is_wanted {
        task.run_once();
        match task.wait(&mut inputs).await {
            Wakeup::WantedChanged => {
                let wanted = inputs.wanted.borrow_and_update().clone();
                is_wanted = task.apply(wanted);
            }
            Wakeup::SupervisorEnded => return,
            Wakeup::Incoming(Some(stream)) => task.accept(stream),
            Wakeup::Incoming(None) | Wakeup::Ready | Wakeup::Due => {}
            Wakeup::JobEnded(result) => task.handle_result(result),
            Wakeup::AddressesChanged => task.find_paths_again(),
        }
    }

    // Send the last NOTIFICATION, and wait until the connections are closed.
    task.run_once();
    while task.closing.join_next().await.is_some() {}
}

impl Task {
    fn new(name: Arc<str>, seed: u64, restarted: bool, wanted: &Wanted, outputs: SessionOutputs) -> Self {
        let setup = Arc::clone(&wanted.setup);
        Self {
            peer: Peer::new(setup.config.clone(), seed, restarted),
            transport: Transport::of(&setup),
            setup,
            routes: None,
            bfd: BfdState::Unknown,
            own: OwnAddresses::default(),
            connections: BTreeMap::new(),
            established: None,
            path_retries: BTreeSet::new(),
            jobs: JoinSet::new(),
            connecting: BTreeMap::new(),
            accepting: 0,
            closing: JoinSet::new(),
            buffer: vec![0; READ_BUFFER],
            found: outputs.found,
            report: Report::new(name, outputs.shared),
        }
    }

    fn start(&mut self) {
        if self.setup.admin_down.is_none() {
            self.input(Input::Start);
        }
        self.report.set_own_addresses(self.own_addresses());
    }

    fn input(&mut self, input: Input) {
        self.peer.handle_input(now(), input);
    }

    /// Applies the input from the supervisor. Returns false if the session must end.
    fn apply(&mut self, wanted: Wanted) -> bool {
        let bfd_state = wanted.bfd.as_ref().map_or(BfdState::Unknown, |(state, _)| *state);
        if self.bfd != bfd_state {
            self.bfd = bfd_state;
            self.input(Input::Bfd(bfd_state));
        }
        self.report.set_bfd_status(wanted.bfd.map(|(_, status)| status));

        // A stop comes before an edit, because an edit may close the connection without the Cease of the stop.
        if let Some(stop) = wanted.stop {
            if wanted.is_removed {
                self.report.stop_reporting();
            }
            self.input(Input::Stop(stop));
            return false;
        }

        self.configure(wanted.setup);

        if let Some(routes) = wanted.routes
            && self.routes.as_ref().is_none_or(|known| !Arc::ptr_eq(known, &routes))
        {
            self.input(Input::Desired(Arc::clone(&routes)));
            self.routes = Some(routes);
        }
        true
    }

    fn configure(&mut self, setup: Arc<Session>) {
        if setup == self.setup {
            return;
        }
        let before = std::mem::replace(&mut self.setup, setup);
        self.transport = Transport::of(&self.setup);

        // As in `apply`, the stop comes first.
        if let (None, Some(text)) = (&before.admin_down, &self.setup.admin_down) {
            self.input(Input::Stop(Stop::Shutdown(text.clone())));
        }

        let machine = self.machine_config();
        if machine != *self.peer.config() {
            self.input(Input::Configure(Box::new(machine)));
            // Close the connection of the old configuration before the state machine opens a new one.
            self.handle_outputs();
        }
        self.report.set_own_addresses(self.own_addresses());

        match (&before.admin_down, &self.setup.admin_down) {
            (Some(_), None) => self.input(Input::Start),
            (None, None) if needs_new_connection(&before, &self.setup) => self.input(Input::Reconnect),
            _ => {}
        }
    }

    fn own_addresses(&self) -> OwnAddresses {
        fill(self.setup.config.own, self.own)
    }

    fn machine_config(&self) -> Config {
        Config { own: self.own_addresses(), ..self.setup.config.clone() }
    }

    fn use_path(&mut self, path: &ConnectionPath) {
        self.own = path.own;
        // An unnumbered peer has no address in this end's IPv4 subnet. If the peer accepts IPv6 next hops for IPv4
        // routes, it gets them.
        let takes_ipv6 = self.peer.negotiated().is_some_and(|negotiated| negotiated.extended_next_hop);
        if takes_ipv6 && matches!(self.setup.neighbor, Neighbor::Interface(_)) {
            self.own.ipv4 = None;
        }

        let machine = self.machine_config();
        if machine != *self.peer.config() {
            self.input(Input::Configure(Box::new(machine)));
        }
        self.report.set_path(path, self.own_addresses());
    }

    fn accept(&mut self, stream: TcpStream) {
        if self.accepting >= INCOMING {
            return;
        }
        self.accepting += 1;
        let transport = self.transport.clone();
        self.jobs.spawn(async move {
            let accepted = prepare_accepted(stream, &transport).await;
            JobResult::Accepted(transport, accepted)
        });
    }

    fn handle_result(&mut self, result: JobResult) {
        match result {
            JobResult::Connected(id, outcome) => self.finish_connect(id, outcome),
            JobResult::Accepted(transport, outcome) => self.finish_accept(&transport, outcome),
            JobResult::LinkLost(id) => self.input(Input::LinkDown(id)),
            JobResult::PathFound(id, path) => self.update_path(id, path),
            JobResult::PathRetried(id, path) => {
                self.path_retries.remove(&id);
                self.update_path(id, path);
            }
        }
    }

    fn finish_connect(&mut self, id: ConnectionId, outcome: Result<(TcpStream, ConnectionPath), ConnectError>) {
        let attempt = self.connecting.remove(&id);
        if attempt.is_none() {
            // The state machine has closed this connection meanwhile.
            return;
        }

        match outcome {
            Ok((stream, path)) => {
                self.add_connection(id, stream, path);
                self.input(Input::Connected(id));
            }
            Err(error) => {
                self.report.on_connect_error(&error);
                self.input(Input::Closed(id));
            }
        }
    }

    fn finish_accept(&mut self, transport: &Transport, outcome: std::io::Result<(TcpStream, ConnectionPath)>) {
        self.accepting = self.accepting.saturating_sub(1);
        match outcome {
            Ok((stream, path)) if *transport == self.transport => {
                let id = self.peer.next_connection();
                self.add_connection(id, stream, path);
                self.input(Input::Accepted(id));
            }
            // The transport options have changed meanwhile, so this connection is dropped.
            Ok(_) => {}
            Err(error) => self.report.on_accept_error(&error),
        }
    }

    fn update_path(&mut self, id: ConnectionId, found: ConnectionPath) {
        let Some(connection) = self.connections.get_mut(&id) else { return };
        let path = found.or_earlier(&connection.path);
        if connection.path != path {
            connection.path = path.clone();
            self.use_path(&path);
        }
        self.retry_unknown_path(id);
    }

    fn add_connection(&mut self, id: ConnectionId, stream: TcpStream, path: ConnectionPath) {
        if matches!(self.setup.neighbor, Neighbor::Interface(_)) {
            let _ = self.found.send((self.report.name(), path.remote));
        }
        if self.established.is_none() {
            self.report.on_connected();
            self.use_path(&path);
        }

        if !path.is_known() {
            tracing::warn!(
                peer = &*self.report.name(),
                address = %path.remote,
                "the interface of the connection is not known yet; delaying routes that need its addresses as next hop"
            );
        }

        self.connections.insert(id, Connection::new(stream, path));
        self.retry_unknown_path(id);
    }

    /// Repeats the kernel query until the interface is known. Without the addresses of the interface, some routes have
    /// no next hop.
    fn retry_unknown_path(&mut self, id: ConnectionId) {
        let Some(connection) = self.connections.get(&id) else { return };
        if connection.path.is_known() || self.path_retries.contains(&id) {
            return;
        }

        self.path_retries.insert(id);
        let ConnectionPath { local, remote, .. } = connection.path;
        self.jobs.spawn(async move {
            tokio::time::sleep(QUERY_TIMEOUT).await;
            JobResult::PathRetried(id, ConnectionPath::find(local, remote).await)
        });
    }

    fn find_paths_again(&mut self) {
        for (&id, connection) in &self.connections {
            let path = connection.path.clone();
            self.jobs.spawn(async move {
                if path.has_lost_link().await {
                    JobResult::LinkLost(id)
                } else {
                    JobResult::PathFound(id, ConnectionPath::find(path.local, path.remote).await)
                }
            });
        }
    }

    fn run_once(&mut self) {
        self.receive(ReadMode::IfReady);

        if self.peer.poll_timeout().is_some_and(|at| at <= now()) {
            // Handle received data before timers. If this process was delayed, the peer may have sent in time.
            while let Some(ended) = self.jobs.try_join_next() {
                if let Some(result) = result_of(ended) {
                    self.handle_result(result);
                }
            }
            self.receive(ReadMode::Direct);
            self.handle_outputs();
            self.peer.handle_timeout(now());
        }

        self.send_routes();
        self.report.publish_if_due(&self.peer);
    }

    fn receive(&mut self, mode: ReadMode) {
        let mut ended = Vec::new();
        for (id, connection) in &mut self.connections {
            let state = connection.read(&mut self.buffer, mode, |bytes| {
                self.peer.handle_input(now(), Input::Received(*id, bytes.to_vec()));
            });
            match state {
                ConnectionState::Open => {}
                ConnectionState::Closed => ended.push((*id, None)),
                ConnectionState::Broken(error) => ended.push((*id, Some(error))),
            }
        }

        for (id, error) in ended {
            self.handle_outputs();
            self.on_connection_lost(id, error);
        }
    }

    fn on_connection_lost(&mut self, id: ConnectionId, error: Option<std::io::Error>) {
        // The state machine may have closed this connection meanwhile.
        let Some(connection) = self.remove_connection(id) else { return };
        drop(connection);
        self.report.on_connection_lost(error.as_ref());
        self.input(Input::Closed(id));
    }

    fn remove_connection(&mut self, id: ConnectionId) -> Option<Connection> {
        let connection = self.connections.remove(&id)?;
        if self.established == Some(id) {
            self.established = None;
        }
        Some(connection)
    }

    fn established_connection(&self) -> Option<&Connection> {
        self.connections.get(&self.established?)
    }

    fn queue_bytes(&mut self, id: ConnectionId, bytes: &[u8]) {
        if let Some(connection) = self.connections.get_mut(&id) {
            self.report.log_sent(bytes);
            connection.push(bytes);
        }
    }

    /// [`Peer`] requires that its outputs are handled before and after [`Peer::poll_update`].
    fn send_routes(&mut self) {
        for _ in 0..BATCHES {
            self.handle_outputs();
            while self.established_connection().is_some_and(Connection::has_room) {
                let Some((id, bytes)) = self.peer.poll_update(now()) else { break };
                self.queue_bytes(id, &bytes);
            }
            self.handle_outputs();

            let has_sent = self.send_queued_bytes();
            if !has_sent {
                break;
            }
        }
        self.handle_outputs();
    }

    /// True if the kernel took some bytes.
    fn send_queued_bytes(&mut self) -> bool {
        let mut sent_on = Vec::new();
        let mut broken = Vec::new();
        for (id, connection) in &mut self.connections {
            match connection.send() {
                Ok(true) => sent_on.push(*id),
                Ok(false) => {}
                Err(error) => broken.push((*id, error)),
            }
        }

        for id in &sent_on {
            self.input(Input::Sent(*id));
        }

        for (id, error) in broken {
            // The peer may have sent a NOTIFICATION with the reason before it closed the connection.
            if let Some(connection) = self.connections.get_mut(&id) {
                connection.read(&mut self.buffer, ReadMode::Direct, |bytes| {
                    self.peer.handle_input(now(), Input::Received(id, bytes.to_vec()));
                });
            }
            self.handle_outputs();
            self.on_connection_lost(id, Some(error));
        }
        !sent_on.is_empty()
    }

    fn handle_outputs(&mut self) {
        while let Some(output) = self.peer.poll_output() {
            match output {
                Output::Connect(id) => self.start_connect(id),
                Output::Write(id, bytes) => self.queue_bytes(id, &bytes),
                Output::Close(id) => self.close_connection(id),
                Output::State { from, to } => self.report.on_state_change(from, to),
                Output::Up(negotiated) => self.on_established(&negotiated),
                Output::Down(down) => self.report.on_down(&down),
                Output::Notice(notice) => self.report.log_notice(&notice),
            }
        }
    }

    fn start_connect(&mut self, id: ConnectionId) {
        let connector = Connector::of(&self.setup);
        self.report.on_connect_attempt(connector.source(), connector.address());
        let job = self.jobs.spawn(async move { JobResult::Connected(id, connector.connect().await) });
        self.connecting.insert(id, job);
    }

    fn close_connection(&mut self, id: ConnectionId) {
        if let Some(job) = self.connecting.remove(&id) {
            job.abort();
        }
        if let Some(connection) = self.remove_connection(id) {
            self.closing.spawn(connection.close());
        }
    }

    fn on_established(&mut self, negotiated: &Arc<Negotiated>) {
        // After a collision, the state machine has closed the other connection before this output.
        self.established = self.connections.keys().next().copied();
        if let Some(connection) = self.established_connection() {
            if negotiated.hold_time.is_none() {
                connection.enable_keepalive();
            }
            let path = connection.path.clone();
            self.use_path(&path);
        }
        self.report.on_up(negotiated, self.peer.established_at());
    }

    async fn wait(&mut self, inputs: &mut SessionInputs) -> Wakeup {
        let due = [self.peer.poll_timeout(), self.report.next_update()].into_iter().flatten().min();
        let has_routes = self.established.is_some() && !self.peer.rib_out().is_drained();
        let with_routes = if has_routes { self.established } else { None };

        loop {
            tokio::select! {
                changed = inputs.wanted.changed() => return match changed {
                    Ok(()) => Wakeup::WantedChanged,
                    Err(_) => Wakeup::SupervisorEnded,
                },
                stream = inputs.incoming.recv(), if !inputs.incoming.is_closed() => return Wakeup::Incoming(stream),
                Some(ended) = self.jobs.join_next() => if let Some(result) = result_of(ended) {
                    return Wakeup::JobEnded(result);
                },
                Some(_) = self.closing.join_next() => {}
                Some(query) = inputs.queries.recv() => if let Some(routes) = self.peer.rib_out().sent() {
                    let _ = query.send(routes);
                },
                Ok(()) = inputs.addresses.changed() => return Wakeup::AddressesChanged,
                () = ready(&self.connections, with_routes) => return Wakeup::Ready,
                () = sleep_until(due) => return Wakeup::Due,
            }
        }
    }
}

/// Returns `None` for a canceled task.
fn result_of(ended: Result<JobResult, JoinError>) -> Option<JobResult> {
    match ended {
        Ok(result) => Some(result),
        Err(error) if error.is_cancelled() => None,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}

/// Returns when a connection has received bytes or can send waiting bytes.
async fn ready(connections: &BTreeMap<ConnectionId, Connection>, with_routes: Option<ConnectionId>) {
    poll_fn(|context| {
        // Poll all connections, so that each of them can wake this task.
        let mut is_ready = false;
        for (id, connection) in connections {
            is_ready |= connection.poll_ready(context, with_routes == Some(*id)).is_ready();
        }
        if is_ready { Poll::Ready(()) } else { Poll::Pending }
    })
    .await;
}

/// True if the socket options changed. For another neighbor, port or local address, the supervisor starts a new task.
fn needs_new_connection(before: &Session, after: &Session) -> bool {
    Transport::of(before) != Transport::of(after)
}

pub(crate) fn seed_of(name: &str, seed: u64) -> u64 {
    // The hash makes the seeds of similar names very different.
    seeded_fnv(seed, name.bytes())
}
