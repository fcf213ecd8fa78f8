//! The ways to install, upgrade and remove ironlb.

pub mod chart_objects;
pub mod cleanup;
pub mod examples_apply;
pub mod first_address;
pub mod gitops;
pub mod helm_uninstall;
pub mod helm_upgrade;
pub mod permissions;
pub mod plain_manifest;
pub mod processes_in_pods;
