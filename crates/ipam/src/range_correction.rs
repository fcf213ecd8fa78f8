//! The only case in which the edit of an Eip moves addresses: the user corrects a Layer 2 range from outside the
//! subnets of the nodes to inside them.
//!
//! The move waits a moment, because the same `kubectl apply` may create another Eip for the old range.
//!
//! It is decided once. A Service that stays loses the fact `was_in_eip`, and is never considered again. That
//! fact is in the status, so it outlasts the controller and `kubectl replace`, and no tenant can change it.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{
    AddressRange, Eip, EipIndex, EipName, InterfaceChoice, ObjectRef, Pool, Pools, Reason, Service, Snapshot, Timestamp,
};

use crate::allocation::Allocation;
use crate::cause::RefusalCause;
use crate::keep::refusal_if_served_by_other;
use crate::need::Need;
use crate::verdict::{ReleaseCause, ServiceVerdict, Verdict, is_sibling};

/// Chosen: `kubectl apply` and GitOps tools write hundreds of objects in this time.
const MOVES_AFTER: Duration = Duration::from_secs(20);

/// When each address of [`crate::Plan::corrections`] may move. For a new leader, the wait begins again.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CorrectionWaits(BTreeMap<IpAddr, Timestamp>);

impl CorrectionWaits {
    /// The value of [`Overlay::settled`](crate::Overlay::settled).
    #[must_use]
    pub fn settled(&self, now: Timestamp) -> BTreeSet<IpAddr> {
        self.0.iter().filter(|(_, end)| **end <= now).map(|(address, _)| *address).collect()
    }

    /// Begins a wait for each new correction, and forgets the others. Returns the time at which the next one ends.
    pub fn start_waits(&mut self, corrections: &BTreeMap<IpAddr, EipName>, now: Timestamp) -> Option<Timestamp> {
        self.0.retain(|address, _| corrections.contains_key(address));
        for address in corrections.keys() {
            self.0.entry(*address).or_insert(now + MOVES_AFTER);
        }
        self.0.values().copied().filter(|end| *end > now).min()
    }
}

/// Replaces the addresses that have left a corrected range, and returns [`crate::Plan::corrections`]. `displaced` has
/// positions in `services`.
pub(crate) fn move_addresses(
    allocation: &mut Allocation<'_>,
    services: &mut [ServiceVerdict],
    displaced: &[usize],
) -> BTreeMap<IpAddr, EipName> {
    let mut corrections = BTreeMap::new();
    let outside = addresses_outside(allocation.pools, services, displaced);
    if outside.is_empty() {
        return corrections;
    }
    let Some(subnets) = NodeSubnets::new(allocation.snapshot) else { return corrections };
    let corrected = corrected_eips(allocation.snapshot, allocation.pools, &subnets);

    for (address, eip) in outside {
        if !corrected.contains(&eip) || subnets.known.contains(address) {
            continue;
        }
        let holders = holders(allocation, services, address);
        match decide(allocation, services, &holders, address, eip) {
            Correction::Stay => continue,
            Correction::AwaitWrite => postpone(&holders, services),
            Correction::AwaitEip { new } => {
                allocation.taken.block(new);
                postpone(&holders, services);
            }
            Correction::Move { new } => {
                for Holder { service, index } in holders {
                    let verdict = &mut services[index].verdict;
                    verdict.vips.push(allocation.take(service, (new, eip), &Need::instead_of(address)));
                    verdict.release(address, ReleaseCause::RangeCorrected);
                }
            }
        }
        corrections.insert(address, allocation.precedence.name(eip));
    }
    corrections
}

/// The held addresses that no Eip has in its spec, each with the Eip that had it.
fn addresses_outside(
    pools: &Pools<'_>,
    services: &[ServiceVerdict],
    displaced: &[usize],
) -> BTreeMap<IpAddr, EipIndex> {
    let mut outside = BTreeMap::new();
    for ServiceVerdict { service, verdict } in displaced.iter().map(|index| &services[*index]) {
        for address in verdict.addresses().filter(|address| pools.spanning(*address).is_none()) {
            if let Some(eip) = pools.eip_of(address, &service.id).or_else(|| unlisted_in(address, service, pools)) {
                outside.insert(address, eip);
            }
        }
    }
    outside
}

/// The edited Eip that had this address, although its `status.used` is too old or too short to list it.
///
/// A tenant can change the label. So the status from before the edit must confirm the range.
fn unlisted_in(address: IpAddr, service: &Service, pools: &Pools<'_>) -> Option<EipIndex> {
    let eip = pools.named(service.eip_label.as_ref()?.as_str())?;
    let status = &pools.eip(eip).status;
    let first: IpAddr = status.first_ip.as_ref()?.parse().ok()?;
    let last: IpAddr = status.last_ip.as_ref()?.parse().ok()?;
    (status.has_outdated_conditions && (first..=last).contains(&address)).then_some(eip)
}

struct NodeSubnets {
    /// From current reports.
    current: Vec<AddressRange>,
    /// Also from expired reports, because a speaker without the API server still serves its subnets.
    known: Pool,
}

impl NodeSubnets {
    /// `None` if a report may be incomplete.
    fn new(snapshot: &Snapshot) -> Option<Self> {
        let mut current = Vec::new();
        let mut known = Vec::new();
        for report in snapshot.speakers.values().filter(|report| snapshot.nodes.contains_key(&report.node)) {
            if report.may_omit_subnets() {
                return None;
            }
            known.extend(report.subnets().map(AddressRange::prefix));
            if report.ready {
                current.extend(report.subnets().map(AddressRange::prefix));
            }
        }
        Some(Self { current, known: Pool::new(&known, &[]) })
    }
}

/// The valid, plain Layer 2 Eips whose whole range is in subnets of the nodes.
fn corrected_eips(snapshot: &Snapshot, pools: &Pools<'_>, subnets: &NodeSubnets) -> BTreeSet<EipIndex> {
    let mut corrected = BTreeSet::new();
    for (index, eip) in pools.all() {
        let outside_subnets = Pool::new(eip.span.ranges(), &subnets.current);
        if outside_subnets.is_empty() && is_plain_layer2(eip) && is_valid(eip, snapshot) {
            corrected.insert(index);
        }
    }
    corrected
}

/// True if no field suggests that clients reach addresses outside the subnets of the nodes.
fn is_plain_layer2(eip: &Eip) -> bool {
    eip.in_layer2()
        && !eip.in_bgp()
        && eip.gateways.is_empty()
        && eip.interface == InterfaceChoice::BySubnet
        && eip.interfaces.is_empty()
}

/// True if no field is invalid. A typo in one part of `spec.address` also takes addresses out of the Eip.
fn is_valid(eip: &Eip, snapshot: &Snapshot) -> bool {
    let object = ObjectRef::Eip(eip.name.clone());
    !snapshot.issues.iter().any(|issue| issue.object == object && issue.reason.reason() == Reason::InvalidField)
}

/// What happens to all holders of an address together.
enum Correction {
    Stay,
    /// A write on one of them is in flight, and may be the decision to stay.
    AwaitWrite,
    /// [`MOVES_AFTER`] has not passed yet.
    AwaitEip {
        new: IpAddr,
    },
    Move {
        new: IpAddr,
    },
}

fn decide<'a>(
    allocation: &mut Allocation<'a>,
    services: &[ServiceVerdict],
    holders: &[Holder<'a>],
    old: IpAddr,
    eip: EipIndex,
) -> Correction {
    let verdicts = || holders.iter().map(|holder| &services[holder.index].verdict);
    if !holders.iter().all(|holder| may_move(holder.service, allocation.snapshot)) {
        return Correction::Stay;
    }
    if verdicts().any(|verdict| verdict.is_postponed) {
        return Correction::AwaitWrite;
    }
    if verdicts().any(|verdict| has_obstacle(verdict, old)) {
        return Correction::Stay;
    }
    match address_for_all(allocation, holders, &Need::instead_of(old), eip) {
        None => Correction::Stay,
        Some(new) if allocation.overlay.settled.contains(&old) => Correction::Move { new },
        Some(new) => Correction::AwaitEip { new },
    }
}

/// Any write would record that these Services stay.
fn postpone(holders: &[Holder<'_>], services: &mut [ServiceVerdict]) {
    for holder in holders {
        services[holder.index].verdict.is_postponed = true;
    }
}

struct Holder<'a> {
    service: &'a Service,
    /// The position of its verdict.
    index: usize,
}

/// The Services with this address, except those whose move is already being written.
fn holders<'a>(allocation: &Allocation<'a>, services: &[ServiceVerdict], address: IpAddr) -> Vec<Holder<'a>> {
    let mut holders = Vec::new();
    for (_, service) in allocation.taken.held_in(AddressRange::single(address)) {
        let is_leaving = allocation.overlay.written.get(&service.id).is_some_and(|next| !next.contains(&address));
        if !is_leaving && let Ok(index) = services.binary_search_by(|entry| entry.service.id.cmp(&service.id)) {
            holders.push(Holder { service, index });
        }
    }
    holders
}

/// True if the Service accepts any address, and no earlier plan has decided that it stays.
fn may_move(service: &Service, snapshot: &Snapshot) -> bool {
    let has_ignored_request = service.details.as_ref().is_some_and(|details| details.ignored.is_some());
    service.requested.is_empty()
        && !service.addresses().any(|held| service.external_ips.contains(&held))
        && !has_ignored_request
        && refusal_if_served_by_other(service, snapshot).is_none()
        && service.past.trusted.was_in_eip
}

/// True if the Service gets no new address, leaves this one for another cause, could not share the new one, or would
/// get a second address of a family.
fn has_obstacle(verdict: &Verdict, address: IpAddr) -> bool {
    let mut reasons = verdict.notes.iter().map(RefusalCause::reason);
    !verdict.unmet.is_empty()
        || !verdict.holds(address)
        || verdict.held_or_missing().any(|other| is_sibling(address, other))
        || verdict.outdated.contains(&address)
        || reasons.any(|reason| matches!(reason, Reason::PortConflict | Reason::SharingNotAllowed))
}

/// An address of this Eip that each holder would get by a request.
fn address_for_all<'a>(
    allocation: &mut Allocation<'a>,
    holders: &[Holder<'a>],
    need: &Need,
    eip: EipIndex,
) -> Option<IpAddr> {
    let first = holders.first()?.service;
    let mut candidates = allocation.preferred_addresses(first, need);
    if let Ok(free) = allocation.allocate_from(eip, first, need) {
        candidates.push(free);
    }

    candidates.into_iter().find(|&address| {
        let gets_it = Ok((address, eip));
        holders.iter().all(|holder| allocation.allocate_unless_enforced(holder.service, need, address) == gets_it)
    })
}
