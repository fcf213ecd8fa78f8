//! Which Service gets which vip from which Eip.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{EipName, FamilyPolicy, IpFamily, Service, ServiceId, ShortVec, Snapshot, WallTime};

use crate::allocatable::AllocatablePools;
use crate::allocation::{Allocation, Observer};
use crate::cause::RefusalCause;
use crate::keep::several::is_superseded;
use crate::keep::{self, Draft, View};
use crate::need::{Answer, Need, Outcome, Pass};
use crate::overlay::Overlay;
use crate::requested::wanted_families;
use crate::reserved::Reserved;
use crate::taken::Taken;
use crate::verdict::{ReleaseCause, ServiceVerdict, Verdict, Vip};
use crate::{displaced, external_ips, hidden, own_eip, range_correction};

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
/// Services keep their addresses. The others get one in several passes: see `Pass` in `need.rs`. Within a pass the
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
    for pass in [Pass::Cleared, Pass::Requested, Pass::Remembered, Pass::Listed, Pass::Reserved] {
        drafts.run_pass(pass, &mut allocation, observer);
    }
    // A Service of a corrected range has only this chance, so it comes before those that wait for any address.
    let corrections = range_correction::move_addresses(&mut allocation, &mut drafts.services, &drafts.with_displaced);
    drafts.run_last_pass(&mut allocation, observer);

    external_ips::add_notes(&mut drafts.services, &drafts.with_external_ips, &pools, &allocation.taken);
    own_eip::advise(&mut allocation, &mut drafts.services);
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

    /// Skips a pass that can have no answer, because even an empty pass reads all waiting Services.
    fn run_pass(&mut self, pass: Pass, allocation: &mut Allocation<'a>, observer: &mut impl Observer) {
        let can_answer = match pass {
            Pass::Cleared | Pass::Remembered => self.has_remembered,
            Pass::Requested => self.has_requests,
            Pass::Listed => !self.with_external_ips.is_empty(),
            Pass::Reserved => !allocation.reserved.is_empty(),
            Pass::Any => true,
        };
        if can_answer {
            for waiting in &mut self.waiting {
                waiting.ask(pass, &mut self.services[waiting.index].verdict, allocation, observer);
            }
        }
    }

    /// Runs [`Pass::Any`], and completes the verdicts.
    fn run_last_pass(&mut self, allocation: &mut Allocation<'a>, observer: &mut impl Observer) {
        for waiting in &mut self.waiting {
            let (service, verdict) = (waiting.service, &mut self.services[waiting.index].verdict);
            allocation.rule_out_second_family(service, &verdict.vips, &mut waiting.needs);
            waiting.ask(Pass::Any, verdict, allocation, observer);

            verdict.over_quota.extend(waiting.needs.iter().filter_map(|need| allocation.lost_to_quota(service, need)));
            complete_verdict(verdict, service, waiting.needs.drain(..));
            // The status of a contended Service is not written yet, so its new addresses are only reserved.
            if allocation.overlay.contended.contains_key(&service.id) {
                verdict.vips.retain(|vip| !vip.is_new);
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

impl<'a> Waiting<'a> {
    /// Asks this pass for each open need, and takes the addresses that it grants.
    fn ask(
        &mut self,
        pass: Pass,
        verdict: &mut Verdict,
        allocation: &mut Allocation<'a>,
        observer: &mut impl Observer,
    ) {
        let Self { service, needs, .. } = self;
        for position in 0..needs.len() {
            if !needs[position].is_open(pass) || is_superseded(&needs[position], needs, pass) {
                continue;
            }
            let need = &mut needs[position];
            match allocation.answer(pass, service, need) {
                Answer::Granted(grant) => {
                    observer.on_settled(allocation, service, need, pass, Ok(grant));
                    verdict.vips.push(allocation.take(service, grant, need));
                    need.settle(Outcome::Met);
                }
                Answer::Refused(cause) => {
                    observer.on_settled(allocation, service, need, pass, Err(&cause));
                    if pass == Pass::Any && verdict.advice.is_none() {
                        verdict.advice = allocation.precedence.note_on_ruled_out(service, need.family);
                    }
                    need.settle(Outcome::Refused(cause));
                }
                Answer::Wait => need.settle(Outcome::Waiting),
                Answer::NotThisPass => {}
            }
        }
    }
}

/// Adds the outcome of each need to the verdict, after the last pass.
fn complete_verdict(verdict: &mut Verdict, service: &Service, needs: impl Iterator<Item = Need>) {
    let has_enough = !verdict.vips.is_empty() && service.family_policy == FamilyPolicy::PreferDualStack;
    let mut is_waiting = false;
    for need in needs {
        // `PreferDualStack` does not require the second family, unless the user requests an address of it. The commands
        // learn of a pause only from the reason of the condition, so that is never a mere note.
        let is_wanted = need.requested.is_some() || !need.replaces.is_empty() || need.only_restores;
        let is_optional = has_enough && !is_wanted && !need.tries.is_paused;
        match need.outcome {
            Outcome::Met => {
                for &old in &need.replaces {
                    let is_used = need.in_conflict == Some(old);
                    verdict.release(old, if is_used { ReleaseCause::UsedByHost } else { ReleaseCause::Other });
                }
            }
            Outcome::Refused(cause) => {
                if let Some(address) = need.in_conflict {
                    verdict.release(address, ReleaseCause::UsedByHost);
                }
                add_refusal(verdict, cause, need.family, is_optional);
            }
            Outcome::Waiting => is_waiting = true,
            Outcome::Open if need.only_restores => verdict.missing.retain(|lost| Some(*lost) != need.remembered),
            // The former addresses of the Service have met the need.
            Outcome::Open => {}
        }
    }
    // The wait must not delay the marks of an address that the Service has, such as `hidden`.
    verdict.is_postponed |= is_waiting && verdict.vips.is_empty();

    // The cause of the first address comes first, because the other family depends on it.
    verdict.unmet.sort_by_key(RefusalCause::follows_first_address);

    // Kept addresses come first, in the order of the status. New ones follow in the order of the Service's families.
    let families = wanted_families(service);
    let place = |vip: &Vip| families.iter().position(|family| *family == IpFamily::of(vip.address));
    verdict.vips.sort_by_key(|vip| if vip.is_new { (true, place(vip)) } else { (false, None) });
}

fn add_refusal(verdict: &mut Verdict, cause: RefusalCause, family: IpFamily, is_optional: bool) {
    if verdict.unmet.contains(&cause) {
        return;
    }
    if is_optional {
        verdict.notes.push(RefusalCause::SecondFamilyMissing { family, because: Box::new(cause) });
    } else {
        // `push` alone would allocate room for four causes, for each of thousands of pending Services.
        verdict.unmet.reserve_exact(1);
        verdict.unmet.push(cause);
    }
}

#[cfg(test)]
mod tests;
