//! To which node this node forwards the packets of a connection that it does not know.
//!
//! The nodes that may have connections to a vip form a ring, in the order of their names. A move never changes this order, so the nodes
//! need not change their rules in the same moment.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ironlb_model::{Hop, Interface, IpFamily, Node, NodeName, Prefix, SpeakerReport, TrafficPolicy, is_subnet};

use super::{RuleInputs, RulePlan};
use crate::bgp;
use crate::judge::selects;
use crate::vips::{Served, Vip};

const MAX_OTHERS: usize = Hop::MAX_NODES as usize - 1;

/// Another node on a subnet of this node.
struct Member<'a> {
    report: &'a SpeakerReport,
    address: IpAddr,
    /// True if its hellos arrive.
    is_heard: bool,
    is_dead: bool,
    /// True if the node forwards the packets that it does not know. Otherwise it resets their connections.
    forwards: bool,
}

type Members<'a> = BTreeMap<&'a NodeName, Member<'a>>;

/// The rings of one family.
pub(super) struct Rings<'a> {
    inputs: &'a RuleInputs<'a>,
    lans: Vec<(&'a Interface, Members<'a>)>,
    /// Each vip with each recent owner, sorted. The reports show the owners from before the start of this speaker.
    owners: Vec<(IpAddr, &'a NodeName)>,
}

impl<'a> Rings<'a> {
    pub(super) fn new(inputs: &'a RuleInputs<'a>, external: &[&'a Interface], family: IpFamily) -> Self {
        let reports = || inputs.snapshot.speakers.values().filter(|report| report.node != inputs.report.node);
        let member = |nic: &Interface, report: &'a SpeakerReport| {
            let addresses = report.interfaces.iter().flat_map(|other| &other.prefixes).map(Prefix::addr);
            let mut addresses =
                addresses.filter(|address| IpFamily::of(*address) == family && is_on_link(nic, *address));
            // Of two interfaces on one subnet, the one with the InternalIP has the rules.
            let node = inputs.snapshot.nodes.get(&report.node)?;
            let address =
                addresses.clone().find(|address| node.addresses.contains(address)).or_else(|| addresses.next())?;
            let is_heard = inputs.report.hears.get(&nic.name).is_some_and(|heard| heard.contains(&report.node));
            let is_dead = !is_heard && inputs.probes.is_dead(&nic.name, address);
            let forwards = (is_heard || report.ready) && report.forwards.contains(&family);
            Some((&report.node, Member { report, address, is_heard, is_dead, forwards }))
        };
        let lans = external.iter().map(|nic| (*nic, reports().filter_map(|report| member(nic, report)).collect()));
        let current = reports().filter(|report| report.ready);
        let reported = current.flat_map(|report| report.recently_owned.iter().map(|vip| (*vip, &report.node)));
        let mut owners: Vec<_> = inputs.step.owners.all().chain(reported).collect();
        owners.sort();
        owners.dedup();
        Self { inputs, lans: lans.collect(), owners }
    }

    /// The hops of these vips. Adds the nodes to probe to `plan`.
    pub(super) fn hops(&self, vips: &[Vip<'_>], plan: &mut RulePlan) -> Vec<(IpAddr, Hop)> {
        let mut hops = Vec::new();
        for vip in vips {
            let has_lan = !vip.in_bgp() && self.lans.iter().any(|(nic, _)| is_on_link(nic, vip.address));
            for (nic, all) in self.lans.iter().filter(|(nic, _)| !has_lan || is_on_link(nic, vip.address)) {
                hops.extend(self.hop(vip, nic, all, plan).map(|hop| (vip.address, hop)));
            }
        }
        hops
    }

    fn hop(&self, vip: &Vip<'_>, nic: &Interface, all: &Members<'_>, plan: &mut RulePlan) -> Option<Hop> {
        let own = self.inputs.report;
        let (mut ring, is_member) = self.ring(vip, all);
        if ring.len() > MAX_OTHERS {
            plan.too_many_nodes.get_or_insert(vip.address);
            return None;
        }
        let before_own = ring.partition_point(|member| member.report.node < own.node);
        ring.rotate_left(before_own);
        let owners = self.owners_of(vip).filter_map(|node| all.get(node));
        let without_rules: Vec<_> = owners.filter(|owner| !owner.forwards && self.serves(owner.report, vip)).collect();
        let mut first_alive = |members: &[&Member<'_>]| {
            let dead = members.iter().take_while(|member| member.is_dead).count();
            // A node outside the ring gets no packets yet, and a LAN can have hundreds of such nodes.
            let probed = members.iter().take(dead + 1).filter(|member| is_member && !member.is_heard);
            plan.probed.extend(probed.map(|member| (nic.name.clone(), member.address)));
            members.get(dead).map(|member| member.address)
        };
        // Without masquerading, a pod can continue a connection whose conntrack entry was lost. In all other cases kube-proxy drops the
        // packet, or may choose the pod of a dead node.
        let has_own_pod = |(service, endpoints): &Served<'_>| {
            service.traffic_policy == TrafficPolicy::Local
                && endpoints.is_some_and(|all| all.usable_on(&own.node, IpFamily::of(vip.address)))
        };
        let hop = Hop {
            interface: nic.index,
            next: first_alive(&ring),
            last: first_alive(&without_rules),
            nodes: u8::try_from(ring.iter().filter(|member| !member.is_dead).count() + 1).ok()?,
            resets: !vip.served.iter().all(has_own_pod),
        };
        (!ring.is_empty() || !without_rules.is_empty()).then_some(hop)
    }

    /// The other nodes of the ring by name, and whether they count this node. The list ends when it is too long.
    fn ring<'m>(&self, vip: &Vip<'_>, all: &'m Members<'a>) -> (Vec<&'m Member<'a>>, bool) {
        let is_member = vip.in_bgp() || self.owners_of(vip).any(|node| *node == self.inputs.report.node);
        let ring = |is_wanted: &dyn Fn(&&Member<'_>) -> bool| -> Vec<&Member<'_>> {
            if vip.in_bgp() {
                all.values().filter(is_wanted).take(MAX_OTHERS + 1).collect()
            } else {
                self.owners_of(vip).filter_map(|node| all.get(node)).filter(is_wanted).collect()
            }
        };
        let forwarding = ring(&|member| member.forwards);
        if forwarding.len() <= MAX_OTHERS {
            return (forwarding, is_member);
        }
        let serving = ring(&|member| member.forwards && self.serves(member.report, vip));
        (serving, is_member && self.serves(self.inputs.report, vip))
    }

    fn owners_of(&self, vip: &Vip<'_>) -> impl Iterator<Item = &'a NodeName> {
        let from = self.owners.partition_point(|(address, _)| *address < vip.address);
        self.owners[from..].iter().take_while(|(address, _)| *address == vip.address).map(|(_, node)| *node)
    }

    /// True if clients can reach a pod through this node, also one that terminates.
    fn serves(&self, report: &SpeakerReport, vip: &Vip<'_>) -> bool {
        let has_pod = |(service, endpoints): &Served<'_>| {
            service.traffic_policy == TrafficPolicy::Cluster || endpoints.is_some_and(|all| all.any_on(&report.node))
        };
        let is_selected = || {
            let node = self.inputs.snapshot.nodes.get(&report.node);
            vip.eip
                .as_ref()
                .zip(node)
                .is_none_or(|(eip, node)| selects(eip, node) && (eip.in_layer2() || has_peer(self.inputs, node)))
        };
        vip.served.iter().any(has_pod) && is_selected()
    }
}

fn has_peer(inputs: &RuleInputs<'_>, node: &Node) -> bool {
    inputs
        .snapshot
        .bgp_peers
        .values()
        .filter_map(|peer| peer.peering.as_ref())
        .any(|peering| bgp::selects(peering, node))
}

fn is_on_link(nic: &Interface, address: IpAddr) -> bool {
    nic.prefixes.iter().any(|own| is_subnet(own) && own.contains(&address) && own.addr() != address)
}
