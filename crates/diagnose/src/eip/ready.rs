//! Whether an Eip works: it has addresses, and the configuration lets nodes announce them.
//!
//! Failed nodes and routers are ignored, because tools such as Flux stop at an object that is not Ready.

use ironlb_ipam::AllocatablePools;
use ironlb_model::well_known::condition::ACCEPTED;
use ironlb_model::{Condition, ConditionStatus, Eip, EipIndex, Peering, PoolSize, Reason, Snapshot};

use crate::bgp::{NO_CONF, is_bgp_configured};
use crate::causes::Found;
use crate::condition::{check_fields, condition};
use crate::text::named;

/// [`Pools`](ironlb_model::Pools) orders overlapping Eips by this condition. So it must depend on nothing but
/// `spec.address`.
pub(super) fn accepted(eip: &Eip) -> Condition {
    if eip.span.is_empty() {
        return condition(ACCEPTED, ConditionStatus::False, Reason::InvalidField.name(), NO_ADDRESS.to_owned());
    }
    condition(ACCEPTED, ConditionStatus::True, Reason::Ready.name(), "ironlb manages its addresses".to_owned())
}

const NO_ADDRESS: &str = "spec.address has no valid address";

/// The message of the condition `Ready`, or why the Eip is not Ready.
pub(super) fn readiness(
    snapshot: &Snapshot,
    pools: &AllocatablePools<'_>,
    index: EipIndex,
    issues: &[Condition],
) -> Result<String, Found> {
    const NO_NEW_ADDRESS: &str = "it allocates no new addresses; Services keep their existing addresses";
    let eip = pools.eip(index);
    check_fields(issues)?;
    if eip.span.is_empty() {
        return Err((Reason::InvalidField, NO_ADDRESS.to_owned()));
    }
    if eip.withholds {
        return Err((
            Reason::InvalidField,
            format!("spec.exclude or spec.reservations is invalid, so {NO_NEW_ADDRESS}"),
        ));
    }
    if eip.deleting {
        return Err((Reason::EipUnavailable, format!("it is being deleted, so {NO_NEW_ADDRESS}")));
    }
    if eip.disabled {
        return Ok(format!("spec.disable is set, so {NO_NEW_ADDRESS}"));
    }

    let unavailable = describe_unavailable(pools, index).unwrap_or_default();
    // An Eip whose addresses are in `externalIPs` is only full. No tenant may make it unready.
    if pools.pool(index).is_empty() && !pools.is_blocked_by_service(index) {
        let reason = if pools.overlaps(index).is_empty() { Reason::EipUnavailable } else { Reason::EipOverlap };
        let message = "each of its addresses is excluded, belongs to another Eip, or is used by the network";
        return Err((reason, format!("{message}{unavailable}; change spec.address")));
    }

    // An address of a node needs neither an interface nor a router.
    if has_address_to_announce(snapshot, eip) {
        check_nodes(snapshot, eip)?;
        check_peers(snapshot, eip)?;
        check_sessions(snapshot, eip)?;
        check_interface(snapshot, eip)?;
    }
    Ok(format!("spec.address {} is valid{unavailable}", eip.address_text))
}

/// True unless all addresses of the Eip are addresses of nodes.
fn has_address_to_announce(snapshot: &Snapshot, eip: &Eip) -> bool {
    let on_nodes =
        eip.node_addresses.iter().filter(|address| snapshot.node_with(**address, Some(eip), false).is_some());
    PoolSize::try_from(on_nodes.count()).is_ok_and(|count| count < eip.pool.size())
}

/// A text with the first address of the Eip that no Service can get.
fn describe_unavailable(pools: &AllocatablePools<'_>, index: EipIndex) -> Option<String> {
    let unavailable = pools.unavailable(index);
    let first = unavailable.first()?;
    let by = pools.user(first)?;
    let more = if unavailable.size() > 1 { format!(" and {} more", unavailable.size() - 1) } else { String::new() };
    Some(format!("; cannot allocate {first} ({by}){more}"))
}

/// Fails if the Eip selects no node.
pub(crate) fn check_nodes(snapshot: &Snapshot, eip: &Eip) -> Result<(), Found> {
    if snapshot.nodes.is_empty() || snapshot.nodes.values().any(|node| eip.selects(node)) {
        return Ok(());
    }
    Err((Reason::NodeNotSelected, "spec.nodeSelector matches no node; correct it, or label a node".to_owned()))
}

/// Fails if the Eip uses BGP, and no valid BgpPeer may get its routes.
pub(crate) fn check_peers(snapshot: &Snapshot, eip: &Eip) -> Result<(), Found> {
    let mut peers = snapshot.bgp_peers.values().filter(|peer| peer.peering.is_some());
    if !eip.in_bgp() || peers.any(|peer| eip.routes.allows(&peer.name)) {
        return Ok(());
    }
    if eip.routes.limits_peers() {
        return Err((Reason::NoBgpPeer, format!("{} names no valid BgpPeer", peers_field(eip))));
    }
    let message = if eip.in_layer2() {
        "spec.bgp.enabled is set, but no BgpPeer receives its routes; create one"
    } else {
        "its protocol is bgp, but no BgpPeer receives its routes; create one, or set spec.protocol: layer2"
    };
    Err((Reason::NoBgpPeer, message.to_owned()))
}

fn peers_field(eip: &Eip) -> &'static str {
    if eip.routes.is_short_form { "spec.bgp.peers" } else { "spec.bgp.advertisements" }
}

/// Fails if the Eip uses BGP, and the objects give none of its nodes a session for its routes.
pub(crate) fn check_sessions(snapshot: &Snapshot, eip: &Eip) -> Result<(), Found> {
    if !eip.in_bgp() {
        return Ok(());
    }
    if !is_bgp_configured(snapshot) {
        return Err((Reason::BgpNotConfigured, NO_CONF.to_owned()));
    }

    let allowed = snapshot.bgp_peers.values().filter(|peer| eip.routes.allows(&peer.name));
    let mut peerings: Vec<&Peering> = allowed.filter_map(|peer| peer.peering.as_ref()).collect();
    if !snapshot.nodes.is_empty() {
        peerings.retain(|peering| snapshot.nodes.values().any(|node| peering.selects(node) && eip.selects(node)));
    }
    let no_peer =
        if eip.routes.limits_peers() { format!("no BgpPeer in {}", peers_field(eip)) } else { "no BgpPeer".to_owned() };
    if peerings.is_empty() {
        return Err((
            Reason::NoBgpPeer,
            format!("{no_peer} selects any of its nodes; compare their spec.nodeSelector"),
        ));
    }

    // With both protocols, Layer 2 is enough for a family.
    let mut families = peerings.iter().flat_map(|peering| peering.families.keys());
    if !eip.in_layer2() && !families.any(|family| eip.span.size_of(*family) > 0) {
        return Err((
            Reason::AddressFamilyNotEnabled,
            format!("{no_peer} enables its IP family; add the family to spec.afiSafis of a BgpPeer"),
        ));
    }
    Ok(())
}

/// Compares the interfaces that the Eip names for Layer 2 with the reports of the speakers.
///
/// # Errors
/// No node has one of these interfaces.
pub fn check_interface(snapshot: &Snapshot, eip: &Eip) -> Result<(), Found> {
    let names = eip.named_interfaces();
    if !eip.in_layer2() || names.is_empty() || snapshot.speakers.is_empty() {
        return Ok(());
    }

    let reported = snapshot.speakers.values().flat_map(|report| &report.interfaces);
    let exists =
        reported.flat_map(|one| one.alternative_names.iter().chain([&one.name])).any(|one| names.contains(one));
    // The annotation of a node overrides the Eip.
    if exists || snapshot.nodes.values().any(|node| node.layer2_interface.is_some()) {
        return Ok(());
    }
    Err((Reason::InterfaceNotFound, format!("no node has the interface {}", named(names.iter()))))
}
