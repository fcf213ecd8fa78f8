//! Everything that ironlb reads from the Kubernetes API server and writes to it.
//!
//! An object is translated into a value of `ironlb_model` when it arrives, and then dropped. A write carries out what
//! the controller or the speaker decided. This crate decides nothing and knows no rule about Services or Eips.
//!
//! The parts:
//! - [`client`] connects to the API server.
//! - [`watch`] follows the objects of one kind, and keeps their values.
//! - [`poll`] reads Secrets and ConfigMaps by name.
//! - [`search`] finds OpenELB and other load balancers.
//! - [`Stores`] makes a snapshot from the watches, the polled objects and the search.
//! - [`read_once`] reads the cluster once, for the commands.
//! - [`mod@write`] sends patches and Events, and installs the CRDs.
//! - [`leases`] elects the active controller, and finds the speakers that have stopped.
//!
//! Invariants:
//! - No snapshot exists until every watch has finished its first list ([`Stores::snapshot`]).
//! - A store keeps the last complete state while its watch is broken. [`Stores::out_of_date_since`] says how old it is.
//! - Every request has a time limit.
//!
//! Start reading at [`Stores`], then `watch.rs`.

#![forbid(unsafe_code)]

mod args;
pub mod client;
pub mod leases;
mod metrics;
pub mod poll;
pub mod read_once;
pub mod search;
mod stores;
mod sync;
pub mod time;
pub mod watch;
pub mod write;

pub use args::{ClusterArgs, Selection, duration, duration_within};
pub use client::counters::WatchCounters;
pub use client::throttle::Throttle;
pub use client::{Clients, Source};
pub use leases::election::Timing;
pub use leases::expire_reports::expire_reports;
pub use leases::leadership::{Candidacy, Leadership, Term};
pub use leases::speaker_leases::{Holder, SpeakerLease};
pub use metrics::{API_METRICS, ApiUse};
pub use poll::references::NoPassword;
pub use search::trusted::TrustedNamespaces;
pub use stores::{Scope, Stores};
pub use sync::send_if_changed;
pub use write::Writer;
pub use write::events::{Events, Reporter};
pub use write::outcome::Outcome;
