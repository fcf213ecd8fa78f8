use ironlb_model::{Announcement, IngressAddress, Issue, IssueReason, OptIn, Service};

use super::*;
use crate::testing::*;
use ironlb_diagnose::{MAX_USED_BYTES, MAX_USED_ENTRIES, condition, project_eips};
use ironlb_ipam::AddressConflict;
use ironlb_ipam::Overlay;
use ironlb_model::{Eip, EipName, Snapshot, TrafficPolicy};
use std::net::IpAddr;
use std::sync::Arc;

/// The status that is written for an Eip. `None` if no write is needed.
fn written(snapshot: &Snapshot, name: &str) -> Option<EipStatusText> {
    patch(project_eips(snapshot, &Overlay::default()).iter().find(|u| u.name().as_str() == name).expect("there"))
        .map(|patch| patch.status)
}

/// The conditions of an Eip after `Accepted`, as "type status reason".
fn conditions_of(snapshot: &Snapshot, name: &str) -> Vec<String> {
    let all = project_eips(snapshot, &Overlay::default());
    let one = all.iter().find(|u| u.name().as_str() == name).expect("there");
    one.conditions.iter().skip(1).map(|c| format!("{} {} {}", c.kind, c.status.as_str(), c.reason)).collect()
}

/// The snapshot with the status written. Its conditions have the time 1.
fn after(snapshot: &Snapshot, name: &str) -> Snapshot {
    let projections = project_eips(snapshot, &Overlay::default());
    let projection = projections.iter().find(|eip| eip.name().as_str() == name).expect("there");
    let mut after = snapshot.clone();
    let eip = patched_eip(projection.eip, &patch(projection).expect("something to write"));
    after.eips.insert(name.into(), Arc::new(eip));
    after
}

#[test]
fn status_is_exactly_as_from_openelb() {
    let services = [
        service("default/b").holds(&["192.0.2.91"]),
        service("default/a").holds(&["192.0.2.91"]),
        service("kube-system/dns").holds(&["192.0.2.93"]).with(|s| s.opt_in = OptIn::Other),
    ];
    let before = snapshot(&[eip("a", "192.0.2.91-192.0.2.93")], &services);

    let status = written(&before, "a").unwrap();

    assert_eq!(
        status.used,
        [("192.0.2.91", "default/a;default/b"), ("192.0.2.93", "kube-system/dns")]
            .map(|(k, v)| (k.to_owned(), v.to_owned()))
            .into()
    );
    assert_eq!(status.usage, 2);
    assert_eq!(status.pool_size, 3);
    assert!(!status.occupied);
    assert!(status.ready);
    assert!(status.v4);
    assert_eq!(status.first_ip.as_deref(), Some("192.0.2.91"));
    assert_eq!(status.last_ip.as_deref(), Some("192.0.2.93"));
    assert_eq!(conditions_of(&before, "a"), ["Ready True Ready", "EipExhausted False Ready"]);
    assert_eq!(written(&after(&before, "a"), "a"), None, "no further write");
}

#[test]
fn change_of_one_condition_keeps_the_times_of_the_others() {
    let now = after(&snapshot(&[eip("a", "10.0.0.1")], &[service("n/s")]), "a");
    let mut full = now.clone();
    full.services.insert(ServiceId::new("n", "s"), Arc::new(service("n/s").holds(&["10.0.0.1"])));
    let status = written(&full, "a").unwrap();
    assert!(status.occupied);
    let since: Vec<_> = status.conditions.iter().map(|c| (c.condition.kind.as_str(), c.since)).collect();
    assert_eq!(
        since,
        [
            ("Accepted", Some(ironlb_model::WallTime(1))),
            ("Ready", Some(ironlb_model::WallTime(1))),
            ("EipExhausted", None)
        ]
    );
}

#[test]
fn status_has_the_size_of_each_kind_of_pool() {
    struct Row {
        addresses: &'static str,
        exclude: &'static str,
        size: i64,
        v4: bool,
        first: &'static str,
        last: &'static str,
    }

    for Row { addresses, exclude, size, v4, first, last } in [
        Row { addresses: "10.0.0.0/24", exclude: "", size: 256, v4: true, first: "10.0.0.0", last: "10.0.0.255" },
        Row {
            addresses: "10.0.0.0/24",
            exclude: "10.0.0.0,10.0.0.255",
            size: 254,
            v4: true,
            first: "10.0.0.0",
            last: "10.0.0.255",
        },
        Row { addresses: "fd00::/120", exclude: "", size: 256, v4: false, first: "fd00::", last: "fd00::ff" },
        Row {
            addresses: "fd00::/64",
            exclude: "",
            size: i64::MAX,
            v4: false,
            first: "fd00::",
            last: "fd00::ffff:ffff:ffff:ffff",
        },
        Row { addresses: "10.0.0.1,fd00::1", exclude: "", size: 2, v4: true, first: "10.0.0.1", last: "fd00::1" },
    ] {
        let status = written(&snapshot(&[eip("a", addresses).exclude(exclude)], &[]), "a").unwrap();

        assert_eq!(status.pool_size, size, "{addresses}");
        assert_eq!(status.v4, v4, "{addresses}");
        assert_eq!(status.first_ip.as_deref(), Some(first));
        assert_eq!(status.last_ip.as_deref(), Some(last));
    }

    let broken = written(&snapshot(&[eip("a", "")], &[]), "a").unwrap();
    assert_eq!(broken.pool_size, 0);
    assert!(!broken.ready);
    assert_eq!(broken.first_ip, None);
}

#[test]
fn held_excluded_addresses_do_not_make_an_eip_full() {
    let pool = eip("a", "10.0.0.1-10.0.0.3").exclude("10.0.0.1");
    let held = |n: u8| {
        service(&format!("n/s{n}")).with(|s| {
            s.ingress = [IngressAddress::Ip(IpAddr::from([10, 0, 0, n]))].into();
            s.past.record = ironlb_model::Record::of(s.addresses());
        })
    };
    let some = snapshot(std::slice::from_ref(&pool), &[held(1), held(2)]);
    let status = written(&some, "a").unwrap();
    assert_eq!(status.usage, 2);
    assert_eq!(status.pool_size, 2);
    assert!(!status.occupied);
    assert!(written(&snapshot(&[pool], &[held(2), held(3)]), "a").unwrap().occupied);
}

#[test]
fn each_fault_is_a_condition() {
    let issue = |field: &str, reason, message: &str| Issue {
        object: ObjectRef::Eip("bad".into()),
        field: field.to_owned(),
        reason,
        message: message.to_owned(),
    };
    let eips = [
        eip("first", "10.0.0.1-10.0.0.9").default_eip(),
        eip("overlaps", "10.0.0.9-10.0.0.10"),
        eip("second", "10.1.0.1").default_eip(),
        eip("bad", ""),
        eip("off", "10.2.0.1").with(|e| e.disabled = true),
        eip("going", "10.3.0.1").with(|e| e.deleting = true),
        eip("vip", "10.4.0.1").with(|e| e.announcement = Announcement::Vip),
        eip("shrunk", "10.5.0.1").used(&[("10.5.0.2", "n/s")]),
    ];
    let mut snapshot = snapshot(&eips, &[service("n/s").holds(&["10.5.0.2"])]);
    snapshot.issues = vec![
        issue("spec.address", IssueReason::InvalidField, "x is no address"),
        issue("spec.priority", IssueReason::InvalidField, "y is no number"),
    ];

    let all = |name: &str, more: &[&str]| {
        let shown: Vec<String> = conditions_of(&snapshot, name);
        assert_eq!(shown, more, "{name}");
    };
    let free = "EipExhausted False Ready";
    all("first", &["Ready True Ready", free]);
    all("overlaps", &["Ready True Ready", free, "EipOverlap True EipOverlap"]);
    all("second", &["Ready True Ready", free]);
    all("bad", &["Ready False InvalidField", "EipExhausted True EipExhausted", "InvalidField True InvalidField"]);
    all("off", &["Ready True Ready", free]);
    all("going", &["Ready False EipUnavailable", free]);
    all("vip", &["Ready True Ready", free, "ServedAsLayer2 True ServedAsLayer2"]);
    all("shrunk", &["Ready True Ready", free, "AddressNotInEip True AddressNotInEip"]);

    let message = |name: &str, kind: &str| {
        let all = project_eips(&snapshot, &Overlay::default());
        let one = all.iter().find(|u| u.name().as_str() == name).unwrap();
        one.conditions.iter().find(|c| c.kind == kind).unwrap().message.clone()
    };
    assert_eq!(message("bad", "InvalidField"), "spec.address: x is no address; spec.priority: y is no number");
    assert!(message("overlaps", "EipOverlap").starts_with("10.0.0.9 is also in Eip first"));
    assert_eq!(
        written(&snapshot, "shrunk").unwrap().used.len(),
        1,
        "the status still lists the address, because only it shows from which Eip the address came"
    );
}

#[test]
fn eip_that_cannot_work_is_not_ready_and_stays_accepted() {
    let pool = || eip("pool", "10.0.1.1");
    let invalid = Issue {
        object: ObjectRef::Eip("invalid".into()),
        field: "spec.sharing".to_owned(),
        reason: IssueReason::InvalidField,
        message: String::new(),
    };
    for (one, ready) in [
        (pool(), "True Ready"),
        (eip("invalid", "10.0.1.1"), "False InvalidField"),
        (eip("same", "10.0.0.1"), "False EipOverlap"),
        (pool().with(|e| e.pool = Default::default()), "False EipUnavailable"),
        (pool().with(|e| e.announcement = Announcement::Bgp), "False NoBgpPeer"),
        (pool().with(|e| e.interfaces = vec!["missing0".into()]), "False InterfaceNotFound"),
        (pool().with(|e| e.node_selector = Some(ironlb_model::Selector::never())), "False NodeNotSelected"),
    ] {
        let mut site = snapshot(&[eip("full", "10.0.0.1"), one.clone()], &[service("n/s").holds(&["10.0.0.1"])]);
        add_speaker(&mut site, "n1", &[], &[]);
        site.issues.push(invalid.clone());

        assert_eq!(conditions_of(&site, "full")[0], "Ready True Ready");
        assert_eq!(conditions_of(&site, one.name.as_str())[0], format!("Ready {ready}"));
        let accepted = written(&site, one.name.as_str()).unwrap().conditions.remove(0).condition;
        assert_eq!(accepted.kind, "Accepted", "{ready}");
        assert_eq!(accepted.status, ConditionStatus::True, "{ready}");
    }
}

#[test]
fn weights_without_effect_are_reported() {
    let weighted = |e: &mut Eip| (e.announcement, e.routes.weighted) = (Announcement::Bgp, true);
    let pool = eip("a", "10.0.0.1-10.0.0.9").with(weighted);
    let of = |name: &str, address: &str, policy| service(name).holds(&[address]).with(|s| s.traffic_policy = policy);
    let local = of("n/local", "10.0.0.1", TrafficPolicy::Local);
    let conditions_with = |services: &[Service]| conditions_of(&snapshot(std::slice::from_ref(&pool), services), "a");
    let well = ["Ready False NoBgpPeer", "EipExhausted False Ready"];
    assert_eq!(conditions_with(std::slice::from_ref(&local)), well);
    let all = [local, of("n/one", "10.0.0.2", TrafficPolicy::Cluster), of("n/two", "10.0.0.3", TrafficPolicy::Cluster)];
    assert_eq!(conditions_with(&all), [well[0], well[1], "FieldIgnored True FieldIgnored"]);
    let snapshot = snapshot(&[pool], &all);
    let conditions = project_eips(&snapshot, &Overlay::default()).remove(0).conditions;
    let message = &conditions.iter().find(|condition| condition.kind == "FieldIgnored").unwrap().message;
    assert!(message.contains("for 2 Services"), "{message}");
    assert!(message.contains("the first is n/one"), "{message}");
}

#[test]
fn old_condition_is_removed_and_conditions_of_others_stay() {
    let stale = condition("EipOverlap", ConditionStatus::True, "EipOverlap", "m".to_owned());
    let theirs = condition("example.org/Mark", ConditionStatus::True, "R", "m".to_owned());
    let pool = eip("a", "10.0.0.1").with(|e| e.status.conditions = vec![stale, theirs]);
    let kinds: Vec<_> =
        written(&snapshot(&[pool], &[]), "a").unwrap().conditions.into_iter().map(|c| c.condition.kind).collect();
    assert_eq!(kinds, ["Accepted", "Ready", "EipExhausted", "example.org/Mark"]);
}

#[test]
fn unreadable_entries_are_replaced() {
    let now = after(&snapshot(&[eip("a", "10.0.0.1")], &[]), "a");
    let mut odd = now.clone();
    Arc::make_mut(odd.eips.get_mut(&EipName::from("a")).unwrap()).status.has_unreadable_used = true;
    assert_eq!(written(&now, "a"), None);
    assert!(written(&odd, "a").is_some());
}

#[test]
fn too_long_list_is_cut_and_counters_stay_exact() {
    let held = |n: u32, name: &str| {
        let address = IpAddr::V4(std::net::Ipv4Addr::from(0x0a00_0000 + n));
        service(&format!("n/{name}{n:06}")).with(|s| s.ingress = [IngressAddress::Ip(address)].into())
    };
    let many: Vec<_> = (0..20_001).map(|n| held(n, "s")).collect();
    let status = written(&snapshot(&[eip("a", "10.0.0.0/8")], &many), "a").unwrap();
    assert_eq!(status.used.len(), MAX_USED_ENTRIES);
    assert_eq!(status.usage, 20_001);
    assert!(status.conditions.iter().any(|c| c.condition.kind == "StatusTruncated"));
    assert!(!status.used.contains_key("10.0.78.32"), "the highest addresses are left out");
    let some = written(&snapshot(&[eip("a", "10.0.0.0/8")], &many[..20_000]), "a").unwrap();
    assert!(some.conditions.iter().all(|c| c.condition.kind != "StatusTruncated"));

    let long: Vec<_> = (0..10_000).map(|n| held(n, &"x".repeat(57))).collect();
    let status = written(&snapshot(&[eip("a", "10.0.0.0/8")], &long), "a").unwrap();
    let bytes: usize = status.used.iter().map(|(k, v)| k.len() + v.len() + 6).sum();
    assert!(bytes <= MAX_USED_BYTES, "{bytes} bytes in {} entries", status.used.len());
    assert!(status.used.len() > 8000, "{bytes} bytes in {} entries", status.used.len());
    assert_eq!(status.usage, 10_000);
}

#[test]
fn message_about_a_cut_list_counts_a_shared_address_once() {
    let mut services = vec![service("n/sharing").holds(&["10.0.0.1"])];
    for n in 0..20_001_u32 {
        let address = std::net::Ipv4Addr::from(0x0a00_0000 + n).to_string();
        services.push(service(&format!("n/s{n}")).holds(&[address.as_str()]));
    }

    let status = written(&snapshot(&[eip("a", "10.0.0.0/8")], &services), "a").unwrap();
    assert_eq!(status.used["10.0.0.1"], "n/s1;n/sharing");
    let cut = &status.conditions.iter().find(|c| c.condition.kind == "StatusTruncated").unwrap().condition;
    assert!(cut.message.contains("the first 20000 of 20001 addresses"), "{}", cut.message);
}

#[test]
fn aggregate_with_addresses_outside_the_eip_is_reported() {
    let message = |addresses: &str, protocol| {
        let pool = eip("a", addresses).with(|eip| {
            eip.announcement = protocol;
            (eip.routes.advertisements[0].aggregation_v4, eip.routes.advertisements[0].aggregation_v6) =
                (Some(27), Some(64));
        });
        let now = snapshot(&[pool], &[]);
        let all = project_eips(&now, &Overlay::default());
        all[0].conditions.iter().find(|c| c.kind == "FieldIgnored").map(|c| c.message.clone())
    };
    let text = message("192.0.2.96-192.0.2.99", Announcement::Bgp).expect("a condition");
    assert!(text.starts_with("spec.bgp.aggregationLength: 192.0.2.96/27 is not advertised"), "{text}");
    let text = message("192.0.2.96/27,fd00::5", Announcement::Bgp).expect("a condition");
    assert!(text.starts_with("spec.bgp.aggregationLengthV6: fd00::/64 is not advertised"), "{text}");
    assert_eq!(message("192.0.2.97-192.0.2.126", Announcement::Bgp), None);
    assert_eq!(message("192.0.2.96-192.0.2.99", Announcement::Layer2), None, "nothing is advertised");
}

#[test]
fn nodes_without_a_discard_route_are_reported_on_the_eip() {
    let bgp = |name: &str, addresses: &str| {
        eip(name, addresses).with(|eip| {
            eip.announcement = Announcement::Bgp;
            eip.routes.advertisements[0].aggregation_v4 = Some(24);
        })
    };
    let mut now = snapshot(&[bgp("a", "192.0.2.0/24"), bgp("b", "198.51.100.0/24")], &[]);
    let report = |now: &mut Snapshot, node: &str, looping: &[&str]| {
        add_speaker(now, node, &[], &[]);
        let report = Arc::make_mut(now.speakers.get_mut(&node.into()).unwrap());
        report.bgp.looping = looping.iter().map(|text| text.parse().unwrap()).collect();
    };
    let message = |now: &Snapshot, name: &str| {
        let all = project_eips(now, &Overlay::default());
        let one = all.iter().find(|u| u.name().as_str() == name).expect("there");
        one.conditions.iter().find(|c| c.kind == "DiscardRouteMissing").map(|c| c.message.clone())
    };

    report(&mut now, "n1", &["192.0.2.0/24"]);
    assert_eq!(
        message(&now, "a").unwrap(),
        "node n1 would send packets for unused addresses of 192.0.2.0/24 back to a router, and these packets loop: give each node a \
         discard route for it, see docs/bgp.md"
    );
    assert_eq!(message(&now, "b"), None, "the aggregate of another Eip");

    for node in ["n2", "n3", "n4"] {
        report(&mut now, node, &["192.0.2.0/24", "198.51.100.0/25"]);
    }
    assert!(message(&now, "a").unwrap().starts_with("4 nodes (n1, n2, n3 and 1 more) would"));
    assert_eq!(message(&now, "b"), None, "the Eip has another aggregation length");

    now.nodes.clear();
    assert_eq!(message(&now, "a"), None, "the nodes were deleted");
}

#[test]
fn held_reservations_are_reported() {
    let pool = || eip("a", "10.0.0.1-10.0.0.4").default_eip().reserve("10.0.0.1", for_service("n/web"));
    let held = |services: &[Service]| {
        let now = snapshot(&[pool()], services);
        let conditions = project_eips(&now, &Overlay::default()).remove(0).conditions;
        conditions.into_iter().find(|c| c.kind == "ReservationHeld").map(|c| c.message)
    };
    let message = held(&[service("n/a").holds(&["10.0.0.1"]), service("n/web")]).expect("a condition");
    assert!(message.contains("10.0.0.1, held by Service n/a"), "{message}");
    assert_eq!(held(&[service("n/web").holds(&["10.0.0.1"]), service("n/a").holds(&["10.0.0.2"])]), None);
}

#[test]
fn eip_is_exhausted_if_only_reserved_addresses_are_free() {
    struct Shown {
        is_full: bool,
        message: String,
        occupied: bool,
    }

    let pool =
        || eip("a", "10.0.0.1-10.0.0.4").default_eip().reserve("10.0.0.3-10.0.0.4", for_label(None, "tier", "edge"));
    let services = [service("n/a").holds(&["10.0.0.1"]), service("n/b").holds(&["10.0.0.2"]), service("n/c")];
    let exhausted = |snapshot: &Snapshot| {
        let shown = project_eips(snapshot, &Overlay::default()).remove(0);
        let one = shown.conditions.into_iter().find(|c| c.kind == "EipExhausted").expect("always there");
        Shown { is_full: one.status == ConditionStatus::True, message: one.message, occupied: shown.occupied }
    };
    let mut full = snapshot(&[pool()], &services);

    let Shown { is_full, message, occupied } = exhausted(&full);
    assert!(is_full);
    assert!(!occupied, "OpenELB's field counts all addresses");
    assert!(message.starts_with("2 of 2 IPv4 addresses in use, 2 more reserved;"), "{message}");

    let holder = service("n/d").holds(&["10.0.0.3"]).with(|s| s.labels = [("tier", "edge")].into());
    full.services.insert(holder.id.clone(), Arc::new(holder));
    assert_eq!(exhausted(&full).message, message, "a held reservation changes nothing for other Services");
    assert!(!exhausted(&snapshot(&[pool()], &services[..1])).is_full);
}

#[test]
fn partly_unreadable_eip_reports_that() {
    let pool = eip("a", "10.0.0.1-10.0.0.4").with(|e| e.withholds = true);
    assert_eq!(conditions_of(&snapshot(&[pool], &[]), "a")[0], "Ready False InvalidField");
}

#[test]
fn eip_shows_how_many_addresses_it_gives_out() {
    let pool = eip("a", "192.168.0.0/30").default_eip();
    let held = service("n/s").holds(&["192.168.0.1"]).with(|s| s.past.record = record(&["192.168.0.1"]));
    let mut snapshot = snapshot(&[pool], &[held]);
    add_node(&mut snapshot, "n1", "192.168.0.2", &[("eth0", &["192.168.0.2/24"])]);
    add_node(&mut snapshot, "n2", "192.168.0.3", &[("eth0", &["192.168.0.3/24"])]);

    let shown = project_eips(&snapshot, &Overlay::default()).remove(0);
    let status = patch(&shown).unwrap().status;

    assert_eq!(status.usage, 1);
    assert_eq!(status.pool_size, 1);
    assert!(status.occupied);
    let message = |kind: &str| shown.conditions.iter().find(|c| c.kind == kind).unwrap().message.clone();
    assert!(message("EipExhausted").starts_with("1 of 1 IPv4 address in use"), "{}", message("EipExhausted"));
    let left_out =
        "cannot allocate 192.168.0.0 (the first or last address of subnet 192.168.0.0/24 on node n1) and 2 more";
    assert!(message("Ready").ends_with(left_out), "{}", message("Ready"));
}

/// Another load balancer wrote the address of a node into the status. ironlb does not count it, unless ironlb gave the
/// address before.
#[test]
fn only_addresses_that_ironlb_keeps_are_in_use() {
    struct Row {
        given_by_ironlb: bool,
        usage: u64,
    }

    for Row { given_by_ironlb, usage } in
        [Row { given_by_ironlb: true, usage: 1 }, Row { given_by_ironlb: false, usage: 0 }]
    {
        let held = service("n/s").holds(&["192.168.0.3"]).with(|s| {
            if given_by_ironlb {
                s.past.record = record(&["192.168.0.3"]);
            }
        });
        let mut snapshot = snapshot(&[eip("a", "192.168.0.0/29")], &[held]);
        add_node(&mut snapshot, "n1", "192.168.0.3", &[]);
        assert_eq!(project_eips(&snapshot, &Overlay::default())[0].usage, usage);
    }
}

#[test]
fn conflict_names_the_address_and_the_host() {
    use ironlb_model::ConflictDetection::{Disabled, Enforce, Warn};
    let message = |pool: Eip, addresses: &[&str]| {
        let conflict = AddressConflict { mac: mac(0xee), node: "n1".into() };
        let conflicts = ips(addresses).into_iter().map(|address| (address, conflict.clone())).collect();
        let snapshot = snapshot(&[pool], &[service("n/a").holds(&["10.0.0.1"])]);
        let conditions = project_eips(&snapshot, &Overlay { conflicts, ..Overlay::default() }).remove(0).conditions;
        let condition = conditions.into_iter().find(|c| c.kind == "AddressConflict")?;
        assert_eq!(condition.status, ConditionStatus::True);
        assert_eq!(condition.reason, "AddressConflict");
        Some(condition.message)
    };
    let with = |detection| eip("a", "10.0.0.1-10.0.0.2").with(|e| e.conflict_detection = detection);

    let said = message(with(Enforce), &["10.0.0.1"]).unwrap();
    let head = "10.0.0.1 is claimed by 02:00:00:00:00:ee: give that host";
    assert!(said.starts_with(head), "{said}");
    assert!(
        said.contains("ironlb chooses it for no other Service until the host has been silent for some time"),
        "{said}"
    );

    let said = message(with(Warn), &["10.0.0.1"]).unwrap();
    assert!(said.starts_with(head), "{said}");
    assert!(said.contains("ironlb allocates the address anyway"), "{said}");

    assert_eq!(message(with(Disabled), &["10.0.0.1"]), None);
    assert_eq!(message(with(Enforce), &["10.0.0.3"]), None, "the address is in no Eip");

    let said = message(eip("a", "10.0.0.0/24"), &["10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.4", "10.0.0.5"]).unwrap();
    assert!(said.contains("10.0.0.3 is claimed"), "{said}");
    assert!(said.contains("; and 2 more addresses: give"), "{said}");
}

mod properties;

#[test]
fn tenant_cannot_make_an_eip_unready() {
    let squatter =
        service("n/s").with(|s| (s.is_load_balancer, s.external_ips) = (false, [ip("10.0.0.1")].into_iter().collect()));
    let site = snapshot(&[eip("a", "10.0.0.1")], &[squatter]);
    assert_eq!(conditions_of(&site, "a"), ["Ready True Ready", "EipExhausted True EipExhausted"]);
}

#[test]
fn prefix_with_host_bits_gets_one_event_with_its_range() {
    struct Row {
        address: &'static str,
        event_count: usize,
    }

    for Row { address, event_count } in
        [Row { address: "192.0.2.100/28", event_count: 1 }, Row { address: "192.0.2.96/28", event_count: 0 }]
    {
        let object = serde_json::json!({"metadata": {"name": "a"}, "spec": {"address": address}});
        let (pool, issues) = ironlb_translate::eip(&serde_json::from_value(object).unwrap());
        let mut now = snapshot(&[pool], &[service("n/s")]);
        now.issues = issues;

        let steps = [0, 2].into_iter().flat_map(|at| settle(&mut now, &mut memory(), seconds(at)));
        let events = steps.flat_map(|step| step.actions).filter(
            |one| matches!(&one.action, crate::Action::Emit(event) if event.message.contains("192.0.2.96-192.0.2.111")),
        );
        assert_eq!(events.count(), event_count, "{address}");
    }
}
