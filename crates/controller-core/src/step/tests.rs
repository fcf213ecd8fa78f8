mod annotations;
mod closed_family;
mod conflict_retries;
mod conflicts;
mod corrected;
mod eip_edits;
mod eip_wait;
mod hidden;
mod lagging;
mod node_addresses;
mod pool_histories;
mod refusals;
mod replaced;
mod restore;
mod settings;
mod several_addresses;
mod several_owners;
mod stored;
mod undone;
mod withheld;

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{
    BgpConf, EipName, EipPatch, FamilyPolicy, Issue, IssueReason, Namespace, OptIn, ResourceVersion, Selector, Sharing,
    WallTime, WriteOutcome,
};

use super::*;
use crate::ActionId;
use crate::testing::*;

fn categories(step: &Step) -> Vec<&'static str> {
    step.actions.iter().map(|planned| planned.action.category()).collect()
}

fn eip_patches(step: &Step) -> Vec<EipPatch> {
    let patch = |action: &Action| match action {
        Action::PatchEip(patch) => Some(patch.clone()),
        _ => None,
    };
    step.actions.iter().filter_map(|planned| patch(&planned.action)).collect()
}

/// Answers every action of a step with success at the next version.
fn all_written(step: &Step, memory: &mut Memory, version: u64, now: Timestamp) {
    for planned in &step.actions {
        memory.on_written(now, planned.id, written(version));
    }
}

#[test]
fn a_full_round_makes_room_for_a_new_address_and_for_no_younger_service() {
    let pending = (0..300).map(|n| service(&format!("n/p{n:04}")).created(0).eip("none"));
    let newcomers = (0..300).map(|n| service(&format!("n/s{n:04}")).created(n));
    let snapshot = snapshot(&[eip("a", "10.0.0.0/16").default_eip()], &pending.chain(newcomers).collect::<Vec<_>>());
    let step = step(&snapshot, &mut memory(), seconds(1));
    assert!(service_patches(&step).into_keys().eq((0..256).map(|n| format!("n/s{n:04}"))));
    assert_eq!(step.next_wake, Some(seconds(1)), "more writes are due");
}

#[test]
fn addresses_come_first_beginning_with_the_oldest_service() {
    let services = [
        service("n/young").created(5),
        service("n/pending").created(1).eip("none"),
        service("n/old").created(2),
        service("n/kept").created(0).holds(&["10.0.0.9"]),
    ];
    let snapshot = snapshot(&[eip("a", "10.0.0.1-10.0.0.9").default_eip()], &services);
    let step = step(&snapshot, &mut memory(), seconds(1));
    let objects: Vec<String> = step.actions.iter().map(|planned| planned.action.object().to_string()).collect();
    assert_eq!(objects, ["Service n/old", "Service n/young", "Service n/kept", "Service n/pending", "Eip a"]);
    let ids: BTreeSet<ActionId> = step.actions.iter().map(|planned| planned.id).collect();
    assert_eq!(ids.len(), 5, "each action has its own id");
}

#[test]
fn events_do_not_pile_up_while_more_writes_are_due() {
    let services: Vec<_> = (0..600).map(|n| service(&format!("n/s{n}"))).collect();
    let snapshot = snapshot(&[eip("a", "10.0.0.0/16").default_eip()], &services);
    let mut memory = memory();
    let first = step(&snapshot, &mut memory, seconds(1));
    all_written(&first, &mut memory, 2, seconds(2));

    let second = step(&snapshot, &mut memory, seconds(2));
    assert_eq!(second.next_wake, Some(seconds(2)), "more writes are due");
    assert_eq!(categories(&second), [vec!["PatchService"; 256], vec!["Emit"; 2 * 256]].concat());
}

#[test]
fn writes_are_returned_in_parts_with_the_most_urgent_first() {
    // Younger Services have names that sort first. So the order by age differs from the order by name.
    let newcomers = (0..400).map(|n| service(&format!("n/s{:04}", 399 - n)).created(n));
    let kept = service("n/kept").created(0).holds(&["10.0.255.0"]);
    let mut snapshot = snapshot(&[eip("a", "10.0.0.0/16").default_eip()], &newcomers.chain([kept]).collect::<Vec<_>>());
    let mut memory = memory();
    let ids = |step: &Step| -> Vec<String> {
        let patched = |action: &Action| match action {
            Action::PatchService(patch) => Some(patch.id.to_string()),
            _ => None,
        };
        step.actions.iter().filter_map(|planned| patched(&planned.action)).collect()
    };
    let want = |numbers: std::ops::Range<u32>| numbers.map(|n| format!("n/s{:04}", 399 - n));

    let first = step(&snapshot, &mut memory, seconds(1));
    assert_eq!(ids(&first), want(0..256).collect::<Vec<_>>());
    assert_eq!(first.next_wake, Some(seconds(1)), "more writes are due");
    all_written(&first, &mut memory, 2, seconds(2));
    // An older Service is created late. A patch with an address comes before a patch with only conditions.
    let newcomer = service("n/late").created(0);
    snapshot.services.insert(newcomer.id.clone(), Arc::new(newcomer));
    let second = step(&snapshot, &mut memory, seconds(2));
    let rest = ["n/late".to_owned()].into_iter().chain(want(256..400)).chain(["n/kept".to_owned()]);
    assert_eq!(ids(&second), rest.collect::<Vec<_>>());
    assert_eq!(second.next_wake, None);
    let events = |step: &Step| categories(step).iter().filter(|category| **category == "Emit").count();
    assert_eq!(events(&first), 0);
    assert_eq!(events(&second), 2 * 256, "two Events for each Service: it has an address, and no node announces it");
    let given: BTreeSet<IpAddr> = second.plan.services.iter().flat_map(|entry| entry.verdict.addresses()).collect();
    assert_eq!(given.len(), 402, "each Service has its own address");
}

#[test]
fn openelb_after_the_take_over_is_reported_and_takes_no_address() {
    let by_class = |s: &mut ironlb_model::Service| {
        (s.opt_in, s.load_balancer_class) = (OptIn::Absent, Some("ironlb.io/ironlb".to_owned()));
    };
    let mut snapshot = snapshot(
        &[eip("a", "10.0.0.1-10.0.0.9").default_eip().with(|e| e.has_openelb_finalizer = true)],
        &[
            service("n/annotated"),
            service("n/by-class").with(by_class),
            service("n/holder").holds(&["10.0.0.1"]).with(|s| s.has_openelb_finalizer = true),
        ],
    );
    snapshot.late_openelb = vec!["DaemonSet openelb-system/openelb-speaker".to_owned()];
    let mut memory = memory();

    let (first, second) = (step(&snapshot, &mut memory, seconds(1)), step(&snapshot, &mut memory, seconds(1)));

    assert_eq!(vips(&first.plan, "n/holder"), ips(&["10.0.0.1"]));
    assert_eq!(vips(&first.plan, "n/by-class"), ips(&["10.0.0.2"]));
    assert_eq!(reasons(&first.plan, "n/annotated"), ["OpenElbRunning"]);
    assert!(!service_patches(&first)["n/holder"].remove_finalizer);
    let events = first.actions.iter().filter_map(|planned| match &planned.action {
        Action::Emit(event) => Some(event),
        _ => None,
    });
    let [event] = events.collect::<Vec<_>>()[..] else { panic!("{first:?}") };
    assert_eq!(event.reason, "OpenElbRunning");
    assert!(event.message.contains("remove DaemonSet openelb-system/"), "{event:?}");
    assert!(second.actions.is_empty(), "{:?}", second.actions);
}

#[test]
fn event_about_openelb_names_the_services_that_the_take_over_would_expose() {
    let plain = |id| service(id).with(|s| s.opt_in = OptIn::Absent);
    let services = [plain("n/private"), plain("n/served").holds(&["10.0.0.1"]), service("n/annotated")];
    let mut site = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &services);
    site.openelb = vec!["DaemonSet".to_owned()];
    let mut memory = memory();
    let mut message =
        |site: &Snapshot| warnings(&[step(site, &mut memory, seconds(1))]).next().unwrap().message.clone();

    assert!(message(&site).starts_with("OpenELB is still in this cluster"));

    site.settings.service_selection = ironlb_model::ServiceSelection::All;
    assert!(message(&site).contains("leaves pending (n/private), "));

    site.services.insert(ServiceId::new("n", "more"), plain("n/more").into());
    assert_eq!(warnings(&[step(&site, &mut memory, seconds(1))]).count(), 0, "a tenant must not multiply the Event");
}

#[test]
fn nothing_is_written_while_openelb_runs() {
    let mut snapshot = snapshot(
        &[eip("a", "10.0.0.1").default_eip().with(|e| e.has_openelb_finalizer = true)],
        &[service("n/s"), service("n/t").holds(&["10.0.0.1"]).with(|s| s.has_openelb_finalizer = true)],
    );
    snapshot.openelb = vec!["DaemonSet openelb-system/openelb-speaker".to_owned()];
    let mut memory = memory();

    let observed = step(&snapshot, &mut memory, seconds(1));
    assert!(observed.only_observes);
    assert!(observed.next_wake.is_none());
    let events = |step: &Step| -> Vec<String> {
        let text = |action: &Action| match action {
            Action::Emit(event) => format!("{} {}: {}", event.object, event.reason, event.message),
            write => panic!("a write beside OpenELB: {write:?}"),
        };
        step.actions.iter().map(|planned| text(&planned.action)).collect()
    };
    let [event] = &events(&observed)[..] else { panic!("{observed:?}") };
    assert!(event.starts_with("Eip a OpenElbRunning: "), "{event}");
    assert!(event.contains("remove DaemonSet openelb-system/openelb-speaker"), "{event}");

    assert!(step(&snapshot, &mut memory, seconds(1)).actions.is_empty(), "the Event is sent once");

    snapshot.openelb = vec!["ValidatingWebhookConfiguration openelb-admission".to_owned()];
    assert!(events(&step(&snapshot, &mut memory, seconds(1)))[0].contains("ValidatingWebhookConfiguration"));
    assert_eq!(reasons(&observed.plan, "n/s"), ["OpenElbRunning"]);

    snapshot.openelb.clear();
    let takes_over = step(&snapshot, &mut memory, seconds(2));
    assert!(!takes_over.only_observes);
    assert_eq!(vips(&takes_over.plan, "n/t"), ips(&["10.0.0.1"]));
    assert!(service_patches(&takes_over)["n/t"].remove_finalizer);
}

#[test]
fn admitting_one_service_sends_no_event_to_the_others() {
    let labeled = Selector::labels([("admit".to_owned(), "yes".to_owned())].into());
    let strict =
        eip("a", "10.0.0.1-10.0.0.9").with(|e| (e.enforce_selectors, e.service_selector) = (Some(true), Some(labeled)));
    let services = [
        service("n/a").holds(&["10.0.0.1"]),
        service("n/b").holds(&["10.0.0.2"]),
        service("n/c").holds(&["10.0.0.3"]).requested(&["10.9.9.9"]),
    ];
    let mut snapshot = snapshot(&[strict, eip("b", "10.0.1.1-10.0.1.9").default_eip()], &services);
    let namespace = Namespace { name: "n".into(), labels: Default::default() };
    snapshot.namespaces.insert("n".into(), Arc::new(namespace));
    let mut memory = memory();
    let refusals = crate::testing::settle(&mut snapshot, &mut memory, seconds(1));
    assert_eq!(warnings(&refusals).filter(|event| event.reason == "NoLongerAdmitted").count(), 3);

    let admitted = Arc::make_mut(snapshot.services.get_mut(&services[0].id).unwrap());
    admitted.labels = [("admit", "yes")].into_iter().collect();
    let steps = crate::testing::settle(&mut snapshot, &mut memory, seconds(2));

    assert!(service_patches(&steps[0]).contains_key("n/b"), "its suggested address has changed");
    assert_eq!(warnings(&steps).next(), None);
}

#[test]
fn larger_eip_status_is_written_less_often() {
    let mut snapshot = snapshot(&[eip("a", "10.0.0.1-10.0.0.9").default_eip()], &[]);
    let mut memory = memory();
    let first = step(&snapshot, &mut memory, seconds(100));
    assert_eq!(eip_patches(&first).len(), 1);
    all_written(&first, &mut memory, 2, seconds(100));
    // The watch shows the write, and then the status changes again.
    let eip = Arc::make_mut(snapshot.eips.get_mut(&EipName::from("a")).unwrap());
    eip.version = ResourceVersion(2);
    let held = service("n/s").holds(&["10.0.0.1"]).with(|s| s.opt_in = OptIn::Absent);
    snapshot.services.insert(held.id.clone(), Arc::new(held));
    let early = step(&snapshot, &mut memory, Timestamp::from_millis(100_300));
    assert_eq!(eip_patches(&early).len(), 0);
    assert_eq!(early.next_wake, Some(seconds(101)));
    let due = step(&snapshot, &mut memory, seconds(101));
    assert_eq!(eip_patches(&due)[0].status.usage, 1);

    struct Row {
        bytes: usize,
        wait: u64,
    }
    for Row { bytes, wait } in [
        Row { bytes: 0, wait: 1 },
        Row { bytes: 1, wait: 1 },
        Row { bytes: 65_536, wait: 1 },
        Row { bytes: 65_537, wait: 2 },
        Row { bytes: MAX_BYTES, wait: 12 },
    ] {
        assert_eq!(interval(bytes), Duration::from_secs(wait), "{bytes}");
    }
}

const MAX_BYTES: usize = ironlb_diagnose::MAX_USED_BYTES;

#[test]
fn finalizer_of_openelb_is_removed_after_the_status_write() {
    let mut snapshot = snapshot(&[eip("a", "10.0.0.1").with(|e| e.has_openelb_finalizer = true)], &[]);
    let mut memory = memory();

    let first = step(&snapshot, &mut memory, seconds(1));
    assert_eq!(categories(&first), ["PatchEip"]);
    assert!(step(&snapshot, &mut memory, seconds(1)).actions.is_empty(), "one write at a time on one object");

    all_written(&first, &mut memory, 2, seconds(1));
    Arc::make_mut(snapshot.eips.get_mut(&EipName::from("a")).unwrap()).version = ResourceVersion(2);
    let second = step(&snapshot, &mut memory, Timestamp::from_millis(1100));
    assert_eq!(categories(&second), ["RemoveFinalizer", "Emit"]);
    let Action::Emit(event) = &second.actions[1].action else { panic!("{second:?}") };
    assert_eq!(event.object.to_string(), "Eip a");
    assert_eq!(event.reason, "TakenOver");

    memory.on_written(seconds(2), second.actions[0].id, refused("no"));
    assert!(
        step(&snapshot, &mut memory, Timestamp::from_millis(1101))
            .actions
            .iter()
            .all(|p| p.action.category() != "RemoveFinalizer")
    );
}

#[test]
fn record_of_openelb_stays_until_each_service_has_its_address() {
    let mut snapshot =
        snapshot(&[eip("a", "10.0.0.1-10.0.0.9").default_eip().used(&[("10.0.0.5", "n/s")])], &[service("n/s")]);
    let mut memory = memory();

    let first = step(&snapshot, &mut memory, seconds(1));
    assert_eq!(categories(&first), ["PatchService"]);

    memory.on_written(seconds(1), first.actions[0].id, refused("no"));
    let again = step(&snapshot, &mut memory, seconds(2));
    let patch = service_patches(&again).remove("n/s").expect("a retry");
    assert_eq!(
        patch.record.as_ref().unwrap().addresses,
        record(&["10.0.0.5"]).addresses,
        "the retry has the same address"
    );

    all_written(&again, &mut memory, 7, seconds(2));
    assert!(
        eip_patches(&step(&snapshot, &mut memory, seconds(3))).is_empty(),
        "the write succeeded, but the watch has not shown it yet"
    );

    let one = snapshot.services.get_mut(&ServiceId::new("n", "s")).unwrap();
    let mut after = patched(one, &patch, WallTime(3));
    after.version = ResourceVersion(7);
    *one = Arc::new(after);
    assert_eq!(eip_patches(&step(&snapshot, &mut memory, seconds(4))).len(), 1);
}

/// A BgpConf whose conditions are already written.
fn conf(name: &str, has_openelb_finalizer: bool) -> (String, Arc<BgpConf>) {
    let mut conf = BgpConf {
        name: name.to_owned(),
        version: ResourceVersion(1),
        generation: 3,
        has_openelb_finalizer,
        ..BgpConf::default()
    };
    conf.conditions = conf_conditions(&snapshot(&[], &[]), &conf);
    (name.to_owned(), Arc::new(conf))
}

#[test]
fn finalizer_of_openelb_is_removed_from_bgp_objects() {
    let mut snapshot = snapshot(&[], &[]);
    snapshot.bgp_confs = [conf("default", true)].into();
    let mut memory = memory();
    let freed = step(&snapshot, &mut memory, seconds(1));
    let [Planned { id, action: Action::RemoveFinalizer { object, version } }] = &freed.actions[..] else {
        panic!("{freed:?}")
    };
    assert_eq!(object.to_string(), "BgpConf default");
    assert_eq!(*version, ResourceVersion(1));
    assert!(step(&snapshot, &mut memory, seconds(1)).actions.is_empty(), "one write at a time on one object");
    memory.on_written(seconds(1), *id, written(2));
    let (name, mut without) = conf("default", false);
    Arc::make_mut(&mut without).version = ResourceVersion(2);
    snapshot.bgp_confs.insert(name, without);
    assert!(step(&snapshot, &mut memory, seconds(2)).actions.is_empty());
}

/// OpenELB would set each finalizer again, and both controllers would write without end.
#[test]
fn finalizers_stay_while_openelb_runs_after_the_take_over() {
    let mut snapshot = snapshot(&[eip("a", "10.0.0.1").with(|e| e.has_openelb_finalizer = true)], &[]);
    let has_finalizer = true;
    snapshot.bgp_confs = [conf("default", has_finalizer)].into();
    snapshot.late_openelb = vec!["Deployment openelb-system/openelb-controller".to_owned()];

    let steps = crate::testing::settle(&mut snapshot, &mut memory(), seconds(1));

    let actions: Vec<_> = steps.iter().flat_map(categories).collect();
    assert!(!actions.contains(&"RemoveFinalizer"), "{actions:?}");
}

#[test]
fn faults_of_bgp_objects_become_conditions() {
    let mut snapshot = snapshot(&[], &[]);
    snapshot.bgp_confs = [conf("default", false), conf("other", false)].into();
    snapshot.issues = vec![Issue {
        object: ObjectRef::BgpConf("other".to_owned()),
        field: "metadata.name".to_owned(),
        reason: IssueReason::Ignored,
        message: "only default is used".to_owned(),
    }];
    let mut memory = memory();

    let observed = step(&snapshot, &mut memory, seconds(1));
    let [Planned { id, action: Action::PatchObject(patch) }] = observed.actions.as_slice() else {
        panic!("{observed:?}")
    };
    assert_eq!(patch.object.to_string(), "BgpConf other");
    assert_eq!(patch.generation, 3);
    let conditions: Vec<_> = patch.conditions.iter().map(|timed| timed.condition.clone()).collect();
    let condition = conditions.last().unwrap();
    assert_eq!(condition.kind, "FieldIgnored");
    assert_eq!(condition.reason, "FieldIgnored");
    assert_eq!(condition.message, "metadata.name: only default is used");

    memory.on_written(seconds(1), *id, written(2));
    let mut shown = (*snapshot.bgp_confs["other"]).clone();
    (shown.version, shown.conditions) = (ResourceVersion(2), conditions);
    snapshot.bgp_confs.insert("other".to_owned(), Arc::new(shown.clone()));
    assert!(step(&snapshot, &mut memory, seconds(2)).actions.is_empty());

    // The user corrects the object, so the condition is removed.
    snapshot.issues.clear();
    let observed = step(&snapshot, &mut memory, seconds(4));
    let [Planned { action: Action::PatchObject(patch), .. }] = observed.actions.as_slice() else {
        panic!("{observed:?}")
    };
    let kinds: Vec<_> = patch.conditions.iter().map(|timed| timed.condition.kind.as_str()).collect();
    assert_eq!(kinds, ["Accepted", "Ready"]);
}

#[test]
fn refused_status_of_a_bgp_object_gets_an_event_with_the_message() {
    let mut snapshot = snapshot(&[], &[]);
    let (name, mut outdated) = conf("default", false);
    Arc::make_mut(&mut outdated).has_outdated_conditions = true;
    snapshot.bgp_confs.insert(name, outdated);
    let mut memory = memory();
    let write = step(&snapshot, &mut memory, seconds(1)).actions.remove(0);

    memory.on_written(
        seconds(1),
        write.id,
        WriteOutcome::Refused { code: 403, message: "denied by freeze".to_owned() },
    );
    let next = step(&snapshot, &mut memory, seconds(1));
    let [Planned { action: Action::Emit(event), .. }] = &next.actions[..] else { panic!("{next:?}") };
    assert_eq!(event.object.to_string(), "BgpConf default");
    assert_eq!(event.reason, "StatusNotWritten");
    assert!(event.message.contains("denied by freeze"), "{event:?}");
}

#[test]
fn one_refused_service_stops_no_other() {
    let services: Vec<_> = (0..5).map(|n| service(&format!("n/s{n}")).created(n)).collect();
    let mut snapshot = snapshot(&[eip("a", "10.0.0.1-10.0.0.9").default_eip()], &services);
    let mut memory = memory();
    let mut held = BTreeSet::new();

    for round in 0..3 {
        let now = seconds(10 * (round + 1));
        let step = step(&snapshot, &mut memory, now);
        for planned in &step.actions {
            let Action::PatchService(patch) = &planned.action else { continue };
            let outcome = if patch.id.name.as_str() == "s1" {
                refused("denied")
            } else {
                let before = snapshot.services[&patch.id].clone();
                let mut after = patched(&before, patch, WallTime(1));
                after.version = ResourceVersion(before.version.0 + 1);
                held.extend(after.addresses());
                let version = after.version;
                snapshot.services.insert(patch.id.clone(), Arc::new(after));
                WriteOutcome::Written { version }
            };
            memory.on_written(now, planned.id, outcome);
        }
    }

    assert_eq!(held.into_iter().collect::<Vec<_>>(), ips(&["10.0.0.1", "10.0.0.3", "10.0.0.4", "10.0.0.5"]));
    let (object, retry) = memory.retries().next().expect("counted");
    assert_eq!(object.to_string(), "Service n/s1");
    assert_eq!(retry.attempts, 3);
}

#[test]
fn repeated_step_returns_nothing_and_forgets_nothing() {
    let snapshot = snapshot(&[eip("a", "10.0.0.1").default_eip()], &[service("n/s"), service("n/t")]);
    let mut memory = memory();
    let one = step(&snapshot, &mut memory, seconds(1));
    let before = memory.clone();
    let two = step(&snapshot, &mut memory, seconds(1));
    assert!(!one.actions.is_empty());
    assert!(two.actions.is_empty());
    assert_eq!(memory, before);
    assert_eq!(vips(&two.plan, "n/s"), vips(&one.plan, "n/s"));
}

/// Makes rounds at this time, with an empty memory, until no write is left.
fn settled(snapshot: &mut Snapshot, at: u64) {
    crate::testing::settle(snapshot, &mut memory(), seconds(at));
}

#[test]
fn each_address_has_its_own_record_of_the_named_eips() {
    let eips = [eip("a", "10.0.0.1,fd00::1"), eip("b", "10.0.1.1"), eip("six", "fd00::9")];
    let mut now = snapshot(&eips, &[service("n/s").dual(FamilyPolicy::RequireDualStack).eip("a")]);
    let record = |now: &Snapshot| {
        let entries = now.services[&ServiceId::new("n", "s")].past.record.addresses.iter();
        entries.map(|entry| entry.requested_eip.as_ref().unwrap().as_str()).collect::<Vec<_>>().join(";")
    };
    let name = |now: &mut Snapshot, eips: &str| {
        Arc::make_mut(now.services.get_mut(&ServiceId::new("n", "s")).unwrap()).wanted_eip = Some(eips.into());
    };

    settled(&mut now, 1);
    assert_eq!(record(&now), "a;a");

    // Eip b has no IPv6 address. The IPv6 address waits until the Service names an Eip that has one.
    name(&mut now, "b");
    settled(&mut now, 2);
    assert_eq!(vips(&planned(&now), "n/s"), ips(&["fd00::1", "10.0.1.1"]));
    assert_eq!(record(&now), "a;b");

    name(&mut now, "b,six");
    settled(&mut now, 3);
    assert_eq!(vips(&planned(&now), "n/s"), ips(&["10.0.1.1", "fd00::9"]));
    assert_eq!(record(&now), "b,six;b,six");
}

#[test]
fn services_that_share_by_the_rule_of_openelb_keep_the_address() {
    let pool = eip("a", "10.0.0.1-10.0.0.9");
    let adopted = |id: &str, at| service(id).created(at).holds(&["10.0.0.1"]).with(|s| s.has_openelb_finalizer = true);
    let both = [adopted("n/a", 1).requested(&["10.0.0.1"]), adopted("n/b", 2).requested(&["10.0.0.1"]).ports(&[443])];

    // Today they could not share the address: one of them has not requested it, or the Eip does not let their
    // namespaces share.
    let strict = pool.clone().with(|e| e.sharing = Sharing::Namespace);
    let other_namespace = adopted("m/b", 2).requested(&["10.0.0.1"]).ports(&[443]);
    for (name, eip, first, second) in [
        ("the first does not share", &pool, adopted("n/a", 1), both[1].clone()),
        ("the second does not share", &pool, both[0].clone(), adopted("n/b", 2).ports(&[443])),
        ("another namespace", &strict, both[0].clone(), other_namespace),
    ] {
        let mut now = snapshot(std::slice::from_ref(eip), &[first, second]);

        settled(&mut now, 1);

        for service in now.services.values() {
            let condition = service.shown_condition(ironlb_model::ADDRESS_ASSIGNED).unwrap();
            assert_eq!(condition.reason, "SharingNotAllowed", "{name}");
            assert_eq!(service.addresses().collect::<Vec<_>>(), ips(&["10.0.0.1"]), "{name}");
        }
    }
}

/// Makes steps until no write is left. Returns the writes by category, or `None` if the writes never end.
fn settle(snapshot: &mut Snapshot, memory: &mut Memory) -> Option<Vec<&'static str>> {
    let mut done = Vec::new();
    for round in 0..60 {
        // The rounds outlast the wait of a restored Service.
        let now = seconds(100 + 10 * round);
        let step = step(snapshot, memory, now);
        // The Event on a Service that did not opt in is repeated for ever.
        if step.actions.is_empty() && step.next_wake.is_none_or(|at| at > seconds(3000)) && round > 0 {
            return Some(done);
        }
        done.extend(categories(&step));
        *snapshot = carried_out(snapshot, &step, memory, now);
    }
    None
}

#[test]
fn objects_of_openelb_are_adopted_without_moving_an_address() {
    let adopted = |id: &str, address: &str| {
        service(id).holds(&[address]).eip("pool").with(|s| {
            s.has_openelb_finalizer = true;
            s.eip_label = Some("pool".into());
            s.wanted_protocol = Some(ironlb_model::Announcement::Layer2);
        })
    };
    let pool = eip("pool", "192.0.2.91-192.0.2.100")
        .used(&[
            ("192.0.2.95", "shop/web"),
            ("192.0.2.93", "shop/a;shop/b"),
            ("192.0.2.99", "shop/lost"),
            ("192.0.2.97", "shop/gone"),
        ])
        .with(|e| e.has_openelb_finalizer = true);
    let services = [
        adopted("shop/web", "192.0.2.95"),
        adopted("shop/a", "192.0.2.93").requested(&["192.0.2.93"]),
        adopted("shop/b", "192.0.2.93").requested(&["192.0.2.93"]),
        adopted("shop/lost", "192.0.2.1").with(|s| s.ingress.clear()),
        adopted("shop/off", "192.0.2.91").with(|s| s.opt_in = OptIn::Absent),
    ];
    let mut snapshot = snapshot(&[pool], &services);
    add_speaker(&mut snapshot, "n1", &[("192.0.2.95", "eth0")], &[]);
    let mut memory = memory();

    let done = settle(&mut snapshot, &mut memory).expect("the writes end");

    let held = |id: &str| snapshot.services[&ServiceId::parse(id).unwrap()].addresses().collect::<Vec<_>>();
    for (id, want) in [
        ("shop/web", vec!["192.0.2.95"]),
        ("shop/a", vec!["192.0.2.93"]),
        ("shop/b", vec!["192.0.2.93"]),
        ("shop/lost", vec!["192.0.2.99"]),
        ("shop/off", vec!["192.0.2.91"]),
    ] {
        assert_eq!(held(id), ips(&want), "{id}");
    }
    assert!(snapshot.services.values().all(|s| !s.has_openelb_finalizer));
    let pool = &snapshot.eips[&EipName::from("pool")];
    assert!(!pool.has_openelb_finalizer);
    let used: Vec<String> = pool.status.used.iter().map(|(a, ids)| format!("{a} {ids:?}")).collect();
    assert_eq!(used.len(), 4, "{used:?}");
    assert_eq!(done.iter().filter(|category| **category == "RemoveFinalizer").count(), 1);
}

mod any_cluster {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn writes_end_and_conditions_say_why(snapshot in any_snapshot()) {
            let mut snapshot = snapshot;
            prop_assert!(settle(&mut snapshot, &mut memory()).is_some());
            for service in snapshot.services.values() {
                let is_ours = snapshot.settings.serves(service) && !service.deleting;
                let condition = service.shown_condition(ironlb_model::ADDRESS_ASSIGNED);
                prop_assert_eq!(condition.is_some(), is_ours, "{:?}", service);
                if is_ours && service.ingress.is_empty() {
                    prop_assert!(condition.is_some_and(|c| !c.message.is_empty() && c.reason != "Assigned"));
                }
            }
        }
    }
}

#[test]
fn restored_service_waits_for_the_eip_of_its_address_until_the_user_gives_it_up() {
    use crate::testing::settle;

    let id = ServiceId::new("n", "s");
    let restored = service("n/s").with(|s| s.past.record = record(&["10.0.1.5"]));
    let (mut now, mut memory) = (snapshot(&[eip("a", "10.0.0.1")], &[restored]), memory());
    let a_year = seconds(365 * 24 * 3600);

    settle(&mut now, &mut memory, seconds(0));
    settle(&mut now, &mut memory, a_year);

    let message = &now.services[&id].shown_condition(ironlb_model::ADDRESS_ASSIGNED).unwrap().message;
    assert!(message.contains("`kubectl -n n annotate service s ironlb.io/allocation-`"), "{message}");
    assert_eq!(ironlb_diagnose::explain(&now, &id).unwrap().verdict.reason().name(), "WaitingForEip");

    let mut with_eip = now.clone();
    with_eip.eips.insert("b".into(), Arc::new(eip("b", "10.0.1.1-10.0.1.9")));
    settle(&mut with_eip, &mut memory.clone(), a_year);
    assert_eq!(Vec::from_iter(with_eip.services[&id].addresses()), ips(&["10.0.1.5"]));

    remove_marks(Arc::make_mut(now.services.get_mut(&id).unwrap()));
    settle(&mut now, &mut memory, a_year);
    assert_eq!(Vec::from_iter(now.services[&id].addresses()), ips(&["10.0.0.1"]));
}

/// The Service names `first`, the user edits the Eips, and then the Service names `second`. Each round has a new
/// leader.
#[test]
fn replace_moves_the_addresses_as_apply_does_after_edits_of_the_eips() {
    let id = ServiceId::new("n", "s");
    let (a, b) = ("10.0.0.1,fd00::1", "10.0.0.10,fd00::10");
    let edits: [&[(&str, &str)]; 5] = [
        &[("a", a), ("b", b)],
        &[("b", b)],
        &[("a", b), ("b", a)],
        &[("a", "10.0.2.1"), ("b", b)],
        &[("a", a), ("b", "10.0.1.1")],
    ];

    let mut moved = 0;
    for (first, second) in
        ["", "a", "a, b"].into_iter().flat_map(|one| ["", "a", "b", "a, b"].map(|other| (one, other)))
    {
        for edit in edits {
            let name = |service: &mut ironlb_model::Service, eips: &str| {
                service.wanted_eip = Some(eips).filter(|eips| !eips.is_empty()).map(Into::into);
            };
            let dual = service("n/s").dual(FamilyPolicy::RequireDualStack).with(|s| name(s, first));
            let mut now = snapshot(&[eip("a", a), eip("b", b)], &[dual]);
            settled(&mut now, 1);

            let before = std::mem::take(&mut now.eips);
            for (name, addresses) in edit {
                let status = before[&EipName::from(*name)].status.clone();
                now.eips.insert((*name).into(), Arc::new(eip(name, addresses).with(|eip| eip.status = status)));
            }
            settled(&mut now, 2);

            let edited = |now: &mut Snapshot, eips: &str| {
                name(Arc::make_mut(now.services.get_mut(&id).unwrap()), eips);
                settled(now, 3);
                now.services[&id].ingress.clone()
            };
            let (held, applied) = (now.services[&id].ingress.clone(), edited(&mut now.clone(), second));
            remove_marks(Arc::make_mut(now.services.get_mut(&id).unwrap()));
            assert_eq!(edited(&mut now, second), applied, "{first:?}, {edit:?}, {second:?}");
            moved += usize::from(applied != held);
        }
    }

    assert!(moved >= 4, "{moved}");
}

#[test]
fn another_reporter_of_the_same_cause_rewrites_no_service() {
    struct Row<'a> {
        name: &'a str,
        second: u64,
        node: &'a str,
        reported: &'a [(&'a str, &'a str, &'a str)],
        is_written: bool,
    }

    let cause = [("10.0.0.1", "NoEndpoints", "no endpoint is ready")];
    let mut site = snapshot(&[eip("a", "10.0.0.0/24")], &[service("n/s").holds(&["10.0.0.1"])]);
    add_speaker(&mut site, "n1", &[], &cause);
    let mut memory = memory();
    crate::testing::settle(&mut site, &mut memory, seconds(0));

    for Row { name, second, node, reported, is_written } in [
        Row { name: "n1 leaves the report to a new node", second: 10, node: "n1", reported: &[], is_written: false },
        Row { name: "that node reports", second: 12, node: "n2", reported: &cause, is_written: false },
        Row { name: "the cause ends", second: 20, node: "n2", reported: &[], is_written: false },
        Row { name: "no report follows", second: 35, node: "n2", reported: &[], is_written: true },
    ] {
        add_speaker(&mut site, node, &[], reported);
        let actions = step(&site, &mut memory, seconds(second)).actions;
        assert_eq!(actions.iter().any(|one| matches!(one.action, Action::PatchService(_))), is_written, "{name}");
    }
}

#[test]
fn a_moved_address_is_written_once_if_its_old_owner_reports_first() {
    let vip = [("10.0.0.1", "eth0")];
    // If a node's list of reasons is full, the address gets `NotAnnounced` instead of `NotYetAnnounced`.
    for unlisted_reasons in [0, 1] {
        let mut site = snapshot(&[eip("a", "10.0.0.0/24")], &[service("n/s").holds(&["10.0.0.1"])]);
        add_speaker(&mut site, "n1", &vip, &[]);
        add_speaker(&mut site, "n3", &[], &[]);
        Arc::make_mut(site.speakers.get_mut(&"n3".into()).unwrap()).withheld_count = unlisted_reasons;
        let mut memory = memory();
        crate::testing::settle(&mut site, &mut memory, seconds(0));

        add_speaker(&mut site, "n1", &[], &[]);
        let waiting = step(&site, &mut memory, seconds(10));
        assert_eq!(service_patches(&waiting).len(), 0);
        assert_eq!(waiting.next_wake, Some(seconds(25)));
        assert_eq!(service_patches(&step(&site, &mut memory.clone(), seconds(25))).len(), 1, "no report follows");

        add_speaker(&mut site, "n2", &vip, &[]);
        assert_eq!(service_patches(&step(&site, &mut memory, seconds(12))).len(), 1, "the new owner does not wait");
    }
}
