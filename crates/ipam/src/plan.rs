//! Which Service gets which vip from which Eip.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{EipName, FamilyPolicy, IpFamily, Service, ServiceId, ShortVec, Snapshot, WallTime};

use crate::allocatable::AllocatablePools;
use crate::allocation::{Allocation, AllocationResult, Observer};
use crate::cause::RefusalCause;
use crate::keep::several::is_superseded;
use crate::keep::{self, Draft, Need, Pass, View};
use crate::overlay::Overlay;
use crate::requested::wanted_families;
use crate::reserved::Reserved;
use crate::taken::Taken;
use crate::verdict::{ServiceVerdict, Verdict, Vip};
use crate::{displaced, external_ips, hidden, range_correction};

/// Which addresses each Service should hold, and why a Service does not get what it requests.
///
/// [`plan()`] computes it from a snapshot and an [`Overlay`], and from nothing else. The controller writes the
/// differences to the Services, and the commands compute their own plan to explain a Service.
///
/// Every Service of the snapshot has one [`Verdict`], also a Service that is not ours. A plan alone reserves nothing:
/// the next plan knows of a new address only if the snapshot or [`Overlay::written`] shows it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Plan {
    /// In the order of namespace and name.
    pub services: Vec<ServiceVerdict>,
    /// The addresses that have left a corrected range, and move when they are in [`Overlay::settled`]. Each has its
    /// Eip.
    pub corrections: BTreeMap<IpAddr, EipName>,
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
/// Services keep their addresses. The others get one in several passes: see `Pass` in `keep.rs`. Within a pass the
/// oldest Service comes first, then the name decides. An address that this plan releases is not free before the
/// snapshot shows that.
#[must_use]
pub fn plan(snapshot: &Snapshot, overlay: &Overlay) -> Plan {
    observed_plan(snapshot, overlay, &mut ())
}

/// [`plan`], with an observer.
pub(crate) fn observed_plan(snapshot: &Snapshot, overlay: &Overlay, observer: &mut impl Observer) -> Plan {
    let pools = AllocatablePools::new(snapshot);
    let reserved = Reserved::new(&pools);
    let taken = Taken::new(snapshot, overlay, &pools, &reserved);
    let listed = keep::listed_by_openelb(snapshot);
    let view = View { snapshot, overlay, pools: &pools, taken: &taken, reserved: &reserved, listed };
    let mut drafts = Drafts::new(snapshot, &view);

    let mut allocation = Allocation::new(snapshot, overlay, &pools, &reserved, taken);
    // `Pass::Remembered` runs twice. An address that another controller has cleared from a status goes back before a
    // waiting request can take it. Other remembered addresses may come from a copied manifest, so requests come first.
    if drafts.has_remembered {
        drafts.run_pass(Pass::Remembered, Allocation::allocate_cleared, &mut allocation, observer);
    }
    if drafts.has_requests {
        drafts.run_pass(Pass::Requested, Allocation::allocate_requested, &mut allocation, observer);
    }
    if drafts.has_remembered {
        drafts.run_pass(Pass::Remembered, Allocation::allocate_remembered, &mut allocation, observer);
    }
    if !drafts.with_external_ips.is_empty() {
        drafts.run_pass(Pass::Listed, Allocation::allocate_external_ip, &mut allocation, observer);
    }
    if !reserved.is_empty() {
        drafts.run_pass(Pass::Reserved, Allocation::allocate_reserved, &mut allocation, observer);
    }
    // A Service of a corrected range has only this chance, so it comes before those that wait for any address.
    let corrections = range_correction::move_addresses(&mut allocation, &mut drafts.services, &drafts.with_displaced);
    // Must be the last pass, because it also completes the verdicts.
    drafts.run_pass(Pass::Any, Allocation::allocate_any, &mut allocation, observer);

    external_ips::add_notes(&mut drafts.services, &drafts.with_external_ips, &pools, &allocation.taken);
    observer.on_end(&mut allocation);
    displaced::advise(allocation, &mut drafts.services, &drafts.with_displaced);
    hidden::mark(&mut drafts.services, snapshot);
    Plan { services: drafts.services, corrections }
}

/// The verdicts so far, and the Services that each later step needs.
///
/// Reading 10,000 Services from memory takes most of the time of a plan. So only [`Drafts::new`] reads all of them.
#[derive(Default)]
struct Drafts<'a> {
    services: Vec<ServiceVerdict>,
    /// The oldest Service is first.
    waiting: Vec<Waiting<'a>>,
    /// Positions in `services`.
    with_external_ips: Vec<usize>,
    /// Positions in `services`. Includes the Services with several addresses of a family, which get advice too.
    with_displaced: Vec<usize>,
    has_requests: bool,
    has_remembered: bool,
}

impl<'a> Drafts<'a> {
    fn new(snapshot: &'a Snapshot, view: &View<'_>) -> Self {
        let mut drafts = Self { services: Vec::with_capacity(snapshot.services.len()), ..Self::default() };
        for (index, shared) in snapshot.services.values().enumerate() {
            let Draft { service, verdict, needs, displaced } = keep::draft(shared, view);
            let needs_advice = !displaced.is_empty() || verdict.families_with_several().next().is_some();
            drafts.services.push(ServiceVerdict { service: Arc::clone(shared), verdict });

            if !service.external_ips.is_empty() {
                drafts.with_external_ips.push(index);
            }
            if needs_advice {
                drafts.with_displaced.push(index);
            }
            if !needs.is_empty() {
                drafts.has_requests |= needs.iter().any(|need| need.requested.is_some());
                drafts.has_remembered |= needs.iter().any(|need| need.remembered.is_some());
                drafts.waiting.push(Waiting { created: service.created, index, service, needs });
            }
        }

        // The Services are in the order of their names, and a stable sort keeps that order.
        drafts.waiting.sort_by_cached_key(|waiting| waiting.created);
        drafts
    }

    /// Tries `allocate` for each open need. The last pass also completes the verdicts.
    fn run_pass(
        &mut self,
        pass: Pass,
        allocate: Allocate<'a>,
        allocation: &mut Allocation<'a>,
        observer: &mut impl Observer,
    ) {
        let is_last_pass = pass == Pass::Any;
        for Waiting { index, service, needs, .. } in &mut self.waiting {
            let verdict = &mut self.services[*index].verdict;
            if is_last_pass {
                allocation.rule_out_second_family(service, &verdict.vips, needs);
            }
            let mut is_waiting = false;
            for position in 0..needs.len() {
                if !needs[position].is_open(pass) || is_superseded(&needs[position], needs, pass) {
                    continue;
                }
                let need = &mut needs[position];
                let Some(outcome) = allocate(allocation, service, need) else {
                    is_waiting |= is_last_pass;
                    continue;
                };
                observer.on_settled(allocation, service, need, pass, &outcome);
                if let Ok((address, eip)) = outcome {
                    verdict.vips.push(allocation.take(service, address, eip, need));
                } else if is_last_pass && verdict.advice.is_none() {
                    verdict.advice = allocation.precedence.note_on_ruled_out(service, need.family);
                }
                // A refused request stays refused, even if the Service gets back an address that it held before.
                if need.outcome.is_none() {
                    need.outcome = Some(outcome.map(|_| ()));
                }
            }

            if is_last_pass {
                verdict.over_quota.extend(needs.iter().filter_map(|need| allocation.lost_to_quota(service, need)));
                complete_verdict(verdict, service, needs.drain(..));
                // The wait must not delay the marks of an address that the Service has, such as `hidden`.
                verdict.is_postponed |= is_waiting && verdict.vips.is_empty();
                // The status of a contended Service is not written yet, so its new addresses are only reserved.
                if allocation.overlay.contended.contains_key(&service.id) {
                    verdict.vips.retain(|vip| !vip.is_new);
                }
            }
        }
    }
}

/// A Service that needs an address.
struct Waiting<'a> {
    /// A copy, so that the sort does not read each Service from memory.
    created: WallTime,
    /// The position in [`Plan::services`].
    index: usize,
    service: &'a Service,
    needs: ShortVec<Need>,
}

type Allocate<'a> = fn(&mut Allocation<'a>, &'a Service, &Need) -> Option<AllocationResult>;

/// Adds the outcome of each need to the verdict, after the last pass.
fn complete_verdict(verdict: &mut Verdict, service: &Service, needs: impl Iterator<Item = Need>) {
    let has_enough = !verdict.vips.is_empty() && service.family_policy == FamilyPolicy::PreferDualStack;
    for need in needs {
        // A need that waits has not tried another address yet.
        if let Some(address) = need.in_conflict.filter(|_| need.outcome.is_some()) {
            verdict.left_to_other_hosts.push(address);
            if need.outcome != Some(Ok(())) {
                verdict.release(&[address]);
            }
        }

        if need.only_restores && need.outcome.is_none() {
            verdict.missing.retain(|address| Some(*address) != need.remembered);
        }

        // `PreferDualStack` does not require the second family, unless the user requests an address of it. The commands
        // learn of a pause only from the reason of the condition, so that is never a mere note.
        let is_optional = has_enough && need.requested.is_none() && need.replaces.is_empty() && !need.tries.is_paused;
        match need.outcome {
            Some(Ok(())) => verdict.release(&need.replaces),
            Some(Err(reason)) if verdict.unmet.contains(&reason) => {}
            Some(Err(reason)) if is_optional && !need.only_restores => {
                let because = Box::new(reason);
                verdict.notes.push(RefusalCause::SecondFamilyMissing { family: need.family, because });
            }
            Some(Err(reason)) => {
                // `push` alone would allocate room for four reasons, for each of thousands of pending Services.
                verdict.unmet.reserve_exact(1);
                verdict.unmet.push(reason);
            }
            // A former address that is given up, a need that the former addresses have met, or one that waits.
            None => {}
        }
    }

    // The cause of the first address comes first, because the other family depends on it.
    verdict.unmet.sort_by_key(RefusalCause::follows_first_address);

    // Kept addresses come first, in the order of the status. New ones follow in the order of the Service's families.
    let families = wanted_families(service);
    let place = |vip: &Vip| families.iter().position(|family| *family == IpFamily::of(vip.address));
    verdict.vips.sort_by_key(|vip| if vip.is_new { (true, place(vip)) } else { (false, None) });
}

#[cfg(test)]
mod tests;
