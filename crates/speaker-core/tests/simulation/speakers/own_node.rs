//! How a speaker reacts to the state of its own node: sockets, links, keys, rules and drains.

use ironlb_announce::{Established, ProxyAnswer};
use ironlb_membership::Keys;
use ironlb_model::{Announcement, Asn, BgpPeer, DrainCause, Interface, IpFamily, Neighbor, Peering, SpeakerSummary};

use super::*;
use crate::random_faults::add_router;
use crate::site::{edit_eip, interface, ip, put_rollout, put_service, router, service};

impl Lan {
    fn wait(&mut self, millis: u64) {
        self.run(Duration::from_millis(millis), |_| {});
    }

    fn tell_n0(&mut self, input: Input<'_>) {
        self.speakers[0].handle_input(self.now, input);
    }

    fn decision_of_n0(&self) -> &Decision {
        self.speakers[0].decision.as_ref().unwrap()
    }

    fn last_hello_of_n0(&self) -> Vec<u8> {
        let payload = |output: &Output| match output {
            Output::Hello(_, payload, _) => Some(payload.clone()),
            _ => None,
        };
        self.speakers[0].outputs.iter().rev().find_map(payload).unwrap()
    }
}

/// The speakers of the first nodes, after their start.
fn started(speakers: u32, site: &FullSnapshot) -> Lan {
    let mut lan = Lan::new(speakers, Timing::default(), site);
    lan.wait(3000);
    lan
}

fn report_of(site: &mut FullSnapshot, node: u32) -> &mut SpeakerSummary {
    Arc::make_mut(site.speakers.get_mut(&node_name(node)).unwrap())
}

#[test]
fn a_speaker_ignores_its_own_hello() {
    let mut lan = started(1, &site(1, 1));
    let payload = lan.last_hello_of_n0();

    lan.tell_n0(Input::Hello { interface: &eth0(), payload: &payload });
    lan.wait(100);

    assert_eq!(lan.decision_of_n0().heard[&eth0()], [].into());
}

#[test]
fn an_owner_whose_hellos_cannot_be_sent_stops_answering_after_250_ms() {
    let mut lan = started(2, &site(2, 1));
    assert_eq!(lan.answering(vip(0)).len(), 1);

    lan.can_send = false;
    lan.wait(250);

    assert_eq!(lan.answering(vip(0)), [].into());
}

#[test]
fn a_responder_that_failed_to_start_gets_its_vips_again_after_a_second() {
    let mut lan = started(1, &site(1, 1));

    lan.speakers[0].answers.clear();
    lan.tell_n0(Input::AnswerFailed);
    lan.wait(1000);

    assert_eq!(lan.answering(vip(0)), [0].into());
}

#[test]
fn a_speaker_without_a_snapshot_signs_with_all_kept_keys() {
    let mut lan = Lan::new(0, Timing::default(), &site(1, 1));
    lan.speakers.push(Speaker::new(0, Timing::default(), ExcludeLabel::LastResort, "eth0 10.0.0.0 1", lan.now));
    let signs_with = |lan: &Lan, key| Keys::new(&[key]).verify(&lan.last_hello_of_n0()).is_some();

    let kept = [key(2), key(1)];
    lan.tell_n0(Input::Keys(&kept));
    lan.wait(100);
    assert!(signs_with(&lan, key(1)));

    let secret = [key(3)];
    lan.tell_n0(Input::Keys(&secret));
    lan.wait(100);
    assert!(signs_with(&lan, key(3)));
    assert!(signs_with(&lan, key(1)));
}

#[test]
fn in_an_upgrade_the_new_speaker_is_ready_only_with_its_rules() {
    let mut lan = Lan::new(1, Timing::default(), &site(1, 1));

    lan.tell_n0(Input::Facts(LocalFacts { rules_pending: true, ..LocalFacts::default() }));
    lan.wait(5000);
    assert!(!lan.speakers[0].outputs.contains(&Output::Ready));

    lan.tell_n0(Input::Facts(LocalFacts::default()));
    lan.wait(100);
    assert!(lan.speakers[0].outputs.contains(&Output::Ready));
}

#[test]
fn in_an_upgrade_the_node_still_reports_that_it_forwards_while_the_new_rules_are_pending() {
    let mut site = site(1, 1);
    report_of(&mut site, 0).forwards = [IpFamily::V4].into();
    let mut lan = Lan::new(1, Timing::default(), &site);

    lan.tell_n0(Input::Facts(LocalFacts { rules_pending: true, ..LocalFacts::default() }));
    lan.wait(100);

    assert_eq!(lan.decision_of_n0().report.shared.forwards, [IpFamily::V4].into());
}

#[test]
fn a_speaker_that_is_terminated_during_a_hand_over_exits() {
    let mut lan = started(1, &site(1, 1));

    lan.tell_n0(Input::LockAsked);
    lan.tell_n0(Input::Terminate);
    lan.wait(100);

    assert!(lan.speakers[0].has_exited);
}

#[test]
fn a_node_does_not_defend_the_vip_of_another_node() {
    let mut site = site(2, 1);
    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    let mut lan = started(2, &site);

    lan.tell_n0(Input::Claimed { interface: &eth0(), vip: vip(0), source: OTHER_HOST });
    lan.wait(100);

    assert_eq!(lan.defenses, 0);
}

#[test]
fn a_node_leaves_a_vip_to_its_serving_owner_while_kube_proxy_is_not_ready() {
    let mut site = site(2, 1);
    edit_service(&mut site, "s0", |service| {
        (service.traffic_policy, service.health_check_node_port) = (TrafficPolicy::Local, Some(30_000));
    });
    put_endpoints(&mut site, "s0", &[1]);
    let mut lan = started(2, &site);
    lan.wait(2000);
    put_rollout(&mut site, "default/s0", &[0], &[1]);
    lan.show(&site);
    lan.wait(100);

    let proxy_answers = lan.decision_of_n0().step.probes.iter().map(|probe| (*probe, ProxyAnswer::NotYet)).collect();
    lan.tell_n0(Input::Facts(LocalFacts { proxy_answers, ..LocalFacts::default() }));
    lan.wait(10_000);

    assert_eq!(lan.answering(vip(0)), [1].into());
}

/// Otherwise the next speaker would answer for the vips of this LAN on another one.
#[test]
fn the_last_report_keeps_a_lan_without_a_carrier() {
    for has_carrier in [true, false] {
        let mut site = site(1, 1);
        report_of(&mut site, 0).lans = [eth0()].into();
        let mut lan = started(1, &site);
        let mut interfaces = interfaces(0);
        interfaces.by_name.get_mut(&eth0()).unwrap().up = has_carrier;
        lan.tell_n0(Input::Interfaces(Arc::new(interfaces)));

        lan.tell_n0(Input::Terminate);
        lan.wait(3000);

        assert!(lan.speakers[0].has_exited, "carrier: {has_carrier}");
        assert_eq!(lan.decision_of_n0().report.shared.lans.contains_key(&eth0()), !has_carrier);
    }
}

/// Of two speakers, n0 owns the vip and has rules. Its path checks never get a result.
fn with_pending_path_checks(site: &FullSnapshot) -> Lan {
    let mut n1_drained = site.clone();
    edit_node(&mut n1_drained, 1, |node| node.drain = Some(DrainCause::Annotation));
    let mut lan = started(2, &n1_drained);
    lan.show(site);
    lan.tell_n0(Input::Facts(LocalFacts { forwards: IpFamily::ALL.into(), ..LocalFacts::default() }));
    lan.wait(100);
    assert_eq!(lan.answering(vip(0)), [0].into());
    lan
}

#[test]
fn a_node_with_the_exclude_label_waits_four_seconds_for_its_path_check() {
    let mut site = site(2, 1);
    let mut lan = with_pending_path_checks(&site);

    edit_node(&mut site, 0, |node| node.excluded = true);
    lan.show(&site);
    lan.wait(1000);
    assert_eq!(lan.answering(vip(0)), [0].into());

    put_service(&mut site, service("unrelated", &[vip(1)]));
    lan.show(&site);
    lan.wait(2900);
    assert_eq!(lan.answering(vip(0)), [0].into(), "another decision does not end the wait");

    lan.wait(200);
    assert_eq!(lan.answering(vip(0)), [1].into());
}

#[test]
fn a_second_request_neither_ends_nor_extends_the_wait_for_the_path_check() {
    let mut site = site(2, 1);
    let mut lan = with_pending_path_checks(&site);
    edit_node(&mut site, 0, |node| node.excluded = true);
    lan.show(&site);
    lan.wait(1000);

    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    lan.show(&site);
    lan.wait(2900);
    assert_eq!(lan.answering(vip(0)), [0].into());

    lan.wait(200);
    assert_eq!(lan.answering(vip(0)), [1].into());
}

#[test]
fn a_node_that_asks_for_a_vip_gets_a_path_check() {
    let mut site = site(2, 1);
    let mut lan = with_pending_path_checks(&site);

    edit_node(&mut site, 1, |node| node.takes = [vip(0)].into());
    lan.show(&site);
    lan.wait(100);

    assert!(lan.decision_of_n0().move_requests.contains_key(&node_name(1)));
}

#[test]
fn a_node_that_is_about_to_stop_does_not_wait_for_its_path_check() {
    for cause in [DrainCause::Shutdown, DrainCause::OutOfService, DrainCause::ToBeDeleted] {
        let mut site = site(2, 1);
        let mut lan = with_pending_path_checks(&site);

        edit_node(&mut site, 0, |node| node.drain = Some(cause));
        lan.show(&site);
        lan.wait(100);

        assert_eq!(lan.answering(vip(0)), [1].into(), "{cause:?}");
    }
}

/// Two nodes with pods of one Service, whose Eip has only BGP.
fn bgp_site() -> FullSnapshot {
    let mut site = site(2, 1);
    edit_eip(&mut site, |eip| eip.announcement = Announcement::Bgp);
    add_router(&mut site);
    site
}

/// The speaker of n0, with a session from its address on `eth1`.
fn with_session(site: &FullSnapshot) -> Lan {
    let session = Established {
        local_address: ip("192.168.0.1"),
        families: [IpFamily::V4].into(),
        router: router(0),
        keeps_routes: true,
    };
    let established = [("router".to_owned(), session)].into();
    let mut lan = Lan::new(1, Timing::default(), site);
    lan.tell_n0(Input::Facts(LocalFacts { established, ..LocalFacts::default() }));
    lan.wait(3000);
    lan
}

/// `eth0` has no carrier for just over a second, while `eth1` is up.
fn lose_cluster_link(lan: &mut Lan) {
    let mut interfaces = interfaces(0);
    interfaces.by_name.get_mut(&eth0()).unwrap().up = false;
    interfaces.by_name.insert("eth1".into(), Interface { index: 3, ..interface("eth1", &["192.168.0.1/16"]) });
    lan.tell_n0(Input::Interfaces(Arc::new(interfaces)));
    lan.wait(1100);
}

fn is_route_lowered(lan: &Lan) -> bool {
    lan.decision_of_n0().step.announcements.bgp.vips[&vip(0)].last_resort.is_some()
}

#[test]
fn a_node_with_only_bgp_lowers_its_routes_without_its_cluster_link() {
    let mut lan = with_session(&bgp_site());
    assert!(!is_route_lowered(&lan));

    lose_cluster_link(&mut lan);

    assert!(is_route_lowered(&lan));
}

#[test]
fn a_node_without_its_cluster_link_lowers_a_route_when_the_pod_moves_to_another_node() {
    let mut site = bgp_site();
    put_endpoints(&mut site, "s0", &[0]);
    let mut lan = with_session(&site);
    lose_cluster_link(&mut lan);
    assert!(!is_route_lowered(&lan));

    put_endpoints(&mut site, "s0", &[1]);
    lan.show(&site);
    lan.wait(100);

    assert!(is_route_lowered(&lan));
}

#[test]
fn a_drained_speaker_that_exits_leaves_no_route_that_a_better_node_advertises_to_another_router() {
    // n0 is drained. The better node is n1, which has a session with the router "other".
    let mut site = bgp_site();
    let peering = Some(Peering::new(Neighbor::Address(ip("192.168.1.254")), Asn::new(65_000).unwrap()));
    site.bgp_peers.insert("other".into(), Arc::new(BgpPeer { name: "other".into(), peering, ..BgpPeer::default() }));
    report_of(&mut site, 1).bgp.established.insert("other".into(), [IpFamily::V4].into());
    report_of(&mut site, 1).bgp.routers.insert("other".into(), router(1));
    edit_node(&mut site, 0, |node| node.drain = Some(DrainCause::Annotation));
    let mut lan = with_session(&site);
    let route = &lan.decision_of_n0().step.announcements.bgp.vips[&vip(0)];
    assert_eq!(route.withdraw_at, None, "the router of n0 has no other node");

    lan.tell_n0(Input::Terminate);
    lan.wait(100);

    assert!(lan.speakers[0].outputs.contains(&Output::CloseBgp { keeps_routes: false }));
}
