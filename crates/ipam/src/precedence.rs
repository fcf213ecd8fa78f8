//! Which Eip is tried first.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::{
    AddressRange, Announcement, EipIndex, EipName, IpFamily, NamespaceName, OptIn, Reason, Service, Snapshot,
};

use crate::allocatable::{AllocatablePools, nodes_by_address_count};
use crate::binding::{by_priority, is_bound, matches_namespace, matches_service, refuses, refuses_new_request};
use crate::cause::{OtherStep, RefusalCause};
use crate::in_use::User;
use crate::overlay::Overlay;
use crate::requested::{has_changed_eip, names};
use crate::taken::{Taken, is_buggy};

/// Why an Eip is offered to a Service: the steps of the search, in order. The first step with a matching Eip rules out
/// the later ones, in both families and whatever the state of its Eips. Those may be private, and a Service that waits
/// can be corrected, but one that got a public address would keep it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Offer {
    /// The Service names the Eip.
    Named,
    /// The Eip is bound to the Service's namespace, or to the Service by its labels.
    Bound,
    Default,
    /// The Eip has the protocol that the Service requests (OpenELB 0.5 and before).
    Protocol,
    /// The Eip is bound to no Service, and the Service requests no protocol.
    Open,
}

/// Why the search for an address skips an Eip, whether or not the Eip has room.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum NotOffered {
    OthersNamed,
    /// `autoAssign` is false. The Eip serves only Services that name it or request one of its addresses.
    OnRequestOnly,
    OtherNamespaces,
    OtherServices,
    /// Other Eips are bound to the Service.
    OthersBound,
    /// The Eip has no selectors, and other Eips are the default.
    OthersDefault,
    OtherProtocol,
}

/// The Eips that are offered to a Service, in the order in which they are tried.
pub(crate) type Offers = Vec<(EipIndex, Offer)>;

#[derive(Debug)]
pub(crate) struct Precedence<'a> {
    snapshot: &'a Snapshot,
    pools: &'a AllocatablePools<'a>,
    /// Eips that are bound to namespaces or to Services. This list and the next two are sorted by priority, then name.
    bound: Vec<EipIndex>,
    defaults: Vec<EipIndex>,
    unbound: Vec<EipIndex>,
    /// The Eips in `bound` whose namespace rules match, by namespace.
    by_namespace: BTreeMap<&'a NamespaceName, Vec<EipIndex>>,
}

impl<'a> Precedence<'a> {
    pub(crate) fn new(snapshot: &'a Snapshot, pools: &'a AllocatablePools<'a>) -> Self {
        let mut offered: Vec<EipIndex> =
            pools.all().filter(|(_, eip)| eip.auto_assign).map(|(index, _)| index).collect();
        offered.sort_by(|a, b| by_priority(pools.eip(*a), pools.eip(*b)));

        let defaults = offered.iter().copied().filter(|index| pools.eip(*index).is_default).collect();
        let (bound, unbound) = offered.into_iter().partition(|index| is_bound(pools.eip(*index)));
        Self { snapshot, pools, bound, defaults, unbound, by_namespace: BTreeMap::new() }
    }

    /// The Eips to try for an address of this family, in order. Error if there is none.
    pub(crate) fn candidates(&mut self, service: &'a Service, family: IpFamily) -> Result<Vec<EipIndex>, RefusalCause> {
        check_open(service, family)?;
        let mut usable = Vec::new();
        let mut refusals = Vec::new();
        for (eip, _) in self.offers(service)? {
            match self.check_usable(eip, service, family) {
                Ok(()) => usable.push(eip),
                Err(reason) => refusals.push(reason),
            }
        }
        if !usable.is_empty() {
            return Ok(usable);
        }

        // The user expects the first Eip with this family, so its reason is reported.
        let refused = refusals.into_iter().min_by_key(|reason| matches!(reason, RefusalCause::WrongFamily { .. }));
        Err(refused.unwrap_or(match wanted_protocol(service) {
            Some(protocol) => RefusalCause::NoEipForProtocol { protocol, family },
            None => RefusalCause::NoEip { family },
        }))
    }

    /// The Eips of the first step that has a matching one. Error if a named Eip does not exist.
    pub(crate) fn offers(&mut self, service: &'a Service) -> Result<Offers, RefusalCause> {
        let named = self.named(service)?;
        if !named.is_empty() {
            return Ok(named.into_iter().map(|eip| (eip, Offer::Named)).collect());
        }

        let bound = self.bound_to(service);
        let mut offers: Offers = bound.iter().map(|eip| (*eip, Offer::Bound)).collect();
        // The one exception, from OpenELB: the default Eips stand in for bound ones that are switched off.
        if bound.iter().map(|index| self.pools.eip(*index)).all(|eip| eip.disabled || eip.deleting) {
            let defaults = self.defaults_for(service).filter(|eip| !bound.contains(eip));
            offers.extend(defaults.map(|eip| (eip, Offer::Default)));
        }
        if offers.is_empty() {
            let offer = if wanted_protocol(service).is_some() { Offer::Protocol } else { Offer::Open };
            offers.extend(self.unbound_for(service).map(|eip| (eip, offer)));
        }
        Ok(offers)
    }

    /// True if the [`offers`](Self::offers) may be about to change, because an edit of an Eip or the labels of the
    /// Service's Namespace may be on their way.
    pub(crate) fn must_wait(&self, service: &Service, overlay: &Overlay) -> bool {
        let awaits_namespace =
            overlay.awaits_namespaces && !self.snapshot.namespaces.contains_key(&service.id.namespace);
        (overlay.awaits_eips || awaits_namespace) && names(service).next().is_none()
    }

    /// Error if a default or plain Eip would give this family, but the Service's address `first` is not from that step.
    ///
    /// A user may request an address of any Eip. So a requested address makes the Service private only if its Eip has
    /// selectors, or is gone.
    pub(crate) fn check_second_family(
        &mut self,
        service: &'a Service,
        family: IpFamily,
        first: IpAddr,
        is_requested: bool,
    ) -> Result<(), RefusalCause> {
        let Ok(offers) = self.offers(service) else { return Ok(()) };
        let step = offers.last().map_or(Offer::Open, |(_, offer)| *offer);
        let own = self.pools.spanning(first);
        let is_allowed = |own| offers.contains(&(own, step)) || (is_requested && !self.bound.contains(&own));
        if step <= Offer::Bound || own.is_some_and(is_allowed) {
            return Ok(());
        }

        let why = |own: EipIndex| match self.pools.eip(own) {
            eip if !eip.auto_assign => OtherStep::OnRequestOnly,
            _ if offers.contains(&(own, Offer::Bound)) => OtherStep::SwitchedOff,
            eip if is_bound(eip) => OtherStep::NotSelecting,
            _ if step == Offer::Default => OtherStep::NotDefault,
            _ => OtherStep::OtherProtocol,
        };
        Err(RefusalCause::SecondFamilyRuledOut { family, first, eip: own.map(|own| (self.name(own), why(own))) })
    }

    /// Says which Eip keeps the Service from another one that has this family. `None` if there is no such other Eip, or
    /// if the Service names its Eips.
    pub(crate) fn note_on_ruled_out(&mut self, service: &'a Service, family: IpFamily) -> Option<String> {
        let offers = self.offers(service).ok()?;
        let mut others = self.defaults_for(service).chain(self.unbound_for(service));
        let is_offered = |eip| offers.iter().any(|(offered, _)| *offered == eip);
        others.find(|eip| !is_offered(*eip) && self.check_usable(*eip, service, family).is_ok())?;

        let (first, offer) = *offers.first()?;
        let name = self.name(first);
        match offer {
            Offer::Bound => Some(format!("Eip {name} selects this Service, which rules out the Eips that do not")),
            Offer::Default => Some(format!("Eip {name} is a default Eip, which rules out the Eips that are not")),
            Offer::Named | Offer::Protocol | Offer::Open => None,
        }
    }

    /// Why this Eip is not among the [`offers`](Self::offers).
    pub(crate) fn why_not_offered(&mut self, index: EipIndex, service: &'a Service) -> NotOffered {
        let eip = self.pools.eip(index);
        if names(service).next().is_some() {
            NotOffered::OthersNamed
        } else if !eip.auto_assign {
            NotOffered::OnRequestOnly
        } else if (eip.is_default || !is_bound(eip)) && !self.bound_to(service).is_empty() {
            NotOffered::OthersBound
        } else if !matches_namespace(eip, &service.id.namespace, self.snapshot) {
            NotOffered::OtherNamespaces
        } else if !matches_service(eip, service) {
            NotOffered::OtherServices
        } else if self.defaults_for(service).next().is_some() {
            NotOffered::OthersDefault
        } else {
            NotOffered::OtherProtocol
        }
    }

    /// The Eip that must allocate this requested address.
    pub(crate) fn eip_of_request(&self, service: &Service, address: IpAddr) -> Result<EipIndex, RefusalCause> {
        let named = self.named(service)?;
        let Some(first_named) = named.first() else {
            return self.pools.spanning(address).ok_or(RefusalCause::RequestOutsideEveryEip { address });
        };
        let with_address = named.iter().copied().find(|index| self.pools.eip(*index).spans(address));
        with_address.ok_or_else(|| RefusalCause::RequestOutsideEip { address, eip: self.name(*first_named) })
    }

    /// The Eip from which the Service can get this address. Error if no Eip can allocate the address to the Service.
    pub(crate) fn for_requested(&self, service: &Service, address: IpAddr) -> Result<EipIndex, RefusalCause> {
        self.check_requested(self.eip_of_request(service, address)?, service, address)
    }

    fn check_requested(&self, eip: EipIndex, service: &Service, address: IpAddr) -> Result<EipIndex, RefusalCause> {
        self.check_available(eip, service)?;
        // A Service may list its own vip in spec.externalIPs.
        if let Some(by) = self.pools.user(address).filter(|by| **by != User::Service(service.id.clone())) {
            return Err(RefusalCause::InfrastructureAddress { address, by: by.clone() });
        }

        let spec = self.pools.eip(eip);
        if !spec.pool.contains(address) || (spec.avoid_buggy_ips && is_buggy(address)) {
            return Err(RefusalCause::RequestExcluded { address, eip: self.name(eip) });
        }
        if let Some(first) = self.pools.spanning(address).filter(|first| *first != eip) {
            return Err(RefusalCause::RequestInOverlap { address, eip: self.name(eip), first: self.name(first) });
        }
        Ok(eip)
    }

    /// The Eip from which the Service can get back this address. If the user still names the same Eip, the address may
    /// be in another Eip now.
    pub(crate) fn for_remembered(&self, service: &Service, address: IpAddr, taken: &Taken<'_>) -> Option<EipIndex> {
        if !taken.is_free(address) {
            return None;
        }
        let is_unchanged = has_changed_eip(service, address) == Some(false);
        let eip = if is_unchanged { self.pools.spanning(address) } else { self.eip_of_request(service, address).ok() };
        self.check_requested(eip?, service, address).ok()
    }

    /// The refusal if this recorded address has no Eip, or one that allocates to no Service for now. `None` if the user
    /// has named other Eips since the Service got the address.
    pub(crate) fn refusal_while_waiting_for(&self, service: &Service, address: IpAddr) -> Option<RefusalCause> {
        if self.lacks_eip_of(service, address) {
            return Some(RefusalCause::WaitingForEip { address });
        }
        if has_changed_eip(service, address) != Some(false) {
            return None;
        }
        let cause = self.check_available(self.pools.spanning(address)?, service).err()?;
        (cause.reason() == Reason::EipUnavailable).then_some(cause)
    }

    /// True if no Eip has this recorded address, and the Service would get it back from a new Eip. If an Eip that the
    /// Service names is missing, the Service waits for that one instead.
    fn lacks_eip_of(&self, service: &Service, address: IpAddr) -> bool {
        if self.pools.spanning(address).is_some() || service.past.record.all().all(|recorded| recorded != address) {
            return false;
        }
        let Ok(named) = self.named(service) else { return false };
        named.is_empty() || has_changed_eip(service, address) == Some(false)
    }

    pub(crate) fn name(&self, eip: EipIndex) -> EipName {
        self.pools.eip(eip).name.clone()
    }

    /// The Eips that the annotation names. Error if one does not exist.
    fn named(&self, service: &Service) -> Result<Vec<EipIndex>, RefusalCause> {
        names(service)
            .map(|name| self.pools.named(name).ok_or_else(|| RefusalCause::EipNotFound { eip: name.into() }))
            .collect::<Result<_, _>>()
    }

    pub(crate) fn has_bound_eips(&self) -> bool {
        !self.bound.is_empty()
    }

    /// The Eips that are bound to this Service, by its namespace or by its labels.
    pub(crate) fn bound_to(&mut self, service: &'a Service) -> Vec<EipIndex> {
        let pools = self.pools;
        let of_namespace = self.by_namespace.entry(&service.id.namespace).or_insert_with(|| {
            let in_namespace = |i: &EipIndex| matches_namespace(pools.eip(*i), &service.id.namespace, self.snapshot);
            self.bound.iter().copied().filter(in_namespace).collect()
        });
        of_namespace.iter().copied().filter(|i| matches_service(pools.eip(*i), service)).collect()
    }

    fn defaults_for(&self, service: &Service) -> impl Iterator<Item = EipIndex> {
        self.defaults.iter().copied().filter(move |eip| !refuses(self.pools.eip(*eip), service, self.snapshot))
    }

    fn unbound_for(&self, service: &Service) -> impl Iterator<Item = EipIndex> {
        let protocol = wanted_protocol(service);
        self.unbound
            .iter()
            .copied()
            .filter(move |eip| protocol.is_none_or(|one| self.pools.eip(*eip).has_protocol(one)))
    }

    /// True if this Eip can allocate an address that is reserved for the Service. If the Service names Eips, this one
    /// must be among them.
    pub(crate) fn serves_reservation(&self, index: EipIndex, service: &Service, family: IpFamily) -> bool {
        let name = self.pools.eip(index).name.as_str();
        let is_named = names(service).next().is_none() || names(service).any(|named| named == name);
        is_named
            && check_open(service, family).is_ok()
            && self.check_available(index, service).is_ok()
            && self.check_family(index, family).is_ok()
    }

    /// Error if this Eip can never allocate an address of this family to this Service. A full Eip is not an error.
    pub(crate) fn check_usable(
        &self,
        index: EipIndex,
        service: &Service,
        family: IpFamily,
    ) -> Result<(), RefusalCause> {
        self.check_available(index, service)?;
        self.check_family(index, family)?;
        check_open(service, family)?;
        self.check_namespace(index, service)
    }

    /// Error if this Eip refuses a new request from the namespace of the Service.
    pub(crate) fn check_namespace(&self, index: EipIndex, service: &Service) -> Result<(), RefusalCause> {
        if refuses_new_request(self.pools.eip(index), service, self.snapshot) {
            return Err(RefusalCause::EipForOtherNamespaces { eip: self.name(index) });
        }
        Ok(())
    }

    /// Error if this Eip allocates no new address, or none to this Service.
    fn check_available(&self, index: EipIndex, service: &Service) -> Result<(), RefusalCause> {
        let eip = self.pools.eip(index);
        if eip.deleting {
            return Err(RefusalCause::EipDeleting { eip: eip.name.clone() });
        }
        if eip.disabled {
            return Err(RefusalCause::EipDisabled { eip: eip.name.clone() });
        }
        if eip.span.is_empty() || eip.withholds {
            return Err(RefusalCause::EipUnreadable { eip: eip.name.clone() });
        }
        if refuses(eip, service, self.snapshot) {
            return Err(RefusalCause::EipNotForService { eip: eip.name.clone() });
        }
        Ok(())
    }

    fn check_family(&self, index: EipIndex, family: IpFamily) -> Result<(), RefusalCause> {
        if self.pools.pool(index).size_of(family) > 0 {
            return Ok(());
        }

        let eip = self.name(index);
        if let Some(overlap) = self.pools.overlaps(index).iter().find(|overlap| overlap.range.family() == family) {
            return Err(RefusalCause::EipInOverlap { eip, first: self.name(overlap.owner) });
        }
        if let Some(address) = self.example_in_use(index, family)
            && let Some(by) = self.pools.user(address)
        {
            return Err(RefusalCause::InfrastructureAddress { address, by: by.clone() });
        }
        Err(RefusalCause::WrongFamily { eip, family })
    }

    /// An address of the Eip that no Service can get. One from a report comes first, because the report may be false.
    fn example_in_use(&self, index: EipIndex, family: IpFamily) -> Option<IpAddr> {
        if let Some(reported) = self.pools.reported(index, family)
            && let Some((_, addresses)) = nodes_by_address_count(reported).first()
        {
            return addresses.first().copied();
        }
        self.pools.unavailable(index).ranges().iter().find(|range| range.family() == family).map(AddressRange::first)
    }
}

/// Error if the source ranges of the Service would not apply to an address of this family.
pub(crate) fn check_open(service: &Service, family: IpFamily) -> Result<(), RefusalCause> {
    if service.has_ranges_only_in_annotation {
        return Err(RefusalCause::RangesOnlyInAnnotation);
    }
    if service.is_closed(family) { Err(RefusalCause::FamilyClosed { family }) } else { Ok(()) }
}

/// The protocol that limits the choice of an Eip. As in OpenELB 0.5, only Services that opt in by annotation have this
/// limit.
fn wanted_protocol(service: &Service) -> Option<Announcement> {
    match service.opt_in {
        OptIn::Ours | OptIn::OpenElb => service.wanted_protocol,
        OptIn::Absent | OptIn::Mistaken | OptIn::Other => None,
    }
}

#[cfg(test)]
mod tests;
