//! A host outside the cluster uses an address of an Eip: what the controller reports, and when the conflict ends.

use std::sync::Arc;

use ironlb_ipam::AddressConflict;
use ironlb_model::{ConflictDetection, Eip, EipName, ServiceId, Snapshot};

use crate::testing::*;
use crate::{Action, Memory, Step};
use ironlb_diagnose::explain;

/// An Eip with two addresses.
fn two(detection: ConflictDetection) -> Eip {
    eip("a", "10.0.0.1-10.0.0.2").default_eip().with(|e| e.conflict_detection = detection)
}

/// The last step at this time, after which no write is left, and all Events until then.
fn settle(snapshot: &mut Snapshot, memory: &mut Memory, at: u64) -> (Step, Vec<String>) {
    let mut steps = crate::testing::settle(snapshot, memory, seconds(at));
    let messages = steps.iter().flat_map(|step| &step.actions).filter_map(|planned| match &planned.action {
        Action::Emit(event) => Some(format!("{} {}", event.reason, event.object)),
        _ => None,
    });
    let events = messages.collect();
    (steps.pop().expect("there is a last one"), events)
}

#[test]
fn conflict_causes_one_event_and_ends_by_itself() {
    let mut snapshot = snapshot(&[two(ConflictDetection::Enforce)], &[service("n/a")]);
    let mut memory = memory();
    settle(&mut snapshot, &mut memory, 1);
    // A node has announced the address, so the Service keeps it.
    remove_address_marks(Arc::make_mut(snapshot.services.get_mut(&ServiceId::new("n", "a")).unwrap()));

    report_conflicts(&mut snapshot, "n1", &[("10.0.0.1", 0xee, 7)]);
    let (rest, events) = settle(&mut snapshot, &mut memory, 100);
    assert_eq!(events, ["AddressConflict Eip a"]);
    assert_eq!(rest.next_wake, Some(seconds(160)));
    let shows = |snapshot: &Snapshot| {
        snapshot.eips[&EipName::from("a")].status.conditions.iter().any(|c| c.kind == "AddressConflict")
    };
    assert!(shows(&snapshot));

    // The nodes hear the host again and again: the controller writes nothing and sends no Event.
    for heard in 8..20 {
        report_conflicts(&mut snapshot, "n1", &[("10.0.0.1", 0xee, heard)]);
        let (_, events) = settle(&mut snapshot, &mut memory, 100 + u64::try_from(heard).unwrap());
        assert_eq!(events, [""; 0]);
    }

    // The address moves to another node, and that node hears the host too.
    report_conflicts(&mut snapshot, "n0", &[("10.0.0.1", 0xee, 19)]);
    assert_eq!(settle(&mut snapshot, &mut memory, 119).1, [""; 0]);

    // A new leader, or a restarted controller, does not send the Event again.
    memory = crate::testing::memory();
    assert_eq!(settle(&mut snapshot, &mut memory, 120).1, [""; 0]);

    // The holder is deleted, and a Service with another address requests this one. It moves only after the host was
    // silent for a minute.
    snapshot.services = Default::default();
    snapshot
        .services
        .insert(ServiceId::new("n", "b"), Arc::new(service("n/b").holds(&["10.0.0.2"]).requested(&["10.0.0.1"])));
    settle(&mut snapshot, &mut memory, 130);
    let (rest, _) = settle(&mut snapshot, &mut memory, 131);
    assert_eq!(reasons(&rest.plan, "n/b"), ["AddressConflict"]);
    assert_eq!(rest.next_wake, Some(seconds(180)));

    let (rest, events) = settle(&mut snapshot, &mut memory, 180);
    assert_eq!(vips(&rest.plan, "n/b"), ips(&["10.0.0.1"]));
    assert!(!shows(&snapshot));
    assert!(events.iter().all(|event| !event.starts_with("AddressConflict")), "{events:?}");
}

#[test]
fn service_does_not_get_a_claimed_address_again() {
    let mut snapshot = snapshot(&[two(ConflictDetection::Enforce)], &[service("n/a")]);
    let mut memory = memory();
    settle(&mut snapshot, &mut memory, 1);
    snapshot.services = Default::default();
    report_conflicts(&mut snapshot, "n1", &[("10.0.0.1", 0xee, 7)]);
    settle(&mut snapshot, &mut memory, 2);
    snapshot.services.insert(ServiceId::new("n", "a"), Arc::new(service("n/a")));
    let (rest, _) = settle(&mut snapshot, &mut memory, 3);
    assert_eq!(vips(&rest.plan, "n/a"), ips(&["10.0.0.2"]));
}

#[test]
fn explain_shows_conflicts_from_reports_and_conditions() {
    let holder = service("n/a").requested(&["10.0.0.1"]);
    let mut snapshot = snapshot(&[two(ConflictDetection::Enforce)], &[holder, service("n/b").created(1)]);
    let mut memory = memory();
    settle(&mut snapshot, &mut memory, 1);
    let conflict_of = |snapshot: &Snapshot, id: &str| {
        let explanation = explain(snapshot, &ServiceId::parse(id).unwrap()).unwrap();
        explanation.vips[0].conflict.clone()
    };
    report_conflicts(&mut snapshot, "n1", &[("10.0.0.1", 0xee, 7)]);
    assert_eq!(conflict_of(&snapshot, "n/a"), None, "the controller has not written the condition");
    settle(&mut snapshot, &mut memory, 2);
    assert_eq!(conflict_of(&snapshot, "n/a"), Some(AddressConflict { mac: mac(0xee), node: "n1".into() }));
    assert_eq!(conflict_of(&snapshot, "n/b"), None);
    let requested = service("n/c").created(2).requested(&["10.0.0.1"]).ports(&[443]);
    snapshot.services.insert(ServiceId::new("n", "c"), Arc::new(requested));
    let explanation = explain(&snapshot, &ServiceId::new("n", "c")).unwrap();
    assert_eq!(explanation.verdict.unmet[0].reason().name(), "AddressConflict");
}
