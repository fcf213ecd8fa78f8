//! Which speakers are alive, and which of them owns a vip in Layer 2. The speakers agree by hellos on each LAN, without
//! the API server.
//!
//! [`Lan`] is the protocol on one LAN. [`Hello`] is its message, and [`Keys`] authenticates it. Crate `announce`
//! decides which node should own a vip, and this crate decides when the node may answer. Crate `speaker-core` connects
//! the two.
//!
//! [`Lan`] passes each input to its parts. Each part uses only parts that are below it in this table.
//!
//! | file | decides |
//! |---|---|
//! | `ownership/claimer.rs` | when this node claims a free vip |
//! | `ownership/conflicts.rs` | when a host outside the cluster has given up a new vip |
//! | `ownership/owner_polling.rs` | on a LAN without hellos, whether the owner of a vip still answers |
//! | `ownership/answer_check.rs` | whether only the owner answers for each vip of another node |
//! | `failure_detector/own_link.rs` | whether the link of this node loses frames |
//! | `ownership/owners.rs` | which node owns each vip, and when this node yields |
//! | `ownership/other_claims.rs` | which claims and offers of other speakers count |
//! | `requests.rs` | when a single speaker gets a request or a reply |
//! | `failure_detector/members.rs` | which other speakers are alive |
//! | `sender.rs` | when a hello is due, whether it is a broadcast, and until when this node may answer |
//! | `failure_detector/hash_ring.rs` | which speakers get fast hellos |
//! | `failure_detector/member.rs` | which hellos of a speaker are new |
//! | `failure_detector/liveness.rs` | when a speaker is suspected, and when it is dead |
//! | `failure_detector/kernel_probes.rs` | when the probes of a silent node have a result that counts |
//! | `failure_detector/hearing.rs` | whether this node hears any host |
//! | `prober.rs` | how many ARP or NDP probes are sent, and which answers count |
//!
//! Invariants, of which a debug build asserts the cheap ones:
//! - a node answers only for a short time after its own last hello, which is less than other nodes wait before they
//!   take its vips;
//! - of several claims on a vip, exactly one wins ([`wins`]), and a speaker that hears a better valid claim stops at once;
//! - a hello counts only with a valid HMAC, and no hello keeps a speaker alive for longer than 30 s;
//! - a late call adds at most 30 ms of its delay to the silence of another node;
//! - a watcher probes the kernel of a silent node before it suspects the node;
//! - a single witness moves no vip while another node reports that it hears the owner;
//! - a vip in [`Election::new`] that had no owner is probed before its claim, and not claimed if a host outside the
//!   cluster uses it;
//! - a node that comes back alone takes no vip back. Two nodes that were cut off together do, because each was the
//!   other's second witness.
//!
//! `docs/design/membership.md` has the reasons. Start reading at [`Lan`].

#![forbid(unsafe_code)]
#![warn(missing_docs, clippy::missing_errors_doc)]

mod claim_table;
mod failure_detector;
mod io;
mod lan;
mod notice;
mod ownership;
mod prober;
mod requests;
mod sender;
mod timing;
mod wire;

pub use failure_detector::members::Members;
pub use io::{Config, Election, Expected, Link, Output, Probes};
pub use lan::Lan;
pub use notice::{ClaimCause, Notice};
pub use ownership::owners::Owners;
pub use timing::Timing;
pub use wire::claims::{Claim, Epoch, wins};
pub use wire::hello::{Hello, Part, State};
pub use wire::keys::Keys;
pub use wire::observation::{MemberId, Observation, ObservationKind};
