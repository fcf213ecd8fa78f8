//! The Layer 2 protocol of one interface as a state machine: which frames it sends for its vips.
//!
//! This crate
//! - reads and writes Ethernet frames with ARP for IPv4 and with Neighbor Discovery (NDP) for IPv6 ([`packet`]);
//! - answers requests for the vips of one interface, reports other stations that use these vips, and stops when the
//!   node may no longer own vips ([`Responder`]);
//! - plans the announcements of a new vip. Their rate is limited, so that no switch drops them (`announcement.rs`);
//! - limits the Router Solicitations among these announcements ([`Solicitations`]);
//! - finds hosts that flood the interface ([`Floods`]), and the frames that matter on a busy LAN ([`Probed`]).
//!
//! The crate has no socket, no clock and no thread; crate `layer2` has them. It does not decide which vips this node
//! owns. It does not know whether a station that uses one of our vips is a node of the cluster or another host.
//!
//! Standards: RFC 826 (answers; the crate learns no addresses), RFC 5227 sections 2.3 to 2.5 (announcements, conflicts,
//! answers to probes), RFC 4861 sections 7.1 and 7.2 (validation, answers, announcements). Crate `membership` probes a
//! vip before its first use. A later conflict is reported, and the caller decides whether to send [`Input::Defend`].
//! IPv6 extension headers are not read, so a solicitation that has some gets no answer.
//!
//! # How to drive the machine
//!
//! 1. Pass every input to [`Responder::handle_input`]. After each call, take outputs from [`Responder::poll_output`]
//!    until it returns `None`.
//! 2. Then call [`Responder::poll_timeout`], and call [`Responder::handle_timeout`] at the returned time. An earlier
//!    call does no harm.
//! 3. `now` must not go backwards. For a smaller value, the machine uses the largest value so far.
//!
//! Invariants:
//! - nothing is sent for a vip that is not in the last [`Input::SetVips`], and nothing at or after the time of the last
//!   [`Input::ValidUntil`];
//! - a frame that this host sent is never answered and never a conflict;
//! - every frame is answered, or ignored for exactly one [`DropReason`]. No bytes cause a panic;
//! - memory depends on the number of vips, not on the received frames.
//!
//! Start reading at [`Responder`].

#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::missing_errors_doc)]
#![cfg_attr(not(test), deny(clippy::indexing_slicing, clippy::unwrap_used, clippy::expect_used, clippy::panic))]

mod announcement;
pub mod datagram;
mod drop_reason;
mod flood;
pub mod packet;
mod probed;
mod rate;
mod responder;
mod solicitations;

pub use drop_reason::DropReason;
pub use flood::Floods;
pub use probed::Probed;
pub use rate::Rate;
pub use responder::{Config, Input, Output, PacketType, Purpose, Responder, is_long_past};
pub use solicitations::Solicitations;
