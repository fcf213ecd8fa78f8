//! The log lines that `docs/troubleshooting.md` asks for.

use std::io::Write;
use std::net::IpAddr;
use std::sync::{Mutex, Once};

use ironlb_bgp::Bgp;
use ironlb_bgp_proto::codec::{Notification, keepalive};

use crate::fixtures::{address, routes, session, setup, until_session};
use crate::manual_peer::{ManualPeer, PeerListener};

/// The number of this module for [`address`].
const TEST: u8 = 15;

const FILTER: &str = "info,ironlb_bgp=trace";
const MARKER: &str = "ffffffffffffffffffffffffffffffff";

/// ORIGIN, an AS_PATH with 65002, NEXT_HOP and the prefix 203.0.113.0/24.
const GOOD_UPDATE: &str = "002f02000000144001010040020602010000fdea400304c000020218cb0071";
/// The same with the ORIGIN 9, which does not exist.
const BAD_UPDATE: &str = "002f02000000144001010940020602010000fdea400304c000020218cb0071";

static LOG: Mutex<Vec<u8>> = Mutex::new(Vec::new());

struct LogWriter;

impl Write for LogWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        LOG.lock().unwrap().write(bytes)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

/// Starts a session that expects the AS number 65002, and returns the router's listener and address.
///
/// All tests share one log, because `tracing` caches for the whole process which lines are enabled. So each test needs
/// its own `peer` and `end`.
fn start(peer: &str, end: u8) -> (Bgp, PeerListener, IpAddr) {
    static START: Once = Once::new();
    START.call_once(|| {
        tracing_subscriber::fmt().with_env_filter(FILTER).with_ansi(false).with_writer(|| LogWriter).init()
    });

    let (own, router) = (address(TEST, 0), address(TEST, end));
    let listener = PeerListener::at(router);
    let bgp = Bgp::start(1, false);
    bgp.configure(setup(None, &[(peer, &session((own, 65001), (router, 65002)))]));
    bgp.advertise(peer, routes(1));
    (bgp, listener, router)
}

/// The same, and waits until the router has all routes.
async fn established(peer: &str, end: u8) -> (Bgp, ManualPeer) {
    let (bgp, listener, address) = start(peer, end);
    let mut router = listener.session((address, 65002), 65001).await;
    router.all().await;
    (bgp, router)
}

/// Sends the last bytes of a session, and waits until ironlb has handled them.
async fn end_with(bgp: &Bgp, peer: &str, router: &mut ManualPeer, bytes: &[u8]) {
    router.send(bytes).await;
    until_session(bgp, peer, "the end", |session| session.flaps > 0).await;
}

/// The lines about this peer that contain `text`.
fn lines(peer: &str, text: &str) -> Vec<String> {
    let log = String::from_utf8(LOG.lock().unwrap().clone()).unwrap();
    let field = format!("peer=\"{peer}\"");
    log.lines().filter(|line| line.contains(&field) && line.contains(text)).map(str::to_owned).collect()
}

#[track_caller]
fn assert_logged(peer: &str, level: &str, text: &str) {
    let is_logged = lines(peer, text).iter().any(|line| line.contains(level));
    assert!(is_logged, "no {level} line has {text}: {:#?}", lines(peer, ""));
}

/// The bytes of a message. `hex` begins after the marker.
fn message(hex: &str) -> Vec<u8> {
    let hex = format!("{MARKER}{hex}");
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()).collect()
}

#[tokio::test]
async fn both_opens_are_logged_although_the_session_is_refused() {
    let (_bgp, listener, address) = start("refused", 1);

    loop {
        let mut router = listener.connection().await;
        router.send_open((address, 65003), 65001).await;
        // On a busy machine, an attempt can time out before ironlb reads the OPEN.
        if router.last_notification().await.is_some() {
            break;
        }
    }

    assert_logged("refused", "DEBUG", &format!("sending an OPEN peer=\"refused\" bytes={MARKER}"));
    assert_logged("refused", "DEBUG", &format!("received an OPEN peer=\"refused\" bytes={MARKER}"));
    // The type, the version and the AS number 65003.
    assert_logged("refused", "DEBUG", "0104fdeb");
}

#[tokio::test]
async fn sent_updates_are_logged_at_trace() {
    let (_bgp, _router) = established("sent", 2).await;

    // The prefix 198.18.0.0/32.
    assert_logged("sent", "TRACE", "20c6120000");
}

#[tokio::test]
async fn good_updates_of_the_router_and_keepalives_are_not_logged() {
    let (bgp, mut router) = established("good", 3).await;

    router.send(&[keepalive(), message(GOOD_UPDATE)].concat()).await;
    until_session(&bgp, "good", "the route", |session| session.received.values().any(|count| *count == 1)).await;

    assert_eq!(lines("good", "18cb0071"), [""; 0]);
    assert_eq!(lines("good", &format!("{MARKER}001304")), [""; 0]);
}

#[tokio::test]
async fn faulty_messages_are_logged_without_the_messages_around_them() {
    let (bgp, mut router) = established("faulty", 4).await;
    let unknown_type = "001309";

    let bytes = [GOOD_UPDATE, BAD_UPDATE, GOOD_UPDATE, unknown_type, GOOD_UPDATE].map(message).concat();
    end_with(&bgp, "faulty", &mut router, &bytes).await;

    assert_logged("faulty", "DEBUG", &format!("bytes={MARKER}{BAD_UPDATE}"));
    assert_logged("faulty", "DEBUG", &format!("bytes={MARKER}{unknown_type}"));
    assert_eq!(lines("faulty", GOOD_UPDATE), [""; 0]);
}

#[tokio::test]
async fn long_message_is_cut_after_512_bytes() {
    let (bgp, mut router) = established("long", 5).await;
    // An UPDATE of 4,096 bytes, whose withdrawn routes are longer than the message.
    let update = message(&format!("100002{}", "ab".repeat(4096 - 19)));

    end_with(&bgp, "long", &mut router, &update).await;

    assert_logged("long", "DEBUG", &format!("bytes={MARKER}100002{}... (4096 bytes)", "ab".repeat(512 - 19)));
}

#[tokio::test]
async fn end_of_a_session_has_the_data_of_a_notification_about_a_message() {
    struct Row {
        peer: &'static str,
        notification: Notification,
        has_data: bool,
    }

    let rows = [
        Row { peer: "attribute", notification: Notification::new(3, 9, vec![0xc0, 0x20, 0]), has_data: true },
        Row { peer: "hard-reset", notification: Notification::new(6, 9, vec![3, 9, 0xc0, 0x20, 0]), has_data: true },
        Row { peer: "cease", notification: Notification::new(6, 1, vec![0xc0, 0x20, 0]), has_data: false },
    ];
    for (Row { peer, notification, has_data }, end) in rows.into_iter().zip(6..) {
        let (bgp, mut router) = established(peer, end).await;

        end_with(&bgp, peer, &mut router, &notification.encode()).await;

        let ends = lines(peer, "session is down");
        assert_eq!(ends.iter().any(|line| line.contains("data=c02000")), has_data, "{peer}: {ends:#?}");
    }
}

#[tokio::test]
async fn only_an_unplanned_end_of_a_session_is_a_warning() {
    let (bgp, router) = established("lost", 10).await;
    drop(router);
    until_session(&bgp, "lost", "the end", |session| session.flaps > 0).await;
    assert_logged("lost", "WARN", "session is down");

    let (bgp, _router) = established("edited", 11).await;
    let edited = session((address(TEST, 0), 65001), (address(TEST, 11), 65003));
    bgp.configure(setup(None, &[("edited", &edited)]));
    until_session(&bgp, "edited", "the end", |session| session.last_end.is_some()).await;
    assert_logged("edited", "INFO", "session is down");
    assert_eq!(lines("edited", "WARN"), [""; 0]);
}
