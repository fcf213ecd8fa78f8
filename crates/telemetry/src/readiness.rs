//! Readiness of the process: named gates that must all be open.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::watch;

/// A process without gates is not ready. Clones share one state.
#[derive(Debug, Clone)]
pub struct Readiness {
    gates: Arc<watch::Sender<BTreeMap<&'static str, bool>>>,
}

impl Default for Readiness {
    fn default() -> Self {
        Self::new()
    }
}

impl Readiness {
    #[must_use]
    pub fn new() -> Self {
        Self { gates: Arc::new(watch::Sender::new(BTreeMap::new())) }
    }

    /// Adds a closed gate. Make all gates before the first probe. Use each name once: a second gate with the same name
    /// closes the first.
    #[must_use]
    pub fn gate(&self, name: &'static str) -> Gate {
        let gate = Gate { name, gates: Arc::clone(&self.gates) };
        gate.set(false);
        gate
    }

    /// True if there is a gate and all gates are open.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        is_ready(&self.gates.borrow())
    }

    /// The closed gates, sorted by name.
    #[must_use]
    pub fn closed_gates(&self) -> Vec<&'static str> {
        self.gates.borrow().iter().filter(|(_, open)| !**open).map(|(name, _)| *name).collect()
    }

    /// Waits until the process is ready. Cancel-safe.
    pub async fn ready(&self) {
        // The sender lives as long as `self`, so the wait cannot fail.
        let _ = self.gates.subscribe().wait_for(is_ready).await;
    }
}

fn is_ready(gates: &BTreeMap<&'static str, bool>) -> bool {
    !gates.is_empty() && gates.values().all(|open| *open)
}

/// A gate closes when it is dropped: a loop that has ended is not ready.
#[derive(Debug)]
pub struct Gate {
    name: &'static str,
    gates: Arc<watch::Sender<BTreeMap<&'static str, bool>>>,
}

impl Gate {
    pub fn open(&self) {
        self.set(true);
    }

    pub fn close(&self) {
        self.set(false);
    }

    fn set(&self, open: bool) {
        self.gates.send_if_modified(|gates| gates.insert(self.name, open) != Some(open));
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        self.close();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_gate_must_be_open() {
        let readiness = Readiness::new();
        assert!(!readiness.is_ready(), "without a gate");
        let store = readiness.gate("store");
        let socket = readiness.gate("socket");
        assert_eq!(readiness.closed_gates(), ["socket", "store"]);
        store.open();
        assert!(!readiness.is_ready());
        socket.open();
        assert!(readiness.is_ready() && readiness.closed_gates().is_empty());
        store.close();
        assert_eq!(readiness.closed_gates(), ["store"]);
        store.open();
        drop(socket);
        assert_eq!(readiness.closed_gates(), ["socket"], "its owner is gone");
    }

    #[tokio::test]
    async fn waiting_ends_when_the_last_gate_opens() {
        let readiness = Readiness::new();
        let (a, b) = (readiness.gate("a"), readiness.gate("b"));
        a.open();
        let mut waiting = tokio_test::task::spawn(readiness.ready());
        tokio_test::assert_pending!(waiting.poll());
        b.open();
        assert!(waiting.is_woken());
        tokio_test::assert_ready!(waiting.poll());
    }
}
