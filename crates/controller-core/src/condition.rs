//! The changes after which an object shows its conditions.
//!
//! Conditions are compared without their times. A condition is written only if it changes, and an Event follows only
//! such a change.

use std::collections::BTreeMap;

use ironlb_diagnose::is_own_condition;
use ironlb_model::{Condition, ConditionWrite, TimedCondition, WallTime};

/// The changes after which a Service shows `wanted`. The conditions in `with_new_time` get a new time even if their
/// status stays the same.
pub(crate) fn changes(shown: &[Condition], wanted: &[Condition], with_new_time: &[&str]) -> Vec<ConditionWrite> {
    let mut writes = Vec::new();
    for condition in wanted {
        let before = shown.iter().find(|before| before.kind == condition.kind);
        let transition = with_new_time.contains(&condition.kind.as_str())
            || before.is_none_or(|before| before.status != condition.status);
        if transition || before != Some(condition) {
            writes.push(ConditionWrite::Set { condition: condition.clone(), transition });
        }
    }

    for old in shown {
        if wanted.iter().all(|condition| condition.kind != old.kind) {
            writes.push(ConditionWrite::Remove { kind: old.kind.to_string() });
        }
    }
    writes
}

/// True if ironlb's own conditions are exactly `wanted`.
pub(crate) fn are_shown(shown: &[Condition], wanted: &[Condition]) -> bool {
    let own = shown.iter().filter(|c| is_own_condition(&c.kind));
    own.count() == wanted.len() && wanted.iter().all(|w| shown.contains(w))
}

/// The whole list of conditions after `wanted` replaces ironlb's own.
pub(crate) fn replacement(
    shown: &[Condition],
    times: &BTreeMap<String, WallTime>,
    wanted: &[Condition],
) -> Vec<TimedCondition> {
    let foreign = shown.iter().filter(|condition| !is_own_condition(&condition.kind));
    let mut all = Vec::new();
    for condition in wanted.iter().chain(foreign) {
        let keeps_status = shown.iter().any(|old| old.kind == condition.kind && old.status == condition.status);
        let since = if keeps_status { times.get(condition.kind.as_str()).copied() } else { None };
        all.push(TimedCondition { condition: condition.clone(), since });
    }
    all
}

#[cfg(test)]
mod tests;
