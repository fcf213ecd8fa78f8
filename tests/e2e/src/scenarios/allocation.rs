//! Which Service gets and keeps which address.

pub mod addresses_stay;
pub mod corrected_range;
pub mod duplicate_allocation;
pub mod eip_in_use;
pub mod limited_addresses;
pub mod lost_status;
pub mod many_services;
pub mod no_eip_fits;
pub mod node_addresses;
pub mod release;
pub mod selection;
pub mod shared_addresses;
pub mod shared_local;
pub mod teams;
pub mod two_families;
