//! Loads the [`Rules`](ironlb_model::Rules) of a node into the kernel, through netlink (`docs/design/connections.md`).
//!
//! Each [`Feature`] has a table of its own for each family, so a kernel that lacks a module loses only one feature.
//!
//! Invariants:
//! - this crate changes only tables that it has created, and deletes only the conntrack entries of [`DeadFlows`] and
//!   [`delete_closed_connections`];
//! - each table has the flag `owner`: no other process can change it, and the kernel removes it with its socket;
//! - each change of a table is one transaction.
//!
//! Start reading at `feature.rs`, which has the rules.

#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::missing_errors_doc)]

mod conntrack;
mod feature;
mod loaded;
mod rule;
mod table;

pub use conntrack::{DeadFlows, delete_closed_connections};
pub use feature::{DROPPED, Feature, RECEIVED, SENT};
pub use loaded::{LoadedTable, TableLookup};
pub use table::Table;
