//! Sessions that depend on a link: unnumbered, between link-local addresses, and over a broken link. Also whether a
//! node has discard routes.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ironlb_bgp::{Listener, Session, SessionStatus, Setup};
use ironlb_bgp_proto::{Config, DownReason, FamilyConfig, RouterId, State};
use ironlb_interop::Speaker;
use ironlb_lab::netns::SWITCH;
use ironlb_lab::{Neighbor, Netns, Network, PATIENCE, Router, RouterConfig, wait_for};
use ironlb_model::{Asn, Distance, IpFamily, NextHop, Prefix, RouteAttributes, RouteKey, Routes};

const OWN_AS: u32 = 65001;
const PASSWORD: &str = "sesame";
const V4: &str = "203.0.113.7/32";
const V6: &str = "2001:db8:7::7/128";

fn peer_as(router: &Router) -> u32 {
    65010 + u32::from(router.ipv4().octets()[3])
}

fn config(peer_as: u32, families: &[IpFamily]) -> Result<Config> {
    let asn = |number| Asn::new(number).context("AS 0");
    let id = RouterId::new(Ipv4Addr::new(192, 168, 0, 1)).context("no identifier")?;
    let mut config = Config::new(asn(OWN_AS)?, asn(peer_as)?, id);
    config.families = families.iter().map(|family| (*family, FamilyConfig::default())).collect();
    config.timing.connect_retry = Duration::from_secs(1);
    Ok(config)
}

fn routes() -> Result<Routes> {
    let attributes = Arc::new(RouteAttributes::new(NextHop::Own));
    let key = |text: &str| Ok::<_, anyhow::Error>(RouteKey::own(text.parse::<Prefix>()?));
    Ok(Routes::from([(key(V4)?, Arc::clone(&attributes)), (key(V6)?, attributes)]))
}

/// With FRR, configured only by the name of the interface: each end finds the link-local address of the other one. IPv4
/// routes have an IPv6 next hop (RFC 8950).
pub(crate) async fn unnumbered(network: &Network) -> Result<()> {
    let frr = network.router(1);
    let mut described = RouterConfig::new(peer_as(frr));
    // Without `capability extended-nexthop`: FRR enables it by itself for such a peer.
    described.extra = format!(
        "router bgp {}\n neighbor eth0 interface remote-as {OWN_AS}\n neighbor eth0 timers connect 1\n neighbor eth0 password {PASSWORD}\n \
         address-family ipv6 unicast\n  neighbor eth0 activate\n exit-address-family\nexit\n",
        peer_as(frr)
    );
    frr.start(described).await?;
    let speaker = Speaker::start(&network.host(1), false)?;
    let mut config = config(peer_as(frr), &IpFamily::ALL)?;
    config.extended_next_hop = true;
    let mut session = Session::new(config, ironlb_model::Neighbor::Interface("eth0".into()));
    session.password = Some(PASSWORD.into());
    let listener = Some(Listener { port: 179, addresses: Vec::new() });
    speaker.configure(&Setup { listener, sessions: BTreeMap::from([("eth0".to_owned(), session)]) });
    speaker.advertise("eth0", routes()?);
    let up = speaker.reaches("eth0", "up", PATIENCE, |status| status.state == State::Established).await?;
    ensure!(up.own.link_local.is_some() && up.interface.as_deref() == Some("eth0"), "{up:?}");
    for prefix in [V4, V6] {
        wait_for(PATIENCE, &format!("FRR to show {prefix}"), || async {
            let paths = frr.paths(prefix).await?;
            let link_local = up.own.link_local.map(IpAddr::V6).context("none")?;
            ensure!(paths.iter().any(|path| path.next_hops.contains(&link_local)), "{paths:?}, not {link_local}");
            Ok(Some(()))
        })
        .await?;
    }
    frr.stop().await
}

/// Between two of our drivers with link-local addresses, a password and TTL security. Both ends connect.
pub(crate) async fn link_local(network: &Network) -> Result<()> {
    let address = |host: u8| Ipv6Addr::from([0xfe80, 0, 0, 0, 0, 0xff, 0xfe00, u16::from(host)]);
    let ends = [(1_u8, 2_u8), (2, 1)].map(|(own, other)| -> Result<Speaker> {
        let speaker = Speaker::start(&network.host(own.into()), false)?;
        let mut config = config(65000 + u32::from(other), &IpFamily::ALL)?;
        config.local_as = Asn::new(65000 + u32::from(own)).context("AS 0")?;
        config.router_id = RouterId::new(Ipv4Addr::new(192, 168, 0, own)).context("no identifier")?;
        let neighbor = ironlb_model::Neighbor::LinkLocal { address: address(other), interface: "eth0".into() };
        let session = Session {
            distance: Distance::Security(1),
            password: Some(PASSWORD.into()),
            ..Session::new(config, neighbor)
        };
        let listener = Some(Listener { port: 179, addresses: Vec::new() });
        speaker.configure(&Setup { listener, sessions: BTreeMap::from([("other".to_owned(), session)]) });
        speaker.advertise("other", routes()?);
        Ok(speaker)
    });
    let [first, second] = ends;
    let ends: [Speaker; 2] = [first?, second?];
    for (host, end) in [1, 2].into_iter().zip(&ends) {
        let is_known = |status: &SessionStatus| status.received.get(&IpFamily::V6) == Some(&1);
        let up = end.reaches("other", "up, with the route", PATIENCE, is_known).await?;
        let own = up.own.link_local.context("no link-local address")?;
        ensure!(own == address(host) && up.interface.as_deref() == Some("eth0"), "{up:?}");
    }
    Ok(())
}

/// A node finds out whether its kernel would forward a router's packet. With only a default route it would. With any
/// discard route of `docs/bgp.md` it would not.
pub(crate) async fn discard_routes(network: &Network) -> Result<()> {
    let router = network.router(1);
    // Nodes forward packets.
    network.host(2).exec(&["sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1"]).await?;
    for (option, gateway, pool, unused, from) in [
        ("-4", "192.168.0.254", "198.18.7.0/24", "198.18.7.9", IpAddr::from(router.ipv4())),
        ("-6", "fd00::254", "2001:db8:7::/64", "2001:db8:7::9", IpAddr::from(router.ipv6())),
    ] {
        let ip = async |words: &str| {
            let command: Vec<&str> = ["ip", option].into_iter().chain(words.split_whitespace()).collect();
            network.host(2).exec(&command).await.map(drop)
        };
        let asks = async |from: Option<IpAddr>| {
            let (host, unused) = (network.host(2), unused.parse()?);
            let ask = move || -> Result<bool> {
                Ok(ironlb_host::route::RouteSocket::open()?.forwards_to_router(unused, from)?)
            };
            tokio::task::spawn_blocking(move || host.run(ask)).await??
        };
        let is = async |wanted: [bool; 2], when: &str| -> Result<()> {
            let found = [asks(None).await?, asks(Some(from)).await?];
            ensure!(found == wanted, "{option}, {when}: {found:?}");
            Ok(())
        };
        ip(&format!("route replace default via {gateway}")).await?;
        is([true, true], "by the default route").await?;
        for kind in ["blackhole", "unreachable", "prohibit"] {
            ip(&format!("route add {kind} {pool}")).await?;
            is([false, false], kind).await?;
            ip(&format!("route del {kind} {pool}")).await?;
        }
        ip(&format!("rule add pref 100 iif lo to {pool} lookup main")).await?;
        ip(&format!("rule add pref 101 to {pool} blackhole")).await?;
        is([true, false], "by rules, for forwarded packets").await?;
        ip("rule del pref 100").await?;
        ip("rule del pref 101").await?;
        ip(&format!("route add {pool} dev eth0")).await?;
        is([false, false], "on a link").await?;
        ip(&format!("route del {pool} dev eth0")).await?;
        ip("route del default").await?;
        is([false, false], "without a route").await?;
    }
    Ok(())
}

/// The main table reaches the router through an interface without a carrier, but a rule for the session's source
/// address chooses `eth0`. The session must watch `eth0`, or the other interface would end it.
pub(crate) async fn source_rule(network: &Network) -> Result<()> {
    let (host, router) = (network.host(1), network.router(2));
    let source = Ipv4Addr::new(192, 168, 0, 1);
    let ip = async |words: &str| {
        let command: Vec<&str> = ["ip"].into_iter().chain(words.split_whitespace()).collect();
        host.exec(&command).await
    };
    ip("link add other0 up type veth peer name other1").await?;
    ip(&format!("route add {} dev other0", router.ipv4())).await?;
    ip(&format!("route add {} dev eth0 table 100", router.ipv4())).await?;
    ip(&format!("rule add pref 100 from {source} lookup 100")).await?;
    router.start(RouterConfig::new(peer_as(router)).neighbor(Neighbor::new(source, OWN_AS))).await?;

    let speaker = Speaker::start(&host, false)?;
    let neighbor = ironlb_model::Neighbor::Address(router.ipv4().into());
    let mut session = Session::new(config(peer_as(router), &[IpFamily::V4])?, neighbor);
    session.source = Some(source.into());
    speaker.configure(&Setup { listener: None, sessions: BTreeMap::from([("router".to_owned(), session)]) });
    speaker.advertise("router", routes()?);
    let found = speaker.reaches("router", "on an interface", PATIENCE, |status| status.interface.is_some()).await;

    // The other tests use the same host.
    ip("rule del pref 100").await?;
    ip("route flush table 100").await?;
    ip("link del other0").await?;
    router.stop().await?;

    let interface = found?.interface;
    ensure!(interface.as_deref() == Some("eth0"), "{interface:?}");
    Ok(())
}

/// The cable of a host is unplugged. Its external session ends for that reason. The internal session stays, because it
/// may use another route.
pub(crate) async fn lost(network: &Network) -> Result<()> {
    let [external, internal] = [network.router(2), network.router(1)];
    let neighbor = || Neighbor::new(Ipv4Addr::new(192, 168, 0, 1), OWN_AS);
    external.start(RouterConfig::new(peer_as(external)).neighbor(neighbor())).await?;
    internal.start(RouterConfig::new(OWN_AS).neighbor(neighbor())).await?;
    let speaker = Speaker::start(&network.host(1), false)?;
    let families = [IpFamily::V4];
    let mut inside = config(peer_as(internal), &families)?;
    inside.peer_as = Asn::new(OWN_AS).context("AS 0")?.into();
    let sessions = [(external, config(peer_as(external), &families)?), (internal, inside)].map(|(router, config)| {
        (router.name().to_owned(), Session::new(config, ironlb_model::Neighbor::Address(router.ipv4().into())))
    });
    let listener = Some(Listener { port: 179, addresses: Vec::new() });
    speaker.configure(&Setup { listener, sessions: BTreeMap::from(sessions) });
    let is_up = |status: &SessionStatus| status.state == State::Established;
    for router in [external, internal] {
        speaker.advertise(router.name(), routes()?);
        speaker.reaches(router.name(), "up", PATIENCE, is_up).await?;
    }
    let cable = async |word| Netns::named(SWITCH).exec(&["ip", "link", "set", "n1", word]).await;
    cable("down").await?;
    let ended = |status: &SessionStatus| status.last_end.is_some();
    let down = speaker.reaches(external.name(), "ended", PATIENCE, ended).await?;
    let why = down.last_end.context("no reason")?.reason;
    ensure!(why == DownReason::LinkDown, "{why:?}");
    ensure!(is_up(&speaker.session(internal.name())?), "an internal session may use another route");
    cable("up").await?;
    speaker.reaches(external.name(), "up again", PATIENCE, is_up).await?;
    wait_for(PATIENCE, "the router to have the route again", || async {
        let paths = external.paths(V4).await?;
        Ok((!paths.is_empty()).then_some(()))
    })
    .await?;
    for router in [external, internal] {
        router.stop().await?;
    }
    Ok(())
}
