//! 100,000 routes to one BIRD, from our driver, from GoBGP and from another BIRD: the time from the start of the TCP
//! connection until the router has all routes, and the sender's CPU time and memory.

use std::fs;
use std::net::IpAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ironlb_bench::{figure, row};
use ironlb_lab::router::PeerSession;
use ironlb_lab::{Neighbor, Network, Router, RouterConfig, usage};

use crate::sender::{ASN, Sender};
use crate::{ROUTES, mrt, prefixes};

/// Time limit for each step. Chosen: longer than any step takes on a busy machine.
const PATIENCE: Duration = Duration::from_secs(60);
/// Time between two checks of the router. A check needs a fifth of a millisecond of its CPU time.
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// Number of routes that are repeated at the end of GoBGP's file: more than its command loses there.
const REPEATED: u32 = 5_000;
/// Number of runs. The shortest time of each sender counts, because other programs can only add time.
const ROUNDS: u32 = 5;

/// Memory in MiB that 10,000 routes may add to one session. Chosen: a twentieth of the speaker's limit for as many
/// Services.
const MEMORY_LIMIT: f64 = 3.0;

/// The limit for the time. Chosen: far above the usual time, so it catches a sender that waits. A ratio would fail by
/// chance, because the time of each sender varies by a factor of two.
const TIME_LIMIT: Duration = Duration::from_secs(2);

/// The cost of one sender.
#[derive(Debug, Clone, Copy)]
struct Cost {
    time: Duration,
    /// The mean of all runs, because the kernel counts it in steps of 10 ms.
    cpu_time: Duration,
    memory: f64,
}

/// The limits of the ratios of ironlb's cost to that of another sender.
struct Limits {
    cpu_time: f64,
    memory: f64,
}

/// Chosen: ironlb should need much less than GoBGP. If BIRD needs much less than ironlb, ironlb probably has a fault.
const AGAINST_GOBGP: Limits = Limits { cpu_time: 0.5, memory: 0.5 };
const AGAINST_BIRD: Limits = Limits { cpu_time: 2.0, memory: 2.0 };

pub(crate) async fn compare(network: &Network) -> Result<bool> {
    let [receiver, gobgp, bird] = [1, 2, 3].map(|number| network.router(number));
    let own = IpAddr::from([192, 168, 0, 1]);
    let mut passed = true;

    // Our memory without routes, and with them.
    let mut sender = Sender::start(&network.host(1), receiver.ipv4())?;
    sender.advertise(0)?;
    restart(receiver, own).await?;
    connect(receiver).await?;
    let before = usage::memory(sender.id())?.now;
    sender.advertise(ROUTES)?;
    counted(receiver).await?;
    let added = (usage::memory(sender.id())?.now - before) / (f64::from(ROUTES) / 10_000.0);
    let measured = format!("{added:.2} MiB");
    passed &= row(
        "BGP: memory for 10,000 routes to one peer",
        &measured,
        &format!("{MEMORY_LIMIT} MiB"),
        added <= MEMORY_LIMIT,
    );

    let neighbor = || Neighbor { hold_time: 90, ..Neighbor::new(receiver.ipv4(), ASN[1]) };
    gobgp.start(RouterConfig::new(ASN[0]).neighbor(neighbor())).await?;
    let file = std::path::Path::new("/run/lab/routes.mrt");
    // GoBGP 3.10's command ends before it has loaded the last hundreds of routes (measured). So the file ends with
    // routes that GoBGP already has.
    let all = prefixes(ROUTES).chain(prefixes(REPEATED));
    fs::write(file, mrt::dump(all, 65099, gobgp.ipv4())?)?;
    gobgp.run_command(&["mrt", "inject", "global", &file.display().to_string()]).await?;
    let own_routes = prefixes(ROUTES).map(|address| format!("{address}/32"));
    let config = own_routes.fold(RouterConfig::new(ASN[0]), |config, prefix| config.originate(&prefix));
    bird.start(config.neighbor(neighbor())).await?;

    let ironlb = cost(receiver, own, sender.id()).await.context("ironlb")?;
    let measured = format!("{:.0?}", ironlb.time);
    passed &= row("100,000 routes to BIRD: time", &measured, &format!("{TIME_LIMIT:?}"), ironlb.time <= TIME_LIMIT);
    let other = cost(receiver, gobgp.ipv4().into(), gobgp.process_of("gobgpd")?).await.context("GoBGP")?;
    passed &= rows(ironlb, "GoBGP", other, &AGAINST_GOBGP);
    let other = cost(receiver, bird.ipv4().into(), bird.process_of("bird")?).await.context("BIRD")?;
    passed &= rows(ironlb, "BIRD", other, &AGAINST_BIRD);
    for router in [receiver, gobgp, bird] {
        router.stop().await?;
    }
    Ok(passed)
}

/// Prints the comparison with another sender. False if a ratio exceeds its limit.
fn rows(ironlb: Cost, name: &str, other: Cost, limits: &Limits) -> bool {
    let ratio_row = |what: &str, ratio: f64, both: String, limit: f64| {
        let label = format!("100,000 routes to BIRD: {what} compared with {name}");
        row(&label, &format!("{ratio:.2} x ({both})"), &format!("{limit} x"), ratio <= limit)
    };
    figure(&format!("100,000 routes to BIRD: time of {name}"), &format!("{:.1?}", other.time));

    let both = format!("{:.0?} against {:.1?}", ironlb.cpu_time, other.cpu_time);
    let is_fast = ratio_row("CPU time", ironlb.cpu_time.div_duration_f64(other.cpu_time), both, limits.cpu_time);
    let both = format!("{:.0} against {:.0} MiB", ironlb.memory, other.memory);
    ratio_row("memory", ironlb.memory / other.memory, both, limits.memory) && is_fast
}

/// Measures several times how long an empty BIRD needs to get all routes from this sender.
async fn cost(receiver: &Router, sender: IpAddr, process: u32) -> Result<Cost> {
    let (mut times, mut cpu_times) = (Vec::new(), Vec::new());
    for _ in 0..ROUNDS {
        restart(receiver, sender).await?;
        let before = usage::cpu_time(process)?;
        let begun = connect(receiver).await?;
        times.push(counted(receiver).await?.duration_since(begun));
        cpu_times.push(usage::cpu_time(process)? - before);
    }
    let memory = usage::memory(process)?.now;
    println!("  100,000 routes from {sender}: {times:.0?}, CPU time {cpu_times:.0?}, {memory:.0} MiB");
    let cpu_time = cpu_times.into_iter().sum::<Duration>() / ROUNDS;
    Ok(Cost { time: times.into_iter().min().context("a round")?, cpu_time, memory })
}

/// Restarts the router with one disabled neighbor. It does not write routes to the kernel, because this would be
/// measured, too.
async fn restart(receiver: &Router, sender: IpAddr) -> Result<()> {
    let neighbor = Neighbor { hold_time: 90, extra: "disabled;".to_owned(), ..Neighbor::new(sender, ASN[0]) };
    receiver.start(RouterConfig::new(ASN[1]).neighbor(neighbor)).await?;
    receiver.run_command(&["disable", "kernel_ipv4"]).await.map(drop)
}

/// Enables the neighbor and waits for its session. Returns the last time at which the router had no TCP connection.
///
/// The start of the session would be too late, because a sender can prepare its routes before the router gets its
/// KEEPALIVE.
async fn connect(receiver: &Router) -> Result<Instant> {
    let mut last = Instant::now();
    receiver.run_command(&["enable", "n1"]).await?;
    poll_session(receiver, "a session", |session, now| {
        // RFC 4271 section 8.2.2.
        if !matches!(session.state.as_str(), "OpenSent" | "OpenConfirm" | "Established") {
            last = now;
        }
        session.is_established
    })
    .await?;
    Ok(last)
}

/// The time at which the router had all routes.
async fn counted(receiver: &Router) -> Result<Instant> {
    poll_session(receiver, "all routes", |session, _| session.prefixes == u64::from(ROUTES)).await
}

/// Checks the session until `is_so` is true, and returns the time.
async fn poll_session(
    receiver: &Router,
    what: &str,
    mut is_so: impl FnMut(&PeerSession, Instant) -> bool,
) -> Result<Instant> {
    let begun = Instant::now();
    loop {
        let asked = Instant::now();
        let sessions = receiver.sessions().await?;
        let session = sessions.first().context("BIRD shows no session")?;
        if is_so(session, asked) {
            return Ok(Instant::now());
        }
        ensure!(begun.elapsed() < PATIENCE, "waited for {what}: {}", session.details);
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
