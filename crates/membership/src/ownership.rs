//! Which node owns each vip, and when this node claims one.

pub(crate) mod answer_check;
pub(crate) mod claimer;
pub(crate) mod conflicts;
pub(crate) mod other_claims;
pub(crate) mod owner_polling;
pub(crate) mod owners;
