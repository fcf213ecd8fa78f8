//! Routers: four daemons exchange routes and show them, and their kernels forward packets.

use std::fs;
use std::net::IpAddr;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use ironlb_lab::router::{KernelRoute, NextHop};
use ironlb_lab::{Bfd, Neighbor, PATIENCE, Router, RouterConfig, Site, SiteSpec, Software, wait_for};

/// BIRD and FRR both announce this prefix, so routers 5 and 6 have two next hops for it.
const SHARED: &str = "203.0.113.1/32";

pub(crate) fn spec() -> SiteSpec {
    let routers = [Software::Frr, Software::Bird, Software::GoBgp, Software::OpenBgpd];
    let spec = routers.into_iter().fold(SiteSpec::new(1), SiteSpec::router);
    spec.router_with_client(Software::Frr).router_with_client(Software::Bird)
}

fn asn(number: u32) -> u32 {
    65240 + number
}

/// Sessions between FRR and BIRD (with BFD and TCP MD5), and between GoBGP and OpenBGPD. Routers 5 and 6 have sessions
/// with both FRR and BIRD, and clients behind them.
pub(crate) async fn exchange_and_show_routes(site: &Site) -> Result<()> {
    let [frr, bird, gobgp, openbgpd, frr_behind, bird_behind] = [1, 2, 3, 4, 5, 6].map(|number| site.router(number));
    let to = |router: &Router, number| Neighbor::new(router.ipv4(), asn(number));
    let watched = Some(Bfd::each(1000, 3));
    let secret = Some("sesame".to_owned());
    let near = |router, number| Neighbor { bfd: watched, password: secret.clone(), ipv6: true, ..to(router, number) };
    let with_routers_behind = |mut config: RouterConfig| {
        for (router, number) in [(frr_behind, 5), (bird_behind, 6)] {
            config = config.neighbor(Neighbor { next_hop_self: true, ..to(router, number) });
        }
        config.originate(SHARED)
    };
    let of_frr = RouterConfig::new(asn(1)).neighbor(near(bird, 2)).originate("2001:db8::1/128");
    let of_bird = RouterConfig::new(asn(2)).neighbor(Neighbor { passive: true, ..near(frr, 1) });
    let of_bird = of_bird.originate("203.0.113.2/32");
    let of_gobgp = RouterConfig::new(asn(3)).neighbor(to(openbgpd, 4)).originate("203.0.113.3/32");
    let of_openbgpd = RouterConfig::new(asn(4)).neighbor(to(gobgp, 3)).originate("203.0.113.4/32");
    let router_behind = |number| RouterConfig::new(asn(number)).neighbor(to(frr, 1)).neighbor(to(bird, 2));
    let begin = Instant::now();
    tokio::try_join!(
        frr.start(with_routers_behind(of_frr)),
        bird.start(with_routers_behind(of_bird)),
        // GoBGP connects only after 5 s and more. OpenBGPD connects at once if the neighbor already runs.
        async {
            gobgp.start(of_gobgp).await?;
            openbgpd.start(of_openbgpd).await
        },
        frr_behind.start(router_behind(5)),
        bird_behind.start(router_behind(6)),
    )?;
    println!("six routers answer: {:.1} s", begin.elapsed().as_secs_f32());
    for (router, others) in [
        (frr, [bird, frr_behind].as_slice()),
        (bird, &[frr, bird_behind]),
        (gobgp, &[openbgpd]),
        (openbgpd, &[gobgp]),
        (frr_behind, &[frr, bird]),
        (bird_behind, &[frr, bird]),
    ] {
        for other in others {
            router.established(other.ipv4()).await?;
        }
    }
    println!("all sessions established: {:.1} s", begin.elapsed().as_secs_f32());
    routes_are_shown(frr, bird, gobgp, openbgpd).await?;
    bfd_is_shown(frr, bird).await?;
    kernels_use_all_next_hops(site, &[frr_behind, bird_behind]).await?;
    earlier_run_is_not_read(frr_behind)?;
    println!("routes, BFD and kernels: {:.1} s", begin.elapsed().as_secs_f32());
    stopped_daemon_is_detected(frr, bird).await?;
    println!("BFD has found a silent router: {:.1} s", begin.elapsed().as_secs_f32());
    every_option_is_accepted(frr, bird, gobgp, openbgpd).await?;
    println!("all daemons accept every option: {:.1} s", begin.elapsed().as_secs_f32());
    Ok(())
}

/// Waits for a path to the prefix whose AS path is only this neighbor's AS number.
async fn wait_for_path(router: &Router, prefix: &str, from: &Router, asn: u32) -> Result<()> {
    let what = format!("{} ({:?}) to learn {prefix}", router.name(), router.software());
    let path = wait_for(PATIENCE, &what, || async {
        let paths = router.paths(prefix).await?;
        let path = paths.iter().find(|path| path.as_path == [asn]).with_context(|| format!("{paths:?}"))?;
        // A router stores a new path first and selects the best path later.
        ensure!(path.is_best, "{path:?}");
        Ok(Some(path.clone()))
    })
    .await?;
    ensure!(!path.is_stale, "{path:?}");
    let next_hop = if prefix.contains(':') { from.ipv6().into() } else { from.ipv4().into() };
    ensure!(path.next_hops.first() == Some(&next_hop), "{}: {path:?}", router.name());
    ensure!(router.paths("198.51.100.77/32").await?.is_empty(), "a route that no router announces");
    Ok(())
}

async fn routes_are_shown(frr: &Router, bird: &Router, gobgp: &Router, openbgpd: &Router) -> Result<()> {
    wait_for_path(frr, "203.0.113.2/32", bird, asn(2)).await?;
    wait_for_path(bird, "2001:db8::1/128", frr, asn(1)).await?;
    wait_for_path(gobgp, "203.0.113.4/32", openbgpd, asn(4)).await?;
    wait_for_path(openbgpd, "203.0.113.3/32", gobgp, asn(3)).await
}

async fn bfd_is_shown(frr: &Router, bird: &Router) -> Result<()> {
    for (router, other) in [(frr, bird), (bird, frr)] {
        // A session begins with slow intervals. The configured intervals apply once it is up (RFC 5880 section 6.8.3).
        wait_for(PATIENCE, &format!("the configured BFD intervals on {}", router.name()), || async {
            let all = router.bfd_sessions().await?;
            let session = all.iter().find(|session| session.peer == other.ipv4() && session.is_up);
            let session = session.with_context(|| format!("{all:?}"))?;
            ensure!(session.transmit_ms == 1000, "{session:?}");
            ensure!(session.remote.is_none_or(|remote| remote == (1000, 1000, 3)), "{session:?}");
            ensure!(session.detection_ms.is_none_or(|detection| detection == 3000), "{session:?}");
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

/// Each kernel has a route with two next hops. Route lookups for 32 connections of the client return both next hops.
async fn kernels_use_all_next_hops(site: &Site, routers: &[&Router]) -> Result<()> {
    let via = |number| NextHop { via: site.router(number).ipv4().into(), weight: 1 };
    for router in routers {
        let wanted = [via(1), via(2)];
        let route: KernelRoute =
            wait_for(PATIENCE, &format!("two next hops in {}'s kernel", router.name()), || async {
                let all = router.kernel_routes().await?;
                Ok(all.into_iter().find(|route| SHARED.starts_with(&route.destination) && route.next_hops == wanted))
            })
            .await?;
        ensure!(["bgp", "bird"].contains(&route.protocol.as_str()), "{route:?}");
        let client = router.client()?;
        // The pings reach the LAN through the router, and the replies come back through it.
        for host in ["192.168.0.1", "fd00::1"] {
            wait_for(PATIENCE, &format!("an answer of {host} through {}", router.name()), || async {
                client.exec(&["ping", "-q", "-n", "-c", "1", "-W", "2", host]).await.map(Some)
            })
            .await?;
        }
        let mut taken = std::collections::BTreeSet::new();
        for port in 2001..2033 {
            let asked = format!(
                "203.0.113.1 from 172.20.{}.2 iif clients ipproto tcp sport {port} dport 80",
                &router.name()[1..]
            );
            let argv: Vec<&str> = ["ip", "route", "get"].into_iter().chain(asked.split(' ')).collect();
            let output = router.netns().exec(&argv).await?;
            taken.extend(output.split_whitespace().skip_while(|word| *word != "via").nth(1).map(str::to_owned));
        }
        ensure!(taken.len() == 2, "32 route lookups returned {taken:?}, not two next hops");
    }
    Ok(())
}

/// A route watch ignores an earlier content of its file.
fn earlier_run_is_not_read(router: &Router) -> Result<()> {
    let log = Path::new(env!("CARGO_TARGET_TMPDIR")).join("route-watch.log");
    fs::write(&log, "[2026-01-02T03:04:05.678900] 203.0.113.1 via 192.0.2.1 dev lan proto bgp\n")?;
    let changes = router.watch_routes(&log)?.changes("203.0.113.1")?;
    ensure!(changes.is_empty(), "{changes:?}");
    Ok(())
}

/// BFD detects a stopped daemon. The session comes up again when the daemon continues.
async fn stopped_daemon_is_detected(frr: &Router, bird: &Router) -> Result<()> {
    bird.freeze()?;
    wait_for(PATIENCE, "FRR to lose BIRD", || async {
        let all = frr.bfd_sessions().await?;
        Ok(all.iter().any(|session| session.peer == bird.ipv4() && !session.is_up).then_some(()))
    })
    .await?;
    bird.thaw()?;
    frr.established(bird.ipv4()).await.map(drop)
}

/// Starts each daemon with all options. FRR, BIRD and OpenBGPD must refuse a wrong line.
async fn every_option_is_accepted(frr: &Router, bird: &Router, gobgp: &Router, openbgpd: &Router) -> Result<()> {
    let full = |router: &Router, number, ipv6| Neighbor {
        port: 1790,
        hold_time: 30,
        ipv4: true,
        ipv6: true,
        password: Some("sesame".to_owned()),
        add_path: true,
        graceful_restart: true,
        next_hop_self: true,
        ..Neighbor::new(if ipv6 { router.ipv6().into() } else { IpAddr::from(router.ipv4()) }, asn(number))
    };
    // The first two routers use IPv6 and one hop, the others IPv4 and up to three hops.
    let near = |router, number| Neighbor { ttl_security: true, extended_next_hop: true, ..full(router, number, true) };
    let far = |router, number, passive| Neighbor { multihop: Some(3), passive, ..full(router, number, false) };
    let listens = |number| RouterConfig { port: 1790, ..RouterConfig::new(asn(number)) };
    let of_bird = listens(2).neighbor(near(frr, 1)).originate("203.0.113.12/32").originate("2001:db8::12/128");
    let of_openbgpd = listens(4).neighbor(far(gobgp, 3, false)).originate("203.0.113.14/32");
    tokio::try_join!(frr.start(listens(1).neighbor(near(bird, 2))), bird.start(of_bird))?;
    gobgp.start(listens(3).neighbor(far(openbgpd, 4, true)).originate("203.0.113.13/32")).await?;
    openbgpd.start(of_openbgpd).await?;
    frr.established(bird.ipv6()).await?;
    bird.established(frr.ipv6()).await?;
    gobgp.established(openbgpd.ipv4()).await?;
    openbgpd.established(gobgp.ipv4()).await?;
    for (router, prefix, number) in [
        (frr, "203.0.113.12/32", 2),
        (frr, "2001:db8::12/128", 2),
        (gobgp, "203.0.113.14/32", 4),
        (openbgpd, "203.0.113.13/32", 3),
    ] {
        wait_for(PATIENCE, &format!("{} to learn {prefix}", router.name()), || async {
            Ok(router.paths(prefix).await?.into_iter().find(|path| path.as_path == [asn(number)]))
        })
        .await?;
    }
    for (router, other, prefixes) in [
        (frr, IpAddr::from(bird.ipv6()), 2),
        (bird, frr.ipv6().into(), 0),
        (gobgp, openbgpd.ipv4().into(), 1),
        (openbgpd, gobgp.ipv4().into(), 1),
    ] {
        wait_for(PATIENCE, &format!("{:?} to count {prefixes} prefixes", router.software()), || async {
            let session = router.established(other).await?;
            ensure!(session.prefixes == prefixes, "it counts {}: {session:?}", session.prefixes);
            Ok(Some(()))
        })
        .await?;
    }
    let wrong = RouterConfig { extra: "this is a wrong line\n".to_owned(), ..listens(1) };
    for router in [frr, bird, openbgpd] {
        let outcome = router.start(wrong.clone()).await;
        ensure!(outcome.is_err(), "{:?} started with a wrong line", router.software());
    }
    Ok(())
}
