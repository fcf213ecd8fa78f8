//! Layer 2 on all LANs of the node: passes decisions and frames to each [`Lan`], and collects what they do.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::IpAddr;
use std::time::Duration;

use ironlb_announce::{Announcements, LocalView, Snapshot, WithholdCause, why_handed_over};
use ironlb_membership::{ClaimCause, Election, Hello, Lan, Link, Notice, Output as LanOutput};
use ironlb_model::{
    Candidacy, Departure, HostFrame, Interface, InterfaceName, MacAddr, NodeName, Prefix, ReportedConflict, Taken,
};

use super::Speaker;
use crate::{Event, HandOver, Output};

/// The shortest time between two defenses of a vip against a host outside the cluster (`DEFEND_INTERVAL`, RFC 5227
/// section 1.1).
const BETWEEN_DEFENSES: Duration = Duration::from_secs(10);

impl Speaker {
    /// The claims of this node. Another node may have a better claim that has not arrived yet.
    pub(super) fn claims(&self) -> HandOver {
        let claims = self.lans.iter().map(|(name, lan)| (name.clone(), lan.claims())).collect();
        HandOver { claims, taken: self.taken.clone() }
    }

    pub(super) fn adopt_claims(&mut self, HandOver { claims, taken }: &HandOver, is_handed_over: bool) {
        self.taken.clone_from(taken);
        for (interface, claims) in claims {
            self.add_lan(interface);
            if let Some(lan) = self.lans.get_mut(interface) {
                lan.adopt(self.now, claims, is_handed_over);
            }
        }
    }

    pub(super) fn hear_hello(&mut self, interface: &InterfaceName, payload: &[u8]) {
        let Some(hello) = self.keys.verify(payload).and_then(Hello::parse) else { return };
        if hello.node == self.config.node || !self.may_be_node(&hello.node) {
            return;
        }
        if let Some(lan) = self.lans.get_mut(interface) {
            lan.hear(self.now, &hello);
        }
    }

    pub(super) fn forget_removed_nodes(&mut self) {
        let mut lans = std::mem::take(&mut self.lans);
        lans.values_mut().for_each(|lan| lan.retain(|node| self.may_be_node(node)));
        self.lans = lans;
    }

    /// False for a node that was removed from the cluster. It still has the key, but must not keep its vips. Old
    /// objects do not show new nodes.
    fn may_be_node(&self, node: &NodeName) -> bool {
        self.stale_since().is_some() || self.objects.snapshot().is_none_or(|snapshot| snapshot.nodes.contains_key(node))
    }

    fn node_with(&self, mac: MacAddr) -> Option<&NodeName> {
        self.objects.snapshot()?.node_with_mac(mac)
    }

    pub(super) fn hear_host(&mut self, interface: &InterfaceName, frame: HostFrame) {
        let node = self.node_with(frame.mac).cloned();
        if let Some(lan) = self.lans.get_mut(interface) {
            lan.hear_host(self.now, frame, node.as_ref());
        }
    }

    /// Another host announces a vip of this node. If the host is a node, the LAN decides which node keeps the vip.
    /// Otherwise this node announces the vip, so that hosts with the MAC address of the other host correct it.
    pub(super) fn hear_claim(&mut self, interface: &InterfaceName, vip: IpAddr, source: MacAddr) {
        match self.node_with(source).cloned() {
            Some(node) if node != self.config.node => {
                if let Some(lan) = self.lans.get_mut(interface) {
                    lan.hear_claim(self.now, vip, &node);
                }
                return;
            }
            Some(_) => {}
            None => self.record_conflict(interface, vip, source),
        }

        let is_due = self.defended.get(&vip).is_none_or(|at| *at + BETWEEN_DEFENSES <= self.now);
        if is_due && self.memory.answering.get(&vip) == Some(interface) {
            self.defended.insert(vip, self.now);
            self.outputs.push_back(Output::Defend(interface.clone(), vip));
        }
    }

    fn record_conflict(&mut self, interface: &InterfaceName, vip: IpAddr, host: MacAddr) {
        let is_new = self.conflicts.heard(vip, host, self.wall_time(self.now), self.now);
        if is_new {
            self.outputs.push_back(Output::Event(Event::Conflict(interface.clone(), vip, host)));
        }
        self.schedule_decision();
    }

    /// A node whose network has restarted can claim a vip before its report lists its MAC address again. That conflict
    /// ends with the next report.
    pub(super) fn conflicts_with_other_hosts(&self) -> Vec<ReportedConflict> {
        self.conflicts.counted().into_iter().filter(|conflict| self.node_with(conflict.mac).is_none()).collect()
    }

    /// Announces the vips of this node for which other nodes have found a wrong answer. This corrects hosts with a
    /// wrong MAC address.
    pub(super) fn correct_wrong_answers(&mut self) {
        let Some(snapshot) = self.objects.snapshot() else { return };
        let reports = snapshot.speakers.values().filter(|report| report.ready);
        let wrong: BTreeSet<IpAddr> =
            reports.flat_map(|report| report.failed_probes.union(&report.answered_by_other_node)).copied().collect();
        for vip in wrong.difference(&self.answered_wrongly) {
            if let Some(interface) = self.memory.answering.get(vip) {
                self.outputs.push_back(Output::Announce(interface.clone(), [*vip].into()));
            }
        }
        self.answered_wrongly = wrong;
    }

    fn add_lan(&mut self, interface: &InterfaceName) {
        if !self.lans.contains_key(interface) && !self.lifecycle.is_leaving() {
            let mut lan = Lan::new(self.config.clone(), self.now);
            let link = self.link(interface);
            self.outputs.push_back(Output::Gateways(interface.clone(), link.gateways.clone()));
            lan.set_link(self.now, link);
            self.lans.insert(interface.clone(), lan);
        }
    }

    pub(super) fn set_links(&mut self) {
        let links: Vec<Link> = self.lans.keys().map(|interface| self.link(interface)).collect();
        for ((interface, lan), link) in self.lans.iter_mut().zip(links) {
            if link.gateways != *lan.gateways() {
                self.outputs.push_back(Output::Gateways(interface.clone(), link.gateways.clone()));
            }
            lan.set_link(self.now, link);
        }
    }

    fn link(&self, interface: &InterfaceName) -> Link {
        let Some(interface) = self.interfaces.get(interface) else { return Link::default() };
        Link {
            is_up: interface.up,
            index: interface.index,
            mac: interface.mac,
            ipv4: interface.ipv4(),
            ipv6: interface.link_local(),
            gateways: self.gateways_on(interface),
            cluster_carrier: self.cluster_link.carrier,
            stale_since: self.stale_since(),
        }
    }

    /// The routers on the LAN of this interface. They get probes, and an ARP request with each announcement.
    ///
    /// A VLAN seldom has the default gateway, so the router of an Eip may be the only other host that answers.
    fn gateways_on(&self, interface: &Interface) -> BTreeSet<IpAddr> {
        let mut gateways = self.facts.gateways.clone();
        gateways.extend(self.objects.snapshot().into_iter().flat_map(|snapshot| snapshot.layer2_gateways()));
        gateways.retain(|gateway| interface.prefixes.iter().any(|prefix| prefix.contains(gateway)));

        // An interface that an Eip names needs no address in the subnet of the gateway.
        for eip in self.objects.snapshot().into_iter().flat_map(|snapshot| snapshot.eips.values()) {
            if eip.named_interfaces().iter().any(|name| interface.is_called(name)) {
                gateways.extend(&eip.gateways);
            }
        }
        gateways
    }

    /// True if a LAN with vips or the link of a BGP session is up.
    pub(super) fn has_clients(&self) -> bool {
        let is_session = |own: &Prefix| self.facts.established.values().any(|up| up.local_address == own.addr());
        let mut up = self.interfaces.with_last_addresses().by_name.values().filter(|interface| interface.up);
        up.any(|interface| self.lans.contains_key(&interface.name) || interface.prefixes.iter().any(is_session))
    }

    /// Passes a decision to the LANs.
    pub(super) fn elect(&mut self, snapshot: &Snapshot, decided: &Announcements) {
        for interface in &decided.interfaces {
            self.add_lan(interface);
        }
        self.expect_others(snapshot);

        let mut claimable: BTreeMap<&InterfaceName, BTreeMap<IpAddr, Candidacy>> = BTreeMap::new();
        for (vip, (interface, candidacy)) in &decided.candidacies {
            if self.lans.get(interface).is_some_and(|lan| self.may_claim(*vip, lan, decided)) {
                claimable.entry(interface).or_default().insert(*vip, *candidacy);
            }
        }

        let exists = |vip: IpAddr| decided.layer2.contains_key(&vip) || decided.withheld.contains_key(&vip);
        let lan_count = self.lans.len();
        let draining = self.draining_lans(decided);
        for (interface, lan) in &mut self.lans {
            let mut candidacies = claimable.remove(interface).unwrap_or_default();
            // Without hellos no node hears an offer. So an owner without an endpoint stops, and the next one finds the
            // vip free. But the next one may be dead or cut off, so an owner that serves the oldest Service of a shared
            // vip goes on.
            if lan.members().may_miss_offers() {
                candidacies.retain(|vip, _| !lacks_local_endpoint(*vip, decided) || decided.last_resort.contains(vip));
            }

            let election = Election {
                new: decided.new.iter().filter(|vip| candidacies.contains_key(vip)).copied().collect(),
                candidacies,
                in_conflict: decided.in_conflict.get(interface).cloned().unwrap_or_default(),
                unrequested: decided.unrequested.clone(),
                is_needed: decided.interfaces.contains(interface) || draining.contains(interface),
                lans: lan_count,
            };
            lan.elect(self.now, election, exists);
        }

        self.defended.retain(|vip, _| exists(*vip));
    }

    /// The LANs that no Eip needs any more, but on which this node may still have connections. Without its hellos, the
    /// other nodes of their rings would probe it twice a second.
    fn draining_lans(&self, decided: &Announcements) -> BTreeSet<InterfaceName> {
        let has_subnet = |name: &InterfaceName, vip: &IpAddr| {
            self.interfaces.get(name).is_some_and(|own| own.prefixes.iter().any(|prefix| prefix.contains(vip)))
        };
        // A vip outside all subnets may have been on any LAN.
        let may_have = |name, vip| has_subnet(name, vip) || !self.lans.keys().any(|other| has_subnet(other, vip));

        let unused = self.lans.keys().filter(|name| !decided.interfaces.contains(*name));
        let given_away = decided.report.recently_owned.iter().filter(|vip| !decided.layer2.contains_key(vip));
        unused.filter(|name| given_away.clone().any(|vip| may_have(name, vip))).cloned().collect()
    }

    /// True if this node may keep or take a vip for which it is a candidate.
    fn may_claim(&self, vip: IpAddr, lan: &Lan, decided: &Announcements) -> bool {
        if lan.owners().is_own(vip) {
            return true;
        }

        // The last owner answers until kube-proxy on this node serves the vip. A new vip has no owner.
        let needs_proxy = self.memory.waits_for_kube_proxy(vip) && !decided.new.contains(&vip);
        let needs_rules = self.waits_for_rules() && lan.other_responder(vip).is_some();
        !needs_proxy && !needs_rules
    }

    /// Takes the outputs of all LANs.
    pub(super) fn drain_lan_outputs(&mut self) {
        let mut found = Vec::new();
        for (interface, lan) in &mut self.lans {
            while let Some(output) = lan.poll_output() {
                found.push((interface.clone(), output));
            }
        }

        let lans_before = self.lans.len();
        self.lans.retain(|_, lan| !lan.has_left());
        let mut has_changed = self.lans.len() < lans_before;

        let is_failover = is_failover(found.iter().map(|(_, output)| output));
        let mut after_answers = VecDeque::new();
        for (interface, output) in found {
            match output {
                LanOutput::Hello(hello, receivers) => {
                    // The first answer may need a new thread and a new socket. The next candidate must hear the claim
                    // meanwhile.
                    let queue = if is_failover { &mut self.outputs } else { &mut after_answers };
                    queue.push_back(Output::Hello(interface, self.keys.sign(&hello.encode()), receivers));
                }
                LanOutput::Probe(probes) => after_answers.push_back(Output::Probe(interface, probes)),
                LanOutput::Announce(vips) => after_answers.push_back(Output::Announce(interface, vips)),
                LanOutput::Notice(notice) => {
                    self.record_notice(&notice);
                    after_answers.push_back(Output::Event(Event::Lan(interface, notice)));
                }
                LanOutput::Used(vip, host) => self.record_conflict(&interface, vip, host),
                // The report has room for only some conflicts, so it cannot tell whether this one was logged.
                LanOutput::StillUsed(vip, host) => {
                    self.conflicts.heard(vip, host, self.wall_time(self.now), self.now);
                    self.schedule_decision();
                }
                LanOutput::NoLongerUsed(vip) => {
                    self.conflicts.forget(vip);
                    self.schedule_decision();
                }
                LanOutput::Changed => has_changed = true,
            }
        }

        // A node that yields is silent before it says so. A node that takes an offered vip answers before it says so.
        if has_changed {
            self.schedule_decision();
            self.update_answers();
        }
        self.outputs.append(&mut after_answers);
    }

    fn record_notice(&mut self, notice: &Notice) {
        match notice {
            // A failover does not wait for the pause between decisions.
            Notice::Gone { .. } => self.schedule.end_pause(self.now),
            Notice::Gained { vip, cause, .. } => {
                self.taken.insert(*vip, Taken { since: self.wall_time(self.now), cause: Some(cause.to_string()) });
                if let ClaimCause::HandedOver(owner) | ClaimCause::Withdrawn(owner) = cause {
                    self.handed_over.push((*vip, owner.clone()));
                }
            }
            _ => {}
        }
    }

    /// Records why the last owners have handed their vips over. This waits for the decision that reports the move,
    /// because an offer can arrive before the change of the object that has caused it.
    pub(super) fn explain_hand_overs(&mut self, snapshot: &Snapshot, view: &LocalView, decided: &Announcements) {
        for (vip, node) in std::mem::take(&mut self.handed_over) {
            if let Some((taken, spec)) = self.taken.get_mut(&vip).zip(decided.layer2.get(&vip)) {
                let cause = why_handed_over(vip, spec, &node, snapshot, view);
                taken.cause = Some(Departure { node, cause }.to_string());
            }
        }
    }

    /// Finds out for which vips this node answers now.
    pub(super) fn update_answers(&mut self) {
        let owned = self.lans.iter().flat_map(|(name, lan)| lan.owners().own().map(|vip| (vip, name.clone())));
        let answering: BTreeMap<IpAddr, InterfaceName> =
            owned.filter(|(vip, _)| !self.memory.waits_for_kube_proxy(*vip)).collect();
        if answering != self.memory.answering {
            self.taken.retain(|vip, _| self.lans.values().any(|lan| lan.owners().is_own(*vip)));
            self.memory.answering = answering;
            self.send_answers();
        }
    }

    pub(super) fn send_answers(&mut self) {
        let mut by_interface: BTreeMap<InterfaceName, BTreeSet<IpAddr>> = BTreeMap::new();
        for (vip, interface) in &self.memory.answering {
            by_interface.entry(interface.clone()).or_default().insert(*vip);
        }
        self.answer_again_at = None;
        self.outputs.push_back(Output::Answer(by_interface));
    }
}

fn lacks_local_endpoint(vip: IpAddr, decided: &Announcements) -> bool {
    matches!(decided.withheld.get(&vip), Some(WithholdCause::NoLocalEndpoint { .. }))
}

/// True if this node claims vips of dead nodes, and neither gains nor yields another vip.
fn is_failover<'o>(outputs: impl Iterator<Item = &'o LanOutput>) -> bool {
    let mut has_failover = false;
    for output in outputs {
        match output {
            LanOutput::Notice(Notice::Gained { cause: ClaimCause::Dead(_), .. }) => has_failover = true,
            LanOutput::Notice(Notice::Gained { .. } | Notice::Yielded { .. }) => return false,
            _ => {}
        }
    }
    has_failover
}
