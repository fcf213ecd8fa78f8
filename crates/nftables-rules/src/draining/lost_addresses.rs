//! The addresses that nodes have just lost. `nmcli connection up` and `netplan apply` remove them for a moment, and a
//! ring that changed meanwhile would reset its connections. A packet that cannot be forwarded is only sent again.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ironlb_model::{Interface, InterfaceName, NodeName, Prefix, ReportedInterface, Timestamp};

use crate::{RuleDecision, RulePlan};

/// Chosen: a restart of the network takes less than a second, and DHCP can need a few more after the carrier is back.
const OWN_KEPT_FOR: Duration = Duration::from_secs(5);

/// The same for another node. Chosen: its next report can be seconds late, because its writes have just failed.
const OTHERS_KEPT_FOR: Duration = Duration::from_secs(15);

#[derive(Debug, Clone)]
struct Lost {
    interface: InterfaceName,
    prefix: Prefix,
    /// `None` while the interface has no carrier.
    until: Option<Timestamp>,
}

/// The addresses that have left the report of this node or of another one, and that the rings still use.
#[derive(Debug, Clone, Default)]
pub struct LostAddresses {
    last_decision: Option<Arc<RuleDecision>>,
    by_node: BTreeMap<NodeName, Vec<Lost>>,
    /// The indexes of the interfaces that had rules in the last plan.
    with_rules: BTreeSet<u32>,
}

impl LostAddresses {
    /// Compares the reports with those of the last call.
    pub(crate) fn update(&mut self, decision: &Arc<RuleDecision>, now: Timestamp) {
        let RuleDecision { snapshot, report: own, .. } = decision.as_ref();
        if let Some(last) = self.last_decision.replace(Arc::clone(decision)) {
            self.compare(&own.node, &last.report.interfaces, &own.interfaces, now + OWN_KEPT_FOR);
            for (node, report) in snapshot.speakers.iter().filter(|(node, _)| **node != own.node) {
                if let Some(before) = last.snapshot.speakers.get(node).filter(|before| !Arc::ptr_eq(before, report)) {
                    self.compare(node, &before.interfaces, &report.interfaces, now + OTHERS_KEPT_FOR);
                }
            }
        }
        self.by_node.retain(|node, lost| !lost.is_empty() && snapshot.nodes.contains_key(node));
    }

    /// Forgets the addresses whose time is over. Call it at [`LostAddresses::next_end`].
    pub(crate) fn expire(&mut self, now: Timestamp) {
        for lost in self.by_node.values_mut() {
            lost.retain(|one| one.until.is_none_or(|until| now < until));
        }
    }

    /// `end` is for the addresses whose time begins now.
    fn compare(&mut self, node: &NodeName, before: &[ReportedInterface], after: &[ReportedInterface], end: Timestamp) {
        if before == after {
            return;
        }
        let lost = self.by_node.entry(node.clone()).or_default();
        let removed = only_in(before, after);
        lost.extend(removed.map(|(name, prefix)| Lost { interface: name.clone(), prefix, until: None }));
        // The address is back, or has moved to another interface, such as a new bridge.
        for (_, gained) in only_in(after, before) {
            lost.retain(|one| one.prefix.trunc() != gained.trunc());
        }

        for one in lost {
            let is_down = after.iter().any(|nic| nic.name == one.interface && !nic.up);
            one.until = if is_down { None } else { one.until.or(Some(end)) };
        }
    }

    pub(crate) fn set_planned(&mut self, plan: &RulePlan) {
        self.with_rules = plan.rules.values().flat_map(|rules| rules.interfaces.iter().copied()).collect();
    }

    /// When the next address is forgotten.
    pub(crate) fn next_end(&self) -> Option<Timestamp> {
        self.by_node.values().flatten().filter_map(|one| one.until).min()
    }

    /// The lost addresses of this node, each with its interface.
    pub(crate) fn of(&self, node: &NodeName) -> impl Iterator<Item = (&InterfaceName, Prefix)> + Clone {
        self.by_node.get(node).into_iter().flatten().map(|one| (&one.interface, one.prefix))
    }

    /// True if this interface of the own node keeps its rules, although it may have lost the subnet that has caused them.
    pub(crate) fn keeps_rules(&self, own: &NodeName, nic: &Interface) -> bool {
        self.with_rules.contains(&nic.index) && self.of(own).any(|(name, _)| *name == nic.name)
    }
}

/// The prefixes that an interface has in `one`, and not in `other`.
fn only_in<'a>(
    one: &'a [ReportedInterface],
    other: &'a [ReportedInterface],
) -> impl Iterator<Item = (&'a InterfaceName, Prefix)> {
    let all = |nics: &'a [ReportedInterface]| {
        nics.iter().flat_map(|nic| nic.all_prefixes().map(|prefix| (&nic.name, *prefix)))
    };
    let in_other: BTreeSet<_> = all(other).collect();
    all(one).filter(move |entry| !in_other.contains(entry))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nic(name: &str, prefixes: &[&str]) -> ReportedInterface {
        ReportedInterface {
            name: name.into(),
            alternative_names: Vec::new(),
            up: true,
            prefixes: prefixes.iter().map(|prefix| prefix.parse().unwrap()).collect(),
            on_link_prefixes: Vec::new(),
        }
    }

    #[test]
    fn subnet_is_kept_unless_an_interface_has_gained_it_since() {
        let (own, other) = ("192.0.2.1/24", "192.0.2.2/24");
        let with = |eth0: &[&str], br0: &[&str]| [nic("eth0", eth0), nic("br0", br0)];

        for (name, reports, is_kept) in [
            ("it is gone", vec![with(&[own], &[]), with(&[], &[])], true),
            ("another interface had it before", vec![with(&[own], &[other]), with(&[], &[other])], true),
            ("it is back", vec![with(&[own], &[]), with(&[], &[]), with(&[own], &[])], false),
            ("a new lease", vec![with(&[own], &[]), with(&[], &[]), with(&[other], &[])], false),
            ("a bridge has it at once", vec![with(&[own], &[]), with(&[], &[own])], false),
            ("a bridge has it later", vec![with(&[own], &[]), with(&[], &[]), with(&[], &[own])], false),
        ] {
            let (mut lost, node) = (LostAddresses::default(), NodeName::from("n0"));

            for [before, after] in reports.array_windows() {
                lost.compare(&node, before, after, Timestamp::ZERO);
            }

            assert_eq!(lost.of(&node).next().is_some(), is_kept, "{name}");
        }
    }
}
