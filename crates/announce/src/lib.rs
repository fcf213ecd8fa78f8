//! What one node announces, by which protocol, and why it does not announce the other vips.
//!
//! The main steps, by module:
//! - `inputs`: what a decision gets of the pods;
//! - `holder_index`, `vips`: which vips exist, and their protocol;
//! - `decision_inputs`, `common_inputs`: what a decision reads, and the part that is the same for all vips;
//! - `candidates`, `interface`, `health`, `eligibility`: which nodes may announce a vip, and why another node may not;
//! - `standing`, `elect`, `layer2`: which of these nodes owns a vip in Layer 2, and the part of this node;
//! - `bgp`: which routes each router gets, from every node that may announce the vip;
//! - `boot`, `kube_proxy`: whether this node can already forward connections;
//! - `proxy_table`, `ip_forwarding`, `data_path`: whether a node has a [fault](ironlb_model::NodeFault), and when vips
//!   leave it;
//! - `gateways`, `return_path`: which way replies take, and whether the kernel of this node drops packets of clients;
//! - `owners`, `forwarding`: which nodes may have connections to a vip, and whether other nodes can forward to them;
//! - `takeover`: how the switch from OpenELB keeps connections and spreads the vips;
//! - `report`: what the Speaker object shows;
//! - `rebalance`: which vips to move to other nodes.
//!
//! This crate does no IO. It remembers only [`Memory`], which the caller keeps. Memos save work, and change no result
//! (`docs/design/memos.md`). Two nodes with the same view elect the same owner. Nodes with different views may elect
//! two. Then the node with the worse claim stops (crate `membership`).
//!
//! Invariants:
//! - In [`Announcements`], a vip with one protocol is in exactly one of `layer2`, `bgp` and `withheld`. A vip with both
//!   is in `layer2` or `withheld`, and may also be in `bgp`. Each withheld vip has a [`WithholdCause`].
//! - Among nodes with one view, exactly one has a vip in `layer2` if any node may announce the vip.
//! - An owner that still may announce the vip keeps it, unless `ironlb rebalance` has chosen another node.
//!
//! Start reading at [`step()`], then `decide.rs`.

#![forbid(unsafe_code)]

mod bgp;
mod boot;
mod candidates;
mod cause;
mod common_inputs;
mod data_path;
mod decide;
mod decision_inputs;
mod departure;
mod drain;
mod elect;
mod eligibility;
mod forwarding;
mod gateways;
mod health;
mod holder_index;
mod inputs;
mod interface;
mod ip_forwarding;
mod kube_proxy;
mod layer2;
mod local_view;
mod memory;
mod owners;
mod proxy_table;
mod rebalance;
mod report;
mod reporter;
mod return_path;
mod serving;
mod standing;
mod step;
mod takeover;
mod vips;

pub use bgp::{BgpIdentity, BgpPlan, Restarts, SHUTDOWN_WAIT, SessionSpec};
pub use boot::Boot;
pub use cause::WithholdCause;
pub use decide::{Announcements, DecisionMemo};
pub use departure::why_handed_over;
pub use drain::{Drain, drain};
pub use forwarding::{blocked_paths, other_proxy};
pub use gateways::{GatewayCheck, GatewayProblem, Gateways};
pub use holder_index::{HolderIndex, HolderMap};
pub use inputs::{Objects, ObjectsMemo, PodsMemo, without_pod_interfaces};
pub use interface::addresses_without_subnet;
pub use ip_forwarding::IpForwarding;
pub use ironlb_model::ExcludeLabel;
pub use layer2::Layer2Spec;
pub use local_view::{Established, LocalView, OnLinkPrefixes, ProxyAnswer, ProxyProbe};
pub use memory::Memory;
pub use owners::Owners;
pub use proxy_table::{MissingProxyTables, ProxyStatus, replaces_proxy_table, served_families};
pub use rebalance::{Imbalance, Move, rebalance};
pub use report::MAX_OWNED;
pub use return_path::{Arrivals, BadReturnPath, KernelPaths};
pub use step::{Step, can_reach_targets, full_step, step};
pub use vips::{Vip, VipMap, Vips};

/// The cluster as a speaker's decision sees it.
pub type Snapshot = ironlb_model::Snapshot<ironlb_model::SpeakerSummary, ironlb_model::ReducedMap>;

/// The cluster as a speaker's watches show it, with all pods. [`Objects::new`] reduces it.
pub type FullSnapshot = ironlb_model::Snapshot<ironlb_model::SpeakerSummary>;

#[cfg(test)]
mod site {
    pub(crate) use ironlb_testkit::ServiceWith;
    pub(crate) use ironlb_testkit::site::*;

    /// The site of the testkit, in the type that a decision takes.
    pub(crate) fn site(nodes: u32, services: u32) -> crate::Snapshot {
        ironlb_testkit::site::site(nodes, services).unreduced()
    }
}
