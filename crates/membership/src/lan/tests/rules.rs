//! Rare cases of the rules in `docs/design/membership.md`. The tested speaker is n1, and times are in milliseconds.

use std::net::Ipv4Addr;

use super::*;
use crate::wire::claims::Claim;
use crate::wire::hello::Part;
use crate::wire::observation::{Observation, ObservationKind};

const VIP: IpAddr = IpAddr::V4(Ipv4Addr::new(192, 0, 2, 7));

/// A speaker claims nothing in its first second.
const PAST_THE_START: u64 = 1200;

fn election(candidacy: Candidacy) -> Election {
    Election {
        candidacies: [(VIP, candidacy)].into(),
        new: BTreeSet::new(),
        in_conflict: BTreeSet::new(),
        unrequested: BTreeSet::new(),
        is_needed: true,
        lans: 1,
    }
}

/// A new speaker that is elected for the vip.
fn candidate() -> Lan {
    let mut lan = lan(at(1000));
    lan.elect(lan.now, election(Candidacy::Candidate { rank: 0 }), |_| true);
    lan
}

/// A speaker that owns the vip with epoch 5, and has heard no other speaker yet.
fn owner() -> Lan {
    let mut lan = candidate();
    lan.adopt(lan.now, &[(VIP, Epoch(5))].into(), true);
    run(&mut lan, PAST_THE_START, &[]);
    lan
}

fn hello_of(node: &str) -> Hello {
    Hello { node: node.into(), ..Hello::example() }
}

fn claim_of(node: &str, epoch: Epoch) -> Hello {
    let claims = vec![(VIP, Claim { epoch, is_offered: false })];
    Hello { part: Part { count: 1, claims, ..Part::default() }, ..hello_of(node) }
}

fn observation_of_n2(kind: ObservationKind, about: &str, sequence: u64) -> Hello {
    let observation = Observation { kind, member: MemberId::new(&about.into(), 0), mac: MacAddr([4; 6]), sequence };
    Hello { observations: vec![observation], ..hello_of("n2") }
}

fn speaker_object(node: &str) -> Expected {
    Expected { node: node.into(), address: None, is_alive: true, has_key: true, takes_part: true, is_in_subnet: true }
}

/// Lets time pass while these hellos arrive every 20 ms. Returns the outputs.
fn run(lan: &mut Lan, millis: u64, hellos: &[Hello]) -> Vec<Output> {
    for _ in 0..millis / 20 {
        let now = lan.now + Duration::from_millis(20);
        for hello in hellos {
            lan.hear(now, &Hello { sequence: now.as_nanos(), ..hello.clone() });
        }
        lan.handle_timeout(now);
    }
    std::iter::from_fn(|| lan.poll_output()).collect()
}

#[test]
fn only_a_suspicion_that_quotes_a_sent_hello_is_refuted() {
    for is_forged in [false, true] {
        let mut lan = owner();
        let last_sent = lan.sender.sequence();
        let quoted = if is_forged { u64::MAX } else { last_sent };

        let outputs = run(&mut lan, 100, &[observation_of_n2(ObservationKind::Missing, "n1", quoted)]);

        let is_triggered_update =
            |output: &Output| matches!(output, Output::Hello(hello, _) if hello.state_version > last_sent);
        assert_eq!(outputs.iter().any(is_triggered_update), !is_forged, "forged: {is_forged}");
    }
}

#[test]
fn a_new_speaker_waits_for_an_unheard_node_only_until_that_node_is_dead() {
    let mut lan = candidate();
    run(&mut lan, PAST_THE_START, &[observation_of_n2(ObservationKind::Late, "n3", 1)]);
    assert!(!lan.owners().is_own(VIP));

    run(&mut lan, 20, &[observation_of_n2(ObservationKind::Dead, "n3", 1)]);

    assert!(lan.owners().is_own(VIP));
}

#[test]
fn a_node_that_is_removed_from_the_cluster_loses_its_vips() {
    let mut lan = candidate();
    run(&mut lan, PAST_THE_START, &[claim_of("n2", Epoch(1))]);
    assert!(!lan.owners().is_own(VIP));

    lan.retain(|node| node.as_str() != "n2");
    run(&mut lan, 20, &[]);

    assert!(lan.owners().is_own(VIP));
}

#[test]
fn a_failover_needs_no_probe_even_if_the_snapshot_still_shows_the_vip_as_new() {
    let mut lan = lan(at(1000));
    lan.elect(lan.now, Election { new: [VIP].into(), ..election(Candidacy::Candidate { rank: 0 }) }, |_| true);
    run(&mut lan, PAST_THE_START, &[claim_of("n2", Epoch(1))]);

    run(&mut lan, 20, &[Hello { state: State::Leaving, ..hello_of("n2") }]);

    assert_eq!(lan.claims(), [(VIP, Epoch(2))].into());
}

#[test]
fn an_offer_ends_when_a_late_claim_is_on_time_again() {
    let mut lan = owner();
    let worse_claim = [claim_of("n2", Epoch(4))];
    run(&mut lan, 40, &worse_claim);
    run(&mut lan, 220, &[]);
    lan.elect(lan.now, election(Candidacy::HandsOver), |_| true);
    assert!(lan.owners().is_own(VIP), "n2 is late");

    run(&mut lan, 20, &worse_claim);

    assert!(!lan.owners().is_own(VIP));
}

#[test]
fn the_second_candidate_claims_a_withdrawn_vip_after_2150_ms() {
    let mut lan = candidate();
    lan.elect(lan.now, election(Candidacy::Candidate { rank: 1 }), |_| true);
    run(&mut lan, PAST_THE_START, &[claim_of("n2", Epoch(1))]);
    let withdrawal = [Hello { part: Part { generation: 1, count: 1, ..Part::default() }, ..hello_of("n2") }];

    run(&mut lan, 2140, &withdrawal);
    assert!(!lan.owners().is_own(VIP));

    run(&mut lan, 40, &withdrawal);
    assert!(lan.owners().is_own(VIP));
}

#[test]
fn the_second_candidate_waits_500_ms_before_it_replaces_a_stale_owner() {
    let mut lan = candidate();
    let stale_owner = [claim_of("n2", Epoch(1))];
    run(&mut lan, PAST_THE_START, &stale_owner);

    lan.elect(lan.now, election(Candidacy::Replaces { rank: 1 }), |_| true);
    run(&mut lan, 480, &stale_owner);
    assert!(!lan.owners().is_own(VIP));

    run(&mut lan, 20, &stale_owner);
    assert!(lan.owners().is_own(VIP));
}

#[test]
fn an_owner_yields_to_a_lasting_worse_claim_only_if_no_part_of_that_table_is_missing() {
    let mut lan = owner();
    let whole_table = claim_of("n2", Epoch(4));
    // The rival may have dropped its claim, which only the second part would show.
    let first_of_two_parts = Hello { part: Part { generation: 1, count: 2, ..Part::default() }, ..hello_of("n2") };
    run(&mut lan, 20, &[whole_table]);

    run(&mut lan, 600, &[first_of_two_parts]);
    assert!(lan.owners().is_own(VIP));

    run(&mut lan, 20, &[claim_of("n2", Epoch(4))]);
    assert!(!lan.owners().is_own(VIP));
}

#[test]
fn after_a_long_pause_an_owner_listens_for_150_ms_before_it_answers() {
    let mut lan = owner();

    lan.handle_timeout(lan.now + Duration::from_secs(5));
    run(&mut lan, 140, &[]);
    assert_eq!(lan.valid_until(), None);

    run(&mut lan, 20, &[]);
    assert!(lan.valid_until() > Some(lan.now));
}

/// A vip may only look free, because the speaker has not heard its new owner yet.
#[test]
fn a_speaker_that_was_deaf_claims_nothing_while_it_listens() {
    let mut lan = candidate();
    run(&mut lan, PAST_THE_START, &[claim_of("n2", Epoch(1))]);
    run(&mut lan, 1500, &[]);
    assert!(lan.is_deaf());

    run(&mut lan, 200, &[Hello { state: State::Leaving, ..hello_of("n2") }]);
    assert_eq!(lan.valid_until(), None, "the speaker still listens");
    assert!(!lan.owners().is_own(VIP));

    run(&mut lan, 200, &[]);
    assert!(lan.owners().is_own(VIP));
}

#[test]
fn an_owner_sends_gratuitous_arp_after_a_deaf_node_has_announced_its_vip() {
    let mut lan = owner();
    run(&mut lan, 100, &[Hello { state: State::Deaf, ..claim_of("n2", Epoch(4)) }]);

    lan.hear_claim(lan.now, VIP, &"n2".into());

    assert_eq!(lan.poll_output(), Some(Output::Announce([VIP].into())));
}

#[test]
fn the_last_node_of_a_silent_lan_claims_when_kubernetes_shows_the_others_as_dead() {
    let mut lan = candidate();
    lan.expect(vec![speaker_object("n2")]);
    run(&mut lan, 3000, &[]);
    assert!(!lan.owners().is_own(VIP));

    lan.expect(vec![Expected { is_alive: false, ..speaker_object("n2") }]);
    run(&mut lan, 200, &[]);

    assert!(lan.owners().is_own(VIP));
}

/// Only a probe opens the socket that receives the ARP requests of clients.
#[test]
fn a_node_that_knows_no_address_of_another_host_still_probes() {
    let mut lan = candidate();
    lan.expect(vec![Expected { address: None, ..speaker_object("n2") }]);

    let outputs = run(&mut lan, PAST_THE_START, &[]);

    let probe = ironlb_model::Probe { to: MacAddr::BROADCAST, kind: ironlb_model::ProbeKind::Vip };
    assert!(outputs.contains(&Output::Probe([([192, 0, 0, 8].into(), probe)].into())));
}

#[test]
fn while_a_node_lacks_the_key_an_owner_yields_only_to_the_arp_of_an_unheard_node() {
    let wins_by_hash = |node: &NodeName| compare_preference(VIP, node, &"n1".into()).is_gt();
    let rival = (2..100).map(|n| NodeName::from(format!("n{n}"))).find(wins_by_hash).unwrap();

    for is_heard in [true, false] {
        let mut lan = owner();
        lan.expect(vec![Expected { has_key: false, ..speaker_object("keyless") }]);
        if is_heard {
            run(&mut lan, 100, &[hello_of(rival.as_str())]);
        }

        lan.hear_claim(lan.now, VIP, &rival);

        assert_eq!(lan.owners().is_own(VIP), is_heard);
    }
}

/// Each comparison reads all claims of the LAN, and ends with one [`Output::Changed`].
#[test]
fn a_hundred_waiting_hellos_with_new_claims_cause_one_comparison() {
    let mut lan = candidate();
    run(&mut lan, PAST_THE_START, &[claim_of("n2", Epoch(1))]);

    for epoch in 2..102 {
        lan.hear(lan.now, &Hello { sequence: lan.now.as_nanos() + u64::from(epoch), ..claim_of("n2", Epoch(epoch)) });
    }
    assert_eq!(lan.poll_timeout(), Some(lan.now));
    let outputs = run(&mut lan, 100, &[]);

    assert_eq!(outputs.iter().filter(|output| **output == Output::Changed).count(), 1);
}

#[test]
fn a_vip_is_not_claimed_if_a_later_waiting_hello_shows_its_next_owner() {
    let mut lan = candidate();
    run(&mut lan, PAST_THE_START, &[claim_of("n2", Epoch(1))]);

    let outputs = run(&mut lan, 20, &[Hello { state: State::Leaving, ..hello_of("n2") }, claim_of("n3", Epoch(2))]);

    assert!(!outputs.iter().any(|output| matches!(output, Output::Notice(Notice::Gained { .. }))));
}

#[test]
fn an_owner_does_not_yield_if_a_later_waiting_hello_ends_the_worse_claim() {
    let mut lan = owner();
    run(&mut lan, 300, &[claim_of("n2", Epoch(4))]);
    let without_claim = Hello { part: Part { generation: 1, count: 1, ..Part::default() }, ..hello_of("n2") };

    run(&mut lan, 20, &[hello_of("n3"), without_claim]);

    assert_eq!(lan.claims(), [(VIP, Epoch(5))].into());
}

#[test]
fn after_a_short_pause_an_owner_answers_only_when_it_has_compared_the_claims() {
    let mut lan = owner();
    let now = lan.now + Duration::from_secs(1);

    lan.hear(now, &Hello { sequence: now.as_nanos(), ..hello_of("n2") });
    assert_eq!(lan.valid_until(), None);

    lan.handle_timeout(now);
    assert!(lan.valid_until() > Some(now));
}

/// A rival that is no neighbor in the hash ring would send its next hello only after seconds.
#[test]
fn one_hello_with_a_worse_claim_causes_a_request_to_its_sender() {
    let mut lan = owner();
    run(&mut lan, 20, &[claim_of("n2", Epoch(4))]);

    let outputs = run(&mut lan, 100, &[]);

    assert!(outputs.iter().any(|output| matches!(output, Output::Hello(hello, _) if hello.is_request)));
}

#[test]
fn unread_frames_delay_a_failover_by_two_seconds() {
    let failover_millis = |has_unread_frames| {
        let mut lan = candidate();
        let owner = claim_of("n3", Epoch(1));
        run(&mut lan, PAST_THE_START, &[hello_of("n2"), owner.clone()]);
        let suspicion = Observation {
            kind: ObservationKind::Missing,
            member: owner.sender(),
            mac: owner.mac,
            sequence: lan.now.as_nanos(),
        };
        let witness = [Hello { observations: vec![suspicion], ..hello_of("n2") }];

        lan.set_unread_frames(has_unread_frames);
        (20..5000).step_by(20).find(|_| {
            run(&mut lan, 20, &witness);
            lan.owners().is_own(VIP)
        })
    };

    assert_eq!(failover_millis(true).unwrap(), failover_millis(false).unwrap() + 2000);
}

/// The Eip may have another interface now, and only a new decision claims the vip there.
#[test]
fn an_election_that_ends_a_conflict_causes_a_new_decision() {
    let mut lan = lan(at(1000));
    lan.elect(lan.now, Election { new: [VIP].into(), ..election(Candidacy::Candidate { rank: 0 }) }, |_| true);
    for _ in 0..150 {
        lan.hear_host(lan.now, answer(VIP, MacAddr([4; 6])), None);
        run(&mut lan, 20, &[]);
    }
    assert_eq!(lan.used().count(), 1);

    lan.elect(lan.now, Election { candidacies: BTreeMap::new(), ..election(Candidacy::HandsOver) }, |_| true);

    assert!(run(&mut lan, 0, &[]).contains(&Output::Changed));
}
