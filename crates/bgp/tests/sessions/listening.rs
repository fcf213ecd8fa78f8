use std::assert_matches;

use ironlb_bgp::{Bgp, Listener, Listening};
use ironlb_bgp_proto::State;

use crate::fixtures::{PORT, address, listener, routes, session, setup, until, until_session, until_up};
use crate::manual_peer::{ManualPeer, Message, PeerListener, occupy_port};

#[tokio::test]
async fn occupied_port_stops_no_session_and_is_retried() {
    let (here, there) = ((address(7, 1), 65001), (address(7, 2), 65002));
    let waiting = PeerListener::at(there.0);
    let taken = occupy_port(here.0);
    let bgp = Bgp::start(1, false);
    // One of the two addresses is free.
    let both = Listener { port: PORT, addresses: vec![here.0, address(7, 3)] };

    bgp.configure(setup(Some(both), &[("peer", &session(here, there))]));
    bgp.advertise("peer", routes(1));
    let _end = waiting.session(there, here.1).await;
    let up = until_up(&bgp, "peer").await;

    let listens = |at, wanted: fn(&Listening) -> bool| {
        until(&bgp, "to listen or not", move |status| status.listener.addresses.get(&at).is_some_and(wanted))
    };
    let is_taken =
        |listening: &Listening| matches!(listening, Listening::Not(error) if error.contains("another process"));

    listens(here.0, is_taken).await;
    listens(address(7, 3), |listening| *listening == Listening::On(PORT)).await;

    drop(taken);
    listens(here.0, |listening| *listening == Listening::On(PORT)).await;
    assert_eq!(until_up(&bgp, "peer").await.established_at, up.established_at);
}

#[tokio::test]
async fn passive_session_accepts_connections_from_its_peer() {
    let (here, there) = ((address(7, 4), 65001), (address(7, 5), 65002));
    let unused_listener = PeerListener::at(there.0);
    let mut passive = session(here, there);
    passive.config.passive = true;
    let bgp = Bgp::start(1, false);
    bgp.configure(setup(Some(listener(here.0)), &[("peer", &passive)]));
    bgp.advertise("peer", routes(2));
    until_session(&bgp, "peer", "to wait", |session| session.state == State::Active).await;
    until(&bgp, "to listen", |status| status.listener.addresses.values().any(|it| *it == Listening::On(PORT))).await;

    let mut end = ManualPeer::connect(there.0, here.0).await;
    end.open(there, here.1).await;

    assert_eq!(end.all().await.len(), 2);
    let up = until_up(&bgp, "peer").await;
    assert_eq!(up.local.unwrap().port(), PORT);
    assert!(unused_listener.has_no_connection());

    // While the session is up, a second connection is closed. After the session has ended, the next connection is
    // accepted.
    let mut second = ManualPeer::connect(there.0, here.0).await;
    second.send_open(there, here.1).await;
    assert_matches!(second.last_notification().await, Some(cease) if cease.to_string().contains("Collision"));

    drop(end);
    until_session(&bgp, "peer", "to wait again", |session| session.state == State::Active).await;
    let mut third = ManualPeer::connect(there.0, here.0).await;
    third.open(there, here.1).await;
    assert_matches!(third.next().await, Some(Message::Update(_)));
}

#[tokio::test]
async fn listeners_follow_the_configuration() {
    let here = (address(7, 6), 65001);
    let peer = session(here, (address(7, 7), 65002));
    let bgp = Bgp::start(1, false);
    bgp.configure(setup(Some(listener(here.0)), &[("peer", &peer)]));
    until(&bgp, "to listen", |status| status.listener.addresses.contains_key(&here.0)).await;
    bgp.configure(setup(None, &[("peer", &peer)]));
    until(&bgp, "to listen nowhere", |status| status.listener.addresses.is_empty()).await;
    // Other processes can use the port now.
    let free = || std::net::TcpListener::bind((here.0, PORT)).is_ok();
    until(&bgp, "the port", |_| free()).await;
}
