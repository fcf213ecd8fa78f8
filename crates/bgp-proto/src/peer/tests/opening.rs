//! How a session comes up: valid and invalid OPENs, and answers to invalid or unexpected messages.

use super::test_peer::{
    EXTENDED_MESSAGE, TestPeer, Wrote, asn, config, id, message_bytes, open_with_extended_messages, routes, their_open,
    update_message, without,
};
use super::*;
use crate::codec::{Capability, RefreshKind, RouteRefresh, keepalive};
use crate::{HoldTime, Timing};

//= https://www.rfc-editor.org/rfc/rfc4271#section-4.1
//= type=test
//# it MUST be set to all ones.
#[test]
fn session_comes_up_and_carries_routes() {
    let (mut test, connection) = TestPeer::established(config(), &their_open(1));
    assert_eq!(
        test.wrote(connection),
        [Wrote::Open(config().open(false)), Wrote::Keepalive],
        "OPEN, then a KEEPALIVE that answers the peer's OPEN"
    );
    assert!(test.take_outputs().iter().any(|output| matches!(output, Output::Up(_))));
    assert_eq!(test.updates().len(), 3, "one UPDATE with three routes, and the End-of-RIB of two address families");
    assert!(test.take_outputs().contains(&Output::Notice(Notice::EndOfRibSent(IpFamily::V6))));
    assert_eq!(test.peer.rib_out().advertised(IpFamily::V4), 3);
    assert_eq!(test.peer.counters().sent, [1, 3, 0, 1, 0]);
    assert_eq!(test.peer.counters().received, [1, 0, 0, 1, 0]);
}

#[test]
fn nothing_is_sent_before_the_routes_are_known() {
    let mut peer = Peer::new(config(), 1, false);
    peer.handle_input(Timestamp::ZERO, Input::Start);
    assert_eq!(peer.poll_output(), None);
    assert_eq!(peer.state(), State::Idle);

    let incoming = peer.next_connection();
    peer.handle_input(Timestamp::ZERO, Input::Accepted(incoming));
    assert_eq!(peer.poll_output(), Some(Output::Close(incoming)));

    peer.handle_input(Timestamp::ZERO, Input::Desired(routes(0)));
    assert_eq!(peer.state(), State::Connect);
}

//= https://www.rfc-editor.org/rfc/rfc4271#section-4.2
//= type=test
//# by using the smaller of its configured Hold Time and the Hold Time received
//# in the OPEN message.
//= https://www.rfc-editor.org/rfc/rfc4271#section-4.4
//= type=test
//# periodic KEEPALIVE messages MUST NOT be sent.
//= https://www.rfc-editor.org/rfc/rfc4271#section-10
//= type=test
//# MUST allow the HoldTimer to be configurable on a per-peer basis
#[test]
fn smaller_hold_time_counts_and_zero_disables_timers() {
    struct Row {
        ours: u16,
        theirs: u16,
        agreed: u64,
    }
    let rows = [
        Row { ours: 90, theirs: 30, agreed: 30 },
        Row { ours: 9, theirs: 180, agreed: 9 },
        Row { ours: 90, theirs: 0, agreed: 0 },
        Row { ours: 0, theirs: 90, agreed: 0 },
        Row { ours: 3, theirs: 3, agreed: 3 },
    ];

    for Row { ours, theirs, agreed } in rows {
        let timing = Timing { hold: HoldTime::new(ours).expect("a valid hold time"), ..Timing::default() };
        let open = crate::codec::Open { hold_time: theirs, ..their_open(1) };
        let (mut test, connection) = TestPeer::established(Config { timing, ..config() }, &open);

        let negotiated = test.peer.negotiated().expect("up");
        assert_eq!(negotiated.hold_time.map_or(0, |time| time.as_secs()), agreed);
        assert_eq!(negotiated.keepalive, (agreed != 0).then(|| Duration::from_secs(agreed) / 3));

        // Without a hold time, neither timer runs, even if the peer sends nothing.
        test.take_outputs();
        test.advance(Duration::from_secs(3600));
        assert_eq!(test.peer.state() == State::Established, agreed == 0);
        assert_eq!(test.wrote(connection).is_empty(), agreed == 0);
    }
}

//= https://www.rfc-editor.org/rfc/rfc4271#section-4.2
//= type=test
//# The Hold Time MUST be either zero or at least three seconds.
//= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
//= type=test
//# MUST reject Hold Time values of one or two seconds.
//= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
//= type=test
//# the Error Subcode MUST be set to Unacceptable Hold Time.
#[test]
fn hold_time_of_one_or_two_seconds_is_refused() {
    for seconds in [1, 2] {
        let (mut test, connection) = TestPeer::open_sent(config());
        test.receive(connection, crate::codec::Open { hold_time: seconds, ..their_open(1) }.encode());
        assert_eq!(test.notification_codes(), Some((2, 6)), "{seconds} s");
        assert_eq!(test.peer.state(), State::Idle, "{seconds} s");
        assert!(HoldTime::new(seconds).is_none(), "{seconds} s");
    }
}

//= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
//= type=test
//# the Error Subcode MUST be set to Bad Peer AS.
//= https://www.rfc-editor.org/rfc/rfc7607#section-2
//= type=test
//# MUST abort the connection and send a NOTIFICATION with Error Code "OPEN
//# Message Error" and subcode "Bad Peer AS"
//= https://www.rfc-editor.org/rfc/rfc6286#section-2.2
//= type=test
//# If the BGP Identifier field of the OPEN message is zero
//= https://www.rfc-editor.org/rfc/rfc6793#section-4.1
//= type=test
//# in lieu of the "My Autonomous System" field of the OPEN message.
//= https://www.rfc-editor.org/rfc/rfc5492#section-5
//= type=test
//# MUST list the set of capabilities that causes the speaker to send the
//# message.
#[test]
fn open_with_wrong_as_identifier_or_families_is_refused() {
    let four = |number| {
        move |open: &mut crate::codec::Open| {
            open.capabilities.retain(|capability| !matches!(capability, Capability::FourOctetAs(_)));
            open.capabilities.push(Capability::FourOctetAs(number));
        }
    };
    type Change = Box<dyn Fn(&mut crate::codec::Open)>;
    struct Row {
        change: Change,
        codes: (u8, u8),
    }
    let cases = [
        Row { change: Box::new(four(64_514)), codes: (2, 2) },
        Row { change: Box::new(four(0)), codes: (2, 2) },
        Row { change: Box::new(|open| open.my_as = 0), codes: (2, 2) },
        Row { change: Box::new(|open| open.identifier = 0), codes: (2, 3) },
        Row {
            change: Box::new(|open| {
                open.capabilities.retain(|capability| !matches!(capability, Capability::Multiprotocol { .. }));
                open.capabilities.push(Capability::Multiprotocol { afi: 25, safi: 70 });
            }),
            codes: (2, 7),
        },
    ];

    for Row { change, codes } in cases {
        let mut open = their_open(1);
        change(&mut open);
        let (mut test, connection) = TestPeer::open_sent(config());

        test.receive(connection, open.encode());

        assert_eq!(test.notification_codes(), Some(codes), "{open:?}");
        assert_eq!(test.peer.state(), State::Idle, "{open:?}");
        if codes == (2, 7) {
            // The two configured address families, encoded as capabilities.
            let missing = test.notification().map(|notification| notification.data);
            assert_eq!(missing, Some(vec![1, 4, 0, 1, 0, 1, 1, 4, 0, 2, 0, 1]));
        }
        assert!(test.is_closed(connection));
    }
}

#[test]
fn any_external_as_is_accepted_but_not_our_own() {
    struct Row {
        their_as: u32,
        refusal: Option<(u8, u8)>,
    }
    let config = Config { peer_as: ironlb_model::PeerAs::External, ..config() };
    let rows = [
        Row { their_as: 1, refusal: None },
        Row { their_as: 4_200_000_000, refusal: None },
        Row { their_as: 64_512, refusal: Some((2, 2)) },
    ];

    for Row { their_as, refusal } in rows {
        let (mut test, connection) = TestPeer::open_sent(config.clone());

        test.receive(connection, Config::new(asn(their_as), asn(64_512), id(1)).open(false).encode());

        assert_eq!(test.notification_codes(), refusal, "{their_as}");
        assert_eq!(test.peer.state() == State::OpenConfirm, refusal.is_none(), "{their_as}");
    }
}

#[test]
fn only_external_peers_may_have_our_identifier() {
    let internal = Config { peer_as: asn(64_512).into(), ..config() };
    let (mut test, connection) = TestPeer::open_sent(internal);
    test.receive(connection, Config::new(asn(64_512), asn(64_512), id(10)).open(false).encode());
    assert_eq!(test.notification_codes(), Some((2, 3)));
    TestPeer::established(config(), &their_open(10));
}

#[test]
fn peer_without_four_octet_capability_uses_my_as_field() {
    let open = without(their_open(1), |capability| matches!(capability, Capability::FourOctetAs(_)));
    let (test, _) = TestPeer::established(config(), &open);
    assert!(!test.peer.negotiated().expect("up").four_octet_as);
}

//= https://www.rfc-editor.org/rfc/rfc4271#section-6.1
//= type=test
//# the Error Subcode MUST be set to Connection Not Synchronized.
//= https://www.rfc-editor.org/rfc/rfc4271#section-6.1
//= type=test
//# MUST be set to Bad Message Length. The Data field MUST contain the erroneous
//# Length field.
//= https://www.rfc-editor.org/rfc/rfc4271#section-6.1
//= type=test
//# MUST be set to Bad Message Type. The Data field MUST contain the erroneous
//# Type field.
#[test]
fn invalid_header_is_answered_with_the_wrong_field() {
    struct Row {
        bytes: Vec<u8>,
        codes: (u8, u8),
        data: Vec<u8>,
    }
    let cases = [
        Row { bytes: vec![0; 19], codes: (1, 1), data: vec![] },
        Row { bytes: [vec![0xff; 16], vec![0, 18, 4]].concat(), codes: (1, 2), data: vec![0, 18] },
        Row { bytes: [vec![0xff; 16], vec![0x10, 1, 2]].concat(), codes: (1, 2), data: vec![0x10, 1] },
        Row { bytes: [vec![0xff; 16], vec![0, 20, 4]].concat(), codes: (1, 2), data: vec![0, 20] },
        Row { bytes: message_bytes(6, &[]), codes: (1, 3), data: vec![6] },
    ];

    for Row { bytes, codes, data } in cases {
        let (mut test, connection) = TestPeer::established(config(), &their_open(1));

        test.receive(connection, bytes);

        assert_eq!(test.notification_codes(), Some(codes));
        assert_eq!(test.notification().map(|n| n.data), Some(data));
    }
}

//= https://www.rfc-editor.org/rfc/rfc4271#section-6.2
//= type=test
//# the Error Subcode MUST be set to Unsupported Version Number. The Data field
//# is a 2-octet unsigned integer
#[test]
fn unsupported_version_is_answered_with_version_4() {
    let (mut test, connection) = TestPeer::open_sent(config());
    let mut bytes = their_open(1).encode();
    bytes[19] = 3;
    test.receive(connection, bytes);
    assert_eq!(test.notification(), Some(Notification::new(2, 1, vec![0, 4])));
}

/// With this capability, routers would send messages that end the session.
#[test]
fn our_open_does_not_offer_extended_messages() {
    let codes: Vec<u8> = config().open(false).capabilities.iter().map(|capability| capability.to_wire().0).collect();

    assert!(!codes.contains(&EXTENDED_MESSAGE), "{codes:?}");
}

#[test]
fn message_above_4096_bytes_ends_the_session_even_if_the_peer_offers_extended_messages() {
    let long = message_bytes(2, &[&[0, 0, 0x20, 0x00], [0xc0, 99, 1, 0].repeat(2048).as_slice()].concat());
    let (mut test, connection) = TestPeer::established(config(), &open_with_extended_messages());

    test.receive(connection, long);

    assert_eq!(test.notification_codes(), Some((1, 2)));
}

//= https://www.rfc-editor.org/rfc/rfc6608#section-4
//= type=test
//# indicates the type of the unexpected message.
//= https://www.rfc-editor.org/rfc/rfc6608#section-4
//= type=test
//# on a session in OpenSent state, it MUST send
//= https://www.rfc-editor.org/rfc/rfc6608#section-4
//= type=test
//# on a session in OpenConfirm state, it MUST send
//= https://www.rfc-editor.org/rfc/rfc6608#section-4
//= type=test
//# on a session in Established State, it MUST send
#[test]
fn unexpected_message_is_answered_with_its_type_and_the_state() {
    struct Row {
        state: State,
        bytes: Vec<u8>,
        subcode: u8,
    }
    let refresh = RouteRefresh { afi: 1, safi: 1, kind: RefreshKind::Request }.encode();
    let open = their_open(1).encode();
    let cases = [
        Row { state: State::OpenSent, bytes: keepalive(), subcode: 1 },
        Row { state: State::OpenSent, bytes: update_message(1), subcode: 1 },
        Row { state: State::OpenSent, bytes: refresh.clone(), subcode: 1 },
        Row { state: State::OpenConfirm, bytes: open.clone(), subcode: 2 },
        Row { state: State::OpenConfirm, bytes: update_message(1), subcode: 2 },
        Row { state: State::OpenConfirm, bytes: refresh, subcode: 2 },
        Row { state: State::Established, bytes: open, subcode: 3 },
    ];

    for Row { state, bytes, subcode } in cases {
        let (mut test, connection) = match state {
            State::OpenSent => TestPeer::open_sent(config()),
            State::OpenConfirm => TestPeer::open_confirm(config(), &their_open(1)),
            _ => TestPeer::established(config(), &their_open(1)),
        };
        let kind = bytes[18];

        test.receive(connection, bytes);

        assert_eq!(test.notification(), Some(Notification::new(5, subcode, vec![kind])), "{kind} in {state:?}");
        assert_eq!(test.peer.state(), State::Idle);
    }
}
