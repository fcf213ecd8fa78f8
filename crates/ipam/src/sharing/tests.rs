//! A row for each rule of sharing.

mod foreign_keys;

use ironlb_model::{ConditionStatus, OptIn, Port, Service, ServiceId, Sharing, TrafficPolicy, Transport};

use super::{AllocatablePools, Taken};
use crate::Overlay;
use crate::sharers::COMPARED;
use crate::testing::*;

#[test]
fn address_is_shared_only_if_both_request_it_with_different_ports() {
    let local = |s: Service, app: &str| {
        s.with(|s| {
            s.traffic_policy = TrafficPolicy::Local;
            s.selector = [("app", app)].into();
        })
    };
    let automatic = || service("n/web").holds(&["10.0.0.1"]);
    let web = || automatic().requested(&["10.0.0.1"]);
    let new = |id: &str| service(id).requested(&["10.0.0.1"]).ports(&[443]);
    let udp = |s: Service| s.with(|s| s.ports = [Port { transport: Transport::Udp, number: 80 }].into());

    for (what, sharing, holder, newcomer, want) in [
        ("other ports", Sharing::Cluster, web(), new("n/s"), ""),
        ("other ports in another namespace", Sharing::Cluster, web(), new("m/s"), ""),
        ("another transport", Sharing::Cluster, web(), udp(new("n/s")), ""),
        ("one port in common", Sharing::Cluster, web(), new("n/s").ports(&[443, 80]), "RequestTaken"),
        ("never shared", Sharing::Never, web(), new("n/s"), "SharingForbidden"),
        ("one namespace, another", Sharing::Namespace, web(), new("m/s"), "SharingForbidden"),
        ("one namespace, the same", Sharing::Namespace, web(), new("n/s"), ""),
        ("Local joins Cluster", Sharing::Cluster, web(), local(new("n/s"), "a"), ""),
        ("Cluster joins Local", Sharing::Cluster, local(web(), "a"), new("n/s"), ""),
        ("Local, the same pods", Sharing::Cluster, local(web(), "a"), local(new("n/s"), "a"), ""),
        ("Local, other pods", Sharing::Cluster, local(web(), "a"), local(new("n/s"), "b"), ""),
        (
            "Local, another namespace's pods",
            Sharing::Cluster,
            local(web(), "a"),
            local(new("m/s"), "a"),
            "SharingWouldMoveOwner",
        ),
        ("the holder has not requested it", Sharing::Cluster, automatic(), new("n/s"), "SharingNotRequested"),
        ("nor in another namespace", Sharing::Cluster, automatic(), new("m/s"), "SharingNotRequested"),
        ("not ours", Sharing::Cluster, web().with(|s| s.opt_in = OptIn::Other), new("n/s"), "RequestTaken"),
    ] {
        let pool = eip("a", "10.0.0.1-10.0.0.9").with(|e| e.sharing = sharing);
        let id = newcomer.id.to_string();

        let plan = planned(&snapshot(&[pool], &[holder, newcomer]));

        assert_eq!(reasons(&plan, &id).join(","), want, "{what}");
        let verdict = plan.verdict(&ServiceId::parse(&id).unwrap()).unwrap();
        assert_eq!(verdict.vips.len(), usize::from(want.is_empty()), "{what}");
        assert!(verdict.vips.iter().all(|vip| vip.shared_with == Some(ServiceId::new("n", "web"))));
        assert!(plan.services.iter().all(|s| s.verdict.ours.is_err() || s.verdict.released.is_empty()), "{what}");
    }
}

#[test]
fn services_with_different_nodes_share_only_in_one_namespace_and_with_consent() {
    type Change = fn(Service) -> Service;
    let key: Change = |s| s.key("k");
    let openelb: Change = |s| s.with(|s| s.opt_in = OptIn::OpenElb);
    let only_request: Change = |s| s.with(|s| s.opt_in = OptIn::Ours);

    for (what, id, first, second, want) in [
        ("the same key", "n/s", key, key, ""),
        ("OpenELB's annotations", "n/s", openelb, openelb, ""),
        ("another namespace", "m/s", key, key, "SharingWouldMoveOwner"),
        ("two Gateways of Envoy", "n/s", only_request, only_request, "SharingWouldMoveOwner"),
        ("the holder has not consented", "n/s", only_request, openelb, "SharingWouldMoveOwner"),
    ] {
        let holder = first(service("n/web").holds(&["10.0.0.1"]).requested(&["10.0.0.1"]));
        let newcomer = second(service(id).requested(&["10.0.0.1"]).ports(&[25]));
        let pool = eip("a", "10.0.0.1-10.0.0.9").with(|e| e.sharing = Sharing::Cluster);

        let plan = planned(&snapshot(&[pool], &[holder, newcomer.with(|s| s.traffic_policy = TrafficPolicy::Local)]));

        assert_eq!(reasons(&plan, id).join(","), want, "{what}");
    }
}

#[test]
fn two_new_services_of_one_plan_share_by_the_same_rule() {
    let pool = eip("a", "10.0.0.1-10.0.0.9");
    let new = |id: &str, at| service(id).created(at).requested(&["10.0.0.1"]);
    let services = [new("n/a", 1).ports(&[80]), new("n/b", 2).ports(&[81]), new("n/c", 3).ports(&[81])];
    let plan = planned(&snapshot(&[pool], &services));
    assert_eq!(vips(&plan, "n/a"), ips(&["10.0.0.1"]));
    assert_eq!(vips(&plan, "n/b"), ips(&["10.0.0.1"]));
    assert_eq!(reasons(&plan, "n/c"), ["RequestTaken"]);
    let text = message_of(&plan.services[2].verdict.unmet[0]);
    assert!(text.contains("Service n/b"), "{text}");
    assert!(text.contains("port 81/TCP"), "{text}");
}

#[test]
fn conflicting_services_from_openelb_keep_their_address_and_are_reported() {
    let pool = eip("a", "10.0.0.1-10.0.0.9");
    let adopted = |id: &str, at| service(id).created(at).holds(&["10.0.0.1"]).with(|s| s.has_openelb_finalizer = true);
    let plan = planned(&snapshot(std::slice::from_ref(&pool), &[adopted("n/a", 1), adopted("n/b", 2)]));
    for id in ["n/a", "n/b"] {
        assert_eq!(vips(&plan, id), ips(&["10.0.0.1"]), "{id}");
        assert_eq!(reasons(&plan, id), ["SharedClash"], "{id}");
    }
    let both = [adopted("n/a", 1).requested(&["10.0.0.1"]), adopted("n/b", 2).requested(&["10.0.0.1"]).ports(&[443])];
    let plan = planned(&snapshot(std::slice::from_ref(&pool), &both));
    assert_eq!(reasons(&plan, "n/a").len() + reasons(&plan, "n/b").len(), 0);
    assert_eq!(plan.services[0].verdict.vips[0].shared_with, None);
    assert_eq!(plan.services[1].verdict.vips[0].shared_with, Some(ServiceId::new("n", "a")));
}

#[test]
fn later_holder_loses_the_address_after_a_race_of_two_leaders() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").default_eip();
    let held = |id: &str, created, reason: &str, at| {
        with_reason(service(id).created(created).holds(&["10.0.0.1"]), reason, at)
    };
    let plan = planned(&snapshot(
        std::slice::from_ref(&pool),
        &[held("n/a", 1, "Assigned", 9), held("n/b", 2, "Assigned", 5)],
    ));
    assert_eq!(vips(&plan, "n/b"), ips(&["10.0.0.1"]), "the one that got it first, not the older one");
    assert_eq!(vips(&plan, "n/a"), ips(&["10.0.0.2"]));
    assert_eq!(released(&plan.services[0].verdict), ips(&["10.0.0.1"]));
    assert_eq!(reasons(&plan, "n/b"), Vec::<&str>::new(), "its condition has no note");

    // Different ports do not justify it, because no Service requested to share.
    let other_port = held("n/a", 1, "Assigned", 9).ports(&[81]);
    let plan = planned(&snapshot(std::slice::from_ref(&pool), &[other_port.clone(), held("n/b", 2, "Assigned", 5)]));
    assert_eq!(vips(&plan, "n/a"), ips(&["10.0.0.2"]));
    // The request of one Service is not enough. If both request the address, both may stay.
    let (asked, first) = (other_port.requested(&["10.0.0.1"]), held("n/b", 2, "Assigned", 5));
    let plan = planned(&snapshot(std::slice::from_ref(&pool), &[asked.clone(), first.clone()]));
    assert!(!vips(&plan, "n/a").contains(&ip("10.0.0.1")));
    let plan = planned(&snapshot(std::slice::from_ref(&pool), &[asked, first.requested(&["10.0.0.1"])]));
    assert_eq!(vips(&plan, "n/a"), ips(&["10.0.0.1"]));

    // A Service that joined on purpose or was adopted stays, even if a later change of ports causes a conflict.
    for reason in ["Shared", "SharedClash", "RequestTaken"] {
        let plan = planned(&snapshot(
            std::slice::from_ref(&pool),
            &[held("n/a", 1, reason, 9), held("n/b", 2, "Assigned", 5)],
        ));
        assert_eq!(vips(&plan, "n/a"), ips(&["10.0.0.1"]), "{reason}");
        assert_eq!(reasons(&plan, "n/a"), ["SharedClash"], "{reason}");
    }
}

#[test]
fn later_holder_keeps_the_address_if_the_first_one_is_being_deleted() {
    let held = |id: &str, at| with_reason(service(id).holds(&["10.0.0.1"]), "Assigned", at);
    let services = [held("n/first", 5).with(|s| s.deleting = true), held("n/later", 9)];

    let plan = planned(&snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &services));

    assert_eq!(vips(&plan, "n/later"), ips(&["10.0.0.1"]));
}

#[test]
fn service_with_a_foreign_status_loses_the_address_to_its_holder() {
    let pool = eip("a", "10.0.0.1-10.0.0.9").default_eip();
    let given = |id: &str| with_reason(service(id).created(5).holds(&["10.0.0.1"]), "Assigned", 5);
    let given = |id: &str| given(id).with(|s| s.past.record = record(&["10.0.0.1"]));
    let written = || service("n/w").created(1).holds(&["10.0.0.1"]);
    let waiting = with_reason(written(), "NoFreeAddress", 1)
        .with(|s| s.edit_conditions(|all| all[0].status = ConditionStatus::False));
    let moved = with_reason(written(), "Assigned", 1).with(|s| s.past.record = record(&["10.0.0.7"]));

    for (what, newcomer) in [("new", written()), ("it waited", waiting), ("it held another", moved)] {
        let plan = planned(&snapshot(std::slice::from_ref(&pool), &[given("n/g"), newcomer]));

        assert_eq!(vips(&plan, "n/g"), ips(&["10.0.0.1"]), "{what}");
        assert_eq!(reasons(&plan, "n/g"), Vec::<&str>::new(), "{what}");
        let verdict = plan.verdict(&ServiceId::new("n", "w")).unwrap();
        assert_eq!(released(verdict), ips(&["10.0.0.1"]), "{what}");
        assert!(verdict.addresses().all(|address| address != ips(&["10.0.0.1"])[0]), "{what}");
        assert_eq!(verdict.vips.len(), 1, "{what}");
    }

    // A Service that can share the address keeps it. If another controller wrote both statuses, ironlb cannot know
    // which is correct, so both keep it.
    for holders in [[given("n/g"), written().ports(&[443])], [service("n/g").holds(&["10.0.0.1"]), written()]] {
        let plan = planned(&snapshot(std::slice::from_ref(&pool), &holders));
        assert_eq!(vips(&plan, "n/g"), ips(&["10.0.0.1"]));
        assert_eq!(vips(&plan, "n/w"), ips(&["10.0.0.1"]));
    }
}

/// Services that share 10.0.0.1, each with its own port. The one with the highest number came first.
fn crowd(count: u16) -> Vec<Service> {
    let holder = |n: u16| {
        let holder = service(&format!("n/s{n:04}")).holds(&["10.0.0.1"]).requested(&["10.0.0.1"]).ports(&[n]);
        with_reason(holder, if n == count { "Assigned" } else { "Shared" }, 1)
    };
    (1..=count).map(holder).collect()
}

#[test]
fn service_is_compared_with_few_holders_however_many_share_its_address() {
    let holders = crowd(2000);
    let snapshot = snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &holders);
    let pools = AllocatablePools::new(&snapshot);
    let taken = Taken::new(&snapshot, &Overlay::default(), &pools, &crate::Reserved::new(&pools));
    assert!(holders.iter().all(|holder| taken.holders_to_compare(ip("10.0.0.1"), holder).count() <= COMPARED));
    // No holder loses the address, and all agree on the first one.
    let first = ServiceId::new("n", "s2000");
    for entry in planned(&snapshot).services {
        let [vip] = entry.verdict.vips.as_slice() else { panic!("{entry:?}") };
        assert_eq!(vip.shared_with.as_ref(), Some(&first).filter(|first| **first != entry.service.id));
        assert_eq!(vip.address, ip("10.0.0.1"));
        assert_eq!(entry.verdict.notes.len(), 0);
    }
}

#[test]
fn each_of_many_holders_can_refuse_a_new_service() {
    type Change = fn(&mut Service);
    let rows: [(Change, &str); 6] = [
        (|_| {}, ""),
        (|s| s.ports.extend([Port { transport: Transport::Tcp, number: 443 }]), "RequestTaken"),
        (|s| s.opt_in = OptIn::Other, "RequestTaken"),
        (|s| s.requested.clear(), "SharingNotRequested"),
        (|s| s.id.namespace = "m".into(), "SharingForbidden"),
        (|s| (s.traffic_policy, s.opt_in) = (TrafficPolicy::Local, OptIn::Ours), "SharingWouldMoveOwner"),
    ];
    let pool = eip("a", "10.0.0.1-10.0.0.9").with(|e| e.sharing = Sharing::Namespace);

    for (change, want) in rows {
        for changed in 0..40 {
            let mut services: Vec<Service> = crowd(40).into_iter().zip(0..).map(|(s, at)| s.created(at)).collect();
            change(&mut services[changed]);
            services.push(service("n/new").requested(&["10.0.0.1"]).ports(&[443]));

            let plan = planned(&snapshot(std::slice::from_ref(&pool), &services));

            assert_eq!(reasons(&plan, "n/new").join(","), want, "holder {changed}");
        }
    }
}

#[test]
fn two_of_many_holders_with_one_port_keep_the_address_and_are_reported() {
    let mut holders = crowd(100);
    holders[80].ports = holders[70].ports.clone();
    let plan = planned(&snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &holders));
    for id in ["n/s0071", "n/s0081"] {
        assert_eq!(vips(&plan, id), ips(&["10.0.0.1"]), "{id}");
        assert_eq!(reasons(&plan, id), ["SharedClash"], "{id}");
    }
}

#[test]
fn sharing_key_gives_the_address_of_a_service_with_the_same_key_if_a_request_would() {
    let dns = || service("n/dns").key("dns").holds(&["10.0.0.5"]);
    let new = |id: &str| service(id).key("dns").ports(&[443]);
    let of_metallb = service("n/www").requested(&["10.0.0.5"]).holds(&["10.0.0.5"]).with(|s| {
        (s.opt_in, s.load_balancer_class) = (OptIn::Absent, Some("ironlb.io/ironlb".to_owned()));
    });

    for (what, sharing, holder, newcomer, want) in [
        ("the same key", Sharing::Namespace, dns(), new("n/s"), "10.0.0.5"),
        ("the holder names its address", Sharing::Namespace, dns().requested(&["10.0.0.5"]), new("n/s"), "10.0.0.5"),
        ("the newcomer names it", Sharing::Namespace, dns(), new("n/s").requested(&["10.0.0.5"]), "10.0.0.5"),
        ("the newcomer names another", Sharing::Namespace, dns(), new("n/s").requested(&["10.0.0.7"]), "10.0.0.7"),
        ("another key", Sharing::Cluster, dns(), new("n/s").key("mail"), "10.0.0.1"),
        ("the same port", Sharing::Cluster, dns(), new("n/s").ports(&[80]), "10.0.0.1"),
        ("never shared", Sharing::Never, dns(), new("n/s"), "10.0.0.1"),
        ("another namespace", Sharing::Namespace, dns(), new("m/s"), "10.0.0.1"),
        ("another namespace, by a request", Sharing::Namespace, dns(), new("m/s").requested(&["10.0.0.5"]), ""),
        ("another namespace, allowed", Sharing::Cluster, dns(), new("m/s"), "10.0.0.5"),
        (
            "a tenant without the key",
            Sharing::Cluster,
            dns().requested(&["10.0.0.5"]),
            new("m/s").key("x").requested(&["10.0.0.5"]),
            "",
        ),
        (
            "MetalLB's Service without a key",
            Sharing::Cluster,
            of_metallb,
            service("m/s").requested(&["10.0.0.5"]).ports(&[443]),
            "",
        ),
        ("another Eip is named", Sharing::Cluster, dns(), new("n/s").eip("b"), "10.0.1.1"),
        ("the holder is not ours", Sharing::Cluster, dns().with(|s| s.opt_in = OptIn::Other), new("n/s"), "10.0.0.1"),
        ("a live address stays", Sharing::Cluster, dns(), new("n/s").holds(&["10.0.0.3"]), "10.0.0.3"),
        ("both are new", Sharing::Namespace, service("n/dns").key("dns"), new("n/s"), "10.0.0.1"),
    ] {
        let pools = [eip("a", "10.0.0.1-10.0.0.9").with(|e| e.sharing = sharing), eip("b", "10.0.1.1")];
        let id = newcomer.id.to_string();

        let plan = planned(&snapshot(&pools, &[holder, newcomer]));

        assert_eq!(vips(&plan, &id).iter().map(ToString::to_string).collect::<String>(), want, "{what}");
    }
}

#[test]
fn sharing_key_finds_an_address_that_the_snapshot_does_not_show_yet() {
    let services = [service("n/dns").key("dns"), service("n/s").key("dns").ports(&[443])];
    let overlay = Overlay { written: [(ServiceId::new("n", "dns"), ips(&["10.0.0.5"]))].into(), ..Overlay::default() };
    let plan = crate::plan(&snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &services), &overlay);
    assert_eq!(vips(&plan, "n/s"), ips(&["10.0.0.5"]));
}

#[test]
fn tenant_with_the_same_key_on_many_addresses_hides_no_address_of_another_namespace() {
    let mut services: Vec<Service> =
        (1..50).map(|n| service(&format!("m/s{n}")).key("dns").holds(&[&format!("10.0.0.{n}")])).collect();
    services.extend([service("n/dns").key("dns").holds(&["10.0.0.99"]), service("n/s").key("dns").ports(&[443])]);
    let pool = eip("a", "10.0.0.0/24").with(|e| e.sharing = Sharing::Cluster);
    assert_eq!(vips(&planned(&snapshot(&[pool], &services)), "n/s"), ips(&["10.0.0.99"]));
}

/// MetalLB lets Services with `Local` share across namespaces.
#[test]
fn sharer_keeps_its_address_while_only_the_other_sharer_is_adopted() {
    let local = |id| service(id).key("k").holds(&["10.0.0.1"]).with(|s| s.traffic_policy = TrafficPolicy::Local);
    let adopted = local("n/one").with(|s| s.past.record = record(&["10.0.0.1"]));

    let plan = planned(&snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[adopted, local("m/two").ports(&[443])]));

    assert_eq!(vips(&plan, "m/two"), ips(&["10.0.0.1"]));
}

#[test]
fn forged_record_of_a_tenant_takes_no_inherited_address() {
    let forged = service("m/tenant").holds(&["10.0.0.1"]).with(|s| s.past.record = record(&["10.0.0.1"]));
    let owner = service("n/owner").holds(&["10.0.0.1"]).with(|s| s.past.record.inherited = ips(&["10.0.0.1"]));
    let plan = planned(&snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &[forged, owner]));
    assert_eq!(vips(&plan, "n/owner"), ips(&["10.0.0.1"]));
    assert_eq!(reasons(&plan, "n/owner"), ["SharedClash"]);
}

#[test]
fn request_that_waited_takes_no_address_that_another_load_balancer_has_cleared() {
    struct Row {
        owner: Service,
        is_paused: bool,
        owner_gets: usize,
        waiter_gets: usize,
    }

    let inherited = service("n/owner").created(5).with(|s| s.past.record.inherited = ips(&["10.0.0.5"]));
    let restored = service("n/owner").created(5).with(|s| s.past.record = record(&["10.0.0.5"]));
    let assigned = with_reason(restored.clone(), "Assigned", 1);
    let contended = with_reason(restored.clone(), "WritesReverted", 1)
        .with(|s| s.edit_conditions(|all| all[0].status = ConditionStatus::False));

    // An annotation alone may be from a copied manifest.
    for Row { owner, is_paused, owner_gets, waiter_gets } in [
        Row { owner: inherited, is_paused: false, owner_gets: 1, waiter_gets: 0 },
        Row { owner: assigned, is_paused: false, owner_gets: 1, waiter_gets: 0 },
        Row { owner: contended.clone(), is_paused: true, owner_gets: 0, waiter_gets: 0 },
        Row { owner: contended, is_paused: false, owner_gets: 1, waiter_gets: 0 },
        Row { owner: restored, is_paused: false, owner_gets: 0, waiter_gets: 1 },
    ] {
        let contended = is_paused.then(|| (owner.id.clone(), None)).into_iter().collect();
        let site = snapshot(
            &[eip("a", "10.0.0.5").default_eip()],
            &[service("m/waits").requested(&["10.0.0.5"]), owner.clone()],
        );

        let plan = crate::plan(&site, &Overlay { contended, ..Overlay::default() });

        assert_eq!(vips(&plan, "n/owner").len(), owner_gets, "{is_paused} {owner:?}");
        assert_eq!(vips(&plan, "m/waits").len(), waiter_gets, "{is_paused} {owner:?}");
    }
}

#[test]
fn request_that_waited_takes_no_port_of_a_shared_address_that_was_cleared() {
    let cleared = |id, port| service(id).key("k").ports(&[port]).with(|s| s.past.record.inherited = ips(&["10.0.0.5"]));
    let waits = service("n/waits").created(5).key("k").ports(&[443]).requested(&["10.0.0.5"]);
    let alone = cleared("n/without-key", 22).with(|s| s.details = None);
    let services = [cleared("n/a", 80), cleared("n/b", 443), waits, alone];
    let plan = planned(&snapshot(&[eip("a", "10.0.0.1-10.0.0.9")], &services));
    let held = ["n/a", "n/b", "n/waits", "n/without-key"].map(|id| vips(&plan, id));
    assert_eq!(held, [&["10.0.0.5"][..], &["10.0.0.5"], &[], &["10.0.0.1"]].map(ips));
}

/// The message for the Service `m/new` with the key `k`, if `holder` has the only address.
fn message_of_full_eip(sharing: Sharing, holder: Service) -> String {
    let pool = eip("a", "10.0.0.1/32").with(|e| e.sharing = sharing);
    let plan = planned(&snapshot(&[pool], &[holder.holds(&["10.0.0.1"]), service("m/new").key("k")]));
    assert_eq!(reasons(&plan, "m/new"), ["EipFull"]);
    message_of(&plan.verdict(&ServiceId::new("m", "new")).unwrap().unmet[0])
}

#[test]
fn full_eip_names_the_obstacle_to_sharing() {
    let local = service("n/old").ports(&[443]).with(|s| s.traffic_policy = TrafficPolicy::Local);
    for (sharing, holder, want) in [
        (Sharing::Namespace, service("m/old"), "uses port 80/TCP"),
        (Sharing::Cluster, service("n/old"), "one of this Service's ports"),
        (Sharing::Cluster, local, "externalTrafficPolicy Local"),
        (Sharing::Never, service("m/old"), "spec.sharing of Eip a is Never"),
    ] {
        let message = message_of_full_eip(sharing, holder.key("k"));
        assert!(message.contains(want), "{message}");
        assert!(!message.contains("n/old"), "{message}");
    }
}

#[test]
fn full_eip_does_not_reveal_the_key_of_a_namespace_that_may_not_share() {
    for sharing in [Sharing::Namespace, Sharing::Never] {
        let [right, wrong] = ["k", "other"].map(|key| message_of_full_eip(sharing, service("n/old").key(key)));
        assert_eq!(right, wrong);
        assert!(right.contains("spec.sharing"), "{right}");
    }
}

#[test]
fn local_services_without_a_key_share_only_if_they_select_the_same_pods() {
    let local = |id: &str, app: &str| {
        service(id).requested(&["10.0.0.1"]).with(|s| {
            s.opt_in = OptIn::Ours;
            s.traffic_policy = TrafficPolicy::Local;
            s.selector = [("app", app)].into();
        })
    };

    for (app, refusal) in [("web", ""), ("mail", "SharingWouldMoveOwner")] {
        let services = [local("n/web", "web").holds(&["10.0.0.1"]), local("n/s", app).ports(&[25])];

        let plan = planned(&snapshot(&[eip("a", "10.0.0.1")], &services));

        assert_eq!(reasons(&plan, "n/s").join(","), refusal, "{app}");
    }
}

/// `Assigned` on both Services would look like a race of two leaders, and one of them would lose the address.
#[test]
fn sharer_does_not_become_the_first_holder_while_the_other_write_is_in_flight() {
    for reason in ["Shared", "SharingNotAllowed"] {
        let first = service("n/first");
        let sharer = with_reason(service("n/sharer").holds(&["10.0.0.1"]).ports(&[443]), reason, 1);
        let overlay = Overlay { written: [(first.id.clone(), ips(&["10.0.0.1"]))].into(), ..Overlay::default() };

        let plan = crate::plan(&snapshot(&[eip("a", "10.0.0.1")], &[first, sharer]), &overlay);

        let verdict = plan.verdict(&ServiceId::new("n", "sharer")).unwrap();
        assert_eq!(verdict.reason().name(), "Shared", "{reason}");
    }
}
