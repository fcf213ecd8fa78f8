//! BGP and BFD sessions of this node: sockets, timers and kernel queries around the state machines of the crates
//! `bgp-proto` and `bfd-proto`.
//!
//! This crate
//! - listens, connects, and finds the session of each incoming connection ([`Bgp::configure`]);
//! - passes bytes, timers and routes between each state machine and its router ([`Bgp::advertise`]);
//! - sets the transport options: TCP MD5, TTL and GTSM, source address, DSCP;
//! - finds this node's addresses on the connection, and the router of an unnumbered link;
//! - runs BFD for the sessions that use it ([`bfd`]);
//! - reports the state of each session, and why a session is not up ([`Bgp::status`]);
//! - lists the routes that a session has sent ([`Bgp::sent`]).
//!
//! The crate contains no protocol rules and does not decide which sessions and routes exist. It knows nothing of
//! Kubernetes, and it changes no table of the kernel.
//!
//! Invariants:
//! - each session has its own task, so a dead, slow or hostile peer delays no other session;
//! - a listener that cannot bind stops no session. A password that the kernel refuses stops no other session;
//! - the data that waits for a peer is limited, even if the peer does not read and the routes change often;
//! - unsafe code is only in module `raw`.
//!
//! Start reading at [`Bgp`], then `session.rs`.

#![deny(unsafe_code)]

pub mod bfd;
mod bgp;
mod connection;
mod connection_path;
mod connector;
mod listener;
mod neighbor;
mod raw;
mod session;
mod setup;
mod status;
mod supervisor;
mod transport;

pub use bgp::Bgp;
pub use setup::{Leave, Listener, Session, Setup};
pub use status::{ListenerStatus, Listening, SessionStatus, Status};
