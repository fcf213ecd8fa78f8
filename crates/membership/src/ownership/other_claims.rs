//! What the hellos of the other speakers say about vips.
//!
//! Each member keeps the claims of its last hellos, even after its death. The functions here say which of them count.

use std::net::IpAddr;

use ironlb_model::NodeName;

use crate::failure_detector::member::Member;
use crate::failure_detector::members::Members;
use crate::notice::ClaimCause;
use crate::timing::AwakeTime;
use crate::wire::claims::{Claim, Epoch};

/// The claims by which other nodes own vips. A late speaker keeps its vips, and an offered vip has no owner.
pub(crate) fn valid(members: &Members) -> impl Iterator<Item = (&NodeName, IpAddr, Claim)> {
    members.iter().filter(|member| member.is_ready()).flat_map(|member| {
        let valid = member.claims().iter().filter(|(_, claim)| !claim.is_offered);
        valid.map(|(vip, claim)| (member.node(), *vip, *claim))
    })
}

/// The nodes that offer this vip and still answer for it, each with the epoch of its claim.
///
/// Call it only for a vip without an owner, because it takes each claim for an offer.
pub(crate) fn offers_of(members: &Members, vip: IpAddr) -> impl Iterator<Item = (Epoch, &NodeName)> {
    let answering = members.iter().filter(|member| member.is_answering(members.awake()));
    answering.filter_map(move |member| Some((member.claims().get(&vip)?.epoch, member.node())))
}

/// True if `node` is in [`offers_of`]. This reads only the members of that node.
pub(crate) fn is_offered_by(members: &Members, node: &NodeName, vip: IpAddr) -> bool {
    members.interfaces_of(node).any(|member| member.is_answering(members.awake()) && member.claims().contains_key(&vip))
}

/// True if this node waits for parts of the claims of some speaker. Any vip may then have an unknown owner.
pub(crate) fn are_incomplete(members: &Members) -> bool {
    members.iter().any(|member| member.awaits_parts(members.awake()))
}

/// True if a hello of `node` has arrived since this time, and all its claims are known.
pub(crate) fn are_confirmed(members: &Members, node: &NodeName, since: AwakeTime) -> bool {
    let is_confirmed = |member: &Member| member.has_hello_since(since) && !member.awaits_parts(members.awake());
    members.interfaces_of(node).any(is_confirmed)
}

/// Why the claim of `node` on this vip is no longer valid.
///
/// `may_have_yielded` is true if the node may have dropped its claim in favor of this node. That is no withdrawal.
pub(crate) fn why_ended(members: &Members, node: NodeName, vip: IpAddr, may_have_yielded: bool) -> ClaimCause {
    if !members.is_alive(&node) {
        let has_left = members.interfaces_of(&node).any(Member::has_left);
        return if has_left { ClaimCause::Ended(node) } else { ClaimCause::Dead(node) };
    }
    if members.is_deaf_node(&node) {
        return ClaimCause::Deaf(node);
    }

    // One interface of the node no longer counts, or its claim has become an offer.
    let hands_over = |member: &Member| !member.is_ready() || member.claims().contains_key(&vip);
    if may_have_yielded || members.interfaces_of(&node).any(hands_over) {
        ClaimCause::HandedOver(node)
    } else {
        ClaimCause::Withdrawn(node)
    }
}
