//! How long a node counts as booting.
//!
//! A speaker uses the network of its node, so it can start before the node forwards connections. Cilium even passes its
//! health check before it has attached its programs to the interfaces. So a booting node leaves each vip to the nodes
//! that advertise it already (`bgp/advertised.rs`), and no node relies on a booting one (`bgp/routers.rs`).
//!
//! The time counts from the first decision, not from the start of the kernel: a machine may run for days before it
//! joins the cluster.

use std::time::Duration;

use ironlb_model::Timestamp;

use crate::{LocalView, Snapshot};

/// The longest wait for the health check. Chosen: kube-proxy may need a minute to find the API server, and its image
/// may be pulled first.
const HEALTH_WAIT: Duration = Duration::from_mins(2);

/// The state of the first speaker after a boot, until its node is expected to forward connections.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Boot {
    delay: Duration,
    /// `None` before the first decision.
    pub(crate) ends_at: Option<Timestamp>,
}

impl Boot {
    /// A boot that ends `delay` after the health check of kube-proxy has passed.
    #[must_use]
    pub fn new(delay: Duration) -> Self {
        Self { delay, ends_at: None }
    }

    /// The state at `now`, or `None` if the boot has ended. The end never moves to a later time.
    pub(crate) fn advanced(self, snapshot: &Snapshot, view: &LocalView, now: Timestamp) -> Option<Self> {
        // Some clusters have no health server. The report of this node may be from before the boot.
        let mut others = snapshot.speakers.values().filter(|report| report.ready && report.node != view.node);
        let awaits_health =
            !view.faults.has_healthy_kube_proxy() && others.any(|report| report.faults.has_healthy_kube_proxy());
        let health_wait = if awaits_health { HEALTH_WAIT } else { Duration::ZERO };

        let latest = now + self.delay + health_wait;
        let ends_at = self.ends_at.map_or(latest, |at| at.min(latest));
        (ends_at > now).then_some(Self { ends_at: Some(ends_at), ..self })
    }
}
