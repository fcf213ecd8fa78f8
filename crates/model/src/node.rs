//! Nodes and namespaces.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::{IpFamily, Labels, NamespaceName, NodeName, Prefix, is_next_hop};

/// Why a node is drained.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DrainCause {
    /// Annotation `ironlb.io/drain`.
    Annotation,
    /// Taint `node.kubernetes.io/out-of-service`.
    OutOfService,
    /// Taint `ToBeDeletedByClusterAutoscaler`.
    ToBeDeleted,
    /// The machine shuts down, and the kubelet stops the pods in order.
    Shutdown,
}

impl DrainCause {
    /// The name in reports.
    #[must_use]
    pub const fn category(self) -> &'static str {
        match self {
            Self::Annotation => "Annotation",
            Self::OutOfService => "OutOfService",
            Self::ToBeDeleted => "ToBeDeleted",
            Self::Shutdown => "Shutdown",
        }
    }
}

/// The fields of a Node that ironlb uses.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Node {
    /// The name.
    pub name: NodeName,
    /// The labels, for `nodeSelector`.
    pub labels: Labels,
    /// The InternalIP addresses, in the order of the object.
    pub addresses: Vec<IpAddr>,
    /// The ExternalIP addresses.
    pub external_addresses: Vec<IpAddr>,
    /// True if condition `Ready` is `True`.
    pub ready: bool,
    /// `spec.unschedulable`.
    pub cordoned: bool,
    /// True if the Node has label `node.kubernetes.io/exclude-from-external-load-balancers`.
    pub excluded: bool,
    /// True if the node has the condition or the taint `NetworkUnavailable`: its network does not work.
    pub network_unavailable: bool,
    /// Why the node is drained. `None` if it is not drained.
    pub drain: Option<DrainCause>,
    /// True if the node is a k3s server that runs ServiceLB.
    pub runs_service_lb: bool,
    /// The address or the subnet of the interface on which the node answers in Layer 2. `None`: the Eip and the subnets
    /// decide.
    pub layer2_interface: Option<Prefix>,
    /// Annotation `ironlb.io/takes`: the vips that the node takes from their owners.
    pub takes: BTreeSet<IpAddr>,
}

impl Node {
    /// The first InternalIP of this family to which a router can forward packets.
    #[must_use]
    pub fn next_hop(&self, family: IpFamily) -> Option<IpAddr> {
        self.addresses.iter().copied().find(|address| IpFamily::of(*address) == family && is_next_hop(*address))
    }

    /// True if the node should leave its traffic to other nodes.
    #[must_use]
    pub fn is_out_of_rotation(&self) -> bool {
        self.excluded || self.is_in_maintenance()
    }

    /// True if the node is cordoned or drained.
    #[must_use]
    pub fn is_in_maintenance(&self) -> bool {
        self.cordoned || self.drain.is_some()
    }

    /// Every address of the Node object. A Service must not get any of them.
    pub fn all_addresses(&self) -> impl Iterator<Item = IpAddr> + '_ {
        self.addresses.iter().chain(&self.external_addresses).copied()
    }
}

/// A namespace, for `namespaceSelector`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Namespace {
    /// The name.
    pub name: NamespaceName,
    /// The labels.
    pub labels: Labels,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::node;

    #[test]
    fn exclude_label_takes_a_node_out_of_rotation_like_a_cordon() {
        assert!(!node().is_out_of_rotation());
        assert!(Node { cordoned: true, ..node() }.is_out_of_rotation());
        assert!(Node { excluded: true, ..node() }.is_out_of_rotation());
    }
}
