//! The supervisor task: starts and ends sessions and listeners by the configuration, and passes each session its part.

mod bfd_sessions;
mod listeners;

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_bgp_proto::{BfdState, Stop};
use ironlb_host::clock::now;
use ironlb_host::essential_task;
use ironlb_host::interfaces::count_changes;
use ironlb_model::Routes;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{Id, JoinError, JoinSet};
use tracing::{error, info, warn};

use self::bfd_sessions::BfdSessions;
use self::listeners::Listeners;
use crate::session::{self, INCOMING, SentQuery, SessionInputs, SessionOutputs, Wanted, seed_of};
use crate::status::{SessionStatus, SharedStatus, Status};
use crate::{Leave, Session, Setup, bfd, neighbor};

/// Shortest time between two log lines about refused connections, and between two status updates for them.
const REFUSAL_LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Time limit for the end of all BGP sessions. Each connection has one second to send its last message. BFD ends
/// afterwards, within a second.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(3);

/// Delay before a session restarts after a panic of its task. Chosen: a repeated panic then does not flood the log.
const RESTART_DELAY: Duration = Duration::from_secs(5);

/// Delay of the next session after an edit that ends BFD. The old connection has one second to close. The router then
/// gets one second to react to the end of BFD, as during a restart.
const BFD_END_DELAY: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub(crate) enum SupervisorCommand {
    Configure(Setup),
    Advertise(String, Arc<Routes>),
    Sent(String, SentQuery),
    Leave(Leave, oneshot::Sender<()>),
}

#[derive(Debug)]
struct Running {
    task: Id,
    wanted: watch::Sender<Wanted>,
    incoming: mpsc::Sender<TcpStream>,
    queries: mpsc::UnboundedSender<SentQuery>,
    /// The router of an unnumbered session.
    found: Option<SocketAddr>,
}

impl Running {
    fn configure(&self, setup: Arc<Session>) {
        self.wanted.send_if_modified(|wanted| {
            let is_new = wanted.setup != setup;
            wanted.setup = setup;
            is_new
        });
    }
}

#[derive(Debug)]
pub(crate) struct Supervisor {
    shared: Arc<SharedStatus>,
    seed: u64,
    /// True if peers may still have routes from before this process started.
    restarted: bool,
    current: Setup,
    running: BTreeMap<String, Running>,
    /// The tasks of removed sessions, which need a second at most. Their BFD sessions still run.
    closing: BTreeMap<Id, String>,
    routes: BTreeMap<String, Arc<Routes>>,
    tasks: JoinSet<()>,
    listeners: Listeners,
    bfd: BfdSessions,
    outputs: SessionOutputs,
    addresses: watch::Receiver<u64>,
    refusal_logged_at: Option<ironlb_model::Timestamp>,
    unlogged_refusals: u64,
}

pub(crate) async fn supervise(
    mut commands: mpsc::UnboundedReceiver<SupervisorCommand>,
    shared: Arc<SharedStatus>,
    seed: u64,
    mut restarted: bool,
) {
    while let Some(done) = run(&mut commands, Arc::clone(&shared), seed, restarted).await {
        shared.update(|status| std::mem::take(status) != Status::default());
        restarted = true;
        let _ = done.send(());
    }
}

/// Runs the sessions until they have ended by [`SupervisorCommand::Leave`]. `None` if no further command can come.
async fn run(
    commands: &mut mpsc::UnboundedReceiver<SupervisorCommand>,
    shared: Arc<SharedStatus>,
    seed: u64,
    restarted: bool,
) -> Option<oneshot::Sender<()>> {
    let (accepted, mut incoming) = mpsc::channel(INCOMING * 4);
    let (found, mut found_routers) = mpsc::unbounded_channel();
    let (changes, mut addresses) = watch::channel(0);
    // The set aborts its task when this function returns.
    let mut interface_watcher = JoinSet::new();
    interface_watcher.spawn(essential_task("BGP address watch", count_changes(changes)));

    let outputs = SessionOutputs { shared, found };
    let mut supervisor = Supervisor::new(seed, restarted, addresses.clone(), accepted, outputs);
    loop {
        tokio::select! {
            command = commands.recv() => match command {
                Some(SupervisorCommand::Configure(setup)) => supervisor.configure(setup),
                Some(SupervisorCommand::Advertise(session, routes)) => supervisor.advertise(session, routes),
                Some(SupervisorCommand::Sent(session, query)) => {
                    if let Some(running) = supervisor.running.get(&session) {
                        let _ = running.queries.send(query);
                    }
                }
                Some(SupervisorCommand::Leave(how, done)) => {
                    supervisor.leave(how).await;
                    return Some(done);
                }
                None => return None,
            },
            Some(stream) = incoming.recv() => supervisor.dispatch_connection(stream),
            Some((name, address)) = found_routers.recv() => supervisor.on_router_found(&name, address),
            Some(ended) = supervisor.tasks.join_next_with_id() => supervisor.on_task_ended(ended),
            change = supervisor.bfd.changed() => supervisor.on_bfd_change(change),
            Ok(()) = addresses.changed() => supervisor.update_keys_and_bfd(),
        }
    }
}

/// `None` if the task of the session can apply the change. Otherwise it ends, and `after` gets a new task.
fn reason_to_end(before: &Session, after: Option<&Session>, status: Option<&SessionStatus>) -> Option<Stop> {
    let Some(after) = after.filter(|after| has_same_ends(before, after, status)) else {
        return Some(Stop::Deconfigured);
    };
    // A shutdown also ends BFD, which must wait for the Cease. The end of the task shows that the Cease was sent.
    if let (Some(_), None, Some(text)) = (&before.bfd, &before.admin_down, &after.admin_down) {
        return Some(Stop::Shutdown(text.clone()));
    }

    // Routers take the end of BFD for a failure, unless a graceful restart has begun: see `Leave::ForRestart`.
    let negotiated = status.and_then(|status| status.negotiated.as_ref());
    let can_restart = negotiated.is_some_and(|negotiated| negotiated.graceful_restart.is_some());
    let bfd = status.and_then(|status| status.bfd.as_ref());
    let is_bfd_up = bfd.is_some_and(|bfd| bfd.state == ironlb_bfd_proto::State::Up);
    let ends_bfd = is_bfd_up && !has_same_bfd_session(before, after);
    (ends_bfd && can_restart && before.config.keeps_routes(&after.config)).then_some(Stop::Quiet)
}

/// True if the same router sees the same neighbor. Otherwise the next session does not replace the routes of this one.
fn has_same_ends(before: &Session, after: &Session, status: Option<&SessionStatus>) -> bool {
    let local = status.and_then(|status| status.local).map(|local| local.ip().to_canonical());
    let has_same_source = after.source == before.source || after.source.is_some_and(|source| Some(source) == local);
    after.neighbor == before.neighbor && after.port == before.port && has_same_source
}

/// True if the BFD session with one neighbor survives the change. New intervals need no new session.
fn has_same_bfd_session(before: &Session, after: &Session) -> bool {
    let port = |session: &Session| session.bfd.as_ref().map(|bfd| bfd.config.hops.port());
    port(before) == port(after) && before.source == after.source
}

impl Supervisor {
    fn new(
        seed: u64,
        restarted: bool,
        addresses: watch::Receiver<u64>,
        accepted: mpsc::Sender<TcpStream>,
        outputs: SessionOutputs,
    ) -> Self {
        Self {
            shared: Arc::clone(&outputs.shared),
            seed,
            restarted,
            current: Setup::default(),
            running: BTreeMap::new(),
            closing: BTreeMap::new(),
            routes: BTreeMap::new(),
            tasks: JoinSet::new(),
            listeners: Listeners::new(accepted, Arc::clone(&outputs.shared)),
            bfd: BfdSessions::new(seed_of("bfd", seed)),
            outputs,
            addresses,
            refusal_logged_at: None,
            unlogged_refusals: 0,
        }
    }

    fn configure(&mut self, setup: Setup) {
        if setup == self.current {
            return;
        }

        let before = std::mem::replace(&mut self.current, setup);
        let status = self.shared.read();
        let mut restarting = BTreeSet::new();
        for (name, session) in &before.sessions {
            if let Some(stop) = reason_to_end(session, self.current.sessions.get(name), status.sessions.get(name)) {
                if stop == Stop::Quiet {
                    restarting.insert(name);
                }
                self.end_session(name, stop);
            }
        }

        for (name, session) in self.current.sessions.clone() {
            let setup = Arc::new(session);
            match self.running.get(&name) {
                Some(running) => running.configure(setup),
                None if restarting.contains(&name) => self.start_session(&name, setup, BFD_END_DELAY, true),
                None => self.start_session(&name, setup, Duration::ZERO, self.restarted),
            }
        }
        if !self.current.sessions.is_empty() {
            // Peers of sessions that are configured later have no old routes.
            self.restarted = false;
        }

        // Only removed sessions lose their routes, because routes may arrive before the configuration of their session.
        self.routes.retain(|name, _| self.current.sessions.contains_key(name) || !before.sessions.contains_key(name));
        self.listeners.listen(self.current.listener.as_ref());
        self.update_keys_and_bfd();
    }

    fn start_session(&mut self, name: &str, setup: Arc<Session>, delay: Duration, restarted: bool) {
        let session_name: Arc<str> = name.into();
        let first = Wanted { setup, routes: self.routes.get(name).cloned(), bfd: None, stop: None, is_removed: false };
        let (wanted, receiver) = watch::channel(first);
        let (incoming, incoming_receiver) = mpsc::channel(INCOMING);
        let (queries, query_receiver) = mpsc::unbounded_channel();
        let addresses = self.addresses.clone();
        let mut inputs =
            SessionInputs { wanted: receiver, incoming: incoming_receiver, addresses, queries: query_receiver };

        let seed = seed_of(name, self.seed);
        let outputs = self.outputs.clone();
        let task = self.tasks.spawn(async move {
            if !delay.is_zero() {
                // A connection that waited here would collide with our own. A router can take the later one for another
                // restart, and then removes the stale routes (RFC 4724 §4.2).
                let refuse = async { while inputs.incoming.recv().await.is_some() {} };
                let _ = tokio::time::timeout(delay, refuse).await;
            }
            session::run(session_name, seed, restarted, inputs, outputs).await;
        });

        let running = Running { task: task.id(), wanted, incoming, queries, found: None };
        self.running.insert(name.to_owned(), running);
        self.shared.update(|status| {
            let first = status.first_of(name, now());
            status.sessions.insert(name.to_owned(), first).is_none()
        });
    }

    fn end_session(&mut self, name: &str, stop: Stop) {
        let is_reconnecting = stop == Stop::Quiet;
        if let Some(running) = self.running.remove(name) {
            running.wanted.send_modify(|wanted| {
                wanted.stop = Some(stop);
                wanted.is_removed = true;
            });
            self.closing.insert(running.task, name.to_owned());
            info!(peer = name, "session was removed, replaced or shut down in the configuration; closing it");
        }
        self.shared.update(|status| {
            let before = if is_reconnecting {
                status.sessions.insert(name.to_owned(), SessionStatus { is_reconnecting, ..SessionStatus::new(now()) })
            } else {
                status.sessions.remove(name)
            };
            before.is_some()
        });
    }

    fn advertise(&mut self, session: String, routes: Arc<Routes>) {
        if let Some(running) = self.running.get(&session) {
            running.wanted.send_modify(|wanted| wanted.routes = Some(Arc::clone(&routes)));
        }
        self.routes.insert(session, routes);
    }

    fn dispatch_connection(&mut self, stream: TcpStream) {
        let Ok(local) = stream.local_addr() else { return };
        let Ok(remote) = stream.peer_addr() else { return };
        let Some(running) = self.find_session(local, remote) else {
            drop(stream);
            self.count_refusal(remote);
            return;
        };

        let queued = running.incoming.try_send(stream);
        if queued.is_err() {
            // The queue of the session is full. The peer will connect again.
            warn!(address = %remote, "too many connections from this peer; closing the new one");
        }
    }

    /// A session with a configured source address takes precedence over a session without one.
    fn find_session(&self, local: SocketAddr, remote: SocketAddr) -> Option<&Running> {
        let (name, _) = self
            .current
            .sessions
            .iter()
            .filter(|(_, session)| neighbor::is_from(&session.neighbor, remote))
            .filter(|(_, session)| session.source.is_none_or(|source| source == local.ip()))
            .max_by_key(|(_, session)| session.source.is_some())?;
        self.running.get(name)
    }

    fn count_refusal(&mut self, remote: SocketAddr) {
        self.unlogged_refusals += 1;
        let should_log = self.refusal_logged_at.is_none_or(|at| now().since(at) >= REFUSAL_LOG_INTERVAL);
        // Readers are not woken for every refusal, because a peer may connect a thousand times a second.
        self.shared.update(|status| {
            status.listener.refused += 1;
            should_log
        });
        if should_log {
            let count = std::mem::take(&mut self.unlogged_refusals);
            info!(address = %remote, count, "closed connections from peers that are not configured");
            self.refusal_logged_at = Some(now());
        }
    }

    fn on_router_found(&mut self, name: &str, address: SocketAddr) {
        if let Some(running) = self.running.get_mut(name).filter(|running| running.found != Some(address)) {
            info!(peer = name, %address, "found the router of an unnumbered session");
            running.found = Some(address);
            self.update_keys_and_bfd();
        }
    }

    fn update_keys_and_bfd(&mut self) {
        let found = |name: &str| self.running.get(name).and_then(|running| running.found);
        self.listeners.set_keys(&self.current, found);

        // The Cease of a removed session must arrive first. Otherwise BIRD with `bfd graceful` keeps its routes for the
        // restart time.
        if !self.closing.is_empty() {
            return;
        }
        let removed = self.bfd.set(&self.current, found);
        for name in removed {
            self.set_bfd(&name, None);
        }
    }

    fn on_bfd_change(&self, change: bfd::Change) {
        // A BFD session reports its own end. By then, the BGP session of this name may have no BFD, or another
        // neighbor.
        if !self.bfd.has(&change.session) || self.closing.values().any(|name| **name == *change.session) {
            return;
        }
        self.set_bfd(&change.session, Some((change.bfd, change.status)));
    }

    fn set_bfd(&self, name: &str, bfd: Option<(BfdState, bfd::Status)>) {
        if let Some(running) = self.running.get(name) {
            running.wanted.send_if_modified(|wanted| {
                let is_new = wanted.bfd != bfd;
                wanted.bfd = bfd;
                is_new
            });
        }
    }

    fn on_task_ended(&mut self, ended: Result<(Id, ()), JoinError>) {
        let id = match &ended {
            Ok((id, ())) => *id,
            Err(error) => error.id(),
        };
        if let Some(name) = self.closing.remove(&id) {
            self.bfd.end(&name);
            self.update_keys_and_bfd();
            return;
        }

        // No other task ends, except by a bug.
        let running = self.running.iter().find(|(_, running)| running.task == id);
        let Some(name) = running.map(|(name, _)| name.clone()) else { return };
        let Some(setup) = self.current.sessions.get(&name).cloned() else { return };
        let error = ended.err().map(tracing::field::display);
        error!(
            peer = name,
            error,
            retry_in = ?RESTART_DELAY,
            "session task failed because of a bug in ironlb; restarting it"
        );
        self.restart_session(&name, setup);
    }

    fn restart_session(&mut self, name: &str, setup: Session) {
        let Some(failed) = self.running.remove(name) else { return };

        // With graceful restart, the peer may still have the routes of the ended task.
        let restarted = true;
        self.start_session(name, Arc::new(setup), RESTART_DELAY, restarted);
        self.shared.update(|status| match status.sessions.get_mut(name) {
            Some(session) => {
                session.trouble =
                    Some("the session failed because of a bug in ironlb and is being restarted".to_owned());
                true
            }
            None => false,
        });

        // BFD keeps running and reports only changes, so the new task gets the last state.
        self.set_bfd(name, failed.wanted.borrow().bfd.clone());
        if let Some(running) = self.running.get_mut(name) {
            running.found = failed.found;
        }
    }

    async fn leave(mut self, how: Leave) {
        self.listeners.listen(None);

        let stop = match how {
            Leave::ForRestart => {
                info!("closing all sessions for a restart; routers with graceful restart keep the routes");
                Stop::Quiet
            }
            Leave::ForGood => {
                info!("closing all sessions because this node is being drained; routers remove the routes");
                Stop::Shutdown("the node is being drained".to_owned())
            }
        };
        for running in self.running.values() {
            running.wanted.send_modify(|wanted| wanted.stop = Some(stop.clone()));
        }

        let all = async { while self.tasks.join_next().await.is_some() {} };
        if tokio::time::timeout(LEAVE_TIMEOUT, all).await.is_err() {
            warn!(timeout = ?LEAVE_TIMEOUT, "some sessions did not end in time; stopping without them");
        }

        // BFD ends last, because the routers must start graceful restart first: see `Leave::ForRestart`.
        self.bfd.admin_down().await;
        // This closes the BFD sockets, so that the next process can open them.
        self.bfd.forget();
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::num::NonZeroU8;

    use ironlb_bgp_proto::{Config, RestartConfig, RouterId, negotiate};
    use ironlb_model::{Asn, Neighbor};

    use super::*;

    #[test]
    fn edit_ends_the_task_if_an_address_or_the_bfd_session_changes() {
        const LOCAL: Ipv4Addr = Ipv4Addr::new(192, 0, 2, 10);
        let asn = |number| Asn::new(number).unwrap();
        let mut config = Config::new(asn(65001), asn(65002), RouterId::new(LOCAL).unwrap());
        config.graceful_restart = RestartConfig::new(30, false);
        let theirs = Config { local_as: asn(65002), ..config.clone() }.open(false);
        let status = SessionStatus {
            negotiated: Some(Arc::new(negotiate(&config, &theirs).unwrap())),
            local: Some((LOCAL, 40_000).into()),
            bfd: Some(bfd::Status { state: ironlb_bfd_proto::State::Up, ..bfd::Status::default() }),
            ..SessionStatus::new(now())
        };
        let interval = ironlb_bfd_proto::Interval::from_millis(300).unwrap();
        let bfd = Some(bfd::Setup { config: ironlb_bfd_proto::Config::single_hop(interval, NonZeroU8::MIN) });
        let before = Session { bfd, ..Session::new(config, Neighbor::Address([192, 0, 2, 1].into())) };

        type Edit = fn(&mut Session);
        let rows: [(&str, Edit, Option<Stop>); 6] = [
            ("password", |after| after.password = Some("new".into()), None),
            ("port", |after| after.port += 1, Some(Stop::Deconfigured)),
            ("another source", |after| after.source = Some([192, 0, 2, 11].into()), Some(Stop::Deconfigured)),
            ("the source in use", |after| after.source = Some(LOCAL.into()), Some(Stop::Quiet)),
            ("no BFD", |after| after.bfd = None, Some(Stop::Quiet)),
            ("no BFD and no restart", |after| (after.bfd, after.config.graceful_restart) = (None, None), None),
        ];
        for (what, edit, stop) in rows {
            let mut after = before.clone();
            edit(&mut after);
            assert_eq!(reason_to_end(&before, Some(&after), Some(&status)), stop, "{what}");
        }

        let without_bfd = Session { bfd: None, ..before.clone() };
        let never_up = SessionStatus { bfd: Some(bfd::Status::default()), ..status };
        assert_eq!(reason_to_end(&before, Some(&without_bfd), Some(&never_up)), None);
    }

    #[tokio::test]
    async fn session_that_restarts_after_a_bug_keeps_its_router_and_bfd_state() {
        let outputs = SessionOutputs { shared: Arc::new(SharedStatus::new()), found: mpsc::unbounded_channel().0 };
        let mut supervisor = Supervisor::new(1, false, watch::channel(0).1, mpsc::channel(1).0, outputs);
        let asn = Asn::new(65001).unwrap();
        let config = Config::new(asn, asn, RouterId::new(Ipv4Addr::LOCALHOST).unwrap());
        let session = Session::new(config, Neighbor::Interface("lo".into()));
        supervisor.configure(Setup { sessions: [("router".to_owned(), session)].into(), ..Setup::default() });

        let router = "[fe80::1%1]:179".parse().unwrap();
        let bfd = Some((BfdState::Up, bfd::Status::default()));
        supervisor.on_router_found("router", router);
        supervisor.set_bfd("router", bfd.clone());

        supervisor.tasks.abort_all();
        let ended = supervisor.tasks.join_next_with_id().await.unwrap();
        supervisor.on_task_ended(ended);

        assert_eq!(supervisor.tasks.len(), 1);
        let restarted = &supervisor.running["router"];
        assert_eq!(restarted.wanted.borrow().bfd, bfd);
        assert_eq!(restarted.found, Some(router));
    }
}
