use std::sync::Arc;

use ironlb_model::{Service, ServiceId};

use super::*;
use crate::testing::*;
use crate::{Action, Step, step};
use ironlb_model::ADDRESS_ASSIGNED;

/// One Service, one Eip, and the controller's memory.
struct TestCluster {
    snapshot: Snapshot,
    memory: Memory,
}

impl TestCluster {
    fn new() -> Self {
        let mut snapshot = snapshot(&[eip("a", "10.0.0.1-10.0.0.9").default_eip()], &[service("n/s")]);
        // The status of the Eip is already correct, so it needs no write.
        let text = eip::patch(&ironlb_diagnose::project_eips(&snapshot, &Overlay::default())[0])
            .expect("never written")
            .status;
        let eip = Arc::make_mut(snapshot.eips.get_mut(&EipName::from("a")).unwrap());
        (eip.status.pool_size, eip.status.v4, eip.status.ready) = (text.pool_size, text.v4, text.ready);
        (eip.status.first_ip, eip.status.last_ip) = (text.first_ip, text.last_ip);
        eip.status.conditions = text.conditions.into_iter().map(|c| c.condition).collect();
        Self { snapshot, memory: memory() }
    }

    fn step(&mut self, at: u64) -> Step {
        step(&self.snapshot, &mut self.memory, Timestamp::from_millis(at))
    }

    /// The id of the only patch of the Service in a step.
    fn patch(&mut self, at: u64) -> Option<ActionId> {
        let step = self.step(at);
        let mut ids = step.actions.iter().filter(|p| matches!(p.action, Action::PatchService(_))).map(|p| p.id);
        let id = ids.next();
        assert_eq!(ids.next(), None);
        id
    }

    /// The reasons of a step's Events.
    fn events(&mut self, at: u64) -> Vec<&'static str> {
        let reason = |p: &crate::Planned| match &p.action {
            Action::Emit(event) => Some(event.reason),
            _ => None,
        };
        self.step(at).actions.iter().filter_map(reason).collect()
    }

    fn answer(&mut self, id: ActionId, outcome: WriteOutcome, at: u64) {
        self.memory.on_written(Timestamp::from_millis(at), id, outcome);
    }

    fn show(&mut self, change: impl FnOnce(&mut Service)) {
        let one = self.snapshot.services.get_mut(&ServiceId::new("n", "s")).expect("there");
        change(Arc::make_mut(one));
    }
}

#[test]
fn write_in_flight_is_not_repeated() {
    let mut cluster = TestCluster::new();
    let id = cluster.patch(0).expect("an address");
    assert_eq!(cluster.patch(1), None, "no answer yet");
    cluster.answer(id, written(7), 2);
    assert_eq!(cluster.patch(3), None, "the watch has not shown it");
    cluster.show(|s| s.version = ResourceVersion(6));
    assert_eq!(cluster.patch(4), None, "only an older change");
    cluster.show(|s| s.version = ResourceVersion(7));
    assert!(
        cluster.patch(5).is_some(),
        "the watch has shown the write, and another controller emptied the status again"
    );
    cluster.answer(id, written(9), 6);
    assert_eq!(cluster.memory.in_flight().services().count(), 1, "a second outcome for one action is ignored");
}

#[test]
fn deleted_service_is_forgotten() {
    let mut cluster = TestCluster::new();
    let id = cluster.patch(0).expect("an address");
    cluster.snapshot.services = Default::default();
    assert_eq!(cluster.patch(1), None);
    cluster.answer(id, WriteOutcome::Gone, 2);
    assert_eq!(cluster.memory.in_flight().services().count(), 0);
    assert_eq!(cluster.memory.retries().count(), 0);

    let mut cluster = TestCluster::new();
    let id = cluster.patch(0).expect("an address");
    cluster.answer(id, written(7), 1);
    cluster.snapshot.services = Default::default();
    cluster.step(2);
    assert_eq!(cluster.memory.in_flight().services().count(), 0);
}

#[test]
fn refused_write_is_retried_with_back_off_and_one_event() {
    let mut cluster = TestCluster::new();
    let mut at = 0;
    let mut waits = Vec::new();
    let mut events = Vec::new();

    for _ in 0..12 {
        let id = cluster.patch(at).expect("due");
        cluster.answer(id, refused("denied by policy"), at);
        events.extend(cluster.events(at));
        let wake = cluster.step(at).next_wake.expect("a retry is due");
        assert_eq!(cluster.patch(at + 1), None);
        waits.push(wake.since(Timestamp::from_millis(at)));
        at = wake.as_nanos().div_ceil(1_000_000);
    }

    assert!(waits[0] >= Duration::from_millis(200), "{waits:?}");
    assert!(waits[0] <= Duration::from_millis(300), "{waits:?}");
    assert!(waits.is_sorted(), "{waits:?}");
    assert_eq!(waits[11], Duration::from_mins(1));
    assert_eq!(events, ["StatusNotWritten"], "one Event for equal messages");
    let (object, retry) = cluster.memory.retries().next().expect("counted");
    assert_eq!(object.to_string(), "Service n/s");
    assert_eq!(retry.attempts, 12);
    assert_eq!(retry.message, "denied by policy");

    let id = cluster.patch(at).expect("due");
    cluster.answer(id, refused("denied by another policy"), at);
    assert_eq!(cluster.events(at), ["StatusNotWritten"], "another message causes another Event");
    at += 60_000;
    let id = cluster.patch(at).expect("due");
    cluster.answer(id, written(9), at);
    assert_eq!(cluster.memory.retries().count(), 0);
}

#[test]
fn write_that_keeps_failing_is_reported_with_the_message_of_the_server() {
    let mut cluster = TestCluster::new();
    let mut reported = Vec::new();
    for at in (0..6).map(|attempt| attempt * 100_000) {
        let id = cluster.patch(at).expect("due");
        let failed = WriteOutcome::Unknown { message: "failed calling webhook (500)".to_owned() };
        reported.push(cluster.memory.on_written(Timestamp::from_millis(at), id, failed));
        cluster.memory.on_relisted(Timestamp::from_millis(at + 50_000));
        let events = cluster.memory.take_events();
        assert_eq!(events.iter().any(|event| event.message.contains("webhook")), at == 200_000, "{events:?}");
    }
    assert_eq!(reported, [false, false, true, false, false, false]);
}

/// In milliseconds. The first back-off lasts from 200 to 300 ms.
const CONFLICT_AT: u64 = 0;
const DURING_BACK_OFF: u64 = CONFLICT_AT + 1;
const AFTER_BACK_OFF: u64 = CONFLICT_AT + 400;

fn after_a_conflict() -> TestCluster {
    let mut cluster = TestCluster::new();
    let id = cluster.patch(CONFLICT_AT).expect("an address");
    cluster.answer(id, WriteOutcome::Conflict, CONFLICT_AT);
    cluster
}

#[test]
fn write_after_a_conflict_waits_only_for_the_new_version() {
    let mut cluster = after_a_conflict();
    assert_eq!(cluster.patch(DURING_BACK_OFF), None);

    cluster.show(|service| service.version = ResourceVersion(service.version.0 + 1));

    assert!(cluster.patch(DURING_BACK_OFF).is_some());
}

#[test]
fn write_after_a_conflict_is_retried_without_a_new_version() {
    let mut cluster = after_a_conflict();

    assert!(cluster.patch(AFTER_BACK_OFF).is_some());
}

#[test]
fn write_without_effect_is_followed_by_a_pause() {
    let mut cluster = TestCluster::new();
    let id = cluster.patch(0).expect("an address");
    cluster.answer(id, WriteOutcome::Unchanged { version: ResourceVersion(1) }, 1);
    assert_eq!(cluster.memory.in_flight().services().count(), 0, "no watch reports such a patch");
    assert_eq!(cluster.patch(2), None);
    assert!(cluster.events(3).is_empty());
}

#[test]
fn address_without_answer_is_taken_until_a_later_list() {
    let mut cluster = TestCluster::new();
    let id = cluster.patch(0).expect("an address");
    cluster.answer(id, no_answer(), 10_000);
    let step = cluster.step(10_001);
    assert_eq!(step.relist_after, Some(Timestamp::from_millis(14_000)), "one request time-out later");
    for begun_at in [9000, 13_999] {
        cluster.memory.on_relisted(Timestamp::from_millis(begun_at));
        assert_eq!(cluster.memory.in_flight().services().count(), 1, "a list begun at {begun_at} may be too early");
    }
    cluster.memory.on_relisted(Timestamp::from_millis(14_000));
    assert_eq!(cluster.memory.in_flight().services().count(), 0);
    assert!(cluster.patch(14_001).is_some());
}

#[test]
fn newer_version_ends_a_write_without_answer() {
    let mut cluster = TestCluster::new();
    let id = cluster.patch(0).expect("an address");
    cluster.answer(id, no_answer(), 1);
    cluster.show(|s| s.version = ResourceVersion(2));
    cluster.step(2);
    assert_eq!(cluster.memory.in_flight().services().count(), 0);
}

#[test]
fn write_without_answer_causes_its_event_when_the_watch_shows_it() {
    let mut cluster = TestCluster::new();
    let step = cluster.step(0);
    let patch = service_patches(&step).remove("n/s").expect("an address");
    cluster.answer(step.actions[0].id, no_answer(), 1);
    cluster.show(|s| {
        *s = patched(s, &patch, ironlb_model::WallTime(1));
        s.version = ResourceVersion(2);
    });
    assert!(cluster.events(2).contains(&"Assigned"));

    let mut cluster = TestCluster::new();
    let id = cluster.patch(0).expect("an address");
    cluster.answer(id, no_answer(), 1);
    cluster.show(|s| s.version = ResourceVersion(2));
    assert!(!cluster.events(2).contains(&"Assigned"), "the write did not succeed");
}

#[test]
fn write_without_answer_causes_its_event_after_the_term() {
    let mut cluster = TestCluster::new();
    let step = cluster.step(0);
    let patch = service_patches(&step).remove("n/s").expect("an address");
    cluster.answer(step.actions[0].id, no_answer(), 1);
    assert_eq!(cluster.memory.take_late_events(&cluster.snapshot), (Vec::new(), true));
    cluster.show(|s| {
        *s = patched(s, &patch, ironlb_model::WallTime(1));
        s.version = ResourceVersion(2);
    });
    let (events, is_waiting) = cluster.memory.take_late_events(&cluster.snapshot);
    assert!(events.iter().any(|event| event.reason == "Assigned"), "{events:?}");
    assert!(!is_waiting, "{events:?}");
}

#[test]
fn eip_gets_its_event_once_whether_the_write_without_answer_or_its_retry_succeeds() {
    for is_retried in [false, true] {
        let mut pool = eip("a", "10.0.0.1-10.0.0.9");
        pool.status.first_ip = Some("10.0.0.1".to_owned());
        let mut cluster = TestCluster { snapshot: snapshot(&[pool], &[]), memory: memory() };
        let first = cluster.step(0);
        cluster.answer(first.actions[0].id, no_answer(), 1);
        cluster.memory.on_relisted(Timestamp::from_millis(9000));
        let last = if is_retried { cluster.step(9000) } else { first };
        cluster.snapshot = carried_out(&cluster.snapshot, &last, &mut cluster.memory, Timestamp::from_millis(9000));
        assert_eq!([cluster.events(9001), cluster.events(9002)].concat(), ["TakenOver"], "retried: {is_retried}");
    }
}

#[test]
fn write_that_was_not_sent_is_due_at_once() {
    let mut cluster = TestCluster::new();
    let id = cluster.patch(0).expect("an address");
    cluster.answer(id, not_sent(), 1);
    assert!(cluster.patch(2).is_some());
}

#[test]
fn events_come_after_the_write() {
    let mut cluster = TestCluster::new();
    let id = cluster.patch(0).expect("an address");
    assert!(cluster.events(1).is_empty());
    cluster.answer(id, written(7), 2);
    assert_eq!(cluster.events(3), ["Assigned", "SpeakerNotReady"]);
    assert!(cluster.events(4).is_empty());
}

#[test]
fn controller_pauses_after_many_reversals_of_a_status() {
    let mut cluster = TestCluster::new();
    let mut version = 1;
    let mut at = 0;
    for round in 0..=rewrites::AT_ONCE {
        let id = cluster.patch(at).unwrap_or_else(|| panic!("round {round}"));
        cluster.answer(id, written(version + 1), at);
        // The other writer empties the status right after the write.
        version += 2;
        cluster.show(|s| {
            s.version = ResourceVersion(version);
            s.status_writer = Some("other-lb".to_owned());
        });
        at += 1000;
    }
    let step = cluster.step(at);
    let patch = service_patches(&step).remove("n/s").expect("a condition");
    assert_eq!(patch.ingress, None);
    assert!(patch.conditions.iter().any(|write| matches!(
        write,
        ironlb_model::ConditionWrite::Set { condition, .. } if condition.kind == ADDRESS_ASSIGNED
            && condition.reason == "WritesReverted"
            && condition.message.starts_with("other-lb keeps reverting the status")
    )));
    assert!(step.next_wake.is_some());

    // After the pause, the controller tries again.
    let patched_id =
        step.actions.iter().find(|planned| matches!(planned.action, Action::PatchService(_))).expect("a patch").id;
    cluster.answer(patched_id, written(version + 1), at);
    version += 1;
    cluster.show(|s| {
        *s = patched(s, &patch, ironlb_model::WallTime(1));
        s.version = ResourceVersion(version);
    });
    assert!(service_patches(&cluster.step(at + 1)).is_empty());
    let step = cluster.step(at + 5000);
    assert_ne!(service_patches(&step)["n/s"].ingress, None);
}

#[test]
fn slow_reversals_and_recreated_services_do_not_wait() {
    struct Row {
        interval: u64,
        is_recreated: bool,
    }

    for Row { interval, is_recreated } in
        [Row { interval: 40_000, is_recreated: false }, Row { interval: 1000, is_recreated: true }]
    {
        let mut cluster = TestCluster::new();
        for round in 0..2 * u64::from(rewrites::AT_ONCE) {
            let at = round * interval;
            let step = cluster.step(at);
            assert_ne!(service_patches(&step)["n/s"].ingress, None, "round {round} of {interval} ms");
            cluster.answer(step.actions[0].id, written(10 * round + 11), at);
            cluster.show(|s| {
                s.version = ResourceVersion(10 * round + 12);
                s.uid = if is_recreated { round.to_string() } else { s.uid.clone() };
            });
        }
    }
}

#[test]
fn recreated_service_does_not_wait_for_the_failures_of_the_old_one() {
    let mut cluster = TestCluster::new();
    let id = cluster.patch(0).expect("an address");
    cluster.answer(id, refused("too large"), 0);
    assert!(cluster.patch(1).is_none());
    cluster.show(|s| s.uid = "new".to_owned());
    assert!(cluster.patch(2).is_some());
}
