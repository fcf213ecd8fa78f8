mod properties;

use std::collections::{BTreeMap, BTreeSet};

use ironlb_model::{
    ADDRESS_ASSIGNED, Announcement, Condition, ConditionStatus, DrainCause, Eip, Endpoint, Endpoints, IngressAddress,
    InterfaceChoice, IpFamily, NodeFaults, NodeName, OptIn, Selector, Service, ServiceId, Timestamp, TrafficPolicy,
    WallTime,
};

use super::*;
use crate::site::{
    edit_eip, edit_node, edit_service, eip, endpoint, interface, interfaces, ip, node_address, node_name,
    put_endpoints, put_service, reports, service, site, vip,
};
use crate::{ExcludeLabel, LocalView, Memory, Snapshot, WithholdCause};

const NOW: Timestamp = Timestamp::from_millis(1_000_000);

/// The view of the `n`th of `nodes` speakers. All nodes are alive, and no vip has an owner.
fn view(n: u32, nodes: u32) -> LocalView {
    LocalView {
        interfaces: interfaces(n),
        candidates: (0..nodes).map(node_name).collect(),
        ..LocalView::new(node_name(n))
    }
}

fn decide_at(n: u32, nodes: u32, site: &Snapshot) -> Announcements {
    decide(site, &view(n, nodes), &Memory::default(), NOW)
}

#[test]
fn can_reach_with_the_address_of_a_node_gives_each_vip_one_owner() {
    let target = node_address(0);
    for nodes in [1, 3] {
        let mut site = site(nodes, 30);
        edit_eip(&mut site, |e| e.interface = InterfaceChoice::CanReach(target));
        let mut views = views(nodes);
        for (view, route) in views.iter_mut().zip(["lo", "eth0", "eth0"]) {
            view.can_reach.insert(target, route.into());
        }
        let owners: BTreeSet<Vec<NodeName>> = (0..30).map(|n| owners(&site, vip(n), &views)).collect();
        assert_eq!(owners, (0..nodes).map(|n| vec![node_name(n)]).collect());
    }
}

#[test]
fn nodes_agree_on_an_interface_that_some_know_by_an_alternative_name() {
    let mut site = site(3, 30);
    edit_eip(&mut site, |e| e.interface = InterfaceChoice::Named("enp1s0".into()));
    let mut views = views(3);
    for view in &mut views[..2] {
        let eth0 = view.interfaces.by_name.get_mut(&"eth0".into()).unwrap();
        eth0.alternative_names.push("enp1s0".into());
        let report = Arc::make_mut(site.speakers.get_mut(&view.node).unwrap());
        let reported = report.interfaces.iter_mut().find(|i| i.name == "eth0".into()).unwrap();
        reported.alternative_names.push("enp1s0".into());
    }
    let owners: BTreeSet<Vec<NodeName>> = (0..30).map(|n| owners(&site, vip(n), &views)).collect();
    assert_eq!(owners, (0..2).map(|n| vec![node_name(n)]).collect());
}

/// The nodes that would own `vip` if each decided alone.
fn owners(site: &Snapshot, vip: IpAddr, views: &[LocalView]) -> Vec<NodeName> {
    let owns = |view: &&LocalView| decide(site, view, &Memory::default(), NOW).layer2.contains_key(&vip);
    views.iter().filter(owns).map(|view| view.node.clone()).collect()
}

fn views(nodes: u32) -> Vec<LocalView> {
    (0..nodes).map(|n| view(n, nodes)).collect()
}

fn reason_at(n: u32, nodes: u32, site: &Snapshot) -> &'static str {
    decide_at(n, nodes, site).withheld.get(&vip(0)).map_or("announced", crate::site::variant)
}

#[test]
fn each_reason_for_no_announcement_is_reported() {
    type Change = fn(&mut Snapshot);
    let rows: &[(&str, Change)] = &[
        ("announced", |_| {}),
        ("announced", |s| edit_eip(s, |e| e.announcement = Announcement::Vip)),
        ("announced", |s| edit_eip(s, |e| e.disabled = true)),
        ("announced", |s| edit_eip(s, |e| e.deleting = true)),
        ("BgpNotConfigured", |s| edit_eip(s, |e| e.announcement = Announcement::Bgp)),
        ("OpenElbRunning", |s| s.openelb.push("Deployment openelb-system/openelb-controller".to_owned())),
        ("NoPool", |s| s.eips.clear()),
        ("NodeAddress", |s| edit_node(s, 0, |n| n.addresses.push(vip(0)))),
        ("NodeAddress", |s| edit_node(s, 0, |n| n.external_addresses = vec![vip(0)])),
        ("NoEndpoints", |s| s.endpoints.remove(&ServiceId::new("default", "s0"))),
        ("NoEndpoints", |s| put_endpoints(s, "s0", &[])),
        ("NodeNotSelected", |s| {
            edit_eip(s, |e| e.node_selector = Some(Selector::labels([("rack".into(), "1".into())].into())))
        }),
        ("InterfaceMissing", |s| edit_eip(s, |e| e.interface = InterfaceChoice::Named("eth9".into()))),
        ("CannotReach", |s| edit_eip(s, |e| e.interface = InterfaceChoice::CanReach(ip("203.0.113.1")))),
        ("NodeMissing", |s| s.nodes.clear()),
        ("NoLocalEndpoint", |s| {
            edit_service(s, "s0", |x| x.traffic_policy = TrafficPolicy::Local);
            put_endpoints(s, "s0", &[9]);
        }),
    ];

    for (want, change) in rows {
        let mut site = site(1, 1);
        change(&mut site);

        assert_eq!(reason_at(0, 1, &site), *want);
        let reported: Vec<String> = decide_at(0, 1, &site).report.withheld.into_iter().map(|w| w.reason).collect();
        let is_reported = !matches!(*want, "announced" | "NodeMissing");
        let reason = decide_at(0, 1, &site).withheld.get(&vip(0)).map(|cause| cause.reason().name());
        assert_eq!(reported, Vec::from_iter(reason.filter(|_| is_reported)), "{want}");
    }
}

#[test]
fn service_that_is_not_ours_or_is_deleted_has_no_vip() {
    for change in [
        (|s| s.deleting = true) as fn(&mut Service),
        |s| s.is_load_balancer = false,
        |s| s.opt_in = OptIn::Absent,
        |s| s.load_balancer_class = Some("other".to_owned()),
        |s| s.ingress.clear(),
    ] {
        let mut site = site(1, 1);
        site.settings.service_selection = ironlb_model::ServiceSelection::Annotated;
        edit_service(&mut site, "s0", change);
        let found = decide_at(0, 1, &site);
        assert!(found.layer2.is_empty());
        assert!(found.withheld.is_empty());
    }
}

#[test]
fn a_speaker_that_is_not_ready_announces_nothing() {
    let mut view = view(0, 2);
    view.candidates.remove(&node_name(0));
    let found = decide(&site(2, 3), &view, &Memory::default(), NOW);
    assert!(found.layer2.is_empty());
    assert!(found.withheld.values().all(|reason| *reason == WithholdCause::SpeakerNotReady));
    assert!(found.report.withheld.is_empty(), "other nodes report");
}

#[test]
fn an_owner_keeps_its_vip_while_it_may() {
    let site = site(3, 1);
    let mut views = views(3);
    let first = owners(&site, vip(0), &views);
    assert_eq!(first.len(), 1);

    for n in 0..3 {
        for view in &mut views {
            view.owners.insert(vip(0), node_name(n));
        }
        assert_eq!(owners(&site, vip(0), &views), [node_name(n)]);
    }

    // A cordoned or excluded owner keeps the vip, because a move breaks connections.
    let mut site = site;
    edit_node(&mut site, 2, |n| (n.cordoned, n.excluded, n.ready) = (true, true, false));
    assert_eq!(owners(&site, vip(0), &views), [node_name(2)]);

    // A dead node is no candidate.
    for view in &mut views {
        view.candidates.remove(&node_name(2));
    }
    let next = owners(&site, vip(0), &views);
    assert_eq!(next.len(), 1);
    assert_ne!(next, [node_name(2)]);
}

#[test]
fn the_better_preference_comes_before_the_hash() {
    type Change = fn(&mut ironlb_model::Node);
    let cordoned: Change = |n| n.cordoned = true;
    let excluded: Change = |n| n.excluded = true;
    let fine: Change = |_| {};

    struct Row {
        name: &'static str,
        changes: [Change; 2],
        owner: u32,
    }
    let rows = [
        Row { name: "cordoned, fine", changes: [cordoned, fine], owner: 1 },
        Row { name: "fine, cordoned", changes: [fine, cordoned], owner: 0 },
        Row { name: "excluded, cordoned", changes: [excluded, cordoned], owner: 1 },
        Row { name: "cordoned, excluded", changes: [cordoned, excluded], owner: 0 },
    ];

    for Row { name, changes, owner } in rows {
        let mut site = site(2, 20);
        for (n, change) in (0..).zip(changes) {
            edit_node(&mut site, n, change);
        }

        for n in 0..20 {
            assert_eq!(owners(&site, vip(n), &views(2)), [node_name(owner)], "{name}");
        }
    }
}

#[test]
fn a_node_whose_kube_proxy_does_not_answer_is_preferred_less() {
    let mut site = site(3, 30);
    let owners = |site: &Snapshot, kube_proxy: [Option<bool>; 3]| {
        let mut site = site.clone();
        let mut views = views(3);
        for (view, kube_proxy) in views.iter_mut().zip(kube_proxy) {
            view.faults = NodeFaults::with_kube_proxy(kube_proxy);
            Arc::make_mut(site.speakers.get_mut(&view.node).unwrap()).faults = NodeFaults::with_kube_proxy(kube_proxy);
        }
        (0..30).flat_map(|n| owners(&site, vip(n), &views)).collect::<BTreeSet<NodeName>>()
    };
    let all: BTreeSet<NodeName> = (0..3).map(node_name).collect();

    assert_eq!(owners(&site, [Some(true), Some(false), Some(true)]), [node_name(0), node_name(2)].into());
    assert_eq!(owners(&site, [Some(false); 3]), all, "the cluster has no kube-proxy");
    assert_eq!(owners(&site, [Some(true), None, Some(true)]), all, "an unknown state of kube-proxy is no fault");

    for n in [0, 2] {
        edit_node(&mut site, n, |node| node.cordoned = true);
    }
    assert_eq!(owners(&site, [Some(true), Some(false), Some(true)]), [node_name(1)].into());
}

#[test]
fn exclude_label_has_the_effect_of_the_flag() {
    struct Row {
        setting: ExcludeLabel,
        all_excluded: bool,
        owning_nodes: usize,
    }
    let rows = [
        Row { setting: ExcludeLabel::LastResort, all_excluded: false, owning_nodes: 1 },
        Row { setting: ExcludeLabel::LastResort, all_excluded: true, owning_nodes: 2 },
        Row { setting: ExcludeLabel::Strict, all_excluded: false, owning_nodes: 1 },
        Row { setting: ExcludeLabel::Strict, all_excluded: true, owning_nodes: 0 },
        Row { setting: ExcludeLabel::Ignore, all_excluded: false, owning_nodes: 2 },
        Row { setting: ExcludeLabel::Ignore, all_excluded: true, owning_nodes: 2 },
    ];

    for Row { setting, all_excluded, owning_nodes } in rows {
        let mut site = site(2, 20);
        edit_node(&mut site, 0, |n| n.excluded = true);
        edit_node(&mut site, 1, |n| n.excluded = all_excluded);
        let views: Vec<LocalView> =
            views(2).into_iter().map(|view| LocalView { exclude_label: setting, ..view }).collect();

        let nodes: BTreeSet<NodeName> = (0..20).flat_map(|n| owners(&site, vip(n), &views)).collect();

        assert_eq!(nodes.len(), owning_nodes, "{setting:?} {all_excluded}");
        if owning_nodes == 0 {
            let found = decide(&site, &views[0], &Memory::default(), NOW);
            assert_eq!(found.withheld.get(&vip(0)), Some(&WithholdCause::ExcludedByLabel));
        }
    }
}

#[test]
fn a_node_counts_as_down_after_a_minute_unless_most_are() {
    struct Row {
        down: Vec<u32>,
        seconds: u64,
        owning: Vec<u32>,
    }
    let rows = [
        Row { down: vec![0], seconds: 59, owning: vec![0, 1, 2] },
        Row { down: vec![0], seconds: 60, owning: vec![1, 2] },
        Row { down: vec![0, 1], seconds: 60, owning: vec![0, 1, 2] },
    ];

    for Row { down, seconds, owning } in rows {
        let mut site = site(3, 30);
        let mut memory = Memory::default();
        for n in down {
            edit_node(&mut site, n, |node| node.ready = false);
            memory.not_ready_since.insert(node_name(n), NOW - std::time::Duration::from_secs(seconds));
        }

        let owns = |n: &u32| !decide(&site, &view(*n, 3), &memory, NOW).layer2.is_empty();
        assert_eq!((0..3).filter(owns).collect::<Vec<_>>(), owning, "NotReady for {seconds} s");
        let wakes = decide(&site, &view(1, 3), &memory, NOW).wake_at;
        assert_eq!(wakes.is_some(), seconds < 60, "time alone changes it only before");
    }
}

#[test]
fn local_policy_takes_only_nodes_with_a_usable_endpoint() {
    let mut site = site(4, 1);
    edit_service(&mut site, "s0", |s| s.traffic_policy = TrafficPolicy::Local);
    for n in 0..4 {
        put_endpoints(&mut site, "s0", &[n]);
        assert_eq!(owners(&site, vip(0), &views(4)), [node_name(n)]);
    }
    assert_eq!(reason_at(0, 4, &site), "NoLocalEndpoint");

    let endpoint = |n, ready, terminating| Endpoint { ready, terminating, ..endpoint(0, n) };
    let mut put = |endpoints: Vec<Endpoint>| {
        site.endpoints.insert(ServiceId::new("default", "s0"), Arc::new(Endpoints::new(endpoints).into()));
        owners(&site, vip(0), &views(4))
    };
    assert_eq!(put(vec![endpoint(1, false, true), endpoint(2, true, false)]), [node_name(2)]);
    assert_eq!(put(vec![endpoint(1, false, true)]), [node_name(1)], "the last endpoint that still serves");
    assert_eq!(put(vec![endpoint(1, false, false)]), [], "an endpoint that is neither ready nor terminating");
}

/// kube-proxy sends a connection only to endpoints of the vip's own family.
#[test]
fn an_endpoint_counts_for_vips_of_its_own_family() {
    let vips = [vip(0), ip("2001:db8::1")];
    for policy in [TrafficPolicy::Cluster, TrafficPolicy::Local] {
        for (family, announced) in [(IpFamily::V4, [true, false]), (IpFamily::V6, [false, true])] {
            let mut site = site(1, 0);
            let off_subnet = InterfaceChoice::Named("eth0".into());
            site.eips.insert("six".into(), Arc::new(Eip { interface: off_subnet, ..eip("six", "2001:db8::/64") }));
            put_service(&mut site, Service { traffic_policy: policy, ..service("s0", &vips) });
            let endpoints = vec![Endpoint { family, ..endpoint(0, 0) }];
            site.endpoints.insert(ServiceId::new("default", "s0"), Arc::new(Endpoints::new(endpoints).into()));
            let found = decide(&site, &view(0, 1), &Memory::default(), NOW);
            assert_eq!(vips.map(|vip| found.layer2.contains_key(&vip)), announced, "{policy:?} {family}");
            let reasons: Vec<&str> = found.withheld.values().map(crate::site::variant).collect();
            assert_eq!(reasons, ["NoEndpoints"], "{policy:?} {family}");
        }
    }
}

#[test]
fn only_nodes_on_the_subnet_are_taken_if_there_are_any() {
    let mut site = site(3, 1);
    site.speakers.insert(node_name(1), reports(1, &[("eth0", true, &["192.0.2.1/24"])]).into());
    let mut views = views(3);
    views[1].interfaces.by_name = [("eth0".into(), interface("eth0", &["192.0.2.1/24"]))].into();
    edit_node(&mut site, 1, |n| n.addresses = vec![ip("192.0.2.1")]);

    for n in [0, 2] {
        for view in &mut views {
            view.owners.insert(vip(0), node_name(1));
            view.candidates = [node_name(1), node_name(n)].into();
        }
        assert_eq!(owners(&site, vip(0), &views), [node_name(n)], "even the owner loses the vip");
        let found = decide(&site, &views[1], &Memory::default(), NOW);
        assert_eq!(found.withheld.get(&vip(0)), Some(&WithholdCause::NotOnSubnet));
    }

    // Without other nodes, a node off the subnet announces the vip.
    site.nodes.retain(|name, _| *name == node_name(1));
    for view in &mut views {
        view.candidates = [node_name(1)].into();
    }
    let found = decide(&site, &views[1], &Memory::default(), NOW);
    let spec = found.layer2.get(&vip(0)).unwrap();
    assert_eq!(spec.interface.as_str(), "eth0");
}

#[test]
fn a_vip_on_no_subnet_has_an_owner_on_each_lan() {
    let mut site = site(4, 1);
    let mut views = views(4);
    for (n, view) in views.iter_mut().enumerate() {
        let prefix = format!("192.0.{}.{}/24", n / 2, n + 1).parse().unwrap();
        view.interfaces.by_name.get_mut(&"eth0".into()).unwrap().prefixes = vec![prefix];
        let report = Arc::make_mut(site.speakers.get_mut(&view.node).unwrap());
        report.interfaces.iter_mut().filter(|i| i.name == "eth0".into()).for_each(|i| i.prefixes = vec![prefix]);
        edit_node(&mut site, u32::try_from(n).unwrap(), |node| node.addresses = vec![prefix.addr()]);
    }
    let owners = owners(&site, vip(0), &views);
    let lans: Vec<bool> = owners.iter().map(|node| [node_name(0), node_name(1)].contains(node)).collect();
    assert_eq!(lans, [true, false], "{owners:?}");
}

#[test]
fn a_node_takes_a_vip_from_its_owner_on_request() {
    let mut site = site(3, 1);
    edit_node(&mut site, 2, |n| n.takes = [vip(0)].into());
    let mut views = views(3);
    views.iter_mut().for_each(|view| _ = view.owners.insert(vip(0), node_name(0)));
    assert_eq!(owners(&site, vip(0), &views), [node_name(2)]);
    let owner = decide(&site, &views[0], &Memory::default(), NOW);
    assert_eq!(owner.candidacies.get(&vip(0)).map(|(_, candidacy)| *candidacy), Some(Candidacy::HandsOver));
    edit_node(&mut site, 2, |n| n.drain = Some(DrainCause::Annotation));
    assert_eq!(owners(&site, vip(0), &views), [node_name(0)], "a drained node takes nothing");
}

#[test]
fn the_annotation_of_a_node_chooses_the_interface() {
    let mut site = site(1, 1);
    let mut view = view(0, 1);
    // The vip is on no subnet.
    for (name, address) in [("eth0", format!("{}/24", node_address(0))), ("eth9", "198.51.100.7/24".to_owned())] {
        view.interfaces.by_name.insert(name.into(), interface(name, &[&address]));
    }

    for (wanted, interface) in [
        (None, "eth0"),
        (Some("198.51.100.7/32"), "eth9"),
        (Some("198.51.100.0/24"), "eth9"),
        (Some("203.0.113.0/24"), "eth0"),
    ] {
        edit_node(&mut site, 0, |n| n.layer2_interface = wanted.map(|text| text.parse().unwrap()));

        let found = decide(&site, &view, &Memory::default(), NOW);
        assert_eq!(found.layer2.get(&vip(0)).unwrap().interface.as_str(), interface, "{wanted:?}");
    }
}

#[test]
fn an_address_bound_to_an_interface_is_no_subnet() {
    // kube-proxy in IPVS mode binds every vip on every node.
    let mut site = site(2, 1);
    let bound = format!("{}/32", vip(0));
    site.speakers.insert(node_name(0), reports(0, &[("kube-ipvs0", true, &[&bound])]).into());
    let mut views = views(2);
    views[0].interfaces.by_name = [("kube-ipvs0".into(), interface("kube-ipvs0", &[&bound]))].into();
    assert_eq!(owners(&site, vip(0), &views), [node_name(1)]);
}

#[test]
fn node_needs_the_rules_of_kube_proxy_for_each_vip_that_can_move_to_it() {
    type Change = fn(&mut Snapshot);
    let rows: [(&str, Change, bool); 3] = [
        ("another node owns the vip", |_| {}, true),
        ("this node is drained", |s| edit_node(s, 0, |n| n.drain = Some(DrainCause::Annotation)), true),
        ("no node has the interface", |s| edit_eip(s, |e| e.interface = InterfaceChoice::Named("eth9".into())), false),
    ];
    for (name, change, is_needed) in rows {
        let mut site = site(2, 1);
        change(&mut site);
        let mut view = view(0, 2);
        view.owners.insert(vip(0), node_name(1));

        let decided = decide(&site, &view, &Memory::default(), NOW);

        assert_eq!(crate::served_families(&decided, &decided.report).contains(&IpFamily::V4), is_needed, "{name}");
    }
}

#[test]
fn a_drained_node_leaves_its_vip_if_another_node_can_announce_it() {
    let mut site = site(2, 1);
    edit_node(&mut site, 0, |n| n.drain = Some(DrainCause::Annotation));
    let mut views = views(2);
    for view in &mut views {
        view.owners.insert(vip(0), node_name(0));
    }
    assert_eq!(owners(&site, vip(0), &views), [node_name(1)]);
    assert_eq!(reason_at(0, 2, &site), "Draining");
    edit_node(&mut site, 1, |n| n.drain = Some(DrainCause::OutOfService));
    let found = decide(&site, &views[0], &Memory::default(), NOW);
    assert!(found.layer2[&vip(0)].is_kept_despite_drain);
}

#[test]
fn vip_of_a_deleted_eip_keeps_its_last_settings() {
    let mut site = site(1, 1);
    edit_eip(&mut site, |e| e.announcement = Announcement::Vip);
    let mut memory = Memory::default();
    let seen = crate::step(&site, &view(0, 1), &mut memory, NOW);
    site.eips.clear();
    let found = crate::step(&site, &view(0, 1), &mut memory, NOW).announcements;
    assert_eq!(found.layer2[&vip(0)], seen.announcements.layer2[&vip(0)]);
    assert_eq!(found.interfaces, ["eth0".into()].into(), "speakers still hear each other there");
    assert_eq!(decide_at(0, 1, &site).withheld.get(&vip(0)), Some(&WithholdCause::NoPool), "the Eip was never seen");
}

#[test]
fn a_vip_outside_every_spec_belongs_to_the_eip_that_lists_it() {
    let mut site = site(1, 1);
    let vip = ip("203.0.113.7");
    put_service(&mut site, service("s0", &[vip]));
    assert_eq!(decide_at(0, 1, &site).withheld.get(&vip), Some(&WithholdCause::NoPool));
    let mut lists = eip("lists", "198.51.100.0/24");
    lists.status.used.insert(vip, [ServiceId::new("default", "s0")].into());
    site.eips.insert("lists".into(), lists.into());
    let found = decide_at(0, 1, &site);
    assert_eq!(found.layer2.get(&vip).unwrap().eip.as_str(), "lists");
}

#[test]
fn first_of_overlapping_eips_counts() {
    let mut site = site(1, 1);
    let mut younger = eip("a-younger", "10.0.0.0/30");
    younger.created = WallTime(1_800_000_000);
    site.eips.insert("a-younger".into(), younger.into());
    assert_eq!(decide_at(0, 1, &site).layer2.get(&vip(0)).unwrap().eip.as_str(), "pool");
    let accepted = |status| Condition { kind: "Accepted".into(), status, reason: "".into(), message: String::new() };
    let younger = Arc::make_mut(site.eips.get_mut(&"a-younger".into()).unwrap());
    younger.status.conditions.push(accepted(ConditionStatus::True));
    assert_eq!(decide_at(0, 1, &site).layer2.get(&vip(0)).unwrap().eip.as_str(), "a-younger");
}

/// An older Eip with another protocol grows over the Eip from which the Service got its address.
#[test]
fn an_eip_that_grows_does_not_change_how_a_held_address_is_announced() {
    let mut site = site(1, 1);
    let mut older = eip("older", "10.0.0.0/24");
    older.created = WallTime(1);
    older.announcement = Announcement::Bgp;
    site.eips.insert("older".into(), older.into());
    assert!(decide_at(0, 1, &site).layer2.is_empty(), "no Eip lists the address yet");
    edit_eip(&mut site, |e| {
        e.status.used.insert(vip(0), [ServiceId::new("default", "s0")].into());
    });
    assert_eq!(decide_at(0, 1, &site).layer2.get(&vip(0)).unwrap().eip.as_str(), "pool");
}

#[test]
fn older_of_two_services_with_one_port_is_served() {
    let mut site = site(2, 0);
    for (name, created, node) in [("a", 20, 0), ("b", 10, 1)] {
        let service = Service { created: WallTime(created), ..service(name, &[vip(0)]) };
        put_service(&mut site, Service { traffic_policy: TrafficPolicy::Local, ..service });
        put_endpoints(&mut site, name, &[node]);
    }

    assert_eq!(owners(&site, vip(0), &views(2)), [node_name(1)], "the node with the endpoint of the older Service");
    let found = decide_at(1, 2, &site);
    assert_eq!(found.layer2.get(&vip(0)).unwrap().service.name.as_str(), "b");
    let reported: Vec<&str> = found.report.withheld.iter().map(|w| w.reason.as_str()).collect();
    assert_eq!(reported, ["PortConflict"]);
    assert!(decide_at(0, 2, &site).report.withheld.is_empty(), "one node reports");

    // The Service got the address later, so it counts as the newer one, whatever its age.
    edit_service(&mut site, "b", |s| s.assigned_at = Some(WallTime(30)));
    assert_eq!(owners(&site, vip(0), &views(2)), [node_name(0)]);

    // Another program wrote the address into the status of one Service.
    edit_service(&mut site, "a", |s| s.record.addresses.clear());
    assert_eq!(owners(&site, vip(0), &views(2)), [node_name(1)]);

    edit_service(&mut site, "a", |s| s.has_openelb_finalizer = true);
    assert_eq!(
        owners(&site, vip(0), &views(2)),
        [node_name(0)],
        "OpenELB gave the Service the address before ironlb ran"
    );
}

/// Sets the condition by which the controller reports whether the Service has its address.
fn set_assigned(service: &mut Service, status: ConditionStatus) {
    service.conditions =
        vec![Condition { kind: ADDRESS_ASSIGNED.into(), status, reason: "".into(), message: String::new() }];
}

#[test]
fn only_addresses_from_ironlb_or_openelb_are_announced() {
    struct Row {
        what: &'static str,
        change: fn(&mut Service),
        is_announced: bool,
    }
    let rows = [
        Row { what: "ironlb gave it", change: |_| {}, is_announced: true },
        Row { what: "another load balancer gave it", change: |s| s.record.addresses.clear(), is_announced: false },
        Row {
            what: "OpenELB gave it",
            change: |s| (s.record.addresses, s.has_openelb_finalizer) = (vec![].into(), true),
            is_announced: true,
        },
        Row {
            what: "another gave a second one",
            change: |s| s.ingress.insert(0, IngressAddress::Ip(vip(9))),
            is_announced: true,
        },
        Row {
            what: "the annotation was removed",
            change: |s| {
                s.record.addresses.clear();
                set_assigned(s, ConditionStatus::True);
            },
            is_announced: true,
        },
        Row {
            what: "the annotation was changed",
            change: |s| {
                s.record = ironlb_model::Record::of([vip(9)]);
                set_assigned(s, ConditionStatus::True);
            },
            is_announced: true,
        },
        Row {
            what: "the controller says that another gave it",
            change: |s| {
                s.record = ironlb_model::Record::of([vip(9)]);
                set_assigned(s, ConditionStatus::False);
            },
            is_announced: false,
        },
    ];

    for Row { what, change, is_announced } in rows {
        let mut site = site(1, 1);
        edit_service(&mut site, "s0", change);

        let announced: Vec<IpAddr> = decide_at(0, 1, &site).layer2.into_keys().collect();
        assert_eq!(announced, if is_announced { vec![vip(0)] } else { vec![] }, "{what}");
    }
}

#[test]
fn a_report_lists_the_interfaces() {
    let found = decide_at(0, 1, &site(1, 1));
    let nics: Vec<&str> = found.report.interfaces.iter().map(|i| i.name.as_str()).collect();
    assert_eq!(nics, ["cni0", "eth0"], "the loopback is not reported");
}

#[test]
fn load_is_bounded() {
    let site = site(10, 1000);
    let shares: Vec<usize> = (0..10).map(|n| decide_at(n, 10, &site).layer2.len()).collect();
    assert_eq!(shares.iter().sum::<usize>(), 1000);
    assert!(shares.iter().all(|share| *share <= 125), "{shares:?}");
}

#[test]
fn only_the_vips_of_a_dead_node_move_and_the_load_stays_even() {
    let site = site(5, 200);
    let mut views = views(5);
    let owned: BTreeMap<IpAddr, NodeName> = views
        .iter()
        .flat_map(|view| {
            let node = view.node.clone();
            decide(&site, view, &Memory::default(), NOW).layer2.into_keys().map(move |vip| (vip, node.clone()))
        })
        .collect();
    assert_eq!(owned.len(), 200);

    for view in &mut views {
        view.owners = owned.clone();
        view.owners.retain(|_, node| *node != node_name(4));
        view.candidates.remove(&node_name(4));
    }

    let mut shares = BTreeMap::new();
    for view in &views[..4] {
        let now_own = decide(&site, view, &Memory::default(), NOW).layer2;
        assert!(owned.iter().filter(|(_, n)| **n == view.node).all(|(vip, _)| now_own.contains_key(vip)));
        shares.insert(view.node.clone(), now_own.len());
    }

    assert_eq!(shares.values().sum::<usize>(), 200);
    assert!(shares.values().all(|share| *share <= 63), "ceil(1.25 x 50): {shares:?}");
}

#[test]
fn nodes_elect_only_those_that_report_a_route_to_the_can_reach_target() {
    let mut site = site(3, 30);
    let target = ip("203.0.113.1");
    edit_eip(&mut site, |e| e.interface = InterfaceChoice::CanReach(target));
    let mut views = views(3);
    for view in &mut views[..2] {
        view.can_reach.insert(target, "eth0".into());
        Arc::make_mut(site.speakers.get_mut(&view.node).unwrap()).can_reach = view.can_reach.clone();
    }

    let owners: BTreeSet<Vec<NodeName>> = (0..30).map(|n| owners(&site, vip(n), &views)).collect();

    assert_eq!(owners, [vec![node_name(0)], vec![node_name(1)]].into());
    assert_eq!(
        crate::site::variant(&decide(&site, &views[2], &Memory::default(), NOW).withheld[&vip(0)]),
        "CannotReach"
    );
}

/// `n0` is dead, and was the only node with the subnet of the vip.
#[test]
fn only_a_node_on_the_lan_of_a_subnet_answers_without_it() {
    const SHARED: &str = "10.255.0.1/8";
    const OWN: &str = "192.0.2.1/24";
    const UP: bool = true;
    const DOWN: bool = false;
    struct Row {
        what: &'static str,
        nics: &'static [(&'static str, bool, &'static [&'static str])],
        has_hellos: bool,
        heard: Option<IpAddr>,
        answers: bool,
    }
    let rows = [
        Row {
            what: "another LAN",
            nics: &[("eth0", UP, &[SHARED]), ("eth1", UP, &[OWN])],
            has_hellos: false,
            heard: None,
            answers: false,
        },
        Row {
            what: "no carrier",
            nics: &[("eth0", UP, &[SHARED]), ("eth1", DOWN, &[OWN])],
            has_hellos: true,
            heard: None,
            answers: false,
        },
        Row {
            what: "an unused bridge",
            nics: &[("eth0", UP, &[SHARED]), ("eth1", DOWN, &[OWN])],
            has_hellos: false,
            heard: None,
            answers: true,
        },
        Row {
            what: "a second address",
            nics: &[("eth0", UP, &[SHARED, OWN])],
            has_hellos: false,
            heard: None,
            answers: true,
        },
        Row {
            what: "two subnets on one LAN",
            nics: &[("eth1", UP, &[OWN])],
            has_hellos: true,
            heard: Some(ip("192.0.2.1")),
            answers: true,
        },
        Row {
            what: "the vip as a single address",
            nics: &[("eth0", UP, &[SHARED]), ("eth1", UP, &["192.0.2.200/32"])],
            has_hellos: false,
            heard: None,
            answers: true,
        },
        Row {
            what: "an unused interface with the name of this node's LAN",
            nics: &[("eth0", DOWN, &[OWN]), ("eth1", UP, &[SHARED])],
            has_hellos: false,
            heard: None,
            answers: true,
        },
    ];

    for Row { what, nics, has_hellos, heard, answers } in rows {
        let (mut site, address) = (site(2, 1), ip("192.0.2.200"));
        site.eips.insert("pool".into(), Arc::new(eip("pool", "192.0.2.192/26")));
        put_service(&mut site, service("s0", &[address]));
        let lans = has_hellos.then(|| "eth1".into()).into_iter().collect();
        site.speakers.insert(node_name(0), Arc::new(ironlb_model::SpeakerSummary { lans, ..reports(0, nics) }));
        let mut view = LocalView { candidates: [node_name(1)].into(), ..view(1, 2) };
        view.lans.insert("eth0".into(), heard.into_iter().chain([node_address(1)]).collect());
        // An owner on another LAN stops, because no node there takes an offer.
        view.owners.insert(address, node_name(1));

        let found = decide(&site, &view, &Memory::default(), NOW);

        assert_eq!(found.candidacies.contains_key(&address), answers, "{what}");
    }
}

#[test]
fn a_drained_node_is_the_last_resort_for_a_vip_without_an_owner() {
    let mut site = site(2, 1);
    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    assert_eq!(decide_at(0, 2, &site).candidacies[&vip(0)].1, Candidacy::LastResort { rank: 1 });
}

#[test]
fn an_interface_without_a_carrier_stays_the_lan_of_its_subnet_unless_it_is_a_bridge() {
    for (bridge, is_reported) in [(false, true), (false, false), (true, true), (true, false)] {
        let (mut site, mut view) = (site(1, 0), view(0, 1));
        site.eips.insert("pool".into(), Arc::new(eip("pool", "192.0.2.192/26")));
        let eth1 = ironlb_model::Interface { up: false, bridge, ..interface("eth1", &["192.0.2.1/24"]) };
        if is_reported {
            Arc::make_mut(site.speakers.get_mut(&node_name(0)).unwrap()).lans.insert(eth1.name.clone());
        } else {
            view.lans.insert(eth1.name.clone(), [].into());
        }
        view.interfaces.by_name.insert(eth1.name.clone(), eth1);

        assert_eq!(decide(&site, &view, &Memory::default(), NOW).interfaces.contains(&"eth1".into()), !bridge);
    }
}

#[test]
fn full_report_has_the_reasons_of_other_namespaces_and_the_worst_of_each() {
    // The last Service has the address of the node. No other one has an endpoint.
    let listed = |namespace_of: fn(u32) -> String| {
        let mut site = site(1, 0);
        for n in 0..300 {
            put_service(
                &mut site,
                Service { id: ServiceId::new(&namespace_of(n), &format!("s{n}")), ..service("", &[vip(n)]) },
            );
        }
        edit_node(&mut site, 0, |node| node.addresses.push(vip(299)));

        let report = decide_at(0, 1, &site).report;
        assert_eq!(report.withheld.len(), 100);
        assert_eq!(report.withheld_count, 300);
        report.withheld.iter().map(|withheld| withheld.vip).collect::<BTreeSet<_>>()
    };

    let of_two_namespaces = listed(|n| if n == 298 { "victim" } else { "tenant" }.to_owned());
    assert!(of_two_namespaces.contains(&vip(298)));
    assert!(of_two_namespaces.contains(&vip(299)));

    let of_many_namespaces = listed(|n| format!("tenant-{n}"));
    assert!(!of_many_namespaces.contains(&vip(298)));
    assert!(of_many_namespaces.contains(&vip(299)));
}

#[test]
fn preference_orders_healthy_nodes_and_replaces_no_owner() {
    let mut site = site(3, 20);
    crate::site::prefer(&mut site, &[&[2], &[0]]);
    let ranks_are = |site: &Snapshot, ranks: [u32; 3]| {
        for (node, rank) in (0..).zip(ranks) {
            let candidacies: Vec<_> = decide_at(node, 3, site).candidacies.into_values().map(|(_, one)| one).collect();
            assert_eq!(candidacies, [Candidacy::Candidate { rank }; 20], "node {node}");
        }
    };

    ranks_are(&site, [1, 2, 0]);

    let mut views = views(3);
    views.iter_mut().for_each(|view| view.owners = [(vip(0), node_name(1))].into());
    assert_eq!(owners(&site, vip(0), &views), [node_name(1)]);

    edit_node(&mut site, 2, |node| node.cordoned = true);
    ranks_are(&site, [0, 1, 2]);
}

#[test]
fn announce_always_counts_only_without_endpoints_and_if_all_services_agree() {
    // Two Services share one vip.
    struct Row {
        annotated: [bool; 2],
        pods: &'static [u32],
        may_announce: &'static [u32],
    }
    let rows = [
        Row { annotated: [true, true], pods: &[], may_announce: &[0, 1, 2] },
        Row { annotated: [true, false], pods: &[], may_announce: &[] },
        Row { annotated: [false, true], pods: &[], may_announce: &[] },
        Row { annotated: [true, true], pods: &[1], may_announce: &[1] },
    ];

    for Row { annotated, pods, may_announce } in rows {
        let mut site = site(3, 1);
        put_service(&mut site, service("s1", &[vip(0)]));
        for (name, is_annotated) in ["s0", "s1"].into_iter().zip(annotated) {
            edit_service(&mut site, name, |service| {
                (service.is_always_announced, service.traffic_policy) = (is_annotated, TrafficPolicy::Local);
                service.ports.clear();
            });
            put_endpoints(&mut site, name, pods);
        }

        let candidates: Vec<u32> = (0..3).filter(|n| !decide_at(*n, 3, &site).candidacies.is_empty()).collect();
        assert_eq!(candidates, may_announce, "{annotated:?} {pods:?}");
    }
}

/// Two nodes, an Eip with these addresses, and a Service with 192.0.2.200. Only `n0` is on that subnet.
fn site_with_second_lan(addresses: &str) -> Snapshot {
    let mut site = site(2, 1);
    site.eips.insert("pool".into(), Arc::new(ironlb_testkit::eip("pool", addresses)));
    put_service(&mut site, service("s0", &[ip("192.0.2.200")]));
    let report = reports(0, &[("eth0", true, &["10.255.0.1/8"]), ("eth1", true, &["192.0.2.250/24"])]);
    site.speakers.insert(node_name(0), Arc::new(report));
    site
}

#[test]
fn a_vip_stays_on_the_lan_of_a_dead_node_however_the_eip_overlaps_its_subnet() {
    for addresses in ["192.0.1.1-192.0.3.1", "192.0.1.1-192.0.2.200"] {
        let site = site_with_second_lan(addresses);
        let view = LocalView { candidates: [node_name(1)].into(), ..view(1, 2) };

        let found = decide(&site, &view, &Memory::default(), NOW);

        assert_eq!(found.withheld.get(&ip("192.0.2.200")), Some(&WithholdCause::NotOnSubnet), "{addresses}");
    }
}

#[test]
fn a_strictly_excluded_node_does_not_tie_a_vip_to_its_subnet() {
    let mut site = site_with_second_lan("192.0.2.192/26");
    edit_node(&mut site, 0, |node| node.excluded = true);
    let view = LocalView { exclude_label: ExcludeLabel::Strict, ..view(1, 2) };

    assert_eq!(owners(&site, ip("192.0.2.200"), &[view]), [node_name(1)]);
}

#[test]
fn an_owner_on_the_wrong_lan_stops_when_a_node_on_the_right_one_appears() {
    let (site, address) = (site_with_second_lan("192.0.2.192/26"), ip("192.0.2.200"));
    let view = LocalView { owners: [(address, node_name(1))].into(), ..view(1, 2) };
    let memory = Memory { answering: [(address, "eth0".into())].into(), ..Memory::default() };

    let found = decide(&site, &view, &memory, NOW);

    assert_eq!(found.candidacies.get(&address), None);
}

#[test]
fn an_unused_interface_that_is_down_does_not_tie_a_vip_to_its_subnet() {
    let (site, mut view) = (site_with_second_lan("192.0.2.192/26"), view(0, 1));
    let unused = ironlb_model::Interface { up: false, ..interface("eth1", &["192.0.2.250/24"]) };
    view.interfaces.by_name.insert(unused.name.clone(), unused);

    let found = decide(&site, &view, &Memory::default(), NOW);

    assert_eq!(found.layer2[&ip("192.0.2.200")].interface.as_str(), "eth0");
}

/// Without a common IPv6 subnet, the next owner could not forward the open connections.
#[test]
fn a_cordoned_owner_keeps_an_ipv6_vip_if_the_nodes_share_only_an_ipv4_subnet() {
    let (mut site, address) = (site(2, 0), ip("2001:db8::1"));
    site.eips.insert("pool".into(), Arc::new(eip("pool", "2001:db8::/64")));
    put_service(&mut site, Service { is_always_announced: true, ..service("s0", &[address]) });
    let other = Arc::make_mut(site.speakers.get_mut(&node_name(1)).unwrap());
    other.forwards = IpFamily::ALL.into();
    other.faults = NodeFaults::with_kube_proxy(Some(true));
    let view = LocalView {
        owners: [(address, node_name(0))].into(),
        forwards: IpFamily::ALL.into(),
        faults: NodeFaults::with_kube_proxy(Some(true)),
        ..view(0, 2)
    };

    edit_node(&mut site, 0, |node| node.cordoned = true);

    assert_eq!(owners(&site, address, &[view]), [node_name(0)]);
}

/// Three nodes that can forward open connections. `eth0` of each has an on-link route, if `routes` names one.
fn with_on_link_routes(address: IpAddr, routes: [Option<&str>; 3]) -> (Snapshot, Vec<LocalView>) {
    let (mut site, mut views) = (site(3, 0), views(3));
    site.eips.insert("pool".into(), Arc::new(eip("pool", "2001:db8::/64")));
    put_service(&mut site, Service { is_always_announced: true, ..service("s0", &[address]) });
    for (view, route) in views.iter_mut().zip(routes) {
        if let Some(route) = route.map(|route| route.parse::<ironlb_model::Prefix>().unwrap()) {
            view.interfaces.by_name.get_mut(&"eth0".into()).unwrap().prefixes.push(route.addr().into());
            view.on_link_prefixes.insert("eth0".into(), vec![route]);
        }
        view.forwards = IpFamily::ALL.into();
        view.faults = NodeFaults::with_kube_proxy(Some(true));
        let report = decide(&site, view, &Memory::default(), NOW).report;
        site.speakers.insert(view.node.clone(), Arc::new((&report).into()));
    }
    (site, views)
}

#[test]
fn a_cordon_moves_a_vip_only_if_on_link_routes_put_all_nodes_of_the_lan_into_one_subnet() {
    struct Row {
        routes: [Option<&'static str>; 3],
        moves: bool,
    }
    let [first, second, third] = ["2001:db8::a/64", "2001:db8::b/64", "2001:db8::c/64"].map(Some);
    let rows = [
        Row { routes: [first, second, third], moves: true },
        Row { routes: [None, second, third], moves: false },
        Row { routes: [first, second, None], moves: false },
        Row { routes: [first, second, Some("2001:db8:1::c/64")], moves: false },
        Row { routes: ["192.0.2.1/24", "192.0.2.2/24", "192.0.2.3/24"].map(Some), moves: false },
    ];

    for Row { routes, moves } in rows {
        let address = ip("2001:db8::1");
        let (mut site, mut views) = with_on_link_routes(address, routes);
        views[0].owners.insert(address, node_name(0));

        edit_node(&mut site, 0, |node| node.cordoned = true);

        assert_eq!(owners(&site, address, &views[..1]).is_empty(), moves, "{routes:?}");
    }
}

#[test]
fn on_link_routes_change_no_owner_and_no_interface() {
    for address in (1..10).map(|last| ip(&format!("2001:db8::{last}"))) {
        let candidacies = |routes| {
            let (site, views) = with_on_link_routes(address, routes);
            Vec::from_iter(views.iter().map(|view| decide(&site, view, &Memory::default(), NOW).candidacies))
        };

        assert_eq!(candidacies([None, Some("2001:db8::b/64"), None]), candidacies([None; 3]), "{address}");
    }
}

#[test]
fn an_owner_that_is_drained_just_after_the_switch_from_openelb_offers_its_vip() {
    let (mut site, mut memory) = (site(2, 1), Memory::default());
    site.openelb.push("DaemonSet".to_owned());
    let _ = crate::step(&site, &view(0, 2), &mut memory, NOW);
    site.openelb.clear();
    let view = LocalView { owners: [(vip(0), node_name(0))].into(), ..view(0, 2) };

    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    let found = crate::step(&site, &view, &mut memory, NOW).announcements;

    assert_eq!(found.candidacies[&vip(0)].1, Candidacy::HandsOver);
}

#[test]
fn an_assigned_service_is_not_announced_before_its_eip_is_seen() {
    let mut site = site(1, 1);
    site.eips.clear();

    edit_service(&mut site, "s0", |service| set_assigned(service, ConditionStatus::True));

    assert_eq!(reason_at(0, 1, &site), "NoPool");
}
