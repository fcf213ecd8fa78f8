//! Which speakers are alive, and which of them owns a vip in Layer 2. The speakers agree by hellos on each LAN, without the API server.
//!
//! - [`Speaker`] is the state machine of a speaker. The inputs are the snapshot, interfaces, hellos and the time. The outputs are answers,
//!   hellos, the BGP plan and the report. The program and the simulation run the same code.
//! - [`Lan`] is the protocol on one LAN. [`Hello`] is its message, and [`Keys`] authenticates it.
//! - Crate `announce` decides which node should own a vip. This crate decides when the node may answer.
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
//! `docs/design/membership.md` has the reasons. Start reading at [`Speaker`], then `lan.rs`.

#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::missing_errors_doc)]

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::InterfaceName;

mod claims;
mod hello;
mod keys;
mod lan;
mod member;
mod members;
mod notice;
mod probe;
mod self_test;
mod speaker;
mod table;
mod timing;
mod watched;

/// The epoch of each claim of a node, for each interface.
pub type Claims = BTreeMap<InterfaceName, BTreeMap<IpAddr, Epoch>>;

pub use claims::{Claim, Epoch, wins};
pub use hello::{Hello, Part, State};
pub use keys::Keys;
pub use lan::{Config, Lan, Link};
pub use notice::{Cause, Notice};
pub use speaker::{Facts, Input, Output, Speaker};
pub use timing::Timing;
