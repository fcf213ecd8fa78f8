//! The LAN of the simulation: frames between nodes, kernels that answer ARP, a gateway, and cables that are cut.

use std::collections::BTreeSet;

/// The host that is no node.
pub(crate) const GATEWAY: u32 = u32::MAX;

#[derive(Debug, Clone, Default)]
pub(crate) struct Network {
    /// Frames from the first node do not reach the second.
    cut: BTreeSet<(u32, u32)>,
    /// Nodes that send nothing, and nodes that receive nothing.
    mute: BTreeSet<u32>,
    deaf: BTreeSet<u32>,
    /// A switch answers ARP for nodes without power.
    pub(crate) has_proxy: bool,
    /// Hellos do not pass, but ARP does.
    pub(crate) lacks_hellos: bool,
    /// The switch drops what this node answers for vips.
    pub(crate) drops_answers_of: Option<u32>,
    /// One of a thousand frames is lost.
    pub(crate) loss: u64,
}

impl Network {
    pub(crate) fn passes(&self, from: u32, to: u32) -> bool {
        from != to && !self.cut.contains(&(from, to)) && !self.mute.contains(&from) && !self.deaf.contains(&to)
    }

    /// True if frames between this node and one other host do not pass.
    pub(crate) fn has_cut(&self, node: u32) -> bool {
        self.cut.iter().any(|(from, to)| *from == node || *to == node)
    }

    /// Cuts or repairs one direction.
    pub(crate) fn cut(&mut self, from: u32, to: u32, is_cut: bool) {
        set(&mut self.cut, (from, to), is_cut);
    }

    pub(crate) fn mute(&mut self, node: u32, is_mute: bool) {
        set(&mut self.mute, node, is_mute);
    }

    pub(crate) fn deafen(&mut self, node: u32, is_deaf: bool) {
        set(&mut self.deaf, node, is_deaf);
    }

    /// True if the node cannot answer a client: it does not receive the probe, or does not send the answer.
    pub(crate) fn is_off(&self, node: u32) -> bool {
        self.mute.contains(&node) || self.deaf.contains(&node)
    }

    /// Parts the LAN: the gateway stays with the nodes that are not in `part`.
    pub(crate) fn part(&mut self, part: &BTreeSet<u32>, nodes: u32, is_cut: bool) {
        for one in part {
            for other in (0..nodes).chain([GATEWAY]).filter(|n| !part.contains(n)) {
                self.cut(*one, other, is_cut);
                self.cut(other, *one, is_cut);
            }
        }
    }
}

fn set<T: Ord>(set: &mut BTreeSet<T>, value: T, is_in: bool) {
    if is_in {
        set.insert(value);
    } else {
        set.remove(&value);
    }
}
