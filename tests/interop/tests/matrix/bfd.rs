//! The BFD driver with FRR's bfdd and with BIRD.

use std::net::IpAddr;
use std::num::NonZeroU8;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use ironlb_bfd_proto::{Config, Hops, Interval, Path, State, StateChangeCause};
use ironlb_bgp_proto::BfdState;
use ironlb_interop::{Seen, Watcher};
use ironlb_lab::router::BfdSession;
use ironlb_lab::{Bfd, BfdPeer, Network, PATIENCE, Router, RouterConfig, wait_for};

use crate::Report;

/// The intervals in milliseconds that the routers propose, for sessions over one hop and over several hops.
const NEAR: u32 = 1000;
const FAR: u32 = 1200;

/// One of our sessions, with its router.
struct End<'a> {
    name: String,
    router: &'a Router,
    path: Path,
    /// Our address. The router identifies the session by it.
    own: IpAddr,
    hops: Hops,
    /// The interval that the router proposes for both directions.
    wants_ms: u32,
}

/// The link-local address that the kernel makes from a host's MAC address.
fn link_local(number: u8) -> IpAddr {
    IpAddr::from([0xfe80, 0, 0, 0, 0, 0xff, 0xfe00, u16::from(number)])
}

pub(crate) async fn with_routers(network: &Network, report: &mut Report) -> Result<()> {
    let [frr, bird] = [1, 2].map(|number| network.router(number));
    let (own4, own6): (IpAddr, IpAddr) = ([192, 168, 0, 1].into(), "fd00::1".parse()?);
    // A separate address, so that the router's output distinguishes the session over several hops from the other one.
    let own_far: IpAddr = [192, 168, 0, 101].into();
    let host = network.host(1);
    host.exec(&["ip", "address", "add", "192.168.0.101/24", "dev", "eth0"]).await?;
    let router_config = || {
        let peer =
            |address, interval, multihop| BfdPeer { address, bfd: Bfd::each(interval, 3), multihop, password: None };
        let near = [own4, own6, link_local(1)].map(|address| peer(address, NEAR, false));
        near.into_iter().fold(RouterConfig::new(65000), RouterConfig::bfd_peer).bfd_peer(peer(own_far, FAR, true))
    };
    tokio::try_join!(frr.start(router_config()), bird.start(router_config()))?;
    let link = host.exec(&["ip", "-o", "link", "show", "dev", "eth0"]).await?;
    let interface: u32 = link.split(':').next().unwrap_or_default().parse().context(link.clone())?;
    let mut ends = Vec::new();
    // Over several hops, FRR sends with TTL 255, and BIRD with the kernel's default of 64.
    for (word, router, number, minimum_ttl) in [("FRR", frr, 0xf1, 255), ("BIRD", bird, 0xf2, 64)] {
        let end = |name: &str, remote: IpAddr, own| End {
            name: format!("{word} {name}"),
            router,
            path: Path { remote, local: None, interface: None },
            own,
            hops: Hops::Single,
            wants_ms: NEAR,
        };
        ends.push(end("IPv4", router.ipv4().into(), own4));
        ends.push(end("IPv6", router.ipv6().into(), own6));
        let local = end("link-local", link_local(number), link_local(1));
        ends.push(End { path: Path { interface: Some(interface), ..local.path }, ..local });
        let far = end("multihop", router.ipv4().into(), own_far);
        let path = Path { local: Some(own_far), ..far.path };
        ends.push(End { path, hops: Hops::Multi { minimum_ttl }, wants_ms: FAR, ..far });
    }
    let watcher = Watcher::start(&host)?;
    let configured = |tx, rx| -> Result<Vec<_>> {
        let each = |end: &End<'_>| Ok((end.name.clone(), end.path.clone(), config(end, tx, rx)?));
        ends.iter().map(each).collect()
    };
    watcher.set(configured(NEAR, NEAR)?);
    for end in &ends {
        up(&watcher, end).await?;
        shown(end, "up", |session| session.is_up && negotiated(end, session, (NEAR, NEAR))).await?;
        report.row(&format!("BFD {}: up", end.name));
    }
    let flaps = || -> u64 { ends.iter().filter_map(|end| Some(watcher.seen(&end.name).last()?.status.downs)).sum() };
    // Intervals change in both directions by Poll Sequences, and no session goes down.
    let before = flaps();
    for (tx, rx) in [(1100, 1500), (2000, 2000), (500, 500), (NEAR, NEAR)] {
        watcher.set(configured(tx, rx)?);
        try_join_all(ends.iter().map(async |end| agree(&watcher, end, tx, rx).await)).await?;
    }
    let seen = || ends.iter().map(|end| (&end.name, watcher.seen(&end.name))).collect::<Vec<_>>();
    ensure!(flaps() == before, "a session went down: {:?}", seen());
    report.row("BFD with FRR and BIRD: 1100/1500, 2000/2000, 500/500, 1000/1000 ms agreed, and no session went down");
    admin_down(&watcher, &ends, &configured(NEAR, NEAR)?).await?;
    report.row("BFD with FRR and BIRD: removed with AdminDown, reported to the router, and up again");
    // One router at a time is killed.
    for router in [frr, bird] {
        kill_router(&watcher, &ends, router).await?;
        report.row(&format!("BFD {:?} killed: failure detected, and up again", router.software()));
    }
    // As before a restart of ironlb.
    watcher.admin_down().await;
    for end in &ends {
        shown(end, "down", |session| !session.is_up).await?;
    }
    report.row("BFD with FRR and BIRD: admin down before a restart");
    tokio::try_join!(frr.stop(), bird.stop()).map(drop)
}

fn ms(millis: u32) -> Duration {
    Duration::from_millis(millis.into())
}

fn config(end: &End<'_>, tx_ms: u32, rx_ms: u32) -> Result<Config> {
    Ok(Config { hops: end.hops, ..plain(tx_ms, rx_ms)? })
}

fn plain(tx_ms: u32, rx_ms: u32) -> Result<Config> {
    let interval = |millis| Interval::from_millis(millis).context("an interval of 0");
    let multiplier = NonZeroU8::new(3).context("a multiplier of 0")?;
    Ok(Config { required_min_rx: interval(rx_ms)?, ..Config::single_hop(interval(tx_ms)?, multiplier) })
}

/// Waits until both ends use the intervals that follow from these proposals.
async fn agree(watcher: &Watcher, end: &End<'_>, tx: u32, rx: u32) -> Result<()> {
    shown(end, &format!("{tx} and {rx} ms"), |session| session.is_up && negotiated(end, session, (tx, rx))).await?;
    let wanted = (Some(ms(tx.max(end.wants_ms))), Some(ms(3 * rx.max(end.wants_ms))));
    let is_so = |seen: &Seen| (seen.status.transmit_interval, seen.status.detection_time) == wanted;
    watcher.reaches(&end.name, "agreed", PATIENCE, is_so).await.map(drop)
}

async fn up(watcher: &Watcher, end: &End<'_>) -> Result<()> {
    watcher.reaches(&end.name, "up", PATIENCE, |seen| seen.bfd == BfdState::Up).await.map(drop)
}

/// True if the router shows the intervals that follow from both proposals.
fn negotiated(end: &End<'_>, session: &BfdSession, (tx, rx): (u32, u32)) -> bool {
    let is_received = session.remote.is_none_or(|remote| remote == (tx, rx, 3));
    // BIRD shows the result: its interval for sending, and how long we may be silent.
    let (transmits, silent) = (rx.max(end.wants_ms), 3 * tx.max(end.wants_ms));
    let is_used = session.detection_ms.is_none_or(|time| time == silent && session.transmit_ms == transmits);
    is_received && is_used
}

/// Waits until the router shows our session as wanted.
async fn shown(end: &End<'_>, what: &str, is_so: impl Fn(&BfdSession) -> bool) -> Result<()> {
    let router = end.router;
    wait_for(PATIENCE, &format!("{:?} to show {} {what}", router.software(), end.name), || async {
        let all = router.bfd_sessions().await?;
        let ours: Vec<_> = all.iter().filter(|session| session.peer == end.own).collect();
        ensure!(!ours.is_empty() && ours.iter().all(|session| is_so(session)), "{all:?}");
        Ok(Some(()))
    })
    .await
}

type Configured = (String, Path, Config);

/// A removed session ends with AdminDown. If a router sets its end to AdminDown, our end does not report a failure.
async fn admin_down(watcher: &Watcher, ends: &[End<'_>], all: &[Configured]) -> Result<()> {
    watcher.set([]);
    for end in ends {
        shown(end, "down", |session| !session.is_up).await?;
    }
    let frr = ends.first().context("no session")?;
    let all_sessions = frr.router.bfd_sessions().await?;
    let has_reason =
        |session: &BfdSession| session.diagnostics.as_ref().is_some_and(|(_, remote)| remote.contains("admin"));
    ensure!(all_sessions.iter().all(has_reason), "FRR does not show AdminDown: {all_sessions:?}");
    watcher.set(all.to_vec());
    for end in ends {
        up(watcher, end).await?;
        shown(end, "up again", |session| session.is_up).await?;
    }
    let own = frr.own;
    let at_frr = |word: &str| {
        format!("configure terminal\nbfd\npeer {own} local-address {} interface eth0\n{word}", frr.path.remote)
    };
    frr.router.cli(&at_frr("shutdown")).await?;
    let held =
        watcher.reaches(&frr.name, "held down by FRR", PATIENCE, |seen| seen.status.state == State::Down).await?;
    ensure!(held.bfd == BfdState::Unknown, "counted as a failure: {held:?}");
    ensure!(held.status.last_down.map(|(cause, _)| cause) == Some(StateChangeCause::NeighborAdminDown), "{held:?}");
    frr.router.cli(&at_frr("no shutdown")).await?;
    up(watcher, frr).await
}

/// All sessions of a killed router go down, and come up again after its restart.
async fn kill_router(watcher: &Watcher, ends: &[End<'_>], router: &Router) -> Result<()> {
    let of_router = || ends.iter().filter(|end| end.router.name() == router.name());
    router.kill()?;
    for end in of_router() {
        let down = watcher.reaches(&end.name, "down", PATIENCE, |seen| seen.bfd == BfdState::Down).await?;
        ensure!(
            down.status.last_down.map(|(cause, _)| cause) == Some(StateChangeCause::DetectionTimeExpired),
            "{down:?}"
        );
    }
    router.resume().await?;
    for end in ends {
        up(watcher, end).await?;
    }
    Ok(())
}
