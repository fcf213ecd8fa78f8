//! Which addresses a Service keeps, and what it still needs.
//!
//! A Service of ours keeps the addresses in its status. Only the user moves an address. After a new request, ironlb
//! replaces the address as soon as it can allocate the requested one.

pub(crate) mod several;

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::{
    ConflictDetection, EipIndex, EipName, IpFamily, OptIn, Pools, Reason, Record, Service, ServiceId, ShortVec,
    Snapshot,
};

use crate::allocatable::AllocatablePools;
use crate::binding::refuses;
use crate::cause::{OtherService, RefusalCause};
use crate::need::{Need, Outcome};
use crate::overlay::Overlay;
use crate::requested::{has_changed_eip, names, wanted_families};
use crate::reserved::Reserved;
use crate::selection::{check_ours, has_left};
use crate::sharing::{Clash, SharingState, sharing_state};
use crate::taken::Taken;
use crate::verdict::{Release, ReleaseCause, Verdict, Vip};

#[derive(Debug)]
pub(crate) struct Draft<'a> {
    pub(crate) service: &'a Service,
    pub(crate) verdict: Verdict,
    pub(crate) needs: ShortVec<Need>,
    /// The held addresses that the user should replace, each with its cause.
    pub(crate) displaced: Vec<RefusalCause>,
}

#[derive(Debug)]
pub(crate) struct View<'a> {
    pub(crate) snapshot: &'a Snapshot,
    pub(crate) overlay: &'a Overlay,
    pub(crate) pools: &'a AllocatablePools<'a>,
    pub(crate) taken: &'a Taken<'a>,
    pub(crate) reserved: &'a Reserved<'a>,
    pub(crate) listed: BTreeMap<&'a ServiceId, Vec<IpAddr>>,
}

/// The addresses that OpenELB's Eips list as used, by Service. They apply only while the Eip has no condition of
/// ironlb.
pub(crate) fn listed_by_openelb(snapshot: &Snapshot) -> BTreeMap<&ServiceId, Vec<IpAddr>> {
    let mut listed: BTreeMap<&ServiceId, Vec<IpAddr>> = BTreeMap::new();
    for eip in snapshot.eips.values().filter(|eip| eip.status.conditions.is_empty()) {
        for (address, holders) in &eip.status.used {
            for holder in holders {
                listed.entry(holder).or_default().push(*address);
            }
        }
    }
    listed
}

/// The verdict before any allocation: the addresses that the Service keeps or releases, and those that it needs.
pub(crate) fn draft<'s>(service: &'s Service, view: &View<'_>) -> Draft<'s> {
    let verdict = Verdict::new(check_ours(service, &view.snapshot.settings));
    let mut draft = Draft { service, verdict, needs: ShortVec::new(), displaced: Vec::new() };
    if let Some(addresses) = view.overlay.written.get(&service.id) {
        draft.verdict.is_postponed = true;
        for address in addresses {
            draft.hold(*address, view);
        }
        return draft;
    }

    let only_observes = !view.snapshot.openelb.is_empty();
    if let Err(why) = draft.verdict.ours {
        if !only_observes && has_left(service, why) {
            draft.verdict.no_longer_ours = true;
            released_on_leaving(service, view)
                .into_iter()
                .for_each(|old| draft.verdict.release(old, ReleaseCause::Other));
        }
        return draft;
    }

    draft.verdict.is_served_by_other = refusal_if_served_by_other(service, view.snapshot).is_some();
    for address in several::served_addresses(service, view) {
        draft.hold(address, view);
        if is_requested_elsewhere(service, address, view) || is_used_by_other_host(service, address, view) {
            draft.verdict.outdated.push(address);
        }
    }
    draft.keep_partly_outdated();

    if only_observes {
        draft.verdict.unmet.push(RefusalCause::OpenElbRunning { what: view.snapshot.openelb.clone() });
    } else {
        draft.plan_changes(view);
        draft.add_notes_on_unserved(view);
    }

    draft.add_notes_on_ignored_requests();
    draft.add_note_if_unselected(view);
    draft
}

/// The addresses that a Service releases when it is no longer ours.
fn released_on_leaving(service: &Service, view: &View<'_>) -> Vec<IpAddr> {
    if !service.is_load_balancer && service.ingress.is_empty() {
        // The API server has removed the status together with the type. ironlb still sends an Event about the released
        // address.
        return service.past.record.allocated().collect();
    }
    service.addresses().filter(|address| is_written_by_us(service, *address, view)).collect()
}

impl Draft<'_> {
    fn hold(&mut self, address: IpAddr, view: &View<'_>) {
        let eip = view.pools.eip_of(address, &self.service.id);
        if let Some(cause) = displacement_cause(self.service, address, eip, view.snapshot, view.pools, view.overlay) {
            self.displaced.push(cause);
        }

        let eip = eip.map(|index| view.pools.eip(index).name.clone());
        self.verdict.vips.push(Vip {
            address,
            eip,
            is_new: false,
            is_restored: false,
            is_hidden: false,
            shared_with: None,
        });
    }

    /// Decides which of its held addresses the Service releases, and which addresses it needs.
    fn plan_changes(&mut self, view: &View<'_>) {
        let service = self.service;
        if let Some(by) = view.overlay.contended.get(&service.id) {
            self.refuse(RefusalCause::StatusContended { by: by.clone() }, view);
            return;
        }

        // The status has only addresses that ironlb does not keep. A host name of another controller does not matter.
        if self.verdict.vips.is_empty()
            && let Some(foreign) = service.addresses().next()
        {
            let by = view.snapshot.also_served_by(service).cloned();
            let lacks_eip =
                |address: &IpAddr| !view.snapshot.eips.is_empty() && !can_adopt(service, *address, view.pools);
            let uncovered = service.addresses().filter(lacks_eip).take(Record::MAX_ADDRESSES).collect();
            self.verdict.unmet.push(RefusalCause::HeldByOther { address: foreign, by, uncovered });
            return;
        }

        self.apply_sharing_rules(view);
        if service.requested_unreadable.is_some() {
            let problem = service.details.as_ref().map_or_default(|all| all.unreadable_because.clone());
            self.refuse(RefusalCause::RequestUnreadable { problem }, view);
            return;
        }

        self.release_other_families();
        self.add_notes_on_eips(view);
        self.add_note_on_older_rule();
        self.add_needs(view);
    }

    /// Records which Services share the addresses of this one. Releases an address that two leaders gave out at the
    /// same time.
    fn apply_sharing_rules(&mut self, view: &View<'_>) {
        let mut given_twice = Vec::new();
        let Verdict { vips, notes, .. } = &mut self.verdict;
        for vip in vips {
            let address = vip.address;
            match sharing_state(self.service, address, view.taken, view.pools, &view.snapshot.settings) {
                SharingState::First => {}
                SharingState::Shares { with } => vip.shared_with = Some(with),
                SharingState::Clashes { with, clash } => {
                    let port = match clash {
                        Some(Clash::Port(port)) => Some(port),
                        Some(Clash::Owner) | None => None,
                    };
                    let with = OtherService::new(with, self.service);
                    notes.push(RefusalCause::SharedClash { address, with, port });
                }
                SharingState::Tolerated { with } => {
                    let with = OtherService::new(with, self.service);
                    notes.push(RefusalCause::SharedByOlderRule { address, with });
                }
                SharingState::MustRelease => given_twice.push(address),
            }
        }

        given_twice.into_iter().for_each(|address| self.verdict.release(address, ReleaseCause::Other));
    }

    fn add_needs(&mut self, view: &View<'_>) {
        let families = wanted_families(self.service);
        let (served, other_family): (Vec<IpAddr>, Vec<IpAddr>) =
            self.service.requested.iter().partition(|requested| families.contains(&IpFamily::of(**requested)));
        if let Some(address) = other_family.first().copied() {
            let reason = RefusalCause::RequestWrongFamily { address };
            // If no request can be served, the Service does not get another address instead.
            if served.is_empty() {
                self.refuse(reason, view);
                return;
            }
            let family = IpFamily::of(address);
            self.verdict.notes.push(RefusalCause::SecondFamilyMissing { family, because: Box::new(reason) });
        }

        for family in families.iter().copied() {
            if let Some(need) = self.find_need(family, view) {
                self.needs.push(need);
            }
        }
        self.adjust_needs_to_several(view);
    }

    /// The Service gets no new address. It still gets back the addresses that it held before its status was lost.
    fn refuse(&mut self, reason: RefusalCause, view: &View<'_>) {
        let needs = wanted_families(self.service).iter().filter_map(|family| self.find_need(*family, view));
        let lost = needs.filter(|need| need.remembered.is_some());
        self.needs = lost.map(|need| Need { outcome: Outcome::Refused(reason.clone()), ..need }).collect();
        self.verdict.unmet.push(reason);
        self.adjust_needs_to_several(view);
    }

    /// `None` if the Service keeps its address of this family.
    fn find_need(&self, family: IpFamily, view: &View<'_>) -> Option<Need> {
        let service = self.service;
        let of_family = || service.requested.iter().copied().filter(|address| IpFamily::of(*address) == family);
        let requested = of_family().next();

        let mut has_address = false;
        let mut replaces = Vec::new();
        for held in self.verdict.addresses().filter(|address| IpFamily::of(*address) == family) {
            has_address = true;
            if requested.is_some() {
                // A request for any address of the status, served or not, replaces none of the others.
                if of_family().any(|one| service.has_in_status(one)) || is_held_by_older_rule(service, held) {
                    return None;
                }
                replaces.push(held);
            } else if self.verdict.outdated.contains(&held) {
                replaces.push(held);
            }
        }
        if has_address && replaces.is_empty() {
            return None;
        }

        let remembered = if has_address { None } else { self.remembered_address(family, view) };
        // While another load balancer also serves the Service, it gets no new address. An address that it held before
        // its status was lost is not new.
        let outcome = refusal_if_served_by_other(service, view.snapshot).map_or(Outcome::Open, Outcome::Refused);

        let in_conflict = replaces.iter().copied().find(|held| is_used_by_other_host(service, *held, view));
        let mut tries = view.overlay.tries.get(&(service.id.clone(), family)).cloned().unwrap_or_default();
        if let Some(address) = in_conflict {
            tries.add_failure(address);
        }
        Some(Need { requested, remembered, replaces, in_conflict, tries, outcome, ..Need::any(family) })
    }

    /// Notes that an address is kept although the annotation requests another. The note comes first, because the first
    /// note is the reason of the condition, and an older controller reads only that reason after a rollback.
    fn add_note_on_older_rule(&mut self) {
        let held = self.verdict.addresses().find(|address| is_held_by_older_rule(self.service, *address));
        let Some(address) = held else { return };
        let family = IpFamily::of(address);
        if let Some(requested) = self.service.requested.iter().find(|requested| IpFamily::of(**requested) == family) {
            self.verdict.notes.insert(0, RefusalCause::HeldByOlderRule { address, requested: *requested });
        }
    }

    fn add_note_if_unselected(&mut self, view: &View<'_>) {
        let (_, is_selected) = view.snapshot.settings.judge(self.service);
        if !is_selected {
            let class = self.service.load_balancer_class.clone();
            self.verdict.notes.push(RefusalCause::NoLongerSelected { class, opt_in: self.service.opt_in });
        }
    }

    fn add_notes_on_ignored_requests(&mut self) {
        let Some(details) = &self.service.details else { return };
        if let Some((by, requested)) = &details.ignored {
            self.verdict.notes.push(RefusalCause::RequestIgnored { by: *by, requested: requested.to_vec() });
        }
        if let Some((counts, ignored)) = details.disagreement {
            self.verdict.notes.push(RefusalCause::RequestsDisagree { counts, ignored });
        }

        let is_met = |address: &IpAddr| {
            self.service.requested.contains(address) || self.verdict.addresses().any(|held| held == *address)
        };
        if let Some(address) = details.of_calico.iter().copied().find(|address| !is_met(address)) {
            self.verdict.notes.push(RefusalCause::CalicoRequest { address });
        }
    }

    /// Releases addresses of families that the user has removed from the Service. No client can use them.
    fn release_other_families(&mut self) {
        let families = &self.service.families;
        let Verdict { vips, released, .. } = &mut self.verdict;
        vips.retain(|vip| {
            let stays = families.is_empty() || families.contains(&IpFamily::of(vip.address));
            if !stays {
                released.push(Release { address: vip.address, cause: ReleaseCause::Other });
            }
            stays
        });
    }

    /// Notes what has changed in the Eips of the held addresses.
    fn add_notes_on_eips(&mut self, view: &View<'_>) {
        // `AddressNotInEip` comes first among these notes, because speakers and later plans read it from the condition.
        self.displaced.retain(|cause| !cause.held_address().is_some_and(|held| self.verdict.releases(held)));
        self.displaced.sort_by_key(|cause| cause.reason() != Reason::AddressNotInEip);
        self.verdict.notes.extend_from_slice(&self.displaced);

        for vip in &self.verdict.vips {
            let address = vip.address;
            if let Some(named) = self.ignored_eip_name(vip, view) {
                self.verdict.notes.push(RefusalCause::HeldInOtherEip { address, eip: vip.eip.clone(), named });
            }
            if let Some(by) = view.pools.user(address) {
                self.verdict.notes.push(RefusalCause::HeldInUse { address, by: by.clone() });
            }
            if let Some(entry) = view.reserved.against(address, self.service) {
                self.verdict.notes.push(RefusalCause::HeldAgainstReservation {
                    address,
                    eip: view.pools.eip(entry.eip).name.clone(),
                    index: entry.reservation.index,
                });
            }
        }
    }

    /// The Eip that the Service names, if the Service keeps this vip although that Eip does not have it.
    fn ignored_eip_name(&self, vip: &Vip, view: &View<'_>) -> Option<EipName> {
        // This comparison only saves time: it skips the search in the usual case.
        if self.service.wanted_eip == vip.eip {
            return None;
        }
        // A request for the address keeps it, also after the user has named another Eip.
        let stays = !self.verdict.outdated.contains(&vip.address) || self.service.requested.contains(&vip.address);
        if !stays || is_in_named_eip(self.service, vip.address, view) {
            return None;
        }
        names(self.service).find(|name| vip.eip.is_some() || view.pools.named(name).is_some()).map(EipName::from)
    }

    /// The address of this family that the Service held before its status was lost. Its own record overrides that of
    /// OpenELB.
    fn remembered_address(&self, family: IpFamily, view: &View<'_>) -> Option<IpAddr> {
        if let Some(recorded) = self.recorded_addresses(family, view).first() {
            return Some(*recorded);
        }
        if !self.service.ingress.is_empty() {
            return None;
        }
        view.listed.get(&self.service.id)?.iter().copied().find(|address| IpFamily::of(*address) == family)
    }

    /// The addresses of this family in the record. Those of another load balancer apply only after its removal.
    fn recorded_addresses(&self, family: IpFamily, view: &View<'_>) -> ShortVec<IpAddr> {
        let record = &self.service.past.record;
        // The record is then older than the status, for example because it comes from an old manifest.
        let mut shown = self.service.addresses().filter(|address| IpFamily::of(*address) == family);
        if shown.any(|address| record.former(family).all(|former| former != address)) {
            return ShortVec::new();
        }

        let is_other_gone = view.snapshot.also_served_by(self.service).is_none();
        let applies = |address: &IpAddr| is_other_gone || record.allocated().any(|own| own == *address);
        record.former(family).filter(|address| applies(address) && !self.verdict.releases(*address)).collect()
    }
}

/// The refusal for a Service that another load balancer serves, too. OpenELB goes by the annotation and ignores the
/// class.
pub(crate) fn refusal_if_served_by_other(service: &Service, snapshot: &Snapshot) -> Option<RefusalCause> {
    if service.opt_in == OptIn::OpenElb && !snapshot.late_openelb.is_empty() {
        return Some(RefusalCause::OpenElbAfterTakeOver { what: snapshot.late_openelb.clone() });
    }
    let other = snapshot.also_served_by(service)?.clone();
    Some(RefusalCause::OtherLoadBalancer { other, class: snapshot.settings.first_class().to_owned() })
}

/// True if ironlb keeps this address of the status. Either ironlb or OpenELB allocated it, or an Eip can allocate it
/// and no other load balancer can have written it.
#[must_use]
pub fn is_held(service: &Service, address: IpAddr, snapshot: &Snapshot, pools: &AllocatablePools<'_>) -> bool {
    if service.was_allocated(address) || service.past.marks(address).is_without_eip {
        return true;
    }
    snapshot.also_served_by(service).is_none() && can_adopt(service, address, pools)
}

/// True if an Eip would serve this address of another load balancer after its removal.
fn can_adopt(service: &Service, address: IpAddr, pools: &AllocatablePools<'_>) -> bool {
    let Some(index) = pools.eip_of(address, &service.id).filter(|_| pools.user(address).is_none()) else {
        return false;
    };
    let eip = pools.eip(index);
    // The status of an Eip also lists allocated addresses that the spec no longer has.
    eip.pool.contains(address) || !eip.spans(address)
}

/// True if OpenELB 0.5 allocated this address, because it used `spec.loadBalancerIP` before the annotation. The address
/// stays until the user removes one of the two requests. After ironlb has removed OpenELB's finalizer, the status
/// shows that OpenELB allocated the address.
pub(crate) fn is_held_by_older_rule(service: &Service, address: IpAddr) -> bool {
    service.overruled_request == Some(address)
        && (service.has_openelb_finalizer
            || service.past.trusted.was_held_by_older_rule
            || service.past.marks(address).is_by_older_rule)
}

/// True if ironlb removes this address from a Service that is no longer ours. Another load balancer may have written
/// its own address, so ironlb removes only an address that it recorded.
fn is_written_by_us(service: &Service, address: IpAddr, view: &View<'_>) -> bool {
    let is_recorded = !service.past.record.addresses.is_empty() || view.pools.eip_of(address, &service.id).is_some();
    is_recorded && service.was_allocated(address)
}

/// True if the user has named another Eip since the Service got this address, and that Eip does not have the address.
///
/// Only the record and the conditions of the Service show what the user has changed. The Eip that has the address now
/// does not show this, because users edit Eips. Without either, nothing counts as changed.
fn is_requested_elsewhere(service: &Service, address: IpAddr, view: &View<'_>) -> bool {
    has_changed_eip(service, address) == Some(true)
        && names(service).next().is_some()
        && !is_in_named_eip(service, address, view)
}

/// True if another host uses an address of this Service, no node has announced the address yet, and the Service has not
/// asked for it.
fn is_used_by_other_host(service: &Service, address: IpAddr, view: &View<'_>) -> bool {
    view.taken.is_in_conflict(address)
        && service.past.marks(address).is_unannounced
        && !service.asks_for(address)
        && !view.snapshot.has_owner(address)
}

/// True if one of the Eips that the Service names has this address.
fn is_in_named_eip(service: &Service, address: IpAddr, view: &View<'_>) -> bool {
    names(service).filter_map(|name| view.pools.named(name)).any(|index| {
        let eip = view.pools.eip(index);
        eip.spans(address)
            || eip.status.used.get(&address).is_some_and(|holders| holders.binary_search(&service.id).is_ok())
    })
}

/// Why the user should replace this held address. `None` if nothing is wrong with it.
pub(crate) fn displacement_cause(
    service: &Service,
    address: IpAddr,
    eip: Option<EipIndex>,
    snapshot: &Snapshot,
    pools: &Pools<'_>,
    overlay: &Overlay,
) -> Option<RefusalCause> {
    let Some(eip) = eip else { return Some(RefusalCause::PoolMissing { address }) };
    let eip = pools.eip(eip);
    if !eip.spans(address) {
        return Some(RefusalCause::HeldOutsideEip { address, eip: eip.name.clone() });
    }
    if eip.conflict_detection != ConflictDetection::Disabled
        && let Some(conflict) = overlay.conflicts.get(&address)
    {
        return Some(RefusalCause::HeldInConflict { address, mac: conflict.mac });
    }
    if !eip.pool.contains(address) {
        return Some(RefusalCause::HeldExcluded { address, eip: eip.name.clone() });
    }
    // An unknown Namespace or an invalid selector matches nothing, which says nothing about this Service.
    if refuses(eip, service, snapshot) && snapshot.namespaces.contains_key(&service.id.namespace) && !eip.withholds {
        return Some(RefusalCause::HeldAgainstSelectors { address, eip: eip.name.clone() });
    }
    None
}

#[cfg(test)]
mod tests;
