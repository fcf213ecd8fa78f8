use std::assert_matches;

use ironlb_bgp::{Bgp, Session};
use ironlb_bgp_proto::{HoldTime, State};
use ironlb_model::{IpFamily, Neighbor};

use crate::fixtures::{address, listener, prefixes, routes, session, setup, until, until_session, until_up};
use crate::manual_peer::{ManualPeer, PeerListener};

type Change<'a> = &'a dyn Fn(&mut Session);

#[tokio::test]
async fn change_resets_only_its_own_session() {
    let (here, one, two) = ((address(8, 1), 65001), (address(8, 2), 65002), (address(8, 3), 65003));
    let (at_one, at_two) = (PeerListener::at(one.0), PeerListener::at(two.0));
    let (mut to_one, to_two) = (session(here, one), session(here, two));
    let bgp = Bgp::start(1, false);
    let configure =
        |to_one: &Session| bgp.configure(setup(Some(listener(here.0)), &[("one", to_one), ("two", &to_two)]));
    configure(&to_one);
    bgp.advertise("one", routes(3));
    bgp.advertise("two", routes(3));
    let mut end_of_one = at_one.session(one, here.1).await;
    let mut end_of_two = at_two.session(two, here.1).await;
    assert_eq!(end_of_one.all().await, prefixes(&routes(3)));
    assert_eq!(end_of_two.all().await, prefixes(&routes(3)));
    let two_before = until_up(&bgp, "two").await;
    until_up(&bgp, "one").await;

    // A setting that is not part of the OPEN changes without a reset.
    to_one.config.own.ipv4 = Some([192, 0, 2, 9].into());
    configure(&to_one);
    assert_matches!(end_of_one.next().await, Some(crate::manual_peer::Message::Update(_)));

    // A change of the OPEN or of the connection resets the session. Each time the routes are advertised again.
    let other_port = |session: &mut Session| session.port += 1;
    let changes: [(&str, Change<'_>, &str); 4] = [
        ("hold time", &|session| session.config.timing.hold = HoldTime::new(30).unwrap(), "Other Configuration Change"),
        ("distance", &|session| session.distance = ironlb_model::Distance::Ttl(3), "Other Configuration Change"),
        ("source", &|session| session.source = Some(address(8, 4)), "Peer De-configured"),
        ("port", &other_port, "Peer De-configured"),
    ];
    for (what, change, said) in changes {
        change(&mut to_one);
        configure(&to_one);
        let last = end_of_one.last_notification_and_close().await.unwrap();
        assert!(last.to_string().contains(said), "{what}: {last}");
        if what == "port" {
            break;
        }
        end_of_one = at_one.session(one, here.1).await;
        assert_eq!(end_of_one.all().await, prefixes(&routes(3)), "{what}");
        until_up(&bgp, "one").await;
    }
    // No peer listens on the new port.
    until_session(&bgp, "one", "a connection error", |session| session.trouble.is_some()).await;
    let two_after = until_up(&bgp, "two").await;
    assert_eq!(two_after.flaps, 0);
    assert_eq!(two_after.established_at, two_before.established_at);
}

#[tokio::test]
async fn admin_down_ends_a_session_until_it_is_removed() {
    let (here, there) = ((address(9, 1), 65001), (address(9, 2), 65002));
    let waiting = PeerListener::at(there.0);
    let mut held = session(here, there);
    let bgp = Bgp::start(1, false);
    bgp.configure(setup(Some(listener(here.0)), &[("peer", &held)]));
    bgp.advertise("peer", routes(1));
    let mut end = waiting.session(there, here.1).await;

    held.admin_down = Some("maintenance".to_owned());
    bgp.configure(setup(Some(listener(here.0)), &[("peer", &held)]));

    let last = end.last_notification_and_close().await.unwrap();
    assert_eq!(last.to_string(), "Cease/Administrative Shutdown: maintenance");
    until_session(&bgp, "peer", "to be idle", |session| session.state == State::Idle).await;

    // Incoming connections are closed too.
    let mut refused = ManualPeer::connect(there.0, here.0).await;
    assert!(refused.next().await.is_none());

    held.admin_down = None;
    bgp.configure(setup(Some(listener(here.0)), &[("peer", &held)]));
    let mut end = waiting.session(there, here.1).await;
    assert_eq!(end.all().await.len(), 1);
}

#[tokio::test]
async fn new_neighbor_gets_a_new_session_and_the_old_one_a_cease() {
    let (here, one, two) = ((address(9, 3), 65001), (address(9, 4), 65002), (address(9, 5), 65002));
    let (at_one, at_two) = (PeerListener::at(one.0), PeerListener::at(two.0));
    let mut moving = session(here, one);
    let bgp = Bgp::start(1, false);
    bgp.configure(setup(None, &[("peer", &moving)]));
    bgp.advertise("peer", routes(1));
    let mut end = at_one.session(one, here.1).await;
    until_up(&bgp, "peer").await;

    moving.neighbor = Neighbor::Address(two.0);
    bgp.configure(setup(None, &[("peer", &moving)]));

    let gone = "Cease/Peer De-configured";
    assert_eq!(end.last_notification_and_close().await.unwrap().to_string(), gone);
    let mut end = at_two.session(two, here.1).await;
    assert_eq!(end.all().await.len(), 1);
    let up = until_session(&bgp, "peer", "to have advertised", |session| {
        session.advertised.get(&IpFamily::V4) == Some(&1) && session.remote.is_some_and(|at| at.ip() == two.0)
    });
    assert_eq!(up.await.counters.sent[0], 1);

    bgp.configure(setup(None, &[]));
    assert_eq!(end.last_notification_and_close().await.unwrap().to_string(), gone);
    until(&bgp, "no session", |status| status.sessions.is_empty()).await;
}
