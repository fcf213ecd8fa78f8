//! What the loop of the rules tells the worker, and the log.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_announce::GatewayProblem;
use ironlb_host::clock;
use ironlb_model::{NodeName, Outage, WallTime};
use ironlb_nftables_rules::{MissingRules, Status};
use tokio::sync::watch;
use tracing::{error, info, warn};

use super::tables::Packets;
use crate::warning::Warning;

/// The loop is reported as stuck after this long without a check. Chosen: a transaction can wait for kube-proxy, whose
/// full sync takes up to a minute in a very large cluster.
const STUCK_AFTER: Duration = Duration::from_mins(2);

/// The status of the machine, with the times for its conditions, and the state of the gateways.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct RulesStatus {
    pub(crate) decided: Status,
    pub(crate) missing: Warning<MissingRules>,
    pub(crate) avoided: Warning<BTreeMap<NodeName, Outage>>,
    pub(crate) uncovered: Warning<BTreeSet<NodeName>>,
    /// Set while the loop makes no progress, with the time of the discovery. The other fields are then out of date.
    pub(crate) stuck: Option<WallTime>,
    is_enabled: bool,
    pub(super) gateway_table_error: Option<String>,
    pub(super) refused_gateways: BTreeMap<IpAddr, String>,
    pub(super) silent_gateways: BTreeSet<IpAddr>,
}

impl RulesStatus {
    pub(super) fn new(is_enabled: bool) -> Self {
        Self { decided: Status { is_pending: is_enabled, ..Status::default() }, is_enabled, ..Self::default() }
    }

    pub(crate) fn problem_with(&self, gateway: IpAddr) -> Option<GatewayProblem> {
        if let Some(why) = self.why_no_rules_for(gateway) {
            return Some(GatewayProblem::NoRules(why));
        }
        self.silent_gateways.contains(&gateway).then_some(GatewayProblem::NoAnswer)
    }

    /// Why this node lacks the marks or the route for a gateway, and the fix.
    fn why_no_rules_for(&self, gateway: IpAddr) -> Option<String> {
        if !self.is_enabled {
            return Some(
                "the speaker's nftables rules are disabled; set the chart value speaker.nftables.enabled to true"
                    .to_owned(),
            );
        }
        let error = self.gateway_table_error.as_ref().or(self.refused_gateways.get(&gateway))?;
        Some(format!(
            "the kernel rejected its rules ({error}); check the address and the kernel options in docs/connections.md"
        ))
    }

    /// Logs each change.
    pub(super) fn set_decided(&mut self, new: Status) {
        let has_changed = self.missing.set(new.missing.clone());
        if has_changed && let Some(missing) = &new.missing {
            warn!(detail = %missing, "some nftables rules are missing; still announcing");
        }
        log_avoided(&self.decided.avoided, &new.avoided);
        self.avoided.set((!new.avoided.is_empty()).then(|| new.avoided.clone()));
        self.uncovered.set((!new.uncovered.is_empty()).then(|| new.uncovered.clone()));
        self.decided = new;
    }
}

fn log_avoided(before: &BTreeMap<NodeName, Outage>, nodes: &BTreeMap<NodeName, Outage>) {
    for node in before.keys().filter(|node| !nodes.contains_key(*node)) {
        info!(%node, "new connections no longer avoid the pods of this node");
    }
    for (node, outage) in nodes.iter().filter(|(node, outage)| before.get(*node) != Some(outage)) {
        match outage {
            Outage::Over => {
                info!(%node, "a node is back and may have rebooted; avoiding its pods for up to a minute");
            }
            Outage::Unconfirmed => {
                warn!(%node, "a node has stopped answering pings; new connections avoid its pods");
            }
            Outage::Short => warn!(%node, "a node is dead; new connections avoid its pods"),
            Outage::Long => {
                warn!(%node, "a node has been dead for 10 s; ending the connections to its pods");
            }
        }
    }
}

/// Runs outside the loop's thread, until the loop has ended. Each check sends the packet counters, which shows
/// progress.
///
/// A stuck loop must not fail a health check or the Lease. All nodes get the same input, so all addresses could stop
/// together.
pub(super) async fn report_if_stuck(mut checks: watch::Receiver<Packets>, status: watch::Sender<RulesStatus>) {
    loop {
        match tokio::time::timeout(STUCK_AFTER, checks.changed()).await {
            Ok(Ok(())) => (),
            Ok(Err(_closed)) => return,
            Err(_elapsed) => {
                error!("the thread that updates the nftables rules is stuck; still announcing, with the old rules");
                // The loop replaces the whole status when it continues.
                status.send_modify(|status| _ = status.stuck.get_or_insert_with(clock::wall_time));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn loop_without_progress_is_reported_and_nothing_else_changes() {
        let working = RulesStatus::new(true);
        let (checks, status) = (watch::Sender::new(Packets::default()), watch::Sender::new(working.clone()));
        let monitor = tokio::spawn(report_if_stuck(checks.subscribe(), status.clone()));
        for _ in 0..5 {
            tokio::time::sleep(STUCK_AFTER / 2).await;
            checks.send_replace(Packets::default());
        }
        assert_eq!(*status.borrow(), working);

        tokio::time::sleep(STUCK_AFTER * 100).await;
        assert!(status.borrow().stuck.is_some());
        assert_eq!(RulesStatus { stuck: None, ..status.borrow().clone() }, working);
        assert!(!monitor.is_finished(), "the end of this task ends the process");
        drop(checks);
        monitor.await.unwrap();
    }
}
