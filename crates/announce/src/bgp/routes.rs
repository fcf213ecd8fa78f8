//! The routes of this node for one session.

use std::cmp::Reverse;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;

use ironlb_model::{
    Advertisement, Asn, Eip, GRACEFUL_SHUTDOWN, IpFamily, Neighbor, NextHop, Node, NodeName, Policy, Prefix,
    RouteAttributes, RouteKey, Routes, ShortVec, is_subnet,
};

use super::advertised::VipRoute;
use super::identity::{fnv32, has_next_hop, next_hop_of};
use super::sessions::SessionSpec;
use super::{as_path, policy};
use crate::BgpPlan;

/// The link bandwidth of a route for each endpoint behind it, in bytes per second: 1 Mbit/s, so that routers that print
/// the bandwidth print the number of endpoints. Chosen: only the proportion between nodes matters.
const BANDWIDTH_OF_AN_ENDPOINT: u64 = 125_000;

/// The route of a drained node, a backup route, and a route that a node leaves to better ones have the own AS number this
/// many times more. Many routers ignore GRACEFUL_SHUTDOWN unless they are configured for it.
/// Chosen: more than the AS paths to two racks differ.
const DRAINED_PREPEND: u8 = 3;

/// The attributes that make routers prefer the routes of other nodes. Such a route also has GRACEFUL_SHUTDOWN.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LowPreference {
    local_pref: u32,
    prepend: u8,
    cause: &'static str,
}

impl LowPreference {
    /// `None` for a route with the usual preference.
    ///
    /// A drained node still serves, so it comes before a node that cannot reach the endpoints.
    fn of(route: &VipRoute, next_hop: NextHop) -> Option<Self> {
        if route.is_pod_replaced && next_hop != NextHop::Own {
            // This path leads to a ready pod.
            return None;
        }
        // RFC 8326 section 3: a low local preference; "The RECOMMENDED value is 0."
        let drained = route.is_drained.then_some("the node is drained");
        if let Some(cause) = route.last_resort.or(route.is_pod_replaced.then_some("the node's last pod is terminating"))
        {
            Some(Self { local_pref: 0, prepend: 2 * DRAINED_PREPEND, cause })
        } else if route.withdraw_at.is_some() {
            let cause =
                drained.unwrap_or("about to be withdrawn, because the node is cordoned or others are preferred");
            Some(Self { local_pref: 0, prepend: DRAINED_PREPEND, cause })
        } else {
            let cause = drained.or(route.is_backup.then_some("backup route of an excluded node"))?;
            Some(Self { local_pref: 1, prepend: DRAINED_PREPEND, cause })
        }
    }

    /// The AS numbers that are added to the path in this session.
    fn as_path(self, session: &SessionSpec) -> Vec<Asn> {
        if session.is_internal() { Vec::new() } else { vec![session.local_asn; self.prepend.into()] }
    }
}

/// A prefix by which one peer reaches a vip.
pub(super) struct Destination<'a> {
    pub(super) prefix: Prefix,
    route: &'a VipRoute,
    /// The indexes of the Eip's advertisements that give this prefix to the peer.
    advertisements: ShortVec<usize>,
}

impl Destination<'_> {
    /// Of the vips in an aggregate, the one with the lowest rank determines the paths. So the rollout of one Service
    /// does not lower the route of all, and the pods of a `Local` Service do not limit the next hops of the others.
    fn rank(&self) -> impl Ord + use<> {
        let low = LowPreference::of(self.route, NextHop::Own);
        (low.map(|low| (Reverse(low.local_pref), low.prepend)), self.route.is_local)
    }

    /// A weight counts the pods of one vip on this node, so it fits neither an aggregate nor a path to another node.
    fn weight(&self, next_hop: NextHop) -> Option<u32> {
        if next_hop == NextHop::Own && !is_subnet(&self.prefix) { self.route.weight } else { None }
    }
}

/// The prefixes that a peer gets for a vip, each once.
pub(super) fn destinations<'a>(vip: IpAddr, route: &'a VipRoute, peer: &str) -> ShortVec<Destination<'a>> {
    let for_peer = route.eip.routes.advertisements.iter().enumerate().filter(|(_, one)| one.allows(peer));
    // Only some nodes can serve a `Local` vip, so a host route must steer its traffic. If no advertisement gives the
    // peer one, the host route replaces the aggregates.
    let replaces_aggregates =
        route.is_local && for_peer.clone().all(|(_, one)| route.eip.aggregate(one, vip).is_some());

    let mut found: ShortVec<Destination<'a>> = ShortVec::new();
    for (index, advertisement) in for_peer {
        let prefix = match route.eip.aggregate(advertisement, vip) {
            Some(aggregate) if !replaces_aggregates => aggregate,
            _ => vip.into(),
        };
        match found.iter_mut().find(|earlier| earlier.prefix == prefix) {
            Some(earlier) => earlier.advertisements.push(index),
            None => found.push(Destination { prefix, route, advertisements: ShortVec::from_iter([index]) }),
        }
    }
    found
}

/// What the attributes of a route follow from: the Eip, its advertisements, the preference, the weight and the next hop.
type AttributeKey = (*const Eip, ShortVec<usize>, Option<LowPreference>, Option<u32>, NextHop);

/// Makes the routes of one session.
pub(super) struct Export<'a> {
    session: &'a SessionSpec,
    node: Option<&'a Node>,
    policy: Option<&'a Policy>,
    addresses: policy::SessionAddresses,
    /// The attributes made so far, because 1,000 vips of one Eip share them.
    attributes: BTreeMap<AttributeKey, Arc<RouteAttributes>>,
}

impl<'a> Export<'a> {
    /// `local` is our address of the connection. Without a connection it is `None`.
    pub(super) fn new(
        plan: &'a BgpPlan,
        session: &'a SessionSpec,
        local: Option<IpAddr>,
        node: Option<&'a Node>,
    ) -> Self {
        let peer = match session.peering.neighbor {
            Neighbor::Address(address) => Some(address),
            Neighbor::LinkLocal { address, .. } => Some(address.into()),
            Neighbor::Interface(_) | Neighbor::DefaultGateway { .. } => None,
        };

        let mut local = local.unwrap_or_else(|| local_address(session, node));
        if session.peering.is_on(node) {
            // The address of a connection within the node is not a usable next hop.
            local = next_hop_of(node, IpFamily::of(local)).unwrap_or(local);
        }

        let addresses = policy::SessionAddresses { local, peer };
        Self { session, node, policy: plan.policy.as_deref(), addresses, attributes: BTreeMap::new() }
    }

    /// The attributes of a route for the peer; `None` if the policy rejects the route.
    pub(super) fn build_attributes(
        &mut self,
        key: RouteKey,
        destination: &Destination<'_>,
        next_hop: NextHop,
    ) -> Option<Arc<RouteAttributes>> {
        let attributes = self.get_or_build_shared(destination, next_hop);
        let Some(policy) = self.policy else { return Some(attributes) };
        match LowPreference::of(destination.route, next_hop) {
            None => self.apply_policy(policy, key, &attributes).map(Arc::new),
            Some(low) => self.apply_policy_and_stay_low(policy, key, &attributes, low).map(Arc::new),
        }
    }

    /// [`Export::apply_policy`] for a route whose `attributes` include `low`. The policy cannot raise the preference,
    /// because routers would keep sending new connections to this node.
    fn apply_policy_and_stay_low(
        &self,
        policy: &Policy,
        key: RouteKey,
        attributes: &RouteAttributes,
        low: LowPreference,
    ) -> Option<RouteAttributes> {
        // The policy sees the usual AS path, because one that accepts only our own AS number would reject a longer path.
        let prepended = low.as_path(self.session);
        // Before the policy, the path only repeats our own AS number, so it does not matter which entries go.
        let usual_path = attributes.as_path.iter().skip(prepended.len()).copied().collect();
        let mut changed =
            self.apply_policy(policy, key, &RouteAttributes { as_path: usual_path, ..attributes.clone() })?;

        changed.as_path = [prepended, changed.as_path].concat();
        changed.communities.insert(GRACEFUL_SHUTDOWN);
        changed.local_pref = changed.local_pref.min(attributes.local_pref);
        Some(changed)
    }

    /// The attributes before the policy.
    fn get_or_build_shared(&mut self, destination: &Destination<'_>, next_hop: NextHop) -> Arc<RouteAttributes> {
        let Destination { route, advertisements, .. } = destination;
        let low = LowPreference::of(route, next_hop);
        let weight = destination.weight(next_hop);
        let shared = self.attributes.entry((Arc::as_ptr(&route.eip), advertisements.clone(), low, weight, next_hop));
        Arc::clone(
            shared.or_insert_with(|| Arc::new(attributes(merge(destination), self.session, low, weight, next_hop))),
        )
    }

    /// `None` if the policy rejects the route.
    fn apply_policy(&self, policy: &Policy, key: RouteKey, attributes: &RouteAttributes) -> Option<RouteAttributes> {
        // A policy matches the route that the peer receives.
        let own = NextHop::Address(self.own_address(key.family()));
        let received = RouteAttributes {
            next_hop: if attributes.next_hop == NextHop::Own { own } else { attributes.next_hop },
            as_path: as_path::complete(&attributes.as_path, self.session),
            ..attributes.clone()
        };

        // An IPv4 route can have the IPv6 address of the connection as its next hop (RFC 8950), but not the reverse.
        let is_ipv6 = key.family() == IpFamily::V6;
        let mut addresses = self.addresses;
        if is_ipv6 {
            addresses.local = self.own_address(IpFamily::V6);
        }
        let mut changed = policy::apply(policy, key.prefix, received, addresses)?;
        if is_ipv6 && matches!(changed.next_hop, NextHop::Address(IpAddr::V4(_))) {
            // With the node's own next hop instead, the traffic would bypass the hop that the policy has chosen.
            return None;
        }

        // The session fills in its own address and AS number again.
        if key.path_id == 0 && changed.next_hop == own {
            changed.next_hop = NextHop::Own;
        }
        changed.as_path = as_path::after_own(&changed.as_path, self.session);
        Some(changed)
    }

    /// The address of this node that the peer receives as next hop: the address of the connection, if it has the family
    /// of the route. This predicts the choice of the session, which `OwnAddresses` in crate `bgp-proto` describes.
    fn own_address(&self, family: IpFamily) -> IpAddr {
        let local = self.addresses.local;
        if IpFamily::of(local) == family { local } else { next_hop_of(self.node, family).unwrap_or(local) }
    }
}

impl BgpPlan {
    /// The routes for the session with this BgpPeer.
    ///
    /// The routes do not depend on what the session negotiates. So the first UPDATEs are correct at once. `bgp-proto`
    /// removes the paths that the peer does not accept. `local` is our address of the connection, if there is one.
    #[must_use]
    pub fn routes(
        &self,
        peer: &str,
        local: Option<IpAddr>,
        nodes: &BTreeMap<NodeName, Arc<Node>>,
        own: &NodeName,
    ) -> Routes {
        let mut routes = Routes::new();
        let Some(session) = self.sessions.get(peer) else {
            return routes;
        };
        let node = nodes.get(own).map(Arc::as_ref);
        let mut export = Export::new(self, session, local, node);

        for (prefix, destination) in self.destinations_by_prefix(peer) {
            let family = IpFamily::of(prefix.addr());
            let Some(settings) = session.families.get(&family) else { continue };
            if !has_next_hop(family, &session.peering, node) {
                continue;
            }

            // A path to another node is advertised only beside a path to this node.
            let key = RouteKey::own(prefix);
            let Some(attributes) = export.build_attributes(key, &destination, NextHop::Own) else { continue };
            routes.insert(key, attributes);

            // With ADD-PATH, the peer also gets paths to the nodes that have no session with it.
            if settings.add_path_send > 1 {
                let others =
                    destination.route.others.intersection(&session.unselected).filter_map(|name| nodes.get(name));
                let next_hops = others.filter_map(|other| other.next_hop(family));
                for next_hop in next_hops.take(usize::from(settings.add_path_send).saturating_sub(1)) {
                    let key = RouteKey { prefix, path_id: path_id(next_hop) };
                    if let Some(attributes) = export.build_attributes(key, &destination, NextHop::Address(next_hop)) {
                        routes.entry(key).or_insert(attributes);
                    }
                }
            }
        }
        routes
    }

    /// The prefixes that a peer gets, each with the vip that determines its paths.
    fn destinations_by_prefix(&self, peer: &str) -> BTreeMap<Prefix, Destination<'_>> {
        let mut chosen = BTreeMap::new();
        for destination in self.vips.iter().flat_map(|(vip, route)| destinations(*vip, route, peer)) {
            match chosen.entry(destination.prefix) {
                Entry::Vacant(entry) => _ = entry.insert(destination),
                Entry::Occupied(mut entry) => {
                    if destination.rank() < entry.get().rank() {
                        entry.insert(destination);
                    }
                }
            }
        }
        chosen
    }
}

/// The address that this node will most likely use for the connection.
fn local_address(session: &SessionSpec, node: Option<&Node>) -> IpAddr {
    if let Some(source) = session.peering.source_address {
        source
    } else if session.peering.neighbor.is_ipv4() {
        next_hop_of(node, IpFamily::V4).unwrap_or(Ipv4Addr::UNSPECIFIED.into())
    } else {
        next_hop_of(node, IpFamily::V6).unwrap_or(Ipv6Addr::UNSPECIFIED.into())
    }
}

/// The attributes of all advertisements of a destination. The first advertisement that sets a number wins.
fn merge(destination: &Destination<'_>) -> Advertisement {
    let all = &destination.route.eip.routes.advertisements;
    let mut merged = Advertisement::default();
    for next in destination.advertisements.iter().filter_map(|index| all.get(*index)) {
        merged = Advertisement {
            local_pref: merged.local_pref.or(next.local_pref),
            med: merged.med.or(next.med),
            prepend: merged.prepend.or(next.prepend),
            communities: &merged.communities | &next.communities,
            large_communities: &merged.large_communities | &next.large_communities,
            aggregation_v4: None,
            aggregation_v6: None,
            peers: None,
        };
    }
    merged
}

#[deny(unused_variables, reason = "a setting that reaches no route must not compile")]
fn attributes(
    merged: Advertisement,
    session: &SessionSpec,
    low: Option<LowPreference>,
    weight: Option<u32>,
    next_hop: NextHop,
) -> RouteAttributes {
    let Advertisement {
        local_pref,
        med,
        mut communities,
        large_communities,
        prepend,
        // These have already chosen the prefix and the session.
        aggregation_v4: _,
        aggregation_v6: _,
        peers: _,
    } = merged;

    if low.is_some() {
        communities.insert(GRACEFUL_SHUTDOWN);
    }
    let prepend_of_eip = if session.is_internal() { 0 } else { usize::from(prepend.unwrap_or(0)) };
    let mut as_path = vec![session.local_asn; prepend_of_eip];
    as_path.extend(low.iter().flat_map(|low| low.as_path(session)));
    let local_pref = match (low, local_pref) {
        // The Eip's value can be below that of a drained node.
        (Some(low), Some(configured)) => Some(low.local_pref.min(configured)),
        (Some(low), None) => Some(low.local_pref),
        (None, configured) => configured,
    };

    RouteAttributes {
        local_pref,
        med,
        as_path,
        communities,
        large_communities,
        link_bandwidth: weight.map(|endpoints| u64::from(endpoints) * BANDWIDTH_OF_AN_ENDPOINT),
        // Only a policy adds them.
        ext_communities: BTreeSet::new(),
        next_hop,
        lowered_because: low.map(|low| low.cause),
    }
}

/// As in OpenELB: FNV-1a of the next hop's text. Never 0, which is the path to this node.
fn path_id(next_hop: IpAddr) -> u32 {
    fnv32(&next_hop.to_string()).max(1)
}
