//! Which speakers this one loses again and again, as on a cable that drops some frames. Pure.
//!
//! A short loss moves no address, so all other reports look healthy while clients lose packets.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ironlb_model::{InterfaceName, NodeName, Timestamp};

/// A node counts as unstable after this many losses within [`WINDOW`]. Chosen: no machine fails and starts again so
/// often.
const LOSSES: usize = 3;
const WINDOW: Duration = Duration::from_mins(5);

/// What this speaker knows about a link that drops frames.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Instability {
    /// Probes have shown that these links of this node do.
    OwnLinks(BTreeSet<InterfaceName>),
    /// This speaker loses these nodes again and again. The bad link may be on either side.
    Nodes(BTreeSet<NodeName>),
}

impl Instability {
    pub(crate) fn of(own_links: BTreeSet<InterfaceName>, nodes: BTreeSet<NodeName>) -> Option<Self> {
        if !own_links.is_empty() {
            return Some(Self::OwnLinks(own_links));
        }
        (!nodes.is_empty()).then_some(Self::Nodes(nodes))
    }
}

/// The times of the last losses of each node, the oldest first.
#[derive(Debug, Default)]
pub(crate) struct Losses(BTreeMap<NodeName, Vec<Timestamp>>);

impl Losses {
    pub(crate) fn add(&mut self, node: NodeName, now: Timestamp) {
        let times = self.0.entry(node).or_default();
        // A node on several LANs is lost on each of them at about the same time.
        if times.last().is_none_or(|last| now.since(*last) >= Duration::from_secs(1)) {
            times.push(now);
            times.drain(..times.len().saturating_sub(LOSSES));
        }
    }

    /// The unstable nodes. Forgets old losses.
    pub(crate) fn refresh_unstable(&mut self, now: Timestamp) -> BTreeSet<NodeName> {
        self.0.values_mut().for_each(|times| times.retain(|at| now.since(*at) < WINDOW));
        self.0.retain(|_, times| !times.is_empty());
        self.0.iter().filter(|(_, times)| times.len() >= LOSSES).map(|(node, _)| node.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_is_unstable_while_it_was_lost_three_times_in_five_minutes() {
        let at = |seconds| Timestamp::ZERO + Duration::from_secs(seconds);
        let mut losses = Losses::default();
        for (node, second) in
            [("cable", 0), ("dead", 5), ("dead", 5), ("dead", 5), ("cable", 10), ("cable", 20), ("cable", 30)]
        {
            losses.add(node.into(), at(second));
        }
        assert_eq!(losses.refresh_unstable(at(309)), ["cable".into()].into());
        assert_eq!(losses.refresh_unstable(at(310)), [].into());
        losses.refresh_unstable(at(330));
        assert!(losses.0.is_empty());
    }
}
