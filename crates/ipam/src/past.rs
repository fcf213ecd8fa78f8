//! Writes back what ironlb remembers about a Service, which [`Past`](ironlb_model::Past) reads.
//!
//! | place | facts | restore without the status | `kubectl replace` | a tenant |
//! |---|---|---|---|---|
//! | the record, in an annotation | addresses, the Eips and ignored requests of that time, `unannounced` | kept | lost, or that of an old manifest | can forge it |
//! | `AddressAssigned`: status, reason and time | served, first holder, joined on purpose, in its Eip, older rule, reverted | lost | kept | cannot write it |
//! | `Announced`: status and reason | served, withheld, on a node, external, both protocols | lost | kept | cannot write it |
//! | `OptedIn`, `RequestIgnored`, `RequestedEip` | what the annotations were | lost | kept | cannot write them |
//! | `RouteRestrictions` | the marks of each address, and the restrictions of its Eip | lost, and made again from the record and the Eip | kept | cannot write it |
//! | the label, which crate `controller-core` writes for users | the name of the Eip, as a hint after an edit or a deletion | kept | lost | can forge it |
//!
//! So a fact that must survive both losses is in the record and in a condition.
//!
//! A rollback keeps all that the older controller knows. That controller leaves a condition of an unknown type as it
//! is, and may drop unknown fields from the record and from an entry when it writes them. So a later version may only add
//! to these forms, and must work without what it has added.
//!
//! `AddressAssigned` and `Announced` are also for users, so crate `diagnose` makes them, and their messages are not state.
//! [`Verdict::reason`] chooses the reason of the first. The second shows what `diagnose` observes of the speakers.

mod route_restrictions;

use std::net::IpAddr;

use ironlb_model::well_known::condition::{ADDRESS_ASSIGNED, OPTED_IN, REQUEST_IGNORED, REQUESTED_EIP};
use ironlb_model::{
    Allocated, Condition, ConditionStatus, IpFamily, Reason, Record, Service, ShortVec, Snapshot, requested_eip_message,
};

use self::route_restrictions::RouteRestrictions;
use crate::cause::RefusalCause;
use crate::requested::{allocation_of, wanted_families};
use crate::verdict::{Verdict, Vip, is_sibling};

/// What to store on a Service, besides the two conditions for users.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Stored {
    pub record: Record,
    pub conditions: Vec<Condition>,
}

/// Makes the [`Stored`] of each Service of one snapshot.
#[derive(Debug)]
pub struct PastWriter(RouteRestrictions);

impl PastWriter {
    #[must_use]
    pub fn new(snapshot: &Snapshot) -> Self {
        Self(RouteRestrictions::new(snapshot))
    }

    /// `may_be_announced` is false only if it is certain that no node announces the vip. A vip that may have clients must
    /// not be replaced.
    pub fn write(&self, service: &Service, verdict: &Verdict, may_be_announced: impl Fn(&Vip) -> bool) -> Stored {
        if verdict.ours.is_err() {
            // The record stays unless the owner has left, because the settings may be a mistake.
            let record = if verdict.no_longer_ours { Record::default() } else { service.past.record.clone() };
            return Stored { record, conditions: Vec::from_iter(self.0.condition(service, verdict, &[])) };
        }

        let mut record = verdict.record(service);
        let has_clients = |address| verdict.vips.iter().any(|vip| vip.address == address && may_be_announced(vip));
        record.unannounced.retain(|address| !has_clients(*address));

        let restricted = self.0.condition(service, verdict, &record.unannounced);
        let conditions = [opted_in(service), request_ignored(&record), requested_eip(service, verdict), restricted];
        Stored { record, conditions: conditions.into_iter().flatten().collect() }
    }
}

/// Unlike the conditions for users, these are neither escaped nor cut, because they must be read back as they are.
fn condition(kind: &str, status: ConditionStatus, reason: Reason, message: String) -> Condition {
    Condition { kind: kind.into(), status, reason: reason.name().into(), message }
}

/// This condition tells a later change of the annotation from a change of ironlb's settings. Only the first releases
/// the addresses.
fn opted_in(service: &Service) -> Option<Condition> {
    Some(condition(OPTED_IN, service.opt_in.status()?, Reason::OptInAnnotation, String::new()))
}

/// The reason of `AddressAssigned` cannot keep a request ignored, because other problems take precedence there.
fn request_ignored(record: &Record) -> Option<Condition> {
    if record.ignored_requests.is_empty() && record.overridden.is_empty() {
        return None;
    }
    let message = format!("see condition {ADDRESS_ASSIGNED}");
    Some(condition(REQUEST_IGNORED, ConditionStatus::True, Reason::RequestIgnored, message))
}

fn requested_eip(service: &Service, verdict: &Verdict) -> Option<Condition> {
    let entries = verdict.addresses().map(|address| verdict.entry_for(address, service));
    let message = requested_eip_message(entries, verdict.reason())?;
    Some(condition(REQUESTED_EIP, ConditionStatus::True, Reason::EipAnnotation, message))
}

impl Verdict {
    /// The reason of the condition `ironlb.io/AddressAssigned`. **It is stored state**: [`Trusted::read`](ironlb_model::Trusted::read)
    /// takes facts from it, so another order of the causes can move an address.
    #[must_use]
    pub fn reason(&self) -> Reason {
        let notes = self.notes.iter().filter(|note| !matches!(note, RefusalCause::SecondFamilyMissing { .. }));
        // These two warnings hide no other note. Of equal notes, the first one wins.
        let note = notes.min_by_key(|note| match note {
            RefusalCause::HeldAgainstSelectors { .. } => 2,
            RefusalCause::NoLongerSelected { .. } => 1,
            _ => 0,
        });

        match self.unmet.first().or(note) {
            Some(cause) => cause.reason(),
            None if self.vips.iter().any(|vip| vip.shared_with.is_some()) => Reason::Shared,
            None => Reason::Assigned,
        }
    }

    /// The record on the Service after the verdict is applied, if no node announces a new address.
    pub(crate) fn record(&self, service: &Service) -> Record {
        let addresses = self.allocations_to_record(service);
        let unannounced = addresses.iter().map(|one| one.ip).filter(|ip| self.is_unannounced(*ip, service)).collect();

        let mut ignored_requests = Vec::new();
        let mut overridden = Vec::new();
        if let Some(details) = &service.details
            && !addresses.is_empty()
        {
            if let Some((_, requested)) = &details.ignored {
                ignored_requests = requested.to_vec();
            }
            overridden = details.overridden.clone();
        }

        let inherited = self.inherited(service);
        Record { addresses, ignored_requests, overridden, unannounced, inherited }
    }

    /// True if no node had announced this address at the last write, or if another host may have it by now.
    fn is_unannounced(&self, address: IpAddr, service: &Service) -> bool {
        if service.has_in_status(address) {
            return service.past.marks(address).is_unannounced;
        }
        let mut new = self.vips.iter().filter(|vip| vip.address == address);
        new.any(|vip| !vip.is_restored || !was_live(address, service))
            || service.past.record.unannounced.contains(&address)
    }

    /// The addresses that the Service holds, and those that it may still get back.
    fn allocations_to_record(&self, service: &Service) -> ShortVec<Allocated> {
        // Until the Service has a vip, an address of another load balancer stays in `inherited`.
        let held = self.held_or_missing().filter(|_| !self.vips.is_empty()).map(|ip| self.entry_for(ip, service));

        // An address that is only missing from the status can come back, unless ironlb itself takes it away.
        let families = wanted_families(service);
        let may_return = |old: &&Allocated| {
            let is_replaced = self.addresses().any(|held| is_sibling(held, old.ip));
            families.contains(&IpFamily::of(old.ip)) && !self.releases(old.ip) && !is_replaced
        };
        let recorded = service.past.record.addresses.iter().filter(may_return).cloned();

        let mut entries = ShortVec::<Allocated>::new();
        for entry in held.chain(recorded) {
            if entries.len() < Record::MAX_ADDRESSES && entries.iter().all(|other| other.ip != entry.ip) {
                entries.push(entry);
            }
        }
        entries
    }

    /// Records the Eip that the Service names now. But an address that waits to move to that Eip keeps its old entry,
    /// because only the old name shows that the move is still due. So does a missing address.
    fn entry_for(&self, ip: IpAddr, service: &Service) -> Allocated {
        let keeps_old = self.outdated.contains(&ip) || !self.holds(ip);
        let old = if keeps_old { allocation_of(service, ip) } else { None };
        old.unwrap_or_else(|| Allocated { ip, requested_eip: service.wanted_eip.clone() })
    }

    /// The addresses of another load balancer to record. The record outlasts the status, and ends when ironlb serves
    /// the Service.
    fn inherited(&self, service: &Service) -> Vec<IpAddr> {
        if !self.vips.is_empty() {
            return Vec::new();
        }
        match self.unmet.first() {
            Some(RefusalCause::HeldByOther { by: Some(_), .. }) => {
                let first_of = |family| service.addresses().find(|address| IpFamily::of(*address) == family);
                // The first address of each family must fit, however many the other family has.
                let mut inherited: Vec<IpAddr> = IpFamily::ALL.into_iter().filter_map(first_of).collect();
                for address in service.addresses() {
                    if inherited.len() < Record::MAX_ADDRESSES && !inherited.contains(&address) {
                        inherited.push(address);
                    }
                }
                inherited
            }
            _ => service.past.record.inherited.clone(),
        }
    }
}

/// True if this cluster announced the restored address a moment ago: it is from another load balancer, or another
/// controller has cleared the status and left ironlb's conditions. A backup or an edited record shows neither.
fn was_live(address: IpAddr, service: &Service) -> bool {
    let is_adopted = service.past.record.allocated().all(|own| own != address);
    is_adopted || (service.past.trusted.was_served && !service.has_address())
}
