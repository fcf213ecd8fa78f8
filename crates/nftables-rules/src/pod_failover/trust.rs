//! Whether a speaker without the API server knows enough about the pods.

use std::time::Duration;

use ironlb_model::Timestamp;

use crate::RuleInputs;

/// The time in which kube-proxy follows a change that this speaker has seen. Chosen: it changes its rules once a second
/// (`minSyncPeriod`).
pub(super) const KUBE_PROXY_LAG: Duration = Duration::from_secs(2);

/// The objects count for this long after the last contact, whatever kube-proxy knows. Chosen: if one of several API
/// servers dies with the node, a speaker has found another one by then.
pub(super) const TRUSTED_FOR: Duration = Duration::from_secs(20);

/// For which nodes the objects of this speaker are good enough to replace the choice of kube-proxy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trust {
    AllNodes,
    /// kube-proxy may know more, so pod failover starts for no further node.
    AvoidedNodes,
    /// kube-proxy knows more. The addresses of the pods may belong to other pods now.
    NoNode,
}

impl Trust {
    pub(super) fn of(inputs: &RuleInputs<'_>, now: Timestamp) -> Self {
        let Some(last_contact) = inputs.last_contact.filter(|at| now.since(*at) >= TRUSTED_FOR) else {
            return Self::AllNodes;
        };
        match inputs.proxy_changed_at {
            Some(changed_at) if changed_at.since(last_contact) > KUBE_PROXY_LAG => Self::NoNode,
            Some(_) => Self::AllNodes,
            None => Self::AvoidedNodes,
        }
    }
}
