//! What the commands read about ironlb's own workloads, and which parts of the cluster they could not read.

use std::fmt;
use std::time::Duration;

use crate::NodeName;

/// The Deployment of the controller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Controller {
    /// `namespace/name`.
    pub deployment: String,
    /// The arguments of its container.
    pub arguments: Vec<String>,
    /// `spec.replicas`.
    pub wanted: i32,
    /// `status.readyReplicas`.
    pub ready: i32,
}

/// The Lease of the leading controller.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Leader {
    /// The identity of the holder. It begins with the name of its pod.
    pub holder: String,
    /// The duration of the Lease after a renewal.
    pub lasts: Duration,
    /// The time since the last renewal, by the clock of the API server. `None` if the response or the Lease has no
    /// time.
    pub renewed_ago: Option<Duration>,
    /// The seconds by which the clock of the holder is ahead of the API server's. Negative if it is behind.
    pub clock_offset: i64,
}

impl Leader {
    /// True if the Lease has expired.
    #[must_use]
    pub fn is_expired(&self) -> bool {
        self.renewed_ago.is_some_and(|ago| ago > self.lasts)
    }
}

/// The DaemonSet of the speakers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SpeakerSet {
    /// The arguments of its container.
    pub arguments: Vec<String>,
    /// The number of nodes that should have a pod.
    pub wanted: i32,
    /// The number of these nodes that have a pod.
    pub scheduled: i32,
    /// The number of these nodes that have a pod of the newest template.
    pub updated: i32,
}

/// A pod of ironlb, or of the load balancer that it replaces.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PodState {
    /// False for a controller.
    pub is_speaker: bool,
    /// `None` until the pod is scheduled.
    pub node: Option<NodeName>,
    /// Why the pod is not ready, in the words of Kubernetes. `None` if it is ready.
    pub trouble: Option<String>,
    /// True if its container was last killed for lack of memory.
    pub was_out_of_memory: bool,
    /// True if it has no owner, as after `kubectl delete daemonset --cascade=orphan`.
    pub is_orphan: bool,
}

/// The fields of a Service that only `doctor` reads.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ServiceDetails {
    /// Each TCP port, and its node port.
    pub tcp_ports: Vec<(u16, Option<u16>)>,
    /// `metadata.finalizers`.
    pub finalizers: Vec<String>,
}

/// A part of the cluster that could not be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Missing {
    /// The part.
    pub part: Part,
    /// The error of the request.
    pub error: String,
    /// True if the user has no permission to read this part.
    pub is_forbidden: bool,
    /// True if the API server does not know the resource.
    pub is_not_found: bool,
}

impl Missing {
    /// The name of the CRD, if the part is missing because its CRD is not installed. The CRDs for BGP are optional.
    #[must_use]
    pub fn absent_crd(&self) -> Option<&'static str> {
        if !self.is_not_found {
            return None;
        }
        match self.part {
            Part::Eips => Some("eips.network.kubesphere.io"),
            Part::Speakers => Some("speakers.ironlb.io"),
            Part::SpeakerSummaries => Some("speakersummaries.ironlb.io"),
            _ => None,
        }
    }
}

impl fmt::Display for Missing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let problem = if self.is_forbidden { "you do not have permission to" } else { "cannot" };
        write!(f, "{problem} {} ({})", self.part.permission(), self.error)
    }
}

/// The objects that one request or a few related requests read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "`permission` describes each part")]
pub enum Part {
    Services,
    Eips,
    Namespaces,
    Nodes,
    Speakers,
    SpeakerSummaries,
    Endpoints,
    OpenElb,
    OtherLoadBalancers,
    Controller,
    Leader,
    BgpConfs,
    BgpPeers,
    SpeakerSet,
    Pods,
}

impl Part {
    /// The permission that the user needs.
    #[must_use]
    pub fn permission(self) -> &'static str {
        match self {
            Self::Services => "list services in all namespaces",
            Self::Eips => "list eips.network.kubesphere.io",
            Self::Namespaces => "list namespaces",
            Self::Nodes => "list nodes",
            Self::Speakers => "list speakers.ironlb.io",
            Self::SpeakerSummaries => "list speakersummaries.ironlb.io",
            Self::Endpoints => "list endpointslices.discovery.k8s.io",
            Self::OpenElb => {
                "list deployments.apps, daemonsets.apps, validatingwebhookconfigurations.admissionregistration.k8s.io \
                 and mutatingwebhookconfigurations.admissionregistration.k8s.io in all namespaces, and get configmaps \
                 ironlb-take-over in ironlb's namespace"
            }
            Self::OtherLoadBalancers => {
                "list daemonsets.apps and leases.coordination.k8s.io in all namespaces, and read Cilium's configuration"
            }
            Self::BgpConfs => "list bgpconfs.network.kubesphere.io",
            Self::BgpPeers => "list bgppeers.network.kubesphere.io",
            Self::SpeakerSet => "get daemonsets.apps ironlb-speaker in ironlb's namespace",
            Self::Pods => "list pods in ironlb's namespace",
            Self::Leader => "get leases.coordination.k8s.io ironlb-controller in ironlb's namespace",
            Self::Controller => "get deployments.apps ironlb-controller in ironlb's namespace",
        }
    }
}
