//! The shorter hold time that a session offers by default, and the longer one after a rejection.

use super::test_peer::{TestPeer, Wrote, config, their_open};
use super::*;
use crate::codec::iana::{error, open};
use crate::codec::{Notification, Open, keepalive};
use crate::{ConnectionId, HoldTime, Timing};

fn offering_30() -> Config {
    Config { timing: Timing { shorter_offer: HoldTime::new(30), ..Timing::default() }, ..config() }
}

fn configured(seconds: u16) -> Config {
    let hold = HoldTime::new(seconds).expect("a valid hold time");
    Config { timing: Timing { hold, ..Timing::default() }, ..config() }
}

fn unacceptable() -> Notification {
    Notification::new(error::OPEN, open::UNACCEPTABLE_HOLD_TIME, Vec::new())
}

/// Waits for the next connection. Returns it with the hold time in our OPEN.
fn next_offer(test: &mut TestPeer) -> (ConnectionId, u16) {
    test.take_outputs();
    test.advance(3 * SECOND);
    let connection = test.last_connect().expect("connects again");
    test.put(Input::Connected(connection));
    let wrote = test.wrote(connection);
    let [Wrote::Open(open)] = &wrote[..] else { panic!("{wrote:?}") };
    (connection, open.hold_time)
}

/// A session that is up with 90 s, because the router has rejected 30 s.
fn established_after_rejection() -> TestPeer {
    let (mut test, connection) = TestPeer::open_sent(offering_30());
    test.receive(connection, unacceptable().encode());
    let (connection, _) = next_offer(&mut test);
    test.receive(connection, their_open(1).encode());
    test.receive(connection, keepalive());
    test
}

#[test]
fn only_the_own_hold_timer_is_longer_than_the_negotiated_time() {
    struct Row {
        ours: fn() -> Config,
        theirs: u16,
        negotiated: u32,
        own_timer: u32,
    }
    let rows = [
        Row { ours: offering_30, theirs: 180, negotiated: 30, own_timer: 90 },
        Row { ours: offering_30, theirs: 60, negotiated: 30, own_timer: 60 },
        Row { ours: offering_30, theirs: 9, negotiated: 9, own_timer: 9 },
        Row { ours: || configured(30), theirs: 180, negotiated: 30, own_timer: 30 },
    ];

    for Row { ours, theirs, negotiated, own_timer } in rows {
        let (mut test, _) = TestPeer::established(ours(), &Open { hold_time: theirs, ..their_open(1) });

        let session = test.peer.negotiated().expect("up");
        assert_eq!(session.hold_time, Some(negotiated * SECOND), "{theirs}");
        assert_eq!(session.keepalive, Some(negotiated * SECOND / 3), "{theirs}");
        test.advance((own_timer - 1) * SECOND);
        assert_eq!(test.peer.state(), State::Established, "{theirs}");
        test.advance(SECOND);
        assert_eq!(test.down(), Some(DownReason::HoldTimerExpired), "{theirs}");
    }
}

#[test]
fn session_has_no_hold_timer_if_the_router_offers_zero() {
    let (mut test, _) = TestPeer::established(offering_30(), &Open { hold_time: 0, ..their_open(1) });

    test.advance(1000 * SECOND);

    assert_eq!(test.peer.state(), State::Established);
}

#[test]
fn only_the_rejection_of_the_default_hold_time_leads_to_a_longer_offer() {
    struct Row {
        ours: Config,
        received: Notification,
        next_offer: u16,
    }
    let bad_as = Notification::new(error::OPEN, open::BAD_PEER_AS, Vec::new());
    let rows = [
        Row { ours: offering_30(), received: unacceptable(), next_offer: 90 },
        Row { ours: offering_30(), received: unacceptable().hard_reset(), next_offer: 90 },
        Row { ours: offering_30(), received: bad_as, next_offer: 30 },
        Row { ours: configured(30), received: unacceptable(), next_offer: 30 },
    ];

    for Row { ours, received, next_offer: expected } in rows {
        // A router may send its own OPEN before it reads ours.
        let states = [TestPeer::open_sent(ours.clone()), TestPeer::open_confirm(ours, &their_open(1))];
        for (mut test, connection) in states {
            test.receive(connection, received.encode());

            assert_eq!(next_offer(&mut test).1, expected, "{received}");
            assert_eq!(test.peer.is_offer_rejected(), expected == 90, "{received}");
        }
    }
}

#[test]
fn rejection_also_ends_a_second_connection_with_the_same_offer() {
    let (mut test, ours) = TestPeer::open_sent(offering_30());
    let theirs = test.accept();

    test.receive(ours, unacceptable().encode());

    assert!(test.is_closed(theirs));
    assert_eq!(next_offer(&mut test).1, 90);
}

#[test]
fn rejection_on_a_second_connection_leaves_the_session_alone() {
    let (mut test, _) = TestPeer::established(offering_30(), &their_open(1));
    let second = test.accept();

    test.receive(second, unacceptable().encode());

    assert_eq!(test.peer.state(), State::Established);
    assert!(!test.peer.is_offer_rejected());
}

#[test]
fn edits_repeat_a_rejected_offer_only_after_a_configured_hold_time() {
    let mut test = established_after_rejection();

    for edited in [Config { passive: true, ..offering_30() }, offering_30(), configured(90)] {
        test.put(Input::Configure(Box::new(edited)));
        assert_eq!(test.peer.negotiated().expect("up").hold_time, Some(90 * SECOND));
    }

    test.put(Input::Configure(Box::new(offering_30())));
    assert_eq!(test.down(), Some(DownReason::Reconfigured));
    assert_eq!(test.peer.config().open(false).hold_time, 30);
}
