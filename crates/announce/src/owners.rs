//! Which nodes own each vip in Layer 2, and which nodes owned it recently. These nodes may have connections to the vip.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{NodeName, Timestamp};

use crate::vips::VipMap;
use crate::{LocalView, Snapshot};

/// Packets are forwarded to a former owner for at least this long. Chosen: the longest draining timeout of the load
/// balancers of AWS and Google Cloud.
const DRAINING_TIME: Duration = Duration::from_hours(1);

/// The owners that one speaker has seen.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Owners {
    /// Sorted.
    current: Vec<(IpAddr, NodeName)>,
    /// Each with the end of its draining time.
    former: BTreeMap<(IpAddr, NodeName), Timestamp>,
}

impl Owners {
    /// The owners before the first decision: this node continues with the report of its last speaker.
    pub(crate) fn reported(snapshot: &Snapshot, node: &NodeName) -> Self {
        let vips = snapshot.speakers.get(node).into_iter().flat_map(|report| &report.recently_owned);
        Self::of_node(vips.copied(), node)
    }

    /// One node has these sorted vips. It becomes a former owner of each one that it does not claim.
    pub(crate) fn of_node(vips: impl IntoIterator<Item = IpAddr>, node: &NodeName) -> Self {
        Self { current: vips.into_iter().map(|vip| (vip, node.clone())).collect(), former: BTreeMap::new() }
    }

    /// The owners at `now`. A node that has lost a vip stays its former owner for [`DRAINING_TIME`].
    ///
    /// This node counts as an owner of the `awaited` addresses, so it becomes a former owner when they become vips.
    pub(crate) fn updated(&self, vips: &VipMap, awaited: &[IpAddr], view: &LocalView, now: Timestamp) -> Self {
        let mut current: Vec<_> = view.owners.iter().map(|(vip, node)| (*vip, node.clone())).collect();
        current.extend(awaited.iter().map(|address| (*address, view.node.clone())));
        current.sort();
        current.dedup();

        let is_current = |owner: &(IpAddr, NodeName)| current.binary_search(owner).is_ok();
        let mut former = self.former.clone();
        if current != self.current {
            let replaced = self.current.iter().filter(|owner| !is_current(owner));
            former.extend(replaced.map(|owner| (owner.clone(), now + DRAINING_TIME)));
        }

        // While packets still arrive, the report of this node must keep it in the rings of the other nodes.
        for ((_, node), until) in &mut former {
            if *until <= now && *node == view.node && view.receives_forwarded {
                *until = now + DRAINING_TIME;
            }
        }

        former.retain(|owner, until| *until > now && !is_current(owner));
        // A released vip has no connections to keep.
        former.retain(|(address, _), _| vips.contains_key(address));
        Self { current, former }
    }

    /// Each vip with each current or former owner.
    pub fn all(&self) -> impl Iterator<Item = (IpAddr, &NodeName)> {
        self.current.iter().chain(self.former.keys()).map(|(vip, node)| (*vip, node))
    }

    /// The vips that this node owns now.
    pub fn owned_by(&self, node: &NodeName) -> impl Iterator<Item = IpAddr> {
        self.current.iter().filter(move |(_, owner)| owner == node).map(|(vip, _)| *vip)
    }

    /// When the next draining time ends.
    pub(crate) fn next_change(&self) -> Option<Timestamp> {
        self.former.values().min().copied()
    }
}
