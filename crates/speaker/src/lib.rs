//! The speaker announces vips from its node, by ARP, Neighbour Discovery and BGP.
//!
//! It is a loop around a pure state machine, [`ironlb_membership::Speaker`]. The loop gives the machine what it sees: the cluster, the interfaces,
//! the hellos of other speakers, and the time. It does what the machine returns: answer for vips, send hellos, apply the BGP sessions and
//! routes, and report.
//!
//! Files on the node outlive the process (`state_directory.rs`): the last snapshot, for a restart while the API server does not answer
//! (`fallback.rs`), the claims of the last speaker (`claims.rs`), and the lock between two speakers of one node during an upgrade
//! (`node_lock.rs`).
//!
//! The speaker has no rule of election, ARP or BGP. It writes only its Speaker object, and its node's own key in the statuses of BgpConf and
//! BgpPeers.
//!
//! Invariants:
//! - The speaker answers only for vips that the machine returns, and no longer than the machine allows.
//! - The speaker decides nothing before every watch has finished its first list. Exception: the API server has not answered for 5 s, and a
//!   snapshot was kept since this boot.
//! - The speaker announces nothing while another speaker of the node is active and answers.
//!
//! Start reading at [`run()`], then `reconcile.rs`.

#![forbid(unsafe_code)]

mod args;
mod bgp;
mod claims;
mod conflicts;
mod fallback;
mod kept_snapshot;
mod kernel_answers;
mod kernel_routes;
mod kube_proxy;
mod metrics;
mod missing_hellos;
mod node_lock;
mod reconcile;
mod report_pace;
mod return_path;
mod run;
mod state_directory;
mod status;
#[cfg(test)]
mod testing;

pub use args::Args;
pub use run::run;
