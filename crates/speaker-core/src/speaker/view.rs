//! What a speaker knows when it decides: the state of its node, and which other nodes are alive.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_announce::{LocalView, Snapshot};
use ironlb_membership::{Expected, Lan};
use ironlb_model::{Health, InterfaceName, LinkQuality, NodeName, Prefix};
use ironlb_nftables_rules::{Incarnations, LostNodes};

use super::Speaker;
use super::presence::Presence;
use crate::LocalFacts;

impl Speaker {
    pub(super) fn view(&self, snapshot: &Snapshot) -> LocalView {
        let LocalFacts { can_reach, gateways, established, looping, proxy_answers, mut faults, .. } =
            self.facts.clone();
        let wrong_answers = self.lans.values().flat_map(Lan::wrong_answers);

        // An upgrade must neither remove this node from the rings of others, nor attract traffic that it drops.
        let own_report = snapshot.speakers.get(&self.config.node);
        let last_report = if self.facts.rules_pending { own_report } else { None };
        let forwards = last_report.map_or(&self.facts.forwards, |report| &report.forwards);
        if let Some(report) = own_report.filter(|_| !self.facts.is_node_checked) {
            faults.extend(report.faults.inherited());
        }

        let candidates = self.candidates(snapshot);

        // Each field is named, so that a new one does not compile until it has a value here.
        LocalView {
            node: self.config.node.clone(),
            forwards: if self.lifecycle.leaves_rings() { BTreeSet::new() } else { forwards.clone() },
            blocked_paths: last_report.map_or(&self.facts.blocked_paths, |report| &report.blocked_paths).clone(),
            is_returning: self.planned_moves.is_returning(),
            receives_forwarded: self.facts.receives_forwarded,
            interfaces: self.interfaces.debounced(self.config.timing.silence_timeout(), self.now),
            on_link_prefixes: self.facts.on_link_prefixes.clone(),
            can_reach,
            gateways,
            default_next_hops: self.facts.default_next_hops.clone(),
            unhealthy: self.unhealthy_nodes(),
            bad_links: self.bad_links(&candidates),
            crowded_out: self.lans.values().flat_map(Lan::crowded_out).collect(),
            candidates,
            current_since: self.objects.current_since(),
            lans: self.lans.iter().map(|(name, lan)| (name.clone(), lan.addresses().collect())).collect(),
            owners: self.owners(),
            used: self.lans.values().flat_map(Lan::used).collect(),
            wrong_answers: wrong_answers.map(|(vip, hosts)| (*vip, hosts.clone())).collect(),
            established,
            reconnecting: self.facts.reconnecting.clone(),
            looping,
            proxy_answers,
            answered_by_others: self.answered_by_others(),
            faults,
            exclude_label: self.exclude_label,
        }
    }

    fn owners(&self) -> BTreeMap<IpAddr, NodeName> {
        let claimed = self.lans.values().flat_map(|lan| lan.owners().all());
        // These come last and win, because a claim on another LAN says nothing against the claim of this node.
        let own = self.memory.answering.keys().map(|vip| (*vip, &self.config.node));
        claimed.chain(own).map(|(vip, node)| (vip, node.clone())).collect()
    }

    fn answered_by_others(&self) -> BTreeMap<IpAddr, NodeName> {
        let mut answered = BTreeMap::new();
        for vip in self.memory.waiting_for_kube_proxy() {
            if let Some(node) = self.lans.values().find_map(|lan| lan.other_responder(vip)) {
                answered.insert(vip, node.clone());
            }
        }
        answered
    }

    fn unhealthy_nodes(&self) -> BTreeMap<NodeName, Health> {
        let stale_for = self.stale_since().map_or_default(|since| self.now.since(since));
        let own_health = Health { carrier: self.cluster_link.carrier, stale_for };
        // On a LAN that this node does not hear, the last hello of each speaker stays for good.
        let heard = self.lans.values().filter(|lan| lan.receives()).flat_map(|lan| lan.members().ready());
        heard
            .chain([(&self.config.node, own_health)])
            .filter(|(_, health)| *health != Health::default())
            .map(|(node, health)| (node.clone(), health))
            .collect()
    }

    fn bad_links(&self, candidates: &BTreeSet<NodeName>) -> BTreeMap<InterfaceName, BTreeMap<NodeName, LinkQuality>> {
        let mut by_lan: BTreeMap<InterfaceName, BTreeMap<NodeName, LinkQuality>> = BTreeMap::new();
        for (interface, lan) in &self.lans {
            let unheard = self.unheard_on(lan, candidates).into_iter().map(|node| (node, LinkQuality::Lossy));
            let others = lan.members().bad_links().chain(unheard);
            for (node, quality) in others.chain([(&self.config.node, lan.link_quality())]) {
                if quality != LinkQuality::Good {
                    by_lan.entry(interface.clone()).or_default().insert(node.clone(), quality);
                }
            }
        }
        by_lan
    }

    /// The other candidates that are not ready on this LAN. Empty if hellos cannot show that.
    ///
    /// A node stays a candidate while it works on another LAN, or until the report of its last speaker expires. But it
    /// would never take an offer on this LAN. That also holds in this speaker's first second, because a third node would
    /// take such an offer, and so an upgrade would move the vip.
    fn unheard_on<'a>(&self, lan: &Lan, candidates: &'a BTreeSet<NodeName>) -> Vec<&'a NodeName> {
        if lan.members().cannot_rely_on_hellos() {
            return Vec::new();
        }
        let ready: BTreeSet<&NodeName> = lan.members().ready().map(|(node, _)| node).collect();
        candidates.iter().filter(|node| **node != self.config.node && !ready.contains(node)).collect()
    }

    /// The other nodes whose speakers are ready on a LAN of this node. A node may appear for each LAN.
    pub(super) fn members(&self) -> impl Iterator<Item = (&NodeName, Health)> {
        self.lans.values().flat_map(|lan| lan.members().ready())
    }

    pub(super) fn incarnations(&self) -> Incarnations {
        let all = self.lans.values().flat_map(|lan| lan.members().incarnations());
        all.map(|(node, incarnation)| (node.clone(), incarnation)).collect()
    }

    pub(super) fn lost_nodes(&self) -> LostNodes {
        let mut lost = LostNodes::new();
        for (interface, lan) in &self.lans {
            for (node, hellos) in lan.members().lost() {
                lost.entry(node.clone()).or_default().insert(interface.clone(), hellos);
            }
        }
        lost
    }

    /// The nodes that are alive: by their hellos if they send them on a LAN of this node, or else by Kubernetes. During
    /// its start, a speaker has not heard all others.
    fn candidates(&self, snapshot: &Snapshot) -> BTreeSet<NodeName> {
        let mut known_by_hellos = BTreeSet::new();
        for (interface, lan) in &self.lans {
            if !lan.members().is_starting() && !lan.members().cannot_rely_on_hellos() {
                let members = self.speakers_on(interface, snapshot).filter(|(_, presence)| presence.takes_part());
                known_by_hellos.extend(members.map(|(other, _)| &other.node));
            }
        }

        let reported = snapshot.speakers.values().map(|report| &report.node);
        let elsewhere = reported.filter(|node| snapshot.is_electable(node) && !known_by_hellos.contains(node));
        let members = self.members().map(|(node, _)| node);
        members.chain([&self.config.node]).chain(elsewhere).cloned().collect()
    }

    /// Sets for each LAN which other speakers may be there.
    pub(super) fn expect_others(&mut self, snapshot: &Snapshot) {
        let expected: Vec<_> = self.lans.keys().map(|interface| self.expected_on(interface, snapshot)).collect();
        for (lan, others) in self.lans.values_mut().zip(expected) {
            lan.expect(others);
        }
    }

    fn expected_on(&self, interface: &InterfaceName, snapshot: &Snapshot) -> Vec<Expected> {
        let own = self.subnets(interface);
        let mut expected = Vec::new();
        for (other, presence) in self.speakers_on(interface, snapshot) {
            let mut prefixes = other.interfaces.iter().flat_map(|interface| &interface.prefixes);
            expected.push(Expected {
                node: other.node.clone(),
                address: prefixes.find(|prefix| own.contains(&prefix.trunc())).map(Prefix::addr),
                is_alive: snapshot.is_electable(&other.node),
                has_key: other.key_id.as_ref().is_some_and(|id| self.keys.has(id)),
                takes_part: presence != Presence::OnlyInSubnet,
                is_in_subnet: presence != Presence::SendingOnSameName,
            });
        }
        expected
    }
}
