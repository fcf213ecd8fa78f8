//! Turns a snapshot into findings: the state of each Service, address, Eip and BGP object, and the reason for it.
//!
//! This crate is the only answer to "why?". Everything that a user sees is a view of it:
//!
//! | view | calls |
//! |---|---|
//! | conditions and Events (crate `controller-core`) | [`service_conditions`], [`moves()`], [`project_eips`] |
//! | conditions of BGP objects | [`peer_conditions`], [`conf_conditions`] |
//! | metrics | [`overview()`] |
//! | `ironlb addresses` | [`addresses()`] |
//! | `ironlb explain` | [`explain()`] |
//! | `ironlb status` | [`service_states`] |
//! | `ironlb doctor` | [`findings()`] |
//!
//! All of them take the address from the plan of crate `ipam`, and its announcement from [`Announcers`]. The names,
//! severities and fixes are in [`Reason`](ironlb_model::Reason). This crate writes nothing and remembers nothing.
//!
//! Start reading at [`service_conditions`].

#![forbid(unsafe_code)]

mod addresses;
mod announcers;
mod bgp;
mod causes;
mod checks;
mod condition;
mod connections;
mod eip;
mod explain;
mod failed_nodes;
mod failover;
mod finding;
mod maintenance;
mod moves;
mod obstacle;
mod overview;
mod service;
mod shown;
mod tenant;
mod text;

pub use addresses::{AddressRow, Announced, addresses, relies_on_conditions};
pub use announcers::{Announcers, NOT_ANNOUNCED};
pub use bgp::{conf_conditions, conf_nodes, peer_conditions, peer_nodes, sessions};
pub use checks::findings;
pub use condition::{condition, is_own_condition};
pub use connections::{
    Attempt, ComparedNode, Comparison, Outcome, Target, Untested, connection_findings, connection_targets,
    plan_comparisons, plan_repeats, remove_tested_warnings,
};
pub use eip::ready::check_interface;
pub use eip::{Capacity, EipProjection, MAX_USED_BYTES, MAX_USED_ENTRIES, project_eips};
pub use explain::{Explanation, PeerResult, VipReport, explain, explain_with, explain_without_searches};
pub use failed_nodes::unheard_by;
pub use finding::{Installation, ObjectFinding, SessionDetails, SpeakerDetails, Subject};
pub use moves::{Moves, moves};
pub use overview::{AddressState, EipState, Overview, SpeakerState, overview};
pub use service::{
    ServiceState, incomplete_source_ranges, open_node_ports, private_class_advice, service_conditions, service_states,
};
pub use tenant::is_up_to_tenant;
pub use text::{MAX_NAMED, counted, escaped, named, named_up_to, needs_escape};

#[cfg(test)]
mod testing;
