//! Properties for random claims at random times. Each property is also shown to find a broken version.

use ironlb_model::{IngressAddress, IpFamily};
use proptest::prelude::*;
use proptest::test_runner::Config;

use super::*;
use crate::verdict::ServiceVerdict;
use crate::verdict::Vip;

/// The real planner, or a broken one.
type Planner = fn(&Snapshot, &Overlay) -> Plan;

/// A snapshot whose Eips have random settings for conflicts, and random claims of hosts outside the cluster.
fn any_cluster() -> impl Strategy<Value = (Snapshot, Overlay)> {
    let address = prop_oneof![
        3 => (1_u8..7).prop_map(|n| IpAddr::from([10, 0, 0, n])),
        1 => (1_u16..4).prop_map(|n| IpAddr::from([0xfd00, 0, 0, 0, 0, 0, 0, n])),
    ];
    let detections = prop::collection::vec(0_u8..5, 3);
    (any_snapshot(), detections, prop::collection::btree_set(address, 0..5)).prop_map(
        |(mut snapshot, detections, claimed)| {
            for (eip, detection) in snapshot.eips.values_mut().zip(detections) {
                Arc::make_mut(eip).conflict_detection = match detection {
                    0 => ConflictDetection::Warn,
                    1 => ConflictDetection::Disabled,
                    _ => ConflictDetection::Enforce,
                };
            }
            let claimed = claimed.into_iter().map(|address| (address, claim("n1"))).collect();
            (snapshot, Overlay { conflicts: claimed, ..Overlay::default() })
        },
    )
}

/// 1. If the Eip enforces it, a Service gets a claimed address only if it had the address before, or if it requests
///    the address and has none of that family.
fn no_new_service_gets_a_claimed_address(
    planner: Planner,
    snapshot: &Snapshot,
    overlay: &Overlay,
) -> Result<(), String> {
    for entry in planner(snapshot, overlay).services {
        let service = &entry.service;
        for Vip { address, .. } in entry.verdict.vips.iter().filter(|vip| vip.is_new) {
            let mut eips = snapshot.eips.values().filter(|eip| eip.spans(*address));
            let enforces =
                eips.clone().count() > 0 && eips.all(|eip| eip.conflict_detection == ConflictDetection::Enforce);
            let had_it = service.past.record.allocated().any(|recorded| recorded == *address)
                || service.addresses().any(|held| held == *address);
            let mut own = service.addresses().chain(service.past.record.all());
            let takes_over = service.requested.contains(address) && own.all(|one| one.is_ipv4() != address.is_ipv4());
            if enforces && !had_it && !takes_over && overlay.conflicts.contains_key(address) {
                return Err(format!("{} got {address}, which a host outside the cluster claims", service.id));
            }
        }
    }
    Ok(())
}

/// 2. No claim takes an address from a Service that keeps it without the claim, unless its user asks for another one.
///    A claim that refuses one Service can leave room in a quota for that request.
fn no_service_loses_an_address(planner: Planner, snapshot: &Snapshot, overlay: &Overlay) -> Result<(), String> {
    let with_claims = planner(snapshot, overlay);
    for ServiceVerdict { service, verdict } in planned(snapshot).services {
        let vips = with_claims.verdict(&service.id).map_or(&[][..], |verdict| &verdict.vips);
        for Vip { address, .. } in verdict.vips.iter().filter(|vip| !vip.is_new) {
            let is_kept = vips.iter().any(|vip| !vip.is_new && vip.address == *address);
            let is_moved_by_user = vips.iter().any(|vip| is_requested_move(snapshot, &service, *address, vip));
            check(is_kept || is_moved_by_user, || format!("{} lost {address}", service.id))?;
        }
    }
    Ok(())
}

/// True if `new` replaces `old` because the Service requests this address, or names an Eip that does not have `old`.
fn is_requested_move(snapshot: &Snapshot, service: &Service, old: IpAddr, new: &Vip) -> bool {
    let replaces = new.is_new && new.address != old && IpFamily::of(new.address) == IpFamily::of(old);
    let named = service.wanted_eip.as_ref().and_then(|name| snapshot.eips.get(name));
    let changes_eip = named.is_some_and(|eip| eip.spans(new.address) && !eip.spans(old));
    replaces && (service.requested.contains(&new.address) || changes_eip)
}

#[test]
fn claim_can_leave_quota_for_a_move_that_a_user_requests() {
    let eips = [two(ConflictDetection::Enforce).quota(1), eip("b", "10.0.0.5-10.0.0.6")];
    let older = service("n/a").requested(&["10.0.0.1"]).holds(&["10.0.0.6"]);
    let holder = || service("n/b").created(1).holds(&["10.0.0.5"]).with(|s| s.past.record = record(&["10.0.0.5"]));
    let overlay = claimed(&["10.0.0.1"]);
    for mover in [holder().requested(&["10.0.0.2"]), holder().eip("a")] {
        let snapshot = snapshot(&eips, &[older.clone(), mover]);
        assert_eq!(vips(&planned(&snapshot), "n/b"), ips(&["10.0.0.5"]));
        assert_eq!(vips(&plan(&snapshot, &overlay), "n/b"), ips(&["10.0.0.2"]));
        assert_eq!(no_service_loses_an_address(plan, &snapshot, &overlay), Ok(()));
    }
}

/// 3. Each Service without an address has a reason.
fn each_refusal_has_a_reason(planner: Planner, snapshot: &Snapshot, overlay: &Overlay) -> Result<(), String> {
    for entry in planner(snapshot, overlay).services {
        let (service, verdict) = (&entry.service, &entry.verdict);
        let has = |family: &IpFamily| verdict.addresses().any(|a| IpFamily::of(a) == *family);
        let lacks = verdict.ours.is_ok() && !crate::wanted_families(service).iter().all(has);
        if lacks && verdict.unmet.is_empty() && verdict.notes.is_empty() {
            return Err(format!("{} lacks an address and has no reason", service.id));
        }
    }
    Ok(())
}

fn without_claims(snapshot: &Snapshot, _: &Overlay) -> Plan {
    plan(snapshot, &Overlay::default())
}

/// Broken: a Service with a claimed address gets another one.
fn moving_holders(snapshot: &Snapshot, overlay: &Overlay) -> Plan {
    let mut changed = snapshot.clone();
    for service in changed.services.values_mut() {
        let is_in_conflict =
            |entry: &IngressAddress| matches!(entry, IngressAddress::Ip(a) if overlay.conflicts.contains_key(a));
        Arc::make_mut(service).ingress.retain(|entry| !is_in_conflict(entry));
    }
    plan(&changed, overlay)
}

fn without_reasons(snapshot: &Snapshot, overlay: &Overlay) -> Plan {
    let mut plan = plan(snapshot, overlay);
    for entry in &mut plan.services {
        entry.verdict.unmet.retain(|reason| variant(reason) != "InConflict");
    }
    plan
}

type Property = fn(Planner, &Snapshot, &Overlay) -> Result<(), String>;

#[test]
fn each_property_finds_a_broken_planner() {
    let is_seen = |property: Property, broken: Planner| {
        finds(2000, any_cluster(), |(snapshot, overlay)| property(broken, &snapshot, &overlay).is_err())
    };
    assert!(is_seen(no_new_service_gets_a_claimed_address, without_claims), "1");
    assert!(is_seen(no_service_loses_an_address, moving_holders), "2");
    assert!(is_seen(each_refusal_has_a_reason, without_reasons), "3");
}

// --- over time ---

/// One step: seconds pass, and then the report lists each of two addresses or not, with a new time or the old one.
type ReportStep = (u64, [Option<bool>; 2]);

/// The real memory of claims, or a broken one.
type Observe = fn(&mut ConflictMemory, &Snapshot, Timestamp) -> BTreeMap<IpAddr, AddressConflict>;

fn correct(conflicts: &mut ConflictMemory, snapshot: &Snapshot, now: Timestamp) -> BTreeMap<IpAddr, AddressConflict> {
    conflicts.observe(snapshot, LIFETIME, now)
}

/// Broken: claims still count after the speaker has corrected its report.
fn uncorrected(
    conflicts: &mut ConflictMemory,
    snapshot: &Snapshot,
    now: Timestamp,
) -> BTreeMap<IpAddr, AddressConflict> {
    let before =
        by_address(conflicts.heard.iter().filter(|(_, last)| last.seen_at + LIFETIME > now).map(|(heard, _)| heard));
    before.into_iter().chain(conflicts.observe(snapshot, LIFETIME, now)).collect()
}

/// Broken: reported claims count for ever.
fn never_ending(
    conflicts: &mut ConflictMemory,
    snapshot: &Snapshot,
    now: Timestamp,
) -> BTreeMap<IpAddr, AddressConflict> {
    let mut claims = conflicts.observe(snapshot, LIFETIME, now);
    claims.extend(by_address(reported(snapshot).keys()));
    claims
}

/// 4. A claim counts while it is listed, for a minute after its last new time, and the controller wakes at its end.
fn claim_lasts_a_minute(observe: Observe, steps: &[ReportStep]) -> Result<(), String> {
    let addresses = ["10.0.0.1", "10.0.0.2"];
    let mut snapshot = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[]);
    let mut conflicts = ConflictMemory::default();
    let mut heard: [Option<u64>; 2] = [None, None];
    let (mut times, mut now) = ([0_i64; 2], 100);
    for (pause, listed) in steps {
        now += pause;
        let mut lines = Vec::new();
        for (n, listed) in listed.iter().enumerate() {
            let Some(is_new) = listed else { continue };
            // A claim that was never listed, or that is listed again after it was forgotten, is new at any time.
            let is_new = *is_new || heard[n].is_none();
            if is_new {
                times[n] += 1;
                heard[n] = Some(now);
            }
            lines.push((addresses[n], 0xee, times[n]));
        }
        report_conflicts(&mut snapshot, "n1", &lines);
        let claims = observe(&mut conflicts, &snapshot, seconds(now));
        for (n, address) in addresses.iter().enumerate() {
            heard[n] = heard[n].filter(|_| listed[n].is_some());
            let want = heard[n].is_some_and(|at| at + 60 > now);
            if claims.contains_key(&ip(address)) != want {
                return Err(format!("at {now} {address} is{} claimed", if want { " not" } else { "" }));
            }
        }
        let end = heard.iter().flatten().map(|at| at + 60).filter(|end| *end > now).min();
        if conflicts.first_end(LIFETIME, seconds(now)) != end.map(seconds) {
            return Err(format!("at {now} the end should be at {end:?}"));
        }
    }
    Ok(())
}

fn any_steps() -> impl Strategy<Value = Vec<ReportStep>> {
    let listed = || prop::option::weighted(0.7, any::<bool>());
    prop::collection::vec((0_u64..90, [listed(), listed()]), 1..12)
}

#[test]
fn time_property_finds_broken_memories() {
    for (what, broken) in [("uncorrected", uncorrected as Observe), ("never ending", never_ending)] {
        assert!(finds(500, any_steps(), |steps| claim_lasts_a_minute(broken, &steps).is_err()), "{what}");
    }
}

proptest! {
    #![proptest_config(Config { cases: 256, failure_persistence: None, ..Config::default() })]

    #[test]
    fn every_plan_with_claims_keeps_the_rules((snapshot, overlay) in any_cluster()) {
        prop_assert_eq!(no_new_service_gets_a_claimed_address(plan, &snapshot, &overlay), Ok(()));
        prop_assert_eq!(no_service_loses_an_address(plan, &snapshot, &overlay), Ok(()));
        prop_assert_eq!(each_refusal_has_a_reason(plan, &snapshot, &overlay), Ok(()));
    }

    #[test]
    fn claims_follow_the_reports(steps in any_steps()) {
        prop_assert_eq!(claim_lasts_a_minute(correct, &steps), Ok(()));
    }
}
