//! The loop around the state machine: passes its inputs, and applies its outputs. It runs in the thread of the hellos,
//! and gives all slow work to `worker.rs`.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ironlb_host::{Timer, clock};
use ironlb_k8s::poll::hello_key;
use ironlb_layer2::{Heard, Lans, Layer2, Observation};
use ironlb_membership::{ClaimCause, Notice};
use ironlb_model::{Carrier, HelloKey, InterfaceName, NodeName, Timestamp};
use ironlb_speaker_core::{Event, HandOver, Input, MissingInput, Output, Speaker};
use ironlb_telemetry::{Gate, Pings};
use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use crate::metrics::SpeakerMetrics;
use crate::node_lock::{NodeLock, Request, Taken};
use crate::state_directory::{CLAIMS, KEYS, StateDirectory};
use crate::worker::Job;

/// The longest time for which the loop reads frames before it sends. Chosen: a hello that is this late still comes
/// before the answers end, also with the shortest interval.
const LONGEST_READ: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) machine: Speaker,
    pub(crate) hello_keys: watch::Receiver<hello_key::Reading>,
    pub(crate) layer2: Arc<Layer2>,
    pub(crate) observations: mpsc::Receiver<Observation>,
    pub(crate) jobs: mpsc::UnboundedSender<Job>,
    pub(crate) lost: mpsc::UnboundedSender<NodeName>,
    pub(crate) from_worker: mpsc::Receiver<Input<'static>>,
    pub(crate) metrics: SpeakerMetrics,
    pub(crate) state: Option<StateDirectory>,
    /// Opens when an older speaker of this node can end.
    pub(crate) gate: Gate,
    pub(crate) pings: Pings,
}

/// The lock of this node.
enum Lock {
    /// This speaker has none: it has given the lock away, or there is no state directory.
    None,
    Taking(Pin<Box<dyn Future<Output = Taken>>>),
    Held(NodeLock),
    Asked(NodeLock, Request),
}

enum LockChange {
    Taken(Taken),
    Asked(Request),
}

impl Lock {
    /// Cancel safe.
    async fn changed(&mut self) -> LockChange {
        match self {
            Self::Taking(taking) => LockChange::Taken(taking.await),
            Self::Held(lock) => LockChange::Asked(lock.asked().await),
            Self::None | Self::Asked(..) => std::future::pending().await,
        }
    }
}

struct Loop {
    context: Context,
    lans: Lans,
    lock: Lock,
    /// For the log.
    answered: BTreeSet<IpAddr>,
    /// For the metrics: the vips that this node took over and has not announced yet, and since when they had no owner.
    taken_over: BTreeMap<IpAddr, Timestamp>,
}

/// Runs until the machine says that the process ends.
pub(crate) async fn run(context: Context, mut timer: Timer, shutdown: CancellationToken) {
    let mut interfaces = context.layer2.interfaces();
    let lans = Lans::new(interfaces.clone());
    let mut this = Loop { context, lans, lock: Lock::None, answered: BTreeSet::new(), taken_over: BTreeMap::new() };
    this.handle_input(Input::Interfaces(Arc::clone(&interfaces.borrow_and_update())));
    this.handle_input(Input::Keys(&HelloKey::parse_all(&this.read_state_file(KEYS))));

    let mut is_terminated = false;
    loop {
        this.handle_due_timeout();
        while let Some(output) = this.context.machine.poll_output() {
            if output == Output::Exit {
                return this.remove_claims_file();
            }
            this.apply(output).await;
        }

        let Loop { context, lans, lock, .. } = &mut this;
        context.layer2.set_valid_until(Some(context.machine.valid_until()));
        tokio::select! {
            () = shutdown.cancelled(), if !is_terminated => {
                is_terminated = true;
                this.handle_input(Input::Terminate);
            }
            Some(input) = context.from_worker.recv() => this.handle_input(input),
            Ok(()) = interfaces.changed() => {
                this.handle_input(Input::Interfaces(Arc::clone(&interfaces.borrow_and_update())));
            }
            Ok(()) = context.hello_keys.changed() => {
                let keys = context.hello_keys.borrow_and_update().clone().unwrap_or_default();
                this.handle_input(Input::Keys(&keys));
            }
            change = lock.changed() => this.change_lock(change),
            heard = lans.heard() => this.hear(heard),
            Some(observation) = context.observations.recv() => this.observe(observation),
            () = context.pings.answer() => (),
            () = timer.sleep_until(context.machine.poll_timeout()) => (),
        }
    }
}

impl Loop {
    fn handle_input(&mut self, input: Input<'_>) {
        self.context.machine.handle_input(clock::now(), input);
    }

    fn handle_due_timeout(&mut self) {
        // On a busy node, frames wait. They come first, because they may show that a silent node is alive, or that a
        // vip has an owner.
        let read_until = clock::now() + LONGEST_READ;
        while clock::now() < read_until
            && let Some(heard) = self.lans.heard_already()
        {
            self.hear(heard);
        }

        let now = clock::now();
        self.context.machine.set_unread_frames(now >= read_until || self.lans.is_paused());
        if self.context.machine.poll_timeout().is_some_and(|at| at <= now) {
            self.context.machine.handle_timeout(now);
        }
    }

    /// A file of the last speaker. Empty if it is missing.
    fn read_state_file(&self, name: &str) -> Vec<u8> {
        self.context.state.as_ref().and_then(|state| state.read(name).ok()?).unwrap_or_default()
    }

    async fn apply(&mut self, output: Output) {
        match output {
            Output::Answer(vips) => self.answer(vips).await,
            Output::Gateways(interface, gateways) => self.context.layer2.set_gateways(&interface, gateways),
            Output::Announce(interface, vips) => self.context.layer2.announce(&interface, &vips),
            Output::Defend(interface, vip) => self.context.layer2.defend(&interface, vip),
            Output::Refresh { interface, vip, round } => self.context.layer2.refresh(&interface, vip, round),
            Output::Hello(interface, payload, receivers) => {
                if let Err(error) = self.lans.send(&interface, &payload, &receivers) {
                    debug!(iface = %interface, %error, "cannot send a hello");
                    self.handle_input(Input::Unsent(&interface));
                }
            }
            Output::Probe(interface, probes) => self.lans.probe(&interface, &probes),
            Output::Decided(decision) => {
                self.context.metrics.count_decision();
                // The worker ends only with the process.
                let _ = self.context.jobs.send(Job::Apply(decision));
            }
            Output::CloseBgp { keeps_routes } => _ = self.context.jobs.send(Job::CloseBgp { keeps_routes }),
            Output::TakeLock { asks } => {
                self.lock = Lock::Taking(Box::pin(NodeLock::take(self.context.state.clone(), asks)));
            }
            Output::SkipLock => {
                warn!("the other speaker on this node did not hand over; announcing without the lock");
                self.adopt(None);
            }
            Output::GiveLock(claims) => {
                if let Lock::Asked(lock, request) = std::mem::replace(&mut self.lock, Lock::None) {
                    lock.give(request, &claims).await;
                }
            }
            Output::Ready => self.context.gate.open(),
            Output::Event(event) => self.report_event(event),
            Output::Exit => {}
        }
    }

    fn remove_claims_file(self) {
        if let (Some(state), Lock::Held(_) | Lock::Asked(..)) = (&self.context.state, &self.lock) {
            // If the file stays, its claims lose to the claims of the new owners.
            let _ = state.remove(CLAIMS);
        }
    }

    fn change_lock(&mut self, change: LockChange) {
        match (change, std::mem::replace(&mut self.lock, Lock::None)) {
            (LockChange::Taken(Some((lock, handed_over))), _) => {
                self.lock = Lock::Held(lock);
                self.adopt(handed_over);
            }
            (LockChange::Taken(None), _) => self.adopt(None),
            (LockChange::Asked(request), Lock::Held(lock)) => {
                info!("another speaker on this node is taking over");
                self.lock = Lock::Asked(lock, request);
                self.handle_input(Input::LockAsked);
            }
            (LockChange::Asked(_), lock) => self.lock = lock,
        }
    }

    fn adopt(&mut self, handed_over: Option<HandOver>) {
        let is_handed_over = handed_over.is_some();
        let claims =
            handed_over.unwrap_or_else(|| HandOver::parse(&String::from_utf8_lossy(&self.read_state_file(CLAIMS))));
        self.handle_input(Input::Adopt { claims: &claims, is_handed_over });
    }

    fn hear(&mut self, heard: Heard) {
        match heard {
            Heard::Hello { interface, payload } => {
                self.handle_input(Input::Hello { interface: &interface, payload: &payload })
            }
            Heard::Host { interface, frame } => self.handle_input(Input::Host { interface: &interface, frame }),
        }
    }

    fn observe(&mut self, observation: Observation) {
        match observation {
            Observation::ForeignClaim { interface, vip, mac, .. } => {
                self.handle_input(Input::Claimed { interface: &interface, vip, source: mac });
            }
            Observation::Announced { vip, at } => {
                if let Some(free_since) = self.taken_over.remove(&vip) {
                    self.context.metrics.record_failover(at.since(free_since));
                }
            }
        }
    }

    /// Answers for exactly these vips.
    async fn answer(&mut self, wanted: BTreeMap<InterfaceName, BTreeSet<IpAddr>>) {
        if let Err(error) = self.context.layer2.set(wanted.clone()).await {
            warn!(%error, "cannot answer on some interfaces; trying again");
            self.handle_input(Input::AnswerFailed);
        }

        let before = std::mem::replace(&mut self.answered, wanted.values().flatten().copied().collect());
        for vip in before.difference(&self.answered) {
            info!(%vip, "stopped answering");
        }
        for (interface, vips) in &wanted {
            for vip in vips.difference(&before) {
                info!(%vip, iface = %interface, "answering");
            }
        }

        self.taken_over.retain(|vip, _| self.answered.contains(vip));
    }

    fn report_notice(&mut self, interface: &InterfaceName, notice: Notice) {
        self.context.metrics.count_notice(&notice);
        log_notice(interface, &notice);

        match notice {
            Notice::Gone { node, .. } | Notice::Interrupted { node } => _ = self.context.lost.send(node),
            // In each other move, the last owner answers until the end, or leaves the vip unused on purpose.
            Notice::Gained { vip, free_since, cause: ClaimCause::Dead(_) | ClaimCause::Deaf(_), .. } => {
                self.taken_over.insert(vip, free_since);
            }
            _ => {}
        }
    }

    fn report_event(&mut self, event: Event) {
        match event {
            Event::Lan(interface, notice) => self.report_notice(&interface, notice),
            Event::Conflict(interface, vip, mac) => warn!(
                %vip, %mac, iface = %interface,
                "a host outside the cluster uses this address; find the host by its MAC address, or run ironlb doctor \
                 to see how to give the Service another address"
            ),
            Event::Carrier(interface, Carrier::Lost) => warn!(
                iface = %interface,
                "the interface with the InternalIP of this node has no carrier; other nodes take over the traffic for \
                 remote pods"
            ),
            Event::Carrier(interface, Carrier::Recovering) => {
                info!(
                    iface = %interface,
                    "carrier restored; this node will be considered healthy in 30 s"
                );
            }
            Event::Carrier(interface, Carrier::Up) => {
                info!(iface = %interface, "this node is healthy again")
            }
            Event::KeptSnapshot(is_used) => {
                self.context.metrics.set_stale(is_used);
                if is_used {
                    warn!("the API server is not responding; using the snapshot saved on this node");
                } else {
                    info!("the API server is responding again; no longer using the saved snapshot");
                }
            }
            Event::WaitsFor(MissingInput::Unread) => {
                info!("not replacing the older speaker on this node until the BGP passwords and policy are read")
            }
            Event::WaitsFor(MissingInput::Password { peer, cause }) => warn!(
                peer,
                error = cause,
                "this speaker has no password for a BgpPeer, so it would lose that session; not replacing the older \
                 speaker on this node until you correct the Secret; if that speaker stops first, the session stays down"
            ),
            Event::WaitsFor(MissingInput::Policy(config_map)) => warn!(
                config_map,
                "the BGP policy is invalid or missing, so this speaker would withdraw all routes; not replacing the \
                 older speaker on this node until you correct the policy (see kubectl describe bgpconf default); if \
                 that speaker stops first, this node advertises nothing"
            ),
        }
    }
}

fn log_notice(interface: &InterfaceName, notice: &Notice) {
    match notice {
        Notice::Joined { node } => {
            info!(%node, iface = %interface, "discovered another speaker");
        }
        Notice::Left { node } => {
            info!(%node, iface = %interface, "another speaker has exited")
        }
        Notice::Gone { node, silent } => {
            warn!(
                %node, iface = %interface, ?silent,
                "a node stopped sending hellos; other nodes take over its addresses"
            );
        }
        Notice::Interrupted { node } => {
            warn!(
                %node, iface = %interface,
                "a node was briefly unreachable; its link or this node's link may be dropping frames"
            );
        }
        Notice::Gained { vip, epoch, cause, .. } => {
            info!(
                %vip, iface = %interface, epoch = epoch.0, %cause,
                "this node owns the address"
            );
        }
        Notice::Yielded { vip, to, epoch } => {
            info!(
                %vip, iface = %interface, to = %to, epoch = epoch.0,
                "another node owns the address"
            );
        }
        Notice::Late { silent } => {
            warn!(
                iface = %interface, ?silent,
                "this speaker failed to send hellos on time; the node's CPU is overloaded, or its link was down"
            );
        }
    }
}
