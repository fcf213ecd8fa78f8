//! An address gets another owner, because its node or its speaker fails or leaves.

pub mod drain;
pub mod owner_cut_off;
pub mod power_cut;
pub mod speaker_frozen;
pub mod speaker_killed;
