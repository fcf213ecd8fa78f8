//! Turns Kubernetes objects into model values and reports mistakes in the objects.
//!
//! Every function takes one object. It returns the best possible value, and an [`Issue`](ironlb_model::Issue) for each
//! mistake. No function fails or panics, whatever the object contains. So one invalid object never stops another.
//!
//! This crate reads one object at a time. `ipam` decides whether two Eips overlap and whether a Service can get a
//! requested address.
//!
//! Invariants:
//! - a value that cannot be read is never treated as absent if ironlb could then allocate a wrong address. A Service
//!   with an invalid request gets no address. An Eip with an invalid exclusion or reservation allocates no address. An
//!   invalid selector selects nothing, and an invalid interface is a name that no node has;
//! - addresses are in canonical form.
//!
//! Start reading at [`service()`] and [`eip()`]. The formats of their texts are in `address.rs` and `interface.rs`.

#![forbid(unsafe_code)]
// Each struct of a spec is destructured without `..`. With this lint, a field that nobody reads does not compile.
#![deny(unused_variables)]

mod address;
mod bgp;
mod eip;
mod endpoints;
mod fault;
mod interface;
mod metadata;
mod node;
pub mod other_load_balancer;
mod policy;
mod problems;
mod quote;
mod record;
mod requested;
mod selector;
mod service;
mod speaker;

pub use bgp::{bgp_conf, bgp_peer};
pub use eip::eip;
pub use endpoints::{Slice, endpoint_slice, merge};
pub use fault::FaultFields;
pub use metadata::parse_version;
pub use node::{namespace, node};
pub use policy::{POLICY_KEY, policy};
pub use record::{record, record_text};
pub use service::{service, target_ports};
pub use speaker::{speaker, speaker_summary, why_down};

#[cfg(test)]
mod tests;
