//! A write to an object, and its result. Only the crate `k8s` knows the request that carries out the write.

use std::collections::BTreeMap;

use crate::{
    Condition, ConfNodes, EipName, IngressAddress, ObjectRef, PeerNodes, Record, ResourceVersion, ServiceId, WallTime,
};

/// A change of a label.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change<T> {
    /// Sets this value.
    Set(T),
    /// Removes the key.
    Remove,
}

/// A patch of a Service. `None` and an empty list leave a field as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServicePatch {
    /// The Service.
    pub id: ServiceId,
    /// The version that the decision saw. The write fails if the object has another version.
    pub version: ResourceVersion,
    /// `status.loadBalancer.ingress`, the whole list. Other text than an address is a host name, unless it is an
    /// address in an unusual form.
    pub ingress: Option<Vec<IngressAddress>>,
    /// The addresses in `ingress` that get `ipMode: Proxy`. The others get `VIP`.
    pub proxied: Vec<std::net::IpAddr>,
    /// Label `eip.openelb.kubesphere.io/v1alpha2`.
    pub label: Option<Change<EipName>>,
    /// Annotation `ironlb.io/allocation`. An empty record removes it.
    pub record: Option<Record>,
    /// `status.conditions`, merged by type.
    pub conditions: Vec<ConditionWrite>,
    /// Remove OpenELB's finalizer.
    pub remove_finalizer: bool,
}

/// The status of an Eip, as text for the API.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EipStatusText {
    /// `occupied`.
    pub occupied: bool,
    /// `usage`.
    pub usage: u64,
    /// `poolSize`.
    pub pool_size: i64,
    /// `firstIP`.
    pub first_ip: Option<String>,
    /// `lastIP`.
    pub last_ip: Option<String>,
    /// `v4`; left out when false.
    pub v4: bool,
    /// `ready`.
    pub ready: bool,
    /// `used`: address to `namespace/name`, several joined by `;`.
    pub used: BTreeMap<String, String>,
    /// `conditions`, the whole list.
    pub conditions: Vec<TimedCondition>,
}

/// A patch of an Eip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EipPatch {
    /// The Eip.
    pub eip: EipName,
    /// The version that the decision saw. The write fails if the object has another version.
    pub version: ResourceVersion,
    /// For `observedGeneration`.
    pub generation: i64,
    /// The whole status. The write removes other keys from `used`.
    pub status: EipStatusText,
}

/// A patch of a BgpConf or BgpPeer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectPatch {
    /// The object.
    pub object: ObjectRef,
    /// The version that the decision saw. The write fails if the object has another version.
    pub version: ResourceVersion,
    /// For `observedGeneration`.
    pub generation: i64,
    /// `status.conditions`, the whole list.
    pub conditions: Vec<TimedCondition>,
    /// The rest of the status.
    pub nodes: ShownNodes,
}

/// What the status of a BGP object says about the nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ShownNodes {
    /// Of a BgpConf.
    Conf(ConfNodes),
    /// Of a BgpPeer.
    Peer(PeerNodes),
}

/// A change of one condition of a Service. The API server merges these conditions by type, and keeps a time that is not
/// written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConditionWrite {
    /// Adds or changes the condition.
    Set {
        /// The condition.
        condition: Condition,
        /// Sets `lastTransitionTime` to now. Otherwise the patch has no time.
        transition: bool,
    },
    /// Removes the condition.
    Remove {
        /// The type of the condition.
        kind: String,
    },
}

/// A condition in a list that is replaced as a whole (custom resources).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TimedCondition {
    /// The condition.
    pub condition: Condition,
    /// `lastTransitionTime`; `None` is now.
    pub since: Option<WallTime>,
}

/// The result of a write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum WriteOutcome {
    /// The write gave the object this version.
    Written {
        /// The new version.
        version: ResourceVersion,
    },
    /// The write changed nothing, so no watch reports it.
    Unchanged {
        /// The version of the object.
        version: ResourceVersion,
    },
    /// The object has changed since it was read, or it exists already. Nothing was written.
    Conflict,
    /// The object does not exist. Nothing was written.
    Gone,
    /// The API server refused the write: a policy, a validation, a missing permission, or too many requests. Nothing
    /// was written.
    Refused {
        /// The HTTP status: 4xx.
        code: u16,
        /// The API server's message.
        message: String,
    },
    /// The write was not sent.
    Unreachable {
        /// The error.
        message: String,
    },
    /// The write was sent, and no useful answer came. The API server may have carried it out, or may do so later.
    Unknown {
        /// The error.
        message: String,
    },
}

impl WriteOutcome {
    /// The HTTP status "Too Many Requests".
    pub const TOO_MANY_REQUESTS: u16 = 429;

    /// The value of the metric label `outcome`.
    #[must_use]
    pub fn category(&self) -> &'static str {
        match self {
            Self::Written { .. } => "Written",
            Self::Unchanged { .. } => "Unchanged",
            Self::Conflict => "Conflict",
            Self::Gone => "Gone",
            Self::Refused { .. } => "Refused",
            Self::Unreachable { .. } => "Unreachable",
            Self::Unknown { .. } => "Unknown",
        }
    }
}
