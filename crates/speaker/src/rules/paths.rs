//! The sockets for [`PathChecks`].

use ironlb_host::clock;
use ironlb_host::path_probe::{ProbeListener, send_probe};
use ironlb_rules::PathChecks;
use ironlb_telemetry::fields;
use tracing::{debug, warn};

#[derive(Default)]
pub(super) struct PathProber {
    pub(super) checks: PathChecks,
    /// Open while a check runs.
    listener: Option<ProbeListener>,
}

impl PathProber {
    /// Reads the probes of other nodes, and sends those of this node.
    pub(super) fn run_round(&mut self) {
        match self.listener.take().map_or_else(ProbeListener::open, Ok) {
            Ok(listener) => {
                let listener = self.listener.insert(listener);
                for tag in listener.receive() {
                    self.checks.hear(tag);
                }
            }
            Err(error) => warn!({ fields::ERROR } = %error, "cannot listen for probes; forwarding without a check"),
        }

        for probe in self.checks.next_round(clock::now()) {
            if let Err(error) = send_probe(&probe) {
                debug!(to = %probe.to, { fields::ERROR } = %error, "cannot probe the path to a node");
            }
        }

        if self.checks.poll_timeout().is_none() {
            self.listener = None;
        }
    }
}
