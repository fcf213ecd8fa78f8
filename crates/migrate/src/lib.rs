//! Converts MetalLB's configuration into ironlb's, and checks a migration. `ironlb migrate metallb` reads and writes
//! for it.
//!
//! [`documents`] finds the objects in YAML, [`convert()`] decides, [`render`] makes the files, and [`check`] compares
//! addresses.

pub mod check;
mod convert;
pub mod documents;
mod field;
mod installation;
mod peers;
mod pools;
pub mod render;
mod selectors;
mod shell;
#[cfg(test)]
mod tests;

pub use convert::{Converted, USUAL_NAMESPACE, convert, how_to_find_pools};
pub use field::{Level, Note, Notes, Object, Place};
pub use installation::{is_running_controller, is_speaker};
pub use peers::Password;
pub use pools::Cluster;
