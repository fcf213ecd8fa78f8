//! How ironlb connects: attempts, the waits between them, and passive peers.

use super::test_peer::{TestPeer, Wrote, config, their_open};
use super::*;
use crate::codec::keepalive;

//= https://www.rfc-editor.org/rfc/rfc4271#section-8.2.2
//= type=test
//# continues to listen for a connection that may be initiated by the remote BGP
//# peer, and - changes its state to Active.
#[test]
fn connection_that_fails_before_open_leads_to_active_and_next_attempt() {
    let mut test = TestPeer::started(config());
    let first = test.last_connect().expect("connects");
    test.put(Input::Closed(first));
    assert_eq!(test.peer.state(), State::Active);
    assert_eq!(test.down(), Some(DownReason::ConnectFailed));

    test.advance(5 * SECOND);
    assert_eq!(test.peer.state(), State::Connect);
    assert_ne!(test.last_connect(), Some(first));

    // A connection that the router opens meanwhile is accepted.
    let (mut test, first) = TestPeer::open_sent(config());
    test.put(Input::Closed(first));
    let incoming = test.accept();
    assert_eq!(test.wrote(incoming), [Wrote::Open(config().open(false))]);
}

#[test]
fn attempt_without_answer_is_closed_before_the_next() {
    let mut test = TestPeer::started(config());
    let first = test.last_connect().expect("connects");
    test.advance(5 * SECOND);
    assert!(test.is_closed(first));
    assert_ne!(test.last_connect(), Some(first));

    // A late answer on the old connection is ignored.
    test.take_outputs();
    test.put(Input::Connected(first));
    assert_eq!(test.take_outputs(), []);
}

#[test]
fn reconnecting_never_stops() {
    let mut test = TestPeer::started(config());
    for _ in 0..200 {
        let attempt = test.last_connect().expect("connects");
        test.take_outputs();
        test.put(Input::Connected(attempt));
        test.receive(attempt, Notification::cease(2).encode());
        test.advance(60 * SECOND);
        assert!(test.last_connect().is_some_and(|next| next != attempt));
    }
}

#[test]
fn passive_peer_only_accepts_connections() {
    let mut test = TestPeer::started(Config { passive: true, ..config() });
    test.advance(3600 * SECOND);
    assert_eq!(test.last_connect(), None);
    assert_eq!(test.peer.state(), State::Active);
    assert_eq!(test.peer.poll_timeout(), None);
    let incoming = test.accept();
    test.receive(incoming, their_open(1).encode());
    test.receive(incoming, keepalive());
    assert_eq!(test.peer.state(), State::Established);
}

#[test]
fn router_with_another_session_is_asked_again_after_connect_retry() {
    let mut test = TestPeer::started(config());
    let mut refuse = |subcode: u8| {
        let attempt = test.last_connect().expect("connects");
        test.put(Input::Connected(attempt));
        test.receive(attempt, Notification::cease(subcode).encode());
        let wait = test.peer.last_down().and_then(|down| down.retry_at).expect("tries again").since(test.now);
        test.advance(wait);
        wait
    };
    let connect_retry = config().timing.connect_retry;

    let longest = (0..9).map(|_| refuse(7)).max().expect("nine waits");
    assert!(longest <= connect_retry && longest > SECOND, "{longest:?}");
    assert!(refuse(5) <= 2 * connect_retry, "the refusals made the wait after another failure longer");
}

#[test]
fn waits_double_with_each_failure_until_a_long_session() {
    let mut test = TestPeer::started(config());
    let mut waits = Vec::new();

    for _ in 0..9 {
        let attempt = test.last_connect().expect("connects");
        test.put(Input::Connected(attempt));
        test.receive(attempt, Notification::cease(5).encode());
        waits.push(test.peer.last_down().and_then(|down| down.retry_at).expect("tries again").since(test.now));
        test.advance(60 * SECOND);
    }

    for (n, wait) in waits.iter().enumerate() {
        let base = (SECOND * (1 << n)).min(60 * SECOND);
        assert!(*wait <= base && *wait >= base * 3 / 4, "{n}: {wait:?}");
    }

    let attempt = test.last_connect().expect("connects");
    test.put(Input::Connected(attempt));
    test.receive(attempt, their_open(1).encode());
    test.receive(attempt, keepalive());
    test.advance(60 * SECOND);
    test.put(Input::Closed(attempt));
    assert!(test.peer.poll_timeout().expect("tries again").since(test.now) <= SECOND);
}
