//! The aggregates that this node advertises, and unused addresses in them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::{IpFamily, Neighbor, Prefix, is_subnet};

use super::routes::destinations;
use crate::BgpPlan;

impl BgpPlan {
    /// The aggregates of this node's vips, each with the lowest and the highest unused address. For a full aggregate
    /// these are its first and last address: ports that the vips do not serve are unused as well.
    #[must_use]
    pub fn aggregates(&self) -> BTreeMap<Prefix, [IpAddr; 2]> {
        let mut aggregates = BTreeMap::new();
        for (vip, route) in self.vips.iter() {
            // Most vips add nothing, so they need no look at each session.
            if route.eip.aggregates(*vip).all(|aggregate| aggregates.contains_key(&aggregate)) {
                continue;
            }
            let advertised = self.sessions.keys().flat_map(|peer| destinations(*vip, route, peer));
            for aggregate in advertised.map(|destination| destination.prefix).filter(is_subnet) {
                aggregates.entry(aggregate).or_insert_with(|| self.outermost_unused_addresses(aggregate));
            }
        }
        aggregates
    }

    /// A router of this family, as a possible source of packets. The `ip rule`s of the node may depend on the source.
    #[must_use]
    pub fn router(&self, family: IpFamily) -> Option<IpAddr> {
        self.sessions.values().find_map(|session| match session.peering.neighbor {
            Neighbor::Address(address) if IpFamily::of(address) == family => Some(address),
            _ => None,
        })
    }

    fn outermost_unused_addresses(&self, aggregate: Prefix) -> [IpAddr; 2] {
        let first = aggregate.network();
        let last = aggregate.broadcast();
        // The search takes at most one step more than there are vips, because each step except the last finds a vip.
        let addresses = (bits(first)..=bits(last)).filter_map(|bits| address(bits, aggregate));
        let mut unused = addresses.filter(|address| !self.vips.contains_key(address));

        let lowest = unused.clone().next().unwrap_or(first);
        let highest = unused.next_back().unwrap_or(last);
        [lowest, highest]
    }
}

fn bits(address: IpAddr) -> u128 {
    match address {
        IpAddr::V4(address) => address.to_bits().into(),
        IpAddr::V6(address) => address.to_bits(),
    }
}

/// The address with these bits, in the family of the prefix.
fn address(bits: u128, of: Prefix) -> Option<IpAddr> {
    match of {
        Prefix::V4(_) => u32::try_from(bits).ok().map(|bits| IpAddr::V4(bits.into())),
        Prefix::V6(_) => Some(IpAddr::V6(bits.into())),
    }
}
