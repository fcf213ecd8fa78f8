//! To which node this node forwards the packets of a connection that it does not know.
//!
//! The nodes that may have connections to a vip form a ring, in the order of their names. A move never changes this
//! order, so the nodes need not change their rules in the same moment.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use ironlb_announce::{Vip, blocked_paths};
use ironlb_model::{
    BgpPeer, Eip, EipName, Hop, Interface, InterfaceName, IpFamily, Node, NodeName, Prefix, ReportedInterface, Served,
    ShortVec, TrafficPolicy,
};

use super::carriers::Carriers;
use crate::RuleInputs;
use crate::inputs::is_on_link;

const MAX_OTHERS: usize = Hop::MAX_NODES as usize - 1;

/// Another node on a subnet of this node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Member {
    node: NodeName,
    pub(super) address: IpAddr,
    /// True if its hellos arrive.
    is_heard: bool,
    is_dead: bool,
    /// True if the node forwards the packets that it does not know. Otherwise it resets their connections.
    pub(super) forwards: bool,
}

/// An interface of this node, and the other nodes there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Lan {
    pub(super) nic: Interface,
    /// See [`RuleInputs::lost_prefixes`].
    lost_prefixes: Vec<Prefix>,
    pub(super) members: BTreeMap<NodeName, Member>,
}

/// The ring of one vip on one LAN.
struct Ring<'a> {
    /// The other nodes, in the order in which a packet from this node visits them.
    others: ShortVec<&'a Member>,
    /// True if the other nodes forward packets to this one.
    includes_own: bool,
}

/// What this node does for the rings of one vip.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct VipHops {
    /// At most one for each LAN.
    pub(crate) hops: ShortVec<Hop>,
    /// See [`RulePlan::probed`](crate::RulePlan::probed).
    pub(crate) probed: Vec<(InterfaceName, IpAddr)>,
    /// True if more nodes serve the vip than a ring can have.
    pub(crate) has_too_many_nodes: bool,
}

/// All that the rings of one family follow from, except the facts about each vip. A memo compares this value, so its
/// methods can read nothing that is not compared.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Rings {
    own: NodeName,
    lans: Vec<Lan>,
    nodes: BTreeMap<NodeName, Arc<Node>>,
    peers: Vec<Arc<BgpPeer>>,
    /// For each Eip: the addresses of the nodes whose forwarded packets do not arrive.
    blocked: BTreeMap<EipName, BTreeSet<IpAddr>>,
}

impl Rings {
    pub(crate) fn new(inputs: &RuleInputs<'_>, external: &[&Interface], family: IpFamily) -> Self {
        let RuleInputs { snapshot, report, .. } = inputs;
        let mut blocked: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for path in blocked_paths(snapshot, &report.blocked_paths) {
            blocked.entry(path.eip.clone()).or_default().insert(path.address);
        }
        Self {
            own: report.node.clone(),
            lans: external.iter().map(|nic| Lan::new(nic, family, inputs)).collect(),
            nodes: snapshot.nodes.clone(),
            peers: snapshot.bgp_peers.values().cloned().collect(),
            blocked,
        }
    }

    /// The addresses of the other nodes on all LANs.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.lans.iter().flat_map(|lan| lan.members.values()).map(|member| member.address)
    }

    /// The LANs on which packets for the vip can arrive.
    pub(super) fn lans_of(&self, vip: &Vip) -> impl Iterator<Item = &Lan> {
        let has_lan = !vip.in_bgp() && self.lans.iter().any(|lan| lan.has_subnet(vip.address));
        self.lans.iter().filter(move |lan| !has_lan || lan.has_subnet(vip.address))
    }

    /// True if more nodes of this LAN serve the vip than a ring can have.
    pub(super) fn is_too_large(&self, vip: &Vip, carriers: &Carriers, lan: &Lan) -> bool {
        self.ring(vip, carriers, lan).is_none()
    }

    /// True if the node can be in a ring of this Eip. With BGP, a ring has all nodes of a small subnet.
    pub(super) fn may_include(&self, node: &NodeName, eip: &Eip, lan: &Lan) -> bool {
        let has_all = eip.in_bgp() && lan.members.len() <= MAX_OTHERS;
        has_all || self.nodes.get(node).is_some_and(|node| self.may_announce(node, eip))
    }

    fn may_announce(&self, node: &Node, eip: &Eip) -> bool {
        let mut peerings = self.peers.iter().filter_map(|peer| peer.peering.as_ref());
        eip.selects(node) && (eip.in_layer2() || peerings.any(|peering| peering.selects(node)))
    }

    pub(crate) fn hops_of(&self, vip: &Vip, carriers: &Carriers) -> VipHops {
        let mut found = VipHops::default();
        for lan in self.lans_of(vip) {
            let hop = self.plan_hop(vip, carriers, lan, &mut found);
            found.hops.extend(hop);
        }
        found
    }

    /// `None` if this node forwards nothing for the vip on this LAN. Records in `found` which nodes to probe, and
    /// whether the ring is too large.
    fn plan_hop(&self, vip: &Vip, carriers: &Carriers, lan: &Lan, found: &mut VipHops) -> Option<Hop> {
        let (nic, resets) = (&lan.nic, !has_only_own_pods(vip, &self.own));
        if nic.prefixes.iter().any(|own| self.is_blocked(own.addr(), vip)) {
            // The network drops what this node forwards. A reset is better than a connection that hangs.
            return Some(Hop { interface: nic.index, next: None, last: None, nodes: 1, resets });
        }

        let Some(ring) = self.ring(vip, carriers, lan) else {
            found.has_too_many_nodes = true;
            return None;
        };
        let without_rules = self.owners_without_rules(vip, carriers, lan);
        if ring.others.is_empty() && without_rules.is_empty() {
            // No other node can have a connection.
            return None;
        }

        // A node outside the ring gets no packets yet, and a LAN can have hundreds of such nodes. So it sends no
        // probes. Without a carrier, all others would seem dead, and would be skipped after its return.
        if ring.includes_own && nic.up {
            for address in addresses_to_probe(&ring.others).chain(addresses_to_probe(&without_rules)) {
                found.probed.push((nic.name.clone(), address));
            }
        }

        let alive = ring.others.iter().filter(|member| !member.is_dead).count();
        Some(Hop {
            interface: nic.index,
            next: first_alive(&ring.others),
            last: first_alive(&without_rules),
            nodes: u8::try_from(alive + 1).ok()?,
            resets,
        })
    }

    /// `None` if the ring would have too many nodes.
    fn ring<'m>(&self, vip: &Vip, carriers: &Carriers, lan: &'m Lan) -> Option<Ring<'m>> {
        let mut includes_own = vip.in_bgp() || carriers.owners.contains(&self.own);
        let mut others = lan.with_connections(vip, carriers, |member| self.forwards(member, vip));
        if others.len() > MAX_OTHERS {
            // Give up the connections of nodes that no longer serve the vip.
            others = lan.with_connections(vip, carriers, |member| {
                self.forwards(member, vip) && self.serves(&member.node, vip, carriers)
            });
            includes_own &= self.serves(&self.own, vip, carriers);
        }
        if others.len() > MAX_OTHERS {
            return None;
        }

        let before_own = others.partition_point(|member| member.node < self.own);
        others.rotate_left(before_own);
        Some(Ring { others, includes_own })
    }

    /// The recent owners that may have connections, but would reset those of other nodes.
    fn owners_without_rules<'m>(&self, vip: &Vip, carriers: &Carriers, lan: &'m Lan) -> Vec<&'m Member> {
        let owners = carriers.owners.iter().filter_map(|node| lan.members.get(node));
        owners.filter(|owner| !self.forwards(owner, vip) && self.serves(&owner.node, vip, carriers)).collect()
    }

    fn forwards(&self, member: &Member, vip: &Vip) -> bool {
        member.forwards && !self.is_blocked(member.address, vip)
    }

    /// True if the network drops the packets that the node with this address forwards for the vip.
    fn is_blocked(&self, node: IpAddr, vip: &Vip) -> bool {
        let blocked = vip.eip.as_ref().and_then(|eip| self.blocked.get(&eip.name));
        node.is_ipv4() == vip.address.is_ipv4() && blocked.is_some_and(|blocked| blocked.contains(&node))
    }

    /// True if clients can reach a pod through this node, also one that terminates.
    fn serves(&self, node: &NodeName, vip: &Vip, carriers: &Carriers) -> bool {
        if vip.holders.are_local() && !carriers.local_pods.iter().any(|placement| placement.has_local_pod_on(node)) {
            return false;
        }
        match (&vip.eip, self.nodes.get(node)) {
            (Some(eip), Some(node)) => self.may_announce(node, eip),
            _ => true,
        }
    }
}

impl Lan {
    /// The members are the other nodes with an address in a subnet of this interface.
    fn new(nic: &Interface, family: IpFamily, inputs: &RuleInputs<'_>) -> Self {
        let lost_prefixes: Vec<Prefix> = inputs.lost_prefixes(nic).collect();
        let mut prefixes = inputs.all_prefixes(nic);
        prefixes.extend(&lost_prefixes);
        let mut members = BTreeMap::new();
        for report in inputs.reports_of_others() {
            let Some(node) = inputs.snapshot.nodes.get(&report.node) else { continue };
            let lost = inputs.lost_addresses.of(&node.name).map(|(_, prefix)| prefix.addr());
            let Some(address) = ring_address(node, addresses_of(&report.interfaces).chain(lost), &prefixes, family)
            else {
                continue;
            };

            let is_heard = inputs.heard.get(&nic.name).is_some_and(|heard| heard.contains(&report.node));
            let is_dead = !is_heard && inputs.probes.is_dead(&nic.name, address);
            let forwards = (is_heard || report.ready) && report.forwards.contains(&family);
            members.insert(
                report.node.clone(),
                Member { node: report.node.clone(), address, is_heard, is_dead, forwards },
            );
        }
        Self { nic: nic.clone(), lost_prefixes, members }
    }

    fn has_subnet(&self, vip: IpAddr) -> bool {
        is_on_link(&self.nic.prefixes, vip) || is_on_link(&self.lost_prefixes, vip)
    }

    /// The nodes that pass `is_wanted` and may have connections to the vip, sorted by name. With BGP, the list ends
    /// when it is too long for a ring.
    fn with_connections(
        &self,
        vip: &Vip,
        carriers: &Carriers,
        is_wanted: impl Fn(&&Member) -> bool,
    ) -> ShortVec<&Member> {
        if vip.in_bgp() {
            return self.members.values().filter(is_wanted).take(MAX_OTHERS + 1).collect();
        }
        carriers.owners.iter().filter_map(|node| self.members.get(node)).filter(is_wanted).collect()
    }
}

impl Member {
    /// The address under which this member knows this node.
    pub(super) fn own_address(&self, RuleInputs { snapshot, report, .. }: &RuleInputs<'_>) -> Option<IpAddr> {
        let mut nics = snapshot.speakers.get(&self.node)?.interfaces.iter();
        let nic = nics.find(|nic| nic.prefixes.iter().any(|prefix| prefix.addr() == self.address))?;
        let prefixes: Vec<Prefix> = nic.all_prefixes().copied().collect();
        let own = snapshot.nodes.get(&report.node)?;
        ring_address(own, addresses_of(&report.interfaces), &prefixes, IpFamily::of(self.address))
    }
}

fn first_alive(members: &[&Member]) -> Option<IpAddr> {
    members.iter().find(|member| !member.is_dead).map(|member| member.address)
}

/// The nodes without hellos whose death or return would change [`first_alive`].
fn addresses_to_probe(members: &[&Member]) -> impl Iterator<Item = IpAddr> {
    let dead = members.iter().take_while(|member| member.is_dead).count();
    members.iter().take(dead + 1).filter(|member| !member.is_heard).map(|member| member.address)
}

/// True if the node sends all connections to pods of its own, without masquerading. Such a pod can continue a
/// connection whose conntrack entry was lost. In all other cases kube-proxy drops the packet, or may choose the pod of
/// a dead node.
fn has_only_own_pods(vip: &Vip, node: &NodeName) -> bool {
    vip.holders.served.iter().all(|served @ Served { service, .. }| {
        service.traffic_policy == TrafficPolicy::Local
            && served.on_nodes().is_some_and(|all| all.usable_on(node, IpFamily::of(vip.address)))
    })
}

fn addresses_of(nics: &[ReportedInterface]) -> impl Iterator<Item = IpAddr> + Clone {
    nics.iter().flat_map(|nic| &nic.prefixes).map(Prefix::addr)
}

/// Which of the `addresses` of `node` gets the packets that an interface with these prefixes forwards.
fn ring_address(
    node: &Node,
    addresses: impl Iterator<Item = IpAddr> + Clone,
    prefixes: &[Prefix],
    family: IpFamily,
) -> Option<IpAddr> {
    let mut addresses = addresses.filter(|address| IpFamily::of(*address) == family && is_on_link(prefixes, *address));
    // Of two interfaces on one subnet, the one with the InternalIP has the rules.
    addresses.clone().find(|address| node.addresses.contains(address)).or_else(|| addresses.next())
}
