//! What tasks share: locks, and the signal that wakes a loop after a change.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::{Notify, watch};

/// No caller panics while it holds a lock. So the contents are complete even if the lock is poisoned.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Wakes the receivers only if `value` differs from the current value.
pub fn send_if_changed<T: PartialEq>(sender: &watch::Sender<T>, value: T) {
    sender.send_if_modified(|current| {
        let has_changed = *current != value;
        *current = value;
        has_changed
    });
}

/// Wakes one loop. The signal carries no data, and ten signals wake the loop once. So a lost or repeated watch event
/// does no harm. Clones are the same signal.
#[derive(Debug, Clone, Default)]
pub struct Signal(Arc<Notify>);

impl Signal {
    /// Wakes the loop. If the loop is busy, it runs once more.
    pub fn raise(&self) {
        self.0.notify_one();
    }

    /// Waits for the signal. Cancel-safe: the next wait gets a signal that this wait did not return.
    pub async fn raised(&self) {
        self.0.notified().await;
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    async fn is_raised(signal: &Signal) -> bool {
        tokio::time::timeout(Duration::from_millis(1), signal.raised()).await.is_ok()
    }

    #[tokio::test(start_paused = true)]
    async fn raises_merge_and_wait_for_the_loop() {
        let signal = Signal::default();
        assert!(!is_raised(&signal).await);
        for _ in 0..10 {
            signal.clone().raise();
        }
        assert!(is_raised(&signal).await);
        assert!(!is_raised(&signal).await);
    }
}
