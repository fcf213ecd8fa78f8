//! A cluster in virtual time: the real state machine of each speaker, and what the program does with its outputs.

mod faults;
mod frames;
mod kubernetes;
mod router;
mod rules;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fmt::Debug;
use std::net::IpAddr;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use ironlb_announce::{Boot, ExcludeLabel, FullSnapshot, MissingProxyTables, Objects, ObjectsMemo, Vips};
use ironlb_membership::{Config, Hello, Keys, Notice, ObservationKind, Timing};
use ironlb_model::{
    EndpointsMap, HelloKey, HostFrame, Interfaces, IpFamily, MacAddr, NodeFaults, NodeName, SpeakerReport, SplitMix64,
    Timestamp,
};
use ironlb_nftables_rules::ConnectionDraining;
use ironlb_speaker_core::{Decision, HandOver, Input, LocalFacts, Output, Speaker, WriteThrottle};

pub(crate) use self::faults::Fault;
use self::frames::interface_name;
pub(crate) use self::frames::{CLUSTER, FRONT, Lan, OUTSIDER, gateway, in_ipv6, lan_of, routed_target};
pub(crate) use self::kubernetes::pod_on;
pub(crate) use self::router::RESTART_TIME;
use self::router::{HOLD_TIME, Routes};
use self::rules::RulesThread;
use crate::network::Network;
use crate::random::Random;
use crate::site;
use crate::traffic::{Kind, Traffic};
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
    IgnoresObservation(ObservationKind),
    /// Answers for new vips at once.
    NeverProbes,
    /// Uses only the newest key.
    ForgetsEarlierKeys,
    /// Does not see that the cluster interface has no carrier.
    IgnoresCarrier,
    /// Does not know the second LAN of other nodes.
    IgnoresOtherLans,
    /// Takes its objects for current without the API server.
    NeverStale,
    /// Does not take the lock again after a hand-over.
    StaysInStandby,
    /// Believes the reports of speakers that have ended.
    TrustsOldReports,
    /// Does not know that routers keep the routes of a speaker that restarts.
    IgnoresKeptRoutes,
    /// Keeps the table of pod failover when a plan has none.
    AvoidsPodsForever,
    /// Has `--announce-refresh=0s`.
    NeverRefreshes,
}

pub(crate) type Pid = usize;

/// The default of `--announce-refresh`.
pub(crate) const REFRESH_PERIOD: Duration = Duration::from_mins(1);

/// A new speaker waits this long for the API server before it uses its kept snapshot (`docs/design/stale-snapshot.md`).
const LIST_WAIT: Duration = Duration::from_secs(5);

/// The default of `--boot-delay`.
const BOOT_DELAY: Duration = Duration::from_secs(10);

#[derive(Debug, Clone)]
enum Event {
    For(Pid, Message),
    /// The thread of the rules wakes up.
    Rules(Pid),
    Fault(Fault),
    SwitchCpu(u32),
    /// Kubernetes and the router do their periodic work.
    Tick,
}

/// What a process handles when it runs.
#[derive(Debug, Clone)]
enum Message {
    Input(Box<Input<'static>>),
    Timer,
    Hello(Lan, Vec<u8>),
    Host(Lan, HostFrame),
    /// The speaker announces a vip.
    Announcement(Lan, IpAddr),
    /// The announcement of another owner arrives.
    Claimed(Lan, IpAddr, MacAddr),
    Keys(Vec<HelloKey>),
    Snapshot(Arc<FullSnapshot>),
    Facts,
    Interfaces,
    /// An attempt to take the lock, with the claims if the other speaker has given them.
    TryLock(Option<HandOver>),
    Silence(BTreeSet<(Lan, IpAddr)>),
}

#[derive(Debug)]
pub(crate) struct Process {
    pub(crate) node: u32,
    /// The first process of its pod.
    pub(crate) pod: Pid,
    /// True if the readiness probe of its pod never succeeds.
    pub(crate) is_broken: bool,
    machine: Speaker,
    pub(crate) is_running: bool,
    pub(crate) is_stopped: bool,
    pub(crate) is_stalled: bool,
    /// True if the kubelet will not start it again.
    pub(crate) is_terminated: bool,
    inbox: VecDeque<Message>,
    /// When it reads the last frame that was sent to it. A socket keeps the order.
    last_frame_at: Timestamp,
    timer: Option<Timestamp>,
    answers: BTreeSet<(Lan, IpAddr)>,
    /// For each LAN: the hosts that get an ARP request with each announcement.
    gateways: [BTreeSet<IpAddr>; 2],
    valid_until: [Option<Timestamp>; 2],
    decision: Option<Arc<Decision>>,
    rules: RulesThread,
    pods: EndpointsMap,
    memo: ObjectsMemo,
    facts: LocalFacts,
    proxy_tables: MissingProxyTables,
    /// Set while it waits for the lock. True if it asks for it.
    taking: Option<bool>,
    has_given_lock: bool,
    report: WriteThrottle<SpeakerReport>,
    is_connected: bool,
    /// When it last reached the API server, by its own clock.
    contact_at: Timestamp,
    /// True if it has not been sent the present objects.
    lags: bool,
    /// When the last snapshot arrives that was sent to it.
    snapshot_at: Timestamp,
    /// From when on it has objects to decide with.
    decides_from: Option<Timestamp>,
}

impl Process {
    pub(crate) fn can_decide(&self, now: Timestamp) -> bool {
        self.decides_from.is_some_and(|from| from <= now)
    }

    /// True if it runs, and its liveness probe succeeds.
    pub(crate) fn works(&self) -> bool {
        self.is_running && !self.is_stopped && !self.is_stalled
    }
}

/// What outlives a speaker.
#[derive(Debug, Default)]
pub(crate) struct Node {
    pub(crate) is_off: bool,
    pub(crate) has_front: bool,
    /// True if its bond has taken the MAC address of its other interface.
    pub(crate) has_second_mac: bool,
    pub(crate) is_unplugged: [bool; 2],
    /// See [`Fault::Addresses`].
    lacks_addresses: bool,
    /// True if a firewall drops its connections to the API server.
    is_blocked: bool,
    pub(crate) fails_health_check: bool,
    /// See [`Fault::Kubelet`].
    lacks_kubelet: bool,
    /// See [`Fault::ProxyTable`].
    pub(crate) lacks_proxy_table: bool,
    /// See [`Fault::IpForwarding`].
    pub(crate) lacks_ip_forwarding: bool,
    /// See [`Fault::Starve`].
    pub(crate) is_starved: bool,
    /// True during each pause of a starved node.
    pub(crate) waits_for_cpu: bool,
    /// True if its hypervisor drops packets with a foreign source address.
    pub(crate) has_source_filter: bool,
    /// The number of path probes that it has sent.
    pub(crate) sent_probes: usize,
    /// When it has deleted the closed connections of each vip.
    pub(crate) deletions: Vec<(u64, IpAddr)>,
    /// The time for which its clock stood still, and since when it stands still now.
    paused: (Duration, Option<Timestamp>),
    /// The speaker with the lock, and the one that has asked for it.
    lock: Option<(Pid, Option<Pid>)>,
    kept: (HandOver, Vec<HelloKey>),
    pub(crate) kept_snapshot: Option<Arc<FullSnapshot>>,
    /// The objects that its kubelet and kube-proxy know.
    pub(crate) view: Arc<FullSnapshot>,
    /// For how long the API server has not heard its kubelet, and its speaker.
    silent: [Duration; 2],
    /// Its Speaker object with all fields.
    pub(crate) report: Option<SpeakerReport>,
    pub(crate) routes: Routes,
}

#[derive(Debug)]
pub(crate) struct Cluster {
    pub(crate) now: Timestamp,
    bug: Bug,
    /// The LAN of the nodes' own addresses, the pods and the API server.
    pub(crate) network: Network,
    /// A second LAN, only for clients and the router.
    pub(crate) front: Network,
    /// False if no node has an address with a subnet on the second LAN.
    pub(crate) has_front_subnet: bool,
    /// True if each node has a link-local IPv6 address on the second LAN.
    pub(crate) has_front_link_local: bool,
    /// The families of the Services in Layer 2. With IPv6, each interface and each pod has both families.
    pub(crate) families: &'static [IpFamily],
    /// A vip is added when a speaker begins to answer for it, unless no frame of that speaker reaches the clients.
    pub(crate) takeovers: BTreeSet<IpAddr>,
    /// True if the router learns only from the ARP request for its own address.
    pub(crate) ignores_gratuitous_arp: bool,
    /// For each vip: the node whose announcement the router has heard last. It never asks again.
    pub(crate) arp_entries: BTreeMap<IpAddr, u32>,
    /// The longest delay until a process runs, in milliseconds.
    pub(crate) schedule: u64,
    pub(crate) random: Random,
    /// For the rules and for refreshes, so that a further frame changes no other delay or loss.
    rules_random: Random,
    queue: BTreeMap<(Timestamp, u64), Event>,
    sequence: u64,
    pub(crate) processes: Vec<Process>,
    pub(crate) nodes: Vec<Node>,
    /// The objects in the API server.
    pub(crate) site: Arc<FullSnapshot>,
    /// True if `site` has a change that the watches have not sent.
    has_changed: bool,
    /// How often a speaker has changed what all speakers watch.
    pub(crate) summary_writes: usize,
    pub(crate) has_api_server: bool,
    pub(crate) has_router: bool,
    /// How long the router keeps the routes of a silent node: the hold time, or the detection time of BFD.
    pub(crate) detection_time: Duration,
    /// True if [`Cluster::edit`] gives each pod an address, which pod failover needs.
    pub(crate) has_pod_addresses: bool,
    pub(crate) draining: ConnectionDraining,
    pub(crate) default_gateways: BTreeSet<IpAddr>,
    /// The keys in the Secret.
    secret: Vec<HelloKey>,
    pub(crate) vips: Vec<IpAddr>,
    /// The vips that a host outside the cluster uses.
    pub(crate) used: BTreeSet<IpAddr>,
    /// The shortest time between two calls of the watcher. Watching each moment is slow in a large cluster.
    pub(crate) watch_every: Duration,
    watched_until: Timestamp,
    pub(crate) watcher: Watcher,
    pub(crate) traffic: Traffic,
    /// True if each speaker starts with a random time of day.
    pub(crate) has_wrong_clocks: bool,
    /// When each node probed a vip in `used`.
    pub(crate) conflict_probes: Vec<(u64, u32)>,
    /// How many IPv4 probes without a source could have made that host give up its address.
    pub(crate) harmful_probes: usize,
    /// When each node last got a reply for an address with the MAC address of that host.
    outsider_replies: BTreeMap<(u32, IpAddr), u64>,
    /// While this is set, each hello is added.
    pub(crate) recorded: Option<Vec<Vec<u8>>>,
    /// The nodes that have said in a hello that they leave.
    pub(crate) left: BTreeSet<u32>,
    /// The nodes that have offered a vip.
    pub(crate) offered: BTreeSet<u32>,
    pub(crate) log: Vec<String>,
}

#[expect(clippy::disallowed_methods, reason = "a test has no arguments")]
static IS_TRACED: LazyLock<bool> = LazyLock::new(|| std::env::var("IRONLB_TRACE").is_ok());

pub(crate) fn key(number: u8) -> HelloKey {
    [number; 32].into()
}

/// The hello with the MAC of the first key of each cluster.
pub(crate) fn signed(hello: &Hello) -> Vec<u8> {
    Keys::new(&[key(1)]).sign(&hello.encode())
}

/// All Speaker objects show the first key.
pub(crate) fn with_first_key(mut site: FullSnapshot) -> FullSnapshot {
    let id = Keys::new(&[key(1)]).newest_id().map(str::to_owned);
    site.speakers.values_mut().for_each(|report| Arc::make_mut(report).key_id.clone_from(&id));
    site
}

/// The hello as a speaker with this bug reads it.
fn as_read(payload: Vec<u8>, bug: Bug) -> Vec<u8> {
    if !matches!(bug, Bug::TakesWhatItLikes | Bug::IgnoresObservation(_)) {
        return payload;
    }
    let mut hello = Hello::parse(&payload).unwrap();
    hello.part.claims.iter_mut().for_each(|(_, claim)| claim.is_offered |= bug == Bug::TakesWhatItLikes);
    hello.observations.retain(|observation| bug != Bug::IgnoresObservation(observation.kind));
    signed(&hello)
}

impl Cluster {
    /// `nodes` nodes on one LAN, whose speakers start within a second.
    pub(crate) fn new(nodes: u32, vips: u32, seed: u64, bug: Bug) -> Self {
        Self::of(site::site(nodes, vips), seed, bug)
    }

    pub(crate) fn of(site: FullSnapshot, seed: u64, bug: Bug) -> Self {
        let site = Arc::new(with_first_key(site));
        let start = Timestamp::from_millis(1_000_000);
        let mut cluster = Self {
            now: start,
            bug,
            network: Network::default(),
            front: Network::default(),
            has_front_subnet: true,
            has_front_link_local: false,
            families: &[IpFamily::V4],
            takeovers: BTreeSet::new(),
            ignores_gratuitous_arp: false,
            arp_entries: BTreeMap::new(),
            schedule: 3,
            random: Random(SplitMix64::new(seed)),
            rules_random: Random(SplitMix64::new(!seed)),
            queue: BTreeMap::new(),
            sequence: 0,
            processes: Vec::new(),
            nodes: site.nodes.keys().map(|_| Node { view: Arc::clone(&site), ..Node::default() }).collect(),
            has_changed: false,
            summary_writes: 0,
            has_api_server: true,
            has_router: true,
            detection_time: HOLD_TIME,
            has_pod_addresses: false,
            draining: ConnectionDraining::Auto,
            default_gateways: [CLUSTER, FRONT].map(gateway).into(),
            secret: vec![key(1)],
            vips: site
                .services
                .values()
                .flat_map(|service| service.addresses())
                .collect::<BTreeSet<_>>()
                .into_iter()
                .collect(),
            site,
            used: BTreeSet::new(),
            watch_every: Duration::ZERO,
            watched_until: start,
            watcher: Watcher::default(),
            traffic: Traffic::default(),
            has_wrong_clocks: false,
            conflict_probes: Vec::new(),
            harmful_probes: 0,
            outsider_replies: BTreeMap::new(),
            recorded: None,
            left: BTreeSet::new(),
            offered: BTreeSet::new(),
            log: Vec::new(),
        };
        for n in cluster.all() {
            let after = cluster.random.between(0, 1000);
            cluster.fault_after(after, Fault::Start(n));
        }
        cluster.after(0, Event::Tick);
        cluster
    }

    /// The numbers of the nodes.
    pub(crate) fn all(&self) -> std::ops::Range<u32> {
        0..u32::try_from(self.nodes.len()).unwrap()
    }

    pub(crate) fn node(&self, node: u32) -> &Node {
        &self.nodes[node as usize]
    }

    pub(crate) fn node_mut(&mut self, node: u32) -> &mut Node {
        &mut self.nodes[node as usize]
    }

    /// No node has announced any vip yet. Call it before the speakers start.
    pub(crate) fn forget_announcements(&mut self) {
        if self.bug != Bug::NeverProbes {
            for service in Arc::make_mut(&mut self.site).services.values_mut().map(Arc::make_mut) {
                ironlb_testkit::mark_unannounced(service);
            }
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
        while let Some(first) = self.queue.first_entry().filter(|first| first.key().0 <= end) {
            let ((at, _), event) = first.remove_entry();
            if matches!(event, Event::Rules(_)) {
                // The watcher is slow, and the rules change no answer.
                self.now = at;
            } else {
                self.pass(at);
            }
            match event {
                Event::For(pid, message) => self.deliver(pid, message),
                Event::Rules(pid) => self.run_rules(pid),
                Event::Fault(fault) => self.fault(fault),
                Event::SwitchCpu(node) => self.switch_cpu(node),
                Event::Tick => {
                    self.tick_kubernetes();
                    self.tick_router();
                    self.at(self.now + kubernetes::TICK, Event::Tick);
                }
            }
        }
        self.pass(end);
    }

    /// The nodes that answer for each vip now.
    pub(crate) fn owners(&self) -> BTreeMap<IpAddr, BTreeSet<NodeName>> {
        let of = |vip: IpAddr| self.answering(lan_of(vip), vip).filter(|node| !self.is_away(*node));
        self.vips.iter().map(|vip| (*vip, of(*vip).map(site::node_name).collect())).collect()
    }

    /// The nodes that would answer a request for this vip on this LAN now.
    pub(crate) fn answering(&self, lan: Lan, vip: IpAddr) -> impl Iterator<Item = u32> {
        let answers = move |process: &&Process| {
            process.answers.contains(&(lan, vip)) && self.answers_until(process, lan).is_some_and(|end| end > self.now)
        };
        self.processes.iter().filter(answers).map(|process| process.node)
    }

    /// True if a starved owner answers for this vip when it runs again.
    pub(crate) fn answers_after_pause(&self, node: u32, vip: IpAddr) -> bool {
        let mut speakers = self.running(node).into_iter().map(|pid| &self.processes[pid]);
        self.node(node).waits_for_cpu && speakers.any(|one| one.works() && one.answers.contains(&(lan_of(vip), vip)))
    }

    /// True if no client on the first LAN gets an answer of this node.
    fn is_away(&self, node: u32) -> bool {
        self.network.is_off(node) || self.node(node).is_unplugged[CLUSTER]
    }

    fn answers_until(&self, process: &Process, lan: Lan) -> Option<Timestamp> {
        let until = process.valid_until[lan].map(|until| self.global(process.node, until));
        let until = if self.bug == Bug::NoFence { Some(Timestamp::from_nanos(u64::MAX)) } else { until };
        if process.is_running && !self.is_frozen(process) { until } else { None }
    }

    /// True if no thread of the process runs now.
    fn is_frozen(&self, process: &Process) -> bool {
        process.is_stopped || self.is_paused(process.node) || self.node(process.node).waits_for_cpu
    }

    /// The speakers of this node that run, the oldest first.
    pub(crate) fn running(&self, node: u32) -> Vec<Pid> {
        (0..self.processes.len())
            .filter(|pid| self.processes[*pid].node == node && self.processes[*pid].is_running)
            .collect()
    }

    pub(crate) fn is_running(&self, node: u32) -> bool {
        !self.running(node).is_empty()
    }

    pub(crate) fn is_paused(&self, node: u32) -> bool {
        self.node(node).paused.1.is_some()
    }

    /// The last decision of each speaker that announces.
    pub(crate) fn decisions(&self) -> impl Iterator<Item = (u32, &Decision)> {
        let running = self.processes.iter().filter(|process| process.is_running);
        running.filter_map(|process| Some((process.node, process.decision.as_deref()?)))
    }

    /// The vips for which a speaker reports a failed answer check.
    pub(crate) fn answered_wrongly(&self) -> BTreeSet<IpAddr> {
        let withheld = self.decisions().flat_map(|(_, decision)| &decision.report.shared.withheld);
        withheld.filter(|withheld| withheld.is_failed_probe()).map(|withheld| withheld.vip).collect()
    }

    /// The nodes that each running speaker hears, its own included.
    pub(crate) fn members(&self) -> BTreeMap<NodeName, BTreeSet<NodeName>> {
        self.decisions().map(|(node, decision)| (site::node_name(node), decision.report.members.clone())).collect()
    }

    /// The last decision of the speaker on this node.
    pub(crate) fn decision(&self, node: u32) -> &Decision {
        self.decisions().find(|(own, _)| *own == node).unwrap().1
    }

    /// The nodes that report missing hellos.
    pub(crate) fn missing_hellos(&self) -> BTreeSet<u32> {
        self.decisions()
            .filter(|(_, decision)| !decision.report.missing_hellos.is_empty())
            .map(|(node, _)| node)
            .collect()
    }

    /// The nodes whose speakers announce.
    pub(crate) fn announcing(&self) -> Vec<u32> {
        self.decisions().map(|(node, _)| node).collect()
    }

    /// The keys that the running speakers use.
    pub(crate) fn keys(&self) -> Vec<Vec<HelloKey>> {
        self.decisions().map(|(node, _)| self.node(node).kept.1.clone()).collect()
    }

    /// The time by the clock of a node.
    fn local(&self, node: u32) -> Timestamp {
        let (total, since) = self.node(node).paused;
        since.unwrap_or(self.now) - total
    }

    fn global(&self, node: u32, local: Timestamp) -> Timestamp {
        local + self.node(node).paused.0
    }

    fn pass(&mut self, to: Timestamp) {
        if to.since(self.watched_until) >= self.watch_every {
            let mut answering = Vec::new();
            for process in self.processes.iter().filter(|process| !self.is_away(process.node)) {
                let Some(until) = self.answers_until(process, CLUSTER) else { continue };
                answering.extend(process.answers.iter().map(|(_, vip)| (*vip, site::node_name(process.node), until)));
            }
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

    fn tell(&mut self, pid: Pid, millis: u64, message: Message) {
        self.after(millis, Event::For(pid, message));
    }

    /// Up to this many milliseconds, to a hundredth of one.
    fn up_to(&mut self, millis: u64) -> Duration {
        Duration::from_micros(10 * self.random.between(1, 100 * millis.max(1)))
    }

    fn deliver(&mut self, pid: Pid, message: Message) {
        let node = self.processes[pid].node;
        let (is_paused, now) = (self.is_paused(node), self.local(node));
        let process = &mut self.processes[pid];
        if !process.is_running {
            return;
        }
        if process.is_stopped || process.is_stalled || is_paused || self.nodes[node as usize].waits_for_cpu {
            // The network interface of a paused node drops frames. The kernel keeps them for a stopped process.
            if !is_paused || !matches!(message, Message::Hello(..) | Message::Host(..)) {
                process.inbox.push_back(message);
            }
            return;
        }
        while self.bug == Bug::TrustsTheClock
            && let Some(at) = process.machine.poll_timeout().filter(|at| *at < now)
        {
            process.machine.handle_timeout(at);
        }
        match message {
            Message::Input(input) => self.input(pid, *input),
            Message::Timer if process.timer.take_if(|at| *at <= now).is_some() => {
                process.machine.handle_timeout(now);
                self.apply_outputs(pid);
            }
            Message::Timer => {}
            Message::Hello(..) if self.bug == Bug::IgnoresHellos => {}
            Message::Hello(lan, payload) => {
                let payload = as_read(payload, self.bug);
                self.input(pid, Input::Hello { interface: &interface_name(lan), payload: &payload });
            }
            Message::Host(lan, frame) => self.input(pid, Input::Host { interface: &interface_name(lan), frame }),
            Message::Announcement(lan, vip) => self.announce(pid, lan, vip, Kind::Announcement),
            Message::Claimed(lan, vip, source) => {
                self.input(pid, Input::Claimed { interface: &interface_name(lan), vip, source });
            }
            Message::Keys(keys) => self.input(pid, Input::Keys(&keys)),
            Message::Snapshot(snapshot) => {
                process.decides_from = Some(self.now);
                let snapshot = self.as_seen(node, snapshot);
                let objects = Objects::new(&snapshot, &site::node_name(node), &mut self.processes[pid].memo);
                // The memos of the later stages check themselves in a debug build.
                let fresh = Objects::new(&snapshot, &site::node_name(node), &mut ObjectsMemo::default());
                assert_eq!(objects.reduced, fresh.reduced, "stale objects");
                assert_eq!(objects.vips, Vips::of(&objects.reduced), "stale vips");
                if std::mem::replace(&mut self.processes[pid].pods, objects.pods.clone()) != objects.pods {
                    self.update_rules(pid);
                }
                if self.processes[pid].decision.as_ref().is_some_and(|decision| decision.kept.is_some()) {
                    self.node_mut(node).kept_snapshot = Some(snapshot);
                }
                self.input(pid, Input::Snapshot(objects));
            }
            Message::Facts => {
                let stale_since = process.facts.stale_since.filter(|_| self.bug != Bug::NeverStale);
                let facts = LocalFacts { stale_since, last_contact: stale_since, ..process.facts.clone() };
                self.input(pid, Input::Facts(facts));
            }
            Message::Interfaces => {
                let interfaces: Interfaces = self.interfaces(node);
                self.input(pid, Input::Interfaces(Arc::new(interfaces)));
            }
            Message::TryLock(given) => self.try_lock(pid, given),
            Message::Silence(vips) => process.answers.retain(|vip| !vips.contains(vip)),
        }
    }

    fn input(&mut self, pid: Pid, input: Input<'_>) {
        let now = self.local(self.processes[pid].node);
        let is_frame = matches!(input, Input::Hello { .. } | Input::Host { .. });
        if matches!(input, Input::Host { .. }) {
            self.trace(pid, &input);
        }
        self.processes[pid].machine.handle_input(now, input);
        // Each frame makes the timeout due, and the loop of a speaker calls it after the last waiting one.
        if is_frame && !self.has_waiting_frame(pid) {
            self.processes[pid].machine.handle_timeout(now);
        }
        self.apply_outputs(pid);
    }

    /// With `IRONLB_TRACE=1`, prints what the log leaves out too, so that two builds can be compared.
    #[expect(clippy::disallowed_macros, reason = "the trace is too large to keep")]
    fn trace(&self, pid: Pid, what: &impl Debug) {
        if *IS_TRACED {
            println!("trace {:?} p{pid} {what:?}", self.now);
        }
    }

    fn has_waiting_frame(&self, pid: Pid) -> bool {
        let mut due = self.queue.iter().take_while(|((at, _), _)| *at <= self.now);
        due.any(|(_, event)| matches!(event, Event::For(to, Message::Hello(..) | Message::Host(..)) if *to == pid))
    }

    /// What the loop of the speaker does after each call.
    fn apply_outputs(&mut self, pid: Pid) {
        while let Some(output) = self.processes[pid].machine.poll_output() {
            // A decision contains the whole snapshot.
            if !matches!(output, Output::Decided(_)) {
                self.trace(pid, &output);
            }
            self.apply(pid, output);
        }
        let process = &mut self.processes[pid];
        let valid_until = process.machine.valid_until();
        process.valid_until = [CLUSTER, FRONT].map(|lan| valid_until.get(&interface_name(lan)).copied());
        let (node, timer) = (process.node, process.machine.poll_timeout());
        if let Some(at) = timer.filter(|at| process.timer != Some(*at)) {
            process.timer = timer;
            let at = self.global(node, at) + self.up_to(self.schedule);
            self.at(at, Event::For(pid, Message::Timer));
        }
        self.trace(pid, &valid_until);
    }

    fn apply(&mut self, pid: Pid, output: Output) {
        let node = self.processes[pid].node;
        if !matches!(output, Output::Hello(..) | Output::Probe(..) | Output::Decided(_) | Output::Answer(_)) {
            self.log.push(format!("{} p{pid} n{node}: {output:?}", self.millis()));
        }
        match output {
            Output::Answer(vips) => self.answer(pid, &vips),
            Output::Gateways(interface, all) => self.processes[pid].gateways[frames::lan_at(&interface)] = all,
            Output::Hello(interface, payload, receivers) => {
                self.send_hello(node, frames::lan_at(&interface), &payload, &receivers);
            }
            Output::Probe(interface, probes) => {
                for (address, probe) in probes {
                    self.probe(pid, frames::lan_at(&interface), address, probe, Kind::Arp);
                }
            }
            Output::Announce(interface, vips) => {
                vips.into_iter()
                    .for_each(|vip| self.tell(pid, 0, Message::Announcement(frames::lan_at(&interface), vip)));
            }
            Output::Defend(interface, vip) => self.tell(pid, 0, Message::Announcement(frames::lan_at(&interface), vip)),
            Output::Refresh { interface, vip, .. } => {
                self.announce(pid, frames::lan_at(&interface), vip, Kind::Refresh)
            }
            Output::Decided(decision) => {
                if let Some((claims, keys)) = &decision.kept {
                    let snapshot = decision.snapshot.with_endpoints(self.processes[pid].pods.clone());
                    let kept = (HandOver::clone(claims), keys.clone());
                    let node = self.node_mut(node);
                    (node.kept, node.kept_snapshot) = (kept, Some(Arc::new(snapshot)));
                }
                self.processes[pid].decision = Some(decision.into());
                self.update_rules(pid);
                self.write_report(pid);
            }
            Output::CloseBgp { keeps_routes } => {
                self.processes[pid].decision = None;
                self.update_rules(pid);
                self.close_session(pid, keeps_routes);
            }
            Output::TakeLock { .. } if self.bug == Bug::StaysInStandby && self.processes[pid].has_given_lock => {}
            Output::TakeLock { asks } => {
                if self.processes[pid].taking.replace(asks).is_none() {
                    self.tell(pid, 0, Message::TryLock(None));
                } else {
                    self.ask_for_lock(pid);
                }
            }
            Output::SkipLock => self.adopt(pid, None),
            Output::GiveLock(claims) => {
                self.processes[pid].has_given_lock = true;
                if let Some((_, Some(asker))) = self.node_mut(node).lock.take() {
                    self.tell(asker, 0, Message::TryLock(Some(claims)));
                }
            }
            Output::Ready if !self.processes[pid].is_broken && !self.processes[pid].is_terminated => {
                let is_older =
                    |other: &Process| other.node == node && !other.is_terminated && other.pod < self.processes[pid].pod;
                let older: Vec<Pid> =
                    (0..self.processes.len()).filter(|other| is_older(&self.processes[*other])).collect();
                older.into_iter().for_each(|older| self.fault_after(100, Fault::DeletePod(older)));
            }
            Output::Exit => {
                // The last report does not wait for the throttle (`Writes::finish` in crate `speaker`).
                self.processes[pid].report = WriteThrottle::new(Duration::ZERO);
                self.write_report(pid);
                if self.node(node).lock.is_some_and(|(holder, _)| holder == pid) {
                    self.node_mut(node).kept.0 = HandOver::default();
                }
                self.end(pid);
            }
            Output::Event(ironlb_speaker_core::Event::Lan(_, Notice::Interrupted { node: other })) => {
                *self.watcher.interruptions.entry((site::node_name(node), other)).or_default() += 1;
            }
            Output::Ready | Output::Event(_) => {}
        }
    }

    /// Starts a speaker in a new pod, or again in the pod of an earlier process.
    fn start(&mut self, node: u32, pod: Option<Pid>, is_broken: bool) {
        let (pid, now) = (self.processes.len(), self.local(node));
        let config = Config {
            node: site::node_name(node),
            incarnation: 1000 + pid as u64,
            boot_time: Duration::from_secs(if self.has_wrong_clocks { self.random.between(0, 100_000) } else { 0 }),
            timing: Timing::default(),
        };
        let kept_snapshot = self.node(node).kept_snapshot.clone();
        let boot = kept_snapshot.is_none().then(|| Boot::new(BOOT_DELAY));
        let refresh_period = if self.bug == Bug::NeverRefreshes { Duration::ZERO } else { REFRESH_PERIOD };
        self.processes.push(Process {
            node,
            pod: pod.unwrap_or(pid),
            is_broken,
            machine: Speaker::new(config, ExcludeLabel::LastResort, refresh_period, boot, now),
            is_running: true,
            is_stopped: false,
            is_stalled: false,
            is_terminated: false,
            inbox: VecDeque::new(),
            last_frame_at: self.now,
            timer: None,
            answers: BTreeSet::new(),
            gateways: Default::default(),
            valid_until: [None; 2],
            decision: None,
            pods: kept_snapshot.as_ref().map_or_default(|kept| kept.endpoints.clone()),
            memo: ObjectsMemo::default(),
            rules: RulesThread::new(self.draining, now),
            facts: LocalFacts {
                can_reach: [CLUSTER, FRONT].map(|lan| (routed_target(lan), interface_name(lan))).into(),
                gateways: self.default_gateways.clone(),
                forwards: IpFamily::ALL.into(),
                // The program reads these while its first rules are pending.
                blocked_paths: self.node(node).report.iter().flat_map(|last| last.blocked_paths.clone()).collect(),
                faults: NodeFaults::with_kube_proxy(Some(!self.node(node).fails_health_check)),
                ..LocalFacts::default()
            },
            proxy_tables: MissingProxyTables::default(),
            taking: None,
            has_given_lock: false,
            report: WriteThrottle::new(Duration::from_secs(2)),
            is_connected: false,
            contact_at: now,
            lags: true,
            snapshot_at: self.now,
            decides_from: kept_snapshot.is_some().then_some(self.now + LIST_WAIT),
        });
        let kept = kept_snapshot.map(|kept| Objects::new(&kept, &site::node_name(node), &mut ObjectsMemo::default()));
        let kept = kept.map(|kept| Message::Input(Input::KeptSnapshot(kept).into()));
        let keys = Message::Keys(self.node(node).kept.1.clone());
        [Message::Interfaces, Message::Facts, keys]
            .into_iter()
            .chain(kept)
            .for_each(|message| self.deliver(pid, message));
        self.watch(pid, 0);
    }

    /// The process has ended, and the kernel closes its files.
    fn end(&mut self, pid: Pid) {
        self.processes[pid].is_running = false;
        self.close_session(pid, true);
        let node = self.processes[pid].node;
        self.node_mut(node).lock.take_if(|(holder, _)| *holder == pid);
    }

    fn try_lock(&mut self, pid: Pid, given: Option<HandOver>) {
        let node = self.processes[pid].node;
        if self.processes[pid].taking.is_some() && self.node(node).lock.is_none() {
            (self.node_mut(node).lock, self.processes[pid].taking) = (Some((pid, None)), None);
            self.adopt(pid, given);
        } else if self.processes[pid].taking.is_some() && given.is_none() {
            self.ask_for_lock(pid);
            self.tell(pid, 50, Message::TryLock(None));
        }
    }

    fn ask_for_lock(&mut self, pid: Pid) {
        let Process { node, taking, .. } = self.processes[pid];
        if let (Some(true), Some((holder, asker @ None))) = (taking, &mut self.node_mut(node).lock) {
            let holder = *holder;
            *asker = Some(pid);
            self.tell(holder, 0, Message::Input(Input::LockAsked.into()));
        }
    }

    fn adopt(&mut self, pid: Pid, given: Option<HandOver>) {
        let is_handed_over = given.is_some();
        let claims = given.unwrap_or_else(|| self.node(self.processes[pid].node).kept.0.clone());
        let claims =
            if self.bug == Bug::AdoptsNothing { HandOver::default() } else { HandOver::parse(&claims.encode()) };
        self.input(pid, Input::Adopt { claims: &claims, is_handed_over });
    }
}
