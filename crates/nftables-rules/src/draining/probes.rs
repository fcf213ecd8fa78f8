//! Whether the kernels of the next nodes in the rings answer ARP or NDP.
//!
//! Hellos cannot show this: BGP has none, and a node without a speaker still serves its connections.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::InterfaceName;

/// A node is skipped after this many probes without an answer. Chosen: a client that repeats its segment after 3 s
/// gets its RST, and a few lost frames reset no connection.
const MISSED: u32 = 4;

/// A silent node is probed in each of this many rounds. Chosen: 10 s, in which a short fault has ended.
const EAGER_ROUNDS: u32 = 20;

/// Later, it is probed once in this many rounds. Chosen: 10 s, which a booting node waits before it advertises.
const ROUNDS_BETWEEN_LATE_PROBES: u32 = 20;

/// The probed addresses of other nodes, each with the rounds since its last answer. A count, so that a stalled speaker
/// finds no node dead.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NodeProbes(BTreeMap<(InterfaceName, IpAddr), u32>);

impl NodeProbes {
    /// The time between two rounds.
    pub const INTERVAL: Duration = Duration::from_millis(500);

    /// Begins a round for these addresses, and forgets all others. Returns true if the rules must change.
    pub fn start_round(&mut self, probed: &BTreeSet<(InterfaceName, IpAddr)>) -> bool {
        self.0.retain(|key, _| probed.contains(key));
        for key in probed {
            let rounds = self.0.entry(key.clone()).or_default();
            *rounds = rounds.saturating_add(1);
        }
        self.0.values().any(|rounds| *rounds == MISSED + 1)
    }

    /// The addresses that get a probe in this round.
    #[must_use]
    pub fn due(&self) -> Vec<(InterfaceName, IpAddr)> {
        let is_due = |rounds: u32| rounds <= EAGER_ROUNDS || rounds.is_multiple_of(ROUNDS_BETWEEN_LATE_PROBES);
        self.0.iter().filter(|(_, rounds)| is_due(**rounds)).map(|(key, _)| key.clone()).collect()
    }

    /// Records an answer. Returns true if the rules must change.
    pub fn hear(&mut self, interface: InterfaceName, address: IpAddr) -> bool {
        let was_dead = self.is_dead(&interface, address);
        if let Some(rounds) = self.0.get_mut(&(interface, address)) {
            *rounds = 0;
        }
        was_dead
    }

    pub(super) fn is_dead(&self, interface: &InterfaceName, address: IpAddr) -> bool {
        self.0.get(&(interface.clone(), address)).is_some_and(|rounds| *rounds > MISSED)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_probes_of_a_silent_node_become_rare() {
        let address = IpAddr::from([192, 0, 2, 1]);
        let mut probes = NodeProbes::default();
        struct Row {
            minute: &'static str,
            answers: bool,
            expected: usize,
        }
        let rows = [
            Row { minute: "first", answers: true, expected: 120 },
            Row { minute: "death", answers: false, expected: 25 },
            Row { minute: "off", answers: false, expected: 6 },
            Row { minute: "back", answers: true, expected: 101 },
        ];

        for Row { minute, answers, expected } in rows {
            let mut sent = 0;
            for _ in 0..120 {
                probes.start_round(&[("eth0".into(), address)].into());
                for (interface, address) in probes.due() {
                    sent += 1;
                    if answers {
                        probes.hear(interface, address);
                    }
                }
            }

            assert_eq!(sent, expected, "{minute}");
        }
    }
}
