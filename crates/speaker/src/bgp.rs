//! BGP between the decision and the sessions.
//!
//! `announce` decides which sessions and routes this node has, and crate `bgp` runs the sessions. [`sessions`] connects
//! the two.

mod config;
mod facts;
mod metrics;
mod sent;
mod sessions;

pub(crate) use self::facts::BgpFacts;
pub(crate) use self::metrics::{BGP_METRICS, OPENELB_BGP_METRICS};
pub(crate) use self::sessions::BgpSessions;
