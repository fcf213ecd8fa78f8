//! The routing rules and tables for the gateways of Eips (`docs/design/return-path.md`).
//!
//! Unlike nftables tables, they outlive the process, and both speakers of an upgrade use the same ones.

use std::fs::{File, TryLockError};
use std::io;
use std::net::IpAddr;

use ironlb_announce::RulePlan;
use ironlb_host::policy_routing::MarkRule;
use ironlb_host::route::Netlink;
use ironlb_model::Replies;
use ironlb_telemetry::fields;
use tracing::{info, warn};

use crate::state_directory::{ROUTING, StateDirectory};

/// A rule, and the only route of its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Route {
    rule: MarkRule,
    gateway: IpAddr,
    interface: u32,
}

#[derive(Debug)]
pub(super) struct Routing {
    /// Each running speaker of this node has a shared lock on this file.
    speakers: Option<File>,
    /// `None` while this speaker does not announce. Another one may then manage the routes.
    wanted: Option<Vec<Route>>,
    /// What the kernel had after the last attempt without an error.
    applied: Vec<Route>,
    /// The error of the last attempt.
    pub(super) error: Option<String>,
}

impl Routing {
    /// Blocks while an exiting speaker removes its routes.
    pub(super) fn new(state: Option<&StateDirectory>) -> Self {
        let speakers = state.and_then(|state| File::create(state.file(ROUTING)).ok());
        Self {
            speakers: speakers.filter(|file| file.lock_shared().is_ok()),
            wanted: None,
            applied: Vec::new(),
            error: None,
        }
    }

    /// The first call also removes what a killed speaker has left.
    pub(super) async fn load(&mut self, plan: &RulePlan) {
        let wanted = Some(routes(plan));
        if wanted != self.wanted {
            self.wanted = wanted;
            self.apply().await;
        }
    }

    /// Restores what has vanished. systemd-networkd deletes the rules of others, and an interface loses its routes when it goes down.
    pub(super) async fn check(&mut self) {
        if !self.applied.is_empty() || self.error.is_some() {
            self.apply().await;
        }
    }

    /// Leaves the routes to the next speaker.
    pub(super) fn stand_by(&mut self) {
        (self.wanted, self.applied) = (None, Vec::new());
    }

    /// Removes all rules and routes, unless another speaker runs on this node.
    pub(super) async fn exit(mut self) {
        // Linux gives up the shared lock before it tries the exclusive one. So of two speakers that exit together, one succeeds.
        if self.speakers.as_ref().is_some_and(|file| matches!(file.try_lock(), Err(TryLockError::WouldBlock))) {
            return;
        }
        self.wanted = Some(Vec::new());
        self.apply().await;
    }

    async fn apply(&mut self) {
        let Some(wanted) = &self.wanted else { return };
        let error = self.reconcile(wanted).await.err().map(|error| error.to_string());
        if error.is_none() {
            self.applied.clone_from(wanted);
        } else if error != self.error {
            warn!({ fields::ERROR } = error, "cannot change the routes for the gateways of Eips; trying again");
        }
        self.error = error;
    }

    /// Goes on after an error, so that one gateway does not affect the others. Returns the first error.
    async fn reconcile(&self, wanted: &[Route]) -> io::Result<()> {
        let netlink = Netlink::connect()?;
        let present = netlink.mark_rules().await;
        let mut outcome = Ok(());
        for route @ Route { rule, gateway, interface } in wanted {
            // The table may have the route of an earlier gateway.
            let is_new = !self.applied.contains(route);
            let added = netlink.add_route(*rule, *gateway, *interface, is_new).await;
            outcome = outcome.and(added.map_err(|error| io::Error::other(format!("route via {gateway}: {error}"))));
            if !present.contains(rule) {
                if !is_new {
                    info!(%gateway, "another process has deleted the routing rule for this gateway; adding it again");
                }
                outcome = outcome.and(netlink.add_rule(*rule).await);
            }
        }
        for rule in present.into_iter().chain(self.applied.iter().map(|route| route.rule)) {
            if wanted.iter().all(|route| (route.rule.family, route.rule.table) != (rule.family, rule.table)) {
                outcome = outcome.and(netlink.delete_route(rule).await);
            }
            if wanted.iter().all(|route| route.rule != rule) {
                outcome = outcome.and(netlink.delete_rule(rule).await);
            }
        }
        outcome
    }
}

fn routes(plan: &RulePlan) -> Vec<Route> {
    let mut routes = Vec::new();
    for (family, rules) in &plan.rules {
        let Some(Replies { paths, numbers, .. }) = &rules.replies else { continue };
        for path in paths {
            let rule = MarkRule {
                family: *family,
                priority: numbers.rule_priority,
                mark: numbers.mark(path),
                mask: numbers.mark_mask,
                table: numbers.table(path),
            };
            routes.push(Route { rule, gateway: path.gateway, interface: path.interface });
        }
    }
    routes
}
