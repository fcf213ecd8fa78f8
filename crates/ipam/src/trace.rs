//! The steps of the search for an address, for `ironlb explain`.
//!
//! This file has no rules. `explain` makes the same plan as the controller, and each line comes from the function that
//! decided. So the explanation always agrees with the controller.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{Eip, EipIndex, IpFamily, PoolSize, Service, ServiceId, Snapshot};

use crate::allocation::{Allocation, Observer};
use crate::binding::by_priority;
use crate::cause::RefusalCause;
use crate::need::{Grant, Need, Pass};
use crate::overlay::Overlay;
use crate::plan::{Plan, observed_plan};
use crate::precedence::{NotOffered, Offer};
use crate::requested::wanted_families;
use crate::verdict::Verdict;

/// The plan, and the search for an address of each family of one Service. No search if the Service is not ours or does
/// not exist. If the Service had several addresses of a family, each one that it seeks again has its own search.
#[must_use]
pub fn trace(snapshot: &Snapshot, overlay: &Overlay, id: &ServiceId) -> (Plan, Vec<AddressSearch>) {
    let mut trace = Trace { id, settled: BTreeMap::new(), idle: BTreeMap::new() };
    let plan = observed_plan(snapshot, overlay, &mut trace);
    let (Some(service), Some(verdict)) = (snapshot.services.get(id), plan.verdict(id)) else {
        return (plan, Vec::new());
    };

    let families = if verdict.ours.is_ok() { wanted_families(service) } else { &[] };
    let searches = families.iter().flat_map(|family| trace.take_searches(*family, verdict)).collect();
    (plan, searches)
}

/// How a plan looked for an address of one family for one Service. [`trace()`] records it for `ironlb explain`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AddressSearch {
    pub family: IpFamily,
    pub sought: Sought,
    /// An address that the Service held before its status was lost, and does not get back.
    pub lost: Option<LostAddress>,
    /// Every Eip. Those that are offered come first, in the order in which they are tried. The others follow by
    /// priority and name.
    pub eips: Vec<EipReport>,
    pub outcome: Option<Result<IpAddr, RefusalCause>>,
}

/// Which address an [`AddressSearch`] tried to get, and by which rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sought {
    /// No address: the Service has what it requests, or the verdict says why it gets none.
    Nothing,
    /// The requested address.
    Requested(IpAddr),
    /// The address that the Service held before its status was lost.
    Remembered(IpAddr),
    /// An address that is reserved for the Service.
    Reserved(IpAddr),
    /// The address of Services with the same sharing key.
    Shared(IpAddr),
    Any,
}

/// An address that a Service held before its status was lost, and does not get back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LostAddress {
    pub address: IpAddr,
    pub because: Option<RefusalCause>,
    pub held_by: Vec<ServiceId>,
}

/// The part of one Eip in an [`AddressSearch`]: how full it is, and whether it gave an address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EipReport {
    pub eip: Arc<Eip>,
    /// Why the Eip is offered to the Service, if it is.
    pub offer: Option<Offer>,
    /// The number of used addresses of the family without a reservation.
    pub used: PoolSize,
    /// The number of all addresses of the family without a reservation.
    pub total: PoolSize,
    /// The number of reserved addresses of the family.
    pub reserved: PoolSize,
    pub finding: EipFinding,
}

/// What one Eip gave to the Service, or why it gave nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EipFinding {
    /// The Service holds these addresses of the Eip.
    Holds(Vec<IpAddr>),
    Gives(IpAddr),
    /// The Eip was tried and has no address for the Service.
    Refused(RefusalCause),
    /// An Eip before this one allocated an address.
    AfterGiver,
    /// The Eip does not have the requested address, so it was not tried.
    WithoutRequest,
    /// The Eip has the requested address, but the address belongs to this other Eip.
    RequestIsIn(Arc<Eip>),
    NotOffered(NotOffered),
    NotAsked,
}

struct Trace<'s> {
    id: &'s ServiceId,
    /// The key has an address if the need only restores that address.
    settled: BTreeMap<(IpFamily, Option<IpAddr>), AddressSearch>,
    /// The state of the Eips at the end, for families that need no address.
    idle: BTreeMap<IpFamily, Vec<EipReport>>,
}

impl Observer for Trace<'_> {
    fn on_settled<'a>(
        &mut self,
        allocation: &mut Allocation<'a>,
        service: &'a Service,
        need: &Need,
        pass: Pass,
        outcome: Result<Grant, &RefusalCause>,
    ) {
        if service.id != *self.id {
            return;
        }

        let sought = find_sought(allocation, need, pass, outcome);
        let reports = match sought {
            Sought::Requested(address) => report_request(allocation, service, need.family, address, outcome),
            Sought::Any if pass == Pass::Any => report_search(allocation, service, need),
            _ => report_without_search(allocation, service, need.family, outcome),
        };

        // These two passes come after the last attempt to restore a remembered address.
        let is_restored = outcome.is_ok_and(|(address, _)| need.remembered == Some(address));
        let is_lost = matches!(pass, Pass::Reserved | Pass::Any) && !is_restored;
        let lost = if is_lost { lost_address(allocation, service, need) } else { None };

        let outcome = Some(outcome.map(|(address, _)| address).map_err(RefusalCause::clone));
        let key = (need.family, need.remembered.filter(|_| need.only_restores));
        self.settled.insert(key, AddressSearch { family: need.family, sought, lost, eips: reports, outcome });
    }

    fn on_end(&mut self, allocation: &mut Allocation<'_>) {
        let Some(service) = allocation.snapshot.services.get(self.id) else { return };
        for family in [IpFamily::V4, IpFamily::V6] {
            let reports = report_all(allocation, service, family, |_, _, _| EipFinding::NotAsked);
            self.idle.insert(family, reports);
        }
    }
}

impl Trace<'_> {
    /// The recorded searches. For a family that needed none, one search shows which Eips have the held addresses.
    fn take_searches(&mut self, family: IpFamily, verdict: &Verdict) -> Vec<AddressSearch> {
        let settled: Vec<_> = self.settled.values().filter(|search| search.family == family).cloned().collect();
        if !settled.is_empty() {
            return settled;
        }

        let mut eips = self.idle.remove(&family).unwrap_or_default();
        for report in &mut eips {
            let of_eip = verdict.vips.iter().filter(|vip| vip.eip.as_ref() == Some(&report.eip.name));
            let held: Vec<IpAddr> = of_eip.map(|vip| vip.address).filter(|vip| IpFamily::of(*vip) == family).collect();
            if !held.is_empty() {
                report.finding = EipFinding::Holds(held);
            }
        }
        vec![AddressSearch { family, sought: Sought::Nothing, lost: None, eips, outcome: None }]
    }
}

/// The kind of address that this pass looked for.
fn find_sought(allocation: &Allocation<'_>, need: &Need, pass: Pass, outcome: Result<Grant, &RefusalCause>) -> Sought {
    match (pass, outcome) {
        (Pass::Requested, _) => need.requested.map_or(Sought::Any, Sought::Requested),
        // The Service has not taken the address yet, so another Service holds it.
        (_, Ok((address, _))) if !allocation.taken.is_free(address) => Sought::Shared(address),
        (Pass::Cleared | Pass::Remembered, _) => need.remembered.map_or(Sought::Any, Sought::Remembered),
        (Pass::Listed, Ok((address, _))) => Sought::Requested(address),
        (Pass::Reserved, Ok((address, _))) => Sought::Reserved(address),
        _ => Sought::Any,
    }
}

/// Why the Service does not get its remembered address back. `None` if it has none.
fn lost_address(allocation: &Allocation<'_>, service: &Service, need: &Need) -> Option<LostAddress> {
    let address = need.remembered?;
    let eip = allocation.precedence.for_requested(service, address);
    let because = eip.and_then(|eip| allocation.check_address(service, address, eip, &need.replaces)).err();
    let held_by = allocation.taken.others(address, service).map(|holder| holder.id.clone()).collect();
    Some(LostAddress { address, because, held_by })
}

/// A report on every Eip.
fn report_all<'a>(
    allocation: &mut Allocation<'a>,
    service: &'a Service,
    family: IpFamily,
    mut finding_of: impl FnMut(&mut Allocation<'a>, EipIndex, Option<Offer>) -> EipFinding,
) -> Vec<EipReport> {
    let mut reports = Vec::new();
    for (index, offer) in eips_in_order(allocation, service) {
        let finding = finding_of(allocation, index, offer);
        let eip = Arc::clone(allocation.pools.eip(index));
        let open = allocation.reserved.open(allocation.pools, index);
        let (used, total) = allocation.taken.count_used(open, family, eip.avoid_buggy_ips);
        let reserved = allocation.pools.pool(index).size_of(family).saturating_sub(open.size_of(family));
        reports.push(EipReport { eip, offer, used, total, reserved, finding });
    }
    reports
}

/// Every Eip once. Those that are offered come first, in the order in which they are tried.
fn eips_in_order<'a>(allocation: &mut Allocation<'a>, service: &'a Service) -> Vec<(EipIndex, Option<Offer>)> {
    let mut order: Vec<(EipIndex, Option<Offer>)> = Vec::new();
    // If a named Eip does not exist, no Eip is offered.
    for (eip, offer) in allocation.precedence.offers(service).unwrap_or_default() {
        if order.iter().all(|(other, _)| *other != eip) {
            order.push((eip, Some(offer)));
        }
    }

    let mut rest: Vec<_> = allocation.pools.all().filter(|(i, _)| order.iter().all(|(other, _)| other != i)).collect();
    rest.sort_by(|(_, a), (_, b)| by_priority(a, b));
    order.extend(rest.into_iter().map(|(i, _)| (i, None)));
    order
}

/// The search for any address.
fn report_search<'a>(allocation: &mut Allocation<'a>, service: &'a Service, need: &Need) -> Vec<EipReport> {
    let family = need.family;
    let mut has_given = false;
    report_all(allocation, service, family, |allocation, eip, offer| {
        if offer.is_none() {
            return EipFinding::NotOffered(allocation.precedence.why_not_offered(eip, service));
        }
        if let Some(cause) = &need.ruled_out {
            return EipFinding::Refused(RefusalCause::clone(cause));
        }
        if let Err(reason) = allocation.precedence.check_usable(eip, service, family) {
            return EipFinding::Refused(reason);
        }
        if has_given {
            return EipFinding::AfterGiver;
        }
        match allocation.allocate_from(eip, service, need) {
            Ok(address) => {
                has_given = true;
                EipFinding::Gives(address)
            }
            Err(reason) => EipFinding::Refused(reason),
        }
    })
}

/// The search for a requested address. At most one Eip can allocate it.
fn report_request<'a>(
    allocation: &mut Allocation<'a>,
    service: &'a Service,
    family: IpFamily,
    address: IpAddr,
    outcome: Result<Grant, &RefusalCause>,
) -> Vec<EipReport> {
    let asked = allocation.precedence.eip_of_request(service, address).ok();
    report_all(allocation, service, family, |allocation, eip, _| {
        if asked == Some(eip) {
            return match outcome {
                Ok((address, _)) => EipFinding::Gives(address),
                Err(reason) => EipFinding::Refused(reason.clone()),
            };
        }
        match asked {
            Some(first) if allocation.pools.eip(eip).spans(address) => {
                EipFinding::RequestIsIn(Arc::clone(allocation.pools.eip(first)))
            }
            _ => EipFinding::WithoutRequest,
        }
    })
}

/// The address is reserved for the Service, or the Service held it before.
fn report_without_search<'a>(
    allocation: &mut Allocation<'a>,
    service: &'a Service,
    family: IpFamily,
    outcome: Result<Grant, &RefusalCause>,
) -> Vec<EipReport> {
    report_all(allocation, service, family, |_, eip, _| match outcome {
        Ok((address, from)) if from == eip => EipFinding::Gives(address),
        _ => EipFinding::NotAsked,
    })
}
