//! What a speaker knows when it decides: the state of its node, and which other nodes are alive.

use std::collections::BTreeSet;
use std::sync::Arc;

use ironlb_announce::LocalView;
use ironlb_model::{Interface, InterfaceName, NodeName, Prefix, ReportedInterface, Snapshot, SpeakerReport, is_subnet};

use super::{Facts, Speaker};
use crate::lan::Lan;

impl Speaker {
    pub(super) fn view(&self, snapshot: &Snapshot) -> LocalView {
        let Facts { can_reach, gateways, established, looping, proxy_serves, kube_proxy } = self.facts.clone();
        let mut interfaces = self.interfaces.as_ref().clone();
        for (name, since) in &self.down_since {
            if self.now.since(*since) < self.config.timing.silence()
                && let Some(interface) = interfaces.by_name.get_mut(name)
            {
                interface.up = true;
            }
        }
        let owners = self.lans.values().flat_map(Lan::owners).map(|(vip, node)| (vip, node.clone()));
        LocalView {
            interfaces,
            can_reach,
            gateways,
            candidates: self.candidates(snapshot),
            owners: owners.collect(),
            used: self.used.iter().map(|(vip, (host, _))| (*vip, *host)).collect(),
            wrong_answers: self
                .lans
                .values()
                .flat_map(Lan::wrong_answers)
                .map(|(vip, hosts)| (*vip, hosts.clone()))
                .collect(),
            ready: true,
            bgp: true,
            established,
            looping,
            proxy_serves,
            kube_proxy,
            exclude_label: self.exclude_label,
            ..LocalView::new(self.config.node.clone())
        }
    }

    /// The nodes that are alive: by their hellos if they are on a LAN of this node, or else by Kubernetes. During its start, a speaker has
    /// not heard all others.
    fn candidates(&self, snapshot: &Snapshot) -> BTreeSet<NodeName> {
        let mut alive = self.members();
        alive.insert(self.config.node.clone());
        let heard = self.lans.iter().filter(|(_, lan)| !lan.is_starting() && !lan.lacks_hellos());
        let interfaces = heard.filter_map(|(name, _)| self.interfaces.by_name.get(name));
        let own: BTreeSet<Prefix> = interfaces.flat_map(|interface: &Interface| subnets(&interface.prefixes)).collect();
        let is_on_lan = |report: &SpeakerReport| is_on(report, &own);
        let others = snapshot.nodes.values().filter(|node| node.ready && !alive.contains(&node.name));
        let elsewhere: Vec<NodeName> = others
            .filter(|node| snapshot.speakers.get(&node.name).is_some_and(|report| report.ready && !is_on_lan(report)))
            .map(|node| node.name.clone())
            .collect();
        alive.extend(elsewhere);
        alive
    }

    /// Sets for each LAN which other speakers should be there.
    pub(super) fn expect_others(&mut self, snapshot: &Snapshot) {
        let is_ready =
            |report: &&SpeakerReport| report.ready && snapshot.nodes.get(&report.node).is_some_and(|node| node.ready);
        let has_key = |report: &SpeakerReport| report.key_id.as_ref().is_some_and(|id| self.keys.has(id));
        let on =
            |name| self.others_on(name, snapshot).filter(is_ready).map(|other| (other.node.clone(), has_key(other)));
        let expected: Vec<_> = self.lans.keys().map(|name| on(name).collect()).collect();
        self.lans.values_mut().zip(expected).for_each(|(lan, others)| lan.expect(others));
    }

    /// Sets for each LAN how many other speakers send hellos there, as their Speaker objects say.
    pub(super) fn count_reported(&mut self, snapshot: &Snapshot) {
        for (name, lan) in &mut self.lans {
            let own = self.interfaces.by_name.get(name).map(|own| subnets(&own.prefixes)).unwrap_or_default();
            let sends = |report: &SpeakerReport| {
                let mut lans = report.interfaces.iter().filter(|interface| report.hears.contains_key(&interface.name));
                report.node != self.config.node && lans.any(|interface| has_subnet(interface, &own))
            };
            lan.set_reported(snapshot.speakers.values().filter(|report| sends(report)).count());
        }
    }

    /// The Speaker objects of the other nodes on a subnet of this interface.
    pub(super) fn others_on<'a>(
        &'a self,
        interface: &InterfaceName,
        snapshot: &'a Snapshot,
    ) -> impl Iterator<Item = &'a SpeakerReport> {
        let own = self.interfaces.by_name.get(interface).map(|own| subnets(&own.prefixes)).unwrap_or_default();
        let reports = snapshot.speakers.values().map(Arc::as_ref);
        reports.filter(move |report| report.node != self.config.node && is_on(report, &own))
    }

    /// Uses the newest key, and each earlier key that a Speaker object shows: that node may have no API server. Without a snapshot, all
    /// keys stay.
    pub(super) fn choose_keys(&mut self) {
        let before = self.keys.clone();
        let is_needed = |id: &str| match &self.snapshot {
            Some(snapshot) => snapshot.speakers.values().any(|report| report.key_id.as_deref() == Some(id)),
            None => before.newest_id().is_none() || before.has(id),
        };
        if self.keys.choose(is_needed) {
            self.must_decide();
        }
    }

    /// True if hellos of this node count. A node that was removed from the cluster still has the key, but must not keep its vips.
    pub(super) fn is_other_node(&self, node: &NodeName) -> bool {
        *node != self.config.node && self.snapshot.as_ref().is_none_or(|snapshot| snapshot.nodes.contains_key(node))
    }
}

fn subnets(prefixes: &[Prefix]) -> BTreeSet<Prefix> {
    prefixes.iter().filter(|prefix| is_subnet(prefix)).map(Prefix::trunc).collect()
}

/// True if the node has an interface on one of these subnets.
fn is_on(report: &SpeakerReport, own: &BTreeSet<Prefix>) -> bool {
    report.interfaces.iter().any(|interface| has_subnet(interface, own))
}

fn has_subnet(interface: &ReportedInterface, own: &BTreeSet<Prefix>) -> bool {
    interface.prefixes.iter().any(|prefix| own.contains(&prefix.trunc()))
}
