//! Which nodes can announce a vip, and which of them owns it. Speakers and diagnosis share these rules.

pub(crate) mod eligibility;
pub(crate) mod fault;
pub(crate) mod interface;
pub(crate) mod node_set;
pub(crate) mod owner;
pub(crate) mod rendezvous;
pub(crate) mod topology;
