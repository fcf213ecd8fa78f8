//! The faults that a speaker finds on its own node, and what each one does to the vips of that node.
//!
//! Reports carry these faults to other speakers and to the diagnosis. The other states of a node have their own sources:
//! [`Health`](crate::Health) and [`LinkQuality`](crate::LinkQuality) come from hellos, and [`NodeRank`](crate::NodeRank)
//! from the Node. `Rule` in `crates/announce/src/eligibility/rules.rs` has the order of all of them.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::IpFamily;

/// A fault that a speaker finds on its own node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum NodeFault {
    /// The node has lost kube-proxy's nftables table of this family.
    MissingProxyRules(IpFamily),
    /// The kernel forwards no packets of this family to pods.
    IpForwardingDisabled(IpFamily),
    /// kube-proxy does not pass its health check.
    KubeProxyDown,
}

/// One row of the table in [`NodeFault::effects`].
struct Effects {
    /// The family of the vips that the fault affects. `None` stands for both.
    family: Option<IpFamily>,
    /// See [`Role::Layer2Owner`].
    layer2: Effect,
    /// See [`Role::SharedVip`]. [`Effect::ChosenLast`] has no meaning here, because all common nodes are equal.
    sharing: Effect,
    /// See [`Role::BgpRoutes`].
    bgp: Effect,
    /// Why it is not safe to drain an owner if only this node can take over. `None` if it is safe.
    unsafe_drain: Option<&'static str>,
    /// True if a new speaker takes the fault from the last report of its node, until it has checked the node itself.
    is_inherited: bool,
}

/// What a fault does to one [`Role`] of its node. No effect excludes a node, because all nodes can have the same fault.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    None,
    /// The node keeps its traffic, but gets more only if no other node of the same rank can take it.
    ChosenLast,
    /// The node leaves its traffic to nodes without such a fault, even to drained ones.
    GivesWay,
}

/// The decisions that compare nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Which node owns a vip in Layer 2. A node that gives way hands its vips over.
    Layer2Owner,
    /// Which nodes the Services of a shared vip have in common. A later Service cannot hold the vip on a node that gives
    /// way.
    SharedVip,
    /// Which routes a router prefers. A node that gives way lowers the preference of its routes. A booting node does not
    /// leave its routes to a node that is chosen last.
    BgpRoutes,
}

impl Role {
    /// All roles.
    pub const ALL: [Self; 3] = [Self::Layer2Owner, Self::SharedVip, Self::BgpRoutes];
}

impl NodeFault {
    /// The table of faults. `docs/design/election.md` describes how each one is found.
    fn effects(self) -> Effects {
        match self {
            // Each new connection through the node fails.
            Self::MissingProxyRules(family) => Effects {
                family: Some(family),
                layer2: Effect::GivesWay,
                sharing: Effect::GivesWay,
                bgp: Effect::GivesWay,
                unsafe_drain: Some("kube-proxy's nftables table is missing; restart kube-proxy there"),
                // The first check of a speaker cannot confirm this fault, which must last for 30 s.
                is_inherited: false,
            },
            // Only pods with `hostNetwork` are still reachable.
            Self::IpForwardingDisabled(family) => Effects {
                family: Some(family),
                layer2: Effect::GivesWay,
                sharing: Effect::GivesWay,
                bgp: Effect::GivesWay,
                unsafe_drain: Some("IP forwarding is off"),
                // Otherwise an upgrade would attract traffic that the node drops.
                is_inherited: true,
            },
            // The rules of kube-proxy stay in the kernel, so the node serves until the pods change. That is no reason to
            // move a live vip, to separate Services, or to delay a drain. A node whose kubelet is down too has stopped,
            // and loses its vips (`Candidates::stopped` in crate `announce`).
            Self::KubeProxyDown => Effects {
                family: None,
                layer2: Effect::ChosenLast,
                sharing: Effect::None,
                bgp: Effect::ChosenLast,
                unsafe_drain: None,
                is_inherited: false,
            },
        }
    }
}

impl Effects {
    fn on(&self, role: Role) -> Effect {
        match role {
            Role::Layer2Owner => self.layer2,
            Role::SharedVip => self.sharing,
            Role::BgpRoutes => self.bgp,
        }
    }
}

/// The faults of one node.
///
/// ```
/// use ironlb_model::{IpFamily, NodeFault, NodeFaults, Role};
///
/// let mut faults = NodeFaults::with_kube_proxy(Some(true));
/// faults.extend([NodeFault::IpForwardingDisabled(IpFamily::V6)]);
///
/// assert!(faults.gives_way(Role::Layer2Owner, IpFamily::V6));
/// assert!(!faults.gives_way(Role::Layer2Owner, IpFamily::V4));
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct NodeFaults {
    found: BTreeSet<NodeFault>,
    /// Some decisions need proof that kube-proxy works. The absence of its fault is none before the first health checks.
    has_kube_proxy_passed: bool,
}

impl NodeFaults {
    /// A node with only this result of kube-proxy's health check. `None` if the result is not known yet.
    #[must_use]
    pub fn with_kube_proxy(answers: Option<bool>) -> Self {
        let found = (answers == Some(false)).then_some(NodeFault::KubeProxyDown).into_iter().collect();
        Self { found, has_kube_proxy_passed: answers == Some(true) }
    }

    /// True if kube-proxy is known to pass its health check.
    #[must_use]
    pub fn has_healthy_kube_proxy(&self) -> bool {
        self.has_kube_proxy_passed
    }

    /// The result from [`NodeFaults::with_kube_proxy`].
    #[must_use]
    pub fn kube_proxy_answers(&self) -> Option<bool> {
        if self.contains(NodeFault::KubeProxyDown) { Some(false) } else { self.has_kube_proxy_passed.then_some(true) }
    }

    /// True if the node has this fault.
    #[must_use]
    pub fn contains(&self, fault: NodeFault) -> bool {
        self.found.contains(&fault)
    }

    /// The faults, in the order of the enum.
    pub fn iter(&self) -> impl Iterator<Item = NodeFault> + '_ {
        self.found.iter().copied()
    }

    /// The faults that count in a cluster. If kube-proxy is healthy on no node, the cluster probably has none.
    pub fn in_cluster(&self, has_kube_proxy: bool) -> impl Iterator<Item = NodeFault> + '_ {
        self.iter().filter(move |fault| has_kube_proxy || *fault != NodeFault::KubeProxyDown)
    }

    /// True if the node leaves its traffic of this family to nodes without such a fault.
    #[must_use]
    pub fn gives_way(&self, role: Role, family: IpFamily) -> bool {
        self.effects_on(family).any(|effects| effects.on(role) == Effect::GivesWay)
    }

    /// True if other nodes of the same rank get new traffic first, in both families. See [`NodeFaults::in_cluster`] for
    /// `has_kube_proxy`.
    #[must_use]
    pub fn is_chosen_last(&self, role: Role, has_kube_proxy: bool) -> bool {
        self.in_cluster(has_kube_proxy).any(|fault| fault.effects().on(role) == Effect::ChosenLast)
    }

    /// Why the node cannot replace a drained owner of a vip in this family. `None` if no fault prevents that.
    #[must_use]
    pub fn why_unable_to_take_over(&self, family: IpFamily) -> Option<&'static str> {
        self.effects_on(family).find_map(|effects| effects.unsafe_drain)
    }

    /// The faults that the next speaker of the node starts with.
    pub fn inherited(&self) -> impl Iterator<Item = NodeFault> + '_ {
        self.iter().filter(|fault| fault.effects().is_inherited)
    }

    fn effects_on(&self, family: IpFamily) -> impl Iterator<Item = Effects> + '_ {
        self.iter().map(NodeFault::effects).filter(move |effects| effects.family.is_none_or(|own| own == family))
    }
}

impl Extend<NodeFault> for NodeFaults {
    fn extend<T: IntoIterator<Item = NodeFault>>(&mut self, faults: T) {
        self.found.extend(faults);
        self.has_kube_proxy_passed &= !self.contains(NodeFault::KubeProxyDown);
    }
}
