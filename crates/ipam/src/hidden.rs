//! Which addresses no node may announce, because of `spec.announcedServiceSelectors` of their Eip.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ironlb_model::{AnnouncedServices, Service, Snapshot};

use crate::verdict::{ServiceVerdict, Vip};

/// Sets [`Vip::is_hidden`]. A shared address is hidden only if each of its Services would hide it.
pub(crate) fn mark(services: &mut [ServiceVerdict], snapshot: &Snapshot) {
    let mut hidden: BTreeSet<IpAddr> = BTreeSet::new();
    for (service, vip) in all_vips(services) {
        if would_hide(service, vip, snapshot) {
            hidden.insert(vip.address);
        }
    }
    if hidden.is_empty() {
        return;
    }

    for (service, vip) in all_vips(services) {
        if !would_hide(service, vip, snapshot) {
            hidden.remove(&vip.address);
        }
    }
    for vip in services.iter_mut().flat_map(|entry| &mut entry.verdict.vips) {
        vip.is_hidden = hidden.contains(&vip.address);
    }
}

fn all_vips(services: &[ServiceVerdict]) -> impl Iterator<Item = (&Service, &Vip)> {
    services.iter().flat_map(|entry| entry.verdict.vips.iter().map(|vip| (entry.service.as_ref(), vip)))
}

/// True if the vip would be hidden if only this Service had it.
fn would_hide(service: &Service, vip: &Vip, snapshot: &Snapshot) -> bool {
    let Some(eip) = vip.eip.as_ref().and_then(|name| snapshot.eips.get(name)) else {
        return service.past.marks(vip.address).is_hidden;
    };
    match &eip.announced_services {
        AnnouncedServices::All => false,
        AnnouncedServices::Matching(selectors) => !selectors.iter().any(|selector| selector.matches(&service.labels)),
        AnnouncedServices::Unreadable => service.past.marks(vip.address).is_hidden || !has_known_state(service, vip),
    }
}

/// True if the conditions of the Service show whether the vip was hidden. [`Vip::is_new`] cannot tell, because it is
/// false while the write of a new address is in flight.
fn has_known_state(service: &Service, vip: &Vip) -> bool {
    service.has_in_status(vip.address) || (vip.is_restored && service.past.trusted.was_served)
}
