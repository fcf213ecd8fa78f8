//! Which speakers have stopped renewing their Leases. Pure.
//!
//! The observer measures with its own clock how long a Lease has not changed. Time counts only while the API server can
//! be read and written.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ironlb_model::{NodeName, ResourceVersion, Timestamp, WallTime};

/// A speaker renews its Lease this often, like a kubelet.
pub(crate) const RENEW_INTERVAL: Duration = Duration::from_secs(10);

/// An observer lists the Leases this often.
pub(crate) const LIST_INTERVAL: Duration = Duration::from_secs(5);

/// A speaker is silent if its Lease has not changed for this time. Chosen: two renewals may fail, and with two list
/// intervals and the 12 s that show a stuck loop, conditions follow within a minute.
pub(crate) const EXPIRES_AFTER: Duration = Duration::from_secs(30);

/// After an outage, speakers have this time to renew their Leases. Chosen: kube-proxy on another node may find the API
/// server much later, and conditions still follow within a minute.
const OUTAGE_GRACE_PERIOD: Duration = Duration::from_secs(50);

/// A longer time between two lists means that one has failed.
const LONGEST_GAP: Duration = Duration::from_secs(9);

/// If no Lease at all changes for longer, the API server takes no writes. A running speaker's Lease changes within
/// three list intervals.
const LONGEST_STANDSTILL: Duration = Duration::from_secs(16);

/// The name of the Lease of a node's speaker. `charts/ironlb/templates/speaker-own-node.yaml` has the same prefix.
pub(crate) fn lease_name(node: &NodeName) -> String {
    format!("ironlb-speaker-{node}")
}

/// One state of a Lease.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Renewal {
    pub(crate) version: ResourceVersion,
    /// By the clock of the holder.
    pub(crate) time: Option<WallTime>,
}

/// All Leases of ironlb's namespace, by name. The Lease of the controllers is among them.
pub(crate) type Leases = BTreeMap<String, Renewal>;

#[derive(Debug, Default)]
pub(crate) struct Silence {
    leases: Leases,
    listed_at: Option<Timestamp>,
    /// When any Lease was last seen to change.
    changed_at: Option<Timestamp>,
    /// When each speaker becomes silent. `None`: it is silent until it renews its Lease.
    deadlines: BTreeMap<NodeName, Option<Timestamp>>,
}

impl Silence {
    /// Takes a list of the Leases, and the nodes whose speakers must renew one.
    pub(crate) fn observe(&mut self, leases: Leases, nodes: impl Iterator<Item = NodeName>, now: Timestamp) {
        let was_unreadable = self.listed_at.is_some_and(|at| now.since(at) > LONGEST_GAP);
        let was_unwritable = self.changed_at.is_some_and(|at| now.since(at) > LONGEST_STANDSTILL);

        let mut deadlines = BTreeMap::new();
        for node in nodes {
            let name = lease_name(&node);
            let is_renewed = leases.get(&name).is_some_and(|lease| self.leases.get(&name) != Some(lease));
            let deadline = match self.deadlines.get(&node) {
                // A speaker that is already silent stays silent, even after an outage.
                Some(None) if !is_renewed => None,
                _ if was_unreadable || was_unwritable => Some(now + OUTAGE_GRACE_PERIOD),
                Some(Some(deadline)) if !is_renewed => (*deadline > now).then_some(*deadline),
                _ => Some(now + EXPIRES_AFTER),
            };
            deadlines.insert(node, deadline);
        }
        self.deadlines = deadlines;

        if leases != self.leases {
            self.changed_at = Some(now);
        }
        self.leases = leases;
        self.listed_at = Some(now);
    }

    /// Treats a speaker as silent at once if the time in its Lease is old. Clocks differ, so use this only where a
    /// wrong guess is harmless.
    pub(crate) fn guess_by_wall_clock(&mut self, now: WallTime) {
        for (node, deadline) in &mut self.deadlines {
            let renewed = self.leases.get(&lease_name(node)).and_then(|lease| lease.time);
            let age = renewed.map(|renewed| u64::try_from(now.0.saturating_sub(renewed.0)).unwrap_or(0));
            if age.is_none_or(|seconds| seconds >= EXPIRES_AFTER.as_secs()) {
                *deadline = None;
            }
        }
    }

    pub(crate) fn silent(&self) -> BTreeSet<NodeName> {
        self.deadlines.iter().filter(|(_, deadline)| deadline.is_none()).map(|(node, _)| node.clone()).collect()
    }

    /// Resets the deadline of this speaker. A speaker that is back may correct its report before it renews its Lease.
    pub(crate) fn forget(&mut self, node: &NodeName) {
        self.deadlines.remove(node);
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const NEVER: Range<u64> = 0..0;

    /// The seconds at which the speaker of n1 becomes silent, or is heard again. It renews its Lease except in `away`.
    /// No list succeeds in `unreadable`, and no Lease changes in `unwritable`.
    fn changes(away: Range<u64>, unreadable: Range<u64>, unwritable: Range<u64>) -> Vec<u64> {
        let (mut silence, mut leases, mut changes) = (Silence::default(), Leases::new(), Vec::new());
        let node = NodeName::from("n1");
        for second in 1..400 {
            let renewal = Renewal { version: ResourceVersion(second), time: None };
            if !unwritable.contains(&second) && second % 10 == 1 {
                leases.insert("other".to_owned(), renewal);
                leases.extend((!away.contains(&second)).then(|| (lease_name(&node), renewal)));
            }
            if second % 5 == 0 && !unreadable.contains(&second) {
                let before = silence.silent();
                silence.observe(leases.clone(), [node.clone()].into_iter(), Timestamp::from_millis(second * 1000));
                changes.extend((silence.silent() != before).then_some(second));
            }
        }
        changes
    }

    #[test]
    fn speaker_is_silent_only_by_its_own_fault() {
        struct Row {
            what: &'static str,
            away: Range<u64>,
            unreadable: Range<u64>,
            unwritable: Range<u64>,
            changes_at: &'static [u64],
        }

        let rows = [
            Row { what: "it runs", away: NEVER, unreadable: NEVER, unwritable: NEVER, changes_at: &[] },
            Row { what: "it restarts", away: 100..120, unreadable: NEVER, unwritable: NEVER, changes_at: &[] },
            Row {
                what: "it is gone for a while",
                away: 100..200,
                unreadable: NEVER,
                unwritable: NEVER,
                changes_at: &[125, 205],
            },
            Row { what: "it never had a Lease", away: 0..400, unreadable: NEVER, unwritable: NEVER, changes_at: &[35] },
            Row {
                what: "it finds the API server 40 s later than the observer",
                away: 100..240,
                unreadable: 100..200,
                unwritable: 100..200,
                changes_at: &[],
            },
            Row {
                what: "the API server takes no writes",
                away: 100..215,
                unreadable: NEVER,
                unwritable: 100..200,
                changes_at: &[],
            },
            Row {
                what: "only the observer is cut off",
                away: NEVER,
                unreadable: 100..200,
                unwritable: NEVER,
                changes_at: &[],
            },
            Row {
                what: "it ends during an outage",
                away: 150..400,
                unreadable: 100..200,
                unwritable: 100..200,
                changes_at: &[255],
            },
            Row {
                what: "an outage brings no speaker back",
                away: 100..400,
                unreadable: 200..300,
                unwritable: 200..300,
                changes_at: &[125],
            },
        ];

        for Row { what, away, unreadable, unwritable, changes_at: expected } in rows {
            assert_eq!(changes(away, unreadable, unwritable), expected, "{what}");
        }
    }

    #[test]
    fn guess_by_the_clock_ends_with_a_renewal() {
        let nodes = || ["fresh", "ahead", "old", "none"].map(NodeName::from).into_iter();
        let leases = |version| -> Leases {
            let renewal = |time| Renewal { version: ResourceVersion(version), time: Some(WallTime(time)) };
            nodes().zip([990, 5000, 900]).map(|(node, time)| (lease_name(&node), renewal(time))).collect()
        };
        let mut silence = Silence::default();
        silence.observe(leases(1), nodes(), Timestamp::from_millis(1000));
        silence.guess_by_wall_clock(WallTime(1000));
        assert_eq!(silence.silent(), ["old".into(), "none".into()].into());
        silence.observe(leases(2), nodes(), Timestamp::from_millis(6000));
        assert_eq!(silence.silent(), ["none".into()].into());
    }
}
