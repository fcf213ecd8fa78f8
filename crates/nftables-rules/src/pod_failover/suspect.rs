//! What both detectors know about a node without hellos: its silence, and which of its pods are avoided.

use std::collections::BTreeMap;
use std::time::Duration;

use ironlb_model::{Outage, PodAddress, ServiceId, Timestamp};

use super::candidates::PodsOnNode;
use super::trust::KUBE_PROXY_LAG;

/// A node is dead after this many probes without an answer. After as many without any frame, this node is cut off.
pub(super) const MISSED: u32 = 3;

/// The speakers of a LAN probe a node one after another, at this distance. Its replies count for ARP inspection, too.
pub(super) const BETWEEN_SPEAKERS: Duration = Duration::from_millis(125);

/// Other hosts are probed too after this time without a frame. Chosen: the longest interval between hellos.
pub(super) const QUIET_PERIOD: Duration = Duration::from_millis(500);

/// A node without a ready pod, or one that drops pings, is probed this many times less often. Chosen: it can be off for
/// weeks, and then gets one broadcast a second from all speakers together.
pub(super) const RARER: u32 = 8;

/// The longest time for which the pods of a node are avoided after its return. Chosen: a kubelet reports its pods 10 to
/// 20 s after the network is up.
const BOOTS_WITHIN: Duration = Duration::from_mins(1);

/// What the probes have shown since the last answer. The default value describes a node that answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) struct Silence {
    pub(super) outage: Option<Outage>,
    pub(super) since: Option<Timestamp>,
    /// The time of the last probe.
    pub(super) probed_at: Option<Timestamp>,
    /// The pings, or the probes after which another host was heard. A count, so that a stalled speaker finds no node
    /// dead.
    pub(super) missed: u32,
    /// The probes in a row after which no host was heard.
    pub(super) unheard: u32,
}

impl Silence {
    pub(super) fn is_long(self, now: Timestamp) -> bool {
        self.since.is_some_and(|since| now.since(since) >= Outage::LONG_AFTER)
    }
}

/// The pods of one Service on a suspect.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
struct Pods {
    listed: Vec<PodAddress>,
    /// Until then, kube-proxy may choose a pod that does not run, although the node answers or no pod is ready.
    avoided_until: Option<Timestamp>,
}

impl Pods {
    fn any_ready(&self) -> bool {
        self.listed.iter().any(|pod| pod.ready)
    }

    fn are_avoided(&self, is_node_dead: bool) -> bool {
        self.avoided_until.is_some() || (is_node_dead && self.any_ready())
    }

    fn set_listed(&mut self, listed: Vec<PodAddress>, is_node_dead: bool, now: Timestamp) {
        self.avoided_until.take_if(|until| *until <= now);
        if listed != self.listed && self.are_avoided(is_node_dead) {
            let followed_at = now + KUBE_PROXY_LAG;
            self.avoided_until = Some(self.avoided_until.map_or(followed_at, |until| until.min(followed_at)));
        }
        self.listed = listed;
    }
}

/// A node without hellos whose pods matter to this node.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Suspect {
    services: BTreeMap<ServiceId, Pods>,
    pub(super) silence: Silence,
}

impl Suspect {
    pub(super) fn is_dead(&self) -> bool {
        self.silence.outage.is_some()
    }

    pub(super) fn outage(&self) -> Option<Outage> {
        let is_avoided = self.services.values().any(|pods| pods.avoided_until.is_some());
        self.silence.outage.or(is_avoided.then_some(Outage::Over))
    }

    pub(super) fn has_pods(&self) -> bool {
        !self.services.is_empty()
    }

    pub(super) fn has_ready_pods(&self) -> bool {
        self.services.values().any(Pods::any_ready)
    }

    pub(super) fn has_avoided_pods(&self) -> bool {
        self.services.values().any(|pods| pods.are_avoided(self.is_dead()))
    }

    /// `None` if the node has no pod of this Service.
    pub(super) fn is_avoided_for(&self, service: &ServiceId) -> Option<bool> {
        Some(self.services.get(service)?.are_avoided(self.is_dead()))
    }

    /// When the first pods are no longer avoided.
    pub(super) fn update_at(&self) -> Option<Timestamp> {
        self.services.values().filter_map(|pods| pods.avoided_until).min()
    }

    pub(super) fn set_services(&mut self, mut listed: PodsOnNode<'_>, now: Timestamp) {
        for service in listed.keys() {
            self.services.entry((*service).clone()).or_default();
        }
        let is_dead = self.is_dead();
        for (service, pods) in &mut self.services {
            pods.set_listed(listed.remove(service).unwrap_or_default(), is_dead, now);
        }
        self.services.retain(|_, pods| !pods.listed.is_empty() || pods.avoided_until.is_some());
    }

    /// Ends the outage without an answer.
    pub(super) fn forget_outage(&mut self) {
        self.silence.outage = None;
        self.services.clear();
    }

    /// Records an answer, and returns the silence before it.
    pub(super) fn end_silence(&mut self, now: Timestamp) -> Silence {
        let silence = std::mem::take(&mut self.silence);
        // After a reboot, the kernel answers before the pods run.
        if silence.outage.is_some() && silence.is_long(now) {
            for pods in self.services.values_mut().filter(|pods| pods.any_ready()) {
                pods.avoided_until = Some(now + BOOTS_WITHIN);
            }
        }
        silence
    }
}

/// The time in which this many speakers probe a node.
pub(super) fn turns(speakers: usize) -> Duration {
    BETWEEN_SPEAKERS.saturating_mul(u32::try_from(speakers).unwrap_or(u32::MAX))
}
