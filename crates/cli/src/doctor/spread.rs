//! Suggests `ironlb rebalance`. The findings come from the plan of that command, so the command ends them.

use std::collections::BTreeSet;

use ironlb_announce::{ExcludeLabel, Imbalance, Move};
use ironlb_diagnose::ObjectFinding;
use ironlb_model::{ObjectRef, Reason};

use crate::facts::ClusterFacts;
use crate::rebalance;

pub(super) fn findings(facts: &ClusterFacts) -> Vec<ObjectFinding> {
    let Some(speakers) = &facts.installation.daemon_set else { return Vec::new() };
    let moves = rebalance::plan(&facts.snapshot, ExcludeLabel::from_arguments(&speakers.arguments));

    let mut found = Vec::new();
    let mut overloaded = BTreeSet::new();
    for Move { vip, service, from, to, cause } in moves {
        if cause == Imbalance::Misplaced {
            let message = format!("{vip} is on node {from}, although node {to} is preferred");
            found.push(finding(&ObjectRef::Service(service), message));
        } else if cause == Imbalance::VeryUneven {
            overloaded.insert(from);
        }
    }
    for node in overloaded {
        found.push(finding(&ObjectRef::Node(node), "it has far more than its share of the addresses".to_owned()));
    }
    found
}

fn finding(object: &ObjectRef, message: String) -> ObjectFinding {
    ObjectFinding::new(Reason::RebalanceSuggested.name(), object, message)
}
