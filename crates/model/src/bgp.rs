//! The objects that configure BGP, with their statuses.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};

use crate::{Condition, LocalBgpConfig, NodeName, Peering, ResourceVersion, WallTime};

/// A BgpConf. ironlb uses only the one named `default`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BgpConf {
    /// The name.
    pub name: String,
    /// The object's uid.
    pub uid: String,
    /// The `resourceVersion` that was read.
    pub version: ResourceVersion,
    /// `metadata.generation`, for `observedGeneration`.
    pub generation: i64,
    /// True if the object has OpenELB's finalizer.
    pub has_openelb_finalizer: bool,
    /// The spec. `None` if ironlb does not use the object: it has another name, or the label of a CNI plugin.
    pub local_config: Option<LocalBgpConfig>,
    /// The nodes in the status, each with its BGP identifier, if that can be read.
    pub nodes: BTreeMap<NodeName, Option<Ipv4Addr>>,
    /// The current conditions.
    pub conditions: Vec<Condition>,
    /// When each condition last changed its status, by type. A write replaces the whole list and must repeat these times.
    pub condition_times: BTreeMap<String, WallTime>,
    /// True if the conditions are those of an earlier generation. `kubectl wait` ignores such conditions.
    pub has_outdated_conditions: bool,
}

/// A BgpPeer.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct BgpPeer {
    /// The name.
    pub name: String,
    /// The object's uid.
    pub uid: String,
    /// The `resourceVersion` that was read.
    pub version: ResourceVersion,
    /// `metadata.generation`, for `observedGeneration`.
    pub generation: i64,
    /// True if the object has OpenELB's finalizer.
    pub has_openelb_finalizer: bool,
    /// The spec. `None` if there can be no session: a required field is not valid, or the object belongs to a CNI plugin.
    pub peering: Option<Peering>,
    /// The nodes in the status.
    pub nodes: BTreeSet<NodeName>,
    /// The current conditions.
    pub conditions: Vec<Condition>,
    /// When each condition last changed its status, by type. A write replaces the whole list and must repeat these times.
    pub condition_times: BTreeMap<String, WallTime>,
    /// True if the conditions are those of an earlier generation. `kubectl wait` ignores such conditions.
    pub has_outdated_conditions: bool,
}
