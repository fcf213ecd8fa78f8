//! Which pods this node has chosen for UDP flows, and which of them are gone.
//!
//! kube-proxy deletes the conntrack entries of a removed pod once. If the speaker learns of the removal later, its
//! rules give that pod to these flows again, and each further packet keeps the entry alive.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use ironlb_model::{EndpointsMap, Port, Timestamp, Transport};

use super::candidates::candidates;
use super::ports::PodRules;
use super::trust::Trust;
use crate::{MAX_ELEMENTS, RuleInputs};

/// A pod is remembered for this long after the rules have last had it. Chosen: a speaker notices within this time that
/// it is stale.
const REMEMBERED_FOR: Duration = Duration::from_secs(10);

/// The limit for both families, because tenants choose how often their pods change.
const MAX_REMEMBERED: usize = 2 * MAX_ELEMENTS;

/// The pods for UDP ports in the recent rules.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ChosenPods {
    /// By vip, port and pod. `None` while the rules have the pod, or the speaker may have missed its removal.
    forget_at: BTreeMap<(IpAddr, Port, SocketAddr), Option<Timestamp>>,
}

impl ChosenPods {
    /// Remembers the pods of these rules, and sets [`PodRules::removed`].
    pub fn add_removed(&mut self, inputs: &RuleInputs<'_>, pods: &EndpointsMap, rules: &mut PodRules, now: Timestamp) {
        if inputs.last_contact.is_none() {
            self.forget_at.retain(|_, at| *at.get_or_insert(now + REMEMBERED_FOR) > now);
        }
        let ports = rules.failover.values().flat_map(|all| &all.ports);
        for one in ports.filter(|one| one.port.transport == Transport::Udp) {
            for key in one.living.iter().map(|pod| (one.vip, one.port, *pod)) {
                if self.forget_at.len() < MAX_REMEMBERED || self.forget_at.contains_key(&key) {
                    self.forget_at.insert(key, None);
                }
            }
        }
        if self.forget_at.is_empty() {
            return;
        }

        // If kube-proxy knows more, any of these pods may be gone.
        let is_overruled = Trust::of(inputs, now) == Trust::NoNode;
        let ready = if is_overruled { BTreeSet::new() } else { self.ready_pods(inputs, pods) };
        rules.removed = self.forget_at.keys().filter(|key| !ready.contains(key)).copied().collect();
    }

    /// The remembered pods that are ready.
    fn ready_pods(&self, inputs: &RuleInputs<'_>, pods: &EndpointsMap) -> BTreeSet<(IpAddr, Port, SocketAddr)> {
        let ports: BTreeSet<(IpAddr, Port)> = self.forget_at.keys().map(|(vip, port, _)| (*vip, *port)).collect();
        let mut ready = BTreeSet::new();
        for one in candidates(&inputs.vips_with_rules(), pods) {
            for port in one.service.ports.iter().filter(|port| ports.contains(&(one.vip, **port))) {
                let targets = one.targets(*port).filter(|(_, pod)| pod.ready);
                ready.extend(targets.map(|(target, _)| (one.vip, *port, target)));
            }
        }
        ready
    }
}
