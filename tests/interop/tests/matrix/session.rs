//! Events in established sessions: route refresh, shutdown messages, graceful restart, edits, and many routes.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::num::NonZeroU8;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use futures::future::{join_all, try_join_all};
use ironlb_bgp::{Leave, Session, SessionStatus};
use ironlb_bgp_proto::{BfdUse, DownReason, HoldTime, RestartConfig, RouterId, State};
use ironlb_lab::router::{PeerSession, RoutePath};
use ironlb_lab::{Network, PATIENCE, Router, Software, wait_for};
use ironlb_model::{
    Distance, GRACEFUL_SHUTDOWN, IpFamily, Neighbor, NextHop, Prefix, RouteAttributes, RouteKey, Routes,
};

use crate::Report;
use crate::bgp::{Speakers, come_up, daemons, shows};
use crate::row::{Place, Row, name_of, session_name};

/// The index of ROUTE-REFRESH in the message counters.
const ROUTE_REFRESH: usize = 4;
/// More routes than a large cluster has, as of 2026.
const MANY: u32 = 10_000;

pub(crate) async fn all(network: &Network, report: &mut Report) -> Result<()> {
    let mut speakers = come_up(network, report).await?;
    let routers = daemons(network);
    // GoBGP 3.10 answers ROUTE-REFRESH but never sends it.
    let asking = routers.into_iter().filter(|router| router.software() != Software::GoBgp);
    for (router, outcome) in join_all(asking.map(async |router| (router, refresh(&speakers, router).await))).await {
        report.check(&format!("{} route refresh", name_of(router)), outcome);
    }
    graceful_shutdown(&speakers, &routers, report).await?;
    our_shutdown(&mut speakers, &routers, report).await?;
    let outcomes = join_all(routers.map(async |router| (router, their_shutdown(&speakers, router).await))).await;
    for (router, outcome) in outcomes {
        report.check(&format!("{} sends its shutdown message", name_of(router)), outcome);
    }
    restart(network, &mut speakers, report).await?;
    // After several ends of a session, OpenBGPD refuses the next one for a minute or more.
    edits_end_routes(&mut speakers, &routers[..3], report).await?;
    edits_keep_routes(&mut speakers, &routers[..3], report).await?;
    for router in [routers[0], routers[1]] {
        let shut_down = |session: &mut Session| session.admin_down = Some("out of service".to_owned());
        let outcome = ends_before_bfd(&mut speakers, router, shut_down).await;
        report.check(&format!("{} removes routes after adminDown with BFD", name_of(router)), outcome);
        speakers.change(Row::RestartBfd, &[router], |session| session.admin_down = None)?;

        let replace = |session: &mut Session| session.neighbor = Neighbor::Interface("missing".into());
        let outcome = ends_before_bfd(&mut speakers, router, replace).await;
        report.check(&format!("{} removes routes of a replaced session with BFD", name_of(router)), outcome);
    }
    many_routes(&speakers, [routers[0], routers[1]], report).await?;
    for router in [routers[0], routers[1]] {
        report.check(&format!("{} freezes, detected by BFD", name_of(router)), frozen_router(&speakers, router).await);
    }
    report.check("a session shows no BFD after its removal", without_bfd(&mut speakers, routers[0]).await);
    Ok(())
}

/// The router requests all routes again, and gets them.
async fn refresh(speakers: &Speakers, router: &Router) -> Result<()> {
    let (row, name) = (Row::Ipv4, session_name(router, Row::Ipv4));
    let own = row.address().to_string();
    let speaker = speakers.of(row)?;
    let before = speaker.session(&name)?;
    let protocol = bird_protocol(row);
    match router.software() {
        Software::Frr => router.run_command(&["clear", "bgp", "ipv4", "unicast", &own, "soft", "in"]).await?,
        Software::Bird => router.run_command(&["reload", "in", &protocol]).await?,
        Software::GoBgp => anyhow::bail!("GoBGP never sends ROUTE-REFRESH"),
        Software::OpenBgpd => router.run_command(&["neighbor", &own, "refresh"]).await?,
    };
    // The answer is between a begin mark and an end mark if the router supports them (RFC 7313). OpenBGPD is not
    // configured for them.
    let has_marks = before.negotiated.as_ref().is_some_and(|agreed| agreed.enhanced_route_refresh);
    ensure!(has_marks || router.software() == Software::OpenBgpd, "no marks: {before:?}");
    let marks = if has_marks { 2 } else { 0 };
    let asked = |status: &SessionStatus| {
        status.counters.received[ROUTE_REFRESH] > before.counters.received[ROUTE_REFRESH]
            && status.counters.sent[ROUTE_REFRESH] == before.counters.sent[ROUTE_REFRESH] + marks
            && status.counters.sent[1] > before.counters.sent[1]
    };
    let after = speaker.reaches(&name, "requested all routes again", PATIENCE, asked).await?;
    ensure!(after.flaps == 0 && after.state == State::Established, "{after:?}");
    for prefix in row.prefixes()? {
        shows(router, row, prefix, 1).await?;
    }
    Ok(())
}

/// The lab names the BIRD protocols by the order of the neighbors.
fn bird_protocol(row: Row) -> String {
    let before =
        Row::ALL.into_iter().filter(|other| other.is_supported_by(Software::Bird)).take_while(|other| *other != row);
    format!("n{}", before.count() + 1)
}

/// All routes of a session get the community GRACEFUL_SHUTDOWN (RFC 8326), and lose it again. The session stays up.
async fn graceful_shutdown(speakers: &Speakers, routers: &[&Router], report: &mut Report) -> Result<()> {
    let row = Row::Internal;
    for is_leaving in [true, false] {
        let mut routes = row.routes()?;
        if is_leaving {
            for attributes in routes.values_mut().map(Arc::make_mut) {
                attributes.communities.insert(GRACEFUL_SHUTDOWN);
                attributes.local_pref = Some(0);
            }
        }
        for router in routers {
            speakers.of(row)?.advertise(&session_name(router, row), routes.clone());
        }
        let outcomes = join_all(
            routers.iter().map(async |router| (*router, has_graceful_shutdown(router, row, is_leaving).await)),
        );
        for (router, outcome) in outcomes.await {
            let outcome = outcome.and_then(|()| {
                let flaps = speakers.of(row)?.session(&session_name(router, row))?.flaps;
                ensure!(flaps == 0, "{flaps} flaps");
                Ok(())
            });
            let what = if is_leaving { "GRACEFUL_SHUTDOWN" } else { "GRACEFUL_SHUTDOWN removed" };
            report.check(&format!("{} {what}", name_of(router)), outcome);
        }
    }
    Ok(())
}

async fn has_graceful_shutdown(router: &Router, row: Row, is_leaving: bool) -> Result<()> {
    for prefix in row.prefixes()? {
        let text = prefix.to_string();
        wait_for(PATIENCE, &format!("{} to show GRACEFUL_SHUTDOWN of {text}", name_of(router)), || async {
            let all = router.paths(&text).await?;
            let ours = all.iter().find(|path| path.peer == Some(row.address())).with_context(|| format!("{all:?}"))?;
            let wanted = if is_leaving { 0 } else { crate::row::LOCAL_PREF };
            let is_marked = ours.communities.iter().any(|community| community == "65535:0");
            ensure!(is_marked == is_leaving && ours.local_pref == Some(wanted), "{ours:?}");
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

/// We shut a session down with a message, and the router shows it. Later the session comes up again.
async fn our_shutdown(speakers: &mut Speakers, routers: &[&Router], report: &mut Report) -> Result<()> {
    const MESSAGE: &str = "rack 7 moves until noon";
    let row = Row::Md5;
    speakers.change(row, routers, |session| session.admin_down = Some(MESSAGE.to_owned()))?;
    let outcomes = join_all(routers.iter().map(async |router| {
        let what = format!("{} to show the message", name_of(router));
        let outcome = wait_for(PATIENCE, &what, || async {
            let session = session_of(router, row).await?;
            ensure!(!session.is_established, "established");
            let text = match router.software() {
                // GoBGP writes the message only to its log.
                Software::GoBgp => router.log("gobgpd")?,
                _ => session.details,
            };
            ensure!(text.contains(MESSAGE), "{text}");
            Ok(Some(()))
        });
        (*router, outcome.await)
    }))
    .await;
    for (router, outcome) in outcomes {
        report.check(&format!("{} shows our shutdown message", name_of(router)), outcome);
    }
    speakers.change(row, routers, |session| session.admin_down = None)
}

async fn session_of(router: &Router, row: Row) -> Result<PeerSession> {
    let all = router.sessions().await?;
    all.into_iter().find(|session| session.peer == row.address()).context("no such neighbor")
}

/// The router shuts a session down with a message, and our status has the message. Later the session comes up again.
async fn their_shutdown(speakers: &Speakers, router: &Router) -> Result<()> {
    const MESSAGE: &str = "cooling fails";
    let (row, name) = (Row::RouterPassive, session_name(router, Row::RouterPassive));
    let own = row.address().to_string();
    let protocol = bird_protocol(row);
    let at_frr = |word: &str| {
        let asn = crate::row::asn_of(router);
        format!("configure terminal\nrouter bgp {asn}\n{word}neighbor {own} shutdown")
    };
    match router.software() {
        Software::Frr => router.run_command(&[&at_frr(""), "message", MESSAGE]).await?,
        Software::Bird => router.run_command(&["disable", &protocol, &format!("\"{MESSAGE}\"")]).await?,
        Software::GoBgp => router.run_command(&["neighbor", &own, "disable", "--reason", MESSAGE]).await?,
        Software::OpenBgpd => router.run_command(&["neighbor", &own, "down", MESSAGE]).await?,
    };
    // GoBGP 3.10 accepts the message but does not send it.
    let message = if router.software() == Software::GoBgp { "Administrative Shutdown" } else { MESSAGE };
    let is_shut_down = |status: &SessionStatus| {
        let reason = status.last_down.as_ref().map_or_default(|down| down.reason.to_string());
        status.state != State::Established && reason.contains(message)
    };
    speakers.of(row)?.reaches(&name, "shut down by the router", PATIENCE, is_shut_down).await?;
    match router.software() {
        Software::Frr => router.run_command(&[&at_frr("no ")]).await?,
        Software::Bird => router.run_command(&["enable", &protocol]).await?,
        Software::GoBgp => router.run_command(&["neighbor", &own, "enable"]).await?,
        Software::OpenBgpd => router.run_command(&["neighbor", &own, "up"]).await?,
    };
    speakers.of(row)?.reaches(&name, "back", PATIENCE, |status| status.state == State::Established).await.map(drop)
}

/// Our process restarts. The routers keep our routes meanwhile and mark them as stale, until they receive the routes
/// again.
async fn restart(network: &Network, speakers: &mut Speakers, report: &mut Report) -> Result<()> {
    let routers = daemons(network);
    let mut all: Vec<(&Router, Row)> = routers.map(|router| (router, Row::Restart)).to_vec();
    all.extend(
        routers.into_iter().filter(|router| router.software().forwards()).map(|router| (router, Row::RestartBfd)),
    );
    for (router, row) in all.iter().copied() {
        // On a busy machine, BFD may have ended a session a moment ago.
        let agreed = |status: &SessionStatus| {
            let negotiated = status.negotiated.as_ref().filter(|_| status.state == State::Established);
            negotiated.and_then(|negotiated| negotiated.graceful_restart).is_some_and(|restart| restart.is_mutual)
        };
        let name = session_name(router, row);
        speakers.of(row)?.reaches(&name, "agreed on restarts", PATIENCE, agreed).await?;
    }
    speakers.leave(Row::Restart, Leave::ForRestart).await?;
    let outcomes =
        join_all(all.into_iter().map(async |(router, row)| (router, row, is_stale(router, row).await))).await;
    speakers.start(network, Place::Host2, true)?;
    for (router, row, outcome) in outcomes {
        let outcome = match outcome {
            Ok(()) => is_fresh(speakers, router, row).await,
            error => error,
        };
        let with_bfd = if row == Row::RestartBfd { ", with BFD" } else { "" };
        report.check(&format!("{} keeps routes during our restart{with_bfd}", name_of(router)), outcome);
    }
    Ok(())
}

type Edit = fn(&mut Session);

/// The routers keep our routes after edits that need a new session, until that session has replaced them.
async fn edits_keep_routes(speakers: &mut Speakers, routers: &[&Router], report: &mut Report) -> Result<()> {
    let row = Row::Restart;
    let edits: [(&str, Edit); 3] = [
        // The later edits run without the N bit, which makes some routers keep the routes after a Cease.
        ("restart time and N bit", |session| session.config.graceful_restart = RestartConfig::new(31, false)),
        ("router ID and ADD-PATH", |session| {
            session.config.router_id = RouterId::new(Ipv4Addr::new(10, 9, 9, 9)).unwrap_or(session.config.router_id);
            session.config.families.values_mut().for_each(|family| family.add_path = NonZeroU8::new(2));
        }),
        ("TTL and password", |session| (session.distance, session.password) = (Distance::Ttl(3), Some("new".into()))),
    ];
    for (what, edit) in edits {
        let before = edit_and_stay_down(speakers, routers, edit).await?;
        let marked = join_all(routers.iter().map(|router| is_stale(router, row))).await;
        speakers.change(row, routers, |session| (session.config.passive, session.password) = (false, None))?;
        let stay = routers.iter().zip(&before).map(|(router, before)| routes_stay(speakers, router, row, before));
        for ((router, marked), stayed) in routers.iter().zip(marked).zip(join_all(stay).await) {
            report.check(&format!("{} keeps routes after an edit of {what}", name_of(router)), marked.and(stayed));
        }
    }
    speakers.listen(row, true)?;

    // Here nothing delays the next session.
    let row = Row::RestartBfd;
    let edits: [(&str, Edit); 2] = [
        ("a new hold time", |session| session.config.timing.hold = HoldTime::new(8).unwrap_or(HoldTime::DEFAULT)),
        ("turning off BFD", |session| (session.bfd, session.config.bfd) = (None, BfdUse::Off)),
    ];
    for router in routers.iter().filter(|router| row.is_supported_by(router.software())) {
        for (what, edit) in edits {
            let before = is_settled(speakers, router, row).await?;
            speakers.change(row, &[router], edit)?;
            let outcome = routes_stay(speakers, router, row, &before).await;
            report.check(&format!("{} with BFD keeps routes after {what}", name_of(router)), outcome);
        }
        restore(speakers, &[router], row)?;
    }
    Ok(())
}

/// The routers remove our routes at once after edits after which no session would replace them.
async fn edits_end_routes(speakers: &mut Speakers, routers: &[&Router], report: &mut Report) -> Result<()> {
    // Routers with RFC 8538 remove the routes only after a hard reset.
    let row = Row::Restart;
    for router in routers.iter().filter(|router| matches!(router.software(), Software::Frr | Software::GoBgp)) {
        let agreed = is_settled(speakers, router, row).await?.negotiated.and_then(|agreed| agreed.graceful_restart);
        ensure!(agreed.is_some_and(|restart| restart.notification), "{} does not support RFC 8538", name_of(router));
    }
    let ending: [(&str, Edit); 3] = [
        ("turning off a family", |session| _ = session.config.families.remove(&IpFamily::V6)),
        ("another source address", |session| session.source = Some(Ipv4Addr::new(192, 168, 0, 99).into())),
        ("adminDown with another edit", |session| {
            session.admin_down = Some("out of service".to_owned());
            session.config.graceful_restart = RestartConfig::new(32, true);
        }),
    ];
    for (what, edit) in ending {
        edit_and_stay_down(speakers, routers, edit).await?;
        for router in routers {
            report.check(&format!("{} removes routes after {what}", name_of(router)), is_gone(router, row).await);
        }
        restore(speakers, routers, row)?;
    }
    speakers.listen(row, true)
}

/// Edits the sessions of [`Row::Restart`], and returns their status before the edit. We neither connect nor listen
/// afterwards, because a new session would hide what the routers do with the routes of the old one.
async fn edit_and_stay_down(speakers: &mut Speakers, routers: &[&Router], edit: Edit) -> Result<Vec<SessionStatus>> {
    let row = Row::Restart;
    let before = try_join_all(routers.iter().map(|router| is_settled(speakers, router, row))).await?;
    speakers.listen(row, false)?;
    speakers.change(row, routers, |session| {
        edit(session);
        session.config.passive = true;
    })?;
    Ok(before)
}

fn restore(speakers: &mut Speakers, routers: &[&Router], row: Row) -> Result<()> {
    for router in routers {
        let original = row.session(router)?;
        speakers.change(row, &[router], |session| *session = original.clone())?;
    }
    Ok(())
}

/// Waits until the router has our routes and, in the row with BFD, until BFD is up at both ends.
async fn is_settled(speakers: &Speakers, router: &Router, row: Row) -> Result<SessionStatus> {
    let is_up = |status: &SessionStatus| {
        let has_bfd = status.bfd.as_ref().is_some_and(|bfd| bfd.remote_state == Some(ironlb_bfd_proto::State::Up));
        status.state == State::Established && (has_bfd || row != Row::RestartBfd)
    };
    let status = speakers.of(row)?.reaches(&session_name(router, row), "up", PATIENCE, is_up).await?;
    is_fresh(speakers, router, row).await?;
    Ok(status)
}

/// `change` ends the session. If BFD ended before the Cease, the router could keep our routes for the restart time.
async fn ends_before_bfd(speakers: &mut Speakers, router: &Router, change: Edit) -> Result<()> {
    let row = Row::RestartBfd;
    is_settled(speakers, router, row).await?;
    speakers.change(row, &[router], change)?;
    is_gone(router, row).await
}

async fn without_bfd(speakers: &mut Speakers, router: &Router) -> Result<()> {
    let row = Row::Bfd;
    speakers.change(row, &[router], |session| session.bfd = None)?;
    // The BFD thread reports the end a moment later, and that report must not stay in the status.
    tokio::time::sleep(Duration::from_millis(500)).await;
    speakers
        .of(row)?
        .reaches(&session_name(router, row), "without BFD", PATIENCE, |status| status.bfd.is_none())
        .await
        .map(drop)
}

/// The session `old` ends. The router shows the routes all the time, until a new one is up and has sent them again.
async fn routes_stay(speakers: &Speakers, router: &Router, row: Row, old: &SessionStatus) -> Result<()> {
    let (name, begin) = (session_name(router, row), Instant::now());
    loop {
        for prefix in row.prefixes()? {
            let all = router.paths(&prefix.to_string()).await?;
            let is_there = all.iter().any(|path| path.peer == Some(row.address()));
            ensure!(is_there, "{prefix} is gone after {:?}: {all:?}", begin.elapsed());
        }
        // A session that gets a new task has no status for a moment.
        let status = speakers.of(row)?.session(&name).ok();
        if status.as_ref().and_then(|status| status.established_at).is_some_and(|at| Some(at) != old.established_at) {
            return is_fresh(speakers, router, row).await;
        }
        ensure!(begin.elapsed() < PATIENCE, "no new session: {status:?}");
    }
}

/// The router removes the routes, and does not keep them as stale routes.
async fn is_gone(router: &Router, row: Row) -> Result<()> {
    for prefix in row.prefixes()? {
        let text = prefix.to_string();
        wait_for(PATIENCE, &format!("{} to drop {text}", name_of(router)), || async {
            let session = session_of(router, row).await?;
            let all = router.paths(&text).await?;
            let ours = all.iter().find(|path| path.peer == Some(row.address()));
            match ours {
                Some(path) if is_marked(router, &session, path) => {
                    Ok(Some(Err(anyhow!("the router keeps the route: {path:?}"))))
                }
                _ => Ok(ours.is_none().then_some(Ok(()))),
            }
        })
        .await??;
    }
    Ok(())
}

/// True if the router shows that it keeps the path during our restart. BIRD 2.0 shows that for the session.
fn is_marked(router: &Router, session: &PeerSession, path: &RoutePath) -> bool {
    match router.software() {
        Software::Bird => session.details.contains("Neighbor graceful restart active"),
        _ => path.is_stale,
    }
}

/// BFD detects the silence after 3 s. Chosen: one second more.
const LONGER_THAN_BFD: Duration = Duration::from_secs(4);

/// The router keeps our routes after the end of the session, for longer than BFD needs to detect a failure.
async fn is_stale(router: &Router, row: Row) -> Result<()> {
    let look = async |text: &str| {
        let session = session_of(router, row).await?;
        ensure!(!session.is_established, "established");
        let all = router.paths(text).await?;
        let ours = all.into_iter().find(|path| path.peer == Some(row.address()));
        anyhow::Ok(ours.map(|path| (is_marked(router, &session, &path), path, session.details)))
    };
    let prefixes: Vec<String> = row.prefixes()?.iter().map(ToString::to_string).collect();
    for text in &prefixes {
        wait_for(PATIENCE, &format!("{} to keep {text}", name_of(router)), || async {
            let Some((is_marked, path, details)) = look(text).await? else {
                return Ok(Some(Err(anyhow!("the route is gone"))));
            };
            ensure!(is_marked, "{path:?}: {details}");
            Ok(Some(Ok(())))
        })
        .await??;
    }
    let begin = Instant::now();
    while begin.elapsed() < LONGER_THAN_BFD {
        for text in &prefixes {
            ensure!(look(text).await?.is_some(), "{text} is gone after {:?}", begin.elapsed());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

async fn is_fresh(speakers: &Speakers, router: &Router, row: Row) -> Result<()> {
    let up = |status: &SessionStatus| status.state == State::Established;
    speakers.of(row)?.reaches(&session_name(router, row), "back", PATIENCE, up).await?;
    for prefix in row.prefixes()? {
        let text = prefix.to_string();
        wait_for(PATIENCE, &format!("{} to receive {text} again", name_of(router)), || async {
            let session = session_of(router, row).await?;
            let all = router.paths(&text).await?;
            let ours = all.iter().find(|path| path.peer == Some(row.address())).with_context(|| format!("{all:?}"))?;
            ensure!(!is_marked(router, &session, ours), "{ours:?}: {}", session.details);
            Ok(Some(()))
        })
        .await?;
    }
    Ok(())
}

/// 10,000 routes to each of two routers. Then all are withdrawn except the row's own routes.
async fn many_routes(speakers: &Speakers, routers: [&Router; 2], report: &mut Report) -> Result<()> {
    let row = Row::Ipv4;
    let speaker = speakers.of(row)?;
    let attributes = Arc::new(RouteAttributes::new(NextHop::Own));
    let of = |number: u32| -> Result<Prefix> { Ok(format!("{}/32", Ipv4Addr::from(0x0a00_0000 + number)).parse()?) };
    let mut routes: Routes = row.routes()?;
    let own = routes.len();
    for number in 0..MANY {
        routes.insert(RouteKey::own(of(number)?), attributes.clone());
    }
    for router in routers {
        speaker.advertise(&session_name(router, row), routes.clone());
    }
    for router in routers {
        wait_for_count(router, row, u64::from(MANY) + u64::try_from(own)?).await?;
    }
    report.row(&format!("FRR and BIRD: {MANY} routes to both"));
    for router in routers {
        speaker.advertise(&session_name(router, row), row.routes()?);
    }
    for router in routers {
        wait_for_count(router, row, u64::try_from(own)?).await?;
    }
    report.row("FRR and BIRD: withdrawn again");
    let flaps: BTreeSet<u64> = routers
        .into_iter()
        .map(|router| anyhow::Ok(speaker.session(&session_name(router, row))?.flaps))
        .collect::<Result<_>>()?;
    ensure!(flaps == BTreeSet::from([0]), "sessions went down: {flaps:?}");
    Ok(())
}

async fn wait_for_count(router: &Router, row: Row, wanted: u64) -> Result<()> {
    wait_for(PATIENCE, &format!("{} to count {wanted} routes", name_of(router)), || async {
        let session = session_of(router, row).await?;
        ensure!(session.prefixes == wanted, "{}", session.prefixes);
        Ok(Some(()))
    })
    .await
}

/// The router's programs are frozen. BFD ends its session, and sessions without BFD stay up.
async fn frozen_router(speakers: &Speakers, router: &Router) -> Result<()> {
    let (row, name) = (Row::Bfd, session_name(router, Row::Bfd));
    let speaker = speakers.of(row)?;
    let other = session_name(router, Row::Ipv4);
    let before = speaker.session(&other)?;
    let up = |status: &SessionStatus| status.state == State::Established;
    let before_freeze = speaker.reaches(&name, "up", PATIENCE, up).await?;
    router.freeze()?;
    let down = speaker.reaches(&name, "down", PATIENCE, |status| status.flaps > before_freeze.flaps).await;
    router.thaw()?;
    let reason = down?.last_down.map(|down| down.reason);
    ensure!(reason == Some(DownReason::BfdDown), "another reason ended the session: {reason:?}");
    speaker.reaches(&name, "back", PATIENCE, up).await?;
    let after = speaker.session(&other)?;
    ensure!(after.flaps == before.flaps && up(&after), "a session without BFD went down, too: {after:?}");
    Ok(())
}
