//! Broken planners. Each property must find one.

use super::*;

/// True if the property fails for one of many snapshots.
fn finds_broken<T: Copy>(property: fn(T, &Snapshot) -> Result<(), String>, broken: T) -> bool {
    finds(2000, any_snapshot(), |snapshot| property(broken, &snapshot).is_err())
}

/// Orders Services by their address in memory, which is random like the order of a hash map.
fn by_address_in_memory(snapshot: &Snapshot) -> Plan {
    let mut changed = snapshot.clone();
    let mut places: Vec<(usize, ServiceId)> =
        snapshot.services.values().map(|s| (Arc::as_ptr(s) as usize, s.id.clone())).collect();
    places.sort();
    for (age, (_, id)) in places.into_iter().enumerate() {
        if let Some(service) = changed.services.get_mut(&id) {
            Arc::make_mut(service).created = WallTime(i64::try_from(age).unwrap());
        }
    }
    with_services_of(snapshot, real_planner(&changed))
}

/// The verdicts of a plan, for the unchanged Services.
fn with_services_of(snapshot: &Snapshot, mut plan: Plan) -> Plan {
    for entry in &mut plan.services {
        entry.service = Arc::clone(&snapshot.services[&entry.service.id]);
        let held: Vec<IpAddr> = entry.service.addresses().collect();
        let keeps: Vec<IpAddr> = entry.verdict.addresses().collect();
        if entry.verdict.ours.is_ok() {
            let released = held.iter().copied().filter(|a| !keeps.contains(a));
            entry.verdict.released =
                released.map(|address| crate::Release { address, cause: crate::ReleaseCause::Other }).collect();
            for vip in &mut entry.verdict.vips {
                vip.is_new = !held.contains(&vip.address);
            }
        }
    }
    plan
}

/// Does not check which addresses other Services hold.
fn ignoring_other_services(snapshot: &Snapshot) -> Plan {
    let services = snapshot.services.values().flat_map(|service| {
        let mut alone = snapshot.clone();
        alone.services.retain(|id, _| *id == service.id);
        real_planner(&alone).services
    });
    Plan { services: services.collect(), ..Plan::default() }
}

/// A disabled or deleted Eip still allocates addresses.
fn ignoring_disabled_eips(snapshot: &Snapshot) -> Plan {
    let mut changed = snapshot.clone();
    for eip in changed.eips.values_mut() {
        let eip = Arc::make_mut(eip);
        (eip.disabled, eip.deleting) = (false, false);
    }
    with_services_of(snapshot, real_planner(&changed))
}

/// Chooses again in each plan, above the highest address so far: round-robin without keeping addresses.
fn choosing_again(snapshot: &Snapshot) -> Plan {
    let mut changed = snapshot.clone();
    let highest =
        snapshot.services.values().flat_map(|s| s.addresses().collect::<Vec<_>>()).filter(IpAddr::is_ipv4).max();
    for service in changed.services.values_mut() {
        let service = Arc::make_mut(service);
        (service.ingress, service.past.record.addresses) = Default::default();
    }
    if let Some(highest) = highest {
        let blocker = service("zz/blocker").with(|s| {
            s.opt_in = OptIn::Other;
            s.ingress.push(IngressAddress::Ip(highest));
        });
        changed.services.insert(blocker.id.clone(), Arc::new(blocker));
    }
    let mut plan = real_planner(&changed);
    plan.services.retain(|entry| entry.service.id.name.as_str() != "blocker");
    with_services_of(snapshot, plan)
}

/// Chooses the Eip again in each plan, as OpenELB does: an address stays only while its Eip would be chosen again.
fn choosing_the_eip_again(snapshot: &Snapshot) -> Plan {
    let mut changed = snapshot.clone();
    for service in changed.services.values_mut() {
        let service = Arc::make_mut(service);
        let is_offered = |a: &IpAddr| {
            let gives = |e: &&Arc<Eip>| {
                e.pool.contains(*a) && !e.disabled && !e.deleting && e.auto_assign && e.enforce_selectors != Some(true)
            };
            snapshot.eips.values().any(|e| gives(&e))
        };
        service.ingress.retain(|entry| matches!(entry, IngressAddress::Ip(a) if is_offered(a)));
        service.past.record.addresses.clear();
    }
    with_services_of(snapshot, real_planner(&changed))
}

fn without_reasons(snapshot: &Snapshot) -> Plan {
    let mut plan = real_planner(snapshot);
    for entry in &mut plan.services {
        entry.verdict.unmet.clear();
    }
    plan
}

/// Never allocates the last address of a pool.
fn without_the_last_address(snapshot: &Snapshot) -> Plan {
    let mut changed = snapshot.clone();
    for eip in changed.eips.values_mut() {
        let eip = Arc::make_mut(eip);
        if let Some(last) = eip.pool.last() {
            eip.pool = Pool::new(eip.pool.ranges(), &[AddressRange::single(last)]);
        }
    }
    with_services_of(snapshot, real_planner(&changed))
}

/// Ignores reservations.
fn without_reservations(snapshot: &Snapshot) -> Plan {
    changed_eips(snapshot, |eip| eip.reservations.clear())
}

/// No Service gets a reserved address, not even the Service of the reservation.
fn reserved_for_no_service(snapshot: &Snapshot) -> Plan {
    changed_eips(snapshot, |eip| eip.reservations.iter_mut().for_each(|r| r.reservee = Reservee::Unreadable))
}

fn without_quotas(snapshot: &Snapshot) -> Plan {
    changed_eips(snapshot, |eip| eip.addresses_per_namespace = None)
}

fn changed_eips(snapshot: &Snapshot, change: fn(&mut Eip)) -> Plan {
    let mut changed = snapshot.clone();
    changed.eips.values_mut().for_each(|eip| change(Arc::make_mut(eip)));
    with_services_of(snapshot, real_planner(&changed))
}

/// Gives each Service so many more addresses.
fn adding_addresses(snapshot: &Snapshot, count: u8) -> Plan {
    let mut plan = planned(snapshot);
    for entry in &mut plan.services {
        let Some(first) = entry.verdict.vips.first().cloned() else { continue };
        entry
            .verdict
            .vips
            .extend((0..count).map(|last| crate::Vip { address: [10, 0, 9, last].into(), ..first.clone() }));
    }
    plan
}

/// Shows an ignored request before each other problem.
fn with_another_order_of_notes(snapshot: &Snapshot) -> Plan {
    let mut plan = planned(snapshot);
    for entry in &mut plan.services {
        entry.verdict.notes.insert(0, RefusalCause::CalicoRequest { address: ip("10.0.9.9") });
    }
    plan
}

#[test]
fn each_property_finds_a_broken_planner() {
    assert!(finds_broken(order_of_values_does_not_matter, by_address_in_memory), "1");
    assert!(finds_broken(sharing_follows_the_rules, ignoring_other_services), "2");
    assert!(finds_broken(new_addresses_are_in_an_eip, ignoring_disabled_eips), "3");
    assert!(finds_broken(next_plan_changes_nothing, choosing_again), "4");
    assert!(finds_broken(other_services_do_not_move, choosing_again), "5");
    assert!(finds_broken(eips_do_not_move_addresses, choosing_the_eip_again), "6");
    assert!(finds_broken(each_refusal_has_a_reason, without_reasons), "7");
    assert!(finds_broken(full_eip_has_no_free_address, without_the_last_address), "8");
    assert!(finds_broken(reservations_are_kept, without_reservations), "9");
    assert!(finds_broken(reserved_address_goes_to_its_service, reserved_for_no_service), "10");
    assert!(finds_broken(quotas_are_kept, without_quotas), "11");
    assert!(finds_broken(no_second_address_is_allocated, |snapshot| adding_addresses(snapshot, 1)), "12");
    assert!(finds_broken(each_vip_is_recorded, |snapshot| adding_addresses(snapshot, 8)), "13");
    assert!(finds_broken(stored_facts_are_true, with_another_order_of_notes), "14");
}
