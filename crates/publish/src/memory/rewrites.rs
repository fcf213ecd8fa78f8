//! Another program undoes a write of the controller again and again. The controller then waits longer before each repetition.
//!
//! A write is a repetition if the object should show the same as after the last write of this kind. So news is never delayed. The wait doubles,
//! so it is about as long as the other program has kept on.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::time::Duration;

use ironlb_model::{ObjectRef, Timestamp, fnv};

/// So many repetitions do not wait. Chosen: a person may replace a manifest twice in a minute.
const AT_ONCE: u32 = 2;
/// The first wait. Chosen: much longer than a write, and too short for a user to mind.
const FIRST: Duration = Duration::from_secs(5);
/// The longest wait. Chosen, as for a contended status.
const LONGEST: Duration = Duration::from_mins(10);
/// A write is forgotten if no repetition follows within this time after its wait. Chosen: slower programs cause no load.
const HOLDS: Duration = Duration::from_mins(1);

/// What a write makes of an object.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Aim {
    /// The [`category`](crate::Action::category) of the action.
    kind: &'static str,
    /// A hash, because the controller may write 10,000 Services in a minute.
    hash: u64,
}

impl Aim {
    pub(crate) fn new(kind: &'static str, wanted: &impl Debug) -> Self {
        Self { kind, hash: fnv(format!("{wanted:?}").bytes()) }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct LastWrite {
    hash: u64,
    repetitions: u32,
    /// The next repetition waits until this time.
    not_before: Timestamp,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Rewrites(BTreeMap<(ObjectRef, &'static str), LastWrite>);

impl Rewrites {
    /// Notes a write that succeeded. True if it is the first one that had to wait.
    pub(super) fn on_written(&mut self, object: &ObjectRef, Aim { kind, hash }: Aim, now: Timestamp) -> bool {
        let key = (object.clone(), kind);
        let last = self.0.get(&key).filter(|last| last.hash == hash);
        let repetitions = last.map_or(0, |last| last.repetitions.saturating_add(1));
        let doubled = |times| FIRST.saturating_mul(2_u32.saturating_pow(times)).min(LONGEST);
        let wait = repetitions.checked_sub(AT_ONCE).map_or(Duration::ZERO, doubled);
        self.0.insert(key, LastWrite { hash, repetitions, not_before: now + wait });
        repetitions == AT_ONCE + 1
    }

    /// The time until which this write waits, if it does. `aim` takes microseconds, so it is called only if a write of the object waits.
    pub(super) fn not_before(&self, object: &ObjectRef, aim: impl Fn() -> Aim, now: Timestamp) -> Option<Timestamp> {
        let of_object = self.0.range((object.clone(), "")..).take_while(|((other, _), _)| other == object);
        let mut waiting = of_object.filter(|(_, last)| last.not_before > now);
        waiting.find(|((_, kind), last)| aim() == Aim { kind, hash: last.hash }).map(|(_, last)| last.not_before)
    }

    pub(super) fn forget_old(&mut self, now: Timestamp) {
        self.0.retain(|_, last| last.not_before + HOLDS > now);
    }
}
