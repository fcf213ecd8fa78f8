//! Leases: which controller leads, and which speakers still run.
//!
//! `election.rs` and `expiry.rs` have the rules, without IO. The other files send the requests.

pub mod election;
pub(crate) mod expire_reports;
pub(crate) mod expiry;
pub(crate) mod leadership;
pub(crate) mod speaker_leases;
