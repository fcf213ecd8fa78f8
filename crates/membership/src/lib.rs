//! Which speakers are alive, and which of them owns a vip in Layer 2. The speakers agree by hellos on each LAN, without
//! the API server.
//!
//! [`Lan`] is the protocol on one LAN. [`Hello`] is its message, and [`Keys`] authenticates it. Crate `announce`
//! decides which node should own a vip, and this crate decides when the node may answer. Crate `machine` connects the
//! two.
//!
//! [`Lan`] passes each input to its parts. Each part uses only parts that are below it in this table.
//!
//! | file | decides |
//! |---|---|
//! | `claimer.rs` | when this node claims a free vip |
//! | `conflicts.rs` | when a host outside the cluster has given up a new vip |
//! | `owner_polling.rs` | on a LAN without hellos, whether the owner of a vip still answers |
//! | `answer_check.rs` | whether exactly one host answers for each vip of another node |
//! | `own_link.rs` | whether the link of this node loses frames |
//! | `owners.rs` | which node owns each vip, and when this node yields |
//! | `requests.rs` | when a single speaker gets a request or a reply |
//! | `members.rs` | which other speakers are alive |
//! | `sender.rs` | when a hello is due, whether it is a broadcast, and until when this node may answer |
//! | `hash_ring.rs` | which speakers get fast hellos |
//! | `member.rs` | which hellos of a speaker are new |
//! | `liveness.rs` | when a speaker is suspected, and when it is dead |
//! | `prober.rs` | when an ARP or NDP probe is sent, and which answers count |
//!
//! Invariants:
//! - a node answers only for a short time after its own last hello, which is less than other nodes wait before they
//!   take its vips;
//! - of several claims on a vip, exactly one wins ([`wins`]), and a speaker that hears a better claim stops at once;
//! - a hello counts only with a valid HMAC, and no hello has an effect for longer than 30 s;
//! - a process that did not run finds no other node dead;
//! - the kernel of a silent node is probed before another node takes its vips;
//! - the suspicion of one node moves no vip while another node hears the owner;
//! - a new vip is probed before its first answer, and not claimed if another host uses it;
//! - a node that comes back takes no vip back.
//!
//! `docs/design/membership.md` has the reasons. Start reading at [`Lan`].

#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::missing_errors_doc)]

mod answer_check;
mod claim_table;
mod claimer;
mod claims;
mod conflicts;
mod hash_ring;
mod hello;
mod io;
mod keys;
mod lan;
mod liveness;
mod member;
mod members;
mod notice;
mod observation;
mod own_link;
mod owner_polling;
mod owners;
mod prober;
mod requests;
mod sender;
mod timing;

pub use claims::{Claim, Epoch, wins};
pub use hello::{Hello, Part, State};
pub use io::{Config, Election, Expected, Link, Output, Probes};
pub use keys::Keys;
pub use lan::Lan;
pub use members::Members;
pub use notice::{ClaimCause, Notice};
pub use observation::{MemberId, Observation, ObservationKind};
pub use owners::Owners;
pub use timing::Timing;
