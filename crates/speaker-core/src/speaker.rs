//! The state machine of a speaker: its inputs, and its decisions.

mod lans;
mod lifecycle;
mod presence;
mod refresh;
mod report;
mod view;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{Boot, ExcludeLabel, Memory, Objects, Snapshot, Step, step, without_pod_interfaces};
use ironlb_membership::{Config, Keys, Lan};
use ironlb_model::{EndpointsMap, InterfaceName, Interfaces, Node, NodeName, Taken, Timestamp, WallTime};

use self::lifecycle::{Lifecycle, RingExit, Sessions};
use self::refresh::RefreshSchedule;
use crate::cluster_link::ClusterLink;
use crate::conflicts::HeardConflicts;
use crate::planned_moves::PlannedMoves;
use crate::{Decision, Event, Input, LocalFacts, MissingHellos, Output, Staleness};

/// Changes within this time are decided together. Chosen: a list of 10,000 objects causes a few decisions, and no user
/// notices the delay.
const DEBOUNCE: Duration = Duration::from_millis(5);

/// Each Service and each node adds this time to [`pause_after`]. Chosen: on a busy node, a decision on 4,000 vips takes
/// 40 ms. Its thread has a high priority, so the pause limits the thread to a tenth of a core.
const PAUSE_FOR_EACH: Duration = Duration::from_micros(100);

/// The next decision after a node has claimed new vips. It balances the load with these claims. Chosen: long, because a
/// decision on 10,000 vips is slow, and no vip waits for this one.
const DECISION_AFTER_CLAIMS: Duration = Duration::from_secs(1);

/// A speaker that starts waits for this long for the API server. Then it uses the kept snapshot. Chosen: a working API
/// server has answered by then, and routers wait for 30 s for a speaker that restarts.
const STALE_AFTER: Duration = Duration::from_secs(5);

/// The wait after [`Input::AnswerFailed`]. Chosen: short, because vips are unreachable meanwhile.
const RETRY: Duration = Duration::from_secs(1);

/// The shortest time between two decisions on a cluster of this size. A failover does not wait. More frequent snapshots
/// would be useless.
#[must_use]
pub fn pause_after(snapshot: &Snapshot) -> Duration {
    PAUSE_FOR_EACH.saturating_mul(u32::try_from(snapshot.services.len() + snapshot.nodes.len()).unwrap_or(u32::MAX))
}

/// The state machine of a speaker.
///
/// After each call, do what [`Speaker::poll_output`] returns until it returns `None`, and pass [`Speaker::valid_until`]
/// to the part that answers. Call [`Speaker::handle_timeout`] at the time that [`Speaker::poll_timeout`] returns.
#[derive(Debug, Clone)]
pub struct Speaker {
    config: Config,
    exclude_label: ExcludeLabel,
    now: Timestamp,
    started: Timestamp,
    lifecycle: Lifecycle,
    is_ready: bool,
    /// See [`Input::ReportShowsRoutes`].
    report_shows_routes: bool,
    /// The end of the wait for the first rules.
    rules_deadline: Option<Timestamp>,
    /// Set while the speaker of a node without traffic exits. Other nodes still forward packets through its tables.
    ring_exit: Option<RingExit>,
    /// `None` before the first decision.
    sessions: Option<Sessions>,

    /// See [`Objects::reduced`].
    snapshot: Option<Arc<Snapshot>>,
    pods: EndpointsMap,
    /// True if the last decision has got `pods`.
    reads_pods: bool,
    /// The snapshot of the last speaker, until it is used or the watches have one.
    kept_snapshot: Option<Objects>,
    /// True if the watches have had a snapshot.
    has_listed: bool,
    /// See [`LocalView::current_since`](ironlb_announce::LocalView::current_since).
    current_since: Option<Timestamp>,
    staleness: Option<Staleness>,
    all_interfaces: Arc<Interfaces>,
    /// See [`Decision::interfaces`].
    node_interfaces: Arc<Interfaces>,
    /// The same, but a LAN without a carrier keeps its last addresses.
    interfaces: Arc<Interfaces>,
    /// Since when an interface is down. A short loss of the carrier changes no owner.
    down_since: BTreeMap<InterfaceName, Timestamp>,
    cluster_link: ClusterLink,
    facts: LocalFacts,
    keys: Keys,
    memory: Memory,
    planned_moves: PlannedMoves,

    lans: BTreeMap<InterfaceName, Lan>,
    /// Since when and why this node answers for each vip.
    taken: BTreeMap<IpAddr, Taken>,
    /// The vips that were handed to this node since the last decision, each with its last owner.
    handed_over: Vec<(IpAddr, NodeName)>,
    conflicts: HeardConflicts,
    /// The vips for which a node has reported a failed answer check.
    answered_wrongly: BTreeSet<IpAddr>,
    /// When each vip was defended.
    defended: BTreeMap<IpAddr, Timestamp>,
    refreshes: RefreshSchedule,
    /// Since when a LAN seems to drop hellos.
    missing_hellos: BTreeMap<InterfaceName, (MissingHellos, Timestamp)>,

    decide_at: Option<Timestamp>,
    /// No decision comes before this time.
    paused_until: Timestamp,
    answer_again_at: Option<Timestamp>,
    outputs: VecDeque<Output>,
}

impl Speaker {
    /// A speaker that knows nothing. `boot` is `None` if another speaker ran on this node since the last boot.
    /// `refresh_period` is the time between two refreshes of a vip, or zero for none.
    #[must_use]
    pub fn new(
        config: Config,
        exclude_label: ExcludeLabel,
        refresh_period: Duration,
        boot: Option<Boot>,
        now: Timestamp,
    ) -> Self {
        let booted = WallTime(config.boot_time.as_secs().cast_signed());
        Self {
            config,
            exclude_label,
            now,
            started: now,
            lifecycle: Lifecycle::Starting,
            is_ready: false,
            report_shows_routes: false,
            rules_deadline: None,
            ring_exit: None,
            sessions: None,
            snapshot: None,
            pods: EndpointsMap::default(),
            reads_pods: false,
            kept_snapshot: None,
            has_listed: false,
            current_since: None,
            staleness: None,
            all_interfaces: Arc::default(),
            node_interfaces: Arc::default(),
            interfaces: Arc::default(),
            down_since: BTreeMap::new(),
            cluster_link: ClusterLink::default(),
            facts: LocalFacts { booted, ..LocalFacts::default() },
            keys: Keys::default(),
            memory: Memory { follows_another: boot.is_none(), boot, ..Memory::default() },
            planned_moves: PlannedMoves::default(),
            lans: BTreeMap::new(),
            taken: BTreeMap::new(),
            handed_over: Vec::new(),
            conflicts: HeardConflicts::default(),
            answered_wrongly: BTreeSet::new(),
            defended: BTreeMap::new(),
            refreshes: RefreshSchedule::new(refresh_period, now),
            missing_hellos: BTreeMap::new(),
            decide_at: Some(now),
            paused_until: now,
            answer_again_at: None,
            outputs: [Output::TakeLock { asks: false }].into(),
        }
    }

    /// Handles one input.
    pub fn handle_input(&mut self, now: Timestamp, input: Input<'_>) {
        self.now = self.now.max(now);
        match input {
            Input::Snapshot(snapshot) => self.set_listed_snapshot(snapshot),
            Input::KeptSnapshot(snapshot) => {
                self.kept_snapshot = if self.snapshot.is_none() { Some(snapshot) } else { None };
                self.schedule_decision();
            }
            Input::Interfaces(interfaces) => {
                self.all_interfaces = interfaces;
                self.select_interfaces();
            }
            Input::Facts(facts) => self.set_facts(facts),
            Input::Keys(keys) => {
                self.keys.offer(keys);
                self.choose_keys();
            }
            Input::Hello { interface, payload } => self.hear_hello(interface, payload),
            Input::Unsent(interface) => {
                if let Some(lan) = self.lans.get_mut(interface) {
                    lan.on_send_failure();
                }
            }
            Input::AnswerFailed => self.answer_again_at = Some(self.now + RETRY),
            Input::Host { interface, frame } => self.hear_host(interface, frame),
            Input::Claimed { interface, vip, source } => self.hear_claim(interface, vip, source),
            Input::Adopt { claims, is_handed_over } => self.adopt(claims, is_handed_over),
            Input::ReportShowsRoutes(shows_routes) => self.report_shows_routes = shows_routes,
            Input::LockAsked => self.begin_hand_over(),
            Input::BgpClosed => self.on_sessions_closed(),
            Input::Terminate => self.terminate(),
        }

        self.drain_lan_outputs();
        self.advance_lifecycle();
    }

    /// See [`Lan::set_unread_frames`].
    pub fn set_unread_frames(&mut self, has_unread_frames: bool) {
        self.lans.values_mut().for_each(|lan| lan.set_unread_frames(has_unread_frames));
    }

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        self.now = self.now.max(now);
        for lan in self.lans.values_mut() {
            // Each frame causes a timeout, which must not cost a step on every other LAN.
            if lan.poll_timeout().is_none_or(|at| at <= self.now) {
                lan.handle_timeout(self.now);
            }
        }
        self.drain_lan_outputs();
        self.find_missing_hellos();

        if self.decide_at.is_some_and(|at| at <= self.now) {
            self.decide_at = None;
            self.update_timed_state();
            let wake_at = self.decide();
            let deadlines = self.own_deadlines().chain(wake_at).chain(self.decide_at);
            self.decide_at = deadlines.filter(|at| *at > self.now).min();
        }

        if self.answer_again_at.is_some_and(|at| at <= self.now) {
            self.send_answers();
        }
        self.refresh_next_vip();
        self.advance_lifecycle();
    }

    /// The next thing to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When to call [`Speaker::handle_timeout`].
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        let own = [self.decide_at, self.answer_again_at, self.life_deadline()];
        self.lans.values().filter_map(Lan::poll_timeout).chain(own.into_iter().flatten()).min()
    }

    /// For each interface: from this time on, no vip may be answered. An interface that is missing must not answer now.
    #[must_use]
    pub fn valid_until(&self) -> BTreeMap<InterfaceName, Timestamp> {
        self.lans.iter().filter_map(|(name, lan)| Some((name.clone(), lan.valid_until()?))).collect()
    }

    /// Leaves out the interfaces of pods, as soon as the objects show which others are needed.
    fn select_interfaces(&mut self) {
        let selected = match &self.snapshot {
            Some(snapshot) => Arc::new(without_pod_interfaces(&self.all_interfaces, snapshot, self.in_use(snapshot))),
            None => Arc::clone(&self.all_interfaces),
        };
        if selected != self.node_interfaces {
            self.node_interfaces = Arc::clone(&selected);
            self.set_interfaces(selected);
        }
    }

    /// The interfaces that matter even without an address, which they may have lost with their carrier.
    fn in_use<'a>(&'a self, snapshot: &'a Snapshot) -> BTreeSet<&'a InterfaceName> {
        let mut names: BTreeSet<_> = self.lans.keys().chain(&self.cluster_link.interface).collect();
        names.extend(snapshot.speakers.get(&self.config.node).into_iter().flat_map(|report| &report.lans));
        names.extend(self.facts.can_reach.values());
        names.extend(self.facts.default_next_hops.iter().map(|hop| &hop.interface));
        names
    }

    fn set_interfaces(&mut self, mut interfaces: Arc<Interfaces>) {
        self.down_since.retain(|name, _| interfaces.by_name.get(name).is_some_and(|interface| !interface.up));
        for interface in interfaces.by_name.values().filter(|interface| !interface.up) {
            self.down_since.entry(interface.name.clone()).or_insert(self.now);
        }

        // systemd-networkd removes the addresses when the carrier is lost. The LAN still has these subnets.
        for before in self.lans.keys().filter_map(|name| self.interfaces.by_name.get(name)) {
            if self.down_since.contains_key(&before.name)
                && let Some(interface) = Arc::make_mut(&mut interfaces).by_name.get_mut(&before.name)
            {
                interface.prefixes.clone_from(&before.prefixes);
            }
        }

        self.interfaces = interfaces;
        self.set_links();
        self.schedule_decision();
    }

    fn set_facts(&mut self, facts: LocalFacts) {
        if facts == self.facts {
            return;
        }

        if facts.stale_since.is_some() {
            self.current_since = None;
        }
        self.facts = facts;
        self.select_interfaces();
        self.set_links();
        self.schedule_decision();
    }

    /// Takes a snapshot from the watches, which ends the use of the kept one.
    fn set_listed_snapshot(&mut self, snapshot: Objects) {
        if !std::mem::replace(&mut self.has_listed, true) {
            self.schedule_decision();
        }
        self.kept_snapshot = None;
        if let Some(Staleness { since, until: None }) = self.staleness {
            self.staleness = Some(Staleness { since, until: Some(self.wall_time(self.now)) });
            self.outputs.push_back(Output::Event(Event::KeptSnapshot(false)));
        }
        self.set_snapshot(snapshot);
    }

    fn set_snapshot(&mut self, Objects { reduced: snapshot, pods }: Objects) {
        let is_same = self.snapshot.as_ref() == Some(&snapshot) && (!self.reads_pods || self.pods == pods);
        self.pods = pods;

        self.correct_wrong_answers(&snapshot);
        self.snapshot = Some(snapshot);
        self.forget_removed_nodes();
        self.choose_keys();
        if !is_same {
            self.select_interfaces();
            self.schedule_decision();
        }
    }

    fn schedule_decision(&mut self) {
        let soon = (self.now + DEBOUNCE).max(self.paused_until);
        self.decide_at = Some(self.decide_at.map_or(soon, |at| at.min(soon)));
    }

    fn wall_time(&self, at: Timestamp) -> WallTime {
        WallTime(self.facts.booted.0.saturating_add(at.since(Timestamp::ZERO).as_secs().cast_signed()))
    }

    /// When the objects were last known to be current. `None` while they are, and in the first seconds.
    fn stale_since(&self) -> Option<Timestamp> {
        let is_late = self.now.since(self.started) >= STALE_AFTER;
        if self.has_listed { self.facts.stale_since } else { is_late.then_some(self.started) }
    }

    /// Updates what changes with the time alone.
    fn update_timed_state(&mut self) {
        if self.stale_since().is_some() {
            self.use_kept_snapshot();
        }
        let is_current = self.has_listed && self.stale_since().is_none();
        self.current_since = if is_current { self.current_since.or(Some(self.now)) } else { None };

        self.update_cluster_link();
        self.set_links();
        self.conflicts.forget_old(self.now);
        self.drain_lan_outputs();
    }

    fn use_kept_snapshot(&mut self) {
        let Some(kept) = self.kept_snapshot.take() else { return };
        self.staleness = Some(Staleness { since: self.wall_time(self.now), until: None });
        self.outputs.push_back(Output::Event(Event::KeptSnapshot(true)));
        self.set_snapshot(kept);
    }

    fn update_cluster_link(&mut self) {
        let address = self.own_node().and_then(|node| node.addresses.first().copied());
        let has_changed = self.cluster_link.update(address, &self.interfaces, self.has_clients(), self.now);
        if has_changed && let Some(interface) = &self.cluster_link.interface {
            self.outputs.push_back(Output::Event(Event::Carrier(interface.clone(), self.cluster_link.carrier)));
        }
    }

    fn own_node(&self) -> Option<&Node> {
        self.snapshot.as_ref()?.nodes.get(&self.config.node).map(Arc::as_ref)
    }

    /// The times at which [`Speaker::update_timed_state`] or the report changes. Some may have passed.
    fn own_deadlines(&self) -> impl Iterator<Item = Timestamp> {
        let short_losses = self.down_since.values().map(|since| *since + self.config.timing.silence_timeout());
        let reports = self.missing_hellos.values().map(|(kind, since)| *since + kind.reported_after());
        let start = (!self.has_listed).then(|| self.started + STALE_AFTER);
        let rules = if self.facts.rules_pending { self.rules_deadline } else { None };
        let single = [start, rules, self.cluster_link.deadline(), self.conflicts.due(), self.planned_moves.deadline()];
        short_losses.chain(reports).chain(single.into_iter().flatten())
    }

    /// Hides a new cordon or drain of this node until its paths are checked.
    fn delay_planned_move(&mut self, snapshot: Arc<Snapshot>) -> Arc<Snapshot> {
        self.planned_moves.update(&snapshot, &self.config.node, self.facts.passed_request, self.now);
        // A node without rules gets no probes, and a speaker that exits has no time.
        if self.facts.forwards.is_empty() || matches!(self.lifecycle, Lifecycle::Leaving { .. }) {
            self.planned_moves.end_wait();
        }
        self.planned_moves.without_waiting_request(snapshot)
    }

    /// Decides, if this speaker announces. Returns when the decision may change without an input.
    fn decide(&mut self) -> Option<Timestamp> {
        if !self.lifecycle.announces() {
            return None;
        }
        let snapshot = self.snapshot.clone()?;

        let snapshot = self.delay_planned_move(snapshot);
        let view = self.view(&snapshot);
        // An unhealthy node may reach only its own pods, so their nodes now matter with the policy `Cluster` too.
        self.reads_pods = !view.unhealthy.is_empty();
        let complete = self.reads_pods.then(|| snapshot.with_endpoints(self.pods.unreduced()));
        let step = step(complete.as_ref().unwrap_or(&snapshot), &view, &mut self.memory, self.now);
        self.paused_until = self.now + pause_after(&snapshot);
        self.sessions = Some(Sessions::of(&step.announcements.bgp, &self.facts));

        let have_lans_changed = self.apply_to_lans(&snapshot, &step);
        // The claims that follow from a decision seldom change the next one, so that one can wait.
        self.decide_at = have_lans_changed.then_some(self.now + DECISION_AFTER_CLAIMS);

        self.explain_hand_overs(&snapshot, &view, &step.announcements);

        let wake_at = step.wake_at;
        if self.lifecycle.reports() {
            self.publish_decision(snapshot, step);
        }
        wake_at
    }

    /// Passes a decision to the LANs, and updates the answers. Returns true if that has changed an input of the
    /// decision.
    fn apply_to_lans(&mut self, snapshot: &Snapshot, step: &Step) -> bool {
        // The decision has seen all earlier changes. Each further change calls `schedule_decision`.
        self.decide_at = None;
        self.elect(snapshot, &step.announcements);
        self.drain_lan_outputs();
        self.update_answers();
        self.decide_at.is_some()
    }

    fn publish_decision(&mut self, snapshot: Arc<Snapshot>, mut step: Step) {
        let heard = self.heard_nodes(&snapshot);
        let mut report = self.report(&snapshot, &heard, &mut step.announcements);
        let kept =
            matches!(self.lifecycle, Lifecycle::Announcing { .. }).then(|| (self.claims().into(), self.keys.used()));
        let runs_bgp = self.lifecycle.runs_bgp() && !self.waits_for_rules();
        if !self.lifecycle.runs_bgp() {
            // A speaker that exits may have no successor, because its node may be shutting down.
            report.shared.bgp.kept.clear();
        }
        if !runs_bgp {
            // This may be the last report, and the facts show the end of the sessions only later.
            let bgp = &mut report.shared.bgp;
            (bgp.established, bgp.advertised, bgp.advertised_count) = Default::default();
        }

        let bgp = &report.shared.bgp;
        let is_restarting = bgp.kept.keys().any(|peer| !bgp.established.contains_key(peer));
        let decision = Decision {
            snapshot,
            interfaces: Arc::clone(&self.node_interfaces),
            is_current: self.current_since.is_some(),
            last_contact: self.facts.last_contact,
            step: Arc::new(step),
            heard,
            lost: self.lost_nodes(),
            incarnations: self.incarnations(),
            move_requests: self.planned_moves.requests.clone(),
            runs_bgp,
            keeps_last_report: !self.is_ready && is_restarting,
            report: Arc::new(report),
            kept,
        };
        self.outputs.push_back(Output::Decided(Box::new(decision)));
    }
}
