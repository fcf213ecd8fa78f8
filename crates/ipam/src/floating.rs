//! The addresses that have just left the interfaces of the nodes. kube-vip or keepalived may be moving such an address,
//! so the search for a free address skips it. A new leader knows none of them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{Snapshot, Timestamp};

use crate::in_use::interface_addresses;

/// Chosen: a move takes seconds, and the reboot of the only node that may have the address takes minutes.
const SKIPPED_FOR: Duration = Duration::from_mins(5);

/// Some proxies bind each vip on an interface. Chosen: after the release of a vip, the proxy removes the address and the
/// speaker reports that within this time.
const VIP_UNBOUND_WITHIN: Duration = Duration::from_secs(30);

/// Chosen: as many as ironlb is designed to serve. They need less than 1 MiB.
const MAX_ADDRESSES: usize = 10_000;

/// The addresses that left the interfaces of the nodes in the last five minutes, except vips.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FloatingAddresses {
    /// The addresses on the interfaces, each with the time from which it is the node's own. `None` for a vip.
    on_nodes: BTreeMap<IpAddr, Option<Timestamp>>,
    skipped_until: BTreeMap<IpAddr, Timestamp>,
}

impl FloatingAddresses {
    /// Records the addresses that have left since the last call. Returns [`Overlay::floating`](crate::Overlay::floating).
    pub fn observe(&mut self, snapshot: &Snapshot, now: Timestamp) -> BTreeSet<IpAddr> {
        let current = self.find_on_nodes(snapshot, now);
        self.skipped_until.retain(|address, until| *until > now && !current.contains_key(address));

        for (address, own_from) in std::mem::replace(&mut self.on_nodes, current) {
            let has_left = !self.on_nodes.contains_key(&address);
            if has_left && own_from.is_some_and(|from| from <= now) && self.skipped_until.len() < MAX_ADDRESSES {
                self.skipped_until.insert(address, now + SKIPPED_FOR);
            }
        }
        self.skipped_until.keys().copied().collect()
    }

    fn find_on_nodes(&self, snapshot: &Snapshot, now: Timestamp) -> BTreeMap<IpAddr, Option<Timestamp>> {
        let mut on_nodes = BTreeMap::new();
        for (_, report) in snapshot.speakers.iter().filter(|(node, _)| snapshot.nodes.contains_key(*node)) {
            for (address, _) in interface_addresses(report) {
                let own_from = match self.on_nodes.get(&address) {
                    None => now,
                    Some(None) => now + VIP_UNBOUND_WITHIN,
                    Some(Some(from)) => *from,
                };
                on_nodes.insert(address, Some(own_from));
            }
        }
        for vip in snapshot.services.values().flat_map(|service| service.addresses()) {
            on_nodes.entry(vip).and_modify(|own_from| *own_from = None);
        }
        on_nodes
    }

    /// The time at which the next address is no longer skipped.
    #[must_use]
    pub fn first_end(&self) -> Option<Timestamp> {
        self.skipped_until.values().copied().min()
    }
}

#[cfg(test)]
mod tests {
    use std::net::Ipv6Addr;
    use std::sync::Arc;

    use super::*;
    use crate::testing::*;

    #[test]
    fn number_of_addresses_is_limited() {
        let mut before = snapshot(&[], &[]);
        add_speaker(&mut before, "n1", &[], &[]);
        let addresses = (0..).map(|number| IpAddr::V6(Ipv6Addr::from_bits(number))).take(MAX_ADDRESSES + 1);
        Arc::make_mut(before.speakers.values_mut().next().unwrap()).other_addresses = addresses.collect();
        let mut floating = FloatingAddresses::default();
        floating.observe(&before, seconds(0));

        assert_eq!(floating.observe(&snapshot(&[], &[]), seconds(1)).len(), MAX_ADDRESSES);
    }
}
