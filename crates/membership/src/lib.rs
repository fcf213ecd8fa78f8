//! Which speakers are alive, and which of them owns a vip in Layer 2. The speakers agree by hellos on each LAN, without the API server.
//!
//! [`Lan`] is the protocol on one LAN. [`Hello`] is its message, and [`Keys`] authenticates it. Crate `announce` decides which node should
//! own a vip, and this crate decides when the node may answer. Crate `machine` connects the two.
//!
//! Invariants:
//! - a node answers only for a short time after its own last hello, which is less than other nodes wait before they take its vips;
//! - of several claims on a vip, exactly one wins ([`wins`]), and a speaker that hears a better claim stops at once;
//! - a hello counts only with a valid MAC, and no hello has an effect for longer than 30 s;
//! - a process that did not run finds no other node dead;
//! - the kernel of a silent node is asked before another node takes its vips;
//! - a new vip is probed before its first answer, and not claimed if another host uses it;
//! - a node that comes back takes no vip back.
//!
//! `docs/design/membership.md` has the reasons. Start reading at [`Lan`].

#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::missing_errors_doc)]

mod claims;
mod hello;
mod keys;
mod lan;
mod member;
mod members;
mod notice;
mod probe;
mod self_test;
mod table;
mod timing;
mod watched;

pub use claims::{Claim, Epoch, wins};
pub use hello::{Hello, Part, State};
pub use keys::Keys;
pub use lan::{Config, Expected, Lan, Link, Output};
pub use notice::{Cause, Notice};
pub use timing::Timing;
