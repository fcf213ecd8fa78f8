//! A timer of the kernel, for a loop with frequent deadlines. Tokio's timer wheel wakes its thread twice for each.

use std::io;
use std::os::fd::AsFd as _;

use ironlb_model::Timestamp;
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use tokio::net::unix::pipe::Receiver;

use crate::clock::{now, sleep_until};

/// Use it only in the runtime in which it was created.
#[derive(Debug)]
pub struct Timer {
    timer: TimerFd,
    /// The same timer, registered with tokio. Unlike `AsyncFd`, this type needs no unsafe code.
    readiness: Receiver,
    armed_for: Option<Timestamp>,
}

impl Timer {
    /// # Errors
    /// The process has too many open files.
    pub fn new() -> io::Result<Self> {
        let timer = TimerFd::new(ClockId::CLOCK_BOOTTIME, TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC)?;
        let readiness = Receiver::from_owned_fd_unchecked(timer.as_fd().try_clone_to_owned()?)?;
        Ok(Self { timer, readiness, armed_for: None })
    }

    /// As [`sleep_until`], but the time goes on while the machine is suspended. Cancel safe.
    pub async fn sleep_until(&mut self, at: Option<Timestamp>) {
        if let Some(at) = at.filter(|at| *at > now())
            && self.wait_for_kernel(at).await.is_ok()
        {
            return;
        }
        // A time in the past needs no system call.
        sleep_until(at).await;
    }

    async fn wait_for_kernel(&mut self, at: Timestamp) -> io::Result<()> {
        if self.armed_for != Some(at) {
            let time = TimeSpec::from_duration(at.since(Timestamp::ZERO));
            self.timer.set(Expiration::OneShot(time), TimerSetTimeFlags::TFD_TIMER_ABSTIME)?;
            self.armed_for = Some(at);
        }
        // An earlier deadline may have left the timer readable, so the clock decides.
        while now() < at {
            self.readiness.readable().await?;
            // This only clears the readiness. No read is needed, because `set` resets the count of expirations.
            let _ = self.readiness.try_io(|| Err::<(), _>(io::ErrorKind::WouldBlock.into()));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn wait_ends_at_its_own_deadline_and_never_at_an_earlier_one() {
        let mut timer = Timer::new().unwrap();
        for abandoned in [Duration::from_millis(1), Duration::from_hours(1)] {
            timer.sleep_until(Some(now() + abandoned)).now_or_never();
            tokio::time::sleep(Duration::from_millis(5)).await;
            let at = now() + Duration::from_millis(30);

            tokio::time::timeout(Duration::from_mins(1), timer.sleep_until(Some(at))).await.unwrap();

            assert!(now() >= at);
        }
        assert_eq!(timer.sleep_until(Some(now())).now_or_never(), Some(()));
        assert_eq!(timer.sleep_until(None).now_or_never(), None);
    }
}
