//! Layer 2 on a node: packet sockets, and one thread for each interface. The thread drives the state machine of
//! `layer2-proto`.
//!
//! - [`Layer2::set`] says which vips to answer for, on which interface. New vips are announced.
//! - [`Layer2::set_valid_until`] says until when. From that time on, the threads send nothing, also in a process that
//!   was frozen.
//! - [`Lans`] carries the messages between speakers, and probes addresses by ARP and NDP.
//! - [`Observation`] reports claims of other hosts, [`Layer2::metrics`] counts frames.
//!
//! The rules of the protocol are in `layer2-proto`. This crate does not decide which vips to answer for. It adds no
//! address to an interface. In the kernel it changes only one thing: the node joins the multicast groups of IPv6 vips
//! (`groups.rs`).
//!
//! Invariants:
//! - When [`Layer2::set`] returns, no removed vip is answered any more.
//! - A thread never waits for a reader: if the channel is full, the observation is dropped and counted.
//! - The unsafe code is in one file, [`raw`].
//!
//! Start reading at [`Layer2`], then `driver.rs`.

#![deny(unsafe_code)]

mod counters;
mod driver;
mod filter;
mod groups;
mod lans;
mod layer2;
mod mailbox;
pub mod raw;

pub use counters::{InterfaceMetrics, VipMetrics};
pub use driver::Observation;
pub use ironlb_layer2_proto::{Config as Limits, DropReason, Rate};
pub use lans::{Heard, Lans};
pub use layer2::{Config, Layer2, SetError, StartError};
