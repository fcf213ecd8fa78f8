//! One planning run: it tries Eips and takes addresses.

mod by_key;
mod second_family;

use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::{EipIndex, IpFamily, NodeName, Pool, Reason, Service, Snapshot};

use crate::allocatable::{AllocatablePools, nodes_by_address_count};
use crate::cause::{OtherService, RefusalCause};
use crate::external_ips::{self, Listers};
use crate::need::{Answer, Grant, Need, Outcome, Pass};
use crate::overlay::{AddressConflict, Overlay};
use crate::precedence::{Precedence, check_open};
use crate::quota::Quotas;
use crate::reserved::Reserved;
use crate::sharing;
use crate::taken::{Avoid, FreeCursor, PoolPart, Taken, is_buggy};
use crate::verdict::Vip;

/// `EipFull` names at most this many nodes for each Eip. Chosen, as in other messages.
const MAX_REPORTERS: usize = 3;

pub(crate) type AllocationResult = Result<Grant, RefusalCause>;

/// Records how a plan is made, for `ironlb explain`. An observer does not change the plan.
pub(crate) trait Observer {
    /// A need was settled in this pass. The address is not taken yet.
    fn on_settled<'a>(
        &mut self,
        allocation: &mut Allocation<'a>,
        service: &'a Service,
        need: &Need,
        pass: Pass,
        outcome: Result<Grant, &RefusalCause>,
    );

    /// All needs are settled, and the addresses are taken.
    fn on_end(&mut self, allocation: &mut Allocation<'_>);
}

impl Observer for () {
    fn on_settled<'a>(
        &mut self,
        _: &mut Allocation<'a>,
        _: &'a Service,
        _: &Need,
        _: Pass,
        _: Result<Grant, &RefusalCause>,
    ) {
    }
    fn on_end(&mut self, _: &mut Allocation<'_>) {}
}

/// The state of one planning run.
#[derive(Debug)]
pub(crate) struct Allocation<'a> {
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) overlay: &'a Overlay,
    pub(crate) pools: &'a AllocatablePools<'a>,
    pub(crate) precedence: Precedence<'a>,
    pub(crate) reserved: &'a Reserved<'a>,
    pub(crate) quotas: Quotas<'a>,
    pub(crate) taken: Taken<'a>,
    cursor: FreeCursor,
    listers: OnceCell<Listers<'a>>,
    /// For each full Eip. Computed once, because thousands of Services may wait for it.
    blockers: BTreeMap<(EipIndex, IpFamily), Blockers>,
}

/// What blocks addresses of a full Eip that no Service holds.
#[derive(Debug, Clone)]
struct Blockers {
    /// True if a conflict blocks an address.
    in_conflict: bool,
    /// True if an address has just left a node.
    floating: bool,
    /// The nodes whose reports block the most addresses.
    reporters: Vec<NodeName>,
}

impl<'a> Allocation<'a> {
    pub(crate) fn new(
        snapshot: &'a Snapshot,
        overlay: &'a Overlay,
        pools: &'a AllocatablePools<'a>,
        reserved: &'a Reserved<'a>,
        taken: Taken<'a>,
    ) -> Self {
        let mut allocation = Self {
            snapshot,
            overlay,
            pools,
            precedence: Precedence::new(snapshot, pools),
            reserved,
            quotas: Quotas::new(pools, reserved, &taken),
            taken,
            cursor: FreeCursor::default(),
            listers: OnceCell::new(),
            blockers: BTreeMap::new(),
        };

        for (id, written) in &overlay.written {
            if let Some(service) = snapshot.services.get(id).filter(|service| snapshot.settings.serves(service)) {
                allocation.block_for_later(service, written);
            }
        }
        allocation
    }

    /// Blocks the addresses that a Service with a write in flight gets in a later plan: the one that it requests, and
    /// those that it had before its status was lost. This plan allocates nothing to the Service, but the Eip may be
    /// newer than the write, or the write may fail.
    fn block_for_later(&mut self, service: &'a Service, written: &[IpAddr]) {
        for family in IpFamily::ALL {
            let is_of_family = |address: &IpAddr| IpFamily::of(*address) == family;
            if let Some(requested) = service.requested.iter().copied().find(is_of_family)
                && !written.iter().any(is_of_family)
                && let Ok(eip) = self.precedence.for_requested(service, requested)
                && (self.reserved.of(requested).is_some() || self.precedence.check_namespace(eip, service).is_ok())
            {
                self.block_if_allowed(service, requested, eip, written);
            }

            for former in service.past.record.former(family).filter(|former| !written.contains(former)) {
                if let Some(eip) = self.precedence.for_remembered(service, former, &self.taken) {
                    self.block_if_allowed(service, former, eip, written);
                }
            }
        }
    }

    fn block_if_allowed(&mut self, service: &'a Service, address: IpAddr, eip: EipIndex, replaces: &[IpAddr]) {
        if self.check_address(service, address, eip, replaces).is_ok() {
            self.taken.block(address);
            self.quotas.add(eip, address, service);
        }
    }

    /// What this pass answers to the need. A granted address is not taken yet.
    pub(crate) fn answer(&mut self, pass: Pass, service: &'a Service, need: &Need) -> Answer {
        let if_any = |grant: Option<Grant>| grant.map_or(Answer::NotThisPass, Answer::Granted);
        match pass {
            Pass::Cleared => if_any(self.cleared_address(service, need)),
            Pass::Requested => self.allocate_requested(service, need),
            Pass::Remembered => self.allocate_remembered(service, need),
            Pass::Listed => if_any(self.listed_address(service, need)),
            Pass::Reserved => if_any(self.reserved_address(service, need)),
            Pass::Any => self.allocate_any(service, need),
        }
    }

    fn allocate_requested(&self, service: &Service, need: &Need) -> Answer {
        let Some(address) = need.requested else { return Answer::NotThisPass };
        match self.allocate_address(service, need, address) {
            Err(cause) if cause.reason() == Reason::AddressTaken => {
                Answer::Refused(self.detect_swap(service, need, address).unwrap_or(cause))
            }
            result => result.into(),
        }
    }

    /// The refusal if a holder of the requested address waits for the address of this Service.
    fn detect_swap(&self, service: &Service, need: &Need, address: IpAddr) -> Option<RefusalCause> {
        let held = *need.replaces.first()?;
        let other = self.taken.holders_to_compare(address, service).find(|other| other.requested.contains(&held))?;
        Some(RefusalCause::RequestsSwapped { address, held, by: OtherService::new(other.id.clone(), service) })
    }

    /// The replacements to try before any free address. That of the sharing key comes first, so that a Service follows
    /// those that have moved before it.
    pub(crate) fn preferred_addresses(&mut self, service: &'a Service, need: &Need) -> Vec<IpAddr> {
        let preferred = [self.address_of_key(service, need), self.reserved_address(service, need)];
        preferred.into_iter().flatten().map(|(address, _)| address).collect()
    }

    /// This address, if the Service would get it by a request.
    pub(crate) fn allocate_address(&self, service: &Service, need: &Need, address: IpAddr) -> AllocationResult {
        if need.remembered != Some(address) && self.reserved.of(address).is_none() {
            self.precedence.check_namespace(self.precedence.for_requested(service, address)?, service)?;
        }
        self.allocate_unless_enforced(service, need, address)
    }

    /// As [`Self::allocate_address`], but the namespaces of the Eip count only with `enforceSelectors: true`.
    pub(crate) fn allocate_unless_enforced(&self, service: &Service, need: &Need, address: IpAddr) -> AllocationResult {
        if need.remembered != Some(address) {
            check_open(service, need.family)?;
        }
        let eip = self.precedence.for_requested(service, address)?;
        // A conflict does not matter for an address that the Service held before its status was lost.
        if need.remembered != Some(address) && !self.is_takeover(service, need, address) {
            self.check_conflict(address, eip)?;
        }
        self.check_address(service, address, eip, &need.replaces)?;
        sharing::check_join(service, address, self.pools.eip(eip).sharing, &self.taken, &self.snapshot.settings)?;
        Ok((address, eip))
    }

    /// True if the Service may wait for another host to give up this address. The nodes then probe it, and withhold it
    /// meanwhile. A Service that would give up a working address for it must wait for the end of the conflict instead.
    fn is_takeover(&self, service: &Service, need: &Need, address: IpAddr) -> bool {
        let mut own = service.addresses().chain(service.past.record.all());
        need.requested == Some(address)
            && self.taken.is_free(address)
            // The owner for an earlier Service would go on without a probe.
            && !self.snapshot.has_owner(address)
            && own.all(|one| IpFamily::of(one) != need.family)
    }

    /// Error if the address is reserved for another Service, or exceeds the quota of the namespace.
    pub(crate) fn check_address(
        &self,
        service: &Service,
        address: IpAddr,
        eip: EipIndex,
        replaces: &[IpAddr],
    ) -> Result<(), RefusalCause> {
        if let Some(entry) = self.reserved.against(address, service) {
            let eip = self.precedence.name(eip);
            return Err(RefusalCause::Reserved { address, eip, index: entry.reservation.index });
        }
        // A reservation overrides the quota, because the administrator made it for certain Services.
        if self.reserved.of(address).is_some() {
            return Ok(());
        }
        self.quotas.check(self.pools, &self.taken, eip, service, Some(address), replaces)
    }

    /// Error if another host uses this address and the Eip enforces conflict detection.
    pub(crate) fn check_conflict(&self, address: IpAddr, eip: EipIndex) -> Result<(), RefusalCause> {
        if let Some(AddressConflict { mac, node }) = self.overlay.conflicts.get(&address)
            && self.taken.is_in_conflict(address)
        {
            let eip = self.precedence.name(eip);
            return Err(RefusalCause::InConflict { address, eip, mac: *mac, node: node.clone() });
        }
        Ok(())
    }

    /// Grants the address that the Service held before its status was lost, if it is still free. Refuses while the Eip
    /// of that address is missing or allocates nothing. If the address is lost for good, a later pass gives another one.
    fn allocate_remembered(&self, service: &Service, need: &Need) -> Answer {
        let Some(address) = need.remembered else { return Answer::NotThisPass };
        // Without a refusal, a later pass would take an address of another Eip, and overwrite the record.
        if need.outcome == Outcome::Open
            && need.requested != Some(address)
            && self.taken.is_free(address)
            && let Some(cause) = self.precedence.refusal_while_waiting_for(service, address)
        {
            return Answer::Refused(cause);
        }

        if let Some(eip) = self.precedence.for_remembered(service, address, &self.taken)
            && self.check_address(service, address, eip, &need.replaces).is_ok()
        {
            return Answer::Granted((address, eip));
        }
        if need.only_restores { self.restore_one_of_several(service, need, address) } else { Answer::NotThisPass }
    }

    /// The last chance of an address that the Service held beside others of its family, because no later pass looks at
    /// such a need. The Service joins the other holders, if it may.
    fn restore_one_of_several(&self, service: &Service, need: &Need, address: IpAddr) -> Answer {
        match self.allocate_address(service, need, address) {
            Ok(grant) => Answer::Granted(grant),
            Err(cause) if need.requested == Some(address) => Answer::Refused(cause),
            // The need stays open, and so the Service gives up the address.
            Err(_) => Answer::NotThisPass,
        }
    }

    /// The remembered address, if only the quota keeps the Service from getting it back. Call it after the last pass.
    pub(crate) fn lost_to_quota(&self, service: &Service, need: &Need) -> Option<IpAddr> {
        let address = need.remembered?;
        let has_moved_on_request = need.requested.is_some_and(|requested| self.taken.is_held_by(requested, service));
        let eip = self.precedence.for_remembered(service, address, &self.taken)?;
        let refusal = self.check_address(service, address, eip, &need.replaces).err()?;
        (refusal.reason() == Reason::QuotaExceeded && !has_moved_on_request).then_some(address)
    }

    /// The address that another controller has cleared from the status.
    ///
    /// ironlb's own record is valid here only with the condition, which a copied manifest does not have.
    fn cleared_address(&mut self, service: &'a Service, need: &Need) -> Option<Grant> {
        let old = need.remembered?;
        let was_ours = service.past.trusted.was_served || service.past.trusted.was_reverted;
        let was_cleared = was_ours || service.past.record.inherited.contains(&old);
        if !was_cleared || need.requested.is_some_and(|requested| requested != old) {
            return None;
        }

        if let Answer::Granted(restored) = self.allocate_remembered(service, need) {
            return Some(restored);
        }

        // Another Service that shared the address may have it back already.
        if need.requested.is_some() {
            return self.allocate_address(service, need, old).ok();
        }
        self.address_of_key(service, need).filter(|(address, _)| *address == old)
    }

    /// The first entry of `spec.externalIPs` that the Service would get by a request. An entry never shares an address.
    fn listed_address(&self, service: &Service, need: &Need) -> Option<Grant> {
        if !external_ips::are_requests(service) || need.remembered.is_some() {
            return None;
        }
        let listers = self.listers.get_or_init(|| external_ips::listers(self.snapshot));
        let is_free = |address: &IpAddr| {
            // The inner value is `None` if several Services list the address. Then this pass gives it to none of them.
            let is_only_lister = listers.get(address) == Some(&Some(&service.id));
            is_only_lister && self.taken.is_free(*address) && !self.taken.is_blocked(*address)
        };
        let entries = service.external_ips.iter().copied().filter(|address| IpFamily::of(*address) == need.family);
        entries.filter(is_free).find_map(|address| self.allocate_unless_enforced(service, need, address).ok())
    }

    /// A free address that is reserved for the Service.
    fn reserved_address(&mut self, service: &'a Service, need: &Need) -> Option<Grant> {
        for (index, entry) in self.reserved.for_service(service) {
            let is_paused = need.tries.is_paused_in(self.pools.pool(entry.eip));
            if is_paused || !self.precedence.serves_reservation(entry.eip, service, need.family) {
                continue;
            }
            let avoid_buggy = self.pools.eip(entry.eip).avoid_buggy_ips;
            if let Some(address) =
                self.choose_free(service, need, PoolPart::Reserved(index), &entry.addresses, avoid_buggy)
            {
                return Some((address, entry.eip));
            }
        }
        None
    }

    /// An address of the sharing key, or else an untried one, or else one that has failed before. The key has no pass
    /// of its own, because its first Service may get its address in this pass.
    fn allocate_any(&mut self, service: &'a Service, need: &Need) -> Answer {
        if service.has_foreign_key()
            && let Some(former) = self.address_before_deletion(service, need)
        {
            return Answer::Granted(former);
        }
        if let Some(shared) = self.address_of_key(service, need) {
            return Answer::Granted(shared);
        }

        let must_wait = self.precedence.must_wait(service, self.overlay);
        // A running Service that lacks a family goes on showing why, or each edit of an Eip would cause two writes.
        let shows_refusal = service.has_address() && need.tries.failed.is_empty();
        if must_wait && !shows_refusal {
            return Answer::Wait;
        }
        if let Some(cause) = &need.ruled_out {
            return Answer::Refused(RefusalCause::clone(cause));
        }
        match self.allocate_untried(service, need).or_else(|cause| self.retry_failed(service, need).ok_or(cause)) {
            Ok(_) if must_wait => Answer::Wait,
            result => result.into(),
        }
    }

    /// The Eips from which the Service can get an address for this need now, without a request.
    fn offered_now(&mut self, service: &'a Service, need: &Need) -> Vec<EipIndex> {
        if need.ruled_out.is_some() || self.precedence.must_wait(service, self.overlay) {
            return Vec::new();
        }
        self.precedence.candidates(service, need.family).unwrap_or_default()
    }

    fn is_reserved_for(&self, service: &Service, address: IpAddr) -> bool {
        self.reserved.of(address).is_some_and(|entry| entry.reservation.reservee.includes(service))
    }

    /// The free address whose failure is longest ago, of those that ironlb would choose for the Service.
    fn retry_failed(&mut self, service: &'a Service, need: &Need) -> Option<Grant> {
        if need.tries.is_paused || need.tries.failed.is_empty() {
            return None;
        }
        let candidates = self.offered_now(service, need);
        let free = need.tries.failed.iter().filter(|one| self.taken.is_free(**one) && !self.taken.is_skipped(**one));
        let mut allowed = free.filter_map(|address| self.allocate_address(service, need, *address).ok());
        allowed.find(|(address, eip)| candidates.contains(eip) || self.reserved.of(*address).is_some())
    }

    /// A free address of the first Eip with one that has not failed.
    fn allocate_untried(&mut self, service: &'a Service, need: &Need) -> AllocationResult {
        let candidates = self.precedence.candidates(service, need.family)?;
        let mut refused: Option<RefusalCause> = None;
        for &eip in &candidates {
            match (self.allocate_from(eip, service, need), refused) {
                (Ok(address), _) => return Ok((address, eip)),
                (Err(cause), None) => refused = Some(cause),
                (Err(cause), Some(before)) => refused = Some(merge_refusals(before, cause)),
            }
        }
        if let Some(RefusalCause::EipFull { not_shared, .. }) = &mut refused {
            *not_shared = self.why_not_shared(service, need, &candidates).map(Box::new);
        }
        Err(refused.unwrap_or(RefusalCause::NoEip { family: need.family }))
    }

    /// A free address of this Eip that has not failed. Error if the quota of the namespace is used up, the Eip is full,
    /// or the Service pauses after conflicts.
    pub(crate) fn allocate_from(
        &mut self,
        eip: EipIndex,
        service: &Service,
        need: &Need,
    ) -> Result<IpAddr, RefusalCause> {
        self.quotas.check(self.pools, &self.taken, eip, service, None, &need.replaces)?;

        let family = need.family;
        let part = PoolPart::Open(eip);
        let pool = self.reserved.open(self.pools, eip);
        let avoid_buggy = self.pools.eip(eip).avoid_buggy_ips;
        let paused = || RefusalCause::PausedAfterConflicts { family, last: need.tries.failed.last().copied() };
        if need.tries.is_paused_in(self.pools.pool(eip)) {
            return Err(paused());
        }
        if let Some(address) = self.choose_free(service, need, part, pool, avoid_buggy) {
            return Ok(address);
        }
        // The pause begins with this plan, or only failed addresses are free. In both cases the Eip is not full.
        let avoid = Avoid { buggy: avoid_buggy, deleted: false };
        if need.in_conflict.is_some() || self.cursor.lowest_free(part, pool, family, avoid, &self.taken).is_some() {
            return Err(paused());
        }

        let (used, total) = self.cursor.count_used_cached(part, pool, family, avoid_buggy, &self.taken);
        let reserved = self.pools.pool(eip).size_of(family).saturating_sub(pool.size_of(family));
        let Blockers { in_conflict, floating, reporters } = self.cached_blockers(eip, family);
        let eips = vec![self.precedence.name(eip)];
        Err(RefusalCause::EipFull { eips, used, total, reserved, in_conflict, floating, reporters, not_shared: None })
    }

    /// A free address of this part that has not failed. The part has the addresses of `pool`.
    fn choose_free(
        &mut self,
        service: &Service,
        need: &Need,
        part: PoolPart,
        pool: &Pool,
        avoid_buggy: bool,
    ) -> Option<IpAddr> {
        let has_failed = need.tries.has_failed_in(pool);
        if !has_failed && let Some(former) = self.former_address(service, need, pool, avoid_buggy) {
            return Some(former);
        }

        // Clients of a deleted Service may still use its address. A reservation is the administrator's own choice.
        let spares_deleted = matches!(part, PoolPart::Open(_)) && !self.overlay.deleted.is_empty();
        let rounds: &[bool] = if spares_deleted { &[true, false] } else { &[false] };
        rounds.iter().find_map(|&deleted| {
            let avoid = Avoid { buggy: avoid_buggy, deleted };
            // The cursor also shows at once that a pool is full.
            let lowest = self.cursor.lowest_free(part, pool, need.family, avoid, &self.taken)?;
            if has_failed {
                self.taken.free_far_from(&need.tries.failed, pool, need.family, avoid)
            } else {
                Some(lowest)
            }
        })
    }

    /// The address of the deleted Service with this name, if it is one of the free addresses of `pool`.
    fn former_address(&self, service: &Service, need: &Need, pool: &Pool, avoid_buggy: bool) -> Option<IpAddr> {
        if self.overlay.former.is_empty() {
            // Saves a copy of the name for each of thousands of new Services.
            return None;
        }
        let address = *self.overlay.former.get(&(service.id.clone(), need.family))?;
        let is_offered = pool.contains(address) && !(avoid_buggy && is_buggy(address));
        (is_offered && self.taken.is_free(address) && !self.taken.is_blocked(address)).then_some(address)
    }

    fn cached_blockers(&mut self, eip: EipIndex, family: IpFamily) -> Blockers {
        if let Some(blockers) = self.blockers.get(&(eip, family)) {
            return blockers.clone();
        }

        let mut reported = self.pools.reported(eip, family).cloned().unwrap_or_default();
        let mut in_conflict = false;
        for address in self.taken.lost_to_conflicts(self.reserved.open(self.pools, eip), family) {
            let Some(conflict) = self.overlay.conflicts.get(&address) else { continue };
            in_conflict = true;
            reported.entry(conflict.node.clone()).or_default().push(address);
        }

        let reporters =
            nodes_by_address_count(&reported).into_iter().take(MAX_REPORTERS).map(|(node, _)| node.clone()).collect();
        let floating = self.taken.has_floating(self.reserved.open(self.pools, eip), family);
        let blockers = Blockers { in_conflict, floating, reporters };
        self.blockers.insert((eip, family), blockers.clone());
        blockers
    }

    /// Gives the address to the Service.
    pub(crate) fn take(&mut self, service: &'a Service, (address, eip): Grant, need: &Need) -> Vip {
        self.taken.add(address, service);
        self.quotas.add(eip, address, service);

        let shared_with = self.taken.others(address, service).next().map(|holder| holder.id.clone());
        let is_restored = need.remembered == Some(address);
        Vip { address, eip: Some(self.precedence.name(eip)), is_new: true, is_restored, is_hidden: false, shared_with }
    }
}

/// The reason to report if two Eips have no address. Full Eips are reported together. An exceeded quota or a pause comes
/// before a full Eip, because the Service would get an address without it. Otherwise the first reason is reported.
fn merge_refusals(before: RefusalCause, next: RefusalCause) -> RefusalCause {
    match (before, next) {
        (
            RefusalCause::EipFull { mut eips, used, total, reserved, in_conflict, floating, mut reporters, not_shared },
            RefusalCause::EipFull {
                eips: next_eips,
                used: next_used,
                total: next_total,
                reserved: next_reserved,
                in_conflict: next_in_conflict,
                floating: next_floating,
                reporters: mut next_reporters,
                not_shared: _,
            },
        ) => {
            eips.extend(next_eips);
            next_reporters.retain(|node| !reporters.contains(node));
            reporters.extend(next_reporters);
            RefusalCause::EipFull {
                eips,
                used: used.saturating_add(next_used),
                total: total.saturating_add(next_total),
                reserved: reserved.saturating_add(next_reserved),
                in_conflict: in_conflict || next_in_conflict,
                floating: floating || next_floating,
                reporters,
                not_shared,
            }
        }
        (
            RefusalCause::EipFull { .. },
            next @ (RefusalCause::QuotaExceeded { .. } | RefusalCause::PausedAfterConflicts { .. }),
        ) => next,
        (before, _) => before,
    }
}
