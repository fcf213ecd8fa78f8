//! BGP without IO: the session with one router, and the routes that ironlb advertises to it.
//!
//! This crate:
//! - encodes and decodes messages ([`codec`]);
//! - opens one session with one configured router, keeps it up, and opens it again after each failure ([`Peer`]);
//! - packs routes into as few UPDATEs as possible, and keeps the peer's table equal to the desired routes ([`RibOut`]).
//!
//! This crate has no socket, no clock, no thread and no source of randomness. Crate `bgp` has them, and passes in a
//! seed. The peer's routes are checked and counted, but not stored or used. This crate decides neither which routes
//! exist nor which peer gets them. It knows nothing of Kubernetes.
//!
//! Standards:
//! - RFC 4271: sessions (§8), errors (§6), collisions (§6.8), jitter (§10); for routes, only the part that an
//!   originator needs;
//! - RFC 4760 and 2545: IPv6;
//! - RFC 5492 and 9072: capabilities;
//! - RFC 6793: AS numbers of four octets; RFC 7607: AS 0; RFC 6286: BGP Identifiers;
//! - RFC 2918 and 7313: route refresh, for our routes;
//! - RFC 4724 and 8538: graceful restart. The helper mode needs no code, because ironlb stores no routes of the peer;
//! - RFC 7606: errors in UPDATEs;
//! - RFC 9687: send hold timer;
//! - RFC 9003: text of a shutdown; RFC 4486, 6608 and 9384: subcodes;
//! - RFC 1997, 4360 and 8092, and link bandwidth: communities; RFC 8326: graceful shutdown;
//! - RFC 8950: IPv6 next hops for IPv4 routes;
//! - RFC 7911: several paths for one prefix, sending only;
//! - RFC 5882: the state of BFD as an input.
//!
//! Not implemented: MinRouteAdvertisementInterval (`specs/exceptions` gives the reason), confederations, route
//! reflection, long-lived graceful restart, roles, extended messages.
//!
//! # How to call [`Peer`]
//!
//! 1. [`Peer::handle_input`] takes all inputs. After each call, call [`Peer::poll_output`] until it returns `None`, and
//!    carry out the outputs in order.
//! 2. Routes stay inside until the session's socket can take more bytes. Call [`Peer::poll_update`] while it can. Take
//!    the outputs before and after that call.
//! 3. Then call [`Peer::poll_timeout`] for the next deadline, and call [`Peer::handle_timeout`] at that time. An
//!    earlier call does no harm.
//! 4. Pass in received bytes before you call [`Peer::handle_timeout`] for an expired timer. Otherwise a process that
//!    was suspended ends a session whose peer did send. Pass in the end of a connection after its last bytes.
//! 5. Pass in [`Input::Sent`] each time the socket took bytes. It restarts the send hold timer, because the peer reads.
//! 6. `now` never goes backwards. If it is smaller than before, the largest earlier value counts.
//!
//! Invariants:
//! - at most two connections exist, and at most one of them is Established;
//! - no sequence of bytes causes a panic;
//! - the memory for data from the peer has a limit. At most [`COUNTED_AT_MOST`] prefixes of each family are stored, to
//!   count each of them once;
//! - no OPEN is sent before the first [`Input::Desired`], so an End-of-RIB is always correct;
//! - pending routes are the difference of two tables, never a queue;
//! - only [`codec`] knows the format of messages.
//!
//! Comments that begin with `//=` and `//#` quote an RFC. The line below the quote implements it. A quote with
//! `type=test` stands above the test of that sentence. `tests/quotes.rs` checks that each quoted sentence has code and
//! a test. `specs/exceptions` lists the sentences that ironlb does not follow, with the reasons.
//!
//! Start reading at [`Peer`], then `fsm.rs`.

#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::missing_errors_doc)]
#![cfg_attr(not(test), deny(clippy::indexing_slicing, clippy::unwrap_used, clippy::expect_used, clippy::panic))]

pub mod codec;
mod config;
mod export;
mod fsm;
mod input;
mod jitter;
mod negotiate;
mod peer;
mod reason;
mod received;
mod rib_out;
mod state;
mod timers;

pub use config::{BfdUse, Config, FamilyConfig, HoldTime, OwnAddresses, RestartConfig, RouterId, Timing};
pub use export::Withheld;
pub use input::{BfdState, ConnectionId, Down, Input, Notice, Output};
pub(crate) use negotiate::Refusal;
pub use negotiate::{Negotiated, negotiate};
pub use peer::{Counters, Peer};
pub use reason::{DownReason, Stop};
pub use received::COUNTED_AT_MOST;
pub(crate) use received::Received;
pub use rib_out::RibOut;
pub use state::State;
