//! The speaker announces vips from its node, by ARP, Neighbor Discovery and BGP.
//!
//! It is IO around a pure state machine, [`ironlb_speaker_core::Speaker`]. `machine_loop.rs` runs the machine in a
//! thread of its own, with the sockets of Layer 2. `worker.rs` does the slow work in another thread: snapshots,
//! netlink, the routes of BGP sessions, and all writes. `rules.rs` loads the nftables rules in a third thread.
//!
//! Files on the node outlive the process (`state_directory.rs`): the last snapshot, for a restart while the API server
//! does not answer, the claims of the last speaker, and the lock between two speakers of one node during an upgrade
//! (`node_lock.rs`).
//!
//! The speaker has no rule of election, ARP or BGP. It writes only its own Speaker, SpeakerSummary and Lease.
//!
//! Start reading at [`run()`], then `machine_loop.rs`.

#![forbid(unsafe_code)]

mod args;
mod bgp;
mod kept_snapshot;
mod kernel_answers;
mod kernel_routes;
mod kube_proxy;
mod losses;
mod machine_loop;
mod metrics;
mod node_checks;
mod node_lock;
mod return_path;
mod rules;
mod run;
mod state_directory;
mod status;
#[cfg(test)]
mod testing;
mod warning;
mod worker;
mod writes;

pub use args::Args;
pub use metrics::metrics;
pub use run::run;

/// The version and the commit.
fn version(commit: &str) -> String {
    format!("{} {commit}", env!("CARGO_PKG_VERSION"))
}
