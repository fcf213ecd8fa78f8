//! Searches the cluster for OpenELB and for other load balancers. `trusted.rs` says whose objects count.

pub mod openelb;
pub mod other_load_balancers;
pub(crate) mod trusted;
