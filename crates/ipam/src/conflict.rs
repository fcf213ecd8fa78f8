//! Which addresses a host outside the cluster uses, as the speakers report.
//!
//! A conflict counts for some time after a node last heard the host. The controller measures that time on its own clock, from the moment at
//! which the report changed, because the time in the report comes from another machine. A new leader counts all reported conflicts as new.
//! So a conflict may count longer than configured, but never shorter.
//!
//! A conflict that a report drops early ends at once. It may come from a false write, which the node's speaker has corrected.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{CONFLICT_COUNTS, MacAddr, NodeName, Snapshot, Timestamp, WallTime};

use crate::overlay::AddressConflict;

/// An address, the host that uses it, and the node that heard the host.
type Heard = (IpAddr, MacAddr, NodeName);

/// A speaker lists a conflict for [`CONFLICT_COUNTS`]. The controller may see the first report this much later. Chosen: a speaker writes
/// every 2 s, and tries again after 10 s.
const REPORT_DELAY: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConflictMemory {
    heard: BTreeMap<Heard, (WallTime, Timestamp)>,
}

impl ConflictMemory {
    /// Takes the speakers' reports. Returns the conflicts that count now.
    pub fn observe(
        &mut self,
        snapshot: &Snapshot,
        counts: Duration,
        now: Timestamp,
    ) -> BTreeMap<IpAddr, AddressConflict> {
        let reported = reported(snapshot);
        for (heard, last) in &reported {
            let entry = self.heard.entry(heard.clone()).or_insert((*last, now));
            if entry.0 != *last {
                *entry = (*last, now);
            }
        }
        // A conflict that is still reported but no longer counts is kept, so that it is not taken for a new one.
        let outlasts_report = |at: Timestamp| now.since(at) + REPORT_DELAY >= CONFLICT_COUNTS && at + counts > now;
        self.heard.retain(|heard, (_, at)| reported.contains_key(heard) || outlasts_report(*at));
        by_address(self.heard.iter().filter(|(_, (_, at))| *at + counts > now).map(|(heard, _)| heard))
    }

    /// The time at which the first conflict stops to count.
    #[must_use]
    pub fn first_end(&self, counts: Duration, now: Timestamp) -> Option<Timestamp> {
        self.heard.values().map(|(_, at)| *at + counts).filter(|end| *end > now).min()
    }
}

/// The conflicts in the speakers' reports, however old.
#[must_use]
pub fn reported_conflicts(snapshot: &Snapshot) -> BTreeMap<IpAddr, AddressConflict> {
    by_address(reported(snapshot).keys())
}

/// What the speakers report, with the time in the report. Frames from nodes of the cluster are no conflict.
fn reported(snapshot: &Snapshot) -> BTreeMap<Heard, WallTime> {
    let is_member = |mac: &MacAddr| snapshot.speakers.values().any(|report| report.macs.contains(mac));
    let present = snapshot.speakers.iter().filter(|(node, _)| snapshot.nodes.contains_key(*node));
    let all = present.flat_map(|(node, report)| report.conflicts.iter().map(move |conflict| (node, conflict)));
    all.filter(|(_, conflict)| !is_member(&conflict.mac))
        .map(|(node, conflict)| ((conflict.vip, conflict.mac, node.clone()), conflict.last_heard))
        .collect()
}

/// One conflict for each address: the first of several.
fn by_address<'h>(heard: impl Iterator<Item = &'h Heard>) -> BTreeMap<IpAddr, AddressConflict> {
    let mut conflicts = BTreeMap::new();
    for (address, mac, node) in heard {
        conflicts.entry(*address).or_insert_with(|| AddressConflict { mac: *mac, node: node.clone() });
    }
    conflicts
}

#[cfg(test)]
mod tests;
