//! The path of a forwarded packet, by the rules that follow from each speaker's last decision. No node is found dead.

use std::net::IpAddr;

use ironlb_machine::{Decision, LocalFacts};
use ironlb_model::{Hop, IpFamily, ProbeTag, Reducer};
use ironlb_rules::{NodeProbes, Placement, ProxyMode, RuleInputs};

use super::frames::address;
use super::{CLUSTER, Cluster, FRONT, Message, Pid};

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

    pub(crate) fn edit_facts(&mut self, node: u32, change: impl Fn(&mut LocalFacts)) {
        for pid in self.running(node) {
            change(&mut self.processes[pid].facts);
            self.deliver(pid, Message::Facts);
        }
    }

    pub(super) fn update_path_checks(&mut self, pid: Pid) {
        let mut checks = std::mem::take(&mut self.processes[pid].path_checks);
        self.with_rule_inputs(pid, |inputs, decision| checks.update(inputs, &decision.move_requests));
        self.processes[pid].path_checks = checks;
        self.probe_paths(pid);
        self.note_path_results(pid);
    }

    /// Sends the probes that are due.
    pub(super) fn probe_paths(&mut self, pid: Pid) {
        let node = self.processes[pid].node;
        let now = self.local(node);
        let process = &mut self.processes[pid];
        if !process.works() || process.path_checks.poll_timeout().is_none_or(|at| at > now) {
            return;
        }
        for probe in process.path_checks.next_round(now) {
            self.node_mut(node).sent_probes += 1;
            let lan = if probe.from == address(node, CLUSTER) { CLUSTER } else { FRONT };
            let neighbor = self.all().find(|to| address(*to, lan) == probe.to && self.connects(lan, node, *to));
            for receiver in neighbor.map(|to| self.running(to)).unwrap_or_default() {
                let control = ProbeTag { path: probe.path, round: probe.round, is_control: true };
                if !self.node(node).has_source_filter {
                    self.processes[receiver].path_checks.hear(ProbeTag { is_control: false, ..control });
                }
                self.processes[receiver].path_checks.hear(control);
                self.note_path_results(receiver);
            }
        }
        self.note_path_results(pid);
    }

    fn note_path_results(&mut self, pid: Pid) {
        let super::Process { facts, path_checks, rules: Some(_), .. } = &mut self.processes[pid] else { return };
        let (blocked, passed) = (path_checks.blocked(), path_checks.passed_request());
        if facts.blocked_paths != blocked || facts.passed_request != passed {
            (facts.blocked_paths, facts.passed_request) = (blocked, passed);
            self.tell(pid, 0, Message::Facts);
        }
    }

    fn hop(&self, vip: IpAddr, node: u32) -> Option<Hop> {
        self.running(node).into_iter().rev().find_map(|pid| {
            let mut plan = self.with_rule_inputs(pid, |inputs, _| inputs.plan())?;
            plan.rules.remove(&IpFamily::V4)?.hops?.into_iter().find(|(of, _)| *of == vip).map(|(_, hop)| hop)
        })
    }

    /// `None` before the first decision of the process.
    fn with_rule_inputs<T>(&self, pid: Pid, work: impl FnOnce(&RuleInputs<'_>, &Decision) -> T) -> Option<T> {
        let decision @ Decision { snapshot, is_current, step, report, heard, .. } =
            self.processes[pid].rules.as_deref()?;
        let (is_current, report, interfaces) =
            (*is_current, &(&report.shared).into(), &self.interfaces(self.processes[pid].node));
        let (proxy, probes) = (ProxyMode::Netfilter, &NodeProbes::default());
        let numbers = ironlb_model::RoutingNumbers::DEFAULT;
        Some(work(
            &RuleInputs {
                heard,
                lost: &decision.lost,
                last_contact: decision.last_contact,
                proxy_changed_at: None,
                masquerade_mark: None,
                snapshot,
                placements: &Reducer::default().update(&snapshot.services, &self.processes[pid].pods, Placement::of),
                is_current,
                step,
                report,
                interfaces,
                proxy,
                probes,
                numbers,
                draining: self.draining,
            },
            decision,
        ))
    }
}
