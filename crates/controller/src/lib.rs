//! The controller assigns vips to Services, and keeps the statuses of Services and Eips up to date.
//!
//! The controller is a loop around [`ironlb_controller_core::step`]. Each round takes a snapshot of the stores, calls
//! `step`, and makes the writes that `step` returns. One replica leads and decides. The others keep their stores up to
//! date.
//!
//! This crate has no rule about addresses, and announces nothing.
//!
//! Invariants:
//! - Each write first checks that this replica still leads.
//! - A new leader decides only after it has listed the objects again.
//! - The leader neither decides nor writes while its objects are out of date.
//! - The memory gets exactly one outcome for each write.
//!
//! Start reading at [`run()`], then `reconcile.rs`.

#![forbid(unsafe_code)]

mod act;
mod args;
mod cluster_metrics;
mod log;
mod metrics;
mod pace;
mod reconcile;
mod run;

pub use args::Args;
pub use metrics::metrics;
pub use run::run;
