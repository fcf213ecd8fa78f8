//! When a node loads its rules, and when it probes other nodes.

use std::collections::{BTreeSet, VecDeque};
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{InterfaceName, IpFamily, MacAddr, ProbeTag, ServiceMap, Timestamp};

use crate::draining::Moves;
use crate::io::{Accepted, Facts, Frame, Input, Output, RuleDecision, RuleSettings, Sockets, Status};
use crate::missing::Obstacles;
use crate::node_macs::NodeMacs;
use crate::pod_failover::{DueProbes, StartedProbes};
use crate::{
    ChosenPods, ConnectionDraining, DeadNodes, LostAddresses, NodeProbes, ObservedPods, PathChecks, Placement,
    PlacementMemo, PlanMemo, PodRules, ProxyMode, RuleInputs, RulePlan,
};

/// How often the counters are read, and the sysctls and the mode of kube-proxy while they are unknown. Chosen: after a
/// boot, kube-proxy may start later than the speaker, and a check takes less than a millisecond.
pub const CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A node counts as receiving for this long after a forwarded packet. Chosen: twice the TCP keepalive interval of Go
/// programs.
const RECEIVING_FOR: Duration = Duration::from_secs(30);

/// A speaker keeps its rules for this long after a hand-over. Chosen: the new speaker is ready after 10 s at the
/// latest.
const KEPT_FOR: Duration = Duration::from_secs(15);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    Removal,
    Check,
    Probes(Prober),
    Ping,
    DeadNodesUpdate,
    ObservedPodsUpdate,
    PathProbes,
    LostAddressesUpdate,
    ClosedConnections,
}

/// The senders of ARP and NDP probes. They share their sockets, but count missing answers differently.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Prober {
    Ring,
    DeadNodes,
    /// See [`NodeMacs::take_unconfirmed`].
    Confirmation,
}

/// What the last plan follows from. Each other input, and each timer, causes a load by itself.
#[derive(Debug)]
struct Planned {
    decision: Arc<RuleDecision>,
    placements: ServiceMap<Placement>,
    pod_rules: PodRules,
}

/// The state machine for the rules of one speaker.
///
/// After each call of [`handle_input`](Self::handle_input) or [`handle_timeout`](Self::handle_timeout), run all outputs
/// of [`poll_output`](Self::poll_output). It is apart from the speaker's own machine, because a load can block for
/// seconds.
#[derive(Debug)]
pub struct RulesMachine {
    settings: RuleSettings,
    started: Timestamp,
    facts: Facts,
    planned: Option<Planned>,
    placements: PlacementMemo,
    memo: PlanMemo,
    pub(crate) dead_nodes: DeadNodes,
    observed_pods: ObservedPods,
    chosen_pods: ChosenPods,
    path_checks: PathChecks,
    lost_addresses: LostAddresses,
    moves: Moves,
    ring_probes: NodeProbes,
    node_macs: NodeMacs,
    ring_nodes: BTreeSet<(InterfaceName, IpAddr)>,
    /// The round of probes that is due. It starts after the received frames are read, and after the rules are loaded if
    /// these frames show that a node has returned.
    waiting_round: Option<Prober>,
    check_at: Timestamp,
    ring_probes_at: Timestamp,
    /// Set while this speaker keeps its tables after a hand-over.
    remove_at: Option<Timestamp>,
    received_packets: u64,
    receives_until: Timestamp,
    status: Status,
    outputs: VecDeque<Output>,
}

impl RulesMachine {
    /// The checks are due at whole intervals after `started`, together with the other timers of the process.
    #[must_use]
    pub fn new(settings: RuleSettings, started: Timestamp) -> Self {
        Self {
            settings,
            started,
            facts: Facts::default(),
            planned: None,
            placements: PlacementMemo::default(),
            memo: PlanMemo::default(),
            dead_nodes: DeadNodes::default(),
            observed_pods: ObservedPods::default(),
            chosen_pods: ChosenPods::default(),
            path_checks: PathChecks::default(),
            lost_addresses: LostAddresses::default(),
            moves: Moves::default(),
            ring_probes: NodeProbes::default(),
            node_macs: NodeMacs::default(),
            ring_nodes: BTreeSet::new(),
            waiting_round: None,
            check_at: Timestamp::ZERO,
            ring_probes_at: Timestamp::ZERO,
            remove_at: None,
            received_packets: 0,
            receives_until: Timestamp::ZERO,
            status: Status { is_pending: true, ..Status::default() },
            outputs: VecDeque::new(),
        }
    }

    pub fn handle_input(&mut self, now: Timestamp, input: Input) {
        match input {
            Input::Facts(facts) => self.on_facts(now, facts),
            Input::Frames(frames) => self.on_frames(now, frames),
            Input::PingReplies(senders) => self.on_ping_replies(now, senders),
            Input::PathProbes(tags) => self.on_path_probes(now, tags),
            Input::Loaded(plan, accepted) => self.on_loaded(now, plan, &accepted),
            Input::Checked { received, must_load } => self.on_checked(now, received, must_load),
        }
    }

    /// Runs the earliest timer if it is due. Pass new [`Facts`] first, because a timer can cause a load.
    pub fn handle_timeout(&mut self, now: Timestamp) {
        let Some((_, timer)) = self.next_timer().filter(|(at, _)| *at <= now) else { return };
        match timer {
            Timer::Removal => self.remove_tables(),
            Timer::Check => {
                self.check_at = now.next_tick(self.started, CHECK_INTERVAL);
                self.outputs.push_back(Output::Check);
            }
            // An answer may have waited during a load, so each round begins with a read. It reads only its own sockets,
            // because a flood of frames must not delay the pings.
            Timer::Probes(prober) => {
                self.waiting_round = Some(prober);
                self.outputs.push_back(Output::Read(Sockets::Frames));
            }
            Timer::Ping => self.outputs.push_back(Output::Read(Sockets::Pings)),
            Timer::PathProbes => self.outputs.push_back(Output::Read(Sockets::PathProbes)),
            Timer::DeadNodesUpdate | Timer::ObservedPodsUpdate => self.load(now),
            Timer::LostAddressesUpdate => {
                self.lost_addresses.expire(now);
                self.load(now);
            }
            Timer::ClosedConnections => {
                let vips = self.moves.take_due(now);
                self.outputs.extend((!vips.is_empty()).then_some(Output::DeleteClosedConnections(vips)));
            }
        }
    }

    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When to call [`RulesMachine::handle_timeout`]. The time may have passed already.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<Timestamp> {
        self.next_timer().map(|(at, _)| at)
    }

    /// False if the caller should close these sockets.
    #[must_use]
    pub fn needs(&self, sockets: Sockets) -> bool {
        match sockets {
            Sockets::Frames => !self.ring_nodes.is_empty() || self.dead_nodes.probe_at().is_some(),
            Sockets::Pings => self.dead_nodes.ping_at().is_some(),
            Sockets::PathProbes => self.path_checks.poll_timeout().is_some(),
        }
    }

    /// What the rules do, once all outputs have run.
    #[must_use]
    pub fn status(&self) -> Status {
        let passed_request = self.path_checks.passed_request();
        Status { passed_request, uncovered: self.dead_nodes.uncovered(), ..self.status.clone() }
    }

    fn next_timer(&self) -> Option<(Timestamp, Timer)> {
        let timers = [
            (self.remove_at, Timer::Removal),
            (Some(self.check_at), Timer::Check),
            ((!self.ring_nodes.is_empty()).then_some(self.ring_probes_at), Timer::Probes(Prober::Ring)),
            (self.dead_nodes.probe_at(), Timer::Probes(Prober::DeadNodes)),
            (self.node_macs.confirm_at(), Timer::Probes(Prober::Confirmation)),
            (self.dead_nodes.ping_at(), Timer::Ping),
            (self.dead_nodes.update_at(), Timer::DeadNodesUpdate),
            (self.observed_pods.update_at(), Timer::ObservedPodsUpdate),
            (self.path_checks.poll_timeout(), Timer::PathProbes),
            (self.lost_addresses.next_end(), Timer::LostAddressesUpdate),
            (self.moves.due_at(), Timer::ClosedConnections),
        ];
        timers.into_iter().filter_map(|(at, timer)| Some((at?, timer))).min()
    }

    fn on_facts(&mut self, now: Timestamp, facts: Facts) {
        let before = std::mem::replace(&mut self.facts, facts);
        if self.facts.decision.is_none() {
            if before.decision.is_some() {
                self.stand_by(now);
            }
            return;
        }

        self.remove_at = None;
        // `load_if_changed` compares only the decision and the pods, so it would miss a change of kube-proxy.
        if (before.proxy, before.proxy_change) == (self.facts.proxy, self.facts.proxy_change) {
            self.load_if_changed(now);
        } else {
            self.load(now);
        }
    }

    /// The other tables stay until the next speaker has its own. Pod failover ends, because only the active speaker can
    /// know that a node has returned.
    fn stand_by(&mut self, now: Timestamp) {
        self.planned = None;
        self.remove_at = Some(now + KEPT_FOR);
        self.dead_nodes = DeadNodes::default();
        self.observed_pods = ObservedPods::default();
        self.lost_addresses = LostAddresses::default();
        self.status.avoided.clear();
        self.outputs.push_back(Output::StandBy);
    }

    fn remove_tables(&mut self) {
        self.remove_at = None;
        self.path_checks = PathChecks::default();
        self.set_ring_nodes(BTreeSet::new());
        self.status.is_pending = true;
        self.outputs.push_back(Output::RemoveTables);
    }

    fn set_ring_nodes(&mut self, nodes: BTreeSet<(InterfaceName, IpAddr)>) {
        if nodes.is_empty() {
            // Without further rounds, a node would count as dead forever.
            self.ring_probes = NodeProbes::default();
        }
        self.ring_nodes = nodes;
    }

    fn on_checked(&mut self, now: Timestamp, received: u64, must_load: bool) {
        if received > self.received_packets {
            self.receives_until = now + RECEIVING_FOR;
        }
        self.received_packets = received;
        self.status.is_receiving = now < self.receives_until;
        if must_load {
            self.load(now);
        }
    }

    fn on_frames(&mut self, now: Timestamp, frames: Vec<Frame>) {
        let mut has_node_returned = false;
        for Frame { interface, sender } in frames {
            let alive = sender.filter(|frame| self.node_macs.hear(interface.clone(), *frame, now));
            has_node_returned |= self.dead_nodes.hear(&interface, alive, now);
            if let Some(frame) = alive {
                has_node_returned |= self.ring_probes.hear(interface, frame.address);
            }
        }

        if has_node_returned && self.facts.decision.is_some() {
            // The round starts after this load, so that its probes get their full time.
            self.load(now);
        } else {
            self.run_waiting_round(now);
        }
    }

    /// Each round sends its probes before the load that it causes, because that load can take seconds.
    fn run_waiting_round(&mut self, now: Timestamp) {
        match self.waiting_round.take() {
            Some(Prober::Ring) => self.probe_ring(now),
            Some(Prober::DeadNodes) => self.probe_dead_nodes(now),
            Some(Prober::Confirmation) => {
                for (interface, address) in self.node_macs.take_unconfirmed() {
                    self.probe_node(interface, address, now);
                }
            }
            None => {}
        }
    }

    fn probe_ring(&mut self, now: Timestamp) {
        self.ring_probes_at = now + NodeProbes::INTERVAL;
        let has_node_died = self.ring_probes.start_round(&self.ring_nodes);
        for (interface, address) in self.ring_probes.due() {
            self.probe_node(interface, address, now);
        }
        if has_node_died {
            self.outputs.push_back(Output::ForgetSlowPods);
            self.load(now);
        }
    }

    fn probe_dead_nodes(&mut self, now: Timestamp) {
        let StartedProbes { probes, have_outages_changed } = self.dead_nodes.start_due_probes(now);
        if let Some(DueProbes { interface, node, mac, other_hosts }) = probes {
            self.node_macs.add(interface.clone(), node, mac, now);
            self.probe_node(interface.clone(), node, now);
            for address in other_hosts {
                self.outputs.push_back(Output::Probe { interface: interface.clone(), address, to: MacAddr::BROADCAST });
            }
        }
        if have_outages_changed {
            self.load(now);
        }
    }

    fn probe_node(&mut self, interface: InterfaceName, address: IpAddr, now: Timestamp) {
        let to = self.node_macs.start_probe(interface.clone(), address, now);
        self.outputs.push_back(Output::Probe { interface, address, to });
    }

    fn on_ping_replies(&mut self, now: Timestamp, senders: Vec<IpAddr>) {
        let before = self.dead_nodes.outages();
        for sender in senders {
            self.dead_nodes.hear_reply(sender, now);
        }
        self.outputs.extend(self.dead_nodes.start_due_ping(now).map(Output::Ping));
        if self.dead_nodes.outages() != before {
            self.load(now);
        }
    }

    fn on_path_probes(&mut self, now: Timestamp, tags: Vec<ProbeTag>) {
        for tag in tags {
            self.path_checks.hear(tag);
        }
        self.outputs.extend(self.path_checks.start_round(now).into_iter().map(Output::PathProbe));
        if self.path_checks.blocked() != self.status.blocked_paths {
            self.load(now);
        }
    }

    fn load(&mut self, now: Timestamp) {
        self.planned = None;
        self.load_if_changed(now);
    }

    /// Does nothing while this speaker does not announce.
    fn load_if_changed(&mut self, now: Timestamp) {
        let Facts { decision: Some(decision), pods, proxy, proxy_change, boot_time } = &self.facts else { return };
        let placements = Placement::of_all(&decision.snapshot.services, pods, &mut self.placements);
        self.lost_addresses.update(decision, now);
        let inputs = RuleInputs {
            snapshot: &decision.snapshot,
            vips: &decision.vips,
            placements: &placements,
            is_current: decision.is_current,
            last_contact: decision.last_contact,
            proxy_changed_at: proxy_change.map(|at| Timestamp::ZERO + at.saturating_sub(*boot_time)),
            step: &decision.step,
            report: &decision.report,
            heard: &decision.heard,
            lost: &decision.lost,
            incarnations: &decision.incarnations,
            interfaces: &decision.interfaces,
            proxy: proxy.mode,
            masquerade_mark: if self.settings.pod_failover { proxy.masquerade_mark } else { None },
            probes: &self.ring_probes,
            lost_addresses: &self.lost_addresses,
            numbers: self.settings.numbers,
            draining: self.settings.draining,
        };

        // Pods change all day, and most of these changes must not cost a pass over all Services.
        let unchanged = self.planned.take().filter(|last| last.decision == *decision && last.placements == placements);
        self.dead_nodes.update(&inputs, pods, now);
        let mut pod_rules = PodRules::new(&inputs, pods, &self.dead_nodes);
        self.chosen_pods.add_removed(&inputs, pods, &mut pod_rules, now);

        if unchanged.is_none_or(|last| last.pod_rules != pod_rules) {
            self.path_checks.update(&inputs, &decision.move_requests);
            self.status.blocked_paths = self.path_checks.blocked();
            let mut plan = inputs.plan(&mut self.memo);
            pod_rules.add_to(&mut plan.rules);
            self.observed_pods.spare_others(&mut plan.rules, now);
            self.moves.update(&inputs, &plan, now);
            self.lost_addresses.set_planned(&plan);
            self.outputs.push_back(Output::Load(plan));
        }
        self.planned = Some(Planned { decision: Arc::clone(decision), placements, pod_rules });
    }

    fn on_loaded(&mut self, now: Timestamp, plan: RulePlan, accepted: &Accepted) {
        self.observed_pods.set_loaded(accepted.pods.iter().filter_map(|family| plan.rules.get(family)), now);
        if self.dead_nodes.take_new_death() {
            self.outputs.push_back(Output::ForgetSlowPods);
        }
        self.update_status(&plan, accepted);
        self.set_ring_nodes(plan.probed);
        self.run_waiting_round(now);
    }

    fn update_status(&mut self, plan: &RulePlan, accepted: &Accepted) {
        let proxy = self.facts.proxy;
        let drains = self.settings.draining != ConnectionDraining::Never;
        let needs_mark = self.settings.pod_failover && proxy.mode == ProxyMode::Netfilter;
        let obstacles = Obstacles {
            blocked_path: self.status.blocked_paths.first().cloned(),
            other_proxy: plan.other_proxy,
            refused_tables: accepted.errors.clone(),
            is_proxy_unsupported: proxy.mode == ProxyMode::Unknown,
            is_conntrack_too_strict: drains && accepted.is_conntrack_strict,
            is_blocked_by_firewall: accepted.is_blocked_by_firewall,
            vip_with_too_many_nodes: plan.too_many_nodes,
            lacks_masquerade_bit: needs_mark && proxy.masquerade_mark.is_none(),
        };

        let status = &mut self.status;
        status.is_pending = false;
        status.missing = if plan.rules.is_empty() { None } else { obstacles.cause_to_report() };
        status.rejects = with_unused_families(&accepted.reject, plan);

        let forwards = drains && !obstacles.prevent_forwarding();
        status.forwards = if forwards { with_unused_families(&accepted.forward, plan) } else { BTreeSet::new() };
        let awaited = plan.families_with(|rules| !rules.awaited.is_empty());
        status.forwards_awaited = !awaited.is_empty() && awaited.is_subset(&status.forwards);

        let avoided = self.planned.iter().flat_map(|planned| &planned.pod_rules.avoided);
        let in_effect = avoided.filter(|(family, _)| accepted.pods.contains(family));
        status.avoided = in_effect.flat_map(|(_, nodes)| nodes.clone()).collect();
    }
}

/// Adds the families without vips, so that the first vip of a family changes no report.
fn with_unused_families(loaded: &BTreeSet<IpFamily>, plan: &RulePlan) -> BTreeSet<IpFamily> {
    IpFamily::ALL.into_iter().filter(|family| loaded.contains(family) || !plan.rules.contains_key(family)).collect()
}
