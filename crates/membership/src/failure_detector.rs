//! Which other speakers are alive, and whether the link of this node works.

pub(crate) mod hash_ring;
pub(crate) mod hearing;
pub(crate) mod kernel_probes;
pub(crate) mod liveness;
pub(crate) mod member;
pub(crate) mod members;
pub(crate) mod own_link;
