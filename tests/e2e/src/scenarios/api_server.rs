//! The API server is slow or down, refuses writes, or has invalid objects.

pub mod api_server_stopped;
pub mod crd_rules;
pub mod leader_faults;
pub mod objects_with_faults;
pub mod refused_status_write;
pub mod restart_without_api_server;
pub mod slow_api_server;
pub mod survives_bad_objects;
pub mod survives_slow_server;
