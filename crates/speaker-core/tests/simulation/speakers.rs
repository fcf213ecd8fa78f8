//! Two or more speakers with few faults: what each one answers for, step by step.

mod own_node;

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use ironlb_announce::{Boot, ExcludeLabel, FullSnapshot, MAX_OWNED, Objects, ObjectsMemo};
use ironlb_membership::{Config, Epoch, Hello, Timing};
use ironlb_model::{FrameKind, HelloKey, HostFrame, InterfaceName, MacAddr, NodeFaults, Timestamp, TrafficPolicy};
use ironlb_speaker_core::{Decision, HandOver, Input, LocalFacts, Output};

use crate::cluster::{REFRESH_PERIOD, key, with_first_key};
use crate::site::{edit_node, edit_service, interfaces, node_name, put_endpoints, site, vip};

/// A host that is no node.
const OTHER_HOST: MacAddr = MacAddr([0x66; 6]);

/// A state machine, and its outputs.
#[derive(Clone)]
struct Speaker {
    machine: ironlb_speaker_core::Speaker,
    answers: BTreeSet<IpAddr>,
    decision: Option<Box<Decision>>,
    has_exited: bool,
    outputs: Vec<Output>,
}

impl Speaker {
    /// A speaker that has got the lock with these claims.
    fn new(node: u32, timing: Timing, label: ExcludeLabel, claims: &str, now: Timestamp) -> Self {
        let config =
            Config { node: node_name(node), incarnation: 1 + u64::from(node), boot_time: Duration::ZERO, timing };
        let mut machine =
            ironlb_speaker_core::Speaker::new(config, label, REFRESH_PERIOD, Some(Boot::new(Duration::ZERO)), now);
        machine.handle_input(now, Input::Interfaces(Arc::new(interfaces(node))));
        machine.handle_input(now, Input::Adopt { claims: &HandOver::parse(claims), is_handed_over: true });
        Self { machine, answers: BTreeSet::new(), decision: None, has_exited: false, outputs: Vec::new() }
    }

    fn handle_input(&mut self, now: Timestamp, input: Input<'_>) {
        self.machine.handle_input(now, input);
    }

    /// Calls the machine only at its own deadlines, so that a missing deadline shows.
    fn handle_timeout(&mut self, now: Timestamp) {
        if self.machine.poll_timeout().is_some_and(|at| at <= now) {
            self.machine.handle_timeout(now);
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        let output = self.machine.poll_output()?;
        match &output {
            Output::Answer(vips) => self.answers = vips.values().flatten().copied().collect(),
            Output::Decided(decision) => self.decision = Some(decision.clone()),
            Output::CloseBgp { .. } => self.decision = None,
            Output::Exit => self.has_exited = true,
            _ => {}
        }
        self.outputs.push(output.clone());
        Some(output)
    }

    fn epoch(&self, vip: IpAddr) -> Option<Epoch> {
        self.decision.as_ref()?.kept.as_ref()?.0.claims.get(&eth0())?.get(&vip).copied()
    }
}

struct Lan {
    now: Timestamp,
    speakers: Vec<Speaker>,
    /// How often a speaker has defended a vip.
    defenses: usize,
    /// How often a speaker has announced vips again.
    announcements: usize,
    decisions: usize,
    /// False if each attempt to send a hello fails.
    can_send: bool,
}

fn client_request() -> HostFrame {
    HostFrame { address: vip(99), mac: OTHER_HOST, source: OTHER_HOST, kind: FrameKind::Request }
}

fn eth0() -> InterfaceName {
    "eth0".into()
}

impl Lan {
    fn new(nodes: u32, timing: Timing, snapshot: &FullSnapshot) -> Self {
        Self::with_label(nodes, timing, snapshot, ExcludeLabel::LastResort)
    }

    fn with_label(nodes: u32, timing: Timing, snapshot: &FullSnapshot, label: ExcludeLabel) -> Self {
        let now = Timestamp::from_millis(1_000_000);
        let speaker = |n| {
            let mut speaker = Speaker::new(n, timing, label, "", now);
            speaker.handle_input(now, Input::Keys(&[key(1)]));
            speaker
        };
        let speakers = (0..nodes).map(speaker).collect();
        let mut lan = Self { now, speakers, defenses: 0, announcements: 0, decisions: 0, can_send: true };
        lan.show(snapshot);
        lan
    }

    fn show(&mut self, snapshot: &FullSnapshot) {
        let snapshot = with_first_key(snapshot.clone());
        for (speaker, n) in self.speakers.iter_mut().zip(0..) {
            speaker.handle_input(
                self.now,
                Input::Snapshot(Objects::new(&snapshot, &node_name(n), &mut ObjectsMemo::default())),
            );
        }
    }

    /// Lets time pass, and calls `check` after each step.
    fn run(&mut self, time: Duration, mut check: impl FnMut(&Self)) {
        let end = self.now + time;
        while self.now < end {
            self.now = self.now + Duration::from_millis(5);
            // The second round takes the outputs that follow from the hellos of the first.
            for n in (0..2).flat_map(|_| 0..self.speakers.len()).collect::<Vec<_>>() {
                self.speakers[n].handle_timeout(self.now);
                while let Some(output) = self.speakers[n].poll_output() {
                    match output {
                        Output::Hello(..) if !self.can_send => {
                            self.speakers[n].handle_input(self.now, Input::Unsent(&eth0()));
                        }
                        Output::Hello(_, payload, _) => {
                            for (_, other) in self.speakers.iter_mut().enumerate().filter(|(other, _)| *other != n) {
                                let hello = Input::Hello { interface: &eth0(), payload: &payload };
                                other.handle_input(self.now, hello);
                            }
                        }
                        Output::Probe(..) => {
                            let host = Input::Host { interface: &eth0(), frame: client_request() };
                            self.speakers[n].handle_input(self.now, host);
                        }
                        Output::CloseBgp { .. } => self.speakers[n].handle_input(self.now, Input::BgpClosed),
                        Output::Defend(..) => self.defenses += 1,
                        Output::Announce(..) => self.announcements += 1,
                        Output::Decided(_) => self.decisions += 1,
                        _ => {}
                    }
                }
            }
            check(self);
        }
    }

    /// The nodes that answer for this vip now.
    fn answering(&self, vip: IpAddr) -> BTreeSet<usize> {
        let answers = |speaker: &Speaker| {
            let until = speaker.machine.valid_until().remove(&eth0());
            speaker.answers.contains(&vip) && until.is_some_and(|until| until > self.now)
        };
        self.speakers.iter().enumerate().filter(|(_, speaker)| answers(speaker)).map(|(n, _)| n).collect()
    }
}

#[test]
fn a_local_service_is_answered_while_its_pod_moves_to_another_node() {
    let mut site = site(2, 1);
    edit_service(&mut site, "s0", |service| {
        (service.traffic_policy, service.health_check_node_port) = (TrafficPolicy::Local, Some(30_000));
    });
    put_endpoints(&mut site, "s0", &[0]);
    let mut lan = Lan::new(2, Timing::default(), &site);
    lan.run(Duration::from_secs(5), |_| {});
    assert_eq!(lan.answering(vip(0)), [0].into());

    put_endpoints(&mut site, "s0", &[1]);
    lan.show(&site);
    // kube-proxy on the other node never says that it is ready.
    let (mut moved_after, begun) = (Duration::ZERO, lan.now);
    lan.run(Duration::from_secs(4), |lan| {
        assert_eq!(lan.answering(vip(0)).len(), 1, "after {:?}", lan.now.since(begun));
        if lan.answering(vip(0)) == [0].into() {
            moved_after = lan.now.since(begun);
        }
    });

    assert!((1900..2200).contains(&moved_after.as_millis()), "{moved_after:?}");
}

#[test]
fn a_node_that_comes_back_takes_no_vip_that_had_no_endpoint_meanwhile() {
    let mut site = site(2, 1);
    edit_service(&mut site, "s0", |service| service.traffic_policy = TrafficPolicy::Local);
    put_endpoints(&mut site, "s0", &[0]);
    let mut lan = Lan::new(2, Timing::default(), &site);
    lan.run(Duration::from_secs(3), |_| {});

    // Several failovers, so that the epoch is higher than that of a new vip.
    for endpoint in [1, 0, 1, 0] {
        put_endpoints(&mut site, "s0", &[endpoint]);
        lan.show(&site);
        lan.run(Duration::from_secs(3), |_| {});
        assert_eq!(lan.answering(vip(0)).len(), 1);
    }
    let before = lan.speakers[1].clone();

    put_endpoints(&mut site, "s0", &[]);
    lan.show(&site);
    lan.run(Duration::from_secs(1), |_| {});
    put_endpoints(&mut site, "s0", &[1]);
    lan.show(&site);
    lan.run(Duration::from_secs(3), |_| {});

    let [old, new] = [&before, &lan.speakers[1]].map(|speaker| speaker.epoch(vip(0)).map(|epoch| epoch.0));
    assert!(new > old, "{old:?} {new:?}");
    assert!(new > Some(4), "{old:?} {new:?}");
}

#[test]
fn a_node_sends_its_claim_before_it_answers_for_a_dead_node() {
    let mut lan = Lan::new(2, Timing::default(), &site(2, 1));
    lan.run(Duration::from_secs(3), |_| {});
    let mut survivor = lan.speakers.remove(usize::from(lan.answering(vip(0)).contains(&0)));

    let mut order = Vec::new();
    for millis in (0..1000).step_by(5) {
        let now = lan.now + Duration::from_millis(millis);
        survivor.handle_input(now, Input::Host { interface: &eth0(), frame: client_request() });
        survivor.handle_timeout(now);
        order.extend(std::iter::from_fn(|| survivor.poll_output()).filter_map(|output| match output {
            Output::Hello(_, payload, _) if !Hello::parse(&payload).unwrap().part.claims.is_empty() => Some("claim"),
            Output::Answer(_) => Some("answer"),
            _ => None,
        }));
    }

    assert_eq!(order[..2], ["claim", "answer"]);
}

#[test]
fn an_owner_that_gets_the_exclude_label_hands_over_without_a_gap() {
    struct Case {
        label: ExcludeLabel,
        keeps_vip: bool,
    }
    let cases = [
        Case { label: ExcludeLabel::LastResort, keeps_vip: false },
        Case { label: ExcludeLabel::Strict, keeps_vip: false },
        Case { label: ExcludeLabel::Ignore, keeps_vip: true },
    ];

    for Case { label, keeps_vip } in cases {
        let mut site = site(2, 1);
        let mut lan = Lan::with_label(2, Timing::default(), &site, label);
        lan.run(Duration::from_secs(3), |_| {});
        let owner = lan.answering(vip(0));

        edit_node(&mut site, u32::from(owner.contains(&1)), |node| node.excluded = true);
        lan.show(&site);
        lan.run(Duration::from_secs(3), |lan| assert_eq!(lan.answering(vip(0)).len(), 1, "{label:?}"));

        assert_eq!(lan.answering(vip(0)) == owner, keeps_vip, "{label:?}");
    }
}

#[test]
fn a_node_that_comes_back_takes_no_vip_from_an_excluded_node() {
    let mut site = site(2, 1);
    edit_node(&mut site, 0, |node| node.excluded = true);
    let mut lan = Lan::new(2, Timing::default(), &site);
    let away = lan.speakers.remove(1);
    lan.run(Duration::from_secs(10), |_| {});
    lan.speakers.push(away);
    lan.run(Duration::from_secs(5), |lan| assert_eq!(lan.answering(vip(0)), [0].into()));
    assert_eq!(lan.speakers[0].decision.as_ref().unwrap().report.members, [0, 1].map(node_name).into());
}

#[test]
fn speakers_with_rare_hellos_answer_all_the_time() {
    let site = site(2, 4);
    let timing = Timing { interval: Duration::from_millis(500), multiplier: 3 };
    let mut lan = Lan::new(2, timing, &site);
    lan.run(Duration::from_secs(8), |_| {});
    lan.run(Duration::from_secs(30), |lan| {
        (0..4).for_each(|n| assert_eq!(lan.answering(vip(n)).len(), 1));
    });
}

#[test]
fn a_vip_is_defended_once_in_ten_seconds() {
    let site = site(1, 1);
    let mut lan = Lan::new(1, Timing::default(), &site);
    lan.speakers[0].handle_input(
        lan.now,
        Input::Facts(LocalFacts { faults: NodeFaults::with_kube_proxy(Some(true)), ..LocalFacts::default() }),
    );
    lan.run(Duration::from_secs(3), |_| {});
    assert_eq!(lan.answering(vip(0)), [0].into());
    for _ in 0..250 {
        let claimed = Input::Claimed { interface: &eth0(), vip: vip(0), source: OTHER_HOST };
        lan.speakers[0].handle_input(lan.now, claimed);
        lan.run(Duration::from_millis(100), |_| {});
    }
    assert_eq!(lan.defenses, 3, "in 25 seconds");
    assert_eq!(lan.answering(vip(0)), [0].into());
}

#[test]
fn a_conflict_ends_when_a_node_reports_the_mac_address() {
    let mut site = site(2, 1);
    let mut lan = Lan::new(2, Timing::default(), &site);
    lan.run(Duration::from_secs(3), |_| {});
    let of_node = MacAddr([0x22; 6]);
    for source in [of_node, OTHER_HOST] {
        lan.speakers[0].handle_input(lan.now, Input::Claimed { interface: &eth0(), vip: vip(0), source });
    }
    let reported_hosts = |lan: &mut Lan| {
        lan.run(Duration::from_secs(1), |_| {});
        let conflicts = &lan.speakers[0].decision.as_ref().unwrap().report.shared.conflicts;
        conflicts.iter().map(|conflict| conflict.mac).collect::<Vec<_>>()
    };
    assert_eq!(reported_hosts(&mut lan), [of_node, OTHER_HOST]);

    Arc::make_mut(site.speakers.get_mut(&node_name(1)).unwrap()).macs.push(of_node);
    lan.show(&site);
    assert_eq!(reported_hosts(&mut lan), [OTHER_HOST]);
}

#[test]
fn a_vip_without_an_answer_is_announced_again_after_each_report() {
    struct Step {
        has_failed: bool,
        announcements: usize,
    }
    let mut site = site(1, 1);
    let mut lan = Lan::new(1, Timing::default(), &site);
    lan.run(Duration::from_secs(3), |_| {});
    assert_eq!(lan.answering(vip(0)), [0].into());
    let before = lan.announcements;
    let steps = [
        Step { has_failed: true, announcements: 1 },
        Step { has_failed: true, announcements: 1 },
        Step { has_failed: false, announcements: 1 },
        Step { has_failed: true, announcements: 2 },
    ];

    for Step { has_failed, announcements } in steps {
        let mut report = crate::site::report(1);
        report.failed_probes.extend(has_failed.then_some(vip(0)));
        site.speakers.insert(node_name(1), Arc::new(report));
        lan.show(&site);
        lan.run(Duration::from_secs(1), |_| {});

        assert_eq!(lan.announcements - before, announcements);
    }
}

#[test]
fn only_a_hello_of_a_node_with_the_key_counts() {
    struct Case<'a> {
        what: &'a str,
        node: u32,
        keys: &'a [HelloKey],
        keeps_vip: bool,
    }
    let site = site(2, 1);
    let cases = [
        Case { what: "a node of another cluster with the same name", node: 1, keys: &[key(2)], keeps_vip: true },
        Case { what: "a host without a key", node: 1, keys: &[], keeps_vip: true },
        Case { what: "a node that was removed", node: 2, keys: &[key(1)], keeps_vip: true },
        Case { what: "a node", node: 1, keys: &[key(1)], keeps_vip: false },
    ];

    for Case { what, node, keys, keeps_vip } in cases {
        let mut lan = Lan::new(1, Timing::default(), &site);
        lan.run(Duration::from_secs(10), |_| {});
        assert_eq!(lan.answering(vip(0)), [0].into());

        // The other speaker has a better claim.
        let mut other = Speaker::new(node, Timing::default(), ExcludeLabel::LastResort, "eth0 10.0.0.0 99", lan.now);
        other.handle_input(lan.now, Input::Keys(keys));
        for _ in 0..10 {
            lan.run(Duration::from_millis(50), |_| {});
            other.handle_timeout(lan.now);
            while let Some(output) = other.poll_output() {
                if let Output::Hello(_, payload, _) = output {
                    let hello = Input::Hello { interface: &eth0(), payload: &payload };
                    lan.speakers[0].handle_input(lan.now, hello);
                }
            }
        }

        assert_eq!(!lan.answering(vip(0)).is_empty(), keeps_vip, "{what}");
    }
}

#[test]
fn a_speaker_pauses_after_a_decision_on_many_vips() {
    let site = site(1, 5_000);
    let mut lan = Lan::new(1, Timing::default(), &site);
    for _ in 0..200 {
        lan.show(&site);
        lan.run(Duration::from_millis(5), |_| {});
    }
    assert!((1..=7).contains(&lan.decisions), "{} decisions in a second", lan.decisions);
}

#[test]
fn the_last_speaker_ends_after_two_seconds_even_if_it_cannot_send() {
    for can_send in [true, false] {
        let mut lan = Lan::new(1, Timing::default(), &site(1, 1));
        lan.run(Duration::from_secs(3), |_| {});
        lan.can_send = can_send;
        lan.speakers[0].handle_input(lan.now, Input::Terminate);
        lan.run(Duration::from_millis(1995), |lan| assert!(!lan.speakers[0].has_exited));
        lan.run(Duration::from_millis(150), |_| {});
        assert!(lan.speakers[0].has_exited, "can send: {can_send}");
    }
}

#[test]
fn a_speaker_reports_once_more_after_its_sessions_have_ended() {
    let mut without_lan = site(1, 0);
    without_lan.eips.clear();
    let mut lan = Lan::new(1, Timing::default(), &without_lan);
    lan.run(Duration::from_secs(3), |_| {});
    lan.speakers[0].handle_input(lan.now, Input::Terminate);
    lan.run(Duration::from_millis(10), |_| {});
    let speaker = &lan.speakers[0];
    assert!(speaker.has_exited);
    assert!(speaker.decision.as_ref().is_some_and(|last| !last.runs_bgp));
}

#[test]
fn a_speaker_that_ends_claims_no_vip_of_a_new_eip() {
    let mut without_eips = site(1, 0);
    without_eips.eips.clear();
    let mut lan = Lan::new(1, Timing::default(), &without_eips);
    lan.run(Duration::from_secs(1), |_| {});
    lan.speakers[0].handle_input(lan.now, Input::Terminate);
    lan.show(&site(1, 1));
    lan.run(Duration::from_secs(3), |lan| assert_eq!(lan.answering(vip(0)), [].into()));
}

#[test]
fn a_report_lists_some_vips_and_counts_all() {
    let mut site = site(1, 10_050);
    let last = site.services.values_mut().max_by_key(|service| service.addresses().next()).unwrap();
    let new = last.addresses().next().unwrap();
    ironlb_testkit::mark_unannounced(Arc::make_mut(last));
    let mut lan = Lan::new(1, Timing::default(), &site);
    lan.run(Duration::from_secs(3), |_| {});
    let report = &lan.speakers[0].decision.as_ref().unwrap().report.shared;
    assert_eq!(report.owned_count, 10_050);
    assert_eq!(report.owned.len(), MAX_OWNED);
    assert_eq!(report.taken.len(), 1000);
    assert!(report.owned.contains_key(&new), "a new vip is always listed");
}

#[test]
fn the_kept_snapshot_counts_after_five_seconds_and_until_the_watches_have_one() {
    let mut lan = Lan::new(0, Timing::default(), &site(1, 0));
    lan.speakers.push(Speaker::new(0, Timing::default(), ExcludeLabel::LastResort, "", lan.now));
    let kept = Input::KeptSnapshot(Objects::new(&site(1, 1), &node_name(0), &mut ObjectsMemo::default()));

    lan.speakers[0].handle_input(lan.now, kept.clone());
    lan.run(Duration::from_millis(4990), |lan| assert_eq!(lan.decisions, 0));
    lan.run(Duration::from_millis(100), |_| {});
    let decision = lan.speakers[0].decision.as_ref().unwrap();
    assert_eq!(decision.snapshot.services.len(), 1);
    assert_eq!(decision.report.staleness.unwrap().until, None);

    lan.show(&site(1, 2));
    lan.speakers[0]
        .handle_input(lan.now, Input::Facts(LocalFacts { stale_since: Some(lan.now), ..LocalFacts::default() }));
    lan.speakers[0].handle_input(lan.now, kept);
    lan.run(Duration::from_secs(1), |_| {});
    let decision = lan.speakers[0].decision.as_ref().unwrap();
    assert_eq!(decision.snapshot.services.len(), 2, "also if the API server is lost again");
    assert!(decision.report.staleness.unwrap().until.is_some(), "also if the API server is lost again");
}

#[test]
fn a_speaker_without_its_link_exits_in_a_quiet_cluster() {
    let mut lan = Lan::new(1, Timing::default(), &site(1, 1));
    lan.run(Duration::from_hours(1), |_| {});
    let mut down = interfaces(0);
    down.by_name.get_mut(&eth0()).unwrap().up = false;
    // The other node would be elected, so this one keeps its claim as an offer.
    lan.show(&site(2, 1));
    lan.speakers[0].handle_input(lan.now, Input::Interfaces(Arc::new(down)));
    lan.run(Duration::from_mins(1), |_| {});
    lan.speakers[0].handle_input(lan.now, Input::Terminate);
    lan.run(Duration::from_secs(12), |_| {});
    assert!(lan.speakers[0].has_exited);
}
