//! The Eips that have just appeared. A file creates one object after another, so a private Eip may be a moment behind a
//! public one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ironlb_model::{EipName, Snapshot, Timestamp};

/// Chosen: kubectl and GitOps tools create dozens of objects in this time, and a new user hardly notices it.
const NEW_FOR: Duration = Duration::from_secs(2);

/// Until when each Eip is new. The Eips of a leader's first snapshot never are, so a failover delays no address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NewEips {
    /// By uid. `None` before the first snapshot.
    ends: Option<BTreeMap<String, Timestamp>>,
}

impl NewEips {
    /// Records the Eips that have appeared since the last call. Returns [`Overlay::new_eips`](crate::Overlay::new_eips).
    pub fn observe(&mut self, snapshot: &Snapshot, now: Timestamp) -> BTreeSet<EipName> {
        let before = self.ends.take();
        let ends = self.ends.insert(BTreeMap::new());
        let mut new = BTreeSet::new();
        for eip in snapshot.eips.values() {
            let end = before.as_ref().map_or(now, |known| known.get(&eip.uid).copied().unwrap_or(now + NEW_FOR));
            ends.insert(eip.uid.clone(), end);
            if end > now {
                new.insert(eip.name.clone());
            }
        }
        new
    }

    /// The next time at which an Eip stops being new.
    #[must_use]
    pub fn first_end(&self, now: Timestamp) -> Option<Timestamp> {
        self.ends.iter().flat_map(BTreeMap::values).copied().filter(|end| *end > now).min()
    }
}
