//! Which nodes are alive, and which interfaces are on one LAN, as far as the objects show it.
//!
//! Speakers on one LAN also hear each other. Their hellos are faster and override these rules.

use crate::{InterfaceName, Node, NodeName, Prefix, Reported, Snapshot, SpeakerReport, is_subnet};

impl<R: Reported, E> Snapshot<R, E> {
    /// True if the node is Ready, or if only its kubelet has failed: its speaker still renews its Lease.
    #[must_use]
    pub fn is_alive(&self, node: &Node) -> bool {
        node.ready || self.has_speaker(&node.name)
    }

    /// True if the speaker of this node has started, and its report has not expired.
    #[must_use]
    pub fn has_speaker(&self, node: &NodeName) -> bool {
        self.speakers.get(node).is_some_and(|report| report.is_ready())
    }

    /// True if the node can be elected for an address without its hellos. Kubelet and speaker must both work, because a
    /// report expires only while a controller runs.
    #[must_use]
    pub fn is_electable(&self, node: &NodeName) -> bool {
        self.has_speaker(node) && self.nodes.get(node).is_some_and(|node| node.ready)
    }
}

impl SpeakerReport {
    /// The addresses of a reported interface.
    #[must_use]
    pub fn prefixes_of(&self, name: &InterfaceName) -> &[Prefix] {
        self.interfaces.iter().find(|own| own.name == *name).map_or(&[], |own| &own.prefixes)
    }

    /// The subnets of all reported interfaces.
    pub fn subnets(&self) -> impl Iterator<Item = Prefix> {
        self.interfaces.iter().flat_map(|interface| subnets(&interface.prefixes))
    }

    /// True if a list has reached its limit, so that the node may have further subnets.
    #[must_use]
    pub fn may_omit_subnets(&self) -> bool {
        let mut counts = self.interfaces.iter().map(|one| one.prefixes.iter().copied().filter(is_subnet).count());
        self.interfaces.len() >= Self::MAX_INTERFACES || counts.any(|count| count >= Self::KEPT_PREFIXES)
    }
}

/// The subnets of an interface with these addresses. Single and link-local addresses do not show a LAN.
pub fn subnets<'a>(prefixes: impl IntoIterator<Item = &'a Prefix>) -> impl Iterator<Item = Prefix> {
    prefixes.into_iter().filter(|prefix| is_subnet(prefix) && !is_link_local(prefix)).map(Prefix::trunc)
}

/// True if two interfaces with these addresses are on one LAN: they have a subnet in common.
#[must_use]
pub fn is_same_lan(one: &[Prefix], other: &[Prefix]) -> bool {
    subnets(one).any(|subnet| subnets(other).any(|same| same == subnet))
}

/// True for 169.254.0.0/16 and fe80::/10, which every link has.
#[must_use]
pub fn is_link_local(prefix: &Prefix) -> bool {
    match prefix {
        Prefix::V4(prefix) => prefix.addr().is_link_local(),
        Prefix::V6(prefix) => prefix.addr().is_unicast_link_local(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{node, snapshot_of};

    #[test]
    fn node_with_a_current_report_is_electable_only_while_it_is_ready() {
        for ready in [true, false] {
            let report = SpeakerReport { ready: true, ..SpeakerReport::default() };
            let snapshot = snapshot_of(Node { ready, ..node() }, report);

            assert_eq!(snapshot.is_electable(&node().name), ready);
        }
    }

    #[test]
    fn single_address_on_two_nodes_does_not_join_their_lans() {
        let with_anycast = |own: &str| [own, "203.0.113.1/32"].map(|text| text.parse::<Prefix>().unwrap());

        assert!(is_same_lan(&with_anycast("10.0.0.1/24"), &with_anycast("10.0.0.2/24")));
        assert!(!is_same_lan(&with_anycast("10.0.0.1/24"), &with_anycast("10.0.1.2/24")));
    }
}
