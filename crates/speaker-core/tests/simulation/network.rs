//! The LAN of the simulation: frames between nodes, kernels that answer ARP, a gateway, and cables that are cut.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::MacAddr;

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
    /// With ARP suppression, the switch answers broadcasts for the nodes, and for the vips in this table.
    pub(crate) suppression: Option<BTreeMap<IpAddr, MacAddr>>,
    /// A filter for source addresses.
    pub(crate) drops_probes_without_source: bool,
    /// A router answers each request that has a source, except for 192.0.0.8 (`proxy_arp_pvlan` of Linux).
    pub(crate) has_private_vlan_proxy: bool,
    /// The replies of this node have the MAC address of a bridge.
    pub(crate) behind_wireless_bridge: Option<u32>,
    /// Speakers also hear the probes of other speakers. In reality, they do so only while they probe themselves.
    pub(crate) delivers_requests: bool,
    /// Hellos do not pass, but ARP does.
    pub(crate) lacks_hellos: bool,
    /// The switch drops what this node answers for vips.
    pub(crate) drops_answers_of: Option<u32>,
    /// The gateway limits ARP, and the probes of other nodes always use up its limit before those of this one arrive.
    pub(crate) gateway_ignores: Option<u32>,
    /// One of a thousand frames is lost.
    pub(crate) loss: u64,
    /// The same for the links of single nodes: for the frames that they send, and for those that they receive.
    bad_links: BTreeMap<u32, (u64, u64)>,
    /// Only unicast hellos do not pass.
    pub(crate) drops_unicast_hellos: bool,
    /// Unicast hellos and probes do not pass.
    pub(crate) drops_unicast: bool,
    /// Even and odd nodes have their own switch. Each switch passes this many broadcasts a second to the other.
    pub(crate) broadcast_limit: Option<usize>,
    /// For each switch: the current second, and its broadcasts so far.
    broadcasts: [(u64, usize); 2],
}

impl Network {
    pub(crate) fn passes(&self, from: u32, to: u32) -> bool {
        from != to && !self.cut.contains(&(from, to)) && !self.mute.contains(&from) && !self.deaf.contains(&to)
    }

    /// Counts a broadcast for storm control. Returns which hosts it can reach.
    pub(crate) fn broadcast(&mut self, from: u32, millis: u64) -> impl Fn(u32) -> bool + use<> {
        let (second, count) = &mut self.broadcasts[from as usize % 2];
        *count = if *second == millis / 1000 { *count + 1 } else { 1 };
        *second = millis / 1000;
        let crosses = self.broadcast_limit.is_none_or(|limit| *count <= limit);
        move |to| crosses || to % 2 == from % 2
    }

    /// The link of this node loses this many of a thousand frames that the node sends, and that it receives.
    pub(crate) fn set_loss(&mut self, node: u32, sent: u64, received: u64) {
        self.bad_links.insert(node, (sent, received));
        self.bad_links.retain(|_, losses| *losses != (0, 0));
    }

    pub(crate) fn is_lossy(&self, node: u32) -> bool {
        self.bad_links.contains_key(&node)
    }

    /// True if some or all frames to or from this node get lost.
    pub(crate) fn loses_frames_of(&self, node: u32) -> bool {
        self.is_lossy(node) || self.is_off(node) || self.has_cut(node)
    }

    /// How many of a thousand frames between these hosts their links lose.
    pub(crate) fn link_loss(&self, from: u32, to: u32) -> u64 {
        let sent = self.bad_links.get(&from).map_or(0, |(sent, _)| *sent);
        let received = self.bad_links.get(&to).map_or(0, |(_, received)| *received);
        1000 - (1000 - sent) * (1000 - received) / 1000
    }

    /// True if frames between this node and one other host do not pass.
    pub(crate) fn has_cut(&self, node: u32) -> bool {
        self.cut.iter().any(|(from, to)| *from == node || *to == node)
    }

    /// Each sender and receiver between which frames do not pass.
    pub(crate) fn cuts(&self) -> impl Iterator<Item = (u32, u32)> {
        self.cut.iter().copied()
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

    pub(crate) fn only_receives(&self, node: u32) -> bool {
        self.mute.contains(&node) && !self.deaf.contains(&node)
    }

    pub(crate) fn only_sends(&self, node: u32) -> bool {
        self.deaf.contains(&node) && !self.mute.contains(&node)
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
