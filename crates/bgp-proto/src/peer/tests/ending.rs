//! How a session ends: NOTIFICATIONs, changes of the configuration, and restarts.

use super::test_peer::{TestPeer, Wrote, config, routes, their_open};
use super::*;
use crate::codec::{Capability, keepalive};
use crate::{FamilyConfig, HoldTime, Timing};

/// The code and subcode of "Other Configuration Change" (RFC 4486 section 4).
const CEASE_FOR_CONFIGURATION_CHANGE: (u8, u8) = (6, 6);

#[test]
fn notification_is_not_answered_with_a_notification() {
    for session in [
        TestPeer::open_sent(config()),
        TestPeer::open_confirm(config(), &their_open(1)),
        TestPeer::established(config(), &their_open(1)),
    ] {
        let (mut test, connection) = session;
        let cease = Notification::shutdown(2, "maintenance until noon");

        test.receive(connection, cease.encode());

        assert_eq!(test.notification_codes(), None);
        assert_eq!(test.peer.state(), State::Idle);
        assert_eq!(test.down(), Some(DownReason::NotificationReceived(cease)));
    }
}

#[test]
fn stop_sends_the_text_and_does_not_reconnect() {
    let (mut test, connection) = TestPeer::established(config(), &their_open(1));

    test.put(Input::Stop(Stop::Shutdown("drained".into())));
    let sent = test.notification().expect("a NOTIFICATION");
    assert_eq!(sent.code, 6);
    assert_eq!(sent.subcode, 2);
    assert_eq!(sent.shutdown_text(), Some("drained".into()));
    assert!(test.is_closed(connection));

    test.advance(3600 * SECOND);
    assert_eq!(test.peer.state(), State::Idle);
    assert_eq!(test.peer.poll_timeout(), None);

    test.take_outputs();
    test.put(Input::Start);
    assert!(test.last_connect().is_some());
}

#[test]
fn quiet_stop_sends_no_notification() {
    let (mut test, connection) = TestPeer::established(config(), &their_open(1));
    test.put(Input::Stop(Stop::Quiet));
    assert_eq!(test.notification_codes(), None);
    assert!(test.is_closed(connection));
    assert_eq!(test.peer.state(), State::Idle);
}

#[test]
fn final_stop_is_a_hard_reset_if_both_sides_sent_the_n_bit() {
    struct Row {
        ours: bool,
        theirs: bool,
        is_hard_reset: bool,
    }
    let rows = [
        Row { ours: true, theirs: true, is_hard_reset: true },
        Row { ours: true, theirs: false, is_hard_reset: false },
        Row { ours: false, theirs: true, is_hard_reset: false },
    ];

    for Row { ours, theirs, is_hard_reset } in rows {
        let (mut test, _) =
            TestPeer::established(Config { graceful_restart: restart(ours), ..config() }, &restarting_open(theirs));

        test.put(Input::Stop(Stop::Deconfigured));

        let sent = test.notification().expect("a NOTIFICATION");
        assert_eq!(sent.is_hard_reset(), is_hard_reset);
        assert_eq!(sent.inner(), Notification::cease(3));
    }
}

#[test]
fn reconnect_sends_a_cease_only_without_graceful_restart() {
    for (config, sent) in [(config(), Some(CEASE_FOR_CONFIGURATION_CHANGE)), (restarting(false), None)] {
        let (mut test, first) = TestPeer::established(config, &restarting_open(false));
        test.put(Input::Reconnect);
        assert_eq!(test.notification_codes(), sent);
        assert!(test.is_closed(first));
        assert_eq!(test.peer.state(), State::Connect);
    }
}

#[test]
fn only_changes_of_the_open_end_the_session() {
    let (mut test, connection) = TestPeer::established(config(), &their_open(1));
    test.updates();

    let timing = Timing { connect_retry: 9 * SECOND, ..Timing::default() };
    let own = crate::OwnAddresses { ipv4: Some([192, 0, 2, 77].into()), ..config().own };
    test.put(Input::Configure(Box::new(Config { timing, own, passive: true, bfd: BfdUse::Watch, ..config() })));
    assert_eq!(test.peer.state(), State::Established);
    assert_eq!(test.updates().len(), 1, "the three routes with their new next hop");

    let several = FamilyConfig { add_path: std::num::NonZeroU8::new(2), ..FamilyConfig::default() };
    let more = FamilyConfig { add_path: std::num::NonZeroU8::new(3), ..FamilyConfig::default() };
    let with = |family| Config { families: [(IpFamily::V4, family)].into(), ..config() };
    assert!(with(several).needs_reset(&with(more)));

    let shorter = Timing { hold: HoldTime::new(9).expect("a valid hold time"), ..Timing::default() };
    test.put(Input::Configure(Box::new(Config { timing: shorter, ..config() })));
    assert_eq!(test.notification_codes(), Some(CEASE_FOR_CONFIGURATION_CHANGE));
    assert!(test.is_closed(connection));
    assert_eq!(test.peer.state(), State::Connect);
}

type Edit = fn(&mut Config);

const SHORTER_HOLD_TIME: Edit = |config| config.timing.hold = HoldTime::new(9).expect("a valid hold time");

fn edit(test: &mut TestPeer, edit: Edit) {
    let mut config = test.peer.config().clone();
    edit(&mut config);
    test.put(Input::Configure(Box::new(config)));
}

fn restarting(notification: bool) -> Config {
    Config { graceful_restart: restart(notification), ..config() }
}

#[test]
fn edit_ends_the_session_like_a_restart_if_the_next_one_replaces_the_routes() {
    let edits: [(&str, Edit); 6] = [
        ("hold time", SHORTER_HOLD_TIME),
        ("router ID", |config| config.router_id = id(11)),
        ("restart time", |config| config.graceful_restart = RestartConfig::new(60, false)),
        ("N bit", |config| config.graceful_restart = restart(true)),
        ("ADD-PATH", |config| config.families.entry(IpFamily::V4).or_default().add_path = std::num::NonZeroU8::new(2)),
        ("one more family", |config| _ = config.families.insert(IpFamily::V6, FamilyConfig::default())),
    ];

    for (what, change) in edits {
        let config = Config { families: [(IpFamily::V4, FamilyConfig::default())].into(), ..restarting(false) };
        let (mut test, old) = TestPeer::established(config, &restarting_open(false));
        edit(&mut test, change);
        assert_eq!(test.notification(), None, "{what}");
        assert!(test.is_closed(old), "{what}");

        let new = test.last_connect().expect("connects");
        test.put(Input::Connected(new));
        assert_eq!(test.wrote(new), [Wrote::Open(test.peer.config().open(true))], "{what}");
        test.receive(new, restarting_open(false).encode());
        test.receive(new, keepalive());
        assert_eq!(test.updates().len(), 1 + test.peer.config().families.len(), "{what}: routes and End-of-RIBs");
    }
}

#[test]
fn edit_ends_the_routes_if_the_next_session_does_not_replace_them() {
    let edits: [(&str, Edit); 5] = [
        ("our AS", |config| config.local_as = asn(64_600)),
        ("the peer's AS", |config| config.peer_as = asn(64_600).into()),
        ("no graceful restart", |config| config.graceful_restart = None),
        ("one family less", |config| _ = config.families.remove(&IpFamily::V6)),
        ("a family without restart", |config| config.families.entry(IpFamily::V6).or_default().without_restart = true),
    ];

    for (what, change) in edits {
        for n_bit in [false, true] {
            let (mut test, _) = TestPeer::established(restarting(n_bit), &restarting_open(true));

            edit(&mut test, change);

            let sent = test.notification().expect(what);
            assert_eq!(sent.is_hard_reset(), n_bit, "{what}");
            assert_eq!(sent.inner(), Notification::cease(6), "{what}");
        }
    }
}

#[test]
fn edit_sends_a_cease_unless_both_sides_have_graceful_restart() {
    const N_BIT: bool = false;
    const OTHER_RESTART_SECONDS: u16 = 60;
    struct Row {
        name: &'static str,
        ours: Config,
        theirs: crate::codec::Open,
    }
    let rows = [
        Row { name: "only ironlb has it", ours: restarting(N_BIT), theirs: their_open(1) },
        Row { name: "only the router has it", ours: config(), theirs: restarting_open(N_BIT) },
    ];

    for Row { name, ours, theirs } in rows {
        let (mut test, _) = TestPeer::established(ours, &theirs);

        edit(&mut test, |config| config.graceful_restart = RestartConfig::new(OTHER_RESTART_SECONDS, N_BIT));

        assert_eq!(test.notification_codes(), Some(CEASE_FOR_CONFIGURATION_CHANGE), "{name}");
    }
}

#[test]
fn second_edit_before_the_next_session_is_up_sends_no_notification() {
    let (mut test, _) = TestPeer::established(restarting(false), &restarting_open(false));
    edit(&mut test, SHORTER_HOLD_TIME);
    let second = test.last_connect().expect("connects");
    test.put(Input::Connected(second));
    edit(&mut test, |config| config.router_id = id(11));
    assert_eq!(test.notification(), None);
    assert!(test.is_closed(second));
}

#[test]
fn only_the_first_attempt_after_an_edit_is_repeated_early() {
    let (mut test, _) = TestPeer::established(restarting(false), &restarting_open(false));
    edit(&mut test, SHORTER_HOLD_TIME);
    for state in [State::Connect, State::Active] {
        let refused = test.last_connect().expect("connects");
        test.put(Input::Connected(refused));
        test.put(Input::Closed(refused));
        test.advance(config().timing.idle_hold);
        assert_eq!(test.peer.state(), state);
    }
}

//= https://www.rfc-editor.org/rfc/rfc4724#section-4.1
//= type=test
//# the Restarting Speaker MUST set the "Restart State" bit
//= https://www.rfc-editor.org/rfc/rfc4724#section-4.1
//= type=test
//# the End-of-RIB marker MUST be sent.
//= https://www.rfc-editor.org/rfc/rfc4724#section-4.2
//= type=test
//# MUST NOT be set unless the Receiving Speaker has restarted.
#[test]
fn only_first_open_after_restart_has_the_r_bit() {
    let config = Config { graceful_restart: restart(false), ..config() };
    let mut test = TestPeer::new(config.clone());
    test.peer = Peer::new(config.clone(), 1, true);
    test.put(Input::Desired(routes(1)));
    test.put(Input::Start);

    for restarted in [true, false] {
        let connection = test.last_connect().expect("connects");
        test.put(Input::Connected(connection));
        assert_eq!(test.wrote(connection), [Wrote::Open(config.open(restarted))]);
        let capability = config.open(restarted).capabilities.into_iter().find_map(|capability| match capability {
            Capability::GracefulRestart(restart) => Some(restart),
            _ => None,
        });
        let capability = capability.expect("graceful restart is configured");
        assert_eq!(capability.restarted, restarted);
        assert_eq!(capability.families, [(1, 1, true), (2, 1, true)], "the F bit is set");

        test.receive(connection, their_open(1).encode());
        test.receive(connection, keepalive());
        assert_eq!(test.updates().len(), 3, "routes and both End-of-RIBs, before the peer sent any");

        test.put(Input::Closed(connection));
        test.take_outputs();
        test.advance(SECOND);
    }
}

/// RFC 4724 §4.2: the router keeps only the routes of the families in our capability.
#[test]
fn graceful_restart_is_mutual_only_if_a_family_uses_it() {
    struct Row {
        without_restart: &'static [IpFamily],
        is_mutual: bool,
    }
    let rows = [
        Row { without_restart: &[], is_mutual: true },
        Row { without_restart: &[IpFamily::V6], is_mutual: true },
        Row { without_restart: &[IpFamily::V4, IpFamily::V6], is_mutual: false },
    ];

    for Row { without_restart, is_mutual } in rows {
        let mut config = restarting(false);
        for family in without_restart {
            config.families.entry(*family).or_default().without_restart = true;
        }

        let (test, _) = TestPeer::established(config, &restarting_open(false));

        let restart = test.peer.negotiated().expect("up").graceful_restart.expect("the router has the capability");
        assert_eq!(restart.is_mutual, is_mutual, "without {without_restart:?}");
    }
}
