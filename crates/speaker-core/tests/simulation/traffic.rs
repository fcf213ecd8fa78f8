//! Counts the frames of the speakers.

use std::collections::BTreeMap;

/// The usual limit of ARP inspection on a port, in frames a second.
pub(crate) const ARP_LIMIT: usize = 15;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Hello,
    /// An ARP probe of membership or of conflict detection, or the reply to one.
    Arp,
    /// The same for the ring and for pod failover.
    RulesArp,
    Announcement,
    Refresh,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Frame {
    pub(crate) millis: u64,
    pub(crate) from: u32,
    pub(crate) kind: Kind,
    /// True for a broadcast, and for unicast to a MAC address that the switch does not know.
    pub(crate) reaches_all: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Traffic(pub(crate) Vec<Frame>);

impl Traffic {
    /// The frames that a host outside the cluster has received.
    pub(crate) fn at_bystander(&self) -> usize {
        self.0.iter().filter(|frame| frame.reaches_all).count()
    }

    /// The same in the worst second, without announcements.
    pub(crate) fn peak_at_bystander(&self) -> usize {
        let received = self.0.iter().filter(|frame| frame.reaches_all && frame.kind != Kind::Announcement);
        most_in_a_second(&received.map(|frame| frame.millis).collect::<Vec<_>>())
    }

    /// The most frames of these kinds that one node has sent in a second.
    pub(crate) fn peak_of_a_node(&self, kinds: &[Kind]) -> usize {
        let mut by_node: BTreeMap<u32, Vec<u64>> = BTreeMap::new();
        for frame in self.0.iter().filter(|frame| kinds.contains(&frame.kind)) {
            by_node.entry(frame.from).or_default().push(frame.millis);
        }
        by_node.values().map(|times| most_in_a_second(times)).max().unwrap_or(0)
    }
}

fn most_in_a_second(times: &[u64]) -> usize {
    let counts = times.iter().enumerate().map(|(first, from)| times.partition_point(|at| *at < from + 1000) - first);
    counts.max().unwrap_or(0)
}
