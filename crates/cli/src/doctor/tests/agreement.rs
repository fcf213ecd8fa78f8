//! All views agree about each Service and each address, given the same snapshot.

use std::sync::Arc;
use std::time::Duration;

use ironlb_controller_core::{Action, Limits, Memory, Step, step};
use ironlb_diagnose::{explain, overview};
use ironlb_k8s::read_once::Details;
use ironlb_model::{
    ADDRESS_ASSIGNED, ANNOUNCED, Condition, ConditionStatus, Event, EventType, NodeName, ObjectRef, Reason, Severity,
    Snapshot, Timestamp, WallTime,
};
use ironlb_testkit::{ServiceWith, add_speaker, any_snapshot, check, finds, patched};
use proptest::prelude::*;
use proptest::test_runner::Config;
use serde_json::Value;

use crate::cluster::Running;
use crate::doctor::examine;
use crate::facts::ClusterFacts;

/// What the speaker reports about an address: that it answers, nothing, or a reason.
const REPORTS: [&str; 8] =
    ["answers", "answers", "", "NoEndpoints", "NoArpReply", "NodeDrained", "ApiServerUnreachable", "OfALaterVersion"];

/// The objects, what the speaker reports about each address in turn, and whether its report and its node are ready.
type Cluster = (Snapshot, Vec<&'static str>, (bool, bool));

fn any_cluster() -> impl Strategy<Value = Cluster> {
    let is_ready = || prop::bool::weighted(0.8);
    (any_snapshot(), prop::collection::vec(prop::sample::select(&REPORTS[..]), 1..6), (is_ready(), is_ready()))
}

/// Writes the Services as a new leader does, until nothing changes. Returns the last step, and all Events on Services.
fn settle(snapshot: &mut Snapshot) -> (Step, Vec<Event>) {
    let mut events = Vec::new();
    loop {
        let limits = Limits { request_timeout: Duration::from_secs(4), conflict_counts: Duration::from_mins(1) };
        let mut memory = Memory::new(limits);
        let next = step(snapshot, &mut memory, Timestamp::ZERO);
        let before = snapshot.services.clone();
        for planned in &next.actions {
            let Action::PatchService(patch) = &planned.action else { continue };
            snapshot.services.insert(patch.id.clone(), Arc::new(patched(&before[&patch.id], patch, WallTime(1))));
            memory.on_written(
                Timestamp::ZERO,
                planned.id,
                ironlb_model::WriteOutcome::Written { version: patch.version },
            );
        }
        if snapshot.services == before {
            return (next, events);
        }
        let sent = step(snapshot, &mut memory, Timestamp::ZERO).actions.into_iter();
        events.extend(
            sent.filter_map(|planned| if let Action::Emit(event) = planned.action { Some(event) } else { None }),
        );
    }
}

/// `status` is the JSON output of `ironlb status`, or a broken version of it.
fn views_agree(
    (mut snapshot, reports, (is_current, is_ready)): Cluster,
    status: fn(&ClusterFacts) -> Value,
) -> Result<(), String> {
    settle(&mut snapshot);
    let vips: Vec<String> =
        snapshot.services.values().flat_map(|service| service.addresses()).map(|vip| vip.to_string()).collect();
    let reported = || vips.iter().map(String::as_str).zip(reports.iter().copied().cycle());
    let answers: Vec<_> = reported().filter(|(_, report)| *report == "answers").map(|(vip, _)| (vip, "eth0")).collect();
    let withheld: Vec<_> = reported()
        .filter(|(_, report)| report.starts_with(char::is_uppercase))
        .map(|(vip, why)| (vip, why, "m"))
        .collect();
    add_speaker(&mut snapshot, "n1", &answers, &withheld);
    Arc::make_mut(snapshot.speakers.get_mut(&NodeName::from("n1")).unwrap()).ready = is_current;
    Arc::make_mut(snapshot.nodes.get_mut(&NodeName::from("n1")).unwrap()).ready = is_ready;
    // The leader would keep the old cause for some seconds, and no time passes here.
    for service in snapshot.services.values_mut() {
        Arc::make_mut(service).edit_conditions(|all| all.retain(|shown| shown.kind != ANNOUNCED));
    }
    let (last, events) = settle(&mut snapshot);

    let running =
        Running { settings: snapshot.settings.clone(), source: String::new(), controller: None, missing: None };
    let facts =
        ClusterFacts::new(running, snapshot.clone(), Details::default(), Vec::new(), jiff::Timestamp::UNIX_EPOCH);
    let (doctor, status, metrics) =
        (examine(&facts), status(&facts), overview(&snapshot, &last.plan, &last.overlay, &[]));
    for service in snapshot.services.values() {
        let Some(assigned) = service.shown_condition(ADDRESS_ASSIGNED) else { continue };
        let (id, announced) = (&service.id, service.shown_condition(ANNOUNCED));
        let object = ObjectRef::Service(id.clone());
        let explained = explain(&snapshot, id).ok_or("not explained")?.conditions;
        // The messages may differ: only the leader knows how long a restored Service still waits for its second,
        // optional family.
        let brief = |shown: &Condition| (shown.status, shown.reason.clone());
        let is_explained = explained.iter().map(brief).eq([assigned].into_iter().chain(announced).map(brief));
        check(is_explained, || format!("explain {id}: {explained:?}"))?;

        for shown in [assigned].into_iter().chain(announced) {
            let severity = Reason::named(&shown.reason).severity();
            check(shown.status != ConditionStatus::False || severity == Severity::Error, || {
                format!("{shown:?} is no error")
            })?;
            let mut cases =
                doctor.all.iter().filter(|(kind, _)| shown.reason == kind.name).flat_map(|(_, cases)| cases.values());
            let is_found = cases.any(|objects| objects.contains(&object.to_string()));
            check(is_found == (severity != Severity::Info), || format!("doctor {id}: {shown:?}"))?;
        }

        let listed = |list: &str| {
            let mut all = status["services"][list].as_array().into_iter().flatten();
            all.find(|one| one["service"] == id.to_string()).and_then(|one| one["reason"].as_str())
        };
        let is_assigned = assigned.status == ConditionStatus::True;
        let silent = announced
            .filter(|shown| is_assigned && shown.status != ConditionStatus::True)
            .map(|shown| shown.reason.as_str());
        let wanted = ((!is_assigned).then_some(assigned.reason.as_str()), silent);
        check((listed("withoutAddress"), listed("notAnnounced")) == wanted, || format!("status {id}: {status}"))?;

        let counts = if is_assigned { &metrics.assigned } else { &metrics.waiting };
        check(counts.contains_key(&(id.namespace.clone(), Reason::named(&assigned.reason))), || {
            format!("metrics {id}: {counts:?}")
        })?;
        let mut states =
            metrics.addresses.iter().filter(|state| state.service == *id).map(|state| &state.announced).peekable();
        let is_counted = match announced {
            Some(shown) => states.any(|(status, reason)| *status == shown.status && shown.reason == *reason),
            None => states.peek().is_none(),
        };
        check(is_counted, || format!("metrics {id}: {:?}", metrics.addresses))?;

        let mut warnings = events.iter().filter(|event| event.object == object && event.kind == EventType::Warning);
        let reasons = [assigned].into_iter().chain(announced).map(|shown| shown.reason.as_str());
        // A note of the condition has an Event with its own reason.
        let is_named = |event: &Event| {
            reasons.clone().any(|reason| event.reason == Reason::named(reason))
                || assigned.message.contains(&event.message)
        };
        check(warnings.all(is_named), || format!("Events {id}: {events:?}"))?;
    }
    Ok(())
}

fn status(facts: &ClusterFacts) -> Value {
    crate::status::json::render(&facts.snapshot, &facts.running, None, &[])
}

#[test]
fn property_finds_a_status_that_ignores_expired_reports() {
    fn broken(facts: &ClusterFacts) -> Value {
        let mut snapshot = facts.snapshot.clone();
        snapshot.speakers.values_mut().for_each(|report| Arc::make_mut(report).ready = true);
        crate::status::json::render(&snapshot, &facts.running, None, &[])
    }
    assert!(finds(500, any_cluster(), |cluster| views_agree(cluster, broken).is_err()));
}

proptest! {
    #![proptest_config(Config { cases: 256, failure_persistence: None, ..Config::default() })]

    #[test]
    fn conditions_events_metrics_and_commands_agree(cluster in any_cluster()) {
        prop_assert_eq!(views_agree(cluster, status), Ok(()));
    }
}
