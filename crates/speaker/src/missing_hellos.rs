//! LANs that seem to drop hellos, for the Speaker object. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ironlb_model::{InterfaceName, Timestamp, WallTime};

/// Hellos that are missing for a shorter time are not reported. Chosen: longer than a speaker needs for its restart.
const REPORTED_AFTER: Duration = Duration::from_secs(10);

#[derive(Debug, Default)]
pub(crate) struct MissingHellos {
    since: BTreeMap<InterfaceName, (Timestamp, WallTime)>,
}

impl MissingHellos {
    /// Takes the interfaces on which no hello arrives now.
    pub(crate) fn update(&mut self, now_missing: BTreeSet<InterfaceName>, now: Timestamp, wall: WallTime) {
        self.since.retain(|interface, _| now_missing.contains(interface));
        for interface in now_missing {
            self.since.entry(interface).or_insert((now, wall));
        }
    }

    /// The interfaces to report, and since when hellos are missing there.
    pub(crate) fn reported(&self, now: Timestamp) -> BTreeMap<InterfaceName, WallTime> {
        let reported = self.since.iter().filter(|(_, (since, _))| *since + REPORTED_AFTER <= now);
        reported.map(|(interface, (_, wall))| (interface.clone(), *wall)).collect()
    }

    /// When the next interface is to be reported.
    pub(crate) fn due(&self, now: Timestamp) -> Option<Timestamp> {
        self.since.values().map(|(since, _)| *since + REPORTED_AFTER).filter(|at| *at > now).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_long_loss_is_reported() {
        let at = |seconds: u64| Timestamp::from_millis(seconds * 1000);
        let eth0 = InterfaceName::from("eth0");
        let mut missing = MissingHellos::default();
        missing.update([eth0.clone()].into(), at(1), WallTime(101));
        missing.update([eth0.clone()].into(), at(5), WallTime(105));
        assert_eq!((missing.reported(at(10)), missing.due(at(10))), (BTreeMap::new(), Some(at(11))));
        assert_eq!((missing.reported(at(11)), missing.due(at(11))), ([(eth0, WallTime(101))].into(), None));
        missing.update(BTreeSet::new(), at(12), WallTime(112));
        assert_eq!(missing.reported(at(30)), BTreeMap::new());
    }
}
