//! A cluster in virtual time: the real state machine of each speaker, a LAN between them, and faults.

mod faults;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{ExcludeLabel, Reason};
use ironlb_membership::{Claims, Config, Facts, Hello, Input, Keys, Output, Speaker, State, Timing};
use ironlb_model::{HelloKey, InterfaceName, MacAddr, NodeName, Snapshot, SplitMix64, Timestamp};

pub(crate) use self::faults::Fault;
use crate::network::{GATEWAY, Network};
use crate::random::Random;
use crate::site;
use crate::watcher::Watcher;

/// What is wrong with every speaker, to show that the scenarios find it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Bug {
    None,
    /// Answers frames after `valid_until`.
    NoFence,
    /// Stops its answers half a second too late.
    StopsLate,
    /// Does not ask the kernel of a silent node.
    IgnoresKernels,
    /// Counts the time in which the process did not run.
    TrustsTheClock,
    /// Thinks that the claims of others are offers.
    TakesWhatItLikes,
    /// Starts without the claims of the speaker before.
    AdoptsNothing,
    /// Does not hand over before it ends.
    LeavesAtOnce,
    /// Ignores all hellos.
    IgnoresHellos,
    /// Answers for new vips at once.
    NeverProbes,
    /// Uses only the newest key.
    ForgetsEarlierKeys,
}

type Pid = usize;

#[derive(Debug, Clone)]
enum Event {
    Timer(Pid),
    Hello(Pid, Vec<u8>),
    Keys(Pid, Vec<HelloKey>),
    Host(Pid, IpAddr, MacAddr),
    /// A speaker announces a vip.
    Announcement(Pid, IpAddr),
    /// The announcement arrives at another owner of the vip.
    Claimed(Pid, IpAddr, MacAddr),
    Snapshot(Pid, Arc<Snapshot>),
    Interfaces(Pid, bool),
    Silence(Pid, BTreeSet<IpAddr>),
    Fault(Fault),
}

#[derive(Debug)]
struct Process {
    node: u32,
    machine: Speaker,
    is_running: bool,
    is_stopped: bool,
    is_stalled: bool,
    is_leaving: bool,
    inbox: VecDeque<Event>,
    timer: Option<Timestamp>,
    answers: BTreeSet<IpAddr>,
    valid_until: Option<Timestamp>,
    /// The vips for which this speaker has found no answer, or several.
    reports: BTreeSet<IpAddr>,
}

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) now: Timestamp,
    bug: Bug,
    pub(crate) network: Network,
    /// The longest delay until a process runs, in milliseconds.
    pub(crate) schedule: u64,
    pub(crate) random: Random,
    queue: BTreeMap<(Timestamp, u64), Event>,
    sequence: u64,
    processes: Vec<Process>,
    site: Snapshot,
    nodes: u32,
    /// The time for which the clock of each node stood still, and since when it stands still now.
    paused: BTreeMap<u32, (Duration, Option<Timestamp>)>,
    off: BTreeSet<u32>,
    /// What a killed speaker leaves in its state directory.
    kept: BTreeMap<u32, Claims>,
    kept_keys: BTreeMap<u32, Vec<HelloKey>>,
    /// The keys in the Secret.
    secret: Vec<HelloKey>,
    /// The nodes without the API server, and their last snapshots.
    offline: BTreeMap<u32, Arc<Snapshot>>,
    pub(crate) vips: Vec<IpAddr>,
    /// The vips that a host outside the cluster uses.
    pub(crate) used: BTreeSet<IpAddr>,
    /// The shortest time between two calls of the watcher. Watching each moment is slow in a large cluster.
    pub(crate) watch_every: Duration,
    watched_until: Timestamp,
    pub(crate) watcher: Watcher,
    /// When each hello was sent.
    pub(crate) hellos: Vec<Timestamp>,
    /// While this is set, each hello is added.
    pub(crate) recorded: Option<Vec<Vec<u8>>>,
    /// The nodes that have said in a hello that they leave.
    pub(crate) left: BTreeSet<u32>,
    pub(crate) log: Vec<String>,
}

/// A host outside the cluster, and a switch that does proxy ARP.
const OUTSIDER: MacAddr = MacAddr([2, 0, 0, 9, 0, 1]);
const PROXY: MacAddr = MacAddr([2, 0, 0, 9, 0, 2]);

fn eth0() -> InterfaceName {
    "eth0".into()
}

fn mac(node: u32) -> MacAddr {
    site::interfaces(node).by_name[&eth0()].mac.unwrap()
}

fn gateway() -> IpAddr {
    site::ip("10.254.0.1")
}

pub(crate) fn key(number: u8) -> HelloKey {
    [number; 32].into()
}

/// The hello with the MAC of the first key of each cluster.
pub(crate) fn signed(hello: &Hello) -> Vec<u8> {
    Keys::new(&[key(1)]).sign(&hello.encode())
}

/// All Speaker objects show the first key.
pub(crate) fn with_first_key(mut site: Snapshot) -> Snapshot {
    let id = Keys::new(&[key(1)]).newest_id().map(str::to_owned);
    site.speakers.values_mut().for_each(|report| Arc::make_mut(report).key_id.clone_from(&id));
    site
}

/// The same hello with all claims offered.
fn offering(payload: &[u8]) -> Vec<u8> {
    let mut hello = Hello::parse(payload).unwrap();
    hello.part.claims.iter_mut().for_each(|(_, claim)| claim.is_offered = true);
    signed(&hello)
}

impl Cluster {
    /// `nodes` nodes whose speakers start within a second.
    pub(crate) fn new(nodes: u32, vips: u32, seed: u64, bug: Bug) -> Self {
        let mut cluster = Self {
            now: Timestamp::from_millis(1_000_000),
            bug,
            network: Network::default(),
            schedule: 3,
            random: Random(SplitMix64::new(seed)),
            queue: BTreeMap::new(),
            sequence: 0,
            processes: Vec::new(),
            site: with_first_key(site::site(nodes, vips)),
            nodes,
            paused: BTreeMap::new(),
            off: BTreeSet::new(),
            kept: BTreeMap::new(),
            kept_keys: BTreeMap::new(),
            secret: vec![key(1)],
            offline: BTreeMap::new(),
            vips: (0..vips).map(site::vip).collect(),
            used: BTreeSet::new(),
            watch_every: Duration::ZERO,
            watched_until: Timestamp::from_millis(1_000_000),
            watcher: Watcher::default(),
            hellos: Vec::new(),
            recorded: None,
            left: BTreeSet::new(),
            log: Vec::new(),
        };
        for n in 0..nodes {
            let after = cluster.random.between(0, 1000);
            cluster.after(after, Event::Fault(Fault::Start(n)));
        }
        cluster
    }

    /// No node has announced any vip yet. Call it before the speakers start.
    pub(crate) fn forget_announcements(&mut self) {
        if self.bug == Bug::NeverProbes {
            return;
        }
        for service in self.site.services.values_mut() {
            let service = Arc::make_mut(service);
            service.unannounced = service.addresses().collect();
        }
    }

    /// Milliseconds since the beginning.
    pub(crate) fn millis(&self) -> u64 {
        self.now.as_nanos() / 1_000_000 - 1_000_000
    }

    pub(crate) fn fault_after(&mut self, millis: u64, fault: Fault) {
        self.after(millis, Event::Fault(fault));
    }

    pub(crate) fn run(&mut self, millis: u64) {
        let end = self.now + Duration::from_millis(millis);
        while let Some(((at, _), event)) = self.queue.first_key_value().map(|(k, v)| (*k, v.clone())) {
            if at > end {
                break;
            }
            self.queue.pop_first();
            self.pass(at);
            self.happen(event);
        }
        self.pass(end);
    }

    /// The nodes that answer for each vip now.
    pub(crate) fn owners(&self) -> BTreeMap<IpAddr, BTreeSet<NodeName>> {
        let mut owners: BTreeMap<IpAddr, BTreeSet<NodeName>> =
            self.vips.iter().map(|v| (*v, BTreeSet::new())).collect();
        for (vip, node, until) in self.answering() {
            if until > self.now {
                owners.entry(vip).or_default().insert(node);
            }
        }
        owners
    }

    /// The highest number of hellos in any second so far.
    pub(crate) fn most_hellos(&self) -> usize {
        let before = |end: Timestamp| self.hellos.partition_point(|at| *at < end);
        self.hellos.iter().map(|from| before(*from + Duration::from_secs(1)) - before(*from)).max().unwrap_or(0)
    }

    /// True if a speaker of this node runs.
    pub(crate) fn is_running(&self, node: u32) -> bool {
        self.processes.iter().any(|p| p.node == node && p.is_running)
    }

    fn answering(&self) -> Vec<(IpAddr, NodeName, Timestamp)> {
        let mut all = Vec::new();
        let is_live = |p: &&Process| {
            let is_paused = self.paused.get(&p.node).is_some_and(|(_, since)| since.is_some());
            p.is_running && !p.is_stopped && !is_paused && !self.network.is_off(p.node)
        };
        for process in self.processes.iter().filter(is_live) {
            let until = process.valid_until.map(|until| self.global(process.node, until));
            let until = if self.bug == Bug::NoFence { Some(Timestamp::from_nanos(u64::MAX)) } else { until };
            let Some(until) = until else { continue };
            all.extend(process.answers.iter().map(|vip| (*vip, site::node_name(process.node), until)));
        }
        all
    }

    /// The time by the clock of a node.
    fn local(&self, node: u32) -> Timestamp {
        let (total, since) = self.paused.get(&node).copied().unwrap_or_default();
        since.unwrap_or(self.now) - total
    }

    fn global(&self, node: u32, local: Timestamp) -> Timestamp {
        local + self.paused.get(&node).map(|(total, _)| *total).unwrap_or_default()
    }

    fn pass(&mut self, to: Timestamp) {
        if to.since(self.watched_until) >= self.watch_every {
            let answering = self.answering();
            self.watcher.see(self.watched_until, to, &self.vips, &answering);
            self.watched_until = to;
        }
        self.now = to;
    }

    fn after(&mut self, millis: u64, event: Event) {
        self.at(self.now + Duration::from_millis(millis), event);
    }

    fn at(&mut self, at: Timestamp, event: Event) {
        self.sequence += 1;
        self.queue.insert((at.max(self.now), self.sequence), event);
    }

    /// Up to this many milliseconds, to a hundredth of one.
    fn up_to(&mut self, millis: u64) -> Duration {
        Duration::from_micros(10 * self.random.between(1, 100 * millis.max(1)))
    }

    fn happen(&mut self, event: Event) {
        let pid = match &event {
            Event::Timer(pid) | Event::Hello(pid, ..) | Event::Host(pid, ..) | Event::Snapshot(pid, _) => Some(*pid),
            Event::Claimed(pid, ..)
            | Event::Announcement(pid, _)
            | Event::Interfaces(pid, _)
            | Event::Keys(pid, _)
            | Event::Silence(pid, _) => Some(*pid),
            Event::Fault(_) => None,
        };
        if let Some(pid) = pid {
            let process = &mut self.processes[pid];
            if !process.is_running {
                return;
            }
            let is_paused = self.paused.get(&process.node).is_some_and(|(_, since)| since.is_some());
            if process.is_stopped || process.is_stalled || is_paused {
                // The network card of a paused node drops frames. The kernel keeps them for a stopped process.
                if !is_paused || !matches!(event, Event::Hello(..) | Event::Host(..)) {
                    process.inbox.push_back(event);
                }
                return;
            }
        }
        match event {
            Event::Timer(pid) => {
                let now = self.local(self.processes[pid].node);
                if self.processes[pid].timer.is_some_and(|at| at <= now) {
                    self.processes[pid].timer = None;
                    if self.bug == Bug::TrustsTheClock {
                        self.tick_through(pid, now);
                    }
                    self.processes[pid].machine.handle_timeout(now);
                    self.drain(pid);
                }
            }
            Event::Keys(pid, keys) => self.input(pid, Input::Keys(&keys)),
            Event::Hello(pid, payload) => {
                let payload = if self.bug == Bug::TakesWhatItLikes { offering(&payload) } else { payload };
                if self.bug != Bug::IgnoresHellos {
                    self.input(pid, Input::Hello { interface: &eth0(), payload: &payload });
                }
            }
            Event::Host(pid, address, source) => {
                self.input(pid, Input::Host { interface: &eth0(), address, source });
            }
            Event::Announcement(pid, vip) => self.announce(pid, vip),
            Event::Claimed(pid, vip, source) => {
                self.input(pid, Input::Claimed { interface: &eth0(), vip, source });
            }
            Event::Snapshot(pid, mut snapshot) => {
                if self.bug == Bug::ForgetsEarlierKeys {
                    Arc::make_mut(&mut snapshot).speakers.clear();
                }
                self.input(pid, Input::Snapshot(snapshot));
            }
            Event::Interfaces(pid, is_up) => {
                let mut interfaces = site::interfaces(self.processes[pid].node);
                interfaces.by_name.get_mut(&eth0()).unwrap().up = is_up;
                self.input(pid, Input::Interfaces(Arc::new(interfaces)));
            }
            Event::Silence(pid, vips) => self.processes[pid].answers.retain(|vip| !vips.contains(vip)),
            Event::Fault(fault) => self.fault(fault),
        }
    }

    /// Handles each timeout that was due while the process did not run.
    fn tick_through(&mut self, pid: Pid, now: Timestamp) {
        while let Some(at) = self.processes[pid].machine.poll_timeout().filter(|at| *at < now) {
            self.processes[pid].machine.handle_timeout(at);
        }
    }

    fn input(&mut self, pid: Pid, input: Input<'_>) {
        let now = self.local(self.processes[pid].node);
        self.processes[pid].machine.handle_input(now, input);
        self.drain(pid);
    }

    /// What the loop of the speaker does after each call.
    fn drain(&mut self, pid: Pid) {
        let node = self.processes[pid].node;
        while let Some(output) = self.processes[pid].machine.poll_output() {
            match output {
                Output::Answer(mut by_interface) => {
                    let vips = by_interface.remove(&eth0()).unwrap_or_default();
                    let lost: BTreeSet<IpAddr> = self.processes[pid].answers.difference(&vips).copied().collect();
                    if self.bug == Bug::StopsLate && !lost.is_empty() {
                        self.processes[pid].answers.extend(vips);
                        self.after(500, Event::Silence(pid, lost));
                    } else {
                        let gained: Vec<IpAddr> = vips.difference(&self.processes[pid].answers).copied().collect();
                        self.processes[pid].answers = vips;
                        for vip in gained {
                            [0, 100, 1100]
                                .into_iter()
                                .for_each(|after| self.after(after, Event::Announcement(pid, vip)));
                        }
                    }
                }
                Output::Hello(_, payload) => self.broadcast(node, &payload),
                Output::Ask(_, addresses) => self.ask(pid, &addresses),
                Output::Notice(_, notice) => {
                    let line = format!("{} p{pid} n{node}: {notice:?}", self.millis());
                    self.log.push(line);
                }
                Output::Announce(_, vips) => {
                    vips.into_iter().for_each(|vip| self.after(0, Event::Announcement(pid, vip)))
                }
                Output::Defend(_, vip) => self.after(0, Event::Announcement(pid, vip)),
                Output::Decided(step) => {
                    let withheld = step.announcements.report.withheld.iter();
                    let wrong = withheld.filter(|withheld| Reason::is_wrong_answer(&withheld.reason));
                    self.processes[pid].reports = wrong.map(|withheld| withheld.vip).collect();
                    self.report_key(pid, step.announcements.report.key_id);
                }
                Output::TakeLock => self.take_lock(pid),
                Output::Used(..) | Output::LeaveBgp { .. } => {}
            }
        }
        let process = &mut self.processes[pid];
        process.valid_until = process.machine.valid_until().remove(&eth0());
        if process.is_leaving && process.machine.has_left() {
            return self.end(pid, false);
        }
        let timer = process.machine.poll_timeout();
        if timer != process.timer {
            process.timer = timer;
            if let Some(at) = timer {
                let late = self.up_to(self.schedule);
                let at = self.global(node, at) + late;
                self.at(at, Event::Timer(pid));
            }
        }
    }

    fn broadcast(&mut self, from: u32, payload: &[u8]) {
        self.hellos.push(self.now);
        self.recorded.iter_mut().for_each(|recorded| recorded.push(payload.to_vec()));
        self.left.extend((Hello::parse(payload).unwrap().state == State::Leaving).then_some(from));
        if self.network.lacks_hellos {
            return;
        }
        for pid in 0..self.processes.len() {
            let to = self.processes[pid].node;
            if self.processes[pid].is_running && self.network.passes(from, to) && !self.is_lost() {
                let late = self.up_to(1) + self.up_to(self.schedule);
                self.at(self.now + late, Event::Hello(pid, payload.to_vec()));
            }
        }
    }

    /// The other owners of a vip hear its announcement.
    fn announce(&mut self, pid: Pid, vip: IpAddr) {
        let from = self.processes[pid].node;
        let is_owner = |process: &Process| process.is_running && process.answers.contains(&vip);
        if is_owner(&self.processes[pid]) {
            for other in 0..self.processes.len() {
                let process = &self.processes[other];
                if process.node != from && is_owner(process) && self.network.passes(from, process.node) {
                    self.after(1, Event::Claimed(other, vip, mac(from)));
                }
            }
        }
    }

    fn is_lost(&mut self) -> bool {
        self.network.loss > 0 && self.random.between(1, 1000) <= self.network.loss
    }

    /// The kernels of the asked hosts answer, whatever their processes do.
    fn ask(&mut self, pid: Pid, addresses: &BTreeSet<IpAddr>) {
        let from = self.processes[pid].node;
        let answering = self.answering();
        for address in addresses {
            let node = (0..self.nodes).find(|n| site::node_address(*n) == *address);
            if node.is_some() && self.bug == Bug::IgnoresKernels {
                continue;
            }
            let is_outside = *address == gateway() || self.used.contains(address);
            let host = node.or(is_outside.then_some(GATEWAY));
            let is_answered = host.is_some_and(|host| {
                let is_paused = self.paused.get(&host).is_some_and(|(_, since)| since.is_some());
                let has_kernel = !self.off.contains(&host) && !is_paused && self.network.passes(from, host);
                has_kernel && self.network.passes(host, from)
            });
            let is_proxied = self.network.has_proxy && self.network.passes(GATEWAY, from);
            let mut answers = vec![(is_answered, node.map_or(OUTSIDER, mac)), (is_proxied, PROXY)];
            for (vip, owner, until) in &answering {
                let owner: u32 = owner.as_str()[1..].parse().unwrap();
                let passes = self.network.passes(from, owner)
                    && self.network.passes(owner, from)
                    && self.network.drops_answers_of != Some(owner);
                answers.push((vip == address && *until > self.now && passes, mac(owner)));
            }
            for (_, source) in answers.into_iter().filter(|(is_sent, _)| *is_sent) {
                if !self.is_lost() {
                    let late = self.up_to(1) + self.up_to(self.schedule);
                    self.at(self.now + late, Event::Host(pid, *address, source));
                }
            }
        }
    }

    /// The vips for which a speaker has found no answer, or several.
    pub(crate) fn answered_wrongly(&self) -> BTreeSet<IpAddr> {
        self.processes
            .iter()
            .filter(|process| process.is_running)
            .flat_map(|process| &process.reports)
            .copied()
            .collect()
    }

    /// A host sends a hello. Only the nodes for which `reaches` is true receive it.
    pub(crate) fn host_sends(&mut self, payload: &[u8], reaches: impl Fn(u32) -> bool) {
        for pid in 0..self.processes.len() {
            if reaches(self.processes[pid].node) {
                self.after(1, Event::Hello(pid, payload.to_vec()));
            }
        }
    }

    /// The nodes that each running speaker hears.
    pub(crate) fn members(&self) -> BTreeMap<NodeName, BTreeSet<NodeName>> {
        let running = self.processes.iter().filter(|process| process.is_running);
        running.map(|process| (site::node_name(process.node), process.machine.members())).collect()
    }

    /// A client asks all nodes for a vip, by ARP.
    pub(crate) fn client_asks(&mut self) {
        for pid in 0..self.processes.len() {
            self.after(1, Event::Host(pid, site::ip("10.254.0.99"), OUTSIDER));
        }
    }

    fn start(&mut self, node: u32) {
        let pid = self.processes.len();
        let now = self.local(node);
        let config = Config {
            node: site::node_name(node),
            incarnation: 1000 + pid as u64,
            boot_time: Duration::ZERO,
            timing: Timing::default(),
        };
        self.processes.push(Process {
            node,
            machine: Speaker::new(config, ExcludeLabel::Prefer, false, now),
            is_running: true,
            is_stopped: false,
            is_stalled: false,
            is_leaving: false,
            inbox: VecDeque::new(),
            timer: None,
            answers: BTreeSet::new(),
            valid_until: None,
            reports: BTreeSet::new(),
        });
        self.input(pid, Input::Interfaces(Arc::new(site::interfaces(node))));
        self.input(pid, Input::Facts(Facts { gateways: [gateway()].into(), ..Facts::default() }));
        let kept = self.kept_keys.get(&node).cloned().unwrap_or_default();
        self.input(pid, Input::Keys(&kept));
        if !self.offline.contains_key(&node) {
            self.input(pid, Input::Keys(&self.secret.clone()));
        }
        self.input(pid, Input::Snapshot(self.snapshot_of(node)));
    }

    fn snapshot_of(&self, node: u32) -> Arc<Snapshot> {
        self.offline.get(&node).cloned().unwrap_or_else(|| Arc::new(self.site.clone()))
    }

    /// Keeps the keys of a speaker on its node, and writes the ID of the newest one into its Speaker object.
    fn report_key(&mut self, pid: Pid, id: Option<String>) {
        let node = self.processes[pid].node;
        self.kept_keys.insert(node, self.processes[pid].machine.keys());
        let Some(report) = self.site.speakers.get_mut(&site::node_name(node)) else { return };
        if report.key_id != id && !self.offline.contains_key(&node) {
            Arc::make_mut(report).key_id = id;
            self.publish(300);
        }
    }

    /// The keys that the running speakers use.
    pub(crate) fn keys(&self) -> Vec<Vec<HelloKey>> {
        self.processes.iter().filter(|process| process.is_running).map(|process| process.machine.keys()).collect()
    }

    /// Takes the lock from an older speaker of the node, and goes on with the claims of the last one.
    fn take_lock(&mut self, pid: Pid) {
        let node = self.processes[pid].node;
        let older = self.processes.iter().position(|p| p.node == node && p.is_running);
        let older = older.filter(|older| *older != pid);
        if let Some(older) = older {
            self.input(older, Input::LockAsked);
            self.end(older, true);
        }
        let kept = self.kept.remove(&node).unwrap_or_default();
        let claims = if self.bug == Bug::AdoptsNothing { Claims::new() } else { kept };
        let now = self.local(node);
        self.processes[pid].machine.adopt(now, &claims, older.is_some());
        self.input(pid, Input::Snapshot(self.snapshot_of(node)));
    }

    fn end(&mut self, pid: Pid, is_handed_over: bool) {
        let node = self.processes[pid].node;
        let now = self.local(node);
        let claims = self.processes[pid].machine.end(now, is_handed_over);
        self.processes[pid].is_leaving = false;
        self.drain(pid);
        self.processes[pid].is_running = false;
        if is_handed_over {
            self.kept.insert(node, claims);
        }
    }
}
