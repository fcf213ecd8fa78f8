use std::net::SocketAddr;
use std::time::Duration;

use ironlb_announce::{LocalView, Memory, full_step};
use ironlb_bgp::bfd;
use ironlb_bgp_proto::codec::Notification;
use ironlb_bgp_proto::{BfdUse, Down, DownReason};
use ironlb_k8s::NoPassword;
use ironlb_model::{
    Announcement, Asn, BfdSettings, BgpConf, BgpPeer, BgpReport, FamilySettings, GracefulRestart, IpFamily,
    LocalBgpConfig, Neighbor, NextHop, Password, Peering, Selector, Timestamp,
};

use super::*;
use crate::testing::{peering, site};

/// Three nodes, one Service in a pool with protocol bgp, and these BgpPeers.
fn with_peers(peers: &[(&str, Peering)]) -> Snapshot {
    let mut snapshot = site::site(3, 1).unreduced();
    site::edit_eip(&mut snapshot, |eip| eip.announcement = Announcement::Bgp);
    let local_config = LocalBgpConfig {
        asn: Asn::new(64_512),
        listen_port: Some(17_900),
        families: [IpFamily::V4, IpFamily::V6].into(),
        ..LocalBgpConfig::default()
    };
    let conf = BgpConf { name: "default".to_owned(), local_config: Some(local_config), ..BgpConf::default() };
    snapshot.bgp_confs.insert(conf.name.clone(), Arc::new(conf));
    for (name, peering) in peers {
        let peer = BgpPeer { name: (*name).to_owned(), peering: Some(peering.clone()), ..BgpPeer::default() };
        snapshot.bgp_peers.insert((*name).to_owned(), Arc::new(peer));
    }
    snapshot
}

fn own() -> NodeName {
    site::node_name(0)
}

fn decided(snapshot: &Snapshot) -> Step {
    let candidates = (0..3).map(site::node_name).collect();
    let view = LocalView { candidates, ..LocalView::new(own()) };
    full_step(snapshot, &view, &mut Memory::default(), Timestamp::ZERO + Duration::from_secs(100))
}

fn plan(snapshot: &Snapshot) -> BgpPlan {
    decided(snapshot).announcements.bgp
}

fn no_password(name: &str, key: &str) -> Result<Arc<str>, NoPassword> {
    Err(NoPassword::Unusable(format!("no {name}/{key}")))
}

fn configured(snapshot: &Snapshot) -> Wanted {
    wanted(
        &plan(snapshot),
        snapshot.nodes.get(&own()).map(Arc::as_ref),
        &no_password,
        &Status::default(),
        &Setup::default(),
    )
}

#[test]
fn session_is_configured_as_its_bgp_peer_demands() {
    let bfd = BfdSettings {
        receive_interval: Duration::from_millis(50),
        transmit_interval: Duration::from_millis(60),
        detect_multiplier: 3,
        multihop_min_ttl: Some(254),
        strict: true,
    };
    let mut requested = Peering { passive: true, port: 1790, bfd: Some(bfd), admin_down: true, ..peering() };
    requested.timers.hold_time = Some(Duration::from_secs(9));
    requested.families = [
        (IpFamily::V4, FamilySettings { add_path_send: 10, ..FamilySettings::default() }),
        (IpFamily::V6, FamilySettings { without_restart: true, ..FamilySettings::default() }),
    ]
    .into();
    let restart = GracefulRestart { restart_time: Duration::from_secs(30), helper_only: false, notification: false };
    requested.graceful_restart = Some(restart);

    let setup = configured(&with_peers(&[("leaf", requested.clone())])).setup;

    let listener = setup.listener.clone().expect("there is a session");
    assert_eq!(listener.port, 17_900);
    assert_eq!(listener.addresses.len(), 0);

    let session = &setup.sessions["leaf"];
    assert_eq!(session.config.local_as.get(), 64_512);
    assert_eq!(session.config.peer_as.number().unwrap().get(), 65_000);
    assert_eq!(session.config.timing.hold.seconds(), 9);
    assert_eq!(session.config.open(false).hold_time, 9);
    assert!(session.config.passive);
    assert_eq!(session.port, 1790);

    let paths: Vec<_> =
        session.config.families.iter().map(|(family, f)| (*family, f.add_path.map(|n| n.get()))).collect();
    assert_eq!(paths, [(IpFamily::V4, Some(10)), (IpFamily::V6, None)]);
    let bridged: Vec<_> = session.config.families.values().map(|family| !family.without_restart).collect();
    assert_eq!(bridged, [true, false]);
    assert_eq!(session.config.graceful_restart.map(|restart| restart.time()), Some(30));

    assert_eq!(session.config.bfd, BfdUse::Strict);
    assert!(session.admin_down.is_some());
    let config = session.bfd.clone().expect("BFD").config;
    assert_eq!(config.required_min_rx.as_micros(), 50_000);
    assert_eq!(config.desired_min_tx.as_micros(), 60_000);
    assert_eq!(config.hops.port(), 4784);

    requested.graceful_restart = Some(GracefulRestart { helper_only: true, ..restart });
    let setup = configured(&with_peers(&[("leaf", requested)])).setup;
    assert_eq!(setup.sessions["leaf"].config.graceful_restart, None, "helper_only does not offer graceful restart");
}

#[test]
fn session_without_timers_offers_30_seconds_and_waits_for_90() {
    let config = &configured(&with_peers(&[("leaf", peering())])).setup.sessions["leaf"].config;

    assert_eq!(config.open(false).hold_time, 30);
    assert_eq!(config.timing.hold.seconds(), 90);
}

#[test]
fn router_on_the_node_gets_the_address_of_the_node() {
    struct Row {
        router: IpAddr,
        source: Option<IpAddr>,
        is_on_node: bool,
    }

    let own = site::node_address(0);
    for Row { router, source, is_on_node } in [
        Row { router: site::ip("127.0.0.1"), source: None, is_on_node: true },
        Row { router: site::ip("::1"), source: None, is_on_node: true },
        Row { router: own, source: None, is_on_node: true },
        Row { router: site::ip("192.0.2.254"), source: Some(site::ip("127.0.0.2")), is_on_node: true },
        Row { router: site::ip("192.0.2.254"), source: None, is_on_node: false },
    ] {
        let peering = Peering { neighbor: Neighbor::Address(router), source_address: source, ..peering() };

        let next_hop = configured(&with_peers(&[("cni", peering)])).setup.sessions["cni"].config.own.ipv4;

        assert_eq!(next_hop.map(Into::into), is_on_node.then_some(own), "{router}");
    }
}

#[test]
fn session_without_its_password_stops_no_other_session() {
    let secret = Password::Secret { name: "s".to_owned(), key: "k".to_owned() };
    let guarded = Peering { password: Some(secret), neighbor: Neighbor::Address(site::ip("192.0.2.253")), ..peering() };
    let Wanted { setup, unmet } = configured(&with_peers(&[("guarded", guarded), ("open", peering())]));
    assert_eq!(setup.sessions.keys().collect::<Vec<_>>(), ["open"]);
    assert_eq!(unmet, [("guarded".to_owned(), Unmet::Config("no s/k".to_owned()))].into());
}

#[test]
fn session_keeps_its_password_until_a_new_secret_is_read() {
    let with = |password| with_peers(&[("r", Peering { password: Some(password), ..peering() })]);
    let running = configured(&with(Password::Plain("old".to_owned()))).setup;
    let edited = with(Password::Secret { name: "s".to_owned(), key: "k".to_owned() });
    let node = edited.nodes.get(&own()).map(Arc::as_ref);
    let setup = |passwords, running| wanted(&plan(&edited), node, passwords, &Status::default(), running).setup;

    let (unread, none) = (|name: &str, _: &str| Err(NoPassword::Unread(name.to_owned())), Setup::default());
    assert_eq!(setup(&unread, &running), running);
    assert_eq!([setup(&unread, &none), setup(&no_password, &running)], [Setup::default(), Setup::default()]);
}

#[test]
fn speaker_without_sessions_does_not_listen() {
    assert_eq!(configured(&with_peers(&[])), Wanted::default());
    let elsewhere = Peering { node_selector: Some(Selector::never()), ..peering() };
    assert_eq!(configured(&with_peers(&[("leaf", elsewhere)])).setup.listener, None);
}

fn routes_of(snapshot: &Snapshot) -> Routes {
    plan(snapshot).routes("leaf", None, &snapshot.nodes, &own())
}

#[test]
fn path_to_this_node_comes_first() {
    let mut snapshot = with_peers(&[("leaf", peering())]);
    site::edit_eip(&mut snapshot, |eip| {
        eip.routes.advertisements[0].prepend = Some(2);
        eip.routes.advertisements[0].communities = [7].into();
    });
    let routes = routes_of(&snapshot);
    let (key, attributes) = routes.first_key_value().expect("one route");
    assert_eq!(routes.len(), 1);
    assert_eq!(key.prefix.to_string().as_str(), "10.0.0.0/32");
    assert_eq!(key.path_id, 0);
    assert_eq!(attributes.next_hop, NextHop::Own);
    assert_eq!(attributes.as_path.len(), 2);
    assert_eq!(attributes.communities.len(), 1);
}

/// A node with a session also advertises paths to nodes that the BgpPeer does not select, if the peer accepts several
/// paths.
#[test]
fn nodes_without_a_session_are_additional_paths() {
    let selects = Selector::labels([("edge".to_owned(), "yes".to_owned())].into());
    let mut several = Peering { node_selector: Some(selects), ..peering() };
    several.families = [(IpFamily::V4, FamilySettings { add_path_send: 2, ..FamilySettings::default() })].into();
    let mut snapshot = with_peers(&[("leaf", several)]);
    site::edit_node(&mut snapshot, 0, |node| node.labels = [("edge", "yes")].into());
    let routes = routes_of(&snapshot);
    let next_hops: Vec<NextHop> = routes.values().map(|attributes| attributes.next_hop).collect();
    let other = snapshot.nodes[&site::node_name(1)].addresses[0];
    assert_eq!(next_hops, [NextHop::Own, NextHop::Address(other)], "`add_path_send` counts both paths");
}

fn facts(snapshot: &Snapshot, change: impl FnOnce(&mut SessionStatus)) -> BgpFacts {
    let mut status = Status::default();
    let mut session = SessionStatus::new(Timestamp::ZERO);
    change(&mut session);
    status.sessions.insert("leaf".to_owned(), session);
    BgpFacts::new(&plan(snapshot), &BTreeMap::new(), Arc::new(status))
}

fn is_up(session: &mut SessionStatus) {
    session.state = State::Established;
    session.established_at = Some(Timestamp::ZERO + Duration::from_secs(5));
    session.local = Some(SocketAddr::from(([192, 0, 2, 1], 17_900)));
}

#[test]
fn failed_connection_attempts_do_not_change_the_facts() {
    let snapshot = with_peers(&[("leaf", peering())]);
    let idle = facts(&snapshot, |_| ());
    let connecting = facts(&snapshot, |session| {
        session.state = State::Connect;
        session.since = Timestamp::ZERO + Duration::from_secs(9);
        session.counters.sent = [1; 5];
    });
    assert_eq!(idle, connecting);
    assert_ne!(idle, facts(&snapshot, is_up));
    assert_ne!(idle, facts(&snapshot, |session| session.trouble = Some("connection refused".to_owned())));
}

#[test]
fn new_bfd_times_and_messages_are_reported() {
    let snapshot = with_peers(&[("leaf", peering())]);
    let session_with = |bfd| SessionStatus { bfd: Some(bfd), ..SessionStatus::new(Timestamp::ZERO) };
    let before = session_with(bfd::Status::default());
    let facts_before = facts(&snapshot, |session| session.clone_from(&before));

    for changed in [
        bfd::Status { detection_time: Some(Duration::from_millis(150)), ..bfd::Status::default() },
        bfd::Status { transmit_interval: Some(Duration::from_millis(50)), ..bfd::Status::default() },
        bfd::Status { trouble: Some("the port is in use".into()), ..bfd::Status::default() },
    ] {
        let after = session_with(changed);

        assert!(!is_same_session(&before, &after), "{:?}", after.bfd);
        assert_ne!(facts(&snapshot, |session| *session = after), facts_before);
    }
}

#[test]
fn failed_attempts_keep_the_end_of_the_last_session() {
    let at = |secs| Some(Timestamp::ZERO + Duration::from_secs(secs));
    let down = |reason, sent, was_up| Some(Down { reason, sent, was_up, retry_at: None });
    let facts = facts(&with_peers(&[("leaf", peering())]), |session| {
        session.last_end = down(DownReason::BfdDown, Some(Notification::cease(10)), true);
        session.last_end_at = at(5);
        session.last_down = down(DownReason::ConnectFailed, None, false);
        session.last_down_at = at(9);
        session.trouble_kind = ironlb_model::SessionError::ConnectionRefused;
        session.trouble = Some("connection refused".to_owned());
    });
    let sessions = facts.speaker(&BgpReport::default(), Duration::ZERO).sessions.expect("a list");
    let session = &sessions[0];
    assert_eq!(session.last_error.as_deref(), Some("connection refused"));
    assert_eq!(session.last_end.as_deref(), Some("BFD is down; sent to the router: Cease/BFD Down"));
    assert_ne!(session.last_end_time, session.last_error_time);
    assert_eq!(session.last_error_code.as_deref(), Some("ConnectionRefused"));
}

#[test]
fn error_code_says_which_side_rejects_the_as_number() {
    let bad_as = || Notification::new(2, 2, Vec::new());
    // Only the NOTIFICATION counts.
    let refused = DownReason::Reconfigured;
    for (reason, sent, want) in
        [(refused, Some(bad_as()), "BadPeerAs"), (DownReason::NotificationReceived(bad_as()), None, "BadLocalAs")]
    {
        let facts = facts(&with_peers(&[("leaf", peering())]), |session| {
            session.last_down =
                Some(Down { reason: reason.clone(), sent: sent.clone(), was_up: false, retry_at: None });
            // The router backs off after the error.
            session.trouble = Some("closed".to_owned());
            session.trouble_kind = ironlb_model::SessionError::ConnectionClosed;
        });
        let sessions = facts.speaker(&BgpReport::default(), Duration::ZERO).sessions.expect("a list");
        assert_eq!(sessions[0].last_error_code.as_deref(), Some(want));
    }
}

#[test]
fn error_code_names_the_prefix_limit_while_the_router_refuses_the_node() {
    use ironlb_model::SessionError::{ConnectionClosed, ConnectionRefused, Timeout};
    let (limit, in_hard_reset) = (Notification::cease(1), Notification::new(6, 9, vec![6, 1]));
    for (end, trouble, want) in [
        (&limit, ConnectionClosed, "PrefixLimit"),
        (&in_hard_reset, ConnectionRefused, "PrefixLimit"),
        (&limit, Timeout, "Timeout"),
    ] {
        let facts = facts(&with_peers(&[("leaf", peering())]), |session| {
            let down = |reason, was_up| Some(Down { reason, sent: None, was_up, retry_at: None });
            session.last_end = down(DownReason::NotificationReceived(end.clone()), true);
            session.last_down = down(DownReason::ConnectionClosed, false);
            session.trouble = Some("any text".to_owned());
            session.trouble_kind = trouble;
        });
        let sessions = facts.speaker(&BgpReport::default(), Duration::ZERO).sessions.expect("a list");
        assert_eq!(sessions[0].last_error_code.as_deref(), Some(want));
    }
}

#[test]
fn only_a_collision_that_the_router_reports_shows_another_session() {
    let collision = || Notification::cease(7);
    for (reason, sent, want) in [
        (DownReason::NotificationReceived(collision()), None, "OtherSession"),
        (DownReason::Collision, Some(collision()), "Other"),
    ] {
        let down = Down { reason, sent, was_up: false, retry_at: None };
        let facts = facts(&with_peers(&[("leaf", peering())]), |session| session.last_down = Some(down.clone()));
        let sessions = facts.speaker(&BgpReport::default(), Duration::ZERO).sessions.expect("a list");
        assert_eq!(sessions[0].last_error_code.as_deref(), Some(want));
    }
}

#[test]
fn bgp_peer_without_possible_session_has_a_reason() {
    let other = |address: &str| Peering { neighbor: Neighbor::Address(site::ip(address)), ..peering() };
    let six = Peering { families: [(IpFamily::V6, FamilySettings::default())].into(), ..other("192.0.2.253") };
    let mut snapshot = with_peers(&[("leaf", peering()), ("leaf-again", peering()), ("six", six)]);
    let mut conf = snapshot.bgp_confs["default"].as_ref().clone();
    conf.local_config = conf.local_config.map(|own| LocalBgpConfig { families: [IpFamily::V4].into(), ..own });
    snapshot.bgp_confs.insert("default".to_owned(), Arc::new(conf));

    assert_eq!(configured(&snapshot).setup.sessions.keys().collect::<Vec<_>>(), ["leaf"]);

    let facts = facts(&snapshot, is_up);
    let sessions = facts.speaker(&BgpReport::default(), Duration::ZERO).sessions.expect("a list");
    let last_error = |n: usize| sessions[n].last_error.as_deref().unwrap_or_default();

    assert_eq!(sessions[0].peer.as_str(), "leaf");
    assert_eq!(sessions[0].reason.as_deref(), None);
    assert_eq!(last_error(0), "");

    let message = last_error(1);
    assert_eq!(sessions[1].peer.as_str(), "leaf-again");
    assert_eq!(sessions[1].reason.as_deref(), Some("DuplicateNeighbor"));
    assert!(message.starts_with("BgpPeer leaf already uses this neighbor"), "{message}");

    let message =
        "the BgpPeer enables IPv6, but spec.families of the BgpConf does not; enable the same address family in both";
    assert_eq!(sessions[2].peer.as_str(), "six");
    assert_eq!(sessions[2].reason.as_deref(), Some("AddressFamilyNotEnabled"));
    assert_eq!(last_error(2), message);
    assert_eq!(sessions[1].state.as_deref(), Some("IDLE"));
}

#[test]
fn last_error_has_the_notification_of_either_side() {
    let snapshot = with_peers(&[("leaf", peering())]);
    let error = |reason: DownReason, sent: Option<Notification>| {
        let down = Down { reason, sent, was_up: true, retry_at: None };
        let facts = facts(&snapshot, |session| session.last_down = Some(down));
        let sessions = facts.speaker(&BgpReport::default(), Duration::ZERO).sessions.expect("a list");
        [&sessions[0].last_error_code, &sessions[0].last_error].map(|text| text.clone().expect("an error")).join(": ")
    };
    let theirs = DownReason::NotificationReceived(Notification::new(2, 2, Vec::new()));
    assert_eq!(error(theirs, None), "BadLocalAs: the peer sent OPEN Message Error/Bad Peer AS");
    assert_eq!(
        error(DownReason::HoldTimerExpired, Some(Notification::new(4, 0, Vec::new()))),
        "HoldTimerExpired: hold timer expired; sent to the router: Hold Timer Expired"
    );
}

#[tokio::test]
async fn speaker_that_ends_names_itself_as_the_cause() {
    let mut snapshot =
        with_peers(&[("leaf", Peering { neighbor: Neighbor::Address(site::ip("127.0.0.1")), ..peering() })]);
    snapshot
        .bgp_confs
        .values_mut()
        .flat_map(|conf| &mut Arc::make_mut(conf).local_config)
        .for_each(|own| own.listen_port = None);
    let (step, mut sessions) = (Arc::new(decided(&snapshot)), BgpSessions::start(1, false));
    let error = |sessions: &BgpSessions| {
        sessions
            .facts(&step.announcements.bgp)
            .speaker(&BgpReport::default(), Duration::ZERO)
            .sessions?
            .pop()?
            .last_error
    };

    sessions.apply(&step, &snapshot, &own(), &no_password);
    sessions.leave(Leave::ForRestart).await;
    assert_eq!(error(&sessions).as_deref(), Some("the speaker has exited"));

    sessions.apply(&step, &snapshot, &own(), &no_password);
    assert_eq!(error(&sessions), None);
}

#[test]
fn report_has_the_last_router_after_the_session_has_ended() {
    let mut plan = plan(&with_peers(&[("leaf", peering())]));
    plan.sessions.get_mut("leaf").unwrap().router = Some(site::router(7));
    let facts = BgpFacts::new(&plan, &BTreeMap::new(), Arc::default());
    let sessions = facts.speaker(&BgpReport::default(), Duration::ZERO).sessions.unwrap();
    assert_eq!(sessions[0].peer_as, Some(65_001.into()));
    assert_eq!(sessions[0].peer_router_id.as_deref(), Some("192.0.2.7"));
}
