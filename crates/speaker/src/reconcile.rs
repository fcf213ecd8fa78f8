//! The loop of the speaker: passes inputs to the state machine of crate `membership`, and applies the outputs.
//!
//! `reconcile/node_lock.rs` takes and gives the lock of the node. `reconcile/reporting.rs` writes the Speaker object and the statuses of BGP
//! objects.

mod node_lock;
mod reporting;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{Announcements, ExcludeLabel, Step};
use ironlb_host::{CpuShare, clock};
use ironlb_k8s::{NodeStatus, Outcome, SpeakerLease, Stores, Writer, hello_key};
use ironlb_layer2::{Heard, Lans, Layer2, Observation};
use ironlb_membership::{Cause, Claims, Config, Facts, Input, Notice, Output, Speaker, Timing};
use ironlb_model::{HelloKey, InterfaceName, Interfaces, MacAddr, NodeName, Settings, Snapshot, Timestamp, WallTime};
use ironlb_telemetry::{Gate, Pings, fields};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::{debug, info, warn};

use self::node_lock::asked;
use crate::bgp::{BgpSessions, Due, Leave, NodeKeys};
use crate::claims::{Answered, HandOver};
use crate::conflicts::HeardConflicts;
use crate::fallback::Fallback;
use crate::kernel_answers::{self, KernelAnswers};
use crate::kernel_routes::{Aggregates, Routes};
use crate::kube_proxy::KubeProxy;
use crate::metrics::SpeakerMetrics;
use crate::missing_hellos::MissingHellos;
use crate::node_lock::{NodeLock, Request};
use crate::report_pace::ReportPace;
use crate::return_path;
use crate::state_directory::{CLAIMS, StateDirectory};
use crate::status::SpeakerFacts;

/// Changes within this time are read together. Chosen: a list of 10,000 objects causes a few decisions, and no user notices the delay.
const MERGE: Duration = Duration::from_millis(5);

/// Snapshots may use a tenth of a core, and 100 ms at once. This thread runs before other programs, and a decision on 10,000 Services
/// takes 12 to 20 ms (`docs/performance.md`). Hellos do not wait for this limit.
const SHARE: (u32, Duration) = (10, Duration::from_millis(100));

/// The wait after a failed action. Chosen: short, because vips may be unreachable meanwhile.
const RETRY: Duration = Duration::from_secs(1);

/// The wait after the API server refused a report. Only an administrator can correct that.
const REFUSED_RETRY: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(crate) struct Context {
    pub(crate) node: NodeName,
    pub(crate) incarnation: String,
    pub(crate) seed: u64,
    pub(crate) timing: Timing,
    pub(crate) settings: Settings,
    pub(crate) exclude_label: ExcludeLabel,
    pub(crate) stores: Arc<Stores>,
    pub(crate) hello_keys: watch::Receiver<hello_key::Reading>,
    pub(crate) writer: Writer,
    pub(crate) layer2: Arc<Layer2>,
    pub(crate) observations: mpsc::Receiver<Observation>,
    pub(crate) metrics: SpeakerMetrics,
    pub(crate) bgp: BgpSessions,
    pub(crate) kube_proxy: KubeProxy,
    pub(crate) state: Option<StateDirectory>,
    /// Version and commit.
    pub(crate) version: String,
    /// Opens when an older speaker of this node can end.
    pub(crate) gate: Gate,
    pub(crate) pings: Pings,
    pub(crate) lease: SpeakerLease,
    /// Runs requests to the API server and writes to files. These tasks must not have the high priority of the loop's thread.
    pub(crate) background: Handle,
}

/// The result of a task.
enum TaskResult {
    Reported(Box<SpeakerFacts>, NodeStatus, Outcome),
    KeyWritten(Due, Option<NodeStatus>, Outcome),
    LeftBgp,
    ReturnPath(return_path::Warning),
    /// The lock of this node, and the claims of the speaker that handed over.
    Taken(Option<(NodeLock, Option<HandOver>)>),
    KeptSnapshot(std::io::Result<()>),
    KeptClaims(std::io::Result<()>),
    KeptHelloKeys(std::io::Result<()>),
}

struct Loop {
    context: Context,
    machine: Speaker,
    lans: Lans,
    interfaces: watch::Receiver<Arc<Interfaces>>,
    routes: Routes,
    aggregates: Aggregates,
    snapshot: Option<Arc<Snapshot>>,
    decided: Option<Box<Step>>,
    tasks: JoinSet<TaskResult>,
    answered: Answered,
    /// The vips that this node took over and has not announced yet, and since when they had no owner.
    taken_over: BTreeMap<IpAddr, Timestamp>,
    conflicts: HeardConflicts,
    /// Set while the kernel of this node answers for vips, with the time of its discovery.
    kernel_answers: Option<(KernelAnswers, WallTime)>,
    return_path: return_path::Warning,
    missing_hellos: MissingHellos,
    /// The writes of the Speaker object.
    reports: ReportPace<SpeakerFacts>,
    /// This node's keys in the statuses of BgpConf and BgpPeers.
    keys: NodeKeys,
    share: CpuShare,
    /// When to read the stores, the routes and the sessions again.
    look_at: Option<Timestamp>,
    /// When to compare the reports with the last written ones.
    report_at: Option<Timestamp>,
    /// What Layer 2 could not apply, and when to try again.
    unapplied: Option<(BTreeMap<InterfaceName, BTreeSet<IpAddr>>, Timestamp)>,
    kept_claims: Claims,
    is_keeping_claims: bool,
    kept_hello_keys: Vec<HelloKey>,
    is_keeping_hello_keys: bool,
    started: WallTime,
    /// The pod is being deleted.
    is_ending: bool,
    has_left: bool,
    has_left_bgp: bool,
    /// The lock of this node. Without a state directory, there is none.
    lock: Option<NodeLock>,
    /// Another speaker of this node that waits for the lock.
    asker: Option<Request>,
    fallback: Fallback,
}

/// Runs until `shutdown`, and then until other nodes have this node's vips and the sessions with routers have ended.
pub(crate) async fn run(context: Context, shutdown: CancellationToken) {
    let now = clock::now();
    let follows_another = context.state.as_ref().is_some_and(StateDirectory::was_here_before);
    let config = Config {
        node: context.node.clone(),
        incarnation: context.seed,
        boot_time: clock::boot_time(),
        timing: context.timing,
    };
    let interfaces = context.layer2.interfaces();
    let mut speaker = Loop {
        machine: Speaker::new(config, context.exclude_label, follows_another, now),
        lans: Lans::new(interfaces.clone()),
        interfaces,
        fallback: Fallback::open(context.state.clone(), &context.version, now),
        context,
        routes: Routes::default(),
        aggregates: Aggregates::default(),
        snapshot: None,
        decided: None,
        tasks: JoinSet::new(),
        answered: Answered::new(),
        taken_over: BTreeMap::new(),
        conflicts: HeardConflicts::default(),
        kernel_answers: None,
        return_path: None,
        missing_hellos: MissingHellos::default(),
        reports: ReportPace::default(),
        keys: NodeKeys::default(),
        share: CpuShare::new(SHARE.0, SHARE.1, now, clock::thread_cpu_time()),
        look_at: Some(now),
        report_at: None,
        unapplied: None,
        kept_claims: Claims::new(),
        is_keeping_claims: false,
        kept_hello_keys: Vec::new(),
        is_keeping_hello_keys: false,
        started: clock::wall_time(),
        is_ending: false,
        has_left: false,
        has_left_bgp: false,
        lock: None,
        asker: None,
    };
    speaker.begin();
    speaker.check_return_path(None);
    speaker.serve(shutdown).await;
}

impl Loop {
    async fn serve(&mut self, shutdown: CancellationToken) {
        loop {
            // On a busy node, frames wait. They may show that a silent node is alive, or that a vip has an owner.
            while let Some(heard) = self.lans.heard_already() {
                self.hear(heard);
            }
            let now = clock::now();
            let is_due = |at: Option<Timestamp>| at.is_some_and(|at| at <= now);
            if is_due(self.look_at) {
                let pause = self.share.pause(now, clock::thread_cpu_time());
                if pause.is_zero() {
                    self.look(now).await;
                } else {
                    self.look_at = Some(now + pause);
                }
            }
            if is_due(self.machine.poll_timeout()) {
                self.machine.handle_timeout(now);
            }
            if let Some((wanted, _)) = self.unapplied.take_if(|(_, at)| *at <= now) {
                self.answer(wanted).await;
            }
            if self.machine.has_left() && !self.has_left {
                self.end_layer2(false).await;
            }
            self.carry_out().await;
            if is_due(self.report_at) || is_due(self.conflicts.due()) {
                self.report(clock::now());
            }
            self.context.lease.hold(self.machine.reports() && self.decided.is_some());
            // A speaker that has handed over stays until its pod is deleted. Otherwise the kubelet would start it again.
            if self.is_ending && self.has_left && self.has_left_bgp {
                return;
            }
            let due = [
                self.look_at,
                self.machine.poll_timeout(),
                self.report_at,
                self.conflicts.due(),
                self.unapplied.as_ref().map(|(_, at)| *at),
            ];
            tokio::select! {
                () = shutdown.cancelled(), if !self.is_ending => {
                    self.is_ending = true;
                    self.machine.handle_input(clock::now(), Input::Leave);
                }
                () = self.context.stores.signal.raised() => self.look_soon(),
                Ok(()) = self.interfaces.changed() => {
                    self.routes.expire();
                    self.see_interfaces();
                    self.look_soon();
                }
                request = asked(self.lock.as_ref().filter(|_| self.asker.is_none())) => {
                    info!("another speaker of this node takes over");
                    self.asker = Some(request);
                    self.machine.handle_input(clock::now(), Input::LockAsked);
                }
                Ok(()) = self.context.hello_keys.changed() => {
                    let keys = self.context.hello_keys.borrow_and_update().clone().unwrap_or_default();
                    self.machine.handle_input(clock::now(), Input::Keys(&keys));
                    self.look_soon();
                }
                () = self.context.pings.answer() => (),
                () = self.context.bgp.changed() => self.look_soon(),
                () = self.context.kube_proxy.changed() => self.look_soon(),
                heard = self.lans.heard() => self.hear(heard),
                Some(observation) = self.context.observations.recv() => self.observe(observation),
                Some(result) = self.tasks.join_next() => match result {
                    Ok(result) => self.take_in(result).await,
                    // A task that only waits for an answer has panicked. This is a bug, and the next process starts anew.
                    Err(error) => std::panic::resume_unwind(error.into_panic()),
                },
                () = clock::sleep_until(due.into_iter().flatten().min()) => (),
            }
        }
    }

    fn look_soon(&mut self) {
        self.look_at = earliest(self.look_at, Some(clock::now() + MERGE));
    }

    fn see_interfaces(&mut self) {
        let interfaces = Arc::clone(&self.interfaces.borrow_and_update());
        self.machine.handle_input(clock::now(), Input::Interfaces(interfaces));
    }

    /// Gives the machine the snapshot and the facts about this node.
    async fn look(&mut self, now: Timestamp) {
        let lists = self.context.stores.snapshot(&self.context.settings);
        let is_fresh = lists.is_some();
        let snapshot = self.fallback.snapshot(lists, &self.context.settings, (now, clock::wall_time()));
        self.context.metrics.stale(self.fallback.is_stale());
        self.look_at = self.fallback.due();
        let Some(snapshot) = snapshot.map(Arc::new) else { return };
        self.routes.refresh(&snapshot, now).await;
        self.aggregates.refresh(now).await;
        self.context.layer2.set_gateways(self.routes.gateways());
        let facts = Facts {
            can_reach: self.routes.known().clone(),
            gateways: self.routes.gateways().clone(),
            established: self.context.bgp.established(),
            looping: self.aggregates.looping().clone(),
            proxy_serves: self.context.kube_proxy.serves(),
            kube_proxy: self.context.kube_proxy.works(),
        };
        self.machine.handle_input(now, Input::Facts(facts));
        self.machine.handle_input(now, Input::Snapshot(Arc::clone(&snapshot)));
        self.keep_hello_keys();
        if is_fresh {
            self.keep(&snapshot, now);
        }
        self.snapshot = Some(snapshot);
        let due = [self.fallback.due(), self.routes.due(), self.aggregates.due()];
        self.look_at = earliest(self.look_at, due.into_iter().flatten().min());
        self.report_at = Some(now);
    }

    /// Does what the machine returns, in its order.
    async fn carry_out(&mut self) {
        let mut has_changed = false;
        while let Some(output) = self.machine.poll_output() {
            match output {
                Output::Answer(vips) => {
                    self.answer(vips).await;
                    has_changed = true;
                }
                Output::Announce(interface, vips) => self.context.layer2.announce(&interface, &vips),
                Output::Defend(interface, vip) => self.context.layer2.defend(&interface, vip),
                Output::Hello(interface, payload) => {
                    if let Err(error) = self.lans.send(&interface, &payload) {
                        debug!({ fields::IFACE } = %interface, { fields::ERROR } = %error, "cannot send a hello");
                        self.machine.handle_input(clock::now(), Input::Unsent(&interface));
                    }
                }
                Output::Ask(interface, addresses) => self.lans.ask(&interface, &addresses),
                Output::Decided(step) => self.apply(step),
                Output::Used(interface, vip, host) => self.note_conflict(&interface, vip, host),
                Output::TakeLock => self.ask_for_lock(),
                Output::LeaveBgp { is_drained } => {
                    self.leave_bgp(if is_drained { Leave::ForGood } else { Leave::ForRestart });
                }
                Output::Notice(interface, notice) => {
                    self.context.metrics.noticed(&notice);
                    log(&interface, &notice);
                    self.note_cause(notice);
                }
            }
        }
        self.context.layer2.set_valid_until(Some(self.machine.valid_until()));
        if has_changed {
            self.keep_claims();
        }
    }

    /// Applies a decision, except for its answers in Layer 2.
    fn apply(&mut self, step: Box<Step>) {
        let Some(snapshot) = self.snapshot.clone() else { return };
        if let Some(plan) = &step.announcements.bgp {
            let (stores, fallback) = (&self.context.stores, &self.fallback);
            let kept = |name: &str, key: &str, error| fallback.password(name, key).ok_or(error);
            let passwords = |name: &str, key: &str| stores.password(name, key).or_else(|error| kept(name, key, error));
            self.context.bgp.apply(plan, &snapshot, &self.context.node, &passwords);
        }
        self.context.kube_proxy.ask(step.questions.clone());
        self.context.metrics.decided(&step.announcements, self.machine.answering().len());
        self.context.metrics.members(self.machine.members().len() + 1);
        self.aggregates.want(step.announcements.bgp.as_ref());
        self.look_at = earliest(self.look_at, self.aggregates.due());
        self.find_kernel_answers(&step);
        self.decided = Some(step);
        self.report_at = Some(clock::now());
    }

    fn find_kernel_answers(&mut self, step: &Step) {
        let Announcements { interfaces, layer2, withheld, .. } = &step.announcements;
        let is_vip = |address: &IpAddr| layer2.contains_key(address) || withheld.contains_key(address);
        let found = kernel_answers::find(&self.interfaces.borrow(), interfaces, is_vip, kernel_answers::arp_ignore);
        if found.as_ref() != self.kernel_answers.as_ref().map(|(known, _)| known) {
            if let Some(KernelAnswers { bound_to, on }) = &found {
                warn!({ fields::IFACE } = %on, bound_to = %bound_to, "the kernel of this node answers for vips: set ipvs.strictARP in the configuration of kube-proxy");
            }
            self.kernel_answers = found.map(|found| (found, clock::wall_time()));
        }
    }

    /// Takes the result of the last check, and begins the next one.
    fn check_return_path(&mut self, warning: return_path::Warning) {
        if std::mem::replace(&mut self.return_path, warning.clone()) != warning {
            self.report_at = Some(clock::now());
        }
        let arrivals = self.decided.as_ref().map(|step| step.announcements.arrivals.clone()).unwrap_or_default();
        let check = return_path::check(arrivals, Arc::clone(&self.interfaces.borrow()), warning);
        self.tasks.spawn_on(async { TaskResult::ReturnPath(check.await) }, &self.context.background);
    }

    fn hear(&mut self, heard: Heard) {
        let now = clock::now();
        match heard {
            Heard::Hello { interface, payload } => {
                self.machine.handle_input(now, Input::Hello { interface: &interface, payload: &payload });
            }
            Heard::Host { interface, address, source } => {
                self.machine.handle_input(now, Input::Host { interface: &interface, address, source });
            }
        }
    }

    async fn take_in(&mut self, result: TaskResult) {
        match result {
            TaskResult::Reported(facts, sent, outcome) => self.note_report(*facts, sent, &outcome),
            TaskResult::KeyWritten(due, sent, outcome) => self.note_key(due, sent, &outcome),
            TaskResult::LeftBgp => {
                self.has_left_bgp = true;
                if let Some((lock, request)) = self.lock.take_if(|_| self.asker.is_some()).zip(self.asker.take()) {
                    let hand_over = self.end_layer2(true).await;
                    lock.give(request, &hand_over).await;
                }
            }
            TaskResult::ReturnPath(warning) => self.check_return_path(warning),
            TaskResult::Taken(taken) => self.take_lock(taken),
            TaskResult::KeptSnapshot(outcome) => self.fallback.was_written(&outcome),
            TaskResult::KeptClaims(outcome) => {
                self.is_keeping_claims = false;
                if let Err(error) = outcome {
                    debug!({ fields::ERROR } = %error, "cannot keep the claims for a restart");
                }
                self.keep_claims();
            }
            TaskResult::KeptHelloKeys(outcome) => {
                self.is_keeping_hello_keys = false;
                match outcome {
                    Ok(()) => self.keep_hello_keys(),
                    Err(error) => {
                        warn!({ fields::ERROR } = %error, "cannot keep the key for a restart; trying again after the next change");
                        self.kept_hello_keys.clear();
                    }
                }
            }
        }
    }

    fn observe(&mut self, observation: Observation) {
        match observation {
            Observation::ForeignClaim { interface, vip, mac, .. } => self.hear_claim(&interface, vip, mac),
            Observation::Announced { vip, at } => {
                if let Some(free_since) = self.taken_over.remove(&vip) {
                    self.context.metrics.took_over(at.since(free_since));
                }
            }
        }
    }

    /// Another host announces a vip of this node. If the host is a node, the machine decides which node keeps the vip. Otherwise this is a
    /// conflict, and the machine defends the vip.
    fn hear_claim(&mut self, interface: &InterfaceName, vip: IpAddr, mac: MacAddr) {
        let mut reports = self.snapshot.iter().flat_map(|snapshot| snapshot.speakers.values());
        if !reports.any(|report| report.macs.contains(&mac)) {
            self.note_conflict(interface, vip, mac);
        }
        self.machine.handle_input(clock::now(), Input::Claimed { interface, vip, source: mac });
    }

    fn note_conflict(&mut self, interface: &InterfaceName, vip: IpAddr, mac: MacAddr) {
        if self.conflicts.heard(vip, mac, clock::wall_time(), clock::now()) {
            warn!(
                { fields::VIP } = %vip, { fields::MAC } = %mac, { fields::IFACE } = %interface,
                "a host outside the cluster uses this vip: find the host by its Ethernet address, or add the vip to spec.exclude of the Eip"
            );
        }
        self.report_at = Some(clock::now());
    }

    /// Answers for exactly these vips.
    async fn answer(&mut self, wanted: BTreeMap<InterfaceName, BTreeSet<IpAddr>>) {
        let outcome = self.context.layer2.set(wanted.clone()).await;
        let vips: BTreeMap<IpAddr, &InterfaceName> =
            wanted.iter().flat_map(|(interface, vips)| vips.iter().map(move |vip| (*vip, interface))).collect();
        for (vip, _) in self.answered.extract_if(.., |vip, _| !vips.contains_key(vip)) {
            info!({ fields::VIP } = %vip, "stopped answering");
        }
        self.taken_over.retain(|vip, _| vips.contains_key(vip));
        for (vip, interface) in vips {
            self.answered.entry(vip).or_insert_with(|| {
                info!({ fields::VIP } = %vip, { fields::IFACE } = %interface, "answering");
                (clock::wall_time(), None)
            });
        }
        self.unapplied = outcome.err().map(|error| {
            warn!({ fields::ERROR } = %error, "cannot answer on some interfaces; trying again");
            (wanted, clock::now() + RETRY)
        });
    }

    /// Notes why this node took a vip, and since when the vip had no owner.
    fn note_cause(&mut self, notice: Notice) {
        if let Notice::Gained { vip, cause, free_since, .. } = notice
            && let Some(answered) = self.answered.get_mut(&vip)
        {
            // A withdrawn vip is unused for a while on purpose, see `CHANGE_ARRIVES` in crate `membership`.
            if !matches!(cause, Cause::New | Cause::Withdrawn(_)) {
                self.taken_over.insert(vip, free_since);
            }
            *answered = (clock::wall_time(), Some(cause.to_string()));
        }
    }

    /// Stops Layer 2 for good.
    async fn end_layer2(&mut self, is_handed_over: bool) -> HandOver {
        let answered = self.answered.clone();
        let claims = self.machine.end(clock::now(), is_handed_over);
        self.carry_out().await;
        self.has_left = true;
        // Another speaker of this node may go on with the file.
        if let Some(state) = self.context.state.as_ref().filter(|_| self.machine.is_only_one()) {
            // If the file stays, its claims lose to the claims of the new owners.
            let _ = state.remove(CLAIMS);
        }
        HandOver { claims, answered }
    }
}

fn log(interface: &InterfaceName, notice: &Notice) {
    match notice {
        Notice::Joined { node } => {
            info!({ fields::NODE } = %node, { fields::IFACE } = %interface, "heard another speaker");
        }
        Notice::Left { node } => {
            info!({ fields::NODE } = %node, { fields::IFACE } = %interface, "another speaker has ended")
        }
        Notice::Gone { node, silent } => {
            warn!({ fields::NODE } = %node, { fields::IFACE } = %interface, ?silent, "a node sends no hellos any more: other nodes take its vips");
        }
        Notice::Gained { vip, epoch, cause, .. } => {
            info!({ fields::VIP } = %vip, { fields::IFACE } = %interface, epoch = epoch.0, %cause, "this node owns the vip");
        }
        Notice::Yielded { vip, to, epoch } => {
            info!({ fields::VIP } = %vip, { fields::IFACE } = %interface, to = %to, epoch = epoch.0, "another node owns the vip");
        }
        Notice::Late { silent } => {
            warn!({ fields::IFACE } = %interface, ?silent, "this speaker sent no hello for too long: it listens before it answers again");
        }
        Notice::MissedHellos => {
            warn!({ fields::IFACE } = %interface, "this speaker missed hellos of many nodes: it listens before it answers again");
        }
    }
}

/// The earlier of two times that may be missing.
fn earliest(one: Option<Timestamp>, other: Option<Timestamp>) -> Option<Timestamp> {
    [one, other].into_iter().flatten().min()
}
