//! Which nodes are dead together with their pods, and for how long.
//!
//! Each node without hellos belongs to one of two detectors, `probes.rs` or `pings.rs`. This file joins their results.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use ironlb_model::{EndpointsMap, HostFrame, InterfaceName, NodeName, Outage, Timestamp};

use super::candidates::{Candidate, candidates, pods_on};
use super::ping_targets::PingTargets;
use super::pings::PingedNodes;
use super::probes::{DueProbes, ProbedNodes};
use super::suspect::Suspect;
use super::trust::{TRUSTED_FOR, Trust};
use crate::{Incarnations, ProxyMode, RuleInputs};

/// The nodes without hellos whose pods matter to this node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeadNodes {
    probed: ProbedNodes,
    pinged: PingedNodes,
    ping_targets: PingTargets,
    /// The nodes that send hellos again after a reboot, while their other pods may not run yet.
    rebooted: BTreeMap<NodeName, Suspect>,
    /// Those of the last decision.
    incarnations: Incarnations,
    /// The end of [`TRUSTED_FOR`], until it has passed.
    trusted_until: Option<Timestamp>,
    has_new_death: bool,
}

/// The result of [`DeadNodes::start_due_probes`].
pub(crate) struct StartedProbes {
    /// What the caller must send. `None` if no probe was due.
    pub(crate) probes: Option<DueProbes>,
    /// True if the rules must be loaded again.
    pub(crate) have_outages_changed: bool,
}

impl DeadNodes {
    /// Takes a decision or new pods. Call it before each [`PodRules::new`](crate::PodRules::new). At rest, it reads only
    /// what has changed.
    pub fn update(&mut self, inputs: &RuleInputs<'_>, pods: &EndpointsMap, now: Timestamp) {
        self.find_rebooted(inputs.incarnations, now);
        self.has_new_death |= self.probed.set_lost(inputs.lost);
        let trust = Trust::of(inputs, now);
        self.trusted_until = inputs.last_contact.map(|at| at + TRUSTED_FOR).filter(|until| *until > now);

        let (mut probed, mut pinged) = (Vec::new(), Vec::new());
        if inputs.proxy == ProxyMode::Netfilter && inputs.masquerade_mark.is_some() && trust != Trust::NoNode {
            let external = inputs.external_interfaces();
            for node in inputs.snapshot.nodes.values().filter(|node| node.name != inputs.report.node) {
                if let Some(target) = self.probed.target_for(inputs, &external, node) {
                    probed.push((&node.name, target));
                } else if !inputs.heard.values().any(|heard| heard.contains(&node.name)) {
                    pinged.push(node.as_ref());
                }
            }
        } else {
            self.rebooted.clear();
        }

        // At rest, no node needs this pass over all Services.
        let vips = if probed.is_empty() && self.outages().is_empty() { Vec::new() } else { inputs.vips_with_traffic() };
        let candidates = candidates(&vips, pods);
        self.probed.update(probed, &candidates, trust, now);
        if pinged.is_empty() {
            self.ping_targets = PingTargets::default();
        } else {
            self.ping_targets.update(inputs, pods);
        }
        self.pinged.update(&pinged, &self.ping_targets, inputs, &candidates, now);
        for (node, suspect) in &mut self.rebooted {
            suspect.set_services(pods_on(node, &candidates), now);
        }
        self.rebooted.retain(|_, suspect| suspect.outage().is_some());
    }

    /// Keeps the avoided pods of each node with a new speaker. Call it before the detectors forget the node for its hello.
    fn find_rebooted(&mut self, incarnations: &Incarnations, now: Timestamp) {
        let before = std::mem::replace(&mut self.incarnations, incarnations.clone());
        for (node, suspect) in self.probed.suspects().chain(self.pinged.suspects()) {
            // A node that was never heard may only have lost its link.
            let was_heard = before.iter().any(|(heard, _)| heard == node);
            if was_heard && suspect.outage().is_some() && incarnations.difference(&before).any(|(new, _)| new == node) {
                let mut returned = suspect.clone();
                returned.end_silence(now);
                self.rebooted.insert(node.clone(), returned);
            }
        }
    }

    fn suspects(&self) -> impl Iterator<Item = (&NodeName, &Suspect)> {
        // A rebooted node can die again. Its entry of a detector comes later, and so replaces this one in a map.
        self.rebooted.iter().chain(self.probed.suspects()).chain(self.pinged.suspects())
    }

    fn count_dead(&self) -> usize {
        self.suspects().filter(|(_, suspect)| suspect.is_dead()).count()
    }

    /// True once after the hellos of a further node have stopped, or a suspect has stopped answering.
    pub fn take_new_death(&mut self) -> bool {
        std::mem::take(&mut self.has_new_death)
    }

    /// When the next probes are due. `None` while no node is probed.
    #[must_use]
    pub fn probe_at(&self) -> Option<Timestamp> {
        self.probed.probe_at()
    }

    /// When to pass the replies to [`DeadNodes::hear_reply`], and then to call [`DeadNodes::start_due_ping`]. `None` while
    /// no node gets pings.
    #[must_use]
    pub fn ping_at(&self) -> Option<Timestamp> {
        self.pinged.ping_at()
    }

    /// When to call [`DeadNodes::update`] without a new decision.
    #[must_use]
    pub fn update_at(&self) -> Option<Timestamp> {
        let of_pods = self.suspects().map(|(_, suspect)| suspect.update_at());
        of_pods.chain([self.probed.update_at(), self.pinged.update_at(), self.trusted_until]).flatten().min()
    }

    /// Starts the probes of the node that has waited longest. If its last probe has no answer, it may now count as dead.
    pub(crate) fn start_due_probes(&mut self, now: Timestamp) -> StartedProbes {
        let (dead, outages) = (self.count_dead(), self.outages());
        let probes = self.probed.start_due_probes(now);
        self.has_new_death |= self.count_dead() > dead;
        StartedProbes { probes, have_outages_changed: self.outages() != outages }
    }

    /// Starts the ping of the node that has waited longest, and returns its address. [`DeadNodes::outages`] may change.
    pub fn start_due_ping(&mut self, now: Timestamp) -> Option<IpAddr> {
        let dead = self.count_dead();
        let address = self.pinged.start_due_ping(now);
        self.has_new_death |= self.count_dead() > dead;
        address
    }

    /// Records a frame of any host. `alive` is set if the frame shows that its sender is alive.
    /// Returns true if the rules must change.
    pub fn hear(&mut self, interface: &InterfaceName, alive: Option<HostFrame>, now: Timestamp) -> bool {
        self.probed.hear(interface, alive, now)
    }

    /// Records the reply to a ping. [`DeadNodes::outages`] may change.
    pub fn hear_reply(&mut self, sender: IpAddr, now: Timestamp) {
        self.pinged.hear_reply(sender, now);
    }

    /// The nodes that are dead, or whose pods are still avoided.
    #[must_use]
    pub fn outages(&self) -> BTreeMap<NodeName, Outage> {
        self.suspects().filter_map(|(node, suspect)| Some((node.clone(), suspect.outage()?))).collect()
    }

    /// The nodes whose death this node would not notice, because they do not answer its pings.
    #[must_use]
    pub fn uncovered(&self) -> BTreeSet<NodeName> {
        self.pinged.uncovered()
    }

    /// The part of [`DeadNodes::outages`] that matters to this Service.
    pub(super) fn outages_for(&self, one: &Candidate<'_>) -> ServiceOutages<'_> {
        let (mut outages, mut pinged) = (ServiceOutages::default(), Vec::new());
        for (node, suspect) in self.probed.suspects() {
            if let Some(is_avoided) = suspect.is_avoided_for(&one.service.id) {
                outages.add(node, suspect.silence.outage, is_avoided);
            }
        }
        for (node, suspect) in self.pinged.suspects() {
            if suspect.is_avoided_for(&one.service.id) == Some(true) {
                pinged.push((node, suspect));
            }
        }

        // If most nodes are silent, a filter or this node is the likely cause. To avoid only some of them could send
        // more connections to a dead pod. A node that is not covered is silent too, because it may be the dead one.
        let is_left = |node: &&NodeName| !outages.avoided.contains_key(node) && pinged.iter().all(|(of, _)| of != node);
        let (uncovered, answering): (Vec<_>, Vec<_>) =
            one.usable_nodes().filter(is_left).partition(|node| self.pinged.is_uncovered(node));
        let half = (answering.len() + uncovered.len() + pinged.len()) / 2;
        let is_at_most_half = |avoided: usize| avoided + uncovered.len() <= half;

        if !is_at_most_half(pinged.len()) {
            // Nodes that answer again are avoided only as a precaution, so they are used first.
            pinged.retain(|(_, suspect)| suspect.is_dead());
        }
        if is_at_most_half(pinged.len()) {
            for (node, suspect) in pinged {
                outages.add(node, suspect.silence.outage, true);
            }
        }
        self.add_rebooted(one, &mut outages);
        outages
    }

    /// The pods of a rebooted node may already run, so they are avoided only if half of all ready pods stay in use.
    fn add_rebooted<'a>(&'a self, one: &Candidate<'_>, outages: &mut ServiceOutages<'a>) {
        let mut avoided = outages.avoided.clone();
        for (node, suspect) in &self.rebooted {
            if suspect.is_avoided_for(&one.service.id) == Some(true) {
                avoided.entry(node).or_insert(Outage::Over);
            }
        }
        let in_use = one.ready_pods().filter(|pod| pod.node.as_ref().is_none_or(|node| !avoided.contains_key(node)));
        if 2 * in_use.count() >= one.ready_pods().count() {
            outages.avoided = avoided;
        }
    }
}

/// The nodes with pods of one Service that clients cannot use.
#[derive(Debug, Default)]
pub(super) struct ServiceOutages<'a> {
    pub(super) dead: BTreeMap<&'a NodeName, Outage>,
    /// The nodes to which kube-proxy may send new connections, and ironlb must not.
    pub(super) avoided: BTreeMap<&'a NodeName, Outage>,
}

impl<'a> ServiceOutages<'a> {
    pub(super) fn is_empty(&self) -> bool {
        self.dead.is_empty() && self.avoided.is_empty()
    }

    fn add(&mut self, node: &'a NodeName, outage: Option<Outage>, is_avoided: bool) {
        if let Some(outage) = outage {
            self.dead.insert(node, outage);
        }
        if is_avoided {
            self.avoided.insert(node, outage.unwrap_or(Outage::Over));
        }
    }
}
