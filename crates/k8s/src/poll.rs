//! The Secrets and ConfigMaps in ironlb's namespace. They are read by name at intervals, and not watched.

pub mod hello_key;
pub(crate) mod references;
