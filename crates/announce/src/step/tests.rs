use std::net::SocketAddr;
use std::time::Duration;

use ironlb_model::{ADDRESS_ASSIGNED, Announcement, Condition, ConditionStatus, IngressAddress, TrafficPolicy};

use super::*;
use crate::kube_proxy::KUBE_PROXY_WAIT;
use crate::site::ServiceWith;
use crate::site::{
    edit_node, edit_service, interfaces, node_address, node_name, put_endpoints, put_rollout, site, vip,
};
use crate::{ProxyAnswer, WithholdCause};

fn at(millis: u64) -> Timestamp {
    Timestamp::from_millis(millis)
}

fn view() -> LocalView {
    LocalView { interfaces: interfaces(0), candidates: [node_name(0)].into(), ..LocalView::new(node_name(0)) }
}

#[test]
fn the_minute_of_a_node_that_is_not_ready_begins_when_it_is_seen() {
    let (mut site, view, mut memory) = (site(3, 1), view(), Memory::default());
    edit_node(&mut site, 1, |node| node.ready = false);
    assert_eq!(full_step(&site, &view, &mut memory, at(1000)).wake_at, Some(at(61_000)));
    let _ = full_step(&site, &view, &mut memory, at(2000));
    assert_eq!(memory.not_ready_since, [(node_name(1), at(1000))].into());
    edit_node(&mut site, 1, |node| node.ready = true);
    let _ = full_step(&site, &view, &mut memory, at(3000));
    assert!(memory.not_ready_since.is_empty());
}

#[test]
fn the_memory_forgets_vips_that_are_gone() {
    let (mut site, view, mut memory) = (site(1, 3), view(), Memory::default());
    let _ = full_step(&site, &view, &mut memory, at(0));
    assert_eq!(memory.vips.as_ref().unwrap().len(), 3);
    site.eips.clear();
    site.services.retain(|id, _| id.name.as_str() != "s0");
    let found = full_step(&site, &view, &mut memory, at(0) + Duration::from_secs(1));
    assert_eq!(memory.vips.as_ref().unwrap().len(), 2);
    assert_eq!(found.announcements.layer2.len(), 2);
    assert!(found.announcements.withheld.values().all(|r| *r != WithholdCause::NoPool));
}

/// Without `interfaces` the node leaves the LAN, and without `in_conflict` it forgets the other host.
#[test]
fn a_conflict_keeps_its_interface_after_the_eip_is_deleted() {
    let (mut site, mut view, mut memory) = (site(1, 1), view(), Memory::default());
    edit_service(&mut site, "s0", ironlb_testkit::mark_unannounced);
    view.used.insert(vip(0), "02:00:00:00:00:ee".parse().unwrap());
    let _ = full_step(&site, &view, &mut memory, at(0));

    site.eips.clear();
    let decided = full_step(&site, &view, &mut memory, at(1000)).announcements;

    assert_eq!(decided.in_conflict, [("eth0".into(), [vip(0)].into())].into());
    assert_eq!(decided.interfaces, ["eth0".into()].into());
}

#[test]
fn a_speaker_that_starts_announces_a_vip_whose_eip_was_deleted_before() {
    for (address, announcement) in [(vip(0), Announcement::Layer2), ("203.0.113.7".parse().unwrap(), Announcement::Bgp)]
    {
        let mut site = site(1, 1);
        site.eips.clear();
        edit_service(&mut site, "s0", |service| service.ingress = [IngressAddress::Ip(address)].into());
        edit_service(&mut site, "s0", |service| service.past.record = ironlb_model::Record::of([address]));
        let settings = |site: &Snapshot| {
            let mut memory = Memory::default();
            let _ = full_step(site, &view(), &mut memory, at(0));
            memory.vips.as_ref()?.get(&address)?.eip.as_ref().map(|eip| eip.announcement)
        };

        assert_eq!(settings(&site), None, "its Eip may not be listed yet");

        let assigned = Condition {
            kind: ADDRESS_ASSIGNED.into(),
            status: ConditionStatus::True,
            reason: "AddressNotInEip".into(),
            message: String::new(),
        };
        edit_service(&mut site, "s0", |service| service.set_conditions(vec![assigned]));
        assert_eq!(settings(&site), Some(announcement));
    }
}

#[test]
fn a_vip_of_a_local_service_is_answered_once_kube_proxy_serves_it() {
    for is_served in [true, false] {
        let (mut site, mut view, mut memory) = (site(1, 1), view(), Memory::default());
        edit_service(&mut site, "s0", |service| {
            (service.traffic_policy, service.health_check_node_port) = (TrafficPolicy::Local, Some(30_000));
        });
        let first = full_step(&site, &view, &mut memory, at(0));
        let probe = ProxyProbe { address: SocketAddr::new(node_address(0), 30_000), since: at(0) };
        assert_eq!(first.probes, [probe].into());
        assert!(first.announcements.candidacies.contains_key(&vip(0)), "the node is elected");
        assert_eq!(first.wake_at, Some(at(0) + KUBE_PROXY_WAIT));
        assert!(memory.waits_for_kube_proxy(vip(0)));

        let later = if is_served { at(100) } else { at(0) + KUBE_PROXY_WAIT };
        view.proxy_answers = [(probe, if is_served { ProxyAnswer::Serves } else { ProxyAnswer::NotYet })].into();
        assert_eq!(full_step(&site, &view, &mut memory, later).probes, BTreeSet::new());
        assert!(!memory.waits_for_kube_proxy(vip(0)));

        // The answer is forgotten, and the vip stays. The next pod needs a new answer.
        view.proxy_answers.clear();
        let _ = full_step(&site, &view, &mut memory, at(5000));
        assert!(!memory.waits_for_kube_proxy(vip(0)));
        put_endpoints(&mut site, "s0", &[]);
        let _ = full_step(&site, &view, &mut memory, at(6000));
        put_endpoints(&mut site, "s0", &[0]);
        view.proxy_answers = [(probe, ProxyAnswer::Serves)].into();
        let _ = full_step(&site, &view, &mut memory, at(7000));
        assert!(memory.waits_for_kube_proxy(vip(0)));
    }
}

#[test]
fn in_layer2_a_node_waits_for_a_minute_while_the_last_owner_serves_and_reports_that() {
    struct Row {
        is_answered: bool,
        old_pods: &'static [u32],
        is_long: bool,
    }
    let rows = [
        Row { is_answered: true, old_pods: &[1], is_long: true },
        Row { is_answered: true, old_pods: &[], is_long: false },
        Row { is_answered: false, old_pods: &[1], is_long: false },
    ];

    for Row { is_answered, old_pods, is_long } in rows {
        let (mut site, mut view, mut memory) = (site(2, 1), view(), Memory::default());
        edit_service(&mut site, "s0", |service| {
            (service.traffic_policy, service.health_check_node_port) = (TrafficPolicy::Local, Some(30_000));
        });
        put_rollout(&mut site, "default/s0", &[0], old_pods);
        let probes = full_step(&site, &view, &mut memory, at(0)).probes;
        view.proxy_answers = probes.into_iter().map(|probe| (probe, ProxyAnswer::NotYet)).collect();
        view.answered_by_others.extend(is_answered.then(|| (vip(0), node_name(1))));

        for (now, waits) in [(1999, true), (2000, is_long), (59_000, is_long), (60_000, false)] {
            let decided = full_step(&site, &view, &mut memory, at(now));

            let is_reported =
                decided.announcements.report.withheld.iter().any(|why| why.message.contains("kube-proxy"));
            assert_eq!(!decided.probes.is_empty(), waits, "at {now} ms");
            assert_eq!(is_reported, waits && now >= 2000, "at {now} ms");
        }
    }
}

#[test]
fn in_layer2_a_shared_vip_waits_until_kube_proxy_serves_its_local_service() {
    let holders = [("n/a", TrafficPolicy::Cluster, &[0][..]), ("n/b", TrafficPolicy::Local, &[0])];
    let (mut site, mut memory) = (crate::serving::tests::sharing(site(1, 0), &holders), Memory::default());
    site.services.values_mut().for_each(|service| Arc::make_mut(service).health_check_node_port = Some(30_000));

    let _ = full_step(&site, &view(), &mut memory, at(0));

    assert!(memory.waits_for_kube_proxy(vip(0)));
}

#[test]
fn an_owner_that_hands_over_reports_a_local_service_without_a_serving_pod() {
    struct Row {
        old_pods: &'static [u32],
        is_always_announced: bool,
        expected: Option<&'static str>,
    }
    let rows = [
        Row { old_pods: &[0], is_always_announced: false, expected: None },
        Row { old_pods: &[], is_always_announced: false, expected: Some("NoLocalEndpoint") },
        Row { old_pods: &[], is_always_announced: true, expected: None },
    ];

    for Row { old_pods, is_always_announced, expected } in rows {
        let (mut site, mut view) = (site(2, 1), view());
        edit_service(&mut site, "s0", |service| {
            (service.traffic_policy, service.is_always_announced) = (TrafficPolicy::Local, is_always_announced);
        });
        put_rollout(&mut site, "default/s0", &[1], old_pods);
        view.candidates.insert(node_name(1));
        view.owners.insert(vip(0), node_name(0));
        let mut memory = Memory { answering: [(vip(0), "eth0".into())].into(), ..Memory::default() };

        let withheld = full_step(&site, &view, &mut memory, at(0)).announcements.report.withheld;
        assert_eq!(withheld.iter().find(|why| why.service.is_some()).map(|why| why.reason.as_str()), expected);
    }
}

/// Calico sets the condition `NetworkUnavailable` while its pod restarts.
#[test]
fn a_node_without_network_leaves_its_vips_to_other_nodes_after_15_seconds() {
    let (mut site, mut view, mut memory) = (site(2, 4), view(), Memory::default());
    view.candidates.insert(node_name(1));
    view.owners = (0..4).map(|n| (vip(n), node_name(0))).collect();
    let owned = |site: &Snapshot, memory: &mut Memory, millis| {
        full_step(site, &view, memory, at(millis)).announcements.layer2.len()
    };
    assert_eq!(owned(&site, &mut memory, 0), 4);

    edit_node(&mut site, 0, |node| node.network_unavailable = true);
    assert_eq!([3_600_000, 3_614_999, 3_615_000].map(|millis| owned(&site, &mut memory, millis)), [4, 4, 0]);

    edit_node(&mut site, 1, |node| node.network_unavailable = true);
    assert_eq!(owned(&site, &mut memory, 3_620_000), 0, "the other node has its own 15 s");
    assert_eq!(owned(&site, &mut memory, 3_635_000), 4, "no node is better");

    // A node whose network never worked gets no time.
    edit_node(&mut site, 1, |node| node.network_unavailable = false);
    assert_eq!(owned(&site, &mut Memory::default(), 30_000), 0);
}

#[test]
fn an_owner_answers_without_a_gap_when_its_service_becomes_local() {
    let mut site = site(1, 1);
    let mut memory = Memory { answering: [(vip(0), "eth0".into())].into(), ..Memory::default() };

    edit_service(&mut site, "s0", |service| {
        (service.traffic_policy, service.health_check_node_port) = (TrafficPolicy::Local, Some(30_000));
    });
    let _ = full_step(&site, &view(), &mut memory, at(0));

    assert!(!memory.waits_for_kube_proxy(vip(0)));
}

#[test]
fn while_openelb_runs_a_node_counts_as_owner_only_on_a_lan_that_fits_into_a_ring() {
    use crate::site::{eip, interface, ip, put_service, service};
    let (mut site, mut view) = (site(17, 1), view());
    site.openelb.push("DaemonSet".to_owned());
    let on_small_lan = ip("192.0.2.200");
    site.eips.insert("small".into(), Arc::new(eip("small", "192.0.2.192/26")));
    put_service(&mut site, service("small", &[on_small_lan]));
    view.interfaces.by_name.insert("eth1".into(), interface("eth1", &["192.0.2.1/24"]));

    let owners = full_step(&site, &view, &mut Memory::default(), at(0)).owners;

    assert_eq!(owners.all().map(|(vip, _)| vip).collect::<Vec<_>>(), [on_small_lan]);
}

#[test]
fn while_openelb_runs_a_node_without_a_lan_does_not_count_as_owner() {
    let mut site = site(2, 1);
    site.openelb.push("DaemonSet".to_owned());
    let view = LocalView { interfaces: ironlb_model::Interfaces::default(), ..view() };

    let owners = full_step(&site, &view, &mut Memory::default(), at(0)).owners;

    assert_eq!(owners.all().count(), 0);
}
