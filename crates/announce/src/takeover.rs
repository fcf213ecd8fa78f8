//! The switch from another load balancer (`docs/design/take-over.md`).

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Hop, Interface, InterfaceName, Timestamp, is_same_lan};

use crate::vips::Vip;
use crate::{LocalView, Snapshot};

/// All speakers have noticed the removal of OpenELB after this time. Chosen: each of them searches at least every 3 s.
const NOTICED_WITHIN: Duration = Duration::from_secs(5);

/// How far one speaker is with the switch from OpenELB.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Takeover {
    /// OpenELB is installed.
    Awaited,
    /// Until this time, other speakers may still wait. This one claims only the vips that it wins, or the first speaker
    /// to notice would get all of them.
    Until(Timestamp),
    /// Also the state in a cluster that never had OpenELB.
    #[default]
    Done,
}

impl Takeover {
    pub(crate) fn advanced(self, snapshot: &Snapshot, now: Timestamp) -> Self {
        match self {
            _ if !snapshot.openelb.is_empty() => Self::Awaited,
            Self::Awaited => Self::Until(now + NOTICED_WITHIN),
            Self::Until(end) if now < end => self,
            _ => Self::Done,
        }
    }

    pub(crate) fn ends_at(self) -> Option<Timestamp> {
        if let Self::Until(end) = self { Some(end) } else { None }
    }
}

/// The Layer 2 addresses whose clients another load balancer may have sent to this node. `lans` has the
/// interfaces for Layer 2.
///
/// No object shows which node answers, so each node counts itself, and joins the ring of the address. A ring has at most
/// [`Hop::MAX_NODES`], so no node counts itself on a LAN with more speakers.
pub(crate) fn possibly_answered_here<'v>(
    vips: impl Iterator<Item = &'v Vip>,
    lans: &BTreeSet<InterfaceName>,
    snapshot: &Snapshot,
    view: &LocalView,
) -> Vec<IpAddr> {
    let mut in_layer2 = vips.filter(|vip| vip.in_layer2()).map(|vip| vip.address).peekable();
    if in_layer2.peek().is_none() {
        return Vec::new();
    }
    let nics = lans.iter().filter_map(|name| view.interfaces.by_name.get(name));
    let fits_into_ring = |nic: &&Interface| speakers_on(nic, snapshot) <= Hop::MAX_NODES.into();
    let (with_ring, without_ring): (Vec<_>, Vec<_>) = nics.partition(fits_into_ring);

    // A vip outside all subnets may be on any LAN, so it counts only if each LAN has a ring.
    let has_ring_everywhere = without_ring.is_empty() && !with_ring.is_empty();
    let is_on_lan_with_ring =
        |vip: &IpAddr| with_ring.iter().flat_map(|nic| &nic.prefixes).any(|own| own.contains(vip));
    in_layer2.filter(|vip| has_ring_everywhere || is_on_lan_with_ring(vip)).collect()
}

fn speakers_on(nic: &Interface, snapshot: &Snapshot) -> usize {
    let reports = snapshot.speakers.values();
    reports.filter(|report| report.interfaces.iter().any(|other| is_same_lan(&other.prefixes, &nic.prefixes))).count()
}
