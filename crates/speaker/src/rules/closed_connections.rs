//! Deletes the conntrack entries of closed connections in a thread of its own, because a full table takes seconds.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::thread::{self, JoinHandle};

use ironlb_nftables::delete_closed_connections;
use tracing::{debug, warn};

#[derive(Debug, Default)]
pub(super) struct ClosedConnections {
    waiting: BTreeSet<IpAddr>,
    running: Option<JoinHandle<()>>,
}

impl ClosedConnections {
    pub(super) fn delete(&mut self, vips: BTreeSet<IpAddr>) {
        self.waiting.extend(vips);
        self.start_waiting();
    }

    /// Does nothing while the last deletion runs, or if the node has no free process ID.
    pub(super) fn start_waiting(&mut self) {
        if self.waiting.is_empty() || self.running.as_ref().is_some_and(|thread| !thread.is_finished()) {
            return;
        }
        let vips = self.waiting.clone();
        let work = move || match delete_closed_connections(&vips) {
            Ok(count) => debug!(count, vips = vips.len(), "deleted the conntrack entries of closed connections"),
            Err(error) => {
                warn!(%error, "cannot delete the conntrack entries of closed connections; they expire in two minutes")
            }
        };
        self.running = thread::Builder::new().name("conntrack".to_owned()).spawn(work).ok();
        if self.running.is_some() {
            self.waiting.clear();
        }
    }
}
