//! What the plan of all rules reads of the pods, beyond what the decision gets.

use ironlb_model::{
    Endpoints, EndpointsMap, IpFamily, Memo, NodeName, Service, ServiceId, ServiceMap, ShortVec, TrafficPolicy,
};

/// What [`Placement::of_all`] has computed for the last pods.
pub type PlacementMemo = Memo<(), ServiceId, Service, Endpoints, Placement>;

/// Where the pods of one Service are.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Placement {
    /// The families in which a repeated SYN can get a pod on another node.
    pub(crate) retried: ShortVec<IpFamily>,
    /// With `Local`, the nodes with a pod in any state, because such a pod can have connections. Sorted.
    nodes: Vec<NodeName>,
}

impl Placement {
    /// The placement of each Service with endpoints.
    pub fn of_all(services: &ServiceMap<Service>, pods: &EndpointsMap, memo: &mut PlacementMemo) -> ServiceMap<Self> {
        memo.update(&(), services, pods, |_, service, all| Some(Self::of(service, all?)))
    }

    fn of(service: &Service, all: &Endpoints) -> Self {
        if service.traffic_policy == TrafficPolicy::Local {
            return Self { nodes: all.nodes().cloned().collect(), ..Self::default() };
        }
        // With session affinity, kube-proxy chooses the same pod again.
        let has_choice = |family: &IpFamily| !service.has_affinity && all.usable_nodes(*family).nth(1).is_some();
        Self { retried: IpFamily::ALL.into_iter().filter(has_choice).collect(), ..Self::default() }
    }

    pub(crate) fn has_local_pod_on(&self, node: &NodeName) -> bool {
        self.nodes.binary_search(node).is_ok()
    }
}
