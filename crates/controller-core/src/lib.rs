//! What users see on Kubernetes objects, and when ironlb writes it.
//!
//! [`step()`] plans the addresses with [`ironlb_ipam::plan`]. It compares each object with what the object should show,
//! and returns the writes that are due. The conditions come from the crate `diagnose`. This crate allocates no address
//! and sends no request.
//!
//! Invariants:
//! - An Event follows a write that succeeded, or the change of a condition. So ironlb does not repeat Events, except on
//!   Services that it does not write.
//! - An object has at most one write in flight.
//! - If another controller keeps undoing a write, the write is repeated less and less often.
//! - A failed write delays no other object.
//! - While OpenELB runs, nothing is written but Events.
//!
//! Start reading at [`step()`].

#![forbid(unsafe_code)]

mod action;
mod condition;
mod eip;
mod history;
mod in_flight;
mod memory;
mod service;
mod sessions;
mod step;

pub use action::{Action, ActionId, Planned};
pub use history::{Allocation, Happened, history};
pub use in_flight::{Aim, InFlight, Write, WriteState};
pub use memory::{Limits, Memory, Retry};
pub use step::{Step, step};

#[cfg(test)]
mod testing;
