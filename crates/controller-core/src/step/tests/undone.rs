//! Another controller undoes each write of the controller.

use std::sync::Arc;

use ironlb_model::{Eip, EipName, EipStatus, IngressAddress, Service, ServiceId, Snapshot};

use crate::testing::*;
use crate::{Action, Memory, Step};

fn the_service(now: &mut Snapshot) -> &mut Service {
    Arc::make_mut(now.services.get_mut(&ServiceId::new("n", "s")).unwrap())
}

fn the_eip(now: &mut Snapshot) -> &mut Eip {
    Arc::make_mut(now.eips.get_mut(&EipName::from("a")).unwrap())
}

fn served() -> (Snapshot, Memory) {
    let mut now = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[service("n/other"), service("n/s")]);
    let mut memory = memory();
    for at in [0, 10] {
        settle(&mut now, &mut memory, seconds(at));
    }
    (now, memory)
}

fn actions(steps: &[Step]) -> impl Iterator<Item = &Action> {
    steps.iter().flat_map(|step| &step.actions).map(|planned| &planned.action)
}

#[test]
fn no_object_is_rewritten_without_end() {
    type Undo = fn(&mut Snapshot);
    let rows: [(&str, Undo); 7] = [
        ("label and annotations", |now| remove_marks(the_service(now))),
        ("a fixed annotation", |now| the_service(now).past.record = record(&["10.0.0.7"])),
        ("addresses", |now| the_service(now).ingress.clear()),
        ("conditions", |now| the_service(now).edit_conditions(|all| all.clear())),
        ("the address of another Service", |now| {
            the_service(now).ingress =
                ["10.0.0.2", "10.0.0.1"].map(|a| IngressAddress::Ip(ip(a))).into_iter().collect();
        }),
        ("status of the Eip", |now| the_eip(now).status = EipStatus::default()),
        ("finalizer", |now| the_eip(now).has_openelb_finalizer = true),
    ];

    for (what, undo) in rows {
        let (mut now, mut memory) = served();

        let mut steps = Vec::new();
        for at in 100..3700 {
            undo(&mut now);
            steps
                .extend(settle(&mut now, &mut memory, seconds(at)).into_iter().filter(|step| !step.actions.is_empty()));
        }

        let writes = actions(&steps).filter(|action| !matches!(action, Action::Emit(_))).count();
        // The first 21 writes do not wait. Each change of an address also changes the conditions, and the status of the
        // Eip.
        assert!((22..98).contains(&writes), "{what}: {writes} writes in an hour");

        // After the other controller has stopped, one more write ends it.
        undo(&mut now);
        let wake = settle(&mut now, &mut memory, seconds(3700)).pop().unwrap().next_wake.expect(what);
        let steps = settle(&mut now, &mut memory, wake);
        assert!(actions(&steps).next().is_some(), "{what}");
        assert!(steps.last().unwrap().next_wake.is_none(), "{what}");
        assert_eq!(the_service(&mut now).addresses().collect::<Vec<_>>(), ips(&["10.0.0.2"]), "{what}");
    }
}

#[test]
fn status_that_is_cleared_during_each_rolling_update_is_restored_at_once() {
    let (mut now, mut memory) = served();
    for at in (100..115).chain(160..175) {
        the_service(&mut now).ingress.clear();
        settle(&mut now, &mut memory, seconds(at));
        assert_eq!(the_service(&mut now).addresses().collect::<Vec<_>>(), ips(&["10.0.0.2"]), "at {at}");
    }
}

#[test]
fn user_is_told_once_and_news_does_not_wait() {
    let (mut now, mut memory) = served();
    let mut steps = Vec::new();

    for at in 100..200 {
        remove_marks(the_service(&mut now));
        steps.extend(settle(&mut now, &mut memory, seconds(at)));
    }

    let told =
        actions(&steps).filter(|action| matches!(action, Action::Emit(event) if event.reason == "WritesReverted"));
    assert_eq!(told.count(), 1);
    assert_eq!(the_service(&mut now).eip_label, None);

    add_speaker(&mut now, "n1", &[("10.0.0.2", "eth0")], &[]);
    settle(&mut now, &mut memory, seconds(200));
    assert_eq!(the_service(&mut now).shown_condition(ironlb_model::ANNOUNCED).unwrap().reason, "Layer2");
}

#[test]
fn user_who_changes_the_type_back_and_forth_does_not_wait() {
    let (mut now, mut memory) = served();
    for at in 100..200 {
        let service = the_service(&mut now);
        service.is_load_balancer = at % 2 == 1;
        service.ingress.clear();
        settle(&mut now, &mut memory, seconds(at));
        assert_eq!(the_service(&mut now).addresses().count(), usize::from(at % 2 == 1), "at {at}");
    }
}

#[test]
fn recreated_service_does_not_wait_for_the_writes_to_its_predecessor() {
    let (mut now, mut memory) = served();
    for at in 100..122 {
        the_service(&mut now).ingress.clear();
        settle(&mut now, &mut memory, seconds(at));
    }
    assert!(!the_service(&mut now).has_address());

    let version = the_service(&mut now).version;
    *the_service(&mut now) = Service { uid: "another".to_owned(), version, ..service("n/s") };
    settle(&mut now, &mut memory, seconds(122));

    assert!(the_service(&mut now).has_address());
}

#[test]
fn record_and_finalizer_do_not_wait_for_the_report_of_the_next_owner() {
    type Undo = fn(&mut Service);
    let rows: [(&str, Undo); 2] = [("record", remove_marks), ("finalizer", |s| s.has_openelb_finalizer = true)];
    for (what, undo) in rows {
        let (mut now, mut memory) = served();
        add_speaker(&mut now, "n1", &[("10.0.0.2", "eth0")], &[]);
        settle(&mut now, &mut memory, seconds(20));

        undo(the_service(&mut now));
        add_speaker(&mut now, "n1", &[], &[]);
        settle(&mut now, &mut memory, seconds(21));

        assert_eq!(the_service(&mut now).past.record, record(&["10.0.0.2"]), "{what}");
        assert!(!the_service(&mut now).has_openelb_finalizer, "{what}");
    }
}

#[test]
fn each_wrong_field_in_the_status_of_an_eip_is_corrected() {
    type Undo = fn(&mut EipStatus);
    let rows: [(&str, Undo); 5] = [
        ("observedGeneration", |status| status.has_outdated_conditions = true),
        ("firstIP", |status| status.first_ip = None),
        ("lastIP", |status| status.last_ip = None),
        ("v4", |status| status.v4 = false),
        ("ready", |status| status.ready = false),
    ];
    for (field, undo) in rows {
        let (mut now, mut memory) = served();
        let correct = the_eip(&mut now).status.clone();

        undo(&mut the_eip(&mut now).status);
        settle(&mut now, &mut memory, seconds(20));

        assert_eq!(the_eip(&mut now).status, correct, "{field}");
    }
}
