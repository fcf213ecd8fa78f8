//! Whether this node has lost the nftables table of kube-proxy.
//!
//! `nft flush ruleset` removes that table. kube-proxy stays healthy, and restores the table only at the next change of
//! a pod, or after an hour. The result is only reported: one reload of a firewall can affect all nodes, so it must not
//! move or stop an address.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ironlb_model::{IpFamily, SpeakerReport, Timestamp};

use crate::{Announcements, WithholdCause};

/// Chosen: a kube-proxy that starts is healthy before its first sync, and the report still comes within a minute.
const REPORT_AFTER: Duration = Duration::from_secs(30);

/// The families in which this node needs kube-proxy's rules. The Layer 2 vips of other nodes are included, so that the
/// report comes before a failover moves them here.
#[must_use]
pub fn served_families(decided: &Announcements, report: &SpeakerReport) -> BTreeSet<IpFamily> {
    let elsewhere = decided.withheld.iter().filter(|(_, cause)| can_move_here(cause)).map(|(vip, _)| vip);
    let vips = decided.candidacies.keys().chain(&report.bgp.advertised).chain(elsewhere);
    vips.map(|vip| IpFamily::of(*vip)).collect()
}

/// True if a failover or the end of a drain can bring the vip to this node. With another cause, the node may lack the
/// IP family of the vip.
fn can_move_here(cause: &WithholdCause) -> bool {
    matches!(
        cause,
        WithholdCause::OwnedElsewhere { .. } | WithholdCause::OwnerCutOff { .. } | WithholdCause::Draining { .. }
    )
}

/// Since when each lookup has shown that the table of a family does not exist.
#[derive(Debug, Default)]
pub struct MissingProxyTables(BTreeMap<IpFamily, Timestamp>);

impl MissingProxyTables {
    /// Records the families whose table is certainly `missing` now. Returns those that have lacked it for 30 s.
    pub fn update(&mut self, missing: &BTreeSet<IpFamily>, now: Timestamp) -> BTreeSet<IpFamily> {
        self.0.retain(|family, _| missing.contains(family));

        let mut overdue = BTreeSet::new();
        for &family in missing {
            let since = *self.0.entry(family).or_insert(now);
            if now.since(since) >= REPORT_AFTER {
                overdue.insert(family);
            }
        }
        overdue
    }
}

#[cfg(test)]
mod tests {
    use ironlb_model::IpFamily::{V4, V6};
    use ironlb_testkit::seconds;

    use super::*;

    #[test]
    fn each_family_is_reported_after_30_seconds_without_its_table() {
        let mut tables = MissingProxyTables::default();
        tables.update(&[V4].into(), seconds(0));

        assert_eq!(tables.update(&[V4, V6].into(), seconds(29)), [].into());
        assert_eq!(tables.update(&[V4, V6].into(), seconds(30)), [V4].into());
    }

    #[test]
    fn wait_begins_again_after_the_table_has_returned() {
        let mut tables = MissingProxyTables::default();
        tables.update(&[V4].into(), seconds(0));

        tables.update(&[].into(), seconds(20));

        assert_eq!(tables.update(&[V4].into(), seconds(40)), [].into());
    }
}
