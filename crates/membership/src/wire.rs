//! What a hello contains, and how it is encoded and authenticated.

pub(crate) mod claims;
pub(crate) mod hello;
pub(crate) mod keys;
pub(crate) mod observation;
