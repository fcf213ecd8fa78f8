//! Properties of every plan, about addresses only. Each property is also shown to find a broken planner.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{
    AddressRange, Eip, IngressAddress, IpFamily, OptIn, Pool, Reason, Reservation, Reservee, Service, ServiceId,
    Snapshot, WallTime,
};
use proptest::prelude::*;
use proptest::test_runner::Config;

use crate::cause::RefusalCause;
use crate::sharing::Clash;
use crate::testing::*;
use crate::{Plan, ServiceVerdict};

/// The real planner, or a broken one.
type Planner = fn(&Snapshot) -> Plan;
/// A property of a planner for a snapshot. The error says what is wrong.
type Property = fn(Planner, &Snapshot) -> Result<(), String>;
/// A change of an Eip, with its name.
type EipChange = (&'static str, fn(&mut Eip));

fn real_planner(snapshot: &Snapshot) -> Plan {
    planned(snapshot)
}

// --- the cluster after a plan ---

/// The holders of each address after every verdict is applied.
fn holders(snapshot: &Snapshot, plan: &Plan) -> BTreeMap<IpAddr, BTreeSet<ServiceId>> {
    let mut holders: BTreeMap<IpAddr, BTreeSet<ServiceId>> = BTreeMap::new();
    for (id, addresses) in held_after(snapshot, plan) {
        for address in addresses {
            holders.entry(address).or_default().insert(id.clone());
        }
    }
    holders
}

/// The addresses of each Service after every verdict is applied.
fn held_after(snapshot: &Snapshot, plan: &Plan) -> BTreeMap<ServiceId, BTreeSet<IpAddr>> {
    after_plan(snapshot, plan).services.values().map(|s| (s.id.clone(), s.addresses().collect())).collect()
}

fn ours(snapshot: &Snapshot, service: &Service) -> bool {
    snapshot.settings.serves(service) && !service.deleting
}

// --- the properties ---

/// 1. The order in which the values were created does not matter.
fn order_of_values_does_not_matter(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    let mut again = snapshot.clone();
    // The same values at other addresses in memory, created in the opposite order.
    let copies: Vec<Arc<Service>> = snapshot.services.values().rev().map(|s| Arc::new((**s).clone())).collect();
    again.services = copies.into_iter().map(|s| (s.id.clone(), s)).collect();
    let (one, two) = (held_after(snapshot, &planner(snapshot)), held_after(&again, &planner(&again)));
    check(one == two, || format!("{one:?} and then {two:?}"))
}

/// 2. Two Services hold one address only if they did before, or if both request it, their settings fit, and the Eip
///    allows it.
fn sharing_follows_the_rules(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    let before = holders(snapshot, &Plan::default());
    for (address, ids) in holders(snapshot, &planner(snapshot)) {
        let was = before.get(&address);
        for new in ids.iter().filter(|id| was.is_none_or(|was| !was.contains(*id))) {
            for other in ids.iter().filter(|id| *id != new) {
                let (new, other) = (&snapshot.services[new], &snapshot.services[other]);
                let asked = new.requested.contains(&address) && other.requested.contains(&address)
                    || new.sharing_key().is_some_and(|key| other.sharing_key() == Some(key));
                check(asked, || format!("{address}: {} joined {} without the request of both", new.id, other.id))?;
                let lets = |eip: &Arc<Eip>| match eip.sharing {
                    ironlb_model::Sharing::Cluster => true,
                    ironlb_model::Sharing::Namespace => new.id.namespace == other.id.namespace,
                    ironlb_model::Sharing::Never => false,
                };
                let is_allowed = snapshot.eips.values().any(|eip| eip.spans(address) && lets(eip));
                check(is_allowed, || format!("{address}: no Eip lets {} and {} share", new.id, other.id))?;
                check(Clash::between(new, other).is_none(), || {
                    format!("{address}: {} clashes with {}", new.id, other.id)
                })?;
                check(ours(snapshot, other), || {
                    format!("{address}: {} joined a Service that is not ours: {}", new.id, other.id)
                })?;
            }
        }
    }
    Ok(())
}

/// 3. Every new address is in an Eip that can allocate it, and has a family of its Service.
fn new_addresses_are_in_an_eip(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    for (id, addresses) in held_after(snapshot, &planner(snapshot)) {
        let service = &snapshot.services[&id];
        for address in addresses.into_iter().filter(|a| service.addresses().all(|held| held != *a)) {
            let gives = snapshot.eips.values().any(|e| e.pool.contains(address) && !e.disabled && !e.deleting);
            check(gives, || format!("{id} got {address}, which no Eip gives out"))?;
            check(service.families.contains(&IpFamily::of(address)), || {
                format!("{id} got {address} of a family that it does not have")
            })?;
            check(ours(snapshot, service), || format!("{id} is not ours and got {address}"))?;
        }
    }
    Ok(())
}

/// 4. After a plan is applied, the next plan changes nothing, when released addresses are free again.
fn next_plan_changes_nothing(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    let mut now = snapshot.clone();
    // The next plan allocates addresses that this one released. So a chain of moves needs one round for each move.
    for _ in 0..snapshot.services.len() + 2 {
        let next = after_plan(&now, &planner(&now));
        let settled = next.services.values().zip(now.services.values()).all(|(a, b)| a.ingress == b.ingress);
        now = next;
        if settled {
            let (one, two) = (planner(&now), held_after(&now, &Plan::default()));
            return check(held_after(&now, &one) == two, || "it moved again".to_owned());
        }
    }
    Err("it never settles".to_owned())
}

/// 5. Removing or adding a Service moves no other address.
fn other_services_do_not_move(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    let settled = after_plan(snapshot, &planner(snapshot));
    for gone in snapshot.services.keys() {
        let mut fewer = settled.clone();
        fewer.services.remove(gone);
        unmoved(&fewer, &held_after(&fewer, &planner(&fewer)), &format!("without {gone}"))?;
    }
    let mut more = settled.clone();
    for newcomer in [service("a/first").created(-1), service("a/requests").requested(&["10.0.0.3"])] {
        more.services.insert(newcomer.id.clone(), Arc::new(newcomer));
    }
    unmoved(&more, &held_after(&more, &planner(&more)), "with newcomers")
}

/// A Service keeps its addresses if its requests are granted already or cannot be granted.
fn unmoved(before: &Snapshot, after: &BTreeMap<ServiceId, BTreeSet<IpAddr>>, what: &str) -> Result<(), String> {
    for service in before.services.values().filter(|s| ours(before, s)) {
        for address in service.addresses().filter(|a| service.families.contains(&IpFamily::of(*a))) {
            // A request for another address of this family may be possible now.
            let requested =
                service.requested.iter().any(|w| *w != address && IpFamily::of(*w) == IpFamily::of(address));
            let named = service
                .wanted_eip
                .as_ref()
                .is_some_and(|name| !before.eips.get(name).is_some_and(|e| e.spans(address)));
            let is_double = was_assigned_alone(service)
                && before
                    .services
                    .values()
                    .any(|o| o.id != service.id && was_assigned_alone(o) && o.addresses().any(|a| a == address));
            if !requested && !named && !is_double {
                check(after[&service.id].contains(&address), || format!("{what}, {} lost {address}", service.id))?;
            }
        }
    }
    Ok(())
}

fn was_assigned_alone(service: &Service) -> bool {
    service.past.trusted.was_first_holder
}

/// 6. Disabling, shrinking, re-prioritizing or re-binding an Eip moves no Service.
fn eips_do_not_move_addresses(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    let settled = after_plan(snapshot, &planner(snapshot));
    let changes: [EipChange; 9] = [
        ("disabled", |e| e.disabled = true),
        ("re-prioritized", |e| e.priority = 100 - e.priority),
        ("re-bound", |e| {
            e.namespaces.insert("elsewhere".into());
            e.enforce_selectors = Some(true);
        }),
        ("deleting", |e| e.deleting = true),
        ("everything excluded", |e| e.pool = Pool::default()),
        ("quiet", |e| e.auto_assign = false),
        ("reserved for another", |e| {
            let addresses = e.span.clone();
            e.reservations = vec![Reservation { index: 0, addresses, reservee: for_service("zz/other") }];
        }),
        ("without quota left", |e| e.addresses_per_namespace = Some(0)),
        ("unreadable in part", |e| e.withholds = true),
    ];
    for (what, change) in changes {
        let mut changed = settled.clone();
        for eip in changed.eips.values_mut() {
            change(Arc::make_mut(eip));
        }
        unmoved(&changed, &held_after(&changed, &planner(&changed)), what)?;
    }
    Ok(())
}

/// 7. Every Service of ours without an address has a reason.
fn each_refusal_has_a_reason(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    for entry in planner(snapshot).services {
        let (id, verdict) = (&entry.service.id, &entry.verdict);
        let has_result = !verdict.vips.is_empty() || !verdict.unmet.is_empty();
        check(verdict.ours.is_err() || has_result, || format!("{id} has neither address nor reason"))?;
        for reason in verdict.unmet.iter().chain(&verdict.notes) {
            let text = message_of(reason);
            check(!text.is_empty() && !reason.reason().fix().is_empty(), || format!("{id}: {reason:?} says nothing"))?;
        }
    }
    Ok(())
}

/// 8. An Eip is reported as full only if every address that it may allocate is taken, before or by this plan.
fn full_eip_has_no_free_address(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    let plan = planner(snapshot);
    let mut taken: BTreeSet<IpAddr> =
        snapshot.services.values().flat_map(|s| s.addresses().collect::<Vec<_>>()).collect();
    taken.extend(plan.services.iter().flat_map(|s| s.verdict.addresses().collect::<Vec<_>>()));
    for entry in &plan.services {
        let wanted: Vec<IpFamily> = entry.service.families.to_vec();
        for reason in &entry.verdict.unmet {
            if let RefusalCause::EipFull { eips, used, total, .. } = reason {
                for name in eips {
                    let others: Vec<&Arc<Eip>> = snapshot.eips.values().filter(|e| e.name != *name).collect();
                    let free = addresses_of(&snapshot.eips[name].pool).into_iter().find(|a| {
                        let is_reserved = snapshot.eips[name].reservations.iter().any(|r| r.addresses.contains(*a));
                        wanted == [IpFamily::of(*a)]
                            && !taken.contains(a)
                            && !is_reserved
                            && others.iter().all(|e| !e.spans(*a))
                    });
                    check(free.is_none(), || format!("{name} is called full, {free:?} is free"))?;
                }
                check(used == total, || format!("{used} of {total} is called full"))?;
            }
        }
    }
    Ok(())
}

/// The new addresses of a plan: Service, address, and the Eip, if only one Eip has the address.
fn given_anew<'s>(snapshot: &'s Snapshot, plan: &Plan) -> Vec<(&'s Service, IpAddr, &'s Eip)> {
    let mut given = Vec::new();
    for (id, addresses) in held_after(snapshot, plan) {
        let service = snapshot.services[&id].as_ref();
        for address in addresses.into_iter().filter(|a| service.addresses().all(|held| held != *a)) {
            let mut eips = snapshot.eips.values().filter(|e| e.spans(address));
            if let (Some(eip), None) = (eips.next(), eips.next()) {
                given.push((service, address, eip.as_ref()));
            }
        }
    }
    given
}

fn reservee(eip: &Eip, address: IpAddr) -> Option<&Reservee> {
    eip.reservations.iter().find(|r| r.addresses.contains(address)).map(|r| &r.reservee)
}

/// 9. No Service gets an address that is reserved for others.
fn reservations_are_kept(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    for (service, address, eip) in given_anew(snapshot, &planner(snapshot)) {
        let is_for_others = reservee(eip, address).is_some_and(|reservee| !reservee.includes(service));
        check(!is_for_others, || format!("{} got {address}, which is reserved for others", service.id))?;
    }
    Ok(())
}

/// 10. A Service without an address and without other requests gets its reserved address, whatever else is free.
fn reserved_address_goes_to_its_service(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    let after = held_after(snapshot, &planner(snapshot));
    let taken: BTreeSet<IpAddr> = snapshot.services.values().flat_map(|s| s.addresses().collect::<Vec<_>>()).collect();
    for service in snapshot.services.values().filter(|s| ours(snapshot, s)) {
        let asks =
            !service.requested.is_empty() || service.wanted_eip.is_some() || !service.past.record.addresses.is_empty();
        if asks || !service.ingress.is_empty() {
            continue;
        }
        for eip in snapshot.eips.values().filter(|e| !e.disabled && !e.deleting) {
            for address in addresses_of(&eip.pool).into_iter().filter(|a| !taken.contains(a)) {
                let is_for_it = reservee(eip, address).is_some_and(|reservee| reservee.includes(service));
                let is_alone = snapshot.eips.values().all(|e| e.name == eip.name || !e.spans(address));
                if is_for_it && is_alone && crate::wanted_families(service).contains(&IpFamily::of(address)) {
                    check(after[&service.id].contains(&address), || format!("{} did not get {address}", service.id))?;
                }
            }
        }
    }
    Ok(())
}

/// 11. No namespace gets more than its quota, except by a reservation.
fn quotas_are_kept(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    let plan = planner(snapshot);
    let mut anew: BTreeMap<_, BTreeSet<IpAddr>> = BTreeMap::new();
    for (service, address, eip) in given_anew(snapshot, &plan) {
        if reservee(eip, address).is_none() {
            anew.entry((&eip.name, &service.id.namespace)).or_default().insert(address);
        }
    }
    let after = held_after(snapshot, &plan);
    for ((name, namespace), addresses) in anew {
        let (eip, mut held) = (&snapshot.eips[name], BTreeSet::<IpAddr>::new());
        let is_alone = |a: &IpAddr| snapshot.eips.values().all(|e| e.name == *name || !e.spans(*a));
        for (id, of_one) in after.iter().filter(|(id, _)| id.namespace == *namespace) {
            let is_reserved = |a: &IpAddr| reservee(eip, *a).is_some_and(|one| one.includes(&snapshot.services[id]));
            held.extend(of_one.iter().filter(|a| eip.spans(**a) && is_alone(a) && !is_reserved(a)));
        }
        let before: BTreeSet<IpAddr> = snapshot
            .services
            .values()
            .filter(|s| s.id.namespace == *namespace)
            .flat_map(|s| s.addresses().collect::<Vec<_>>())
            .collect();
        // An address that the namespace held before does not count as new.
        let adds = addresses.iter().any(|a| !before.contains(a));
        let is_kept = eip.addresses_per_namespace.is_none_or(|limit| held.len() as u64 <= limit);
        check(!adds || is_kept, || format!("{namespace} has {held:?} of {name}"))?;
    }
    Ok(())
}

/// 12. A Service has several addresses of a family only if it had each of them before.
fn no_second_address_is_allocated(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    for entry in planner(snapshot).services {
        let (service, verdict) = (&entry.service, &entry.verdict);
        let had = |address| service.has_in_status(address) || service.past.record.all().any(|old| old == address);
        for new in verdict.addresses().filter(|address| !had(*address)) {
            let of_family = verdict.addresses().filter(|other| IpFamily::of(*other) == IpFamily::of(new));
            check(of_family.count() == 1, || format!("{} got {new} as a second address", service.id))?;
        }
    }
    Ok(())
}

/// 13. The record has each address that ironlb serves, because speakers announce no other.
fn each_vip_is_recorded(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    for entry in planner(snapshot).services {
        let record = entry.verdict.record(&entry.service);
        for vip in entry.verdict.addresses() {
            check(record.allocated().any(|one| one == vip), || {
                format!("{vip} of {} is not recorded", entry.service.id)
            })?;
        }
    }
    Ok(())
}

/// 14. The stored reason proves only facts that hold, whichever cause it shows first.
fn stored_facts_are_true(planner: Planner, snapshot: &Snapshot) -> Result<(), String> {
    let plan = planner(snapshot);
    let after = after_plan(snapshot, &plan);
    for ServiceVerdict { service, verdict } in plan.services.iter().filter(|entry| entry.verdict.ours.is_ok()) {
        let facts = &after.services[&service.id].past.trusted;
        let has_joined = verdict.vips.iter().any(|vip| vip.shared_with.is_some());
        let is_outside = verdict.notes.iter().any(|note| note.reason() == Reason::AddressNotInEip);
        let is_false = (facts.was_first_holder && has_joined) || (facts.was_in_eip && is_outside);
        check(!is_false, || format!("{} stores {facts:?} for {verdict:?}", service.id))?;
    }
    Ok(())
}

proptest! {
    #![proptest_config(Config { cases: 512, failure_persistence: None, ..Config::default() })]

    #[test]
    fn every_plan_keeps_the_rules(snapshot in any_snapshot()) {
        let properties: [Property; 14] = [
            order_of_values_does_not_matter,
            sharing_follows_the_rules,
            new_addresses_are_in_an_eip,
            next_plan_changes_nothing,
            other_services_do_not_move,
            eips_do_not_move_addresses,
            each_refusal_has_a_reason,
            full_eip_has_no_free_address,
            reservations_are_kept,
            reserved_address_goes_to_its_service,
            quotas_are_kept,
            no_second_address_is_allocated,
            each_vip_is_recorded,
            stored_facts_are_true,
        ];
        for (n, property) in properties.into_iter().enumerate() {
            prop_assert_eq!(property(real_planner, &snapshot), Ok(()), "property {} of the list", n);
        }
    }
}

mod broken;
