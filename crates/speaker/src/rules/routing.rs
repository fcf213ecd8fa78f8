//! The routing rules and tables for the gateways of Eips (`docs/design/return-path.md`).
//!
//! Unlike nftables tables, they outlive the process, and both speakers of an upgrade use the same ones.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, TryLockError};
use std::io;
use std::net::IpAddr;

use ironlb_announce::GatewayCheck;
use ironlb_host::netlink::Netlink;
use ironlb_host::policy_routing::{MarkRule, NextHop};
use ironlb_model::Replies;
use ironlb_nftables_rules::RulePlan;
use tracing::{debug, info, warn};

use crate::state_directory::{ROUTING, StateDirectory};

/// A rule, and the only route of its table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Route {
    rule: MarkRule,
    hop: NextHop,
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
    checks: BTreeMap<NextHop, GatewayCheck>,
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

    /// Restores what has vanished. systemd-networkd deletes the rules of others, and an interface loses its routes when
    /// it goes down.
    pub(super) async fn check(&mut self) {
        if self.must_check {
            self.apply().await;
        }
        if let Err(error) = self.check_gateways().await {
            debug!(%error, "cannot check whether the gateways are reachable");
        }
    }

    async fn check_gateways(&mut self) -> io::Result<()> {
        let hops: Vec<NextHop> = self.applied.iter().map(|route| route.hop).collect();
        self.checks.retain(|hop, _| hops.contains(hop));
        if hops.is_empty() {
            return Ok(());
        }

        let netlink = Netlink::connect()?;
        for (hop, entry) in hops.iter().zip(netlink.neighbor_entries(&hops).await?) {
            let must_resolve = self.checks.entry(*hop).or_default().observe(entry);
            if must_resolve {
                netlink.resolve_neighbor(*hop).await?;
            }
        }
        Ok(())
    }

    pub(super) fn silent_gateways(&self) -> BTreeSet<IpAddr> {
        self.checks.iter().filter(|(_, check)| check.is_silent()).map(|(hop, _)| hop.gateway).collect()
    }

    /// Leaves the routes to the next speaker.
    pub(super) fn stand_by(&mut self) {
        self.wanted = None;
        self.applied.clear();
    }

    /// Removes all rules and routes, unless another speaker runs on this node.
    pub(super) async fn exit(mut self) {
        // Linux gives up the shared lock before it tries the exclusive one. So of two speakers that exit together, one
        // succeeds.
        let exclusive_lock = self.speakers.as_ref().map(File::try_lock);
        if matches!(exclusive_lock, Some(Err(TryLockError::WouldBlock))) {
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
                return warn!(%error, "cannot check the routes for gateways; trying again");
            }
        };

        let present = netlink.mark_rules().await;
        let before = std::mem::take(&mut self.applied);
        self.add_routes(&netlink, &wanted, &present, &before).await;

        // The periodic check restores wanted routes, and repeats failed removals.
        self.must_check = !wanted.is_empty();
        for rule in present.into_iter().chain(before.iter().map(|route| route.rule)) {
            let removal = remove_unless_used(&netlink, rule, &wanted).await;
            self.must_check |= removal.is_err();
        }
    }

    /// Records each wanted route as applied or refused. `present` has the rules that are in the kernel now.
    async fn add_routes(
        &mut self,
        netlink: &Netlink,
        wanted: &[Route],
        present: &[MarkRule],
        applied_before: &[Route],
    ) {
        let refused_before = std::mem::take(&mut self.refused);
        for route in wanted {
            let gateway = route.hop.gateway;
            let has_rule = present.contains(&route.rule);
            let was_applied = applied_before.contains(route);
            match add(netlink, route, has_rule, was_applied).await {
                Ok(()) => self.applied.push(*route),
                Err(error) => {
                    if !refused_before.contains_key(&gateway) {
                        warn!(
                            %gateway, %error,
                            "the kernel rejected the route for a gateway; trying again"
                        );
                    }
                    self.refused.insert(gateway, error.to_string());
                }
            }
        }
    }
}

async fn add(netlink: &Netlink, route: &Route, has_rule: bool, was_applied: bool) -> io::Result<()> {
    // The table of a new route may have that of an earlier gateway.
    netlink.add_route(route.rule, route.hop, !was_applied).await?;
    if has_rule {
        return Ok(());
    }
    if was_applied {
        info!(
            gateway = %route.hop.gateway,
            "another process has deleted the routing rule for this gateway; adding it again"
        );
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
            let onlink = !path.subnets.iter().any(|subnet| subnet.contains(&path.gateway));
            routes.push(Route { rule, hop: NextHop { gateway: path.gateway, interface: path.interface, onlink } });
        }
    }
    routes
}
