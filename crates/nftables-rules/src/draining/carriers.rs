//! Which nodes may have connections to a vip, as its owners or for their pods.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_model::{NodeName, ShortVec};

use crate::vip_services::VipServices;
use crate::{Placement, RuleInputs};

/// What a ring reads of one vip, beside the [`Vip`](ironlb_announce::Vip) itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Carriers {
    /// The recent owners, sorted.
    pub(super) owners: ShortVec<NodeName>,
    /// See [`VipServices::local_pods`].
    pub(super) local_pods: ShortVec<Arc<Placement>>,
}

/// Each vip with each recent owner, sorted. The reports show the owners from before the start of this speaker.
pub(crate) struct RecentOwners<'a>(Vec<(IpAddr, &'a NodeName)>);

impl<'a> RecentOwners<'a> {
    pub(crate) fn new(inputs: &RuleInputs<'a>) -> Self {
        let current = inputs.reports_of_others().filter(|report| report.ready);
        let reported = current.flat_map(|report| report.recently_owned.iter().map(|vip| (*vip, &report.node)));
        let mut owners: Vec<_> = inputs.step.owners.all().chain(reported).collect();
        owners.sort();
        owners.dedup();
        Self(owners)
    }

    /// A function that returns the carriers of a vip. Call it in the order of the addresses.
    pub(crate) fn carriers_in_order(&self) -> impl FnMut(IpAddr, &VipServices) -> Carriers {
        let mut all = self.0.iter().peekable();
        move |vip, services| {
            let mut owners = ShortVec::new();
            while let Some((address, node)) = all.next_if(|(address, _)| *address <= vip) {
                if *address == vip {
                    owners.push((*node).clone());
                }
            }
            Carriers { owners, local_pods: services.local_pods.clone() }
        }
    }
}
