//! Sessions with real routers, and the routes that they get.

pub mod announced;
pub mod calm;
pub mod disruptions;
pub mod excluded_nodes;
pub mod families;
pub mod layer2_and_bgp;
pub mod quick_start;
pub mod racks;
pub mod router_page;
pub mod routes;
pub mod safe_rollout;
mod sent;
pub mod settings;
