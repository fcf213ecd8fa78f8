//! The routing rules and tables for the gateways of Eips (`docs/design/return-path.md`).
//!
//! Unlike nftables tables, they outlive the process, and both speakers of an upgrade use the same ones.

use std::collections::BTreeMap;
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

#[derive(Debug, Default)]
pub(super) struct Routing {
    /// Each running speaker of this node has a shared lock on this file.
    speakers: Option<File>,
    /// `None` while this speaker does not announce. Another one may then manage the routes.
    wanted: Option<Vec<Route>>,
    /// The routes that the kernel has accepted.
    applied: Vec<Route>,
    /// The other gateways, each with the error of the kernel.
    pub(super) refused: BTreeMap<IpAddr, String>,
    /// False if there is nothing to keep and nothing to remove.
    must_check: bool,
}

impl Routing {
    /// Blocks while an exiting speaker removes its routes.
    pub(super) fn new(state: Option<&StateDirectory>) -> Self {
        let speakers = state.and_then(|state| File::create(state.file(ROUTING)).ok());
        Self { speakers: speakers.filter(|file| file.lock_shared().is_ok()), ..Self::default() }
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
        if self.must_check {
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

    /// Goes on after an error, so that one gateway does not affect the others.
    async fn apply(&mut self) {
        let Some(wanted) = self.wanted.clone() else { return };
        self.must_check = true;
        let netlink = match Netlink::connect() {
            Ok(netlink) => netlink,
            Err(error) => {
                return warn!({ fields::ERROR } = %error, "cannot check the routes for gateways; trying again");
            }
        };
        let present = netlink.mark_rules().await;
        let (before, refused_before) = (std::mem::take(&mut self.applied), std::mem::take(&mut self.refused));
        for route in &wanted {
            let Err(error) = add(&netlink, route, present.contains(&route.rule), before.contains(route)).await else {
                self.applied.push(*route);
                continue;
            };
            if !refused_before.contains_key(&route.gateway) {
                warn!(gateway = %route.gateway, { fields::ERROR } = %error, "the kernel refuses the route for a gateway; trying again");
            }
            self.refused.insert(route.gateway, error.to_string());
        }
        self.must_check = !wanted.is_empty();
        for rule in present.into_iter().chain(before.iter().map(|route| route.rule)) {
            self.must_check |= remove_unless_used(&netlink, rule, &wanted).await.is_err();
        }
    }
}

async fn add(netlink: &Netlink, route: &Route, has_rule: bool, was_applied: bool) -> io::Result<()> {
    // The table of a new route may have that of an earlier gateway.
    netlink.add_route(route.rule, route.gateway, route.interface, !was_applied).await?;
    if has_rule {
        return Ok(());
    }
    if was_applied {
        info!(gateway = %route.gateway, "another process has deleted the routing rule for this gateway; adding it again");
    }
    netlink.add_rule(route.rule).await
}

/// Removes the rule last, because only a rule shows that its table is ours.
async fn remove_unless_used(netlink: &Netlink, rule: MarkRule, wanted: &[Route]) -> io::Result<()> {
    if wanted.iter().all(|route| (route.rule.family, route.rule.table) != (rule.family, rule.table)) {
        netlink.delete_route(rule).await?;
    }
    if wanted.iter().all(|route| route.rule != rule) {
        netlink.delete_rule(rule).await?;
    }
    Ok(())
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
