//! What the rules read of the decision of this node.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_announce::{Announcements, Owners, Step, WithholdCause};
use ironlb_model::{ExcludeLabel, InterfaceName, Peering, Prefix, ReturnPath, join};

/// The part of a [`Step`] that the rules read.
///
/// One move causes several decisions, and most of them differ only in other parts, such as the wait for kube-proxy. An
/// equal value causes no plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnStep {
    pub(crate) owners: Arc<Owners>,
    pub(crate) vips: Arc<OwnVips>,
    /// The vips that may belong to another host, because they are in conflict or in no Eip.
    pub(crate) of_other_hosts: BTreeSet<IpAddr>,
    /// The interfaces for Layer 2, and the others on which packets of clients arrive.
    pub(crate) interfaces: BTreeSet<InterfaceName>,
    /// One for each BGP session.
    pub(crate) peerings: Vec<Peering>,
    /// The advertised aggregates.
    pub(crate) aggregates: Vec<Prefix>,
    pub(crate) return_paths: Vec<ReturnPath>,
    pub(crate) exclude_label: ExcludeLabel,
}

/// The vips that this node announces, or may get by a failover. Each list is sorted.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct OwnVips {
    /// The vips that this node should own in Layer 2.
    pub(crate) elected: Vec<IpAddr>,
    /// The vips that this node may get by a failover in Layer 2.
    standing_by: Vec<IpAddr>,
    /// The vips that this node advertises by BGP.
    pub(crate) routed: Vec<IpAddr>,
}

impl From<&Step> for OwnStep {
    fn from(step: &Step) -> Self {
        use WithholdCause::{ElectedElsewhere, InConflict, NoPool, OwnedElsewhere, OwnerCutOff};

        let Announcements { layer2, withheld, bgp, interfaces, arrivals, gateways, .. } = &step.announcements;
        let (mut standing_by, mut of_other_hosts) = (Vec::with_capacity(withheld.len()), BTreeSet::new());
        for (vip, cause) in withheld {
            match cause {
                OwnedElsewhere { .. } | OwnerCutOff { .. } | ElectedElsewhere { .. } => standing_by.push(*vip),
                InConflict { .. } | NoPool => _ = of_other_hosts.insert(*vip),
                _ => {}
            }
        }

        Self {
            owners: Arc::clone(&step.owners),
            vips: Arc::new(OwnVips {
                elected: layer2.keys().copied().collect(),
                standing_by,
                routed: bgp.vips.keys().copied().collect(),
            }),
            of_other_hosts,
            interfaces: interfaces.iter().chain(arrivals.keys()).cloned().collect(),
            peerings: bgp.sessions.values().map(|session| session.peering.clone()).collect(),
            aggregates: bgp.aggregates().into_keys().collect(),
            return_paths: gateways.paths.clone(),
            exclude_label: step.exclude_label,
        }
    }
}

impl OwnVips {
    fn lists(&self) -> [&[IpAddr]; 3] {
        [&self.routed, &self.elected, &self.standing_by]
    }

    pub(crate) fn contains(&self, vip: IpAddr) -> bool {
        self.lists().iter().any(|vips| vips.binary_search(&vip).is_ok())
    }

    /// The vips that have joined or left one of the lists.
    pub(crate) fn changed_since<'a>(&'a self, older: &'a Self) -> impl Iterator<Item = &'a IpAddr> {
        let entries = |vips: &'a [IpAddr]| vips.iter().map(|vip| (vip, ()));
        let pairs = self.lists().into_iter().zip(older.lists()).filter(|(new, old)| new != old);
        let all = pairs.flat_map(move |(new, old)| join(entries(new), entries(old)));
        all.filter(|(_, new, old)| new != old).map(|(vip, ..)| vip)
    }
}
