//! The wanted state of each thread. A late thread reads only the newest state.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use ironlb_host::thread::Waker;
use ironlb_model::Timestamp;
use tokio::sync::watch;

/// The time from which no vip is answered. Threads read it for each frame.
#[derive(Debug)]
pub(crate) struct Fence(AtomicU64);

impl Fence {
    /// No limit: 584 years after boot.
    const NONE: u64 = u64::MAX;

    pub(crate) fn new(until: Option<Timestamp>) -> Self {
        let fence = Self(AtomicU64::new(Self::NONE));
        fence.set(until);
        fence
    }

    /// Returns the limit before.
    pub(crate) fn set(&self, until: Option<Timestamp>) -> Option<Timestamp> {
        Self::limit(self.0.swap(until.map_or(Self::NONE, Timestamp::as_nanos), Ordering::SeqCst))
    }

    pub(crate) fn read(&self) -> Option<Timestamp> {
        Self::limit(self.0.load(Ordering::SeqCst))
    }

    fn limit(nanos: u64) -> Option<Timestamp> {
        (nanos != Self::NONE).then(|| Timestamp::from_nanos(nanos))
    }
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Wanted {
    /// Grows with each change. The thread reports which generation it has applied.
    pub(crate) generation: u64,
    pub(crate) vips: BTreeSet<IpAddr>,
    /// Vips that need gratuitous ARP or an unsolicited Neighbor Advertisement. The thread takes them.
    pub(crate) again: BTreeSet<IpAddr>,
    /// Vips to announce once. The thread takes them.
    pub(crate) defended: BTreeSet<IpAddr>,
    /// The gateways on the LAN of the interface.
    pub(crate) gateways: BTreeSet<IpAddr>,
    pub(crate) stop: bool,
}

#[derive(Debug)]
pub(crate) struct Mailbox {
    wanted: Mutex<Wanted>,
    /// The vip to refresh, and the round. It is no part of `wanted`, because each change of that copies all vips.
    refresh: Mutex<Option<(IpAddr, usize)>>,
    pub(crate) waker: Waker,
}

impl Mailbox {
    pub(crate) fn new(waker: Waker) -> Self {
        Self { wanted: Mutex::new(Wanted::default()), refresh: Mutex::new(None), waker }
    }

    /// Returns the generation of this change.
    pub(crate) fn change(&self, change: impl FnOnce(&mut Wanted)) -> u64 {
        let generation = {
            let mut wanted = lock(&self.wanted);
            change(&mut wanted);
            wanted.generation += 1;
            wanted.generation
        };
        self.waker.wake();
        generation
    }

    pub(crate) fn take_newer_than(&self, applied: u64) -> Option<Wanted> {
        let mut wanted = lock(&self.wanted);
        if wanted.generation <= applied {
            return None;
        }

        let again = std::mem::take(&mut wanted.again);
        let defended = std::mem::take(&mut wanted.defended);
        Some(Wanted { again, defended, ..wanted.clone() })
    }

    /// Replaces a refresh that still waits, so that a late thread sends no burst.
    pub(crate) fn set_refresh(&self, vip: IpAddr, round: usize) {
        *lock(&self.refresh) = Some((vip, round));
        self.waker.wake();
    }

    pub(crate) fn take_refresh(&self) -> Option<(IpAddr, usize)> {
        lock(&self.refresh).take()
    }

    pub(crate) fn vips(&self) -> BTreeSet<IpAddr> {
        let wanted = lock(&self.wanted);
        wanted.vips.clone()
    }
}

/// Waits until the thread has applied this generation, or has ended.
pub(crate) async fn wait_until_applied(progress: &mut watch::Receiver<u64>, generation: u64) {
    let _ = progress.wait_for(|applied| *applied >= generation).await;
}

/// Values behind a poisoned lock are complete: each is written in one step.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_limit_differs_from_every_limit() {
        let fence = Fence::new(None);
        assert_eq!(fence.read(), None);
        for until in [Some(Timestamp::ZERO), Some(Timestamp::from_millis(7)), None] {
            fence.set(until);
            assert_eq!(fence.read(), until);
        }
    }

    #[test]
    fn late_reader_finds_only_the_newest_state() {
        let mailbox = Mailbox::new(Waker::new().unwrap());
        assert!(mailbox.take_newer_than(0).is_none());
        mailbox.change(|wanted| wanted.vips = ["10.0.0.1".parse().unwrap()].into());
        let second = mailbox.change(|wanted| wanted.vips = ["10.0.0.2".parse().unwrap()].into());
        let wanted = mailbox.take_newer_than(0).unwrap();
        assert_eq!(wanted.generation, second);
        assert_eq!(wanted.vips, ["10.0.0.2".parse().unwrap()].into());
        assert!(mailbox.take_newer_than(second).is_none());
    }
}
