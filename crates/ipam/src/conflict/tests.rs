//! An address that a host outside the cluster claims: which Services do not get it, and for how long.

use std::sync::Arc;

use ironlb_model::{ConflictDetection, Eip, FamilyPolicy, Service, ServiceId};

use super::*;
use crate::testing::*;
use crate::{Overlay, Plan, RefusalCause, plan};

mod properties;

fn claim(node: &str) -> AddressConflict {
    AddressConflict { mac: mac(0xee), node: node.into() }
}

/// An overlay in which a host outside the cluster claims these addresses.
fn claimed(addresses: &[&str]) -> Overlay {
    Overlay { conflicts: ips(addresses).into_iter().map(|a| (a, claim("n1"))).collect(), ..Overlay::default() }
}

const LIFETIME: Duration = Duration::from_secs(60);

#[test]
fn claim_counts_for_a_minute_after_it_was_last_heard() {
    let mut snapshot = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[]);
    let mut conflicts = ConflictMemory::default();
    let active = |conflicts: &mut ConflictMemory, snapshot: &Snapshot, now| {
        conflicts.observe(snapshot, LIFETIME, now).into_keys().collect::<Vec<_>>()
    };
    assert_eq!(active(&mut conflicts, &snapshot, seconds(1)), ips(&[]));
    assert_eq!(conflicts.first_end(LIFETIME, seconds(1)), None);

    // The time in the report comes from the clock of another machine, which may be wrong by a year. Only a change of
    // the time matters.
    report_conflicts(&mut snapshot, "n1", &[("10.0.0.1", 0xee, 31_000_000)]);
    assert_eq!(active(&mut conflicts, &snapshot, seconds(10)), ips(&["10.0.0.1"]));
    assert_eq!(conflicts.first_end(LIFETIME, seconds(10)), Some(seconds(70)));
    assert_eq!(active(&mut conflicts, &snapshot, seconds(69)), ips(&["10.0.0.1"]));

    report_conflicts(&mut snapshot, "n1", &[("10.0.0.1", 0xee, 31_000_003)]);
    assert_eq!(active(&mut conflicts, &snapshot, seconds(69)), ips(&["10.0.0.1"]));
    assert_eq!(conflicts.first_end(LIFETIME, seconds(69)), Some(seconds(129)));
    assert_eq!(
        active(&mut conflicts, &snapshot, seconds(129)),
        ips(&[]),
        "the report still lists the claim, but with no new time"
    );
    assert_eq!(conflicts.first_end(LIFETIME, seconds(129)), None);
    assert_eq!(active(&mut conflicts, &snapshot, seconds(500)), ips(&[]));
    assert_eq!(conflicts.first_end(LIFETIME, seconds(500)), None);

    report_conflicts(&mut snapshot, "n1", &[("10.0.0.1", 0xee, 31_000_900)]);
    assert_eq!(active(&mut conflicts, &snapshot, seconds(501)), ips(&["10.0.0.1"]));
    assert_eq!(conflicts.first_end(LIFETIME, seconds(501)), Some(seconds(561)));

    // The speaker corrects a false write.
    report_conflicts(&mut snapshot, "n1", &[]);
    assert_eq!(active(&mut conflicts, &snapshot, seconds(502)), ips(&[]));
    assert_eq!(conflicts.first_end(LIFETIME, seconds(502)), None);
}

#[test]
fn long_quarantine_outlasts_the_report_unless_the_speaker_corrects_it() {
    struct Row {
        listed_for: u64,
        counts_after: bool,
    }

    for Row { listed_for, counts_after } in
        [Row { listed_for: 10, counts_after: false }, Row { listed_for: 299, counts_after: true }]
    {
        let mut snapshot = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[]);
        let (mut conflicts, hour) = (ConflictMemory::default(), Duration::from_secs(3600));
        report_conflicts(&mut snapshot, "n1", &[("10.0.0.1", 0xee, 7)]);
        conflicts.observe(&snapshot, hour, seconds(0));

        report_conflicts(&mut snapshot, "n1", &[]);
        let counts = [listed_for, 3599, 3600].map(|now| !conflicts.observe(&snapshot, hour, seconds(now)).is_empty());

        assert_eq!(counts, [counts_after, counts_after, false], "listed for {listed_for} s");
    }
}

#[test]
fn a_full_list_ends_no_conflict_on_the_address_of_a_service() {
    struct Row {
        name: &'static str,
        dropped: usize,
        now: u64,
        stays: bool,
    }

    let addresses: Vec<String> = (1..=MAX_CONFLICTS + 2).map(|n| format!("10.0.0.{n}")).collect();
    let all: Vec<_> = addresses.iter().map(|address| (address.as_str(), 0xee, 7)).collect();
    for Row { name, dropped, now, stays } in [
        Row { name: "a full list", dropped: 2, now: 1, stays: true },
        Row { name: "a list with room", dropped: 3, now: 1, stays: false },
        Row { name: "not heard again", dropped: 2, now: 60, stays: false },
    ] {
        let mut snapshot = snapshot(&[eip("a", "10.0.0.0/24")], &[service("n/s").holds(&["10.0.0.1"])]);
        let mut conflicts = ConflictMemory::default();
        report_conflicts(&mut snapshot, "n1", &all[..MAX_CONFLICTS]);
        conflicts.observe(&snapshot, LIFETIME, seconds(0));

        report_conflicts(&mut snapshot, "n1", &all[dropped..]);
        let found = conflicts.observe(&snapshot, LIFETIME, seconds(now));
        assert_eq!(found.contains_key(&ip("10.0.0.1")), stays, "{name}");
        assert!(!found.contains_key(&ip("10.0.0.2")), "{name}: a node cannot block more free addresses than it lists");
    }
}

#[test]
fn expired_claim_of_one_node_does_not_end_the_claim_that_another_node_has_dropped() {
    let addresses: Vec<String> = (1..=MAX_CONFLICTS + 1).map(|n| format!("10.0.0.{n}")).collect();
    let all: Vec<_> = addresses.iter().map(|address| (address.as_str(), 0xee, 7)).collect();
    let mut snapshot = snapshot(&[eip("a", "10.0.0.0/24")], &[service("n/s").holds(&["10.0.0.1"])]);
    let mut conflicts = ConflictMemory::default();
    for (node, at) in [("n1", 0), ("n2", 50)] {
        report_conflicts(&mut snapshot, node, &all[..MAX_CONFLICTS]);
        conflicts.observe(&snapshot, LIFETIME, seconds(at));
    }

    report_conflicts(&mut snapshot, "n2", &all[1..]);

    assert!(conflicts.observe(&snapshot, LIFETIME, seconds(61)).contains_key(&ip("10.0.0.1")));
}

#[test]
fn only_hosts_outside_the_cluster_cause_conflicts() {
    let mut snapshot = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[]);
    report_conflicts(&mut snapshot, "n1", &[("10.0.0.1", 1, 5), ("10.0.0.2", 2, 5), ("10.0.0.3", 3, 5)]);
    report_conflicts(&mut snapshot, "n2", &[("10.0.0.2", 2, 5), ("10.0.0.4", 4, 5)]);
    report_conflicts(&mut snapshot, "gone", &[("10.0.0.5", 5, 5)]);
    snapshot.nodes.remove(&NodeName::from("gone"));
    Arc::make_mut(snapshot.speakers.get_mut(&NodeName::from("n2")).unwrap()).macs = vec![mac(1)];
    let claims = ConflictMemory::default().observe(&snapshot, LIFETIME, seconds(1));
    let found: Vec<String> = claims.iter().map(|(a, c)| format!("{a} {} {}", c.mac, c.node)).collect();
    assert_eq!(
        found,
        ["10.0.0.2 02:00:00:00:00:02 n1", "10.0.0.3 02:00:00:00:00:03 n1", "10.0.0.4 02:00:00:00:00:04 n2"],
        "the first MAC address is a node's, the last report is of a deleted node, and two nodes hear the second host"
    );
}

/// An Eip with two addresses. A host outside the cluster claims the first.
fn two(detection: ConflictDetection) -> Eip {
    eip("a", "10.0.0.1-10.0.0.2").default_eip().with(|e| e.conflict_detection = detection)
}

/// Name, setting of the Eip, Services, the addresses that n/b then has, and its reasons.
type Row = (&'static str, ConflictDetection, Vec<Service>, &'static [&'static str], &'static [&'static str]);

#[test]
fn no_new_service_gets_a_claimed_address_if_the_eip_enforces_that() {
    use ConflictDetection::{Disabled, Enforce, Warn};
    let wants = || service("n/b").requested(&["10.0.0.1"]);
    let lost = || service("n/b").with(|s| s.past.record = record(&["10.0.0.1"]));
    let holder = || service("n/a").holds(&["10.0.0.1"]).ports(&[443]);
    let moving = || wants().with(|s| s.past.record = record(&["10.0.0.2"]));
    let rows: [Row; 11] = [
        ("any address", Enforce, vec![service("n/b")], &["10.0.0.2"], &[]),
        ("any address, warned", Warn, vec![service("n/b")], &["10.0.0.1"], &[]),
        ("any address, off", Disabled, vec![service("n/b")], &["10.0.0.1"], &[]),
        ("a request", Enforce, vec![wants()], &["10.0.0.1"], &[]),
        ("a request after a lost status", Enforce, vec![moving()], &["10.0.0.2"], &["InConflict"]),
        (
            "the sharing key of its holder",
            Enforce,
            vec![holder().key("k"), service("n/b").key("k")],
            &["10.0.0.2"],
            &[],
        ),
        ("a request, warned", Warn, vec![wants()], &["10.0.0.1"], &[]),
        ("a request to share", Enforce, vec![holder(), wants()], &[], &["InConflict"]),
        ("its holder", Enforce, vec![service("n/b").holds(&["10.0.0.1"])], &["10.0.0.1"], &["HeldInConflict"]),
        ("its holder, after its status was lost", Enforce, vec![lost()], &["10.0.0.1"], &[]),
        ("the same, with a request for it", Enforce, vec![lost().requested(&["10.0.0.1"])], &["10.0.0.1"], &[]),
    ];

    for (what, detection, services, held, want_reasons) in rows {
        let plan = plan(&snapshot(&[two(detection)], &services), &claimed(&["10.0.0.1"]));

        assert_eq!(vips(&plan, "n/b"), ips(held), "{what}");
        assert_eq!(reasons(&plan, "n/b"), want_reasons, "{what}");
    }
}

#[test]
fn request_for_a_claimed_address_waits_while_a_node_answers_for_its_last_holder() {
    let mut site = snapshot(&[two(ConflictDetection::Enforce)], &[service("n/b").requested(&["10.0.0.1"])]);
    add_speaker(&mut site, "n1", &[("10.0.0.1", "eth0")], &[]);

    let plan = plan(&site, &claimed(&["10.0.0.1"]));

    assert_eq!(reasons(&plan, "n/b"), ["InConflict"]);
}

#[test]
fn only_an_address_that_was_never_announced_is_replaced() {
    use ConflictDetection::{Enforce, Warn};
    let new = || service("n/b").holds(&["10.0.0.1"]).with(mark_unannounced);
    let forged = service("n/b").holds(&["10.0.0.1"]).with(|s| s.past.record.unannounced = ips(&["10.0.0.1"]));
    let listed = || new().with(|s| s.external_ips = ips(&["10.0.0.1"]));

    for (what, detection, service, held) in [
        ("new", Enforce, new(), "10.0.0.2"),
        ("new, warned", Warn, new(), "10.0.0.1"),
        ("announced", Enforce, service("n/b").holds(&["10.0.0.1"]), "10.0.0.1"),
        ("requested", Enforce, new().requested(&["10.0.0.1"]), "10.0.0.1"),
        ("in externalIPs", Enforce, listed(), "10.0.0.1"),
        ("new only by its record", Enforce, forged, "10.0.0.1"),
    ] {
        let plan = plan(&snapshot(&[two(detection)], std::slice::from_ref(&service)), &claimed(&["10.0.0.1"]));

        assert_eq!(vips(&plan, "n/b"), ips(&[held]), "{what}");
    }

    // The user reads the same about both kinds of request.
    let [by_entry, by_annotation] = [listed(), new().requested(&["10.0.0.1"])].map(|service| {
        let plan = plan(&snapshot(&[two(Enforce)], &[service]), &claimed(&["10.0.0.1"]));
        let verdict = plan.verdict(&ServiceId::new("n", "b")).unwrap();
        (verdict.unmet.clone(), verdict.notes.clone(), verdict.advice.clone())
    });
    assert_eq!(by_entry, by_annotation);

    // The report of the node is newer than the Service.
    let mut snapshot = snapshot(&[two(Enforce)], &[new()]);
    add_speaker(&mut snapshot, "n1", &[("10.0.0.1", "eth0")], &[]);
    assert_eq!(vips(&plan(&snapshot, &claimed(&["10.0.0.1"])), "n/b"), ips(&["10.0.0.1"]));
}

#[test]
fn refused_request_moves_no_service_and_names_the_host() {
    let snapshot =
        snapshot(&[two(ConflictDetection::Enforce)], &[service("n/b").holds(&["10.0.0.2"]).requested(&["10.0.0.1"])]);
    let plan = plan(&snapshot, &claimed(&["10.0.0.1"]));
    assert_eq!(vips(&plan, "n/b"), ips(&["10.0.0.2"]));
    let said = message_of(&plan.verdict(&ServiceId::new("n", "b")).unwrap().unmet[0]);
    assert!(
        said.contains(
            "MAC address 02:00:00:00:00:ee uses the requested address 10.0.0.1 of Eip a, according to node n1"
        ),
        "{said}"
    );
}

#[test]
fn service_does_not_get_its_reserved_address_while_it_is_claimed() {
    let pool = two(ConflictDetection::Enforce).reserve("10.0.0.1", for_service("n/b"));
    let plan = plan(&snapshot(&[pool], &[service("n/b")]), &claimed(&["10.0.0.1"]));
    assert_eq!(vips(&plan, "n/b"), ips(&["10.0.0.2"]));
}

#[test]
fn message_of_a_full_eip_mentions_the_conflict() {
    let services = [service("n/a").holds(&["10.0.0.2"]), service("n/b")];
    let full = |overlay: &Overlay, services: &[Service]| {
        let plan = plan(&snapshot(&[two(ConflictDetection::Enforce)], services), overlay);
        match plan.verdict(&ServiceId::new("n", "b")).unwrap().unmet.as_slice() {
            [reason @ RefusalCause::EipFull { used: 2, total: 2, .. }] => message_of(reason),
            other => panic!("{other:?}"),
        }
    };

    let said = full(&claimed(&["10.0.0.1"]), &services);
    assert!(
        said.contains("2 of 2 in use in Eip a or used by a host outside the cluster (condition AddressConflict)"),
        "{said}"
    );
    assert!(said.contains("node n1"), "{said}");

    // A conflict about an address that a Service holds is not the reason why the Eip is full.
    let [a, b] = services;
    let said = full(&claimed(&["10.0.0.1"]), &[a, b, service("n/c").holds(&["10.0.0.1"])]);
    assert!(!said.contains("outside the cluster"), "{said}");
}

#[test]
fn second_family_does_not_get_a_claimed_address_either() {
    let pool = eip("a", "10.0.0.1, fd00::1-fd00::2").default_eip();
    let service = service("n/b").holds(&["10.0.0.1"]).dual(FamilyPolicy::PreferDualStack);
    let plan = plan(&snapshot(&[pool], &[service]), &claimed(&["10.0.0.1", "fd00::1"]));
    assert_eq!(vips(&plan, "n/b"), ips(&["10.0.0.1", "fd00::2"]));
}

/// Otherwise a host that keeps changing its MAC address would fill the memory of the controller.
#[test]
fn expired_conflict_is_forgotten_when_it_leaves_the_report() {
    let mut snapshot = snapshot(&[eip("a", "10.0.0.1")], &[]);
    let mut conflicts = ConflictMemory::default();
    report_conflicts(&mut snapshot, "n1", &[("10.0.0.1", 0xee, 7)]);
    conflicts.observe(&snapshot, LIFETIME, seconds(0));

    report_conflicts(&mut snapshot, "n1", &[]);
    conflicts.observe(&snapshot, LIFETIME, seconds(0) + CONFLICT_EXPIRY);

    assert_eq!(conflicts, ConflictMemory::default());
}
