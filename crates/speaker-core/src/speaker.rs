//! The state machine of a speaker: its state, and which module handles each input and each timeout.

mod decision;
mod inputs;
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

use ironlb_announce::{Boot, DecisionMemo, ExcludeLabel, Memory, PodsMemo};
use ironlb_membership::{Config, Keys, Lan};
use ironlb_model::{InterfaceName, Node, NodeName, Taken, Timestamp, WallTime};

use self::lifecycle::{Lifecycle, Sessions};
use self::refresh::RefreshSchedule;
use crate::cluster_link::ClusterLink;
use crate::conflicts::HeardConflicts;
use crate::known_objects::KnownObjects;
use crate::own_interfaces::OwnInterfaces;
use crate::planned_moves::PlannedMoves;
use crate::schedule::Schedule;
use crate::{Input, LocalFacts, MissingHellos, MissingInput, Output, StartFacts};

/// The wait after [`Input::AnswerFailed`]. Chosen: short, because vips are unreachable meanwhile.
const RETRY: Duration = Duration::from_secs(1);

/// The state machine of a speaker.
///
/// After each call, do what [`Speaker::poll_output`] returns until it returns `None`, and pass [`Speaker::valid_until`]
/// to the part that answers. Call [`Speaker::handle_timeout`] at the time that [`Speaker::poll_timeout`] returns.
#[derive(Debug, Clone)]
pub struct Speaker {
    config: Config,
    exclude_label: ExcludeLabel,
    now: Timestamp,

    lifecycle: Lifecycle,
    is_ready: bool,
    start_facts: StartFacts,
    /// The last [`Event::WaitsFor`](crate::Event::WaitsFor).
    awaited: Option<MissingInput>,
    /// The end of the wait for the first rules.
    rules_deadline: Option<Timestamp>,
    /// `None` before the first decision.
    sessions: Option<Sessions>,

    objects: KnownObjects,
    /// Set if the last decision has got the complete endpoints.
    pods_memo: Option<PodsMemo>,
    interfaces: OwnInterfaces,
    cluster_link: ClusterLink,
    facts: LocalFacts,
    keys: Keys,
    memory: Memory,
    memo: DecisionMemo,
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

    schedule: Schedule,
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
            lifecycle: Lifecycle::Starting,
            is_ready: false,
            start_facts: StartFacts::default(),
            awaited: None,
            rules_deadline: None,
            sessions: None,
            objects: KnownObjects::Waiting { started: now, kept: None },
            pods_memo: None,
            interfaces: OwnInterfaces::default(),
            cluster_link: ClusterLink::default(),
            facts: LocalFacts { booted, ..LocalFacts::default() },
            keys: Keys::default(),
            memory: Memory { follows_another: boot.is_none(), boot, ..Memory::default() },
            memo: DecisionMemo::default(),
            planned_moves: PlannedMoves::default(),
            lans: BTreeMap::new(),
            taken: BTreeMap::new(),
            handed_over: Vec::new(),
            conflicts: HeardConflicts::default(),
            answered_wrongly: BTreeSet::new(),
            defended: BTreeMap::new(),
            refreshes: RefreshSchedule::new(refresh_period, now),
            missing_hellos: BTreeMap::new(),
            schedule: Schedule::immediate(now),
            answer_again_at: None,
            outputs: [Output::TakeLock { asks: false }].into(),
        }
    }

    /// Handles one input.
    pub fn handle_input(&mut self, now: Timestamp, input: Input<'_>) {
        self.now = self.now.max(now);
        match input {
            Input::Snapshot(objects) => self.set_listed_objects(objects),
            Input::KeptSnapshot(objects) => {
                self.objects.offer_kept(objects);
                self.schedule_decision();
            }
            Input::Interfaces(interfaces) => {
                self.interfaces.all = interfaces;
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
            Input::StartFacts(facts) => {
                // They belong to the snapshot that follows, so the lifecycle must not act on them yet.
                self.start_facts = facts;
                return;
            }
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
        self.decide_when_due();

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
        let own = [self.schedule.due_at(), self.answer_again_at, self.life_deadline()];
        self.lans.values().filter_map(Lan::poll_timeout).chain(own.into_iter().flatten()).min()
    }

    /// For each interface: from this time on, no vip may be answered. An interface that is missing must not answer now.
    #[must_use]
    pub fn valid_until(&self) -> BTreeMap<InterfaceName, Timestamp> {
        self.lans.iter().filter_map(|(name, lan)| Some((name.clone(), lan.valid_until()?))).collect()
    }

    fn schedule_decision(&mut self) {
        self.schedule.request(self.now);
    }

    fn wall_time(&self, at: Timestamp) -> WallTime {
        WallTime(self.facts.booted.0.saturating_add(at.since(Timestamp::ZERO).as_secs().cast_signed()))
    }

    /// See [`KnownObjects::stale_since`].
    fn stale_since(&self) -> Option<Timestamp> {
        self.objects.stale_since(self.facts.stale_since, self.now)
    }

    fn own_node(&self) -> Option<&Node> {
        self.objects.snapshot()?.nodes.get(&self.config.node).map(Arc::as_ref)
    }
}
