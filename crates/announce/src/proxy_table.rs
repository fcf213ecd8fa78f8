//! Whether this node has lost the nftables table of kube-proxy.
//!
//! `nft flush ruleset` removes that table. kube-proxy stays healthy, and restores the table only at the next change of
//! a pod, or after an hour. `data_path.rs` decides which vips move because of the result.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ironlb_model::{InterfaceName, Interfaces, IpFamily, SpeakerReport, Timestamp};

use crate::forwarding::CALICO_EBPF;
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

/// True if a failover or the end of a drain or cordon can bring the vip to this node. With another cause, the node may lack the
/// IP family of the vip.
fn can_move_here(cause: &WithholdCause) -> bool {
    matches!(
        cause,
        WithholdCause::OwnedElsewhere { .. }
            | WithholdCause::OwnerCutOff { .. }
            | WithholdCause::Draining { .. }
            | WithholdCause::OthersPreferred
    )
}

/// True if the network plugin deletes kube-proxy's table on purpose, and serves the Services itself.
///
/// Cilium and Antrea do not count, because a node has their interfaces also if kube-proxy does the work.
#[must_use]
pub fn replaces_proxy_table(interfaces: &Interfaces) -> bool {
    interfaces.by_name.contains_key(&InterfaceName::from(CALICO_EBPF))
}

/// What kube-proxy says about itself while its table is missing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProxyStatus {
    HealthyWithNftables,
    /// The node needs no such table.
    OtherMode,
    /// A request has failed, or the proxy is unhealthy.
    Unknown,
}

/// The families whose table does not exist. Only the table or another mode of the proxy ends this state, because the
/// vips would otherwise return to a node that still cannot serve them.
#[derive(Debug, Default)]
pub struct MissingProxyTables {
    since: BTreeMap<IpFamily, Timestamp>,
    /// The families that have lacked their table for 30 s, although kube-proxy should have it.
    pub confirmed: BTreeSet<IpFamily>,
}

impl MissingProxyTables {
    /// The families whose table to look up, given the [`served_families`].
    #[must_use]
    pub fn to_look_up(&self, served: &BTreeSet<IpFamily>) -> BTreeSet<IpFamily> {
        served.iter().chain(self.since.keys()).copied().collect()
    }

    /// Records the result of a lookup that has not failed.
    pub fn record_lookup(&mut self, family: IpFamily, has_table: bool, now: Timestamp) {
        if has_table {
            self.since.remove(&family);
            self.confirmed.remove(&family);
        } else {
            self.since.entry(family).or_insert(now);
        }
    }

    /// The families that have lacked their table for 30 s. While there are any, call [`Self::record_status`].
    #[must_use]
    pub fn overdue(&self, now: Timestamp) -> BTreeSet<IpFamily> {
        self.since.iter().filter(|(_, since)| now.since(**since) >= REPORT_AFTER).map(|(family, _)| *family).collect()
    }

    pub fn record_status(&mut self, status: ProxyStatus, now: Timestamp) {
        match status {
            ProxyStatus::HealthyWithNftables => self.confirmed = self.overdue(now),
            ProxyStatus::OtherMode => *self = Self::default(),
            ProxyStatus::Unknown => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use ironlb_model::IpFamily::{V4, V6};
    use ironlb_testkit::seconds;

    use super::*;

    /// The table for IPv4 has been missing for 30 s, and that for IPv6 for 29 s.
    fn after_30_seconds(status: ProxyStatus) -> MissingProxyTables {
        let mut tables = MissingProxyTables::default();
        tables.record_lookup(V4, false, seconds(0));
        tables.record_lookup(V6, false, seconds(1));
        tables.record_status(status, seconds(30));
        tables
    }

    #[test]
    fn each_family_is_reported_after_30_seconds_without_its_table() {
        assert_eq!(after_30_seconds(ProxyStatus::HealthyWithNftables).confirmed, [V4].into());
        assert_eq!(after_30_seconds(ProxyStatus::Unknown).confirmed, [].into());
    }

    #[test]
    fn wait_begins_again_after_the_table_has_returned() {
        let mut tables = after_30_seconds(ProxyStatus::HealthyWithNftables);

        tables.record_lookup(V4, true, seconds(35));
        tables.record_lookup(V4, false, seconds(40));

        assert_eq!(tables.confirmed, [].into());
        assert!(!tables.overdue(seconds(69)).contains(&V4));
    }

    #[test]
    fn report_outlasts_a_failed_request_and_ends_with_another_mode() {
        let mut tables = after_30_seconds(ProxyStatus::HealthyWithNftables);

        tables.record_status(ProxyStatus::Unknown, seconds(35));
        assert_eq!(tables.confirmed, [V4].into());

        tables.record_status(ProxyStatus::OtherMode, seconds(40));
        assert_eq!(tables.confirmed, [].into());
    }

    #[test]
    fn missing_table_is_still_looked_up_after_all_vips_have_moved() {
        assert!(after_30_seconds(ProxyStatus::HealthyWithNftables).to_look_up(&[].into()).contains(&V4));
    }
}
