//! The path of a forwarded packet, by the rules that follow from each speaker's last decision. No node is found dead.

use std::net::IpAddr;

use ironlb_announce::{NodeProbes, ProxyMode, RuleInputs};
use ironlb_machine::{Decision, Facts};
use ironlb_model::{Hop, IpFamily};

use super::frames::address;
use super::{CLUSTER, Cluster, Message};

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

    pub(crate) fn edit_facts(&mut self, node: u32, change: impl Fn(&mut Facts)) {
        for pid in self.running(node) {
            change(&mut self.processes[pid].facts);
            self.deliver(pid, Message::Facts);
        }
    }

    fn hop(&self, vip: IpAddr, node: u32) -> Option<Hop> {
        self.running(node).into_iter().rev().find_map(|pid| {
            let Decision { snapshot, is_current, step, report, .. } = self.processes[pid].rules.as_deref()?;
            let (is_current, report, interfaces) = (*is_current, &report.shared, &self.interfaces(node));
            let (proxy, probes) = (ProxyMode::Netfilter, &NodeProbes::default());
            let mut plan = RuleInputs { snapshot, is_current, step, report, interfaces, proxy, probes }.plan();
            plan.rules.remove(&IpFamily::V4)?.hops?.into_iter().find(|(of, _)| *of == vip).map(|(_, hop)| hop)
        })
    }
}
