//! Where the probes of other nodes go, and which frames show that a node is alive.
//!
//! A switch with ARP or ND suppression answers a broadcast for a node that hangs (RFC 9161). So such an answer only
//! teaches a MAC address, and the node must then answer a unicast probe. Connection draining and pod failover share
//! this state, because each also receives the answers to the probes of the other.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use ironlb_model::{FrameKind, HostFrame, InterfaceName, MacAddr, Timestamp};

/// The time from the answer to a broadcast until the unicast probe. Chosen: further answers to broadcasts have arrived by
/// then, and the node can still answer before its next regular probe.
const CONFIRMED_AFTER: Duration = Duration::from_millis(100);

/// After an answer, this many probes go by unicast. Later, the node may have another MAC address. Chosen: one lost frame
/// causes no broadcast, and a broadcast comes before the node counts as dead.
const UNICASTS_AFTER_ANSWER: u8 = 2;

/// The same if only a broadcast was answered. Chosen: many, because the kernel sends broadcasts for the node too, and their
/// answers look like an answer to the first of these probes.
const UNICASTS_AFTER_BROADCAST: u8 = 8;

/// An address without a probe in this time is forgotten. Chosen: longer than the pause between the probes for 100 nodes.
const KEPT_FOR: Duration = Duration::from_mins(5);

#[derive(Debug, Clone, Copy, Default)]
struct Target {
    /// `None` if the probes are broadcasts.
    mac: Option<MacAddr>,
    /// False if only a broadcast was answered, or no probe at all.
    is_confirmed: bool,
    /// The number of probes since the last frame from the address.
    unanswered: u8,
    probed_at: Timestamp,
}

#[derive(Debug, Default)]
pub(crate) struct NodeMacs {
    targets: BTreeMap<(InterfaceName, IpAddr), Target>,
    confirm_at: Option<Timestamp>,
}

impl NodeMacs {
    /// Lets the first answer for this address count, if the address has had no probe. `mac` is that of the node's last
    /// hello. It may be `None` only if the node does not count as dead.
    ///
    /// All speakers probe a node whose speaker has stopped. Twice as many replies could exceed its limit for ARP inspection.
    pub(crate) fn add(&mut self, interface: InterfaceName, address: IpAddr, mac: Option<MacAddr>, now: Timestamp) {
        self.targets.entry((interface, address)).or_insert(Target {
            mac,
            is_confirmed: true,
            unanswered: 0,
            probed_at: now,
        });
    }

    /// Counts a probe for this address, and returns the destination of its frame.
    pub(crate) fn start_probe(&mut self, interface: InterfaceName, address: IpAddr, now: Timestamp) -> MacAddr {
        self.targets.retain(|_, target| now < target.probed_at + KEPT_FOR);
        let target = self.targets.entry((interface, address)).or_default();
        let unicasts = if target.is_confirmed { UNICASTS_AFTER_ANSWER } else { UNICASTS_AFTER_BROADCAST };
        if target.unanswered >= unicasts {
            target.mac = None;
        }
        target.unanswered = target.unanswered.saturating_add(1);
        target.probed_at = now;
        target.mac.unwrap_or(MacAddr::BROADCAST)
    }

    /// Returns true if the frame shows that a probed node is alive.
    pub(crate) fn hear(&mut self, interface: InterfaceName, frame: HostFrame, now: Timestamp) -> bool {
        // A switch sends no request in the name of a node.
        let is_request = frame.kind == FrameKind::Request;
        let Some(target) = self.targets.get_mut(&(interface, frame.address)) else { return is_request };
        // Any other frame answers a probe of membership or of the kernel.
        let is_awaited = frame.kind == FrameKind::Reply && target.unanswered > 0;
        if !is_request && !is_awaited {
            return false;
        }

        let is_first_probe = target.unanswered == 1;
        let is_proof = match target.mac {
            Some(_) => target.is_confirmed || is_first_probe,
            None => target.is_confirmed && is_first_probe,
        };
        let is_confirmed = is_request || is_proof;
        *target = Target { mac: Some(frame.mac), is_confirmed, unanswered: 0, ..*target };
        if !is_confirmed {
            self.confirm_at.get_or_insert(now + CONFIRMED_AFTER);
        }
        is_confirmed
    }

    /// When to call [`NodeMacs::take_unconfirmed`].
    pub(crate) fn confirm_at(&self) -> Option<Timestamp> {
        self.confirm_at
    }

    /// The addresses that need a probe now, because only a broadcast was answered.
    pub(crate) fn take_unconfirmed(&mut self) -> Vec<(InterfaceName, IpAddr)> {
        self.confirm_at = None;
        let due = self.targets.iter().filter(|(_, target)| !target.is_confirmed && target.unanswered == 0);
        due.map(|(key, _)| key.clone()).collect()
    }
}

#[cfg(test)]
mod tests;
