//! Measures functions and prints the results.

use std::hint::black_box;
use std::time::{Duration, Instant};

use crate::table::row;

/// Runs `decide` several times and prints median, best and worst. True if the median is within the limit.
///
/// It measures the CPU time of this thread, because other programs on the machine must not count.
pub fn report<T>(what: &str, runs: usize, limit: Duration, decide: impl FnMut() -> T) -> bool {
    let times = times(runs, decide);
    let (best, median, worst) = (times[0], times[times.len() / 2], times[times.len() - 1]);
    let measured = format!("{median:.1?} ({best:.1?} to {worst:.1?})");
    row(what, &measured, &format!("{limit:.0?}"), median <= limit)
}

/// Runs both functions several times and compares their best times. True if the ratio is within the limit. The best
/// times count, because other programs on the machine can only add time.
pub fn compare<T>(
    what: &str,
    runs: usize,
    limit: f64,
    mut decide: impl FnMut() -> T,
    mut reference: impl FnMut() -> T,
) -> bool {
    // Alternating, so that a slow phase of the machine affects both.
    let rounds = (0..runs.max(1)).map(|_| (times(1, &mut decide)[0], times(1, &mut reference)[0]));
    let (one, other) = rounds.reduce(|best, round| (best.0.min(round.0), best.1.min(round.1))).unwrap_or_default();
    let ratio = one.as_secs_f64() / other.as_secs_f64();
    row(what, &format!("{ratio:.2} x ({one:.1?} against {other:.1?})"), &format!("{limit} x"), ratio <= limit)
}

/// The time of each run, sorted.
fn times<T>(runs: usize, mut decide: impl FnMut() -> T) -> Vec<Duration> {
    let mut times: Vec<Duration> = (0..runs.max(1))
        .map(|_| {
            let begun = Start::now();
            black_box(decide());
            begun.elapsed()
        })
        .collect();
    times.sort_unstable();
    times
}

/// A start time: the CPU time of this thread, or the clock if the kernel does not provide it.
enum Start {
    OnProcessor(Duration),
    Clock(Instant),
}

impl Start {
    fn now() -> Self {
        on_processor().map_or_else(|| Self::Clock(Instant::now()), Self::OnProcessor)
    }

    fn elapsed(&self) -> Duration {
        match self {
            Self::OnProcessor(begun) => on_processor().unwrap_or(*begun).saturating_sub(*begun),
            Self::Clock(begun) => begun.elapsed(),
        }
    }
}

/// The first number in `schedstat` is the CPU time in nanoseconds.
fn on_processor() -> Option<Duration> {
    // The kernel updates the number when the thread is switched, and `yield_now` causes a switch.
    std::thread::yield_now();
    let text = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    text.split_whitespace().next()?.parse().ok().map(Duration::from_nanos)
}
