//! ironlb replaces another load balancer, or runs beside it.

pub mod foreign_annotations;
pub mod from_metallb;
pub mod from_openelb;
pub mod other_load_balancer;
pub mod pilot;
pub mod with_metallb;
