//! To which node this node forwards the packets of a connection that it does not know.
//!
//! The nodes that may have connections to a vip form a ring, in the order of their names. A move never changes this
//! order, so the nodes need not change their rules in the same moment.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_announce::{Vip, blocked_paths};
use ironlb_model::{
    Eip, EipName, Hop, Interface, IpFamily, Node, NodeName, Prefix, ReducedEndpoints, ReportedInterface, Served,
    ShortVec, SpeakerSummary, TrafficPolicy,
};

use crate::inputs::is_on_link;
use crate::{RuleInputs, RulePlan};

const MAX_OTHERS: usize = Hop::MAX_NODES as usize - 1;

/// Another node on a subnet of this node.
pub(super) struct Member<'a> {
    report: &'a SpeakerSummary,
    pub(super) address: IpAddr,
    /// True if its hellos arrive.
    is_heard: bool,
    is_dead: bool,
    /// True if the node forwards the packets that it does not know. Otherwise it resets their connections.
    pub(super) forwards: bool,
}

type Members<'a> = BTreeMap<&'a NodeName, Member<'a>>;

/// The ring of one vip on one LAN.
struct Ring<'a> {
    /// The other nodes, in the order in which a packet from this node visits them.
    others: ShortVec<&'a Member<'a>>,
    /// True if the other nodes forward packets to this one.
    includes_own: bool,
}

/// The rings of one family.
pub(crate) struct Rings<'a> {
    inputs: &'a RuleInputs<'a>,
    lans: Vec<(&'a Interface, Members<'a>)>,
    /// Each vip with each recent owner, sorted. The reports show the owners from before the start of this speaker.
    owners: Vec<(IpAddr, &'a NodeName)>,
    /// The addresses of the nodes whose forwarded packets do not arrive, each with the Eip.
    blocked: BTreeSet<(IpAddr, &'a EipName)>,
}

impl<'a> Rings<'a> {
    pub(crate) fn new(inputs: &'a RuleInputs<'a>, external: &[&'a Interface], family: IpFamily) -> Self {
        let lans = external.iter().map(|nic| (*nic, members_on(nic, family, inputs))).collect();

        let current = reports_of_others(inputs).filter(|report| report.ready);
        let reported = current.flat_map(|report| report.recently_owned.iter().map(|vip| (*vip, &report.node)));
        let mut owners: Vec<_> = inputs.step.owners.all().chain(reported).collect();
        owners.sort();
        owners.dedup();

        let blocked = blocked_paths(inputs.snapshot, &inputs.report.blocked_paths);
        Self { inputs, lans, owners, blocked: blocked.map(|path| (path.address, &path.eip)).collect() }
    }

    /// The addresses of the other nodes on all LANs.
    pub(crate) fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        self.lans.iter().flat_map(|(_, lan)| lan.values()).map(|member| member.address)
    }

    /// The interfaces on which packets for the vip can arrive, each with the other nodes there.
    pub(super) fn lans_of(&self, vip: &Vip<'_>) -> impl Iterator<Item = &(&'a Interface, Members<'a>)> {
        let has_lan = !vip.in_bgp() && self.lans.iter().any(|(nic, _)| self.has_subnet(nic, vip.address));
        self.lans.iter().filter(move |(nic, _)| !has_lan || self.has_subnet(nic, vip.address))
    }

    fn has_subnet(&self, nic: &Interface, vip: IpAddr) -> bool {
        is_on_link(&nic.prefixes, vip) || self.inputs.lost_prefixes(nic).any(|lost| is_on_link(&[lost], vip))
    }

    /// The address under which a member knows this node.
    pub(super) fn own_address(&self, member: &Member<'_>) -> Option<IpAddr> {
        let RuleInputs { snapshot, report, .. } = self.inputs;
        let mut nics = member.report.interfaces.iter();
        let nic = nics.find(|nic| nic.prefixes.iter().any(|prefix| prefix.addr() == member.address))?;
        let prefixes: Vec<Prefix> = nic.all_prefixes().copied().collect();
        ring_address(
            snapshot.nodes.get(&report.node)?,
            addresses_of(&report.interfaces),
            &prefixes,
            IpFamily::of(member.address),
        )
    }

    /// True if more nodes of this LAN serve the vip than a ring can have.
    pub(super) fn is_too_large(&self, vip: &Vip<'_>, lan: &Members<'a>) -> bool {
        self.ring(vip, lan).is_none()
    }

    /// True if the node can be in a ring of this Eip. With BGP, a ring has all nodes of a small subnet.
    pub(super) fn may_include(&self, node: &NodeName, eip: &Eip, lan: &Members<'a>) -> bool {
        let has_all = eip.in_bgp() && lan.len() <= MAX_OTHERS;
        has_all || self.inputs.snapshot.nodes.get(node).is_some_and(|node| self.may_announce(node, eip))
    }

    fn may_announce(&self, node: &Node, eip: &Eip) -> bool {
        eip.selects(node) && (eip.in_layer2() || has_peer(self.inputs, node))
    }

    /// The hops of these vips. Adds the nodes to probe to `plan`.
    pub(crate) fn plan_hops(&self, vips: &[Vip<'_>], plan: &mut RulePlan) -> Vec<(IpAddr, Hop)> {
        let mut hops = Vec::new();
        for vip in vips {
            for (nic, lan) in self.lans_of(vip) {
                if let Some(hop) = self.plan_hop(vip, nic, lan, plan) {
                    hops.push((vip.address, hop));
                }
            }
        }
        hops
    }

    /// `None` if this node forwards nothing for the vip on this interface. Records in `plan` which nodes to probe, and
    /// whether the ring is too large.
    fn plan_hop(&self, vip: &Vip<'_>, nic: &Interface, lan: &Members<'a>, plan: &mut RulePlan) -> Option<Hop> {
        let resets = !has_only_own_pods(vip, &self.inputs.report.node);
        if nic.prefixes.iter().any(|own| self.is_blocked(own.addr(), vip)) {
            // The network drops what this node forwards. A reset is better than a connection that hangs.
            return Some(Hop { interface: nic.index, next: None, last: None, nodes: 1, resets });
        }

        let Some(ring) = self.ring(vip, lan) else {
            plan.too_many_nodes.get_or_insert(vip.address);
            return None;
        };
        let without_rules = self.owners_without_rules(vip, lan);
        if ring.others.is_empty() && without_rules.is_empty() {
            // No other node can have a connection.
            return None;
        }

        // A node outside the ring gets no packets yet, and a LAN can have hundreds of such nodes. So it sends no
        // probes. Without a carrier, all others would seem dead, and would be skipped after its return.
        if ring.includes_own && nic.up {
            for address in addresses_to_probe(&ring.others).chain(addresses_to_probe(&without_rules)) {
                plan.probed.insert((nic.name.clone(), address));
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
    fn ring<'m>(&self, vip: &Vip<'_>, lan: &'m Members<'a>) -> Option<Ring<'m>> {
        let own = self.inputs.report;
        let mut includes_own = vip.in_bgp() || self.owners_of(vip).any(|node| *node == own.node);
        let mut others = self.with_connections(vip, lan, |member| self.forwards(member, vip));
        if others.len() > MAX_OTHERS {
            // Give up the connections of nodes that no longer serve the vip.
            others = self.with_connections(vip, lan, |member| {
                self.forwards(member, vip) && self.serves(&member.report.node, vip)
            });
            includes_own &= self.serves(&own.node, vip);
        }
        if others.len() > MAX_OTHERS {
            return None;
        }

        let before_own = others.partition_point(|member| member.report.node < own.node);
        others.rotate_left(before_own);
        Some(Ring { others, includes_own })
    }

    /// The nodes that pass `is_wanted` and may have connections to the vip, sorted by name. With BGP, the list ends
    /// when it is too long for a ring.
    fn with_connections<'m>(
        &self,
        vip: &Vip<'_>,
        lan: &'m Members<'a>,
        is_wanted: impl Fn(&&Member<'_>) -> bool,
    ) -> ShortVec<&'m Member<'a>> {
        if vip.in_bgp() {
            return lan.values().filter(is_wanted).take(MAX_OTHERS + 1).collect();
        }
        self.owners_of(vip).filter_map(|node| lan.get(node)).filter(is_wanted).collect()
    }

    /// The recent owners that may have connections, but would reset those of other nodes.
    fn owners_without_rules<'m>(&self, vip: &Vip<'_>, lan: &'m Members<'a>) -> Vec<&'m Member<'a>> {
        let owners = self.owners_of(vip).filter_map(|node| lan.get(node));
        owners.filter(|owner| !self.forwards(owner, vip) && self.serves(&owner.report.node, vip)).collect()
    }

    fn forwards(&self, member: &Member<'_>, vip: &Vip<'_>) -> bool {
        member.forwards && !self.is_blocked(member.address, vip)
    }

    /// True if the network drops the packets that the node with this address forwards for the vip.
    fn is_blocked(&self, node: IpAddr, vip: &Vip<'_>) -> bool {
        node.is_ipv4() == vip.address.is_ipv4()
            && vip.eip.as_ref().is_some_and(|eip| self.blocked.contains(&(node, &eip.name)))
    }

    fn owners_of(&self, vip: &Vip<'_>) -> impl Iterator<Item = &'a NodeName> {
        let from = self.owners.partition_point(|(address, _)| *address < vip.address);
        self.owners[from..].iter().take_while(|(address, _)| *address == vip.address).map(|(_, node)| *node)
    }

    /// True if clients can reach a pod through this node, also one that terminates.
    fn serves(&self, node: &NodeName, vip: &Vip<'_>) -> bool {
        let has_pod = |Served { service, .. }: &Served<'_>| {
            service.traffic_policy == TrafficPolicy::Cluster
                || self.inputs.placements.get(&service.id).is_some_and(|placement| placement.has_local_pod_on(node))
        };
        if !vip.holders.is_served_without_endpoints && !vip.holders.served.iter().any(has_pod) {
            return false;
        }
        match (&vip.eip, self.inputs.snapshot.nodes.get(node)) {
            (Some(eip), Some(node)) => self.may_announce(node, eip),
            _ => true,
        }
    }
}

fn reports_of_others<'a>(inputs: &RuleInputs<'a>) -> impl Iterator<Item = &'a SpeakerSummary> {
    inputs.snapshot.speakers.values().map(AsRef::as_ref).filter(|report| report.node != inputs.report.node)
}

/// The other nodes with an address in a subnet of this interface.
fn members_on<'a>(nic: &Interface, family: IpFamily, inputs: &RuleInputs<'a>) -> Members<'a> {
    let mut prefixes = inputs.all_prefixes(nic);
    prefixes.extend(inputs.lost_prefixes(nic));
    let mut members = Members::new();
    for report in reports_of_others(inputs) {
        let Some(node) = inputs.snapshot.nodes.get(&report.node) else { continue };
        let lost = inputs.lost_addresses.of(&node.name).map(|(_, prefix)| prefix.addr());
        let Some(address) = ring_address(node, addresses_of(&report.interfaces).chain(lost), &prefixes, family) else {
            continue;
        };

        let is_heard = inputs.heard.get(&nic.name).is_some_and(|heard| heard.contains(&report.node));
        let is_dead = !is_heard && inputs.probes.is_dead(&nic.name, address);
        let forwards = (is_heard || report.ready) && report.forwards.contains(&family);
        members.insert(&report.node, Member { report, address, is_heard, is_dead, forwards });
    }
    members
}

fn first_alive(members: &[&Member<'_>]) -> Option<IpAddr> {
    members.iter().find(|member| !member.is_dead).map(|member| member.address)
}

/// The nodes without hellos whose death or return would change [`first_alive`].
fn addresses_to_probe(members: &[&Member<'_>]) -> impl Iterator<Item = IpAddr> {
    let dead = members.iter().take_while(|member| member.is_dead).count();
    members.iter().take(dead + 1).filter(|member| !member.is_heard).map(|member| member.address)
}

fn has_peer(inputs: &RuleInputs<'_>, node: &Node) -> bool {
    inputs.snapshot.bgp_peers.values().filter_map(|peer| peer.peering.as_ref()).any(|peering| peering.selects(node))
}

/// True if the node sends all connections to pods of its own, without masquerading. Such a pod can continue a
/// connection whose conntrack entry was lost. In all other cases kube-proxy drops the packet, or may choose the pod of
/// a dead node.
fn has_only_own_pods(vip: &Vip<'_>, node: &NodeName) -> bool {
    vip.holders.served.iter().all(|Served { service, endpoints }| {
        service.traffic_policy == TrafficPolicy::Local
            && endpoints
                .and_then(ReducedEndpoints::on_nodes)
                .is_some_and(|all| all.usable_on(node, IpFamily::of(vip.address)))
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
