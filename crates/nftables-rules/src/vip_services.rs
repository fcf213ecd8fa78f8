//! What the rules read of the Services of one vip.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_announce::{HolderIndex, Vip};
use ironlb_model::{IpFamily, Memo, Served, ServiceId, SharedMap, ShortVec};

use crate::{Placement, RuleInputs};

/// Most vips share one value, so a pass over these values reads little memory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct VipServices {
    /// See [`Vip::node`].
    pub(crate) is_on_node: bool,
    /// True if a repeated SYN can get a pod on another node.
    pub(crate) is_retried: bool,
    /// True if one of the Services refuses some or all clients.
    pub(crate) refuses_clients: bool,
    /// The placements of the Services, if only nodes with a pod serve the vip.
    pub(crate) local_pods: ShortVec<Arc<Placement>>,
}

impl VipServices {
    pub(crate) fn of<'p>(vip: &Vip, placement_of: impl Fn(&ServiceId) -> Option<&'p Arc<Placement>>) -> Self {
        let family = IpFamily::of(vip.address);
        let mut services = vip.holders.served.iter().map(|Served { service, .. }| service);
        let placements: ShortVec<_> = services.clone().filter_map(|service| placement_of(&service.id)).collect();
        Self {
            is_on_node: vip.node.is_some(),
            is_retried: placements.iter().any(|placement| placement.retried.contains(&family)),
            refuses_clients: services.any(|service| service.is_closed(family) || !service.admits_all_clients(family)),
            local_pods: if vip.holders.are_local() {
                placements.into_iter().cloned().collect()
            } else {
                ShortVec::new()
            },
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct VipServicesMemo {
    placements: HolderIndex<Placement>,
    memo: Memo<(), IpAddr, Vip, ShortVec<Served<Placement>>, VipServices>,
}

impl VipServicesMemo {
    /// One value for each vip.
    pub(crate) fn update(&mut self, inputs: &RuleInputs<'_>) -> SharedMap<IpAddr, VipServices> {
        let holders = self.placements.update(inputs.snapshot, inputs.placements);
        self.memo.update(&(), &inputs.vips.all, &holders, |_, vip, holders| {
            Some(VipServices::of(vip, |id| {
                let position = holders?.binary_search_by_key(&id, |one| &one.service.id).ok()?;
                holders?[position].endpoints.as_ref()
            }))
        })
    }
}
