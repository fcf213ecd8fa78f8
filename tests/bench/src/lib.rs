//! Benchmarks (`make bench`): the work of decisions, and the cost of controller and speakers with a real API server.
//! `table.rs` says which results have a limit.
//!
//! This library makes the clusters and Services, starts the programs, measures the time and prints the table. Start
//! reading at the benchmarks, one file for each.

#![forbid(unsafe_code)]

mod changes;
mod cluster;
mod costs;
pub mod failover;
mod many_nodes;
mod process;
mod services;
mod site;
mod stand_ins;
mod stopwatch;
mod table;

pub use changes::Change;
pub use cluster::{Cluster, newcomer};
pub use costs::Costs;
pub use many_nodes::{Incident, ManyNodes};
pub use process::{Metrics, Process};
pub use services::{ServiceGroup, Shown};
pub use site::{Site, service};
pub use stopwatch::median_time;
pub use table::{figure, row};
