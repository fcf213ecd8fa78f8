//! The tables of this speaker in the kernel.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_host::backoff::Backoff;
use ironlb_host::clock;
use ironlb_model::{IpFamily, Rules, Timestamp};
use ironlb_nftables::{DROPPED, DeadFlows, Feature, LoadedTable, RECEIVED, SENT};
use ironlb_nftables_rules::Accepted;
use tracing::{info, warn};

use super::conntrack_settings::ConntrackSettings;

/// The first and the longest wait before a refused table is tried again. Chosen: each attempt can make the kernel run
/// `modprobe`.
const RETRIES: [Duration; 2] = [Duration::from_secs(1), Duration::from_mins(1)];

/// Forwarding ends after this many checks in a row with a dropped probe. Chosen: the reload of a firewall resets no
/// connection.
const DROPPED_PROBES: u8 = 3;

/// The most deletions of conntrack entries between two checks. Each reads all UDP entries, and a tenant can cause one
/// by changing its endpoints. Chosen: the nodes of one hypervisor die within a second.
const DELETIONS: u8 = 3;

/// The counters of the tables, in both families.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Packets {
    pub(crate) sent: u64,
    pub(crate) received: u64,
    pub(crate) dropped: u64,
}

pub(super) struct Tables {
    id: u64,
    all: BTreeMap<(Feature, IpFamily), io::Result<LoadedTable>>,
    /// The flows of the loaded pod failover, if their conntrack entries are deleted.
    deleted: BTreeMap<IpFamily, DeadFlows>,
    /// Until the next check.
    deletions_left: u8,
    is_deletion_pending: bool,
    conntrack: ConntrackSettings,
    /// A vip of each family.
    probed: Vec<IpAddr>,
    dropped_probes: u8,
    backoff: Backoff,
    retry_at: Option<Timestamp>,
}

impl Tables {
    pub(super) fn new(id: u64) -> Self {
        Self {
            id,
            all: BTreeMap::new(),
            deleted: BTreeMap::new(),
            deletions_left: DELETIONS,
            is_deletion_pending: false,
            conntrack: ConntrackSettings::read(),
            probed: Vec::new(),
            dropped_probes: 0,
            backoff: Backoff::new(RETRIES[0], RETRIES[1]),
            retry_at: None,
        }
    }

    pub(super) fn load(&mut self, rules: &mut BTreeMap<IpFamily, Rules>) {
        self.probed =
            rules.values().filter_map(|rules| rules.vips.first().or(rules.awaited.first()).copied()).collect();
        // A reset is better than a connection that hangs. The table stays for the probes.
        if self.is_blocked() {
            for hops in rules.values_mut().filter_map(|rules| rules.hops.as_mut()) {
                hops.clear();
            }
        }

        self.replace_tables(rules);
        self.delete_dead_flows(rules);
        self.schedule_retry();
    }

    /// While the table is loaded, no new flow gets a dead pod. So the flows to each pod need no repeated deletion.
    fn delete_dead_flows(&mut self, rules: &BTreeMap<IpFamily, Rules>) {
        let mut before = std::mem::take(&mut self.deleted);
        let mut has_tried = false;
        for (family, rules) in rules {
            let Some((flows, spares_a_pod)) = log_failure(self.find_dead_flows(*family, rules)) else { continue };
            // A pod that replies now may stop.
            self.is_deletion_pending |= spares_a_pod;

            let deleted = before.remove(family).unwrap_or_else(|| DeadFlows::new(*family, &[], &[]));
            if deleted.includes(&flows) {
                self.deleted.insert(*family, flows);
            } else if self.deletions_left > 0 {
                has_tried = true;
                if delete(&flows) {
                    self.deleted.insert(*family, flows);
                }
            }
        }

        // Both families together count as one deletion.
        self.deletions_left -= u8::from(has_tried);
        self.is_deletion_pending |= rules.keys().any(|family| !self.deleted.contains_key(family));
    }

    /// The flows to delete, and whether they leave out a pod because it still replies.
    fn find_dead_flows(&self, family: IpFamily, rules: &Rules) -> io::Result<(DeadFlows, bool)> {
        let Some(Ok(table)) = self.all.get(&(Feature::Pods, family)) else {
            // Without the table, kube-proxy would choose a dead pod again. So only flows to removed pods are deleted.
            return Ok((DeadFlows::new(family, &[], &rules.removed_pods), false));
        };
        let ports = rules.pod_failover.as_ref().map(|failover| failover.ports.as_slice());
        let all = DeadFlows::new(family, ports.unwrap_or_default(), &rules.removed_pods);
        let flows = all.without_replying_pods(table)?;
        let spares_a_pod = flows != all;
        Ok((flows, spares_a_pod))
    }

    pub(super) fn end_pod_failover(&mut self) {
        self.all.retain(|(feature, _), _| *feature != Feature::Pods);
        self.deleted.clear();
    }

    /// Ends the exceptions from SYN retry.
    pub(super) fn forget_slow_pods(&self) {
        for family in IpFamily::ALL {
            if let Some(Ok(table)) = self.all.get(&(Feature::Retry, family))
                && let Err(error) = table.forget_slow_pods()
            {
                warn!(%error, "cannot end the exceptions from SYN retry; they expire within a minute");
            }
        }
    }

    /// Creates or updates the tables that these rules need, and drops the others. A refused table keeps its error.
    fn replace_tables(&mut self, rules: &BTreeMap<IpFamily, Rules>) {
        let mut before = std::mem::take(&mut self.all);
        for feature in Feature::ALL {
            if feature == Feature::Forward && self.conntrack.is_strict() {
                continue;
            }
            for (family, rules) in rules {
                let Some(content) = feature.table(*family, rules) else { continue };
                let table = match before.remove(&(feature, *family)) {
                    Some(table) => table.and_then(|table| table.update(content)),
                    None => LoadedTable::create(format!("ironlb-{}-{:08x}", feature.name(), self.id >> 32), content),
                };
                self.all.insert((feature, *family), table);
            }
        }
    }

    fn schedule_retry(&mut self) {
        if self.all.values().all(Result::is_ok) {
            self.backoff.succeeded();
        } else if self.retry_at.is_none() {
            self.retry_at = Some(clock::now() + self.backoff.failed());
        }
    }

    /// Runs the periodic checks. Returns true if the caller must load the rules.
    pub(super) fn check(&mut self) -> bool {
        let is_retry_due = self.forget_refused_tables_if_due();
        let have_sysctls_changed = self.reread_sysctls();
        let has_firewall_changed = self.check_firewall();

        self.deletions_left = DELETIONS;
        let is_deletion_due = std::mem::take(&mut self.is_deletion_pending);

        is_retry_due || have_sysctls_changed || has_firewall_changed || is_deletion_due
    }

    /// Returns true if the retry is due. The next load then creates these tables again.
    fn forget_refused_tables_if_due(&mut self) -> bool {
        let is_due = self.retry_at.is_some_and(|at| at <= clock::now());
        if is_due {
            self.retry_at = None;
            self.all.retain(|_, table| table.is_ok());
        }
        is_due
    }

    /// Returns true if the sysctls have changed.
    fn reread_sysctls(&mut self) -> bool {
        let have_changed = self.conntrack.refresh();
        if have_changed {
            // The table for SYN retry has a copy of the timeouts, and kube-proxy sets them when it starts.
            self.all.retain(|(feature, _), _| *feature != Feature::Retry);
        }
        have_changed
    }

    /// Returns true if a firewall has begun or ceased to block forwarded packets.
    fn check_firewall(&mut self) -> bool {
        let was_blocked = self.is_blocked();
        let is_dropped = self.probed.iter().any(|vip| self.probe_firewall(*vip));
        self.dropped_probes = if is_dropped { self.dropped_probes.saturating_add(1) } else { 0 };
        was_blocked != self.is_blocked()
    }

    /// True if the probe for this vip is dropped.
    fn probe_firewall(&self, vip: IpAddr) -> bool {
        let Some(Ok(table)) = self.all.get(&(Feature::Forward, IpFamily::of(vip))) else { return false };
        table.is_blocked(vip)
    }

    /// True if a firewall of this node drops forwarded packets.
    fn is_blocked(&self) -> bool {
        self.dropped_probes >= DROPPED_PROBES
    }

    pub(super) fn clear(&mut self) {
        self.all.clear();
    }

    pub(super) fn accepted(&self) -> Accepted {
        Accepted {
            pods: self.families_with(Feature::Pods),
            forward: self.families_with(Feature::Forward),
            reject: self.families_with(Feature::Reject),
            errors: self.errors(),
            is_conntrack_strict: self.conntrack.is_strict(),
            is_blocked_by_firewall: self.is_blocked(),
        }
    }

    fn families_with(&self, feature: Feature) -> BTreeSet<IpFamily> {
        IpFamily::ALL
            .into_iter()
            .filter(|family| self.all.get(&(feature, *family)).is_some_and(Result::is_ok))
            .collect()
    }

    /// Why the kernel has refused a table of this feature.
    pub(super) fn error_of(&self, feature: Feature) -> Option<&io::Error> {
        IpFamily::ALL.into_iter().find_map(|family| self.all.get(&(feature, family))?.as_ref().err())
    }

    /// The refused tables, each with the error of the kernel.
    fn errors(&self) -> Option<String> {
        let errors = self.all.iter().filter_map(|((feature, family), table)| {
            Some(format!("{} for {family} ({})", feature.name(), table.as_ref().err()?))
        });
        errors.reduce(|all, next| format!("{all}, {next}"))
    }

    pub(super) fn packets(&self) -> Packets {
        let sum = |counter| self.all.values().flatten().filter_map(|table| table.packets(counter)).sum();
        Packets { sent: sum(SENT), received: sum(RECEIVED), dropped: sum(DROPPED) }
    }
}

/// Returns true on success.
fn delete(flows: &DeadFlows) -> bool {
    let deleted = log_failure(flows.delete());
    if let Some(count @ 1..) = deleted {
        info!(count, "deleted the conntrack entries of flows to dead or removed pods");
    }
    deleted.is_some()
}

fn log_failure<T>(step_of_deletion: io::Result<T>) -> Option<T> {
    if let Err(error) = &step_of_deletion {
        warn!(%error, "cannot delete the conntrack entries of flows to dead pods; trying again");
    }
    step_of_deletion.ok()
}
