//! Asks the kernel for routes, periodically: the speaker gets no notice when a route changes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_announce::{BgpPlan, OnLinkPrefixes};
use ironlb_host::route::{RouteError, RouteSocket};
use ironlb_model::{DefaultGateway, Interface, InterfaceName, Interfaces, IpFamily, Prefix, Timestamp};
use tracing::{debug, info};

/// How long answers for `can_reach:` and the gateways are valid while no interface changes. Chosen: a lookup needs only
/// a few system calls.
const INTERFACE_LOOKUP_LIFETIME: Duration = Duration::from_secs(5);

/// How long answers for aggregates are valid. Chosen: an aggregate costs six look-ups, and an administrator who adds a
/// discard route waits this long for the report.
const AGGREGATE_LOOKUP_LIFETIME: Duration = Duration::from_secs(10);

/// At most this many aggregates are checked. Chosen: ten times what a report lists, and a few milliseconds of work.
const MAX_AGGREGATES: usize = 1000;

/// The interface to the address of each `can_reach:`, and the default gateways.
#[derive(Debug, Default)]
pub(crate) struct Routes {
    interfaces: BTreeMap<IpAddr, InterfaceName>,
    gateways: BTreeSet<IpAddr>,
    default_next_hops: BTreeSet<DefaultGateway>,
    asked_at: Option<Timestamp>,
    targets: BTreeSet<IpAddr>,
}

impl Routes {
    /// The interface of each target.
    pub(crate) fn can_reach_interfaces(&self) -> &BTreeMap<IpAddr, InterfaceName> {
        &self.interfaces
    }

    pub(crate) fn gateways(&self) -> &BTreeSet<IpAddr> {
        &self.gateways
    }

    pub(crate) fn default_next_hops(&self) -> &BTreeSet<DefaultGateway> {
        &self.default_next_hops
    }

    /// An interface changed: ask again.
    pub(crate) fn expire(&mut self) {
        self.asked_at = None;
    }

    /// Asks again now. Returns true if an answer has changed.
    pub(crate) fn renew(&mut self, socket: &RouteSocket, known: &Interfaces, now: Timestamp) -> bool {
        let interfaces = self.interfaces.clone();
        let gateways = self.gateways.clone();
        let next_hops = self.default_next_hops.clone();

        self.look_up(self.targets.clone(), socket, known, now);
        interfaces != self.interfaces || gateways != self.gateways || next_hops != self.default_next_hops
    }

    /// Asks again for new targets and expired answers. Targets without a route are left out.
    pub(crate) fn refresh(
        &mut self,
        targets: BTreeSet<IpAddr>,
        socket: &RouteSocket,
        known: &Interfaces,
        now: Timestamp,
    ) {
        let is_fresh = self.asked_at.is_some_and(|at| now.since(at) < INTERFACE_LOOKUP_LIFETIME);
        if !is_fresh || targets != self.targets {
            self.look_up(targets, socket, known, now);
        }
    }

    fn look_up(&mut self, targets: BTreeSet<IpAddr>, socket: &RouteSocket, known: &Interfaces, now: Timestamp) {
        self.look_up_gateways(socket, known);
        self.look_up_interfaces(targets, socket, known);
        self.asked_at = Some(now);
    }

    fn look_up_gateways(&mut self, socket: &RouteSocket, known: &Interfaces) {
        self.gateways.clear();
        self.default_next_hops.clear();
        for family in [IpFamily::V4, IpFamily::V6] {
            self.gateways.extend(socket.default_gateway(family).ok().flatten());
            self.default_next_hops.extend(socket.default_next_hops(family, known).unwrap_or_default());
        }
    }

    fn look_up_interfaces(&mut self, targets: BTreeSet<IpAddr>, socket: &RouteSocket, known: &Interfaces) {
        let mut interfaces = BTreeMap::new();
        for target in &targets {
            match socket.route_interface(*target, known) {
                Ok(interface) => {
                    interfaces.insert(*target, interface);
                }
                // Logged once: when the route is lost, or when the target is new.
                Err(error) if self.interfaces.contains_key(target) || !self.targets.contains(target) => {
                    info!(
                        address = %target, %error,
                        "no route to the can_reach address"
                    );
                }
                Err(_) => (),
            }
        }

        self.interfaces = interfaces;
        self.targets = targets;
    }
}

/// The on-link routes of these addresses. Fails if the kernel does not answer.
pub(crate) fn on_link_prefixes(
    addresses: Vec<(&Interface, IpAddr)>,
    socket: &RouteSocket,
) -> Result<OnLinkPrefixes, RouteError> {
    let mut found = OnLinkPrefixes::new();
    for (interface, address) in addresses {
        if let Some(prefix) = socket.on_link_prefix(address, interface.index)? {
            found.entry(interface.name.clone()).or_default().push(prefix);
        }
    }
    Ok(found)
}

/// Two unused addresses of an aggregate, and a router that may send packets to them.
type Lookup = ([IpAddr; 2], Option<IpAddr>);

/// Advertised aggregates for which this node has no discard route.
#[derive(Debug, Default)]
pub(crate) struct Aggregates {
    advertised: BTreeMap<Prefix, Lookup>,
    looping: BTreeSet<Prefix>,
    asked_at: Option<Timestamp>,
}

impl Aggregates {
    /// Aggregates for which packets to unused addresses go back to a router.
    pub(crate) fn looping(&self) -> &BTreeSet<Prefix> {
        &self.looping
    }

    /// Sets the aggregates to check. A family in which the rules of this node reject unused addresses needs no discard
    /// route.
    pub(crate) fn set_wanted(&mut self, plan: &BgpPlan, rejects: &BTreeSet<IpFamily>) {
        let mut aggregates = plan.aggregates();
        aggregates.retain(|aggregate, _| !rejects.contains(&IpFamily::of(aggregate.addr())));

        let ipv4_router = plan.router(IpFamily::V4);
        let ipv6_router = plan.router(IpFamily::V6);
        let mut advertised = BTreeMap::new();
        for (aggregate, unused) in aggregates.into_iter().take(MAX_AGGREGATES) {
            let router = if aggregate.addr().is_ipv4() { ipv4_router } else { ipv6_router };
            advertised.insert(aggregate, (unused, router));
        }

        if self.advertised != advertised {
            self.advertised = advertised;
            self.asked_at = None;
        }
    }

    /// When the answers expire.
    pub(crate) fn due(&self) -> Option<Timestamp> {
        if self.advertised.is_empty() {
            return None;
        }
        Some(self.asked_at.map_or(Timestamp::ZERO, |at| at + AGGREGATE_LOOKUP_LIFETIME))
    }

    /// Asks again for expired answers.
    pub(crate) fn refresh(&mut self, socket: &RouteSocket, now: Timestamp) {
        if self.asked_at.is_some_and(|at| now.since(at) < AGGREGATE_LOOKUP_LIFETIME) {
            return;
        }

        let mut looping = BTreeSet::new();
        for (aggregate, lookup) in &self.advertised {
            if self.is_looping(aggregate, lookup, socket) {
                looping.insert(*aggregate);
            }
        }

        for aggregate in looping.difference(&self.looping) {
            info!(
                %aggregate,
                "no discard route for this aggregate: packets to unused addresses loop between node and router"
            );
        }
        self.looping = looping;
        self.asked_at = Some(now);
    }

    /// True if a packet to an unused address goes to a router. If the kernel does not answer, the old answer stays.
    fn is_looping(&self, aggregate: &Prefix, (unused, router): &Lookup, socket: &RouteSocket) -> bool {
        let mut is_looping = false;
        for address in unused {
            match socket.forwards_to_router(*address, *router) {
                Ok(is_forwarded) => is_looping |= is_forwarded,
                Err(error) => {
                    debug!(%aggregate, error = %error, "cannot check for a discard route");
                    is_looping |= self.looping.contains(aggregate);
                }
            }
        }
        is_looping
    }
}
