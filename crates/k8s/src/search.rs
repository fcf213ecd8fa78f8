//! Searches the cluster for OpenELB and for other load balancers. `trusted.rs` says in which namespaces.

pub mod openelb;
pub mod other_load_balancers;
pub(crate) mod trusted;
