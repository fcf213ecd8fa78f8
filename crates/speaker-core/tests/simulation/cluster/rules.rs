//! The thread of the rules in each speaker: the real state machine, its sockets, and a kernel that accepts each plan at
//! once. There is no conntrack, no kube-proxy, and no reply of a pod.

use std::mem::take;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{
    FailoverPort, Hop, HostFrame, IpFamily, PathProbe, Probe, ProbeKind, ProbeTag, RoutingNumbers, Rules, Timestamp,
};
use ironlb_nftables_rules::{
    Accepted, ConnectionDraining, Facts, Frame, Input, Output, ProxyMode, ProxySettings, RuleSettings, RulesMachine,
    Sockets,
};
use ironlb_speaker_core::LocalFacts;

use super::frames::{address, in_ipv4, interface_name, lan_at};
use super::{Bug, CLUSTER, Cluster, Event, FRONT, Lan, Message, Pid, Process};
use crate::traffic::Kind;

/// The defaults of kube-proxy.
const PROXY: ProxySettings = ProxySettings { mode: ProxyMode::Netfilter, masquerade_mark: Some(0x4000) };

#[derive(Debug)]
pub(super) struct RulesThread {
    machine: RulesMachine,
    /// The IPv4 tables in the kernel. They end with their process.
    loaded: Rules,
    /// By the clock of the cluster.
    wake_at: Option<Timestamp>,
    /// For each LAN: true if a probe has opened its sockets.
    listens: [bool; 2],
    /// What waits in the sockets.
    frames: Vec<Frame>,
    ping_replies: Vec<IpAddr>,
    path_probes: Vec<ProbeTag>,
}

impl RulesThread {
    pub(super) fn new(draining: ConnectionDraining, started: Timestamp) -> Self {
        let settings = RuleSettings { numbers: RoutingNumbers::DEFAULT, draining, pod_failover: true };
        Self {
            machine: RulesMachine::new(settings, started),
            loaded: Rules::default(),
            wake_at: None,
            listens: [false; 2],
            frames: Vec::new(),
            ping_replies: Vec::new(),
            path_probes: Vec::new(),
        }
    }

    fn close_unused_sockets(&mut self) {
        if !self.machine.needs(Sockets::Frames) {
            self.listens = [false; 2];
            self.frames.clear();
        }
        if !self.machine.needs(Sockets::Pings) {
            self.ping_replies.clear();
        }
    }
}

impl Cluster {
    /// The nodes that see a packet which no node knows.
    pub(crate) fn path(&self, vip: IpAddr, first: u32) -> Vec<u32> {
        let (mut path, mut left) = (vec![first], u8::MAX);
        while left > 0
            && let Some(hop) = self.hop(vip, path[path.len() - 1])
        {
            left = left.min(hop.nodes) - 1;
            let next = hop.last.filter(|_| left == 0).or(hop.next);
            path.extend(self.all().find(|node| Some(address(*node, CLUSTER)) == next));
        }
        path
    }

    fn hop(&self, vip: IpAddr, node: u32) -> Option<Hop> {
        let newest_first = self.running(node).into_iter().rev();
        let mut hops = newest_first.flat_map(|pid| &self.processes[pid].rules.loaded.hops).flatten();
        hops.find(|(of, _)| *of == vip).map(|(_, hop)| *hop)
    }

    /// The ports in the tables of pod failover on this node.
    pub(crate) fn failover_ports(&self, node: u32) -> impl Iterator<Item = &FailoverPort> {
        let tables = self.running(node).into_iter().flat_map(|pid| &self.processes[pid].rules.loaded.pod_failover);
        tables.flat_map(|table| &table.ports)
    }

    /// The nodes that have a table of pod failover.
    pub(crate) fn avoiding(&self) -> Vec<u32> {
        self.all().filter(|node| self.failover_ports(*node).next().is_some()).collect()
    }

    pub(crate) fn edit_facts(&mut self, node: u32, change: impl Fn(&mut LocalFacts)) {
        for pid in self.running(node) {
            change(&mut self.processes[pid].facts);
            self.deliver(pid, Message::Facts);
        }
    }

    /// Passes the newest decision and the newest pods.
    pub(super) fn update_rules(&mut self, pid: Pid) {
        let now = self.local(self.processes[pid].node);
        let Process { decision, pods, rules, .. } = &mut self.processes[pid];
        let decision = decision.as_ref().map(|decision| Arc::new(decision.for_rules()));
        let facts = Facts { decision, pods: pods.clone(), proxy: PROXY, ..Facts::default() };
        rules.machine.handle_input(now, Input::Facts(facts));
        self.run_rule_outputs(pid);
    }

    /// The thread runs soon after `at`, unless it runs earlier anyway.
    pub(super) fn wake_rules(&mut self, pid: Pid, at: Timestamp) {
        let at = at.max(self.now) + Duration::from_micros(self.rules_random.between(10, 1000 * self.schedule.max(1)));
        let wake_at = &mut self.processes[pid].rules.wake_at;
        if wake_at.is_none_or(|planned| at < planned) {
            *wake_at = Some(at);
            self.at(at, Event::Rules(pid));
        }
    }

    /// Runs in a stalled speaker too, because a stall stops only the thread that decides.
    pub(super) fn run_rules(&mut self, pid: Pid) {
        let is_due = self.processes[pid].rules.wake_at.take_if(|at| *at <= self.now).is_some();
        let process = &self.processes[pid];
        if !is_due || !process.is_running || self.is_frozen(process) {
            return;
        }

        let now = self.local(process.node);
        let RulesThread { machine, frames, .. } = &mut self.processes[pid].rules;
        if machine.poll_timeout().is_some_and(|at| at <= now) {
            machine.handle_timeout(now);
        } else {
            machine.handle_input(now, Input::Frames(take(frames)));
        }
        self.run_rule_outputs(pid);
    }

    /// What the loop of the rules does after each call.
    fn run_rule_outputs(&mut self, pid: Pid) {
        let node = self.processes[pid].node;
        let now = self.local(node);
        while let Some(output) = self.processes[pid].rules.machine.poll_output() {
            if let Some(answer) = self.run_rule_output(pid, output) {
                self.processes[pid].rules.machine.handle_input(now, answer);
            }
        }
        self.publish_rule_status(pid);

        let rules = &mut self.processes[pid].rules;
        rules.close_unused_sockets();
        let next = if rules.frames.is_empty() { rules.machine.poll_timeout() } else { Some(now) };
        if let Some(at) = next {
            self.wake_rules(pid, self.global(node, at));
        }
    }

    /// Returns the answer, if the machine expects one.
    fn run_rule_output(&mut self, pid: Pid, output: Output) -> Option<Input> {
        self.trace(pid, &output);
        let rules = &mut self.processes[pid].rules;
        match output {
            Output::Load(plan) => {
                let new = plan.rules.get(&IpFamily::V4).cloned().unwrap_or_default();
                let kept = rules.loaded.pod_failover.take().filter(|_| self.bug == Bug::AvoidsPodsForever);
                rules.loaded = Rules { pod_failover: new.pod_failover.or(kept), ..new };
                let accepted = Accepted::all_of(&plan);
                return Some(Input::Loaded(plan, accepted));
            }
            Output::Check => return Some(Input::Checked { received: 0, must_load: false }),
            Output::Read(Sockets::Frames) => return Some(Input::Frames(take(&mut rules.frames))),
            Output::Read(Sockets::Pings) => return Some(Input::PingReplies(take(&mut rules.ping_replies))),
            Output::Read(Sockets::PathProbes) => return Some(Input::PathProbes(take(&mut rules.path_probes))),
            Output::Probe { interface, address, to } => {
                rules.listens[lan_at(&interface)] = true;
                self.probe(pid, lan_at(&interface), address, Probe { to, kind: ProbeKind::Resolution }, Kind::RulesArp);
            }
            Output::Ping(to) => self.ping(pid, to),
            Output::PathProbe(probe) => self.probe_path(self.processes[pid].node, &probe),
            Output::ForgetSlowPods => {}
            Output::DeleteClosedConnections(vips) => {
                let (millis, node) = (self.millis(), self.processes[pid].node);
                self.node_mut(node).deletions.extend(vips.into_iter().map(|vip| (millis, vip)));
            }
            Output::StandBy => rules.loaded.pod_failover = None,
            Output::RemoveTables => rules.loaded = Rules::default(),
        }
        None
    }

    /// A load takes no time and no client sends packets, so scenarios set `rules_pending` and `receives_forwarded` with
    /// [`Cluster::edit_facts`].
    fn publish_rule_status(&mut self, pid: Pid) {
        let Process { facts, rules, .. } = &mut self.processes[pid];
        let status = rules.machine.status();
        let has_changed = facts.forwards != status.forwards
            || facts.blocked_paths != status.blocked_paths
            || facts.passed_request != status.passed_request;
        if has_changed && !status.is_pending {
            facts.forwards = status.forwards;
            facts.blocked_paths = status.blocked_paths;
            facts.passed_request = status.passed_request;
            self.tell(pid, 0, Message::Facts);
        }
    }

    /// `sender` is `None` for a hello.
    pub(super) fn receive_for_rules(&mut self, pid: Pid, lan: Lan, sender: Option<HostFrame>) {
        let Process { node, rules, .. } = &self.processes[pid];
        if rules.listens[lan] && !self.is_paused(*node) && !self.rules_random.of_thousand(self.lan(lan).loss) {
            self.processes[pid].rules.frames.push(Frame { interface: interface_name(lan), sender });
            self.wake_rules(pid, self.now);
        }
    }

    /// The kernel of a node answers, whatever its processes do.
    fn ping(&mut self, pid: Pid, to: IpAddr) {
        let from = self.processes[pid].node;
        let node = self.all().find(|node| address(*node, CLUSTER) == in_ipv4(to)).unwrap();
        let losses = [self.network.link_loss(from, node), self.network.link_loss(node, from), self.network.loss];
        if self.connects(CLUSTER, from, node) && !losses.into_iter().any(|loss| self.rules_random.of_thousand(loss)) {
            self.processes[pid].rules.ping_replies.push(to);
        }
    }

    fn probe_path(&mut self, node: u32, probe: &PathProbe) {
        self.node_mut(node).sent_probes += 1;
        let lan = if in_ipv4(probe.from) == address(node, CLUSTER) { CLUSTER } else { FRONT };
        let neighbor = self.all().find(|to| address(*to, lan) == in_ipv4(probe.to) && self.connects(lan, node, *to));
        let control = ProbeTag { path: probe.path, round: probe.round, is_control: true };
        let forwarded = (!self.node(node).has_source_filter).then_some(ProbeTag { is_control: false, ..control });

        for receiver in neighbor.map_or_default(|to| self.running(to)) {
            let rules = &mut self.processes[receiver].rules;
            if rules.machine.needs(Sockets::PathProbes) {
                rules.path_probes.extend(forwarded.into_iter().chain([control]));
            }
        }
    }
}
