//! Encodes and decodes BGP messages. No other module knows their format.
//!
//! The codec parses messages without indexing, and keeps unknown capabilities, as RFC 5492 requires. For each error,
//! the codec returns the NOTIFICATION or the reaction of RFC 7606. It keeps only the prefixes of a received UPDATE. It
//! checks the attributes, but does not store them.
//!
//! ironlb has its own codec. Other crates with all these features have ten times as much code, for address families
//! that ironlb never uses. They also index into data from the network. The tests compare this codec with one of them.

pub(crate) mod attribute;
mod capability;
mod frame;
pub mod iana;
mod notification;
mod open;
pub(crate) mod pack;
mod reader;
mod route_refresh;
mod update;

pub use capability::Capability;
pub(crate) use capability::{Abilities, GracefulRestart};
pub(crate) use frame::{HEADER_LEN, HeaderError};
pub use frame::{MAX_MESSAGE_LEN, MessageKind, keepalive, split};
pub use notification::Notification;
pub use open::Open;
pub(crate) use open::OpenError;
pub(crate) use route_refresh::RefreshError;
pub use route_refresh::{RefreshKind, RouteRefresh};
pub(crate) use update::{Fault, UpdateError};
pub use update::{Inspected, UpdateContext, inspect};

#[cfg(test)]
mod tests;
