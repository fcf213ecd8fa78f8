//! Which nodes may have connections to a vip, as its owners or for their pods.

use std::net::IpAddr;
use std::sync::Arc;

use ironlb_announce::Vip;
use ironlb_model::{NodeName, ShortVec};

use crate::placement::Placements;
use crate::{Placement, RuleInputs};

/// What a ring reads of one vip, beside the [`Vip`] itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Carriers {
    /// The recent owners, sorted.
    pub(super) owners: ShortVec<NodeName>,
    /// Those of its Services, if only nodes with a pod serve the vip.
    pub(super) placements: ShortVec<Arc<Placement>>,
}

/// Finds the [`Carriers`] of vips.
pub(crate) struct AllCarriers<'a> {
    /// Each vip with each recent owner, sorted. The reports show the owners from before the start of this speaker.
    owners: Vec<(IpAddr, &'a NodeName)>,
    pub(crate) placements: Placements<'a>,
}

impl<'a> AllCarriers<'a> {
    pub(crate) fn new(inputs: &RuleInputs<'a>) -> Self {
        let current = inputs.reports_of_others().filter(|report| report.ready);
        let reported = current.flat_map(|report| report.recently_owned.iter().map(|vip| (*vip, &report.node)));
        let mut owners: Vec<_> = inputs.step.owners.all().chain(reported).collect();
        owners.sort();
        owners.dedup();
        Self { owners, placements: Placements::new(inputs) }
    }

    /// Each of these vips with its carriers. The vips must be sorted.
    pub(crate) fn of<'v>(&self, vips: impl Iterator<Item = &'v Vip>) -> impl Iterator<Item = (&'v Vip, Carriers)> {
        let mut all = self.owners.iter().peekable();
        vips.map(move |vip| {
            let mut carriers = Carriers { owners: ShortVec::new(), placements: ShortVec::new() };
            while let Some((address, node)) = all.next_if(|(address, _)| *address <= vip.address) {
                if *address == vip.address {
                    carriers.owners.push((*node).clone());
                }
            }
            if vip.holders.are_local() {
                carriers.placements.extend(self.placements.of(vip).cloned());
            }
            (vip, carriers)
        })
    }
}
