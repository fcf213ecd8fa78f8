//! The rules for a Service with several addresses of one family.
//!
//! ironlb allocates one address of a family, but Cilium and kube-vip give a Service several. Such a Service keeps them,
//! and gets them back after a lost status. Only all of them together are replaced, by one address.

use std::net::IpAddr;

use ironlb_model::{IpFamily, Record, Service, ShortVec};

use super::{Draft, View, is_held};
use crate::cause::RefusalCause;
use crate::need::{Need, Outcome, Pass};
use crate::requested::wanted_families;
use crate::verdict::is_sibling;

/// The addresses of the status that ironlb serves. Above the limit, those that it has served come first, because they are live.
pub(super) fn served_addresses(service: &Service, view: &View<'_>) -> ShortVec<IpAddr> {
    let mut held: ShortVec<IpAddr> =
        service.addresses().filter(|address| is_held(service, *address, view.snapshot, view.pools)).collect();
    if held.len() > Record::MAX_ADDRESSES {
        held.sort_by_key(|address| {
            (!service.was_allocated(*address), view.pools.eip_of(*address, &service.id).is_none())
        });
        held.truncate(Record::MAX_ADDRESSES);
    }
    held
}

/// True if this pass skips the need, because a Service gets either its former addresses of a family or a new one.
pub(crate) fn is_superseded(need: &Need, all: &[Need], pass: Pass) -> bool {
    let mut rivals =
        all.iter().filter(|other| other.family == need.family && other.only_restores != need.only_restores);
    if need.only_restores {
        return rivals.any(|new| new.outcome == Outcome::Met);
    }
    pass > Pass::Remembered && rivals.any(|former| former.outcome != Outcome::Open)
}

impl Draft<'_> {
    /// An outdated address stays beside one that is not, because its replacement would be a second one of its family.
    pub(super) fn keep_partly_outdated(&mut self) {
        if self.verdict.outdated.is_empty() {
            return;
        }
        let staying = self.verdict.addresses().filter(|address| !self.verdict.outdated.contains(address));
        let families: Vec<IpFamily> = staying.map(IpFamily::of).collect();
        self.verdict.outdated.retain(|address| !families.contains(&IpFamily::of(*address)));
    }

    /// Adds a need for each missing address of a family of which the record has several. Refuses the other family if
    /// they leave no room for it.
    pub(super) fn adjust_needs_to_several(&mut self, view: &View<'_>) {
        for family in wanted_families(self.service) {
            let remembered = self.recorded_addresses(*family, view);
            if remembered.len() > 1 {
                self.restore_each(*family, &remembered);
            }
        }

        for need in self.needs.iter_mut().filter(|need| !need.only_restores) {
            let others = self.verdict.held_or_missing().filter(|address| IpFamily::of(*address) != need.family);
            if others.count() >= Record::MAX_ADDRESSES {
                need.remembered = None;
                need.settle(Outcome::Refused(RefusalCause::NoRoomForFamily { family: need.family }));
            }
        }
    }

    fn restore_each(&mut self, family: IpFamily, remembered: &[IpAddr]) {
        // The usual need remains only for an address that is not among these.
        self.needs.retain(|need| need.requested.is_none_or(|requested| !remembered.contains(&requested)));
        let mut other_request = None;
        if let Some(usual) = self.needs.iter_mut().find(|need| need.family == family) {
            usual.remembered = None;
            other_request = usual.requested;
        }

        let room = Record::MAX_ADDRESSES.saturating_sub(self.verdict.held_or_missing().count());
        for &address in remembered.iter().filter(|address| !self.service.has_in_status(**address)).take(room) {
            let requested = if self.service.requested.contains(&address) { Some(address) } else { other_request };
            self.verdict.missing.push(address);
            self.needs.push(Need { requested, remembered: Some(address), only_restores: true, ..Need::any(family) });
        }
    }

    /// Notes the addresses that ironlb does not serve, if the status has several of one family.
    pub(super) fn add_notes_on_unserved(&mut self, view: &View<'_>) {
        let service = self.service;
        let has_several = service.addresses().any(|one| service.addresses().any(|other| is_sibling(one, other)));
        if !has_several || view.snapshot.also_served_by(service).is_some() {
            return;
        }

        let is_decided = |address| self.verdict.releases(address) || self.verdict.holds(address);
        let unserved = service.addresses().filter(|address| !is_decided(*address));
        let (over_limit, without_eip): (Vec<IpAddr>, Vec<IpAddr>) =
            unserved.partition(|address| is_held(service, *address, view.snapshot, view.pools));

        if !without_eip.is_empty() {
            self.verdict.notes.push(RefusalCause::UnservedWithoutEip { addresses: without_eip });
        }
        if !over_limit.is_empty() {
            self.verdict.notes.push(RefusalCause::UnservedOverLimit { addresses: over_limit });
        }
    }
}
