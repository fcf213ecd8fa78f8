//! The nftables rules of one node, from its decision what to announce (`docs/design/connections.md`).
//!
//! - `machine`: when the rules are loaded, and when other nodes are probed;
//! - `node_macs`: where these probes go, and which answers count;
//! - `plan`: the rules for all vips;
//! - `draining`: to which node a packet of an unknown connection goes, and whether it arrives;
//! - `pod_failover`: which pods get no connections, because their node is dead.
//!
//! This crate does no IO. The crate `nftables` loads the rules, and `speaker/src/rules.rs` has the loop around the
//! machine.
//!
//! Start reading at [`RulesMachine`], and then `plan.rs`.

#![forbid(unsafe_code)]

mod draining;
mod inputs;
mod io;
mod machine;
mod missing;
mod node_macs;
mod own_step;
mod placement;
mod plan;
mod pod_failover;
mod vip_services;

pub use draining::{LostAddresses, NodeProbes, PathChecks};
pub use inputs::{ConnectionDraining, Incarnations, LostNodes, OwnReport, ProxyMode, RuleInputs};
pub use io::{Accepted, Facts, Frame, Input, Output, ProxySettings, RuleDecision, RuleSettings, Sockets, Status};
pub use machine::{CHECK_INTERVAL, RulesMachine};
pub use missing::MissingRules;
pub use own_step::OwnStep;
pub use placement::{Placement, PlacementMemo};
pub use plan::{PlanMemo, RulePlan};
pub use pod_failover::{ChosenPods, DeadNodes, ObservedPods, PodRules};

/// The limit for the ports of a family, and for its source ranges, because tenants choose these numbers. Further
/// addresses reject nothing, or stay silent. Chosen: five for each of 10,000 Services.
const MAX_ELEMENTS: usize = 50_000;

#[cfg(test)]
mod tests;
