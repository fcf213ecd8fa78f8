//! Which Service gets which vip from which Eip.

use std::collections::BTreeMap;
use std::sync::Arc;

use ironlb_model::{FamilyPolicy, IpFamily, Service, ServiceId, ShortVec, Snapshot, WallTime};

use crate::allocatable::AllocatablePools;
use crate::allocation::{Allocation, AllocationResult, Observer};
use crate::cause::RefusalCause;
use crate::keep::{self, Draft, Need, Pass, View};
use crate::overlay::Overlay;
use crate::precedence::Precedence;
use crate::quota::Quotas;
use crate::requested::wanted_families;
use crate::reserved::Reserved;
use crate::taken::{FreeCursor, Taken};
use crate::verdict::{ServiceVerdict, Verdict, Vip};
use crate::{corrected, displaced, external_ips};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plan {
    /// In the order of namespace and name.
    pub services: Vec<ServiceVerdict>,
}

impl Plan {
    #[must_use]
    pub fn verdict(&self, id: &ServiceId) -> Option<&Verdict> {
        let found = self.services.binary_search_by(|entry| entry.service.id.cmp(id)).ok()?;
        self.services.get(found).map(|entry| &entry.verdict)
    }
}

/// Decides which addresses each Service holds.
///
/// Services keep their addresses. The others get one in several passes: see `Pass` in `keep.rs`. Within a pass the oldest Service comes
/// first, then the name decides. An address that this plan releases is not free before the snapshot shows that.
#[must_use]
pub fn plan(snapshot: &Snapshot, overlay: &Overlay) -> Plan {
    observed_plan(snapshot, overlay, &mut ())
}

/// [`plan`], with an observer.
pub(crate) fn observed_plan(snapshot: &Snapshot, overlay: &Overlay, observer: &mut impl Observer) -> Plan {
    let pools = AllocatablePools::new(snapshot);
    let taken = Taken::new(snapshot, overlay, &pools);
    let listed = keep::listed_by_openelb(snapshot);
    let reserved = Reserved::new(&pools);
    let view = View { snapshot, overlay, pools: &pools, taken: &taken, reserved: &reserved, listed };
    // Reading 10,000 Services from memory takes most of the time. So only the Services with needs are read again after this loop.
    let mut services = Vec::with_capacity(snapshot.services.len());
    let (mut waiting, mut with_external_ips) = (Vec::new(), Vec::new());
    let mut with_displaced = Vec::new();
    let (mut has_requests, mut has_remembered) = (false, false);
    for (index, shared) in snapshot.services.values().enumerate() {
        let Draft { service, verdict, needs, displaced } = keep::draft(shared, &view);
        services.push(ServiceVerdict { service: Arc::clone(shared), verdict });
        if !service.external_ips.is_empty() {
            with_external_ips.push(index);
        }
        if !displaced.is_empty() {
            with_displaced.push(index);
        }
        if !needs.is_empty() {
            has_requests |= needs.iter().any(|need| need.requested.is_some());
            has_remembered |= needs.iter().any(|need| need.remembered.is_some());
            waiting.push(Waiting { created: service.created, index, service, needs });
        }
    }
    // The Services are in the order of their names, and a stable sort keeps that order.
    waiting.sort_by_cached_key(|waiting| waiting.created);
    let precedence = Precedence::new(snapshot, &pools);
    let quotas = Quotas::new(snapshot, &pools, &taken);
    let cursor = FreeCursor::default();
    let mut allocation = Allocation {
        snapshot,
        overlay,
        pools: &pools,
        precedence,
        reserved: &reserved,
        quotas,
        taken,
        cursor,
        reporters: BTreeMap::new(),
    };
    for (id, written) in &overlay.written {
        if let Some(service) = snapshot.services.get(id).filter(|service| snapshot.settings.serves(service)) {
            allocation.block_for_later(service, written);
        }
    }
    let passes: [(Pass, bool, Allocate<'_>); 5] = [
        (Pass::Remembered, has_remembered, Allocation::allocate_cleared),
        (Pass::Requested, has_requests, Allocation::allocate_requested),
        (Pass::Remembered, has_remembered, Allocation::allocate_remembered),
        (Pass::Reserved, !reserved.is_empty(), Allocation::allocate_reserved),
        // Must be the last pass, because it also completes the verdicts.
        (Pass::Any, true, Allocation::allocate_any),
    ];
    for (pass, _, give) in passes.into_iter().filter(|(_, is_asked_for, _)| *is_asked_for) {
        // A Service of a corrected range has only this chance, so it comes before those that wait for any address.
        if pass == Pass::Any {
            corrected::move_addresses(&mut allocation, &mut services, &with_displaced);
        }
        for Waiting { index, service, needs, .. } in &mut waiting {
            let verdict = &mut services[*index].verdict;
            for need in needs.iter_mut().filter(|need| need.is_open(pass)) {
                let Some(outcome) = give(&mut allocation, service, need) else { continue };
                observer.settled(&mut allocation, service, need, pass, &outcome);
                let outcome = outcome.map(|(address, eip)| {
                    verdict.vips.push(allocation.take(service, address, eip, need));
                });
                // A refused request stays refused, even if the Service gets back an address that it held before.
                need.outcome = need.outcome.take().or(Some(outcome));
            }
            if pass == Pass::Any {
                conclude(verdict, service, needs.drain(..));
                // The controller does not write such a status for now. The address was taken only so that no other Service gets it.
                if overlay.contended.contains_key(&service.id) {
                    verdict.vips.retain(|vip| !vip.is_new);
                }
            }
        }
    }
    external_ips::note(&mut services, &with_external_ips, &pools);
    observer.ended(&mut allocation);
    displaced::advise(allocation, &mut services, &with_displaced);
    Plan { services }
}

/// A Service that needs an address.
struct Waiting<'a> {
    /// A copy, so that the sort does not read each Service from memory.
    created: WallTime,
    /// The place in [`Plan::services`].
    index: usize,
    service: &'a Service,
    needs: ShortVec<Need>,
}

type Allocate<'a> = fn(&mut Allocation<'a>, &'a Service, &Need) -> Option<AllocationResult>;

/// Adds the outcome of each need to the verdict, after the last pass.
fn conclude(verdict: &mut Verdict, service: &Service, needs: impl Iterator<Item = Need>) {
    let has_any = !verdict.vips.is_empty();
    for need in needs {
        match need.outcome {
            Some(Ok(())) => verdict.release(&need.replaces),
            Some(Err(reason)) if verdict.unmet.contains(&reason) => {}
            // `PreferDualStack` does not require the second family, and the user requested no address of it.
            Some(Err(because))
                if has_any
                    && service.family_policy == FamilyPolicy::PreferDualStack
                    && need.requested.is_none()
                    && need.replaces.is_empty() =>
            {
                verdict
                    .notes
                    .push(RefusalCause::SecondFamilyMissing { family: need.family, because: Box::new(because) });
            }
            Some(Err(reason)) => {
                // `push` alone would allocate room for four reasons, for each of thousands of pending Services.
                verdict.unmet.reserve_exact(1);
                verdict.unmet.push(reason);
            }
            // The last pass settles every need.
            None => {}
        }
    }
    // Kept addresses come first, in the order of the status. New ones follow in the order of the Service's families.
    let families = wanted_families(service);
    let place = |vip: &Vip| families.iter().position(|family| *family == IpFamily::of(vip.address));
    verdict.vips.sort_by_key(|vip| if vip.is_new { (true, place(vip)) } else { (false, None) });
}

#[cfg(test)]
pub(crate) mod properties;
#[cfg(test)]
mod tests;
