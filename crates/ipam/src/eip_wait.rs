//! The wait after a change of the Eips. kubectl applies the objects of a file one by one, so a private Eip may arrive
//! just after a public one.

use std::time::Duration;

use ironlb_model::{Snapshot, Timestamp};

/// Chosen: kubectl and GitOps tools write dozens of objects in this time, and a new user hardly notices it.
pub const EIP_WAIT: Duration = Duration::from_secs(2);

/// Chosen: two tools that fight over an Eip delay a new Service only this long.
pub const LONGEST_EIP_WAIT: Duration = Duration::from_secs(10);

/// Whether automatic assignment waits. A leader's first snapshot is no change, so a failover delays no address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EipWait {
    /// The uid and generation of each Eip, and whether it is a default or is being deleted.
    seen: Option<Vec<(String, i64, bool, bool)>>,
    /// The beginning and the end of the wait.
    wait: Option<(Timestamp, Timestamp)>,
}

impl EipWait {
    /// Call it once before each plan. Returns [`Overlay::awaits_eips`](crate::Overlay::awaits_eips).
    pub fn observe(&mut self, snapshot: &Snapshot, now: Timestamp) -> bool {
        let eips = snapshot.eips.values().map(|eip| (eip.uid.clone(), eip.generation, eip.is_default, eip.deleting));
        let before = self.seen.replace(eips.collect());
        if before.is_some() && before != self.seen {
            let began = self.wait.map_or(now, |(began, _)| began);
            self.wait = Some((began, (now + EIP_WAIT).min(began + LONGEST_EIP_WAIT)));
        }
        self.wait.take_if(|(_, end)| *end <= now);
        self.wait.is_some()
    }

    #[must_use]
    pub fn end(&self) -> Option<Timestamp> {
        self.wait.map(|(_, end)| end)
    }
}
