//! Whether two Services may share an address.
//!
//! Both Services must consent: they request the address, or have the same sharing key. Otherwise a Service could take
//! port 80 on the address of a web shop that uses port 443, and get a certificate for the name of the shop. The Eip
//! must allow that their namespaces share, and the ports must differ. Services with different traffic policies, or
//! with `Local` and different pods, change where the other one is announced. So they need [`Service::shares_nodes_with`].

use std::cmp::Ordering;
use std::net::IpAddr;

use ironlb_model::{Port, Service, ServiceId, Settings, Sharing};

use crate::allocatable::AllocatablePools;
use crate::cause::{OtherService, RefusalCause};
use crate::selection::check_ours;
use crate::sharers::{have_same_nodes, order};
use crate::taken::Taken;

/// Why two Services cannot share an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Clash {
    Port(Port),
    /// One Service would change where the other is announced, without its consent.
    Owner,
}

impl Clash {
    /// Why these two cannot share an address. `None` if they can.
    #[must_use]
    pub(crate) fn between(a: &Service, b: &Service) -> Option<Self> {
        if let Some(port) = a.ports.intersection(&b.ports).next() {
            return Some(Self::Port(*port));
        }
        (!have_same_nodes(a, b) && !a.shares_nodes_with(b)).then_some(Self::Owner)
    }
}

/// True if the rule of the Eip lets these two Services share an address.
pub(crate) fn lets_share(sharing: Sharing, a: &Service, b: &Service) -> bool {
    match sharing {
        Sharing::Cluster => true,
        Sharing::Namespace => a.id.namespace == b.id.namespace,
        Sharing::Never => false,
    }
}

/// True if both Services ask to share this address.
fn both_consent(a: &Service, b: &Service, address: IpAddr) -> bool {
    let needs_no_key = a.id.namespace == b.id.namespace || (a.offers_without_key() && b.offers_without_key());
    a.has_same_key(b) || (needs_no_key && a.requested.contains(&address) && b.requested.contains(&address))
}

/// True if this Service may list the address of other Services in `spec.externalIPs`. An entry changes no announcement,
/// so the traffic policies do not matter.
pub(crate) fn may_list(service: &Service, address: IpAddr, sharing: Sharing, taken: &Taken<'_>) -> bool {
    taken.holders_to_compare(address, service).all(|holder| {
        lets_share(sharing, holder, service) && holder.has_same_key(service) && holder.ports.is_disjoint(&service.ports)
    })
}

/// Error if this Service may not join the Services that hold the address.
pub(crate) fn check_join(
    service: &Service,
    address: IpAddr,
    sharing: Sharing,
    taken: &Taken<'_>,
    settings: &Settings,
) -> Result<(), RefusalCause> {
    for holder in taken.holders_to_compare(address, service) {
        let by = || OtherService::new(holder.id.clone(), service);
        if check_ours(holder, settings).is_err() {
            return Err(RefusalCause::RequestTaken { address, by: by(), port: None });
        }
        if !lets_share(sharing, holder, service) {
            return Err(RefusalCause::SharingForbidden { address, by: by(), sharing });
        }

        let consents = both_consent(holder, service, address);
        // The other refusals reveal which ports the holder uses. Only its own namespace may learn them before the
        // holder consents.
        if !consents && holder.id.namespace != service.id.namespace {
            return Err(RefusalCause::SharingNotRequested { address, by: by() });
        }
        match Clash::between(holder, service) {
            None => {}
            Some(Clash::Port(port)) => return Err(RefusalCause::RequestTaken { address, by: by(), port: Some(port) }),
            Some(Clash::Owner) => return Err(RefusalCause::SharingWouldMoveOwner { address, by: by() }),
        }
        if !consents {
            return Err(RefusalCause::SharingNotRequested { address, by: by() });
        }
    }
    Ok(())
}

/// Whether a Service holds an address alone, shares it, or conflicts with another Service.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum SharingState {
    /// The Service is the only holder, or the first.
    First,
    /// The Service shares with the first holder.
    Shares { with: ServiceId },
    /// Two Services hold the address and cannot share it. Both keep it: OpenELB allocated it to both, or a user has
    /// changed a port since.
    Clashes { with: ServiceId, clash: Option<Clash> },
    /// The Service shares an address that it could not join today. OpenELB or an earlier setting of the Eip allowed it,
    /// so both keep the address.
    Tolerated { with: ServiceId },
    /// Two leaders allocated the address at the same time, and this Service got it later.
    MustRelease,
}

/// How this Service of ours holds an address in its status.
///
/// After a race of two leaders, both Services have the reason `Assigned`. So the conditions show whether the cause is a
/// race, or OpenELB or a later change of a port. After a race, the Service that got the address later loses it. If
/// ironlb or OpenELB allocated the address to only one of the two, the other Service loses it. If the cause is not
/// clear, both keep the address.
pub(crate) fn sharing_state(
    service: &Service,
    address: IpAddr,
    taken: &Taken<'_>,
    pools: &AllocatablePools<'_>,
    settings: &Settings,
) -> SharingState {
    if !taken.is_shared(address) {
        return SharingState::First;
    }
    let eip = pools.eip_of(address, &service.id).map(|eip| pools.eip(eip));

    let mut others = OtherHolders::default();
    for other in taken.holders_to_compare(address, service) {
        if !other.has_in_status(address) {
            others.pending.get_or_insert(other);
            continue;
        }
        if check_ours(other, settings).is_err() {
            others.clashing.get_or_insert((other, None));
            continue;
        }

        let clash = Clash::between(service, other);
        // If the Eip was deleted, the holders keep the address.
        let consents =
            eip.is_none_or(|eip| lets_share(eip.sharing, service, other) && both_consent(service, other, address));
        if must_release(service, other, address, clash, consents) {
            return SharingState::MustRelease;
        }
        if must_release(other, service, address, clash, consents) {
            continue;
        }

        others.add_staying(other, clash, consents);
    }
    others.state_of(service)
}

/// One other holder of each kind.
#[derive(Default)]
struct OtherHolders<'a> {
    /// The holder that comes first among those that keep the address.
    first: Option<&'a Service>,
    /// A holder that shares without consent, or against the rule of the Eip.
    tolerated: Option<&'a Service>,
    /// A holder whose status does not show the address yet.
    pending: Option<&'a Service>,
    /// A holder that cannot share. The clash is `None` if ironlb does not serve it.
    clashing: Option<(&'a Service, Option<Clash>)>,
}

impl<'a> OtherHolders<'a> {
    /// Adds a Service of ours that keeps the address.
    fn add_staying(&mut self, other: &'a Service, clash: Option<Clash>, consents: bool) {
        if !consents {
            self.tolerated.get_or_insert(other);
        }
        if clash.is_some() {
            self.clashing.get_or_insert((other, clash));
        }
        if self.first.is_none_or(|first| comes_first(other, first)) {
            self.first = Some(other);
        }
    }

    fn state_of(&self, service: &Service) -> SharingState {
        if let Some((with, clash)) = self.clashing {
            return SharingState::Clashes { with: with.id.clone(), clash };
        }
        if let Some(with) = self.tolerated {
            return SharingState::Tolerated { with: with.id.clone() };
        }
        if let Some(with) = self.first.filter(|first| comes_first(first, service)) {
            return SharingState::Shares { with: with.id.clone() };
        }

        // A Service that joined on purpose must keep that fact until the other status shows the address. With two
        // first holders, one of them would lose the address later.
        match self.pending {
            Some(with) if service.past.trusted.joined_on_purpose => SharingState::Shares { with: with.id.clone() },
            _ => SharingState::First,
        }
    }
}

/// True if two leaders allocated the address to both Services and this one got it later, or if it was allocated only to
/// the other one. If the two may share the address, both keep it.
fn must_release(service: &Service, other: &Service, address: IpAddr, clash: Option<Clash>, consents: bool) -> bool {
    if service.was_allocated(address) != other.was_allocated(address) {
        // Both may have the address from another load balancer. Then ironlb has only recorded it on one of them so far,
        // or the owner of that one has written the record.
        let is_inherited = service.past.record.inherited.contains(&address) || service.has_same_key(other);
        return clash.is_some() && other.was_allocated(address) && !is_inherited;
    }

    let may_share = clash.is_none() && consents;
    service.past.trusted.was_first_holder
        && other.past.trusted.was_first_holder
        && !may_share
        && other.compare_allocation_time(service) == Ordering::Less
}

/// True if `a` comes before `b` on a shared address. The first holder stays first, so that the
/// order never changes.
fn comes_first(a: &Service, b: &Service) -> bool {
    order(a) < order(b)
}

#[cfg(test)]
mod tests;
