//! Another controller undoes a write of ironlb again and again. ironlb then waits longer before each repetition.
//!
//! A write is a repetition if the object should show the same as after the last write of this kind. So news is never
//! delayed. The wait doubles, so it is about as long as the other controller has kept on.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{ObjectRef, Service, Snapshot, Timestamp};

use crate::in_flight::{Aim, Write};

/// So many repetitions do not wait. Chosen: k3s ServiceLB clears a status about twice for each pod of a rolling update,
/// and clients fail during a wait.
pub(super) const AT_ONCE: u32 = 20;
/// The first wait. Chosen: much longer than a write, and too short for a user to mind.
const FIRST: Duration = Duration::from_secs(5);
/// The longest wait. Chosen: long enough for an administrator to notice, and it ends without an action by the user.
const LONGEST: Duration = Duration::from_mins(10);
/// A write is forgotten if no repetition follows within this time after its wait. Chosen: slower controllers cause no
/// load, and a wait would only leave the Service without its address for longer.
const FORGET_AFTER: Duration = Duration::from_secs(20);

#[derive(Debug, Clone, PartialEq, Eq)]
struct LastWrite {
    aim: Aim,
    /// Of a Service: its addresses after the write.
    addresses: Vec<IpAddr>,
    repetitions: u32,
    /// The next repetition waits until this time.
    not_before: Timestamp,
}

impl LastWrite {
    /// True if this write gave the Service an address that its status no longer has.
    fn is_reverted_in(&self, service: &Service) -> bool {
        let has_lost_address = self.addresses.iter().any(|address| service.addresses().all(|held| held != *address));
        has_lost_address && self.aim == Aim::addresses(service, &self.addresses)
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Rewrites(BTreeMap<(ObjectRef, &'static str), LastWrite>);

impl Rewrites {
    /// Records a write that succeeded. True if it is the first one that had to wait.
    pub(super) fn on_written(&mut self, now: Timestamp, object: &ObjectRef, write: &Write) -> bool {
        let aim = write.aim;
        let key = (object.clone(), aim.kind);
        let last = self.0.get(&key).filter(|last| last.aim == aim);
        let repetitions = last.map_or(0, |last| last.repetitions.saturating_add(1));

        let not_before = match repetitions.checked_sub(AT_ONCE) {
            Some(doublings) => now + FIRST.saturating_mul(2_u32.saturating_pow(doublings)).min(LONGEST),
            None => now,
        };
        self.0.insert(key, LastWrite { aim, addresses: write.addresses.clone(), repetitions, not_before });
        repetitions == AT_ONCE + 1
    }

    /// The time until which this write waits, if it does. `aim` takes microseconds, so it is called only if a write of
    /// the object waits.
    pub(super) fn not_before(&self, object: &ObjectRef, aim: impl Fn() -> Aim, now: Timestamp) -> Option<Timestamp> {
        let of_object = self.0.range((object.clone(), "")..).take_while(|((other, _), _)| other == object);
        of_object
            .map(|(_, last)| last)
            .find(|last| last.not_before > now && last.aim == aim())
            .map(|last| last.not_before)
    }

    /// The Services that wait for an address that was removed from their status, each with the end of its wait.
    pub(super) fn contended<'a>(
        &'a self,
        snapshot: &'a Snapshot,
        now: Timestamp,
    ) -> impl Iterator<Item = (&'a Service, Timestamp)> {
        let waiting = self.0.iter().filter(move |(_, last)| last.not_before > now);
        waiting.filter_map(|((object, _), last)| {
            let ObjectRef::Service(id) = object else { return None };
            let service = snapshot.services.get(id)?;
            last.is_reverted_in(service).then_some((service.as_ref(), last.not_before))
        })
    }

    pub(super) fn forget_old(&mut self, now: Timestamp) {
        self.0.retain(|_, last| last.not_before + FORGET_AFTER > now);
    }
}
