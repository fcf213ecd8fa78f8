//! The aggregates that this node advertises, and unused addresses in them.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::{IpFamily, Neighbor, Prefix};

use super::routes::prefix;
use crate::BgpPlan;

impl BgpPlan {
    /// The aggregates of this node's vips, each with the lowest and the highest unused address. For a full aggregate these are its first
    /// and last address: ports that the vips do not serve are unused as well.
    #[must_use]
    pub fn aggregates(&self) -> BTreeMap<Prefix, [IpAddr; 2]> {
        let all = self.vips.iter().map(|(vip, route)| prefix(*vip, route));
        let mut aggregates = BTreeMap::new();
        for aggregate in all.filter(|aggregate| aggregate.prefix_len() < aggregate.max_prefix_len()) {
            aggregates.entry(aggregate).or_insert_with(|| self.unused(aggregate));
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

    fn unused(&self, aggregate: Prefix) -> [IpAddr; 2] {
        let ends = [aggregate.network(), aggregate.broadcast()];
        let is_free = |address: &IpAddr| !self.vips.contains_key(address);
        // The search takes at most one step more than there are vips, because each step except the last finds a vip.
        let [lowest, highest] = ends.map(bits);
        let up = (lowest..=highest).filter_map(|bits| address(bits, aggregate)).find(is_free);
        let down = (lowest..=highest).rev().filter_map(|bits| address(bits, aggregate)).find(is_free);
        [up.unwrap_or(ends[0]), down.unwrap_or(ends[1])]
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
