//! Connection draining: nodes forward the packets of a moved connection to the node that knows it.

mod carriers;
mod lost_addresses;
mod moves;
mod paths;
mod probes;
mod ring;

pub(crate) use self::carriers::{Carriers, RecentOwners};
pub use self::lost_addresses::LostAddresses;
pub(crate) use self::moves::Moves;
pub use self::paths::PathChecks;
pub use self::probes::NodeProbes;
pub(crate) use self::ring::{Rings, VipHops};
