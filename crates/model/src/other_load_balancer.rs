//! Other load balancers in the cluster.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use crate::well_known::LOAD_BALANCER_CLASS;
use crate::{Node, NodeName};

/// A load balancer that ironlb recognizes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Product {
    /// MetalLB.
    MetalLb,
    /// kube-vip with its Services enabled.
    KubeVip,
    /// PureLB.
    PureLb,
    /// Cilium's LB-IPAM or Node IPAM.
    Cilium,
    /// ServiceLB. It runs inside the k3s servers.
    ServiceLb,
}

impl Product {
    /// The product's name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::MetalLb => "MetalLB",
            Self::KubeVip => "kube-vip",
            Self::PureLb => "PureLB",
            Self::Cilium => "Cilium LB-IPAM",
            Self::ServiceLb => "k3s ServiceLB",
        }
    }

    /// How a user stops it from serving Services without a class.
    #[must_use]
    pub fn limit(self) -> &'static str {
        match self {
            Self::MetalLb => "set its Helm value loadBalancerClass (--lb-class on its controller and speakers)",
            Self::KubeVip => {
                "set lb_class_only=true in its environment, or svc_enable=false for the control plane only"
            }
            Self::PureLb => "set its Helm value defaultAnnouncer to \"none\"",
            Self::Cilium => "set its Helm value defaultLBServiceIPAM to none",
            Self::ServiceLb => "start each k3s server with --disable=servicelb",
        }
    }

    /// How a user lets ironlb serve the Services that have no class now. `class` is ironlb's.
    #[must_use]
    pub fn fix(self, class: &str) -> String {
        let name = self.name();
        let limit = self.limit();
        if self == Self::ServiceLb {
            // ServiceLB ignores the class when it updates a status (`updateStatus` in k3s,
            // pkg/cloudprovider/servicelb.go).
            return format!(
                "{limit}, because ServiceLB overwrites the address of every Service (this ends all its addresses, so \
                 first read docs/migration-from-others.md)"
            );
        }
        let recreate = format!("recreate ironlb's Services with spec.loadBalancerClass: {class}");
        // A plain removal ends the addresses of the other load balancer.
        let guide = if self == Self::MetalLb { "migration-from-metallb" } else { "migration-from-others" };
        format!(
            "to replace {name}, follow docs/{guide}.md; to run both, {recreate}, or, if no Service without a class \
             needs {name}, limit it to a class: {limit}"
        )
    }
}

/// A load balancer that was found in the cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct OtherLoadBalancer {
    /// The product.
    pub product: Product,
    /// The object that proves that the product runs, such as `DaemonSet metallb-system/speaker`.
    pub object: String,
    /// True if it serves Services that have no `spec.loadBalancerClass`.
    pub serves_classless: bool,
}

impl OtherLoadBalancer {
    /// True if it probably serves this class, which is one of ironlb's. `own` is the first of them.
    pub(crate) fn has_class(&self, class: &str, own: &str) -> bool {
        match self.product {
            // The user chooses the name of MetalLB's class.
            Product::MetalLb => !self.serves_classless && class != own && class != LOAD_BALANCER_CLASS,
            Product::KubeVip => class.starts_with("kube-vip.io/"),
            Product::PureLb => class.starts_with("purelb.io/"),
            Product::Cilium => class.starts_with("io.cilium/"),
            Product::ServiceLb => false,
        }
    }

    /// k3s ServiceLB, if a k3s server runs it. ServiceLB creates no workload before the first Service, so only the Node
    /// objects show it.
    #[must_use]
    pub fn service_lb(nodes: &BTreeMap<NodeName, Arc<Node>>) -> Option<Self> {
        let node = nodes.values().find(|node| node.runs_service_lb)?;
        let object = format!("Node {}", node.name);
        Some(Self { product: Product::ServiceLb, object, serves_classless: true })
    }
}

impl fmt::Display for OtherLoadBalancer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.product.name(), self.object)
    }
}
