//! The controller's flags.

use std::time::Duration;

use ironlb_k8s::{ClusterArgs, duration};
use ironlb_telemetry::TelemetryArgs;

/// Assigns addresses to Services. One replica is the leader, and the others are on standby.
#[derive(Debug, Clone, clap::Args)]
pub struct Args {
    /// The cluster.
    #[command(flatten)]
    pub cluster: ClusterArgs,

    /// The name of this replica. Used in the holder identity of the leader election Lease.
    #[arg(long, env = "POD_NAME", default_value = "ironlb-controller")]
    pub pod_name: String,

    /// How long an address stays unavailable to other Services after a host outside the cluster last claimed it.
    #[arg(long, value_name = "TIME", default_value = "5m", value_parser = duration)]
    pub conflict_quarantine: Duration,

    /// Logs, metrics, probes.
    #[command(flatten)]
    pub telemetry: TelemetryArgs,
}
