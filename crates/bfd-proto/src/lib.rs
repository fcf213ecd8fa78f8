//! BFD (Bidirectional Forwarding Detection) as a state machine: detects within milliseconds that the path to a router
//! has failed.
//!
//! This crate
//! - reads and writes BFD Control packets ([`packet`]);
//! - runs one session: its state, the intervals of both sides, Poll Sequences and the Detection Time ([`Session`]);
//! - keeps all sessions of a node, and finds the session of a datagram and the session with the next deadline
//!   ([`Sessions`]).
//!
//! The crate has no socket, no clock and no source of randomness; the caller passes a seed. It does not decide what a
//! failed session means for BGP (RFC 5882). Each change of state carries its [`StateChangeCause`], and the caller
//! decides.
//!
//! Standards: RFC 5880 in asynchronous mode, RFC 5881 (single hop), RFC 5883 (multihop). A peer may use Demand mode.
//! Not implemented: Demand mode of our own, the Echo function, concatenated paths, and authentication.
//!
//! # How to drive the machines
//!
//! 1. Pass every input to `handle_input`. After each call, and after [`Session::new`], take outputs from `poll_output`
//!    until it returns `None`.
//! 2. Then call `poll_timeout`, and call `handle_timeout` at the returned time. An earlier call does no harm.
//! 3. `now` must not go backwards. For a smaller value, the machine uses the largest value so far.
//! 4. Only `handle_timeout` checks whether a Detection Time has passed. Before this call, pass all datagrams that wait
//!    in the sockets. Otherwise a delay of this process looks like a silent peer.
//!
//! Invariants:
//! - every datagram is accepted, or dropped for exactly one [`DropReason`]. No bytes cause a panic;
//! - between two periodic packets at least 75 % of the negotiated interval passes, except when the state changes;
//! - a session that is not Up sends at most one packet a second, and announces this interval;
//! - memory depends on the number of sessions, not on the received datagrams.
//!
//! The code quotes each MUST of the RFCs that it implements. The same quote stands above the test of that rule.
//!
//! Start reading at [`Session`].

#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::missing_errors_doc)]
#![cfg_attr(not(test), deny(clippy::indexing_slicing, clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod config;
mod drop_reason;
mod iana;
pub mod packet;
mod random;
mod session;
mod sessions;

pub use config::{Config, Hops, Interval, OutOfRange};
pub use drop_reason::DropReason;
pub use iana::{Diagnostic, MULTI_HOP_PORT, SINGLE_HOP_PORT, State, TTL};
pub use packet::Discriminator;
pub use session::{Input, Output, Session, StateChangeCause};
pub use sessions::{AddError, Datagram, Notice, Path, Sessions};
