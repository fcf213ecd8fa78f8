//! ironlb's BGP and BFD with routers from other projects.
//!
//! This library runs the drivers of crate `bgp` in the network of a lab host ([`Speaker`], [`Watcher`]). Tests compare
//! the drivers' status with the output of a router's command line. Benchmarks compare their cost with a router's cost.
//!
//! There is no Kubernetes and no speaker around the drivers. `tests/e2e` has both.
//!
//! The matrix is in `tests/matrix`, and its results are in `docs/design/interop.md`.

mod pair;
mod speaker;
mod watcher;

pub use pair::{pair, processor_time};
pub use speaker::Speaker;
pub use watcher::{Seen, Watcher};

/// A new seed for each driver: with equal random numbers, two drivers of one test could hide a fault.
fn seed() -> u64 {
    let now = std::time::SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    u64::try_from(now.as_nanos() & u128::from(u64::MAX)).unwrap_or_default()
}
