//! Everything that ironlb reads from the Kubernetes API server and writes to it.
//!
//! An object is translated into a value of `ironlb_model` when it arrives, and then dropped. A write carries out what the controller or the
//! speaker decided. This crate decides nothing and knows no rule about Services or Eips.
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
mod contact;
mod counters;
pub mod crds;
pub mod election;
pub mod events;
mod freshness;
pub mod hello_key;
pub mod kind;
mod leadership;
mod metrics;
pub mod objects;
pub mod once;
pub mod openelb;
pub mod other_load_balancers;
mod outcome;
mod page;
mod received;
mod references;
mod signal;
mod silence;
mod speaker_leases;
mod store;
mod stores;
mod throttle;
pub mod time;
mod trusted;
mod utf8;
mod watch;
pub mod write;

pub use args::{ClusterArgs, Selection, duration, duration_within};
pub use client::{Clients, Source};
pub use counters::WatchCounters;
pub use election::Timing;
pub use events::{Events, Reporter};
pub use kind::NodeStatus;
pub use leadership::{Candidacy, Leadership, Term};
pub use metrics::{API_METRICS, ApiUse};
pub use outcome::Outcome;
pub use speaker_leases::{Holder, SpeakerLease, expire_reports};
pub use stores::{Scope, Stores};
pub use throttle::Throttle;
pub use trusted::TrustedNamespaces;
pub use write::Writer;
