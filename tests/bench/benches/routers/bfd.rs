//! Fifty BFD sessions with 3 x 50 ms: their CPU cost, and the time until they notice a cut cable.

use std::num::NonZeroU8;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use ironlb_bench::{figure, row};
use ironlb_bfd_proto::{Config, Interval};
use ironlb_bgp_proto::BfdState;
use ironlb_interop::{Watcher, pair, processor_time};
use ironlb_lab::netns::SWITCH;
use ironlb_lab::{Netns, Network};

const SESSIONS: u8 = 50;
/// How often the cable is cut. Each session counts each time.
const CUTS: u32 = 10;
/// How long the CPU cost is measured.
const MEASURING_TIME: Duration = Duration::from_secs(5);
const PATIENCE: Duration = Duration::from_secs(30);
/// A session is down after three intervals of 50 ms without a packet. The last packet came up to one interval before
/// the cut.
const MEDIAN_LIMIT: Duration = Duration::from_millis(150);
/// The limit with both cores busy. The switch and the threads need a few milliseconds more. Chosen.
const P99_LIMIT: Duration = Duration::from_millis(175);
/// Chosen: the detection time and one more interval. `docs/performance.md` has the measured time.
const WORST_LIMIT: Duration = Duration::from_millis(200);

pub(crate) async fn fifty(network: &Network) -> Result<bool> {
    let interval = Interval::from_millis(50).context("an interval of 0")?;
    let config = Config::single_hop(interval, NonZeroU8::new(3).context("a multiplier of 0")?);
    let [one, other] = pair(network, [2, 3], SESSIONS, &config).await?;
    up(&one).await?;
    up(&other).await?;
    let before = (processor_time()?, downs(&one));
    let begun = Instant::now();
    tokio::time::sleep(MEASURING_TIME).await;
    let used = processor_time()?.saturating_sub(before.0).as_secs_f64() / begun.elapsed().as_secs_f64();
    // This process has both ends.
    figure("BFD, 50 sessions x 50 ms", &format!("{:.1} % of a core", 100.0 * used / 2.0));
    let flaps = downs(&one) - before.1;
    let mut passed =
        row("BFD, 50 sessions x 3 x 50 ms: sessions that went down without a cut", &flaps.to_string(), "0", flaps == 0);

    let switch = Netns::named(SWITCH);
    let mut times = Vec::new();
    for _ in 0..CUTS {
        let begun = Instant::now();
        switch.exec(&["ip", "link", "set", "n3", "down"]).await?;
        // The start of the program takes far longer than its end, and depends on the machine.
        let cut_at = Instant::now();
        for session in names() {
            let down = one.reaches(&session, "down", PATIENCE, |seen| seen.bfd == BfdState::Down).await?;
            // The session went down before the cut: a flap.
            ensure!(down.at > begun, "{session} was down before the cut");
            times.push(down.at.duration_since(cut_at));
        }
        switch.exec(&["ip", "link", "set", "n3", "up"]).await?;
        up(&one).await?;
        up(&other).await?;
    }
    times.sort_unstable();
    let at = |share: usize| times.get(times.len() * share / 100).or(times.last()).copied().unwrap_or_default();
    let (least, worst) = (at(0), at(100));
    println!("  {} cases: least {least:.0?}", times.len());
    for (what, time, limit) in
        [("median", at(50), MEDIAN_LIMIT), ("99 of 100", at(99), P99_LIMIT), ("worst", worst, WORST_LIMIT)]
    {
        let what = format!("BFD 3 x 50 ms, {} cases: from the cut to down, {what}", times.len());
        passed &= row(&what, &format!("{time:.1?}"), &format!("{limit:.0?}"), time <= limit);
    }
    Ok(passed)
}

fn names() -> impl Iterator<Item = String> {
    (1..=SESSIONS).map(|number| number.to_string())
}

/// Waits until every session is up with its final intervals.
async fn up(watcher: &Watcher) -> Result<()> {
    for session in names() {
        let is_quick = |seen: &ironlb_interop::Seen| {
            seen.bfd == BfdState::Up && seen.status.detection_time == Some(Duration::from_millis(150))
        };
        watcher.reaches(&session, "up", PATIENCE, is_quick).await?;
    }
    Ok(())
}

/// Number of sessions that went down so far.
fn downs(watcher: &Watcher) -> u64 {
    names().filter_map(|session| Some(watcher.seen(&session).last()?.status.downs)).sum()
}
