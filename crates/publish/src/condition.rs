//! The changes after which an object shows its conditions.
//!
//! Conditions are compared without their times. A condition is written only if it changes, and an Event follows only such a change.

use std::collections::BTreeMap;

use ironlb_diagnose::is_own_condition;
use ironlb_model::{Condition, ConditionWrite, TimedCondition, WallTime};

/// The changes after which a Service shows `wanted`. The conditions in `anew` get a new time even if their status stays the same.
pub(crate) fn changes(shown: &[Condition], wanted: &[Condition], anew: &[&str]) -> Vec<ConditionWrite> {
    let now = |kind: &str| shown.iter().find(|c| c.kind == kind);
    let set = wanted.iter().filter_map(|condition| {
        let before = now(&condition.kind);
        let transition = anew.contains(&condition.kind.as_str()) || before.is_none_or(|b| b.status != condition.status);
        (transition || before != Some(condition))
            .then(|| ConditionWrite::Set { condition: condition.clone(), transition })
    });
    let gone = shown.iter().filter(|c| wanted.iter().all(|w| w.kind != c.kind));
    set.chain(gone.map(|c| ConditionWrite::Remove { kind: c.kind.to_string() })).collect()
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
    let others = shown.iter().filter(|c| !is_own_condition(&c.kind));
    let since = |c: &Condition| {
        let is_same = shown.iter().any(|s| s.kind == c.kind && s.status == c.status);
        times.get(c.kind.as_str()).copied().filter(|_| is_same)
    };
    wanted.iter().chain(others).map(|c| TimedCondition { condition: c.clone(), since: since(c) }).collect()
}

#[cfg(test)]
mod tests;
