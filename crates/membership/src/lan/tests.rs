mod rules;

use std::time::Duration;

use ironlb_model::Candidacy;

use super::*;
use crate::timing::Timing;
use crate::wire::hello::Hello;

fn at(millis: u64) -> Timestamp {
    Timestamp::from_millis(millis)
}

fn lan(now: Timestamp) -> Lan {
    let mut lan = Lan::new(
        Config { node: "n1".into(), incarnation: 1, boot_time: Duration::ZERO, timing: Timing::default() },
        now,
    );
    lan.set_link(now, Link { is_up: true, ..Link::default() });
    lan
}

fn elect(lan: &mut Lan, candidacies: BTreeMap<IpAddr, Candidacy>, new: BTreeSet<IpAddr>, lans: usize) {
    lan.elect(
        at(1000),
        Election {
            candidacies,
            new,
            in_conflict: BTreeSet::new(),
            unrequested: BTreeSet::new(),
            is_needed: true,
            lans,
        },
        |_| true,
    );
}

fn sent(lan: &mut Lan) -> Vec<u64> {
    let outputs = std::iter::from_fn(|| lan.poll_output());
    outputs
        .filter_map(|output| if let Output::Hello(hello, _) = output { Some(hello.sequence) } else { None })
        .collect()
}

/// The answer to a probe without a source.
fn answer(address: IpAddr, mac: MacAddr) -> HostFrame {
    HostFrame { address, mac, source: mac, kind: FrameKind::Advertisement }
}

/// Another speaker that owns these vips.
fn owner_of(vips: impl IntoIterator<Item = IpAddr>) -> Lan {
    let mut other = Lan::new(
        Config { node: "n2".into(), incarnation: 2, boot_time: Duration::ZERO, timing: Timing::default() },
        at(1000),
    );
    other.set_link(at(1000), Link { is_up: true, ..Link::default() });
    other.adopt(at(1000), &vips.into_iter().map(|vip| (vip, Epoch(2))).collect(), true);
    other
}

/// Passes the hellos that `from` sends now. It first hears a speaker, because a single node sends no fast hellos.
fn pass_hellos(now: Timestamp, from: &mut Lan, to: &mut Lan) {
    from.hear(now, &Hello { sequence: now.as_nanos() + 1, ..Hello::example() });
    from.handle_timeout(now);
    while let Some(output) = from.poll_output() {
        if let Output::Hello(hello, _) = output {
            to.hear(now, &hello);
        }
    }
    to.handle_timeout(now);
}

#[test]
fn a_hello_that_was_not_sent_does_not_allow_to_answer() {
    let mut lan = lan(at(1000));
    assert_eq!(sent(&mut lan).len(), 1);
    assert_eq!(lan.valid_until(), Some(at(1250)));
    lan.handle_timeout(at(1100));
    assert_eq!(sent(&mut lan).len(), 1);
    lan.on_send_failure();
    assert_eq!(lan.valid_until(), Some(at(1250)));
}

#[test]
fn a_single_node_answers_without_fast_hellos() {
    let mut lan = lan(at(1000));
    let mut hellos = 0;
    while let Some(now) = lan.poll_timeout().filter(|now| *now < at(61_000)) {
        assert!(lan.valid_until() > Some(now));
        lan.handle_timeout(now);
        hellos += sent(&mut lan).len();
    }
    assert_eq!(hellos, 2 + 12, "the triggered update of the start, and one broadcast in 5 s");
}

#[test]
fn a_speaker_that_gives_up_adopted_claims_says_so() {
    let vip = [192, 0, 2, 7].into();
    let mut lan = lan(at(1000));
    lan.adopt(at(1000), &[(vip, Epoch(1))].into(), false);
    let mut other = owner_of([vip]);

    for now in [1010, 1110] {
        pass_hellos(at(now), &mut other, &mut lan);
    }

    assert_eq!(lan.claims(), BTreeMap::new());
    let hellos = std::iter::from_fn(|| lan.poll_output());
    let last = hellos.filter_map(|output| if let Output::Hello(hello, _) = output { Some(hello) } else { None }).last();
    let last = last.unwrap();
    assert_eq!(last.state, State::Ready);
    assert_eq!(last.part.claims, Vec::new());
}

#[test]
fn an_interface_that_comes_back_sends_newer_hellos() {
    let mut first = lan(at(1000));
    for n in 0..1000 {
        first.handle_timeout(at(1000 + 100 * n));
    }
    let newest = sent(&mut first).into_iter().max();
    assert!(sent(&mut lan(at(200_000))).into_iter().min() > newest);
}

#[test]
fn each_change_of_the_answer_check_is_an_output() {
    let vip: IpAddr = [192, 0, 2, 7].into();
    let mut lan = lan(at(1000));
    let mut owner = owner_of([vip]);

    let (mut before, mut changes) = (BTreeMap::new(), 0);
    for now in (1000..60_000).step_by(25).map(at) {
        pass_hellos(now, &mut owner, &mut lan);
        lan.handle_timeout(now);
        let outputs: Vec<Output> = std::iter::from_fn(|| lan.poll_output()).collect();
        if *lan.wrong_answers() != before {
            before.clone_from(lan.wrong_answers());
            changes += 1;
            assert!(outputs.contains(&Output::Changed), "{before:?}");
        }

        // First no host answers, then two.
        let is_probe = |output: &Output| matches!(output, Output::Probe(probes) if probes.contains_key(&vip));
        if now > at(30_000) && outputs.iter().any(is_probe) {
            [3, 4].into_iter().for_each(|host| lan.hear_host(now, answer(vip, MacAddr([host; 6])), None));
        }
    }

    assert_eq!(changes, 2);
}

#[test]
fn a_node_on_several_lans_sends_five_probes_a_second_in_total() {
    for lans in [1, 3] {
        let mut lan = lan(at(1000));
        elect(&mut lan, BTreeMap::new(), BTreeSet::new(), lans);
        let mut owner = owner_of((0..100).map(|n| IpAddr::from([192, 0, 2, n])));

        let mut probes = 0;
        for now in (1000..61_000).step_by(25).map(at) {
            pass_hellos(now, &mut owner, &mut lan);
            lan.handle_timeout(now);
            probes += std::iter::from_fn(|| lan.poll_output()).filter(|o| matches!(o, Output::Probe(_))).count();
        }

        let in_total = probes * lans;
        assert!((200..=300).contains(&in_total), "{lans} LANs: {in_total} probes in a minute");
    }
}

/// The kernel of a node can answer for every vip, for example with IPVS.
#[test]
fn only_an_answer_of_a_host_outside_the_cluster_stops_a_probe() {
    let vip: IpAddr = [192, 0, 2, 7].into();
    for is_node in [true, false] {
        let mut lan = lan(at(1000));
        elect(&mut lan, [(vip, Candidacy::Candidate { rank: 0 })].into(), [vip].into(), 1);

        let mut probes = 0;
        for now in (1000..4000).step_by(25).map(at) {
            if lan.used().next().is_some() {
                break;
            }
            lan.handle_timeout(now);
            while let Some(output) = lan.poll_output() {
                if matches!(output, Output::Probe(probes) if probes.contains_key(&vip)) {
                    probes += 1;
                    lan.hear_host(now, answer(vip, MacAddr([4; 6])), is_node.then_some(&"n2".into()));
                }
            }
        }

        assert_eq!(probes, 3);
        assert_eq!(lan.owners().is_own(vip), is_node);
    }
}

/// A router with `proxy_arp_pvlan` answers a request with a source, but no probe without one.
#[test]
fn a_reply_to_a_request_with_a_source_does_not_stop_the_claim_of_a_new_vip() {
    let vip: IpAddr = [192, 0, 2, 7].into();
    let mut lan = lan(at(1000));
    elect(&mut lan, [(vip, Candidacy::Candidate { rank: 0 })].into(), [vip].into(), 1);

    for now in (1000..4000).step_by(25).map(at) {
        lan.hear_host(
            now,
            HostFrame { address: vip, mac: MacAddr([4; 6]), source: MacAddr([4; 6]), kind: FrameKind::Reply },
            None,
        );
        lan.handle_timeout(now);
    }

    assert!(lan.owners().is_own(vip));
}

#[test]
fn further_candidates_wait_longer_only_while_the_owner_answers() {
    struct Case {
        state: State,
        wait_millis: u64,
    }
    let vip: IpAddr = [192, 0, 2, 7].into();
    let cases = [Case { state: State::Ready, wait_millis: 500 }, Case { state: State::Deaf, wait_millis: 150 }];

    for Case { state, wait_millis } in cases {
        let mut lan = lan(at(1000));
        elect(&mut lan, [(vip, Candidacy::Candidate { rank: 1 })].into(), BTreeSet::new(), 1);
        let mut owner = owner_of([vip]);

        let mut claimed_at = None;
        for millis in (1000..4000).step_by(25) {
            let now = at(millis);
            owner.hear(now, &Hello { sequence: now.as_nanos() + 1, ..Hello::example() });
            owner.handle_timeout(now);
            if millis == 2500 {
                owner.leave(now);
            }
            while let Some(output) = owner.poll_output() {
                if let Output::Hello(mut hello, _) = output {
                    hello.state = if millis >= 2500 { state } else { State::Ready };
                    lan.hear(now, &hello);
                }
            }
            lan.handle_timeout(now);
            claimed_at = claimed_at.or(lan.owners().is_own(vip).then_some(millis));
        }

        let claimed_at = claimed_at.unwrap();
        assert!(
            (2500 + wait_millis..2600 + wait_millis).contains(&claimed_at),
            "{state:?}: claimed at {claimed_at} ms"
        );
    }
}
