use super::*;

const NODE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 1));
const MAC: MacAddr = MacAddr([2; 6]);
const BROADCAST: MacAddr = MacAddr::BROADCAST;

fn probe(macs: &mut NodeMacs) -> MacAddr {
    macs.start_probe("eth0".into(), NODE, Timestamp::ZERO)
}

fn hear(macs: &mut NodeMacs, kind: FrameKind) -> bool {
    macs.hear("eth0".into(), HostFrame { address: NODE, mac: MAC, source: MAC, kind }, Timestamp::ZERO)
}

fn after_answered_broadcast() -> NodeMacs {
    let mut macs = NodeMacs::default();
    assert_eq!(probe(&mut macs), BROADCAST);
    assert!(!hear(&mut macs, FrameKind::Reply));
    macs
}

#[test]
fn a_node_is_alive_after_it_answers_the_unicast_probe_that_follows_a_broadcast() {
    let mut macs = after_answered_broadcast();

    assert_eq!(macs.confirm_at(), Some(Timestamp::from_millis(100)));
    assert_eq!(macs.take_unconfirmed(), [("eth0".into(), NODE)]);
    assert_eq!(probe(&mut macs), MAC);
    assert!(hear(&mut macs, FrameKind::Reply));
    assert_eq!(macs.confirm_at(), None);
}

#[test]
fn only_the_first_broadcast_counts_for_a_node_that_is_not_silent() {
    for (broadcasts, is_alive) in [(1, true), (2, false)] {
        let mut macs = NodeMacs::default();
        for _ in 0..broadcasts {
            macs.add("eth0".into(), NODE, None, Timestamp::ZERO);
            probe(&mut macs);
        }

        assert_eq!(hear(&mut macs, FrameKind::Reply), is_alive, "{broadcasts} broadcasts");
    }
}

#[test]
fn a_second_answer_to_a_broadcast_confirms_nothing() {
    assert!(!hear(&mut after_answered_broadcast(), FrameKind::Reply));
}

#[test]
fn the_answer_to_a_probe_of_membership_confirms_nothing() {
    let mut macs = after_answered_broadcast();
    probe(&mut macs);

    assert!(!hear(&mut macs, FrameKind::Advertisement));
}

/// The reply may answer a broadcast of the kernel.
#[test]
fn after_a_missed_confirmation_a_reply_needs_a_new_one() {
    let mut macs = after_answered_broadcast();
    probe(&mut macs);
    probe(&mut macs);

    assert!(!hear(&mut macs, FrameKind::Reply));
    assert_eq!(macs.take_unconfirmed(), [("eth0".into(), NODE)]);
}

#[test]
fn a_request_of_the_node_needs_no_confirmation() {
    assert!(hear(&mut NodeMacs::default(), FrameKind::Request));
    assert!(hear(&mut after_answered_broadcast(), FrameKind::Request));
}

#[test]
fn a_silent_node_gets_broadcasts_because_it_may_have_another_mac_address() {
    let mut confirmed = after_answered_broadcast();
    probe(&mut confirmed);
    hear(&mut confirmed, FrameKind::Reply);

    for (mut macs, unicasts) in [(confirmed, 2), (after_answered_broadcast(), 8)] {
        let destinations: Vec<MacAddr> = (0..300).map(|_| probe(&mut macs)).collect();

        assert_eq!(destinations, [vec![MAC; unicasts], vec![BROADCAST; 300 - unicasts]].concat());
    }
}
