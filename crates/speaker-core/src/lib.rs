//! Everything that a speaker decides, as one state machine without a clock or a socket. The program and the simulation
//! run the same code.
//!
//! [`Speaker`] gets the objects, the interfaces, frames, the lock of the node, signals and the time. It returns
//! answers, hellos, the BGP plan, the report, readiness and the end of the process. Crate `announce` says what should
//! be announced, and crate `membership` is the protocol on each LAN. [`WriteThrottle`] says when a report or a file is
//! written.
//!
//! Invariants:
//! - a speaker announces only while it has the lock of its node, or after the speaker with the lock has not answered
//!   for 5 s;
//! - each step of the lifecycle ends, whatever the routers and other speakers do;
//! - [`Speaker::poll_timeout`] returns every deadline;
//! - nothing is decided before there is a snapshot.
//!
//! Start reading at [`Speaker`], then `speaker/lifecycle.rs`.

#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::missing_errors_doc)]

mod cluster_link;
mod conflicts;
mod hand_over;
mod io;
mod known_objects;
mod missing_input;
mod own_interfaces;
mod planned_moves;
mod schedule;
mod speaker;
mod write_throttle;

pub use hand_over::HandOver;
pub use io::{Decision, Event, Input, LocalFacts, MissingHellos, Output, Report, Staleness};
pub use missing_input::{MissingInput, StartFacts};
pub use schedule::pause_after;
pub use speaker::Speaker;
pub use write_throttle::WriteThrottle;
