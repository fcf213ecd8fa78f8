//! The findings during a migration from MetalLB. The steps are those of `docs/migration-from-metallb.md`.

use std::collections::BTreeSet;

use ironlb_model::{OtherLoadBalancer, Pools, Product, Reason, Snapshot};

use super::{is_caused_by_old_speakers, old_pod, warning};
use crate::finding::{Findings, Installation, Subject};

const FOLLOW_GUIDE: &str = "To replace MetalLB, follow docs/migration-from-metallb.md step by step. Do not remove or \
    reconfigure MetalLB first, because its controller can then clear the address of every Service. To run both load \
    balancers, follow the message.";

const HAND_OVER: &str = "ironlb waits for the hand-over, and MetalLB still announces the addresses. Finish step 3 of \
    docs/migration-from-metallb.md, which stops MetalLB's controller, and review any other findings. Then hand over \
    (step 4).";

const SESSION_IN_USE: &str = "If MetalLB has a session from this node to the same router, change nothing: ironlb gets \
    it in step 5 of docs/migration-from-metallb.md. The following applies only to other sessions.";

const DELETE_PODS: &str = "ironlb has taken over. Delete MetalLB's remaining pods one at a time (step 5 of \
    docs/migration-from-metallb.md).";

/// Replaces the findings that are normal during the migration with warnings that name the next step: the hand-over
/// while MetalLB is active, and then the deletion of its remaining pods.
pub(super) fn replace_expected_findings(snapshot: &Snapshot, ironlb: &Installation, found: &mut Findings) {
    if let Some(metallb) = snapshot.other_load_balancers.iter().find(|other| other.product == Product::MetalLb) {
        before_hand_over(snapshot, metallb, found);
    } else if !ironlb.metallb_pods.is_empty() && ironlb.controller.is_some() {
        found.0.retain(|finding| !is_caused_by_old_speakers(finding));
        for pod in ironlb.metallb_pods.values() {
            found.0.push(old_pod(snapshot, ironlb, &found.0, Reason::OtherLoadBalancer, pod, DELETE_PODS));
        }
    }
}

fn before_hand_over(snapshot: &Snapshot, metallb: &OtherLoadBalancer, found: &mut Findings) {
    let mut left_behind = BTreeSet::new();
    let pools = Pools::new(snapshot);
    let mut has_pools = false;
    for (address, service) in snapshot.foreign_addresses() {
        if snapshot.also_served_by(service) == Some(metallb) && pools.spanning(address).is_some() {
            has_pools = true;
        } else {
            left_behind.insert(&service.id);
        }
    }

    for finding in found.0.iter_mut().filter(|finding| finding.reason == Reason::OtherLoadBalancer) {
        FOLLOW_GUIDE.clone_into(&mut finding.fix);
    }
    // Step 3 creates the pools.
    if has_pools {
        // The hand-over does not help against a third load balancer, or for an address that is in no Eip.
        let is_still_error = |subject: &Subject| match subject {
            Subject::LoadBalancer(other) => other != metallb,
            _ => subject.service().is_some_and(|id| left_behind.contains(id)),
        };
        found.0.retain(|finding| finding.reason != Reason::OtherLoadBalancer || is_still_error(&finding.subject));
        found.0.push(warning(Reason::OtherLoadBalancer, Subject::LoadBalancer(metallb.clone()), "", HAND_OVER));
        // The sessions of a pilot do not wait. If they are down, its addresses have no route, so the error stays.
        for finding in found.0.iter_mut().filter(|finding| finding.reason == Reason::BgpSessionDown) {
            finding.fix = format!("{SESSION_IN_USE} {}", finding.fix);
        }
    }
}
