//! Whether the kernels of the next nodes in the rings answer ARP or NDP.
//!
//! Hellos cannot show this: BGP has none, and a node without a speaker still serves its connections.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::InterfaceName;

/// A node is skipped after this many probes without an answer. Chosen: a client that repeats its segment after 3 s gets its RST, and a
/// few lost frames reset no connection.
const MISSED: u8 = 4;

/// For each probed address: the number of probes since its last answer. A count, so that a stalled speaker finds no node dead.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeProbes(BTreeMap<(InterfaceName, IpAddr), u8>);

impl NodeProbes {
    /// The time between two rounds.
    pub const INTERVAL: Duration = Duration::from_millis(500);

    /// Counts a probe of each of these addresses, and forgets all others. Returns true if the rules must change.
    pub fn next_round(&mut self, probed: &BTreeSet<(InterfaceName, IpAddr)>) -> bool {
        let sent = |key| self.0.get(key).map_or(1, |sent| sent.saturating_add(1));
        self.0 = probed.iter().map(|key| (key.clone(), sent(key))).collect();
        self.0.values().any(|sent| *sent == MISSED + 1)
    }

    /// Notes an answer. Returns true if the rules must change.
    pub fn hear(&mut self, interface: InterfaceName, address: IpAddr) -> bool {
        self.0.get_mut(&(interface, address)).is_some_and(|sent| std::mem::take(sent) > MISSED)
    }

    pub(super) fn is_dead(&self, interface: &InterfaceName, address: IpAddr) -> bool {
        self.0.get(&(interface.clone(), address)).is_some_and(|sent| *sent > MISSED)
    }
}
