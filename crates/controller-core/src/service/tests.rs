mod route_restrictions;

use std::sync::Arc;

use ironlb_model::{ConditionWrite, EipName, FamilyPolicy, OptIn, Past, Settings, Snapshot, Trusted};

use super::*;
use crate::testing::*;

/// What the only Service should show.
fn projected(snapshot: &Snapshot) -> Option<ServiceProjection> {
    let plan = planned(snapshot);
    project(
        &plan.services[0].service,
        &plan.services[0].verdict,
        &Announcers::new(snapshot),
        &PastWriter::new(snapshot),
    )
}

fn assigned_of(projection: &ServiceProjection) -> &Condition {
    projection.conditions.iter().find(|c| c.kind == ADDRESS_ASSIGNED).expect("every projection has it")
}

#[test]
fn allocated_address_is_in_status_label_and_record() {
    let shown = projected(&snapshot(&[eip("a", "10.0.0.1").default_eip()], &[service("n/s")])).unwrap();
    assert_eq!(*shown.ingress, [IngressAddress::Ip(ip("10.0.0.1"))]);
    assert_eq!(shown.label, Some(EipName::from("a")));
    assert_eq!(shown.record.allocated().collect::<Vec<_>>(), ips(&["10.0.0.1"]));
    let assigned = assigned_of(&shown);
    assert_eq!(assigned.status, ConditionStatus::True);
    assert_eq!(assigned.reason, "Assigned");
    assert_eq!(assigned.message, "10.0.0.1 from Eip a");
    assert_eq!(shown.conditions[1].reason, "SpeakerNotReady");
}

#[test]
fn label_is_removed_if_the_name_of_the_eip_does_not_fit() {
    let longest = "p".repeat(63);
    let too_long = "p".repeat(64);
    for (name, label) in [(&longest, Some(longest.as_str())), (&too_long, None)] {
        let labeled = service("n/s").with(|s| s.eip_label = Some("old".into()));

        let shown = projected(&snapshot(&[eip(name, "10.0.0.1")], &[labeled])).unwrap();

        assert_eq!(shown.label, label.map(EipName::from));
    }
}

#[test]
fn address_is_marked_and_recorded_until_a_node_announces_it() {
    const VIP: &str = "10.0.0.1";
    struct Row {
        name: &'static str,
        service: Service,
        has_eip: bool,
        is_answered: bool,
        is_unannounced: bool,
    }
    let recorded = |service: &mut Service| service.past.record = record(&[VIP]);
    let copied = |service: &mut Service| service.past.record = Record { unannounced: ips(&[VIP]), ..record(&[VIP]) };
    let marked = || service("n/s").holds(&[VIP]).with(mark_unannounced);
    let stored = |status| {
        let announced = condition(ANNOUNCED, status, "AddressConflict", String::new());
        service("n/s").holds(&[VIP]).with(copied).with(|s| s.set_conditions(vec![announced]))
    };
    let row = |name, service, is_unannounced| Row { name, service, has_eip: true, is_answered: false, is_unannounced };
    let rows = [
        row("allocated", service("n/s"), true),
        row("adopted", service("n/s").holds(&[VIP]), false),
        row("replaced before its first announcement", marked(), true),
        row("only the record lists it", service("n/s").holds(&[VIP]).with(copied), false),
        row("restored", service("n/s").with(recorded), true),
        row("cleared by another controller", with_reason(service("n/s"), "Assigned", 1).with(recorded), false),
        row(
            "cleared by the former load balancer",
            service("n/s").with(|s| s.past.record.inherited = ips(&[VIP])),
            false,
        ),
        Row { is_answered: true, ..row("restored while a node answers", service("n/s").with(recorded), false) },
        row("stored in the record alone", stored(ConditionStatus::False), true),
        row("an old record of an announced address", stored(ConditionStatus::True), false),
        Row { is_answered: true, ..row("stored, and answered by now", stored(ConditionStatus::False), false) },
        row("restored before its first announcement", service("n/s").with(copied), true),
        Row { is_answered: true, ..row("announced", marked(), false) },
        Row { has_eip: false, ..row("the Eip is deleted", marked().with(copied), true) },
        Row { has_eip: false, is_answered: true, ..row("announced without an Eip", marked().with(copied), false) },
    ];

    for Row { name, service, has_eip, is_answered, is_unannounced } in rows {
        let eips = Vec::from_iter(has_eip.then(|| eip("a", VIP).default_eip()));
        let mut site = snapshot(&eips, std::slice::from_ref(&service));
        add_speaker(&mut site, "n1", if is_answered { &[(VIP, "eth0")] } else { &[] }, &[]);

        let ServiceProjection { record, conditions, .. } = projected(&site).unwrap();

        assert_eq!(
            Past { trusted: Trusted::read(conditions, None), ..Past::default() }.marks(ip(VIP)).is_unannounced,
            is_unannounced,
            "{name}"
        );
        assert_eq!(record.unannounced.contains(&ip(VIP)), is_unannounced, "{name}");
    }
}

#[test]
fn address_that_a_served_service_adds_to_its_record_is_probed() {
    let served = with_reason(service("n/s").holds(&["10.0.0.1"]), "Assigned", 1);
    let edited = served.with(|s| s.past.record = record(&["10.0.0.1", "10.0.0.2"]));

    let shown = projected(&snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[edited])).unwrap();

    assert_eq!(shown.record.unannounced, ips(&["10.0.0.2"]));
}

#[test]
fn restored_service_keeps_its_unannounced_address_in_the_record_while_it_waits_for_the_eip() {
    let saved = Record { unannounced: ips(&["10.0.0.1"]), ..record(&["10.0.0.1"]) };

    let site = snapshot(&[], &[service("n/s").with(|service| service.past.record = saved.clone())]);

    assert_eq!(projected(&site).unwrap().record, saved);
}

#[test]
fn address_is_added_beside_the_host_name_of_another_controller() {
    let host = IngressAddress::Foreign("web.example.org".to_owned());
    let named = service("n/s").with(|s| s.ingress = [host.clone()].into());
    let shown = projected(&snapshot(&[eip("a", "10.0.0.1").default_eip()], &[named])).unwrap();
    assert_eq!(*shown.ingress, [host, IngressAddress::Ip(ip("10.0.0.1"))]);
    let assigned = assigned_of(&shown);
    assert_eq!(assigned.status, ConditionStatus::True);
    assert_eq!(assigned.reason, "Assigned");
    assert_eq!(assigned.message, "10.0.0.1 from Eip a");
}

#[test]
fn request_for_a_missing_family_is_reported() {
    let both = service("n/s").requested(&["fd00::7", "10.0.0.1"]);
    let shown = projected(&snapshot(&[eip("a", "10.0.0.1,fd00::7")], &[both])).unwrap();
    assert_eq!(*shown.ingress, [IngressAddress::Ip(ip("10.0.0.1"))]);
    let Condition { status, reason, message, .. } = assigned_of(&shown);
    assert_eq!(*status, ConditionStatus::True);
    assert_eq!(reason, "Assigned");
    assert!(message.starts_with("10.0.0.1 from Eip a; no IPv6 address: the requested address fd00::7"), "{message}");
}

#[test]
fn condition_without_an_address_says_why_and_what_to_do() {
    let shown = projected(&snapshot(&[], &[service("n/s")])).unwrap();
    let Condition { status, reason, message, .. } = assigned_of(&shown);
    assert_eq!(*status, ConditionStatus::False);
    assert_eq!(reason, "NoMatchingEip");
    assert!(message.contains("create an Eip with IPv4 addresses"), "{message}");
    assert_eq!(shown.ingress.len(), 0);
    assert_eq!(shown.label, None);
    assert_eq!(shown.conditions.len(), 2);
}

#[test]
fn refused_request_is_reported_beside_the_kept_address() {
    let held = service("n/s").holds(&["10.0.0.1"]).requested(&["10.9.9.9"]);
    let shown = projected(&snapshot(&[eip("a", "10.0.0.1")], &[held])).unwrap();
    let Condition { status, reason, message, .. } = assigned_of(&shown);
    assert_eq!(*status, ConditionStatus::True);
    assert_eq!(reason, "RequestedAddressNotInEip");
    assert!(message.starts_with("10.0.0.1 from Eip a; the requested address 10.9.9.9 is not in any Eip"), "{message}");
}

#[test]
fn missing_family_is_an_error_only_if_it_is_required() {
    let four = eip("a", "10.0.0.1").default_eip();
    for (policy, status, reason) in [
        (FamilyPolicy::PreferDualStack, ConditionStatus::True, "Assigned"),
        (FamilyPolicy::RequireDualStack, ConditionStatus::False, "NoMatchingEip"),
    ] {
        let shown = projected(&snapshot(std::slice::from_ref(&four), &[service("n/s").dual(policy)])).unwrap();
        let condition = assigned_of(&shown);
        assert_eq!(condition.status, status);
        assert_eq!(condition.reason, reason);
        assert!(condition.message.contains("no IPv6 address"), "{}", condition.message);
    }
}

#[test]
fn lost_addresses_stay_recorded_until_the_service_gets_them_back() {
    let lost = service("n/s").with(|s| s.past.record = record(&["10.0.0.1"]));
    let off = eip("a", "10.0.0.1").default_eip().with(|e| e.disabled = true);
    let shown = projected(&snapshot(&[off], std::slice::from_ref(&lost))).unwrap();
    assert_eq!(shown.ingress.len(), 0);
    assert_eq!(shown.record.allocated().collect::<Vec<_>>(), ips(&["10.0.0.1"]));
    let dual = lost.dual(FamilyPolicy::PreferDualStack).with(|s| s.past.record = record(&["10.0.0.1", "fd00::1"]));
    let shown = projected(&snapshot(&[eip("a", "10.0.0.1").default_eip()], &[dual])).unwrap();
    assert_eq!(shown.record.allocated().collect::<Vec<_>>(), ips(&["10.0.0.1", "fd00::1"]));
}

#[test]
fn label_follows_the_first_vip_and_stays_without_an_eip() {
    let held = service("n/s").holds(&["10.0.0.1"]).with(|s| {
        s.past.record = record(&["10.0.0.1"]);
        s.eip_label = Some("old".into());
    });
    let shown = projected(&snapshot(&[eip("a", "10.0.0.1")], std::slice::from_ref(&held))).unwrap();
    assert_eq!(shown.label, Some("a".into()));
    let shown = projected(&snapshot(&[], std::slice::from_ref(&held))).unwrap();
    assert_eq!(shown.label, Some("old".into()));
    assert_eq!(assigned_of(&shown).reason, "AddressNotInEip");
}

#[test]
fn leaving_service_keeps_nothing_of_ironlb() {
    let left = service("n/s").holds(&["10.0.0.1"]).with(|s| {
        s.opt_in = OptIn::Other;
        s.past.record = record(&["10.0.0.1"]);
        s.ingress.push(IngressAddress::Foreign("lb.example.org".to_owned()));
        s.eip_label = Some("a".into());
    });
    let shown = projected(&snapshot(&[eip("a", "10.0.0.1")], &[left])).unwrap();
    let nothing = ServiceProjection {
        proxied: Vec::new(),
        ingress: [IngressAddress::Foreign("lb.example.org".to_owned())].into(),
        label: None,
        record: Record::default(),
        conditions: vec![],
    };
    assert_eq!(shown, nothing);
    assert_eq!(projected(&snapshot(&[], &[service("n/s").with(|s| s.opt_in = OptIn::Absent)])), None);
}

/// The patch of the only Service, and the Events as "type reason: message".
fn patch_of(snapshot: &Snapshot) -> Option<(ServicePatch, Vec<String>)> {
    let plan = planned(snapshot);
    let (one, verdict) = (&plan.services[0].service, &plan.services[0].verdict);
    let announcers = Announcers::new(snapshot);
    let wanted = project(one, verdict, &announcers, &PastWriter::new(snapshot))?;
    let (patch, events) = patch_service(one, verdict, &wanted, &announcers, true)?;
    let events = events.iter().map(|e| format!("{:?} {}: {}", e.kind, e.reason, e.message)).collect();
    Some((patch, events))
}

fn pool() -> ironlb_model::Eip {
    eip("a", "10.0.0.1-10.0.0.2").default_eip()
}

/// The only Service after its patch.
fn after(snapshot: &Snapshot) -> Service {
    let service = snapshot.services.values().next().unwrap();
    patched(service, &patch_of(snapshot).expect("something to write").0, ironlb_model::WallTime(5))
}

#[test]
fn one_patch_writes_everything() {
    let fresh = snapshot(&[pool()], &[service("n/s").with(|s| s.has_openelb_finalizer = true)]);
    let (patch, events) = patch_of(&fresh).unwrap();
    assert_eq!(patch.ingress, Some(vec![IngressAddress::Ip(ip("10.0.0.1"))]));
    assert_eq!(patch.label, Some(Change::Set("a".into())));
    assert_eq!(patch.record.unwrap().addresses, record(&["10.0.0.1"]).addresses);
    assert!(patch.remove_finalizer);
    assert_eq!(patch.conditions.len(), 4);
    assert_eq!(events[0], "Normal Assigned: assigned address 10.0.0.1");
    assert!(events[1].starts_with("Warning SpeakerNotReady: no speaker is reporting"), "{events:?}");
    assert_eq!(patch_of(&snapshot(&[pool()], &[after(&fresh)])), None);
}

#[test]
fn adopted_address_causes_no_event() {
    let mut adopted =
        snapshot(&[pool()], &[service("n/s").holds(&["10.0.0.2"]).with(|s| s.has_openelb_finalizer = true)]);
    add_speaker(&mut adopted, "n1", &[], &[]);
    let (patch, events) = patch_of(&adopted).unwrap();
    assert_eq!(patch.ingress, None);
    assert!(patch.remove_finalizer);
    assert_eq!(events, Vec::<String>::new());
}

#[test]
fn vip_in_external_ips_of_another_service_causes_one_event() {
    let lister = service("tenant/x").with(|s| (s.is_load_balancer, s.external_ips) = (false, ips(&["10.0.0.1"])));
    let holder = after(&snapshot(&[pool()], &[service("n/s")]));
    let listed = snapshot(&[pool()], &[holder, lister.clone()]);
    let (patch, events) = patch_of(&listed).unwrap();
    let [event] = &events[..] else { panic!("{events:?}") };
    assert!(event.starts_with("Warning ExternalIpConflict: a Service in another namespace lists 10.0.0.1"), "{event}");
    assert_eq!(patch.ingress, None);
    assert_eq!(patch_of(&snapshot(&[pool()], &[after(&listed), lister])), None);
}

#[test]
fn refusal_causes_one_event() {
    for (one, want) in [
        (service("n/s").eip("none"), "Warning EipNotFound: Eip none does not"),
        (service("n/s").requested(&["10.9.9.9"]), "Warning RequestedAddressNotInEip"),
        (
            service("n/s").requested(&["10.0.0.9"]).eip("a"),
            "Warning RequestedAddressNotInEip: the requested address 10.0.0.9 is not in",
        ),
    ] {
        let refused = snapshot(&[pool()], &[one]);
        let (_, events) = patch_of(&refused).unwrap();
        assert_eq!(events.len(), 1, "{events:?}");
        assert!(events[0].starts_with(want), "{events:?}");
        assert_eq!(patch_of(&snapshot(&[pool()], &[after(&refused)])), None);
    }
}

#[test]
fn new_request_causes_events_for_both_addresses() {
    let mut held = snapshot(&[pool()], &[service("n/s").holds(&["10.0.0.1"]).requested(&["10.0.0.2"])]);
    add_speaker(&mut held, "n1", &[], &[]);
    let (patch, events) = patch_of(&held).unwrap();
    assert_eq!(patch.ingress, Some(vec![IngressAddress::Ip(ip("10.0.0.2"))]));
    assert_eq!(events, ["Normal Released: released address 10.0.0.1", "Normal Assigned: assigned address 10.0.0.2"]);
}

#[test]
fn time_of_the_condition_changes_with_the_address() {
    let first = after(&snapshot(&[pool()], &[service("n/s")]));
    let (patch, _) = patch_of(&snapshot(&[pool()], &[first.requested(&["10.0.0.2"])])).unwrap();
    let assigned = patch.conditions.iter().find_map(|write| match write {
        ConditionWrite::Set { condition, transition } if condition.kind == ADDRESS_ASSIGNED => Some(*transition),
        _ => None,
    });
    assert_eq!(assigned, Some(true), "the status stays True, but the address is new");
}

#[test]
fn changed_announcement_causes_an_event() {
    let mut held = snapshot(&[pool()], &[service("n/s")]);
    add_speaker(&mut held, "n1", &[], &[]);
    let mut show = |speaker: &[(&str, &str)], withheld: &[(&str, &str, &str)]| {
        add_speaker(&mut held, "n1", speaker, withheld);
        let Some((_, events)) = patch_of(&held) else { return vec!["nothing".to_owned()] };
        let service = after(&held);
        held.services.insert(service.id.clone(), Arc::new(service));
        events
    };

    assert_eq!(show(&[], &[]), ["Normal Assigned: assigned address 10.0.0.1"], "`NotYetAnnounced` causes no Event");

    assert_eq!(show(&[("10.0.0.1", "eth0")], &[]), ["Normal Layer2: node n1 answers on eth0"]);
    assert_eq!(show(&[("10.0.0.1", "eth0")], &[]), ["nothing"]);
    assert_eq!(show(&[("10.0.0.1", "eth1")], &[]), ["Normal Layer2: node n1 answers on eth1"]);

    let events = show(&[], &[("10.0.0.1", "NoReadyEndpoint", "none is ready")]);
    assert_eq!(events, ["Warning Unrecognized: no node announces the address (n1: none is ready)"]);
    assert_eq!(
        show(&[], &[("10.0.0.1", "NoReadyEndpoint", "none of 3 is ready")]),
        Vec::<String>::new(),
        "only the text changed"
    );
}

#[test]
fn with_both_protocols_a_new_owner_causes_an_event_and_a_new_route_does_not() {
    let mut held = snapshot(&[pool().with(|eip| eip.bgp_enabled = Some(true))], &[service("n/s").holds(&["10.0.0.1"])]);
    let mut events = |owner: &str, advertising: &[&str]| {
        for node in ["n1", "n2"] {
            add_speaker(&mut held, node, if node == owner { &[("10.0.0.1", "eth0")] } else { &[] }, &[]);
            let report = Arc::make_mut(held.speakers.get_mut(&ironlb_model::NodeName::from(node)).unwrap());
            report.bgp.advertised.extend(advertising.contains(&node).then(|| ip("10.0.0.1")));
        }
        let Some((_, events)) = patch_of(&held) else { return 0 };
        let service = after(&held);
        held.services.insert(service.id.clone(), Arc::new(service));
        events.len()
    };
    assert_eq!([events("n1", &["n1"]), events("n1", &["n1", "n2"]), events("n2", &["n1", "n2"])], [1, 0, 1]);
}

#[test]
fn only_services_that_were_ours_are_cleared() {
    let left = after(&snapshot(&[pool()], &[service("n/s")])).with(|s| s.opt_in = OptIn::Absent);
    let (patch, events) = patch_of(&snapshot(&[pool()], &[left])).unwrap();
    assert_eq!(patch.ingress, Some(vec![]));
    assert_eq!(patch.label, Some(Change::Remove));
    assert_eq!(patch.record, Some(Record::default()));
    assert!(patch.conditions.iter().all(|write| matches!(write, ConditionWrite::Remove { .. })));
    assert_eq!(patch.conditions.len(), 4);
    assert_eq!(events, ["Normal Released: released address 10.0.0.1"]);
    let never = service("n/s").with(|s| s.opt_in = OptIn::Absent);
    assert_eq!(patch_of(&snapshot(&[pool()], &[never])), None);
}

/// A Service that requires two families, and got only 10.0.0.1. Its condition `AddressAssigned` is `False`.
fn with_one_of_two_families() -> Service {
    after(&snapshot(&[eip("a", "10.0.0.1")], &[service("n/s").dual(FamilyPolicy::RequireDualStack)]))
}

#[test]
fn only_address_of_a_dual_stack_service_stays_announced_without_its_record() {
    for wrong_record in [Record::default(), record(&["10.0.0.9"])] {
        let edited = with_one_of_two_families().with(|s| s.past.record = wrong_record);

        let announced: Vec<_> = edited.trimmed().unwrap().vips(&Settings::default()).collect();

        assert_eq!(announced, ips(&["10.0.0.1"]));
    }
}

#[test]
fn only_address_of_a_dual_stack_service_is_kept_without_its_record_and_its_eip() {
    let replaced = with_one_of_two_families().with(remove_marks);

    let plan = planned(&snapshot(&[], &[replaced]));

    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.1"]));
}

#[test]
fn only_address_of_a_dual_stack_service_is_not_lost_to_a_request_if_it_is_cleared() {
    let cleared = with_one_of_two_families().with(|s| s.ingress.clear());
    let waiting = service("n/waiting").requested(&["10.0.0.1"]);

    let plan = planned(&snapshot(&[eip("a", "10.0.0.1")], &[cleared, waiting]));

    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.1"]));
}

#[test]
fn one_event_says_why_an_address_has_moved() {
    let own = |site: &mut Snapshot, node: &str, cause: Option<&str>| {
        site.speakers.clear();
        add_speaker(site, node, &[("10.0.0.1", "eth0")], &[]);
        let taken = ironlb_model::Taken { cause: cause.map(str::to_owned), ..Default::default() };
        Arc::make_mut(site.speakers.get_mut(&node.into()).unwrap()).taken.insert(ip("10.0.0.1"), taken);
    };
    for (cause, kind, why) in [
        (Some("node n1 stopped responding"), "Warning", "because node n1 stopped responding"),
        (Some("node n1 was drained"), "Normal", "because node n1 was drained"),
        (Some("node n1 handed it over"), "Normal", "from node n1"),
        (Some("no node answered for it"), "Normal", "from node n1"),
        (None, "Normal", "from node n1"),
    ] {
        let mut site = snapshot(&[pool()], &[service("n/s")]);
        own(&mut site, "n1", None);
        settle(&mut site, &mut memory(), seconds(0));

        own(&mut site, "n2", cause);
        let (_, events) = patch_of(&site).unwrap();
        assert_eq!(events, [format!("{kind} Layer2: node n2 answers on eth0; the address moved {why}")]);

        // The owner still reports that cause when the condition changes for another reason.
        settle(&mut site, &mut memory(), seconds(0));
        add_speaker(&mut site, "n3", &[], &[("10.0.0.1", "NoArpReply", "no reply")]);
        settle(&mut site, &mut memory(), seconds(0));
        own(&mut site, "n2", cause);
        assert_eq!(patch_of(&site).unwrap().1, ["Normal Layer2: node n2 answers on eth0"]);
    }
}
