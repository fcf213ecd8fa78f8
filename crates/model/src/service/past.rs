//! What ironlb remembers about a Service.
//!
//! Decisions read only the facts here, and never a condition. `crates/ipam/src/past.rs` writes them back, and says which
//! of them survive a restore, `kubectl replace` and a rollback.

use std::net::IpAddr;

use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use super::route_restrictions::{Entry, Marks, Restrictions};
use crate::well_known::condition::{
    ADDRESS_ASSIGNED, ANNOUNCED, OPTED_IN, REQUEST_IGNORED, REQUESTED_EIP, ROUTE_RESTRICTIONS,
};
use crate::{Allocated, Condition, ConditionStatus, EipName, IpFamily, Reason, Record, WallTime};

/// `AddressNotInEip` takes precedence over these reasons of `AddressAssigned`, so they prove that it did not apply.
const IN_EIP: [Reason; 7] = [
    Reason::Assigned,
    Reason::Shared,
    Reason::NoLongerSelected,
    Reason::NoLongerAdmitted,
    Reason::RequestIgnored,
    Reason::ReservationHeld,
    Reason::ExternalIpConflict,
];

/// With these reasons, the Service names either no Eip, or those that have its addresses. So it needs the condition
/// `RequestedEip` only if it names one. Most Services name none, and each condition costs all watchers memory.
const WITHOUT_IGNORED_NAME: [Reason; 2] = [Reason::Assigned, Reason::Shared];

/// The condition `RequestedEip` has the names of IPv4 and of IPv6 while only one family has moved. No Eip has this text
/// in its name, so a Service that names it cannot move either way.
const BETWEEN_FAMILIES: &str = "; ";

/// What ironlb has stored on a Service.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Past {
    /// From an annotation. **A tenant can forge or remove it.**
    pub record: Record,
    /// From the status, which a tenant cannot write.
    pub trusted: Trusted,
}

impl Past {
    /// The marks of this address. A tenant can forge only `is_unannounced` together with `is_restored`, and only with
    /// [`Trusted::was_withheld`].
    #[must_use]
    pub fn marks(&self, address: IpAddr) -> Marks {
        let marks = self.trusted.marks(address);
        if self.is_marked_only_in_record(address) {
            // The record may also come from an old manifest, so it must not cause the replacement of an address.
            return Marks { is_unannounced: true, is_restored: true, ..marks };
        }
        marks
    }

    /// True if the record lists the address as unannounced, and the status agrees but lacks that mark. Stored Services
    /// can have this form.
    fn is_marked_only_in_record(&self, address: IpAddr) -> bool {
        self.record.unannounced.contains(&address)
            && self.trusted.was_withheld
            && !self.trusted.marks(address).is_unannounced
    }

    /// Only the facts that speakers read about a Service with these addresses. A change of the others causes no
    /// decision on the nodes.
    pub(super) fn trimmed(&self, addresses: impl Iterator<Item = IpAddr>) -> Self {
        let unannounced: Vec<IpAddr> = addresses.filter(|address| self.is_marked_only_in_record(*address)).collect();
        let all = &self.trusted;
        let trusted = Trusted {
            assigned_at: all.assigned_at,
            has_conditions: all.has_conditions,
            was_assigned: all.was_assigned,
            was_served: all.was_served,
            opted_in: all.opted_in,
            was_without_eip: all.was_without_eip,
            // This changes with the pods, and matters only for a mark in the record.
            was_withheld: all.was_withheld && !unannounced.is_empty(),
            was_on_node: all.was_on_node,
            was_external: all.was_external,
            had_both_protocols: all.had_both_protocols,
            entries: all.entries.iter().filter_map(Entry::trimmed).collect(),
            // Only the controller has these. They are listed, so that a new fact needs a decision.
            was_first_holder: false,
            joined_on_purpose: false,
            was_in_eip: false,
            was_held_by_older_rule: false,
            was_reverted: false,
            had_ignored_request: false,
            named_no_eip: false,
            named_eips: None,
            conditions: Box::default(),
        };
        Self { record: Record { unannounced, ..Record::of(self.record.allocated()) }, trusted }
    }
}

/// The facts that the conditions of a Service prove, as of the controller's last write.
///
/// Speakers have only the facts that `Past::trimmed` keeps.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trusted {
    /// When the Service got its addresses. If two leaders allocated one address to two Services, the later one loses it.
    pub assigned_at: Option<WallTime>,
    /// True if ironlb has written any condition.
    pub has_conditions: bool,
    /// True if the Service had an address, and one of each family if it requires both.
    pub was_assigned: bool,
    /// True if the Service had an address from ironlb. This does not say which one, or that the status still shows it.
    pub was_served: bool,
    /// The [status](crate::OptIn::status) of the opt-in annotation.
    pub opted_in: Option<ConditionStatus>,
    /// True if the Service had its addresses without a problem, and had joined no other holder.
    pub was_first_holder: bool,
    /// True if ironlb let the Service share an address that another one had first.
    pub joined_on_purpose: bool,
    /// True if it is certain that its addresses were in their Eips.
    pub was_in_eip: bool,
    /// True if one of its addresses was in no Eip.
    pub was_without_eip: bool,
    /// True if OpenELB 0.5 had allocated the address in `spec.loadBalancerIP`, against an annotation.
    pub was_held_by_older_rule: bool,
    /// True if another controller kept clearing the status.
    pub was_reverted: bool,
    /// True if the record listed an ignored or overridden request. This copies the record, so **a tenant can cause it**.
    pub had_ignored_request: bool,
    /// True if one of its addresses was not announced, or did not work. This fact and the next three are about the worst
    /// address, because `Announced` has one status and one reason. So a problem of one address hides them for the others.
    pub was_withheld: bool,
    /// True if a node had that address on purpose.
    pub was_on_node: bool,
    /// True if other software announced that address.
    pub was_external: bool,
    /// True if that address was announced in Layer 2 and by BGP.
    pub had_both_protocols: bool,
    /// True if the Service named no Eip. It counts only without `named_eips`.
    named_no_eip: bool,
    /// The Eips that the Service named when it got its IPv4 address, and its IPv6 address. Empty for none.
    named_eips: Option<Box<(EipName, EipName)>>,
    entries: Box<[Entry]>,
    conditions: Box<[Condition]>,
}

impl Trusted {
    /// The types of the conditions that ironlb writes on a Service.
    pub const CONDITIONS: [&str; 6] =
        [ADDRESS_ASSIGNED, ANNOUNCED, OPTED_IN, REQUEST_IGNORED, REQUESTED_EIP, ROUTE_RESTRICTIONS];

    /// Reads ironlb's conditions. `assigned_at` is the time of `AddressAssigned`.
    #[must_use]
    pub fn read(mut conditions: Vec<Condition>, assigned_at: Option<WallTime>) -> Self {
        // Three of the types are too long to be stored inline, so each Service would have its own copies on the heap.
        for condition in &mut conditions {
            if let Some(kind) = Self::CONDITIONS.into_iter().find(|kind| condition.kind == *kind) {
                condition.kind = SmolStr::new_static(kind);
            }
        }

        let find = |kind| conditions.iter().find(|condition| condition.kind == kind);
        let (assigned, announced, restricted) = (find(ADDRESS_ASSIGNED), find(ANNOUNCED), find(ROUTE_RESTRICTIONS));
        let has_reason = |condition: Option<&Condition>, reasons: &[Reason]| {
            condition.is_some_and(|condition| reasons.iter().any(|reason| condition.reason == *reason))
        };

        let was_assigned = assigned.is_some_and(|condition| condition.status == ConditionStatus::True);
        // Other problems take precedence in the reason of `AddressAssigned`.
        let was_without_eip = [assigned, restricted].into_iter().any(|one| has_reason(one, &[Reason::AddressNotInEip]));
        Self {
            assigned_at,
            has_conditions: !conditions.is_empty(),
            was_assigned,
            was_served: was_assigned || announced.is_some(),
            opted_in: find(OPTED_IN).map(|condition| condition.status),
            was_first_holder: has_reason(assigned, &[Reason::Assigned]),
            joined_on_purpose: has_reason(assigned, &[Reason::Shared, Reason::SharingNotAllowed]),
            was_in_eip: has_reason(assigned, &IN_EIP),
            was_without_eip,
            was_held_by_older_rule: has_reason(assigned, &[Reason::ConflictingRequests]),
            was_reverted: has_reason(assigned, &[Reason::WritesReverted]),
            had_ignored_request: find(REQUEST_IGNORED).is_some(),
            was_withheld: announced.is_some_and(|condition| condition.status == ConditionStatus::False),
            was_on_node: has_reason(announced, &[Reason::OnNode]),
            was_external: has_reason(announced, &[Reason::External]),
            had_both_protocols: has_reason(announced, &[Reason::Layer2AndBgp]),
            named_no_eip: has_reason(assigned, &WITHOUT_IGNORED_NAME),
            named_eips: find(REQUESTED_EIP).map(|Condition { message, .. }| {
                let (of_v4, of_v6) = message.split_once(BETWEEN_FAMILIES).unwrap_or((message, message));
                Box::new((of_v4.into(), of_v6.into()))
            }),
            entries: restricted.map_or_default(|condition| Entry::read_all(&condition.message, was_without_eip)),
            conditions: conditions.into(),
        }
    }

    /// The entry that the record had for an address of the status. `None` if the conditions do not show it.
    #[must_use]
    pub fn allocation_of(&self, ip: IpAddr) -> Option<Allocated> {
        let Some((of_v4, of_v6)) = self.named_eips.as_deref() else {
            return self.named_no_eip.then_some(Allocated { ip, requested_eip: None });
        };
        let names = IpFamily::of(ip).choose(of_v4, of_v6);
        Some(Allocated { ip, requested_eip: (!names.as_str().is_empty()).then(|| names.clone()) })
    }

    /// What remains of the Eip of this address. `None` unless [`Self::was_without_eip`].
    #[must_use]
    pub fn restrictions(&self, address: IpAddr) -> Option<Restrictions> {
        let recorded = self.entry(address).and_then(|entry| entry.restrictions.as_deref());
        self.was_without_eip.then(|| recorded.cloned().unwrap_or_default())
    }

    /// True if other software announced this address, whose Eip is gone. [`Self::was_external`] may be about another one.
    #[must_use]
    pub fn was_announced_externally(&self, address: IpAddr) -> bool {
        self.was_external && self.restrictions(address).is_none_or(|one| one.layer2.is_none() && !one.in_bgp)
    }

    /// The restrictions of this address as they are stored, with the fields that only a later version knows.
    #[must_use]
    pub fn restrictions_text(&self, address: IpAddr) -> &str {
        self.entry(address).map_or("", |entry| &entry.text)
    }

    fn marks(&self, address: IpAddr) -> Marks {
        self.entry(address).map_or_default(|entry| entry.marks)
    }

    fn entry(&self, address: IpAddr) -> Option<&Entry> {
        self.entries.iter().find(|entry| entry.address == address)
    }

    pub(super) fn conditions(&self) -> &[Condition] {
        &self.conditions
    }
}

/// The message of the condition `RequestedEip`, for a Service with these addresses and this reason of `AddressAssigned`.
/// `None` if it needs no such condition.
pub fn requested_eip_message(entries: impl Iterator<Item = Allocated>, reason: Reason) -> Option<String> {
    let (mut of_v4, mut of_v6) = (None, None);
    for Allocated { ip, requested_eip } in entries {
        *IpFamily::of(ip).choose(&mut of_v4, &mut of_v6) = Some(requested_eip.unwrap_or_default());
    }
    let message = match (of_v4, of_v6) {
        (Some(of_v4), Some(of_v6)) if of_v4 != of_v6 => format!("{of_v4}{BETWEEN_FAMILIES}{of_v6}"),
        (of_v4, of_v6) => of_v4.or(of_v6)?.as_str().to_owned(),
    };
    (!message.is_empty() || !WITHOUT_IGNORED_NAME.contains(&reason)).then_some(message)
}
