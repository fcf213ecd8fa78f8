//! Benchmarks (`make bench`): the time of decisions, and the cost of the controller with a real API server. Each result
//! has a limit.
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
pub use cluster::{Cluster, newcomer, settled};
pub use costs::Costs;
pub use many_nodes::{Incident, ManyNodes};
pub use process::{Metrics, Process};
pub use services::{ServiceGroup, Shown};
pub use site::{Site, service};
pub use stopwatch::{compare, report};
pub use table::row;
