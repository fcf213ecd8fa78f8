//! Readiness of the process: it is ready while its gate is open.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// Clones share one state.
#[derive(Debug, Clone)]
pub struct Readiness {
    /// The name that a failed probe shows.
    pub(crate) waits_for: &'static str,
    is_open: Arc<AtomicBool>,
}

impl Readiness {
    /// The process is not ready at first.
    #[must_use]
    pub fn new(waits_for: &'static str) -> Self {
        Self { waits_for, is_open: Arc::default() }
    }

    /// The gate for the one loop that decides when the process is ready.
    #[must_use]
    pub fn gate(&self) -> Gate {
        Gate(Arc::clone(&self.is_open))
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }
}

/// A gate closes when it is dropped: a loop that has ended is not ready.
#[derive(Debug)]
pub struct Gate(Arc<AtomicBool>);

impl Gate {
    pub fn open(&self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Drop for Gate {
    fn drop(&mut self) {
        self.0.store(false, Ordering::Relaxed);
    }
}
