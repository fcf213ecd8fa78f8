//! What the plan of all rules reads of the pods, beyond what the decision gets.

use std::ptr;
use std::sync::Arc;

use ironlb_announce::Vip;
use ironlb_model::{
    Endpoints, EndpointsMap, IpFamily, Memo, NodeName, Service, ServiceId, ServiceMap, ShortVec, TrafficPolicy,
};

use crate::RuleInputs;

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

/// The placements by the addresses of their Services in memory, which a vip shares with its snapshot. A lookup by name
/// for each vip would take about a quarter of the time of a plan.
pub(crate) struct Placements<'a>(Vec<(*const Service, &'a Arc<Placement>)>);

impl<'a> Placements<'a> {
    pub(crate) fn new(inputs: &RuleInputs<'a>) -> Self {
        let all = inputs.placements.beside(&inputs.snapshot.services);
        let mut all: Vec<_> =
            all.filter_map(|(service, placement)| Some((ptr::from_ref(service), placement?))).collect();
        all.retain(|(_, placement)| ***placement != Placement::default());
        all.sort_unstable_by_key(|(service, _)| *service);
        Self(all)
    }

    /// Those of the served Services of this vip. Empty placements are left out.
    pub(crate) fn of(&self, vip: &Vip) -> impl Iterator<Item = &'a Arc<Placement>> {
        vip.holders.served.iter().filter_map(|served| {
            let position = self.0.binary_search_by_key(&Arc::as_ptr(&served.service), |(service, _)| *service).ok()?;
            Some(self.0[position].1)
        })
    }
}
