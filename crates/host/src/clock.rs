//! The clocks: one for deadlines, one for dates, one for the CPU time of a thread.

use std::sync::LazyLock;
use std::time::Duration;

use ironlb_model::{Timestamp, WallTime};
use nix::time::{ClockId, clock_gettime};
use tokio::time::{Instant, Interval, MissedTickBehavior, interval_at};

#[cfg(target_os = "linux")]
const SINCE_BOOT: ClockId = ClockId::CLOCK_BOOTTIME;
/// On macOS, this clock continues while the machine sleeps.
#[cfg(not(target_os = "linux"))]
const SINCE_BOOT: ClockId = ClockId::CLOCK_MONOTONIC;

/// The time since the machine started (`CLOCK_BOOTTIME`). It continues while the machine is suspended, so a suspended
/// node finds its deadlines expired.
#[must_use]
pub fn now() -> Timestamp {
    // The call fails only for an unknown clock, and Linux has had this one since 2.6.39. The largest value is the safe
    // answer: all deadlines are over.
    clock_gettime(SINCE_BOOT).map_or(Timestamp::from_nanos(u64::MAX), |time| Timestamp::ZERO + Duration::from(time))
}

/// The time in seconds since 1970, for objects.
#[must_use]
pub fn wall_time() -> WallTime {
    WallTime(jiff::Timestamp::now().as_second())
}

/// The time from 1970 to the moment at which [`now`] was zero.
#[must_use]
pub fn boot_time() -> Duration {
    let wall = clock_gettime(ClockId::CLOCK_REALTIME).map_or(Duration::ZERO, Duration::from);
    wall.saturating_sub(now().since(Timestamp::ZERO))
}

/// The CPU time that the calling thread has used.
#[must_use]
pub fn thread_cpu_time() -> Duration {
    // Fails only for an unknown clock, and Linux has had this one since 2.6.12.
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

/// Waits until `at`. If `at` is `None`, the wait never ends. Cancel-safe.
///
/// A time in the past is ready at once, so a busy branch of a `select!` cannot starve it. Such a wait yields only when
/// the task has used up its budget. A loop with slow steps must yield by itself.
///
/// Tokio's clock stops while the machine is suspended, so the wait may end late, but never early. Do not use this
/// function for a deadline that protects other nodes.
pub async fn sleep_until(at: Option<Timestamp>) {
    match at {
        // Tokio's timer for a length of zero is pending at its first poll.
        Some(at) if at <= now() => tokio::task::coop::consume_budget().await,
        Some(at) => tokio::time::sleep(at.since(now())).await,
        None => std::future::pending().await,
    }
}

/// The origin of this process's periodic work. The first call sets it, during the start.
///
/// An idle process spends most of its CPU time on waking up, so its timers fire together. Each process has its own
/// origin, because the speakers of a cluster must not all call the API server at the same moment.
#[must_use]
pub fn started() -> Timestamp {
    static STARTED: LazyLock<Timestamp> = LazyLock::new(now);
    *STARTED
}

/// When work with this period is due again. That is at most one period from now. See [`started`].
#[must_use]
pub fn next_tick(period: Duration) -> Timestamp {
    let started = started();
    now().next_tick(started, period)
}

/// Fires at each [`next_tick`], and does not repeat the ticks that a slow caller has missed.
///
/// # Panics
/// `period` is zero.
#[must_use]
pub fn ticks(period: Duration) -> Interval {
    let first = next_tick(period).since(now());
    let mut ticks = interval_at(Instant::now() + first, period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_goes_forward() {
        let before = now();
        assert!(now() >= before && before > Timestamp::ZERO);
        // 2026-01-01: a machine without a clock would show 1970.
        assert!(wall_time() > WallTime(1_767_225_600));
    }

    #[tokio::test]
    async fn a_time_in_the_past_is_ready_at_once() {
        assert_eq!(futures::FutureExt::now_or_never(sleep_until(Some(now()))), Some(()));
    }

    #[tokio::test]
    async fn a_loop_that_is_always_late_lets_other_tasks_run() {
        let other = tokio::spawn(async {});
        for _ in 0..1000 {
            sleep_until(Some(Timestamp::ZERO)).await;
        }
        assert!(other.is_finished());
    }
}
