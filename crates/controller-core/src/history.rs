//! What has happened to the Services between two snapshots, for the log.
//!
//! The writes do not show all of it: a deleted Service releases its addresses without a write.

use std::cell::LazyCell;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::well_known::condition::ANNOUNCED;
use ironlb_model::{Condition, ConditionStatus, EipName, Pools, Reason, Service, ServiceId, Snapshot};

/// One line of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Happened {
    Assigned(Allocation),
    Released(Allocation),
    /// The condition `Announced` has become `False`, or is `False` for another reason.
    NotAnnounced {
        service: ServiceId,
        addresses: Vec<IpAddr>,
        condition: Condition,
    },
}

/// An address of a Service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Allocation {
    pub service: ServiceId,
    pub address: IpAddr,
    /// `None` if no Eip has the address.
    pub eip: Option<EipName>,
}

/// The releases come first, because another Service may have got the address since.
#[must_use]
pub fn history(before: &Snapshot, after: &Snapshot) -> Vec<Happened> {
    let mut all = Vec::new();
    let pools = LazyCell::new(|| Pools::new(before));
    for (old, new) in changed(before, after).filter(|(old, _)| old.has_address_from_ironlb()) {
        let released = old.addresses().filter(|address| new.is_none_or(|new| !new.has_in_status(*address)));
        all.extend(released.map(|address| Happened::Released(allocation(old, address, &pools))));
    }

    let pools = LazyCell::new(|| Pools::new(after));
    for (new, old) in changed(after, before).filter(|(new, _)| new.has_address_from_ironlb()) {
        let old = old.filter(|old| old.past.trusted.was_served);
        let assigned = new.addresses().filter(|address| old.is_none_or(|old| !old.has_in_status(*address)));
        all.extend(assigned.map(|address| Happened::Assigned(allocation(new, address, &pools))));
        all.extend(lost_announcement(old, new));
    }
    all
}

/// The Services of `one` that differ in `other`, each with its version there. A Service that was created again has none.
fn changed<'a>(one: &'a Snapshot, other: &'a Snapshot) -> impl Iterator<Item = (&'a Service, Option<&'a Service>)> {
    let mut others = other.services.values().peekable();
    one.services.values().filter_map(move |service| {
        // Both maps have the same order, and most pointers are equal, so few names are compared.
        while others.next_if(|other| !Arc::ptr_eq(other, service) && other.id < service.id).is_some() {}
        if others.next_if(|other| Arc::ptr_eq(other, service)).is_some() {
            return None;
        }
        let same = others.next_if(|other| other.id == service.id).filter(|other| other.uid == service.uid);
        Some((service.as_ref(), same.map(Arc::as_ref)))
    })
}

fn allocation(service: &Service, address: IpAddr, pools: &Pools<'_>) -> Allocation {
    let eip = pools.eip_of(address, &service.id).map(|eip| pools.eip(eip).name.clone());
    Allocation { service: service.id.clone(), address, eip }
}

fn lost_announcement(old: Option<&Service>, new: &Service) -> Option<Happened> {
    let condition = new.shown_condition(ANNOUNCED).filter(|now| now.status == ConditionStatus::False)?;
    let is_news = match old.and_then(|old| old.shown_condition(ANNOUNCED)) {
        Some(before) => before.status != condition.status || before.reason != condition.reason,
        // Every new address begins with `NotYetAnnounced`, so that reason gets no log line.
        None => condition.reason != Reason::NotYetAnnounced,
    };
    let (service, addresses) = (new.id.clone(), new.addresses().collect());
    is_news.then(|| Happened::NotAnnounced { service, addresses, condition: condition.clone() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::*;

    #[test]
    fn each_allocation_and_each_lost_announcement_is_told_once() {
        let (mut site, mut memory) = (snapshot(&[eip("a", "10.0.0.1").default_eip()], &[]), memory());
        add_speaker(&mut site, "n1", &[], &[]);
        let mut after = |change: &dyn Fn(&mut Snapshot)| {
            let before = site.clone();
            change(&mut site);
            settle(&mut site, &mut memory, seconds(0));
            let line = |happened| match happened {
                Happened::Assigned(one) => format!("+{} {} {}", one.address, one.service, one.eip.unwrap()),
                Happened::Released(one) => format!("-{} {} {}", one.address, one.service, one.eip.unwrap()),
                Happened::NotAnnounced { service, condition, .. } => format!("{service} {}", condition.reason),
            };
            history(&before, &site).into_iter().map(line).collect::<Vec<_>>().join(", ")
        };
        let only = |service: Service| {
            move |site: &mut Snapshot| site.services = snapshot(&[], std::slice::from_ref(&service)).services
        };
        let withhold =
            |message| move |site: &mut Snapshot| add_speaker(site, "n1", &[], &[("10.0.0.1", "NoEndpoints", message)]);

        assert_eq!(after(&only(service("n/z"))), "+10.0.0.1 n/z a");
        assert_eq!(after(&|site| add_speaker(site, "n1", &[("10.0.0.1", "eth0")], &[])), "");
        assert_eq!(after(&withhold("one")), "n/z NoEndpoints");
        assert_eq!(after(&withhold("another")), "");
        assert_eq!(after(&|site| add_speaker(site, "n1", &[("10.0.0.1", "eth0")], &[])), "");
        let again = service("n/z").with(|service| service.uid = "another".to_owned());
        assert_eq!(after(&only(again)), "-10.0.0.1 n/z a, +10.0.0.1 n/z a");
        assert_eq!(after(&|site| site.services = Default::default()), "-10.0.0.1 n/z a");
    }
}
